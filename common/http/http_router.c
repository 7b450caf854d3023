/* SPDX-License-Identifier: Apache-2.0 */
/* Routes: method and path pattern to handler. */
#include "common/http/http_router.h"

#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/fair_share.h"
#include "common/base/metrics.h"
#include "common/http/http_internal.h"

enum http_match { HTTP_MATCH_NO, HTTP_MATCH_YES, HTTP_MATCH_BAD_ESCAPE, HTTP_MATCH_TOO_LONG };

static enum http_match match_path(const char *pattern, const char *path, struct http_params *params)
{
    enum http_match found = HTTP_MATCH_YES;
    params->count = 0;
    params->pattern = pattern;
    params->user[0] = '\0';
    for (;;) {
        if (*pattern != '{' && *pattern != *path)
            return HTTP_MATCH_NO;
        size_t pattern_len = (size_t)(strchrnul(pattern, '/') - pattern);
        size_t path_len = (size_t)(strchrnul(path, '/') - path);
        if (pattern[0] == '{') {
            if (path_len == 0 || params->count == HTTP_PARAMS_MAX)
                return HTTP_MATCH_NO;
            int err = http_decode_segment(slice_of(path, path_len), params->value[params->count++],
                                          HTTP_PARAM_BYTES);
            if (err != 0)
                found = err == TG_INVALID ? HTTP_MATCH_BAD_ESCAPE : HTTP_MATCH_TOO_LONG;
        } else if (pattern_len != path_len || memcmp(pattern, path, path_len) != 0) {
            return HTTP_MATCH_NO;
        }
        pattern += pattern_len;
        path += path_len;
        if (*pattern == '\0' || *path == '\0')
            return *pattern == *path ? found : HTTP_MATCH_NO;
        pattern++;
        path++;
    }
}

const char *http_param(const struct http_params *params, const char *placeholder)
{
    const char *at = strstr(params->pattern, placeholder);
    size_t index = 0;

    if (at == NULL)
        return "";
    for (const char *c = params->pattern; c < at; c++)
        index += *c == '{';
    return params->value[index];
}

/* GET routes also serve HEAD; the server omits the body. */
static bool method_matches(const char *route, const char *method)
{
    if (route[0] == method[0])
        return strcmp(route, method) == 0;
    return route[0] == '*' ||
           (method[0] == 'H' && strcmp(method, "HEAD") == 0 && strcmp(route, "GET") == 0);
}

static void respond_text(struct http_exchange *exchange, int status, const char *headers,
                         const char *text)
{
    http_exchange_respond(exchange, status, "text/plain;charset=utf-8", headers, text,
                          strlen(text));
}

static void allow_method(struct buf *allow, const char *method)
{
    const char *listed = buf_cstr(allow);
    if (listed != NULL && strstr(listed, method) == NULL)
        buf_printf(allow, "%s%s", allow->len > 0 ? ", " : "", method);
}

/* RFC 9110 section 15.5.6. */
static void reject_method(struct http_exchange *exchange, const char *allowed)
{
    const struct http_request *request = http_exchange_request(exchange);
    char header[128], text[512];
    const char *hint = strcmp(allowed, "PUT") == 0 ? " (curl -X PUT)" : "";
    snprintf(header, sizeof header, "Allow: %.100s\r\n", allowed);
    snprintf(text, sizeof text, "Method Not Allowed: %.256s accepts %.100s%s, not %.32s\n",
             request->path, allowed, hint, request->method);
    respond_text(exchange, 405, header, text);
}

static void reject_unmatched(const struct http_route *routes, size_t count,
                             struct http_exchange *exchange)
{
    struct http_params params;
    struct buf allow = BUF_INIT;
    for (size_t i = 0; i < count; i++) {
        if (match_path(routes[i].pattern, http_exchange_request(exchange)->path, &params) ==
            HTTP_MATCH_NO)
            continue;
        allow_method(&allow, routes[i].method);
        if (strcmp(routes[i].method, "GET") == 0)
            allow_method(&allow, "HEAD");
    }
    const char *allowed = buf_cstr(&allow);
    if (allowed == NULL)
        respond_text(exchange, 503, NULL, "Out of memory\n");
    else if (allow.len > 0)
        reject_method(exchange, allowed);
    else
        respond_text(exchange, 404, NULL, "Not Found\n");
    buf_close(&allow);
}

static bool has_body(const struct http_request *request)
{
    return request->framing == HTTP_BODY_LENGTH ? request->content_length > 0
                                                : request->framing != HTTP_BODY_NONE;
}

/* The label is the pattern, not the path, so clients cannot create time series. */
static void start_timing(struct http_exchange *exchange, const char *pattern, size_t index)
{
    struct http_timed_route *cached =
        &exchange->connection->server->timed_routes[index % HTTP_TIMED_ROUTES];
    if (cached->pattern != pattern) {
        struct metric_label label = {"route", pattern};
        cached->pattern = pattern;
        cached->duration =
            metric_histogram("tidegate_http_request_duration_seconds",
                             "time from a request's headers to the end of its response",
                             &metric_buckets_latency, &label, 1);
    }
    exchange->duration = cached->duration;
    exchange->routed_us = clock_monotonic_us(clock_system());
}

static bool pass_gate(http_gate *gate, void *ctx, struct http_exchange *exchange,
                      const struct http_route *route, struct http_params *params)
{
    struct http_connection *connection = exchange->connection;
    const bool admitted = gate == NULL || gate(ctx, exchange, route, params);

    if ((gate != NULL && params->user[0] == '\0') ||
        inbound_authenticate(&connection->client, fair_share_user(params->user)) || !admitted)
        return admitted;
    connection->server->rejected_total++;
    http_server_log_full(connection->server);
    exchange->head.request.keep_alive = false;
    respond_text(exchange, 503, NULL, "too many connections\n");
    return false;
}

void http_router_dispatch(const struct http_route *routes, size_t count, http_gate *gate, void *ctx,
                          struct http_exchange *exchange)
{
    const struct http_request *request = http_exchange_request(exchange);
    struct http_params params;
    if (http_request_is_cross_origin(request)) {
        respond_text(exchange, 403, NULL,
                     "Requests from other web sites are refused. If this is the console behind a "
                     "proxy, make the proxy pass on the Host header\n");
        return;
    }
    for (size_t i = 0; i < count; i++) {
        const struct http_route *route = &routes[i];
        if (!method_matches(route->method, request->method))
            continue;
        enum http_match match = match_path(route->pattern, request->path, &params);
        if (match == HTTP_MATCH_NO)
            continue;
        start_timing(exchange, route->pattern, i);
        exchange->access.action = route->pattern;
        if (route->body == HTTP_NO_BODY && has_body(request))
            respond_text(exchange, 400, NULL,
                         "This route takes no request body; put the parameters in the URL\n");
        else if (match == HTTP_MATCH_BAD_ESCAPE)
            respond_text(exchange, 400, NULL, "Bad percent escape in the path\n");
        else if (match == HTTP_MATCH_TOO_LONG)
            respond_text(exchange, 414, NULL, "Path segment is too long\n");
        else if (pass_gate(gate, ctx, exchange, route, &params))
            route->handle(ctx, exchange, &params);
        return;
    }
    reject_unmatched(routes, count, exchange);
}
