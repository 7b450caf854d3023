/* SPDX-License-Identifier: Apache-2.0 */
/* Replica status transitions. */
#include "coordinator/machine/state/replica.h"

#include "common/base/check.h"
#include "common/base/log.h"

void replica_mark_lagging(struct catalog *catalog, struct tablet *tablet, struct replica *replica,
                          version_t version)
{
    TG_CHECK(replica->node != 0 && version > 0);
    catalog->lagging_count += !replica->lagging;
    if (!replica->lagging || version < replica->first_missing)
        replica->first_missing = version;
    replica->lagging = true;
    replica->catching_up = false;
    replica->last_missing = 0;
    replica->missed_known = false;
    replica->missed_chain = (struct digest){0};
    replica->written_from = 0;
    catalog_update_lagging(catalog, tablet);
}

void replica_mark_diverged(struct catalog *catalog, struct tablet *tablet, struct replica *replica)
{
    replica_mark_lagging(catalog, tablet, replica, 1);
    replica->diverged = true;
    tablet->generation++;
}

void replica_start_catch_up(const struct tablet *tablet, struct replica *replica)
{
    TG_CHECK(replica->lagging && !replica->catching_up);
    replica->catching_up = true;
    replica->last_missing = tablet_last_touched(tablet);
    replica->missed_known = tablet->chain_known;
    replica->missed_chain = tablet->chain_known ? tablet->chain : (struct digest){0};
}

void replica_mark_healthy(struct catalog *catalog, struct tablet *tablet, struct replica *replica)
{
    TG_CHECK(replica->lagging && replica->catching_up);
    TG_CHECK(catalog->lagging_count > 0);
    catalog->lagging_count--;
    replica->lagging = false;
    replica->catching_up = false;
    replica->joining = false;
    replica->diverged = false;
    replica->first_missing = 0;
    replica->last_missing = 0;
    replica->missed_known = false;
    replica->missed_chain = (struct digest){0};
    catalog_update_lagging(catalog, tablet);
}

static uint32_t versions_above(const struct tablet *tablet, version_t version)
{
    uint32_t count = 0;
    while (count < tablet->touched_count &&
           tablet->touched[tablet->touched_count - 1 - count] > version &&
           count <= REPLICA_CATCH_UP_VERSIONS_MAX)
        count++;
    return count;
}

bool replica_missed(struct catalog *catalog, struct tablet *tablet, uint8_t sealed, uint8_t planned,
                    version_t version)
{
    TG_CHECK(version == tablet_last_touched(tablet));
    TG_CHECK((sealed & planned) == 0);
    bool changed = false;
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        struct replica *replica = &tablet->replicas[i];
        if (replica->node == 0 || (replica->lagging && !replica->catching_up))
            continue;
        if ((sealed >> i & 1) != 0 && !replica->catching_up)
            continue;
        if ((sealed >> i & 1) != 0) {
            /* Bound the backlog that the replica has written but cannot bind yet. */
            if (versions_above(tablet, replica->last_missing) <= REPLICA_CATCH_UP_VERSIONS_MAX)
                continue;
            replica_mark_lagging(catalog, tablet, replica, version);
        } else if ((planned >> i & 1) != 0) {
            replica_mark_lagging(catalog, tablet, replica, version);
        } else {
            rowset_id written_from = replica->written_from;
            replica_mark_lagging(catalog, tablet, replica, version);
            replica_start_catch_up(tablet, replica);
            replica->written_from = written_from;
        }
        changed = true;
    }
    return changed;
}

static version_t tablet_horizon_limit(const struct tablet *tablet, version_t limit)
{
    /* The changelogs may be needed to complete a replica, or to tell which one is right. */
    if (tablet_healthy(tablet) == 0 || tablet->disputed)
        return tablet->changes_lost < limit ? tablet->changes_lost : limit;
    /* A replica must present its chain as of last_missing. It stops catching up when it misses a
     * write, or after REPLICA_CATCH_UP_VERSIONS_MAX versions. */
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        const struct replica *replica = &tablet->replicas[i];
        version_t next =
            replica->catching_up ? tablet_next_touched(tablet, replica->last_missing) : 0;
        if (next != 0 && next <= limit)
            limit = next - 1;
    }
    return limit;
}

version_t table_horizon_limit(const struct state *state, const struct table *table)
{
    version_t limit = table_published(table);
    for (uint32_t i = 0; i < table->tablet_count; i++)
        limit = tablet_horizon_limit(table->tablets[i], limit);
    /* An unconfirmed version may be published again. The list is in commit order. */
    for (const struct txn *txn = state->txns.publishing.first; txn != NULL && table->txn_refs > 0;
         txn = txn->next) {
        version_t version = txn_table_version(txn, table->id);
        if (version != 0)
            return version <= limit ? version - 1 : limit;
    }
    return limit;
}

struct txn *table_publishing_txn(const struct state *state, const struct table *table,
                                 version_t version)
{
    TG_CHECK(version > 0);
    struct txn *txn = state->txns.publishing.first;
    while (txn != NULL && txn_table_version(txn, table->id) != version)
        txn = txn->next;
    return txn;
}

version_t tablet_lost_overwrite(const struct state *state, const struct tablet *tablet)
{
    for (const struct txn *txn = state->txns.publishing.last; txn != NULL; txn = txn->prev) {
        const struct txn_publish_tablet *publish =
            txn_find_publish(txn, tablet->table->id, tablet->id);
        if (publish != NULL && publish->replace && txn->state == TXN_COMMITTED &&
            !txn_can_be_bound(txn, &state->catalog, tablet->id))
            return txn_table_version(txn, tablet->table->id);
    }
    return 0;
}
