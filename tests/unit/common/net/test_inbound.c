/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the memory accounting and eviction of client connections. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/net/inbound.h"

enum { MIB = 1024 * 1024, CLIENTS = 4 };

static struct world {
    struct memory_budget node;
    struct inbound_memory memory;
    struct inbound_port port;
    struct inbound clients[CLIENTS];
    bool evicted[CLIENTS];
} w;

static void on_evicted(void *data)
{
    *(bool *)data = true;
}

static int setup(void **state)
{
    (void)state;
    memset(&w, 0, sizeof w);
    w.node = (struct memory_budget){.limit = 200 * MIB, .holders = "requests", .advice = ""};
    w.memory.budget = (struct memory_budget){
        .parent = &w.node, .limit = 100 * MIB, .holders = "connections", .advice = ""};
    w.port.memory = &w.memory;
    assert_int_equal(loop_open(&w.port.loop, NULL), 0);
    for (size_t i = 0; i < CLIENTS; i++)
        inbound_open(&w.clients[i], &w.port, NULL, on_evicted, &w.evicted[i]);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (size_t i = 0; i < CLIENTS; i++)
        inbound_close(&w.clients[i]);
    assert_int_equal(atomic_load(&w.node.used), 0);
    assert_int_equal(w.memory.anonymous_bytes, 0);
    assert_true(w.memory.anonymous == NULL && w.memory.stalled == NULL && w.port.anonymous == NULL);
    loop_close(w.port.loop);
    return 0;
}

static void test_the_oldest_anonymous_holder_is_evicted(void **state)
{
    (void)state;
    inbound_hold(&w.clients[0], INBOUND_FREE_BYTES, true);
    inbound_hold(&w.clients[1], INBOUND_ANONYMOUS_BYTES, true);
    inbound_authenticate(&w.clients[1]);
    inbound_hold(&w.clients[2], INBOUND_ANONYMOUS_BYTES, true);
    assert_memory_equal(w.evicted, ((bool[]){false, false, false, false}), CLIENTS);
    inbound_hold(&w.clients[3], 2 * INBOUND_ANONYMOUS_BYTES, true);
    assert_memory_equal(w.evicted, ((bool[]){false, false, true, false}), CLIENTS);
    assert_ptr_equal(inbound_displace(&w.port), &w.evicted[0]);
    assert_ptr_equal(inbound_displace(&w.port), &w.evicted[3]);
}

static void test_room_is_kept_for_responses_that_have_begun(void **state)
{
    struct inbound *client = &w.clients[0];
    struct tg_errmsg msg;

    (void)state;
    inbound_authenticate(client);
    inbound_hold(client, 70 * MIB, true);
    assert_true(inbound_has_room(client, 5 * MIB, false, NULL));
    assert_false(inbound_has_room(client, 6 * MIB, false, &msg));
    assert_non_null(strstr(msg.text, "connections on this node use 70 of 100 MiB"));
    memory_budget_force(&w.node, 130 * MIB);
    assert_false(inbound_has_room(client, MIB, false, NULL));
    assert_true(inbound_has_room(client, 30 * MIB, true, NULL));
    assert_false(inbound_has_room(client, 31 * MIB, true, NULL));
    memory_budget_release(&w.node, 130 * MIB);
}

static void test_only_stalled_peers_are_evicted_for_room(void **state)
{
    (void)state;
    for (size_t i = 0; i < CLIENTS; i++)
        inbound_authenticate(&w.clients[i]);
    for (size_t i = 0; i < 3; i++)
        inbound_hold(&w.clients[i], 25 * MIB, i > 0);
    assert_false(inbound_has_room(&w.clients[3], MIB, false, NULL));
    for (size_t i = 0; i < 3; i++)
        w.clients[i].since_ms -= INBOUND_STALL_MS;
    inbound_progress(&w.clients[1]);
    assert_true(inbound_has_room(&w.clients[3], MIB, false, NULL));
    assert_false(inbound_has_room(&w.clients[3], 26 * MIB, false, NULL));
    assert_memory_equal(w.evicted, ((bool[]){false, false, true, false}), CLIENTS);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_the_oldest_anonymous_holder_is_evicted),
        TEST(test_room_is_kept_for_responses_that_have_begun),
        TEST(test_only_stalled_peers_are_evicted_for_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
