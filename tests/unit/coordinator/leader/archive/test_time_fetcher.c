/* SPDX-License-Identifier: Apache-2.0 */
/* Requests for times that have left the state, on a fake consensus and an archive in memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "coordinator/leader/archive/expiry_daemon.h"
#include "coordinator/leader/archive/timeline_daemon.h"
#include "coordinator/machine/state/archive_table.h"
#include "coordinator/serve/rpc/dispatch.h"
#include "tests/lib/coordinator_scene.h"
#include "tests/lib/memory_archive.h"

enum {
    ARCHIVED = 2 * TIME_SEGMENT_TIMES,
    VERSIONS = ARCHIVED + TIME_SEGMENT_TIMES + 9,
    PENDING = 1
};

static struct buf snapshot;
static uint64_t times[VERSIONS + 1];
static struct {
    struct coordinator_scene scene;
    struct state *state;
    const struct table *table;
    struct memory_archive archive;
    int archive_err; /* PENDING if it hangs */
    struct memory_budget memory;
    struct health health;
    struct dispatch dispatch;
    int err;
    struct tg_errmsg msg;
    struct buf reply;
    struct msg_read_point_reply point;
} f;

static void on_done(void *data, int err, const struct tg_errmsg *msg, struct slice header)
{
    (void)data;
    f.err = err;
    f.msg = *msg;
    buf_clear(&f.reply);
    buf_append(&f.reply, header.data, header.len);
}

static void settle(void)
{
    while (fake_consensus_run(f.scene.fake) > 0 ||
           (f.archive_err != PENDING && memory_archive_run(&f.archive, f.archive_err)))
        continue;
}

static void advance(uint64_t ms)
{
    fake_clock_advance_ms(&f.scene.clock, ms);
    time_fetcher_tick(&f.dispatch.times, clock_monotonic_ms(f.dispatch.clock));
}

static int call(uint16_t type, const void *message)
{
    struct buf header = BUF_INIT;

    record_encode(message_find(type)->request, message, &header);
    f.err = PENDING;
    dispatch_call(&f.dispatch, type, buf_slice(&header), on_done, NULL);
    buf_close(&header);
    settle();
    if (f.err == PENDING)
        advance(1000);
    msg_read_point_reply_close(&f.point);
    if (f.err == 0 && type == MSG_READ_POINT)
        assert_int_equal(msg_read_point_reply_decode(buf_slice(&f.reply), &f.point), 0);
    return f.err;
}

/* Returns the version or the error. */
static int read_at(enum read_at at, uint64_t value)
{
    const struct msg_read_point message = {
        .db = "d", .table = "t", .bound = {.at = at, .value = value}, .wants_lease = true};

    return call(MSG_READ_POINT, &message) != 0 ? f.err : (int)f.point.version;
}

static int read_after(uint16_t type, uint64_t us)
{
    return call(type, &(struct msg_read_point){.db = "d",
                                               .table = "t",
                                               .with_changes = true,
                                               .after = {.at = READ_TIME, .value = us}});
}

static int query(enum query_kind kind, const char *parameters, uint64_t number)
{
    struct msg_query message = {.kind = kind, .user = "root", .db = "d", .table = "t"};

    if (kind == QUERY_SCHEMA)
        snprintf(message.table, sizeof message.table, "t@%s=%lu", parameters, number);
    else
        buf_printf(&message.text, "%s=%lu", parameters, number);
    call(MSG_QUERY, &message);
    msg_query_close(&message);
    return f.err;
}

static void run_daemon(const struct daemon_type *type)
{
    for (int i = 0; i < 3; i++) {
        struct daemon *daemon = daemon_open(type, &f.scene.context);

        daemon_run(daemon);
        settle();
        daemon_close(daemon);
    }
}

static void expire_before(version_t horizon)
{
    const struct command command = {.type = COMMAND_ACTION_REQUEST,
                                    .action_request = {.table = f.table->id,
                                                       .kind = ACTION_CLEAN,
                                                       .keep = f.table->visible - horizon + 1}};

    assert_int_equal(fake_consensus_do(f.scene.fake, &command).err, 0);
    assert_int_equal(f.table->retention.horizon, horizon);
}

static int build_history(void **unused)
{
    struct state_builder b;
    char label[16];

    (void)unused;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 1);
    state_builder_db(&b, "d");
    state_builder_table(
        &b, &(struct state_builder_table){.db = "d", .table = "t", .buckets = 1, .replication = 1});
    for (unsigned v = 1; v <= VERSIONS; v++) {
        snprintf(label, sizeof label, "l%u", v);
        b.now_us += v * v % 977;
        state_builder_evict(&b, state_builder_load(&b, "d", "t", label));
        const struct table *table = state_builder_find(&b, "d", "t");
        times[v] = table_version_time(table, v);
        if (v == 100) /* its instant has a version too */
            state_builder_apply(&b,
                                &(struct command){.type = COMMAND_SAVEPOINT_CREATE,
                                                  .keep = {.table = table->id, .name = "early"}});
    }
    state_encode(&b.state, &snapshot);
    state_builder_close(&b);
    return 0;
}

static void restore(const struct buf *bytes)
{
    state_close(f.state);
    state_init(f.state);
    assert_int_equal(state_decode(f.state, buf_slice(bytes), NULL), 0);
    f.table = coordinator_scene_table(&f.scene, "t");
}

static int setup(void **unused)
{
    (void)unused;
    memset(&f, 0, sizeof f);
    coordinator_scene_open(&f.scene);
    f.state = fake_consensus_state(f.scene.fake);
    restore(&snapshot);
    memory_archive_init(&f.archive);
    f.memory.limit = 1 << 20;
    f.scene.context.archive = &f.archive.store;
    f.scene.context.health = &f.health;
    f.scene.context.options.timeline_sealed_bytes = 1;
    f.dispatch = (struct dispatch){.consensus = f.scene.consensus,
                                   .health = &f.health,
                                   .clock = &f.scene.clock.clock,
                                   .archive = &f.archive.store,
                                   .times = {.context = &f.scene.context, .memory = &f.memory}};
    f.scene.context.options.state_memory_max = 1 << 20;
    run_daemon(&timeline_daemon);
    assert_int_equal(f.table->times_archived, 0);
    f.scene.context.options.state_memory_max = 64 << 10;
    run_daemon(&timeline_daemon);
    state_encode(f.state, &f.reply);
    restore(&f.reply);
    assert_int_equal(f.table->times.evicted * TIME_SEGMENT_TIMES, ARCHIVED);
    return 0;
}

static int teardown(void **unused)
{
    (void)unused;
    state_builder_check(f.state);
    time_fetcher_tick(&f.dispatch.times, UINT64_MAX);
    assert_int_equal(f.memory.used, 0);
    memory_archive_close(&f.archive);
    coordinator_scene_close(&f.scene);
    msg_read_point_reply_close(&f.point);
    buf_close(&f.reply);
    return 0;
}

static void check_times_from(version_t first)
{
    for (version_t v = first; v < VERSIONS; v++) {
        assert_int_equal(read_at(READ_TIME, times[v]), v);
        assert_int_equal(read_at(READ_TIME, times[v + 1] - 1), v);
        assert_int_equal(f.point.time_us, times[v]);
        assert_true(f.point.lease.id == 0 || f.point.last_us == times[v + 1] - 1);
    }
}

static void test_every_time_is_exact(void **unused)
{
    (void)unused;
    check_times_from(ARCHIVED + 1);
    assert_int_equal(f.archive.reads, 0);
    f.memory.limit = 16000;
    check_times_from(1);
    assert_in_range(f.archive.reads, 2, 20);
    assert_in_range(f.memory.used, 1, 4000);
    advance(60000);
    advance(60000);
    assert_int_equal(f.memory.used, 0);
    assert_int_equal(read_at(READ_VERSION, 7), 7);
    assert_int_equal(f.point.time_us, times[7]);
}

static void test_feeds(void **unused)
{
    struct msg_read_database_reply reply;
    uint64_t us = times[5];

    (void)unused;
    for (version_t v = 5; v < VERSIONS; msg_read_database_reply_close(&reply)) {
        assert_int_equal(read_after(MSG_READ_DATABASE, us), 0);
        assert_int_equal(msg_read_database_reply_decode(buf_slice(&f.reply), &reply), 0);
        for (uint32_t i = 0; i < reply.tables[0].point.version_count; i++)
            assert_int_equal(reply.tables[0].point.versions[i].time_us, times[++v]);
        us = reply.until_us;
    }
    advance(60000);
    advance(60000);
    for (version_t v = 5; v < VERSIONS;) {
        assert_int_equal(read_after(MSG_READ_POINT, times[v]), 0);
        assert_in_range(f.point.version_count, 1, 2 * TIME_SEGMENT_TIMES);
        for (uint32_t i = 0; i < f.point.version_count; i++)
            assert_int_equal(f.point.versions[i].time_us, times[++v]);
        assert_int_equal(f.point.more, v < VERSIONS);
    }
}

static void test_without_the_archive(void **unused)
{
    static const int cases[][2] = {
        {TG_UNREACHABLE, TG_QUORUM}, {0, TG_EXPIRED}, {PENDING, TG_BUSY}};

    (void)unused;
    expire_before(3);
    memory_archive_close(&f.archive);
    memory_archive_init(&f.archive);
    for (int i = 0; i < 3; i++) {
        f.archive_err = cases[i][0];
        assert_int_equal(read_at(READ_TIME, times[7]), cases[i][1]);
        assert_non_null(strstr(f.msg.text, "archive"));
        assert_int_equal(read_after(MSG_READ_POINT, times[7]), cases[i][1]);
        assert_int_equal(query(QUERY_RESTORE, "as_of", times[7]), cases[i][1]);
        assert_int_equal(query(QUERY_SCHEMA, "as_of", times[7]), cases[i][1]);
        assert_int_equal(read_at(READ_VERSION, 7), 7);
        assert_int_equal(f.point.time_us + f.point.lease.id, 0);
        assert_int_equal(read_at(READ_TIME, times[100]), 100);
        assert_int_equal(read_after(MSG_READ_DATABASE, times[ARCHIVED + 1]), 0);
    }
    fake_consensus_set_leader(f.scene.fake, false);
    assert_int_equal(read_at(READ_TIME, times[7]), TG_NOT_LEADER);
    assert_int_equal(read_at(READ_VERSION, 7), 7);
}

static void test_operations(void **unused)
{
    (void)unused;
    assert_int_equal(query(QUERY_SAVEPOINT_CREATE, "name=late&version", 500), 0);
    assert_int_equal(query(QUERY_TIMELINE, "version", 600), 0);
    assert_non_null(memmem(f.reply.data, f.reply.len, "\"l600\"", 6));
    expire_before(1499);
    for (version_t v = 100; v <= 500; v += 400) {
        assert_int_equal(read_at(READ_TIME, times[v]), v);
        assert_int_equal(read_at(READ_TIME, times[v + 1] - 1), v);
    }
    assert_int_equal(query(QUERY_RESTORE, "as_of", times[1501] - 1), 0);
    assert_int_equal(f.table->retention.restores[0].parent, 1500);
    assert_int_equal(query(QUERY_RESTORE, "as_of", times[1498]), TG_EXPIRED);
    assert_int_equal(query(QUERY_SCHEMA, "as_of", times[1499]), 0);
    assert_int_equal(read_at(READ_TIME, times[500] - 1), TG_EXPIRED);
    assert_int_equal(read_at(READ_TIME, times[501]), TG_EXPIRED);
}

static void test_expiry_keeps_retained_times(void **unused)
{
    (void)unused;
    expire_before(1500);
    f.scene.context.options.archive_keep_ms = 1;
    advance(2 * f.state->limits.label_keep_ms);
    f.state->timeline.expired_us = f.state->timestamp_us;
    run_daemon(&expiry_daemon);
    assert_true(f.archive.deleted_rows > 0);
    assert_int_equal(read_after(MSG_READ_DATABASE, times[1500] - 1), TG_EXPIRED);
    assert_int_equal(read_after(MSG_READ_DATABASE, times[1500]), 0);
    assert_int_equal(read_at(READ_TIME, times[1500] - 1), TG_EXPIRED);
    check_times_from(1500);
}

/* Whether a new leader evicts times from a state that is so many percent full. */
static bool evicts_times(unsigned percent)
{
    f.scene.context.options.state_memory_max = 1 << 30;
    run_daemon(&timeline_daemon); /* pages leave the state */
    f.scene.context.options.state_memory_max = state_bytes(f.state) * 100 / percent;
    run_daemon(&timeline_daemon);
    return f.table->times_archived > 0;
}

static void do_ok(struct command command)
{
    assert_int_equal(fake_consensus_do(f.scene.fake, &command).err, 0);
}

/* Leaves the state with the only copy of the time of version 1500. */
static struct tablet *lose_archive(void)
{
    restore(&snapshot);
    memory_archive_close(&f.archive);
    memory_archive_init(&f.archive);
    timeline_evict(&f.state->timeline, 10);
    label_filter_set_lost(&f.state->txns.evicted_labels);
    f.state->txns.evicted_labels.lost_us = times[1500];
    do_ok((struct command){.type = COMMAND_ARCHIVE_CREATE,
                           .archive_create = {.count = 1, .nodes = {1}}});
    struct tablet *tablet = archive_table(f.state)->tablets[0];
    tablet->loss_generation = 1;
    expire_before(1500);
    return tablet;
}

static void test_times_that_the_archive_may_lack_stay(void **unused)
{
    struct tablet *tablet = lose_archive();

    (void)unused;
    assert_false(evicts_times(85));
    do_ok((struct command){.type = COMMAND_TIMELINE_EVICT,
                           .timeline_evict.times_kept = TIME_SEGMENT_TIMES});
    assert_int_equal(f.table->times_archived, 0); /* it was proposed before the loss */

    expire_before(1501);
    tablet->replicas[0].lagging = true;
    assert_false(evicts_times(85));
    tablet->replicas[0].lagging = false;
    assert_true(evicts_times(85));
    check_times_from(1501);
}

static void test_lost_times_do_not_fill_the_state(void **unused)
{
    (void)unused;
    lose_archive();
    assert_false(evicts_times(85));
    assert_true(evicts_times(95));
    assert_true(f.table->times_archived > 1500);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_every_time_is_exact),
        TEST(test_feeds),
        TEST(test_without_the_archive),
        TEST(test_operations),
        TEST(test_expiry_keeps_retained_times),
        TEST(test_times_that_the_archive_may_lack_stay),
        TEST(test_lost_times_do_not_fill_the_state),
    };

    return cmocka_run_group_tests(tests, build_history, NULL);
}
