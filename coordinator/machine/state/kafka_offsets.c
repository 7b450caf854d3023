/* SPDX-License-Identifier: Apache-2.0 */
/* The positions are in no order. Most tables have a few, and the connector sends few loads. */
#include "coordinator/machine/state/kafka_offsets.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/checksum.h"

/* A load is taken to be from the task of an earlier one if its attempt is at most this much higher. Up to ten
 * retries may not have reached us. A restarted task picks one of 1,000 numbers, so about one restart in a
 * hundred is mistaken for the old task, and has to be repeated. */
enum { SAME_TASK_ATTEMPTS = 11 };

RECORD_DEFINE(kafka_position, KAFKA_POSITION_FIELDS, );
RECORD_DEFINE(kafka_offsets, KAFKA_OFFSETS_FIELDS, );

bool kafka_span_of(const char *label, uint64_t rows, struct kafka_span *span)
{
    struct kafka_label parsed;

    if (!kafka_label_parse(label, &parsed))
        return false;
    const uint64_t end = parsed.last + 1;

    *span = (struct kafka_span){.prefix_hash = checksum64(label, parsed.prefix_len),
                                .attempt = parsed.attempt,
                                .first = end - MIN(rows, end),
                                .last = parsed.last};
    return true;
}

static struct kafka_position *find(const struct kafka_offsets *offsets, uint64_t prefix_hash)
{
    for (uint32_t i = 0; i < offsets->count; i++)
        if (offsets->list[i].prefix_hash == prefix_hash)
            return &offsets->list[i];
    return NULL;
}

enum kafka_verdict kafka_offsets_judge(const struct kafka_offsets *offsets,
                                       const struct kafka_span *span, uint64_t *missing)
{
    const struct kafka_position *position = find(offsets, span->prefix_hash);

    if (position == NULL || span->first == 0)
        return KAFKA_CONTINUES;
    if (span->first > position->next) {
        *missing = position->next;
        return KAFKA_SKIPS;
    }
    return position->follows_failure ? KAFKA_FOLLOWS_FAILURE : KAFKA_CONTINUES;
}

bool kafka_offsets_is_exact(const struct kafka_offsets *offsets, const struct kafka_span *span)
{
    const struct kafka_position *position = find(offsets, span->prefix_hash);

    return position != NULL && position->has_finished_load;
}

/* Returns a new entry, or at the limit the one that has been idle for longest. */
static struct kafka_position *make_room(struct kafka_offsets *offsets)
{
    if (offsets->count < KAFKA_POSITIONS_MAX) {
        offsets->list =
            tg_must_reallocarray(offsets->list, offsets->count + (size_t)1, sizeof *offsets->list);
        return &offsets->list[offsets->count++];
    }
    struct kafka_position *oldest = offsets->list;

    for (uint32_t i = 1; i < offsets->count; i++)
        if (offsets->list[i].txn < oldest->txn)
            oldest = &offsets->list[i];
    return oldest;
}

static struct kafka_position *find_or_add(struct kafka_offsets *offsets,
                                          const struct kafka_span *span)
{
    struct kafka_position *position = find(offsets, span->prefix_hash);

    if (position == NULL) {
        position = make_room(offsets);
        *position = (struct kafka_position){
            .prefix_hash = span->prefix_hash, .next = span->last, .attempt = span->attempt};
    }
    return position;
}

void kafka_offsets_note_begin(struct kafka_offsets *offsets, const struct kafka_span *span,
                              txn_id txn)
{
    struct kafka_position *position = find_or_add(offsets, span);

    position->txn = txn;
    if (position->has_finished_load)
        return;
    position->next = MIN(position->next, span->last);
    position->follows_failure = span->attempt > position->attempt &&
                                span->attempt - position->attempt <= SAME_TASK_ATTEMPTS;
    position->attempt = span->attempt;
}

void kafka_offsets_note_load(struct kafka_offsets *offsets, const struct kafka_span *span,
                             txn_id txn, bool is_committed)
{
    struct kafka_position *position = find_or_add(offsets, span);

    if (!position->has_finished_load)
        *position = (struct kafka_position){.prefix_hash = span->prefix_hash,
                                            .next = span->first,
                                            .txn = txn,
                                            .has_finished_load = true};
    /* It never falls: after a rebalance, a task can still send the old records in its buffer. */
    if (is_committed)
        position->next = MAX(position->next, span->last + 1);
}

void kafka_offsets_forget(struct kafka_offsets *offsets)
{
    record_close(kafka_offsets_record, offsets);
    *offsets = (struct kafka_offsets){0};
}
