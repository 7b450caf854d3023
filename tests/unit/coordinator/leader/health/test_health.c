/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of participant leases, probes and heartbeat responses. */
#include "coordinator/leader/health/health.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/state_builder.h"

static void test_lease_starts_with_leadership(void **state)
{
    struct health health;

    (void)state;
    health_init(&health, 5000, 100);
    assert_true(health_has_lease(&health, 1, 5100));
    assert_false(health_has_lease(&health, 1, 5101));
    struct msg_heartbeat message = {.node = 1, .epoch = 3};
    assert_int_equal(health_record_heartbeat(&health, &message, 6000), 0);
    assert_true(health_has_lease(&health, 1, 11000));
    assert_false(health_has_lease(&health, 1, 11001));
    health_reset(&health, 20000);
    assert_true(health_has_lease(&health, 1, 25000));
    health_close(&health);
}

static void test_node_limit(void **state)
{
    struct health health;

    (void)state;
    health_init(&health, 5000, 0);
    for (node_id node = 1; node <= NODES_MAX; node++)
        assert_int_equal(health_record_heartbeat(&health, &(struct msg_heartbeat){.node = node}, 1),
                         0);
    assert_int_equal(
        health_record_heartbeat(&health, &(struct msg_heartbeat){.node = NODES_MAX + 1}, 1),
        TG_LIMIT);
    health_close(&health);
}

static void test_heartbeat_reports_dead_transactions(void **state)
{
    struct state_builder b;
    struct msg_heartbeat message = {.node = 1};
    struct msg_heartbeat_reply reply;

    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 1);
    state_builder_db(&b, "d");
    state_builder_table(
        &b, &(struct state_builder_table){.db = "d", .table = "t", .buckets = 2, .replication = 1});
    txn_id visible = state_builder_load(&b, "d", "t", "v");
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", "running", true), 0);
    txn_id running = b.last.txn;
    uint64_t running_request = txn_table_find(&b.state.txns, running)->begin_key.request;
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", "aborted", true), 0);
    txn_id aborted = b.last.txn;
    uint64_t aborted_request = txn_table_find(&b.state.txns, aborted)->begin_key.request;
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, aborted), 0);
    tablet_id tablet = state_builder_find(&b, "d", "t")->tablets[0]->id;

    message.epoch = state_builder_epoch(&b, 1);
    message.staged = (txn_id[]){visible, running, aborted, 99999};
    message.staged_count = 4;
    message.live = (uint64_t[]){running_request, aborted_request, 55555};
    message.live_count = 3;
    message.tablets = (tablet_id[]){tablet, 99999};
    message.tablet_count = 2;
    assert_int_equal(health_build_response(&b.state, &message, false, 0, &reply), 0);
    /* Staged data below the low-water mark is garbage. An id that was never assigned (99999) is
     * unknown and must be kept. */
    assert_int_equal(reply.dead_count, 2);
    assert_int_equal(reply.dead[0], visible);
    assert_int_equal(reply.dead[1], aborted);
    assert_int_equal(reply.stopped_count, 1);
    assert_int_equal(reply.stopped[0], aborted_request);
    assert_int_equal(reply.dropped_count, 0); /* never assigned */
    assert_int_equal(reply.txn_low_water, running);
    assert_int_equal(reply.visible_count, 1);
    assert_int_equal(reply.visible[0].tablet, tablet);
    assert_int_equal(reply.visible[0].version, 1);
    assert_int_equal(reply.closed_us, b.state.timestamp_us);
    msg_heartbeat_reply_close(&reply);

    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, running), 0);
    assert_int_equal(state_builder_name(&b, COMMAND_DROP_TABLE, "d", "t", false, false), 0);
    assert_int_equal(health_build_response(&b.state, &message, false, 0, &reply), 0);
    assert_int_equal(reply.dropped_count, 1);
    assert_int_equal(reply.dropped[0], tablet);
    msg_heartbeat_reply_close(&reply);
    state_builder_close(&b);
}

/* A deposed leader may not know that the tablet has moved back, hence the barrier. */
static void test_moved_tablet_dropped_only_after_barrier(void **state)
{
    struct state_builder b;
    struct msg_heartbeat message = {.node = 2};
    struct msg_heartbeat_reply reply;

    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 2);
    state_builder_db(&b, "d");
    state_builder_table(
        &b, &(struct state_builder_table){.db = "d", .table = "t", .buckets = 2, .replication = 1});
    const struct table *table = state_builder_find(&b, "d", "t");
    unsigned away = tablet_slot(table->tablets[0], 2) < 0 ? 0 : 1;
    message.epoch = state_builder_epoch(&b, 2);
    message.tablets = (tablet_id[]){table->tablets[1 - away]->id};
    message.tablet_count = 1;
    assert_false(health_has_retired(&b.state, &message));
    message.tablets = (tablet_id[]){table->tablets[0]->id, table->tablets[1]->id};
    message.tablet_count = 2;
    assert_true(health_has_retired(&b.state, &message));
    assert_int_equal(health_build_response(&b.state, &message, false, 0, &reply), 0);
    assert_int_equal(reply.dropped_count, 0);
    msg_heartbeat_reply_close(&reply);
    assert_int_equal(health_build_response(&b.state, &message, true, 0, &reply), 0);
    assert_int_equal(reply.dropped_count, 1);
    assert_int_equal(reply.dropped[0], table->tablets[away]->id);
    msg_heartbeat_reply_close(&reply);
    state_builder_close(&b);
}

static void test_suspect_until_next_heartbeat(void **state)
{
    struct health health;
    struct msg_heartbeat message = {.node = 1, .epoch = 1};

    (void)state;
    health_init(&health, 5000, 1000);
    health_record_error(&health, 1, TG_CLOSED); /* no effect before the first heartbeat */
    assert_true(health_accepts_redirects(&health, 1, 2000));
    assert_int_equal(health_record_heartbeat(&health, &message, 2000), 0);
    health_record_error(&health, 1, TG_CLOSED);
    assert_true(health_has_lease(&health, 1, 2100));
    assert_false(health_accepts_redirects(&health, 1, 2100));
    assert_int_equal(health_heartbeat_age_ms(&health, 1, 2100), 100);
    assert_int_equal(health_record_heartbeat(&health, &message, 2200), 0);
    assert_true(health_accepts_redirects(&health, 1, 2200));
    assert_false(health_accepts_redirects(&health, 1, 9000));
    health_close(&health);
}

static void test_failed_probes_outweigh_heartbeats(void **state)
{
    struct health health;
    struct msg_heartbeat heartbeat = {.node = 1, .epoch = 1};

    (void)state;
    health_init(&health, 5000, 0);
    health_record_heartbeat(&health, &heartbeat, 1000);
    assert_false(health_probed(&health, 1, false, 4500)); /* it may simply be down */
    health_record_heartbeat(&health, &heartbeat, 4600);
    assert_true(health_probed(&health, 1, false, 4700));
    health_record_heartbeat(&health, &heartbeat, 4800);
    assert_true(health_has_lease(&health, 1, 4800));
    assert_false(health_is_online(&health, 1, 4800));
    assert_false(health_accepts_redirects(&health, 1, 4800));
    assert_true(health_probed(&health, 1, true, 4900));
    assert_true(health_is_online(&health, 1, 4900));

    heartbeat.epoch++; /* failures during a restart do not count */
    health_record_heartbeat(&health, &heartbeat, 9000);
    assert_false(health_probed(&health, 1, false, 9001));
    health_close(&health);
}

static void test_renewals_extend_a_lease_for_a_while(void **state)
{
    static const struct {
        uint64_t epoch, sync_us, from_ms, alive_until_ms;
    } cases[] = {
        {1, 0, 0, 15000}, {2, 0, 0, 5000}, {1, LATENCY_SILENT_US, 0, 5000}, {1, 0, 5500, 5000}};
    struct health health;

    (void)state;
    for (int i = 0; i < 4; i++) {
        struct msg_heartbeat message = {
            .node = 1, .epoch = 1, .evidence.disk.oldest_us = cases[i].sync_us};

        health_init(&health, 5000, 0);
        assert_int_equal(health_record_heartbeat(&health, &message, 0), 0);
        for (uint64_t ms = cases[i].from_ms; ms < 20000; ms += 500) {
            health_renew(&health, &(struct msg_renew){1, cases[i].epoch}, ms);
            assert_int_equal(health_has_lease(&health, 1, ms), ms <= cases[i].alive_until_ms);
        }
        health_close(&health);
    }
}

/* Returns a bit for each of three participants that is offered a copy. */
static unsigned offered(struct health *health, const struct state *state)
{
    unsigned nodes = 0;

    for (node_id node = 1; node <= 3; node++) {
        struct rebucket_order order = {0};

        health_offer_rebucketing(health, state, node, &order);
        nodes |= (unsigned)(order.staged != 0) << (node - 1);
    }
    return nodes;
}

static void test_rebucketing_avoids_unfit_nodes(void **state)
{
    struct state_builder b;
    struct health health;

    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    state_builder_table(
        &b, &(struct state_builder_table){.db = "d", .table = "t", .buckets = 1, .replication = 1});
    const table_id table = state_builder_find(&b, "d", "t")->id;
    struct command request = {
        .type = COMMAND_ACTION_REQUEST,
        .action_request = {.table = table, .kind = ACTION_REBUCKET, .buckets = 2}};
    struct command stage = {.type = COMMAND_REBUCKET_STEP,
                            .rebucket = {.table = table, .candidate_count = 1, .candidates = {1}}};
    assert_int_equal(state_builder_apply(&b, &request), 0);
    assert_int_equal(state_builder_apply(&b, &stage), 0);
    health_init(&health, 5000, 0);
    for (node_id node = 1; node <= 3; node++) {
        assert_int_equal(health_record_heartbeat(&health, &(struct msg_heartbeat){.node = node}, 1),
                         0);
        health.speeds[health.speed_count++] = (struct health_speed){.node = node};
    }
    assert_int_equal(offered(&health, &b.state), 7);
    health.speeds[0].verdict.cause = SLOW_LINK;
    assert_int_equal(offered(&health, &b.state), 6);
    health_record_error(&health, 2, TG_UNREACHABLE);
    assert_int_equal(offered(&health, &b.state), 4);
    health_record_error(&health, 3, TG_UNREACHABLE);
    assert_int_equal(offered(&health, &b.state), 1); /* the slow one is the best left */
    health_close(&health);
    state_builder_close(&b);
}

static void test_lagging_zone_is_avoided_whatever_its_size(void **state)
{
    static const struct participants participants = {.count = 5,
                                                     .list = {{.node = 1, .zone = "a"},
                                                              {.node = 2, .zone = "a"},
                                                              {.node = 3, .zone = "a"},
                                                              {.node = 4, .zone = "b"},
                                                              {.node = 5, .zone = "c"}}};
    struct health health;

    (void)state;
    health_init(&health, 5000, 0);
    for (node_id last_lagging = 3; last_lagging <= 4; last_lagging++) {
        for (node_id node = 1; node <= participants.count; node++) {
            struct msg_heartbeat message = {.node = node, .epoch = 1};
            struct msg_heartbeat_reply reply = {0};

            assert_int_equal(health_record_heartbeat(&health, &message, 1), 0);
            health_share_verdicts(&health, &participants, &message, node <= last_lagging, &reply);
            assert_int_equal(reply.peers[3].domain, 4);
            free(reply.peers);
        }
        assert_int_equal(health_rank(&health, 1, 1),
                         last_lagging == 3 ? RANK_LAGGING : RANK_SERVING);
    }
    health_close(&health);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_renewals_extend_a_lease_for_a_while),
        cmocka_unit_test(test_failed_probes_outweigh_heartbeats),
        cmocka_unit_test(test_lease_starts_with_leadership),
        cmocka_unit_test(test_node_limit),
        cmocka_unit_test(test_rebucketing_avoids_unfit_nodes),
        cmocka_unit_test(test_heartbeat_reports_dead_transactions),
        cmocka_unit_test(test_moved_tablet_dropped_only_after_barrier),
        cmocka_unit_test(test_suspect_until_next_heartbeat),
        cmocka_unit_test(test_lagging_zone_is_avoided_whatever_its_size),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
