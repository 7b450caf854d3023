/* SPDX-License-Identifier: Apache-2.0 */
/* Returns the rows of CSV text one at a time, exactly as csv_row_split does, but finds most of them with
 * the bit masks of csv_scan.h. Unlike csv_splitter.h, it neither copies the text nor decodes its fields,
 * so a caller can try several formats on one text. */
#ifndef TG_FORMATS_TEXT_CSV_CURSOR_H
#define TG_FORMATS_TEXT_CSV_CURSOR_H

#include "formats/text/csv_row.h"
#include "formats/text/csv_scan.h"

enum { CSV_CURSOR_POSITIONS = 4096 }; /* separators per scan */

/* Needs no cleanup. */
struct csv_cursor {
    /* The current row. The caller may change its positions. */
    struct csv_row row;
    uint32_t *begins, *ends;
    /* True only if the row has no escape character, and each of its opening quotes starts a field or
     * doubles a quote. False says nothing. */
    bool is_regular;

    /* Private. */
    const struct csv_format *format;
    const uint8_t *text;
    size_t len;
    bool final;
    size_t scan_from;     /* rows that begin before this offset are left to csv_row_split */
    uint32_t used, count; /* of the scanned positions */
    uint32_t all_begins[CSV_CURSOR_POSITIONS + CSV_SCAN_SLACK + 1];
    uint32_t all_ends[CSV_CURSOR_POSITIONS + CSV_SCAN_SLACK];
};

/* Starts before the row at text[from], and sets row.next to that. Borrows the format, which has at most
 * CSV_CURSOR_POSITIONS columns, and the text, after which CSV_SCAN_PADDING bytes must be readable. */
void csv_cursor_init(struct csv_cursor *cursor, const struct csv_format *format,
                     const uint8_t *text, size_t from, size_t len, bool final);
/* Moves to the next row. If there is no complete one, returns false and keeps row.next. */
bool csv_cursor_next(struct csv_cursor *cursor);

#endif
