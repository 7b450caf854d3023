/* SPDX-License-Identifier: Apache-2.0 */
/* The input is hostile, and its size does not bound the work by itself: five bytes can announce billions
 * of items that take no bytes, and one byte can select a long name. So every value writes some JSON, and
 * the size of the JSON is checked after each. That bounds time and memory together.
 *
 * The first error is kept, and ends all loops. After it, reads return zero or nothing. */
#include "formats/convert/avro_datum.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/base64.h"
#include "common/base/calendar.h"
#include "common/base/endian.h"
#include "common/base/utf8.h"
#include "common/base/uuid.h"
#include "common/types/type_binary.h"
#include "formats/convert/big_number.h"

struct decoder {
    const uint8_t *at, *end;
    struct buf *out;
    size_t out_max; /* the longest that `out` may become */
    struct avro_decoding *decoding;
    int err;
    const char *reason;
    bool has_text_branch; /* the current scalar is a branch of a union that also allows text */
    struct slice field;   /* avro_member.text of the innermost field with the error */
};

/* The names of the fields and map entries around a value, from the innermost. */
struct name_chain {
    struct slice name;
    const struct name_chain *outer;
};

/* How a value is written. */
struct place {
    enum avro_form form;
    int depth;
    const struct name_chain *names;
};

/* ---- Reading ---- */

static void fail(struct decoder *d, int err, const char *reason)
{
    if (d->err == 0) {
        d->err = err;
        d->reason = reason;
    }
    d->at = d->end;
}

/* A variable-length zigzag number. */
static inline int64_t read_long(struct decoder *d)
{
    uint64_t bits = 0;

    for (unsigned shift = 0; d->at < d->end; shift += 7) {
        const uint8_t byte = *d->at++;

        if (shift == 63 && byte > 1) {
            fail(d, TG_SYNTAX, "a number has more than 64 bits");
            return 0;
        }
        bits |= (uint64_t)(byte & 0x7F) << shift;
        if (byte < 0x80)
            return (int64_t)(bits >> 1) ^ -(int64_t)(bits & 1);
    }
    fail(d, TG_SYNTAX, "the data end too early");
    return 0;
}

static inline int64_t read_int(struct decoder *d)
{
    const int64_t value = read_long(d);

    if (value >= INT32_MIN && value <= INT32_MAX)
        return value;
    fail(d, TG_SYNTAX, "an int has more than 32 bits");
    return 0;
}

static inline struct slice read_fixed(struct decoder *d, int64_t len)
{
    if (len < 0 || len > d->end - d->at) {
        fail(d, TG_SYNTAX, len < 0 ? "a length is negative" : "the data end too early");
        len = 0;
    }
    d->at += len;
    return slice_of(d->at - len, (size_t)len);
}

static inline struct slice read_bytes(struct decoder *d)
{
    return read_fixed(d, read_long(d));
}

/* The chosen branch of a union or symbol of an enum. NULL after an error. */
static inline const struct avro_member *read_choice(struct decoder *d, const struct avro_node *node)
{
    const int64_t index = read_long(d);

    if (index < 0 || index >= node->count)
        fail(d, TG_SYNTAX, "the index of a union or an enum is out of range");
    return d->err == 0 ? &node->members[index] : NULL;
}

/* ---- Scalars ---- */

/* buf_append, without a call in the usual case. */
static inline void put(struct decoder *d, const void *text, size_t len)
{
    struct buf *out = d->out;

    if (len >= out->capacity - out->len) {
        buf_append(out, text, len);
        return;
    }
    memcpy(out->data + out->len, text, len);
    out->len += len;
}

static inline void put_char(struct decoder *d, char c)
{
    put(d, &c, 1);
}

static inline void put_typed(struct decoder *d, struct column_type type, const void *value)
{
    struct buf *out = d->out;

    if (out->capacity - out->len >= TYPE_TEXT_MAX || buf_reserve(out, TYPE_TEXT_MAX) == 0)
        out->len += type_print(type, value, (char *)out->data + out->len);
}

/* Whether the text is ASCII that needs no escapes. It tests eight bytes at a time: subtracting n from each
 * byte sets the top bit of the first one that is below n, and a quote or a backslash is made 0 first. */
static bool is_plain(struct slice text)
{
    const uint64_t ones = UINT64_C(0x0101010101010101);
    uint64_t marks = 0;

    for (size_t at = 0; at < text.len; at += sizeof marks) {
        uint64_t word = ones * ' ';

        if (text.len >= sizeof word) /* the last word may overlap the one before it */
            word = load_u64le(text.data + MIN(at, text.len - sizeof word));
        else
            for (size_t i = 0; i < text.len; i++)
                word = word << 8 | text.data[i];
        marks |= word | (word - ones * ' ') | ((word ^ ones * '"') - ones) |
                 ((word ^ ones * '\\') - ones);
    }
    return (marks & ones * 0x80) == 0;
}

static void put_string(struct decoder *d, struct slice text)
{
    if (is_plain(text)) {
        put_char(d, '"');
        put(d, text.data, text.len);
        put_char(d, '"');
    } else if (utf8_valid(text.data, text.len)) {
        json_append_string(d->out, text);
    } else {
        fail(d, TG_SYNTAX, "a string is not valid UTF-8");
    }
}

/* Records that a string value is text, if it could be taken for bytes. Call it for each string value that the
 * data or the schema supplies. `text` begins at the value's first character. */
static inline void note_text(struct decoder *d, struct slice text)
{
    if (avro_has_origin(text) && d->decoding->origins != NULL)
        buf_append_u8(d->decoding->origins, AVRO_FROM_TEXT);
}

static void put_hexadecimal(struct decoder *d, const struct avro_node *node, struct slice bytes)
{
    const bool is_ambiguous = node->kind == AVRO_BYTES || d->has_text_branch;

    binary_append_text(bytes, d->out);
    d->decoding->has_bytes = true;
    d->decoding->has_ambiguous_bytes |= is_ambiguous;
    if (d->decoding->origins != NULL)
        buf_append_u8(d->decoding->origins, is_ambiguous ? AVRO_FROM_BYTES : AVRO_FROM_FIXED);
}

/* A `string`, as opposed to the key of a map. */
static inline void put_string_value(struct decoder *d, struct slice text)
{
    note_text(d, text);
    put_string(d, text);
}

/* Copies avro_member.text, in which the characters of a string value start at `offset`. */
static void put_member_text(struct decoder *d, struct slice text, size_t offset)
{
    note_text(d, slice_of(text.data + offset, text.len - offset));
    put(d, text.data, text.len);
}

int avro_compare_names(const void *a, const void *b)
{
    const struct slice *x = a, *y = b;

    if (x->len != y->len)
        return x->len < y->len ? -1 : 1;
    return strncasecmp((const char *)x->data, (const char *)y->data, x->len);
}

static bool is_double_field(const struct avro_decoding *decoding, const struct name_chain *names)
{
    for (; names != NULL && decoding->double_field_count > 0; names = names->outer)
        if (bsearch(&names->name, decoding->double_fields, decoding->double_field_count,
                    sizeof names->name, avro_compare_names) != NULL)
            return true;
    return false;
}

/* JSON has no NaN or infinities. These strings are Java's, and columns take them. */
static void put_real(struct decoder *d, bool is_float, const struct name_chain *names)
{
    const struct slice bytes = read_fixed(d, is_float ? sizeof(float) : sizeof(double));
    union type_value value;

    if (d->err != 0)
        return;
    if (is_float)
        value.i32 = (int32_t)load_u32le(bytes.data);
    else
        value.i64 = (int64_t)load_u64le(bytes.data);
    const double real = is_float ? (double)value.f32 : value.f64;

    if (is_float && is_double_field(d->decoding, names)) {
        value.f64 = real;
        is_float = false;
    }
    if (isfinite(real))
        put_typed(d, (struct column_type){.kind = is_float ? TYPE_FLOAT : TYPE_DOUBLE}, &value);
    else
        buf_append_str(d->out, isnan(real) ? "\"NaN\""
                               : real > 0  ? "\"Infinity\""
                                           : "\"-Infinity\"");
}

static void put_boolean(struct decoder *d)
{
    const struct slice byte = read_fixed(d, 1);

    if (d->err != 0 || byte.data[0] > 1)
        fail(d, TG_SYNTAX, "a boolean is neither 0 nor 1");
    else
        buf_append_str(d->out, byte.data[0] == 1 ? "true" : "false");
}

static void put_decimal(struct decoder *d, struct slice bytes, int64_t scale)
{
    if (bytes.len == 0) {
        fail(d, TG_SYNTAX, "a decimal has no bytes");
    } else if (bytes.len <= sizeof(__int128) && scale >= 0 && scale <= DECIMAL_PRECISION_MAX) {
        const bool is_narrow = bytes.len <= sizeof(int64_t) && scale <= DECIMAL_PRECISION_64_MAX;
        unsigned __int128 bits = bytes.data[0] >= 0x80 ? ~(unsigned __int128)0 : 0;
        union type_value value;

        for (size_t i = 0; i < bytes.len; i++)
            bits = bits << 8 | bytes.data[i];
        if (is_narrow)
            value.i64 = (int64_t)bits;
        else
            value.i128 = (__int128)bits;
        put_typed(d,
                  (struct column_type){.kind = TYPE_DECIMAL,
                                       .precision = is_narrow ? DECIMAL_PRECISION_64_MAX
                                                              : DECIMAL_PRECISION_MAX,
                                       .scale = (uint8_t)scale},
                  &value);
    } else if (!big_number_print(bytes, scale, false, d->out)) {
        fail(d, TG_LIMIT, "a decimal has too many digits");
    }
}

static void put_big_decimal(struct decoder *d, struct slice bytes)
{
    struct decoder inner = {.at = bytes.data, .end = bytes.data + bytes.len};
    const struct slice unscaled = read_bytes(&inner);
    const int64_t scale = read_int(&inner);

    if (inner.err != 0 || inner.at != inner.end)
        fail(d, TG_SYNTAX, "a big-decimal is malformed");
    else
        put_decimal(d, unscaled, scale);
}

static void put_binary(struct decoder *d, const struct avro_node *node, struct slice bytes,
                       enum avro_form form)
{
    if (d->err != 0)
        return;
    if (node->meaning == AVRO_DECIMAL) {
        put_decimal(d, bytes, node->scale);
    } else if (node->meaning == AVRO_BIG_DECIMAL) {
        put_big_decimal(d, bytes);
    } else if (node->meaning == AVRO_UUID) {
        char text[UUID_TEXT_SIZE];
        struct uuid uuid;

        memcpy(uuid.bytes, bytes.data, sizeof uuid.bytes);
        uuid_print(&uuid, text);
        put_string(d, slice_str(text));
    } else if (node->meaning == AVRO_DURATION) {
        const uint32_t ms = load_u32le(bytes.data + 8);

        buf_printf(d->out, "\"P%uM%uDT%u.%03uS\"", load_u32le(bytes.data),
                   load_u32le(bytes.data + 4), ms / 1000, ms % 1000);
    } else {
        put_char(d, '"');
        if (form == AVRO_FORM_CONNECT)
            base64_encode(bytes, d->out);
        else
            put_hexadecimal(d, node, bytes);
        put_char(d, '"');
    }
}

/* ---- Times ---- */

/* Writes `separator` and then `width` digits. Returns their end. */
static inline char *print_part(char *to, char separator, uint64_t value, int width)
{
    *to++ = separator;
    for (int i = width - 1; i >= 0; i--, value /= 10)
        to[i] = (char)('0' + value % 10);
    return to + width;
}

/* A year outside 0..9999 gets a sign, as in ISO 8601. Only a text column takes such a date. */
static void put_date(struct decoder *d, int64_t days)
{
    const struct calendar_date date = calendar_date_of(days);
    char text[TYPE_TEXT_MAX], *to = text;

    if (date.year >= 0 && date.year <= 9999)
        to = print_part(to, '"', (uint64_t)date.year, 4);
    else
        buf_printf(d->out, "\"%+05" PRId64, date.year);
    to = print_part(print_part(to, '-', date.month, 2), '-', date.day, 2);
    put(d, text, (size_t)(to - text));
}

/* `before` precedes the hours, of which a duration may have any number. The fraction has `scale`
 * digits, and is written without its last zeros. */
static void put_clock(struct decoder *d, char before, uint64_t seconds, uint64_t fraction,
                      int scale)
{
    char text[TYPE_TEXT_MAX], *to = text;

    if (seconds / 3600 < 100)
        to = print_part(to, before, seconds / 3600, 2);
    else
        buf_printf(d->out, "%c%" PRIu64, before, seconds / 3600);
    to = print_part(print_part(to, ':', seconds / 60 % 60, 2), ':', seconds % 60, 2);
    for (; fraction > 0 && fraction % 10 == 0; scale--)
        fraction /= 10;
    if (fraction > 0)
        to = print_part(to, '.', fraction, scale);
    put(d, text, (size_t)(to - text));
}

static void put_time(struct decoder *d, const struct avro_node *node, int64_t count)
{
    const int64_t per_second = node->scale == 3 ? 1000 : node->scale == 6 ? 1000000 : 1000000000;

    if (node->meaning == AVRO_DATE) {
        put_date(d, count);
    } else if (node->meaning == AVRO_TIME) { /* Debezium also uses it for MySQL's negative times */
        const uint64_t magnitude = count < 0 ? 0 - (uint64_t)count : (uint64_t)count;

        if (count < 0)
            put_char(d, '"');
        put_clock(d, count < 0 ? '-' : '"', magnitude / (uint64_t)per_second,
                  magnitude % (uint64_t)per_second, node->scale);
    } else {
        const int64_t rest = count % per_second, seconds = count / per_second - (rest < 0);
        const int64_t days = calendar_floor_div(seconds, SECONDS_PER_DAY);

        put_date(d, days);
        put_clock(d, node->meaning == AVRO_INSTANT ? 'T' : ' ',
                  (uint64_t)(seconds - days * SECONDS_PER_DAY),
                  (uint64_t)(rest < 0 ? rest + per_second : rest), node->scale);
        if (node->meaning == AVRO_INSTANT)
            put_char(d, 'Z');
    }
    put_char(d, '"');
}

static void put_integer(struct decoder *d, const struct avro_node *node, enum avro_form form)
{
    const int64_t value = node->kind == AVRO_INT ? read_int(d) : read_long(d);

    if (node->meaning == AVRO_PLAIN || (form == AVRO_FORM_CONNECT && node->meaning != AVRO_INSTANT))
        put_typed(d, (struct column_type){.kind = TYPE_BIGINT}, &value);
    else
        put_time(d, node, value);
}

/* ---- Containers. Each member is written after a comma, and the first comma becomes the bracket. ---- */

static void put_value(struct decoder *d, const struct avro_node *node, struct place at,
                      struct slice type_member);

static const struct slice NO_TEXT;

static void enclose(struct decoder *d, size_t begin, char open, char close)
{
    if (d->out->len > begin)
        d->out->data[begin] = (uint8_t)open;
    else
        put_char(d, open);
    put_char(d, close);
}

/* `at` is the place of the fields. */
static void put_record(struct decoder *d, const struct avro_node *node, struct place at,
                       struct slice type_member)
{
    const size_t begin = d->out->len;
    struct name_chain names = {.outer = at.names};

    if (node->meaning == AVRO_SCALED_DECIMAL && at.form == AVRO_FORM_TEXT) {
        const int64_t scale = read_int(d);

        put_decimal(d, read_bytes(d), scale);
        return;
    }
    if (type_member.len > 0)
        put_member_text(d, type_member, strlen(",\"" AVRO_TYPE_MEMBER "\":\""));
    at.names = &names;
    for (uint32_t i = 0; i < node->count && d->err == 0; i++) {
        const struct avro_member *field = &node->members[i];

        put(d, field->text.data, field->text.len);
        names.name = slice_of(field->text.data + strlen(",\""), field->text.len - strlen(",\"\":"));
        put_value(d, field->type, at, NO_TEXT);
        if (d->err != 0 && d->field.len == 0)
            d->field = field->text;
    }
    enclose(d, begin, '{', '}');
}

static void put_item(struct decoder *d, const struct avro_node *node, struct place at)
{
    struct name_chain names = {.outer = at.names};

    put_char(d, ',');
    if (node->kind == AVRO_MAP) {
        names.name = read_bytes(d);
        at.names = &names;
        put_string(d, names.name);
        put_char(d, ':');
    } else if (node->items->meaning == AVRO_PAIR && at.form == AVRO_FORM_CONNECT) {
        put_char(d, '[');
        put_value(d, node->items->members[0].type, at, NO_TEXT);
        put_char(d, ',');
        put_value(d, node->items->members[1].type, at, NO_TEXT);
        put_char(d, ']');
        return;
    }
    put_value(d, node->items, at, NO_TEXT);
}

/* An array or a map is a series of blocks. A negative count is followed by the size of its block. */
static void put_blocks(struct decoder *d, const struct avro_node *node, struct place at)
{
    const size_t begin = d->out->len;

    for (int64_t count; (count = read_long(d)) != 0;) {
        const int64_t size = count < 0 ? read_long(d) : 0;
        const uint8_t *first = d->at;

        for (uint64_t left = count < 0 ? 0 - (uint64_t)count : (uint64_t)count;
             left > 0 && d->err == 0; left--)
            put_item(d, node, at);
        if (count < 0 && d->at - first != size)
            fail(d, TG_SYNTAX, "a block has another size than it declares");
    }
    enclose(d, begin, node->kind == AVRO_MAP ? '{' : '[', node->kind == AVRO_MAP ? '}' : ']');
}

static inline void put_branch(struct decoder *d, const struct avro_node *node,
                              const struct avro_member *branch, struct place at)
{
    d->has_text_branch = node->has_text_branch && branch->type->kind < AVRO_RECORD;
    put_value(d, branch->type, at, branch->text);
    d->has_text_branch = false;
}

/* `type_member` is the text of the branch that has selected the node, if any. */
static void put_value(struct decoder *d, const struct avro_node *node, struct place at,
                      struct slice type_member)
{
    const struct place inside = {node->is_opaque && at.depth > 0 ? AVRO_FORM_TEXT : at.form,
                                 at.depth + 1, at.names};
    const struct avro_member *choice;

    if (at.depth > AVRO_DEPTH_MAX) {
        fail(d, TG_LIMIT, "the value is nested too deeply");
        return;
    }
    switch (node->kind) {
    case AVRO_NULL:
        put(d, "null", strlen("null"));
        break;
    case AVRO_BOOLEAN:
        put_boolean(d);
        break;
    case AVRO_INT:
    case AVRO_LONG:
        put_integer(d, node, at.form);
        break;
    case AVRO_FLOAT:
    case AVRO_DOUBLE:
        put_real(d, node->kind == AVRO_FLOAT, at.names);
        break;
    case AVRO_BYTES:
        put_binary(d, node, read_bytes(d), at.form);
        break;
    case AVRO_FIXED:
        put_binary(d, node, read_fixed(d, node->count), at.form);
        break;
    case AVRO_STRING:
        put_string_value(d, read_bytes(d));
        break;
    case AVRO_ENUM:
        if ((choice = read_choice(d, node)) != NULL)
            put_member_text(d, choice->text, strlen("\""));
        break;
    case AVRO_RECORD:
        put_record(d, node, inside, type_member);
        break;
    case AVRO_ARRAY:
    case AVRO_MAP:
        put_blocks(d, node, inside);
        break;
    case AVRO_UNION:
        if ((choice = read_choice(d, node)) != NULL)
            put_branch(d, node, choice, inside);
        break;
    }
    if (d->out->len > d->out_max || d->out->err != 0)
        fail(d, TG_LIMIT, "its JSON would be too long");
}

int avro_datum_decode(const struct avro_schema *schema, struct slice datum, struct buf *out,
                      struct avro_decoding *decoding, struct tg_errmsg *msg)
{
    const struct avro_node *root = schema->root;
    const struct avro_member whole = {.type = root}, *value = &whole;
    const struct name_chain unnamed = {.name = slice_str("")};
    struct decoder d = {.at = datum.data,
                        .end = datum.data + datum.len,
                        .out = out,
                        .decoding = decoding,
                        .out_max = out->len +
                                   MIN(AVRO_JSON_BYTES_BASE + datum.len * AVRO_JSON_BYTES_PER_BYTE,
                                       AVRO_JSON_BYTES_MAX)};

    decoding->has_bytes = decoding->has_ambiguous_bytes = false;
    if (root->kind == AVRO_UNION)
        value = read_choice(&d, root);
    if (root->kind == AVRO_BYTES)
        put_binary(&d, root, read_fixed(&d, (int64_t)datum.len), schema->form);
    else if (value != NULL)
        put_branch(&d, root, value, (struct place){.form = schema->form, .names = &unnamed});
    if (d.at != d.end)
        fail(&d, TG_SYNTAX, "bytes remain after the value");
    if (out->err != 0)
        return TG_NOMEM;
    if (d.err != 0 && d.field.len > 0)
        return tg_fail(msg, d.err, "%s, in the field %.*s", d.reason,
                       (int)utf8_prefix_len(d.field.data + 1, d.field.len - strlen(",:"), 128),
                       (const char *)d.field.data + 1);
    if (d.err != 0)
        return tg_fail(msg, d.err, "%s", d.reason);
    decoding->description = schema->descriptions[value == &whole ? 0 : value - root->members];
    return 0;
}
