/* SPDX-License-Identifier: Apache-2.0 */
/* SET GLOBAL time_zone, and the zones that statements record (docs/guide/time-zones.md).
 *
 * Loads and reads get the zone from the leader. Followers also resolve reads of the past and evaluate
 * SELECT without a table, so the statement responds only once those that are alive have applied it. */
#include <string.h>

#include "coordinator/serve/ops/op_call.h"

enum { FOLLOWERS_WAIT_MS = 4000 };

static bool is_propagating(const struct op_call *call)
{
    const struct peer_table *peers = call->context.peers;
    const uint64_t now_us = clock_monotonic_us(call->context.clock);

    for (uint32_t i = 0; peers != NULL && i < peers->count; i++)
        if (peers->list[i].applied_us < call->waits_for &&
            peer_table_is_alive(peers, peers->list[i].id, now_us))
            return true;
    return false;
}

static int on_set(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    call->waits_for = op_state(call)->timestamp_us;
    op_wait(call, is_propagating, FOLLOWERS_WAIT_MS);
    return 0;
}

void op_set_time_zone(struct op_call *call)
{
    struct command command = {.type = COMMAND_SET_TIME_ZONE, .time_zone.key = call->key};

    memcpy(command.time_zone.name, call->stmt.time_zone, sizeof command.time_zone.name);
    op_propose(call, &command, on_set);
}

/* If only one of the TTL and the dynamic partitions names a zone, it is that of both. */
static void record_in_new_table(const struct state *state, struct statement *stmt)
{
    struct row_ttl *ttl = &stmt->schema.ttl;
    struct dynamic_properties dynamic = stmt->dynamic;

    dynamic_properties_record_zone(&dynamic, state->time_zone);
    if (ttl->seconds > 0 || row_ttl_gives_zone(&stmt->change.ttl) ||
        row_ttl_sequence_defaults_to_now(&stmt->schema))
        row_ttl_record_zone(
            &stmt->change.ttl,
            dynamic.count > 0 ? dynamic_properties_zone(&dynamic) : state->time_zone, ttl);
    dynamic_properties_record_zone(&stmt->dynamic,
                                   ttl->zone[0] != '\0' ? ttl->zone : state->time_zone);
}

/* Applying a command reads no files, so the offset goes into it. */
static int record_offset(const struct op_call *call, struct schema_change *change,
                         struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    const struct database *db = catalog_database(&state->catalog, call->db);
    const struct table *table = db != NULL ? catalog_table(db, call->table) : NULL;
    struct time_zone zone;
    bool uses_now = false;

    for (uint32_t i = 0; i < change->count; i++)
        uses_now |= change->list[i].column.default_kind == DEFAULT_NOW;
    if (!uses_now || table == NULL)
        return 0;
    const struct table_zones zones = state_table_zones(state, table);
    int err = time_zone_open_recorded(table_zones_for_timestamps(&zones), &zone, msg);
    if (err != 0)
        return err;
    change->has_utc_offset = true;
    change->utc_offset =
        time_zone_offset(&zone, (int64_t)(clock_wall_us(call->context.clock) / 1000000));
    time_zone_close(&zone);
    return 0;
}

/* Compares them four times a year, over the range of MySQL's TIMESTAMP. */
static bool have_same_offsets(const struct time_zone *a, const struct time_zone *b)
{
    for (int64_t instant = 0; instant <= INT32_MAX; instant += 91 * 86400)
        if (time_zone_offset(a, instant) != time_zone_offset(b, instant))
            return false;
    return true;
}

/* Writes convert the values of a TIMESTAMP, but nothing converts its literal default, or the stored
 * values of a column that becomes one. */
static int check_timestamp(const struct op_call *call, struct tg_errmsg *msg)
{
    const char *cluster_name = op_state(call)->time_zone;
    struct time_zone cluster = {0}, session = {0};

    if (call->stmt.timestamp_column[0] == '\0' || call->time_zone[0] == '\0')
        return 0;
    int err = time_zone_open_recorded(cluster_name, &cluster, msg);
    if (err == 0)
        err = time_zone_open_recorded(call->time_zone, &session, msg);
    if (err == 0 && !have_same_offsets(&cluster, &session))
        err = tg_fail(
            msg, TG_UNSUPPORTED,
            "the default or the stored values of TIMESTAMP column '%s' would not be converted "
            "from the session's time zone %.48s to the cluster's, %.48s; run the statement "
            "in the cluster's zone",
            call->stmt.timestamp_column, session.name, cluster.name);
    time_zone_close(&cluster);
    time_zone_close(&session);
    return err;
}

int op_record_time_zone(struct op_call *call, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    const int err = check_timestamp(call, msg);

    if (err != 0)
        return err;
    if (call->stmt.kind == STATEMENT_CREATE_TABLE)
        record_in_new_table(state, &call->stmt);
    return call->stmt.kind == STATEMENT_ALTER_COLUMNS ? record_offset(call, &call->stmt.change, msg)
                                                      : 0;
}
