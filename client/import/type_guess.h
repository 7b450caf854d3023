/* SPDX-License-Identifier: Apache-2.0 */
/* Infers a column type that holds every value seen without loss. No I/O. */
#ifndef TG_CLIENT_IMPORT_TYPE_GUESS_H
#define TG_CLIENT_IMPORT_TYPE_GUESS_H

#include "common/base/buf.h"

enum value_class {
    VALUE_MISSING = 0, /* empty, or a marker such as NULL or n/a */
    VALUE_BOOLEAN = 1,
    VALUE_NUMBER = 2,
    VALUE_FLOAT = 4, /* written with an exponent */
    VALUE_DATE = 8,
    VALUE_DATETIME = 16,
    VALUE_DOCUMENT = 32,
    VALUE_TEXT = 64
};

/* Starts zeroed. */
struct type_guess {
    size_t longest;   /* in bytes */
    unsigned classes; /* enum value_class bits */
    size_t digits;    /* most digits before the point */
    size_t scale;     /* most digits after it, in a number or in the seconds of a time */
};

/* is_string: the format marks the value as a string, so it can be a date but not a number. */
void type_guess_add(struct type_guess *guess, struct slice value, bool is_string);
/* Whether only a string type fits. */
bool type_guess_is_text(const struct type_guess *guess);
/* Appends the SQL type. A key column gets VARCHAR instead of a type that cannot be a key. */
void type_guess_print(const struct type_guess *guess, bool is_key, struct buf *out);

#endif
