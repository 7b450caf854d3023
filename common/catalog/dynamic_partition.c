/* SPDX-License-Identifier: Apache-2.0 */
/* Interprets dynamic_partition.* and compares the window with the partitions that exist. */
#include "common/catalog/dynamic_partition.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/calendar.h"
#include "common/catalog/period.h"
#include "common/types/time_zone.h"

/* Stored: append only. */
enum property {
    ENABLE,
    UNIT,
    ZONE,
    START,
    END,
    PREFIX,
    BUCKETS,
    HISTORY,
    HISTORY_COUNT,
    WEEK_START,
    MONTH_START
};

static const char *const names[DYNAMIC_PROPERTIES_MAX] = {[ENABLE] = "enable",
                                                          [UNIT] = "time_unit",
                                                          [ZONE] = "time_zone",
                                                          [START] = "start",
                                                          [END] = "end",
                                                          [PREFIX] = "prefix",
                                                          [BUCKETS] = "buckets",
                                                          [HISTORY] = "create_history_partition",
                                                          [HISTORY_COUNT] = "history_partition_num",
                                                          [WEEK_START] = "start_day_of_week",
                                                          [MONTH_START] = "start_day_of_month"};

static uint32_t position_of(const struct dynamic_properties *properties, unsigned id)
{
    uint32_t at = 0;
    while (at < properties->count && properties->list[at].id != id)
        at++;
    return at;
}

static bool ids_are_distinct(void *record)
{
    const struct dynamic_properties *properties = record;
    for (uint32_t i = 0; i < properties->count; i++)
        if (position_of(properties, properties->list[i].id) != i)
            return false;
    return true;
}

RECORD_DEFINE(dynamic_property, DYNAMIC_PROPERTY_FIELDS, );
RECORD_DEFINE(dynamic_properties, DYNAMIC_PROPERTIES_FIELDS, .validate = ids_are_distinct);

const char *dynamic_property_name(const struct dynamic_property *property)
{
    return names[property->id];
}

int dynamic_properties_set(struct dynamic_properties *properties, const char *name,
                           const char *value, struct tg_errmsg *msg)
{
    uint8_t id = 0;

    while (id < DYNAMIC_PROPERTIES_MAX && strcasecmp(name, names[id]) != 0)
        id++;
    if (id == DYNAMIC_PROPERTIES_MAX)
        return tg_fail(msg, TG_INVALID, "unknown property '" DYNAMIC_PREFIX "%s'", name);
    if (strlen(value) >= DYNAMIC_VALUE_BYTES)
        return tg_fail(msg, TG_INVALID, DYNAMIC_PREFIX "%s is longer than %d bytes", name,
                       DYNAMIC_VALUE_BYTES - 1);
    uint32_t at = position_of(properties, id);
    properties->count += at == properties->count;
    properties->list[at].id = id;
    snprintf(properties->list[at].value, DYNAMIC_VALUE_BYTES, "%s", value);
    return 0;
}

const char *dynamic_properties_zone(const struct dynamic_properties *properties)
{
    const uint32_t at = position_of(properties, ZONE);

    if (at < properties->count)
        return properties->list[at].value;
    return properties->count > 0 ? TIME_ZONE_LEGACY : "";
}

_Static_assert((int)TIME_ZONE_RECORDED_BYTES <= (int)DYNAMIC_VALUE_BYTES, "any recorded zone fits");

void dynamic_properties_record_zone(struct dynamic_properties *properties, const char *zone)
{
    if (properties->count > 0 && position_of(properties, ZONE) == properties->count)
        dynamic_properties_set(properties, names[ZONE], zone[0] != '\0' ? zone : TIME_ZONE_LEGACY,
                               NULL);
}

/* ---- The policy ---- */

/* Keeps the first error. */
struct reader {
    const struct dynamic_properties *properties;
    struct tg_errmsg *msg;
    int err;
};

static void require(struct reader *r, bool condition, enum property id, const char *what)
{
    if (!condition && r->err == 0)
        r->err = tg_fail(r->msg, TG_INVALID, DYNAMIC_PREFIX "%s must be %s", names[id], what);
}

static const char *read_text(const struct reader *r, enum property id, const char *fallback)
{
    uint32_t at = position_of(r->properties, id);
    return at < r->properties->count ? r->properties->list[at].value : fallback;
}

static bool read_bool(struct reader *r, enum property id, const char *fallback)
{
    const char *text = read_text(r, id, fallback);
    require(r, strcasecmp(text, "true") == 0 || strcasecmp(text, "false") == 0, id,
            "true or false");
    return strcasecmp(text, "true") == 0;
}

static int32_t read_int(struct reader *r, enum property id, int32_t min, int32_t max,
                        int32_t fallback)
{
    const char *text = read_text(r, id, NULL);
    char what[64];
    char *end;

    if (text == NULL)
        return fallback;
    long long value = strtoll(text, &end, 10);
    snprintf(what, sizeof what, "an integer from %d to %d", min, max);
    require(r, end != text && *end == '\0' && value >= min && value <= max, id, what);
    return r->err == 0 ? (int32_t)value : fallback;
}

static void read_window(struct reader *r, struct dynamic_policy *policy)
{
    int32_t history = read_int(r, HISTORY_COUNT, -1, INT32_MAX, -1);
    int64_t week_start = read_int(r, WEEK_START, 1, 7, 1);
    int64_t month_start = read_int(r, MONTH_START, 1, 28, 1);

    policy->start = read_int(r, START, INT32_MIN, 0, INT32_MIN);
    policy->last = read_int(r, END, 0, DYNAMIC_WINDOW_MAX - 1, -1);
    if (read_bool(r, HISTORY, "false"))
        policy->first = history >= 0 && -history > policy->start ? -history : policy->start;
    if (policy->unit == PERIOD_WEEK || policy->unit == PERIOD_MONTH)
        policy->shift =
            ((policy->unit == PERIOD_WEEK ? week_start : month_start) - 1) * SECONDS_PER_DAY;
}

int dynamic_policy_parse(const struct dynamic_properties *properties,
                         const struct partition_map *map, const struct schema *schema,
                         struct dynamic_policy *policy, struct tg_errmsg *msg)
{
    struct reader r = {.properties = properties, .msg = msg};

    *policy = (struct dynamic_policy){.unit = period_unit_parse(read_text(&r, UNIT, "")),
                                      .prefix = read_text(&r, PREFIX, "p"),
                                      .time_zone = dynamic_properties_zone(properties)};
    policy->enabled = properties->count > 0 && read_bool(&r, ENABLE, "true");
    policy->buckets = (uint32_t)read_int(&r, BUCKETS, 1, BUCKETS_MAX, 0);
    read_window(&r, policy);
    if (!policy->enabled || r.err != 0)
        return r.err;
    if (map->kind == PARTITION_RANGE && map->column_count == 1)
        policy->type = schema->columns[map->columns[0]].type;
    if (policy->type.kind == 0 || type_width(policy->type) < sizeof(int32_t))
        return tg_fail(msg, TG_INVALID,
                       "dynamic partitions need PARTITION BY RANGE on one column: a DATE, a "
                       "DATETIME, or an integer that holds yyyymmdd");
    require(&r, policy->unit >= (policy->type.kind == TYPE_DATETIME ? PERIOD_HOUR : PERIOD_DAY),
            UNIT, "DAY, WEEK, MONTH, YEAR or, for a DATETIME, HOUR");
    require(&r, !map->automatic || (policy->unit == map->unit && policy->shift == 0), UNIT,
            "the same period as that of AUTO PARTITION");
    require(&r, policy->last >= 0, END, "given");
    if (r.err == 0 && (int64_t)policy->last - policy->first >= DYNAMIC_WINDOW_MAX)
        return tg_fail(msg, TG_INVALID,
                       "too many dynamic partitions (limit %d); limit the history with start or "
                       "history_partition_num",
                       DYNAMIC_WINDOW_MAX);
    return r.err;
}

/* ---- The window ---- */

static int64_t local_time(const struct time_zone *zone, uint64_t us)
{
    int64_t seconds = (int64_t)(us / 1000000);
    return seconds + time_zone_offset(zone, seconds);
}

static int64_t start_of(const struct dynamic_policy *policy, int64_t now, int32_t offset)
{
    return period_start(policy->unit, now - policy->shift, offset) + policy->shift;
}

/* One pass over the existing ranges, in the order of their starts. Those of a statement may overlap,
 * because LESS THAN has no start yet. */
struct sweep {
    struct partition_index index;
    uint32_t next;
    struct slice covered; /* the highest end of the ranges before `next` */
};

static struct slice higher(struct slice a, struct slice b)
{
    return slice_compare(a, b) > 0 ? a : b;
}

/* Appends the parts of the period that no range covers. They share its name until they are added. */
static int add_gaps(struct sweep *s, const struct partition *period, struct partition_map *missing)
{
    const struct slice end = buf_slice(&period->ranges[0].to);
    struct slice from = higher(buf_slice(&period->ranges[0].from), s->covered);

    while (slice_compare(from, end) < 0) {
        const struct partition_entry *next =
            s->next < s->index.count ? &s->index.entries[s->next] : NULL;

        if (next != NULL && slice_compare(next->from, from) <= 0) {
            s->covered = higher(s->covered, next->to);
            from = higher(from, s->covered);
            s->next++;
            continue;
        }
        const struct slice to =
            next != NULL && slice_compare(next->from, end) < 0 ? next->from : end;
        struct partition gap = {.bucket_count = period->bucket_count};

        memcpy(gap.name, period->name, sizeof gap.name);
        struct partition *added = partition_map_append(missing, &gap);
        if (added == NULL || partition_add_range(added, from, to) != 0)
            return TG_NOMEM;
        from = to;
    }
    return 0;
}

int dynamic_policy_missing(const struct dynamic_policy *policy, const struct partition_map *map,
                           const struct time_zone *zone, uint64_t now_us,
                           struct partition_map *missing)
{
    int64_t now = local_time(zone, now_us);
    struct sweep sweep = {0};
    int err = partition_index_open(&sweep.index, map);

    for (int32_t offset = policy->first; err == 0 && offset <= policy->last; offset++) {
        int64_t from = start_of(policy, now, offset);
        struct partition_map one = {0};

        if (!period_in_calendar(from))
            continue;
        struct partition *period =
            period_add_partition(&one, policy->type, policy->prefix, policy->unit, from,
                                 start_of(policy, now, offset + 1));
        if (period != NULL)
            period->bucket_count = policy->buckets;
        err = period != NULL ? add_gaps(&sweep, period, missing) : TG_NOMEM;
        partition_map_close(&one);
    }
    partition_index_close(&sweep.index);
    return err;
}

int dynamic_policy_expired(const struct dynamic_policy *policy, const struct partition_map *map,
                           const struct time_zone *zone, uint64_t now_us,
                           struct partition_map *expired)
{
    int64_t start = start_of(policy, local_time(zone, now_us), policy->start);
    struct buf bound = BUF_INIT;

    if (!period_in_calendar(start))
        return 0;
    period_key(policy->type, start, &bound);
    int err = bound.err;
    for (uint32_t i = 0; err == 0 && i < map->count; i++) {
        const struct partition *partition = &map->list[i];
        if (partition->dropped == 0 &&
            slice_compare(buf_slice(&partition->ranges[0].to), buf_slice(&bound)) <= 0 &&
            partition_map_append(expired, partition) == NULL)
            err = TG_NOMEM;
    }
    buf_close(&bound);
    return err;
}
