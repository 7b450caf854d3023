/* SPDX-License-Identifier: Apache-2.0 */
/* Measures how a table ages. 32 unthrottled clients update a UNIQUE table of 100,000 keys in three
 * buckets with 100-row loads. After 1,000 loads, each further power of ten, and the last load, it
 * waits SETTLE_S seconds and compares reads with those of the fresh table. Every row read is checked
 * against a model, which takes the commit order from the timeline.
 *
 * With "clean", versions expire after 60 s, the loads never pause, and storage is sampled instead.
 *
 *   bench_aging CLUSTER_DIR TIDEGATE_PROGRAM retain|clean LOADS */
#include <fcntl.h>
#include <ftw.h>
#include <math.h>
#include <pthread.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/support.h"
#include "common/base/checksum.h"
#include "common/base/random.h"

enum {
    KEYS = 100000,
    LOAD_ROWS = 100,
    STRIPE_KEYS = KEYS / LOAD_ROWS, /* a load updates one key in each stripe */
    CLIENTS = 32,
    REPLICAS = 3,
    SETTLE_S = 30,
    STORAGE_EVERY_S = 10,
    FIRST_CHECKPOINT = 1000,
    GETS = 1000,
    SCANS = 15,
    MEASURE_S = 5, /* cuts a series of slow reads short */
    PROBE_PAUSE_US = 20000,
    RETRY_PAUSE_US = 100000,
    RETRIES_MAX = 3000,
    ROW_BYTES = 64
};

/* Load 0 writes every key and is version 1. */
struct aging {
    char *dir, *program;
    bool clean;
    struct bench_cluster cluster;
    struct random_seeded random; /* main thread only */
    uint32_t *load_of;           /* by version */
    uint32_t version;            /* latest entry of load_of */
    uint32_t last_load;          /* of the current phase */
    atomic_uint next_load, refused;
};

/* ---- The model ---- */

static uint32_t updated_key(uint32_t load, uint32_t stripe)
{
    uint32_t seed[] = {load, stripe};

    return stripe * STRIPE_KEYS + (uint32_t)(checksum64(seed, sizeof seed) % STRIPE_KEYS);
}

static size_t format_row(uint32_t key, uint32_t load, char row[ROW_BYTES])
{
    uint32_t seed[] = {key, load};

    return (size_t)snprintf(row, ROW_BYTES, "%u,%u,%016lx\n", key, load,
                            checksum64(seed, sizeof seed));
}

/* The load that last wrote the key at or before `version`. */
static uint32_t last_writer(const struct aging *a, uint32_t key, uint32_t version)
{
    while (version > 1 && updated_key(a->load_of[version], key / STRIPE_KEYS) != key)
        version--;
    return a->load_of[version];
}

/* The same for all keys. */
static void last_writers(const struct aging *a, uint32_t version, uint32_t writers[KEYS])
{
    memset(writers, 0, KEYS * sizeof *writers);
    for (uint32_t found = 0; version > 1 && found < KEYS; version--) {
        for (uint32_t stripe = 0; stripe < LOAD_ROWS; stripe++) {
            uint32_t *writer = &writers[updated_key(a->load_of[version], stripe)];

            if (*writer == 0) {
                *writer = a->load_of[version];
                found++;
            }
        }
    }
}

/* Extends load_of to the loads of the phase that has just ended. A label is its load's number. */
static void read_commit_order(struct aging *a)
{
    struct client *http = bench_connect(a->cluster.coordinators[0].http);
    char to[32] = "";

    for (uint32_t version = a->last_load + 1; version > a->version;) {
        char target[128];
        struct http_reply reply;
        struct json_doc *doc;
        const struct json_value *data;
        struct tg_errmsg msg;

        snprintf(target, sizeof target,
                 "/api/bench/aging/_timeline?action=deltacommit&limit=5000%s", to);
        bench_request(http, "GET", target, NULL, NULL, 0, &reply);
        if (client_envelope(&reply, &doc, &data, &msg) != 0)
            bench_die("could not read the timeline: %s", msg.text);
        const struct json_value *instants = json_value_get(data, "instants");
        if (json_value_count(instants) == 0)
            bench_die("the timeline ends before version %u", version);
        struct json_iter iter;
        const struct json_value *instant;
        json_iter_init(&iter, instants);
        while (version > a->version && json_iter_element(&iter, &instant)) {
            struct slice label = json_value_text(json_value_get(instant, "label"));

            if (client_json_uint(instant, "version") != version || label.len == 0)
                bench_die("the timeline lacks version %u", version);
            a->load_of[version--] = (uint32_t)strtoul((const char *)label.data, NULL, 10);
            snprintf(to, sizeof to, "&to=%lu", client_json_uint(instant, "completed_us") - 1);
        }
        json_doc_close(doc);
        http_reply_close(&reply);
    }
    a->version = a->last_load + 1;
    client_close(http);
}

/* ---- Reads: version 0 is the latest, and the result is the latency in seconds ---- */

struct get_result {
    uint32_t key, version;
    char row[ROW_BYTES];
};

static double timed_read(struct client *http, const char *route, uint32_t version,
                         struct http_reply *reply)
{
    char target[128], bound[32] = "";

    if (version != 0)
        snprintf(bound, sizeof bound, "&version=%u", version);
    snprintf(target, sizeof target, "/api/bench/aging/%s%s", route, bound);
    double begin = bench_now_s();
    bench_request(http, "GET", target, NULL, NULL, 0, reply);
    return bench_now_s() - begin;
}

static double get_random_key(struct aging *a, struct client *http, uint32_t version,
                             struct get_result *result)
{
    char text[48];
    struct http_reply reply;

    result->key = (uint32_t)random_below(&a->random.source, KEYS);
    snprintf(text, sizeof text, "_get?format=csv&key=%u", result->key);
    double seconds = timed_read(http, text, version, &reply);
    if (http_reply_header(&reply, "X-Tidegate-Version", text, sizeof text) != 0)
        bench_die("the response has no version header");
    result->version = (uint32_t)strtoul(text, NULL, 10);
    snprintf(result->row, sizeof result->row, "%s", buf_cstr(&reply.body));
    http_reply_close(&reply);
    return seconds;
}

static void check_get(const struct aging *a, const struct get_result *result)
{
    char row[ROW_BYTES];

    if (result->version > a->version)
        bench_die("read version %u, but the latest is %u", result->version, a->version);
    format_row(result->key, last_writer(a, result->key, result->version), row);
    if (strcmp(row, result->row) != 0)
        bench_die("get at version %u returned \"%s\", expected \"%s\"", result->version,
                  result->row, row);
}

static double checked_get(struct aging *a, struct client *http, uint32_t version)
{
    struct get_result result;
    double seconds = get_random_key(a, http, version, &result);

    result.version = version != 0 ? version : a->version;
    check_get(a, &result);
    return seconds;
}

static double checked_scan(struct aging *a, struct client *http, uint32_t version)
{
    static uint32_t writers[KEYS];
    struct http_reply reply;
    double seconds = timed_read(http, "_scan?format=csv", version, &reply);
    uint32_t rows = 0;

    version = version != 0 ? version : a->version;
    last_writers(a, version, writers);
    for (const char *line = buf_cstr(&reply.body); *line != '\0'; rows++) {
        char row[ROW_BYTES];
        uint32_t key = (uint32_t)(strtoul(line, NULL, 10) % KEYS);
        size_t len = format_row(key, writers[key], row);

        if (strncmp(line, row, len) != 0)
            bench_die("scan at version %u returned a wrong or repeated row \"%.*s\"", version,
                      (int)strcspn(line, "\n"), line);
        writers[key] = UINT32_MAX; /* a duplicate will not match */
        line += len;
    }
    if (rows != KEYS)
        bench_die("scan at version %u returned %u rows, expected %d", version, rows, KEYS);
    http_reply_close(&reply);
    return seconds;
}

static struct series {
    const char *name;
    double (*read)(struct aging *a, struct client *http, uint32_t version);
    size_t count;
    bool old;       /* read random old versions */
    double fresh_s; /* median on the fresh table */
} series[] = {
    {.name = "get", .read = checked_get, .count = GETS},
    {.name = "get_old", .read = checked_get, .count = GETS, .old = true},
    {.name = "scan", .read = checked_scan, .count = SCANS},
    {.name = "scan_old", .read = checked_scan, .count = SCANS, .old = true},
};

static void measure_reads(struct aging *a, struct series *s)
{
    struct client *http = bench_connect(a->cluster.participants[0].http);
    struct bench_samples samples = {0};

    for (double end = bench_now_s() + MEASURE_S; samples.count < s->count && bench_now_s() < end;) {
        uint32_t version = s->old ? 1 + (uint32_t)random_below(&a->random.source, a->version) : 0;

        bench_samples_add(&samples, s->read(a, http, version));
    }
    double median = bench_samples_percentile(&samples, 0.5);
    if (a->last_load == 0)
        s->fresh_s = median;
    bench_print("aging_read",
                "\"loads\":%u,\"what\":\"%s\",\"reads\":%zu,\"p50_ms\":%.3f,\"p99_ms\":%.3f,"
                "\"ratio\":%.2f",
                a->last_load, s->name, samples.count, median * 1e3,
                bench_samples_percentile(&samples, 0.99) * 1e3, median / s->fresh_s);
    bench_samples_close(&samples);
    client_close(http);
}

/* ---- Storage ---- */

static double walked_bytes; /* nftw passes no context */

static int add_file(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)path, (void)walk;
    if (type == FTW_F)
        walked_bytes += (double)status->st_blocks * 512;
    return 0;
}

static double disk_mb(const struct aging *a, const char *node)
{
    char path[1024];

    snprintf(path, sizeof path, "%s/%s/data", a->dir, node);
    walked_bytes = 0;
    if (nftw(path, add_file, 8, FTW_PHYS) != 0)
        bench_die("could not read \"%s\"", path);
    return walked_bytes / 1e6;
}

static double gauge_mb(struct http_reply *metrics, const char *name)
{
    double bytes = bench_metric(metrics, name);

    if (isnan(bytes))
        bench_die("no metric %s", name);
    return bytes / 1e6;
}

/* The sizes are those of one participant, which has a replica of every tablet. Its other data is
 * the archive. */
static void measure_storage(const struct aging *a, struct client *participant, double seconds)
{
    struct client *coordinator = bench_connect(a->cluster.coordinators[0].http);
    struct http_reply report, metrics;
    struct json_doc *doc;
    const struct json_value *data;
    struct tg_errmsg msg;

    bench_request(coordinator, "POST", "/api/bench/aging/_clean?dry_run=true", NULL, NULL, 0,
                  &report);
    if (client_envelope(&report, &doc, &data, &msg) != 0)
        bench_die("could not get the table's size: %s", msg.text);
    double live = (double)client_json_uint(data, "live_bytes") / REPLICAS / 1e6;
    double table = live + (double)client_json_uint(data, "reclaimable_bytes") / REPLICAS / 1e6;
    bench_request(participant, "GET", "/metrics", NULL, NULL, 0, &metrics);
    bench_print("aging_retention",
                "\"seconds\":%.0f,\"loads\":%u,\"live_mb\":%.1f,\"table_mb\":%.1f,"
                "\"all_tables_mb\":%.1f,\"free_mb\":%.1f,\"disk_mb_participant\":%.1f",
                seconds, atomic_load(&a->next_load), live, table,
                gauge_mb(&metrics, "live_bytes") + gauge_mb(&metrics, "reclaimable_bytes"),
                gauge_mb(&metrics, "store_free_bytes"), disk_mb(a, "participant-1"));
    http_reply_close(&metrics);
    json_doc_close(doc);
    http_reply_close(&report);
    client_close(coordinator);
}

/* ---- Loads ---- */

/* Retries only if back-pressure refuses the load. */
static void send_load(struct aging *a, struct client *http, uint32_t load)
{
    struct buf body = BUF_INIT;
    char headers[64], row[ROW_BYTES], status[32];

    for (uint32_t i = 0; i < (load == 0 ? KEYS : LOAD_ROWS); i++)
        buf_append(&body, row, format_row(load == 0 ? i : updated_key(load, i), load, row));
    snprintf(headers, sizeof headers, "label: %u\r\ncolumn_separator: ,\r\n", load);
    for (unsigned retries = 0;; retries++) {
        struct http_reply reply;

        bench_request(http, "PUT", "/api/bench/aging/_stream_load", headers, body.data, body.len,
                      &reply);
        bench_field(&reply, "Status", status, sizeof status);
        bool loaded = strcmp(status, "Success") == 0;
        if (!loaded &&
            (retries == RETRIES_MAX || strstr(buf_cstr(&reply.body), "compaction") == NULL))
            bench_die("load %u failed: %s", load, buf_cstr(&reply.body));
        http_reply_close(&reply);
        if (loaded)
            break;
        a->refused++;
        usleep(RETRY_PAUSE_US);
    }
    buf_close(&body);
}

struct loader {
    pthread_t thread;
    struct aging *aging;
    const char *participant;
    double end_s;
};

static void *run_loader(void *data)
{
    struct loader *loader = data;
    struct aging *a = loader->aging;
    struct client *http = bench_connect(loader->participant);

    for (uint32_t load; (load = a->next_load++) <= a->last_load;)
        send_load(a, http, load);
    loader->end_s = bench_now_s();
    client_close(http);
    return NULL;
}

/* Runs the loads up to last_load, with concurrent gets. */
static void measure_loads(struct aging *a, uint32_t last_load)
{
    static double first_rate;
    struct loader loaders[CLIENTS];
    struct client *http = bench_connect(a->cluster.participants[0].http);
    struct bench_samples gets = {0};
    struct bench_usage usage;
    struct buf results = BUF_INIT;
    uint32_t count = last_load - a->last_load;
    double begin = bench_now_s(), end = begin;

    a->next_load = a->last_load + 1;
    a->last_load = last_load;
    a->refused = 0;
    bench_usage_take(&a->cluster, &usage);
    for (unsigned i = 0; i < CLIENTS; i++) {
        loaders[i] = (struct loader){
            .aging = a,
            .participant = a->cluster.participants[i % a->cluster.participant_count].http};
        if (pthread_create(&loaders[i].thread, NULL, run_loader, &loaders[i]) != 0)
            bench_die("could not create a thread");
    }
    for (double sampled = begin; a->next_load <= last_load;) {
        struct get_result result;

        if (a->clean && bench_now_s() >= sampled + STORAGE_EVERY_S) {
            sampled = bench_now_s();
            measure_storage(a, http, sampled - begin);
        }
        bench_samples_add(&gets, get_random_key(a, http, 0, &result));
        buf_append(&results, &result, sizeof result);
        usleep(PROBE_PAUSE_US);
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        pthread_join(loaders[i].thread, NULL);
        end = loaders[i].end_s > end ? loaders[i].end_s : end;
    }
    double rate = count / (end - begin);
    first_rate = first_rate > 0 ? first_rate : rate;
    char costs[512] = "";
    bench_usage_print(&a->cluster, &usage, count, costs, sizeof costs);
    bench_memory_print(&a->cluster, costs, sizeof costs);
    bench_print("aging_load",
                "\"loads\":%u,\"loads_per_s\":%.0f,\"ratio\":%.2f,\"refused\":%u,"
                "\"get_p50_ms\":%.2f,\"get_p99_ms\":%.2f%s",
                last_load, rate, rate / first_rate, atomic_load(&a->refused),
                bench_samples_percentile(&gets, 0.5) * 1e3,
                bench_samples_percentile(&gets, 0.99) * 1e3, costs);
    if (results.err != 0)
        bench_die("out of memory");
    read_commit_order(a);
    for (size_t i = 0; i < gets.count; i++)
        check_get(a, (const struct get_result *)results.data + i);
    buf_close(&results);
    bench_samples_close(&gets);
    client_close(http);
}

/* ---- Nodes ---- */

static void run_cluster_command(const struct aging *a, char *command, char *node)
{
    char *argv[] = {a->program, "cluster", command, "--dir", a->dir, node, NULL};
    posix_spawn_file_actions_t actions;
    pid_t pid;
    int status;

    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    if (posix_spawn(&pid, a->program, &actions, NULL, argv, environ) != 0 ||
        waitpid(pid, &status, 0) != pid || status != 0)
        bench_die("could not %s %s", command, node);
    posix_spawn_file_actions_destroy(&actions);
}

/* Returns the seconds from starting the process until it is ready. */
static double restart(struct aging *a, char *node)
{
    run_cluster_command(a, "stop", node);
    double begin = bench_now_s();
    run_cluster_command(a, "restart", node);
    bench_cluster_read(a->dir, &a->cluster);
    return bench_now_s() - begin;
}

static void checkpoint(struct aging *a)
{
    char memory[128] = "";

    for (size_t i = 0; i < sizeof series / sizeof series[0]; i++)
        measure_reads(a, &series[i]);
    /* The other nodes never restart, so the largest memory figure covers the whole run. */
    bench_memory_print(&a->cluster, memory, sizeof memory);
    double coordinator_s = restart(a, "coordinator-3");
    double participant_s = restart(a, "participant-3");
    bench_print("aging_nodes",
                "\"loads\":%u%s,\"disk_mb_coordinator\":%.1f,\"disk_mb_participant\":%.1f,"
                "\"restart_s_coordinator\":%.2f,\"restart_s_participant\":%.2f",
                a->last_load, memory, disk_mb(a, "coordinator-1"), disk_mb(a, "participant-1"),
                coordinator_s, participant_s);
    struct client *restarted = bench_connect(a->cluster.participants[2].http);
    checked_scan(a, restarted, 0);
    client_close(restarted);
}

static void create_table(struct aging *a)
{
    struct client *http = bench_connect(a->cluster.coordinators[0].http);

    bench_sql(http, "bench", "CREATE DATABASE bench");
    bench_sql(http, "bench",
              "CREATE TABLE bench.aging (id BIGINT NOT NULL, writer INT, payload VARCHAR(16)) "
              "UNIQUE KEY(id) DISTRIBUTED BY HASH(id) BUCKETS 3 "
              "PROPERTIES (\"replication_num\" = \"3\")");
    if (a->clean)
        bench_sql(http, "bench", "ALTER TABLE aging SET (\"retention_seconds\" = \"60\")");
    client_close(http);
    http = bench_connect(a->cluster.participants[0].http);
    send_load(a, http, 0);
    a->version = 1;
    client_close(http);
}

static void run_retained(struct aging *a, uint32_t loads)
{
    for (uint64_t next = FIRST_CHECKPOINT;; next *= 10) {
        sleep(SETTLE_S);
        checkpoint(a);
        if (a->last_load == loads)
            break;
        measure_loads(a, (uint32_t)(next < loads ? next : loads));
    }
}

static void run_cleaned(struct aging *a, uint32_t loads)
{
    measure_loads(a, loads);
    struct client *http = bench_connect(a->cluster.participants[0].http);
    checked_scan(a, http, 0);
    client_close(http);
}

int main(int argc, char **argv)
{
    static struct aging a;
    uint64_t loads = argc == 5 ? strtoull(argv[4], NULL, 10) : 0;

    if (loads == 0 || loads > INT32_MAX)
        bench_die("usage: bench_aging CLUSTER_DIR TIDEGATE_PROGRAM retain|clean LOADS");
    a.clean = strcmp(argv[3], "clean") == 0;
    a.dir = argv[1];
    a.program = argv[2];
    a.load_of = calloc(loads + 2, sizeof *a.load_of);
    if (a.load_of == NULL)
        bench_die("out of memory");
    random_seeded_init(&a.random, 1);
    bench_cluster_read(a.dir, &a.cluster);
    create_table(&a);
    (a.clean ? run_cleaned : run_retained)(&a, (uint32_t)loads);
    free(a.load_of);
    return 0;
}
