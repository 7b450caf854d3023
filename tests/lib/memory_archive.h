/* SPDX-License-Identifier: Apache-2.0 */
/* An archive_store in memory. Operations stay pending until the test performs and completes them. */
#ifndef TG_TESTS_LIB_MEMORY_ARCHIVE_H
#define TG_TESTS_LIB_MEMORY_ARCHIVE_H

#include "coordinator/leader/archive/archive_store.h"

struct memory_archive {
    struct archive_store store; /* must be first */
    struct memory_row *rows;    /* sorted by key */
    size_t row_count;
    struct memory_operation *pending; /* oldest first */
    unsigned puts, reads;             /* started so far */
    /* Deleted rows are only marked. In a copy of this struct, these choose the rows that reads see. */
    enum { MEMORY_LIVE_ROWS, MEMORY_ALL_ROWS, MEMORY_NEVER_DELETED_ROWS } view;
    uint64_t live_bytes, deleted_rows;
    bool stores_level_1; /* puts pass through memory_archive_make_level_1 */
};

/* Rewrites the transactions of a put as feature level 1 stored them; upgraded clusters have such rows. */
void memory_archive_make_level_1(struct buf *rows);

void memory_archive_init(struct memory_archive *archive);
/* Cancels the pending operations. */
void memory_archive_close(struct memory_archive *archive);
/* Removes and returns the oldest pending operation, or NULL. */
struct memory_operation *memory_archive_next(struct memory_archive *archive);
/* Writes or reads the rows. A key keeps its first value. Aborts if a put has another, unless one of
 * them is in a format of feature level 2. */
void memory_archive_perform(struct memory_archive *archive, struct memory_operation *operation);
/* Calls the operation's callback and frees it. */
void memory_archive_complete(struct memory_operation *operation, int err);
/* Completes operations with err until none is pending, and performs them if err is 0. Returns true
 * if there were any. */
bool memory_archive_run(struct memory_archive *archive, int err);

#endif
