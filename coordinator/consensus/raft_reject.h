/* SPDX-License-Identifier: Apache-2.0 */
/* Decides offline whether a log entry may be marked as rejected (rejected_entries.h).
 *
 * Rejecting an entry that some coordinator has applied would undo acknowledged work. One log cannot
 * prove that none has, but it can show the opposite: by a snapshot that includes the entry, by later
 * commands that a leader proposes only after applying it, or by a replay in which the entry succeeds.
 *
 * The replay runs in a child process, because the entry may crash it. Nothing is written. */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_REJECT_H
#define TG_COORDINATOR_CONSENSUS_RAFT_REJECT_H

#include "coordinator/consensus/raft_recover.h"
#include "coordinator/consensus/rejected_entries.h"

/* Appends a description of the entry and its commands for an operator, and sets its mark. Returns 0,
 * or TG_NOT_FOUND if the log has no batch of commands at that index. */
int raft_reject_show(const struct raft_stored_log *log, uint64_t index, struct rejected_entry *mark,
                     struct buf *out, struct tg_errmsg *msg);

/* Returns 0 if the mark may be added to `marks`, and says in msg how the entry fails here. A log that
 * has yet to receive the entry may take its mark. Errors: TG_REFUSED, TG_IO. */
int raft_reject_check(const struct raft_stored_log *log, const struct rejected_entries *marks,
                      struct rejected_entry mark, struct tg_errmsg *msg);

#endif
