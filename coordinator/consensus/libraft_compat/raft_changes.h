/* SPDX-License-Identifier: Apache-2.0 */
/* Works around libraft's tracking of configuration changes (README.md, C1 to C5). */
#ifndef TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_CHANGES_H
#define TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_CHANGES_H

#include <raft.h>
#include <stdbool.h>

/* Takes ownership of an AppendEntries message and passes it to recv, split so that a configuration
 * entry is always first. leader_commit must not exceed the message's last index. */
void raft_changes_recv(struct raft_io *io, struct raft_message *message, raft_io_recv_cb recv);

/* Call after loading the log. Marks a change as committed if the snapshot covers it. */
void raft_changes_start(struct raft *raft);

/* True if libraft's committed configuration is the one in effect at last_applied. It is updated one
 * event late, and a snapshot can be taken in between. */
bool raft_changes_up_to_date(const struct raft *raft);

/* The latest configuration, committed or not. Valid until the next libraft event. */
const struct raft_configuration *raft_changes_configuration(const struct raft *raft);
/* True while a change is catching up or uncommitted. No other may start until then. */
bool raft_changes_pending(const struct raft *raft);
/* Replacements for raft_add and raft_assign. No change may be pending. */
int raft_changes_add(struct raft *raft, struct raft_change *request, raft_id id,
                     const char *address, raft_change_cb cb);
int raft_changes_assign(struct raft *raft, struct raft_change *request, raft_id id, int role,
                        raft_change_cb cb);

#endif
