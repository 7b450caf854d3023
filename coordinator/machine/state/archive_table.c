/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the archive table, and dates its losses. */
#include "coordinator/machine/state/archive_table.h"

struct table *archive_table(const struct state *state)
{
    const struct database *database = catalog_database_by_id(&state->catalog, SYSTEM_DB_ID);
    return database != NULL ? catalog_table(database, ARCHIVE_TABLE) : NULL;
}

void archive_table_date_loss(struct state *state)
{
    if (state->txns.evicted_labels.losses > 0)
        state->txns.evicted_labels.lost_us = state->timestamp_us;
}
