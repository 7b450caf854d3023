/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for registration, heartbeats and fencing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "participant/link/registration.h"
#include "tests/lib/fake_coordinator.h"
#include "tests/unit/participant/link/membership_fixture.h"

static void test_first_registration(void **state)
{
    struct fixture *f = *state;

    start(f);
    expect(f, &f->joined, 1);
    pthread_mutex_lock(&f->lock);
    const struct msg_register *message = &f->registered[0];
    assert_int_equal(message->requested_id, 4);
    assert_int_equal(message->previous_nonce, 0);
    assert_int_not_equal(message->new_nonce, 0);
    assert_int_equal(strlen(message->node_uuid), UUID_BYTES - 1);
    assert_string_equal(message->cluster_uuid, "");
    assert_string_equal(message->http, "127.0.0.1:8040");
    assert_string_equal(message->rpc, "127.0.0.1:8060");
    /* The nonce is saved as pending before it is sent, and as accepted before the node serves. */
    assert_int_equal(f->saves, 2);
    assert_true(f->saved[0].pending_nonce == message->new_nonce);
    assert_int_equal(f->saved[0].nonce, 0);
    assert_true(f->saved[1].nonce == message->new_nonce);
    assert_int_equal(f->saved[1].pending_nonce, 0);
    assert_int_equal(f->saved[1].node, 4);
    assert_int_equal(f->saved[1].epoch, 100);
    assert_string_equal(f->saved[1].cluster_uuid, CLUSTER);
    assert_string_equal(f->saved[1].node_uuid, message->node_uuid);
    pthread_mutex_unlock(&f->lock);
    assert_int_equal(atomic_load(&f->identity.node), 4);
    assert_int_equal(atomic_load(&f->identity.epoch), 100);
}

static void test_restart_presents_last_nonce(void **state)
{
    struct fixture *f = *state;

    strcpy(f->record.node_uuid, "aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee");
    strcpy(f->record.cluster_uuid, CLUSTER);
    f->record.node = 4;
    f->record.nonce = 77;
    start(f);
    expect(f, &f->joined, 1);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->registrations, 1);
    assert_int_equal(f->registered[0].previous_nonce, 77);
    assert_string_equal(f->registered[0].node_uuid, f->record.node_uuid);
    assert_string_equal(f->registered[0].cluster_uuid, CLUSTER);
    pthread_mutex_unlock(&f->lock);
}

/* A previous run's registration may or may not have been applied, so it is repeated first. */
static void test_pending_nonce_is_registered_first(void **state)
{
    struct fixture *f = *state;

    strcpy(f->record.node_uuid, "aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee");
    f->record.nonce = 77;
    f->record.pending_nonce = 78;
    start(f);
    expect(f, &f->joined, 1);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->registrations, 2);
    assert_int_equal(f->registered[0].previous_nonce, 77);
    assert_int_equal(f->registered[0].new_nonce, 78);
    assert_int_equal(f->registered[1].previous_nonce, 78);
    assert_int_not_equal(f->registered[1].new_nonce, 78);
    assert_int_equal(f->saves, 3);
    assert_int_equal(f->saved[0].nonce, 78);
    assert_int_equal(f->saved[0].pending_nonce, 0);
    assert_int_equal(f->saved[1].nonce, 78);
    assert_true(f->saved[1].pending_nonce == f->registered[1].new_nonce);
    pthread_mutex_unlock(&f->lock);
    assert_int_equal(atomic_load(&f->identity.epoch), 101);
}

/* With --rejoin, the previous run's registration may be obsolete. */
static void test_rejoin_ignores_fenced_pending_nonce(void **state)
{
    struct fixture *f = *state;

    f->rejoin = true;
    f->record.nonce = 77;
    f->record.pending_nonce = 78;
    f->register_errors[0] = TG_FENCED;
    f->register_message = "the directory is an old copy";
    f->register_error_count = 1;
    start(f);
    expect(f, &f->joined, 1);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->fenced, 0);
    assert_int_equal(f->registrations, 2);
    assert_int_equal(f->registered[0].new_nonce, 78);
    assert_int_not_equal(f->registered[1].new_nonce, 78);
    assert_true(f->registered[1].rejoin);
    pthread_mutex_unlock(&f->lock);
}

static void test_transient_error_retries_same_nonce(void **state)
{
    struct fixture *f = *state;

    f->register_errors[0] = TG_NOSPACE;
    f->register_errors[1] = TG_LIMIT;
    f->register_errors[2] = TG_NOMEM;
    f->register_message = "not now";
    f->register_error_count = 3;
    start(f);
    expect(f, &f->joined, 1);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->registrations, 4);
    for (unsigned i = 1; i < 4; i++)
        assert_true(f->registered[i].new_nonce == f->registered[0].new_nonce);
    assert_int_equal(f->fenced, 0);
    pthread_mutex_unlock(&f->lock);
}

static void test_new_node_waits_for_cluster(void **state)
{
    struct fixture *f = *state;

    f->register_errors[0] = f->register_errors[1] = CAUSE_NOT_FORMED;
    f->register_message = "too early";
    f->register_error_count = 2;
    start(f);
    expect(f, &f->joined, 1);
    assert_int_equal(f->fenced, 0);
}

static void test_known_node_rejects_unformed_cluster(void **state)
{
    struct fixture *f = *state;

    strcpy(f->record.cluster_uuid, CLUSTER);
    f->record.nonce = 77;
    f->register_errors[0] = CAUSE_NOT_FORMED;
    f->register_message = "too early";
    f->register_error_count = 1;
    start(f);
    expect(f, &f->fenced, 1);
    assert_int_equal(f->joined, 0);
}

static void test_stale_copy_is_fenced(void **state)
{
    struct fixture *f = *state;

    f->register_errors[0] = TG_FENCED;
    f->register_message = "the directory is an old copy";
    f->register_error_count = 1;
    start(f);
    expect(f, &f->fenced, 1);
    let_timers_run(f);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->fenced, 1);
    assert_int_equal(f->fenced_err, TG_FENCED);
    assert_string_equal(f->fenced_message, "the directory is an old copy");
    assert_int_equal(f->joined, 0);
    assert_int_equal(f->registrations, 1);
    pthread_mutex_unlock(&f->lock);
}

static void test_failed_save_blocks_registration(void **state)
{
    struct fixture *f = *state;

    f->save_err = TG_NOSPACE;
    start(f);
    expect(f, &f->saves, 1);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->registrations, 0);
    assert_int_equal(f->fenced, 0);
    f->save_err = 0; /* the disk has space again */
    pthread_mutex_unlock(&f->lock);
    expect(f, &f->joined, 1);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->registrations, 1);
    assert_int_equal(f->fenced, 0);
    pthread_mutex_unlock(&f->lock);
}

/* ---- heartbeats ---- */

static void test_heartbeat_round_trip(void **state)
{
    struct fixture *f = *state;

    start(f);
    expect(f, &f->answered, 3);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->beat.node, 4);
    assert_int_equal(f->beat.epoch, 100);
    assert_int_equal(f->beat.request_high, 8);
    assert_int_equal(f->beat.live_count, 2);
    assert_int_equal(f->beat.live[1], 8);
    assert_int_equal(f->beat.disk_free_bytes, 1234);
    assert_int_equal(f->dead, 55);
    pthread_mutex_unlock(&f->lock);
}

static void test_failed_fill_skips_heartbeat(void **state)
{
    struct fixture *f = *state;

    f->fill_err = TG_IO;
    start(f);
    expect(f, &f->fills, 3);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->beats, 0);
    f->fill_err = 0;
    pthread_mutex_unlock(&f->lock);
    expect(f, &f->answered, 1);
}

static void test_heartbeats_continue_after_error(void **state)
{
    struct fixture *f = *state;

    f->beat_err = TG_NOMEM;
    start(f);
    expect(f, &f->beats, 3);
    pthread_mutex_lock(&f->lock);
    assert_int_equal(f->answered, 0);
    f->beat_err = 0;
    pthread_mutex_unlock(&f->lock);
    expect(f, &f->answered, 1);
    assert_int_equal(f->fenced, 0);
}

static void test_heartbeat_fences_node(void **state)
{
    struct fixture *f = *state;

    f->beat_err = TG_FENCED;
    start(f);
    expect(f, &f->fenced, 1);
    pthread_mutex_lock(&f->lock);
    unsigned beats = f->beats;
    pthread_mutex_unlock(&f->lock);
    let_timers_run(f);
    assert_int_equal(f->beats, beats);
    assert_int_equal(f->fenced, 1);
}

static void test_renewals_wait_for_no_report(void **state)
{
    struct fixture *f = *state;

    f->blocks_fill = true;
    start(f);
    expect(f, &f->renewals, 3);
    f->blocks_fill = false;
    expect(f, &f->answered, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_renewals_wait_for_no_report),
        TEST(test_first_registration),
        TEST(test_restart_presents_last_nonce),
        TEST(test_pending_nonce_is_registered_first),
        TEST(test_rejoin_ignores_fenced_pending_nonce),
        TEST(test_transient_error_retries_same_nonce),
        TEST(test_new_node_waits_for_cluster),
        TEST(test_known_node_rejects_unformed_cluster),
        TEST(test_stale_copy_is_fenced),
        TEST(test_failed_save_blocks_registration),
        TEST(test_heartbeat_round_trip),
        TEST(test_failed_fill_skips_heartbeat),
        TEST(test_heartbeats_continue_after_error),
        TEST(test_heartbeat_fences_node),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
