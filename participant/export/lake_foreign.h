/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares a location for replacing what another program has committed, there or in a catalog. The
 * rules are in iceberg_foreign.h. The state must be as it was loaded or committed. Each function
 * may set the location's `needs_commit`. Blocking. Errors are those of lake_round.h. */
#ifndef TG_PARTICIPANT_EXPORT_LAKE_FOREIGN_H
#define TG_PARTICIPANT_EXPORT_LAKE_FOREIGN_H

#include "common/base/json.h"
#include "participant/export/lake_location.h"

/* TG_CONFLICT if replacing the table metadata `theirs` would discard a change of rows, or the only
 * copy of some rows. `reset` ends that message, and tells the user how to remove `theirs`. */
int lake_foreign_check(struct lake_location *location, const struct json_value *theirs,
                       const char *reset, struct tg_errmsg *msg);
/* Gives the next commit the foreign properties, refs and comments of `theirs`. */
int lake_foreign_inherit(struct lake_location *location, const struct json_value *theirs,
                         struct tg_errmsg *msg);
/* Does both for the location's newest metadata, if another program has written that. */
int lake_foreign_review_location(struct lake_location *location, struct tg_errmsg *msg);

#endif
