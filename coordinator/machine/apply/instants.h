/* SPDX-License-Identifier: Apache-2.0 */
/* How commands record instants. Requesting and completing a maintenance action take one
 * timestamp each, which command_timestamps() must allow for. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_INSTANTS_H
#define TG_COORDINATOR_MACHINE_APPLY_INSTANTS_H

#include "coordinator/machine/state/state.h"

/* Records a transaction that has just become VISIBLE or ABORTED. */
void instant_add_txn(struct state *state, const struct txn *txn);

/* Adds an event by the acting user to the audit trail. Takes one timestamp. */
void instant_add_event(struct state *state, const struct audit_note *note);

/* Adds a REQUESTED instant. The caller may set its label, reason, version and statistics and make
 * it INFLIGHT, now or after finding it again with timeline_pending(). The caller also bounds the
 * number of pending instants. Purging the table discards them. */
struct instant *instant_request(struct state *state, const struct table *table,
                                enum instant_action action, version_t version);
/* Completes a pending instant and frees it. */
void instant_complete(struct state *state, struct instant *instant);

#endif
