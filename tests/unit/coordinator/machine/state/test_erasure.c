/* SPDX-License-Identifier: Apache-2.0 */
/* When a clean counts for the erasure deadline. */
#include "coordinator/machine/state/erasure.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "coordinator/machine/state/replica.h"
#include "tests/lib/state_builder.h"

enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S };

/* Ends a clean at version `latest`, and returns how far the table is erased. */
static version_t clean(struct table *table, version_t oldest, version_t horizon, version_t latest)
{
    table->committed = latest;
    erasure_confirm(table, &(struct clean_scope){.seq = 1, .horizon = horizon, .oldest = oldest});
    return table->retention.erasure.erased;
}

static void test_a_busy_table_needs_a_second_clean(void **state)
{
    struct table table = {0};

    (void)state;
    assert_int_equal(clean(&table, 90, 90, 120), 0);
    assert_int_equal(clean(&table, 119, 119, 150), 0);
    assert_int_equal(clean(&table, 120, 120, 160), 90);
    assert_int_equal(clean(&table, 170, 170, 170), 170);
}

static void test_a_kept_version_limits_the_erasure(void **state)
{
    struct table table = {0};

    (void)state;
    assert_int_equal(clean(&table, 42, 90, 90), 42);
    assert_int_equal(clean(&table, 42, 95, 99), 42);
    assert_int_equal(clean(&table, 99, 99, 99), 99);
}

static struct table *open_table(struct state_builder *b, uint32_t deadline_s)
{
    state_builder_init(b);
    state_builder_participants(b, 1, 3);
    assert_int_equal(state_builder_db(b, "d"), 0);
    const struct state_builder_table t = {
        .db = "d", .table = "t", .buckets = 1, .replication = 3, .unique = true};
    assert_int_equal(state_builder_table(b, &t), 0);
    struct table *table = state_builder_find(b, "d", "t");
    erasure_set_deadline(table, deadline_s);
    return table;
}

static void apply(struct state_builder *b, struct command command)
{
    assert_int_equal(state_builder_apply(b, &command), 0);
}

/* Adds a version, lets time pass, and issues the next retention record. */
static void load_and_wait(struct state_builder *b, const struct table *table, uint64_t seconds)
{
    char label[32];

    snprintf(label, sizeof label, "v%u", (unsigned)table->visible);
    state_builder_load(b, "d", "t", label);
    state_builder_elapse(b, seconds * 1000);
    apply(b, (struct command){.type = COMMAND_CLEAN_BEGIN, .clean_begin.table = table->id});
    const struct retention record = {.seq = table->retention.issued.seq + 1,
                                     .horizon = table->retention.horizon};
    apply(b, (struct command){.type = COMMAND_CLEAN_END,
                              .clean_end = {.table = table->id, .record = record}});
}

/* Returns the command that ends the clean. */
static struct command start_clean(struct state_builder *b, const struct table *table,
                                  bool reaches_all)
{
    apply(b, (struct command){.type = COMMAND_ACTION_REQUEST,
                              .action_request = {.table = table->id, .kind = ACTION_CLEAN}});
    const struct command_action action = {
        .table = table->id, .id = b->last.time_us, .reached_all = reaches_all};
    apply(b, (struct command){.type = COMMAND_ACTION_START, .action = action});
    return (struct command){.type = COMMAND_ACTION_END, .action = action};
}

/* Loads hourly for 80 days with the default retention. A replica misses the clean number `missed`. */
static int count_overdue_hours(uint32_t deadline_s, int missed)
{
    struct state_builder b;
    const struct table *table = open_table(&b, deadline_s);
    int cleans = 0, overdue = 0;

    for (int hour = 0; hour < 80 * 24; hour++) {
        load_and_wait(&b, table, HOUR_S);
        overdue +=
            table->retention.erasure.erased < erasure_due(&b.state, table, b.state.elapsed_ms);
        if (erasure_clean_is_due(table, b.state.elapsed_ms))
            apply(&b, start_clean(&b, table, ++cleans != missed));
    }
    assert_in_range(cleans, 10, 13);
    state_builder_close(&b);
    return overdue;
}

static void test_steady_loads_meet_the_deadline(void **state)
{
    (void)state;
    assert_int_equal(count_overdue_hours(30 * DAY_S, 0), 0);
    assert_int_equal(count_overdue_hours(4 * RETENTION_SECONDS_DEFAULT + 1, 0), 0);
}

static void test_a_missed_clean_is_repeated_in_time(void **state)
{
    (void)state;
    assert_int_equal(count_overdue_hours(30 * DAY_S, 6), 0);
}

static void test_a_clone_during_a_clean_needs_another(void **state)
{
    struct state_builder b;
    const struct table *table = open_table(&b, 30 * DAY_S);
    struct tablet *tablet = table->tablets[0];
    const node_id node = tablet->replicas[0].node;

    (void)state;
    load_and_wait(&b, table, 8 * DAY_S);
    const struct command end = start_clean(&b, table, true);
    replica_mark_diverged(&b.state.catalog, tablet, &tablet->replicas[0]);
    replica_start_catch_up(tablet, &tablet->replicas[0]);
    apply(&b, state_builder_replica_command(COMMAND_REPLICA_VERIFY, tablet, node, 1));
    apply(&b, end);
    assert_int_equal(table->retention.erasure.erased, 0);
    apply(&b, start_clean(&b, table, true));
    assert_int_equal(table->retention.erasure.erased, 1);
    state_builder_close(&b);
}

static void test_archived_times_do_not_extend_the_deadline(void **state)
{
    enum { COUNT = 3 * TIME_SEGMENT_TIMES };
    static struct state cluster = {.elapsed_ms = 1000, .ages.count = 1};
    struct table table = {.retention.erasure.seconds = 1};

    (void)state;
    for (version_t v = 1; v <= COUNT; v++)
        time_index_append(&table.times, 1000 * v);
    time_index_evict(&table.times, COUNT);
    for (version_t v = 0; v <= COUNT; v++) {
        cluster.ages.samples[0].timestamp_us = 1000 * v;
        assert_in_range(erasure_due(&cluster, &table, 1000), v, v + TIME_SEGMENT_TIMES / 8);
    }
    time_index_close(&table.times);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_steady_loads_meet_the_deadline),
        cmocka_unit_test(test_a_missed_clean_is_repeated_in_time),
        cmocka_unit_test(test_a_clone_during_a_clean_needs_another),
        cmocka_unit_test(test_archived_times_do_not_extend_the_deadline),
        cmocka_unit_test(test_a_busy_table_needs_a_second_clean),
        cmocka_unit_test(test_a_kept_version_limits_the_erasure)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
