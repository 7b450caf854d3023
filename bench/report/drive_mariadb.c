/* SPDX-License-Identifier: Apache-2.0 */
/* The load generator for MariaDB: reads of a system-versioned table, as prepared statements. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <mysql.h>

#include "bench/report/driver.h"

struct connection {
    MYSQL *mysql;
    MYSQL_STMT *statement;
    MYSQL_TIME time;
    uint64_t span, first, last;
};

struct connection *connection_open(uint16_t port, const struct workload *workload)
{
    struct connection *c = calloc(1, sizeof *c);
    char sql[256];

    if (c == NULL || (c->mysql = mysql_init(NULL)) == NULL)
        bench_die("out of memory");
    if (mysql_real_connect(c->mysql, "127.0.0.1", "root", NULL, "bench", port, NULL, 0) == NULL)
        bench_die("%s", mysql_error(c->mysql));
    c->span = workload->span;
    snprintf(sql, sizeof sql, "SELECT * FROM %s FOR SYSTEM_TIME AS OF TIMESTAMP ? %s",
             workload->table,
             c->span == 1               ? "WHERE id = ? LIMIT 1"
             : c->span < workload->keys ? "WHERE id BETWEEN ? AND ?"
                                        : "");
    MYSQL_BIND parameters[] = {{.buffer_type = MYSQL_TYPE_DATETIME, .buffer = &c->time},
                               {.buffer_type = MYSQL_TYPE_LONGLONG, .buffer = &c->first},
                               {.buffer_type = MYSQL_TYPE_LONGLONG, .buffer = &c->last}};
    c->statement = mysql_stmt_init(c->mysql);
    if (c->statement == NULL || mysql_stmt_prepare(c->statement, sql, strlen(sql)) != 0 ||
        mysql_stmt_bind_param(c->statement, parameters) != 0)
        bench_die("%s: %s", sql, mysql_error(c->mysql));
    return c;
}

void connection_close(struct connection *c)
{
    mysql_stmt_close(c->statement);
    mysql_close(c->mysql);
    free(c);
}

uint64_t connection_read(struct connection *c, uint64_t first, uint64_t time_us)
{
    uint64_t rows = 0;
    struct tm utc;

    gmtime_r(&(time_t){(time_t)(time_us / 1000000)}, &utc);
    c->time = (MYSQL_TIME){.year = (unsigned)utc.tm_year + 1900,
                           .month = (unsigned)utc.tm_mon + 1,
                           .day = (unsigned)utc.tm_mday,
                           .hour = (unsigned)utc.tm_hour,
                           .minute = (unsigned)utc.tm_min,
                           .second = (unsigned)utc.tm_sec};
    c->first = first;
    c->last = first + c->span - 1;
    if (mysql_stmt_execute(c->statement) != 0)
        bench_die("%s", mysql_stmt_error(c->statement));
    while (mysql_stmt_fetch(c->statement) == 0)
        rows++;
    return rows;
}
