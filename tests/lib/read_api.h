/* SPDX-License-Identifier: Apache-2.0 */
/* Fixture for HTTP reads: two participants with one table (read_node.h), the read routes on the
 * first, and a fake coordinator that resolves read points. */
#ifndef TG_TESTS_LIB_READ_API_H
#define TG_TESTS_LIB_READ_API_H

#include "participant/api/api_read.h"
#include "tests/lib/fake_coordinator.h"
#include "tests/lib/read_node.h"

enum { READ_API_HELD_MAX = 64 };

struct read_api {
    struct loop_thread thread;
    struct fake_coordinator coordinator;
    struct leader_client *client;
    struct read_node nodes[2];
    struct read_pins pins;
    struct read_service *api;
    struct http_server *server;
    uint16_t port;
    atomic_bool server_closed;

    pthread_mutex_t lock; /* protects the fields below */
    struct read_table table;
    int point_err; /* if nonzero, read point requests fail with it */
    bool hold;     /* withhold read point responses */
    struct rpc_request *held[READ_API_HELD_MAX];
    unsigned held_count;
    unsigned stale_points;   /* how many more get a response from an earlier epoch */
    struct read_lease lease; /* granted to those who ask */
    bool stale_outline;      /* the time zone changes after each outline; ranges select nothing */
    unsigned points;         /* read point requests received */
};

/* Database "db", table "t". */
void read_api_open(struct read_api *api, bool unique, uint32_t tablets, unsigned threads);
void read_api_close(struct read_api *api);
/* Closes the HTTP server and waits for it. */
void read_api_close_http(struct read_api *api, uint64_t grace_ms);
/* Optional; read_api_close() closes whatever is still open. */
void read_api_close_api(struct read_api *api);
void read_api_close_client(struct read_api *api);
/* Like read_table_load(), but safe while reads are running. */
void read_api_load(struct read_api *api, const struct made_row *rows, uint32_t count,
                   uint32_t block_rows);
/* Loads keys 0 to rows - 1 with the value "0123456789", or "needle-at-end" for the last. A scan of
 * about 100,000 rows or more is streamed. */
void read_api_load_large(struct read_api *api, int32_t rows);
void read_api_truncate(struct read_api *api);

#endif
