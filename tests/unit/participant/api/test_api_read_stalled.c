/* SPDX-License-Identifier: Apache-2.0 */
/* Reads over HTTP beside clients that take nothing of their answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/lib/read_api.h"
#include "tests/lib/test_http.h"

static struct read_api api;

static int setup(void **state)
{
    memset(&api, 0, sizeof api);
    read_api_open(&api, true, 3, 2);
    *state = &api;
    return 0;
}

static int teardown(void **state)
{
    read_api_close(*state);
    return 0;
}

/* Without threads that never wait for clients this took READ_STALL_CONTENDED_MS for every four of them. */
static void test_small_reads_do_not_wait_for_clients_that_stand_still(void **state)
{
    enum { STILL = 48, MS_MAX = 10000 };
    struct read_api *f = *state;
    struct test_call call = {.port = f->port, .target = "/api/db/t/_get?key=7&format=csv"};
    struct test_answer answer;
    int still[STILL];

    read_api_load_large(f, 300000);
    for (unsigned i = 0; i < STILL; i++) {
        still[i] = test_socket_open(f->port, false);
        test_socket_send_text(still[i], "GET /api/db/t/_scan HTTP/1.1\r\nHost: h\r\n\r\n");
    }
    for (unsigned points = 0; points < STILL; usleep(1000)) {
        pthread_mutex_lock(&f->lock);
        points = f->points;
        pthread_mutex_unlock(&f->lock);
    }
    uint64_t before = clock_monotonic_ms(clock_system());
    for (unsigned i = 0; i < 10; i++) {
        test_http(&call, &answer);
        assert_int_equal(answer.status, 200);
        assert_string_equal(answer.body, "7,0123456789\n");
        test_answer_close(&answer);
    }
    uint64_t took = clock_monotonic_ms(clock_system()) - before;
    if (took > MS_MAX)
        fail_msg("10 small reads beside %d that stand still took %lu ms", STILL,
                 (unsigned long)took);
    for (unsigned i = 0; i < STILL; i++)
        test_socket_close(still[i]);
    /* Large ones come through, too, and whole. */
    call.target = "/api/db/t/_scan?columns=k&format=csv";
    test_http(&call, &answer);
    assert_int_equal(answer.status, 200);
    assert_true(answer.body_len > 300000 * 6);
    test_answer_close(&answer);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_small_reads_do_not_wait_for_clients_that_stand_still,
                                        setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
