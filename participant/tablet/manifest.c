/* SPDX-License-Identifier: Apache-2.0 */
/* Manifests: reference counts, edits and encoding. */
#include "participant/tablet/manifest.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/codec/record.h"

struct part_pin *part_pin_new(struct part_registry *registry, struct run_key key)
{
    struct part_pin *pin = malloc(sizeof *pin);
    if (pin != NULL)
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

void run_release(const struct run *run)
{
    part_pin_release(run->newest.pin);
    part_pin_release(run->history.pin);
}

static bool is_valid(void *record)
{
    const struct manifest *m = record;
    for (uint32_t i = 0; i < m->run_count; i++) {
        const struct run *run = &m->runs[i];
        if (run->first > run->last || run->last > m->flushed || !is_run_part(run->newest.id) ||
            (i == 0 ? !run->base : run->first <= run[-1].last))
            return false;
    }
    for (uint32_t i = 0; i < m->span_count; i++) {
        const struct bulk_span *span = &m->spans[i];
        if (span->after >= span->last || span->last > m->flushed ||
            (i > 0 && span->after < span[-1].last))
            return false;
    }
    return m->flushed > 0;
}

#define PART_FIELDS(F)      \
    F(UINT(rowset_id), id)  \
    F(UINT(uint64_t), rows) \
    F(UINT(uint64_t), bytes)
static RECORD_DEFINE(run_part, PART_FIELDS);

#define RUN_FIELDS(F)           \
    F(UINT(version_t), first)   \
    F(UINT(version_t), last)    \
    F(BOOL, base)               \
    F(RECORD(run_part), newest) \
    F(RECORD(run_part), history)
static RECORD_DEFINE(run, RUN_FIELDS);

#define SPAN_FIELDS(F)        \
    F(UINT(version_t), after) \
    F(UINT(version_t), last)
static RECORD_DEFINE(bulk_span, SPAN_FIELDS);

#define MANIFEST_FIELDS(F)                                    \
    F(UINT(version_t), flushed)                               \
    F(RAW(struct digest), chain)                              \
    F(BOOL, keyed)                                            \
    F(LIST(RECORD(run), run_count, MANIFEST_ITEMS_MAX), runs) \
    F(LIST(RECORD(bulk_span), span_count, MANIFEST_ITEMS_MAX), spans)
static RECORD_DEFINE(manifest, MANIFEST_FIELDS, .version = 1, .validate = is_valid);

void manifest_encode(const struct manifest *manifest, struct buf *out)
{
    record_encode(manifest_record, manifest, out);
}

int manifest_decode(struct slice bytes, struct manifest **manifest)
{
    struct manifest *m = malloc(sizeof *m);
    int err = m == NULL ? TG_NOMEM : record_decode(manifest_record, bytes, m);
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
    free(manifest->runs);
    free(manifest->spans);
    free(manifest);
}

static void add_run(struct manifest *m, const struct run *run)
{
    m->runs[m->run_count++] = *run;
    atomic_fetch_add(&run->newest.pin->refs, 1);
    if (run->history.pin != NULL)
        atomic_fetch_add(&run->history.pin->refs, 1);
}

static void add_spans(struct manifest *m, const struct bulk_span *spans, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (m->span_count > 0 && m->spans[m->span_count - 1].last == spans[i].after)
            m->spans[m->span_count - 1].last = spans[i].last;
        else
            m->spans[m->span_count++] = spans[i];
    }
}

int manifest_apply(const struct manifest *old, const struct manifest_edit *edit,
                   struct manifest **result)
{
    bool has_run = edit->run.newest.id != 0;
    bool flush = edit->flushed != 0;
    TG_CHECK(flush ? edit->flushed > old->flushed : has_run);
    if (flush && (old->run_count == MANIFEST_ITEMS_MAX ||
                  old->span_count + edit->span_count > MANIFEST_ITEMS_MAX))
        return TG_LIMIT;
    struct manifest *m = malloc(sizeof *m);
    if (m == NULL)
        return TG_NOMEM;
    *m =
        (struct manifest){.flushed = flush ? edit->flushed : old->flushed,
                          .chain = flush ? edit->chain : old->chain,
                          .keyed = has_run ? edit->keyed : old->keyed,
                          .runs = calloc(old->run_count + 1, sizeof *m->runs),
                          .spans = calloc(old->span_count + edit->span_count + 1, sizeof *m->spans),
                          .refs = 1};
    if (m->runs == NULL || m->spans == NULL) {
        manifest_release(m);
        return TG_NOMEM;
    }
    uint32_t i = 0;
    if (has_run) {
        for (; i < old->run_count && old->runs[i].last < edit->run.first; i++)
            add_run(m, &old->runs[i]);
        add_run(m, &edit->run);
        i = manifest_count_runs(old, edit->run.last);
    }
    for (; i < old->run_count; i++)
        add_run(m, &old->runs[i]);
    add_spans(m, old->spans, old->span_count);
    add_spans(m, edit->spans, edit->span_count);
    TG_CHECK(is_valid(m));
    *result = m;
    return 0;
}

uint32_t manifest_count_runs(const struct manifest *manifest, version_t version)
{
    uint32_t low = 0;
    uint32_t high = manifest->run_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (manifest->runs[middle].first <= version)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint64_t manifest_bytes(const struct manifest *manifest)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < manifest->run_count; i++)
        bytes += manifest->runs[i].newest.bytes + manifest->runs[i].history.bytes;
    return bytes;
}
