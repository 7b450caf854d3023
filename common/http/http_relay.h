/* SPDX-License-Identifier: Apache-2.0 */
/* Forwards an exchange to another HTTP server, as a gateway does (RFC 9110 section 7.6).
 *
 * Both bodies are streamed with backpressure. A relay moves at most one read buffer in each
 * direction per loop turn, so a fast transfer does not starve other users of the loop.
 *
 * Failures are passed on as they are: if either connection breaks, so does the other. A truncated
 * body therefore never looks complete, and an unknown outcome never looks like a refusal. */
#ifndef TG_COMMON_HTTP_HTTP_RELAY_H
#define TG_COMMON_HTTP_HTTP_RELAY_H

#include "common/base/address.h"
#include "common/http/http_pool.h"
#include "common/http/http_server.h"

/* The first Via header of a relayed request. */
#define HTTP_RELAY_VIA "1.1 tidegate"

enum { HTTP_RELAY_SERVERS_MAX = 4 };

struct http_relay_options {
    /* Tried in order until one accepts a connection or, for GET and HEAD, responds. After two have
     * broken their connections, no other is tried. */
    char servers[HTTP_RELAY_SERVERS_MAX][ADDRESS_BYTES];
    unsigned server_count; /* at least 1 */
    /* Called if none does, so the request has had no effect. It must respond. */
    void (*unavailable)(void *data, const char *reason);
    /* Optional. Called if a server fails after it may have acted on the request, and before its
     * response begins. It must respond. Without it, the client's connection is closed. */
    void (*interrupted)(void *data, const char *reason);
    /* Asked regularly while a server is silent. A timeout cannot replace this, because a live
     * server may rightly be silent for hours, and the kernel of a frozen one answers keepalives. */
    bool (*is_dead)(void *data, const char *server);
    /* Optional, and asked likewise if the next server could take the request. True moves it there. */
    bool (*is_silent)(void *data, const char *server);
    /* Replaces the exchange's on_close. */
    void (*closed)(void *data);
    void *data;
};

/* Takes over an exchange whose body has not been read, and whose framing is not HTTP_BODY_BOTH.
 * Copies options. Uses one connection of the pool, at most until the exchange ends. Loop thread only. */
void http_relay_start(struct http_pool *pool, struct http_exchange *exchange,
                      const struct http_relay_options *options);

#endif
