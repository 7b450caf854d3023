/* SPDX-License-Identifier: Apache-2.0 */
/* LMDB transactions and cursors with a sticky error, so that a sequence of operations needs only
 * one check at the end. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_LMDB_TXN_H
#define TG_PARTICIPANT_STORAGE_STORE_LMDB_TXN_H

#include <pthread.h>
#include <stdbool.h>

#include "common/base/buf.h"
#include "participant/storage/store/lmdb_env.h"

/* Returned keys and values point into the map. They are valid until the transaction ends or
 * writes. */
struct lmdb_txn {
    struct lmdb_env *env;
    MDB_txn *txn;
    int err; /* the first error; a missing key is not an error */
    bool writable;
    pthread_t owner; /* the thread that began it */
};

/* The calling thread's deadline; see store_set_read_deadline. */
void lmdb_txn_set_deadline(uint64_t deadline_us);
bool lmdb_txn_has_deadline(void);

/* Begins a read transaction. On failure (TG_BUSY if all reader slots are in use, or after the
 * deadline) there is nothing to abort. */
int lmdb_txn_read(struct lmdb_env *env, struct lmdb_txn *txn);
/* Begins a write transaction; one per environment at a time. It must end on the same thread. */
int lmdb_txn_write(struct lmdb_env *env, struct lmdb_txn *txn);
void lmdb_txn_abort(struct lmdb_txn *txn);
/* Returns 0 once durable. If txn->err is set, aborts and returns it. */
int lmdb_txn_commit(struct lmdb_txn *txn);

/* Returns false if the key is missing or on error. */
bool lmdb_txn_get(struct lmdb_txn *txn, MDB_dbi database, struct slice key, struct slice *value);
/* Starts reading the pages of a value, or of a part of one, that are not in memory; touching them
 * would read one at a time. Returns whether any are missing. With a deadline it then sets TG_BUSY
 * instead. */
bool lmdb_txn_prefetch(struct lmdb_txn *txn, struct slice bytes);
/* Like lmdb_txn_prefetch, for bytes that are about to be read. Skips the system call for a page or
 * two. Returns txn->err. */
int lmdb_txn_fetch(struct lmdb_txn *txn, struct slice bytes);
void lmdb_txn_put(struct lmdb_txn *txn, MDB_dbi database, struct slice key, struct slice value);
/* Like lmdb_txn_put, but closes `value` and makes its error sticky. */
void lmdb_txn_put_buf(struct lmdb_txn *txn, MDB_dbi database, struct slice key, struct buf *value);
/* Deleting a missing key is not an error. */
void lmdb_txn_delete(struct lmdb_txn *txn, MDB_dbi database, struct slice key);

struct lmdb_cursor {
    struct lmdb_txn *txn;
    MDB_cursor *cursor;
    struct slice key; /* at the current position */
    struct slice value;
};

/* Returns false on error, in which case the cursor must not be closed. */
bool lmdb_cursor_open(struct lmdb_cursor *cursor, struct lmdb_txn *txn, MDB_dbi database);
void lmdb_cursor_close(struct lmdb_cursor *cursor);
/* Moves to the first key >= `key`. Returns false if there is none or on error. */
bool lmdb_cursor_seek(struct lmdb_cursor *cursor, struct slice key);
/* Moves to the last key <= `key`. */
bool lmdb_cursor_seek_back(struct lmdb_cursor *cursor, struct slice key);
bool lmdb_cursor_next(struct lmdb_cursor *cursor);
/* Deletes the current entry; lmdb_cursor_next then moves to its successor. */
void lmdb_cursor_delete(struct lmdb_cursor *cursor);

#endif
