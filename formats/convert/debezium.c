/* SPDX-License-Identifier: Apache-2.0 */
/* The formats are those of Kafka Connect's JsonConverter and of Debezium's connectors. */
#include "formats/convert/debezium.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/base64.h"
#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/utf8.h"
#include "common/types/packed.h"
#include "common/types/packed_text.h"
#include "common/types/type_binary.h"
#include "common/types/type_tree.h"
#include "formats/convert/big_number.h"
#include "formats/convert/schema_evolution.h"
#include "sql/expr/civil_time.h"

enum {
    DEPTH_MAX = 8,
    VALUE_BYTES_MAX = 2 * STRING_BYTES_MAX, /* one byte of a decimal can become 1,000 digits */
    SCHEMA_MEMBERS_MAX = 32                 /* bounds the lookups for each value */
};

#define MISMATCH "does not match the event's schema; check the producer"
#define SHOWN(text)                                    \
    (int)utf8_prefix_len((text).data, (text).len, 64), \
        (text).len > 0 ? (const char *)(text).data : ""

#define QUOTED    "\"" DEBEZIUM_PLACEHOLDER "\""
#define IN_BASE64 "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="
#define FORM(text)                                \
    {                                             \
        (const uint8_t *)(text), sizeof(text) - 1 \
    }

bool debezium_is_placeholder(struct slice text)
{
    static const struct slice FORMS[] = {
        FORM(DEBEZIUM_PLACEHOLDER),
        FORM(QUOTED),                                                       /* in a JSON column */
        FORM(IN_BASE64),                                                    /* bytea */
        FORM("0x5F5F646562657A69756D5F756E617661696C61626C655F76616C7565"), /* bytea, from Avro */
        FORM("{" QUOTED ":" QUOTED "}"),                                    /* hstore */
        FORM("[" QUOTED "]"),                                               /* text[] */
        FORM("[\"" IN_BASE64 "\"]"),                                        /* bytea[] */
        FORM("[\"b68a35a7-17ad-35b3-af2a-ae46edb4545a\"]"),                 /* uuid[] */
        FORM("[95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,"
             "118,97,108,117,101]")};

    if (text.len == 0 || memchr("_\"X0{[", text.data[0], 6) == NULL)
        return false;
    for (size_t i = 0; i < sizeof FORMS / sizeof FORMS[0]; i++)
        if (slice_equal(text, FORMS[i]))
            return true;
    return false;
}

bool debezium_is_nested_placeholder(struct slice value)
{
    const size_t letters = strlen(DEBEZIUM_PLACEHOLDER);
    struct slice members = value;
    struct buf text = BUF_INIT;
    struct packed_item root;

    /* Few values need printing: a placeholder is short, and has one member or one for each letter. */
    if (value.len > 2 * letters * sizeof(union type_value) || !packed_read(&members, &root) ||
        (root.count != 1 && root.count != letters))
        return false;
    packed_print(value, &text);
    const bool is_placeholder = text.err != 0 || debezium_is_placeholder(buf_slice(&text));
    buf_close(&text);
    return is_placeholder;
}

struct decoder {
    const struct row_mapping *mapping;
    struct buf *out;
    size_t column_begin; /* where the current value starts in `out` */
    struct buf scratch;
    struct column_type type; /* that the current scalar is stored as */
    int field;               /* of the mapping, that takes the current value */
    bool *is_hexadecimal;    /* see debezium_decode */
    bool is_avro;
    struct row_event event;
    struct tg_errmsg *msg;
};

/* A member of a small object, such as one in a schema. NULL if there is none, or the object is large. */
static const struct json_value *member(const struct json_value *schema, const char *name)
{
    return json_value_count(schema) <= SCHEMA_MEMBERS_MAX ? json_value_get(schema, name) : NULL;
}

static bool member_is(const struct json_value *schema, const char *name, const char *text)
{
    return slice_equal_str(json_value_text(member(schema, name)), text);
}

static bool parse_integer(const struct json_value *value, int64_t *number)
{
    const struct slice text = json_value_text(value);
    union type_value parsed;

    /* A scale is parsed again for each element of an array. */
    if (text.len == 0 || text.len > strlen("-9223372036854775808") ||
        type_parse((struct column_type){.kind = TYPE_BIGINT}, (const char *)text.data, text.len,
                   &(struct type_rules){.exact = true}, &parsed) != TYPE_PARSED)
        return false;
    *number = parsed.i64;
    return true;
}

/* Into d->scratch. */
static bool decode_bytes(struct decoder *d, const struct json_value *value)
{
    d->scratch.len = 0;
    return json_value_kind(value) == JSON_STRING &&
           base64_decode(json_value_text(value), &d->scratch) == 0;
}

/* ---- Values. Each function appends JSON, and returns NULL or what is wrong with the value. ---- */

/* A decimal is big-endian two's complement, and a bit string is little-endian and unsigned. */
static const char *put_number(struct decoder *d, const struct json_value *value, int64_t scale,
                              bool is_bits)
{
    if (!decode_bytes(d, value) || (d->scratch.len == 0 && !is_bits))
        return MISMATCH;
    return big_number_print(buf_slice(&d->scratch), scale, is_bits, d->out)
               ? NULL
               : "has too many digits; set Debezium's decimal.handling.mode=string";
}

static const char *put_decimal(struct decoder *d, const struct json_value *value,
                               const struct json_value *parameters)
{
    int64_t scale;

    return parse_integer(member(parameters, "scale"), &scale) ? put_number(d, value, scale, false)
                                                              : MISMATCH;
}

#define NS_PER_SECOND (1000 * US_PER_SECOND)
#define NS_PER_DAY    (1000 * US_PER_DAY)

static const struct time_type {
    const char *name;
    int64_t unit_ns;
    bool has_date, has_time;
} TIME_TYPES[] = {{"io.debezium.time.Date", NS_PER_DAY, true, false},
                  {"io.debezium.time.Timestamp", 1000000, true, true},
                  {"io.debezium.time.MicroTimestamp", 1000, true, true},
                  {"io.debezium.time.NanoTimestamp", 1, true, true},
                  {"io.debezium.time.Time", 1000000, false, true},
                  {"io.debezium.time.MicroTime", 1000, false, true},
                  {"io.debezium.time.NanoTime", 1, false, true},
                  {"org.apache.kafka.connect.data.Date", NS_PER_DAY, true, false},
                  {"org.apache.kafka.connect.data.Timestamp", 1000000, true, true},
                  {"org.apache.kafka.connect.data.Time", 1000000, false, true}};

static const char *put_time(struct decoder *d, const struct json_value *value,
                            const struct time_type *type)
{
    int64_t count, date;

    if (!parse_integer(value, &count))
        return MISMATCH;
    __int128 ns = (__int128)count * type->unit_ns;
    buf_append_u8(d->out, '"');
    if (type->has_date) {
        const __int128 of_day = (ns % NS_PER_DAY + NS_PER_DAY) % NS_PER_DAY;

        if (!civil_from_us((ns - of_day) / 1000, &date))
            return "is infinite or outside the years 0 to 9999; a BIGINT column would get it as a "
                   "number";
        civil_print(date, slice_str(type->has_time ? "%Y-%m-%d " : "%Y-%m-%d"), d->out);
        ns = of_day;
    } else if (ns < 0) { /* MySQL's TIME is a duration */
        buf_append_u8(d->out, '-');
        ns = -ns;
    }
    const int64_t seconds = (int64_t)(ns / NS_PER_SECOND);
    int fraction = (int)(ns % NS_PER_SECOND), width = 9;
    for (; fraction > 0 && fraction % 10 == 0; width--)
        fraction /= 10;
    if (type->has_time)
        buf_printf(d->out, "%02" PRId64 ":%02d:%02d", seconds / 3600, (int)(seconds / 60 % 60),
                   (int)(seconds % 60));
    if (fraction > 0)
        buf_printf(d->out, ".%0*d", width, fraction);
    buf_append_u8(d->out, '"');
    return NULL;
}

/* Without a schema, 19875 may be a date, and "1234" may be -26588.24 in Base64. */
static bool needs_schema(struct decoder *d, const struct json_value *value)
{
    const bool is_numeric = type_json_is_bare(d->type);

    if (json_value_kind(value) == JSON_STRING)
        return d->type.kind == TYPE_VARBINARY || (is_numeric && decode_bytes(d, value));
    return !type_is_document(d->type) && (json_value_kind(value) == JSON_OBJECT ||
                                          (json_value_kind(value) == JSON_NUMBER && !is_numeric));
}

static const char *put_scalar(struct decoder *d, const struct json_value *schema,
                              const struct json_value *value)
{
    const struct slice name = json_value_text(member(schema, "name")),
                       text = json_value_text(value);
    const bool is_number = json_value_kind(value) == JSON_NUMBER;

    if (schema == NULL && needs_schema(d, value))
        return "cannot be decoded without the event's schema; set "
               "value.converter.schemas.enable=true";
    if (slice_equal_str(name, "org.apache.kafka.connect.data.Decimal") && !is_number)
        return put_decimal(d, value, member(schema, "parameters"));
    if (slice_equal_str(name, "io.debezium.data.VariableScaleDecimal"))
        return put_decimal(d, member(value, "value"), value);
    if (slice_equal_str(name, "io.debezium.data.Bits"))
        return type_json_is_bare(d->type) ? put_number(d, value, 0, true)
                                          : "is a bit string; use an integer column";
    for (size_t i = 0; name.len > 0 && i < sizeof TIME_TYPES / sizeof TIME_TYPES[0]; i++)
        if (slice_equal_str(name, TIME_TYPES[i].name) && !type_json_is_bare(d->type))
            return put_time(d, value, &TIME_TYPES[i]);
    if (is_number && (d->type.kind == TYPE_DATE || d->type.kind == TYPE_DATETIME))
        return "is a number and not a time; use a numeric column";
    /* MySQL's YEAR is 0 or from 1901 to 2155. The binary log has 0 for the first and subtracts 1900
     * from the others, but Debezium adds 1900 to all. */
    if (slice_equal_str(name, "io.debezium.time.Year") && slice_equal_str(text, "1900")) {
        buf_append_u8(d->out, '0');
    } else if (is_number) {
        buf_append(d->out, text.data, text.len);
    } else if (member_is(schema, "type", "bytes")) {
        if (!decode_bytes(d, value))
            return MISMATCH;
        buf_append_u8(d->out, '"');
        binary_append_text(buf_slice(&d->scratch), d->out);
        buf_append_u8(d->out, '"');
        d->is_hexadecimal[d->field] |= d->type.kind != TYPE_VARBINARY;
    } else if (d->type.kind == TYPE_VARBINARY) { /* which would read "0x41" as one byte */
        return "is not binary; use a STRING column, or Debezium's binary.handling.mode=bytes";
    } else if (text.len > 0 && text.data[text.len - 1] == 'Z' &&
               ascii_list_has("io.debezium.time.IsoDate io.debezium.time.IsoTime "
                              "io.debezium.time.IsoTimestamp",
                              ' ', name)) {
        json_append_string(d->out, slice_of(text.data, text.len - 1)); /* these have no zone */
    } else {
        json_value_print(value, d->out);
    }
    return NULL;
}

/* Without the sign, the point, the exponent and the zeros at both ends. */
static struct slice significant_digits(struct slice number, char digits[TYPE_TEXT_MAX])
{
    size_t len = 0, end = 0;

    for (size_t i = 0; i < number.len && (number.data[i] | 0x20) != 'e'; i++) {
        if (number.data[i] < (len > 0 ? '0' : '1') || number.data[i] > '9')
            continue;
        if (len < TYPE_TEXT_MAX)
            digits[len++] = (char)number.data[i];
        end = number.data[i] != '0' ? len : end;
    }
    return slice_of(digits, end);
}

/* The row converter reports all other rounding. Java may print more digits than a value of its own type needs. */
static bool rounds_to_float(struct column_type type, const struct json_value *schema,
                            struct slice json)
{
    char printed[TYPE_TEXT_MAX], before[TYPE_TEXT_MAX], after[TYPE_TEXT_MAX];
    union type_value value;

    if ((type.kind != TYPE_FLOAT && type.kind != TYPE_DOUBLE) ||
        member_is(schema, "type", "float") ||
        (type.kind == TYPE_DOUBLE && member_is(schema, "type", "double")) ||
        (type.kind == TYPE_DOUBLE && schema == NULL && memchr(json.data, 'E', json.len) != NULL))
        return false;
    if (json.data[0] == '"')
        json = slice_of(json.data + 1, json.len - 2);
    return type_parse(type, (const char *)json.data, json.len, NULL, &value) == TYPE_PARSED &&
           !slice_equal(
               significant_digits(json, before),
               significant_digits(slice_of(printed, type_print(type, &value, printed)), after));
}

/* Rewrites the float that `out` has from `begin` on with the digits of a double, because the float 0.1 is
 * not the double 0.1. Leaves other text, such as "NaN". */
static void widen_float(struct buf *out, size_t begin)
{
    const struct column_type from = {.kind = TYPE_FLOAT}, to = {.kind = TYPE_DOUBLE};
    const char *text = (const char *)out->data + begin;
    char printed[TYPE_TEXT_MAX];
    union type_value value = {0};

    if (type_parse(from, text, out->len - begin, NULL, &value) != TYPE_PARSED)
        return;
    out->len = begin;
    buf_append(out, printed,
               type_print(to, &(union type_value){.f64 = (double)value.f32}, printed));
}

/* Ends a list in which a comma follows every item. */
static void close_list(struct buf *out, const char *end)
{
    out->len -= out->err == 0 && out->data[out->len - 1] == ',';
    buf_append_str(out, end);
}

/* Where a value is: its schema, NULL if the event has none, and the part of the column's type that takes it. */
struct place {
    const struct json_value *schema;
    const struct type_node *node;
    int depth;
};

/* `child` is an offset from the node. JSON and text have no children, and take all parts of a value. */
static struct place descend(struct place at, const struct json_value *schema, uint32_t child)
{
    return (struct place){schema, at.node + (type_is_nested(at.node->type) ? child : 0),
                          at.depth + 1};
}

static const char *put_value(struct decoder *d, struct place at, const struct json_value *value);

static const char *put_array(struct decoder *d, struct place at, const struct json_value *value)
{
    const struct json_value *item;
    const char *error = NULL;
    struct json_iter items;

    buf_append_u8(d->out, '[');
    for (json_iter_init(&items, value); error == NULL && json_iter_element(&items, &item);)
        error = put_value(d, descend(at, member(at.schema, "items"), 1), item);
    close_list(d->out, "]");
    return error;
}

/* A map whose keys are not strings is an array of pairs. It stays one, except in a MAP column. */
static const char *put_pairs(struct decoder *d, struct place at, const struct json_value *value)
{
    const bool is_map = at.node->type.kind == TYPE_MAP;
    const struct json_value *pair;
    struct json_iter pairs;

    buf_append_u8(d->out, is_map ? '{' : '[');
    for (json_iter_init(&pairs, value); json_iter_element(&pairs, &pair);) {
        if (json_value_kind(pair) != JSON_ARRAY || json_value_count(pair) != 2)
            return MISMATCH;
        buf_append_str(d->out, is_map ? "" : "[");
        const size_t key = d->out->len;
        const char *error =
            put_value(d, descend(at, member(at.schema, "keys"), 1), json_value_at(pair, 0));

        if (error != NULL || d->out->err != 0)
            return error;
        if (is_map && strchr("n[{", d->out->data[key]) != NULL)
            return "has a key that a MAP cannot hold; use a JSON column";
        if (is_map && d->out->data[key] != '"') {
            d->scratch.len = 0;
            buf_append(&d->scratch, d->out->data + key, d->out->len - key - 1);
            d->out->len = key;
            json_append_string(d->out, buf_slice(&d->scratch));
        }
        close_list(d->out, is_map ? ":" : ",");
        error = put_value(d, descend(at, member(at.schema, "values"), 2), json_value_at(pair, 1));
        if (error != NULL)
            return error;
        close_list(d->out, is_map ? "," : "],");
    }
    close_list(d->out, is_map ? "}" : "]");
    return NULL;
}

/* A struct, or a map whose keys are strings. */
static const char *put_object(struct decoder *d, struct place at, const struct json_value *value)
{
    const bool has_fields = member_is(at.schema, "type", "struct");
    const bool is_struct = at.node->type.kind == TYPE_STRUCT;
    const struct json_value *item, *schema = member(at.schema, "values");
    struct json_iter items, fields;
    const char *error = NULL;
    struct slice name;

    json_iter_init(&fields, member(at.schema, "fields"));
    buf_append_u8(d->out, '{');
    for (json_iter_init(&items, value); error == NULL && json_iter_member(&items, &name, &item);) {
        uint32_t child = is_struct ? 1 : 2;

        if (has_fields && !(json_iter_element(&fields, &schema) &&
                            slice_equal(name, json_value_text(member(schema, "field")))))
            return MISMATCH;
        while (is_struct && !ascii_equal_nocase(name, at.node[child].name))
            if ((child += at.node[child].size) == at.node->size)
                return "has a member that its STRUCT lacks; use a column with all members, or JSON";
        json_append_string(d->out, name);
        buf_append_u8(d->out, ':');
        error = put_value(d, descend(at, schema, child), item);
    }
    close_list(d->out, "}");
    return error;
}

/* Also appends a comma. */
static const char *put_value(struct decoder *d, struct place at, const struct json_value *value)
{
    const enum json_kind kind = json_value_kind(value);
    const bool is_map = member_is(at.schema, "type", "map"),
               is_nested = type_is_nested(at.node->type);
    const size_t begin = d->out->len;
    const char *error = NULL;

    d->type = at.node->type;
    if (at.depth > DEPTH_MAX)
        return "is nested too deeply; leave it out with Debezium's column.exclude.list";
    if (begin - d->column_begin > VALUE_BYTES_MAX)
        return "is too long for any column; leave it out with Debezium's column.exclude.list";
    if (is_nested && (kind == JSON_ARRAY ? d->type.kind != (is_map ? TYPE_MAP : TYPE_ARRAY)
                                         : kind == JSON_OBJECT && d->type.kind == TYPE_ARRAY))
        return "is nested differently from its column; use a matching type, or JSON";
    if (kind == JSON_NULL)
        buf_append_str(d->out, "null");
    else if (kind == JSON_ARRAY)
        error = is_map ? put_pairs(d, at, value) : put_array(d, at, value);
    else if (kind == JSON_OBJECT && (at.schema != NULL || is_nested) &&
             !member_is(at.schema, "name", "io.debezium.data.VariableScaleDecimal"))
        error = put_object(d, at, value);
    else if ((error = put_scalar(d, at.schema, value)) == NULL && d->out->err == 0 &&
             rounds_to_float(d->type, at.schema,
                             slice_of(d->out->data + begin, d->out->len - begin)))
        return "has more digits than its column keeps; use DOUBLE, DECIMAL or STRING";
    if (at.node->type.kind == TYPE_DOUBLE && member_is(at.schema, "type", "float") &&
        d->out->err == 0)
        widen_float(d->out, begin);
    buf_append_u8(d->out, ',');
    return error;
}

/* ---- Rows ---- */

#define USE_SOURCE_KEY "give the table the primary key of its source"
#define NOT_IN_KEY     "is in the message's key but not in the table's; " USE_SOURCE_KEY

enum row_kind { NEW_ROW, UPDATED_ROW, DELETED_ROW, DELETED_KEY };

/* The schema of a struct's field, or NULL. Names usually come in order, so the search goes on from *next. */
static const struct json_value *find_schema(const struct json_value *parent, struct slice name,
                                            struct json_iter *next)
{
    const struct json_value *field;

    for (int pass = 0; pass < 2; pass++) {
        while (next->left <= COLUMNS_MAX && json_iter_element(next, &field))
            if (slice_equal(name, json_value_text(member(field, "field"))))
                return field;
        json_iter_init(next, member(parent, "fields"));
    }
    return NULL;
}

/* Likewise. */
static const struct row_target *find_column(const struct row_mapping *m, struct slice name,
                                            uint32_t *next)
{
    for (uint32_t i = 0; i < m->field_count; i++) {
        const struct row_field *field = &m->fields[(*next)++ % m->field_count];

        if (field->target >= 0 && !field->is_sign && ascii_equal_nocase(name, field->name))
            return &m->targets[field->target];
    }
    return NULL;
}

/* Whether the load takes a field of this name from the message's metadata. */
static bool is_metadata(const struct row_mapping *m, struct slice name)
{
    for (uint32_t i = 0; i < m->extra_count; i++)
        if (ascii_equal_nocase(name, m->fields[m->field_count + i].name))
            return true;
    return false;
}

static bool is_unavailable(struct decoder *d, const struct json_value *value)
{
    const size_t count = json_value_count(value);

    if (count != 1 && count != strlen(DEBEZIUM_PLACEHOLDER))
        return debezium_is_placeholder(json_value_text(value));
    d->scratch.len = 0;
    json_value_print(value, &d->scratch);
    return debezium_is_placeholder(buf_slice(&d->scratch));
}

/* Whether a text column would get the hexadecimal text of bytes, which it cannot tell from a string. */
static bool is_binary_for_text(const struct row_target *column, const struct json_value *schema,
                               const struct json_value *value)
{
    const uint8_t kind = column->type.kind;

    return (kind == TYPE_CHAR || kind == TYPE_VARCHAR || kind == TYPE_STRING) &&
           json_value_kind(value) == JSON_STRING && member_is(schema, "type", "bytes") &&
           !member_is(schema, "name", "org.apache.kafka.connect.data.Decimal") &&
           !member_is(schema, "name", "io.debezium.data.Bits");
}

/* Appends nothing for a value that the row is to keep. */
static const char *put_column(struct decoder *d, const struct row_target *column,
                              const struct json_value *schema, const struct json_value *value,
                              enum row_kind kind)
{
    if (is_unavailable(d, value)) {
        if (kind != UPDATED_ROW || column->is_unique_key)
            return "is Debezium's placeholder, but a new or changed key has no stored value to "
                   "keep; set REPLICA IDENTITY FULL on the source table, copy this row yourself "
                   "and skip the event";
        d->event.kept = column->name;
        return column->absent != NULL
                   ? NULL
                   : "is Debezium's placeholder for an unchanged value, which a NOT NULL column "
                     "without a default cannot keep; allow NULL in the column";
    }
    /* JSON events keep the hexadecimal text, which tables from release 0.3 already hold, also in
     * their keys. It counts as a changed value. */
    if (d->is_avro && is_binary_for_text(column, schema, value))
        return "is binary, but its column is text; use a BLOB column, or Debezium's "
               "binary.handling.mode=hex";
    const struct type_node scalar = {.type = column->type};

    json_append_cstr(d->out, column->name);
    buf_append_u8(d->out, ':');
    d->column_begin = d->out->len;
    d->field = column->field;
    return put_value(
        d, (struct place){schema, type_is_nested(column->type) ? column->tree : &scalar, 0}, value);
}

/* Passes on a field that has no column, as it is. The reader of the rows lists it as new. */
static const char *put_unknown(struct decoder *d, struct slice name, const struct json_value *value)
{
    if (d->mapping->evolution == NULL)
        return "is not a column of the table; add or rename the column with ALTER TABLE, "
               "or let a Routine Load add columns with the property evolve";
    const char *refusal = schema_evolution_refuse_name(d->mapping->evolution, name);

    if (refusal != NULL)
        return json_value_kind(value) != JSON_NULL ? refusal : NULL;
    json_append_string(d->out, name);
    buf_append_u8(d->out, ':');
    json_value_print(value, d->out);
    buf_append_u8(d->out, ',');
    return NULL;
}

static int put_row(struct decoder *d, const struct json_value *schema, const struct json_value *row,
                   enum row_kind kind)
{
    struct json_iter members, fields = {0};
    const struct json_value *value;
    uint32_t next = 0, keys = 0;
    struct slice name;

    if (json_value_count(row) > COLUMNS_MAX)
        return tg_fail(d->msg, TG_INVALID, "the event has more than %d columns", COLUMNS_MAX);
    buf_append_str(d->out, kind >= DELETED_ROW ? "{\"" COLUMN_NAME_DELETE_SIGN "\":1," : "{");
    for (json_iter_init(&members, row); json_iter_member(&members, &name, &value);) {
        const struct row_target *column = find_column(d->mapping, name, &next);
        const struct json_value *field = find_schema(schema, name, &fields);
        const bool is_key = column != NULL && column->is_unique_key;

        keys += is_key;
        if (kind == DELETED_ROW && !is_key) /* it may be a filler, such as 0 */
            continue;
        if (column == NULL && is_metadata(d->mapping, name))
            return tg_fail(d->msg, TG_INVALID,
                           "the field `%.*s` has the name of the table's sequence column or of a "
                           "field of INCLUDE METADATA, which the job fills from Kafka; give that "
                           "another name, and add a column for the source's field",
                           SHOWN(name));
        const char *error = kind == DELETED_KEY && !is_key ? NOT_IN_KEY
                            : column == NULL               ? put_unknown(d, name, value)
                            : schema != NULL && field == NULL
                                ? MISMATCH
                                : put_column(d, column, field, value, kind);
        if (error != NULL)
            return tg_fail(d->msg, TG_INVALID, "the field `%.*s` %s", SHOWN(name), error);
    }
    close_list(d->out, "},");
    /* The keys are the first targets. The reader of the rows refuses a repeated one. */
    if (keys < d->mapping->target_count && d->mapping->targets[keys].is_unique_key)
        return tg_fail(d->msg, TG_INVALID,
                       "the event lacks a key column of the table; " USE_SOURCE_KEY);
    return 0;
}

static bool is_same_text(const struct json_value *a, const struct json_value *b)
{
    return json_value_kind(a) == json_value_kind(b) && json_value_bool(a) == json_value_bool(b) &&
           slice_equal(json_value_text(a), json_value_text(b));
}

/* A key is a scalar or a VariableScaleDecimal. */
static bool is_same_key(const struct json_value *a, const struct json_value *b)
{
    return is_same_text(a, b) && is_same_text(member(a, "value"), member(b, "value")) &&
           is_same_text(member(a, "scale"), member(b, "scale"));
}

/* Debezium sends a change of the primary key as a delete and an insert, but other producers do not. */
static bool changes_key(const struct row_mapping *m, const struct json_value *before,
                        const struct json_value *after)
{
    const struct json_value *old;
    struct json_iter members;
    uint32_t next = 0;
    struct slice name;

    json_iter_init(&members, before);
    while (MAX(members.left, json_value_count(after)) <= COLUMNS_MAX &&
           json_iter_member(&members, &name, &old)) {
        const struct row_target *column = find_column(m, name, &next);
        char text[NAME_BYTES];

        if (column == NULL || !column->is_unique_key)
            continue;
        ascii_copy(text, sizeof text, name);
        if (!is_same_key(old, json_value_get(after, text)))
            return true;
    }
    return false;
}

/* Whether the table gets the column's values from the source's rows. */
static bool is_from_source(const struct row_mapping *m, const struct row_field *field)
{
    const struct schema_column *column =
        field->target >= 0 && !field->is_sign ? m->targets[field->target].declared.column : NULL;

    return column != NULL && column->rule != RULE_SEQUENCE && column->default_kind != DEFAULT_NOW &&
           column->default_kind != DEFAULT_AUTO_INCREMENT;
}

/* Fails if the row has a new field and lacks a column, since Debezium does not announce a rename. A new
 * column for the new name would lack the values of all earlier rows. The field's position tells
 * nothing, because the table's columns need not be in the order of the source's. */
static int check_no_rename(struct decoder *d, const struct json_value *row)
{
    const struct row_mapping *m = d->mapping;
    bool is_in_row[COLUMNS_MAX] = {false}; /* by target; the table's columns are the first */
    struct slice name, new_name = {0};
    const struct json_value *value;
    struct json_iter members;
    uint32_t next = 0;

    json_iter_init(&members, row);
    while (members.left <= COLUMNS_MAX && json_iter_member(&members, &name, &value)) {
        const struct row_target *column = find_column(m, name, &next);

        if (column != NULL) {
            TG_CHECK(column - m->targets < COLUMNS_MAX);
            is_in_row[column - m->targets] = true;
        } else if (new_name.len == 0) {
            new_name = name;
        }
    }
    for (uint32_t i = 0; new_name.len > 0 && i < m->field_count; i++)
        if (is_from_source(m, &m->fields[i]) && !is_in_row[m->fields[i].target])
            return tg_fail(
                d->msg, TG_INVALID,
                "the event has the new field `%.*s` and lacks column `%s`, so the source "
                "may have renamed a column; with ALTER TABLE, rename or drop the column "
                "as the source did, or else add the new one and fill its earlier rows",
                SHOWN(new_name), m->fields[i].name);
    return 0;
}

static int put_image(struct decoder *d, const struct json_value *schema,
                     const struct json_value *event, enum row_kind kind)
{
    const char *name = kind == DELETED_ROW ? "before" : "after";
    const struct json_value *row = json_value_get(event, name);

    if (json_value_kind(row) != JSON_OBJECT)
        return tg_fail(d->msg, TG_INVALID,
                       "the event has no row in `%s`; check the source table's replica identity",
                       name);
    schema = find_schema(schema, slice_str(name), &(struct json_iter){0});
    if (d->mapping->evolution != NULL && kind != DELETED_ROW) {
        if (check_no_rename(d, row) != 0)
            return TG_INVALID;
        schema_evolution_begin_row(d->mapping->evolution, schema);
    }
    return put_row(d, schema, row, kind);
}

/* Removes what JsonConverter wraps a key or a value in. Sets *schema if there is one. A document
 * that already has a schema is not wrapped. */
static const struct json_value *unwrap(const struct json_value *document,
                                       const struct json_value **schema)
{
    const struct json_value *payload = member(document, "payload"),
                            *given = member(document, "schema");

    if (*schema != NULL || payload == NULL || json_value_count(document) != 1u + (given != NULL) ||
        (json_value_kind(payload) != JSON_OBJECT && json_value_kind(payload) != JSON_NULL))
        return document;
    if (json_value_kind(given) == JSON_OBJECT)
        *schema = given;
    return payload;
}

/* With fewer key columns than its source, the table would merge rows; with more, it would keep old ones.
 * Only the message's key names them: `before` also has other columns, or fillers for them. */
static int check_key(struct decoder *d, const struct debezium_message *message,
                     const struct json_value *event)
{
    const struct json_value *unused = message->key_schema, *key = unwrap(message->key, &unused);
    struct json_iter members;
    uint32_t next = 0, keys = 0;
    struct slice name;

    if (json_value_kind(key) != JSON_OBJECT) /* producers other than Debezium need not send one */
        return !message->is_from_kafka ||
                       member(json_value_get(event, "source"), "connector") == NULL
                   ? 0
                   : tg_fail(d->msg, TG_INVALID,
                             "the message has no JSON key to compare with the table's; give the "
                             "source a primary key or set message.key.columns, use JsonConverter "
                             "or, with the format avro, AvroConverter as key.converter, and load a "
                             "new snapshot");
    for (json_iter_init(&members, key);
         keys < COLUMNS_MAX && json_iter_member(&members, &name, &unused); keys++) {
        const struct row_target *column = find_column(d->mapping, name, &next);

        if (column == NULL || !column->is_unique_key)
            return tg_fail(d->msg, TG_INVALID, "the field `%.*s` " NOT_IN_KEY, SHOWN(name));
    }
    if (keys < d->mapping->target_count && d->mapping->targets[keys].is_unique_key)
        return tg_fail(d->msg, TG_INVALID,
                       "the table's key has more columns than the message's; " USE_SOURCE_KEY);
    return 0;
}

/* Identifies the snapshot of an event with the operation 'r'. A connector reads a snapshot at one
 * position of the source's log, which SQL Server's calls `commit_lsn` and Oracle's `scn`. The time
 * would not do, since it can differ within a snapshot. An incremental snapshot gets 0: it runs
 * beside the changes, and so misses no delete. */
static uint64_t identify_snapshot(int64_t position, const struct json_value *source)
{
    const struct slice lsn = json_value_text(member(source, "commit_lsn"));
    const struct slice other = lsn.len > 0 ? lsn : json_value_text(member(source, "scn"));

    if (member_is(source, "snapshot", "incremental"))
        return 0;
    return (other.len > 0 ? checksum64(other.data, other.len) : (uint64_t)position) << 1 | 1;
}

/* Call it after the row is appended. PostgreSQL's connector has `lsn`, and MySQL's `pos`. */
static void set_origin(struct decoder *d, uint8_t op, const struct json_value *source)
{
    struct event_origin *origin = &d->event.origin;

    origin->op = op;
    origin->hash = (uint32_t)checksum64(d->out->data, d->out->len);
    parse_integer(member(source, "ts_ms"), &origin->time_ms);
    if (!parse_integer(member(source, "lsn"), &origin->position))
        parse_integer(member(source, "pos"), &origin->position);
    /* `pos` starts again in each numbered file. */
    const struct json_value *file = member(source, "file");
    const struct slice name = json_value_text(file);
    uint64_t number = 0;
    for (size_t i = 0; i < name.len; i++)
        number = name.data[i] >= '0' && name.data[i] <= '9' ? number * 10 + name.data[i] - '0' : 0;
    origin->position |= (int64_t)(number << 40 & INT64_MAX);
    if (op != 'r')
        return;
    d->event.snapshot_id = identify_snapshot(origin->position, source);
    d->event.snapshot_continues = member_is(source, "snapshot", "true") ||
                                  member_is(source, "snapshot", "first") ||
                                  member_is(source, "snapshot", "first_in_data_collection");
}

static int put_event(struct decoder *d, const struct debezium_message *message)
{
    const struct json_value *key = json_value_get(message->value, DEBEZIUM_TOMBSTONE),
                            *schema = message->value_schema;
    const struct json_value *event = unwrap(key != NULL ? key : message->value, &schema);

    if (json_value_kind(event) == JSON_NULL) /* a tombstone, as tools print it */
        return 0;
    if (key != NULL)
        return put_row(d, schema, event, DELETED_KEY);
    const struct slice op = json_value_text(json_value_get(event, "op"));
    if (op.len == 0)
        return tg_fail(
            d->msg, TG_SYNTAX,
            "the message has no `op`, so it is no change event; use Debezium without transforms");
    if (slice_equal_str(op, "t"))
        return tg_fail(d->msg, TG_INVALID,
                       "the source table was truncated; run TRUNCATE TABLE and skip the event, or "
                       "load a new snapshot if the topic has several partitions");
    if (!ascii_list_has("r c u d", ' ', op) || op.data[0] < 'a')
        return tg_fail(d->msg, TG_INVALID, "the operation `%.*s` is unknown; skip the event",
                       SHOWN(op));
    if (check_key(d, message, event) != 0)
        return TG_INVALID;
    const bool is_update = op.data[0] == 'u';
    const bool deletes = is_update ? changes_key(d->mapping, json_value_get(event, "before"),
                                                 json_value_get(event, "after"))
                                   : op.data[0] == 'd';
    int err = deletes ? put_image(d, schema, event, DELETED_ROW) : 0;

    if (err == 0 && op.data[0] != 'd')
        err = put_image(d, schema, event, is_update && !deletes ? UPDATED_ROW : NEW_ROW);
    if (err == 0 && !deletes)
        set_origin(d, op.data[0], json_value_get(event, "source"));
    return err;
}

int debezium_decode(const struct row_mapping *mapping, const struct debezium_message *message,
                    struct buf *out, struct row_event *event, bool *is_hexadecimal,
                    struct tg_errmsg *msg)
{
    struct decoder d = {.mapping = mapping,
                        .out = out,
                        .is_hexadecimal = is_hexadecimal,
                        .is_avro = message->value_schema != NULL,
                        .msg = msg};

    memset(is_hexadecimal, 0, mapping->field_count * sizeof *is_hexadecimal);
    buf_append_u8(out, '[');
    int err = put_event(&d, message);
    close_list(out, "]");
    if (out->err != 0 || d.scratch.err != 0)
        err = TG_NOMEM;
    *event = d.event;
    buf_close(&d.scratch);
    return err;
}
