/* SPDX-License-Identifier: Apache-2.0 */
/* A point of the coordinators' log that is known to be committed. Participants remember the latest
 * that they were sent, and present it to each leader, which thereby learns that its log is an old
 * copy (rule 28). All zero for none. */
#ifndef TG_COMMON_PROTO_LOG_POINT_H
#define TG_COMMON_PROTO_LOG_POINT_H

#include "common/codec/record.h"

#define LOG_POINT_FIELDS(F)                                     \
    F(UINT(uint64_t), cluster)    /* a hash of its UUID */      \
    F(UINT(uint64_t), recoveries) /* runs of --recover-alone */ \
    F(UINT(uint64_t), closed_us)
RECORD_DECLARE(log_point, LOG_POINT_FIELDS);

static inline bool log_point_is_after(const struct log_point *a, const struct log_point *b)
{
    return a->recoveries != b->recoveries ? a->recoveries > b->recoveries
                                          : a->closed_us > b->closed_us;
}

#endif
