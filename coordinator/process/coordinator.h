/* SPDX-License-Identifier: Apache-2.0 */
/* The coordinator process: creates and connects its components, and orders startup and shutdown. */
#ifndef TG_COORDINATOR_PROCESS_COORDINATOR_H
#define TG_COORDINATOR_PROCESS_COORDINATOR_H

#include "coordinator/process/options.h"

/* Runs until SIGTERM or SIGINT. Returns the exit status: 0 after a clean shutdown, 1 if startup
 * failed (the reason is logged). */
int coordinator_run(const struct coordinator_options *options);

#endif
