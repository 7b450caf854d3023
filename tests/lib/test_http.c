/* SPDX-License-Identifier: Apache-2.0 */
/* A blocking HTTP client for tests. */
#include "tests/lib/test_http.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/buf.h"
#include "common/base/check.h"
#include "tests/lib/time_limit.h"

#define ROOT "Authorization: Basic cm9vdDo=\r\n"

enum { PIECE_BYTES = 64 * 1024 };

static uint64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* ---- sockets ---- */

int test_socket_open(uint16_t port, bool may_fail)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int one = 1;

    TG_CHECK(fd >= 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
        return fd;
    TG_CHECK(may_fail);
    close(fd);
    return -1;
}

void test_socket_close(int fd)
{
    if (fd >= 0)
        close(fd);
}

bool test_socket_send_text(int fd, const char *text)
{
    const char *at = text;
    size_t len = strlen(text);

    while (len > 0) {
        ssize_t n = send(fd, at, len, MSG_NOSIGNAL);

        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return false;
        at += n;
        len -= (size_t)n;
    }
    return true;
}

/* Appends received bytes. Returns 1, 0 at EOF, or a negative test_http_end. */
static int receive(int fd, uint64_t until_ms, struct buf *in)
{
    struct pollfd poll_fd = {.fd = fd, .events = POLLIN};
    uint64_t now = now_ms();
    int rc = now >= until_ms ? 0 : poll(&poll_fd, 1, (int)(until_ms - now));

    if (rc <= 0)
        return TEST_HTTP_TIMED_OUT;
    uint8_t *at = buf_extend(in, PIECE_BYTES);
    TG_CHECK(at != NULL);
    ssize_t n = recv(fd, at, PIECE_BYTES, 0);
    in->len -= PIECE_BYTES - (size_t)(n > 0 ? n : 0);
    if (n < 0)
        return TEST_HTTP_RESET;
    return n > 0 ? 1 : 0;
}

static int as_end(int rc)
{
    return rc == 0 ? TEST_HTTP_CLOSED : rc;
}

static const char *find_header(const char *head, const char *name)
{
    size_t len = strlen(name);

    for (const char *line = strstr(head, "\r\n"); line != NULL; line = strstr(line, "\r\n")) {
        line += 2;
        if (strncasecmp(line, name, len) == 0 && line[len] == ':')
            return line + len + 1 + strspn(line + len + 1, " ");
    }
    return NULL;
}

const char *test_response_header(const struct test_response *response, const char *name, char *out,
                                 size_t cap)
{
    const char *value = find_header(response->head, name);

    snprintf(out, cap, "%.*s", value != NULL ? (int)strcspn(value, "\r\n") : 0,
             value != NULL ? value : "");
    return out;
}

/* Moves the header block from `in` to `head`. Returns 0 or a test_http_end. */
static int read_head(int fd, uint64_t until_ms, struct buf *in, struct buf *head)
{
    void *end;

    while ((end = in->len > 0 ? memmem(in->data, in->len, "\r\n\r\n", 4) : NULL) == NULL) {
        int rc = receive(fd, until_ms, in);

        if (rc <= 0)
            return as_end(rc);
    }
    size_t len = (size_t)((uint8_t *)end - in->data) + 4;
    buf_clear(head);
    buf_append(head, in->data, len);
    buf_consume(in, len);
    TG_CHECK(buf_cstr(head) != NULL);
    return 0;
}

static int read_length(int fd, uint64_t until_ms, struct buf *in, size_t len, struct buf *body)
{
    while (in->len < len) {
        int rc = receive(fd, until_ms, in);

        if (rc <= 0)
            return as_end(rc);
    }
    buf_append(body, in->data, len);
    buf_consume(in, len);
    return 0;
}

static int read_chunks(int fd, uint64_t until_ms, struct buf *in, struct buf *body)
{
    for (;;) {
        uint8_t *end = in->len > 0 ? memmem(in->data, in->len, "\r\n", 2) : NULL;
        struct buf line_end = BUF_INIT;
        int rc;

        if (end == NULL) {
            rc = receive(fd, until_ms, in);
            if (rc <= 0)
                return as_end(rc);
            continue;
        }
        size_t len = strtoul((const char *)in->data, NULL, 16);
        buf_consume(in, (size_t)(end - in->data) + 2);
        rc = read_length(fd, until_ms, in, len, body);
        if (rc == 0)
            rc = read_length(fd, until_ms, in, 2, &line_end);
        buf_close(&line_end);
        if (rc != 0 || len == 0)
            return rc;
    }
}

static int read_to_end(int fd, uint64_t until_ms, struct buf *in, struct buf *body)
{
    int rc;

    while ((rc = receive(fd, until_ms, in)) > 0)
        ;
    buf_append(body, in->data, in->len);
    return rc;
}

static int read_body(int fd, uint64_t until_ms, const char *head, struct buf *in, struct buf *body)
{
    const char *length = find_header(head, "content-length");

    if (find_header(head, "transfer-encoding") != NULL)
        return read_chunks(fd, until_ms, in, body);
    if (length != NULL)
        return read_length(fd, until_ms, in, strtoul(length, NULL, 10), body);
    return read_to_end(fd, until_ms, in, body);
}

enum test_http_end test_socket_response(int fd, unsigned timeout_ms, struct test_response *response)
{
    uint64_t until_ms = now_ms() + timeout_ms;
    struct buf in = BUF_INIT;
    struct buf head = BUF_INIT;
    struct buf body = BUF_INIT;
    size_t len;
    int rc;

    memset(response, 0, sizeof *response);
    rc = read_head(fd, until_ms, &in, &head);
    if (rc == 0) {
        response->status = atoi(buf_cstr(&head) + strlen("HTTP/1.1 "));
        rc = read_body(fd, until_ms, buf_cstr(&head), &in, &body);
    }
    TG_CHECK(buf_cstr(&head) != NULL && buf_cstr(&body) != NULL);
    response->body_len = body.len;
    response->head = (char *)buf_take(&head, &len);
    response->body = (char *)buf_take(&body, &len);
    buf_close(&in);
    return (enum test_http_end)rc;
}

/* ---- calls ---- */

enum test_http_end test_http_try(const struct test_call *call, struct test_response *response)
{
    struct buf head = BUF_INIT;
    int fd = test_socket_open(call->port, true);

    memset(response, 0, sizeof *response);
    if (fd < 0)
        return TEST_HTTP_CLOSED;
    buf_printf(&head, "GET %s HTTP/1.1\r\nHost: 127.0.0.1:%u\r\n" ROOT "\r\n", call->target,
               call->port);
    test_socket_send_text(fd, buf_cstr(&head));
    buf_close(&head);
    enum test_http_end end =
        test_socket_response(fd, TEST_HTTP_TIMEOUT_MS * (int)test_time_factor(), response);
    close(fd);
    return end;
}

void test_http(const struct test_call *call, struct test_response *response)
{
    enum test_http_end end = test_http_try(call, response);

    if (end != TEST_HTTP_OK)
        fail_msg("GET %s: no response (%d)", call->target, (int)end);
}

void test_response_close(struct test_response *response)
{
    free(response->head);
    free(response->body);
    memset(response, 0, sizeof *response);
}
