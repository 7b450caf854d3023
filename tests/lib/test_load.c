/* SPDX-License-Identifier: Apache-2.0 */
/* Client helpers for integration tests. */
#include "tests/lib/test_load.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/json.h"
#include "tests/lib/test_cluster.h"

enum { POLL_MS = 20, TARGET_BYTES = 4096 };

/* ---- JSON ---- */

static void copy_text(const struct json_value *value, char *out, size_t cap)
{
    struct slice text = json_value_text(value);
    size_t len = text.len < cap ? text.len : cap - 1;

    if (json_value_kind(value) == JSON_BOOL)
        text = slice_str(json_value_bool(value) ? "true" : "false"), len = text.len;
    if (len > 0)
        memcpy(out, text.data, len);
    out[len] = '\0';
}

static long long get_number(const struct json_value *object, const char *name)
{
    char text[TEST_WORD_BYTES];

    copy_text(json_value_get(object, name), text, sizeof text);
    return strtoll(text, NULL, 10);
}

const char *test_json(const struct test_response *response, const char *name, char *out, size_t cap)
{
    struct json_doc *doc;

    out[0] = '\0';
    if (json_doc_parse(response->body, response->body_len, NULL, &doc, NULL) != 0)
        fail_msg("not JSON: %s", response->body);
    copy_text(json_value_get(json_doc_root(doc), name), out, cap);
    json_doc_close(doc);
    return out;
}

/* ---- statements ---- */

static void run_statement(uint16_t port, const char *db, const char *statement,
                          struct test_response *response)
{
    char target[TARGET_BYTES];
    struct buf body = BUF_INIT;

    snprintf(target, sizeof target, "/api/query/default_cluster%s%s", db[0] != '\0' ? "/" : "", db);
    buf_append_str(&body, "{\"stmt\":");
    json_append_cstr(&body, statement);
    buf_append_str(&body, "}");
    struct test_call call = {
        .port = port, .method = "POST", .target = target, .body = body.data, .len = body.len};
    test_http(&call, response);
    buf_close(&body);
}

void test_sql(uint16_t port, const char *db, const char *statement)
{
    struct test_response response;
    char code[TEST_WORD_BYTES];

    run_statement(port, db, statement, &response);
    if (strcmp(test_json(&response, "code", code, sizeof code), "0") != 0)
        fail_msg("%s: %s", statement, response.body);
    test_response_close(&response);
}

void test_sql_fails(uint16_t port, const char *db, const char *statement, char *out, size_t cap)
{
    struct test_response response;
    char code[TEST_WORD_BYTES];

    run_statement(port, db, statement, &response);
    assert_int_equal(response.status, 200);
    if (strcmp(test_json(&response, "code", code, sizeof code), "0") == 0)
        fail_msg("%s succeeded", statement);
    test_json(&response, "data", out, cap);
    test_response_close(&response);
}

/* ---- loads ---- */

bool test_load_parse(const struct test_response *response, struct test_load *load)
{
    struct json_doc *doc;

    memset(load, 0, sizeof *load);
    if (response->status != 200 ||
        json_doc_parse(response->body, response->body_len, NULL, &doc, NULL) != 0)
        return false;
    const struct json_value *root = json_doc_root(doc);
    load->txn = get_number(root, "TxnId");
    copy_text(json_value_get(root, "Label"), load->label, sizeof load->label);
    copy_text(json_value_get(root, "TwoPhaseCommit"), load->two_phase, sizeof load->two_phase);
    copy_text(json_value_get(root, "Status"), load->status, sizeof load->status);
    copy_text(json_value_get(root, "ExistingJobStatus"), load->existing, sizeof load->existing);
    copy_text(json_value_get(root, "Message"), load->message, sizeof load->message);
    copy_text(json_value_get(root, "ErrorURL"), load->error_url, sizeof load->error_url);
    load->total = get_number(root, "NumberTotalRows");
    load->loaded = get_number(root, "NumberLoadedRows");
    load->filtered = get_number(root, "NumberFilteredRows");
    load->unselected = get_number(root, "NumberUnselectedRows");
    load->bytes = get_number(root, "LoadBytes");
    json_doc_close(doc);
    return load->status[0] != '\0';
}

void test_load(uint16_t port, const char *db, const char *table, const char *headers,
               const void *body, size_t len, struct test_load *load)
{
    char target[TARGET_BYTES];
    struct test_response response;

    snprintf(target, sizeof target, "/api/%s/%s/_stream_load", db, table);
    struct test_call call = {.port = port,
                             .method = "PUT",
                             .target = target,
                             .headers = headers,
                             .body = body,
                             .len = len,
                             .expect = true,
                             .follow = true};
    test_http(&call, &response);
    if (!test_load_parse(&response, load))
        fail_msg("not a load response: %d %s", response.status, response.body);
    test_response_close(&response);
}

void test_load_text(uint16_t port, const char *db, const char *table, const char *headers,
                    const char *body, struct test_load *load)
{
    test_load(port, db, table, headers, body, strlen(body), load);
}

void test_assert_loaded(const struct test_load *load, long long total, long long filtered)
{
    if (strcmp(load->status, "Success") != 0)
        fail_msg("load %s: %s, %s", load->label, load->status, load->message);
    assert_int_equal(load->total, total);
    assert_int_equal(load->filtered, filtered);
    assert_int_equal(load->loaded, total - filtered);
    assert_int_equal(load->unselected, 0);
}

void test_assert_load_failed(const struct test_load *load, const char *message)
{
    if (strcmp(load->status, "Fail") != 0 || strstr(load->message, message) == NULL)
        fail_msg("expected Fail with '%s', got %s: %s", message, load->status, load->message);
    assert_int_equal(load->loaded, 0);
}

/* ---- two-phase commit ---- */

bool test_2pc(uint16_t port, const char *db, const char *headers, bool may_fail,
              struct test_2pc *out)
{
    char target[TARGET_BYTES];
    struct test_response response;
    struct json_doc *doc;

    memset(out, 0, sizeof *out);
    snprintf(target, sizeof target, "/api/%s/_stream_load_2pc", db);
    struct test_call call = {.port = port, .method = "PUT", .target = target, .headers = headers};
    enum test_http_end end = test_http_try(&call, &response);
    bool ok = end == TEST_HTTP_OK && response.status == 200 &&
              json_doc_parse(response.body, response.body_len, NULL, &doc, NULL) == 0;
    if (ok) {
        const struct json_value *root = json_doc_root(doc);

        copy_text(json_value_get(root, "status"), out->status, sizeof out->status);
        copy_text(json_value_get(root, "msg"), out->msg, sizeof out->msg);
        out->txn = get_number(root, "txn_id");
        json_doc_close(doc);
    }
    test_response_close(&response);
    if (!ok && !may_fail)
        fail_msg("no response from _stream_load_2pc to %s", headers);
    return ok;
}

void test_2pc_txn(uint16_t port, const char *db, const char *operation, long long txn,
                  struct test_2pc *response)
{
    char headers[TEST_TEXT_BYTES];

    snprintf(headers, sizeof headers, "txn_operation: %s\r\ntxn_id: %lld\r\n", operation, txn);
    test_2pc(port, db, headers, false, response);
}

void test_commit(uint16_t port, const char *db, long long txn)
{
    struct test_2pc response;

    test_2pc_txn(port, db, "commit", txn, &response);
    if (strcmp(response.status, "Success") != 0)
        fail_msg("commit of %lld: %s, %s", txn, response.status, response.msg);
}

/* ---- status ---- */

void test_state(uint16_t port, const char *db, const char *label, char out[TEST_WORD_BYTES])
{
    char target[TARGET_BYTES];
    struct test_response response;
    struct test_call call = {.port = port, .target = target};

    snprintf(target, sizeof target, "/api/%s/get_load_state?label=%s", db, label);
    test_http(&call, &response);
    test_json(&response, "data", out, TEST_WORD_BYTES);
    test_response_close(&response);
}

void test_wait_state(uint16_t port, const char *db, const char *label, const char *state)
{
    char target[TARGET_BYTES];
    char text[TEST_WORD_BYTES];

    snprintf(target, sizeof target, "/api/%s/get_load_state?label=%s", db, label);
    snprintf(text, sizeof text, "\"data\":\"%s\"", state);
    test_wait_body(port, target, text);
}

void test_wait_online(uint16_t port, unsigned count)
{
    char text[TEST_WORD_BYTES];

    snprintf(text, sizeof text, "\"online_backend_num\":%u,", count);
    test_wait_body(port, "/api/health", text);
}

void test_wait_body(uint16_t port, const char *target, const char *text)
{
    struct test_call call = {.port = port, .target = target};
    uint64_t until = test_now_ms() + TEST_WAIT_MS;

    for (;;) {
        struct test_response response;

        test_http(&call, &response);
        bool found = strstr(response.body, text) != NULL;
        if (!found && test_now_ms() > until)
            fail_msg("timed out waiting for %s in %s: %s", text, target, response.body);
        test_response_close(&response);
        if (found)
            return;
        test_sleep_ms(POLL_MS);
    }
}

/* ---- reads ---- */

void test_get(uint16_t port, const char *db, const char *table, const char *route,
              struct test_response *response)
{
    char target[TARGET_BYTES];
    struct test_call call = {.port = port, .target = target, .follow = true};

    snprintf(target, sizeof target, "/api/%s/%s/%s", db, table, route);
    test_http(&call, response);
}

char *test_rows(uint16_t port, const char *db, const char *table, const char *route)
{
    char full[TARGET_BYTES];
    struct test_response response;

    snprintf(full, sizeof full, "%s%sformat=csv", route, strchr(route, '?') != NULL ? "&" : "?");
    test_get(port, db, table, full, &response);
    if (response.status != 200)
        fail_msg("%s of %s: %d %s", route, table, response.status, response.body);
    char *rows = response.body;
    response.body = NULL;
    test_response_close(&response);
    return rows;
}

void test_assert_rows(uint16_t port, const char *db, const char *table, const char *route,
                      const char *expected)
{
    char *rows = test_rows(port, db, table, route);

    if (strcmp(rows, expected) != 0)
        fail_msg("%s of %s:\n%sexpected:\n%s", route, table, rows, expected);
    free(rows);
}

size_t test_row_count(uint16_t port, const char *db, const char *table, const char *route)
{
    char *rows = test_rows(port, db, table, route);
    size_t count = 0;

    for (const char *at = rows; (at = strchr(at, '\n')) != NULL; at++)
        count++;
    free(rows);
    return count;
}
