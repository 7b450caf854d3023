/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_STATUS: a coordinator reports its identity, the leader it knows and its progress. */
#ifndef TG_COMMON_PROTO_MSG_STATUS_H
#define TG_COMMON_PROTO_MSG_STATUS_H

#include "common/proto/msg_register.h"
#include "common/types/ids.h"

/* Startup phase. In a response, all but STATUS_SERVING imply an empty data directory. */
enum status_phase {
    STATUS_SERVING = 0,     /* running Raft */
    STATUS_DISCOVERING = 1, /* starting or stopping */
    STATUS_READY = 2,       /* no longer used */
    STATUS_JOINING = 3      /* waiting for an id */
};

/* Free space on the disk that holds the Raft log. */
enum status_disk {
    STATUS_DISK_OK = 0,
    STATUS_DISK_LOW = 1, /* only the reserve is left (rule 19: new work needs disk space) */
    STATUS_DISK_FULL = 2
};

#define COORDINATOR_INFO_FIELDS(F)                                 \
    F(UINT(uint64_t), id)                                          \
    F(RANGE(uint32_t, 0, 3), status) /* enum coordinator_status */ \
    F(CHARS(ADDRESS_BYTES), raft)                                  \
    F(CHARS(ADDRESS_BYTES), rpc)                                   \
    F(CHARS(ADDRESS_BYTES), http)
RECORD_DECLARE(coordinator_info, COORDINATOR_INFO_FIELDS);

#define COORDINATOR_INFOS_FIELDS(F)                                                    \
    F(UINT(uint64_t), next_id) /* lower ids missing from the list have been dropped */ \
    F(ARRAY(RECORD(coordinator_info), count, COORDINATORS_MAX), list)
RECORD_DECLARE(coordinator_infos, COORDINATOR_INFOS_FIELDS);

/* The coordinators of a cluster. Only the list of its initial members has nonces (rule 30: an empty
 * node neither votes nor forms a second cluster). */
#define MEMBER_LIST_FIELDS(F)                                                                  \
    F(UINT(uint64_t), bootstrap_id) /* tells apart clusters with the same ids and addresses */ \
    F(RECORD(coordinator_infos), members)                                                      \
    F(ARRAY(UINT(uint64_t), count, COORDINATORS_MAX), nonces) /* of their data directories */
RECORD_DECLARE(member_list, MEMBER_LIST_FIELDS);

/* A coordinator pings every other node once per round. */
enum {
    LINK_ROUND_MS = 250,
    LINK_UP_ROUNDS = 2,   /* a link is up if it has been silent for no more */
    LINK_DOWN_ROUNDS = 8, /* and down after this many */
    LINKS_MAX = COORDINATORS_MAX + NODES_MAX
};

/* In the masks, bit 0 is the latest round. `low_us` and `late` leave out the time for which the
 * coordinator was busy. */
#define LINK_REPORT_FIELDS(F)                                                          \
    F(BOOL, to_participant)                                                            \
    F(UINT(uint64_t), id)                                                              \
    F(UINT(uint8_t), silent)   /* rounds since the last response */                    \
    F(UINT(uint32_t), low_us)  /* the shortest recent round trip */                    \
    F(UINT(uint32_t), high_us) /* the second longest; 0 if unknown */                  \
    F(UINT(uint32_t), late)    /* rounds in which a ping took far longer than usual */ \
    F(UINT(uint32_t), uneven)  /* those in which it took somewhat longer, or is unknown */
RECORD_DECLARE(link_report, LINK_REPORT_FIELDS);

/* What a coordinator measures of its own disk and links. 0 stands for unknown. */
#define VITALS_FIELDS(F)                                                           \
    F(UINT(uint32_t), sync_us)            /* of a recent write to the Raft log */  \
    F(UINT(uint32_t), stalled_ms)         /* the age of the oldest running one */  \
    F(UINT(uint32_t), round_trip_us)      /* the median over its links */          \
    F(UINT(uint16_t), hand_over_pause_ms) /* until a leader may hand over again */ \
    F(ARRAY(RECORD(link_report), link_count, LINKS_MAX), links)
RECORD_DECLARE(vitals, VITALS_FIELDS);

/* Returns NULL if there is no such link. */
static inline const struct link_report *vitals_link(const struct vitals *vitals,
                                                    bool to_participant, uint64_t id)
{
    for (uint32_t i = 0; i < vitals->link_count; i++)
        if (vitals->links[i].id == id && vitals->links[i].to_participant == to_participant)
            return &vitals->links[i];
    return NULL;
}

static inline bool link_is_up(const struct link_report *link)
{
    return link != NULL && link->high_us != 0 && link->silent <= LINK_UP_ROUNDS;
}

/* The last hash of a coordinator's replicated state. All zero if it has begun none since it started, or
 * since it restored a snapshot. */
enum { STATE_REPORT_BUILD_ID_BYTES = 65 };
#define STATE_REPORT_FIELDS(F)                                                                \
    F(UINT(uint64_t), index)                        /* of the last log entry in that state */ \
    F(CHARS(STATE_REPORT_BUILD_ID_BYTES), build_id) /* see crash_build_id */                  \
    F(BOOL, is_running)                                                                       \
    F(UINT(uint64_t), hash) /* see state_hash; 0 until it is known, and after a failure */
RECORD_DECLARE(state_report, STATE_REPORT_FIELDS);

/* Who asks. The request may also be empty. */
#define MSG_STATUS_FIELDS(F)                                                   \
    F(CHARS(UUID_BYTES), cluster_uuid) /* "" if it knows none */               \
    F(CHARS(ADDRESS_BYTES), rpc)       /* of a coordinator that is a member */ \
    F(UINT(uint64_t), nonce)           /* of a coordinator that has no id yet */
MESSAGE_DECLARE(msg_status, MSG_STATUS_FIELDS);

/* A coordinator that has no id yet is STATUS_JOINING, and lists only itself in `coordinators`. */
#define MSG_STATUS_REPLY_FIELDS(F)                                                                 \
    F(UINT(uint64_t), coordinator)      /* Raft id of the sender */                                \
    F(UINT(uint64_t), leader)           /* 0 if unknown */                                         \
    F(CHARS(ADDRESS_BYTES), leader_rpc) /* "" if unknown */                                        \
    F(CHARS(ADDRESS_BYTES), leader_http)                                                           \
    F(CHARS(UUID_BYTES), cluster_uuid) /* "" until the cluster is formed */                        \
    F(UINT(uint64_t), term)                                                                        \
    F(UINT(uint64_t), applied_index)                                                               \
    F(UINT(uint64_t), last_timestamp_us)                                                           \
    F(RANGE(enum status_phase, 0, STATUS_JOINING), phase)                                          \
    F(BOOL, in_cluster)        /* belongs to a cluster but has not applied its uuid yet */         \
    F(UINT(uint64_t), nonce)   /* identifies the data directory while joining, else 0 */           \
    F(UINT(uint64_t), wall_us) /* the sender's clock */                                            \
    F(RANGE(enum status_disk, 0, STATUS_DISK_FULL), disk)                                          \
    F(UINT(uint64_t), disk_free_bytes)                                                             \
    F(RECORD(coordinator_infos), coordinators) /* as applied by the sender */                      \
    F(ADDED(UINT(uint16_t)), mysql_port)                                                           \
    F(ADDED(UINT(uint32_t)), feature_level)   /* the highest that the sender accepts */            \
    F(ADDED(UINT(uint32_t)), alarms)          /* see common/base/alarms.h */                       \
    F(ADDED(RANGE(uint8_t, 0, 2)), log_check) /* enum consensus_log */                             \
    F(ADDED(CHARS(PROGRAM_VERSION_BYTES)), program_version)                                        \
    F(ADDED(UINT(uint64_t)), bootstrap_id)         /* 0 if it was formed with configured ids */    \
    F(ADDED(UINT(uint64_t)), list_hash)            /* without an id: of its coordinators option */ \
    F(ADDED(RECORD(member_list)), initial_members) /* if the request has the nonce of one */       \
    F(ADDED(RECORD(log_point)), applied)                                                           \
    F(ADDED(UINT(uint64_t)), gaps_hash) /* of the log's gaps up to that point */                   \
    F(ADDED(BOOL), is_stopping)                                                                    \
    /* From a leader: itself and the voters that it reaches. */                                    \
    F(ADDED(ARRAY(UINT(uint64_t), voter_count, COORDINATORS_MAX)), voters)                         \
    F(ADDED(RECORD(coordinator_info)), own) /* the addresses that a member advertises */           \
    F(ADDED(RECORD(vitals)), vitals)                                                               \
    F(ADDED(CHARS(NAME_BYTES)), zone) /* "" if none is set */                                      \
    F(ADDED(RECORD(activity_report)), activities)                                                  \
    F(ADDED(RECORD(state_report)), state_report)
MESSAGE_DECLARE(msg_status_reply, MSG_STATUS_REPLY_FIELDS);

#endif
