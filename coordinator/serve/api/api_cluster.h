/* SPDX-License-Identifier: Apache-2.0 */
/* GET /api/cluster: each coordinator's own status, plus the leader's view of the cluster. */
#ifndef TG_COORDINATOR_SERVE_API_API_CLUSTER_H
#define TG_COORDINATOR_SERVE_API_API_CLUSTER_H

#include "coordinator/serve/api/api_request.h"

void api_cluster(struct api_request *request);
/* GET /api/status: the leader's answer, or else this coordinator's. */
void api_status(struct api_request *request);

#endif
