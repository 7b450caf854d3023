/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for the body queue: ordering, backpressure and termination. */
#include "participant/ingest/body_queue.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/fake_clock.h"

static void count_resume(void *ctx)
{
    ++*(int *)ctx;
}

static void test_order_and_backpressure(void **state)
{
    struct body_queue queue;
    struct tg_errmsg msg;
    uint8_t in[64 * 1024];
    uint8_t *out = malloc(1 << 20);
    size_t n;
    int resumes = 0;
    unsigned pushed = 0;
    uint8_t next_in = 0;
    uint8_t next_out = 0;

    (void)state;
    body_queue_init(&queue, clock_system(), 0, count_resume, &resumes);
    for (int round = 0; round < 5; round++) {
        bool paused = false;
        while (!paused) {
            for (size_t i = 0; i < sizeof in; i++)
                in[i] = next_in++;
            paused = body_queue_push(&queue, in, sizeof in);
            pushed++;
        }
        assert_true(pushed * sizeof in <= BODY_CHUNKS_MAX * (size_t)BODY_CHUNK_BYTES);
        while (pushed > 0) {
            assert_int_equal(body_queue_read(&queue, out, sizeof in, UINT64_MAX, &n, &msg), 0);
            assert_int_equal(n, sizeof in);
            for (size_t i = 0; i < n; i++)
                assert_int_equal(out[i], next_out++);
            pushed--;
        }
        assert_int_equal(resumes, round + 1);
    }
    body_queue_push(&queue, in, 10);
    body_queue_end(&queue);
    assert_int_equal(body_queue_read(&queue, out, 100, UINT64_MAX, &n, &msg), 0);
    assert_int_equal(n, 10);
    assert_int_equal(body_queue_read(&queue, out, 100, UINT64_MAX, &n, &msg), 0);
    assert_int_equal(n, 0);
    body_queue_free(&queue);
    free(out);
}

static void test_error_follows_queued_bytes(void **state)
{
    struct body_queue queue;
    struct tg_errmsg msg;
    uint8_t out[8];
    size_t n;

    (void)state;
    body_queue_init(&queue, clock_system(), 5, NULL, NULL);
    body_queue_push(&queue, (const uint8_t *)"abc", 3);
    body_queue_break(&queue, TG_CLOSED, "sender is gone");
    assert_int_equal(body_queue_read(&queue, out, 8, UINT64_MAX, &n, &msg), 0);
    assert_int_equal(n, 3);
    assert_int_equal(body_queue_read(&queue, out, 8, UINT64_MAX, &n, &msg), TG_CLOSED);
    assert_string_equal(msg.text, "[CANCELLED]sender is gone");
    body_queue_free(&queue);
}

static void test_has_chunk(void **state)
{
    static uint8_t bytes[BODY_CHUNK_BYTES_MIN];
    struct body_queue queue;
    size_t n;

    (void)state;
    body_queue_init(&queue, clock_system(), sizeof bytes, NULL, NULL);
    assert_false(body_queue_has_chunk(&queue));
    body_queue_push(&queue, bytes, sizeof bytes);
    assert_true(body_queue_has_chunk(&queue));
    assert_int_equal(body_queue_read(&queue, bytes, 2, UINT64_MAX, &n, NULL), 0);
    body_queue_push(&queue, bytes, 1);
    assert_false(body_queue_has_chunk(&queue));
    body_queue_end(&queue);
    assert_true(body_queue_has_chunk(&queue));
    body_queue_free(&queue);
}

static void test_stop_and_deadline(void **state)
{
    struct body_queue queue;
    struct fake_clock clock;
    struct tg_errmsg msg;
    uint8_t out[8];
    size_t n;

    (void)state;
    fake_clock_init(&clock);
    body_queue_init(&queue, &clock.clock, 0, NULL, NULL);
    uint64_t now = clock_monotonic_ms(&clock.clock);
    assert_int_equal(body_queue_read(&queue, out, 8, now, &n, &msg), TG_TIMEOUT);
    body_queue_stop(&queue);
    assert_int_equal(body_queue_read(&queue, out, 8, UINT64_MAX, &n, &msg), TG_CANCELED);
    body_queue_free(&queue);
}

static void *wait_for_bytes(void *data)
{
    struct body_queue *queue = data;
    struct tg_errmsg msg;
    uint8_t out[8];
    size_t n;
    int err = body_queue_read(queue, out, 8, UINT64_MAX, &n, &msg);
    return err == 0 && n == 3 ? queue : NULL;
}

static void test_push_wakes_reader(void **state)
{
    struct body_queue queue;
    pthread_t thread;
    void *result;

    (void)state;
    body_queue_init(&queue, clock_system(), 0, NULL, NULL);
    assert_int_equal(pthread_create(&thread, NULL, wait_for_bytes, &queue), 0);
    body_queue_push(&queue, (const uint8_t *)"abc", 3);
    pthread_join(thread, &result);
    assert_ptr_equal(result, &queue);
    body_queue_free(&queue);
}

static void test_lower_limit_frees_only_chunks_that_were_read(void **state)
{
    static uint8_t chunk[BODY_CHUNK_BYTES];
    struct body_queue queue;
    struct tg_errmsg msg;
    size_t n;
    int resumes = 0;

    (void)state;
    body_queue_init(&queue, clock_system(), 0, count_resume, &resumes);
    for (chunk[0] = 8; chunk[0] > 0; chunk[0]--)
        assert_int_equal(body_queue_push(&queue, chunk, sizeof chunk), chunk[0] == 1);
    for (size_t left = 8; left > 0; left--) {
        assert_int_equal(body_queue_limit(&queue, true) / sizeof chunk, left > 2 ? left : 2);
        assert_int_equal(resumes, left == 1);
        assert_int_equal(body_queue_read(&queue, chunk, sizeof chunk, UINT64_MAX, &n, &msg), 0);
        assert_int_equal(chunk[0], left);
    }
    assert_false(body_queue_push(&queue, chunk, sizeof chunk));
    assert_true(body_queue_push(&queue, chunk, 1));
    assert_int_equal(body_queue_limit(&queue, false), 8 * sizeof chunk);
    body_queue_free(&queue);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_order_and_backpressure),
        cmocka_unit_test(test_error_follows_queued_bytes),
        cmocka_unit_test(test_has_chunk),
        cmocka_unit_test(test_lower_limit_frees_only_chunks_that_were_read),
        cmocka_unit_test(test_stop_and_deadline),
        cmocka_unit_test(test_push_wakes_reader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
