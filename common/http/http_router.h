/* SPDX-License-Identifier: Apache-2.0 */
/* Table-driven routing. In a pattern such as "/api/{db}/{table}/_scan", each {name} matches one
 * non-empty path segment, which is percent-decoded into params. */
#ifndef TG_COMMON_HTTP_HTTP_ROUTER_H
#define TG_COMMON_HTTP_HTTP_ROUTER_H

#include "common/http/http_server.h"

enum { HTTP_PARAMS_MAX = 4, HTTP_PARAM_BYTES = 512, HTTP_USER_BYTES = 65 };

struct http_params {
    size_t count;
    char value[HTTP_PARAMS_MAX][HTTP_PARAM_BYTES]; /* in the order of the pattern */
    const char *pattern;
    char user[HTTP_USER_BYTES]; /* set by the gate; "" if anonymous */
};

/* The value of a placeholder such as "{db}", or "" if the pattern has none. */
const char *http_param(const struct http_params *params, const char *placeholder);

enum http_route_body {
    /* Rejects a body, whose parameters (curl -d dry_run=true) would otherwise be ignored. A chunked
     * one is rejected unread, so even if it is empty. */
    HTTP_NO_BODY,
    HTTP_ANY_BODY /* the handler reads it, or ignores it as Doris does */
};

struct http_route {
    const char *method; /* "GET"; "*" for any */
    const char *pattern;
    void (*handle)(void *ctx, struct http_exchange *exchange, const struct http_params *params);
    enum http_route_body body;
    uint32_t need; /* for the gate; see common/access/users.h */
};

/* Returns true if the request may reach the route's handler, and otherwise responds, now or later. The connection is
 * anonymous until the gate sets params->user, or a request meets no gate. */
typedef bool http_gate(void *ctx, struct http_exchange *exchange, const struct http_route *route,
                       struct http_params *params);

/* Calls the first matching route, if gate is NULL or admits the request. Otherwise responds with 403
 * (cross-origin), 404 (no pattern matches), 405 and an Allow header (wrong method), 400 (bad percent
 * escape, unexpected body) or 414 (segment too long). */
void http_router_dispatch(const struct http_route *routes, size_t count, http_gate *gate, void *ctx,
                          struct http_exchange *exchange);

#endif
