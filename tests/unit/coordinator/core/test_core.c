/* SPDX-License-Identifier: Apache-2.0 */
/* What the core does when leadership changes and when it stops. The simulation covers the rest. */
#include "coordinator/core/core.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "coordinator/txn/publish_daemon.h"
#include "tests/lib/coordinator_scene.h"

enum { LEASE_MS = 1000, CALLS_MAX = 32 };

static struct {
    struct coordinator_scene scene;
    struct coordinator_core core;
    struct call {
        rpc_done *done;
        void *data;
    } calls[CALLS_MAX];
    unsigned call_count;
} f;

static void on_call(struct network *network, struct network_node to, uint16_t type,
                    struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    (void)network, (void)to, (void)type, (void)timeout_ms;
    assert_true(f.call_count < CALLS_MAX);
    f.calls[f.call_count++] = (struct call){done, data};
    buf_close(header);
}

static void on_members_changed(void *data, const struct coordinator_infos *members)
{
    (void)data, (void)members;
}

/* A leader with a commit that no participant has confirmed. */
static int setup(void **state)
{
    static struct network network = {.call = on_call};
    const struct coordinator_core_options options = {
        .self = FAKE_CONSENSUS_ID,
        .participant_lease_ms = LEASE_MS,
        .daemons = {.publish_wait_ms = 300000,
                    .archive_after_ms = 300000,
                    .timeline_sealed_bytes = 1 << 20,
                    .limits = {100, 100, 1 << 20, 300000, false},
                    .state_memory_max = 1 << 30}};

    (void)state;
    coordinator_scene_open(&f.scene);
    coordinator_core_init(&f.core, &options);
    coordinator_core_open(&f.core,
                          &(struct coordinator_env){.clock = &f.scene.clock.clock,
                                                    .random = random_system(),
                                                    .network = &network,
                                                    .consensus = f.scene.consensus,
                                                    .members_changed = on_members_changed});
    fake_consensus_set_observer(f.scene.fake,
                                &(struct consensus_observer){coordinator_core_on_leadership,
                                                             coordinator_core_on_applied, &f.core});
    coordinator_scene_load(&f.scene, 1, "l", LOAD_FINISH_COMMIT);
    return 0;
}

/* Proposals and requests complete after the core has stopped. */
static int teardown(void **state)
{
    (void)state;
    coordinator_core_stop(&f.core);
    coordinator_scene_close(&f.scene);
    while (f.call_count > 0) {
        const struct call call = f.calls[--f.call_count];
        call.done(call.data, &(struct rpc_reply){.err = TG_CANCELED, .message = ""});
    }
    coordinator_core_close(&f.core);
    return 0;
}

static void test_deposed_leader_resets_every_daemon(void **state)
{
    (void)state;
    coordinator_core_tick(&f.core);
    assert_non_null(coordinator_core_daemon(&f.core, &publish_daemon)->calls);
    fake_consensus_set_leader(f.scene.fake, false);
    coordinator_core_tick(&f.core);
    for (struct daemon **daemon = f.core.daemons; *daemon != NULL; daemon++)
        assert_null((*daemon)->calls);
}

static void test_new_leader_renews_leases_and_publishes_at_once(void **state)
{
    (void)state;
    fake_consensus_set_leader(f.scene.fake, false);
    fake_clock_advance_ms(&f.scene.clock, 2 * LEASE_MS);
    fake_consensus_set_leader(f.scene.fake, true);
    assert_true(health_is_alive(&f.core.health, 1, clock_monotonic_ms(&f.scene.clock.clock)));
    assert_non_null(coordinator_core_daemon(&f.core, &publish_daemon)->calls);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_deposed_leader_resets_every_daemon),
        TEST(test_new_leader_renews_leases_and_publishes_at_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
