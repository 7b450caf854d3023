/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which keys and blocks of a tablet can hold rows that match a read's condition. */
#ifndef TG_PARTICIPANT_STORAGE_INDEX_SCAN_PLAN_H
#define TG_PARTICIPANT_STORAGE_INDEX_SCAN_PLAN_H

#include "common/catalog/rowset.h"
#include "common/proto/msg_read.h"
#include "participant/storage/store/store.h"
#include "sql/expr/schema_program.h"

/* An index, and the values of it that can match. */
struct index_probe {
    uint64_t fingerprint;
    struct value_ranges ranges;
    bool on_key; /* it has only key columns */
};

enum { COLUMN_PROBES_MAX = 4 };

/* A column, and the values of it that can match. They are compared with the least and greatest in a block. */
struct column_probe {
    const struct schema_column *column;
    struct value_ranges ranges;
    uint64_t decoded, rejected; /* blocks that do not record those two */
};

struct block;
struct block_decoder;

struct scan_plan {
    struct store *store;
    bool has_keys;
    struct value_ranges keys; /* if has_keys */
    uint32_t probe_count;
    struct index_probe *probes;
    bool probes_values; /* some probe is not on_key */
    uint32_t column_probe_count;
    struct column_probe column_probes[COLUMN_PROBES_MAX];
    bool is_wide;       /* the read returns several times the columns that its condition needs */
    struct buf summary; /* scratch */
};

/* Narrows request->from and request->to, which then borrow from the plan. `where` may be NULL. No I/O.
 * Fails as expr_program_error; close the plan in either case. */
int scan_plan_open(struct scan_plan *plan, struct store *store, struct msg_read_tablet *request,
                   const struct sql_node *where, const struct expr_env *env);
void scan_plan_close(struct scan_plan *plan); /* accepts a zeroed one */
/* True only if no key of the block can match or, with `by_values`, no row as it is stored. Blocks. */
bool scan_plan_excludes(struct scan_plan *plan, const struct rowset_meta *meta, uint32_t block,
                        bool by_values);
/* True only if no row of the block, as it is stored, can match. */
bool scan_plan_rejects(struct scan_plan *plan, const struct block *block,
                       struct block_decoder *decoder);

#endif
