/* SPDX-License-Identifier: Apache-2.0 */
/* Routes that map to typed admin RPCs. */
#ifndef TG_COORDINATOR_SERVE_API_API_ADMIN_H
#define TG_COORDINATOR_SERVE_API_API_ADMIN_H

#include "common/operation/operation.h"
#include "coordinator/serve/api/api_request.h"

/* Makes the RPC of an operation and responds. request->operation holds the database and the table. */
typedef void api_sender(struct api_request *request, const struct op_args *args);
#define RPC_OPERATION(name, number, sender, ...) api_sender sender;
#include "common/proto/operation_list.h"

/* GET /api/backends. This and the next are http_route handlers; ctx is the frontend. */
void api_backends(void *ctx, struct http_exchange *exchange, const struct http_params *params);
/* SHOW FRONTENDS in the format that Spark's doris.fe.auto.fetch reads. */
void api_frontends(void *ctx, struct http_exchange *exchange, const struct http_params *params);

#endif
