/* SPDX-License-Identifier: Apache-2.0 */
/* What other commands must record for UNDO_DDL. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_UNDO_DDL_H
#define TG_COORDINATOR_MACHINE_APPLY_UNDO_DDL_H

#include "coordinator/machine/state/state.h"

/* Records that a statement has changed the table's definition without making a version. The statement
 * that made the latest version can then no longer be undone. */
static inline void table_note_redefined(const struct state *state, struct table *table)
{
    if (state_has(state, FEATURE_UNDO_DDL))
        table->redefined = table->committed + 1;
}

#endif
