/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the rings of recent loads and of their latency histogram. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "participant/ingest/load.h"
#include "participant/ingest/load_history.h"

static struct load_options options = {.label = "label"};
static const struct load_request REQUEST = {
    .db = "d", .table = "t", .user = "u", .options = &options};

static void test_percentiles_are_close(void **state)
{
    (void)state;
    for (uint64_t ms = 0; ms < 6 * 86400000; ms += 1 + ms / 50) {
        struct load_interval interval = {.succeeded = 1};

        load_interval_add_latency(&interval, ms);
        assert_in_range(load_interval_percentile(&interval, 50), ms - ms / 8, ms + ms / 8);
    }
}

static void test_percentiles_of_two_nodes(void **state)
{
    struct load_interval fast = {.succeeded = 98}, slow = {.succeeded = 2};

    (void)state;
    for (int i = 0; i < 98; i++)
        load_interval_add_latency(&fast, 3);
    load_interval_add_latency(&slow, 960);
    load_interval_add_latency(&slow, UINT64_MAX);
    load_interval_merge(&fast, &slow);
    assert_int_equal(load_interval_percentile(&fast, 98), 3);
    assert_int_equal(load_interval_percentile(&fast, 99), 960);
}

static void test_a_reused_interval_starts_empty(void **state)
{
    static struct load_history history;
    const struct load_result result = {.status = LOAD_SUCCESS, .loaded_rows = 5};

    (void)state;
    load_history_add(&history, 1, 0, &REQUEST, &result);
    load_history_add(&history, 1, LOAD_INTERVAL_US - 1, &REQUEST, &result);
    assert_int_equal(history.intervals[0].rows, 10);
    load_history_add(&history, 1, (uint64_t)LOAD_INTERVALS * LOAD_INTERVAL_US, &REQUEST, &result);
    assert_int_equal(history.intervals[0].rows, 5);
}

static void test_the_newest_errors_are_kept_with_distinct_times(void **state)
{
    static struct load_history history;
    struct msg_load_errors_reply reply;
    struct buf bytes = BUF_INIT;

    (void)state;
    for (txn_id txn = 1; txn <= LOAD_ERRORS_MAX + 10; txn++)
        load_history_add(&history, 1, 1, &REQUEST,
                         &(struct load_result){.status = LOAD_FAIL, .txn = txn});
    load_history_encode(&history, MSG_LOAD_ERRORS, &bytes);
    assert_int_equal(msg_load_errors_reply_decode(slice_of(bytes.data, bytes.len), &reply), 0);
    assert_int_equal(reply.count, LOAD_ERRORS_MAX);
    for (uint32_t i = 0; i < reply.count; i++) {
        assert_true(reply.errors[i].txn > 10);
        assert_int_equal(reply.errors[i].time_us, reply.errors[i].txn);
    }
    msg_load_errors_reply_close(&reply);
    buf_close(&bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_percentiles_are_close),
        cmocka_unit_test(test_percentiles_of_two_nodes),
        cmocka_unit_test(test_a_reused_interval_starts_empty),
        cmocka_unit_test(test_the_newest_errors_are_kept_with_distinct_times),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
