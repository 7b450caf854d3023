/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the messages of msg_sql.h. Each statement has a thread of the
 * service's own pool, which runs one chunk ahead of the fetches. */
#ifndef TG_PARTICIPANT_SQL_SQL_SERVICE_H
#define TG_PARTICIPANT_SQL_SQL_SERVICE_H

#include "participant/sql/sql_work.h"

struct sql_service;

/* Copies `node`. `threads` limits the statements that compute at once. */
struct sql_service *sql_service_open(const struct sql_resources *node, unsigned threads);
/* Loop only. */
void sql_service_handle(struct sql_service *service, struct rpc_request *request);
/* Serves MSG_REVERT. Loop only. */
void sql_service_revert(struct sql_service *service, struct rpc_request *request);
/* MSG_SQL_TXN. */
void sql_service_notify(struct sql_service *service, struct rpc_request *request);
/* Cancels all statements; no request may follow. Loop only. */
void sql_service_stop(struct sql_service *service);
/* Waits for the workers. Call after sql_service_stop() and the shutdown of the leader client, from
 * another thread while the loop runs, and before closing reads and loads. */
void sql_service_join(struct sql_service *service);
/* Call after the loop has stopped: the calls that the workers posted last still use the service. */
void sql_service_close(struct sql_service *service);
/* Loop only. */
void sql_service_update_metrics(const struct sql_service *service);

#endif
