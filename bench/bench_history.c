/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the replicated state during a simulated week at 2,000 commits a second, with the default
 * options. Real loads first fill the transaction table and the timelines. After that, a commit only adds
 * what outlasts those, its time and its label, and the leader's daemon evicts times.
 *
 *   bench_history TABLES */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "coordinator/consensus/raft_fsm.h"
#include "coordinator/leader/archive/timeline_daemon.h"
#include "tests/lib/coordinator_scene.h"

enum {
    RATE = 2000,
    STEP_S = 50,
    WEEK_S = 604800,
    STATE_MEMORY_MAX = 512 << 20,
    REAL_LOADS = 25000,
    PROBES = 100000
};

static void open_scene(struct coordinator_scene *scene, unsigned tables)
{
    struct state_builder b;
    char name[16], label[40];

    state_builder_init(&b);
    state_builder_participants(&b, 1, 50);
    state_builder_db(&b, "d");
    for (unsigned i = 0; i < REAL_LOADS; i++) {
        snprintf(name, sizeof name, "t%u", i % tables);
        snprintf(label, sizeof label, "%036u", i);
        if (i < tables)
            state_builder_table(&b, &(struct state_builder_table){
                                        .db = "d", .table = name, .buckets = 10, .replication = 3});
        state_builder_load(&b, "d", name, label);
    }
    coordinator_scene_open_with(scene, &b);
}

/* The rates of the tables range from 0.1 to 1.9 times the mean. */
static void add_times(struct state *state, uint64_t now_us, unsigned tables)
{
    for (struct table *table = state->catalog.tables; table != NULL; table = table->hh.next) {
        const uint64_t count = RATE * STEP_S / tables * (table->id % 10 * 2 + 1) / 10;
        const uint64_t gap_us = STEP_S * UINT64_C(1000000) / count;

        for (uint64_t i = 1; i <= count; i++)
            time_index_append(&table->times, now_us + i * gap_us);
        table->visible = table->committed += count;
    }
}

static char *label_of(uint64_t number)
{
    static char label[8];

    for (int i = 0; i < 7; i++, number /= 64)
        label[i] = (char)('0' + number % 64);
    return label;
}

static void add_labels(struct state *state, uint64_t second)
{
    struct txn txn = {.db = 1, .final_elapsed_ms = second * 1000};

    label_filter_expire(&state->txns.evicted_labels, txn.final_elapsed_ms,
                        state->limits.label_keep_ms);
    for (txn.id = (second - STEP_S) * RATE; txn.id < second * RATE; txn.id++) {
        txn.label = label_of(txn.id);
        label_filter_add(&state->txns.evicted_labels, &txn, state->limits.label_keep_ms,
                         LABEL_FILTER_LIMIT(STATE_MEMORY_MAX), true);
    }
}

/* Prints a row; the time of a snapshot is its CPU time on the loop, for the slower of two. */
static void report(const struct state *state, uint64_t commits, uint64_t peak, uint64_t times_peak)
{
    clock_t slowest = 0;
    unsigned hits = 0;

    for (int i = 0; i < 2; i++) {
        struct snapshot_child child;
        struct raft_buffer bytes = {0};
        const clock_t began = clock();

        TG_CHECK(raft_fsm_fork_snapshot(state, 1, &child));
        const clock_t took = clock() - began;
        slowest = MAX(slowest, took);
        raft_fsm_join_snapshot(&child, &bytes);
        TG_CHECK(bytes.len > label_filter_bytes(&state->txns.evicted_labels));
        free(bytes.base);
    }
    for (unsigned i = 0; i < PROBES; i++)
        hits += label_filter_may_contain(&state->txns.evicted_labels, 2, label_of(i));
    printf("{\"commits\":%lu,\"state, MB\":%.1f,\"times, MB\":%.1f,\"labels, MB\":%.1f,"
           "\"label lookups, %%\":%.2f,\"snapshot, ms\":%ld}\n",
           commits, (double)peak / 1e6, (double)times_peak / 1e6,
           (double)label_filter_bytes(&state->txns.evicted_labels) / 1e6, 100.0 * hits / PROBES,
           slowest * 1000 / CLOCKS_PER_SEC);
}

int main(int argc, char **argv)
{
    static const uint64_t reports_s[] = {6250, 12500, 25000, WEEK_S};
    static struct coordinator_scene scene;
    static struct health health;
    const unsigned tables = argc == 2 ? (unsigned)strtoul(argv[1], NULL, 10) : 0;
    uint64_t peak = 0, times_peak = 0;

    if (tables == 0 || tables % 10 != 0 || RATE * STEP_S / 10 % tables != 0) {
        fputs("usage: bench_history TABLES (a multiple of 10 that divides 10000)\n", stderr);
        return 2;
    }
    open_scene(&scene, tables);
    scene.context.health = &health;
    scene.context.options.state_memory_max = STATE_MEMORY_MAX;
    scene.context.options.timeline_sealed_bytes = 16 << 20; /* so the pages stay */
    struct state *state = fake_consensus_state(scene.fake);
    struct daemon *daemon = daemon_open(&timeline_daemon, &scene.context);
    for (uint64_t second = STEP_S, next = 0; second <= WEEK_S; second += STEP_S) {
        uint64_t times = 0;

        add_times(state, clock_wall_us(&scene.clock.clock), tables);
        if (second + state->limits.label_keep_ms / 1000 * 9 / 8 >= reports_s[next])
            add_labels(state, second); /* earlier ones expire before the report */
        for (const struct table *t = state->catalog.tables; t != NULL; t = t->hh.next)
            times += time_index_bytes(&t->times);
        if (times > times_peak || second == reports_s[next])
            peak = MAX(peak, state_bytes(state));
        times_peak = MAX(times_peak, times);
        if (second == reports_s[next])
            report(state, reports_s[next++] * RATE, peak, times_peak);
        fake_clock_advance_ms(&scene.clock, STEP_S * UINT64_C(1000));
        daemon_run(daemon);
        fake_consensus_run(scene.fake);
    }
    daemon_close(daemon);
    coordinator_scene_close(&scene);
    return 0;
}
