/* SPDX-License-Identifier: Apache-2.0 */
/* Tells whether the log contains a point that a participant has seen committed (rule 28: an old log
 * is not served).
 *
 * A point is a closed timestamp. A log that was restored from an old copy lacks the later ones, but
 * its next entry takes its timestamp from the clock, and so passes them. The state therefore
 * remembers the spans between two consecutive entries during which no leader counted time, and a
 * point names the end of the last such gap before it. Two logs disagree on that after they have
 * parted, whereas a log always agrees with its own points. */
#ifndef TG_COORDINATOR_MACHINE_STATE_LOG_GAPS_H
#define TG_COORDINATOR_MACHINE_STATE_LOG_GAPS_H

#include "common/codec/record.h"

enum { LOG_GAPS_MAX = 1024, LOG_GAP_US_MIN = 10000 };

#define LOG_GAP_FIELDS(F)       \
    F(UINT(uint64_t), after_us) \
    F(UINT(uint64_t), before_us)
RECORD_DECLARE(log_gap, LOG_GAP_FIELDS);

#define LOG_GAPS_FIELDS(F) F(ARRAY(INLINE(log_gap), count, LOG_GAPS_MAX), list) /* newest first */
RECORD_DECLARE(log_gaps, LOG_GAPS_FIELDS);

/* Records the span between two log entries as a gap if it exceeds elapsed_ms, the time that a
 * leader counted, by at least LOG_GAP_US_MIN. */
void log_gaps_note(struct log_gaps *gaps, struct log_gap span, uint64_t elapsed_ms);
void log_gaps_add(struct log_gaps *gaps, struct log_gap gap);
/* Sets *since_us to the end of the last gap that begins before `us`, or to 0 if there is none.
 * Returns false if that gap may have been forgotten. */
bool log_gaps_since(const struct log_gaps *gaps, uint64_t us, uint64_t *since_us);
/* Equal on all nodes that have the same gaps; 0 without any. */
uint64_t log_gaps_hash(const struct log_gaps *gaps);

#endif
