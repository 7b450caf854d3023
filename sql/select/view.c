/* SPDX-License-Identifier: Apache-2.0 */
/* A view must mean the same in any session and after columns are added to its table. So its text is edited
 * once, when it is defined: each * becomes a list of columns, and a table's name has a database exactly if
 * that is not the view's. */
#include "sql/select/view.h"
#include "common/base/ascii.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "common/base/check.h"
#include "sql/select/names.h"
#include "sql/select/query_parser.h"

/* Returns the query without changing statement->selects. */
static struct sql_select *parse(struct parser *p, const char *db)
{
    struct sql_select *outermost = p->statement->selects;

    p->db = db;
    p->in_view = true;
    parse_query(p);
    if (p->lexer->token.kind != SQL_END)
        sql_lexer_fail(p->lexer, "the end of the statement");
    struct sql_select *query = p->statement->selects;
    if (outermost != NULL)
        p->statement->selects = outermost;
    return query;
}

bool sql_parse_view(struct sql_context *ctx, struct slice text, struct sql_statement *statement)
{
    struct parser p;

    *statement = (struct sql_statement){.kind = SQL_SELECT};
    parser_open(&p, ctx, text, statement);
    parse(&p, ctx->session->db);
    return parser_close(&p);
}

/* ---- Reading a view ---- */

static void replace_tables_by_views(struct parser *p)
{
    for (struct sql_select *s = p->statement->newest_select; s != NULL; s = s->older) {
        if (s->table == SQL_NO_TABLE || p->statement->tables[s->table].view == NULL)
            continue;
        const struct sql_table_name *name = &p->statement->tables[s->table];

        if (name->bound.at != READ_LATEST || s->partitions != NULL || s->tablets != NULL)
            sql_fail(
                p->ctx, TG_UNSUPPORTED,
                "view %s.%s cannot be read with AS OF, PARTITION or TABLET; read its table instead",
                name->db, name->table);
        if (name->label != NULL)
            sql_fail(p->ctx, TG_UNSUPPORTED,
                     "view %s.%s cannot be read with FOR TRANSACTION; read its table instead, or "
                     "send the SELECT over HTTP with the parameter label",
                     name->db, name->table);
        if (!add_input(p, s, name->view))
            return;
        s->source = SQL_FROM_SUBQUERY;
        s->table = SQL_NO_TABLE;
    }
}

bool sql_expand_view(struct sql_context *ctx, struct sql_statement *statement, uint32_t table,
                     const struct view_def *view)
{
    struct sql_table_name *name = &statement->tables[table];
    const uint32_t known = statement->table_count;
    struct parser p;

    parser_open(&p, ctx, buf_slice(&view->query), statement);
    const struct sql_node *older = statement->tree.newest;
    const struct sql_select *query = parse(&p, name->db);
    /* The database of db.table.column was checked with the definition, and may have a new name. */
    for (struct sql_node *node = statement->tree.newest; node != older; node = node->older)
        if (node->qualifier != NULL)
            ((struct sql_node *)node->qualifier)->qualifier = NULL;
    struct sql_select *select = add_select(&p);
    if (add_input(&p, select, query)) {
        select->source = SQL_FROM_SUBQUERY;
        select->alias = name->table;
        select->view = name;
        add_term(&p, &select->items, (struct sql_term){0});
        for (uint32_t i = 0; i < view->column_count; i++)
            add_term(&p, &select->names,
                     (struct sql_term){.name = keep(&p, view->columns[i].name)});
        name->view = select;
        replace_tables_by_views(&p);
    }
    for (uint32_t i = known; i < statement->table_count; i++)
        statement->tables[i].read_by = name;
    if (!parser_close(&p) && ctx->reads_precommit)
        tg_wrap(&ctx->msg, tg_cause(ctx->err, &ctx->msg), "in view %s.%s", name->db, name->table);
    return ctx->err == 0;
}

/* ---- Defining a view ---- */

struct edit {
    struct slice old;
    size_t at, len; /* of the new text, in `texts` */
};

struct definition {
    struct sql_context *ctx;
    struct view_def *view;
    struct buf edits, texts;
    uint32_t column_count;
    struct sql_column *columns;
};

/* The other text is that of the views which it reads. */
static bool is_own_text(const struct definition *d, struct slice text)
{
    return (uintptr_t)text.data - (uintptr_t)d->view->query.data < d->view->query.len;
}

/* The new text is what was appended to d->texts since `at`. */
static void add_edit(struct definition *d, struct slice old, size_t at)
{
    const struct edit edit = {old, at, d->texts.len - at};

    buf_append(&d->edits, &edit, sizeof edit);
}

static void expand_stars(void *data, const struct sql_select *select,
                         const struct sql_source_table *table)
{
    struct definition *d = data;

    for (const struct sql_term *t = select->items.list;
         t != NULL && t < select->items.list + select->items.count; t++) {
        const size_t at = d->texts.len;

        /* Edits within the subquery must not rename its column. */
        if (is_own_text(d, t->name_text)) {
            buf_append_str(&d->texts, " AS ");
            ascii_backquote(t->name, &d->texts);
            add_edit(d, slice_of(t->name_text.data + t->name_text.len, 0), at);
        }
        if (t->node != NULL || !is_own_text(d, t->star_text))
            continue;
        for (uint32_t n = 0; n < table->column_count; n++) {
            const int c = names_star_column(select, table, t, n);

            if (c < 0)
                continue;
            if (d->texts.len > at)
                buf_append_str(&d->texts, ", ");
            if (table->origins != NULL && table->origins[c].alias[0] != '\0') {
                ascii_backquote(table->origins[c].alias, &d->texts);
                buf_append_u8(&d->texts, '.');
            }
            ascii_backquote(table->columns[c].name, &d->texts);
        }
        add_edit(d, t->star_text, at);
    }
}

static void qualify_tables(struct definition *d, const struct sql_statement *statement,
                           const char *db)
{
    for (const struct sql_select *s = statement->newest_select; s != NULL; s = s->older) {
        const size_t at = d->texts.len;

        if (!is_own_text(d, s->db_text))
            continue;
        if (strcmp(s->db, db) != 0) {
            ascii_backquote(s->db, &d->texts);
            buf_append_u8(&d->texts, '.');
        } else if (s->db_text.len > 0 && s->db_text.data[-1] != ' ') {
            buf_append_u8(&d->texts, ' '); /* FROM`d`.t must not become the alias FROMt */
        }
        add_edit(d, s->db_text, at);
    }
}

static int by_position(const void *a, const void *b)
{
    const struct edit *x = a, *y = b;

    return (x->old.data > y->old.data) - (x->old.data < y->old.data);
}

static void apply_edits(struct definition *d, struct buf *out)
{
    struct edit *edits = (void *)d->edits.data;
    const size_t count = d->edits.len / sizeof *edits;
    const uint8_t *at = d->view->query.data, *end = at + d->view->query.len;

    if (count > 0)
        qsort(edits, count, sizeof *edits, by_position);
    for (size_t i = 0; i < count; i++) {
        /* A table of WITH is visited once for each use. */
        if (i > 0 && edits[i].old.data == edits[i - 1].old.data)
            continue;
        buf_append(out, at, (size_t)(edits[i].old.data - at));
        if (edits[i].len > 0)
            buf_append(out, d->texts.data + edits[i].at, edits[i].len);
        at = edits[i].old.data + edits[i].old.len;
    }
    buf_append(out, at, (size_t)(end - at));
}

/* As in MySQL, an expression that is no valid name gets a generated one. */
static void name_columns(void *data, const struct sql_source_column *columns, uint32_t count)
{
    struct definition *d = data;
    const struct view_def *view = d->view;

    if (count > COLUMNS_MAX)
        sql_fail(d->ctx, TG_INVALID, "view '%s' has more than %d columns", view->name, COLUMNS_MAX);
    if (view->column_count > 0 && view->column_count != count)
        sql_fail(d->ctx, CAUSE_COLUMN_LIST_LENGTH,
                 "the column list of '%s' has %u names, but its query has %u columns", view->name,
                 view->column_count, count);
    d->columns = tg_must_calloc(count, sizeof *d->columns);
    for (uint32_t i = 0; i < count && d->ctx->err == 0; i++) {
        const char *name = view->column_count > 0 ? view->columns[i].name : columns[i].name;
        const struct column_type type = columns[i].type;
        struct sql_column *column = &d->columns[d->column_count++];

        *column = (struct sql_column){.kind = type.kind,
                                      .precision = type.precision,
                                      .scale = type.scale,
                                      .length = type.length};
        if (name[0] != '\0' && strlen(name) < NAME_BYTES)
            strcpy(column->name, name);
        else
            snprintf(column->name, sizeof column->name, "Name_exp_%u", i + 1);
        for (uint32_t before = 0; before < i; before++)
            if (strcasecmp(d->columns[before].name, column->name) == 0)
                sql_fail(d->ctx, CAUSE_DUPLICATE_COLUMN,
                         "duplicate column name '%s' in '%s'; give the columns distinct aliases",
                         column->name, view->name);
    }
}

bool sql_define_view(struct sql_context *ctx, const struct sql_statement *statement,
                     const struct sql_source_table *tables, const char *db, struct view_def *view)
{
    struct definition d = {.ctx = ctx, .view = view};
    struct sql_statement edited = {.kind = SQL_SELECT};
    struct buf text = BUF_INIT;
    struct parser p;

    sql_visit_query(ctx, statement, tables,
                    &(struct sql_output){.columns = name_columns, .data = &d}, expand_stars);
    qualify_tables(&d, statement, db);
    if (sql_check(ctx, d.edits.err) && sql_check(ctx, d.texts.err))
        apply_edits(&d, &text);
    if (text.len > VIEW_QUERY_MAX)
        sql_fail(ctx, TG_TOO_LARGE,
                 "with * written out, the query of view '%s' is longer than %d bytes; select fewer "
                 "columns",
                 view->name, VIEW_QUERY_MAX);
    /* Not every column of a subquery has a name that can be written. */
    if (sql_check(ctx, text.err)) {
        parser_open(&p, ctx, buf_slice(&text), &edited);
        parse(&p, db);
        parser_close(&p);
    }
    sql_statement_close(&edited);
    buf_close(&d.edits);
    buf_close(&d.texts);
    buf_close(&view->query);
    free(view->columns);
    view->query = text;
    view->columns = d.columns;
    view->column_count = d.column_count;
    return ctx->err == 0;
}
