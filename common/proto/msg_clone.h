/* SPDX-License-Identifier: Apache-2.0 */
/* Repair of a lagging replica. The leader starts and polls a clone (MSG_CLONE). The participant
 * lists the versions it lacks (MSG_CLONE_LIST) and copies their rowsets (MSG_CLONE_READ). The other
 * messages serve snapshot clones and range repair; see "Repair" in docs/internals/storage.md. */
#ifndef TG_COMMON_PROTO_MSG_CLONE_H
#define TG_COMMON_PROTO_MSG_CLONE_H

#include "common/catalog/rowset.h"
#include "common/proto/message.h"
#include "common/proto/msg_publish.h"
#include "common/proto/msg_read.h"
#include "common/types/ids.h"

/* ---- MSG_CLONE: leader to participant ---- */

/* Encoded keys [from, to). An empty key is no bound. */
#define KEY_RANGE_FIELDS(F)                                         \
    F(ARRAY(UINT(uint8_t), from_len, ROWSET_REF_KEY_MAX + 1), from) \
    F(ARRAY(UINT(uint8_t), to_len, ROWSET_REF_KEY_MAX + 1), to)
RECORD_DECLARE(key_range, KEY_RANGE_FIELDS);

/* What a replica could not repair. All zero if nothing. */
#define CLONE_DAMAGE_FIELDS(F)                                                                     \
    F(UINT(version_t), last)    /* the last corrupt changelog entry */                             \
    F(UINT(version_t), changes) /* the last one that is flushed, so that only the feed needs it */ \
    F(UINT(version_t), intact)  /* the bound version before the first one that is not flushed */   \
    /* The first and last corrupt bulk version, whose rows reads still use. */                     \
    F(UINT(version_t), bulk)                                                                       \
    F(UINT(version_t), bulk_last)                                                                  \
    F(BOOL, has_keys)                                                                              \
    F(RECORD(key_range), keys) /* encloses the rows of runs that no replica could read */
RECORD_DECLARE(clone_damage, CLONE_DAMAGE_FIELDS);

/* Whether the damage includes flushed data, which removing the latest versions would not fix. */
static inline bool clone_damage_is_flushed(const struct clone_damage *damage)
{
    return damage->changes != 0 || damage->bulk != 0 || damage->has_keys;
}

#define CLONE_PEER_FIELDS(F) \
    F(UINT(node_id), node)   \
    F(CHARS(ADDRESS_BYTES), address)
RECORD_DECLARE(clone_peer, CLONE_PEER_FIELDS);

enum { CLONE_SMALL_BYTES = 1 << 20 };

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
    F(UINT(version_t), next) /* first unpublished version, or 0 */                            \
    F(UINT(version_t), prev) /* predecessor of next; anything in between was declared lost */ \
    /* The next five fields apply only to a replica that is catching up. */                   \
    F(BOOL, catching_up)                                                                      \
    F(UINT(version_t), missed)    /* last version it must have before verifying */            \
    F(UINT(version_t), verify_to) /* report the digest chain up to this version */            \
    F(BOOL, chain_known)                                                                      \
    F(RAW(struct digest), chain)     /* expected value, if chain_known */                     \
    F(CHARS(ADDRESS_BYTES), address) /* the source's RPC address */                           \
    F(UINT(uint32_t), loss_generation)                                                        \
    F(RECORD(clone_damage), discard) /* declared lost: continue without it */                 \
    F(BOOL, replace)                 /* the local rows are wrong even if the chains match */  \
    /* Live replicas besides the source, for what is corrupt both here and there. */          \
    F(ARRAY(RECORD(clone_peer), peer_count, REPLICAS_MAX), peers)                             \
    F(ADDED(BOOL), batched) /* sources serve MSG_CLONE_LISTS and _ROWSETS */                  \
    F(ADDED(BOOL), urgent)  /* loads wait for this replica */                                 \
    F(ADDED(BOOL), small)   /* the source last reported under CLONE_SMALL_BYTES */
MESSAGE_DECLARE(msg_clone, MSG_CLONE_FIELDS);

enum clone_state {
    CLONE_RUNNING = 0, /* running or queued */
    CLONE_DONE = 1,    /* the replica has what the source had when the round began */
    CLONE_FAILED = 2   /* another round may succeed */
};

/* Errors: TG_FENCED (wrong node or epoch), TG_BUSY (the queue is full), TG_CLOSED. */
#define MSG_CLONE_REPLY_FIELDS(F)                                                    \
    F(RANGE(enum clone_state, 0, CLONE_FAILED), state)                               \
    F(UINT(version_t), bound)    /* last bound version */                            \
    F(UINT(version_t), corrupt)  /* first corrupt version found, or 0 */             \
    F(UINT(version_t), verified) /* version up to which chain was computed */        \
    F(RAW(struct digest), chain)                                                     \
    F(UINT(uint64_t), bytes) /* copied so far in this round */                       \
    F(INT(int), err)         /* for CLONE_FAILED */                                  \
    F(CHARS(200), reason)                                                            \
    F(UINT(version_t), expired) /* last bound version that has left the changelog */ \
    F(RECORD(clone_damage), damage)                                                  \
    F(ADDED(UINT(uint64_t)), corruption_seq) /* lower ones in heartbeats are outdated */
MESSAGE_DECLARE(msg_clone_reply, MSG_CLONE_REPLY_FIELDS);

/* ---- MSG_CLONE_BATCH: several MSG_CLONE for one participant ---- */

enum { CLONE_TABLETS_MAX = 256 };

#define MSG_CLONE_BATCH_FIELDS(F) F(LIST(RECORD(msg_clone), count, CLONE_TABLETS_MAX), clones)
MESSAGE_DECLARE(msg_clone_batch, MSG_CLONE_BATCH_FIELDS);

/* One for each request. A request that was not accepted has CLONE_RUNNING and an error. */
#define MSG_CLONE_BATCH_REPLY_FIELDS(F) \
    F(LIST(RECORD(msg_clone_reply), count, CLONE_TABLETS_MAX), replies)
MESSAGE_DECLARE(msg_clone_batch_reply, MSG_CLONE_BATCH_REPLY_FIELDS);

/* ---- MSG_CLONE_STAGED: leader to participant; feature level 4 ---- */

enum { CLONE_STAGED_MAX = 256 };

/* The rows that one load of a precommitted transaction wrote to one tablet. */
#define STAGED_ROWSET_FIELDS(F)   \
    F(UINT(txn_id), txn)          \
    F(UINT(table_id), table)      \
    F(UINT(tablet_id), tablet)    \
    F(UINT(rowset_id), rowset)    \
    F(RAW(struct digest), digest) \
    F(RECORD(clone_peer), source) /* node 0: only look for an intact local copy */
RECORD_DECLARE(staged_rowset, STAGED_ROWSET_FIELDS);

/* Asks the receiver to seal copies of the rowsets, without binding them. The first request with
 * another round starts the work; repeats poll it. */
#define MSG_CLONE_STAGED_FIELDS(F) \
    F(UINT(node_id), node)         \
    F(UINT(uint64_t), epoch)       \
    F(UINT(uint64_t), round)       \
    F(LIST(RECORD(staged_rowset), count, CLONE_STAGED_MAX), rowsets)
MESSAGE_DECLARE(msg_clone_staged, MSG_CLONE_STAGED_FIELDS);

enum staged_result {
    STAGED_COPY_FAILED = 0,      /* another round may succeed */
    STAGED_COPY_SEALED = 1,      /* the receiver has a durable copy, and has verified it */
    STAGED_COPY_SOURCE_LACKS = 2 /* the source's copy is missing or corrupt */
};

/* One enum staged_result per rowset, or none while the round is running. Errors: TG_FENCED (wrong
 * node or epoch), TG_BUSY (another round is running), TG_CLOSED. */
#define MSG_CLONE_STAGED_REPLY_FIELDS(F) \
    F(ARRAY(RANGE(uint8_t, 0, STAGED_COPY_SOURCE_LACKS), count, CLONE_STAGED_MAX), results)
MESSAGE_DECLARE(msg_clone_staged_reply, MSG_CLONE_STAGED_REPLY_FIELDS);

/* The first field of every request to a source. */
#define CLONE_REF_FIELDS(F)                                                             \
    F(UINT(node_id), source) /* any other node fails with TG_FENCED */                  \
    F(UINT(tablet_id), tablet)                                                          \
    F(UINT(node_id), node) /* the requester; with its round, this identifies a lease */ \
    F(UINT(uint64_t), round)
RECORD_DECLARE(clone_ref, CLONE_REF_FIELDS);

/* ---- MSG_CLONE_LIST: participant to source ---- */

/* Per reply. The rowset limit is approximate, because a version is never split. */
enum { CLONE_LIST_VERSIONS_MAX = 256, CLONE_LIST_ROWSETS_MAX = 4096 };
enum { CLONE_LISTS_VERSIONS_MAX = 4096 /* of all tablets in a response to MSG_CLONE_LISTS */ };

#define MSG_CLONE_LIST_FIELDS(F)                                             \
    F(RECORD(clone_ref), ref)                                                \
    F(UINT(version_t), after) /* the requester's last bound version, or 0 */ \
    F(BOOL, suspect)          /* the source has sent corrupt data, and should verify its replica */
MESSAGE_DECLARE(msg_clone_list, MSG_CLONE_LIST_FIELDS);

/* Errors: TG_EXPIRED (the entries were trimmed), TG_CORRUPT. */
#define MSG_CLONE_LIST_REPLY_FIELDS(F)                                                    \
    F(BOOL, long_log)            /* a snapshot clone would be faster */                   \
    F(UINT(version_t), last)     /* the source's last bound version */                    \
    F(UINT(version_t), at)       /* min(after, last) */                                   \
    F(RAW(struct digest), chain) /* up to `at`; a mismatch means the replicas diverged */ \
    /* Consecutive versions above `after`; more remain if they end before `last`. */      \
    F(LIST(RECORD(publish_bind), count, CLONE_LISTS_VERSIONS_MAX), binds)
MESSAGE_DECLARE(msg_clone_list_reply, MSG_CLONE_LIST_REPLY_FIELDS);

/* ---- MSG_CLONE_READ: participant to source ---- */

enum { CLONE_READ_BYTES_MAX = 1024 * 1024 };

#define MSG_CLONE_READ_FIELDS(F)                                            \
    F(RECORD(clone_ref), ref)                                               \
    F(UINT(version_t), version) /* that binds the rowset; 0 if none does */ \
    F(UINT(rowset_id), rowset)                                              \
    F(RANGE(uint64_t, 0, INT64_MAX), offset)                                \
    F(RANGE(uint32_t, 0, CLONE_READ_BYTES_MAX), len)
MESSAGE_DECLARE(msg_clone_read, MSG_CLONE_READ_FIELDS);

/* The payload holds the bytes, fewer than len only at the end of the rowset. Errors: TG_NOT_FOUND,
 * TG_CORRUPT (the source's copy is corrupt). */
#define MSG_CLONE_READ_REPLY_FIELDS(F)                                  \
    F(BOOL, with_meta) /* true for offset 0; otherwise meta is empty */ \
    F(RECORD(rowset_meta), meta)
MESSAGE_DECLARE(msg_clone_read_reply, MSG_CLONE_READ_REPLY_FIELDS);

/* ---- MSG_CLONE_LISTS and MSG_CLONE_ROWSETS: participant to source ---- */

enum {
    CLONE_ITEMS_MAX = 1024,
    /* A response ends with the item that reaches these sizes of content. */
    CLONE_LISTS_BYTES = 16 * 1024 * 1024,
    CLONE_ROWSETS_BYTES = 4 * 1024 * 1024
};

#define CLONE_ITEM_FIELDS(F)                                                                     \
    F(UINT(tablet_id), tablet)                                                                   \
    F(UINT(version_t), version) /* the requester's last one, or the one that binds the rowset */ \
    F(UINT(rowset_id), rowset)  /* MSG_CLONE_ROWSETS only */
RECORD_DECLARE(clone_item, CLONE_ITEM_FIELDS);

/* The response covers the first items, and at least one. */
#define MSG_CLONE_MANY_FIELDS(F) \
    F(RECORD(clone_ref), ref)    \
    F(LIST(RECORD(clone_item), count, CLONE_ITEMS_MAX), items)
MESSAGE_DECLARE(msg_clone_many, MSG_CLONE_MANY_FIELDS);

/* `long_log` is also set for a tablet with an error or a large version; ask with MSG_CLONE_LIST. */
#define MSG_CLONE_LISTS_REPLY_FIELDS(F) \
    F(LIST(RECORD(msg_clone_list_reply), count, CLONE_ITEMS_MAX), lists)
MESSAGE_DECLARE(msg_clone_lists_reply, MSG_CLONE_LISTS_REPLY_FIELDS);

/* The payload holds the whole content of each rowset that has `with_meta`. The others are large or
 * unreadable; ask with MSG_CLONE_READ. */
#define MSG_CLONE_ROWSETS_REPLY_FIELDS(F) \
    F(LIST(RECORD(msg_clone_read_reply), count, CLONE_ITEMS_MAX), rowsets)
MESSAGE_DECLARE(msg_clone_rowsets_reply, MSG_CLONE_ROWSETS_REPLY_FIELDS);

/* ---- MSG_CLONE_SNAPSHOT: participant to source ---- */

/* Takes a lease on the tablet's current runs and changelog, which every later request of the round
 * renews. The response's payload is the manifest. Errors: TG_BUSY, TG_CORRUPT. */
#define MSG_CLONE_SNAPSHOT_FIELDS(F) F(RECORD(clone_ref), ref)
MESSAGE_DECLARE(msg_clone_snapshot, MSG_CLONE_SNAPSHOT_FIELDS);

#define MSG_CLONE_SNAPSHOT_REPLY_FIELDS(F)                                         \
    F(UINT(version_t), start) /* the changelog has the entries in (start, last] */ \
    F(UINT(version_t), last)
MESSAGE_DECLARE(msg_clone_snapshot_reply, MSG_CLONE_SNAPSHOT_REPLY_FIELDS);

/* ---- MSG_CLONE_PACK: participant to source ---- */

/* The response's payload is a pack of the first entries in (after, until], or empty. */
#define MSG_CLONE_PACK_FIELDS(F)                                               \
    F(RECORD(clone_ref), ref)                                                  \
    F(BOOL, leased) /* from the snapshot; TG_STALE if its lease has expired */ \
    F(UINT(version_t), after)                                                  \
    F(UINT(version_t), until)
MESSAGE_DECLARE(msg_clone_pack, MSG_CLONE_PACK_FIELDS);

/* ---- MSG_CLONE_IMAGES: participant to source ---- */

/* Reads the images of a key range that are visible at a version, in the format of a run. Errors:
 * TG_BEHIND (the chains differ), TG_EXPIRED, TG_CORRUPT. */
#define MSG_CLONE_IMAGES_FIELDS(F)                                                            \
    F(RECORD(clone_ref), ref)                                                                 \
    F(UINT(version_t), chain_version) /* at least `version` */                                \
    F(RAW(struct digest), chain)      /* the requester's, up to there */                      \
    F(UINT(version_t), version)                                                               \
    F(BOOL, keyed)                                                                            \
    /* Unless keyed: only the rows of versions [first, last], and none of bulk versions. */   \
    F(UINT(version_t), first)                                                                 \
    F(UINT(version_t), last)                                                                  \
    F(RECORD(key_range), keys)                                                                \
    F(RANGE(uint32_t, 0, UINT16_MAX), block_rows)                                             \
    F(BUF(READ_POSITION_MAX), position)       /* from the previous response of any replica */ \
    F(ADDED(UINT(version_t)), clustered)      /* versions up to it do not count as bulk */    \
    F(ADDED(UINT(uint32_t)), loss_generation) /* the requester's */
MESSAGE_DECLARE(msg_clone_images, MSG_CLONE_IMAGES_FIELDS);

#define MSG_CLONE_IMAGES_REPLY_FIELDS(F)                                    \
    F(RECORD(rowset_meta), meta) /* of the blocks in the payload, if any */ \
    F(BOOL, done)                                                           \
    F(BUF(READ_POSITION_MAX), position)
MESSAGE_DECLARE(msg_clone_images_reply, MSG_CLONE_IMAGES_REPLY_FIELDS);

/* Whether a round's error says that it could not reach its source. */
static inline bool clone_source_is_silent(int err)
{
    return err == TG_TIMEOUT || err == TG_UNREACHABLE || err == TG_CLOSED;
}

/* Whether a clone's source serves this type of message. */
static inline bool message_is_for_clone_source(uint16_t type)
{
    return (type >= MSG_CLONE_LIST && type <= MSG_CLONE_IMAGES) || type == MSG_CLONE_LISTS ||
           type == MSG_CLONE_ROWSETS;
}

#endif
