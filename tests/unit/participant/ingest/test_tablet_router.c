/* SPDX-License-Identifier: Apache-2.0 */
/* The router's estimate of the memory that it needs to finish, and its buckets for RANDOM. */
#include "participant/ingest/tablet_router.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "tests/lib/fake_load_world.h"

enum { MIB = 1024 * 1024, BATCH_ROWS = 1000, VALUE_BYTES = 200, MEMTABLES_BYTES = 16 * MIB };

static int block(void *released)
{
    return completion_wait(released);
}

static int discard(void *ctx, uint32_t bucket, uint64_t offset, struct slice content)
{
    (void)ctx, (void)bucket, (void)offset, (void)content;
    return 0;
}

/* Fills the columns with rows that are in descending order, and that do not compress. */
static void make_rows(const struct schema *schema, struct vector columns[2])
{
    uint8_t value[VALUE_BYTES];
    uint64_t random = 1;

    vector_init(&columns[0], schema->columns[0].type);
    vector_init(&columns[1], schema->columns[1].type);
    for (int32_t key = BATCH_ROWS; key > 0; key--) {
        for (size_t i = 0; i < sizeof value; i++) {
            random = random * UINT64_C(6364136223846793005) + 1;
            value[i] = (uint8_t)(random >> 57);
        }
        assert_int_equal(vector_append_fixed(&columns[0], &key), 0);
        assert_int_equal(vector_append_bytes(&columns[1], value, sizeof value), 0);
    }
}

static void test_headroom_covers_a_flush_that_waits_for_a_helper(void **state)
{
    static struct fake_load_world world;
    static struct memory_budget budget;
    struct thread_pool *helpers = thread_pool_open(
        &(struct thread_pool_options){.threads_max = 1, .queue_max = 2}, THREAD_POOL_BACKGROUND);
    struct completion released = COMPLETION_INIT;
    struct msg_txn_begin_reply plan;
    struct tablet_router router;
    struct load_task other_load;
    struct vector columns[2];
    const struct row_batch batch = {
        .columns = columns, .column_count = 2, .rows = BATCH_ROWS, .count = BATCH_ROWS};

    (void)state;
    fake_load_world_init(&world, KEY_DUPLICATE, 1, "k INT, v STRING", 1);
    msg_txn_begin_reply_init(&plan);
    fake_load_world_plan(&world, &plan);
    make_rows(&plan.schema, columns);
    load_task_start(&other_load, helpers, block, &released);

    memory_budget_init_root(&budget, 64 * MIB, 0);
    struct memory_account *account =
        memory_account_open(&(struct memory_account_options){.budget = &budget});
    memory_account_enter(account);
    tablet_router_init(&router, &plan, discard, NULL);
    assert_int_equal(tablet_router_set_helpers(&router, helpers), 0);
    while (router.flush_count == 0)
        assert_int_equal(tablet_router_add(&router, &batch, NULL, MEMTABLES_BYTES), 0);

    /* Other loads take all memory before the flush has begun. */
    memory_account_set_headroom(account, tablet_router_headroom(&router));
    memory_budget_force(&budget, budget.limit);
    assert_int_equal(tablet_router_finish(&router), 0);
    assert_int_equal(tablet_router_meta(&router, 0)->rows, router.rows);

    tablet_router_close(&router);
    memory_account_enter(NULL);
    memory_account_close(account);
    completion_signal(&released, 0);
    assert_int_equal(load_task_wait(&other_load), 0);
    thread_pool_close(helpers);
    vector_close(&columns[0]);
    vector_close(&columns[1]);
    msg_txn_begin_reply_close(&plan);
    fake_load_world_close(&world);
}

static int hash_content(void *ctx, uint32_t bucket, uint64_t offset, struct slice content)
{
    ((uint64_t *)ctx)[bucket] += checksum64(content.data, content.len) ^ offset;
    return 0;
}

/* With a partition for each row, the router sorts every batch. Without, most batches skip that. */
static void test_random_buckets_are_those_of_sorted_batches(void **state)
{
    enum { BUCKETS = 4, BATCHES = 300 };
    static struct fake_load_world world;
    static const uint32_t first_partition[BATCH_ROWS], selected[] = {7, 500, 999};
    uint64_t contents[2][BUCKETS] = {0};
    struct msg_txn_begin_reply plan;
    struct vector columns[2];

    (void)state;
    fake_load_world_init(&world, KEY_DUPLICATE, 1, "k INT, v INT", BUCKETS);
    msg_txn_begin_reply_init(&plan);
    fake_load_world_plan(&world, &plan);
    plan.distribution_count = 0;
    vector_init(&columns[0], plan.schema.columns[0].type);
    vector_init(&columns[1], plan.schema.columns[1].type);
    for (int is_sorted = 0; is_sorted < 2; is_sorted++) {
        struct tablet_router router;

        tablet_router_init(&router, &plan, hash_content, contents[is_sorted]);
        for (int32_t number = 0; number < BATCHES; number++) {
            const struct row_batch batch = {.columns = columns,
                                            .column_count = 2,
                                            .rows = BATCH_ROWS,
                                            .selected = number % 5 == 4 ? selected : NULL,
                                            .count = number % 5 == 4 ? 3 : BATCH_ROWS};

            vector_clear(&columns[0]);
            vector_clear(&columns[1]);
            for (int32_t key = 0; key < BATCH_ROWS; key++) {
                assert_int_equal(vector_append_fixed(&columns[0], &key), 0);
                assert_int_equal(vector_append_fixed(&columns[1], &number), 0);
            }
            assert_int_equal(tablet_router_add(&router, &batch, is_sorted ? first_partition : NULL,
                                               MEMTABLES_BYTES),
                             0);
        }
        /* The buckets take turns, so they need the buffers of one memtable. */
        assert_true(router.memory < (size_t)2 * MEMTABLE_ROWS_MAX * 2 * sizeof(int32_t));
        assert_int_equal(tablet_router_finish(&router), 0);
        assert_true(router.touched_count > 1);
        uint64_t rows = 0;
        for (uint32_t i = 0; i < router.touched_count; i++)
            rows += tablet_router_meta(&router, router.touched[i])->rows;
        assert_int_equal(rows, BATCHES / 5 * (4 * BATCH_ROWS + 3));
        tablet_router_close(&router);
    }
    assert_memory_equal(contents[0], contents[1], sizeof contents[0]);
    vector_close(&columns[0]);
    vector_close(&columns[1]);
    msg_txn_begin_reply_close(&plan);
    fake_load_world_close(&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_headroom_covers_a_flush_that_waits_for_a_helper),
        cmocka_unit_test(test_random_buckets_are_those_of_sorted_batches),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
