/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which commits wait for an UPDATE or DELETE that has met repeated conflicts (rule 31).
 *
 * Reservations exist only in the leader's memory, and only delay proposals. Losing one costs its statement
 * another attempt; what keeps data safe is the condition of the statement's commit.
 *
 * A table's reservations take turns in order of arrival:
 *
 *   QUEUED -> ACTIVE -> RESTING, for as long as it was active, if it held back a commit
 *
 * No I/O except logging. Times are monotonic. */
#ifndef TG_COORDINATOR_LEADER_TXN_RESERVATIONS_H
#define TG_COORDINATOR_LEADER_TXN_RESERVATIONS_H

#include "common/proto/msg_reserve.h"
#include "coordinator/leader/health/health.h"
#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

enum {
    RESERVATIONS_MAX = 256,                      /* shared among users as in fair_share.h */
    RESERVATION_QUEUED_MS = 3 * RESERVE_WAIT_MS, /* without a repeated request */
    RESERVATION_MARGIN_MS = 2000, /* a commit is not held this close to its transaction's timeout */
    RESERVATION_HELD_MAX = 768    /* commits that wait; below the default of loads_max */
};

/* All zero is empty. The owner sets precommit_timeout_ms. */
struct reservations {
    struct reservation *list; /* in order of arrival */
    uint64_t precommit_timeout_ms;
    uint64_t granted, ended; /* totals */
};

/* Queues the request, or keeps its place. Returns 0 or TG_LIMIT. */
int reservations_request(struct reservations *all, const struct msg_reserve *message,
                         uint64_t now_ms);
bool reservations_is_queued(const struct reservations *all, uint64_t id);
void reservations_release(struct reservations *all, uint64_t id, uint64_t now_ms);
/* Ends those whose time is up or whose participant is gone, and those under which new loads would soon be
 * refused. `held` is the number of commits that wait. */
void reservations_expire(struct reservations *all, const struct state *state,
                         const struct health *health, uint32_t held, uint64_t now_ms);
void reservations_clear(struct reservations *all);

/* Returns the time until which a command must wait, unless a reservation ends first, or 0 if it is to be
 * proposed now. The commit of a reservation's own statement ends it. `elapsed_ms` is the replicated time. */
uint64_t reservations_admit(struct reservations *all, const struct state *state,
                            const struct command *command, uint64_t elapsed_ms, uint64_t now_ms);

#endif
