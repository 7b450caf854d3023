/* SPDX-License-Identifier: Apache-2.0 */
/* The catalog section of a snapshot. */
#ifndef TG_COORDINATOR_MACHINE_SNAPSHOT_SNAPSHOT_CATALOG_H
#define TG_COORDINATOR_MACHINE_SNAPSHOT_SNAPSHOT_CATALOG_H

#include "coordinator/machine/state/state.h"

void catalog_encode(const struct catalog *catalog, struct buf *out);
/* The header must have been decoded. For `strip`, see state_decode_stripped. Errors are sticky in the
 * cursor. */
void catalog_decode(struct cursor *cursor, struct state *state, bool strip);

#endif
