/* SPDX-License-Identifier: Apache-2.0 */
/* A large publishing backlog is split into messages and commands that fit their size limits. */
#include "coordinator/leader/txn/publish_message.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "coordinator/leader/txn/publish_daemon.h"
#include "tests/lib/coordinator_scene.h"

/* One participant, with one request in flight at a time. */
struct fixture {
    struct network participants; /* must be first */
    struct coordinator_scene scene;
    struct health health;
    struct daemon *daemon;
    struct msg_publish message; /* copied through its encoding */
    rpc_done *done;
    void *data;
    size_t longest; /* over all messages so far */
};

static void publish(struct network *base, struct network_node to, uint16_t type, struct buf *header,
                    uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct fixture *f = (struct fixture *)base;

    (void)type, (void)timeout_ms;
    assert_int_equal(to.id, 1);
    assert_null(f->done);
    f->done = done;
    f->data = data;
    assert_int_equal(msg_publish_decode(buf_slice(header), &f->message), 0);
    f->longest = header->len > f->longest ? header->len : f->longest;
    buf_close(header);
}

static void on_applied(void *data)
{
    daemon_run(((struct fixture *)data)->daemon);
}

/* Takes ownership of the builder's state. */
static void open_fixture(struct fixture *f, struct state_builder *builder)
{
    memset(f, 0, sizeof *f);
    f->participants.call = publish;
    coordinator_scene_open_with(&f->scene, builder);
    f->scene.context.network = &f->participants;
    f->scene.context.health = &f->health;
    f->scene.context.options.publish_wait_ms = 300000;
    f->daemon = daemon_open(&publish_daemon, &f->scene.context);
    fake_consensus_set_observer(f->scene.fake,
                                &(struct consensus_observer){.applied = on_applied, .data = f});
    daemon_run(f->daemon);
}

static void close_fixture(struct fixture *f)
{
    assert_null(f->done);
    daemon_close(f->daemon);
    fake_consensus_set_observer(f->scene.fake, &(struct consensus_observer){0});
    coordinator_scene_close(&f->scene);
}

/* Responds to the pending request; binds of tablet `slow` (0: none) fail. */
static void respond(struct fixture *f, tablet_id slow)
{
    struct msg_publish message = f->message;
    rpc_done *done = f->done;
    struct msg_publish_reply reply = {.count = message.bind_count};

    assert_non_null(done);
    reply.status = malloc(reply.count);
    assert_non_null(reply.status);
    for (uint32_t i = 0; i < reply.count; i++)
        reply.status[i] = message.binds[i].tablet == slow ? PUBLISH_FAILED : PUBLISH_BOUND;
    f->done = NULL;
    coordinator_scene_reply(MSG_PUBLISH, done, f->data, 0, &reply);
    free(reply.status);
    msg_publish_close(&message);
    fake_consensus_run(f->scene.fake);
}

static void wait_ms(struct fixture *f, uint64_t ms)
{
    fake_clock_advance_ms(&f->scene.clock, ms);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
}

/* Many versions of a wide table wait for one tablet. When it recovers, all become ready at once,
 * and together they exceed one log entry. */
static void test_large_backlog_is_split_into_commands(void **state)
{
    enum { VERSIONS = 300, EXCEEDS_BATCH = VERSIONS * BUCKETS_MAX > BATCH_BYTES_MAX };
    struct state_builder builder;
    static struct fixture f; /* too large for the stack */

    (void)state;
    assert_true(EXCEEDS_BATCH);
    state_builder_init(&builder);
    state_builder_participants(&builder, 1, 1);
    assert_int_equal(state_builder_db(&builder, "d"), 0);
    assert_int_equal(
        state_builder_table(&builder,
                            &(struct state_builder_table){
                                .db = "d", .table = "t", .buckets = BUCKETS_MAX, .replication = 1}),
        0);
    for (int i = 0; i < VERSIONS; i++)
        assert_int_equal(
            state_builder_name(&builder, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
    open_fixture(&f, &builder);
    const struct table *table = coordinator_scene_table(&f.scene, "t");
    tablet_id slow = table->tablets[0]->id;
    while (f.message.bind_count != VERSIONS) { /* only the slow tablet */
        respond(&f, slow);
        wait_ms(&f, PUBLISH_RETRY_MS_MAX);
    }
    assert_int_equal(table->visible, 0);
    respond(&f, 0);
    assert_int_equal(table->visible, VERSIONS);
    for (int i = 0; i < VERSIONS; i++)
        wait_ms(&f, PUBLISH_CONFIRM_MS);
    assert_int_equal(coordinator_scene_state(&f.scene)->txns.publishing.count, 0);
    close_fixture(&f);
}

/* An explicit transaction may have a thousand loads, each with rows in every tablet. */
static void test_message_rowset_limit(void **state)
{
    enum { TXNS = 3, BUCKETS = 64 };
    struct state_builder builder;
    static struct fixture f; /* too large for the stack */

    (void)state;
    state_builder_init(&builder);
    state_builder_participants(&builder, 1, 1);
    assert_int_equal(state_builder_db(&builder, "d"), 0);
    assert_int_equal(state_builder_table(&builder, &(struct state_builder_table){.db = "d",
                                                                                 .table = "t",
                                                                                 .buckets = BUCKETS,
                                                                                 .replication = 1}),
                     0);
    for (int i = 0; i < TXNS; i++) {
        char label[16];

        snprintf(label, sizeof label, "l%d", i);
        assert_int_equal(state_builder_begin(&builder, 0, "d", "", label, true), 0);
        txn_id txn = builder.last.txn;
        for (int j = 0; j < LOADS_PER_TXN_MAX; j++) {
            assert_int_equal(state_builder_load_start(&builder, 1, txn, "d", "t"), 0);
            assert_int_equal(state_builder_done(&builder, txn, builder.last.rowset, UINT64_MAX, 1),
                             0);
        }
        assert_int_equal(state_builder_finish(&builder, COMMAND_TXN_COMMIT, txn), 0);
    }
    open_fixture(&f, &builder);
    const struct table *table = coordinator_scene_table(&f.scene, "t");
    for (int i = 0; i < TXNS; i++) {
        assert_int_equal(table->visible, i);
        assert_int_equal(f.message.bind_count, BUCKETS);
        assert_int_equal(f.message.binds[0].rowset_count, LOADS_PER_TXN_MAX);
        assert_in_range(f.message.binds[0].visible, i > 0 ? i - 1 : 0, i);
        respond(&f, 0);
    }
    assert_int_equal(table->visible, TXNS);
    assert_true(f.longest <= PUBLISH_BYTES_MAX);
    close_fixture(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_large_backlog_is_split_into_commands),
        cmocka_unit_test(test_message_rowset_limit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
