/* SPDX-License-Identifier: Apache-2.0 */
/* Load jobs from statement to commit, on a fake consensus. The tests play the participants. */
#include "coordinator/leader/job/job_daemon.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "coordinator/leader/archive/txn_rows.h"
#include "coordinator/serve/ops/op.h"
#include "tests/lib/coordinator_scene.h"
#include "tests/lib/memory_archive.h"

#define KAFKA(more) " FROM KAFKA ('kafka_broker_list' = 'k:1', 'kafka_topic' = 'x'" more ")"
#define CREATE      "CREATE ROUTINE LOAD j ON t "
#define ALTER       "ALTER ROUTINE LOAD FOR j "
#define LOAD        "LOAD LABEL l (DATA INFILE ('http://h/a') INTO TABLE t)"

struct call {
    struct msg_task order;
    node_id node;
    rpc_done *done; /* NULL once answered */
    void *data;
    bool taken;
};

static struct {
    struct coordinator_scene scene;
    struct health health;
    struct memory_archive archive;
    struct daemon *daemon;
    struct call calls[256];
    unsigned call_count;
    uint64_t requests;
    const char *user;
    int err;
    char response[8192];
} f;

static void on_task(struct network *base, struct network_node to, uint16_t type, struct buf *header,
                    uint64_t timeout_ms, rpc_done *done, void *data)
{
    (void)base, (void)timeout_ms;
    TG_CHECK(type == MSG_TASK && f.call_count < sizeof f.calls / sizeof f.calls[0]);
    f.calls[f.call_count] = (struct call){.node = (node_id)to.id, .done = done, .data = data};
    TG_CHECK(msg_task_decode(buf_slice(header), &f.calls[f.call_count++].order) == 0);
    buf_close(header);
}

static int setup(void **state)
{
    static struct network network = {.call = on_task};

    (void)state;
    memset(&f, 0, sizeof f);
    f.user = "root";
    coordinator_scene_open(&f.scene);
    memory_archive_init(&f.archive);
    health_init(&f.health, UINT32_MAX, clock_monotonic_ms(&f.scene.clock.clock));
    f.scene.context.network = &network;
    f.scene.context.health = &f.health;
    f.daemon = daemon_open(&job_daemon, &f.scene.context);
    return 0;
}

static int teardown(void **state)
{
    struct buf snapshot = BUF_INIT;
    struct state restored;

    (void)state;
    state_encode(coordinator_scene_state(&f.scene), &snapshot);
    state_init(&restored);
    assert_int_equal(state_decode(&restored, buf_slice(&snapshot), NULL), 0);
    assert_int_equal(restored.jobs.count, coordinator_scene_state(&f.scene)->jobs.count);
    state_builder_check(&restored);
    state_close(&restored);
    buf_close(&snapshot);
    daemon_close(f.daemon);
    for (struct call *call = f.calls; call < f.calls + f.call_count; call++) {
        if (call->done != NULL)
            coordinator_scene_reply(MSG_TASK, call->done, call->data, TG_CANCELED, NULL);
        msg_task_close(&call->order);
    }
    memory_archive_close(&f.archive);
    health_close(&f.health);
    coordinator_scene_close(&f.scene);
    return 0;
}

/* Keeps the response without quotes and escapes. */
static void on_response(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    struct msg_query_reply reply = {0};
    size_t len = 0;

    (void)data;
    f.err = err;
    TG_CHECK(err != 0 || msg_query_reply_decode(header, &reply) == 0);
    for (const char *c = err != 0 ? error->text : buf_cstr(&reply.data); *c != 0; c++)
        if (*c != '"' && *c != '\\' && len + 1 < sizeof f.response)
            f.response[len++] = *c;
    f.response[len] = 0;
    msg_query_reply_close(&reply);
}

static void expect(const char *statement, const char *part)
{
    struct op_context context = {.consensus = f.scene.consensus,
                                 .health = &f.health,
                                 .clock = &f.scene.clock.clock,
                                 .archive = &f.archive.store,
                                 .jobs = &f.daemon};
    struct msg_query message = {.kind = QUERY_STATEMENT, .db = "d", .request_lo = ++f.requests};

    strcpy(message.user, f.user);
    buf_append_str(&message.text, statement);
    op_run(&context, &message, on_response, NULL);
    msg_query_close(&message);
    do
        fake_consensus_run(f.scene.fake);
    while (memory_archive_run(&f.archive, 0));
    if (strstr(f.response, part) == NULL || strstr(f.response, "hunter2") != NULL)
        fail_msg("%s: expected %s in %s", statement, part,
                 f.response + (f.err == 0 ? strcspn(f.response, "]") : 0));
}

static void sql(const char *statement)
{
    expect(statement, "exec_status");
}

static void run(void)
{
    do
        daemon_run(f.daemon);
    while (fake_consensus_run(f.scene.fake) > 0);
}

/* Waits for the newest such request that no test has seen. */
static struct call *take(enum task_action action)
{
    for (int round = 0; round < 10; round++) {
        run();
        for (unsigned i = f.call_count; i-- > 0;)
            if (f.calls[i].order.action == action && !f.calls[i].taken) {
                f.calls[i].taken = true;
                return &f.calls[i];
            }
        fake_clock_advance_ms(&f.scene.clock, 2000);
    }
    TG_NOT_REACHED();
}

static void answer(struct call *call, struct msg_task_reply reply)
{
    coordinator_scene_reply(MSG_TASK, call->done, call->data, 0, &reply);
    call->done = NULL;
    run();
}

static const struct msg_task *probe(uint32_t partitions)
{
    struct job_range ranges[] = {{.partition = 0, .to = 100}, {.partition = 1, .to = 7}};
    struct call *call = take(TASK_PROBE);

    answer(call, (struct msg_task_reply){.outcome = TASK_DONE,
                                         .batch = {.range_count = partitions, .ranges = ranges}});
    return &call->order;
}

static struct call *start_routine(const char *statement)
{
    sql(statement);
    probe(1);
    return take(TASK_LOAD);
}

static void list(uint32_t count)
{
    static char url[] = "u";
    struct job_object objects[7];

    for (uint32_t i = 0; i < count; i++)
        objects[i] = (struct job_object){.url = url, .bytes = 100};
    answer(take(TASK_PROBE), (struct msg_task_reply){
                                 .outcome = TASK_DONE, .object_count = count, .objects = objects});
}

/* Does the load of a task, which for a Routine Load reads up to `to`. Returns the result of its report. */
static int load(const struct call *call, int64_t to, uint64_t filtered, uint8_t sealed)
{
    const struct msg_task *order = &call->order;
    const struct request_key key = {
        1, coordinator_scene_state(&f.scene)->participants.list[0].epoch, ++f.requests};
    struct command command = {.type = COMMAND_TXN_BEGIN,
                              .begin = {.key = key, .db = "d", .table = "t"}};

    snprintf(command.begin.label, LABEL_BYTES, "task%lu", f.requests);
    strcpy(command.begin.user, order->owner);
    if (order->kind == BROKER_LOAD)
        command = (struct command){
            .type = COMMAND_LOAD_START,
            .load_start = {.key = key, .txn = order->txn, .db = "d", .table = "t"}};
    struct apply_result result = fake_consensus_do(f.scene.fake, &command);
    if (result.err != 0)
        return result.err;
    struct job_range range = {.from = order->cursor_count > 0 ? order->cursors[0].offset : 0,
                              .to = to};
    command = (struct command){.type = COMMAND_LOAD_DONE, .load_done.auto_used = 0};
    coordinator_scene_done(&f.scene, 1, key.request, result.txn, result.rowset,
                           order->kind == BROKER_LOAD ? LOAD_FINISH_NONE : LOAD_FINISH_COMMIT,
                           sealed, &command.load_done.message);
    if (order->kind == ROUTINE_LOAD)
        command.load_done.batch = (struct job_batch){
            .job = order->job,
            .generation = order->generation,
            .range_count = 1,
            .ranges = &range,
            .counts = {.loaded = (uint64_t)(to - range.from) - filtered, .filtered = filtered}};
    result = fake_consensus_do(f.scene.fake, &command);
    msg_load_done_close(&command.load_done.message);
    return result.err;
}

static void complete(struct call *call, int64_t to, uint64_t filtered)
{
    assert_int_equal(load(call, to, filtered, 7), 0);
    answer(call,
           (struct msg_task_reply){.outcome = TASK_DONE,
                                   .loads = 1,
                                   .batch.counts = {.loaded = 9,
                                                    .filtered = filtered,
                                                    .changed = 2,
                                                    .bytes = 100 * call->order.object_count}});
}

static version_t versions(void)
{
    return coordinator_scene_table(&f.scene, "t")->committed;
}

static void change_leader(void)
{
    fake_consensus_set_leader(f.scene.fake, false);
    daemon_reset(f.daemon);
    fake_consensus_set_leader(f.scene.fake, true);
}

static int finish_txn(enum command_type type, txn_id txn)
{
    return fake_consensus_do(
               f.scene.fake,
               &(struct command){.type = type, .finish = {.txn = txn, .key.request = ++f.requests}})
        .err;
}

/* ---- Routine Load ---- */

static void test_offsets_move_only_with_a_commit(void **state)
{
    (void)state;
    struct call *task = start_routine(CREATE KAFKA(""));
    assert_int_equal(load(task, 50, 0, 1), TG_QUORUM);
    struct job_range read = {.to = 50};
    answer(task, (struct msg_task_reply){.outcome = TASK_RETRY,
                                         .error = "no quorum",
                                         .batch = {.range_count = 1, .ranges = &read}});
    expect("SHOW ROUTINE LOAD", "no quorum");
    struct call *retry = take(TASK_LOAD);
    assert_int_equal(retry->order.cursors[0].offset, 0);
    assert_int_not_equal(retry->node, task->node);
    assert_int_equal(load(retry, 60, 0, 7), 0);
    answer(retry, (struct msg_task_reply){.outcome = TASK_RETRY, .error = "outcome unknown"});
    expect("SHOW ROUTINE LOAD", "{0:59},{0:40}");
    complete(take(TASK_LOAD), 100, 0);
    expect("SHOW ROUTINE LOAD", "loadedRows:100,");
    expect("SHOW ROUTINE LOAD", "{0:99},{0:0},,,,root");
}

static void test_task_of_an_old_leader(void **state)
{
    (void)state;
    const struct call *old = start_routine(CREATE KAFKA(""));
    change_leader();
    assert_int_equal(take(TASK_STOP)->order.id, old->order.id);
    complete(take(TASK_LOAD), 30, 0);
    assert_int_equal(load(old, 50, 0, 7), TG_STALE);
    assert_int_equal(versions(), 1);
}

static void test_hung_task_is_replaced(void **state)
{
    (void)state;
    struct call *hung = start_routine(CREATE KAFKA(""));
    fake_clock_advance_ms(&f.scene.clock, 3600 * 1000);
    answer(hung, (struct msg_task_reply){.outcome = TASK_RUNNING});
    expect("SHOW ROUTINE LOAD", "did not end in time");
    assert_int_not_equal(take(TASK_LOAD)->node, hung->node);
}

static void test_statements_fence_tasks(void **state)
{
    (void)state;
    struct call *old = start_routine(CREATE KAFKA(""));
    expect(ALTER "WHERE k > 1", "PAUSED");
    sql("PAUSE ROUTINE LOAD FOR d.j");
    assert_int_equal(load(old, 50, 0, 7), TG_STALE);
    sql(ALTER "WHERE k > 1");
    sql("RESUME ALL ROUTINE LOAD");
    assert_int_equal(load(old, 50, 0, 7), TG_STALE);
    answer(old, (struct msg_task_reply){.outcome = TASK_FAILED});
    const struct call *task = take(TASK_LOAD);
    assert_string_equal(properties_get(&task->order.target.headers, "where"), "k > 1");
    sql("STOP ROUTINE LOAD FOR j");
    f.requests--; /* a retry */
    sql("STOP ROUTINE LOAD FOR j");
    expect("RESUME ROUTINE LOAD FOR j", "no operable");
    expect("SHOW ROUTINE LOAD", "data:[]");
    expect("SHOW ALL ROUTINE LOAD", "stopped by user 'root'");
    start_routine(CREATE KAFKA(""));
    expect(CREATE KAFKA(""), "already used");
    assert_int_equal(load(task, 50, 0, 7), TG_STALE);
    assert_int_equal(versions(), 0);
}

static void test_error_limits_span_tasks(void **state)
{
    (void)state;
    static char url[] = "http://errors";
    complete(start_routine(CREATE "PROPERTIES ('max_error_number' = '3')" KAFKA("")), 10, 2);
    struct call *task = take(TASK_LOAD);
    assert_int_equal(load(task, 20, 2, 7), TG_DATA_QUALITY);
    struct job_range range = {.from = 10, .to = 12};
    const struct msg_task_reply only_bad_rows = {
        .outcome = TASK_NO_ROWS,
        .batch = {.range_count = 1, .ranges = &range, .counts.filtered = 2, .error_url = url}};
    answer(task, only_bad_rows);
    expect("SHOW ROUTINE LOAD", "{0:9},{},[DATA_QUALITY_ERROR]too many filtered rows: 4 of 12");
    expect("SHOW ROUTINE LOAD", url);
    struct buf metrics = BUF_INIT;
    job_daemon_print_metrics(f.daemon, &metrics);
    assert_non_null(strstr(buf_cstr(&metrics), "name=\"j\"} 1\n# HELP tidegate_broker_loads"));
    buf_close(&metrics);
    sql("RESUME ROUTINE LOAD FOR j");
    answer(take(TASK_LOAD), only_bad_rows);
    expect("SHOW ROUTINE LOAD", "{0:11}");
    assert_int_equal(versions(), 1);
}

static void test_partitions_and_offsets(void **state)
{
    (void)state;
    sql(CREATE "PROPERTIES ('timezone' = '+01:00')" KAFKA(
        ", 'property.kafka_default_offsets' = '1970-01-01 01:00:05'"));
    expect("SHOW ROUTINE LOAD", "NEED_SCHEDULE");
    assert_int_equal(probe(1)->start.time_ms, 5000);
    complete(take(TASK_LOAD), 10, 0);
    assert_int_equal(probe(2)->start.offset, JOB_OFFSET_BEGINNING);
    expect("SHOW ROUTINE LOAD", "{0:9,1:OFFSET_ZERO}");

    const uint64_t seq = coordinator_scene_state(&f.scene)->seq;
    probe(2);
    answer(take(TASK_LOAD), (struct msg_task_reply){.outcome = TASK_NO_ROWS});
    assert_int_equal(coordinator_scene_state(&f.scene)->seq, seq); /* idle jobs log nothing */

    probe(1);
    expect("SHOW ROUTINE LOAD", "the topic has no partition 1");
    expect(ALTER KAFKA(", 'kafka_partitions' = '1'"), "give both");
    sql(ALTER KAFKA(", 'kafka_partitions' = '1', 'kafka_offsets' = '5'"));
    expect("SHOW ROUTINE LOAD", "{0:9,1:4}");
    sql(ALTER "FROM KAFKA ('kafka_topic' = 'y', 'kafka_partitions' = '1', 'kafka_offsets' = "
              "'OFFSET_END')");
    expect(ALTER KAFKA(""), "give both again");
    expect(ALTER KAFKA(", 'kafka_partitions' = '1'"), "give both again");
    sql("RESUME ROUTINE LOAD FOR j");
    probe(2);
    expect("SHOW ROUTINE LOAD", "{1:OFFSET_ZERO}");
}

static void test_occ_table_has_one_task(void **state)
{
    (void)state;
    sql("CREATE TABLE o (k INT) PROPERTIES ('concurrency' = 'occ')");
    sql("CREATE ROUTINE LOAD j ON o PROPERTIES ('desired_concurrent_number' = '2')" KAFKA(""));
    probe(2);
    assert_int_equal(take(TASK_LOAD)->order.cursor_count, 2);
}

static void test_jobs_follow_their_table(void **state)
{
    (void)state;
    sql(CREATE KAFKA(""));
    sql("ALTER TABLE t RENAME u");
    assert_string_equal(probe(1)->target.name, "u");
    sql("PAUSE ALL ROUTINE LOAD");
    sql("DROP TABLE u");
    sql("CREATE TABLE t (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1");
    run();
    expect("SHOW ALL ROUTINE LOAD", "CANCELLED");
    sql(LOAD);
    sql("DROP DATABASE d FORCE");
    run();
    assert_int_equal(coordinator_scene_state(&f.scene)->jobs.count, 0);
}

static void test_grants_and_secrets(void **state)
{
    (void)state;
    sql("CREATE USER ann IDENTIFIED BY 'a'");
    sql("CREATE USER bob IDENTIFIED BY 'b'");
    sql("GRANT LOAD_PRIV ON d.t TO ann");
    sql("GRANT LOAD_PRIV ON d.other TO bob");
    f.user = "ann";
    const struct call *task = start_routine(CREATE KAFKA(
        ", 'property.security.protocol' = 'sasl_plaintext', 'property.sasl.mechanism' = 'PLAIN', "
        "'property.sasl.username' = 'a', 'property.sasl.password' = 'hunter2'"));
    expect("SHOW ROUTINE LOAD", "sasl.password:******");
    f.user = "bob";
    expect("SHOW ROUTINE LOAD", "data:[]");
    expect("STOP ROUTINE LOAD FOR j", "no operable");
    expect(LOAD, "Access denied");
    f.user = "root";
    sql("GRANT LOAD_PRIV ON d.t TO bob");
    sql("REVOKE LOAD_PRIV ON d.t FROM ann");
    assert_int_equal(load(task, 10, 0, 7), TG_REFUSED);
    run();
    expect("SHOW ROUTINE LOAD", "owner 'ann' needs LOAD_PRIV");
    f.user = "bob";
    expect("SHOW ROUTINE LOAD", "(needs SELECT_PRIV)");
    expect(ALTER "FROM KAFKA ('kafka_broker_list' = 'bob:1')", "Access denied");
    sql("STOP ROUTINE LOAD FOR j");
    assert_int_equal(coordinator_scene_state(&f.scene)->jobs.ended[0].source.count, 4);
}

/* ---- Broker Load ---- */

static void test_broker_load_commits_once_all_tasks_are_done(void **state)
{
    (void)state;
    sql(LOAD " PROPERTIES ('max_filter_ratio' = '0.1')");
    expect("SHOW LOAD", "l,PENDING,0%");
    list(7);
    struct call *tasks[3];
    for (int i = 0; i < 3; i++)
        tasks[i] = take(TASK_LOAD);
    assert_int_equal(1 << tasks[0]->node | 1 << tasks[1]->node | 1 << tasks[2]->node, 14);
    complete(tasks[0], 0, 3);
    complete(tasks[1], 0, 0);
    expect("SHOW LOAD", "l,LOADING,71%");
    expect("SHOW LOAD", "ChangedValues:4");
    assert_int_equal(finish_txn(COMMAND_TXN_COMMIT, tasks[0]->order.txn), TG_TXN_STATE);
    assert_int_equal(finish_txn(COMMAND_TXN_PRECOMMIT, tasks[0]->order.txn), TG_TXN_STATE);
    complete(tasks[2], 0, 0);
    assert_int_equal(versions(), 1);
    expect("SHOW LOAD", "l,LOADING,100%"); /* not visible yet */
    expect("SHOW LOAD", "ScannedRows:30,LoadBytes:700,FileNumber:7");
    expect("SHOW LOAD", "ChangedValues:6");
    expect("CANCEL LOAD WHERE LABEL = 'l'", "no uncompleted job");
    expect(LOAD, "has already been used");
}

static void test_late_task_spoils_the_attempt(void **state)
{
    (void)state;
    sql(LOAD);
    list(1);
    const struct call *old = take(TASK_LOAD);
    change_leader();
    list(1);
    assert_int_equal(load(old, 0, 0, 7), 0);
    complete(take(TASK_LOAD), 0, 0);
    assert_int_equal(versions(), 0);
    list(1);
    assert_int_equal(load(old, 0, 0, 7), TG_TXN_ABORTED);
    complete(take(TASK_LOAD), 0, 0);
    assert_int_equal(versions(), 1);
}

static void expect_last_cancelled(const char *part)
{
    expect("SHOW LOAD FROM d WHERE LABEL LIKE 'l%' AND STATE = 'cancelled'", part);
    const char *row = f.response;
    while (strstr(row, "],[") != NULL)
        row = strstr(row, "],[") + 1;
    assert_non_null(strstr(row, part));
}

/* Starts two tasks. The load of one fails, and the other reports the consequence first. Returns the
 * task that has not reported yet. */
static struct call *fail_one_of_two_tasks(void)
{
    sql(LOAD);
    list(2);
    struct call *failed = take(TASK_LOAD), *other = take(TASK_LOAD);
    assert_int_not_equal(load(failed, 0, 0, 0), 0); /* no replica sealed, so the load stays open */
    const struct txn *txn =
        txn_table_find(&coordinator_scene_state(&f.scene)->txns, failed->order.txn);
    const struct command fail = {
        .type = COMMAND_LOAD_FAILED,
        .load_failed = {.key = txn->loads[0].key, .txn = txn->id, .rowset = txn->loads[0].rowset}};
    assert_int_equal(fake_consensus_do(f.scene.fake, &fail).err, TG_TXN_ABORTED);
    assert_int_equal(load(other, 0, 0, 7), TG_TXN_STATE);
    answer(other, (struct msg_task_reply){.outcome = TASK_RETRY, .error = "a load has failed"});
    return failed;
}

static const struct msg_task_reply CHANGED = {.outcome = TASK_FAILED, .error = "object changed"};

static void test_permanent_failure_reported_after_another_task(void **state)
{
    (void)state;
    answer(fail_one_of_two_tasks(), CHANGED);
    expect("SHOW LOAD", "l,CANCELLED");
    expect("SHOW LOAD", "object changed");
}

static void test_permanent_failure_reported_after_the_abort(void **state)
{
    (void)state;
    sql(LOAD);
    list(1);
    struct call *task = take(TASK_LOAD);
    const struct command abort = {.type = COMMAND_TXN_ABORT, .finish.txn = task->order.txn};
    assert_int_equal(fake_consensus_do(f.scene.fake, &abort).err, 0);
    run();
    answer(task, CHANGED);
    expect("SHOW LOAD", "l,CANCELLED");
}

static void test_permanent_failure_is_proposed_again(void **state)
{
    (void)state;
    struct call *task = fail_one_of_two_tasks();
    fake_consensus_set_disk_full(f.scene.fake, true);
    coordinator_scene_reply(MSG_TASK, task->done, task->data, 0, &CHANGED);
    task->done = NULL;
    fake_consensus_set_disk_full(f.scene.fake, false);
    run();
    expect("SHOW LOAD", "l,CANCELLED");
}

static void test_silent_task_does_not_prevent_a_retry(void **state)
{
    (void)state;
    fail_one_of_two_tasks();
    assert_int_equal(take(TASK_PROBE)->order.generation, 2);
}

static void test_broker_load_fails_clearly(void **state)
{
    (void)state;
    sql(LOAD);
    for (int i = 0; i < JOB_ATTEMPTS_MAX; i++)
        answer(take(TASK_PROBE),
               (struct msg_task_reply){.outcome = TASK_RETRY, .error = "refused"});
    expect_last_cancelled("attempt 20 of 20 failed");
    sql(LOAD " PROPERTIES ('max_filter_ratio' = '0.1')");
    list(1);
    complete(take(TASK_LOAD), 0, 2);
    expect_last_cancelled("too many filtered rows: 2 of 11");
    sql(LOAD " PROPERTIES ('timeout' = '5')");
    fake_clock_advance_ms(&f.scene.clock, 5000);
    run();
    expect_last_cancelled("timed out after 5 s");
    sql(LOAD);
    assert_int_equal(finish_txn(COMMAND_TXN_ABORT, take(TASK_PROBE)->order.txn), 0);
    expect(LOAD, "has already been used");
    run();
    expect_last_cancelled("a client aborted");
    sql(LOAD);
    list(1);
    struct call *task = take(TASK_LOAD);
    assert_int_equal(load(task, 0, 0, 7), 0);
    sql("CANCEL LOAD FROM d WHERE LABEL = 'l'");
    answer(task, (struct msg_task_reply){.outcome = TASK_DONE, .loads = 1});
    expect_last_cancelled("USER_CANCEL");
    assert_int_equal(versions(), 0);
    assert_int_equal(coordinator_scene_state(&f.scene)->txns.open.count, 0);
}

static void on_archived(void *data, int err, const char *error, struct slice rows)
{
    const struct txn_table *txns = &coordinator_scene_state(&f.scene)->txns;
    const struct command evict = {.type = COMMAND_TXN_EVICT, .evict.until = txns->evicted + 1};

    (void)data, (void)err, (void)error, (void)rows;
    assert_int_equal(fake_consensus_do(f.scene.fake, &evict).err, 0);
}

static void archive_txn(void)
{
    const struct txn *txn = coordinator_scene_state(&f.scene)->txns.finished.first;
    struct buf rows = BUF_INIT;

    txn_rows_encode(&txn, 1, &rows);
    f.archive.store.ops->put(&f.archive.store, buf_slice(&rows), on_archived, NULL);
    memory_archive_run(&f.archive, 0);
    buf_close(&rows);
}

static void test_archived_labels(void **state)
{
    (void)state;
    sql(LOAD);
    sql("CANCEL LOAD WHERE LABEL = 'l'");
    archive_txn();
    sql(LOAD);
    list(1);
    struct call *task = take(TASK_LOAD);
    complete(task, 0, 0);
    uint8_t confirmed[] = {7, 7};
    struct visible_txn visible = {
        .txn = task->order.txn, .tablet_count = 2, .confirmed = confirmed};
    fake_consensus_do(f.scene.fake,
                      &(struct command){.type = COMMAND_TXN_VISIBLE, .visible = {1, &visible}});
    archive_txn();
    expect("SHOW LOAD", "l,FINISHED,100%");
    expect(LOAD, "has already been used");
}

/* ---- Statements ---- */

static void test_clauses_become_headers(void **state)
{
    (void)state;
    static const char *const headers[][2] = {{"merge_type", "MERGE"},
                                             {"partitions", "p1,p2"},
                                             {"column_separator", "\\x01"},
                                             {"line_delimiter", "\r\n"},
                                             {"format", "CSV"},
                                             {"compress_type", "gz"},
                                             {"columns", "`a`,`b c`,`k`=if(a >= 1, ')', 2)"},
                                             {"columns_from_path", "`v`"},
                                             {"where", "k IN (1, 2)"},
                                             {"delete", "a = 1"},
                                             {"function_column.sequence_col", "a"},
                                             {"skip_lines", "1"},
                                             {"timezone", "UTC"},
                                             {"strict_mode", "true"}};
    sql("LOAD LABEL d.l (MERGE DATA INFILE ('http://h/a', 'http://h/b') INTO TABLE t PARTITION "
        "(p1, p2) COLUMNS TERMINATED BY '\\x01' LINES TERMINATED BY '\\r\\n' FORMAT AS CSV "
        "COMPRESS_TYPE AS 'gz' (a, `b c`) COLUMNS FROM PATH AS (v) SET (k = if(a >= 1, ')', 2)) "
        "WHERE k IN (1, 2) -- why\n DELETE ON a = 1 ORDER BY a PROPERTIES ('skip_lines' = '1'), "
        "DATA INFILE ('http://h/c') NEGATIVE INTO TABLE t) WITH HTTP PROPERTIES ('Strict_Mode' = "
        "'true') COMMENT 'c';");
    const struct job_target *target = &take(TASK_PROBE)->order.target;
    assert_int_equal(target->headers.count, sizeof headers / sizeof headers[0]);
    for (uint32_t i = 0; i < target->headers.count; i++)
        assert_string_equal(properties_get(&target->headers, headers[i][0]), headers[i][1]);
}

static void test_invalid_statements(void **state)
{
    (void)state;
    expect(CREATE "WHERE k >" KAFKA(""), "in the preceding expression");
    expect(CREATE "WHERE k > 1, WHERE k < 5" KAFKA(""), "given twice");
    expect(CREATE "PRECEDING FILTER k > 1" KAFKA(""), "PRECEDING FILTER is not supported");
    expect(CREATE "PROPERTIES ('overwrite' = 'true')" KAFKA(""), "unknown property 'overwrite'");
    expect(CREATE "PROPERTIES ('max_batch_rows' = '0')" KAFKA(""), "must be a number from 1");
    expect(CREATE "PROPERTIES ('max_filter_ratio' = 'nan')" KAFKA(""), "from 0 to 1");
    expect(CREATE "PROPERTIES ('strip_outer_array' = 'yes')" KAFKA(""), "true or false");
    expect(CREATE KAFKA(", 'kafka_partitions' = '0,1', 'kafka_offsets' = '1'"),
           "one offset for each");
    expect(CREATE KAFKA(", 'kafka_offsets' = '1'"), "one offset for each");
    expect(CREATE KAFKA(", 'kafka_default_offsets' = '-1'"), "an offset must be");
    expect(CREATE KAFKA(", 'property.sasl.password' 'hunter2'"), "expected '='");
    expect("CREATE ROUTINE LOAD j ON u" KAFKA(""), "Unknown table 'u'");
    expect("LOAD LABEL l (DATA INFILE ('http://h/a') INTO TABLE t FORMAT AS 'orc')",
           "format 'orc' is not supported");
    expect(CREATE KAFKA(", 'kafka_partitions' = '0,1,1'"), "lists 1 twice");
    expect(CREATE KAFKA(", 'kafka_partitions' = '1024'"), "from 0 to 1023");
    expect("SHOW CREATE ROUTINE LOAD FOR j", "ROUTINE LOAD is not supported");
    expect("SHOW LOAD LIMIT 1", "finish the upgrade"); /* as 0.2.0 forwards it */
    expect("SHOW LOAD WARNINGS", "WARNINGS is not supported");
    expect(LOAD " WITH HDFS ()", "HDFS is not supported");
    expect("CANCEL LOAD WHERE LABEL = ''", "expected a job name");
}

static void test_lists_are_bounded(void **state)
{
    (void)state;
    for (int i = 0; i <= JOBS_KEPT; i++) {
        sql(CREATE KAFKA(""));
        sql("STOP ROUTINE LOAD FOR j");
    }
    assert_int_equal(coordinator_scene_state(&f.scene)->jobs.ended_count, JOBS_KEPT);
    for (int i = 0; i <= BROKER_JOBS_LIMIT; i++) {
        char text[128];
        snprintf(text, sizeof text, "LOAD LABEL l%d (DATA INFILE ('http://h/a') INTO TABLE t)", i);
        expect(text, i < BROKER_JOBS_LIMIT ? "exec_status" : "already has 256 Broker Loads");
    }
    run();
    assert_int_equal(f.call_count, 8);

    sql("CREATE USER ann IDENTIFIED BY 'a'");
    sql("GRANT LOAD_PRIV ON d.t TO ann");
    f.user = "ann";
    ((struct state *)coordinator_scene_state(&f.scene))->feature_level = 1;
    expect(LOAD, "already has 256 load jobs");
    ((struct state *)coordinator_scene_state(&f.scene))->feature_level = 2;
    for (int i = 0; i <= 16; i++) {
        char text[128];
        snprintf(text, sizeof text, "LOAD LABEL a%d (DATA INFILE ('http://h/a') INTO TABLE t)", i);
        expect(text, i < 16 ? "exec_status" : "already has 272 load jobs");
    }
    f.user = "root";
    expect(LOAD, "already has 272 load jobs");
    sql("CANCEL LOAD WHERE STATE = 'PENDING'");
}

static void test_a_name_cannot_add_an_assignment(void **state)
{
    (void)state;
    sql("LOAD LABEL l (DATA INFILE ('http://h/a') INTO TABLE t (k, `x``,``y`, `a``=1,``b`))");
    list(1);
    assert_string_equal(properties_get(&take(TASK_LOAD)->order.target.headers, "columns"),
                        "`k`,`x``,``y`,`a``=1,``b`");
}

static void test_schema_change_stops_jobs_that_would_lose_values(void **state)
{
    static const char RENAME[] = "RENAME COLUMN v w", ADD[] = "ADD COLUMN c INT";
    static const struct {
        const char *clauses, *change;
        bool stops;
    } cases[] = {
        {"PROPERTIES ('format' = 'json')", RENAME, true},
        {"PROPERTIES ('format' = 'json')", "DROP COLUMN v, ADD COLUMN v INT", false},
        {"COLUMNS (k, V)", RENAME, true},
        {"COLUMNS (k, x, v = x)", RENAME, true},
        {"COLUMNS (k, v, w = v)", RENAME, false},
        {"COLUMNS (k, val, n)", RENAME, false},
        {"COLUMNS (k, v)", ADD, false},
        {"", RENAME, false},
        {"", ADD, true},
        {"", "DROP COLUMN v, ADD COLUMN v INT", true},
        {"PROPERTIES ('format' = 'json', 'jsonpaths' = '[\"$.a\"]')", ADD, false},
        {"PROPERTIES ('format' = 'json', 'jsonpaths' = '[\"$.a\"]')", "DROP COLUMN v", true},
    };
    struct state *s = (struct state *)coordinator_scene_state(&f.scene);
    char text[256];

    (void)state;
    for (unsigned i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        snprintf(text, sizeof text, "CREATE TABLE t%u (k INT, v INT, n INT) DUPLICATE KEY(k)", i);
        sql(text);
        snprintf(text, sizeof text, "CREATE ROUTINE LOAD j ON t%u %s" KAFKA(""), i,
                 cases[i].clauses);
        sql(text);
        snprintf(text, sizeof text, "ALTER TABLE t%u %s", i, cases[i].change);
        sql(text);
        if ((s->jobs.list[0].state == JOB_PAUSED) != cases[i].stops)
            fail_msg("%s; %s", cases[i].clauses, text);
        if (cases[i].stops) {
            expect("RESUME ROUTINE LOAD FOR j", "would lose values");
            sql(ALTER "COLUMNS (k, v, w = v)");
            sql("RESUME ROUTINE LOAD FOR j");
        }
        sql("STOP ROUTINE LOAD FOR j");
    }
    sql(LOAD);
    sql("ALTER TABLE t ADD COLUMN c INT");
    run();
    assert_int_equal(s->jobs.count, 0);
    expect("SHOW LOAD", "would lose values");
}

static void test_dropped_owner_ends_broker_loads(void **state)
{
    struct state *s = (struct state *)coordinator_scene_state(&f.scene);

    (void)state;
    sql("CREATE USER ann IDENTIFIED BY 'a'");
    sql("GRANT LOAD_PRIV ON d.t TO ann");
    f.user = "ann";
    sql(LOAD);
    f.user = "root";
    sql("DROP USER ann");
    run();
    assert_int_equal(s->jobs.count, 0);
    expect("SHOW LOAD", "owner 'ann' was dropped");
}

/* ---- Exports ---- */

#define EXPORT(location) "CREATE EXPORT e ON t TO '" location "' "
#define KEYS             "'s3.access_key' = 'a', 's3.secret_key' = 'hunter2'"

static const struct table_retention *retention(void)
{
    return &coordinator_scene_table(&f.scene, "t")->retention;
}

static void commit_version(void)
{
    char label[LABEL_BYTES];

    snprintf(label, sizeof label, "v%lu", ++f.requests);
    coordinator_scene_load(&f.scene, f.requests, label, LOAD_FINISH_COMMIT);
}

static struct call *start_export(void)
{
    coordinator_scene_commit_visibly(&f.scene);
    sql(EXPORT("s3://b/t/") "PROPERTIES ('interval' = '10', " KEYS ")");
    return take(TASK_LOAD);
}

static void end_round(struct call *call, uint64_t number, version_t version)
{
    answer(call, (struct msg_task_reply){
                     .outcome = TASK_DONE,
                     .exported = {.number = number, .version = version, .bytes_written = 100}});
}

/* The number of requests that the leader sends at the end of that time. */
static unsigned calls_after(uint64_t ms)
{
    const unsigned before = f.call_count;

    fake_clock_advance_ms(&f.scene.clock, ms);
    run();
    return f.call_count - before;
}

static int advance(const struct call *call, uint64_t number, version_t version)
{
    const struct command command = {
        .type = COMMAND_EXPORT_ADVANCE,
        .job_step = {.batch = {.job = call->order.job, .generation = call->order.generation},
                     .exported = {.number = number, .version = version}}};

    return fake_consensus_do(f.scene.fake, &command).err;
}

static void test_export_rounds_are_scheduled(void **state)
{
    (void)state;
    struct call *call = start_export();
    assert_string_equal(call->order.lake.location, "s3://b/t");
    end_round(call, 1, 0);
    commit_version();
    assert_int_equal(calls_after(9000), 0);
    expect("SHOW EXPORT", "RUNNING,s3://b/t,0,1,8,1,");
    assert_int_equal(calls_after(1000), 1);

    call = take(TASK_LOAD);
    assert_int_equal(call->order.lake.progress.number, 1);
    commit_version();
    fake_clock_advance_ms(&f.scene.clock, 5000);
    end_round(call, 2, 1);
    assert_int_equal(retention()->holds[0].version, 1);
    expect("SHOW TIMELINE FROM t ACTION 'export'", "[[1,export,COMPLETED");
    assert_int_equal(calls_after(9000), 0); /* it rests, but postpones 10 of the 20 s */
    assert_int_equal(calls_after(1000), 1);
    call = take(TASK_LOAD);
    fake_clock_advance_ms(&f.scene.clock, 5000);
    answer(call, (struct msg_task_reply){.outcome = TASK_DONE, .due_in_ms = 1});
    assert_int_equal(calls_after(19000), 0); /* it cannot postpone more */
    assert_int_equal(calls_after(1000), 1);
    end_round(take(TASK_LOAD), 3, 2);
    assert_int_equal(calls_after(100000), 0); /* nothing has changed */
    expect("SHOW EXPORT", "s3://b/t,2,2,0,3,0,0,0,0,300,");

    expect("CREATE SAVEPOINT s ON t", "[[s,2,");
    call = take(TASK_LOAD);
    assert_string_equal(call->order.tags[0].name, "s");
    answer(call, (struct msg_task_reply){.outcome = TASK_RETRY, .error = "slow down"});
    expect("SHOW EXPORT", "slow down");
    answer(take(TASK_LOAD), (struct msg_task_reply){.outcome = TASK_DONE, .due_in_ms = 60000});
    assert_int_equal(calls_after(59000), 0);
    assert_int_equal(calls_after(1000), 1); /* a snapshot expires */
}

static void test_export_is_fenced(void **state)
{
    (void)state;
    const struct call *old = start_export();
    commit_version();
    commit_version();
    sql("PAUSE EXPORT e");
    assert_int_equal(advance(old, 1, 1), TG_STALE);
    sql("ALTER EXPORT e PROPERTIES ('s3.secret_key' = 'new')");
    sql("RESUME EXPORT e");
    assert_int_equal(advance(old, 1, 1), TG_STALE);
    assert_int_equal(retention()->holds[0].version, 0);

    struct call *call = take(TASK_LOAD);
    assert_string_equal(properties_get(&call->order.source, "s3.secret_key"), "new");
    assert_int_equal(advance(call, 1, 3), TG_STALE);
    assert_int_equal(advance(call, 2, 1), 0);
    assert_int_equal(advance(call, 2, 2), TG_STALE);
    assert_int_equal(advance(call, 3, 0), TG_STALE);

    /* What a failed round has committed still counts. */
    answer(call, (struct msg_task_reply){.outcome = TASK_FAILED,
                                         .error = "denied",
                                         .exported = {.number = 3, .version = 2}});
    expect("SHOW EXPORT", "PAUSED,s3://b/t,2,2,0,3,");
    expect("SHOW EXPORT", "denied");
    assert_int_equal(retention()->holds[0].version, 2);
    sql("STOP EXPORT e");
    assert_int_equal(retention()->hold_count, 0);
    expect("SHOW ALL EXPORT", "STOPPED,s3://b/t");
}

static void test_export_rounds_take_turns(void **state)
{
    enum { LIMIT = 3 * EXPORT_ROUNDS_PER_NODE };
    char statement[100];

    (void)state;
    struct call *first = start_export();
    for (int i = 0; i < LIMIT; i++) {
        snprintf(statement, sizeof statement, "CREATE EXPORT e%d ON t TO '/x/%d'", i, i);
        sql(statement);
    }
    assert_int_equal(calls_after(0), LIMIT - 1);
    commit_version();
    coordinator_scene_reply(MSG_TASK, first->done, first->data, 0,
                            &(struct msg_task_reply){.outcome = TASK_DONE});
    first->done = NULL;
    assert_int_equal(calls_after(10000), 1); /* both the first and the last are due */
    assert_string_equal(take(TASK_LOAD)->order.name, "e11");
}

static void test_endless_rounds_leave_room_for_other_users(void **state)
{
    enum { LIMIT = 3 * EXPORT_ROUNDS_PER_NODE };
    char statement[200];

    (void)state;
    start_export();
    for (int i = 0; i < 2 * LIMIT; i++) {
        snprintf(statement, sizeof statement, "CREATE EXPORT e%d ON t TO '/x/%d'", i, i);
        sql(statement);
    }
    assert_int_equal(calls_after(0), LIMIT - 1);
    sql("CREATE USER ann IDENTIFIED BY 'a'");
    sql("GRANT SELECT_PRIV, ALTER_PRIV ON d.t TO ann");
    f.user = "ann";
    for (int i = 0; i < 4; i++) {
        snprintf(statement, sizeof statement,
                 "CREATE EXPORT a%d ON t TO 's3://a/%d' PROPERTIES (" KEYS ")", i, i);
        sql(statement);
    }
    assert_int_equal(calls_after(24 * 3600 * 1000), 2); /* half of the reserve */
    assert_string_equal(f.calls[f.call_count - 1].order.owner, "ann");
}

static void test_export_and_its_table(void **state)
{
    (void)state;
    start_export();
    expect("CREATE EXPORT other ON t TO 's3://b/t'", "overlaps");
    expect("CREATE EXPORT other ON t TO 's3://b/t/data'", "overlaps");
    expect("CREATE EXPORT other ON t TO 's3://b'", "overlaps");
    expect("CREATE EXPORT other ON t TO 's3://b/x/../t'", "invalid location");
    expect("CREATE EXPORT other ON t TO 's3://a:hunter2@b/t'", "invalid location");
    expect("CREATE EXPORT other ON t TO 'x'", "invalid location");
    expect("CREATE EXPORT other ON t TO '/x' PROPERTIES (" KEYS ")", "unknown property");
    expect("CREATE EXPORT other ON t TO 's3://b/u' PROPERTIES ('format' = 'csv')",
           "unknown property");
    expect("ALTER EXPORT e PROPERTIES ('interval' = '1')", "PAUSED");

    sql("CREATE TABLE u (k INT, day DATE)");
    sql("ALTER TABLE u SET ('row_ttl.column' = 'day', 'row_ttl.seconds' = '60')");
    expect("CREATE EXPORT u ON u TO 's3://b/t2'", "row TTL");
    sql("ALTER TABLE u SET ('row_ttl.seconds' = '0')");
    sql("CREATE EXPORT u ON d.u TO 's3://b/t2'");
    expect("ALTER TABLE u SET ('row_ttl.column' = 'day', 'row_ttl.seconds' = '60')",
           "stop export u");
    expect("ALTER TABLE u REPLACE WITH TABLE t", "exports it");
    sql("ALTER TABLE u RENAME v");
    expect("SHOW EXPORT FOR u", "u,d,v,RUNNING");

    const struct table *table = coordinator_scene_table(&f.scene, "v");
    const struct command drop = {.type = COMMAND_DROP_TABLE, .name = {"d", "v", .recycle_s = 60}};
    assert_int_equal(fake_consensus_do(f.scene.fake, &drop).err, 0);
    run();
    assert_int_equal(table->retention.hold_count, 1);
    expect("SHOW EXPORT FOR u", "u,d,v,RUNNING");
    expect("SHOW EXPORT FOR u", "waits for RECOVER");
    expect("RECOVER TABLE v AS w", "[[w]]");
    run();
    expect("SHOW EXPORT FOR u", "u,d,w,RUNNING");
    sql("DROP TABLE w");
    sql("DROP TABLE t"); /* without a recycle bin */
    run();
    expect("SHOW EXPORT", "data:[]");
}

static void test_jobs_stop_when_their_name_is_reused(void **state)
{
    (void)state;
    sql(CREATE KAFKA(""));
    sql(LOAD);
    sql(EXPORT("s3://b/t"));
    sql("RENAME TABLE t TO u");
    sql("RENAME TABLE u TO old");
    expect("SHOW EXPORT", "e,d,old,RUNNING");
    sql("CREATE TABLE u (k INT)");
    run();
    expect("SHOW ROUTINE LOAD", "PAUSED");
    expect("SHOW LOAD", "CANCELLED");
    expect("SHOW EXPORT", "e,d,old,PAUSED");
    sql("RESUME EXPORT e");
    sql("DROP TABLE u");
    sql("CREATE TABLE u (k INT)");
    expect("SHOW EXPORT", "e,d,old,RUNNING");
}

static void test_export_grants(void **state)
{
    (void)state;
    coordinator_scene_commit_visibly(&f.scene);
    sql("CREATE USER ann IDENTIFIED BY 'a'");
    sql("CREATE USER bob IDENTIFIED BY 'b'");
    sql("GRANT SELECT_PRIV ON d.t TO ann");
    sql("GRANT ALTER_PRIV ON d.t TO bob");
    f.user = "bob";
    expect(EXPORT("s3://b/t"), "SELECT_PRIV");
    f.user = "ann";
    expect(EXPORT("s3://b/t"), "ALTER_PRIV");
    f.user = "root";
    sql("GRANT ALTER_PRIV ON d.t TO ann");
    f.user = "ann";
    expect(EXPORT("/x"), "ADMIN_PRIV");
    sql(EXPORT("s3://b/t") "PROPERTIES (" KEYS ")");
    expect("SHOW EXPORT", "s3.secret_key:******");
    f.user = "bob";
    expect("SHOW EXPORT", "RUNNING,(needs SELECT_PRIV)");
    sql("PAUSE EXPORT e");
    expect("ALTER EXPORT e PROPERTIES ('s3.endpoint' = 'bob')", "ADMIN_PRIV");
    expect("RESUME EXPORT e", "ADMIN_PRIV");
    f.user = "ann";
    sql("RESUME EXPORT e");
    f.user = "root";
    sql("REVOKE SELECT_PRIV ON d.t FROM ann");
    assert_int_equal(calls_after(0), 0);
    expect("SHOW EXPORT", "owner 'ann' needs SELECT_PRIV");
    sql("GRANT SELECT_PRIV ON d.t TO ann");
    sql("RESUME EXPORT e");
    sql("DROP USER ann");
    expect("SHOW EXPORT", "owner 'ann' was dropped");
    sql("CREATE USER ann IDENTIFIED BY 'a'");
    sql("GRANT SELECT_PRIV, ALTER_PRIV ON d.t TO ann");
    f.user = "ann";
    expect("RESUME EXPORT e", "ADMIN_PRIV");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_offsets_move_only_with_a_commit, setup, teardown),
        cmocka_unit_test_setup_teardown(test_task_of_an_old_leader, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_name_cannot_add_an_assignment, setup, teardown),
        cmocka_unit_test_setup_teardown(test_hung_task_is_replaced, setup, teardown),
        cmocka_unit_test_setup_teardown(test_statements_fence_tasks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_error_limits_span_tasks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_partitions_and_offsets, setup, teardown),
        cmocka_unit_test_setup_teardown(test_occ_table_has_one_task, setup, teardown),
        cmocka_unit_test_setup_teardown(test_jobs_follow_their_table, setup, teardown),
        cmocka_unit_test_setup_teardown(test_jobs_stop_when_their_name_is_reused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_schema_change_stops_jobs_that_would_lose_values, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_dropped_owner_ends_broker_loads, setup, teardown),
        cmocka_unit_test_setup_teardown(test_grants_and_secrets, setup, teardown),
        cmocka_unit_test_setup_teardown(test_broker_load_commits_once_all_tasks_are_done, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_late_task_spoils_the_attempt, setup, teardown),
        cmocka_unit_test_setup_teardown(test_permanent_failure_reported_after_another_task, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_permanent_failure_reported_after_the_abort, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_permanent_failure_is_proposed_again, setup, teardown),
        cmocka_unit_test_setup_teardown(test_silent_task_does_not_prevent_a_retry, setup, teardown),
        cmocka_unit_test_setup_teardown(test_broker_load_fails_clearly, setup, teardown),
        cmocka_unit_test_setup_teardown(test_archived_labels, setup, teardown),
        cmocka_unit_test_setup_teardown(test_clauses_become_headers, setup, teardown),
        cmocka_unit_test_setup_teardown(test_invalid_statements, setup, teardown),
        cmocka_unit_test_setup_teardown(test_lists_are_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_export_rounds_are_scheduled, setup, teardown),
        cmocka_unit_test_setup_teardown(test_export_is_fenced, setup, teardown),
        cmocka_unit_test_setup_teardown(test_export_rounds_take_turns, setup, teardown),
        cmocka_unit_test_setup_teardown(test_endless_rounds_leave_room_for_other_users, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_export_and_its_table, setup, teardown),
        cmocka_unit_test_setup_teardown(test_export_grants, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
