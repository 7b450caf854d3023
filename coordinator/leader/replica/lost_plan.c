/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what survives when a tablet is declared lost. */
#include "coordinator/leader/replica/lost_plan.h"

#include <inttypes.h>

#include "coordinator/leader/replica/repair_plan.h"
#include "coordinator/machine/state/replica.h"

/* `next` is the first version to discard. If it is still being published, a replica may have a copy
 * that the Raft log does not know of, sealed before its participant re-registered. */
static int check_next(const struct state *state, const struct daemon *repairs,
                      const struct daemon *publisher, const struct tablet *tablet, version_t next,
                      struct tg_errmsg *msg)
{
    const struct txn *txn = table_publishing_txn(state, tablet->table, next);

    if (txn == NULL || txn_is_published(txn, &state->catalog))
        return 0;
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        node_id node = tablet->replicas[i].node;

        /* A participant can be down at this point only if the operator used force. */
        if (node != 0 && repair_daemon_is_alive(repairs, node) &&
            !publish_daemon_lacks(publisher, txn, tablet, node))
            return tg_fail(msg, TG_REFUSED,
                           "participant %u has not yet reported whether it has version %" PRIu64
                           " of tablet %" PRIu64 "; retry shortly",
                           node, next, tablet->id);
    }
    return 0;
}

/* What the tablet would be left with if it continued from one replica. */
struct candidate {
    version_t kept;
    bool diverged;
    struct salvage salvage;
};

static bool loses_rows(const struct candidate *candidate)
{
    return candidate->salvage.damage.has_keys || candidate->salvage.damage.bulk != 0;
}

static bool is_better(const struct candidate *a, const struct candidate *b)
{
    if (a->kept != b->kept)
        return a->kept > b->kept;
    if (a->diverged != b->diverged)
        return b->diverged;
    if (loses_rows(a) != loses_rows(b))
        return loses_rows(b);
    return a->salvage.damage.changes < b->salvage.damage.changes;
}

static struct candidate candidate_of(const struct tablet *tablet, const struct replica *replica,
                                     const struct repair *report)
{
    struct candidate candidate = {.diverged = replica->diverged, .salvage.survivor = replica->node};
    version_t kept = tablet_required_version(tablet, report->intact);

    if (kept == 0 || kept < report->expired || kept < tablet_last_truncation(tablet))
        return candidate;
    candidate.kept = kept;
    candidate.salvage.damage = report->damage;
    if (report->damage.changes > kept)
        candidate.salvage.damage.changes = kept;
    return candidate;
}

static int choose_survivor(const struct daemon *repairs, const struct tablet *tablet, bool force,
                           struct candidate *best, struct tg_errmsg *msg)
{
    node_id cleaned = 0;

    for (unsigned i = 0; i < tablet->replica_count; i++) {
        node_id node = tablet->replicas[i].node;
        const struct repair *report = repair_daemon_report(repairs, tablet, node);

        if (node == 0 || (force && !repair_daemon_is_alive(repairs, node)))
            continue;
        if (!repair_daemon_is_alive(repairs, node))
            return tg_fail(
                msg, TG_REFUSED,
                "participant %u is down and may have the missing versions of tablet %" PRIu64
                "; start it, or use force, which discards those versions even if it returns",
                node, tablet->id);
        if (report == NULL)
            return tg_fail(msg, TG_REFUSED,
                           "participant %u has not yet reported its versions of tablet %" PRIu64
                           "; retry shortly",
                           node, tablet->id);
        struct candidate candidate = candidate_of(tablet, &tablet->replicas[i], report);
        if (best->salvage.survivor == 0 || is_better(&candidate, best))
            *best = candidate;
        if (tablet_required_version(tablet, report->intact) < report->expired)
            cleaned = node;
    }
    if (best->kept == 0 && cleaned != 0 && !force)
        return tg_fail(msg, TG_REFUSED,
                       "participant %u retains no intact version of tablet %" PRIu64
                       "; use force to discard all rows of the tablet",
                       cleaned, tablet->id);
    return 0;
}

int lost_plan(const struct state *state, const struct daemon *repairs,
              const struct daemon *publisher, const struct tablet *tablet, bool force,
              struct command_lost *command, struct tg_errmsg *msg)
{
    struct candidate best = {0};
    int err = choose_survivor(repairs, tablet, force, &best, msg);
    version_t next = 0;

    *command = (struct command_lost){.tablet = tablet->id, .kept = best.kept};
    for (unsigned i = 0; force && i < tablet->replica_count; i++)
        if (tablet->replicas[i].node != 0 &&
            !repair_daemon_is_alive(repairs, tablet->replicas[i].node))
            command->down |= (uint8_t)(1u << i);
    if (best.diverged || clone_damage_is_flushed(&best.salvage.damage))
        command->salvage = best.salvage;
    if (best.kept < tablet_lost_overwrite(state, tablet)) {
        command->kept = 0;
        command->salvage = (struct salvage){.survivor = best.diverged ? best.salvage.survivor : 0};
    }
    for (uint32_t i = tablet->touched_count;
         err == 0 && i > 0 && tablet->touched[i - 1] > best.kept; i--) {
        version_t version = tablet->touched[i - 1];
        const struct txn *txn = table_publishing_txn(state, tablet->table, version);

        if (txn != NULL && txn_can_be_bound(txn, &state->catalog, tablet->id))
            continue; /* it can still be published */
        next = version;
    }
    return err != 0 || next == 0 ? err : check_next(state, repairs, publisher, tablet, next, msg);
}
