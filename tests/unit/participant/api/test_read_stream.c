/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for response streaming: ordering, backpressure, stalls and disconnects. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "participant/api/read_stream.h"
#include "tests/lib/loop_thread.h"
#include "tests/lib/test_http.h"

enum { PIECE = 64 * 1024, PIECES = 400, AHEAD = 1024 * 1024 };

enum ending { ENDS, FAILS };

struct fixture {
    struct loop_thread thread;
    struct http_server *server;
    uint16_t port;
    atomic_bool server_closed;
    pthread_t writer;
    bool has_writer;
    struct read_stream *stream;
    unsigned pieces; /* to write */
    uint64_t stall_ms;
    enum ending ending;
    atomic_uint written;
    atomic_int err;
    atomic_bool finished;
};

static void *write_pieces(void *data)
{
    struct fixture *f = data;
    struct buf text = BUF_INIT;
    int err = 0;

    read_stream_headers(f->stream, "text/csv", "X-Test: yes\r\n");
    for (unsigned i = 0; i < f->pieces && err == 0; i++) {
        memset(buf_extend(&text, PIECE), 'a' + (int)(i % 26), PIECE);
        err = read_stream_write(f->stream, &text, AHEAD, f->stall_ms);
        if (err == 0)
            atomic_fetch_add(&f->written, 1);
    }
    atomic_store(&f->err, err);
    buf_clear(&text);
    buf_append_str(&text, "the end");
    if (err == 0 && f->ending == ENDS)
        read_stream_end(f->stream, &text);
    else
        read_stream_fail(f->stream, 503, &text);
    buf_close(&text);
    atomic_store(&f->finished, true);
    return NULL;
}

static void on_request(void *ctx, struct http_exchange *exchange)
{
    struct fixture *f = ctx;

    f->stream = read_stream_open(f->thread.loop, exchange);
    assert_non_null(f->stream);
    assert_int_equal(pthread_create(&f->writer, NULL, write_pieces, f), 0);
    f->has_writer = true;
}

static void open_server(void *data)
{
    struct fixture *f = data;
    struct http_server_options options = {.host = "127.0.0.1"};
    struct http_server_handlers handlers = {.on_request = on_request, .ctx = f};

    assert_int_equal(http_server_open(f->thread.loop, &options, &handlers, &f->server, NULL), 0);
    f->port = http_server_port(f->server);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    loop_thread_open(&f->thread);
    loop_thread_call(&f->thread, open_server, f);
    f->stall_ms = 60000;
    *state = f;
    return 0;
}

static void server_closed(void *data)
{
    atomic_store(&((struct fixture *)data)->server_closed, true);
}

static void close_server(void *data)
{
    struct fixture *f = data;

    http_server_close(f->server, 0, server_closed, f);
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    loop_thread_call(&f->thread, close_server, f);
    while (!f->server_closed)
        usleep(1000);
    if (f->has_writer)
        pthread_join(f->writer, NULL);
    loop_thread_close(&f->thread);
    free(f);
    return 0;
}

static int send_request(struct fixture *f)
{
    int fd = test_socket_open(f->port, false);

    test_socket_send_text(fd, "GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n");
    return fd;
}

static void wait_for_writer(struct fixture *f)
{
    for (unsigned ms = 0; !f->finished; ms++) {
        assert_true(ms < 20000);
        usleep(1000);
    }
}

static void test_unstreamed_response(void **state)
{
    struct fixture *f = *state;
    struct test_response response;
    char value[32];
    int fd = send_request(f);

    assert_int_equal(test_socket_response(fd, 10000, &response), TEST_HTTP_OK);
    assert_int_equal(response.status, 200);
    assert_string_equal(response.body, "the end");
    assert_string_equal(test_response_header(&response, "X-Test", value, sizeof value), "yes");
    assert_string_equal(test_response_header(&response, "Content-Length", value, sizeof value),
                        "7");
    test_response_close(&response);
    test_socket_close(fd);
}

static void test_failure_before_first_chunk(void **state)
{
    struct fixture *f = *state;
    struct test_response response;

    f->ending = FAILS;
    int fd = send_request(f);
    assert_int_equal(test_socket_response(fd, 10000, &response), TEST_HTTP_OK);
    assert_int_equal(response.status, 503);
    assert_string_equal(response.body, "the end");
    test_response_close(&response);
    test_socket_close(fd);
}

static void test_failure_after_first_chunk(void **state)
{
    struct fixture *f = *state;
    struct test_response response;

    f->ending = FAILS;
    f->pieces = 3;
    int fd = send_request(f);
    enum test_http_end end = test_socket_response(fd, 10000, &response);
    assert_true(end == TEST_HTTP_CLOSED || end == TEST_HTTP_RESET);
    test_response_close(&response);
    test_socket_close(fd);
}

/* The writer blocks while the client is not reading, then resumes without losing data. */
static void test_backpressure(void **state)
{
    struct fixture *f = *state;
    struct test_response response;

    f->pieces = PIECES;
    int fd = send_request(f);
    unsigned written = 0;
    for (unsigned same = 0;
         same < 300 || written < AHEAD / PIECE;) { /* milliseconds without progress */
        usleep(1000);
        same = f->written == written ? same + 1 : 0;
        written = f->written;
    }
    assert_false(f->finished);
    /* Bounded by the stream's, the exchange's and the sockets' buffers. */
    assert_in_range(written, AHEAD / PIECE, PIECES / 2);
    assert_int_equal(test_socket_response(fd, 20000, &response), TEST_HTTP_OK);
    assert_int_equal(response.body_len, (size_t)PIECES * PIECE + 7);
    for (unsigned i = 0; i < PIECES; i++) {
        assert_int_equal(response.body[(size_t)i * PIECE], 'a' + (int)(i % 26));
        assert_int_equal(response.body[(size_t)(i + 1) * PIECE - 1], 'a' + (int)(i % 26));
    }
    assert_string_equal(response.body + (size_t)PIECES * PIECE, "the end");
    wait_for_writer(f);
    assert_int_equal(f->err, 0);
    test_response_close(&response);
    test_socket_close(fd);
}

static void test_stalled_client_times_out(void **state)
{
    struct fixture *f = *state;

    f->pieces = PIECES;
    f->stall_ms = 200;
    int fd = send_request(f);
    wait_for_writer(f);
    assert_int_equal(f->err, TG_TIMEOUT);
    test_socket_close(fd);
}

static void test_disconnect_stops_writer(void **state)
{
    struct fixture *f = *state;
    char some[1000];

    f->pieces = PIECES;
    int fd = send_request(f);
    assert_true(read(fd, some, sizeof some) > 0);
    test_socket_close(fd);
    wait_for_writer(f);
    assert_int_equal(f->err, TG_CANCELED);
    assert_true(f->written < PIECES);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_unstreamed_response),       TEST(test_failure_before_first_chunk),
        TEST(test_failure_after_first_chunk), TEST(test_backpressure),
        TEST(test_stalled_client_times_out),  TEST(test_disconnect_stops_writer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
