/* SPDX-License-Identifier: Apache-2.0 */
/* A blocking connection to PostgreSQL, and the queries of its catalog.
 * Errors: TG_UNREACHABLE if a new connection may succeed, TG_DATA_QUALITY for text that has no form
 * in UTF-8, otherwise TG_REFUSED. */
#ifndef TG_CLIENT_MIRROR_SOURCE_H
#define TG_CLIENT_MIRROR_SOURCE_H

#include <libpq-fe.h>

#include "client/mirror/definition.h"

#define LSN_FORMAT     "%X/%X"
#define LSN_PARTS(lsn) (unsigned)((lsn) >> 32), (unsigned)(lsn)

/* The flags that the position table remembers. Queries see them as the settings tidegate.NAME. */
enum { SETTING_SLOT, SETTING_TABLES, SETTING_AS_TEXT, SETTING_AS_NULL, SETTING_COUNT };
extern const char *const source_setting_names[SETTING_COUNT];

struct source {
    PGconn *conn;
    PGresult *result; /* of the last query */
    char *data;       /* the last row or message of a COPY */
    struct tg_errmsg *msg;
};

/* The caller closes it, also after an error. */
int source_open(struct source *source, const char *url, bool replicates,
                char *const settings[SETTING_COUNT], struct tg_errmsg *msg);
void source_close(struct source *source);
int source_query(struct source *source, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* A column of the result's first row; "" for NULL or if there is no row. */
const char *source_text(const struct source *source, int column);
bool source_bool(const struct source *source, int column);
uint64_t source_parse_lsn(const char *text); /* 0 if it is malformed */
/* A position after all commits so far, which the stream will reach soon. */
int source_current_lsn(struct source *source, uint64_t *lsn);

/* The result has a row for each selected table, or only for `oid` unless that is 0. Locks no table. */
enum {
    LISTED_OID,
    LISTED_NAME,
    LISTED_SQL_NAME,
    LISTED_DEFINITION,
    LISTED_BYTES,
    LISTED_IS_PUBLISHED,
    LISTED_OBSTACLE,  /* why it cannot be published, or NULL */
    LISTED_COMMANDS,  /* that an administrator must run first */
    LISTED_GENERATED, /* ",TABLE.COLUMN" for each that the stream omits and --as-null lacks */
    LISTED_NULLED_KEY /* a column of the key that --as-null names, or NULL */
};
int source_read_tables(struct source *source, uint32_t oid);
/* Applies `action`, ADD or DROP, to each table that the last result names in its first column. Each
 * gets its own transaction, because holding one lock while waiting for another could deadlock a
 * migration. Continues after an error, and returns the last one. */
int source_alter_publication(struct source *source, const char *name, const char *action);
/* An expression that is cheaper than that, and changes whenever a definition does. */
extern const char source_catalog_hash[];
/* Prints the commands or flags that the server, the role and the tables need, and then returns TG_INVALID. */
int source_check(struct source *source);
/* The result has the entries of --tables that select nothing. */
int source_find_unmatched(struct source *source);

int source_copy_start(struct source *source, const struct definition *definition);
/* Returns a row in COPY's text format, which is empty at the end. Both that and the decoded values, for
 * which `scratch` is used, are valid until the next call. Binary values start with 0x. */
int source_copy_next(struct source *source, struct slice *line, struct pg_tuple *row,
                     struct buf *scratch);

/* Returns a message of the stream, which is valid until the next call, or waits briefly and returns
 * an empty one. */
int source_receive(struct source *source, struct slice *message);
/* Lets the server discard the WAL before `lsn`, and asks it for a keepalive. */
int source_confirm(struct source *source, uint64_t lsn);
/* Gives the server a few seconds to notice that the previous stream has ended. Then TG_BUSY. */
int source_await_slot(struct source *source);

#endif
