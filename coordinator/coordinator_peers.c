/* SPDX-License-Identifier: Apache-2.0 */
/* Maintains the list of peer coordinators. It comes from the options at first and from the
 * replicated membership later.
 *
 * When a coordinator moves, its configured and replicated addresses differ, and either may be the
 * stale one: the options after set-address, the membership before it. Both are therefore tried. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "coordinator/coordinator_parts.h"

enum { ADDRESS_WARNING_INTERVAL_MS = 60000 };

int coordinator_peers_init(struct coordinator *c, struct tg_errmsg *msg)
{
    struct dispatch *dispatch = &c->dispatch;
    int err = coordinator_options_addresses(c->options, c->addresses, &c->address_count, msg);

    if (err != 0)
        return err;
    dispatch->self = c->options->coordinator_id;
    dispatch->peer_count = c->address_count;
    for (uint32_t i = 0; i < c->address_count; i++) {
        const struct coordinator_address *address = &c->addresses[i];
        struct dispatch_peer *peer = &dispatch->peers[i];

        peer->id = address->id;
        memcpy(peer->rpc, address->rpc, sizeof peer->rpc);
        memcpy(peer->http, address->http, sizeof peer->http);
        if (address->id == dispatch->self)
            c->own = address;
    }
    return 0;
}

static const struct coordinator_address *find_address(const struct coordinator *c, uint64_t id)
{
    for (uint32_t i = 0; i < c->address_count; i++)
        if (c->addresses[i].id == id)
            return &c->addresses[i];
    return NULL;
}

static void info_of_address(const struct coordinator_address *address,
                            struct coordinator_info *info)
{
    info->id = address->id;
    memcpy(info->raft, address->raft, sizeof info->raft);
    memcpy(info->rpc, address->rpc, sizeof info->rpc);
    memcpy(info->http, address->http, sizeof info->http);
}

static bool contains(const struct coordinator_infos *infos, uint64_t id)
{
    for (uint32_t i = 0; i < infos->count; i++)
        if (infos->list[i].id == id)
            return true;
    return false;
}

/* The replicated membership, plus configured ids that it has not assigned yet. */
static void collect_peers(const struct coordinator *c, struct coordinator_infos *infos)
{
    const struct coordinators *coordinators = &consensus_state(c->dispatch.consensus)->coordinators;

    members_infos(coordinators, infos);
    if (infos->count == 0)
        *infos = c->known;
    for (uint32_t i = 0; i < c->address_count && infos->count < COORDINATORS_MAX; i++)
        if (c->addresses[i].id >= infos->next_id && !contains(infos, c->addresses[i].id))
            info_of_address(&c->addresses[i], &infos->list[infos->count++]);
}

static void set_rpc_peers(struct coordinator *c)
{
    struct dispatch *dispatch = &c->dispatch;
    struct coordinator_infos infos;

    collect_peers(c, &infos);
    dispatch->peer_count = infos.count;
    for (uint32_t i = 0; i < infos.count; i++) {
        struct coordinator_info *info = &infos.list[i];
        const struct coordinator_address *address = find_address(c, info->id);

        if (address != NULL && !c->use_replicated[address - c->addresses] &&
            strcmp(address->rpc, info->rpc) != 0)
            info_of_address(address, info);
        dispatch->peers[i].id = info->id;
        memcpy(dispatch->peers[i].rpc, info->rpc, sizeof dispatch->peers[i].rpc);
        memcpy(dispatch->peers[i].http, info->http, sizeof dispatch->peers[i].http);
    }
    peer_watch_set(c->peer_watch, &infos);
}

static void set_peers(struct coordinator *c)
{
    struct raft_node_server servers[2 * COORDINATORS_MAX];
    struct coordinator_infos infos;
    uint32_t count = 0;

    collect_peers(c, &infos);
    for (uint32_t i = 0; i < infos.count; i++) {
        const struct coordinator_address *address = find_address(c, infos.list[i].id);

        if (address != NULL) {
            servers[count].id = address->id;
            memcpy(servers[count++].address, address->raft, ADDRESS_BYTES);
        }
        servers[count].id = infos.list[i].id;
        memcpy(servers[count++].address, infos.list[i].raft, ADDRESS_BYTES);
    }
    raft_node_set_servers(c->raft, servers, count, infos.next_id);
    set_rpc_peers(c);
}

static void warn_mismatch(const struct coordinator_address *configured,
                          const struct coordinator_record *record)
{
    log_warn("coordinator",
             "address_mismatch id=%" PRIu64
             " reason=\"the coordinators option differs from the replicated address; correct the "
             "option, or run: tidegate coordinator set-address %" PRIu64
             "=%s:%u:%u\" replicated=%s:%u:%u",
             record->id, record->id, configured->raft, port_of(configured->rpc),
             port_of(configured->http), record->raft, port_of(record->rpc), port_of(record->http));
}

void coordinator_peers_check(struct coordinator *c)
{
    uint64_t now_us = clock_monotonic_us(clock_system());
    uint64_t now_ms = now_us / 1000;
    bool warn = now_ms >= c->address_warning_ms;

    if (c->stopping || now_ms < c->address_check_ms)
        return;
    c->address_check_ms = now_ms + PEER_ALIVE_MS;
    for (uint32_t i = 0; i < c->address_count; i++) {
        const struct coordinator_address *address = &c->addresses[i];
        const struct coordinator_record *record =
            coordinators_find(&consensus_state(c->dispatch.consensus)->coordinators, address->id);

        if (record == NULL || coordinator_is_at(record, address->raft, address->rpc, address->http))
            continue;
        if (warn) {
            warn_mismatch(address, record);
            c->address_warning_ms = now_ms + ADDRESS_WARNING_INTERVAL_MS;
        }
        if (address != c->own &&
            !peer_table_is_alive(peer_watch_table(c->peer_watch), address->id, now_us)) {
            c->use_replicated[i] = !c->use_replicated[i];
            set_rpc_peers(c);
        }
    }
}

/* Shuts down after this coordinator has been removed from the cluster. */
static void leave(struct coordinator *c)
{
    if (c->stopping)
        return;
    log_warn("coordinator", "removed id=%" PRIu64 " reason=%s", c->dispatch.self,
             log_quote("no longer a member of the cluster; shutting down"));
    coordinator_stop(c, 0);
}

/* A removed member may never receive the log entry that removed it. Ids are not reused, so an id
 * below a peer's next_id that is missing from its list has been removed. */
static void on_peer_status(void *data, const struct msg_status_reply *status)
{
    struct coordinator *c = data;

    if (c->dispatch.self < status->coordinators.next_id &&
        !contains(&status->coordinators, c->dispatch.self))
        leave(c);
}

void coordinator_peers_refresh(struct coordinator *c)
{
    const struct coordinators *coordinators = &consensus_state(c->dispatch.consensus)->coordinators;

    if (coordinators->changes == c->peers_seen)
        return;
    c->peers_seen = coordinators->changes;
    log_info("coordinator", "coordinators count=%u next_id=%" PRIu64, coordinators->count,
             coordinators->next_id);
    if (coordinators_was_removed(coordinators, c->dispatch.self))
        leave(c);
    else
        set_peers(c);
}

int coordinator_peers_open(struct coordinator *c, struct tg_errmsg *msg)
{
    struct clock *clock = clock_system();
    struct consensus *consensus = raft_node_consensus(c->raft);
    struct coordinator_infos founders = {0};

    for (uint32_t i = 0; i < c->address_count; i++)
        info_of_address(&c->addresses[i], &founders.list[founders.count++]);
    int err = peer_watch_open(c->loop, c->options->cluster_secret, clock, c->dispatch.self,
                              on_peer_status, c, &c->peer_watch, msg);
    if (err == 0)
        err = members_daemon_open(consensus, clock, c->dispatch.self, &founders, &c->members);
    if (err == 0)
        err = members_calls_open(c->loop, consensus, clock, c->options->cluster_secret,
                                 c->dispatch.self, peer_watch_table(c->peer_watch),
                                 &c->dispatch.members, msg);
    c->dispatch.consensus = consensus;
    c->dispatch.clock = clock;
    if (err == 0)
        set_peers(c);
    return err;
}

/* ---- callbacks for Raft ---- */

static bool is_voter(const struct coordinator *c, uint64_t id)
{
    const struct coordinator_record *record =
        coordinators_find(&consensus_state(c->dispatch.consensus)->coordinators, id);

    return record == NULL || record->status == COORDINATOR_VOTING;
}

static enum consensus_clock clock_state(void *data, uint64_t wall_us, uint64_t monotonic_us)
{
    const struct coordinator *c = data;

    if (c->peer_watch == NULL)
        return CONSENSUS_CLOCK_UNKNOWN;
    switch (peer_table_check_clock(peer_watch_table(c->peer_watch), wall_us, monotonic_us)) {
    case PEER_CLOCK_AHEAD:
        return CONSENSUS_CLOCK_AHEAD;
    case PEER_CLOCK_UNKNOWN:
        return CONSENSUS_CLOCK_UNKNOWN;
    case PEER_CLOCK_OK:
        break;
    }
    return CONSENSUS_CLOCK_OK;
}

static bool peer_can_lead(void *data, uint64_t id)
{
    const struct coordinator *c = data;
    struct clock *clock = clock_system();

    return c->peer_watch == NULL ||
           peer_table_can_lead(peer_watch_table(c->peer_watch), id, clock_wall_us(clock),
                               clock_monotonic_us(clock));
}

static bool all_peers_have_space(void *data)
{
    const struct coordinator *c = data;

    return c->peer_watch == NULL ||
           peer_table_find_low_disk(peer_watch_table(c->peer_watch),
                                    clock_monotonic_us(clock_system())) == NULL;
}

static bool any_peer_can_lead(void *data)
{
    const struct coordinator *c = data;

    for (uint32_t i = 0; i < c->dispatch.peer_count; i++)
        if (c->dispatch.peers[i].id != c->dispatch.self && is_voter(c, c->dispatch.peers[i].id) &&
            c->peer_watch != NULL && peer_can_lead(data, c->dispatch.peers[i].id))
            return true;
    return false;
}

void coordinator_peers_set_callbacks(struct coordinator *c, struct raft_node_options *options)
{
    options->clock_state = clock_state;
    options->can_lead = peer_can_lead;
    options->peers_have_space = all_peers_have_space;
    options->has_successor = any_peer_can_lead;
    options->peers_data = c;
}
