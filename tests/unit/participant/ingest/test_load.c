/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of complete loads against a fake leader and fake replicas. */
#include "participant/ingest/load.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include <cmocka.h>

#include "common/base/fair_share.h"
#include "common/base/thread_pool.h"
#include "participant/ingest/load_admission.h"
#include "participant/ingest/load_pipeline.h"
#include "tests/lib/fake_clock.h"
#include "tests/lib/fake_load_world.h"
#include "tests/lib/load_fixture.h"
#include "tests/lib/test_dir.h"

static void test_csv_load(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v VARCHAR(20)", 1);
    assert_int_equal(load(&f, "column_separator: ,; label: L", "3,c\n1,a\n2,\\N\n1,b"),
                     LOAD_SUCCESS);
    check_counts(&f, 4, 4, 0);
    char *rows = fake_load_world_bucket(&f.world, 1, 0);
    assert_string_equal(rows, "1|a\n1|b\n2|\\N\n3|c\n");
    free(rows);
    assert_string_equal(f.world.begin.label, "L");
    assert_string_equal(f.result.message, "OK");
    assert_int_equal(f.world.done.finish, LOAD_FINISH_COMMIT);
    assert_int_equal(f.world.done.tablet_count, 1);
    assert_int_equal(f.world.done.tablets[0].sealed, 1);
    assert_int_equal(f.world.done.tablets[0].rows, 4);
    assert_int_equal(f.world.messages[1], 1);           /* pieces and seal together */
    assert_int_equal(f.world.noted_us, FAKE_CLOSED_US); /* rule 28 (an old log is not served) */
    assert_int_equal(f.result.txn, FAKE_TXN);
    teardown(&f);
}

static void test_unique_key_keeps_last_row(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_UNIQUE, 1, "k INT, v VARCHAR(20)", 1);
    assert_int_equal(load(&f, "column_separator: ,; hidden_columns: __DORIS_DELETE_SIGN__",
                          "2,a,0\n1,b,0\n2,c,109\n1,d,0\n"),
                     LOAD_SUCCESS);
    check_counts(&f, 4, 4, 0);
    check_rows(&f, "1|d|0\n2|c|1\n");
    assert_int_equal(load(&f, "column_separator: ,; merge_type: DELETE", "2,a\n"), LOAD_SUCCESS);
    teardown(&f);
}

static void test_rows_are_routed_by_key(void **state)
{
    struct fixture f;
    struct buf body = BUF_INIT;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v VARCHAR(20)", 8);
    f.world.replicas = 3;
    for (int i = 0; i < 20000; i++)
        buf_printf(&body, "%d\tvalue-%d\n", i * 7919 % 20000, i);
    assert_int_equal(load(&f, "", buf_cstr(&body)), LOAD_SUCCESS);
    check_counts(&f, 20000, 20000, 0);
    assert_int_equal(f.world.done.tablet_count, 8);
    uint64_t rows = 0;
    for (uint32_t i = 0; i < 8; i++) {
        assert_true(f.world.done.tablets[i].rows > 2000);
        assert_int_equal(f.world.done.tablets[i].sealed, 7);
        rows += f.world.done.tablets[i].rows;
    }
    assert_int_equal(rows, 20000);
    char *first = fake_load_world_rows(&f.world, 1);
    char *third = fake_load_world_rows(&f.world, 3);
    assert_string_equal(first, third);
    free(first);
    free(third);
    buf_close(&body);
    teardown(&f);
}

static void test_low_memory_flushes_segments(void **state)
{
    struct fixture f;
    struct buf body = BUF_INIT;
    struct buf expected = BUF_INIT;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v STRING", 2);
    f.context.memory_bytes = 1;
    char *value = calloc(1, 2001);
    memset(value, 'x', 2000);
    for (int i = 0; i < 9000; i++)
        buf_printf(&body, "%d\t%s\n", 10000 + i, value);
    for (int i = 0; i < 9000; i++)
        buf_printf(&expected, "%d|%s\n", 10000 + i, value);
    assert_int_equal(load(&f, "", buf_cstr(&body)), LOAD_SUCCESS);
    check_rows(&f, buf_cstr(&expected));
    const struct rowset_meta *meta = &f.world.tablets[1][0].meta;
    assert_true(meta->blocks[meta->block_count - 1].segment > 0);
    free(value);
    buf_close(&body);
    buf_close(&expected);
    teardown(&f);
}

struct memory_wait {
    struct fixture *f;
    struct loop_timer *timer;
};

static void end_memory_wait(void *data)
{
    struct memory_wait *wait = data;

    assert_int_equal(wait->f->context.admission.queued, 1);
    fake_clock_advance_ms(&wait->f->clock, ADMISSION_QUEUE_MS_MAX * 1000);
    loop_timer_close(wait->timer);
}

/* Other loads have exhausted the node's memory limit. */
static void test_memory_limit(void **state)
{
    struct fixture f;
    struct buf body = BUF_INIT;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v STRING", 2);
    for (int i = 0; i < 30000; i++)
        buf_printf(&body, "%d\t%s\n", i, "some text that makes the body larger than a small one");
    atomic_store(&f.memory.used, f.memory.limit);
    /* Memory that another user holds does not keep the load out. */
    atomic_store(&memory_budget_user(&f.memory, fair_share_user("other"))->used, f.memory.limit);
    assert_int_equal(load(&f, "", buf_cstr(&body)), LOAD_SUCCESS);
    atomic_store(&memory_budget_user(&f.memory, fair_share_user("root"))->used, f.memory.limit);
    struct memory_wait wait = {&f, loop_timer_open(f.context.loop, end_memory_wait, &wait)};
    loop_timer_start(wait.timer, 0, 0);
    assert_int_equal(load(&f, "", buf_cstr(&body)), LOAD_FAIL);
    assert_non_null(strstr(f.result.message, "[INTERNAL_ERROR]memory limit exceeded"));
    assert_int_equal(atomic_load(&f.context.memory_refusals), 1);
    assert_int_equal(atomic_load(&f.memory.used), f.memory.limit);
    assert_int_equal(atomic_load(&f.context.active), 0);
    /* With free memory the load succeeds and releases its charge. */
    atomic_store(&f.memory.used, 0);
    assert_int_equal(load(&f, "", buf_cstr(&body)), LOAD_SUCCESS);
    assert_int_equal(atomic_load(&f.memory.used), 0);
    buf_close(&body);
    teardown(&f);
}

static void ignore_stop(struct live_request *request)
{
    (void)request;
}

/* Such a load is never queued, and refusing it would also fail the good rows of its batch. */
static void test_load_of_rejected_messages_begins_with_little_memory(void **state)
{
    struct fixture f;
    struct load_options options = {
        .join = 1, .compression = LOAD_PLAIN, .commit_options.of_rejected = true};
    struct load l = {.request = {.user = "root", .options = &options, .size_hint = 4 << 20}};
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    l.pipeline = (struct load_pipeline){.context = &f.context,
                                        .request = &l.request,
                                        .options = &options,
                                        .result = &l.result,
                                        .node = 1,
                                        .live.on_stop = ignore_stop};
    const uint64_t used = f.memory.limit / 8 * 7; /* the rest is for small requests */
    atomic_store(&f.memory.used, used);
    atomic_store(&memory_budget_user(&f.memory, fair_share_user("root"))->used, used);
    assert_int_equal(load_admission_check(&l), 0);
    live_requests_end(f.live, &l.pipeline.live);
    teardown(&f);
}

static void test_max_filter_ratio(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_UNIQUE, 1, "id INT, name VARCHAR(5)", 1);
    assert_int_equal(load(&f,
                          "format: json; strip_outer_array: true; max_filter_ratio: 1; "
                          "strict_mode: true",
                          "[{\"id\":\"1\",\"name\":\"abcdefghij\"}]"),
                     LOAD_SUCCESS);
    check_counts(&f, 1, 0, 1);
    assert_string_not_equal(f.result.error_file, "");
    check_rows(&f, "");
    const char *ten = "1\ta\n2\tb\n3\tc\n4\td\n5\te\n6\tf\n7\tg\n8\th\n9\ti\nbad row\n";
    assert_int_equal(load(&f, "max_filter_ratio: 0.1", ten), LOAD_SUCCESS);
    check_counts(&f, 10, 9, 1);
    assert_int_equal(load(&f, "max_filter_ratio: 0.09", ten), LOAD_FAIL);
    check_counts(&f, 10, 0, 1);
    assert_string_equal(f.result.message, "[DATA_QUALITY_ERROR]too many filtered rows");
    assert_int_equal(f.world.state, TXN_ABORTED);
    assert_int_equal(load(&f, "format: json; strip_outer_array: true", "[]"), LOAD_SUCCESS);
    check_counts(&f, 0, 0, 0);
    teardown(&f);
}

static void test_bad_row_is_counted_and_logged(void **state)
{
    struct fixture f;
    struct buf body = BUF_INIT;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT NOT NULL", 1);
    f.piece = SIZE_MAX;
    buf_append_str(&body, "x\n");
    for (int i = 0; i < 300000; i++)
        buf_append_str(&body, "1\n");
    assert_int_equal(load(&f, "", buf_cstr(&body)), LOAD_FAIL);
    check_counts(&f, 300001, 0, 1);
    check_errors(&f,
                 "Reason: line 1: column(k) values is null while columns is not nullable. src line "
                 "[x]; \n");
    assert_string_equal(f.result.first_error,
                        "line 1: column(k) values is null while columns is not nullable");
    assert_int_equal(f.world.fails, 1);
    buf_close(&body);
    teardown(&f);
}

static void test_zero_tolerance_stops_early(void **state)
{
    struct fixture f;
    struct buf body = BUF_INIT;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT NOT NULL", 1);
    for (int i = 0; i < 60; i++)
        buf_append_str(&body, "x\n");
    assert_int_equal(load(&f, "", buf_cstr(&body)), LOAD_FAIL);
    assert_non_null(strstr(f.result.message, "Encountered unqualified data, stop processing"));
    buf_close(&body);
    teardown(&f);
}

static void test_json_wide_numbers(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "a INT, b LARGEINT, c DECIMAL(38;2), s VARCHAR(50)", 1);
    assert_int_equal(load(&f, "format: json; read_json_by_line: true",
                          "{\"a\":1,\"b\":37778931862957161709568,\"c\":"
                          "123456789012345678901234567890.12,\"s\":12345678901234567890123}\n"),
                     LOAD_SUCCESS);
    check_rows(&f, "1|37778931862957161709568|123456789012345678901234567890.12|"
                   "12345678901234567890123\n");
    teardown(&f);
}

/* The plan has no zone of the cluster, as in one from release 0.1, whose loads default to +08:00. */
static void give_table_utc(struct msg_txn_begin_reply *plan)
{
    strcpy(plan->zones.table, "UTC");
}

static void test_instants_go_to_the_zone_of_the_table(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "a INT, t DATETIME, plain DATETIME", 1);
    f.world.schema.columns[1].mysql_type = strdup("timestamp");
    f.world.edit_plan = give_table_utc;
    assert_int_equal(load(&f, "",
                          "1\t2024-01-01T00:00:00Z\t2024-01-01T00:00:00Z\n"
                          "2\t2024-01-01 00:00:00\t2024-01-01 00:00:00\n"),
                     LOAD_SUCCESS);
    check_rows(&f, "1|2024-01-01 00:00:00|2024-01-01 08:00:00\n"
                   "2|2024-01-01 00:00:00|2024-01-01 00:00:00\n");
    teardown(&f);
}

static void test_json_without_matching_keys(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v DOUBLE", 1);
    assert_int_equal(load(&f,
                          "format: json; strip_outer_array: true; jsonpaths: [\"$.k\",\"$.v\"]; "
                          "max_filter_ratio: 1",
                          "[{\"k\":1,\"v\":1.5},{\"k\":2,\"x\":9},{\"z\":null}]"),
                     LOAD_SUCCESS);
    check_counts(&f, 3, 2, 1);
    check_rows(&f, "1|1.5\n2|\\N\n");
    check_errors(&f, "Reason: row 3: There is no column matching jsonpaths in the json file, "
                     "columns:[k, v, ], please check columns and "
                     "jsonpaths:[\"$.k\",\"$.v\"]. src line [{\"z\":null}]; \n");
    teardown(&f);
}

static void test_json_missing_key_uses_default(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v VARCHAR(9), w INT DEFAULT 7", 1);
    assert_int_equal(load(&f, "format: json; read_json_by_line: true",
                          "{\"k\":1}\n{\"k\":2,\"v\":null,\"w\":null}\n"),
                     LOAD_SUCCESS);
    check_rows(&f, "1|\\N|7\n2|\\N|\\N\n");
    teardown(&f);
}

static void test_json_malformed_document(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v VARCHAR(20)", 1);
    const char *lines = "{\"k\":1,\"v\":\"a\"}\n{\"k\":2,\"v\":\"x\\qy\"}\n{\"k\":3,\"v\":\"c\"}\n";
    assert_int_equal(
        load(&f, "format: json; read_json_by_line: true; max_filter_ratio: 0.5", lines),
        LOAD_SUCCESS);
    check_counts(&f, 3, 2, 1);
    check_rows(&f, "1|a\n3|c\n");
    struct buf log = BUF_INIT;
    assert_int_equal(error_logs_read(f.errors, f.result.error_file, &log), 0);
    assert_non_null(strstr(buf_cstr(&log), "src line [{\"k\":2,\"v\":\"x\\qy\"}]"));
    buf_close(&log);
    assert_int_equal(load(&f, "format: json; read_json_by_line: true", lines), LOAD_FAIL);
    const char *array = "[{\"k\":1,\"v\":\"a\"},{\"k\":2,\"v\":\"x\\qy\"},{\"k\":3,\"v\":\"c\"}]";
    assert_int_equal(load(&f, "format: json; strip_outer_array: true; max_filter_ratio: 1", array),
                     LOAD_FAIL);
    assert_int_equal(load(&f, "format: json; strip_outer_array: true; max_filter_ratio: 1",
                          "[{\"k\":1},{\"k\":2}"),
                     LOAD_FAIL);
    teardown(&f);
}

static void test_column_list(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v VARCHAR(9) DEFAULT dflt, w INT", 1);
    assert_int_equal(load(&f, "column_separator: ,; columns: `w`, tmp, K", "5,zzz,1\n"),
                     LOAD_SUCCESS);
    check_rows(&f, "1|dflt|5\n");
    teardown(&f);
}

static void test_two_phase_and_joined_loads(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    assert_int_equal(load(&f, "two_phase_commit: true", ""), LOAD_SUCCESS);
    check_counts(&f, 0, 0, 0);
    assert_int_equal(f.world.done.finish, LOAD_FINISH_PRECOMMIT);
    assert_int_equal(f.world.done.tablet_count, 0);
    assert_int_equal(load(&f, "two_phase_commit: true; txn_id: 1001", "1\n"), LOAD_SUCCESS);
    assert_int_equal(f.world.begin.join, 1001);
    assert_string_equal(f.world.begin.label, "");
    assert_int_equal(f.world.done.finish, LOAD_FINISH_NONE);
    teardown(&f);
}

static void test_duplicate_label(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.world.begin_err = TG_LABEL_EXISTS;
    f.world.existing = TXN_VISIBLE;
    assert_int_equal(load(&f, "label: L1", "1\n"), LOAD_LABEL_EXISTS);
    assert_false(f.accepted);
    assert_int_equal(f.result.existing, TXN_VISIBLE);
    assert_int_equal(f.result.txn, 0);
    assert_string_equal(f.result.message,
                        "[LABEL_ALREADY_EXISTS]TStatus: errCode = 2, detailMessage = Label [L1] "
                        "has already been used, relate to txn [1001], status [VISIBLE].");
    teardown(&f);
}

static void test_disconnect_aborts(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.read_err = TG_CLOSED;
    assert_int_equal(load(&f, "", "1\n2"), LOAD_FAIL);
    assert_int_equal(f.world.state, TXN_ABORTED);
    assert_non_null(strstr(f.world.failed.reason, "sender is gone"));
    check_rows(&f, "");
    teardown(&f);
}

static void test_load_timeout(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.ms_per_read = 1600;
    f.piece = 1;
    assert_int_equal(load(&f, "timeout: 3", "1\n2\n3\n"), LOAD_FAIL);
    assert_non_null(strstr(f.result.message, "[TIMEOUT]"));
    assert_int_equal(f.world.state, TXN_ABORTED);
    assert_true(f.result.load_ms < 5000);
    teardown(&f);
}

static void test_stop_request_aborts(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.stop_in_read = true;
    assert_int_equal(load(&f, "", "1\n"), LOAD_FAIL);
    assert_int_equal(f.world.state, TXN_ABORTED);
    teardown(&f);
}

static void test_unconfirmed_abort_is_unknown(void **state)
{
    struct fixture f;
    (void)state; /* rule 11 (an unknown outcome is not a failure) */
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.read_err = TG_CLOSED;
    f.world.fail_err = TG_FENCED;
    assert_int_equal(load(&f, "timeout: 3", "1\n"), LOAD_UNKNOWN);
    teardown(&f);
}

static void test_lost_report_response(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.world.done_err = TG_TIMEOUT;
    f.world.done_applies = true;
    assert_int_equal(load(&f, "", "1\n"), LOAD_SUCCESS);
    check_counts(&f, 1, 1, 0);
    assert_true(f.world.done_calls >= 2);
    teardown(&f);
}

static void test_publish_timeout(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.world.committed = TXN_COMMITTED;
    f.context.publish_wait_ms = 0;
    assert_int_equal(load(&f, "", "1\n"), LOAD_PUBLISH_TIMEOUT);
    check_counts(&f, 1, 1, 0);
    assert_int_equal(f.world.fails, 0);
    teardown(&f);
}

static void test_write_quorum(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 4);
    f.world.replicas = 3;
    f.world.replicate_err[2] = TG_UNREACHABLE;
    assert_int_equal(load(&f, "", "1\n2\n3\n"), LOAD_SUCCESS);
    for (uint32_t i = 0; i < f.world.done.tablet_count; i++)
        assert_int_equal(f.world.done.tablets[i].sealed, 5);
    f.world.replicate_err[3] = TG_NOSPACE;
    assert_int_equal(load(&f, "", "1\n2\n3\n"), LOAD_FAIL);
    assert_non_null(strstr(f.result.message, "succ replica num 1 < load required replica num 2"));
    f.world.replicate_err[2] = 0;
    teardown(&f);
}

/* Combinations of lost and negative responses from the leader. */
static void test_outcomes(void **state)
{
    enum { LOST = TG_UNKNOWN_OUTCOME };
    static const struct {
        int begin, report, retry, abort;
        bool report_applies;
        enum load_status expected;
        bool sends_abort;
    } cases[] = {
        {TG_NOT_FOUND, 0, 0, 0, false, LOAD_FAIL, false},
        {LOST, 0, 0, 0, false, LOAD_FAIL, true},
        {LOST, 0, 0, TG_UNREACHABLE, false, LOAD_UNKNOWN, true},
        {0, TG_QUORUM, 0, 0, false, LOAD_FAIL, true},
        {0, TG_BUSY, 0, 0, false, LOAD_SUCCESS, false},
        {0, LOST, LOST, 0, false, LOAD_FAIL, true},
        {0, LOST, LOST, 0, true, LOAD_SUCCESS, true},
        {0, LOST, TG_NOSPACE, 0, true, LOAD_SUCCESS, true},
        {0, LOST, TG_NOSPACE, TG_NOSPACE, true, LOAD_UNKNOWN, true},
        {0, LOST, TG_UNREACHABLE, TG_UNREACHABLE, true, LOAD_UNKNOWN, true},
        {0, TG_CANCELED, TG_CANCELED, TG_CANCELED, true, LOAD_UNKNOWN, true},
        {0, LOST, TG_TXN_NOT_FOUND, TG_TXN_NOT_FOUND, true, LOAD_UNKNOWN, true},
        {0, TG_TXN_NOT_FOUND, 0, TG_TXN_NOT_FOUND, false, LOAD_FAIL, true},
    };
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        f.world.begin_err = cases[i].begin;
        f.world.done_err = cases[i].report;
        f.world.done_retry_err = cases[i].retry;
        f.world.fail_err = cases[i].abort;
        f.world.done_applies = cases[i].report_applies;
        if (load(&f, "timeout: 5", "1\n") != cases[i].expected ||
            (f.world.fails > 0) != cases[i].sends_abort)
            fail_msg("case %zu: %s, %u aborts", i, load_status_name(f.result.status),
                     f.world.fails);
    }
    teardown(&f);
}

static void test_publish_polling(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.world.committed = TXN_COMMITTED;
    f.world.visible_at = 3;
    assert_int_equal(load(&f, "", "1\n"), LOAD_SUCCESS);
    assert_int_equal(f.world.done_calls, 3);
    f.world.done_retry_err = TG_UNREACHABLE;
    assert_int_equal(load(&f, "", "1\n"), LOAD_PUBLISH_TIMEOUT);
    assert_int_equal(f.world.fails, 0);
    teardown(&f);
}

static void never_ready(void *data)
{
    ((struct fixture *)data)->accepted = true;
}

static void cancel_load(void *data)
{
    never_ready(data);
    load_cancel(((struct fixture *)data)->load);
}

static void test_prefetch_timeout_and_cancel(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.prefetch = never_ready;
    assert_int_equal(load(&f, "", "1\n"), LOAD_SUCCESS);
    f.prefetch = cancel_load;
    assert_int_equal(load(&f, "", "1\n"), LOAD_FAIL);
    assert_int_equal(f.world.state, TXN_ABORTED);
    check_rows(&f, "");
    teardown(&f);
}

/* ---- helper threads ---- */

/* Checks that helpers change nothing. Returns whether they were used. */
static bool compare_with_helpers(struct fixture *f, const char *headers, const char *body)
{
    const struct thread_pool_options options = {.threads_max = 3, .queue_max = 3};
    struct buf serial = BUF_INIT;
    struct buf parallel = BUF_INIT;

    describe_load(f, headers, body, &serial);
    f->context.helpers = thread_pool_open(&options, THREAD_POOL_BACKGROUND);
    describe_load(f, headers, body, &parallel);
    const bool used = thread_pool_threads(f->context.helpers) > 0;
    thread_pool_close(f->context.helpers);
    f->context.helpers = NULL;
    if (strcmp(buf_cstr(&serial), buf_cstr(&parallel)) != 0)
        fail_msg("%s, chunks of %zu:\n%s\nbut with helpers:\n%s", headers, f->context.chunk_bytes,
                 buf_cstr(&serial), buf_cstr(&parallel));
    buf_close(&serial);
    buf_close(&parallel);
    return used;
}

/* Keeps helpers from parsing. */
static bool is_never_ahead(struct load_source *source)
{
    (void)source;
    return false;
}

static void test_helpers_encode_the_same_segments(void **state)
{
    struct buf body = BUF_INIT;
    struct fixture f;
    (void)state;
    for (unsigned i = 0; i < 2 * 65536 + 1000; i++) /* keys repeat within and across segments */
        buf_printf(&body, "%u\t%u\n", i * 7919 % 50000, i);
    setup(&f, KEY_UNIQUE, 1, "k BIGINT, v BIGINT", 1);
    f.is_ahead = is_never_ahead;
    f.context.chunk_bytes = 4096;
    assert_true(compare_with_helpers(&f, "", buf_cstr(&body)));
    assert_int_equal(f.result.status, LOAD_SUCCESS);
    f.read_err = TG_CLOSED; /* while the second segment is being encoded */
    assert_true(compare_with_helpers(&f, "", buf_cstr(&body)));
    assert_int_equal(f.result.status, LOAD_FAIL);
    f.read_err = 0;
    const size_t memory_bytes = f.context.memory_bytes;
    f.context.memory_bytes = 4 << 20; /* as with long rows, only one flush at a time fits */
    assert_true(compare_with_helpers(&f, "", buf_cstr(&body)));
    f.context.memory_bytes = memory_bytes;
    f.world.buckets = 6; /* more flushes at the end than can run at once */
    compare_with_helpers(&f, "", buf_cstr(&body));
    assert_int_equal(f.result.status, LOAD_SUCCESS);
    buf_close(&body);
    teardown(&f);
}

static bool is_mostly_ahead(struct load_source *source)
{
    return source->received % 5 != 0;
}

#define LONG_TEXT "................................................................................"

static void test_helpers_parse_the_same_rows(void **state)
{
    static const struct parse_case cases[] = {
        {ANY_RATIO "column_separator: ,; format: csv_with_names; report_conversions: true",
         "k,v,n,id\n",
         "%u,text,%u,\\N\n",
         {"\n", ",", "x", "\r", "\xff", "\xef\xbb\xbf", LONG_TEXT LONG_TEXT}},
        {"column_separator: ,; strict_mode: true", "", "%u,text,%u,\\N\n", {",", "x"}},
        {ANY_RATIO "column_separator: ,; enclose: \"; escape: \\; skip_lines: 30",
         "",
         "%u,\"a\n\"\",\n\",%u,\n",
         {"\"", "\"\"", "\\", "\\\n", "\\\\", "\n", ","}},
        {ANY_RATIO "column_separator: |||; line_delimiter: |~; enclose: '",
         "",
         "%u|||a|||%u||||~",
         {"|", "~", "|~", "'", "|||'a|~b'"}},
        {ANY_RATIO "column_separator: ,; line_delimiter: ##", "", "%u,a,%u,##", {"#", "##"}},
        {ANY_RATIO "format: postgres_text",
         "",
         "%u\ta\\nb\t%u\t\\N\n",
         {"\\", "\\.\n", "\\xff", "\t"}},
        {ANY_RATIO "columns: k, n; hidden_columns: __DORIS_DELETE_SIGN__",
         "",
         "%u\t%u\n",
         {"\t1", "\n"}},
        {ANY_RATIO "columns: k, x, n = x * 19000000, v = concat('v', x); where: k % 3 > 0",
         "",
         "%u\t%u\n",
         {"x", "\t"}},
        {ANY_RATIO "columns: k, x, n = x + 1; partial_columns: true", "", "%u\t%u\n", {"x", "\t"}},
        {ANY_RATIO "format: json; read_json_by_line: true",
         "",
         "{\"k\":%u,\"v\":\"a\",\"n\":%u}\n",
         {"\n", " ", "\"", "{", "\"n\":null,", "\xef\xbb\xbf", LONG_TEXT LONG_TEXT}},
        {ANY_RATIO "format: json; read_json_by_line: true; strip_outer_array: true",
         "",
         "[{\"k\":%u},{\"k\":%u}]\n",
         {"\n", "{},"}},
        {ANY_RATIO "format: json",
         "",
         "{\"k\":%-4u,\"n\":%-3u}\n",
         {"\n", "\"", "{\n", "[\n", "}\n", "{\"v\":\n", "{\"v\":[{}\n,\n", "\n  \n"}},
        {ANY_RATIO "format: json",
         "",
         "{\n\"k\":%u,\"x\":[\n{}\n,\n{}\n],\n\"n\":%u\n}\n{\"k\":1}\n",
         {"\n", "\"", "{", "}"}},
    };
    struct random_seeded random;
    struct buf body = BUF_INIT;
    struct fixture f;
    (void)state;
    random_seeded_init(&random, 1);
    setup(&f, KEY_UNIQUE, 1, "k INT, v VARCHAR(8), n INT, id BIGINT NOT NULL AUTO_INCREMENT", 2);
    f.world.schema.merge_on_write = true;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        unsigned used = 0;

        for (unsigned round = 0; round < 20; round++) {
            make_body(&cases[i], &random.source, round * round / 4, &body);
            f.context.chunk_bytes = 40 + random_below(&random.source, 200);
            f.is_ahead = round % 3 == 1 ? is_mostly_ahead : NULL;
            f.read_err = round % 7 == 6 ? TG_CLOSED : 0;
            used += compare_with_helpers(&f, cases[i].headers, buf_cstr(&body));
            if (round == 0 && f.result.loaded_rows < 50)
                fail_msg("%s: %s %s", cases[i].headers, f.result.message, f.result.first_error);
        }
        /* Only a scan from the start can tell where "###" ends a row. */
        if (strstr(cases[i].headers, "##") != NULL ? used > 0 : used < 5)
            fail_msg("%s: helpers were used %u times", cases[i].headers, used);
    }
    buf_close(&body);
    teardown(&f);
}

/* The load changes the rules in its schema, which the helpers' expressions must not see. */
static struct buf thousand_pairs(void)
{
    struct buf body = BUF_INIT;

    for (unsigned i = 0; i < 1000; i++)
        buf_printf(&body, "%u\t%u\n", i, i);
    return body;
}

/* The router holds back a first batch until it knows whether another follows. */
static void test_batches_do_not_change_the_rowsets(void **state)
{
    struct buf body = thousand_pairs();
    struct buf whole = BUF_INIT;
    struct buf split = BUF_INIT;
    struct fixture f;
    (void)state;
    setup(&f, KEY_UNIQUE, 1, "k INT, v VARCHAR(8)", 5);
    buf_append_str(&body, "bad\n7\t\\N\n3\tlast\n");
    describe_load(&f, ANY_RATIO, buf_cstr(&body), &whole);
    check_counts(&f, 1003, 1002, 1);
    f.context.chunk_bytes = 1000;
    describe_load(&f, ANY_RATIO, buf_cstr(&body), &split);
    assert_string_equal(buf_cstr(&whole), buf_cstr(&split));
    buf_close(&split);
    buf_close(&whole);
    buf_close(&body);
    teardown(&f);
}

static void test_helpers_with_changed_rules(void **state)
{
    struct buf body = thousand_pairs();
    struct fixture f;
    (void)state;
    setup(&f, KEY_AGGREGATE, 1, "k INT, v INT", 2);
    f.world.schema.columns[1].rule = RULE_SUM;
    f.context.chunk_bytes = 100;
    assert_true(compare_with_helpers(&f, "negative: true; where: k > 5", buf_cstr(&body)));
    check_counts(&f, 1000, 994, 0);
    buf_close(&body);
    teardown(&f);
}

static void test_helpers_are_optional(void **state)
{
    struct buf body = thousand_pairs();
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v INT", 2);
    f.context.chunk_bytes = body.len / 4;
    assert_false(compare_with_helpers(&f, "", buf_cstr(&body))); /* too few chunks */
    f.context.chunk_bytes = 100;
    assert_true(compare_with_helpers(&f, "", buf_cstr(&body)));
    f.is_ahead = is_never_ahead;
    assert_false(compare_with_helpers(&f, "", buf_cstr(&body)));
    f.is_ahead = NULL;
    atomic_store(&f.memory.used, f.memory.limit / 2);
    assert_false(compare_with_helpers(&f, "", buf_cstr(&body)));
    assert_int_equal(f.result.status, LOAD_SUCCESS);
    buf_close(&body);
    teardown(&f);
}

static void test_timeout_with_helpers(void **state)
{
    struct buf body = thousand_pairs();
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v INT", 2);
    f.context.helpers = thread_pool_open(
        &(struct thread_pool_options){.threads_max = 1, .queue_max = 8}, THREAD_POOL_BACKGROUND);
    f.context.chunk_bytes = 100;
    f.ms_per_read = 100;
    assert_int_equal(load(&f, "timeout: 3", buf_cstr(&body)), LOAD_FAIL);
    assert_non_null(strstr(f.result.message, "[TIMEOUT]"));
    assert_int_equal(f.world.state, TXN_ABORTED);
    assert_int_equal(atomic_load(&f.memory.used), 0);
    thread_pool_close(f.context.helpers);
    buf_close(&body);
    teardown(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_csv_load),
        cmocka_unit_test(test_unique_key_keeps_last_row),
        cmocka_unit_test(test_rows_are_routed_by_key),
        cmocka_unit_test(test_low_memory_flushes_segments),
        cmocka_unit_test(test_memory_limit),
        cmocka_unit_test(test_load_of_rejected_messages_begins_with_little_memory),
        cmocka_unit_test(test_max_filter_ratio),
        cmocka_unit_test(test_bad_row_is_counted_and_logged),
        cmocka_unit_test(test_zero_tolerance_stops_early),
        cmocka_unit_test(test_json_wide_numbers),
        cmocka_unit_test(test_instants_go_to_the_zone_of_the_table),
        cmocka_unit_test(test_json_without_matching_keys),
        cmocka_unit_test(test_json_missing_key_uses_default),
        cmocka_unit_test(test_json_malformed_document),
        cmocka_unit_test(test_column_list),
        cmocka_unit_test(test_two_phase_and_joined_loads),
        cmocka_unit_test(test_duplicate_label),
        cmocka_unit_test(test_disconnect_aborts),
        cmocka_unit_test(test_load_timeout),
        cmocka_unit_test(test_stop_request_aborts),
        cmocka_unit_test(test_unconfirmed_abort_is_unknown),
        cmocka_unit_test(test_lost_report_response),
        cmocka_unit_test(test_publish_timeout),
        cmocka_unit_test(test_write_quorum),
        cmocka_unit_test(test_outcomes),
        cmocka_unit_test(test_publish_polling),
        cmocka_unit_test(test_prefetch_timeout_and_cancel),
        cmocka_unit_test(test_helpers_encode_the_same_segments),
        cmocka_unit_test(test_helpers_parse_the_same_rows),
        cmocka_unit_test(test_batches_do_not_change_the_rowsets),
        cmocka_unit_test(test_helpers_with_changed_rules),
        cmocka_unit_test(test_helpers_are_optional),
        cmocka_unit_test(test_timeout_with_helpers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
