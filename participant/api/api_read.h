/* SPDX-License-Identifier: Apache-2.0 */
/* _scan, _get, _range, _changes and _history. A POST has further parameters in its body, as a form.
 *
 * A result larger than READ_CHUNK_BYTES is streamed. If the read then fails, the connection is
 * aborted, so that the client cannot mistake a partial result for a complete one. */
#ifndef TG_PARTICIPANT_API_API_READ_H
#define TG_PARTICIPANT_API_API_READ_H

#include "common/http/http_router.h"
#include "common/login/guard.h"
#include "participant/read/read_service.h"

#define API_JSON "application/json;charset=utf-8"

struct load_history;

/* Handles an authenticated request, on the loop. params: database, table. Unless guard is NULL, a
 * feed checks the privilege again before it sends changes. Other reads are recorded in history, unless
 * that is NULL; the latency of a feed would include its wait for changes. */
void api_read(struct loop *loop, struct read_service *service, struct guard *guard,
              struct load_history *history, enum read_kind kind, struct http_exchange *exchange,
              const struct http_params *params);

/* Responds with err's HTTP status and {"msg":title,"code":status,"data":message,"count":0}. */
void api_respond_error(struct http_exchange *exchange, int err, const char *message);

#endif
