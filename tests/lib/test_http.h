/* SPDX-License-Identifier: Apache-2.0 */
/* HTTP for tests: raw socket access, and a small client that follows redirects and controls chunk
 * boundaries. It connects only to 127.0.0.1. */
#ifndef TG_TESTS_LIB_TEST_HTTP_H
#define TG_TESTS_LIB_TEST_HTTP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { TEST_HTTP_TIMEOUT_MS = 30000 };

/* How an exchange ended. */
enum test_http_end {
    TEST_HTTP_OK = 0,
    TEST_HTTP_CLOSED = -1, /* EOF before a complete response */
    TEST_HTTP_RESET = -2,
    TEST_HTTP_TIMED_OUT = -3
};

struct test_response {
    int status;
    char *head; /* status line and headers, zero-terminated; owned */
    char *body; /* decoded, zero-terminated; owned */
    size_t body_len;
    bool continued; /* preceded by 100 Continue */
};

/* ---- sockets ---- */

/* Connects. On failure, returns -1 if `may_fail` and aborts otherwise. */
int test_socket_open(uint16_t port, bool may_fail);
void test_socket_close(int fd);
/* Sends all bytes. Returns false if the peer closed the connection. */
bool test_socket_send(int fd, const void *bytes, size_t len);
bool test_socket_send_text(int fd, const char *text);
/* Reads the next final response and discards any bytes after it. Close the response even on
 * failure. */
enum test_http_end test_socket_response(int fd, unsigned timeout_ms,
                                        struct test_response *response);
/* Returns true on "100 Continue". Any other response is consumed and stored in `response`. */
bool test_socket_continue(int fd, unsigned timeout_ms, struct test_response *response);
/* Discards input until the peer closes the connection. Returns false on timeout. */
bool test_socket_wait_closed(int fd, unsigned timeout_ms);

/* ---- calls ---- */

struct test_call {
    uint16_t port;
    const char *method; /* NULL: GET */
    const char *target;
    const char *headers; /* CRLF-terminated lines, or NULL */
    bool anonymous;      /* omit root's credentials */
    const void *body;    /* NULL: none, with Content-Length: 0 unless GET */
    size_t len;
    bool expect;              /* send Expect: 100-continue and wait for it */
    bool follow;              /* follow one 307 redirect */
    const size_t *chunk_ends; /* chunk end offsets; NULL sends Content-Length */
    size_t chunk_count;
    unsigned pause_ms;   /* between chunks */
    unsigned timeout_ms; /* 0 means TEST_HTTP_TIMEOUT_MS */
};

enum test_http_end test_http_try(const struct test_call *call, struct test_response *response);
/* Fails the test if there is no response. */
void test_http(const struct test_call *call, struct test_response *response);
void test_response_close(struct test_response *response);
/* Copies a header's value to `out`, truncating it; "" if absent. */
const char *test_response_header(const struct test_response *response, const char *name, char *out,
                                 size_t cap);

#endif
