/* SPDX-License-Identifier: Apache-2.0 */
/* Describes each edit as a changelog_change, which tablet_set applies to the disk and to memory. */
#include "participant/storage/tablet/changelog_edit.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/base/log.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/store/rowset_store.h"

/* Limits on one transaction, which loads wait for. */
enum { PACKS_PER_CHANGE = 8, TRIM_VERSIONS = 16 * 1024 };

static struct changelog_change change_of(const struct tablet_state *state, enum change_kind kind)
{
    return (struct changelog_change){.kind = kind,
                                     .tablet = state->tablet,
                                     .before = state->map.checkpoint,
                                     .checkpoint = state->map.checkpoint};
}

/* Adds a pack to the change, and its compressed size to *bytes. */
static int add_pack(struct changelog_change *change, const struct pack *pack, uint64_t *bytes)
{
    struct encoded_pack encoded = {.prev = pack->prev, .last = pack_last(pack)};
    int err = pack_encode(pack, &encoded.bytes);

    if (err == 0)
        err = buf_reserve(&change->packs, sizeof encoded);
    if (err == 0)
        buf_append(&change->packs, &encoded, sizeof encoded);
    else
        buf_close(&encoded.bytes);
    *bytes += encoded.bytes.len;
    return err;
}

/* Moves the checkpoint to the end of a pack, and keeps the rowsets that are not in it. */
static int advance(struct changelog_change *change, const struct pack *pack)
{
    struct checkpoint *checkpoint = &change->checkpoint;
    int err = 0;

    for (uint32_t i = 0; i < pack->count && err == 0; i++) {
        const struct pack_entry *entry = &pack->entries[i];

        if (entry->kind != ENTRY_EMBEDDED)
            err = changelog_change_keep(change, &entry->bind, entry->kind);
        else if (entry->embedded_count == 1 && pack_rowset_is_shared(entry->embedded))
            checkpoint->shared_bytes += entry->bind.bytes;
    }
    if (pack->trimmed == 0) {
        checkpoint->version = pack_chain(pack, UINT64_MAX, &checkpoint->chain);
    } else {
        checkpoint->version = pack->prev;
        checkpoint->chain = pack->chain;
        checkpoint->trimmed = pack->trimmed;
    }
    change->until = checkpoint->version;
    return err;
}

/* ---- packing ---- */

uint32_t changelog_unpacked(const struct tablet_state *state)
{
    uint32_t flushed = version_map_count(&state->map, state->manifest->flushed);

    return changelog_tail_is_packed(state) ? 0 : flushed - state->map.checkpoint.resident;
}

int changelog_pack(struct tablet_set *set, const struct tablet_state *state,
                   struct pack_stats *stats)
{
    struct changelog_change change = change_of(state, CHANGE_MAINTAIN);
    struct pack_stats sum = *stats;
    struct changelog_cursor cursor;
    bool more = changelog_unpacked(state) > 0;
    int err = 0;

    /* The store would refuse the change, but only after the work is done. */
    if (rowset_store_is_held(state->store, state->tablet))
        return TG_BUSY;
    change.after = change.until = change.before.version > change.before.trimmed
                                      ? change.before.version
                                      : change.before.trimmed;
    changelog_open(&cursor, state, change.after, state->manifest->flushed);
    for (int i = 0; i < PACKS_PER_CHANGE && more; i++) {
        struct pack pack;
        uint64_t bytes;

        err = changelog_next_pack(&cursor, &pack, &bytes);
        if (err == 0 && pack.count > 0 && (err = add_pack(&change, &pack, &sum.written_bytes)) == 0)
            err = advance(&change, &pack);
        more = err == 0 && pack.count > 0;
        sum.versions += pack.count;
        sum.read_bytes += bytes;
        pack_close(&pack);
    }
    changelog_close(&cursor);
    if (err == 0 && change.packs.len > 0)
        err = tablet_set_change(set, state, &change, NULL);
    if (err == 0 && change.checkpoint.shared_bytes > change.before.shared_bytes)
        err = shared_store_pack(state->store, change.table, change.checkpoint.version,
                                &sum.read_bytes, &sum.written_bytes);
    if (err == 0)
        *stats = sum;
    else if (rowset_error_is_corruption(err))
        tablet_set_suspect(set, state->tablet);
    changelog_change_close(&change);
    return err;
}

/* ---- trimming ---- */

/* Interpolates the bytes of the shared rowsets that remain when a checkpoint's range has shrunk. */
static void shrink_shared_bytes(struct changelog_change *change)
{
    const struct checkpoint *before = &change->before;
    struct checkpoint *after = &change->checkpoint;

    after->shared_bytes =
        after->version <= after->trimmed || before->version <= before->trimmed
            ? 0
            : (uint64_t)((unsigned __int128)before->shared_bytes *
                         (after->version - after->trimmed) / (before->version - before->trimmed));
}

/* The highest version, at most `trimmed`, up to which all resident entries are kept. */
static version_t referenced_prefix(const struct tablet_state *state)
{
    const struct version_map *map = &state->map;
    const struct manifest *manifest = state->manifest;
    version_t trimmed = map->checkpoint.trimmed;
    version_t expired = MIN(trimmed, changelog_expired(state));
    version_t end = 0;

    for (uint32_t i = 0; i < manifest->span_count && end < expired; i++) {
        if (version_map_count(map, manifest->spans[i].after) > version_map_count(map, end))
            break;
        end = manifest->spans[i].last;
    }
    return version_map_count(map, expired) > version_map_count(map, end) ? end : trimmed;
}

bool changelog_trim_is_due(const struct tablet_state *state)
{
    version_t trimmed = state->map.checkpoint.trimmed;

    /* A replica that lost its manifest cannot tell which bulk versions it needs. */
    return state->manifest->flushed >= trimmed &&
           state->manifest->flushed <= version_map_last(&state->map) &&
           (changelog_start(state) > trimmed || referenced_prefix(state) < trimmed);
}

static int plan_trim(const struct tablet_state *state, version_t through,
                     struct changelog_change *change)
{
    const struct version_map *map = &state->map;
    struct checkpoint *checkpoint = &change->checkpoint;
    version_t start = changelog_start(state);
    int err = 0;

    /* Versions of an idle tablet can be far apart, so only limit the range if it is dense. */
    if (checkpoint->version > checkpoint->trimmed + KNOB(TRIM_VERSIONS) ||
        version_map_count(map, start) > checkpoint->resident + KNOB(TRIM_VERSIONS))
        start = MIN(start, checkpoint->trimmed + KNOB(TRIM_VERSIONS));
    change->after = through != 0 ? 0 : referenced_prefix(state);
    change->until = checkpoint->trimmed = through > start ? through : start;
    TG_CHECK(change->until <= state->manifest->flushed); /* the tail is the only copy of its rows */
    /* Of the entries up to the trim mark, the map must have only the resident ones. */
    TG_CHECK(version_map_count(map, state->manifest->trim_mark) <= checkpoint->resident);
    if (change->until > checkpoint->version)
        err = changelog_find(state, change->until, &checkpoint->version, &checkpoint->chain);
    shrink_shared_bytes(change);
    uint32_t end = version_map_count(map, change->until);
    for (uint32_t i = version_map_count(map, change->after); i < end && err == 0; i++) {
        struct publish_bind bind;

        err = version_map_entry(map, i, &bind);
        if (err == 0 && (bind.version > through ? changelog_is_kept : changelog_is_referenced)(
                            state->manifest, bind.version))
            err = changelog_change_keep(change, &bind, ENTRY_RESIDENT);
        free(bind.rowsets);
    }
    return err;
}

int changelog_trim(struct tablet_set *set, tablet_id tablet, version_t through, uint64_t *freed)
{
    struct tablet_state state;
    int err = 0;

    if (through != 0)
        tablet_set_state(set, tablet, &state);
    else if ((err = tablet_set_oldest_state(set, tablet, &state)) != 0)
        return err;
    struct changelog_change change =
        change_of(&state, through != 0 ? CHANGE_REPAIR : CHANGE_MAINTAIN);
    through = MIN(through, state.manifest->flushed);
    if (changelog_trim_is_due(&state) ||
        through > MIN(change.before.trimmed, changelog_expired(&state))) {
        err = plan_trim(&state, through, &change);
        if (err == 0)
            err = tablet_set_change(set, &state, &change, NULL);
    }
    if (err == 0)
        *freed += change.freed_bytes;
    changelog_change_close(&change);
    tablet_state_close(&state);
    return err;
}

/* ---- repair ---- */

/* Moves the checkpoint back, and shortens the pack that it then falls into. */
static int truncate_packs(const struct tablet_state *state, version_t keep,
                          struct changelog_change *change)
{
    struct checkpoint *checkpoint = &change->checkpoint;
    struct pack pack;
    uint64_t unused = 0;
    int err = changelog_find(state, keep, &checkpoint->version, &checkpoint->chain);

    shrink_shared_bytes(change);
    if (err != 0 || checkpoint->version <= checkpoint->trimmed)
        return err;
    err = pack_store_read(state->store, state->tablet, checkpoint->version - 1, &pack, &unused);
    while (pack_last(&pack) > keep)
        record_close(pack_entry_record, &pack.entries[--pack.count]);
    if (err == 0)
        err = add_pack(change, &pack, &unused);
    pack_close(&pack);
    return err;
}

int changelog_truncate(struct tablet_set *set, tablet_id tablet, version_t keep,
                       struct manifest *manifest)
{
    struct tablet_state state;
    int err = 0;

    if (manifest == NULL)
        manifest = manifest_empty();
    TG_CHECK(manifest->flushed <= keep);
    tablet_set_state(set, tablet, &state);
    struct changelog_change change = change_of(&state, CHANGE_TRUNCATE);
    change.after = keep;
    change.until = UINT64_MAX;
    if (keep == 0) {
        change.kind = CHANGE_REPLACE;
        change.checkpoint = (struct checkpoint){0};
        err = pack_store_new_series(state.store, tablet, &change.checkpoint.series);
    } else if (manifest->flushed < change.before.trimmed) {
        err = TG_EXPIRED;
    } else if (keep < change.before.version) {
        err = truncate_packs(&state, keep, &change);
    } else {
        change.last_kept = version_map_floor(&state.map, keep);
    }
    if (err == 0)
        err = tablet_set_change(set, &state, &change, manifest);
    if (keep != UINT64_MAX)
        log_warn("tablet", "truncated tablet=%lu kept=%lu result=%s", tablet, keep,
                 tg_err_name(err));
    changelog_change_close(&change);
    tablet_state_close(&state);
    return err;
}

/* Decodes a pack from another replica, and checks its rowsets against the digests in the chain. */
static int receive(tablet_id tablet, struct slice exported, struct pack *pack)
{
    int err = pack_decode(exported, pack);

    for (uint32_t i = 0; i < pack->count; i++) {
        const struct pack_entry *entry = &pack->entries[i];

        if (entry->bind.tablet != tablet)
            return TG_INVALID;
        for (uint32_t j = 0; j < entry->embedded_count; j++) {
            const struct buf *content = &entry->embedded[j].content;
            struct digest digest = digest_of(content->data, content->len);

            if (!digest_equal(&digest, &entry->bind.rowsets[j].digest))
                return TG_DIGEST;
        }
    }
    return err;
}

/* Whether the pack's chain at `version` differs from the local one, if that is readable. */
static bool contradicts(const struct tablet_state *state, const struct pack *pack,
                        version_t version)
{
    struct digest here, there;

    pack_chain(pack, version, &there);
    return changelog_chain(state, version, &here) == 0 && !digest_equal(&here, &there);
}

int changelog_repair(struct tablet_set *set, tablet_id tablet, struct slice exported)
{
    struct tablet_state state;
    struct pack pack;
    uint64_t unused = 0;
    uint32_t shared;
    int err = receive(tablet, exported, &pack);

    tablet_set_state(set, tablet, &state);
    struct changelog_change change = change_of(&state, CHANGE_REPAIR);
    if (err == 0 && pack.trimmed != 0)
        err = TG_EXPIRED;
    if (err == 0 && pack_last(&pack) > change.before.version)
        err = TG_INVALID;
    if (err == 0 &&
        (contradicts(&state, &pack, pack.prev) || contradicts(&state, &pack, pack_last(&pack))))
        err = TG_DIGEST;
    if (err == 0)
        err = shared_store_import(state.store, &pack, &shared);
    if (err == 0)
        err = add_pack(&change, &pack, &unused);
    if (err == 0)
        err = tablet_set_change(set, &state, &change, NULL);
    changelog_change_close(&change);
    tablet_state_close(&state);
    pack_close(&pack);
    return err;
}

/* ---- importing ---- */

int changelog_import_open(struct changelog_import *import, struct tablet_set *set, tablet_id tablet,
                          table_id table, const struct manifest *manifest)
{
    struct tablet_state state;

    tablet_set_state(set, tablet, &state);
    /* Only unpacked entries survive the commit, so the import must cover all local packs. */
    version_t packed = state.map.checkpoint.version;
    *import = (struct changelog_import){
        .until = manifest->flushed > packed ? manifest->flushed : packed,
        .set = set,
        .store = state.store,
        .change = {.kind = CHANGE_REPLACE, .tablet = tablet, .table = table}};
    tablet_state_close(&state);
    buf_append(&import->spans, manifest->spans, manifest->span_count * sizeof *manifest->spans);
    if (import->spans.err != 0)
        return import->spans.err;
    return pack_store_new_series(import->store, tablet, &import->change.checkpoint.series);
}

bool changelog_import_covers(const struct changelog_import *import, const struct manifest *manifest)
{
    const struct bulk_span *imported = (const void *)import->spans.data;
    size_t count = import->spans.len / sizeof *imported, at = 0;
    version_t trimmed = import->change.checkpoint.trimmed;

    for (uint32_t i = 0; i < manifest->span_count && manifest->spans[i].after < trimmed; i++) {
        while (at < count && imported[at].last < MIN(manifest->spans[i].last, trimmed))
            at++;
        if (at == count || imported[at].after > manifest->spans[i].after)
            return false;
    }
    return true;
}

static bool continues(const struct changelog_import *import, const struct pack *pack)
{
    const struct checkpoint *checkpoint = &import->change.checkpoint;

    if (pack->trimmed != 0 && import->after == 0)
        return true;
    if (pack->prev != checkpoint->version || !digest_equal(&pack->chain, &checkpoint->chain) ||
        (pack->count > 0 && pack->entries[0].bind.version <= import->after))
        return false;
    return pack->trimmed == (import->after < checkpoint->trimmed ? checkpoint->trimmed : 0);
}

static int stage_pack(struct changelog_import *import, struct pack *pack, struct slice exported)
{
    struct changelog_change *change = &import->change;
    struct buf stripped = BUF_INIT;
    uint64_t unused = 0;
    uint32_t shared;
    int err = shared_store_import(import->store, pack, &shared);

    if (err == 0 && shared > 0) {
        err = shared_store_pack(import->store, change->table, pack_last(pack), &unused, &unused);
        if (err == 0 && (err = pack_encode(pack, &stripped)) == 0)
            exported = buf_slice(&stripped);
    }
    const struct encoded_pack borrowed = {
        .last = pack_last(pack),
        .bytes = {.data = (uint8_t *)(uintptr_t)exported.data, .len = exported.len}};
    if (err == 0)
        err = pack_store_stage(import->store, change->tablet, change->checkpoint.series, &borrowed,
                               &change->checkpoint.bytes);
    buf_close(&stripped);
    return err;
}

int changelog_import_add(struct changelog_import *import, struct slice exported,
                         int (*stage)(void *data, const struct publish_bind *entry), void *data)
{
    struct changelog_change *change = &import->change;
    struct pack pack;
    int err = receive(change->tablet, exported, &pack);

    if (err == 0 && !continues(import, &pack))
        err = TG_DIGEST;
    if (err == 0 && import->prefetch != NULL)
        err = import->prefetch(data, &pack);
    for (uint32_t i = 0; i < pack.count && err == 0; i++)
        if (pack.entries[i].kind != ENTRY_EMBEDDED)
            err = stage(data, &pack.entries[i].bind);
    if (err == 0 && pack.trimmed == 0)
        err = stage_pack(import, &pack, exported);
    if (err == 0 && (err = advance(change, &pack)) == 0)
        import->after = pack_last(&pack);
    pack_close(&pack);
    return err;
}

int changelog_import_commit(struct changelog_import *import, struct manifest *manifest)
{
    struct changelog_change *change = &import->change;
    const struct checkpoint *checkpoint = &change->checkpoint;
    struct tablet_state state;
    struct digest chain;
    int err = 0;

    tablet_set_state(import->set, change->tablet, &state);
    if (import->after < checkpoint->trimmed || manifest->flushed < checkpoint->trimmed ||
        (manifest->flushed >= checkpoint->version &&
         !digest_equal(&manifest->chain, &checkpoint->chain)) ||
        version_map_chain(&state.map, checkpoint->version, &chain) != 0)
        err = TG_BEHIND;
    else if (version_map_last(&state.map) >= checkpoint->version &&
             !digest_equal(&chain, &checkpoint->chain))
        change->until = UINT64_MAX;
    if (err == 0)
        err = tablet_set_change(import->set, &state, change, manifest);
    tablet_state_close(&state);
    return err;
}

void changelog_import_close(struct changelog_import *import)
{
    const struct changelog_change *change = &import->change;

    /* If this fails, the next start deletes the series. */
    if (change->checkpoint.bytes > 0)
        (void)pack_store_drop_series(import->store, change->tablet, change->checkpoint.series);
    changelog_change_close(&import->change);
    buf_close(&import->spans);
    *import = (struct changelog_import){0};
}
