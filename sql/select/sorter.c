/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts row numbers, each with a prefix of its first key that decides most comparisons. */
#include "sql/select/sorter.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/catalog/row_key.h"

struct entry {
    uint64_t prefix;
    uint32_t row;
};

/* Compares a row of `columns` with a stored row. */
static int compare_rows(const struct sorter *s, const struct vector *columns, uint32_t row,
                        uint32_t stored)
{
    for (const struct sort_key *key = s->keys; key < s->keys + s->key_count; key++) {
        const struct vector *a = &columns[key->column], *b = &s->rows.columns[key->column];
        const int sign = vector_compare(a, row, b, stored);

        if (sign == 0)
            continue;
        const bool has_null = vector_is_null(a, row) || vector_is_null(b, stored);
        return (sign < 0) != (has_null ? !key->nulls_first : key->descending) ? -1 : 1;
    }
    return 0;
}

static int compare_entries(const void *first, const void *second, void *data)
{
    const struct entry *a = first, *b = second;
    const struct sorter *s = data;

    if (a->prefix != b->prefix)
        return a->prefix < b->prefix ? -1 : 1;
    const int sign = compare_rows(s, s->rows.columns, a->row, b->row);
    return sign != 0 ? sign : (a->row > b->row) - (a->row < b->row);
}

static uint64_t prefix_of(const struct sorter *s, uint32_t row)
{
    const struct vector *column = &s->rows.columns[s->keys[0].column];

    if (vector_is_null(column, row))
        return s->keys[0].nulls_first ? 0 : UINT64_MAX;
    const uint64_t prefix = row_key_prefix(&column, 1, row);
    return s->keys[0].descending ? ~prefix : prefix;
}

bool sorter_sort(struct sql_context *ctx, struct sorter *s)
{
    const uint32_t rows = s->rows.rows;

    memory_free(s->order);
    /* qsort_r allocates a second array. */
    sql_charge(ctx, &s->charged, rows * sizeof(struct entry));
    s->order = sql_alloc(ctx, rows, sizeof *s->order);
    struct entry *entries = sql_alloc(ctx, rows, sizeof *entries);
    if (entries == NULL)
        return false;
    for (uint32_t i = 0; i < rows; i++)
        entries[i] = (struct entry){prefix_of(s, i), i};
    qsort_r(entries, rows, sizeof *entries, compare_entries, s);
    for (uint32_t i = 0; i < rows; i++)
        s->order[i] = entries[i].row;
    memory_free(entries);
    return sql_charge(ctx, &s->charged, 0);
}

static void trim(struct sql_context *ctx, struct sorter *s)
{
    struct row_buffer best = {0};

    if (sorter_sort(ctx, s) &&
        row_buffer_add_columns(ctx, &best, s->rows.columns, s->rows.column_count))
        row_buffer_gather(ctx, &best, s->rows.columns, s->order, (uint32_t)s->limit);
    row_buffer_close(&s->rows);
    s->rows = best;
    s->has_cutoff = true;
}

bool sorter_add(struct sql_context *ctx, struct sorter *s, const struct vector *columns,
                uint32_t rows)
{
    uint32_t selected[SQL_BATCH_ROWS];
    uint32_t count = 0;

    TG_CHECK(rows <= SQL_BATCH_ROWS && s->limit > 0);
    for (uint32_t row = 0; row < rows; row++)
        if (!s->has_cutoff || compare_rows(s, columns, row, (uint32_t)s->limit - 1) < 0)
            selected[count++] = row;
    if (count > 0 && row_buffer_gather(ctx, &s->rows, columns, selected, count) &&
        s->rows.rows / 2 >= s->limit)
        trim(ctx, s);
    return ctx->err == 0;
}

bool sorter_has_ties(struct sql_context *ctx, struct sorter *s)
{
    const uint64_t count = sorter_sort(ctx, s) ? MIN(s->rows.rows, s->limit) : 0;

    for (uint32_t i = 1; i < count; i++)
        if (compare_rows(s, s->rows.columns, s->order[i - 1], s->order[i]) == 0)
            return true;
    return false;
}

void sorter_clear(struct sorter *s)
{
    row_buffer_clear(&s->rows);
    s->has_cutoff = false;
}

void sorter_close(struct sql_context *ctx, struct sorter *s)
{
    row_buffer_close(&s->rows);
    memory_free(s->keys);
    memory_free(s->order);
    sql_charge(ctx, &s->charged, 0);
}
