/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the replicated states of the coordinators, which only a bug or faulty memory makes differ.
 *
 * The leader proposes COMMAND_HASH_STATE. Each coordinator hashes its state at that entry
 * (consensus/state_hasher.h), reports the hash in MSG_STATUS, and judges all the hashes
 * (leader/health/state_verdict.h). A verdict changes no state, and erases nothing. */
#include <inttypes.h>

#include "common/base/log.h"
#include "coordinator/core/core_parts.h"
#include "coordinator/leader/health/state_verdict.h"

/* The pause after a request lets the coordinators poll each other. It grows with the state, so that a
 * coordinator that keeps restarting cannot keep the others hashing. */
enum { PERIOD_MS = 250, PAUSE_MS_MIN = 2 * PEER_POLL_MS, PAUSE_STATE_BYTES_PER_MS = 8192 };

/* ---- requesting hashes ---- */

struct state_hash_daemon {
    struct daemon base;
    uint64_t not_before_ms; /* monotonic */
};

static void request_hashes(struct daemon *daemon)
{
    struct state_hash_daemon *d = (struct state_hash_daemon *)daemon;
    const struct daemon_context *context = daemon->context;
    const struct state *state = daemon_state(daemon);
    const uint64_t interval_ms = context->options.state_compare_interval_ms;
    const uint64_t now_us = clock_monotonic_us(context->clock);

    if (interval_ms == 0 || state->coordinators.count < 2 ||
        !state_has(state, FEATURE_STATE_HASHES))
        return;
    if (daemon->calls != NULL || daemon_now_ms(daemon) < d->not_before_ms ||
        state_verdict_awaits_hash(context->peers, now_us))
        return;
    const bool is_due = daemon_elapsed_ms(daemon) >= state->hash_request.elapsed_ms + interval_ms;
    if (!is_due && !state_verdict_needs_hashes(context->peers, now_us))
        return;
    const struct command command = {.type = COMMAND_HASH_STATE, .hash_state.leader = context->self};
    daemon_propose(daemon, &command, NULL, DAEMON_NO_ARG);
    d->not_before_ms =
        daemon_now_ms(daemon) + PAUSE_MS_MIN + state_bytes(state) / PAUSE_STATE_BYTES_PER_MS;
}

const struct daemon_type state_hash_daemon = {.name = "state_hash",
                                              .quarantine_effect =
                                                  "the states of the coordinators are not compared",
                                              .size = sizeof(struct state_hash_daemon),
                                              .period_ms = PERIOD_MS,
                                              .run = request_hashes};

/* ---- judging them ---- */

static void log_verdict(uint64_t id, enum state_verdict verdict, const struct state_report *report)
{
    if (verdict == STATE_AGREED)
        log_info("coordinator", "state_agrees id=%" PRIu64 " index=%" PRIu64, id, report->index);
    else
        log_error("coordinator",
                  "state_differs id=%" PRIu64 " from=%s index=%" PRIu64 " hash=%016" PRIx64
                  " build_id=%s hint=\"see 'Coordinators differ' in docs/operate/runbook.md\"",
                  id, verdict == STATE_OUTVOTED ? "majority" : "another", report->index,
                  report->hash, report->build_id);
}

void state_comparison_tick(struct coordinator_core *core)
{
    struct consensus *consensus = core->env.consensus;
    struct peer_table *peers = &core->peers.table;
    const uint64_t now_us = clock_monotonic_us(core->env.clock);

    peers->own.state_report = consensus->state_report;
    peers->own.applied_index = consensus->ops->applied_index(consensus);
    consensus->outvoted_count = 0;
    for (uint32_t i = 0; i <= peers->count; i++) {
        struct peer_status *peer = i < peers->count ? &peers->list[i] : &peers->own;
        const enum state_verdict verdict = state_verdict_judge(peers, peer, now_us);

        if (verdict != peer->state_verdict)
            log_verdict(i < peers->count ? peer->id : peers->self, verdict, &peer->state_report);
        peer->state_verdict = verdict;
        if (verdict == STATE_OUTVOTED && peer != &peers->own)
            consensus->outvoted[consensus->outvoted_count++] = peer->id;
    }
}
