/* SPDX-License-Identifier: Apache-2.0 */
/* The replicated list of coordinators (rule 12: coordinator ids are never reused). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/state_builder.h"

static struct state_builder b;

static int apply(enum command_type type, uint64_t id, uint64_t nonce)
{
    struct command command = {.type = type};

    command.coordinator.id = id;
    command.coordinator.nonce = nonce;
    if (type == COMMAND_COORDINATOR_BOOTSTRAP || type == COMMAND_COORDINATOR_ADD) {
        snprintf(command.coordinator.raft, ADDRESS_BYTES, "h%u:1", (unsigned)id);
        snprintf(command.coordinator.rpc, ADDRESS_BYTES, "h%u:2", (unsigned)id);
        snprintf(command.coordinator.http, ADDRESS_BYTES, "h%u:3", (unsigned)id);
    }
    return state_builder_apply(&b, &command);
}

static enum coordinator_status status_of(uint64_t id)
{
    const struct coordinator_record *record = coordinators_find(&b.state.coordinators, id);

    return record != NULL ? record->status : 0;
}

static int begin(void **state)
{
    (void)state;
    state_builder_init(&b);
    for (uint64_t id = 1; id <= 3; id++)
        assert_int_equal(apply(COMMAND_COORDINATOR_BOOTSTRAP, id, 0), 0);
    return 0;
}

static int end(void **state)
{
    (void)state;
    state_builder_close(&b);
    return 0;
}

static void test_add_then_promote(void **state)
{
    (void)state;
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 4, 77), 0);
    assert_int_equal(status_of(4), COORDINATOR_JOINING);
    assert_int_equal(apply(COMMAND_COORDINATOR_PROMOTE, 4, 0), 0);
    assert_int_equal(status_of(4), COORDINATOR_VOTING);
    assert_null(coordinators_changing(&b.state.coordinators));
}

static void test_commands_are_idempotent(void **state)
{
    (void)state;
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 4, 77), 0);
    uint64_t changes = b.state.coordinators.changes;
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 4, 77), 0);
    assert_true(b.last.repeated);
    assert_int_equal(apply(COMMAND_COORDINATOR_BOOTSTRAP, 1, 0), 0);
    assert_true(b.last.repeated);
    assert_int_equal(b.state.coordinators.changes, changes);
}

static void test_ids_are_not_reused(void **state)
{
    (void)state;
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 2, 77), TG_EXISTS);
    assert_int_equal(apply(COMMAND_COORDINATOR_DROP, 2, 0), 0);
    assert_int_equal(apply(COMMAND_COORDINATOR_GONE, 2, 0), 0);
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 2, 77), TG_EXISTS);
    assert_non_null(strstr(b.last.msg.text, "the next free id is 4"));
    assert_true(coordinators_was_removed(&b.state.coordinators, 2));
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 9, 77), 0); /* ids may be skipped */
    assert_int_equal(apply(COMMAND_COORDINATOR_PROMOTE, 9, 0), 0);
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 4, 77),
                     TG_EXISTS); /* a skipped id is used up */
}

static void test_concurrent_changes_fail(void **state)
{
    (void)state;
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 4, 77), 0);
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 5, 78), TG_REFUSED);
    assert_int_equal(apply(COMMAND_COORDINATOR_DROP, 1, 0), TG_REFUSED);
    assert_int_equal(apply(COMMAND_COORDINATOR_DROP, 4, 0),
                     0); /* a pending join can be cancelled */
    assert_int_equal(status_of(4), COORDINATOR_LEAVING);
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 5, 78), TG_REFUSED);
    assert_int_equal(apply(COMMAND_COORDINATOR_PROMOTE, 4, 0), TG_STALE);
    assert_int_equal(apply(COMMAND_COORDINATOR_GONE, 4, 0), 0);
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 5, 78), 0);
}

static void test_last_voter_cannot_be_dropped(void **state)
{
    (void)state;
    for (uint64_t id = 1; id <= 2; id++) {
        assert_int_equal(apply(COMMAND_COORDINATOR_DROP, id, 0), 0);
        assert_int_equal(apply(COMMAND_COORDINATOR_GONE, id, 0), 0);
    }
    assert_int_equal(apply(COMMAND_COORDINATOR_DROP, 3, 0), TG_REFUSED);
    assert_int_equal(apply(COMMAND_COORDINATOR_DROP, 8, 0), TG_NOT_FOUND);
}

static void test_addresses_are_unique(void **state)
{
    struct command command = {
        .type = COMMAND_COORDINATOR_ADD,
        .coordinator = {.id = 4, .nonce = 1, .raft = "h1:1", .rpc = "h4:2", .http = "h4:3"}};

    (void)state;
    assert_int_equal(state_builder_apply(&b, &command), TG_EXISTS);
}

static void test_coordinator_limit(void **state)
{
    (void)state;
    for (uint64_t id = 4; id <= COORDINATORS_MAX; id++) {
        assert_int_equal(apply(COMMAND_COORDINATOR_ADD, id, 7), 0);
        assert_int_equal(apply(COMMAND_COORDINATOR_PROMOTE, id, 0), 0);
    }
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, COORDINATORS_MAX + 1, 7), TG_LIMIT);
}

static void test_snapshot_round_trip(void **state)
{
    (void)state;
    assert_int_equal(apply(COMMAND_COORDINATOR_DROP, 2, 0), 0);
    assert_int_equal(apply(COMMAND_COORDINATOR_GONE, 2, 0), 0);
    assert_int_equal(apply(COMMAND_COORDINATOR_ADD, 4, 77), 0);
    struct coordinators before = b.state.coordinators;
    uint64_t hash = state_hash(&b.state);
    state_builder_restore(&b);
    assert_memory_equal(&b.state.coordinators, &before, sizeof before);
    assert_int_equal(state_hash(&b.state), hash);
}

static void test_set_address(void **state)
{
    (void)state;
    const struct coordinators *list = &b.state.coordinators;
    uint64_t changes = list->changes;
    /* The addresses of coordinator 3, as in the first step of a swap. */
    struct command command = {
        .type = COMMAND_COORDINATOR_SET_ADDRESS,
        .coordinator = {.id = 2, .raft = "h3:1", .rpc = "h3:2", .http = "h3:3"}};
    for (int retry = 0; retry < 2; retry++) {
        assert_int_equal(state_builder_apply(&b, &command), 0);
        assert_int_equal(b.last.repeated, retry);
        assert_int_equal(list->changes, changes + 1);
    }
    state_builder_verify(&b);
    assert_true(coordinator_is_at(coordinators_find(list, 2), "h3:1", "h3:2", "h3:3"));
    assert_int_equal(status_of(2), COORDINATOR_VOTING);
    command.coordinator.id = 9;
    assert_int_equal(state_builder_apply(&b, &command), TG_NOT_FOUND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_add_then_promote, begin, end),
        cmocka_unit_test_setup_teardown(test_commands_are_idempotent, begin, end),
        cmocka_unit_test_setup_teardown(test_ids_are_not_reused, begin, end),
        cmocka_unit_test_setup_teardown(test_concurrent_changes_fail, begin, end),
        cmocka_unit_test_setup_teardown(test_last_voter_cannot_be_dropped, begin, end),
        cmocka_unit_test_setup_teardown(test_addresses_are_unique, begin, end),
        cmocka_unit_test_setup_teardown(test_coordinator_limit, begin, end),
        cmocka_unit_test_setup_teardown(test_snapshot_round_trip, begin, end),
        cmocka_unit_test_setup_teardown(test_set_address, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
