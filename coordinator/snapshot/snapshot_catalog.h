/* SPDX-License-Identifier: Apache-2.0 */
/* The catalog section of a snapshot. */
#ifndef TG_COORDINATOR_SNAPSHOT_SNAPSHOT_CATALOG_H
#define TG_COORDINATOR_SNAPSHOT_SNAPSHOT_CATALOG_H

#include "coordinator/state/catalog.h"

void catalog_encode(const struct catalog *catalog, struct buf *out);
/* Errors are sticky in the cursor. */
void catalog_decode(struct cursor *cursor, struct catalog *catalog);

#endif
