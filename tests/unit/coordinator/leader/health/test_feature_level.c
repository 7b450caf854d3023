/* SPDX-License-Identifier: Apache-2.0 */
/* Raising the feature level, and refusing nodes below it. */
#include "coordinator/leader/health/feature_level.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/state_builder.h"

enum { OLD = FEATURE_LEVEL_MAX, NEW = OLD + 1, NOW_US = 1000 };

/* Bypasses the codec, which rejects levels above this build's. */
static int apply(struct state_builder *b, struct command command)
{
    state_apply(&b->state, &command, &b->last);
    return b->last.err;
}

static int start_participant(struct state_builder *b, uint32_t level)
{
    return apply(
        b, (struct command){
               .type = COMMAND_PARTICIPANT_REGISTER,
               .participant = {.message = {.node_uuid = "one",
                                           .previous_nonce = b->state.participants.list[0].nonce,
                                           .new_nonce = b->next_nonce++},
                               .feature_level = level}});
}

static int add_coordinator(struct state_builder *b, uint32_t level)
{
    return apply(b, (struct command){.type = COMMAND_COORDINATOR_ADD,
                                     .coordinator = {2, 1, "h:1", "h:2", "h:3", level}});
}

static int raise_level(struct state_builder *b, uint32_t level, uint64_t changes)
{
    return apply(b, (struct command){.type = COMMAND_RAISE_FEATURE_LEVEL,
                                     .feature_level = {level, changes}});
}

static int setup(void **state)
{
    static struct state_builder builder;
    state_builder_init_at(&builder, FEATURE_LEVEL_MIN);
    *state = &builder;
    return apply(&builder,
                 (struct command){.type = COMMAND_COORDINATOR_BOOTSTRAP, .coordinator.id = 1});
}

static int teardown(void **state)
{
    state_builder_close(*state);
    return 0;
}

static void test_every_node_must_accept(void **state)
{
    struct state_builder *b = *state;
    struct peer_table peers = {.count = 1,
                               .list = {{.id = 2, .sent_us = NOW_US, .feature_level = OLD}}};

    assert_int_equal(add_coordinator(b, OLD), 0);
    assert_int_equal(start_participant(b, NEW), 0);
    assert_int_equal(feature_level_accepted(&b->state, &peers, 1, NEW, NOW_US), OLD);
    peers.list[0].feature_level = NEW;
    assert_int_equal(feature_level_accepted(&b->state, &peers, 1, NEW, NOW_US), NEW);
    assert_int_equal(feature_level_accepted(&b->state, &peers, 1, OLD, NOW_US), OLD);
    assert_int_equal(feature_level_accepted(&b->state, &peers, 1, NEW, PEER_ALIVE_MS * 2000), 0);
    assert_int_equal(start_participant(b, OLD), 0);
    assert_int_equal(feature_level_accepted(&b->state, &peers, 1, NEW, NOW_US), OLD);
}

static void test_status_must_be_newer_than_the_last_upgrade(void **state)
{
    struct state_builder *b = *state;
    struct peer_table peers = {.count = 1, .list = {{.id = 2, .sent_us = 10}}};
    struct feature_level_candidate candidate = {0};

    assert_int_equal(add_coordinator(b, OLD), 0);
    feature_level_confirmed(&candidate, OLD, &b->state, &peers, 5);
    assert_int_equal(feature_level_confirmed(&candidate, OLD, &b->state, &peers, 15), OLD);
    /* The last participant is upgraded. Coordinator 2 may have been rolled back since time 10. */
    assert_int_equal(feature_level_confirmed(&candidate, NEW, &b->state, &peers, 20), 0);
    assert_int_equal(feature_level_confirmed(&candidate, NEW, &b->state, &peers, 30), 0);
    peers.list[0].sent_us = 25;
    assert_int_equal(feature_level_confirmed(&candidate, NEW, &b->state, &peers, 40), NEW);
    /* After an interruption, the wait starts again. */
    assert_int_equal(feature_level_confirmed(&candidate, 0, &b->state, &peers, 50), 0);
    peers.list[0].sent_us = 55;
    assert_int_equal(feature_level_confirmed(&candidate, NEW, &b->state, &peers, 60), 0);
}

static void test_node_that_arrives_first_prevents_raise(void **state)
{
    struct state_builder *b = *state;
    uint64_t changes = b->state.coordinators.changes;

    assert_int_equal(start_participant(b, OLD), 0);
    assert_int_equal(raise_level(b, NEW, changes), TG_STALE);
    assert_int_equal(start_participant(b, NEW), 0);
    assert_int_equal(add_coordinator(b, OLD), 0);
    assert_int_equal(raise_level(b, NEW, changes), TG_STALE);
    assert_int_equal(b->state.feature_level, FEATURE_LEVEL_MIN);
}

static void test_old_nodes_are_refused(void **state)
{
    struct state_builder *b = *state;

    assert_int_equal(raise_level(b, NEW, b->state.coordinators.changes), 0);
    assert_int_equal(raise_level(b, OLD, b->state.coordinators.changes), 0);
    assert_int_equal(b->state.feature_level, NEW);
    assert_int_equal(start_participant(b, OLD), TG_REFUSED);
    assert_int_equal(add_coordinator(b, OLD), TG_REFUSED);
    assert_int_equal(start_participant(b, NEW), 0);
    assert_int_equal(add_coordinator(b, NEW), 0);
}

static void test_only_a_new_cluster_starts_at_the_level_of_its_leader(void **state)
{
    struct state_builder *b = *state;
    struct command init = {.type = COMMAND_CLUSTER_INIT, .cluster_init = {"uuid", OLD}};

    assert_int_equal(apply(b, init), 0);
    assert_int_equal(b->state.feature_level, FEATURE_LEVEL_MIN);
    b->state.cluster_uuid[0] = '\0';
    assert_int_equal(apply(b, init), 0);
    assert_int_equal(b->state.feature_level, OLD);
}

static void test_unknown_level_is_not_decoded(void **state)
{
    (void)state;
    for (uint32_t level = OLD; level <= NEW; level++) {
        struct command command = {.type = COMMAND_RAISE_FEATURE_LEVEL,
                                  .feature_level.level = level};
        struct buf bytes = BUF_INIT;

        command_encode(&command, &bytes);
        struct cursor cursor;
        cursor_init(&cursor, bytes.data, bytes.len);
        assert_int_equal(command_decode(&cursor, &command), level == OLD ? 0 : TG_UNSUPPORTED);
        buf_close(&bytes);
    }
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_every_node_must_accept),
        TEST(test_status_must_be_newer_than_the_last_upgrade),
        TEST(test_node_that_arrives_first_prevents_raise),
        TEST(test_old_nodes_are_refused),
        TEST(test_only_a_new_cluster_starts_at_the_level_of_its_leader),
        TEST(test_unknown_level_is_not_decoded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
