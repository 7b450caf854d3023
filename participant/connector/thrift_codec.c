/* SPDX-License-Identifier: Apache-2.0 */
/* A message has no length, so its end is found by walking its fields. */
#include "participant/connector/thrift_codec.h"

#include <string.h>

#define MESSAGE_CALL      0x80010001u
#define MESSAGE_REPLY     0x80010002u
#define MESSAGE_EXCEPTION 0x80010003u

enum wire_type {
    T_STOP = 0,
    T_BOOL = 2,
    T_BYTE = 3,
    T_DOUBLE = 4,
    T_I16 = 6,
    T_I32 = 8,
    T_I64 = 10,
    T_STRING = 11,
    T_STRUCT = 12,
    T_MAP = 13,
    T_SET = 14,
    T_LIST = 15,
    T_UUID = 16
};

enum { DEPTH_MAX = 16, VALUES_MAX = 1024 };
enum { STATUS_OK = 0, STATUS_INTERNAL_ERROR = 6, EXCEPTION_UNKNOWN_METHOD = 1 };

/* ---- Requests ---- */

struct reader {
    struct cursor in; /* TG_CORRUPT means that it reached the end */
    unsigned values;
};

struct field {
    uint8_t type;
    unsigned id;
};

static struct slice read_bytes(struct reader *r, uint64_t len)
{
    if (len > THRIFT_REQUEST_BYTES_MAX)
        cursor_fail(&r->in, TG_TOO_LARGE);
    return cursor_bytes(&r->in, (size_t)len);
}

static struct slice read_string(struct reader *r)
{
    return read_bytes(r, cursor_u32be(&r->in));
}

static bool count_value(struct reader *r)
{
    if (++r->values > VALUES_MAX)
        cursor_fail(&r->in, TG_TOO_LARGE);
    return r->in.err == 0;
}

static bool next_field(struct reader *r, struct field *field)
{
    field->type = cursor_u8(&r->in);
    if (field->type == T_STOP)
        return false;
    field->id = (unsigned)cursor_u8(&r->in) << 8;
    field->id |= cursor_u8(&r->in);
    return count_value(r);
}

static void skip(struct reader *r, uint8_t type, unsigned depth)
{
    static const uint8_t WIDTHS[UINT8_MAX + 1] = {
        [T_BOOL] = 1, [T_BYTE] = 1, [T_DOUBLE] = 8, [T_I16] = 2,
        [T_I32] = 4,  [T_I64] = 8,  [T_UUID] = 16};

    if (depth > DEPTH_MAX) {
        cursor_fail(&r->in, TG_TOO_LARGE);
    } else if (WIDTHS[type] > 0) {
        read_bytes(r, WIDTHS[type]);
    } else if (type == T_STRING) {
        read_string(r);
    } else if (type == T_STRUCT) {
        for (struct field field; next_field(r, &field);)
            skip(r, field.type, depth + 1);
    } else if (type == T_MAP || type == T_SET || type == T_LIST) {
        const uint8_t key = type == T_MAP ? cursor_u8(&r->in) : T_STOP;
        const uint8_t element = cursor_u8(&r->in);

        for (uint32_t left = cursor_u32be(&r->in); left > 0 && count_value(r); left--) {
            if (type == T_MAP)
                skip(r, key, depth + 1);
            skip(r, element, depth + 1);
        }
    } else {
        cursor_fail(&r->in, TG_INVALID);
    }
}

static bool is(struct field field, unsigned id, enum wire_type type)
{
    return field.id == id && field.type == type;
}

static struct slice read_i64_list(struct reader *r)
{
    if (cursor_u8(&r->in) != T_I64)
        cursor_fail(&r->in, TG_INVALID);
    return read_bytes(r, (uint64_t)cursor_u32be(&r->in) * sizeof(uint64_t));
}

static void read_open_params(struct reader *r, struct thrift_request *request)
{
    for (struct field field; next_field(r, &field);) {
        if (is(field, 4, T_LIST))
            request->tablets = read_i64_list(r);
        else if (is(field, 5, T_STRING))
            request->plan = read_string(r);
        else if (is(field, 6, T_I32))
            request->batch_rows = (int32_t)cursor_u32be(&r->in);
        else if (is(field, 8, T_I64))
            request->limit = (int64_t)cursor_u64be(&r->in);
        else if (is(field, 9, T_STRING))
            request->user = read_string(r);
        else if (is(field, 10, T_STRING))
            request->password = read_string(r);
        else
            skip(r, field.type, 0);
    }
}

static void read_context_params(struct reader *r, struct thrift_request *request)
{
    for (struct field field; next_field(r, &field);) {
        if (is(field, 1, T_STRING))
            request->context = read_string(r);
        else if (is(field, 2, T_I64))
            request->offset = cursor_u64be(&r->in);
        else
            skip(r, field.type, 0);
    }
}

static void read_call(struct reader *r, struct thrift_call *call)
{
    if (cursor_u32be(&r->in) != MESSAGE_CALL)
        cursor_fail(&r->in, TG_INVALID);
    const struct slice name = read_string(r);
    if (name.len == 0 || name.len >= sizeof call->name)
        cursor_fail(&r->in, TG_INVALID);
    else
        memcpy(call->name, name.data, name.len);
    call->method = slice_equal_str(name, "open_scanner")    ? THRIFT_OPEN_SCANNER
                   : slice_equal_str(name, "get_next")      ? THRIFT_GET_NEXT
                   : slice_equal_str(name, "close_scanner") ? THRIFT_CLOSE_SCANNER
                                                            : THRIFT_UNKNOWN;
    call->sequence = cursor_u32be(&r->in);
}

int thrift_read_request(struct slice input, struct thrift_request *request, size_t *used)
{
    const bool is_full = input.len >= THRIFT_REQUEST_BYTES_MAX;
    struct reader r = {0};

    *request = (struct thrift_request){0};
    cursor_init(&r.in, input.data, is_full ? THRIFT_REQUEST_BYTES_MAX : input.len);
    read_call(&r, &request->call);
    for (struct field field; next_field(&r, &field);) {
        if (!is(field, 1, T_STRUCT))
            skip(&r, field.type, 0);
        else if (request->call.method == THRIFT_OPEN_SCANNER)
            read_open_params(&r, request);
        else
            read_context_params(&r, request);
    }
    *used = r.in.at;
    return r.in.err != TG_CORRUPT ? r.in.err : is_full ? TG_TOO_LARGE : TG_INCOMPLETE;
}

/* ---- Responses ---- */

static void write_field(struct buf *out, uint8_t id, enum wire_type type)
{
    buf_append(out, (uint8_t[]){(uint8_t)type, 0, id}, 3);
}

static void write_string(struct buf *out, struct slice text)
{
    buf_append_u32be(out, (uint32_t)text.len);
    buf_append(out, text.data, text.len);
}

static void write_string_field(struct buf *out, uint8_t id, struct slice text)
{
    write_field(out, id, T_STRING);
    write_string(out, text);
}

static void write_i32_field(struct buf *out, uint8_t id, uint32_t value)
{
    write_field(out, id, T_I32);
    buf_append_u32be(out, value);
}

static void begin_list_field(struct buf *out, uint8_t id, enum wire_type element, uint32_t count)
{
    write_field(out, id, T_LIST);
    buf_append_u8(out, (uint8_t)element);
    buf_append_u32be(out, count);
}

/* Doris's TPrimitiveType. Addresses are declared as strings, because Spark's connector misplaces the
 * values after a NULL in an IPV6 column. */
static uint32_t primitive_type(const struct sql_column *column)
{
    enum { DECIMAL32 = 29, DECIMAL64 = 30, DECIMAL128I = 31, PRECISION_32_MAX = 9 };
    static const uint8_t CODES[] = {
        [TYPE_BOOLEAN] = 2,   [TYPE_TINYINT] = 3,  [TYPE_SMALLINT] = 4, [TYPE_INT] = 5,
        [TYPE_BIGINT] = 6,    [TYPE_FLOAT] = 7,    [TYPE_DOUBLE] = 8,   [TYPE_CHAR] = 13,
        [TYPE_LARGEINT] = 14, [TYPE_VARCHAR] = 15, [TYPE_ARRAY] = 20,   [TYPE_MAP] = 21,
        [TYPE_STRUCT] = 22,   [TYPE_STRING] = 23,  [TYPE_DATE] = 26,    [TYPE_DATETIME] = 27,
        [TYPE_JSON] = 32,     [TYPE_VARIANT] = 34, [TYPE_IPV4] = 23,    [TYPE_IPV6] = 23,
        [TYPE_VARBINARY] = 11};
    _Static_assert(sizeof CODES == TYPE_KIND_LAST + 1, "every type needs a code");

    if (column->kind != TYPE_DECIMAL)
        return CODES[column->kind];
    if (column->precision <= PRECISION_32_MAX)
        return DECIMAL32;
    return column->precision <= DECIMAL_PRECISION_64_MAX ? DECIMAL64 : DECIMAL128I;
}

static void write_result(enum thrift_method method, const struct thrift_response *response,
                         struct buf *out)
{
    const bool failed = response->error != NULL;

    write_field(out, 1, T_STRUCT);
    write_i32_field(out, 1, failed ? STATUS_INTERNAL_ERROR : STATUS_OK);
    begin_list_field(out, 2, T_STRING, failed);
    if (failed)
        write_string(out, slice_str(response->error));
    buf_append_u8(out, T_STOP);

    if (!failed && method == THRIFT_OPEN_SCANNER) {
        write_string_field(out, 2, slice_str(response->context));
        begin_list_field(out, 3, T_STRUCT, response->column_count);
        for (uint32_t i = 0; i < response->column_count; i++) {
            write_string_field(out, 1, slice_str(response->columns[i].name));
            write_i32_field(out, 2, primitive_type(&response->columns[i]));
            buf_append_u8(out, T_STOP);
        }
    } else if (!failed && method == THRIFT_GET_NEXT) {
        write_field(out, 2, T_BOOL);
        buf_append_u8(out, response->rows.len == 0);
        if (response->rows.len > 0)
            write_string_field(out, 3, response->rows);
    }
    buf_append_u8(out, T_STOP);
}

void thrift_write_response(const struct thrift_call *call, const struct thrift_response *response,
                           struct buf *out)
{
    buf_append_u32be(out, call->method != THRIFT_UNKNOWN ? MESSAGE_REPLY : MESSAGE_EXCEPTION);
    write_string(out, slice_str(call->name));
    buf_append_u32be(out, call->sequence);
    if (call->method != THRIFT_UNKNOWN) {
        write_field(out, 0, T_STRUCT);
        write_result(call->method, response, out);
    } else {
        write_string_field(
            out, 1, slice_str("unknown method; expected open_scanner, get_next or close_scanner"));
        write_i32_field(out, 2, EXCEPTION_UNKNOWN_METHOD);
    }
    buf_append_u8(out, T_STOP);
}
