/* SPDX-License-Identifier: Apache-2.0 */
/* Three coordinators' consensus in one process: real links on loopback, real disks, and a leader
 * that goes away. */
#include <dirent.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>
#include <uv.h>

#include "coordinator/snapshot/snapshot.h"
#include "tests/lib/raft_cluster.h"

enum { COMMANDS = 1000, HANGING = 16 /* at least as many as the pool has threads */ };

static bool agree(struct raft_cluster *cluster, unsigned unused)
{
    (void)unused;
    struct raft_node_stats first = {0}, stats;
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++) {
        if (cluster->nodes[i].raft == NULL)
            continue;
        raft_node_stats(cluster->nodes[i].raft, &stats);
        if (first.applied_index == 0)
            first = stats;
        if (stats.applied_index != first.applied_index || stats.last_index != stats.applied_index)
            return false;
    }
    return true;
}

static void assert_equal_states(struct raft_cluster *cluster, unsigned databases)
{
    uint64_t hash = 0;
    assert_true(raft_cluster_wait(cluster, agree, 0));
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++) {
        if (cluster->nodes[i].raft == NULL)
            continue;
        const struct state *state = consensus_state(raft_node_consensus(cluster->nodes[i].raft));
        assert_int_equal(HASH_COUNT(state->catalog.databases), databases);
        if (hash == 0)
            hash = state_hash(state);
        assert_true(state_hash(state) == hash);
    }
}

/* ---- tests ---- */

static void test_failover_catch_up_and_restart(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg = {""};
    raft_cluster_open(&cluster, 1024);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    raft_cluster_propose_many(&cluster, 0, COMMANDS);
    assert_int_equal(cluster.succeeded, COMMANDS);
    assert_equal_states(&cluster, COMMANDS);

    struct raft_cluster_node *old = raft_cluster_leader(&cluster);
    unsigned gone = (unsigned)(old - cluster.nodes);
    assert_int_equal(old->gained, old->lost + 1);
    uint64_t start = uv_hrtime();
    raft_cluster_node_close(&cluster, gone);
    raft_cluster_propose_many(&cluster, COMMANDS, 1);
    print_message("next commit after the leader left: %lu ms\n",
                  (unsigned long)((uv_hrtime() - start) / 1000000));
    /* Many entries, so that what it lacks is no longer in the others' logs. */
    for (unsigned k = 1; k < 300; k++)
        raft_cluster_propose_many(&cluster, COMMANDS + k, 1);
    assert_int_equal(cluster.succeeded, COMMANDS + 300);

    /* It comes back from its disk and catches up; snapshots were taken meanwhile. */
    assert_int_equal(raft_cluster_node_open(&cluster, gone, &msg), 0);
    raft_cluster_propose_many(&cluster, COMMANDS + 300, 10);
    assert_equal_states(&cluster, COMMANDS + 310);
    struct raft_node_stats stats;
    raft_node_stats(raft_cluster_leader(&cluster)->raft, &stats);
    assert_true(stats.snapshots_taken >= 2);
    assert_true(stats.is_leader && stats.leader != 0);
    raft_node_stats(cluster.nodes[gone].raft, &stats);
    assert_true(stats.snapshots_restored >= 2); /* its own at the start, the leader's to catch up */

    /* All stop and start again. */
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        raft_cluster_node_close(&cluster, i);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        assert_int_equal(raft_cluster_node_open(&cluster, i, &msg), 0);
    raft_cluster_propose_many(&cluster, COMMANDS + 310, 1);
    assert_equal_states(&cluster, COMMANDS + 311);
    raft_cluster_close(&cluster);
}

static void on_barrier(struct consensus_request *request, int err,
                       const struct apply_result *result)
{
    struct raft_cluster *cluster = request->data;
    assert_int_equal(err, 0);
    assert_null(result);
    cluster->done++;
}

static void test_barrier_and_follower_rejection(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1 << 20);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    struct consensus *consensus = raft_node_consensus(raft_cluster_leader(&cluster)->raft);
    uint64_t closes = consensus->ops->now_us(consensus) + 30 * 1000;
    struct consensus_request request = {.done = on_barrier, .data = &cluster};
    consensus_barrier(consensus, closes, &request);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_are_done, 1));
    assert_true(consensus_state(consensus)->timestamp_us >= closes);

    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (&cluster.nodes[i] != raft_cluster_leader(&cluster)) {
            raft_cluster_propose(&cluster, &cluster.nodes[i], 1);
            assert_true(raft_cluster_wait(&cluster, raft_cluster_are_done, 2));
            assert_int_equal(cluster.refused, 1);
            break;
        }
    raft_cluster_close(&cluster);
}

static void on_transfer(void *data, int err)
{
    struct raft_cluster *cluster = data;
    assert_int_equal(err, 0);
    cluster->done++;
}

static bool another_leads(struct raft_cluster *cluster, unsigned i)
{
    struct raft_cluster_node *leader = raft_cluster_leader(cluster);
    return leader != NULL && leader != &cluster->nodes[i];
}

static void test_leadership_transfer(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1 << 20);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    raft_cluster_propose_many(&cluster, 0, 5);
    struct raft_cluster_node *old = raft_cluster_leader(&cluster);
    raft_node_transfer(old->raft, on_transfer, &cluster);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_are_done, 6));
    assert_true(raft_cluster_wait(&cluster, another_leads, (unsigned)(old - cluster.nodes)));
    assert_false(old->leads);
    raft_cluster_propose_many(&cluster, 5, 5);
    assert_int_equal(cluster.succeeded, 10);
    raft_cluster_close(&cluster);
}

static void test_empty_directory_needs_bootstrap(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg = {""};
    raft_cluster_open(&cluster, 1 << 20);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    raft_cluster_propose_many(&cluster, 0, 3);
    raft_cluster_node_close(&cluster, 2);
    raft_cluster_node_wipe(&cluster.nodes[2]);
    cluster.options.bootstrap = false;
    assert_int_equal(raft_cluster_node_open(&cluster, 2, &msg), TG_REFUSED);
    assert_non_null(strstr(msg.text, "bootstrap"));
    raft_cluster_close(&cluster);
}

static void test_interrupted_bootstrap_and_lost_log(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg = {""};
    char file[600];
    uint64_t metadata[4] = {1, 1, 1, 0}; /* format, version, term, vote */
    raft_cluster_open(&cluster, 1 << 20);
    raft_cluster_node_close(&cluster, 0);
    raft_cluster_node_wipe(&cluster.nodes[0]);
    assert_int_equal(mkdir(cluster.nodes[0].dir, 0700), 0);
    snprintf(file, sizeof file, "%s/metadata1", cluster.nodes[0].dir);
    FILE *out = fopen(file, "wb");
    fwrite(metadata, sizeof metadata, 1, out);
    fclose(out);
    assert_int_equal(raft_cluster_node_open(&cluster, 0, &msg), 0);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    raft_cluster_node_close(&cluster, 0);

    raft_cluster_node_wipe(&cluster.nodes[0]);
    assert_int_equal(mkdir(cluster.nodes[0].dir, 0700), 0);
    metadata[2] = 7;
    metadata[3] = 2;
    out = fopen(file, "wb");
    fwrite(metadata, sizeof metadata, 1, out);
    fclose(out);
    assert_int_equal(raft_cluster_node_open(&cluster, 0, &msg), TG_REFUSED);
    assert_non_null(strstr(msg.text, "lost"));
    raft_cluster_close(&cluster);
}

static bool leads_no_longer(struct raft_cluster *cluster, unsigned unused)
{
    (void)unused;
    return raft_cluster_leader(cluster) == NULL;
}

static void test_no_acknowledgement_without_quorum(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1024 * 1024);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    raft_cluster_propose_many(&cluster, 0, 10);
    assert_int_equal(cluster.succeeded, 10);
    struct raft_cluster_node *leader = raft_cluster_leader(&cluster);
    assert_non_null(leader);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (&cluster.nodes[i] != leader)
            raft_cluster_node_close(&cluster, i);
    raft_cluster_propose(&cluster, leader, 10);
    assert_true(raft_cluster_wait(&cluster, leads_no_longer, 0));
    assert_true(raft_cluster_wait(&cluster, raft_cluster_are_done, 11));
    assert_int_equal(cluster.succeeded, 10);
    raft_cluster_close(&cluster);
}

/* Does something to all of a node's log files that begin so; how many there were. */
static unsigned damage(const struct raft_cluster_node *node, const char *begin,
                       int (*harm)(const char *path))
{
    char path[2 * TEST_PATH_SIZE];
    struct dirent *entry;
    unsigned count = 0;
    DIR *dir = opendir(node->dir);
    assert_non_null(dir);
    while ((entry = readdir(dir)) != NULL)
        if (strncmp(entry->d_name, begin, strlen(begin)) == 0) {
            snprintf(path, sizeof path, "%s/%s", node->dir, entry->d_name);
            assert_int_equal(harm(path), 0);
            count++;
        }
    closedir(dir);
    return count;
}

static void wait_for_the_end(struct raft_cluster *cluster, const char *why)
{
    uint64_t until = uv_hrtime() + 20 * 1000000000ull;
    while (uv_hrtime() < until && atomic_load(&cluster->fatal) == NULL)
        uv_run(loop_uv(cluster->loop), UV_RUN_ONCE);
    assert_non_null(atomic_load(&cluster->fatal));
    assert_string_equal(cluster->words, why);
    atomic_store(&cluster->fatal, NULL);
}

/* raft would go on, and leave a hole between its files. */
static void test_finalize_failure_is_fatal(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1024);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    struct raft_cluster_node *leader = raft_cluster_leader(&cluster);
    assert_true(damage(leader, "open-", unlink) > 0);
    for (unsigned i = 0; i < 100; i++) /* enough for a snapshot, before which a file is finished */
        raft_cluster_propose(&cluster, leader, i);
    wait_for_the_end(&cluster, "Raft disk failure: could not finalize log segment");
    raft_cluster_close(&cluster);
}

static int cut_short(const char *path)
{
    return truncate(path, 16);
}

static void test_truncate_failure_is_fatal(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg;
    raft_cluster_open(&cluster, 1024 * 1024);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    raft_cluster_propose_many(&cluster, 0, 10);
    struct raft_cluster_node *old = raft_cluster_leader(&cluster);
    unsigned gone = (unsigned)(old - cluster.nodes);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (i != gone)
            raft_cluster_node_close(&cluster, i);
    raft_cluster_propose(&cluster, old, 10); /* nobody else has this */
    assert_true(raft_cluster_wait(&cluster, raft_cluster_are_done, 11));
    raft_cluster_node_close(&cluster, gone);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (i != gone)
            assert_int_equal(raft_cluster_node_open(&cluster, i, &msg), 0);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    raft_cluster_propose_many(&cluster, 11, 1);
    assert_int_equal(raft_cluster_node_open(&cluster, gone, &msg), 0);
    assert_true(damage(old, "0", cut_short) > 0);
    wait_for_the_end(&cluster, "Raft disk failure: could not truncate log");
    raft_cluster_close(&cluster);
}

static sem_t released;

static void hang(uv_work_t *work)
{
    (void)work;
    sem_wait(&released);
}

static void no_longer_hangs(uv_work_t *work, int status)
{
    *(unsigned *)work->data += 1;
    assert_int_equal(status, 0);
}

/* The pool's threads stand for a disk that does not answer. */
static void test_close_times_out(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    uv_work_t works[HANGING];
    unsigned ended = 0;
    raft_cluster_open(&cluster, 1024 * 1024);
    assert_true(raft_cluster_wait(&cluster, raft_cluster_has_leader, 0));
    assert_int_equal(sem_init(&released, 0, 0), 0);
    for (int i = 0; i < HANGING; i++) {
        works[i].data = &ended;
        assert_int_equal(uv_queue_work(loop_uv(cluster.loop), &works[i], hang, no_longer_hangs), 0);
    }
    raft_node_close(cluster.nodes[0].raft, NULL, NULL);
    cluster.nodes[0].raft = NULL;
    wait_for_the_end(&cluster, "timed out closing the Raft log; check the disk");
    for (int i = 0; i < HANGING; i++)
        sem_post(&released);
    while (ended < HANGING)
        uv_run(loop_uv(cluster.loop), UV_RUN_ONCE);
    raft_cluster_close(&cluster);
    sem_destroy(&released);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_failover_catch_up_and_restart),
        cmocka_unit_test(test_barrier_and_follower_rejection),
        cmocka_unit_test(test_leadership_transfer),
        cmocka_unit_test(test_empty_directory_needs_bootstrap),
        cmocka_unit_test(test_interrupted_bootstrap_and_lost_log),
        cmocka_unit_test(test_no_acknowledgement_without_quorum),
        cmocka_unit_test(test_finalize_failure_is_fatal),
        cmocka_unit_test(test_truncate_failure_is_fatal),
        cmocka_unit_test(test_close_times_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
