/* SPDX-License-Identifier: Apache-2.0 */
/* POST _query_plan. */
#ifndef TG_PARTICIPANT_API_API_PLAN_H
#define TG_PARTICIPANT_API_API_PLAN_H

#include "common/http/http_router.h"
#include "participant/connector/query_plan.h"

/* Handles an authenticated request, on the loop. params: database, table. */
void api_plan(const struct connector_resources *node, const char *user,
              struct http_exchange *exchange, const struct http_params *params);

#endif
