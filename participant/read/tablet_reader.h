/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a local replica on behalf of a peer (MSG_READ_TABLET, one block per request). */
#ifndef TG_PARTICIPANT_READ_TABLET_READER_H
#define TG_PARTICIPANT_READ_TABLET_READER_H

#include "common/base/memory_account.h"
#include "common/proto/msg_read.h"
#include "participant/storage/store/store.h"
#include "participant/storage/tablet/tablet_set.h"

/* Serves peers on a bounded thread pool, which users share by the rule of fair_share.h. Cursors of
 * unfinished reads are cached, so that the next request does not reopen every rowset. */
struct tablet_reader_pool;
enum {
    TABLET_READER_THREADS = 4,
    TABLET_READER_QUEUE_MAX = 1024,
    TABLET_READER_IDLE_MAX = 16, /* cached cursors */
    TABLET_READER_IDLE_MS = 5000 /* lifetime of a cached cursor */
};

/* store and tablets must outlive the pool. */
struct tablet_reader_pool *tablet_reader_pool_open(struct store *store, struct tablet_set *tablets,
                                                   struct memory_budget *memory);
/* Fails unfinished requests with TG_CLOSED and joins the threads. Accepts NULL. */
void tablet_reader_pool_close(struct tablet_reader_pool *pool);

/* Runs on a pool thread, or on the caller's with TG_BUSY. reply and payload are NULL on error;
 * otherwise they are valid during the call and the callee may take their memory. */
typedef void tablet_reader_done(void *data, int err, const struct tg_errmsg *msg,
                                struct msg_read_tablet_reply *reply, struct buf *payload);
/* Takes ownership of message. Any thread; does not block. */
void tablet_reader_serve(struct tablet_reader_pool *pool, struct msg_read_tablet *message,
                         tablet_reader_done *done, void *data);
/* Makes the unfinished request with this `call`, if there is one, end soon. Any thread. */
void tablet_reader_cancel(struct tablet_reader_pool *pool, uint64_t call);

#endif
