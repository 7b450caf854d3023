/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the partition of each row of a load. If the plan lacks one that may exist, or that AUTO
 * PARTITION should create, it gets a new plan. Not thread-safe. */
#ifndef TG_PARTICIPANT_INGEST_PARTITIONER_H
#define TG_PARTICIPANT_INGEST_PARTITIONER_H

#include "common/proto/msg_txn.h"
#include "formats/convert/row_converter.h"

/* Has the leader create these partitions, and decodes a plan with at least the wanted ones
 * into *plan. Blocks. */
typedef int partitioner_fetch(void *ctx, const struct partition_map *create,
                              const struct wanted_partitions *wanted,
                              struct msg_txn_begin_reply *plan);

struct partitioner {
    /* Set by the caller. A fetch replaces the plan's partitions but only appends to its tablets and
     * nodes, so indexes into those stay valid. */
    struct msg_txn_begin_reply *plan;
    struct error_log *log;
    partitioner_fetch *fetch;
    void *ctx;

    uint32_t *partitions; /* per row of the last batch: its index in the plan; NULL if all are 0 */
    uint32_t *selected;
    uint32_t capacity; /* of `partitions` and `selected`, in rows */
    bool *named;       /* per partition; NULL without the partitions header */
    struct partition_index index;
    struct partition_index kept; /* of plan->kept */
    struct buf key;
    bool has_fetched;
};

/* `names` is the partitions header, or NULL; with it the plan must be complete. Returns 0,
 * TG_NOMEM, or TG_INVALID for an unknown name. Close the partitioner in either case. */
int partitioner_open(struct partitioner *p, const char *names, struct tg_errmsg *msg);
/* Frees the partitioner's buffers. It can then be opened again. */
void partitioner_close(struct partitioner *p);
/* Sets p->partitions. Rows without a partition are logged, with their `source`, and removed from
 * the batch's selection. Returns 0, TG_NOMEM, the error of a fetch, or TG_REFUSED with msg. */
int partitioner_run(struct partitioner *p, struct row_batch *batch, const struct field_rows *source,
                    struct tg_errmsg *msg);
/* Whether a row that partitioner_run has kept would be in the same partition with another value in one
 * of its partition columns, which is a DATETIME. Running out of memory counts as false. */
bool partitioner_keeps_row(struct partitioner *p, const struct row_batch *batch, uint32_t row,
                           uint32_t column, int64_t datetime);

#endif
