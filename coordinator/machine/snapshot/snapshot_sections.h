/* SPDX-License-Identifier: Apache-2.0 */
/* The large sections of a snapshot, which are decoded in this order, after the header. For `strip`,
 * see state_decode_stripped. Errors are sticky in the cursor. */
#ifndef TG_COORDINATOR_MACHINE_SNAPSHOT_SNAPSHOT_SECTIONS_H
#define TG_COORDINATOR_MACHINE_SNAPSHOT_SNAPSHOT_SECTIONS_H

#include "coordinator/machine/state/state.h"

void catalog_encode(const struct catalog *catalog, struct buf *out);
void catalog_decode(struct cursor *cursor, struct state *state, bool strip);
void txn_table_encode(const struct txn_table *txns, struct buf *out);
void txn_table_decode(struct cursor *cursor, struct state *state, bool strip);

#endif
