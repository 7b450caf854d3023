/* SPDX-License-Identifier: Apache-2.0 */
/* Finds, decodes and evaluates time zones. */
#include "common/types/time_zone.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/bundle.h"
#include "common/base/calendar.h"
#include "common/base/endian.h"
#include "common/base/err.h"
#include "common/base/search.h"

enum {
    HOUR = 3600,
    ZONE_NAME_MAX = 64,
    FILE_BYTES_MAX = 16 * 1024, /* the largest file in tzdata has 4 KiB */
    FOOTER_BYTES_MAX = 128,
    TYPE_RECORD_BYTES = 6
};

/* ---- POSIX TZ strings, such as "CET-1CEST,M3.5.0,M10.5.0/3" ---- */

static bool skip_char(const char **p, char c)
{
    if (**p != c)
        return false;
    (*p)++;
    return true;
}

static bool parse_number(const char **p, int32_t min, int32_t max, int32_t *value)
{
    const char *begin = *p;

    for (*value = 0; isdigit((unsigned char)**p) && *value <= max; (*p)++)
        *value = *value * 10 + (**p - '0');
    return *p > begin && *value >= min && *value <= max;
}

/* [+-]h[:mm[:ss]] */
static bool parse_duration(const char **p, int32_t *seconds)
{
    bool negative = !skip_char(p, '+') && skip_char(p, '-');
    int32_t h, m = 0, s = 0;

    if (!parse_number(p, 0, 167, &h) || (skip_char(p, ':') && !parse_number(p, 0, 59, &m)) ||
        (skip_char(p, ':') && !parse_number(p, 0, 59, &s)))
        return false;
    *seconds = (h * HOUR + m * 60 + s) * (negative ? -1 : 1);
    return true;
}

static bool skip_abbreviation(const char **p)
{
    const char *begin = *p;

    if (skip_char(p, '<')) {
        *p += strcspn(*p, ">");
        return skip_char(p, '>');
    }
    while (isalpha((unsigned char)**p))
        (*p)++;
    return *p > begin;
}

/* POSIX also has day-of-year rules. No zone uses them, and a file that does is rejected. */
static bool parse_rule(const char **p, struct time_zone_rule *rule)
{
    rule->time = 2 * HOUR;
    return skip_char(p, ',') && skip_char(p, 'M') && parse_number(p, 1, 12, &rule->month) &&
           skip_char(p, '.') && parse_number(p, 1, 5, &rule->week) && skip_char(p, '.') &&
           parse_number(p, 0, 6, &rule->weekday) &&
           (!skip_char(p, '/') || parse_duration(p, &rule->time));
}

/* The footer is a TZ string between two newlines. If it is empty, the last offset stays. */
static bool parse_footer(struct slice footer, struct time_zone *zone)
{
    char text[FOOTER_BYTES_MAX] = "";
    const char *p = text;
    int32_t west;

    if (footer.len == 0 || footer.len >= sizeof text)
        return false;
    memcpy(text, footer.data, footer.len);
    if (strcmp(text, "\n\n") == 0)
        return true;
    if (!skip_char(&p, '\n') || !skip_abbreviation(&p) || !parse_duration(&p, &west))
        return false;
    zone->offset = -west;
    if (*p == '\n')
        return true;
    west -= HOUR;
    if (!skip_abbreviation(&p) || (*p != ',' && !parse_duration(&p, &west)))
        return false;
    zone->has_dst = true;
    zone->dst_offset = -west;
    return parse_rule(&p, &zone->dst_start) && parse_rule(&p, &zone->dst_end) && *p == '\n';
}

/* ---- TZif files ---- */

struct tzif_block {
    struct slice times, type_indexes, types;
};

/* Reads a header and its data block. Files that count leap seconds do not use Unix time. */
static bool read_block(struct cursor *in, size_t time_bytes, struct tzif_block *block)
{
    struct slice magic = cursor_bytes(in, 4);
    cursor_bytes(in, 16); /* version, reserved */
    size_t ut_flags = cursor_u32be(in);
    size_t std_flags = cursor_u32be(in);
    size_t leap_seconds = cursor_u32be(in);
    size_t times = cursor_u32be(in);
    size_t types = cursor_u32be(in);
    size_t chars = cursor_u32be(in);

    block->times = cursor_bytes(in, times * time_bytes);
    block->type_indexes = cursor_bytes(in, times);
    block->types = cursor_bytes(in, types * TYPE_RECORD_BYTES);
    cursor_bytes(in, chars + std_flags + ut_flags);
    return in->err == 0 && slice_equal_str(magic, "TZif") && leap_seconds == 0;
}

static bool read_offset(const struct tzif_block *block, size_t type, int32_t *offset)
{
    if (type >= block->types.len / TYPE_RECORD_BYTES)
        return false;
    *offset = (int32_t)load_u32be(block->types.data + type * TYPE_RECORD_BYTES);
    return *offset > -SECONDS_PER_DAY && *offset < SECONDS_PER_DAY;
}

int time_zone_decode(struct slice file, struct time_zone *zone)
{
    struct cursor in;
    struct tzif_block legacy, block;

    *zone = (struct time_zone){0};
    cursor_init(&in, file.data, file.len);
    if (!read_block(&in, 4, &legacy) || !read_block(&in, 8, &block))
        return TG_CORRUPT;
    zone->periods = calloc(block.type_indexes.len + 1, sizeof *zone->periods);
    if (zone->periods == NULL)
        return TG_NOMEM;
    zone->period_count = (uint32_t)block.type_indexes.len;
    bool ok = read_offset(&block, 0, &zone->offset);
    for (size_t i = 0; ok && i < zone->period_count; i++) {
        int64_t end = (int64_t)load_u64be(block.times.data + 8 * i);

        zone->periods[i] = (struct time_zone_period){end, zone->offset};
        ok = (i == 0 || zone->periods[i - 1].end < end) &&
             read_offset(&block, block.type_indexes.data[i], &zone->offset);
    }
    if (ok && parse_footer(cursor_bytes(&in, cursor_left(&in)), zone))
        return 0;
    time_zone_close(zone);
    return TG_CORRUPT;
}

void time_zone_close(struct time_zone *zone)
{
    free(zone->periods);
    *zone = (struct time_zone){0};
}

/* ---- names ---- */

/* "+8:00", "-05:30", "+0800", "+08". */
static bool parse_fixed_offset(const char *text, int32_t *offset)
{
    const char *p = text + 1;
    int32_t hours, minutes = 0;

    if (!parse_number(&p, 0, 1400, &hours) || p - text > 5)
        return false;
    if (p - text > 3) {
        minutes = hours % 100;
        hours /= 100;
    } else if (skip_char(&p, ':') && (strlen(p) != 2 || !parse_number(&p, 0, 59, &minutes))) {
        return false;
    }
    *offset = (hours * HOUR + minutes * 60) * (*text == '-' ? -1 : 1);
    return *p == 0 && minutes < 60 && *offset >= -12 * HOUR && *offset <= 14 * HOUR;
}

/* Names come from clients. Without dots they cannot leave the directory, and "localtime" would
 * make the result depend on which node runs the load. */
static bool is_zone_name(const char *name)
{
    for (const char *p = name; *p != 0; p++)
        if (!isalnum((unsigned char)*p) && strchr("/_+-", *p) == NULL)
            return false;
    return isalpha((unsigned char)*name) && strlen(name) <= ZONE_NAME_MAX &&
           strcasestr(name, "localtime") == NULL && strcasestr(name, "posixrules") == NULL;
}

/* Respells each path component after the first `known` bytes as its directory lists it. */
static void correct_case(char *path, size_t known)
{
    for (char *slash = path + known; slash != NULL; slash = strchr(slash + 1, '/')) {
        size_t len = strcspn(slash + 1, "/");

        *slash = 0;
        DIR *dir = opendir(path);
        *slash = '/';
        if (dir == NULL)
            return;
        for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir))
            if (strlen(entry->d_name) == len && strncasecmp(entry->d_name, slash + 1, len) == 0)
                memcpy(slash + 1, entry->d_name, len);
        closedir(dir);
    }
}

static int read_zone(const char *dir, const char *name, struct time_zone *zone)
{
    char path[PATH_MAX + 1 + ZONE_NAME_MAX];
    uint8_t bytes[FILE_BYTES_MAX];

    snprintf(path, sizeof path, "%s/%.*s", dir, ZONE_NAME_MAX, name);
    if (access(path, F_OK) != 0)
        correct_case(path, strlen(dir));
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return errno == ENOENT || errno == ENOTDIR ? TG_NOT_FOUND : TG_IO;
    size_t len = fread(bytes, 1, sizeof bytes, file);
    fclose(file);
    return time_zone_decode(slice_of(bytes, len), zone);
}

static int open_zone(const char *name, struct time_zone *zone)
{
    bool from_utc = strncasecmp(name, "UTC", 3) == 0 || strncasecmp(name, "GMT", 3) == 0;
    const char *offset = from_utc ? name + 3 : name;

    *zone = (struct time_zone){0};
    if ((from_utc && *offset == 0) || strcasecmp(name, "Z") == 0)
        return 0;
    if (*offset == '+' || *offset == '-')
        return parse_fixed_offset(offset, &zone->offset) ? 0 : TG_NOT_FOUND;
    if (strcasecmp(name, "CST") == 0) /* China Standard Time, as in Doris */
        name = "Asia/Shanghai";
    if (!is_zone_name(name))
        return TG_NOT_FOUND;
    int err = read_zone(TIME_ZONE_DIR, name, zone);
    if (err == TG_NOT_FOUND && bundle_zone_dir() != NULL)
        err = read_zone(bundle_zone_dir(), name, zone);
    return err;
}

int time_zone_open(const char *name, struct time_zone *zone)
{
    int err = open_zone(name, zone);

    if (err == 0)
        memcpy(zone->name, name, strnlen(name, sizeof zone->name - 1));
    return err;
}

int time_zone_open_recorded(const char *name, struct time_zone *zone, struct tg_errmsg *msg)
{
    int err = time_zone_open(name[0] != 0 ? name : TIME_ZONE_LEGACY, zone);

    if (err == 0)
        return 0;
    return tg_fail(msg, err == TG_NOMEM ? err : TG_IO,
                   "could not read time zone '%.64s' from " TIME_ZONE_DIR
                   ": %s; install the same tzdata on all nodes",
                   name, tg_strerror(err));
}

/* ---- lookup ---- */

/* When a rule fires in a year, given the offset in effect until then. */
static int64_t rule_instant(const struct time_zone_rule *rule, int64_t year, int32_t offset)
{
    enum { EPOCH_WEEKDAY = 4 };
    int64_t first = calendar_days(year, (uint32_t)rule->month, 1);
    int64_t day =
        first + ((rule->weekday - EPOCH_WEEKDAY - first) % 7 + 7) % 7 + 7 * (rule->week - 1);

    if (day >= calendar_days(year, (uint32_t)rule->month + 1, 1))
        day -= 7;
    return day * SECONDS_PER_DAY + rule->time - offset;
}

static bool is_dst(const struct time_zone *zone, int64_t instant)
{
    int64_t year =
        calendar_date_of(calendar_floor_div(instant + zone->offset, SECONDS_PER_DAY)).year;
    int64_t start = rule_instant(&zone->dst_start, year, zone->offset);
    int64_t end = rule_instant(&zone->dst_end, year, zone->dst_offset);

    /* In the southern hemisphere daylight saving time spans the turn of the year. */
    return start < end ? instant >= start && instant < end : instant >= start || instant < end;
}

int32_t time_zone_offset(const struct time_zone *zone, int64_t instant)
{
    if (zone == NULL)
        return 0;
    uint32_t at;

    BINARY_SEARCH(at, zone->period_count, zone->periods[at].end <= instant);
    if (at < zone->period_count)
        return zone->periods[at].offset;
    return zone->has_dst && is_dst(zone, instant) ? zone->dst_offset : zone->offset;
}

int64_t time_zone_earliest_local(const struct time_zone *zone, int64_t instant)
{
    const int32_t now = time_zone_offset(zone, instant);
    int64_t before = instant, after = instant + SECONDS_PER_DAY;
    const int32_t later = time_zone_offset(zone, after);

    if (later >= now)
        return instant + now;
    while (after - before > 1) {
        const int64_t middle = before + (after - before) / 2;

        *(time_zone_offset(zone, middle) == now ? &before : &after) = middle;
    }
    return instant + now < after + later ? instant + now : after + later;
}

bool time_zone_repeats(const struct time_zone *zone, int64_t instant)
{
    int32_t before = time_zone_offset(zone, instant - SECONDS_PER_DAY);
    int32_t set_back = before - time_zone_offset(zone, instant);

    return set_back > 0 && time_zone_offset(zone, instant - set_back) == before;
}

int32_t time_zone_local_offset(const struct time_zone *zone, int64_t local)
{
    const int32_t before = time_zone_offset(zone, local - SECONDS_PER_DAY);
    const int32_t after = time_zone_offset(zone, local - before);

    return time_zone_offset(zone, local - after) == after ? after : before;
}

void time_zone_to_instants(const struct time_zone *zone, int64_t *us, size_t count)
{
    const int64_t second_us = 1000000;

    if (time_zone_is_fixed(zone)) {
        const int64_t offset_us = time_zone_offset(zone, 0) * second_us;

        for (size_t i = 0; i < count; i++)
            us[i] -= offset_us;
        return;
    }
    for (size_t i = 0; i < count; i++)
        us[i] -= time_zone_local_offset(zone, calendar_floor_div(us[i], second_us)) * second_us;
}

/* Whether `b` has the offsets of `a` on both sides of each past transition of `a` after `since`. */
static bool agrees_at_transitions(const struct time_zone *a, const struct time_zone *b,
                                  int64_t since)
{
    for (uint32_t i = 0; i < a->period_count; i++) {
        const int64_t end = a->periods[i].end;

        if (end <= since)
            continue;
        if (time_zone_offset(b, end - 1) != a->periods[i].offset ||
            time_zone_offset(b, end) != time_zone_offset(a, end))
            return false;
    }
    return true;
}

bool time_zone_same_offsets(const struct time_zone *a, const struct time_zone *b, int64_t since)
{
    const bool have_same_rules =
        a->offset == b->offset && a->has_dst == b->has_dst &&
        (!a->has_dst || (a->dst_offset == b->dst_offset &&
                         memcmp(&a->dst_start, &b->dst_start, sizeof a->dst_start) == 0 &&
                         memcmp(&a->dst_end, &b->dst_end, sizeof a->dst_end) == 0));

    return have_same_rules && agrees_at_transitions(a, b, since) &&
           agrees_at_transitions(b, a, since);
}

bool time_zone_equal(const struct time_zone *a, const struct time_zone *b)
{
    const bool are_fixed = a->period_count + b->period_count == 0 && !a->has_dst && !b->has_dst;

    return are_fixed ? a->offset == b->offset : strcasecmp(a->name, b->name) == 0;
}
