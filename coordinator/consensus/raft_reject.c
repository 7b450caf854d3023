/* SPDX-License-Identifier: Apache-2.0 */
/* Describes and replays the entries of a stored log. */
#include "coordinator/consensus/raft_reject.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "coordinator/consensus/raft_fsm.h"
#include "coordinator/machine/apply/batch.h"

enum { REPLAY_ENTRY_SECONDS_MAX = 60 /* an entry that takes longer counts as failed */ };

/* Returns NULL unless the log has a batch of commands at the index. */
static const struct raft_entry *batch_at(const struct raft_stored_log *log, uint64_t index)
{
    if (index < log->first_index || index - log->first_index >= log->count)
        return NULL;
    const struct raft_entry *entry = &log->entries[index - log->first_index];
    return entry->type == RAFT_COMMAND ? entry : NULL;
}

static struct slice bytes_of(const struct raft_entry *entry)
{
    return slice_of(entry->buf.base, entry->buf.len);
}

static int read_header(const struct raft_entry *entry, struct cursor *cursor,
                       struct batch_header *header)
{
    *header = (struct batch_header){0};
    cursor_init(cursor, entry->buf.base, entry->buf.len);
    return batch_decode_header(cursor, header);
}

int raft_reject_show(const struct raft_stored_log *log, uint64_t index, struct rejected_entry *mark,
                     struct buf *out, struct tg_errmsg *msg)
{
    const struct raft_entry *entry = batch_at(log, index);
    struct batch_header header;
    struct cursor cursor;

    if (entry == NULL)
        return tg_fail(msg, TG_NOT_FOUND,
                       "this log has no commands at index %" PRIu64 "; it holds entries %" PRIu64
                       " to %" PRIu64,
                       index, log->first_index, log->first_index + log->count - 1);
    *mark = rejected_entry_of(index, bytes_of(entry));
    buf_printf(out, "entry %" PRIu64 ": term %" PRIu64 ", %zu bytes\n", index,
               (uint64_t)entry->term, entry->buf.len);
    if (read_header(entry, &cursor, &header) != 0)
        buf_printf(out, "  its header does not decode: %s\n", tg_strerror(cursor.err));
    for (uint32_t i = 0; i < header.count && cursor.err == 0; i++) {
        struct command command;
        struct tg_errmsg reason;
        int err = command_read(&cursor, &command, &reason);

        buf_printf(out, "  command %u of %u: ", i + 1, header.count);
        command_print(&command, out);
        if (err != 0)
            buf_printf(out, "\n    does not decode: %s", reason.text);
        buf_append_u8(out, '\n');
        command_close(&command);
    }
    return 0;
}

/* ---- Evidence that an entry was applied ---- */

/* A leader has at most a window of entries in flight, and applies all of earlier terms before its
 * first. Returns the index of an entry that it could not have proposed before applying this one, or 0. */
static uint64_t find_successor(const struct raft_stored_log *log, uint64_t index)
{
    const raft_term term = batch_at(log, index)->term;
    uint32_t later = 0;

    for (uint64_t at = index + 1; at < log->first_index + log->count; at++) {
        const struct raft_entry *entry = batch_at(log, at);
        struct batch_header header;
        struct cursor cursor;

        if (entry == NULL || read_header(entry, &cursor, &header) != 0 ||
            header.timestamp_us == BATCH_TIMESTAMP_NEXT) /* written by --recover-alone */
            continue;
        if (entry->term > term || ++later >= log->window)
            return at;
    }
    return 0;
}

/* Shared with the child, so that it survives a crash. */
struct replay {
    uint64_t index; /* of the entry being applied; 0 while the snapshot is restored */
    bool finished;
    int err;
    struct tg_errmsg msg;
};

static void run_replay(const struct raft_stored_log *log, const struct rejected_entries *marks,
                       uint64_t until, struct replay *replay)
{
    struct state state;
    uint64_t applied = 0;
    uint32_t count;

    state_init(&state);
    if (log->snapshot_index != 0)
        replay->err = raft_fsm_decode_snapshot(log->snapshot, &state, &applied, &replay->msg);
    while (replay->err == 0 && applied < until) {
        const struct raft_entry *entry = batch_at(log, ++applied);

        replay->index = applied;
        alarm(REPLAY_ENTRY_SECONDS_MAX);
        if (entry != NULL && !rejected_entries_match(marks, applied, bytes_of(entry)))
            replay->err = batch_apply(&state, bytes_of(entry), NULL, 0, &count, &replay->msg);
    }
    replay->finished = true;
}

static int replay_in_child(const struct raft_stored_log *log, const struct rejected_entries *marks,
                           uint64_t until, struct replay *replay, struct tg_errmsg *msg)
{
    const int flags = MAP_SHARED | MAP_ANONYMOUS;
    /* cppcheck-suppress invalidFunctionArg ; an anonymous mapping has no descriptor */
    struct replay *shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, flags, -1, 0);
    pid_t child = shared != MAP_FAILED ? fork() : -1;
    int status = 0;
    int err = 0;

    if (child == 0) {
        run_replay(log, marks, until, shared);
        _exit(0);
    }
    if (child < 0 || waitpid(child, &status, 0) != child)
        err = tg_fail(msg, TG_IO, "could not replay the log: %s", strerror(errno));
    else
        *replay = *shared;
    if (shared != MAP_FAILED)
        munmap(shared, sizeof *shared);
    if (err != 0 || replay->finished)
        return err;
    replay->err = WIFSIGNALED(status)
                      ? tg_fail(&replay->msg, TG_CORRUPT, "the process dies of signal %d (%s)",
                                WTERMSIG(status), strsignal(WTERMSIG(status)))
                      : tg_fail(&replay->msg, TG_CORRUPT, "the process exits with status %d",
                                WEXITSTATUS(status));
    return 0;
}

static int check_replay(const struct raft_stored_log *log, const struct rejected_entries *marks,
                        uint64_t index, struct tg_errmsg *msg)
{
    struct replay replay = {0};
    int err = replay_in_child(log, marks, index, &replay, msg);

    if (err != 0)
        return err;
    if (replay.err == 0)
        return tg_fail(msg, TG_REFUSED,
                       "it applies without an error here, so a coordinator may have applied it");
    if (replay.index == 0)
        return tg_fail(msg, TG_REFUSED, "the snapshot before it cannot be restored: %s",
                       replay.msg.text);
    if (replay.index != index)
        return tg_fail(msg, TG_REFUSED, "entry %" PRIu64 " fails before it: %s", replay.index,
                       replay.msg.text);
    /* A newer version can apply it. */
    if (replay.err == TG_UNSUPPORTED || replay.err == TG_NOMEM)
        return tg_fail(msg, TG_REFUSED, "%s", replay.msg.text);
    return tg_fail(msg, 0, "applying it fails: %s", replay.msg.text);
}

int raft_reject_check(const struct raft_stored_log *log, const struct rejected_entries *marks,
                      struct rejected_entry mark, struct tg_errmsg *msg)
{
    const struct raft_entry *entry = batch_at(log, mark.index);

    if (rejected_entries_have(marks, mark))
        return tg_fail(msg, 0, "it is already marked");
    if (mark.index <= log->snapshot_index)
        return tg_fail(msg, TG_REFUSED,
                       "this coordinator has applied it, since its snapshot is at index %" PRIu64,
                       log->snapshot_index);
    if (entry == NULL || rejected_entry_of(mark.index, bytes_of(entry)).checksum != mark.checksum)
        return tg_fail(msg, 0, "this coordinator has not received it yet");
    uint64_t successor = find_successor(log, mark.index);
    if (successor != 0)
        return tg_fail(msg, TG_REFUSED,
                       "a leader applied it before proposing entry %" PRIu64
                       "; if the other coordinators run and have a leader, replace this one",
                       successor);
    return check_replay(log, marks, mark.index, msg);
}
