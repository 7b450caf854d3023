/* SPDX-License-Identifier: Apache-2.0 */
/* _savepoint, _hold, _compact, _cluster and _clean (docs/guide/retention.md). */
#include <string.h>

#include "coordinator/ops/query_call.h"
#include "coordinator/retention/clean_report.h"

static uint64_t elapsed_ms(const struct query_call *call)
{
    return call->context.consensus->ops->elapsed_ms(call->context.consensus);
}

/* NULL if it was dropped in the meantime. */
static const struct table *table_of(const struct query_call *call)
{
    return catalog_live_table(&query_state(call)->catalog, call->draft.table);
}

static int fail_dropped(const struct query_call *call, struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_NOT_FOUND, "table %s has been dropped", call->table);
}

static int find_table(struct query_call *call, struct tg_errmsg *msg)
{
    const struct table *table = NULL;
    int err = catalog_check_user_db(call->db, msg);

    if (err == 0 && (err = query_find_table(call, &table, msg)) == 0)
        call->draft.table = table->id;
    return err;
}

/* ---- Savepoints and holds ---- */

/* This and the next list the one that has the name, or all. */
static int list_savepoints(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct table *table = table_of(call);
    const char *name = query_arg(call, "name")->text;

    if (table == NULL)
        return fail_dropped(call, msg);
    if (name[0] != '\0' && savepoint_find(&table->retention, name) == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "table %s has no savepoint \"%s\"", table->name, name);
    for (uint32_t i = 0; i < table->retention.savepoint_count; i++) {
        const struct savepoint *savepoint = &table->retention.savepoints[i];

        if (name[0] != '\0' && strcmp(name, savepoint->name) != 0)
            continue;
        result_text(out, savepoint->name);
        result_uint(out, savepoint->version);
        result_time(out, savepoint->from_us);
        result_time(out, savepoint->created_us);
    }
    return 0;
}

static int list_holds(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct table *table = table_of(call);
    const char *name = query_arg(call, "name")->text;
    const uint64_t now_ms = elapsed_ms(call);

    if (table == NULL)
        return fail_dropped(call, msg);
    if (name[0] != '\0' && hold_find(&table->retention, name) == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "table %s has no hold \"%s\"", table->name, name);
    for (uint32_t i = 0; i < table->retention.hold_count; i++) {
        const struct hold *hold = &table->retention.holds[i];

        if (name[0] != '\0' && strcmp(name, hold->name) != 0)
            continue;
        result_text(out, hold->name);
        result_uint(out, hold->version);
        result_uint(out, hold->ttl_s);
        result_uint(out, hold->expires_ms > now_ms ? (hold->expires_ms - now_ms + 999) / 1000 : 0);
        result_text(out, hold->user);
    }
    return 0;
}

static int list_dropped(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    result_text(out, query_arg(call, "name")->text);
    return table_of(call) != NULL ? 0 : fail_dropped(call, msg);
}

static int show(struct query_call *call, query_lister *list, struct tg_errmsg *msg)
{
    int err = find_table(call, msg);

    call->list = list;
    call->has_one_row = query_arg(call, "name")->given;
    if (err == 0)
        query_finish(call);
    return err;
}

/* Consumers renew their own holds all the time, as scans do the ones that they share. */
static bool changes_hold_of_another(const struct query_call *call, enum command_type type)
{
    const struct hold *hold = hold_find(&table_of(call)->retention, query_arg(call, "name")->text);

    return hold != NULL && strcmp(hold->user, call->user) != 0 &&
           (type == COMMAND_HOLD_DROP ||
            (type == COMMAND_HOLD_SET && !hold_is_for_scans(hold->name)));
}

/* version may be NULL. */
static int keep(struct query_call *call, struct command *command, const struct op_value *version,
                query_lister *list, struct tg_errmsg *msg)
{
    int err = find_table(call, msg);

    if (err == 0 && changes_hold_of_another(call, command->type))
        err = query_begin_change(call, msg);
    if (err != 0)
        return err;
    command->keep.table = call->draft.table;
    command->keep.key = call->key;
    command->keep.has_version = version != NULL && version->given;
    command->keep.version = version != NULL ? version->number : 0;
    memcpy(command->keep.name, query_arg(call, "name")->text, NAME_BYTES);
    call->list = list;
    query_propose(call, command, NULL);
    return 0;
}

int op_list_savepoints(struct query_call *call, struct tg_errmsg *msg)
{
    return show(call, list_savepoints, msg);
}

int op_create_savepoint(struct query_call *call, struct tg_errmsg *msg)
{
    return keep(call, &(struct command){.type = COMMAND_SAVEPOINT_CREATE},
                query_arg(call, "version"), list_savepoints, msg);
}

int op_drop_savepoint(struct query_call *call, struct tg_errmsg *msg)
{
    return keep(call, &(struct command){.type = COMMAND_SAVEPOINT_DROP}, NULL, list_dropped, msg);
}

int op_list_holds(struct query_call *call, struct tg_errmsg *msg)
{
    return show(call, list_holds, msg);
}

int op_set_hold(struct query_call *call, struct tg_errmsg *msg)
{
    struct command command = {.type = COMMAND_HOLD_SET,
                              .keep.ttl_s = (uint32_t)query_arg(call, "ttl")->number};

    return keep(call, &command, query_arg(call, "version"), list_holds, msg);
}

int op_drop_hold(struct query_call *call, struct tg_errmsg *msg)
{
    return keep(call, &(struct command){.type = COMMAND_HOLD_DROP}, NULL, list_dropped, msg);
}

/* ---- Requested actions ---- */

/* A late retry may find the instant already archived; it then gets only the state. */
static void append_action(const struct query_call *call, const struct table *table,
                          bool with_outcome, struct result *out)
{
    const struct state *state = query_state(call);
    struct instant instant;
    struct buf json = BUF_INIT;
    const bool found = timeline_find(&state->timeline, table->id, call->waits_for, &instant);

    result_text(out, instant_state_name(found ? instant.state : INSTANT_COMPLETED));
    if (with_outcome) {
        result_uint_or_null(out, found ? instant_find_table(&instant, table->id)->version : 0);
        result_text_or_null(out, found ? instant.reason : "");
    }
    if (found) {
        query_print_instant(state, &instant, table, &json);
        result_take(out, &json);
    } else {
        result_null(out);
    }
}

static int list_action(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    if (table_of(call) == NULL)
        return fail_dropped(call, msg);
    append_action(call, table_of(call), true, out);
    return 0;
}

/* Unlike other actions, a rebucketing can fail, and only its instant tells. */
static int list_rebucketing(const struct query_call *call, struct result *out,
                            struct tg_errmsg *msg)
{
    const struct table *table = table_of(call);
    struct instant instant;

    if (table == NULL)
        return fail_dropped(call, msg);
    if (!timeline_find(&query_state(call)->timeline, table->id, call->waits_for, &instant))
        return tg_fail(msg, TG_EXPIRED,
                       "the rebucketing of table %s has ended; see its timeline for the result",
                       table->name);
    return instant.action == INSTANT_ROLLBACK ? tg_fail(msg, TG_CONFLICT, "%s", instant.reason)
                                              : list_action(call, out, msg);
}

static int list_clean(const struct query_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct table *table = table_of(call);
    const bool dry_run = query_arg(call, "dry_run")->number != 0;
    const struct clean_view view = {.state = query_state(call),
                                    .health = call->context.health,
                                    .elapsed_ms = elapsed_ms(call),
                                    .now_ms = query_now_ms(call)};

    if (table == NULL)
        return fail_dropped(call, msg);
    if (dry_run) {
        result_null(out);
        result_null(out);
    } else {
        append_action(call, table, false, out);
    }
    clean_report_append(&view, table, query_arg(call, "keep")->number, dry_run, out);
    return 0;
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

static int on_requested(struct query_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    call->waits_for = call->applied->time_us;
    query_wait(call, action_is_pending, query_arg(call, "wait_ms")->number);
    return 0;
}

static int request_action(struct query_call *call, struct command_action_request action,
                          query_lister *list, struct tg_errmsg *msg)
{
    int err = find_table(call, msg);

    if (err != 0)
        return err;
    action.table = call->draft.table;
    action.key = call->key;
    call->list = list;
    query_propose(call, &(struct command){.type = COMMAND_ACTION_REQUEST, .action_request = action},
                  on_requested);
    return 0;
}

int op_compact(struct query_call *call, struct tg_errmsg *msg)
{
    return request_action(call, (struct command_action_request){.kind = ACTION_COMPACT},
                          list_action, msg);
}

int op_cluster(struct query_call *call, struct tg_errmsg *msg)
{
    const struct op_value *buckets = query_arg(call, "buckets");
    struct command_action_request action = {.kind = buckets->given ? ACTION_REBUCKET
                                                                   : ACTION_CLUSTERING,
                                            .buckets = (uint32_t)buckets->number};

    memcpy(action.partition, query_arg(call, "partition")->text, NAME_BYTES);
    return request_action(call, action, buckets->given ? list_rebucketing : list_action, msg);
}

int op_clean(struct query_call *call, struct tg_errmsg *msg)
{
    const struct command_action_request action = {.kind = ACTION_CLEAN,
                                                  .keep = query_arg(call, "keep")->number};

    if (query_arg(call, "dry_run")->number == 0)
        return request_action(call, action, list_clean, msg);
    int err = find_table(call, msg);
    call->list = list_clean;
    if (err == 0)
        query_wait(call, reports_are_stale, query_arg(call, "wait_ms")->number);
    return err;
}
