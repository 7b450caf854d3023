/* SPDX-License-Identifier: Apache-2.0 */
/* The coordinator's HTTP API (docs/reference/http-api.md). Any coordinator accepts any request and forwards
 * it to the leader if necessary. Runs on the event loop. */
#ifndef TG_COORDINATOR_SERVE_API_API_H
#define TG_COORDINATOR_SERVE_API_API_H

#include "common/http/http_server.h"
#include "coordinator/serve/statement/frontend.h"

/* The http_server request handler; ctx is a struct frontend. */
void api_handle(void *ctx, struct http_exchange *exchange);

#endif
