/* SPDX-License-Identifier: Apache-2.0 */
/* When a tablet has no copy left, operations on it block or fail with an explanation until an
 * operator runs declare-lost (rule 4 in docs/internals/transactions.md). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include <cmocka.h>

#include "tests/lib/test_replicas.h"

enum { BIG_ROWS = 30000, COMMAND_BYTES = 2048 };

static struct test_cluster cluster;
static uint16_t port;

static int setup(void **state)
{
    (void)state;
    test_replicas_start(&cluster, TEST_REPLICAS_SCRUB);
    port = cluster.coordinators[0].http;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_cluster_end(&cluster);
    return 0;
}

/* The participant that has the first replica of the table's first tablet: "participant-2". */
static const char *holder(const char *table)
{
    static char name[32];
    char target[128];
    struct test_response response;
    struct test_call call = {.port = port, .target = target};

    snprintf(target, sizeof target, "/api/_replicas?db=d&table=%s", table);
    test_http(&call, &response);
    assert_int_equal(response.status, 200);
    const char *at = strstr(response.body, "\"participant\":");
    if (at == NULL)
        fail_msg("no replica of %s: %s", table, response.body);
    snprintf(name, sizeof name, "participant-%lu",
             strtoul(at + strlen("\"participant\":"), NULL, 10));
    test_response_close(&response);
    return name;
}

/* Returns the CLI's exit status and captures its output. */
static int declare_lost(const char *table, const char *flags, char *out, size_t cap)
{
    char line[COMMAND_BYTES];
    const char *bin = getenv("TIDEGATE_BIN");

    snprintf(line, sizeof line, "'%s/tidegate' declare-lost d %s %s --url 127.0.0.1:%u 2>&1",
             bin != NULL ? bin : "build/bin", table, flags, port);
    FILE *pipe = popen(line, "r");
    assert_non_null(pipe);
    size_t len = fread(out, 1, cap - 1, pipe);
    out[len] = '\0';
    int status = pclose(pipe);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

/* Retries declare-lost until the coordinator knows which versions survive. */
static void wait_declared_lost(const char *table, const char *expected)
{
    char output[TEST_TEXT_BYTES];
    uint64_t until = test_now_ms() + TEST_WAIT_MS;

    while (declare_lost(table, "", output, sizeof output) != 0) {
        if (test_now_ms() > until)
            fail_msg("declare-lost %s: %s", table, output);
        test_sleep_ms(100);
    }
    if (strstr(output, expected) == NULL)
        fail_msg("declare-lost %s printed: %s", table, output);
}

static void wait_loadable(const char *table, const char *body)
{
    struct test_load result;
    uint64_t until = test_now_ms() + TEST_WAIT_MS;

    for (;;) {
        test_load_text(port, "d", table, "column_separator: ,\r\n", body, &result);
        if (strcmp(result.status, "Success") == 0)
            return;
        if (test_now_ms() > until)
            fail_msg("no load of %s succeeds: %s", table, result.message);
        test_sleep_ms(50); /* every failed load adds a timeline entry */
    }
}

static void assert_lost_versions(const char *table, unsigned versions)
{
    struct test_response response;
    unsigned lost = 0;

    test_get(port, "d", table, "_timeline?action=deltacommit", &response);
    assert_int_equal(response.status, 200);
    for (const char *at = response.body; (at = strstr(at, "\"lost\":true")) != NULL; at++)
        lost++;
    if (lost != versions)
        fail_msg("%u versions should be marked as lost: %s", versions, response.body);
    test_response_close(&response);
}

static void test_refused_with_healthy_replica(void **state)
{
    char output[TEST_TEXT_BYTES];

    (void)state;
    test_replicas_table(&cluster, "safe", "DUPLICATE", 2, 0);
    test_replicas_row(&cluster, "safe", 1);
    assert_int_not_equal(declare_lost("safe", "", output, sizeof output), 0);
    if (strstr(output, "table safe has no lost data") == NULL)
        fail_msg("unexpected output: %s", output);
    assert_int_not_equal(declare_lost("nosuch", "", output, sizeof output), 0);
    assert_int_equal(test_row_count(port, "d", "safe", "_scan"), 1);
}

static void test_declare_lost_unblocks_table(void **state)
{
    struct test_load pending;
    struct test_load refused;
    char node[40];
    char output[TEST_TEXT_BYTES];
    char label_state[TEST_WORD_BYTES];

    (void)state;
    test_replicas_table(&cluster, "single", "DUPLICATE", 1, 1);
    test_replicas_row(&cluster, "single", 1);
    test_replicas_load(&cluster, "single", "label: stuck\r\ntwo_phase_commit: true\r\n", "2,b\n",
                       &pending);
    snprintf(node, sizeof node, "%s", holder("single"));
    test_cluster_kill(&cluster, node);
    test_commit(port, "d", pending.txn);
    test_state(port, "d", "stuck", label_state);
    assert_string_equal(label_state, "COMMITTED");
    /* Refused while the participant is merely down: its copy may return. */
    test_wait_online(port, 2);
    assert_int_not_equal(declare_lost("single", "", output, sizeof output), 0);
    test_replicas_wipe(&cluster, node);
    strcat(node, " --rejoin");
    test_cluster_restart(&cluster, node);
    test_replicas_wait(&cluster, true);
    test_load_text(port, "d", "single", "column_separator: ,\r\n", "3,c\n", &refused);
    assert_string_equal(refused.status, "Fail");
    if (strstr(refused.message, "are lagging") == NULL &&
        strstr(refused.message, "is lagging") == NULL)
        fail_msg("the error does not explain the cause: %s", refused.message);
    test_state(port, "d", "stuck", label_state);
    assert_string_equal(label_state, "COMMITTED");

    wait_declared_lost("single", "data after version 0 is lost");
    test_wait_state(port, "d", "stuck", "VISIBLE");
    wait_loadable("single", "4,d\n");
    test_replicas_wait(&cluster, false);
    test_assert_rows(port, "d", "single", "_scan?format=csv", "4,d\n");
    assert_lost_versions("single", 2);
    assert_int_not_equal(declare_lost("single", "", output, sizeof output), 0);
}

/* Versions before the corrupt one survive. */
static void test_readable_versions_kept(void **state)
{
    char node[40];

    (void)state;
    test_replicas_table(&cluster, "half", "DUPLICATE", 1, 1);
    test_replicas_row(&cluster, "half", 1);
    test_replicas_row(&cluster, "half", 2);
    test_replicas_load_big(&cluster, "half", BIG_ROWS);
    test_replicas_row(&cluster, "half", 3);
    snprintf(node, sizeof node, "%s", holder("half"));
    assert_true(test_replicas_corrupt(&cluster, node) > 0);
    test_replicas_wait(&cluster, true);
    wait_declared_lost("half", "data after version 2 is lost");
    wait_loadable("half", "5,e\n");
    test_replicas_wait(&cluster, false);
    test_assert_rows(port, "d", "half", "_scan?format=csv&order=key",
                     "1,value-1\n2,value-2\n5,e\n");
    assert_lost_versions("half", 2);
    /* Also after a restart. */
    test_cluster_restart(&cluster, node);
    test_assert_rows(port, "d", "half", "_scan?format=csv&order=key",
                     "1,value-1\n2,value-2\n5,e\n");
}

static void test_no_leaked_rowsets(void **state)
{
    (void)state;
    test_replicas_wait(&cluster, false);
    test_replicas_clean(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_refused_with_healthy_replica),
        cmocka_unit_test(test_declare_lost_unblocks_table),
        cmocka_unit_test(test_readable_versions_kept),
        cmocka_unit_test(test_no_leaked_rowsets),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
