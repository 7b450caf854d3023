/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the time index with a sorted array, a B+tree (LMDB) and a per-second hash map, on random
 * arrivals over 24 hours. Each resolves random times to the exact version, and is checked against
 * the array. latency_ns is for lookups that each wait for the previous one, as single reads do;
 * batch_ns lets the CPU overlap them. Both are the best of several interleaved rounds. */
#include <lmdb.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/support.h"
#include "common/base/check.h"
#include "common/base/random.h"
#include "coordinator/machine/state/time_index.h"

enum { DAY_S = 86400, START_S = 1800000000, QUERIES = 200000, ROUNDS = 15, SLOT_BITS = 18 };

/* The versions that completed within one second. */
struct second {
    uint32_t second, first, count;
};

struct data {
    uint64_t count, ticks_per_s;
    uint64_t *times;
    struct time_index index;
    MDB_env *env;
    MDB_cursor *cursor;
    struct second *seconds; /* open addressing */
};

/* Branch-free binary search. */
static uint64_t count_until(const uint64_t *times, uint64_t count, uint64_t time)
{
    uint64_t at = 0;

    for (; count > 1; count -= count / 2)
        at = times[at + count / 2] <= time ? at + count / 2 : at;
    return at + (times[at] <= time);
}

static uint64_t array_rank(const struct data *data, uint64_t time)
{
    return count_until(data->times, data->count, time);
}

static uint64_t index_rank(const struct data *data, uint64_t time)
{
    return time_index_rank(&data->index, time);
}

/* ---- B+tree: time to position ---- */

static void check_lmdb(int rc)
{
    if (rc != 0)
        bench_die("LMDB: %s", mdb_strerror(rc));
}

/* Returns the size in bytes. */
static size_t tree_build(struct data *data)
{
    char path[1024];
    MDB_txn *txn;
    MDB_dbi dbi;
    MDB_stat stat;

    snprintf(path, sizeof path, "%s/tidegate-bench.XXXXXX",
             getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
    if (close(mkstemp(path)) != 0)
        bench_die("could not create \"%s\"", path);
    check_lmdb(mdb_env_create(&data->env));
    check_lmdb(mdb_env_set_mapsize(data->env, 1u << 30));
    check_lmdb(mdb_env_open(data->env, path, MDB_NOSUBDIR | MDB_NOLOCK | MDB_NOSYNC, 0600));
    unlink(path);
    check_lmdb(mdb_txn_begin(data->env, NULL, 0, &txn));
    check_lmdb(mdb_dbi_open(txn, NULL, MDB_INTEGERKEY, &dbi));
    for (uint64_t i = 0; i < data->count; i++)
        check_lmdb(mdb_put(txn, dbi, &(MDB_val){sizeof *data->times, &data->times[i]},
                           &(MDB_val){sizeof i, &i}, MDB_APPEND));
    check_lmdb(mdb_txn_commit(txn));
    check_lmdb(mdb_txn_begin(data->env, NULL, MDB_RDONLY, &txn));
    check_lmdb(mdb_cursor_open(txn, dbi, &data->cursor));
    check_lmdb(mdb_stat(txn, dbi, &stat));
    return (stat.ms_branch_pages + stat.ms_leaf_pages) * stat.ms_psize;
}

static uint64_t tree_rank(const struct data *data, uint64_t time)
{
    uint64_t next = time + 1, rank = data->count;
    MDB_val value;

    if (mdb_cursor_get(data->cursor, &(MDB_val){sizeof next, &next}, &value, MDB_SET_RANGE) == 0)
        memcpy(&rank, value.mv_data, sizeof rank);
    return rank;
}

/* ---- Hash map: second to a range of the array, which it needs in order to be exact ---- */

static struct second *find_slot(const struct data *data, uint32_t second)
{
    uint32_t at = second * 2654435769u >> (32 - SLOT_BITS);

    while (data->seconds[at].count != 0 && data->seconds[at].second != second)
        at = (at + 1) % (1u << SLOT_BITS);
    return &data->seconds[at];
}

static size_t map_build(struct data *data)
{
    data->seconds = tg_must_calloc(1u << SLOT_BITS, sizeof *data->seconds);
    for (uint32_t i = 0; i < data->count; i++) {
        uint32_t second = (uint32_t)(data->times[i] / data->ticks_per_s);
        struct second *slot = find_slot(data, second);

        if (slot->count == 0)
            *slot = (struct second){.second = second, .first = i};
        slot->count++;
    }
    return (sizeof *data->seconds << SLOT_BITS) + data->count * sizeof *data->times;
}

static uint64_t map_rank(const struct data *data, uint64_t time)
{
    for (uint32_t second = (uint32_t)(time / data->ticks_per_s); second >= START_S; second--) {
        const struct second *slot = find_slot(data, second);

        if (slot->count != 0)
            return slot->first + count_until(data->times + slot->first, slot->count, time);
    }
    return 0;
}

/* ---- Measurement ---- */

struct subject {
    const char *name;
    uint64_t (*rank)(const struct data *data, uint64_t time);
    size_t bytes;
    double latency_ns, batch_ns;
};

static void measure(const struct data *data, const uint64_t *queries, const uint64_t *expected,
                    struct subject *subject)
{
    uint64_t wrong = 0;
    double begin = bench_now_s();

    for (size_t i = 0; i < QUERIES; i++)
        wrong |= subject->rank(data, queries[i]) ^ expected[i];
    double middle = bench_now_s();
    /* Adding `wrong`, which is zero, makes each lookup depend on the previous one. */
    for (size_t i = QUERIES; i < 2 * QUERIES; i++)
        wrong |= subject->rank(data, queries[i] + wrong) ^ expected[i];
    subject->latency_ns = fmin(subject->latency_ns, (bench_now_s() - middle) * 1e9 / QUERIES);
    subject->batch_ns = fmin(subject->batch_ns, (middle - begin) * 1e9 / QUERIES);
    if (wrong != 0)
        bench_die("%s returned a wrong version", subject->name);
}

static void run(uint64_t count, uint64_t ticks_per_s)
{
    static uint64_t queries[2 * QUERIES], expected[2 * QUERIES];
    struct data data = {.count = count, .ticks_per_s = ticks_per_s};
    double mean_gap = (double)(DAY_S * ticks_per_s) / (double)count;
    struct random_seeded random;

    random_seeded_init(&random, 1);
    data.times = tg_must_calloc(count, sizeof *data.times);
    for (uint64_t i = 0, time = START_S * ticks_per_s; i < count; i++) {
        double uniform = ldexp((double)(random_u64(&random.source) | 1), -64);

        time += 1 + (uint64_t)(-log(uniform) * (mean_gap - 0.5));
        data.times[i] = time;
        time_index_append(&data.index, time);
    }
    for (size_t i = 0; i < 2 * QUERIES; i++) {
        queries[i] = START_S * ticks_per_s + random_below(&random.source, DAY_S * ticks_per_s);
        expected[i] = array_rank(&data, queries[i]);
    }
    struct subject subjects[] = {
        {"sorted array", array_rank, count * sizeof *data.times, INFINITY, INFINITY},
        {"time index", index_rank, time_index_bytes(&data.index), INFINITY, INFINITY},
        {"LMDB", tree_rank, tree_build(&data), INFINITY, INFINITY},
        {"per-second hash map", map_rank, map_build(&data), INFINITY, INFINITY},
    };
    size_t subject_count = sizeof subjects / sizeof subjects[0];
    for (size_t i = 0; i < ROUNDS * subject_count; i++)
        measure(&data, queries, expected, &subjects[i % subject_count]);
    for (const struct subject *s = subjects; s < subjects + subject_count; s++)
        bench_print("time_index",
                    "\"what\":\"%s\",\"versions\":%lu,\"ticks_per_s\":%lu,\"bytes_each\":%.2f,"
                    "\"latency_ns\":%.0f,\"batch_ns\":%.0f",
                    s->name, count, ticks_per_s, (double)s->bytes / (double)count, s->latency_ns,
                    s->batch_ns);

    MDB_txn *txn = mdb_cursor_txn(data.cursor);
    mdb_cursor_close(data.cursor);
    mdb_txn_abort(txn);
    mdb_env_close(data.env);
    time_index_close(&data.index);
    free(data.seconds);
    free(data.times);
}

int main(void)
{
    run(10000000, 1000000);
    run(1000000, 1000);
    return 0;
}
