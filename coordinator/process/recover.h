/* SPDX-License-Identifier: Apache-2.0 */
/* The offline commands of tidegate-coordinator. --recover-alone makes one surviving coordinator the
 * only member after the permanent loss of a majority. --show-entry and --reject-entry get a cluster past
 * a log entry that cannot be applied. */
#ifndef TG_COORDINATOR_PROCESS_RECOVER_H
#define TG_COORDINATOR_PROCESS_RECOVER_H

#include <stdbool.h>

#include "coordinator/process/options.h"

#define RECOVER_FLAG   "--recover-alone"
#define RECOVER_ACCEPT "--accept-loss"
#define RECOVER_SHOW   "--show-entry"
#define RECOVER_REJECT "--reject-entry"

/* Prints the log position, then recovers if `accepted` and otherwise explains the consequences.
 * Returns the exit status: 0 if it recovered, 1 if not. */
int recover_run(const struct coordinator_options *options, bool accepted);

/* Prints the entry at an index, and its mark if it may be rejected. Returns the exit status. */
int recover_show_entry(const struct coordinator_options *options, const char *index);
/* Stores a mark that recover_show_entry has printed on any coordinator. Returns the exit status. */
int recover_reject_entry(const struct coordinator_options *options, const char *mark);

#endif
