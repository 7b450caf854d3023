/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for replication with failing, unresponsive and lagging replicas. */
#include "participant/ingest/replicator.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "common/base/knob.h"
#include "tests/lib/fake_load_world.h"

enum { BUCKETS = 4, PIECE = 1000 };

struct fixture {
    struct fake_load_world world;
    struct msg_txn_begin_reply plan;
    struct rowset_meta metas[BUCKETS];
    struct digest_stream *digests[BUCKETS];
    struct replicator *replicator;
    struct peer_monitor monitor;
    unsigned polls;
    unsigned stop_after;
    unsigned waits; /* polls that found no outcome */
    unsigned wakes;
};

/* A clock that advances 100 ms whenever it is read. */
static uint64_t now_us;
static uint64_t fast_now(struct clock *clock)
{
    (void)clock;
    return now_us += 100000;
}
static struct clock fast = {.wall_us = fast_now, .monotonic_us = fast_now};

static bool stopped(void *ctx, struct tg_errmsg *msg)
{
    struct fixture *f = ctx;
    if (f->stop_after == 0 || ++f->polls < f->stop_after)
        return false;
    tg_fail(msg, TG_CANCELED, "told to stop");
    return true;
}

/* `peers` has an entry for each replica, or is NULL. */
static void setup_nodes(struct fixture *f, bool write_all, bool holds_pieces, uint32_t replicas,
                        const struct participant_verdict *peers)
{
    memset(f, 0, sizeof *f);
    fake_load_world_init(&f->world, KEY_DUPLICATE, 1, "k INT", BUCKETS);
    f->world.replicas = replicas;
    pthread_mutex_init(&f->monitor.lock, NULL);
    if (peers != NULL)
        peer_monitor_follow(&f->monitor, 1, peers, replicas);
    f->world.calls.monitor = &f->monitor;
    f->world.write_all = write_all;
    msg_txn_begin_reply_init(&f->plan);
    fake_load_world_plan(&f->world, &f->plan);
    struct replicator_options options = {.calls = &f->world.calls,
                                         .clock = &fast,
                                         .plan = &f->plan,
                                         .node = 1,
                                         .epoch = 1,
                                         .backlog_bytes = 3 * REPLICATOR_MESSAGE_BYTES,
                                         .poll_ms = 1,
                                         .holds_pieces = holds_pieces,
                                         .stopped = stopped,
                                         .ctx = f};
    assert_int_equal(replicator_open(&options, &f->replicator), 0);
    for (uint32_t b = 0; b < BUCKETS; b++) {
        rowset_meta_init(&f->metas[b]);
        f->metas[b].tablet = 100 + b;
        f->metas[b].rowset = FAKE_ROWSET;
        f->metas[b].txn = f->plan.txn;
        f->metas[b].table = f->plan.table;
        f->digests[b] = digest_stream_open();
    }
}

static void setup_with(struct fixture *f, bool write_all, bool holds_pieces)
{
    setup_nodes(f, write_all, holds_pieces, 3, NULL);
}

static void setup(struct fixture *f, bool write_all)
{
    setup_with(f, write_all, false);
}

static void teardown(struct fixture *f)
{
    replicator_close(f->replicator);
    fake_load_world_close(&f->world); /* delivers responses after the replicator is closed */
    for (uint32_t b = 0; b < BUCKETS; b++) {
        rowset_meta_close(&f->metas[b]);
        digest_stream_close(f->digests[b]);
    }
    msg_txn_begin_reply_close(&f->plan);
}

static int put(struct fixture *f, uint32_t bucket, size_t len, struct tg_errmsg *msg)
{
    uint8_t *bytes = calloc(1, len);
    memset(bytes, (int)bucket + 1, len);
    uint64_t offset = f->metas[bucket].bytes;
    rowset_meta_add_block(&f->metas[bucket], offset, (uint32_t)len, 1, 0, slice_str("a"),
                          slice_str("a"));
    f->metas[bucket].bytes += len;
    f->metas[bucket].rows++;
    digest_stream_add(f->digests[bucket], bytes, len);
    int err = replicator_piece(f->replicator, bucket, offset, slice_of(bytes, len), msg);
    free(bytes);
    return err;
}

static void on_wake(void *data)
{
    ((struct fixture *)data)->wakes++;
}

static int seal(struct fixture *f, struct tg_errmsg *msg)
{
    static const uint32_t ALL[BUCKETS] = {0, 1, 2, 3};
    const struct rowset_meta *metas[BUCKETS];
    for (uint32_t b = 0; b < BUCKETS; b++) {
        f->metas[b].digest = digest_stream_value(f->digests[b]);
        metas[b] = &f->metas[b];
    }
    replicator_seal(f->replicator, ALL, metas, BUCKETS);
    int err;
    while (!replicator_poll(f->replicator, on_wake, f, &err, msg)) {
        assert_int_equal(f->wakes, f->waits++);
        replicator_wake(f->replicator);
        replicator_wake(f->replicator);
        assert_int_equal(f->wakes, f->waits);
    }
    return err;
}

static void check_sealed(struct fixture *f, uint8_t bits)
{
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(replicator_sealed(f->replicator, b), bits);
}

static void test_replicas_get_identical_bytes(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup(&f, false);
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_int_equal(seal(&f, &msg), 0);
    check_sealed(&f, 7);
    for (uint32_t n = 1; n <= 3; n++) {
        assert_int_equal(f.world.messages[n], 1);
        assert_int_equal(f.world.bulk_messages[n], 0);
        for (uint32_t b = 0; b < BUCKETS; b++) {
            assert_true(f.world.tablets[n][b].sealed);
            assert_int_equal(f.world.tablets[n][b].content.len, PIECE);
        }
    }
    teardown(&f);
}

static void test_large_content_is_split(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup(&f, false);
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, 2500000, &msg), 0);
    assert_int_equal(seal(&f, &msg), 0);
    check_sealed(&f, 7);
    assert_true(f.world.messages[2] >= 8);
    assert_int_equal(f.world.bulk_messages[2], f.world.messages[2]);
    teardown(&f);
}

/* The limit on bytes alone would let small messages exceed the calls of a connection. */
static void test_messages_in_flight_are_bounded(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup(&f, false);
    f.world.silent[3] = true;
    knobs_drawn[KNOB_REPLICATOR_MESSAGE_BYTES] = 128;
    const int err = put(&f, 0, 128 * 2 * RPC_CALLS_MAX, &msg);
    knobs_drawn[KNOB_REPLICATOR_MESSAGE_BYTES] = 0;
    assert_int_equal(err, 0);
    assert_int_equal(f.world.messages[2], 2 * RPC_CALLS_MAX);
    assert_in_range(f.world.messages[3], 1, RPC_CALLS_MAX / 2);
    teardown(&f);
}

static void test_load_waits_while_others_fill_the_connection(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup(&f, false);
    f.world.silent[3] = true;
    f.stop_after = 1;
    peer_monitor_follow(&f.monitor, 1, &(struct participant_verdict){.node = 3}, 1);
    peer_monitor_queue(&f.monitor, 3, RPC_QUEUED_BYTES_MAX / 2);
    assert_int_equal(put(&f, 0, REPLICATOR_MESSAGE_BYTES, &msg), 0);
    assert_int_equal(put(&f, 0, REPLICATOR_MESSAGE_BYTES, &msg), TG_CANCELED);
    assert_int_equal(f.world.messages[3], 1);
    teardown(&f);
}

static void test_needed_replica_may_stall_for_longer(void **state)
{
    (void)state;
    for (int is_needed = 0; is_needed <= 1; is_needed++) {
        const uint64_t limit_ms = is_needed ? REPLICATOR_SEAL_MS : REPLICATOR_SLOW_MS;
        struct fixture f;
        struct tg_errmsg msg = {0};

        setup(&f, is_needed);
        f.world.silent[3] = true;
        for (int i = 0; i < 3; i++)
            assert_int_equal(put(&f, 0, REPLICATOR_MESSAGE_BYTES, &msg), 0);
        const uint64_t began = now_us;
        assert_int_equal(put(&f, 0, PIECE, &msg), is_needed ? TG_QUORUM : 0);
        assert_in_range((now_us - began) / 1000, limit_ms, limit_ms + 2000);
        teardown(&f);
    }
}

static void test_held_pieces_are_never_sent(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup_with(&f, false, true);
    assert_int_equal(put(&f, 0, PIECE, &msg), 0);
    assert_int_equal(put(&f, 1, REPLICATOR_MESSAGE_BYTES, &msg), TG_BUSY);
    for (uint32_t n = 1; n <= 3; n++)
        assert_int_equal(f.world.messages[n], 0);
    teardown(&f);
}

static void test_stalled_replica_is_dropped(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state; /* rule 20 (a slow replica cannot stall a load) */
    setup(&f, false);
    f.world.silent[3] = true;
    for (int i = 0; i < 6; i++)
        assert_int_equal(put(&f, 0, REPLICATOR_MESSAGE_BYTES, &msg), 0);
    for (uint32_t b = 1; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_true(f.world.messages[3] <= 4);
    assert_int_equal(seal(&f, &msg), 0);
    check_sealed(&f, 3);
    teardown(&f);
}

static void test_straggler_wait_is_bounded(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup(&f, false);
    f.world.silent[2] = true;
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    uint64_t began = now_us;
    assert_int_equal(seal(&f, &msg), 0);
    assert_true(now_us - began < (REPLICATOR_GRACE_MS + 1000) * UINT64_C(1000));
    check_sealed(&f, 5);
    teardown(&f);
}

static void test_lost_quorum_names_tablet(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup(&f, false);
    f.world.replicate_err[1] = TG_NOSPACE;
    f.world.silent[2] = true;
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_int_equal(seal(&f, &msg), TG_QUORUM);
    assert_non_null(
        strstr(msg.text, "tablet 100 succ replica num 1 < load required replica num 2"));
    teardown(&f);
}

static void test_write_all_needs_every_replica(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup(&f, true);
    f.world.replicate_err[3] = TG_UNREACHABLE;
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_int_equal(seal(&f, &msg), TG_QUORUM);
    teardown(&f);
}

static void test_lagging_replica_is_skipped(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state; /* rule 3 (lagging replicas do not count) */
    setup(&f, false);
    for (uint32_t b = 0; b < BUCKETS; b++)
        f.plan.tablets[b].lagging = 2;
    f.world.silent[2] = true;
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_int_equal(seal(&f, &msg), 0);
    assert_int_equal(f.waits, 0);
    assert_int_equal(f.world.tablets[2][0].content.len, 0);
    teardown(&f);

    setup(&f, false);
    for (uint32_t b = 0; b < BUCKETS; b++)
        f.plan.tablets[b].lagging = 2;
    f.world.replicate_err[3] = TG_UNREACHABLE;
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_int_equal(seal(&f, &msg), TG_QUORUM);
    teardown(&f);
}

/* A replica that is catching up receives writes but does not count toward the quorum. */
static void test_catching_up_replica_is_not_in_quorum(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup(&f, false);
    for (uint32_t b = 0; b < BUCKETS; b++)
        f.plan.tablets[b].lagging = f.plan.tablets[b].catching_up = 2;
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_int_equal(seal(&f, &msg), 0);
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(replicator_sealed(f.replicator, b), 7);
    teardown(&f);

    setup(&f, false);
    for (uint32_t b = 0; b < BUCKETS; b++)
        f.plan.tablets[b].lagging = f.plan.tablets[b].catching_up = 2;
    f.world.replicate_err[3] = TG_UNREACHABLE;
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_int_equal(seal(&f, &msg), TG_QUORUM);
    teardown(&f);

    /* Its failure does not affect the quorum. */
    setup(&f, false);
    for (uint32_t b = 0; b < BUCKETS; b++)
        f.plan.tablets[b].lagging = f.plan.tablets[b].catching_up = 2;
    f.world.replicate_err[2] = TG_UNREACHABLE;
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_int_equal(seal(&f, &msg), 0);
    teardown(&f);
}

static void test_stop_cancels_wait(void **state)
{
    struct fixture f;
    struct tg_errmsg msg = {0};
    (void)state;
    setup(&f, false);
    f.world.silent[1] = f.world.silent[2] = f.world.silent[3] = true;
    f.stop_after = 3;
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(&f, b, PIECE, &msg), 0);
    assert_int_equal(seal(&f, &msg), TG_CANCELED);
    assert_string_equal(msg.text, "told to stop");
    teardown(&f);
}

static void judge_third_slow(struct fixture *f)
{
    static const struct participant_verdict peers[] = {
        {.node = 1}, {.node = 2}, {.node = 3, .cause = SLOW_DISK}};

    peer_monitor_follow(&f->monitor, 1, peers, 3);
}

static int put_and_seal(struct fixture *f)
{
    struct tg_errmsg msg = {0};
    for (uint32_t b = 0; b < BUCKETS; b++)
        assert_int_equal(put(f, b, PIECE, &msg), 0);
    return seal(f, &msg);
}

static void test_slow_replica_is_awaited_only_for_a_quorum(void **state)
{
    (void)state;
    for (int needed = 0; needed < 3; needed++) {
        struct fixture f;
        setup(&f, needed == 1);
        judge_third_slow(&f);
        f.world.replicate_err[2] = needed == 2 ? TG_IO : 0;
        f.world.silent[3] = true;
        assert_int_equal(put_and_seal(&f), needed ? TG_QUORUM : 0);
        assert_int_equal(f.waits > 0, needed > 0);
        teardown(&f);
    }
}

static void test_slow_replica_does_not_replace_a_late_one(void **state)
{
    (void)state;
    struct fixture f;
    setup(&f, false);
    judge_third_slow(&f);
    f.world.silent[2] = true;
    const uint64_t began = now_us;
    assert_int_equal(put_and_seal(&f), 0);
    assert_true(now_us - began >= REPLICATOR_SEAL_MS * UINT64_C(1000));
    teardown(&f);
}

static void test_late_replicas_are_reported_if_they_share_a_domain(void **state)
{
    static struct node_evidence evidence;

    (void)state;
    for (uint16_t domain = 3; domain <= 4; domain++) {
        const struct participant_verdict peers[] = {{.node = 1, .domain = 1},
                                                    {.node = 2, .domain = 2},
                                                    {.node = 3, .domain = 3},
                                                    {.node = 4, .domain = domain}};
        struct fixture f;

        setup_nodes(&f, false, false, 4, peers);
        f.world.silent[3] = f.world.silent[4] = true;
        assert_int_equal(put_and_seal(&f), TG_QUORUM);
        f.monitor.clock = &fast;
        f.monitor.peers[2].written_us = f.monitor.peers[3].written_us = now_us; /* no tick runs */
        peer_monitor_report(&f.monitor, &evidence);
        assert_int_equal(evidence.peers[2].late_us > 0, domain == 3);
        assert_int_equal(evidence.peers[3].late_us > 0, domain == 3);
        teardown(&f);
    }
}

static void test_queue_of_slow_replica_is_bounded_unless_needed(void **state)
{
    (void)state;
    for (unsigned needed = 0; needed < 2; needed++) {
        struct fixture f;
        setup(&f, needed);
        judge_third_slow(&f);
        peer_monitor_queue(&f.monitor, 3, REPLICATOR_SLOW_QUEUE_BYTES);
        assert_int_equal(put_and_seal(&f), 0);
        assert_int_equal(f.world.messages[3], needed);
        assert_int_equal(peer_monitor_state(&f.monitor, 3).queued_bytes,
                         REPLICATOR_SLOW_QUEUE_BYTES);
        teardown(&f);
    }
}

static void test_slow_replica_that_catches_up_replaces_a_failed_one(void **state)
{
    (void)state;
    for (int has_failed = 0; has_failed < 2; has_failed++) {
        struct fixture f;
        setup(&f, false);
        judge_third_slow(&f);
        for (uint32_t b = 0; b < BUCKETS; b++)
            for (unsigned i = 0; i < 3; i++)
                if (f.plan.tablets[b].replicas[i] == 3)
                    f.plan.tablets[b].lagging = f.plan.tablets[b].catching_up = (uint8_t)(1u << i);
        f.world.replicate_err[2] = has_failed ? TG_IO : 0;
        f.world.silent[2] = !has_failed;
        const uint64_t began = now_us;
        assert_int_equal(put_and_seal(&f), 0);
        assert_int_equal(now_us - began < REPLICATOR_SEAL_MS * UINT64_C(1000), has_failed);
        assert_true(replicator_needs_repair(f.replicator));
        teardown(&f);
    }
}

static void test_plan_may_span_all_participants(void **state)
{
    struct fixture f;

    (void)state;
    setup(&f, false);
    struct replicator_options options = {.calls = &f.world.calls,
                                         .clock = &fast,
                                         .plan = &f.plan,
                                         .node = 1,
                                         .epoch = 1,
                                         .poll_ms = 1,
                                         .stopped = stopped,
                                         .ctx = &f};
    /* The nodes with the replicas come last, so that they get the highest links. */
    struct load_plan_node *nodes = calloc(NODES_MAX, sizeof *nodes);
    const uint32_t others = NODES_MAX - f.plan.node_count;
    for (uint32_t i = 0; i < NODES_MAX; i++)
        nodes[i] =
            i < others ? (struct load_plan_node){.node = NODES_MAX - i} : f.plan.nodes[i - others];
    replicator_close(f.replicator);
    free(f.plan.nodes);
    f.plan.nodes = nodes;
    f.plan.node_count = NODES_MAX;
    assert_int_equal(replicator_open(&options, &f.replicator), 0);
    assert_int_equal(put_and_seal(&f), 0);
    check_sealed(&f, 7);
    teardown(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replicas_get_identical_bytes),
        cmocka_unit_test(test_large_content_is_split),
        cmocka_unit_test(test_messages_in_flight_are_bounded),
        cmocka_unit_test(test_load_waits_while_others_fill_the_connection),
        cmocka_unit_test(test_needed_replica_may_stall_for_longer),
        cmocka_unit_test(test_held_pieces_are_never_sent),
        cmocka_unit_test(test_stalled_replica_is_dropped),
        cmocka_unit_test(test_straggler_wait_is_bounded),
        cmocka_unit_test(test_lost_quorum_names_tablet),
        cmocka_unit_test(test_write_all_needs_every_replica),
        cmocka_unit_test(test_lagging_replica_is_skipped),
        cmocka_unit_test(test_catching_up_replica_is_not_in_quorum),
        cmocka_unit_test(test_slow_replica_is_awaited_only_for_a_quorum),
        cmocka_unit_test(test_slow_replica_does_not_replace_a_late_one),
        cmocka_unit_test(test_late_replicas_are_reported_if_they_share_a_domain),
        cmocka_unit_test(test_queue_of_slow_replica_is_bounded_unless_needed),
        cmocka_unit_test(test_slow_replica_that_catches_up_replaces_a_failed_one),
        cmocka_unit_test(test_plan_may_span_all_participants),
        cmocka_unit_test(test_stop_cancels_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
