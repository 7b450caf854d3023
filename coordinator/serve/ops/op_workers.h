/* SPDX-License-Identifier: Apache-2.0 */
/* Threads for the part of a query whose cost the client controls, so that it cannot delay Raft. The
 * functions run on the event loop. */
#ifndef TG_COORDINATOR_SERVE_OPS_OP_WORKERS_H
#define TG_COORDINATOR_SERVE_OPS_OP_WORKERS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/memory_budget.h"
#include "common/net/loop.h"

struct op_workers;

struct op_workers *op_workers_open(struct loop *loop, struct memory_budget *memory);
/* Waits for the work that is running, and completes all work with TG_NOT_LEADER. Later work is refused
 * in the same way. Accepts NULL. */
void op_workers_stop(struct op_workers *workers);
/* Call after op_workers_stop, once no query can submit work. Accepts NULL. */
void op_workers_close(struct op_workers *workers);

/* Runs `work` on a worker, and then `done` on the loop, with the result of `work` or TG_NOT_LEADER.
 * Users share the threads by fair_share.h. Returns TG_BUSY if too much is waiting,
 * TG_NOT_LEADER or TG_NOMEM; then neither function is called. */
int op_workers_submit(struct op_workers *workers, const char *user, int (*work)(void *data),
                      void (*done)(void *data, int err), void *data);
/* For long work that needs the state. Calls `step` with 0 on the loop, at most once per turn, until it returns
 * false; or for the last time with TG_NOT_LEADER. One such work runs at a time, so that only one holds memory. Returns
 * TG_BUSY or TG_NOT_LEADER; then `step` is not called. */
int op_workers_take_turns(struct op_workers *workers, const char *user,
                          bool (*step)(void *data, int err), void *data);

#endif
