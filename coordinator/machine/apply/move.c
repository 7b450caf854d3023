/* SPDX-License-Identifier: Apache-2.0 */
/* Moving replicas between participants, and decommissioning and dropping participants.
 *
 * A move is two commands with a repair in between. REPLICA_ADD gives the tablet one extra replica.
 * It lags from the first version, so it counts for no quorum (rule 3: quorums exclude lagging
 * replicas) and is cloned like any other lagging replica. Once it is healthy, REPLICA_REMOVE
 * removes the old replica, provided that enough others are healthy and no transaction planned under
 * an older placement needs it (rule 17: placement changes have an epoch). Quorum sizes follow
 * tablet_replication throughout.
 *
 * Load plans, load reports and publishing identify replicas by slot, so a replica never changes its
 * slot. Removing it clears the slot's bit in all unfinished transactions. A report for the removed
 * replica may arrive after the slot was reused; tablet_planned filters it out. */
#include <inttypes.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/txn_transition.h"
#include "coordinator/machine/state/move.h"
#include "coordinator/machine/state/replication.h"

/* ---- slots ---- */

static void clear_bits(struct txn *txn, tablet_id tablet, unsigned slot)
{
    for (uint32_t i = 0; i < txn->load_count; i++)
        for (uint32_t j = 0; j < txn->loads[i].tablet_count; j++)
            if (txn->loads[i].tablets[j].tablet == tablet)
                txn->loads[i].tablets[j].sealed &= (uint8_t) ~(1u << slot);
    for (uint32_t i = 0; i < txn->publish_count; i++)
        if (txn->publish[i].tablet == tablet)
            txn->publish[i].confirmed &= (uint8_t) ~(1u << slot);
}

/* Discards the seals and confirmations of a slot, so that its next replica does not inherit
 * them. The caller zeroes the replica, and with it the count of its precommitted rowsets. */
static void clear_slot(struct state *state, const struct tablet *tablet, unsigned slot)
{
    for (struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        clear_bits(txn, tablet->id, slot);
    for (struct txn *txn = state->txns.publishing.first; txn != NULL; txn = txn->next)
        clear_bits(txn, tablet->id, slot);
}

static void bump_placement_epoch(struct state *state, struct tablet *tablet)
{
    tablet->table->placement_epoch++;
    state->catalog.moves++;
}

/* The caller clears the slot's bits in the transactions. */
static void remove_replica(struct state *state, struct tablet *tablet, unsigned slot)
{
    TG_CHECK(slot < tablet->replica_count && tablet->replicas[slot].node != 0);
    state->catalog.lagging_count -= tablet->replicas[slot].lagging;
    tablet->replicas[slot] = (struct replica){0};
    tablet->lowered_at = 0;
    catalog_update_lagging(&state->catalog, tablet);
    while (tablet->replica_count > 1 && tablet->replicas[tablet->replica_count - 1].node == 0)
        tablet->replica_count--;
    bump_placement_epoch(state, tablet);
}

/* ---- ADD ---- */

static int find_tablet(const struct state *state, tablet_id id, struct tablet **tablet,
                       struct tg_errmsg *msg)
{
    *tablet = catalog_tablet(&state->catalog, id);
    if (*tablet == NULL || (*tablet)->table->purged)
        return tg_fail(msg, TG_NOT_FOUND, "tablet %" PRIu64 " does not exist", id);
    return 0;
}

static int check_epoch(const struct tablet *tablet, const struct command_move *command,
                       struct tg_errmsg *msg)
{
    if (tablet->table->placement_epoch != command->placement_epoch)
        return tg_fail(msg, TG_STALE, "table %s has placement epoch %" PRIu64 ", expected %" PRIu64,
                       tablet->table->name, tablet->table->placement_epoch,
                       command->placement_epoch);
    return 0;
}

int apply_replica_add(struct state *state, const struct command_move *command,
                      struct apply_result *result)
{
    struct tg_errmsg *msg = &result->msg;
    struct tablet *tablet;
    int err = find_tablet(state, command->tablet, &tablet, msg);
    if (err == 0)
        err = check_epoch(tablet, command, msg);
    if (err != 0)
        return err;
    const struct participant_info *participant =
        participants_find(&state->participants, command->node);
    if (participant == NULL || participant->decommissioning)
        return tg_fail(msg, TG_REFUSED, "participant %u %s", command->node,
                       participant == NULL ? "is not registered" : "is draining");
    if (tablet_slot(tablet, command->node) >= 0)
        return tg_fail(msg, TG_EXISTS, "participant %u already has a replica of tablet %" PRIu64,
                       command->node, tablet->id);
    unsigned slot = 0;
    while (slot < tablet->replica_count && tablet->replicas[slot].node != 0)
        slot++;
    if (tablet_joining(tablet) != 0 || slot == REPLICAS_MAX ||
        __builtin_popcount(tablet_all(tablet)) > tablet_replication(tablet))
        return tg_fail(
            msg, TG_LIMIT, "tablet %" PRIu64 " already has %d replicas for replication_num %u",
            tablet->id, __builtin_popcount(tablet_all(tablet)), tablet_replication(tablet));

    tablet->replicas[slot] = (struct replica){
        .node = command->node, .lagging = true, .joining = true, .first_missing = 1};
    tablet->generation++; /* the node may have held, and since deleted, an earlier replica */
    if (slot == tablet->replica_count)
        tablet->replica_count++;
    state->catalog.lagging_count++;
    catalog_update_lagging(&state->catalog, tablet);
    clear_slot(state, tablet, slot);
    bump_placement_epoch(state, tablet);
    return 0;
}

/* ---- REMOVE ---- */

/* Committed versions reach every healthy replica, so for them it is enough to count replicas. */
static int check_remove(const struct state *state, const struct tablet *tablet, unsigned slot,
                        struct tg_errmsg *msg)
{
    const struct replica *replica = &tablet->replicas[slot];
    unsigned others = tablet_healthy(tablet) & ~(1u << slot);
    if (replica->joining)
        return 0;
    if ((unsigned)__builtin_popcount(others) < move_healthy_needed(state, tablet, slot))
        return tg_fail(msg, TG_REFUSED,
                       "tablet %" PRIu64
                       " has %d healthy replicas without participant %u, but needs %u",
                       tablet->id, __builtin_popcount(others), replica->node,
                       move_healthy_needed(state, tablet, slot));
    const struct txn *txn = move_blocker(state, tablet, slot);
    if (txn != NULL)
        return tg_fail(msg, TG_BUSY,
                       "transaction [%" PRIu64 "], begun under an older placement, needs the "
                       "replica of tablet %" PRIu64 " on participant %u",
                       txn->id, tablet->id, replica->node);
    return 0;
}

int apply_replica_remove(struct state *state, const struct command_move *command,
                         struct apply_result *result)
{
    struct tablet *tablet;
    int err = find_tablet(state, command->tablet, &tablet, &result->msg);
    if (err != 0)
        return err;
    int slot = tablet_slot(tablet, command->node);
    result->repeated = slot < 0;
    if (slot < 0)
        return 0;
    err = check_epoch(tablet, command, &result->msg);
    if (err == 0)
        err = check_remove(state, tablet, (unsigned)slot, &result->msg);
    if (err != 0)
        return err;
    clear_slot(state, tablet, (unsigned)slot);
    remove_replica(state, tablet, (unsigned)slot);
    txn_finish_all_complete(state);
    return 0;
}

/* ---- TABLET_REPLICATION ---- */

/* The slots stay as they are, and so does the placement epoch. */
int apply_tablet_replication(struct state *state, const struct command_replication *command,
                             struct apply_result *result)
{
    struct tablet *tablet;
    int err = find_tablet(state, command->tablet, &tablet, &result->msg);
    if (err == 0)
        err = replication_check_step(state, tablet, command->replication, &result->msg);
    if (err != 0)
        return err;
    bool leaves_surplus = __builtin_popcount(tablet_all(tablet)) > command->replication;
    tablet->lowered_at = leaves_surplus ? state->next_rowset : 0;
    replication_set_step(tablet, command->replication);
    state->catalog.moves++;
    return 0;
}

/* ---- nodes ---- */

static int find_participant(struct state *state, node_id node,
                            struct participant_info **participant, struct tg_errmsg *msg)
{
    *participant = (struct participant_info *)participants_find(&state->participants, node);
    if (*participant == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "participant %u does not exist", node);
    return 0;
}

int apply_node_drain(struct state *state, const struct command_node *command,
                     struct apply_result *result)
{
    struct participant_info *participant;
    int err = find_participant(state, command->node, &participant, &result->msg);
    if (err != 0)
        return err;
    result->node = participant->node;
    result->repeated = participant->decommissioning == command->drain;
    if (result->repeated)
        return 0;
    if (command->drain)
        err = move_check_decommission(state, participant->node,
                                      participants_active(&state->participants, participant->node),
                                      &result->msg);
    if (err != 0)
        return err;
    participant->decommissioning = command->drain;
    replication_follow_cluster_all(state);
    return 0;
}

int apply_node_drop(struct state *state, const struct command_node *command,
                    struct apply_result *result)
{
    struct participant_info *participant;
    int err = find_participant(state, command->node, &participant, &result->msg);
    if (err == 0 && participant->epoch != command->epoch)
        err = tg_fail(&result->msg, TG_STALE,
                      "participant %u has registered again since the drop was requested",
                      command->node);
    if (err == 0)
        err = move_check_drop(state, command->node, &result->msg);
    if (err != 0)
        return err;
    result->node = command->node;
    txn_clear_seals(state, command->node);
    for (struct tablet *tablet = state->catalog.tablets; tablet != NULL; tablet = tablet->hh.next) {
        int slot = tablet_slot(tablet, command->node);
        if (slot >= 0)
            remove_replica(state, tablet, (unsigned)slot);
    }
    txn_table_drop_fences(&state->txns, command->node, UINT64_MAX);
    participants_remove(&state->participants, command->node);
    replication_follow_cluster_all(state);
    txn_finish_all_complete(state);
    return 0;
}
