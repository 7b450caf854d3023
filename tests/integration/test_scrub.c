/* SPDX-License-Identifier: Apache-2.0 */
/* Latent corruption is found and repaired, and an unusable store tells the operator how to
 * recover. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/lib/test_replicas.h"

enum { BIG_ROWS = 30000, PATH_BYTES = 1024, PAGE_BYTES = 4096 };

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

static uint64_t scrub_stat(const char *member)
{
    struct test_call call = {.port = cluster.participants[1].http, .target = "/api/_scrub"};
    struct test_response response;
    char name[64];

    test_http(&call, &response);
    assert_int_equal(response.status, 200);
    snprintf(name, sizeof name, "\"%s\":", member);
    const char *at = strstr(response.body, name);
    assert_non_null(at);
    uint64_t value = strtoull(at + strlen(name), NULL, 10);
    test_response_close(&response);
    return value;
}

/* Waits until all replicas are healthy and a subsequent full pass finds nothing. */
static void wait_clean_pass(void)
{
    uint64_t until = test_now_ms() + TEST_WAIT_MS;

    for (;;) {
        test_replicas_heal(&cluster);
        uint64_t damaged = scrub_stat("damaged");
        uint64_t passes = scrub_stat("passes");
        while (scrub_stat("passes") < passes + 2) {
            if (test_now_ms() > until)
                fail_msg("no scrub pass completed");
            test_sleep_ms(50);
        }
        if (scrub_stat("damaged") == damaged)
            break;
    }
    test_replicas_heal(&cluster);
}

static void assert_serves_alone(const char *table, size_t rows)
{
    test_cluster_kill(&cluster, "participant-1");
    test_cluster_kill(&cluster, "participant-3");
    assert_int_equal(test_row_count(cluster.participants[1].http, "d", table, "_scan"), rows);
    test_cluster_start_again(&cluster);
    test_replicas_heal(&cluster);
}

static void test_corruption_found_while_running(void **state)
{
    (void)state;
    test_replicas_table(&cluster, "running", "DUPLICATE", 2, 0);
    test_replicas_load_big(&cluster, "running", BIG_ROWS);
    test_replicas_agree(&cluster);
    assert_true(test_replicas_corrupt(&cluster, "participant-2") > 0);
    test_cluster_wait_log(&cluster, "participant-2", "scrub corruption_found");
    test_cluster_wait_log(&cluster, "participant-2", "replacing_corrupt_rowset");
    wait_clean_pass();
    assert_serves_alone("running", BIG_ROWS);
}

static void test_corruption_found_after_restart(void **state)
{
    (void)state;
    test_cluster_stop(&cluster, "participant-2");
    /* Discard earlier log lines. */
    test_replicas_shell(&cluster, "participant-2", ": > log");
    assert_true(test_replicas_corrupt(&cluster, "participant-2") > 0);
    test_cluster_restart(&cluster, "participant-2");
    test_cluster_wait_log(&cluster, "participant-2", "scrub corruption_found");
    test_cluster_wait_log(&cluster, "participant-2", "replacing_corrupt_rowset");
    wait_clean_pass();
    assert_serves_alone("running", BIG_ROWS);
}

/* Corrupts a byte of an inline rowset in the meta environment. */
static void test_inline_corruption_found(void **state)
{
    static const char needle[] = "needle-in-the-metadata";
    char path[PATH_BYTES];
    struct test_load result;
    struct stat info;
    unsigned changed = 0;

    (void)state;
    test_replicas_table(&cluster, "small", "DUPLICATE", 1, 0);
    test_replicas_load(&cluster, "small", "", "1,needle-in-the-metadata\n", &result);
    test_replicas_agree(&cluster);
    test_cluster_stop(&cluster, "participant-2");
    test_replicas_shell(&cluster, "participant-2", ": > log");
    test_replicas_path(&cluster, "participant-2", "meta/data.mdb", path, sizeof path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_int_equal(fstat(fd, &info), 0);
    char *bytes = malloc((size_t)info.st_size);
    assert_non_null(bytes);
    assert_int_equal(pread(fd, bytes, (size_t)info.st_size, 0), info.st_size);
    for (char *at = bytes; at < bytes + info.st_size - sizeof needle; at++)
        if (memcmp(at, needle, sizeof needle - 1) == 0) {
            assert_int_equal(pwrite(fd, "N", 1, at - bytes), 1);
            changed++;
        }
    free(bytes);
    close(fd);
    assert_true(changed > 0);
    test_cluster_restart(&cluster, "participant-2");
    test_cluster_wait_log(&cluster, "participant-2", "scrub corruption_found");
    test_cluster_wait_log(&cluster, "participant-2", "replacing_corrupt_rowset");
    wait_clean_pass();
    test_cluster_kill(&cluster, "participant-1");
    test_cluster_kill(&cluster, "participant-3");
    test_assert_rows(cluster.participants[1].http, "d", "small", "_scan?format=csv",
                     "1,needle-in-the-metadata\n");
    test_cluster_start_again(&cluster);
    test_replicas_heal(&cluster);
}

static void test_scrub_progress(void **state)
{
    struct test_call call = {.port = cluster.participants[1].http, .target = "/api/_scrub"};
    struct test_response response;
    uint64_t until = test_now_ms() + TEST_WAIT_MS;
    bool passed = false;

    (void)state;
    while (!passed && test_now_ms() < until) {
        test_http(&call, &response);
        assert_int_equal(response.status, 200);
        passed = strstr(response.body, "\"passes\":0") == NULL &&
                 strstr(response.body, "\"last_pass_bytes\":0") == NULL;
        test_response_close(&response);
        test_sleep_ms(50);
    }
    assert_true(passed);
    call.target = "/metrics";
    test_http(&call, &response);
    assert_non_null(strstr(response.body, "tidegate_scrub_passes_total"));
    test_response_close(&response);
}

/* ---- stores that cannot be used ---- */

static void overwrite(const char *name, off_t from, off_t len, uint8_t value)
{
    char path[PATH_BYTES];
    uint8_t page[PAGE_BYTES];

    memset(page, value, sizeof page);
    test_replicas_path(&cluster, "participant-2", name, path, sizeof path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    for (off_t at = from; at < from + len; at += PAGE_BYTES)
        assert_int_equal(pwrite(fd, page, sizeof page, at), sizeof page);
    close(fd);
}

static off_t size_of(const char *name)
{
    char path[PATH_BYTES];
    struct stat info;

    test_replicas_path(&cluster, "participant-2", name, path, sizeof path);
    assert_int_equal(stat(path, &info), 0);
    return info.st_size;
}

static void truncate_file(const char *name, off_t size)
{
    char path[PATH_BYTES];

    test_replicas_path(&cluster, "participant-2", name, path, sizeof path);
    assert_int_equal(truncate(path, size), 0);
}

/* The participant must exit with recovery advice instead of crashing. */
static void assert_exits_with_advice(void (*corrupt)(void))
{
    test_cluster_kill(&cluster, "participant-2");
    test_replicas_shell(&cluster, "participant-2", "rm -rf kept && cp -r data kept");
    corrupt();
    int status = test_replicas_start_fails(&cluster, "participant-2", "--rejoin");
    if (status != 1 && status != 70)
        fail_msg("the participant exited with %d", status);
    test_replicas_shell(&cluster, "participant-2", "rm -rf data && mv kept data");
    test_cluster_restart(&cluster, "participant-2");
}

static void overwrite_header(void)
{
    overwrite("meta/data.mdb", 0, 2 * PAGE_BYTES, 0x5a);
}

static void truncate_meta(void)
{
    truncate_file("meta/data.mdb", size_of("meta/data.mdb") / 2 / PAGE_BYTES * PAGE_BYTES);
}

static void truncate_blocks(void)
{
    truncate_file("blocks-256k/data.mdb", 3 * PAGE_BYTES);
}

static void fill_all_pages(void)
{
    overwrite("meta/data.mdb", 2 * PAGE_BYTES, size_of("meta/data.mdb") - 2 * PAGE_BYTES, 0xff);
}

static void fill_all_pages_with_zeros(void)
{
    overwrite("meta/data.mdb", 2 * PAGE_BYTES, size_of("meta/data.mdb") - 2 * PAGE_BYTES, 0);
}

static void test_unusable_store_prints_advice(void **state)
{
    void (*const corruptions[])(void) = {overwrite_header, truncate_meta, truncate_blocks,
                                         fill_all_pages, fill_all_pages_with_zeros};

    (void)state;
    for (size_t i = 0; i < sizeof corruptions / sizeof corruptions[0]; i++)
        assert_exits_with_advice(corruptions[i]);
    /* Following the advice works. */
    test_cluster_kill(&cluster, "participant-2");
    overwrite_header();
    test_replicas_wipe(&cluster, "participant-2");
    test_cluster_restart(&cluster, "participant-2 --rejoin");
    test_replicas_heal(&cluster);
    assert_serves_alone("running", BIG_ROWS);
}

/* ---- leaks ---- */

static void test_no_leaked_rowsets(void **state)
{
    struct test_load open;

    (void)state;
    test_replicas_load(&cluster, "running", "label: open\r\ntwo_phase_commit: true\r\n",
                       "1,a\n2,b\n3,c\n", &open);
    /* Staged rowsets are listed. */
    test_wait_body(cluster.participants[1].http, "/api/_rowsets", "\"standing\":\"sealed\"");
    struct test_2pc aborted;
    test_2pc_txn(port, "d", "abort", open.txn, &aborted);
    assert_string_equal(aborted.status, "Success");
    test_sql(port, "d", "DROP TABLE small");
    test_replicas_clean(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_corruption_found_while_running),
        cmocka_unit_test(test_corruption_found_after_restart),
        cmocka_unit_test(test_inline_corruption_found),
        cmocka_unit_test(test_scrub_progress),
        cmocka_unit_test(test_unusable_store_prints_advice),
        cmocka_unit_test(test_no_leaked_rowsets),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
