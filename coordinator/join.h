/* SPDX-License-Identifier: Apache-2.0 */
/* Joins an existing cluster with an empty data directory. The node waits until an operator adds it
 * under an unused id (rule 12 in docs/internals/transactions.md). The log records the id with a random nonce
 * kept in the directory, so no other directory can start under that id. */
#ifndef TG_COORDINATOR_JOIN_H
#define TG_COORDINATOR_JOIN_H

#include "common/base/random.h"
#include "common/net/loop.h"
#include "common/proto/msg_coordinator.h"
#include "coordinator/rpc/dispatch.h"

enum {
    JOIN_TIMEOUT_MS = 1000, /* per request */
    JOIN_PAUSE_MS = 100,    /* between rounds */
    JOIN_LOG_MS = 5000      /* between progress messages */
};

struct join;

/* Reads the nonce for id from DATA_DIR/join, or generates one and stores it durably. Returns TG_IO
 * or TG_NOSPACE. */
int join_nonce(const char *data_dir, uint64_t id, struct random_source *random, uint64_t *nonce,
               struct tg_errmsg *msg);

/* `done` is called once, asynchronously: with 0 and the member list on admission, or with
 * TG_REFUSED and an error message. Only self and the peers are read from dispatch. */
int join_start(struct loop *loop, const struct dispatch *dispatch, const char *secret,
               uint64_t nonce,
               void (*done)(void *data, int err, const char *reason,
                            const struct member_list *members),
               void *data, struct join **join, struct tg_errmsg *msg);
/* Cancels the join if it is in progress. Accepts NULL. Must not be called from `done`. */
void join_close(struct join *join);

#endif
