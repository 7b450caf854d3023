/* SPDX-License-Identifier: Apache-2.0 */
/* Compares multi-node table reads with a model, including replica failures. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/completion.h"
#include "common/base/log.h"
#include "common/base/random.h"
#include "common/base/thread_pool.h"
#include "common/catalog/row_key.h"
#include "participant/link/peer_monitor.h"
#include "participant/read/tablet_source.h"
#include "tests/lib/read_node.h"

enum { KEYS = 50, HISTORY = 14, TEXTS = HISTORY * KEYS };

struct fixture {
    struct loop_thread thread;
    struct read_node nodes[2];
    struct read_table table;
    version_t first_unpublished;
};

static int open_fixture(void **state, bool unique, uint32_t tablets)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct read_node *nodes[] = {&f->nodes[0], &f->nodes[1]};

    loop_thread_open(&f->thread);
    for (node_id i = 0; i < 2; i++)
        read_node_open(&f->nodes[i], &f->thread, i + 1);
    read_table_open(&f->table, unique, tablets, nodes, 2);
    *state = f;
    return 0;
}

static int setup(void **state)
{
    return open_fixture(state, true, 4);
}

static int setup_duplicate(void **state)
{
    return open_fixture(state, false, 3);
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    read_table_close(&f->table);
    for (unsigned i = 0; i < 2; i++)
        read_node_close(&f->nodes[i]);
    loop_thread_close(&f->thread);
    free(f);
    return 0;
}

/* ---- reading into text ---- */

struct taking {
    struct buf text;
    uint32_t rows, calls;
    uint32_t fail_after; /* rows; 0: never */
    bool changes;
    atomic_bool stop;
    uint32_t stop_after;     /* rows; 0: never */
    struct read_node *fails; /* goes down after the first rows */
};

static int take(void *data, const struct vector *columns, const struct vector *versions,
                uint32_t rows)
{
    struct taking *t = data;

    t->calls++;
    assert_int_equal(versions != NULL, t->changes);
    for (uint32_t i = 0; i < rows; i++) {
        int32_t k;

        memcpy(&k, vector_fixed(&columns[0], i), sizeof k);
        if (t->changes)
            buf_printf(&t->text, "%ld:", *(const int64_t *)vector_fixed(versions, i));
        if (vector_is_null(&columns[1], i))
            buf_printf(&t->text, "%d=-;", k);
        else
            buf_printf(&t->text, "%d=%.*s;", k, (int)vector_bytes(&columns[1], i).len,
                       (const char *)vector_bytes(&columns[1], i).data);
    }
    t->rows += rows;
    if (t->stop_after > 0 && t->rows >= t->stop_after)
        atomic_store(&t->stop, true);
    if (t->fails != NULL)
        read_node_down(t->fails);
    t->fails = NULL;
    return t->fail_after > 0 && t->rows >= t->fail_after ? TG_NOSPACE : 0;
}

static int run(struct fixture *f, unsigned reader, version_t version, version_t after,
               struct table_read read, struct taking *t, struct tg_errmsg *msg)
{
    struct msg_read_point_reply point;
    uint32_t ids[] = {f->table.schema.columns[0].id, f->table.schema.columns[1].id};

    read_table_point(&f->table, version, after, &point);
    point.first_unpublished = f->first_unpublished;
    read.point = &point;
    read.columns = ids;
    read.column_count = 2;
    read.stop = &t->stop;
    t->changes = read.mode == READ_TABLET_CHANGES;
    int err = table_reader_run(&f->nodes[reader].context, &read, take, t, msg);
    msg_read_point_reply_close(&point);
    return err;
}

static void expect(struct fixture *f, unsigned reader, version_t version, version_t after,
                   struct table_read read, const char *expected)
{
    struct taking t = {.rows = 0};
    struct tg_errmsg msg = {0};

    int err = run(f, reader, version, after, read, &t, &msg);
    if (err != 0)
        fail_msg("%s", msg.text);
    assert_string_equal(buf_cstr(&t.text), expected);
    buf_close(&t.text);
}

static const struct table_read ORDERED = {.in_key_order = true};

/* ---- random histories ---- */

struct history {
    struct random_seeded random;
    char texts[TEXTS][16];
    uint32_t text_count;
    /* the table at each version */
    bool present[HISTORY + 1][KEYS];
    const char *value[HISTORY + 1][KEYS];
    struct buf changes[HISTORY + 1]; /* of each version, in order of tablets, then keys */
};

/* A load of random keys, on both nodes or (if `gaps`) sometimes on one only. */
static void add_load(struct fixture *f, struct history *h, uint32_t on)
{
    struct made_row rows[KEYS];
    uint32_t count = 0;
    version_t v = f->table.version + 1;

    memcpy(h->present[v], h->present[v - 1], sizeof h->present[v]);
    memcpy(h->value[v], h->value[v - 1], sizeof h->value[v]);
    for (int32_t k = 0; k < KEYS; k++) {
        if (random_below(&h->random.source, 3) != 0)
            continue;
        char *text = h->texts[h->text_count++];
        bool deleted = random_below(&h->random.source, 4) == 0;

        snprintf(text, sizeof h->texts[0], "%lu.%d", v, k);
        rows[count++] = (struct made_row){k, text, deleted};
        h->present[v][k] = !deleted;
        h->value[v][k] = text;
    }
    read_table_load(&f->table, rows, count, 1 + (uint32_t)random_below(&h->random.source, 7), on);
    for (uint32_t tablet = 0; tablet < f->table.tablet_count; tablet++)
        for (uint32_t i = 0; i < count; i++)
            if (read_table_bucket(&f->table, rows[i].k) == tablet)
                buf_printf(&h->changes[v], "%lu:%d=%s;", v, rows[i].k, rows[i].v);
}

static void make_history(struct fixture *f, struct history *h, uint64_t seed)
{
    memset(h, 0, sizeof *h);
    random_seeded_init(&h->random, seed);
    while (f->table.version < HISTORY)
        if (random_below(&h->random.source, 8) == 0)
            read_table_truncate(&f->table); /* the model's next version is empty: already zero */
        else
            add_load(f, h, 3);
}

static void free_history(struct history *h)
{
    for (unsigned v = 0; v <= HISTORY; v++)
        buf_close(&h->changes[v]);
    free(h);
}

static void append_model(const struct history *h, version_t version, int32_t from, int32_t to,
                         uint64_t limit, struct buf *out)
{
    uint64_t rows = 0;

    for (int32_t k = from; k < to && (limit == 0 || rows < limit); k++)
        if (h->present[version][k]) {
            buf_printf(out, "%d=%s;", k, h->value[version][k]);
            rows++;
        }
}

static void encode(int32_t k, struct buf *out)
{
    struct vector vector;
    const struct vector *columns[] = {&vector};

    vector_init(&vector, (struct column_type){.kind = TYPE_INT});
    assert_int_equal(vector_append_fixed(&vector, &k), 0);
    row_key_encode(columns, 1, 0, out);
    vector_close(&vector);
}

/* Any version, range and limit, in key order, read by either node. */
static void check_versions(struct fixture *f, struct history *h)
{
    for (version_t version = 0; version <= f->table.version; version++)
        for (unsigned round = 0; round < 4; round++) {
            struct table_read read = ORDERED;
            struct buf from = BUF_INIT, to = BUF_INIT, expected = BUF_INIT;
            int32_t low = round < 2 ? 0 : (int32_t)random_below(&h->random.source, KEYS);
            int32_t high = round < 2 ? KEYS : (int32_t)random_below(&h->random.source, KEYS + 1);

            read.limit = round == 1 || round == 3 ? 1 + random_below(&h->random.source, 9) : 0;
            if (round >= 2) {
                encode(low, &from);
                encode(high, &to);
                read.from = slice_of(from.data, from.len);
                read.to = slice_of(to.data, to.len);
            }
            append_model(h, version, low, high, read.limit, &expected);
            for (unsigned reader = 0; reader < 2; reader++)
                expect(f, reader, version, 0, read, buf_cstr(&expected));
            buf_close(&from);
            buf_close(&to);
            buf_close(&expected);
        }
}

static void check_changes(struct fixture *f, struct history *h)
{
    for (version_t after = 0; after <= f->table.version; after++) {
        struct buf expected = BUF_INIT;

        for (version_t version = after; version <= f->table.version; version++) {
            if (version > after)
                buf_append(&expected, h->changes[version].data, h->changes[version].len);
            expect(f, (unsigned)(version % 2), version, after,
                   (struct table_read){.mode = READ_TABLET_CHANGES}, buf_cstr(&expected));
        }
        buf_close(&expected);
    }
}

static void test_versions_match_model(void **state)
{
    struct fixture *f = *state;
    struct history *h = malloc(sizeof *h);

    make_history(f, h, 20261130);
    check_versions(f, h);
    free_history(h);
}

static void test_changes_match_model(void **state)
{
    struct fixture *f = *state;
    struct history *h = malloc(sizeof *h);

    make_history(f, h, 7);
    check_changes(f, h);
    free_history(h);
}

static void test_replicas_are_equivalent(void **state)
{
    struct fixture *f = *state;
    struct history *h = malloc(sizeof *h);

    make_history(f, h, 99);
    /* Node 1 reads everything from node 2. */
    atomic_store(&f->nodes[0].identity.node, 9);
    check_versions(f, h);
    check_changes(f, h);
    atomic_store(&f->nodes[0].identity.node, 1);
    free_history(h);
}

/* ---- replicas that fail ---- */

static void load_many(struct fixture *f, uint32_t rows, uint32_t block_rows, uint32_t on,
                      struct buf *expected)
{
    struct made_row *made = calloc(rows, sizeof *made);

    for (uint32_t i = 0; i < rows; i++) {
        made[i] = (struct made_row){(int32_t)i, "value", false};
        buf_printf(expected, "%u=value;", i);
    }
    read_table_load(&f->table, made, rows, block_rows, on);
    free(made);
}

static void check_skipping(struct fixture *f, uint32_t block_rows)
{
    enum { ROWS = 100 };
    version_t after = f->table.version;
    struct table_read read = {.mode = READ_TABLET_CHANGES};
    struct taking all = {.rows = 0};
    struct buf unused = BUF_INIT;

    for (int i = 0; i < 2; i++)
        load_many(f, ROWS, block_rows, 3, &unused);
    assert_int_equal(run(f, 0, after + 2, after, read, &all, NULL), 0);
    atomic_store(&f->nodes[0].identity.node, 9); /* it reads over the network */
    for (read.skip_rows = 1; read.skip_rows <= ROWS; read.skip_rows++) {
        struct read_stats stats = {0};
        struct taking rest = {.rows = 0};

        read.stats = &stats;
        assert_int_equal(run(f, read.skip_rows % 2, after + 2, after, read, &rest, NULL), 0);
        assert_in_range(read.skip_rows - stats.rows_skipped, 0, block_rows - 1);
        assert_int_equal(stats.rows_skipped + rest.rows, all.rows);
        assert_memory_equal(rest.text.data, all.text.data + all.text.len - rest.text.len,
                            rest.text.len);
        buf_close(&rest.text);
    }
    buf_close(&all.text);
    buf_close(&unused);
}

static void test_skipped_changes_are_a_prefix(void **state)
{
    check_skipping(*state, 7);
    check_skipping(*state, 100); /* a later tablet's only block fits where an earlier one did not */
}

static void test_lagging_replica_failover(void **state)
{
    struct fixture *f = *state;
    struct buf expected = BUF_INIT;

    load_many(f, 100, 10, 2, &expected); /* on node 2 only */
    for (unsigned reader = 0; reader < 2; reader++)
        expect(f, reader, 1, 0, ORDERED, buf_cstr(&expected));
    buf_close(&expected);
}

static void test_no_fallback_to_older_version(void **state)
{
    struct fixture *f = *state;
    struct buf expected = BUF_INIT;
    struct taking t = {.rows = 0};
    struct tg_errmsg msg = {0};

    load_many(f, 10, 10, 3, &expected);
    load_many(f, 10, 10, 0, &expected); /* no node has this version */
    assert_int_equal(run(f, 0, 2, 0, ORDERED, &t, &msg), TG_UNREACHABLE);
    assert_int_equal(t.rows, 0);
    assert_non_null(strstr(msg.text, "tablet"));
    buf_close(&expected);
    buf_close(&t.text);
}

struct late_bind {
    struct fixture *fixture;
    atomic_uint refusals;
    struct taking taking; /* by the read */
    struct completion read;
};

static void count_refusals(void *data, enum log_level level, const char *line)
{
    struct late_bind *late = data;

    (void)level;
    if (strstr(line, "replica_failed") != NULL)
        atomic_fetch_add(&late->refusals, 1);
}

static void read_early(void *data)
{
    struct late_bind *late = data;
    struct tg_errmsg msg = {0};

    completion_signal(&late->read, run(late->fixture, 0, 1, 0, ORDERED, &late->taking, &msg));
}

static void bind_late(void *data)
{
    struct late_bind *late = data;
    struct read_table table = late->fixture->table;

    while (atomic_load(&late->refusals) < 2)
        usleep(1000);
    table.version--;
    read_table_load(&table, &(struct made_row){1, "new", false}, 1, 10, 2);
}

/* Both replicas refuse the read. Then one of them binds the version, on the spare thread of the read's pool. */
static void test_read_waits_for_unpublished_version(void **state)
{
    struct fixture *f = *state;
    struct late_bind late = {.fixture = f, .read = COMPLETION_INIT};
    struct thread_pool_item items[] = {{.run = read_early, .data = &late},
                                       {.run = bind_late, .data = &late}};
    struct tg_errmsg msg = {0};

    read_table_load(&f->table, &(struct made_row){1, "new", false}, 1, 10, 0);
    f->first_unpublished = 1;
    /* The few threads of small reads do not wait. */
    struct read_stats stats = {0};
    const struct table_read small = {.stats = &stats, .examined_max = 100};
    assert_int_equal(run(f, 0, 1, 0, small, &late.taking, &msg), TG_LIMIT);
    log_set_sink(count_refusals, &late);
    struct thread_pool *pool = thread_pool_open(
        &(struct thread_pool_options){.threads_max = 1, .spares_max = 1, .queue_max = 2},
        THREAD_POOL_BACKGROUND);
    for (size_t i = 0; i < 2; i++)
        assert_int_equal(thread_pool_submit(pool, &items[i]), 0);
    int err = completion_wait(&late.read);
    thread_pool_close(pool);
    log_set_sink(NULL, NULL);
    assert_int_equal(err, 0);
    assert_string_equal(buf_cstr(&late.taking.text), "1=new;");
    buf_close(&late.taking.text);
}

static void do_nothing(void *data)
{
    (void)data;
}

static void read_in_vain(void *data)
{
    struct late_bind *late = data;
    struct tg_errmsg msg = {0};
    const int err = run(late->fixture, 0, 1, 0, ORDERED, &late->taking, &msg);

    completion_signal(&late->read,
                      strstr(msg.text, "other reads need the thread") != NULL ? err : 0);
}

static void test_waiting_read_gives_up_its_thread(void **state)
{
    struct fixture *f = *state;
    struct late_bind late = {.fixture = f, .read = COMPLETION_INIT};
    struct thread_pool_item items[] = {{.run = read_in_vain, .data = &late}, {.run = do_nothing}};
    struct thread_pool *pool = thread_pool_open(
        &(struct thread_pool_options){.threads_max = 1, .queue_max = 2}, THREAD_POOL_BACKGROUND);

    read_table_load(&f->table, &(struct made_row){1, "new", false}, 1, 10, 0);
    f->first_unpublished = 1;
    for (size_t i = 0; i < 2; i++)
        assert_int_equal(thread_pool_submit(pool, &items[i]), 0);
    const int err = completion_wait(&late.read);
    thread_pool_close(pool);
    buf_close(&late.taking.text);
    assert_int_equal(err, TG_UNREACHABLE);
}

static void test_unreachable_node_failover(void **state)
{
    struct fixture *f = *state;
    struct buf expected = BUF_INIT;

    load_many(f, 100, 10, 3, &expected);
    read_node_down(&f->nodes[0]);
    atomic_store(&f->nodes[0].identity.node, 9); /* forces remote reads, starting with node 1 */
    struct msg_read_point_reply point;
    read_table_point(&f->table, 1, 0, &point);
    for (uint32_t i = 0; i < point.tablet_count; i++)
        point.tablets[i].replicas[0] = 1;
    point.nodes[0].node = 1;
    uint32_t ids[] = {f->table.schema.columns[0].id, f->table.schema.columns[1].id};
    struct table_read read = ORDERED;
    struct taking t = {.rows = 0};
    struct tg_errmsg msg = {0};
    read.point = &point;
    read.columns = ids;
    read.column_count = 2;
    assert_int_equal(table_reader_run(&f->nodes[0].context, &read, take, &t, &msg), 0);
    assert_string_equal(buf_cstr(&t.text), buf_cstr(&expected));
    atomic_store(&f->nodes[0].identity.node, 1);
    msg_read_point_reply_close(&point);
    buf_close(&t.text);
    buf_close(&expected);
}

/* Returns the participant that serves a tablet with replicas on 7, 1 and 2 to a node that has none.
 * Participant 7 cannot be reached. */
static node_id serving_peer(struct fixture *f, struct peer_state seven, struct peer_state one,
                            struct peer_state two)
{
    static struct peer_monitor monitor = {.lock = PTHREAD_MUTEX_INITIALIZER, .count = 3};
    struct node_identity identity = {.node = 9};
    struct table_reader_context context = f->nodes[0].context;
    struct unresponsive_nodes unresponsive = {0};
    struct msg_read_point_reply point;
    struct tablet_source source;
    struct vector keys;
    uint32_t rows;

    monitor.peers[0] = (struct monitored_peer){.verdict.node = 1, .state = one};
    monitor.peers[1] = (struct monitored_peer){.verdict.node = 2, .state = two};
    monitor.peers[2] = (struct monitored_peer){.verdict.node = 7, .state = seven};
    context.monitor = &monitor;
    context.identity = &identity;
    read_table_point(&f->table, 1, 0, &point);
    struct read_point_tablet *tablet = &point.tablets[read_table_bucket(&f->table, 1)];
    memcpy(tablet->replicas, (node_id[]){7, 1, 2}, 3 * sizeof(node_id));
    tablet->ready = tablet->replica_count = 3;
    const struct schema_column *key = &f->table.schema.columns[0];
    vector_init(&keys, key->type);
    assert_int_equal(tablet_source_open(&source, &context, &(struct table_read){.point = &point},
                                        tablet, &key->id, 1, &unresponsive),
                     0);
    assert_int_equal(tablet_source_next(&source, 10, &keys, NULL, &rows, &(struct tg_errmsg){0}),
                     0);
    assert_int_equal(rows, 1);
    const node_id node = tablet->replicas[source.replica];
    tablet_source_close(&source);
    vector_close(&keys);
    msg_read_point_reply_close(&point);
    return node;
}

static void test_own_domain_is_preferred_among_equally_healthy_peers(void **state)
{
    struct fixture *f = *state;
    const struct peer_state near = {.shares_domain = true}, far = {0};
    const struct peer_state slow_near = {.shares_domain = true, .is_slow = true};
    const struct peer_state silent_near = {.shares_domain = true, .is_unresponsive = true};
    const struct peer_state slow_far = {.is_slow = true};

    read_table_load(&f->table, &(struct made_row){1, "a", 0}, 1, 1, 3);
    assert_int_equal(serving_peer(f, far, far, near), 2);
    assert_int_equal(serving_peer(f, near, far, near), 2); /* also after a failure */
    assert_int_equal(serving_peer(f, near, near, near), 1);
    assert_int_equal(serving_peer(f, near, slow_near, far), 2);
    assert_int_equal(serving_peer(f, near, slow_far, slow_near), 2);
    assert_int_equal(serving_peer(f, near, silent_near, slow_far), 2);
}

static void test_local_corruption_failover(void **state)
{
    struct fixture *f = *state;
    static const struct made_row rows[] = {
        {1, "a", 0}, {2, "b", 0}, {3, "needle-here", 0}, {4, "d", 0}, {5, "e", 0}};

    read_table_load(&f->table, rows, 5, 1, 3);
    assert_int_not_equal(read_node_corrupt(&f->nodes[0], "needle-here"), 0);
    expect(f, 0, 1, 0, ORDERED, "1=a;2=b;3=needle-here;4=d;5=e;");
    expect(f, 1, 1, 0, ORDERED, "1=a;2=b;3=needle-here;4=d;5=e;");
}

static void test_all_replicas_corrupt(void **state)
{
    struct fixture *f = *state;
    static const struct made_row rows[] = {{1, "needle-here", 0}};
    struct taking t = {.rows = 0};
    struct tg_errmsg msg = {0};

    read_table_load(&f->table, rows, 1, 1, 3);
    for (unsigned i = 0; i < 2; i++)
        assert_int_not_equal(read_node_corrupt(&f->nodes[i], "needle-here"), 0);
    assert_int_equal(run(f, 0, 1, 0, ORDERED, &t, &msg), TG_CORRUPT);
    assert_int_equal(t.rows, 0);
    assert_non_null(strstr(msg.text, "block 0"));
    buf_close(&t.text);
}

static void test_failover_mid_read(void **state)
{
    struct fixture *f = *state;
    struct made_row *rows = calloc(30000, sizeof *rows);
    struct buf expected = BUF_INIT;

    /* One tablet whose third and later blocks are corrupt on node 2. */
    read_table_close(&f->table);
    struct read_node *nodes[] = {&f->nodes[1], &f->nodes[0]};
    read_table_open(&f->table, true, 1, nodes, 2);
    for (int32_t i = 0; i < 30000; i++) {
        rows[i] = (struct made_row){i, i == 25000 ? "needle-25000" : "v", false};
        buf_printf(&expected, "%d=%s;", i, rows[i].v);
    }
    read_table_load(&f->table, rows, 30000, 4096, 3);
    assert_int_not_equal(read_node_corrupt(&f->nodes[1], "needle-25000"), 0);
    for (unsigned round = 0; round < 3; round++) {
        struct taking t = {.rows = 0};
        struct tg_errmsg msg = {0};
        struct table_read read = {.in_key_order = round == 1};

        /* Node 1 does not act as a replica and tries node 2 first; node 2 reads locally. */
        atomic_store(&f->nodes[0].identity.node, round == 2 ? 1 : 9);
        struct msg_read_point_reply point;
        read_table_point(&f->table, 1, 0, &point);
        point.tablets[0].replicas[1] = 1;
        point.nodes[1].node = 1;
        uint32_t ids[] = {f->table.schema.columns[0].id, f->table.schema.columns[1].id};
        read.point = &point;
        read.columns = ids;
        read.column_count = 2;
        assert_int_equal(
            table_reader_run(&f->nodes[round == 2 ? 1 : 0].context, &read, take, &t, &msg), 0);
        assert_true(t.calls > 2);
        assert_int_equal(t.rows, 30000);
        assert_string_equal(buf_cstr(&t.text), buf_cstr(&expected));
        msg_read_point_reply_close(&point);
        buf_close(&t.text);
    }
    atomic_store(&f->nodes[0].identity.node, 1);
    buf_close(&expected);
    free(rows);
}

static void test_no_ready_replica(void **state)
{
    struct fixture *f = *state;
    struct buf expected = BUF_INIT;
    struct msg_read_point_reply point;
    struct taking t = {.rows = 0};
    struct tg_errmsg msg = {0};
    struct table_read read = ORDERED;

    load_many(f, 10, 10, 3, &expected);
    read_table_point(&f->table, 1, 0, &point);
    for (uint32_t i = 0; i < point.tablet_count; i++)
        point.tablets[i].ready = 0;
    read.point = &point;
    read.columns = &f->table.schema.columns[0].id;
    read.column_count = 1;
    assert_int_equal(table_reader_run(&f->nodes[0].context, &read, take, &t, &msg), TG_UNREACHABLE);
    assert_non_null(strstr(msg.text, "up-to-date"));
    msg_read_point_reply_close(&point);
    buf_close(&expected);
}

/* ---- pruning, limits and ordering ---- */

static void test_bucket_pruning(void **state)
{
    struct fixture *f = *state;
    static const struct made_row rows[] = {{1, "a", 0}, {2, "b", 0}, {3, "c", 0}, {4, "d", 0},
                                           {5, "e", 0}, {6, "f", 0}, {7, "g", 0}, {8, "h", 0}};

    read_table_load(&f->table, rows, 8, 8, 3);
    for (int32_t k = 0; k < 10; k++) {
        struct table_read read = {.tablet_count = 1,
                                  .tablets = &(uint32_t){read_table_bucket(&f->table, k)}};
        struct buf from = BUF_INIT, to = BUF_INIT;
        char expected[16] = "";

        encode(k, &from);
        encode(k, &to);
        buf_append_u8(&to, 0xFF);
        read.from = slice_of(from.data, from.len);
        read.to = slice_of(to.data, to.len);
        if (k >= 1 && k <= 8)
            snprintf(expected, sizeof expected, "%d=%s;", k, rows[k - 1].v);
        expect(f, (unsigned)k % 2, 1, 0, read, expected);
        buf_close(&from);
        buf_close(&to);
    }
}

static void test_row_limit(void **state)
{
    struct fixture *f = *state;
    struct buf expected = BUF_INIT;

    load_many(f, 20000, 1000, 3, &expected);
    for (unsigned round = 0; round < 2; round++) {
        static const uint64_t limits[] = {1, 7, 8192, 8193, 19999, 20000, 20001};

        for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
            struct taking t = {.rows = 0};
            struct table_read read = {.in_key_order = round == 1};
            struct tg_errmsg msg;

            read.limit = limits[i];
            assert_int_equal(run(f, 0, 1, 0, read, &t, &msg), 0);
            assert_int_equal(t.rows, limits[i] < 20000 ? limits[i] : 20000);
            if (round == 1)
                assert_memory_equal(t.text.data, expected.data, t.text.len);
            buf_close(&t.text);
        }
    }
    buf_close(&expected);
}

static void test_callback_error_and_stop(void **state)
{
    struct fixture *f = *state;
    struct buf expected = BUF_INIT;
    struct tg_errmsg msg;

    load_many(f, 20000, 1000, 3, &expected);
    for (unsigned round = 0; round < 2; round++) {
        struct table_read read = {.in_key_order = round == 1};
        struct taking failing = {.fail_after = 1};
        struct taking stopping = {.stop_after = 1};

        assert_int_equal(run(f, 0, 1, 0, read, &failing, &msg), TG_NOSPACE);
        assert_int_equal(failing.calls, 1);
        assert_int_equal(run(f, 0, 1, 0, read, &stopping, &msg), TG_CANCELED);
        assert_int_equal(stopping.calls, 1);
        buf_close(&failing.text);
        buf_close(&stopping.text);
    }
    buf_close(&expected);
}

static void test_ordered_duplicate_scan(void **state)
{
    struct fixture *f = *state;
    static const struct made_row one[] = {{1, "a", 0}, {1, "b", 0}, {2, "c", 0}, {3, NULL, 0}};
    static const struct made_row two[] = {{1, "d", 0}, {2, "e", 0}, {9, "f", 0}};

    read_table_load(&f->table, one, 4, 1, 3);
    read_table_load(&f->table, two, 3, 2, 3);
    for (unsigned reader = 0; reader < 2; reader++) {
        expect(f, reader, 2, 0, ORDERED, "1=a;1=b;1=d;2=c;2=e;3=-;9=f;");
        expect(f, reader, 1, 0, ORDERED, "1=a;1=b;2=c;3=-;");
    }
}

/* Reads version 1 on a node, with `rowset` as a precommitted one of the first tablet. */
static int run_with_precommit(struct fixture *f, unsigned reader, struct publish_rowset rowset,
                              struct taking *t, struct tg_errmsg *msg)
{
    uint32_t ids[] = {f->table.schema.columns[0].id, f->table.schema.columns[1].id};
    struct msg_read_point_reply point;
    const struct table_read read = {
        .point = &point, .columns = ids, .column_count = 2, .in_key_order = true};

    read_table_point(&f->table, 1, 0, &point);
    point.txn = 7;
    point.tablets[0].precommit = (struct tablet_precommit){.rowset_count = 1, .rowsets = &rowset};
    const int err = table_reader_run(&f->nodes[reader].context, &read, take, t, msg);
    point.tablets[0].precommit = (struct tablet_precommit){0};
    msg_read_point_reply_close(&point);
    return err;
}

/* The rowset of version 2 stands for a precommitted one. Only the second node has it. */
static void test_precommitted_rowset_must_match_its_digest(void **state)
{
    struct fixture *f = *state;
    struct version_map map;
    struct version_view view;
    tablet_id tablet;
    int32_t k = 0;

    while (read_table_bucket(&f->table, k) != 0)
        k++;
    read_table_load(&f->table, &(struct made_row){k, "old", false}, 1, 1, 3);
    read_table_load(&f->table, &(struct made_row){k, "new", false}, 1, 1, 2);
    assert_int_equal(tablet_set_list(f->nodes[1].tablets, 0, &tablet, 1), 1);
    tablet_set_snapshot(f->nodes[1].tablets, tablet, &map);
    assert_int_equal(version_map_between(&map, 1, 2, 2, &view), 0);
    const struct publish_rowset right = {view.rowsets[0].rowset, view.rowsets[0].digest};
    const struct publish_rowset wrong = {.rowset = right.rowset};
    version_map_close(&map);

    for (unsigned reader = 0; reader < 2; reader++) {
        struct taking t = {.rows = 0};
        struct tg_errmsg msg = {0};

        assert_int_equal(run_with_precommit(f, reader, wrong, &t, &msg), TG_UNREACHABLE);
        assert_non_null(strstr(msg.text, "no longer has the precommitted rows"));
        assert_int_equal(run_with_precommit(f, reader, right, &t, &msg), 0);
        assert_int_equal(t.rows, 1);
        assert_non_null(strstr(buf_cstr(&t.text), "=new;"));
        buf_close(&t.text);
    }
}

#define TEST(name)           cmocka_unit_test_setup_teardown(name, setup, teardown)
#define TEST_DUPLICATE(name) cmocka_unit_test_setup_teardown(name, setup_duplicate, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_versions_match_model),
        TEST(test_changes_match_model),
        TEST(test_replicas_are_equivalent),
        TEST(test_skipped_changes_are_a_prefix),
        TEST(test_lagging_replica_failover),
        TEST(test_no_fallback_to_older_version),
        TEST(test_read_waits_for_unpublished_version),
        TEST(test_waiting_read_gives_up_its_thread),
        TEST(test_unreachable_node_failover),
        TEST(test_own_domain_is_preferred_among_equally_healthy_peers),
        TEST(test_local_corruption_failover),
        TEST(test_all_replicas_corrupt),
        TEST(test_failover_mid_read),
        TEST(test_no_ready_replica),
        TEST(test_precommitted_rowset_must_match_its_digest),
        TEST(test_bucket_pruning),
        TEST(test_row_limit),
        TEST(test_callback_error_and_stop),
        TEST_DUPLICATE(test_ordered_duplicate_scan),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
