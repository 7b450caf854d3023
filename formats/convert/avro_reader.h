/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the Avro messages of one load into JSON for json_parser.h, and keeps what that JSON loses: which of
 * its strings are bytes, and the digits that a float needs in a DOUBLE. One thread at a time.
 *
 * For each message, call avro_reader_decode, parse the result, pass the document to avro_reader_find_bytes,
 * and call avro_reader_adapt for the value of each field. */
#ifndef TG_FORMATS_CONVERT_AVRO_READER_H
#define TG_FORMATS_CONVERT_AVRO_READER_H

#include "common/base/json.h"
#include "formats/convert/row_mapping.h"

struct avro_reader;

/* `mapping` and `options` must outlive the reader. Returns 0 or TG_NOMEM. */
int avro_reader_open(const struct row_mapping *mapping, const struct load_options *options,
                     struct avro_reader **reader);
/* These two accept NULL. */
void avro_reader_close(struct avro_reader *reader);
size_t avro_reader_memory(const struct avro_reader *reader);

/* Whether the load decodes the keys of Avro messages, and so needs their schemas. */
bool avro_reader_decodes_keys(const struct row_mapping *mapping,
                              const struct load_options *options);

/* A decoded message. It is valid until the reader decodes the next. */
struct avro_json {
    struct slice value; /* FLAT_SLACK bytes after it are readable; see json_flat.h */
    struct slice key;   /* as it was sent, unless it is Avro and the load decodes keys */
    const struct json_value *schema, *key_schema; /* as Kafka Connect writes them; may be NULL */
    bool needs_adapting;                          /* a value may be changed, refused or ambiguous */
};

/* Decodes a message. A tombstone becomes an object with the member DEBEZIUM_TOMBSTONE. Fails with TG_SYNTAX
 * if the value is malformed, with TG_NOMEM, which sets no reason, and otherwise for a row that is bad. */
int avro_reader_decode(struct avro_reader *reader, struct slice key, struct slice value,
                       bool is_tombstone, struct avro_json *json, struct tg_errmsg *reason);
/* Finds the bytes in the parsed avro_json.value, which must stay open during the calls of avro_reader_adapt.
 * Returns 0 or TG_NOMEM. */
int avro_reader_find_bytes(struct avro_reader *reader, const struct json_value *root);

struct avro_field {
    struct slice text; /* replaces that of a string; valid until the next call */
    bool is_ambiguous; /* the value keeps bytes as hexadecimal text where a string could also be */
};

/* Converts between strings and bytes as Avro's promotions do: a VARBINARY column gets the bytes of a string,
 * and other columns and expressions get bytes as UTF-8 text. Within an array or an object, and in a JSON
 * column, bytes remain hexadecimal text. Returns 0, TG_NOMEM, or TG_INVALID if the row is bad. */
int avro_reader_adapt(struct avro_reader *reader, uint32_t field, const struct json_value *value,
                      struct avro_field *adapted, struct tg_errmsg *reason);
/* Whether an extra field of the mapping gets the message's key, and is ambiguous as in avro_field. */
bool avro_reader_is_ambiguous_key(const struct avro_reader *reader, uint32_t field);

#endif
