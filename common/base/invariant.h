/* SPDX-License-Identifier: Apache-2.0 */
/* Functions that check the invariants of a structure, such as manifest_check. Each returns NULL, or a static
 * description of the first violation. A decoder turns that into an error, and code that has just changed the
 * structure asserts that there is none. */
#ifndef TG_COMMON_BASE_INVARIANT_H
#define TG_COMMON_BASE_INVARIANT_H

#include "common/base/check.h"

/* Within such a function: returns `violation` unless the condition holds. */
#define REQUIRE(condition, violation) \
    do {                              \
        if (!(condition))             \
            return (violation);       \
    } while (0)

/* Like TG_CHECK(call == NULL), but prints the violation. */
#define TG_CHECK_INVARIANTS(call)                            \
    do {                                                     \
        const char *violation_ = (call);                     \
        if (violation_ != NULL)                              \
            tg_check_failed(__FILE__, __LINE__, violation_); \
    } while (0)

#endif
