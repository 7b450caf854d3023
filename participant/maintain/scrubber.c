/* SPDX-License-Identifier: Apache-2.0 */
/* Background verification of all bound data. */
#include "participant/maintain/scrubber.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/cond.h"
#include "common/base/log.h"
#include "participant/maintain/throttle.h"
#include "participant/store/rowset_reader.h"
#include "participant/store/version_store.h"

struct scrubber {
    struct scrubber_options options;
    struct throttle throttle;
    atomic_bool stop;
    pthread_t thread;
    pthread_mutex_t lock; /* protects `state` */
    pthread_cond_t wake;
    struct scrubber_state state;
};

static void sleep_ms(struct scrubber *scrubber, uint64_t ms)
{
    struct timespec until = cond_deadline(ms);

    pthread_mutex_lock(&scrubber->lock);
    if (!atomic_load(&scrubber->stop))
        pthread_cond_timedwait(&scrubber->wake, &scrubber->lock, &until);
    pthread_mutex_unlock(&scrubber->lock);
}

static bool on_progress(void *data, uint64_t bytes)
{
    struct scrubber *scrubber = data;

    pthread_mutex_lock(&scrubber->lock);
    scrubber->state.bytes += bytes;
    pthread_mutex_unlock(&scrubber->lock);
    throttle_wait(&scrubber->throttle, bytes, &scrubber->stop);
    return !atomic_load(&scrubber->stop);
}

static int check_rowset(struct scrubber *scrubber, tablet_id tablet,
                        const struct publish_rowset *rowset)
{
    struct rowset_reader reader;
    int err = rowset_reader_open_uncached(scrubber->options.store, tablet, rowset->rowset, &reader);

    if (err != 0)
        return err;
    err = digest_equal(&reader.meta->digest, &rowset->digest)
              ? rowset_reader_verify_progress(&reader, on_progress, scrubber)
              : TG_CORRUPT;
    rowset_reader_close(&reader);
    pthread_mutex_lock(&scrubber->lock);
    scrubber->state.rowsets++;
    pthread_mutex_unlock(&scrubber->lock);
    return err;
}

/* False if the rowset has since been dropped or replaced by a clone. */
static bool is_bound(struct scrubber *scrubber, tablet_id tablet, const struct publish_bind *bind,
                     uint32_t rowset)
{
    struct version_map map;
    struct version_view view;
    bool bound = false;

    tablet_set_snapshot(scrubber->options.tablets, tablet, &map);
    if (version_map_has(&map, bind->version) &&
        version_map_between(&map, bind->version - 1, bind->version, bind->version, &view) == 0)
        for (uint32_t i = 0; i < view.count; i++)
            bound = bound || view.rowsets[i].rowset == bind->rowsets[rowset].rowset;
    version_map_close(&map);
    return bound;
}

static bool is_rowset_corrupt(struct scrubber *scrubber, tablet_id tablet,
                              const struct publish_bind *bind, uint32_t rowset)
{
    if (!rowset_error_is_corruption(check_rowset(scrubber, tablet, &bind->rowsets[rowset])))
        return false;
    sleep_ms(scrubber, SCRUB_RECHECK_MS);
    return !atomic_load(&scrubber->stop) && is_bound(scrubber, tablet, bind, rowset) &&
           rowset_error_is_corruption(check_rowset(scrubber, tablet, &bind->rowsets[rowset]));
}

/* Waits while the corruption list is full; repairs will drain it. */
static void report(struct scrubber *scrubber, tablet_id tablet, version_t version)
{
    log_error("scrub", "corruption_found tablet=%lu version=%lu", tablet, version);
    pthread_mutex_lock(&scrubber->lock);
    scrubber->state.corrupt++;
    pthread_mutex_unlock(&scrubber->lock);
    while (!corruption_list_add(scrubber->options.corruption, tablet, version) &&
           !atomic_load(&scrubber->stop))
        sleep_ms(scrubber, SCRUB_POLL_MS);
}

static bool is_part_corrupt(struct scrubber *scrubber, tablet_id tablet, rowset_id part)
{
    struct rowset_reader reader;

    if (part == 0)
        return false;
    int err = rowset_reader_open_uncached(scrubber->options.store, tablet, part, &reader);
    if (err == 0)
        err = rowset_reader_verify_progress(&reader, on_progress, scrubber);
    rowset_reader_close(&reader);
    return rowset_error_is_corruption(err);
}

/* Runs are rebuilt locally, so their corruption is not reported to the coordinators. */
static void scrub_runs(struct scrubber *scrubber, tablet_id tablet)
{
    struct tablet_state state;

    tablet_set_state(scrubber->options.tablets, tablet, &state);
    for (uint32_t i = 0; i < state.manifest->run_count && !atomic_load(&scrubber->stop); i++) {
        const struct run *run = &state.manifest->runs[i];

        if (is_part_corrupt(scrubber, tablet, run->newest.id) ||
            is_part_corrupt(scrubber, tablet, run->history.id)) {
            tablet_set_discard_runs(scrubber->options.tablets, &state);
            break;
        }
    }
    tablet_state_close(&state);
}

static void scrub_tablet(struct scrubber *scrubber, tablet_id tablet)
{
    struct version_map map;
    version_t corrupt = 0;
    version_t first_missing;

    pthread_mutex_lock(&scrubber->lock);
    scrubber->state.tablet = tablet;
    pthread_mutex_unlock(&scrubber->lock);
    int err = version_store_check(scrubber->options.store, tablet, &first_missing);
    tablet_set_snapshot(scrubber->options.tablets, tablet, &map);
    uint32_t end = version_map_count(&map, UINT64_MAX);
    for (uint32_t i = 0; i < end && err == 0 && corrupt == 0 && !atomic_load(&scrubber->stop);
         i++) {
        struct publish_bind bind;

        err = version_map_entry(&map, i, &bind);
        for (uint32_t j = 0; err == 0 && j < bind.rowset_count && corrupt == 0; j++)
            if (is_rowset_corrupt(scrubber, tablet, &bind, j))
                corrupt = bind.version;
        free(bind.rowsets);
    }
    version_map_close(&map);
    if (corrupt == 0 || (first_missing != 0 && first_missing < corrupt))
        corrupt = first_missing;
    if (corrupt != 0)
        report(scrubber, tablet, corrupt);
    scrub_runs(scrubber, tablet);
}

static void scrub_all(struct scrubber *scrubber)
{
    uint64_t began = clock_monotonic_ms(scrubber->options.clock);
    uint64_t bytes = scrubber->state.bytes;
    tablet_id tablet = 0;

    pthread_mutex_lock(&scrubber->lock);
    scrubber->state.running = true;
    pthread_mutex_unlock(&scrubber->lock);
    while (!atomic_load(&scrubber->stop) &&
           tablet_set_list(scrubber->options.tablets, tablet, &tablet, 1) == 1)
        if (!corruption_list_has(scrubber->options.corruption,
                                 tablet)) /* else a repair is pending */
            scrub_tablet(scrubber, tablet);
    pthread_mutex_lock(&scrubber->lock);
    scrubber->state.running = false;
    scrubber->state.tablet = 0;
    if (!atomic_load(&scrubber->stop)) {
        scrubber->state.passes++;
        scrubber->state.pass_bytes = scrubber->state.bytes - bytes;
        scrubber->state.pass_ms = clock_monotonic_ms(scrubber->options.clock) - began;
    }
    pthread_mutex_unlock(&scrubber->lock);
    log_debug("scrub", "pass bytes=%lu ms=%lu", scrubber->state.pass_bytes,
              scrubber->state.pass_ms);
}

static void *scrubber_main(void *data)
{
    struct scrubber *scrubber = data;
    uint64_t interval = scrubber->options.interval_ms;
    uint64_t due = clock_monotonic_ms(scrubber->options.clock);

    while (!atomic_load(&scrubber->stop)) {
        uint64_t now = clock_monotonic_ms(scrubber->options.clock);

        if (interval == 0 || now < due) {
            sleep_ms(scrubber, SCRUB_POLL_MS);
            continue;
        }
        due = now + interval;
        scrub_all(scrubber);
    }
    return NULL;
}

int scrubber_open(const struct scrubber_options *options, struct scrubber **scrubber)
{
    struct scrubber *s = calloc(1, sizeof *s);

    if (s == NULL)
        return TG_NOMEM;
    s->options = *options;
    throttle_init(&s->throttle, options->clock, options->bytes_per_s);
    pthread_mutex_init(&s->lock, NULL);
    cond_init(&s->wake);
    if (pthread_create(&s->thread, NULL, scrubber_main, s) != 0) {
        pthread_cond_destroy(&s->wake);
        pthread_mutex_destroy(&s->lock);
        throttle_close(&s->throttle);
        free(s);
        return TG_NOMEM;
    }
    *scrubber = s;
    return 0;
}

void scrubber_close(struct scrubber *scrubber)
{
    if (scrubber == NULL)
        return;
    pthread_mutex_lock(&scrubber->lock);
    atomic_store(&scrubber->stop, true);
    pthread_cond_broadcast(&scrubber->wake);
    pthread_mutex_unlock(&scrubber->lock);
    pthread_join(scrubber->thread, NULL);
    pthread_cond_destroy(&scrubber->wake);
    pthread_mutex_destroy(&scrubber->lock);
    throttle_close(&scrubber->throttle);
    free(scrubber);
}

void scrubber_get_state(struct scrubber *scrubber, struct scrubber_state *state)
{
    pthread_mutex_lock(&scrubber->lock);
    *state = scrubber->state;
    pthread_mutex_unlock(&scrubber->lock);
}
