/* SPDX-License-Identifier: Apache-2.0 */
/* The move planner: balance by bytes and free space, and the cost of planning. */
#include "coordinator/leader/replica/move_plan.h"

#include "tests/lib/state_builder.h"
#include "tests/unit/coordinator/leader/replica/move_fixture.h"

static struct fixture *start_over(void **state, node_id nodes)
{
    char zones[NODES_MAX + 1] = "";

    teardown(state);
    setup(state);
    set_zones(*state, memset(zones, '-', nodes));
    return *state;
}

static void add_node(struct fixture *f)
{
    char zones[NODES_MAX + 1] = "";

    set_zones(f, memset(zones, '-', f->b.state.participants.count + 1));
}

static const char *name_of(unsigned number)
{
    static char name[16];

    snprintf(name, sizeof name, "t%u", number);
    return name;
}

static void sized_table(struct fixture *f, unsigned number, uint32_t buckets, uint64_t bytes)
{
    enum { IDS_MAX = 4096 };

    table(f, name_of(number), buckets, 3);
    const struct table *t = state_builder_find(&f->b, "d", name_of(number));
    if (f->sizes == NULL)
        f->sizes = calloc(IDS_MAX, sizeof *f->sizes);
    for (uint32_t i = 0; i < buckets; i++) {
        assert_true(t->tablets[i]->id < IDS_MAX);
        f->sizes[t->tablets[i]->id] = bytes;
    }
}

/* The fullest participant, in percent of the mean. */
static uint64_t fullest(const struct fixture *f)
{
    uint64_t most = 0, sum = 1;

    for (node_id node = 1; node <= f->b.state.participants.count; node++) {
        most = MAX(most, bytes_on(f, node));
        sum += bytes_on(f, node);
    }
    return 100 * most * f->b.state.participants.count / sum;
}

static void assert_linear(struct fixture *f, const char *what, unsigned tablets, unsigned copies)
{
    f->visits = f->plans = f->copies = 0;
    const unsigned steps = settle(f, 0);
    print_message("%s, %u tablets: %lu copies, %lu plans, %lu visits per tablet\n", what, tablets,
                  f->copies, f->plans, f->visits / tablets);
    assert_in_range(f->copies, copies, copies + tablets / 20);
    assert_in_range(f->visits, tablets, 40 * tablets);
    assert_in_range(f->plans, 1, 20 + steps / 100);
    assert_in_range(f->most_visits, 1, MOVE_VISITS_MAX + MOVE_JOINING_MAX);
}

static void test_cost_per_move_is_constant(void **state)
{
    for (unsigned tablets = 1250; tablets <= 20000; tablets *= 4) {
        struct fixture *f = start_over(state, 3);

        for (unsigned i = 0; i < tablets / 50; i++)
            table(f, name_of(i), 50, 2);
        add_node(f);
        assert_linear(f, "a new participant", tablets, tablets / 2);
        for (unsigned i = 0; i < tablets / 50; i++)
            assert_int_equal(state_builder_replication(&f->b, name_of(i), 3), 0);
        assert_linear(f, "more replicas", tablets, tablets);
        drain(f, 1, true);
        assert_linear(f, "a decommission", tablets, move_replica_count(&f->b.state, 1));
        for (unsigned i = 0; i < tablets / 50; i++)
            assert_int_equal(state_builder_replication(&f->b, name_of(i), 2), 0);
        assert_linear(f, "fewer replicas", tablets, 0);
        advance(f, 100, 0);
        plan(f);
        assert_int_equal(f->planner.visits, 0);
    }
}

static void test_new_participant_gets_each_replica_once(void **state)
{
    static const node_id counts[] = {3, 11, 19, 49};

    for (unsigned round = 0, seed = 1; round < 56; round++) {
        const node_id nodes = counts[round % 4];
        const bool has_bytes = round >= 8, mixed = round / 4 % 2;
        struct fixture *f = start_over(state, nodes);

        for (unsigned i = 0; i < 33; i++)
            sized_table(f, i, mixed ? 1 + (unsigned)rand_r(&seed) % 32 : 10,
                        has_bytes ? GIB >> rand_r(&seed) % 12 : 0);
        settle(f, 0);
        add_node(f);
        f->copies = 0;
        settle(f, 0);
        const uint32_t received = move_replica_count(&f->b.state, nodes + 1);
        print_message("%u participants: %lu copies for %u replicas; the fullest has %lu%%\n", nodes,
                      f->copies, received, fullest(f));
        assert_in_range(f->copies, 5, received * 12 / 10);
        assert_in_range(fullest(f), 0, 140);
    }
}

/* Large and small tables in turn put all bytes on half of the participants. */
static void test_bytes_are_balanced(void **state)
{
    for (unsigned tables = 12; tables <= 192; tables *= 4) {
        struct fixture *f = start_over(state, 6);

        for (unsigned i = 0; i < tables; i++) {
            sized_table(f, i, 1, i % 2 == 0 ? 20 << 20 : 100000);
            state_builder_load(&f->b, "d", name_of(i), name_of(i));
        }
        assert_true(fullest(f) > 190);
        settle(f, 0);
        assert_in_range(fullest(f), 100, 140);
        assert_in_range(f->copies, 1, 3 * tables / 2);
    }
}

static void test_changing_sizes_move_nothing_back(void **state)
{
    for (unsigned tables = 5, seed = 1; tables <= 80; tables *= 4) {
        struct fixture *f = start_over(state, 7);

        for (unsigned i = 0; i < tables; i++)
            sized_table(f, i, 1 + i % 4, 0);
        for (unsigned round = 0; round < 300; round++) {
            /* Each tablet grows by up to a half between compactions. */
            for (const struct tablet *t = f->b.state.catalog.tablets; t != NULL; t = t->hh.next)
                f->sizes[t->id] =
                    (GIB >> t->table->id % 5 * 3) / 100 * (100 + (unsigned)rand_r(&seed) % 50);
            if (round == 150)
                f->copies = 0;
            settle(f, 0);
        }
        assert_int_equal(f->copies, 0);
    }
}

static void test_filling_disk_is_relieved(void **state)
{
    struct fixture *f = start_over(state, 5);

    sized_table(f, 0, 100, GIB);
    state_builder_load(&f->b, "d", "t0", "a");
    for (node_id node = 1; node <= 5; node++)
        f->disks[node] = 120 * GIB;
    assert_int_equal(settle(f, 0), 0);
    f->disks[1] = 62 * GIB;
    settle(f, 0);
    assert_in_range(replicas(f, "t0", 1), 34, 42);
    assert_int_equal(f->copies, 60 - replicas(f, "t0", 1));

    /* A new leader sees uneven numbers before it knows the sizes. */
    uint64_t *sizes = f->sizes;
    change_leader(f);
    f->sizes = NULL;
    advance(f, LEASE_MS, 0);
    plan(f);
    f->sizes = sizes;
    assert_int_equal(f->count + settle(f, 0), 0);
}

static void test_new_leader_ends_moves(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 40, 3);
    add_node(f);
    advance(f, 100, 0);
    plan(f);
    for (uint32_t i = 0; i < f->count; i++)
        assert_int_equal(apply_step(f, &f->steps[i]), 0);
    change_leader(f);
    settle(f, 0);
    assert_changed(f, "t", 3);
    assert_int_equal(f->copies, 30);
}

static void test_search_survives_a_participant_that_keeps_changing(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < 2 * MOVE_VISITS_MAX / 512; i++)
        table(f, name_of(i), 512, 1);
    add_node(f);
    table(f, "last", 4, 1);
    drain(f, 4, true);
    for (unsigned i = 0; i < 10 && f->count == 0; i++) {
        f->full = i % 2;
        advance(f, 100, 0);
        plan(f);
    }
    assert_int_equal(f->count, 1);
    assert_int_equal(f->steps[0].reason, MOVE_DECOMMISSION);
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_cost_per_move_is_constant),
        TEST(test_new_participant_gets_each_replica_once),
        TEST(test_bytes_are_balanced),
        TEST(test_changing_sizes_move_nothing_back),
        TEST(test_filling_disk_is_relieved),
        TEST(test_new_leader_ends_moves),
        TEST(test_search_survives_a_participant_that_keeps_changing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
