/* SPDX-License-Identifier: Apache-2.0 */
/* Reproduces the defects listed in libraft_compat/README.md on the real libuv backend. The test acts
 * as the peers and the clock of server 1, so nothing depends on timing. */
#include "coordinator/consensus/libraft_compat/raft_guard.h"

#include <glob.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <raft/uv.h>

#include "coordinator/consensus/libraft_compat/raft_trace.h"
#include "tests/lib/test_dir.h"

enum { PEER = 2, LAGGING_PEER = 3, NO_SNAPSHOTS = 1000, HEARTBEAT_MS = 5, WAIT_MS_MAX = 60000 };

static struct {
    struct test_dir dir;
    uv_loop_t loop;
    struct raft_uv_transport transport;
    struct raft_io io, backend;
    struct raft raft;
    struct raft_guard guard;
    raft_io_tick_cb tick;
    raft_io_recv_cb recv;
    raft_time now;
    bool closed;
    unsigned fatal_errors, snapshots_sent;
    unsigned appends_sent, entries_sent; /* to PEER */
    struct raft_message snapshot_sent;
    struct raft_request_vote candidacy; /* the latest */
    bool vote_granted;
    struct raft_append_entries_result response; /* the latest */
    _Atomic(const char *) pause_at; /* the pool thread that traces this message waits for resume */
    sem_t resume;
    _Atomic(void *) unfreed; /* reset when libraft frees it */
} f;

#define run_until(condition)                                         \
    for (uint64_t start = uv_now(&f.loop); !(condition); run_once()) \
    assert_true(uv_now(&f.loop) - start < WAIT_MS_MAX)

static void run_once(void)
{
    uv_run(&f.loop, UV_RUN_ONCE);
    raft_guard_turn(&f.guard);
}

static void drain(void)
{
    run_until(!raft_guard_is_writing(&f.guard));
}

/* ---- libraft's environment ---- */

static int transport_init(struct raft_uv_transport *transport, raft_id id, const char *address)
{
    (void)transport, (void)id, (void)address;
    return 0;
}

static int transport_listen(struct raft_uv_transport *transport, raft_uv_accept_cb cb)
{
    (void)transport, (void)cb;
    return 0;
}

static int transport_connect(struct raft_uv_transport *transport, struct raft_uv_connect *request,
                             raft_id id, const char *address, raft_uv_connect_cb cb)
{
    (void)transport, (void)request, (void)id, (void)address, (void)cb;
    return RAFT_NOCONNECTION;
}

static void transport_close(struct raft_uv_transport *transport, raft_uv_transport_close_cb cb)
{
    cb(transport);
}

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
    (void)fsm, (void)buf;
    *result = NULL;
    return 0;
}

static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    (void)fsm;
    if (!raft_guard_may_snapshot(&f.raft))
        return RAFT_BUSY;
    raft_set_snapshot_threshold(&f.raft, NO_SNAPSHOTS);
    *bufs = raft_malloc(sizeof **bufs);
    **bufs = (struct raft_buffer){raft_calloc(1, 8), 8};
    *n_bufs = 1;
    return 0;
}

static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
    (void)fsm;
    raft_free(buf->base);
    return 0;
}

static int io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
    f.tick = tick;
    f.recv = recv;
    return f.backend.start(io, msecs, NULL, recv);
}

static raft_time io_time(struct raft_io *io)
{
    (void)io;
    return f.now;
}

static int io_send(struct raft_io *io, struct raft_io_send *request,
                   const struct raft_message *message, raft_io_send_cb cb)
{
    if (message->type == RAFT_APPEND_ENTRIES_RESULT)
        f.response = message->append_entries_result;
    if (message->type == RAFT_APPEND_ENTRIES && message->server_id == PEER) {
        f.appends_sent++;
        f.entries_sent += message->append_entries.n_entries;
    }
    if (message->type == RAFT_REQUEST_VOTE)
        f.candidacy = message->request_vote;
    if (message->type == RAFT_REQUEST_VOTE_RESULT)
        f.vote_granted = message->request_vote_result.vote_granted;
    if (message->type == RAFT_INSTALL_SNAPSHOT) {
        f.snapshot_sent = *message;
        f.snapshots_sent++;
    }
    return f.backend.send(io, request, message, cb);
}

static void on_trace(struct raft_tracer *tracer, int type, const void *info)
{
    const struct raft_tracer_info *event = info;
    const char *pause_at = f.pause_at;
    (void)tracer;
    if (type == RAFT_TRACER_DIAGNOSTIC && pause_at != NULL &&
        strcmp(event->diagnostic.message, pause_at) == 0) {
        f.pause_at = NULL;
        sem_wait(&f.resume);
    }
}

static void on_fatal(void *data, const char *reason)
{
    (void)data, (void)reason;
    f.fatal_errors++;
}

static void heap_free(void *data, void *memory)
{
    (void)data;
    if (memory != NULL && memory == f.unfreed)
        f.unfreed = NULL;
    free(memory);
}

static struct raft_configuration three_voters(void)
{
    struct raft_configuration configuration;
    raft_configuration_init(&configuration);
    for (raft_id id = 1; id <= 3; id++)
        raft_configuration_add(&configuration, id, (char[]){(char)('0' + id), '\0'}, RAFT_VOTER);
    return configuration;
}

static void start_server(bool bootstrap)
{
    static struct raft_tracer tracer = {.version = 2, .emit = on_trace};
    static struct raft_fsm fsm = {
        .version = 1, .apply = fsm_apply, .snapshot = fsm_snapshot, .restore = fsm_restore};
    f.transport = (struct raft_uv_transport){.version = 1,
                                             .init = transport_init,
                                             .listen = transport_listen,
                                             .connect = transport_connect,
                                             .close = transport_close};
    f.raft = (struct raft){.data = &f.guard};
    f.closed = false;
    assert_int_equal(raft_uv_init(&f.io, &f.loop, f.dir.path, &f.transport), 0);
    raft_uv_set_tracer(&f.io, &tracer);
    raft_uv_set_auto_recovery(&f.io, false);
    raft_uv_set_segment_size(&f.io, 64 * 1024);
    f.backend = f.io;
    f.io.start = io_start;
    f.io.send = io_send;
    f.io.time = io_time;
    assert_int_equal(raft_init(&f.raft, &f.io, &fsm, 1, "1"), 0);
    raft_set_heartbeat_timeout(&f.raft, HEARTBEAT_MS); /* wakes run_once */
    raft_set_snapshot_trailing(&f.raft, 1);
    f.guard.fatal = on_fatal;
    raft_guard_attach(&f.guard, &f.raft);
    if (bootstrap) {
        struct raft_configuration configuration = three_voters();
        assert_int_equal(raft_bootstrap(&f.raft, &configuration), 0);
        raft_configuration_close(&configuration);
    }
    if (raft_start(&f.raft) != 0)
        fail_msg("raft_start: %s", raft_errmsg(&f.raft));
}

static void on_closed(struct raft *raft)
{
    raft_uv_close(raft->io);
    f.closed = true;
}

static void stop_server(void)
{
    raft_guard_detach(&f.guard);
    if (!f.raft.legacy.closing)
        raft_close(&f.raft, on_closed);
    run_until(f.closed);
}

static int setup(void **state)
{
    static struct raft_heap heap;
    (void)state;
    raft_heap_set_default();
    heap = *raft_heap_get();
    heap.free = heap_free;
    raft_heap_set(&heap);
    memset(&f, 0, sizeof f);
    sem_init(&f.resume, 0, 0);
    test_dir_make(&f.dir);
    assert_int_equal(uv_loop_init(&f.loop), 0);
    start_server(true);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    sem_post(&f.resume);
    stop_server();
    run_until(!uv_loop_alive(&f.loop));
    assert_int_equal(uv_loop_close(&f.loop), 0);
    sem_destroy(&f.resume);
    test_dir_remove(&f.dir);
    return 0;
}

/* ---- peers ---- */

static void deliver(raft_id from, struct raft_message message)
{
    message.server_id = from;
    message.server_address = from == PEER ? "2" : "3";
    f.recv(&f.io, &message);
}

/* Sends count entries of the given term. The entry at prev has term 1. */
static void append(raft_term term, raft_index prev, unsigned count, raft_index commit)
{
    struct raft_append_entries args = {.term = term,
                                       .prev_log_index = prev,
                                       .prev_log_term = 1,
                                       .leader_commit = commit,
                                       .n_entries = count};
    if (count > 0) {
        uint64_t *batch = raft_calloc(count, sizeof *batch);
        args.entries = raft_calloc(count, sizeof *args.entries);
        for (unsigned i = 0; i < count; i++)
            args.entries[i] = (struct raft_entry){.term = term,
                                                  .type = RAFT_COMMAND,
                                                  .buf = {&batch[i], sizeof *batch},
                                                  .batch = batch};
    }
    deliver(PEER, (struct raft_message){.type = RAFT_APPEND_ENTRIES, .append_entries = args});
}

static void install_snapshot(raft_index index)
{
    f.unfreed = raft_calloc(1, 8);
    struct raft_install_snapshot args = {.term = 2,
                                         .last_index = index,
                                         .last_term = 2,
                                         .conf = three_voters(),
                                         .conf_index = 1,
                                         .data = {f.unfreed, 8}};
    deliver(PEER, (struct raft_message){.type = RAFT_INSTALL_SNAPSHOT, .install_snapshot = args});
}

static void request_snapshot(void)
{
    raft_set_snapshot_threshold(&f.raft, 1);
    f.tick(&f.io);
}

/* Commits entries 2 to 5 and starts writing a snapshot of them. */
static void start_snapshot(void)
{
    append(1, 1, 4, 5);
    drain();
    request_snapshot();
    assert_int_equal(f.guard.puts, 1);
}

static void become_leader_with_snapshot(void)
{
    start_snapshot();
    drain();
    f.now += 10000;
    f.tick(&f.io);
    deliver(PEER, (struct raft_message){.type = RAFT_REQUEST_VOTE_RESULT,
                                        .request_vote_result = {.term = 2, .vote_granted = true}});
    assert_int_equal(raft_state(&f.raft), RAFT_LEADER);
    drain();
}

/* Rejects the leader's first heartbeat, which makes it read its snapshot in the thread pool. */
static void start_snapshot_read(void)
{
    deliver(LAGGING_PEER,
            (struct raft_message){
                .type = RAFT_APPEND_ENTRIES_RESULT,
                .append_entries_result = {.term = 2, .rejected = 5, .last_log_index = 1}});
}

/* Starts replacing uncommitted entry 6, and pauses the truncation. */
static void start_truncation(void)
{
    append(1, 1, 5, 5);
    drain();
    f.pause_at = "uv truncate work cb";
    append(2, 5, 1, 5);
    run_until(f.pause_at == NULL);
}

/* ---- snapshots ---- */

static void test_install_during_snapshot(void **state)
{
    (void)state;
    start_snapshot();
    install_snapshot(20);
    run_until(raft_last_applied(&f.raft) == 20);
}

static void test_install_during_install(void **state)
{
    (void)state;
    install_snapshot(20);
    install_snapshot(30);
    assert_null(f.unfreed);
    run_until(raft_last_applied(&f.raft) == 20);
}

static void on_unexpected_snapshot(struct raft_io_snapshot_get *request,
                                   struct raft_snapshot *snapshot, int status)
{
    (void)request, (void)snapshot;
    fail_msg("snapshot read completed with status %d", status);
}

static void test_failed_snapshot_read(void **state)
{
    char pattern[TEST_PATH_SIZE];
    glob_t found;
    (void)state;
    start_snapshot();
    drain();
    assert_int_equal(glob(test_dir_path(&f.dir, "*.meta", pattern), 0, NULL, &found), 0);
    assert_int_equal(truncate(found.gl_pathv[0], 1), 0);
    globfree(&found);
    struct raft_io_snapshot_get *request = raft_malloc(sizeof *request);
    f.unfreed = request->data = request;
    assert_int_equal(f.io.snapshot_get(&f.io, request, on_unexpected_snapshot), 0);
    run_until(f.unfreed == NULL);
}

static void on_put(struct raft_io_snapshot_put *request, int status)
{
    (void)request;
    assert_int_equal(status, 0);
}

static void test_newer_snapshot_is_sent_with_its_term(void **state)
{
    struct raft_io_snapshot_put request;
    struct raft_buffer data = {(char[8]){0}, 8};
    struct raft_snapshot newer = {.index = 6,
                                  .term = 2,
                                  .configuration = three_voters(),
                                  .configuration_index = 1,
                                  .bufs = &data,
                                  .n_bufs = 1};
    (void)state;
    become_leader_with_snapshot();
    assert_int_equal(f.io.snapshot_put(&f.io, 2, &request, &newer, on_put), 0);
    drain();
    raft_configuration_close(&newer.configuration);
    start_snapshot_read();
    run_until(f.snapshots_sent == 1);
    assert_int_equal(f.snapshot_sent.install_snapshot.last_index, 6);
    assert_int_equal(f.snapshot_sent.install_snapshot.last_term, 2);
}

static void test_snapshot_waits_for_log_write(void **state)
{
    (void)state;
    append(1, 1, 4, 5);
    assert_int_equal(raft_last_applied(&f.raft), 5);
    request_snapshot();
    assert_int_equal(f.guard.puts, 0);
    run_until(f.raft.trail.snapshot.index == 5);
}

static void test_close_during_snapshot_read(void **state)
{
    (void)state;
    become_leader_with_snapshot();
    start_snapshot_read();
    stop_server();
    assert_int_equal(f.snapshots_sent, 0);
}

static void test_change_during_snapshot_read(void **state)
{
    static struct raft_change change;
    (void)state;
    become_leader_with_snapshot();
    start_snapshot_read();
    assert_int_equal(raft_changes_add(&f.raft, &change, 4, "4", NULL), 0);
    run_until(f.snapshots_sent == 1);
    assert_ptr_equal(f.snapshot_sent.server_address, f.raft.configuration.servers[2].address);
}

/* ---- truncation ---- */

static void test_truncation_during_snapshot(void **state)
{
    (void)state;
    f.pause_at = "snapshot write end 0";
    start_snapshot();
    run_until(f.pause_at == NULL);
    append(1, 5, 2, 5);
    run_until(f.response.last_log_index == 7);
    append(2, 6, 2, 5);
    sem_post(&f.resume);
    drain();
    append(2, 6, 2, 5); /* the leader's retry */
    run_until(f.response.last_log_index == 8);

    stop_server();
    start_server(false);
    assert_int_equal(raft_last_index(&f.raft), 8);
}

static void test_truncation_waits_for_space(void **state)
{
    (void)state;
    start_snapshot();
    drain();
    append(1, 5, 2, 5);
    run_until(f.response.last_log_index == 7);
    f.guard.disk_is_full = true;
    append(2, 6, 2, 5);
    assert_false(raft_guard_is_writing(&f.guard));
    assert_int_equal(raft_last_index(&f.raft), 7);
    f.guard.disk_is_full = false;
    append(2, 6, 2, 5); /* the leader's retry */
    run_until(f.response.last_log_index == 8);
}

static void test_snapshot_waits_for_truncation(void **state)
{
    (void)state;
    start_truncation();
    request_snapshot();
    assert_int_equal(f.guard.puts, 0);
    sem_post(&f.resume);
    run_until(f.raft.trail.snapshot.index == 5);
}

static void test_close_during_truncation_and_install(void **state)
{
    (void)state;
    start_truncation();
    install_snapshot(20);
    raft_guard_detach(&f.guard);
    raft_close(&f.raft, on_closed);
    /* Let everything finish except the paused truncation, which still uses the backend. */
    do
        uv_run(&f.loop, UV_RUN_NOWAIT);
    while (f.loop.active_reqs.count > 1);
    assert_false(f.closed);
}

/* ---- replication and configuration ---- */

static void test_append_before_snapshot(void **state)
{
    (void)state;
    start_snapshot();
    drain();
    append(1, 2, 5, 5);
    drain();
    assert_int_equal(f.response.rejected, 0);
    assert_int_equal(f.response.last_log_index, 7);
}

static void test_commit_index_never_decreases(void **state)
{
    (void)state;
    append(1, 1, 4, 5);
    append(1, 2, 1, 9);
    assert_int_equal(raft_commit_index(&f.raft), 5);
}

static void acknowledge_appends(void)
{
    const struct raft_append_entries_result result = {.term = 2,
                                                      .last_log_index = raft_last_index(&f.raft)};
    if (f.appends_sent == 0)
        return;
    f.appends_sent = 0;
    deliver(PEER, (struct raft_message){.type = RAFT_APPEND_ENTRIES_RESULT,
                                        .append_entries_result = result});
}

static void test_entry_after_a_pause_is_sent_at_once(void **state)
{
    static struct raft_barrier barriers[3];
    (void)state;
    become_leader_with_snapshot();
    acknowledge_appends();
    for (unsigned i = 0; i < 3; i++) {
        f.now += HEARTBEAT_MS - 1;
        f.entries_sent = 0;
        assert_int_equal(raft_barrier(&f.raft, &barriers[i], NULL), 0);
        assert_int_equal(f.entries_sent, 1);
        drain();
        acknowledge_appends();
        for (unsigned ticks = 0; ticks < 4; ticks++) {
            f.now += ticks == 0 ? 1 : HEARTBEAT_MS;
            f.tick(&f.io);
            acknowledge_appends();
        }
    }
}

static void respond(raft_id from, raft_index rejected, raft_index last)
{
    deliver(from,
            (struct raft_message){.type = RAFT_APPEND_ENTRIES_RESULT,
                                  .append_entries_result = {
                                      .term = 2, .rejected = rejected, .last_log_index = last}});
}

static raft_index match_of(raft_id id)
{
    raft_index match;
    assert_int_equal(raft_match_index(&f.raft, id, &match), 0);
    return match;
}

/* The log then ends at 7. */
static void lead_and_append_two(void)
{
    static struct raft_barrier barriers[2];
    become_leader_with_snapshot();
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(raft_barrier(&f.raft, &barriers[i], NULL), 0);
    drain();
}

static void test_lost_entries_are_sent_again(void **state)
{
    (void)state;
    lead_and_append_two();
    respond(PEER, 0, 7);
    respond(LAGGING_PEER, 0, 7);
    respond(LAGGING_PEER, 7, 5);
    assert_int_equal(match_of(LAGGING_PEER), 0);
    assert_int_equal(match_of(PEER), 7);
    f.entries_sent = 0;
    respond(PEER, 7, 5);
    assert_int_equal(f.entries_sent, 2);
}

static void test_old_leader_sends_no_entries(void **state)
{
    (void)state;
    f.guard.old_log.withholds_entries = true;
    lead_and_append_two();
    f.appends_sent = 0;
    respond(PEER, 0, 5);
    assert_true(f.appends_sent > 0);
    assert_int_equal(f.entries_sent, 0);
}

static bool votes_for(raft_term term, raft_index last_index, raft_term last_term)
{
    deliver(LAGGING_PEER, (struct raft_message){.type = RAFT_REQUEST_VOTE,
                                                .request_vote = {.term = term,
                                                                 .candidate_id = LAGGING_PEER,
                                                                 .last_log_index = last_index,
                                                                 .last_log_term = last_term,
                                                                 .disrupt_leader = true}});
    return f.vote_granted;
}

static void test_no_vote_for_a_log_that_lacks_commits(void **state)
{
    const struct raft_append_entries heartbeat = {
        .term = 3, .prev_log_index = 100, .prev_log_term = 2, .leader_commit = 100};
    (void)state;
    append(1, 1, 4, 5);
    drain();
    deliver(PEER, (struct raft_message){.type = RAFT_APPEND_ENTRIES, .append_entries = heartbeat});
    assert_false(votes_for(3, 100, 2));
    assert_false(votes_for(4, 99, 2));
    assert_false(votes_for(4, 100, 1));
    assert_true(votes_for(4, 100, 2));
    f.now += 10000;
    f.tick(&f.io);
    assert_int_equal(f.candidacy.term, 5);
    assert_int_equal(f.candidacy.last_log_index, 0);
}

/* Nothing is known to be committed, as after a restart. */
static void test_committed_entries_are_not_replaced(void **state)
{
    (void)state;
    f.guard.old_log.uncommitted_max = 3;
    append(1, 1, 9, 0);
    drain();
    append(2, 6, 1, 0);
    assert_int_equal(f.fatal_errors, 1);
    assert_int_equal(raft_last_index(&f.raft), 10);
    append(2, 7, 1, 0);
    drain();
    assert_int_equal(f.fatal_errors, 1);
    assert_int_equal(raft_last_index(&f.raft), 8);
}

static void test_snapshot_is_not_contradicted(void **state)
{
    (void)state;
    f.guard.old_log.uncommitted_max = 3;
    start_snapshot();
    drain();
    append(2, 2, 1, 0);
    assert_int_equal(f.fatal_errors, 1);
}

static void test_late_pre_vote_result_keeps_the_term(void **state)
{
    const raft_term term = raft_current_term(&f.raft);
    const struct raft_request_vote_result refusal = {
        .version = 2, .term = term + 1, .pre_vote = true};
    (void)state;
    assert_int_equal(raft_state(&f.raft), RAFT_FOLLOWER);
    deliver(PEER, (struct raft_message){.type = RAFT_REQUEST_VOTE_RESULT,
                                        .request_vote_result = refusal});
    assert_int_equal(raft_current_term(&f.raft), term);
}

static void test_seed_depends_on_id(void **state)
{
    static struct raft servers[2];
    static struct raft_io io[2];
    static struct raft_guard guards[2];
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        servers[i] = (struct raft){.id = i + 1, .io = &io[i], .data = &guards[i]};
        raft_seed(&servers[i], 42);
        raft_guard_attach(&guards[i], &servers[i]);
    }
    assert_int_not_equal(servers[0].random, servers[1].random);
}

/* Defined only under LeakSanitizer. */
void __lsan_disable(void) __attribute__((weak));
void __lsan_enable(void) __attribute__((weak));

static void test_rejected_assign_is_not_pending(void **state)
{
    static struct raft_change change;
    struct raft_append_entries_result disk_full = {
        .version = 2, .term = 2, .last_log_index = 5, .features = 1, .capacity = 0};
    (void)state;
    become_leader_with_snapshot();
    raft_set_capacity_threshold(&f.raft, 1);
    for (raft_id id = PEER; id <= LAGGING_PEER; id++)
        deliver(id, (struct raft_message){.type = RAFT_APPEND_ENTRIES_RESULT,
                                          .append_entries_result = disk_full});
    if (__lsan_disable != NULL) /* libraft leaks the rejected entry */
        __lsan_disable();
    assert_int_equal(raft_changes_assign(&f.raft, &change, PEER, RAFT_STANDBY, NULL), RAFT_NOSPACE);
    if (__lsan_enable != NULL)
        __lsan_enable();
    assert_false(raft_changes_pending(&f.raft));
}

/* ---- disk errors ---- */

static int fail_write(struct raft_io *io, unsigned long long value)
{
    (void)io, (void)value;
    return RAFT_IOERR;
}

static void test_disk_errors_are_fatal(void **state)
{
    (void)state;
    f.guard.backend.set_term = f.guard.backend.set_vote = f.guard.backend.truncate = fail_write;
    f.io.set_term(&f.io, 2);
    f.io.set_vote(&f.io, PEER);
    f.io.truncate(&f.io, 1);
    assert_int_equal(f.fatal_errors, 3);
}

static void test_write_age_is_tracked(void **state)
{
    (void)state;
    append(1, 1, 1, 1);
    f.now += 30;
    append(1, 2, 1, 1);
    assert_int_equal(raft_guard_append_ms(&f.guard), 30);
    drain();
    assert_int_equal(f.response.last_log_index, 3);
    assert_int_equal(raft_guard_append_ms(&f.guard), 0);
}

static void test_write_retry_is_fatal(void **state)
{
    struct raft_trace trace;
    struct raft_tracer_info event = {.diagnostic.message = "retry failed write (write failed: -5)"};
    (void)state;
    raft_trace_init(&trace, on_fatal, NULL);
    trace.tracer.emit(&trace.tracer, RAFT_TRACER_DIAGNOSTIC, &event);
    assert_int_equal(f.fatal_errors, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_install_during_snapshot, setup, teardown),
        cmocka_unit_test_setup_teardown(test_install_during_install, setup, teardown),
        cmocka_unit_test_setup_teardown(test_failed_snapshot_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_newer_snapshot_is_sent_with_its_term, setup, teardown),
        cmocka_unit_test_setup_teardown(test_snapshot_waits_for_log_write, setup, teardown),
        cmocka_unit_test_setup_teardown(test_close_during_snapshot_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_change_during_snapshot_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_truncation_during_snapshot, setup, teardown),
        cmocka_unit_test_setup_teardown(test_truncation_waits_for_space, setup, teardown),
        cmocka_unit_test_setup_teardown(test_snapshot_waits_for_truncation, setup, teardown),
        cmocka_unit_test_setup_teardown(test_close_during_truncation_and_install, setup, teardown),
        cmocka_unit_test_setup_teardown(test_append_before_snapshot, setup, teardown),
        cmocka_unit_test_setup_teardown(test_commit_index_never_decreases, setup, teardown),
        cmocka_unit_test_setup_teardown(test_late_pre_vote_result_keeps_the_term, setup, teardown),
        cmocka_unit_test_setup_teardown(test_entry_after_a_pause_is_sent_at_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_lost_entries_are_sent_again, setup, teardown),
        cmocka_unit_test_setup_teardown(test_old_leader_sends_no_entries, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_vote_for_a_log_that_lacks_commits, setup, teardown),
        cmocka_unit_test_setup_teardown(test_committed_entries_are_not_replaced, setup, teardown),
        cmocka_unit_test_setup_teardown(test_snapshot_is_not_contradicted, setup, teardown),
        cmocka_unit_test(test_seed_depends_on_id),
        cmocka_unit_test_setup_teardown(test_rejected_assign_is_not_pending, setup, teardown),
        cmocka_unit_test_setup_teardown(test_disk_errors_are_fatal, setup, teardown),
        cmocka_unit_test_setup_teardown(test_write_age_is_tracked, setup, teardown),
        cmocka_unit_test_setup_teardown(test_write_retry_is_fatal, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
