/* SPDX-License-Identifier: Apache-2.0 */
/* When a node raises each alarm, and when it stops. */
#include "common/base/alarms.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/metrics.h"

enum { MINUTE_MS = 60000 };

static struct alarm_history history;

static void test_alarms_begin_and_end(void **state)
{
    static const struct {
        struct alarm_inputs inputs;
        uint32_t alarms;
        unsigned lasts_min; /* if the counters then stand still */
    } cases[] = {
        {{.commits = 900, .slow_commits = 10}, ALARM_SLOW_COMMITS, 5},
        {{.commits = 1000, .slow_commits = 10}, 0, 0},
        {{.loads = 99, .failed_loads = 5}, ALARM_LOADS_FAILING, 1},
        {{.loads = 100, .failed_loads = 5}, 0, 0},
        {{.loads = 1, .failed_loads = 1}, 0, 0},
        {{.loads = 99, .rejected_loads = 5}, ALARM_LOADS_REJECTED, 1},
        {{.reads = 99, .failed_reads = 5}, ALARM_READS_FAILING, 1},
        {{.reads = 100, .failed_reads = 5}, 0, 0},
        {{.delayed_loads = 1}, ALARM_LOADS_DELAYED, 1},
        {{.compaction_failures = 2}, ALARM_COMPACTION_FAILING, 2},
        {{.archive_failures = 2}, ALARM_ARCHIVE_FAILING, 2},
        {{.login_failures = 10}, ALARM_LOGINS_FAILING, 1},
        {{.other_cluster_requests = 1}, ALARM_OTHER_CLUSTER, 1},
        {{.snapshots_refused = 1}, ALARM_SNAPSHOTS_REFUSED, 360},
        {{.corruptions = 1}, ALARM_CORRUPTION, 360},
        {{.mismatches = 1}, ALARM_MISMATCH, 360},
        {{.term = 100}, 0, 0},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        memset(&history, 0, sizeof history);
        assert_int_equal(alarms_update(&history, &(struct alarm_inputs){0}, 0), 0);
        for (uint64_t minute = 1; minute < 400; minute++)
            assert_int_equal(alarms_update(&history, &cases[i].inputs, minute * MINUTE_MS),
                             minute <= cases[i].lasts_min ? cases[i].alarms : 0);
    }
}

static void test_alarms_that_need_a_history(void **state)
{
    (void)state;
    memset(&history, 0, sizeof history);
    for (uint64_t minute = 0; minute < 100; minute++) {
        const struct alarm_inputs inputs = {.term = minute,
                                            .longest_turn_us = 101000,
                                            .disk_free_bytes = 319 - minute,
                                            .disk_reserve_bytes = 1};

        assert_int_equal(alarms_update(&history, &inputs, minute * MINUTE_MS),
                         (minute >= 6 ? ALARM_FREQUENT_ELECTIONS : 0) |
                             (minute >= 10 ? ALARM_SLOW_LOOP : 0) |
                             (minute >= 80 ? ALARM_DISK_FILLING : 0));
    }
}

static void test_signs_from_metrics(void **state)
{
    const uint64_t day_us = UINT64_C(86400) * 1000000;
    struct metric *commits = metric_histogram("tidegate_raft_commit_duration_seconds", "",
                                              &metric_buckets_latency, NULL, 0);
    struct alarm_inputs inputs = {0};

    (void)state;
    alarm_inputs_read_metrics(&inputs, day_us);
    assert_false(inputs.certificate_expires_soon || inputs.certificate_refused);
    metric_observe(commits, 500000);
    metric_observe(commits, 500001);
    metric_add(
        metric_counter("tidegate_loads_total", "", &(struct metric_label){"status", "fail"}, 1), 2);
    metric_add(
        metric_counter("tidegate_loads_total", "", &(struct metric_label){"status", "success"}, 1),
        3);
    metrics_set_gauge("tidegate_tls_certificate_expiry_timestamp_seconds", "", 32 * 86400);
    metrics_set_gauge("tidegate_tls_last_reload_successful", "", 0);
    alarm_inputs_read_metrics(&inputs, day_us);
    assert_true(inputs.commits == 2 && inputs.slow_commits == 1 && inputs.loads == 5 &&
                inputs.failed_loads == 2);
    assert_true(!inputs.certificate_expires_soon && inputs.certificate_refused);
    alarm_inputs_read_metrics(&inputs, 3 * day_us);
    assert_true(inputs.certificate_expires_soon);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_alarms_begin_and_end),
        cmocka_unit_test(test_alarms_that_need_a_history),
        cmocka_unit_test(test_signs_from_metrics),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
