/* SPDX-License-Identifier: Apache-2.0 */
/* Evicts archived transactions, lets them expire, and computes the results of commands that address them. */
#include <inttypes.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/apply/txn_precheck.h"
#include "coordinator/machine/apply/users.h"
#include "coordinator/machine/state/archive_expiry.h"
#include "coordinator/machine/state/label_verdict.h"

static void expire_labels(struct state *state)
{
    label_filter_expire(&state->txns.evicted_labels, state->elapsed_ms,
                        state->limits.label_keep_ms);
    label_filter_expire(&state->txns.old_labels, state->elapsed_ms, state->limits.label_reuse_ms);
}

int apply_txn_evict(struct state *state, const struct command_evict *command,
                    struct apply_result *result)
{
    struct txn_table *txns = &state->txns;
    const struct state_limits *limits = &state->limits;
    if (command->until > txns->evicted + txns->finished.count)
        return tg_fail(&result->msg, TG_INVALID,
                       "fewer than %" PRIu64 " transactions have finished", command->until);
    result->repeated = command->until <= txns->evicted;
    if (result->repeated)
        return 0;
    if (command->losses != txns->evicted_labels.losses)
        return tg_fail(&result->msg, TG_STALE, "the archive has lost rows since the put");
    expire_labels(state);
    /* Aborted labels are added too. They are free, but a retried begin or abort must find its
     * original transaction instead of acting on a new one. */
    while (txns->evicted < command->until) {
        const struct txn *txn = txns->finished.first;

        if (txn->state == TXN_VISIBLE && txn_is_from_client(txn))
            label_filter_add_sparse(&txns->old_labels, txn, limits->label_reuse_ms,
                                    limits->old_labels_bytes_max);
        label_filter_add(&txns->evicted_labels, txn, limits->label_keep_ms,
                         command->filter_bytes_max != 0 ? command->filter_bytes_max
                                                        : limits->label_memory_max,
                         command->filter_bytes_max != 0);
        txn_table_evict(txns);
    }
    return 0;
}

int apply_archive_expire(struct state *state, const struct command_archive_expire *command,
                         struct apply_result *result)
{
    const uint64_t keep_ms = MAX(command->keep_ms, state->limits.label_keep_ms);
    const struct age_map *ids = &state->txn_ages;

    (void)result;
    expire_labels(state);
    if (state->elapsed_ms < keep_ms || ids->count == 0)
        return 0;
    const uint64_t then_ms = state->elapsed_ms - keep_ms;
    const uint64_t us = age_map_timestamp(&state->ages, then_ms);
    /* The ages of the ids from before an upgrade are unknown, so any of them may have expired. */
    const txn_id id = age_map_timestamp(ids, MAX(then_ms, ids->samples[0].elapsed_ms));
    if (us > state->timeline.expired_us) {
        state->timeline.expired_us = us;
        state->txns.expired = MAX(state->txns.expired, id);
    }
    return 0;
}

static int begin_result(const struct state *state, const struct command_begin *command,
                        const struct txn *newest, struct apply_result *result)
{
    for (const struct txn *txn = newest; txn != NULL; txn = txn->older_label) {
        if (!request_key_is_zero(&command->key) &&
            request_key_equal(&txn->begin_key, &command->key)) {
            txn_report_retry(txn, &command->key, result);
            return 0;
        }
    }
    return newest != NULL && label_is_taken_by(state, newest) ? txn_fail_label_used(newest, result)
                                                              : 0;
}

static int load_start_result(const struct state *state, const struct command_load_start *command,
                             const struct txn *txn, struct apply_result *result)
{
    const struct database *database = catalog_database(&state->catalog, command->db);
    if (txn == NULL || database == NULL || txn->db != database->id)
        return txn_fail_not_found(command->txn, &result->msg);
    if (txn_find_request_load(txn, &command->key) != NULL) {
        txn_report_retry(txn, &command->key, result);
        return 0;
    }
    txn_report(txn, result);
    return txn_fail_state(txn, &result->msg);
}

/* A leased id that is in no archive has never begun, unless the archive has lost it (rule 11: an
 * unknown outcome is not a failure). One that may have expired does not get here. */
static int load_failed_result(const struct state *state, const struct command_load_failed *command,
                              const struct txn *txn, struct apply_result *result)
{
    result->repeated = txn == NULL && command->leased && state->txns.evicted_labels.losses == 0;
    return result->repeated ? 0 : txn_precheck_load_failed(txn, command, result);
}

static int dispatch(const struct state *state, const struct command *command, const struct txn *txn,
                    struct apply_result *result)
{
    switch ((int)command->type) {
    case COMMAND_TXN_BEGIN:
        return begin_result(state, &command->begin, txn, result);
    case COMMAND_LOAD_START:
        return load_start_result(state, &command->load_start, txn, result);
    case COMMAND_LOAD_DONE:
        return txn_precheck_load_done(txn, &command->load_done.message, result);
    case COMMAND_LOAD_FAILED:
        return load_failed_result(state, &command->load_failed, txn, result);
    case COMMAND_TXN_PRECOMMIT:
        return txn_precheck_precommit(txn, &command->finish, result);
    case COMMAND_TXN_COMMIT:
        return txn_precheck_commit(txn, &command->finish, result);
    case COMMAND_TXN_ABORT:
        return txn_precheck_abort(txn, &command->finish, result);
    default:
        TG_NOT_REACHED();
    }
}

/* 0 for a begin. */
static txn_id addressed_txn(const struct command *command)
{
    switch ((int)command->type) {
    case COMMAND_TXN_BEGIN:
        return 0;
    case COMMAND_LOAD_START:
        return command->load_start.txn;
    case COMMAND_LOAD_DONE:
        return command->load_done.message.txn;
    case COMMAND_LOAD_FAILED:
        return command->load_failed.txn;
    default:
        return command->finish.txn;
    }
}

bool state_archived_result(const struct state *state, const struct command *command,
                           const struct txn *txn, struct apply_result *result)
{
    *result = (struct apply_result){0};
    result->err = txn != NULL ? command_authorize(state, command, txn, &result->msg)
                              : archive_check_missing(state, addressed_txn(command), &result->msg);
    if (result->err == 0)
        result->err = dispatch(state, command, txn, result);
    command_redact_error(state, command, txn, &result->msg);
    bool decided = result->err != 0 || result->repeated;
    TG_CHECK(decided || command->type == COMMAND_TXN_BEGIN);
    return decided;
}
