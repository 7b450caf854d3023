/* SPDX-License-Identifier: Apache-2.0 */
/* libraft's state machine callbacks: apply, snapshot and restore.
 *
 * Snapshot format, little-endian:
 *
 *   offset  bytes
 *        0      4  magic "TGSN"
 *        4      4  format, 1
 *        8      8  log index of the last entry it contains
 *       16      8  n, length of the encoded state
 *       24      n  the state (state_encode)
 *     24+n      8  XXH3 of everything before */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_FSM_H
#define TG_COORDINATOR_CONSENSUS_RAFT_FSM_H

#include <raft.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "coordinator/consensus/rejected_entries.h"
#include "coordinator/consensus/state_hasher.h"
#include "coordinator/machine/state/state.h"

enum {
    RAFT_FSM_SNAPSHOT_FORMAT = 1,
    RAFT_FSM_SNAPSHOT_BYTES_MAX = 1024 * 1024 * 1024, /* libraft cannot read 2 GiB files */
    RAFT_FSM_SNAPSHOT_ENTRIES_MAX = 32 * 1024,        /* entries between snapshots */
    RAFT_FSM_TRAILING_MIN = 64,                       /* entries retained before a snapshot */
    RAFT_FSM_TRAILING_MAX = 2 * RAFT_FSM_SNAPSHOT_ENTRIES_MAX
};

struct raft_fsm_shell {
    struct raft_fsm fsm; /* for raft_init */
    struct state *state;
    struct raft *raft;
    struct rejected_entries marks; /* entries to skip */
    uint64_t snapshot_bytes;       /* log bytes between snapshots */
    uint32_t snapshot_entries;
    uint64_t bytes_since_snapshot;
    uint64_t snapshot_size;  /* bytes of the last one taken or restored */
    uint64_t snapshot_index; /* of the last one taken or restored */
    uint32_t replay_level;   /* feature level of that snapshot, else of CLUSTER_INIT, else 0 */
    bool started;            /* raft_start has returned; libraft now ignores restore errors */
    bool applied;            /* set when the state changes; cleared by the owner */
    uint64_t snapshots_taken, snapshots_restored;
    bool may_fork; /* the owner joins `child` and checks the snapshot before writing it */
    struct snapshot_child child;
    struct state_hasher hasher; /* the owner polls it, and resets it before closing the state */
    /* Returns where to store the results of the entry at index, or NULL if no request waits for
     * it. */
    struct apply_result *(*results)(void *data, uint64_t index, uint32_t *results_max);
    /* Must exit, so that the state cannot diverge from the peers'. Returns only in tests. */
    void (*fatal)(void *data, const char *reason);
    /* Optional. Called with a reason before work that blocks the thread for long, and with NULL
     * after it. */
    void (*blocks)(void *data, const char *reason);
    void *data;
    bool is_replaying; /* between such calls */
    bool broken;       /* fatal was called; nothing more is applied */
};

/* state must be initialized and remains the caller's. The caller then sets raft, hasher.report,
 * results, fatal and data. */
void raft_fsm_init(struct raft_fsm_shell *shell, struct state *state, uint64_t snapshot_bytes);

/* Makes a crash while an entry is applied name that entry on stderr. Call once, early in main(). */
void raft_fsm_report_crashes(void);

/* Encodes a snapshot into out, which must be empty. Errors: TG_NOMEM, TG_TOO_LARGE. */
int raft_fsm_encode_snapshot(const struct state *state, uint64_t index, struct buf *out);
/* Starts a process that does the same. Returns false if the state is small, or that fails. */
bool raft_fsm_fork_snapshot(const struct state *state, uint64_t index,
                            struct snapshot_child *child);
/* Waits for the process, if there is one, on any thread. Unless `out` is NULL, it gets the bytes, which
 * after a failure do not decode. */
void raft_fsm_join_snapshot(struct snapshot_child *child, struct raft_buffer *out);
/* Replaces the state, or leaves it unchanged on error: TG_CORRUPT, TG_NOMEM, or TG_UNSUPPORTED for
 * a format or feature level that this build does not serve. */
int raft_fsm_decode_snapshot(struct slice bytes, struct state *state, uint64_t *index,
                             struct tg_errmsg *msg);

/* Decodes a snapshot and discards the state. Errors as above. May be called from any thread. */
int raft_fsm_try_snapshot(struct slice bytes, struct tg_errmsg *msg);

/* Like state_check_format, for the first bytes of a snapshot file. */
int raft_fsm_check_format(struct slice prefix, uint32_t *level, struct tg_errmsg *msg);

#endif
