/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes MySQL packets. */
#include "coordinator/serve/mysql/mysql_packet.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/catalog/declared_type.h"

enum {
    CLIENT_LONG_PASSWORD = 1 << 0,
    CLIENT_FOUND_ROWS = 1 << 1,
    CLIENT_LONG_FLAG = 1 << 2,
    CLIENT_CONNECT_WITH_DB = 1 << 3,
    CLIENT_LOCAL_FILES = 1 << 7,
    CLIENT_PROTOCOL_41 = 1 << 9,
    CLIENT_SSL = 1 << 11,
    CLIENT_TRANSACTIONS = 1 << 13,
    CLIENT_SECURE_CONNECTION = 1 << 15,
    CLIENT_MULTI_STATEMENTS = 1 << 16,
    CLIENT_MULTI_RESULTS = 1 << 17,
    CLIENT_PS_MULTI_RESULTS = 1 << 18,
    CLIENT_PLUGIN_AUTH = 1 << 19,
    CLIENT_CONNECT_ATTRS = 1 << 20,
    CLIENT_PLUGIN_AUTH_LENENC = 1 << 21,
    CAPABILITIES_REQUIRED = CLIENT_PROTOCOL_41 | CLIENT_SECURE_CONNECTION,
    CAPABILITIES = CAPABILITIES_REQUIRED | CLIENT_LONG_PASSWORD | CLIENT_FOUND_ROWS |
                   CLIENT_LONG_FLAG | CLIENT_LOCAL_FILES | CLIENT_CONNECT_WITH_DB |
                   CLIENT_TRANSACTIONS | CLIENT_PLUGIN_AUTH | CLIENT_PLUGIN_AUTH_LENENC |
                   CLIENT_MULTI_STATEMENTS | CLIENT_MULTI_RESULTS | CLIENT_PS_MULTI_RESULTS |
                   CLIENT_CONNECT_ATTRS
};
enum { STATUS_MORE_RESULTS = 8 };
enum { PROTOCOL_VERSION = 10, COLLATION_UTF8MB4_BIN = 46, COLLATION_BINARY = 63 };
/* The first byte of a payload. */
enum { HEADER_OK = 0x00, HEADER_EOF = 0xfe, HEADER_AUTH_SWITCH = 0xfe, HEADER_ERROR = 0xff };
/* The first byte of a length-encoded integer; a lower one is the value itself. */
enum { LENGTH_NULL = 0xfb, LENGTH_16 = 0xfc, LENGTH_24 = 0xfd, LENGTH_64 = 0xfe };

/* ---- Decoding ---- */

static uint32_t read_u24(struct cursor *in)
{
    uint32_t low = cursor_u16le(in);

    return low | (uint32_t)cursor_u8(in) << 16;
}

static uint64_t read_length(struct cursor *in, uint8_t first)
{
    switch (first) {
    case LENGTH_16:
        return cursor_u16le(in);
    case LENGTH_24:
        return read_u24(in);
    case LENGTH_64:
        return cursor_u64le(in);
    default:
        if (first >= LENGTH_NULL)
            cursor_fail(in, TG_CORRUPT);
        return first;
    }
}

static const char *read_string(struct cursor *in)
{
    size_t start = in->at;

    while (cursor_u8(in) != 0)
        continue;
    return in->err == 0 ? (const char *)in->data + start : "";
}

int mysql_packet_take(struct slice *input, uint8_t sequence, size_t max, struct slice *payload)
{
    struct cursor in;

    TG_CHECK(max < MYSQL_PAYLOAD_MAX);
    if (input->len < MYSQL_HEADER_BYTES)
        return TG_INCOMPLETE;
    cursor_init(&in, input->data, input->len);
    size_t len = read_u24(&in);
    if (cursor_u8(&in) != sequence)
        return TG_CORRUPT;
    if (len > max)
        return TG_TOO_LARGE;
    if (len > cursor_left(&in))
        return TG_INCOMPLETE;
    *payload = cursor_bytes(&in, len);
    *input = cursor_bytes(&in, cursor_left(&in));
    return 0;
}

bool mysql_is_tls_request(struct slice payload)
{
    struct cursor in;

    cursor_init(&in, payload.data, payload.len);
    return (cursor_u32le(&in) & CLIENT_SSL) != 0;
}

int mysql_login_decode(struct slice payload, struct mysql_login *login, struct tg_errmsg *msg)
{
    struct cursor in;

    cursor_init(&in, payload.data, payload.len);
    uint32_t flags = cursor_u32le(&in);
    if ((flags & CAPABILITIES_REQUIRED) != CAPABILITIES_REQUIRED)
        return tg_fail(msg, TG_UNSUPPORTED, "Bad handshake: the client must use protocol 4.1");
    login->multi_statements = (flags & CLIENT_MULTI_STATEMENTS) != 0;
    login->found_rows = (flags & CLIENT_FOUND_ROWS) != 0;
    login->local_files = (flags & CLIENT_LOCAL_FILES) != 0;
    cursor_u32le(&in);                    /* maximum packet size */
    login->collation = cursor_u16le(&in); /* some clients put a high byte into the reserved space */
    cursor_bytes(&in, 22);
    login->user = read_string(&in);
    uint8_t first = cursor_u8(&in);
    login->response =
        cursor_bytes(&in, (flags & CLIENT_PLUGIN_AUTH_LENENC) ? read_length(&in, first) : first);
    login->db = (flags & CLIENT_CONNECT_WITH_DB) && cursor_left(&in) > 0 ? read_string(&in) : "";
    login->plugin = (flags & CLIENT_PLUGIN_AUTH) && cursor_left(&in) > 0 ? read_string(&in)
                                                                         : PASSWORD_PLUGIN_NATIVE;
    return in.err == 0 ? 0 : tg_fail(msg, TG_CORRUPT, "Bad handshake: the packet is malformed");
}

int mysql_change_user_decode(struct slice argument, struct mysql_login *login,
                             struct tg_errmsg *msg)
{
    struct cursor in;

    cursor_init(&in, argument.data, argument.len);
    login->user = read_string(&in);
    login->response = cursor_bytes(&in, cursor_u8(&in));
    login->db = read_string(&in);
    login->collation = cursor_left(&in) > 0 ? cursor_u16le(&in) : 0;
    login->plugin = cursor_left(&in) > 0 ? read_string(&in) : PASSWORD_PLUGIN_NATIVE;
    return in.err == 0 ? 0 : tg_fail(msg, TG_CORRUPT, "COM_CHANGE_USER is malformed");
}

bool mysql_cell_decode(struct cursor *row, struct slice *text)
{
    uint8_t first = cursor_u8(row);

    *text = cursor_bytes(row, first == LENGTH_NULL ? 0 : read_length(row, first));
    return first != LENGTH_NULL;
}

/* ---- Encoding ---- */

static void append_length(struct buf *out, uint64_t n)
{
    if (n < LENGTH_NULL) {
        buf_append_u8(out, (uint8_t)n);
    } else if (n <= UINT16_MAX) {
        buf_append_u8(out, LENGTH_16);
        buf_append_u16le(out, (uint16_t)n);
    } else if (n < 1 << 24) {
        buf_append_u32le(out, LENGTH_24 | (uint32_t)n << 8);
    } else {
        buf_append_u8(out, LENGTH_64);
        buf_append_u64le(out, n);
    }
}

void mysql_append_text(struct buf *row, struct slice text)
{
    append_length(row, text.len);
    buf_append(row, text.data, text.len);
}

void mysql_append_null(struct buf *row)
{
    buf_append_u8(row, LENGTH_NULL);
}

void mysql_write_packet(struct mysql_writer *out, struct slice payload)
{
    for (;;) {
        size_t len = MIN(payload.len, MYSQL_PAYLOAD_MAX);

        buf_append_u32le(&out->bytes, (uint32_t)len | (uint32_t)out->sequence++ << 24);
        buf_append(&out->bytes, payload.data, len);
        if (len < MYSQL_PAYLOAD_MAX)
            return;
        payload = slice_of(payload.data + len, payload.len - len);
    }
}

void mysql_write_buf(struct mysql_writer *out, struct buf *payload)
{
    if (payload->err != 0)
        out->bytes.err = payload->err;
    mysql_write_packet(out, buf_slice(payload));
    buf_close(payload);
}

void mysql_write_greeting(struct mysql_writer *out, const char *version, uint32_t connection,
                          const uint8_t nonce[PASSWORD_NONCE_BYTES], bool offer_tls)
{
    enum { NONCE_FIRST_PART = 8 };
    static const uint8_t reserved[10] = {0};
    struct buf payload = BUF_INIT;

    buf_append_u8(&payload, PROTOCOL_VERSION);
    buf_append(&payload, version, strlen(version) + 1);
    buf_append_u32le(&payload, connection);
    buf_append(&payload, nonce, NONCE_FIRST_PART);
    buf_append_u8(&payload, 0);
    buf_append_u16le(&payload, (uint16_t)((CAPABILITIES & 0xffff) | (offer_tls ? CLIENT_SSL : 0)));
    buf_append_u8(&payload, COLLATION_UTF8MB4_BIN);
    buf_append_u16le(&payload, MYSQL_STATUS_AUTOCOMMIT);
    buf_append_u16le(&payload, CAPABILITIES >> 16);
    buf_append_u8(&payload, PASSWORD_NONCE_BYTES + 1);
    buf_append(&payload, reserved, sizeof reserved);
    buf_append(&payload, nonce + NONCE_FIRST_PART, PASSWORD_NONCE_BYTES - NONCE_FIRST_PART);
    buf_append_u8(&payload, 0);
    buf_append(&payload, PASSWORD_PLUGIN_NATIVE, sizeof PASSWORD_PLUGIN_NATIVE);
    mysql_write_buf(out, &payload);
}

void mysql_write_auth_switch(struct mysql_writer *out, const char *plugin,
                             const uint8_t nonce[PASSWORD_NONCE_BYTES])
{
    struct buf payload = BUF_INIT;

    buf_append_u8(&payload, HEADER_AUTH_SWITCH);
    buf_append(&payload, plugin, strlen(plugin) + 1);
    buf_append(&payload, nonce, PASSWORD_NONCE_BYTES);
    buf_append_u8(&payload, 0);
    mysql_write_buf(out, &payload);
}

static uint16_t flags_of(const struct mysql_writer *out, struct mysql_status status)
{
    return status.flags | (out->has_more_results ? STATUS_MORE_RESULTS : 0);
}

void mysql_write_ok(struct mysql_writer *out, struct mysql_status status, uint64_t affected_rows,
                    const char *info)
{
    struct buf payload = BUF_INIT;

    buf_append_u8(&payload, HEADER_OK);
    append_length(&payload, affected_rows);
    append_length(&payload, status.insert_id);
    buf_append_u16le(&payload, flags_of(out, status));
    buf_append_u16le(&payload, status.warnings);
    if (info[0] != '\0')
        mysql_append_text(&payload, slice_str(info));
    mysql_write_buf(out, &payload);
}

void mysql_write_error(struct mysql_writer *out, enum mysql_error code, const char *message)
{
    struct buf payload = BUF_INIT;

    out->has_failed = true;
    buf_append_u8(&payload, HEADER_ERROR);
    buf_append_u16le(&payload, (uint16_t)code);
    /* This one replaces the greeting, before the client knows to expect an SQLSTATE. */
    if (code != ER_CON_COUNT_ERROR)
        buf_printf(&payload, "#%s", mysql_error_state(code));
    buf_append_str(&payload, message);
    mysql_write_buf(out, &payload);
}

void mysql_write_eof(struct mysql_writer *out, struct mysql_status status)
{
    struct buf payload = BUF_INIT;

    buf_append_u8(&payload, HEADER_EOF);
    buf_append_u16le(&payload, status.warnings);
    buf_append_u16le(&payload, flags_of(out, status));
    mysql_write_buf(out, &payload);
}

/* ---- Columns ---- */

enum { DECIMALS_FLOATING = 31, UTF8_CHAR_BYTES = 4 };
enum { FLAG_BLOB = 16, FLAG_UNSIGNED = 32, FLAG_BINARY = 128, FLAG_ENUM = 256, FLAG_SET = 2048 };
/* Further values of column_type.kind. */
enum {
    KIND_UNSIGNED_BIGINT = TYPE_KIND_LAST + 1,
    KIND_TIMESTAMP,
    KIND_ENUM,
    KIND_SET,
    KIND_TIME,
    KIND_BIT
};

struct column_type mysql_type_of(const struct sql_column *column)
{
    static const uint8_t KINDS[] = {[MYSQL_FORM_UNSIGNED_BIGINT] = KIND_UNSIGNED_BIGINT,
                                    [MYSQL_FORM_TIMESTAMP] = KIND_TIMESTAMP,
                                    [MYSQL_FORM_ENUM] = KIND_ENUM,
                                    [MYSQL_FORM_SET] = KIND_SET};
    const unsigned form = column->mysql_form;
    struct column_type type = {column->kind, column->precision, column->scale, column->length};

    if (form == MYSQL_FORM_BOOLEAN) /* drivers take a width of 1 for a boolean */
        type.precision = 1;
    else if (form < sizeof KINDS && KINDS[form] != 0)
        type.kind = KINDS[form];
    else if (form >= MYSQL_FORM_TIME && form - MYSQL_FORM_TIME <= DATETIME_SCALE_MAX)
        type = (struct column_type){.kind = KIND_TIME, .scale = (uint8_t)(form - MYSQL_FORM_TIME)};
    else if (form > MYSQL_FORM_BIT && form <= MYSQL_FORM_BIT + 64)
        type = (struct column_type){.kind = KIND_BIT, .length = form - MYSQL_FORM_BIT};
    return type;
}

struct field {
    enum mysql_field_type type;
    uint32_t width; /* in characters; drivers derive the precision from it */
    uint8_t decimals;
};

static struct field field_of(struct column_type type)
{
    uint32_t point = type.scale > 0;

    switch (type.kind) {
    case TYPE_BOOLEAN:
        return (struct field){FIELD_TINY, 1, 0};
    case TYPE_TINYINT:
        return (struct field){FIELD_TINY, type.precision == 1 ? 1 : 4, 0};
    case TYPE_SMALLINT:
        return (struct field){FIELD_SHORT, 6, 0};
    case TYPE_INT:
        return (struct field){FIELD_LONG, 11, 0};
    case TYPE_BIGINT:
    case KIND_UNSIGNED_BIGINT:
        return (struct field){FIELD_LONGLONG, 20, 0};
    case TYPE_FLOAT:
        return (struct field){FIELD_FLOAT, 12, DECIMALS_FLOATING};
    case TYPE_DOUBLE:
        return (struct field){FIELD_DOUBLE, 22, DECIMALS_FLOATING};
    case TYPE_DECIMAL:
        return (struct field){FIELD_NEWDECIMAL, 1 + point + type.precision, type.scale};
    case TYPE_DATE:
        return (struct field){FIELD_DATE, 10, 0};
    case TYPE_DATETIME:
        return (struct field){FIELD_DATETIME, 19 + point + type.scale, type.scale};
    case KIND_TIMESTAMP:
        return (struct field){FIELD_TIMESTAMP, 19 + point + type.scale, type.scale};
    case KIND_TIME:
        return (struct field){FIELD_TIME, 10 + point + type.scale, type.scale};
    case KIND_BIT:
        return (struct field){FIELD_BIT, type.length, 0};
    case KIND_ENUM:
    case KIND_SET:
    case TYPE_CHAR:
        return (struct field){FIELD_STRING, type.length, 0};
    case TYPE_VARCHAR:
        return (struct field){FIELD_VAR_STRING, type.length, 0};
    case TYPE_VARBINARY:
        return (struct field){type.length > VARCHAR_LENGTH_MAX ? FIELD_BLOB : FIELD_VAR_STRING,
                              type.length, 0};
    case TYPE_LARGEINT: /* Doris's connectors expect text */
    case TYPE_IPV4:
    case TYPE_IPV6:
        return (struct field){FIELD_VAR_STRING, TYPE_TEXT_MAX, 0};
    default:
        return (struct field){type_is_document(type) ? FIELD_JSON : FIELD_BLOB, STRING_BYTES_MAX,
                              0};
    }
}

void mysql_write_column_count(struct mysql_writer *out, size_t count)
{
    struct buf payload = BUF_INIT;

    buf_clear(&out->types);
    out->has_bit_columns = false;
    append_length(&payload, count);
    mysql_write_buf(out, &payload);
}

static struct buf column_definition(const char *db, const char *table, struct slice name,
                                    struct column_type type)
{
    struct field field = field_of(type);
    bool is_text =
        type.kind != TYPE_VARBINARY && (field.type == FIELD_JSON || field.type >= FIELD_BLOB);
    bool is_binary = type.kind == TYPE_VARBINARY || field.type == FIELD_DATE ||
                     field.type == FIELD_DATETIME || field.type == FIELD_TIMESTAMP ||
                     field.type == FIELD_TIME;
    bool is_unsigned = (type.kind == TYPE_INT && type.precision == MYSQL_UNSIGNED_INT.precision) ||
                       type.kind == KIND_UNSIGNED_BIGINT || type.kind == KIND_BIT;
    bool is_blob = field.type == FIELD_JSON || field.type == FIELD_BLOB;
    struct buf payload = BUF_INIT;

    mysql_append_text(&payload, slice_str("def"));
    mysql_append_text(&payload, slice_str(db));
    mysql_append_text(&payload, slice_str(table)); /* alias */
    mysql_append_text(&payload, slice_str(table));
    mysql_append_text(&payload, name); /* alias */
    mysql_append_text(&payload, name);
    append_length(&payload, 12); /* bytes that follow */
    buf_append_u16le(&payload, is_text ? COLLATION_UTF8MB4_BIN : COLLATION_BINARY);
    buf_append_u32le(&payload, is_text ? field.width * UTF8_CHAR_BYTES : field.width);
    buf_append_u8(&payload, (uint8_t)field.type);
    /* MariaDB also marks text with a bytewise collation as binary, which some drivers then do not decode. */
    buf_append_u16le(&payload, (is_binary ? FLAG_BINARY : 0) | (is_blob ? FLAG_BLOB : 0) |
                                   (is_unsigned ? FLAG_UNSIGNED : 0) |
                                   (type.kind == KIND_ENUM ? FLAG_ENUM : 0) |
                                   (type.kind == KIND_SET ? FLAG_SET : 0));
    buf_append_u8(&payload, field.decimals);
    buf_append_u16le(&payload, 0); /* reserved */
    return payload;
}

void mysql_write_column(struct mysql_writer *out, struct slice name, struct column_type type)
{
    struct buf payload = column_definition("", "", name, type);

    out->has_bit_columns |= type.kind == KIND_BIT;
    buf_append(&out->types, &type, sizeof type);
    TG_CHECK_MEMORY(out->types.err == 0);
    mysql_write_buf(out, &payload);
}

void mysql_write_field(struct mysql_writer *out, const char *db, const char *table,
                       const struct sql_column *column)
{
    struct buf payload =
        column_definition(db, table, slice_str(column->name), mysql_type_of(column));

    mysql_append_null(&payload); /* the default value */
    mysql_write_buf(out, &payload);
}

void mysql_write_prepared(struct mysql_writer *out, uint32_t id, uint16_t columns,
                          uint16_t parameters, struct mysql_status status)
{
    struct buf payload = BUF_INIT;

    buf_append_u8(&payload, HEADER_OK);
    buf_append_u32le(&payload, id);
    buf_append_u16le(&payload, columns);
    buf_append_u16le(&payload, parameters);
    buf_append_u8(&payload, 0);    /* reserved */
    buf_append_u16le(&payload, 0); /* warnings */
    mysql_write_buf(out, &payload);
    if (parameters == 0)
        return;
    payload = column_definition("", "", slice_str("?"), (struct column_type){.kind = TYPE_VARCHAR});
    TG_CHECK_MEMORY(payload.err == 0);
    for (uint16_t i = 0; i < parameters; i++)
        mysql_write_packet(out, buf_slice(&payload));
    buf_close(&payload);
    mysql_write_eof(out, status);
}

/* ---- Binary rows. The text of every value is exact, so nothing is lost by converting it. ---- */

static void append_date(struct buf *out, uint32_t date, uint64_t us_of_day)
{
    const uint32_t us = (uint32_t)(us_of_day % 1000000), seconds = (uint32_t)(us_of_day / 1000000);

    buf_append_u8(out, us > 0 ? 11 : seconds > 0 ? 7 : 4);
    buf_append_u16le(out, (uint16_t)(date >> 9));
    buf_append_u8(out, date >> 5 & 15);
    buf_append_u8(out, date & 31);
    if (us_of_day > 0) {
        buf_append_u8(out, (uint8_t)(seconds / 3600));
        buf_append_u8(out, (uint8_t)(seconds / 60 % 60));
        buf_append_u8(out, (uint8_t)(seconds % 60));
    }
    if (us > 0)
        buf_append_u32le(out, us);
}

static bool append_time(struct buf *out, struct slice text)
{
    int64_t time;

    if (!declared_time_parse(text, &time))
        return false;
    const uint64_t size = (uint64_t)(time < 0 ? -time : time);
    const uint32_t us = (uint32_t)(size % 1000000), seconds = (uint32_t)(size / 1000000);

    buf_append_u8(out, us > 0 ? 12 : 8);
    buf_append_u8(out, time < 0);
    buf_append_u32le(out, seconds / 86400);
    buf_append_u8(out, (uint8_t)(seconds / 3600 % 24));
    buf_append_u8(out, (uint8_t)(seconds / 60 % 60));
    buf_append_u8(out, (uint8_t)(seconds % 60));
    if (us > 0)
        buf_append_u32le(out, us);
    return true;
}

/* For BIT and BIGINT UNSIGNED. A BIT is a big-endian string, also in a text row. */
static bool append_unsigned(struct buf *out, struct column_type type, struct slice text)
{
    union type_value value;

    if (type_parse((struct column_type){.kind = TYPE_LARGEINT}, (const char *)text.data, text.len,
                   NULL, &value) != TYPE_PARSED)
        return false;
    if (type.kind != KIND_BIT) {
        buf_append(out, value.bytes, sizeof(uint64_t));
        return true;
    }
    uint32_t bytes = (type.length + 7) / 8;
    append_length(out, bytes);
    while (bytes > 0)
        buf_append_u8(out, value.bytes[--bytes]);
    return true;
}

static bool append_binary(struct buf *out, struct column_type type, struct slice text)
{
    const enum mysql_field_type field = field_of(type).type;
    union type_value value;

    if (field >= FIELD_JSON) {
        mysql_append_text(out, text);
        return true;
    }
    if (type.kind == KIND_TIME)
        return append_time(out, text);
    if (type.kind == KIND_TIMESTAMP)
        type.kind = TYPE_DATETIME;
    if (type.kind > TYPE_KIND_LAST)
        return append_unsigned(out, type, text);
    if (type_parse(type, (const char *)text.data, text.len, NULL, &value) != TYPE_PARSED)
        return false;
    if (field == FIELD_DATE)
        append_date(out, (uint32_t)value.i32, 0);
    else if (type.kind == TYPE_DATETIME)
        append_date(out, type_datetime_date(value.i64), type_datetime_us(value.i64));
    else
        buf_append(out, value.bytes, type_width(type));
    return true;
}

bool mysql_write_row(struct mysql_writer *out, struct slice row)
{
    enum { FIRST_NULL_BIT = 8 + 2 }; /* after the header and two unused bits */
    const struct column_type *types = (const void *)out->types.data;
    const size_t count = out->types.len / sizeof *types;
    struct buf payload = BUF_INIT;
    struct cursor in;

    if (!out->has_binary_rows && !out->has_bit_columns) {
        mysql_write_packet(out, row);
        return true;
    }
    for (size_t bit = 0; out->has_binary_rows && bit < FIRST_NULL_BIT + count; bit += 8)
        buf_append_u8(&payload, 0);
    cursor_init(&in, row.data, row.len);
    for (size_t i = 0; i < count && in.err == 0 && payload.err == 0; i++) {
        const size_t bit = FIRST_NULL_BIT + i;
        struct slice text;
        const bool is_null = !mysql_cell_decode(&in, &text);

        if (is_null && out->has_binary_rows)
            payload.data[bit / 8] |= (uint8_t)(1 << bit % 8);
        else if (is_null)
            mysql_append_null(&payload);
        else if (in.err == 0 && !out->has_binary_rows && types[i].kind != KIND_BIT)
            mysql_append_text(&payload, text);
        else if (in.err == 0 && !append_binary(&payload, types[i], text))
            cursor_fail(&in, TG_CORRUPT);
    }
    if (payload.err == 0 && cursor_finish(&in) != 0) {
        buf_close(&payload);
        return false;
    }
    mysql_write_buf(out, &payload);
    return true;
}
