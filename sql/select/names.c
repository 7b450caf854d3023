/* SPDX-License-Identifier: Apache-2.0 */
/* A column is identified by its table's alias and its name: both are checked for duplicates. */
#include "sql/select/names.h"

#include <strings.h>

/* Case is ignored only where the name cannot mean a table of an outer query. */
static bool means(const struct sql_node *qualifier, const char *name)
{
    return name != NULL && (qualifier->in_subquery ? strcmp(qualifier->text, name)
                                                   : strcasecmp(qualifier->text, name)) == 0;
}

static bool is_visible(const struct sql_select *select, const struct sql_source_table *table,
                       uint32_t column, const struct sql_node *qualifier)
{
    struct sql_origin origin = {0};

    if (table->origins != NULL)
        origin = table->origins[column];
    else if (select != NULL)
        origin = (struct sql_origin){.alias = select->alias, .db = select->db};
    if (qualifier == NULL)
        return !origin.is_merged;
    const struct sql_node *db = qualifier->qualifier;
    const struct sql_node *catalog = db != NULL ? db->qualifier : NULL;

    return means(qualifier, origin.alias) && (db == NULL || means(db, origin.db)) &&
           (catalog == NULL ||
            (catalog->qualifier == NULL && strcasecmp(catalog->text, "internal") == 0));
}

static int find_from(const struct sql_select *select, const struct sql_source_table *table,
                     const struct sql_node *node, int first)
{
    for (uint32_t i = (uint32_t)first; node->kind == SQL_NODE_COLUMN && i < table->column_count;
         i++)
        if (strcasecmp(table->columns[i].name, node->text) == 0 &&
            is_visible(select, table, i, node->qualifier))
            return (int)i;
    return -1;
}

bool names_is_ambiguous(const struct sql_source_table *table, const struct sql_node *node)
{
    const int first = table->origins != NULL ? find_from(NULL, table, node, 0) : -1;

    return first >= 0 && find_from(NULL, table, node, first + 1) >= 0;
}

int names_find(struct sql_context *ctx, const struct sql_select *select,
               const struct sql_source_table *table, const struct sql_node *node)
{
    if (names_is_ambiguous(table, node))
        sql_fail(ctx, CAUSE_AMBIGUOUS_COLUMN,
                 "column '%.64s' is ambiguous; write it as table.%.64s", node->text, node->text);
    return find_from(select, table, node, 0);
}

int names_star_column(const struct sql_select *select, const struct sql_source_table *table,
                      const struct sql_term *star, uint32_t n)
{
    if (star->star_of != NULL && table->origins != NULL)
        return is_visible(select, table, n, star->star_of) ? (int)n : -1;
    if (n >= table->column_count - table->hidden_count)
        return -1;
    if (table->star != NULL)
        return (int)table->star[n];
    return is_visible(select, table, n, star->star_of) ? (int)n : -1;
}

struct sql_node *names_node(struct sql_builder *b, const struct sql_source_table *table,
                            uint32_t column)
{
    const struct sql_node *alias =
        table->origins != NULL ? sql_node_new(b, SQL_NODE_COLUMN, table->origins[column].alias)
                               : NULL;
    struct sql_node *node = sql_node_new(b, SQL_NODE_COLUMN, table->columns[column].name);

    if (node != NULL)
        node->qualifier = alias;
    return node;
}
