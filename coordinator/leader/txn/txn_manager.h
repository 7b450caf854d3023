/* SPDX-License-Identifier: Apache-2.0 */
/* Handles transaction requests on the leader by proposing commands. Runs on the loop thread. */
#ifndef TG_COORDINATOR_LEADER_TXN_TXN_MANAGER_H
#define TG_COORDINATOR_LEADER_TXN_TXN_MANAGER_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/proto/msg_reserve.h"
#include "common/proto/msg_txn.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/leader/health/health.h"

enum {
    TXN_WAIT_VISIBLE_MS_MAX = 600000 /* longest wait for VISIBLE that a caller may ask for */
};

struct txn_manager;

/* Called exactly once per request, never synchronously. `header` is the encoded response; it is
 * valid only during the callback and may be empty on error. */
typedef void txn_manager_done(void *data, int err, const struct tg_errmsg *msg,
                              struct slice header);

/* The arguments must outlive the manager. */
struct txn_manager *txn_manager_open(struct consensus *consensus, const struct health *health,
                                     struct archive_store *archive, struct clock *clock);
/* The time after which the leader aborts a precommitted transaction. Until it is set, the commit of one is
 * never held back. */
void txn_manager_set_precommit_timeout(struct txn_manager *manager, uint64_t timeout_ms);
/* Fails waiting calls with TG_NOT_LEADER and proposals in flight with TG_UNKNOWN_OUTCOME. */
void txn_manager_close(struct txn_manager *manager);

/* These copy the message. Errors are those of msg_txn.h, and TG_NOT_LEADER, TG_UNKNOWN_OUTCOME,
 * TG_BUSY or TG_NOSPACE from consensus. If the archive is needed but cannot be read, a load report
 * fails with TG_BUSY and any other request with TG_QUORUM. */
void txn_manager_begin(struct txn_manager *manager, const struct msg_txn_begin *message,
                       txn_manager_done *done, void *data);
void txn_manager_load_done(struct txn_manager *manager, const struct msg_load_done *message,
                           txn_manager_done *done, void *data);
void txn_manager_load_lease(struct txn_manager *manager, const struct msg_load_lease *message,
                            txn_manager_done *done, void *data);
void txn_manager_load(struct txn_manager *manager, const struct msg_load *message,
                      txn_manager_done *done, void *data);
void txn_manager_load_failed(struct txn_manager *manager, const struct msg_load_failed *message,
                             txn_manager_done *done, void *data);
void txn_manager_2pc(struct txn_manager *manager, const struct msg_txn_2pc *message,
                     txn_manager_done *done, void *data);
void txn_manager_reserve(struct txn_manager *manager, const struct msg_reserve *message,
                         txn_manager_done *done, void *data);

/* Call after every applied batch and on a timer. Completes the waits for VISIBLE that are due,
 * admits or refuses delayed loads, and proposes the commits that a reservation held back. */
void txn_manager_run(struct txn_manager *manager);
/* Call when leadership is lost. Waiting calls fail with TG_NOT_LEADER and retry at the new
 * leader. */
void txn_manager_leadership_lost(struct txn_manager *manager);

/* Totals since the manager was opened, except for `held`. */
struct txn_manager_stats {
    uint64_t delayed, refused;         /* loads, by back-pressure (backpressure.h) */
    uint64_t reservations, held_total; /* granted; requests to commit that waited for one */
    uint32_t held;                     /* commits that wait now */
};
struct txn_manager_stats txn_manager_stats(const struct txn_manager *manager);

#endif
