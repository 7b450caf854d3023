/* SPDX-License-Identifier: Apache-2.0 */
/* The load generator for Tidegate. It writes HTTP itself because clients and servers share the
 * CPUs, and libcurl costs several times as much per request as the peers' client libraries. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <llhttp.h>

#include "bench/report/driver.h"

enum { RECEIVE_BYTES = 256 * 1024, KEPT_BYTES = 1024 };

struct connection {
    const struct workload *workload;
    int fd;
    llhttp_t parser;
    struct buf request;
    bool complete;
    uint64_t lines;
    struct buf body; /* the start of the response, at most KEPT_BYTES */
    char received[RECEIVE_BYTES];
};

static int on_body(llhttp_t *parser, const char *bytes, size_t len)
{
    struct connection *c = parser->data;
    size_t room = KEPT_BYTES - c->body.len;

    buf_append(&c->body, bytes, len < room ? len : room);
    for (const char *at = bytes; (at = memchr(at, '\n', len - (size_t)(at - bytes))) != NULL; at++)
        c->lines++;
    return 0;
}

static int on_complete(llhttp_t *parser)
{
    ((struct connection *)parser->data)->complete = true;
    return 0;
}

struct connection *connection_open(uint16_t port, const struct workload *workload)
{
    static const llhttp_settings_t settings = {.on_body = on_body,
                                               .on_message_complete = on_complete};
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    struct connection *c = calloc(1, sizeof *c);

    if (c == NULL)
        bench_die("out of memory");
    c->workload = workload;
    c->fd = socket(AF_INET, SOCK_STREAM, 0);
    if (c->fd < 0 || connect(c->fd, (struct sockaddr *)&address, sizeof address) != 0)
        bench_die("could not connect to port %u: %s", port, strerror(errno));
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    llhttp_init(&c->parser, HTTP_RESPONSE, &settings);
    c->parser.data = c;
    return c;
}

void connection_close(struct connection *c)
{
    close(c->fd);
    buf_close(&c->request);
    buf_close(&c->body);
    free(c);
}

/* Completes and sends c->request. The response must have status 200 and contain `expected`. */
static void exchange(struct connection *c, struct slice body, const char *expected)
{
    buf_printf(&c->request,
               "Host: localhost\r\nAuthorization: Basic cm9vdDo=\r\nContent-Length: %zu\r\n\r\n",
               body.len);
    buf_append(&c->request, body.data, body.len);
    if (write(c->fd, c->request.data, c->request.len) != (ssize_t)c->request.len)
        bench_die("could not send a request: %s", strerror(errno));
    buf_clear(&c->request);
    buf_clear(&c->body);
    c->lines = 0;
    for (c->complete = false; !c->complete;) {
        ssize_t len = read(c->fd, c->received, sizeof c->received);

        if (len <= 0 || llhttp_execute(&c->parser, c->received, (size_t)len) != HPE_OK)
            bench_die("incomplete response: %s", buf_cstr(&c->body));
    }
    if (c->parser.status_code != 200 || strstr(buf_cstr(&c->body), expected) == NULL)
        bench_die("status %d: %s", c->parser.status_code, buf_cstr(&c->body));
}

static void two_phase(struct connection *c, const char *operation, const char *label)
{
    buf_printf(&c->request,
               "PUT /api/bench/_stream_load_2pc HTTP/1.1\r\ntxn_operation: %s\r\nlabel: %s\r\n",
               operation, label);
    exchange(c, slice_str(""), "\"Success\"");
}

void connection_load(struct connection *c, const char *label, const struct buf *rows)
{
    buf_printf(&c->request,
               "PUT /api/bench/%s/_stream_load HTTP/1.1\r\nlabel: %s\r\ncolumn_separator: ,\r\n"
               "two_phase_commit: true\r\n",
               c->workload->table, label);
    exchange(c, buf_slice(rows), "\"Success\"");
    two_phase(c, "commit", label);
}

void connection_transaction(struct connection *c, const char *label)
{
    two_phase(c, "begin", label);
    two_phase(c, "commit", label);
}

uint64_t connection_read(struct connection *c, uint64_t first, uint64_t time_us)
{
    const struct workload *w = c->workload;

    buf_printf(&c->request, "GET /api/bench/%s/", w->table);
    if (w->span == 1)
        buf_printf(&c->request, "_get?format=csv&key=%lu", first);
    else if (w->span < w->keys)
        buf_printf(&c->request, "_range?format=csv&from=%lu&to=%lu", first, first + w->span);
    else
        buf_append_str(&c->request, "_scan?format=csv");
    if (time_us != 0)
        buf_printf(&c->request, "&as_of=%lu", time_us);
    buf_append_str(&c->request, " HTTP/1.1\r\n");
    exchange(c, slice_str(""), "");
    return c->lines;
}
