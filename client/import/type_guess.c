/* SPDX-License-Identifier: Apache-2.0 */
/* Accepts far less than the load parsers do: 007 and +49301234 are identifiers, not numbers. */
#include "client/import/type_guess.h"

#include <ctype.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/model/types.h"

enum { DOUBLE_DIGITS = 15, BIGINT_DIGITS = 18, DECIMAL_DIGITS = 38, MICROSECOND_DIGITS = 6 };

static size_t count_digits(struct slice value, size_t from)
{
    size_t at = from;

    while (at < value.len && isdigit(value.data[at]))
        at++;
    return at - from;
}

static bool parses_as(struct column_type type, struct slice value)
{
    const struct type_rules rules = {.strict = true, .exact = true};
    union type_value parsed;

    return type_parse(type, (const char *)value.data, value.len, &rules, &parsed) == TYPE_PARSED;
}

static enum value_class add_number(struct type_guess *guess, struct slice value)
{
    size_t start = value.data[0] == '-';
    size_t digits = count_digits(value, start);
    size_t end = start + digits;
    size_t scale = end < value.len && value.data[end] == '.' ? count_digits(value, end + 1) : 0;

    if (digits + scale == 0 || (digits > 1 && value.data[start] == '0'))
        return VALUE_TEXT;
    end += scale + (scale > 0);
    guess->digits = MAX(guess->digits, digits);
    guess->scale = MAX(guess->scale, scale);
    if (end == value.len)
        return VALUE_NUMBER;
    return tolower(value.data[end]) == 'e' &&
                   parses_as((struct column_type){.kind = TYPE_DOUBLE}, value)
               ? VALUE_FLOAT
               : VALUE_TEXT;
}

static enum value_class add_time(struct type_guess *guess, struct slice value)
{
    const uint8_t *point = memchr(value.data, '.', value.len);

    if (!parses_as((struct column_type){.kind = TYPE_DATETIME, .scale = MICROSECOND_DIGITS}, value))
        return VALUE_TEXT;
    if (point != NULL)
        guess->scale = MICROSECOND_DIGITS;
    return value.len == strlen("YYYY-MM-DD") ? VALUE_DATE : VALUE_DATETIME;
}

void type_guess_add(struct type_guess *guess, struct slice value, bool is_string)
{
    guess->longest = MAX(guess->longest, value.len);
    if ((guess->classes & VALUE_TEXT) || value.len == 0 || ascii_equal_nocase(value, "\\N") ||
        ascii_equal_nocase(value, "null") || ascii_equal_nocase(value, "n/a") ||
        ascii_equal_nocase(value, "na"))
        return;
    if (value.len >= strlen("YYYY-MM-DD") && count_digits(value, 0) == 4 && value.data[4] == '-' &&
        value.data[7] == '-')
        guess->classes |= add_time(guess, value);
    else if (is_string)
        guess->classes |= VALUE_TEXT;
    else if (ascii_equal_nocase(value, "true") || ascii_equal_nocase(value, "false"))
        guess->classes |= VALUE_BOOLEAN;
    else if (ascii_equal_nocase(value, "nan") || ascii_equal_nocase(value, "inf") ||
             ascii_equal_nocase(value, "-inf"))
        guess->classes |= VALUE_FLOAT;
    else
        guess->classes |= add_number(guess, value);
}

static const char *type_name_of(const struct type_guess *guess)
{
    switch (guess->classes) {
    case VALUE_BOOLEAN:
        return "BOOLEAN";
    case VALUE_NUMBER:
        if (guess->digits + guess->scale > DECIMAL_DIGITS)
            return NULL;
        return guess->scale > 0                 ? "DECIMAL"
               : guess->digits <= BIGINT_DIGITS ? "BIGINT"
                                                : "LARGEINT";
    case VALUE_FLOAT:
    case VALUE_FLOAT | VALUE_NUMBER:
        return guess->digits <= DOUBLE_DIGITS ? "DOUBLE" : NULL;
    case VALUE_DATE:
        return "DATE";
    case VALUE_DATETIME:
    case VALUE_DATETIME | VALUE_DATE:
        return guess->scale > 0 ? "DATETIME(6)" : "DATETIME";
    case VALUE_DOCUMENT:
        return "JSON";
    default:
        return NULL;
    }
}

bool type_guess_is_text(const struct type_guess *guess)
{
    return type_name_of(guess) == NULL;
}

void type_guess_print(const struct type_guess *guess, bool is_key, struct buf *out)
{
    const char *name = type_name_of(guess);
    const size_t spare_digits = 3; /* for the values of later files */

    if (is_key && (name == NULL || (guess->classes & (VALUE_FLOAT | VALUE_DOCUMENT))))
        buf_printf(out, "VARCHAR(%d)", VARCHAR_LENGTH_MAX);
    else if (name != NULL && strcmp(name, "DECIMAL") == 0)
        buf_printf(out, "DECIMAL(%d,%zu)",
                   guess->digits + guess->scale + spare_digits <= BIGINT_DIGITS ? BIGINT_DIGITS
                                                                                : DECIMAL_DIGITS,
                   guess->scale);
    else
        buf_append_str(out, name != NULL ? name : "STRING");
}
