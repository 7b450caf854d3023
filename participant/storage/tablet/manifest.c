/* SPDX-License-Identifier: Apache-2.0 */
/* Manifests: reference counts, edits and encoding. */
#include "participant/storage/tablet/manifest.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/invariant.h"
#include "common/base/search.h"
#include "common/codec/record.h"

struct part_pin *part_pin_new(struct part_registry *registry, struct run_key key)
{
    struct part_pin *pin = tg_must_malloc(sizeof *pin);
    *pin = (struct part_pin){.key = key, .refs = 1, .registry = registry};
    return pin;
}

void part_pin_release(struct part_pin *pin)
{
    if (pin == NULL || atomic_fetch_sub(&pin->refs, 1) != 1)
        return;
    struct part_registry *registry = pin->registry;
    struct part_pin *head = atomic_load(&registry->garbage);
    atomic_fetch_add(&registry->garbage_count, 1);
    do
        pin->next = head;
    while (!atomic_compare_exchange_weak(&registry->garbage, &head, pin));
}

void run_acquire(const struct run *run)
{
    if (run->newest.pin != NULL)
        atomic_fetch_add(&run->newest.pin->refs, 1);
    if (run->history.pin != NULL)
        atomic_fetch_add(&run->history.pin->refs, 1);
}

void run_release(const struct run *run)
{
    part_pin_release(run->newest.pin);
    part_pin_release(run->history.pin);
}

static bool is_valid_part(const struct run_part *part)
{
    return part->id == 0 ? part->rows == 0 : is_run_part(part->id);
}

static bool is_valid_parent(const struct run *run)
{
    return run->parent == 0 ||
           (run->parent < run->era && run->last == run->era && run->base && run->bulk);
}

const char *manifest_check(const struct manifest *m)
{
    for (uint32_t i = 0; i < m->run_count; i++) {
        const struct run *run = &m->runs[i];
        REQUIRE(run->first <= run->last && (i == 0 || run[-1].last < run->first),
                "the runs are out of order");
        REQUIRE(run->last <= m->flushed, "a run has versions of the tail");
        REQUIRE(run->era <= run->first, "a run starts before its era");
        REQUIRE(i > 0 || run->base, "the first run is not a base");
        REQUIRE(is_valid_parent(run), "a run with a parent does not stand for a restore");
        REQUIRE(is_valid_part(&run->newest) && is_valid_part(&run->history),
                "a part has an invalid id");
    }
    for (uint32_t i = 0; i < m->span_count; i++) {
        const struct bulk_span *span = &m->spans[i];
        REQUIRE(span->after < span->last && (i == 0 || span[-1].last <= span->after),
                "the bulk spans are out of order");
        REQUIRE(span->last <= m->flushed, "a bulk span has versions of the tail");
    }
    for (uint32_t i = 0; i < m->inherited_count; i++) {
        const struct inherited_range *range = &m->inherited[i];
        REQUIRE(range->after < range->last && (i == 0 || range[-1].after <= range->after),
                "the inherited ranges are out of order");
        REQUIRE(range->last < range->era, "an era inherits versions that do not precede it");
    }
    REQUIRE(m->trim_mark <= m->flushed, "the trim mark is in the tail");
    REQUIRE(m->trim_mark == 0 || !m->keyed, "a keyed tablet has a trim mark");
    return NULL;
}

static bool is_valid(void *record)
{
    return manifest_check(record) == NULL;
}

#define PART_FIELDS(F)      \
    F(UINT(rowset_id), id)  \
    F(UINT(uint64_t), rows) \
    F(UINT(uint64_t), bytes)
static RECORD_DEFINE(run_part, PART_FIELDS);

#define RUN_FIELDS(F)                         \
    F(UINT(version_t), first)                 \
    F(UINT(version_t), last)                  \
    F(UINT(version_t), era)                   \
    F(BOOL, base)                             \
    F(BOOL, bulk)                             \
    F(RECORD(run_part), newest)               \
    F(RECORD(run_part), history)              \
    F(UINT(uint64_t), expired)                \
    F(UINT(version_t), purged)                \
    F(UINT(uint64_t), tombstones)             \
    F(ADDED(UINT(version_t)), parent)         \
    F(ADDED(UINT(version_t)), absorbed)       \
    F(ADDED(UINT(uint32_t)), expired_columns) \
    F(ADDED(UINT(version_t)), pruned)
static RECORD_DEFINE(run, RUN_FIELDS);

#define SPAN_FIELDS(F)        \
    F(UINT(version_t), after) \
    F(UINT(version_t), last)  \
    F(UINT(uint64_t), bytes)
static RECORD_DEFINE(bulk_span, SPAN_FIELDS);

#define INHERITED_FIELDS(F)   \
    F(UINT(version_t), after) \
    F(UINT(version_t), last)  \
    F(UINT(version_t), era)
static RECORD_DEFINE(inherited_range, INHERITED_FIELDS);

#define MANIFEST_FIELDS(F)                                                                  \
    F(UINT(version_t), flushed)                                                             \
    F(RAW(struct digest), chain)                                                            \
    F(BOOL, keyed)                                                                          \
    F(UINT(uint32_t), loss_generation)                                                      \
    F(RECORD(retention), retention)                                                         \
    F(LIST(RECORD(run), run_count, MANIFEST_ITEMS_MAX), runs)                               \
    F(LIST(RECORD(bulk_span), span_count, MANIFEST_ITEMS_MAX), spans)                       \
    F(ADDED(BOOL), merge_on_write)                                                          \
    F(ADDED(LIST(RECORD(inherited_range), inherited_count, MANIFEST_ITEMS_MAX)), inherited) \
    F(ADDED(RECORD(retention)), issued)                                                     \
    F(ADDED(UINT(version_t)), clustered)                                                    \
    F(ADDED(UINT(version_t)), trim_mark)
static RECORD_DEFINE(manifest, MANIFEST_FIELDS, .version = 1, .validate = is_valid);

void manifest_encode(const struct manifest *manifest, struct buf *out)
{
    record_encode_checked(manifest_record, manifest, out);
}

int manifest_decode(struct slice bytes, struct manifest **manifest)
{
    struct manifest *m = tg_must_malloc(sizeof *m);
    int err = record_decode(manifest_record, bytes, m);
    if (err != 0) {
        free(m);
        return err;
    }
    atomic_init(&m->refs, 1);
    *manifest = m;
    return 0;
}

struct manifest *manifest_empty(void)
{
    static struct manifest empty;
    return &empty;
}

struct manifest *manifest_acquire(struct manifest *manifest)
{
    if (manifest != manifest_empty())
        atomic_fetch_add(&manifest->refs, 1);
    return manifest;
}

void manifest_release(struct manifest *manifest)
{
    if (manifest == NULL || manifest == manifest_empty() ||
        atomic_fetch_sub(&manifest->refs, 1) != 1)
        return;
    for (uint32_t i = 0; i < manifest->run_count; i++)
        run_release(&manifest->runs[i]);
    retention_close(&manifest->retention);
    retention_close(&manifest->issued);
    free(manifest->runs);
    free(manifest->spans);
    free(manifest->inherited);
    free(manifest);
}

static void add_run(struct manifest *m, const struct run *run)
{
    m->runs[m->run_count++] = *run;
    run_acquire(run);
}

static void edit_runs(struct manifest *m, const struct manifest *old,
                      const struct manifest_edit *edit)
{
    const struct run *run = &edit->run;
    uint32_t i = 0;
    if (run->first != 0) {
        for (; i < old->run_count && old->runs[i].last < run->first; i++)
            add_run(m, &old->runs[i]);
        if (run->newest.id != 0 || run->base || run->bulk)
            add_run(m, run);
        if (edit->rest.newest.id != 0)
            add_run(m, &edit->rest);
        i = manifest_count_runs(old, edit->merged != 0 ? edit->merged : run->last);
    }
    for (; i < old->run_count; i++)
        add_run(m, &old->runs[i]);
}

static void edit_spans(struct manifest *m, const struct manifest *old,
                       const struct manifest_edit *edit)
{
    for (uint32_t i = 0; i < old->span_count; i++) {
        struct bulk_span span = old->spans[i];
        if (m->keyed ? span.last == edit->merged : span.last <= edit->copied)
            continue;
        if (span.after < edit->copied) {
            span.bytes = span.bytes / (span.last - span.after) * (span.last - edit->copied);
            span.after = edit->copied;
        }
        m->spans[m->span_count++] = span;
    }
    for (uint32_t i = 0; i < edit->span_count; i++) {
        struct bulk_span span = edit->spans[i];
        if (!m->keyed && span.after >= edit->run.era && m->span_count > 0 &&
            m->spans[m->span_count - 1].last == span.after) {
            span.after = m->spans[--m->span_count].after;
            span.bytes += m->spans[m->span_count].bytes;
        }
        m->spans[m->span_count++] = span;
    }
}

static bool has_spans(const struct manifest *m, struct inherited_range range)
{
    for (uint32_t i = 0; i < m->span_count && m->spans[i].after < range.last; i++)
        if (m->spans[i].last > range.after)
            return true;
    return false;
}

/* Drops the ranges of eras that nobody reads. If `run` is a restore, its era gets the ranges of its
 * parent's era, and that era's own bulk versions up to the parent. */
static void edit_inherited(struct manifest *m, const struct manifest *old, const struct run *run)
{
    uint32_t runs = manifest_count_runs(old, run->parent);
    version_t parent_era = runs > 0 ? old->runs[runs - 1].era : 0;
    struct inherited_range own = {MAX(parent_era, 1) - 1, run->parent, run->era};

    for (uint32_t i = 0; i < old->inherited_count; i++) {
        struct inherited_range range = old->inherited[i];
        if (range.era <= m->flushed &&
            retention_keeps_any(&m->retention, range.era, manifest_era_end(m, range.era)))
            m->inherited[m->inherited_count++] = range;
        if (range.era == parent_era)
            m->inherited[m->inherited_count++] =
                (struct inherited_range){range.after, range.last, run->era};
    }
    if (m->keyed || !has_spans(m, own))
        return;
    uint32_t at = m->inherited_count++;
    for (; at > 0 && m->inherited[at - 1].after > own.after; at--)
        m->inherited[at] = m->inherited[at - 1];
    m->inherited[at] = own;
}

static void drop_unread_spans(struct manifest *m)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->span_count; i++) {
        struct bulk_span span = m->spans[i];
        uint32_t runs = manifest_count_runs(m, span.last);
        version_t top = m->keyed && runs > 0
                            ? manifest_group(m, runs - 1).top
                            : retention_previous(&m->retention, manifest_era_end(m, span.last));
        version_t inherited = manifest_heirs(m, &span).last;
        top = MAX(top, inherited);
        if (top <= span.after)
            continue;
        if (top < span.last) {
            span.bytes = span.bytes / (span.last - span.after) * (top - span.after);
            span.last = top;
        }
        m->spans[count++] = span;
    }
    m->span_count = count;
}

static void drop_unread_runs(struct manifest *m)
{
    struct run_group group = {0};
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->run_count; i++) {
        struct run run = m->runs[i];
        if (run.base)
            group = manifest_group(m, i);
        if (run.first > group.top) {
            run_release(&run);
            continue;
        }
        if (run.newest.id == 0 && run.last > group.top) {
            run.last = group.top;
            run.bulk = false;
        }
        m->runs[count++] = run;
    }
    m->run_count = count;
}

/* Expiry drops the runs of a group from its end, so it suffices to look for the last input. */
static bool has_inputs(const struct manifest *manifest, const struct manifest_edit *edit)
{
    uint32_t end = manifest_count_runs(manifest, edit->merged);
    return end > 0 && manifest->runs[end - 1].last == edit->merged;
}

static bool has_bulk_version(const struct manifest *manifest, version_t version)
{
    for (uint32_t i = 0; i < manifest->span_count; i++)
        if (manifest->spans[i].last >= version)
            return manifest->spans[i].after < version;
    return false;
}

/* After --recover-alone, a later record may keep versions that are already deleted. So only what both
 * keep is kept. */
static int adopt_retention(const struct retention *old, const struct retention *offered,
                           struct retention *adopted)
{
    struct retention later = offered->horizon >= old->horizon ? *offered : *old;
    later.expired_columns = offered->expired_columns; /* new rows may have a column again */
    int err = retention_copy(adopted, &later);
    uint32_t count = 0;

    for (uint32_t i = 0; i < adopted->kept_count; i++)
        if (retention_keeps(old, adopted->kept[i]) && retention_keeps(offered, adopted->kept[i]))
            adopted->kept[count++] = adopted->kept[i];
    adopted->kept_count = count;
    adopted->seq = offered->seq;
    return err;
}

int manifest_apply(const struct manifest *old, const struct manifest_edit *edit,
                   struct manifest **result)
{
    bool flush = edit->flushed != 0;
    bool adopt = edit->retention != NULL && edit->retention->seq > old->retention.seq;
    bool provisional =
        adopt && edit->issued != NULL && !retention_is_subset(edit->retention, edit->issued);
    TG_CHECK(!flush || edit->flushed > old->flushed);
    if (edit->merged != 0 && !has_inputs(old, edit))
        return TG_STALE;
    uint32_t inherited_max = old->inherited_count * (edit->run.parent != 0 ? 2 : 1) + 1;
    if (edit->copied != 0 && edit->run.first != 0 && !has_bulk_version(old, edit->run.last))
        return TG_STALE;
    if ((flush || edit->copied != 0) &&
        (old->run_count == MANIFEST_ITEMS_MAX || inherited_max > MANIFEST_ITEMS_MAX ||
         old->span_count + edit->span_count > MANIFEST_ITEMS_MAX))
        return TG_LIMIT;
    struct manifest *m = tg_must_malloc(sizeof *m);
    *m =
        (struct manifest){.flushed = flush ? edit->flushed : old->flushed,
                          .chain = flush ? edit->chain : old->chain,
                          .keyed = old->keyed || edit->keyed,
                          .merge_on_write = old->merge_on_write || edit->merge_on_write,
                          .runs = calloc(old->run_count + 1, sizeof *m->runs),
                          .spans = calloc(old->span_count + edit->span_count + 1, sizeof *m->spans),
                          .inherited = calloc(inherited_max, sizeof *m->inherited),
                          .refs = 1};
    if (m->runs == NULL || m->spans == NULL || m->inherited == NULL ||
        ((provisional || !adopt) &&
         retention_copy(&m->issued, adopt ? edit->issued : &old->issued) != 0) ||
        adopt_retention(&old->retention, adopt ? edit->retention : &old->retention,
                        &m->retention) != 0) {
        manifest_release(m);
        return TG_NOMEM;
    }
    if (provisional)
        m->retention.seq = old->retention.seq;
    m->loss_generation =
        edit->loss_generation > old->loss_generation ? edit->loss_generation : old->loss_generation;
    m->clustered = edit->clustered > old->clustered ? edit->clustered : old->clustered;
    m->trim_mark = MAX(edit->trim_mark, old->trim_mark);
    edit_runs(m, old, edit);
    edit_spans(m, old, edit);
    edit_inherited(m, old, &edit->run);
    drop_unread_spans(m);
    drop_unread_runs(m);
    /* Pruning kept the images of a savepoint that is now gone. Stepping back lets a requested clean
     * repeat it. Zero would rewrite the tablet whenever a savepoint is dropped. */
    for (struct run *run = m->runs; adopt && run < m->runs + m->run_count; run++)
        run->pruned -= retention_rank(&m->retention, run->pruned) <
                       retention_rank(&old->retention, run->pruned);
    /* Pruning cannot read a bulk version. Once that is copied into a run, the runs that were pruned
     * past it step back too. */
    if (edit->merged != 0 && old->runs[manifest_count_runs(old, edit->merged) - 1].bulk)
        for (struct run *run = m->runs; run < m->runs + m->run_count; run++)
            run->pruned -= run->pruned >= edit->merged;
    TG_CHECK_INVARIANTS(manifest_check(m));
    *result = m;
    return 0;
}

struct run_group manifest_group(const struct manifest *manifest, uint32_t run)
{
    struct run_group group = {run, run + 1, UINT64_MAX};
    while (!manifest->runs[group.begin].base)
        group.begin--;
    while (group.end < manifest->run_count && !manifest->runs[group.end].base)
        group.end++;
    if (group.end < manifest->run_count)
        group.top = retention_previous(&manifest->retention, manifest->runs[group.end].first - 1);
    return group;
}

version_t manifest_era_end(const struct manifest *manifest, version_t version)
{
    for (uint32_t i = manifest_count_runs(manifest, version); i < manifest->run_count; i++)
        if (manifest->runs[i].era > version)
            return manifest->runs[i].era - 1;
    return UINT64_MAX;
}

uint32_t manifest_count_runs(const struct manifest *manifest, version_t version)
{
    uint32_t at;

    BINARY_SEARCH(at, manifest->run_count, manifest->runs[at].first <= version);
    return at;
}

version_t manifest_parent(const struct manifest *manifest, version_t version)
{
    uint32_t count = manifest_count_runs(manifest, version);
    return count > 0 ? manifest->runs[manifest_group(manifest, count - 1).begin].parent : 0;
}

struct inherited_range manifest_heirs(const struct manifest *manifest, const struct bulk_span *span)
{
    const struct inherited_range *ranges = manifest->inherited;
    struct inherited_range heirs = {0};
    uint32_t end;

    BINARY_SEARCH(end, manifest->inherited_count, ranges[end].after < span->last);
    /* All ranges of the span's era start at the same version. */
    for (uint32_t i = end; i-- > 0 && ranges[i].after == ranges[end - 1].after;) {
        if (ranges[i].last > span->after) {
            heirs.last = MAX(heirs.last, ranges[i].last);
            heirs.era = MAX(heirs.era, ranges[i].era);
        }
    }
    return heirs;
}

const struct run *manifest_copied_heir(const struct manifest *manifest,
                                       const struct inherited_range *range)
{
    uint32_t count = manifest_count_runs(manifest, range->era);
    const struct run *base = count > 0 ? &manifest->runs[count - 1] : NULL;

    return base != NULL && base->era == range->era && base->parent == 0 ? base : NULL;
}

uint64_t manifest_bytes(const struct manifest *manifest)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < manifest->run_count; i++)
        bytes += manifest->runs[i].newest.bytes + manifest->runs[i].history.bytes;
    return bytes;
}
