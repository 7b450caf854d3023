/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the clients of a load generator and prints {"operations":N,"seconds":S}. Clients take the
 * ports in turn, and each completes at least one operation. */
#include "bench/report/driver.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/checksum.h"

#define USAGE                                                  \
    "usage: drive_SYSTEM PORT,... CLIENTS SECONDS OPERATION\n" \
    "operations: load TABLE | transaction | read TABLE KEYS SPAN TIME_US,..."

enum { LIST_MAX = 64, CLIENTS_MAX = 4096, FIRST_THREE_DIGIT_ORDER_ROW = 396 };

struct list {
    uint64_t values[LIST_MAX];
    unsigned count;
};

static struct workload workload;
static struct list times;
static struct buf sample_rows;
static double seconds, created_s;
static pthread_barrier_t connected;
static atomic_uint_fast64_t started;

static void parse_list(char *text, struct list *list)
{
    for (char *one; (one = strsep(&text, ",")) != NULL && list->count < LIST_MAX;)
        list->values[list->count++] = strtoull(one, NULL, 10);
}

/* Prefixes the sample's order keys with the number, which makes new keys at almost no cost. */
static void make_rows(uint64_t number, struct buf *rows)
{
    char prefix[24];
    const uint8_t *end = sample_rows.data + sample_rows.len;

    snprintf(prefix, sizeof prefix, "%lu", number);
    buf_clear(rows);
    for (const uint8_t *line = sample_rows.data, *next; line < end; line = next) {
        next = (const uint8_t *)memchr(line, '\n', (size_t)(end - line)) + 1;
        buf_append_str(rows, prefix);
        buf_append(rows, line, (size_t)(next - line));
    }
}

static void read_somewhere(struct connection *connection, uint64_t number)
{
    uint64_t random = checksum64(&number, sizeof number) ^ checksum64(&created_s, sizeof created_s);
    uint64_t first = (random >> 16) % (workload.keys - workload.span + 1);
    uint64_t rows = connection_read(connection, first, times.values[number % times.count]);

    if (rows != workload.span)
        bench_die("read from key %lu returned %lu rows, expected %lu", first, rows, workload.span);
}

static void *run_client(void *connection)
{
    struct buf rows = BUF_INIT;
    char label[64];

    pthread_barrier_wait(&connected);
    double until = bench_now_s() + seconds;
    do {
        uint64_t number = ++started;

        if (workload.kind == WORKLOAD_READ) {
            read_somewhere(connection, number);
            continue;
        }
        snprintf(label, sizeof label, "%lu-%lu", (uint64_t)(created_s * 1e3), number);
        if (workload.kind == WORKLOAD_LOAD) {
            make_rows(number, &rows);
            connection_load(connection, label, &rows);
        } else {
            connection_transaction(connection, label);
        }
    } while (bench_now_s() < until);
    buf_close(&rows);
    return NULL;
}

static void parse_workload(int count, char **words)
{
    if (count == 2 && strcmp(words[0], "load") == 0 && connection_load != NULL) {
        workload = (struct workload){.kind = WORKLOAD_LOAD, .table = words[1]};
        bench_rows(FIRST_THREE_DIGIT_ORDER_ROW, DRIVER_LOAD_ROWS, &sample_rows);
    } else if (count == 1 && strcmp(words[0], "transaction") == 0 &&
               connection_transaction != NULL) {
        workload.kind = WORKLOAD_TRANSACTION;
    } else if (count == 5 && strcmp(words[0], "read") == 0 && connection_read != NULL) {
        workload = (struct workload){WORKLOAD_READ, words[1], strtoull(words[2], NULL, 10),
                                     strtoull(words[3], NULL, 10)};
        parse_list(words[4], &times);
        if (workload.span == 0 || workload.span > workload.keys)
            bench_die("SPAN must be between 1 and KEYS");
    } else {
        bench_die(USAGE);
    }
}

int main(int argc, char **argv)
{
    static struct connection *connections[CLIENTS_MAX];
    static pthread_t threads[CLIENTS_MAX];
    struct list ports = {0};

    parse_workload(argc - 4, argv + (argc > 4 ? 4 : 0));
    parse_list(argv[1], &ports);
    unsigned long clients = strtoul(argv[2], NULL, 10);
    if (clients == 0 || clients > CLIENTS_MAX)
        bench_die("CLIENTS must be between 1 and %d", CLIENTS_MAX);
    seconds = strtod(argv[3], NULL);
    created_s = bench_now_s();
    pthread_barrier_init(&connected, NULL, (unsigned)clients + 1);
    for (unsigned i = 0; i < clients; i++) {
        connections[i] = connection_open((uint16_t)ports.values[i % ports.count], &workload);
        if (pthread_create(&threads[i], NULL, run_client, connections[i]) != 0)
            bench_die("could not create a thread");
    }
    double begin = bench_now_s();
    pthread_barrier_wait(&connected);
    for (unsigned i = 0; i < clients; i++)
        pthread_join(threads[i], NULL);
    printf("{\"operations\":%lu,\"seconds\":%f}\n", (uint64_t)started, bench_now_s() - begin);
    for (unsigned i = 0; i < clients; i++)
        connection_close(connections[i]);
    return 0;
}
