/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the clones requested by the leader (MSG_CLONE) on a small, throttled thread pool. When idle,
 * it verifies tablets on which a read has failed. Thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_CLONER_H
#define TG_PARTICIPANT_STORAGE_REPAIR_CLONER_H

#include "participant/storage/repair/clone_tablet.h"
#include "participant/storage/repair/corruption_list.h"

enum {
    CLONER_THREADS = 2, /* for rounds that run alone; one more if loads wait for a round */
    CLONER_SMALL = 13,  /* more for small tablets, whose rounds mostly wait and so share commits */
    CLONER_GROUPS = 3,  /* threads for rounds that share their work, each with another source */
    CLONER_YIELD_ROUNDS = 16,     /* with more recent rounds, new repairs take turns with loads */
    CLONER_RESULT_MS = 60000,     /* how long a finished round can be polled */
    CLONER_WORK_MAX = 1024,       /* queued, running or finished */
    CLONER_RECENT_MAX = 256,      /* tablets whose last request time is remembered */
    CLONER_UNFINISHED_MAX = 8,    /* interrupted snapshot clones kept for the next round... */
    CLONER_UNFINISHED_MS = 20000, /* ...which the leader starts within half this time */
    CLONER_IDLE_MS = 200          /* between checks for suspect tablets */
};

struct cloner_options {
    struct store *store;
    struct tablet_set *tablets;
    struct corruption_list *corruption;
    struct clock *clock;
    struct clone_calls calls;
    uint64_t bytes_per_s; /* fetched or verified; 0: see throttle_yield_to_loads */
};

struct cloner;

struct cloner *cloner_open(const struct cloner_options *options);
/* Cancels all clones and joins the threads. Accepts NULL. */
void cloner_close(struct cloner *cloner);

/* Starts a round, or reports the progress of one already started (see msg_clone.h). Does not block.
 * Errors: TG_BUSY (CLONER_WORK_MAX unfinished rounds), TG_CLOSED. */
int cloner_request(struct cloner *cloner, const struct msg_clone *message,
                   struct msg_clone_reply *reply);
/* The same for several tablets, which then start together. Skips those whose reply has an error, and
 * returns errors there. The replies are otherwise zeroed by the caller. */
void cloner_request_all(struct cloner *cloner, const struct msg_clone *messages, uint32_t count,
                        struct msg_clone_reply *replies);
/* Starts a round of MSG_CLONE_STAGED, or reports its results. Borrows the message and does not block.
 * Clones of its tablets wait for the round. Errors: TG_BUSY (another round is running), TG_CLOSED. */
int cloner_request_staged(struct cloner *cloner, const struct msg_clone_staged *message,
                          struct msg_clone_staged_reply *reply);
/* Whether a clone of the tablet was requested at or after since_ms (monotonic). Errs towards true
 * if the history has overflowed. */
bool cloner_requested_since(struct cloner *cloner, tablet_id tablet, uint64_t since_ms);

struct cloner_totals {
    atomic_uint_fast64_t rounds; /* successful; tablets that finish together count once */
    atomic_uint_fast64_t bytes, snapshots, range_repairs;
};
const struct cloner_totals *cloner_totals(const struct cloner *cloner);

struct peer_clients;
/* Sets up `calls` to use RPC. */
void clone_calls_init(struct clone_calls *calls, struct peer_clients *peers);

#endif
