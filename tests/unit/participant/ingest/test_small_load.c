/* SPDX-License-Identifier: Apache-2.0 */
/* Small loads, which run on the loop and may use a load lease. */
#include "participant/ingest/small_load.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/thread_pool.h"
#include "participant/ingest/load.h"
#include "tests/lib/fake_clock.h"
#include "tests/lib/fake_load_world.h"
#include "tests/lib/load_fixture.h"
#include "tests/lib/test_dir.h"

static void prefetch_body(void *data)
{
    struct fixture *f = data;

    assert_false(f->accepted);
    f->accepted = true;
    if (f->later.run != NULL)
        loop_post(f->context.loop, &f->later);
    load_input_ready(f->load);
}

static bool peek_body(void *data, struct slice *body)
{
    const struct fixture *f = data;

    *body = slice_of(f->body, f->len);
    return f->read_err == 0;
}

static void allow_loop(struct fixture *f)
{
    f->has_length = true;
    f->prefetch = prefetch_body;
    f->peek = peek_body;
}

/* Checks that trying the loop changes nothing. Returns whether the loop wrote the rows. */
static bool compare_with_loop(struct fixture *f, const char *headers, const char *body)
{
    bool on_loop = false;

    for (unsigned expects = 0; expects < 2; expects++) {
        struct buf worker = BUF_INIT;
        struct buf tried = BUF_INIT;

        allow_loop(f);
        f->expects_continue = expects;
        f->peek = NULL;
        describe_load(f, headers, body, &worker);
        assert_false(f->result.on_loop);
        const unsigned messages = f->world.messages[1];
        f->peek = peek_body;
        describe_load(f, headers, body, &tried);
        if (strcmp(buf_cstr(&worker), buf_cstr(&tried)) != 0)
            fail_msg("%s:\n%s\nbut after the loop:\n%s", headers, buf_cstr(&worker),
                     buf_cstr(&tried));
        assert_int_equal(f->world.messages[1], messages);
        assert_true(!f->result.on_loop || f->at == 0); /* no worker has read the source */
        assert_true(expects == 0 || on_loop == f->result.on_loop);
        on_loop = f->result.on_loop;
        buf_close(&worker);
        buf_close(&tried);
    }
    return on_loop;
}

static void test_loop_writes_the_same_rows(void **state)
{
    static const struct parse_case cases[] = {
        {ANY_RATIO "column_separator: ,; format: csv_with_names; report_conversions: true",
         "k,v,n,id\n",
         "%u,truncated text,%u,\\N\n",
         {"\n", ",", "x", "\r", "\xff"}},
        {"column_separator: ,; strict_mode: true; enclose: \"",
         "",
         "%u,\"a\n\",%u,\\N\n",
         {",", "\""}},
        {ANY_RATIO "columns: k, n; hidden_columns: __DORIS_DELETE_SIGN__",
         "",
         "%u\t%u\n",
         {"\t1", "x"}},
        {ANY_RATIO "columns: k, n; partial_columns: true", "", "%u\t%u\n", {"x", "\t"}},
        {ANY_RATIO "format: json; read_json_by_line: true",
         "",
         "{\"k\":%u,\"n\":%u.5}\n",
         {"\n", "\"", "{"}},
        {ANY_RATIO "format: json; partial_columns: true",
         "",
         "{\"k\":%u,\"n\":%u}\n",
         {"\"v\":1,", "}"}},
    };
    struct random_seeded random;
    struct buf body = BUF_INIT;
    struct fixture f;
    (void)state;
    random_seeded_init(&random, 1);
    setup(&f, KEY_UNIQUE, 1, "k INT, v VARCHAR(8), n INT, id BIGINT NOT NULL AUTO_INCREMENT", 3);
    f.world.schema.merge_on_write = true;
    f.world.replicas = 3;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        for (unsigned round = 0; round < 8; round++) {
            make_body(&cases[i], &random.source, round, &body);
            f.read_err = round == 7 ? TG_CLOSED : 0;
            const bool on_loop = compare_with_loop(&f, cases[i].headers, buf_cstr(&body));

            if (on_loop != (f.result.status == LOAD_SUCCESS && f.result.filtered_rows == 0) ||
                (round == 0 && !on_loop))
                fail_msg("%s, round %u: %s %s", cases[i].headers, round, f.result.message,
                         f.result.first_error);
        }
    }
    buf_close(&body);
    teardown(&f);
}

/* An attempt changes the rules in the plan's schema. */
static void test_worker_repeats_with_the_rules_of_the_table(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_AGGREGATE, 1, "k INT, v INT", 1);
    f.world.schema.columns[1].rule = RULE_SUM;
    assert_true(compare_with_loop(&f, "negative: true", "1\t1\n"));
    assert_false(compare_with_loop(&f, ANY_RATIO "negative: true", "1\t1\nbad\n"));
    check_counts(&f, 2, 1, 1);
    teardown(&f);
}

static void name_zone(struct msg_txn_begin_reply *plan)
{
    strcpy(plan->zones.cluster, "Europe/Berlin");
}

/* No row finds its partition, so the load asks for the others. */
static void omit_partitions(struct msg_txn_begin_reply *plan)
{
    plan->partitions.kind = PARTITION_LIST;
    plan->partitions.column_count = 1;
    plan->has_more_partitions = true;
    assert_int_equal(partition_add_value(plan->partitions.list, slice_str("x")), 0);
}

static void require_scan(struct msg_txn_begin_reply *plan)
{
    plan->must_scan_keys = true;
}

static int scan_no_keys(void *data, const struct key_scan *scan, struct tg_errmsg *msg)
{
    (void)scan;
    (void)msg;
    assert_false(loop_is_current_thread(data));
    return 0;
}

static void test_what_may_block_needs_a_worker(void **state)
{
    static void (*const edits[])(struct msg_txn_begin_reply *) = {name_zone, omit_partitions,
                                                                  require_scan};
    static const char *const headers[] = {"where: k > 0", "columns: x, k = x + 1", "columns: none",
                                          "compress_type: gz"};
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    f.context.scan_keys = scan_no_keys;
    f.context.scan_data = f.context.loop;
    assert_true(compare_with_loop(&f, "", "1\n"));
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++)
        assert_false(compare_with_loop(&f, headers[i], "1\n"));
    assert_true(compare_with_loop(&f, "format: json", "{\"k\":1}"));
    assert_false(compare_with_loop(&f, "format: json; jsonpaths: [\"$.k\"]", "{\"k\":1}"));
    for (size_t i = 0; i < sizeof edits / sizeof edits[0]; i++) {
        f.world.edit_plan = edits[i];
        assert_false(compare_with_loop(&f, ANY_RATIO, "1\n"));
        assert_int_equal(f.result.status, LOAD_SUCCESS);
    }
    f.world.edit_plan = NULL;
    atomic_store(&f.memory.used, f.memory.limit / 4 * 3);
    assert_false(compare_with_loop(&f, "", "1\n"));
    teardown(&f);
}

static void test_many_members_need_a_worker(void **state)
{
    struct buf type = BUF_INIT;
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT, v STRING", 1);
    for (int bytes = 10; bytes <= 10000; bytes *= 1000) {
        buf_clear(&type);
        buf_printf(&type, "set('%0*d','z')", bytes, 0);
        free(f.world.schema.columns[1].mysql_type);
        f.world.schema.columns[1].mysql_type = strdup(buf_cstr(&type));
        assert_int_equal(compare_with_loop(&f, "", "1\tz\n"), bytes == 10);
        check_counts(&f, 1, 1, 0);
    }
    buf_close(&type);
    teardown(&f);
}

/* Only the first load of a transaction shares one block among its tablets. */
static void make_second_load(struct msg_txn_begin_reply *plan)
{
    plan->load_no = 2;
}

static void test_long_work_needs_a_worker(void **state)
{
    static const struct {
        unsigned columns, buckets, default_bytes, rows, row_bytes;
        bool on_loop;
    } cases[] = {
        {1, 1, 0, 16, SMALL_LOAD_BODY_BYTES / 16, true},
        {1, 1, 0, 17, SMALL_LOAD_BODY_BYTES / 16, false},
        {1, 1, 0, SMALL_LOAD_ROWS - 1, 2, true},
        {1, 1, 0, SMALL_LOAD_ROWS + 1, 2, false},
        {SMALL_LOAD_COLUMNS, 1, 0, 1, 2, true},
        {SMALL_LOAD_COLUMNS + 1, 1, 0, 1, 2, false},
        {2, 1, 1000, 100, 2, true},
        {2, 1, 1000, 300, 2, false},
        {32, 64, 0, 30, 2, true},
        {32, 64, 0, 40, 2, false},
    };
    struct fixture f;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf columns = BUF_INIT;
        struct buf body = BUF_INIT;

        buf_append_str(&columns, "k VARCHAR(2000)");
        for (unsigned c = 1; c < cases[i].columns; c++)
            buf_printf(&columns, ", c%u STRING DEFAULT %0*d", c, (int)cases[i].default_bytes, 0);
        for (unsigned row = 0; row < cases[i].rows; row++)
            buf_printf(&body, "%0*u\n", (int)cases[i].row_bytes - 1, row % 10);
        setup(&f, KEY_DUPLICATE, 1, buf_cstr(&columns), cases[i].buckets);
        f.world.edit_plan = make_second_load;
        allow_loop(&f);
        if (load(&f, "columns: k", buf_cstr(&body)) != LOAD_SUCCESS ||
            f.result.on_loop != cases[i].on_loop)
            fail_msg("case %zu: %s", i, f.result.message);
        assert_int_equal(thread_pool_threads(f.context.workers), cases[i].on_loop ? 0 : 1);
        teardown(&f);
        buf_close(&columns);
        buf_close(&body);
    }
}

static void *respond_from_thread(void *data)
{
    fake_load_world_respond(data, 0);
    return NULL;
}

static void acknowledge(struct loop_call *call)
{
    struct fixture *f = call->data;
    pthread_t thread;

    if (f->world.held_count == 0) { /* the load is waiting for its turn */
        loop_post(f->context.loop, call);
        return;
    }
    assert_int_equal(f->world.done_calls, 0);
    assert_true(atomic_load(&f->memory.used) > 0);
    assert_int_equal(pthread_create(&thread, NULL, respond_from_thread, &f->world), 0);
    pthread_join(thread, NULL);
}

static void expire(struct loop_call *call)
{
    struct fixture *f = call->data;

    if (f->world.held_count == 0)
        loop_post(f->context.loop, call);
    else
        fake_clock_advance_ms(&f->clock, 3000);
}

static void test_loop_awaits_the_seals(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    allow_loop(&f);
    f.world.replicas = 3;
    f.world.silent[1] = f.world.silent[2] = true;
    f.later = (struct loop_call){.run = acknowledge, .data = &f};
    assert_int_equal(load(&f, "", "1\n"), LOAD_SUCCESS);
    assert_int_equal(f.world.done.tablets[0].sealed, 7);
    f.later.run = expire;
    assert_int_equal(load(&f, "timeout: 3", "1\n"), LOAD_FAIL);
    assert_non_null(strstr(f.result.message, "[TIMEOUT]"));
    assert_int_equal(f.world.done_calls, 0);
    assert_int_equal(f.world.state, TXN_ABORTED);
    assert_int_equal(atomic_load(&f.memory.used), 0);
    assert_int_equal(thread_pool_threads(f.context.workers), 0);
    teardown(&f);
}

static void note_order(void *data)
{
    struct fixture *f = data;

    f->other_was_first = f->world.messages[1] == 0;
}

static void prefetch_in_full_turn(void *data)
{
    struct fixture *f = data;

    f->other = (struct loop_waiter){.run = note_order, .data = f};
    while (loop_admit(f->context.loop, LOOP_USERS, &f->other))
        continue;
    prefetch_body(f);
}

static void test_small_load_waits_for_its_turn(void **state)
{
    struct fixture f;
    (void)state;
    setup(&f, KEY_DUPLICATE, 1, "k INT", 1);
    allow_loop(&f);
    f.prefetch = prefetch_in_full_turn;
    assert_int_equal(load(&f, "", "1\n"), LOAD_SUCCESS);
    assert_true(f.result.on_loop && f.other_was_first);
    teardown(&f);
}

/* ---- load leases ---- */

enum { LOADS_MIN = 3 };

static void setup_leases(struct fixture *f)
{
    setup(f, KEY_UNIQUE, 1, "k INT, v INT", 1);
    allow_loop(f);
    f->world.schema.merge_on_write = true;
    f->leases = (struct load_lease_cache){.calls = &f->world.calls,
                                          .clock = &f->clock.clock,
                                          .identity = &f->identity,
                                          .loads_min = LOADS_MIN};
    f->context.leases = &f->leases;
}

static void stop_loop(struct loop_call *call)
{
    loop_stop(call->data);
}

/* Also delivers the response to a request for a lease. Returns whether the load used one. */
static bool load_row(struct fixture *f)
{
    struct loop_call stop = {.run = stop_loop, .data = f->context.loop};

    assert_int_equal(load(f, "", "1\t1\n"), LOAD_SUCCESS);
    assert_int_equal(f->world.begins, !f->result.leased);
    loop_post(f->context.loop, &stop);
    loop_run(f->context.loop);
    return f->result.leased;
}

static void get_lease(struct fixture *f)
{
    for (unsigned i = 0; !load_row(f); i++)
        assert_true(i < LOADS_MIN);
}

static void test_only_frequent_loads_take_a_lease(void **state)
{
    struct fixture f;
    (void)state;
    setup_leases(&f);
    for (unsigned i = 0; i < 20; i++) {
        assert_false(load_row(&f));
        fake_clock_advance_ms(&f.clock, 600);
    }
    f.leases.loads_min = 0;
    for (unsigned i = 0; i < 20; i++)
        assert_false(load_row(&f));
    assert_int_equal(f.world.leases, 0);

    f.leases.loads_min = LOADS_MIN;
    get_lease(&f);
    txn_id last = f.result.txn;
    for (unsigned i = 0; i < 500; i++, last = f.result.txn) {
        fake_clock_advance_ms(&f.clock, i < 400 ? 1 : 50);
        assert_true(load_row(&f));
        assert_true(f.result.txn > last && f.world.done.rowset == f.result.txn);
    }
    assert_in_range(f.world.leases, 5, 12);
    assert_string_equal(f.result.label, "made-up-label");
    assert_string_equal(f.world.begin.label, "made-up-label");

    load_lease_cache_trim(&f.leases, FAKE_LEASED_TXN + f.world.leased_ids);
    assert_false(load_row(&f));
    assert_true(load_row(&f));
    fake_clock_advance_ms(&f.clock, LOAD_LEASE_MS);
    f.world.lease_err = TG_REFUSED;
    f.world.leases = 0;
    for (unsigned i = 0; i < 20; i++)
        assert_false(load_row(&f));
    assert_int_equal(f.world.leases, 1);
    teardown(&f);
}

/* The other tables each get a load every 1.5 seconds. */
static void test_rarely_loaded_tables_do_not_fill_the_lease_cache(void **state)
{
    struct fixture f;
    bool is_leased = false;
    (void)state;
    setup_leases(&f);
    for (unsigned tick = 0; tick < 30; tick++) {
        for (unsigned i = 0; tick % 15 == 0 && i < LOAD_LEASE_CACHE_TABLES; i++) {
            char table[16];

            snprintf(table, sizeof table, "rare%u", i);
            load_lease_cache_count(&f.leases, "other", table);
        }
        is_leased = load_row(&f);
        fake_clock_advance_ms(&f.clock, 100);
    }
    assert_true(is_leased);
    teardown(&f);
}

static void test_lease_changes_no_response(void **state)
{
    static const struct {
        const char *headers, *body;
        int begin_err, replicate_err, read_err;
        bool leased;
    } cases[] = {
        {"two_phase_commit: true", "1\t2\n", .leased = true},
        {"columns: k; partial_columns: true", "1\n", .leased = true},
        {"", "1\t2\n", .leased = true}, /* with the rules of the table again */
        {"", "1\t2\nbad\n", .leased = false},
        {ANY_RATIO, "1\t2\nbad\n", .leased = false},
        {"columns: none", "1\n", .leased = false},
        {"where: k > 0", "1\t2\n", .leased = false},
        {"txn_id: 7; two_phase_commit: true", "1\t2\n", .leased = false},
        {"if_version: 7", "1\t2\n", .leased = false},
        {"overwrite: true", "1\t2\n", .leased = false},
        {"", "1\t2\n", .begin_err = TG_LABEL_EXISTS},
        {"", "1\t2\n", .begin_err = TG_LIMIT},
        {"", "1\t2\n", .replicate_err = TG_NOSPACE},
        {"", "1\t2\n", .read_err = TG_CLOSED},
    };
    struct fixture f;
    (void)state;
    setup_leases(&f);
    f.world.existing = TXN_VISIBLE;
    for (size_t i = 0; i < 2 * (sizeof cases / sizeof cases[0]); i++) {
        struct buf seen[2] = {BUF_INIT, BUF_INIT};

        f.expects_continue = i % 2;
        get_lease(&f);
        f.world.load_err = f.world.begin_err = cases[i / 2].begin_err;
        f.world.replicate_err[1] = cases[i / 2].replicate_err;
        f.read_err = cases[i / 2].read_err;
        for (unsigned leases = 0; leases < 2; leases++) {
            const struct load_result *r = &f.result;
            struct buf *out = &seen[leases];

            f.context.leases = leases ? &f.leases : NULL;
            load(&f, cases[i / 2].headers, cases[i / 2].body);
            char *rows = r->status == LOAD_SUCCESS ? fake_load_world_rows(&f.world, 1) : strdup("");
            buf_printf(out, "%d %d %d %d %s %s: %lu %lu %lu %lu, txn %lu, %s", r->status, r->err,
                       r->existing, f.world.state, r->message, r->first_error, r->total_rows,
                       r->loaded_rows, r->filtered_rows, r->bytes, r->leased ? FAKE_TXN : r->txn,
                       rows);
            if (r->status == LOAD_SUCCESS)
                buf_printf(out, "%lx",
                           checksum64(&f.world.done.tablets[0].digest, sizeof(struct digest)));
            free(rows);
        }
        assert_string_equal(buf_cstr(&seen[1]), buf_cstr(&seen[0]));
        assert_int_equal(f.result.leased, cases[i / 2].leased);
        f.world.load_err = f.world.begin_err = f.world.replicate_err[1] = f.read_err = 0;
        buf_close(&seen[0]);
        buf_close(&seen[1]);
    }
    teardown(&f);
}

static void test_refused_load_starts_over_only_once_cancelled(void **state)
{
    struct fixture f;
    (void)state;
    setup_leases(&f);
    get_lease(&f);
    f.world.load_err = TG_STALE;
    assert_false(load_row(&f));
    assert_true(f.world.fails == 1 && f.world.failed.leased);
    assert_int_equal(f.result.txn, FAKE_TXN);
    assert_false(load_row(&f));
    assert_int_equal(f.world.fails, 0); /* the lease was dropped */

    f.world.done_applies = true; /* an earlier copy of the request, which has been evicted */
    get_lease(&f);
    assert_int_equal(f.world.fails, 1);

    f.world.done_applies = false;
    f.world.fail_err = TG_TXN_NOT_FOUND; /* the archive has lost rows */
    assert_int_equal(load(&f, "", "1\t1\n"), LOAD_UNKNOWN);
    assert_int_equal(f.world.begins, 0);
    teardown(&f);
}

static void respond_after_lease(struct loop_call *call)
{
    struct fixture *f = call->data;

    expire(call);
    f->world.silent[1] = f->world.held_count == 0;
}

static void arrive_late(void *data)
{
    struct fixture *f = data;

    assert_false(f->accepted);
    f->accepted = true;
}

static void test_slow_load_does_not_outlive_its_lease(void **state)
{
    struct fixture f;
    (void)state;
    setup_leases(&f);
    get_lease(&f);
    f.prefetch = arrive_late;
    assert_false(load_row(&f));
    f.prefetch = prefetch_body;
    assert_true(load_row(&f));
    f.world.silent[1] = true;
    f.later = (struct loop_call){.run = respond_after_lease, .data = &f};
    assert_false(load_row(&f));
    assert_int_equal(f.world.fails, 0);
    teardown(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_loop_writes_the_same_rows),
        cmocka_unit_test(test_worker_repeats_with_the_rules_of_the_table),
        cmocka_unit_test(test_what_may_block_needs_a_worker),
        cmocka_unit_test(test_many_members_need_a_worker),
        cmocka_unit_test(test_long_work_needs_a_worker),
        cmocka_unit_test(test_loop_awaits_the_seals),
        cmocka_unit_test(test_small_load_waits_for_its_turn),
        cmocka_unit_test(test_only_frequent_loads_take_a_lease),
        cmocka_unit_test(test_rarely_loaded_tables_do_not_fill_the_lease_cache),
        cmocka_unit_test(test_lease_changes_no_response),
        cmocka_unit_test(test_refused_load_starts_over_only_once_cancelled),
        cmocka_unit_test(test_slow_load_does_not_outlive_its_lease),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
