/* SPDX-License-Identifier: Apache-2.0 */
/* The table of RPCs. Requests and replies are records (common/codec/record.h) in the header section
 * of a frame; the error code and message travel in the frame itself. Enum values that appear in a
 * record are part of the wire format.
 *
 * To add an RPC, declare its records in a msg_*.h, define them in message.c, and add a row below.
 * The round-trip test, the fuzzer and the coordinator's request decoding follow from the row. */
#ifndef TG_COMMON_PROTO_MESSAGE_H
#define TG_COMMON_PROTO_MESSAGE_H

#include "common/codec/record.h"

/* Changes only for an incompatible change; appending a field is not one. */
enum { MESSAGE_VERSION = 2 };

/* X(name, id, request, reply). NULL stands for an empty header. Ids are never reused. */
#define MESSAGES(X)                                                                   \
    /* To any coordinator. */                                                         \
    X(STATUS, 1, NULL, msg_status_reply_record)                                       \
    /* To the leader. */                                                              \
    X(REGISTER, 10, msg_register_record, msg_register_reply_record)                   \
    X(HEARTBEAT, 11, msg_heartbeat_record, msg_heartbeat_reply_record)                \
    X(RENEW, 96, msg_renew_record, NULL)                                              \
    X(COORDINATOR, 12, msg_coordinator_record, msg_coordinator_reply_record)          \
    X(NODE_ADMIN, 13, msg_node_admin_record, msg_node_admin_reply_record)             \
    X(DECLARE_LOST, 14, msg_declare_lost_record, msg_declare_lost_reply_record)       \
    X(BACKENDS, 15, NULL, msg_backends_reply_record)                                  \
    X(TXN_BEGIN, 20, msg_txn_begin_record, msg_txn_begin_reply_record)                \
    X(LOAD_DONE, 21, msg_load_done_record, msg_txn_reply_record)                      \
    X(LOAD_FAILED, 22, msg_load_failed_record, msg_txn_reply_record)                  \
    X(TXN_2PC, 23, msg_txn_2pc_record, msg_txn_2pc_reply_record)                      \
    X(LOAD_LEASE, 24, msg_load_lease_record, msg_load_lease_reply_record)             \
    X(LOAD, 25, msg_load_record, msg_txn_reply_record)                                \
    X(RESERVE, 88, msg_reserve_record, msg_reserve_reply_record)                      \
    X(CLOSE_TIME, 81, NULL, msg_close_time_reply_record)                              \
    X(READ_DATABASE, 29, msg_read_point_record, msg_read_database_reply_record)       \
    X(READ_POINT, 30, msg_read_point_record, msg_read_point_reply_record)             \
    X(QUERY, 31, msg_query_record, msg_query_reply_record)                            \
    /* From the leader to a participant. */                                           \
    X(ANNOUNCE, 49, msg_publish_record, msg_publish_reply_record)                     \
    X(PUBLISH, 50, msg_publish_record, msg_publish_reply_record)                      \
    X(CLONE, 51, msg_clone_record, msg_clone_reply_record)                            \
    X(CLONE_BATCH, 58, msg_clone_batch_record, msg_clone_batch_reply_record)          \
    X(CLONE_STAGED, 59, msg_clone_staged_record, msg_clone_staged_reply_record)       \
    X(ARCHIVE_PUT, 55, msg_archive_put_record, NULL)                                  \
    X(ARCHIVE_RANGE, 56, msg_archive_range_record, NULL)                              \
    X(TASK, 57, msg_task_record, msg_task_reply_record)                               \
    X(REVERT, 79, msg_revert_record, msg_revert_reply_record)                         \
    /* From any coordinator to a participant. */                                      \
    X(SQL_OPEN, 70, msg_sql_open_record, msg_sql_reply_record)                        \
    X(SQL_TXN, 80, msg_sql_txn_record, NULL)                                          \
    X(SQL_FETCH, 71, msg_sql_cursor_record, msg_sql_reply_record)                     \
    X(SQL_INPUT, 84, msg_sql_cursor_record, msg_sql_reply_record)                     \
    X(SQL_CLOSE, 72, msg_sql_cursor_record, NULL)                                     \
    X(LOAD_STATS, 75, NULL, msg_load_stats_reply_record)                              \
    X(LOAD_ERRORS, 76, NULL, msg_load_errors_reply_record)                            \
    X(PROCESS_LIST, 77, msg_process_record, msg_process_reply_record)                 \
    X(PROCESS_KILL, 78, msg_process_record, msg_process_reply_record)                 \
    /* Between participants. */                                                       \
    X(REPLICATE, 60, msg_replicate_record, NULL)                                      \
    X(PING, 95, msg_ping_record, disk_times_record)                                   \
    X(READ_TABLET, 61, msg_read_tablet_record, msg_read_tablet_reply_record)          \
    X(READ_CANCEL, 67, msg_read_cancel_record, NULL)                                  \
    X(CLONE_LIST, 62, msg_clone_list_record, msg_clone_list_reply_record)             \
    X(CLONE_READ, 63, msg_clone_read_record, msg_clone_read_reply_record)             \
    X(CLONE_SNAPSHOT, 64, msg_clone_snapshot_record, msg_clone_snapshot_reply_record) \
    X(CLONE_LISTS, 68, msg_clone_many_record, msg_clone_lists_reply_record)           \
    X(CLONE_ROWSETS, 69, msg_clone_many_record, msg_clone_rowsets_reply_record)       \
    X(CLONE_PACK, 65, msg_clone_pack_record, NULL)                                    \
    X(CLONE_IMAGES, 66, msg_clone_images_record, msg_clone_images_reply_record)

enum message_type {
#define MESSAGE_ENUM(name, id, request, reply) MSG_##name = id,
    MESSAGES(MESSAGE_ENUM)
#undef MESSAGE_ENUM
};

struct message_info {
    const char *name;
    record_type *request;
    record_type *reply;
};

/* Returns NULL for an unknown type. */
const struct message_info *message_find(uint16_t type);

/* Declares struct <tag> and type-safe <tag>_encode, <tag>_decode and <tag>_close, which behave like
 * their record_* counterparts. A message without lists, buffers or a schema need not be closed. */
#define MESSAGE_DECLARE(tag, FIELDS) MESSAGE_DECLARE_WITH(tag, FIELDS, )
/* The same with further members, which the hooks of a COMPUTED field encode. */
#define MESSAGE_DECLARE_WITH(tag, FIELDS, MEMBERS)                 \
    struct tag {                                                   \
        FIELDS(RECORD_MEMBER) MEMBERS                              \
    };                                                             \
    const struct record_layout *tag##_record(void);                \
    void tag##_encode(const struct tag *message, struct buf *out); \
    int tag##_decode(struct slice header, struct tag *message);    \
    void tag##_close(struct tag *message)

#endif
