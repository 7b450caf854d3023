/* SPDX-License-Identifier: Apache-2.0 */
/* Lends ranges of AUTO_INCREMENT values to loads. */
#include "coordinator/state/auto_increment.h"

#include "coordinator/state/alloc.h"

/* A load that outlives PREPARE without returning its range was aborted: nobody sees its values. */
static bool is_lent(const struct state *state, const struct auto_range *range)
{
    const struct txn *txn = txn_table_find(&state->txns, range->txn);

    return txn != NULL && txn->state == TXN_PREPARE;
}

static uint32_t first_free(const struct state *state, const struct table *table)
{
    uint32_t i = 0;

    while (i < table->auto_range_count && is_lent(state, &table->auto_ranges[i]))
        i++;
    return i;
}

int auto_increment_check(const struct state *state, const struct table *table,
                         struct tg_errmsg *msg)
{
    if (first_free(state, table) == AUTO_RANGES_MAX)
        return tg_fail(msg, TG_LIMIT,
                       "table '%s' has an AUTO_INCREMENT column and %d running loads; retry later",
                       table->name, AUTO_RANGES_MAX);
    return 0;
}

/* Extends the range if it is the highest, and otherwise moves it above all others. */
static void refill(const struct table *table, struct auto_range *range, uint64_t start)
{
    for (uint32_t i = 0; i < table->auto_range_count; i++)
        if (table->auto_ranges[i].end > start)
            start = table->auto_ranges[i].end;
    if (range->end != start)
        range->next = start;
    range->end = start + 2 * AUTO_VALUES_PER_LOAD;
    if (range->end > AUTO_VALUES_END)
        range->end = AUTO_VALUES_END;
}

void auto_increment_lend(const struct state *state, struct table *table, txn_id txn, rowset_id load)
{
    const struct schema_column *column = schema_auto_column(&table->schema);

    if (column == NULL)
        return;
    uint32_t i = first_free(state, table);
    if (i == table->auto_range_count) {
        table->auto_ranges = state_realloc(table->auto_ranges, i + 1u, sizeof *table->auto_ranges);
        table->auto_ranges[table->auto_range_count++] = (struct auto_range){0};
    }
    struct auto_range *range = &table->auto_ranges[i];
    if (range->next + AUTO_VALUES_PER_LOAD > range->end)
        refill(table, range, column->auto_start);
    range->txn = txn;
    range->load = load;
}

struct auto_range *auto_increment_find(const struct table *table, rowset_id load)
{
    for (uint32_t i = 0; i < table->auto_range_count; i++)
        if (table->auto_ranges[i].load == load)
            return &table->auto_ranges[i];
    return NULL;
}

void auto_increment_return(struct table *table, rowset_id load, uint64_t used)
{
    struct auto_range *range = auto_increment_find(table, load);

    if (range == NULL)
        return;
    range->next = used < range->end - range->next ? range->next + used : range->end;
    range->txn = 0;
    range->load = 0;
}

uint64_t auto_increment_next(const struct table *table)
{
    const struct schema_column *column = schema_auto_column(&table->schema);
    uint64_t next = column != NULL ? column->auto_start : 0;

    for (uint32_t i = 0; column != NULL && i < table->auto_range_count; i++)
        if (table->auto_ranges[i].next > next)
            next = table->auto_ranges[i].next;
    return next;
}
