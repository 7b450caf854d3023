/* SPDX-License-Identifier: Apache-2.0 */
/* _stream_load_2pc, forwarded to the leader instead of being redirected. */
#ifndef TG_COORDINATOR_SERVE_API_API_TXN_H
#define TG_COORDINATOR_SERVE_API_API_TXN_H

#include "coordinator/serve/api/api_request.h"

void api_txn_2pc(struct api_request *request, const char *db, const char *table);

#endif
