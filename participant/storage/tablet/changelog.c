/* SPDX-License-Identifier: Apache-2.0 */
/* Reads entries from packs and from the version map. */
#include "participant/storage/tablet/changelog.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/store/rowset_store.h"

enum { ENTRY_BYTES = 32 /* estimated for an entry, and for each of its rowsets */ };

version_t changelog_start(const struct tablet_state *state)
{
    version_t expired = MIN(state->manifest->retention.horizon, state->manifest->flushed);

    return MAX(MAX(expired, state->manifest->trim_mark), state->map.checkpoint.trimmed);
}

version_t changelog_expired(const struct tablet_state *state)
{
    version_t start = changelog_start(state);

    return state->manifest->trim_mark != 0 ? MIN(state->manifest->retention.horizon, start) : start;
}

uint64_t changelog_bytes(const struct tablet_state *state, version_t until)
{
    const struct checkpoint *packs = &state->map.checkpoint;
    unsigned __int128 packed = until > packs->trimmed ? packs->bytes + packs->shared_bytes : 0;

    if (packed > 0 && until < packs->version)
        packed = packed * (until - packs->trimmed) / (packs->version - packs->trimmed);
    return (uint64_t)packed + version_map_bytes(&state->map, 0, until);
}

int changelog_find(const struct tablet_state *state, version_t version, version_t *last,
                   struct digest *chain)
{
    *last = 0;
    *chain = (struct digest){0};
    if (version == 0)
        return 0;
    if (version < state->map.checkpoint.version)
        return pack_store_chain(state->store, state->tablet, version, last, chain);
    *last = version_map_floor(&state->map, version);
    return version_map_chain(&state->map, version, chain);
}

int changelog_chain(const struct tablet_state *state, version_t version, struct digest *chain)
{
    version_t last;

    return changelog_find(state, version, &last, chain);
}

/* ---- cursors ---- */

static int compare_span(const void *key, const void *item)
{
    version_t version = *(const version_t *)key;
    const struct bulk_span *span = item;

    return version <= span->after ? -1 : version > span->last;
}

bool changelog_is_referenced(const struct manifest *manifest, version_t version)
{
    return manifest->span_count > 0 && bsearch(&version, manifest->spans, manifest->span_count,
                                               sizeof *manifest->spans, compare_span) != NULL;
}

bool changelog_is_kept(const struct manifest *manifest, version_t version)
{
    return (manifest->trim_mark != 0 && version > manifest->retention.horizon) ||
           changelog_is_referenced(manifest, version);
}

void changelog_open_stored(struct changelog_cursor *c, const struct tablet_state *state,
                           version_t after, version_t until)
{
    *c = (struct changelog_cursor){
        .state = state, .start = changelog_start(state), .after = after, .until = until};
}

void changelog_open(struct changelog_cursor *c, const struct tablet_state *state, version_t after,
                    version_t until)
{
    changelog_open_stored(c, state, after, until);
    c->start = state->map.checkpoint.trimmed;
    if (after < until && after < c->start)
        c->err = TG_EXPIRED;
}

static bool next_in_map(struct changelog_cursor *c, version_t until)
{
    uint32_t index = version_map_count(&c->state->map, c->after);

    if (index >= version_map_count(&c->state->map, until))
        return false;
    free(c->owned);
    c->err = version_map_entry(&c->state->map, index, &c->entry);
    c->owned = c->entry.rowsets;
    c->packed = NULL;
    c->entry.tablet = c->state->tablet;
    c->after = c->entry.version;
    return c->err == 0;
}

static bool next_in_packs(struct changelog_cursor *c)
{
    if (pack_last(&c->pack) <= c->after) {
        pack_close(&c->pack);
        c->err = pack_store_read(c->state->store, c->state->tablet, c->after, &c->pack,
                                 &c->corrupt_last);
        c->corrupt_last = MIN(c->corrupt_last, c->state->map.checkpoint.version);
    }
    c->packed = pack_next(&c->pack, c->after);
    if (c->packed == NULL || c->packed->bind.version > c->until)
        return false;
    c->entry = c->packed->bind;
    c->after = c->entry.version;
    return true;
}

bool changelog_next(struct changelog_cursor *c)
{
    version_t start = MIN(c->start, c->until);

    while (c->err == 0 && c->after < start) {
        if (!next_in_map(c, start))
            c->after = start;
        else if (changelog_is_kept(c->state->manifest, c->after))
            return true;
    }
    if (c->err != 0 || c->after >= c->until)
        return false;
    return c->after < c->state->map.checkpoint.version ? next_in_packs(c)
                                                       : next_in_map(c, c->until);
}

int changelog_close(struct changelog_cursor *c)
{
    pack_close(&c->pack);
    shared_cursor_close(&c->shared);
    free(c->owned);
    c->owned = NULL;
    return c->err;
}

static int verify_shared(struct changelog_cursor *c, const struct publish_rowset *rowset,
                         bool (*progress)(void *data, uint64_t bytes), void *data)
{
    struct pack_rowset read = {0};
    int err = shared_store_read(c->state->store, &c->shared, c->state->tablet, rowset, &read);
    const uint64_t bytes = read.content.len;

    record_close(pack_rowset_record, &read);
    return err != 0 || progress(data, bytes) ? err : TG_CANCELED;
}

int changelog_verify(struct changelog_cursor *c, uint32_t index,
                     bool (*progress)(void *data, uint64_t bytes), void *data)
{
    const struct publish_rowset *rowset = &c->entry.rowsets[index];
    const struct pack_entry *packed = c->packed;
    struct rowset_reader reader;
    version_t unused;
    int err = TG_NOT_FOUND;

    if (packed == NULL || packed->kind != ENTRY_EMBEDDED)
        err =
            rowset_reader_open_uncached(c->state->store, c->state->tablet, rowset->rowset, &reader);
    if (err == 0) {
        err = digest_equal(&reader.meta->digest, &rowset->digest)
                  ? rowset_reader_verify_progress(&reader, progress, data)
                  : TG_CORRUPT;
        rowset_reader_close(&reader);
        return err;
    }
    if (err == TG_NOT_FOUND && packed == NULL) { /* possibly packed since the state was taken */
        if (pack_last(&c->pack) < c->after) {
            pack_close(&c->pack);
            int failed =
                pack_store_read(c->state->store, c->state->tablet, c->after - 1, &c->pack, &unused);
            if (failed != 0 && failed != TG_EXPIRED)
                return failed;
        }
        packed = pack_next(&c->pack, c->after - 1);
    }
    if (packed == NULL || index >= packed->embedded_count)
        return err;
    if (pack_rowset_is_shared(&packed->embedded[index]))
        return verify_shared(c, rowset, progress, data);
    const struct buf *content = &packed->embedded[index].content;
    struct digest digest = digest_of(content->data, content->len);
    if (!digest_equal(&digest, &rowset->digest))
        return TG_CORRUPT;
    return progress(data, content->len) ? 0 : TG_CANCELED;
}

int changelog_load_tail(struct tablet_state *state, version_t until, uint32_t max)
{
    version_t flushed = state->manifest->flushed;
    struct version_map map = {.checkpoint = state->map.checkpoint};
    struct changelog_cursor cursor;

    if (!changelog_tail_is_packed(state))
        return 0;
    if (flushed < map.checkpoint.trimmed)
        return TG_CORRUPT;
    map.checkpoint.resident = version_map_count(&state->map, flushed);
    int err = changelog_find(state, flushed, &map.checkpoint.version, &map.checkpoint.chain);
    if (err == 0)
        err = version_map_copy(&map, &state->map, 0, flushed);
    changelog_open(&cursor, state, flushed, until);
    for (uint32_t i = 0; err == 0 && i < max && changelog_next(&cursor); i++)
        err = version_map_append(&map, &cursor.entry);
    if (changelog_close(&cursor) != 0)
        err = cursor.err;
    version_map_close(err == 0 ? &state->map : &map);
    if (err == 0)
        state->map = map;
    return err;
}

int changelog_keep_parents(const struct tablet_state *state, version_t runs_until,
                           version_t tail_until, struct retention *record)
{
    const struct manifest *manifest = state->manifest;
    struct changelog_cursor tail;

    changelog_open(&tail, state, manifest->flushed, tail_until);
    while (changelog_next(&tail))
        if (tail.entry.parent != 0)
            retention_add(record, tail.entry.parent);
    /* Newest first, because a parent may fall through to another. */
    for (uint32_t i = manifest_count_runs(manifest, runs_until); i-- > 0;) {
        const struct run *run = &manifest->runs[i];

        if (run->parent != 0 &&
            retention_keeps_any(record, run->era, manifest_era_end(manifest, run->era)))
            retention_add(record, run->parent);
    }
    return changelog_close(&tail);
}

/* ---- building packs ---- */

static void drop_embedded(struct pack_entry *entry)
{
    while (entry->embedded_count > 0)
        record_close(pack_rowset_record, &entry->embedded[--entry->embedded_count]);
}

/* Corruption must be found now, before the pack's checksum vouches for it. */
static int embed(struct rowset_reader *reader, const struct digest *expected,
                 struct pack_rowset *out)
{
    int err = rowset_reader_bytes(reader, 0, reader->meta->bytes, &out->content);
    struct digest digest = digest_of(out->content.data, out->content.len);

    rowset_meta_encode(reader->meta, &out->meta);
    if (err == 0 && !digest_equal(&digest, expected))
        err = TG_CORRUPT;
    return err != 0 ? err : out->meta.err;
}

/* Whether a rowset of the cursor's entry is shared. Also asks about the next entries, since a read
 * transaction for each would cost as much as packing it. */
static bool is_shared(struct changelog_cursor *c, const struct publish_bind *bind, uint32_t index)
{
    rowset_id ids[64];
    struct version_view next;
    uint32_t count = 0;

    if (bind->rowset_count > 1)
        return shared_store_has(c->state->store, bind->rowsets[index].rowset);
    if (bind->version > c->shared_until &&
        version_map_between(&c->state->map, bind->version - 1, c->until, 0, &next) == 0) {
        for (; count < next.count && count < sizeof ids / sizeof *ids; count++)
            ids[count] = next.rowsets[count].rowset;
        count = shared_store_count_leading(c->state->store, ids, count);
        if (count > 0)
            c->shared_until = next.rowsets[count - 1].version;
    }
    return bind->version <= c->shared_until;
}

/* Sets the entry's kind and embedded rowsets. A version is resident if it has the size of a bulk
 * version, even if it was copied into a run, because rebuilt runs may refer to it instead. One that is
 * already resident stays so, even if it has no rows and the span that covered it is gone. */
static int classify(struct changelog_cursor *c, struct pack_entry *entry)
{
    const struct tablet_state *state = c->state;
    const struct publish_bind *bind = &entry->bind;
    struct rowset_meta total = {0};
    int err = 0;

    if (bind->version <= state->map.checkpoint.version ||
        changelog_is_referenced(state->manifest, bind->version))
        entry->kind = ENTRY_RESIDENT;
    for (uint32_t i = 0; i < bind->rowset_count && entry->kind != ENTRY_RESIDENT && err == 0; i++) {
        struct rowset_reader reader;

        if (is_shared(c, bind, i)) {
            entry->embedded_count += entry->kind == ENTRY_EMBEDDED;
            continue;
        }
        err = rowset_reader_open_version(state->store, state->tablet, bind->version,
                                         bind->rowsets[i].rowset, &reader);
        if (err != 0)
            break;
        total.rows += reader.meta->rows;
        total.bytes += reader.meta->bytes;
        if (rowset_is_bulk(&total))
            entry->kind = ENTRY_RESIDENT;
        else if (reader.meta->bytes > ROWSET_INLINE_BYTES_MAX)
            entry->kind = ENTRY_EXTERNAL;
        if (entry->kind == ENTRY_EMBEDDED && rowset_is_shared(reader.meta))
            entry->embedded_count++;
        else if (entry->kind == ENTRY_EMBEDDED)
            err =
                embed(&reader, &bind->rowsets[i].digest, &entry->embedded[entry->embedded_count++]);
        rowset_reader_close(&reader);
        rowset_reader_evict(state->store, state->tablet, bind->rowsets[i].rowset);
    }
    if (entry->kind != ENTRY_EMBEDDED)
        drop_embedded(entry);
    return err;
}

/* Fills a zeroed entry from the cursor's, which cannot be used afterwards. */
static int take_entry(struct changelog_cursor *c, struct pack_entry *entry)
{
    if (c->packed != NULL) {
        *entry = *c->packed;
        c->pack.entries[c->packed - c->pack.entries] =
            (struct pack_entry){.bind.version = entry->bind.version};
        return 0;
    }
    entry->bind = c->entry;
    c->owned = NULL;
    entry->embedded = calloc(entry->bind.rowset_count + 1, sizeof *entry->embedded);
    return entry->embedded == NULL ? TG_NOMEM : classify(c, entry);
}

int changelog_next_pack(struct changelog_cursor *c, struct pack *pack, uint64_t *bytes)
{
    bool sparse = c->after < c->start;
    version_t until = c->until;

    *bytes = 0;
    *pack = (struct pack){0};
    if (c->err != 0 || c->after >= until)
        return c->err;
    pack->entries = tg_must_malloc(PACK_ENTRIES_MAX * sizeof *pack->entries);
    if (sparse)
        c->until = pack->trimmed = c->start;
    int err = changelog_find(c->state, sparse ? c->start : c->after, &pack->prev, &pack->chain);
    while (err == 0 && pack->count < PACK_ENTRIES_MAX && *bytes < KNOB(PACK_TARGET_BYTES) &&
           changelog_next(c)) {
        struct pack_entry *entry = &pack->entries[pack->count++];

        *entry = (struct pack_entry){0};
        err = take_entry(c, entry);
        *bytes += ENTRY_BYTES * (1 + (uint64_t)entry->bind.rowset_count);
        for (uint32_t i = 0; i < entry->embedded_count; i++)
            *bytes += entry->embedded[i].meta.len + entry->embedded[i].content.len;
    }
    c->until = until;
    /* What precedes a corrupt pack may be just what another replica needs. */
    return err == 0 && pack->count == 0 ? c->err : err;
}

/* Fills in the shared rowsets. Ends the pack once it is full, or before an entry that is unreadable. */
static int embed_shared(struct changelog_cursor *c, struct pack *pack)
{
    uint64_t bytes = 0;
    uint32_t count = 0;
    int err = 0;

    for (; count < pack->count && bytes < KNOB(PACK_TARGET_BYTES) && err == 0; count += err == 0) {
        struct pack_entry *entry = &pack->entries[count];

        for (uint32_t i = 0; i < entry->embedded_count && err == 0; i++) {
            struct pack_rowset *rowset = &entry->embedded[i];

            if (pack_rowset_is_shared(rowset))
                err = shared_store_read(c->state->store, &c->shared, c->state->tablet,
                                        &entry->bind.rowsets[i], rowset);
            bytes += rowset->meta.len + rowset->content.len;
        }
    }
    while (pack->count > count)
        record_close(pack_entry_record, &pack->entries[--pack->count]);
    return count > 0 && rowset_error_is_corruption(err) ? 0 : err;
}

int changelog_export(const struct tablet_state *state, version_t after, version_t until,
                     struct buf *out)
{
    struct changelog_cursor cursor;
    struct pack pack;
    uint64_t bytes;

    changelog_open_stored(&cursor, state, after, until);
    int err = changelog_next_pack(&cursor, &pack, &bytes);
    if (err == 0)
        err = embed_shared(&cursor, &pack);
    changelog_close(&cursor);
    if (err == 0 && pack_last(&pack) != 0)
        err = pack_encode(&pack, out);
    pack_close(&pack);
    return err;
}
