/* SPDX-License-Identifier: Apache-2.0 */
/* Clauses are parsed by recursive descent, like those of other statements, and their expressions by
 * the grammar. Errors are sticky in the lexer. */
#include "common/select/statement.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/time_text.h"
#include "common/base/utf8.h"
#include "common/expr/civil_time.h"
#include "common/expr/sql_parse.h"

struct parser {
    struct sql_builder builder; /* must be first */
    struct sql_lexer *lexer;
    struct dml_context *ctx;
    struct dml_statement *statement;
    char alias[NAME_BYTES]; /* of the current table, or "" */
};

static bool take(struct parser *p, const char *word)
{
    return sql_lexer_take(p->lexer, word);
}

static bool expect(struct parser *p, const char *word)
{
    return sql_lexer_expect(p->lexer, word) == 0;
}

static void refuse(struct parser *p, const char *features)
{
    sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED, "%s are not supported; " SQL_ENGINE_HINT, features);
}

/* Copies text into the tree. */
static const char *keep(struct parser *p, const char *text)
{
    const struct sql_node *node = sql_node_new(&p->builder, SQL_NODE_STRING, text);

    return node != NULL ? node->text : "";
}

/* Makes space for one more element; the capacity is a power of two. NULL after an error. */
static void *grow(struct parser *p, void *array, uint32_t count, size_t size, uint32_t max)
{
    if (count == max)
        sql_lexer_fail_at(p->lexer, TG_INVALID, "a list or UNION has more than %u parts", max);
    if (p->lexer->err != 0)
        return NULL;
    void *grown = powerof2(count) ? memory_realloc(array, MAX(2 * (size_t)count, 1) * size) : array;
    if (grown == NULL)
        sql_lexer_fail_at(p->lexer, TG_NOMEM, "out of memory");
    return grown;
}

static void add_term(struct parser *p, struct dml_terms *terms, struct dml_term term)
{
    const uint32_t max = terms == &p->statement->values ? QUERY_TEXT_MAX : SQL_COLUMNS_MAX;
    struct dml_term *list = grow(p, terms->list, terms->count, sizeof term, max);

    if (list != NULL) {
        terms->list = list;
        list[terms->count++] = term;
    }
}

static struct dml_select *add_select(struct parser *p)
{
    struct dml_statement *s = p->statement;
    struct dml_select *list = grow(p, s->selects, s->select_count, sizeof *list, DML_SELECTS_MAX);

    if (list == NULL)
        return NULL;
    s->selects = list;
    list[s->select_count] = (struct dml_select){.table = DML_NO_TABLE, .order.limit = DML_NO_LIMIT};
    p->alias[0] = 0;
    return &list[s->select_count++];
}

static struct sql_node *variable(struct sql_builder *b, const char *name)
{
    const struct sql_session *session = ((struct parser *)b)->ctx->session;
    struct sql_node *null;

    if (strcasecmp(name, "database()") == 0 || strcasecmp(name, "schema()") == 0) {
        if (session->db[0] != 0)
            return sql_node_new(b, SQL_NODE_STRING, session->db);
    } else {
        uint32_t i = 0;

        while (i < session->variable_count && strcasecmp(name, session->variables[i].name) != 0)
            i++;
        if (i == session->variable_count)
            return NULL;
        const struct sql_variable *v = &session->variables[i];
        if (v->value != NULL && v->is_number)
            return sql_node_cast(
                b, sql_node_new(b, SQL_NODE_NUMBER, v->value),
                (struct column_type){.kind = strlen(v->value) > DECIMAL_PRECISION_64_MAX
                                                 ? TYPE_LARGEINT
                                                 : TYPE_BIGINT});
        if (v->value != NULL)
            return sql_node_new(b, SQL_NODE_STRING, v->value);
    }
    null = sql_node_new(b, SQL_NODE_NULL, "");
    return sql_node_cast(b, null, (struct column_type){.kind = TYPE_STRING});
}

/* ---- Tables ---- */

static bool at_alias(const struct parser *p)
{
    const enum sql_token_kind kind = p->lexer->token.kind;

    return kind == SQL_QUOTED_NAME || (kind == SQL_WORD && !sql_at_reserved_word(p->lexer));
}

static void refuse_join(struct parser *p)
{
    static const char *const WORDS[] = {",",    "join",  "inner",   "left",          "right",
                                        "full", "cross", "natural", "straight_join", "lateral",
                                        "using"};

    for (size_t i = 0; i < sizeof WORDS / sizeof WORDS[0]; i++)
        if (sql_lexer_is(p->lexer, WORDS[i]))
            refuse(p, "joins");
}

static void parse_table_alias(struct parser *p)
{
    refuse_join(p);
    if (p->alias[0] == 0 && (take(p, "AS") || at_alias(p)))
        sql_lexer_name(p->lexer, "an alias", p->alias, sizeof p->alias);
    refuse_join(p);
}

/* A time without an offset is in the session's zone. */
static bool to_instant(struct slice time, const struct time_zone *zone, uint64_t *us)
{
    const struct column_type type = {.kind = TYPE_DATETIME, .scale = DATETIME_SCALE_MAX};
    union type_value value;
    char text[TYPE_TEXT_MAX];

    if (time.len >= sizeof text)
        return false;
    snprintf(text, sizeof text, "%.*s", (int)time.len, (const char *)time.data);
    if (time_text_parse(text, us, NULL) == 0)
        return true;
    if (type_parse(type, text, time.len, &(struct type_rules){.zone = zone, .strict = true},
                   &value) != TYPE_PARSED)
        return false;
    const int64_t local_us = civil_to_us(value.i64), local = local_us / US_PER_SECOND;
    const int64_t instant = local_us - US_PER_SECOND * time_zone_local_offset(zone, local);
    *us = (uint64_t)instant;
    return instant >= 0;
}

static void parse_time(struct parser *p, struct read_bound *bound)
{
    const struct sql_node *node = sql_parse_next(&p->builder);
    struct vector text;

    bound->at = READ_TIME;
    vector_init(&text, (struct column_type){.kind = TYPE_STRING});
    if (node != NULL && dml_constant(p->ctx, node, &text) &&
        !to_instant(vector_bytes(&text, 0), p->ctx->env.zone, &bound->value))
        sql_lexer_fail_at(p->lexer, TG_INVALID,
                          "FOR TIME AS OF needs a time such as '2026-01-31 12:00:00'");
    vector_close(&text);
}

static void parse_as_of(struct parser *p, struct read_bound *bound)
{
    const bool is_time = take(p, "TIME");

    if (!is_time && !take(p, "VERSION"))
        sql_lexer_fail(p->lexer, "VERSION or TIME");
    expect(p, "AS");
    expect(p, "OF");
    if (is_time) {
        parse_time(p, bound);
    } else if (p->lexer->token.kind == SQL_STRING) {
        bound->at = READ_SAVEPOINT;
        p->lexer->token.kind = SQL_QUOTED_NAME;
        sql_lexer_name(p->lexer, "a savepoint", bound->savepoint, sizeof bound->savepoint);
    } else {
        bound->at = READ_VERSION;
        sql_lexer_uint(p->lexer, "a version", UINT64_MAX, &bound->value);
    }
}

static const char *parse_partitions(struct parser *p)
{
    const bool is_list = take(p, "(");
    struct buf names = BUF_INIT;
    char name[NAME_BYTES] = "";

    do {
        sql_lexer_name(p->lexer, "a partition", name, sizeof name);
        buf_printf(&names, "%s%s", names.len > 0 ? "," : "", name);
    } while (is_list && take(p, ","));
    if (is_list)
        expect(p, ")");
    const char *kept = buf_cstr(&names) != NULL ? keep(p, buf_cstr(&names)) : NULL;
    dml_check(p->ctx, names.err);
    buf_close(&names);
    return kept;
}

static uint32_t add_table(struct parser *p, const struct dml_table_name *name)
{
    struct dml_statement *s = p->statement;

    for (uint32_t i = 0; i < s->table_count; i++) {
        const struct dml_table_name *t = &s->tables[i];

        if (strcmp(t->db, name->db) == 0 && strcmp(t->table, name->table) == 0 &&
            t->bound.at == name->bound.at && t->bound.value == name->bound.value &&
            strcmp(t->bound.savepoint, name->bound.savepoint) == 0)
            return i;
    }
    if (s->table_count == DML_TABLES_MAX) {
        sql_lexer_fail_at(p->lexer, TG_INVALID,
                          "the statement reads more than %d tables or versions", DML_TABLES_MAX);
        return DML_NO_TABLE;
    }
    s->tables[s->table_count] = *name;
    return s->table_count++;
}

/* [[internal.]db.]table and what may follow it. */
static void parse_table(struct parser *p, struct dml_select *select)
{
    const enum dml_kind kind = p->statement->kind;
    struct dml_table_name name = {.db = ""};

    if (sql_lexer_is(p->lexer, "("))
        refuse(p, "subqueries");
    if (sql_at_reserved_word(p->lexer))
        sql_lexer_fail(p->lexer, "a table");
    memcpy(name.db, p->ctx->session->db, sizeof name.db);
    sql_lexer_name(p->lexer, "a table", name.table, sizeof name.table);
    for (int dots = strcasecmp(name.table, "internal") == 0 ? 2 : 1; dots > 0 && take(p, ".");
         dots--) {
        memcpy(name.db, name.table, sizeof name.db);
        sql_lexer_name(p->lexer, "a table", name.table, sizeof name.table);
    }
    if (name.db[0] == 0 && p->lexer->err == 0)
        dml_fail(p->ctx, TG_INVALID, "no database selected; write the table as db.%s", name.table);
    if (kind == DML_SELECT && !read_bound_take_suffix(name.table, &name.bound) && take(p, "FOR"))
        parse_as_of(p, &name.bound);
    if (take(p, "PARTITION") || take(p, "PARTITIONS"))
        select->partitions = parse_partitions(p);
    if (kind != DML_SELECT && take(p, "WITH") && expect(p, "LABEL"))
        sql_lexer_name(p->lexer, "a label", p->statement->label, LABEL_BYTES);
    if (kind != DML_INSERT)
        parse_table_alias(p);
    if (kind == DML_SELECT && name.bound.at == READ_LATEST && take(p, "FOR")) {
        parse_as_of(p, &name.bound);
        parse_table_alias(p);
    }
    select->table = add_table(p, &name);
}

static bool names_table(const struct parser *p, uint32_t table, const struct sql_node *name)
{
    const struct sql_node *db = name->qualifier;

    if (table == DML_NO_TABLE)
        return false;
    const struct dml_table_name *t = &p->statement->tables[table];
    return strcasecmp(name->text, p->alias[0] != 0 ? p->alias : t->table) == 0 &&
           (db == NULL || (db->qualifier == NULL && strcasecmp(db->text, t->db) == 0));
}

/* Checks the nodes that were created after `oldest`. */
static void check_qualifiers(struct parser *p, uint32_t table, const struct sql_node *oldest)
{
    const struct sql_node *checked = NULL; /* the t of db.t.c, which is not a column */

    for (const struct sql_node *n = p->statement->tree.newest; n != oldest && p->lexer->err == 0;
         n = n->older) {
        if (n->qualifier == NULL || n == checked)
            continue;
        checked = n->qualifier;
        if (!names_table(p, table, checked))
            dml_fail(p->ctx, TG_INVALID, "unknown column '%.64s.%.64s'", checked->text,
                     n->text[0] != 0 ? n->text : "*");
    }
}

/* ---- SELECT ---- */

static struct dml_term parse_item(struct parser *p)
{
    const struct column_type name_type = {.kind = TYPE_VARCHAR,
                                          .length = SQL_COLUMN_NAME_BYTES - 1};
    const char *text = p->lexer->token.at;
    const bool is_quoted = p->lexer->token.kind == SQL_STRING;
    const struct sql_node *node = take(p, "*") ? NULL : sql_parse_next(&p->builder);
    char name[SQL_COLUMN_NAME_BYTES];

    if (node == NULL || (node->kind == SQL_NODE_COLUMN && node->text[0] == 0))
        return (struct dml_term){0};
    size_t len = (size_t)(p->lexer->token.at - text);
    while (len > 0 && isspace((unsigned char)text[len - 1]))
        len--;
    if (node->kind == SQL_NODE_COLUMN || (node->kind == SQL_NODE_STRING && is_quoted)) {
        text = node->text;
        len = strlen(text);
    }
    snprintf(name, sizeof name, "%.*s", (int)type_truncated_len(name_type, text, len), text);
    const bool has_as = take(p, "AS");
    if (p->lexer->token.kind == SQL_STRING) {
        /* x'41' and _binary'A' must not be taken for a column and its alias. */
        if (!has_as && isalnum((unsigned char)p->lexer->token.at[-1]))
            sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED, "string prefixes are not supported");
        else
            p->lexer->token.kind = SQL_QUOTED_NAME;
    }
    if (has_as || at_alias(p))
        sql_lexer_name(p->lexer, "an alias", name, sizeof name);
    return (struct dml_term){.node = node, .name = keep(p, name)};
}

static void parse_order(struct parser *p, struct dml_order *order)
{
    for (bool more = take(p, "ORDER") && expect(p, "BY"); more; more = take(p, ",")) {
        struct dml_term term = {.node = sql_parse_next(&p->builder)};

        term.descending = !take(p, "ASC") && take(p, "DESC");
        term.nulls_first = !term.descending;
        if (take(p, "NULLS")) {
            term.nulls_first = take(p, "FIRST");
            if (!term.nulls_first && !take(p, "LAST"))
                sql_lexer_fail(p->lexer, "FIRST or LAST");
        }
        add_term(p, &order->by, term);
    }
    if (!take(p, "LIMIT"))
        return;
    sql_lexer_uint(p->lexer, "a number of rows", UINT64_MAX, &order->limit);
    if (take(p, ",")) {
        order->offset = order->limit;
        sql_lexer_uint(p->lexer, "a number of rows", UINT64_MAX, &order->limit);
    } else if (take(p, "OFFSET")) {
        sql_lexer_uint(p->lexer, "a number of rows", UINT64_MAX, &order->offset);
    }
}

/* Returns whether it is in parentheses. */
static bool parse_select(struct parser *p)
{
    const struct sql_node *oldest = p->statement->tree.newest;
    const bool enclosed = take(p, "(");

    if (sql_lexer_is(p->lexer, "WITH"))
        refuse(p, "subqueries");
    expect(p, "SELECT");
    struct dml_select *select = add_select(p);
    if (select == NULL)
        return false;
    select->distinct = !take(p, "ALL") && take(p, "DISTINCT");
    do
        add_term(p, &select->items, parse_item(p));
    while (take(p, ","));
    if (take(p, "FROM") && !take(p, "DUAL"))
        parse_table(p, select);
    if (take(p, "WHERE"))
        select->where = sql_parse_next(&p->builder);
    for (bool more = take(p, "GROUP") && expect(p, "BY"); more; more = take(p, ","))
        add_term(p, &select->group_by, (struct dml_term){.node = sql_parse_next(&p->builder)});
    if (take(p, "HAVING"))
        select->having = sql_parse_next(&p->builder);
    if (enclosed || (p->statement->select_count == 1 && !sql_lexer_is(p->lexer, "UNION"))) {
        parse_order(p, &select->order);
        if (enclosed)
            expect(p, ")");
        else if (sql_lexer_is(p->lexer, "UNION"))
            sql_lexer_fail_at(p->lexer, TG_SYNTAX,
                              "a SELECT with ORDER BY or LIMIT needs parentheses in a UNION");
    }
    check_qualifiers(p, select->table, oldest);
    return enclosed;
}

static void parse_query(struct parser *p)
{
    struct dml_statement *s = p->statement;
    const bool enclosed = parse_select(p);
    struct dml_order *order = &s->outer.order;

    while (take(p, "UNION")) {
        if (!take(p, "ALL")) {
            take(p, "DISTINCT");
            s->outer.distinct = true;
        } else if (s->outer.distinct) {
            sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED, "UNION ALL after UNION is not supported");
        }
        parse_select(p);
    }
    if (sql_lexer_is(p->lexer, "EXCEPT") || sql_lexer_is(p->lexer, "INTERSECT"))
        refuse(p, "EXCEPT and INTERSECT");
    if (enclosed || s->select_count != 1) {
        const struct sql_node *oldest = s->tree.newest;

        add_term(p, &s->outer.items, (struct dml_term){0});
        parse_order(p, order);
        check_qualifiers(p, DML_NO_TABLE, oldest);
    } else {
        order = &s->selects[0].order;
    }
    const bool has_limit = order->limit != DML_NO_LIMIT ||
                           (s->select_count == 1 && s->selects[0].order.limit != DML_NO_LIMIT);
    if (!has_limit && p->ctx->session->select_limit != 0)
        order->limit = p->ctx->session->select_limit;
}

/* ---- INSERT and DELETE ---- */

static void parse_insert(struct parser *p, struct dml_select *target)
{
    struct dml_statement *s = p->statement;
    char name[NAME_BYTES] = "";

    sql_lexer_reject(p->lexer, "INSERT", (const char *const[]){"IGNORE", "OVERWRITE", NULL});
    take(p, "INTO");
    parse_table(p, target);
    if (take(p, "(")) {
        do {
            sql_lexer_name(p->lexer, "a column", name, sizeof name);
            add_term(p, &s->columns, (struct dml_term){.name = keep(p, name)});
        } while (take(p, ","));
        expect(p, ")");
    }
    if (sql_lexer_is(p->lexer, "SELECT"))
        refuse(p, "INSERT statements with SELECT");
    if (!take(p, "VALUE"))
        expect(p, "VALUES");
    do {
        const uint32_t before = s->values.count;

        for (bool more = expect(p, "("); more; more = take(p, ","))
            add_term(
                p, &s->values,
                (struct dml_term){.node = take(p, "DEFAULT") ? NULL : sql_parse_next(&p->builder)});
        if (before == 0)
            s->row_width = s->values.count;
        if (sql_lexer_is(p->lexer, ")") && s->values.count - before != s->row_width)
            sql_lexer_fail_at(p->lexer, TG_INVALID,
                              "expected %u values as in the first row, found %u", s->row_width,
                              s->values.count - before);
        expect(p, ")");
    } while (take(p, ","));
    sql_lexer_reject(p->lexer, "the clause",
                     (const char *const[]){"ON DUPLICATE KEY UPDATE", NULL});
}

static void parse_write(struct parser *p)
{
    struct dml_select *target = add_select(p);

    if (target == NULL)
        return;
    sql_lexer_step(p->lexer);
    if (p->statement->kind == DML_INSERT) {
        parse_insert(p, target);
        return;
    }
    expect(p, "FROM");
    parse_table(p, target);
    if (!take(p, "WHERE"))
        sql_lexer_fail(p->lexer, "WHERE (to delete all rows, use TRUNCATE TABLE)");
    target->where = sql_parse_next(&p->builder);
    check_qualifiers(p, target->table, NULL);
}

/* ---- Statements ---- */

static enum dml_kind kind_at(const struct sql_lexer *lexer)
{
    if (sql_lexer_is(lexer, "SELECT") || sql_lexer_is(lexer, "(") || sql_lexer_is(lexer, "WITH"))
        return DML_SELECT;
    if (sql_lexer_is(lexer, "INSERT"))
        return DML_INSERT;
    return sql_lexer_is(lexer, "DELETE") ? DML_DELETE : DML_NONE;
}

bool dml_parse(struct dml_context *ctx, struct slice text, struct dml_statement *statement)
{
    struct parser p = {.builder = {.tree = &statement->tree, .variable = variable},
                       .lexer = &p.builder.lexer,
                       .ctx = ctx,
                       .statement = statement};
    struct tg_errmsg msg = {{0}};

    *statement = (struct dml_statement){.outer.order.limit = DML_NO_LIMIT};
    if (text.len == 0 || !utf8_valid(text.data, text.len))
        return dml_fail(ctx, TG_SYNTAX, "the statement is empty or not valid UTF-8");
    int err = sql_lexer_open(p.lexer, (const char *)text.data, text.len, &msg);
    if (err == 0) {
        p.lexer->quoted_max = STRING_BYTES_MAX;
        statement->kind = kind_at(p.lexer);
        if (statement->kind == DML_INSERT || statement->kind == DML_DELETE)
            parse_write(&p);
        else
            parse_query(&p);
        take(&p, ";");
        if (p.lexer->token.kind != SQL_END)
            sql_lexer_fail(p.lexer, "the end of the statement");
        err = p.lexer->err;
    }
    sql_lexer_close(p.lexer);
    return err != 0 ? dml_fail(ctx, err, "%s", msg.text) : ctx->err == 0;
}

static void close_select(struct dml_select *select)
{
    memory_free(select->items.list);
    memory_free(select->group_by.list);
    memory_free(select->order.by.list);
}

void dml_statement_close(struct dml_statement *statement)
{
    for (uint32_t i = 0; i < statement->select_count; i++)
        close_select(&statement->selects[i]);
    close_select(&statement->outer);
    memory_free(statement->selects);
    memory_free(statement->columns.list);
    memory_free(statement->values.list);
    sql_tree_close(&statement->tree);
}
