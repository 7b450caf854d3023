/* SPDX-License-Identifier: Apache-2.0 */
/* A summary must not depend on how batches and tasks divide the messages. */
#include "common/catalog/message_summary.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void add_messages(struct message_summary *summary, uint64_t count, uint16_t first_age,
                         uint16_t second_age)
{
    uint16_t ages[] = {first_age, second_age};

    message_summary_add(
        summary, &(struct message_summary){.messages = count, .path_count = 2, .path_ages = ages});
}

static void test_path_is_unmatched_after_exactly_10000_messages(void **state)
{
    struct message_summary summary = {0};

    (void)state;
    add_messages(&summary, 5, 4, 0); /* three misses; the second path never matches */
    for (unsigned i = 3; i < 10000; i++) {
        assert_int_equal(message_summary_count_unmatched(&summary), 0);
        add_messages(&summary, 1, 0, 0);
    }
    assert_true(message_summary_is_unmatched(&summary, 0));
    add_messages(&summary, 65536 - 10000, 0, 0); /* would wrap around */
    message_summary_add(&summary, &(struct message_summary){0});
    assert_int_equal(message_summary_count_unmatched(&summary), 1);
    add_messages(&summary, 20000, 1, 0);
    assert_int_equal(message_summary_count_unmatched(&summary), 0);
    record_close(message_summary_record, &summary);
}

enum { EVENTS = 4, ORDERS = 4 * 3 * 2 };

struct event {
    int64_t time_ms;
    uint64_t snapshot_id;
};

/* Adds the events in the `order`-th of their permutations, in batches of `batch_size`. The offset
 * of an event is its index. */
static struct message_summary summarize(const struct event *events, unsigned order,
                                        unsigned batch_size)
{
    struct message_summary job = {0}, batch = {0};
    unsigned left[EVENTS] = {0, 1, 2, 3};

    for (unsigned count = EVENTS; count > 0; order /= count--) {
        const unsigned i = left[order % count];

        left[order % count] = left[count - 1];
        message_summary_add_event(&batch, events[i].time_ms, i, events[i].snapshot_id);
        if ((count - 1) % batch_size == 0) {
            message_summary_add(&job, &batch);
            batch = (struct message_summary){0};
        }
    }
    return job;
}

static void test_new_snapshots_in_any_order(void **state)
{
    static const struct {
        struct event events[EVENTS];
        int start; /* the index of the new snapshot's first event, or -1 */
    } cases[] = {
        {{{10, 7}, {11, 7}, {12, 7}, {13, 0}}, -1}, {{{10, 0}, {11, 0}, {12, 0}, {13, 0}}, -1},
        {{{-1, 0}, {10, 7}, {10, 7}, {10, 0}}, -1}, {{{10, 0}, {11, 7}, {12, 7}, {13, 0}}, 1},
        {{{10, 9}, {11, 9}, {12, 7}, {13, 7}}, 2},  {{{10, 3}, {11, 0}, {12, 5}, {13, 7}}, 3}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        for (unsigned run = 0; run < ORDERS * EVENTS; run++) {
            struct message_summary job = summarize(cases[i].events, run / EVENTS, run % EVENTS + 1);

            assert_int_equal(message_summary_has_new_snapshot(&job), cases[i].start >= 0);
            if (cases[i].start >= 0) {
                assert_int_equal(job.snapshot.time_ms, cases[i].events[cases[i].start].time_ms);
                assert_int_equal(job.snapshot.offset, cases[i].start);
            }
        }
}

static void test_dismissal_lasts_until_old_rows_can_exist_again(void **state)
{
    struct message_summary job = {0};

    (void)state;
    message_summary_add_event(&job, 10, 0, 0);
    message_summary_add_event(&job, 21, 1, 7);
    message_summary_dismiss_snapshot(&job);
    message_summary_add_event(&job, 20, 0, 7); /* of a partition that lags */
    message_summary_add_event(&job, 22, 2, 0);
    assert_false(message_summary_has_new_snapshot(&job));
    message_summary_add_event(&job, 11, 0, 0); /* likewise */
    assert_true(message_summary_has_new_snapshot(&job));
    message_summary_dismiss_snapshot(&job);
    message_summary_add_event(&job, 30, 3, 9);
    assert_true(message_summary_has_new_snapshot(&job));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_path_is_unmatched_after_exactly_10000_messages),
        cmocka_unit_test(test_new_snapshots_in_any_order),
        cmocka_unit_test(test_dismissal_lasts_until_old_rows_can_exist_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
