/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the parts and rowsets that a read needs.
 *
 * An unordered read of a DUPLICATE tablet has two phases: the bulk versions sequentially, which
 * avoids merging them, and then all other rows by key, which is how runs store them. Bulk versions
 * up to the clustering mark of the request belong to the second phase, wherever they are stored. */
#include "participant/storage/tablet/tablet_cursor.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/knob.h"
#include "participant/storage/rowset/merge_cursor.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/tablet/changelog.h"
#include "participant/storage/tablet/precommit_inputs.h"
#include "participant/storage/tablet/run_changes.h"

enum { CHANGES_PHASE_ROWSETS = 256, PACKED_TAIL_MAX = 16 * 1024 /* versions */ };
/* Part of the protocol: the two reads of a difference may go to different replicas. */
enum { WRITTEN_ROWSETS_MAX = 256 };

struct tablet_cursor {
    struct store *store;
    struct tablet_set *tablets;
    struct msg_read_tablet request;  /* a shallow copy, except for the position */
    struct tablet_state state;       /* pins the runs */
    struct memory_charge map_charge; /* if its map has pending binds */
    struct buf sequential, merged;   /* struct merge_input of the phases not yet opened */
    struct merge_cursor *phase;
    struct merge_cursor *written; /* the keys to return; NULL for all */
    struct block_filter *filter;
    bool raw;
    bool part_failed;
    struct changelog_cursor changes;
    struct run_changes from_runs; /* unless done, the current phase; `phase` is then empty */
    version_t assigned;           /* the changes up to it are in this phase or an earlier one */
    bool more_changes;            /* after the current phase */
    version_t added_after;        /* if not 0, the merge leaves out the rows up to this version */
    struct buf hidden;            /* version_t: the loads that the request's version lacks */
};

static void add_input(struct buf *inputs, version_t version, rowset_id rowset)
{
    if (rowset != 0)
        buf_append(inputs, &(struct merge_input){version, rowset}, sizeof(struct merge_input));
}

static void add_rowsets(struct buf *inputs, struct version_view view)
{
    for (uint32_t i = 0; i < view.count; i++)
        add_input(inputs, view.rowsets[i].version, view.rowsets[i].rowset);
}

/* The runs know the eras of flushed versions, and the changelog those of the tail. */
static version_t era_of(const struct tablet_state *state, version_t version)
{
    uint32_t count = manifest_count_runs(state->manifest, version);
    version_t flushed = count > 0 ? state->manifest->runs[count - 1].era : 0;
    version_t logged = version_map_era(&state->map, version);

    return flushed > logged ? flushed : logged;
}

static void add_span(struct buf *inputs, struct version_view view, const struct bulk_span *span)
{
    add_rowsets(inputs, version_view_between(view, span->after, span->last));
}

static bool may_have(const struct run *run, version_t version)
{
    return (run->base || run->first <= version) && version <= run->last;
}

/* Adds the runs, and the view's bulk versions to `bulk`. No run of a keyed tablet crosses a bulk
 * version, so its inputs end up in version order. */
static void add_flushed(struct tablet_cursor *c, version_t version, version_t era,
                        struct version_view view, struct buf *bulk)
{
    const struct manifest *manifest = c->state.manifest;
    uint32_t end = manifest_count_runs(manifest, version);
    uint32_t begin = end;
    uint32_t span = 0;
    version_t parent = version < c->request.version ? version : 0;

    while (begin > 0 && manifest->runs[begin - 1].last >= era)
        if (manifest->runs[--begin].base)
            break;
    if (manifest->keyed && begin < end) /* the base covers earlier bulk versions too */
        view = version_view_between(view, manifest->runs[begin].first - 1, UINT64_MAX);
    for (uint32_t i = begin; i < end; i++) {
        const struct run *run = &manifest->runs[i];

        while (span < manifest->span_count && manifest->spans[span].last < run->first)
            add_span(bulk, view, &manifest->spans[span++]);
        if (c->request.only_load != 0 && !may_have(run, c->request.only_load))
            continue;
        /* At most one of the two parts has a visible image of a key. */
        add_input(&c->merged, parent, run->newest.id);
        if (version < run->last)
            add_input(&c->merged, parent, run->history.id);
    }
    while (span < manifest->span_count)
        add_span(bulk, view, &manifest->spans[span++]);
}

/* Assigns each version of the tail to the phase that it will have once it is flushed. */
static int split_tail(struct tablet_cursor *c, struct version_view tail, struct tg_errmsg *msg)
{
    uint32_t first = 0;
    bool bulk = false;

    for (uint32_t i = 0; i < tail.count; i++) {
        struct rowset_reader reader;
        int err = rowset_reader_open_version(c->store, c->state.tablet, tail.rowsets[i].version,
                                             tail.rowsets[i].rowset, &reader);

        if (err != 0)
            return tg_fail(msg, err, "could not read tablet %lu, rowset %lu: %s", c->state.tablet,
                           tail.rowsets[i].rowset, tg_strerror(err));
        bulk = bulk || rowset_is_bulk(reader.meta);
        rowset_reader_close(&reader);
        if (i + 1 == tail.count || tail.rowsets[i + 1].version != tail.rowsets[i].version) {
            add_rowsets(bulk ? &c->sequential : &c->merged,
                        (struct version_view){tail.rowsets + first, i + 1 - first});
            first = i + 1;
            bulk = false;
        }
    }
    return 0;
}

/* Moves the bulk versions that this replica has yet to cluster to the merged phase. */
static void apply_mark(struct tablet_cursor *c)
{
    const struct merge_input *bulk = (const void *)c->sequential.data;
    size_t count = 0;

    while (count < c->sequential.len / sizeof *bulk && bulk[count].version <= c->request.clustered)
        count++;
    if (count == 0)
        return;
    buf_append(&c->merged, bulk, count * sizeof *bulk);
    c->sequential.len -= count * sizeof *bulk;
    memmove(c->sequential.data, bulk + count, c->sequential.len);
}

static int changelog_failed(const struct tablet_cursor *c, int err, struct tg_errmsg *msg)
{
    if (err == TG_EXPIRED)
        return retention_fail_expired(msg, changelog_expired(&c->state),
                                      "changes of tablet %lu have expired;", c->state.tablet);
    return tg_fail(msg, err, "could not read the changelog of tablet %lu: %s", c->state.tablet,
                   tg_strerror(err));
}

static struct version_view rowsets_between(const struct tablet_cursor *c, version_t after,
                                           version_t last)
{
    struct version_view view;

    TG_CHECK(version_map_between(&c->state.map, after, last, 0, &view) == 0);
    return view;
}

/* The next phase of the trimmed versions: one that is resident, or all those before it. */
static int add_trimmed_changes(struct tablet_cursor *c, version_t last)
{
    struct version_view resident = rowsets_between(c, c->assigned, last);
    version_t first = c->assigned + 1;

    if (resident.count > 0 && resident.rowsets[0].version == first) {
        c->assigned = first;
        add_rowsets(&c->sequential, version_view_between(resident, 0, first));
    } else {
        c->assigned = resident.count > 0 ? resident.rowsets[0].version - 1 : last;
        c->from_runs = (struct run_changes){{first, 0}, c->assigned};
    }
    c->more_changes = true;
    return c->sequential.err;
}

/* Changes are read in phases, since there can be millions of versions. */
static int add_changes(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    const struct publish_bind *entry = &c->changes.entry;

    if (c->assigned < c->changes.after)
        return add_trimmed_changes(c, c->changes.after);
    c->assigned = UINT64_MAX;
    while (c->sequential.len < KNOB(CHANGES_PHASE_ROWSETS) * sizeof(struct merge_input) &&
           (c->more_changes = changelog_next(&c->changes)))
        for (uint32_t i = 0; i < entry->rowset_count; i++)
            add_input(&c->sequential, entry->version, entry->rowsets[i].rowset);
    if (c->changes.err != 0 && c->sequential.len == 0)
        return changelog_failed(c, c->changes.err, msg);
    /* Fail only once the position has reached the error, as another replica may fail earlier. */
    c->more_changes = c->more_changes || c->changes.err != 0;
    return c->sequential.err;
}

static int open_changes(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;
    version_t resume = merge_position_version(buf_slice(&r->position));
    version_t after = c->assigned = resume > r->after ? resume - 1 : r->after;

    if (after < r->version && c->state.manifest->flushed < c->state.map.checkpoint.trimmed &&
        after < c->state.map.checkpoint.trimmed)
        return changelog_failed(c, TG_CORRUPT, msg); /* the manifest is lost */
    if (c->state.manifest->trim_mark != 0)
        after = MAX(after, MIN(changelog_start(&c->state), r->version));
    changelog_open(&c->changes, &c->state, after, r->version);
    int err = add_changes(c, msg);
    if (resume != 0 && c->from_runs.next.version == resume)
        c->from_runs.next.ordinal = merge_position_ordinal(buf_slice(&r->position));
    return err;
}

/* While runs are being rebuilt, the tail reaches back into the packs. */
static int load_tail(struct tablet_cursor *c, version_t until, struct tg_errmsg *msg)
{
    const struct version_map *map = &c->state.map;

    if (!changelog_tail_is_packed(&c->state) || until <= c->state.manifest->flushed)
        return 0;
    int err = changelog_load_tail(&c->state, until, PACKED_TAIL_MAX);
    if (err != 0)
        return changelog_failed(c, err, msg);
    if (map->version_count - map->checkpoint.resident == PACKED_TAIL_MAX)
        return tg_fail(msg, TG_BUSY, "tablet %lu is rebuilding its runs; retry later",
                       c->state.tablet);
    return 0;
}

static void add_inherited(const struct tablet_cursor *c, version_t era, struct buf *bulk)
{
    const struct manifest *manifest = c->state.manifest;
    uint32_t span = 0;

    for (uint32_t i = 0; i < manifest->inherited_count; i++) {
        const struct inherited_range *range = &manifest->inherited[i];
        const struct run *base = manifest_copied_heir(manifest, range);
        version_t after =
            base != NULL && base->absorbed > range->after ? base->absorbed : range->after;

        while (range->era == era && after < range->last && span < manifest->span_count &&
               manifest->spans[span].after < range->last)
            add_span(bulk, rowsets_between(c, after, range->last), &manifest->spans[span++]);
    }
}

/* Adds what the era of `version` holds up to that version. */
static int add_era(struct tablet_cursor *c, version_t version, bool with_inherited,
                   struct tg_errmsg *msg)
{
    bool ordered = c->request.in_key_order || c->request.schema.key_model != KEY_DUPLICATE;
    struct buf *bulk = ordered ? &c->merged : &c->sequential;
    version_t era = era_of(&c->state, version);
    struct version_view view = rowsets_between(c, era > 0 ? era - 1 : 0, version);

    if (with_inherited)
        add_inherited(c, era, bulk);
    add_flushed(c, version, era, view, bulk);
    struct version_view tail = version_view_between(view, c->state.manifest->flushed, UINT64_MAX);
    if (!ordered)
        return split_tail(c, tail, msg);
    add_rowsets(&c->merged, tail);
    return 0;
}

/* The parent of the restore that started the era of `version`, unless it has been copied. Else 0. */
static version_t parent_of(const struct tablet_state *state, version_t version)
{
    version_t era = era_of(state, version);

    return era > state->manifest->flushed ? version_map_parent(&state->map, era)
                                          : manifest_parent(state->manifest, version);
}

/* Adds the eras of the version's parents, oldest first, and then its own. Restored rows keep their
 * versions, so the inputs are in version order. */
static int add_eras(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    struct buf later = BUF_INIT; /* a stack of versions */
    version_t version = c->request.version;
    int err = 0;

    for (version_t parent; err == 0 && (parent = parent_of(&c->state, version)) != 0;
         version = parent) {
        buf_append(&later, &version, sizeof version);
        err = later.err;
        if (!retention_keeps(&c->state.manifest->retention, parent))
            err = tg_fail(msg, TG_EXPIRED,
                          "tablet %lu was restored to version %lu, which this replica has deleted; "
                          "restore another version",
                          c->state.tablet, parent);
    }
    if (err == 0)
        err = add_era(c, version, true, msg);
    const version_t *versions = (const void *)later.data;
    for (size_t i = later.len / sizeof *versions; err == 0 && i-- > 0;)
        err = add_era(c, versions[i], false, msg);
    buf_close(&later);
    return err;
}

static int choose_inputs(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;
    bool changes = r->mode == READ_TABLET_CHANGES;
    struct version_view view;
    int err = version_map_at(&c->state.map, r->version, r->required_version, &view);

    if (err != 0)
        return tg_fail(msg, err, "local replica of tablet %lu does not have version %lu", r->tablet,
                       r->required_version);
    if (changes)
        return open_changes(c, msg);
    err = load_tail(c, c->request.version, msg);
    if (err == 0 && (err = add_eras(c, msg)) == 0)
        apply_mark(c);
    return err != 0 ? err : c->sequential.err;
}

int tablet_cursor_inputs(struct tablet_state *state, version_t version, bool keyed,
                         version_t clustered, struct buf *inputs)
{
    struct tablet_cursor c = {.store = state->store,
                              .state = *state,
                              .request = {.version = version,
                                          .clustered = clustered,
                                          .schema.key_model = keyed ? KEY_UNIQUE : KEY_DUPLICATE}};
    int err = choose_inputs(&c, NULL);

    *state = c.state;
    *inputs = c.merged;
    buf_close(&c.sequential);
    return err != 0 ? err : inputs->err;
}

/* The range of a get is [key, key + one byte). */
bool tablet_cursor_is_single_key(const struct msg_read_tablet *r)
{
    return r->from.len > 0 && r->to.len == r->from.len + 1 &&
           memcmp(r->from.data, r->to.data, r->from.len) == 0 &&
           row_key_is_complete(&r->schema, slice_of(r->from.data, r->from.len));
}

static struct version_list hidden_of(const struct tablet_cursor *c)
{
    return (struct version_list){(const void *)c->hidden.data, c->hidden.len / sizeof(version_t)};
}

/* Removes the rowsets of the loads that the request leaves out. The merge removes their rows from parts. */
static void select_loads(const struct tablet_cursor *c, struct buf *inputs)
{
    const version_t only = c->request.only_load;
    struct merge_input *list = (void *)inputs->data;
    size_t count = 0;

    if (only == 0 && c->hidden.len == 0)
        return;
    for (size_t i = 0; i < inputs->len / sizeof *list; i++) {
        const version_t version = list[i].version;

        /* A part with a version is from an earlier era. */
        if (is_run_part(list[i].rowset)
                ? only == 0 || version == 0
                : (only == 0 || version == only) &&
                      !version_list_overlaps(hidden_of(c), version, version))
            list[count++] = list[i];
    }
    inputs->len = count * sizeof *list;
}

static int open_phase(struct tablet_cursor *c, bool merge, struct slice position,
                      struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;
    struct buf *inputs = merge ? &c->merged : &c->sequential;
    const struct merge_options options = {
        .schema = &r->schema,
        .column_count = r->column_count,
        .columns = r->columns,
        .merge = merge,
        .newest_wins = merge && !c->raw && r->schema.key_model != KEY_DUPLICATE,
        .include_deleted = r->include_deleted,
        .deleted_after = r->after,
        .from = slice_of(r->from.data, r->from.len),
        .to = slice_of(r->to.data, r->to.len),
        .version = r->only_load != 0 ? r->only_load : r->version,
        .version_after = r->only_load != 0 ? r->only_load - 1 : c->added_after,
        .hidden = hidden_of(c),
        .part_failed = &c->part_failed,
        .only_keys = c->written,
        .single_key = tablet_cursor_is_single_key(r),
        .raw = c->raw,
        .keeps_text = r->keeps_text,
        .defers_nested =
            r->defers_nested && r->mode == READ_TABLET_ROWS && r->condition.where == NULL,
        .filter = c->filter,
        .sibling_count = r->sibling_count,
    };

    merge_cursor_close(c->phase);
    c->phase = NULL;
    int err = merge_cursor_open(c->store, r->tablet, (const void *)inputs->data,
                                (uint32_t)(inputs->len / sizeof(struct merge_input)), &options,
                                position, &c->phase, msg);
    buf_close(inputs);
    return err;
}

/* A reader's pin can be lost, for example with its lease. It must then fail, not return fewer rows. */
static int check_retained(const struct tablet_cursor *c, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;
    const struct retention *retention = &c->state.manifest->retention;
    bool deletions = r->include_deleted && r->schema.key_model != KEY_DUPLICATE &&
                     !r->schema.has_sequence; /* whose tombstones never expire */
    bool history = (r->mode == READ_TABLET_CHANGES || deletions) && r->after < r->version;

    if (r->loss_generation < c->state.loss_generation)
        return tg_fail(msg, TG_STALE,
                       "data of tablet %lu was declared lost during the read; read it again",
                       r->tablet);
    if (r->mode == READ_TABLET_ROWS && !r->in_key_order && r->clustered < r->version &&
        r->clustered < c->state.manifest->clustered)
        return tg_fail(msg, TG_STALE, "tablet %lu was clustered during the read; read it again",
                       r->tablet);
    if (history ? r->after >= retention->horizon : retention_keeps(retention, r->version))
        return 0;
    return retention_fail_expired(msg, retention->horizon,
                                  "version %lu of tablet %lu is no longer retained;",
                                  history ? r->after : r->version, r->tablet);
}

/* Appends the rowsets that the request's range of versions has above `after`. Stops early, and sets *all,
 * if they are more than `max` or start an era. */
static int list_written(struct tablet_cursor *c, version_t after, size_t max, struct buf *inputs,
                        bool *all, struct tg_errmsg *msg)
{
    struct changelog_cursor log;

    changelog_open(&log, &c->state, after, c->request.written_until);
    while (!*all && changelog_next(&log)) {
        for (uint32_t i = 0; i < log.entry.rowset_count; i++)
            add_input(inputs, log.entry.version, log.entry.rowsets[i].rowset);
        *all = log.entry.replace || inputs->len / sizeof(struct merge_input) > max;
    }
    return changelog_close(&log) != 0 ? changelog_failed(c, log.err, msg) : inputs->err;
}

/* Finds the rows that the range added to a DUPLICATE tablet: in a few rowsets, or else where a scan would.
 * Sets *all if the range starts an era. */
static int choose_added(struct tablet_cursor *c, bool *all, struct tg_errmsg *msg)
{
    const struct manifest *manifest = c->state.manifest;
    const version_t after = c->request.written_after, until = c->request.written_until;
    uint32_t end = manifest_count_runs(manifest, until);
    bool from_runs = after < changelog_start(&c->state);
    int err = from_runs
                  ? 0
                  : list_written(c, after, KNOB(WRITTEN_ROWSETS_MAX), &c->merged, &from_runs, msg);

    if (err != 0 || !from_runs || (err = load_tail(c, until, msg)) != 0)
        return err;
    buf_clear(&c->merged);
    *all = end > 0 && manifest->runs[end - 1].era > after;
    for (uint32_t i = 0; i < end; i++)
        if (manifest->runs[i].last > after)
            add_input(&c->merged, 0, manifest->runs[i].newest.id);
    for (uint32_t i = 0; i < manifest->span_count; i++)
        add_span(&c->merged, rowsets_between(c, after, until), &manifest->spans[i]);
    return list_written(c, MAX(after, manifest->flushed), SIZE_MAX, &c->merged, all, msg);
}

/* Merges the keys of the request's range of versions, unless they are too many or start an era. */
static int open_written(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;
    const struct merge_options options = {
        .schema = &r->schema, .merge = true, .from = buf_slice(&r->from), .to = buf_slice(&r->to)};
    struct buf inputs = BUF_INIT;
    bool all = false;
    int err =
        r->written_after < changelog_start(&c->state)
            ? changelog_failed(c, TG_EXPIRED, msg)
            : list_written(c, r->written_after, KNOB(WRITTEN_ROWSETS_MAX), &inputs, &all, msg);

    if (err == 0 && !all)
        err = merge_cursor_open(c->store, r->tablet, (const void *)inputs.data,
                                (uint32_t)(inputs.len / sizeof(struct merge_input)), &options,
                                slice_of(NULL, 0), &c->written, msg);
    buf_close(&inputs);
    return err;
}

/* Chooses the inputs of one side of a difference. */
static int choose_written(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;
    bool all = false;
    int err;

    merge_cursor_close(c->written);
    c->written = NULL;
    c->added_after = 0;
    if (version_map_last(&c->state.map) < r->required_version)
        return tg_fail(msg, TG_BEHIND, "local replica of tablet %lu does not have version %lu",
                       r->tablet, r->required_version);
    if (c->state.manifest->flushed < c->state.map.checkpoint.trimmed)
        return changelog_failed(c, TG_CORRUPT, msg);
    c->request.required_version =
        0; /* it covers written_until, and load_tail may shorten the map */
    if (!r->only_added)
        return (err = open_written(c, msg)) != 0 ? err : choose_inputs(c, msg);
    if (r->mode != READ_TABLET_ROWS || !r->in_key_order || r->schema.key_model != KEY_DUPLICATE ||
        (r->version != r->written_after && r->version != r->written_until))
        return tg_fail(msg, TG_INVALID, "invalid request for the added rows of tablet %lu",
                       r->tablet);
    if (r->written_after < changelog_expired(&c->state))
        return changelog_failed(c, TG_EXPIRED, msg);
    if ((err = choose_added(c, &all, msg)) != 0)
        return err;
    if (all || r->version <= r->written_after)
        buf_clear(&c->merged);
    else
        c->added_after = r->written_after;
    return all ? choose_inputs(c, msg) : 0;
}

/* Appends the precommitted rowsets to the inputs, in the phase that they would have after their commit. */
static int add_precommit(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;
    const struct merge_options keys = {
        .schema = &r->schema, .merge = true, .from = buf_slice(&r->from), .to = buf_slice(&r->to)};
    const bool is_ordered = r->in_key_order || r->schema.key_model != KEY_DUPLICATE;
    const bool is_difference =
        r->precommit_use == PRECOMMIT_KEYS_BEFORE || r->precommit_use == PRECOMMIT_KEYS_AFTER;
    struct buf inputs = BUF_INIT;
    bool is_bulk;
    int err = precommit_inputs_list(c->store, r, &inputs, &is_bulk, msg);

    merge_cursor_close(c->written);
    c->written = NULL;
    if (err == 0 && r->precommit_use != PRECOMMIT_KEYS_BEFORE)
        buf_append(is_bulk && !is_ordered ? &c->sequential : &c->merged, inputs.data, inputs.len);
    if (err == 0 && is_difference)
        err = merge_cursor_open(c->store, r->tablet, (const void *)inputs.data,
                                r->precommit.rowset_count, &keys, slice_of(NULL, 0), &c->written,
                                msg);
    buf_close(&inputs);
    return err;
}

/* Chooses the inputs of a read of a precommitted transaction. */
static int choose_precommit(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;

    if (r->mode != READ_TABLET_ROWS || r->written_until != 0 || r->only_load != 0 ||
        r->version == UINT64_MAX)
        return tg_fail(msg, TG_INVALID, "invalid request for the precommitted rows of tablet %lu",
                       r->tablet);
    const int err = r->precommit.replace ? 0 : choose_inputs(c, msg);
    return err != 0 ? err : add_precommit(c, msg);
}

static int choose(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    if (tablet_precommit_is_set(&c->request.precommit))
        return choose_precommit(c, msg);
    return c->request.written_until != 0 ? choose_written(c, msg) : choose_inputs(c, msg);
}

/* Starts or restarts the read at its position. */
static int start(struct tablet_cursor *c, struct tg_errmsg *msg)
{
    struct slice position = slice_of(c->request.position.data, c->request.position.len);

    buf_clear(&c->sequential);
    buf_clear(&c->merged);
    int err = choose(c, msg);
    if (err != 0)
        return err;
    if (c->sequential.err != 0 || c->merged.err != 0 || c->request.position.err != 0 ||
        c->hidden.err != 0)
        return TG_NOMEM;
    select_loads(c, &c->sequential);
    select_loads(c, &c->merged);
    if (c->from_runs.next.version != 0 &&
        c->from_runs.next.version == merge_position_version(position))
        position = slice_of(NULL, 0);
    return open_phase(
        c, c->merged.len > 0 && (c->sequential.len == 0 || merge_position_is_merged(position)),
        position, msg);
}

/* Returns `err`, unless the data is missing because the replica or a precommitted rowset was dropped.
 * The read then fails as it would have if it had begun later. */
static int check_dropped(const struct tablet_cursor *c, int err, struct tg_errmsg *msg)
{
    if (rowset_error_is_corruption(err) && c->state.readers != NULL &&
        tablet_set_was_dropped(c->tablets, &c->state))
        return tg_fail(msg, TG_BEHIND,
                       "the replica was deleted during the read, because it has moved or its table "
                       "or partition was purged");
    if (rowset_error_is_corruption(err) &&
        precommit_inputs_check(c->store, &c->request, msg) == TG_STALE)
        return TG_STALE;
    return err;
}

/* If a corrupt run caused `err` and the changelog is complete, restarts without runs. Otherwise returns
 * as check_dropped does. */
static int recover(struct tablet_cursor *c, int err, struct tg_errmsg *msg)
{
    err = check_dropped(c, err, msg);
    if (!c->part_failed || !rowset_error_is_corruption(err))
        return err;
    c->part_failed = false;
    tablet_set_discard_runs(c->tablets, &c->state);
    /* Raw rows depend on the runs, so their position means nothing without them. */
    if (c->raw || changelog_start(&c->state) > 0)
        return err;
    manifest_release(c->state.manifest);
    c->state.manifest = manifest_empty();
    return check_dropped(c, start(c, msg), msg);
}

static int take_state(struct tablet_cursor *c)
{
    const struct msg_read_tablet *r = &c->request;

    tablet_set_state(c->tablets, r->tablet, &c->state);
    if (version_map_last(&c->state.map) >= r->required_version)
        return 0;
    int err = pending_binds_extend(tablet_set_pending(c->tablets), c->store, r->tablet,
                                   r->required_version, &c->state.map, &c->map_charge);
    const bool is_complete = version_map_last(&c->state.map) >= r->required_version;
    if (err != 0 || (is_complete && c->state.readers != NULL))
        return err;
    tablet_state_close(&c->state);
    if (is_complete) { /* the state of an unknown tablet would not keep its rowsets on disk */
        tablet_set_add(c->tablets, r->tablet);
        return take_state(c);
    }
    /* The binds may have become durable since the state was taken. */
    tablet_set_state(c->tablets, r->tablet, &c->state);
    return 0;
}

int tablet_cursor_open(struct store *store, struct tablet_set *tablets,
                       const struct msg_read_tablet *request, struct tablet_cursor **cursor,
                       struct tg_errmsg *msg)
{
    return tablet_cursor_open_filtered(store, tablets, request, NULL, false, cursor, msg);
}

int tablet_cursor_open_filtered(struct store *store, struct tablet_set *tablets,
                                const struct msg_read_tablet *request, struct block_filter *filter,
                                bool raw, struct tablet_cursor **cursor, struct tg_errmsg *msg)
{
    struct tablet_cursor *c = tg_must_malloc(sizeof *c);

    *c = (struct tablet_cursor){.store = store,
                                .tablets = tablets,
                                .request = *request,
                                .filter = filter,
                                .raw = raw || request->precommit_use == PRECOMMIT_OWN_ROWS};
    buf_init(&c->request.position);
    buf_append(&c->request.position, request->position.data, request->position.len);
    if (request->mode == READ_TABLET_ROWS)
        hidden_loads_at(&request->hidden, request->version, &c->hidden);
    int err = take_state(c);
    FAILPOINT("read.state_taken");
    if (request->mode == READ_TABLET_ROWS && request->version > c->state.manifest->flushed &&
        !c->state.tail_read && c->state.readers != NULL) /* an unknown tablet cannot note it */
        tablet_set_note_tail_read(tablets, request->tablet, true);
    if (err == 0)
        err = check_retained(c, msg);
    if (err == 0)
        err = recover(c, start(c, msg), msg);
    FAILPOINT("read.inputs_opened");
    if (err != 0)
        tablet_cursor_close(c);
    else
        *cursor = c;
    return err;
}

void tablet_cursor_close(struct tablet_cursor *c)
{
    if (c == NULL)
        return;
    merge_cursor_close(c->phase);
    merge_cursor_close(c->written);
    changelog_close(&c->changes);
    tablet_state_close(&c->state);
    memory_charge_set(&c->map_charge, 0);
    buf_close(&c->sequential);
    buf_close(&c->merged);
    buf_close(&c->hidden);
    buf_close(&c->request.position);
    free(c);
}

static int next_from_runs(struct tablet_cursor *c, uint32_t max, struct vector *out,
                          struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;
    const struct merge_options options = {.schema = &r->schema,
                                          .column_count = r->column_count,
                                          .columns = r->columns,
                                          .from = buf_slice(&r->from),
                                          .to = buf_slice(&r->to),
                                          .part_failed = &c->part_failed,
                                          .filter = c->filter,
                                          .sibling_count = r->sibling_count};

    return run_changes_next(&c->from_runs, &c->state, tablet_set_windows(c->tablets), &options, max,
                            out, versions, rows, msg);
}

int tablet_cursor_next(struct tablet_cursor *c, uint32_t max, struct vector *out,
                       struct vector *versions, uint32_t *rows, struct tg_errmsg *msg)
{
    for (;;) {
        for (uint32_t i = 0; i < c->request.column_count; i++)
            vector_recycle(&out[i]);
        if (versions != NULL)
            vector_clear(versions);
        int err = run_changes_is_done(&c->from_runs)
                      ? merge_cursor_next(c->phase, max, out, versions, rows, msg)
                      : next_from_runs(c, max, out, versions, rows, msg);
        if (err == 0 && (*rows > 0 || (c->merged.len == 0 && !c->more_changes)))
            break;
        if (err == 0 && c->more_changes)
            err = add_changes(c, msg);
        if (err == 0)
            err = open_phase(c, c->merged.len > 0, slice_of(NULL, 0), msg);
        if ((err = recover(c, err, msg)) != 0)
            return err;
    }
    if (*rows > 0) {
        buf_clear(&c->request.position);
        if (run_changes_is_done(&c->from_runs))
            merge_cursor_position(c->phase, &c->request.position);
        else
            merge_position_encode(c->from_runs.next.version, c->from_runs.next.ordinal,
                                  &c->request.position);
    }
    return c->request.position.err;
}

int tablet_cursor_skip_to(struct tablet_cursor *c, struct slice key)
{
    return check_dropped(c, merge_cursor_skip_to(c->phase, key), NULL);
}

int tablet_cursor_skip_rows(struct tablet_cursor *c, uint64_t *rows, struct tg_errmsg *msg)
{
    const struct msg_read_tablet *r = &c->request;

    if (r->mode != READ_TABLET_CHANGES || r->position.len > 0 || r->from.len > 0 || r->to.len > 0)
        return 0;
    const int err = merge_cursor_skip_blocks(c->phase, r->after + 1, r->skip_rows, rows, msg);
    return check_dropped(c, err, msg);
}

bool tablet_cursor_is_done(const struct tablet_cursor *c)
{
    return c->merged.len == 0 && !c->more_changes && merge_cursor_is_done(c->phase);
}

void tablet_cursor_position(const struct tablet_cursor *c, struct buf *out)
{
    buf_append(out, c->request.position.data, c->request.position.len);
}

struct column_type tablet_cursor_type(const struct tablet_cursor *c, uint32_t column)
{
    return merge_cursor_type(c->phase, column);
}
