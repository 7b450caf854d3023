/* SPDX-License-Identifier: Apache-2.0 */
/* /api/health, the status, and the leader's part of /api/cluster. */
#include "coordinator/leader/status/status_report.h"
#include "coordinator/leader/status/status_source.h"
#include "coordinator/serve/ops/op_call.h"

int op_print_status(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    if (call->context.status == NULL)
        return tg_fail(msg, TG_UNSUPPORTED, "this coordinator has no status");
    status_print(status_source_facts(call->context.status), &op_state(call)->users, call->user,
                 out);
    return 0;
}

int op_status(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    if (call->context.status == NULL)
        return tg_fail(msg, TG_UNSUPPORTED, "this coordinator has no status");
    status_list(status_source_facts(call->context.status), &op_state(call)->users, call->user, out);
    return 0;
}

static bool is_alive(const struct op_call *call, const struct participant_info *participant)
{
    return health_is_online(call->context.health, participant->node, op_now_ms(call));
}

int op_print_health(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct participants *participants = &op_state(call)->participants;
    uint32_t online = 0;

    (void)msg;
    for (uint32_t i = 0; i < participants->count; i++)
        online += is_alive(call, &participants->list[i]);
    json_writer_object(out);
    json_member_uint(out, "online_backend_num", online);
    json_member_uint(out, "total_backend_num", participants->count);
    json_writer_object_end(out);
    return 0;
}

static void print_participant(const struct op_call *call,
                              const struct participant_info *participant, struct json_writer *out)
{
    const struct health_node *health = health_find(call->context.health, participant->node);

    json_writer_object(out);
    json_member_uint(out, "id", participant->node);
    json_member_str(out, "http", participant->http);
    json_member_str(out, "rpc", participant->rpc);
    json_member_bool(out, "alive", is_alive(call, participant));
    json_member_uint(out, "epoch", participant->epoch);
    json_writer_key(out, "heard_ms_ago");
    if (health != NULL)
        json_writer_uint(out, op_now_ms(call) - health->heartbeat_ms);
    else
        json_writer_null(out);
    json_member_uint(out, "live_loads", health != NULL ? health->live_count : 0);
    json_member_uint(out, "disk_free_bytes", health != NULL ? health->disk_free_bytes : 0);
    json_member_uint(out, "disk_total_bytes", health != NULL ? health->disk_total_bytes : 0);
    json_writer_object_end(out);
}

/* Counts the table's replicas that `slots` selects. */
static uint64_t count_replicas(const struct table *table, uint8_t (*slots)(const struct tablet *))
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < table->tablet_count; i++)
        count += (uint64_t)__builtin_popcount(slots(table->tablets[i]));
    return count;
}

static void print_table(const struct database *db, const struct table *table,
                        struct json_writer *out)
{
    json_writer_object(out);
    json_member_str(out, "db", db->name);
    json_member_str(out, "table", table->name);
    json_member_uint(out, "id", table->id);
    json_member_uint(out, "buckets", table->default_buckets);
    json_member_uint(out, "replication", table->replication);
    json_member_uint(out, "version", table->visible);
    json_member_uint(out, "published", table_published(table));
    json_member_uint(out, "committed", table->committed);
    json_member_uint(out, "rows", table->row_estimate);
    json_member_uint(out, "replicas_behind", count_replicas(table, tablet_lagging));
    json_member_uint(out, "replicas_catching", count_replicas(table, tablet_catching_up));
    json_writer_object_end(out);
}

/* Prints at most QUERY_ROWS_MAX tables; tables_left_off counts the rest. */
static int print_tables(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct catalog *catalog = &op_state(call)->catalog;
    uint64_t count = 0;
    int err = 0;

    json_member_array(out, "tables");
    for (const struct database *db = catalog->databases; db != NULL; db = db->hh.next)
        for (const struct table *table = db->tables; table != NULL && err == 0;
             table = table->hh_name.next) {
            if (db->id != SYSTEM_DB_ID && count++ < QUERY_ROWS_MAX)
                print_table(db, table, out);
            err = op_check_size(out->out, msg);
        }
    json_writer_array_end(out);
    json_member_uint(out, "tables_left_off", count > QUERY_ROWS_MAX ? count - QUERY_ROWS_MAX : 0);
    return err;
}

int op_print_cluster(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct consensus *consensus = call->context.consensus;
    const struct state *state = op_state(call);

    json_writer_object(out);
    json_member_str(out, "cluster_uuid", state->cluster_uuid);
    json_member_uint(out, "leader", call->context.self);
    json_member_uint(out, "term", consensus->ops->term(consensus));
    json_member_uint(out, "applied_index", consensus->ops->applied_index(consensus));
    json_member_uint(out, "closed_us", state->timestamp_us);
    json_member_array(out, "participants");
    for (uint32_t i = 0; i < state->participants.count; i++)
        print_participant(call, &state->participants.list[i], out);
    json_writer_array_end(out);
    json_member_uint(out, "replicas_behind", catalog_repairs_left(&state->catalog));
    json_member_object(out, "transactions");
    json_member_uint(out, "open", state->txns.open.count);
    json_member_uint(out, "publishing", state->txns.publishing.count);
    json_member_uint(out, "finished", state->txns.finished.count);
    json_writer_object_end(out);
    int err = print_tables(call, out, msg);
    json_writer_object_end(out);
    return err;
}
