/* SPDX-License-Identifier: Apache-2.0 */
/* Admin requests, forwarded to the leader by the coordinator that received them over HTTP. */
#ifndef TG_COMMON_PROTO_MSG_ADMIN_H
#define TG_COMMON_PROTO_MSG_ADMIN_H

#include "common/proto/message.h"
#include "common/proto/msg_clone.h"
#include "common/proto/msg_query.h"
#include "common/types/ids.h"

/* ---- MSG_NODE_ADMIN: change a participant's membership ---- */

enum node_action { NODE_DECOMMISSION, NODE_RECOMMISSION, NODE_DROP };

#define MSG_NODE_ADMIN_FIELDS(F)                     \
    F(RANGE(enum node_action, 0, NODE_DROP), action) \
    F(UINT(node_id), node)                           \
    F(ADDED(RECORD(requester)), requester)
MESSAGE_DECLARE(msg_node_admin, MSG_NODE_ADMIN_FIELDS);

/* Errors: TG_NOT_FOUND, TG_REFUSED (a table would be left with too few replicas). */
#define MSG_NODE_ADMIN_REPLY_FIELDS(F) \
    F(UINT(node_id), node)             \
    F(CHARS(32), state) /* as in GET /api/nodes, or "dropped" */
MESSAGE_DECLARE(msg_node_admin_reply, MSG_NODE_ADMIN_REPLY_FIELDS);

/* ---- MSG_DECLARE_LOST: give up data of which no copy is left ----
 * See rule 4 (a commit always finishes). */

#define MSG_DECLARE_LOST_FIELDS(F)                                                   \
    F(CHARS(NAME_BYTES), db)                                                         \
    F(CHARS(NAME_BYTES), table)                                                      \
    F(UINT(tablet_id), tablet) /* 0 for every tablet without a healthy replica */    \
    F(BOOL, force)             /* do not wait for replicas that have not reported */ \
    F(ADDED(RECORD(requester)), requester)
MESSAGE_DECLARE(msg_declare_lost, MSG_DECLARE_LOST_FIELDS);

#define LOST_TABLET_FIELDS(F)                                                  \
    F(UINT(tablet_id), tablet)                                                 \
    F(UINT(version_t), kept)   /* last version that a replica still has */     \
    F(UINT(version_t), last)   /* the tablet's last version before the loss */ \
    F(BOOL, lost)              /* whether anything was given up */             \
    F(UINT(node_id), survivor) /* discards the damage; 0 if there is none */   \
    F(RECORD(clone_damage), damage)                                            \
    /* The first column of damage.keys, both inclusive; NULL for no bound. */  \
    F(TEXT(ROW_KEY_TEXT_MAX), first_key)                                       \
    F(TEXT(ROW_KEY_TEXT_MAX), last_key)                                        \
    F(ADDED(UINT(uint8_t)), down) /* the slots that `force` ignored */
RECORD_DECLARE(lost_tablet, LOST_TABLET_FIELDS);

/* Errors: TG_NOT_FOUND, TG_REFUSED (nothing is lost), and those of lost_plan(). */
#define MSG_DECLARE_LOST_REPLY_FIELDS(F) \
    F(LIST(RECORD(lost_tablet), count, TABLE_TABLETS_MAX), tablets)
MESSAGE_DECLARE(msg_declare_lost_reply, MSG_DECLARE_LOST_REPLY_FIELDS);

/* ---- MSG_BACKENDS: the participants that clients may use; decommissioning ones are omitted ---- */

/* New work goes to the participants with the lowest rank; see health_rank. */
enum node_rank {
    RANK_SERVING,
    RANK_STARTING,
    RANK_LAGGING,
    RANK_SLOW,
    RANK_STOPPING,
    RANK_SILENT,
    RANK_DEAD
};

#define BACKEND_FIELDS(F)                                         \
    F(CHARS(ADDRESS_BYTES), http)                                 \
    F(BOOL, alive)                                                \
    F(ADDED(UINT(node_id)), node)                                 \
    F(ADDED(CHARS(ADDRESS_BYTES)), rpc)                           \
    F(ADDED(CHARS(ADDRESS_BYTES)), public_http) /* for clients */ \
    F(ADDED(BOOL), public_https)                                  \
    F(ADDED(CHARS(ADDRESS_BYTES)), thrift)                        \
    F(ADDED(BOOL), starting) /* see health_is_starting */         \
    F(ADDED(BOOL), stopping)                                      \
    F(ADDED(UINT(uint8_t)), rank) /* read it with backend_rank */
RECORD_DECLARE(backend, BACKEND_FIELDS);

#define MSG_BACKENDS_REPLY_FIELDS(F)                  \
    F(ARRAY(RECORD(backend), count, NODES_MAX), list) \
    F(ADDED(CHARS(NAME_BYTES)), time_zone) /* the cluster's */
MESSAGE_DECLARE(msg_backends_reply, MSG_BACKENDS_REPLY_FIELDS);

/* The rank that the leader gave the participant, or else the one that its flags imply. */
static inline unsigned backend_rank(const struct backend *backend)
{
    return !backend->alive      ? RANK_DEAD
           : backend->rank != 0 ? backend->rank
           : backend->stopping  ? RANK_STOPPING
           : backend->starting  ? RANK_STARTING
                                : RANK_SERVING;
}

/* The highest rank to offer to a client that chooses for itself, and may keep the list. */
static inline unsigned backends_offered_rank(const struct msg_backends_reply *backends)
{
    unsigned best = RANK_SILENT;

    for (uint32_t i = 0; i < backends->count; i++)
        if (backend_rank(&backends->list[i]) < best)
            best = backend_rank(&backends->list[i]);
    return best > RANK_STARTING ? best : RANK_STARTING;
}

#endif
