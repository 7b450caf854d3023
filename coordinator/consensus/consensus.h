/* SPDX-License-Identifier: Apache-2.0 */
/* The coordinator's interface to consensus: proposing commands, linearizable read barriers,
 * leadership and membership. It hides libraft, so tests can substitute a single-node log. Use it
 * only on the loop thread. */
#ifndef TG_COORDINATOR_CONSENSUS_CONSENSUS_H
#define TG_COORDINATOR_CONSENSUS_CONSENSUS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/sync_watch.h"
#include "common/proto/msg_read.h"
#include "common/proto/msg_status.h"
#include "common/types/ids.h"
#include "coordinator/machine/apply/apply.h"
#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

/* A proposal or barrier. Owned by the caller; must stay valid until done is called. */
struct consensus_request {
    /* Called once, never from within the call that submitted the request. err is:
     * - 0: result holds the command's outcome. It was applied locally, or else refused with
     * TG_INVALID before it reached the log, because it does not decode.
     * - TG_UNKNOWN_OUTCOME: leadership was lost; the next leader may or may not commit it.
     * - Anything else: definitely not in the log. TG_NOT_LEADER, TG_BUSY (queue full),
     * TG_NOSPACE (rule 19: new work needs disk space), TG_TOO_LARGE, TG_UNSUPPORTED, TG_NOMEM. */
    void (*done)(struct consensus_request *request, int err, const struct apply_result *result);
    void *data;
    struct consensus_request *next; /* this and the following fields are private */
    uint32_t encoded_bytes;
    uint32_t timestamps; /* that the command may consume */
    uint64_t work;       /* see state_estimate_work */
    int err;
    struct apply_result *refusal;
    bool changes_past_reads;
    uint64_t min_timestamp_us;
    uint64_t due_us;
};

/* A server in the Raft configuration. */
enum consensus_role { CONSENSUS_SPARE = 1, CONSENSUS_STANDBY = 2, CONSENSUS_VOTER = 3 };
struct consensus_server {
    uint64_t id;
    enum consensus_role role;
    uint64_t match_index; /* last index replicated to it; 0 except on the leader */
};
struct consensus_servers {
    uint32_t count;
    bool changing;       /* a configuration change is in progress */
    uint64_t last_index; /* of the local log */
    struct consensus_server list[COORDINATORS_MAX];
};
/* Single-server configuration changes. */
enum consensus_step {
    CONSENSUS_STEP_ADD = 1, /* as a spare, which receives no entries */
    CONSENSUS_STEP_STANDBY, /* receives entries but does not vote */
    CONSENSUS_STEP_VOTER,
    CONSENSUS_STEP_REMOVE
};

/* The local wall clock compared with the peers' (docs/internals/transactions.md, rule 14:
 * timestamps strictly increase). */
enum consensus_clock {
    CONSENSUS_CLOCK_OK = 0,
    CONSENSUS_CLOCK_UNKNOWN, /* no peer has reported its time yet */
    CONSENSUS_CLOCK_WRONG    /* must not assign timestamps or lead */
};

/* Whether the log has all that participants have seen committed; see daemon/log_check.h. */
enum consensus_log { LOG_CURRENT = 0, LOG_UNCHECKED, LOG_OLD };

struct consensus {
    const struct consensus_ops *ops;
    enum consensus_log log_check; /* set by the core; a follower has its leader's LOG_OLD */
    struct tg_errmsg no_space;    /* names the coordinators that lack disk space; "" if none does */
    struct sync_watch syncs;      /* of the local log */
    struct state_report state_report; /* the last hash of the local state */
    /* Set by the core: the other coordinators whose state differs from that of a majority. */
    uint64_t outvoted[COORDINATORS_MAX];
    uint32_t outvoted_count;
};

/* Whether the coordinator is in `outvoted`, and so must not be given the leadership. */
static inline bool consensus_is_outvoted(const struct consensus *consensus, uint64_t id)
{
    for (uint32_t i = 0; i < consensus->outvoted_count; i++)
        if (consensus->outvoted[i] == id)
            return true;
    return false;
}

/* The message for the error of a consensus_request. */
static inline const char *consensus_strerror(const struct consensus *consensus, int err)
{
    return err == TG_NOSPACE && consensus->no_space.text[0] != '\0' ? consensus->no_space.text
                                                                    : tg_strerror(err);
}

struct consensus_ops {
    /* Encodes the command immediately, so the caller may free it, and queues it for the next batch.
     * Batches are flushed at the end of each loop iteration (group commit). */
    void (*propose)(struct consensus *consensus, const struct command *command,
                    struct consensus_request *request);
    /* Succeeds once an entry that was appended after the call is applied, which confirms leadership and
     * advances the closed timestamp and the elapsed time. If min_timestamp_us is not 0, the entry has at
     * least that timestamp. Concurrent barriers share it. result is NULL. */
    void (*barrier)(struct consensus *consensus, uint64_t min_timestamp_us,
                    struct consensus_request *request);
    /* Succeeds once this node has confirmed its leadership after the call and applied everything
     * committed before it. Normally writes nothing (read_index.h), so time does not advance in the state
     * and proposals in flight are not waited for. result is NULL. */
    void (*read_barrier)(struct consensus *consensus, struct consensus_request *request);
    /* The response to raft_node_options.ask_term; term is 0 if the server gave none. */
    void (*report_term)(struct consensus *consensus, uint64_t id, uint64_t round, uint64_t term);
    /* Delays the commands that change past reads for the returned lease. Grants none while one is
     * pending, or on a follower. */
    struct read_lease (*grant_read_lease)(struct consensus *consensus);
    /* True if this node is the leader and has applied an entry of its current term. */
    bool (*is_leader)(const struct consensus *consensus);
    /* Id of the last known leader, or 0. */
    uint64_t (*leader)(const struct consensus *consensus);
    uint64_t (*term)(const struct consensus *consensus);
    uint64_t (*applied_index)(const struct consensus *consensus);
    const struct state *(*state)(const struct consensus *consensus);
    /* The later of the wall clock and the last assigned timestamp. */
    uint64_t (*now_us)(const struct consensus *consensus);
    /* The state's elapsed_ms plus the time since the last batch, on the leader's monotonic
     * clock. */
    uint64_t (*elapsed_ms)(const struct consensus *consensus);
    /* The current Raft configuration, including an uncommitted change. */
    void (*servers)(const struct consensus *consensus, struct consensus_servers *servers);
    /* Starts a configuration change; poll servers() for progress. address is the Raft address, used
     * by ADD. Errors: TG_NOT_LEADER, TG_BUSY (change or transfer in progress), TG_EXISTS,
     * TG_NOT_FOUND, TG_INVALID (already has that role), TG_NOSPACE. */
    int (*step)(struct consensus *consensus, enum consensus_step step, uint64_t id,
                const char *address);
    /* Starts transferring leadership to a voter, or to the best candidate if id is 0. Errors:
     * TG_NOT_LEADER, TG_BUSY, TG_NOT_FOUND (no such voter). */
    int (*transfer)(struct consensus *consensus, uint64_t id);
};

/* Notifications. There is at most one observer, set before startup. */
struct consensus_observer {
    void (*leadership)(void *data, bool leads); /* is_leader changed */
    void (*applied)(void *data);                /* after the done callbacks of a batch */
    void *data;
};

static inline void consensus_propose(struct consensus *c, const struct command *command,
                                     struct consensus_request *request)
{
    c->ops->propose(c, command, request);
}
static inline void consensus_barrier(struct consensus *c, uint64_t min_timestamp_us,
                                     struct consensus_request *request)
{
    c->ops->barrier(c, min_timestamp_us, request);
}
static inline void consensus_read_barrier(struct consensus *c, struct consensus_request *request)
{
    c->ops->read_barrier(c, request);
}
static inline bool consensus_is_leader(const struct consensus *c)
{
    return c->ops->is_leader(c);
}
static inline const struct state *consensus_state(const struct consensus *c)
{
    return c->ops->state(c);
}

#endif
