/* SPDX-License-Identifier: Apache-2.0 */
/* libraft's allocator (README.md, D6). */
#ifndef TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_MEMORY_H
#define TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_MEMORY_H

/* Makes the process exit when an allocation in libraft fails. Call before using libraft. */
void raft_memory_set(void);

#endif
