/* SPDX-License-Identifier: Apache-2.0 */
/* RFC 3339 timestamps, independent of the locale, time zone files and the size of time_t. */
#include "common/base/time_text.h"

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

#include "common/base/calendar.h"

enum { US_PER_SECOND = 1000000, FRACTION_DIGITS = 6 };

/* Timestamps in the Raft log have 52 bits, which lasts until 2112. */
#define US_MAX (UINT64_MAX >> 12)

static int64_t days_in_month(int64_t year, int64_t month)
{
    static const int64_t days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    bool leap = (year % 4 == 0 && year % 100 != 0) || year % 400 == 0;
    return days[month - 1] + (month == 2 && leap);
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Consumes exactly n digits and returns their value, or -1. */
static int64_t take_digits(const char **text, int n)
{
    int64_t value = 0;
    for (int i = 0; i < n; i++) {
        if (!is_digit((*text)[i]))
            return -1;
        value = value * 10 + ((*text)[i] - '0');
    }
    *text += n;
    return value;
}

static bool take_char(const char **text, const char *any_of)
{
    if (**text == '\0' || strchr(any_of, **text) == NULL)
        return false;
    (*text)++;
    return true;
}

static int parse_number(const char *text, uint64_t *us, struct tg_errmsg *msg)
{
    uint64_t value = 0;
    for (const char *at = text; *at != '\0'; at++) {
        if (value > US_MAX / 10)
            return tg_fail(msg, TG_INVALID, "time '%.64s' is too large", text);
        value = value * 10 + (uint64_t)(*at - '0');
    }
    if (value > US_MAX)
        return tg_fail(msg, TG_INVALID, "time '%.64s' is too large", text);
    *us = value;
    return 0;
}

/* Parses Z, +01:00, +0100 or +01 into seconds. A space counts as '+', because that is what an
 * unescaped '+' in a query string decodes to. */
static int parse_offset(const char **at, const char *text, int64_t *offset, struct tg_errmsg *msg)
{
    *offset = 0;
    if (**at == '\0')
        return tg_fail(msg, TG_INVALID,
                       "time '%.64s' has no offset; append Z or an offset such as +01:00", text);
    if (take_char(at, "Zz"))
        return 0;
    bool west = **at == '-';
    if (!take_char(at, "+- "))
        return tg_fail(msg, TG_INVALID, "time '%.64s' is not RFC 3339", text);
    int64_t hours = take_digits(at, 2);
    bool more = take_char(at, ":") || **at != '\0';
    int64_t minutes = more ? take_digits(at, 2) : 0;
    if (hours < 0 || hours > 23 || minutes < 0 || minutes > 59)
        return tg_fail(msg, TG_INVALID,
                       "time '%.64s' has a bad offset; expected a form such as +01:00", text);
    *offset = (hours * 60 + minutes) * (west ? -60 : 60);
    return 0;
}

struct local_time {
    int64_t year, month, day, hour, minute, second, us;
};

static bool take_field(const char **at, const char *before, int digits, int64_t *value)
{
    if (before != NULL && !take_char(at, before))
        return false;
    *value = take_digits(at, digits);
    return *value >= 0;
}

/* Parses fractional seconds, truncating to microseconds. */
static bool take_fraction(const char **at, int64_t *us)
{
    int64_t unit = US_PER_SECOND / 10;
    if (!is_digit(**at))
        return false;
    for (; is_digit(**at); (*at)++, unit /= 10)
        *us += unit * (**at - '0');
    return true;
}

static int parse_local(const char **at, const char *text, struct local_time *local,
                       struct tg_errmsg *msg)
{
    bool date = take_field(at, NULL, 4, &local->year) && take_field(at, "-", 2, &local->month) &&
                take_field(at, "-", 2, &local->day);
    if (date && **at == '\0')
        return tg_fail(msg, TG_INVALID,
                       "time '%.64s' is only a date; expected a form such as 2026-01-31T00:00:00Z",
                       text);
    bool minutes =
        date && take_field(at, "Tt ", 2, &local->hour) && take_field(at, ":", 2, &local->minute);
    bool seconds = minutes && **at == ':';
    if (!minutes || (seconds && !take_field(at, ":", 2, &local->second)))
        return tg_fail(
            msg, TG_INVALID,
            "time '%.64s' is neither RFC 3339 (2026-01-31T12:00:00.123456Z) nor a number "
            "of microseconds",
            text);
    if (seconds && take_char(at, ".,") && !take_fraction(at, &local->us))
        return tg_fail(msg, TG_INVALID, "time '%.64s' has no digits after the point", text);
    return 0;
}

int time_text_parse(const char *text, uint64_t *us, struct tg_errmsg *msg)
{
    size_t digits = strspn(text, "0123456789");
    if (digits > 0 && text[digits] == '\0')
        return parse_number(text, us, msg);

    const char *at = text;
    struct local_time local = {0};
    int64_t offset = 0;
    int err = parse_local(&at, text, &local, msg);
    if (err == 0)
        err = parse_offset(&at, text, &offset, msg);
    if (err != 0)
        return err;
    if (*at != '\0')
        return tg_fail(msg, TG_INVALID, "time '%.64s' has trailing characters", text);
    if (local.month < 1 || local.month > 12 || local.day < 1 ||
        local.day > days_in_month(local.year, local.month) || local.hour > 23 ||
        local.minute > 59 || local.second > 59)
        return tg_fail(msg, TG_INVALID, "time '%.64s' has a field out of range", text);

    int64_t seconds =
        calendar_days(local.year, (uint32_t)local.month, (uint32_t)local.day) * SECONDS_PER_DAY +
        local.hour * 3600 + local.minute * 60 + local.second - offset;
    if (seconds < 0)
        return tg_fail(msg, TG_INVALID, "time '%.64s' is before 1970", text);
    uint64_t value = (uint64_t)seconds * US_PER_SECOND + (uint64_t)local.us;
    if (value > US_MAX)
        return tg_fail(msg, TG_INVALID, "time '%.64s' is too large", text);
    *us = value;
    return 0;
}

static char *put_digits(char *out, int64_t value, int n)
{
    for (int i = n - 1; i >= 0; i--) {
        out[i] = (char)('0' + value % 10);
        value /= 10;
    }
    return out + n;
}

void time_text_print(uint64_t us, char out[TIME_TEXT_SIZE])
{
    int64_t seconds = (int64_t)(us / US_PER_SECOND);
    struct calendar_date date = calendar_date_of(seconds / SECONDS_PER_DAY);
    int64_t in_day = seconds % SECONDS_PER_DAY;
    char *at = put_digits(out, date.year, 4); /* longer years keep their last four digits */
    *at++ = '-';
    at = put_digits(at, date.month, 2);
    *at++ = '-';
    at = put_digits(at, date.day, 2);
    *at++ = 'T';
    at = put_digits(at, in_day / 3600, 2);
    *at++ = ':';
    at = put_digits(at, in_day / 60 % 60, 2);
    *at++ = ':';
    at = put_digits(at, in_day % 60, 2);
    *at++ = '.';
    at = put_digits(at, (int64_t)(us % US_PER_SECOND), FRACTION_DIGITS);
    *at++ = 'Z';
    *at = '\0';
}
