/* SPDX-License-Identifier: Apache-2.0 */
/* A field of an untrusted Arrow stream, and its values as the text that loads convert. The layouts
 * are those of "Arrow Columnar Format", version 1.5. */
#ifndef TG_FORMATS_ARROW_ARROW_FIELD_H
#define TG_FORMATS_ARROW_ARROW_FIELD_H

#include "common/types/vector.h"

enum {
    ARROW_SCALE_MAX = 76,
    ARROW_UUID_BYTES = 16,
    ARROW_UUID_TEXT_BYTES = 36,
    ARROW_TEXT_BYTES_MAX = 32 * 1024 * 1024,
    ARROW_PAIR_BYTES = 16 /* of the structs Buffer and FieldNode */
};

/* 1582-10-15 and 1900-01-01, in days since 1970. */
enum { ARROW_GREGORIAN_DAY = -141427, ARROW_1900_DAY = -25567 };

#define ARROW_OLD_TIME_ERROR                                                                       \
    "has a date or time before 1900 that cannot be converted from its writer's calendar; rewrite " \
    "the file with Spark's rebase modes set to CORRECTED"

struct time_zone;

enum arrow_kind {
    ARROW_NULL,
    ARROW_BOOL,
    ARROW_NUMBER, /* an integer or a decimal */
    ARROW_FLOAT,
    ARROW_DATE,
    ARROW_TIME,
    ARROW_TIMESTAMP,
    ARROW_BYTES, /* this and the next two are text or binary */
    ARROW_FIXED_BYTES,
    ARROW_VIEW,
    ARROW_LIST, /* this and the rest have children */
    ARROW_FIXED_LIST,
    ARROW_MAP,
    ARROW_STRUCT
};

struct arrow_type {
    enum arrow_kind kind;
    uint32_t width;    /* bytes of a value or offset; elements of ARROW_FIXED_LIST */
    int32_t scale;     /* fractional digits of a number, or of seconds */
    uint8_t precision; /* of a decimal; 0 for an integer */
    bool is_binary;
    bool is_uuid; /* 16 fixed bytes, which only a binary column gets as such */
    bool is_unsigned;
    bool is_utc;             /* a timestamp with a time zone */
    struct slice shown_zone; /* that zone, in which the writer shows the values; borrowed */
    /* Dates and timestamps, as their writer's metadata describes them. */
    bool is_julian;               /* before ARROW_GREGORIAN_DAY */
    int32_t first_day;            /* unless 0, the meaning of earlier values is unknown */
    const struct time_zone *zone; /* unless NULL, values are its local times, stored in UTC */
};

/* Fields form arrays in preorder, like struct type_node. */
struct arrow_field {
    struct slice name;
    uint32_t size;
    struct arrow_type type;  /* of the indexes, if there is a dictionary */
    const char *unsupported; /* NULL, or the type that the stored values only encode */
    /* The column is an unnamed pandas index with a single level of integers. It only numbers the rows,
     * so a table needs no column for it. Any other index is data. */
    bool is_row_number;

    bool is_range; /* it has no buffers: row i of the batch is first + i * step, as an int64_t */
    uint64_t first, step;

    bool has_dictionary;
    uint64_t dictionary_id;
    struct arrow_type value_type; /* the same as `type` without one */
    struct vector dictionary;     /* each value as arrow_field_find gives it */

    /* The current batch. `validity` and `values` are large enough for `length`. */
    uint64_t length;
    const uint8_t *validity; /* NULL if all are valid */
    const uint8_t *values;   /* or offsets */
    struct slice data;       /* ARROW_BYTES: the bytes; ARROW_VIEW: the body of the message */
    struct slice buffers;    /* ARROW_VIEW: Buffer structs that lie within `data` */
};

enum { ARROW_IS_NULL = 1 };

/* Finds the bytes of a scalar as `value_type` lays them out; a boolean takes one. They may be in *scratch. `row`
 * must be below `length`. Returns 0, ARROW_IS_NULL or TG_CORRUPT. */
int arrow_field_find(const struct arrow_field *field, uint64_t row, uint64_t *scratch,
                     struct slice *value);

/* Appends a value's text. Nested values are JSON; with as_json, so are all others except strings.
 * Returns 0, ARROW_IS_NULL (nothing is appended), TG_INVALID (not UTF-8), TG_LIMIT (a date or time
 * is out of range), TG_UNSUPPORTED (ARROW_OLD_TIME_ERROR), TG_CORRUPT (an offset or
 * index is out of range), TG_TOO_LARGE (`out` would exceed ARROW_TEXT_BYTES_MAX) or TG_NOMEM. */
int arrow_field_print(const struct arrow_field *field, uint64_t row, bool as_json, struct buf *out);
/* The same, but a string or a binary value becomes the text form of a VARBINARY with its bytes. */
int arrow_field_print_binary(const struct arrow_field *field, uint64_t row, struct buf *out);

/* How many of the `count` values from `row` on are not NULL. */
uint32_t arrow_field_count_values(const struct arrow_field *field, uint64_t row, uint32_t count);

#endif
