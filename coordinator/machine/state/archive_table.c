/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the archive table and, in the replay of feature level 1, sets its replication. */
#include "coordinator/machine/state/archive_table.h"

#include "coordinator/machine/state/replication.h"

struct table *archive_table(const struct state *state)
{
    const struct database *database = catalog_database_by_id(&state->catalog, SYSTEM_DB_ID);
    return database != NULL ? catalog_table(database, ARCHIVE_TABLE) : NULL;
}

/* Healthy replicas on participants that are not decommissioning. */
static unsigned staying_replicas(const struct state *state, const struct tablet *tablet)
{
    unsigned count = 0;
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        const struct participant_info *participant =
            participants_find(&state->participants, tablet->replicas[i].node);
        count +=
            participant != NULL && !participant->decommissioning && !tablet->replicas[i].lagging;
    }
    return count;
}

/* A tablet may have only one replica more than its table's replication, hence the single steps. */
void archive_table_adjust_replication(struct state *state)
{
    struct table *table = state_replays_level_1(state) ? archive_table(state) : NULL;
    if (table == NULL)
        return;
    const struct tablet *tablet = table->tablets[0];
    uint8_t wanted = replication_of_cluster(state);
    if (table->replication < wanted && staying_replicas(state, tablet) > table->replication)
        table->replication++;
    while (table->replication > wanted &&
           __builtin_popcount(tablet_all(tablet)) <= table->replication)
        table->replication--;
}

void archive_table_date_loss(struct state *state)
{
    if (state->feature_level >= 3 && state->txns.evicted_labels.losses > 0)
        state->txns.evicted_labels.lost_us = state->timestamp_us;
}
