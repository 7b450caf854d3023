/* SPDX-License-Identifier: Apache-2.0 */
/* Graceful shutdown. The drain hands leadership over, and serves clients until they have left
 * (common/http/http_probes.h). Then the ports close, then Raft, failing pending proposals, and
 * finally the remaining components. */
#include "common/base/log.h"
#include "coordinator/leader/health/feature_level.h"
#include "coordinator/leader/health/ready_check.h"
#include "coordinator/process/coordinator_parts.h"

static void rpc_closed(void *data)
{
    struct coordinator *c = data;

    log_info("coordinator", "stopped status=%d", c->status);
    loop_stop(c->loop);
}

/* Raft is closed and makes no more callbacks. */
static void close_rest(void *data)
{
    struct coordinator *c = data;

    leader_link_close(&c->link);
    rpc_network_close(&c->network);
    rpc_archive_close(c->archive_store);
    frontend_close(c->frontend);
    op_workers_close(c->core.dispatch.workers);
    discovery_close(c->discovery);
    coordinator_core_close(&c->core);
    if (c->rpc != NULL)
        rpc_server_close(c->rpc, rpc_closed, c);
    else
        rpc_closed(c);
}

static void close_raft(struct coordinator *c)
{
    c->handlers.phase = STATUS_DISCOVERING; /* redirect further requests */
    c->handlers.describe = NULL;            /* and stop reporting a status */
    watchdog_close(c->watchdog);
    loop_timer_close(c->tick);
    loop_timer_close(c->transfer_timer);
    user_sync_stop(&c->user_sync);
    /* A retried call would be dispatched locally, to the components freed below. */
    if (c->link.client != NULL)
        leader_client_shutdown(c->link.client);
    rpc_archive_shutdown(c->archive_store);
    op_workers_stop(c->core.dispatch.workers);
    coordinator_core_stop(&c->core);
    if (c->raft != NULL)
        raft_node_close(c->raft, close_rest, c);
    else
        close_rest(c);
}

static void step_done(struct coordinator *c)
{
    if (--c->stop_pending == 0 && c->stopping)
        close_raft(c);
}

static void server_closed(void *data)
{
    step_done(data);
}

/* Runs when the transfer finishes or times out, whichever is first. If the other coordinators are
 * also stopping, there may be none to take over. */
static void finish_transfer(struct coordinator *c)
{
    if (!c->transferring)
        return;
    c->transferring = false;
    loop_timer_stop(c->transfer_timer);
    step_done(c);
}

/* Keep running briefly: the new leader needs a majority for its first entries, and may not have
 * noticed yet that its connection to a third coordinator is broken. */
static void on_transferred(void *data, int err)
{
    struct coordinator *c = data;

    if (err != 0) {
        finish_transfer(c);
    } else if (c->transferring) {
        log_info("coordinator", "leadership_handed_over");
        c->transferred = true;
        loop_timer_start(c->transfer_timer, COORDINATOR_LINGER_MS, 0);
    }
}

static void on_transfer_timer(void *data)
{
    struct coordinator *c = data;

    if (!c->transferred)
        log_warn("coordinator", "leadership_transfer_timed_out");
    finish_transfer(c);
}

/* The last coordinator to stop would otherwise wait for a transfer to time out. */
static bool reaches_a_peer(const struct coordinator *c)
{
    const struct rpc_pool *pool = &c->network.pools[NETWORK_COORDINATOR];

    for (unsigned i = 0; i < pool->count; i++)
        if (pool->nodes[i].node != c->id && rpc_client_connected(pool->nodes[i].client))
            return true;
    return false;
}

static void start_transfer(struct coordinator *c)
{
    if (c->transferring || c->handlers.phase != STATUS_SERVING || !reaches_a_peer(c))
        return;
    if (c->transfer_timer == NULL)
        c->transfer_timer = loop_timer_open(c->loop, on_transfer_timer, c);
    c->transferring = true;
    c->transferred = false;
    c->stop_pending++;
    loop_timer_start(c->transfer_timer, COORDINATOR_TRANSFER_MS, 0);
    raft_node_transfer(c->raft, on_transferred, c);
}

void coordinator_stop(struct coordinator *c, int status)
{
    if (c->stopping)
        return;
    c->stopping = true;
    c->status = status;
    c->stop_pending++;
    http_probes_close(&c->probes);
    if (c->probes.server != NULL) {
        c->stop_pending++;
        http_server_close(c->probes.server, COORDINATOR_HTTP_GRACE_MS, server_closed, c);
    }
    if (c->mysql != NULL) {
        c->stop_pending++;
        mysql_server_close(c->mysql, COORDINATOR_HTTP_GRACE_MS, server_closed, c);
    }
    start_transfer(c);
    step_done(c);
}

/* ---- readiness and the drain ---- */

void coordinator_check_readiness(struct coordinator *c)
{
    const struct consensus *consensus = c->core.dispatch.consensus;
    const struct coordinator_view view = {.self = c->core.dispatch.self,
                                          .leader = consensus->ops->leader(consensus),
                                          .is_leader = consensus_is_leader(consensus),
                                          .applied_index = consensus->ops->applied_index(consensus),
                                          .has_old_log = consensus->log_check == LOG_OLD,
                                          .disk = c->core.dispatch.disk,
                                          .state = consensus_state(consensus),
                                          .peers = &c->core.peers.table,
                                          .now_us = clock_monotonic_us(clock_system())};

    readiness_record(&c->readiness, ready_check_coordinator(&view), loop_now_ms(c->loop));
}

static const char *why_unready(void *data)
{
    struct coordinator *c = data;
    const char *stalled = watchdog_why_unready(c->watchdog);

    coordinator_check_readiness(c);
    if (c->core.dispatch.is_cut_off)
        return LEADER_CUT_OFF;
    return stalled != NULL ? stalled : readiness_reason(&c->readiness, "", loop_now_ms(c->loop));
}

static bool is_alone(void *data)
{
    const struct coordinator *c = data;

    return ready_check_is_alone(consensus_state(c->core.dispatch.consensus));
}

/* Also hands leadership over, again if an election has returned it. */
static bool is_busy(void *data)
{
    struct coordinator *c = data;
    const uint64_t now_ms = loop_now_ms(c->loop);
    const uint64_t quiet_ms = is_alone(c) ? 0 : DRAIN_QUIET_MS;

    if (consensus_is_leader(c->core.dispatch.consensus) && now_ms >= c->transfer_due_ms) {
        c->transfer_due_ms = now_ms + 2 * (uint64_t)COORDINATOR_TRANSFER_MS;
        start_transfer(c);
    }
    if (c->mysql != NULL && now_ms >= c->probes.drain.began_ms + DRAIN_ACCEPT_MS)
        mysql_server_drain(c->mysql);
    return c->transferring || (c->mysql != NULL && mysql_server_is_busy(c->mysql, quiet_ms));
}

static void on_drained(void *data)
{
    coordinator_stop(data, 0);
}

static uint32_t supported_level(void *data)
{
    const struct coordinator *c = data;
    const struct consensus *consensus = c->core.dispatch.consensus;

    return consensus != NULL
               ? feature_level_of_participants(consensus_state(consensus), FEATURE_LEVEL_MAX)
               : FEATURE_LEVEL_MAX;
}

void coordinator_init_probes(struct coordinator *c)
{
    c->readiness.grace_ms = READINESS_GRACE_MS;
    c->probes = (struct http_probes){.why_unready = why_unready,
                                     .is_busy = is_busy,
                                     .is_alone = is_alone,
                                     .drained = on_drained,
                                     .supported_level = supported_level,
                                     .data = c};
}

void coordinator_stop_on_signal(void *data)
{
    struct coordinator *c = data;

    log_info("coordinator", "stopping");
    if (c->stopping)
        return;
    c->core.dispatch.is_stopping = true;
    http_probes_drain(&c->probes, c->options->drain_s * 1000);
}
