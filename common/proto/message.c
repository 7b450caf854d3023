/* SPDX-License-Identifier: Apache-2.0 */
/* Record layouts of all RPCs, with the checks that span several fields. */
#include "common/proto/message.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/time_text.h"
#include "common/proto/msg_admin.h"
#include "common/proto/msg_archive.h"
#include "common/proto/msg_clone.h"
#include "common/proto/msg_coordinator.h"
#include "common/proto/msg_load_history.h"
#include "common/proto/msg_process.h"
#include "common/proto/msg_publish.h"
#include "common/proto/msg_query.h"
#include "common/proto/msg_read.h"
#include "common/proto/msg_register.h"
#include "common/proto/msg_replicate.h"
#include "common/proto/msg_reserve.h"
#include "common/proto/msg_revert.h"
#include "common/proto/msg_sql.h"
#include "common/proto/msg_status.h"
#include "common/proto/msg_task.h"
#include "common/proto/msg_txn.h"
#include "common/proto/msg_view.h"

/* A record nested in a message. */
#define PART_DEFINE(tag, FIELDS, ...) RECORD_DEFINE(tag, FIELDS, .skip_unknown = true, __VA_ARGS__)

#define MESSAGE_DEFINE(tag, FIELDS, ...)                          \
    void tag##_encode(const struct tag *message, struct buf *out) \
    {                                                             \
        record_encode(tag##_record, message, out);                \
    }                                                             \
    int tag##_decode(struct slice header, struct tag *message)    \
    {                                                             \
        return record_decode(tag##_record, header, message);      \
    }                                                             \
    void tag##_close(struct tag *message)                         \
    {                                                             \
        record_close(tag##_record, message);                      \
    }                                                             \
    PART_DEFINE(tag, FIELDS, .version = MESSAGE_VERSION, __VA_ARGS__)

const struct message_info *message_find(uint16_t type)
{
#define MESSAGE_ROW(name, id, request, reply) [id] = {#name, request, reply},
    static const struct message_info table[] = {MESSAGES(MESSAGE_ROW)};
    return type < sizeof table / sizeof table[0] && table[type].name != NULL ? &table[type] : NULL;
}

static bool columns_exist(const struct schema *schema, const uint32_t *indexes, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (indexes[i] >= schema->column_count)
            return false;
    }
    return true;
}

/* ---- msg_admin.h ---- */

MESSAGE_DEFINE(msg_node_admin, MSG_NODE_ADMIN_FIELDS);
MESSAGE_DEFINE(msg_node_admin_reply, MSG_NODE_ADMIN_REPLY_FIELDS);
MESSAGE_DEFINE(msg_declare_lost, MSG_DECLARE_LOST_FIELDS);
PART_DEFINE(lost_tablet, LOST_TABLET_FIELDS);
MESSAGE_DEFINE(msg_declare_lost_reply, MSG_DECLARE_LOST_REPLY_FIELDS);
PART_DEFINE(backend, BACKEND_FIELDS);
MESSAGE_DEFINE(msg_backends_reply, MSG_BACKENDS_REPLY_FIELDS);

/* ---- msg_archive.h ---- */

MESSAGE_DEFINE(msg_archive_put, MSG_ARCHIVE_PUT_FIELDS);
MESSAGE_DEFINE(msg_archive_range, MSG_ARCHIVE_RANGE_FIELDS);

/* ---- msg_clone.h ---- */

static bool validate_clone_reply(void *record)
{
    const struct msg_clone_reply *reply = record;
    return reply->err <= 0 && reply->err >= INT16_MIN;
}

static bool validate_clone_list_reply(void *record)
{
    const struct msg_clone_list_reply *reply = record;
    for (uint32_t i = 0; i < reply->count; i++) {
        if (reply->binds[i].version > reply->last ||
            (i > 0 && reply->binds[i].prev != reply->binds[i - 1].version))
            return false;
    }
    return reply->at <= reply->last;
}

PART_DEFINE(clone_peer, CLONE_PEER_FIELDS);
PART_DEFINE(key_range, KEY_RANGE_FIELDS);
PART_DEFINE(clone_damage, CLONE_DAMAGE_FIELDS);
PART_DEFINE(clone_ref, CLONE_REF_FIELDS);
MESSAGE_DEFINE(msg_clone, MSG_CLONE_FIELDS);
MESSAGE_DEFINE(msg_clone_reply, MSG_CLONE_REPLY_FIELDS, .validate = validate_clone_reply);
MESSAGE_DEFINE(msg_clone_list, MSG_CLONE_LIST_FIELDS);
MESSAGE_DEFINE(msg_clone_list_reply, MSG_CLONE_LIST_REPLY_FIELDS,
               .validate = validate_clone_list_reply);
MESSAGE_DEFINE(msg_clone_read, MSG_CLONE_READ_FIELDS);
MESSAGE_DEFINE(msg_clone_read_reply, MSG_CLONE_READ_REPLY_FIELDS);
MESSAGE_DEFINE(msg_clone_batch, MSG_CLONE_BATCH_FIELDS);
MESSAGE_DEFINE(msg_clone_batch_reply, MSG_CLONE_BATCH_REPLY_FIELDS);
RECORD_DEFINE(staged_rowset, STAGED_ROWSET_FIELDS, );
MESSAGE_DEFINE(msg_clone_staged, MSG_CLONE_STAGED_FIELDS);
MESSAGE_DEFINE(msg_clone_staged_reply, MSG_CLONE_STAGED_REPLY_FIELDS);
PART_DEFINE(clone_item, CLONE_ITEM_FIELDS);
MESSAGE_DEFINE(msg_clone_many, MSG_CLONE_MANY_FIELDS);
MESSAGE_DEFINE(msg_clone_lists_reply, MSG_CLONE_LISTS_REPLY_FIELDS);
MESSAGE_DEFINE(msg_clone_rowsets_reply, MSG_CLONE_ROWSETS_REPLY_FIELDS);
MESSAGE_DEFINE(msg_clone_snapshot, MSG_CLONE_SNAPSHOT_FIELDS);
MESSAGE_DEFINE(msg_clone_snapshot_reply, MSG_CLONE_SNAPSHOT_REPLY_FIELDS);
MESSAGE_DEFINE(msg_clone_pack, MSG_CLONE_PACK_FIELDS);
MESSAGE_DEFINE(msg_clone_images, MSG_CLONE_IMAGES_FIELDS);
MESSAGE_DEFINE(msg_clone_images_reply, MSG_CLONE_IMAGES_REPLY_FIELDS);

/* ---- msg_coordinator.h ---- */

static bool validate_coordinator_reply(void *record)
{
    const struct msg_coordinator_reply *reply = record;
    return reply->health_count == reply->coordinators.count;
}

MESSAGE_DEFINE(msg_coordinator, MSG_COORDINATOR_FIELDS);
PART_DEFINE(coordinator_health, COORDINATOR_HEALTH_FIELDS);
MESSAGE_DEFINE(msg_coordinator_reply, MSG_COORDINATOR_REPLY_FIELDS,
               .validate = validate_coordinator_reply);

/* ---- msg_register.h ---- */

PART_DEFINE(log_point, LOG_POINT_FIELDS, );
PART_DEFINE(log_points, LOG_POINTS_FIELDS, );
MESSAGE_DEFINE(msg_register, MSG_REGISTER_FIELDS);
MESSAGE_DEFINE(msg_register_reply, MSG_REGISTER_REPLY_FIELDS);
PART_DEFINE(corrupt_version, CORRUPT_VERSION_FIELDS);
MESSAGE_DEFINE(msg_ping, MSG_PING_FIELDS);
MESSAGE_DEFINE(disk_times, DISK_TIMES_FIELDS);
PART_DEFINE(peer_report, PEER_REPORT_FIELDS);
PART_DEFINE(node_evidence, NODE_EVIDENCE_FIELDS);
PART_DEFINE(participant_verdict, PARTICIPANT_VERDICT_FIELDS);
PART_DEFINE(tablet_backlog, TABLET_BACKLOG_FIELDS);
MESSAGE_DEFINE(msg_heartbeat, MSG_HEARTBEAT_FIELDS);
MESSAGE_DEFINE(msg_renew, MSG_RENEW_FIELDS);
PART_DEFINE(visible_version, VISIBLE_VERSION_FIELDS);
MESSAGE_DEFINE(msg_heartbeat_reply, MSG_HEARTBEAT_REPLY_FIELDS);

/* ---- msg_publish.h ---- */

MESSAGE_DEFINE(msg_publish, MSG_PUBLISH_FIELDS);
MESSAGE_DEFINE(msg_publish_reply, MSG_PUBLISH_REPLY_FIELDS);

/* ---- msg_task.h ---- */

static bool object_has_url(void *record)
{
    return ((struct job_object *)record)->url != NULL;
}

PART_DEFINE(job_object, JOB_OBJECT_FIELDS, .validate = object_has_url);
PART_DEFINE(export_tag, EXPORT_TAG_FIELDS, );
PART_DEFINE(export_name, EXPORT_NAME_FIELDS, );
MESSAGE_DEFINE(msg_task, MSG_TASK_FIELDS);
MESSAGE_DEFINE(msg_task_reply, MSG_TASK_REPLY_FIELDS);

/* ---- msg_sql.h ---- */

PART_DEFINE(users_poll, USERS_POLL_FIELDS);
PART_DEFINE(requester, REQUESTER_FIELDS);
PART_DEFINE(sql_variable, SQL_VARIABLE_FIELDS);
PART_DEFINE(sql_transaction, SQL_TRANSACTION_FIELDS);
PART_DEFINE(sql_session, SQL_SESSION_FIELDS);
PART_DEFINE(sql_column, SQL_COLUMN_FIELDS);
RECORD_DEFINE(view_def, VIEW_DEF_FIELDS, );
MESSAGE_DEFINE(msg_sql_open, MSG_SQL_OPEN_FIELDS);
MESSAGE_DEFINE(msg_sql_txn, MSG_SQL_TXN_FIELDS);
MESSAGE_DEFINE(msg_close_time_reply, MSG_CLOSE_TIME_REPLY_FIELDS);
MESSAGE_DEFINE(msg_sql_cursor, MSG_SQL_CURSOR_FIELDS);
MESSAGE_DEFINE(msg_sql_reply, MSG_SQL_REPLY_FIELDS);

/* ---- msg_query.h ---- */

MESSAGE_DEFINE(msg_query, MSG_QUERY_FIELDS);
RECORD_DEFINE(ddl_version, DDL_VERSION_FIELDS, );
MESSAGE_DEFINE(msg_query_reply, MSG_QUERY_REPLY_FIELDS);

/* ---- msg_read.h ---- */

static bool validate_read_point_tablet(void *record)
{
    const struct read_point_tablet *tablet = record;
    return tablet->ready <= tablet->replica_count;
}

static bool validate_read_point_reply(void *record)
{
    const struct msg_read_point_reply *reply = record;
    return columns_exist(&reply->schema, reply->distribution, reply->distribution_count) &&
           partition_map_is_valid(&reply->partitions, &reply->schema, reply->tablet_count);
}

void msg_read_point_reply_init(struct msg_read_point_reply *reply)
{
    *reply = (struct msg_read_point_reply){0};
    schema_init(&reply->schema);
}

PART_DEFINE(read_bound, READ_BOUND_FIELDS);
PART_DEFINE(read_by_id, READ_BY_ID_FIELDS);
PART_DEFINE(read_piece, READ_PIECE_FIELDS);
RECORD_DEFINE(load_identity, LOAD_IDENTITY_FIELDS, );
PART_DEFINE(read_precommit, READ_PRECOMMIT_FIELDS);
PART_DEFINE(tablet_precommit, TABLET_PRECOMMIT_FIELDS);
PART_DEFINE(read_keys, READ_KEYS_FIELDS);
PART_DEFINE(read_ranges, READ_RANGES_FIELDS);
MESSAGE_DEFINE(msg_read_point, MSG_READ_POINT_FIELDS);
PART_DEFINE(read_lease, READ_LEASE_FIELDS);
PART_DEFINE(read_condition, READ_CONDITION_FIELDS);
PART_DEFINE(read_stats, READ_STATS_FIELDS);
PART_DEFINE(read_point_tablet, READ_POINT_TABLET_FIELDS, .validate = validate_read_point_tablet);
PART_DEFINE(read_point_node, READ_POINT_NODE_FIELDS);
PART_DEFINE(read_point_version, READ_POINT_VERSION_FIELDS);
MESSAGE_DEFINE(msg_read_point_reply, MSG_READ_POINT_REPLY_FIELDS,
               .validate = validate_read_point_reply);
PART_DEFINE(read_point_table, READ_POINT_TABLE_FIELDS);
PART_DEFINE(table_event, TABLE_EVENT_FIELDS);
MESSAGE_DEFINE(msg_read_database_reply, MSG_READ_DATABASE_REPLY_FIELDS);
MESSAGE_DEFINE(msg_read_tablet, MSG_READ_TABLET_FIELDS);
MESSAGE_DEFINE(msg_read_tablet_reply, MSG_READ_TABLET_REPLY_FIELDS);
MESSAGE_DEFINE(msg_read_cancel, MSG_READ_CANCEL_FIELDS);

/* ---- msg_replicate.h ---- */

static bool validate_replicate(void *record)
{
    const struct msg_replicate *message = record;
    for (uint32_t i = 0; i < message->seal_count; i++) {
        const struct rowset_meta *seal = &message->seals[i];
        if (seal->rowset != message->rowset || seal->table != message->table ||
            seal->txn != message->txn)
            return false;
    }
    return true;
}

PART_DEFINE(replicate_piece, REPLICATE_PIECE_FIELDS);
MESSAGE_DEFINE(msg_replicate, MSG_REPLICATE_FIELDS, .validate = validate_replicate);

/* ---- msg_retention.h ---- */

PART_DEFINE(read_pin, READ_PIN_FIELDS);
PART_DEFINE(work_totals, WORK_TOTALS_FIELDS);
PART_DEFINE(history_span, HISTORY_SPAN_FIELDS);
PART_DEFINE(replica_report, REPLICA_REPORT_FIELDS);
PART_DEFINE(index_plan, INDEX_PLAN_FIELDS);
PART_DEFINE(replica_order, REPLICA_ORDER_FIELDS);
PART_DEFINE(rebucket_order, REBUCKET_ORDER_FIELDS);

/* ---- msg_revert.h ---- */

PART_DEFINE(revert_emptied, REVERT_EMPTIED_FIELDS);
MESSAGE_DEFINE(msg_revert, MSG_REVERT_FIELDS);
MESSAGE_DEFINE(msg_revert_reply, MSG_REVERT_REPLY_FIELDS);

/* ---- msg_status.h ---- */

PART_DEFINE(coordinator_info, COORDINATOR_INFO_FIELDS);
PART_DEFINE(coordinator_infos, COORDINATOR_INFOS_FIELDS);
RECORD_DEFINE(member_list, MEMBER_LIST_FIELDS);
RECORD_DEFINE(link_report, LINK_REPORT_FIELDS);
RECORD_DEFINE(vitals, VITALS_FIELDS);
RECORD_DEFINE(state_report, STATE_REPORT_FIELDS);
MESSAGE_DEFINE(msg_status, MSG_STATUS_FIELDS);
MESSAGE_DEFINE(msg_status_reply, MSG_STATUS_REPLY_FIELDS);

/* ---- msg_txn.h ---- */

static bool validate_load_plan_tablet(void *record)
{
    const struct load_plan_tablet *tablet = record;
    return tablet->lagging >> tablet->replica_count == 0 &&
           (tablet->catching_up & ~tablet->lagging) == 0;
}

static bool validate_txn_begin_reply(void *record)
{
    const struct msg_txn_begin_reply *reply = record;
    for (uint32_t i = 0; i < reply->partitions.count; i++)
        if (reply->partitions.list[i].bucket_count == 0)
            return false;
    return columns_exist(&reply->schema, reply->distribution, reply->distribution_count) &&
           partition_map_is_valid(&reply->partitions, &reply->schema, reply->tablet_count);
}

void msg_txn_begin_reply_init(struct msg_txn_begin_reply *reply)
{
    *reply = (struct msg_txn_begin_reply){0};
    schema_init(&reply->schema);
}

void stored_load_describe(const struct stored_load *stored, struct tg_errmsg *msg)
{
    char time[TIME_TEXT_SIZE], version[48] = "";

    if (stored->time_us == 0)
        return;
    time_text_print(stored->time_us, time);
    if (stored->version != 0)
        snprintf(version, sizeof version, " as version %" PRIu64, stored->version);
    tg_fail(msg, msg->cause, "%s It stored %" PRIu64 " row%s (%" PRIu64 " bytes)%s at %s.",
            msg->text, stored->rows, stored->rows == 1 ? "" : "s", stored->bytes, version, time);
}

PART_DEFINE(stored_load, STORED_LOAD_FIELDS);
PART_DEFINE(committed_table, COMMITTED_TABLE_FIELDS);
MESSAGE_DEFINE(msg_txn_begin, MSG_TXN_BEGIN_FIELDS);
PART_DEFINE(wanted_partitions, WANTED_PARTITIONS_FIELDS);
PART_DEFINE(load_plan_tablet, LOAD_PLAN_TABLET_FIELDS, .validate = validate_load_plan_tablet);
PART_DEFINE(load_plan_node, LOAD_PLAN_NODE_FIELDS);
MESSAGE_DEFINE(msg_txn_begin_reply, MSG_TXN_BEGIN_REPLY_FIELDS,
               .validate = validate_txn_begin_reply);
MESSAGE_DEFINE(msg_load_done, MSG_LOAD_DONE_FIELDS);
MESSAGE_DEFINE(msg_txn_reply, MSG_TXN_REPLY_FIELDS);
MESSAGE_DEFINE(msg_reserve, MSG_RESERVE_FIELDS);
MESSAGE_DEFINE(msg_reserve_reply, MSG_RESERVE_REPLY_FIELDS);
MESSAGE_DEFINE(msg_load_lease, MSG_LOAD_LEASE_FIELDS);
MESSAGE_DEFINE(msg_load_lease_reply, MSG_LOAD_LEASE_REPLY_FIELDS);
MESSAGE_DEFINE(msg_load, MSG_LOAD_FIELDS);
MESSAGE_DEFINE(msg_load_failed, MSG_LOAD_FAILED_FIELDS);
MESSAGE_DEFINE(msg_txn_2pc, MSG_TXN_2PC_FIELDS);
MESSAGE_DEFINE(msg_txn_2pc_reply, MSG_TXN_2PC_REPLY_FIELDS);

/* ---- msg_process.h ---- */

MESSAGE_DEFINE(msg_process, MSG_PROCESS_FIELDS);
PART_DEFINE(process_row, PROCESS_ROW_FIELDS);
MESSAGE_DEFINE(msg_process_reply, MSG_PROCESS_REPLY_FIELDS);

/* ---- msg_load_history.h ---- */

PART_DEFINE(load_interval, LOAD_INTERVAL_FIELDS);
MESSAGE_DEFINE(msg_load_stats_reply, MSG_LOAD_STATS_REPLY_FIELDS);
PART_DEFINE(load_error, LOAD_ERROR_FIELDS);
MESSAGE_DEFINE(msg_load_errors_reply, MSG_LOAD_ERRORS_REPLY_FIELDS);
