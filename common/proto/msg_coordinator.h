/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_COORDINATOR: lists the coordinators, changes their membership or transfers leadership. */
#ifndef TG_COMMON_PROTO_MSG_COORDINATOR_H
#define TG_COMMON_PROTO_MSG_COORDINATOR_H

#include "common/proto/message.h"
#include "common/proto/msg_query.h"
#include "common/proto/msg_status.h"
#include "common/types/ids.h"

/* The values 2 and 5 are retired. */
enum coordinator_admin {
    COORDINATOR_ADMIN_LIST = 1,
    COORDINATOR_ADMIN_DROP = 3,        /* id */
    COORDINATOR_ADMIN_TRANSFER = 4,    /* id, or 0 for the best candidate; replies once started */
    COORDINATOR_ADMIN_SET_ADDRESS = 6, /* id and addresses */
    /* Nonce and addresses; a node polls for a new id. TG_BUSY says why it has none yet. */
    COORDINATOR_ADMIN_ASSIGN_ID = 7
};

#define MSG_COORDINATOR_FIELDS(F)                                            \
    F(RANGE(enum coordinator_admin, 0, COORDINATOR_ADMIN_ASSIGN_ID), action) \
    F(RANGE(uint64_t, 0, UINT32_MAX), id)                                    \
    F(UINT(uint64_t), nonce)                                                 \
    F(CHARS(ADDRESS_BYTES), raft)                                            \
    F(CHARS(ADDRESS_BYTES), rpc)                                             \
    F(CHARS(ADDRESS_BYTES), http)                                            \
    F(ADDED(RECORD(requester)), requester)
MESSAGE_DECLARE(msg_coordinator, MSG_COORDINATOR_FIELDS);

/* The leader's view of one coordinator. */
#define COORDINATOR_HEALTH_FIELDS(F)                                                            \
    F(RANGE(uint32_t, 0, 3), role) /* enum consensus_role; 0 if not in the configuration */     \
    F(BOOL, alive)                 /* responded in the last few seconds */                      \
    F(UINT(uint64_t), match_index)                                                              \
    F(INT(int64_t), clock_offset_us) /* estimated clock offset from the leader; 0 if unknown */ \
    F(RANGE(enum status_disk, 0, STATUS_DISK_FULL), disk)                                       \
    F(UINT(uint64_t), disk_free_bytes)                                                          \
    F(ADDED(UINT(uint32_t)), sync_us) /* see struct vitals */                                   \
    F(ADDED(UINT(uint32_t)), round_trip_us)
RECORD_DECLARE(coordinator_health, COORDINATOR_HEALTH_FIELDS);

/* Errors: TG_REFUSED (another change is in flight, the quorum would be lost, or an id was chosen),
 * TG_EXISTS (address taken), TG_NOT_FOUND. */
#define MSG_COORDINATOR_REPLY_FIELDS(F)                        \
    F(BOOL, admitted) /* ASSIGN_ID: the node may start Raft */ \
    F(UINT(uint64_t), leader)                                  \
    F(UINT(uint64_t), last_index) /* of the leader's log */    \
    F(CHARS(UUID_BYTES), cluster_uuid)                         \
    F(RECORD(coordinator_infos), coordinators)                 \
    /* Parallel to coordinators.list. */                       \
    F(ARRAY(RECORD(coordinator_health), health_count, COORDINATORS_MAX), health)
MESSAGE_DECLARE(msg_coordinator_reply, MSG_COORDINATOR_REPLY_FIELDS);

#endif
