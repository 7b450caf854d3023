/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates of garbage in runs. */
#include "participant/storage/compact/garbage.h"

#include <string.h>
#include <sys/param.h>

#include "participant/storage/tablet/changelog.h"

enum { CHANGELOG_SPANS = 4 };

/* amount * part / whole, rounded up and at most `amount`. */
static uint64_t share(uint64_t amount, uint64_t part, uint64_t whole)
{
    if (part == 0 || part >= whole)
        return part == 0 ? 0 : amount;
    return (uint64_t)(((unsigned __int128)amount * part + whole - 1) / whole);
}

/* The part of `amount`, spread over the versions (after, last], that falls at or below `limit`. */
static uint64_t share_until(uint64_t amount, version_t after, version_t last, version_t limit)
{
    return limit > after && last > after ? share(amount, limit - after, last - after) : 0;
}

static uint64_t expired_history(const struct retention *retention, const struct run *run)
{
    uint64_t then = run->last - run->first - run->expired;
    uint64_t now = retention_rank(retention, run->last) - retention_rank(retention, run->first);

    return now < then ? share(run->history.bytes, then - now, then) : 0;
}

struct garbage garbage_of(const struct manifest *manifest, struct run_group group, uint32_t first,
                          uint32_t end)
{
    version_t horizon = manifest->retention.horizon;
    struct garbage garbage = {0};
    uint64_t keys = 0, key_bytes = 0; /* of the largest newest part so far */

    for (const struct run *run = manifest->runs + first; run < manifest->runs + end; run++) {
        uint64_t bytes = run->newest.bytes + run->history.bytes;
        uint64_t tombstones =
            share_until(run->tombstones, MAX(run->first - 1, run->purged), run->last, horizon);
        uint64_t updates = share_until(run->newest.rows, run->first - 1, run->last, horizon);

        garbage.total += bytes;
        garbage.expired += expired_history(&manifest->retention, run);
        if (first == group.begin)
            garbage.expired += share(bytes, tombstones, run->newest.rows + run->history.rows);
        if (run->last > group.top)
            garbage.expired +=
                share(run->newest.bytes, run->last - group.top, run->last - run->first + 1);
        if (manifest->keyed)
            garbage.shadowed += share(key_bytes, updates, keys);
        if (run->newest.rows >= keys) {
            keys = run->newest.rows;
            key_bytes = run->newest.bytes;
        }
    }
    garbage.expired = MIN(garbage.expired, garbage.total);
    garbage.shadowed = MIN(garbage.shadowed, garbage.total - garbage.expired);
    return garbage;
}

/* ---- reports ---- */

/* If the list is full, combines the two smallest neighbours. */
static void add_span(struct replica_report *report, struct history_span span)
{
    struct history_span *spans = report->spans;

    if (span.bytes == 0 || span.first > span.last)
        return;
    if (report->span_count == REPORT_SPANS_MAX) {
        uint32_t at = 0;

        for (uint32_t i = 1; i + 1 < REPORT_SPANS_MAX; i++)
            if (spans[i].bytes + spans[i + 1].bytes < spans[at].bytes + spans[at + 1].bytes)
                at = i;
        spans[at + 1] = (struct history_span){MIN(spans[at].first, spans[at + 1].first),
                                              MAX(spans[at].last, spans[at + 1].last),
                                              spans[at].bytes + spans[at + 1].bytes};
        memmove(spans + at, spans + at + 1, (--report->span_count - at) * sizeof *spans);
    }
    spans[report->span_count++] = span;
}

/* Reports the history of the group that serves current reads, and returns its garbage. */
static uint64_t report_last_group(const struct manifest *manifest, struct run_group group,
                                  struct garbage garbage, struct replica_report *report)
{
    const struct retention *retention = &manifest->retention;
    const struct run *base = &manifest->runs[group.begin];
    uint64_t shadowed = 0;

    for (const struct run *run = base; run < manifest->runs + group.end; run++) {
        add_span(report,
                 (struct history_span){run->first, run->last - 1,
                                       run->history.bytes - expired_history(retention, run)});
        if (run == base || !manifest->keyed)
            continue;
        struct history_span replaced = {
            run[-1].first, run->last - 1,
            share(base->newest.bytes, run->newest.rows, base->newest.rows)};
        if (retention_keeps_any(retention, replaced.first, replaced.last))
            add_span(report, replaced);
        else
            shadowed += replaced.bytes;
    }
    return garbage.expired + MIN(shadowed, garbage.shadowed);
}

/* The size of the changelog up to `until`, without the bulk versions that reads use. */
static uint64_t log_bytes(const struct tablet_state *state, version_t until)
{
    const struct manifest *manifest = state->manifest;
    uint64_t bulk = 0, all = changelog_bytes(state, until);

    for (uint32_t i = 0; i < manifest->span_count && manifest->spans[i].after < until; i++)
        bulk += version_map_bytes(&state->map, manifest->spans[i].after,
                                  MIN(manifest->spans[i].last, until));
    return all - MIN(all, bulk);
}

static void report_changelog(const struct tablet_state *state, struct replica_report *report)
{
    /* The tail is the only copy of its rows, so it counts as current unless it was truncated. */
    version_t era = version_map_era(&state->map, state->visible);
    version_t last = MAX(state->manifest->flushed, era);
    version_t after = MIN(state->manifest->retention.horizon, last);
    uint64_t before = log_bytes(state, after);
    uint64_t all = log_bytes(state, version_map_last(&state->map));

    report->reclaimable_bytes += before;
    report->live_bytes += all - MIN(all, before);
    /* Loads differ in size, so report a few ranges. */
    for (uint64_t left = CHANGELOG_SPANS; left > 0 && after < last; left--) {
        version_t until = after + share(last - after, 1, left);
        uint64_t bytes = log_bytes(state, until);

        bytes -= MIN(bytes, before);
        add_span(report, (struct history_span){after, until - 1, bytes});
        before += bytes;
        after = until;
    }
}

/* Assumes, as for runs, that a version updates the `current` rows before it adds any. */
static void report_update(const struct tablet_state *state, version_t version,
                          struct history_span *current, struct replica_report *report)
{
    uint64_t bytes = version_map_bytes(&state->map, version - 1, version);

    add_span(report,
             (struct history_span){current->first, version - 1, MIN(bytes, current->bytes)});
    *current = (struct history_span){version, version, MAX(bytes, current->bytes)};
}

/* Reports the rows of a keyed tablet that its bulk versions and its tail replace. */
static void report_unmerged(const struct tablet_state *state, struct replica_report *report)
{
    const struct manifest *manifest = state->manifest;
    struct history_span current = {0};
    struct version_view tail;

    if (manifest->run_count > 0 &&
        version_map_era(&state->map, state->visible) <= manifest->flushed) {
        struct run_group group = manifest_group(manifest, manifest->run_count - 1);

        for (uint32_t i = group.begin; i < group.end; i++) {
            const struct run *run = &manifest->runs[i];

            if (run->bulk)
                report_update(state, run->last, &current, report);
            else
                current = (struct history_span){run->last, run->last,
                                                MAX(run->newest.bytes, current.bytes)};
        }
    }
    if (state->visible <= manifest->flushed ||
        version_map_at(&state->map, state->visible, 0, &tail) != 0)
        return;
    tail = version_view_between(tail, manifest->flushed, state->visible);
    for (uint32_t i = 0; i < tail.count; i++)
        if (tail.rowsets[i].version > current.last)
            report_update(state, tail.rowsets[i].version, &current, report);
}

/* The bytes of an old group that current reads fall through to. */
static uint64_t restored_bytes(const struct manifest *manifest, struct run_group group)
{
    version_t parent = UINT64_MAX;
    uint64_t bytes = 0;

    while (parent > group.top)
        parent = manifest_parent(manifest, parent);
    for (const struct run *run = manifest->runs + group.begin; run < manifest->runs + group.end;
         run++)
        bytes += share_until(run->newest.bytes, run->first - 1, run->last, parent);
    return bytes;
}

void garbage_report(const struct tablet_state *state, bool keyed, struct replica_report *report)
{
    const struct manifest *manifest = state->manifest;

    for (struct run_group group = {0}; group.end < manifest->run_count;) {
        group = manifest_group(manifest, group.end);
        struct garbage garbage = garbage_of(manifest, group, group.begin, group.end);
        uint64_t reclaimable = garbage.expired + garbage.shadowed;
        uint64_t not_history = reclaimable + restored_bytes(manifest, group);

        if (group.end == manifest->run_count)
            reclaimable = report_last_group(manifest, group, garbage, report);
        else
            add_span(report,
                     (struct history_span){manifest->runs[group.begin].first, group.top,
                                           garbage.total - MIN(garbage.total, not_history)});
        report->live_bytes += garbage.total - reclaimable;
        report->reclaimable_bytes += reclaimable;
    }
    for (uint32_t i = 0; i < manifest->span_count; i++) {
        const struct bulk_span *span = &manifest->spans[i];
        struct inherited_range heirs = manifest_heirs(manifest, span);
        version_t era_end = manifest_era_end(manifest, MAX(span->last, heirs.era));
        uint64_t bytes = version_map_bytes(&state->map, span->after, span->last);

        report->live_bytes += bytes;
        if (era_end != UINT64_MAX)
            add_span(report, (struct history_span){span->after + 1, era_end, bytes});
        else if (heirs.era != 0) /* a restore has undone the rest of the span */
            add_span(report,
                     (struct history_span){heirs.last + 1, manifest_era_end(manifest, span->last),
                                           version_map_bytes(&state->map, heirs.last, span->last)});
    }
    report_changelog(state, report);
    if (keyed)
        report_unmerged(state, report);
}

bool garbage_has_columns(const struct manifest *manifest, const struct run *run)
{
    return run->newest.rows > 0 &&
           run->expired_columns < retention_count_expired_columns(&manifest->retention);
}
