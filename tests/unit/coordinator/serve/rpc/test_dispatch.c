/* SPDX-License-Identifier: Apache-2.0 */
/* Request dispatch on leaders and followers, and the barriers that reads wait for. */
#include "coordinator/serve/rpc/dispatch.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/proto/message.h"
#include "common/proto/msg_publish.h"
#include "common/proto/msg_read.h"
#include "common/proto/msg_register.h"
#include "common/proto/msg_status.h"
#include "tests/lib/coordinator_scene.h"

struct fixture {
    struct coordinator_scene scene;
    struct health health;
    struct txn_manager *txns;
    struct dispatch dispatch;
    unsigned responses;
    int err;
    char error[600];
    struct buf header;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    coordinator_scene_open(&f->scene);
    health_init(&f->health, 5000, clock_monotonic_ms(&f->scene.clock.clock));
    f->txns = txn_manager_open(f->scene.consensus, &f->health, NULL, &f->scene.clock.clock);
    f->dispatch = (struct dispatch){.consensus = f->scene.consensus,
                                    .txns = f->txns,
                                    .health = &f->health,
                                    .clock = &f->scene.clock.clock,
                                    .self = FAKE_CONSENSUS_ID,
                                    .peer_count = 2};
    f->dispatch.peers[0] =
        (struct dispatch_peer){.id = 1, .rpc = "127.0.0.1:9020", .http = "127.0.0.1:8030"};
    f->dispatch.peers[1] =
        (struct dispatch_peer){.id = 2, .rpc = "127.0.0.1:9021", .http = "127.0.0.1:8031"};
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    txn_manager_close(f->txns);
    coordinator_scene_close(&f->scene);
    health_close(&f->health);
    buf_close(&f->header);
    free(f);
    return 0;
}

static void on_done(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    struct fixture *f = data;

    f->responses++;
    f->err = err;
    snprintf(f->error, sizeof f->error, "%s", error->text);
    buf_clear(&f->header);
    buf_append(&f->header, header.data, header.len);
}

/* Takes ownership of the header. */
static void call(struct fixture *f, uint16_t type, struct buf *header)
{
    f->responses = 0;
    dispatch_call(&f->dispatch, type, slice_of(header->data, header->len), on_done, f);
    buf_close(header);
}

static void call_and_run(struct fixture *f, uint16_t type, struct buf *header)
{
    call(f, type, header);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->responses, 1);
}

static struct slice reply_header(const struct fixture *f)
{
    return slice_of(f->header.data, f->header.len);
}

static void test_follower_serves_status(void **state)
{
    struct fixture *f = *state;
    struct msg_status_reply reply;
    struct buf header = BUF_INIT;

    fake_consensus_set_leader(f->scene.fake, false);
    fake_consensus_set_other_leader(f->scene.fake, 2);
    call(f, MSG_STATUS, &header);
    assert_int_equal(f->err, 0);
    assert_int_equal(msg_status_reply_decode(reply_header(f), &reply), 0);
    assert_int_equal(reply.coordinator, 1);
    assert_int_equal(reply.leader, 2);
    assert_string_equal(reply.leader_rpc, "127.0.0.1:9021");
    assert_string_equal(reply.leader_http, "127.0.0.1:8031");
    assert_int_equal(reply.phase, STATUS_SERVING);
    assert_string_equal(reply.cluster_uuid, coordinator_scene_state(&f->scene)->cluster_uuid);
}

static void test_operation_of_a_later_release(void **state)
{
    struct fixture *f = *state;
    struct buf header = BUF_INIT;

    msg_query_encode(&(struct msg_query){.kind = 300, .user = "root"}, &header);
    call(f, MSG_QUERY, &header);
    assert_int_equal(f->err, TG_UNSUPPORTED);
}

static void test_follower_rejects_requests(void **state)
{
    static const uint16_t types[] = {MSG_REGISTER,    MSG_HEARTBEAT, MSG_TXN_BEGIN,  MSG_LOAD_DONE,
                                     MSG_LOAD_FAILED, MSG_TXN_2PC,   MSG_READ_POINT, MSG_QUERY};
    struct fixture *f = *state;

    fake_consensus_set_leader(f->scene.fake, false);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        struct buf header = BUF_INIT;

        call(f, types[i], &header);
        assert_int_equal(f->responses, 1);
        assert_int_equal(f->err, TG_NOT_LEADER);
    }
}

static void test_malformed_and_unknown_requests(void **state)
{
    struct fixture *f = *state;
    struct buf header = BUF_INIT;

    for (uint16_t type = 2; type < 100; type++) {
        if (type == MSG_BACKENDS || type == MSG_CLOSE_TIME || type == MSG_PING)
            continue; /* a coordinator reads no request record for them */
        buf_append_str(&header, "\x95garbage");
        call(f, type, &header);
        assert_int_equal(f->responses, 1);
        assert_true(f->err != 0);
    }
}

static void test_register(void **state)
{
    struct fixture *f = *state;
    struct msg_register message = {
        .new_nonce = 99, .http = "h:1", .rpc = "r:1", .feature_level = FEATURE_LEVEL_MAX};
    struct msg_register_reply reply;
    struct buf header = BUF_INIT;

    strcpy(message.node_uuid, "00000000-0000-4000-8000-00000000abcd");
    msg_register_encode(&message, &header);
    call_and_run(f, MSG_REGISTER, &header);
    assert_int_equal(f->err, 0);
    assert_int_equal(msg_register_reply_decode(reply_header(f), &reply), 0);
    assert_int_equal(reply.node, 4);
    fake_clock_advance_ms(&f->scene.clock, 4000);
    assert_non_null(health_find(&f->health, 4)); /* alive without a heartbeat yet */
    assert_string_equal(reply.cluster_uuid, coordinator_scene_state(&f->scene)->cluster_uuid);
    message.previous_nonce = 5; /* a stale copy of the data directory */
    message.new_nonce = 100;
    msg_register_encode(&message, &header);
    call_and_run(f, MSG_REGISTER, &header);
    assert_int_equal(f->err, TG_FENCED);
}

static void test_heartbeat_epoch(void **state)
{
    struct fixture *f = *state;
    struct msg_heartbeat message = {.node = 2};
    struct msg_heartbeat_reply reply;
    struct buf header = BUF_INIT;

    message.epoch = participants_find(&coordinator_scene_state(&f->scene)->participants, 2)->epoch;
    msg_heartbeat_encode(&message, &header);
    call(f, MSG_HEARTBEAT, &header);
    assert_int_equal(f->err, 0);
    assert_int_equal(msg_heartbeat_reply_decode(reply_header(f), &reply), 0);
    assert_int_equal(reply.closed_us, coordinator_scene_state(&f->scene)->timestamp_us);
    msg_heartbeat_reply_close(&reply);
    assert_non_null(health_find(&f->health, 2));
    struct health_node *node = (struct health_node *)health_find(&f->health, 2);
    node->renewed_ms--;
    msg_renew_encode(&(struct msg_renew){2, message.epoch}, &header);
    call(f, MSG_RENEW, &header);
    assert_int_equal(node->renewed_ms, node->heartbeat_ms);
    message.seen.count = 1;
    message.seen.list[0].cluster = 1; /* the same id and epoch in another cluster */
    msg_heartbeat_encode(&message, &header);
    call_and_run(f, MSG_HEARTBEAT, &header);
    assert_int_equal(f->err, TG_FENCED);
    message.seen.count = 0;
    message.epoch += 100;
    msg_heartbeat_encode(&message, &header);
    call_and_run(f, MSG_HEARTBEAT, &header);
    assert_int_equal(f->err, TG_FENCED);
    /* A deposed leader must not fence: the node may have registered with its successor. */
    msg_heartbeat_encode(&message, &header);
    call(f, MSG_HEARTBEAT, &header);
    assert_int_equal(f->responses, 0);
    fake_consensus_set_leader(f->scene.fake, false);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, TG_UNKNOWN_OUTCOME);
}

/* The decision to drop a tablet must be based on state newer than the heartbeat. */
static void test_heartbeat_barrier_for_moved_tablet(void **state)
{
    struct fixture *f = *state;
    const struct tablet *tablet = coordinator_scene_table(&f->scene, "t")->tablets[0];
    struct msg_heartbeat message = {.tablets = (tablet_id[]){tablet->id}, .tablet_count = 1};
    struct msg_heartbeat_reply reply;
    struct buf header = BUF_INIT;
    struct command participant = {.type = COMMAND_PARTICIPANT_REGISTER,
                                  .participant.feature_level = FEATURE_LEVEL_MAX};

    strcpy(participant.participant.message.node_uuid, "00000000-0000-4000-8000-000000000099");
    participant.participant.message.new_nonce = 99;
    struct apply_result joined = fake_consensus_do(f->scene.fake, &participant);
    assert_int_equal(joined.err, 0);
    message.node = joined.node;
    message.epoch = joined.epoch;
    msg_heartbeat_encode(&message, &header);
    call(f, MSG_HEARTBEAT, &header);
    assert_int_equal(f->responses, 0);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, 0);
    assert_int_equal(msg_heartbeat_reply_decode(reply_header(f), &reply), 0);
    assert_int_equal(reply.dropped_count, 1);
    msg_heartbeat_reply_close(&reply);
    /* The tablet is reassigned to the node in the meantime, so it is not dropped. */
    msg_heartbeat_encode(&message, &header);
    call(f, MSG_HEARTBEAT, &header);
    struct command add = {.type = COMMAND_REPLICA_ADD,
                          .move = {tablet->id, joined.node, tablet->table->placement_epoch}};
    assert_int_equal(fake_consensus_do(f->scene.fake, &add).err, 0);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->err, 0);
    assert_int_equal(msg_heartbeat_reply_decode(reply_header(f), &reply), 0);
    assert_int_equal(reply.dropped_count, 0);
    msg_heartbeat_reply_close(&reply);
}

/* ---- reads ---- */

static void read_at(struct fixture *f, struct read_bound bound, bool local)
{
    struct msg_read_point message = {.db = "d", .table = "t", .bound = bound, .local = local};
    struct buf header = BUF_INIT;

    msg_read_point_encode(&message, &header);
    call(f, MSG_READ_POINT, &header);
}

static void test_read_waits_for_barrier(void **state)
{
    struct fixture *f = *state;
    struct msg_read_point_reply reply;

    read_at(f, (struct read_bound){.at = READ_LATEST, .value = 0}, false);
    assert_int_equal(f->responses, 0);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, 0);
    msg_read_point_reply_init(&reply);
    assert_int_equal(msg_read_point_reply_decode(reply_header(f), &reply), 0);
    assert_int_equal(reply.version, 0);
    assert_int_equal(reply.tablet_count, 2);
    assert_int_equal(reply.node_count, 3);
    msg_read_point_reply_close(&reply);
    read_at(f, (struct read_bound){.at = READ_VERSION, .value = 7}, false);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->err, TG_NOT_YET);
}

/* Returns the number of log entries that a read of the latest version takes. */
static uint64_t entries_of_read(struct fixture *f, uint16_t type, bool with_changes)
{
    struct msg_read_point message = {
        .db = "d", .table = "t", .with_changes = with_changes, .after.at = READ_EARLIEST};
    struct consensus *consensus = f->scene.consensus;
    uint64_t before = consensus->ops->applied_index(consensus);
    struct buf header = BUF_INIT;

    fake_clock_advance_ms(&f->scene.clock, 5);
    msg_read_point_encode(&message, &header);
    call_and_run(f, type, &header);
    assert_int_equal(f->err, 0);
    return consensus->ops->applied_index(consensus) - before;
}

/* The clock passes a second while each read waits for its barrier. */
static void test_rows_expire_at_a_logged_time(void **state)
{
    struct fixture *f = *state;
    struct table *table = (struct table *)(uintptr_t)coordinator_scene_table(&f->scene, "t");
    struct msg_read_point_reply reply;

    table->schema.ttl.seconds = 60;
    table->schema.ttl.column = table->schema.columns[0].id;
    table->schema.columns[0].type.kind = TYPE_DATETIME;
    for (int i = 0; i < 4; i++) {
        const uint64_t asked_us = clock_wall_us(&f->scene.clock.clock);
        const bool local = i == 3;

        read_at(f, (struct read_bound){.at = READ_LATEST}, local);
        fake_clock_advance_ms(&f->scene.clock, 1000);
        fake_consensus_run(f->scene.fake);
        msg_read_point_reply_init(&reply);
        assert_int_equal(msg_read_point_reply_decode(reply_header(f), &reply), 0);
        assert_true(reply.ttl_us / 1000000 >= asked_us / 1000000);
        assert_true(local || reply.ttl_us <= coordinator_scene_state(&f->scene)->timestamp_us);
        msg_read_point_reply_close(&reply);
    }
}

static void test_only_reads_of_the_current_time_write_an_entry(void **state)
{
    struct fixture *f = *state;
    struct table *table = (struct table *)(uintptr_t)coordinator_scene_table(&f->scene, "t");

    assert_int_equal(entries_of_read(f, MSG_READ_POINT, false), 0);
    assert_int_equal(entries_of_read(f, MSG_READ_POINT, true), 0);
    assert_int_equal(entries_of_read(f, MSG_READ_DATABASE, true), 1);
    table->schema.ttl.seconds = 60;
    table->schema.ttl.column = table->schema.columns[0].id;
    table->schema.columns[0].type.kind = TYPE_DATETIME;
    fake_clock_advance_ms(&f->scene.clock, 1000);
    assert_int_equal(entries_of_read(f, MSG_READ_POINT, false), 1);
    assert_int_equal(entries_of_read(f, MSG_READ_POINT, false), 0); /* in the same second */
    table->schema.columns[0].type.scale = 3;
    assert_int_equal(entries_of_read(f, MSG_READ_POINT, false), 1);
}

static void test_local_read_skips_barrier(void **state)
{
    struct fixture *f = *state;

    fake_consensus_set_leader(f->scene.fake, false);
    read_at(f, (struct read_bound){.at = READ_LATEST, .value = 0}, true);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, 0);
}

static void load_unpublished(struct fixture *f)
{
    coordinator_scene_commit_visibly(&f->scene);
    coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT);
}

static void read_database(struct fixture *f, bool local)
{
    struct msg_read_point message = {
        .db = "d", .with_changes = true, .after.at = READ_EARLIEST, .local = local};
    struct buf header = BUF_INIT;

    msg_read_point_encode(&message, &header);
    call(f, MSG_READ_DATABASE, &header);
}

static void test_follower_resolves_only_published_versions(void **state)
{
    struct fixture *f = *state;
    struct msg_read_point_reply reply;
    struct msg_read_database_reply database;

    load_unpublished(f);
    uint64_t us = coordinator_scene_state(&f->scene)->timestamp_us;
    fake_consensus_set_leader(f->scene.fake, false);
    read_at(f, (struct read_bound){.at = READ_VERSION, .value = 1}, false);
    assert_int_equal(f->err, TG_NOT_LEADER);
    read_at(f, (struct read_bound){.at = READ_TIME, .value = us}, true);
    assert_int_equal(f->err, TG_NOT_LEADER);
    read_at(f, (struct read_bound){.at = READ_TIME, .value = us - 1}, false);
    assert_int_equal(f->err, 0);
    read_at(f, (struct read_bound){.at = READ_LATEST}, true);
    assert_int_equal(msg_read_point_reply_decode(reply_header(f), &reply), 0);
    assert_int_equal(reply.version, 0);
    assert_int_equal(reply.node_count, 3);
    msg_read_point_reply_close(&reply);
    read_database(f, true);
    assert_int_equal(msg_read_database_reply_decode(reply_header(f), &database), 0);
    assert_int_equal(database.table_count, 0);
    assert_int_equal(database.until_us, us - 1);
    msg_read_database_reply_close(&database);
}

struct binds {
    struct network base;
    struct {
        rpc_done *done;
        void *data;
    } calls[6]; /* announcements first */
};

static void on_publish(struct network *base, struct network_node to, uint16_t type,
                       struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct binds *binds = (struct binds *)base;

    const uint64_t index = to.id - 1 + (type == MSG_PUBLISH ? 3 : 0);

    (void)timeout_ms;
    binds->calls[index].done = done;
    binds->calls[index].data = data;
    buf_close(header);
}

static void test_leader_holds_reads_until_bound(void **state)
{
    struct fixture *f = *state;
    struct binds binds = {.base.call = on_publish};
    const struct msg_publish_reply bound = {.count = 2, .status = (uint8_t[2]){PUBLISH_BOUND}};

    f->scene.context.network = &binds.base;
    f->scene.context.health = &f->health;
    f->dispatch.publisher = daemon_open(&publish_daemon, &f->scene.context);
    load_unpublished(f);
    read_at(f, (struct read_bound){.at = READ_VERSION, .value = 1}, false);
    assert_int_equal(f->responses, 0);
    read_at(f, (struct read_bound){.at = READ_LATEST}, true);
    assert_int_equal(f->responses, 0);
    read_database(f, false);
    fake_consensus_run(f->scene.fake);
    for (unsigned i = 0; i < 6; i++) {
        assert_int_equal(f->responses, i < 2 ? 0 : 3);
        coordinator_scene_reply(MSG_PUBLISH, binds.calls[i].done, binds.calls[i].data, 0, &bound);
    }
    assert_int_equal(f->err, 0);
    daemon_close(f->dispatch.publisher);
}

static uint32_t nodes_of_latest_point(struct fixture *f)
{
    struct msg_read_point_reply reply;

    read_at(f, (struct read_bound){.at = READ_LATEST}, false);
    assert_int_equal(f->responses, 0); /* it always waits for the barrier */
    fake_consensus_run(f->scene.fake);
    assert_int_equal(msg_read_point_reply_decode(reply_header(f), &reply), 0);
    uint32_t count = reply.node_count;
    msg_read_point_reply_close(&reply);
    return count;
}

static void test_latest_point_is_reused_until_the_next_command(void **state)
{
    struct fixture *f = *state;
    const struct command command = {
        .type = COMMAND_PARTICIPANT_REGISTER,
        .participant.feature_level = FEATURE_LEVEL_MAX,
        .participant.message = {
            .requested_id = 4, .new_nonce = 104, .node_uuid = "new", .rpc = "127.0.0.1:9004"}};

    assert_int_equal(nodes_of_latest_point(f), 3);
    fake_consensus_state(f->scene.fake)->participants.count--;
    assert_int_equal(nodes_of_latest_point(f), 3);
    fake_consensus_state(f->scene.fake)->participants.count++;
    assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
    assert_int_equal(nodes_of_latest_point(f), 4);
}

static void test_follower_behind_read_epoch(void **state)
{
    struct fixture *f = *state;
    struct msg_read_point message = {.db = "d", .table = "t", .local = true, .read_epoch = 1};
    struct buf header = BUF_INIT;

    fake_consensus_set_leader(f->scene.fake, false);
    msg_read_point_encode(&message, &header);
    call(f, MSG_READ_POINT, &header);
    assert_int_equal(f->err, TG_NOT_LEADER);
}

static void test_historical_read_skips_barrier(void **state)
{
    struct fixture *f = *state;
    uint64_t closed = coordinator_scene_state(&f->scene)->timestamp_us;

    read_at(f, (struct read_bound){.at = READ_VERSION, .value = 0}, false);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, 0);
    read_at(f, (struct read_bound){.at = READ_TIME, .value = closed}, false);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, 0);
    read_at(f, (struct read_bound){.at = READ_TIME, .value = closed + 1}, false);
    assert_int_equal(f->responses, 0);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->responses, 1);
    read_at(f, (struct read_bound){.at = READ_VERSION, .value = 1}, false);
    assert_int_equal(f->responses, 0);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->err, TG_NOT_YET);
}

static struct read_lease lease_at(struct fixture *f, uint64_t us, uint64_t *last_us)
{
    struct msg_read_point message = {
        .db = "d", .table = "t", .bound = {.at = READ_TIME, .value = us}, .wants_lease = true};
    struct msg_read_point_reply reply;
    struct buf header = BUF_INIT;

    msg_read_point_encode(&message, &header);
    call(f, MSG_READ_POINT, &header);
    assert_int_equal(msg_read_point_reply_decode(reply_header(f), &reply), 0);
    struct read_lease lease = reply.lease;
    *last_us = reply.last_us;
    msg_read_point_reply_close(&reply);
    return lease;
}

static void on_applied(struct consensus_request *request, int err,
                       const struct apply_result *result)
{
    (void)result;
    *(bool *)request->data = err == 0;
}

static void test_read_lease_delays_ddl_but_not_loads(void **state)
{
    struct fixture *f = *state;
    const uint64_t closed = coordinator_scene_state(&f->scene)->timestamp_us;
    const struct command stmt = {.type = COMMAND_CREATE_DB, .name.db = "other"};
    bool applied = false;
    struct consensus_request request = {.done = on_applied, .data = &applied};
    uint64_t last_us;
    struct read_lease lease = lease_at(f, closed, &last_us);

    assert_true(lease.us > 0);
    assert_int_equal(last_us, closed);
    coordinator_scene_load(&f->scene, 1, "label", LOAD_FINISH_COMMIT);
    assert_int_equal(lease_at(f, closed, &last_us).id, lease.id);

    consensus_propose(f->scene.consensus, &stmt, &request);
    fake_clock_advance_ms(&f->scene.clock, lease.us / 1000 - 1);
    fake_consensus_step(f->scene.fake);
    assert_false(applied);
    assert_int_equal(lease_at(f, closed, &last_us).us, 0);
    fake_clock_advance_ms(&f->scene.clock, 1);
    fake_consensus_run(f->scene.fake);
    assert_true(applied);
    assert_int_equal(lease_at(f, closed, &last_us).us, lease.us);
    assert_int_not_equal(lease_at(f, closed, &last_us).id, lease.id);

    fake_consensus_set_leader(f->scene.fake, false);
    assert_int_equal(lease_at(f, closed, &last_us).us, 0);
}

static void test_read_closes_timestamp(void **state)
{
    struct fixture *f = *state;
    uint64_t now = clock_wall_us(&f->scene.clock.clock);

    fake_clock_advance_ms(&f->scene.clock, 5);
    read_at(f, (struct read_bound){.at = READ_TIME, .value = now + 3000}, false);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, 0);
    assert_true(coordinator_scene_state(&f->scene)->timestamp_us >= now + 3000);
}

static void test_near_future_read_waits(void **state)
{
    struct fixture *f = *state;
    uint64_t now = clock_wall_us(&f->scene.clock.clock);

    read_at(f, (struct read_bound){.at = READ_TIME, .value = now + 300000}, false);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->responses, 0);
    fake_clock_advance_ms(&f->scene.clock, 301);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, 0);
}

static void test_far_future_read_fails(void **state)
{
    struct fixture *f = *state;

    read_at(f,
            (struct read_bound){.at = READ_TIME,
                                .value = clock_wall_us(&f->scene.clock.clock) + 600000},
            false);
    assert_int_equal(f->responses, 1);
    assert_int_equal(f->err, TG_FUTURE);
}

static void test_read_fails_with_barrier(void **state)
{
    struct fixture *f = *state;

    read_at(f, (struct read_bound){.at = READ_LATEST, .value = 0}, false);
    fake_consensus_set_leader(f->scene.fake, false);
    assert_int_equal(f->responses, 1);
    assert_true(f->err == TG_NOT_LEADER || f->err == TG_UNKNOWN_OUTCOME);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_follower_serves_status),
        TEST(test_follower_rejects_requests),
        TEST(test_operation_of_a_later_release),
        TEST(test_malformed_and_unknown_requests),
        TEST(test_register),
        TEST(test_heartbeat_epoch),
        TEST(test_heartbeat_barrier_for_moved_tablet),
        TEST(test_read_waits_for_barrier),
        TEST(test_rows_expire_at_a_logged_time),
        TEST(test_only_reads_of_the_current_time_write_an_entry),
        TEST(test_local_read_skips_barrier),
        TEST(test_follower_resolves_only_published_versions),
        TEST(test_leader_holds_reads_until_bound),
        TEST(test_latest_point_is_reused_until_the_next_command),
        TEST(test_follower_behind_read_epoch),
        TEST(test_historical_read_skips_barrier),
        TEST(test_read_lease_delays_ddl_but_not_loads),
        TEST(test_read_closes_timestamp),
        TEST(test_near_future_read_waits),
        TEST(test_far_future_read_fails),
        TEST(test_read_fails_with_barrier),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
