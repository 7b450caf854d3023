/* SPDX-License-Identifier: Apache-2.0 */
/* How finished transactions are stored in the archive. Pure functions. Integers in keys are 8 bytes,
 * big-endian; ~ inverts them, so that the newest sorts first.
 *
 *     key                                            value
 *     'l', database, label, NUL, ~id                 the transaction's record (txn_record)
 *     'x', ~(id / TXN_GROUP), checksum of the value  records of transactions in that group
 *
 * Grouping by id nearly halves the number of rows. A group has several rows if its transactions were
 * archived at different times, and a repeated put may store a transaction in more than one. */
#ifndef TG_COORDINATOR_ARCHIVE_TXN_ROWS_H
#define TG_COORDINATOR_ARCHIVE_TXN_ROWS_H

#include "coordinator/state/txn.h"

enum { TXN_GROUP = 32 };

/* Appends the rows of these transactions, and sorts the array by id. Errors are sticky in rows. */
void txn_rows_encode(const struct txn **txns, uint32_t count, struct buf *rows);

/* Set [from, to) to the keys of one label or of all labels with a prefix, and to the keys that cover
 * the ids from low to high inclusive. */
void txn_rows_label_range(db_id db, const char *label, bool prefix, struct buf *from,
                          struct buf *to);
void txn_rows_id_range(txn_id low, txn_id high, struct buf *from, struct buf *to);

/* Decodes the next record into a transaction that belongs to no table. Returns NULL on an error,
 * which is sticky in the cursor. Free the result with txn_copy_free, which accepts NULL. */
struct txn *txn_copy_read(struct cursor *records);
struct txn *txn_copy(const struct txn *txn); /* exits if memory runs out */
void txn_copy_free(struct txn *txn);

/* A qsort comparator for pointers to transactions. */
int txn_compare_newest_first(const void *a, const void *b);

#endif
