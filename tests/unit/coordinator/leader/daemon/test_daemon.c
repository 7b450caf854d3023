/* SPDX-License-Identifier: Apache-2.0 */
/* When daemons run, and which results reach them. */
#include "coordinator/leader/daemon/daemon.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/proto/message.h"
#include "tests/lib/coordinator_scene.h"

enum { PERIOD_MS = 250 };

struct counting_daemon {
    struct daemon base;
    unsigned runs;
};

static struct {
    struct coordinator_scene scene;
    struct daemon *daemon;
    unsigned results; /* the sum of the arguments that reached a callback */
    int err;          /* of the last response */
    rpc_done *done;   /* of the request in flight */
    void *data;
} f;

static void run(struct daemon *daemon)
{
    ((struct counting_daemon *)daemon)->runs++;
    daemon_run(daemon); /* ignored */
}

static const struct daemon_type counting_daemon = {.name = "counting",
                                                   .quarantine_effect = "nothing is counted",
                                                   .size = sizeof(struct counting_daemon),
                                                   .period_ms = PERIOD_MS,
                                                   .run = run};

static unsigned runs(void)
{
    return ((struct counting_daemon *)f.daemon)->runs;
}

static void on_call(struct network *network, struct network_node to, uint16_t type,
                    struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    (void)network, (void)to, (void)type, (void)timeout_ms;
    f.done = done;
    f.data = data;
    buf_close(header);
}

static void on_applied(struct daemon *daemon, const void *arg, int err,
                       const struct apply_result *result)
{
    (void)daemon, (void)result;
    f.err = err;
    f.results += *(const unsigned *)arg;
}

static void on_replied(struct daemon *daemon, const void *arg, int err, const char *error,
                       const void *reply)
{
    (void)daemon, (void)error;
    assert_true((reply != NULL) == (err == 0));
    f.err = err;
    f.results += *(const unsigned *)arg;
}

/* Starts a proposal and a request, whose arguments add up to 11. */
static void start_operations(void)
{
    unsigned arg = 1;

    daemon_propose(f.daemon, &(struct command){.type = COMMAND_TXN_ABORT}, on_applied,
                   DAEMON_ARG(arg));
    assert_true(daemon_is_proposing(f.daemon, on_applied, DAEMON_ARG(arg)));
    arg = 10;
    assert_false(daemon_is_proposing(f.daemon, on_applied, DAEMON_ARG(arg)));
    daemon_send(f.daemon, &coordinator_scene_state(&f.scene)->participants.list[0], MSG_PUBLISH,
                &(struct msg_publish){0}, 1000, on_replied, DAEMON_ARG(arg));
}

static void complete_operations(void)
{
    assert_int_equal(fake_consensus_run(f.scene.fake), 1);
    coordinator_scene_reply(MSG_PUBLISH, f.done, f.data, 0, &(struct msg_publish_reply){0});
}

static int setup(void **state)
{
    static struct network network = {.call = on_call};

    (void)state;
    coordinator_scene_open(&f.scene);
    f.scene.context.network = &network;
    f.daemon = daemon_open(&counting_daemon, &f.scene.context);
    f.results = 0;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    daemon_close(f.daemon);
    coordinator_scene_close(&f.scene);
    return 0;
}

static void test_runs_once_per_period_on_the_leader(void **state)
{
    (void)state;
    daemon_tick(f.daemon);
    assert_int_equal(runs(), 1);
    for (unsigned ms = 0; ms < 6 * PERIOD_MS; ms += 60) { /* does not divide the period */
        fake_clock_advance_ms(&f.scene.clock, 60);
        daemon_tick(f.daemon);
    }
    assert_int_equal(runs(), 7);
    fake_consensus_set_leader(f.scene.fake, false);
    daemon_reset(f.daemon);
    daemon_tick(f.daemon);
    assert_int_equal(runs(), 0);
}

static void test_results_are_dropped_after_reset_and_close(void **state)
{
    (void)state;
    start_operations();
    complete_operations();
    assert_int_equal(f.results, 11);
    assert_null(f.daemon->calls);

    start_operations();
    daemon_reset(f.daemon);
    assert_null(f.daemon->calls);
    complete_operations();

    start_operations();
    daemon_close(f.daemon);
    f.daemon = NULL;
    complete_operations();
    assert_int_equal(f.results, 11);
}

static void test_undecodable_response_is_an_error(void **state)
{
    (void)state;
    start_operations();
    f.done(f.data, &(struct rpc_reply){.header = slice_str("junk"), .message = ""});
    assert_int_equal(f.err, TG_CORRUPT);
}

static void quarantine(enum activity_kind kind, const char *name)
{
    static struct quarantine list;

    list.count = 0;
    quarantine_add(&list, &(struct quarantine_entry){.work = activity_of_node(kind, name),
                                                     .cause = QUARANTINE_BY_OPTION});
    f.scene.context.quarantine = &list;
}

static void test_quarantined_daemon_does_not_run(void **state)
{
    (void)state;
    quarantine(ACTIVITY_DAEMON, "counting");
    daemon_run(f.daemon);
    assert_int_equal(runs(), 0);
    quarantine(ACTIVITY_DAEMON, "other");
    daemon_run(f.daemon);
    assert_int_equal(runs(), 1);
}

static void test_quarantined_command_is_not_proposed(void **state)
{
    const struct command command = {.type = COMMAND_HOLD_EXPIRE};
    const uint64_t seq = coordinator_scene_state(&f.scene)->seq;
    unsigned arg = 1;

    (void)state;
    quarantine(ACTIVITY_COMMAND, "HOLD_EXPIRE");
    daemon_propose(f.daemon, &command, on_applied, DAEMON_ARG(arg));
    assert_int_equal(f.results, 0);
    fake_consensus_run(f.scene.fake);
    assert_int_equal(f.results, 1);
    assert_int_equal(f.err, TG_REFUSED);
    assert_int_equal(coordinator_scene_state(&f.scene)->seq, seq);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_runs_once_per_period_on_the_leader),
        TEST(test_results_are_dropped_after_reset_and_close),
        TEST(test_undecodable_response_is_an_error),
        TEST(test_quarantined_daemon_does_not_run),
        TEST(test_quarantined_command_is_not_proposed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
