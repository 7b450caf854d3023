/* SPDX-License-Identifier: Apache-2.0 */
/* Registered participants and their epochs (rule 13: stale participants are fenced). */
#ifndef TG_COORDINATOR_MACHINE_STATE_PARTICIPANTS_H
#define TG_COORDINATOR_MACHINE_STATE_PARTICIPANTS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/proto/msg_register.h"
#include "common/types/ids.h"

enum { PARTICIPANT_STARTS_KEPT = 8, PARTICIPANTS_DROPPED_KEPT = 64 };

struct participant_info {
    node_id node;
    uint64_t epoch; /* of the current registration */
    uint64_t nonce;
    uint64_t old_nonces[PARTICIPANT_STARTS_KEPT]; /* nonces of earlier starts, newest first */
    uint32_t old_nonce_count;
    char uuid[UUID_BYTES];
    char http[ADDRESS_BYTES];
    char public_http[ADDRESS_BYTES]; /* for clients; "" if they use http */
    bool public_https;
    char thrift[ADDRESS_BYTES]; /* for connectors; "" if the port is off */
    char rpc[ADDRESS_BYTES];
    char zone[NAME_BYTES];  /* "" if none is set */
    uint32_t feature_level; /* the highest that it supports */
    uint64_t registered_us;
    rowset_id lost_below; /* its seals of lower rowset ids are void after a rejoin */
    bool decommissioning; /* being decommissioned: its replicas are moving away */
};

struct participants {
    uint32_t count;
    struct participant_info list[NODES_MAX]; /* ascending node id */
    uint64_t next_epoch;
    uint64_t placement_cursor; /* round-robin position for the next table's replicas */
    node_id dropped_high;      /* highest dropped id; automatic ids start above it */
    uint32_t dropped_count;
    /* UUIDs of recently dropped participants, newest first, so that a delayed registration cannot
     * bring one back. */
    char dropped_uuids[PARTICIPANTS_DROPPED_KEPT][UUID_BYTES];
};

const struct participant_info *participants_find(const struct participants *participants,
                                                 node_id node);
/* The participant whose data directory has this uuid, or NULL. */
const struct participant_info *participants_find_uuid(const struct participants *participants,
                                                      const char *uuid);
/* The position of the node in the list, or -1. */
int participants_index(const struct participants *participants, node_id node);
/* Returns a number below NODES_MAX that is the same for all participants of a zone, and only for
 * them. */
uint8_t participants_zone(const struct participants *participants,
                          const struct participant_info *participant);
/* How likely two participants are to fail together: 0 if they share neither a zone nor a host. The
 * host of one without a zone is its zone. In a sum over the other replicas of a tablet, which is
 * below 16, one shared zone outweighs all shared hosts. */
uint8_t participants_closeness(const struct participant_info *a, const struct participant_info *b);
static inline bool closeness_shares_domain(uint8_t closeness)
{
    return closeness >= REPLICAS_MAX;
}
static inline bool closeness_shares_host(uint8_t closeness)
{
    return closeness % REPLICAS_MAX != 0;
}
/* Returns the participant's failure domain: its zone or, if it has none, its host. The number is the
 * position of the first participant in that domain, so it changes with the membership. */
uint8_t participants_domain(const struct participants *participants,
                            const struct participant_info *participant);
/* Counts participants that are not decommissioning, other than `except` (0: none). */
uint32_t participants_active(const struct participants *participants, node_id except);
/* True if `epoch` is the node's current registration. */
bool participants_is_current(const struct participants *participants, node_id node, uint64_t epoch);

/* True for the data directory of a recently dropped participant. */
bool participants_was_dropped(const struct participants *participants, const char *uuid);
/* Removes a participant permanently and remembers its UUID. */
void participants_remove(struct participants *participants, node_id node);

#endif
