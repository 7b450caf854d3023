/* SPDX-License-Identifier: Apache-2.0 */
/* Blocking forms of reads and loads. The loop outlives the workers, so every wait ends. */
#include "participant/sql/sql_work.h"
#include "common/base/check.h"
#include "common/base/fair_share.h"

#include <stdlib.h>
#include <sys/param.h>

enum { LEADER_TIMEOUT_MS = 10000 };

bool sql_work_parse(struct sql_work *work, struct slice text, struct dml_statement *statement)
{
    /* The row count of a DELETE tells what its condition matched. */
    static const uint32_t needs[] = {[DML_SELECT] = PRIV_SELECT,
                                     [DML_INSERT] = PRIV_LOAD,
                                     [DML_DELETE] = PRIV_SELECT | PRIV_LOAD};
    struct dml_context *ctx = &work->ctx;

    if (!dml_parse(ctx, text, statement))
        return false;
    TG_CHECK(statement->kind < sizeof needs / sizeof needs[0]);
    for (uint32_t i = 0; i < statement->table_count && ctx->err == 0; i++)
        ctx->err = guard_check(work->node->guard, ctx->session->user, needs[statement->kind],
                               statement->tables[i].db, statement->tables[i].table, &ctx->msg);
    return ctx->err == 0;
}

void sql_work_cancel(struct sql_work *work)
{
    atomic_store(&work->stop, true);
    if (work->load != NULL)
        load_cancel(work->load);
}

static void run_on_loop(const struct sql_work *work, void (*start)(struct loop_call *call),
                        void *data, struct completion *done)
{
    struct loop_call call = {.run = start, .data = data};

    loop_post(work->node->loop, &call);
    completion_wait(done);
}

/* ---- Scans ---- */

struct scan {
    const struct dml_scan *scan;
    struct vector *view; /* the batch's vectors, at the indexes of their columns */
    struct memory_account *statement;
    bool has_enough;
};

static int on_rows(void *data, const struct vector *columns, uint32_t count)
{
    struct scan *s = data;
    struct memory_account *read = memory_account_enter(s->statement);

    for (uint32_t i = 0; i < s->scan->column_count; i++)
        s->view[s->scan->columns[i]] = columns[i];
    s->has_enough = !s->scan->rows(s->scan->data, s->view, count);
    memory_account_enter(read);
    return s->has_enough ? TG_CANCELED : 0;
}

/* A read needs a column even to count rows. One that the condition reads is decoded anyway. */
static uint32_t cheapest_column(const struct schema *schema, const struct sql_node *where)
{
    while (where != NULL && where->count > 0)
        where = where->args[0];
    const int found = where != NULL ? schema_find(schema, where->text, strlen(where->text)) : -1;

    return found >= 0 ? (uint32_t)found : 0;
}

static void scan_table(void *data, const struct dml_scan *scan)
{
    const struct sql_table *table = data;
    const struct msg_read_point_reply *point = &table->snapshot.point;
    struct dml_context *ctx = &table->work->ctx;
    const uint32_t any = cheapest_column(&point->schema, scan->select->where);
    /* It borrows everything, and is not closed. */
    const struct read_request request = {.kind = READ_SCAN,
                                         .position_count = MAX(scan->column_count, 1),
                                         .positions = scan->column_count > 0 ? scan->columns : &any,
                                         .partitions = (char *)scan->select->partitions,
                                         .only_tablets = table->only_tablets,
                                         .include_expired = table->include_expired,
                                         .limit = scan->limit <= UINT32_MAX ? scan->limit : 0,
                                         .where.root = scan->select->where,
                                         .now_us = ctx->env.now_us,
                                         .parallel = scan->any_order,
                                         .format = RESULT_CSV,
                                         .zone = ctx->zone};
    struct scan s = {scan, dml_calloc(ctx, point->schema.column_count, sizeof *s.view),
                     ctx->account, false};
    const struct read_sink sink = {.rows = on_rows, .stop = ctx->stop, .data = &s};
    struct tg_errmsg msg = {{0}};
    struct buf no_text = BUF_INIT;

    if (s.view == NULL)
        return;
    const struct table_reader_context *reader = &table->work->node->reader;
    struct read_memory memory =
        read_memory_begin(reader, fair_share_user(ctx->session->user), ctx->stop, true);
    int err = read_output_run(reader, &request, point, &sink, &no_text, NULL, &msg);
    read_memory_end(memory, err, &msg);
    if (err == TG_UNREACHABLE)
        tg_wrap(&msg, err, "could not read table %s.%s", table->db, table->name);
    if (err != 0 && !s.has_enough)
        dml_fail(ctx, err, "%s", msg.text[0] != 0 ? msg.text : tg_strerror(err));
    buf_close(&no_text);
    free(s.view);
}

/* ---- Pinning ---- */

struct pin {
    struct sql_work *work;
    const struct read_request *request;
    struct read_snapshot *snapshot;
    struct completion done;
};

static void on_pinned(void *data, int err, const char *message, struct buf *rest)
{
    struct pin *pin = data;

    (void)rest;
    if (err != 0)
        dml_fail(&pin->work->ctx, err, "%s", message);
    completion_signal(&pin->done, err);
}

static void start_pin(struct loop_call *call)
{
    struct pin *pin = call->data;
    struct sql_work *work = pin->work;

    read_pin_snapshot(work->node->reads, pin->request,
                      &(struct read_sink){.user = fair_share_user(work->ctx.session->user),
                                          .stop = &work->stop,
                                          .data = pin},
                      pin->snapshot, on_pinned);
}

bool sql_work_pin(struct sql_work *work, const struct read_request *request,
                  struct read_snapshot *snapshot)
{
    struct pin pin = {work, request, snapshot, COMPLETION_INIT};

    if (dml_check(&work->ctx, 0))
        run_on_loop(work, start_pin, &pin, &pin.done);
    return work->ctx.err == 0;
}

/* With `where`, the table may lack the partitions in which no row matches. */
static bool open_table(struct sql_work *work, const struct dml_table_name *name,
                       const struct sql_node *where, struct sql_table *table,
                       struct dml_table *description)
{
    struct read_request request = {.kind = READ_SCAN, .bound = name->bound};
    const struct schema *schema = &table->snapshot.point.schema;
    const struct sql_session *session = work->ctx.session;

    *table = (struct sql_table){.work = work};
    memcpy(table->db, name->db, sizeof table->db);
    memcpy(table->name, name->table, sizeof table->name);
    memcpy(request.db, name->db, sizeof request.db);
    memcpy(request.table, name->table, sizeof request.table);
    request.where.root = where;
    request.now_us = work->ctx.env.now_us;
    if (session->time_zone[0] != '\0')
        request.zone = work->ctx.zone; /* borrowed */
    sql_work_pin(work, &request, &table->snapshot);
    /* The time was converted before the table was known, in the zone that the coordinator had. */
    if (work->ctx.err == 0 && name->bound.at == READ_TIME && session->time_zone[0] == '\0' &&
        strcmp(session->cluster_zone, table->snapshot.point.zones.cluster) != 0)
        dml_fail(&work->ctx, TG_STALE, "the cluster's time zone has just changed; retry");
    table->columns = dml_calloc(&work->ctx, schema->column_count, sizeof *table->columns);
    if (table->columns == NULL)
        return false;
    for (uint32_t i = 0; i < schema->column_count; i++)
        table->columns[i] = (struct dml_column){schema->columns[i].name, schema->columns[i].type};
    *description =
        (struct dml_table){.column_count = schema->column_count,
                           .hidden_count = schema->column_count - schema_visible_count(schema),
                           .columns = table->columns,
                           .scan = scan_table,
                           .data = table};
    return true;
}

bool sql_table_open(struct sql_work *work, const struct dml_table_name *name,
                    struct sql_table *table, struct dml_table *description)
{
    return open_table(work, name, NULL, table, description);
}

bool sql_work_choose_zone(struct sql_work *work, const struct sql_table *tables, uint32_t count)
{
    if (count == 0)
        return work->ctx.err == 0;
    const struct table_zones *first = &tables[0].snapshot.point.zones;
    const char *zone = table_zones_for_requests(first);

    for (uint32_t i = 1; i < count; i++)
        if (strcmp(table_zones_for_requests(&tables[i].snapshot.point.zones),
                   table_zones_for_requests(first)) != 0)
            zone = first->cluster;
    return dml_context_default_zone(&work->ctx, zone);
}

/* A condition that all rows match that the statement reads from a table, or NULL. */
static const struct sql_node *condition_of(struct sql_builder *b,
                                           const struct dml_statement *statement, uint32_t table)
{
    struct sql_node *any = NULL;

    for (uint32_t i = 0; i < statement->select_count; i++) {
        const struct dml_select *select = &statement->selects[i];
        struct sql_node *where = (struct sql_node *)select->where; /* not modified */

        if (select->table != table)
            continue;
        if (where == NULL || select->partitions != NULL)
            return NULL;
        any = any != NULL ? sql_node_call(b, "or", any, where) : where;
    }
    return b->lexer.err == 0 ? any : NULL;
}

bool sql_tables_open(struct sql_work *work, const struct dml_statement *statement,
                     struct sql_table *tables, struct dml_table *descriptions)
{
    for (uint32_t i = 0; i < statement->table_count; i++) {
        struct sql_tree tree = {0};
        struct sql_builder builder = {.tree = &tree};

        open_table(work, &statement->tables[i], condition_of(&builder, statement, i), &tables[i],
                   &descriptions[i]);
        sql_tree_close(&tree);
    }
    sql_work_choose_zone(work, tables, statement->table_count);
    /* Each table was pruned in its own zone, but the statement has only one. */
    for (uint32_t i = 0; i < statement->table_count && work->ctx.err == 0; i++) {
        const struct msg_read_point_reply *point = &tables[i].snapshot.point;

        if (!point->ranges.is_set || work->ctx.session->time_zone[0] != '\0' ||
            statement->table_count == 1 ||
            strcmp(table_zones_for_requests(&point->zones), work->ctx.zone.name) == 0)
            continue;
        sql_table_close(&tables[i]);
        sql_table_open(work, &statement->tables[i], &tables[i], &descriptions[i]);
    }
    return work->ctx.err == 0;
}

void sql_table_close(struct sql_table *table)
{
    read_snapshot_close(&table->snapshot);
    free(table->columns);
}

/* ---- Requests to the leader ---- */

struct leader_request {
    struct leader_client *leader;
    uint16_t type;
    struct buf *header;
    record_type *reply_type;
    void *reply;
    int err;
    struct tg_errmsg *msg;
    struct completion done;
};

static void on_leader_reply(void *data, const struct rpc_reply *response)
{
    struct leader_request *r = data;

    r->err = response->err != 0 ? response->err
                                : record_decode(r->reply_type, response->header, r->reply);
    if (r->err != 0)
        tg_fail(r->msg, r->err, "%s",
                response->message[0] != 0 ? response->message : tg_strerror(r->err));
    completion_signal(&r->done, 0);
}

static void start_leader_request(struct loop_call *call)
{
    struct leader_request *r = call->data;

    leader_client_call(r->leader, r->type, r->header, LEADER_TIMEOUT_MS, 0, on_leader_reply, r);
}

int sql_work_ask_leader(const struct sql_work *work, uint16_t type, struct buf *header,
                        record_type *reply_type, void *reply, struct tg_errmsg *msg)
{
    struct leader_request r = {work->node->leader, type, header, reply_type, reply, 0, msg,
                               COMPLETION_INIT};

    run_on_loop(work, start_leader_request, &r, &r.done);
    return r.err;
}

/* ---- Loads ---- */

struct blocking_load {
    struct sql_work *work;
    const struct load_request *request;
    struct load_request caller; /* its callbacks and their data */
    struct load_result *result;
    struct completion done;
};

static int copy_rows(void *data, const struct schema *schema, load_add_rows *add, void *to,
                     struct tg_errmsg *msg)
{
    const struct blocking_load *load = data;

    return load->caller.copy(load->caller.data, schema, add, to, msg);
}

static void interrupt_copy(void *data)
{
    const struct blocking_load *load = data;

    atomic_store(&load->work->stop, true);
}

static int read_body(struct load_source *source, uint8_t *out, size_t cap, uint64_t deadline_ms,
                     size_t *n, struct tg_errmsg *msg)
{
    const struct slice *body = source->ctx;

    (void)deadline_ms;
    (void)msg;
    *n = MIN(cap, body->len - source->received);
    memcpy(out, body->data + source->received, *n);
    source->received += *n;
    return 0;
}

static void on_loaded(void *data, const struct load_result *result)
{
    struct blocking_load *load = data;

    load->work->load = NULL;
    *load->result = *result;
    completion_signal(&load->done, 0);
}

static void start_load(struct loop_call *call)
{
    struct blocking_load *load = call->data;

    if (dml_check(&load->work->ctx, 0))
        load->work->load = load_start(load->work->node->loads, load->request);
    else
        completion_signal(&load->done, 0);
}

bool sql_work_load(struct sql_work *work, struct load_request request, struct slice body,
                   struct load_result *result)
{
    struct blocking_load load = {work, &request, request, result, COMPLETION_INIT};
    struct load_source source = {.read = read_body, .ctx = &body};

    request.source = &source;
    request.size_hint = body.len;
    if (request.copy != NULL) {
        request.copy = copy_rows;
        request.interrupt = interrupt_copy;
    }
    request.done = on_loaded;
    request.data = &load;
    run_on_loop(work, start_load, &load, &load.done);
    return work->ctx.err == 0;
}
