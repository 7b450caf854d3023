/* SPDX-License-Identifier: Apache-2.0 */
/* The read-only Iceberg REST catalog of the exported tables (docs/guide/export.md). */
#ifndef TG_COORDINATOR_SERVE_API_API_ICEBERG_H
#define TG_COORDINATOR_SERVE_API_API_ICEBERG_H

#include "coordinator/serve/api/api_request.h"

#define API_ICEBERG "/iceberg/v1"

/* Handlers of routes. The second serves all that have "namespaces" in their pattern. */
void api_iceberg_config(void *ctx, struct http_exchange *exchange,
                        const struct http_params *params);
void api_iceberg_get(void *ctx, struct http_exchange *exchange, const struct http_params *params);
/* Responds with an error in the catalog's format. */
void api_iceberg_fail(struct http_exchange *exchange, int err, const char *text);

#endif
