/* SPDX-License-Identifier: Apache-2.0 */
/* Routes that map to typed admin RPCs. Each is an http_route handler; ctx is the frontend. */
#ifndef TG_COORDINATOR_API_API_ADMIN_H
#define TG_COORDINATOR_API_API_ADMIN_H

#include "coordinator/api/api_request.h"

/* GET /api/coordinators and POST /api/coordinators/{action} */
void api_coordinators(void *ctx, struct http_exchange *exchange, const struct http_params *params);
/* POST /api/nodes/{id}/{action} */
void api_node_admin(void *ctx, struct http_exchange *exchange, const struct http_params *params);
/* POST /api/{db}/{table}/_declare_lost */
void api_declare_lost(void *ctx, struct http_exchange *exchange, const struct http_params *params);
/* GET /api/backends */
void api_backends(void *ctx, struct http_exchange *exchange, const struct http_params *params);
/* SHOW FRONTENDS in the format that Spark's doris.fe.auto.fetch reads. */
void api_frontends(void *ctx, struct http_exchange *exchange, const struct http_params *params);

#endif
