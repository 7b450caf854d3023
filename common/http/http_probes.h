/* SPDX-License-Identifier: Apache-2.0 */
/* A server's HTTP port over the life of the process: GET /api/live and GET /api/ready, the response
 * to other requests during startup, and the drain. See "Probes" in docs/reference/http-api.md.
 *
 * Loop thread only. */
#ifndef TG_COMMON_HTTP_HTTP_PROBES_H
#define TG_COMMON_HTTP_HTTP_PROBES_H

#include "common/base/readiness.h"
#include "common/http/http_server.h"

struct http_background;

/* The owner sets the first six members and zeroes the rest, of which it may read the next
 * three. */
struct http_probes {
    /* Returns NULL if the node is ready, or else the reason. */
    const char *(*why_unready)(void *data);
    /* Whether a stopping node has work besides its HTTP requests. Called every few milliseconds. */
    bool (*is_busy)(void *data);
    bool (*is_alone)(void *data); /* see struct drain */
    void (*drained)(void *data);  /* the node must stop */
    /* The highest feature level that the node and the others that it knows support. */
    uint32_t (*supported_level)(void *data);
    void *data;

    struct http_server *server; /* closed by the owner, after http_probes_close */
    bool is_stopping;
    struct drain drain;

    struct loop *loop;
    const char *starting;
    struct http_server_handlers routes;
    struct http_background *background;
    bool refuses;
    struct loop_timer *timer;
};

/* Opens the server, as http_server_open does. Until http_probes_serve, only /api/live succeeds. */
int http_probes_open(struct http_probes *probes, struct loop *loop,
                     const struct http_server_options *options, struct tg_errmsg *msg);
/* Sets the reason that the responses give until then, which is borrowed. */
void http_probes_set_starting(struct http_probes *probes, const char *reason);
void http_probes_serve(struct http_probes *probes, const struct http_server_handlers *routes);

/* Call before the loop's thread blocks for long. Another thread then accepts the connections, and
 * responds as during startup, with `reason`. The loop must not run until the call with NULL, which
 * ends that and waits up to a second for those connections. Without file descriptors, clients wait
 * instead. */
void http_probes_serve_in_background(struct http_probes *probes, const char *reason);

/* Turns the node unready, and calls `drained` as drain_decide says, possibly before it returns. */
void http_probes_drain(struct http_probes *probes, uint64_t period_ms);
/* Turns the node unready, and ends a drain without calling `drained`. Accepts one that is not
 * open. */
void http_probes_close(struct http_probes *probes);

#endif
