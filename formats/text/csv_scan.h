/* SPDX-License-Identifier: Apache-2.0 */
/* Finds separator positions in CSV text, 64 bytes at a time. csv_splitter.c groups them into rows.
 *
 * All functions may read up to CSV_SCAN_PADDING bytes past len. */
#ifndef TG_FORMATS_TEXT_CSV_SCAN_H
#define TG_FORMATS_TEXT_CSV_SCAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    CSV_SCAN_PADDING = 64, /* readable bytes after the text */
    CSV_SCAN_SLACK = 64    /* writable entries after the capacity */
};

struct csv_found {
    uint32_t count; /* separators found */
    uint32_t lines; /* how many of them are line delimiters */
    size_t scanned; /* len, or less if the capacity was reached */
    bool high;      /* a byte ≥ 0x80 was seen */
    bool irregular; /* a quote opened in the middle of a field */
};

/* Scans for single-byte separators starting at `from`. Field i is text[begins[i], ends[i]). The
 * arrays need capacity + CSV_SCAN_SLACK entries, and `begins` one more. */
void csv_scan_plain(const uint8_t *text, size_t from, size_t len, uint8_t column, uint8_t line,
                    uint32_t *begins, uint32_t *ends, uint32_t capacity, struct csv_found *found);

/* Like csv_scan_plain, but ignores quoted separators. If found->irregular is set, the result is
 * invalid and the caller must use csv_row_split. */
void csv_scan_quoted(const uint8_t *text, size_t from, size_t len, uint8_t column, uint8_t line,
                     uint8_t enclose, uint32_t *begins, uint32_t *ends, uint32_t capacity,
                     struct csv_found *found);

/* The offset after the last line delimiter that is not quoted; 0 if there is none, or if the quoting
 * is irregular. */
size_t csv_scan_last_line(const uint8_t *text, size_t from, size_t len, uint8_t column,
                          uint8_t line, uint8_t enclose);

/* Lists the positions, overlapping ones included, where the first two bytes of `pattern` match and
 * all of it fits within len. Returns their count; *scanned is as in csv_found. */
uint32_t csv_scan_candidates(const uint8_t *text, size_t from, size_t len, const uint8_t *pattern,
                             uint32_t pattern_len, uint32_t *positions, uint32_t capacity,
                             size_t *scanned);

/* Whether a byte ≥ 0x80 is in the text. */
bool csv_scan_high(const uint8_t *text, size_t len);

#endif
