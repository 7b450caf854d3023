/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the lines of a change feed (docs/change-feed.md). Errors are sticky in `out`. No I/O. */
#ifndef TG_PARTICIPANT_READ_FEED_TEXT_H
#define TG_PARTICIPANT_READ_FEED_TEXT_H

#include "participant/read/read_request.h"

struct feed_text {
    const struct msg_read_point_reply *point;
    const struct read_terms *terms;
    const char *table; /* starts each line, unless NULL */
    struct buf *out;
    struct result_writer writer;
    struct buf prefix; /* of the current line */
};

void feed_text_close(struct feed_text *text);
/* A row of the changelog, with the columns of text->terms. */
void feed_text_loaded(struct feed_text *text, const struct read_point_version *version,
                      const struct vector *columns, uint32_t row);
/* A row of a difference, which starts with the output columns. action may be NULL. */
void feed_text_image(struct feed_text *text, const struct read_point_version *version,
                     const char *op, const char *action, const struct vector *columns,
                     uint32_t row);
/* One line for the table or for each partition that the version empties. */
void feed_text_events(struct feed_text *text, const struct read_point_version *version);

#endif
