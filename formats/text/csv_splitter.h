/* SPDX-License-Identifier: Apache-2.0 */
/* Splits streamed CSV into batches of rows. The result does not depend on chunk boundaries.
 *
 * The caller repeats: csv_splitter_buffer, copy input, csv_splitter_filled; once the buffer is full
 * or the input ends, csv_splitter_split until rows->done. One thread at a time.
 *
 * The syntax is that of Doris 4.x, except as listed in docs/reference/doris-compatibility.md. */
#ifndef TG_FORMATS_TEXT_CSV_SPLITTER_H
#define TG_FORMATS_TEXT_CSV_SPLITTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "formats/text/csv_format.h"
#include "formats/text/field_rows.h"

enum {
    CSV_CHUNK_BYTES = 256 * 1024,
    CSV_CHUNK_BYTES_MIN = 16,
    CSV_ROW_BYTES_MAX = 64 * 1024 * 1024 /* longer rows are filtered */
};

struct csv_splitter;

/* chunk_bytes is the initial buffer size; it grows for long rows. Returns 0 or TG_NOMEM. */
int csv_splitter_open(const struct csv_format *format, size_t chunk_bytes,
                      struct csv_splitter **splitter);
void csv_splitter_close(struct csv_splitter *splitter);

/* Gets the free part of the buffer; if it is empty, split first. Returns 0 or TG_NOMEM. */
int csv_splitter_buffer(struct csv_splitter *splitter, uint8_t **at, size_t *len);
size_t csv_splitter_memory(const struct csv_splitter *splitter);
void csv_splitter_filled(struct csv_splitter *splitter, size_t n);

/* Produces the next batch, valid until the next call on the splitter. `final` means that no more
 * input follows. Returns 0 or TG_NOMEM. */
int csv_splitter_split(struct csv_splitter *splitter, bool final, struct field_rows *rows);

/* Two splitters of one format can split consecutive parts of a body in parallel. Before a split that is
 * not final, find_cut returns whether it can tell where the complete rows end. If so, hand_over must
 * follow. It replaces the buffer of `next` with the rest, and further input belongs there. It returns 0
 * or TG_NOMEM. */
bool csv_splitter_find_cut(struct csv_splitter *splitter);
int csv_splitter_hand_over(const struct csv_splitter *splitter, struct csv_splitter *next);

#endif
