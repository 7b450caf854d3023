/* SPDX-License-Identifier: Apache-2.0 */
/* Detects wall-clock jumps by comparison with the monotonic clock. This only alerts operators;
 * correctness does not depend on it (docs/internals/transactions.md, rule 9: timeouts use elapsed
 * time; rule 14: timestamps strictly increase). */
#ifndef TG_COMMON_BASE_CLOCK_WATCH_H
#define TG_COMMON_BASE_CLOCK_WATCH_H

#include <stdbool.h>
#include <stdint.h>

enum { CLOCK_WATCH_JUMP_US = 500 * 1000 /* smaller changes may be NTP slewing */ };

struct clock_watch {
    bool known;
    int64_t offset_us; /* wall minus monotonic time at the last sample */
    uint64_t jumps;
};

/* Returns the size of the jump since the last sample in microseconds (negative: backwards), or 0 if
 * there was none. Call it about once a second. */
int64_t clock_watch_sample(struct clock_watch *watch, uint64_t wall_us, uint64_t monotonic_us);

#endif
