/* SPDX-License-Identifier: Apache-2.0 */
/* Wall-clock jump detection. */
#include "common/base/clock_watch.h"

int64_t clock_watch_sample(struct clock_watch *watch, uint64_t wall_us, uint64_t monotonic_us)
{
    /* Neither value reaches 2^63 for about 290,000 years. */
    int64_t offset = (int64_t)wall_us - (int64_t)monotonic_us;
    int64_t delta = offset - watch->offset_us;
    bool jumped = watch->known && (delta >= CLOCK_WATCH_JUMP_US || delta <= -CLOCK_WATCH_JUMP_US);

    watch->known = true;
    watch->offset_us = offset;
    watch->jumps += jumped;
    return jumped ? delta : 0;
}
