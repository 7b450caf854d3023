/* SPDX-License-Identifier: Apache-2.0 */
/* A pass proposes ARCHIVE_EXPIRE, and then reads the old transactions and the old timeline pages, a
 * range at a time. It deletes a row once all records in it have expired. The rows of a transaction's
 * label go in the same deletion, so that none refers to a missing record.
 *
 * Nothing records how far a pass has come. After a crash the next one starts over, which also finds the
 * rows that a late put has brought back. One operation is in flight at a time. */
#include "coordinator/leader/archive/expiry_daemon.h"

#include <inttypes.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/leader/archive/timeline_rows.h"
#include "coordinator/leader/archive/txn_rows.h"
#include "coordinator/machine/state/archive_expiry.h"

enum {
    PASSES_PER_PERIOD = 32, /* ages are no more exact; see age_map.h */
    READ_ROWS = 64,         /* decoded in one turn of the loop: up to 2,048 transactions */
    RETRY_MS = 1000
};

struct expiry_daemon {
    struct daemon base;
    enum { IDLE, TXNS, PAGES } phase;
    uint64_t due_ms;     /* of the next pass, or of a retry within one */
    struct buf from, to; /* the keys of this phase that remain */
    struct buf next;     /* `from` after the rows that are being deleted; empty at the end */
    uint32_t read_rows;
    uint64_t deleting, deleted; /* rows */
    bool failing;
};

static void step(struct expiry_daemon *d);

static uint64_t keep_ms(const struct daemon *daemon)
{
    return archive_keep_ms(daemon_state(daemon), daemon->context->options.archive_keep_ms);
}

static void retry_later(struct expiry_daemon *d, const char *error)
{
    if (!d->failing)
        log_warn("archive", "could not delete expired records reason=%s", log_quote(error));
    d->failing = true;
    d->due_ms = daemon_now_ms(&d->base) + RETRY_MS;
}

/* ---- Choosing rows ---- */

static void add_txn_row(struct expiry_daemon *d, struct slice key, struct slice value,
                        struct buf *keys)
{
    struct buf scratch = BUF_INIT;
    const size_t start = keys->len;
    struct cursor records;
    bool has_expired;

    txn_rows_read_records(value, &scratch, &records);
    do {
        struct txn *txn = txn_copy_read(&records);

        has_expired = txn != NULL && archive_txn_has_expired(daemon_state(&d->base), txn);
        if (has_expired)
            txn_rows_append_label_keys(txn, value, keys);
        txn_copy_free(txn);
    } while (has_expired && cursor_left(&records) > 0);
    buf_close(&scratch);
    if (has_expired)
        archive_row_append(keys, key, slice_of(NULL, 0));
    else
        keys->len = start;
    d->deleting += has_expired;
}

static void add_page_row(struct expiry_daemon *d, struct slice key, struct slice value,
                         struct buf *keys)
{
    const struct state *state = daemon_state(&d->base);
    struct timeline_page page;
    timeline_id source;

    if (timeline_row_decode(key, value, &page, &source) == 0) {
        if (page.after_us > state->timeline.expired_us) { /* skip the others that are too new */
            timeline_key(page.timeline, state->timeline.expired_us, &d->next);
        } else if (archive_page_has_expired(state, &page)) {
            archive_row_append(keys, key, slice_of(NULL, 0));
            d->deleting++;
        }
    }
    record_close(timeline_page_record, &page);
}

/* A row that does not decode stays. */
static void choose_rows(struct expiry_daemon *d, struct slice bytes, struct buf *keys)
{
    struct slice key, value;
    struct cursor rows;

    d->deleting = 0;
    buf_clear(&d->next);
    cursor_init(&rows, bytes.data, bytes.len);
    while (archive_row_read(&rows, &key, &value)) {
        buf_clear(&d->next);
        buf_append(&d->next, key.data, key.len);
        buf_append_u8(&d->next, 0);
        (d->phase == TXNS ? add_txn_row : add_page_row)(d, key, value, keys);
    }
    TG_CHECK_MEMORY(keys->err == 0 && d->next.err == 0);
}

/* ---- A pass ---- */

static void advance(struct expiry_daemon *d)
{
    d->failing = false;
    d->deleted += d->deleting;
    buf_clear(&d->from);
    if (d->next.len > 0) {
        buf_append(&d->from, d->next.data, d->next.len);
    } else if (d->phase == TXNS) {
        d->phase = PAGES;
        buf_clear(&d->to);
        buf_append_u8(&d->from, ARCHIVE_TIMELINE);
        buf_append_u8(&d->to, ARCHIVE_TIMELINE + 1);
    } else {
        if (d->deleted > 0)
            log_info("archive", "expired rows=%" PRIu64, d->deleted);
        d->phase = IDLE;
        d->due_ms = daemon_now_ms(&d->base) + keep_ms(&d->base) / PASSES_PER_PERIOD;
        return;
    }
    step(d);
}

static void on_deleted(struct daemon *daemon, const void *arg, int err, const char *error,
                       const void *reply)
{
    (void)arg, (void)reply;
    if (err != 0)
        retry_later((struct expiry_daemon *)daemon, error);
    else
        advance((struct expiry_daemon *)daemon);
}

static void on_read(struct daemon *daemon, const void *arg, int err, const char *error,
                    const void *rows)
{
    struct expiry_daemon *d = (struct expiry_daemon *)daemon;
    struct archive_store *archive = daemon->context->archive;
    struct buf keys = BUF_INIT;

    (void)arg;
    if (err == TG_TOO_LARGE && d->read_rows > 1) { /* transactions with many loads */
        d->read_rows /= 2;
        return;
    }
    if (err != 0) {
        retry_later(d, error);
        return;
    }
    choose_rows(d, *(const struct slice *)rows, &keys);
    if (keys.len > 0)
        archive->ops->remove(archive, buf_slice(&keys), daemon_call_end,
                             daemon_call_begin(daemon, on_deleted, DAEMON_NO_ARG));
    else
        advance(d);
    buf_close(&keys);
}

static void step(struct expiry_daemon *d)
{
    struct archive_store *archive = d->base.context->archive;

    TG_CHECK_MEMORY(d->from.err == 0 && d->to.err == 0);
    archive->ops->range(archive, buf_slice(&d->from), buf_slice(&d->to), d->read_rows,
                        daemon_call_end, daemon_call_begin(&d->base, on_read, DAEMON_NO_ARG));
}

static void on_marked(struct daemon *daemon, const void *arg, int err,
                      const struct apply_result *result)
{
    struct expiry_daemon *d = (struct expiry_daemon *)daemon;

    (void)arg, (void)result;
    if (err != 0) {
        retry_later(d, tg_strerror(err));
        return;
    }
    d->phase = TXNS;
    d->deleted = 0;
    d->read_rows = READ_ROWS;
    txn_rows_id_range(0, daemon_state(daemon)->txns.expired, &d->from, &d->to);
    step(d);
}

static void run(struct daemon *daemon)
{
    struct expiry_daemon *d = (struct expiry_daemon *)daemon;
    const struct command command = {.type = COMMAND_ARCHIVE_EXPIRE,
                                    .archive_expire.keep_ms = keep_ms(daemon)};

    if (daemon->calls != NULL || daemon_now_ms(daemon) < d->due_ms)
        return;
    if (d->phase != IDLE)
        step(d);
    else if (keep_ms(daemon) != 0 && daemon_elapsed_ms(daemon) > keep_ms(daemon))
        daemon_propose(daemon, &command, on_marked, DAEMON_NO_ARG);
}

static void release(struct daemon *daemon)
{
    struct expiry_daemon *d = (struct expiry_daemon *)daemon;

    buf_close(&d->from);
    buf_close(&d->to);
    buf_close(&d->next);
}

const struct daemon_type expiry_daemon = {.name = "expiry",
                                          .quarantine_effect = "old records stay in the archive",
                                          .size = sizeof(struct expiry_daemon),
                                          .run = run,
                                          .release = release};
