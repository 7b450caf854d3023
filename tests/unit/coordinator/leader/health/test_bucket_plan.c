/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers of buckets, for a table whose partitions p and q have one each. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "coordinator/leader/health/bucket_plan.h"
#include "tests/lib/state_builder.h"

static struct state_builder b;
static struct replica_reports reports;
static struct table table; /* a shallow copy */

static void open_cluster(node_id participants, uint64_t mib_of_p)
{
    state_builder_init(&b);
    state_builder_participants(&b, 1, participants);
    state_builder_db(&b, "d");
    state_builder_table(&b, &(struct state_builder_table){"d", "t", 1, 3, .partitions = "pq"});
    state_builder_load(&b, "d", "t", "l");
    table = *state_builder_find(&b, "d", "t");
    table.has_auto_buckets = true;
    table.partitions.kind = PARTITION_RANGE;
    table.partitions.list[1].written = 0;
    struct replica_report report = {.tablet = table.tablets[0]->id, .live_bytes = mib_of_p << 20};
    reports = (struct replica_reports){0};
    replica_reports_record(&reports, &b.state,
                           &(struct msg_heartbeat){.node = table.tablets[0]->replicas[0].node,
                                                   .report_count = 1,
                                                   .reports = &report},
                           1);
}

static void close_cluster(void)
{
    replica_reports_close(&reports);
    state_builder_close(&b);
}

static void test_follows_participants_and_bytes(void **state)
{
    static const struct {
        uint32_t participants, mib, tablets, count, buckets;
    } cases[] = {{3, 0, 2, 1, 1},
                 {6, 0, 2, 1, 2},
                 {50, 0, 2, 1, 17},
                 {50, 0, 2, 730, 2},
                 {50, 0, 5000, 1, 1},
                 {50, 500, 5000, 1, 17},
                 {3, 102400, 2, 1, 50},
                 {3, 102400, 2, 600, 10},
                 {3, 102400, TABLE_TABLETS_MAX - PARTITIONS_MAX - 64, 1, 2}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        open_cluster(cases[i].participants, cases[i].mib);
        table.tablet_count = cases[i].tablets;
        assert_int_equal(bucket_plan_new(&b.state, &reports, &table, cases[i].count),
                         cases[i].buckets);
        close_cluster();
    }
}

static void test_leaves_a_tablet_for_every_partition(void **state)
{
    (void)state;
    open_cluster(3, 102400);
    struct partition *list = calloc(PARTITIONS_MAX, sizeof *list);
    assert_non_null(list);
    list[0] = table.partitions.list[0];
    for (table.partitions.list = list; table.partitions.count < PARTITIONS_MAX;
         table.partitions.count++) {
        table.tablet_count += bucket_plan_new(&b.state, &reports, &table, 1);
        assert_true(table.tablet_count <= TABLE_TABLETS_MAX);
    }
    free(list);
    close_cluster();
}

static void test_stays_within_max_tablets(void **state)
{
    (void)state;
    open_cluster(3, 102400);
    b.state.limits.tablets_max = 20;
    assert_int_equal(bucket_plan_new(&b.state, &reports, &table, 1), 1);
    close_cluster();
}

static void test_finds_tablets_above_8_gib(void **state)
{
    uint32_t buckets = 0;

    (void)state;
    open_cluster(3, 8192);
    assert_null(bucket_plan_oversized(&reports, &table, &buckets));
    close_cluster();
    open_cluster(3, 8193);
    assert_ptr_equal(bucket_plan_oversized(&reports, &table, &buckets), table.tablets[0]);
    assert_int_equal(buckets, 5);
    close_cluster();
}

static void test_small_partitions_get_few_buckets(void **state)
{
    static const struct {
        bool has_many_tablets, has_size;
        uint32_t mib, buckets;
    } cases[] = {{false, false, 0, 67}, {false, true, 0, 10}, {false, true, 320, 20},
                 {true, false, 0, 10},  {true, true, 320, 1}, {true, true, 102400, 50}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        open_cluster(200, cases[i].mib);
        for (char name[] = "a"; cases[i].has_many_tablets && name[0] < 'a' + 8; name[0]++)
            state_builder_table(&b,
                                &(struct state_builder_table){"d", name, 1024, .replication = 1});
        state_builder_elapse(&b, 60000);
        table.default_buckets = 10;
        table.partitions.list[1].written = cases[i].has_size;
        assert_int_equal(bucket_plan_new(&b.state, &reports, &table, 1), cases[i].buckets);
        close_cluster();
    }
}

static void test_a_new_leader_keeps_the_number(void **state)
{
    struct replica_reports none = {0};
    struct tablet *tablets[5];

    (void)state;
    open_cluster(200, 0);
    struct tablet unreported = *table.tablets[0];
    unreported.id = table.tablets[1]->id;
    struct partition written[] = {{.bucket_count = 5, .written = 1},
                                  {.bucket_count = 5, .written = 1}};
    for (int i = 0; i < 5; i++)
        tablets[i] = table.tablets[0];
    table.tablets = tablets;
    table.partitions = (struct partition_map){.kind = PARTITION_RANGE, .count = 2, .list = written};
    assert_int_equal(bucket_plan_new(&b.state, &none, &table, 1), 5);
    assert_int_equal(bucket_plan_new(&b.state, &reports, &table, 1), 1);
    tablets[4] = &unreported;
    assert_int_equal(bucket_plan_new(&b.state, &reports, &table, 1), 5);
    close_cluster();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_follows_participants_and_bytes),
        cmocka_unit_test(test_leaves_a_tablet_for_every_partition),
        cmocka_unit_test(test_stays_within_max_tablets),
        cmocka_unit_test(test_finds_tablets_above_8_gib),
        cmocka_unit_test(test_small_partitions_get_few_buckets),
        cmocka_unit_test(test_a_new_leader_keeps_the_number),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
