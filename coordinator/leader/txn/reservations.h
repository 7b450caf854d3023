/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which commits wait for a statement or transaction that has met repeated conflicts
 * (rule 31: a reservation only delays).
 *
 * Reservations exist only in the leader's memory, and only delay proposals. Losing one costs its
 * statement another attempt; what keeps data safe is the check of its reads at the commit.
 *
 * A table's reservations take turns in order of arrival:
 *
 *   QUEUED -> ACTIVE -> RESTING, for as long as it was active, if it held back a commit
 *
 * A reservation of several tables starts when it is the first of each, so waits form no cycle.
 *
 * No I/O except logging. Times are monotonic. */
#ifndef TG_COORDINATOR_LEADER_TXN_RESERVATIONS_H
#define TG_COORDINATOR_LEADER_TXN_RESERVATIONS_H

#include "common/proto/msg_reserve.h"
#include "coordinator/leader/health/health.h"
#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

enum {
    RESERVATIONS_MAX = 256,                      /* tables; shared among users as in fair_share.h */
    RESERVATION_QUEUED_MS = 3 * RESERVE_WAIT_MS, /* without a repeated request */
    RESERVATION_MARGIN_MS = 2000, /* a commit is not held this close to its transaction's timeout */
    RESERVATION_HELD_MAX = 768    /* commits that wait; below the default of loads_max */
};

enum {
    RESERVATION_RETRIES_MAX = 128,
    RESERVATION_RETRY_CONFLICTS = 2, /* before a transaction gets a reservation */
    RESERVATION_RETRY_MS = 10000     /* for which an unused record of conflicts lasts */
};

/* The recent conflicts of the transactions with one fingerprint. The leader keeps them, because a
 * client may repeat a transaction on any connection. */
struct reservation_retry {
    struct read_set reads; /* of all attempts */
    uint64_t conflicts;
    uint64_t conflict_ms, used_ms;
    bool has_succeeded; /* since the last conflict */
};

/* All zero is empty. The owner sets precommit_timeout_ms. */
struct reservations {
    struct reservation *list; /* in order of arrival */
    struct reservation_retry retries[RESERVATION_RETRIES_MAX];
    uint64_t precommit_timeout_ms;
    uint64_t granted, ended; /* totals */
};

/* Queues the request, or keeps its place. Fails as MSG_RESERVE does. */
int reservations_request(struct reservations *all, const struct msg_reserve *message,
                         uint64_t now_ms);
bool reservations_is_queued(const struct reservations *all, uint64_t id);
/* Notes the committed versions of the reservation's tables, which its statement must read. */
void reservations_note_versions(struct reservations *all, const struct state *state, uint64_t id);
bool reservations_are_versions_visible(const struct reservations *all, const struct state *state,
                                       uint64_t id);
/* Takes the result of an applied command of any type. */
void reservations_note_result(struct reservations *all, const struct command *command, int err,
                              uint64_t now_ms);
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
/* Whether a TXN_BEGIN or LOAD_START must wait for the last step of a rebucketing. That is in the
 * replicated state, so that it outlasts a leader. It gives way to a reservation of the table. */
bool reservations_hold_load(const struct reservations *all, const struct state *state,
                            const struct command *command, uint64_t elapsed_ms);

#endif
