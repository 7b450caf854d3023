/* SPDX-License-Identifier: Apache-2.0 */
/* Wire compatibility: the exact responses that Apache Doris connectors match on. */
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/test_cluster.h"
#include "tests/lib/test_load.h"

#define DETAIL "TStatus: errCode = 2, detailMessage = "

static struct test_cluster cluster;
static uint16_t coordinator;
static uint16_t participant;

static int setup(void **state)
{
    (void)state;
    test_cluster_start(&cluster, 3, 3, TEST_WAIT_VISIBLE);
    /* A follower, so that everything here is forwarded. */
    coordinator = cluster.coordinators[(test_cluster_leader(&cluster) + 1) % 3].http;
    participant = cluster.participants[0].http;
    test_wait_online(coordinator, 3);
    test_sql(coordinator, "", "CREATE DATABASE d");
    test_sql(coordinator, "d",
             "CREATE TABLE t (k INT, v VARCHAR(20)) DUPLICATE KEY(k) "
             "DISTRIBUTED BY HASH(k) BUCKETS 2");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_cluster_end(&cluster);
    return 0;
}

/* Replaces each number after ": " with N, since ids and timings vary. */
static void mask_numbers(char *text)
{
    char *to = text;

    /* Look back at the output, because the input is overwritten in place. */
    for (const char *at = text; *at != '\0';) {
        if (to > text + 1 && to[-1] == ' ' && to[-2] == ':' && isdigit((unsigned char)*at)) {
            while (isdigit((unsigned char)*at))
                at++;
            *to++ = 'N';
        } else {
            *to++ = *at++;
        }
    }
    *to = '\0';
}

static void put_load(uint16_t port, const char *headers, const char *body,
                     struct test_response *response)
{
    struct test_call call = {.port = port,
                             .method = "PUT",
                             .target = "/api/d/t/_stream_load",
                             .headers = headers,
                             .body = body,
                             .len = strlen(body),
                             .expect = true,
                             .follow = true};

    test_http(&call, response);
}

/* ---- redirects ---- */

static void redirect_of(const char *head, struct test_response *response)
{
    int fd = test_socket_open(coordinator, false);

    assert_true(test_socket_send_text(fd, head));
    assert_int_equal(test_socket_response(fd, TEST_HTTP_TIMEOUT_MS, response), TEST_HTTP_OK);
    test_socket_close(fd);
    assert_int_equal(response->status, 307);
    assert_int_equal(response->body_len, 0);
    assert_false(response->continued);
}

static bool is_participant_url(const char *location, const char *userinfo, const char *path)
{
    char expected[512];

    for (unsigned i = 0; i < cluster.participant_count; i++) {
        snprintf(expected, sizeof expected, "http://%s127.0.0.1:%u%s", userinfo,
                 cluster.participants[i].http, path);
        if (strcmp(location, expected) == 0)
            return true;
    }
    fprintf(stderr, "Location: %s\n", location);
    return false;
}

static void test_redirect_before_body(void **state)
{
    struct test_response response;
    char text[512];

    (void)state;
    redirect_of("PUT /api/d/t/_stream_load HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\n"
                "Authorization: Basic cm9vdDo=\r\nContent-Length: 1000\r\n\r\n",
                &response);
    assert_non_null(strstr(response.head, "\r\nLocation: http://root:@127.0.0.1:"));
    test_response_header(&response, "content-type", text, sizeof text);
    assert_string_equal(text, "text/html;charset=utf-8");
    test_response_header(&response, "location", text, sizeof text);
    assert_true(is_participant_url(text, "root:@", "/api/d/t/_stream_load?"));
    test_response_close(&response);
}

static void test_redirect_keeps_query(void **state)
{
    struct test_response response;
    char text[512];

    (void)state;
    redirect_of("PUT /api/d/t/_stream_load?a=b%20c&d HTTP/1.1\r\nHost: x\r\n"
                "Authorization: Basic cm9vdDo=\r\n\r\n",
                &response);
    test_response_header(&response, "location", text, sizeof text);
    assert_true(is_participant_url(text, "root:@", "/api/d/t/_stream_load?a=b%20c&d"));
    test_response_close(&response);
}

static void test_redirects_reach_all_participants(void **state)
{
    bool seen[TEST_NODES_MAX] = {false};
    struct test_response response;
    char text[512];

    (void)state;
    uint64_t until = test_now_ms() + TEST_WAIT_MS;
    while (!(seen[0] && seen[1] && seen[2]) && test_now_ms() < until) {
        redirect_of("PUT /api/d/t/_stream_load HTTP/1.1\r\nHost: x\r\n"
                    "Authorization: Basic cm9vdDo=\r\n\r\n",
                    &response);
        test_response_header(&response, "location", text, sizeof text);
        for (unsigned p = 0; p < cluster.participant_count; p++) {
            char address[64];

            snprintf(address, sizeof address, ":%u/", cluster.participants[p].http);
            seen[p] = seen[p] || strstr(text, address) != NULL;
        }
        test_response_close(&response);
    }
    assert_true(seen[0] && seen[1] && seen[2]);
}

/* ---- load responses ---- */

static void test_load_response_fields(void **state)
{
    struct test_response response;

    (void)state;
    put_load(coordinator, "label: shape-1\r\ncolumn_separator: ,\r\ncomment: hello\r\n",
             "1,a\n2,b\n", &response);
    assert_int_equal(response.status, 200);
    mask_numbers(response.body);
    assert_string_equal(response.body, "{\n"
                                       "    \"TxnId\": N,\n"
                                       "    \"Label\": \"shape-1\",\n"
                                       "    \"Comment\": \"hello\",\n"
                                       "    \"TwoPhaseCommit\": \"false\",\n"
                                       "    \"Status\": \"Success\",\n"
                                       "    \"Message\": \"OK\",\n"
                                       "    \"NumberTotalRows\": N,\n"
                                       "    \"NumberLoadedRows\": N,\n"
                                       "    \"NumberFilteredRows\": N,\n"
                                       "    \"NumberUnselectedRows\": N,\n"
                                       "    \"LoadBytes\": N,\n"
                                       "    \"LoadTimeMs\": N,\n"
                                       "    \"BeginTxnTimeMs\": N,\n"
                                       "    \"StreamLoadPutTimeMs\": N,\n"
                                       "    \"ReadDataTimeMs\": N,\n"
                                       "    \"WriteDataTimeMs\": N,\n"
                                       "    \"ReceiveDataTimeMs\": N,\n"
                                       "    \"CommitAndPublishTimeMs\": N,\n"
                                       "    \"NumberChangedValues\": N\n"
                                       "}\n");
    test_response_close(&response);
}

static void test_label_already_exists_response(void **state)
{
    struct test_response response;
    struct test_load first;
    struct test_load load;
    char message[256];

    (void)state;
    test_load_text(coordinator, "d", "t", "label: twice\r\ncolumn_separator: ,\r\n", "1,a\n",
                   &first);
    test_assert_loaded(&first, 1, 0);
    put_load(coordinator, "label: twice\r\ncolumn_separator: ,\r\ntwo_phase_commit: true\r\n",
             "1,a\n", &response);
    assert_true(test_load_parse(&response, &load));
    assert_int_equal(load.txn, -1);
    assert_string_equal(load.status, "Label Already Exists");
    assert_string_equal(load.existing, "FINISHED");
    assert_string_equal(load.two_phase, "true");
    assert_string_equal(load.label, "twice");
    snprintf(message, sizeof message,
             "[LABEL_ALREADY_EXISTS]" DETAIL "Label [twice] has already been used, relate to txn "
             "[%lld], status [VISIBLE].",
             first.txn);
    assert_string_equal(load.message, message);
    assert_int_equal(load.total + load.loaded + load.filtered, 0);
    assert_non_null(strstr(response.body, "\"Status\": \"Label Already Exists\",\n"
                                          "    \"ExistingJobStatus\": \"FINISHED\",\n"
                                          "    \"Message\""));
    test_response_close(&response);
}

static void test_load_error_messages(void **state)
{
    struct test_load load;
    struct test_response response;

    (void)state;
    test_load_text(coordinator, "d", "nowhere", NULL, "1\n", &load);
    test_assert_load_failed(&load, "[NOT_FOUND]");
    assert_int_equal(load.txn, -1);
    test_load_text(coordinator, "nobody", "t", NULL, "1\n", &load);
    test_assert_load_failed(&load, "unknown database, database=nobody");
    test_load_text(coordinator, "d", "t", "label: bad label\r\n", "1\n", &load);
    test_assert_load_failed(&load, DETAIL "Label format error. regex: ");
    test_load_text(coordinator, "d", "t", "format: parrot\r\n", "1\n", &load);
    test_assert_load_failed(&load, "unknown data format, format=parrot");
    test_load_text(coordinator, "d", "t", "timeout: soon\r\n", "1\n", &load);
    test_assert_load_failed(&load, "[INVALID_ARGUMENT]Invalid format of 'timeout': 'soon', stoi");
    test_load_text(coordinator, "d", "t", "timeout: 0\r\n", "1\n", &load);
    test_assert_load_failed(&load,
                            "Invalid timeout: 0. Timeout should between 1 and 259200 seconds");
    test_load_text(coordinator, "d", "t", "label: a\r\nlabel: b\r\n", "1\n", &load);
    test_assert_load_failed(
        &load, "[INVALID_ARGUMENT]header 'label' was sent twice with different values");
    test_load_text(coordinator, "d", "t", "timeout: 900\r\ntimeout: 900\r\n", "1\ta\n", &load);
    assert_string_equal(load.status, "Success");
    struct test_call call = {.port = participant,
                             .method = "PUT",
                             .target = "/api/d/t/_stream_load",
                             .anonymous = true,
                             .body = "1,a\n",
                             .len = 4};
    test_http(&call, &response);
    assert_true(test_load_parse(&response, &load));
    test_assert_load_failed(&load, "[NOT_AUTHORIZED]no valid Basic authorization");
    test_response_close(&response);
}

static void test_error_log(void **state)
{
    struct test_load load;
    struct test_response response;
    static const char headers[] = "column_separator: ,\r\n";

    (void)state;
    test_load_text(coordinator, "d", "t", headers, "1,a\n2\n3,c\n", &load);
    test_assert_load_failed(&load, "[DATA_QUALITY_ERROR]too many filtered rows");
    assert_int_equal(load.filtered, 1);
    assert_int_equal(load.total, 3);
    test_load_text(coordinator, "d", "t",
                   "column_separator: ,\r\nmax_filter_ratio: 0.4\r\nlabel: some-bad\r\n",
                   "31,a\n2\n33,c\n", &load);
    test_assert_loaded(&load, 3, 1);
    const char *path = strstr(load.error_url, "/api/_load_error_log?file=");
    assert_non_null(path);
    struct test_call call = {
        .port = (uint16_t)atoi(strrchr(load.error_url, ':') + 1),
        .target = path,
        .anonymous = true,
    };
    test_http(&call, &response);
    assert_int_equal(response.status, 200);
    assert_non_null(strstr(response.body, "Reason: "));
    assert_non_null(strstr(response.body, "src line [2]; \n"));
    test_response_close(&response);
    call.target = "/api/_load_error_log?file=../../../etc/passwd";
    test_http(&call, &response);
    assert_int_equal(response.status, 404);
    test_response_close(&response);
}

/* ---- _stream_load_2pc ---- */

static long long precommitted(const char *label)
{
    struct test_load load;
    char headers[256];

    snprintf(headers, sizeof headers,
             "label: %s\r\ncolumn_separator: ,\r\ntwo_phase_commit: true\r\n", label);
    test_load_text(coordinator, "d", "t", headers, "9,z\n", &load);
    test_assert_loaded(&load, 1, 0);
    assert_string_equal(load.two_phase, "true");
    return load.txn;
}

static void assert_2pc(uint16_t port, const char *headers, const char *status, const char *format,
                       ...) __attribute__((format(printf, 4, 5)));
static void assert_2pc(uint16_t port, const char *headers, const char *status, const char *format,
                       ...)
{
    struct test_2pc response;
    char msg[TEST_TEXT_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(msg, sizeof msg, format, args);
    va_end(args);
    test_2pc(port, "d", headers, false, &response);
    if (strcmp(response.status, status) != 0 || strcmp(response.msg, msg) != 0)
        fail_msg("%s\n%s: %s\nexpected:\n%s: %s", headers, response.status, response.msg, status,
                 msg);
}

static void txn_headers(char *out, size_t cap, const char *operation, long long txn)
{
    snprintf(out, cap, "txn_operation: %s\r\ntxn_id: %lld\r\n", operation, txn);
}

static void test_commit_and_abort_messages(void **state)
{
    char headers[256];
    long long txn = precommitted("words-1");

    (void)state;
    txn_headers(headers, sizeof headers, "commit", txn);
    assert_2pc(coordinator, headers, "Success", "transaction [%lld] commit successfully.", txn);
    assert_2pc(participant, headers, "ANALYSIS_ERROR",
               DETAIL "transaction [%lld] is already visible, not pre-committed.", txn);
    txn_headers(headers, sizeof headers, "abort", txn);
    assert_2pc(coordinator, headers, "ANALYSIS_ERROR",
               DETAIL "transaction [%lld] is already VISIBLE, could not abort.", txn);
    txn = precommitted("words-2");
    txn_headers(headers, sizeof headers, "abort", txn);
    assert_2pc(participant, headers, "Success", "transaction [%lld] abort successfully.", txn);
    assert_2pc(coordinator, headers, "ANALYSIS_ERROR",
               DETAIL "transaction [%lld] is already aborted, abort reason: User Abort", txn);
    txn_headers(headers, sizeof headers, "commit", txn);
    assert_2pc(coordinator, headers, "ANALYSIS_ERROR",
               DETAIL "transaction [%lld] is already aborted. abort reason: User Abort", txn);
}

static void test_2pc_by_label(void **state)
{
    char headers[256];
    long long txn = precommitted("words-3");

    (void)state;
    assert_2pc(participant, "txn_operation: commit\r\nlabel: words-3\r\n", "Success",
               "label [words-3] commit successfully.");
    assert_2pc(coordinator, "txn_operation: commit\r\nlabel: words-3\r\n", "ANALYSIS_ERROR",
               DETAIL "transaction [%lld] is already visible, not pre-committed.", txn);
    assert_2pc(coordinator, "txn_operation: abort\r\nlabel: words-3\r\n", "ANALYSIS_ERROR",
               DETAIL "running transaction not found, label=words-3");
    assert_2pc(coordinator, "txn_operation: commit\r\nlabel: never\r\n", "ANALYSIS_ERROR",
               DETAIL "transaction not found, label=never");
    txn = precommitted("words-4");
    snprintf(headers, sizeof headers, "txn_operation: commit\r\nlabel: words-4\r\ntxn_id: %lld\r\n",
             txn);
    assert_2pc(coordinator, headers, "Success",
               "label [words-4] transaction [%lld] commit successfully.", txn);
}

static void test_invalid_2pc_messages(void **state)
{
    struct test_2pc response;

    (void)state;
    assert_2pc(coordinator, "txn_operation: commit\r\n", "FAILED",
               "No transaction id or label selected.");
    assert_2pc(coordinator, "txn_id: 1\r\n", "FAILED",
               "No transaction operation('commit' or 'abort') selected.");
    assert_2pc(coordinator, "txn_operation: commit\r\ntxn_id: x1\r\n", "INTERNAL_ERROR",
               "convert txn_id [x1] failed, reason=stoull");
    assert_2pc(participant, "txn_operation: COMMIT\r\ntxn_id: 1\r\n", "INTERNAL_ERROR",
               "transaction operation should be 'commit' or 'abort'");
    assert_2pc(coordinator, "txn_operation: commit\r\ntxn_id: 1\r\ntxn_id: 2\r\n",
               "INVALID_ARGUMENT", "header 'txn_id' was sent twice with different values");
    assert_2pc(participant, "txn_operation: commit\r\ntxn_operation: abort\r\ntxn_id: 1\r\n",
               "INVALID_ARGUMENT", "header 'txn_operation' was sent twice with different values");
    assert_2pc(coordinator, "txn_operation: commit\r\ntxn_id: 999999999\r\n", "ANALYSIS_ERROR",
               DETAIL "transaction [999999999] not found");
    assert_2pc(coordinator, "txn_operation: abort\r\ntxn_id: -1\r\n", "ANALYSIS_ERROR",
               DETAIL "transaction [-1] not found");
    test_2pc(coordinator, "nobody", "txn_operation: commit\r\ntxn_id: 1\r\n", false, &response);
    assert_string_equal(response.msg, DETAIL "unknown database, database=nobody");
}

static void test_txn_of_other_database_not_found(void **state)
{
    struct test_2pc response;
    long long txn = precommitted("words-5");
    char headers[256];

    (void)state;
    test_sql(coordinator, "", "CREATE DATABASE other");
    txn_headers(headers, sizeof headers, "commit", txn);
    test_2pc(coordinator, "other", headers, false, &response);
    assert_string_equal(response.status, "ANALYSIS_ERROR");
    assert_non_null(strstr(response.msg, "not found"));
    txn_headers(headers, sizeof headers, "abort", txn);
    assert_2pc(coordinator, headers, "Success", "transaction [%lld] abort successfully.", txn);
}

static void test_begin_response(void **state)
{
    struct test_response response;
    struct test_2pc parsed;
    char msg[256];
    char text[TEST_WORD_BYTES];
    struct test_call call = {.port = coordinator,
                             .method = "PUT",
                             .target = "/api/d/t/_stream_load_2pc",
                             .headers = "txn_operation: begin\r\nlabel: begun-1\r\n"};

    (void)state;
    test_http(&call, &response);
    test_json(&response, "status", text, sizeof text);
    assert_string_equal(text, "Success");
    long long txn = atoll(test_json(&response, "txn_id", text, sizeof text));
    assert_true(txn > 0);
    test_json(&response, "label", text, sizeof text);
    assert_string_equal(text, "begun-1");
    snprintf(msg, sizeof msg, "\"msg\": \"transaction [%lld] begin successfully.\"", txn);
    assert_non_null(strstr(response.body, msg));
    snprintf(msg, sizeof msg, "\"txn_id\": \"%lld\"", txn); /* all values are strings */
    assert_non_null(strstr(response.body, msg));
    test_response_close(&response);
    test_2pc(participant, "d", "txn_operation: begin\r\nlabel: begun-1\r\n", false, &parsed);
    assert_string_equal(parsed.status, "Label Already Exists");
    assert_int_equal(parsed.txn, txn);
    test_2pc_txn(coordinator, "d", "abort", txn, &parsed);
    assert_string_equal(parsed.status, "Success");
}

/* ---- small endpoints ---- */

static void assert_envelope(const char *method, const char *target, bool anonymous,
                            const char *expected)
{
    struct test_response response;
    struct test_call call = {
        .port = coordinator, .method = method, .target = target, .anonymous = anonymous};

    test_http(&call, &response);
    assert_int_equal(response.status, 200);
    size_t len = strlen(response.body);
    while (len > 0 && response.body[len - 1] == '\n')
        response.body[--len] = '\0';
    if (strcmp(response.body, expected) != 0)
        fail_msg("%s %s:\n%s\nexpected:\n%s", method, target, response.body, expected);
    test_response_close(&response);
}

#define OK(data)  "{\"msg\":\"success\",\"code\":0,\"data\":" data ",\"count\":0}"
#define BAD(data) "{\"msg\":\"Error\",\"code\":1,\"data\":" data ",\"count\":0}"

static void test_response_envelopes(void **state)
{
    (void)state;
    assert_envelope(
        "GET", "/api/bootstrap", true,
        OK("{\"replayedJournalId\":0,\"queryPort\":0,\"rpcPort\":0,\"arrowFlightSqlPort\":0,"
           "\"version\":\"\"}"));
    assert_envelope("GET", "/api/health", true,
                    OK("{\"online_backend_num\":3,\"total_backend_num\":3}"));
    assert_envelope("GET", "/api/d/get_load_state?label=never-seen", false, OK("\"UNKNOWN\""));
    assert_envelope("GET", "/api/d/get_load_state?label=shape-1", false, OK("\"VISIBLE\""));
    assert_envelope(
        "POST", "/api/d/_cancel?label=never-seen", false,
        BAD("\"errCode = 2, detailMessage = transaction not found, label=never-seen\""));
    assert_envelope(
        "POST", "/api/d/_cancel?label=shape-1", false,
        BAD("\"errCode = 2, detailMessage = running transaction not found, label=shape-1\""));
    assert_envelope("GET", "/api/backends", true,
                    "{\"msg\":\"Unauthorized\",\"code\":401,\"data\":\"Need auth information.\","
                    "\"count\":0}");
}

static void test_backends_and_schema(void **state)
{
    char expected[1024];

    (void)state;
    snprintf(expected, sizeof expected,
             OK("{\"backends\":[{\"ip\":\"127.0.0.1\",\"http_port\":%u,\"is_alive\":true},"
                "{\"ip\":\"127.0.0.1\",\"http_port\":%u,\"is_alive\":true},"
                "{\"ip\":\"127.0.0.1\",\"http_port\":%u,\"is_alive\":true}]}"),
             cluster.participants[0].http, cluster.participants[1].http,
             cluster.participants[2].http);
    assert_envelope("GET", "/api/backends?is_alive=true", false, expected);
    struct test_response response;
    struct test_call call = {.port = coordinator, .target = "/api/d/t/_schema"};
    test_http(&call, &response);
    assert_non_null(strstr(response.body, "\"status\":200"));
    assert_non_null(strstr(response.body, "\"keysType\":\"DUP_KEYS\""));
    assert_non_null(strstr(response.body, "\"name\":\"v\""));
    test_response_close(&response);
    call.target = "/api/d/nowhere/_schema";
    test_http(&call, &response);
    assert_non_null(strstr(response.body, "\"code\":1"));
    test_response_close(&response);
    call.target = "/";
    test_http(&call, &response);
    assert_int_equal(response.status, 200);
    test_response_close(&response);
}

static void test_cancel(void **state)
{
    struct test_2pc response;

    (void)state;
    test_2pc(coordinator, "d", "txn_operation: begin\r\nlabel: cancel-me\r\n", false, &response);
    assert_string_equal(response.status, "Success");
    assert_envelope("POST", "/api/d/_cancel?label=cancel-me", false, OK("null"));
    assert_envelope("GET", "/api/d/get_load_state?label=cancel-me", false, OK("\"ABORTED\""));
}

static void test_read_headers_and_unknown_path(void **state)
{
    struct test_response response;
    char text[64];

    (void)state;
    test_get(coordinator, "d", "t", "_scan?limit=1", &response);
    assert_int_equal(response.status, 200);
    assert_true(atoll(test_response_header(&response, "x-tidegate-version", text, sizeof text)) >
                0);
    assert_true(atoll(test_response_header(&response, "x-tidegate-as-of", text, sizeof text)) >
                1600000000000000);
    test_response_close(&response);
    struct test_call call = {.port = participant, .target = "/no/such/path"};
    test_http(&call, &response);
    assert_int_equal(response.status, 404);
    test_response_close(&response);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_redirect_before_body),
        cmocka_unit_test(test_redirect_keeps_query),
        cmocka_unit_test(test_redirects_reach_all_participants),
        cmocka_unit_test(test_load_response_fields),
        cmocka_unit_test(test_label_already_exists_response),
        cmocka_unit_test(test_load_error_messages),
        cmocka_unit_test(test_error_log),
        cmocka_unit_test(test_commit_and_abort_messages),
        cmocka_unit_test(test_2pc_by_label),
        cmocka_unit_test(test_invalid_2pc_messages),
        cmocka_unit_test(test_txn_of_other_database_not_found),
        cmocka_unit_test(test_begin_response),
        cmocka_unit_test(test_response_envelopes),
        cmocka_unit_test(test_backends_and_schema),
        cmocka_unit_test(test_cancel),
        cmocka_unit_test(test_read_headers_and_unknown_path),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
