/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for charging a request's allocations, waiting for memory, and deciding when to trim. */
#include "common/base/memory_account.h"

#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "common/base/buf.h"
#include "common/base/memory_trim.h"

#define MIB ((size_t)1024 * 1024)

static struct memory_budget budget = {.limit = 64 * MIB, .holders = "tests", .advice = "advice"};

static struct memory_account *enter(struct memory_account_options options)
{
    options.budget = &budget;
    options.small_bytes = MIB;
    struct memory_account *account = memory_account_open(&options);

    memory_account_enter(account);
    return account;
}

static void leave(struct memory_account *account)
{
    memory_account_enter(NULL);
    memory_account_close(account);
}

static void test_allocations_are_charged_first(void **state)
{
    struct memory_account *account = enter((struct memory_account_options){0});
    struct buf text = BUF_INIT;
    struct tg_errmsg msg;
    void *block = memory_alloc(20 * MIB);

    (void)state;
    assert_int_equal(buf_reserve(&text, 32 * MIB), 0);
    assert_int_equal(atomic_load(&budget.used), 52 * MIB + MIB / 16); /* a step for the header */
    assert_false(memory_account_explain(account, TG_NOMEM, &msg));
    assert_null(memory_realloc(block, 25 * MIB)); /* an eighth is for small accounts */
    assert_int_equal(buf_reserve(&text, 33 * MIB), TG_NOMEM);
    assert_false(memory_account_explain(account, TG_IO, &msg));
    assert_true(memory_account_explain(account, TG_NOMEM, &msg));
    assert_non_null(strstr(msg.text, "tests on this node use 52 of 64 MiB"));

    size_t len;
    free(buf_take(&text, &len));
    assert_in_range(atomic_load(&budget.used), 20 * MIB, 21 * MIB);
    leave(account);
    assert_int_equal(atomic_load(&budget.used), 0);
    block = memory_realloc(block, 100 * MIB); /* it outlives the account */
    assert_non_null(block);
    memory_free(block);
    assert_int_equal(atomic_load(&budget.used), 0);
}

static bool admits(struct memory_account_options options, size_t taken_mib, size_t bytes)
{
    struct memory_account *account = enter(options);
    struct memory_charge charge = {0};

    memory_budget_force(&budget, taken_mib * MIB);
    const bool fits = memory_charge_set(&charge, bytes);
    assert_true(memory_charge_set(&charge, 0));
    memory_budget_release(&budget, taken_mib * MIB);
    leave(account);
    return fits;
}

static void test_small_requests_come_first(void **state)
{
    const struct memory_account_options read = {.reserve_bytes = 8 * MIB};
    const struct memory_account_options load = {.guaranteed_bytes = MIB / 2};
    const atomic_bool stopped = true;

    (void)state;
    assert_true(admits(read, 40, 2 * MIB));
    assert_false(admits(read, 41, 2 * MIB));
    assert_true(admits(read, 59, MIB));
    assert_false(admits(read, 60, 1));
    assert_true(admits(load, 63, MIB));
    assert_false(admits(load, 64, MIB));
    assert_true(admits(load, 64, MIB / 2));
    /* Neither of these waits. */
    assert_false(admits((struct memory_account_options){.wait_ms = UINT64_MAX}, 0, 57 * MIB));
    assert_false(admits(
        (struct memory_account_options){.wait_ms = UINT64_MAX, .stop = {NULL, &stopped}}, 64, 1));
}

static pthread_barrier_t all_hold;

/* Holds 12 MiB, then needs 30. Returns its argument if it got them. */
static void *grow_twice(void *granted)
{
    struct memory_account *account = enter((struct memory_account_options){.wait_ms = UINT64_MAX});
    struct memory_charge charge = {0};
    bool fits = memory_charge_set(&charge, 12 * MIB);

    pthread_barrier_wait(&all_hold);
    fits = fits && memory_charge_set(&charge, 30 * MIB);
    (void)memory_charge_set(&charge, 0);
    leave(account);
    return fits ? granted : NULL;
}

static void test_waiters_do_not_deadlock(void **state)
{
    pthread_t threads[4];
    int granted = 0;

    pthread_barrier_init(&all_hold, NULL, 4);
    for (int i = 0; i < 4; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, grow_twice, state), 0);
    for (int i = 0; i < 4; i++) {
        void *result;
        pthread_join(threads[i], &result);
        granted += result != NULL;
    }
    pthread_barrier_destroy(&all_hold);
    assert_in_range(granted, 1, 3);
    assert_int_equal(atomic_load(&budget.used) + atomic_load(&budget.waiters_hold), 0);
}

static void test_a_waiter_gets_freed_memory(void **state)
{
    pthread_t thread;
    void *result;

    pthread_barrier_init(&all_hold, NULL, 1);
    memory_budget_force(&budget, 40 * MIB);
    assert_false(memory_budget_is_contended(&budget));
    assert_int_equal(pthread_create(&thread, NULL, grow_twice, state), 0);
    while (!memory_budget_is_contended(&budget))
        sched_yield();
    memory_budget_release(&budget, 40 * MIB);
    pthread_join(thread, &result);
    pthread_barrier_destroy(&all_hold);
    assert_non_null(result);
}

static struct memory_budget child = {
    .parent = &budget, .limit = 16 * MIB, .holders = "loads", .advice = "advice"};

static void test_prepaid_bytes_are_charged_once(void **state)
{
    struct memory_account *account = memory_account_open(
        &(struct memory_account_options){.budget = &child, .prepaid_bytes = 4 * MIB});
    struct memory_charge charge = {0};

    (void)state;
    memory_account_enter(account);
    memory_budget_force(&child, 16 * MIB);
    assert_true(memory_charge_set(&charge, 4 * MIB));
    assert_false(memory_charge_set(&charge, 4 * MIB + 1));
    memory_budget_release(&child, 12 * MIB);
    assert_true(memory_charge_set(&charge, 6 * MIB));
    assert_int_equal(atomic_load(&child.used), 6 * MIB);
    assert_true(memory_charge_set(&charge, 0));
    assert_int_equal(atomic_load(&child.used), 4 * MIB);
    leave(account);
    memory_budget_release(&child, 4 * MIB);
    assert_int_equal(atomic_load(&budget.used), 0);
}

static void test_headroom_is_granted_in_a_full_budget(void **state)
{
    struct memory_account *account =
        memory_account_open(&(struct memory_account_options){.budget = &child});
    struct memory_charge charge = {0};

    (void)state;
    memory_account_enter(account);
    assert_true(memory_charge_set(&charge, 2 * MIB));
    memory_account_set_headroom(account, MIB);
    memory_budget_force(&child, 14 * MIB);
    assert_true(memory_charge_set(&charge, 3 * MIB));
    assert_false(memory_charge_set(&charge, 3 * MIB + 1));
    assert_true(memory_charge_set(&charge, 0));
    memory_account_set_headroom(account, 0);
    assert_false(memory_charge_set(&charge, MIB));
    leave(account);
    memory_budget_release(&child, 14 * MIB);
}

static void test_trims_near_the_limit_and_when_idle(void **state)
{
    struct memory_budget node = {.limit = 1024 * MIB, .used = 500 * MIB};
    struct memory_trim trim = {.budget = &node, .lowest = 50 * MIB};

    (void)state;
    assert_false(memory_trim_is_due(&trim, 700 * MIB));
    assert_true(memory_trim_is_due(&trim, 800 * MIB));
    trim.lowest = 790 * MIB;
    assert_false(memory_trim_is_due(&trim, 800 * MIB));
    atomic_store(&node.used, 0);
    int trims = 0;
    for (int i = 0; i < 100; i++) {
        assert_true(memory_budget_charge_leaving(&node, 100 * MIB, 0));
        memory_budget_release(&node, 100 * MIB);
        assert_false(memory_trim_is_due(&trim, 700 * MIB)); /* busy between the samples */
    }
    for (int i = 0; i < 100; i++)
        trims += memory_trim_is_due(&trim, 700 * MIB);
    assert_int_equal(trims, 1);
}

static void test_one_user_cannot_hold_all_memory(void **state)
{
    struct memory_account *first = enter((struct memory_account_options){.user = 1});
    struct memory_charge most = {0}, more = {0}, forced = {0};

    (void)state;
    assert_true(memory_charge_set(&most, 56 * MIB));
    struct memory_account *same = enter((struct memory_account_options){.user = 1});
    assert_false(memory_charge_set(&more, 2 * MIB));
    leave(same);
    /* The first user's guaranteed memory exceeds the limit by more than the reserve. */
    same = enter((struct memory_account_options){.user = 1, .guaranteed_bytes = 32 * MIB});
    assert_true(memory_charge_set(&forced, 32 * MIB));
    struct memory_account *other =
        enter((struct memory_account_options){.user = 1 + MEMORY_USERS_MAX});
    assert_true(memory_charge_set(&more, 3 * MIB));
    assert_false(memory_charge_set(&more, 4 * MIB)); /* over half of the reserve */
    assert_true(memory_charge_set(&more, 0) && memory_charge_set(&most, 0));
    assert_true(memory_charge_set(&forced, 0));
    leave(other);
    leave(same);
    leave(first);
    assert_int_equal(atomic_load(&memory_budget_user(&budget, 1)->used), 0);
}

static void test_a_block_of_a_closed_account_grows_in_the_current_one(void **state)
{
    struct memory_account *account = enter((struct memory_account_options){0});
    struct buf text = BUF_INIT;

    (void)state;
    assert_int_equal(buf_reserve(&text, MIB), 0);
    leave(account);
    account = enter((struct memory_account_options){0});
    assert_int_equal(buf_reserve(&text, 64 * MIB), TG_NOMEM);
    buf_clear(&text);
    assert_int_equal(buf_reserve(&text, 2 * MIB), 0);
    assert_int_equal(memory_account_used(account), 2 * MIB);
    buf_close(&text);
    assert_int_equal(memory_account_used(account), 0);
    leave(account);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_allocations_are_charged_first),
        cmocka_unit_test(test_a_block_of_a_closed_account_grows_in_the_current_one),
        cmocka_unit_test(test_one_user_cannot_hold_all_memory),
        cmocka_unit_test(test_small_requests_come_first),
        cmocka_unit_test(test_waiters_do_not_deadlock),
        cmocka_unit_test(test_a_waiter_gets_freed_memory),
        cmocka_unit_test(test_prepaid_bytes_are_charged_once),
        cmocka_unit_test(test_headroom_is_granted_in_a_full_budget),
        cmocka_unit_test(test_trims_near_the_limit_and_when_idle),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
