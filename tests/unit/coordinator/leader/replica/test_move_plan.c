/* SPDX-License-Identifier: Apache-2.0 */
/* The move planner: failed nodes, zones and hosts, and changes of replication. */
#include "coordinator/leader/replica/move_plan.h"

#include "tests/lib/state_builder.h"
#include "tests/unit/coordinator/leader/replica/move_fixture.h"

static void test_balanced_cluster_unchanged(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 7, 3);
    table(f, "u", 5, 1);
    assert_int_equal(settle(f, 0), 0);
}

static void test_new_participants_balanced(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 20, 3);
    table(f, "u", 7, 1);
    table(f, "v", 1, 2);
    table(f, "w", 1, 2);
    state_builder_participants(&f->b, 4, 5);
    assert_true(settle(f, 0) > 0);
    uint32_t least = UINT32_MAX;
    uint32_t most = 0;
    for (node_id node = 1; node <= 5; node++) {
        assert_int_equal(replicas(f, "t", node), 12);
        assert_in_range(replicas(f, "u", node), 1, 2);
        uint32_t all = move_replica_count(&f->b.state, node);
        least = all < least ? all : least;
        most = all > most ? all : most;
    }
    assert_true(most - least <= 1);
    for (uint32_t i = 0; i < 20; i++)
        assert_int_equal(
            __builtin_popcount(tablet_all(state_builder_find(&f->b, "d", "t")->tablets[i])), 3);
}

static void test_concurrent_moves_limited(void **state)
{
    struct fixture *f = *state;
    uint32_t into[6] = {0};

    table(f, "t", 60, 3);
    state_builder_load(&f->b, "d", "t", "a"); /* without reports, its tablets count as large */
    state_builder_participants(&f->b, 4, 5);
    advance(f, 3 * LEASE_MS, 0);
    plan(f);
    for (uint32_t i = 0; i < f->count; i++) {
        assert_int_equal(f->steps[i].action, MOVE_ADD);
        assert_true(++into[f->steps[i].node] <= MOVES_PER_NODE / MOVE_COST_MAX);
        struct command command = {.type = COMMAND_REPLICA_ADD,
                                  .move = {f->steps[i].tablet->id, f->steps[i].node,
                                           f->steps[i].tablet->table->placement_epoch}};
        assert_int_equal(state_builder_apply(&f->b, &command), 0);
    }
    assert_true(into[4] > 0 && into[5] > 0);
    plan(f); /* the moves are in flight */
    assert_int_equal(f->count, 0);
}

static void test_small_tablets_move_together(void **state)
{
    struct fixture *f = *state;

    for (char name[] = "a"; name[0] < 'u'; name[0]++)
        table(f, name, 10, 3);
    state_builder_participants(&f->b, 4, 4);
    advance(f, 100, 0);
    plan(f);
    assert_in_range(f->count, 100, 150);
    assert_in_range(settle(f, 0), 2 * 150, 2 * 160);
    assert_int_equal(move_replica_count(&f->b.state, 4), 150);
}

static void test_balance_disabled(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 20, 3);
    state_builder_participants(&f->b, 4, 5);
    f->options.balance = false;
    assert_int_equal(settle(f, 0), 0);
}

static void test_drain(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 12, 3);
    table(f, "u", 3, 1);
    state_builder_participants(&f->b, 4, 4);
    drain(f, 2, true);
    assert_true(settle(f, 0) > 0);
    assert_int_equal(move_replica_count(&f->b.state, 2), 0);
    for (node_id node = 1; node <= 4; node++)
        assert_int_equal(replicas(f, "t", node), node == 2 ? 0 : 12);
    assert_int_equal(settle(f, 0), 0);
    drain(f, 2, false);
    assert_true(settle(f, 0) > 0);
    assert_int_equal(replicas(f, "t", 2), 9);
}

/* Every remaining node already has every tablet, so no replica can move or be removed. */
static void test_no_target_no_move(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 4, 2);
    drain(f, 3, true);
    settle(f, 0);
    assert_int_equal(move_replica_count(&f->b.state, 3), 0);
    struct participant_info *participant =
        (struct participant_info *)participants_find(&f->b.state.participants, 2);
    participant->decommissioning = true; /* the command would be refused */
    advance(f, 100, 0);
    plan(f);
    assert_int_equal(f->count, 0);
    participant->decommissioning = false;
}

static void test_dead_node_replaced(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 6, 3);
    state_builder_participants(&f->b, 4, 4);
    f->options.balance = false;
    advance(f, 0, 0);
    advance(f, LEASE_MS + 1, 1);
    plan(f);
    assert_int_equal(f->count, 0); /* it may come back */
    f->options.replace_dead_ms = 0;
    for (int i = 0; i < 20; i++)
        advance(f, LEASE_MS, 1);
    plan(f);
    assert_int_equal(f->count, 0); /* never */
    f->options.replace_dead_ms = REPLACE_MS;
    assert_int_equal(settle(f, 1), 12);
    assert_int_equal(move_replica_count(&f->b.state, 1), 0);
    assert_int_equal(replicas(f, "t", 4), 6);
}

static void test_dropped_node_replaced(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 6, 3);
    struct command drop = {.type = COMMAND_NODE_DROP,
                           .node = {2, state_builder_epoch(&f->b, 2), false}};
    assert_int_equal(state_builder_apply(&f->b, &drop), 0);
    assert_int_equal(settle(f, 0), 0); /* too few nodes to restore the replicas */
    state_builder_participants(&f->b, 4, 4);
    assert_int_equal(settle(f, 0), 6);
    assert_int_equal(replicas(f, "t", 4), 6);
}

static void test_move_to_dead_node_abandoned(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 1);
    state_builder_participants(&f->b, 4, 4);
    struct tablet *tablet = state_builder_find(&f->b, "d", "t")->tablets[0];
    struct command add = {.type = COMMAND_REPLICA_ADD,
                          .move = {tablet->id, 4, tablet->table->placement_epoch}};
    assert_int_equal(state_builder_apply(&f->b, &add), 0);
    advance(f, LEASE_MS * 2, 4);
    plan(f);
    assert_int_equal(f->count, 0);
    advance(f, MOVE_GIVE_UP_MS, 4);
    plan(f);
    assert_int_equal(f->count, 1);
    assert_int_equal(f->steps[0].action, MOVE_REMOVE);
    assert_int_equal(f->steps[0].reason, MOVE_GAVE_UP);
    assert_int_equal(f->steps[0].node, 4);
    advance(f, 100, 0);
    drain(f, 4, true);
    plan(f);
    assert_int_equal(f->steps[0].reason, MOVE_GAVE_UP);
}

/* A transaction begun under an older placement pins the old replica of its tablets only (rule 17:
 * placement changes have an epoch). */
static void test_open_txn_blocks_removal(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 3);
    table(f, "u", 1, 3);
    state_builder_participants(&f->b, 4, 4);
    assert_int_equal(state_builder_begin(&f->b, 1, "d", "t", "old", true), 0);
    txn_id txn = f->b.last.txn;
    drain(f, 2, true);
    settle(f, 0);
    assert_int_equal(replicas(f, "t", 2), 1);
    assert_int_equal(replicas(f, "t", 4), 1);
    assert_int_equal(replicas(f, "u", 2), 0);
    assert_int_equal(state_builder_finish(&f->b, COMMAND_TXN_ABORT, txn), 0);
    assert_int_equal(settle(f, 0), 1);
    assert_int_equal(move_replica_count(&f->b.state, 2), 0);
}

static void test_full_node_not_target(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 4, 3);
    state_builder_participants(&f->b, 4, 4);
    drain(f, 1, true);
    advance(f, 100, 0);
    struct msg_heartbeat full = {
        .node = 4, .epoch = 1, .disk_free_bytes = 5, .disk_total_bytes = 100};
    assert_int_equal(health_record_heartbeat(&f->health, &full, f->now_ms), 0);
    plan(f);
    assert_int_equal(f->count, 0);
    f->full = 4;
    assert_int_equal(settle(f, 0), 0);
}

static void test_failed_target_chosen_last(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 3);
    state_builder_participants(&f->b, 4, 5);
    drain(f, 1, true);
    advance(f, 100, 0);
    health_exclude_target(&f->health, 4, "test", f->now_ms);
    advance(f, HEALTH_EXCLUDE_MS_MIN, 0);
    plan(f);
    assert_int_equal(f->count, 1);
    assert_int_equal(f->steps[0].node, 5);
}

static void test_excluded_target_backs_off(void **state)
{
    struct fixture *f = *state;
    static const uint64_t seconds[] = {10, 20, 40, 80, 160, 320, 600, 600};

    table(f, "t", 4, 3);
    state_builder_participants(&f->b, 4, 4);
    drain(f, 1, true);
    advance(f, 100, 0);
    for (size_t i = 0; i < sizeof seconds / sizeof seconds[0]; i++) {
        health_exclude_target(&f->health, 4, "test", f->now_ms);
        health_exclude_target(&f->health, 4, "a concurrent clone", f->now_ms);
        advance(f, seconds[i] * 1000 - 1, 0);
        plan(f);
        assert_int_equal(f->count, 0);
        advance(f, 1, 0);
        plan(f);
        assert_int_equal(f->count, 4);
    }
    health_exclude_target(&f->health, 4, "test", f->now_ms);
    struct msg_heartbeat restarted = {.node = 4, .epoch = 2};
    assert_int_equal(health_record_heartbeat(&f->health, &restarted, f->now_ms), 0);
    assert_null(health_target_error(&f->health, 4, f->now_ms));
}

static void assert_hosts(struct fixture *f, int hosts)
{
    for (const struct tablet *t = f->b.state.catalog.tablets; t != NULL; t = t->hh.next) {
        unsigned seen = 0;

        for (unsigned i = 0; i < t->replica_count; i++)
            if (t->replicas[i].node != 0)
                seen |=
                    1u
                    << (participants_find(&f->b.state.participants, t->replicas[i].node)->rpc[0] -
                        'p');
        assert_int_equal(__builtin_popcount(seen), MIN(hosts, t->table->replication));
    }
}

static void assert_spread(struct fixture *f, int zones)
{
    for (const struct tablet *t = f->b.state.catalog.tablets; t != NULL; t = t->hh.next) {
        uint64_t seen = 0;

        for (unsigned i = 0; i < t->replica_count; i++) {
            const struct participant_info *m =
                participants_find(&f->b.state.participants, t->replicas[i].node);

            if (m != NULL)
                seen |= UINT64_C(1)
                        << (m->zone[0] != '\0' ? (unsigned)m->zone[0] - 'a' : 32 + m->node);
        }
        assert_int_equal(__builtin_popcountll(seen),
                         zones < t->table->replication ? zones : t->table->replication);
    }
}

static void test_equal_zones_need_no_moves(void **state)
{
    struct fixture *f = *state;

    set_zones(f, "aabbcc");
    table(f, "t", 1, 3);
    table(f, "u", 1, 3);
    table(f, "v", 9, 2);
    assert_spread(f, 3);
    assert_int_equal(settle(f, 0), 0);
}

static void test_unequal_zones_balanced_within(void **state)
{
    struct fixture *f = *state;

    set_zones(f, "aaabc");
    table(f, "t", 24, 3);
    assert_spread(f, 3);
    assert_int_equal(settle(f, 0), 0);
    set_zones(f, "aaabcab");
    settle(f, 0);
    assert_spread(f, 3);
    static const uint32_t expected[] = {6, 6, 6, 12, 24, 6, 12};
    for (node_id node = 1; node <= 7; node++)
        assert_int_equal(replicas(f, "t", node), expected[node - 1]);
}

static void test_replacement_stays_in_zone(void **state)
{
    struct fixture *f = *state;

    set_zones(f, "aabbcc");
    table(f, "t", 24, 3);
    drain(f, 1, true);
    assert_int_equal(settle(f, 0), 2 * 12); /* each replica moves once */
    advance(f, REPLACE_MS, 3);
    assert_int_equal(settle(f, 3), 2 * 12);
    assert_spread(f, 3);
}

static void test_lost_zone_is_replaced_and_refilled(void **state)
{
    struct fixture *f = *state;

    f->options.balance = false;
    set_zones(f, "aabbc");
    table(f, "t", 12, 3);
    advance(f, REPLACE_MS, 5);
    settle(f, 5);
    assert_spread(f, 2);
    settle(f, 0);
    assert_spread(f, 3);
}

static void test_any_zones_converge(void **state)
{
    struct fixture *f = *state;
    unsigned seed = 1;

    table(f, "t", 17, 3);
    table(f, "u", 9, 2);
    table(f, "v", 5, 1);
    table(f, "w", 1, 3);
    for (int round = 0; round < 300; round++) {
        char zones[10] = "";
        int distinct = 0;

        for (int i = 0; i < 4 + round / 50; i++) {
            char zone = "abc-d"[rand_r(&seed) % (2 + round % 4)];

            distinct += zone == '-' || strchr(zones, zone) == NULL;
            zones[i] = zone;
        }
        set_zones(f, zones);
        settle(f, 0);
        assert_spread(f, distinct);
    }
}

static void test_new_tables_avoid_shared_hosts(void **state)
{
    struct fixture *f = *state;

    set_zones(f, "------");
    set_hosts(f, "ppqqrr");
    table(f, "t", 12, 3);
    table(f, "u", 1, 3);
    table(f, "v", 9, 2);
    assert_hosts(f, 3);
    settle(f, 0);
    assert_hosts(f, 3);
    for (node_id node = 1; node <= 6; node++)
        assert_int_equal(replicas(f, "t", node), 6);
}

static void test_zones_count_before_hosts(void **state)
{
    struct fixture *f = *state;

    set_zones(f, "aaaab");
    set_hosts(f, "ppqqr");
    table(f, "t", 12, 3);
    assert_spread(f, 2);
    assert_hosts(f, 3);
    set_zones(f, "aaabc");
    set_hosts(f, "pqrss");
    settle(f, 0);
    assert_spread(f, 3);
    assert_hosts(f, 2);
}

static void test_any_hosts_converge(void **state)
{
    struct fixture *f = *state;
    unsigned seed = 1;

    table(f, "t", 17, 3);
    table(f, "u", 9, 2);
    table(f, "w", 1, 3);
    for (int round = 0; round < 150; round++) {
        char zones[10] = "", hosts[10] = "";
        int distinct = 0, kind = round % 3; /* no zones, one zone, or any */

        for (int i = 0; i < 4 + round / 30; i++) {
            char host = (char)('p' + rand_r(&seed) % (1 + round % 5));

            distinct += strchr(hosts, host) == NULL;
            hosts[i] = host;
            zones[i] = "-ab"[kind < 2 ? kind : rand_r(&seed) % 3];
        }
        set_zones(f, zones);
        set_hosts(f, hosts);
        settle(f, 0);
        if (kind == 2)
            continue;
        assert_hosts(f, distinct);
        for (node_id a = 1; hosts[a - 1] != '\0'; a++)
            for (node_id b = 1; hosts[b - 1] != '\0'; b++)
                assert_true(hosts[a - 1] != hosts[b - 1] ||
                            replicas(f, "t", a) <= replicas(f, "t", b) + 1);
    }
}

static void test_replication_changes_without_other_moves(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 30, 1);
    assert_int_equal(state_builder_replication(&f->b, "t", 3), 0);
    assert_int_equal(settle(f, 0), 30 * 2 * 2);
    assert_changed(f, "t", 3);
    set_zones(f, "------");
    set_hosts(f, "ppqqrr");
    for (const char *next = "21312"; *next != '\0'; next++) {
        assert_int_equal(state_builder_replication(&f->b, "t", (uint8_t)(*next - '0')), 0);
        settle(f, 0);
        assert_changed(f, "t", *next - '0');
        assert_hosts(f, 3);
        assert_int_equal(replicas(f, "t", 1), 30 * (*next - '0') / 6);
    }
}

static void test_replication_changes_around_a_failed_node(void **state)
{
    struct fixture *f = *state;

    f->options.balance = false;
    table(f, "t", 1, 1);
    assert_int_equal(state_builder_replication(&f->b, "t", 2), 0);
    advance(f, 100, 0);
    plan(f);
    node_id added = f->steps[0].node;
    assert_int_equal(apply_step(f, &f->steps[0]), 0);
    advance(f, LEASE_MS + 1, added);
    assert_int_equal(settle(f, added), 0); /* a quorum of two would stop the loads */
    advance(f, REPLACE_MS, added);
    settle(f, added);
    assert_changed(f, "t", 2);
    assert_int_equal(replicas(f, "t", added), 0);

    /* Which of the two stays is decided only when one is known to be alive. */
    assert_int_equal(state_builder_replication(&f->b, "t", 1), 0);
    plan(f);
    assert_int_equal(apply_step(f, &f->steps[0]), 0);
    f->now_ms += LEASE_MS + 1;
    plan(f);
    assert_int_equal(f->count, 0);
    settle(f, 1);
    assert_changed(f, "t", 1);
    assert_int_equal(replicas(f, "t", 1), 0);
}

static void test_last_online_replica_stays(void **state)
{
    struct fixture *f = *state;

    f->options.balance = false;
    table(f, "t", 1, 2);
    advance(f, LEASE_MS + 1, 2);
    drain(f, 1, true);
    assert_int_equal(state_builder_replication(&f->b, "t", 1), 0);
    settle(f, 2);
    assert_changed(f, "t", 1);
    assert_int_equal(replicas(f, "t", 3), 1);
}

static void test_lowering_waits_for_a_repair_that_restores_the_quorum(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 3);
    state_builder_load(&f->b, "d", "t", "a");
    const struct tablet *tablet = state_builder_find(&f->b, "d", "t")->tablets[0];
    struct command command = state_builder_replica_command(COMMAND_REPLICA_LACKS, tablet, 3, 1);
    assert_int_equal(state_builder_apply(&f->b, &command), 0);
    advance(f, LEASE_MS + 1, 2);
    assert_int_equal(state_builder_replication(&f->b, "t", 2), 0);
    assert_int_equal(settle(f, 2), 1);
    for (int i = 0; i < 2; i++) {
        command = state_builder_replica_command(
            i == 0 ? COMMAND_REPLICA_CATCH_UP : COMMAND_REPLICA_VERIFY, tablet, 3, 1);
        assert_int_equal(state_builder_apply(&f->b, &command), 0);
    }
    assert_int_equal(settle(f, 2), 1);
    assert_int_equal(replicas(f, "t", 2), 0);
}

static void test_blocked_change_pauses(void **state)
{
    struct fixture *f = *state;
    uint32_t surplus = 0;

    table(f, "t", 3 * MOVE_STEPS_MAX, 1);
    assert_int_equal(state_builder_begin(&f->b, 1, "d", "t", "open", true), 0);
    const txn_id txn = f->b.last.txn;
    assert_int_equal(state_builder_replication(&f->b, "t", 2), 0);
    settle(f, 0);
    const struct table *t = state_builder_find(&f->b, "d", "t");
    for (uint32_t i = 0; i < t->tablet_count; i++)
        surplus += __builtin_popcount(tablet_all(t->tablets[i])) > 1;
    assert_in_range(surplus, MOVE_SURPLUS_MAX, MOVE_SURPLUS_MAX + MOVE_STEPS_MAX);
    assert_int_equal(state_builder_finish(&f->b, COMMAND_TXN_ABORT, txn), 0);
    settle(f, 0);
    assert_changed(f, "t", 2);
}

static void test_replication_changes_around_a_full_node(void **state)
{
    struct fixture *f = *state;

    f->options.balance = false;
    f->full = 1;
    table(f, "t", 6, 3);
    assert_int_equal(state_builder_replication(&f->b, "t", 1), 0);
    settle(f, 0);
    assert_changed(f, "t", 1);
    assert_int_equal(replicas(f, "t", 1), 0);

    /* A quorum of two would include the full node. */
    f->full = 2;
    const uint32_t on_full = replicas(f, "t", f->full);
    assert_true(on_full > 0);
    assert_int_equal(state_builder_replication(&f->b, "t", 2), 0);
    settle(f, 0);
    assert_int_equal(replicas(f, "t", 2), on_full);
    assert_int_equal(replication_count_changing(state_builder_find(&f->b, "d", "t")), on_full);
    f->full = 0;
    settle(f, 0);
    assert_changed(f, "t", 2);
}

static void test_replacing_comes_before_growing(void **state)
{
    struct fixture *f = *state;

    table(f, "large", 100, 1);
    table(f, "t", 1, 3);
    state_builder_participants(&f->b, 4, 4);
    assert_int_equal(state_builder_replication(&f->b, "large", 2), 0);
    advance(f, 0, 0);
    advance(f, REPLACE_MS, 1);
    plan(f);
    assert_int_equal(f->steps[0].reason, MOVE_DEAD);
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_balanced_cluster_unchanged),
        TEST(test_new_participants_balanced),
        TEST(test_concurrent_moves_limited),
        TEST(test_small_tablets_move_together),
        TEST(test_balance_disabled),
        TEST(test_drain),
        TEST(test_no_target_no_move),
        TEST(test_dead_node_replaced),
        TEST(test_dropped_node_replaced),
        TEST(test_move_to_dead_node_abandoned),
        TEST(test_open_txn_blocks_removal),
        TEST(test_full_node_not_target),
        TEST(test_failed_target_chosen_last),
        TEST(test_excluded_target_backs_off),
        TEST(test_equal_zones_need_no_moves),
        TEST(test_unequal_zones_balanced_within),
        TEST(test_replacement_stays_in_zone),
        TEST(test_lost_zone_is_replaced_and_refilled),
        TEST(test_any_zones_converge),
        TEST(test_new_tables_avoid_shared_hosts),
        TEST(test_zones_count_before_hosts),
        TEST(test_any_hosts_converge),
        TEST(test_replication_changes_without_other_moves),
        TEST(test_replication_changes_around_a_failed_node),
        TEST(test_last_online_replica_stays),
        TEST(test_lowering_waits_for_a_repair_that_restores_the_quorum),
        TEST(test_replication_changes_around_a_full_node),
        TEST(test_blocked_change_pauses),
        TEST(test_replacing_comes_before_growing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
