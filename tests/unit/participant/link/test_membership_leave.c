/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for closing membership in every phase. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "participant/link/registration.h"
#include "tests/lib/fake_coordinator.h"
#include "tests/unit/participant/link/membership_fixture.h"

static void test_close_during_registration(void **state)
{
    struct fixture *f = *state;

    f->hold = true;
    start(f);
    expect(f, &f->held_count, 1);
    loop_thread_call(&f->thread, begin_close, f);
    assert_int_equal(f->closed, 0); /* pending until the leader client closes */
    loop_thread_call(&f->thread, close_client, f);
    expect(f, &f->closed, 1);
    assert_int_equal(f->joined, 0);
}

static void test_close_during_heartbeat(void **state)
{
    struct fixture *f = *state;

    start(f);
    expect(f, &f->answered, 1);
    pthread_mutex_lock(&f->lock);
    f->hold = true;
    pthread_mutex_unlock(&f->lock);
    expect(f, &f->held_count, 1);
    loop_thread_call(&f->thread, begin_close, f);
    loop_thread_call(&f->thread, close_client, f);
    expect(f, &f->closed, 1);
}

static void test_close_during_startup(void **state)
{
    struct fixture *f = *state;

    start(f);
    loop_thread_call(&f->thread, begin_close, f); /* the first save may still be running */
    expect(f, &f->closed, 1);
}

static void test_close_between_retries(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < 8; i++)
        f->register_errors[i] = TG_NOSPACE;
    f->register_message = "full";
    f->register_error_count = 8;
    start(f);
    expect(f, &f->registrations, 1);
    let_timers_run(f);
    loop_thread_call(&f->thread, begin_close, f);
    expect(f, &f->closed, 1);
}

static void test_close_from_joined_hook(void **state)
{
    struct fixture *f = *state;

    f->close_in_joined = true;
    start(f);
    expect(f, &f->closed, 1);
    assert_int_equal(f->beats, 0);
}

static void test_close_from_heartbeat_hook(void **state)
{
    struct fixture *f = *state;

    f->close_in_answered = true;
    start(f);
    expect(f, &f->closed, 1);
    assert_int_equal(f->answered, 1);
}

static void test_close_after_fencing(void **state)
{
    struct fixture *f = *state;

    f->beat_err = TG_FENCED;
    start(f);
    expect(f, &f->fenced, 1);
    loop_thread_call(&f->thread, begin_close, f);
    expect(f, &f->closed, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_close_during_registration), TEST(test_close_during_heartbeat),
        TEST(test_close_during_startup),      TEST(test_close_between_retries),
        TEST(test_close_from_joined_hook),    TEST(test_close_from_heartbeat_hook),
        TEST(test_close_after_fencing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
