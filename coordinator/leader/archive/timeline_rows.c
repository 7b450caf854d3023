/* SPDX-License-Identifier: Apache-2.0 */
/* The archive's rows for timeline pages. */
#include "coordinator/leader/archive/timeline_rows.h"

#include "common/base/check.h"
#include "common/codec/msgpack.h"
#include "coordinator/leader/archive/record_pack.h"

enum {
    PUT_PAGES_MAX = ARCHIVE_PUT_BYTES_MAX / 2 / TIMELINE_PAGE_BYTES,
    SOURCE_PAGES_MAX = 16 /* that a reader may have to search instead of one page */
};

struct slice timeline_key(timeline_id id, uint64_t after_us, struct buf *key)
{
    buf_clear(key);
    buf_append_u8(key, ARCHIVE_TIMELINE);
    buf_append_u64be(key, id);
    buf_append_u64be(key, ~after_us);
    TG_CHECK_MEMORY(key->err == 0);
    return buf_slice(key);
}

static bool lists_all_tables(void *data, const struct instant *instant)
{
    (void)data;
    return instant->tables_left_off == 0;
}

/* The timeline whose pages, among the first `count` sealed ones, will hold this page's instants. */
static timeline_id choose_source(const struct state *state, uint32_t count,
                                 const struct timeline_page *page)
{
    const struct table *table =
        catalog_table_by_id(&state->catalog, timeline_table(page->timeline));
    const struct timeline_page *other = state->timeline.sealed;
    uint64_t covered_us = page->after_us;
    uint32_t pages = 0;

    if (table == NULL || !timeline_page_visit(page, lists_all_tables, NULL))
        return page->timeline;
    for (; count > 0 && covered_us < page->last_us; count--, other = other->next) {
        if (other->timeline == timeline_of_db(table->db) && other->after_us <= covered_us &&
            other->last_us > covered_us) {
            covered_us = other->last_us;
            pages++;
        }
    }
    return covered_us >= page->last_us && pages <= SOURCE_PAGES_MAX ? timeline_of_db(table->db)
                                                                    : page->timeline;
}

static bool pack_page(const struct timeline_page *page, timeline_id source, struct buf *value)
{
    buf_append_u8(value, ARCHIVE_PACKED);
    mp_uint(value, source);
    mp_uint(value, page->last_us - page->after_us);
    return source != page->timeline || record_pack(buf_slice(&page->instants), value);
}

uint32_t timeline_rows_encode(const struct state *state, struct buf *rows)
{
    const struct timeline_page *page = state->timeline.sealed;
    struct buf key = BUF_INIT, value = BUF_INIT;
    uint32_t count = 0;

    for (; page != NULL && count < PUT_PAGES_MAX; page = page->next)
        count++;
    page = state->timeline.sealed;
    for (uint32_t i = 0; i < count; i++, page = page->next) {
        buf_clear(&value);
        if (!pack_page(page, choose_source(state, count, page), &value)) {
            buf_clear(&value);
            record_encode(timeline_page_record, page, &value);
        }
        archive_row_append(rows, timeline_key(page->timeline, page->after_us, &key),
                           buf_slice(&value));
        TG_CHECK_MEMORY(value.err == 0 && rows->err == 0);
    }
    buf_close(&key);
    buf_close(&value);
    return count;
}

int timeline_row_decode(struct slice key, struct slice value, struct timeline_page *page,
                        timeline_id *source)
{
    struct cursor k, v;

    cursor_init(&v, value.data, value.len);
    if (cursor_u8(&v) != ARCHIVE_PACKED) {
        int err = record_decode(timeline_page_record, value, page);

        *source = page->timeline;
        return err;
    }
    *page = (struct timeline_page){0};
    cursor_init(&k, key.data, key.len);
    cursor_u8(&k);
    page->timeline = cursor_u64be(&k);
    page->after_us = ~cursor_u64be(&k);
    *source = mp_read_uint(&v);
    page->last_us = page->after_us + mp_read_uint_max(&v, UINT64_MAX - page->after_us);
    bool valid = timeline_table(page->timeline) != 0 && *source % 2 == 1; /* a database's */
    if (*source == page->timeline) {
        page->count = record_unpack(&v, TIMELINE_PAGE_BYTES, &page->instants);
        valid = timeline_page_is_valid(page);
    }
    if (!valid || cursor_finish(&k) != 0)
        cursor_fail(&v, TG_CORRUPT);
    return cursor_finish(&v);
}
