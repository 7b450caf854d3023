/* SPDX-License-Identifier: Apache-2.0 */
/* SQL LIKE matching. Backtracks only to the most recent '%'. */
#include <ctype.h>

#include "coordinator/parser/ddl.h"

static bool same(char a, char b, bool any_case)
{
    return a == b || (any_case && tolower((unsigned char)a) == tolower((unsigned char)b));
}

static bool matches(const char *pattern, const char *text, bool any_case)
{
    const char *after_percent = NULL;
    const char *retry = NULL;

    while (*text != 0) {
        if (*pattern == '%') {
            after_percent = ++pattern;
            retry = text;
        } else if (*pattern == '\\' && pattern[1] != 0 && pattern[1] == *text) {
            pattern += 2;
            text++;
        } else if (*pattern != '\\' && *pattern != 0 &&
                   (*pattern == '_' || same(*pattern, *text, any_case))) {
            pattern++;
            text++;
        } else if (after_percent != NULL) {
            pattern = after_percent;
            text = ++retry;
        } else {
            return false;
        }
    }
    while (*pattern == '%')
        pattern++;
    return *pattern == 0;
}

bool ddl_like(const char *pattern, const char *text)
{
    return matches(pattern, text, false);
}

bool ddl_like_any_case(const char *pattern, const char *text)
{
    return matches(pattern, text, true);
}
