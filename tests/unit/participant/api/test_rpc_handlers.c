/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for the participant's RPC handlers, over loopback. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "common/proto/message.h"
#include "common/proto/msg_publish.h"
#include "common/proto/msg_replicate.h"
#include "tests/lib/read_node.h"

enum { NODE = 3, EPOCH = 30, TABLET = 11, CALL_MS = 10000 };

struct fixture {
    struct loop_thread thread;
    struct read_node node;
    struct read_node other; /* the caller */
    struct read_table table;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct read_node *nodes[] = {&f->node};

    loop_thread_open(&f->thread);
    read_node_open(&f->node, &f->thread, NODE);
    read_node_open(&f->other, &f->thread, 9);
    read_table_open(&f->table, true, 1, nodes, 1);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    read_table_close(&f->table);
    read_node_close(&f->other);
    read_node_close(&f->node);
    loop_thread_close(&f->thread);
    free(f);
    return 0;
}

/* Consumes header. */
static int call(struct fixture *f, uint16_t type, struct buf *header, struct slice payload,
                struct buf *reply, struct tg_errmsg *msg)
{
    struct buf copy = BUF_INIT;
    struct buf reply_payload = BUF_INIT;

    buf_append(&copy, payload.data, payload.len);
    int err = peer_call_wait(f->other.peers, NODE, f->node.address, type, header, &copy, CALL_MS,
                             NULL, reply, &reply_payload, msg);
    buf_close(&reply_payload);
    return err;
}

static int publish(struct fixture *f, node_id node, uint64_t epoch, version_t version,
                   version_t prev, uint8_t *status)
{
    struct publish_bind bind = {
        .tablet = TABLET, .table = 1, .version = version, .prev = prev, .txn = version};
    struct msg_publish message = {.node = node, .epoch = epoch, .bind_count = 1, .binds = &bind};
    struct msg_publish_reply reply;
    struct buf header = BUF_INIT;
    struct buf response = BUF_INIT;
    struct tg_errmsg msg;

    msg_publish_encode(&message, &header);
    int err = call(f, MSG_PUBLISH, &header, slice_of(NULL, 0), &response, &msg);
    if (err == 0) {
        assert_int_equal(msg_publish_reply_decode(slice_of(response.data, response.len), &reply),
                         0);
        assert_int_equal(reply.count, 1);
        *status = reply.status[0];
        msg_publish_reply_close(&reply);
    }
    buf_close(&response);
    return err;
}

static void test_publish_in_order(void **state)
{
    struct fixture *f = *state;
    uint8_t status;

    assert_int_equal(publish(f, NODE, EPOCH, 1, 0, &status), 0);
    assert_int_equal(status, PUBLISH_BOUND);
    assert_int_equal(publish(f, NODE, EPOCH, 1, 0, &status), 0);
    assert_int_equal(status, PUBLISH_BOUND);
    assert_int_equal(publish(f, NODE, EPOCH, 3, 2, &status), 0);
    assert_int_equal(status, PUBLISH_LAGGING);
    assert_int_equal(tablet_set_last(f->node.tablets, TABLET), 1);
}

static void test_wrong_node_or_epoch_is_fenced(void **state)
{
    struct fixture *f = *state;
    uint8_t status;

    assert_int_equal(publish(f, NODE + 1, EPOCH, 1, 0, &status), TG_FENCED);
    assert_int_equal(publish(f, NODE, EPOCH - 1, 1, 0, &status), TG_FENCED);
    assert_int_equal(tablet_set_last(f->node.tablets, TABLET), 0);
}

static int replicate(struct fixture *f, node_id receiver, const char *bytes)
{
    struct replicate_piece piece = {.tablet = TABLET, .len = (uint32_t)strlen(bytes)};
    struct msg_replicate message = {.sender = 9,
                                    .receiver = receiver,
                                    .txn = 4,
                                    .rowset = 4,
                                    .table = 1,
                                    .piece_count = 1,
                                    .pieces = &piece};
    struct buf header = BUF_INIT;
    struct buf response = BUF_INIT;
    struct tg_errmsg msg;

    msg_replicate_encode(&message, &header);
    int err = call(f, MSG_REPLICATE, &header, slice_str(bytes), &response, &msg);
    buf_close(&response);
    return err;
}

static void test_replicate_checks_receiver(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(replicate(f, NODE, "some bytes"), 0);
    assert_int_equal(replicate(f, NODE + 1, "some bytes"), TG_FENCED);
}

static void test_read_error_message(void **state)
{
    struct fixture *f = *state;
    static const struct made_row row = {1, "needle-rpc", 0};
    struct msg_read_point_reply point;
    struct msg_read_tablet message = {.tablet = TABLET, .version = 1, .required_version = 1};
    struct buf header = BUF_INIT;
    struct buf response = BUF_INIT;
    struct tg_errmsg msg = {0};

    read_table_load(&f->table, &row, 1, 1, 1);
    assert_int_not_equal(read_node_corrupt(&f->node, "needle-rpc"), 0);
    read_table_point(&f->table, 1, 0, &point);
    message.schema = point.schema;
    message.columns = &point.schema.columns[0].id;
    message.column_count = 1;
    msg_read_tablet_encode(&message, &header);
    assert_int_equal(call(f, MSG_READ_TABLET, &header, slice_of(NULL, 0), &response, &msg),
                     TG_CORRUPT);
    assert_non_null(strstr(msg.text, "rowset 1, block 0"));
    msg_read_point_reply_close(&point);
    buf_close(&response);
}

static void stop_readers(void *data)
{
    struct fixture *f = data;

    f->node.handlers.readers = NULL;
}

static void test_read_during_shutdown(void **state)
{
    struct fixture *f = *state;
    struct tablet_reader_pool *readers = f->node.handlers.readers;
    struct msg_read_tablet message = {.tablet = TABLET};
    uint32_t column = f->table.schema.columns[0].id;
    struct buf header = BUF_INIT;
    struct buf response = BUF_INIT;
    struct tg_errmsg msg;

    loop_thread_call(&f->thread, stop_readers, f);
    message.schema = f->table.schema;
    message.columns = &column;
    message.column_count = 1;
    msg_read_tablet_encode(&message, &header);
    assert_int_equal(call(f, MSG_READ_TABLET, &header, slice_of(NULL, 0), &response, &msg),
                     TG_CLOSED);
    buf_close(&response);
    f->node.handlers.readers = readers;
}

static void test_invalid_requests(void **state)
{
    struct fixture *f = *state;
    static const uint16_t types[] = {MSG_PUBLISH, MSG_REPLICATE, MSG_READ_TABLET};
    struct tg_errmsg msg;

    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        struct buf header = BUF_INIT;
        struct buf response = BUF_INIT;

        buf_append_str(&header, "nonsense");
        assert_int_not_equal(call(f, types[i], &header, slice_of(NULL, 0), &response, &msg), 0);
        assert_non_null(strstr(msg.text, "malformed"));
        buf_close(&response);
    }
    struct buf header = BUF_INIT;
    struct buf response = BUF_INIT;
    assert_int_equal(call(f, 999, &header, slice_of(NULL, 0), &response, &msg), TG_UNSUPPORTED);
    buf_close(&response);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_publish_in_order),          TEST(test_wrong_node_or_epoch_is_fenced),
        TEST(test_replicate_checks_receiver), TEST(test_read_error_message),
        TEST(test_read_during_shutdown),      TEST(test_invalid_requests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
