/* SPDX-License-Identifier: Apache-2.0 */
/* Registered participants and their epochs (rule 13). */
#ifndef TG_COORDINATOR_STATE_PARTICIPANTS_H
#define TG_COORDINATOR_STATE_PARTICIPANTS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/proto/msg_member.h"
#include "common/types/ids.h"

enum { MEMBER_STARTS_KEPT = 8, MEMBERS_DROPPED_KEPT = 64 };

struct member {
    node_id node;
    uint64_t epoch; /* of the current registration */
    uint64_t nonce;
    uint64_t old_nonces[MEMBER_STARTS_KEPT]; /* nonces of earlier starts, newest first */
    uint32_t old_nonce_count;
    char uuid[UUID_BYTES];
    char http[ADDRESS_BYTES];
    char public_http[ADDRESS_BYTES]; /* for clients; "" if they use http */
    bool public_https;
    char thrift[ADDRESS_BYTES]; /* for connectors; "" if the port is off */
    char rpc[ADDRESS_BYTES];
    char zone[NAME_BYTES];  /* "" if it shares a zone with no other member */
    uint32_t feature_level; /* the highest that it supports */
    uint64_t registered_us;
    rowset_id lost_below; /* its seals of lower rowset ids are void after a rejoin */
    bool draining;        /* being decommissioned: its replicas are moving away */
};

struct members {
    uint32_t count;
    struct member list[NODES_MAX]; /* ascending node id */
    uint64_t next_epoch;
    uint64_t placement_cursor; /* round-robin position for the next table's replicas */
    node_id dropped_high;      /* highest dropped id; automatic ids start above it */
    uint32_t dropped_count;
    /* UUIDs of recently dropped participants, newest first, so that a delayed registration cannot
     * bring one back. */
    char dropped_uuids[MEMBERS_DROPPED_KEPT][UUID_BYTES];
};

const struct member *members_find(const struct members *members, node_id node);
/* The position of the node in the list, or -1. */
int members_index(const struct members *members, node_id node);
/* Returns a number below NODES_MAX that is the same for all members of a zone, and only for them. */
uint8_t members_zone(const struct members *members, const struct member *member);
/* Counts members that are not draining, other than `except` (0: none). */
uint32_t members_active(const struct members *members, node_id except);
/* True if `epoch` is the node's current registration. */
bool members_is_current(const struct members *members, node_id node, uint64_t epoch);

/* Removes a member permanently and remembers its UUID. */
void members_remove(struct members *members, node_id node);

#endif
