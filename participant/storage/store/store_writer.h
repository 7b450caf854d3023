/* SPDX-License-Identifier: Apache-2.0 */
/* An environment's only writer thread. It applies all queued work items, up to a size limit, in one
 * LMDB transaction with one sync (group commit). The next group accumulates during the current
 * sync. Only deferred work items wait for a timer. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_STORE_WRITER_H
#define TG_PARTICIPANT_STORAGE_STORE_STORE_WRITER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "participant/storage/store/lmdb_txn.h"
#include "participant/storage/store/write_pace.h"

enum {
    STORE_WRITER_BATCH_BYTES =
        16 * 1024 * 1024, /* per transaction, unless one work item is larger */
    STORE_WRITER_BATCH_MAX = 16 * 1024,
    STORE_WRITER_HARD_FACTOR = 8 /* TG_BUSY beyond this multiple of queue_bytes */
};

/* Owned by the caller; must stay valid until `done` is called. */
struct store_work {
    size_t bytes;        /* estimated write size */
    bool essential;      /* frees space or completes committed work, so it may use the reserves */
    bool needs_deferred; /* fails rather than run before an earlier deferred work item */
    bool is_background;  /* set by store_writer_run; see store_writer_can_defer */
    /* Runs on the writer thread, in a transaction shared with other work items. If it returns an
     * error, it must either have changed nothing or have set txn->err. With txn->err set, the
     * transaction is aborted and each of its work items is applied again separately. */
    int (*apply)(struct store_work *work, struct lmdb_txn *txn);
    /* Runs on the writer thread in submission order; err 0 means durable. Must not wait for this
     * writer. */
    void (*done)(struct store_work *work, int err);
    struct store_work *next; /* private */
    int err;                 /* private */
};

struct store_writer;

/* Starts the writer thread. Its queue is full at queue_bytes, or at the size of two transactions
 * (write_pace.h) if that is less. */
struct store_writer *store_writer_start(struct lmdb_env *env, uint64_t queue_bytes);
/* Completes all queued work items and joins the thread. No other thread may still be inside a call
 * of this writer, even one whose work item is done. Accepts NULL. */
void store_writer_stop(struct store_writer *writer);

/* Queues work without blocking. Returns 0, TG_BUSY or TG_CLOSED; `done` is called only after 0. */
int store_writer_submit(struct store_writer *writer, struct store_work *work);

/* Begins no transaction for `ms`, or until the next call, so that the work items that are submitted
 * meanwhile share one. */
void store_writer_gather(struct store_writer *writer, uint64_t ms);

/* Whether there is ample space for a work item of this size, as of the last transaction, and no
 * deferred one is failing. Does not block. */
bool store_writer_has_space(struct store_writer *writer, size_t bytes);
/* Whether store_writer_has_space holds, and the writer keeps up with its work. Background work
 * items do not count: there is at most one for each thread, and they would make loads wait for a whole
 * commit whenever compaction catches up. Does not block. */
bool store_writer_can_defer(struct store_writer *writer, size_t bytes);
/* Queues a work item that must not be lost and need not commit for delay_ms. Deferred work items
 * are essential and are applied in order at the start of the next transaction. If they cannot be
 * committed, they are kept and tried again, and other work items, which may free space, go ahead.
 * So `done` gets an error only when the writer stops; the result of `apply` is ignored. Does not
 * block; the caller bounds their number. */
void store_writer_defer(struct store_writer *writer, struct store_work *work, uint64_t delay_ms);
/* Blocks until the deferred work items are done, if there are any. Returns 0, or why their commit
 * failed. */
int store_writer_flush(struct store_writer *writer);

/* Lowers batch_bytes and commit_ms to this writer's, if it has committed in the last seconds. */
void store_writer_lower_pace(struct store_writer *writer, struct write_pace *pace);

/* Notified when the queue is no longer full or, below its limit in bytes, when the work items
 * before the oldest waiter are written. Must stay valid until `ready` is called. */
struct store_waiter {
    void (*ready)(struct store_waiter *waiter); /* on the writer thread */
    struct store_waiter *next;
};
/* Registers the waiter and returns true if the queue is full. Otherwise `ready` is not called. */
bool store_writer_wait_capacity(struct store_writer *writer, struct store_waiter *waiter);

/* Submits a background work item and blocks until it is durable. See struct store_work for the arguments. */
int store_writer_run(struct store_writer *writer, bool essential, size_t bytes,
                     int (*apply)(void *data, struct lmdb_txn *txn), void *data);

#endif
