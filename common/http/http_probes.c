/* SPDX-License-Identifier: Apache-2.0 */
/* Loading the Raft log and opening the store block the loop's thread, and a liveness probe that
 * timed out meanwhile would have the node killed at every start. A background server therefore
 * accepts from the same sockets, on a loop of its own. It shares nothing else with the blocked loop
 * but the certificates. */
#include "common/http/http_probes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/thread_pool.h"

enum { BACKGROUND_GRACE_MS = 1000, DRAIN_POLL_MS_MAX = 20 };

/* ---- responses ---- */

static bool is_get(const struct http_exchange *exchange, const char *path)
{
    const struct http_request *request = http_exchange_request(exchange);

    return strcmp(request->path, path) == 0 &&
           (strcmp(request->method, "GET") == 0 || strcmp(request->method, "HEAD") == 0);
}

static void respond(struct http_exchange *exchange, bool ok, const char *text, const char *headers)
{
    struct buf body = BUF_INIT;

    buf_printf(&body, "{\"msg\":\"%s\",\"code\":%d,\"data\":", ok ? "success" : "Error",
               ok ? 0 : 503);
    json_append_cstr(&body, text);
    buf_append_str(&body, ",\"count\":0}");
    TG_CHECK_MEMORY(body.err == 0);
    http_exchange_respond(exchange, ok ? 200 : 503, "application/json;charset=utf-8", headers,
                          body.data, body.len);
    buf_close(&body);
}

/* By the header, a client notices that it is newer than the cluster. */
static void respond_live(struct http_exchange *exchange, uint32_t supported_level)
{
    char header[64];

    snprintf(header, sizeof header, "X-Tidegate-Supported-Level: %" PRIu32 "\r\n", supported_level);
    respond(exchange, true, "live", header);
}

static void respond_starting(struct http_exchange *exchange, const char *reason,
                             uint32_t supported_level)
{
    struct tg_errmsg msg;

    tg_fail(&msg, TG_BUSY, "this node is starting: %s", reason);
    if (is_get(exchange, "/api/live"))
        respond_live(exchange, supported_level);
    else
        respond(exchange, false, msg.text, "X-Tidegate-Starting: true\r\nRetry-After: 1\r\n");
}

/* A client that is told that the node is ready may be about to use it. */
static void respond_ready(struct http_probes *probes, struct http_exchange *exchange)
{
    const char *reason =
        probes->is_stopping ? "this node is stopping" : probes->why_unready(probes->data);

    if (reason == NULL)
        probes->drain.used_ms = loop_now_ms(probes->loop);
    respond(exchange, reason == NULL, reason != NULL ? reason : "ready", NULL);
}

static void on_request(void *ctx, struct http_exchange *exchange)
{
    struct http_probes *probes = ctx;

    if (probes->starting != NULL) {
        respond_starting(exchange, probes->starting, probes->supported_level(probes->data));
    } else if (is_get(exchange, "/api/live")) {
        http_exchange_access(exchange)->action = "/api/live";
        respond_live(exchange, probes->supported_level(probes->data));
    } else if (is_get(exchange, "/api/ready")) {
        http_exchange_access(exchange)->action = "/api/ready";
        respond_ready(probes, exchange);
    } else {
        if (!is_get(exchange, "/metrics"))
            probes->drain.used_ms = loop_now_ms(probes->loop);
        probes->routes.on_request(probes->routes.ctx, exchange);
    }
}

int http_probes_open(struct http_probes *probes, struct loop *loop,
                     const struct http_server_options *options, struct tg_errmsg *msg)
{
    const struct http_server_handlers handlers = {.on_request = on_request, .ctx = probes};
    int err = http_server_open(loop, options, &handlers, &probes->server, msg);

    probes->loop = loop;
    probes->starting = "it is opening its data directory";
    if (err == 0) /* the background server could not take over an open connection */
        http_server_allow_keep_alive(probes->server, false);
    return err;
}

void http_probes_set_starting(struct http_probes *probes, const char *reason)
{
    TG_CHECK(probes->starting != NULL && reason != NULL);
    probes->starting = reason;
}

void http_probes_serve(struct http_probes *probes, const struct http_server_handlers *routes)
{
    probes->routes = *routes;
    probes->starting = NULL;
    http_server_allow_keep_alive(probes->server, true);
}

/* ---- the background server ---- */

struct http_background {
    const char *reason;
    uint32_t supported_level;
    struct loop *loop;
    struct http_server *server;
    struct thread_pool *thread;
    struct thread_pool_item item;
    struct loop_call end;
};

static void background_on_request(void *ctx, struct http_exchange *exchange)
{
    const struct http_background *background = ctx;

    respond_starting(exchange, background->reason, background->supported_level);
}

static void background_run(void *loop)
{
    loop_run(loop);
}

static void background_on_closed(void *loop)
{
    loop_stop(loop);
}

static void background_on_end(struct loop_call *call)
{
    struct http_background *background = call->data;

    http_server_close(background->server, BACKGROUND_GRACE_MS, background_on_closed,
                      background->loop);
}

static void background_close(struct http_background *background)
{
    if (background == NULL)
        return;
    if (background->server != NULL)
        loop_post(background->loop, &background->end);
    thread_pool_close(background->thread);
    loop_close(background->loop);
    free(background);
}

static struct http_background *background_open(const struct http_probes *probes, const char *reason)
{
    struct http_background *background = tg_must_calloc(1, sizeof *background);
    const struct http_server_handlers handlers = {.on_request = background_on_request,
                                                  .ctx = background};

    background->reason = reason;
    background->supported_level = probes->supported_level(probes->data);
    background->end = (struct loop_call){.run = background_on_end, .data = background};
    if (loop_open(&background->loop, NULL) != 0)
        return background;
    loop_set_tls(background->loop, loop_tls(probes->loop));
    if (http_server_share(background->loop, probes->server, &handlers, &background->server) != 0)
        return background;
    background->item = (struct thread_pool_item){.run = background_run, .data = background->loop};
    background->thread = thread_pool_open(
        &(struct thread_pool_options){.threads_min = 1, .threads_max = 1, .queue_max = 1},
        THREAD_POOL_BACKGROUND);
    const int err = thread_pool_submit(background->thread, &background->item);
    TG_CHECK(err == 0);
    return background;
}

void http_probes_serve_in_background(struct http_probes *probes, const char *reason)
{
    background_close(probes->background);
    probes->background = NULL;
    if (reason != NULL && probes->server != NULL && !probes->is_stopping)
        probes->background = background_open(probes, reason);
}

/* ---- the drain ---- */

static void poll_drain(void *data)
{
    struct http_probes *probes = data;
    const uint64_t now_ms = loop_now_ms(probes->loop);

    probes->drain.is_alone = probes->is_alone(probes->data);
    probes->drain.is_busy = probes->is_busy(probes->data) || http_server_is_busy(probes->server);
    const enum drain_step step = drain_decide(&probes->drain, now_ms);
    if (step == DRAIN_REFUSE && !probes->refuses) {
        log_info("drain", "ports_closed reason=\"requests still arrive\"");
        probes->refuses = true;
        http_server_stop_listening(probes->server);
    }
    if (step == DRAIN_SERVE || step == DRAIN_REFUSE) {
        /* Soon at first, because an idle node only awaits one response from the leader. */
        loop_timer_start(probes->timer, MIN(now_ms - probes->drain.began_ms + 1, DRAIN_POLL_MS_MAX),
                         0);
        return;
    }
    if (step == DRAIN_EXPIRED)
        log_warn("drain", "expired ms=%" PRIu64 " hint=\"running requests fail; see drain_s\"",
                 now_ms - probes->drain.began_ms);
    else
        log_info("drain", "done ms=%" PRIu64, now_ms - probes->drain.began_ms);
    http_probes_close(probes);
    probes->drained(probes->data);
}

void http_probes_drain(struct http_probes *probes, uint64_t period_ms)
{
    if (probes->is_stopping)
        return;
    probes->is_stopping = true;
    if (period_ms == 0 || probes->starting != NULL) {
        probes->drained(probes->data);
        return;
    }
    probes->drain.period_ms = period_ms;
    probes->drain.began_ms = loop_now_ms(probes->loop);
    http_server_allow_keep_alive(probes->server, false);
    probes->timer = loop_timer_open(probes->loop, poll_drain, probes);
    poll_drain(probes);
}

void http_probes_close(struct http_probes *probes)
{
    probes->is_stopping = true;
    http_probes_serve_in_background(probes, NULL);
    loop_timer_close(probes->timer);
    probes->timer = NULL;
}
