/* SPDX-License-Identifier: Apache-2.0 */
/* The transaction section of a snapshot. */
#ifndef TG_COORDINATOR_MACHINE_SNAPSHOT_SNAPSHOT_TXN_H
#define TG_COORDINATOR_MACHINE_SNAPSHOT_SNAPSHOT_TXN_H

#include "coordinator/machine/state/state.h"

void txn_table_encode(const struct txn_table *txns, struct buf *out);
/* The header and the catalog must have been decoded. For `strip`, see state_decode_stripped.
 * Errors are sticky in the cursor. */
void txn_table_decode(struct cursor *cursor, struct state *state, bool strip);

#endif
