/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes arbitrary bytes as archive rows, as their text form, and as a timeline page. */
#include "coordinator/state/timeline.h"
#include "participant/convert/archive_text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool count_instant(void *count, const struct instant *instant)
{
    ++*(uint32_t *)count;
    return instant->state == INSTANT_COMPLETED && instant_action_name(instant->action) != NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice input = slice_of(data, size);
    struct buf rows = BUF_INIT, text = BUF_INIT;
    struct timeline_page page;
    uint32_t count = 0;

    if (archive_text_to_rows(input, &rows) == 0) {
        TG_CHECK(archive_text_from_rows(slice_of(rows.data, rows.len), &text) == 0);
        TG_CHECK(slice_equal(input, slice_of(text.data, text.len)));
    } else if (archive_text_from_rows(input, &text) == 0) {
        TG_CHECK(archive_text_to_rows(slice_of(text.data, text.len), &rows) == 0);
    } else if (record_decode(timeline_page_record, input, &page) == 0) {
        TG_CHECK(timeline_page_visit(&page, count_instant, &count) && count == page.count);
        record_close(timeline_page_record, &page);
    }
    buf_close(&rows);
    buf_close(&text);
    return 0;
}
