/* SPDX-License-Identifier: Apache-2.0 */
/* Leadership transfer and configuration changes on three real Raft nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>
#include <uv.h>

#include "tests/lib/raft_cluster.h"

static void test_outvoted_coordinator_is_no_successor(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1 << 20);
    const unsigned leader = raft_cluster_elect(&cluster);
    struct consensus *consensus = raft_node_consensus(cluster.nodes[leader].raft);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (i != leader)
            consensus->outvoted[consensus->outvoted_count++] = i + 1;
    assert_int_equal(consensus->ops->transfer(consensus, 0), TG_NOT_FOUND);
    consensus->outvoted_count--;
    assert_int_equal(consensus->ops->transfer(consensus, 0), 0);
    raft_cluster_close(&cluster);
}

/* ---- clocks ---- */

static void test_leader_with_clock_ahead_steps_down(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1 << 20);
    raft_cluster_elect(&cluster);
    raft_cluster_commit(&cluster, 5);
    for (int round = 0; round < 3; round++) {
        raft_cluster_wait(&cluster, raft_cluster_in_sync(&cluster));
        struct raft_cluster_node *old = raft_cluster_leader(&cluster);
        unsigned at = (unsigned)(old - cluster.nodes);
        unsigned unfit = (at + 1) % RAFT_CLUSTER_NODES;
        old->unfit = unfit + 1;
        old->clock = CONSENSUS_CLOCK_WRONG;
        raft_cluster_wait(&cluster, !old->leads && raft_cluster_in_sync(&cluster));
        assert_ptr_equal(raft_cluster_leader(&cluster),
                         &cluster.nodes[(at + 2) % RAFT_CLUSTER_NODES]);
        old->clock = CONSENSUS_CLOCK_OK;
        old->unfit = 0;
    }
    raft_cluster_commit(&cluster, 5);
    assert_int_equal(cluster.succeeded, 10);
    raft_cluster_close(&cluster);
}

/* Otherwise a successor with a longer log would refuse every transfer, and nobody would lead. */
static void test_leader_elected_with_clock_ahead_appends_an_entry(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1 << 20);
    const unsigned first = raft_cluster_elect(&cluster);
    const unsigned second = (first + 1) % RAFT_CLUSTER_NODES;
    const unsigned third = (first + 2) % RAFT_CLUSTER_NODES;
    const uint64_t last = raft_cluster_stats(&cluster, first).last_index;

    raft_cluster_node_close(&cluster, third);
    cluster.nodes[first].unfit = third + 1;
    cluster.nodes[second].unfit = first + 1;
    cluster.nodes[first].clock = cluster.nodes[second].clock = CONSENSUS_CLOCK_WRONG;
    raft_cluster_wait(&cluster, raft_cluster_stats(&cluster, first).last_index > last);
    assert_int_equal(cluster.nodes[second].gained, 0);
    raft_cluster_close(&cluster);
}

static void test_wait_for_peer_clocks_is_bounded(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1 << 20);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        cluster.nodes[i].clock = CONSENSUS_CLOCK_UNKNOWN;
    uint64_t begun = uv_hrtime();
    raft_cluster_elect(&cluster);
    assert_true(uv_hrtime() - begun >= UINT64_C(900) * 1000000);
    raft_cluster_commit(&cluster, 5);
    raft_cluster_close(&cluster);
}

/* ---- members ---- */

static struct consensus *consensus_of_leader(struct raft_cluster *cluster)
{
    return raft_node_consensus(raft_cluster_leader(cluster)->raft);
}

static bool is_changing(struct consensus *consensus)
{
    struct consensus_servers servers;
    consensus->ops->servers(consensus, &servers);
    return servers.changing;
}

static enum consensus_role role_of(struct raft_cluster *cluster, uint64_t id)
{
    struct consensus_servers servers;
    struct consensus *consensus = consensus_of_leader(cluster);
    consensus->ops->servers(consensus, &servers);
    for (uint32_t i = 0; i < servers.count; i++)
        if (servers.list[i].id == id)
            return servers.list[i].role;
    return 0;
}

static void step(struct raft_cluster *cluster, enum consensus_step what, uint64_t id)
{
    struct consensus *consensus = consensus_of_leader(cluster);
    assert_int_equal(
        consensus->ops->step(consensus, what, id, cluster->options.servers[id - 1].address), 0);
    /* Only one change may be in progress. */
    assert_int_equal(consensus->ops->step(consensus, CONSENSUS_STEP_REMOVE, 99, NULL), TG_BUSY);
    raft_cluster_wait(cluster, !is_changing(consensus));
}

static void test_remove_and_add_server(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg = {0};
    raft_cluster_open(&cluster, 4096);
    raft_cluster_elect(&cluster);
    unsigned gone =
        ((unsigned)(raft_cluster_leader(&cluster) - cluster.nodes) + 1) % RAFT_CLUSTER_NODES;
    uint64_t id = gone + 1;
    raft_cluster_commit(&cluster, 300);
    step(&cluster, CONSENSUS_STEP_REMOVE, id);
    assert_int_equal(role_of(&cluster, id), 0);
    raft_cluster_node_close(&cluster, gone);
    raft_cluster_node_wipe(&cluster.nodes[gone]);
    raft_cluster_commit(&cluster, 300);

    raft_cluster_wait(&cluster, raft_cluster_in_sync(&cluster));
    cluster.options.bootstrap = false;
    cluster.options.join = true;
    assert_int_equal(raft_cluster_node_open(&cluster, gone, &msg), 0);
    step(&cluster, CONSENSUS_STEP_ADD, id);
    assert_int_equal(role_of(&cluster, id), CONSENSUS_SPARE);
    step(&cluster, CONSENSUS_STEP_STANDBY, id);
    step(&cluster, CONSENSUS_STEP_VOTER, id); /* libraft waits for it to catch up */
    assert_int_equal(role_of(&cluster, id), CONSENSUS_VOTER);
    struct consensus *consensus = consensus_of_leader(&cluster);
    assert_int_equal(consensus->ops->step(consensus, CONSENSUS_STEP_VOTER, id, NULL), TG_INVALID);
    assert_int_equal(consensus->ops->step(consensus, CONSENSUS_STEP_REMOVE, 77, NULL), TG_INVALID);
    assert_int_equal(consensus->ops->transfer(consensus, 77), TG_NOT_FOUND);
    raft_cluster_wait(&cluster, raft_cluster_in_sync(&cluster));
    assert_int_equal(consensus->ops->transfer(consensus, id), 0);
    raft_cluster_wait(&cluster, cluster.nodes[gone].leads && raft_cluster_in_sync(&cluster));
    raft_cluster_commit(&cluster, 5);
    assert_int_equal(cluster.succeeded, 605);
    raft_cluster_close(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_outvoted_coordinator_is_no_successor),
        cmocka_unit_test(test_leader_with_clock_ahead_steps_down),
        cmocka_unit_test(test_leader_elected_with_clock_ahead_appends_an_entry),
        cmocka_unit_test(test_wait_for_peer_clocks_is_bounded),
        cmocka_unit_test(test_remove_and_add_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
