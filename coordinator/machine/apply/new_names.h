/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses new names that cannot be shown or put into a URL. Objects that already have such a name keep working,
 * and a restore of a backup may give it again. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_NEW_NAMES_H
#define TG_COORDINATOR_MACHINE_APPLY_NEW_NAMES_H

#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

/* Returns TG_INVALID if the command would give such a name, and otherwise 0. Users and jobs have stricter
 * rules. */
int new_names_check(const struct state *state, const struct command *command,
                    struct tg_errmsg *msg);

#endif
