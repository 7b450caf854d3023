/* SPDX-License-Identifier: Apache-2.0 */
/* The precedence of a table's zone over the cluster's. */
#include "common/catalog/table_zones.h"

RECORD_DEFINE(table_zones, TABLE_ZONES_FIELDS, .skip_unknown = true);

const char *table_zones_for_timestamps(const struct table_zones *zones)
{
    return zones->table[0] != '\0' ? zones->table : zones->cluster;
}

/* Release 0.1 converted times to one zone in all tables. An upgrade must not change the key that an
 * instant becomes. */
const char *table_zones_for_requests(const struct table_zones *zones)
{
    return zones->cluster[0] != '\0' ? table_zones_for_timestamps(zones) : "";
}
