/* SPDX-License-Identifier: Apache-2.0 */
/* The routes _stream_load, _load, _stream_load_2pc and _load_error_log.
 *
 * As in Doris, the status of a _stream_load is in the JSON body of an HTTP 200 response. If the
 * outcome is unknown, the connection is closed without a response. _load sends the same body with
 * the HTTP status of load_response_status(). */
#ifndef TG_PARTICIPANT_API_API_LOAD_H
#define TG_PARTICIPANT_API_API_LOAD_H

#include "common/base/random.h"
#include "common/http/http_router.h"
#include "common/leader/leader_client.h"
#include "participant/ingest/load.h"

/* Filled in by its owner. The pointers are borrowed. */
struct api_load {
    struct load_context *context;
    struct leader_client *coordinators;
    struct random_source *random;
    uint64_t commit_visible_wait_ms; /* after which a 2PC commit succeeds without being visible */
    char address[ADDRESS_BYTES];     /* "host:port" in ErrorURL; "" for the request's Host header */
    bool https;
    uint64_t key_hi, key_lo; /* the latest idempotency key; initially 0 */
};

/* Route handlers. */
/* params: database, table. */
void api_load_stream_load(struct api_load *api, struct http_exchange *exchange,
                          const struct http_params *params);
void api_load_load(struct api_load *api, struct http_exchange *exchange,
                   const struct http_params *params);
/* params: database. */
void api_load_2pc(struct api_load *api, struct http_exchange *exchange,
                  const struct http_params *params);
/* Doris's responses to a request that fails its access check. */
void api_load_deny(struct api_load *api, struct http_exchange *exchange,
                   const struct tg_errmsg *msg);
void api_load_deny_2pc(struct http_exchange *exchange, const char *reason);
/* Unauthenticated, as in Doris. */
void api_load_error_log(struct api_load *api, struct http_exchange *exchange,
                        const struct http_params *params);

#endif
