/* SPDX-License-Identifier: Apache-2.0 */
/* A cluster for the move planner, in which each step is applied immediately. */
#ifndef TG_TESTS_UNIT_COORDINATOR_LEADER_REPLICA_MOVE_FIXTURE_H
#define TG_TESTS_UNIT_COORDINATOR_LEADER_REPLICA_MOVE_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "coordinator/leader/replica/move_plan.h"
#include "coordinator/machine/state/move.h"
#include "coordinator/machine/state/replication.h"
#include "tests/lib/state_builder.h"

enum { NOW_MS = 1000000, LEASE_MS = 5000, REPLACE_MS = 60000, ROUNDS = 2000 };
#define GIB (UINT64_C(1) << 30)

struct fixture {
    struct state_builder b;
    struct health health;
    struct move_options options;
    uint64_t now_ms;
    node_id full;         /* below its reserve, although over 10% of its disk is free */
    struct node_set down; /* by node id; these send no heartbeats */
    struct move_step steps[MOVE_STEPS_MAX];
    uint32_t count;
    struct move_planner planner;
    uint64_t visits, plans, copies; /* totals */
    uint32_t most_visits;           /* of one plan */
    uint64_t *sizes;                /* by tablet id; reported if not NULL */
    uint64_t disks[NODES_MAX + 1];  /* by node; 0: 1 TiB */
    uint64_t reserve_bytes;         /* of each disk, if sizes are reported */
};

static inline int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    state_builder_init(&f->b);
    state_builder_participants(&f->b, 1, 3);
    assert_int_equal(state_builder_db(&f->b, "d"), 0);
    f->now_ms = NOW_MS;
    f->options = (struct move_options){.replace_dead_ms = REPLACE_MS, .balance = true};
    health_init(&f->health, LEASE_MS, f->now_ms);
    *state = f;
    return 0;
}

static inline int teardown(void **state)
{
    struct fixture *f = *state;

    state_builder_check(&f->b.state);
    move_planner_close(&f->planner);
    free(f->sizes);
    health_close(&f->health);
    state_builder_close(&f->b);
    free(f);
    return 0;
}

static inline void table(struct fixture *f, const char *name, uint32_t buckets, uint8_t replication)
{
    struct state_builder_table table = {
        .db = "d", .table = name, .buckets = buckets, .replication = replication};

    assert_int_equal(state_builder_table(&f->b, &table), 0);
}

static inline void plan(struct fixture *f)
{
    f->count = move_plan(&f->planner, &f->b.state, &f->health, &f->options, f->now_ms, f->steps);
    f->plans++;
    f->visits += f->planner.visits;
    f->most_visits = MAX(f->most_visits, f->planner.visits);
    for (uint32_t i = 0; i < f->count; i++)
        f->copies += f->steps[i].action == MOVE_ADD;
}

static inline uint64_t bytes_on(const struct fixture *f, node_id node)
{
    uint64_t bytes = 0;

    for (const struct tablet *t = f->b.state.catalog.tablets; t != NULL; t = t->hh.next)
        bytes += tablet_slot(t, node) >= 0 ? f->sizes[t->id] : 0;
    return bytes;
}

static inline void report_sizes(struct fixture *f, struct msg_heartbeat *message)
{
    const node_id node = message->node;

    for (const struct tablet *t = f->b.state.catalog.tablets; t != NULL; t = t->hh.next) {
        struct replica_report report = {.tablet = t->id, .live_bytes = f->sizes[t->id]};
        struct msg_heartbeat one = {.node = node, .reports = &report, .report_count = 1};

        if (tablet_slot(t, node) >= 0)
            replica_reports_record(&f->health.reports, &f->b.state, &one, f->now_ms);
    }
    message->disk_total_bytes = f->disks[node] != 0 ? f->disks[node] : 1024 * GIB;
    message->disk_reserve_bytes += f->reserve_bytes;
    assert_true(bytes_on(f, node) <= message->disk_total_bytes);
    message->disk_free_bytes = message->disk_total_bytes - bytes_on(f, node);
}

static inline bool sends_heartbeats(const struct fixture *f, node_id node, node_id silent)
{
    return node != silent && (node >= NODES_MAX || !node_set_has(&f->down, node));
}

/* Advances time, with heartbeats from every node except `silent` and those that are down. A node that
 * has a lease keeps it meanwhile. */
static inline void advance(struct fixture *f, uint64_t ms, node_id silent)
{
    for (struct health_node *n = f->health.nodes; n < f->health.nodes + f->health.count; n++)
        if (sends_heartbeats(f, n->node, silent) &&
            health_has_lease(&f->health, n->node, f->now_ms))
            n->renewed_ms = f->now_ms + ms;
    f->now_ms += ms;
    for (uint32_t i = 0; i < f->b.state.participants.count; i++) {
        struct msg_heartbeat message = {.node = f->b.state.participants.list[i].node, .epoch = 1};

        message.disk_reserve_bytes = message.node == f->full;
        if (f->sizes != NULL)
            report_sizes(f, &message);
        if (sends_heartbeats(f, message.node, silent))
            assert_int_equal(health_record_heartbeat(&f->health, &message, f->now_ms), 0);
    }
}

static inline void apply_replica(struct fixture *f, enum command_type type, tablet_id tablet,
                                 node_id node)
{
    const struct tablet *t = catalog_tablet(&f->b.state.catalog, tablet);
    struct command command = state_builder_replica_command(type, t, node, tablet_last_touched(t));

    assert_int_equal(state_builder_apply(&f->b, &command), 0);
}

/* Applies a step, including the repair of a new replica. */
static inline int apply_step(struct fixture *f, const struct move_step *step)
{
    const struct replica_step record = move_step_record(step);
    struct command command = replica_step_command(&record);
    tablet_id tablet = step->tablet->id;
    int err = state_builder_apply(&f->b, &command);

    if (err == 0 && step->action == MOVE_ADD) {
        apply_replica(f, COMMAND_REPLICA_CATCH_UP, tablet, step->node);
        apply_replica(f, COMMAND_REPLICA_VERIFY, tablet, step->node);
    }
    return err;
}

static inline void drain(struct fixture *f, node_id node, bool on)
{
    struct command command = {.type = COMMAND_NODE_DRAIN, .node = {node, 0, on}};

    assert_int_equal(state_builder_apply(&f->b, &command), 0);
}

/* Applies steps until none are left and returns their count. Checks that no step reduces the
 * healthy replicas below the replication factor. */
static inline unsigned settle(struct fixture *f, node_id silent)
{
    unsigned steps = 0;

    f->planner.search_ms = 0; /* as after MOVE_IDLE_MS */
    for (unsigned round = 0; round < ROUNDS; round++) {
        advance(f, 100, silent);
        plan(f);
        if (f->count == 0 && f->planner.search_ms == f->now_ms + MOVE_IDLE_MS &&
            f->planner.placements == f->b.state.catalog.moves)
            return steps;
        for (uint32_t i = 0; i < f->count; i++) {
            assert_int_equal(apply_step(f, &f->steps[i]), 0);
            steps++;
            const struct tablet *tablet = f->steps[i].tablet;
            assert_true(f->steps[i].reason == MOVE_MISSING ||
                        __builtin_popcount(tablet_healthy(tablet)) >= tablet_replication(tablet));
        }
    }
    fail_msg("the plan does not converge");
    return 0;
}

static inline uint32_t replicas(struct fixture *f, const char *name, node_id node)
{
    const struct table *t = state_builder_find(&f->b, "d", name);
    uint32_t count = 0;

    for (uint32_t i = 0; i < t->tablet_count; i++)
        count += tablet_slot(t->tablets[i], node) >= 0;
    return count;
}

/* Node i + 1 gets the zone zones[i], or none for '-'. Missing nodes are registered. */
static inline void set_zones(struct fixture *f, const char *zones)
{
    struct participants *participants = &f->b.state.participants;

    state_builder_participants(&f->b, participants->count + 1, (node_id)strlen(zones));
    for (uint32_t i = 0; i < participants->count; i++) {
        participants->list[i].zone[0] = zones[i] == '-' ? '\0' : zones[i];
        snprintf(participants->list[i].rpc, ADDRESS_BYTES, "host%u:1", i);
    }
}

/* The same for hosts, after set_zones. */
static inline void set_hosts(struct fixture *f, const char *hosts)
{
    for (uint32_t i = 0; hosts[i] != '\0'; i++)
        snprintf(f->b.state.participants.list[i].rpc, ADDRESS_BYTES, "%c:%u", hosts[i], i + 1);
}

static inline void change_leader(struct fixture *f)
{
    move_planner_close(&f->planner);
    f->planner = (struct move_planner){0};
    health_reset(&f->health, f->now_ms);
}

static inline void assert_changed(struct fixture *f, const char *name, int replication)
{
    const struct table *t = state_builder_find(&f->b, "d", name);

    assert_int_equal(replication_count_changing(t), 0);
    for (uint32_t i = 0; i < t->tablet_count; i++)
        assert_int_equal(__builtin_popcount(tablet_healthy(t->tablets[i])), replication);
}

#endif
