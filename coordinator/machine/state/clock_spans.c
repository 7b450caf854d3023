/* SPDX-License-Identifier: Apache-2.0 */
/* Records the spans of unreliable time, and refuses the times in them. */
#include "coordinator/machine/state/clock_spans.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/time_text.h"
#include "common/catalog/row_ttl.h"

RECORD_DEFINE(clock_span, CLOCK_SPAN_FIELDS, );
RECORD_DEFINE(clock_spans, CLOCK_SPANS_FIELDS, );

/* Returns the time from which the log may be misdated. A clock that jumped ahead has left a gap in the
 * log, which is about as long as the step back, and begins before the corrected time. The gap that fits
 * best is taken for that jump. Without one, the clock may always have been wrong, and the result is 0. */
static uint64_t find_forward_jump(const struct log_gaps *gaps, struct clock_entry entry)
{
    const uint64_t step_us = entry.timestamp_us - MIN(entry.wall_us, entry.timestamp_us);
    uint64_t best_length_us = UINT64_MAX;
    uint64_t from_us = 0;

    for (const struct log_gap *gap = gaps->list; gap < gaps->list + gaps->count; gap++) {
        const uint64_t length_us = gap->before_us - gap->after_us;
        const bool explains_step =
            length_us >= step_us - step_us / 8 && !clock_is_behind(entry.wall_us, gap->after_us);

        if (explains_step && length_us <= best_length_us) {
            best_length_us = length_us;
            from_us = gap->after_us + 1;
        }
    }
    return from_us;
}

static void open_span(struct clock_spans *spans, uint64_t from_us, uint64_t first_waiting_us)
{
    if (spans->count == CLOCK_SPANS_MAX) {
        const struct clock_span *oldest = &spans->list[--spans->count];
        struct clock_span *merged = &spans->list[spans->count - 1];

        merged->from_us = MIN(merged->from_us, oldest->from_us);
    }
    memmove(spans->list + 1, spans->list, spans->count * sizeof *spans->list);
    spans->count++;
    spans->list[0] = (struct clock_span){
        .from_us = from_us, .until_us = CLOCK_SPAN_OPEN, .first_waiting_us = first_waiting_us};
}

/* A clock that never jumped ahead, went back, and now jumps forward again was wrong only in between, as
 * after a boot with a dead battery. The times before the step back are then reliable again. A cluster that
 * was stopped meanwhile cannot tell a jump from the time that has passed, and so keeps the whole span. */
static void close_span(struct clock_spans *spans, struct clock_entry entry)
{
    struct clock_span *span = &spans->list[0];
    const uint64_t expected_wall_us = spans->wall_us + entry.elapsed_delta_ms * 1000;
    const bool was_stopped = entry.wall_us != 0;
    const bool has_jumped_forward =
        !was_stopped && clock_is_behind(expected_wall_us + CLOCK_BEHIND_US_MAX, entry.timestamp_us);

    if (span->from_us == 0 && has_jumped_forward)
        span->from_us = span->first_waiting_us + 1;
    span->until_us = entry.timestamp_us;
}

void clock_spans_advance(struct clock_spans *spans, const struct log_gaps *gaps,
                         struct clock_entry entry)
{
    struct clock_span *newest = &spans->list[0];
    const bool is_behind = entry.wall_us != 0 && clock_is_behind(entry.wall_us, entry.timestamp_us);

    if (is_behind && !clock_spans_is_open(spans))
        open_span(spans, find_forward_jump(gaps, entry), entry.previous_us);
    if (!clock_spans_is_open(spans))
        return;
    if (is_behind) {
        newest->from_us = MIN(newest->from_us, entry.wall_us);
    } else {
        newest->last_waiting_us = entry.previous_us;
        close_span(spans, entry);
    }
    spans->wall_us = is_behind ? entry.wall_us : 0;
}

const struct clock_span *clock_spans_find(const struct clock_spans *spans, uint64_t first_us,
                                          uint64_t last_us)
{
    for (const struct clock_span *span = spans->list; span < spans->list + spans->count; span++)
        if (span->from_us <= last_us && first_us < span->until_us)
            return span;
    return NULL;
}

/* Whether the log used the time while it waited for the clock. That takes a microsecond or two for each
 * command, so such a time was almost certainly not read from a clock. */
static bool is_waiting_timestamp(const struct clock_spans *spans, uint64_t us)
{
    for (const struct clock_span *span = spans->list; span < spans->list + spans->count; span++)
        if (span->first_waiting_us <= us &&
            (span->until_us == CLOCK_SPAN_OPEN || us <= span->last_waiting_us))
            return true;
    return false;
}

int clock_spans_check(const struct clock_spans *spans, const struct read_bound *bound,
                      struct tg_errmsg *msg)
{
    const struct clock_span *span =
        bound->at == READ_TIME ? clock_spans_find(spans, bound->value, bound->value) : NULL;
    char requested[TIME_TEXT_SIZE];
    char from[TIME_TEXT_SIZE];
    char until[TIME_TEXT_SIZE];

    if (span == NULL || bound->is_from_log || is_waiting_timestamp(spans, bound->value))
        return 0;
    time_text_print(bound->value, requested);
    time_text_print(span->from_us, from);
    time_text_print(span->until_us == CLOCK_SPAN_OPEN ? span->first_waiting_us : span->until_us,
                    until);
    return tg_fail(
        msg, TG_REFUSED,
        "the version at %s is unknown: the coordinators' clock was wrong, so the times of "
        "commits from %s to %s are unreliable; give a version or a savepoint instead, "
        "and see \"The clock was wrong\" in docs/operate/runbook.md",
        requested, from, until);
}

uint64_t clock_spans_ttl_time(const struct clock_spans *spans, uint64_t us)
{
    return clock_spans_find(spans, us, us) != NULL ? ROW_TTL_TIME_UNKNOWN : us;
}
