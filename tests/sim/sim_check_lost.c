/* SPDX-License-Identifier: Apache-2.0 */
/* Validates declare-lost decisions. */
#include "tests/sim/sim_check_lost.h"

#include "coordinator/machine/state/replica.h"
#include "tests/sim/sim_archive.h"

static const struct state *newest_state(const struct sim_check *check)
{
    struct sim_coordinator *newest = sim_coordinator_newest(check->coordinators);
    return newest == NULL ? NULL : sim_coordinator_state(newest);
}

static struct sim_participant *holder(const struct sim_check *check, const struct replica *replica)
{
    struct sim_participant *participant =
        replica->node == 0 ? NULL : &check->participants[replica->node - 1];
    return participant != NULL && participant->up ? participant : NULL;
}

void sim_check_expect_loss(struct sim_check *check, unsigned wiped, bool forced)
{
    const struct state *state = newest_state(check);
    check->loss_injected = true;
    check->forced = forced;
    check->lost_below = check->next_rowset;
    for (const struct tablet *tablet = state == NULL ? NULL : state->catalog.tablets;
         tablet != NULL && check->survivor_count < CHECK_SURVIVORS_MAX; tablet = tablet->hh.next)
        for (unsigned i = 0; i < tablet->replica_count; i++) {
            struct version_map map;
            const struct sim_participant *participant = holder(check, &tablet->replicas[i]);
            if (participant == NULL || (wiped >> participant->node & 1) != 0 ||
                check->survivor_count == CHECK_SURVIVORS_MAX)
                continue;
            tablet_set_snapshot(participant->core.tablets, tablet->id, &map);
            check->survivors[check->survivor_count++] = (struct check_survivor){
                .tablet = tablet->id, .node = participant->node, .last = version_map_last(&map)};
            version_map_close(&map);
        }
}

/* `replaced` is set if a later TRUNCATE or overwrite was lost too, and this version with it. */
struct lost_version {
    const struct table *table;
    const struct tablet *tablet;
    version_t version;
    bool replaced;
};

const struct txn *sim_check_version_txn(struct sim_net *net, const struct state *state,
                                        const struct table *table, version_t version)
{
    for (txn_id id = state->next_txn; --id > 0;) {
        const struct txn *txn = sim_archive_find(net->archive, state, id);
        if (txn != NULL && txn_table_version(txn, table->id) == version)
            return txn;
    }
    return NULL;
}

/* The first rowset of the version that has rows in the tablet, or 0. A loss is a range of versions,
 * which may include some without. Unlike the model, this also covers versions that are not visible. */
static rowset_id rowset_of(const struct sim_check *check, const struct state *state,
                           const struct lost_version *lost)
{
    const struct txn *txn = sim_check_version_txn(check->net, state, lost->table, lost->version);
    const uint64_t bit = sim_tablet_bit(sim_check_table(check, lost->table->id), lost->tablet->id);
    for (const struct check_load *load = check->loads; txn != NULL && load != NULL;
         load = load->next)
        if (load->txn == txn->id && load->table == lost->table->id && (load->tablets & bit) != 0)
            return load->rowset;
    return 0;
}

static void check_lost_version(struct sim_check *check, const struct state *state,
                               const struct lost_version *lost)
{
    unsigned long tablet = (unsigned long)lost->tablet->id;
    unsigned long version = (unsigned long)lost->version;
    if (!check->loss_injected)
        sim_net_fail(check->net, "version %lu of tablet %lu was declared lost without a data loss",
                     version, tablet);
    else if (rowset_of(check, state, lost) >= check->lost_below)
        sim_net_fail(check->net,
                     "version %lu of tablet %lu is lost but was written after the data loss",
                     version, tablet);
    if (check->forced || lost->replaced)
        return;
    for (uint32_t i = 0; i < check->survivor_count; i++)
        if (check->survivors[i].tablet == lost->tablet->id &&
            check->survivors[i].last >= lost->version)
            sim_net_fail(
                check->net,
                "version %lu of tablet %lu was declared lost but survived on participant %u",
                version, tablet, check->survivors[i].node);
    for (unsigned i = 0; i < lost->tablet->replica_count; i++) {
        struct version_map map;
        const struct sim_participant *participant = holder(check, &lost->tablet->replicas[i]);
        if (participant == NULL)
            continue;
        tablet_set_snapshot(participant->core.tablets, lost->tablet->id, &map);
        if (version_map_has(&map, lost->version))
            sim_net_fail(check->net,
                         "version %lu of tablet %lu was declared lost but participant %u has it",
                         version, tablet, participant->node);
        version_map_close(&map);
    }
}

/* A move may legitimately remove a survivor while the other replicas still appear healthy. */
static void drop_moved_survivors(struct sim_check *check, const struct tablet *tablet)
{
    for (uint32_t i = 0; i < check->survivor_count; i++)
        if (check->survivors[i].tablet == tablet->id && tablet_healthy(tablet) != 0 &&
            tablet_slot(tablet, check->survivors[i].node) < 0)
            check->survivors[i].last = 0;
}

void sim_check_record_lost(struct sim_check *check, const struct state *state,
                           const struct table *table, struct check_table *model)
{
    for (uint32_t bucket = 0; bucket < table->tablet_count; bucket++) {
        struct lost_version lost = {.table = table, .tablet = table->tablets[bucket]};
        uint64_t bit = sim_tablet_bit(model, lost.tablet->id);
        drop_moved_survivors(check, lost.tablet);
        for (lost.version = table->committed; lost.version > 0; lost.version--) {
            if (tablet_find_loss(lost.tablet, lost.version) == NULL)
                continue;
            if ((model->lost[lost.version - 1] & bit) == 0) {
                model->lost[lost.version - 1] |= bit;
                check->net->result->lost_versions++;
                check_lost_version(check, state, &lost);
            }
            lost.replaced = lost.replaced ||
                            lost.version == tablet_lost_overwrite(state, lost.tablet) ||
                            (lost.version <= model->count &&
                             (model->versions[lost.version - 1].emptied & bit) != 0);
        }
    }
}

bool sim_check_is_lost(const struct check_table *model, tablet_id tablet, version_t version)
{
    return (model->lost[version - 1] & sim_tablet_bit(model, tablet)) != 0;
}
