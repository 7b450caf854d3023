/* SPDX-License-Identifier: Apache-2.0 */
/* The apply function of each command.
 *
 * An apply function validates everything before it changes anything, so a refused command has no
 * effect. It returns 0, or an error with a message in result->msg. It must be deterministic: its
 * only inputs are the state and the command. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_HANDLERS_H
#define TG_COORDINATOR_MACHINE_APPLY_HANDLERS_H

#include "coordinator/machine/apply/apply.h"

#define DECLARE_HANDLER(NAME, id, body, apply, ...)                      \
    int apply(struct state *state, const struct command_##body *command, \
              struct apply_result *result);
COMMANDS(COMMAND_IGNORE, DECLARE_HANDLER)

#endif
