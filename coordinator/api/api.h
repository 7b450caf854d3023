/* SPDX-License-Identifier: Apache-2.0 */
/* The coordinator's HTTP API (docs/reference/http-api.md). Any coordinator accepts any request and forwards
 * it to the leader if necessary. Runs on the event loop. */
#ifndef TG_COORDINATOR_API_API_H
#define TG_COORDINATOR_API_API_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/random.h"
#include "common/http/http_server.h"
#include "common/login/http_login.h"
#include "coordinator/api/leader_link.h"

struct api_options {
    struct http_login login;
    /* For statements that wait, and for SELECTs that run here; NULL for no limit. Canceled statements
     * use them after api_close(). */
    struct memory_budget *memory, *sql_memory;
    bool strict_expect;              /* reject _stream_load without an Expect header */
    uint64_t call_timeout_ms;        /* deadline for a request to the leader */
    uint64_t txn_timeout_ms;         /* the same for _stream_load_2pc */
    uint64_t commit_visible_wait_ms; /* how long a commit waits for VISIBLE */
    /* Updates gauges before /metrics is rendered; may be NULL. */
    void (*refresh_metrics)(void *data);
    void *refresh_data;
};

struct api;

/* The link and the strings in options must outlive the api. Returns 0 or TG_NOMEM. */
int api_open(struct leader_link *link, const struct api_options *options,
             struct random_source *random, struct api **api);
/* Call after closing the HTTP server and the leader link. */
void api_close(struct api *api);
/* The http_server request handler; ctx is the api. */
void api_handle(void *ctx, struct http_exchange *exchange);

#endif
