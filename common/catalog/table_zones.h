/* SPDX-License-Identifier: Apache-2.0 */
/* Which time zone applies to a table (docs/guide/time-zones.md).
 *
 * A DATETIME has no zone, so all that write or compare the values of a table must assume the same
 * one. The leader sends these names with each load plan and read point; participants keep none.
 * The functions return names for time_zone_open_recorded(), borrowed from their argument. */
#ifndef TG_COMMON_CATALOG_TABLE_ZONES_H
#define TG_COMMON_CATALOG_TABLE_ZONES_H

#include "common/codec/record.h"
#include "common/types/ids.h"

#define TABLE_ZONES_FIELDS(F)                                                      \
    F(CHARS(NAME_BYTES), cluster) /* "" in an upgraded cluster, until it is set */ \
    F(CHARS(NAME_BYTES), table)   /* recorded by a row TTL or dynamic partitions, or "" */
RECORD_DECLARE(table_zones, TABLE_ZONES_FIELDS);

/* The zone of DEFAULT CURRENT_TIMESTAMP, whatever zone a request names. */
const char *table_zones_for_timestamps(const struct table_zones *zones);
/* The zone of a request that names none. */
const char *table_zones_for_requests(const struct table_zones *zones);

#endif
