/* SPDX-License-Identifier: Apache-2.0 */
/* One step is in flight at a time: a put followed by TIMELINE_EVICT, or a TIMELINE_SUMMARIZE. Evicting
 * times waits for neither. */
#include "coordinator/leader/archive/timeline_daemon.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/knob.h"
#include "common/base/log.h"
#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/leader/archive/timeline_rows.h"
#include "coordinator/machine/state/archive_table.h"
#include "coordinator/machine/state/time_lookup.h"

enum {
    COLLECT_MS = 1000,
    TIMES_KEPT = TIME_SEGMENT_TIMES, /* by each table */
    STATE_BYTES_PER_TIME = 128,      /* further ones take about 3 % of state_memory_max */
    /* While this much awaits the archive, summaries cover longer periods instead of adding to it. */
    SEALED_BYTES_MAX = 32 * 1024 * 1024
};

struct work {
    uint64_t key; /* table and action */
    uint64_t due_ms;
    struct work_summary summary;
    UT_hash_handle hh;
};

struct timeline_daemon {
    struct daemon base;
    struct work *work;  /* iterates in the order of due_ms */
    uint64_t put_pages; /* what archived_pages becomes once the put in flight has succeeded */
    uint64_t retry_ms, collect_ms; /* when they are next due */
    bool failing;                  /* the last put failed */
};

static void on_applied(struct daemon *daemon, const void *arg, int err,
                       const struct apply_result *result)
{
    (void)arg, (void)result;
    if (err != 0)
        ((struct timeline_daemon *)daemon)->retry_ms = daemon_now_ms(daemon) + TIMELINE_RETRY_MS;
}

/* ---- Summaries ---- */

/* Zeroes `stats`. */
static void take_work(struct timeline_daemon *d, table_id table, enum instant_action action,
                      struct instant_stats *stats)
{
    const struct instant_stats taken = *stats;
    const struct table *found = catalog_table_by_id(&daemon_state(&d->base)->catalog, table);
    uint64_t key = table * INSTANT_ACTION_END + action;
    struct work *work;

    *stats = (struct instant_stats){0};
    if (found == NULL || found->db == SYSTEM_DB_ID || memcmp(&taken, stats, sizeof taken) == 0)
        return;
    HASH_FIND(hh, d->work, &key, sizeof key, work);
    if (work == NULL) {
        work = tg_must_calloc(1, sizeof *work);
        work->key = key;
        work->due_ms = daemon_now_ms(&d->base) + d->base.context->options.timeline_summary_ms;
        work->summary = (struct work_summary){
            .table = table,
            .action = action,
            .since_us = d->base.context->consensus->ops->now_us(d->base.context->consensus)};
        HASH_ADD(hh, d->work, key, sizeof key, work);
    }
#define ADD_STAT(type, name) work->summary.stats.name += taken.name;
    INSTANT_STATS_FIELDS(ADD_STAT)
}

static void collect_work(struct timeline_daemon *d)
{
    for (struct table_work *work = d->base.context->health->reports.work; work != NULL;
         work = work->hh.next) {
        take_work(d, work->table, INSTANT_COMPACTION, &work->compaction);
        take_work(d, work->table, INSTANT_LOGCOMPACTION, &work->logcompaction);
        take_work(d, work->table, INSTANT_CLEAN, &work->clean);
    }
}

static void remove_first_work(struct timeline_daemon *d)
{
    struct work *work = d->work;

    HASH_DELETE(hh, d->work, work);
    free(work);
}

static void summarize(struct timeline_daemon *d, uint64_t now_ms)
{
    struct work_summary summaries[COMMAND_SUMMARIES_MAX];
    struct command command = {.type = COMMAND_TIMELINE_SUMMARIZE, .summarize.summaries = summaries};

    while (d->work != NULL && d->work->due_ms <= now_ms &&
           command.summarize.count < COMMAND_SUMMARIES_MAX) {
        summaries[command.summarize.count++] = d->work->summary;
        remove_first_work(d);
    }
    daemon_propose(&d->base, &command, on_applied, DAEMON_NO_ARG);
}

/* ---- Archiving ---- */

static void add_archive_work(struct timeline_daemon *d)
{
    const struct timeline *timeline = &daemon_state(&d->base)->timeline;
    const struct timeline_page *page = timeline->sealed;

    for (uint64_t n = timeline->archived_pages; n < d->put_pages; n++, page = page->next)
        take_work(
            d, timeline_table(page->timeline), INSTANT_ARCHIVE,
            &(struct instant_stats){.instants = page->count, .bytes_written = page->instants.len});
}

static void on_put(struct daemon *daemon, const void *arg, int err, const char *error,
                   const void *reply)
{
    struct timeline_daemon *d = (struct timeline_daemon *)daemon;
    struct command command = {.type = COMMAND_TIMELINE_EVICT, .timeline_evict.pages = d->put_pages};

    (void)arg, (void)reply;
    if (err != 0 && !d->failing)
        log_warn("timeline", "archive_failed reason=%s", log_quote(error));
    d->failing = err != 0;
    if (err != 0) {
        d->retry_ms = daemon_now_ms(daemon) + TIMELINE_RETRY_MS;
        return;
    }
    add_archive_work(d);
    daemon_propose(&d->base, &command, on_applied, DAEMON_NO_ARG);
}

static void put_pages(struct timeline_daemon *d, const struct timeline *timeline)
{
    struct archive_store *archive = d->base.context->archive;
    struct buf rows = BUF_INIT;

    d->put_pages = timeline->archived_pages + timeline_rows_encode(daemon_state(&d->base), &rows);
    archive->ops->put(archive, buf_slice(&rows), daemon_call_end,
                      daemon_call_begin(&d->base, on_put, DAEMON_NO_ARG));
    buf_close(&rows);
}

/* After a loss of the archive, the state has the only copy of some times. It keeps them until it is 90%
 * full; the status warns from 80%. Then they are evicted too, because a full state refuses loads, which
 * is worse than failing reads of old versions by time. */
static void evict_times(struct daemon *daemon)
{
    const struct state *state = daemon_state(daemon);
    const uint32_t kept = KNOB(TIMES_KEPT);
    const uint64_t bytes_max = daemon->context->options.state_memory_max;
    const uint64_t lost_us = state->txns.evicted_labels.lost_us;
    const bool discards = lost_us != 0 && state_bytes(state) >= bytes_max / 10 * 9;
    const struct command command = {
        .type = COMMAND_TIMELINE_EVICT,
        .timeline_evict = {.times_kept = kept, .discards_lost = discards}};
    const struct table *archive = archive_table(state);
    uint64_t count = 0;

    if (((struct timeline_daemon *)daemon)->failing ||
        (archive != NULL && tablet_healthy(archive->tablets[0]) == 0))
        return; /* a loss may not have been declared yet */
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        count += table_evictable_times(table, kept, discards ? 0 : lost_us);
    if (count > (kept < TIMES_KEPT ? 0 : bytes_max / STATE_BYTES_PER_TIME))
        daemon_propose(daemon, &command, on_applied, DAEMON_NO_ARG);
}

/* ---- The daemon ---- */

static void run(struct daemon *daemon)
{
    struct timeline_daemon *d = (struct timeline_daemon *)daemon;
    const uint64_t sealed_bytes = daemon->context->options.timeline_sealed_bytes;
    const struct timeline *timeline = &daemon_state(&d->base)->timeline;
    uint64_t now_ms = daemon_now_ms(&d->base);

    TG_CHECK(sealed_bytes > 0 && sealed_bytes <= SEALED_BYTES_MAX);
    if (now_ms >= d->collect_ms) {
        collect_work(d);
        evict_times(daemon);
        d->collect_ms = now_ms + COLLECT_MS;
    }
    if (daemon->calls != NULL)
        return;
    if (d->work != NULL && d->work->due_ms <= now_ms && timeline->sealed_bytes < SEALED_BYTES_MAX)
        summarize(d, now_ms);
    else if (timeline->sealed_bytes >= sealed_bytes && now_ms >= d->retry_ms)
        put_pages(d, timeline);
}

static void release(struct daemon *daemon)
{
    struct timeline_daemon *d = (struct timeline_daemon *)daemon;

    while (d->work != NULL)
        remove_first_work(d);
}

const struct daemon_type timeline_daemon = {
    .name = "timeline",
    .quarantine_effect = "timelines are not archived, so the coordinators' memory grows",
    .size = sizeof(struct timeline_daemon),
    .run = run,
    .release = release};
