/* SPDX-License-Identifier: Apache-2.0 */
/* Production consensus: raft_core on libraft's libuv backend, plus the data directory, transport,
 * timers and watchdogs. Use it only on the loop thread. */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_NODE_H
#define TG_COORDINATOR_CONSENSUS_RAFT_NODE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/net/loop.h"
#include "common/types/ids.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/consensus/proposer.h"

enum { RAFT_NODE_SERVERS_MAX = COORDINATORS_MAX, RAFT_NODE_WINDOW = 1 };

struct raft_node_server {
    uint64_t id;                 /* nonzero */
    char address[ADDRESS_BYTES]; /* Raft host:port */
};

struct raft_node_options {
    uint64_t id;
    const char *dir;            /* created if missing; must hold nothing else */
    const char *listen_address; /* host:port; NULL for this server's entry in servers */
    uint32_t server_count;
    struct raft_node_server servers[RAFT_NODE_SERVERS_MAX]; /* including this one */
    bool bootstrap;             /* form a new cluster if the directory is empty */
    bool campaigns;             /* start the first election without waiting; for one server only */
    bool join;                  /* allow an empty directory: the leader has admitted this server */
    const char *cluster_secret; /* must outlive the node */
    const char *second_cluster_secret; /* likewise; also accepted, unless NULL or "" */
    unsigned election_timeout_ms;
    unsigned heartbeat_ms;
    unsigned close_timeout_ms;   /* libraft would wait forever for a hung disk; fatal after this */
    uint32_t window;             /* entries in flight */
    uint64_t snapshot_bytes;     /* log bytes between snapshots */
    uint32_t snapshot_entries;   /* entries between snapshots; 0 for the default */
    uint64_t segment_bytes;      /* size of a log segment */
    uint64_t disk_reserve_bytes; /* the disk is low below this, and full below a quarter of it */
    /* Called on an unrecoverable error, such as a disk failure or an unknown command in the log,
     * possibly from a pool thread. If NULL, the node logs the error and exits with status 70. */
    void (*fatal)(void *data, const char *reason);
    void *fatal_data;
    void (*blocks)(void *data, const char *reason); /* after the start; see raft_fsm_shell */
    void *blocks_data;
    /* Status of the other coordinators. Each callback may be NULL. */
    enum consensus_clock (*clock_state)(void *data, uint64_t wall_us, uint64_t monotonic_us);
    bool (*can_lead)(void *data, uint64_t id); /* alive, with free space and a correct clock */
    /* Checks rule 19 (new work needs disk space), given the state of the local disk. `why` names
     * the voters without space, or is "". */
    bool (*voters_have_space)(void *data, bool local_has_space, struct tg_errmsg *why);
    bool (*has_successor)(void *data); /* another voter could take over */
    /* Asks a server for its term, in a request sent after this call. consensus_ops.report_term must follow
     * once, unless the node is closing. Without this callback, read barriers use the log. */
    void (*ask_term)(void *data, uint64_t id, uint64_t round);
    void *peers_data;
};

/* Defaults for everything but id, dir, servers and secret. */
void raft_node_options_init(struct raft_node_options *options);

struct raft_node;

/* Checks the directory, listens and initializes libraft. The observer is optional and copied; the
 * clock must outlive the node. Errors: TG_REFUSED (empty directory without bootstrap, or lost log),
 * TG_CORRUPT, TG_INVALID, TG_IO, TG_NOMEM. */
int raft_node_open(struct loop *loop, const struct raft_node_options *options, struct clock *clock,
                   const struct consensus_observer *observer, struct raft_node **out,
                   struct tg_errmsg *msg);
/* Loads the snapshot and log (blocking) and starts Raft. Close the node even if this fails. */
int raft_node_start(struct raft_node *node, struct tg_errmsg *msg);
/* Replaces the known servers (including this one; at most RAFT_TRANSPORT_SERVERS_MAX). Unlisted ids
 * below next_id are former members, whose connections are refused. */
void raft_node_set_servers(struct raft_node *node, const struct raft_node_server *servers,
                           uint32_t count, uint64_t next_id);
struct consensus *raft_node_consensus(struct raft_node *node);

/* Transfers leadership before a graceful shutdown. done is called once, possibly before this
 * returns; see raft_core_transfer for the results. */
void raft_node_transfer(struct raft_node *node, void (*done)(void *data, int err), void *data);
/* Fails pending requests, closes libraft and frees the node, then calls closed in a later loop
 * iteration. May be called from a request's callback. */
void raft_node_close(struct raft_node *node, void (*closed)(void *data), void *data);

/* For watchdog_open: the age of the oldest log write, unless it waits for space. */
struct sync_times raft_node_stall(void *node);

/* For metrics and tests. */
struct raft_node_stats {
    uint64_t term, leader, applied_index, last_index;
    bool is_leader;
    uint64_t times_led;
    uint64_t batches_proposed, commands_proposed, bytes_proposed;
    uint64_t read_rounds;
    uint64_t snapshots_taken, snapshots_refused, snapshots_restored;
    uint64_t links_refused;
    uint64_t messages_sent, syncs;
    uint64_t append_ms;      /* age of the oldest local log write in flight, or 0 */
    enum proposer_disk disk; /* local disk */
    uint64_t stalls;         /* event loop stalls longer than a heartbeat */
    uint64_t disk_free_bytes, disk_reserve_bytes;
};
void raft_node_stats(const struct raft_node *node, struct raft_node_stats *stats);

#endif
