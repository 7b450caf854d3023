/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the coordinator address cache. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "participant/process/known_coordinators.h"
#include "tests/lib/test_dir.h"

static struct test_dir dir;

static int setup(void **state)
{
    (void)state;
    test_dir_make(&dir);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_dir_remove(&dir);
    return 0;
}

static void test_save_and_load(void **state)
{
    struct known_coordinators known;
    const char addresses[2][ADDRESS_BYTES] = {"10.0.0.1:9020", "host.example:9021"};

    (void)state;
    known_coordinators_load(&known, dir.path);
    assert_int_equal(known.count, 0);
    known_coordinators_set(&known, addresses, 2);
    assert_true(known.changed);
    assert_int_equal(known_coordinators_save(&known, dir.path), 0);
    assert_false(known.changed);
    known_coordinators_set(&known, addresses, 2);
    assert_false(known.changed);
    known_coordinators_load(&known, dir.path);
    assert_int_equal(known.count, 2);
    assert_string_equal(known.list[1], "host.example:9021");
}

static void test_corrupt_file(void **state)
{
    struct known_coordinators known;
    char path[sizeof dir.path + 16];

    (void)state;
    snprintf(path, sizeof path, "%s/coordinators", dir.path);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fprintf(file, "10.0.0.1:9020\n10.0.0.2:90");
    fclose(file);
    known_coordinators_load(&known, dir.path);
    assert_int_equal(known.count, 1);
    file = fopen(path, "w");
    for (int i = 0; i < 500; i++)
        fputc('x', file);
    fclose(file);
    known_coordinators_load(&known, dir.path);
    assert_int_equal(known.count, 0);
}

static void test_missing_directory(void **state)
{
    struct known_coordinators known = {0};
    const char addresses[1][ADDRESS_BYTES] = {"a:1"};

    (void)state;
    known_coordinators_set(&known, addresses, 1);
    assert_int_equal(known_coordinators_save(&known, "/nowhere/at/all"), TG_IO);
    assert_true(known.changed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_save_and_load, setup, teardown),
        cmocka_unit_test_setup_teardown(test_corrupt_file, setup, teardown),
        cmocka_unit_test(test_missing_directory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
