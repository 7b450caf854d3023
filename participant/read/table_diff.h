/* SPDX-License-Identifier: Apache-2.0 */
/* The difference between two versions of a table, from a merge of two reads in key order. Its rows and
 * their order depend neither on replicas nor on compaction. Memory is bounded. Blocks, so it must run
 * on a worker thread. */
#ifndef TG_PARTICIPANT_READ_TABLE_DIFF_H
#define TG_PARTICIPANT_READ_TABLE_DIFF_H

#include "participant/read/read_filter.h"
#include "participant/read/table_reader.h"

struct table_diff {
    /* The tablets, the key range and the columns to compare, which include the key. The point must be
     * one of changes, and span both versions. If it has a precommitted transaction, both are its base
     * version, and the second side includes the rows of that transaction. */
    struct table_read read;
    version_t before, after;
    bool all_differ;            /* also report the rows that are equal */
    bool whole_keys;            /* report all rows of a DUPLICATE key if any of them differs */
    struct read_filter *filter; /* rows that it rejects count as absent; may be NULL */
    bool narrows; /* instead, it rejects a change unless it selects the old or the new row */
};

struct diff_row {
    const struct vector *columns; /* NULL if the row is absent */
    uint32_t row;
};

/* Receives a change, in order of the encoded keys. The rows of a DUPLICATE table are a multiset, so
 * one side is always absent and a key can repeat. A nonzero return ends the run with that error. */
typedef int table_diff_change(void *data, struct slice key, struct diff_row before,
                              struct diff_row after);

/* Fails as table_reader_run and read_filter_selects do. */
int table_diff_run(const struct table_reader_context *context, const struct table_diff *diff,
                   table_diff_change *change, void *data, struct tg_errmsg *msg);

#endif
