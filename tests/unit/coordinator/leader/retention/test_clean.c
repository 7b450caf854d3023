/* SPDX-License-Identifier: Apache-2.0 */
/* Retention on a leader with a fake log: requests, the clean daemon and scripted participants. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/leader/retention/clean_daemon.h"
#include "coordinator/leader/retention/clean_plan.h"
#include "coordinator/leader/retention/clustering_plan.h"
#include "coordinator/machine/state/read_point.h"
#include "coordinator/serve/ops/op.h"
#include "tests/lib/coordinator_scene.h"
#include "tests/lib/state_builder.h"
#include "tests/lib/time_limit.h"

enum { NODES = 3, BUCKETS = 2, TICK_MS = 100, LEASE_MS = 5000, VERSION_BYTES = 100 };

/* It carries out orders at once. Each version costs VERSION_BYTES on each replica. */
struct participant {
    bool silent; /* sends no heartbeats */
    bool deaf;   /* ignores the responses */
    uint64_t read_epoch;
    uint32_t pin_count;
    struct read_pin pins[2 * RETENTION_KEPT_MAX];
    struct replica_report reports[BUCKETS];
    uint64_t deleted[BUCKETS];  /* versions */
    version_t required_version; /* of the last order */
};

struct fixture {
    struct coordinator_scene scene;
    const struct state *state;
    const struct table *table;
    struct health health;
    struct op_waits waits;
    struct daemon *daemon;
    struct participant nodes[NODES];
    uint64_t loads;
    uint64_t trim_us;
    uint64_t key; /* of the next queries */
    bool responded;
    int err;
    char response[8192]; /* with ' for " */
};

static uint64_t now_ms(struct fixture *f)
{
    return clock_monotonic_ms(&f->scene.clock.clock);
}

static void *copy_of(const void *from, size_t size)
{
    void *to = malloc(size + 1);

    assert_non_null(to);
    return memcpy(to, from, size);
}

static void carry_out(struct fixture *f, struct participant *node,
                      const struct replica_order *order)
{
    uint32_t bucket = catalog_tablet(&f->state->catalog, order->tablet)->bucket;
    struct replica_report *report = &node->reports[bucket];

    node->deleted[bucket] = order->retention.horizon - order->retention.kept_count;
    report->retention_seq = order->retention.seq;
    node->required_version = order->required_version;
    report->clustered = order->clustered;
    report->trim_mark = order->trim_mark != 0 ? order->trim_mark : report->trim_mark;
    report->clean.bytes_in = node->deleted[bucket] * VERSION_BYTES;
    report->compact_action =
        order->compact_action != 0 ? order->compact_action : report->compact_action;
    report->clean_action = order->clean_action != 0 ? order->clean_action : report->clean_action;
}

static void heartbeat(struct fixture *f, node_id id)
{
    struct participant *node = &f->nodes[id - 1];
    struct msg_heartbeat_reply reply;
    struct msg_heartbeat message = {.node = id,
                                    .epoch = participants_find(&f->state->participants, id)->epoch,
                                    .read_epoch = node->read_epoch,
                                    .pin_count = node->pin_count,
                                    .pins =
                                        copy_of(node->pins, node->pin_count * sizeof *node->pins),
                                    .report_count = BUCKETS,
                                    .reports = copy_of(node->reports, sizeof node->reports)};

    for (unsigned i = 0; i < BUCKETS; i++) {
        struct history_span span = {0, f->table->visible - 1,
                                    (f->table->visible - node->deleted[i]) * VERSION_BYTES};

        message.reports[i].tablet = f->table->tablets[i]->id;
        message.reports[i].live_bytes = span.bytes + VERSION_BYTES;
        message.reports[i].span_count = 1;
        message.reports[i].clustering_limit = node->reports[i].clustered + 4;
        message.reports[i].spans = copy_of(&span, sizeof span);
    }
    assert_int_equal(health_build_response(f->state, &message, false, f->trim_us, &reply), 0);
    assert_int_equal(health_record_heartbeat(&f->health, &message, now_ms(f)), 0);
    replica_reports_record(&f->health.reports, f->state, &message, now_ms(f));
    if (!node->deaf) {
        node->read_epoch = reply.read_epoch;
        for (uint32_t i = 0; i < reply.order_count; i++)
            carry_out(f, node, &reply.orders[i]);
    }
    msg_heartbeat_close(&message);
    msg_heartbeat_reply_close(&reply);
}

/* Returns the number of commands that the daemon proposed. */
static unsigned run_for(struct fixture *f, uint64_t ms)
{
    unsigned commands = 0;

    for (; ms > 0; ms -= TICK_MS) {
        fake_clock_advance_ms(&f->scene.clock, TICK_MS);
        for (node_id id = 1; id <= NODES; id++)
            if (!f->nodes[id - 1].silent)
                heartbeat(f, id);
        daemon_run(f->daemon);
        commands += fake_consensus_run(f->scene.fake);
        op_waits_run(&f->waits, now_ms(f));
    }
    return commands;
}

static int apply(struct fixture *f, const struct command *command)
{
    return fake_consensus_do(f->scene.fake, command).err;
}

static void publish(struct fixture *f, txn_id txn, uint8_t slots)
{
    uint8_t confirmed[BUCKETS] = {slots, slots};
    struct visible_txn entry = {.txn = txn, .tablet_count = BUCKETS, .confirmed = confirmed};

    assert_int_equal(
        apply(f, &(struct command){.type = COMMAND_TXN_VISIBLE, .visible = {1, &entry}}), 0);
}

static txn_id start_load(struct fixture *f, enum load_finish finish)
{
    char label[32];

    snprintf(label, sizeof label, "l%lu", ++f->loads);
    return coordinator_scene_load(&f->scene, f->loads, label, finish);
}

static void load(struct fixture *f, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        publish(f, start_load(f, LOAD_FINISH_COMMIT), 7);
}

static void on_response(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    struct fixture *f = data;
    struct msg_query_reply reply = {0};

    f->responded = true;
    f->err = err != 0 ? err : msg_query_reply_decode(header, &reply);
    snprintf(f->response, sizeof f->response, "%s", err != 0 ? error->text : buf_cstr(&reply.data));
    for (char *quote = f->response; (quote = strchr(quote, '"')) != NULL;)
        *quote = '\'';
    msg_query_reply_close(&reply);
}

static int query(struct fixture *f, enum query_kind kind, const char *text)
{
    struct op_context context = {.consensus = f->scene.consensus,
                                 .health = &f->health,
                                 .clock = &f->scene.clock.clock,
                                 .waits = &f->waits};
    struct msg_query message = {
        .kind = kind, .user = "root", .db = "d", .table = "t", .request_hi = f->key};

    f->responded = false;
    buf_append_str(&message.text, text);
    op_run(&context, &message, on_response, f);
    msg_query_close(&message);
    fake_consensus_run(f->scene.fake);
    while (!f->responded)
        run_for(f, TICK_MS);
    return f->err;
}

#define OK(f, kind, text)  assert_int_equal(query(f, kind, text), 0)
#define SET(f, properties) OK(f, QUERY_STATEMENT, "ALTER TABLE t SET (" properties ")")

static void assert_has(const struct fixture *f, const char *text)
{
    if (strstr(f->response, text) == NULL)
        fail_msg("no %s in %s", text, f->response);
}

/* Returns the version, or an error. */
static int resolve(struct fixture *f, struct msg_read_point message)
{
    struct msg_read_point_reply reply;
    struct tg_errmsg msg = {0};

    strcpy(message.db, "d");
    strcpy(message.table, "t");
    msg_read_point_reply_init(&reply);
    int err = catalog_read_point(f->state, &(struct time_lookup){0}, &message,
                                 f->state->timestamp_us, &reply, &msg);
    int version = (int)reply.version;
    assert_true(err != 0 || reply.read_epoch == f->state->read_epoch);
    strcpy(f->response, msg.text);
    msg_read_point_reply_close(&reply);
    return err != 0 ? err : version;
}

static int read_at(struct fixture *f, enum read_at at, uint64_t value)
{
    return resolve(f,
                   (struct msg_read_point){.bound = {.at = at, .value = value, .savepoint = "s"}});
}

static int changes_after(struct fixture *f, enum read_at at, uint64_t value)
{
    return resolve(f,
                   (struct msg_read_point){.with_changes = true,
                                           .after = {.at = at, .value = value, .savepoint = "s"}});
}

static void pin(struct fixture *f, node_id id, version_t version, bool onward)
{
    struct participant *node = &f->nodes[id - 1];

    node->pins[node->pin_count++] =
        (struct read_pin){f->table->id, version, onward, node->read_epoch};
}

/* The issued record, as "2 5 9+". */
static const char *issued(struct fixture *f)
{
    static char text[64];
    const struct retention *record = &f->table->retention.issued;
    char *end = text;

    for (uint32_t i = 0; i < record->kept_count && i < 8; i++)
        end += sprintf(end, "%lu ", record->kept[i]);
    sprintf(end, "%lu+", record->horizon);
    return text;
}

/* Continues as a new leader that has loaded a snapshot. */
static void fail_over(struct fixture *f)
{
    struct state *state = fake_consensus_state(f->scene.fake);
    struct buf bytes = BUF_INIT;

    state_encode(state, &bytes);
    state_close(state);
    state_init(state);
    assert_int_equal(state_decode(state, slice_of(bytes.data, bytes.len), NULL), 0);
    state_builder_check(state);
    buf_close(&bytes);
    f->table = coordinator_scene_table(&f->scene, "t");
    health_reset(&f->health, now_ms(f));
}

/* A table with 10 versions. */
static int setup(void **state)
{
    struct fixture *f = *state = calloc(1, sizeof *f);

    coordinator_scene_open(&f->scene);
    f->state = coordinator_scene_state(&f->scene);
    f->table = coordinator_scene_table(&f->scene, "t");
    health_init(&f->health, LEASE_MS, now_ms(f));
    load(f, 10);
    f->scene.context.health = &f->health;
    f->scene.context.options.clean_interval_ms = TICK_MS;
    f->daemon = daemon_open(&clean_daemon, &f->scene.context);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    fail_over(f);
    daemon_close(f->daemon);
    health_close(&f->health);
    coordinator_scene_close(&f->scene);
    free(f);
    return 0;
}

/* ---- Policy ---- */

static void test_properties(void **state)
{
    struct fixture *f = *state;

    OK(f, QUERY_STATEMENT, "SHOW CREATE TABLE t");
    assert_has(f, "retention_seconds\\' = \\'604800\\',\\n\\'retention_versions\\' = \\'1\\'");
    SET(f, "'retention_seconds' = '0'");
    SET(f, "'retention_versions' = '4'");
    OK(f, QUERY_STATEMENT, "SHOW CREATE TABLE t");
    assert_has(f, "retention_seconds\\' = \\'0\\',\\n\\'retention_versions\\' = \\'4\\'");
    OK(f, QUERY_STATEMENT,
       "CREATE TABLE u (k INT) DISTRIBUTED BY HASH(k) PROPERTIES ('retention_seconds' = '0')");
    assert_int_equal(coordinator_scene_table(&f->scene, "u")->retention.seconds, 0);
}

static void test_pass_over_many_tablets_takes_several_rounds(void **state)
{
    struct fixture *f = *state;

    OK(f, QUERY_STATEMENT, "DROP TABLE t");
    OK(f, QUERY_STATEMENT,
       "CREATE TABLE wide (k INT) PARTITION BY RANGE(k) (FROM (0) TO (20) INTERVAL 1) "
       "DISTRIBUTED BY HASH(k) BUCKETS 1000");
    OK(f, QUERY_STATEMENT, "CREATE TABLE t (k INT) DISTRIBUTED BY HASH(k) BUCKETS 2");
    f->table = coordinator_scene_table(&f->scene, "t");
    load(f, 3);
    SET(f, "'retention_seconds' = '0'");
    run_for(f, TICK_MS);
    assert_int_equal(f->table->retention.horizon, 0);
    run_for(f, TICK_MS);
    assert_int_equal(f->table->retention.horizon, 3);
}

static version_t trim_mark(struct fixture *f)
{
    run_for(f, TICK_MS);
    return f->nodes[0].reports[0].trim_mark;
}

static void test_trim_mark(void **state)
{
    struct fixture *f = *state;
    struct tablet *tablet = f->table->tablets[1];

    assert_int_equal(f->table->schema.key_model, KEY_DUPLICATE);
    f->trim_us = table_version_time(f->table, 4);
    tablet->disputed = true;
    assert_int_equal(trim_mark(f), 0);
    tablet->disputed = false;
    assert_int_equal(trim_mark(f), 4);
    OK(f, QUERY_COMPACT, "");
    assert_int_equal(trim_mark(f), 10);
}

/* The least CPU time for a full heartbeat whose reports change tables after every `run` of them. */
static int64_t time_orders(struct state_builder *b, uint32_t run)
{
    static struct replica_report reports[HEARTBEAT_TABLETS_MAX];
    const struct msg_heartbeat message = {
        .node = 1, .reports = reports, .report_count = HEARTBEAT_TABLETS_MAX};
    int64_t least = 0;

    for (uint32_t i = 0; i < HEARTBEAT_TABLETS_MAX; i++)
        reports[i].tablet = state_builder_find(b, "d", i / run % 2 ? "a" : "b")->tablets[0]->id;
    for (int round = 0; round < 5; round++) {
        struct msg_heartbeat_reply reply = {0};
        int64_t start = test_thread_cpu_us();

        assert_int_equal(replica_orders_build(&b->state, &message, UINT64_MAX, &reply), 0);
        int64_t used = test_thread_cpu_us() - start;
        least = round == 0 || used < least ? used : least;
        assert_int_equal(reply.orders[HEARTBEAT_TABLETS_MAX - 1].trim_mark, 1);
        msg_heartbeat_reply_close(&reply);
    }
    return least;
}

/* Tables that add partitions over time have interleaved tablet ids. */
static void test_trim_marks_visit_each_table_once(void **state)
{
    struct state_builder b;

    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 1);
    state_builder_db(&b, "d");
    for (const char *const *name = (const char *[]){"a", "b", NULL}; *name != NULL; name++) {
        const struct state_builder_table table = {
            .db = "d", .table = *name, .buckets = 1024, .replication = 1};

        assert_int_equal(state_builder_table(&b, &table), 0);
        assert_int_equal(state_builder_begin(&b, 1, "d", *name, *name, false), 0);
        txn_id txn = b.last.txn;
        assert_int_equal(state_builder_done(&b, txn, b.last.rowset, 1, 1), 0);
        assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, txn, 1), 0);
    }
    assert_in_range(time_orders(&b, 1), 0, 5 * time_orders(&b, HEARTBEAT_TABLETS_MAX / 2));
    state_builder_close(&b);
}

static void test_invalid_requests(void **state)
{
    static const struct {
        enum query_kind kind;
        int err;
        const char *text;
    } cases[] = {
        {QUERY_STATEMENT, TG_INVALID, "ALTER TABLE t SET ('retention_versions' = '0')"},
        {QUERY_STATEMENT, TG_INVALID, "ALTER TABLE t SET ('retention_seconds' = '')"},
        {QUERY_STATEMENT, TG_INVALID, "ALTER TABLE t SET ('retention_seconds' = '-1')"},
        {QUERY_STATEMENT, TG_INVALID, "ALTER TABLE t SET ('retention_seconds' = '7d')"},
        {QUERY_STATEMENT, TG_INVALID,
         "ALTER TABLE t SET ('retention_seconds' = '18446744073709551616')"},
        {QUERY_STATEMENT, TG_UNSUPPORTED, "ALTER TABLE t ADD ROLLUP r(k)"},
        {QUERY_STATEMENT, TG_NOT_FOUND, "ALTER TABLE x SET ('retention_seconds' = '1')"},
        {QUERY_CLEAN, TG_INVALID, "keep=0"},
        {QUERY_CLEAN, TG_INVALID, "keep=1&dryrun=true"},
        {QUERY_CLEAN, TG_INVALID, "keep=1&dry_run="},
        {QUERY_COMPACT, TG_INVALID, "dry_run=true"},
        {QUERY_SAVEPOINT_CREATE, TG_INVALID, "version=1"},
        {QUERY_SAVEPOINT_CREATE, TG_INVALID, "name=a%20b"},
        {QUERY_SAVEPOINT_CREATE, TG_NOT_YET, "name=s&version=11"},
        {QUERY_SAVEPOINT_DROP, TG_NOT_FOUND, "name=s"},
        {QUERY_SAVEPOINT_LIST, TG_NOT_FOUND, "name=s"},
        {QUERY_RESTORE, TG_INVALID, ""},
        {QUERY_RESTORE, TG_INVALID, "version=1&savepoint=s"},
        {QUERY_RESTORE, TG_INVALID, "as_of=yesterday"},
        {QUERY_RESTORE, TG_NOT_FOUND, "as_of=1"},
        {QUERY_RESTORE, TG_FUTURE, "as_of=2100-01-01T00:00:00Z"},
        {QUERY_RESTORE, TG_NOT_FOUND, "savepoint=none"},
        {QUERY_RESTORE, TG_NOT_YET, "version=11"},
        {QUERY_HOLD_SET, TG_INVALID, "name=h&ttl=0"},
        {QUERY_HOLD_SET, TG_NOT_YET, "name=h&version=11"},
        {QUERY_HOLD_DROP, TG_NOT_FOUND, "name=h"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (query(*state, cases[i].kind, cases[i].text) != cases[i].err)
            fail_msg("%s", cases[i].text);
    assert_int_equal(run_for(*state, 1000), 0);
    assert_int_equal(read_at(*state, READ_EARLIEST, 0), 0);
}

static void test_either_property_keeps_a_version(void **state)
{
    struct fixture *f = *state;

    SET(f, "'retention_seconds' = '60', 'retention_versions' = '3'");
    assert_int_equal(run_for(f, 59000), 0);
    run_for(f, 4000);
    assert_string_equal(issued(f), "8+");
    assert_int_equal(read_at(f, READ_VERSION, 8), 8);
    assert_int_equal(read_at(f, READ_VERSION, 7), TG_EXPIRED);
    assert_has(f, "the earliest version is 8");
    assert_int_equal(changes_after(f, READ_VERSION, 8), 10);
    assert_int_equal(changes_after(f, READ_VERSION, 7), TG_EXPIRED);
    assert_int_equal(changes_after(f, READ_TIME, 1), TG_EXPIRED);
    assert_int_equal(run_for(f, 120000), 0); /* idle again */
}

static void test_age_is_elapsed_time_since_superseded(void **state)
{
    struct fixture *f = *state;

    SET(f, "'retention_seconds' = '60'");
    run_for(f, 300000);
    load(f, 1);
    f->scene.clock.wall += UINT64_C(13) * 3600 * 1000000;
    run_for(f, 30000);
    load(f, 1);
    fail_over(f);
    run_for(f, 29000);
    assert_int_equal(read_at(f, READ_EARLIEST, 0), 10);
    run_for(f, 4000);
    assert_int_equal(read_at(f, READ_EARLIEST, 0), 11);
}

static void test_changes_ahead_in_the_log_count(void **state)
{
    struct fixture *f = *state;

    const struct command begin = {.type = COMMAND_CLEAN_BEGIN, .clean_begin.table = f->table->id};
    SET(f, "'retention_seconds' = '18446744073709551615'");
    assert_int_equal(apply(f, &begin), 0);
    assert_int_equal(read_at(f, READ_EARLIEST, 0), 0);
    SET(f, "'retention_seconds' = '0'");
    OK(f, QUERY_HOLD_SET, "name=h&version=4");
    assert_int_equal(apply(f, &(struct command){.type = COMMAND_HOLD_EXPIRE,
                                                .keep = {.table = f->table->id, .name = "h"}}),
                     TG_STALE);
    assert_int_equal(apply(f, &begin), 0);
    assert_int_equal(read_at(f, READ_EARLIEST, 0), 4);
}

static void test_expired_version_never_returns(void **state)
{
    struct fixture *f = *state;

    OK(f, QUERY_SAVEPOINT_CREATE, "name=s&version=2");
    OK(f, QUERY_HOLD_SET, "name=h");
    OK(f, QUERY_CLEAN, "keep=3&wait_ms=0");
    assert_string_equal(issued(f), "0+");
    assert_int_equal(query(f, QUERY_SAVEPOINT_CREATE, "name=x&version=7"), TG_EXPIRED);
    assert_int_equal(query(f, QUERY_HOLD_SET, "name=h&version=7"), TG_EXPIRED);
    assert_int_equal(query(f, QUERY_HOLD_SET, "name=x&version=2"), TG_EXPIRED);
    OK(f, QUERY_CLEAN, "keep=100");
    assert_int_equal(read_at(f, READ_VERSION, 7), TG_EXPIRED);

    version_t kept[] = {2, 3};
    const struct retention wrong[] = {{2, 7, 1, kept, BUF_INIT},
                                      {2, 9, 1, kept, BUF_INIT},
                                      {2, 8, 0, kept, BUF_INIT},
                                      {2, 8, 2, kept, BUF_INIT},
                                      {1, 8, 1, kept, BUF_INIT}};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        assert_int_equal(apply(f, &(struct command){.type = COMMAND_CLEAN_END,
                                                    .clean_end = {f->table->id, wrong[i]}}),
                         TG_STALE);
    assert_string_equal(issued(f), "2 8+");
}

static void test_savepoint_outlives_the_time_index(void **state)
{
    struct fixture *f = *state;

    uint64_t from_us = table_version_time(f->table, 4);
    uint64_t until_us = table_version_time(f->table, 5);
    OK(f, QUERY_SAVEPOINT_CREATE, "name=first&version=4");
    load(f, 2 * TIME_SEGMENT_TIMES - 10);
    uint64_t last_us = table_version_time(f->table, f->table->visible);
    OK(f, QUERY_CLEAN, "keep=1");
    assert_int_equal(f->table->times.count, TIME_SEGMENT_TIMES);
    OK(f, QUERY_SAVEPOINT_CREATE, "name=s&version=4");
    assert_int_equal(query(f, QUERY_SAVEPOINT_CREATE, "name=s"), TG_EXISTS);
    OK(f, QUERY_SAVEPOINT_DROP, "name=first");
    fail_over(f);
    assert_int_equal(read_at(f, READ_TIME, last_us), 2 * TIME_SEGMENT_TIMES);
    assert_int_equal(read_at(f, READ_TIME, last_us - 1), TG_EXPIRED);
    load(f, 1);
    OK(f, QUERY_CLEAN, "keep=1");
    assert_int_equal(f->table->times.count, 1);
    assert_string_equal(issued(f), "4 2049+");
    assert_int_equal(read_at(f, READ_SAVEPOINT, 0), 4);
    assert_int_equal(read_at(f, READ_VERSION, 4), 4);
    assert_int_equal(read_at(f, READ_TIME, from_us - 1), TG_EXPIRED);
    assert_int_equal(read_at(f, READ_TIME, from_us), 4);
    assert_int_equal(read_at(f, READ_TIME, until_us - 1), 4);
    assert_int_equal(read_at(f, READ_TIME, until_us), TG_EXPIRED);
    assert_int_equal(changes_after(f, READ_SAVEPOINT, 0), TG_EXPIRED);
    assert_int_equal(changes_after(f, READ_TIME, from_us), TG_EXPIRED);
}

static void test_hold_is_renewed_moved_and_expires(void **state)
{
    struct fixture *f = *state;

    OK(f, QUERY_HOLD_SET, "name=h&version=3&ttl=10");
    SET(f, "'retention_seconds' = '0'");
    run_for(f, 9000);
    OK(f, QUERY_HOLD_SET, "name=h");
    assert_has(f, "'version':3,'ttl':10,'expires_in':10");
    run_for(f, 9000);
    assert_string_equal(issued(f), "3+");
    OK(f, QUERY_HOLD_SET, "name=h&version=6");
    run_for(f, 9000);
    assert_string_equal(issued(f), "6+");
    run_for(f, 2000);
    assert_string_equal(issued(f), "10+");
    OK(f, QUERY_TIMELINE, "action=clean");
    assert_has(f, "hold expired");
}

static void test_open_and_unconfirmed_transactions(void **state)
{
    struct fixture *f = *state;

    txn_id open = start_load(f, LOAD_FINISH_PRECOMMIT);
    load(f, 2);
    txn_id unconfirmed = start_load(f, LOAD_FINISH_COMMIT);
    publish(f, unconfirmed, 3);
    OK(f, QUERY_CLEAN, "keep=1");
    assert_has(f, "{'reason':'replica','first_version':12,");
    assert_string_equal(issued(f), "12+");
    OK(f, QUERY_CLEAN, "keep=1&wait_ms=1000");
    publish(f, unconfirmed, 7);
    run_for(f, 1000);
    assert_string_equal(issued(f), "13+");
    assert_int_equal(apply(f, &(struct command){.type = COMMAND_TXN_COMMIT, .finish.txn = open}),
                     0);
}

/* ---- Readers ---- */

static void test_record_waits_for_every_live_participant(void **state)
{
    struct fixture *f = *state;

    run_for(f, 1000);
    f->nodes[1].deaf = true;
    OK(f, QUERY_CLEAN, "keep=1");
    assert_has(f, "{'state':'REQUESTED'");
    assert_string_equal(issued(f), "0+");
    f->nodes[1].silent = true;
    fail_over(f);
    run_for(f, LEASE_MS);
    assert_string_equal(issued(f), "0+");
    run_for(f, 1000);
    assert_string_equal(issued(f), "10+");
    assert_int_equal(f->table->retention.action_count, 0);
}

static void test_pins_are_kept_until_released(void **state)
{
    struct fixture *f = *state;

    pin(f, 1, 8, false);
    pin(f, 1, 3, false);
    pin(f, 2, 6, true);
    OK(f, QUERY_CLEAN, "keep=1");
    assert_string_equal(issued(f), "3 6+");
    assert_int_equal(read_at(f, READ_VERSION, 3), TG_EXPIRED);
    f->nodes[1].silent = true;
    run_for(f, LEASE_MS + 1000);
    assert_string_equal(issued(f), "3 8 10+");
    f->nodes[0].pin_count = 0;
    f->nodes[1].silent = false; /* its pin is too late for most versions */
    run_for(f, 1000);
    assert_string_equal(issued(f), "8 10+");
    assert_int_equal(run_for(f, 1000), 0);
}

static void test_dropped_savepoint_waits_for_its_readers(void **state)
{
    struct fixture *f = *state;

    OK(f, QUERY_SAVEPOINT_CREATE, "name=s&version=4");
    OK(f, QUERY_CLEAN, "keep=1");
    OK(f, QUERY_SAVEPOINT_DROP, "name=s");
    assert_int_equal(read_at(f, READ_VERSION, 4), TG_EXPIRED);
    run_for(f, TICK_MS);
    pin(f, 3, 4, false); /* it started while that heartbeat was in flight */
    run_for(f, 1000);
    assert_string_equal(issued(f), "4 10+");
    f->nodes[2].pin_count = 0;
    run_for(f, 1000);
    assert_string_equal(issued(f), "10+");
}

static void test_too_many_pins_lower_the_horizon(void **state)
{
    struct fixture *f = *state;

    const version_t pins = RETENTION_KEPT_MAX + 9;
    load(f, RETENTION_KEPT_MAX + 10);
    for (version_t i = 0; i < pins; i++)
        pin(f, 1, 2 + i * 7 % pins, false);
    OK(f, QUERY_CLEAN, "keep=1&wait_ms=0");
    run_for(f, 1000);
    for (version_t v = 0; v < pins + 2; v++)
        assert_int_equal(retention_keeps(&f->table->retention.issued, v), v >= 2);
}

/* ---- Requested actions ---- */

static void test_dry_run_predicts_the_clean(void **state)
{
    struct fixture *f = *state;

    static const char kept[] =
        "[{'reason':'policy','name':'keep','first_version':9,'last_version':10,'bytes':600},"
        "{'reason':'hold','name':'h','first_version':7,'last_version':10,'bytes':1800},"
        "{'reason':'savepoint','name':'s','first_version':2,'last_version':2,'bytes':600},"
        "{'reason':'reader','node':3,'first_version':4,'last_version':4,'bytes':600}]";
    OK(f, QUERY_SAVEPOINT_CREATE, "name=s&version=2");
    OK(f, QUERY_HOLD_SET, "name=h&version=7");
    run_for(f, 1000);
    pin(f, 3, 4, false);
    OK(f, QUERY_CLEAN, "keep=2&dry_run=true");
    assert_has(f, kept);
    assert_has(
        f, "'expiring_versions':5,'latest_bytes':600,'live_bytes':3600,'reclaimable_bytes':3000");
    assert_int_equal(read_at(f, READ_EARLIEST, 0), 0);
    OK(f, QUERY_CLEAN, "keep=2");
    assert_has(f, kept);
    assert_has(f, "'bytes_freed':3000");
    assert_has(f, "'live_bytes':3600,'reclaimable_bytes':0");
}

static void test_action_survives_failover_and_retries(void **state)
{
    struct fixture *f = *state;

    f->nodes[2].deaf = true;
    f->key = 7;
    OK(f, QUERY_COMPACT, "wait_ms=0");
    assert_has(f, "{'state':'REQUESTED'");
    OK(f, QUERY_COMPACT, "");
    assert_has(f, "{'state':'INFLIGHT'");
    assert_int_equal(f->table->retention.action_count, 1);
    fail_over(f);
    f->nodes[2].deaf = false;
    OK(f, QUERY_COMPACT, "");
    assert_has(f, "{'state':'COMPLETED'");
}

static void test_lists_are_bounded(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i <= SAVEPOINTS_MAX || i <= HOLDS_MAX; i++) {
        char text[32];

        snprintf(text, sizeof text, "name=n%u", i);
        assert_int_equal(query(f, QUERY_SAVEPOINT_CREATE, text),
                         i < SAVEPOINTS_MAX ? 0 : TG_REFUSED);
        assert_int_equal(query(f, QUERY_HOLD_SET, text), i < HOLDS_MAX ? 0 : TG_REFUSED);
        assert_int_equal(query(f, QUERY_COMPACT, "wait_ms=0"),
                         i < ACTIONS_PER_KIND_MAX ? 0 : TG_LIMIT);
    }
    OK(f, QUERY_HOLD_SET, "name=n0");
    OK(f, QUERY_CLEAN, "wait_ms=0");
    fail_over(f);
    OK(f, QUERY_STATEMENT, "DROP TABLE t");
}

static void restore(struct fixture *f, const char *parameters)
{
    txn_id txn = f->state->next_txn;

    OK(f, QUERY_RESTORE, parameters);
    assert_has(f, "'state':'INFLIGHT'");
    publish(f, txn, 7);
}

static void test_restore_keeps_its_parent_until_it_expires(void **state)
{
    struct fixture *f = *state;
    const struct command planned_before = {
        .type = COMMAND_CLEAN_END,
        .clean_end = {.table = f->table->id, .record = {.seq = 2, .horizon = 8}}};

    OK(f, QUERY_SAVEPOINT_CREATE, "name=s&version=2");
    OK(f, QUERY_CLEAN, "keep=3");
    assert_int_equal(query(f, QUERY_RESTORE, "version=7"), TG_EXPIRED);
    restore(f, "savepoint=s");
    OK(f, QUERY_SAVEPOINT_DROP, "name=s");
    assert_int_equal(apply(f, &planned_before), TG_STALE);
    OK(f, QUERY_CLEAN, "keep=2");
    assert_has(f, "'reason':'restore','first_version':2");
    assert_string_equal(issued(f), "2 10+");
    assert_int_equal(f->nodes[0].required_version, 0);
    assert_int_equal(query(f, QUERY_RESTORE, "version=2"), TG_EXPIRED);
    OK(f, QUERY_CLEAN, "keep=1");
    assert_string_equal(issued(f), "11+");
    assert_int_equal(f->nodes[0].required_version, 11);
    assert_int_equal(f->table->retention.restore_count, 0);
    /* A survivor without the restore would revive the rows that it undid. */
    assert_int_equal(tablet_last_truncation(f->table->tablets[0]), 11);
}

static void test_retried_restore_is_applied_once(void **state)
{
    struct fixture *f = *state;

    f->key = 77;
    restore(f, "version=4&if_version=10");
    load(f, 1);
    OK(f, QUERY_RESTORE, "version=4&if_version=10");
    assert_has(f, "'version':11,'restored_version':4");
    f->key++;
    assert_int_equal(query(f, QUERY_RESTORE, "version=4&if_version=10"), TG_CONFLICT);
    assert_has(f, "current version is 12");
    assert_int_equal(f->table->committed, 12);
}

static void test_clustering_waits_for_older_reads(void **state)
{
    struct fixture *f = *state;

    pin(f, 2, 10, false);
    OK(f, QUERY_CLUSTERING, "wait_ms=2000");
    fail_over(f);
    run_for(f, 2000);
    assert_int_equal(f->table->partitions.list[0].clustering.mark, 4);
    assert_int_equal(f->nodes[0].reports[0].clustered, 0);
    f->nodes[1].pin_count = 0;
    pin(f, 2, 10, false); /* has the first mark, but not the second */
    run_for(f, 2000);
    assert_int_equal(f->nodes[0].reports[0].clustered, 4);
    f->nodes[1].pin_count = 0;
    run_for(f, 2000);
    assert_int_equal(f->nodes[0].reports[0].clustered, 10);
    assert_int_not_equal(f->nodes[0].reports[0].compact_action, 0);
    assert_int_equal(f->table->retention.action_count, 0);
}

static void test_many_bulk_versions_are_clustered_by_default(void **state)
{
    struct fixture *f = *state;
    struct replica_report *report = &f->nodes[2].reports[1];

    report->bulk_versions = CLUSTERING_AUTO_BULK_VERSIONS - 1;
    assert_int_equal(run_for(f, 5000), 0);
    report->bulk_versions++;
    run_for(f, 5000);
    assert_true(report->clustered == 10 && report->compact_action == 0);
    SET(f, "'clustering_loads' = 'off'");
    load(f, 2);
    run_for(f, 5000);
    assert_int_equal(report->clustered, 10);
    report->clustered = 12; /* from entries that the log has lost */
    run_for(f, 5000);
    assert_int_equal(f->table->partitions.list[0].clustering.issued, 12);
}

/* Replicas compact what they know to be published, which must include what the client has loaded. */
static void test_action_waits_for_visible_versions(void **state)
{
    struct fixture *f = *state;
    struct msg_heartbeat message = {.tablets = &f->table->tablets[0]->id, .tablet_count = 1};
    struct msg_heartbeat_reply reply;

    coordinator_scene_commit_visibly(&f->scene);
    txn_id before = start_load(f, LOAD_FINISH_COMMIT);
    assert_int_equal(health_build_response(f->state, &message, false, 0, &reply), 0);
    assert_int_equal(reply.visible[0].version, f->table->visible - 1);
    msg_heartbeat_reply_close(&reply);
    assert_int_equal(apply(f, &(struct command){.type = COMMAND_ACTION_REQUEST,
                                                .action_request = {.table = f->table->id,
                                                                   .kind = ACTION_COMPACT}}),
                     0);
    start_load(f, LOAD_FINISH_COMMIT);
    run_for(f, 1000);
    assert_int_equal(f->table->retention.action_count, 1);
    assert_false(f->table->retention.actions[0].started);
    publish(f, before, 7);
    run_for(f, 1000);
    assert_int_equal(f->table->retention.action_count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_action_waits_for_visible_versions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_properties, setup, teardown),
        cmocka_unit_test_setup_teardown(test_pass_over_many_tablets_takes_several_rounds, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_trim_mark, setup, teardown),
        cmocka_unit_test(test_trim_marks_visit_each_table_once),
        cmocka_unit_test_setup_teardown(test_invalid_requests, setup, teardown),
        cmocka_unit_test_setup_teardown(test_either_property_keeps_a_version, setup, teardown),
        cmocka_unit_test_setup_teardown(test_age_is_elapsed_time_since_superseded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_changes_ahead_in_the_log_count, setup, teardown),
        cmocka_unit_test_setup_teardown(test_expired_version_never_returns, setup, teardown),
        cmocka_unit_test_setup_teardown(test_savepoint_outlives_the_time_index, setup, teardown),
        cmocka_unit_test_setup_teardown(test_hold_is_renewed_moved_and_expires, setup, teardown),
        cmocka_unit_test_setup_teardown(test_open_and_unconfirmed_transactions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_record_waits_for_every_live_participant, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_pins_are_kept_until_released, setup, teardown),
        cmocka_unit_test_setup_teardown(test_dropped_savepoint_waits_for_its_readers, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_too_many_pins_lower_the_horizon, setup, teardown),
        cmocka_unit_test_setup_teardown(test_dry_run_predicts_the_clean, setup, teardown),
        cmocka_unit_test_setup_teardown(test_action_survives_failover_and_retries, setup, teardown),
        cmocka_unit_test_setup_teardown(test_clustering_waits_for_older_reads, setup, teardown),
        cmocka_unit_test_setup_teardown(test_many_bulk_versions_are_clustered_by_default, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_lists_are_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_restore_keeps_its_parent_until_it_expires, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_retried_restore_is_applied_once, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
