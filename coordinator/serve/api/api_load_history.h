/* SPDX-License-Identifier: Apache-2.0 */
/* GET /api/_load_stats and /api/_load_errors. They ask every participant, and need no leader. */
#ifndef TG_COORDINATOR_SERVE_API_API_LOAD_HISTORY_H
#define TG_COORDINATOR_SERVE_API_API_LOAD_HISTORY_H

#include "common/http/http_router.h"

void api_load_stats(void *ctx, struct http_exchange *exchange, const struct http_params *params);
void api_load_errors(void *ctx, struct http_exchange *exchange, const struct http_params *params);

#endif
