/* SPDX-License-Identifier: Apache-2.0 */
/* Participant registration and fencing (rule 13: stale participants are fenced). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/machine/state/state.h"
#include "tests/lib/state_builder.h"

static int setup(void **state)
{
    static struct state_builder builder;
    state_builder_init(&builder);
    *state = &builder;
    return 0;
}
static int teardown(void **state)
{
    state_builder_close(*state);
    return 0;
}

static int register_node(struct state_builder *b, node_id wanted, const char *uuid,
                         uint64_t previous, uint64_t nonce)
{
    struct command command = {.type = COMMAND_PARTICIPANT_REGISTER};
    struct msg_register *message = &command.participant.message;
    message->requested_id = wanted;
    snprintf(message->node_uuid, sizeof message->node_uuid, "%s", uuid);
    message->previous_nonce = previous;
    message->new_nonce = nonce;
    if (previous != 0)
        memcpy(message->cluster_uuid, b->state.cluster_uuid, sizeof message->cluster_uuid);
    snprintf(message->rpc, sizeof message->rpc, "127.0.0.1:%u", (unsigned)(9000 + nonce));
    return state_builder_apply(b, &command);
}

static void test_new_nodes_get_lowest_free_id(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(register_node(b, 2, "two", 0, 10), 0);
    assert_int_equal(b->last.node, 2);
    assert_int_equal(register_node(b, 0, "one", 0, 11), 0);
    assert_int_equal(b->last.node, 1);
    assert_int_equal(register_node(b, 0, "three", 0, 12), 0);
    assert_int_equal(b->last.node, 3);
    assert_int_equal(register_node(b, 2, "four", 0, 13), TG_REFUSED);
    assert_int_equal(b->state.participants.count, 3);
}

static void test_restart_updates_epoch_and_address(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(register_node(b, 0, "a", 0, 10), 0);
    uint64_t first = b->last.epoch;
    assert_int_equal(register_node(b, 0, "b", 0, 20), 0);
    assert_true(b->last.epoch > first);
    assert_int_equal(register_node(b, 1, "a", 10, 11), 0);
    assert_int_equal(b->last.node, 1);
    assert_true(b->last.epoch > first + 1);
    assert_true(participants_is_current(&b->state.participants, 1, b->last.epoch));
    assert_false(participants_is_current(&b->state.participants, 1, first));
    assert_string_equal(participants_find(&b->state.participants, 1)->rpc, "127.0.0.1:9011");
}

static void test_registration_is_idempotent(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(register_node(b, 0, "a", 0, 10), 0);
    uint64_t epoch = b->last.epoch;
    assert_int_equal(register_node(b, 0, "a", 0, 10), 0);
    assert_true(b->last.repeated);
    assert_int_equal(b->last.epoch, epoch);
    assert_int_equal(register_node(b, 1, "a", 10, 11), 0);
    epoch = b->last.epoch;
    assert_int_equal(register_node(b, 1, "a", 10, 11), 0);
    assert_true(b->last.repeated);
    assert_int_equal(b->last.epoch, epoch);
}

static int rejoin_node(struct state_builder *b, node_id wanted, const char *uuid, uint64_t nonce)
{
    struct command command = {.type = COMMAND_PARTICIPANT_REJOIN};
    struct msg_register *message = &command.participant.message;
    message->requested_id = wanted;
    message->new_nonce = nonce;
    snprintf(message->node_uuid, sizeof message->node_uuid, "%s", uuid);
    return state_builder_apply(b, &command);
}

static void test_delayed_registration_is_fenced(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(register_node(b, 0, "a", 0, 10), 0);
    assert_int_equal(rejoin_node(b, 1, "a", 11), 0);
    assert_int_equal(rejoin_node(b, 1, "a", 11), 0); /* retry after a lost response */
    assert_true(b->last.repeated);
    assert_int_equal(register_node(b, 1, "a", 11, 12), 0);
    uint64_t epoch = b->last.epoch;
    assert_int_equal(rejoin_node(b, 1, "a", 11), TG_FENCED);
    assert_int_equal(rejoin_node(b, 0, "a", 10), TG_FENCED);
    assert_true(participants_is_current(&b->state.participants, 1, epoch));
    /* Another directory has replaced it. */
    assert_int_equal(rejoin_node(b, 1, "b", 20), 0);
    epoch = b->last.epoch;
    assert_int_equal(rejoin_node(b, 1, "a", 11), TG_FENCED);
    assert_true(participants_is_current(&b->state.participants, 1, epoch));
    /* A new start from the old directory has a new nonce, so it is not a delayed request. */
    assert_int_equal(rejoin_node(b, 1, "a", 13), 0);
    for (uint64_t nonce = 100; nonce < 120; nonce++)
        assert_int_equal(rejoin_node(b, 1, "a", nonce), 0);
    assert_int_equal(participants_find(&b->state.participants, 1)->old_nonce_count,
                     PARTICIPANT_STARTS_KEPT);
    for (uint64_t nonce = 119 - PARTICIPANT_STARTS_KEPT; nonce < 119; nonce++)
        assert_int_equal(rejoin_node(b, 1, "a", nonce), TG_FENCED);
}

static void test_dropped_nodes_are_remembered(void **state)
{
    struct state_builder *b = *state;
    char uuid[UUID_BYTES];
    for (unsigned i = 0; i <= PARTICIPANTS_DROPPED_KEPT; i++) {
        snprintf(uuid, sizeof uuid, "dropped-%u", i);
        assert_int_equal(register_node(b, 0, uuid, 0, 10 + i), 0);
        participants_remove(&b->state.participants, b->last.node);
        assert_int_equal(register_node(b, 0, uuid, 0, 10 + i), TG_REFUSED);
    }
    assert_int_equal(b->state.participants.dropped_count, PARTICIPANTS_DROPPED_KEPT);
    assert_int_equal(register_node(b, 0, "dropped-1", 0, 11), TG_REFUSED);
    assert_int_equal(rejoin_node(b, 0, "dropped-1", 2000), TG_REFUSED);
    /* A dropped participant cannot rejoin either. */
    assert_int_equal(rejoin_node(b, 1, "another", 2001), TG_REFUSED);
    assert_non_null(strstr(b->last.msg.text, "was dropped"));
    assert_int_equal(rejoin_node(b, PARTICIPANTS_DROPPED_KEPT + 2, "new", 2002), 0);
    assert_int_equal(register_node(b, 0, "dropped-0", 0, 10), 0); /* the oldest was evicted */
}

/* Dropping the highest possible id must still give a valid snapshot. */
static void test_drop_highest_id(void **state)
{
    struct state_builder *b = *state;
    struct command drop = {.type = COMMAND_NODE_DROP, .node = {.node = NODE_ID_MAX}};

    assert_int_equal(register_node(b, UINT32_MAX, "u-last", 0, 7), TG_REFUSED);
    assert_int_equal(register_node(b, NODE_ID_MAX, "u-high", 0, 8), 0);
    drop.node.epoch = b->last.epoch;
    assert_int_equal(state_builder_apply(b, &drop), 0);
    assert_int_equal(register_node(b, 0, "u-next", 0, 9), 0);
    assert_int_equal(b->last.node, NODE_ID_MAX + 1);
    state_builder_restore(b);
}

static void test_copied_directory_is_fenced(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(register_node(b, 0, "a", 0, 10), 0);
    /* Two processes start from the same directory: both present nonce 10. */
    assert_int_equal(register_node(b, 1, "a", 10, 11), 0);
    assert_int_equal(register_node(b, 1, "a", 10, 12), TG_FENCED);
    assert_true(participants_is_current(&b->state.participants, 1, 2));
    /* An emptied directory with a copied uuid. */
    assert_int_equal(register_node(b, 1, "a", 0, 13), TG_FENCED);
}

static void test_unknown_directory_is_refused(void **state)
{
    struct state_builder *b = *state;
    struct command command = {.type = COMMAND_PARTICIPANT_REGISTER};
    strcpy(command.participant.message.node_uuid, "a");
    strcpy(command.participant.message.cluster_uuid, "another-cluster");
    command.participant.message.new_nonce = 1;
    assert_int_equal(state_builder_apply(b, &command), TG_REFUSED);
    assert_non_null(strstr(b->last.msg.text, "another-cluster"));
    /* An unregistered directory that claims to belong to this cluster. */
    assert_int_equal(register_node(b, 0, "a", 5, 6), TG_REFUSED);
    /* A registered directory with a different id. */
    assert_int_equal(register_node(b, 1, "a", 0, 10), 0);
    assert_int_equal(register_node(b, 2, "a", 10, 11), TG_REFUSED);
    assert_int_equal(b->state.participants.count, 1);
}

static void test_participant_limit(void **state)
{
    struct state_builder *b = *state;
    state_builder_participants(b, 1, NODES_MAX);
    assert_int_equal(register_node(b, 0, "one too many", 0, 10000), TG_LIMIT);
}

static void test_register_before_cluster_init_fails(void **state)
{
    struct state_builder *b = *state;
    struct state empty;
    state_init(&empty);
    struct command command = {.type = COMMAND_PARTICIPANT_REGISTER};
    strcpy(command.participant.message.node_uuid, "a");
    command.participant.message.new_nonce = 1;
    struct apply_result result;
    state_apply(&empty, &command, &result);
    assert_int_equal(result.err, TG_REFUSED);
    state_close(&empty);
    /* A second uuid changes nothing. */
    struct command init = {.type = COMMAND_CLUSTER_INIT};
    strcpy(init.cluster_init.uuid, "other");
    char before[UUID_BYTES];
    memcpy(before, b->state.cluster_uuid, sizeof before);
    assert_int_equal(state_builder_apply(b, &init), 0);
    assert_true(b->last.repeated);
    assert_string_equal(b->state.cluster_uuid, before);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_new_nodes_get_lowest_free_id),
        TEST(test_restart_updates_epoch_and_address),
        TEST(test_registration_is_idempotent),
        TEST(test_delayed_registration_is_fenced),
        TEST(test_dropped_nodes_are_remembered),
        TEST(test_drop_highest_id),
        TEST(test_copied_directory_is_fenced),
        TEST(test_unknown_directory_is_refused),
        TEST(test_participant_limit),
        TEST(test_register_before_cluster_init_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
