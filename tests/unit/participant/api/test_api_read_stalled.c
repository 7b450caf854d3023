/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that stalled clients do not block other reads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>
#include <semaphore.h>
#include <string.h>
#include <unistd.h>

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

/* Without the express pool, the small reads would run only after the stalled clients were
 * dropped. */
static void test_small_reads_bypass_stalled_clients(void **state)
{
    enum { STALLED = 48 };
    struct read_api *f = *state;
    struct test_call call = {.port = f->port, .target = "/api/db/t/_get?key=7&format=csv"};
    struct test_response response;
    int stalled[STALLED];

    read_api_load_large(f, 300000);
    for (unsigned i = 0; i < STALLED; i++) {
        stalled[i] = test_socket_open(f->port, false);
        test_socket_send_text(stalled[i], "GET /api/db/t/_scan HTTP/1.1\r\nHost: h\r\n\r\n");
    }
    for (unsigned points = 0; points < STALLED; usleep(1000)) {
        pthread_mutex_lock(&f->lock);
        points = f->points;
        pthread_mutex_unlock(&f->lock);
    }
    for (unsigned i = 0; i < 10; i++) {
        test_http(&call, &response);
        assert_int_equal(response.status, 200);
        assert_string_equal(response.body, "7,0123456789\n");
        test_response_close(&response);
    }
    unsigned overtaken = 0; /* scans that have produced no output yet */
    for (unsigned i = 0; i < STALLED; i++)
        overtaken += poll(&(struct pollfd){.fd = stalled[i], .events = POLLIN}, 1, 0) == 0;
    assert_true(overtaken > 4); /* more than the main pool can have started */
    for (unsigned i = 0; i < STALLED; i++)
        test_socket_close(stalled[i]);
    /* Large reads still complete. */
    call.target = "/api/db/t/_scan?columns=k&format=csv";
    test_http(&call, &response);
    assert_int_equal(response.status, 200);
    assert_true(response.body_len > 300000 * 6);
    test_response_close(&response);
}

/* A read that keeps its thread until it is released. */
struct held_read {
    struct read_request request;
    atomic_bool stop;
    sem_t started, release;
};

static void hold_thread(void *data, const struct msg_read_point_reply *point, const char *token)
{
    struct held_read *read = data;

    (void)point, (void)token;
    sem_post(&read->started);
    sem_wait(&read->release);
}

static void ignore_result(void *data, int err, const struct tg_errmsg *message, struct buf *rest)
{
    (void)data, (void)err, (void)message, (void)rest;
}

static void start_held_read(void *data)
{
    struct held_read *read = data;
    struct read_sink sink = {.describe = hold_thread, .stop = &read->stop, .data = read};

    sem_init(&read->started, 0, 0);
    sem_init(&read->release, 0, 0);
    read->request =
        (struct read_request){.kind = READ_SCAN, .db = "db", .table = "t", .bound.at = READ_LATEST};
    read_start(api.api, &read->request, &sink, ignore_result);
}

static void test_waiting_read_takes_first_free_thread(void **state)
{
    enum { THREADS = 4 /* two main, then two express */, READS = THREADS + 2 };
    struct read_api *f = *state;
    static struct held_read reads[READS];
    struct test_response response;

    for (unsigned i = 0; i < READS; i++) {
        loop_thread_call(&f->thread, start_held_read, &reads[i]);
        if (i < THREADS)
            sem_wait(&reads[i].started);
    }
    /* Reads resolve in order, so once this one has failed, the last two are queued. */
    test_http(&(struct test_call){.port = f->port, .target = "/api/db/missing/_scan"}, &response);
    assert_int_equal(response.status, 404);
    test_response_close(&response);

    sem_post(&reads[0].release);
    sem_wait(&reads[THREADS].started);
    sem_post(&reads[THREADS - 1].release);
    sem_wait(&reads[THREADS + 1].started);
    for (unsigned i = 0; i < READS; i++)
        sem_post(&reads[i].release);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_small_reads_bypass_stalled_clients, setup, teardown),
        cmocka_unit_test_setup_teardown(test_waiting_read_takes_first_free_thread, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
