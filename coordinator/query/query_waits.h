/* SPDX-License-Identifier: Apache-2.0 */
/* Committed statements (TRUNCATE) whose response waits for their transaction to become visible. */
#ifndef TG_COORDINATOR_QUERY_QUERY_WAITS_H
#define TG_COORDINATOR_QUERY_QUERY_WAITS_H

#include <stdint.h>

#include "coordinator/state/state.h"

enum { QUERY_VISIBLE_WAIT_MS = 10000 }; /* then the statement succeeds anyway */

struct query_call;

struct query_waits {
    struct query_call *first;
};

/* Completes the statements that are visible or have timed out. Call after every applied batch and
 * on a timer. */
void query_waits_run(struct query_waits *waits, const struct state *state, uint64_t now_ms);
/* Completes all statements, on loss of leadership or shutdown. They succeed: any later leader will
 * publish a committed transaction. */
void query_waits_end(struct query_waits *waits);

#endif
