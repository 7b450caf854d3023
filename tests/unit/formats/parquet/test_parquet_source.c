/* SPDX-License-Identifier: Apache-2.0 */
/* The spool's limits, and how the end of a converter is judged. A script stands in for the converter. */
#include "formats/parquet/parquet_source.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/bundle.h"
#include "common/base/memory_account.h"
#include "formats/parquet/converter.h"
#include "formats/parquet/protocol.h"
#include "tests/lib/test_dir.h"

static char script_path[TEST_PATH_SIZE];

const char *bundle_converter(void)
{
    return script_path;
}

static int read_body(struct load_source *body, uint8_t *out, size_t cap, uint64_t deadline_ms,
                     size_t *n, struct tg_errmsg *msg)
{
    (void)cap;
    (void)deadline_ms;
    (void)msg;
    *n = body->received == 0 ? 4 : 0;
    memcpy(out, "PAR1", *n);
    body->received += *n;
    return 0;
}

/* Reads a body of four bytes to its end, and returns the error. */
static int convert(const char *commands, struct spool_space *space)
{
    const uint64_t used = atomic_load(&space->used);
    struct load_source body = {.read = read_body};
    struct parquet_source *parquet;
    struct tg_errmsg msg;
    struct test_dir dir;
    char script[128];
    uint8_t out[16];
    int err = 0;

    test_dir_make(&dir);
    snprintf(script, sizeof script, "#!/bin/sh\n%s\n", commands);
    test_dir_write(&dir, "converter", script, strlen(script));
    assert_int_equal(chmod(test_dir_path(&dir, "converter", script_path), 0700), 0);
    space->dir = dir.path;
    assert_int_equal(parquet_source_open(&body, space, NULL, NULL, &parquet, &msg), 0);
    struct load_source *stream = parquet_source_stream(parquet);
    for (size_t n = 1; err == 0 && n > 0;)
        err = stream->read(stream, out, sizeof out, UINT64_MAX, &n, &msg);
    parquet_source_close(parquet);
    assert_int_equal(atomic_load(&space->used), used);
    space->dir = NULL;
    test_dir_remove(&dir);
    return err;
}

static void test_only_status_0_ends_the_stream(void **state)
{
    struct spool_space space = {.file_bytes_max = 4};

    (void)state;
    assert_int_equal(convert("echo rows", &space), 0);
    assert_int_equal(convert("echo rows; exit 1", &space), TG_CORRUPT);
    assert_int_equal(convert("echo rows; kill -KILL $$", &space), TG_IO);
    assert_int_equal(convert("kill -TERM $$; kill -INT $$; kill -HUP $$; echo rows", &space), 0);
}

/* The script succeeds only in the given mode, and if it finds the whole file. */
static void test_only_an_idle_node_starts_a_converter_early(void **state)
{
    const struct converter_options busy = {.mode = CONVERTER_READ, .file = STDIN_FILENO};
    struct spool_space space = {.file_bytes_max = 4};
    struct converter *other;

    (void)state;
    assert_int_equal(
        convert("[ $1 = read-later ] && head -c1 <&2 && [ $(cat /dev/stdin) = PAR1 ]", &space), 0);
    strcpy(script_path, "/bin/true");
    assert_int_equal(converter_open(&busy, &other, NULL), 0);
    assert_int_equal(convert("[ $1 = read ] && [ $(cat /dev/stdin) = PAR1 ]", &space), 0);
    converter_close(other);
}

static void test_a_failed_early_converter_is_replaced_unless_it_has_written(void **state)
{
    struct spool_space space = {.file_bytes_max = 4};

    (void)state;
    assert_int_equal(convert("[ $1 = read ] || exit 2; echo rows", &space), 0);
    assert_int_equal(convert("[ $1 = read ] || kill -KILL $$; echo rows", &space), 0);
    assert_int_equal(convert("echo rows; [ $1 = read ] || exit 2", &space), TG_IO);
    assert_int_equal(convert("exit 2", &space), TG_IO);
}

static void test_an_early_converter_needs_memory_only_for_its_input(void **state)
{
    const struct converter_options early = {
        .mode = CONVERTER_READ, .file = STDIN_FILENO, .is_early = true};
    struct memory_budget budget = {
        .limit = CONVERTER_MEMORY_MIN / 2, .holders = "tests", .advice = "tests"};
    struct memory_account *account =
        memory_account_open(&(struct memory_account_options){.budget = &budget});
    struct converter *converter;
    uint8_t byte;
    size_t n;

    (void)state;
    strcpy(script_path, "/bin/true");
    memory_account_enter(account);
    assert_int_equal(converter_open(&early, &converter, NULL), 0);
    assert_int_equal(converter_read(converter, &byte, 1, &n, NULL), TG_NOMEM);
    converter_close(converter);
    memory_account_enter(NULL);
    memory_account_close(account);
}

static void test_endless_requests_for_memory_fail(void **state)
{
    struct spool_space space = {.file_bytes_max = 4};

    (void)state;
    assert_int_equal(convert("while printf '\\0' >&2; do :; done", &space), TG_TOO_LARGE);
}

static void test_spool_limits(void **state)
{
    struct spool_space small = {.file_bytes_max = 3};
    struct spool_space reserved = {.file_bytes_max = 4, .free_bytes_min = UINT64_MAX / 2};
    struct spool_space crowded = {.file_bytes_max = 4};

    (void)state;
    atomic_store(&crowded.used, UINT64_MAX / 2);
    assert_int_equal(convert("", &small), TG_TOO_LARGE);
    assert_int_equal(convert("", &reserved), TG_NOSPACE);
    assert_int_equal(convert("", &crowded), TG_NOSPACE);
}

static void test_readers_leave_converters_for_exports(void **state)
{
    struct converter *all[CONVERTERS_MAX + 1];

    (void)state;
    strcpy(script_path, "/bin/true");
    for (int i = 0; i <= CONVERTERS_MAX; i++) {
        const struct converter_options options = {.mode = CONVERTER_WRITE,
                                                  .is_export = i == CONVERTERS_MAX};

        assert_int_equal(converter_open(&options, &all[i], NULL), 0);
    }
    for (int i = 0; i <= CONVERTERS_MAX; i++)
        converter_close(all[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_status_0_ends_the_stream),
        cmocka_unit_test(test_only_an_idle_node_starts_a_converter_early),
        cmocka_unit_test(test_a_failed_early_converter_is_replaced_unless_it_has_written),
        cmocka_unit_test(test_an_early_converter_needs_memory_only_for_its_input),
        cmocka_unit_test(test_endless_requests_for_memory_fail),
        cmocka_unit_test(test_spool_limits),
        cmocka_unit_test(test_readers_leave_converters_for_exports),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
