/* SPDX-License-Identifier: Apache-2.0 */
/* Fixture: a participant's membership against a scripted coordinator. */
#ifndef TG_TESTS_UNIT_PARTICIPANT_LINK_MEMBERSHIP_FIXTURE_H
#define TG_TESTS_UNIT_PARTICIPANT_LINK_MEMBERSHIP_FIXTURE_H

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
#include "participant/link/registration.h"
#include "tests/lib/fake_coordinator.h"

enum { REGISTERED_MAX = 8, SAVED_MAX = 8, WAIT_MS = 15000 };

static const char CLUSTER[] = "11111111-2222-4333-8444-555555555555";

enum { TICKS = 5, TICK_MS = 20 };

struct fixture {
    struct loop_thread thread;
    struct fake_coordinator coordinator;
    struct leader_client *client;
    struct random_seeded random;
    struct node_identity identity;
    struct registration *registration;
    struct registration_record record; /* initial value */

    pthread_mutex_t lock; /* protects the fields below */
    unsigned registrations, saves, beats, renewals;
    struct msg_register registered[REGISTERED_MAX];
    struct registration_record saved[SAVED_MAX];
    struct msg_heartbeat beat; /* most recent */
    int register_errors[8];
    const char *register_message;
    unsigned register_error_count;
    int beat_err;
    int save_err;
    unsigned fills, ticks;
    struct loop_timer *ticker;
    int fill_err;
    atomic_bool blocks_fill;
    bool hold; /* withhold all responses */
    struct rpc_request *held[8];
    unsigned held_count;
    unsigned joined, answered, fenced, closed;
    int fenced_err;
    char fenced_message[128];
    txn_id dead; /* from the most recent response */
    bool close_in_joined, close_in_answered;
    bool rejoin;
};

/* ---- the coordinator ---- */

static inline void handle_register(struct fixture *f, struct rpc_request *request)
{
    struct msg_register message;
    struct msg_register_reply reply = {.node = 4, .feature_level = FEATURE_LEVEL_MAX};
    struct buf header = BUF_INIT;

    assert_int_equal(msg_register_decode(rpc_request_header(request), &message), 0);
    unsigned n = f->registrations++;
    if (n < REGISTERED_MAX)
        f->registered[n] = message;
    if (n < f->register_error_count) {
        struct tg_errmsg msg;
        const int err = tg_fail(&msg, f->register_errors[n], "%s", f->register_message);

        rpc_request_reply_status(request, err, &msg, slice_of(NULL, 0));
        return;
    }
    reply.epoch = 100 + n;
    strcpy(reply.cluster_uuid, CLUSTER);
    msg_register_reply_encode(&reply, &header);
    rpc_request_reply(request, 0, slice_of(header.data, header.len), slice_of(NULL, 0));
    buf_close(&header);
}

static inline void handle_heartbeat(struct fixture *f, struct rpc_request *request)
{
    txn_id dead = 55;
    struct msg_heartbeat_reply reply = {.dead = &dead, .dead_count = 1, .txn_low_water = 9};
    struct buf header = BUF_INIT;

    msg_heartbeat_close(&f->beat);
    assert_int_equal(msg_heartbeat_decode(rpc_request_header(request), &f->beat), 0);
    f->beats++;
    if (f->beat_err != 0) {
        rpc_request_fail(request, f->beat_err, "so the test says");
        return;
    }
    msg_heartbeat_reply_encode(&reply, &header);
    rpc_request_reply(request, 0, slice_of(header.data, header.len), slice_of(NULL, 0));
    buf_close(&header);
}

static inline void handle(void *data, struct rpc_request *request)
{
    struct fixture *f = data;

    pthread_mutex_lock(&f->lock);
    f->renewals += rpc_request_type(request) == MSG_RENEW;
    if (rpc_request_type(request) == MSG_RENEW)
        rpc_request_fail(request, TG_UNSUPPORTED, "as in release 0.2.0");
    else if (f->hold)
        f->held[f->held_count++] = request;
    else if (rpc_request_type(request) == MSG_REGISTER)
        handle_register(f, request);
    else
        handle_heartbeat(f, request);
    pthread_mutex_unlock(&f->lock);
}

/* ---- the node's hooks ---- */

static inline int save(void *data, const struct registration_record *record)
{
    struct fixture *f = data;

    pthread_mutex_lock(&f->lock);
    if (f->saves < SAVED_MAX)
        f->saved[f->saves] = *record;
    f->saves++;
    int err = f->save_err;
    pthread_mutex_unlock(&f->lock);
    return err;
}

static inline void closed(void *data)
{
    struct fixture *f = data;

    pthread_mutex_lock(&f->lock);
    f->closed++;
    pthread_mutex_unlock(&f->lock);
}

static inline void joined(void *data)
{
    struct fixture *f = data;

    pthread_mutex_lock(&f->lock);
    f->joined++;
    bool close = f->close_in_joined;
    pthread_mutex_unlock(&f->lock);
    if (close)
        registration_close(f->registration, closed, f);
}

static inline int fill(void *data, struct msg_heartbeat *message)
{
    struct fixture *f = data;

    while (f->blocks_fill)
        usleep(1000);
    message->live = malloc(2 * sizeof *message->live);
    message->live[0] = 3;
    message->live[1] = 8;
    message->live_count = 2;
    message->request_high = 8;
    message->disk_free_bytes = 1234;
    pthread_mutex_lock(&f->lock);
    f->fills++;
    int err = f->fill_err;
    pthread_mutex_unlock(&f->lock);
    return err;
}

static inline void answered(void *data, struct msg_heartbeat_reply *reply)
{
    struct fixture *f = data;

    pthread_mutex_lock(&f->lock);
    f->answered++;
    f->dead = reply->dead_count == 1 ? reply->dead[0] : 0;
    bool close = f->close_in_answered && f->closed == 0;
    pthread_mutex_unlock(&f->lock);
    msg_heartbeat_reply_close(reply);
    if (close)
        registration_close(f->registration, closed, f);
}

static inline void fenced(void *data, int err, const char *sentence)
{
    struct fixture *f = data;

    pthread_mutex_lock(&f->lock);
    f->fenced++;
    f->fenced_err = err;
    snprintf(f->fenced_message, sizeof f->fenced_message, "%s", sentence);
    pthread_mutex_unlock(&f->lock);
}

/* ---- fixture ---- */

static inline void open_all(void *data)
{
    struct fixture *f = data;
    struct registration_options options = {.wanted = 4, .heartbeat_ms = 20, .rejoin = f->rejoin};
    struct registration_hooks hooks = {save, joined, fill, answered, fenced, f};

    strcpy(options.http, "127.0.0.1:8040");
    strcpy(options.rpc, "127.0.0.1:8060");
    assert_int_equal(leader_client_open(f->thread.loop, f->coordinator.address,
                                        FAKE_COORDINATOR_SECRET, &f->client, NULL),
                     0);
    f->registration = registration_open(f->thread.loop, f->client, &options, &f->record, &hooks,
                                        &f->random.source, &f->identity);
    registration_start(f->registration);
}

static inline void start(struct fixture *f)
{
    loop_thread_call(&f->thread, open_all, f);
}

static inline void begin_close(void *data)
{
    struct fixture *f = data;

    registration_close(f->registration, closed, f);
    f->registration = NULL;
}

static inline void close_client(void *data)
{
    struct fixture *f = data;

    leader_client_close(f->client);
    f->client = NULL;
}

static inline void drop_held(void *data)
{
    struct fixture *f = data;

    while (f->held_count > 0)
        rpc_request_drop(f->held[--f->held_count]);
}

static inline int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    pthread_mutex_init(&f->lock, NULL);
    random_seeded_init(&f->random, 5);
    loop_thread_open(&f->thread);
    fake_coordinator_open(&f->coordinator, &f->thread, 1);
    fake_coordinator_follow(&f->coordinator, &f->coordinator);
    fake_coordinator_handle(&f->coordinator, handle, f);
    *state = f;
    return 0;
}

/* Waits until a counter has reached a value. */
static inline void expect(struct fixture *f, const unsigned *counter, unsigned value)
{
    for (unsigned ms = 0;; ms++) {
        pthread_mutex_lock(&f->lock);
        bool reached = *counter >= value;
        pthread_mutex_unlock(&f->lock);
        if (reached)
            return;
        assert_true(ms < WAIT_MS);
        usleep(1000);
    }
}

static inline void tick(void *data)
{
    struct fixture *f = data;

    pthread_mutex_lock(&f->lock);
    if (++f->ticks == TICKS)
        loop_timer_close(f->ticker);
    pthread_mutex_unlock(&f->lock);
}

static inline void start_ticker(void *data)
{
    struct fixture *f = data;

    f->ticker = loop_timer_open(f->thread.loop, tick, f);
    loop_timer_start(f->ticker, TICK_MS, TICK_MS);
}

/* Waits for several timer rounds on the loop, so that a pending heartbeat would have fired. */
static inline void let_timers_run(struct fixture *f)
{
    loop_thread_call(&f->thread, start_ticker, f);
    expect(f, &f->ticks, TICKS);
}

static inline int teardown(void **state)
{
    struct fixture *f = *state;

    if (f->closed == 0)
        loop_thread_call(&f->thread, begin_close, f);
    loop_thread_call(&f->thread, close_client, f);
    expect(f, &f->closed, 1);
    loop_thread_call(&f->thread, drop_held, f);
    fake_coordinator_close(&f->coordinator);
    loop_thread_close(&f->thread);
    assert_int_equal(f->closed, 1);
    msg_heartbeat_close(&f->beat);
    pthread_mutex_destroy(&f->lock);
    free(f);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
