/* SPDX-License-Identifier: Apache-2.0 */
/* The routes for retention, clustering, restore and backup. Doris has no such routes, so errors have
 * real HTTP statuses. */
#ifndef TG_COORDINATOR_API_API_RETENTION_H
#define TG_COORDINATOR_API_API_RETENTION_H

#include "common/http/http_router.h"

void api_compact(void *ctx, struct http_exchange *exchange, const struct http_params *params);
void api_clustering(void *ctx, struct http_exchange *exchange, const struct http_params *params);
void api_clean(void *ctx, struct http_exchange *exchange, const struct http_params *params);
void api_restore(void *ctx, struct http_exchange *exchange, const struct http_params *params);
void api_savepoint(void *ctx, struct http_exchange *exchange, const struct http_params *params);
void api_hold(void *ctx, struct http_exchange *exchange, const struct http_params *params);
void api_backup(void *ctx, struct http_exchange *exchange, const struct http_params *params);
void api_list_labels(void *ctx, struct http_exchange *exchange, const struct http_params *params);
void api_import_labels(void *ctx, struct http_exchange *exchange, const struct http_params *params);

#endif
