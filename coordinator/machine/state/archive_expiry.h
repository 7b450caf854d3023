/* SPDX-License-Identifier: Apache-2.0 */
/* Which records of the archive have expired (rule 29: only the log expires archived records). Pure
 * functions.
 *
 * ARCHIVE_EXPIRE raises two cutoffs, timeline.expired_us and txns.expired. A record at or below
 * them has expired, unless it is that of a version which its table retains. An expired version
 * never returns, so a record stays expired, and a deletion is safe however late it takes effect. */
#ifndef TG_COORDINATOR_MACHINE_STATE_ARCHIVE_EXPIRY_H
#define TG_COORDINATOR_MACHINE_STATE_ARCHIVE_EXPIRY_H

#include "coordinator/machine/state/state.h"

#define ARCHIVE_KEEP_MS_DEFAULT (UINT64_C(90) * 24 * 3600 * 1000)

/* The retention period, or 0 if it is unlimited. option_ms is 0 for the cluster's default. */
uint64_t archive_keep_ms(const struct state *state, uint64_t option_ms);

/* Whether the record of a finished transaction, or of a completed instant, has expired. */
bool archive_txn_has_expired(const struct state *state, const struct txn *txn);
bool archive_instant_has_expired(const struct state *state, const struct instant *instant);
/* Whether all instants of the page have expired. For a table that is still stored, only the page's
 * time range is used, so `instants` may be empty. */
bool archive_page_has_expired(const struct state *state, const struct timeline_page *page);

/* Whether the transaction is aborted, and so old that a later one with its label may have committed
 * and been deleted. It then says nothing about the label. */
bool archive_abort_is_stale(const struct state *state, const struct txn *txn);

/* For a transaction that is neither in memory nor in the archive. Returns TG_EXPIRED if its record
 * may have been deleted, and otherwise 0. */
int archive_check_missing(const struct state *state, txn_id id, struct tg_errmsg *msg);

#endif
