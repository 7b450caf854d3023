/* SPDX-License-Identifier: Apache-2.0 */
/* The timing of readiness and of the drain. */
#include "common/base/readiness.h"

#include <stdio.h>
#include <sys/param.h>

void readiness_record(struct readiness *readiness, const char *reason, uint64_t now_ms)
{
    tg_fail(&readiness->reason, 0, "%s", reason);
    readiness->checked_ms = now_ms;
    if (reason[0] != '\0')
        return;
    readiness->was_ready = true;
    readiness->passed_ms = now_ms;
}

const char *readiness_reason(const struct readiness *readiness, const char *unchecked,
                             uint64_t now_ms)
{
    if (readiness->was_ready && now_ms - readiness->passed_ms <= readiness->grace_ms)
        return NULL;
    const bool is_recent = now_ms - readiness->checked_ms <= readiness->grace_ms;
    return is_recent && readiness->reason.text[0] != '\0' ? readiness->reason.text : unchecked;
}

enum drain_step drain_decide(const struct drain *drain, uint64_t now_ms)
{
    const uint64_t accepts_until_ms = drain->began_ms + MIN(drain->period_ms, DRAIN_ACCEPT_MS);
    const uint64_t last_ms = MAX(drain->began_ms, MIN(drain->used_ms, accepts_until_ms));
    const bool is_quiet = drain->used_ms == 0 || now_ms - drain->used_ms >= DRAIN_QUIET_MS;

    if (drain->period_ms == 0 || ((is_quiet || drain->is_alone) && !drain->is_busy))
        return DRAIN_DONE;
    if (now_ms >= last_ms + drain->period_ms)
        return drain->is_busy ? DRAIN_EXPIRED : DRAIN_DONE;
    return !is_quiet && now_ms >= accepts_until_ms ? DRAIN_REFUSE : DRAIN_SERVE;
}
