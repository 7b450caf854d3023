/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the participants' points, and sets consensus->log_check. */
#include "coordinator/daemon/log_check.h"

#include <inttypes.h>

#include "common/base/log.h"

static bool agrees(const struct log_reports *reports, node_id node)
{
    for (uint32_t i = 0; i < reports->agreeing_count; i++)
        if (reports->agreeing[i] == node)
            return true;
    return false;
}

/* Every participant that was running has a point at most one heartbeat old, so a majority is enough,
 * and one that is down does not prolong a failover. */
static void accept_log_if_agreed(struct consensus *consensus, const struct log_reports *reports,
                                 bool is_late)
{
    const uint32_t count = consensus_state(consensus)->participants.count;

    if (reports->missing.closed_us == 0 &&
        (is_late || count == 0 || 2 * reports->agreeing_count > count))
        consensus->log_check = LOG_CURRENT;
}

void log_check_report(struct consensus *consensus, struct health *health, node_id node,
                      const struct log_point *point)
{
    struct log_reports *reports = &health->log_reports;

    if (consensus->log_check == LOG_OLD)
        return;
    if (state_lacks_point(consensus_state(consensus), point)) {
        consensus->log_check = LOG_UNCHECKED;
        reports->missing = *point;
        reports->missing_node = node;
        return;
    }
    reports->is_silent = false;
    if (node != 0 && reports->agreeing_count < NODES_MAX && !agrees(reports, node))
        reports->agreeing[reports->agreeing_count++] = node;
    accept_log_if_agreed(consensus, reports, false);
}

static void on_barrier(struct daemon *daemon, const void *arg, int err,
                       const struct apply_result *result)
{
    struct log_reports *reports = &daemon->context->health->log_reports;
    const struct log_point *point = arg;

    (void)result;
    reports->is_confirming = false;
    if (err != 0)
        return;
    if (!state_lacks_point(daemon_state(daemon), point)) {
        reports->missing = (struct log_point){0};
        return;
    }
    daemon->context->consensus->log_check = LOG_OLD;
    log_error("coordinator", "log_is_old node=%u seen_us=%" PRIu64 " log_us=%" PRIu64 " reason=%s",
              reports->missing_node, point->closed_us, daemon_state(daemon)->timestamp_us,
              log_quote(LOG_OLD_REASON));
}

void log_check_run(struct daemon *daemon)
{
    struct consensus *consensus = daemon->context->consensus;
    struct health *health = daemon->context->health;
    struct log_reports *reports = &health->log_reports;

    if (consensus->log_check != LOG_UNCHECKED)
        return;
    if (reports->missing.closed_us != 0 && !reports->is_confirming) {
        reports->is_confirming = true;
        daemon_read_barrier(daemon, on_barrier, DAEMON_ARG(reports->missing));
    }
    accept_log_if_agreed(consensus, reports,
                         daemon_now_ms(daemon) >= health->since_ms + LOG_CHECK_MS);
}

struct log_point log_check_point_for(const struct daemon_context *context, node_id node)
{
    return agrees(&context->health->log_reports, node)
               ? state_log_point(consensus_state(context->consensus))
               : (struct log_point){0};
}
