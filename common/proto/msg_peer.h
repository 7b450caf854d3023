/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_PING, and the parts of heartbeats that concern slow participants. See "Slow participants" in
 * docs/internals/transactions.md. */
#ifndef TG_COMMON_PROTO_MSG_PEER_H
#define TG_COMMON_PROTO_MSG_PEER_H

#include "common/base/latency.h"
#include "common/proto/message.h"
#include "common/types/ids.h"

/* Why the leader holds a participant to be slow. If several apply, the first is reported. */
enum slow_cause {
    SLOW_NONE = 0,
    SLOW_DISK_STALLED = 1,
    SLOW_LINK_DOWN = 2,
    SLOW_DISK = 3,
    SLOW_LINK = 4,
    SLOW_PAUSES = 5, /* of the process or its links; packet loss looks the same */
    SLOW_DISK_PAUSES = 6,
    SLOW_WRITES = 7,
    SLOW_CAUSES
};

enum { LATE_WRITE_US = 50 * 1000 }; /* a replica that is less far behind the others is on time */

/* A payload is ignored. Errors: TG_FENCED from another node. */
#define MSG_PING_FIELDS(F) \
    F(UINT(node_id), node) \
    F(BOOL, reaches_leader) /* the sender does, if it is a participant */
MESSAGE_DECLARE(msg_ping, MSG_PING_FIELDS);

/* The response. */
#define DISK_TIMES_FIELDS(F)                                                       \
    F(UINT(uint64_t), sync_us)   /* of recent small writes; 0 if there was none */ \
    F(UINT(uint64_t), oldest_us) /* the age of the oldest running sync */          \
    F(UINT(uint64_t), small_us)  /* its recent peak during small writes */         \
    F(UINT(uint64_t), large_us)  /* and during large ones */
MESSAGE_DECLARE(disk_times, DISK_TIMES_FIELDS);

/* The time with which other disks are compared. Large writes weigh more, because among saturated disks
 * the whole queue gathers at whichever is slightly slower. */
static inline uint64_t disk_times_usual(const struct disk_times *disk)
{
    return disk->sync_us + disk->oldest_us / 2 + 5 * disk->large_us;
}

static inline bool disk_times_is_stalled(const struct disk_times *disk, uint64_t usual_us)
{
    return disk->oldest_us >= LATENCY_SILENT_US && latency_is_outlier(disk->oldest_us, usual_us, 0);
}

/* What one participant has measured of another. */
#define PEER_REPORT_FIELDS(F)                                                            \
    F(UINT(node_id), node)                                                               \
    F(UINT(uint8_t), cause)    /* the last verdict that it was told, for a new leader */ \
    F(BOOL, was_written)       /* recently */                                            \
    F(UINT(uint64_t), late_us) /* how far that write was behind the other replicas */    \
    F(UINT(uint64_t), round_trip_us)                                                     \
    F(UINT(uint64_t), silent_us)                                                         \
    F(UINT(uint64_t), pause_us) /* the recent peak of the wait for a ping */
RECORD_DECLARE(peer_report, PEER_REPORT_FIELDS);

#define NODE_EVIDENCE_FIELDS(F)                                      \
    F(UINT(uint64_t), busy_us) /* how late its timers usually run */ \
    F(RECORD(disk_times), disk)                                      \
    F(ARRAY(RECORD(peer_report), count, NODES_MAX), peers) /* includes the node itself */
RECORD_DECLARE(node_evidence, NODE_EVIDENCE_FIELDS);

#define PARTICIPANT_VERDICT_FIELDS(F)                      \
    F(UINT(node_id), node)                                 \
    F(CHARS(ADDRESS_BYTES), rpc)                           \
    F(UINT(uint8_t), cause)          /* enum slow_cause */ \
    F(ADDED(UINT(uint16_t)), domain) /* 1 + participants_domain(); 0 if the leader does not say */
RECORD_DECLARE(participant_verdict, PARTICIPANT_VERDICT_FIELDS);

#endif
