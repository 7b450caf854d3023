/* SPDX-License-Identifier: Apache-2.0 */
/* The AUTO_INCREMENT values of one load: those that its rows supply, and those that it generates around
 * them, from the range that the leader lent it (coordinator/machine/state/auto_increment.h). Pure. */
#ifndef TG_COMMON_CATALOG_AUTO_VALUES_H
#define TG_COMMON_CATALOG_AUTO_VALUES_H

#include "common/catalog/schema.h"
#include "common/codec/record.h"

#define AUTO_VALUES_END (UINT64_C(1) << 63)
enum { AUTO_SPANS_MAX = 256 };

/* The values [first, end). */
#define AUTO_SPAN_FIELDS(F)                       \
    F(RANGE(uint64_t, 0, AUTO_VALUES_END), first) \
    F(RANGE(uint64_t, 0, AUTO_VALUES_END), end)
RECORD_DECLARE(auto_span, AUTO_SPAN_FIELDS);

static inline bool auto_spans_overlap(struct auto_span a, struct auto_span b)
{
    return a.first < b.end && b.first < a.end && a.first < a.end && b.first < b.end;
}

/* What the leader needs besides the number of values used. */
#define AUTO_REPORT_FIELDS(F)                                                           \
    F(UINT(uint64_t), skipped) /* values of the range before the first generated one */ \
    F(LIST(RECORD(auto_span), supplied_count, AUTO_SPANS_MAX), supplied)
RECORD_DECLARE(auto_report, AUTO_REPORT_FIELDS);

/* Keys that an SQL transaction has generated and told its client. Supplying one means that row, so it is no
 * conflict. Spans beyond the limit are left out. */
enum { AUTO_OWN_MAX = 64 };
struct auto_own {
    struct auto_span spans[AUTO_OWN_MAX];
    uint32_t count;
};

void auto_own_add(struct auto_own *own, struct auto_span span);

struct auto_values {
    bool is_unique_key;
    int err; /* of a failed call */
    uint64_t range_first, range_end;
    uint64_t first, next; /* all generated values are in [first, next) */
    uint64_t free_end;    /* no supplied value is in [next, free_end) */
    /* Ascending spans that cover the supplied values. They are exact until there are too many; then `gap`
     * grows, and values that are at most so far apart share a span. */
    struct auto_span supplied[AUTO_SPANS_MAX + 1];
    uint32_t count;
    uint64_t gap;
    /* If not NULL, the next values to generate, which an earlier load has preallocated. Borrowed. */
    const int64_t *given;
    size_t given_count;
    const struct auto_own *own; /* may be NULL; borrowed */
};

/* Whether a generated value that equals a supplied one could replace a row. */
bool auto_column_is_unique_key(const struct schema *schema);

void auto_values_init(struct auto_values *values, const struct schema *schema, uint64_t first,
                      uint64_t end);
/* Notes a value that a row has. TG_INVALID if it is a key that the load may have generated. */
int auto_values_supply(struct auto_values *values, int64_t value);
/* Before any is generated, leaves out small gaps between the supplied values. MySQL's drivers assume that
 * the values of one INSERT are consecutive. */
void auto_values_skip_gaps(struct auto_values *values);
/* TG_LIMIT if the range is used up. */
int auto_values_generate(struct auto_values *values, int64_t *value);
/* Generates `count` consecutive values, for no rows. Fails likewise. */
int auto_values_preallocate(struct auto_values *values, uint64_t count,
                            struct auto_span *preallocated);
/* Fills a zeroed report, which the caller closes. */
void auto_values_report(const struct auto_values *values, struct auto_report *report);

#endif
