/* SPDX-License-Identifier: Apache-2.0 */
/* SET GLOBAL time_zone, and the zones that statements record (docs/guide/time-zones.md).
 *
 * Loads and reads get the zone from the leader. Followers also resolve reads of the past and evaluate
 * SELECT without a table, so the statement responds only once those that are alive have applied it. */
#include <string.h>

#include "common/catalog/column_time.h"
#include "coordinator/machine/state/table_schemas.h"
#include "coordinator/serve/ops/op_call.h"
#include "sql/parser/ddl_alter.h"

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
static int record_offset(const struct op_call *call, const struct table *table,
                         struct schema_change *change, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    struct time_zone zone;
    bool uses_now = false;

    for (uint32_t i = 0; i < change->count; i++)
        uses_now |= change->list[i].column.default_kind == DEFAULT_NOW;
    if (!uses_now)
        return 0;
    const struct table_zones zones = state_table_zones(state, table);
    int err = time_zone_open_recorded(table_zones_for_timestamps(&zones), &zone, msg);
    if (err != 0)
        return err;
    const uint64_t now_us = clock_wall_us(call->context.clock);
    change->has_utc_offset = true;
    change->utc_offset = time_zone_offset(&zone, (int64_t)(now_us / 1000000));
    for (uint32_t i = 0; i < change->count; i++) {
        const struct schema_column *column = &change->list[i].column;

        if (column->default_kind == DEFAULT_NOW && column_time_lacks(column, &zone, now_us))
            err = tg_fail(msg, TG_REFUSED, SHIFT_FAILED_FORMAT, column->name, zone.name, zone.name);
    }
    time_zone_close(&zone);
    return err;
}

/* A zone that cannot be read equals only itself. */
static bool have_same_offsets(const char *first, const char *second, int64_t since)
{
    struct time_zone a = {0}, b = {0};

    if (strcmp(first, second) == 0)
        return true;
    const bool are_same = time_zone_open_recorded(first, &a, NULL) == 0 &&
                          time_zone_open_recorded(second, &b, NULL) == 0 &&
                          time_zone_same_offsets(&a, &b, since);
    time_zone_close(&a);
    time_zone_close(&b);
    return are_same;
}

static const char *shown(const char *zone)
{
    return zone[0] != '\0' ? zone : TIME_ZONE_LEGACY;
}

/* Writes convert the values of a TIMESTAMP, but nothing converts its literal default, or the stored
 * values of a column that becomes one or ceases to be one. */
static int check_session_zone(const struct op_call *call, const struct table *table,
                              struct tg_errmsg *msg)
{
    const struct table_zones zones = state_table_zones(op_state(call), table);
    const char *column = call->stmt.timestamp_column, *zone = table_zones_for_timestamps(&zones);
    /* Many zones, such as Asia/Tokyo and +09:00, differ only before 1970. */
    const int64_t since = call->stmt.has_early_timestamps ? INT64_MIN : 0;

    if (column[0] == '\0' || call->time_zone[0] == '\0' ||
        have_same_offsets(zone, call->time_zone, since))
        return 0;
    return tg_fail(
        msg, TG_UNSUPPORTED,
        "the default or the stored values of TIMESTAMP column '%s' would not be converted "
        "from the session's time zone %.48s to the table's, %.48s; run the statement "
        "in the table's zone",
        column, call->time_zone, shown(zone));
}

/* Earlier versions count, because a read or a restore can return to them. */
static bool has_timestamps(const struct table *table)
{
    return column_time_has_timestamp(&table->schema) || table_history_needs_zone(table);
}

/* A TIMESTAMP is stored as a local time, so in another zone it would be another instant. */
static int check_cluster_zone(const struct state *state, const char *zone, struct tg_errmsg *msg)
{
    if (have_same_offsets(state->time_zone, zone, INT64_MIN))
        return 0;
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        if (!table->purged && has_timestamps(table) &&
            state_table_zones(state, table).table[0] == '\0')
            return tg_fail(
                msg, TG_REFUSED,
                "could not change the time zone: the TIMESTAMP values of table %s.%s would become "
                "other instants; %slet it keep its zone with ALTER TABLE ... "
                "SET ('time_zone' = '%s')",
                catalog_stored_database(&state->catalog, table->db)->name, table->name,
                table->in_recycle_bin ? "PURGE it, which cannot be undone, or RECOVER it and " : "",
                shown(state->time_zone));
    return 0;
}

/* Likewise. The restore of a backup sets the zone after it has loaded the rows. */
static int check_table_zone(const struct op_call *call, const struct table *table,
                            struct tg_errmsg *msg)
{
    const struct table_zones zones = state_table_zones(op_state(call), table);
    const char *old = table_zones_for_timestamps(&zones);
    struct table changed = {.schema.ttl = table->schema.ttl, .dynamic = call->stmt.dynamic};

    if (row_ttl_gives_zone(&call->stmt.change.ttl))
        row_ttl_record_zone(&call->stmt.change.ttl, old, &changed.schema.ttl);
    dynamic_properties_record_zone(&changed.dynamic, old);
    const struct table_zones after = state_table_zones(op_state(call), &changed);
    if (after.table[0] == '\0' || !has_timestamps(table) ||
        strncmp(call->db, RESTORE_DB_PREFIX, strlen(RESTORE_DB_PREFIX)) == 0 ||
        have_same_offsets(old, after.table, INT64_MIN))
        return 0;
    return tg_fail(msg, TG_REFUSED,
                   "could not change the time zone of table %s from %s: %s would become other "
                   "instants; copy the rows to a new table",
                   table->name, shown(old),
                   column_time_has_timestamp(&table->schema)
                       ? "its TIMESTAMP values"
                       : "the TIMESTAMP values of the earlier versions that it retains");
}

int op_record_time_zone(struct op_call *call, struct tg_errmsg *msg)
{
    const struct state *state = op_state(call);
    struct statement *stmt = &call->stmt;

    if (stmt->kind == STATEMENT_SET_TIME_ZONE)
        return check_cluster_zone(state, stmt->time_zone, msg);
    if (stmt->kind == STATEMENT_CREATE_TABLE) {
        record_in_new_table(state, stmt);
        return check_session_zone(
            call, &(struct table){.schema.ttl = stmt->schema.ttl, .dynamic = stmt->dynamic}, msg);
    }
    const struct database *db = catalog_database(&state->catalog, call->db);
    const struct table *table = db != NULL ? catalog_table(db, call->table) : NULL;
    if (table == NULL ||
        (stmt->kind != STATEMENT_ALTER_TABLE && stmt->kind != STATEMENT_ALTER_COLUMNS))
        return 0;
    ddl_alter_find_timestamp(stmt, &table->schema);
    int err = check_session_zone(call, table, msg);
    if (err == 0)
        err = check_table_zone(call, table, msg);
    return err != 0 ? err : record_offset(call, table, &stmt->change, msg);
}
