/* SPDX-License-Identifier: Apache-2.0 */
/* Runs raft_core on the libuv backend. */
#include "coordinator/consensus/raft_node.h"

#include <errno.h>
#include <linux/aio_abi.h>
#include <raft.h>
#include <raft/uv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/disk_space.h"
#include "common/base/log.h"
#include "common/base/memory_account.h"
#include "common/base/thread_pool.h"
#include "coordinator/consensus/libraft_compat/raft_dir.h"
#include "coordinator/consensus/libraft_compat/raft_err.h"
#include "coordinator/consensus/libraft_compat/raft_memory.h"
#include "coordinator/consensus/libraft_compat/raft_sync.h"
#include "coordinator/consensus/libraft_compat/raft_trace.h"
#include "coordinator/consensus/raft_core.h"
#include "coordinator/consensus/raft_transport.h"

enum {
    NODE_CONNECT_RETRY_MS = 100,
    NODE_INSTALL_SNAPSHOT_MS = 120 * 1000,
    NODE_INIT_TRIES = 5,  /* libraft's AIO probe can fail spuriously */
    NODE_WATCH_MS = 1000, /* interval of the disk and slow commit checks */
    NODE_SLOW_COMMIT_MS = 2000,
    NODE_NO_SEGMENT_MS_MAX = 15 * 1000, /* limit for preallocating a segment */
    NODE_STALL_MS_MIN = 100,            /* shorter event loop delays are not reported */
    NODE_PAUSE_MS = 5000, /* a longer one means that the process or machine was suspended */
    /* A leader steps down if a log write takes longer than this and two election timeouts. */
    NODE_APPEND_STEP_DOWN_MS = 1200,
    NODE_DRAIN_MS_MAX = 500, /* how long shutdown waits for writes to drain */
    NODE_DRAIN_POLL_MS = 2,  /* polling interval of that wait */
    NODE_EXIT_STATUS = RAFT_SYNC_EXIT_STATUS,
    NODE_SEGMENT_BYTES_MIN = 512 * 1024,
    /* libraft stores the capacity of three segments, in KiB, in 16 bits. */
    NODE_SEGMENT_BYTES_MAX = 16 * 1024 * 1024
};

/* A snapshot that waits to be written until a worker has decoded it. */
struct snapshot_check {
    struct thread_pool_item item;
    struct loop_call checked;
    struct raft_io_snapshot_put *request; /* NULL if there is none */
    const struct raft_snapshot *snapshot;
    unsigned trailing;
    raft_io_snapshot_put_cb cb;
    int err;
    struct tg_errmsg msg;
};

struct raft_node {
    struct raft_core core;
    struct raft_io io;
    struct raft_trace trace;
    int (*write_snapshot)(struct raft_io *io, unsigned trailing,
                          struct raft_io_snapshot_put *request,
                          const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
    struct thread_pool *checker;
    struct snapshot_check check;
    uint64_t snapshots_refused;
    struct loop *loop;
    struct raft_node_options options;
    char *dir;
    struct raft_transport *transport;
    struct loop_turn_hook hook;
    struct loop_timer *watch; /* periodic checks; the deadline during shutdown */
    struct loop_timer *pulse; /* detects event loop stalls and slow writes */
    struct loop_timer *due;   /* see raft_core_due_us */
    uint64_t pulse_ms;        /* when pulse last fired */
    uint64_t resumed_ms;      /* when the last pause ended */
    uint64_t no_space_ms;     /* when the disk last lacked space */
    uint64_t stalls;
    uint64_t disk_free_bytes;
    uint64_t no_segment_since_ms; /* when libraft ran out of segments, or 0 */
    enum proposer_disk local_disk;
    bool closing;
    uint64_t close_by_ms; /* deadline for draining writes */
    void (*closed)(void *data);
    void *closed_data;
};

void raft_node_options_init(struct raft_node_options *options)
{
    memset(options, 0, sizeof *options);
    options->election_timeout_ms = 600;
    options->heartbeat_ms = 60;
    options->close_timeout_ms = 5000;
    options->window = RAFT_NODE_WINDOW;
    options->snapshot_bytes = 32 * 1024 * 1024;
    options->segment_bytes = 8 * 1024 * 1024;
    options->disk_reserve_bytes = 256 * 1024 * 1024;
}

static void node_fatal(void *data, const char *reason)
{
    struct raft_node *node = data;
    if (node->options.fatal != NULL) {
        node->options.fatal(node->options.fatal_data, reason);
        return;
    }
    log_error("raft", "exiting: %s", reason);
    _exit(NODE_EXIT_STATUS);
}

static void node_wake(void *data)
{
    struct raft_node *node = data;
    loop_turn_hook_arm(node->loop, &node->hook);
}

/* ---- checking snapshots ---- */

static void node_on_snapshot_checked(struct loop_call *call)
{
    struct raft_node *node = call->data;
    struct snapshot_check *check = &node->check;
    struct raft_io_snapshot_put *request = check->request;
    int rc = RAFT_CORRUPT;
    check->request = NULL;
    /* Another child might fail too, so the loop encodes the next snapshot. */
    node->core.shell.may_fork = check->err == 0 || !node->core.shell.may_fork;
    if (check->err == 0)
        node->core.shell.snapshot_size = check->snapshot->bufs[0].len;
    if (check->err == 0 || check->err == TG_NOMEM) {
        rc = node->write_snapshot(&node->io, check->trailing, request, check->snapshot, check->cb);
    } else {
        node->snapshots_refused++;
        log_error("raft",
                  "refused a snapshot that could not be restored index=%lu reason=%s hint=%s",
                  (unsigned long)check->snapshot->index, log_quote(check->msg.text),
                  "\"the log is kept and grows; unless memory ran out, report this as a bug\"");
    }
    if (rc != 0)
        check->cb(request, rc);
}

static void node_check_snapshot(void *data)
{
    struct raft_node *node = data;
    struct snapshot_check *check = &node->check;
    struct raft_buffer *bytes = &check->snapshot->bufs[0];
    raft_fsm_join_snapshot(&node->core.shell.child, bytes);
    check->err = raft_fsm_try_snapshot(slice_of(bytes->base, bytes->len), &check->msg);
    loop_post(node->loop, &check->checked);
}

/* A snapshot replaces the log, so one that does not decode would lose the state at the next start. One
 * that the leader sent, which has no trailing entries, was checked there. */
static int node_put_snapshot(struct raft_io *io, unsigned trailing,
                             struct raft_io_snapshot_put *request,
                             const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    struct raft_node *node = raft_core_of(io->data)->options.data;
    TG_CHECK(node->check.request == NULL);
    if (trailing == 0)
        return node->write_snapshot(io, trailing, request, snapshot, cb);
    node->check =
        (struct snapshot_check){.item = {.run = node_check_snapshot, .data = node},
                                .checked = {.run = node_on_snapshot_checked, .data = node},
                                .request = request,
                                .snapshot = snapshot,
                                .trailing = trailing,
                                .cb = cb};
    if (thread_pool_submit(node->checker, &node->check.item) != 0)
        node_check_snapshot(node);
    return 0;
}

/* ---- turns ---- */

static void node_set_due(struct raft_node *node)
{
    uint64_t due_us = raft_core_due_us(&node->core);
    if (due_us == 0)
        return;
    uint64_t now_us = clock_monotonic_us(node->core.options.clock);
    uint64_t after_us = due_us > now_us ? due_us - now_us : 0;
    loop_timer_start(node->due, after_us / 1000 + 1, 0);
}

static void node_shutdown(struct raft_node *node);

static void node_turn(struct loop_turn_hook *hook)
{
    struct raft_node *node = hook->data;
    if (node->closing) {
        if (node->check.request != NULL ||
            (raft_guard_is_writing(&node->core.guard) &&
             clock_monotonic_ms(node->core.options.clock) < node->close_by_ms))
            loop_timer_start(node->due, NODE_DRAIN_POLL_MS, 0);
        else
            node_shutdown(node);
        return;
    }
    /* Only the pre-vote is hurried. The vote itself needs time for disk writes. */
    struct raft *raft = &node->core.raft;
    if (node->options.campaigns &&
        (raft_current_term(raft) > 1 || raft_state(raft) == RAFT_LEADER)) {
        node->options.campaigns = false;
        raft_set_election_timeout(raft, node->options.election_timeout_ms);
    }
    struct memory_account *account = memory_account_enter(NULL); /* the log has its own limits */
    raft_core_turn(&node->core);
    memory_account_enter(account);
    if (!node->closing)
        node_set_due(node);
}

/* ---- watchdogs ---- */

/* While a majority has space, even a leader without it accepts work: it is about to hand over, and
 * commits need only the others (docs/internals/transactions.md, rule 19: new work needs disk
 * space). */
static void node_update_admission(struct raft_node *node)
{
    struct tg_errmsg *why = &node->core.consensus.no_space;
    bool has_space = node->local_disk == PROPOSER_DISK_OK;
    if (node->options.voters_have_space != NULL)
        has_space = node->options.voters_have_space(node->options.peers_data, has_space, why);
    enum proposer_disk disk = PROPOSER_DISK_OK;
    if (!has_space)
        disk = node->local_disk == PROPOSER_DISK_FULL ? PROPOSER_DISK_FULL : PROPOSER_DISK_LOW;
    if (!has_space && node->core.proposer.disk == PROPOSER_DISK_OK)
        log_warn("raft", "refusing new work reason=%s", log_quote(why->text));
    raft_core_set_disk(&node->core, disk);
}

static bool node_pulse_was_paused(const struct raft_node *node, uint64_t now_ms)
{
    return now_ms - node->pulse_ms > node->options.heartbeat_ms + (uint64_t)NODE_PAUSE_MS;
}

/* After a pause, timers fire before finished I/O is reported. The disk is therefore at fault only
 * if the process has been running for the whole limit. It must also have had space for that long,
 * because libraft retries only every few seconds. */
static bool node_disk_is_overdue(const struct raft_node *node, uint64_t age_ms, uint64_t limit_ms)
{
    uint64_t now_ms = clock_monotonic_ms(node->core.options.clock);

    return age_ms > limit_ms && !node_pulse_was_paused(node, now_ms) &&
           now_ms - node->resumed_ms > limit_ms && now_ms - node->no_space_ms > limit_ms;
}

/* Steps down if log writes stall, unless those of the other voters do too. */
static void node_watch_append(struct raft_node *node)
{
    uint64_t age_ms = raft_guard_append_ms(&node->core.guard);
    uint64_t limit_ms = 2 * (uint64_t)node->options.election_timeout_ms;
    if (limit_ms < NODE_APPEND_STEP_DOWN_MS)
        limit_ms = NODE_APPEND_STEP_DOWN_MS;
    if (age_ms > limit_ms && (node->options.has_successor == NULL ||
                              node->options.has_successor(node->options.peers_data)))
        raft_core_step_down(&node->core, "Raft log writes are stalled");
}

struct sync_times raft_node_stall(void *data)
{
    const struct raft_node *node = data;
    const uint64_t with_space_ms = clock_monotonic_ms(node->core.options.clock) - node->no_space_ms;
    const uint64_t age_ms = raft_guard_append_ms(&node->core.guard);
    /* libraft retries only every few seconds after a lack of space. */
    return (struct sync_times){.oldest_us =
                                   with_space_ms > NODE_NO_SEGMENT_MS_MAX ? age_ms * 1000 : 0};
}

static void node_watch_disk(struct raft_node *node)
{
    uint64_t reserve = node->options.disk_reserve_bytes;
    uint64_t free_bytes = disk_free_bytes(node->dir);
    enum proposer_disk disk = PROPOSER_DISK_OK;
    if (free_bytes < reserve / 4)
        disk = PROPOSER_DISK_FULL;
    else if (free_bytes < reserve)
        disk = PROPOSER_DISK_LOW;
    if (disk != node->local_disk)
        log_warn("raft", "disk %s dir=%s free=%lu reserve=%lu",
                 disk == PROPOSER_DISK_OK    ? "has free space again"
                 : disk == PROPOSER_DISK_LOW ? "is below its reserve"
                                             : "is full",
                 node->dir, (unsigned long)free_bytes, (unsigned long)reserve);
    node->disk_free_bytes = free_bytes;
    node->local_disk = disk;
    node->core.guard.disk_is_full = free_bytes < node->options.segment_bytes;
    if (disk != PROPOSER_DISK_OK || node->core.guard.disk_is_full)
        node->no_space_ms = clock_monotonic_ms(node->core.options.clock);
    node_update_admission(node);
    if (disk != PROPOSER_DISK_OK && node->options.has_successor != NULL &&
        node->options.has_successor(node->options.peers_data))
        raft_core_step_down(&node->core, "local disk is low on space");
}

/* If preallocating a segment fails halfway, every retry fails because the file exists. A restart
 * removes it. */
static void node_watch_segments(struct raft_node *node, uint64_t now_ms)
{
    if (node->io.capacity > 0) {
        node->no_segment_since_ms = 0;
        return;
    }
    if (node->no_segment_since_ms == 0)
        node->no_segment_since_ms = now_ms;
    if (node_disk_is_overdue(node, now_ms - node->no_segment_since_ms, NODE_NO_SEGMENT_MS_MAX))
        node_fatal(node, "could not create Raft log segment despite free space; check the disk");
}

static void node_on_watch(void *data)
{
    struct raft_node *node = data;
    if (node->core.closed) {
        node_fatal(node, "timed out closing the Raft log; check the disk");
        return;
    }
    node_watch_disk(node);
    node_watch_segments(node, clock_monotonic_ms(node->core.options.clock));
    uint64_t flight_ms = raft_core_oldest_in_flight_us(&node->core) / 1000;
    if (flight_ms > NODE_SLOW_COMMIT_MS)
        log_warn("raft", "slow commit ms=%lu", (unsigned long)flight_ms);
    node_wake(node);
}

/* An event loop stall longer than a heartbeat can trigger an election. */
static void node_on_pulse(void *data)
{
    struct raft_node *node = data;
    uint64_t now = clock_monotonic_ms(node->core.options.clock);
    uint64_t late = now - node->pulse_ms;
    uint64_t limit = 2 * (uint64_t)node->options.heartbeat_ms;
    if (node_pulse_was_paused(node, now))
        node->resumed_ms = now;
    node->pulse_ms = now;
    node_watch_append(node);
    if (late > limit && late > NODE_STALL_MS_MIN) {
        node->stalls++;
        log_warn("raft", "event loop stalled ms=%lu heartbeat=%u", (unsigned long)late,
                 node->options.heartbeat_ms);
    }
}

/* ---- opening ---- */

static int node_check_options(const struct raft_node_options *options, struct tg_errmsg *msg)
{
    if (options->server_count == 0 || options->server_count > RAFT_NODE_SERVERS_MAX)
        return tg_fail(msg, TG_INVALID, "%u coordinators are configured; expected 1 to %d",
                       options->server_count, RAFT_NODE_SERVERS_MAX);
    bool found = false;
    for (uint32_t i = 0; i < options->server_count; i++) {
        found = found || options->servers[i].id == options->id;
        for (uint32_t j = 0; j < i; j++)
            if (options->servers[i].id == options->servers[j].id ||
                strcmp(options->servers[i].address, options->servers[j].address) == 0)
                return tg_fail(msg, TG_INVALID, "duplicate coordinator id or address: %lu, %s",
                               (unsigned long)options->servers[i].id, options->servers[i].address);
    }
    if (!found || options->id == 0)
        return tg_fail(msg, TG_INVALID,
                       "coordinator id %lu is not listed in the coordinators option",
                       (unsigned long)options->id);
    if (options->segment_bytes < NODE_SEGMENT_BYTES_MIN ||
        options->segment_bytes > NODE_SEGMENT_BYTES_MAX)
        return tg_fail(msg, TG_INVALID, "Raft segment size %lu is out of range (%d to %d bytes)",
                       (unsigned long)options->segment_bytes, NODE_SEGMENT_BYTES_MIN,
                       NODE_SEGMENT_BYTES_MAX);
    if (options->heartbeat_ms == 0 || options->heartbeat_ms * 2 > options->election_timeout_ms)
        return tg_fail(msg, TG_INVALID,
                       "the election timeout (%u ms) must be at least twice the heartbeat (%u ms)",
                       options->election_timeout_ms, options->heartbeat_ms);
    return 0;
}

static const char *node_own_address(const struct raft_node_options *options)
{
    for (uint32_t i = 0; i < options->server_count; i++)
        if (options->servers[i].id == options->id)
            return options->servers[i].address;
    return NULL;
}

/* A joining server has applied nothing, so it can take the marks of the cluster. They must be durable
 * before it receives the first entry. */
static void node_on_other_marks(void *data, const struct rejected_entries *marks)
{
    struct raft_node *node = data;
    struct tg_errmsg msg;
    if (!node->options.join || raft_last_index(&node->core.raft) != 0 || marks->count == 0)
        return;
    if (rejected_entries_store(node->dir, marks, &msg) != 0) {
        node_fatal(node, msg.text);
        return;
    }
    node->core.shell.marks = *marks;
    log_info("raft", "adopted rejected entries count=%u", marks->count);
}

static int node_open_transport(struct raft_node *node, struct tg_errmsg *msg)
{
    const struct raft_node_options *options = &node->options;
    struct raft_transport_options transport = {
        .secret = options->cluster_secret,
        .second_secret = options->second_cluster_secret,
        .listen_address =
            options->listen_address != NULL ? options->listen_address : node_own_address(options),
        .own_address = node_own_address(options),
        .marks = &node->core.shell.marks,
        .on_other_marks = node_on_other_marks,
        .data = node,
    };
    int err = raft_transport_open(node->loop, &transport, &node->transport, msg);
    if (err == 0)
        raft_node_set_servers(node, options->servers, options->server_count, 0);
    return err;
}

void raft_node_set_servers(struct raft_node *node, const struct raft_node_server *servers,
                           uint32_t count, uint64_t next_id)
{
    struct raft_transport_server list[RAFT_TRANSPORT_SERVERS_MAX];
    TG_CHECK(count <= RAFT_TRANSPORT_SERVERS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        list[i].id = servers[i].id;
        memcpy(list[i].address, servers[i].address, ADDRESS_BYTES);
    }
    raft_transport_set_servers(node->transport, list, count, next_id);
}

/* Fails if the system lacks or forbids Linux's asynchronous I/O, with which libraft writes the log.
 * The probe asks for no events, so a kernel that has the call only answers EINVAL. */
static int check_async_io(struct tg_errmsg *msg)
{
    aio_context_t context = 0;

    if (syscall(SYS_io_setup, 0, &context) == 0 || (errno != ENOSYS && errno != EPERM))
        return 0;
    if (errno == EPERM)
        return tg_fail(msg, TG_DENIED,
                       "could not open the Raft log: the system call io_setup is forbidden; allow "
                       "the io_* calls in the seccomp profile of the container or service");
    return tg_fail(msg, TG_UNSUPPORTED,
                   "could not open the Raft log: the system call io_setup is not implemented, "
                   "probably because an emulator such as QEMU runs this program; use a build or an "
                   "image for this machine's processor, and a kernel with CONFIG_AIO");
}

/* Initializes the backend and libraft, retrying spurious failures. */
static int node_attach(struct raft_node *node, struct tg_errmsg *msg)
{
    int err = 0;
    for (int i = 0; i < NODE_INIT_TRIES; i++) {
        memset(&node->io, 0, sizeof node->io);
        int rc = raft_uv_init(&node->io, loop_uv(node->loop), node->dir,
                              raft_transport_uv(node->transport));
        if (rc != 0)
            return tg_fail(msg, raft_err(rc), "could not open Raft directory \"%s\": %s (%s)",
                           node->dir, node->io.errmsg, raft_err_name(rc));
        node->write_snapshot = node->io.snapshot_put;
        node->io.snapshot_put = node_put_snapshot;
        node->core.shell.may_fork = true;
        node->core.shell.hasher.may_fork = true;
        raft_trace_init(&node->trace, node_fatal, node);
        raft_uv_set_tracer(&node->io, &node->trace.tracer);
        raft_uv_set_auto_recovery(&node->io, false);
        raft_uv_set_connect_retry_delay(&node->io, NODE_CONNECT_RETRY_MS);
        raft_uv_set_segment_size(&node->io, (size_t)node->options.segment_bytes);
        err = raft_core_attach(&node->core, &node->io, msg);
        if (err == 0) {
            /* libraft refuses entries unless a majority has half a segment preallocated. */
            raft_set_capacity_threshold(&node->core.raft,
                                        (unsigned short)(node->options.segment_bytes / 2048));
            return 0;
        }
        raft_uv_close(&node->io);
    }
    return err;
}

static int node_bootstrap(struct raft_node *node, struct tg_errmsg *msg)
{
    struct raft_configuration configuration;
    int rc = 0;
    raft_configuration_init(&configuration);
    /* Sort by id, so that every server writes the same first entry. */
    uint64_t below = 0;
    for (uint32_t n = 0; n < node->options.server_count && rc == 0; n++) {
        const struct raft_node_server *next = NULL;
        for (uint32_t i = 0; i < node->options.server_count; i++) {
            const struct raft_node_server *server = &node->options.servers[i];
            if (server->id > below && (next == NULL || server->id < next->id))
                next = server;
        }
        TG_CHECK(next != NULL);
        below = next->id;
        rc = raft_configuration_add(&configuration, next->id, next->address, RAFT_VOTER);
    }
    if (rc == 0)
        rc = raft_bootstrap(&node->core.raft, &configuration);
    raft_configuration_close(&configuration);
    if (rc != 0)
        return tg_fail(msg, raft_err(rc), "could not bootstrap Raft in \"%s\": %s (%s)", node->dir,
                       raft_errmsg(&node->core.raft), raft_err_name(rc));
    log_info("raft", "bootstrapped servers=%u dir=%s", node->options.server_count, node->dir);
    return 0;
}

static void node_free(struct raft_node *node)
{
    thread_pool_close(node->checker);
    raft_fsm_join_snapshot(&node->core.shell.child, NULL);
    raft_core_close(&node->core);
    raft_transport_close(node->transport);
    loop_timer_close(node->watch);
    loop_timer_close(node->pulse);
    loop_timer_close(node->due);
    loop_turn_hook_remove(node->loop, &node->hook);
    free(node->dir);
    free(node);
}

static enum consensus_clock node_clock_state(void *data, struct proposer_time now)
{
    struct raft_node *node = data;
    return node->options.clock_state == NULL
               ? CONSENSUS_CLOCK_OK
               : node->options.clock_state(node->options.peers_data, now.wall_us, now.monotonic_us);
}

static bool node_can_lead(void *data, uint64_t id)
{
    struct raft_node *node = data;
    return node->options.can_lead == NULL || node->options.can_lead(node->options.peers_data, id);
}

static void node_ask_term(void *data, uint64_t id, uint64_t round)
{
    struct raft_node *node = data;
    if (node->options.ask_term != NULL)
        node->options.ask_term(node->options.peers_data, id, round);
    else
        read_index_report(&node->core.reads, id, round, 0);
}

static void node_on_blocks(void *core, const char *reason)
{
    const struct raft_node *node = ((struct raft_core *)core)->options.data;
    if (node->options.blocks != NULL)
        node->options.blocks(node->options.blocks_data, reason);
}

static void node_open_core(struct raft_node *node, struct clock *clock,
                           const struct consensus_observer *observer)
{
    const struct raft_node_options *options = &node->options;
    struct raft_core_options core = {
        .id = options->id,
        .address = node_own_address(options),
        .window = options->window,
        .election_timeout_ms = options->election_timeout_ms,
        .heartbeat_ms = options->heartbeat_ms,
        .install_snapshot_timeout_ms = NODE_INSTALL_SNAPSHOT_MS,
        .snapshot_bytes = options->snapshot_bytes,
        .snapshot_entries = options->snapshot_entries,
        .clock = clock,
        .clock_state = node_clock_state,
        .can_lead = node_can_lead,
        .ask_term = node_ask_term,
        .wake = node_wake,
        .fatal = node_fatal,
        .data = node,
    };
    if (observer != NULL)
        core.observer = *observer;
    raft_core_init(&node->core, &core);
    node->core.shell.blocks = node_on_blocks;
}

int raft_node_open(struct loop *loop, const struct raft_node_options *options, struct clock *clock,
                   const struct consensus_observer *observer, struct raft_node **out,
                   struct tg_errmsg *msg)
{
    int err = node_check_options(options, msg);
    if (err != 0)
        return err;
    raft_memory_set();
    struct raft_node *node = tg_must_calloc(1, sizeof *node);
    char *dir = tg_must_strdup(options->dir);
    node->loop = loop;
    node->options = *options;
    node->dir = dir;
    node->hook.run = node_turn;
    node->hook.data = node;
    node_open_core(node, clock, observer);
    bool bootstrap = false;
    if (!raft_sync_is_linked())
        log_debug("raft", "not linked with the fsync wrappers; sync failures may go unnoticed");
    err = check_async_io(msg);
    if (err == 0)
        err = raft_dir_prepare(dir, msg);
    if (err == 0)
        err = options->join ? 0 : raft_dir_admit(dir, options->bootstrap, &bootstrap, msg);
    if (err == 0)
        err = rejected_entries_load(dir, &node->core.shell.marks, msg);
    if (err == 0) {
        node->checker =
            thread_pool_open(&(struct thread_pool_options){.threads_max = 1, .queue_max = 1},
                             THREAD_POOL_BACKGROUND);
        node->watch = loop_timer_open(loop, node_on_watch, node);
        node->pulse = loop_timer_open(loop, node_on_pulse, node);
        node->due = loop_timer_open(loop, node_wake, node);
    }
    if (err == 0)
        err = node_open_transport(node, msg);
    if (err == 0)
        err = node_attach(node, msg);
    if (err == 0 && bootstrap)
        err = node_bootstrap(node, msg);
    if (err != 0) {
        raft_node_close(node, NULL, NULL);
        return err;
    }
    *out = node;
    return 0;
}

int raft_node_start(struct raft_node *node, struct tg_errmsg *msg)
{
    node_watch_disk(node);
    if (node->options.campaigns) /* the shortest timeout that libraft allows */
        raft_set_election_timeout(&node->core.raft, node->options.heartbeat_ms + 1);
    int err = raft_core_start(&node->core, msg);
    if (err != 0)
        return err;
    node->pulse_ms = clock_monotonic_ms(node->core.options.clock);
    loop_timer_start(node->watch, NODE_WATCH_MS, NODE_WATCH_MS);
    loop_timer_start(node->pulse, node->options.heartbeat_ms, node->options.heartbeat_ms);
    return 0;
}

struct consensus *raft_node_consensus(struct raft_node *node)
{
    return &node->core.consensus;
}

/* ---- leadership transfer ---- */

void raft_node_transfer(struct raft_node *node, void (*done)(void *data, int err), void *data)
{
    int err = node->closing ? TG_NOT_LEADER : raft_core_transfer(&node->core, 0, done, data);
    if (err != 0)
        done(data, err);
}

/* ---- closing ---- */

static void node_finish_close(struct raft_node *node)
{
    void (*closed)(void *data) = node->closed;
    void *data = node->closed_data;
    node_free(node);
    if (closed != NULL)
        closed(data);
}

static void node_on_raft_closed(struct raft *raft)
{
    struct raft_node *node = raft_core_of(raft)->options.data;
    raft_uv_close(&node->io);
    node_finish_close(node);
}

static void node_shutdown(struct raft_node *node)
{
    if (node->core.closed)
        return;
    loop_timer_start(node->watch, node->options.close_timeout_ms, 0);
    loop_timer_stop(node->pulse);
    loop_timer_stop(node->due);
    raft_core_shutdown(&node->core, node_on_raft_closed);
}

void raft_node_close(struct raft_node *node, void (*closed)(void *data), void *data)
{
    if (node == NULL || node->closing)
        return;
    TG_CHECK(loop_is_current_thread(node->loop));
    node->closing = true;
    atomic_store(&node->trace.closing, true);
    node->closed = closed;
    node->closed_data = data;
    node->close_by_ms = clock_monotonic_ms(node->core.options.clock) + NODE_DRAIN_MS_MAX;
    /* libraft must not be closed from one of its callbacks, so defer to the end of the turn. */
    if (node->core.attached)
        loop_turn_hook_arm(node->loop, &node->hook);
    else
        node_finish_close(node);
}

void raft_node_stats(const struct raft_node *node, struct raft_node_stats *stats)
{
    const struct raft_core *core = &node->core;
    const struct raft_transport_stats *links = raft_transport_stats(node->transport);
    struct consensus *consensus = (struct consensus *)(uintptr_t)&core->consensus;
    memset(stats, 0, sizeof *stats);
    stats->term = consensus->ops->term(consensus);
    stats->leader = consensus->ops->leader(consensus);
    stats->applied_index = consensus->ops->applied_index(consensus);
    stats->last_index = core->closed ? 0 : raft_last_index((struct raft *)(uintptr_t)&core->raft);
    stats->is_leader = core->role == CORE_LEADER;
    stats->times_led = core->times_led;
    stats->batches_proposed = core->proposer.batches_proposed;
    stats->commands_proposed = core->proposer.commands_proposed;
    stats->bytes_proposed = core->proposer.bytes_proposed;
    stats->read_rounds = core->reads.round;
    stats->snapshots_taken = core->shell.snapshots_taken;
    stats->snapshots_refused = node->snapshots_refused;
    stats->snapshots_restored = core->shell.snapshots_restored;
    stats->links_refused = links->refused_malformed + links->refused_auth +
                           links->refused_identity + links->refused_timeout + links->refused_limit;
    stats->messages_sent = core->guard.messages_sent;
    stats->syncs = raft_sync_count();
    stats->append_ms = core->closed ? 0 : raft_guard_append_ms(&core->guard);
    stats->disk = node->local_disk;
    stats->stalls = node->stalls;
    stats->disk_free_bytes = node->disk_free_bytes;
    stats->disk_reserve_bytes = node->options.disk_reserve_bytes;
}
