/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the note of a command into events of the audit trail, one for each object. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_AUDIT_EVENTS_H
#define TG_COORDINATOR_MACHINE_APPLY_AUDIT_EVENTS_H

#include "coordinator/machine/apply/apply.h"

/* Before the command is applied: fills an empty buffer with the names that it would change, each a
 * char[AUDIT_OBJECT_BYTES]. There is at least one. The caller closes the buffer. */
void audit_events_find_objects(const struct state *state, const struct command *command,
                               struct buf *objects);
/* Adds an event for each of the `objects` from audit_events_find_objects. Call it after the command
 * has had an effect. */
void audit_events_add(struct state *state, const struct command *command,
                      const struct buf *objects);

#endif
