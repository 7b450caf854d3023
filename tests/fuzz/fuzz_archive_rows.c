/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes arbitrary bytes as archive rows, as their text form, as packed records and as the row of
 * a timeline page. */
#include "coordinator/leader/archive/record_pack.h"
#include "coordinator/leader/archive/timeline_rows.h"
#include "formats/convert/archive_text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool count_instant(void *count, const struct instant *instant)
{
    ++*(uint32_t *)count;
    return instant->state == INSTANT_COMPLETED && instant_action_name(instant->action) != NULL;
}

static void decode_page(struct slice value)
{
    struct buf key = BUF_INIT;
    struct timeline_page page;
    timeline_id source;
    uint32_t count = 0;

    if (timeline_row_decode(timeline_key(timeline_of_db(1), 0, &key), value, &page, &source) == 0)
        TG_CHECK(timeline_page_visit(&page, count_instant, &count) && count == page.count);
    record_close(timeline_page_record, &page);
    buf_close(&key);
}

static void unpack_and_pack(struct slice input)
{
    struct buf records = BUF_INIT, packed = BUF_INIT;
    struct cursor cursor;

    cursor_init(&cursor, input.data, input.len);
    if (record_unpack(&cursor, TIMELINE_PAGE_BYTES, &records) > 0)
        TG_CHECK(cursor.err == 0 && records.len <= TIMELINE_PAGE_BYTES);
    record_pack(cursor.err == 0 ? buf_slice(&records) : input, &packed);
    buf_close(&records);
    buf_close(&packed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice input = slice_of(data, size);
    struct buf rows = BUF_INIT, text = BUF_INIT;

    if (archive_text_to_rows(input, &rows) == 0) {
        TG_CHECK(archive_text_from_rows(slice_of(rows.data, rows.len), &text) == 0);
        TG_CHECK(slice_equal(input, slice_of(text.data, text.len)));
    } else if (archive_text_from_rows(input, &text) == 0) {
        TG_CHECK(archive_text_to_rows(slice_of(text.data, text.len), &rows) == 0);
    }
    decode_page(input);
    unpack_and_pack(input);
    buf_close(&rows);
    buf_close(&text);
    return 0;
}
