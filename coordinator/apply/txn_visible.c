/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that record which replicas have bound a version, and make it visible. */
#include <inttypes.h>

#include "common/base/log.h"
#include "coordinator/apply/handlers.h"
#include "coordinator/apply/txn_check.h"
#include "coordinator/apply/txn_transition.h"

static void merge_confirmed(const struct state *state, struct txn *txn, const uint8_t *confirmed)
{
    for (uint32_t i = 0; i < txn->publish_count; i++) {
        struct txn_publish_tablet *publish = &txn->publish[i];
        const struct tablet *tablet = catalog_tablet(&state->catalog, publish->tablet);
        publish->confirmed |= (uint8_t)(confirmed[i] & tablet_all(tablet));
    }
}

/* Records further confirmations for a transaction that is already VISIBLE. */
static int confirm(struct state *state, const struct visible_txn *entry, struct tg_errmsg *msg)
{
    struct txn *txn = txn_table_find(&state->txns, entry->txn);
    if (txn == NULL)
        return txn_fail_not_found(entry->txn, msg);
    if (txn->confirmed)
        return 0;
    if (txn->state != TXN_VISIBLE)
        return tg_fail(msg, TG_TXN_STATE, "transaction [%" PRIu64 "] is %s, not visible", txn->id,
                       txn_state_name(txn->state));
    if (entry->tablet_count != txn->publish_count)
        return tg_fail(msg, TG_INVALID, "transaction [%" PRIu64 "] publishes %u tablets", txn->id,
                       txn->publish_count);
    merge_confirmed(state, txn, entry->confirmed);
    txn_finish_if_complete(state, txn);
    return 0;
}

static int make_visible(struct state *state, const struct visible_txn *entry, struct tg_errmsg *msg)
{
    struct txn *txn = txn_table_find(&state->txns, entry->txn);
    if (txn == NULL || txn->state != TXN_COMMITTED)
        return confirm(state, entry, msg);
    if (entry->tablet_count != txn->publish_count)
        return tg_fail(msg, TG_INVALID, "transaction [%" PRIu64 "] publishes %u tablets", txn->id,
                       txn->publish_count);
    int err = txn_may_become_visible(state, txn, entry->confirmed, entry->one_is_enough);
    if (err == TG_STALE)
        return tg_fail(msg, err,
                       "an older version of a table of transaction [%" PRIu64 "] is not visible",
                       txn->id);
    if (err != 0)
        return tg_fail(msg, err,
                       "too few healthy replicas have bound a tablet of transaction [%" PRIu64 "]",
                       txn->id);
    merge_confirmed(state, txn, entry->confirmed);
    txn_set_visible(state, txn);
    txn_finish_if_complete(state, txn);
    return 0;
}

/* Applies each entry independently, so that one that is not ready does not block the others. The
 * command fails, having changed nothing, only if all entries fail. */
static int for_each(struct state *state, const struct command_visible *command,
                    int (*apply)(struct state *, const struct visible_txn *, struct tg_errmsg *),
                    struct apply_result *result)
{
    int first_err = 0;
    uint32_t done = 0;
    for (uint32_t i = 0; i < command->count; i++) {
        struct tg_errmsg *msg = first_err == 0 ? &result->msg : NULL;
        int err = apply(state, &command->txns[i], msg);
        if (err == 0)
            done++;
        else if (first_err == 0)
            first_err = err;
    }
    result->time_us = state->timestamp_us;
    return done > 0 ? 0 : first_err;
}

int apply_txn_visible(struct state *state, const struct command_visible *command,
                      struct apply_result *result)
{
    return for_each(state, command, make_visible, result);
}

int apply_txn_confirm(struct state *state, const struct command_visible *command,
                      struct apply_result *result)
{
    return for_each(state, command, confirm, result);
}
