/* SPDX-License-Identifier: Apache-2.0 */
/* Registers this participant with the cluster, then sends heartbeats.
 *
 * Each registration presents the last accepted nonce and a new one, which lets the leader fence a
 * stale copy of the data directory (docs/internals/transactions.md, rule 13: stale participants are
 * fenced):
 *
 * 1. If a previous run left a pending nonce, repeat that registration first.
 * 2. Generate a nonce and save it as pending.
 * 3. Register, then save the nonce as accepted. */
#ifndef TG_PARTICIPANT_LINK_REGISTRATION_H
#define TG_PARTICIPANT_LINK_REGISTRATION_H

#include "common/base/random.h"
#include "common/leader/leader_client.h"
#include "common/net/loop.h"
#include "common/proto/msg_register.h"
#include "participant/link/node_identity.h"

/* The node's persistent identity. */
struct registration_record {
    char node_uuid[UUID_BYTES];
    char cluster_uuid[UUID_BYTES];
    node_id node;
    uint64_t epoch;
    uint64_t nonce;         /* accepted */
    uint64_t pending_nonce; /* possibly sent, not acknowledged */
    struct log_point point; /* of the accepted registration */
};

struct registration_hooks {
    /* Makes the record durable. Runs on a worker thread. Retried if it returns an error. */
    int (*save)(void *data, const struct registration_record *record);
    /* The node is registered and may serve requests. Runs on the loop. */
    void (*joined)(void *data);
    /* Fills in a heartbeat, except for node and epoch. Runs on a worker thread. */
    int (*fill)(void *data, struct msg_heartbeat *message);
    /* Handles a heartbeat response and takes ownership of it. Runs on the loop. */
    void (*on_heartbeat_reply)(void *data, struct msg_heartbeat_reply *reply);
    /* The leader has fenced or rejected this node, which must exit. Runs once, on the loop. */
    void (*fenced)(void *data, int err, const char *message);
    void *data;
};

struct registration_options {
    node_id wanted; /* 0 = any */
    char http[ADDRESS_BYTES];
    char public_http[ADDRESS_BYTES]; /* for clients; "" if they use http */
    bool public_https;
    char thrift[ADDRESS_BYTES]; /* for connectors; "" if the port is off */
    char rpc[ADDRESS_BYTES];
    char zone[NAME_BYTES];
    uint64_t heartbeat_ms;
    struct log_points seen;
    bool rejoin; /* reclaim the node id with an empty or stale directory; replicas are reverified */
};

struct registration;

/* record is the saved identity; a node_uuid is generated if it has none. *identity is set once the
 * node is registered. */
struct registration *registration_open(struct loop *loop, struct leader_client *coordinators,
                                       const struct registration_options *options,
                                       const struct registration_record *record,
                                       const struct registration_hooks *hooks,
                                       struct random_source *random,
                                       struct node_identity *identity);
/* Starts registering. Loop only. */
void registration_start(struct registration *registration);
/* NULL if the node is ready, or else the reason, which is valid for this turn. Loop only. */
const char *registration_why_unready(const struct registration *registration);
/* Tells the leader that the node is stopping, so that new work goes elsewhere. Loop only. */
void registration_drain(struct registration *registration);
/* After that, true until the leader says that the node may stop, or has not responded for a few
 * seconds. Loop only. */
bool registration_is_needed(const struct registration *registration);
/* What the leader has last said since registration_drain; see struct drain. Loop only. */
bool registration_is_alone(const struct registration *registration);
/* Waits for the step in flight, then calls closed; no hook runs after that. Loop only. */
void registration_close(struct registration *registration, void (*closed)(void *data), void *data);

#endif
