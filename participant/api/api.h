/* SPDX-License-Identifier: Apache-2.0 */
/* The participant's HTTP routes and their access checks. */
#ifndef TG_PARTICIPANT_API_API_H
#define TG_PARTICIPANT_API_API_H

#include <stdbool.h>

#include "common/http/http_server.h"
#include "common/leader/leader_client.h"
#include "common/login/http_login.h"
#include "participant/api/api_load.h"
#include "participant/api/api_plan.h"
#include "participant/api/api_read.h"
#include "participant/api/api_rowsets.h"
#include "participant/storage/tablet/tablet_set.h"

struct api {
    struct loop *loop;
    struct leader_client *coordinators;
    struct api_load *load;
    struct read_service *read;
    struct load_history *history; /* may be NULL */
    struct connector_resources connectors;
    struct tablet_set *tablets;
    struct api_rowsets *rowsets;
    struct scrubber *scrubber;
    struct http_login login;
    bool joined;                         /* until set, reads and the health check return 503 */
    void (*refresh_metrics)(void *data); /* optional; updates gauges before /metrics is printed */
    void *refresh_data;
};

/* http_server_handlers.on_request; ctx is a struct api. */
void api_on_request(void *ctx, struct http_exchange *exchange);

#endif
