/* SPDX-License-Identifier: Apache-2.0 */
/* A hash table with linear probing, at most three quarters full. */
#include "sql/select/row_set.h"

#include <math.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/catalog/row_key.h"
#include "common/types/type_binary.h"

struct row_set_slot {
    uint32_t hash;
    uint32_t end; /* the row's number plus one; 0 if the slot is free */
};

static bool reserve(struct sql_context *ctx, struct row_set *set, uint32_t rows)
{
    uint32_t count = set->slot_count > 0 ? set->slot_count : 16;

    while (count / 4 * 3 < rows)
        count *= 2;
    if (count == set->slot_count)
        return true;
    struct row_set_slot *slots = sql_alloc(ctx, count, sizeof *slots);
    if (slots == NULL)
        return false;
    for (uint32_t i = 0; i < set->slot_count; i++) {
        uint32_t at = set->slots[i].hash & (count - 1);

        if (set->slots[i].end == 0)
            continue;
        while (slots[at].end != 0)
            at = (at + 1) & (count - 1);
        slots[at] = set->slots[i];
    }
    memory_free(set->slots);
    set->slots = slots;
    set->slot_count = count;
    return true;
}

/* Gives equal numbers equal bytes. */
static void normalize(const struct vector *column, uint32_t rows)
{
    void *values = column->fixed;
    float *floats = values;
    double *doubles = values;

    for (uint32_t i = 0; column->type.kind == TYPE_FLOAT && i < rows; i++)
        floats[i] = isnan(floats[i]) ? NAN : floats[i] + 0.0F;
    for (uint32_t i = 0; column->type.kind == TYPE_DOUBLE && i < rows; i++)
        doubles[i] = isnan(doubles[i]) ? NAN : doubles[i] + 0.0;
}

static inline bool same_value(const struct vector *a, uint32_t i, const struct vector *b,
                              uint32_t j)
{
    if (vector_is_null(a, i) != vector_is_null(b, j))
        return false;
    switch (a->width) { /* a constant size is inlined */
    case 0:
        return slice_equal(vector_bytes(a, i), vector_bytes(b, j));
    case 4:
        return memcmp(vector_fixed(a, i), vector_fixed(b, j), 4) == 0;
    case 8:
        return memcmp(vector_fixed(a, i), vector_fixed(b, j), 8) == 0;
    default:
        return memcmp(vector_fixed(a, i), vector_fixed(b, j), a->width) == 0;
    }
}

/* Returns the slot of the row, or the free one where it belongs. */
static inline struct row_set_slot *find(const struct row_set *set, uint32_t hash,
                                        const struct vector *columns, uint32_t row)
{
    for (uint32_t at = hash;; at++) {
        struct row_set_slot *slot = &set->slots[at & (set->slot_count - 1)];
        bool same = slot->hash == hash;

        if (slot->end == 0)
            return slot;
        for (uint32_t c = 0; same && c < set->keys.column_count; c++)
            same = same_value(&set->keys.columns[c], slot->end - 1, &columns[c], row);
        if (same)
            return slot;
    }
}

static void append_json_keys(struct sql_context *ctx, const struct vector *column, uint32_t rows,
                             struct vector *out)
{
    struct buf key = BUF_INIT;

    for (uint32_t row = 0; row < rows && ctx->err == 0; row++) {
        if (vector_is_null(column, row))
            sql_check(ctx, vector_append_null(out));
        else if (sql_json_key(ctx, vector_bytes(column, row), &key))
            sql_check(ctx, vector_append_bytes(out, key.data, key.len));
    }
    buf_close(&key);
}

static bool add_by_value(struct sql_context *ctx, struct row_set *set, const struct vector *columns,
                         uint32_t rows, uint32_t *numbers)
{
    struct row_buffer values = {0};
    uint32_t found[SQL_BATCH_ROWS];

    for (uint32_t c = 0; c < set->keys.column_count; c++) {
        const bool is_json = type_is_document(columns[c].type);

        if (!row_buffer_add_column(ctx, &values, is_json ? TYPE_BLOB : columns[c].type))
            break;
        normalize(&columns[c], rows);
        if (is_json)
            append_json_keys(ctx, &columns[c], rows, &values.columns[c]);
        else
            sql_check(ctx, vector_append_range(&values.columns[c], &columns[c], 0, rows));
    }
    if (set->by_value == NULL) {
        set->by_value = tg_must_calloc(1, sizeof *set->by_value);
        row_buffer_add_columns(ctx, &set->by_value->keys, values.columns, values.column_count);
    }
    numbers = numbers != NULL ? numbers : found;
    if (ctx->err == 0 && row_set_add(ctx, set->by_value, values.columns, rows, numbers))
        for (uint32_t row = 0; row < rows; row++)
            if (numbers[row] == set->keys.rows)
                row_buffer_gather(ctx, &set->keys, columns, &row, 1);
    row_buffer_close(&values);
    return ctx->err == 0;
}

bool row_set_add(struct sql_context *ctx, struct row_set *set, const struct vector *columns,
                 uint32_t rows, uint32_t *numbers)
{
    struct row_buffer *keys = &set->keys;
    uint64_t hashes[SQL_BATCH_ROWS];
    int err = 0;

    TG_CHECK(rows <= SQL_BATCH_ROWS);
    for (uint32_t c = 0; c < keys->column_count; c++)
        if (type_is_document(keys->columns[c].type)) /* the entries of a MAP have no order either */
            return add_by_value(ctx, set, columns, rows, numbers);
    reserve(ctx, set, keys->rows + rows);
    const struct vector **pointers = sql_alloc(ctx, keys->column_count, sizeof(struct vector *));
    if (pointers == NULL)
        return false;
    for (uint32_t c = 0; c < keys->column_count; c++) {
        normalize(&columns[c], rows);
        sql_check_instants(ctx, &columns[c], rows);
        pointers[c] = &columns[c];
    }
    row_key_hash(pointers, keys->column_count, 0, rows, hashes);
    memory_free(pointers);
    for (uint32_t row = 0; row < rows && err == 0; row++) {
        /* The low half, because the high half is alike for the rows of one tablet. */
        const uint32_t hash = (uint32_t)hashes[row];
        struct row_set_slot *slot = find(set, hash, columns, row);

        if (slot->end == 0) {
            for (uint32_t c = 0; c < keys->column_count && err == 0; c++)
                err = vector_append_row(&keys->columns[c], &columns[c], row);
            *slot = (struct row_set_slot){hash, ++keys->rows};
        }
        if (numbers != NULL)
            numbers[row] = slot->end - 1;
    }
    return sql_check(ctx, err);
}

void row_set_close(struct row_set *set)
{
    if (set->by_value != NULL)
        row_set_close(set->by_value);
    free(set->by_value);
    row_buffer_close(&set->keys);
    memory_free(set->slots);
}
