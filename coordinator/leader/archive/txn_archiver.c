/* SPDX-License-Identifier: Apache-2.0 */
/* Archives and evicts one batch of transactions at a time. */
#include "coordinator/leader/archive/txn_archiver.h"

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/leader/archive/txn_rows.h"

struct txn_archiver {
    struct daemon base;
    uint64_t retry_at_ms;
    bool failing;
    const struct txn *batch[TXN_ARCHIVER_BATCH_MAX]; /* scratch */
};

uint32_t txn_archiver_plan(const struct state *state, uint64_t elapsed_ms, uint64_t after_ms)
{
    const struct txn *txn = state->txns.finished.first;
    uint64_t bytes = state->txns.finished_bytes;
    uint64_t budget = state->limits.label_memory_max / 4;
    uint32_t count = 0;

    if (txn == NULL || (bytes <= budget && !txn_has_expired(txn, elapsed_ms, after_ms)))
        return 0;
    for (; txn != NULL && count < TXN_ARCHIVER_BATCH_MAX; txn = txn->next, count++) {
        if (bytes <= budget / 2 && !txn_has_expired(txn, elapsed_ms, after_ms / 2))
            break;
        if (state->txns.finished_bytes - bytes >= TXN_ARCHIVER_BATCH_BYTES)
            break;
        bytes -= txn_charged_bytes(txn);
    }
    return count;
}

static void end_batch(struct daemon *daemon, int err, const char *error)
{
    struct txn_archiver *a = (struct txn_archiver *)daemon;

    if (err != 0) {
        if (!a->failing)
            log_warn("archive", "could not archive transactions error=%s reason=%s",
                     tg_err_name(err), log_quote(error));
        daemon->context->counters.archive_failures++;
        a->retry_at_ms = daemon_now_ms(daemon) + TXN_ARCHIVER_RETRY_MS;
    }
    a->failing = err != 0;
}

static void on_evicted(struct daemon *daemon, const void *arg, int err,
                       const struct apply_result *result)
{
    (void)arg;
    if (err == 0)
        err = result->err;
    end_batch(daemon, err, tg_strerror(err));
}

static void on_put(struct daemon *daemon, const void *arg, int err, const char *error,
                   const void *reply)
{
    const struct command command = {.type = COMMAND_TXN_EVICT,
                                    .evict = *(const struct command_evict *)arg};

    (void)reply;
    if (err != 0) {
        end_batch(daemon, err, error);
        return;
    }
    FAILPOINT("archive.put_before_evict");
    daemon_propose(daemon, &command, on_evicted, DAEMON_NO_ARG);
}

/* Encodes the first `count` finished transactions, or as many as fit a put. Returns their number. */
static uint32_t encode_batch(struct txn_archiver *a, const struct state *state, uint32_t count,
                             struct buf *rows)
{
    for (;; count /= 2) {
        const struct txn *txn = state->txns.finished.first;

        TG_CHECK(count > 0);
        for (uint32_t i = 0; i < count; i++, txn = txn->next)
            a->batch[i] = txn;
        buf_clear(rows);
        txn_rows_encode(a->batch, count, rows);
        if (rows->len <= ARCHIVE_PUT_BYTES_MAX)
            return count;
    }
}

static void run(struct daemon *daemon)
{
    struct txn_archiver *a = (struct txn_archiver *)daemon;
    struct archive_store *archive = daemon->context->archive;
    const struct state *state = daemon_state(daemon);
    struct buf rows = BUF_INIT;

    if (daemon->calls != NULL || daemon_now_ms(daemon) < a->retry_at_ms)
        return;
    uint32_t count = txn_archiver_plan(state, daemon_elapsed_ms(daemon),
                                       daemon->context->options.archive_after_ms);
    if (count == 0)
        return;
    const struct command_evict evict = {
        state->txns.evicted + encode_batch(a, state, count, &rows),
        state->txns.evicted_labels.losses,
        LABEL_FILTER_LIMIT(daemon->context->options.state_memory_max)};
    if (rows.err == 0)
        archive->ops->put(archive, buf_slice(&rows), daemon_call_end,
                          daemon_call_begin(daemon, on_put, DAEMON_ARG(evict)));
    else
        end_batch(daemon, rows.err, tg_strerror(rows.err));
    buf_close(&rows);
}

const struct daemon_type txn_archiver = {
    .name = "txn_archiver",
    .quarantine_effect = "finished transactions stay in memory, so loads are finally refused",
    .size = sizeof(struct txn_archiver),
    .run = run,
    .after_batch = run};
