/* SPDX-License-Identifier: Apache-2.0 */
/* Measures how the coordinators age. 32 unthrottled clients begin and commit empty transactions
 * under distinct labels; any refusal is fatal. After each tenth, it reports the rate and the peak
 * memory, and checks that the first label and a sample of the others are still taken.
 *
 *   bench_labels CLUSTER_DIR TRANSACTIONS */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/support.h"
#include "common/base/checksum.h"

enum { CLIENTS = 32, PHASES = 10, SAMPLES = 100 };

struct phase {
    struct bench_cluster cluster;
    atomic_uint_fast64_t next;
    uint64_t end;
};

/* Labels are in no particular order, like the UUIDs that most clients send. */
static void expect(struct client *http, const char *operation, uint64_t number, const char *text)
{
    char headers[128];
    struct http_reply reply;

    snprintf(headers, sizeof headers, "txn_operation: %s\r\nlabel: %016lx-%lu\r\n", operation,
             checksum64(&number, sizeof number), number);
    bench_request(http, "PUT", "/api/bench/_stream_load_2pc", headers, NULL, 0, &reply);
    if (strstr(buf_cstr(&reply.body), text) == NULL)
        bench_die("%s of label %lu: expected \"%s\", got %s", operation, number, text,
                  buf_cstr(&reply.body));
    http_reply_close(&reply);
}

static void *run_client(void *data)
{
    struct phase *phase = data;
    struct client *http = bench_connect(phase->cluster.coordinators[phase->cluster.leader].http);

    for (uint64_t number; (number = phase->next++) < phase->end;) {
        expect(http, "begin", number, "successfully");
        expect(http, "commit", number, "successfully");
    }
    client_close(http);
    return NULL;
}

/* Returns the median seconds that a repeated commit takes. */
static double check_labels(const struct phase *phase)
{
    struct client *http = bench_connect(phase->cluster.coordinators[0].http);
    struct bench_samples samples = {0};

    for (uint64_t i = 0; i < SAMPLES; i++) {
        uint64_t number = i * phase->end / SAMPLES;
        double begin = bench_now_s();

        expect(http, "commit", number, "already visible");
        bench_samples_add(&samples, bench_now_s() - begin);
        expect(http, "begin", number, "has already been used");
    }
    double median = bench_samples_percentile(&samples, 0.5);
    bench_samples_close(&samples);
    client_close(http);
    return median;
}

static void run_phase(struct phase *phase, uint64_t end)
{
    const struct bench_cluster *cluster = &phase->cluster;
    struct bench_watch *watches[BENCH_NODES_MAX];
    pthread_t threads[CLIENTS];
    struct bench_usage usage;
    double count = (double)(end - phase->end);
    char costs[512] = "";
    uint64_t peak = 0;

    phase->next = phase->end;
    phase->end = end;
    bench_usage_take(cluster, &usage);
    for (unsigned i = 0; i < cluster->coordinator_count; i++)
        watches[i] = bench_watch_start(cluster->coordinators[i].pid);
    for (unsigned i = 0; i < CLIENTS; i++)
        if (pthread_create(&threads[i], NULL, run_client, phase) != 0)
            bench_die("could not create a thread");
    for (unsigned i = 0; i < CLIENTS; i++)
        pthread_join(threads[i], NULL);
    double rate = count / (bench_now_s() - usage.at_s);
    for (unsigned i = 0; i < cluster->coordinator_count; i++) {
        uint64_t bytes = bench_watch_end(watches[i]);

        peak = bytes > peak ? bytes : peak;
    }
    bench_usage_print(cluster, &usage, count, costs, sizeof costs);
    bench_memory_print(cluster, costs, sizeof costs);
    bench_print("labels",
                "\"transactions\":%lu,\"per_s\":%.0f,\"repeat_p50_ms\":%.2f,"
                "\"peak_mb_coordinator\":%.1f%s",
                end, rate, check_labels(phase) * 1e3, (double)peak / 1e6, costs);
}

int main(int argc, char **argv)
{
    static struct phase phase;
    uint64_t transactions = argc == 3 ? strtoull(argv[2], NULL, 10) : 0;

    if (transactions < PHASES || transactions > UINT32_MAX)
        bench_die("usage: bench_labels CLUSTER_DIR TRANSACTIONS");
    bench_cluster_read(argv[1], &phase.cluster);
    struct client *http = bench_connect(phase.cluster.coordinators[0].http);
    bench_sql(http, "bench", "CREATE DATABASE bench");
    client_close(http);
    for (uint64_t i = 1; i <= PHASES; i++)
        run_phase(&phase, transactions * i / PHASES);
    return 0;
}
