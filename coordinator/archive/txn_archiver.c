/* SPDX-License-Identifier: Apache-2.0 */
/* Archives and evicts one batch of transactions at a time. */
#include "coordinator/archive/txn_archiver.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "coordinator/archive/txn_rows.h"

struct txn_archiver {
    struct consensus *consensus;
    struct archive_store *store;
    struct clock *clock;
    uint64_t after_ms;
    struct consensus_request request;
    uint64_t until;  /* position of the last transaction of the batch in flight; 0 if idle */
    uint64_t losses; /* of the archive when that batch started */
    uint64_t retry_at_ms;
    bool failing, closed;
    struct metric *failures;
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
        bytes -= txn_charged_bytes(txn);
    }
    return count;
}

int txn_archiver_open(struct consensus *consensus, struct archive_store *store, struct clock *clock,
                      uint64_t after_ms, struct txn_archiver **archiver)
{
    struct txn_archiver *a = calloc(1, sizeof *a);

    if (a == NULL)
        return TG_NOMEM;
    a->consensus = consensus;
    a->store = store;
    a->clock = clock;
    a->after_ms = after_ms;
    a->failures = metric_counter("tidegate_archive_failures_total",
                                 "batches of transactions that could not be archived", NULL, 0);
    *archiver = a;
    return 0;
}

void txn_archiver_close(struct txn_archiver *a)
{
    if (a != NULL && a->until != 0)
        a->closed = true;
    else
        free(a);
}

static void end_batch(struct txn_archiver *a, int err, const char *error)
{
    if (a->closed) {
        free(a);
        return;
    }
    if (err != 0) {
        if (!a->failing)
            log_warn("archive", "could not archive transactions error=%s reason=%s",
                     tg_err_name(err), log_quote(error));
        metric_add(a->failures, 1);
        a->retry_at_ms = clock_monotonic_ms(a->clock) + TXN_ARCHIVER_RETRY_MS;
    }
    a->failing = err != 0;
    a->until = 0;
}

static void on_evicted(struct consensus_request *request, int err,
                       const struct apply_result *result)
{
    if (err == 0)
        err = result->err;
    end_batch(request->data, err, tg_strerror(err));
}

static void on_put(void *data, int err, const char *error, struct slice rows)
{
    struct txn_archiver *a = data;
    struct command command = {.type = COMMAND_TXN_EVICT, .evict = {a->until, a->losses}};

    (void)rows;
    if (err != 0 || a->closed) {
        end_batch(a, err, error);
        return;
    }
    FAILPOINT("archive.put_before_evict");
    a->request = (struct consensus_request){.done = on_evicted, .data = a};
    consensus_propose(a->consensus, &command, &a->request);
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

void txn_archiver_run(struct txn_archiver *a)
{
    if (a->until != 0 || !consensus_is_leader(a->consensus) ||
        clock_monotonic_ms(a->clock) < a->retry_at_ms)
        return;
    const struct state *state = consensus_state(a->consensus);
    uint32_t count =
        txn_archiver_plan(state, a->consensus->ops->elapsed_ms(a->consensus), a->after_ms);
    struct buf rows = BUF_INIT;

    if (count == 0)
        return;
    a->losses = state->txns.evicted_labels.losses;
    a->until = state->txns.evicted + encode_batch(a, state, count, &rows);
    if (rows.err == 0)
        a->store->ops->put(a->store, slice_of(rows.data, rows.len), on_put, a);
    else
        end_batch(a, rows.err, tg_strerror(rows.err));
    buf_close(&rows);
}
