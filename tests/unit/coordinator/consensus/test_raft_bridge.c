/* SPDX-License-Identifier: Apache-2.0 */
/* The bridge between libraft and TLS, with more data than the buffers hold, as in a snapshot. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "coordinator/consensus/raft_bridge.h"
#include "tests/lib/tls_pair.h"

/* The end takes libraft's place. */
static void bridge(struct tls_end *end)
{
    uv_stream_t *local;

    assert_int_equal(raft_bridge_open(end->stream, &local), 0);
    end->stream = (struct stream *)local;
    end->stream->handlers = &tls_end_handlers;
    end->stream->data = end;
}

static uv_buf_t stall(struct tls_pair *pair)
{
    uv_buf_t all = tls_pair_bulk();

    tls_pair_open(pair, "127.0.0.1");
    bridge(&pair->client);
    bridge(&pair->server);
    assert_int_equal(stream_write(pair->client.stream, &all, 1), STREAM_PENDING);
    for (int i = 0; i < 100; i++)
        tls_pair_turn(pair);
    assert_true(pair->client.stream->writing);
    return all;
}

static void test_a_slow_reader_gets_everything(void **state)
{
    struct tls_pair pair;
    uv_buf_t all = stall(&pair);

    (void)state;
    stream_set_reading(pair.server.stream, true);
    while (pair.server.received.len < all.len)
        tls_pair_turn(&pair);
    assert_true(slice_equal(buf_slice(&pair.server.received), slice_of(all.base, all.len)));
    stream_close(pair.client.stream);
    while (pair.server.end_status == 0)
        tls_pair_turn(&pair);
    tls_pair_close(&pair);
}

static void count_socket(uv_handle_t *handle, void *count)
{
    *(int *)count += handle->type == UV_TCP;
}

static int sockets(struct tls_pair *pair)
{
    int count = 0;

    uv_walk(loop_uv(pair->loop), count_socket, &count);
    return count;
}

static void test_a_stalled_bridge_closes(void **state)
{
    struct tls_pair pair;

    (void)state;
    stall(&pair);
    int before = sockets(&pair);
    stream_close(pair.client.stream);
    while (sockets(&pair) > before - 3) /* libraft's end and the bridge's two */
        tls_pair_turn(&pair);
    tls_pair_close(&pair);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_slow_reader_gets_everything),
        cmocka_unit_test(test_a_stalled_bridge_closes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
