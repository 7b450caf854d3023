/* SPDX-License-Identifier: Apache-2.0 */
/* Parts get local ids and are recognized by their digests. So a part is not fetched again if an interrupted
 * round has copied it, or if the replica already has it from an earlier snapshot. */
#include "participant/storage/repair/clone_snapshot.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/knob.h"
#include "common/base/log.h"
#include "participant/storage/repair/clone_rowset.h"
#include "participant/storage/repair/clone_source.h"
#include "participant/storage/repair/tablet_verify.h"
#include "participant/storage/rowset/input_schema.h"
#include "participant/storage/store/key_filter.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/tablet/changelog_edit.h"

struct part_copy {
    struct part_copy *next;
    struct part_pin *pin;
    struct digest digest;
    uint64_t bytes, fetched;
    struct buf pending; /* fetched but not yet stored */
    bool verified;
};

struct snapshot_copy {
    struct part_copy *parts;
    struct changelog_import import; /* zeroed unless open */
    node_id source;                 /* of the import */
};

struct transfer {
    struct clone_tablet *clone;
    struct snapshot_copy *copy;
    struct verifier verifier;
    struct manifest *manifest; /* the source's */
    struct buf payload;
    rowset_id part;    /* the source's id of the part that is being copied */
    uint64_t renew_ms; /* when report_progress renews the lease; monotonic */
    bool all_new;      /* no rowset of the current pack was here before */
    struct tg_errmsg *msg;
};

static void remove_part(struct part_copy **at)
{
    struct part_copy *part = *at;

    *at = part->next;
    part_pin_release(part->pin);
    buf_close(&part->pending);
    free(part);
}

void snapshot_copy_free(struct snapshot_copy *copy)
{
    if (copy == NULL)
        return;
    while (copy->parts != NULL)
        remove_part(&copy->parts);
    changelog_import_close(&copy->import);
    free(copy);
}

/* ---- parts ---- */

static uint64_t next_renewal_ms(const struct transfer *t)
{
    return clock_monotonic_ms(t->clone->clock) + CLONE_LEASE_MS / 3;
}

/* Throttles local reads of a part. Those can outlast the source's lease, which only requests renew, so
 * this sends empty ones. A failure is left for the next real request to report. */
static bool report_progress(void *data, uint64_t bytes)
{
    struct transfer *t = data;

    if (clock_monotonic_ms(t->clone->clock) >= t->renew_ms) {
        struct msg_clone_read message = {.rowset = t->part, .offset = 1};
        const int err = clone_call(t->clone, 0, MSG_CLONE_READ, &message.ref, NULL, &t->payload,
                                   &(struct tg_errmsg){0});

        t->renew_ms = err == 0 ? next_renewal_ms(t) : UINT64_MAX;
    }
    return clone_progress(t->clone, bytes);
}

static struct run_part *part_at(const struct manifest *manifest, uint32_t index)
{
    struct run *run = &manifest->runs[index / 2];

    return index % 2 == 0 ? &run->newest : &run->history;
}

/* Frees the space of copied parts that the source has merged since. */
static void remove_obsolete_parts(struct transfer *t)
{
    for (struct part_copy **at = &t->copy->parts; *at != NULL;) {
        bool listed = false;

        for (uint32_t i = 0; i < 2 * t->manifest->run_count && !listed; i++)
            listed = part_at(t->manifest, i)->bytes == (*at)->bytes;
        if (listed)
            at = &(*at)->next;
        else
            remove_part(at);
    }
}

/* Pins an intact part of the local manifest that has this content, or returns NULL. */
static struct part_pin *pin_local_part(struct transfer *t, const struct rowset_meta *meta)
{
    struct part_pin *pin = NULL;
    struct tablet_state state;

    tablet_set_state(t->clone->tablets, meta->tablet, &state);
    for (uint32_t i = 0; i < 2 * state.manifest->run_count && pin == NULL; i++) {
        const struct run_part *part = part_at(state.manifest, i);
        struct rowset_reader reader;

        if (part->bytes != meta->bytes ||
            rowset_reader_open_uncached(state.store, state.tablet, part->id, &reader) != 0)
            continue;
        if (digest_equal(&reader.meta->digest, &meta->digest) &&
            rowset_reader_verify_progress(&reader, report_progress, t) == 0) {
            pin = part->pin;
            atomic_fetch_add(&pin->refs, 1);
        }
        rowset_reader_close(&reader);
    }
    tablet_state_close(&state);
    return pin;
}

static struct part_copy *find_or_add_part(struct transfer *t, const struct rowset_meta *meta)
{
    struct part_copy *part = t->copy->parts;

    while (part != NULL && !digest_equal(&part->digest, &meta->digest))
        part = part->next;
    if (part != NULL)
        return part;
    part = tg_must_malloc(sizeof *part);
    *part = (struct part_copy){.next = t->copy->parts,
                               .pin = pin_local_part(t, meta),
                               .digest = meta->digest,
                               .bytes = meta->bytes};
    t->copy->parts = part;
    part->verified = part->pin != NULL;
    if (!part->verified)
        part->pin = tablet_set_new_part(t->clone->tablets, meta->tablet);
    return part;
}

/* `meta` describes a stored part, and `cursor` returns its keys. */
static int write_filters(struct transfer *t, const struct rowset_meta *meta,
                         struct merge_cursor *cursor, struct vector *keys)
{
    struct rowset_meta done = *meta; /* borrowed; the blocks so far */
    struct buf filters = BUF_INIT;
    int err = 0;

    for (uint32_t i = 0; i < meta->block_count && err == 0; i++) {
        const struct rowset_block_ref *ref = &meta->blocks[i];

        for (uint32_t k = 0; k < meta->key_count; k++)
            vector_clear(&keys[k]);
        for (uint32_t rows = 1; err == 0 && rows > 0 && keys->rows < ref->rows;)
            err = merge_cursor_next(cursor, ref->rows - keys->rows, keys, NULL, &rows, t->msg);
        if (err == 0 && keys->rows != ref->rows)
            err = TG_CORRUPT;
        if (err != 0)
            break;
        done.block_count = i + 1;
        done.bytes = ref->offset + ref->len;
        key_filter_append(&done, keys, &filters);
        err = !report_progress(t, ref->len)
                  ? TG_CANCELED
                  : run_store_write_filters(t->clone->store, &done, &filters,
                                            i + 1 == meta->block_count ? RUN_FINISH : 0);
    }
    buf_close(&filters);
    return err;
}

/* Key filters are not part of the content, and the source may have none, so they are built here. */
static int add_filters(struct transfer *t, const struct rowset_meta *meta)
{
    const struct merge_input input = {0, meta->rowset};
    struct schema schema = {0};
    struct merge_cursor *cursor = NULL;
    uint32_t *ids = tg_must_calloc(meta->key_count, sizeof *ids);
    struct vector *keys = tg_must_calloc(meta->key_count, sizeof *keys);
    const struct merge_options options = {
        .schema = &schema, .column_count = meta->key_count, .columns = ids, .merge = true};
    int err = input_schema(t->clone->store, meta->tablet, &input, 1, &t->manifest->retention,
                           &schema, t->msg);

    if (err == 0 && (meta->key_count == 0 || schema.key_count != meta->key_count))
        err = TG_CORRUPT;
    for (uint32_t i = 0; i < meta->key_count && err == 0; i++) {
        ids[i] = schema_stored_id(&schema, i);
        vector_init(&keys[i], schema_stored_type(&schema, i));
    }
    if (err == 0)
        err = merge_cursor_open(t->clone->store, meta->tablet, &input, 1, &options,
                                slice_of(NULL, 0), &cursor, t->msg);
    if (err == 0)
        err = write_filters(t, meta, cursor, keys);
    merge_cursor_close(cursor);
    for (uint32_t i = 0; i < meta->key_count; i++)
        vector_close(&keys[i]);
    free(keys);
    free(ids);
    schema_close(&schema);
    return err;
}

static int fetch_content(struct transfer *t, const struct rowset_meta *source, bool of_base,
                         struct part_copy *part)
{
    struct rowset_meta meta = *source; /* borrowed */
    int err = 0;

    meta.rowset = part->pin->key.part;
    while (err == 0 && part->fetched < part->bytes) {
        struct msg_clone_read message = {
            .rowset = source->rowset, .offset = part->fetched, .len = KNOB(CLONE_READ_BYTES_MAX)};

        if ((err = clone_call(t->clone, 0, MSG_CLONE_READ, &message.ref, NULL, &t->payload,
                              t->msg)) != 0)
            return err;
        if (t->payload.len == 0 || t->payload.len > part->bytes - part->fetched)
            return tg_fail(t->msg, TG_DIGEST,
                           "a part of the source differs in length from its metadata");
        buf_append(&part->pending, t->payload.data, t->payload.len);
        meta.bytes = part->fetched += t->payload.len;
        bool finish = part->fetched == part->bytes;
        if ((err = part->pending.err) == 0 && (finish || part->pending.len >= RUN_WRITE_BYTES))
            err = run_store_write(t->clone->store, &meta, &part->pending, finish ? RUN_FINISH : 0);
    }
    buf_close(&part->pending);
    if (err == 0)
        err = tablet_verify_part(&t->verifier, meta.tablet, meta.rowset);
    if (err == 0 && key_filter_is_wanted(meta.key_model, of_base, meta.rows, meta.bytes))
        err = add_filters(t, &meta);
    part->verified = err == 0;
    if (err == 0)
        return 0;
    part->bytes = UINT64_MAX; /* obsolete, should the copy be continued */
    return tg_fail(t->msg, err == TG_CORRUPT ? TG_DIGEST : err, "could not copy a run: %s",
                   tg_strerror(err));
}

/* Makes a part of the source's manifest refer to a local copy. */
static int copy_part(struct transfer *t, struct run_part *part, bool of_base)
{
    struct msg_clone_read message = {.rowset = part->id};
    struct msg_clone_read_reply reply;
    struct part_copy *copy = NULL;
    int err = clone_call(t->clone, 0, MSG_CLONE_READ, &message.ref, &reply, &t->payload, t->msg);

    if (err != 0)
        return err;
    t->part = part->id;
    t->renew_ms = next_renewal_ms(t);
    if (reply.meta.tablet != t->clone->request.tablet || reply.meta.rowset != part->id ||
        reply.meta.rows != part->rows || reply.meta.bytes != part->bytes)
        err = tg_fail(t->msg, TG_DIGEST, "a part of the source differs from its manifest");
    else if ((copy = find_or_add_part(t, &reply.meta))->verified ||
             (err = fetch_content(t, &reply.meta, of_base, copy)) == 0) {
        part->id = copy->pin->key.part;
        part->pin = copy->pin;
        atomic_fetch_add(&part->pin->refs, 1);
    }
    msg_clone_read_reply_close(&reply);
    return err;
}

/* ---- the changelog ---- */

static int prefetch_pack(void *data, const struct pack *pack)
{
    struct transfer *t = data;
    struct publish_bind *entries = tg_must_calloc(pack->count + 1, sizeof *entries);
    uint32_t count = 0;

    for (uint32_t i = 0; i < pack->count; i++) {
        entries[count] = pack->entries[i].bind; /* borrowed */
        entries[count].table = t->clone->request.table;
        count += pack->entries[i].kind != ENTRY_EMBEDDED;
    }
    int err = clone_rowsets_fetch(t->clone, entries, count, NULL, NULL, &t->all_new, t->msg);
    free(entries);
    return err;
}

static int stage_entry(void *data, const struct publish_bind *entry)
{
    struct transfer *t = data;
    const struct msg_clone *request = &t->clone->request;
    bool suspect = !t->all_new && request->check_from != 0 && request->check_from <= entry->version;
    int err = 0;

    for (uint32_t i = 0; i < entry->rowset_count && err == 0; i++) {
        uint64_t fetched = atomic_load(&t->clone->bytes);

        err = clone_rowset_stage(t->clone, entry, i, t->msg);
        if (err == 0 && suspect && atomic_load(&t->clone->bytes) == fetched)
            err = clone_rowset_repair(t->clone, entry, i, t->msg);
    }
    return err;
}

static int copy_changelog(struct transfer *t, const struct msg_clone_snapshot_reply *source,
                          bool complete)
{
    const struct msg_clone *request = &t->clone->request;
    struct changelog_import *import = &t->copy->import;
    int err = 0;

    /* An import can continue only if it has every bulk version that the new manifest refers to. */
    if (import->after == 0 || import->after < source->start || t->copy->source != request->source ||
        !changelog_import_covers(import, t->manifest)) {
        changelog_import_close(import);
        t->copy->source = request->source;
        err = changelog_import_open(import, t->clone->tablets, request->tablet, request->table,
                                    t->manifest);
    }
    version_t until =
        complete && source->last > t->manifest->flushed ? source->last : t->manifest->flushed;
    if (import->until < until)
        import->until = until;
    import->prefetch = prefetch_pack;
    /* The last, empty response confirms that the snapshot is still valid. */
    while (err == 0) {
        struct msg_clone_pack message = {
            .leased = true, .after = import->after, .until = import->until};

        err = clone_call(t->clone, 0, MSG_CLONE_PACK, &message.ref, NULL, &t->payload, t->msg);
        if (err != 0 || t->payload.len == 0)
            break;
        err =
            changelog_import_add(import, slice_of(t->payload.data, t->payload.len), stage_entry, t);
    }
    return err;
}

/* ---- the swap ---- */

static int copy_all(struct transfer *t, bool complete)
{
    struct msg_clone_snapshot message = {0};
    struct msg_clone_snapshot_reply source;
    int err =
        clone_call(t->clone, 0, MSG_CLONE_SNAPSHOT, &message.ref, &source, &t->payload, t->msg);

    if (err != 0)
        return err;
    /* A source that the leader considers healthy may just have found corruption at startup. */
    if (complete && source.last < t->clone->request.last)
        return tg_fail(t->msg, TG_BEHIND, "the source only has versions up to %" PRIu64,
                       source.last);
    if ((err = manifest_decode(slice_of(t->payload.data, t->payload.len), &t->manifest)) != 0)
        return err;
    remove_obsolete_parts(t);
    for (uint32_t i = 0; i < 2 * t->manifest->run_count && err == 0; i++)
        if (part_at(t->manifest, i)->id != 0)
            err = copy_part(t, part_at(t->manifest, i), t->manifest->runs[i / 2].base);
    /* A part without a pin would still have the id that it has on the source. */
    for (uint32_t i = 0; i < 2 * t->manifest->run_count && err == 0; i++)
        TG_CHECK(part_at(t->manifest, i)->id == 0 || part_at(t->manifest, i)->pin != NULL);
    return err != 0 ? err : copy_changelog(t, &source, complete);
}

int clone_snapshot(struct clone_tablet *clone, bool complete, struct tg_errmsg *msg)
{
    struct transfer t = {.clone = clone,
                         .copy = clone->unfinished != NULL ? clone->unfinished
                                                           : tg_must_calloc(1, sizeof *t.copy),
                         .verifier = {clone->store, clone->tablets, report_progress, &t, 0},
                         .msg = msg};

    int err = copy_all(&t, complete);
    bool resumable = err != 0 && err != TG_NOMEM && err != TG_NOSPACE && !clone_peer_lacks(err);
    if (err == 0) {
        FAILPOINT("clone.before_swap");
        err = changelog_import_commit(&t.copy->import, t.manifest);
    }
    if (err == 0) {
        FAILPOINT("clone.after_swap");
        clone->took_snapshot = true;
        log_info("clone", "snapshot_installed tablet=%lu source=%u flushed=%lu runs=%u",
                 clone->request.tablet, clone->request.source, t.manifest->flushed,
                 t.manifest->run_count);
    }
    clone->unfinished = resumable ? t.copy : NULL;
    if (!resumable)
        snapshot_copy_free(t.copy);
    manifest_release(t.manifest);
    buf_close(&t.payload);
    return err;
}
