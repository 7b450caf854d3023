/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP form of the operations in common/proto/operation_list.h. */
#ifndef TG_COORDINATOR_SERVE_API_API_OPERATION_H
#define TG_COORDINATOR_SERVE_API_API_OPERATION_H

#include "common/http/http_router.h"
#include "common/proto/msg_query.h"
#include "coordinator/serve/statement/frontend.h"

enum { API_OPERATION_ROUTES_MAX = 2 * QUERY_KIND_END };

/* Writes the routes whose path ends in a placeholder, or the others, and returns how many there are.
 * Their ctx is a struct frontend. */
size_t api_operation_routes(struct http_route *routes, bool ends_in_placeholder);
/* Logs that the user lacks the privilege for the route, if that is an operation that changes something. */
void api_operation_log_refusal(const struct frontend *frontend, const struct http_request *http,
                               const struct http_route *route, const struct http_params *params);

#endif
