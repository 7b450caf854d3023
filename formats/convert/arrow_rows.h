/* SPDX-License-Identifier: Apache-2.0 */
/* Splits Arrow IPC streams into batches of field text, so that Arrow values are converted by the
 * same rules as those of other formats. Values that need no conversion skip the text. It is called like
 * csv_splitter.h, and holds one record batch at a time.
 * docs/reference/arrow.md describes how columns are matched. */
#ifndef TG_FORMATS_CONVERT_ARROW_ROWS_H
#define TG_FORMATS_CONVERT_ARROW_ROWS_H

#include "formats/convert/row_mapping.h"
#include "formats/text/field_rows.h"

struct arrow_rows;

/* `mapping` and `options` must outlive the result. text_bytes_max limits the text of all rows, which
 * can be far larger than the input. */
struct arrow_rows *arrow_rows_open(const struct row_mapping *mapping,
                                   const struct load_options *options, size_t chunk_bytes,
                                   uint64_t text_bytes_max);
/* Accepts NULL. */
void arrow_rows_close(struct arrow_rows *rows);
int arrow_rows_buffer(struct arrow_rows *rows, uint8_t **at, size_t *len);
size_t arrow_rows_memory(const struct arrow_rows *rows);
void arrow_rows_filled(struct arrow_rows *rows, size_t n);
/* Returns 0 or TG_NOMEM. Any fault of the stream sets batch->broken. */
int arrow_rows_split(struct arrow_rows *rows, bool final, struct field_rows *batch);

#endif
