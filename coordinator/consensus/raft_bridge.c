/* SPDX-License-Identifier: Apache-2.0 */
/* Copies between libraft's socket and a TLS stream. */
#include "coordinator/consensus/raft_bridge.h"

#include <errno.h>
#include <poll.h>
#include <raft.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "common/base/check.h"

enum { BUFFER_BYTES = 64 * 1024, HANGUP_CHECK_MS = 500 };

struct side {
    struct bridge *bridge;
    struct stream *stream; /* NULL once closed */
    struct side *other;
    uint8_t received[BUFFER_BYTES];
};

struct bridge {
    struct side local, remote;
    int local_fd;
    struct loop_timer *hangup_check;
};

static void bridge_close(struct bridge *bridge)
{
    loop_timer_close(bridge->hangup_check);
    stream_close(bridge->local.stream);
    stream_close(bridge->remote.stream);
}

static void on_closed(void *data)
{
    struct side *side = data;

    raft_free(side->stream);
    side->stream = NULL;
    if (side->other->stream == NULL)
        free(side->bridge);
}

/* While the peer takes no data, libraft's end is not read, and closing it would go unnoticed. */
static void check_hangup(void *data)
{
    struct bridge *bridge = data;
    struct pollfd local = {.fd = bridge->local_fd};

    if (!bridge->local.stream->reading && poll(&local, 1, 0) == 1)
        bridge_close(bridge);
}

static uint8_t *space(void *data, size_t *len)
{
    struct side *side = data;

    *len = sizeof side->received;
    return side->received;
}

static void on_read(void *data, const uint8_t *bytes, size_t len)
{
    struct side *side = data;
    uv_buf_t part = {.base = (char *)side->received, .len = len};

    TG_CHECK(bytes == side->received);
    int rc = stream_write_now(side->other->stream, &part, 1);
    if (rc == STREAM_PENDING)
        stream_set_reading(side->stream, false);
    else if (rc != 0)
        bridge_close(side->bridge);
}

static void on_end(void *data, int status)
{
    struct side *side = data;

    (void)status;
    bridge_close(side->bridge);
}

static void on_written(void *data, int status)
{
    struct side *side = data;

    if (status != 0 || stream_set_reading(side->other->stream, true) != 0)
        bridge_close(side->bridge);
}

static const struct stream_handlers handlers = {.space = space,
                                                .on_read = on_read,
                                                .on_end = on_end,
                                                .on_written = on_written,
                                                .on_closed = on_closed};

static void start_side(struct bridge *bridge, struct side *side, struct side *other,
                       struct stream *stream)
{
    side->bridge = bridge;
    side->stream = stream;
    side->other = other;
    stream->handlers = &handlers;
    stream->data = side;
    TG_CHECK(stream_set_reading(stream, true) == 0);
}

/* A uv_tcp_t works on any stream socket. */
static struct stream *wrap(struct loop *loop, int fd)
{
    struct stream *stream = raft_malloc(sizeof *stream);

    TG_CHECK_MEMORY(stream != NULL);
    stream_init(stream, loop, NULL, NULL);
    TG_CHECK(uv_tcp_open(&stream->tcp, fd) == 0);
    return stream;
}

int raft_bridge_open(struct stream *remote, uv_stream_t **out)
{
    int fds[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) != 0)
        return uv_translate_sys_error(errno);
    struct bridge *bridge = tg_must_calloc(1, sizeof *bridge);
    bridge->local_fd = fds[0];
    bridge->hangup_check = loop_timer_open(remote->loop, check_hangup, bridge);
    loop_timer_start(bridge->hangup_check, HANGUP_CHECK_MS, HANGUP_CHECK_MS);
    start_side(bridge, &bridge->local, &bridge->remote, wrap(remote->loop, fds[0]));
    start_side(bridge, &bridge->remote, &bridge->local, remote);
    *out = (uv_stream_t *)wrap(remote->loop, fds[1]);
    return 0;
}
