/* SPDX-License-Identifier: Apache-2.0 */
/* The intent log, DATA/intent-log: makes a small seal durable with one sync, before LMDB has it
 * (docs/internals/transactions.md, rule 25: an acknowledged seal is durable). Private to this
 * module. Thread-safe unless noted. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_INTENT_LOG_H
#define TG_PARTICIPANT_STORAGE_STORE_INTENT_LOG_H

#include "participant/storage/store/intent_record.h"
#include "participant/storage/store/rowset_store.h"

enum { INTENT_LOG_BLOCK_BYTES = 4096 /* the unit of its writes */ };

struct intent_log;
struct store_work;

/* A seal that has been verified but not yet committed. */
struct intent {
    txn_id txn;
    rowset_id rowset;
    struct store_work *seal; /* for the meta writer; its `done` only frees it */
};

/* Creates the log in memory, and touches no file. The store's meta writer must be running. */
struct intent_log *intent_log_open(struct store *store);
/* Responds to all appends and ends the log's thread. Call it before the meta writer stops, and
 * intent_log_close afterwards. No other call may be in progress. Both accept NULL. */
void intent_log_stop(struct intent_log *log);
void intent_log_close(struct intent_log *log);

/* Rebuilds intent->seal from a record during replay. Leaves it NULL if the seal is already
 * committed or fails. A record that is invalid or meets corruption is skipped. */
typedef int intent_log_prepare(struct store *store, const struct intent_record *record,
                               struct intent *intent);
/* Commits the records that LMDB lacks; call it once, before the store is used. If they do not fit,
 * it succeeds, and the writer keeps trying. Errors: TG_IO, TG_NOMEM, and the others of
 * `prepare`. */
int intent_log_replay(struct intent_log *log, intent_log_prepare *prepare, struct tg_errmsg *msg);

/* Begins to accept appends. Blocks. If there is no space for the
 * file, the log's thread keeps trying. Further calls do nothing. */
void intent_log_start(struct intent_log *log);

/* Whether it is worth preparing an append for a payload of this size. */
bool intent_log_accepts(struct intent_log *log, size_t payload_bytes);
/* Takes over intent->seal and copies the slices. `done` is called on the log's thread, with 0 once
 * the record is durable, or with TG_NOSPACE. Never waits for the disk. Returns false, and does
 * nothing, if the log is full or not started, or if LMDB is short of space. */
bool intent_log_append(struct intent_log *log, const struct intent *intent, struct slice message,
                       struct slice payload, rowset_store_done done, void *data);

/* Whether a seal of the rowset awaits its commit. If so, appends its record to the bufs, unless
 * they are NULL. */
bool intent_log_find(struct intent_log *log, rowset_id rowset, struct buf *message,
                     struct buf *payload);

/* Writes to the file since the store was opened; each is one sync. */
uint64_t intent_log_syncs(const struct intent_log *log);

#endif
