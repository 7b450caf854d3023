/* SPDX-License-Identifier: Apache-2.0 */
/* Retention records: lookups and encoding. */
#include "common/catalog/retention.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/search.h"

static bool is_valid(void *record)
{
    const struct retention *r = record;

    for (uint32_t i = 0; i < r->kept_count; i++)
        if (r->kept[i] >= (i + 1 < r->kept_count ? r->kept[i + 1] : r->horizon))
            return false;
    return true;
}

RECORD_DEFINE(retention, RETENTION_FIELDS, .validate = is_valid);

uint64_t retention_rank(const struct retention *retention, version_t end)
{
    if (end >= retention->horizon)
        return retention->kept_count + (end - retention->horizon);
    uint32_t at;

    BINARY_SEARCH(at, retention->kept_count, retention->kept[at] < end);
    return at;
}

version_t retention_next(const struct retention *retention, version_t from)
{
    if (from >= retention->horizon)
        return from;
    uint64_t rank = retention_rank(retention, from);
    return rank < retention->kept_count ? retention->kept[rank] : retention->horizon;
}

version_t retention_previous(const struct retention *retention, version_t to)
{
    if (to >= retention->horizon)
        return to;
    uint64_t rank = retention_rank(retention, to + 1);
    return rank > 0 ? retention->kept[rank - 1] : 0;
}

bool retention_keeps(const struct retention *retention, version_t version)
{
    return retention_next(retention, version) == version;
}

bool retention_keeps_any(const struct retention *retention, version_t from, version_t to)
{
    return retention_next(retention, from) <= to;
}

bool retention_keeps_column(const struct retention *retention, uint32_t id)
{
    const struct buf *expired = &retention->expired_columns;

    return id / 8 >= expired->len || (expired->data[id / 8] >> id % 8 & 1) == 0;
}

uint32_t retention_count_expired_columns(const struct retention *retention)
{
    uint32_t count = 0;

    for (size_t i = 0; i < retention->expired_columns.len; i++)
        count += (uint32_t)__builtin_popcount(retention->expired_columns.data[i]);
    return count;
}

bool retention_is_subset(const struct retention *later, const struct retention *earlier)
{
    for (uint32_t i = 0; i < later->kept_count; i++)
        if (!retention_keeps(earlier, later->kept[i]))
            return false;
    return later->horizon >= earlier->horizon;
}

void retention_add_onward(struct retention *record, version_t version)
{
    record->horizon = MIN(record->horizon, version);
    while (record->kept_count > 0 && record->kept[record->kept_count - 1] >= record->horizon)
        record->kept_count--;
}

void retention_add(struct retention *record, version_t version)
{
    if (!retention_keeps(record, version) && record->kept_count == RETENTION_KEPT_MAX)
        retention_add_onward(record, MAX(version, record->kept[RETENTION_KEPT_MAX - 1]));
    if (retention_keeps(record, version))
        return;
    uint32_t at = record->kept_count++;
    for (; at > 0 && record->kept[at - 1] > version; at--)
        record->kept[at] = record->kept[at - 1];
    record->kept[at] = version;
}

int retention_copy(struct retention *to, const struct retention *from)
{
    version_t *kept = NULL;

    if (from->kept_count > 0) {
        kept = tg_must_malloc(from->kept_count * sizeof *kept);
        memcpy(kept, from->kept, from->kept_count * sizeof *kept);
    }
    *to = *from;
    to->kept = kept;
    buf_init(&to->expired_columns);
    if (from->expired_columns.len > 0)
        buf_append(&to->expired_columns, from->expired_columns.data, from->expired_columns.len);
    if (to->expired_columns.err == 0)
        return 0;
    retention_close(to);
    return TG_NOMEM;
}

void retention_close(struct retention *retention)
{
    record_close(retention_record, retention);
}

bool hold_is_for_scans(const char *name)
{
    return strncmp(name, SCAN_HOLD_PREFIX, strlen(SCAN_HOLD_PREFIX)) == 0;
}

int retention_fail_expired(struct tg_errmsg *msg, version_t earliest, const char *format, ...)
{
    struct tg_errmsg what;
    va_list args;

    va_start(args, format);
    tg_vfail(&what, 0, format, args);
    va_end(args);
    tg_fail(msg, CAUSE_HISTORY_EXPIRED, "%s the earliest version is %lu", what.text, earliest);
    if (msg != NULL)
        msg->number = earliest;
    return TG_EXPIRED;
}
