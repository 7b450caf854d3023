/* SPDX-License-Identifier: Apache-2.0 */
/* POST /api/query. A result that exceeds one chunk is streamed; if the statement then fails, the
 * connection is aborted, so that the client cannot mistake a partial result for a complete one. */
#ifndef TG_COORDINATOR_SERVE_API_API_QUERY_H
#define TG_COORDINATOR_SERVE_API_API_QUERY_H

#include "coordinator/serve/api/api_request.h"

/* Runs the statement in request->body, with request->db as the default database. */
void api_query(struct api_request *request);

#endif
