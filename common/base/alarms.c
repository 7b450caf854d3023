/* SPDX-License-Identifier: Apache-2.0 */
/* The periods are mostly shorter than those of the alerts: an operator who has just repaired something
 * wants to see that it worked. */
#include "common/base/alarms.h"

#include <sys/param.h>

#include "common/base/metrics.h"

enum {
    MINUTE_MS = 60 * 1000,
    REMEMBER_MS = 6 * 60 * MINUTE_MS, /* for events that point to a defect */
    SLOW_COMMIT_US = 500 * 1000,
    SLOW_TURN_US = 100 * 1000,
    SLOW_LOOP_MINUTES = 10,
    CERTIFICATE_WARNING_S = 30 * 86400
};

/* The inputs of at least that long ago, or else the oldest. */
static const struct alarm_inputs *ago(const struct alarm_history *history, uint64_t minutes)
{
    return &history->minutes[(history->count - 1 - MIN(minutes, history->count - 1)) %
                             ALARM_HISTORY_MINUTES];
}

/* Counts the minutes in which the term changed, so a node that catches up with many terms counts one. */
static unsigned count_elections(const struct alarm_history *history, unsigned minutes)
{
    unsigned count = 0;

    for (unsigned i = 0; i < minutes; i++)
        count += ago(history, i)->term != ago(history, i + 1)->term;
    return count;
}

static bool loop_is_slow(const struct alarm_history *history, const struct alarm_inputs *now)
{
    bool slow = history->count > SLOW_LOOP_MINUTES && now->longest_turn_us > SLOW_TURN_US;

    for (unsigned i = 0; i < SLOW_LOOP_MINUTES; i++)
        slow = slow && ago(history, i)->longest_turn_us > SLOW_TURN_US;
    return slow;
}

/* Compaction stops at two reserves. Otherwise, whether four more hours like the last would fill it. */
static bool disk_is_filling(const struct alarm_history *history, const struct alarm_inputs *now)
{
    const uint64_t before = ago(history, 60)->disk_free_bytes, free_bytes = now->disk_free_bytes;

    if (now->disk_reserve_bytes == 0)
        return false;
    return free_bytes / 2 < now->disk_reserve_bytes ||
           (history->count > 60 && before > free_bytes && before - free_bytes > free_bytes / 4);
}

static bool remember(uint64_t *until_ms, bool happened, uint64_t now_ms)
{
    if (happened)
        *until_ms = now_ms + REMEMBER_MS;
    return now_ms < *until_ms;
}

static bool many_fail(uint64_t failed, uint64_t all)
{
    return failed >= 5 && 20 * failed > all;
}

static uint32_t when(bool condition, enum alarm alarm)
{
    return condition ? (uint32_t)alarm : 0;
}

uint32_t alarms_update(struct alarm_history *history, const struct alarm_inputs *now,
                       uint64_t now_ms)
{
    if (now_ms >= history->next_ms) {
        history->minutes[history->count++ % ALARM_HISTORY_MINUTES] = *now;
        history->next_ms = now_ms + MINUTE_MS;
    }
#define INCREASE(name, minutes) (now->name - ago(history, minutes)->name)
#define HAPPENED(name, until)   remember(&history->until, now->name > history->last.name, now_ms)
    const uint64_t slow = INCREASE(slow_commits, 5);
    uint32_t alarms = when(count_elections(history, 15) > 5, ALARM_FREQUENT_ELECTIONS);

    alarms |= when(slow >= 10 && 100 * slow > INCREASE(commits, 5), ALARM_SLOW_COMMITS);
    alarms |= when(loop_is_slow(history, now), ALARM_SLOW_LOOP);
    alarms |= when(HAPPENED(snapshots_refused, snapshots_until_ms), ALARM_SNAPSHOTS_REFUSED);
    alarms |= when(many_fail(INCREASE(failed_loads, 1), INCREASE(loads, 1)), ALARM_LOADS_FAILING);
    alarms |=
        when(many_fail(INCREASE(rejected_loads, 1), INCREASE(loads, 1)), ALARM_LOADS_REJECTED);
    alarms |= when(many_fail(INCREASE(failed_reads, 1), INCREASE(reads, 1)), ALARM_READS_FAILING);
    alarms |= when(INCREASE(delayed_loads, 1) > 0, ALARM_LOADS_DELAYED);
    alarms |= when(now->is_overloaded, ALARM_OVERLOADED);
    alarms |= when(disk_is_filling(history, now), ALARM_DISK_FILLING);
    alarms |= when(now->map_used_percent > 60, ALARM_STORE_NEAR_LIMIT);
    alarms |= when(now->map_used_percent >= 95, ALARM_STORE_FULL);
    alarms |= when(INCREASE(compaction_failures, 2) >= 2, ALARM_COMPACTION_FAILING);
    alarms |= when(INCREASE(archive_failures, 2) >= 2, ALARM_ARCHIVE_FAILING);
    alarms |= when(HAPPENED(corruptions, corruption_until_ms), ALARM_CORRUPTION);
    alarms |= when(HAPPENED(mismatches, mismatch_until_ms), ALARM_MISMATCH);
    alarms |= when(now->certificate_expires_soon, ALARM_CERTIFICATE_EXPIRING);
    alarms |= when(now->certificate_refused, ALARM_CERTIFICATE_REFUSED);
    alarms |= when(INCREASE(login_failures, 1) >= 10, ALARM_LOGINS_FAILING);
    alarms |= when(INCREASE(other_cluster_requests, 1) > 0, ALARM_OTHER_CLUSTER);
#undef INCREASE
#undef HAPPENED
    history->last = *now;
    return alarms;
}

static uint64_t sum_of(const char *name, const char *labels)
{
    return (uint64_t)metrics_summarize(name, labels, 0).sum;
}

void alarm_inputs_read_metrics(struct alarm_inputs *inputs, uint64_t wall_us)
{
    const struct metrics_summary commits =
        metrics_summarize("tidegate_raft_commit_duration_seconds", NULL, SLOW_COMMIT_US);
    const int64_t expiry_s =
        metrics_summarize("tidegate_tls_certificate_expiry_timestamp_seconds", NULL, 0).min;

    inputs->commits = (uint64_t)commits.sum;
    inputs->slow_commits = commits.above;
    inputs->loads = sum_of("tidegate_loads_total", NULL);
    inputs->rejected_loads = sum_of("tidegate_loads_rejected_total", NULL);
    inputs->failed_loads = sum_of("tidegate_loads_total", "status=\"fail\"") +
                           sum_of("tidegate_loads_total", "status=\"publish_timeout\"") -
                           inputs->rejected_loads;
    inputs->login_failures = sum_of("tidegate_login_failures_total", NULL);
    inputs->certificate_expires_soon =
        expiry_s < (int64_t)(wall_us / 1000000) + CERTIFICATE_WARNING_S;
    inputs->certificate_refused =
        metrics_summarize("tidegate_tls_last_reload_successful", NULL, 0).min == 0;
}
