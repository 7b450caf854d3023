/* SPDX-License-Identifier: Apache-2.0 */
/* Membership planning, and the checks for dropping and joining. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/leader/membership/members_plan.h"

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
    struct tg_errmsg msg = {0};

    (void)state;
    assert_int_equal(members_check_drop(&servers, &two, 3, &msg),
                     0); /* the dead one can be dropped */
    assert_int_equal(members_check_drop(&servers, &two, 2, &msg), TG_REFUSED);
    assert_non_null(strstr(msg.text, "only 1 of the 2"));
    assert_int_equal(members_check_drop(&servers, &three, 2, &msg), 0);
    servers.list[2].role = CONSENSUS_STANDBY; /* a non-voter does not affect the quorum */
    assert_int_equal(members_check_drop(&servers, &two, 3, &msg), 0);
}

/* ---- assigning ids ---- */

struct assign_scene {
    struct coordinators list;
    struct coordinator_info own;
    struct members_view view;
    struct msg_coordinator candidate;
};

/* `count` voters, of which the first `alive` respond. Member i has the addresses "ci". */
static void set_scene(struct assign_scene *s, uint32_t count, uint32_t alive, const char *address)
{
    *s = (struct assign_scene){
        .list = list_of(count),
        .own = {.id = 1, .rpc = "c1"},
        .view = {.coordinators = &s->list, .servers = voters_of(count), .own = &s->own},
        .candidate = {.nonce = 7, .raft = "raft", .http = "http"}};
    for (uint32_t i = 0; i < count; i++)
        snprintf(s->list.list[i].rpc, ADDRESS_BYTES, "c%u", i + 1);
    s->view.alive = (struct members_alive){alive, {1, 2, 3, 4, 5}};
    snprintf(s->candidate.rpc, ADDRESS_BYTES, "%s", address);
}

static void expect_step(const struct assign_scene *s, enum members_assign_step step,
                        uint64_t wanted)
{
    uint64_t id = 0;

    assert_int_equal(members_plan_assign(&s->view, &s->candidate, &id, NULL), step);
    if (step != MEMBERS_ASSIGN_WAIT)
        assert_int_equal(id, wanted);
}

static void test_empty_directory_gets_a_new_id(void **state)
{
    static struct assign_scene s;

    (void)state;
    set_scene(&s, 3, 2, "c3");
    s.list.list[2].nonce = 7; /* even a copy of the directory that joined */
    expect_step(&s, MEMBERS_ASSIGN_DROP, 3);
    s.list.list[2].status = COORDINATOR_LEAVING;
    expect_step(&s, MEMBERS_ASSIGN_WAIT, 0);
    s.list.count = s.view.servers.count = 2;
    expect_step(&s, MEMBERS_ASSIGN_ADD, 4);
    s.list.count = 3;
    s.list.list[2].id = 4;
    s.list.list[2].status = COORDINATOR_JOINING;
    expect_step(&s, MEMBERS_ASSIGN_ADMITTED, 4);
    s.candidate.nonce = 8; /* it has started Raft, and restarted without a log */
    expect_step(&s, MEMBERS_ASSIGN_DROP, 4);
}

static void test_running_member_is_not_evicted(void **state)
{
    static struct assign_scene s;

    (void)state;
    set_scene(&s, 3, 3, "c3");
    expect_step(&s, MEMBERS_ASSIGN_WAIT, 0);
    s.list.list[2].status = COORDINATOR_JOINING;
    expect_step(&s, MEMBERS_ASSIGN_WAIT, 0);
    set_scene(&s, 5, 2, "c5"); /* no majority would be left */
    expect_step(&s, MEMBERS_ASSIGN_WAIT, 0);
}

static void test_assign_waits_for_other_changes(void **state)
{
    static struct assign_scene s;

    (void)state;
    set_scene(&s, 3, 3, "c4");
    s.list = list_of(2); /* id 3 is an initial member that is not listed yet */
    expect_step(&s, MEMBERS_ASSIGN_WAIT, 0);
    set_scene(&s, 3, 2, "c4");
    s.list.list[2].status = COORDINATOR_JOINING;
    expect_step(&s, MEMBERS_ASSIGN_WAIT, 0);
    s.view.joiner_is_gone = true;
    expect_step(&s, MEMBERS_ASSIGN_DROP, 3);
    set_scene(&s, 1, 1, "c2");
    expect_step(&s, MEMBERS_ASSIGN_ADD, 2);
    strcpy(s.own.rpc, "moved");
    expect_step(&s, MEMBERS_ASSIGN_WAIT, 0);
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
        cmocka_unit_test(test_empty_directory_gets_a_new_id),
        cmocka_unit_test(test_running_member_is_not_evicted),
        cmocka_unit_test(test_assign_waits_for_other_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
