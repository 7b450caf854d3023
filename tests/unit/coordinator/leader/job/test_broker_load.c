/* SPDX-License-Identifier: Apache-2.0 */
/* The attempts of Broker Loads. */
#include "tests/unit/coordinator/leader/job/job_fixture.h"

static void test_broker_load_commits_once_all_tasks_are_done(void **state)
{
    (void)state;
    sql(LOAD " PROPERTIES ('max_filter_ratio' = '0.1')");
    expect("SHOW LOAD", "l,PENDING,0%");
    list(7);
    struct call *tasks[3];
    for (int i = 0; i < 3; i++)
        tasks[i] = join(take(TASK_LOAD));
    assert_int_equal(1 << tasks[0]->node | 1 << tasks[1]->node | 1 << tasks[2]->node, 14);
    complete(tasks[0], 0, 3);
    complete(tasks[1], 0, 0);
    expect("SHOW LOAD", "l,LOADING,71%");
    expect("SHOW LOAD", "ChangedValues:4");
    complete(tasks[2], 0, 0);
    assert_int_equal(versions(), 1);
    expect("SHOW LOAD", "l,LOADING,100%"); /* not visible yet */
    expect("SHOW LOAD", "ScannedRows:30,LoadBytes:700,FileNumber:7");
    expect("SHOW LOAD", "ChangedValues:6");
    expect("CANCEL LOAD WHERE LABEL = 'l'", "no uncompleted job");
    expect(LOAD, "has already been used");
}

/* The second task has not joined, so no running load protects the transaction. */
static void test_client_cannot_commit_a_part(void **state)
{
    (void)state;
    sql(LOAD);
    list(2);
    struct call *first = join(take(TASK_LOAD));
    complete(first, 0, 0);
    assert_int_equal(finish_txn(COMMAND_TXN_COMMIT, first->order.txn), TG_TXN_STATE);
    assert_int_equal(finish_txn(COMMAND_TXN_PRECOMMIT, first->order.txn), TG_TXN_STATE);
    complete(join(take(TASK_LOAD)), 0, 0);
    assert_int_equal(versions(), 1);
}

static unsigned count_started_tasks(void)
{
    unsigned count = 0;

    run();
    for (unsigned i = 0; i < f.call_count; i++)
        count += f.calls[i].order.action == TASK_LOAD;
    return count;
}

static void test_tasks_join_in_the_order_of_the_listing(void **state)
{
    (void)state;
    sql(LOAD);
    list(3);
    struct call *busy = take(TASK_LOAD);
    busy->done(busy->data, &(struct rpc_reply){.err = TG_BUSY, .message = ""});
    busy->done = NULL;
    assert_int_equal(count_started_tasks(), 1);
    for (unsigned slot = 0; slot < 3; slot++) { /* none has finished, so they run at once */
        struct call *task = take(TASK_LOAD);

        assert_int_equal(task->order.slot, slot);
        assert_int_equal(count_started_tasks(), slot + 2);
        join(task);
    }
}

/* The load of a former leader's task lets the second task start before the first has joined. */
static void test_late_task_cannot_change_the_order(void **state)
{
    (void)state;
    sql(LOAD);
    list(2);
    struct call *old = take(TASK_LOAD);
    change_leader();
    list(2);
    struct call *first = take(TASK_LOAD);
    assert_int_equal(load(old, 0, 0, 7), 0);
    complete(take(TASK_LOAD), 0, 0);
    complete(first, 0, 0);
    assert_int_equal(versions(), 0);
    assert_int_equal(take(TASK_PROBE)->order.generation, 2);
}

static void test_a_poll_that_was_not_sent_is_repeated(void **state)
{
    (void)state;
    sql(LOAD);
    list(1);
    answer(take(TASK_LOAD), (struct msg_task_reply){.outcome = TASK_RUNNING});
    struct call *poll = take(TASK_POLL);
    poll->done(poll->data, &(struct rpc_reply){.err = TG_BUSY, .message = ""});
    poll->done = NULL;
    assert_int_equal(take(TASK_POLL)->order.id, poll->order.id);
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
    struct call *failed = join(take(TASK_LOAD)), *other = take(TASK_LOAD);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_broker_load_commits_once_all_tasks_are_done, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_client_cannot_commit_a_part, setup, teardown),
        cmocka_unit_test_setup_teardown(test_tasks_join_in_the_order_of_the_listing, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_late_task_cannot_change_the_order, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_poll_that_was_not_sent_is_repeated, setup, teardown),
        cmocka_unit_test_setup_teardown(test_late_task_spoils_the_attempt, setup, teardown),
        cmocka_unit_test_setup_teardown(test_permanent_failure_reported_after_another_task, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_permanent_failure_reported_after_the_abort, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_permanent_failure_is_proposed_again, setup, teardown),
        cmocka_unit_test_setup_teardown(test_silent_task_does_not_prevent_a_retry, setup, teardown),
        cmocka_unit_test_setup_teardown(test_broker_load_fails_clearly, setup, teardown),
        cmocka_unit_test_setup_teardown(test_archived_labels, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
