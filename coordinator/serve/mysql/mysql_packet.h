/* SPDX-License-Identifier: Apache-2.0 */
/* The server's side of the MySQL client/server protocol 4.1, with result sets terminated by EOF
 * packets. See "Client/Server Protocol" in the MySQL source documentation. No I/O; thread-safe. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_PACKET_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_PACKET_H

#include "common/access/password.h"
#include "common/proto/msg_sql.h"
#include "coordinator/serve/mysql/mysql_error.h"

enum {
    MYSQL_HEADER_BYTES = 4,
    MYSQL_PAYLOAD_MAX = 0xffffff, /* a payload of this size continues in the next packet */
    MYSQL_STATUS_IN_TRANSACTION = 1,
    MYSQL_STATUS_READ_ONLY = 0x2000,
    MYSQL_STATUS_AUTOCOMMIT = 2
};

enum mysql_command {
    MYSQL_COM_QUIT = 0x01,
    MYSQL_COM_INIT_DB = 0x02,
    MYSQL_COM_QUERY = 0x03,
    MYSQL_COM_FIELD_LIST = 0x04,
    MYSQL_COM_STATISTICS = 0x09,
    MYSQL_COM_PROCESS_INFO = 0x0a,
    MYSQL_COM_PROCESS_KILL = 0x0c,
    MYSQL_COM_PING = 0x0e,
    MYSQL_COM_CHANGE_USER = 0x11,
    MYSQL_COM_STMT_PREPARE = 0x16,
    MYSQL_COM_STMT_EXECUTE = 0x17,
    MYSQL_COM_STMT_SEND_LONG_DATA = 0x18,
    MYSQL_COM_STMT_CLOSE = 0x19,
    MYSQL_COM_STMT_RESET = 0x1a,
    MYSQL_COM_SET_OPTION = 0x1b,
    MYSQL_COM_STMT_FETCH = 0x1c,
    MYSQL_COM_RESET_CONNECTION = 0x1f
};

enum mysql_field_type {
    FIELD_DECIMAL = 0,
    FIELD_TINY = 1,
    FIELD_SHORT = 2,
    FIELD_LONG = 3,
    FIELD_FLOAT = 4,
    FIELD_DOUBLE = 5,
    FIELD_NULL = 6,
    FIELD_TIMESTAMP = 7,
    FIELD_LONGLONG = 8,
    FIELD_INT24 = 9,
    FIELD_DATE = 10,
    FIELD_TIME = 11,
    FIELD_DATETIME = 12,
    FIELD_YEAR = 13,
    FIELD_BIT = 16,
    FIELD_JSON = 245,
    FIELD_NEWDECIMAL = 246,
    FIELD_TINY_BLOB = 249, /* the first of four sizes */
    FIELD_BLOB = 252,      /* TEXT, given a collation */
    FIELD_VAR_STRING = 253,
    FIELD_STRING = 254
};

/* ---- Decoding. Results point into the input. ---- */

/* Removes the first packet from *input; max < MYSQL_PAYLOAD_MAX limits its payload. Returns 0,
 * TG_INCOMPLETE, TG_TOO_LARGE, or TG_CORRUPT if it does not have the given sequence number. */
int mysql_packet_take(struct slice *input, uint8_t sequence, size_t max, struct slice *payload);

struct mysql_login {
    const char *user;
    const char *db; /* "" if none */
    const char *plugin;
    uint16_t collation;
    struct slice response; /* to the nonce */
    bool multi_statements, local_files;
    bool found_rows; /* the affected rows of an UPDATE are those that it matched */
};
/* True for an SSLRequest, after which the client starts TLS and then logs in. */
bool mysql_is_tls_request(struct slice payload);
/* Decodes a HandshakeResponse41. Returns 0, TG_CORRUPT or TG_UNSUPPORTED. */
int mysql_login_decode(struct slice payload, struct mysql_login *login, struct tg_errmsg *msg);
/* The same for the argument of COM_CHANGE_USER, which has no capabilities. */
int mysql_change_user_decode(struct slice argument, struct mysql_login *login,
                             struct tg_errmsg *msg);
/* Reads one cell of a text row. Returns false for NULL. */
bool mysql_cell_decode(struct cursor *row, struct slice *text);

/* ---- Encoding. Errors are sticky in `bytes`. ---- */

struct mysql_writer {
    struct buf bytes;
    uint8_t sequence;      /* of the next packet */
    bool has_failed;       /* set by mysql_write_error */
    bool has_more_results; /* is added to every status */
    bool has_binary_rows;
    bool has_bit_columns;
    struct buf types; /* of the columns of the result; the owner closes it */
};

struct mysql_status {
    uint16_t flags; /* MYSQL_STATUS_* */
    uint16_t warnings;
    uint64_t insert_id; /* only in an OK packet */
};

/* Splits a payload of any length into packets. */
void mysql_write_packet(struct mysql_writer *out, struct slice payload);
/* The same; frees the payload. */
void mysql_write_buf(struct mysql_writer *out, struct buf *payload);
/* The nonce must not contain a zero byte. */
void mysql_write_greeting(struct mysql_writer *out, const char *version, uint32_t connection,
                          const uint8_t nonce[PASSWORD_NONCE_BYTES], bool offer_tls);
void mysql_write_auth_switch(struct mysql_writer *out, const char *plugin,
                             const uint8_t nonce[PASSWORD_NONCE_BYTES]);
void mysql_write_ok(struct mysql_writer *out, struct mysql_status status, uint64_t affected_rows,
                    const char *info);
/* May also take the place of a row. */
void mysql_write_error(struct mysql_writer *out, enum mysql_error code, const char *message);

/* A result set is the column count, the columns, EOF, one packet of cells per row, and EOF. */
void mysql_write_column_count(struct mysql_writer *out, size_t count);
void mysql_write_column(struct mysql_writer *out, struct slice name, struct column_type type);
void mysql_write_eof(struct mysql_writer *out, struct mysql_status status);
/* Takes the cells of a text row, and converts them if the writer has binary rows. Returns false, and writes
 * nothing, if they do not match the columns. */
bool mysql_write_row(struct mysql_writer *out, struct slice row);
void mysql_append_text(struct buf *row, struct slice text);
void mysql_append_null(struct buf *row);

/* The response to COM_STMT_PREPARE, up to its columns. */
void mysql_write_prepared(struct mysql_writer *out, uint32_t id, uint16_t columns,
                          uint16_t parameters, struct mysql_status status);
/* A column in the response to COM_FIELD_LIST. */
void mysql_write_field(struct mysql_writer *out, const char *db, const char *table,
                       const struct sql_column *column);

/* Only for mysql_write_column with text rows. */
#define MYSQL_UNSIGNED_INT ((struct column_type){.kind = TYPE_INT, .precision = 10})

/* Only for mysql_write_column: the result may have a kind that only MySQL knows. */
struct column_type mysql_type_of(const struct sql_column *column);

#endif
