/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the memory accounting and eviction of client connections. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/net/inbound.h"

enum { MIB = 1024 * 1024, CLIENTS = 4, ANN = 1, BOB };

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
    w.port.connections_max = CLIENTS;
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
    assert_int_equal(w.port.anonymous_count + w.port.user_count, 0);
    loop_close(w.port.loop);
    return 0;
}

static void test_the_oldest_anonymous_holder_is_evicted(void **state)
{
    (void)state;
    inbound_hold(&w.clients[0], INBOUND_FREE_BYTES, true);
    inbound_hold(&w.clients[1], INBOUND_ANONYMOUS_BYTES, true);
    inbound_authenticate(&w.clients[1], ANN);
    inbound_hold(&w.clients[2], INBOUND_ANONYMOUS_BYTES, true);
    assert_memory_equal(w.evicted, ((bool[]){false, false, false, false}), CLIENTS);
    inbound_hold(&w.clients[3], 2 * INBOUND_ANONYMOUS_BYTES, true);
    assert_memory_equal(w.evicted, ((bool[]){false, false, true, false}), CLIENTS);
}

static void test_a_full_port_admits_only_other_users(void **state)
{
    enum { RESERVE = 4 };
    struct inbound more[RESERVE + 1];

    (void)state;
    for (size_t i = 0; i < CLIENTS; i++)
        assert_true(inbound_authenticate(&w.clients[i], ANN));
    for (size_t i = 0; i <= RESERVE; i++) {
        inbound_open(&more[i], &w.port, NULL, NULL, &more[i]);
        assert_ptr_equal(inbound_displace(&w.port), i < RESERVE ? NULL : &more[0]);
    }
    assert_false(inbound_authenticate(&more[1], ANN));
    assert_true(inbound_authenticate(&more[1], BOB));
    assert_true(inbound_authenticate(&more[2], BOB));
    assert_false(inbound_authenticate(&more[3], BOB));
    assert_true(inbound_authenticate(&more[3], BOB + 1));
    for (size_t i = 0; i <= RESERVE; i++)
        inbound_close(&more[i]);
}

static void test_one_user_cannot_hold_all_memory(void **state)
{
    (void)state;
    inbound_authenticate(&w.clients[0], ANN);
    inbound_authenticate(&w.clients[1], ANN);
    inbound_authenticate(&w.clients[2], BOB);
    inbound_hold(&w.clients[0], 100 * MIB, false);
    for (int has_begun = 0; has_begun < 2; has_begun++) {
        assert_false(inbound_may_buffer(&w.clients[1], MIB, has_begun, NULL));
        assert_true(inbound_may_buffer(&w.clients[2], 6 * MIB, has_begun, NULL));
        assert_false(inbound_may_buffer(&w.clients[2], 7 * MIB, has_begun, NULL));
    }
}

static void test_room_is_kept_for_responses_that_have_begun(void **state)
{
    struct inbound *client = &w.clients[0];
    struct tg_errmsg msg;

    (void)state;
    inbound_authenticate(client, ANN);
    inbound_hold(client, 70 * MIB, true);
    assert_true(inbound_may_buffer(client, 5 * MIB, false, NULL));
    assert_false(inbound_may_buffer(client, 6 * MIB, false, &msg));
    assert_non_null(strstr(msg.text, "connections on this node use 70 of 100 MiB"));
    memory_budget_force(&w.node, 130 * MIB);
    assert_false(inbound_may_buffer(client, MIB, false, NULL));
    assert_true(inbound_may_buffer(client, 30 * MIB, true, NULL));
    assert_false(inbound_may_buffer(client, 31 * MIB, true, NULL));
    memory_budget_release(&w.node, 130 * MIB);
}

static void test_only_stalled_peers_are_evicted_for_room(void **state)
{
    (void)state;
    for (size_t i = 0; i < CLIENTS; i++)
        inbound_authenticate(&w.clients[i], ANN);
    for (size_t i = 0; i < 3; i++)
        inbound_hold(&w.clients[i], 25 * MIB, i > 0);
    assert_false(inbound_may_buffer(&w.clients[3], MIB, false, NULL));
    for (size_t i = 0; i < 3; i++)
        w.clients[i].since_ms -= INBOUND_STALL_MS;
    inbound_progress(&w.clients[1]);
    assert_true(inbound_may_buffer(&w.clients[3], MIB, false, NULL));
    assert_false(inbound_may_buffer(&w.clients[3], 26 * MIB, false, NULL));
    assert_memory_equal(w.evicted, ((bool[]){false, false, true, false}), CLIENTS);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_the_oldest_anonymous_holder_is_evicted),
        TEST(test_a_full_port_admits_only_other_users),
        TEST(test_one_user_cannot_hold_all_memory),
        TEST(test_room_is_kept_for_responses_that_have_begun),
        TEST(test_only_stalled_peers_are_evicted_for_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
