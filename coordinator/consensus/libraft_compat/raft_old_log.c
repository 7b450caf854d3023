/* SPDX-License-Identifier: Apache-2.0 */
/* Inspects Raft messages for signs of a log that went backward. */
#include "coordinator/consensus/libraft_compat/raft_old_log.h"

#include <sys/param.h>

#include "common/base/log.h"

/* Mirrors the private struct of libraft, which raft.h only declares. */
struct raft_progress {
    unsigned short state;
    unsigned short unused[3];
    raft_index next_index, match_index;
    uint64_t unused_too[4];
};
enum { PROGRESS_PROBE = 0, PROGRESS_SNAPSHOT = 2 };

/* B1: the follower stops counting for what it has lost, and is probed as by a new leader. A delayed
 * rejection looks the same, and costs one probe. */
static void recv_result(struct raft *raft, raft_id from,
                        const struct raft_append_entries_result *result)
{
    if (raft->state != RAFT_LEADER || result->term != raft->current_term || result->rejected == 0)
        return;
    for (unsigned i = 0; i < raft->configuration.n; i++) {
        struct raft_progress *progress = &raft->leader_state.progress[i];

        if (raft->configuration.servers[i].id != from || result->rejected < progress->match_index ||
            result->last_log_index >= progress->match_index)
            continue;
        log_warn("raft", "follower lost entries id=%llu acknowledged=%llu has=%llu hint=%s", from,
                 progress->match_index, result->last_log_index,
                 "\"was it started from an old copy of its directory? they are sent again\"");
        progress->match_index = 0;
        if (progress->state != PROGRESS_SNAPSHOT) {
            progress->state = PROGRESS_PROBE;
            progress->next_index = result->rejected + 1;
        }
    }
}

/* B2: a candidate that cannot rightly win is made to look as if its log were empty, so that it is refused
 * in the usual way. A term that has a leader needs no more votes, and this server may have forgotten
 * its own. */
static void screen_candidate(const struct raft_old_log *old_log, struct raft_request_vote *args)
{
    if (args->term <= old_log->leader_term || args->last_log_index < old_log->commit_index ||
        args->last_log_term < old_log->commit_term)
        args->last_log_index = args->last_log_term = 0;
}

/* B3: whether the leader's entry at `index` differs from one that is committed here. The commit index is
 * not stored, but an entry was committed if enough others of its term follow it. */
static bool contradicts(const struct raft_old_log *old_log, const struct raft_trail *trail,
                        raft_index index, raft_term term)
{
    raft_index first = trail->offset + 1, committed = trail->snapshot.index;
    raft_term local = 0;

    if (index <= trail->snapshot.index && term > trail->snapshot.term)
        return true;
    for (unsigned i = trail->front; i != trail->back; i = (i + 1) % trail->size) {
        const raft_index last = trail->records[i].index;

        if (first <= index && index <= last)
            local = trail->records[i].term;
        if (last >= first + old_log->uncommitted_max)
            committed = MAX(committed, last - old_log->uncommitted_max);
        first = last + 1;
    }
    return local != 0 && local != term && index <= committed;
}

static bool recv_entries(struct raft_old_log *old_log, const struct raft *raft,
                         const struct raft_append_entries *args)
{
    if (args->term < raft->current_term)
        return true;
    old_log->leader_term = args->term;
    old_log->commit_index = MAX(old_log->commit_index, args->leader_commit);
    if (args->prev_log_index <= args->leader_commit)
        old_log->commit_term = MAX(old_log->commit_term, args->prev_log_term);
    for (unsigned i = 0; i <= args->n_entries && old_log->uncommitted_max != 0; i++)
        if (contradicts(old_log, &raft->trail, args->prev_log_index + i,
                        i == 0 ? args->prev_log_term : args->entries[i - 1].term))
            return false;
    return true;
}

bool raft_old_log_recv(struct raft_old_log *old_log, struct raft *raft,
                       struct raft_message *message)
{
    if (message->type == RAFT_APPEND_ENTRIES)
        return recv_entries(old_log, raft, &message->append_entries);
    if (message->type == RAFT_APPEND_ENTRIES_RESULT)
        recv_result(raft, message->server_id, &message->append_entries_result);
    else if (message->type == RAFT_REQUEST_VOTE)
        screen_candidate(old_log, &message->request_vote);
    return true;
}

void raft_old_log_send(const struct raft_old_log *old_log, struct raft_message *message)
{
    if (message->type == RAFT_REQUEST_VOTE)
        screen_candidate(old_log, &message->request_vote);
    else if (message->type == RAFT_APPEND_ENTRIES && old_log->withholds_entries)
        message->append_entries.n_entries = 0; /* B4 */
}
