/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the columns from SHOW CREATE TABLE, because only that has their nested types and all that a MODIFY
 * COLUMN must repeat. */
#include "client/import/evolution.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "sql/expr/sql_type.h"

/* ---- The definition ---- */

/* Parses a whole text as a type. Returns its nodes, which the caller frees, or NULL if it is no plain type. */
static struct type_node *parse_type(const char *text, bool *is_timestamp)
{
    struct type_node scalar = {.size = 1}, *tree = NULL;
    struct sql_lexer lexer;
    uint32_t count;

    sql_lexer_open(&lexer, text, strlen(text), NULL);
    /* MySQL's FLOAT(m,d) rounds, and its TINYINT(1) is shown as a boolean. */
    const bool has_own_rules = strncmp(text, "float(", strlen("float(")) == 0 ||
                               strncmp(text, "double(", strlen("double(")) == 0 ||
                               strcmp(text, "tinyint(1)") == 0;
    *is_timestamp = sql_lexer_take(&lexer, "TIMESTAMP");
    if (!*is_timestamp) {
        sql_type_parse_tree(&lexer, &scalar.type, &tree, &count);
    } else {
        scalar.type.kind = TYPE_DATETIME;
        if (sql_lexer_take(&lexer, "(")) {
            scalar.type.scale = (uint8_t)sql_type_parameter(&lexer, "a scale", DATETIME_SCALE_MAX);
            sql_lexer_expect(&lexer, ")");
        }
    }
    if (tree == NULL)
        *(tree = tg_must_malloc(sizeof *tree)) = scalar;
    const bool is_valid = tree->size == 1 || type_tree_validate(tree, tree->size, NULL) == 0;
    if (lexer.err != 0 || lexer.token.kind != SQL_END || has_own_rules || !is_valid) {
        free(tree);
        tree = NULL;
    }
    sql_lexer_close(&lexer);
    return tree;
}

/* Consumes the tokens up to one of `ends` outside brackets, and returns a copy of their text. */
static char *take_until(struct sql_lexer *lexer, const char *const *ends)
{
    const char *begin = lexer->token.at, *end = begin;

    for (int depth = 0; lexer->token.kind != SQL_END; sql_lexer_step(lexer)) {
        const struct sql_token *token = &lexer->token;

        if (depth == 0 && sql_lexer_is_any(lexer, ends))
            break;
        for (size_t i = 0; token->kind == SQL_SYMBOL && i < token->raw_len; i++)
            depth += (strchr("(<", token->at[i]) != NULL) - (strchr(")>", token->at[i]) != NULL);
        lexer->token.has_nul = false;
        end = token->at + token->raw_len;
    }
    char *text = strndup(begin, (size_t)(end - begin));
    TG_CHECK_MEMORY(text != NULL);
    return text;
}

static void close_columns(struct evolving_column *columns, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        growing_type_close(&columns[i].grown);
        free(columns[i].type);
        free(columns[i].attributes);
    }
    free(columns);
}

/* Sets the texts of the first `count` columns of the table. False unless the definition has just those. */
static bool read_definition(const char *definition, const struct column_list *table,
                            struct evolving_column *columns, uint32_t count)
{
    /* Each column has NULL or NOT NULL after its type and its aggregation. */
    static const char *const after_type[] = {
        "NULL", "NOT", "SUM", "MIN", "MAX", "REPLACE", "REPLACE_IF_NOT_NULL", ",", ")", NULL};
    static const char *const after_column[] = {",", ")", NULL};
    struct sql_lexer lexer;
    uint32_t read = 0;

    sql_lexer_open(&lexer, definition, strlen(definition), NULL);
    lexer.quoted_max = strlen(definition);
    while (lexer.token.kind != SQL_END && !sql_lexer_take(&lexer, "("))
        sql_lexer_step(&lexer);
    while (read < count && lexer.token.kind == SQL_QUOTED_NAME &&
           strcmp(lexer.token.text, table->names[read]) == 0) {
        sql_lexer_step(&lexer);
        columns[read].type = take_until(&lexer, after_type);
        columns[read++].attributes = take_until(&lexer, after_column);
        sql_lexer_take(&lexer, ",");
    }
    const bool agrees = lexer.err == 0 && read == count && lexer.token.kind != SQL_QUOTED_NAME;
    sql_lexer_close(&lexer);
    return agrees;
}

bool evolution_open(struct evolution *e, const struct column_list *table, const char *definition)
{
    e->count = table->count;
    e->columns = tg_must_calloc(e->count, sizeof *e->columns);
    if (!read_definition(definition, table, e->columns, e->count))
        return false;
    for (uint32_t i = 0; i < e->count; i++) {
        struct evolving_column *column = &e->columns[i];
        struct type_node *tree = parse_type(column->type, &column->is_timestamp);

        if (tree != NULL)
            growing_type_open(&column->grown, table->names[i], tree, table->is_key[i]);
        free(tree);
    }
    return true;
}

void evolution_close(struct evolution *e)
{
    close_columns(e->columns, e->count);
    *e = (struct evolution){0};
}

bool evolution_refresh(struct evolution *e, const struct column_list *table, const char *definition)
{
    struct evolving_column *now = tg_must_calloc(e->count, sizeof *now);
    bool is_same = read_definition(definition, table, now, e->count);

    for (uint32_t i = 0; is_same && i < e->count; i++) {
        char *attributes = e->columns[i].attributes;

        is_same = strcmp(now[i].type, e->columns[i].type) == 0;
        e->columns[i].attributes = now[i].attributes;
        now[i].attributes = attributes;
    }
    close_columns(now, e->count);
    return is_same;
}

/* ---- The input ---- */

static bool can_grow(const struct evolution *e, uint32_t column)
{
    TG_CHECK(column < e->count);
    return e->columns[column].grown.type.kind != 0;
}

bool evolution_declare(struct evolution *e, uint32_t column, const char *type)
{
    bool is_timestamp;

    if (!can_grow(e, column))
        return false;
    struct type_node *tree = parse_type(type, &is_timestamp);
    const bool holds_all =
        tree != NULL && growing_type_declare(&e->columns[column].grown, &e->growth, tree);
    free(tree);
    return !holds_all;
}

void evolution_add_text(struct evolution *e, uint32_t column, struct slice text)
{
    if (can_grow(e, column))
        growing_type_add_text(&e->columns[column].grown, &e->growth, text);
}

void evolution_add_json(struct evolution *e, uint32_t column, const struct json_value *value)
{
    if (can_grow(e, column))
        growing_type_add_json(&e->columns[column].grown, &e->growth, value);
}

/* ---- The statement ---- */

static void print_modification(struct evolution *e, struct evolving_column *column, struct buf *out)
{
    buf_append_str(out, "MODIFY COLUMN ");
    ascii_backquote(column->grown.name, out);
    buf_append_u8(out, ' ');
    if (column->is_timestamp)
        column_print_timestamp(column->grown.type.scale, out);
    else
        growing_type_print(&column->grown, &e->growth, out);
    if (strcmp(column->attributes, "NULL") != 0)
        buf_printf(out, " %s", column->attributes);
}

int evolution_print(struct evolution *e, const struct column_list *table, struct buf *out,
                    struct tg_errmsg *msg)
{
    struct growth *growth = &e->growth;
    const size_t start = out->len;

    for (uint32_t i = 0; i < table->count && growth->err == 0; i++) {
        if (i < e->count ? !e->columns[i].grown.is_changed : table->is_left_out[i])
            continue;
        buf_append_str(out, out->len == start ? "\n    " : ",\n    ");
        if (i < e->count) {
            print_modification(e, &e->columns[i], out);
        } else if (growth_add(growth, slice_str(table->names[i]))) {
            buf_append_str(out, "ADD COLUMN ");
            if (column_list_print_column(table, i, ROLE_VALUE, growth->keeps_markers, out, msg) !=
                0)
                return tg_wrap(msg, TG_INVALID,
                               "column \"%s\" needs a type that you choose with ALTER TABLE",
                               table->names[i]);
        }
    }
    if (growth->err != 0)
        *msg = growth->msg;
    return growth->err;
}
