/* SPDX-License-Identifier: Apache-2.0 */
/* Limits the harm of a server that was started from an old copy of its directory (rule 28: an old
 * log is not served), which Raft assumes never to happen. No measure here changes the messages'
 * format, or refuses anything that a correct history needs. Labels such as B1 refer to
 * README.md. */
#ifndef TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_OLD_LOG_H
#define TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_OLD_LOG_H

#include <raft.h>
#include <stdbool.h>

/* Starts zeroed. */
struct raft_old_log {
    /* Set by the owner. */
    unsigned uncommitted_max; /* entries that a leader appends ahead of its commits; 0 for any */
    bool withholds_entries;   /* this leader's log is known to be old */
    /* What leaders have said since startup. */
    raft_term leader_term;
    raft_index commit_index;
    raft_term commit_term; /* of some committed entry */
};

/* Call before libraft gets a message, which may be changed. Returns false if it contradicts entries
 * that are committed here; the server must then stop without delivering it. */
bool raft_old_log_recv(struct raft_old_log *old_log, struct raft *raft,
                       struct raft_message *message);
/* Call with a copy of each message that is about to be sent, which may be changed. */
void raft_old_log_send(const struct raft_old_log *old_log, struct raft_message *message);

#endif
