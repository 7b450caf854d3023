/* SPDX-License-Identifier: Apache-2.0 */
/* Detects disk errors from libraft's trace messages. */
#include "coordinator/consensus/libraft_compat/raft_trace.h"

#include <stdbool.h>
#include <string.h>

#include "common/base/log.h"

static bool has_prefix(const struct raft_tracer_info *event, const char *prefix)
{
    return strncmp(event->diagnostic.message, prefix, strlen(prefix)) == 0;
}

static void on_snapshot_failed(struct raft_trace *trace)
{
    unsigned count = atomic_fetch_add(&trace->snapshot_retries, 1) + 1;
    if ((count & (count - 1)) == 0)
        log_warn("raft", "could not write snapshot; retrying failures=%u", count);
}

static void on_trace(struct raft_tracer *tracer, int type, const void *info)
{
    const struct raft_tracer_info *event = info;
    struct raft_trace *trace = tracer->impl;
    if (type != RAFT_TRACER_DIAGNOSTIC)
        return;
    if (has_prefix(event, "retry failed write") && !atomic_load(&trace->closing))
        trace->fatal(trace->data, "Raft disk failure: could not write log segment");
    else if (has_prefix(event, "truncate segment "))
        trace->fatal(trace->data, "Raft disk failure: could not finalize log segment");
    else if (has_prefix(event, "uv truncate work cb ok"))
        atomic_store(&trace->truncated, true);
    else if (has_prefix(event, "uv truncate after work cb") &&
             !atomic_exchange(&trace->truncated, false))
        trace->fatal(trace->data, "Raft disk failure: could not truncate log");
    else if (has_prefix(event, "retry snapshot write"))
        on_snapshot_failed(trace);
}

void raft_trace_init(struct raft_trace *trace, void (*fatal)(void *data, const char *reason),
                     void *data)
{
    memset(trace, 0, sizeof *trace);
    trace->tracer = (struct raft_tracer){.impl = trace, .version = 2, .emit = on_trace};
    trace->fatal = fatal;
    trace->data = data;
}
