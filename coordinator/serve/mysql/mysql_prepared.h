/* SPDX-License-Identifier: Apache-2.0 */
/* The prepared statements of one connection. A statement is kept as text. To execute it, its parameters are
 * filled in as literals, so it depends on no schema and works for every kind of statement.
 *
 * No I/O. One thread uses it at a time. Functions with a request take the command's bytes from it, and
 * report errors there. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_PREPARED_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_PREPARED_H

#include "common/proto/msg_sql.h"
#include "coordinator/serve/mysql/mysql_request.h"

/* Per connection. The count is MySQL's default; some drivers cache up to 16,000 statements. */
enum { MYSQL_PREPARED_MAX = 16382, MYSQL_PREPARED_BYTES_MAX = 256 << 20 };

struct mysql_statement;

/* The owner sets the first two members while it is empty, and zeroes the rest. */
struct mysql_prepared {
    struct memory_budget *memory; /* borrowed; may be NULL */
    uint64_t user;                /* from fair_share_user() */
    /* Private. */
    struct mysql_statement **slots, *current;
    uint32_t slot_count, generation;
    size_t held;
};

/* Frees all statements. */
void mysql_prepared_close(struct mysql_prepared *prepared);

/* ---- COM_STMT_PREPARE: three steps. The first takes time linear in the request. ---- */

/* Adds the statement. If it returns rows, request->text becomes a statement without effects that has the
 * same columns. */
void mysql_prepared_add(struct mysql_prepared *prepared, const char db[NAME_BYTES],
                        struct mysql_request *request);
/* Whether request->text may have failed only because it has no real values. */
bool mysql_prepared_may_need_values(const struct mysql_prepared *prepared, int err, int cause);
/* Writes the response. If the request has failed, that is its error, and the statement is removed. */
void mysql_prepared_respond(struct mysql_prepared *prepared, struct mysql_request *request,
                            const struct sql_column *columns, uint32_t count,
                            struct mysql_status status, struct mysql_writer *out);

/* ---- COM_STMT_EXECUTE ---- */

/* Finds the statement and opens the request, which then holds memory in proportion to the time that the next
 * step takes. */
void mysql_prepared_choose(struct mysql_prepared *prepared, struct slice argument,
                           struct mysql_request *request);
/* Sets request->text. */
void mysql_prepared_fill(struct mysql_prepared *prepared, struct mysql_request *request);
/* The default database of the statement, which is that of its PREPARE. NULL for USE. */
const char *mysql_prepared_db(const struct mysql_prepared *prepared);
/* Columns are named after their text. Returns the name of one that has a parameter in it, as it was
 * prepared, and otherwise `name`. */
const char *mysql_prepared_column_name(const struct mysql_prepared *prepared, uint32_t index,
                                       uint32_t count, const char *name);

/* COM_STMT_SEND_LONG_DATA, _CLOSE, _RESET or _FETCH. Writes the response, if the command has one. */
void mysql_prepared_command(struct mysql_prepared *prepared, enum mysql_command command,
                            struct slice argument, struct mysql_status status,
                            struct mysql_writer *out);

#endif
