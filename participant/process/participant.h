/* SPDX-License-Identifier: Apache-2.0 */
/* The participant process: creates and connects its components, and orders startup and shutdown. */
#ifndef TG_PARTICIPANT_PROCESS_PARTICIPANT_H
#define TG_PARTICIPANT_PROCESS_PARTICIPANT_H

#include "participant/process/options.h"

/* Runs until SIGTERM or SIGINT, or until the cluster fences this node. Returns the exit status: 0
 * after a clean shutdown, 1 if startup failed (the reason is logged), 3 if the node was fenced or
 * its registration was rejected. */
int participant_run(const struct participant_options *options);
/* Shrinks the files in options->data_dir, prints the result and returns the exit status. */
int participant_shrink(const struct participant_options *options);

#endif
