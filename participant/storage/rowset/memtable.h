/* SPDX-License-Identifier: Apache-2.0 */
/* A columnar buffer for the rows of one tablet. Sorting it yields a segment, which keeps only the
 * newest row of each key if rows simply replace each other. */
#ifndef TG_PARTICIPANT_STORAGE_ROWSET_MEMTABLE_H
#define TG_PARTICIPANT_STORAGE_ROWSET_MEMTABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/catalog/schema.h"
#include "common/types/vector.h"
#include "participant/storage/rowset/shared_keys.h"

enum { MEMTABLE_ROWS_MAX = 64 * 1024 }; /* rows per segment */

struct memtable {
    const struct schema *schema; /* borrowed */
    uint32_t column_count;       /* stored columns */
    struct vector *columns;      /* NULL until the first append */
    uint32_t rows;
    size_t memory; /* bytes held by columns */
};

void memtable_init(struct memtable *memtable, const struct schema *schema);
/* Frees the memory. The memtable remains usable. */
void memtable_close(struct memtable *memtable);
/* Removes all rows but keeps the memory. */
void memtable_clear(struct memtable *memtable);

/* Appends rows order[0..count) of `from`, which has one vector per stored column, or rows [0,
 * count) if `order` is NULL. The total must not exceed MEMTABLE_ROWS_MAX. After TG_NOMEM or
 * TG_LIMIT the memtable can only be closed. */
int memtable_append(struct memtable *memtable, const struct vector *from, const uint32_t *order,
                    uint32_t count);

/* Sort buffers, reusable across memtables of the same schema. */
struct memtable_scratch;
struct memtable_scratch *memtable_scratch_open(void);
void memtable_scratch_close(struct memtable_scratch *scratch);

/* Sorts stably by key. The result has column_count columns of *rows rows and is valid until the
 * memtable or the scratch is used again. Unless `shared` is NULL, the rows that share a key are added
 * to it, whether or not the result keeps them. Errors: TG_NOMEM, TG_LIMIT. */
int memtable_sort(struct memtable *memtable, struct memtable_scratch *scratch,
                  const struct vector *const **columns, uint32_t *rows, struct shared_keys *shared);

/* Like memtable_sort, but sorts groups of rows separately, and returns one group after another. Group g is
 * order[starts[g] .. starts[g + 1]), and sizes[g] receives the number of its rows that remain. */
int memtable_sort_groups(struct memtable *memtable, struct memtable_scratch *scratch,
                         const uint32_t *order, const uint32_t *starts, uint32_t group_count,
                         uint32_t *sizes, const struct vector *const **columns,
                         struct shared_keys *shared);

#endif
