/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles an Avro schema into a graph for avro_datum.h, and describes the JSON that its data become.
 * The rules are those of the Avro 1.12 specification, and of the attributes `connect.*` that Confluent's
 * AvroConverter adds. Pure. A compiled schema does not change, so any thread may read it. */
#ifndef TG_FORMATS_CONVERT_AVRO_SCHEMA_H
#define TG_FORMATS_CONVERT_AVRO_SCHEMA_H

#include "common/base/json.h"

enum {
    AVRO_DEPTH_MAX = 128,                   /* of a schema, and of a datum */
    AVRO_SCHEMA_BYTES_MAX = 2 * 1024 * 1024 /* of its texts together, and of its description */
};

/* A record in a union with other records gets this further member, whose value is the record's name. */
#define AVRO_TYPE_MEMBER "__type"

/* How values that JSON has no type for are written. */
enum avro_form {
    /* As text that columns take: times as in ISO 8601, and bytes as in type_binary.h. */
    AVRO_FORM_TEXT,
    /* As Kafka Connect's JsonConverter writes them, for debezium.h: times without a zone as numbers, and
     * bytes in Base64. Opaque nodes still use the other form. */
    AVRO_FORM_CONNECT
};

enum avro_kind {
    AVRO_NULL,
    AVRO_BOOLEAN,
    AVRO_INT,
    AVRO_LONG,
    AVRO_FLOAT,
    AVRO_DOUBLE,
    AVRO_BYTES,
    AVRO_STRING,
    AVRO_FIXED,
    AVRO_ENUM,
    AVRO_RECORD,
    AVRO_ARRAY,
    AVRO_MAP,
    AVRO_UNION
};

/* What a logical type makes of its underlying type. */
enum avro_meaning {
    AVRO_PLAIN,
    AVRO_DATE,
    AVRO_TIME,
    AVRO_LOCAL_TIMESTAMP,
    AVRO_INSTANT,
    AVRO_DECIMAL,
    AVRO_BIG_DECIMAL,    /* bytes that hold the unscaled bytes and the scale */
    AVRO_SCALED_DECIMAL, /* Debezium's VariableScaleDecimal: a record of the scale and the bytes */
    AVRO_UUID,
    AVRO_DURATION,
    AVRO_PAIR /* a record that is an entry of a Connect map whose keys are not strings */
};

/* A field of a record, a branch of a union, or a symbol of an enum. */
struct avro_member {
    const struct avro_node *type; /* NULL for a symbol */
    /* JSON that is copied to the output: `,"name":` for a field, `"name"` for a symbol, and for a
     * branch either nothing or a comma and its AVRO_TYPE_MEMBER. */
    struct slice text;
};

struct avro_node {
    enum avro_kind kind;
    enum avro_meaning meaning;
    /* The description leaves out what is inside: it is a union of several types other than null, or a
     * record that contains itself. The record that is the whole datum is described in any case. */
    bool is_opaque;
    bool has_text_branch; /* it is a union with a string or an enum */
    int32_t scale;        /* digits after the point, of a decimal or of the seconds of a time */
    uint32_t count;       /* of the members; for AVRO_FIXED, of its bytes */
    const struct avro_member *members;
    const struct avro_node *items; /* of an array, or the values of a map */
    struct slice name;             /* the full name of a named type */
    /* Only while compiling. */
    const struct json_value *definition;
    const char *connect_name; /* that the logical type implies, or NULL */
};

struct avro_schema {
    const struct avro_node *root;
    enum avro_form form;
    /* Schemas as JsonConverter writes them: one for each branch if the root is a union, and
     * otherwise one. Logical types have the names that Connect or Debezium gives them. An opaque node is a
     * string, named io.debezium.data.Json if it can be an object or an array. */
    const struct json_value **descriptions;
    size_t bytes; /* an estimate of its memory */

    /* Private. */
    struct avro_block *blocks;
    struct json_doc *doc; /* of the descriptions */
};

/* Compiles the last of `count` > 0 texts. Each text may use the types that earlier ones have named. The
 * result keeps no pointer to them. Errors: TG_INVALID with the reason, and TG_NOMEM. */
int avro_schema_compile(const struct slice *texts, size_t count, enum avro_form form,
                        struct avro_schema **schema, struct tg_errmsg *msg);
/* Accepts NULL. */
void avro_schema_close(struct avro_schema *schema);

#endif
