/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and validates single values. For whole columns see type_convert.h. */
#include "common/types/type_internal.h"

#include <arpa/inet.h>
#include <math.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/base/memory_account.h"
#include "common/base/utf8.h"
#include "common/types/type_fast.h"

enum {
    FAST_TEXT_MAX = 32, /* longer text skips the fast path */
    FAST_SLACK = 16     /* bytes the fast parsers may read past the text */
};

static bool try_fast(struct column_type type, const char *text, uint32_t len,
                     union type_value *value)
{
    char padded[FAST_TEXT_MAX + FAST_SLACK] = {0};
    memcpy(padded, text, len);
    int64_t integer;
    switch (type.kind) {
    case TYPE_BIGINT:
        return fast_integer(padded, len, &value->i64);
    case TYPE_INT:
        if (!fast_integer(padded, len, &integer) || integer != (int32_t)integer)
            return false;
        value->i32 = (int32_t)integer;
        return true;
    case TYPE_DECIMAL:
        return type.precision <= DECIMAL_PRECISION_64_MAX &&
               fast_decimal(padded, len, type.scale, TYPE_POW10[type.precision], &value->i64);
    case TYPE_DATE: {
        uint32_t date = 0;
        if (!fast_date(padded, len, &date))
            return false;
        value->i32 = (int32_t)date;
        return true;
    }
    case TYPE_DATETIME:
        return fast_datetime(padded, len, type.scale, &value->i64);
    default:
        return false;
    }
}

static bool parse_integer(const char *text, size_t len, unsigned width, union type_value *value,
                          bool *inexact)
{
    __int128 integer;
    if (!type_parse_integer(text, len, width * 8, &integer, inexact))
        return false;
    switch (width) {
    case 1:
        value->i8 = (int8_t)integer;
        break;
    case 2:
        value->i16 = (int16_t)integer;
        break;
    case 4:
        value->i32 = (int32_t)integer;
        break;
    case 8:
        value->i64 = (int64_t)integer;
        break;
    default:
        value->i128 = integer;
        break;
    }
    return true;
}

static bool parse_address(const char *text, size_t len, unsigned width, union type_value *value)
{
    char terminated[INET6_ADDRSTRLEN] = {0};
    uint8_t address[16];

    type_trim(&text, &len);
    if (len >= sizeof terminated || memchr(text, 0, len) != NULL)
        return false;
    memcpy(terminated, text, len);
    if (inet_pton(width == 4 ? AF_INET : AF_INET6, terminated, address) != 1)
        return false;
    address[0] ^= 0x80;
    for (unsigned i = 0; i < width; i++)
        value->bytes[i] = address[width - 1 - i];
    return true;
}

static bool parse_slow(struct column_type type, const char *text, size_t len,
                       const struct type_rules *rules, union type_value *value, bool *inexact)
{
    switch (type.kind) {
    case TYPE_BOOLEAN:
        return type_parse_boolean(text, len, &value->i8);
    case TYPE_TINYINT:
    case TYPE_SMALLINT:
    case TYPE_INT:
    case TYPE_BIGINT:
    case TYPE_LARGEINT:
        return parse_integer(text, len, type_width(type), value, inexact);
    case TYPE_FLOAT:
        return type_parse_float(text, len, &value->f32, rules->notes_rounding ? inexact : NULL);
    case TYPE_DOUBLE:
        return type_parse_double(text, len, &value->f64, rules->notes_rounding ? inexact : NULL);
    case TYPE_DECIMAL: {
        __int128 decimal;
        if (!type_parse_decimal(text, len, type.precision, type.scale, &decimal, inexact))
            return false;
        if (type_width(type) == 8)
            value->i64 = (int64_t)decimal;
        else
            value->i128 = decimal;
        return true;
    }
    case TYPE_DATE: {
        uint32_t date;
        if (!type_parse_date(text, len, rules, &date, inexact))
            return false;
        value->i32 = (int32_t)date;
        return true;
    }
    case TYPE_DATETIME:
        return type_parse_datetime(text, len, type.scale, rules, &value->i64, inexact);
    case TYPE_IPV4:
    case TYPE_IPV6:
        return parse_address(text, len, type_width(type), value);
    default:
        TG_NOT_REACHED();
    }
}

bool type_rounds_fraction(struct column_type type, const void *value)
{
    union type_value real = {.i128 = 0};

    if (type.kind != TYPE_FLOAT && type.kind != TYPE_DOUBLE)
        return type.kind == TYPE_DECIMAL || type.kind == TYPE_DATETIME;
    memcpy(&real, value, type_width(type));
    return type.kind == TYPE_FLOAT ? fabsf(real.f32) < 0x1p24f : fabs(real.f64) < 0x1p53;
}

static bool loses_only_fraction(struct column_type type, const char *text, size_t len,
                                const struct type_rules *rules, const union type_value *value)
{
    return type_rounds_fraction(type, value) &&
           (type.kind != TYPE_DATETIME ||
            !type_datetime_repeats(text, len, type.scale, rules->zone));
}

bool type_is_code(struct slice text)
{
    const char *p = (const char *)text.data;
    size_t len = text.len;

    type_trim(&p, &len);
    if (len >= 2 && p[0] == '+')
        return type_is_digit(p[1]) || p[1] == '.';
    const size_t at = len > 0 && p[0] == '-';
    return len >= at + 2 && p[at] == '0' && type_is_digit(p[at + 1]);
}

const char *type_respell_code(struct column_type type, const char *text,
                              char scratch[TYPE_TEXT_MAX])
{
    union type_value value;

    if (text == NULL || !type_is_number(type) || !type_is_code(slice_str(text)) ||
        type_parse(type, text, strlen(text), NULL, &value) != TYPE_PARSED)
        return text;
    scratch[type_print(type, &value, scratch)] = '\0';
    return scratch;
}

enum type_parse_result type_parse(struct column_type type, const char *text, size_t len,
                                  const struct type_rules *rules, union type_value *value)
{
    static const struct type_rules LENIENT = {0};
    bool inexact = false;

    if (rules == NULL)
        rules = &LENIENT;
    if (len == 0)
        return TYPE_BAD;
    if (!(len <= FAST_TEXT_MAX && try_fast(type, text, (uint32_t)len, value)) &&
        !parse_slow(type, text, len, rules, value, &inexact))
        return TYPE_BAD;
    if (rules->refuses_codes && type_is_number(type) && type_is_code(slice_of(text, len)))
        return TYPE_INEXACT;
    if (inexact && rules->exact && type.kind != TYPE_FLOAT && type.kind != TYPE_DOUBLE)
        return TYPE_INEXACT;
    if (inexact && rules->only_fractions && !loses_only_fraction(type, text, len, rules, value))
        return TYPE_INEXACT;
    return inexact && rules->notes_rounding ? TYPE_ROUNDED : TYPE_PARSED;
}

static size_t bytes_limit(struct column_type type)
{
    return type.kind == TYPE_CHAR || type.kind == TYPE_VARCHAR || type.kind == TYPE_VARBINARY
               ? type.length
               : STRING_BYTES_MAX;
}

enum type_parse_result type_check_bytes(struct column_type type, const char *text, size_t len)
{
    if (len > bytes_limit(type))
        return TYPE_TOO_LONG;
    if (!type_is_document(type))
        return TYPE_PARSED;
    struct json_doc *doc;
    /* Not charged, because the result could not report a refusal. */
    struct memory_account *account = memory_account_enter(NULL);
    int err = json_doc_parse(text, len, NULL, &doc, NULL);
    memory_account_enter(account);
    TG_CHECK_MEMORY(err != TG_NOMEM);
    if (err != 0)
        return TYPE_BAD;
    json_doc_close(doc);
    return TYPE_PARSED;
}

size_t type_truncated_len(struct column_type type, const char *text, size_t len)
{
    return utf8_prefix_len(text, len, bytes_limit(type));
}
