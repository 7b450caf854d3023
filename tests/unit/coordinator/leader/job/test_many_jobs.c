/* SPDX-License-Identifier: Apache-2.0 */
/* Up to 5,000 Routine Loads and as many exports on 50 participants. */
#include "coordinator/leader/status/limit_usage.h"
#include "tests/unit/coordinator/leader/job/job_fixture.h"

enum {
    NODES = 50,
    PARTITIONS = 4,
    TICK_MS = 50,
    INTERVAL_MS = 10000,
    TABLES = 5000,
    REQUESTS_MAX = 4096
};

/* Participants that respond in the next tick. */
static struct {
    struct call calls[REQUESTS_MAX];
    unsigned count, most_per_tick;
    int64_t end; /* of every partition */
    unsigned probes, loads, rounds, loads_on[NODES + 1];
} cluster;

static void on_request(struct network *base, struct network_node to, uint16_t type,
                       struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    (void)base, (void)type, (void)timeout_ms;
    TG_CHECK(cluster.count < REQUESTS_MAX);
    struct call *call = &cluster.calls[cluster.count++];
    *call = (struct call){.node = (node_id)to.id, .done = done, .data = data};
    TG_CHECK(msg_task_decode(buf_slice(header), &call->order) == 0);
    buf_close(header);
}

static void respond(struct call *call)
{
    const struct msg_task *order = &call->order;
    struct job_range ranges[PARTITIONS];
    struct msg_task_reply reply = {.outcome = TASK_DONE, .batch.ranges = ranges};

    if (order->action == TASK_PROBE) {
        cluster.probes++;
        for (int32_t i = 0; i < PARTITIONS; i++)
            ranges[reply.batch.range_count++] =
                (struct job_range){.partition = i, .to = cluster.end};
    } else if (order->kind == EXPORT_JOB) {
        cluster.rounds++;
        reply.exported.number = 1;
    } else if (order->action == TASK_LOAD) {
        cluster.loads++;
        cluster.loads_on[call->node]++;
        reply.outcome = TASK_NO_ROWS;
        for (uint32_t i = 0; i < order->cursor_count; i++)
            ranges[reply.batch.range_count++] =
                (struct job_range){.partition = order->cursors[i].partition,
                                   .from = order->cursors[i].offset,
                                   .to = cluster.end};
    }
    coordinator_scene_reply(MSG_TASK, call->done, call->data, 0, &reply);
    msg_task_close(&call->order);
}

static void run_for(unsigned ms)
{
    cluster.probes = cluster.loads = cluster.rounds = 0;
    memset(cluster.loads_on, 0, sizeof cluster.loads_on);
    for (unsigned at = 0; at < ms; at += TICK_MS) {
        fake_clock_advance_ms(&f.scene.clock, TICK_MS);
        daemon_run(f.daemon);
        if (cluster.count > cluster.most_per_tick)
            cluster.most_per_tick = cluster.count;
        while (cluster.count > 0)
            respond(&cluster.calls[--cluster.count]);
        fake_consensus_run(f.scene.fake);
    }
}

static void add_participants(void)
{
    for (node_id node = 4; node <= NODES; node++) {
        struct command command = {
            .type = COMMAND_PARTICIPANT_REGISTER,
            .participant = {.message.new_nonce = node, .feature_level = FEATURE_LEVEL_MAX}};

        snprintf(command.participant.message.node_uuid, UUID_BYTES, "node %u", node);
        assert_int_equal(fake_consensus_do(f.scene.fake, &command).err, 0);
    }
}

/* Tables are slow to create, so a hundred pairs share one. */
static void add_pair(unsigned n)
{
    char text[200];

    snprintf(text, sizeof text, "CREATE TABLE t%u (k INT) DISTRIBUTED BY HASH(k) BUCKETS 1",
             n / 100);
    if (n % 100 == 0)
        sql(text);
    snprintf(text, sizeof text, "CREATE ROUTINE LOAD j%u ON t%u" KAFKA(""), n, n / 100);
    sql(text);
    snprintf(text, sizeof text, "CREATE EXPORT j%u ON t%u TO '/%u'", n, n / 100, n);
    sql(text);
}

static void check_lookups(const struct jobs *jobs)
{
    for (const struct job *job = jobs->list; job < jobs->list + jobs->count; job++) {
        assert_ptr_equal(jobs_find(jobs, job->id), job);
        assert_ptr_equal(jobs_named(jobs, job->kind, job->db, job->name), job);
        assert_null(jobs_named(jobs, BROKER_LOAD, job->db, job->name));
    }
}

static void test_all_jobs_progress_with_bounded_work(void **state)
{
    static struct network network = {.call = on_request};
    const struct jobs *jobs = &coordinator_scene_state(&f.scene)->jobs;

    (void)state;
    f.scene.context.network = &network;
    add_participants();
    for (unsigned pairs = TABLES / 100, had = 0; pairs <= TABLES; had = pairs, pairs *= 10) {
        for (unsigned n = had; n < pairs; n++)
            add_pair(n);
        run_for(INTERVAL_MS / 2);
        assert_int_equal(cluster.rounds, pairs - had);

        run_for(INTERVAL_MS / 2);
        const unsigned probes_per_s = cluster.probes * 2000 / INTERVAL_MS;
        assert_int_equal(cluster.loads + cluster.rounds, 0);
        assert_in_range(probes_per_s, 1, 25 * NODES);

        cluster.end++;
        run_for(600 + pairs * 6 / 5);
        for (const struct job *job = jobs->list; job < jobs->list + jobs->count; job++)
            for (unsigned i = 0; job->kind == ROUTINE_LOAD && i < PARTITIONS; i++)
                assert_int_equal(job->cursors[i].offset, cluster.end);
        for (node_id node = 1; node <= NODES; node++)
            assert_in_range(cluster.loads_on[node], 0, 128); /* job_tasks_max */
        assert_in_range(cluster.most_per_tick, 1, 2500);
        print_message("%u jobs: %u idle probes/s, %u tasks, at most %u requests in a tick\n",
                      jobs->count, probes_per_s, cluster.loads, cluster.most_per_tick);
    }
    uint64_t percent[LIMIT_KINDS] = {0};
    limit_usage_of_cluster(coordinator_scene_state(&f.scene), 0, 0, percent);
    assert_int_equal(percent[LIMIT_jobs], 100 * jobs->count / JOBS_LIMIT);
    expect("SHOW ROUTINE LOAD", "RUNNING");
    expect("SHOW EXPORT", "RUNNING");
    sql("PAUSE ALL ROUTINE LOAD");
    expect("SHOW ROUTINE LOAD FOR j4999", "PAUSED");

    sql("DROP TABLE t48 FORCE");
    run_for(TICK_MS);
    assert_in_range(jobs->ended_count, 0, 4);
    run_for(INTERVAL_MS);
    assert_int_equal(jobs->ended_count, 200);
    check_lookups(jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_all_jobs_progress_with_bounded_work, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
