/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the columns of a definition in the tuples of the stream. Pure. */
#ifndef TG_CLIENT_MIRROR_LAYOUT_H
#define TG_CLIENT_MIRROR_LAYOUT_H

#include "client/mirror/definition.h"

/* Sets places[i] to the place of column i in the tuples that follow a RELATION message, or to -1 if
 * they are older than the column. The message came with transaction `xid`. It may be as old as
 * `earlier`, if that is not NULL; definition_needs_copy() must have accepted that change.
 * Returns false if the places are in doubt. */
bool layout_match(const struct definition *definition, const struct definition *earlier,
                  const struct pg_message *relation, uint32_t xid, int places[PG_COLUMNS_MAX]);

#endif
