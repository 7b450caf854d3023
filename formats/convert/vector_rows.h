/* SPDX-License-Identifier: Apache-2.0 */
/* The body of a statement's load: vectors as bytes, and the reader that makes batches of them again. The
 * bytes never leave the process. Bodies with the same columns can be concatenated.
 *
 * A value is converted as its text in a CSV file would be, but one that fits its column skips the text. The
 * reader is called like csv_splitter.h. */
#ifndef TG_FORMATS_CONVERT_VECTOR_ROWS_H
#define TG_FORMATS_CONVERT_VECTOR_ROWS_H

#include "formats/convert/row_mapping.h"
#include "formats/text/field_rows.h"

/* Appends the first few of rows [begin, end), and returns how many: at least one. Adds the least size that they
 * could have as text to *text_bytes. Errors are sticky in `body`. */
uint32_t vector_rows_write(const struct vector *columns, uint32_t column_count, uint32_t begin,
                           uint32_t end, struct buf *body, size_t *text_bytes);
/* The number of rows in a whole body. */
uint64_t vector_rows_count(struct slice body);

struct vector_rows;

/* `mapping` has a field for each column, and must outlive the reader. Returns 0 or TG_NOMEM; close the reader in
 * either case. */
int vector_rows_open(const struct row_mapping *mapping, const struct load_options *options,
                     size_t chunk_bytes, struct vector_rows **reader);
/* Accepts NULL. */
void vector_rows_close(struct vector_rows *reader);
size_t vector_rows_memory(const struct vector_rows *reader);
/* Both return 0 or TG_NOMEM. */
int vector_rows_buffer(struct vector_rows *reader, uint8_t **at, size_t *len);
int vector_rows_split(struct vector_rows *reader, bool final, struct field_rows *batch);
void vector_rows_filled(struct vector_rows *reader, size_t n);

#endif
