/* SPDX-License-Identifier: Apache-2.0 */
/* The choice of a participant, among twelve in three zones. */
#include "coordinator/serve/statement/backend_choice.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/proto/msg_admin.h"

enum { COUNT = 12, PER_ZONE = 4, TABLES = 5000 };
enum { ZONE_A = 0x00f, ZONE_B = 0x0f0, ZONE_C = 0xf00, ALL = 0xfff }; /* a bit for each index */

static const struct backend_request LARGE = {.policy = BACKEND_ANY_ZONE};
static const struct backend_request READ = {.policy = BACKEND_OWN_ZONE};
static const struct backend_request SMALL = {.policy = BACKEND_BY_TABLE, .table_hash = 7};

static struct backend_candidate nodes[COUNT];

static int setup(void **state)
{
    static const char *const zones[] = {"a", "b", "c"};

    (void)state;
    for (uint32_t i = 0; i < COUNT; i++)
        nodes[i] = (struct backend_candidate){.node = i + 1, .zone = zones[i / PER_ZONE]};
    return 0;
}

/* The candidates that a series of requests reaches, each of which ends before the next. */
static unsigned reached(struct backend_request request, const char *own_zone)
{
    unsigned chosen = 0;

    for (uint32_t n = 0, turn = 0; n < COUNT; n++) {
        const int at = backend_choose(nodes, COUNT, &request, own_zone, turn);

        assert_in_range(at, 0, COUNT - 1);
        chosen |= 1u << at;
        turn = (uint32_t)at + 1;
    }
    return chosen;
}

static int owner(uint64_t table_hash)
{
    const struct backend_request request = {.policy = BACKEND_BY_TABLE, .table_hash = table_hash};

    return backend_choose(nodes, COUNT, &request, "b", 0);
}

static void test_policies(void **state)
{
    (void)state;
    assert_int_equal(reached(LARGE, "b"), ALL);
    assert_int_equal(reached(READ, "b"), ZONE_B);
    assert_int_equal(reached(SMALL, "b"), 1u << owner(SMALL.table_hash));
    assert_int_equal(reached(READ, ""), ALL);
    assert_int_equal(reached(READ, "without-participants"), ALL);
    assert_int_equal(__builtin_popcount(reached(SMALL, "")), 1);
    nodes[0].zone = ""; /* it is no nearer to a coordinator without a zone than the others */
    assert_int_equal(reached(READ, ""), ALL);
}

static void test_health_comes_first(void **state)
{
    (void)state;
    for (uint32_t i = PER_ZONE; i < 2 * PER_ZONE; i++)
        nodes[i].rank = RANK_SLOW;
    assert_int_equal(reached(READ, "b"), ZONE_A | ZONE_C);
    assert_int_equal(reached(SMALL, "b") & ZONE_B, 0);
    for (uint32_t i = 1; i < COUNT; i++)
        nodes[i].rank = RANK_LAGGING;
    nodes[0].running = 1000;
    assert_int_equal(reached(READ, "b"), 1);
    for (uint32_t i = 0; i < COUNT; i++)
        nodes[i].rank = RANK_DEAD;
    assert_int_equal(backend_choose(nodes, COUNT, &READ, "b", 0), -1);
    assert_int_equal(backend_choose(nodes, 0, &READ, "b", 0), -1);
}

static void test_tables_spread_and_stay_when_another_participant_leaves(void **state)
{
    unsigned tables[COUNT] = {0};

    (void)state;
    for (uint64_t table = 0; table < TABLES; table++) {
        const int before = owner(table);

        tables[before]++;
        nodes[PER_ZONE].rank = RANK_DEAD;
        assert_true((owner(table) == before) == (before != PER_ZONE));
        nodes[PER_ZONE].rank = RANK_SERVING;
    }
    for (uint32_t i = PER_ZONE; i < 2 * PER_ZONE; i++)
        assert_in_range(tables[i], TABLES / PER_ZONE * 9 / 10, TABLES / PER_ZONE * 11 / 10);
}

static void test_running_requests_fill_the_zone_and_then_the_cluster(void **state)
{
    const struct backend_request *requests[] = {&READ, &SMALL};

    for (size_t r = 0; r < 2; r++) {
        setup(state);
        for (uint32_t n = 0, turn = 0; n < 100 * COUNT; n++) {
            const int at = backend_choose(nodes, COUNT, requests[r], "b", turn);

            if (n < PER_ZONE / 2 * BACKEND_SURPLUS_MAX)
                assert_string_equal(nodes[at].zone, "b");
            nodes[at].running++;
            turn = (uint32_t)at + 1;
        }
        for (uint32_t i = 0; i < COUNT; i++)
            assert_in_range(nodes[i].running, 50, 100 + BACKEND_SURPLUS_MAX);
    }
}

/* The percentage of the requests that go to a participant that refuses each at once, and so never seems busy.
 * The others run eight requests each on average. */
static unsigned percent_refused(struct backend_request request, const char *own_zone, int refusing)
{
    enum { RUNNING = 8 * COUNT, REQUESTS = 10000 };
    int running_on[RUNNING];
    uint32_t started = 0, refused = 0, turn = 0;

    setup(NULL);
    for (request.table_hash = 0; request.table_hash < REQUESTS; request.table_hash++) {
        const int at = backend_choose(nodes, COUNT, &request, own_zone, turn);

        turn = (uint32_t)at + 1;
        if (at == refusing) {
            refused++;
            continue;
        }
        if (started >= RUNNING)
            nodes[running_on[started % RUNNING]].running--;
        running_on[started++ % RUNNING] = at;
        nodes[at].running++;
    }
    return 100 * refused / REQUESTS;
}

static void test_a_participant_that_refuses_requests_attracts_no_more(void **state)
{
    (void)state;
    for (int refusing = 0; refusing < COUNT; refusing++) {
        assert_in_range(percent_refused(READ, "", refusing), 0, 100 / COUNT + 2);
        assert_in_range(percent_refused(SMALL, "", refusing), 0, 100 / COUNT + 2);
        assert_in_range(percent_refused(READ, "b", refusing), 0, 100 / PER_ZONE);
        assert_in_range(percent_refused(SMALL, "b", refusing), 0, 100 / PER_ZONE);
    }
}

/* The others have idle cursors, which the first has lost in a restart. */
static void test_one_idle_participant_does_not_get_all_requests(void **state)
{
    (void)state;
    for (uint32_t i = 1; i < COUNT; i++)
        nodes[i].running = 20;
    assert_int_equal(reached(READ, ""), ALL);
    assert_int_equal(reached(READ, "b"), ZONE_B);
}

static void test_a_retry_goes_elsewhere(void **state)
{
    struct backend_request retry = SMALL;
    const int first = owner(SMALL.table_hash);

    (void)state;
    retry.failed = nodes[first].node;
    assert_int_equal(reached(retry, "b"), ZONE_A | ZONE_C);
    for (uint32_t i = 0; i < COUNT; i++)
        nodes[i].zone = "";
    assert_int_equal(reached(retry, ""), ALL & ~(1u << first));
    for (int i = 0; i < COUNT; i++)
        nodes[i].rank = i == first ? RANK_SERVING : RANK_SILENT;
    assert_int_equal(reached(retry, ""), 1u << first);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_policies, setup),
        cmocka_unit_test_setup(test_health_comes_first, setup),
        cmocka_unit_test_setup(test_tables_spread_and_stay_when_another_participant_leaves, setup),
        cmocka_unit_test_setup(test_running_requests_fill_the_zone_and_then_the_cluster, setup),
        cmocka_unit_test(test_a_participant_that_refuses_requests_attracts_no_more),
        cmocka_unit_test_setup(test_one_idle_participant_does_not_get_all_requests, setup),
        cmocka_unit_test_setup(test_a_retry_goes_elsewhere, setup)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
