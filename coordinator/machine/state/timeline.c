/* SPDX-License-Identifier: Apache-2.0 */
/* Pages of completed instants, pending instants, and their encoding. */
#include "coordinator/machine/state/timeline.h"

#include <utlist.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/codec/msgpack.h"

enum { PAGE_INSTANTS_MAX = TIMELINE_PAGE_BYTES / 16 /* no instant is shorter */ };

/* ---- Lookups ---- */

struct timeline_log *timeline_log(const struct timeline *timeline, timeline_id id)
{
    struct timeline_log *log;

    HASH_FIND(hh, timeline->logs, &id, sizeof id, log);
    return log;
}

const struct timeline_page *timeline_older_page(const struct timeline *timeline,
                                                const struct timeline_page *page)
{
    timeline_id id = page->timeline;

    while (timeline->sealed != NULL && page != timeline->sealed) {
        page = page->prev != NULL ? page->prev : timeline->sealed->prev; /* the list's tail */
        if (page->timeline == id)
            return page;
    }
    return NULL;
}

bool timeline_page_visit(const struct timeline_page *page,
                         bool (*visit)(void *data, const struct instant *instant), void *data)
{
    size_t starts[PAGE_INSTANTS_MAX];
    struct cursor cursor;

    TG_CHECK(page->count <= PAGE_INSTANTS_MAX);
    cursor_init(&cursor, page->instants.data, page->instants.len);
    for (uint32_t i = 0; i < page->count; i++) {
        starts[i] = cursor.at;
        mp_skip(&cursor);
    }
    for (uint32_t i = page->count; i-- > 0;) {
        struct instant instant = {0};

        cursor.at = starts[i];
        record_read(instant_record, &cursor, &instant);
        TG_CHECK(cursor.err == 0); /* see validate_page */
        if (!visit(data, &instant))
            return false;
    }
    return true;
}

struct instant *timeline_pending(const struct timeline *timeline, table_id table,
                                 uint64_t requested_us)
{
    const struct timeline_log *log = timeline_log(timeline, timeline_of_table(table));

    for (uint32_t i = 0; log != NULL && i < log->pending_count; i++)
        if (log->pending[i]->requested_us == requested_us)
            return log->pending[i];
    return NULL;
}

static bool copy_if_wanted(void *data, const struct instant *instant)
{
    struct instant *wanted = data;

    if (instant->automatic || instant->requested_us != wanted->requested_us)
        return true;
    *wanted = *instant;
    return false;
}

bool timeline_find(const struct timeline *timeline, table_id table, uint64_t requested_us,
                   struct instant *found)
{
    const struct timeline_log *log = timeline_log(timeline, timeline_of_table(table));
    const struct instant *pending = timeline_pending(timeline, table, requested_us);

    if (pending != NULL) {
        *found = *pending;
        return true;
    }
    found->requested_us = requested_us;
    for (const struct timeline_page *page = log != NULL ? &log->open : NULL;
         page != NULL && page->last_us > requested_us; page = timeline_older_page(timeline, page))
        if (!timeline_page_visit(page, copy_if_wanted, found))
            return true;
    return false;
}

/* ---- Modification ---- */

static struct timeline_log *find_or_add_log(struct timeline *timeline, timeline_id id)
{
    struct timeline_log *log = timeline_log(timeline, id);

    if (log == NULL) {
        log = tg_must_calloc(1, sizeof *log);
        log->open.timeline = id;
        HASH_ADD(hh, timeline->logs, open.timeline, sizeof id, log);
    }
    return log;
}

static void seal(struct timeline *timeline, struct timeline_log *log)
{
    struct timeline_page *page = tg_must_calloc(1, sizeof *page);

    *page = log->open;
    log->open = (struct timeline_page){
        .timeline = page->timeline, .after_us = page->last_us, .last_us = page->last_us};
    DL_APPEND(timeline->sealed, page);
    timeline->sealed_bytes += page->instants.len;
}

void timeline_append(struct timeline *timeline, timeline_id id, uint64_t completed_us,
                     struct slice encoded)
{
    struct timeline_log *log = find_or_add_log(timeline, id);

    TG_CHECK(completed_us > log->open.last_us && encoded.len <= TIMELINE_PAGE_BYTES);
    if (log->open.instants.len + encoded.len > TIMELINE_PAGE_BYTES)
        seal(timeline, log);
    buf_append(&log->open.instants, encoded.data, encoded.len);
    TG_CHECK_MEMORY(log->open.instants.err == 0);
    log->open.count++;
    log->open.last_us = completed_us;
    timeline->bytes += encoded.len;
    if (timeline->bytes - timeline->sealed_bytes <= TIMELINE_OPEN_BYTES_MAX)
        return;
    for (log = timeline->logs; log != NULL; log = log->hh.next)
        if (log->open.count > 0)
            seal(timeline, log);
}

struct instant *timeline_add_pending(struct timeline *timeline, table_id table)
{
    struct timeline_log *log = find_or_add_log(timeline, timeline_of_table(table));

    log->pending =
        tg_must_reallocarray(log->pending, log->pending_count + 1u, sizeof(struct instant *));
    return log->pending[log->pending_count++] = tg_must_calloc(1, sizeof(struct instant));
}

void timeline_remove_pending(struct timeline *timeline, struct instant *instant)
{
    struct timeline_log *log = timeline_log(timeline, timeline_of_table(instant->tables[0].table));

    for (uint32_t i = 0; i < log->pending_count; i++)
        if (log->pending[i] == instant) {
            log->pending[i] = log->pending[--log->pending_count];
            free(instant);
            return;
        }
    TG_NOT_REACHED();
}

void timeline_evict(struct timeline *timeline, uint64_t pages)
{
    for (; timeline->archived_pages < pages && timeline->sealed != NULL;
         timeline->archived_pages++) {
        struct timeline_page *page = timeline->sealed;

        DL_DELETE(timeline->sealed, page);
        timeline->bytes -= page->instants.len;
        timeline->sealed_bytes -= page->instants.len;
        buf_close(&page->instants);
        free(page);
    }
}

/* Its sealed pages stay queued, because the leader identifies pages by their position. */
void timeline_drop(struct timeline *timeline, timeline_id id)
{
    struct timeline_log *log = timeline_log(timeline, id);

    if (log == NULL)
        return;
    HASH_DELETE(hh, timeline->logs, log);
    timeline->bytes -= log->open.instants.len;
    for (uint32_t i = 0; i < log->pending_count; i++)
        free(log->pending[i]);
    free(log->pending);
    buf_close(&log->open.instants);
    free(log);
}

void timeline_close(struct timeline *timeline)
{
    timeline_evict(timeline, UINT64_MAX);
    while (timeline->logs != NULL)
        timeline_drop(timeline, timeline->logs->open.timeline);
}

/* ---- Encoding ---- */

bool timeline_page_is_valid(const struct timeline_page *page)
{
    table_id table = timeline_table(page->timeline);
    uint64_t last_us = page->after_us;
    struct cursor cursor;

    cursor_init(&cursor, page->instants.data, page->instants.len);
    for (uint32_t i = 0; i < page->count; i++) {
        struct instant instant = {0};

        record_read(instant_record, &cursor, &instant);
        if (cursor.err != 0 || instant.completed_us <= last_us ||
            (table != 0 && instant_find_table(&instant, table) == NULL))
            return false;
        last_us = instant.completed_us;
    }
    return cursor_finish(&cursor) == 0 && last_us == page->last_us;
}

static bool validate_page(void *record)
{
    return timeline_page_is_valid(record);
}

#define PAGE_FIELDS(F)                              \
    F(UINT(timeline_id), timeline)                  \
    F(UINT(uint64_t), after_us)                     \
    F(UINT(uint64_t), last_us)                      \
    F(RANGE(uint32_t, 0, PAGE_INSTANTS_MAX), count) \
    F(BUF(TIMELINE_PAGE_BYTES), instants)
RECORD_DEFINE(timeline_page, PAGE_FIELDS, .validate = validate_page);

void timeline_encode(const struct timeline *timeline, struct buf *out)
{
    const struct timeline_page *page;
    uint32_t sealed;

    mp_array(out, 3);
    mp_uint(out, timeline->archived_pages);
    mp_array(out, HASH_CNT(hh, timeline->logs));
    for (const struct timeline_log *log = timeline->logs; log != NULL; log = log->hh.next) {
        mp_array(out, 2);
        record_encode(timeline_page_record, &log->open, out);
        mp_array(out, log->pending_count);
        for (uint32_t i = 0; i < log->pending_count; i++)
            record_encode(instant_record, log->pending[i], out);
    }
    DL_COUNT(timeline->sealed, page, sealed);
    mp_array(out, sealed);
    for (page = timeline->sealed; page != NULL; page = page->next)
        record_encode(timeline_page_record, page, out);
}

static void decode_log(struct cursor *cursor, struct timeline *timeline, uint64_t closed_us)
{
    struct timeline_page open = {0};

    mp_expect_array(cursor, 2);
    record_read(timeline_page_record, cursor, &open);
    if (open.last_us > closed_us || timeline_log(timeline, open.timeline) != NULL)
        cursor_fail(cursor, TG_CORRUPT);
    if (cursor->err != 0) {
        buf_close(&open.instants);
        return;
    }
    find_or_add_log(timeline, open.timeline)->open = open;
    timeline->bytes += open.instants.len;

    table_id table = timeline_table(open.timeline);
    for (uint32_t n = mp_read_array(cursor, table != 0 ? UINT32_MAX : 0); n > 0 && cursor->err == 0;
         n--) {
        struct instant *instant = timeline_add_pending(timeline, table);

        record_read(instant_record, cursor, instant);
        if (instant->txn != 0 || instant->completed_us != 0 || instant->tables[0].table != table)
            cursor_fail(cursor, TG_CORRUPT);
    }
}

void timeline_decode(struct cursor *cursor, struct timeline *timeline, uint64_t closed_us)
{
    mp_expect_array(cursor, 3);
    timeline->archived_pages = mp_read_uint_max(cursor, INT64_MAX);
    for (uint32_t n = mp_read_array(cursor, UINT32_MAX); n > 0 && cursor->err == 0; n--)
        decode_log(cursor, timeline, closed_us);
    for (uint32_t n = mp_read_array(cursor, UINT32_MAX); n > 0 && cursor->err == 0; n--) {
        struct timeline_page *page = tg_must_calloc(1, sizeof *page);

        record_read(timeline_page_record, cursor, page);
        DL_APPEND(timeline->sealed, page);
        timeline->bytes += page->instants.len;
        timeline->sealed_bytes += page->instants.len;
    }
}
