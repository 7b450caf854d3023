/* SPDX-License-Identifier: Apache-2.0 */
/* The state machine of one MySQL connection: login, commands and their responses. It does no I/O.
 *
 * The owner appends what it receives to `in`, calls mysql_session_advance, and sends and removes what
 * it finds in `out.bytes`. Not thread-safe. */
#ifndef TG_COORDINATOR_MYSQL_MYSQL_SESSION_H
#define TG_COORDINATOR_MYSQL_MYSQL_SESSION_H

#include "common/login/guard.h"
#include "coordinator/mysql/mysql_packet.h"
#include "coordinator/parser/session_statement.h"
#include "coordinator/statement/sql_call.h"

enum {
    MYSQL_LOGIN_BYTES_MAX = 16384,        /* of a packet before login */
    MYSQL_INPUT_MAX = 2 * QUERY_TEXT_MAX, /* of commands that wait for their turn */
    MYSQL_OUTPUT_PAUSE = 256 * 1024       /* no more commands or rows are taken above this */
};

/* How a session reaches the rest of the server. */
struct mysql_host {
    /* Starts a statement, whose result goes to mysql_session_columns, _rows and _done after this
     * returns. One statement runs at a time. */
    void (*start)(void *data, const struct sql_session *session, struct slice text);
    /* Switches to TLS, of which `received` is the start. NULL if the server has no certificate. */
    void (*start_tls)(void *data, struct slice received);
    /* Optional. The cluster's time zone, which is asked for before each statement. */
    const char *(*time_zone)(void *data);
    /* Optional. Whether the connection limit admits the user, whose password was correct. */
    bool (*admit)(void *data, const char *user);
    bool allow_plain; /* accept a login without TLS although it is offered */
    void *data;
    struct guard *guard;
    const char *peer; /* the client's IP address */
};

enum mysql_phase {
    MYSQL_GREETED,
    MYSQL_AUTH_SWITCHED,
    MYSQL_AUTHENTICATED, /* checking the initial database */
    MYSQL_READY,
    MYSQL_ENDED /* the owner sends the remaining output and disconnects */
};

struct mysql_session {
    struct buf in;
    struct mysql_writer out;
    /* The owner may read these. */
    uint32_t id;
    enum mysql_phase phase;
    bool running; /* between host.start and mysql_session_done */
    struct sql_session sql;
    /* Private. */
    struct mysql_host host;
    size_t in_used;
    bool secure;
    uint64_t user_id;
    uint8_t nonce[PASSWORD_NONCE_BYTES];
    struct session_statement statement;
    struct buf values;   /* the row that the SELECT of a SET returned */
    struct buf warnings; /* of the last statement, each followed by a NUL */
    uint16_t warning_count;
    bool in_transaction; /* after BEGIN */
    bool expects_commit; /* rows were written with autocommit off, and no COMMIT has followed */
};

/* Writes the greeting. The host's strings must outlive the session. */
void mysql_session_init(struct mysql_session *session, uint32_t id, const struct mysql_host *host,
                        struct random_source *random);
void mysql_session_close(struct mysql_session *session);
/* Handles the next packet in `in`. Returns false if there is none, a statement is running or the output is
 * full. */
bool mysql_session_advance(struct mysql_session *session);
/* Ends the session because its input does not fit into memory. */
void mysql_session_refuse(struct mysql_session *session, const char *message);

/* The result of the running statement; see struct sql_receiver. */
void mysql_session_columns(struct mysql_session *session, const struct sql_column *columns,
                           uint32_t count);
void mysql_session_rows(struct mysql_session *session, struct slice rows);
void mysql_session_done(struct mysql_session *session, const struct sql_outcome *outcome);

#endif
