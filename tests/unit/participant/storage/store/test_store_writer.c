/* SPDX-License-Identifier: Apache-2.0 */
/* Store writer: group commit, failure isolation and backpressure. */
#include "participant/storage/store/store_writer.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/endian.h"
#include "participant/storage/store/disk_reserve.h"
#include "tests/lib/test_dir.h"

enum { WORKS = 64, MAP_BYTES = 4 * 1024 * 1024, QUEUE_BYTES = 1024, PAGE = 4096 };

struct fixture {
    struct test_dir dir;
    struct lmdb_env env;
    MDB_dbi db;
    struct store_writer *writer;
};

/* Intercepts LMDB's calls too. */
static atomic_uint syncs;

int fdatasync(int fd)
{
    atomic_fetch_add(&syncs, 1);
    return (int)syscall(SYS_fdatasync, fd);
}

/* A disk that holds only this file. */
static int disk_file;
static uint64_t disk_bytes;

static uint64_t allocated_bytes(void)
{
    struct stat file;
    return fstat(disk_file, &file) == 0 ? (uint64_t)file.st_blocks * 512 : 0;
}

int statvfs(const char *path, struct statvfs *disk)
{
    const uint64_t used = allocated_bytes();
    (void)path;
    *disk = (struct statvfs){.f_frsize = 1, .f_bavail = used < disk_bytes ? disk_bytes - used : 0};
    return 0;
}

/* Blocks the writer inside an apply while the test queues more work items. */
struct gate {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool entered;
    bool open;
    uint32_t done;
};

struct put_work {
    struct store_work work; /* must be first */
    struct fixture *fixture;
    struct gate *gate;
    bool holds;
    uint32_t number;
    size_t value_bytes;
    int refusal;
    int result;
    uint32_t order;
};

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof *fixture);
    assert_non_null(fixture);
    test_dir_make(&fixture->dir);
    assert_int_equal(lmdb_env_open(&fixture->env, fixture->dir.path, "env", MAP_BYTES, NULL), 0);
    assert_int_equal(lmdb_env_database(&fixture->env, "db", &fixture->db), 0);
    fixture->writer = store_writer_start(&fixture->env, QUEUE_BYTES);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    store_writer_stop(fixture->writer);
    lmdb_env_close(&fixture->env);
    test_dir_remove(&fixture->dir);
    free(fixture);
    return 0;
}

static void gate_init(struct gate *gate)
{
    memset(gate, 0, sizeof *gate);
    pthread_mutex_init(&gate->lock, NULL);
    pthread_cond_init(&gate->changed, NULL);
}

static void gate_pass(struct gate *gate)
{
    pthread_mutex_lock(&gate->lock);
    gate->entered = true;
    pthread_cond_broadcast(&gate->changed);
    while (!gate->open)
        pthread_cond_wait(&gate->changed, &gate->lock);
    pthread_mutex_unlock(&gate->lock);
}

static void gate_wait_entered(struct gate *gate)
{
    pthread_mutex_lock(&gate->lock);
    while (!gate->entered)
        pthread_cond_wait(&gate->changed, &gate->lock);
    pthread_mutex_unlock(&gate->lock);
}

static void gate_open_and_wait(struct gate *gate, uint32_t done)
{
    pthread_mutex_lock(&gate->lock);
    gate->open = true;
    pthread_cond_broadcast(&gate->changed);
    while (gate->done < done)
        pthread_cond_wait(&gate->changed, &gate->lock);
    pthread_mutex_unlock(&gate->lock);
    pthread_cond_destroy(&gate->changed);
    pthread_mutex_destroy(&gate->lock);
}

static int put_apply(struct store_work *work, struct lmdb_txn *txn)
{
    struct put_work *self = (struct put_work *)work;
    if (self->holds)
        gate_pass(self->gate);
    if (self->refusal != 0)
        return self->refusal;
    uint8_t key[4];
    uint8_t *value = calloc(1, self->value_bytes);
    assert_non_null(value);
    store_u32be(key, self->number);
    lmdb_txn_put(txn, self->fixture->db, slice_of(key, sizeof key),
                 slice_of(value, self->value_bytes));
    free(value);
    return 0;
}

static void put_done(struct store_work *work, int err)
{
    struct put_work *self = (struct put_work *)work;
    pthread_mutex_lock(&self->gate->lock);
    self->result = err;
    self->order = ++self->gate->done;
    pthread_cond_broadcast(&self->gate->changed);
    pthread_mutex_unlock(&self->gate->lock);
}

static void init_work(struct put_work *work, struct fixture *fixture, struct gate *gate,
                      uint32_t number)
{
    *work = (struct put_work){.work = {.bytes = 10, .apply = put_apply, .done = put_done},
                              .fixture = fixture,
                              .gate = gate,
                              .number = number,
                              .value_bytes = 8};
}

static bool key_exists(struct fixture *fixture, uint32_t number)
{
    struct lmdb_txn txn;
    struct slice value;
    uint8_t key[4];
    store_u32be(key, number);
    assert_int_equal(lmdb_txn_read(&fixture->env, &txn), 0);
    bool found = lmdb_txn_get(&txn, fixture->db, slice_of(key, sizeof key), &value);
    lmdb_txn_abort(&txn);
    return found;
}

static size_t last_txn(struct fixture *fixture)
{
    MDB_envinfo info;
    assert_int_equal(mdb_env_info(fixture->env.env, &info), 0);
    return info.me_last_txnid;
}

/* Queues the work items while the first one blocks the writer, then releases it. */
static void run_held(struct fixture *fixture, struct gate *gate, struct put_work *items,
                     uint32_t count)
{
    struct put_work first;
    init_work(&first, fixture, gate, 1000000);
    first.holds = true;
    assert_int_equal(store_writer_submit(fixture->writer, &first.work), 0);
    gate_wait_entered(gate);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(store_writer_submit(fixture->writer, &items[i].work), 0);
    gate_open_and_wait(gate, count + 1);
    assert_int_equal(first.result, 0);
}

static void test_queued_work_items_share_txn(void **state)
{
    struct fixture *fixture = *state;
    struct gate gate;
    struct put_work items[WORKS];
    gate_init(&gate);
    for (uint32_t i = 0; i < WORKS; i++)
        init_work(&items[i], fixture, &gate, i);
    size_t before = last_txn(fixture);
    run_held(fixture, &gate, items, WORKS);
    assert_int_equal(last_txn(fixture), before + 2);
    for (uint32_t i = 0; i < WORKS; i++) {
        assert_int_equal(items[i].result, 0);
        assert_int_equal(items[i].order, i + 2);
        assert_true(key_exists(fixture, i));
    }
}

static void test_failed_work_is_isolated(void **state)
{
    struct fixture *fixture = *state;
    struct gate gate;
    struct put_work items[3];
    gate_init(&gate);
    for (uint32_t i = 0; i < 3; i++)
        init_work(&items[i], fixture, &gate, i);
    items[1].refusal = TG_DIGEST;
    run_held(fixture, &gate, items, 3);
    assert_int_equal(items[0].result, 0);
    assert_int_equal(items[1].result, TG_DIGEST);
    assert_int_equal(items[2].result, 0);
    assert_true(key_exists(fixture, 0) && !key_exists(fixture, 1) && key_exists(fixture, 2));
}

static void test_map_full_work_is_isolated(void **state)
{
    struct fixture *fixture = *state;
    struct gate gate;
    struct put_work items[3];
    gate_init(&gate);
    for (uint32_t i = 0; i < 3; i++)
        init_work(&items[i], fixture, &gate, i);
    items[1].value_bytes = MAP_BYTES; /* declares ten bytes but fills the map */
    run_held(fixture, &gate, items, 3);
    assert_int_equal(items[0].result, 0);
    assert_int_equal(items[1].result, TG_NOSPACE);
    assert_int_equal(items[2].result, 0);
    assert_true(key_exists(fixture, 0) && !key_exists(fixture, 1) && key_exists(fixture, 2));
}

static int put_value(void *data, struct lmdb_txn *txn)
{
    struct put_work *self = data;
    return put_apply(&self->work, txn);
}

static int delete_all(void *data, struct lmdb_txn *txn)
{
    struct fixture *fixture = data;
    struct lmdb_cursor cursor;
    if (!lmdb_cursor_open(&cursor, txn, fixture->db))
        return txn->err;
    while (lmdb_cursor_next(&cursor))
        lmdb_cursor_delete(&cursor);
    lmdb_cursor_close(&cursor);
    return txn->err;
}

static void test_full_map_can_be_emptied(void **state)
{
    struct fixture *fixture = *state;
    struct gate gate;
    struct put_work work;
    gate_init(&gate);
    for (int round = 0; round < 3; round++) {
        int err = 0;
        uint32_t puts = 0;
        while (err == 0 && puts < MAP_BYTES / PAGE) {
            init_work(&work, fixture, &gate, puts++);
            work.value_bytes = 16 * PAGE - 16;
            err = store_writer_run(fixture->writer, false, work.value_bytes, put_value, &work);
        }
        assert_int_equal(err, TG_NOSPACE);
        assert_true(puts > MAP_BYTES / (16 * PAGE) / 2);
        assert_int_equal(store_writer_run(fixture->writer, true, 0, delete_all, fixture), 0);
        /* LMDB re-uses pages only after one more transaction. */
        init_work(&work, fixture, &gate, 1);
        assert_int_equal(store_writer_run(fixture->writer, true, 10, put_value, &work), 0);
    }
    gate_open_and_wait(&gate, 0);
}

struct room {
    struct store_waiter waiter; /* must be first */
    struct gate *gate;
};

static void on_capacity(struct store_waiter *waiter)
{
    struct room *room = (struct room *)waiter;
    pthread_mutex_lock(&room->gate->lock);
    room->gate->done++;
    pthread_cond_broadcast(&room->gate->changed);
    pthread_mutex_unlock(&room->gate->lock);
}

static void test_backpressure_and_hard_limit(void **state)
{
    struct fixture *fixture = *state;
    struct gate gate;
    struct put_work first;
    struct put_work items[3];
    struct room room = {.waiter = {.ready = on_capacity}, .gate = &gate};
    gate_init(&gate);
    assert_false(store_writer_wait_capacity(fixture->writer, &room.waiter));
    init_work(&first, fixture, &gate, 0);
    first.holds = true;
    assert_int_equal(store_writer_submit(fixture->writer, &first.work), 0);
    gate_wait_entered(&gate);
    for (uint32_t i = 0; i < 3; i++)
        init_work(&items[i], fixture, &gate, i + 1);
    items[0].work.bytes = QUEUE_BYTES * STORE_WRITER_HARD_FACTOR;
    assert_int_equal(store_writer_submit(fixture->writer, &items[0].work), 0);
    assert_int_equal(store_writer_submit(fixture->writer, &items[1].work), TG_BUSY);
    items[2].work.essential = true;
    assert_int_equal(store_writer_submit(fixture->writer, &items[2].work), 0);
    assert_true(store_writer_wait_capacity(fixture->writer, &room.waiter));
    gate_open_and_wait(&gate, 4);
    assert_int_equal(items[0].result, 0);
    assert_int_equal(items[2].result, 0);
}

/* Every completion must be preceded by a sync. */
static void test_work_completes_after_sync(void **state)
{
    struct fixture *fixture = *state;
    for (uint32_t i = 0; i < 4; i++) {
        struct gate gate;
        struct put_work work;
        gate_init(&gate);
        init_work(&work, fixture, &gate, i);
        atomic_store(&syncs, 0);
        assert_int_equal(store_writer_submit(fixture->writer, &work.work), 0);
        gate_open_and_wait(&gate, 1);
        assert_int_equal(work.result, 0);
        assert_true(atomic_load(&syncs) > 0);
    }
}

enum { LARGE_BYTES = 64 * 1024 - 16, LARGE_COUNT = 24 };

static int put_large(struct fixture *fixture, uint32_t number)
{
    struct gate gate;
    struct put_work work;
    gate_init(&gate);
    init_work(&work, fixture, &gate, number);
    work.work.bytes = work.value_bytes = LARGE_BYTES;
    assert_int_equal(store_writer_submit(fixture->writer, &work.work), 0);
    gate_open_and_wait(&gate, 1);
    return work.result;
}

/* LMDB fills the holes before it reuses the free pages that still have disk space. */
static void test_filling_holes_keeps_the_floor(void **state)
{
    enum { FLOOR_BYTES = 1 << 20, SLACK_BYTES = 64 * PAGE };
    struct fixture *fixture = *state;
    struct lmdb_env *env = &fixture->env;
    struct lmdb_txn txn;
    for (uint32_t i = 0; i < 2 * LARGE_COUNT; i++)
        assert_int_equal(put_large(fixture, i), 0);
    store_writer_stop(fixture->writer);
    env->is_sparse = true;
    for (uint32_t i = 0; i < 2 * LARGE_COUNT; i++) {
        uint8_t key[4];
        store_u32be(key, i);
        assert_int_equal(lmdb_txn_write(env, &txn), 0);
        lmdb_txn_delete(&txn, fixture->db, slice_of(key, sizeof key));
        assert_int_equal(lmdb_txn_commit(&txn), 0);
    }
    uint64_t wanted = LARGE_COUNT * LARGE_BYTES;
    assert_true(lmdb_env_punch_holes(env, &wanted));
    assert_int_equal(wanted, 0);

    assert_int_equal(mdb_env_get_fd(env->env, &disk_file), 0);
    disk_bytes = allocated_bytes() + FLOOR_BYTES;
    env->disk = disk_reserve_open(fixture->dir.path, 2 * FLOOR_BYTES);
    fixture->writer = store_writer_start(env, QUEUE_BYTES);
    for (uint32_t i = 0; i < LARGE_COUNT / 2; i++) {
        assert_int_equal(put_large(fixture, i), 0);
        assert_in_range(allocated_bytes(), 0, disk_bytes - FLOOR_BYTES + SLACK_BYTES);
    }
    store_writer_stop(fixture->writer);
    fixture->writer = NULL;
    disk_reserve_close(env->disk);
}

static void test_later_work_starves_no_waiter(void **state)
{
    struct fixture *fixture = *state;
    struct gate gates[2];
    struct put_work items[2];
    struct room room = {.waiter = {.ready = on_capacity}, .gate = &gates[0]};
    store_writer_stop(fixture->writer);
    fixture->writer = store_writer_start(&fixture->env, 1 << 30);
    for (uint32_t i = 0; i < 2; i++) {
        gate_init(&gates[i]);
        init_work(&items[i], fixture, &gates[i], i);
        items[i].holds = items[i].work.essential = true;
        items[i].work.bytes = 1 << 28;
    }
    assert_int_equal(store_writer_submit(fixture->writer, &items[0].work), 0);
    gate_wait_entered(&gates[0]);
    assert_true(store_writer_wait_capacity(fixture->writer, &room.waiter));
    assert_int_equal(store_writer_submit(fixture->writer, &items[1].work), 0);
    gate_open_and_wait(&gates[0], 2);
    gate_open_and_wait(&gates[1], 1);
}

static int fail_unless_can_defer(void *writer, struct lmdb_txn *txn)
{
    return store_writer_can_defer(writer, 100) ? txn->err : TG_BUSY;
}

static void test_nothing_is_deferred_ahead_of_a_long_queue(void **state)
{
    struct fixture *fixture = *state;
    struct gate gate;
    struct put_work items[2];

    store_writer_stop(fixture->writer);
    lmdb_env_close(&fixture->env);
    assert_int_equal(lmdb_env_open(&fixture->env, fixture->dir.path, "large", 1 << 28, NULL), 0);
    assert_int_equal(lmdb_env_database(&fixture->env, "db", &fixture->db), 0);
    fixture->writer = store_writer_start(&fixture->env, QUEUE_BYTES);
    gate_init(&gate);
    init_work(&items[0], fixture, &gate, 0);
    init_work(&items[1], fixture, &gate, 1);
    items[0].holds = true;
    items[1].work.bytes = STORE_WRITER_BATCH_BYTES / 2;
    assert_int_equal(store_writer_submit(fixture->writer, &items[0].work), 0);
    gate_wait_entered(&gate);
    const bool before = store_writer_can_defer(fixture->writer, 100);
    assert_int_equal(store_writer_submit(fixture->writer, &items[1].work), 0);
    const bool during = store_writer_can_defer(fixture->writer, 100);
    const bool has_space = store_writer_has_space(fixture->writer, 100);
    gate_open_and_wait(&gate, 2);
    assert_true(before);
    assert_false(during);
    assert_true(has_space);
    assert_true(store_writer_can_defer(fixture->writer, 100));
    /* Background work of the same size does not count. */
    assert_int_equal(store_writer_run(fixture->writer, false, items[1].work.bytes,
                                      fail_unless_can_defer, fixture->writer),
                     0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_queued_work_items_share_txn),
        TEST(test_failed_work_is_isolated),
        TEST(test_map_full_work_is_isolated),
        TEST(test_full_map_can_be_emptied),
        TEST(test_backpressure_and_hard_limit),
        TEST(test_work_completes_after_sync),
        TEST(test_later_work_starves_no_waiter),
        TEST(test_nothing_is_deferred_ahead_of_a_long_queue),
        TEST(test_filling_holes_keeps_the_floor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
