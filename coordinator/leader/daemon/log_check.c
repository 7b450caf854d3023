/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the participants' points, and sets consensus->log_check. */
#include "coordinator/leader/daemon/log_check.h"

#include <inttypes.h>

#include "common/base/log.h"

static bool agrees(const struct log_reports *reports, node_id node)
{
    for (uint32_t i = 0; i < reports->agreeing_count; i++)
        if (reports->agreeing[i] == node)
            return true;
    return false;
}

/* A single participant may know of the last commit, so all probes get a chance. But a host that is
 * down must not prolong a failover by much. */
static void accept_log_if_agreed(struct consensus *consensus, const struct log_reports *reports,
                                 uint64_t waited_ms)
{
    const uint32_t count = consensus_state(consensus)->participants.count;
    const bool has_majority = 2 * reports->agreeing_count > count;

    if (!reports->has_missing &&
        (reports->agreeing_count >= count || waited_ms >= LOG_CHECK_MS ||
         (has_majority && (reports->probes == 0 || waited_ms >= LOG_CHECK_PROBES_MS))))
        consensus->log_check = LOG_CURRENT;
}

static bool is_missing(const struct state *state, const struct log_claim *claim)
{
    return state_lacks_point(state, &claim->point) ||
           state_lacks_version(state, claim->tablet, claim->version);
}

/* The first missing claim stays, because the barrier must begin after it arrived. */
static void check_claim(struct consensus *consensus, struct log_reports *reports, node_id node,
                        const struct log_claim *claim)
{
    if (reports->has_missing || !is_missing(consensus_state(consensus), claim))
        return;
    consensus->log_check = LOG_UNCHECKED;
    reports->has_missing = true;
    reports->missing = *claim;
    reports->missing_node = node;
}

void log_check_report(struct consensus *consensus, struct health *health, node_id node,
                      const struct log_points *points, const struct msg_heartbeat *heartbeat)
{
    struct log_reports *reports = &health->log_reports;

    if (consensus->log_check == LOG_OLD)
        return;
    for (uint32_t i = 0; points != NULL && i < points->count; i++)
        check_claim(consensus, reports, node, &(struct log_claim){.point = points->list[i]});
    /* A sender without points may be of an earlier cluster. If not, it is about to get one. */
    const bool has_versions = heartbeat != NULL && node != 0 && heartbeat->seen.count > 0;
    for (uint32_t i = 0; has_versions && i < heartbeat->report_count; i++)
        check_claim(consensus, reports, node,
                    &(struct log_claim){.tablet = heartbeat->reports[i].tablet,
                                        .version = heartbeat->reports[i].last});
    if (points != NULL && !reports->has_missing) {
        reports->is_silent &= points->count == 0 && heartbeat == NULL;
        if (node != 0 && reports->agreeing_count < NODES_MAX && !agrees(reports, node))
            reports->agreeing[reports->agreeing_count++] = node;
    }
    accept_log_if_agreed(consensus, reports, 0);
}

static void on_barrier(struct daemon *daemon, const void *arg, int err,
                       const struct apply_result *result)
{
    struct log_reports *reports = &daemon->context->health->log_reports;
    const struct log_claim *claim = &reports->missing;

    (void)arg, (void)result;
    reports->is_confirming = false;
    if (err != 0)
        return;
    if (!is_missing(daemon_state(daemon), claim)) {
        reports->has_missing = false;
        return;
    }
    daemon->context->consensus->log_check = LOG_OLD;
    log_error("coordinator",
              "log_is_old node=%u seen_us=%" PRIu64 " log_us=%" PRIu64 " tablet=%" PRIu64
              " version=%" PRIu64 " reason=%s",
              reports->missing_node, claim->point.closed_us, daemon_state(daemon)->timestamp_us,
              claim->tablet, claim->version, log_quote(LOG_OLD_REASON));
}

void log_check_run(struct daemon *daemon)
{
    struct consensus *consensus = daemon->context->consensus;
    struct health *health = daemon->context->health;
    struct log_reports *reports = &health->log_reports;

    if (consensus->log_check != LOG_UNCHECKED)
        return;
    if (reports->has_missing && !reports->is_confirming) {
        reports->is_confirming = true;
        daemon_read_barrier(daemon, on_barrier, DAEMON_ARG(reports->missing_node));
    }
    accept_log_if_agreed(consensus, reports, daemon_now_ms(daemon) - health->since_ms);
}
