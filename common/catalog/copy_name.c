/* SPDX-License-Identifier: Apache-2.0 */
/* A restarted mirror finds its unfinished copies by these names, so their form must not change. */
#include "common/catalog/copy_name.h"

#include <stdio.h>
#include <string.h>

#define MARK             "_copy"
#define UNKNOWN_ORIGINAL "table"

enum { ORIGINAL_BYTES_MAX = 48 };

void copy_name_print(const char *original, uint32_t number, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "%.*s" MARK "_%u", ORIGINAL_BYTES_MAX,
             strlen(original) <= ORIGINAL_BYTES_MAX ? original : UNKNOWN_ORIGINAL, number);
}

bool copy_name_parse(const char *name, char original[NAME_BYTES])
{
    const char *end = strrchr(name, '_');

    if (end == NULL || end[1] == '\0' || end[1 + strspn(end + 1, "0123456789")] != '\0')
        return false;
    const int len = (int)(end - name) - (int)strlen(MARK);
    if (len <= 0 || strncmp(name + len, MARK, strlen(MARK)) != 0)
        return false;
    snprintf(original, NAME_BYTES, "%.*s", len, name);
    if (strcmp(original, UNKNOWN_ORIGINAL) == 0)
        original[0] = '\0';
    return true;
}
