/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded list of borrowed strings, such as the values of a repeated command-line flag. */
#ifndef TG_CLIENT_STRING_LIST_H
#define TG_CLIENT_STRING_LIST_H

#include <stddef.h>

enum { STRING_LIST_MAX = 64 };

struct string_list {
    const char *items[STRING_LIST_MAX];
    size_t count;
};

#endif
