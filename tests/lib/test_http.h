/* SPDX-License-Identifier: Apache-2.0 */
/* HTTP for unit tests: raw socket access and GET requests, to 127.0.0.1 only. */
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
};

/* ---- sockets ---- */

/* Connects. On failure, returns -1 if `may_fail` and aborts otherwise. */
int test_socket_open(uint16_t port, bool may_fail);
void test_socket_close(int fd);
/* Returns false if the peer closed the connection. */
bool test_socket_send_text(int fd, const char *text);
/* Reads the next response and discards any bytes after it. Close the response even on
 * failure. */
enum test_http_end test_socket_response(int fd, unsigned timeout_ms,
                                        struct test_response *response);

/* ---- calls ---- */

struct test_call {
    uint16_t port;
    const char *target; /* of a GET request as root */
};

enum test_http_end test_http_try(const struct test_call *call, struct test_response *response);
/* Fails the test if there is no response. */
void test_http(const struct test_call *call, struct test_response *response);
void test_response_close(struct test_response *response);
/* Copies a header's value to `out`, truncating it; "" if absent. */
const char *test_response_header(const struct test_response *response, const char *name, char *out,
                                 size_t cap);

#endif
