/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one HTTP request. It is freed once both the exchange and any call to the leader have
 * ended. */
#ifndef TG_COORDINATOR_SERVE_API_API_REQUEST_H
#define TG_COORDINATOR_SERVE_API_API_REQUEST_H

#include "common/http/http_query.h"
#include "common/http/http_router.h"
#include "common/net/auth.h"
#include "common/proto/msg_query.h"
#include "common/proto/msg_txn.h"
#include "coordinator/serve/api/api.h"
#include "sql/select/context.h"

#define API_JSON "application/json;charset=utf-8"

struct api_request;
typedef void api_reply_handler(struct api_request *request, const struct rpc_reply *response);

struct api_request {
    struct frontend *frontend;
    struct http_exchange *exchange; /* NULL once it is closed */
    unsigned refcount;
    struct auth_basic user;     /* not verified on a route with NEED_NOTHING */
    struct requester requester; /* the same user, and the client's address */
    struct http_query query;
    char db[HTTP_PARAM_BYTES];
    struct buf body;
    size_t body_max;
    void (*body_done)(struct api_request *request);
    api_reply_handler *on_reply;
    enum { FORWARD_READ, FORWARD_STREAM_LOAD, FORWARD_LOAD } forward;
    uint32_t *running;            /* of a relayed request: from backend_list_begin, or NULL */
    int cause;                    /* of the error to respond with, or 0 */
    bool alive_only;              /* for /api/backends */
    struct msg_query operation;   /* owns nothing */
    struct msg_txn_2pc two_phase; /* for _stream_load_2pc */
};

/* Creates the request; the exchange holds its first reference. */
struct api_request *api_request_open(struct frontend *frontend, struct http_exchange *exchange);
/* The exchange's on_close; data is the request. */
void api_request_closed(void *data);
void api_request_ref(struct api_request *request);
void api_request_unref(struct api_request *request);

/* Sends the leader `message`, the request record of `type`. on_reply is skipped if the client has
 * disconnected. */
void api_request_call(struct api_request *request, uint16_t type, const void *message,
                      uint64_t timeout_ms, api_reply_handler *on_reply);
/* For an api_reply_handler: decodes the reply, or responds with the error and returns false. */
bool api_decode_reply(struct api_request *request, const struct rpc_reply *response,
                      record_type *type, void *reply);
/* Checks the parameters, sends a MSG_QUERY and responds with its result. */
void api_request_query(struct api_request *request, enum query_kind kind, const char *db,
                       const char *table, const char *label, struct slice text);
/* Reads the body (at most max bytes), then calls done. */
void api_request_read(struct api_request *request, size_t max,
                      void (*done)(struct api_request *request));

/* Like api_request_open, for a route that reads its parameters from request->query. */
struct api_request *api_request_accept(struct frontend *frontend, struct http_exchange *exchange);
/* Call after reading request->query. On an invalid parameter, responds and returns false. */
bool api_request_check_params(struct api_request *request);
/* Copies a name from the URL. If it does not fit, responds and returns false. */
bool api_request_copy_name(struct api_request *request, char *out, size_t cap, const char *name);

/* Responds in Doris's envelope, {"msg":...,"code":...,"data":...,"count":0}. data is JSON. */
void api_respond_data(struct api_request *request, struct slice data);
/* The same, taking ownership of json. */
void api_respond_json(struct api_request *request, struct buf *json);
/* Responds with HTTP 200, as Doris does, and an error code in the envelope: 1 "Error", 401
 * "Unauthorized", 403 "Bad Request", 404 "Not Found" or 500 "Internal Error". */
void api_respond_error(struct api_request *request, int code, const char *text);
/* Responds with the error of a call to another node: HTTP 503 if the cluster is unavailable. */
void api_respond_call_error(struct api_request *request, int err, const char *error);
/* Responds with a real HTTP error status, for reads: a client would take a 200 body for rows. */
void api_respond_status(struct api_request *request, int status, const char *text);
/* Responds with the HTTP status and the name of an error code. */
void api_respond_failure(struct api_request *request, int err, const char *text);
/* Responds with {"status":"FAILED","msg":...}, the error format of the load endpoints. */
void api_respond_load_error(struct api_request *request, const char *text);

#endif
