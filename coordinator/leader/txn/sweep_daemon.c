/* SPDX-License-Identifier: Apache-2.0 */
/* Proposes the aborts that txn_sweeper selects. In an idle cluster, it also lets load leases expire, and
 * the log record a clock that was set back. */
#include "coordinator/leader/txn/sweep_daemon.h"

#include <inttypes.h>

#include "common/base/log.h"
#include "coordinator/leader/txn/txn_sweeper.h"

static void on_aborted(struct daemon *daemon, const void *arg, int err,
                       const struct apply_result *result)
{
    (void)daemon, (void)arg;
    if (err == 0 && result->err == 0 && result->txn_state == TXN_ABORTED)
        log_info("sweeper", "aborted txn=%" PRIu64, result->txn);
}

static void run(struct daemon *daemon)
{
    const struct txn_sweeper_options options = {daemon->context->options.precommit_timeout_ms};
    struct txn_sweep sweep;

    if (daemon->calls != NULL)
        return;
    if (load_leases_have_expired(&daemon_state(daemon)->load_leases, daemon_elapsed_ms(daemon)) ||
        state_lacks_clock_change(daemon_state(daemon), clock_wall_us(daemon->context->clock)))
        daemon_barrier(daemon);
    txn_sweeper_plan(daemon_state(daemon), daemon->context->health, &options,
                     daemon_elapsed_ms(daemon), daemon_now_ms(daemon), &sweep);
    for (uint32_t i = 0; i < sweep.abort_count; i++) {
        const struct command command = txn_sweeper_command(daemon_state(daemon), &sweep.aborts[i]);

        log_info("sweeper", "abort txn=%" PRIu64 " reason=%s", sweep.aborts[i].txn,
                 log_quote(sweep.aborts[i].reason));
        daemon_propose(daemon, &command, on_aborted, DAEMON_NO_ARG);
    }
    txn_sweep_close(&sweep);
}

const struct daemon_type sweep_daemon = {
    .size = sizeof(struct daemon), .period_ms = SWEEP_MS, .run = run};
