/* SPDX-License-Identifier: Apache-2.0 */
/* The server's side of the MySQL client/server protocol 4.1: text result sets, terminated by EOF
 * packets. See "Client/Server Protocol" in the MySQL source documentation. No I/O; thread-safe. */
#ifndef TG_COORDINATOR_MYSQL_MYSQL_PACKET_H
#define TG_COORDINATOR_MYSQL_MYSQL_PACKET_H

#include "common/access/password.h"
#include "common/types/types.h"
#include "coordinator/mysql/mysql_error.h"

#define MYSQL_AUTH_PLUGIN "mysql_native_password"

enum {
    MYSQL_HEADER_BYTES = 4,
    MYSQL_PAYLOAD_MAX = 0xffffff, /* a payload of this size continues in the next packet */
    MYSQL_STATUS_IN_TRANSACTION = 1,
    MYSQL_STATUS_AUTOCOMMIT = 2
};

enum mysql_command {
    MYSQL_COM_QUIT = 0x01,
    MYSQL_COM_INIT_DB = 0x02,
    MYSQL_COM_QUERY = 0x03,
    MYSQL_COM_PING = 0x0e,
    MYSQL_COM_STMT_PREPARE = 0x16,
    MYSQL_COM_STMT_SEND_LONG_DATA = 0x18,
    MYSQL_COM_STMT_CLOSE = 0x19,
    MYSQL_COM_RESET_CONNECTION = 0x1f
};

/* ---- Decoding. Results point into the input. ---- */

/* Removes the first packet from *input; max < MYSQL_PAYLOAD_MAX limits its payload. Returns 0,
 * TG_INCOMPLETE, TG_TOO_LARGE, or TG_CORRUPT if it does not have the given sequence number. */
int mysql_packet_take(struct slice *input, uint8_t sequence, size_t max, struct slice *payload);

struct mysql_login {
    const char *user;
    const char *db; /* "" if none */
    const char *plugin;
    struct slice response; /* to the nonce */
};
/* True for an SSLRequest, after which the client starts TLS and then logs in. */
bool mysql_is_tls_request(struct slice payload);
/* Decodes a HandshakeResponse41. Returns 0, TG_CORRUPT or TG_UNSUPPORTED. */
int mysql_login_decode(struct slice payload, struct mysql_login *login, struct tg_errmsg *msg);
/* Reads one cell of a text row. Returns false for NULL. */
bool mysql_cell_decode(struct cursor *row, struct slice *text);

/* ---- Encoding. Errors are sticky in `bytes`. ---- */

struct mysql_writer {
    struct buf bytes;
    uint8_t sequence; /* of the next packet */
};

struct mysql_status {
    uint16_t flags; /* MYSQL_STATUS_* */
    uint16_t warnings;
};

/* Splits a payload of any length into packets. */
void mysql_write_packet(struct mysql_writer *out, struct slice payload);
/* The same; frees the payload. */
void mysql_write_buf(struct mysql_writer *out, struct buf *payload);
/* The nonce must not contain a zero byte. */
void mysql_write_greeting(struct mysql_writer *out, const char *version, uint32_t connection,
                          const uint8_t nonce[PASSWORD_NONCE_BYTES], bool offer_tls);
void mysql_write_auth_switch(struct mysql_writer *out, const uint8_t nonce[PASSWORD_NONCE_BYTES]);
void mysql_write_ok(struct mysql_writer *out, struct mysql_status status, uint64_t affected_rows,
                    const char *info);
/* May also take the place of a row. */
void mysql_write_error(struct mysql_writer *out, enum mysql_error code, const char *message);

/* A result set is the column count, the columns, EOF, one packet of cells per row, and EOF. */
void mysql_write_column_count(struct mysql_writer *out, size_t count);
void mysql_write_column(struct mysql_writer *out, struct slice name, struct column_type type);
void mysql_write_eof(struct mysql_writer *out, struct mysql_status status);
void mysql_append_text(struct buf *row, struct slice text);
void mysql_append_null(struct buf *row);

#endif
