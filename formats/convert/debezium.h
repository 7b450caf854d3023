/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the JSON of Debezium; see docs/guide/debezium.md. No I/O. */
#ifndef TG_FORMATS_CONVERT_DEBEZIUM_H
#define TG_FORMATS_CONVERT_DEBEZIUM_H

#include "common/base/json.h"
#include "formats/convert/row_mapping.h"
#include "formats/text/field_rows.h"

/* The key that marks a delete in the rows of ExtractNewRecordState. */
#define DEBEZIUM_DELETED "__deleted"
/* Stands for a large value that an update did not change, and which the source therefore left out. */
#define DEBEZIUM_PLACEHOLDER "__debezium_unavailable_value"
/* A source passes on a Kafka tombstone as an object with this member, whose value is the message's key. */
#define DEBEZIUM_TOMBSTONE "__tombstone"

/* Whether the text, or compact JSON, is one of the forms of the placeholder. None is shorter than it. */
bool debezium_is_placeholder(struct slice text);
/* The same for a packed value. Also true if there is no memory to tell, so that none is stored. */
bool debezium_is_nested_placeholder(struct slice value);

struct debezium_message {
    const struct json_value *value;
    const struct json_value *key; /* NULL if there is none, or it is not JSON */
    bool is_from_kafka;           /* other sources have no keys */
    /* Kafka Connect's schemas; for a tombstone, both are the key's. Where one is NULL, the value or the key
     * may be wrapped with a schema of its own. */
    const struct json_value *value_schema, *key_schema;
};

/* Appends a JSON array with the rows, at most two, of the flexible partial update that applies a change
 * event. `mapping` must be that of a load with the envelope. If there is one row and it is no delete,
 * *event describes it; otherwise *event is zero. is_hexadecimal has an element for each field of the
 * mapping, and is set to whether the rows have bytes as hexadecimal text in that field, other than for a
 * VARBINARY column. Errors: TG_SYNTAX if the message is no change event, TG_INVALID if it cannot be
 * applied exactly, and TG_NOMEM, which sets no message.
 * With mapping->evolution, the caller must then call schema_evolution_end_row, also after an error
 * other than TG_NOMEM. */
int debezium_decode(const struct row_mapping *mapping, const struct debezium_message *message,
                    struct buf *out, struct row_event *event, bool *is_hexadecimal,
                    struct tg_errmsg *msg);

#endif
