/* SPDX-License-Identifier: Apache-2.0 */
/* How finished transactions are stored in the archive. Pure functions. Integers in keys are 8 bytes,
 * big-endian; ~ inverts them, so that the newest sorts first.
 *
 *     key                                            value
 *     'x', ~(id / TXN_GROUP), checksum of the value  records of transactions in that group (txn_record)
 *     'l', database, label, NUL, ~id                 empty; the record if written at level 1
 *     'l', database, stem, 1, label's hash, ~id      if the label ends with a UUID: empty
 *
 * The records of a group are packed, and a label's row only refers to its record,
 * which the same put stores. A stem is a label with only the first four digits of its UUID, which would
 * otherwise be the largest part of the archive. Such a row may thus belong to another label.
 *
 * A group has several rows if its transactions were archived at different times, and a repeated put may
 * store a transaction in more than one. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_TXN_ROWS_H
#define TG_COORDINATOR_LEADER_ARCHIVE_TXN_ROWS_H

#include "coordinator/machine/state/txn.h"

enum { TXN_GROUP = 32 };

/* Appends the rows of these transactions, and sorts the array by id. Errors are sticky in rows. */
void txn_rows_encode(const struct txn **txns, uint32_t count, struct buf *rows);

/* Appends, with empty values, the rows by label that may have been put together with `group`, the value
 * of a row by id that has the transaction. */
void txn_rows_append_label_keys(const struct txn *txn, struct slice group, struct buf *rows);

/* Set [from, to) to the keys of one label or of all labels with a prefix, and to the keys that cover
 * the ids from low to high inclusive. */
void txn_rows_label_range(db_id db, const char *label, bool prefix, struct buf *from,
                          struct buf *to);
void txn_rows_id_range(txn_id low, txn_id high, struct buf *from, struct buf *to);
/* The label range omits rows whose stem is shorter than the label or prefix. Each call sets the next
 * range of those, or returns false if there is none. *next starts at 0. */
bool txn_rows_stem_range(db_id db, const char *label, bool prefix, size_t *next, struct buf *from,
                         struct buf *to);

/* The key of a row by label. */
struct txn_reference {
    txn_id id;
    bool is_stem;
    char label[LABEL_BYTES]; /* or its stem */
};
/* Returns 0 or TG_CORRUPT. */
int txn_rows_read_reference(struct slice key, struct txn_reference *reference);
/* The id / TXN_GROUP of a row by id. */
uint64_t txn_rows_read_group(struct slice key);
/* Points `records` at those of a value, which are unpacked into `scratch` if need be. */
void txn_rows_read_records(struct slice value, struct buf *scratch, struct cursor *records);

/* Decodes the next record into a transaction that belongs to no table. Returns NULL on an error,
 * which is sticky in the cursor. Free the result with txn_copy_free, which accepts NULL. */
struct txn *txn_copy_read(struct cursor *records);
struct txn *txn_copy(const struct txn *txn); /* exits if memory runs out */
void txn_copy_free(struct txn *txn);

/* A qsort comparator for pointers to transactions. */
int txn_compare_newest_first(const void *a, const void *b);

#endif
