/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever a client sends must become exactly one operand. Its bytes therefore reach the statement only
 * escaped in quotes, in hexadecimal, or after they were checked to be a number. */
#include "coordinator/serve/mysql/mysql_parameter.h"

#include <ctype.h>
#include <inttypes.h>
#include <math.h>
#include <string.h>

#include "common/base/utf8.h"
#include "coordinator/serve/mysql/mysql_packet.h"

enum { UNSIGNED_FLAG = 0x8000 };

static void print_integer(struct cursor *in, unsigned bytes, bool is_unsigned, bool keeps_type,
                          struct buf *out)
{
    static const char *const TYPES[] = {
        [1] = "TINYINT", [2] = "SMALLINT", [4] = "INT", [8] = "BIGINT"};
    uint64_t bits = 0;

    for (unsigned i = 0; i < bytes; i++)
        bits |= (uint64_t)cursor_u8(in) << 8 * i;
    const uint64_t sign = UINT64_C(1) << (8 * bytes - 1);
    const int64_t value = (int64_t)((bits ^ sign) - sign);

    if (is_unsigned && value < 0) /* needs the next wider type, which a plain literal gets */
        buf_printf(out, "%" PRIu64, bits);
    else if (keeps_type)
        buf_printf(out, "CAST(%" PRId64 " AS %s)", value, TYPES[bytes]);
    else
        buf_printf(out, "%" PRId64, value);
}

static void print_real(double value, bool is_float, bool keeps_type, struct buf *out)
{
    char text[TYPE_TEXT_MAX];

    type_print((struct column_type){.kind = TYPE_DOUBLE}, &value, text);
    if (!isfinite(value) || (value == 0 && signbit(value)) || (is_float && keeps_type))
        buf_printf(out, "CAST('%s' AS %s)", text, is_float ? "FLOAT" : "DOUBLE");
    else if (!keeps_type && fabs(value) < 0x1p63 && value == (double)(int64_t)value)
        buf_printf(out, "%" PRId64, (int64_t)value);
    else /* without an exponent it would be a DECIMAL */
        buf_printf(out, "%s%s", text, strpbrk(text, "eE") != NULL ? "" : "e0");
}

/* The fields of a date or time. Those that are left out at the end are zero. */
static struct cursor read_fields(struct cursor *in, uint8_t padded[12])
{
    const struct slice bytes = cursor_bytes(in, cursor_u8(in));
    struct cursor fields;

    memset(padded, 0, 12);
    if (bytes.len > 12)
        cursor_fail(in, TG_CORRUPT);
    else if (bytes.len > 0)
        memcpy(padded, bytes.data, bytes.len);
    cursor_init(&fields, padded, 12);
    return fields;
}

/* Returns whether it has a fraction. */
static bool print_clock(struct cursor *fields, uint32_t days, struct buf *out)
{
    const uint64_t hours = (uint64_t)days * 24 + cursor_u8(fields);
    const unsigned minutes = cursor_u8(fields), seconds = cursor_u8(fields);
    const uint32_t us = cursor_u32le(fields);

    buf_printf(out, "%02" PRIu64 ":%02u:%02u", hours, minutes, seconds);
    if (us > 999999)
        cursor_fail(fields, TG_CORRUPT);
    else if (us > 0)
        buf_printf(out, ".%06u", us);
    return us > 0;
}

static void print_date(struct cursor *in, bool has_clock, bool keeps_type, struct buf *out)
{
    uint8_t padded[12];
    struct cursor fields = read_fields(in, padded);
    const unsigned year = cursor_u16le(&fields), month = cursor_u8(&fields);
    const unsigned day = cursor_u8(&fields);
    const char *type = "DATE";

    buf_printf(out, "%s'%04u-%02u-%02u", keeps_type ? "CAST(" : "", year, month, day);
    if (has_clock) {
        buf_append_u8(out, ' ');
        type = print_clock(&fields, 0, out) ? "DATETIME(6)" : "DATETIME";
    }
    buf_append_u8(out, '\'');
    if (keeps_type)
        buf_printf(out, " AS %s)", type);
    if (fields.err != 0)
        cursor_fail(in, fields.err);
}

static void print_time(struct cursor *in, struct buf *out)
{
    uint8_t padded[12];
    struct cursor fields = read_fields(in, padded);

    buf_append_str(out, cursor_u8(&fields) != 0 ? "'-" : "'");
    print_clock(&fields, cursor_u32le(&fields), out);
    buf_append_u8(out, '\'');
    if (fields.err != 0)
        cursor_fail(in, fields.err);
}

static size_t skip_digits(struct slice text, size_t at)
{
    while (at < text.len && isdigit(text.data[at]))
        at++;
    return at;
}

/* [-]digits[.digits] */
static bool is_decimal(struct slice text)
{
    const size_t start = text.len > 0 && text.data[0] == '-';
    size_t at = skip_digits(text, start);

    if (at > start && at + 1 < text.len && text.data[at] == '.')
        at = skip_digits(text, at + 1);
    return at > start && at == text.len;
}

static void print_quoted(struct slice text, struct buf *out)
{
    size_t from = 0;

    buf_append_u8(out, '\'');
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.data[i];

        /* The last case would end a versioned comment for code that skips one without its tokens. */
        if (c == '\'' || c == '\\' || c == 0 || (c == '/' && i > 0 && text.data[i - 1] == '*')) {
            buf_append(out, text.data + from, i - from);
            buf_append_u8(out, '\\');
            buf_append_u8(out, c == 0 ? '0' : c);
            from = i + 1;
        }
    }
    if (from < text.len)
        buf_append(out, text.data + from, text.len - from);
    buf_append_u8(out, '\'');
}

static void print_hexadecimal(struct slice bytes, struct buf *out)
{
    buf_append_str(out, "X'");
    for (size_t i = 0; i < bytes.len; i++) {
        buf_append_u8(out, (uint8_t) "0123456789ABCDEF"[bytes.data[i] >> 4]);
        buf_append_u8(out, (uint8_t) "0123456789ABCDEF"[bytes.data[i] & 15]);
    }
    buf_append_u8(out, '\'');
}

void mysql_parameter_print_bytes(struct slice bytes, uint16_t type, bool keeps_type,
                                 struct buf *out)
{
    const uint8_t field = (uint8_t)type;

    if ((field == FIELD_DECIMAL || field == FIELD_NEWDECIMAL) && is_decimal(bytes))
        buf_append(out, bytes.data, bytes.len);
    else if ((keeps_type && field >= FIELD_TINY_BLOB && field <= FIELD_BLOB) ||
             !utf8_valid(bytes.data, bytes.len))
        print_hexadecimal(bytes, out);
    else
        print_quoted(bytes, out);
}

void mysql_parameter_print(struct cursor *in, uint16_t type, bool keeps_type, struct buf *out)
{
    const enum mysql_field_type field = (uint8_t)type;
    const bool is_unsigned = (type & UNSIGNED_FLAG) != 0;
    union type_value value;
    struct slice bytes;

    switch (field) {
    case FIELD_NULL:
        buf_append_str(out, "NULL");
        break;
    case FIELD_TINY:
        print_integer(in, 1, is_unsigned, keeps_type, out);
        break;
    case FIELD_SHORT:
    case FIELD_YEAR:
        print_integer(in, 2, is_unsigned, keeps_type, out);
        break;
    case FIELD_LONG:
    case FIELD_INT24:
        print_integer(in, 4, is_unsigned, keeps_type, out);
        break;
    case FIELD_LONGLONG:
        print_integer(in, 8, is_unsigned, keeps_type, out);
        break;
    case FIELD_FLOAT:
        value.i32 = (int32_t)cursor_u32le(in);
        print_real((double)value.f32, true, keeps_type, out);
        break;
    case FIELD_DOUBLE:
        value.i64 = (int64_t)cursor_u64le(in);
        print_real(value.f64, false, keeps_type, out);
        break;
    case FIELD_DATE:
    case FIELD_DATETIME:
    case FIELD_TIMESTAMP:
        print_date(in, field != FIELD_DATE, keeps_type, out);
        break;
    case FIELD_TIME:
        print_time(in, out);
        break;
    default:
        if (!mysql_cell_decode(in, &bytes))
            cursor_fail(in, TG_CORRUPT);
        mysql_parameter_print_bytes(bytes, type, keeps_type, out);
    }
}
