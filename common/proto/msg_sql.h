/* SPDX-License-Identifier: Apache-2.0 */
/* A coordinator runs a SELECT or a write on a participant and pulls its result.
 *
 * MSG_SQL_OPEN starts the statement and is also its first fetch. Each fetch is answered within
 * SQL_FETCH_WAIT_MS, possibly without rows. Nothing is sent twice: a failed call ends the statement.
 * After a reply that wants input, the next fetch is MSG_SQL_INPUT. Its payload is a piece of a long
 * statement or of the client's file, and is empty only at the end of the file.
 * The participant forgets a statement after its last reply, MSG_SQL_CLOSE or SQL_IDLE_MS. */
#ifndef TG_COMMON_PROTO_MSG_SQL_H
#define TG_COMMON_PROTO_MSG_SQL_H

#include <string.h>

#include "common/base/uuid.h"
#include "common/catalog/read_set.h"
#include "common/proto/msg_query.h"
#include "common/types/types.h"

enum {
    SQL_FETCH_WAIT_MS = 2000,
    SQL_IDLE_MS = 60000,
    SQL_NOTES_BYTES = 2048,
    SQL_VARIABLES_MAX = 256,
    SQL_VARIABLE_BYTES_MAX = 4096,
    SQL_COLUMN_NAME_BYTES = 257,
    SQL_COLUMNS_MAX = 4096,
    SQL_LONG_TEXT_MAX = 64 * 1024 * 1024, /* of an INSERT, REPLACE or UPDATE */
    SQL_INPUT_BYTES_MAX = 1024 * 1024,    /* of one piece */
    SQL_FILE_NAME_BYTES = 1024,
    SQL_ROW_ERROR_BYTES = 256
};

enum sql_encoding {
    SQL_ROWS_JSON,  /* each row is a comma and a JSON array */
    SQL_ROWS_MYSQL, /* each row is a u32le length and the payload of a text protocol row */
    /* Only participants that support feature level 6 know these. */
    SQL_ROWS_ARROW, /* together, the payloads are an IPC stream; each has whole messages */
    SQL_ROWS_CSV    /* whole lines, of which the first has the names */
};

/* The value of @@name. A name such as "user()" gives the value of that function instead. */
#define SQL_VARIABLE_FIELDS(F)                                      \
    F(CHARS(NAME_BYTES), name)                                      \
    F(TEXT(SQL_VARIABLE_BYTES_MAX), value) /* NULL is SQL's NULL */ \
    F(BOOL, is_number)
RECORD_DECLARE(sql_variable, SQL_VARIABLE_FIELDS);

enum {
    SQL_TXN_KEEP_MS = 10000,             /* between two SQL_TXN_KEEP */
    SQL_TXN_TIMEOUT_MS = 4 * 3600 * 1000 /* from the first load to the commit */
};

/* What a statement does to its session's transaction. Only WRITE executes the statement's text. */
enum sql_txn_step {
    SQL_TXN_NONE, /* it reads, or commits by itself */
    SQL_TXN_WRITE,
    SQL_TXN_COMMIT, /* the participant loads what it has collected, and the coordinator commits */
    SQL_TXN_ROLLBACK,
    SQL_TXN_SNAPSHOT
};

/* All zero outside a transaction. The participant returns it, updated, after each write. */
#define SQL_TRANSACTION_FIELDS(F)                                                               \
    F(CHARS(UUID_TEXT_SIZE), id)  /* random; "" until it writes */                              \
    F(CHARS(LABEL_BYTES), label)  /* by default, the id */                                      \
    F(UINT(uint64_t), statements) /* writes that have succeeded */                              \
    F(UINT(node_id), node)        /* the participant that has run them, and its address */      \
    F(CHARS(ADDRESS_BYTES), rpc)                                                                \
    F(CHARS(NAME_BYTES), db)                                                                    \
    F(UINT(txn_id), txn) /* 0 before its first load */                                          \
    F(ARRAY(UINT(table_id), table_count, TABLES_PER_TXN_MAX), tables) /* that it has written */ \
    F(UINT(uint64_t), snapshot_us) /* if not 0, a SELECT reads as of this time */               \
    F(BOOL, wants_snapshot)        /* the first SELECT on a table sets snapshot_us */           \
    F(BOOL, unused)
RECORD_DECLARE(sql_transaction, SQL_TRANSACTION_FIELDS);

/* Whether a write that has failed so takes the earlier ones of its transaction with it. */
static inline bool sql_txn_is_lost_after(int err)
{
    return err == TG_TXN_ABORTED || err == TG_CONFLICT || tg_err_may_have_applied(err);
}

/* A format that takes the name of the table. */
#define SQL_OWN_WRITES_ERROR                                                                     \
    "the statement may need rows that this transaction has written to table '%s', which cannot " \
    "be read before COMMIT; commit first"

#define SQL_SESSION_FIELDS(F)                                                                       \
    F(CHARS(NAME_BYTES), db) /* the default database and DATABASE(); may be "" */                   \
    F(CHARS(NAME_BYTES), user)                                                                      \
    F(CHARS(NAME_BYTES), time_zone) /* "" unless the client chose one */                            \
    F(UINT(uint64_t), select_limit) /* of a SELECT without LIMIT; 0 for none */                     \
    F(RANGE(enum sql_encoding, 0, SQL_ROWS_CSV), encoding)                                          \
    F(LIST(RECORD(sql_variable), variable_count, SQL_VARIABLES_MAX), variables)                     \
    F(ADDED(CHARS(NAME_BYTES)), cluster_zone) /* as in struct table_zones */                        \
    F(ADDED(BOOL), describes) /* a SELECT returns its columns, and reads no rows */                 \
    F(ADDED(RANGE(enum sql_txn_step, 0, SQL_TXN_SNAPSHOT)), step)                                   \
    F(ADDED(RECORD(sql_transaction)), transaction)                                                  \
    F(ADDED(RECORD(read_set)), reads)       /* of the transaction, or since the WRITE lock */       \
    F(ADDED(BOOL), is_serializable)         /* and not read-only */                                 \
    F(ADDED(UINT(uint32_t)), feature_level) /* as far as the coordinator knows */                   \
    F(ADDED(BOOL), checks_snapshot)         /* a SERIALIZABLE read that no commit may check */      \
    /* If one is set, a SELECT reads the tables of this precommitted transaction with its rows. The \
     * label belongs to `db`. */                                                                    \
    F(ADDED(UINT(txn_id)), precommit_txn)                                                           \
    F(ADDED(CHARS(LABEL_BYTES)), precommit_label)
RECORD_DECLARE(sql_session, SQL_SESSION_FIELDS);

static inline bool sql_session_reads_precommit(const struct sql_session *session)
{
    return session->precommit_txn != 0 || session->precommit_label[0] != '\0';
}

#define MSG_SQL_OPEN_FIELDS(F)                                                                  \
    F(CHARS(UUID_TEXT_SIZE), id) /* random; also the default label */                           \
    F(RECORD(sql_session), session)                                                             \
    F(BUF(QUERY_TEXT_MAX), text)                                                                \
    F(ADDED(RANGE(uint32_t, 0, SQL_LONG_TEXT_MAX)), more_text) /* bytes that follow as input */ \
    F(ADDED(CHARS(CLIENT_ADDRESS_BYTES)), client)
MESSAGE_DECLARE(msg_sql_open, MSG_SQL_OPEN_FIELDS);

/* MSG_SQL_FETCH, MSG_SQL_INPUT and MSG_SQL_CLOSE. */
#define MSG_SQL_CURSOR_FIELDS(F) F(CHARS(UUID_TEXT_SIZE), id)
MESSAGE_DECLARE(msg_sql_cursor, MSG_SQL_CURSOR_FIELDS);

/* How MySQL describes a column whose declared type is not its stored one. A receiver ignores the
 * values that it does not know. */
enum mysql_form {
    MYSQL_FORM_NONE,
    MYSQL_FORM_INT,          /* stored as BIGINT */
    MYSQL_FORM_UNSIGNED_INT, /* likewise */
    MYSQL_FORM_BOOLEAN,
    MYSQL_FORM_UNSIGNED_BIGINT,
    MYSQL_FORM_TIMESTAMP,
    MYSQL_FORM_ENUM,
    MYSQL_FORM_SET,
    MYSQL_FORM_TIME = 16, /* plus the digits of the fraction */
    MYSQL_FORM_BIT = 32   /* plus the bits, 1 to 64 */
};

/* A name and the fields of a struct column_type. */
#define SQL_COLUMN_FIELDS(F)                   \
    F(CHARS(SQL_COLUMN_NAME_BYTES), name)      \
    F(RANGE(uint8_t, 1, TYPE_KIND_LAST), kind) \
    F(UINT(uint8_t), precision)                \
    F(UINT(uint8_t), scale)                    \
    F(UINT(uint32_t), length)                  \
    F(ADDED(UINT(uint8_t)), mysql_form) /* enum mysql_form; 0 in a view */
RECORD_DECLARE(sql_column, SQL_COLUMN_FIELDS);

/* The payload holds whole rows. */
#define MSG_SQL_REPLY_FIELDS(F)                                                                    \
    /* The statement's own error. After an error of the call, a write may still commit. */         \
    F(INT(int32_t), err)                                                                           \
    F(CHARS(TG_ERRMSG_MAX), message)                                                               \
    /* SELECT: in the first reply that has rows or is the last. */                                 \
    F(LIST(RECORD(sql_column), column_count, SQL_COLUMNS_MAX), columns)                            \
    F(BOOL, done)                                                                                  \
    /* A write, when done. */                                                                      \
    F(UINT(uint64_t), affected_rows)                                                               \
    F(UINT(txn_id), txn) /* 0 if there was nothing to write */                                     \
    F(CHARS(LABEL_BYTES), label)                                                                   \
    F(BOOL, visible) /* false if committed but not yet readable */                                 \
    F(ADDED(UINT(uint64_t)), changed_values)                                                       \
    F(ADDED(UINT(uint64_t)), expired_rows) /* inserted, but hidden by the row TTL */               \
    F(ADDED(BOOL), is_update)                                                                      \
    F(ADDED(UINT(uint64_t)),                                                                       \
      matched_rows) /* of an UPDATE; affected_rows are those that changed */                       \
    F(ADDED(RECORD(sql_transaction)), transaction) /* after the steps WRITE and COMMIT */          \
    F(ADDED(CHARS(NAME_BYTES)), unused)                                                            \
    F(ADDED(BOOL), is_lenient) /* values may have been changed in other ways than by rounding */   \
    F(ADDED(UINT(uint64_t)), filtered_rows)                                                        \
    F(ADDED(CHARS(SQL_ROW_ERROR_BYTES)), first_error) /* of those rows */                          \
    F(ADDED(UINT(uint64_t)), generated_id)            /* the first AUTO_INCREMENT value, or 0 */   \
    F(ADDED(UINT(uint64_t)), insert_id)               /* that, or else the last supplied one */    \
    /* CREATE TABLE … SELECT: the leader's notes on the definition, each ending in a newline. */ \
    F(ADDED(CHARS(SQL_NOTES_BYTES)), notes)                                                        \
    /* Before it is done. */                                                                       \
    F(ADDED(BOOL), wants_input)                                                                    \
    F(ADDED(CHARS(SQL_FILE_NAME_BYTES)), file_name) /* "" for the rest of the text */              \
    F(ADDED(INT(int32_t)), cause)                   /* of err */                                   \
    /* With any rows or error. Unless zero, these replace those of the session. */                 \
    F(ADDED(RECORD(read_set)), reads)                                                              \
    F(ADDED(UINT(uint64_t)), snapshot_us)                                                          \
    F(ADDED(UINT(version_t)), version) /* that a write has committed, or 0 */
MESSAGE_DECLARE(msg_sql_reply, MSG_SQL_REPLY_FIELDS);

/* Takes the first of the notes, if there is one. */
static inline bool sql_next_note(const char **notes, struct slice *note)
{
    const char *end = strchr(*notes, '\n');

    if (end == NULL)
        return false;
    *note = slice_of(*notes, (size_t)(end - *notes));
    *notes = end + 1;
    return true;
}

/* MSG_SQL_TXN. A participant aborts a transaction of which it hears nothing for SQL_IDLE_MS. */
enum sql_txn_notice {
    SQL_TXN_KEEP,
    SQL_TXN_ABORT,
    SQL_TXN_FORGET /* it is committed or aborted */
};

#define MSG_SQL_TXN_FIELDS(F)    \
    F(CHARS(UUID_TEXT_SIZE), id) \
    F(RANGE(enum sql_txn_notice, 0, SQL_TXN_FORGET), notice)
MESSAGE_DECLARE(msg_sql_txn, MSG_SQL_TXN_FIELDS);

/* MSG_CLOSE_TIME, to the leader: the present, as a closed timestamp. */
#define MSG_CLOSE_TIME_REPLY_FIELDS(F) F(UINT(uint64_t), closed_us)
MESSAGE_DECLARE(msg_close_time_reply, MSG_CLOSE_TIME_REPLY_FIELDS);

#endif
