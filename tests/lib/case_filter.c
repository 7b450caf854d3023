/* SPDX-License-Identifier: Apache-2.0 */
/* Linked into every test program. With CMOCKA_TEST_FILTER=PATTERN, it runs only the matching tests.
 * Debian 12's cmocka does not read that variable itself. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

__attribute__((constructor)) static void select_tests(void)
{
    cmocka_set_test_filter(getenv("CMOCKA_TEST_FILTER"));
}
