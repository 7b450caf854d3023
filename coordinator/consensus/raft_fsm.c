/* SPDX-License-Identifier: Apache-2.0 */
/* Applies log entries to the state; takes and restores snapshots. */
#include "coordinator/consensus/raft_fsm.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/crash.h"
#include "common/base/endian.h"
#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "common/base/log_line.h"
#include "common/base/loop_progress.h"
#include "common/base/whole_file.h"
#include "coordinator/consensus/libraft_compat/raft_guard.h"
#include "coordinator/machine/apply/batch.h"
#include "coordinator/machine/snapshot/snapshot.h"

enum {
    SNAPSHOT_MAGIC = 0x4e534754,            /* "TGSN" */
    SNAPSHOT_SMALL_BYTES = 4 * 1024 * 1024, /* cheap enough to write at any interval */
    ENTRY_OVERHEAD_BYTES = 256, /* allowance for what libraft keeps in memory per entry */
    SNAPSHOT_HEADER_BYTES = 24,
    SNAPSHOT_FOOTER_BYTES = 8,
    SNAPSHOT_NEVER = INT_MAX /* an entry threshold that is never reached */
};

/* ---- snapshot encoding ---- */

int raft_fsm_encode_snapshot(const struct state *state, uint64_t index, struct buf *out)
{
    TG_CHECK(out->len == 0);
    buf_append_u32le(out, SNAPSHOT_MAGIC);
    buf_append_u32le(out, RAFT_FSM_SNAPSHOT_FORMAT);
    buf_append_u64le(out, index);
    buf_append_u64le(out, 0);
    state_encode(state, out);
    if (out->err != 0)
        return out->err;
    if (out->len > RAFT_FSM_SNAPSHOT_BYTES_MAX)
        return TG_TOO_LARGE;
    store_u64le(out->data + 16, out->len - SNAPSHOT_HEADER_BYTES);
    buf_append_u64le(out, checksum64(out->data, out->len));
    return out->err;
}

bool raft_fsm_fork_snapshot(const struct state *state, uint64_t index, struct snapshot_child *child)
{
    return snapshot_child_is_needed(state) &&
           snapshot_child_start(child, raft_fsm_encode_snapshot, state, index);
}

void raft_fsm_join_snapshot(struct snapshot_child *child, struct raft_buffer *out)
{
    struct buf bytes = BUF_INIT;

    if (child->pid == 0)
        return;
    if (out == NULL)
        close(child->fd);
    else if (whole_file_read(child->fd, 2u * RAFT_FSM_SNAPSHOT_BYTES_MAX, &bytes) == 0)
        out->base = buf_take(&bytes, &out->len);
    buf_close(&bytes);
    int status = 0;
    if (TEMP_FAILURE_RETRY(waitpid(child->pid, &status, 0)) > 0 && status != 0)
        log_error("raft",
                  "the process that encodes the snapshot failed; check free memory status=%d",
                  status);
    child->pid = 0;
}

static int raft_fsm_check_snapshot(struct slice bytes, struct slice *body, uint64_t *index,
                                   struct tg_errmsg *msg)
{
    if (bytes.len < SNAPSHOT_HEADER_BYTES + SNAPSHOT_FOOTER_BYTES)
        return tg_fail(msg, TG_CORRUPT, "snapshot is too short (%zu bytes)", bytes.len);
    if (load_u32le(bytes.data) != SNAPSHOT_MAGIC)
        return tg_fail(msg, TG_CORRUPT, "invalid magic number in snapshot");
    uint32_t format = load_u32le(bytes.data + 4);
    if (format != RAFT_FSM_SNAPSHOT_FORMAT)
        return tg_fail(msg, TG_UNSUPPORTED, "unknown snapshot format %u", format);
    uint64_t length = load_u64le(bytes.data + 16);
    size_t available = bytes.len - SNAPSHOT_HEADER_BYTES - SNAPSHOT_FOOTER_BYTES;
    /* The backend may include trailing padding. */
    if (length > available)
        return tg_fail(msg, TG_CORRUPT, "snapshot is truncated: %lu of %lu bytes",
                       (unsigned long)available, (unsigned long)length);
    size_t checksummed = SNAPSHOT_HEADER_BYTES + (size_t)length;
    if (load_u64le(bytes.data + checksummed) != checksum64(bytes.data, checksummed))
        return tg_fail(msg, TG_CORRUPT, "snapshot checksum mismatch");
    *index = load_u64le(bytes.data + 8);
    *body = slice_of(bytes.data + SNAPSHOT_HEADER_BYTES, (size_t)length);
    return 0;
}

int raft_fsm_check_format(struct slice prefix, uint32_t *level, struct tg_errmsg *msg)
{
    if (prefix.len < SNAPSHOT_HEADER_BYTES || load_u32le(prefix.data) != SNAPSHOT_MAGIC)
        return 0;
    return state_check_format(
        slice_of(prefix.data + SNAPSHOT_HEADER_BYTES, prefix.len - SNAPSHOT_HEADER_BYTES), level,
        msg);
}

int raft_fsm_decode_snapshot(struct slice bytes, struct state *state, uint64_t *index,
                             struct tg_errmsg *msg)
{
    struct slice body;
    int err = raft_fsm_check_snapshot(bytes, &body, index, msg);
    if (err != 0)
        return err;
    struct state fresh;
    state_init(&fresh);
    err = state_decode(&fresh, body, msg);
    if (err == 0 && state_is_formed(&fresh))
        err = state_check_replay_level(fresh.feature_level, msg);
    if (err != 0) {
        state_close(&fresh);
        return err;
    }
    state_close(state);
    *state = fresh;
    return 0;
}

int raft_fsm_try_snapshot(struct slice bytes, struct tg_errmsg *msg)
{
    struct state state;
    struct slice body;
    uint64_t index;
    int err = raft_fsm_check_snapshot(bytes, &body, &index, msg);
    if (err != 0)
        return err;
    state_init(&state);
    err = state_decode_stripped(&state, body, msg);
    state_close(&state);
    return err;
}

/* ---- entries that cannot be applied ---- */

#define SHOW_ENTRY_HINT                                                                       \
    "if this repeats, see \"A log entry stops the coordinators\" in docs/operate/runbook.md " \
    "and run tidegate-coordinator --show-entry %lu"

static _Thread_local volatile uint64_t applying_index; /* 0 between entries */

static void raft_fsm_on_crash(const struct crash *crash)
{
    unsigned long index = (unsigned long)applying_index;

    (void)crash;
    if (index != 0)
        log_line_error("raft", "crashed while applying log index %lu; " SHOW_ENTRY_HINT, index,
                       index);
}

void raft_fsm_report_crashes(void)
{
    crash_add_check(raft_fsm_on_crash);
}

/* ---- libraft callbacks ---- */

static void raft_fsm_fail(struct raft_fsm_shell *shell, const char *reason)
{
    shell->broken = true;
    shell->fatal(shell->data, reason);
}

static void raft_fsm_note_replay_level(struct raft_fsm_shell *shell)
{
    shell->replay_level = state_is_formed(shell->state) ? shell->state->feature_level : 0;
}

/* Whether a restart would replay entries of an earlier feature level. The next release cannot do
 * that, so a snapshot is due. After a crash, the replay raises the level and makes it due again. */
static bool raft_fsm_level_has_risen(const struct raft_fsm_shell *shell)
{
    return shell->replay_level != 0 && shell->replay_level < shell->state->feature_level;
}

/* libraft's threshold counts only entries. To snapshot by size too, set it to 1 when a snapshot is
 * due. */
static void raft_fsm_arm_snapshot(struct raft_fsm_shell *shell, uint64_t index)
{
    bool due = shell->bytes_since_snapshot >= shell->snapshot_bytes ||
               index - shell->snapshot_index >= shell->snapshot_entries;
    /* Also wait until the log has grown by the size of the last snapshot. This keeps the cost per
     * entry constant as the state grows (D. Ongaro, "Consensus: Bridging Theory and Practice",
     * section 5.1.2). */
    uint64_t logged =
        shell->bytes_since_snapshot + (index - shell->snapshot_index) * ENTRY_OVERHEAD_BYTES;
    if (shell->snapshot_size > SNAPSHOT_SMALL_BYTES && logged < shell->snapshot_size)
        due = false;
    if (raft_fsm_level_has_risen(shell))
        due = true;
    raft_set_snapshot_threshold(shell->raft, due ? 1 : SNAPSHOT_NEVER);
}

static void raft_fsm_begin_interval(struct raft_fsm_shell *shell, uint64_t index)
{
    shell->bytes_since_snapshot = 0;
    shell->snapshot_index = index;
    raft_fsm_note_replay_level(shell);
    raft_set_snapshot_threshold(shell->raft, SNAPSHOT_NEVER);
}

static void raft_fsm_blocks(const struct raft_fsm_shell *shell, const char *reason)
{
    if (shell->blocks != NULL && shell->started)
        shell->blocks(shell->data, reason);
}

/* libraft applies all committed entries at once. The end is reported early, because the last few
 * may be barriers, which do not come here. */
static void raft_fsm_watch_replay(struct raft_fsm_shell *shell, uint64_t index)
{
    enum { LONG_ENTRIES = 10000, LAST_ENTRIES = 1000 };
    const uint64_t ahead = shell->is_replaying ? LAST_ENTRIES : LONG_ENTRIES;
    const bool is_replaying = raft_commit_index(shell->raft) >= index + ahead;

    if (is_replaying != shell->is_replaying)
        raft_fsm_blocks(shell, is_replaying ? "it is replaying its Raft log" : NULL);
    shell->is_replaying = is_replaying;
}

static int raft_fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
    struct raft_fsm_shell *shell = fsm->data;
    *result = NULL;
    if (shell->broken)
        return 0;
    /* libraft advances last_applied after this call. */
    uint64_t index = raft_last_applied(shell->raft) + 1;
    uint32_t results_max = 0;
    uint32_t count = 0;
    struct apply_result *results = shell->results(shell->data, index, &results_max);
    struct tg_errmsg msg = {0};
    struct slice entry = slice_of(buf->base, buf->len);
    const struct activity applying = {.kind = ACTIVITY_APPLY, .log_index = index};
    const uint64_t hash_request = shell->state->hash_request.seq;
    int err = 0;
    raft_fsm_watch_replay(shell, index);
    loop_progress_report(); /* a replay applies all entries in one turn */
    applying_index = index;
    if (rejected_entries_match(&shell->marks, index, entry))
        log_warn("raft", "skipped rejected entry index=%lu", (unsigned long)index);
    else
        IN_ACTIVITY(applying,
                    err = batch_apply(shell->state, entry, results, results_max, &count, &msg));
    if (err == 0 && shell->state->hash_request.seq != hash_request)
        state_hasher_start(&shell->hasher, shell->state, index);
    applying_index = 0;
    if (err != 0) {
        if (err == TG_CORRUPT)
            tg_fail(&msg, err, "%s; " SHOW_ENTRY_HINT, msg.text, (unsigned long)index);
        tg_wrap(&msg, err, "log index %lu", (unsigned long)index);
        raft_fsm_fail(shell, msg.text);
        return 0;
    }
    shell->applied = true;
    shell->bytes_since_snapshot += buf->len;
    if (shell->replay_level == 0)
        raft_fsm_note_replay_level(shell);
    raft_fsm_arm_snapshot(shell, index);
    return 0;
}

static int raft_fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    struct raft_fsm_shell *shell = fsm->data;
    if (shell->broken || !raft_guard_may_snapshot(shell->raft))
        return RAFT_BUSY;
    uint64_t index = raft_last_applied(shell->raft);
    TG_CHECK(index >= shell->snapshot_index);
    uint64_t entries = index - shell->snapshot_index;
    /* libraft keeps two snapshots. Retain enough entries to start from either. */
    uint64_t trailing = 2 * entries;
    if (trailing < RAFT_FSM_TRAILING_MIN)
        trailing = RAFT_FSM_TRAILING_MIN;
    if (trailing > RAFT_FSM_TRAILING_MAX)
        trailing = RAFT_FSM_TRAILING_MAX;
    if (trailing < entries)
        trailing = entries;
    /* Of an earlier level, keep only what a follower may be about to receive. Without the first
     * entry, a new coordinator gets the snapshot. */
    if (raft_fsm_level_has_risen(shell))
        trailing = MIN(RAFT_FSM_TRAILING_MIN, index - 1);
    raft_fsm_begin_interval(shell, index);

    struct buf bytes = BUF_INIT;
    raft_fsm_join_snapshot(&shell->child, NULL); /* of one that libraft has abandoned */
    const bool is_forked =
        shell->may_fork && raft_fsm_fork_snapshot(shell->state, index, &shell->child);
    int err = is_forked ? 0 : raft_fsm_encode_snapshot(shell->state, index, &bytes);
    struct raft_buffer *list = err == 0 ? raft_malloc(sizeof *list) : NULL;
    if (list == NULL) {
        log_error("raft", "could not take snapshot index=%lu bytes=%zu error=%s",
                  (unsigned long)index, bytes.len, tg_err_name(err == 0 ? TG_NOMEM : err));
        buf_close(&bytes);
        return err == TG_TOO_LARGE ? RAFT_TOOBIG : RAFT_NOMEM;
    }
    /* libraft frees this; its allocator is compatible with malloc. */
    list->base = buf_take(&bytes, &list->len);
    *bufs = list;
    shell->snapshot_size = is_forked ? state_bytes(shell->state) : list->len;
    *n_bufs = 1;
    raft_set_snapshot_trailing(shell->raft, (unsigned)trailing);
    shell->snapshots_taken++;
    log_info("raft", "snapshot index=%lu bytes=%zu entries=%lu trailing=%lu forked=%d",
             (unsigned long)index, (size_t)shell->snapshot_size, (unsigned long)entries,
             (unsigned long)trailing, is_forked);
    FAILPOINT("snapshot.mid_write");
    return 0;
}

/* At startup an error fails raft_start. Later libraft would continue with the old state, so it is
 * fatal. Takes ownership of the buffer only on success. */
static int raft_fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
    enum { LONG_BYTES = 8 << 20 };
    struct raft_fsm_shell *shell = fsm->data;
    struct tg_errmsg msg = {0};
    uint64_t index = 0;
    if (buf->len >= LONG_BYTES)
        raft_fsm_blocks(shell, "it is restoring a snapshot");
    int err = raft_fsm_decode_snapshot(slice_of(buf->base, buf->len), shell->state, &index, &msg);
    raft_fsm_blocks(shell, NULL);
    if (err != 0) {
        tg_wrap(&msg, err, "could not restore snapshot");
        if (shell->started)
            raft_fsm_fail(shell, msg.text);
        else
            log_error("raft", "%s", msg.text);
        return RAFT_CORRUPT;
    }
    log_info("raft", "restored index=%lu bytes=%zu", (unsigned long)index, buf->len);
    shell->applied = true;
    state_hasher_reset(&shell->hasher);
    shell->snapshots_restored++;
    shell->snapshot_size = buf->len;
    raft_fsm_begin_interval(shell, index);
    if (shell->started) /* received from the leader, not loaded at startup */
        FAILPOINT("snapshot.installed_before_segment_delete");
    raft_free(buf->base);
    return 0;
}

void raft_fsm_init(struct raft_fsm_shell *shell, struct state *state, uint64_t snapshot_bytes)
{
    memset(shell, 0, sizeof *shell);
    shell->state = state;
    shell->snapshot_bytes = snapshot_bytes;
    shell->snapshot_entries = RAFT_FSM_SNAPSHOT_ENTRIES_MAX;
    shell->fsm.version = 1;
    shell->fsm.data = shell;
    shell->fsm.apply = raft_fsm_apply;
    shell->fsm.snapshot = raft_fsm_snapshot;
    shell->fsm.restore = raft_fsm_restore;
}
