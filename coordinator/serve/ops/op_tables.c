/* SPDX-License-Identifier: Apache-2.0 */
/* /api/_tables: the size and replica health of each table. _replication: the number of its replicas. */
#include <string.h>
#include <sys/param.h>

#include "coordinator/leader/health/table_health.h"
#include "coordinator/machine/state/precommit.h"
#include "coordinator/machine/state/replication.h"
#include "coordinator/serve/ops/op_call.h"

static void print_replicas(const struct op_call *call, const struct table *table,
                           struct json_writer *out)
{
    const struct health *health = call->context.health;
    const uint64_t now_ms = op_now_ms(call);
    uint64_t bytes = 0, unreported = 0, lagging = 0, offline = 0, under_replicated = 0;
    int64_t largest = 0;

    for (uint32_t i = 0; i < table->tablet_count; i++) {
        const struct tablet *tablet = table->tablets[i];

        if (tablet_partition(tablet)->dropped == 0)
            largest = MAX(largest, replica_reports_peak(&health->reports, tablet));
        under_replicated +=
            __builtin_popcount(tablet_complete(tablet)) < tablet_replication(tablet);
        for (unsigned slot = 0; slot < tablet->replica_count; slot++) {
            const struct replica *replica = &tablet->replicas[slot];

            if (replica->node == 0) /* a free slot */
                continue;
            const struct replica_report *report =
                replica_reports_find(&health->reports, tablet->id, replica->node);
            if (report != NULL)
                bytes += report->live_bytes + report->reclaimable_bytes;
            else /* a participant knows a tablet only once it is written */
                unreported += tablet_last_touched(tablet) > 0;
            lagging += replica->lagging;
            offline += !health_is_online(health, replica->node, now_ms);
        }
    }
    json_member_uint(out, "stored_bytes", bytes);
    json_member_uint(out, "largest_tablet_bytes", (uint64_t)largest);
    json_member_uint(out, "unreported_replicas", unreported);
    json_member_uint(out, "replicas_behind", lagging);
    json_member_uint(out, "replicas_offline", offline);
    json_member_uint(out, "tablets_low", under_replicated);
    json_member_uint(out, "tablets_changing", replication_count_changing(table));
}

static void print_table(const struct op_call *call, const struct database *db,
                        const struct table *table, const struct participant_sets *sets,
                        struct json_writer *out)
{
    const struct table_health health = table_health_of(table, sets);

    json_writer_object(out);
    json_member_str(out, "db", db->name);
    json_member_str(out, "table", table->name);
    json_member_uint(out, "id", table->id);
    json_member_str(out, "key_model", key_model_name(table->schema.key_model));
    json_member_uint(out, "version", table->visible);
    json_member_uint(out, "earliest_version", table->retention.horizon);
    json_member_uint(out, "changed_us", table_version_time(table, table->visible));
    json_member_uint(out, "rows", table->row_estimate);
    json_member_uint(out, "tablets", table->tablet_count);
    json_member_uint(out, "replication", table->replication);
    print_replicas(call, table, out);
    json_member_uint(out, "tablets_without_quorum", health.without_quorum.tablets);
    json_member_uint(out, "tablets_degraded", health.under_replicated.tablets);
    json_member_uint(out, "tablets_unreadable", health.unreadable.tablets);
    json_writer_object_end(out);
}

int op_tables(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct catalog *catalog = &op_state(call)->catalog;
    const struct participant_sets sets =
        participant_sets_of(call->context.health, &op_state(call)->participants, op_now_ms(call));
    uint64_t count = 0;

    json_writer_object(out);
    json_member_array(out, "tables");
    for (const struct database *db = catalog->databases; db != NULL; db = db->hh.next) {
        if (call->db[0] == '\0' ? db->id == SYSTEM_DB_ID : strcmp(call->db, db->name) != 0)
            continue;
        for (const struct table *table = db->tables; table != NULL; table = table->hh_name.next) {
            bool wanted = call->table[0] == '\0' || strcmp(call->table, table->name) == 0;

            if (wanted && op_may_see(call, db->name, table->name) && count++ < QUERY_ROWS_MAX)
                print_table(call, db, table, &sets, out);
        }
    }
    json_writer_array_end(out);
    json_member_uint(out, "tables_left_off", count > QUERY_ROWS_MAX ? count - QUERY_ROWS_MAX : 0);
    json_writer_object_end(out);
    return op_check_size(out->out, msg);
}

/* ---- _replication ---- */

static int list_replication(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    const struct table *table = NULL;
    const struct txn *blocker = NULL;
    struct tg_errmsg reason;
    int err = op_find_table(call, &table, msg);

    if (err != 0)
        return err;
    for (uint32_t i = 0; i < table->tablet_count && blocker == NULL; i++)
        blocker = replication_blocker(op_state(call), table->tablets[i]);
    result_uint(out, table->replication);
    result_text(out, table->replication_grows ? "default" : "fixed");
    result_uint(out, table->tablet_count);
    result_uint(out, replication_count_changing(table));
    result_uint_or_null(out, blocker != NULL ? blocker->id : 0);
    if (blocker != NULL)
        precommit_explain_wait(op_state(call), blocker, &reason);
    result_text(out, blocker != NULL ? reason.text : NULL);
    return 0;
}

int op_show_replication(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    call->list = list_replication;
    op_finish(call);
    return 0;
}

int op_set_replication(struct op_call *call, struct tg_errmsg *msg)
{
    struct command command = {
        .type = COMMAND_ALTER_TABLE,
        .alter_table = {.key = call->key,
                        .replication = (uint8_t)op_call_arg(call, "num")->number}};

    (void)msg;
    memcpy(command.alter_table.db, call->db, NAME_BYTES);
    memcpy(command.alter_table.table, call->table, NAME_BYTES);
    call->list = list_replication;
    op_propose(call, &command, NULL);
    return 0;
}
