/* SPDX-License-Identifier: Apache-2.0 */
/* Measures gets, ranges and full scans, with the nodes' CPU time per read or row.
 *
 *   bench_read CLUSTER_DIR [ROWS] [SECONDS] [PART,...]
 *
 * The parts "scans" and "gets" read a DUPLICATE table of one bulk load. "old_gets", "old_ranges" and
 * "old_scans" read a UNIQUE table whose keys all have 20 versions, as of random times. A table is
 * loaded only if the cluster lacks it, so builds can be compared on the same data.
 *
 * "cold_scan", "cold_old_scan" and "cold_gets" run once and only if listed. Each expects an empty page
 * cache; see bench/run. */
#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/support.h"
#include "common/base/checksum.h"
#include "common/base/random.h"

enum { CLIENTS_MAX = 8, ROUNDS = 3, VERSIONS = 20, RANGE_KEYS = 1000, TEXT_BYTES = 128 };

static struct bench_cluster cluster;
static uint64_t rows;
static uint64_t version_us[VERSIONS + 1]; /* of the UNIQUE table */

/* ---- Data ---- */

static size_t format_row(uint64_t key, uint64_t version, char row[TEXT_BYTES])
{
    uint64_t seed[] = {key, version};
    uint64_t hash = checksum64(seed, sizeof seed);

    return (size_t)snprintf(row, TEXT_BYTES, "%lu,%lu,%lu,%016lx\n", key, version, hash % 1000000,
                            hash);
}

/* Returns the completion time of a version, or 0 if it does not exist. */
static uint64_t time_of(struct client *http, const char *table, unsigned version)
{
    char text[TEXT_BYTES];
    struct http_reply reply;
    struct tg_errmsg msg = {0};

    snprintf(text, sizeof text, "/api/bench/%s/_scan?limit=1&version=%u", table, version);
    if (client_request(http, "GET", text, NULL, NULL, 0, &reply, &msg) != 0)
        bench_die("GET %s: %s", text, msg.text);
    bool exists = http_reply_header(&reply, "X-Tidegate-As-Of", text, sizeof text) == 0;
    http_reply_close(&reply);
    return exists ? strtoull(text, NULL, 10) : 0;
}

static void load(struct client *http, const char *table, struct buf *body)
{
    char text[TEXT_BYTES];
    struct http_reply reply;

    snprintf(text, sizeof text, "/api/bench/%s/_stream_load", table);
    bench_request(http, "PUT", text, "column_separator: ,\r\n", body->data, body->len, &reply);
    bench_field(&reply, "Status", text, sizeof text);
    if (strcmp(text, "Success") != 0)
        bench_die("load failed: %s", buf_cstr(&reply.body));
    http_reply_close(&reply);
    buf_close(body);
}

static void load_tables(struct client *http)
{
    struct client *coordinator = bench_connect(cluster.coordinators[0].http);
    unsigned replicas = cluster.participant_count < 3 ? 1 : 3;
    struct buf body = BUF_INIT;
    char text[2 * TEXT_BYTES];

    if (time_of(http, "reads", 1) == 0) {
        bench_create_table(coordinator, "reads", 4, replicas);
        bench_rows(0, rows, &body);
        load(http, "reads", &body);
    }
    snprintf(
        text, sizeof text,
        "CREATE TABLE IF NOT EXISTS history (k BIGINT NOT NULL, v INT, n BIGINT, s VARCHAR(16)) "
        "UNIQUE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 4 PROPERTIES ('replication_num' = '%u')",
        replicas);
    bench_sql(coordinator, "bench", text);
    for (unsigned version = 1; version <= VERSIONS; version++)
        while ((version_us[version] = time_of(http, "history", version)) == 0) {
            for (uint64_t key = 0; key < rows; key++)
                buf_append(&body, text, format_row(key, version, text));
            load(http, "history", &body);
        }
    client_close(coordinator);
}

/* ---- Small reads ---- */

struct worker {
    pthread_t thread;
    void (*read)(struct worker *w);
    struct random_seeded random;
    double until;
    struct bench_samples samples;
    int socket;
    char response[RANGE_KEYS * TEXT_BYTES];
};

/* libcurl would use as much CPU for a get as the cluster, with which it shares the machine. */
static int connect_to(const char *address)
{
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)atoi(strchr(address, ':') + 1)),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    if (fd < 0 || connect(fd, (struct sockaddr *)&to, sizeof to) != 0)
        bench_die("could not connect to %s", address);
    return fd;
}

/* Returns the body, which must not be chunked. */
static const char *fetch(struct worker *w, const char *target)
{
    static const char length_header[] = "\r\nContent-Length: ";
    const char *body = NULL;
    size_t total = SIZE_MAX;
    int len = snprintf(w->response, sizeof w->response,
                       "GET /api/bench/%s HTTP/1.1\r\nHost: localhost\r\n"
                       "Authorization: Basic cm9vdDo=\r\n\r\n",
                       target);

    if (write(w->socket, w->response, (size_t)len) != len)
        bench_die("could not send GET %s", target);
    for (size_t received = 0; received < total;) {
        ssize_t n = read(w->socket, w->response + received, sizeof w->response - 1 - received);

        if (n <= 0)
            bench_die("could not receive the response to GET %s", target);
        w->response[received += (size_t)n] = '\0';
        if (body != NULL || (body = strstr(w->response, "\r\n\r\n")) == NULL)
            continue;
        const char *length = strstr(w->response, length_header);
        if (length == NULL || strncmp(w->response, "HTTP/1.1 200", 12) != 0)
            bench_die("GET %s: %.500s", target, w->response);
        body += 4;
        total = (size_t)(body - w->response) + strtoul(length + sizeof length_header - 1, NULL, 10);
    }
    return body;
}

/* Returns a time at which a random version was the latest. */
static uint64_t random_time(struct random_seeded *random, uint64_t *version)
{
    *version = 1 + random_below(&random->source, VERSIONS);
    uint64_t span = *version < VERSIONS ? version_us[*version + 1] - version_us[*version] : 1;
    return version_us[*version] + random_below(&random->source, span);
}

static void get_newest(struct worker *w)
{
    uint64_t row = random_below(&w->random.source, rows);
    char target[TEXT_BYTES];

    snprintf(target, sizeof target, "reads/_get?key=%lu&key=%lu", row / 4 + 1, row % 4 + 1);
    if (*fetch(w, target) == '\0')
        bench_die("row %lu not found", row);
}

static void get_old(struct worker *w)
{
    uint64_t key = random_below(&w->random.source, rows), version;
    char target[TEXT_BYTES], row[TEXT_BYTES];

    snprintf(target, sizeof target, "history/_get?format=csv&key=%lu&as_of=%lu", key,
             random_time(&w->random, &version));
    format_row(key, version, row);
    if (strcmp(fetch(w, target), row) != 0)
        bench_die("GET %s: expected %s, got %s", target, row, w->response);
}

static void range_old(struct worker *w)
{
    uint64_t key = random_below(&w->random.source, rows - RANGE_KEYS + 1), version;
    char target[TEXT_BYTES], row[TEXT_BYTES];

    snprintf(target, sizeof target, "history/_range?format=csv&from=%lu&to=%lu&as_of=%lu", key,
             key + RANGE_KEYS, random_time(&w->random, &version));
    const char *line = fetch(w, target);
    for (unsigned i = 1; i < RANGE_KEYS && *line != '\0'; i++)
        line = strchr(line, '\n') + 1;
    format_row(key + RANGE_KEYS - 1, version, row);
    if (strcmp(line, row) != 0)
        bench_die("GET %s: expected %s as the last row, got %s", target, row, line);
}

static void *run(void *data)
{
    struct worker *w = data;

    w->socket = connect_to(cluster.participants[0].http);
    for (double begin = bench_now_s(), end; begin < w->until; begin = end) {
        w->read(w);
        end = bench_now_s();
        bench_samples_add(&w->samples, end - begin);
    }
    close(w->socket);
    return NULL;
}

static void repeat(const char *name, const char *what, void (*read_one)(struct worker *w),
                   unsigned clients, double seconds)
{
    static struct worker list[CLIENTS_MAX];
    static uint64_t seed;
    struct bench_samples all = {0};
    struct bench_usage usage;
    char costs[512] = "";

    bench_usage_take(&cluster, &usage);
    for (unsigned i = 0; i < clients; i++) {
        list[i].read = read_one;
        list[i].until = usage.at_s + seconds;
        random_seeded_init(&list[i].random, ++seed);
        if (pthread_create(&list[i].thread, NULL, run, &list[i]) != 0)
            bench_die("could not create a thread");
    }
    for (unsigned i = 0; i < clients; i++) {
        pthread_join(list[i].thread, NULL);
        for (size_t n = 0; n < list[i].samples.count; n++)
            bench_samples_add(&all, list[i].samples.values[n]);
        bench_samples_close(&list[i].samples);
    }
    double rate = (double)all.count / (bench_now_s() - usage.at_s);
    bench_usage_print(&cluster, &usage, (double)all.count, costs, sizeof costs);
    bench_print(
        name, "\"what\":\"%s\",\"clients\":%u,\"%ss_per_s\":%.0f,\"p50_ms\":%.3f,\"p99_ms\":%.3f%s",
        what, clients, name, rate, bench_samples_percentile(&all, 0.5) * 1e3,
        bench_samples_percentile(&all, 0.99) * 1e3, costs);
    bench_samples_close(&all);
}

/* ---- Scans ---- */

struct tally {
    uint64_t lines, bytes;
};

static bool count_lines(void *data, const void *bytes, size_t len)
{
    struct tally *tally = data;
    const char *end = (const char *)bytes + len;

    for (const char *at = bytes; (at = memchr(at, '\n', (size_t)(end - at))) != NULL; at++)
        tally->lines++;
    tally->bytes += len;
    return true;
}

/* Without a query, each scan reads the UNIQUE table as of another time. */
static void scan(struct client *http, const char *what, const char *query, unsigned count)
{
    struct bench_usage usage;
    struct tally tally = {0};
    char costs[512] = "";

    bench_usage_take(&cluster, &usage);
    for (unsigned i = 0; i < count; i++) {
        char target[TEXT_BYTES];
        struct http_reply reply;
        struct tg_errmsg msg = {0};

        if (query != NULL)
            snprintf(target, sizeof target, "/api/bench/reads/_scan?%s", query);
        else
            snprintf(target, sizeof target, "/api/bench/history/_scan?format=csv&as_of=%lu",
                     version_us[1 + i % VERSIONS]);
        if (client_download(http, target, count_lines, &tally, &reply, &msg) != 0)
            bench_die("GET %s: %s", target, msg.text);
        http_reply_close(&reply);
    }
    double seconds = bench_now_s() - usage.at_s;
    bench_usage_print(&cluster, &usage, (double)tally.lines, costs, sizeof costs);
    if (tally.lines != count * rows)
        bench_die("%u scans returned %lu rows, expected %lu each", count, tally.lines, rows);
    bench_print("scan", "\"what\":\"%s\",\"rows\":%lu,\"rows_per_s\":%.0f,\"mb_per_s\":%.1f%s",
                what, rows, (double)tally.lines / seconds, (double)tally.bytes / 1e6 / seconds,
                costs);
}

static bool is_listed(const char *list, const char *part)
{
    size_t len = strlen(part);

    for (const char *at = list; at != NULL && (at = strstr(at, part)) != NULL; at++)
        if ((at == list || at[-1] == ',') && (at[len] == ',' || at[len] == '\0'))
            return true;
    return list == NULL;
}

int main(int argc, char **argv)
{
    rows = argc > 2 ? strtoull(argv[2], NULL, 10) : 1000000;
    if (argc < 2 || rows < RANGE_KEYS)
        bench_die("usage: bench_read CLUSTER_DIR [ROWS >= %d] [SECONDS] [PART,...]", RANGE_KEYS);
    bench_cluster_read(argv[1], &cluster);
    double seconds = argc > 3 ? strtod(argv[3], NULL) : 3;
    const char *parts = argc > 4 ? argv[4] : NULL;
    struct client *http = bench_connect(cluster.participants[0].http);

    load_tables(http);
    if (parts != NULL && is_listed(parts, "cold_scan"))
        scan(http, "cold, one column, csv", "format=csv&columns=orderkey", 1);
    if (parts != NULL && is_listed(parts, "cold_old_scan"))
        scan(http, "cold, as of, csv", NULL, 1);
    if (parts != NULL && is_listed(parts, "cold_gets"))
        repeat("get", "cold, as of", get_old, 1, 0.2); /* ends before much is cached */
    for (unsigned round = 0; round < ROUNDS; round++) {
        if (is_listed(parts, "scans")) {
            scan(http, "csv", "format=csv", 5);
            scan(http, "json", "format=json", 2);
            scan(http, "key order, csv", "format=csv&order=key", 2);
            scan(http, "one column, csv", "format=csv&columns=orderkey", 10);
        }
        if (is_listed(parts, "gets")) {
            repeat("get", "newest", get_newest, 1, seconds);
            repeat("get", "newest", get_newest, CLIENTS_MAX, seconds);
        }
        if (is_listed(parts, "old_gets"))
            repeat("get", "as of", get_old, CLIENTS_MAX, seconds);
        if (is_listed(parts, "old_ranges"))
            repeat("range", "as of", range_old, 1, seconds);
        if (is_listed(parts, "old_scans"))
            scan(http, "as of, csv", NULL, VERSIONS);
    }
    client_close(http);
    return 0;
}
