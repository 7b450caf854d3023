/* SPDX-License-Identifier: Apache-2.0 */
/* Invalid input is rejected with a clear message and has no side effects. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include <cmocka.h>

#include "tests/lib/test_cluster.h"
#include "tests/lib/test_load.h"

static struct test_cluster cluster;
static uint16_t coordinator;
static uint16_t participant;

static int setup(void **state)
{
    (void)state;
    test_cluster_start(&cluster, 1, 1, NULL);
    coordinator = cluster.coordinators[0].http;
    participant = cluster.participants[0].http;
    test_sql(coordinator, "", "CREATE DATABASE d");
    test_sql(coordinator, "d",
             "CREATE TABLE t (k INT NOT NULL, v VARCHAR(3), x DECIMAL(4,1)) DUPLICATE KEY(k) "
             "DISTRIBUTED BY HASH(k) BUCKETS 2");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_cluster_end(&cluster);
    return 0;
}

static void assert_no_side_effects(void)
{
    struct test_response response;
    struct test_call call = {.port = coordinator, .target = "/api/cluster"};

    assert_int_equal(test_row_count(coordinator, "d", "t", "_scan"), 0);
    test_http(&call, &response);
    assert_non_null(strstr(response.body, "\"open\":0"));
    assert_non_null(strstr(response.body, "\"publishing\":0"));
    test_response_close(&response);
}

static void assert_rejected(const char *headers, const char *body, const char *message)
{
    struct test_load result;

    test_load_text(coordinator, "d", "t", headers, body, &result);
    test_assert_load_failed(&result, message);
    assert_no_side_effects();
}

static void test_bad_rows_fail_whole_load(void **state)
{
    static const char bad[] = "[DATA_QUALITY_ERROR]too many filtered rows";
    static const char csv[] = "column_separator: ,\r\n";
    static const char strict[] = "column_separator: ,\r\nstrict_mode: true\r\n";
    static const char json[] = "format: json\r\nread_json_by_line: true\r\n";

    (void)state;
    assert_rejected(csv, "1,a,1\n2,b\n", bad);
    assert_rejected(csv, "1,a,1\n2,b,2,c\n", bad);
    assert_rejected(csv, "x,a,1\n", bad);          /* NULL into NOT NULL */
    assert_rejected(strict, "1,a,nothing\n", bad); /* a failed cast */
    assert_rejected(strict, "1,abcdef,1\n", bad);  /* too long */
    assert_rejected(strict, "1,a,12345.6\n", bad); /* too large */
    assert_rejected(csv, "1,\xff\xfe,1\n", bad);   /* not UTF-8 */
    assert_rejected(json, "{\"k\":1}\n{\"k\":\n", bad);
    assert_rejected(json, "{\"z\":1}\n", bad);
    assert_rejected("format: json\r\nstrip_outer_array: true\r\n", "[{\"k\":1},{\"k\":2]", "");
}

static void test_invalid_headers(void **state)
{
    (void)state;
    assert_rejected("max_filter_ratio: 1.5\r\n", "1\n", "max_filter_ratio");
    assert_rejected("max_filter_ratio: abc\r\n", "1\n", "max_filter_ratio");
    assert_rejected("strict_mode: perhaps\r\n", "1\n",
                    "Invalid strict mode format. Must be bool type");
    assert_rejected("enclose: ab\r\n", "1\n", "enclose must be single-char, actually is ab");
    assert_rejected("escape: ab\r\n", "1\n", "escape must be single-char");
    assert_rejected("column_separator: \\x0\r\n", "1\n", "Hex str");
    assert_rejected("skip_lines: -3\r\n", "1\n", "Invalid 'skip_lines': -3");
    assert_rejected("columns: k, nowhere, k\r\ncolumn_separator: ,\r\n", "1,2,3\n", "");
    assert_rejected("compress_type: xz\r\n", "1\n", "unknown data format");
    assert_rejected("format: json\r\njsonpaths: nonsense\r\n", "{}\n", "");
    assert_rejected("txn_id: abc\r\ntwo_phase_commit: true\r\n", "1\n", "");
    assert_rejected("compress_type: gz\r\n", "this is not gzip", "");
}

static void test_invalid_statements(void **state)
{
    static const struct {
        const char *statement, *fragment;
    } cases[] = {
        {"CREATE TABEL t (k INT)", "TABEL"},
        {"CREATE TABLE u (k INT", "line 1, column 22"},
        {"CREATE TABLE u (k WIDGET) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1", "WIDGET"},
        {"CREATE TABLE u (k INT) DUPLICATE KEY(z) DISTRIBUTED BY HASH(k) BUCKETS 1", "z"},
        {"CREATE TABLE u (k INT, k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1", "k"},
        {"CREATE TABLE u (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 0", "bucket"},
        {"CREATE TABLE t (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1", "t"},
        {"DROP TABLE nowhere", "nowhere"},
        {"SHOW CREATE TABLE nowhere", "nowhere"},
        {"TRUNCATE TABLE nowhere", "nowhere"},
        {"UPDATE t SET v = 1", "UPDATE"},
        {"", ""},
    };
    char message[TEST_TEXT_BYTES];

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        test_sql_fails(coordinator, "d", cases[i].statement, message, sizeof message);
        if (message[0] == '\0' || strstr(message, cases[i].fragment) == NULL)
            fail_msg("%s: unexpected error message '%s'", cases[i].statement, message);
    }
    test_sql_fails(coordinator, "", "CREATE DATABASE d", message, sizeof message);
    test_sql_fails(coordinator, "nobody", "SHOW TABLES", message, sizeof message);
    assert_non_null(strstr(message, "nobody"));
}

static void test_invalid_read_parameters(void **state)
{
    static const struct {
        const char *route;
        int status;
        const char *fragment;
    } cases[] = {
        {"_scan?columns=nowhere", 400, "nowhere"},
        {"_scan?version=x", 400, "version"},
        {"_scan?version=1&as_of=1600000000000000", 400, "version"},
        {"_scan?as_of=yesterday", 400, "as_of"},
        {"_scan?as_of=1600000000", 404, "1970-01-01T00:26:40.000000Z"}, /* seconds */
        {"_scan?version=1&version=2", 400, "version is given twice"},
        {"_scan?limit=-1", 400, "limit"},
        {"_scan?format=xml", 400, "format"},
        {"_scan?columns=%zz", 400, "columns"},
        {"_scan?where=k=", 400, "where"},
        {"_get", 400, "key"},
        {"_get?key=abc", 400, "k"},
        {"_get?key=1&key=2&key=3&key=4", 400, "key"},
        {"_changes", 400, "after"},
        {"_changes?token=abc", 400, "token"},
        {"_scan?versoin=1", 400, "versoin"}, /* a typo must not return the latest version */
        {"_get?key=1&asof=5", 400, "asof"},
        {"_scan?version=77", 404, ""},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct test_response response;
        char message[TEST_TEXT_BYTES];

        test_get(participant, "d", "t", cases[i].route, &response);
        test_json(&response, "data", message, sizeof message);
        if (response.status != cases[i].status || strstr(message, cases[i].fragment) == NULL)
            fail_msg("%s: %d %s", cases[i].route, response.status, response.body);
        test_response_close(&response);
    }
    struct test_response response;
    test_get(participant, "d", "nowhere", "_scan", &response);
    assert_int_equal(response.status, 404);
    test_response_close(&response);
}

static void test_invalid_query_body(void **state)
{
    static const char *const bodies[] = {"", "{", "[]", "{\"stmt\":7}", "{\"other\":\"x\"}"};

    (void)state;
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        struct test_response response;
        char code[TEST_WORD_BYTES];
        struct test_call call = {.port = coordinator,
                                 .method = "POST",
                                 .target = "/api/query/default_cluster/d",
                                 .body = bodies[i],
                                 .len = strlen(bodies[i])};

        test_http(&call, &response);
        assert_int_equal(response.status, 200);
        assert_string_not_equal(test_json(&response, "code", code, sizeof code), "0");
        test_response_close(&response);
    }
}

/* ---- RPC and Raft ports ---- */

static void send_garbage(uint16_t port, const void *bytes, size_t len)
{
    int fd = test_socket_open(port, false);

    test_socket_send(fd, bytes, len);
    if (!test_socket_wait_closed(fd, TEST_HTTP_TIMEOUT_MS))
        fail_msg("port %u did not close a connection that sent garbage", port);
    test_socket_close(fd);
}

static void test_corrupt_frames_close_connection(void **state)
{
    static const char http[] = "GET / HTTP/1.1\r\nHost: x\r\n\r\nGET / HTTP/1.1\r\n\r\n"
                               "0123456789012345678901234567890123456789012345678901234567890123";
    unsigned char noise[512];
    unsigned char zeros[512] = {0};
    struct test_load result;

    (void)state;
    for (size_t i = 0; i < sizeof noise; i++)
        noise[i] = (unsigned char)(i * 167 + 13);
    const uint16_t ports[] = {cluster.coordinators[0].rpc, cluster.participants[0].rpc,
                              cluster.coordinators[0].raft};
    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++) {
        send_garbage(ports[i], http, sizeof http - 1);
        send_garbage(ports[i], noise, sizeof noise);
        send_garbage(ports[i], zeros, sizeof zeros);
    }
    test_load_text(coordinator, "d", "t", "column_separator: ,\r\ntwo_phase_commit: true\r\n",
                   "1,a,1\n", &result);
    test_assert_loaded(&result, 1, 0);
    struct test_2pc response;
    test_2pc_txn(coordinator, "d", "abort", result.txn, &response);
    assert_string_equal(response.status, "Success");
    test_cluster_wait_log(&cluster, "participant-1", "WARN");
    test_cluster_wait_log(&cluster, "coordinator-1", "WARN");
}

static uint64_t metric(uint16_t port, const char *fragment)
{
    struct test_response response;
    struct test_call call = {.port = port, .target = "/metrics", .anonymous = true};
    uint64_t sum = 0;

    test_http(&call, &response);
    for (char *line = strtok(response.body, "\n"); line != NULL; line = strtok(NULL, "\n"))
        if (line[0] != '#' && strstr(line, fragment) != NULL && strrchr(line, ' ') != NULL)
            sum += strtoull(strrchr(line, ' ') + 1, NULL, 10);
    test_response_close(&response);
    return sum;
}

static void test_rejected_connections_counted(void **state)
{
    (void)state;
    assert_true(metric(coordinator, "tidegate_rpc_bad_frames_total") > 0);
    assert_true(metric(coordinator, "tidegate_raft_links_refused_total") > 0);
    assert_true(metric(participant, "tidegate_rpc_bad_frames_total") > 0);
    assert_true(metric(participant, "tidegate_loads_total") > 0);
}

/* ---- configuration ---- */

/* Runs a program, captures its output and returns its exit status. */
static int run(const char *program, const char *arguments, char *out, size_t cap)
{
    char command[2048];
    size_t n = 0;

    snprintf(command, sizeof command, "timeout 60 '%s/%s' %s 2>&1", getenv("TIDEGATE_BIN"), program,
             arguments);
    FILE *pipe = popen(command, "r");
    assert_non_null(pipe);
    n = fread(out, 1, cap - 1, pipe);
    out[n] = '\0';
    while (fgetc(pipe) != EOF) /* closing early would fail the program's next write */
        continue;
    int status = pclose(pipe);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void test_invalid_options(void **state)
{
    static const char conf[] = "data_dir = /tmp\nhttp_prot = 8030\n";
    static const char *const programs[] = {"tidegate-coordinator", "tidegate-participant"};
    struct test_dir dir;
    char arguments[600];
    char path[TEST_PATH_SIZE];
    char out[8192];

    (void)state;
    test_dir_make(&dir);
    test_dir_write(&dir, "wrong.conf", conf, sizeof conf - 1);
    test_dir_path(&dir, "wrong.conf", path);
    for (size_t i = 0; i < 2; i++) {
        snprintf(arguments, sizeof arguments, "--config %s", path);
        assert_int_not_equal(run(programs[i], arguments, out, sizeof out), 0);
        assert_non_null(strstr(out, "wrong.conf:2"));
        assert_non_null(strstr(out, "http_prot"));
        assert_non_null(strstr(out, "http_port")); /* the suggestion */
        assert_int_not_equal(run(programs[i], "--http-port 99999", out, sizeof out), 0);
        assert_non_null(strstr(out, "http_port"));
        assert_int_not_equal(run(programs[i], "--no-such-flag", out, sizeof out), 0);
        assert_int_not_equal(run(programs[i], "", out, sizeof out), 0);
        assert_non_null(strstr(out, "data_dir"));
        snprintf(arguments, sizeof arguments, "--data-dir %s --host 0.0.0.0", dir.path);
        assert_int_not_equal(run(programs[i], arguments, out, sizeof out), 0);
        assert_non_null(strstr(out, "root_password"));
        assert_int_equal(run(programs[i], "--help", out, sizeof out), 0);
        assert_non_null(strstr(out, "http-port"));
        snprintf(arguments, sizeof arguments, "--config %s", dir.path);
        assert_int_not_equal(run(programs[i], arguments, out, sizeof out), 0);
        snprintf(arguments, sizeof arguments, "--config /nowhere.conf");
        assert_int_not_equal(run(programs[i], arguments, out, sizeof out), 0);
        assert_non_null(strstr(out, "/nowhere.conf"));
    }
    test_dir_remove(&dir);
}

static void test_cli_errors(void **state)
{
    char out[4096];

    (void)state;
    assert_int_equal(run("tidegate", "", out, sizeof out), 2);
    assert_int_equal(run("tidegate", "dance", out, sizeof out), 2);
    assert_int_equal(run("tidegate", "cluster start", out, sizeof out), 2);
    assert_int_equal(run("tidegate", "cluster stop --dir /nowhere", out, sizeof out), 1);
    assert_non_null(strstr(out, "/nowhere"));
    assert_int_equal(run("tidegate", "cluster start --dir /usr", out, sizeof out), 1);
    assert_non_null(strstr(out, "not empty"));
    assert_int_equal(run("tidegate", "sql --url 127.0.0.1:1 'SHOW DATABASES'", out, sizeof out), 1);
    assert_non_null(strstr(out, "127.0.0.1:1"));
    assert_int_equal(
        run("tidegate", "load --url nonsense -D d -t t /etc/hostname", out, sizeof out), 1);
    assert_int_equal(run("tidegate", "load -D d -t t /nowhere", out, sizeof out), 1);
    assert_int_equal(run("tidegate", "--help", out, sizeof out), 0);
    assert_int_equal(run("tidegate", "cluster --help", out, sizeof out), 0);
    assert_int_equal(run("tidegate", "txn -D d commit some_label", out, sizeof out), 2);
    assert_non_null(strstr(out, "some_label"));
}

/* Doris reports errors with HTTP 200; the CLI must still exit with a failure. */
static void test_cli_fails_on_error_envelope(void **state)
{
    static const struct {
        const char *arguments;
        const char *message;
    } cases[] = {
        {"scan -D d -t t -p wrong", "Access denied"},
        {"scan -D d -t nowhere", "nowhere"},
        {"timeline -D d -t t -p wrong", "Access denied"},
        {"timeline -D d -t nowhere", "nowhere"},
    };
    char arguments[256];
    char out[4096];

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        snprintf(arguments, sizeof arguments, "%s --url 127.0.0.1:%u", cases[i].arguments,
                 coordinator);
        if (run("tidegate", arguments, out, sizeof out) != 1 ||
            strstr(out, cases[i].message) == NULL || out[0] == '{')
            fail_msg("%s: %s", cases[i].arguments, out);
    }
    snprintf(arguments, sizeof arguments, "timeline -D d -t t --url 127.0.0.1:%u", coordinator);
    assert_int_equal(run("tidegate", arguments, out, sizeof out), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bad_rows_fail_whole_load),
        cmocka_unit_test(test_invalid_headers),
        cmocka_unit_test(test_invalid_statements),
        cmocka_unit_test(test_invalid_read_parameters),
        cmocka_unit_test(test_invalid_query_body),
        cmocka_unit_test(test_corrupt_frames_close_connection),
        cmocka_unit_test(test_rejected_connections_counted),
        cmocka_unit_test(test_invalid_options),
        cmocka_unit_test(test_cli_errors),
        cmocka_unit_test(test_cli_fails_on_error_envelope),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
