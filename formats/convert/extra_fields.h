/* SPDX-License-Identifier: Apache-2.0 */
/* The values of the fields that a source adds to the rows of its input: COLUMNS FROM PATH of a file, or
 * the metadata of Kafka messages. See row_mapping.extra_count. Pure. */
#ifndef TG_FORMATS_CONVERT_EXTRA_FIELDS_H
#define TG_FORMATS_CONVERT_EXTRA_FIELDS_H

#include "formats/convert/row_mapping.h"
#include "formats/text/field_rows.h"

/* Starts zeroed. */
struct extra_fields {
    struct buf text;     /* padded like field_rows.text */
    struct buf bounds;   /* of uint32_t; see extra_fields_bounds */
    uint32_t stride;     /* from the bounds of one row to the next; 0 if all rows have the same */
    struct buf literals; /* of struct field_literal, ascending by row */
    struct buf bad_keys; /* of uint32_t: the rows that need a key as text, but it is not UTF-8 */
};

/* The value of the extra field `index` in a row is text[result[0], result[1]). */
static inline const uint32_t *extra_fields_bounds(const struct extra_fields *fields, uint32_t row,
                                                  uint32_t index)
{
    return (const uint32_t *)(const void *)fields->bounds.data + (size_t)row * fields->stride +
           index;
}

/* Sets the values for all rows of a file, from directories named NAME=VALUE as Hive writes them.
 * Returns 0, TG_NOMEM, or TG_INVALID if the path lacks a name. */
int extra_fields_set_path(struct extra_fields *fields, const struct load_names *names,
                          const char *path, struct tg_errmsg *msg);
/* Sets the values for a batch of framed input. Returns 0 or TG_NOMEM. */
int extra_fields_set_messages(struct extra_fields *fields, const struct row_mapping *mapping,
                              const struct load_options *options, const struct field_rows *rows);
/* Whether a field takes the key of each message as text. In a load of Avro, such a key is decoded, and the
 * parser must have rejected the message if that fails. */
bool extra_fields_has_text_key(const struct row_mapping *mapping);
void extra_fields_close(struct extra_fields *fields);

#endif
