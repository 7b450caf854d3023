/* SPDX-License-Identifier: Apache-2.0 */
/* Splits streamed JSON into batches of rows. It is called like csv_splitter.h, and has three modes:
 *
 * - read_json_by_line: each line is a document, and a malformed one is a bad row.
 * - strip_outer_array: one array, streamed by element; a syntax error fails the load.
 * - Neither, or an array with json_root: one document of up to JSON_DOCUMENT_BYTES_MAX.
 *
 * With framed input, each message is instead a sequence of documents, or with options->avro one datum,
 * which is first decoded into a document.
 *
 * Numbers keep their source text. A missing key gets the column's default; null is NULL. */
#ifndef TG_FORMATS_CONVERT_JSON_PARSER_H
#define TG_FORMATS_CONVERT_JSON_PARSER_H

#include <stdbool.h>
#include <stddef.h>

#include "formats/convert/row_mapping.h"
#include "formats/text/field_rows.h"
#include "formats/text/load_options.h"

enum {
    JSON_CHUNK_BYTES = 256 * 1024,
    JSON_CHUNK_BYTES_MIN = 16,
    JSON_ROW_BYTES_MAX = 64 * 1024 * 1024, /* a line, or an element of the array */
    JSON_DOCUMENT_BYTES_MAX = 100 * 1024 * 1024
};

struct json_parser;

/* `mapping` and `options` must outlive the parser. Returns 0 or TG_NOMEM. */
int json_parser_open(const struct row_mapping *mapping, const struct load_options *options,
                     size_t chunk_bytes, struct json_parser **parser);
void json_parser_close(struct json_parser *parser);
int json_parser_buffer(struct json_parser *parser, uint8_t **at, size_t *len);
size_t json_parser_memory(const struct json_parser *parser);
void json_parser_filled(struct json_parser *parser, size_t n);
/* See csv_splitter_split. */
int json_parser_split(struct json_parser *parser, bool final, struct field_rows *rows);
/* See csv_splitter_find_cut. Only lines can be split in parallel. */
bool json_parser_find_cut(struct json_parser *parser);
int json_parser_hand_over(const struct json_parser *parser, struct json_parser *next);

#endif
