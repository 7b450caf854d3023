/* SPDX-License-Identifier: Apache-2.0 */
/* Measures loads of 100 rows with three replicas, until visible: loads/s, p50 and p99, and per load
 * the CPU time, Raft entries, syncs, bytes written, messages and sleeps of all nodes, background
 * work included. Three interleaved rounds spread noise over all client counts.
 *
 *   bench_small CLUSTER_DIR [SECONDS=3] [CLIENTS=1,8,32] [PHASES=2] [BUCKETS=1] */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/support.h"

enum { ROWS = 100, CLIENTS_MAX = 512, ROUNDS = 3 };
enum { ROW_STRIDE = 5 /* more than the rows of an order, so that each row is hashed separately */ };

static unsigned phases, buckets;

struct worker {
    pthread_t thread;
    const char *participant;
    unsigned number;
    unsigned clients;
    unsigned round;
    double until;
    struct bench_samples samples;
};

static void one_load(struct client *http, struct worker *c, unsigned n, const struct buf *body)
{
    char headers[256], txn[32], status[64];
    struct http_reply reply;

    snprintf(headers, sizeof headers,
             "label: small-%ld-%u-%u-%u-%u\r\ncolumn_separator: ,\r\ntwo_phase_commit: %s\r\n",
             (long)getpid(), c->clients, c->round, c->number, n, phases == 2 ? "true" : "false");
    bench_request(http, "PUT", "/api/bench/small/_stream_load", headers, body->data, body->len,
                  &reply);
    bench_field(&reply, "Status", status, sizeof status);
    bench_field(&reply, "TxnId", txn, sizeof txn);
    if (strcmp(status, "Success") != 0)
        bench_die("load failed: %s", buf_cstr(&reply.body));
    http_reply_close(&reply);
    if (phases == 1)
        return;
    snprintf(headers, sizeof headers, "txn_id: %s\r\ntxn_operation: commit\r\n", txn);
    bench_request(http, "PUT", "/api/bench/_stream_load_2pc", headers, NULL, 0, &reply);
    bench_field(&reply, "status", status, sizeof status);
    if (strcmp(status, "Success") != 0)
        bench_die("commit failed: %s", buf_cstr(&reply.body));
    http_reply_close(&reply);
}

static void *run(void *data)
{
    struct worker *c = data;
    struct client *http = bench_connect(c->participant);
    struct buf body = BUF_INIT;

    for (uint64_t row = 0; row < ROWS; row++)
        bench_rows(c->number * 1000000ull + row * ROW_STRIDE, 1, &body);
    for (unsigned n = 0; bench_now_s() < c->until; n++) {
        double begin = bench_now_s();

        one_load(http, c, n, &body);
        bench_samples_add(&c->samples, bench_now_s() - begin);
    }
    buf_close(&body);
    client_close(http);
    return NULL;
}

static void run_round(const struct bench_cluster *cluster, unsigned clients, unsigned round,
                      double seconds)
{
    static struct worker list[CLIENTS_MAX];
    struct bench_samples all = {0};
    struct bench_usage usage;
    struct bench_counts counts;
    char costs[512] = "";

    bench_counts_take(cluster, &counts);
    bench_usage_take(cluster, &usage);
    for (unsigned i = 0; i < clients; i++) {
        list[i] = (struct worker){.participant =
                                      cluster->participants[i % cluster->participant_count].http,
                                  .number = i,
                                  .clients = clients,
                                  .round = round,
                                  .until = usage.at_s + seconds};
        if (pthread_create(&list[i].thread, NULL, run, &list[i]) != 0)
            bench_die("could not create a thread");
    }
    for (unsigned i = 0; i < clients; i++) {
        pthread_join(list[i].thread, NULL);
        for (size_t n = 0; n < list[i].samples.count; n++)
            bench_samples_add(&all, list[i].samples.values[n]);
        bench_samples_close(&list[i].samples);
    }
    double took = bench_now_s() - usage.at_s;
    size_t count = all.count;
    double p50 = bench_samples_percentile(&all, 0.5);
    double p99 = bench_samples_percentile(&all, 0.99);
    bench_usage_print(cluster, &usage, (double)count, costs, sizeof costs);
    bench_counts_print(cluster, &counts, (double)count, costs, sizeof costs);
    bench_memory_print(cluster, costs, sizeof costs);
    bench_print(phases == 2 ? "small_2pc" : "small_1pc",
                "\"clients\":%u,\"buckets\":%u,\"round\":%u,\"loads\":%zu,\"loads_per_s\":%.0f,"
                "\"p50_ms\":%.2f,\"p99_ms\":%.2f%s",
                clients, buckets, round + 1, count, (double)count / took, p50 * 1e3, p99 * 1e3,
                costs);
    bench_samples_close(&all);
}

int main(int argc, char **argv)
{
    static struct bench_cluster cluster;
    char fallback[] = "1,8,32";
    unsigned counts[16];
    unsigned count = 0;

    phases = argc > 4 ? (unsigned)strtoul(argv[4], NULL, 10) : 2;
    buckets = argc > 5 ? (unsigned)strtoul(argv[5], NULL, 10) : 1;
    if (argc < 2 || phases < 1 || phases > 2)
        bench_die("usage: bench_small CLUSTER_DIR [SECONDS] [CLIENTS,…] [1|2] [BUCKETS]");
    bench_cluster_read(argv[1], &cluster);
    double seconds = argc > 2 ? strtod(argv[2], NULL) : 3;
    for (char *one = strtok(argc > 3 ? argv[3] : fallback, ","); one != NULL && count < 16;
         one = strtok(NULL, ",")) {
        counts[count] = (unsigned)strtoul(one, NULL, 10);
        if (counts[count] == 0 || counts[count] > CLIENTS_MAX)
            bench_die("expected 1 to %d clients, got %s", CLIENTS_MAX, one);
        count++;
    }
    struct client *coordinator = bench_connect(cluster.coordinators[0].http);
    bench_create_table(coordinator, "small", buckets, cluster.participant_count < 3 ? 1 : 3);
    client_close(coordinator);
    for (unsigned round = 0; round < ROUNDS; round++)
        for (unsigned i = 0; i < count; i++)
            run_round(&cluster, counts[i], round, seconds);
    return 0;
}
