/* SPDX-License-Identifier: Apache-2.0 */
/* MySQL asks whether its plan uses an index. Here the form of the condition decides. */
#include "participant/sql/safe_updates.h"

#include <string.h>

#include "sql/select/session_values.h"

static bool is_key(const struct sql_node *node, const struct schema *schema)
{
    const int index =
        node->kind == SQL_NODE_COLUMN ? schema_find(schema, node->text, node->len) : -1;

    return index >= 0 && schema->columns[index].is_key;
}

static bool restricts_key(const struct sql_node *node, const struct schema *schema)
{
    static const char *const COMPARISONS[] = {"=",  "==", "<=>", "<",  "<=",   ">",
                                              ">=", "<>", "!=",  "in", "like", "isnull"};

    if (node == NULL || node->kind != SQL_NODE_CALL || node->count == 0)
        return false;
    const struct sql_node *first = node->args[0], *last = node->args[node->count - 1];

    if (sql_node_is_chain(node)) {
        uint32_t restricting = 0;

        for (uint32_t i = 0; i < node->count; i++)
            restricting += restricts_key(node->args[i], schema);
        return sql_node_is_call(node, "and") ? restricting > 0 : restricting == node->count;
    }
    for (size_t i = 0; i < sizeof COMPARISONS / sizeof COMPARISONS[0]; i++)
        if (strcmp(node->text, COMPARISONS[i]) == 0)
            return (is_key(first, schema) && (first == last || last->kind != SQL_NODE_COLUMN)) ||
                   (is_key(last, schema) && first->kind != SQL_NODE_COLUMN);
    return false;
}

bool safe_updates_check(struct sql_context *ctx, const struct sql_statement *statement,
                        const struct schema *schema)
{
    const struct sql_variable *setting = session_variable(ctx->session, "sql_safe_updates");

    if (setting == NULL || setting->value == NULL || setting->value[0] != '1' ||
        statement->selects->order.limit != SQL_NO_LIMIT ||
        restricts_key(statement->selects->where, schema))
        return true;
    return sql_fail(ctx, CAUSE_UNSAFE_UPDATE,
                    "safe update mode is on, and the statement has no condition on a key column of "
                    "'%s'; add one, or SET sql_safe_updates = 0",
                    statement->tables[0].table);
}
