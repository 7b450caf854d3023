/* SPDX-License-Identifier: Apache-2.0 */
/* One response of a change feed.
 *
 * The token precedes the rows, so a page with a limit is buffered until it is full. Its end is then
 * fixed, and whatever belongs before that end is streamed: the rest of a key, or of a transaction. */
#ifndef TG_PARTICIPANT_READ_FEED_PAGE_H
#define TG_PARTICIPANT_READ_FEED_PAGE_H

#include "participant/read/read_output.h"

enum { FEED_PAGE_BYTES_MAX = 16 * 1024 * 1024 /* a page is full at this size too */ };

struct feed_page {
    uint64_t limit; /* rows; 0 for none */
    const struct read_sink *sink;
    bool *overflow;                   /* as for read_output_run */
    struct msg_read_point_reply head; /* what the sink is told; owns nothing */
    struct buf text;
    uint64_t rows;
    struct feed_token end;
    bool full; /* nothing after `end` may be added */
    bool flushed;
};

/* Tells the sink where the page ends. Only before it is flushed. */
void feed_page_set_end(struct feed_page *page, const struct feed_token *end);
/* Call before appending rows to the text. Returns 0, TG_NOMEM, TG_LIMIT (overflow) or the sink's error. */
int feed_page_flush(struct feed_page *page);
/* Counts appended rows. Returns true, once, when the page becomes full; the caller then sets its end. */
bool feed_page_count(struct feed_page *page, uint32_t rows);
/* Call before work that may take long. Fails with TG_LIMIT if the read must run again for that. */
int feed_page_may_block(const struct feed_page *page);
/* Hands the remaining text to the caller, or frees it after an error. Returns the read's result. */
int feed_page_finish(struct feed_page *page, int err, struct buf *rest);

#endif
