/* SPDX-License-Identifier: Apache-2.0 */
/* The LIKE of expressions, for the filters of SHOW statements. Thread-safe. */
#ifndef TG_SQL_EXPR_LIKE_H
#define TG_SQL_EXPR_LIKE_H

#include <stdbool.h>

/* '%' matches any text, '_' one character, and '\' escapes. The time can reach the product of the two
 * lengths. any_case applies to ASCII letters. */
bool like_matches(const char *pattern, const char *text, bool any_case);

#endif
