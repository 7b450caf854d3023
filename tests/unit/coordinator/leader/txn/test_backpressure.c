/* SPDX-License-Identifier: Apache-2.0 */
/* Which loads are delayed or refused while compaction lags. */
#include "coordinator/leader/txn/backpressure.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/machine/state/replica.h"
#include "tests/lib/state_builder.h"

enum { LEASE_MS = 5000 };

struct fixture {
    struct state_builder b;
    struct health health;
    struct tablet *tablet;
    struct command command;
    uint64_t now_ms;
    uint32_t mib, lag; /* of each report */
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 2, .replication = 3};

    state_builder_init(&f->b);
    state_builder_participants(&f->b, 1, 3);
    assert_int_equal(state_builder_db(&f->b, "d"), 0);
    assert_int_equal(state_builder_table(&f->b, &table), 0);
    table.table = "other";
    assert_int_equal(state_builder_table(&f->b, &table), 0);
    f->tablet = state_builder_find(&f->b, "d", "t")->tablets[1];
    f->command =
        (struct command){.type = COMMAND_TXN_BEGIN,
                         .begin = {.key = {1, 1, 999999}, .db = "d", .table = "t", .label = "new"}};
    health_init(&f->health, LEASE_MS, 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    health_close(&f->health);
    state_builder_close(&f->b);
    free(f);
    return 0;
}

/* The list is unsorted and also names unknown tablets. */
static void report(struct fixture *f, node_id node, uint32_t tail, uint32_t runs)
{
    struct msg_heartbeat message = {.node = node, .backlog_count = 3};

    message.backlog = calloc(3, sizeof *message.backlog);
    message.backlog[0] = (struct tablet_backlog){999999, UINT32_MAX, 0, 0, 0};
    message.backlog[1] = (struct tablet_backlog){999998, UINT32_MAX, 0, 0, 0};
    message.backlog[2] = (struct tablet_backlog){f->tablet->id, tail, runs, f->mib, f->lag};
    assert_int_equal(health_record_heartbeat(&f->health, &message, f->now_ms), 0);
}

static struct backpressure plan(const struct fixture *f)
{
    return backpressure_plan(&f->b.state, &f->health, &f->command, f->now_ms);
}

static void overload(struct fixture *f)
{
    report(f, 1, BACKPRESSURE_TAIL_MAX, 0);
    report(f, 2, BACKPRESSURE_TAIL_MAX, 0);
    assert_true(plan(f).refuse);
}

static void test_thresholds(void **state)
{
    static const struct {
        uint32_t tail, runs, delay_ms;
        bool refuse;
    } cases[] = {
        {256, 64, 0, false},
        {1128, 0, 250, false},
        {300, 160, 250, false},
        {2000, 0, 1000, true},
        {1999, 255, 998, false},
        {0, 256, 1000, true},
        {UINT32_MAX, UINT32_MAX, 1000, true},
    };
    struct fixture *f = *state;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        report(f, 1, cases[i].tail, cases[i].runs);
        report(f, 3, cases[i].tail, cases[i].runs);
        assert_int_equal(plan(f).delay_ms, cases[i].delay_ms);
        assert_int_equal(plan(f).refuse, cases[i].refuse);
    }
    assert_int_equal(plan(f).backlog.tablet, f->tablet->id);
}

static void test_needs_healthy_majority(void **state)
{
    struct fixture *f = *state;

    report(f, 2, 9000, 0);
    assert_int_equal(plan(f).delay_ms, 0);
    report(f, 1, 500, 0);
    report(f, 3, 1000, 0);
    assert_int_equal(plan(f).backlog.tail, 1000);
    replica_mark_lagging(&f->b.state.catalog, f->tablet,
                         &f->tablet->replicas[tablet_slot(f->tablet, 3)], 1);
    assert_int_equal(plan(f).backlog.tail, 500);
}

static void test_reports_expire(void **state)
{
    struct fixture *f = *state;

    overload(f);
    health_record_heartbeat(&f->health, &(struct msg_heartbeat){.node = 2}, f->now_ms);
    assert_int_equal(plan(f).delay_ms, 0);
    overload(f);
    f->now_ms += LEASE_MS + 1;
    report(f, 1, BACKPRESSURE_TAIL_MAX, 0);
    assert_int_equal(plan(f).delay_ms, 0);
    overload(f);
    health_reset(&f->health, f->now_ms);
    assert_int_equal(plan(f).delay_ms, 0);
}

static void test_other_tables_unaffected(void **state)
{
    struct fixture *f = *state;

    overload(f);
    strcpy(f->command.begin.table, "other");
    assert_int_equal(plan(f).delay_ms, 0);
    strcpy(f->command.begin.table, "missing");
    assert_int_equal(plan(f).delay_ms, 0);
}

static void test_retry_and_used_label_admitted(void **state)
{
    struct fixture *f = *state;

    overload(f);
    assert_int_equal(state_builder_begin(&f->b, 1, "d", "t", "new", true), 0);
    txn_id txn = f->b.last.txn;
    assert_int_equal(plan(f).delay_ms, 0);
    assert_int_equal(state_builder_finish(&f->b, COMMAND_TXN_ABORT, txn), 0);
    assert_true(plan(f).refuse); /* the label is free again */
    f->command.begin.key = txn_table_find(&f->b.state.txns, txn)->begin_key;
    assert_int_equal(plan(f).delay_ms, 0);
}

static void test_joining_load(void **state)
{
    struct fixture *f = *state;

    overload(f);
    assert_int_equal(state_builder_begin(&f->b, 1, "d", "", "explicit", true), 0);
    f->command = (struct command){
        .type = COMMAND_LOAD_START,
        .load_start = {.key = {1, 1, 999999}, .txn = f->b.last.txn, .db = "d", .table = "t"}};
    assert_true(plan(f).refuse);
    assert_int_equal(state_builder_finish(&f->b, COMMAND_TXN_ABORT, f->b.last.txn), 0);
    assert_int_equal(plan(f).delay_ms, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static void test_bytes_delay_and_refuse(void **state)
{
    static const uint32_t mib[] = {32, 80, 128, 256}, delay_ms[] = {0, 250, 1000, 1000};
    struct fixture *f = *state;

    for (int i = 0; i < 4; i++) {
        f->mib = mib[i];
        report(f, 1, 0, 0);
        report(f, 2, 0, 0);
        const struct backpressure result = plan(f);
        assert_int_equal(result.delay_ms, delay_ms[i]);
        assert_int_equal(result.refuse, i >= 2);
        assert_int_equal(backpressure_is_at_ceiling(&result.backlog), i == 3);
    }
}

static void test_cleaning_lag_delays_and_refuses(void **state)
{
    static const uint32_t lag[] = {25, 55, 100}, delay_ms[] = {0, 160, 1000};
    struct fixture *f = *state;

    for (int i = 0; i < 3; i++) {
        f->lag = lag[i];
        report(f, 1, 0, 0);
        report(f, 2, 0, 0);
        assert_int_equal(plan(f).delay_ms, delay_ms[i]);
        assert_int_equal(plan(f).refuse, i == 2);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_bytes_delay_and_refuse, setup, teardown),
        TEST(test_cleaning_lag_delays_and_refuses),
        TEST(test_thresholds),
        TEST(test_needs_healthy_majority),
        TEST(test_reports_expire),
        TEST(test_other_tables_unaffected),
        TEST(test_retry_and_used_label_admitted),
        TEST(test_joining_load),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
