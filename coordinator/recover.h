/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate-coordinator --recover-alone: after the permanent loss of a majority, makes one surviving
 * coordinator the only member of the cluster. */
#ifndef TG_COORDINATOR_RECOVER_H
#define TG_COORDINATOR_RECOVER_H

#include <stdbool.h>

#include "coordinator/options.h"

#define RECOVER_FLAG   "--recover-alone"
#define RECOVER_ACCEPT "--accept-loss"

/* Prints the log position, then recovers if `accepted` and otherwise explains the consequences.
 * Returns the exit status: 0 if it recovered, 1 if not. */
int recover_run(const struct coordinator_options *options, bool accepted);

#endif
