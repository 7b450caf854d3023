/* SPDX-License-Identifier: Apache-2.0 */
/* Thread pool: ordering, limits, spare threads, idle work and shutdown. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "common/base/err.h"
#include "common/base/thread_pool.h"

static struct thread_pool *pool;
static sem_t started, release;
static atomic_int finished;

static void open_pool(struct thread_pool_options options)
{
    sem_init(&started, 0, 0);
    sem_init(&release, 0, 0);
    finished = 0;
    pool = thread_pool_open(&options, THREAD_POOL_BACKGROUND);
}

static void release_and_close(int items)
{
    for (int i = 0; i < items; i++)
        sem_post(&release);
    thread_pool_close(pool);
    assert_int_equal(finished, items);
}

static void hold(void *position)
{
    sem_post(&started);
    sem_wait(&release);
    int before = finished++;
    if (position != NULL)
        *(int *)position = before;
}

static void hold_blocked(void *data)
{
    thread_pool_set_blocked(pool, true);
    hold(data);
    thread_pool_set_blocked(pool, false);
}

static void test_close_runs_queued_items_in_order(void **state)
{
    (void)state;
    struct thread_pool_item items[50];
    int positions[50];

    open_pool((struct thread_pool_options){.threads_max = 1, .queue_max = 49});
    for (int i = 0; i < 50; i++) {
        items[i] = (struct thread_pool_item){.run = hold, .data = &positions[i]};
        assert_int_equal(thread_pool_submit(pool, &items[i]), 0);
    }
    release_and_close(50);
    for (int i = 0; i < 50; i++)
        assert_int_equal(positions[i], i);
}

static void test_other_users_pass_a_full_queue(void **state)
{
    (void)state;
    struct thread_pool_item items[12];

    open_pool((struct thread_pool_options){.threads_max = 2, .queue_max = 6});
    for (int i = 0; i < 12; i++)
        items[i] = (struct thread_pool_item){.run = hold, .user = i < 9 ? 1 : i < 11 ? 2 : 3};
    for (int i = 0; i < 8; i++)
        assert_int_equal(thread_pool_submit(pool, &items[i]), 0);
    assert_int_equal(thread_pool_submit(pool, &items[8]), TG_BUSY);
    for (int i = 0; i < 2; i++)
        sem_wait(&started);
    for (int i = 9; i < 12; i++) {
        assert_int_equal(thread_pool_submit(pool, &items[i]), 0);
        sem_wait(&started);
        assert_false(thread_pool_withdraw(pool, &items[i]));
    }
    assert_true(thread_pool_withdraw(pool, &items[2])); /* the first user got no more threads */
    release_and_close(10);
}

static void test_limits(void **state)
{
    (void)state;
    struct thread_pool_item items[] = {{.run = hold}, {.run = hold}, {.run = hold}, {.run = hold}};

    open_pool((struct thread_pool_options){.threads_max = 2, .queue_max = 1});
    for (int i = 0; i < 2; i++) {
        assert_int_equal(thread_pool_try_run(pool, &items[i]), 0);
        sem_wait(&started);
    }
    assert_int_equal(thread_pool_try_run(pool, &items[2]), TG_BUSY);
    assert_int_equal(thread_pool_submit(pool, &items[2]), 0);
    assert_int_equal(thread_pool_submit(pool, &items[3]), TG_BUSY);
    release_and_close(3);
}

static bool runs_like(const struct thread_pool_item *item, const void *other)
{
    return item->run == ((const struct thread_pool_item *)other)->run;
}

static void test_steal(void **state)
{
    (void)state;
    struct thread_pool_item items[] = {{.run = hold}, {.run = hold}, {.run = hold_blocked}};

    open_pool((struct thread_pool_options){.threads_max = 1, .queue_max = 2});
    for (int i = 0; i < 3; i++)
        assert_int_equal(thread_pool_submit(pool, &items[i]), 0);
    sem_wait(&started);
    assert_ptr_equal(thread_pool_steal(pool, runs_like, &items[2]), &items[2]);
    assert_null(thread_pool_steal(pool, runs_like, &items[2]));
    assert_int_equal(thread_pool_submit(pool, &items[2]), 0);
    assert_ptr_equal(thread_pool_steal(pool, runs_like, &items[0]), &items[1]);
    release_and_close(2);
}

static void test_spares_replace_blocked_threads(void **state)
{
    (void)state;
    struct thread_pool_item items[] = {{.run = hold_blocked}, {.run = hold_blocked}, {.run = hold}};

    open_pool((struct thread_pool_options){.threads_max = 1, .spares_max = 1, .queue_max = 8});
    assert_int_equal(thread_pool_submit(pool, &items[0]), 0);
    assert_int_equal(thread_pool_submit(pool, &items[1]), 0);
    sem_wait(&started);
    sem_wait(&started);
    assert_false(thread_pool_is_exhausted(pool));
    assert_int_equal(thread_pool_submit(pool, &items[2]), 0);
    assert_true(thread_pool_is_exhausted(pool));
    release_and_close(3);
}

static uint64_t post_when_idle(void *semaphore)
{
    sem_post(semaphore);
    return 1;
}

static void test_on_idle_repeats(void **state)
{
    (void)state;
    open_pool((struct thread_pool_options){
        .threads_min = 1, .threads_max = 1, .on_idle = post_when_idle, .data = &started});
    for (int i = 0; i < 3; i++)
        sem_wait(&started);
    release_and_close(0);
}

static void post(void *semaphore)
{
    sem_post(semaphore);
}

static void post_on_thread_exit(void *key)
{
    pthread_setspecific(*(pthread_key_t *)key, &started);
    finished++;
}

static void test_idle_threads_exit_and_restart(void **state)
{
    (void)state;
    pthread_key_t key;
    struct thread_pool_item item = {.run = post_on_thread_exit, .data = &key};

    assert_int_equal(pthread_key_create(&key, post), 0);
    open_pool((struct thread_pool_options){
        .threads_max = 1, .on_idle = post_when_idle, .data = &release});
    for (int i = 0; i < 5; i++) {
        assert_int_equal(thread_pool_submit(pool, &item), 0);
        sem_wait(&started);
    }
    release_and_close(5);
    pthread_key_delete(key);
}

static void hold_memory(void *block)
{
    *(void **)block = memory_alloc(1 << 20);
    hold(NULL);
}

static void test_items_run_in_an_account(void **state)
{
    static struct memory_budget of_pool = {.limit = 1}, of_request = {.limit = 1};
    void *blocks[2];
    struct thread_pool_item items[2] = {{.run = hold_memory, .data = &blocks[0]},
                                        {.run = hold_memory,
                                         .data = &blocks[1],
                                         .account = memory_account_open_unlimited(&of_request)}};

    (void)state;
    sem_init(&started, 0, 0);
    sem_init(&release, 0, 0);
    finished = 0;
    pool = thread_pool_open(&(struct thread_pool_options){.threads_max = 2}, &of_pool);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(thread_pool_submit(pool, &items[i]), 0);
        sem_wait(&started);
    }
    assert_int_equal(atomic_load(&of_pool.used) >> 20, 1);
    assert_int_equal(atomic_load(&of_request.used) >> 20, 1);
    memory_free(blocks[1]);
    memory_account_close(items[1].account); /* before its thread has left it */
    release_and_close(2);
    assert_int_equal(atomic_load(&of_pool.used) + atomic_load(&of_request.used), 0);
    memory_free(blocks[0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_close_runs_queued_items_in_order),
        cmocka_unit_test(test_other_users_pass_a_full_queue),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_items_run_in_an_account),
        cmocka_unit_test(test_steal),
        cmocka_unit_test(test_spares_replace_blocked_threads),
        cmocka_unit_test(test_on_idle_repeats),
        cmocka_unit_test(test_idle_threads_exit_and_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
