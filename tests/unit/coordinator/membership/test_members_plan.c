/* SPDX-License-Identifier: Apache-2.0 */
/* Membership planning, and the checks for dropping and joining. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "coordinator/membership/members_plan.h"

static struct coordinators list_of(uint32_t count)
{
    struct coordinators list = {.next_id = count + 1, .count = count};

    for (uint32_t i = 0; i < count; i++) {
        list.list[i].id = i + 1;
        list.list[i].status = COORDINATOR_VOTING;
    }
    return list;
}

static struct consensus_servers voters_of(uint32_t count)
{
    struct consensus_servers servers = {.count = count, .last_index = 10000};

    for (uint32_t i = 0; i < count; i++)
        servers.list[i] = (struct consensus_server){i + 1, CONSENSUS_VOTER, 10000};
    return servers;
}

static void expect(const struct coordinators *list, const struct consensus_servers *servers,
                   struct members_plan wanted)
{
    struct members_plan plan = members_plan(list, servers, 1);

    assert_int_equal(plan.action, wanted.action);
    assert_int_equal(plan.id, wanted.id);
    assert_int_equal(plan.command, wanted.command);
    assert_int_equal(plan.step, wanted.step);
}

static void test_converged_membership_needs_no_action(void **state)
{
    struct coordinators list = list_of(3);
    struct consensus_servers servers = voters_of(3);

    (void)state;
    expect(&list, &servers, (struct members_plan){.action = MEMBERS_IDLE});
}

static void test_initial_members_are_recorded_in_id_order(void **state)
{
    struct coordinators list = {0};
    struct consensus_servers servers = voters_of(3);

    (void)state;
    servers.list[0].id = 3;
    servers.list[2].id = 1;
    expect(&list, &servers,
           (struct members_plan){MEMBERS_PROPOSE, 1, COMMAND_COORDINATOR_BOOTSTRAP, 0});
}

static void test_join_sequence(void **state)
{
    struct coordinators list = list_of(4);
    struct consensus_servers servers = voters_of(3);
    struct consensus_server *fourth = &servers.list[3];

    (void)state;
    list.list[3].status = COORDINATOR_JOINING;
    expect(&list, &servers, (struct members_plan){MEMBERS_STEP, 4, 0, CONSENSUS_STEP_ADD});
    servers.count = 4;
    *fourth = (struct consensus_server){4, CONSENSUS_SPARE, 0};
    expect(&list, &servers, (struct members_plan){MEMBERS_STEP, 4, 0, CONSENSUS_STEP_STANDBY});
    fourth->role = CONSENSUS_STANDBY;
    expect(&list, &servers,
           (struct members_plan){.action = MEMBERS_IDLE}); /* nothing replicated yet */
    fourth->match_index = servers.last_index - MEMBERS_LAG_MAX - 1;
    expect(&list, &servers, (struct members_plan){.action = MEMBERS_IDLE}); /* still lagging */
    fourth->match_index++;
    expect(&list, &servers,
           (struct members_plan){MEMBERS_PROPOSE, 4, COMMAND_COORDINATOR_PROMOTE, 0});
    list.list[3].status = COORDINATOR_VOTING;
    expect(&list, &servers, (struct members_plan){MEMBERS_STEP, 4, 0, CONSENSUS_STEP_VOTER});
    fourth->role = CONSENSUS_VOTER;
    expect(&list, &servers, (struct members_plan){.action = MEMBERS_IDLE});
}

static void test_leave_sequence(void **state)
{
    struct coordinators list = list_of(3);
    struct consensus_servers servers = voters_of(3);

    (void)state;
    list.list[2].status = COORDINATOR_LEAVING;
    expect(&list, &servers, (struct members_plan){MEMBERS_STEP, 3, 0, CONSENSUS_STEP_REMOVE});
    servers.count = 2;
    expect(&list, &servers, (struct members_plan){MEMBERS_PROPOSE, 3, COMMAND_COORDINATOR_GONE, 0});
}

/* Coordinator 4 died before Raft made it a voter. */
static void test_stalled_promotion_blocks_no_other_change(void **state)
{
    struct coordinators list = list_of(5);
    struct consensus_servers servers = voters_of(4);

    (void)state;
    servers.list[3].role = CONSENSUS_STANDBY;
    list.list[4].status = COORDINATOR_JOINING;
    expect(&list, &servers, (struct members_plan){MEMBERS_STEP, 5, 0, CONSENSUS_STEP_ADD});
    list.list[4].status = COORDINATOR_LEAVING;
    expect(&list, &servers, (struct members_plan){MEMBERS_PROPOSE, 5, COMMAND_COORDINATOR_GONE, 0});

    /* Nor does a join that is waiting block the promotion. */
    list.list[4].status = COORDINATOR_JOINING;
    servers.list[servers.count++] = (struct consensus_server){5, CONSENSUS_STANDBY, 0};
    expect(&list, &servers, (struct members_plan){MEMBERS_STEP, 4, 0, CONSENSUS_STEP_VOTER});
}

static void test_leaving_leader_transfers_first(void **state)
{
    struct coordinators list = list_of(3);
    struct consensus_servers servers = voters_of(3);

    (void)state;
    list.list[0].status = COORDINATOR_LEAVING;
    expect(&list, &servers, (struct members_plan){.action = MEMBERS_TRANSFER, .id = 1});
}

static void test_waits_for_pending_change(void **state)
{
    struct coordinators list = list_of(3);
    struct consensus_servers servers = voters_of(3);

    (void)state;
    list.list[2].status = COORDINATOR_LEAVING;
    servers.changing = true;
    expect(&list, &servers, (struct members_plan){.action = MEMBERS_IDLE});
}

static void test_member_excluded_by_recovery_is_removed(void **state)
{
    struct coordinators list = list_of(3);
    struct consensus_servers servers = voters_of(1);

    (void)state;
    expect(&list, &servers, (struct members_plan){MEMBERS_PROPOSE, 2, COMMAND_COORDINATOR_GONE, 0});
}

static void test_drop_that_loses_quorum_is_refused(void **state)
{
    struct consensus_servers servers = voters_of(3);
    struct members_alive two = {2, {1, 2}};
    struct members_alive three = {3, {1, 2, 3}};
    struct tg_errmsg msg = {{0}};

    (void)state;
    assert_int_equal(members_check_drop(&servers, &two, 3, &msg),
                     0); /* the dead one can be dropped */
    assert_int_equal(members_check_drop(&servers, &two, 2, &msg), TG_REFUSED);
    assert_non_null(strstr(msg.text, "only 1 of the 2"));
    assert_int_equal(members_check_drop(&servers, &three, 2, &msg), 0);
    servers.list[2].role = CONSENSUS_STANDBY; /* a non-voter does not affect the quorum */
    assert_int_equal(members_check_drop(&servers, &two, 3, &msg), 0);
}

static void test_join_requires_admission(void **state)
{
    struct coordinators list = list_of(3);
    struct tg_errmsg msg = {{0}};

    (void)state;
    assert_int_equal(members_check_join(&list, 4, 7, &msg), MEMBERS_JOIN_WAIT);
    assert_int_equal(members_check_join(&list, 3, 7, &msg), MEMBERS_JOIN_REFUSED);
    assert_non_null(strstr(msg.text, "the next free id is 4"));
    list = list_of(4);
    list.list[3].status = COORDINATOR_JOINING;
    list.list[3].nonce = 7;
    assert_int_equal(members_check_join(&list, 4, 7, &msg), MEMBERS_JOIN_ADMITTED);
    assert_int_equal(members_check_join(&list, 4, 8, &msg), MEMBERS_JOIN_REFUSED);
    list.list[3].status = COORDINATOR_VOTING; /* it lost its log and may have voted */
    assert_int_equal(members_check_join(&list, 4, 7, &msg), MEMBERS_JOIN_REFUSED);
    list.count = 3; /* dropped */
    assert_int_equal(members_check_join(&list, 4, 7, &msg), MEMBERS_JOIN_REFUSED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_converged_membership_needs_no_action),
        cmocka_unit_test(test_initial_members_are_recorded_in_id_order),
        cmocka_unit_test(test_join_sequence),
        cmocka_unit_test(test_leave_sequence),
        cmocka_unit_test(test_stalled_promotion_blocks_no_other_change),
        cmocka_unit_test(test_leaving_leader_transfers_first),
        cmocka_unit_test(test_waits_for_pending_change),
        cmocka_unit_test(test_member_excluded_by_recovery_is_removed),
        cmocka_unit_test(test_drop_that_loses_quorum_is_refused),
        cmocka_unit_test(test_join_requires_admission),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
