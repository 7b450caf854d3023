/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for leader discovery, retries, timeouts and shutdown. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/proto/message.h"
#include "tests/lib/coordinator_trio.h"

enum { CALL_MS = 600000 }; /* never expires during a test */

struct request {
    struct coordinator_trio *fixture;
    struct rpc_result response;
    const char *text;
    uint64_t timeout_ms, attempt_ms;
};

static void start_call(void *data)
{
    struct request *request = data;
    struct buf head = BUF_INIT;

    buf_append_str(&head, request->text != NULL ? request->text : "");
    leader_client_call(request->fixture->client, MSG_QUERY, &head, request->timeout_ms,
                       request->attempt_ms, rpc_result_done, &request->response);
    assert_int_equal(request->response.times, 0); /* never completes synchronously */
}

static void begin(struct coordinator_trio *f, struct request *request)
{
    request->fixture = f;
    rpc_result_init(&request->response);
    loop_thread_call(&f->thread, start_call, request);
}

static int call(struct coordinator_trio *f, uint64_t timeout_ms, uint64_t attempt_ms)
{
    struct request request = {.text = "ping", .timeout_ms = timeout_ms, .attempt_ms = attempt_ms};

    begin(f, &request);
    int err = rpc_result_wait(&request.response);
    if (err == 0)
        assert_true(slice_equal_str(slice_of(request.response.head.data, request.response.head.len),
                                    request.text));
    rpc_result_close(&request.response);
    return err;
}

static void wait_for_probes(struct fake_coordinator *coordinator, unsigned count)
{
    for (unsigned before = coordinator->probes; coordinator->probes < before + count;)
        usleep(1000);
}

/* ---- Discovery ---- */

static void test_discovers_leader(void **state)
{
    struct coordinator_trio *f = *state;

    for (int leader = 0; leader < COORDINATOR_TRIO; leader++) {
        coordinator_trio_follow(f, leader);
        assert_int_equal(call(f, CALL_MS, 0), 0);
    }
    /* Requests go only to current or former leaders. */
    assert_int_equal(atomic_load(&f->coordinators[2].calls), 1);
    assert_true(atomic_load(&f->coordinators[0].probes) >= 1);
}

static void open_with_two(void *data)
{
    struct coordinator_trio *f = data;
    char addresses[128];

    leader_client_close(f->client);
    snprintf(addresses, sizeof addresses, "%s,%s", f->coordinators[0].address,
             f->coordinators[1].address);
    assert_int_equal(
        leader_client_open(f->thread.loop, addresses, FAKE_COORDINATOR_SECRET, &f->client, NULL),
        0);
}

/* The leader may have joined after this node was configured. */
static void test_discovers_unlisted_leader(void **state)
{
    struct coordinator_trio *f = *state;

    loop_thread_call(&f->thread, open_with_two, f);
    coordinator_trio_follow(f, 2);
    assert_int_equal(call(f, CALL_MS, 0), 0);
    assert_int_equal(atomic_load(&f->coordinators[2].calls), 1);
}

static void test_calls_share_discovery(void **state)
{
    struct coordinator_trio *f = *state;
    static struct request calls[100];

    coordinator_trio_follow(f, 2);
    for (unsigned i = 0; i < 100; i++) {
        calls[i] = (struct request){.text = "x", .timeout_ms = CALL_MS};
        begin(f, &calls[i]);
    }
    for (unsigned i = 0; i < 100; i++) {
        assert_int_equal(rpc_result_wait(&calls[i].response), 0);
        rpc_result_close(&calls[i].response);
    }
    assert_int_equal(atomic_load(&f->coordinators[2].calls), 100);
    assert_int_equal(atomic_load(&f->coordinators[0].calls), 0);
    assert_true(atomic_load(&f->coordinators[0].probes) < 5);
}

static void test_follows_leader_change(void **state)
{
    struct coordinator_trio *f = *state;

    coordinator_trio_follow(f, 1);
    assert_int_equal(call(f, CALL_MS, 0), 0);
    coordinator_trio_follow(f, 0);
    assert_int_equal(call(f, CALL_MS, 0), 0);
    assert_int_equal(atomic_load(&f->coordinators[0].calls), 1);
}

static void test_leader_with_different_address(void **state)
{
    struct coordinator_trio *f = *state;
    struct fake_coordinator elsewhere = {.id = 3, .address = "10.9.8.7:1"};

    coordinator_trio_follow(f, -1);
    fake_coordinator_follow(&f->coordinators[0], &elsewhere);
    fake_coordinator_follow(&f->coordinators[2], &elsewhere); /* its own id is 3 */
    assert_int_equal(call(f, CALL_MS, 0), 0);
    assert_int_equal(atomic_load(&f->coordinators[2].calls), 1);
}

static void test_disconnected_leader_is_skipped(void **state)
{
    struct coordinator_trio *f = *state;

    coordinator_trio_follow(f, 0);
    assert_int_equal(call(f, CALL_MS, 0), 0);
    fake_coordinator_down(&f->coordinators[0]);
    coordinator_trio_follow(f, 1);
    assert_int_equal(call(f, CALL_MS, CALL_MS), 0);
}

static void test_stale_leader_hint(void **state)
{
    struct coordinator_trio *f = *state;
    struct request request = {.timeout_ms = CALL_MS};

    coordinator_trio_follow(f, 0);
    assert_int_equal(call(f, CALL_MS, 0), 0);
    fake_coordinator_down(&f->coordinators[0]); /* the others still report it as leader */
    begin(f, &request);
    wait_for_probes(&f->coordinators[1], 2);
    assert_false(rpc_result_is_ready(&request.response));
    coordinator_trio_follow(f, 1);
    assert_int_equal(rpc_result_wait(&request.response), 0);
    rpc_result_close(&request.response);
}

static void test_survives_total_outage(void **state)
{
    struct coordinator_trio *f = *state;
    struct request request = {.timeout_ms = CALL_MS};

    for (unsigned i = 0; i < COORDINATOR_TRIO; i++)
        fake_coordinator_down(&f->coordinators[i]);
    begin(f, &request);
    assert_int_equal(call(f, 300, 0), TG_UNREACHABLE);
    coordinator_trio_follow(f, 2);
    for (unsigned i = 0; i < COORDINATOR_TRIO; i++)
        fake_coordinator_up(&f->coordinators[i]);
    assert_int_equal(rpc_result_wait(&request.response), 0);
    rpc_result_close(&request.response);
}

/* ---- Errors ---- */

static void test_transient_errors_are_retried(void **state)
{
    struct coordinator_trio *f = *state;
    static const int errors[] = {TG_UNKNOWN_OUTCOME, TG_NOT_LEADER, TG_BUSY, TG_TIMEOUT};

    coordinator_trio_follow(f, 0);
    memcpy(f->errors, errors, sizeof errors);
    f->error_count = 4;
    assert_int_equal(call(f, CALL_MS, 0), 0);
    assert_int_equal(f->errors_given, 4);
    assert_int_equal(atomic_load(&f->coordinators[0].calls), 5);
}

/* TG_NOSPACE is final only if no earlier attempt may have been applied. */
static void test_disk_full_after_unknown_outcome(void **state)
{
    struct coordinator_trio *f = *state;
    static const int errors[] = {TG_UNKNOWN_OUTCOME, TG_NOSPACE};

    coordinator_trio_follow(f, 0);
    memcpy(f->errors, errors, sizeof errors);
    f->error_count = 2;
    assert_int_equal(call(f, CALL_MS, 0), 0);
    f->errors[0] = TG_NOSPACE;
    f->errors_given = 0;
    f->error_count = 1;
    assert_int_equal(call(f, CALL_MS, 0), TG_NOSPACE);
}

static void test_final_error_keeps_message(void **state)
{
    struct coordinator_trio *f = *state;
    struct request request = {.timeout_ms = CALL_MS};

    coordinator_trio_follow(f, 0);
    f->errors[0] = TG_LABEL_EXISTS;
    f->error_count = 1;
    begin(f, &request);
    assert_int_equal(rpc_result_wait(&request.response), TG_LABEL_EXISTS);
    assert_string_equal(request.response.message, "injected error");
    assert_int_equal(atomic_load(&f->coordinators[0].calls), 1);
    rpc_result_close(&request.response);
}

/* ---- Timeouts and limits ---- */

static void test_attempt_timeout(void **state)
{
    struct coordinator_trio *f = *state;

    coordinator_trio_follow(f, 0);
    assert_int_equal(call(f, CALL_MS, 0), 0);
    f->hold = true;
    assert_int_equal(call(f, 100, 0), TG_UNKNOWN_OUTCOME);

    struct request request = {.timeout_ms = CALL_MS, .attempt_ms = 100};
    begin(f, &request);
    while (f->held_count < 3)
        usleep(1000);
    f->hold = false;
    assert_int_equal(rpc_result_wait(&request.response), 0);
    rpc_result_close(&request.response);
}

static void test_deadline_without_coordinators(void **state)
{
    struct coordinator_trio *f = *state;

    for (unsigned i = 0; i < COORDINATOR_TRIO; i++)
        fake_coordinator_down(&f->coordinators[i]);
    assert_int_equal(call(f, 400, 0), TG_UNREACHABLE);
    assert_int_equal(call(f, 0, 0), TG_UNREACHABLE);
}

static void test_hung_leader_is_abandoned(void **state)
{
    struct coordinator_trio *f = *state;
    struct request long_call = {.text = "p", .timeout_ms = 60000, .attempt_ms = 60000};

    coordinator_trio_follow(f, 0);
    f->hold = true;
    begin(f, &long_call);
    while (f->held_count == 0)
        usleep(1000);
    f->hold = false;
    /* The first coordinator still claims to be leader and never responds to the held request. */
    fake_coordinator_follow(&f->coordinators[1], &f->coordinators[1]);
    fake_coordinator_follow(&f->coordinators[2], &f->coordinators[1]);
    f->errors[0] = TG_TIMEOUT; /* as if an attempt had timed out */
    f->error_count = 1;
    assert_int_equal(call(f, CALL_MS, 0), 0);
    assert_int_equal(rpc_result_wait(&long_call.response), 0);
    assert_true(atomic_load(&f->coordinators[1].calls) >= 2);
    rpc_result_close(&long_call.response);
}

static unsigned canceled;

static void count_canceled(void *data, const struct rpc_reply *reply)
{
    (void)data;
    canceled += reply->err == TG_CANCELED;
}

static void fill_client(void *client)
{
    struct buf head = BUF_INIT;

    for (unsigned i = 0; i < LEADER_CALLS_MAX; i++)
        leader_client_call(client, MSG_QUERY, &head, CALL_MS, 0, count_canceled, NULL);
}

static void test_call_limit(void **state)
{
    struct coordinator_trio *f = *state;

    loop_thread_call(&f->thread, fill_client, f->client);
    assert_int_equal(call(f, CALL_MS, 0), TG_BUSY);
    coordinator_trio_close_client(f);
    assert_int_equal(canceled, LEADER_CALLS_MAX);
}

/* ---- Shutdown ---- */

static void test_close_cancels_all_calls(void **state)
{
    struct coordinator_trio *f = *state;
    struct request sent = {.timeout_ms = 60000, .attempt_ms = 60000};
    struct request paused = {.timeout_ms = 60000};
    struct request parked = {.timeout_ms = 60000};

    coordinator_trio_follow(f, 0);
    f->hold = true;
    begin(f, &sent);
    while (f->held_count == 0)
        usleep(1000);
    f->hold = false;
    for (unsigned i = 0; i < 8; i++)
        f->errors[i] = TG_BUSY;
    f->error_count = 8;
    begin(f, &paused);
    while (atomic_load(&f->coordinators[0].calls) < 3)
        usleep(1000);
    coordinator_trio_follow(f, -1);
    wait_for_probes(&f->coordinators[1], 1);
    begin(f, &parked);
    coordinator_trio_close_client(f);
    assert_int_equal(rpc_result_wait(&sent.response), TG_CANCELED);
    assert_int_equal(rpc_result_wait(&paused.response), TG_CANCELED);
    assert_int_equal(rpc_result_wait(&parked.response), TG_CANCELED);
    rpc_result_close(&sent.response);
    rpc_result_close(&paused.response);
    rpc_result_close(&parked.response);
}

struct again {
    struct coordinator_trio *fixture;
    struct rpc_result second;
};

static void call_again(void *data, const struct rpc_reply *reply)
{
    struct again *again = data;
    struct buf head = BUF_INIT;

    assert_int_equal(reply->err, TG_CANCELED);
    leader_client_call(again->fixture->client, MSG_QUERY, &head, CALL_MS, 0, rpc_result_done,
                       &again->second);
}

static void start_again(void *data)
{
    struct again *again = data;
    struct buf head = BUF_INIT;

    leader_client_call(again->fixture->client, MSG_QUERY, &head, CALL_MS, 0, call_again, again);
}

static void test_call_during_close(void **state)
{
    struct coordinator_trio *f = *state;
    struct again again = {.fixture = f};

    rpc_result_init(&again.second);
    loop_thread_call(&f->thread, start_again, &again);
    coordinator_trio_close_client(f);
    assert_int_equal(rpc_result_wait(&again.second), TG_CANCELED);
    rpc_result_close(&again.second);
}

static void test_invalid_addresses(void **state)
{
    struct coordinator_trio *f = *state;
    struct leader_client *client;
    struct tg_errmsg msg;

    loop_thread_stop(&f->thread);
    assert_int_equal(leader_client_open(f->thread.loop, "", "s", &client, &msg), TG_INVALID);
    assert_int_equal(leader_client_open(f->thread.loop, "127.0.0.1:1,what", "s", &client, &msg),
                     TG_INVALID);
    assert_int_equal(
        leader_client_open(f->thread.loop,
                           "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3,127.0.0.1:4,127.0.0.1:5,"
                           "127.0.0.1:6,127.0.0.1:7,127.0.0.1:8,127.0.0.1:9,127.0.0.1:10",
                           "s", &client, &msg),
        TG_LIMIT);
}

static void shut_down(void *data)
{
    leader_client_shutdown(data);
}

static void test_shutdown_cancels_pending_and_future_calls(void **state)
{
    struct coordinator_trio *f = *state;
    struct request request = {.timeout_ms = CALL_MS};

    begin(f, &request);
    loop_thread_call(&f->thread, shut_down, f->client);
    assert_int_equal(rpc_result_wait(&request.response), TG_CANCELED);
    rpc_result_close(&request.response);
    assert_int_equal(call(f, CALL_MS, 0), TG_CANCELED);
}

#define TEST(name) \
    cmocka_unit_test_setup_teardown(name, coordinator_trio_setup, coordinator_trio_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_discovers_leader),
        TEST(test_discovers_unlisted_leader),
        TEST(test_calls_share_discovery),
        TEST(test_follows_leader_change),
        TEST(test_leader_with_different_address),
        TEST(test_disconnected_leader_is_skipped),
        TEST(test_stale_leader_hint),
        TEST(test_survives_total_outage),
        TEST(test_transient_errors_are_retried),
        TEST(test_disk_full_after_unknown_outcome),
        TEST(test_final_error_keeps_message),
        TEST(test_attempt_timeout),
        TEST(test_deadline_without_coordinators),
        TEST(test_hung_leader_is_abandoned),
        TEST(test_call_limit),
        TEST(test_close_cancels_all_calls),
        TEST(test_call_during_close),
        TEST(test_invalid_addresses),
        TEST(test_shutdown_cancels_pending_and_future_calls),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
