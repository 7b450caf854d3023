/* SPDX-License-Identifier: Apache-2.0 */
/* The properties of a row TTL, and the time before which rows have expired. */
#include "common/catalog/row_ttl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/calendar.h"
#include "common/types/time_zone.h"

RECORD_DEFINE(row_ttl_change, ROW_TTL_CHANGE_FIELDS, );

static bool parse_offset(const char *text, int32_t *offset)
{
    struct time_zone zone;

    if ((text[0] != '+' && text[0] != '-' && strcasecmp(text, "UTC") != 0) ||
        time_zone_open(text, &zone) != 0)
        return false;
    *offset = zone.offset;
    time_zone_close(&zone);
    return true;
}

static void print_offset(int32_t offset, char text[NAME_BYTES])
{
    const int minutes = offset / (offset < 0 ? -60 : 60);

    snprintf(text, NAME_BYTES, "%c%02d:%02d", offset < 0 ? '-' : '+', minutes / 60, minutes % 60);
}

static bool parse_zone(const char *text, struct row_ttl_change *change)
{
    struct time_zone zone;

    change->has_offset = parse_offset(text, &change->offset);
    if (change->has_offset)
        return true;
    if (strlen(text) >= TIME_ZONE_RECORDED_BYTES || time_zone_open(text, &zone) != 0)
        return false;
    time_zone_close(&zone);
    memcpy(change->zone, text, strlen(text) + 1);
    return true;
}

static bool has_prefix(const char *name)
{
    return strncasecmp(name, ROW_TTL_PREFIX, strlen(ROW_TTL_PREFIX)) == 0;
}

bool row_ttl_is_property(const char *name)
{
    return has_prefix(name) || strcasecmp(name, TABLE_ZONE_PROPERTY) == 0;
}

int row_ttl_parse(struct row_ttl_change *change, const char *name, const char *value,
                  struct tg_errmsg *msg)
{
    const char *key = has_prefix(name) ? name + strlen(ROW_TTL_PREFIX) : name;
    size_t len = strlen(value);

    if (strcasecmp(key, "column") == 0) {
        if (len == 0 || len >= sizeof change->column)
            return tg_fail(msg, TG_INVALID, "%s must be the name of a column", name);
        memcpy(change->column, value, len + 1);
    } else if (strcasecmp(key, "seconds") == 0) {
        uint64_t seconds = strtoull(value, NULL, 10);

        if (len == 0 || strspn(value, "0123456789") != len || seconds > UINT32_MAX)
            return tg_fail(msg, TG_INVALID, "%s must be a number up to %u", name, UINT32_MAX);
        change->has_seconds = true;
        change->seconds = (uint32_t)seconds;
    } else if (strcasecmp(key, TABLE_ZONE_PROPERTY) == 0) {
        if (!parse_zone(value, change))
            return tg_fail(msg, TG_INVALID,
                           "%s must be a zone such as UTC, +02:00 or Europe/Berlin", name);
    } else {
        return tg_fail(msg, TG_INVALID, "unknown property '%s'; a row TTL has column and seconds",
                       name);
    }
    return 0;
}

bool row_ttl_gives_zone(const struct row_ttl_change *change)
{
    return change->has_offset || change->zone[0] != '\0';
}

bool row_ttl_gives_only_zone(const struct row_ttl_change *change)
{
    return row_ttl_gives_zone(change) && change->column[0] == '\0' && !change->has_seconds;
}

bool row_ttl_is_given(const struct row_ttl_change *change)
{
    return change->column[0] != '\0' || change->has_seconds || row_ttl_gives_zone(change);
}

int row_ttl_apply(const struct row_ttl_change *change, struct schema *schema, struct tg_errmsg *msg)
{
    struct row_ttl *ttl = &schema->ttl;
    int at = schema_find(schema, change->column, strlen(change->column));

    if (change->column[0] != '\0' && at < 0)
        return tg_fail(msg, TG_INVALID, "unknown row_ttl.column '%s'", change->column);
    if (change->has_seconds ? change->seconds == 0
                            : ttl->seconds == 0 && change->column[0] == '\0') {
        ttl->column = ttl->seconds = 0;
        ttl->offset = 0;
        return 0;
    }
    if (change->has_offset)
        ttl->offset = change->offset;
    else if (ttl->seconds == 0)
        parse_offset(TIME_ZONE_LEGACY, &ttl->offset);
    if (change->has_seconds)
        ttl->seconds = change->seconds;
    if (at >= 0)
        ttl->column = schema->columns[at].id;
    if (ttl->seconds == 0 || ttl->column == 0)
        return tg_fail(msg, TG_INVALID, "a row TTL needs both row_ttl.column and row_ttl.seconds");
    if (row_ttl_column(schema) == NULL)
        return tg_fail(msg, TG_INVALID,
                       "row_ttl.column must be a DATE or DATETIME column of the table; "
                       "to remove the TTL, set row_ttl.seconds to 0");
    return 0;
}

/* An offset has one spelling, so that a printed definition reads back as the same. */
void row_ttl_record_zone(const struct row_ttl_change *change, const char *zone, struct row_ttl *ttl)
{
    int32_t offset = change->offset;

    if (change->zone[0] != '\0')
        zone = change->zone;
    else if (zone[0] == '\0')
        zone = TIME_ZONE_LEGACY;
    if (change->has_offset || parse_offset(zone, &offset))
        print_offset(offset, ttl->zone);
    else
        snprintf(ttl->zone, sizeof ttl->zone, "%s", zone);
    ttl->offset = 0;
}

void row_ttl_zone(const struct row_ttl *ttl, char zone[NAME_BYTES])
{
    if (ttl->zone[0] == '\0' && ttl->seconds > 0)
        print_offset(ttl->offset, zone);
    else
        memcpy(zone, ttl->zone, NAME_BYTES);
}

const struct schema_column *row_ttl_column(const struct schema *schema)
{
    int at = schema->ttl.seconds > 0 ? schema_find_id(schema, schema->ttl.column) : -1;

    if (at < 0)
        return NULL;
    const struct schema_column *column = &schema->columns[at];
    return column->type.kind == TYPE_DATE || column->type.kind == TYPE_DATETIME ? column : NULL;
}

bool row_ttl_sequence_defaults_to_now(const struct schema *schema)
{
    const int at = schema->has_sequence ? schema_find_sequence(schema) : -1;

    return at >= 0 && schema->columns[at].default_kind == DEFAULT_NOW;
}

/* Of a local time that occurs twice, the later instant counts, so that no row expires early. */
static int local_cutoff(const struct row_ttl *ttl, uint64_t time_us, int64_t *local_us,
                        struct tg_errmsg *msg)
{
    const int64_t us = (int64_t)(time_us - ttl->seconds * UINT64_C(1000000));
    const int64_t second = calendar_floor_div(us, 1000000);
    struct time_zone zone = {.offset = ttl->offset};
    int err = ttl->zone[0] != '\0' ? time_zone_open_recorded(ttl->zone, &zone, msg) : 0;

    if (err != 0)
        return err;
    const int64_t local = time_zone_earliest_local(&zone, second);
    const bool stands_still = time_zone_earliest_local(&zone, second + 1) == local;
    *local_us = local * 1000000 + (stands_still ? -1 : us - second * 1000000);
    time_zone_close(&zone);
    return 0;
}

int row_ttl_bound(const struct schema *schema, uint64_t time_us, char text[TYPE_TEXT_MAX],
                  struct tg_errmsg *msg)
{
    const struct schema_column *column = row_ttl_column(schema);
    union type_value value;
    int64_t expired_us = 0;

    text[0] = '\0';
    if (time_us == ROW_TTL_TIME_UNKNOWN)
        return tg_fail(
            msg, TG_REFUSED,
            "could not apply the row TTL on column %s: the coordinators' clock was wrong, "
            "so it is unknown which rows have expired; see \"The clock was wrong\" in "
            "docs/operate/runbook.md",
            column->name);
    int err = local_cutoff(&schema->ttl, time_us, &expired_us, msg);
    if (err == 0 && type_from_instant(column->type, expired_us, NULL, &value))
        type_print(column->type, &value, text);
    return err;
}
