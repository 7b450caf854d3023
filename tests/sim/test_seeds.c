/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the cluster simulation for many seeds and prints statistics. SEEDS=1000 or SEEDS=501-700
 * selects them (default 30); OPERATIONS sets the client operations per seed (default 200). DOMAINS=1
 * gives every seed three failure domains. Exits with 1 on a violation; replay it with SEEDS=n-n
 * SIM_TRACE=1.
 *
 * Seeds run in batches in a child process, so that crashes and hangs are reported too. */
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/sim/cluster_sim.h"
#include "tests/sim/sim_scratch.h"
#include "tests/sim/sim_seeds.h"

enum {
    SEEDS_DEFAULT = 30,
    OPERATIONS_DEFAULT = 200,
    BATCH = 20,
    SPAN_US = 120 * 1000 * 1000,
    SEED_CPU_SECONDS_MAX = 120,
    CHECK_SECONDS = 60,
    SHOWN_MAX = 20
};

struct report {
    uint64_t seed;
    struct cluster_sim_result result;
};

struct sum {
    uint64_t seeds, failed;
    struct cluster_sim_result all;
};

static unsigned operations(void)
{
    const char *text = getenv("OPERATIONS");
    return text == NULL ? OPERATIONS_DEFAULT : (unsigned)strtoul(text, NULL, 10);
}

static struct sim_layout layout_of(uint64_t seed)
{
    const bool needs_domains = getenv("DOMAINS") != NULL;
    uint64_t next = seed;
    while (needs_domains && sim_seed_layout(next).domains == SIM_ONE_HOST)
        next++;
    return sim_seed_layout(next);
}

_Noreturn static void run_batch(uint64_t first, uint64_t last, int out)
{
    for (uint64_t seed = first; seed <= last; seed++) {
        const struct sim_layout layout = layout_of(seed);
        /* The moduli are independent of those that select other features. */
        struct cluster_sim_options options = {
            .seed = seed,
            .layout = layout,
            .span_us = SPAN_US,
            .operations = operations(),
            .inject_faults = true,
            .sick_node = seed % 47 % (layout.domains == SIM_ONE_HOST ? 8 : 4) == 3,
            .steady_recovery = seed % 53 % 3 == 0,
            .jobs = seed % 17 >= 12,
            .exports = seed % 31 >= 23,
            .reservations = seed % 37 >= 28,
            .read_leases = seed % 19 >= 10,
            .small_knobs = seed % 41 >= 14,
            .load_leases = seed % 23 >= 17,
            .long_precommits = seed % 59 % 3 == 1,
            .short_archive = seed % 29 >= 20};
        struct report report = {.seed = seed};
        cluster_sim_run(&options, &report.result);
        TG_CHECK(write(out, &report, sizeof report) == (ssize_t)sizeof report);
    }
    exit(0);
}

static void add(struct sum *sum, const struct report *report)
{
    const struct cluster_sim_result *one = &report->result;
    sum->seeds++;
    for (size_t at = offsetof(struct cluster_sim_result, events);
         at < offsetof(struct cluster_sim_result, failure); at += sizeof(uint64_t))
        *(uint64_t *)((char *)&sum->all + at) += *(const uint64_t *)((const char *)one + at);
    if (one->failure[0] == '\0')
        return;
    if (sum->failed++ < SHOWN_MAX)
        printf("SEEDS=%lu-%lu: %s\n", (unsigned long)report->seed, (unsigned long)report->seed,
               one->failure);
    fflush(stdout);
}

static void add_crash(struct sum *sum, uint64_t seed, int status)
{
    struct report report = {.seed = seed};
    snprintf(report.result.failure, sizeof report.result.failure, "the process exited with %s %d",
             WIFSIGNALED(status) ? "signal" : "code",
             WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    add(sum, &report);
}

/* Returns the CPU time of a process, or 0 if that is unknown. */
static double cpu_s(pid_t process)
{
    struct timespec time;
    clockid_t clock;

    if (clock_getcpuclockid(process, &clock) != 0 || clock_gettime(clock, &time) != 0)
        return 0;
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

/* Waits until the child reports or exits. Returns false if the child loops or is blocked. Only its
 * CPU time counts, because a busy machine can make a seed take many times as long. */
static bool await_report(pid_t child, int pipe_end)
{
    const double begun = cpu_s(child);
    double last = begun;

    while (poll(&(struct pollfd){.fd = pipe_end, .events = POLLIN}, 1, CHECK_SECONDS * 1000) == 0) {
        const double now = cpu_s(child);

        if (now <= last || now - begun > SEED_CPU_SECONDS_MAX)
            return false;
        last = now;
    }
    return true;
}

/* Returns the next seed to run. */
static uint64_t fork_batch(struct sum *sum, uint64_t first, uint64_t last)
{
    int ends[2];
    TG_CHECK(pipe(ends) == 0);
    pid_t child = fork();
    TG_CHECK(child >= 0);
    if (child == 0) {
        close(ends[0]);
        run_batch(first, last, ends[1]);
    }
    close(ends[1]);
    uint64_t next = first;
    struct report report;
    while (await_report(child, ends[0]) &&
           read(ends[0], &report, sizeof report) == (ssize_t)sizeof report) {
        add(sum, &report);
        next = report.seed + 1;
    }
    close(ends[0]);
    int status = 0;
    if (next <= last)
        kill(child, SIGABRT);
    TG_CHECK(waitpid(child, &status, 0) == child);
    sim_scratch_clear_of(child);
    if (next <= last || status != 0) {
        add_crash(sum, next <= last ? next : last, status);
        next++;
    }
    return next;
}

static double now_s(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void print_sum(const struct sum *sum, double seconds)
{
    const struct cluster_sim_result *all = &sum->all;
    printf("seeds %lu in %.1f s: %.0f a minute, %lu operations, %lu events\n", sum->seeds, seconds,
           (double)sum->seeds * 60 / seconds, all->operations, all->events);
    printf("faults: %lu partitions, %lu coordinator crashes, %lu participant crashes (%lu "
           "exits), %lu disk faults, %lu disks full, %lu clock jumps, %lu sectors lost, %lu "
           "corrupt rowsets, %lu corrupt records\n",
           all->partitions, all->crashes, all->restarts, all->exits, all->disk_faults,
           all->disks_full, all->clock_jumps, all->lost_sectors, all->corruptions,
           all->corrupt_records);
    printf("workload: %lu loads (%lu committed, %lu aborted, %lu refused, %lu unknown, %lu "
           "abandoned), %lu visible, %lu reads (%lu as-of, %lu change feed; %lu refused), "
           "%lu label queries, %lu statements\n",
           all->loads, all->committed, all->aborted, all->refused, all->unknown, all->abandoned,
           all->visible, all->reads, all->as_of, all->pulls, all->refused_reads, all->states,
           all->statements);
    printf("progress: %lu lasting faults; %lu steady loads beside them or during repair\n",
           all->lasting_faults, all->steady_loads);
    printf("domains: %lu killed (%lu for longer than replace_dead_ms), %lu paused, %lu slow, %lu "
           "cuts; "
           "%lu pairs of replicas killed (%lu replaced)\n",
           all->domain_kills, all->dead_domains, all->domain_pauses, all->slow_domains,
           all->domain_cuts, all->pair_kills, all->replaced_pairs);
    printf("precommits: %lu committed after the faults; the disks of %lu rowsets were counted\n",
           all->late_commits, all->checked_precommits);
    printf("row pipelines: %lu on the loop (%lu into several tablets), %lu on a worker\n",
           all->loop_writes, all->spread_loop_writes, all->worker_writes);
    printf("compaction: %lu flushes, %lu merges, %lu corrupt runs (%lu discards); %lu rows "
           "checked, %lu requests read runs (%lu history), %lu resumed on another replica\n",
           all->flushes, all->merges, all->corrupt_runs, all->run_discards, all->rows,
           all->run_reads, all->history_reads, all->resumes);
    printf("tables: %lu reverts (%lu overtaken, %lu inexact keys), %lu rebucketings (%lu "
           "catch-ups), %lu partial "
           "updates, %lu "
           "differences, %lu reads under a TTL\n",
           all->reverts, all->overtaken_reverts, all->inexact_keys, all->rebucketings,
           all->catch_ups, all->partial_updates, all->differences, all->ttl_reads);
    printf("read leases: %lu cached points, %lu of them used to read rows; %lu shared points\n",
           all->leased_points, all->leased_reads, all->shared_points);
    printf("load leases: %lu loads used one, %lu started over, %lu were held back\n",
           all->leased_loads, all->discarded_loads, all->late_loads);
    printf("pauses: %lu of a leader; %lu latest reads reached a deposed one\n", all->pauses,
           all->deposed_reads);
    printf("unbound versions: %lu crashes of all nodes, %lu of the leader, %lu of all replicas but "
           "one; %lu times all replicas lagged\n",
           all->unbound_crashes, all->unbound_elections, all->unbound_survivors,
           all->unbound_lagging);
    printf("load jobs: %lu messages, %lu Broker Loads finished after a retry\n", all->job_messages,
           all->jobs_retried);
    printf("exports: %lu commits recorded; %lu reservations granted\n", all->export_advances,
           all->reservations);
    printf("archive: %lu transactions, %lu reads (%lu found rows in an archive table), %lu rows "
           "deleted\n",
           all->archived, all->archive_reads, all->archive_table_reads, all->archive_deletions);
    printf(
        "clean: %lu versions expired, %lu savepoints, %lu holds, %lu restores, %lu stale read "
        "points, %lu reads "
        "expired, %lu saved by a pin; "
        "requests: %lu to trimmed replicas, %lu below their horizon, %lu refused, %lu for packs\n",
        all->expired_versions, all->savepoints, all->holds, all->restores, all->stale_points,
        all->expired_reads, all->pinned_reads, all->trimmed_reads, all->kept_reads,
        all->released_reads, all->pack_reads);
    printf("cluster: %lu elections (%lu transfers requested), %lu coordinators joined, %lu left, "
           "%lu snapshots (%lu installed), %lu clones, %lu syncs\n",
           all->leaders, all->transfers, all->joins, all->leaves, all->snapshots, all->installs,
           all->clones, all->syncs);
    printf("repair: %lu snapshot clones, %lu range repairs, %lu comparisons\n",
           all->snapshot_clones, all->range_repairs, all->comparisons);
    printf("recycle bin: %lu tables and %lu partitions recovered, %lu tables purged\n",
           all->recovered_tables, all->recovered_partitions, all->purged_tables);
    printf("participants: %lu added, %lu decommissioned, %lu recommissioned, %lu dropped, "
           "%lu wiped; %lu move steps, %lu replicas moved back before their deletion\n",
           all->nodes_added, all->decommissions, all->recommissions, all->nodes_dropped, all->wipes,
           all->moves, all->moved_back);
    printf("data loss: %lu seeds, %lu declare-lost commands (%lu refused), "
           "%lu tablet versions lost\n",
           all->data_losses, all->declared + all->declare_refused, all->declare_refused,
           all->lost_versions);
    printf("violations: %lu\n", sum->failed);
}

int main(void)
{
    struct sim_seeds seeds = sim_seeds_of(SEEDS_DEFAULT);
    struct sum sum = {0};
    double begun = now_s();
    sim_log_init();
    for (uint64_t seed = seeds.first; seed <= seeds.last;)
        seed =
            fork_batch(&sum, seed, seed + BATCH - 1 < seeds.last ? seed + BATCH - 1 : seeds.last);
    print_sum(&sum, now_s() - begun);
    bool worked = sum.all.committed > 0 && sum.all.aborted > 0 && sum.all.reads > 0 &&
                  sum.all.run_reads > 0 && sum.all.trimmed_reads > 0;
    if (!worked)
        printf("the run is inconclusive: it had no commits, no aborts, or no reads of runs or of "
               "cleaned replicas\n");
    return sum.failed > 0 || !worked;
}
