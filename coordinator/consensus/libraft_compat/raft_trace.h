/* SPDX-License-Identifier: Apache-2.0 */
/* Detects disk errors that libraft reports only in trace messages (README.md, D3). fatal must
 * terminate the process and may be called from a pool thread. */
#ifndef TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_TRACE_H
#define TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_TRACE_H

#include <raft.h>
#include <stdatomic.h>

struct raft_trace {
    struct raft_tracer tracer; /* for raft_uv_set_tracer */
    void (*fatal)(void *data, const char *reason);
    void *data;
    atomic_bool closing;   /* set by the owner; failed writes are no longer retried */
    atomic_bool truncated; /* the current truncation succeeded */
    atomic_uint snapshot_retries;
};

void raft_trace_init(struct raft_trace *trace, void (*fatal)(void *data, const char *reason),
                     void *data);

#endif
