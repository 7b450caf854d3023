/* SPDX-License-Identifier: Apache-2.0 */
/* Fills the cache of time_lookup.h from the tables' timelines. Requests for one segment share a scan,
 * which goes on if they give up. Use it on the leader's loop. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_TIME_FETCHER_H
#define TG_COORDINATOR_LEADER_ARCHIVE_TIME_FETCHER_H

#include "common/base/memory_budget.h"
#include "coordinator/leader/daemon/daemon.h"
#include "coordinator/machine/state/time_lookup.h"

/* The owner sets the first two members, and zeroes the rest. */
struct time_fetcher {
    const struct daemon_context *context;
    struct memory_budget *memory; /* the cache takes at most a quarter; may be NULL */
    struct cached_times *cache;
    uint64_t bytes, sweep_ms;
    struct time_fetch *fetches;
};

/* Part of a request, and initially zeroed. All its waits together last about half a second. */
struct time_wait {
    /* Errors: TG_BUSY (not fetched yet), TG_QUORUM (the archive is unavailable), TG_EXPIRED (it has
     * lost the times), TG_NOT_LEADER. */
    void (*done)(void *data, int err, const struct tg_errmsg *msg);
    void *data;
    uint64_t deadline_ms;
    struct time_wait *next;
};

/* Fetches what the lookup has missed. Calls wait->done once, possibly before it returns. */
void time_fetcher_await(struct time_fetcher *fetcher, const struct time_lookup *lookup,
                        struct time_wait *wait);
/* Ends overdue waits and frees unused times. With UINT64_MAX, it ends and frees all, for good. */
void time_fetcher_tick(struct time_fetcher *fetcher, uint64_t now_ms);

#endif
