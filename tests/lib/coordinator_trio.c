/* SPDX-License-Identifier: Apache-2.0 */
/* Three fake coordinators on one loop. */
#include "tests/lib/coordinator_trio.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static void handle(void *data, struct rpc_request *request)
{
    struct coordinator_trio *f = data;

    if (f->hold && f->held_count < COORDINATOR_TRIO_HELD_MAX) {
        f->held[f->held_count++] = request;
    } else if (f->errors_given < f->error_count) {
        rpc_request_fail(request, f->errors[f->errors_given++], "injected error");
    } else {
        rpc_request_reply(request, 0, rpc_request_header(request), slice_of(NULL, 0));
    }
}

static void open_client(void *data)
{
    struct coordinator_trio *f = data;
    char addresses[128];

    snprintf(addresses, sizeof addresses, "%s, %s,%s", f->coordinators[0].address,
             f->coordinators[1].address, f->coordinators[2].address);
    assert_int_equal(
        leader_client_open(f->thread.loop, addresses, FAKE_COORDINATOR_SECRET, &f->client, NULL),
        0);
}

static void close_client(void *data)
{
    struct coordinator_trio *f = data;

    leader_client_close(f->client);
    f->client = NULL;
}

void coordinator_trio_close_client(struct coordinator_trio *f)
{
    loop_thread_call(&f->thread, close_client, f);
}

int coordinator_trio_setup(void **state)
{
    struct coordinator_trio *f = calloc(1, sizeof *f);

    loop_thread_open(&f->thread);
    for (unsigned i = 0; i < COORDINATOR_TRIO; i++) {
        fake_coordinator_open(&f->coordinators[i], &f->thread, i + 1);
        fake_coordinator_handle(&f->coordinators[i], handle, f);
    }
    loop_thread_call(&f->thread, open_client, f);
    *state = f;
    return 0;
}

static void drop_held(void *data)
{
    struct coordinator_trio *f = data;

    while (f->held_count > 0)
        rpc_request_drop(f->held[--f->held_count]);
}

int coordinator_trio_teardown(void **state)
{
    struct coordinator_trio *f = *state;

    coordinator_trio_close_client(f);
    loop_thread_call(&f->thread, drop_held, f);
    for (unsigned i = 0; i < COORDINATOR_TRIO; i++)
        fake_coordinator_close(&f->coordinators[i]);
    loop_thread_close(&f->thread);
    free(f);
    return 0;
}

void coordinator_trio_follow(struct coordinator_trio *f, int leader)
{
    for (unsigned i = 0; i < COORDINATOR_TRIO; i++)
        fake_coordinator_follow(&f->coordinators[i], leader >= 0 ? &f->coordinators[leader] : NULL);
}
