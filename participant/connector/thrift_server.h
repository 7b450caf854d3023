/* SPDX-License-Identifier: Apache-2.0 */
/* The Thrift port: connections, and the scanners that they open. Loop only.
 *
 * A scanner is named by a random id and may move to another connection. It keeps its last batch, so
 * that get_next can be repeated, and its error, so that a retry never finds the end instead. */
#ifndef TG_PARTICIPANT_CONNECTOR_THRIFT_SERVER_H
#define TG_PARTICIPANT_CONNECTOR_THRIFT_SERVER_H

#include "common/net/inbound.h"
#include "participant/connector/query_plan.h"

struct thrift_server;

struct thrift_server_options {
    const char *host;
    uint16_t port;            /* 0 picks a free one */
    unsigned connections_max; /* also limits the scanners */
    uint64_t idle_ms;
    struct inbound_memory *memory; /* borrowed; NULL for no limit */
};

/* Borrows `node` and the options' pointers. Fails as tcp_listen does. */
int thrift_server_open(const struct connector_resources *node,
                       const struct thrift_server_options *options, struct thrift_server **server,
                       struct tg_errmsg *msg);
uint16_t thrift_server_port(const struct thrift_server *server);
/* Cancels the scanners and closes the sockets. The loop frees the server. Accepts NULL. */
void thrift_server_close(struct thrift_server *server);

#endif
