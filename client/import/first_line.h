/* SPDX-License-Identifier: Apache-2.0 */
/* Judges whether the first row of a CSV file is a header, by comparing it with later rows. No I/O. */
#ifndef TG_CLIENT_IMPORT_FIRST_LINE_H
#define TG_CLIENT_IMPORT_FIRST_LINE_H

#include "common/base/buf.h"

enum line_verdict {
    LINE_NAMES,
    LINE_DATA,
    LINE_DISPUTED, /* there is evidence for both, or it has values unlike those below it */
    LINE_UNKNOWN   /* it is text above text, and nothing sets it apart */
};

/* The first rows of a file. Starts zeroed, with `columns` set; buf_close frees `cells`. */
struct line_sample {
    uint32_t columns;
    struct buf cells;
};

/* Adds the next field, unquoted and trimmed. Only whole rows may be judged. */
void line_sample_add(struct line_sample *sample, struct slice text);
/* Whether more rows would add little. */
bool line_sample_is_full(const struct line_sample *sample);

enum line_verdict first_line_judge(const struct line_sample *sample);
/* Whether the first row has one text and then empty fields, unlike the second. */
bool first_line_is_title(const struct line_sample *sample);
/* The number of rows up to the last early one that has names above typed columns; at least 1. */
uint32_t first_line_header_rows(const struct line_sample *sample);

#endif
