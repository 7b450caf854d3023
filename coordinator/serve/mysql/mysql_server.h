/* SPDX-License-Identifier: Apache-2.0 */
/* The MySQL port (docs/reference/mysql.md): connects each socket to a mysql_session, and its statements to
 * sql_call. Event loop only. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_SERVER_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_SERVER_H

#include "coordinator/serve/statement/frontend.h"

struct mysql_server_options {
    const char *host;
    const char *version; /* of MySQL, to report */
    uint16_t port;
    unsigned connections_max;
    uint64_t login_timeout_ms;
    bool allow_plain; /* although the loop has TLS */
    struct guard *guard;
    struct inbound_memory *memory; /* borrowed; NULL for no limit */
};

struct mysql_server;

/* The frontend and the strings in options must outlive the server. Returns 0, TG_INVALID or TG_IO. */
int mysql_server_open(struct loop *loop, struct frontend *frontend,
                      const struct mysql_server_options *options, struct mysql_server **server,
                      struct tg_errmsg *msg);
/* Closes the port, and each connection once its statement has ended. May be repeated. */
void mysql_server_drain(struct mysql_server *server);
/* Whether a statement is running, or an open connection was sent something within quiet_ms. */
bool mysql_server_is_busy(const struct mysql_server *server, uint64_t quiet_ms);
/* Gives running statements grace_ms to finish, then frees the server and calls `closed`. */
void mysql_server_close(struct mysql_server *server, uint64_t grace_ms, void (*closed)(void *data),
                        void *data);

#endif
