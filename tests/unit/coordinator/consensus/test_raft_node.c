/* SPDX-License-Identifier: Apache-2.0 */
/* Replication, failover, startup checks and disk failures on three real Raft nodes. */
#include <dirent.h>
#include <pthread.h>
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

#include "common/base/knob.h"
#include "coordinator/consensus/raft_core.h"
#include "coordinator/machine/snapshot/snapshot.h"
#include "tests/lib/raft_cluster.h"

enum { COMMANDS = 1000, HANGING = 16 /* at least libuv's pool size */ };

static void assert_equal_states(struct raft_cluster *cluster, unsigned databases)
{
    uint64_t hash = 0;
    raft_cluster_wait(cluster, raft_cluster_in_sync(cluster));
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
    struct tg_errmsg msg = {0};
    raft_cluster_open(&cluster, 1024);
    raft_cluster_elect(&cluster);
    raft_cluster_commit(&cluster, COMMANDS);
    assert_int_equal(cluster.succeeded, COMMANDS);
    assert_equal_states(&cluster, COMMANDS);

    struct raft_cluster_node *old = raft_cluster_leader(&cluster);
    unsigned gone = (unsigned)(old - cluster.nodes);
    assert_int_equal(old->gained, old->lost + 1);
    raft_cluster_node_close(&cluster, gone);
    unsigned leader = raft_cluster_elect(&cluster);

    /* Compact the entries that the stopped node lacks. Waiting for each snapshot keeps the interval
     * between snapshots, and thus the retained log, short. */
    for (unsigned k = 0; k < 300; k++) {
        raft_cluster_commit(&cluster, 1);
        if (k % 20 == 19)
            raft_cluster_wait(&cluster, raft_cluster_in_sync(&cluster));
    }
    assert_true(raft_cluster_stats(&cluster, leader).snapshots_taken >= 2);

    /* It restores its own snapshot at startup, then the leader's. */
    assert_int_equal(raft_cluster_node_open(&cluster, gone, &msg), 0);
    assert_int_equal(raft_cluster_stats(&cluster, gone).snapshots_restored, 1);
    assert_equal_states(&cluster, COMMANDS + 300);
    assert_true(raft_cluster_stats(&cluster, gone).snapshots_restored >= 2);
    raft_cluster_commit(&cluster, 10);
    assert_equal_states(&cluster, COMMANDS + 310);

    /* Restart the whole cluster. */
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        raft_cluster_node_close(&cluster, i);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        assert_int_equal(raft_cluster_node_open(&cluster, i, &msg), 0);
    raft_cluster_elect(&cluster);
    raft_cluster_commit(&cluster, 1);
    assert_equal_states(&cluster, COMMANDS + 311);
    raft_cluster_close(&cluster);
}

static void test_snapshot_that_does_not_decode_keeps_the_log(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg = {0};
    unsigned committed = 0;
    raft_cluster_open(&cluster, 1024);
    unsigned leader = raft_cluster_elect(&cluster);
    struct raft_core *core = (struct raft_core *)raft_node_consensus(cluster.nodes[leader].raft);
    core->state.participants.dropped_high = UINT32_MAX; /* out of range, as by a defect in apply */
    for (; raft_cluster_stats(&cluster, leader).snapshots_taken < 3; committed++)
        raft_cluster_commit(&cluster, 1);
    assert_true(raft_cluster_stats(&cluster, leader).snapshots_refused >= 2);

    /* A large one is checked too. */
    struct timeline_page *page = calloc(1, sizeof *page);
    for (int i = 0; i < 40 * 1024; i++)
        buf_append(&page->instants, (char[1024]){0}, 1024);
    page->prev = core->state.timeline.sealed = page;
    for (; core->shell.snapshot_size < page->instants.len; committed++)
        raft_cluster_commit(&cluster, 1);
    uint64_t taken = raft_cluster_stats(&cluster, leader).snapshots_taken;
    raft_cluster_wait(&cluster, raft_cluster_stats(&cluster, leader).snapshots_refused == taken);

    raft_cluster_node_close(&cluster, leader);
    assert_int_equal(raft_cluster_node_open(&cluster, leader, &msg), 0);
    assert_int_equal(raft_cluster_stats(&cluster, leader).snapshots_restored, 0);
    raft_cluster_elect(&cluster);
    assert_equal_states(&cluster, committed);
    raft_cluster_close(&cluster);
}

static bool children_fail;

static void in_child(void)
{
    if (children_fail)
        _exit(1);
}

static void test_snapshot_after_a_failed_child(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg = {0};
    struct snapshot_child child = {0};
    knobs_drawn[KNOB_SNAPSHOT_LOOP_BYTES] = children_fail = true;
    pthread_atfork(NULL, NULL, in_child);
    raft_cluster_open(&cluster, 1024);
    unsigned leader = raft_cluster_elect(&cluster);
    while (raft_cluster_stats(&cluster, leader).snapshots_taken < 4)
        raft_cluster_commit(&cluster, 1);

    /* Every other one is forked, except under a sanitizer. */
    const bool forks = raft_fsm_fork_snapshot(
        consensus_state(raft_node_consensus(cluster.nodes[leader].raft)), 1, &child);
    raft_fsm_join_snapshot(&child, NULL);
    assert_int_equal(raft_cluster_stats(&cluster, leader).snapshots_refused, forks ? 2 : 0);
    raft_cluster_node_close(&cluster, leader);
    assert_int_equal(raft_cluster_node_open(&cluster, leader, &msg), 0);
    assert_int_equal(raft_cluster_stats(&cluster, leader).snapshots_restored, 1);
    raft_cluster_close(&cluster);
    knobs_drawn[KNOB_SNAPSHOT_LOOP_BYTES] = children_fail = false;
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
    raft_cluster_elect(&cluster);
    struct consensus *consensus = raft_node_consensus(raft_cluster_leader(&cluster)->raft);
    uint64_t closes = consensus->ops->now_us(consensus) + 30 * 1000;
    struct consensus_request request = {.done = on_barrier, .data = &cluster};
    consensus_barrier(consensus, closes, &request);
    raft_cluster_wait(&cluster, cluster.done == 1);
    assert_true(consensus_state(consensus)->timestamp_us >= closes);

    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (&cluster.nodes[i] != raft_cluster_leader(&cluster)) {
            raft_cluster_propose(&cluster, &cluster.nodes[i], 1);
            raft_cluster_wait(&cluster, cluster.done == 2);
            assert_int_equal(cluster.refused, 1);
            break;
        }
    raft_cluster_close(&cluster);
}

struct reader {
    struct consensus_request request;
    struct consensus *consensus;
    bool stop, stopped;
    unsigned reads;
    uint64_t first_applied; /* when the first read succeeded */
};

static void on_read(struct consensus_request *request, int err, const struct apply_result *result)
{
    struct reader *reader = request->data;
    (void)result;
    if (err == 0 && reader->reads++ == 0)
        reader->first_applied = reader->consensus->ops->applied_index(reader->consensus);
    reader->stopped = reader->stop;
    if (!reader->stop)
        consensus_read_barrier(reader->consensus, request);
}

/* A follower is asked for reads without a pause, and is then made the leader. */
static void test_reads_wait_for_the_first_entry_and_add_none(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1 << 20);
    unsigned old = raft_cluster_elect(&cluster), next = (old + 1) % RAFT_CLUSTER_NODES;
    struct consensus *leader = raft_node_consensus(cluster.nodes[old].raft);
    struct reader reader = {.request = {.done = on_read, .data = &reader},
                            .consensus = raft_node_consensus(cluster.nodes[next].raft)};
    uint64_t first_entry = raft_cluster_stats(&cluster, old).last_index + 1;
    consensus_read_barrier(reader.consensus, &reader.request);
    assert_int_equal(leader->ops->transfer(leader, next + 1), 0);
    raft_cluster_wait(&cluster, reader.reads >= 100);
    reader.stop = true;
    raft_cluster_wait(&cluster, reader.stopped);
    assert_int_equal(reader.first_applied, first_entry);
    assert_int_equal(raft_cluster_stats(&cluster, next).last_index, first_entry);
    raft_cluster_close(&cluster);
}

static void on_transfer(void *data, int err)
{
    struct raft_cluster *cluster = data;
    assert_int_equal(err, 0);
    cluster->done++;
}

static void test_leadership_transfer(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1 << 20);
    raft_cluster_elect(&cluster);
    raft_cluster_commit(&cluster, 5);
    struct raft_cluster_node *old = raft_cluster_leader(&cluster);
    raft_cluster_wait(&cluster, raft_cluster_in_sync(&cluster));
    raft_node_transfer(old->raft, on_transfer, &cluster);
    raft_cluster_wait(&cluster, cluster.done == 6);
    raft_cluster_wait(&cluster, raft_cluster_in_sync(&cluster));
    assert_false(old->leads);
    raft_cluster_commit(&cluster, 5);
    assert_int_equal(cluster.succeeded, 10);
    raft_cluster_close(&cluster);
}

static void test_empty_directory_needs_bootstrap(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg = {0};
    raft_cluster_open(&cluster, 1 << 20);
    raft_cluster_elect(&cluster);
    raft_cluster_commit(&cluster, 3);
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
    struct tg_errmsg msg = {0};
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
    raft_cluster_elect(&cluster);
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

/* Waits until the queued proposal is on the leader's disk, then lets it notice the loss of quorum. */
static void depose_isolated_leader(struct raft_cluster *cluster, struct raft_cluster_node *leader)
{
    struct consensus *consensus = raft_node_consensus(leader->raft);
    struct raft_core *core = (struct raft_core *)consensus;
    uint64_t last = raft_last_index(&core->raft);
    raft_cluster_wait(cluster,
                      raft_last_index(&core->raft) > last && !raft_guard_is_writing(&core->guard));
    raft_cluster_set_election_timeout(cluster, 100);
    raft_cluster_wait(cluster, !leader->leads);
    assert_int_equal(cluster->unknown, 1);
}

static void test_no_acknowledgement_without_quorum(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1024 * 1024);
    raft_cluster_elect(&cluster);
    raft_cluster_commit(&cluster, 10);
    assert_int_equal(cluster.succeeded, 10);
    struct raft_cluster_node *leader = raft_cluster_leader(&cluster);
    assert_non_null(leader);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (&cluster.nodes[i] != leader)
            raft_cluster_node_close(&cluster, i);
    raft_cluster_propose(&cluster, leader, 10);
    depose_isolated_leader(&cluster, leader);
    raft_cluster_wait(&cluster, cluster.done == 11);
    assert_int_equal(cluster.succeeded, 10);
    raft_cluster_close(&cluster);
}

/* Applies action to the node's files whose names start with prefix. Returns their number. */
static unsigned for_each_file(const struct raft_cluster_node *node, const char *prefix,
                              int (*action)(const char *path))
{
    char path[2 * TEST_PATH_SIZE];
    struct dirent *entry;
    unsigned count = 0;
    DIR *dir = opendir(node->dir);
    assert_non_null(dir);
    while ((entry = readdir(dir)) != NULL)
        if (strncmp(entry->d_name, prefix, strlen(prefix)) == 0) {
            snprintf(path, sizeof path, "%s/%s", node->dir, entry->d_name);
            assert_int_equal(action(path), 0);
            count++;
        }
    closedir(dir);
    return count;
}

static void expect_fatal(struct raft_cluster *cluster, const char *reason)
{
    cluster->expect_fatal = true;
    raft_cluster_wait(cluster, atomic_load(&cluster->fatal) != NULL);
    assert_string_equal(cluster->fatal_reason, reason);
}

/* libraft would continue and leave a gap between its segments. */
static void test_finalize_failure_is_fatal(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    raft_cluster_open(&cluster, 1024);
    raft_cluster_elect(&cluster);
    struct raft_cluster_node *leader = raft_cluster_leader(&cluster);
    assert_true(for_each_file(leader, "open-", unlink) > 0);
    for (unsigned i = 0; i < 100; i++) /* triggers a snapshot, which finalizes the segment */
        raft_cluster_propose(&cluster, leader, i);
    expect_fatal(&cluster, "Raft disk failure: could not finalize log segment");
    raft_cluster_close(&cluster);
}

static int truncate_file(const char *path)
{
    return truncate(path, 16);
}

static void test_truncate_failure_is_fatal(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    struct tg_errmsg msg;
    raft_cluster_open(&cluster, 1024 * 1024);
    raft_cluster_elect(&cluster);
    raft_cluster_commit(&cluster, 10);
    raft_cluster_wait(&cluster, raft_cluster_in_sync(&cluster));
    struct raft_cluster_node *old = raft_cluster_leader(&cluster);
    unsigned gone = (unsigned)(old - cluster.nodes);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (i != gone)
            raft_cluster_node_close(&cluster, i);
    raft_cluster_propose(&cluster, old, 10); /* never replicated, so it is truncated later */
    depose_isolated_leader(&cluster, old);
    raft_cluster_node_close(&cluster, gone);
    for (unsigned i = 0; i < RAFT_CLUSTER_NODES; i++)
        if (i != gone)
            assert_int_equal(raft_cluster_node_open(&cluster, i, &msg), 0);
    raft_cluster_elect(&cluster);
    raft_cluster_commit(&cluster, 1);
    assert_int_equal(raft_cluster_node_open(&cluster, gone, &msg), 0);
    assert_true(for_each_file(old, "0", truncate_file) > 0);
    expect_fatal(&cluster, "Raft disk failure: could not truncate log");
    raft_cluster_close(&cluster);
}

static sem_t released;

static void hang(uv_work_t *work)
{
    (void)work;
    sem_wait(&released);
}

static void on_released(uv_work_t *work, int status)
{
    *(unsigned *)work->data += 1;
    assert_int_equal(status, 0);
}

static void on_closed(void *data)
{
    *(unsigned *)data += 1;
}

/* Blocking the thread pool simulates a hung disk. */
static void test_close_times_out(void **state)
{
    (void)state;
    struct raft_cluster cluster;
    uv_work_t works[HANGING];
    unsigned ended = 0;
    raft_cluster_open(&cluster, 1024 * 1024);
    raft_cluster_node_close(&cluster, 0);
    cluster.options.close_timeout_ms = 50;
    assert_int_equal(raft_cluster_node_open(&cluster, 0, NULL), 0);
    raft_cluster_elect(&cluster); /* gives every node a segment to finalize on close */
    assert_int_equal(sem_init(&released, 0, 0), 0);
    for (int i = 0; i < HANGING; i++) {
        works[i].data = &ended;
        assert_int_equal(uv_queue_work(loop_uv(cluster.loop), &works[i], hang, on_released), 0);
    }
    raft_node_close(cluster.nodes[0].raft, on_closed, &ended);
    cluster.nodes[0].raft = NULL;
    expect_fatal(&cluster, "timed out closing the Raft log; check the disk");
    for (int i = 0; i < HANGING; i++)
        sem_post(&released);
    raft_cluster_wait(&cluster, ended == HANGING + 1);
    raft_cluster_close(&cluster);
    sem_destroy(&released);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_failover_catch_up_and_restart),
        cmocka_unit_test(test_snapshot_that_does_not_decode_keeps_the_log),
        cmocka_unit_test(test_snapshot_after_a_failed_child),
        cmocka_unit_test(test_barrier_and_follower_rejection),
        cmocka_unit_test(test_reads_wait_for_the_first_entry_and_add_none),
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
