/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for learning coordinator addresses and for leader_client_call_any(). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/proto/message.h"
#include "tests/lib/coordinator_trio.h"

enum { CALL_MS = 10000 };

struct request {
    struct coordinator_trio *fixture;
    struct rpc_result response;
};

static void start_call(void *data)
{
    struct request *request = data;
    struct buf header = BUF_INIT;

    buf_append_str(&header, "x");
    leader_client_call(request->fixture->client, MSG_QUERY, &header, CALL_MS, 0, rpc_result_done,
                       &request->response);
}

static int run_call(struct coordinator_trio *f, void (*start)(void *data))
{
    struct request request = {.fixture = f};

    rpc_result_init(&request.response);
    loop_thread_call(&f->thread, start, &request);
    int err = rpc_result_wait(&request.response);
    rpc_result_close(&request.response);
    return err;
}

/* ---- Learned coordinators ---- */

static void open_client_of_one(void *data)
{
    struct coordinator_trio *f = data;

    leader_client_close(f->client);
    assert_int_equal(leader_client_open(f->thread.loop, f->coordinators[0].address,
                                        FAKE_COORDINATOR_SECRET, &f->client, NULL),
                     0);
}

static void test_follows_hint_to_unknown_peer(void **state)
{
    struct coordinator_trio *f = *state;

    loop_thread_call(&f->thread, open_client_of_one, f);
    coordinator_trio_follow(f, 2);
    assert_int_equal(run_call(f, start_call), 0);
    assert_int_equal(atomic_load(&f->coordinators[2].calls), 1);
}

static void learn_two(void *data)
{
    struct coordinator_trio *f = data;
    char addresses[2][ADDRESS_BYTES];

    for (int i = 0; i < 2; i++)
        snprintf(addresses[i], ADDRESS_BYTES, "%s", f->coordinators[i + 1].address);
    assert_true(leader_client_learn(f->client, addresses, 2));
    assert_false(leader_client_learn(f->client, addresses, 2)); /* nothing new */
}

static void test_uses_learned_peers(void **state)
{
    struct coordinator_trio *f = *state;

    loop_thread_call(&f->thread, open_client_of_one, f);
    loop_thread_call(&f->thread, learn_two, f);
    coordinator_trio_follow(f, 1);
    fake_coordinator_close(&f->coordinators[0]);
    assert_int_equal(run_call(f, start_call), 0);
    fake_coordinator_open(&f->coordinators[0], &f->thread, 1);
}

static void learn_many(void *data)
{
    struct coordinator_trio *f = data;
    char addresses[COORDINATORS_MAX][ADDRESS_BYTES];

    for (unsigned round = 0; round < 5; round++) {
        for (unsigned i = 0; i < COORDINATORS_MAX; i++)
            snprintf(addresses[i], ADDRESS_BYTES, "127.0.0.1:%u", 1 + round * 20 + i);
        leader_client_learn(f->client, addresses, COORDINATORS_MAX);
    }
    snprintf(addresses[0], ADDRESS_BYTES, "%s", f->coordinators[2].address);
    leader_client_learn(f->client, addresses, 1);
}

static void test_peer_eviction(void **state)
{
    struct coordinator_trio *f = *state;

    loop_thread_call(&f->thread, open_client_of_one, f);
    loop_thread_call(&f->thread, learn_many, f);
    coordinator_trio_follow(f, 2);
    assert_int_equal(run_call(f, start_call), 0);
}

/* ---- Requests to any coordinator ---- */

static void start_call_any(void *data)
{
    struct request *request = data;
    struct buf header = BUF_INIT;

    buf_append_str(&header, "x");
    leader_client_call_any(request->fixture->client, MSG_READ_POINT, &header, 50, rpc_result_done,
                           &request->response);
    assert_int_equal(request->response.times, 0);
}

static int call_any(struct coordinator_trio *f)
{
    return run_call(f, start_call_any);
}

/* Makes every coordinator accept requests. */
static void all_lead(struct coordinator_trio *f)
{
    for (unsigned i = 0; i < COORDINATOR_TRIO; i++)
        fake_coordinator_follow(&f->coordinators[i], &f->coordinators[i]);
}

static void respond_with(struct coordinator_trio *f, int first, int second, int third)
{
    f->errors[0] = first;
    f->errors[1] = second;
    f->errors[2] = third;
    f->errors_given = 0;
    f->error_count = COORDINATOR_TRIO;
}

static void test_call_any_tries_each_peer(void **state)
{
    struct coordinator_trio *f = *state;

    coordinator_trio_follow(f, 1);
    assert_int_equal(call_any(f), 0);
    all_lead(f);
    respond_with(f, TG_NOT_LEADER, TG_NOT_FOUND, 0);
    f->error_count = 2;
    assert_int_equal(call_any(f), 0); /* served by the third */
    respond_with(f, TG_UNREACHABLE, TG_NOT_FOUND, TG_NOT_LEADER);
    assert_int_equal(call_any(f), TG_NOT_FOUND);
    respond_with(f, TG_BUSY, TG_NOT_FOUND, TG_NOT_LEADER); /* the leader is asked again */
    assert_int_not_equal(call_any(f), TG_NOT_FOUND);
    coordinator_trio_follow(f, -1);
    assert_int_equal(call_any(f), TG_UNREACHABLE);
}

static void test_call_any_final_error(void **state)
{
    struct coordinator_trio *f = *state;

    all_lead(f);
    respond_with(f, TG_FUTURE, 0, 0);
    f->error_count = 1;
    assert_int_equal(call_any(f), TG_FUTURE);
}

#define TEST(name) \
    cmocka_unit_test_setup_teardown(name, coordinator_trio_setup, coordinator_trio_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_follows_hint_to_unknown_peer),
        TEST(test_uses_learned_peers),
        TEST(test_peer_eviction),
        TEST(test_call_any_tries_each_peer),
        TEST(test_call_any_final_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
