/* SPDX-License-Identifier: Apache-2.0 */
/* The load generator for PostgreSQL, because pgbench cannot send COPY data. */
#include <stdio.h>
#include <stdlib.h>

#include <libpq-fe.h>

#include "bench/report/driver.h"

struct connection {
    const struct workload *workload;
    PGconn *pg;
};

struct connection *connection_open(uint16_t port, const struct workload *workload)
{
    struct connection *c = malloc(sizeof *c);
    char address[128];

    if (c == NULL)
        bench_die("out of memory");
    snprintf(address, sizeof address, "host=127.0.0.1 port=%u user=bench dbname=postgres", port);
    *c = (struct connection){workload, PQconnectdb(address)};
    if (PQstatus(c->pg) != CONNECTION_OK)
        bench_die("%s", PQerrorMessage(c->pg));
    return c;
}

void connection_close(struct connection *c)
{
    PQfinish(c->pg);
    free(c);
}

static void expect(const struct connection *c, PGresult *result, ExecStatusType status)
{
    if (PQresultStatus(result) != status)
        bench_die("%s", PQerrorMessage(c->pg));
    PQclear(result);
}

/* Three round trips, the fewest that COPY and two phases allow. */
void connection_load(struct connection *c, const char *label, const struct buf *rows)
{
    char sql[256];

    snprintf(sql, sizeof sql, "BEGIN; COPY %s FROM STDIN (DELIMITER ','); PREPARE TRANSACTION '%s'",
             c->workload->table, label);
    expect(c, PQexec(c->pg, sql), PGRES_COPY_IN);
    PQputCopyData(c->pg, (const char *)rows->data, (int)rows->len);
    PQputCopyEnd(c->pg, NULL);
    for (PGresult *result; (result = PQgetResult(c->pg)) != NULL;)
        expect(c, result, PGRES_COMMAND_OK);
    snprintf(sql, sizeof sql, "COMMIT PREPARED '%s'", label);
    expect(c, PQexec(c->pg, sql), PGRES_COMMAND_OK);
}
