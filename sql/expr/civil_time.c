/* SPDX-License-Identifier: Apache-2.0 */
/* Calendar fields, date_format and str_to_date. */
#include "sql/expr/civil_time.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "common/base/calendar.h"
#include "common/types/types.h"

static const char *const MONTHS[] = {"January",  "February", "March",  "April",     "May",
                                     "June",     "July",     "August", "September", "October",
                                     "November", "December", NULL};
static const char *const DAYS[] = {"Monday", "Tuesday",  "Wednesday", "Thursday",
                                   "Friday", "Saturday", "Sunday",    NULL};
static const char *const HALVES[] = {"AM", "PM", NULL};

/* The digits that each numeric specifier is padded to. */
static const uint8_t WIDTHS[256] = {
    ['c'] = 1, ['e'] = 1, ['k'] = 1, ['l'] = 1, ['w'] = 1, ['D'] = 1, ['d'] = 2, ['H'] = 2,
    ['h'] = 2, ['I'] = 2, ['i'] = 2, ['m'] = 2, ['S'] = 2, ['s'] = 2, ['U'] = 2, ['u'] = 2,
    ['V'] = 2, ['v'] = 2, ['y'] = 2, ['j'] = 3, ['Y'] = 4, ['X'] = 4, ['x'] = 4, ['f'] = 6};

static int64_t days_of(int64_t time)
{
    uint32_t date = type_datetime_date(time);

    return calendar_days(date >> 9, date >> 5 & 15, date & 31);
}

int64_t civil_to_us(int64_t time)
{
    return days_of(time) * US_PER_DAY + (int64_t)type_datetime_us(time);
}

bool civil_from_us(__int128 us, int64_t *time)
{
    if (us < calendar_days(0, 1, 1) * US_PER_DAY || us >= calendar_days(10000, 1, 1) * US_PER_DAY)
        return false;
    int64_t days = calendar_floor_div((int64_t)us, US_PER_DAY);
    struct calendar_date date = calendar_date_of(days);
    *time = type_pack_datetime(type_pack_date((uint32_t)date.year, date.month, date.day),
                               (uint64_t)(us - days * US_PER_DAY));
    return true;
}

uint32_t civil_month_days(int64_t year, uint32_t month)
{
    return (uint32_t)(calendar_days(year, month + 1, 1) - calendar_days(year, month, 1));
}

/* A week belongs to the year of its first day, or of its fourth. */
int64_t civil_week(int64_t time, int mode, int64_t *year)
{
    const bool from_monday = (mode & 1) != 0, by_fourth = from_monday != ((mode & 4) != 0);
    const int64_t day =
        days_of(time) - civil_field(time, from_monday ? 'W' : 'w') + (by_fourth ? 3 : 0);

    *year = (mode & 2) != 0 ? calendar_date_of(day).year : civil_field(time, 'Y');
    return calendar_floor_div(day - calendar_days(*year, 1, 1), 7) + 1;
}

static int64_t week_field(int64_t time, int letter)
{
    int64_t year;
    const int64_t week =
        civil_week(time, (isupper(letter) ? 0 : 1) | (tolower(letter) == 'u' ? 0 : 2), &year);

    return tolower(letter) == 'x' ? year : week;
}

int64_t civil_field(int64_t time, int letter)
{
    const int64_t date = type_datetime_date(time), us = (int64_t)type_datetime_us(time);

    switch (letter) {
    case 'Y':
        return date >> 9;
    case 'y':
        return (date >> 9) % 100;
    case 'Q':
        return ((date >> 5 & 15) + 2) / 3;
    case 'm':
    case 'c':
        return date >> 5 & 15;
    case 'd':
    case 'e':
    case 'D':
        return date & 31;
    case 'j':
        return days_of(time) - calendar_days(date >> 9, 1, 1) + 1;
    case 'W':
        return (days_of(time) % 7 + 10) % 7;
    case 'w':
    case 'a':
        return (days_of(time) % 7 + 11) % 7 + (letter == 'a');
    case 'H':
    case 'k':
        return us / US_PER_HOUR;
    case 'h':
    case 'I':
    case 'l':
        return (us / US_PER_HOUR + 11) % 12 + 1;
    case 'i':
        return us / US_PER_MINUTE % 60;
    case 's':
    case 'S':
        return us / US_PER_SECOND % 60;
    case 'f':
        return us % US_PER_SECOND;
    default:
        return week_field(time, letter);
    }
}

struct slice civil_format(struct slice format)
{
    static const char *const JAVA[][2] = {
        {"yyyyMMdd", "%Y%m%d"}, {"yyyy-MM-dd", "%Y-%m-%d"}, {"yyyy-MM-dd HH:mm:ss", "%Y-%m-%d %T"}};

    for (size_t i = 0; i < sizeof JAVA / sizeof JAVA[0]; i++)
        if (slice_equal_str(format, JAVA[i][0]))
            return slice_str(JAVA[i][1]);
    return format;
}

int civil_format_find(struct slice format, const char *letters)
{
    for (size_t i = 0; i + 1 < format.len; i++)
        if (format.data[i] == '%' && strchr(letters, format.data[++i]) != NULL)
            return format.data[i];
    return 0;
}

static struct slice clock_format(uint8_t letter)
{
    return slice_str(letter == 'T' ? "%H:%i:%s" : "%h:%i:%s %p");
}

static void print_field(int64_t time, uint8_t letter, struct buf *out)
{
    static const char *const ORDINALS[] = {"th", "st", "nd", "rd"};

    if (WIDTHS[letter] > 0) {
        const int64_t value = civil_field(time, letter);
        char digits[20];
        size_t len = 0;

        for (int64_t rest = value < 0 ? 0 : value;
             (rest > 0 || len < WIDTHS[letter]) && len < sizeof digits; rest /= 10)
            digits[sizeof digits - ++len] = (char)('0' + rest % 10);
        buf_append(out, digits + sizeof digits - len, len);
        if (letter == 'D')
            buf_append_str(out, ORDINALS[value / 10 == 1 || value % 10 > 3 ? 0 : value % 10]);
    } else if (letter == 'M' || letter == 'b') {
        const char *name = MONTHS[(civil_field(time, 'm') + 11) % 12];
        buf_append(out, name, letter == 'b' ? 3 : strlen(name));
    } else if (letter == 'W' || letter == 'a') {
        const char *name = DAYS[civil_field(time, 'W')];
        buf_append(out, name, letter == 'a' ? 3 : strlen(name));
    } else if (letter == 'p') {
        buf_append_str(out, HALVES[civil_field(time, 'H') >= 12]);
    } else if (letter == 'T' || letter == 'r') {
        civil_print(time, clock_format(letter), out);
    } else {
        buf_append_u8(out, letter);
    }
}

void civil_print(int64_t time, struct slice format, struct buf *out)
{
    for (size_t i = 0; i < format.len; i++) {
        if (format.data[i] == '%' && i + 1 < format.len)
            print_field(time, format.data[++i], out);
        else
            buf_append_u8(out, format.data[i]);
    }
}

/* ---- Parsing ---- */

struct scanner {
    const uint8_t *at, *end;
    uint32_t year, month, day, hour, minute, second, us, half, weekday;
    bool has_year, twelve_hours, inexact;
};

/* Returns the number of digits read. */
static int scan_number(struct scanner *s, int max_digits, uint32_t *value)
{
    int digits = 0;

    for (*value = 0; digits < max_digits && s->at < s->end && isdigit(*s->at); digits++)
        *value = *value * 10 + (uint32_t)(*s->at++ - '0');
    return digits;
}

/* Sets *value to the position of the name, from 1. */
static bool scan_name(struct scanner *s, const char *const *names, bool abbreviated,
                      uint32_t *value)
{
    for (uint32_t i = 0; names[i] != NULL; i++) {
        size_t len = abbreviated ? 3 : strlen(names[i]);
        if (len <= (size_t)(s->end - s->at) &&
            strncasecmp((const char *)s->at, names[i], len) == 0) {
            s->at += len;
            *value = i + 1;
            return true;
        }
    }
    return false;
}

static bool scan(struct scanner *s, struct slice format);

static bool scan_field(struct scanner *s, uint8_t letter)
{
    int digits;

    switch (letter) {
    case 'Y':
    case 'y':
        digits = scan_number(s, WIDTHS[letter], &s->year);
        if (digits <= 2)
            s->year += s->year < 70 ? 2000 : 1900;
        s->has_year = true;
        return digits > 0;
    case 'm':
    case 'c':
        return scan_number(s, 2, &s->month) > 0;
    case 'M':
    case 'b':
        return scan_name(s, MONTHS, letter == 'b', &s->month);
    case 'W':
    case 'a':
        return scan_name(s, DAYS, letter == 'a', &s->weekday);
    case 'd':
    case 'e':
        return scan_number(s, 2, &s->day) > 0;
    case 'H':
    case 'k':
        return scan_number(s, 2, &s->hour) > 0;
    case 'h':
    case 'I':
    case 'l':
        s->twelve_hours = true;
        return scan_number(s, 2, &s->hour) > 0 && s->hour >= 1 && s->hour <= 12;
    case 'p':
        return scan_name(s, HALVES, false, &s->half);
    case 'i':
        return scan_number(s, 2, &s->minute) > 0;
    case 's':
    case 'S':
        return scan_number(s, 2, &s->second) > 0;
    case 'f':
        digits = scan_number(s, 6, &s->us);
        for (int i = digits; i < 6; i++)
            s->us *= 10;
        while (s->at < s->end && isdigit(*s->at))
            s->inexact |= *s->at++ != '0';
        return digits > 0;
    case 'T':
    case 'r':
        return scan(s, clock_format(letter));
    default:
        return *s->at++ == letter;
    }
}

static bool scan(struct scanner *s, struct slice format)
{
    for (size_t i = 0; i < format.len; i++) {
        while (s->at < s->end && isspace(*s->at))
            s->at++;
        if (s->at == s->end)
            break;
        if (format.data[i] == '%' && i + 1 < format.len) {
            if (!scan_field(s, format.data[++i]))
                return false;
        } else if (!isspace(format.data[i]) && *s->at++ != format.data[i]) {
            return false;
        }
    }
    return true;
}

bool civil_parse(struct slice text, struct slice format, int64_t *time, bool *inexact)
{
    struct scanner s = {.at = text.data, .end = text.data + text.len};

    if (!scan(&s, format) || !s.has_year || (s.half > 0 && !s.twelve_hours))
        return false;
    if (s.twelve_hours)
        s.hour = s.hour % 12 + (s.half == 2 ? 12 : 0);
    if (s.day == 0 && civil_format_find(format, "de") == 0) /* as in Doris, '%Y-%m' is the 1st */
        s.day = 1;
    if (s.month < 1 || s.month > 12 || s.day < 1 || s.day > civil_month_days(s.year, s.month) ||
        s.hour > 23 || s.minute > 59 || s.second > 59)
        return false;
    int64_t us = s.hour * US_PER_HOUR + s.minute * US_PER_MINUTE + s.second * US_PER_SECOND + s.us;
    *time = type_pack_datetime(type_pack_date(s.year, s.month, s.day), (uint64_t)us);
    while (s.at < s.end && isspace(*s.at))
        s.at++;
    *inexact = s.inexact || s.at < s.end;
    return true;
}
