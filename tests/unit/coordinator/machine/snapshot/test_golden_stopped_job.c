/* SPDX-License-Identifier: Apache-2.0 */
/* Pins the error that STOP carries since feature level 6. See test_golden.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/golden.h"

#include "coordinator/machine/apply/command.h"

static void test_encoding(void **unused)
{
    static uint8_t bytes[GOLDEN_BYTES_MAX];
    uint64_t id = 7;
    const struct command stop = {
        .type = COMMAND_LOAD_JOB_CONTROL,
        .job_control = {.state = JOB_STOPPED, .count = 1, .jobs = &id, .error = "no bucket"}};
    struct buf fresh = BUF_INIT;

    (void)unused;
    assert_int_equal(command_level(&stop), 6);
    command_encode(&stop, &fresh);
    assert_true(slice_equal(golden_read("commands-v1-level6-stopped-job.bin", &fresh, bytes),
                            buf_slice(&fresh)));
    buf_close(&fresh);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_encoding)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
