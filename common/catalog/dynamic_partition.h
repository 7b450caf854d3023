/* SPDX-License-Identifier: Apache-2.0 */
/* Doris's dynamic partitions: a window of partitions that moves with the date.
 * All functions are pure.  */
#ifndef TG_COMMON_CATALOG_DYNAMIC_PARTITION_H
#define TG_COMMON_CATALOG_DYNAMIC_PARTITION_H

#include "common/catalog/partition.h"
#include "common/types/time_zone.h"

#define DYNAMIC_PREFIX "dynamic_partition."
enum {
    DYNAMIC_PROPERTIES_MAX = 11,
    DYNAMIC_VALUE_BYTES = 48,
    DYNAMIC_WINDOW_MAX = 2000 /* partitions */
};

/* The properties as they were given, so that ALTER TABLE can change some and keep the others. */
#define DYNAMIC_PROPERTY_FIELDS(F)                       \
    F(RANGE(uint8_t, 0, DYNAMIC_PROPERTIES_MAX - 1), id) \
    F(CHARS(DYNAMIC_VALUE_BYTES), value)
RECORD_DECLARE(dynamic_property, DYNAMIC_PROPERTY_FIELDS);
#define DYNAMIC_PROPERTIES_FIELDS(F) \
    F(ARRAY(INLINE(dynamic_property), count, DYNAMIC_PROPERTIES_MAX), list)
RECORD_DECLARE(dynamic_properties, DYNAMIC_PROPERTIES_FIELDS);

/* Names are without DYNAMIC_PREFIX. Setting fails with TG_INVALID for an unknown one. */
const char *dynamic_property_name(const struct dynamic_property *property);
int dynamic_properties_set(struct dynamic_properties *properties, const char *name,
                           const char *value, struct tg_errmsg *msg);

/* The zone of the partitions; "" if there are no properties. Borrowed. */
const char *dynamic_properties_zone(const struct dynamic_properties *properties);
/* Adds the zone, unless there are no properties or they have one. "" is TIME_ZONE_LEGACY. */
void dynamic_properties_record_zone(struct dynamic_properties *properties, const char *zone);

/* Offsets count periods from the current one. Strings are borrowed from the properties. */
struct dynamic_policy {
    bool enabled; /* otherwise the rest is undefined */
    enum period_unit unit;
    int64_t shift;       /* seconds by which periods start after Monday or the first of the month */
    int32_t first, last; /* the offsets of the partitions to create, inclusive */
    int32_t start;       /* partitions wholly before this offset expire */
    uint32_t buckets;    /* 0 for the table's default */
    const char *prefix;
    const char *time_zone;
    struct column_type type; /* of the partition column */
};

/* Interprets the properties for a table. Returns 0 or TG_INVALID. Does not open the time zone. */
int dynamic_policy_parse(const struct dynamic_properties *properties,
                         const struct partition_map *map, const struct schema *schema,
                         struct dynamic_policy *policy, struct tg_errmsg *msg);
/* Append the periods of the window, shortened to what `map` does not cover, or the partitions in `map`
 * that have expired. Return 0 or TG_NOMEM. */
int dynamic_policy_missing(const struct dynamic_policy *policy, const struct partition_map *map,
                           const struct time_zone *zone, uint64_t now_us,
                           struct partition_map *missing);
int dynamic_policy_expired(const struct dynamic_policy *policy, const struct partition_map *map,
                           const struct time_zone *zone, uint64_t now_us,
                           struct partition_map *expired);

#endif
