/* SPDX-License-Identifier: Apache-2.0 */
/* The records of freshness.h, and the order of stale tables. */
#include "common/catalog/freshness.h"

#include <stdlib.h>
#include <string.h>

static bool has_name(void *record)
{
    return ((struct incomplete_table *)record)->name[0] != '\0';
}

RECORD_DEFINE(incomplete_table, INCOMPLETE_TABLE_FIELDS, .validate = has_name);
RECORD_DEFINE(incomplete_tables, INCOMPLETE_TABLES_FIELDS, );
RECORD_DEFINE(freshness, FRESHNESS_FIELDS, );
RECORD_DEFINE(stale_table, STALE_TABLE_FIELDS, );
RECORD_DEFINE(stale_tables, STALE_TABLES_FIELDS, );

static int compare_stale(const void *a, const void *b)
{
    const struct stale_table *x = a, *y = b;

    return x->is_overdue != y->is_overdue ? x->is_overdue - y->is_overdue
                                          : strcmp(x->name, y->name);
}

void stale_tables_sort(struct stale_tables *tables)
{
    uint32_t kept = 1;

    if (tables->count == 0)
        return;
    qsort(tables->list, tables->count, sizeof *tables->list, compare_stale);
    for (uint32_t i = 1; i < tables->count; i++)
        if (compare_stale(&tables->list[kept - 1], &tables->list[i]) != 0)
            tables->list[kept++] = tables->list[i];
    tables->count = kept;
}

bool stale_tables_equal(const struct stale_tables *a, const struct stale_tables *b)
{
    if (a->count != b->count)
        return false;
    for (uint32_t i = 0; i < a->count; i++)
        if (compare_stale(&a->list[i], &b->list[i]) != 0)
            return false;
    return true;
}
