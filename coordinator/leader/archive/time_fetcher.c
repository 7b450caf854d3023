/* SPDX-License-Identifier: Apache-2.0 */
/* A scan must find every version of its range, so a missing page never yields a wrong version. */
#include "coordinator/leader/archive/time_fetcher.h"

#include <inttypes.h>
#include <utlist.h>

#include "coordinator/leader/archive/timeline_scan.h"

enum { FETCHES_MAX = 32, WAIT_MS = 500, SWEEP_MS = 60000 };

#define STILL_READING \
    TG_ERRMSG("the times of old versions are being read from the archive; retry later")

struct time_fetch {
    struct time_fetcher *fetcher; /* NULL once that has ended */
    struct timeline_scan scan;
    version_t last;
    uint64_t wanted, count, times[TIME_SEGMENT_TIMES]; /* newest first */
    struct time_wait *waits;
    struct time_fetch *next;
};

static void forget(struct time_fetcher *fetcher, struct cached_times *entry)
{
    const size_t bytes = sizeof *entry + time_index_bytes(&entry->times);

    fetcher->bytes -= bytes;
    memory_budget_release(fetcher->memory, bytes);
    HASH_DELETE(hh, fetcher->cache, entry);
    time_index_close(&entry->times);
    free(entry);
}

static void remember(struct time_fetcher *fetcher, table_id table, const struct time_fetch *fetch)
{
    struct cached_times *old, *entry = tg_must_malloc(sizeof *entry);

    *entry = (struct cached_times){.key = {table, (fetch->last - 1) / TIME_SEGMENT_TIMES},
                                   .first = fetch->last + 1 - fetch->count};
    for (uint64_t i = fetch->count; i-- > 0;)
        time_index_append(&entry->times, fetch->times[i]);
    HASH_FIND(hh, fetcher->cache, entry->key, sizeof entry->key, old);
    if (old != NULL)
        forget(fetcher, old);
    const size_t bytes = sizeof *entry + time_index_bytes(&entry->times);
    fetcher->bytes += bytes;
    while (fetcher->cache != NULL && fetcher->memory != NULL &&
           fetcher->bytes > fetcher->memory->limit / 4)
        forget(fetcher, fetcher->cache);
    memory_budget_force(fetcher->memory, bytes);
    HASH_ADD(hh, fetcher->cache, key, sizeof entry->key, entry);
}

static void end_waits(struct time_fetch *fetch, uint64_t now_ms, int err,
                      const struct tg_errmsg *msg)
{
    for (struct time_wait **link = &fetch->waits, *wait; (wait = *link) != NULL;) {
        if (wait->deadline_ms > now_ms) {
            link = &wait->next;
        } else {
            *link = wait->next;
            wait->done(wait->data, err, msg);
        }
    }
}

static bool visit(void *data, const struct instant *instant)
{
    struct time_fetch *fetch = data;
    const struct instant_table *entry =
        instant_find_table(instant, timeline_table(fetch->scan.timeline));

    if (instant->txn_state == TXN_VISIBLE && entry->version == fetch->last - fetch->count)
        fetch->times[fetch->count++] = instant->completed_us;
    return fetch->count < fetch->wanted;
}

static void on_scanned(void *data, int err, const char *error)
{
    struct time_fetch *fetch = data;
    struct time_fetcher *fetcher = fetch->fetcher;
    struct tg_errmsg msg = {0};

    if (fetcher != NULL) {
        const struct table *table =
            catalog_stored_table(&consensus_state(fetcher->context->consensus)->catalog,
                                 timeline_table(fetch->scan.timeline));
        const version_t missing = fetch->last - fetch->count;

        LL_DELETE(fetcher->fetches, fetch);
        if (table == NULL || fetch->count == fetch->wanted || missing < table->retention.horizon) {
            remember(fetcher, timeline_table(fetch->scan.timeline), fetch);
            err = 0;
        } else {
            const bool is_lost = err == 0 || err == TG_CORRUPT;
            err = tg_fail(&msg, is_lost ? TG_EXPIRED : err,
                          "could not find the time of version %" PRIu64 " of table %s: %s", missing,
                          table->name,
                          is_lost ? "the archive has lost it; use a later version or time" : error);
        }
        end_waits(fetch, UINT64_MAX, err, &msg);
    }
    free(fetch);
}

void time_fetcher_await(struct time_fetcher *fetcher, const struct time_lookup *lookup,
                        struct time_wait *wait)
{
    const struct daemon_context *context = fetcher->context;
    const timeline_id timeline = timeline_of_table(lookup->missed->id);
    const uint64_t now_ms = clock_monotonic_ms(context->clock);
    struct time_fetch *fetch = fetcher->fetches;
    unsigned count = 0;

    if (wait->deadline_ms == 0)
        wait->deadline_ms = now_ms + WAIT_MS;
    for (; fetch != NULL && (fetch->scan.timeline != timeline || fetch->last != lookup->last);
         count++)
        fetch = fetch->next;
    if (!consensus_is_leader(context->consensus) || fetcher->sweep_ms == UINT64_MAX) {
        wait->done(wait->data, TG_NOT_LEADER, TG_ERRMSG(""));
    } else if (count == FETCHES_MAX || now_ms >= wait->deadline_ms) {
        wait->done(wait->data, TG_BUSY, STILL_READING);
    } else if (fetch != NULL) {
        LL_PREPEND(fetch->waits, wait);
    } else {
        fetch = tg_must_malloc(sizeof *fetch);
        *fetch = (struct time_fetch){
            .fetcher = fetcher, .last = lookup->last, .wanted = lookup->last + 1 - lookup->first};
        fetch->scan = (struct timeline_scan){
            .timeline = timeline,
            .from_us = table_version_time(lookup->missed, lookup->first),
            .to_us = table_version_time(lookup->missed, lookup->last + 1) - 1,
            .archive = context->archive,
            .clock = context->clock,
            .deadline_ms = UINT64_MAX,
            .visit = visit,
            .done = on_scanned,
            .data = fetch};
        LL_PREPEND(fetch->waits, wait);
        LL_PREPEND(fetcher->fetches, fetch);
        timeline_scan_start(&fetch->scan, &consensus_state(context->consensus)->timeline);
    }
}

void time_fetcher_tick(struct time_fetcher *fetcher, uint64_t now_ms)
{
    const bool ends = now_ms == UINT64_MAX;

    for (struct time_fetch *fetch = fetcher->fetches; fetch != NULL; fetch = fetch->next) {
        end_waits(fetch, now_ms, TG_BUSY, STILL_READING);
        fetch->fetcher = ends ? NULL : fetcher;
    }
    if (ends)
        fetcher->fetches = NULL;
    if (now_ms < fetcher->sweep_ms)
        return;
    fetcher->sweep_ms = ends ? now_ms : now_ms + SWEEP_MS;
    for (struct cached_times *entry = fetcher->cache, *next; entry != NULL; entry = next) {
        next = entry->hh.next;
        if (ends || !entry->is_used)
            forget(fetcher, entry);
        else
            entry->is_used = false;
    }
}
