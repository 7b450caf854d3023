/* SPDX-License-Identifier: Apache-2.0 */
/* What an empty coordinator without an id does. */
#include "coordinator/leader/membership/discovery_plan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static struct discovery_view view;
static struct discovery_plan plan;

/* Three empty coordinators with the nonces 10 to 12, as seen by one of them. */
static void all_empty(uint32_t self)
{
    view = (struct discovery_view){
        .nonce = 10 + self, .list_hash = 7, .bootstrap = true, .listed = 3, .count = 3};
    for (uint32_t i = 0; i < 3; i++) {
        struct discovery_peer *peer = &view.peers[i];

        snprintf(peer->rpc, sizeof peer->rpc, "c%u:9020", i);
        peer->responds = i != self;
        peer->status = (struct msg_status_reply){
            .phase = STATUS_JOINING, .nonce = 10 + i, .list_hash = 7, .coordinators.count = 1};
        memcpy(peer->status.coordinators.list[0].rpc, peer->rpc, sizeof peer->rpc);
    }
    view.own = view.peers[self].status.coordinators.list[0];
}

static void set_member(uint32_t i, uint64_t leader)
{
    view.peers[i].responds = true;
    view.peers[i].status =
        (struct msg_status_reply){.coordinator = i + 1, .leader = leader, .program_version = "0.2"};
}

static void expect(enum discovery_action action, const char *reason)
{
    discovery_plan(&view, &plan);
    assert_int_equal(plan.action, action);
    if (strstr(plan.reason.text, reason) == NULL)
        fail_msg("the reason is \"%s\"", plan.reason.text);
}

static void test_only_the_first_bootstraps(void **state)
{
    (void)state;
    all_empty(1);
    expect(DISCOVERY_WAIT, "waiting for c0:9020");
    all_empty(0);
    expect(DISCOVERY_BOOTSTRAP, "");
    assert_int_equal(plan.initial_members.members.count, 3);
    assert_int_equal(initial_member_id(&plan.initial_members, 10), 1);
    assert_int_equal(initial_member_id(&plan.initial_members, 12), 3);
    assert_string_equal(plan.initial_members.members.list[2].rpc, "c2:9020");
    view.listed = view.count = 1;
    expect(DISCOVERY_BOOTSTRAP, "");
    view.bootstrap = false;
    expect(DISCOVERY_WAIT, "set bootstrap");
}

static void test_bootstrap_needs_all(void **state)
{
    (void)state;
    all_empty(0);
    view.peers[2].responds = false;
    expect(DISCOVERY_WAIT, "c2:9020 does not respond");
    all_empty(0);
    view.peers[1].status.list_hash = 8;
    expect(DISCOVERY_WAIT, "option of c1:9020 differs");
    all_empty(0);
    view.peers[2].status = view.peers[1].status; /* a stale DNS record */
    expect(DISCOVERY_WAIT, "calls itself c1:9020");
    all_empty(0);
    view.peers[0].responds = true;
    strcpy(view.own.rpc, "c3:9020");
    expect(DISCOVERY_WAIT, "lacks this node");
}

static void test_earlier_cluster_prevents_bootstrap(void **state)
{
    (void)state;
    all_empty(0);
    view.knows_cluster = true;
    expect(DISCOVERY_WAIT, "has existed");
    all_empty(0);
    view.peers[2].status.in_cluster = true;
    expect(DISCOVERY_WAIT, "has existed");
    all_empty(0);
    view.count = 4; /* a member that is not listed has called */
    set_member(3, 0);
    expect(DISCOVERY_WAIT, "no leader responds");
}

static void test_initial_member_is_known_by_its_nonce(void **state)
{
    (void)state;
    all_empty(0);
    expect(DISCOVERY_BOOTSTRAP, "");
    const struct member_list initial_members = plan.initial_members;
    all_empty(2);
    set_member(0, 0);
    view.peers[0].status.initial_members = initial_members;
    expect(DISCOVERY_ADOPT, "");
    view.nonce = 99; /* it has lost its disk, and may have voted */
    expect(DISCOVERY_WAIT, "no leader responds");
    set_member(1, 2);
    expect(DISCOVERY_ASK, "");
    assert_int_equal(plan.peer, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_the_first_bootstraps),
        cmocka_unit_test(test_bootstrap_needs_all),
        cmocka_unit_test(test_earlier_cluster_prevents_bootstrap),
        cmocka_unit_test(test_initial_member_is_known_by_its_nonce),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
