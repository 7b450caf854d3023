/* SPDX-License-Identifier: Apache-2.0 */
/* The key of a new table. */
#include "sql/parser/ddl_key.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "sql/parser/ddl_column.h"

enum { DEFAULT_KEYS_MAX = 3 };

int ddl_key_hide(struct statement *stmt, struct ddl_key *key, struct tg_errmsg *msg)
{
    static char zero[] = "0";
    static const struct schema_column hidden = {.name = COLUMN_NAME_HIDDEN_KEY,
                                                .type.kind = TYPE_TINYINT,
                                                .rule = RULE_UNSPECIFIED,
                                                .default_kind = DEFAULT_TEXT,
                                                .default_text = zero};

    if (stmt->occ || stmt->schema.key_model != KEY_DUPLICATE)
        return tg_fail(msg, TG_INVALID, "the table has no key column");
    if (stmt->schema.column_count == COLUMNS_MAX)
        return tg_fail(msg, TG_LIMIT,
                       "a table without a key has at most %d columns, because it gets a hidden "
                       "one; give it a key",
                       COLUMNS_MAX - 1);
    key->columns[key->count++] = stmt->schema.column_count;
    return schema_add_column(&stmt->schema, &hidden, msg);
}

int ddl_key_choose(struct statement *stmt, struct ddl_key *key, struct tg_errmsg *msg)
{
    const struct schema *schema = &stmt->schema;

    for (uint32_t i = 0; i < schema->column_count && i < DEFAULT_KEYS_MAX; i++) {
        const struct column_type type = schema->columns[i].type;

        if (!type_can_be_key(type))
            break;
        key->columns[key->count++] = i;
        if (type.kind == TYPE_VARCHAR || type.kind == TYPE_VARBINARY)
            break;
    }
    /* With concurrency = occ, the key decides which loads conflict, so it is not guessed. */
    if (key->count > 0 || stmt->occ)
        return 0;
    for (uint32_t i = 0; i < schema->column_count && key->count == 0; i++)
        if (type_can_be_key(schema->columns[i].type))
            key->columns[key->count++] = i;
    return key->count > 0 ? 0 : ddl_key_hide(stmt, key, msg);
}

void ddl_key_apply(struct statement *stmt, const struct ddl_key *key)
{
    struct schema *schema = &stmt->schema;
    struct schema_column *stored = tg_must_calloc(schema->column_count, sizeof *stored);
    uint32_t moved_to[COLUMNS_MAX], count = 0;
    bool has_moved = false;

    for (uint32_t i = 0; i < key->count; i++)
        has_moved |= key->columns[i] != i;
    for (; count < key->count; count++) {
        struct schema_column *column = &schema->columns[key->columns[count]];

        column->is_key = true;
        column->place = has_moved ? key->columns[count] + 1 : 0;
        if (strcmp(column->name, COLUMN_NAME_HIDDEN_KEY) == 0)
            column->place = COLUMN_PLACE_HIDDEN;
        moved_to[key->columns[count]] = count;
    }
    for (uint32_t i = 0; i < schema->column_count; i++) {
        if (!schema->columns[i].is_key)
            moved_to[i] = count++;
        stored[moved_to[i]] = schema->columns[i];
        stored[moved_to[i]].id = moved_to[i] + 1;
    }
    TG_CHECK(count == schema->column_count);
    free(schema->columns);
    schema->columns = stored;
    schema->key_count = key->count;
    for (uint32_t i = 0; i < stmt->distribution_count; i++)
        stmt->distribution[i] = moved_to[stmt->distribution[i]];
    for (uint32_t i = 0; i < stmt->partitions.column_count; i++)
        stmt->partitions.columns[i] = moved_to[stmt->partitions.columns[i]];
}
