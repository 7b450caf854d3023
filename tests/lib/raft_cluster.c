/* SPDX-License-Identifier: Apache-2.0 */
/* An in-process Raft cluster with test-controlled elections. */
#include "tests/lib/raft_cluster.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <uv.h>

#include "coordinator/consensus/raft_core.h"
#include "tests/lib/test_ports.h"
#include "tests/lib/time_limit.h"

enum { WAIT_MS_MAX = 60 * 1000, NEVER_MS = 3600 * 1000, ELECTION_MS_MIN = 100 };

static uint64_t now_ms(void)
{
    return clock_monotonic_ms(clock_system());
}

static struct raft_core *core_of(struct raft_cluster_node *node)
{
    return (struct raft_core *)raft_node_consensus(node->raft);
}

static void on_leadership(void *data, bool leads)
{
    struct raft_cluster_node *node = data;
    node->leads = leads;
    if (leads)
        node->gained++;
    else
        node->lost++;
}

static void on_applied(void *data)
{
    ((struct raft_cluster_node *)data)->applied++;
}

static void on_fatal(void *data, const char *reason)
{
    struct raft_cluster *cluster = data;
    snprintf(cluster->fatal_reason, sizeof cluster->fatal_reason, "%s", reason);
    atomic_store(&cluster->fatal, cluster->fatal_reason);
}

static enum consensus_clock clock_state(void *data, uint64_t wall_us, uint64_t monotonic_us)
{
    (void)wall_us;
    (void)monotonic_us;
    return ((struct raft_cluster_node *)data)->clock;
}

static bool is_fit(void *data, uint64_t id)
{
    return ((struct raft_cluster_node *)data)->unfit != id;
}

static void ask_term(void *data, uint64_t id, uint64_t round)
{
    struct raft_cluster_node *node = data;
    struct raft_cluster *cluster = node->cluster;
    struct consensus *consensus = raft_node_consensus(node->raft);
    bool runs = cluster->nodes[id - 1].raft != NULL;
    consensus->ops->report_term(consensus, id, round,
                                runs ? raft_cluster_stats(cluster, (unsigned)id - 1).term : 0);
}

int raft_cluster_node_open(struct raft_cluster *cluster, unsigned i, struct tg_errmsg *msg)
{
    struct raft_cluster_node *node = &cluster->nodes[i];
    struct raft_node_options options = cluster->options;
    struct consensus_observer observer = {on_leadership, on_applied, node};
    options.id = i + 1;
    options.dir = node->dir;
    options.fatal = on_fatal;
    options.fatal_data = cluster;
    options.clock_state = clock_state;
    options.can_lead = is_fit;
    options.ask_term = ask_term;
    options.peers_data = node;
    node->cluster = cluster;
    node->closed = false;
    node->leads = false;
    int err = raft_node_open(cluster->loop, &options, clock_system(), &observer, &node->raft, msg);
    if (err != 0) {
        node->raft = NULL;
        return err;
    }
    /* Do not reject proposals when segment preallocation falls behind. */
    raft_set_capacity_threshold(&core_of(node)->raft, 0);
    return raft_node_start(node->raft, msg);
}

void raft_cluster_open(struct raft_cluster *cluster, uint64_t snapshot_bytes)
{
    struct tg_errmsg msg = {0};
    memset(cluster, 0, sizeof *cluster);
    assert_int_equal(loop_open(&cluster->loop, NULL), 0);
    test_dir_make(&cluster->root);
    struct raft_node_options *options = &cluster->options;
    raft_node_options_init(options);
    options->server_count = RAFT_CLUSTER_NODES;
    options->bootstrap = true;
    options->cluster_secret = "secret";
    options->election_timeout_ms = NEVER_MS;
    options->close_timeout_ms = NEVER_MS;
    options->heartbeat_ms = 20;
    options->snapshot_bytes = snapshot_bytes;
    options->segment_bytes = 1024 * 1024;
    options->disk_reserve_bytes = 1024;
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++) {
        options->servers[i].id = i + 1;
        snprintf(options->servers[i].address, ADDRESS_BYTES, "127.0.0.1:%u", test_ports_next());
        char name[8];
        snprintf(name, sizeof name, "%u", i + 1);
        test_dir_path(&cluster->root, name, cluster->nodes[i].dir);
    }
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        assert_int_equal(raft_cluster_node_open(cluster, i, &msg), 0);
}

static void on_closed(void *data)
{
    struct raft_cluster_node *node = data;
    node->closed = true;
    node->raft = NULL;
}

uint64_t raft_cluster_deadline(void)
{
    return now_ms() + WAIT_MS_MAX * test_time_factor();
}

void raft_cluster_step(struct raft_cluster *cluster, uint64_t deadline_ms, const char *awaited)
{
    if (now_ms() > deadline_ms)
        fail_msg("timed out waiting for %s", awaited);
    uv_run(loop_uv(cluster->loop), UV_RUN_ONCE);
    if (!cluster->expect_fatal && atomic_load(&cluster->fatal) != NULL)
        fail_msg("fatal error: %s", cluster->fatal_reason);
}

void raft_cluster_node_close(struct raft_cluster *cluster, unsigned i)
{
    if (cluster->nodes[i].raft == NULL)
        return;
    raft_node_close(cluster->nodes[i].raft, on_closed, &cluster->nodes[i]);
    raft_cluster_wait(cluster, cluster->nodes[i].closed);
}

void raft_cluster_close(struct raft_cluster *cluster)
{
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        raft_cluster_node_close(cluster, i);
    loop_close(cluster->loop);
    test_dir_remove(&cluster->root);
}

void raft_cluster_node_wipe(struct raft_cluster_node *node)
{
    struct test_dir dir;
    snprintf(dir.path, sizeof dir.path, "%s", node->dir);
    test_dir_remove(&dir);
}

struct raft_cluster_node *raft_cluster_leader(struct raft_cluster *cluster)
{
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (cluster->nodes[i].raft != NULL &&
            consensus_is_leader(raft_node_consensus(cluster->nodes[i].raft)))
            return &cluster->nodes[i];
    return NULL;
}

struct raft_node_stats raft_cluster_stats(struct raft_cluster *cluster, unsigned i)
{
    struct raft_node_stats stats;
    raft_node_stats(cluster->nodes[i].raft, &stats);
    return stats;
}

/* Returns the id of the running leader that all running nodes follow in the same term, or 0. */
static unsigned agreed_leader(struct raft_cluster *cluster)
{
    struct raft_node_stats agreed = {0};
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++) {
        if (cluster->nodes[i].raft == NULL)
            continue;
        struct raft_node_stats stats = raft_cluster_stats(cluster, i);
        if (stats.leader == 0 || cluster->nodes[stats.leader - 1].raft == NULL ||
            (agreed.leader != 0 && stats.term != agreed.term))
            return 0;
        agreed = stats;
    }
    return (unsigned)agreed.leader;
}

bool raft_cluster_in_sync(struct raft_cluster *cluster)
{
    struct consensus_servers servers;
    unsigned leader = agreed_leader(cluster);
    if (leader == 0 || !cluster->nodes[leader - 1].leads)
        return false;
    raft_members_servers(raft_node_consensus(cluster->nodes[leader - 1].raft), &servers);
    for (uint32_t k = 0; k < servers.count; k++) {
        unsigned i = (unsigned)servers.list[k].id - 1;
        if (cluster->nodes[i].raft == NULL)
            continue;
        if ((i != leader - 1 && servers.list[k].match_index != servers.last_index) ||
            raft_cluster_stats(cluster, i).applied_index != servers.last_index ||
            raft_guard_is_writing(&core_of(&cluster->nodes[i])->guard))
            return false;
    }
    return true;
}

void raft_cluster_set_election_timeout(struct raft_cluster *cluster, unsigned ms)
{
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (cluster->nodes[i].raft != NULL)
            raft_set_election_timeout(&core_of(&cluster->nodes[i])->raft, ms);
}

unsigned raft_cluster_elect(struct raft_cluster *cluster)
{
    /* Back off until the timeout is long enough for this machine. */
    for (unsigned ms = ELECTION_MS_MIN; agreed_leader(cluster) == 0; ms *= 2) {
        uint64_t until = now_ms() + 4 * (uint64_t)ms;
        raft_cluster_set_election_timeout(cluster, ms);
        raft_cluster_wait(cluster, agreed_leader(cluster) != 0 || now_ms() > until);
    }
    raft_cluster_set_election_timeout(cluster, NEVER_MS);
    raft_cluster_wait(cluster, raft_cluster_in_sync(cluster));
    return agreed_leader(cluster) - 1;
}

/* ---- commands ---- */

struct proposal {
    struct consensus_request request;
    struct raft_cluster *cluster;
};

static void on_done(struct consensus_request *request, int err, const struct apply_result *result)
{
    struct proposal *proposal = request->data;
    struct raft_cluster *cluster = proposal->cluster;
    cluster->done++;
    if (err == 0) {
        assert_non_null(result);
        cluster->succeeded += result->err == 0;
    } else if (err == TG_UNKNOWN_OUTCOME) {
        cluster->unknown++;
    } else {
        cluster->refused++;
    }
    free(proposal);
}

void raft_cluster_propose(struct raft_cluster *cluster, struct raft_cluster_node *node,
                          unsigned number)
{
    struct proposal *proposal = calloc(1, sizeof *proposal);
    struct command command = {.type = COMMAND_CREATE_DB};
    snprintf(command.name.db, sizeof command.name.db, "db_%u", number);
    proposal->request.done = on_done;
    proposal->request.data = proposal;
    proposal->cluster = cluster;
    consensus_propose(raft_node_consensus(node->raft), &command, &proposal->request);
}

void raft_cluster_commit(struct raft_cluster *cluster, unsigned count)
{
    struct raft_cluster_node *leader = raft_cluster_leader(cluster);
    unsigned done = cluster->done, succeeded = cluster->succeeded;
    assert_non_null(leader);
    for (unsigned k = 0; k < count; k++) {
        raft_cluster_propose(cluster, leader, done + k);
        raft_cluster_wait(cluster, cluster->done + 8 > done + k);
    }
    raft_cluster_wait(cluster, cluster->done == done + count);
    assert_int_equal(cluster->succeeded, succeeded + count);
}
