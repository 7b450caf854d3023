/* SPDX-License-Identifier: Apache-2.0 */
/* What the core does when leadership changes, when its log is old, and when it stops. The simulation covers the rest. */
#include "coordinator/core/core.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/proto/msg_publish.h"
#include "common/proto/msg_read.h"
#include "coordinator/leader/daemon/log_check.h"
#include "coordinator/leader/txn/publish_daemon.h"
#include "tests/lib/coordinator_scene.h"

enum { LEASE_MS = 1000, CALLS_MAX = 32 };

static struct {
    struct coordinator_scene scene;
    struct coordinator_core core;
    struct call {
        rpc_done *done;
        void *data;
    } calls[CALLS_MAX];
    unsigned call_count;
    int err; /* of the last request */
    struct tg_errmsg error;
} f;

static void on_call(struct network *network, struct network_node to, uint16_t type,
                    struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    (void)network, (void)to, (void)type, (void)timeout_ms;
    assert_true(f.call_count < CALLS_MAX);
    f.calls[f.call_count++] = (struct call){done, data};
    buf_close(header);
}

static void on_members_changed(void *data, const struct coordinator_infos *members)
{
    (void)data, (void)members;
}

/* A leader with a commit that no participant has confirmed. */
static int setup(void **state)
{
    static struct network network = {.call = on_call};
    const struct coordinator_core_options options = {
        .self = FAKE_CONSENSUS_ID,
        .participant_lease_ms = LEASE_MS,
        .daemons = {.publish_wait_ms = 300000,
                    .archive_after_ms = 300000,
                    .timeline_sealed_bytes = 1 << 20,
                    .limits = {100, 100, 1 << 20, 300000, false},
                    .state_memory_max = 1 << 30}};

    (void)state;
    coordinator_scene_open(&f.scene);
    coordinator_core_init(&f.core, &options);
    coordinator_core_open(&f.core,
                          &(struct coordinator_env){.clock = &f.scene.clock.clock,
                                                    .random = random_system(),
                                                    .network = &network,
                                                    .consensus = f.scene.consensus,
                                                    .members_changed = on_members_changed});
    fake_consensus_set_observer(f.scene.fake,
                                &(struct consensus_observer){coordinator_core_on_leadership,
                                                             coordinator_core_on_applied, &f.core});
    coordinator_scene_load(&f.scene, 1, "l", LOAD_FINISH_COMMIT);
    return 0;
}

/* Proposals and requests complete after the core has stopped. */
static int teardown(void **state)
{
    (void)state;
    coordinator_core_stop(&f.core);
    coordinator_scene_close(&f.scene);
    while (f.call_count > 0) {
        const struct call call = f.calls[--f.call_count];
        call.done(call.data, &(struct rpc_reply){.err = TG_CANCELED, .message = ""});
    }
    coordinator_core_close(&f.core);
    return 0;
}

static void test_deposed_leader_resets_every_daemon(void **state)
{
    (void)state;
    coordinator_core_tick(&f.core);
    assert_non_null(coordinator_core_daemon(&f.core, &publish_daemon)->calls);
    fake_consensus_set_leader(f.scene.fake, false);
    coordinator_core_tick(&f.core);
    for (struct daemon **daemon = f.core.daemons; *daemon != NULL; daemon++)
        assert_null((*daemon)->calls);
}

static void elect(void)
{
    fake_consensus_set_leader(f.scene.fake, false);
    fake_clock_advance_ms(&f.scene.clock, 2 * LEASE_MS);
    fake_consensus_set_leader(f.scene.fake, true);
}

static struct log_points only(struct log_point point)
{
    return (struct log_points){.count = point.closed_us != 0, .list = {point}};
}

/* The probes are the first calls of a new leader. */
static void answer_probe(struct log_point seen)
{
    const struct call call = f.calls[--f.call_count];

    coordinator_scene_reply(MSG_PUBLISH, call.done, call.data, 0,
                            &(struct msg_publish_reply){.seen = only(seen)});
}

static bool is_publishing(void)
{
    coordinator_core_tick(&f.core);
    return coordinator_core_daemon(&f.core, &publish_daemon)->calls != NULL;
}

static void on_response(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    (void)data, (void)header;
    f.err = tg_fail(&f.error, err, "%s", error->text);
}

static int request(uint16_t type, const void *message)
{
    struct buf header = BUF_INIT;

    f.err = TG_TIMEOUT;
    record_encode(message_find(type)->request, message, &header);
    dispatch_call(&f.core.dispatch, type, buf_slice(&header), on_response, NULL);
    buf_close(&header);
    fake_consensus_run(f.scene.fake);
    return f.err;
}

static int read_table(void)
{
    return request(MSG_READ_POINT, &(struct msg_read_point){.db = "d", .table = "t"});
}

static int send_heartbeat(struct log_point seen)
{
    const struct participant_info *node = coordinator_scene_state(&f.scene)->participants.list;

    return request(
        MSG_HEARTBEAT,
        &(struct msg_heartbeat){.node = node->node, .epoch = node->epoch, .seen = only(seen)});
}

/* A point that is this much later than the end of the log. */
static struct log_point point_after(uint64_t us)
{
    coordinator_scene_commit_visibly(&f.scene);
    struct log_point point = state_log_point(coordinator_scene_state(&f.scene));

    point.closed_us += us;
    return point;
}

static void test_new_leader_renews_leases_and_waits_for_a_majority(void **state)
{
    const struct log_point seen = point_after(0);

    (void)state;
    elect();
    assert_true(health_has_lease(&f.core.health, 1, clock_monotonic_ms(&f.scene.clock.clock)));
    answer_probe(seen);
    assert_false(is_publishing());
    assert_int_equal(read_table(), TG_BUSY);
    answer_probe(seen);
    assert_int_equal(read_table(), TG_BUSY); /* only the third may know of the last commit */
    fake_clock_advance_ms(&f.scene.clock, LOG_CHECK_PROBES_MS);
    coordinator_core_tick(&f.core);
    assert_int_equal(read_table(), 0);
    assert_true(is_publishing());
}

static void test_participant_that_is_down_delays_nothing(void **state)
{
    const struct log_point seen = point_after(0);

    (void)state;
    elect();
    answer_probe(seen);
    answer_probe(seen);
    const struct call call = f.calls[--f.call_count];
    coordinator_scene_reply(MSG_PUBLISH, call.done, call.data, TG_UNREACHABLE, NULL);
    assert_int_equal(read_table(), 0);
}

static int send_heartbeat_of(uint32_t index, enum heartbeat_phase phase)
{
    const struct participant_info *node =
        &coordinator_scene_state(&f.scene)->participants.list[index];

    return request(
        MSG_HEARTBEAT,
        &(struct msg_heartbeat){.node = node->node, .epoch = node->epoch, .phase = (uint8_t)phase});
}

static void test_probes_are_not_awaited_once_all_participants_agree(void **state)
{
    (void)state;
    elect();
    assert_int_equal(send_heartbeat_of(0, PHASE_SERVING), TG_BUSY);
    assert_int_equal(send_heartbeat_of(1, PHASE_SERVING), TG_BUSY);
    assert_int_equal(send_heartbeat_of(2, PHASE_SERVING), 0);
    assert_int_equal(read_table(), 0);
}

static void test_starting_participant_is_probed_at_once_but_only_once(void **state)
{
    const struct log_point seen = point_after(0);

    (void)state;
    elect();
    for (int i = 0; i < 3; i++)
        answer_probe(seen);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(send_heartbeat_of(0, PHASE_STARTING), 0);
        assert_int_equal(f.core.health.log_reports.probes, 1);
    }
    answer_probe(seen);
    assert_true(health_find(&f.core.health, 1)->was_reached);
}

static void test_new_leader_serves_reads_with_one_participant(void **state)
{
    (void)state;
    elect();
    fake_clock_advance_ms(&f.scene.clock, LOG_CHECK_MS);
    coordinator_core_tick(&f.core);
    assert_int_equal(f.scene.consensus->log_check, LOG_CURRENT);
    assert_int_equal(read_table(), TG_BUSY);
    assert_int_equal(send_heartbeat((struct log_point){0}), 0);
    assert_int_equal(read_table(), 0);
}

static void run_check(void)
{
    fake_clock_advance_ms(&f.scene.clock, 500);
    coordinator_core_tick(&f.core);
    fake_consensus_run(f.scene.fake);
}

static void test_old_log_is_neither_served_nor_changed(void **state)
{
    const struct log_point known = point_after(0), lost = point_after(1);

    (void)state;
    elect();
    answer_probe(lost);
    answer_probe(known);
    answer_probe(known);
    assert_int_equal(read_table(), TG_BUSY);
    /* It may only have been replaced. */
    assert_int_equal(f.scene.consensus->log_check, LOG_UNCHECKED);
    run_check();
    assert_int_equal(read_table(), TG_STALE);
    assert_string_equal(f.error.text, "could not read table d.t: " LOG_OLD_REASON);
    assert_int_equal(send_heartbeat(known), TG_STALE);
    assert_int_equal(request(MSG_REGISTER, &(struct msg_register){0}), TG_STALE);
    assert_int_equal(request(MSG_LOAD_FAILED, &(struct msg_load_failed){0}), TG_BUSY);
    assert_false(is_publishing());
}

static void test_lost_point_is_missed_after_later_entries(void **state)
{
    const struct log_point known = point_after(0), lost = point_after(1);
    struct log_point foreign = lost;

    (void)state;
    foreign.cluster++;
    for (int i = 0; i < 2; i++) {
        elect();
        for (int k = 0; k < 3; k++)
            answer_probe(known);
        assert_int_equal(
            request(MSG_QUERY, &(struct msg_query){.kind = QUERY_CLUSTER, .user = "root"}), 0);
    }
    assert_true(coordinator_scene_state(&f.scene)->timestamp_us > lost.closed_us);
    assert_int_equal(send_heartbeat(foreign), TG_FENCED); /* and says nothing about this log */
    assert_int_equal(send_heartbeat(known), 0);
    assert_int_equal(send_heartbeat(lost), TG_BUSY);

    fake_consensus_do(f.scene.fake, &(struct command){.type = COMMAND_RECOVER,
                                                      .recover.skipped_ids = RECOVER_SKIPPED_IDS});
    assert_false(state_lacks_point(coordinator_scene_state(&f.scene), &lost));
}

/* The log passes the point with a leader, as when the clock was restored too, and has many more
 * gaps. */
static void test_lost_point_is_missed_whatever_the_time(void **state)
{
    struct state *log = (struct state *)coordinator_scene_state(&f.scene);
    const struct log_point known = point_after(0);
    struct log_point lost = known;
    uint64_t us = known.closed_us;

    (void)state;
    lost.closed_us += 1500;
    for (int i = 0; i < 500; i++, us += 2000)
        log_gaps_add(&log->gaps, (struct log_gap){us, us + 1000});
    log->timestamp_us = us;
    assert_false(state_lacks_point(log, &known));
    assert_true(state_lacks_point(log, &lost));
    for (int i = 0; i < LOG_GAPS_MAX; i++, us += 2000)
        log_gaps_add(&log->gaps, (struct log_gap){us, us + 1000});
    lost.since_us = known.closed_us + 1000; /* now a true point, whose gap is forgotten */
    assert_false(state_lacks_point(log, &lost));
}

static void test_point_before_a_gap_stays_until_it_is_checked(void **state)
{
    const struct log_point lost = point_after(1);
    struct log_points held = only(lost);
    const struct log_points before = held;

    (void)state;
    elect();
    for (int k = 0; k < 3; k++)
        answer_probe((struct log_point){0});
    assert_int_equal(read_table(), TG_BUSY); /* without points, only heartbeats tell */
    for (int k = 0; k < 2; k++) {
        assert_int_equal(
            request(MSG_QUERY, &(struct msg_query){.kind = QUERY_CLUSTER, .user = "root"}), 0);
        const struct log_point later = state_log_point(coordinator_scene_state(&f.scene));
        assert_true(log_points_add(&held, &later));
    }
    log_points_trim(&held, &before);
    assert_int_equal(held.count, 2);
    assert_int_equal(request(MSG_HEARTBEAT, &(struct msg_heartbeat){.seen = held}), TG_BUSY);
    run_check();
    assert_int_equal(read_table(), TG_STALE);

    const struct log_points checked = held;
    log_points_trim(&held, &checked);
    assert_int_equal(held.count, 1);
    assert_true(held.list[0].closed_us > lost.closed_us);
}

static void test_versions_count_until_a_recovery(void **state)
{
    const struct state *log = coordinator_scene_state(&f.scene);
    const struct tablet *tablet = log->catalog.tablets;
    const version_t committed = tablet->table->committed;

    (void)state;
    assert_false(state_lacks_version(log, tablet->id, committed));
    assert_true(state_lacks_version(log, tablet->id, committed + 1));
    assert_true(state_lacks_version(log, log->next_tablet, 1));
    fake_consensus_do(f.scene.fake, &(struct command){.type = COMMAND_RECOVER,
                                                      .recover.skipped_ids = RECOVER_SKIPPED_IDS});
    assert_false(state_lacks_version(log, tablet->id, committed + 1));
}

/* The status of coordinator 2, if it had applied these gaps. */
static bool is_reported_diverged(const struct log_gaps *gaps, uint64_t closed_us)
{
    struct state *log = (struct state *)coordinator_scene_state(&f.scene);
    const struct coordinator_infos members = {.count = 1, .list = {{.id = FAKE_CONSENSUS_ID + 1}}};
    struct msg_status_reply status = {.coordinator = members.list[0].id,
                                      .applied = state_log_point(log),
                                      .gaps_hash = log_gaps_hash(gaps)};

    status.applied.closed_us = closed_us;
    status.applied.since_us = gaps->list[0].before_us;
    log->coordinators.count = 1;
    log->coordinators.list[0].id = status.coordinator;
    peer_watch_set(&f.core.peers, &members);
    peer_table_update(&f.core.peers.table, &status, clock_monotonic_us(&f.scene.clock.clock),
                      clock_monotonic_us(&f.scene.clock.clock));
    return status_source_facts(&f.core.status)->coordinators[0].has_diverged;
}

/* Both logs had a leader of the same term. Raft has kept the peer's entries, and appended this log's. */
static void test_diverged_coordinator_is_reported(void **state)
{
    struct state *log = (struct state *)coordinator_scene_state(&f.scene);
    const uint64_t us = point_after(0).closed_us;
    struct log_gaps other = log->gaps;

    (void)state;
    log_gaps_add(&log->gaps, (struct log_gap){us, us + 200});
    log->timestamp_us = us + 300;
    assert_false(is_reported_diverged(&other, us));           /* behind */
    assert_false(is_reported_diverged(&log->gaps, us + 400)); /* ahead */
    assert_false(is_reported_diverged(&log->gaps, us + 300));
    log_gaps_add(&other, (struct log_gap){us, us + 100});
    assert_true(is_reported_diverged(&other, us + 300));

    log_gaps_add(&log->gaps, (struct log_gap){us + 300, us + 500}); /* the next election */
    log_gaps_add(&other, log->gaps.list[0]);
    log->timestamp_us = us + 500;
    assert_false(is_reported_diverged(&log->gaps, us + 500));
    assert_true(is_reported_diverged(&other, us + 500));
}

static uint64_t old_labels_bytes_max(void)
{
    fake_clock_advance_ms(&f.scene.clock, LEASE_MS / 2);
    coordinator_core_tick(&f.core);
    fake_consensus_run(f.scene.fake);
    return coordinator_scene_state(&f.scene)->limits.old_labels_bytes_max;
}

static void test_old_labels_get_only_spare_memory(void **state)
{
    uint64_t *max = &f.core.context.options.state_memory_max;

    (void)state;
    assert_int_equal(old_labels_bytes_max(), *max / 16 * 5);
    *max = state_bytes(coordinator_scene_state(&f.scene)) * 33 / 32;
    assert_int_equal(old_labels_bytes_max(), 0);
    assert_false(coordinator_scene_state(&f.scene)->limits.state_full);
}

/* The archiver also runs after each batch, and may evict before the first tick. */
static void test_old_labels_get_memory_without_a_tick(void **state)
{
    (void)state;
    fake_consensus_run(f.scene.fake);
    assert_true(coordinator_scene_state(&f.scene)->limits.old_labels_bytes_max > 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_deposed_leader_resets_every_daemon),
        TEST(test_old_labels_get_only_spare_memory),
        TEST(test_old_labels_get_memory_without_a_tick),
        TEST(test_new_leader_renews_leases_and_waits_for_a_majority),
        TEST(test_probes_are_not_awaited_once_all_participants_agree),
        TEST(test_starting_participant_is_probed_at_once_but_only_once),
        TEST(test_new_leader_serves_reads_with_one_participant),
        TEST(test_old_log_is_neither_served_nor_changed),
        TEST(test_lost_point_is_missed_after_later_entries),
        TEST(test_participant_that_is_down_delays_nothing),
        TEST(test_lost_point_is_missed_whatever_the_time),
        TEST(test_point_before_a_gap_stays_until_it_is_checked),
        TEST(test_versions_count_until_a_recovery),
        TEST(test_diverged_coordinator_is_reported),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
