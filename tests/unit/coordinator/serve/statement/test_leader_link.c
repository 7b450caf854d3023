/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for the leader client inside a coordinator: local dispatch, forwarding and outcomes. */
#include "coordinator/serve/statement/leader_link.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/proto/message.h"
#include "common/proto/msg_query.h"
#include "common/rpc/rpc.h"
#include "tests/lib/coordinator_scene.h"

enum { OTHER = 2, THIRD = 3 };

/* This node (1) with its fake consensus, and two others that are only RPC servers. */
struct other {
    struct rpc_server *server;
    unsigned calls;
    int err;                  /* returned with the header "hello" */
    struct rpc_request *held; /* held without a response when `mute` */
    bool mute;
    struct fake_consensus *consensus;
    unsigned steps_down_at; /* number of the call at which THIRD becomes leader */
};

struct fixture {
    struct coordinator_scene scene;
    struct loop *loop;
    struct loop_timer *step;
    struct loop_timer *limit;
    struct health health;
    struct dispatch dispatch;
    struct leader_link link;
    struct other others[2];
    unsigned responses;
    int err;
    char head[64];
};

static void on_request(void *ctx, struct rpc_request *request)
{
    struct other *other = ctx;

    other->calls++;
    if (other->calls == other->steps_down_at)
        fake_consensus_set_other_leader(other->consensus, THIRD);
    if (other->mute) {
        other->held = request;
        return;
    }
    rpc_request_reply_status(request, other->err,
                             TG_ERRMSG(other->err == 0 ? "" : "injected error"),
                             slice_str("hello"));
}

static void step(void *data)
{
    struct fixture *f = data;

    fake_consensus_run(f->scene.fake);
}

static void on_test_timeout(void *data)
{
    (void)data;
    fail_msg("the call did not complete");
}

static void open_other(struct fixture *f, unsigned index)
{
    struct rpc_server_options options = {.host = "127.0.0.1", .secret = "s", .connections_max = 16};
    struct tg_errmsg msg;
    struct dispatch_peer *peer = &f->dispatch.peers[1 + index];

    assert_int_equal(rpc_server_open(f->loop, &options, on_request, &f->others[index],
                                     &f->others[index].server, &msg),
                     0);
    f->others[index].consensus = f->scene.fake;
    peer->id = OTHER + index;
    snprintf(peer->rpc, sizeof peer->rpc, "127.0.0.1:%u", rpc_server_port(f->others[index].server));
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct tg_errmsg msg;

    coordinator_scene_open(&f->scene);
    health_init(&f->health, 5000, clock_monotonic_ms(&f->scene.clock.clock));
    assert_int_equal(loop_open(&f->loop, &msg), 0);
    f->dispatch = (struct dispatch){.consensus = f->scene.consensus,
                                    .health = &f->health,
                                    .clock = &f->scene.clock.clock,
                                    .self = FAKE_CONSENSUS_ID,
                                    .peer_count = 3};
    f->dispatch.peers[0].id = FAKE_CONSENSUS_ID;
    open_other(f, 0);
    open_other(f, 1);
    assert_int_equal(leader_link_open(&f->link, f->loop, &f->dispatch, "s", &msg), 0);
    f->step = loop_timer_open(f->loop, step, f);
    f->limit = loop_timer_open(f->loop, on_test_timeout, f);
    loop_timer_start(f->step, 1, 1);
    *state = f;
    return 0;
}

static void server_closed(void *data)
{
    (void)data;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    loop_timer_close(f->step);
    loop_timer_close(f->limit);
    coordinator_scene_close(&f->scene);
    leader_link_close(&f->link);
    for (unsigned i = 0; i < 2; i++) {
        if (f->others[i].held != NULL)
            rpc_request_drop(f->others[i].held);
        rpc_server_close(f->others[i].server, server_closed, NULL);
    }
    loop_close(f->loop);
    health_close(&f->health);
    free(f);
    return 0;
}

static void on_done(void *data, const struct rpc_reply *response)
{
    struct fixture *f = data;

    f->responses++;
    f->err = response->err;
    snprintf(f->head, sizeof f->head, "%.*s", (int)response->header.len,
             response->header.len > 0 ? (const char *)response->header.data : "");
    loop_stop(f->loop);
}

static void call(struct fixture *f, uint64_t timeout_ms)
{
    struct msg_query message = {.kind = QUERY_HEALTH};
    struct buf head = BUF_INIT;

    msg_query_encode(&message, &head);
    leader_client_call(f->link.client, MSG_QUERY, &head, timeout_ms, timeout_ms, on_done, f);
}

static void run(struct fixture *f)
{
    loop_timer_start(f->limit, 10000, 0);
    loop_run(f->loop);
    assert_int_equal(f->responses, 1);
}

static void follow(struct fixture *f, uint64_t leader)
{
    fake_consensus_set_leader(f->scene.fake, false);
    fake_consensus_set_other_leader(f->scene.fake, leader);
}

static void test_local_dispatch(void **state)
{
    struct fixture *f = *state;

    call(f, 60000);
    run(f);
    assert_int_equal(f->err, 0);
    assert_int_equal(f->others[0].calls + f->others[1].calls, 0);
}

static void test_follower_forwards(void **state)
{
    struct fixture *f = *state;

    follow(f, OTHER);
    call(f, 60000);
    run(f);
    assert_int_equal(f->err, 0);
    assert_string_equal(f->head, "hello");
}

static void test_error_keeps_header(void **state)
{
    struct fixture *f = *state;

    follow(f, OTHER);
    f->others[0].err = TG_LABEL_EXISTS;
    call(f, 60000);
    run(f);
    assert_int_equal(f->err, TG_LABEL_EXISTS);
    assert_string_equal(f->head, "hello");
}

static void find_leader(struct loop_call *later)
{
    struct fixture *f = later->data;

    fake_consensus_set_other_leader(f->scene.fake, THIRD);
}

static void test_waits_for_election(void **state)
{
    struct fixture *f = *state;
    struct loop_call later = {.run = find_leader, .data = f};

    follow(f, 0);
    call(f, 60000);
    loop_post(f->loop, &later);
    run(f);
    assert_int_equal(f->err, 0);
    assert_int_equal(f->others[1].calls, 1);
}

static void test_hung_leader_is_abandoned(void **state)
{
    struct fixture *f = *state;

    follow(f, OTHER);
    f->others[0].mute = true;
    f->others[0].steps_down_at = 1;
    call(f, 600000);
    run(f);
    assert_int_equal(f->err, 0);
    assert_int_equal(f->others[0].calls, 1);
    assert_int_equal(f->others[1].calls, 1);
}

static void test_leader_change_during_backoff(void **state)
{
    struct fixture *f = *state;

    follow(f, OTHER);
    f->others[0].err = TG_NOT_LEADER;
    f->others[0].steps_down_at = 7;
    call(f, 60000);
    run(f);
    assert_int_equal(f->err, 0);
    assert_int_equal(f->others[0].calls, 7);
    assert_int_equal(f->others[1].calls, 1);
}

/* Lets the first attempt of a later call be sent at once, however short its timeout. */
static void connect_to(struct fixture *f, uint64_t leader)
{
    follow(f, leader);
    call(f, 60000);
    run(f);
    f->responses = f->others[leader - OTHER].calls = 0;
}

/* A leader that responds synchronously, so that no attempt can be cut short by the deadline. */
struct script {
    int first, rest;
    unsigned calls;
};

static const char *always_local(void *data)
{
    (void)data;
    return "";
}

static void dispatch_script(void *data, uint16_t type, struct slice head,
                            leader_dispatch_done *done, void *attempt)
{
    struct script *script = data;

    (void)type;
    done(attempt, script->calls++ == 0 ? script->first : script->rest, TG_ERRMSG(""), head);
}

static int call_script(struct fixture *f, int first, int rest)
{
    struct script script = {.first = first, .rest = rest};
    struct leader_hooks hooks = {always_local, dispatch_script, &script, NULL};

    leader_client_close(f->link.client);
    f->link.client = leader_client_open_local(f->loop, &hooks, "s");
    f->responses = 0;
    call(f, 100);
    run(f);
    return f->err;
}

static void test_no_leader_is_unreachable(void **state)
{
    struct fixture *f = *state;

    follow(f, 0);
    call(f, 100);
    run(f);
    assert_int_equal(f->err, TG_UNREACHABLE);
}

static void test_rejected_request_is_unreachable(void **state)
{
    assert_int_equal(call_script(*state, TG_NOT_LEADER, TG_BUSY), TG_UNREACHABLE);
}

static void test_later_rejection_keeps_outcome_unknown(void **state)
{
    assert_int_equal(call_script(*state, TG_UNKNOWN_OUTCOME, TG_NOSPACE), TG_UNKNOWN_OUTCOME);
    assert_int_equal(call_script(*state, TG_CLOSED, TG_NOMEM), TG_UNKNOWN_OUTCOME);
    assert_int_equal(call_script(*state, TG_TIMEOUT, TG_NOT_LEADER), TG_UNKNOWN_OUTCOME);
    assert_int_equal(call_script(*state, TG_CANCELED, TG_BUSY), TG_UNKNOWN_OUTCOME);
    assert_int_equal(call_script(*state, TG_NOSPACE, TG_OK), TG_NOSPACE);
}

static void test_no_response_is_unknown_outcome(void **state)
{
    struct fixture *f = *state;

    connect_to(f, OTHER);
    f->others[0].mute = true;
    call(f, 150);
    run(f);
    assert_int_equal(f->err, TG_UNKNOWN_OUTCOME);
}

static void test_close_cancels_calls(void **state)
{
    struct fixture *f = *state;

    follow(f, OTHER);
    call(f, 60000);
    leader_link_close(&f->link);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, TG_CANCELED);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_local_dispatch),
        TEST(test_follower_forwards),
        TEST(test_error_keeps_header),
        TEST(test_waits_for_election),
        TEST(test_hung_leader_is_abandoned),
        TEST(test_leader_change_during_backoff),
        TEST(test_no_leader_is_unreachable),
        TEST(test_rejected_request_is_unreachable),
        TEST(test_later_rejection_keeps_outcome_unknown),
        TEST(test_no_response_is_unknown_outcome),
        TEST(test_close_cancels_calls),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
