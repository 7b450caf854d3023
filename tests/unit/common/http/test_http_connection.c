/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of connections: split input, keep-alive, early responses, disconnects and timeouts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/http/http_server.h"
#include "tests/lib/http_fixture.h"

#define H "HTTP/1.1\r\nHost: h\r\n"

static void test_keep_alive(void **state)
{
    int fd = http_fixture_dial(*state);
    for (int i = 0; i < 5; i++) {
        http_fixture_put_text(fd, "PUT /echo " H "Content-Length: 5\r\n\r\nhello");
        http_fixture_expect_response(fd, "HTTP/1.1 200 OK", "hello");
        http_fixture_put_text(fd, "GET /echo " H "\r\n");
        http_fixture_expect_response(fd, "HTTP/1.1 200 OK", "");
    }
    http_fixture_put_text(fd, "PUT /echo " H "Connection: close\r\nContent-Length: 1\r\n\r\nx");
    http_fixture_expect_response(fd, "HTTP/1.1 200 OK", "x");
    assert_true(http_fixture_is_closed(fd));
    close(fd);
}

static void test_http_1_0_keep_alive_is_opt_in(void **state)
{
    int fd = http_fixture_dial(*state);
    http_fixture_put_text(
        fd, "POST /echo HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: 1\r\n\r\na");
    http_fixture_expect_response(fd, "HTTP/1.1 200 OK", "a");
    http_fixture_put_text(fd, "POST /echo HTTP/1.0\r\nContent-Length: 1\r\n\r\nb");
    http_fixture_expect_response(fd, "HTTP/1.1 200 OK", "b");
    assert_true(http_fixture_is_closed(fd));
    close(fd);
}

static void test_split_request(void **state)
{
    struct http_fixture *fixture = *state;
    static const char request[] = "PUT /echo " H "Transfer-Encoding: chunked\r\n\r\n"
                                  "3\r\nabc\r\n2;x\r\nde\r\n0\r\nT: x\r\n\r\n";
    size_t len = strlen(request);
    int fd = http_fixture_dial(fixture);
    for (size_t cut = 1; cut < len; cut++) {
        assert_true(http_fixture_put(fd, request, cut));
        usleep(cut % 8 == 0 ? 300 : 0);
        assert_true(http_fixture_put(fd, request + cut, len - cut));
        http_fixture_expect_response(fd, "HTTP/1.1 200 OK", "abcde");
    }
    for (size_t i = 0; i < len; i++)
        assert_true(http_fixture_put(fd, request + i, 1));
    http_fixture_expect_response(fd, "HTTP/1.1 200 OK", "abcde");
    close(fd);
}

static void test_pipelining(void **state)
{
    int fd = http_fixture_dial(*state);
    http_fixture_put_text(fd, "PUT /late " H "Content-Length: 0\r\n\r\n"
                              "PUT /echo " H "Content-Length: 1\r\n\r\n2\r\n"
                              "GET /api/d/t/_scan " H "Connection: close\r\n\r\n");
    struct buf in = BUF_INIT;
    const char *text = http_fixture_get_until(fd, &in, NULL);
    const char *first = strstr(text, "late");
    assert_non_null(first);
    const char *second = strstr(first, "\r\n\r\n2");
    assert_non_null(second);
    assert_non_null(strstr(second, "2 d|t 127.0.0.1"));
    buf_close(&in);
    close(fd);
}

static void test_early_response_during_upload(void **state)
{
    char *body = malloc(4 * MIB);
    for (size_t i = 0; i < 4 * MIB; i += 2)
        memcpy(body + i, "1\n", 2);
    for (int i = 0; i < 100; i++) {
        int fd = http_fixture_dial(*state);
        if (i % 2 == 0)
            http_fixture_put_text(fd, "PUT /redirect " H "Content-Length: 4194304\r\n\r\n");
        else
            http_fixture_put_text(fd, "PUT /redirect " H
                                      "Transfer-Encoding: chunked\r\n\r\n400000\r\n");
        assert_true(http_fixture_put(fd, body, 4 * MIB));
        struct buf in = BUF_INIT;
        const char *text = http_fixture_get_until(fd, &in, NULL);
        assert_true(strncmp(text, "HTTP/1.1 307 Temporary Redirect\r\n", 33) == 0);
        assert_non_null(strstr(text, "\r\nLocation: http://elsewhere/\r\n"));
        assert_non_null(strstr(text, "\r\nConnection: close\r\n"));
        buf_close(&in);
        close(fd);
    }
    free(body);
}

static void test_early_response_after_full_body_keeps_alive(void **state)
{
    int fd = http_fixture_dial(*state);
    for (int i = 0; i < 3; i++) {
        http_fixture_put_text(fd, "PUT /redirect " H "Content-Length: 4\r\n\r\nbody");
        http_fixture_expect_response(fd, "HTTP/1.1 307", "");
        http_fixture_put_text(fd, "PUT /redirect " H "Content-Length: 0\r\n\r\n");
        http_fixture_expect_response(fd, "HTTP/1.1 307", "");
        http_fixture_put_text(fd, "PUT /redirect " H "\r\n"); /* no framing at all */
        http_fixture_expect_response(fd, "HTTP/1.1 307", "");
        http_fixture_put_text(fd, "PUT /redirect " H
                                  "Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n");
        http_fixture_expect_response(fd, "HTTP/1.1 307", "");
    }
    close(fd);
}

static void test_drain_limit(void **state)
{
    char *body = calloc(1, MIB);
    int fd = http_fixture_dial(*state);
    http_fixture_put_text(fd, "PUT /redirect " H "Content-Length: 1000000000\r\n\r\n");
    int sent = 0;
    while (sent < 64 && http_fixture_put(fd, body, MIB))
        sent++;
    assert_true(sent >= HTTP_DRAIN_BYTES_MAX / MIB - 1);
    assert_true(sent < 64);
    close(fd);
    free(body);
}

static void test_disconnect_aborts_body(void **state)
{
    struct http_fixture *fixture = *state;
    int fd = http_fixture_dial(fixture);
    http_fixture_put_text(fd, "PUT /echo " H "Content-Length: 100\r\n\r\npart");
    while (atomic_load(&fixture->body_bytes) < 4)
        usleep(1000);
    close(fd);
    http_fixture_expect(&fixture->aborts, 1);
    http_fixture_expect(&fixture->closes, 1);
    assert_int_equal(fixture->ends, 0);
}

static void test_reset_detected_while_not_reading(void **state)
{
    struct http_fixture *fixture = *state;
    int fd = http_fixture_dial(fixture);
    http_fixture_put_text(fd, "PUT /late_read " H "Content-Length: 100\r\n\r\npart");
    struct linger reset = {.l_onoff = 1, .l_linger = 0};
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    close(fd);
    http_fixture_expect(&fixture->closes, 1);
}

static void test_half_closed_client_gets_response(void **state)
{
    int fd = http_fixture_dial(*state);
    http_fixture_put_text(fd, "PUT /late " H "Content-Length: 4\r\n\r\nbody");
    shutdown(fd, SHUT_WR);
    http_fixture_expect_response(fd, "HTTP/1.1 200", "late");
    assert_true(http_fixture_is_closed(fd));
    close(fd);
    fd = http_fixture_dial(*state);
    http_fixture_put_text(fd, "PUT /slow " H "Content-Length: 4\r\n\r\nbody");
    shutdown(fd, SHUT_WR);
    http_fixture_expect_response(fd, "HTTP/1.1 200", "body");
    close(fd);
}

static void test_half_close_aborts_partial_body(void **state)
{
    struct http_fixture *fixture = *state;
    int fd = http_fixture_dial(fixture);
    http_fixture_put_text(fd, "PUT /slow " H "Content-Length: 10\r\n\r\nbody");
    shutdown(fd, SHUT_WR);
    assert_true(http_fixture_is_closed(fd));
    http_fixture_expect(&fixture->aborts, 1);
    close(fd);
}

static void test_header_and_idle_timeouts(void **state)
{
    struct http_fixture *fixture = *state;
    int upload = http_fixture_dial(fixture);
    http_fixture_put_text(upload, "PUT /slow " H "Content-Length: 2\r\n\r\na");
    int body = http_fixture_dial(fixture);
    http_fixture_put_text(body, "PUT /echo " H "Content-Length: 2\r\n\r\na");
    int head = http_fixture_dial(fixture);
    http_fixture_put_text(head, "GET /echo HTTP/1.1\r\nHo");
    int silent = http_fixture_dial(fixture);
    int idle = http_fixture_dial(fixture);
    http_fixture_put_text(idle, "GET /echo " H "\r\n");
    http_fixture_expect_response(idle, "HTTP/1.1 200", "");
    http_fixture_expect_response(head, "HTTP/1.1 408", "timed out reading the request headers\n");
    assert_true(http_fixture_is_closed(head));
    assert_true(http_fixture_is_closed(silent));
    assert_true(http_fixture_is_closed(idle));
    http_fixture_expect_response(body, "HTTP/1.1 408", "timed out reading the request body");
    close(body);
    http_fixture_put_text(upload, "b");
    http_fixture_expect_response(upload, "HTTP/1.1 200", "ab");
    close(upload);
    close(head);
    close(silent);
    close(idle);
}

static void test_missing_last_chunk_aborts_body(void **state)
{
    struct http_fixture *fixture = *state;
    int fd = http_fixture_dial(fixture);
    http_fixture_put_text(fd, "PUT /slow " H "Transfer-Encoding: chunked\r\n\r\n4\r\nbody\r\n");
    shutdown(fd, SHUT_WR);
    assert_true(http_fixture_is_closed(fd));
    http_fixture_expect(&fixture->aborts, 1);
    assert_int_equal(fixture->ends, 0);
    close(fd);
}

static void test_close_after_probe_resets(void **state)
{
    char bytes[16];
    int fd = http_fixture_dial(*state);
    /* The input after the body stops the server from reading up to EOF. */
    http_fixture_put_text(fd, "PUT /stall " H "Content-Length: 4\r\n\r\nbody\r\n");
    shutdown(fd, SHUT_WR);
    assert_int_equal(recv(fd, bytes, sizeof bytes, 0), 1);
    assert_int_equal(bytes[0], 'H');
    http_fixture_teardown(state);
    assert_int_equal(recv(fd, bytes, sizeof bytes, 0), -1);
    assert_int_equal(errno, ECONNRESET);
    close(fd);
}

int main(void)
{
#define HTTP_TEST(name) \
    cmocka_unit_test_setup_teardown(name, http_fixture_setup, http_fixture_teardown)
    const struct CMUnitTest tests[] = {
        HTTP_TEST(test_keep_alive),
        HTTP_TEST(test_http_1_0_keep_alive_is_opt_in),
        HTTP_TEST(test_split_request),
        HTTP_TEST(test_pipelining),
        HTTP_TEST(test_early_response_during_upload),
        HTTP_TEST(test_early_response_after_full_body_keeps_alive),
        HTTP_TEST(test_drain_limit),
        HTTP_TEST(test_disconnect_aborts_body),
        HTTP_TEST(test_reset_detected_while_not_reading),
        HTTP_TEST(test_half_closed_client_gets_response),
        HTTP_TEST(test_half_close_aborts_partial_body),
        cmocka_unit_test_setup_teardown(test_header_and_idle_timeouts, http_fixture_setup_timeouts,
                                        http_fixture_teardown),
        HTTP_TEST(test_missing_last_chunk_aborts_body),
        cmocka_unit_test_setup(test_close_after_probe_resets, http_fixture_setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
