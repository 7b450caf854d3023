/* SPDX-License-Identifier: Apache-2.0 */
/* Read bounds in table names. */
#include "common/proto/msg_read.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/time_text.h"

/* Returns NULL unless the text is the prefix and something more. */
static const char *skip_prefix(const char *text, const char *prefix)
{
    const size_t len = strlen(prefix);

    return strncmp(text, prefix, len) == 0 && text[len] != 0 ? text + len : NULL;
}

bool read_bound_take_suffix(char *table, struct read_bound *bound)
{
    char *suffix = strrchr(table, '@');
    uint64_t us;

    if (suffix == NULL || suffix == table)
        return false;
    const char *version = skip_prefix(suffix, "@version=");
    const char *savepoint = skip_prefix(suffix, "@savepoint=");
    const char *time = skip_prefix(suffix, "@as_of=");
    if (version != NULL && version[strspn(version, "0123456789")] == 0) {
        *bound = (struct read_bound){.at = READ_VERSION, .value = strtoull(version, NULL, 10)};
    } else if (time != NULL && time_text_parse(time, &us, NULL) == 0) {
        *bound = (struct read_bound){.at = READ_TIME, .value = us};
    } else if (savepoint != NULL && strlen(savepoint) < sizeof bound->savepoint) {
        *bound = (struct read_bound){.at = READ_SAVEPOINT};
        strcpy(bound->savepoint, savepoint);
    } else {
        return false;
    }
    *suffix = 0;
    return true;
}
