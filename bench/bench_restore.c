/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the time until a restore is visible, in a table of 1,000 rows and in a large one. The two
 * should be equal. Each round overwrites a table with one row, and undoes that.
 *
 *   bench_restore CLUSTER_DIR [ROWS=10000000] */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "bench/support.h"

enum { SMALL_ROWS = 1000, LOAD_ROWS = 500000, BUCKETS = 4, REPLICAS = 3, ROUNDS = 21 };

struct table {
    const char *name;
    uint64_t rows;
    unsigned loads; /* so this version has all rows */
    struct bench_samples samples;
};

static void load(struct client *participant, const struct table *table, uint64_t first,
                 uint64_t count, bool overwrite)
{
    char target[64], headers[64], status[64];
    struct buf body = BUF_INIT;
    struct http_reply reply;

    snprintf(target, sizeof target, "/api/bench/%s/_stream_load", table->name);
    snprintf(headers, sizeof headers, "column_separator: ,\r\noverwrite: %s\r\n",
             overwrite ? "true" : "false");
    bench_rows(first, count, &body);
    bench_request(participant, "PUT", target, headers, body.data, body.len, &reply);
    bench_field(&reply, "Status", status, sizeof status);
    if (strcmp(status, "Success") != 0)
        bench_die("load failed: %s", buf_cstr(&reply.body));
    http_reply_close(&reply);
    buf_close(&body);
}

static void restore(struct client *coordinator, struct table *table)
{
    char target[96];
    struct http_reply reply;

    snprintf(target, sizeof target, "/api/bench/%s/_restore?version=%u", table->name, table->loads);
    double begin = bench_now_s();
    bench_request(coordinator, "POST", target, "", NULL, 0, &reply);
    bench_samples_add(&table->samples, bench_now_s() - begin);
    if (strstr(buf_cstr(&reply.body), "COMPLETED") == NULL)
        bench_die("restore did not complete: %s", buf_cstr(&reply.body));
    http_reply_close(&reply);
}

int main(int argc, char **argv)
{
    static struct bench_cluster cluster;
    struct table tables[2] = {
        {.name = "restore_small", .rows = SMALL_ROWS},
        {.name = "restore_large", .rows = argc > 2 ? strtoull(argv[2], NULL, 10) : 10000000}};

    if (argc < 2)
        bench_die("usage: bench_restore CLUSTER_DIR [ROWS]");
    bench_cluster_read(argv[1], &cluster);
    struct client *coordinator = bench_connect(cluster.coordinators[cluster.leader].http);
    struct client *participant = bench_connect(cluster.participants[0].http);
    for (struct table *t = tables; t < tables + 2; t++) {
        bench_create_table(coordinator, t->name, BUCKETS, REPLICAS);
        for (uint64_t first = 0; first < t->rows; first += LOAD_ROWS, t->loads++)
            load(participant, t, first, MIN(LOAD_ROWS, t->rows - first), false);
    }
    for (unsigned i = 0; i < 2 * ROUNDS; i++) {
        load(participant, &tables[i % 2], 0, 1, true);
        restore(coordinator, &tables[i % 2]);
    }
    for (struct table *t = tables; t < tables + 2; t++) {
        bench_print("restore", "\"rows\":%" PRIu64 ",\"p50_ms\":%.2f,\"max_ms\":%.2f", t->rows,
                    bench_samples_percentile(&t->samples, 0.5) * 1e3,
                    bench_samples_percentile(&t->samples, 1) * 1e3);
        bench_samples_close(&t->samples);
    }
    client_close(coordinator);
    client_close(participant);
    return 0;
}
