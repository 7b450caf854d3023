/* SPDX-License-Identifier: Apache-2.0 */
/* Cluster simulation: acknowledged commits are durable, aborted rows stay invisible, transactions
 * are atomic, versions are contiguous, coordinators agree and reads match a row-level model. SEEDS=1-1000 runs more seeds;
 * SIM_TRACE=1 prints the trace. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/sim/cluster_sim.h"
#include "tests/sim/sim_seeds.h"

enum { SEEDS_DEFAULT = 10, SPAN_US = 60 * 1000 * 1000, OPERATIONS = 200 };

static void test_without_faults(void **state)
{
    (void)state;
    struct cluster_sim_options options = {.seed = 1, .span_us = SPAN_US, .operations = OPERATIONS};
    struct cluster_sim_result result;
    cluster_sim_run(&options, &result);
    if (result.failure[0] != '\0')
        fail_msg("%s", result.failure);
    assert_true(result.committed > 10);
    assert_true(result.aborted > 5);
    assert_true(result.spread_loop_writes > 20 && result.worker_writes > 5);
    assert_true(result.moved_back > 0);
    assert_int_equal(result.leaders, 1);
}

static bool has_rare_operations(const struct cluster_sim_result *sum)
{
    return sum->restores > 0 && sum->rebucketings > 0 && sum->recovered_tables > 0 &&
           sum->reverts > 0;
}

/* What a seed does changes with the code and the build, so more run until each operation has occurred. */
static void test_with_faults(void **state)
{
    (void)state;
    struct sim_seeds seeds = sim_seeds_of(SEEDS_DEFAULT);
    const uint64_t last_max = seeds.last + 2 * SEEDS_DEFAULT;
    struct cluster_sim_result sum = {0};
    for (uint64_t seed = seeds.first; seed <= seeds.last; seed++) {
        struct cluster_sim_options options = {
            .seed = seed, .span_us = SPAN_US, .operations = OPERATIONS, .inject_faults = true};
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("SEEDS=%lu-%lu %s", (unsigned long)seed, (unsigned long)seed, result.failure);
        sum.archive_reads += result.archive_reads;
        sum.archive_table_reads += result.archive_table_reads;
        sum.loads += result.loads;
        sum.committed += result.committed;
        sum.aborted += result.aborted;
        sum.unknown += result.unknown;
        sum.visible += result.visible;
        sum.leaders += result.leaders;
        sum.crashes += result.crashes;
        sum.restarts += result.restarts;
        sum.snapshots += result.snapshots;
        sum.installs += result.installs;
        sum.reads += result.reads;
        sum.refused_reads += result.refused_reads;
        sum.merges += result.merges;
        sum.reverts += result.reverts;
        sum.restores += result.restores;
        sum.recovered_tables += result.recovered_tables;
        sum.rebucketings += result.rebucketings;
        sum.partial_updates += result.partial_updates;
        sum.differences += result.differences;
        sum.ttl_reads += result.ttl_reads;
        sum.history_reads += result.history_reads;
        sum.resumes += result.resumes;
        sum.pinned_reads += result.pinned_reads;
        sum.released_reads += result.released_reads;
        sum.run_change_reads += result.run_change_reads;
        sum.kept_reads += result.kept_reads;
        sum.trimmed_reads += result.trimmed_reads;
        sum.pack_reads += result.pack_reads;
        sum.snapshot_clones += result.snapshot_clones;
        sum.clones += result.clones;
        sum.comparisons += result.comparisons;
        sum.agreed_states += result.agreed_states;
        sum.unbound_crashes += result.unbound_crashes;
        sum.unbound_elections += result.unbound_elections;
        sum.unbound_lagging += result.unbound_lagging;
        sum.unbound_survivors += result.unbound_survivors;
        if (seed == seeds.last && seed < last_max && !has_rare_operations(&sum))
            seeds.last++;
    }
    print_message(
        "seeds %lu-%lu: %lu loads, %lu committed, %lu aborted, %lu unknown, %lu "
        "visible; %lu elections, %lu + %lu crashes, %lu snapshots, %lu installed, %lu "
        "reads, %lu refused, %lu clones\n",
        (unsigned long)seeds.first, (unsigned long)seeds.last, (unsigned long)sum.loads,
        (unsigned long)sum.committed, (unsigned long)sum.aborted, (unsigned long)sum.unknown,
        (unsigned long)sum.visible, (unsigned long)sum.leaders, (unsigned long)sum.crashes,
        (unsigned long)sum.restarts, (unsigned long)sum.snapshots, (unsigned long)sum.installs,
        (unsigned long)sum.reads, (unsigned long)sum.refused_reads, (unsigned long)sum.clones);
    assert_true(sum.clones > 0 && sum.snapshot_clones > 0 && sum.comparisons > 0);
    assert_true(sum.agreed_states > 0);
    assert_true(sum.merges > 0 && sum.history_reads > 0 && sum.resumes > 0);
    assert_true(sum.archive_reads > 0 && sum.archive_table_reads > 0);
    assert_true(has_rare_operations(&sum));
    assert_true(sum.partial_updates > 0 && sum.differences > 0 && sum.ttl_reads > 0);
    assert_true(sum.pinned_reads > 0 && sum.released_reads > 0 && sum.kept_reads > 0);
    assert_true(sum.run_change_reads > 0);
    assert_true(sum.unbound_crashes + sum.unbound_elections > 0);
    assert_true(sum.unbound_lagging + sum.unbound_survivors > 0);
    assert_true(sum.trimmed_reads > 0 && sum.pack_reads > 0);
    assert_true(sum.committed > 0 && sum.aborted > 0 && sum.reads > 0);
    assert_true(sum.leaders > seeds.last - seeds.first + 1);
}

/* Random faults seldom fail such a load. These seeds have an archive table. */
static void test_failed_archive_loads(void **state)
{
    (void)state;
    uint64_t reads = 0, failed = 0;
    for (uint64_t seed = 47; seed <= 50; seed += 3) {
        struct cluster_sim_options options = {.seed = seed,
                                              .span_us = SPAN_US,
                                              .operations = OPERATIONS,
                                              .inject_faults = true,
                                              .failing_archive = true};
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("seed %lu: %s", seed, result.failure);
        reads += result.archive_table_reads;
        failed += result.archive_failed_loads;
    }
    assert_true(reads > 0 && failed > 0);
}

static void test_replication_changes(void **state)
{
    (void)state;
    uint64_t raising = 0, lowering = 0;
    for (uint64_t seed = 1; seed <= 200 && (raising == 0 || lowering == 0); seed++) {
        struct cluster_sim_options options = {
            .seed = seed, .span_us = SPAN_US, .operations = OPERATIONS, .inject_faults = true};
        if (!sim_seed_changes_replication(seed))
            continue;
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("seed %lu: %s", seed, result.failure);
        raising += result.raising;
        lowering += result.lowering;
    }
    assert_true(raising > 0 && lowering > 0);
}

static void test_archive_expires(void **state)
{
    (void)state;
    struct sim_seeds seeds = sim_seeds_of(2);
    uint64_t rows = 0, table_deletions = 0, refused_labels = 0;
    for (uint64_t seed = seeds.first; seed <= seeds.last; seed++) {
        struct cluster_sim_options options = {.seed = seed,
                                              .span_us = SPAN_US,
                                              .operations = OPERATIONS,
                                              .inject_faults = true,
                                              .short_archive = true};
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("SEEDS=%lu-%lu %s", seed, seed, result.failure);
        rows += result.archive_deletions;
        table_deletions += result.archive_table_deletions;
        refused_labels += result.refused_labels;
    }
    print_message("%lu rows deleted; %lu deletions from an archive table\n", rows, table_deletions);
    assert_true(rows > 0 && table_deletions > 0 && refused_labels > 0);
}

static void test_deposed_leader_serves_no_stale_read(void **state)
{
    (void)state;
    uint64_t deposed_reads = 0;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct cluster_sim_options options = {.seed = seed,
                                              .span_us = SPAN_US,
                                              .operations = OPERATIONS,
                                              .pause_leaders = true,
                                              .read_leases = true};
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("seed %lu: %s", seed, result.failure);
        deposed_reads += result.deposed_reads;
    }
    print_message("%lu reads reached a deposed leader\n", deposed_reads);
    assert_true(deposed_reads > 0);
}

static void test_load_jobs_and_read_leases(void **state)
{
    (void)state;
    struct sim_seeds seeds = sim_seeds_of(SEEDS_DEFAULT);
    uint64_t messages = 0, retried = 0, leased_reads = 0, shared_points = 0;
    for (uint64_t seed = seeds.first; seed <= seeds.last; seed++) {
        struct cluster_sim_options options = {.seed = seed,
                                              .span_us = SPAN_US,
                                              .operations = OPERATIONS,
                                              .inject_faults = true,
                                              .jobs = true,
                                              .read_leases = true};
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("SEEDS=%lu-%lu %s", seed, seed, result.failure);
        messages += result.job_messages;
        retried += result.jobs_retried;
        leased_reads += result.leased_reads;
        shared_points += result.shared_points;
    }
    print_message("%lu messages, %lu Broker Loads finished after a retry\n", messages, retried);
    assert_true(messages > 0 && retried > 0 && leased_reads > 0 && shared_points > 0);
}

static void test_exports_and_reservations(void **state)
{
    (void)state;
    struct sim_seeds seeds = sim_seeds_of(4);
    uint64_t advances = 0, reservations = 0;
    for (uint64_t seed = seeds.first; seed <= seeds.last; seed++) {
        /* Held commits are checked only without faults. That needs many loads per reservation. */
        const bool has_faults = seed % 3 != 1;
        struct cluster_sim_options options = {.seed = seed,
                                              .span_us = has_faults ? SPAN_US : SPAN_US / 4,
                                              .operations =
                                                  has_faults ? OPERATIONS : 3 * OPERATIONS,
                                              .inject_faults = has_faults,
                                              .exports = true,
                                              .reservations = true};
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("SEEDS=%lu-%lu %s", seed, seed, result.failure);
        advances += result.export_advances;
        reservations += result.reservations;
    }
    print_message("%lu commits of exports, %lu reservations\n", advances, reservations);
    assert_true(advances > 0 && reservations > 0);
}

static void test_load_leases(void **state)
{
    (void)state;
    struct sim_seeds seeds = sim_seeds_of(3);
    uint64_t leased = 0, discarded = 0, late = 0;
    for (uint64_t seed = seeds.first; seed <= seeds.last; seed++) {
        struct cluster_sim_options options = {.seed = seed,
                                              .span_us = SPAN_US,
                                              .operations = OPERATIONS,
                                              .inject_faults =
                                                  seed % 3 != 1, /* or only DDL and moves */
                                              .load_leases = true};
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("SEEDS=%lu-%lu %s", seed, seed, result.failure);
        leased += result.leased_loads;
        discarded += result.discarded_loads;
        late += result.late_loads;
    }
    print_message("%lu loads used a lease, %lu started over, %lu were held back\n", leased,
                  discarded, late);
    assert_true(leased > 0 && discarded > 0 && late > 0);
}

/* Seed 2 replaces one disk after another, seed 5 moves replicas, and seed 46 loses data. */
static void test_long_precommits(void **state)
{
    static const uint64_t seeds[] = {2, 5, 46};
    uint64_t checked = 0, commits = 0, wipes = 0, moves = 0;
    (void)state;
    for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++) {
        struct cluster_sim_options options = {.seed = seeds[i],
                                              .span_us = SPAN_US,
                                              .operations = OPERATIONS,
                                              .inject_faults = true,
                                              .long_precommits = true};
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("seed %lu: %s", seeds[i], result.failure);
        checked += result.checked_precommits;
        commits += result.late_commits;
        wipes += result.wipes;
        moves += result.moves;
    }
    print_message("%lu late commits, %lu rowsets checked, %lu wipes\n", commits, checked, wipes);
    assert_true(checked > 0 && commits > 0 && wipes > 0 && moves > 0);
}

static bool has_all_domain_faults(const struct cluster_sim_result *sum)
{
    return sum->dead_domains > 0 && sum->domain_pauses > 0 && sum->slow_domains > 0 &&
           sum->domain_cuts > 0 && sum->replaced_pairs > 0;
}

/* Runs seeds until each fault has occurred, and the kills have lasted long enough for repair. */
static void test_domain_faults(void **state)
{
    (void)state;
    struct cluster_sim_result sum = {0};
    for (uint64_t seed = 1; seed <= 60 && !has_all_domain_faults(&sum); seed++) {
        struct cluster_sim_options options = {.seed = seed,
                                              .layout = {seed % 2 == 0 ? 12 : 9, SIM_ZONES},
                                              .span_us = SPAN_US,
                                              .operations = OPERATIONS,
                                              .inject_faults = true,
                                              .sick_node = true};
        struct cluster_sim_result result;
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("seed %lu: %s", seed, result.failure);
        sum.dead_domains += result.dead_domains;
        sum.domain_pauses += result.domain_pauses;
        sum.slow_domains += result.slow_domains;
        sum.domain_cuts += result.domain_cuts;
        sum.replaced_pairs += result.replaced_pairs;
    }
    assert_true(has_all_domain_faults(&sum));
}

static void test_deterministic(void **state)
{
    (void)state;
    struct cluster_sim_options options = {
        .seed = 5, .span_us = SPAN_US, .operations = 60, .inject_faults = true};
    struct cluster_sim_result first, second, other;
    cluster_sim_run(&options, &first);
    cluster_sim_run(&options, &second);
    assert_true(first.trace == second.trace);
    options.seed = 6;
    cluster_sim_run(&options, &other);
    assert_true(first.trace != other.trace);
}

/* The n-th seed that can expose the mutant. One seed in four relies on the scrubber
 * (cluster_sim.c), two in sixteen wipe a participant (sim_nemesis.c), and two others inject data
 * loss (sim_net.c). */
static uint64_t seed_for(unsigned mutant, unsigned n)
{
    if (mutant == MUTANT_NEVER_SCRUBS)
        return 4 * n + 3;
    if (mutant == MUTANT_WIPES_SILENTLY)
        return n / 2 * 16 + (n % 2 == 0 ? 2 : 6);
    return mutant < MUTANT_DECLARES_ALL ? n + 1 : n / 2 * 16 + (n % 2 == 0 ? 10 : 14);
}

/* Tests the checker: each mutant must be detected within 150 seeds. FAULT=15 runs only mutant 15. */
static void test_mutants_detected(void **state)
{
    (void)state;
    const char *only = getenv("FAULT");
    for (unsigned mutant = 1; mutant < MUTANTS; mutant++) {
        if (only != NULL && strtoul(only, NULL, 10) != mutant)
            continue;
        bool found = false;
        for (unsigned n = 0; n < 150 && !found; n++) {
            uint64_t seed = seed_for(mutant, n);
            struct cluster_sim_options options = {.seed = seed,
                                                  .span_us = SPAN_US,
                                                  .operations = OPERATIONS,
                                                  .inject_faults = true,
                                                  .read_leases = mutant == MUTANT_IGNORES_LEASE,
                                                  .mutant = mutant};
            struct cluster_sim_result result;
            cluster_sim_run(&options, &result);
            /* A stuck membership change is unrelated to the mutant and does not count. */
            found = result.failure[0] != '\0' && strstr(result.failure, "; coordinator ") == NULL;
            if (found)
                print_message("mutant %u, seed %lu: %s\n", mutant, (unsigned long)seed,
                              result.failure);
        }
        if (!found)
            fail_msg("mutant %u was not detected", mutant);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_without_faults),
        cmocka_unit_test(test_deposed_leader_serves_no_stale_read),
        cmocka_unit_test(test_with_faults),
        cmocka_unit_test(test_failed_archive_loads),
        cmocka_unit_test(test_replication_changes),
        cmocka_unit_test(test_archive_expires),
        cmocka_unit_test(test_load_jobs_and_read_leases),
        cmocka_unit_test(test_exports_and_reservations),
        cmocka_unit_test(test_load_leases),
        cmocka_unit_test(test_long_precommits),
        cmocka_unit_test(test_domain_faults),
        cmocka_unit_test(test_deterministic),
        cmocka_unit_test(test_mutants_detected),
    };
    sim_log_init();
    if (getenv("FAULT") != NULL)
        cmocka_set_test_filter("test_mutants_detected");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
