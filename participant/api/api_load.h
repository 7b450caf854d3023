/* SPDX-License-Identifier: Apache-2.0 */
/* The routes _stream_load, _load, _stream_load_2pc and _load_error_log.
 *
 * As in Doris, the status of a _stream_load is in the JSON body of an HTTP 200 response. If the
 * outcome is unknown, the connection is closed without a response. _load sends the same body with
 * the HTTP status of load_response_status(). */
#ifndef TG_PARTICIPANT_API_API_LOAD_H
#define TG_PARTICIPANT_API_API_LOAD_H

#include "common/base/clock.h"
#include "common/base/random.h"
#include "common/http/http_router.h"
#include "common/leader/leader_client.h"
#include "common/net/loop.h"
#include "participant/link/live_requests.h"
#include "participant/link/node_identity.h"
#include "participant/link/peer_client.h"
#include "participant/store/store.h"

struct api_load;
struct load_context;

/* All pointers must outlive the api_load. */
struct api_load_options {
    struct loop *loop;
    struct clock *clock;
    struct random_source *random;
    struct leader_client *coordinators;
    struct peer_clients *peers;
    struct store *store;
    struct live_requests *requests;
    struct process_list *processes; /* may be NULL */
    const struct node_identity *identity;
    const char *error_log_dir;    /* created if missing */
    uint64_t loads_max;           /* concurrent loads */
    uint64_t load_memory_bytes;   /* memtable limit of one load */
    struct memory_budget *memory; /* of all loads; borrowed */
    uint64_t body_bytes_max;
    uint64_t json_body_bytes_max;    /* for JSON bodies that must be parsed whole */
    uint64_t publish_timeout_ms;     /* how long a load waits to become visible */
    uint64_t commit_visible_wait_ms; /* the same for a 2PC commit, which then succeeds regardless */
};

/* Returns TG_NOMEM or TG_IO on failure. */
int api_load_open(const struct api_load_options *options, struct api_load **api,
                  struct tg_errmsg *msg);
/* Stops all loads and waits for them; see load_context_close(). Accepts NULL. */
void api_load_close(struct api_load *api);
/* Sets the "host:port" used in ErrorURL, which defaults to the request's Host header. Loop only. */
void api_load_set_address(struct api_load *api, const char *address, bool https);

/* For metrics, and for loads from other sources. */
struct load_context *api_load_context(struct api_load *api);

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
void api_load_deny(struct api_load *api, struct http_exchange *exchange, const char *reason);
void api_load_deny_2pc(struct http_exchange *exchange, const char *reason);
/* Unauthenticated, as in Doris. */
void api_load_error_log(struct api_load *api, struct http_exchange *exchange,
                        const struct http_params *params);

#endif
