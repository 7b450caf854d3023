/* SPDX-License-Identifier: Apache-2.0 */
/* All tablets that have versions on this node, sorted by id. */
#include "participant/tablet/tablet_set.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "participant/store/version_store.h"

enum { TABLETS_MIN = 16 };

struct tablet {
    tablet_id id;
    bool suspect;
    version_t visible;
    struct version_map map;
};

struct tablet_set {
    pthread_rwlock_t lock;
    struct tablet *tablets; /* ascending by id */
    uint32_t count;
    uint32_t capacity;
    uint32_t suspects; /* number of suspect tablets */
};

/* Index of the first tablet at or above id. */
static uint32_t lower_bound(const struct tablet_set *set, tablet_id id)
{
    uint32_t low = 0;
    uint32_t high = set->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (set->tablets[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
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
        struct tablet *tablets = realloc(set->tablets, capacity * sizeof *tablets);
        if (tablets == NULL)
            return NULL;
        set->tablets = tablets;
        set->capacity = capacity;
    }
    uint32_t at = lower_bound(set, id);
    TG_CHECK(at == set->count || set->tablets[at].id > id);
    memmove(&set->tablets[at + 1], &set->tablets[at], (set->count - at) * sizeof *set->tablets);
    set->tablets[at] = (struct tablet){.id = id};
    version_map_init(&set->tablets[at].map);
    set->count++;
    return &set->tablets[at];
}

int tablet_set_append(struct tablet_set *set, const struct publish_bind *bind)
{
    pthread_rwlock_wrlock(&set->lock);
    struct tablet *tablet = find(set, bind->tablet);
    if (tablet == NULL)
        tablet = insert(set, bind->tablet);
    int err = tablet == NULL ? TG_NOMEM : version_map_append(&tablet->map, bind);
    pthread_rwlock_unlock(&set->lock);
    return err;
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
    if (record->first_missing != 0) {
        struct tablet *tablet = find(set, record->tablet);
        if (tablet == NULL)
            tablet = insert(set, record->tablet);
        if (tablet != NULL)
            suspect(set, tablet);
        return tablet == NULL ? TG_NOMEM : 0;
    }
    struct publish_bind bind = {.tablet = record->tablet,
                                .table = record->table,
                                .version = record->version,
                                .prev = record->prev,
                                .txn = record->txn,
                                .replace = record->replace,
                                .rowset_count = record->rowset_count,
                                .rowsets = (struct publish_rowset *)(uintptr_t)record->rowsets};
    return tablet_set_append(set, &bind);
}

int tablet_set_open(struct store *store, struct tablet_set **set)
{
    struct tablet_set *self = calloc(1, sizeof *self);
    if (self == NULL)
        return TG_NOMEM;
    pthread_rwlock_init(&self->lock, NULL);
    int err = store == NULL ? 0 : version_store_each(store, load_version, self);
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
    for (uint32_t i = 0; i < set->count; i++)
        version_map_close(&set->tablets[i].map);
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

static int copy_until(const struct version_map *map, version_t keep, struct version_map *copy)
{
    int err = 0;

    version_map_init(copy);
    for (uint32_t i = 0; err == 0 && i < version_map_count(map, keep); i++) {
        struct publish_bind bind;

        err = version_map_entry(map, i, &bind);
        if (err == 0)
            err = version_map_append(copy, &bind);
        free(bind.rowsets);
    }
    if (err != 0)
        version_map_close(copy);
    return err;
}

int tablet_set_truncate(struct tablet_set *set, tablet_id tablet, version_t keep)
{
    int err = 0;
    pthread_rwlock_wrlock(&set->lock);
    struct tablet *found = find(set, tablet);
    if (found != NULL && version_map_last(&found->map) > keep) {
        struct version_map copy;
        err = copy_until(&found->map, keep, &copy);
        if (err == 0) {
            version_map_close(&found->map);
            found->map = copy;
        }
    }
    pthread_rwlock_unlock(&set->lock);
    return err;
}

void tablet_set_remove(struct tablet_set *set, tablet_id tablet)
{
    pthread_rwlock_wrlock(&set->lock);
    struct tablet *found = find(set, tablet);
    if (found != NULL) {
        set->suspects -= found->suspect;
        version_map_close(&found->map);
        size_t following = set->count - (size_t)(found - set->tablets) - 1;
        memmove(found, found + 1, following * sizeof *found);
        set->count--;
    }
    pthread_rwlock_unlock(&set->lock);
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
    struct tablet *found = find(set, tablet);
    if (found != NULL && version > found->visible)
        found->visible = version;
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
