/* SPDX-License-Identifier: Apache-2.0 */
/* Three nodes, and commands for them. */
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

#include "tests/lib/test_ports.h"

enum { WAIT_MS_MAX = 20 * 1000 };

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

static void on_fatal(void *data, const char *why)
{
    struct raft_cluster *cluster = data;
    snprintf(cluster->words, sizeof cluster->words, "%s", why);
    atomic_store(&cluster->fatal, cluster->words);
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
    options.fit = is_fit;
    options.peers_data = node;
    node->closed = false;
    node->leads = false;
    int err = raft_node_open(cluster->loop, &options, clock_system(), &observer, &node->raft, msg);
    if (err != 0) {
        node->raft = NULL;
        return err;
    }
    return raft_node_start(node->raft, msg);
}

void raft_cluster_open(struct raft_cluster *cluster, uint64_t snapshot_bytes)
{
    struct tg_errmsg msg = {""};
    memset(cluster, 0, sizeof *cluster);
    assert_int_equal(loop_open(&cluster->loop, NULL), 0);
    test_dir_make(&cluster->root);
    struct raft_node_options *options = &cluster->options;
    raft_node_options_init(options);
    options->server_count = RAFT_CLUSTER_NODES;
    options->bootstrap = true;
    options->cluster_secret = "secret";
    options->election_timeout_ms = 300;
    options->heartbeat_ms = 50;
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

bool raft_cluster_wait(struct raft_cluster *cluster,
                       bool (*condition)(struct raft_cluster *, unsigned), unsigned argument)
{
    uint64_t until = uv_hrtime() / 1000000 + WAIT_MS_MAX;
    while (uv_hrtime() / 1000000 < until) {
        if (condition(cluster, argument))
            return true;
        uv_run(loop_uv(cluster->loop), UV_RUN_ONCE);
        if (atomic_load(&cluster->fatal) != NULL)
            fail_msg("a node ends: %s", cluster->words);
    }
    return condition(cluster, argument);
}

static bool is_closed(struct raft_cluster *cluster, unsigned i)
{
    return cluster->nodes[i].closed;
}

void raft_cluster_node_close(struct raft_cluster *cluster, unsigned i)
{
    if (cluster->nodes[i].raft == NULL)
        return;
    raft_node_close(cluster->nodes[i].raft, on_closed, &cluster->nodes[i]);
    assert_true(raft_cluster_wait(cluster, is_closed, i));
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

bool raft_cluster_has_leader(struct raft_cluster *cluster, unsigned unused)
{
    (void)unused;
    return raft_cluster_leader(cluster) != NULL;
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

bool raft_cluster_are_done(struct raft_cluster *cluster, unsigned count)
{
    return cluster->done >= count;
}

void raft_cluster_propose_many(struct raft_cluster *cluster, unsigned first, unsigned count)
{
    unsigned before = cluster->done;
    for (unsigned k = 0; k < count; k++) {
        assert_true(raft_cluster_wait(cluster, raft_cluster_has_leader, 0));
        raft_cluster_propose(cluster, raft_cluster_leader(cluster), first + k);
        if (k % 8 == 7)
            assert_true(raft_cluster_wait(cluster, raft_cluster_are_done, before + k - 7));
    }
    assert_true(raft_cluster_wait(cluster, raft_cluster_are_done, before + count));
}
