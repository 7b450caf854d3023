/* SPDX-License-Identifier: Apache-2.0 */
/* Buffers and ends a page of changes. */
#include "participant/read/feed_page.h"

#include "common/base/check.h"
#include "common/base/failpoint.h"

void feed_page_set_end(struct feed_page *page, const struct feed_token *end)
{
    char token[FEED_TOKEN_BYTES];

    TG_CHECK(!page->flushed);
    page->end = *end;
    feed_token_print(end, token);
    page->sink->describe(page->sink->data, &page->head, token);
    FAILPOINT("feed.cursor_saved");
}

int feed_page_may_block(const struct feed_page *page)
{
    if (page->overflow == NULL)
        return 0;
    *page->overflow = true;
    return TG_LIMIT;
}

int feed_page_flush(struct feed_page *page)
{
    if (page->text.err != 0 || page->text.len < READ_CHUNK_BYTES ||
        (page->limit > 0 && !page->full))
        return page->text.err;
    int err = feed_page_may_block(page);
    page->flushed = true;
    return err != 0 ? err : page->sink->write(page->sink->data, &page->text);
}

bool feed_page_count(struct feed_page *page, uint32_t rows)
{
    page->rows += rows;
    if (page->full || page->limit == 0 ||
        (page->rows < page->limit && page->text.len < FEED_PAGE_BYTES_MAX))
        return false;
    page->full = page->head.more = true;
    return true;
}

int feed_page_finish(struct feed_page *page, int err, struct buf *rest)
{
    if (err == 0)
        err = page->text.err;
    if (err == 0)
        *rest = page->text;
    else
        buf_close(&page->text);
    return err;
}
