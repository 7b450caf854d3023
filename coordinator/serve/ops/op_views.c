/* SPDX-License-Identifier: Apache-2.0 */
/* Views on the leader.
 *
 * A worker checks the query of a new view, but may not read the state. So the two take turns: the worker
 * lists the tables and views that it lacks, the loop checks the user's privileges and copies their
 * definitions, and the worker starts again. Each turn reaches one more level of views. */
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/base64.h"
#include "common/base/check.h"
#include "coordinator/machine/state/views.h"
#include "coordinator/serve/ops/op_call.h"
#include "sql/expr/sql_print.h"
#include "sql/select/view.h"

/* KILL does not reach a worker, and all other statements for the leader need those threads. */
enum { CHECK_MEMORY_BYTES = 64 << 20, CHECK_S = 3 };

/* ---- CREATE and ALTER ---- */

static int copy_source(const struct op_call *call, struct view_source *source,
                       struct tg_errmsg *msg)
{
    const char *name = source->definition.name;
    const struct database *db = catalog_database(&op_state(call)->catalog, source->db);

    if (statement_is_information_schema(source->db))
        return tg_fail(msg, TG_UNSUPPORTED,
                       "a view cannot read " INFORMATION_SCHEMA "; query it directly");
    int err = op_authorize(call, PRIV_SELECT, source->db, name, msg);
    if (err != 0)
        return err;
    const struct table *table = db != NULL ? catalog_table(db, name) : NULL;
    const struct view_def *view = db != NULL ? views_find(db, name) : NULL;
    if (table == NULL && view == NULL)
        return tg_fail(msg, CAUSE_UNKNOWN_TABLE, "Unknown table '%s.%s'", source->db, name);
    if (strcmp(source->db, call->db) == 0 && strcmp(name, call->table) == 0 && view != NULL &&
        call->stmt.view_mode >= VIEW_REPLACE)
        return tg_fail(msg, TG_INVALID,
                       "view '%s' would read itself; select from its table instead", name);
    if (view != NULL)
        record_copy(view_def_record, view, &source->definition);
    else
        source->schema = schema_share(&table->schema);
    return 0;
}

static struct sql_source_column *columns_of(struct sql_context *ctx, const struct schema *schema)
{
    const uint32_t count = schema_visible_count(schema);
    struct sql_source_column *columns = sql_alloc(ctx, count, sizeof *columns);

    for (uint32_t i = 0; columns != NULL && i < count; i++) {
        const struct schema_column *c = &schema->columns[schema_declared(schema, i)];

        columns[i] = (struct sql_source_column){.name = c->name, .type = c->type, .tree = c->tree};
    }
    return columns;
}

/* Never called; it marks a table as stored. */
static void no_scan(void *data, const struct sql_scan *scan)
{
    (void)data;
    (void)scan;
    TG_NOT_REACHED();
}

struct view_check {
    struct sql_session session;
    struct memory_budget memory;
    struct sql_context ctx;
};

/* CREATE VIEW and a restore must parse alike. Close the result with sql_context_close. */
static struct sql_context *begin_check(struct view_check *check, const struct op_call *call)
{
    const char *db = call->request_db[0] != '\0' ? call->request_db : call->db;

    *check = (struct view_check){
        .memory = {.parent = call->context.memory,
                   .limit = CHECK_MEMORY_BYTES,
                   .holders = "the checks of a view",
                   .advice = "simplify its query"},
        .ctx = {.session = &check->session,
                .env.random = random_system(),
                .memory = &check->memory,
                .deadline_ms = clock_monotonic_ms(clock_system()) + CHECK_S * 1000}};
    memcpy(check->session.db, db, sizeof check->session.db);
    memcpy(check->session.user, call->user, sizeof call->user);
    return &check->ctx;
}

/* Worker. The statement's tables are found in the same order each time, so `sources` is parallel to them. */
static int check_query(struct op_call *call, struct tg_errmsg *msg)
{
    struct view_check check;
    struct sql_context *ctx = begin_check(&check, call);
    struct sql_source_table tables[SQL_TABLES_MAX] = {{0}};
    struct sql_source_column *columns[SQL_TABLES_MAX] = {0};
    const uint32_t copied = call->draft.source_count;
    struct sql_statement statement;
    struct view_def view;

    record_copy(view_def_record, &call->stmt.view, &view);
    struct memory_account *outer = sql_enter(ctx);
    sql_parse_view(ctx, buf_slice(&view.query), &statement);
    for (uint32_t i = 0; i < statement.table_count && ctx->err == 0; i++) {
        struct view_source *source = &call->draft.sources[i];

        if (i >= copied) {
            memcpy(source->db, statement.tables[i].db, sizeof source->db);
            memcpy(source->definition.name, statement.tables[i].table, NAME_BYTES);
            call->draft.source_count++;
        } else if (source->definition.query.len > 0) {
            sql_expand_view(ctx, &statement, i, &source->definition);
        } else {
            columns[i] = columns_of(ctx, &source->schema);
            tables[i] =
                (struct sql_source_table){.column_count = schema_visible_count(&source->schema),
                                          .columns = columns[i],
                                          .scan = no_scan};
        }
    }
    const bool is_defined = ctx->err == 0 && call->draft.source_count == copied &&
                            sql_define_view(ctx, &statement, tables, call->db, &view);
    sql_statement_close(&statement);
    memory_account_enter(outer);
    if (is_defined) { /* this copy is not charged to the account */
        record_close(view_def_record, &call->stmt.view);
        record_copy(view_def_record, &view, &call->stmt.view);
    }
    record_close(view_def_record, &view);
    for (uint32_t i = 0; i < copied; i++)
        memory_free(columns[i]);
    sql_context_close(ctx);
    if (ctx->err == TG_TIMEOUT)
        return tg_fail(msg, TG_TOO_LARGE,
                       "checking view '%s' takes longer than %d s; simplify its query", call->table,
                       CHECK_S);
    *msg = ctx->msg;
    return ctx->err;
}

static int propose_view(struct op_call *call, struct tg_errmsg *msg)
{
    struct command command = {
        .type = COMMAND_SET_VIEW,
        .view = {.key = call->key, .mode = call->stmt.view_mode, .view = call->stmt.view}};
    const struct users *users = &op_state(call)->users;
    int err = 0;

    /* This user can rename a table away, and the view would then replace its rows. */
    if (users_allow(users, call->user, PRIV_ALTER, call->db, call->table))
        err = users_check_new_name(users, call->user, PRIV_CREATE | PRIV_DROP, call->db,
                                   call->table, msg);
    if (err == 0)
        err = op_begin_growth(call, msg);
    memcpy(command.view.db, call->db, sizeof command.view.db);
    if (err == 0)
        op_propose(call, &command, NULL);
    return err;
}

static int copy_sources(struct op_call *call, struct tg_errmsg *msg)
{
    bool is_complete = true;
    int err = 0;

    for (uint32_t i = 0; i < call->draft.source_count && err == 0; i++) {
        if (call->draft.sources[i].definition.column_count > 0 ||
            call->draft.sources[i].schema.column_count > 0)
            continue;
        is_complete = false;
        err = copy_source(call, &call->draft.sources[i], msg);
    }
    if (is_complete)
        return propose_view(call, msg);
    if (err == 0)
        op_offload(call, check_query, copy_sources);
    return err;
}

int op_set_view(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    memcpy(call->stmt.view.definer, call->user, sizeof call->user);
    call->draft.sources = tg_must_calloc(SQL_TABLES_MAX, sizeof *call->draft.sources);
    op_offload(call, check_query, copy_sources);
    return 0;
}

/* ---- Reading definitions ---- */

static int find_view(const struct op_call *call, const struct view_def **view,
                     struct tg_errmsg *msg)
{
    const struct table *table;

    if ((*view = op_find_view(call)) != NULL)
        return 0;
    if (op_find_table(call, &table, msg) != 0)
        return call->db[0] != '\0' ? TG_NOT_FOUND : TG_INVALID;
    tg_fail(msg, CAUSE_NOT_A_VIEW, "'%s' is a table, not a view; use SHOW CREATE TABLE",
            call->table);
    return TG_INVALID;
}

int op_send_view(struct op_call *call, struct tg_errmsg *msg)
{
    const struct view_def *view;
    int err = find_view(call, &view, msg);

    if (err == 0)
        op_respond_record(call, view_def_record, view);
    return err;
}

static void print_statement(const struct view_def *view, struct buf *out)
{
    buf_append_str(out, "CREATE ALGORITHM=UNDEFINED SQL SECURITY INVOKER VIEW ");
    ascii_backquote(view->name, out);
    for (uint32_t i = 0; i < view->column_count; i++) {
        buf_append_str(out, i == 0 ? " (" : ", ");
        ascii_backquote(view->columns[i].name, out);
    }
    buf_append_u8(out, ')');
    if (view->comment != NULL) {
        buf_append_str(out, " COMMENT ");
        sql_print_string(slice_str(view->comment), out);
    }
    buf_append_str(out, " AS ");
    buf_append(out, view->query.data, view->query.len);
}

int op_show_create_view(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    static const struct result_heading columns[] = {{"View", RESULT_TEXT},
                                                    {"Create View", RESULT_TEXT},
                                                    {"character_set_client", RESULT_TEXT},
                                                    {"collation_connection", RESULT_TEXT}};
    const struct view_def *view;
    struct buf text = BUF_INIT;
    int err = find_view(call, &view, msg);

    if (err != 0)
        return err;
    print_statement(view, &text);
    /* SHOW CREATE TABLE of a view has these columns too. */
    buf_close(&out->bytes);
    *out = (struct result){0};
    result_begin(out, RESULT_COLUMNS(columns));
    result_text(out, view->name);
    result_take(out, &text);
    result_text(out, "utf8mb4");
    result_text(out, "utf8mb4_bin");
    return 0;
}

/* ---- Restoring ---- */

static int check_syntax(struct slice query, const struct op_call *call, struct tg_errmsg *msg)
{
    struct view_check check;
    struct sql_context *ctx = begin_check(&check, call);
    struct memory_account *outer = sql_enter(ctx);
    struct sql_statement statement;

    sql_parse_view(ctx, query, &statement);
    sql_statement_close(&statement);
    memory_account_enter(outer);
    sql_context_close(ctx);
    *msg = ctx->msg;
    return ctx->err;
}

/* Any user who may create a view can send a record, and its text ends up in the dumps that an administrator runs.
 * So it must be one that CREATE VIEW accepts, and loses its comments in the same way. But parsing also
 * evaluates times and applies this release's limits, which must not keep an administrator from restoring a view. */
static int reparse(struct view_def *view, const struct op_call *call, struct tg_errmsg *msg)
{
    struct statement *stmt = tg_must_malloc(sizeof *stmt);
    struct buf text = BUF_INIT;

    buf_append_str(&text, "CREATE VIEW v AS ");
    buf_append(&text, view->query.data, view->query.len);
    TG_CHECK_MEMORY(text.err == 0);
    int err = statement_parse((const char *)text.data, text.len, stmt, msg);
    if (err == 0) {
        buf_close(&view->query);
        view->query = stmt->view.query;
        buf_init(&stmt->view.query);
        statement_close(stmt);
        err = check_syntax(buf_slice(&view->query), call, msg);
        if (call->draft.by_admin && err != TG_SYNTAX)
            err = 0;
    }
    buf_close(&text);
    free(stmt);
    return err != 0 ? tg_wrap(msg, TG_INVALID, "the record of the view is not valid") : 0;
}

static int decode_view(struct op_call *call, struct tg_errmsg *msg)
{
    struct buf bytes = BUF_INIT;
    int err = base64_decode(buf_slice(&call->text), &bytes);

    if (err == 0)
        err = record_decode(view_def_record, buf_slice(&bytes), &call->stmt.view);
    buf_close(&bytes);
    call->stmt.view_mode = VIEW_CREATE_IF_MISSING; /* a restore may repeat the request */
    memcpy(call->table, call->stmt.view.name, sizeof call->table);
    return err != 0 ? tg_fail(msg, TG_INVALID, "the body is not the record of a view in a backup")
                    : reparse(&call->stmt.view, call, msg);
}

/* Its tables may be in databases that are restored later, or not at all. */
int op_import_view(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    call->draft.by_admin = users_allow(&op_state(call)->users, call->user, PRIV_ADMIN, "", "");
    op_offload(call, decode_view, propose_view);
    return 0;
}
