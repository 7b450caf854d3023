/* SPDX-License-Identifier: Apache-2.0 */
/* _timeline and the timeline daemon, on a fake consensus and an archive in memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/leader/archive/timeline_daemon.h"
#include "coordinator/machine/apply/instants.h"
#include "coordinator/serve/ops/op.h"
#include "tests/lib/coordinator_scene.h"
#include "tests/lib/memory_archive.h"

enum { TXNS = 900 /* every third goes to table u */, SUMMARY_MS = 600000 };

static struct {
    struct coordinator_scene scene;
    struct state *state;
    table_id table;
    struct memory_archive archive;
    struct health health;
    struct table_work work;
    struct daemon *daemon;
    int err;             /* of the last query; 1 until it completes */
    struct buf response; /* its JSON or error message */
} f;

static int setup(void **unused)
{
    struct state_builder b;
    char label[16];

    (void)unused;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    for (int i = 0; i < 2; i++)
        state_builder_table(
            &b, &(struct state_builder_table){
                    .db = "d", .table = i == 0 ? "t" : "u", .buckets = 2, .replication = 3});
    for (int i = 0; i < TXNS; i++) {
        const char *table = i % 3 == 2 ? "u" : "t";

        snprintf(label, sizeof label, "l%d", i);
        if (i % 10 != 0) {
            state_builder_load(&b, "d", table, label);
            continue;
        }
        assert_int_equal(state_builder_begin(&b, 1, "d", table, label, true), 0);
        if (i % 100 != 0) /* the others stay open */
            assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, b.last.txn), 0);
    }
    state_builder_verify(&b);
    coordinator_scene_open_with(&f.scene, &b);
    f.state = fake_consensus_state(f.scene.fake);
    f.table = coordinator_scene_table(&f.scene, "t")->id;
    f.work = (struct table_work){.table = f.table};
    f.health.reports.work = &f.work;
    memory_archive_init(&f.archive);
    f.scene.context.archive = &f.archive.store;
    f.scene.context.health = &f.health;
    f.scene.context.options.timeline_sealed_bytes = 1;
    f.scene.context.options.timeline_summary_ms = SUMMARY_MS;
    f.daemon = daemon_open(&timeline_daemon, &f.scene.context);
    return 0;
}

static int teardown(void **unused)
{
    (void)unused;
    daemon_close(f.daemon);
    memory_archive_close(&f.archive);
    coordinator_scene_close(&f.scene);
    buf_close(&f.response);
    return 0;
}

static void on_done(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    struct msg_query_reply reply = {0};

    (void)data;
    f.err = err;
    if (err == 0)
        assert_int_equal(msg_query_reply_decode(header, &reply), 0);
    buf_clear(&f.response);
    buf_append_str(&f.response, err == 0 ? buf_cstr(&reply.data) : error->text);
    msg_query_reply_close(&reply);
}

static void start_query(const char *table, const char *parameters)
{
    struct op_context context = {
        .consensus = f.scene.consensus, .clock = &f.scene.clock.clock, .archive = &f.archive.store};
    struct msg_query message = {.kind = QUERY_TIMELINE, .user = "root", .db = "d"};

    snprintf(message.table, sizeof message.table, "%s", table);
    buf_append_str(&message.text, parameters);
    f.err = 1;
    op_run(&context, &message, on_done, NULL);
    msg_query_close(&message);
    fake_consensus_run(f.scene.fake);
}

static const char *query(const char *table, const char *parameters)
{
    start_query(table, parameters);
    memory_archive_run(&f.archive, 0);
    assert_int_equal(f.err, 0);
    return buf_cstr(&f.response);
}

static unsigned count_instants(const char *json)
{
    unsigned count = 0;

    for (; *json != '\0'; json++)
        count += *json == '{' && strncmp(json, "{\"txn\"", 6) == 0;
    return count;
}

/* Follows the cursors, and concatenates the instants of all responses. */
static void list(const char *table, const char *filter, unsigned limit, struct buf *all)
{
    char parameters[256], cursor[32] = "";

    buf_clear(all);
    for (;;) {
        snprintf(parameters, sizeof parameters, "limit=%u%s%s%s", limit, filter,
                 cursor[0] != '\0' ? "&cursor=" : "", cursor);
        const char *first = strchr(query(table, parameters), '[') + 1;
        const char *end = strrchr(first, ']');
        buf_printf(all, "%.*s,", (int)(end - first), first);
        if (sscanf(end, "],\"left_off\":true,\"next_cursor\":\"%31[^\"]", cursor) != 1)
            return;
    }
}

/* Returns the number of commands that the daemon proposed. */
static unsigned run_daemon(int archive_err)
{
    daemon_run(f.daemon);
    memory_archive_run(&f.archive, archive_err);
    return fake_consensus_run(f.scene.fake);
}

static void test_archiving_changes_no_result(void **unused)
{
    const struct table *t = coordinator_scene_table(&f.scene, "t");
    char range[128];
    struct {
        const char *table, *filter;
        unsigned count;
        struct buf before;
    } cases[] = {{"", "", TXNS, BUF_INIT},
                 {"t", "", TXNS / 3 * 2, BUF_INIT},
                 {"u", "&state=INFLIGHT", TXNS / 300, BUF_INIT},
                 {"", "&action=rollback", TXNS / 10 - TXNS / 100, BUF_INIT},
                 {"t", "&label=l1", 1, BUF_INIT},
                 {"t", range, 201, BUF_INIT}};
    struct buf paged = BUF_INIT;

    (void)unused;
    snprintf(range, sizeof range, "&action=deltacommit&state=COMPLETED&from=%lu&to=%lu",
             (unsigned long)table_version_time(t, 100), (unsigned long)table_version_time(t, 300));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        list(cases[i].table, cases[i].filter, 10000, &cases[i].before);
        assert_int_equal(count_instants(buf_cstr(&cases[i].before)), cases[i].count);
    }
    assert_int_equal(f.archive.reads, 0);
    assert_int_equal(run_daemon(0), 1);
    assert_null(f.state->timeline.sealed);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        for (unsigned limit = 1; limit <= 10000; limit *= 100) {
            list(cases[i].table, cases[i].filter, limit, &paged);
            assert_string_equal(buf_cstr(&paged), buf_cstr(&cases[i].before));
        }
        buf_close(&cases[i].before);
    }
    buf_close(&paged);
}

static void test_pages_stay_until_they_are_archived(void **unused)
{
    char label[16];

    (void)unused;
    assert_int_equal(run_daemon(TG_TIMEOUT), 0);
    assert_int_equal(run_daemon(0), 0); /* too early for a retry */

    /* The put succeeds, but leadership is lost before the eviction. */
    fake_clock_advance_ms(&f.scene.clock, TIMELINE_RETRY_MS);
    daemon_run(f.daemon);
    assert_true(memory_archive_run(&f.archive, 0));
    fake_consensus_lose(f.scene.fake, false);
    fake_consensus_set_leader(f.scene.fake, true);
    fake_consensus_run(f.scene.fake);

    /* More pages are sealed while the next put is in flight. */
    fake_clock_advance_ms(&f.scene.clock, TIMELINE_RETRY_MS);
    daemon_run(f.daemon);
    for (unsigned i = 0; i < 200; i++) {
        struct command command = {.type = COMMAND_TXN_ABORT};

        snprintf(label, sizeof label, "late%u", i);
        command.finish.txn =
            coordinator_scene_load(&f.scene, 100000 + i, label, LOAD_FINISH_PRECOMMIT);
        assert_int_equal(fake_consensus_do(f.scene.fake, &command).err, 0);
    }
    assert_int_equal(run_daemon(0), 1);
    assert_non_null(f.state->timeline.sealed);
    assert_int_equal(count_instants(query("", "limit=10000")), TXNS + 200);
    daemon_run(f.daemon); /* closed with a put in flight */
}

static void test_missing_pages_are_an_error(void **unused)
{
    (void)unused;
    timeline_evict(&f.state->timeline, 3); /* the oldest pages never reach the archive */
    run_daemon(0);
    start_query("t", "limit=10000");
    memory_archive_run(&f.archive, 0);
    assert_int_equal(f.err, TG_CORRUPT);

    start_query("t", "limit=200");
    memory_archive_run(&f.archive, TG_TIMEOUT);
    assert_int_equal(f.err, TG_QUORUM);
    assert_int_equal(count_instants(query("t", "limit=200")), 200);
}

static void test_gap_between_pages_is_an_error(void **unused)
{
    struct timeline *timeline = &f.state->timeline;
    const struct timeline_page *open = &timeline_log(timeline, timeline_of_table(f.table))->open;

    (void)unused;
    ((struct timeline_page *)timeline_older_page(timeline, open))->timeline = timeline_of_db(99);
    run_daemon(0);
    start_query("t", "limit=10000");
    memory_archive_run(&f.archive, 0);
    assert_int_equal(f.err, TG_CORRUPT);
}

/* A table's pages may refer to the database's only where the same put has those. */
static void test_pages_of_several_puts(void **unused)
{
    struct buf before = BUF_INIT, after = BUF_INIT;
    char label[16];

    (void)unused;
    run_daemon(0);
    for (unsigned i = 1; i <= 600; i++) {
        struct command command = {.type = COMMAND_TXN_ABORT};

        snprintf(label, sizeof label, "late%u", i);
        command.finish.txn =
            coordinator_scene_load(&f.scene, 100000 + i, label, LOAD_FINISH_PRECOMMIT);
        assert_int_equal(fake_consensus_do(f.scene.fake, &command).err, 0);
        if (i % 300 != 0)
            continue;
        list("t", "", 10000, &before);
        assert_int_equal(run_daemon(0), 1);
        list("t", "", 70, &after);
        assert_string_equal(buf_cstr(&after), buf_cstr(&before));
    }
    assert_int_equal(count_instants(buf_cstr(&after)), TXNS / 3 * 2 + 600);
    buf_close(&before);
    buf_close(&after);
}

static void test_long_search_returns_a_cursor(void **unused)
{
    (void)unused;
    run_daemon(0);
    start_query("", "label=l1");
    fake_clock_advance_ms(&f.scene.clock, 60000);
    memory_archive_run(&f.archive, 0);
    const char *cursor = strstr(buf_cstr(&f.response), "[],\"left_off\":true,\"next_cursor\":\"");
    char parameters[64] = "label=l1&cursor=";
    assert_non_null(cursor);
    assert_int_equal(sscanf(strrchr(cursor, ':'), ":\"%31[^\"]", strchr(parameters, '\0')), 1);
    assert_int_equal(count_instants(query("", parameters)), 1);
}

static void test_background_work_is_summarized(void **unused)
{
    (void)unused;
    run_daemon(0);
    fake_clock_advance_ms(&f.scene.clock, 1000);
    for (int i = 0; i < 2; i++) {
        f.work.compaction = (struct instant_stats){.jobs = 3, .bytes_written = 50};
        assert_int_equal(run_daemon(0), 0);
        fake_clock_advance_ms(&f.scene.clock, SUMMARY_MS / 2);
    }
    assert_int_equal(run_daemon(0), 1);
    assert_non_null(strstr(query("t", "action=compaction"),
                           "\"automatic\":true,\"statistics\":{\"jobs\":6,\"bytes_written\":100,"));
    assert_int_equal(count_instants(query("", "action=archive")), 2);

    /* A summary may fill a page, whose archiving is summarized in turn. Then all is idle. */
    for (int i = 0; i < 10; i++) {
        fake_clock_advance_ms(&f.scene.clock, SUMMARY_MS);
        assert_true(run_daemon(0) == 0 || i < 2);
    }
}

static void test_requested_action(void **unused)
{
    struct instant *instant =
        instant_request(f.state, coordinator_scene_table(&f.scene, "t"), INSTANT_CLEAN, 7);
    uint64_t id = instant->requested_us;
    struct instant found;

    (void)unused;
    assert_non_null(strstr(query("t", "limit=1"),
                           "{\"txn\":null,\"action\":\"clean\",\"state\":\"REQUESTED\""));
    instant->state = INSTANT_INFLIGHT;
    assert_int_equal(count_instants(query("", "action=clean&state=INFLIGHT")), 1);
    assert_int_equal(count_instants(query("u", "action=clean")), 0);
    instant_complete(f.state, timeline_pending(&f.state->timeline, f.table, id));
    assert_true(timeline_find(&f.state->timeline, f.table, id, &found));
    assert_true(found.state == INSTANT_COMPLETED && found.completed_us > id);
    assert_int_equal(count_instants(query("t", "action=clean")), 1);
}

static void test_memory_is_bounded(void **unused)
{
    static const uint8_t instant[TIMELINE_PAGE_BYTES / 2];
    struct timeline many = {0};
    struct command drop = {.type = COMMAND_DROP_DB, .name = {.db = "d", .force = true}};

    (void)unused;
    for (table_id table = 1; many.bytes < UINT64_C(3) * TIMELINE_OPEN_BYTES_MAX; table++) {
        timeline_append(&many, timeline_of_table(table), 1, slice_of(instant, sizeof instant));
        assert_true(many.bytes - many.sealed_bytes <= TIMELINE_OPEN_BYTES_MAX);
    }
    timeline_close(&many);

    assert_int_equal(fake_consensus_do(f.scene.fake, &drop).err, 0);
    run_daemon(0);
    assert_null(f.state->timeline.logs);
    assert_int_equal(f.state->timeline.bytes, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_archiving_changes_no_result),
        TEST(test_pages_stay_until_they_are_archived),
        TEST(test_missing_pages_are_an_error),
        TEST(test_gap_between_pages_is_an_error),
        TEST(test_pages_of_several_puts),
        TEST(test_long_search_returns_a_cursor),
        TEST(test_background_work_is_summarized),
        TEST(test_requested_action),
        TEST(test_memory_is_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
