/* SPDX-License-Identifier: Apache-2.0 */
/* State shared by the parts of a simulated cluster: scheduler, network, limits and result. */
#ifndef TG_TESTS_SIM_SIM_NET_H
#define TG_TESTS_SIM_SIM_NET_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/lib/mem_raft_io.h"
#include "tests/lib/sim_world.h"
#include "tests/sim/cluster_sim.h"
#include "tests/sim/sim_fault.h"

enum {
    SIM_INITIAL_COORDINATORS = 3, /* ids start at 1 */
    SIM_COORDINATORS = 7,         /* including those added later */
    SIM_ADDED_PARTICIPANTS = 2,   /* that a run may add to its layout; node ids start at 1 */
    SIM_PARTICIPANTS_MAX = 12 + SIM_ADDED_PARTICIPANTS,
    SIM_NODES_MAX = SIM_COORDINATORS + SIM_PARTICIPANTS_MAX,
    SIM_CLIENT = -1,           /* pseudo node that is never partitioned */
    SIM_TABLES = 3,            /* db.t0 and up; the last is dropped and recreated */
    SIM_BUCKETS = 3,           /* of all partitions that a table has at one time */
    SIM_TABLETS_MAX = 64,      /* that a table ever has */
    SIM_VERSION_LOADS_MAX = 3, /* of one transaction into one table */
    SIM_LOADS_MAX = 4096,
    SIM_WAIT_VISIBLE_MS = 1500,
    SIM_REPLACE_DEAD_MS = 2500,
    SIM_REBUCKET_PAUSE_US = 700 * 1000
};

/* The network index of a participant. Coordinators come first. */
static inline int sim_node(unsigned participant)
{
    return SIM_COORDINATORS + (int)participant;
}

struct sim_net {
    const struct cluster_sim_options *options;
    struct cluster_sim_result *result;
    struct sim_layout layout;
    unsigned participant_count; /* including those that may be added */
    int node_count;             /* likewise */
    struct sim_world world;
    struct mem_raft *mem;
    struct sim_coordinator **coordinators;
    struct sim_participant *participants;
    struct sim_traffic *traffic;
    struct sim_check *check;
    struct sim_archive *archive;
    struct sim_jobs *jobs;       /* NULL unless the run has load jobs */
    struct sim_exports *exports; /* this and the next: NULL without that option */
    struct sim_reservations *reservations;
    bool settling;    /* neither random faults nor the random workload are running */
    uint64_t applied; /* the highest index that any coordinator has applied */
    uint64_t rebucket_at_us;
    bool holds_precommits; /* clients do not commit their precommitted transactions yet */
    bool keeps_precommits; /* those do not time out yet */
    uint64_t delay_us_min, delay_us_max;
    struct sim_node_fault faults[SIM_NODES_MAX];
    unsigned loss_permille;
    unsigned repeat_permille;                       /* duplication of requests to participants */
    bool cuts[SIM_NODES_MAX][SIM_NODES_MAX];        /* [from][to] */
    bool coordinator_present[SIM_COORDINATORS];     /* added and not yet removed */
    bool participant_present[SIM_PARTICIPANTS_MAX]; /* likewise */
};

static inline bool sim_net_is_scripted(const struct sim_net *net)
{
    return net->options->script != NULL;
}

static inline bool sim_net_is_present(const struct sim_net *net, int node)
{
    return node < SIM_COORDINATORS ? net->coordinator_present[node]
                                   : net->participant_present[node - SIM_COORDINATORS];
}

static inline bool sim_net_has_domains(const struct sim_net *net)
{
    return net->layout.domains != SIM_ONE_HOST;
}

/* The failure domain of a node, below SIM_DOMAINS; -1 for SIM_CLIENT. */
int sim_net_domain(const struct sim_net *net, int node);
/* The option `zone` of a node; "" unless the layout has zones. */
const char *sim_net_zone(const struct sim_net *net, int node);

/* Whether this seed injects unrecoverable data loss, and whether t0 then has a single replica. */
bool sim_net_loses_copies(const struct sim_net *net);
bool sim_net_has_single_copies(const struct sim_net *net);

/* The retention of table t<number> in this seed. */
struct sim_policy {
    unsigned seconds, versions; /* the table properties */
    unsigned keep;              /* for requested cleans; 0 to follow the properties */
};
struct sim_policy sim_net_policy(const struct sim_net *net, unsigned number);

/* Reports a violation. Only the first of a run is kept. */
void sim_net_fail(struct sim_net *net, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* What the distance between domains and the lasting faults add to a message that is sent now. */
uint64_t sim_net_extra_delay_us(struct sim_net *net, int from, int to);
/* Draws the delay of a message that is sent now. */
uint64_t sim_net_delay_us(struct sim_net *net, int from, int to);
/* Calls run(data) after a network delay. Calls drop(data) instead if the message is lost, or if the
 * link is cut at send or delivery time. */
void sim_net_send(struct sim_net *net, int from, int to, void (*run)(void *data), void *data,
                  void (*drop)(void *data));
/* Cuts or restores one direction of a link, including its Raft traffic. */
void sim_net_cut(struct sim_net *net, int from, int to, bool cut);
void sim_net_heal(struct sim_net *net);
/* A random present coordinator, and the next one after i. */
unsigned sim_net_any_coordinator(struct sim_net *net);
unsigned sim_net_next_coordinator(const struct sim_net *net, unsigned i);
bool sim_net_is_cut(const struct sim_net *net, int from, int to);

/* Whether the archive is the product's table, or else a map in memory (sim_archive.h). The table makes a
 * run slower, and the checks cannot tell what is right once it has been lost. */
static inline bool sim_net_has_archive_table(const struct sim_net *net)
{
    return net->options->seed % 23 % 3 == 1 && !sim_net_loses_copies(net);
}

static inline bool sim_net_changes_replication(const struct sim_net *net)
{
    return sim_seed_changes_replication(net->options->seed);
}

/* How long a participant is down before its replicas are replaced; 0 for never. Not for scripts. */
static inline uint64_t sim_net_replace_dead_ms(const struct sim_net *net)
{
    const uint64_t choice = net->options->seed % 5;
    return (sim_net_has_domains(net) ? choice != 0 : choice == 1) ? SIM_REPLACE_DEAD_MS : 0;
}

/* Whether this run restores tables. */
static inline bool sim_net_restores(const struct sim_net *net)
{
    return net->options->seed % 13 < 8;
}

/* The period of the recycle bin, short enough for entries to expire. */
static inline uint32_t sim_recycle_s(uint64_t seed)
{
    return seed % 17 % 4 * 2;
}

/* Whether entries of the recycle bin may go before they expire. */
static inline bool sim_net_purges(const struct sim_net *net)
{
    return net->options->seed % 19 % 2 == 0;
}

static inline bool sim_net_reverts(const struct sim_net *net)
{
    return net->options->seed % 29 % 3 == 2;
}

static inline bool sim_net_ever_rebuckets(const struct sim_net *net)
{
    return net->options->seed % 11 % 3 == 1;
}

/* Whether t0 is to be rebucketed now. Some writers then avoid it, so that the copy finishes sooner. */
static inline bool sim_net_rebuckets(const struct sim_net *net)
{
    return sim_net_ever_rebuckets(net) && net->world.now_us >= net->rebucket_at_us;
}
/* The number of a random table to change. */
unsigned sim_net_pick_table(struct sim_net *net);

#endif
