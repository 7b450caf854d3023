/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the participant that a new data directory replaces, and what still depends on it. */
#include "coordinator/leader/replica/replace_plan.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/machine/state/move.h"
#include "coordinator/machine/state/precommit.h"
#include "coordinator/machine/state/recycle_bin.h"

static bool is_known(const struct participants *participants, const char *uuid)
{
    return participants_find_uuid(participants, uuid) != NULL ||
           participants_was_dropped(participants, uuid);
}

/* Release 0.1.0 could register several at one address. */
static const struct participant_info *newest_at(const struct participants *participants,
                                                const char *rpc)
{
    const struct participant_info *found = NULL;

    for (uint32_t i = 0; i < participants->count; i++)
        if (strcmp(participants->list[i].rpc, rpc) == 0 &&
            (found == NULL || participants->list[i].epoch > found->epoch))
            found = &participants->list[i];
    return found;
}

/* The slots of the running participants other than `node`. A lease is not enough: of nodes that lose
 * their disks together, one has the last to expire. */
static unsigned running_slots(const struct tablet *tablet, node_id node,
                              const struct health *health, uint64_t now_ms)
{
    unsigned slots = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++)
        if (tablet->replicas[i].node != node &&
            health_find(health, tablet->replicas[i].node) != NULL &&
            health_heartbeat_age_ms(health, tablet->replicas[i].node, now_ms) <=
                health->lease_ms / 2)
            slots |= 1u << i;
    return slots;
}

/* True if the node is among the slots that have `copies`, and none of those is running. */
static bool has_last_copy(const struct tablet *tablet, unsigned copies, node_id node,
                          const struct health *health, uint64_t now_ms)
{
    int slot = tablet_slot(tablet, node);

    return slot >= 0 && !tablet->table->purged && (copies >> slot & 1) != 0 &&
           (copies & running_slots(tablet, node, health, now_ms)) == 0;
}

static bool has_last_seal(const struct state *state, const struct txn *txn, node_id node,
                          const struct health *health, uint64_t now_ms)
{
    for (uint32_t i = 0; i < txn->load_count; i++)
        for (uint32_t j = 0; j < txn->loads[i].tablet_count; j++) {
            const struct txn_load_tablet *part = &txn->loads[i].tablets[j];
            const struct tablet *tablet = catalog_tablet(&state->catalog, part->tablet);

            if (tablet != NULL && has_last_copy(tablet, part->sealed, node, health, now_ms))
                return true;
        }
    return false;
}

/* True if each rowset that the transaction wrote to the tablet is sealed in one of `slots`. A replica
 * that lags from this very version may have lost the rowset since. */
static bool is_sealed_in(const struct txn *txn, const struct tablet *tablet, version_t version,
                         unsigned slots)
{
    for (unsigned i = 0; i < tablet->replica_count; i++)
        if (tablet->replicas[i].first_missing == version)
            slots &= ~(1u << i);
    for (uint32_t i = 0; i < txn->load_count; i++) {
        const struct txn_load_tablet *part = txn_load_part(&txn->loads[i], tablet->id);

        if (part != NULL && (part->sealed & slots) == 0)
            return false;
    }
    return true;
}

/* Replicas that missed different loads can complete each other, but repair takes rows only from a
 * healthy replica while there is one. They would wait for the node, and the node for them. True if it
 * is that healthy replica, and the running ones together have every committed version. */
static bool others_have_all(const struct state *state, const struct tablet *tablet, node_id node,
                            unsigned running)
{
    version_t wanted = tablet_last_touched(tablet);
    version_t first_missing = 0; /* of the most complete one */

    if (tablet->replicas[tablet_slot(tablet, node)].lagging)
        return false;
    for (unsigned i = 0; i < tablet->replica_count; i++)
        if (tablet->replicas[i].diverged)
            running &= ~(1u << i);
        else if ((running >> i & 1) != 0)
            first_missing = MAX(first_missing, tablet->replicas[i].first_missing);
    for (const struct txn *txn = state->txns.publishing.last;
         txn != NULL && first_missing != 0 && wanted >= first_missing; txn = txn->prev) {
        const struct txn_publish_tablet *publish =
            txn_find_publish(txn, tablet->table->id, tablet->id);

        if (publish != NULL && txn_table_version(txn, tablet->table->id) == wanted &&
            is_sealed_in(txn, tablet, wanted, running))
            wanted = publish->prev;
    }
    return wanted < first_missing;
}

/* Without a healthy replica to repair it from, a lagging one may have rows that no other has. Only a
 * directory with data, which may have more, replaces that. */
static unsigned copies_of(const struct tablet *tablet, node_id node, bool is_empty)
{
    const int slot = tablet_slot(tablet, node);

    return tablet_healthy(tablet) | (is_empty && slot >= 0 ? 1u << slot : 0);
}

static int fail_last_seal(const struct state *state, const struct txn *txn, struct tg_errmsg *msg)
{
    const struct precommit_text text = precommit_describe(state, txn, NULL);

    return tg_fail(
        msg, TG_CONFLICT,
        "no running participant has its rows of %s; `%s` ends that transaction, but loses "
        "its rows",
        text.name, text.abort);
}

int replace_check_copies(const struct state *state, node_id node, bool is_empty,
                         const struct health *health, uint64_t now_ms, struct tg_errmsg *msg)
{
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next)
        if (tablet->touched_count > 0 &&
            has_last_copy(tablet, copies_of(tablet, node, is_empty), node, health, now_ms) &&
            !others_have_all(state, tablet, node, running_slots(tablet, node, health, now_ms)))
            return tg_fail(msg, TG_CONFLICT,
                           "no running participant has its tablet %" PRIu64 " of table %s%s",
                           tablet->id, tablet->table->name, recycle_hint(tablet->table));
    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        if (has_last_seal(state, txn, node, health, now_ms))
            return fail_last_seal(state, txn, msg);
    return 0;
}

/* Fails with `err` if replacing the node's directory could lose rows. */
static int check_replacement(const struct state *state, node_id node, bool is_empty,
                             const struct health *health, uint64_t now_ms, int err,
                             struct tg_errmsg *msg)
{
    struct tg_errmsg why;

    if (replace_check_copies(state, node, is_empty, health, now_ms, &why) == 0)
        return 0;
    return tg_fail(
        msg, err,
        "cannot replace participant %u: %s; mount its data directory or start the other "
        "participants; if the data is lost, you need a backup: a start with --rejoin does not "
        "bring those rows back; see docs/operate/runbook.md#participant-disk-lost",
        node, why.text);
}

int replace_plan(const struct state *state, const struct health *health,
                 const struct msg_register *message, uint64_t now_ms, node_id *node,
                 struct tg_errmsg *msg)
{
    const struct participant_info *old = newest_at(&state->participants, message->rpc);
    const bool is_empty = message->cluster_uuid[0] == '\0';
    const bool is_foreign = !is_empty && strcmp(message->cluster_uuid, state->cluster_uuid) != 0;
    const bool is_new_with_id = is_empty && message->requested_id != 0 &&
                                !is_known(&state->participants, message->node_uuid);

    *node = 0;
    /* The state machine refuses a taken id too, but advises --rejoin without knowing who is running. */
    if (is_new_with_id && !message->rejoin)
        return check_replacement(state, message->requested_id, true, health, now_ms, TG_REFUSED,
                                 msg);
    if (old == NULL || message->requested_id != 0 || is_foreign ||
        is_known(&state->participants, message->node_uuid) ||
        (old->decommissioning && move_replica_count(state, old->node) == 0))
        return 0;
    if (health_has_lease(health, old->node, now_ms))
        return tg_fail(msg, TG_CONFLICT,
                       "participant %u has the address %s, and its lease has not expired; if it "
                       "is still running, give this node another advertise_host",
                       old->node, old->rpc);
    int err = message->rejoin
                  ? 0
                  : check_replacement(state, old->node, is_empty, health, now_ms, TG_CONFLICT, msg);
    if (err == 0)
        *node = old->node;
    return err;
}
