/* SPDX-License-Identifier: Apache-2.0 */
/* Special syntax has no nodes of its own, so the binder and the printer know only calls. */
#include "sql/expr/sql_forms.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

static bool is(const char *name, const char *word)
{
    return strcasecmp(name, word) == 0;
}

static const char *unit_of(struct sql_builder *b, const struct sql_node *node)
{
    static const char *const UNITS[] = {"year", "quarter", "month",  "week",       "day",
                                        "hour", "minute",  "second", "microsecond"};

    for (size_t i = 0; i < sizeof UNITS / sizeof UNITS[0]; i++)
        if (node->kind == SQL_NODE_COLUMN && is(node->text, UNITS[i]))
            return UNITS[i];
    sql_lexer_fail_at(&b->lexer, TG_SYNTAX,
                      "unknown unit '%.64s'; use YEAR, QUARTER, MONTH, WEEK, DAY, HOUR, MINUTE, "
                      "SECOND or MICROSECOND",
                      node->text);
    return "";
}

/* name(list), where the list of TIMESTAMPDIFF and TIMESTAMPADD starts with a unit. `and`(a, b) gives the
 * same tree as the operator, in which form it is printed. */
static struct sql_node *sql_form_call(struct sql_builder *b, const char *name,
                                      struct sql_node *list)
{
    const bool is_diff = is(name, "timestampdiff");
    const char *chain = is(name, "and") ? "and" : is(name, "or") ? "or" : NULL;
    char function[32];

    if (b->lexer.err == 0 && chain != NULL && list->count > 1) {
        struct sql_node *all = list->args[0];

        for (uint32_t i = 1; i < list->count; i++)
            all = sql_node_chain(b, chain, all, list->args[i]);
        return all;
    }
    if (b->lexer.err != 0 || list->count != 3 || (!is_diff && !is(name, "timestampadd")))
        return sql_node_extend(b, sql_node_call(b, name, NULL, NULL), list);
    snprintf(function, sizeof function, "%ss_%s", unit_of(b, list->args[0]),
             is_diff ? "diff" : "add");
    return sql_node_call(b, function, list->args[2], list->args[1]);
}

struct sql_node *sql_form_from(struct sql_builder *b, const char *name, struct sql_node *value,
                               struct sql_node *from, struct sql_node *length)
{
    if (b->lexer.err != 0)
        return NULL;
    if (is(name, "substring") || is(name, "substr") || is(name, "mid")) {
        struct sql_node *call = sql_node_call(b, name, value, from);

        return length != NULL ? sql_node_add(b, call, length) : call;
    }
    if (length != NULL || (!is(name, "extract") && !is(name, "trim")))
        sql_lexer_fail_at(&b->lexer, TG_SYNTAX, "function '%.64s' does not take %s", name,
                          length != NULL ? "FOR" : "FROM");
    return is(name, "trim") ? sql_node_call(b, name, from, value)
                            : sql_node_call(b, unit_of(b, value), from, NULL);
}

struct sql_node *sql_form_using(struct sql_builder *b, struct sql_node *value, const char *charset)
{
    if (!is(charset, "utf8") && !is(charset, "utf8mb3") && !is(charset, "utf8mb4"))
        sql_lexer_fail_at(&b->lexer, TG_UNSUPPORTED,
                          "character set '%.64s' is not supported; text is always utf8mb4",
                          charset);
    return sql_node_cast(b, value, (struct column_type){.kind = TYPE_STRING});
}

struct sql_node *sql_form_try_cast(struct sql_builder *b, const char *name, struct sql_node *value,
                                   struct column_type type)
{
    if (!is(name, "try_cast"))
        sql_lexer_fail_at(&b->lexer, TG_SYNTAX, "function '%.64s' does not take AS", name);
    return sql_node_call(b, "try_cast", sql_node_cast(b, value, type), NULL);
}

/* ---- Rows ---- */

static bool is_row(const struct sql_node *node)
{
    return node->kind == SQL_NODE_CALL && is(node->text, "row");
}

struct sql_node *sql_form_compare(struct sql_builder *b, const char *name, struct sql_node *left,
                                  struct sql_node *right)
{
    if (b->lexer.err != 0 || (!is_row(left) && !is_row(right)))
        return sql_node_call(b, name, left, right);
    if (!is_row(left) || !is_row(right) || left->count != right->count || left->count == 0) {
        sql_lexer_fail_at(&b->lexer, TG_INVALID,
                          "a row can be compared only with a row of as many values");
        return NULL;
    }
    const bool differs = is(name, "!=") || is(name, "<>");
    const bool orders = !differs && !is(name, "<=>") && name[0] != '=';

    if (!orders) {
        struct sql_node *all = sql_node_call(b, name, left->args[0], right->args[0]);

        for (uint32_t i = 1; i < left->count; i++)
            all = sql_node_chain(b, differs ? "or" : "and", all,
                                 sql_node_call(b, name, left->args[i], right->args[i]));
        return all;
    }
    const char strict[] = {name[0], '\0'};
    uint32_t i = left->count - 1;
    struct sql_node *rest = sql_node_call(b, name, left->args[i], right->args[i]);

    while (i-- > 0) {
        struct sql_node *x = left->args[i], *y = right->args[i];

        rest = sql_node_call(b, "and", sql_node_call(b, "=", x, y), rest);
        rest = sql_node_call(b, "or", sql_node_call(b, strict, x, y), rest);
    }
    return rest;
}

struct sql_node *sql_form_in(struct sql_builder *b, struct sql_node *value, struct sql_node *list)
{
    if (b->lexer.err != 0 || !is_row(value))
        return sql_node_extend(b, sql_node_call(b, "in", value, NULL), list);
    struct sql_node *any = sql_form_compare(b, "=", value, list->args[0]);

    for (uint32_t i = 1; i < list->count && b->lexer.err == 0; i++)
        any = sql_node_chain(b, "or", any, sql_form_compare(b, "=", value, list->args[i]));
    return any;
}

/* ---- Aggregates ---- */

struct sql_node *sql_form_aggregate(struct sql_builder *b, const char *name, bool distinct,
                                    struct sql_node *list, const struct sql_node *order,
                                    struct sql_node *separator)
{
    if (b->lexer.err != 0)
        return NULL;
    if (!is(name, "group_concat")) {
        if (order != NULL || separator != NULL)
            sql_lexer_fail_at(&b->lexer, TG_SYNTAX,
                              "function '%.64s' does not take ORDER BY or SEPARATOR", name);
        return distinct ? sql_node_extend(b, sql_node_aggregate(b, name, "DISTINCT"), list)
                        : sql_form_call(b, name, list);
    }
    if (list->count == 2 && list->args[1]->kind == SQL_NODE_STRING && separator == NULL)
        sql_lexer_fail_at(&b->lexer, TG_INVALID,
                          "the second argument of group_concat is a separator in Doris, but a "
                          "suffix in MySQL; use SEPARATOR or concat");
    if (distinct && list->count > 1)
        sql_lexer_fail_at(&b->lexer, TG_UNSUPPORTED, "group_concat(DISTINCT) takes one argument");
    struct sql_node *call =
        distinct ? sql_node_aggregate(b, name, "DISTINCT") : sql_node_call(b, name, NULL, NULL);
    call = sql_node_add(b, call, sql_form_call(b, "concat", list));
    call =
        sql_node_add(b, call, separator != NULL ? separator : sql_node_string(b, slice_str(",")));
    for (uint32_t i = 0; order != NULL && i < order->count && b->lexer.err == 0; i += 2) {
        struct sql_node *key = order->args[i];

        if (key->kind == SQL_NODE_NUMBER && list->count == 1 && is(key->text, "1"))
            key = list->args[0];
        else if (key->kind == SQL_NODE_NUMBER || (distinct && !sql_node_equal(key, list->args[0])))
            sql_lexer_fail_at(&b->lexer, TG_UNSUPPORTED,
                              "with DISTINCT or a position, group_concat can be ordered only by "
                              "its one argument");
        const char *descending = is(order->args[i + 1]->text, "desc") ? "1" : "0";
        call = sql_node_add(b, call, key);
        call = sql_node_add(b, call, sql_node_new(b, SQL_NODE_NUMBER, descending));
    }
    return call;
}
