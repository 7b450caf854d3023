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
#include "participant/ingest/small_load.h"
#include "tests/lib/fake_clock.h"
#include "tests/lib/fake_load_world.h"
#include "tests/lib/test_dir.h"

struct fixture {
    struct fake_load_world world;
    struct fake_clock clock;
    struct live_requests *live;
    struct node_identity identity;
    struct test_dir dir;
    struct error_logs *errors;
    struct memory_budget memory;
    struct load_context context;
    struct load *load;
    void (*prefetch)(void *data);
    bool (*peek)(void *data, struct slice *body);
    bool has_length;
    bool expects_continue;    /* the source has accept even with prefetch */
    struct loop_call later;   /* posted by prefetch_body, if it is set */
    struct loop_waiter other; /* a request that competes for the loop */
    bool other_was_first;
    struct load_result result;
    const char *headers; /* "name: value; name: value" */
    const char *body;
    size_t len;
    size_t at;
    size_t piece;
    bool accepted;
    int read_err;         /* returned at the end of the body */
    uint64_t ms_per_read; /* each read advances the clock by this much */
    bool stop_in_read;    /* simulate an external abort during a read */
    bool (*is_ahead)(struct load_source *source);
    char values[16][256]; /* storage for the header values that lookup() returns */
    unsigned value_count;
};

static void setup(struct fixture *f, uint8_t key_model, uint32_t keys, const char *columns,
                  uint32_t buckets)
{
    memset(f, 0, sizeof *f);
    fake_load_world_init(&f->world, key_model, keys, columns, buckets);
    fake_clock_init(&f->clock);
    f->live = live_requests_open();
    atomic_store(&f->identity.node, 1);
    atomic_store(&f->identity.epoch, 3);
    test_dir_make(&f->dir);
    assert_int_equal(
        error_logs_open(f->dir.path, &f->clock.clock, random_system(), &f->errors, NULL), 0);
    f->memory = (struct memory_budget){.limit = 256 << 20, .holders = "loads", .advice = ""};
    f->context = (struct load_context){.calls = &f->world.calls,
                                       .clock = &f->clock.clock,
                                       .live = f->live,
                                       .identity = &f->identity,
                                       .errors = f->errors,
                                       .memory_bytes = 64 << 20,
                                       .memory_total_bytes = 128 << 20,
                                       .memory = &f->memory,
                                       .body_bytes_max = 1 << 30,
                                       .json_body_bytes_max = 1 << 30,
                                       .publish_wait_ms = 10};
    assert_int_equal(loop_open(&f->context.loop, NULL), 0);
    f->context.loads_max = 1;
    load_context_open(&f->context);
    f->world.loop = f->context.loop;
    f->world.clock = &f->clock;
    f->piece = 1000;
}

static void teardown(struct fixture *f)
{
    load_context_close(&f->context);
    loop_close(f->context.loop);
    fake_load_world_close(&f->world);
    live_requests_close(f->live);
    error_logs_close(f->errors);
    test_dir_remove(&f->dir);
}

/* Finds "name: value" in f->headers. */
static const char *lookup(void *ctx, const char *name)
{
    struct fixture *f = ctx;
    size_t len = strlen(name);

    for (const char *p = f->headers; *p != 0;) {
        const char *end = strstr(p, "; ");
        size_t item = end != NULL ? (size_t)(end - p) : strlen(p);
        if (item > len + 2 && strncasecmp(p, name, len) == 0 && p[len] == ':') {
            char *value = f->values[f->value_count++ % 16];
            snprintf(value, sizeof f->values[0], "%.*s", (int)(item - len - 2), p + len + 2);
            return value;
        }
        p += item + (end != NULL ? 2 : 0);
    }
    return NULL;
}

static int read_body(struct load_source *source, uint8_t *out, size_t cap, uint64_t deadline_ms,
                     size_t *n, struct tg_errmsg *msg)
{
    struct fixture *f = source->ctx;
    size_t left = f->len - f->at;

    assert_true(f->accepted);
    fake_clock_advance_ms(&f->clock, f->ms_per_read);
    if (clock_monotonic_ms(&f->clock.clock) >= deadline_ms)
        return tg_fail(msg, TG_TIMEOUT, "[TIMEOUT]the body did not come in time");
    if (f->stop_in_read) {
        live_requests_stop_all(f->live);
        return tg_fail(msg, TG_CANCELED, "[CANCELLED]the load was told to stop");
    }
    *n = left < cap ? left : cap;
    *n = *n < f->piece ? *n : f->piece;
    memcpy(out, f->body + f->at, *n);
    f->at += *n;
    source->received += *n;
    if (*n == 0 && f->read_err != 0)
        return tg_fail(msg, f->read_err, "[CANCELLED]sender is gone");
    return 0;
}

static void accept_body(struct load_source *source)
{
    struct fixture *f = source->ctx;
    f->accepted = true;
}

static void on_done(void *data, const struct load_result *result)
{
    struct fixture *f = data;

    f->result = *result;
    loop_stop(f->context.loop);
}

static enum load_status load(struct fixture *f, const char *headers, const char *body)
{
    struct load_options options;
    struct load_source source = {.read = read_body,
                                 .is_ahead = f->is_ahead,
                                 .accept = f->prefetch == NULL || f->expects_continue ? accept_body
                                                                                      : NULL,
                                 .ctx = f};
    struct tg_errmsg msg = {{0}};

    fake_load_world_reset(&f->world);
    f->headers = headers;
    f->body = body;
    f->len = strlen(body);
    f->at = 0;
    f->accepted = false;
    int err = load_options_parse(lookup, f, "made-up-label", &options, &msg);
    if (err != 0)
        fail_msg("%s", msg.text);
    struct load_request request = {.db = "d",
                                   .table = "t",
                                   .user = "root",
                                   .options = &options,
                                   .source = &source,
                                   .size_hint = f->has_length ? f->len : 0,
                                   .prefetch = f->prefetch,
                                   .peek = f->peek,
                                   .done = on_done,
                                   .data = f};
    f->load = load_start(&f->context, &request);
    loop_run(f->context.loop);
    load_options_close(&options);
    return f->result.status;
}

static void check_counts(const struct fixture *f, uint64_t total, uint64_t loaded,
                         uint64_t filtered)
{
    assert_int_equal(f->result.total_rows, total);
    assert_int_equal(f->result.loaded_rows, loaded);
    assert_int_equal(f->result.filtered_rows, filtered);
}

static void check_rows(struct fixture *f, const char *expected)
{
    char *rows = fake_load_world_rows(&f->world, 1);
    assert_string_equal(rows, expected);
    free(rows);
}

static void check_errors(struct fixture *f, const char *expected)
{
    struct buf text = BUF_INIT;
    assert_int_equal(error_logs_read(f->errors, f->result.error_file, &text), 0);
    assert_string_equal(buf_cstr(&text), expected);
    buf_close(&text);
}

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
    assert_int_equal(f.world.messages[1], 1); /* pieces and seal together */
    assert_int_equal(f.result.txn, FAKE_TXN);
    teardown(&f);
}

static void test_unique_key_keeps_last_row(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_UNIQUE, 1, "k INT, v VARCHAR(20)", 1);
    assert_int_equal(load(&f, "column_separator: ,; hidden_columns: __DORIS_DELETE_SIGN__",
                          "2,a,0\n1,b,0\n2,c,1\n1,d,0\n"),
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
    assert_int_equal(load(&f, "", buf_cstr(&body)), LOAD_SUCCESS);
    atomic_store(&memory_budget_user(&f.memory, fair_share_user("root"))->used, f.memory.limit);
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
    check_errors(&f, "Reason: column(k) values is null while columns is not nullable. src line "
                     "[x]; \n");
    assert_string_equal(f.result.first_error,
                        "column(k) values is null while columns is not nullable");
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
    check_errors(&f, "Reason: There is no column matching jsonpaths in the json file, "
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
    (void)state; /* rule 11 */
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

/* Runs a load and prints all that it returns or stores. */
static void describe_load(struct fixture *f, const char *headers, const char *body, struct buf *out)
{
    const struct load_result *r = &f->result;
    const uint64_t memory = atomic_load(&f->memory.used);

    load(f, headers, body);
    buf_printf(out, "%s: total %lu, loaded %lu, filtered %lu, unselected %lu\n", r->message,
               r->total_rows, r->loaded_rows, r->filtered_rows, r->unselected_rows);
    for (uint32_t i = 0; i < r->conversions.entry_count; i++)
        buf_printf(out, "%s changed %lu times, first from %s\n", r->conversions.entries[i].column,
                   r->conversions.entries[i].count, r->conversions.entries[i].example);
    for (uint32_t i = 0; r->status == LOAD_SUCCESS && i < f->world.done.tablet_count; i++) {
        const struct load_report_tablet *tablet = &f->world.done.tablets[i];
        buf_printf(out, "tablet %lu: %lu rows, %lu bytes, digest %lx\n", tablet->tablet,
                   tablet->rows, tablet->bytes, checksum64(&tablet->digest, sizeof tablet->digest));
    }
    buf_printf(out, "%s, error %d, %lu bytes, accepted %d, schema %u, first error: %s\n",
               load_status_name(r->status), r->err, r->status == LOAD_SUCCESS ? r->bytes : 0,
               f->accepted,
               r->status == LOAD_SUCCESS ? f->world.done.schema_id : f->world.failed.schema_id,
               r->first_error);
    for (uint32_t b = 0; r->status == LOAD_SUCCESS && b < f->world.buckets; b++) {
        const struct fake_replica *replica = &f->world.tablets[f->world.replicas][b];
        struct buf stored = BUF_INIT;

        rowset_meta_encode(&replica->meta, &stored);
        buf_append(&stored, replica->content.data, replica->content.len);
        buf_printf(out, "stored %lx\n", checksum64(stored.data, stored.len));
        buf_close(&stored);
    }
    if (r->error_file[0] != 0)
        assert_int_equal(error_logs_read(f->errors, r->error_file, out), 0);
    assert_int_equal(atomic_load(&f->memory.used), memory);
}

/* Checks that helpers change nothing. Returns whether they were used. */
static bool compare_with_helpers(struct fixture *f, const char *headers, const char *body)
{
    const struct thread_pool_options options = {.threads_max = 3, .queue_max = 3};
    struct buf serial = BUF_INIT;
    struct buf parallel = BUF_INIT;

    describe_load(f, headers, body, &serial);
    f->context.helpers = thread_pool_open(&options);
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
    f.world.buckets = 6; /* more flushes at the end than can run at once */
    compare_with_helpers(&f, "", buf_cstr(&body));
    assert_int_equal(f.result.status, LOAD_SUCCESS);
    buf_close(&body);
    teardown(&f);
}

struct parse_case {
    const char *headers;
    const char *start;
    const char *row;        /* a format with the key and a number */
    const char *damage[10]; /* inserted at random positions */
};

static void make_body(const struct parse_case *c, struct random_source *random,
                      uint64_t damage_rate, struct buf *body)
{
    size_t kinds = 0;
    char row[128];

    while (c->damage[kinds] != NULL)
        kinds++;
    buf_clear(body);
    buf_append_str(body, c->start);
    for (unsigned i = 0; i < 200; i++) {
        int len = snprintf(row, sizeof row, c->row, (unsigned)random_below(random, 150), i);
        size_t at = random_below(random, 2) == 0 ? 0 : random_below(random, (uint64_t)len);
        const char *damage = c->damage[random_below(random, kinds)];

        buf_append(body, row, at);
        buf_append_str(body, random_below(random, 200) < damage_rate ? damage : "");
        buf_append_str(body, row + at);
    }
    body->len -= random_below(random, 2);
}

static bool is_mostly_ahead(struct load_source *source)
{
    return source->received % 5 != 0;
}

#define ANY_RATIO "max_filter_ratio: 1; "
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
    f.context.helpers =
        thread_pool_open(&(struct thread_pool_options){.threads_max = 1, .queue_max = 8});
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

/* ---- small loads on the loop ---- */

static void prefetch_body(void *data)
{
    struct fixture *f = data;

    assert_false(f->accepted);
    f->accepted = true;
    if (f->later.run != NULL)
        loop_post(f->context.loop, &f->later);
    load_input_ready(f->load);
}

static bool peek_body(void *data, struct slice *body)
{
    const struct fixture *f = data;

    *body = slice_of(f->body, f->len);
    return f->read_err == 0;
}

static void allow_loop(struct fixture *f)
{
    f->has_length = true;
    f->prefetch = prefetch_body;
    f->peek = peek_body;
}

/* Checks that trying the loop changes nothing. Returns whether the loop wrote the rows. */
static bool compare_with_loop(struct fixture *f, const char *headers, const char *body)
{
    bool on_loop = false;

    for (unsigned expects = 0; expects < 2; expects++) {
        struct buf worker = BUF_INIT;
        struct buf tried = BUF_INIT;

        allow_loop(f);
        f->expects_continue = expects;
        f->peek = NULL;
        describe_load(f, headers, body, &worker);
        assert_false(f->result.on_loop);
        const unsigned messages = f->world.messages[1];
        f->peek = peek_body;
        describe_load(f, headers, body, &tried);
        if (strcmp(buf_cstr(&worker), buf_cstr(&tried)) != 0)
            fail_msg("%s:\n%s\nbut after the loop:\n%s", headers, buf_cstr(&worker),
                     buf_cstr(&tried));
        assert_int_equal(f->world.messages[1], messages);
        assert_true(!f->result.on_loop || f->at == 0); /* no worker has read the source */
        assert_true(expects == 0 || on_loop == f->result.on_loop);
        on_loop = f->result.on_loop;
        buf_close(&worker);
        buf_close(&tried);
    }
    return on_loop;
}

static void raise_level(struct msg_txn_begin_reply *plan)
{
    plan->feature_level = 2;
}

static void test_loop_writes_the_same_rows(void **state)
{
    static const struct parse_case cases[] = {
        {ANY_RATIO "column_separator: ,; format: csv_with_names; report_conversions: true",
         "k,v,n,id\n",
         "%u,truncated text,%u,\\N\n",
         {"\n", ",", "x", "\r", "\xff"}},
        {"column_separator: ,; strict_mode: true; enclose: \"",
         "",
         "%u,\"a\n\",%u,\\N\n",
         {",", "\""}},
        {ANY_RATIO "columns: k, n; hidden_columns: __DORIS_DELETE_SIGN__",
         "",
         "%u\t%u\n",
         {"\t1", "x"}},
        {ANY_RATIO "columns: k, n; partial_columns: true", "", "%u\t%u\n", {"x", "\t"}},
        {ANY_RATIO "format: json; read_json_by_line: true",
         "",
         "{\"k\":%u,\"n\":%u.5}\n",
         {"\n", "\"", "{"}},
        {ANY_RATIO "format: json; partial_columns: true",
         "",
         "{\"k\":%u,\"n\":%u}\n",
         {"\"v\":1,", "}"}},
    };
    struct random_seeded random;
    struct buf body = BUF_INIT;
    struct fixture f;
    (void)state;
    random_seeded_init(&random, 1);
    setup(&f, KEY_UNIQUE, 1, "k INT, v VARCHAR(8), n INT, id BIGINT NOT NULL AUTO_INCREMENT", 3);
    f.world.schema.merge_on_write = true;
    f.world.replicas = 3;
    f.world.edit_plan = raise_level;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        for (unsigned round = 0; round < 8; round++) {
            make_body(&cases[i], &random.source, round, &body);
            f.read_err = round == 7 ? TG_CLOSED : 0;
            const bool on_loop = compare_with_loop(&f, cases[i].headers, buf_cstr(&body));

            if (on_loop != (f.result.status == LOAD_SUCCESS && f.result.filtered_rows == 0) ||
                (round == 0 && !on_loop))
                fail_msg("%s, round %u: %s %s", cases[i].headers, round, f.result.message,
                         f.result.first_error);
        }
    }
    buf_close(&body);
    teardown(&f);
}

/* An attempt changes the rules in the plan's schema. */
static void test_worker_repeats_with_the_rules_of_the_table(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_AGGREGATE, 1, "k INT, v INT", 1);
    f.world.schema.columns[1].rule = RULE_SUM;
    assert_true(compare_with_loop(&f, "negative: true", "1\t1\n"));
    assert_false(compare_with_loop(&f, ANY_RATIO "negative: true", "1\t1\nbad\n"));
    check_counts(&f, 2, 1, 1);
    teardown(&f);
}

static void name_zone(struct msg_txn_begin_reply *plan)
{
    strcpy(plan->zones.cluster, "Europe/Berlin");
}

/* No row finds its partition, so the load asks for the others. */
static void omit_partitions(struct msg_txn_begin_reply *plan)
{
    plan->partitions.kind = PARTITION_LIST;
    plan->partitions.column_count = 1;
    plan->has_more_partitions = true;
    assert_int_equal(partition_add_value(plan->partitions.list, slice_str("x")), 0);
}

static void require_scan(struct msg_txn_begin_reply *plan)
{
    plan->must_scan_keys = true;
}

static int scan_no_keys(void *data, const struct key_scan *scan, struct tg_errmsg *msg)
{
    (void)scan;
    (void)msg;
    assert_false(loop_is_current_thread(data));
    return 0;
}

static void test_what_may_block_needs_a_worker(void **state)
{
    static void (*const edits[])(struct msg_txn_begin_reply *) = {name_zone, omit_partitions,
                                                                  require_scan};
    static const char *const headers[] = {"where: k > 0", "columns: x, k = x + 1", "columns: none",
                                          "compress_type: gz"};
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.context.scan_keys = scan_no_keys;
    f.context.scan_data = f.context.loop;
    assert_true(compare_with_loop(&f, "", "1\n"));
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++)
        assert_false(compare_with_loop(&f, headers[i], "1\n"));
    assert_true(compare_with_loop(&f, "format: json", "{\"k\":1}"));
    assert_false(compare_with_loop(&f, "format: json; jsonpaths: [\"$.k\"]", "{\"k\":1}"));
    for (size_t i = 0; i < sizeof edits / sizeof edits[0]; i++) {
        f.world.edit_plan = edits[i];
        assert_false(compare_with_loop(&f, ANY_RATIO, "1\n"));
        assert_int_equal(f.result.status, LOAD_SUCCESS);
    }
    f.world.edit_plan = NULL;
    atomic_store(&f.memory.used, f.memory.limit / 4 * 3);
    assert_false(compare_with_loop(&f, "", "1\n"));
    teardown(&f);
}

static void test_long_work_needs_a_worker(void **state)
{
    static const struct {
        unsigned columns, buckets, default_bytes, rows, row_bytes;
        bool on_loop;
    } cases[] = {
        {1, 1, 0, 16, SMALL_LOAD_BODY_BYTES / 16, true},
        {1, 1, 0, 17, SMALL_LOAD_BODY_BYTES / 16, false},
        {1, 1, 0, SMALL_LOAD_ROWS - 1, 2, true},
        {1, 1, 0, SMALL_LOAD_ROWS + 1, 2, false},
        {SMALL_LOAD_COLUMNS, 1, 0, 1, 2, true},
        {SMALL_LOAD_COLUMNS + 1, 1, 0, 1, 2, false},
        {2, 1, 1000, 100, 2, true},
        {2, 1, 1000, 300, 2, false},
        {32, 64, 0, 30, 2, true},
        {32, 64, 0, 40, 2, false},
    };
    struct fixture f;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf columns = BUF_INIT;
        struct buf body = BUF_INIT;

        buf_append_str(&columns, "k VARCHAR(2000)");
        for (unsigned c = 1; c < cases[i].columns; c++)
            buf_printf(&columns, ", c%u STRING DEFAULT %0*d", c, (int)cases[i].default_bytes, 0);
        for (unsigned row = 0; row < cases[i].rows; row++)
            buf_printf(&body, "%0*u\n", (int)cases[i].row_bytes - 1, row % 10);
        setup(&f, KEY_DUPLICATE, 1, buf_cstr(&columns), cases[i].buckets);
        allow_loop(&f);
        if (load(&f, "columns: k", buf_cstr(&body)) != LOAD_SUCCESS ||
            f.result.on_loop != cases[i].on_loop)
            fail_msg("case %zu: %s", i, f.result.message);
        assert_int_equal(thread_pool_threads(f.context.workers), cases[i].on_loop ? 0 : 1);
        teardown(&f);
        buf_close(&columns);
        buf_close(&body);
    }
}

static void *respond_from_thread(void *data)
{
    fake_load_world_respond(data, 0);
    return NULL;
}

static void acknowledge(struct loop_call *call)
{
    struct fixture *f = call->data;
    pthread_t thread;

    if (f->world.held_count == 0) { /* the load is waiting for its turn */
        loop_post(f->context.loop, call);
        return;
    }
    assert_int_equal(f->world.done_calls, 0);
    assert_true(atomic_load(&f->memory.used) > 0);
    assert_int_equal(pthread_create(&thread, NULL, respond_from_thread, &f->world), 0);
    pthread_join(thread, NULL);
}

static void expire(struct loop_call *call)
{
    struct fixture *f = call->data;

    if (f->world.held_count == 0)
        loop_post(f->context.loop, call);
    else
        fake_clock_advance_ms(&f->clock, 3000);
}

static void test_loop_awaits_the_seals(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    allow_loop(&f);
    f.world.replicas = 3;
    f.world.silent[1] = f.world.silent[2] = true;
    f.later = (struct loop_call){.run = acknowledge, .data = &f};
    assert_int_equal(load(&f, "", "1\n"), LOAD_SUCCESS);
    assert_int_equal(f.world.done.tablets[0].sealed, 7);
    f.later.run = expire;
    assert_int_equal(load(&f, "timeout: 3", "1\n"), LOAD_FAIL);
    assert_non_null(strstr(f.result.message, "[TIMEOUT]"));
    assert_int_equal(f.world.done_calls, 0);
    assert_int_equal(f.world.state, TXN_ABORTED);
    assert_int_equal(atomic_load(&f.memory.used), 0);
    assert_int_equal(thread_pool_threads(f.context.workers), 0);
    teardown(&f);
}

static void note_order(void *data)
{
    struct fixture *f = data;

    f->other_was_first = f->world.messages[1] == 0;
}

static void prefetch_in_full_turn(void *data)
{
    struct fixture *f = data;

    f->other = (struct loop_waiter){.run = note_order, .data = f};
    while (loop_admit(f->context.loop, LOOP_USERS, &f->other))
        continue;
    prefetch_body(f);
}

static void test_small_load_waits_for_its_turn(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    allow_loop(&f);
    f.prefetch = prefetch_in_full_turn;
    assert_int_equal(load(&f, "", "1\n"), LOAD_SUCCESS);
    assert_true(f.result.on_loop && f.other_was_first);
    teardown(&f);
}

/* The fake leader is of a release before feature level 2. */
static void test_absent_field_needs_feature_level(void **state)
{
    static const char HEADERS[] = "format: json; partial_columns: true";
    struct fixture f;
    (void)state;
    setup(&f, KEY_UNIQUE, 1, "k INT, a INT, b INT", 1);
    f.world.schema.merge_on_write = true;
    assert_int_equal(load(&f, HEADERS, "{\"k\":1,\"a\":1}"), LOAD_FAIL);
    assert_non_null(strstr(f.result.message, "omits column 'b'"));
    assert_int_equal(load(&f, HEADERS, "{\"k\":1,\"a\":1,\"b\":null}"), LOAD_SUCCESS);
    assert_int_equal(load(&f, HEADERS, "{\"k\":1,\"__DORIS_DELETE_SIGN__\":1}"), LOAD_SUCCESS);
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
        cmocka_unit_test(test_max_filter_ratio),
        cmocka_unit_test(test_bad_row_is_counted_and_logged),
        cmocka_unit_test(test_zero_tolerance_stops_early),
        cmocka_unit_test(test_json_wide_numbers),
        cmocka_unit_test(test_json_without_matching_keys),
        cmocka_unit_test(test_json_missing_key_uses_default),
        cmocka_unit_test(test_json_malformed_document),
        cmocka_unit_test(test_column_list),
        cmocka_unit_test(test_absent_field_needs_feature_level),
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
        cmocka_unit_test(test_worker_repeats_with_the_rules_of_the_table),
        cmocka_unit_test(test_loop_writes_the_same_rows),
        cmocka_unit_test(test_what_may_block_needs_a_worker),
        cmocka_unit_test(test_long_work_needs_a_worker),
        cmocka_unit_test(test_loop_awaits_the_seals),
        cmocka_unit_test(test_small_load_waits_for_its_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
