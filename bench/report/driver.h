/* SPDX-License-Identifier: Apache-2.0 */
/* A load generator that treats every system alike: each client is a thread with one TCP connection
 * and one request in flight. driver.c runs the clients; each drive_SYSTEM.c implements the
 * connection functions below and becomes one program. Any failed operation ends the program. */
#ifndef TG_BENCH_REPORT_DRIVER_H
#define TG_BENCH_REPORT_DRIVER_H

#include "bench/support.h"

enum { DRIVER_LOAD_ROWS = 100 };

/* The table is in the database "bench". A read workload covers `span` consecutive keys out of
 * [0, keys): a get if that is one, and a full scan if it is all of them. */
struct workload {
    enum { WORKLOAD_LOAD, WORKLOAD_TRANSACTION, WORKLOAD_READ } kind;
    const char *table;
    uint64_t keys, span;
};

struct connection;

/* Connects to the port on loopback. The workload outlives the connection. */
struct connection *connection_open(uint16_t port, const struct workload *workload);
void connection_close(struct connection *connection);

/* A system defines only the operations that it is measured with. */
#define DRIVER_OPTIONAL __attribute__((weak))
/* Loads the CSV rows in two phases and returns when they are visible. */
DRIVER_OPTIONAL void connection_load(struct connection *connection, const char *label,
                                     const struct buf *rows);
/* Begins and commits an empty transaction. */
DRIVER_OPTIONAL void connection_transaction(struct connection *connection, const char *label);
/* Reads from the key `first` as of a time (microseconds since 1970, or 0 for now). Returns the
 * number of rows received. */
DRIVER_OPTIONAL uint64_t connection_read(struct connection *connection, uint64_t first,
                                         uint64_t time_us);

#endif
