/* SPDX-License-Identifier: Apache-2.0 */
/* Under partitions, message loss and duplication, slow disks and crashes, acknowledged entries
 * survive and all servers apply the same sequence. SEEDS=1-1000 selects seeds; SIM_TRACE=1 prints
 * events. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>
#include <raft.h>

#include "tests/sim/raft_sim.h"
#include "tests/sim/sim_seeds.h"

enum { SEEDS_DEFAULT = 12, SPAN_US = 10 * 1000 * 1000 };

enum { SNAPSHOTS = 1, CRASHES = 2, FAULTS = 4, CHANGES = 8 };

static void run_seeds(unsigned servers, unsigned features)
{
    bool snapshots = features & SNAPSHOTS, faults = features & FAULTS;
    struct sim_seeds seeds = sim_seeds_of(SEEDS_DEFAULT);
    uint64_t acknowledged = 0, unknown = 0, taken = 0, installed = 0, crashed = 0, failed = 0;
    uint64_t changed = 0;
    for (uint64_t seed = seeds.first; seed <= seeds.last; seed++) {
        struct raft_sim_options options = {.seed = seed,
                                           .servers = servers,
                                           .span_us = SPAN_US,
                                           .snapshots = snapshots,
                                           .crashes = features & CRASHES,
                                           .faults = faults,
                                           .changes = features & CHANGES};
        struct raft_sim_result result;
        raft_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("SEEDS=%lu-%lu servers=%u: %s", (unsigned long)seed, (unsigned long)seed,
                     servers, result.failure);
        assert_true(result.acknowledged > 0);
        acknowledged += result.acknowledged;
        unknown += result.unknown;
        taken += result.snapshots;
        installed += result.installs;
        crashed += result.crashes;
        failed += result.faults;
        changed += result.changes;
    }
    print_message("seeds %lu-%lu: %lu acknowledged, %lu unknown, %lu snapshots, %lu installed, "
                  "%lu crashes, %lu disk faults, %lu changes\n",
                  (unsigned long)seeds.first, (unsigned long)seeds.last,
                  (unsigned long)acknowledged, (unsigned long)unknown, (unsigned long)taken,
                  (unsigned long)installed, (unsigned long)crashed, (unsigned long)failed,
                  (unsigned long)changed);
    assert_true(faults ? failed > 0 : failed == 0);
    assert_true(!(features & CHANGES) || changed > 0);
    if (snapshots)
        assert_true(taken > 0);
}

static void test_partitions_and_latency(void **state)
{
    (void)state;
    run_seeds(3, 0);
}

static void test_crashes_with_three_servers(void **state)
{
    (void)state;
    run_seeds(3, SNAPSHOTS | CRASHES);
}

static void test_crashes_with_five_servers(void **state)
{
    (void)state;
    run_seeds(5, SNAPSHOTS | CRASHES);
}

static void test_disk_faults_lose_no_entries(void **state)
{
    (void)state;
    run_seeds(3, SNAPSHOTS | CRASHES | FAULTS);
    run_seeds(5, SNAPSHOTS | CRASHES | FAULTS);
}

static void test_configuration_changes_converge(void **state)
{
    (void)state;
    run_seeds(5, CHANGES | CRASHES);
    run_seeds(5, CHANGES | CRASHES | SNAPSHOTS | FAULTS);
}

static void test_runs_are_deterministic(void **state)
{
    (void)state;
    struct raft_sim_options options = {.seed = 77,
                                       .servers = 3,
                                       .span_us = 3 * 1000 * 1000,
                                       .snapshots = true,
                                       .crashes = true,
                                       .faults = true};
    struct raft_sim_result first, second, other;
    raft_sim_run(&options, &first);
    raft_sim_run(&options, &second);
    assert_true(first.trace == second.trace);
    options.seed = 78;
    raft_sim_run(&options, &other);
    assert_true(first.trace != other.trace);
}

/* Runs one seed in a child process, because libraft may crash. */
static bool passes_unguarded(uint64_t seed)
{
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        struct raft_sim_options options = {.seed = seed,
                                           .servers = 3,
                                           .span_us = SPAN_US,
                                           .snapshots = true,
                                           .crashes = true,
                                           .unguarded = true};
        struct raft_sim_result result;
        if (freopen("/dev/null", "w", stderr) == NULL)
            _exit(2);
        raft_sim_run(&options, &result);
        _exit(result.failure[0] != '\0');
    }
    int status = 0;
    assert_int_equal(waitpid(child, &status, 0), child);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* If this fails after upgrading libraft, the guard may no longer be needed. */
static void test_fails_without_guard(void **state)
{
    (void)state;
    unsigned failed = 0;
    for (uint64_t seed = 1; seed <= 150 && failed == 0; seed++)
        failed += !passes_unguarded(seed);
    assert_true(failed > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_partitions_and_latency),
        cmocka_unit_test(test_crashes_with_three_servers),
        cmocka_unit_test(test_crashes_with_five_servers),
        cmocka_unit_test(test_disk_faults_lose_no_entries),
        cmocka_unit_test(test_configuration_changes_converge),
        cmocka_unit_test(test_runs_are_deterministic),
        cmocka_unit_test(test_fails_without_guard),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
