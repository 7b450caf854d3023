/* SPDX-License-Identifier: Apache-2.0 */
/* Works around libraft's tracking of configuration changes (README.md, C1 to C5). */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_CHANGES_H
#define TG_COORDINATOR_CONSENSUS_RAFT_CHANGES_H

#include <raft.h>
#include <stdbool.h>

/* Takes ownership of an AppendEntries message and passes it to recv, split so that a configuration
 * entry is always first. leader_commit must not exceed the message's last index. */
void raft_changes_recv(struct raft_io *io, struct raft_message *message, raft_io_recv_cb recv);

/* Call after loading the log. Marks a change as committed if the snapshot covers it. */
void raft_changes_start(struct raft *raft);

/* True if libraft's committed configuration is the one in effect at last_applied. It is updated one
 * event late, and a snapshot can be taken in between. */
static inline bool raft_changes_known(const struct raft *raft)
{
    return raft->configuration_committed_index <= raft->last_applied &&
           (raft->configuration_uncommitted_index == 0 ||
            raft->configuration_uncommitted_index > raft->last_applied);
}

#endif
