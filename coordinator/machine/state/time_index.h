/* SPDX-License-Identifier: Apache-2.0 */
/* A compressed sequence of strictly ascending times, searchable by position and by
 * time. It is lossless and takes about 3 + log2(mean gap) bits per time.
 *
 * The newest times are kept in a plain array. Every TIME_SEGMENT_TIMES of them are sealed into an
 * Elias-Fano segment (S. Vigna, "Quasi-succinct indices", WSDM 2013, section 4). Of an
 * evicted segment only 16 bytes remain, and lookups in it return lower bounds.
 *
 * No I/O and no locking. Allocation failure exits the process, as for all replicated state. */
#ifndef TG_COORDINATOR_MACHINE_STATE_TIME_INDEX_H
#define TG_COORDINATOR_MACHINE_STATE_TIME_INDEX_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

enum { TIME_SEGMENT_TIMES = 1024 };

/* A zeroed index is empty. Only count and evicted are public. */
struct time_index {
    uint64_t count;
    uint64_t last;
    uint64_t *bases;     /* first time of each segment; apart, so that a search stays in cache */
    size_t evicted;      /* number of oldest segments evicted; never the newest */
    uint8_t (*ranks)[8]; /* per evicted segment: rank / 4 at every ninth of its duration */
    struct time_segment *segments; /* the segments that are not evicted */
    uint64_t *tail;                /* the count % TIME_SEGMENT_TIMES newest times */
    size_t tail_capacity;
    size_t packed_bytes; /* of all segments */
};

void time_index_close(struct time_index *index);

/* `time` must be positive and later than all earlier ones.  */
void time_index_append(struct time_index *index, uint64_t time);
/* Drops at most `count` of the oldest times, in whole segments, and returns their number. Positions
 * and ranks decrease by it. Linear in the number of segments if it drops any. */
uint64_t time_index_trim(struct time_index *index, uint64_t count);
/* Evicts the whole segments among the first `count` times. The first time of each stays exact. */
void time_index_evict(struct time_index *index, uint64_t count);
/* The time at a zero-based position below count. Constant time. */
uint64_t time_index_get(const struct time_index *index, uint64_t position);
/* The number of times at or before `time`. Logarithmic in the worst case. */
uint64_t time_index_rank(const struct time_index *index, uint64_t time);
/* The same, but an upper bound in an evicted segment. */
uint64_t time_index_rank_max(const struct time_index *index, uint64_t time);
/* Allocated bytes, including spare capacity. */
size_t time_index_bytes(const struct time_index *index);

/* Appends one msgpack value ("Snapshot" in docs/internals/formats.md). Equal sequences give equal
 * bytes. */
void time_index_encode(const struct time_index *index, struct buf *out);
/* Decodes untrusted bytes into an empty index, which the caller closes even on error. TG_CORRUPT is
 * sticky in the cursor. */
void time_index_decode(struct cursor *cursor, struct time_index *index);

#endif
