/* SPDX-License-Identifier: Apache-2.0 */
/* For tests of the functions that common/base/invariant.h describes. Include it after cmocka.h. */
#ifndef TG_TESTS_LIB_TEST_VIOLATION_H
#define TG_TESTS_LIB_TEST_VIOLATION_H

/* Asserts that `check` passes, and that it reports `violation` while `field` has `value`. */
#define assert_violation(check, field, value, violation)                \
    do {                                                                \
        __typeof__(field) saved_ = (field);                             \
        assert_null(check);                                             \
        (field) = (value);                                              \
        const char *found_ = (check);                                   \
        (field) = saved_;                                               \
        assert_string_equal(found_ != NULL ? found_ : "", (violation)); \
    } while (0)

#endif
