/* SPDX-License-Identifier: Apache-2.0 */
/* Rebuilds corrupt runs from the rows that are still readable on any replica. Once versions have expired,
 * the runs are the only copy of their rows. A block cannot simply be copied from a peer, because every
 * replica compacts on its own and has different blocks. Replicas agree only on the rows that a retained
 * version sees, so those are what they exchange, by key range.
 *
 * Every retained version has the same rows after the repair as before the corruption. The only exception
 * is data that an operator has declared lost. The steps are:
 *
 *   1. Find the first run that is corrupt or has versions that must be removed. Earlier runs stay.
 *   2. If the changelog still has all versions from there on, drop the later runs and go to step 5. The
 *      compactor will flush those versions again.
 *   3. Otherwise plan new runs up to the start of the changelog: a base for each retained version of a
 *      keyed tablet, or a replacement for each unusable run of a DUPLICATE tablet.
 *   4. Write each new run in key order. Read the key ranges of corrupt blocks from other replicas and the
 *      rest locally, then read the result back. If some keys are readable nowhere, report them and stop.
 *   5. Store the new manifest and remove the unwanted versions, in one transaction.
 *
 * Nothing refers to the new parts before step 5. A failure or a crash until then leaves the tablet as it
 * was, the parts become garbage, and the next round starts again.
 *
 * The clone's hold keeps the changelog from being packed or trimmed meanwhile. The compactor may still
 * flush and merge, but step 5 discards its results. A peer with a newer retention record or clustering
 * mark may refuse to send rows. The round then fails, and succeeds later, once a heartbeat has
 * delivered the same record or mark here. */
#include "participant/storage/repair/range_repair.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/catalog/column_set.h"
#include "participant/storage/repair/image_reader.h"
#include "participant/storage/repair/tablet_verify.h"
#include "participant/storage/rowset/merge_cursor.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/tablet/changelog_edit.h"

enum {
    BLOCK_ROWS_MIN = 1024,
    PART_BLOCKS = 16 * 1024, /* larger parts get larger blocks, which bounds their metadata */
    BASES_MAX = 2 * RETENTION_KEPT_MAX
};

struct repair {
    struct clone_tablet *clone;
    struct tg_errmsg *msg;
    struct verifier verifier;
    struct tablet_state state;
    bool omit, lost;
    version_t flushed;          /* of the new manifest */
    struct buf runs, spans;     /* likewise; the runs are pinned */
    struct retention retention; /* likewise */
    version_t kept[RETENTION_KEPT_MAX];
    struct buf absorbed; /* struct bulk_span: ranges whose bulk versions rebuilt runs include */
    struct msg_clone_images request;
};

/* The newest part of a run that is being rebuilt. */
struct output {
    struct buf inputs;  /* struct merge_input */
    struct buf corrupt; /* struct key_range of their corrupt blocks */
    uint64_t input_rows;
    bool readable; /* some input block is intact */
    struct rowset_meta meta;
    struct schema columns; /* of all pages, which differ between replicas */
    struct digest_stream *digest;
    struct buf pending;
};

static version_t min_version(version_t a, version_t b)
{
    return a < b ? a : b;
}

/* ---- key ranges ---- */

static struct slice from_of(const struct key_range *range)
{
    return slice_of(range->from, range->from_len);
}

static struct slice to_of(const struct key_range *range)
{
    return slice_of(range->to, range->to_len);
}

static struct key_range range_of(struct slice from, struct slice to)
{
    struct key_range range = {.from_len = (uint32_t)from.len, .to_len = (uint32_t)to.len};

    if (from.len > 0)
        memcpy(range.from, from.data, from.len);
    if (to.len > 0)
        memcpy(range.to, to.data, to.len);
    return range;
}

static struct key_range range_of_block(const struct rowset_block_ref *block)
{
    struct key_range range = range_of(block->first_key, block->last_key);

    if (range.to_len < ROWSET_REF_KEY_MAX) {
        range.to_len++; /* a zero byte gives the immediate successor */
        return range;
    }
    /* The key is truncated, so end after all keys with this prefix. */
    while (range.to_len > 0 && ++range.to[range.to_len - 1] == 0)
        range.to_len--;
    return range;
}

static int compare_from(const void *a, const void *b)
{
    return slice_compare(from_of(a), from_of(b));
}

static bool reaches(const struct key_range *range, struct slice key)
{
    return range->to_len == 0 || slice_compare(to_of(range), key) >= 0;
}

static struct key_range enclose(const struct key_range *a, const struct key_range *b)
{
    return range_of(from_of(compare_from(a, b) < 0 ? a : b),
                    to_of(b->to_len > 0 && reaches(a, to_of(b)) ? a : b));
}

static int find_corrupt_blocks(struct repair *r, struct output *out, struct merge_input input)
{
    struct buf scratch = BUF_INIT;
    struct rowset_reader reader;
    int err = rowset_reader_open_version(r->state.store, r->state.tablet, input.version,
                                         input.rowset, &reader);

    for (uint32_t i = 0; err == 0 && i < reader.meta->block_count; i++) {
        const struct rowset_block_ref *block = &reader.meta->blocks[i];

        err = clone_progress(r->clone, block->len) ? rowset_reader_check_block(&reader, i, &scratch)
                                                   : TG_CANCELED;
        out->input_rows += block->rows;
        out->readable = out->readable || err == 0;
        if (rowset_error_is_corruption(err)) {
            struct key_range range = range_of_block(block);

            buf_append(&out->corrupt, &range, sizeof range);
            err = 0;
        }
    }
    rowset_reader_close(&reader);
    buf_close(&scratch);
    if (!rowset_error_is_corruption(err))
        return err;
    buf_append(&out->corrupt, &(struct key_range){0},
               sizeof(struct key_range)); /* its keys are unknown */
    return 0;
}

/* ---- rebuilding one run ---- */

static int append_page(struct repair *r, struct output *out, const struct rowset_meta *page,
                       const struct buf *blocks)
{
    struct rowset_meta *meta = &out->meta;
    int err = 0;

    if (page->block_count == 0)
        return 0;
    struct digest digest = digest_of(blocks->data, blocks->len);
    if (page->bytes != blocks->len || !digest_equal(&digest, &page->digest))
        return tg_fail(r->msg, TG_IO, "the rows from another replica do not match their digest");
    for (const struct rowset_block_ref *b = page->blocks;
         b < page->blocks + page->block_count && err == 0; b++)
        err = rowset_meta_add_block(meta, meta->bytes + b->offset, b->len, b->rows, 0, b->first_key,
                                    b->last_key);
    if (err == 0)
        err = column_set_merge(&out->columns, buf_slice(&page->columns),
                               &r->state.manifest->retention);
    if (page->schema_id > meta->schema_id)
        meta->schema_id = page->schema_id;
    meta->key_model = page->key_model;
    meta->key_count = page->key_count;
    meta->merge_on_write = page->merge_on_write;
    meta->has_sequence = page->has_sequence;
    meta->compression = MAX(meta->compression, page->compression);
    meta->rows += page->rows;
    meta->delete_rows += page->delete_rows;
    meta->bytes += page->bytes;
    digest_stream_add(out->digest, blocks->data, blocks->len);
    buf_append(&out->pending, blocks->data, blocks->len);
    if (err == 0 && (err = out->pending.err) == 0 && out->pending.len >= RUN_WRITE_BYTES)
        err = run_store_write(r->state.store, meta, &out->pending, 0);
    return err;
}

/* Returns TG_CORRUPT only if every replica has responded that it cannot read the page. */
static int fetch_page(struct repair *r, struct msg_clone_images_reply *reply, struct buf *blocks)
{
    int result = TG_CORRUPT;

    for (uint32_t peer = 0; peer < clone_peer_count(r->clone) && result != 0; peer++) {
        int err =
            clone_call(r->clone, peer, MSG_CLONE_IMAGES, &r->request.ref, reply, blocks, r->msg);

        if (err == TG_EXPIRED)
            result = tg_fail(r->msg, TG_BUSY,
                             "another replica has a newer retention record or clustering mark");
        else if (!clone_peer_lacks(err))
            result = err;
    }
    return result;
}

static void note_lost(struct repair *r, const struct key_range *keys)
{
    struct clone_damage *damage = &r->clone->damage;

    damage->keys = r->lost ? enclose(&damage->keys, keys) : *keys;
    damage->has_keys = r->lost = true;
    /* The change feed must not pass over these rows. */
    if (changelog_expired(&r->state) < changelog_start(&r->state) &&
        damage->changes < changelog_start(&r->state))
        damage->changes = changelog_start(&r->state);
}

static int copy_range(struct repair *r, struct output *out, struct key_range keys, bool local)
{
    /* Once the repair is certain to fail, it continues only to find all lost keys. */
    bool done = local && r->lost && !r->omit;
    int err = 0;

    r->request.keys = keys;
    while (err == 0 && !done) {
        struct msg_clone_images_reply reply = {0};
        struct buf blocks = BUF_INIT;

        err = local ? image_read(&r->state, &out->inputs, &r->request, &reply, &blocks)
                    : fetch_page(r, &reply, &blocks);
        if (err == 0)
            err = clone_progress(r->clone, local ? blocks.len : 0)
                      ? append_page(r, out, &reply.meta, &blocks)
                      : TG_CANCELED;
        done = reply.done;
        buf_close(&r->request.position);
        r->request.position = reply.position;
        rowset_meta_close(&reply.meta);
        buf_close(&blocks);
    }
    buf_close(&r->request.position);
    if (local || err != TG_CORRUPT)
        return err;
    note_lost(r, &keys);
    return 0;
}

/* Alternates between intact ranges, which are read here, and corrupt ones. */
static int copy_ranges(struct repair *r, struct output *out)
{
    struct key_range *corrupt = (void *)out->corrupt.data;
    size_t count = out->corrupt.len / sizeof *corrupt;
    struct key_range copied = {0};

    if (count > 0)
        qsort(corrupt, count, sizeof *corrupt, compare_from);
    for (size_t i = 0; i < count;) {
        struct key_range range = corrupt[i++];
        int err = 0;

        while (i < count && reaches(&range, from_of(&corrupt[i])))
            range = enclose(&range, &corrupt[i++]);
        if (range.from_len > 0 && out->readable)
            err = copy_range(r, out, range_of(to_of(&copied), from_of(&range)), true);
        if (err != 0 || (err = copy_range(r, out, range, false)) != 0 || range.to_len == 0)
            return err;
        copied = range;
    }
    return out->readable ? copy_range(r, out, range_of(to_of(&copied), slice_of(NULL, 0)), true)
                         : 0;
}

static int write_part(struct repair *r, struct output *out)
{
    int err = image_inputs(&r->state, &r->request, &out->inputs);
    const struct merge_input *inputs = (const void *)out->inputs.data;

    for (size_t i = 0; i < out->inputs.len / sizeof *inputs && err == 0; i++)
        err = find_corrupt_blocks(r, out, inputs[i]);
    uint64_t block_rows = BLOCK_ROWS_MIN + out->input_rows / PART_BLOCKS;
    r->request.block_rows = block_rows < UINT16_MAX ? (uint32_t)block_rows : UINT16_MAX;
    if (err != 0 || (err = out->corrupt.err) != 0 || (err = copy_ranges(r, out)) != 0 ||
        out->meta.rows == 0)
        return err;
    column_set_encode(&out->columns, &out->meta.columns);
    if (out->meta.columns.err != 0)
        return TG_NOMEM;
    out->meta.digest = digest_stream_value(out->digest);
    err = run_store_write(r->state.store, &out->meta, &out->pending, RUN_FINISH);
    return err != 0 ? err : tablet_verify_part(&r->verifier, r->state.tablet, out->meta.rowset);
}

static int keep_run(struct repair *r, const struct run *run)
{
    buf_append(&r->runs, run, sizeof *run);
    if (r->runs.err == 0)
        run_acquire(run);
    return r->runs.err;
}

/* Gives `run` the images that `version` sees, and adds it to the new manifest. */
static int rebuild_run(struct repair *r, struct run run, version_t version)
{
    struct part_pin *pin = tablet_set_new_part(r->clone->tablets, r->state.tablet);
    struct output out = {.meta.tablet = r->state.tablet, .digest = digest_stream_open()};

    r->request.version = version == r->flushed ? r->request.chain_version : version;
    r->request.first = run.base ? 0 : run.first; /* restored rows are older than their base */
    r->request.last = run.last;
    out.meta.rowset = pin->key.part;
    int err = write_part(r, &out);

    if (out.meta.rows > 0)
        run.newest = (struct run_part){
            .id = out.meta.rowset, .rows = out.meta.rows, .bytes = out.meta.bytes, .pin = pin};
    run.tombstones = out.meta.delete_rows;
    if (err == 0 && (run.base || out.meta.rows > 0))
        err = keep_run(r, &run);
    part_pin_release(pin);
    buf_close(&out.inputs);
    buf_close(&out.corrupt);
    buf_close(&out.pending);
    rowset_meta_close(&out.meta);
    schema_close(&out.columns);
    digest_stream_close(out.digest);
    return err;
}

/* ---- the new manifest ---- */

/* A keyed tablet gets one base for each retained version from `from` onward. */
static int rebuild_bases(struct repair *r, version_t from)
{
    const struct manifest *old = r->state.manifest;
    int err = 0;

    if (r->flushed > retention_next(&r->retention, from) + BASES_MAX &&
        r->flushed > old->retention.horizon + BASES_MAX)
        return tg_fail(r->msg, TG_LIMIT,
                       "too many retained versions are missing from the changelog; "
                       "clean the table, which deletes its old versions");
    while (err == 0 && from <= r->flushed) {
        version_t version = min_version(retention_next(&r->retention, from), r->flushed);
        uint32_t count = manifest_count_runs(old, version);
        version_t era = count > 0 ? old->runs[count - 1].era : 0;

        err = rebuild_run(
            r,
            (struct run){
                .first = era > from ? era : from, .last = version, .era = era, .base = true},
            version);
        from = version + 1;
    }
    return err;
}

/* Whether the run is a copied restore that reads a span which a rebuilt run has replaced. */
static bool loses_spans(const struct repair *r, const struct run *run)
{
    const struct manifest *old = r->state.manifest;

    for (uint32_t i = 0; i < old->inherited_count && r->absorbed.len > 0; i++)
        if (manifest_copied_heir(old, &old->inherited[i]) == run &&
            run->absorbed < min_version(old->inherited[i].last, old->clustered))
            return true;
    return false;
}

/* The runs of a DUPLICATE tablet are independent, so each is kept or rebuilt by itself. */
static int rebuild_duplicates(struct repair *r, const struct run *run)
{
    const struct manifest *old = r->state.manifest;
    version_t end = manifest_era_end(old, run->first);
    version_t version = end >= r->flushed ? r->flushed : retention_previous(&r->retention, end);
    bool loses_parent = run->parent != 0 && !retention_keeps(&r->retention, run->parent);
    int err = run->last > r->flushed || loses_spans(r, run) || loses_parent
                  ? TG_CORRUPT
                  : tablet_verify_run(&r->verifier, r->state.tablet, run);

    if (!rowset_error_is_corruption(err))
        return err != 0 ? err : keep_run(r, run);
    if (version < run->first)
        return 0;
    struct bulk_span absorbed = {.after = run->first - 1,
                                 .last =
                                     min_version(min_version(run->last, version), old->clustered)};
    if (absorbed.after < absorbed.last)
        buf_append(&r->absorbed, &absorbed, sizeof absorbed);
    if (r->absorbed.err != 0)
        return r->absorbed.err;
    return rebuild_run(r,
                       (struct run){.first = run->first,
                                    .last = min_version(run->last, version),
                                    .era = run->era,
                                    .absorbed = old->clustered,
                                    .base = run->base},
                       version);
}

/* Sets *corrupt to the first corrupt bulk version in (after, until] that is not in the changelog, or 0. */
static int find_corrupt_bulk(struct repair *r, version_t after, version_t until, version_t *corrupt)
{
    struct changelog_cursor cursor;
    int err = 0;

    changelog_open_stored(&cursor, &r->state, after,
                          min_version(until, changelog_start(&r->state)));
    while (err == 0 && changelog_next(&cursor))
        for (uint32_t i = 0; i < cursor.entry.rowset_count && err == 0; i++)
            err = changelog_verify(&cursor, i, clone_progress, r->clone);
    *corrupt = rowset_error_is_corruption(err) ? cursor.after : 0;
    return changelog_close(&cursor) != 0 || *corrupt != 0 ? cursor.err : err;
}

/* Leaves out the corrupt versions that were declared lost. Others may still be repaired. */
static int keep_span(struct repair *r, struct bulk_span span)
{
    const struct clone_damage *lost = &r->clone->request.discard;
    uint64_t bytes_per_version = span.bytes / (span.last - span.after);
    version_t last = min_version(span.last, r->flushed);
    int err = 0;

    while (err == 0 && span.after < last) {
        version_t corrupt = 0;

        if (r->omit && lost->bulk != 0)
            err = find_corrupt_bulk(r, span.after < lost->bulk ? lost->bulk - 1 : span.after,
                                    min_version(last, lost->bulk_last), &corrupt);
        span.last = corrupt != 0 ? corrupt - 1 : last;
        span.bytes = bytes_per_version * (span.last - span.after);
        if (span.after < span.last)
            buf_append(&r->spans, &span, sizeof span);
        span.after = span.last + 1;
    }
    return err != 0 ? err : r->spans.err;
}

static int keep_unabsorbed(struct repair *r, struct bulk_span span)
{
    const struct bulk_span *absorbed = (const void *)r->absorbed.data;
    int err = 0;

    for (size_t i = 0; i < r->absorbed.len / sizeof *absorbed && err == 0; i++) {
        if (absorbed[i].last <= span.after || absorbed[i].after >= span.last)
            continue;
        if (span.after < absorbed[i].after)
            err = keep_span(r, (struct bulk_span){span.after, absorbed[i].after, 0});
        span.after = absorbed[i].last;
    }
    return err == 0 && span.after < span.last ? keep_span(r, span) : err;
}

/* Sets *from to the first version whose run cannot stay; at most one past the flushed version. */
static int find_first_invalid(struct repair *r, version_t keep, version_t *from)
{
    const struct manifest *old = r->state.manifest;
    version_t bulk = 0;
    int err = old->keyed ? find_corrupt_bulk(r, 0, keep, &bulk) : 0;

    *from = bulk != 0 ? bulk : min_version(keep, old->flushed) + 1;
    for (uint32_t i = 0; i < old->run_count && old->runs[i].first < *from && err == 0; i++) {
        err = old->runs[i].last >= *from
                  ? TG_CORRUPT
                  : tablet_verify_run(&r->verifier, r->state.tablet, &old->runs[i]);
        if (rowset_error_is_corruption(err)) {
            *from = old->runs[i].first;
            return 0;
        }
    }
    return err;
}

/* Other replicas may no longer keep r->flushed, but a later version with the same rows will do. */
static int choose_read_version(struct repair *r)
{
    version_t next = retention_next(&r->state.manifest->retention, r->flushed);
    version_t last;
    int err = changelog_find(&r->state, next, &last, &r->request.chain);

    r->request.chain_version = last <= r->flushed ? next : r->flushed;
    r->request.loss_generation = r->state.loss_generation;
    r->request.keyed = r->state.manifest->keyed;
    r->request.clustered = r->state.manifest->clustered;
    return err != 0 ? err : changelog_chain(&r->state, r->flushed, &r->request.chain);
}

/* Other replicas delete the parent of an expired restore once they have copied it. So the restores from
 * version `from` onward are rebuilt as copies, and their parents are not rebuilt. */
static int choose_retention(struct repair *r, version_t from)
{
    const struct manifest *old = r->state.manifest;

    r->retention = old->retention;
    r->retention.kept = r->kept;
    r->retention.kept_count = 0;
    for (uint32_t i = 0; i < old->retention.kept_count; i++)
        if (retention_keeps(&old->issued, old->retention.kept[i]))
            retention_add(&r->retention, old->retention.kept[i]);
    if (old->issued.seq == 0)
        return 0;
    return changelog_keep_parents(&r->state, from - 1, old->retention.horizon, &r->retention);
}

static int build(struct repair *r, version_t from)
{
    const struct manifest *old = r->state.manifest;
    version_t start = changelog_start(&r->state);
    bool bases = old->keyed && from <= start;

    r->flushed = from > start ? from - 1 : start;
    int err = choose_read_version(r);
    if (err == 0)
        err = choose_retention(r, from);
    for (uint32_t i = 0; i < manifest_count_runs(old, r->flushed) && err == 0; i++) {
        if (old->runs[i].last < from)
            err = keep_run(r, &old->runs[i]);
        else if (!old->keyed)
            err = rebuild_duplicates(r, &old->runs[i]);
    }
    for (uint32_t i = 0; i < old->span_count && err == 0; i++)
        if (!old->keyed || old->spans[i].last < from)
            err = keep_unabsorbed(r, old->spans[i]);
    return err == 0 && bases ? rebuild_bases(r, from) : err;
}

static int install(struct repair *r, version_t keep)
{
    const struct manifest draft = {.flushed = r->flushed,
                                   .chain = r->request.chain,
                                   .loss_generation = r->state.loss_generation,
                                   .keyed = r->state.manifest->keyed,
                                   .clustered = r->state.manifest->clustered,
                                   .trim_mark = r->state.manifest->trim_mark,
                                   .merge_on_write = r->state.manifest->merge_on_write,
                                   .retention = r->retention,
                                   .issued = r->state.manifest->issued,
                                   .inherited_count = r->state.manifest->inherited_count,
                                   .inherited = r->state.manifest->inherited,
                                   .run_count = (uint32_t)(r->runs.len / sizeof(struct run)),
                                   .runs = (void *)r->runs.data,
                                   .span_count =
                                       (uint32_t)(r->spans.len / sizeof(struct bulk_span)),
                                   .spans = (void *)r->spans.data};
    struct manifest *manifest = NULL;

    /* The changelog must continue where the runs end, and only an operator may give up rows. */
    TG_CHECK(changelog_start(&r->state) <= r->flushed);
    TG_CHECK(!r->lost || r->omit);
    int err = manifest_apply(&draft, &(struct manifest_edit){0}, &manifest);

    if (err == 0)
        err = changelog_truncate(r->clone->tablets, r->state.tablet, keep, manifest);
    manifest_release(manifest);
    if (err == 0 && r->lost)
        log_error("clone", "lost_keys_omitted tablet=%lu", r->state.tablet);
    return err;
}

/* More keys can be unreadable than the operator was told, as when a replica has since gone down. The
 * keys of a bulk version are not determined beforehand. */
static bool is_declared_lost(const struct clone_tablet *clone)
{
    const struct clone_damage *declared = &clone->request.discard;
    struct key_range both = enclose(&declared->keys, &clone->damage.keys);

    if (!declared->has_keys)
        return declared->bulk != 0;
    return compare_from(&both, &declared->keys) == 0 &&
           slice_equal(to_of(&both), to_of(&declared->keys));
}

static int repair_runs(struct repair *r, version_t keep)
{
    version_t start = changelog_start(&r->state);
    version_t from, last = 0;
    struct digest chain;
    int err = keep < start ? changelog_find(&r->state, start, &last, &chain) : 0;

    if (r->state.map.unusable || tablet_lacks_runs(&r->state)) {
        note_lost(r, &(struct key_range){0});
        return tg_fail(r->msg, TG_CORRUPT, "the manifest is corrupt");
    }
    if (last > keep)
        return tg_fail(r->msg, TG_EXPIRED, "version %" PRIu64 " has expired", keep);
    keep = keep < start ? start : keep;
    if (err != 0 || (err = find_first_invalid(r, keep, &from)) != 0 || (err = build(r, from)) != 0)
        return err;
    if (r->lost && !(r->omit && is_declared_lost(r->clone)))
        return tg_fail(r->msg, TG_CORRUPT,
                       "a run is corrupt, and no other replica can read its keys");
    if (from > r->state.manifest->flushed && keep == UINT64_MAX && !r->omit)
        return 0;
    if ((err = install(r, keep)) == 0 && from <= r->state.manifest->flushed) {
        r->clone->rebuilt_runs = true;
        log_warn("clone", "runs_rebuilt tablet=%lu from=%lu", r->state.tablet, from);
    }
    return err;
}

int range_repair(struct clone_tablet *clone, version_t keep, bool omit, struct tg_errmsg *msg)
{
    struct repair r = {.clone = clone,
                       .msg = msg,
                       .verifier = {clone->store, clone->tablets, clone_progress, clone, 0},
                       .omit = omit};

    tablet_set_state(clone->tablets, clone->request.tablet, &r.state);
    int err = repair_runs(&r, keep);
    const struct run *runs = (const void *)r.runs.data;
    for (size_t i = 0; i < r.runs.len / sizeof *runs; i++)
        run_release(&runs[i]);
    buf_close(&r.runs);
    buf_close(&r.spans);
    buf_close(&r.absorbed);
    tablet_state_close(&r.state);
    return err;
}
