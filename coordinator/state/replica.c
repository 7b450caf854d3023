/* SPDX-License-Identifier: Apache-2.0 */
/* Replica status transitions. */
#include "coordinator/state/replica.h"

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
