/* SPDX-License-Identifier: Apache-2.0 */
/* The chain of versions bound to one tablet. */
#include "participant/storage/tablet/version_map.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/search.h"
#include "common/catalog/version_chain.h"

enum {
    LOG_ITEMS_MIN = 4,
    CHAIN_INTERVAL = 256, /* versions between saved chain digests */
};

/* Whatever follows from the previous entry is left out. */
struct version_entry {
    version_t version;
    txn_id txn;
    version_t parent;
    uint64_t bytes_end; /* of all entries up to this one */
    uint32_t rowset_end;
    uint32_t era : 31; /* index of the latest replacing entry up to this one, or 0 */
    bool replace : 1;
};

/* Append-only, so snapshots can read their prefix without a lock while the owner appends. When it
 * is full, the owner switches to a larger copy and the last snapshot frees the old one. */
struct version_log {
    atomic_uint refs;
    uint32_t version_capacity;
    uint32_t rowset_capacity;
    struct version_entry *versions;
    struct version_rowset *rowsets;
    struct digest *chains; /* [i]: i * CHAIN_INTERVAL entries past the checkpoint */
};

static uint32_t first_rowset(const struct version_map *map, uint32_t index)
{
    return index == 0 ? 0 : map->log->versions[index - 1].rowset_end;
}

static uint64_t bytes_before(const struct version_map *map, uint32_t index)
{
    return index == 0 ? 0 : map->log->versions[index - 1].bytes_end;
}

/* The last bound version before the index-th entry. For a resident one it is an upper bound, so that
 * such entries never pass for a complete chain. */
static version_t prev_of(const struct version_map *map, uint32_t index)
{
    if (index > map->checkpoint.resident)
        return map->log->versions[index - 1].version;
    if (index == map->checkpoint.resident)
        return map->checkpoint.version;
    TG_CHECK(index < map->version_count);
    return map->log->versions[index].version - 1;
}

static struct chain_version describe(const struct version_map *map, uint32_t index)
{
    const struct version_entry *entry = &map->log->versions[index];
    return (struct chain_version){.version = entry->version,
                                  .prev = prev_of(map, index),
                                  .txn = entry->txn,
                                  .replace = entry->replace,
                                  .parent = entry->parent,
                                  .rowset_count = entry->rowset_end - first_rowset(map, index)};
}

void version_map_init(struct version_map *map)
{
    memset(map, 0, sizeof *map);
}

static void release(struct version_log *log)
{
    if (log != NULL && atomic_fetch_sub(&log->refs, 1) == 1)
        free(log);
}

void version_map_close(struct version_map *map)
{
    release(map->log);
    version_map_init(map);
}

void version_map_snapshot(const struct version_map *map, struct version_map *snapshot)
{
    *snapshot = *map;
    snapshot->is_snapshot = true;
    if (snapshot->log != NULL)
        atomic_fetch_add(&snapshot->log->refs, 1);
}

version_t version_map_last(const struct version_map *map)
{
    return prev_of(map, map->version_count);
}

uint32_t version_map_count(const struct version_map *map, version_t version)
{
    uint32_t at;

    BINARY_SEARCH(at, map->version_count, map->log->versions[at].version <= version);
    return at;
}

version_t version_map_floor(const struct version_map *map, version_t version)
{
    TG_CHECK(version >= map->checkpoint.version);
    return prev_of(map, version_map_count(map, version));
}

version_t version_map_era(const struct version_map *map, version_t version)
{
    uint32_t count = version_map_count(map, version);
    if (count == 0)
        return 0;
    const struct version_entry *first = &map->log->versions[map->log->versions[count - 1].era];
    return first->replace ? first->version : 0;
}

static const struct version_entry *find(const struct version_map *map, version_t version)
{
    uint32_t count = version_map_count(map, version);
    if (count == 0 || map->log->versions[count - 1].version != version)
        return NULL;
    return &map->log->versions[count - 1];
}

bool version_map_has(const struct version_map *map, version_t version)
{
    return find(map, version) != NULL;
}

version_t version_map_parent(const struct version_map *map, version_t version)
{
    const struct version_entry *entry = find(map, version);
    return entry != NULL ? entry->parent : 0;
}

static bool is_same(const struct version_map *map, uint32_t index, const struct publish_bind *bind)
{
    struct chain_version entry = describe(map, index);
    if (entry.txn != bind->txn || entry.prev != bind->prev || entry.replace != bind->replace ||
        entry.parent != bind->parent || entry.rowset_count != bind->rowset_count)
        return false;
    for (uint32_t i = 0; i < bind->rowset_count; i++) {
        const struct version_rowset *rowset = &map->log->rowsets[first_rowset(map, index) + i];
        if (rowset->rowset != bind->rowsets[i].rowset ||
            !digest_equal(&rowset->digest, &bind->rowsets[i].digest))
            return false;
    }
    return true;
}

enum publish_status version_map_bind_check(const struct version_map *map,
                                           const struct publish_bind *bind, bool *already)
{
    const struct version_entry *entry = find(map, bind->version);
    *already = (bind->version > 0 && bind->version <= map->checkpoint.version) ||
               (entry != NULL && is_same(map, (uint32_t)(entry - map->log->versions), bind));
    if (*already)
        return PUBLISH_BOUND;
    if (entry != NULL || bind->prev != version_map_last(map) || bind->version <= bind->prev)
        return PUBLISH_LAGGING;
    return PUBLISH_BOUND;
}

uint64_t version_map_bytes(const struct version_map *map, version_t after, version_t until)
{
    return after >= until ? 0
                          : bytes_before(map, version_map_count(map, until)) -
                                bytes_before(map, version_map_count(map, after));
}

int version_map_entry(const struct version_map *map, uint32_t index, struct publish_bind *bind)
{
    TG_CHECK(index < map->version_count);
    struct chain_version entry = describe(map, index);
    *bind = (struct publish_bind){.version = entry.version,
                                  .prev = entry.prev,
                                  .txn = entry.txn,
                                  .bytes = bytes_before(map, index + 1) - bytes_before(map, index),
                                  .replace = entry.replace,
                                  .parent = entry.parent,
                                  .rowset_count = entry.rowset_count};
    bind->rowsets = calloc((size_t)entry.rowset_count + 1, sizeof *bind->rowsets);
    if (bind->rowsets == NULL)
        return TG_NOMEM;
    for (uint32_t i = 0; i < entry.rowset_count; i++) {
        const struct version_rowset *rowset = &map->log->rowsets[first_rowset(map, index) + i];
        bind->rowsets[i] = (struct publish_rowset){rowset->rowset, rowset->digest};
    }
    return 0;
}

/* The chain of the first `count` entries, continued from the last saved one before them. */
static struct digest chain_of(const struct version_map *map, uint32_t count)
{
    uint32_t resident = map->checkpoint.resident;
    if (count == resident)
        return map->checkpoint.chain;
    uint32_t saved = (count - resident - 1) / CHAIN_INTERVAL;
    struct digest chain = map->log->chains[saved];
    for (uint32_t i = resident + saved * CHAIN_INTERVAL; i < count; i++) {
        struct chain_version entry = describe(map, i);
        const struct version_rowset *rowsets = map->log->rowsets + first_rowset(map, i);
        version_chain_add(&chain, &entry);
        for (uint32_t j = 0; j < entry.rowset_count; j++)
            version_chain_add_rowset(&chain, rowsets[j].rowset, &rowsets[j].digest);
    }
    return chain;
}

int version_map_chain(const struct version_map *map, version_t version, struct digest *chain)
{
    *chain = (struct digest){0};
    if (version < map->checkpoint.version)
        return TG_EXPIRED;
    *chain = chain_of(map, version_map_count(map, version));
    return 0;
}

static uint32_t chain_count(uint32_t versions)
{
    return (versions + CHAIN_INTERVAL - 1) / CHAIN_INTERVAL;
}

static uint32_t next_capacity(uint32_t capacity, uint32_t needed, uint32_t max)
{
    uint64_t wanted = capacity < LOG_ITEMS_MIN ? LOG_ITEMS_MIN : (uint64_t)capacity * 2;
    if (wanted < needed)
        wanted = needed;
    return wanted < max ? (uint32_t)wanted : max;
}

static size_t log_bytes(uint32_t versions, uint32_t rowsets)
{
    return sizeof(struct version_log) + versions * sizeof(struct version_entry) +
           rowsets * sizeof(struct version_rowset) + chain_count(versions) * sizeof(struct digest);
}

/* Replaces the map's log with a copy of the given capacity. */
static int copy_log(struct version_map *map, uint32_t versions, uint32_t rowsets)
{
    struct version_log *old = map->log;
    struct version_log *log = malloc(log_bytes(versions, rowsets));
    if (log == NULL)
        return TG_NOMEM;
    *log =
        (struct version_log){.refs = 1, .version_capacity = versions, .rowset_capacity = rowsets};
    log->versions = (void *)(log + 1);
    log->rowsets = (void *)(log->versions + versions);
    log->chains = (void *)(log->rowsets + rowsets);
    if (old != NULL) {
        memcpy(log->versions, old->versions, map->version_count * sizeof *log->versions);
        memcpy(log->rowsets, old->rowsets, map->rowset_count * sizeof *log->rowsets);
        memcpy(log->chains, old->chains, chain_count(map->version_count) * sizeof *log->chains);
    }
    release(old);
    map->log = log;
    return 0;
}

int version_map_detach(struct version_map *map, uint32_t room, struct memory_charge *charge)
{
    uint32_t versions = map->version_count + room, rowsets = map->rowset_count + room;
    if (!memory_charge_set(charge, log_bytes(versions, rowsets)) ||
        copy_log(map, versions, rowsets) != 0)
        return TG_NOMEM;
    map->is_snapshot = false;
    return 0;
}

/* Checks a version as the index-th entry. */
static const char *check_entry(const struct version_map *map, uint32_t index, version_t version,
                               version_t parent)
{
    REQUIRE(!map->unusable, "an unusable map has versions");
    REQUIRE(index == 0 || map->log->versions[index - 1].version < version,
            "the versions are out of order");
    REQUIRE((index < map->checkpoint.resident) == (version <= map->checkpoint.version),
            "the resident versions are not those up to the checkpoint");
    REQUIRE(parent < version, "a version does not follow its parent");
    return NULL;
}

const char *version_map_check(const struct version_map *map)
{
    REQUIRE(map->checkpoint.resident <= map->version_count, "a resident version is missing");
    REQUIRE(first_rowset(map, map->version_count) == map->rowset_count,
            "the map miscounts its rowsets");
    for (uint32_t i = 0; i < map->version_count; i++) {
        const struct version_entry *entry = &map->log->versions[i];
        const char *violation = check_entry(map, i, entry->version, entry->parent);
        REQUIRE(violation == NULL, violation);
        for (uint32_t j = first_rowset(map, i); j < entry->rowset_end; j++)
            REQUIRE(map->log->rowsets[j].version == entry->version,
                    "a rowset is listed under another version");
    }
    return NULL;
}

int version_map_append(struct version_map *map, const struct publish_bind *bind)
{
    TG_CHECK(!map->is_snapshot);
    uint32_t index = map->version_count;
    uint32_t resident = map->checkpoint.resident;
    if (check_entry(map, index, bind->version, bind->parent) != NULL ||
        (index >= resident && bind->prev != version_map_last(map)))
        return TG_INVALID;
    if (map->version_count >= VERSION_MAP_VERSIONS_MAX ||
        bind->rowset_count > VERSION_MAP_ROWSETS_MAX - map->rowset_count)
        return TG_LIMIT;
    uint32_t versions = map->version_count + 1;
    uint32_t rowsets = map->rowset_count + bind->rowset_count;
    if (map->log == NULL || versions > map->log->version_capacity ||
        rowsets > map->log->rowset_capacity) {
        int err =
            copy_log(map, next_capacity(map->version_count, versions, VERSION_MAP_VERSIONS_MAX),
                     next_capacity(map->rowset_count, rowsets, VERSION_MAP_ROWSETS_MAX));
        if (err != 0)
            return err;
    }
    uint32_t era = bind->replace || index == 0 ? index : map->log->versions[index - 1].era;
    if (index >= resident && (index - resident) % CHAIN_INTERVAL == 0)
        map->log->chains[(index - resident) / CHAIN_INTERVAL] = chain_of(map, index);
    map->log->versions[index] =
        (struct version_entry){.version = bind->version,
                               .txn = bind->txn,
                               .parent = bind->parent,
                               .bytes_end = bytes_before(map, index) + bind->bytes,
                               .rowset_end = rowsets,
                               .era = era & INT32_MAX,
                               .replace = bind->replace};
    for (uint32_t i = 0; i < bind->rowset_count; i++) {
        map->log->rowsets[map->rowset_count + i] =
            (struct version_rowset){.version = bind->version,
                                    .rowset = bind->rowsets[i].rowset,
                                    .digest = bind->rowsets[i].digest};
    }
    map->version_count = versions;
    map->rowset_count = rowsets;
    return 0;
}

int version_map_copy(struct version_map *map, const struct version_map *from, version_t after,
                     version_t until)
{
    uint32_t end = version_map_count(from, until);
    int err = 0;
    for (uint32_t i = version_map_count(from, after); i < end && err == 0; i++) {
        struct publish_bind bind;
        err = version_map_entry(from, i, &bind);
        if (err == 0)
            err = version_map_append(map, &bind);
        free(bind.rowsets);
    }
    return err;
}

/* The rowsets of entries [first, end). */
static void set_view(const struct version_map *map, uint32_t first, uint32_t end,
                     struct version_view *view)
{
    TG_CHECK(end <= map->version_count);
    *view = (struct version_view){NULL, 0};
    if (first >= end)
        return;
    view->rowsets = map->log->rowsets + first_rowset(map, first);
    view->count = first_rowset(map, end) - first_rowset(map, first);
}

static uint32_t count_rowsets(struct version_view view, version_t version)
{
    uint32_t at;

    BINARY_SEARCH(at, view.count, view.rowsets[at].version <= version);
    return at;
}

struct version_view version_view_between(struct version_view view, version_t after,
                                         version_t version)
{
    uint32_t first = count_rowsets(view, after);
    uint32_t end = count_rowsets(view, version);
    return first < end ? (struct version_view){view.rowsets + first, end - first}
                       : (struct version_view){NULL, 0};
}

int version_map_at(const struct version_map *map, version_t version, version_t required,
                   struct version_view *view)
{
    *view = (struct version_view){NULL, 0};
    if (required > version)
        return TG_INVALID;
    if (version_map_last(map) < required)
        return TG_BEHIND;
    uint32_t end = version_map_count(map, version);
    set_view(map, end == 0 ? 0 : map->log->versions[end - 1].era, end, view);
    return 0;
}

int version_map_between(const struct version_map *map, version_t after, version_t version,
                        version_t required, struct version_view *view)
{
    *view = (struct version_view){NULL, 0};
    if (required > version)
        return TG_INVALID;
    if (version_map_last(map) < required)
        return TG_BEHIND;
    set_view(map, version_map_count(map, after), version_map_count(map, version), view);
    return 0;
}
