/* SPDX-License-Identifier: Apache-2.0 */
/* Column types: memory layout, parsing, printing and comparison. Text forms follow Doris 4.x,
 * except as listed in docs/reference/doris-compatibility.md. All functions are thread-safe. */
#ifndef TG_COMMON_TYPES_TYPES_H
#define TG_COMMON_TYPES_TYPES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

/* These values are stored on disk: append only. */
enum type_kind {
    TYPE_BOOLEAN = 1,
    TYPE_TINYINT = 2,
    TYPE_SMALLINT = 3,
    TYPE_INT = 4,
    TYPE_BIGINT = 5,
    TYPE_LARGEINT = 6,
    TYPE_FLOAT = 7,
    TYPE_DOUBLE = 8,
    TYPE_DECIMAL = 9,
    TYPE_DATE = 10,
    TYPE_DATETIME = 11,
    TYPE_CHAR = 12,
    TYPE_VARCHAR = 13,
    TYPE_STRING = 14,
    TYPE_JSON = 15,
    TYPE_VARIANT = 16,
    TYPE_IPV4 = 17,
    TYPE_IPV6 = 18,
    TYPE_ARRAY = 19,
    TYPE_MAP = 20,
    TYPE_STRUCT = 21,
    TYPE_VARBINARY = 22, /* since feature level 2; see type_binary.h */
    TYPE_KIND_LAST = TYPE_VARBINARY
};

enum {
    DECIMAL_PRECISION_MAX = 38,
    DECIMAL_PRECISION_64_MAX = 18, /* the highest precision stored in 8 bytes */
    DATETIME_SCALE_MAX = 6,
    CHAR_LENGTH_MAX = 255,
    VARCHAR_LENGTH_MAX = 65533,
    STRING_BYTES_MAX = 1048576, /* longest STRING, VARBINARY or document */
    TYPE_TEXT_MAX = 64          /* longest text of a fixed-width value, including the NUL */
};

struct column_type {
    uint8_t kind;      /* enum type_kind */
    uint8_t precision; /* DECIMAL */
    uint8_t scale;     /* DECIMAL; DATETIME: digits of the fraction */
    uint32_t length;   /* CHAR, VARCHAR, VARBINARY: bytes */
};

/* In memory and in blocks (little-endian):
 *   BOOLEAN, TINYINT 1 byte · SMALLINT 2 · INT 4 · BIGINT 8 · LARGEINT 16, two's complement
 *   FLOAT 4, DOUBLE 8, IEEE 754
 *   DECIMAL(p,s) the unscaled integer: 8 bytes for p ≤ 18, else 16
 *   DATE 4: year << 9 | month << 5 | day, as an unsigned number that sorts as the date does
 *   DATETIME 8: that packed date << 37 | microseconds of the day
 *   IPV4 4, IPV6 16: the address with its top bit flipped, so that it sorts as a signed number
 *   CHAR, VARCHAR, STRING, VARBINARY and documents: bytes (width 0) */
unsigned type_width(struct column_type type);
bool type_is_bytes(struct column_type type);
/* ARRAY, MAP or STRUCT, whose element types are described in type_tree.h. */
bool type_is_nested(struct column_type type);
/* JSON, VARIANT or a nested type. Their text is JSON; a nested value is held as in packed.h. */
bool type_is_document(struct column_type type);
bool type_can_be_key(struct column_type type);
/* An integer, FLOAT, DOUBLE or DECIMAL. */
static inline bool type_is_number(struct column_type type)
{
    return type.kind >= TYPE_TINYINT && type.kind <= TYPE_DECIMAL;
}

/* "VARCHAR(20)", "DECIMAL(15,2)", "DATETIME(3)". */
void type_print_name(struct column_type type, struct buf *out);
/* Doris's name in _schema responses: "VARCHAR", "DECIMAL64", "DATETIMEV2". */
const char *type_schema_name(struct column_type type);
/* Checks precision, scale and length. Returns 0 or TG_INVALID. */
int type_validate(struct column_type type, struct tg_errmsg *msg);

/* A fixed-width value, in the first type_width bytes. */
union type_value {
    int8_t i8;
    int16_t i16;
    int32_t i32;
    int64_t i64;
    __int128 i128;
    float f32;
    double f64;
    uint8_t bytes[16];
};

/* Pack and unpack DATE and DATETIME without validation. */
#define DATETIME_DAY_BITS 37
static inline uint32_t type_pack_date(uint32_t year, uint32_t month, uint32_t day)
{
    return year << 9 | month << 5 | day;
}
static inline int64_t type_pack_datetime(uint32_t date, uint64_t us_of_day)
{
    return (int64_t)((uint64_t)date << DATETIME_DAY_BITS | us_of_day);
}
static inline uint32_t type_datetime_date(int64_t datetime)
{
    return (uint32_t)((uint64_t)datetime >> DATETIME_DAY_BITS);
}
static inline uint64_t type_datetime_us(int64_t datetime)
{
    return (uint64_t)datetime & ((UINT64_C(1) << DATETIME_DAY_BITS) - 1);
}

enum type_parse_result {
    TYPE_PARSED = 0,
    /* Malformed or out of range. */
    TYPE_BAD,
    /* Longer than the column allows. */
    TYPE_TOO_LONG,
    /* Only with type_rules.exact: the value is set, but it was rounded or truncated. */
    TYPE_INEXACT,
    /* The same, with only type_rules.notes_rounding. */
    TYPE_ROUNDED
};

struct time_zone;
struct type_node;

/* How text is converted. Passing NULL is the same as all zero: lenient, in UTC. */
struct type_rules {
    /* A DATETIME with a UTC offset is converted to it; a DATE is the day as written. If it is NULL,
     * both are converted to UTC: table definitions in the log must keep their meaning. */
    const struct time_zone *zone;
    bool strict;         /* reject dates that need a guess, such as two-digit years */
    bool exact;          /* report lossy conversions, except to FLOAT and DOUBLE */
    bool notes_rounding; /* the same, but the caller accepts such values */
    /* With notes_rounding: only a rounded fraction of a number or of a second is TYPE_ROUNDED, and any
     * other loss is TYPE_INEXACT. */
    bool only_fractions;
    bool refuses_codes;           /* a number for which type_is_code holds is TYPE_INEXACT */
    bool ignores_unknown;         /* leaving out a field that a STRUCT lacks is no loss */
    const struct type_node *tree; /* required for a nested type */
    /* NULL, or an empty buffer that gets the first reason why a nested value is TYPE_INEXACT. */
    struct buf *fault;
};

/* Whether the text starts like a number, but with a leading zero or '+', as postal codes and telephone
 * numbers do. A column of numbers would lose that. */
bool type_is_code(struct slice text);
/* Spells a default such as '007' as an exact load accepts it for the type. Returns any other text, or NULL,
 * as it is. The result may point into `scratch`. */
const char *type_respell_code(struct column_type type, const char *text,
                              char scratch[TYPE_TEXT_MAX]);
/* Parses a fixed-width value. Surrounding whitespace is ignored, as in Doris. */
enum type_parse_result type_parse(struct column_type type, const char *text, size_t len,
                                  const struct type_rules *rules, union type_value *value);
/* If the text is a time with an offset, returns true and sets *datetime to the DATETIME before that offset. */
bool type_parse_before_offset(struct slice text, unsigned scale, int64_t *datetime);
/* Whether a conversion that rounded to this fixed-width value has kept all digits before the point. */
bool type_rounds_fraction(struct column_type type, const void *value);
/* The local DATE or DATETIME at `unix_us`, truncated to the type's precision. False if the year is
 * outside 0..9999. */
bool type_from_instant(struct column_type type, int64_t unix_us, const struct time_zone *zone,
                       union type_value *value);
/* Checks bytes for CHAR/VARCHAR/VARBINARY (length), STRING (limit), documents (well-formed JSON). */
enum type_parse_result type_check_bytes(struct column_type type, const char *text, size_t len);
/* The length of the longest prefix that fits the column and ends at a character boundary. */
size_t type_truncated_len(struct column_type type, const char *text, size_t len);

/* Formats a value as reads return it; type_parse is the inverse. Returns the length. */
size_t type_print(struct column_type type, const void *value, char out[TYPE_TEXT_MAX]);
/* Whether JSON output is unquoted: true for all numbers and for booleans (1 or 0). The caller must
 * still quote inf and nan. */
bool type_json_is_bare(struct column_type type);

/* <0, 0, >0; FLOAT and DOUBLE order NaN last. For bytes use slice_compare. */
int type_compare(struct column_type type, const void *a, const void *b);

#endif
