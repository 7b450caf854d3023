/* SPDX-License-Identifier: Apache-2.0 */
/* Internal to this module: the state of a query in flight. */
#ifndef TG_COORDINATOR_QUERY_QUERY_CALL_H
#define TG_COORDINATOR_QUERY_QUERY_CALL_H

#include "common/base/json.h"
#include "coordinator/query/query.h"
#include "coordinator/sql/ddl.h"

enum {
    QUERY_DATA_MAX = QUERY_REPLY_MAX - 64, /* bytes of JSON that fit in a reply */
    QUERY_ROWS_MAX = 10000,                /* rows of SHOW TRANSACTION, instants, tables */
    QUERY_REPLICATION_DEFAULT = 3
};

/* Renders the result of a read from the current state. Returns 0 or an error. */
typedef int query_printer(const struct query_call *call, struct json_writer *out,
                          struct tg_errmsg *msg);

struct query_call {
    struct consensus_request request;
    struct query_context context;
    char db[NAME_BYTES]; /* the default; a statement may name another */
    char table[NAME_BYTES];
    char label[LABEL_BYTES];
    struct request_key key; /* a statement's idempotency key */
    struct buf text;        /* NUL-terminated */
    struct ddl ddl;
    bool has_ddl;
    query_printer *print;
    query_done *done;
    void *data;
    uint64_t started_ms;
    txn_id waits_for; /* set while on the query_waits list */
    uint64_t until_ms;
    struct query_call *prev, *next;
};

static inline const struct state *query_state(const struct query_call *call)
{
    return consensus_state(call->context.consensus);
}
uint64_t query_now_ms(const struct query_call *call);

/* Each of these completes the call and frees it. */
void query_fail(struct query_call *call, int err, const char *error);
void query_respond(struct query_call *call, struct buf *json); /* takes ownership of json */
/* Responds to a successful mutating statement with {"type":"exec_status", ...}. */
void query_respond_ok(struct query_call *call);

/* Waits for a barrier, then responds with the printer's output. */
void query_read(struct query_call *call, query_printer *print);
/* Calls query_respond_ok once the transaction is visible. */
void query_wait_visible(struct query_call *call, txn_id txn);

/* Resolve the names in the statement or, failing that, the request. Return TG_NOT_FOUND or
 * TG_INVALID with Doris's message. */
int query_find_db(const struct query_call *call, const struct database **db, struct tg_errmsg *msg);
int query_find_table(const struct query_call *call, const struct table **table,
                     struct tg_errmsg *msg);
/* Returns TG_TOO_LARGE once the output no longer fits in a reply. */
int query_check_size(const struct json_writer *out, struct tg_errmsg *msg);

/* Parses and executes call->text. */
void query_statement(struct query_call *call);
/* Lists the instants that the query string in call->text selects. */
void query_timeline(struct query_call *call);
/* Prints an instant as it appears in the table's timeline. */
void query_print_instant(const struct state *state, const struct instant *instant,
                         const struct table *table, struct json_writer *out);

query_printer query_print_load_state;
query_printer query_print_schema;
query_printer query_print_count;
query_printer query_print_health;
query_printer query_print_replicas;
query_printer query_print_cluster;
query_printer query_print_nodes;
query_printer query_print_databases;
query_printer query_print_tables;
query_printer query_print_create_table;
query_printer query_print_describe;
query_printer query_print_transactions;

#endif
