/* SPDX-License-Identifier: Apache-2.0 */
/* The spans of time in which the log's timestamps do not tell when something happened (rule 35: a
 * time that the log has misdated is refused).
 *
 * Timestamps never go back. So if the wall clock is set back, the log stays ahead of it, and each
 * entry takes the next microsecond until the clock has caught up. Those entries are dated too late if
 * the clock was ahead before, and too early if it is behind now; the cluster cannot tell which. Either
 * way, a time in that period selects the wrong version, and still does years later.
 *
 * The leader writes its wall clock into each entry that is too far ahead of it. The first such entry
 * opens a span, and the first entry that is not too far ahead closes it. That entry has a reading only
 * if the cluster was stopped before it. */
#ifndef TG_COORDINATOR_MACHINE_STATE_CLOCK_SPANS_H
#define TG_COORDINATOR_MACHINE_STATE_CLOCK_SPANS_H

#include "common/codec/record.h"
#include "common/proto/msg_read.h"
#include "coordinator/machine/state/log_gaps.h"

enum {
    CLOCK_SPANS_MAX = 64,         /* beyond that, the oldest two are merged */
    CLOCK_BEHIND_US_MAX = 5000000 /* ten times the skew that is tolerated between coordinators */
};

#define CLOCK_SPAN_OPEN UINT64_MAX

/* The times in [from_us, until_us) are unreliable. */
#define CLOCK_SPAN_FIELDS(F)                                                             \
    F(UINT(uint64_t), from_us)  /* 0 if it is unknown when the clock went wrong */       \
    F(UINT(uint64_t), until_us) /* or CLOCK_SPAN_OPEN */                                 \
    /* The first and last timestamps that the log used while it waited for the clock. */ \
    F(UINT(uint64_t), first_waiting_us)                                                  \
    F(UINT(uint64_t), last_waiting_us)
RECORD_DECLARE(clock_span, CLOCK_SPAN_FIELDS);

#define CLOCK_SPANS_FIELDS(F)                                                     \
    F(ARRAY(INLINE(clock_span), count, CLOCK_SPANS_MAX), list) /* newest first */ \
    F(UINT(uint64_t), wall_us) /* the last entry's reading if a span is open, or else 0 */
RECORD_DECLARE(clock_spans, CLOCK_SPANS_FIELDS);

/* Whether a wall clock is further behind a timestamp than skew and small corrections explain. */
static inline bool clock_is_behind(uint64_t wall_us, uint64_t timestamp_us)
{
    return timestamp_us > wall_us + CLOCK_BEHIND_US_MAX;
}

static inline bool clock_spans_is_open(const struct clock_spans *spans)
{
    return spans->count > 0 && spans->list[0].until_us == CLOCK_SPAN_OPEN;
}

/* What clock_spans_advance needs to know of a log entry. */
struct clock_entry {
    uint64_t previous_us; /* the last timestamp before it */
    uint64_t timestamp_us;
    uint64_t elapsed_delta_ms;
    uint64_t wall_us; /* as in its batch_header */
};

/* Opens, extends or closes a span for the next log entry. */
void clock_spans_advance(struct clock_spans *spans, const struct log_gaps *gaps,
                         struct clock_entry entry);

/* Returns the newest span that has a time in [first_us, last_us], or NULL. */
const struct clock_span *clock_spans_find(const struct clock_spans *spans, uint64_t first_us,
                                          uint64_t last_us);

/* TG_REFUSED if the bound is a time in a span, unless it is known to be a timestamp of the log, which
 * selects the same versions whatever the clock showed. msg may be NULL. */
int clock_spans_check(const struct clock_spans *spans, const struct read_bound *bound,
                      struct tg_errmsg *msg);

/* The time at which to evaluate a row TTL for a read at `us`: that time, or ROW_TTL_TIME_UNKNOWN. */
uint64_t clock_spans_ttl_time(const struct clock_spans *spans, uint64_t us);

#endif
