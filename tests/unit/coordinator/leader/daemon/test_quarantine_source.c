/* SPDX-License-Identifier: Apache-2.0 */
/* The list of quarantined work that follows from the reports of nodes. */
#include "coordinator/leader/daemon/quarantine_source.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/coordinator_scene.h"

enum { LEASE_MS = 5000 };

static const struct daemon_type essential = {.name = "publish"};
static const struct daemon_type optional = {.name = "clean",
                                            .quarantine_effect = "nothing expires"};
static const struct daemon_type *const daemons[] = {&essential, &optional, NULL};

static struct {
    struct coordinator_scene scene;
    struct health health;
    struct peer_table peers;
    struct quarantine_option option;
    struct activity_report own;
    struct quarantine_source source;
} f;

static uint64_t now_ms(void)
{
    return clock_monotonic_ms(&f.scene.clock.clock);
}

static int setup(void **state)
{
    (void)state;
    memset(&f, 0, sizeof f);
    coordinator_scene_open(&f.scene);
    health_init(&f.health, LEASE_MS, now_ms());
    f.scene.context.health = &f.health;
    f.scene.context.peers = &f.peers;
    f.source.context = &f.scene.context;
    f.source.daemons = daemons;
    f.source.option = &f.option;
    f.source.own = &f.own;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    health_close(&f.health);
    coordinator_scene_close(&f.scene);
    return 0;
}

/* Sends a heartbeat with one crash. Returns the number of entries in the response. */
static uint32_t report(node_id node, struct crash_report crash, bool *is_partial)
{
    struct msg_heartbeat heartbeat = {.node = node,
                                      .activities = {.crash_count = 1, .crashes = {crash}}};
    struct msg_heartbeat_reply reply = {0};

    assert_int_equal(health_record_heartbeat(&f.health, &heartbeat, now_ms()), 0);
    quarantine_source_update(&f.source);
    quarantine_source_share(&f.source, node, &reply);
    const uint32_t count = reply.quarantine_count;
    *is_partial = reply.is_quarantine_partial;
    msg_heartbeat_reply_close(&reply);
    return count;
}

static void test_crashes_of_different_nodes_add_up_until_one_is_dismissed(void **state)
{
    struct crash_report crash = {.activity = activity_of_tablet(ACTIVITY_FLUSH, 5, 50)};
    bool is_partial;

    (void)state;
    assert_int_equal(report(1, crash, &is_partial), 0);
    assert_int_equal(report(2, crash, &is_partial), 1);
    crash.is_dismissed = true;
    assert_int_equal(report(1, crash, &is_partial), 0);
}

static void test_list_is_partial_until_all_report_or_a_lease_has_passed(void **state)
{
    const struct crash_report crash = {0};
    bool is_partial;

    (void)state;
    for (node_id node = 1; node <= 3; node++) {
        report(node, crash, &is_partial);
        assert_int_equal(is_partial, node < 3);
    }
    health_reset(&f.health, now_ms());
    report(1, crash, &is_partial);
    assert_true(is_partial);
    fake_clock_advance_ms(&f.scene.clock, LEASE_MS);
    report(1, crash, &is_partial);
    assert_false(is_partial);
}

static uint32_t count_after_two_crashes(struct activity work)
{
    f.own = (struct activity_report){.crash_count = 2,
                                     .crashes = {{.activity = work}, {.activity = work}}};
    quarantine_source_update(&f.source);
    return f.source.list.count;
}

static void test_essential_and_unknown_work_is_not_listed(void **state)
{
    (void)state;
    assert_int_equal(count_after_two_crashes(activity_of_node(ACTIVITY_DAEMON, "clean")), 1);
    assert_int_equal(count_after_two_crashes(activity_of_node(ACTIVITY_DAEMON, "publish")), 0);
    assert_int_equal(count_after_two_crashes(activity_of_node(ACTIVITY_DAEMON, "newer")), 0);
    assert_int_equal(count_after_two_crashes((struct activity){.kind = ACTIVITY_EXPORT, .job = 9}),
                     0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            test_crashes_of_different_nodes_add_up_until_one_is_dismissed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_list_is_partial_until_all_report_or_a_lease_has_passed,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_essential_and_unknown_work_is_not_listed, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
