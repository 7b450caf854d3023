/* SPDX-License-Identifier: Apache-2.0 */
/* _compact, _cluster, _clean, _savepoint and _hold (docs/guide/retention.md). Each parses its parameters,
 * resolves the table after a barrier, proposes its command if it has one, and prints the outcome. */
#include <string.h>

#include "common/base/time_text.h"
#include "common/http/http_query.h"
#include "coordinator/ops/query_call.h"
#include "coordinator/retention/clean_report.h"

enum { WAIT_MS_MAX = 20000 }; /* below the timeout of the coordinator that forwards the request */

static uint64_t elapsed_ms(const struct query_call *call)
{
    return call->context.consensus->ops->elapsed_ms(call->context.consensus);
}

/* NULL if it was dropped in the meantime. */
static const struct table *table_of(const struct query_call *call)
{
    const struct table *table =
        catalog_table_by_id(&query_state(call)->catalog, call->retention.target.table);

    return table != NULL && !table->dropped ? table : NULL;
}

/* ---- Responses: each adds members to the response object ---- */

static void print_time(struct json_writer *out, const char *key, uint64_t us)
{
    char text[TIME_TEXT_SIZE];

    time_text_print(us, text);
    json_member_str(out, key, text);
}

static void print_savepoint(const struct savepoint *savepoint, struct json_writer *out)
{
    json_member_str(out, "name", savepoint->name);
    json_member_uint(out, "version", savepoint->version);
    print_time(out, "version_time", savepoint->from_us);
    print_time(out, "created", savepoint->created_us);
}

static void print_hold(const struct hold *hold, uint64_t now_ms, struct json_writer *out)
{
    json_member_str(out, "name", hold->name);
    json_member_uint(out, "version", hold->version);
    json_member_uint(out, "ttl", hold->ttl_s);
    json_member_uint(out, "expires_in",
                     hold->expires_ms > now_ms ? (hold->expires_ms - now_ms + 999) / 1000 : 0);
    json_member_str(out, "user", hold->user);
}

static int print_savepoints(const struct query_call *call, const struct table *table,
                            struct json_writer *out, struct tg_errmsg *msg)
{
    const char *name = call->retention.target.name;

    if (name[0] != '\0') {
        const struct savepoint *savepoint = savepoint_find(&table->retention, name);
        if (savepoint == NULL)
            return tg_fail(msg, TG_NOT_FOUND, "table %s has no savepoint \"%s\"", table->name,
                           name);
        print_savepoint(savepoint, out);
        return 0;
    }
    json_writer_key(out, "savepoints");
    json_writer_array(out);
    for (uint32_t i = 0; i < table->retention.savepoint_count; i++) {
        json_writer_object(out);
        print_savepoint(&table->retention.savepoints[i], out);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
    return 0;
}

static int print_holds(const struct query_call *call, const struct table *table,
                       struct json_writer *out, struct tg_errmsg *msg)
{
    const char *name = call->retention.target.name;

    if (name[0] != '\0') {
        const struct hold *hold = hold_find(&table->retention, name);
        if (hold == NULL)
            return tg_fail(msg, TG_NOT_FOUND, "table %s has no hold \"%s\"", table->name, name);
        print_hold(hold, elapsed_ms(call), out);
        return 0;
    }
    json_writer_key(out, "holds");
    json_writer_array(out);
    for (uint32_t i = 0; i < table->retention.hold_count; i++) {
        json_writer_object(out);
        print_hold(&table->retention.holds[i], elapsed_ms(call), out);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
    return 0;
}

/* A late retry may find the instant already archived; it then gets only the state. */
static void print_action(const struct query_call *call, const struct table *table,
                         struct json_writer *out)
{
    const struct state *state = query_state(call);
    struct instant instant;
    bool found = timeline_find(&state->timeline, table->id, call->waits_for, &instant);

    json_member_str(out, "state", instant_state_name(found ? instant.state : INSTANT_COMPLETED));
    if (found) {
        json_writer_key(out, "instant");
        query_print_instant(state, &instant, table, out);
    }
}

/* Unlike other actions, a rebucketing can fail, and only its instant tells. */
static int check_rebucketed(const struct query_call *call, const struct table *table,
                            struct tg_errmsg *msg)
{
    struct instant instant;

    if (!timeline_find(&query_state(call)->timeline, table->id, call->waits_for, &instant))
        return tg_fail(msg, TG_EXPIRED,
                       "the rebucketing of table %s has ended; see its timeline for the result",
                       table->name);
    return instant.action == INSTANT_ROLLBACK ? tg_fail(msg, TG_CONFLICT, "%s", instant.reason) : 0;
}

static void print_clean(const struct query_call *call, const struct table *table,
                        struct json_writer *out)
{
    const struct clean_view view = {.state = query_state(call),
                                    .health = call->context.health,
                                    .elapsed_ms = elapsed_ms(call),
                                    .now_ms = query_now_ms(call)};

    if (!call->retention.dry_run)
        print_action(call, table, out);
    clean_report_print(&view, table, call->retention.keep, call->retention.dry_run, out);
}

static int print_response(const struct query_call *call, struct json_writer *out,
                          struct tg_errmsg *msg)
{
    const struct table *table = table_of(call);
    int err = 0;

    if (table == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "table %s has been dropped", call->table);
    if (call->retention.buckets > 0 && (err = check_rebucketed(call, table, msg)) != 0)
        return err;
    json_writer_object(out);
    switch (call->retention.kind) {
    case QUERY_CLUSTERING:
    case QUERY_COMPACT:
        print_action(call, table, out);
        break;
    case QUERY_CLEAN:
        print_clean(call, table, out);
        break;
    case QUERY_SAVEPOINT_CREATE:
    case QUERY_SAVEPOINT_LIST:
        err = print_savepoints(call, table, out, msg);
        break;
    case QUERY_HOLD_SET:
    case QUERY_HOLD_LIST:
        err = print_holds(call, table, out, msg);
        break;
    default:
        json_member_str(out, "dropped", call->retention.target.name);
    }
    json_writer_object_end(out);
    return err;
}

/* ---- Requests ---- */

enum { NAME = 1, VERSION = 2, TTL = 4, KEEP = 8, DRY_RUN = 16, WAIT = 32, LAYOUT = 64 };

static const struct route {
    unsigned parameters;
    enum command_type command; /* 0 for a read */
} routes[QUERY_KIND_END] = {
    [QUERY_CLUSTERING] = {LAYOUT | WAIT, COMMAND_ACTION_REQUEST},
    [QUERY_COMPACT] = {WAIT, COMMAND_ACTION_REQUEST},
    [QUERY_CLEAN] = {KEEP | DRY_RUN | WAIT, COMMAND_ACTION_REQUEST},
    [QUERY_SAVEPOINT_CREATE] = {NAME | VERSION, COMMAND_SAVEPOINT_CREATE},
    [QUERY_SAVEPOINT_DROP] = {NAME, COMMAND_SAVEPOINT_DROP},
    [QUERY_SAVEPOINT_LIST] = {NAME, 0},
    [QUERY_HOLD_SET] = {NAME | VERSION | TTL, COMMAND_HOLD_SET},
    [QUERY_HOLD_DROP] = {NAME, COMMAND_HOLD_DROP},
    [QUERY_HOLD_LIST] = {NAME, 0},
};

bool query_is_retention(enum query_kind kind)
{
    return routes[kind].parameters != 0;
}

static void parse_name(struct http_query *query, bool required, char name[NAME_BYTES])
{
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.:";

    if (!http_query_text(query, "name", name, NAME_BYTES)) {
        if (required)
            http_query_fail(query, "parameter 'name' is required");
    } else if (name[0] == '\0' || name[strspn(name, allowed)] != '\0') {
        http_query_fail(query, "parameter 'name' must consist of letters, digits and -_.:");
    }
}

static int parse(struct http_query *query, struct retention_query *out)
{
    const struct route *route = &routes[out->kind];

    if (route->parameters & NAME)
        parse_name(query, route->command != 0, out->target.name);
    if (route->parameters & VERSION) {
        out->target.version = http_query_uint(query, "version", 0, INT64_MAX, UINT64_MAX);
        out->target.has_version = out->target.version != UINT64_MAX;
    }
    if (route->parameters & TTL)
        out->target.ttl_s = (uint32_t)http_query_uint(query, "ttl", 1, UINT32_MAX, 0);
    if (route->parameters & LAYOUT) {
        out->buckets = (uint32_t)http_query_uint(query, "buckets", 1, BUCKETS_MAX, 0);
        if (http_query_text(query, "partition", out->partition, NAME_BYTES) &&
            out->partition[0] == '\0')
            http_query_fail(query, "parameter 'partition' must not be empty");
    }
    if (route->parameters & KEEP)
        out->keep = http_query_uint(query, "keep", 1, INT64_MAX, 0);
    if (route->parameters & DRY_RUN)
        out->dry_run = http_query_bool(query, "dry_run", false);
    if (route->parameters & WAIT)
        out->wait_ms = http_query_uint(query, "wait_ms", 0, WAIT_MS_MAX, WAIT_MS_MAX);
    return http_query_finish(query);
}

static bool action_is_pending(const struct query_call *call)
{
    const struct table *table = table_of(call);

    return table != NULL && table_action_find(&table->retention, call->waits_for) != NULL;
}

/* A dry run must list the reads that were running when it was requested. */
static bool reports_are_stale(const struct query_call *call)
{
    const struct participants *participants = &query_state(call)->participants;
    const struct health *health = call->context.health;

    for (uint32_t i = 0; i < participants->count; i++) {
        const struct health_node *node = health_find(health, participants->list[i].node);

        if ((node == NULL || node->previous_heartbeat_ms <= call->started_ms) &&
            health_is_alive(health, participants->list[i].node, query_now_ms(call)))
            return true;
    }
    return false;
}

static void on_applied(struct consensus_request *request, int err,
                       const struct apply_result *result)
{
    struct query_call *call = request->data;

    if (err != 0) {
        query_fail(call, err, "");
    } else if (result->err != 0) {
        query_fail(call, result->err, result->msg.text);
    } else {
        call->waits_for = result->time_us;
        query_wait(call, action_is_pending, call->retention.wait_ms);
    }
}

static void propose(struct query_call *call)
{
    const struct retention_query *query = &call->retention;
    struct command command = {.type = routes[query->kind].command};

    if (command.type == COMMAND_ACTION_REQUEST)
        command.action_request = (struct command_action_request){
            .table = query->target.table,
            .kind = query->kind == QUERY_CLEAN ? ACTION_CLEAN : ACTION_COMPACT,
            .keep = query->keep,
            .key = call->key};
    else
        command.keep = query->target;
    if (query->kind == QUERY_CLUSTERING) {
        command.action_request.kind = query->buckets > 0 ? ACTION_REBUCKET : ACTION_CLUSTERING;
        command.action_request.buckets = query->buckets;
        memcpy(command.action_request.partition, query->partition, sizeof query->partition);
    }
    call->request.done = on_applied;
    query_propose(call, &command);
}

static int start(struct query_call *call, struct tg_errmsg *msg)
{
    const struct table *table = NULL;
    int err = catalog_check_user_db(call->db, msg);

    if (err != 0 || (err = query_find_table(call, &table, msg)) != 0)
        return err;
    call->retention.target.table = table->id;
    if (call->retention.dry_run)
        query_wait(call, reports_are_stale, call->retention.wait_ms);
    else if (routes[call->retention.kind].command != 0)
        propose(call);
    else
        query_finish(call);
    return 0;
}

void query_retention(struct query_call *call, enum query_kind kind)
{
    struct http_query query = {.text = (const char *)call->text.data};

    call->retention = (struct retention_query){.kind = kind, .target.key = call->key};
    if (parse(&query, &call->retention) != 0) {
        query_fail(call, TG_INVALID, query.msg.text);
        return;
    }
    call->print = print_response;
    query_after_barrier(call, start);
}
