/* SPDX-License-Identifier: Apache-2.0 */
/* Routes that participants serve. They are relayed, except that Doris clients get the 307 that they
 * expect; see "Relay or redirect" in docs/reference/http-api.md. */
#ifndef TG_COORDINATOR_SERVE_API_API_FORWARD_H
#define TG_COORDINATOR_SERVE_API_API_FORWARD_H

#include "coordinator/serve/api/api_request.h"

void api_forward_stream_load(struct api_request *request, const struct http_params *params);
void api_forward_load(struct api_request *request, const struct http_params *params);
void api_forward_read(struct api_request *request);
/* The ErrorURL of a relayed load. Public, because the file name cannot be guessed. */
void api_forward_error_log(void *ctx, struct http_exchange *exchange,
                           const struct http_params *params);

#endif
