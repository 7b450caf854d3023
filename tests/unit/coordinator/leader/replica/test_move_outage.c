/* SPDX-License-Identifier: Apache-2.0 */
/* Repair and placement with twelve participants: outages of zones and hosts, tablets without a quorum,
 * disk space, and the sources of copies. */
#include "coordinator/leader/replica/absence.h"
#include "coordinator/leader/replica/precommit_plan.h"
#include "coordinator/leader/replica/repair_plan.h"
#include "tests/unit/coordinator/leader/replica/move_fixture.h"

enum { BUCKETS = 24, IDS_MAX = 1024, DAY_MS = 86400000, LARGE = MOVES_PER_NODE / MOVE_COST_MAX };

/* Zone a has the nodes 1 to 4, b has 5 to 8 and c has 9 to 12. */
static int setup_zones(void **state)
{
    setup(state);
    struct fixture *f = *state;

    set_zones(f, "aaaabbbbcccc");
    f->options.balance = false;
    advance(f, 0, 0);
    advance(f, DAY_MS, 0);
    return 0;
}

static void set_down(struct fixture *f, node_id first, node_id last, bool is_down)
{
    for (node_id node = first; node <= last; node++)
        node_set_put(&f->down, node, is_down);
}

static struct tablet *first_tablet(struct fixture *f, const char *name)
{
    return state_builder_find(&f->b, "d", name)->tablets[0];
}

/* The tablet's first node in this range, or 0. */
static node_id node_among(const struct tablet *tablet, node_id first, node_id last)
{
    for (node_id node = first; node <= last; node++)
        if (tablet_slot(tablet, node) >= 0)
            return node;
    return 0;
}

static uint32_t replicas_among(struct fixture *f, node_id first, node_id last)
{
    uint32_t count = 0;

    for (node_id node = first; node <= last; node++)
        count += move_replica_count(&f->b.state, node);
    return count;
}

static uint8_t running_slots(const struct fixture *f, const struct tablet *tablet)
{
    unsigned slots = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++)
        slots |= (unsigned)!node_set_has(&f->down, tablet->replicas[i].node) << i;
    return (uint8_t)(slots & tablet_healthy(tablet));
}

/* Commits a load into the table's first tablet. The replicas that are down miss it. */
static void load(struct fixture *f, const char *name, const char *label)
{
    const uint8_t slots = running_slots(f, first_tablet(f, name));

    assert_int_equal(state_builder_begin(&f->b, 12, "d", name, label, false), 0);
    const txn_id txn = f->b.last.txn;
    assert_int_equal(state_builder_done(&f->b, txn, f->b.last.rowset, 1, slots), 0);
    assert_int_equal(state_builder_publish(&f->b, COMMAND_TXN_VISIBLE, txn, slots), 0);
}

static void heal(struct fixture *f, const struct tablet *tablet, node_id node)
{
    apply_replica(f, COMMAND_REPLICA_CATCH_UP, tablet->id, node);
    apply_replica(f, COMMAND_REPLICA_VERIFY, tablet->id, node);
}

/* Applies the steps of the last plan, and leaves the new replicas joining. */
static void begin_steps(struct fixture *f)
{
    for (uint32_t i = 0; i < f->count; i++) {
        const struct replica_step record = move_step_record(&f->steps[i]);
        const struct command command = replica_step_command(&record);

        assert_int_equal(state_builder_apply(&f->b, &command), 0);
    }
}

/* Begins all moves that can run at the same time. */
static void begin_moves(struct fixture *f)
{
    for (int i = 0; i < 100; i++) {
        advance(f, MOVE_WAIT_MS, 0);
        plan(f);
        begin_steps(f);
    }
}

/* Lets time pass, and returns the number of steps. Unlike settle, it accepts two healthy replicas. */
static unsigned run_for(struct fixture *f, uint64_t ms)
{
    unsigned steps = 0;

    for (const uint64_t end_ms = f->now_ms + ms; f->now_ms < end_ms; steps += f->count) {
        advance(f, 500, 0);
        plan(f);
        for (uint32_t i = 0; i < f->count; i++)
            assert_int_equal(apply_step(f, &f->steps[i]), 0);
    }
    return steps;
}

static void set_sizes(struct fixture *f, uint64_t tablet_bytes, uint64_t disk_bytes)
{
    f->sizes = calloc(IDS_MAX, sizeof *f->sizes);
    for (unsigned i = 0; i < IDS_MAX; i++)
        f->sizes[i] = tablet_bytes;
    for (node_id node = 1; node <= NODES_MAX; node++)
        f->disks[node] = disk_bytes;
}

/* Stops the tablet's nodes in the zones a and b. */
static void lose_quorum(struct fixture *f, const struct tablet *tablet)
{
    node_set_put(&f->down, node_among(tablet, 1, 4), true);
    node_set_put(&f->down, node_among(tablet, 5, 8), true);
}

/* ---- waiting ---- */

static void test_zone_is_awaited(void **state)
{
    struct fixture *f = *state;

    f->options.balance = true;
    table(f, "t", BUCKETS, 3);
    for (node_id node = 1; node <= 4; node++) {
        set_down(f, node, node, true);
        assert_int_equal(run_for(f, 2000), 0);
    }
    load(f, "t", "a");
    advance(f, 3 * DAY_MS, 0);
    assert_int_equal(settle(f, 0), 0);
    assert_int_equal(f->planner.waits.awaited.words[0], 15);
    change_leader(f);
    assert_int_equal(run_for(f, 2 * REPLACE_MS), 0);
    for (node_id node = 1; node <= 4; node++) {
        set_down(f, node, node, false);
        assert_int_equal(run_for(f, 10000), 0);
    }
    assert_int_equal(f->planner.waits.awaited.words[0], 0);
}

static void test_node_that_does_not_return_with_its_zone_is_replaced(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 4, true);
    advance(f, DAY_MS, 0);
    set_down(f, 2, 4, false);
    assert_int_equal(run_for(f, REPLACE_MS), 0);
    assert_int_equal(run_for(f, 5000), 2 * BUCKETS / 4);
    assert_int_equal(replicas_among(f, 2, 4), BUCKETS);
}

static void test_flapping_node_does_not_end_the_wait(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 4, true);
    for (int i = 0; i < 10; i++) {
        set_down(f, 1, 1, i % 2 == 0);
        assert_int_equal(run_for(f, REPLACE_MS / 2), 0);
    }
}

static void test_restarts_of_a_neighbour_do_not_delay_a_replacement(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 2, true);
    assert_int_equal(run_for(f, REPLACE_MS / 2), 0);
    set_down(f, 2, 2, false);
    assert_int_equal(run_for(f, REPLACE_MS / 2 + 2000), 2 * BUCKETS / 4);
}

static void test_spare_zone_takes_the_place(void **state)
{
    struct fixture *f = *state;

    set_zones(f, "aaabbbcccddd");
    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 3, true);
    run_for(f, REPLACE_MS + 5000);
    assert_int_equal(replicas_among(f, 1, 3), 0);
    assert_int_equal(replicas_among(f, 4, 6), BUCKETS);
    assert_int_equal(f->planner.waits.awaited.words[0], 0);
}

static void test_host_is_awaited_unless_another_can_stand_in(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 4, true);
    for (int has_zone = 0; has_zone <= 1; has_zone++) {
        set_zones(f, has_zone ? "aaaaaaaaaaaa" : "------------");
        set_hosts(f, "ppppqqqqrrrr");
        assert_int_equal(run_for(f, 2 * REPLACE_MS), 0);
    }
    set_hosts(f, "ppppqqqqrrss");
    run_for(f, 10000);
    assert_int_equal(replicas_among(f, 1, 4), 0);
}

static void test_decommission_ends_the_wait(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 4, true);
    load(f, "t", "a");
    advance(f, DAY_MS, 0);
    for (node_id node = 1; node <= 4; node++) {
        drain(f, node, true);
        assert_int_equal(settle(f, 0), 2 * BUCKETS / 4);
        assert_int_equal(replicas_among(f, 1, node), 0);
    }
}

static void test_end_of_a_move_keeps_the_replica_of_the_absent_zone(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 3);
    const struct tablet *tablet = first_tablet(f, "t");
    const node_id absent = node_among(tablet, 1, 4);
    const node_id added = node_among(tablet, 5, 8) == 5 ? 6 : 5;
    assert_int_equal(apply_step(f, &(struct move_step){MOVE_ADD, MOVE_BALANCE, tablet, added, 0}),
                     0);
    set_down(f, 1, 4, true);
    load(f, "t", "a");
    assert_int_equal(run_for(f, 2 * REPLACE_MS), 0);
    set_down(f, 1, 4, false);
    assert_int_equal(run_for(f, 10000), 0); /* it is back, but still lags */
    heal(f, tablet, absent);
    assert_int_equal(run_for(f, 10000), 1);
    assert_int_equal(replicas_among(f, 5, 8), 1);
}

/* ---- tablets without a quorum ---- */

static void test_quorum_is_restored_by_one_replica(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 3);
    const struct tablet *tablet = first_tablet(f, "t");
    lose_quorum(f, tablet);
    assert_int_equal(run_for(f, ABSENCE_URGENT_MS - 500), 0);
    assert_int_equal(run_for(f, 500), 1);
    assert_int_equal(f->steps[0].reason, MOVE_NO_QUORUM);
    assert_in_range(f->steps[0].node, 1, 8);

    /* Both absent replicas now lag, and the tablet has no slot for a fifth. */
    load(f, "t", "a");
    assert_int_equal(run_for(f, REPLACE_MS - ABSENCE_URGENT_MS - 500), 1);
    assert_int_equal(run_for(f, 5000), 2);
    assert_int_equal(__builtin_popcount(running_slots(f, tablet)), 3);
    for (node_id first = 1; first <= 12; first += 4)
        assert_int_equal(replicas_among(f, first, first + 3), 1);
}

static void test_lagging_surplus_stays_at_the_previous_level(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 3);
    const struct tablet *tablet = first_tablet(f, "t");
    const struct move_step removal = {MOVE_REMOVE, MOVE_SURPLUS, tablet, node_among(tablet, 1, 4),
                                      0};
    lose_quorum(f, tablet);
    assert_int_equal(run_for(f, ABSENCE_URGENT_MS), 1);
    load(f, "t", "a");
    f->b.state.feature_level = FEATURE_REMOVE_LAGGING - 1;
    assert_int_equal(run_for(f, 5000), 0);
    assert_int_equal(apply_step(f, &removal), TG_REFUSED);
    f->b.state.feature_level = FEATURE_REMOVE_LAGGING;
    assert_int_equal(apply_step(f, &removal), 0);
    assert_int_equal(__builtin_popcount(tablet_all(tablet)), 3);
}

static void test_only_copies_of_a_precommit_stay(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 3);
    const struct tablet *tablet = first_tablet(f, "t");
    lose_quorum(f, tablet);
    const uint8_t absent = tablet_all(tablet) & (uint8_t)~running_slots(f, tablet);
    assert_int_equal(state_builder_begin(&f->b, 12, "d", "t", "open", true), 0);
    assert_int_equal(state_builder_done(&f->b, f->b.last.txn, f->b.last.rowset, 1, absent), 0);
    assert_int_equal(run_for(f, ABSENCE_URGENT_MS + 5000), 1);
    load(f, "t", "a");
    assert_int_equal(run_for(f, 2 * REPLACE_MS), 0);
}

static void test_urgency_follows_the_option(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 3);
    lose_quorum(f, first_tablet(f, "t"));
    f->options.replace_dead_ms = 7000;
    assert_int_equal(run_for(f, 7000), 1);
    assert_int_equal(f->steps[0].reason, MOVE_NO_QUORUM);
    f->options.replace_dead_ms = 0;
    set_down(f, 9, 12, true);
    run_for(f, 2 * REPLACE_MS);
    assert_int_equal(f->copies, 1);
}

static void test_short_loss_of_the_quorum_does_not_end_the_wait(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 4, true);
    advance(f, DAY_MS, 0);
    set_down(f, 5, 5, true);
    assert_int_equal(run_for(f, ABSENCE_URGENT_MS - 500), 0);
    assert_int_equal(run_for(f, 5000), 2 * BUCKETS / 4);
    assert_int_equal(replicas_among(f, 6, 8), BUCKETS);
    assert_int_equal(replicas_among(f, 1, 4), BUCKETS);
}

static void test_two_zones_keep_their_replicas(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 8, true);
    assert_int_equal(run_for(f, ABSENCE_URGENT_MS), BUCKETS);
    load(f, "t", "a");
    change_leader(f);
    assert_int_equal(run_for(f, 2 * REPLACE_MS), 0);
    assert_int_equal(f->planner.waits.awaited.words[0], 255);
    set_down(f, 1, 8, false);
    const struct tablet *tablet = first_tablet(f, "t");
    heal(f, tablet, node_among(tablet, 1, 4));
    heal(f, tablet, node_among(tablet, 5, 8));
    assert_int_equal(run_for(f, 10000), BUCKETS);
    assert_int_equal(replicas_among(f, 9, 12), BUCKETS);
}

static void test_write_all_keeps_the_replica_that_restored_its_quorum(void **state)
{
    struct fixture *f = *state;
    const struct state_builder_table definition = {
        .db = "d", .table = "t", .buckets = 1, .replication = 3, .write_all = true};

    assert_int_equal(state_builder_table(&f->b, &definition), 0);
    set_down(f, 1, 4, true);
    assert_int_equal(run_for(f, 2 * REPLACE_MS), 1);
    assert_int_equal(__builtin_popcount(running_slots(f, first_tablet(f, "t"))), 3);
    set_down(f, 1, 4, false);
    assert_int_equal(run_for(f, 10000), 1);
    assert_int_equal(replicas_among(f, 1, 4), 1);
}

static void test_full_disk_ends_the_wait(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 4, true);
    advance(f, DAY_MS, 0);
    f->full = 5;
    run_for(f, REPLACE_MS);
    assert_int_equal(f->copies, BUCKETS / 4);
    assert_int_equal(replicas_among(f, 6, 12), 2 * BUCKETS);
    assert_int_equal(replicas_among(f, 1, 4), BUCKETS);
}

static void test_unreachable_node_ends_the_wait(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 4, true);
    advance(f, DAY_MS, 0);
    health_probed(&f->health, 5, true, f->now_ms);
    assert_int_equal(run_for(f, ABSENCE_URGENT_MS / 2), 0);
    assert_true(health_probed(&f->health, 5, false, f->now_ms)); /* its heartbeats continue */
    assert_int_equal(run_for(f, ABSENCE_URGENT_MS / 2 - 500), 0);
    assert_int_equal(run_for(f, 5000), 2 * BUCKETS / 4);
    assert_int_equal(replicas_among(f, 6, 12), 2 * BUCKETS);
}

static void test_starting_cluster_is_not_urgent(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 8, true);
    change_leader(f);
    for (node_id node = 9; node <= 12; node++)
        health_record_registration(&f->health, node, 1, f->now_ms);
    assert_int_equal(run_for(f, REPLACE_MS - 500), 0);

    change_leader(f); /* while the participants keep running */
    assert_int_equal(run_for(f, ABSENCE_URGENT_MS + 500), BUCKETS);
}

static void test_leader_that_was_cut_off_is_not_urgent(void **state)
{
    struct fixture *f = *state;

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 12, true);
    assert_int_equal(run_for(f, 2 * REPLACE_MS), 0);
    for (node_id node = 12; node >= 1; node--) {
        set_down(f, node, node, false);
        assert_int_equal(run_for(f, 2000), 0);
    }
}

static void test_nodes_that_others_reach_are_not_missing(void **state)
{
    struct fixture *f = *state;
    struct msg_heartbeat witness = {.node = 12, .epoch = 1, .evidence.count = 8};

    table(f, "t", BUCKETS, 3);
    set_down(f, 1, 8, true);
    for (node_id node = 1; node <= 8; node++)
        witness.evidence.peers[node - 1] = (struct peer_report){.node = node, .round_trip_us = 100};
    advance(f, REPLACE_MS - 1, 0);
    assert_int_equal(health_record_heartbeat(&f->health, &witness, f->now_ms), 0);
    plan(f);
    assert_int_equal(f->count, 0);
    assert_int_equal(run_for(f, 500), BUCKETS);
}

/* The first step of repair_plan. */
static struct repair_step plan_clone(struct fixture *f)
{
    static struct repair_step steps[REPAIR_STEPS_MAX];
    struct repairs *repairs = calloc(1, sizeof *repairs);

    assert_true(repair_plan(&f->b.state, &f->health, repairs, f->now_ms, steps) > 0);
    free(repairs);
    return steps[0];
}

static void test_urgent_repair_overtakes_other_moves(void **state)
{
    struct fixture *f = *state;

    table(f, "large", 200, 1);
    table(f, "t", 1, 3);
    set_sizes(f, GIB, 0);
    const struct tablet *tablet = first_tablet(f, "t");
    for (node_id node = 1, drained = 0; node <= 12; node++)
        if (tablet_slot(tablet, node) < 0 && drained++ % 3 != 0)
            drain(f, node, true);
    lose_quorum(f, tablet);
    for (int i = 0; i < ABSENCE_URGENT_MS / 100 - 1; i++) {
        advance(f, 100, 0);
        plan(f);
        begin_steps(f);
    }
    f->planner.began_ms = f->now_ms; /* the search waits for a target, in the other table */
    advance(f, 100, 0);
    plan(f);
    assert_int_equal(f->count, 1);
    assert_ptr_equal(f->steps[0].tablet, tablet);
    uint32_t joining = 0;
    for (const struct tablet *t = f->b.state.catalog.lagging; t != NULL; t = t->lagging_next)
        joining += tablet_slot(t, f->steps[0].node) >= 0;
    assert_int_equal(joining, LARGE);
    begin_steps(f);
    assert_ptr_equal(plan_clone(f).tablet, tablet);
    assert_true(plan_clone(f).urgent);
}

static void test_small_urgent_tablet_does_not_wait_for_large_ones(void **state)
{
    struct fixture *f = *state;

    table(f, "large", 200, 3);
    table(f, "t", 1, 3);
    set_sizes(f, GIB, 0);
    const struct tablet *tablet = first_tablet(f, "t");
    f->sizes[tablet->id] = 1 << 20;
    set_down(f, 1, 8, true);
    begin_moves(f);
    assert_int_not_equal(tablet_joining(tablet), 0);
}

/* ---- limits ---- */

static uint64_t most_bytes(const struct fixture *f)
{
    uint64_t most = 0;

    for (node_id node = 1; node <= 12; node++)
        most = MAX(most, bytes_on(f, node));
    return most;
}

/* Plans and completes copies of 1 MiB, which heartbeats report only every tenth plan. */
static void fill_disks(struct fixture *f)
{
    for (int i = 0; i < 300; i++) {
        if (i % 10 == 0)
            advance(f, 500, 0);
        f->now_ms += 10;
        plan(f);
        for (uint32_t j = 0; j < f->count; j++)
            assert_int_equal(apply_step(f, &f->steps[j]), 0);
    }
}

static void test_repair_stops_at_85_percent(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 4 * 80, 3);
    set_sizes(f, 1 << 20, 100 << 20);
    set_down(f, 1, 1, true);
    advance(f, REPLACE_MS, 0);
    fill_disks(f);
    assert_int_equal(most_bytes(f), 85 << 20);
    /* Nodes 5 and 9 have the other replicas of all these tablets. */
    assert_int_equal(move_replica_count(&f->b.state, 1), 80 - 9 * 5);
    assert_int_equal(f->planner.waits.without_space.words[0], 0xeee);

    for (node_id node = 2; node <= 12; node++)
        f->disks[node] = GIB;
    run_for(f, 10000);
    assert_int_equal(move_replica_count(&f->b.state, 1), 0);
    assert_int_equal(f->planner.waits.without_space.words[0], 0);
}

static void test_urgent_repair_stops_at_90_percent(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 4 * 80, 3);
    set_sizes(f, 1 << 20, 100 << 20);
    set_down(f, 1, 8, true);
    advance(f, ABSENCE_URGENT_MS, 0);
    fill_disks(f);
    assert_int_equal(most_bytes(f), 90 << 20);
    assert_int_equal(f->planner.waits.without_space.words[0], 0xf00);
}

static void test_repair_leaves_the_reserve(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 4 * 80, 3);
    set_sizes(f, 1 << 20, 100 << 20);
    f->reserve_bytes = 12 << 20;
    set_down(f, 1, 8, true);
    advance(f, ABSENCE_URGENT_MS, 0);
    fill_disks(f);
    assert_int_equal(most_bytes(f), 87 << 20);
    assert_int_equal(f->planner.waits.without_space.words[0], 0xf00);
}

static void test_source_sends_four_large_replicas(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 4 * BUCKETS, 3);
    set_sizes(f, GIB, 0);
    drain(f, 1, true);
    begin_moves(f);
    assert_int_equal(f->copies, LARGE);
}

static void test_all_participants_copy_at_once(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 4 * BUCKETS, 3);
    set_sizes(f, GIB, 0);
    set_zones(f, "aaaabbbbccccaaaabbbbcccc");
    f->options.balance = true;
    begin_moves(f);
    assert_in_range(f->copies, 10 * LARGE, 12 * LARGE);
}

/* ---- the sources of copies ---- */

static void test_copies_come_from_the_own_zone(void **state)
{
    struct fixture *f = *state;

    table(f, "t", 1, 3);
    const struct tablet *tablet = first_tablet(f, "t");
    assert_int_equal(state_builder_begin(&f->b, 12, "d", "t", "open", true), 0);
    assert_int_equal(state_builder_done(&f->b, f->b.last.txn, f->b.last.rowset, 1, 7), 0);
    for (node_id first = 1; first <= 12; first += 4) {
        const node_id source = node_among(tablet, first, first + 3);
        const node_id target = source == first ? first + 1 : first;
        struct precommit_search search = {
            .node = target, .visits_max = 10, .prefers_best = true, .now_ms = f->now_ms};
        struct staged_rowset rowsets[CLONE_STAGED_MAX];
        unsigned sources = 0;

        f->steps[0] = (struct move_step){MOVE_ADD, MOVE_BALANCE, tablet, target, 0};
        f->count = 1;
        begin_steps(f);
        assert_int_equal(plan_clone(f).source, source);
        health_record_error(&f->health, source, TG_UNREACHABLE);
        assert_int_not_equal(plan_clone(f).source, source);
        advance(f, 0, 0);
        heal(f, tablet, target);
        for (search.choice = 0; search.choice < 6; search.choice++) {
            search.prefers_best = search.choice < 3;
            assert_int_equal(precommit_plan(&f->b.state, &f->health, &search,
                                            &(struct precommit_cursor){0}, rowsets),
                             1);
            sources |= 1u << rowsets[0].source.node;
            assert_true(!search.prefers_best || sources == 1u << source);
        }
        assert_int_equal(__builtin_popcount(sources), 3);
        f->steps[0].action = MOVE_REMOVE;
        begin_steps(f);
    }
}

/* ---- new tablets ---- */

/* The candidates for a table with this replication, as a bitmask of node ids minus one. */
static unsigned placement(struct fixture *f, uint32_t replication, bool write_all)
{
    node_id nodes[NODES_MAX];
    uint32_t count = health_placement(&f->health, &f->b.state.participants, f->now_ms, replication,
                                      write_all, nodes);
    unsigned mask = 0;

    while (count > 0)
        mask |= 1u << (nodes[--count] - 1);
    return mask;
}

static void test_new_tablets_avoid_a_target_error(void **state)
{
    struct fixture *f = *state;

    health_exclude_target(&f->health, 1, "test", f->now_ms);
    assert_int_equal(placement(f, 3, false), 0xffe);
    for (node_id node = 2; node <= 4; node++)
        health_exclude_target(&f->health, node, "test", f->now_ms);
    assert_int_equal(placement(f, 3, false), 0xfff); /* the zone has no other */
    assert_int_equal(placement(f, 2, false), 0xff0);
    set_zones(f, "------------");
    assert_int_equal(placement(f, 3, false), 0xff0);
    set_zones(f, "aaaaaaaaaaaa");
    set_down(f, 7, 12, true);
    advance(f, LEASE_MS + 1, 0);
    assert_int_equal(placement(f, 3, false), 0x031); /* two others are too few */
}

static void test_new_tablets_get_a_replica_in_the_absent_zone(void **state)
{
    struct fixture *f = *state;

    set_down(f, 1, 5, true);
    advance(f, LEASE_MS + 1, 0);
    assert_int_equal(placement(f, 3, false), 0xfef);
    assert_int_equal(placement(f, 3, true), 0xfe0);
    assert_int_equal(placement(f, 2, false), 0xfe0);
    set_zones(f, "aaaabbbbccdd");
    assert_int_equal(placement(f, 3, false), 0xfe0);
    set_zones(f, "aaddbbbbcccc"); /* a tablet must not get a replica in both */
    assert_int_equal(placement(f, 3, false), 0xfe3);
    set_zones(f, "aaaabccccccc");
    assert_int_equal(placement(f, 3, false), 0xfe0);
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup_zones, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_zone_is_awaited),
        TEST(test_node_that_does_not_return_with_its_zone_is_replaced),
        TEST(test_flapping_node_does_not_end_the_wait),
        TEST(test_restarts_of_a_neighbour_do_not_delay_a_replacement),
        TEST(test_spare_zone_takes_the_place),
        TEST(test_host_is_awaited_unless_another_can_stand_in),
        TEST(test_decommission_ends_the_wait),
        TEST(test_end_of_a_move_keeps_the_replica_of_the_absent_zone),
        TEST(test_quorum_is_restored_by_one_replica),
        TEST(test_lagging_surplus_stays_at_the_previous_level),
        TEST(test_only_copies_of_a_precommit_stay),
        TEST(test_urgency_follows_the_option),
        TEST(test_short_loss_of_the_quorum_does_not_end_the_wait),
        TEST(test_two_zones_keep_their_replicas),
        TEST(test_write_all_keeps_the_replica_that_restored_its_quorum),
        TEST(test_full_disk_ends_the_wait),
        TEST(test_unreachable_node_ends_the_wait),
        TEST(test_starting_cluster_is_not_urgent),
        TEST(test_leader_that_was_cut_off_is_not_urgent),
        TEST(test_nodes_that_others_reach_are_not_missing),
        TEST(test_urgent_repair_overtakes_other_moves),
        TEST(test_small_urgent_tablet_does_not_wait_for_large_ones),
        TEST(test_repair_stops_at_85_percent),
        TEST(test_urgent_repair_stops_at_90_percent),
        TEST(test_repair_leaves_the_reserve),
        TEST(test_source_sends_four_large_replicas),
        TEST(test_all_participants_copy_at_once),
        TEST(test_copies_come_from_the_own_zone),
        TEST(test_new_tablets_avoid_a_target_error),
        TEST(test_new_tablets_get_a_replica_in_the_absent_zone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
