/* SPDX-License-Identifier: Apache-2.0 */
/* How far Kafka Connect has loaded each Kafka partition into a table.
 *
 * When a load fails, the connector discards its buffer and goes on with later records. It then commits their
 * offset to Kafka, and the discarded ones are lost. If we refuse those later loads instead, the task fails,
 * and its restart reads all of them again.
 *
 * A label has only the offset of its load's last record. The first follows from the number of rows.
 *
 * Invariant: unless gaps were allowed, the table got every offset from the first load that was seen up to
 * `next`. A restarted task begins at `next` or before, so it is never refused. For that reason a load that
 * repeats committed offsets is accepted: nothing distinguishes it from the first load of such a task. */
#ifndef TG_COORDINATOR_MACHINE_STATE_KAFKA_OFFSETS_H
#define TG_COORDINATOR_MACHINE_STATE_KAFKA_OFFSETS_H

#include "common/catalog/kafka_label.h"
#include "common/codec/record.h"
#include "common/types/ids.h"

/* Replaying the log depends on it. Beyond it, the partition that has been idle for longest is forgotten. */
enum { KAFKA_POSITIONS_MAX = 10000 };

/* Until a load of the partition has finished, `next` is only an upper bound: the lowest offset in a label
 * that was seen. The first offset of a load that failed is unknown. */
#define KAFKA_POSITION_FIELDS(F)                                                         \
    F(UINT(uint64_t), prefix_hash)                                                       \
    F(UINT(uint64_t), next) /* the first offset that the table lacks */                  \
    F(UINT(txn_id), txn)    /* of its latest load */                                     \
    F(BOOL, has_finished_load)                                                           \
    /* The last two fields are about the latest load, and zero once one has finished. */ \
    F(UINT(uint64_t), attempt)                                                           \
    F(BOOL, follows_failure) /* its task has sent an earlier one, and has not restarted */
RECORD_DECLARE(kafka_position, KAFKA_POSITION_FIELDS);

/* Zeroed when empty. */
#define KAFKA_OFFSETS_FIELDS(F) F(LIST(RECORD(kafka_position), count, KAFKA_POSITIONS_MAX), list)
RECORD_DECLARE(kafka_offsets, KAFKA_OFFSETS_FIELDS);

/* What a load has read from one Kafka partition. */
struct kafka_span {
    uint64_t prefix_hash;
    uint64_t attempt;
    uint64_t first; /* if no offset is skipped; last + 1 for a load without rows */
    uint64_t last;
};

/* The span of a load that read `rows` rows. Returns false if its label is not one of Kafka Connect. */
bool kafka_span_of(const char *label, uint64_t rows, struct kafka_span *span);

enum kafka_verdict {
    KAFKA_CONTINUES,      /* the table has all offsets before the span */
    KAFKA_SKIPS,          /* it lacks those from *missing on */
    KAFKA_FOLLOWS_FAILURE /* it may lack some, because all earlier loads of the task failed */
};

enum kafka_verdict kafka_offsets_judge(const struct kafka_offsets *offsets,
                                       const struct kafka_span *span, uint64_t *missing);

/* Whether the `missing` of that span is the first offset that the table lacks, and not just one of them. */
bool kafka_offsets_is_exact(const struct kafka_offsets *offsets, const struct kafka_span *span);

/* ---- Modification, for coordinator/machine/apply ---- */

/* A load has begun. Its number of rows does not matter. */
void kafka_offsets_note_begin(struct kafka_offsets *offsets, const struct kafka_span *span,
                              txn_id txn);
/* A load was accepted. With `is_committed`, the table has its rows. */
void kafka_offsets_note_load(struct kafka_offsets *offsets, const struct kafka_span *span,
                             txn_id txn, bool is_committed);
/* Frees the positions, so that the next load of each partition may start anywhere. */
void kafka_offsets_forget(struct kafka_offsets *offsets);

#endif
