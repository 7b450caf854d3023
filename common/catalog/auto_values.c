/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the supplied values as a short sorted list of spans. */
#include "common/catalog/auto_values.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/search.h"

RECORD_DEFINE(auto_span, AUTO_SPAN_FIELDS, );
RECORD_DEFINE(auto_report, AUTO_REPORT_FIELDS, );

bool auto_column_is_unique_key(const struct schema *schema)
{
    const struct schema_column *column = schema_auto_column(schema);

    return column != NULL && schema->key_model == KEY_UNIQUE &&
           column < schema->columns + schema->key_count;
}

void auto_own_add(struct auto_own *own, struct auto_span span)
{
    if (own->count > 0 && own->spans[own->count - 1].end == span.first)
        own->spans[own->count - 1].end = span.end;
    else if (own->count < AUTO_OWN_MAX && span.first < span.end)
        own->spans[own->count++] = span;
}

void auto_values_init(struct auto_values *values, const struct schema *schema, uint64_t first,
                      uint64_t end)
{
    *values = (struct auto_values){.is_unique_key = auto_column_is_unique_key(schema),
                                   .range_first = first,
                                   .range_end = end,
                                   .first = first,
                                   .next = first};
}

/* The index of the first span that ends after `value`, or the count. */
static uint32_t find_span(const struct auto_values *v, uint64_t value)
{
    uint32_t at;

    BINARY_SEARCH(at, v->count, v->supplied[at].end <= value);
    return at;
}

/* Whether one span may cover two that end and begin so. Large values must not cover the load's range. */
static bool may_join(const struct auto_values *v, uint64_t end, uint64_t first)
{
    return first == end || (first - end <= v->gap && (end > v->range_end || first < v->range_end));
}

static void join_spans(struct auto_values *v)
{
    uint32_t last = 0;

    for (uint32_t i = 1; i < v->count; i++) {
        if (may_join(v, v->supplied[last].end, v->supplied[i].first))
            v->supplied[last].end = v->supplied[i].end;
        else
            v->supplied[++last] = v->supplied[i];
    }
    v->count = last + 1;
}

int auto_values_supply(struct auto_values *v, int64_t supplied)
{
    const uint64_t value = (uint64_t)supplied;

    if (supplied < 0) /* never generated */
        return 0;
    if (v->is_unique_key && value >= v->first && value < v->next)
        return v->err = TG_INVALID;
    for (uint32_t i = 0; v->own != NULL && i < v->own->count; i++)
        if (value >= v->own->spans[i].first && value < v->own->spans[i].end)
            return 0;
    const uint32_t at = find_span(v, value);
    struct auto_span *span = &v->supplied[at];
    if (at < v->count && span->first <= value)
        return 0;
    v->free_end = 0;
    const bool joins_next = at < v->count && may_join(v, value + 1, span->first);
    if (at > 0 && may_join(v, span[-1].end, value)) {
        span[-1].end = joins_next ? span->end : value + 1;
        if (joins_next)
            memmove(span, span + 1, (--v->count - at) * sizeof *span);
    } else if (joins_next) {
        span->first = value;
    } else {
        memmove(span + 1, span, (v->count++ - at) * sizeof *span);
        *span = (struct auto_span){value, value + 1};
    }
    while (v->count > AUTO_SPANS_MAX) {
        v->gap = 2 * v->gap + 1;
        join_spans(v);
    }
    return 0;
}

void auto_values_skip_gaps(struct auto_values *v)
{
    enum { RUN = 1 << 25 /* more rows than a statement can list */ };

    TG_CHECK(v->first == v->next);
    for (uint32_t at = find_span(v, v->next);
         at < v->count && v->supplied[at].first < v->next + RUN &&
         v->supplied[at].end + RUN <= v->range_end;
         at++)
        v->first = v->next = v->supplied[at].end;
}

int auto_values_generate(struct auto_values *v, int64_t *value)
{
    if (v->given != NULL) {
        if (v->given_count == 0)
            return v->err = TG_LIMIT;
        v->given_count--;
        *value = *v->given++;
        return 0;
    }
    if (v->next >= v->free_end) {
        const bool is_first = v->first == v->next;
        uint32_t at = find_span(v, v->next);

        if (at < v->count && v->supplied[at].first <= v->next)
            v->next = v->supplied[at++].end;
        v->free_end = at < v->count ? MIN(v->supplied[at].first, v->range_end) : v->range_end;
        if (is_first)
            v->first = v->next;
        if (v->next >= v->free_end)
            return v->err = TG_LIMIT;
    }
    *value = (int64_t)v->next++;
    return 0;
}

int auto_values_preallocate(struct auto_values *v, uint64_t count, struct auto_span *preallocated)
{
    int64_t value;

    while (auto_values_generate(v, &value) == 0) {
        const uint64_t first = (uint64_t)value;

        v->next = MIN(first + count, v->free_end);
        *preallocated = (struct auto_span){first, v->next};
        if (v->next - first == count)
            return 0;
    }
    return v->err;
}

void auto_values_report(const struct auto_values *v, struct auto_report *report)
{
    report->skipped = v->first - v->range_first;
    if (v->count == 0)
        return;
    report->supplied = tg_must_malloc(v->count * sizeof *report->supplied);
    memcpy(report->supplied, v->supplied, v->count * sizeof *report->supplied);
    report->supplied_count = v->count;
}
