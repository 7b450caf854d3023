/* SPDX-License-Identifier: Apache-2.0 */
/* The version map and the manifest of every tablet on this node. Publishing, compaction and repair change
 * them while reads, which can take hours, are running, and neither side may wait for the other. A reader
 * therefore takes a tablet_state: a snapshot of the map and a reference to the immutable manifest.
 *
 * A version or a run is added only after it is durable. Compaction deletes no run and no
 * changelog entry that an open state needs. A new manifest takes effect in these steps:
 *
 *   1. The compactor writes new parts, which no manifest lists yet.
 *   2. tablet_set_commit applies its edit to the current manifest and stores the result. Small parts
 *      are written only now, in the same transaction.
 *   3. It replaces the manifest in memory. States that are already open keep the old one.
 *   4. When the last manifest that lists a part is released, the part becomes garbage, and
 *      tablet_set_collect_garbage deletes it.
 *
 * After a crash, tablet_set_open finds the old manifest or the new one. Every part that it does not list
 * becomes garbage. Changelog entries have no reference counts; trimming waits for a reader_group instead.
 *
 * Repair can remove versions or replace the runs between any two of those steps. That gives the tablet a
 * new generation, and an edit that was computed from an earlier one fails with TG_STALE. Discarding
 * corrupt runs or dropping a tablet starts a generation too, and can do so even during step 2. An obsolete
 * manifest may then remain on disk for a while. It is deleted before any of its parts, and at startup a
 * manifest is used only if its digest matches the tablet's versions (but see awaits_repair). */
#include "participant/storage/tablet/tablet_set.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/failpoint.h"
#include "common/base/invariant.h"
#include "common/base/log.h"
#include "common/base/search.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/store/version_store.h"

enum { TABLETS_MIN = 16, GARBAGE_BATCH = 64, BINDS_PER_LOCK = 256 };

/* The states of a tablet that were taken during one period. Trimming starts a new period and waits
 * for the previous group to close, like an RCU grace period. */
struct reader_group {
    atomic_uint refs;          /* the states, and the tablet */
    struct manifest *manifest; /* at the end of the period */
    uint64_t generation;
};

static struct reader_group *reader_group_new(void)
{
    struct reader_group *group = tg_must_malloc(sizeof *group);
    *group = (struct reader_group){.refs = 1};
    return group;
}

static void reader_group_release(struct reader_group *group)
{
    if (group == NULL || atomic_fetch_sub(&group->refs, 1) != 1)
        return;
    manifest_release(group->manifest);
    free(group);
}

struct tablet {
    tablet_id id;
    table_id table;
    bool suspect;
    bool tail_read;           /* see tablet_set_note_tail_read */
    bool changed;             /* listed in set->changed */
    uint32_t loss_generation; /* the highest of any manifest that it has had */
    version_t visible;
    struct reader_group *readers, *earlier_readers; /* the latter may be NULL */
    struct version_map map;
    struct manifest *manifest;
    uint64_t generation;
    uint64_t first_generation; /* states with a lower one are of an earlier replica */
};

struct tablet_set {
    struct store *store;
    struct part_registry parts;
    struct window_cache *windows;
    struct pending_binds *pending;
    pthread_mutex_t commit_queue; /* held while waiting for commit_lock, so that nobody starves */
    pthread_rwlock_t commit_lock; /* serializes writes of manifests; taken before `lock` */
    pthread_rwlock_t lock;        /* protects everything below */
    struct tablet *tablets;       /* ascending by id */
    uint32_t count;
    uint32_t capacity;
    uint32_t suspects;   /* number of suspect tablets */
    uint64_t generation; /* the last one assigned */
    struct buf changed;  /* tablet ids */
    struct run_stats stats;
};

/* Snapshots share the lock, and thereby their commits: a tablet has only one clone at a time. */
static void lock_commits(struct tablet_set *set, bool is_snapshot)
{
    pthread_mutex_lock(&set->commit_queue);
    (is_snapshot ? pthread_rwlock_rdlock : pthread_rwlock_wrlock)(&set->commit_lock);
    pthread_mutex_unlock(&set->commit_queue);
}

/* Index of the first tablet at or above id. */
static uint32_t lower_bound(const struct tablet_set *set, tablet_id id)
{
    uint32_t at;

    BINARY_SEARCH(at, set->count, set->tablets[at].id < id);
    return at;
}

static struct tablet *find(struct tablet_set *set, tablet_id id)
{
    uint32_t at = lower_bound(set, id);
    return at < set->count && set->tablets[at].id == id ? &set->tablets[at] : NULL;
}

static struct tablet *insert(struct tablet_set *set, tablet_id id)
{
    if (set->count == set->capacity) {
        uint32_t capacity = set->capacity < TABLETS_MIN ? TABLETS_MIN : set->capacity * 2;
        set->tablets = tg_must_realloc(set->tablets, capacity * sizeof *set->tablets);
        set->capacity = capacity;
    }
    struct reader_group *readers = reader_group_new();
    uint32_t at = lower_bound(set, id);
    TG_CHECK(at == set->count || set->tablets[at].id > id);
    memmove(&set->tablets[at + 1], &set->tablets[at], (set->count - at) * sizeof *set->tablets);
    set->tablets[at] =
        (struct tablet){.id = id, .manifest = manifest_empty(), .generation = ++set->generation};
    set->tablets[at].readers = readers;
    set->tablets[at].first_generation = set->generation;
    set->count++;
    return &set->tablets[at];
}

static struct tablet *find_or_insert(struct tablet_set *set, tablet_id id)
{
    struct tablet *tablet = find(set, id);
    return tablet != NULL ? tablet : insert(set, id);
}

static void close_changelog(struct tablet *tablet)
{
    version_map_close(&tablet->map);
    reader_group_release(tablet->readers);
    reader_group_release(tablet->earlier_readers);
}

/* If memory runs out, the tablet is listed at its next change. */
static void mark_changed(struct tablet_set *set, struct tablet *tablet)
{
    if (tablet->changed)
        return;
    buf_append(&set->changed, &tablet->id, sizeof tablet->id);
    tablet->changed = set->changed.err == 0;
}

static void set_manifest(struct tablet_set *set, struct tablet *tablet, struct manifest *manifest)
{
    set->stats.bytes += manifest_bytes(manifest) - manifest_bytes(tablet->manifest);
    manifest_release(tablet->manifest);
    tablet->manifest = manifest_acquire(manifest);
    if (manifest->loss_generation > tablet->loss_generation)
        tablet->loss_generation = manifest->loss_generation;
}

/* Garbage collection deletes a tablet's obsolete manifest before any of its parts. An unwritten part
 * triggers that even if there are no others. Should this fail, the next start deletes it. */
static void schedule_manifest_deletion(struct tablet_set *set, tablet_id tablet)
{
    part_pin_release(tablet_set_new_part(set, tablet));
}

/* Invalidates running flushes and merges, and a trim that waits for readers. That trim may never be
 * retried, so its manifest must not keep the old runs. */
static void next_generation(struct tablet_set *set, struct tablet *tablet)
{
    tablet->generation = ++set->generation;
    if (tablet->earlier_readers == NULL)
        return;
    manifest_release(tablet->earlier_readers->manifest);
    tablet->earlier_readers->manifest = manifest_empty();
}

static void discard_runs(struct tablet_set *set, struct tablet *tablet)
{
    next_generation(set, tablet);
    if (tablet->manifest == manifest_empty())
        return;
    set_manifest(set, tablet, manifest_empty());
    schedule_manifest_deletion(set, tablet->id);
    mark_changed(set, tablet);
}

static int append(struct tablet_set *set, struct tablet *tablet, const struct publish_bind *bind)
{
    int err = version_map_append(&tablet->map, bind);
    tablet->table = bind->table;
    if (err == 0 && bind->version <= tablet->visible)
        mark_changed(set, tablet);
    return err;
}

void tablet_set_add(struct tablet_set *set, tablet_id tablet)
{
    pthread_rwlock_wrlock(&set->lock);
    find_or_insert(set, tablet);
    pthread_rwlock_unlock(&set->lock);
}

int tablet_set_append(struct tablet_set *set, const struct publish_bind *bind)
{
    pthread_rwlock_wrlock(&set->lock);
    int err = append(set, find_or_insert(set, bind->tablet), bind);
    pthread_rwlock_unlock(&set->lock);
    return err;
}

static void note_visible(struct tablet_set *set, struct tablet *tablet, version_t version)
{
    if (tablet == NULL || version <= tablet->visible)
        return;
    if (tablet->visible < version_map_last(&tablet->map))
        mark_changed(set, tablet);
    tablet->visible = version;
}

/* Completions arrive in commit order, so bind->prev is normally the map's last version. */
static int expose(struct tablet_set *set, struct tablet *tablet, const struct publish_bind *bind)
{
    bool already;
    if (bind->version <= version_map_last(&tablet->map) &&
        version_map_bind_check(&tablet->map, bind, &already) == PUBLISH_BOUND && already)
        return 0;
    return append(set, tablet, bind);
}

void tablet_set_expose(struct tablet_set *set, const struct publish_bind *binds, uint32_t count,
                       uint8_t *status)
{
    const struct publish_bind *failed = NULL; /* the first, which is logged without the lock */
    int failed_err = 0;

    for (uint32_t i = 0; i < count;) {
        pthread_rwlock_wrlock(&set->lock);
        for (uint32_t end = i + BINDS_PER_LOCK; i < count && i < end; i++) {
            bool bound = status[i] == PUBLISH_BOUND;
            struct tablet *tablet = (bound ? find_or_insert : find)(set, binds[i].tablet);
            int err = bound ? expose(set, tablet, &binds[i]) : 0;
            if (err != 0)
                status[i] = err == TG_INVALID ? PUBLISH_MISSING : PUBLISH_FAILED;
            if (err != 0 && failed == NULL) {
                failed = &binds[i];
                failed_err = err;
            }
            note_visible(set, tablet, binds[i].visible);
        }
        pthread_rwlock_unlock(&set->lock);
    }
    /* Bound on disk but not in memory. This is safe, because reads fail with TG_BEHIND. A restart
     * fixes an allocation failure; a repair fixes earlier versions that were corrupt at startup. */
    if (failed != NULL)
        log_error("tablet", "bound but not readable tablet=%lu version=%lu reason=%s",
                  failed->tablet, failed->version, log_quote(tg_strerror(failed_err)));
}

static void suspect(struct tablet_set *set, struct tablet *tablet)
{
    set->suspects += !tablet->suspect;
    tablet->suspect = true;
}

/* A tablet with corrupt records keeps the versions before them and is marked for repair. Reads that
 * need later versions fail over to another replica. */
static int load_version(void *data, const struct version_record *record)
{
    struct tablet_set *set = data;
    struct tablet *tablet = find_or_insert(set, record->tablet);
    if (record->checkpoint != NULL) {
        tablet->map.checkpoint = *record->checkpoint;
        return 0;
    }
    if (record->first_missing != 0) {
        if (record->unusable)
            version_map_close(&tablet->map);
        tablet->map.unusable = record->unusable;
        suspect(set, tablet);
        return 0;
    }
    struct publish_bind bind = {.tablet = record->tablet,
                                .table = record->table,
                                .version = record->version,
                                .prev = record->prev,
                                .txn = record->txn,
                                .bytes = record->bytes,
                                .replace = record->replace,
                                .parent = record->parent,
                                .rowset_count = record->rowset_count,
                                .rowsets = (struct publish_rowset *)(uintptr_t)record->rowsets};
    return tablet_set_append(set, &bind);
}

/* The parts on disk at startup, in ascending order. */
struct stored_parts {
    size_t count;
    struct part_pin **pins;
};

static int compare_part(const void *key, const void *item)
{
    const struct run_key *a = key;
    const struct run_key *b = &(*(struct part_pin *const *)item)->key;
    if (a->tablet != b->tablet)
        return a->tablet < b->tablet ? -1 : 1;
    return a->part < b->part ? -1 : a->part > b->part;
}

/* An id near the end of the range is corrupt, and continuing from it would overflow. */
static void reserve_part_id(struct tablet_set *set, rowset_id id)
{
    if (id >= atomic_load(&set->parts.next_id) && id < RUN_PART_ID_MIN + RUN_PART_ID_MIN / 2)
        atomic_store(&set->parts.next_id, id + 1);
}

/* A missing part is treated like a corrupt one, since the other runs may be irreplaceable. */
static void pin_part(struct tablet_set *set, const struct stored_parts *stored,
                     struct tablet *tablet, struct run_part *part)
{
    const struct run_key key = {tablet->id, part->id};
    struct part_pin **pin = bsearch(&key, stored->pins, stored->count, sizeof *pin, compare_part);
    if (pin != NULL) {
        part->pin = *pin;
        atomic_fetch_add(&part->pin->refs, 1);
    } else if (part->id != 0) {
        reserve_part_id(set, part->id);
        suspect(set, tablet);
        part->pin = part_pin_new(&set->parts, key);
    }
}

/* Packed versions change only in the same transaction as the manifest, so they need no comparison. */
static bool matches_changelog(const struct version_map *map, const struct manifest *manifest)
{
    struct digest chain;
    return version_map_chain(map, manifest->flushed, &chain) == 0
               ? digest_equal(&chain, &manifest->chain)
               : manifest->flushed >= map->checkpoint.trimmed;
}

/* Whether corrupt records hide versions of runs that cannot be rebuilt. Reads that need those versions
 * fail, and the runs do not change, until a repair has restored the records. */
static bool awaits_repair(const struct tablet *tablet, const struct manifest *manifest)
{
    return tablet->suspect && version_map_last(&tablet->map) < manifest->flushed &&
           (tablet->map.unusable || tablet->map.checkpoint.trimmed > 0);
}

/* Comparing the chain makes every removal or replacement of versions crash-safe: runs that were
 * derived from other versions than the bound ones are never used. */
static int load_manifest(struct tablet_set *set, const struct stored_parts *stored, tablet_id id,
                         struct slice record)
{
    struct tablet *tablet = find(set, id);
    struct manifest *manifest = NULL;
    int err = manifest_decode(record, &manifest);
    if (err == TG_UNSUPPORTED) /* its checksum is right, and its runs may be irreplaceable */
        log_error("tablet", "manifest_unsupported tablet=%lu; run the release that wrote it", id);
    if (err == TG_NOMEM || err == TG_UNSUPPORTED)
        return err;
    bool usable = err == 0 && tablet != NULL &&
                  (matches_changelog(&tablet->map, manifest) || awaits_repair(tablet, manifest));
    bool obsolete = err == 0 && !usable;
    for (uint32_t i = 0; usable && i < manifest->run_count; i++) {
        pin_part(set, stored, tablet, &manifest->runs[i].newest);
        pin_part(set, stored, tablet, &manifest->runs[i].history);
    }
    if (usable)
        set_manifest(set, tablet, manifest);
    manifest_release(manifest);
    if (usable)
        return 0;
    log_warn("tablet", "manifest_discarded tablet=%lu reason=%s", id,
             obsolete ? "obsolete" : "corrupt");
    set->stats.discards += !obsolete;
    return run_store_set_manifest(set->store, id, slice_of(NULL, 0));
}

static int load_runs(struct tablet_set *set)
{
    struct buf bytes = BUF_INIT;
    int err = run_store_list(set->store, &bytes);
    const struct run_key *keys = (const void *)bytes.data;
    size_t count = bytes.len / sizeof *keys;
    struct stored_parts stored = {.pins = calloc(count + 1, sizeof *stored.pins)};
    if (stored.pins == NULL)
        err = TG_NOMEM;
    for (size_t i = 0; i < count && err == 0; i++) {
        stored.pins[stored.count++] = part_pin_new(&set->parts, keys[i]);
        reserve_part_id(set, keys[i].part);
    }
    tablet_id tablet = 0;
    while (err == 0 && (err = run_store_next_manifest(set->store, &tablet, &bytes)) == 0)
        err = load_manifest(set, &stored, tablet, slice_of(bytes.data, bytes.len));
    for (uint32_t i = 0; i < set->count; i++)
        if (set->tablets[i].manifest->flushed < set->tablets[i].map.checkpoint.trimmed)
            suspect(set, &set->tablets[i]);
    /* Parts that no manifest has pinned become garbage. */
    for (size_t i = 0; i < stored.count; i++)
        part_pin_release(stored.pins[i]);
    free(stored.pins);
    buf_close(&bytes);
    return err == TG_NOT_FOUND ? 0 : err;
}

int tablet_set_open(struct store *store, struct tablet_set **set)
{
    struct tablet_set *self = tg_must_calloc(1, sizeof *self);
    pthread_rwlock_init(&self->lock, NULL);
    pthread_mutex_init(&self->commit_queue, NULL);
    pthread_rwlock_init(&self->commit_lock, NULL);
    self->store = store;
    self->windows = window_cache_open(store != NULL ? store_memory(store) : NULL);
    self->pending = pending_binds_open();
    atomic_init(&self->parts.next_id, RUN_PART_ID_MIN);
    int err = store == NULL ? 0 : version_store_each(store, load_version, self);
    if (err == 0 && store != NULL)
        err = load_runs(self);
    if (err == 0 && store != NULL && pack_store_drop_staged(store) != 0)
        log_warn("tablet", "could not delete the packs of interrupted clones");
    if (err != 0) {
        tablet_set_close(self);
        return err;
    }
    if (self->count > 0)
        log_info("tablet", "loaded tablets=%u", self->count);
    *set = self;
    return 0;
}

void tablet_set_close(struct tablet_set *set)
{
    if (set == NULL)
        return;
    for (uint32_t i = 0; i < set->count; i++) {
        close_changelog(&set->tablets[i]);
        manifest_release(set->tablets[i].manifest);
    }
    for (struct part_pin *pin = atomic_load(&set->parts.garbage), *next; pin != NULL; pin = next) {
        next = pin->next;
        free(pin);
    }
    window_cache_close(set->windows);
    pending_binds_close(set->pending);
    buf_close(&set->changed);
    pthread_mutex_destroy(&set->commit_queue);
    pthread_rwlock_destroy(&set->commit_lock);
    free(set->tablets);
    pthread_rwlock_destroy(&set->lock);
    free(set);
}

void tablet_set_snapshot(struct tablet_set *set, tablet_id tablet, struct version_map *snapshot)
{
    version_map_init(snapshot);
    pthread_rwlock_rdlock(&set->lock);
    const struct tablet *found = find(set, tablet);
    if (found != NULL)
        version_map_snapshot(&found->map, snapshot);
    pthread_rwlock_unlock(&set->lock);
}

struct pending_binds *tablet_set_pending(struct tablet_set *set)
{
    return set->pending;
}

void tablet_set_remove(struct tablet_set *set, tablet_id tablet)
{
    pthread_rwlock_wrlock(&set->lock);
    struct tablet *found = find(set, tablet);
    if (found != NULL) {
        set->suspects -= found->suspect;
        discard_runs(set, found);
        close_changelog(found);
        size_t following = set->count - (size_t)(found - set->tablets) - 1;
        memmove(found, found + 1, following * sizeof *found);
        set->count--;
    }
    pthread_rwlock_unlock(&set->lock);
}

static void on_drop_begun(void *set, tablet_id tablet)
{
    tablet_set_remove(set, tablet);
}

int tablet_set_drop(struct tablet_set *set, tablet_id tablet)
{
    const int err = rowset_drop_tablet_notify(set->store, tablet, on_drop_begun, set);

    if (err == 0) /* a read may have added it again */
        tablet_set_remove(set, tablet);
    else /* heartbeats must list it, so that the leader requests the drop again */
        tablet_set_add(set, tablet);
    return err;
}

bool tablet_set_was_dropped(struct tablet_set *set, const struct tablet_state *state)
{
    pthread_rwlock_rdlock(&set->lock);
    const struct tablet *found = find(set, state->tablet);
    const bool was_dropped = found == NULL || found->first_generation > state->generation;
    pthread_rwlock_unlock(&set->lock);
    return was_dropped;
}

uint32_t tablet_set_list(struct tablet_set *set, tablet_id after, tablet_id *tablets, uint32_t max)
{
    uint32_t listed = 0;
    pthread_rwlock_rdlock(&set->lock);
    uint32_t at = after == UINT64_MAX ? set->count : lower_bound(set, after + 1);
    while (at < set->count && listed < max)
        tablets[listed++] = set->tablets[at++].id;
    pthread_rwlock_unlock(&set->lock);
    return listed;
}

version_t tablet_set_last(struct tablet_set *set, tablet_id tablet)
{
    pthread_rwlock_rdlock(&set->lock);
    const struct tablet *found = find(set, tablet);
    version_t last = found == NULL ? 0 : version_map_last(&found->map);
    pthread_rwlock_unlock(&set->lock);
    return last;
}

void tablet_set_note_visible(struct tablet_set *set, tablet_id tablet, version_t version)
{
    pthread_rwlock_wrlock(&set->lock);
    note_visible(set, find(set, tablet), version);
    pthread_rwlock_unlock(&set->lock);
}

version_t tablet_set_visible(struct tablet_set *set, tablet_id tablet)
{
    pthread_rwlock_rdlock(&set->lock);
    const struct tablet *found = find(set, tablet);
    version_t visible = found == NULL ? 0 : found->visible;
    pthread_rwlock_unlock(&set->lock);
    return visible;
}

void tablet_set_note_tail_read(struct tablet_set *set, tablet_id tablet, bool read)
{
    pthread_rwlock_wrlock(&set->lock);
    struct tablet *found = find(set, tablet);
    if (found != NULL)
        found->tail_read = read;
    if (found != NULL && read)
        mark_changed(set, found);
    pthread_rwlock_unlock(&set->lock);
}

void tablet_set_suspect(struct tablet_set *set, tablet_id tablet)
{
    pthread_rwlock_wrlock(&set->lock);
    struct tablet *found = find(set, tablet);
    if (found != NULL)
        suspect(set, found);
    pthread_rwlock_unlock(&set->lock);
}

tablet_id tablet_set_take_suspect(struct tablet_set *set)
{
    pthread_rwlock_wrlock(&set->lock);
    tablet_id tablet = 0;
    for (uint32_t i = 0; set->suspects > 0 && tablet == 0 && i < set->count; i++) {
        if (!set->tablets[i].suspect)
            continue;
        tablet = set->tablets[i].id;
        set->tablets[i].suspect = false;
        set->suspects--;
    }
    TG_CHECK(set->suspects <= set->count);
    pthread_rwlock_unlock(&set->lock);
    return tablet;
}

struct activity tablet_set_activity(struct tablet_set *set, enum activity_kind kind,
                                    tablet_id tablet)
{
    pthread_rwlock_rdlock(&set->lock);
    const struct tablet *found = find(set, tablet);
    const table_id table = found != NULL ? found->table : 0;
    pthread_rwlock_unlock(&set->lock);
    return activity_of_tablet(kind, table, tablet);
}

/* ---- runs ---- */

void tablet_set_state(struct tablet_set *set, tablet_id tablet, struct tablet_state *state)
{
    *state =
        (struct tablet_state){.store = set->store, .tablet = tablet, .manifest = manifest_empty()};
    pthread_rwlock_rdlock(&set->lock);
    const struct tablet *found = find(set, tablet);
    if (found != NULL) {
        version_map_snapshot(&found->map, &state->map);
        state->manifest = manifest_acquire(found->manifest);
        state->readers = found->readers;
        atomic_fetch_add(&state->readers->refs, 1);
        state->table = found->table;
        state->visible = found->visible;
        state->tail_read = found->tail_read;
        state->loss_generation = found->loss_generation;
        state->generation = found->generation;
    }
    pthread_rwlock_unlock(&set->lock);
}

void tablet_state_close(struct tablet_state *state)
{
    reader_group_release(state->readers);
    state->readers = NULL;
    version_map_close(&state->map);
    manifest_release(state->manifest);
    state->manifest = manifest_empty();
}

void tablet_set_take_changed(struct tablet_set *set, struct buf *tablets)
{
    pthread_rwlock_wrlock(&set->lock);
    *tablets = set->changed;
    buf_init(&set->changed);
    const tablet_id *ids = (const void *)tablets->data;
    for (size_t i = 0; i < tablets->len / sizeof *ids; i++) {
        struct tablet *found = find(set, ids[i]);
        if (found != NULL)
            found->changed = false;
    }
    pthread_rwlock_unlock(&set->lock);
}

struct part_pin *tablet_set_new_part(struct tablet_set *set, tablet_id tablet)
{
    return part_pin_new(&set->parts,
                        (struct run_key){tablet, atomic_fetch_add(&set->parts.next_id, 1)});
}

static struct tablet *find_generation(struct tablet_set *set, const struct tablet_state *state)
{
    struct tablet *found = find(set, state->tablet);
    return found != NULL && found->generation == state->generation ? found : NULL;
}

/* Exposes a durable manifest to readers, unless the runs were discarded while it was written. */
static int install(struct tablet_set *set, const struct tablet_state *state,
                   struct manifest *manifest)
{
    FAILPOINT("compact.after_swap");
    pthread_rwlock_wrlock(&set->lock);
    struct tablet *found = find_generation(set, state);
    if (found != NULL)
        set_manifest(set, found, manifest);
    else
        schedule_manifest_deletion(set, state->tablet);
    pthread_rwlock_unlock(&set->lock);
    return found != NULL ? 0 : TG_STALE;
}

/* Applies an edit to the current manifest and encodes the result. Requires commit_lock. */
static int edit_manifest(struct tablet_set *set, const struct tablet_commit *commit,
                         struct manifest **manifest, struct buf *record)
{
    const struct tablet_state *state = commit->state;
    const struct manifest_edit *edit = commit->edit;
    struct tablet_state now;

    if (!matches_changelog(&state->map, state->manifest))
        return TG_BEHIND; /* see awaits_repair */
    tablet_set_state(set, state->tablet, &now);
    int err = now.generation == state->generation ? manifest_apply(now.manifest, edit, manifest)
                                                  : TG_STALE;
    /* Reads would silently skip a bulk version that packing has removed from the map. */
    for (uint32_t i = 0; i < edit->span_count && err == 0; i++)
        err = version_map_has(&now.map, edit->spans[i].last) ? 0 : TG_CORRUPT;
    tablet_state_close(&now);
    if (err != 0)
        return err;
    manifest_encode(*manifest, record);
    return record->err;
}

/* Manifests without new parts may use the reserves, so they get a commit of their own if the others do not fit. */
static int commit_without_parts(struct store *store, struct stored_manifest *stored, size_t count)
{
    size_t kept = 0;

    for (size_t i = 0; i < count; i++)
        if (stored[i].parts.len == 0)
            stored[kept++] = stored[i];
    return kept > 0 && kept < count ? run_store_commit(store, stored, kept) : TG_NOSPACE;
}

void tablet_set_commit_all(struct tablet_set *set, struct tablet_commit *commits, uint32_t count)
{
    struct {
        struct manifest *manifest;
        struct buf record;
    } edited[TABLET_COMMITS_MAX] = {{0}};
    struct stored_manifest stored[TABLET_COMMITS_MAX];
    size_t stored_count = 0;
    int err = FAILPOINT_ERROR("compact.before_swap", TG_NOSPACE);

    TG_CHECK(count <= TABLET_COMMITS_MAX);
    lock_commits(set, false);
    for (uint32_t i = 0; i < count; i++) {
        commits[i].err = edit_manifest(set, &commits[i], &edited[i].manifest, &edited[i].record);
        if (commits[i].err == 0)
            stored[stored_count++] = (struct stored_manifest){
                commits[i].state->tablet, buf_slice(&edited[i].record), commits[i].edit->deferred};
    }
    if (err == 0 && stored_count > 0)
        err = run_store_commit(set->store, stored, stored_count);
    const int err_without_parts =
        err == TG_NOSPACE ? commit_without_parts(set->store, stored, stored_count) : err;
    for (uint32_t i = 0; i < count; i++) {
        if (commits[i].err == 0)
            commits[i].err = commits[i].edit->deferred.len > 0 ? err : err_without_parts;
        if (commits[i].err == 0)
            commits[i].err = install(set, commits[i].state, edited[i].manifest);
    }
    pthread_rwlock_unlock(&set->commit_lock);
    for (uint32_t i = 0; i < count; i++) {
        buf_close(&edited[i].record);
        manifest_release(edited[i].manifest);
    }
}

int tablet_set_commit(struct tablet_set *set, const struct tablet_state *state,
                      const struct manifest_edit *edit)
{
    struct tablet_commit commit = {state, edit, 0};

    tablet_set_commit_all(set, &commit, 1);
    return commit.err;
}

void tablet_set_discard_runs(struct tablet_set *set, const struct tablet_state *state)
{
    pthread_rwlock_wrlock(&set->lock);
    struct tablet *found = find_generation(set, state);
    bool discard = found != NULL && found->manifest->retention.horizon == 0 &&
                   found->manifest->trim_mark == 0 && found->map.checkpoint.trimmed == 0;
    if (discard) {
        discard_runs(set, found);
        set->stats.discards++;
    } else if (found != NULL) {
        suspect(set, found);
    }
    pthread_rwlock_unlock(&set->lock);
    if (discard)
        log_error("tablet", "runs_discarded tablet=%lu reason=corrupt", state->tablet);
}

int tablet_set_note_loss(struct tablet_set *set, tablet_id tablet, uint32_t loss_generation)
{
    struct tablet_state state;

    if (loss_generation == 0)
        return 0;
    pending_binds_clear(set->pending, 0);
    tablet_set_add(set, tablet);
    tablet_set_state(set, tablet, &state);
    int err = 0;
    if (state.manifest->loss_generation < loss_generation)
        err = tablet_set_commit(set, &state,
                                &(struct manifest_edit){.loss_generation = loss_generation});
    tablet_state_close(&state);
    return err;
}

static int delete_obsolete_manifest(struct tablet_set *set, tablet_id tablet)
{
    struct tablet_state now;
    int err = 0;

    tablet_set_state(set, tablet, &now);
    if (now.manifest == manifest_empty())
        err = run_store_set_manifest(set->store, tablet, slice_of(NULL, 0));
    tablet_state_close(&now);
    return err;
}

int tablet_set_collect_garbage(struct tablet_set *set)
{
    struct part_pin *list = atomic_exchange(&set->parts.garbage, NULL);
    int err = 0;

    while (list != NULL) {
        struct run_key keys[GARBAGE_BATCH];
        size_t count = 0;
        for (struct part_pin *pin = list; pin != NULL && count < GARBAGE_BATCH; pin = pin->next)
            keys[count++] = pin->key;
        lock_commits(set, false);
        for (size_t i = 0; i < count && err == 0; i++)
            if (i == 0 || keys[i].tablet != keys[i - 1].tablet)
                err = delete_obsolete_manifest(set, keys[i].tablet);
        pthread_rwlock_unlock(&set->commit_lock);
        if (err == 0)
            err = run_store_drop(set->store, keys, count);
        for (size_t i = 0; i < count; i++) {
            struct part_pin *pin = list;
            list = pin->next;
            if (err == 0) {
                free(pin);
            } else { /* back to the garbage list */
                atomic_store(&pin->refs, 1);
                part_pin_release(pin);
            }
        }
        atomic_fetch_sub(&set->parts.garbage_count, count);
    }
    return err;
}

struct window_cache *tablet_set_windows(struct tablet_set *set)
{
    return set->windows;
}

struct run_stats tablet_set_run_stats(struct tablet_set *set)
{
    pthread_rwlock_rdlock(&set->lock);
    struct run_stats stats = set->stats;
    stats.changed_tablets = set->changed.len / sizeof(tablet_id);
    pthread_rwlock_unlock(&set->lock);
    stats.garbage_parts = atomic_load(&set->parts.garbage_count);
    return stats;
}

/* ---- changes to the changelog ---- */

int tablet_set_oldest_state(struct tablet_set *set, tablet_id tablet, struct tablet_state *state)
{
    struct reader_group *next = reader_group_new();
    struct reader_group *closed = NULL;

    pthread_rwlock_wrlock(&set->lock);
    struct tablet *found = find(set, tablet);
    if (found != NULL && found->earlier_readers == NULL) {
        found->readers->manifest = manifest_acquire(found->manifest);
        found->readers->generation = found->generation;
        found->earlier_readers = found->readers;
        found->readers = next;
        next = NULL;
    }
    if (found != NULL && atomic_load(&found->earlier_readers->refs) == 1) {
        closed = found->earlier_readers;
        found->earlier_readers = NULL;
    }
    pthread_rwlock_unlock(&set->lock);
    reader_group_release(next);
    if (closed == NULL)
        return found != NULL ? TG_BUSY : TG_STALE;
    tablet_set_state(set, tablet, state);
    manifest_release(state->manifest);
    state->manifest = manifest_acquire(closed->manifest);
    int err = state->generation == closed->generation ? 0 : TG_BUSY;
    if (err != 0)
        tablet_state_close(state);
    reader_group_release(closed);
    return err;
}

/* Builds the map that results from a change, up to its checkpoint, and counts the entries. */
static int build_resident(const struct version_map *old, struct changelog_change *change,
                          struct version_map *map)
{
    const struct pack_entry *kept = (const void *)change->kept.data;
    version_t last = change->checkpoint.version;

    *map = (struct version_map){.checkpoint = {.version = last, .resident = UINT32_MAX}};
    int err = version_map_copy(map, old, 0, change->after < last ? change->after : last);
    for (size_t i = 0; i < change->kept.len / sizeof *kept && err == 0; i++)
        if (kept[i].kind == ENTRY_RESIDENT)
            err = version_map_append(map, &kept[i].bind);
    if (err == 0)
        err = version_map_copy(map, old, change->until, last);
    change->checkpoint.resident = map->version_count;
    return err;
}

/* Exposes a durable change, completing `map` with the versions that are bound by now. Requires the
 * lock. If they cannot be copied the replica lags, and repair binds them again. */
static void expose_change(struct tablet_set *set, struct tablet *tablet,
                          const struct changelog_change *change, struct version_map *map,
                          struct manifest *manifest)
{
    map->checkpoint = change->checkpoint;
    int err = version_map_copy(map, &tablet->map, map->checkpoint.version,
                               change->until == UINT64_MAX ? change->after : UINT64_MAX);
    if (err != 0)
        log_error("tablet", "bound but not readable tablet=%lu reason=%s", tablet->id,
                  log_quote(tg_strerror(err)));
    TG_CHECK_INVARIANTS(version_map_check(map));
    version_map_close(&tablet->map);
    tablet->map = *map;
    version_map_init(map);
    if (manifest == NULL)
        return;
    next_generation(set, tablet);
    set_manifest(set, tablet, manifest);
    mark_changed(set, tablet);
}

int tablet_set_change(struct tablet_set *set, const struct tablet_state *state,
                      struct changelog_change *change, struct manifest *manifest)
{
    TG_CHECK((manifest != NULL) == (change->kind >= CHANGE_TRUNCATE));
    struct version_map map;
    int err = build_resident(&state->map, change, &map);

    if (manifest != NULL && manifest != manifest_empty())
        manifest_encode(manifest, &change->manifest);
    lock_commits(set, change->kind == CHANGE_REPLACE);
    pthread_rwlock_wrlock(&set->lock);
    struct tablet *found =
        manifest != NULL ? find_or_insert(set, state->tablet) : find_generation(set, state);
    if (found == NULL || found->map.checkpoint.version != state->map.checkpoint.version)
        err = TG_STALE;
    pthread_rwlock_unlock(&set->lock);
    if (err == 0)
        err = changelog_store_apply(set->store, change);
    pthread_rwlock_wrlock(&set->lock);
    found = find(set, state->tablet);
    /* The tablet may have been dropped meanwhile, and even created again. */
    if (err == 0 && found != NULL &&
        (manifest != NULL || version_map_last(&found->map) >= change->checkpoint.version))
        expose_change(set, found, change, &map, manifest);
    pthread_rwlock_unlock(&set->lock);
    pthread_rwlock_unlock(&set->commit_lock);
    version_map_close(&map);
    if (err == 0)
        changelog_store_finish(set->store, change);
    return err;
}
