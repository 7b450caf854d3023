/* SPDX-License-Identifier: Apache-2.0 */
/* A connector's plan: a SELECT, fixed to one version, that scanners run tablet by tablet on any
 * participant (docs/guide/connector-reads.md).
 *
 * No node remembers a plan. It is not signed either, because it grants nothing: each scanner is
 * authorized like a statement. */
#ifndef TG_PARTICIPANT_CONNECTOR_QUERY_PLAN_H
#define TG_PARTICIPANT_CONNECTOR_QUERY_PLAN_H

#include "participant/sql/sql_cursor.h"

/* What plans and scanners run on. */
struct connector_resources {
    struct sql_resources sql;
    struct thread_pool *pool; /* of sql_cursor_pool_open() */
    uint64_t plan_ttl_s;
};

#define QUERY_PLAN_FIELDS(F)                                                              \
    F(CHARS(NAME_BYTES), db) /* the default database */                                   \
    F(BUF(QUERY_TEXT_MAX), sql)                                                           \
    F(UINT(table_id), table)                                                              \
    F(UINT(version_t), version)                                                           \
    F(UINT(uint64_t), version_us)          /* tells apart tables of different clusters */ \
    F(UINT(uint64_t), now_us)              /* for now() */                                \
    F(UINT(uint64_t), ttl_us)              /* for a row TTL */                            \
    F(ADDED(CHARS(NAME_BYTES)), time_zone) /* "" is TIME_ZONE_LEGACY */
RECORD_DECLARE(query_plan, QUERY_PLAN_FIELDS);

/* Pure. The plan must be zeroed, and closed with record_close() after success. */
int query_plan_decode(struct slice text, struct query_plan *plan, struct tg_errmsg *msg);

/* The following block, and report errors in work->ctx. */

/* Plans a SELECT of `table`, in the session's database, and appends the data of the response.
 * `session` is the one that `work` was started with; its cluster_zone is set here. */
void query_plan_create(struct sql_work *work, struct sql_session *session, uint64_t plan_ttl_s,
                       const char *table, const struct buf *sql, struct buf *json);

/* It starts zeroed and must not move. */
struct planned_query {
    struct sql_statement statement; /* one SELECT of one table */
    struct sql_table table;
    struct sql_source_table description;
};

/* Pins exactly the version of the plan. Close the query even on failure. */
bool planned_query_open(struct sql_work *work, uint64_t plan_ttl_s, const struct query_plan *plan,
                        struct planned_query *query);
void planned_query_close(struct planned_query *query);

#endif
