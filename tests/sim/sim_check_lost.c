/* SPDX-License-Identifier: Apache-2.0 */
/* What was declared lost. */
#include "tests/sim/sim_check_lost.h"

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

void sim_check_struck(struct sim_check *check, unsigned wiped, bool forced)
{
    const struct state *state = newest_state(check);
    check->struck = true;
    check->forced = forced;
    check->lost_below = check->next_rowset;
    for (const struct tablet *tablet = state == NULL ? NULL : state->catalog.tablets;
         tablet != NULL && check->spared_count < CHECK_SPARED_MAX; tablet = tablet->hh.next)
        for (unsigned i = 0; i < tablet->replica_count; i++) {
            struct version_map map;
            const struct sim_participant *participant = holder(check, &tablet->replicas[i]);
            if (participant == NULL || (wiped >> participant->node & 1) != 0 ||
                check->spared_count == CHECK_SPARED_MAX)
                continue;
            tablet_set_snapshot(participant->tablets, tablet->id, &map);
            check->spared[check->spared_count++] = (struct check_spared){
                .tablet = tablet->id, .node = participant->node, .last = version_map_last(&map)};
            version_map_close(&map);
        }
}

/* Of a tablet; versions that a TRUNCATE replaced go with it. */
struct lost_version {
    const struct table *table;
    const struct tablet *tablet;
    version_t version;
    bool replaced;
};

static rowset_id rowset_of(const struct state *state, const struct lost_version *lost)
{
    const struct txn *txn =
        txn_table_find(&state->txns, lost->table->versions[lost->version - 1].txn);
    for (uint32_t i = 0; txn != NULL && i < txn->load_count; i++)
        if (txn->loads[i].table == lost->table->id)
            return txn->loads[i].rowset;
    return 0;
}

static void judge(struct sim_check *check, const struct state *state,
                  const struct lost_version *lost)
{
    unsigned long tablet = (unsigned long)lost->tablet->id;
    unsigned long version = (unsigned long)lost->version;
    if (!check->struck)
        sim_net_fail(check->net, "version %lu of tablet %lu was declared lost, and nothing was",
                     version, tablet);
    else if (rowset_of(state, lost) >= check->lost_below)
        sim_net_fail(check->net, "version %lu of tablet %lu came after all losses and is lost",
                     version, tablet);
    if (check->forced || lost->replaced)
        return;
    for (uint32_t i = 0; i < check->spared_count; i++)
        if (check->spared[i].tablet == lost->tablet->id && check->spared[i].last >= lost->version)
            sim_net_fail(check->net,
                         "version %lu of tablet %lu was declared lost; participant %u had been "
                         "spared and had it",
                         version, tablet, check->spared[i].node);
    for (unsigned i = 0; i < lost->tablet->replica_count; i++) {
        struct version_map map;
        const struct sim_participant *participant = holder(check, &lost->tablet->replicas[i]);
        if (participant == NULL)
            continue;
        tablet_set_snapshot(participant->tablets, lost->tablet->id, &map);
        if (version_map_has(&map, lost->version))
            sim_net_fail(check->net,
                         "version %lu of tablet %lu was declared lost, and participant %u has it",
                         version, tablet, participant->node);
        version_map_close(&map);
    }
}

/* A move that ends takes a copy away while others are good, as far as anybody knows. */
static void forget_moved(struct sim_check *check, const struct tablet *tablet)
{
    for (uint32_t i = 0; i < check->spared_count; i++)
        if (check->spared[i].tablet == tablet->id && tablet_healthy(tablet) != 0 &&
            tablet_slot(tablet, check->spared[i].node) < 0)
            check->spared[i].last = 0;
}

void sim_check_take_lost(struct sim_check *check, const struct state *state,
                         const struct table *table, struct check_table *kept)
{
    for (uint32_t bucket = 0; bucket < table->bucket_count; bucket++) {
        struct lost_version lost = {.table = table, .tablet = table->tablets[bucket]};
        uint8_t bit = (uint8_t)(1u << bucket);
        kept->tablets[bucket] = lost.tablet->id;
        forget_moved(check, lost.tablet);
        for (lost.version = table->committed; lost.version > 0; lost.version--) {
            const struct version_record *record = &table->versions[lost.version - 1];
            if (!record->lost || tablet_required_version(lost.tablet, lost.version) == lost.version)
                continue;
            if ((kept->lost[lost.version - 1] & bit) == 0) {
                kept->lost[lost.version - 1] |= bit;
                check->net->result->lost_versions++;
                judge(check, state, &lost);
            }
            lost.replaced = lost.replaced || record->action == VERSION_TRUNCATE;
        }
    }
}

bool sim_check_is_lost(const struct check_table *kept, tablet_id tablet, version_t version)
{
    for (unsigned bucket = 0; bucket < SIM_BUCKETS; bucket++)
        if (kept->tablets[bucket] == tablet)
            return (kept->lost[version - 1] >> bucket & 1) != 0;
    return false;
}
