/* SPDX-License-Identifier: Apache-2.0 */
/* Three real servers in one loop: a leader whose clock runs ahead gives way, one leaves, and one with
 * nothing joins. */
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

/* ---- tests ---- */

static bool another_leads(struct raft_cluster *cluster, unsigned i)
{
    struct raft_cluster_node *leader = raft_cluster_leader(cluster);
    return leader != NULL && leader != &cluster->nodes[i];
}

/* ---- clocks ---- */

static bool leads_no_more(struct raft_cluster *cluster, unsigned i)
{
    return !cluster->nodes[i].leads && raft_cluster_leader(cluster) != NULL;
}

static void test_leader_with_clock_ahead_steps_down(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1 << 20);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    raft_cluster_propose_many(&cluster, 0, 5);
    for (int round = 0; round < 3; round++) {
        struct raft_cluster_node *old = raft_cluster_leader(&cluster);
        unsigned at = (unsigned)(old - cluster.nodes);
        unsigned unfit = (at + 1) % RAFT_CLUSTER_NODES;
        old->unfit = unfit + 1;
        old->clock = CONSENSUS_CLOCK_AHEAD;
        assert_true(raft_cluster_wait(&cluster, leads_no_more, at));
        assert_ptr_equal(raft_cluster_leader(&cluster),
                         &cluster.nodes[(at + 2) % RAFT_CLUSTER_NODES]);
        old->clock = CONSENSUS_CLOCK_GOOD;
        old->unfit = 0;
    }
    raft_cluster_propose_many(&cluster, 5, 5);
    assert_int_equal(cluster.succeeded, 10);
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
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    assert_true(uv_hrtime() - begun >= UINT64_C(900) * 1000000);
    raft_cluster_propose_many(&cluster, 0, 5);
    raft_cluster_close(&cluster);
}

/* ---- members ---- */

static struct consensus *consensus_of_leader(struct raft_cluster *cluster)
{
    return raft_node_consensus(raft_cluster_leader(cluster)->raft);
}

static bool has_come_about(struct raft_cluster *cluster, unsigned unused)
{
    struct consensus_servers servers;
    (void)unused;
    if (raft_cluster_leader(cluster) == NULL)
        return false;
    struct consensus *consensus = consensus_of_leader(cluster);
    consensus->ops->servers(consensus, &servers);
    return !servers.changing;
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
    /* A second change while the first is under way is refused. */
    assert_int_equal(consensus->ops->step(consensus, CONSENSUS_STEP_REMOVE, 99, NULL), TG_BUSY);
    assert_true(raft_cluster_wait(cluster, has_come_about, 0));
}

static void test_remove_and_add_server(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg = {""};
    raft_cluster_open(&cluster, 4096);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    unsigned gone =
        ((unsigned)(raft_cluster_leader(&cluster) - cluster.nodes) + 1) % RAFT_CLUSTER_NODES;
    uint64_t id = gone + 1;
    raft_cluster_propose_many(&cluster, 0, 300);
    step(&cluster, CONSENSUS_STEP_REMOVE, id);
    assert_int_equal(role_of(&cluster, id), 0);
    raft_cluster_node_close(&cluster, gone);
    raft_cluster_node_wipe(&cluster.nodes[gone]);
    raft_cluster_propose_many(&cluster, 300, 300);

    cluster.options.bootstrap = false;
    cluster.options.join = true;
    assert_int_equal(raft_cluster_node_open(&cluster, gone, &msg), 0);
    step(&cluster, CONSENSUS_STEP_ADD, id);
    assert_int_equal(role_of(&cluster, id), CONSENSUS_SPARE);
    step(&cluster, CONSENSUS_STEP_STANDBY, id);
    step(&cluster, CONSENSUS_STEP_VOTER, id); /* raft lets it catch up first */
    assert_int_equal(role_of(&cluster, id), CONSENSUS_VOTER);
    struct consensus *consensus = consensus_of_leader(&cluster);
    assert_int_equal(consensus->ops->step(consensus, CONSENSUS_STEP_VOTER, id, NULL), TG_INVALID);
    assert_int_equal(consensus->ops->step(consensus, CONSENSUS_STEP_REMOVE, 77, NULL), TG_INVALID);
    assert_int_equal(consensus->ops->transfer(consensus, 77), TG_NOT_FOUND);
    assert_int_equal(consensus->ops->transfer(consensus, id), 0);
    assert_true(raft_cluster_wait(
        &cluster, another_leads,
        (unsigned)((struct raft_cluster_node *)raft_cluster_leader(&cluster) - cluster.nodes)));
    assert_ptr_equal(raft_cluster_leader(&cluster), &cluster.nodes[gone]);
    raft_cluster_propose_many(&cluster, 600, 5);
    assert_int_equal(cluster.succeeded, 605);
    raft_cluster_close(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_leader_with_clock_ahead_steps_down),
        cmocka_unit_test(test_wait_for_peer_clocks_is_bounded),
        cmocka_unit_test(test_remove_and_add_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
