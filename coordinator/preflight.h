/* SPDX-License-Identifier: Apache-2.0 */
/* Checks with the other coordinators that no cluster exists before bootstrapping from an empty
 * directory. A node that lost its disk must not return under its old id (rule 12 in
 * docs/internals/transactions.md).
 *
 * Bootstrap proceeds when every peer reports no cluster and has finished its own check, so no peer
 * mistakes the new cluster for an old one. After a timeout a majority is enough, and the missing
 * coordinators have to join later. */
#ifndef TG_COORDINATOR_PREFLIGHT_H
#define TG_COORDINATOR_PREFLIGHT_H

#include "common/net/loop.h"
#include "common/proto/msg_status.h"
#include "coordinator/rpc/dispatch.h"

enum {
    PREFLIGHT_TIMEOUT_MS = 400,    /* per request */
    PREFLIGHT_PAUSE_MS = 20,       /* between rounds */
    PREFLIGHT_WAIT_ALL_MS = 10000, /* after this, a majority is enough */
    PREFLIGHT_LOG_MS = 5000        /* between progress messages */
};

struct preflight;

/* `done` is called once, asynchronously, with 0 or with TG_REFUSED and an error message. Only self
 * and the peers are read from dispatch. *phase is updated as the check progresses. */
int preflight_start(struct loop *loop, const struct dispatch *dispatch, const char *secret,
                    enum status_phase *phase, void (*done)(void *data, int err, const char *reason),
                    void *data, struct preflight **preflight, struct tg_errmsg *msg);
/* Cancels the check if it is in progress. Accepts NULL. Must not be called from `done`. */
void preflight_close(struct preflight *preflight);

#endif
