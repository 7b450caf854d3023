/* SPDX-License-Identifier: Apache-2.0 */
/* Repair of a lagging replica. The leader starts and polls a clone (MSG_CLONE). The participant
 * lists the versions it lacks (MSG_CLONE_LIST) and copies their rowsets (MSG_CLONE_READ). */
#ifndef TG_COMMON_PROTO_MSG_CLONE_H
#define TG_COMMON_PROTO_MSG_CLONE_H

#include "common/model/ids.h"
#include "common/model/rowset.h"
#include "common/proto/message.h"
#include "common/proto/msg_publish.h"

/* ---- MSG_CLONE: leader to participant ---- */

/* The first request with a new, higher round starts a clone; repeats poll its progress. */
#define MSG_CLONE_FIELDS(F)                                                                   \
    F(UINT(node_id), node)                                                                    \
    F(UINT(uint64_t), epoch)                                                                  \
    F(UINT(tablet_id), tablet)                                                                \
    F(UINT(table_id), table)                                                                  \
    F(UINT(uint64_t), round)                                                                  \
    /* Reported corrupt: check local data from here on first, or 0. */                        \
    F(UINT(version_t), check_from)                                                            \
    F(UINT(node_id), source) /* the receiver itself to verify without copying */              \
    F(BOOL, trusted)         /* the source is healthy, so it wins any conflict */             \
    F(UINT(version_t), last) /* the tablet's last version in the log */                       \
    F(UINT(version_t), next) /* first version not yet visible, or 0 */                        \
    F(UINT(version_t), prev) /* predecessor of next; anything in between was declared lost */ \
    /* The next four fields apply only to a replica that is catching up. */                   \
    F(BOOL, catching_up)                                                                      \
    F(UINT(version_t), missed)    /* last version it must have before verifying */            \
    F(UINT(version_t), verify_to) /* report the digest chain up to this version */            \
    F(BOOL, chain_known)                                                                      \
    F(RAW(struct digest), chain)     /* expected value, if chain_known */                     \
    F(CHARS(ADDRESS_BYTES), address) /* the source's RPC address */
MESSAGE_DECLARE(msg_clone, MSG_CLONE_FIELDS);

enum clone_state {
    CLONE_RUNNING = 0, /* running or queued */
    CLONE_DONE = 1,    /* the replica has everything the source had */
    CLONE_FAILED = 2   /* another round may succeed */
};

/* Errors: TG_FENCED (wrong node or epoch), TG_BUSY (the queue is full), TG_CLOSED. */
#define MSG_CLONE_REPLY_FIELDS(F)                                             \
    F(RANGE(enum clone_state, 0, CLONE_FAILED), state)                        \
    F(UINT(version_t), bound)    /* last bound version */                     \
    F(UINT(version_t), corrupt)  /* first corrupt version found, or 0 */      \
    F(UINT(version_t), verified) /* version up to which chain was computed */ \
    F(RAW(struct digest), chain)                                              \
    F(UINT(uint64_t), bytes) /* copied so far in this round */                \
    F(INT(int), err)         /* for CLONE_FAILED */                           \
    F(CHARS(200), reason)
MESSAGE_DECLARE(msg_clone_reply, MSG_CLONE_REPLY_FIELDS);

/* ---- MSG_CLONE_LIST: participant to source ---- */

/* Per reply. The rowset limit is approximate, because a version is never split. */
enum { CLONE_LIST_VERSIONS_MAX = 256, CLONE_LIST_ROWSETS_MAX = 4096 };

#define MSG_CLONE_LIST_FIELDS(F)                                       \
    F(UINT(node_id), source) /* any other node fails with TG_FENCED */ \
    F(UINT(tablet_id), tablet)                                         \
    F(UINT(version_t), after) /* the requester's last bound version, or 0 */
MESSAGE_DECLARE(msg_clone_list, MSG_CLONE_LIST_FIELDS);

#define MSG_CLONE_LIST_REPLY_FIELDS(F)                                                    \
    F(UINT(version_t), last)     /* the source's last bound version */                    \
    F(UINT(version_t), at)       /* min(after, last) */                                   \
    F(RAW(struct digest), chain) /* up to `at`; a mismatch means the replicas diverged */ \
    /* Consecutive versions above `after`; more remain if they end before `last`. */      \
    F(LIST(RECORD(publish_bind), count, CLONE_LIST_VERSIONS_MAX), binds)
MESSAGE_DECLARE(msg_clone_list_reply, MSG_CLONE_LIST_REPLY_FIELDS);

/* ---- MSG_CLONE_READ: participant to source ---- */

enum { CLONE_READ_BYTES_MAX = 1024 * 1024 };

#define MSG_CLONE_READ_FIELDS(F)             \
    F(UINT(node_id), source)                 \
    F(UINT(tablet_id), tablet)               \
    F(UINT(rowset_id), rowset)               \
    F(RANGE(uint64_t, 0, INT64_MAX), offset) \
    F(RANGE(uint32_t, 0, CLONE_READ_BYTES_MAX), len)
MESSAGE_DECLARE(msg_clone_read, MSG_CLONE_READ_FIELDS);

/* The payload holds the bytes, fewer than len only at the end of the rowset. Errors: TG_NOT_FOUND,
 * TG_CORRUPT (the source's copy is corrupt). */
#define MSG_CLONE_READ_REPLY_FIELDS(F)                                  \
    F(BOOL, with_meta) /* true for offset 0; otherwise meta is empty */ \
    F(RECORD(rowset_meta), meta)
MESSAGE_DECLARE(msg_clone_read_reply, MSG_CLONE_READ_REPLY_FIELDS);

#endif
