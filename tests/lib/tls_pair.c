/* SPDX-License-Identifier: Apache-2.0 */
/* Both ends of a mutual TLS connection. */
#include "tests/lib/tls_pair.h"

#include <sched.h>
#include <stdlib.h>

#include "client/certificates.h"
#include "common/base/check.h"
#include "common/base/random.h"

static void on_ready(void *data, int err, const char *reason)
{
    struct tls_end *end = data;

    end->ready = true;
    tg_fail(&end->reason, err, "%s", reason);
}

static void on_read(void *data, const uint8_t *bytes, size_t len)
{
    struct tls_end *end = data;

    TG_CHECK(end->stream->reading && end->end_status == 0);
    buf_append(&end->received, bytes, len);
    stream_set_reading(end->stream, !end->pause_after_read);
}

static void on_end(void *data, int status)
{
    ((struct tls_end *)data)->end_status = status;
}

static void on_written(void *data, int status)
{
    (void)data;
    (void)status;
}

static void on_closed(void *data)
{
    struct tls_end *end = data;

    free(end->stream);
    end->stream = NULL;
    buf_close(&end->received);
}

const struct stream_handlers tls_end_handlers = {.on_ready = on_ready,
                                                 .on_read = on_read,
                                                 .on_end = on_end,
                                                 .on_written = on_written,
                                                 .on_closed = on_closed};

struct stream *tls_end_open(struct tls_pair *pair, struct tls_end *end)
{
    end->stream = tg_must_malloc(sizeof *end->stream);
    stream_init(end->stream, pair->loop, &tls_end_handlers, end);
    return end->stream;
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct tls_pair *pair = listener->data;
    struct stream *stream = tls_end_open(pair, &pair->server);

    TG_CHECK(status == 0 && uv_accept(listener, (uv_stream_t *)&stream->tcp) == 0);
    stream_accept_tls(stream, TLS_ACCEPT_NODE, slice_of(NULL, 0));
}

void tls_pair_turn(struct tls_pair *pair)
{
    uv_run(loop_uv(pair->loop), UV_RUN_NOWAIT);
    sched_yield();
}

void tls_pair_open(struct tls_pair *pair, const char *host)
{
    const char *own = "127.0.0.1";
    const struct certificate_request request = {
        .dir = pair->dir.path, .name = "node", .hosts = &own, .host_count = 1, .days = 100};
    struct tls_options options = {0};
    char address[ADDRESS_BYTES];
    uint16_t port;

    *pair = (struct tls_pair){.listener.data = pair};
    test_dir_make(&pair->dir);
    test_dir_path(&pair->dir, "ca.crt", options.ca_file);
    test_dir_path(&pair->dir, "node.crt", options.cert_file);
    test_dir_path(&pair->dir, "node.key", options.key_file);
    TG_CHECK(loop_open(&pair->loop, NULL) == 0);
    TG_CHECK(certificate_create_ca(pair->dir.path, 100, NULL) == 0);
    TG_CHECK(certificate_create_node(&request, NULL) == 0);
    TG_CHECK(tls_open(pair->loop, &options, own, &pair->tls, NULL) == 0);
    TG_CHECK(tcp_listen(pair->loop, &pair->listener, own, 0, on_connection, NULL, &port, NULL) ==
             0);
    stream_connect(tls_end_open(pair, &pair->client), address_format(address, host, port), 60000);
    while (!pair->client.ready || !pair->server.ready)
        tls_pair_turn(pair);
    uv_send_buffer_size((uv_handle_t *)&pair->client.stream->tcp, &(int){128 * 1024});
    uv_recv_buffer_size((uv_handle_t *)&pair->server.stream->tcp, &(int){128 * 1024});
}

void tls_pair_close(struct tls_pair *pair)
{
    if (pair->client.stream != NULL)
        stream_close(pair->client.stream);
    if (pair->server.stream != NULL)
        stream_close(pair->server.stream);
    uv_close((uv_handle_t *)&pair->listener, NULL);
    loop_close(pair->loop);
    tls_close(pair->tls);
    test_dir_remove(&pair->dir);
}

uv_buf_t tls_pair_bulk(void)
{
    static char bytes[4 * 1024 * 1024];

    random_fill(random_system(), bytes, sizeof bytes);
    return uv_buf_init(bytes, sizeof bytes);
}
