/* SPDX-License-Identifier: Apache-2.0 */
/* A pin protects only reads that have started, so a hold covers the time until a scanner opens.
 * The plans of one period share a hold, which bounds the holds of a table however many plans it has. */
#include "participant/connector/query_plan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/base64.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/catalog/retention.h"
#include "common/proto/msg_admin.h"

enum { PERIODS_PER_TTL = 4 };

RECORD_DEFINE(query_plan, QUERY_PLAN_FIELDS, );

int query_plan_decode(struct slice text, struct query_plan *plan, struct tg_errmsg *msg)
{
    struct buf bytes = BUF_INIT;
    int err = base64_decode(text, &bytes);

    if (err == 0)
        err = record_decode(query_plan_record, buf_slice(&bytes), plan);
    buf_close(&bytes);
    return err == 0 ? 0
                    : tg_fail(msg, TG_INVALID,
                              "invalid plan; pass opaqued_query_plan as _query_plan returned it");
}

/* Holds the point's version, or the latest if it is NULL. A failure is not the read's: the version
 * is usually retained anyway, and a scanner fails if it is not. */
static void hold(const struct sql_work *work, uint64_t ttl_s, const struct sql_table_name *name,
                 const struct msg_read_point_reply *point)
{
    const uint64_t now_s = clock_wall_us(clock_system()) / 1000000;
    struct msg_query request = {.kind = QUERY_HOLD_SET};
    struct msg_query_reply reply = {0};
    struct buf header = BUF_INIT;
    struct tg_errmsg msg = {0};

    memcpy(request.user, work->ctx.session->user, sizeof request.user);
    memcpy(request.db, name->db, sizeof request.db);
    memcpy(request.table, name->table, sizeof request.table);
    buf_printf(&request.text, "name=" SCAN_HOLD_PREFIX "%" PRIu64 "&ttl=%" PRIu64,
               now_s - now_s % MAX(ttl_s / PERIODS_PER_TTL, 1), ttl_s);
    if (point != NULL)
        buf_printf(&request.text, "&version=%" PRIu64, point->version);
    msg_query_encode(&request, &header);
    int err = sql_work_ask_leader(work, MSG_QUERY, &header, msg_query_reply_record, &reply, &msg);
    /* A version that only a savepoint keeps cannot be held. */
    if (err != 0 && err != TG_EXPIRED && err != TG_NOT_FOUND)
        log_warn("connector", "version_not_held reason=%s", log_quote(msg.text));
    msg_query_reply_close(&reply);
    msg_query_close(&request);
}

static bool refuse(struct sql_context *ctx)
{
    return sql_fail(
        ctx, TG_UNSUPPORTED,
        "a plan is a SELECT of one table without aggregates, DISTINCT, ORDER BY, LIMIT, "
        "subqueries or UNION; apply those in the engine");
}

static bool parse(struct sql_work *work, struct slice sql, struct sql_statement *s)
{
    if (!sql_work_parse(work, sql, s))
        return false;
    if (s->kind != SQL_SELECT || s->table_count != 1 || s->selects->source != SQL_FROM_TABLE ||
        s->selects->tablets != NULL || s->selects->order.limit != SQL_NO_LIMIT ||
        s->selects->order.offset > 0)
        return refuse(&work->ctx);
    if (s->tables[0].label != NULL)
        return sql_fail(&work->ctx, TG_UNSUPPORTED,
                        "a plan cannot read a precommitted transaction; use _scan with label=");
    return true;
}

/* ---- Running a plan ---- */

bool planned_query_open(struct sql_work *work, uint64_t plan_ttl_s, const struct query_plan *plan,
                        struct planned_query *query)
{
    struct sql_table_name *name = &query->statement.tables[0];
    struct msg_read_point_reply *point = &query->table.pinned.point;

    work->ctx.env.now_us = plan->now_us;
    if (!sql_context_default_zone(&work->ctx, plan->time_zone) ||
        !parse(work, buf_slice(&plan->sql), &query->statement))
        return false;
    name->bound = (struct read_bound){.at = READ_VERSION, .value = plan->version};
    name->is_planned = true;
    if (!sql_table_open(work, name, &query->table, &query->description))
        return false;
    if (point->table != plan->table ||
        (point->time_us != plan->version_us && point->time_us != 0 && plan->version_us != 0))
        return sql_fail(&work->ctx, TG_CONFLICT,
                        "table %s was replaced after the plan was made; start the read again",
                        name->table);
    point->ttl_us = plan->ttl_us;
    hold(work, plan_ttl_s, name, point);
    return true;
}

void planned_query_close(struct planned_query *query)
{
    sql_table_close(&query->table);
    sql_statement_close(&query->statement);
}

/* ---- Making a plan ---- */

struct planner {
    struct sql_work *work;
    struct planned_query query;
    struct msg_backends_reply *backends; /* those that can run scanners */
    struct json_writer out;
};

/* The response also has the cluster's zone, which parsing needs for FOR TIME AS OF. */
static bool list_backends(struct planner *p, struct sql_session *session)
{
    struct buf header = BUF_INIT;
    struct tg_errmsg msg = {0};

    p->backends = sql_alloc(&p->work->ctx, 1, sizeof *p->backends);
    if (p->backends == NULL)
        return false;
    int err = sql_work_ask_leader(p->work, MSG_BACKENDS, &header, msg_backends_reply_record,
                                  p->backends, &msg);
    if (err != 0)
        return sql_fail(&p->work->ctx, tg_cause(err, &msg), "could not list the participants: %s",
                        msg.text);
    memcpy(session->cluster_zone, p->backends->time_zone, sizeof session->cluster_zone);
    return sql_context_default_zone(&p->work->ctx, session->cluster_zone);
}

static bool keep_usable_backends(struct planner *p)
{
    uint32_t usable = 0;

    for (uint32_t i = 0; i < p->backends->count; i++)
        if (p->backends->list[i].alive && p->backends->list[i].thrift[0] != 0)
            p->backends->list[usable++] = p->backends->list[i];
    p->backends->count = usable;
    const unsigned offered = backends_offered_rank(p->backends);
    p->backends->count = 0;
    for (uint32_t i = 0; i < usable; i++)
        if (backend_rank(&p->backends->list[i]) <= offered)
            p->backends->list[p->backends->count++] = p->backends->list[i];
    return usable > 0 ||
           sql_fail(&p->work->ctx, TG_REFUSED,
                    "no live participant has a Thrift port; set thrift_port on the participants");
}

/* Connectors choose one route and never try another, so only live nodes are listed. */
static void print_tablet(struct planner *p, const struct read_point_tablet *tablet)
{
    const struct msg_backends_reply *backends = p->backends;
    bool has_route = false;
    char id[24];

    snprintf(id, sizeof id, "%" PRIu64, tablet->tablet);
    json_writer_key(&p->out, id);
    json_writer_object(&p->out);
    json_writer_key(&p->out, "routings");
    json_writer_array(&p->out);
    for (uint32_t r = 0; r < MIN(tablet->ready, tablet->replica_count); r++) {
        for (uint32_t i = 0; i < backends->count; i++) {
            if (backends->list[i].node == tablet->replicas[r]) {
                json_writer_str(&p->out, backends->list[i].thrift);
                has_route = true;
            }
        }
    }
    if (!has_route) /* any participant can read it from a peer */
        json_writer_str(&p->out, backends->list[tablet->tablet % backends->count].thrift);
    json_writer_array_end(&p->out);
    /* Connectors parse it into 32 bits, and ignore it. */
    json_member_uint(&p->out, "version", MIN(p->query.table.pinned.point.version, INT32_MAX));
    json_writer_object_end(&p->out);
}

/* Takes the place of the table's scan, so the statement has been checked. */
static void print_tablets(void *data, const struct sql_scan *scan)
{
    struct planner *p = data;
    struct sql_context *ctx = &p->work->ctx;
    const struct msg_read_point_reply *point = &p->query.table.pinned.point;
    const struct read_request request = {.kind = READ_SCAN,
                                         .partitions = (char *)scan->select->partitions,
                                         .where.root = scan->select->where,
                                         .now_us = ctx->env.now_us,
                                         .format = RESULT_CSV,
                                         .zone = ctx->zone};
    struct tg_errmsg msg = {0};
    struct read_terms terms;
    int err = read_terms_resolve(&request, point, &terms, &msg);

    if (err != 0)
        sql_fail_with(ctx, err, &msg);
    if (scan->combines_rows)
        refuse(ctx);
    for (uint32_t i = 0; ctx->err == 0 && i < terms.tablet_count; i++)
        print_tablet(p, &point->tablets[terms.tablets[i]]);
    read_terms_close(&terms);
}

static void print_plan(struct planner *p, const struct buf *sql)
{
    struct sql_context *ctx = &p->work->ctx;
    const struct msg_read_point_reply *point = &p->query.table.pinned.point;
    struct query_plan plan = {.sql = *sql,
                              .table = point->table,
                              .version = point->version,
                              .version_us = point->time_us,
                              .now_us = ctx->env.now_us,
                              .ttl_us = point->ttl_us};
    struct buf bytes = BUF_INIT, text = BUF_INIT;

    memcpy(plan.db, ctx->session->db, sizeof plan.db);
    strcpy(plan.time_zone, table_zones_for_requests(&point->zones));
    record_encode(query_plan_record, &plan, &bytes);
    base64_encode(buf_slice(&bytes), &text);
    sql_check(ctx, bytes.err != 0 ? bytes.err : text.err);
    json_writer_object(&p->out);
    json_member_uint(&p->out, "status", 200);
    json_writer_key(&p->out, "opaqued_query_plan");
    json_writer_slice(&p->out, buf_slice(&text));
    json_writer_key(&p->out, "partitions");
    json_writer_object(&p->out);
    p->query.description.scan = print_tablets;
    p->query.description.data = p;
    sql_run_select(ctx, p->query.statement.selects, &p->query.description, &(struct sql_output){0});
    json_writer_object_end(&p->out);
    json_writer_object_end(&p->out);
    buf_close(&bytes);
    buf_close(&text);
}

static bool open_table(struct planner *p, uint64_t ttl_s, const char *table)
{
    struct sql_table_name *name = &p->query.statement.tables[0];
    const char *db = p->work->ctx.session->db;
    struct read_bound bound;
    char expected[NAME_BYTES];

    snprintf(expected, sizeof expected, "%s", table);
    if (read_bound_take_suffix(expected, &bound) && name->bound.at == READ_LATEST)
        name->bound = bound;
    if (strcmp(name->db, db) != 0 || strcmp(name->table, expected) != 0)
        return sql_fail(&p->work->ctx, TG_INVALID,
                        "the statement reads %s.%s, but the URL names %s.%s", name->db, name->table,
                        db, expected);
    /* Held first, the latest version cannot expire in between. */
    if (name->bound.at == READ_LATEST)
        hold(p->work, ttl_s, name, NULL);
    if (!sql_table_open(p->work, name, &p->query.table, &p->query.description))
        return false;
    if (name->bound.at != READ_LATEST)
        hold(p->work, ttl_s, name, &p->query.table.pinned.point);
    return true;
}

void query_plan_create(struct sql_work *work, struct sql_session *session, uint64_t plan_ttl_s,
                       const char *table, const struct buf *sql, struct buf *json)
{
    struct planner p = {.work = work};

    json_writer_init(&p.out, json, 0);
    if (list_backends(&p, session) && parse(work, buf_slice(sql), &p.query.statement) &&
        keep_usable_backends(&p) && open_table(&p, plan_ttl_s, table) &&
        sql_work_choose_zone(work, &p.query.table, 1))
        print_plan(&p, sql);
    sql_check(&work->ctx, json->err);
    planned_query_close(&p.query);
    memory_free(p.backends);
}
