/* SPDX-License-Identifier: Apache-2.0 */
/* Implements consensus on libraft over any raft_io: libuv in production (raft_node.h), memory in
 * the simulator. Single-threaded. Commands are submitted to libraft only from raft_core_turn.
 *
 *   FOLLOWER ──wins election──▶ ELECTED ──barrier applied──▶ LEADER (accepts commands)
 *      ▲                           │                            │
 *      └─────────────────── leadership lost ────────────────────┘
 */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_CORE_H
#define TG_COORDINATOR_CONSENSUS_RAFT_CORE_H

#include <raft.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/consensus/libraft_compat/raft_guard.h"
#include "coordinator/consensus/proposer.h"
#include "coordinator/consensus/raft_fsm.h"
#include "coordinator/consensus/read_index.h"
#include "coordinator/machine/state/state.h"

struct raft_core_options {
    uint64_t id;
    const char *address; /* advertised Raft address */
    uint32_t window;     /* entries in flight: 1..PROPOSER_WINDOW_MAX */
    unsigned election_timeout_ms;
    unsigned heartbeat_ms;
    unsigned install_snapshot_timeout_ms;
    uint64_t snapshot_bytes;   /* log bytes between snapshots */
    uint32_t snapshot_entries; /* entries between snapshots; 0 for the default */
    struct clock *clock;
    struct consensus_observer observer;
    /* Whether the clock may be used for timestamps. NULL means always. */
    enum consensus_clock (*clock_state)(void *data, struct proposer_time now);
    /* Whether another voter is healthy enough to lead. NULL means all are. */
    bool (*can_lead)(void *data, uint64_t id);
    void (*ask_term)(void *data, uint64_t id, uint64_t round); /* see raft_node_options */
    void (*wake)(void *data); /* schedules raft_core_turn; may be called from within libraft */
    void (*fatal)(void *data, const char *reason); /* must terminate the process */
    void *data;
};

enum {
    CORE_CLOCK_WAIT_MS = 1000, /* how long a new leader waits for peer clock readings */
    /* A standby is promoted only within MEMBERS_LAG_MAX entries of the leader. If catching up takes
     * longer than this, assume it is down, so that it does not block other changes. */
    CORE_CATCH_UP_ROUND_MS = 10000,
    CORE_TRANSFER_PAUSE_MS = 200 /* between attempts to step down */
};

enum raft_core_role { CORE_FOLLOWER = 0, CORE_ELECTED, CORE_LEADER };

struct raft_core_entry {
    struct raft_apply apply; /* owned by libraft until its callback runs */
    struct raft_core *core;
    struct proposer_batch *batch; /* NULL once the outcome has been reported */
    bool busy;
};

struct raft_core {
    struct consensus consensus; /* must be first */
    struct raft_core_options options;
    struct raft raft;
    struct raft_fsm_shell shell;
    struct state state;
    struct proposer proposer;
    struct read_index reads;
    struct metric *commit_duration;
    enum raft_core_role role;
    uint64_t lead_term; /* the last in which this node, as leader, tried to append a barrier */
    bool reported_leader;
    bool attached; /* raft_init succeeded */
    bool closed;   /* raft_close was called */
    bool failed;   /* fatal was called */
    struct raft_barrier barrier;
    bool barrier_busy;
    bool barrier_applied;        /* CORE_ELECTED: the barrier has been applied */
    uint64_t elected_us;         /* monotonic time of entering CORE_ELECTED */
    uint64_t step_down_after_us; /* monotonic; earliest next attempt to step down */
    struct raft_core_entry entries[PROPOSER_WINDOW_MAX];
    struct raft_guard guard; /* raft.data points to it */
    /* libraft may access these after their callbacks, so they live as long as the core. */
    struct raft_change change;
    struct raft_transfer transfer;
    bool transferring;
    void (*transfer_done)(void *data, int err);
    void *transfer_data;
    uint64_t times_led;
};

/* The core must not be moved afterwards. */
void raft_core_init(struct raft_core *core, const struct raft_core_options *options);
/* Initializes libraft on a ready backend. On failure nothing is attached. */
int raft_core_attach(struct raft_core *core, struct raft_io *io, struct tg_errmsg *msg);
/* Loads the log and starts Raft. Call raft_core_shutdown even if this fails. */
int raft_core_start(struct raft_core *core, struct tg_errmsg *msg);
void raft_core_turn(struct raft_core *core);
/* Monotonic time at which a waiting barrier needs a turn, or 0. */
uint64_t raft_core_due_us(const struct raft_core *core);
/* Closes libraft; must not be called from one of its callbacks. Pending requests fail with
 * TG_UNKNOWN_OUTCOME or TG_NOT_LEADER before this returns. closed is called once io and the core
 * may be freed. */
void raft_core_shutdown(struct raft_core *core, raft_close_cb closed);
/* Frees resources. Call after the closed callback, or if the core was never attached. */
void raft_core_close(struct raft_core *core);
void raft_core_set_disk(struct raft_core *core, enum proposer_disk disk);
/* Age of the oldest entry in flight, or 0 if there is none. */
uint64_t raft_core_oldest_in_flight_us(const struct raft_core *core);

/* Transfers leadership to a voter, or to the best candidate if id is 0. Errors: TG_NOT_LEADER,
 * TG_BUSY, TG_NOT_FOUND. On success, done (optional) is called later with 0 if another server
 * leads, or TG_UNREACHABLE if none took over within an election timeout. */
int raft_core_transfer(struct raft_core *core, uint64_t id, void (*done)(void *data, int err),
                       void *data);

/* Tries to transfer leadership and logs the reason. Rate-limited, so call it for as long as the
 * condition lasts. */
void raft_core_step_down(struct raft_core *core, const char *reason);

/* The membership part of consensus_ops (raft_members.c). */
void raft_members_servers(const struct consensus *consensus, struct consensus_servers *servers);
int raft_members_step(struct consensus *consensus, enum consensus_step step, uint64_t id,
                      const char *address);
int raft_members_transfer(struct consensus *consensus, uint64_t id);

static inline struct raft_core *raft_core_of(const struct raft *raft)
{
    return (struct raft_core *)((char *)raft->data - offsetof(struct raft_core, guard));
}

#endif
