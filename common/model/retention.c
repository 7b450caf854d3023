/* SPDX-License-Identifier: Apache-2.0 */
/* Retention records: lookups and encoding. */
#include "common/model/retention.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"

static bool is_valid(void *record)
{
    const struct retention *r = record;

    for (uint32_t i = 0; i < r->kept_count; i++)
        if (r->kept[i] >= (i + 1 < r->kept_count ? r->kept[i + 1] : r->horizon))
            return false;
    return true;
}

RECORD_DEFINE(retention, RETENTION_FIELDS, .validate = is_valid);

version_t retention_next(const struct retention *retention, version_t from)
{
    uint32_t low = 0;
    uint32_t high = retention->kept_count;

    if (from >= retention->horizon)
        return from;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (retention->kept[middle] < from)
            low = middle + 1;
        else
            high = middle;
    }
    return low < retention->kept_count ? retention->kept[low] : retention->horizon;
}

bool retention_keeps(const struct retention *retention, version_t version)
{
    return retention_next(retention, version) == version;
}

bool retention_keeps_any(const struct retention *retention, version_t from, version_t to)
{
    return retention_next(retention, from) <= to;
}

bool retention_is_subset(const struct retention *later, const struct retention *earlier)
{
    for (uint32_t i = 0; i < later->kept_count; i++)
        if (!retention_keeps(earlier, later->kept[i]))
            return false;
    return later->horizon >= earlier->horizon;
}

int retention_copy(struct retention *to, const struct retention *from)
{
    version_t *kept = NULL;

    *to = (struct retention){0};
    if (from->kept_count > 0) {
        kept = malloc(from->kept_count * sizeof *kept);
        if (kept == NULL)
            return TG_NOMEM;
        memcpy(kept, from->kept, from->kept_count * sizeof *kept);
    }
    *to = *from;
    to->kept = kept;
    return 0;
}

void retention_close(struct retention *retention)
{
    record_close(retention_record, retention);
}
