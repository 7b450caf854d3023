/* SPDX-License-Identifier: Apache-2.0 */
/* Turns comparisons into ranges of partition keys. */
#include "participant/read/where_prune.h"

#include <string.h>
#include <strings.h>

#include "common/model/partition_key.h"

enum { EXACT_DIGITS_MAX = 18, DATE_TEXT_BYTES = sizeof "2000-01-01" - 1 };

/* Accepts only literals that the evaluator cannot read differently: no time zones, no rounding, no
 * comparison of text with numbers. */
static bool is_plain(const struct sql_node *literal, struct column_type type)
{
    size_t len = strlen(literal->text);
    char printed[TYPE_TEXT_MAX];
    union type_value value;

    if (type_is_bytes(type))
        return literal->kind == SQL_NODE_STRING;
    if (type.kind != TYPE_DATE && type.kind != TYPE_DATETIME)
        return literal->kind == SQL_NODE_NUMBER && type.kind != TYPE_BOOLEAN &&
               len <= EXACT_DIGITS_MAX && strspn(literal->text, "-0123456789") == len;
    if (literal->kind != SQL_NODE_STRING || len < DATE_TEXT_BYTES ||
        type_parse(type, literal->text, len, NULL, &value) != TYPE_PARSED)
        return false;
    type_print(type, &value, printed);
    return strncmp(printed, literal->text, len) == 0;
}

/* `op` is one of = < <= > >=. */
static bool may_compare(const char *op, const struct sql_node *literal, struct column_type type,
                        const struct partition *partition)
{
    static const uint8_t end = PARTITION_KEY_END;
    struct buf key = BUF_INIT;
    bool known =
        is_plain(literal, type) && partition_key_parse(type, slice_str(literal->text), &key);
    bool result = true;

    buf_append_u8(&key, end);
    if (known && key.err == 0) {
        struct slice first = slice_of(key.data, key.len - 1); /* of the keys with this value */
        struct slice after = buf_slice(&key);

        result = (op[0] == '<' && partition_overlaps(partition, slice_str(""), first)) ||
                 (op[0] == '>' && partition_overlaps(partition, after, slice_of(&end, 1))) ||
                 (strchr(op, '=') != NULL && partition_overlaps(partition, first, after));
    }
    buf_close(&key);
    return result;
}

static const char *comparison_of(const char *call)
{
    static const char *const ops[] = {"=", "<", "<=", ">", ">="};

    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++)
        if (strcmp(call, ops[i]) == 0)
            return ops[i];
    return strcmp(call, "in") == 0 ? "=" : NULL;
}

bool where_may_match(const struct sql_node *condition, const struct schema_column *column,
                     const struct partition *partition)
{
    struct sql_node *const *args = condition->args;

    if (condition->kind != SQL_NODE_CALL || condition->count < 2)
        return true;
    if (condition->count == 2 && strcmp(condition->text, "and") == 0)
        return where_may_match(args[0], column, partition) &&
               where_may_match(args[1], column, partition);
    if (condition->count == 2 && strcmp(condition->text, "or") == 0)
        return where_may_match(args[0], column, partition) ||
               where_may_match(args[1], column, partition);
    const char *op = comparison_of(condition->text);
    if (op == NULL || args[0]->kind != SQL_NODE_COLUMN ||
        strcasecmp(args[0]->text, column->name) != 0)
        return true;
    for (uint32_t i = 1; i < condition->count; i++)
        if (may_compare(op, args[i], column->type, partition))
            return true;
    return false;
}
