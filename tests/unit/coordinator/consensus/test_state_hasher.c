/* SPDX-License-Identifier: Apache-2.0 */
/* The hash of a state depends neither on how the state was reached, nor on where it is hashed. */
#include "coordinator/consensus/state_hasher.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/checksum.h"
#include "common/base/knob.h"
#include "tests/lib/golden.h"
#include "tests/lib/golden_state.h"
#include "tests/lib/state_builder.h"

static struct state_builder b;
static struct state_report report;
static struct state_hasher hasher;
static enum { CHILD_WORKS, CHILD_FAILS, CHILD_HANGS } fault;

static void in_child(void)
{
    if (fault == CHILD_FAILS)
        _exit(1);
    while (fault == CHILD_HANGS)
        pause();
}

static int setup(void **state)
{
    (void)state;
    state_builder_init_at(&b, 5);
    state_builder_participants(&b, 1, 1);
    report = (struct state_report){0};
    hasher = (struct state_hasher){.report = &report, .may_fork = true};
    knobs_drawn[KNOB_SNAPSHOT_LOOP_BYTES] = 0;
    fault = CHILD_WORKS;
    return state_builder_db(&b, "d");
}

static int teardown(void **state)
{
    (void)state;
    state_builder_close(&b);
    return 0;
}

static uint64_t await_hash(void)
{
    for (state_hasher_poll(&hasher); report.is_running; state_hasher_poll(&hasher))
        usleep(1000);
    return report.hash;
}

static uint64_t hash_of(const struct state *state)
{
    state_hasher_start(&hasher, state, 1);
    return await_hash();
}

/* Makes the state count as large. Returns false in a sanitizer build, which never forks. */
static bool use_child(void)
{
    knobs_drawn[KNOB_SNAPSHOT_LOOP_BYTES] = 1;
    return snapshot_child_is_needed(&b.state);
}

static void test_replayed_and_restored_states_have_one_hash(void **state)
{
    const struct command command = {.type = COMMAND_HASH_STATE, .hash_state.leader = 3};
    struct state replayed;

    (void)state;
    state_builder_elapse(&b, 7000);
    assert_int_equal(command_level(&command), FEATURE_STATE_HASHES);
    assert_int_equal(state_builder_apply(&b, &command), 0);
    const uint64_t hash = hash_of(&b.state);
    assert_int_equal(hash, state_hash(&b.state));
    golden_replay_log(&b, "commands-v1-level5-hash-state.bin", &replayed);
    assert_int_equal(replayed.hash_request.elapsed_ms, 7000);
    assert_int_equal(hash_of(&replayed), hash);
    state_close(&replayed);
    state_builder_restore(&b);
    assert_int_equal(hash_of(&b.state), hash);
}

static void test_snapshot_of_level_4_keeps_its_hash(void **state)
{
    static const char *const names[] = {"snapshot-v9-level4.bin", "snapshot-v9-level4-fields.bin"};
    static uint8_t bytes[GOLDEN_BYTES_MAX];
    struct state decoded;

    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct slice stored = golden_read(names[i], NULL, bytes);

        state_init(&decoded);
        assert_int_equal(state_decode(&decoded, stored, NULL), 0);
        assert_int_equal(hash_of(&decoded), checksum64(stored.data, stored.len));
        state_close(&decoded);
    }
}

static void test_requests_are_skipped_while_one_runs(void **state)
{
    const uint64_t hash = state_hash(&b.state);

    (void)state;
    state_hasher_start(&hasher, &b.state, 7);
    assert_int_equal(state_builder_db(&b, "later"), 0);
    state_hasher_start(&hasher, &b.state, 8);
    assert_int_equal(await_hash(), hash);
    assert_int_equal(report.index, 7);
}

static void test_child_hashes_the_state_at_its_start(void **state)
{
    const uint64_t hash = state_hash(&b.state);

    (void)state;
    const bool forks = use_child();
    state_hasher_start(&hasher, &b.state, 7);
    assert_int_equal(hasher.child.pid != 0, forks);
    assert_int_equal(state_builder_db(&b, "later"), 0);
    assert_int_equal(await_hash(), hash);
}

static void test_child_that_fails_or_hangs_gives_no_hash(void **state)
{
    (void)state;
    if (!use_child())
        return;
    fault = CHILD_FAILS;
    assert_int_equal(hash_of(&b.state), 0);
    fault = CHILD_HANGS;
    state_hasher_start(&hasher, &b.state, 7);
    state_hasher_poll(&hasher);
    assert_true(report.is_running);
    state_hasher_reset(&hasher);
    assert_true(report.index == 0 && !report.is_running && hasher.child.pid == 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_replayed_and_restored_states_have_one_hash),
        TEST(test_snapshot_of_level_4_keeps_its_hash),
        TEST(test_requests_are_skipped_while_one_runs),
        TEST(test_child_hashes_the_state_at_its_start),
        TEST(test_child_that_fails_or_hangs_gives_no_hash),
    };

    pthread_atfork(NULL, NULL, in_child);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
