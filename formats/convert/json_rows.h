/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a batch of field text from JSON objects, by key or by path, and fills in defaults. */
#ifndef TG_FORMATS_CONVERT_JSON_ROWS_H
#define TG_FORMATS_CONVERT_JSON_ROWS_H

#include <stdbool.h>

#include "common/base/json.h"
#include "common/catalog/message_summary.h"
#include "formats/convert/row_mapping.h"
#include "formats/text/field_rows.h"
#include "formats/text/load_options.h"

enum {
    JSON_ROWS_MAX = 4096,             /* valid rows per batch, and likewise bad rows */
    JSON_ROWS_TEXT_MAX = 1024 * 1024, /* a batch is full at this size */
    JSON_ROWS_ENTRIES = 256 * 1024    /* fields per batch */
};

struct avro_reader;
struct json_rows;

/* `mapping` and `options` must outlive the result. text_bytes is the input chunk size, used to size
 * the arrays. Returns 0 or TG_NOMEM. */
int json_rows_open(const struct row_mapping *mapping, const struct load_options *options,
                   size_t text_bytes, struct json_rows **rows);
/* Makes json_rows_add pass each value through avro_reader_adapt. `avro` is borrowed, and may be NULL. */
void json_rows_set_avro(struct json_rows *rows, struct avro_reader *avro);
/* Makes json_rows_add count a field's value as changed while that field's element is true.
 * The array is borrowed. */
void json_rows_set_hexadecimal(struct json_rows *rows, const bool *is_hexadecimal);
void json_rows_close(struct json_rows *rows);
void json_rows_clear(struct json_rows *rows);
bool json_rows_full(const struct json_rows *rows);
/* The summary of the batch, valid until json_rows_close. With framed input, the caller adds the
 * change events to it, and counts each message before adding the message's rows. */
struct message_summary *json_rows_summary(struct json_rows *rows);

/* Adds an object as a row or a bad row. `line` is its source text and must outlive the batch; if it
 * is empty, the value is serialized instead. Returns 0 or TG_NOMEM. */
int json_rows_add(struct json_rows *rows, const struct json_value *value, struct slice line);
/* The same, and lists the event with the number of its row. */
int json_rows_add_event(struct json_rows *rows, const struct json_value *value, struct slice line,
                        struct row_event event);
/* Tries the fast path of json_flat.h; FLAT_SLACK bytes after `json` must be readable. `line` is as for
 * json_rows_add, but not empty. Returns false, adding nothing, if the text needs the full parser. */
bool json_rows_add_flat(struct json_rows *rows, struct slice json, struct slice line);
/* Whether `value` is an object with a delete sign that is set and would matter to this load. */
bool json_rows_marks_delete(const struct json_rows *rows, const struct json_value *value);
/* Adds a bad row for a malformed document. */
int json_rows_add_bad(struct json_rows *rows, struct slice line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Adds a parsed value as a bad row; `line` is as for json_rows_add. */
int json_rows_reject(struct json_rows *rows, const struct json_value *value, struct slice line,
                     const char *reason);
/* Sets *out to the batch, which is valid until json_rows_clear. Returns 0 or TG_NOMEM. */
int json_rows_export(struct json_rows *rows, struct field_rows *out);

#endif
