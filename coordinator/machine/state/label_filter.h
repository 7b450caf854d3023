/* SPDX-License-Identifier: Apache-2.0 */
/* An approximate set of the labels that were evicted to the archive and have not expired. It has no
 * false negatives, so a begin whose label is not in it needs no archive lookup.
 *
 * The set is a list of generations, each a split-block Bloom filter (Putze, Sanders and Singler,
 * "Cache-, Hash- and Space-Efficient Bloom Filters", 2007). Labels go into the newest generation,
 * and a generation is dropped once all its labels have expired. A full generation uses 3 bytes per
 * label and has a false positive rate of about 0.02 %. At the memory limit the newest one is
 * overfilled, which only causes more lookups.
 *
 * A second filter keeps committed labels for months, in the memory that is left. It must not add
 * noticeably to the lookups, so it uses 8 bytes per label, for 0.0001 % in each generation, and is
 * never overfilled: at its limit, it drops the oldest generation. */
#ifndef TG_COORDINATOR_MACHINE_STATE_LABEL_FILTER_H
#define TG_COORDINATOR_MACHINE_STATE_LABEL_FILTER_H

#include "coordinator/machine/state/txn.h"

enum { LABEL_GENERATIONS_MAX = 48, LABEL_GENERATION_BYTES_MAX = 8 * 1024 * 1024 };

#define LABEL_FILTER_LIMIT(state_memory_max) ((state_memory_max) / 8 * 3)

#define LABEL_GENERATION_FIELDS(F)                                                  \
    F(UINT(uint64_t), labels)                                                       \
    F(UINT(txn_id), lowest_id)                                                      \
    F(UINT(uint64_t), first_ms) /* elapsed times at which its transactions ended */ \
    F(UINT(uint64_t), last_ms)                                                      \
    F(BYTES(size, LABEL_GENERATION_BYTES_MAX), bits)                                \
    F(ADDED(BOOL), lost) /* its transactions may be missing from the archive */
RECORD_DECLARE(label_generation, LABEL_GENERATION_FIELDS);

/* Zeroed when empty. Free it with record_close. */
#define LABEL_FILTER_FIELDS(F)                                                         \
    F(BOOL, has_expired) /* the archive has labels that are no longer in the filter */ \
    F(ARRAY(RECORD(label_generation), count, LABEL_GENERATIONS_MAX),                   \
      generations)                       /* oldest first */                            \
    F(ADDED(UINT(uint64_t)), losses)     /* how often the archive has lost rows */     \
    F(SINCE(3, UINT(uint64_t)), lost_us) /* see archive_table_date_loss */
RECORD_DECLARE(label_filter, LABEL_FILTER_FIELDS);

bool label_filter_may_contain(const struct label_filter *filter, db_id db, const char *label);
/* The elapsed time until which the label may belong to a lost transaction, or 0. NULL is any
 * label. */
uint64_t label_filter_lost_until(const struct label_filter *filter, db_id db, const char *label,
                                 uint64_t keep_ms);
uint64_t label_filter_bytes(const struct label_filter *filter);
/* The lowest id of the transactions in the filter, or UINT64_MAX if it is empty. */
txn_id label_filter_lowest_id(const struct label_filter *filter);

/* Adds the label of a finished transaction. keep_ms is the lifetime of a label. If is_dense, a
 * generation of the largest size takes 2 bytes per label, for 0.13 % of false positives. */
void label_filter_add(struct label_filter *filter, const struct txn *txn, uint64_t keep_ms,
                      uint64_t bytes_max, bool is_dense);
/* Adds a label to the second filter, and drops the oldest generations that exceed bytes_max. */
void label_filter_add_sparse(struct label_filter *filter, const struct txn *txn, uint64_t keep_ms,
                             uint64_t bytes_max);
/* Drops the oldest generations until the rest take at most bytes_max. */
void label_filter_shrink(struct label_filter *filter, uint64_t bytes_max);
void label_filter_expire(struct label_filter *filter, uint64_t elapsed_ms, uint64_t keep_ms);
/* Records that the archive has lost rows. It is unknown which. */
void label_filter_set_lost(struct label_filter *filter);

#endif
