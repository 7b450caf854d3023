/* SPDX-License-Identifier: Apache-2.0 */
/* Deterministic simulation of a whole cluster in one process, in virtual time.
 *
 * Coordinators run the real Raft library, state machine and core on in-memory disks.
 * Participants run the real core (participant/process/core.h) on disks that lose unsynced writes. Clients load,
 * read, follow changes and run DDL while faults are injected.
 *
 * The product has no hooks for this. These files take the place of others when the simulator is linked:
 *
 *   fiber_pthread.c   libc: threads, locks, clocks, random bytes and the number of CPUs
 *   sim_disk_calls.c  libc: writes and syncs
 *   sim_loop.c        common/net/loop.c
 *   sim_link.c        common/rpc/rpc_link.c
 *   sim_rpc.c         common/rpc/rpc_server.c
 *
 * If the linker reports that one of their functions is defined twice, the product has begun to use
 * another function of the original, which the replacement must then define too. */
#ifndef TG_TESTS_SIM_CLUSTER_SIM_H
#define TG_TESTS_SIM_CLUSTER_SIM_H

#include <stdbool.h>
#include <stdint.h>

enum { SIM_ARCHIVE_KEEP_MS = 5000 };

struct sim_net;

/* Participant i and coordinator i, counted from 0, are in failure domain i % SIM_DOMAINS. */
enum { SIM_DOMAINS = 3 };

enum sim_domain_kind {
    SIM_ONE_HOST, /* no zones, so all nodes are in domain 0 */
    SIM_ZONES,    /* each node has a zone, and each participant a host of its own */
    SIM_HOSTS     /* no zones; the participants of a domain share a host */
};

struct sim_layout {
    unsigned participants; /* at the start; at most 12 */
    enum sim_domain_kind domains;
};

/* Takes the place of the random workload, the faults and the model of rows. Nodes have their default
 * options, and the tables unique keys. */
struct sim_script {
    uint64_t round_trip_us, sync_us; /* on average */
    uint64_t domain_round_trip_us;   /* added between nodes in different domains */
    /* Called when the tables exist. Reports to sim_net_fail(). */
    void (*run)(struct sim_net *net, const void *data);
    const void *data;
};

struct cluster_sim_options {
    uint64_t seed;
    struct sim_layout layout; /* if zeroed, four participants on one host */
    uint64_t span_us;         /* maximum duration of the workload */
    unsigned operations;      /* maximum number of client operations */
    bool inject_faults;
    bool sick_node;       /* one node or domain has a lasting fault, from long before the others */
    bool steady_recovery; /* loads continue after the faults, until all replicas are healthy */
    bool pause_leaders;   /* regularly; inject_faults also does, but seldom with a successor */
    bool jobs;
    bool exports;
    bool reservations;
    bool read_leases;
    bool small_knobs;     /* drawn by the seed; see common/base/knob.h */
    bool load_leases;     /* adds streams of small loads, which take a lease after the first */
    bool short_archive;   /* labels are reused, and records kept for SIM_ARCHIVE_KEEP_MS */
    bool long_precommits; /* they stay open until the faults have ended and been repaired */
    bool failing_archive; /* participant 1 cannot load into the archive table */
    unsigned mutant;      /* 0, or a deliberate bug that the checks must detect */
    const struct sim_script *script; /* may be NULL */
};

/* Whether replication_num changes. A table may then have one replica, so no data is wiped or corrupted. */
static inline bool sim_seed_changes_replication(uint64_t seed)
{
    return seed % 17 >= 14 && seed % 4 != 2;
}

/* One seed in five has nine or twelve participants in three domains, which are mostly zones. */
static inline struct sim_layout sim_seed_layout(uint64_t seed)
{
    const uint64_t choice = 7 * seed % 61; /* the factor spreads them over any range of seeds */
    if (choice >= 12)
        return (struct sim_layout){0};
    return (struct sim_layout){choice % 2 == 0 ? 9 : 12, choice < 10 ? SIM_ZONES : SIM_HOSTS};
}

enum cluster_sim_mutant {
    MUTANT_NONE = 0,
    MUTANT_SKIPS_BIND,       /* a participant reports BOUND without binding */
    MUTANT_EARLY_COMMIT_ACK, /* a commit is acknowledged without being proposed */
    MUTANT_DROPS_ABORT,      /* an abort is acknowledged without being proposed */
    MUTANT_FAKES_CLONE,      /* a clone is reported done without copying */
    MUTANT_IGNORES_SYNC,     /* fsync does nothing */
    MUTANT_ACKS_BEFORE_SYNC, /* a write is acknowledged but not stored */
    MUTANT_LEAKS,            /* a participant skips garbage collection */
    MUTANT_STALE_REPLICA,    /* a lagging replica serves reads */
    MUTANT_CORRUPT_READ,     /* reads occasionally return a flipped bit */
    MUTANT_STALE_READ_POINT, /* the latest version is resolved from possibly stale state */
    MUTANT_PULL_SKIPS,       /* a change cursor skips a version */
    MUTANT_PULL_REPEATS,     /* a change cursor repeats a version */
    MUTANT_AS_OF_NOW,        /* an as-of read returns the latest version */
    MUTANT_DUPLICATE_LABEL,  /* two transactions with the same label commit */
    MUTANT_WIPES_SILENTLY,   /* participants lose their data but keep their identity */
    MUTANT_KEEPS_MOVED,      /* moved replicas are not deleted */
    MUTANT_NEVER_MOVES,      /* the move daemon never runs */
    MUTANT_NEVER_SCRUBS,     /* the scrubber never runs */
    MUTANT_DROPS_REPLICAS,   /* a participant is dropped while it has replicas */
    MUTANT_READS_LAST_ACKED, /* reads may return only the last acknowledged version */
    MUTANT_STALE_LABEL,      /* a label's state is occasionally stale */
    MUTANT_FORGETS_PINS,     /* heartbeats omit the pins of running reads */
    MUTANT_IGNORES_EPOCH,    /* a stale read point is pinned */
    MUTANT_FAKES_SAVEPOINT,  /* a savepoint is acknowledged without being proposed */
    MUTANT_IGNORES_LEASE,    /* commands do not wait for the read lease */
    MUTANT_DECLARES_ALL,     /* surviving data is declared lost */
    MUTANT_LOSES_MORE,       /* more is missing than was declared lost */
    MUTANTS
};

struct cluster_sim_result {
    uint64_t trace;
    /* From here to `failure`, every field is a uint64_t that test_seeds.c sums over the seeds. */
    uint64_t events;
    uint64_t operations;
    uint64_t loads, committed, aborted, refused, unknown; /* as seen by clients */
    uint64_t abandoned;                                   /* precommitted, never finished */
    uint64_t loop_writes, worker_writes;                  /* where the row pipeline of a load ran */
    uint64_t spread_loop_writes;                          /* into several tablets */
    uint64_t visible, versions;                           /* at the end of the run */
    uint64_t leaders, crashes, restarts; /* elections; coordinator and participant crashes */
    uint64_t exits;                      /* restarts caused by the process exiting */
    uint64_t partitions, clock_jumps, disk_faults, disks_full, corruptions, corrupt_records, wipes;
    uint64_t pauses, deposed_reads; /* of a leader; latest reads that reached a replaced one */
    uint64_t snapshots, installs, transfers, joins, leaves;
    uint64_t reads, refused_reads, as_of, pulls, statements, states;
    uint64_t rows;                     /* compared with the model */
    uint64_t resumes;                  /* reads that continued on another replica */
    uint64_t run_reads, history_reads; /* requests within the version range of a run */
    uint64_t flushes, merges, corrupt_runs, run_discards;
    uint64_t expired_versions, savepoints, holds, restores;
    uint64_t reverts;
    uint64_t overtaken_reverts; /* with rows, and after loads that they did not see */
    uint64_t inexact_keys;      /* that those reported */
    uint64_t recovered_tables, recovered_partitions, purged_tables; /* the last also by expiry */
    uint64_t rebucketings, catch_ups, partial_updates;              /* that became visible */
    uint64_t differences, ttl_reads;                                /* of a tablet */
    uint64_t expired_reads, stale_points; /* refused by a coordinator; by the read epoch */
    uint64_t leased_points, leased_reads; /* taken from a point cache; then used to read rows */
    uint64_t shared_points;    /* of the latest version, from a request that served several reads */
    uint64_t pinned_reads;     /* of a tablet, that succeeded after their version had expired */
    uint64_t released_reads;   /* requests that a replica refused as expired */
    uint64_t run_change_reads; /* of changes below a trim mark */
    uint64_t kept_reads,
        trimmed_reads;   /* requests below a replica's horizon; to a trimmed replica */
    uint64_t pack_reads; /* requests for packed changes */
    uint64_t clones;     /* completed */
    uint64_t snapshot_clones, range_repairs;
    uint64_t comparisons;   /* of the replicas of a tablet */
    uint64_t agreed_states; /* runs of a coordinator in which a majority confirmed its state */
    uint64_t moved_back; /* replicas that were live again when the order to delete them arrived */
    uint64_t nodes_added, decommissions, recommissions, nodes_dropped, moves;
    uint64_t raising, lowering;       /* tablets seen while their replication was changing */
    uint64_t archived, archive_reads; /* transactions evicted; reads of the archive store */
    uint64_t archive_table_reads;     /* that found rows in the product's table */
    uint64_t archive_failed_loads;    /* into that table */
    uint64_t archive_deletions, archive_table_deletions; /* rows; requests that succeeded */
    uint64_t job_messages, jobs_retried;    /* checked; Broker Loads that needed several attempts */
    uint64_t export_advances, reservations; /* recorded; granted */
    /* Faults aimed at a visible version that no replica has bound. */
    uint64_t unbound_crashes, unbound_elections, unbound_lagging, unbound_survivors;
    uint64_t refused_labels;  /* loads with a committed label that are no retry */
    uint64_t leased_loads;    /* that succeeded without a begin */
    uint64_t discarded_loads; /* that wrote under a lease, and then started over */
    uint64_t late_loads;      /* copies of a LOAD that were held back */
    uint64_t lasting_faults, steady_loads;
    uint64_t domain_kills, domain_pauses, slow_domains, domain_cuts;
    uint64_t dead_domains;       /* that a leader had not heard from for replace_dead_ms */
    uint64_t pair_kills;         /* of two participants that share a tablet */
    uint64_t replaced_pairs;     /* both had lost that tablet when they returned */
    uint64_t checked_precommits; /* times that the disks of such a rowset were counted */
    uint64_t late_commits;       /* with long_precommits: that succeeded after the faults */
    uint64_t lost_sectors, syncs;
    /* Total losses injected; declare-lost accepted and refused; tablet versions lost. */
    uint64_t data_losses, declared, declare_refused, lost_versions;
    char failure[512]; /* the first violation, or "" */
};

void cluster_sim_run(const struct cluster_sim_options *options, struct cluster_sim_result *result);

#endif
