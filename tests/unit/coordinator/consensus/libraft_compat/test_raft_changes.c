/* SPDX-License-Identifier: Apache-2.0 */
/* One real follower that is sent entries with changes among them: it knows which configuration is
 * in force, which is committed, and which it falls back to. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <raft.h>

#include "coordinator/consensus/libraft_compat/raft_guard.h"
#include "tests/lib/mem_raft_io.h"
#include "tests/lib/sim_world.h"

enum { LEADER = 2, STEP_US = 20 * 1000 };

struct scene {
    struct sim_world world;
    struct mem_raft *mem;
    struct raft_guard guard; /* raft.data */
    struct raft raft;
    struct raft_fsm fsm;
    raft_io_recv_cb recv;
    int (*start)(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv);
};

static struct scene *now; /* raft_io has no room for a word of the test's */

static int on_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
    (void)fsm;
    (void)buf;
    *result = NULL;
    return 0;
}

static int on_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    (void)fsm;
    (void)bufs;
    (void)n_bufs;
    return RAFT_BUSY;
}

static int on_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
    now->recv = recv;
    return now->start(io, msecs, tick, recv);
}

static void on_turn(void *data, unsigned i)
{
    (void)data;
    (void)i;
}

static void on_closed(struct raft *raft)
{
    (void)raft;
}

/* Of so many servers, all of them voters. */
static void configuration_of(struct raft_configuration *configuration, unsigned count)
{
    raft_configuration_init(configuration);
    for (unsigned k = 1; k <= count; k++) {
        const char address[2] = {(char)('0' + k), '\0'};
        assert_int_equal(raft_configuration_add(configuration, k, address, RAFT_VOTER), 0);
    }
}

static int setup(void **state)
{
    struct scene *scene = calloc(1, sizeof *scene);
    struct mem_raft_options options;
    struct raft_configuration configuration;
    assert_non_null(scene);
    now = scene;
    sim_world_init(&scene->world, 1);
    mem_raft_options_init(&options);
    scene->mem = mem_raft_open(&scene->world, 3, &options);
    mem_raft_set_turn(scene->mem, on_turn, scene);
    struct raft_io *io = mem_raft_boot(scene->mem, 0);
    scene->fsm = (struct raft_fsm){.version = 1, .apply = on_apply, .snapshot = on_snapshot};
    scene->raft.data = &scene->guard;
    assert_int_equal(raft_init(&scene->raft, io, &scene->fsm, 1, "1"), 0);
    raft_set_election_timeout(&scene->raft, 60 * 1000);
    raft_set_heartbeat_timeout(&scene->raft, 50);
    scene->start = io->start;
    io->start = on_start;
    raft_guard_attach(&scene->guard, &scene->raft);
    configuration_of(&configuration, 3);
    assert_int_equal(raft_bootstrap(&scene->raft, &configuration), 0);
    raft_configuration_close(&configuration);
    assert_int_equal(raft_start(&scene->raft), 0);
    *state = scene;
    return 0;
}

static int teardown(void **state)
{
    struct scene *scene = *state;
    mem_raft_crash(scene->mem, 0);
    raft_guard_detach(&scene->guard);
    raft_close(&scene->raft, on_closed);
    sim_world_run(&scene->world, 1000);
    sim_world_close(&scene->world);
    mem_raft_close(scene->mem);
    free(scene);
    return 0;
}

/* Sends what stands behind prev: '.' is a command, a digit a configuration of so many servers. */
static void send(struct scene *scene, raft_term term, raft_index prev, raft_term prev_term,
                 const char *what, raft_index commit)
{
    struct raft_message message = {
        .type = RAFT_APPEND_ENTRIES, .server_id = LEADER, .server_address = "2"};
    struct raft_append_entries *args = &message.append_entries;
    struct raft_buffer each[16] = {0};
    size_t total = 0;
    unsigned count = (unsigned)strlen(what);
    for (unsigned i = 0; i < count; i++) {
        struct raft_configuration configuration;
        configuration_of(&configuration, what[i] == '.' ? 1 : (unsigned)(what[i] - '0'));
        assert_int_equal(raft_configuration_encode(&configuration, &each[i]), 0);
        raft_configuration_close(&configuration);
        total += each[i].len;
    }
    char *batch = count > 0 ? raft_malloc(total) : NULL, *at = batch;
    args->term = term;
    args->prev_log_index = prev;
    args->prev_log_term = prev_term;
    args->leader_commit = commit;
    args->entries = count > 0 ? raft_calloc(count, sizeof *args->entries) : NULL;
    args->n_entries = count;
    for (unsigned i = 0; i < count; i++) {
        args->entries[i].term = term;
        args->entries[i].type = what[i] == '.' ? RAFT_COMMAND : RAFT_CHANGE;
        args->entries[i].buf = (struct raft_buffer){at, each[i].len};
        args->entries[i].batch = batch;
        memcpy(at, each[i].base, each[i].len);
        at += each[i].len;
        raft_free(each[i].base);
    }
    scene->recv(scene->raft.io, &message);
    sim_world_run(&scene->world, STEP_US);
}

static void is(const struct scene *scene, unsigned servers, raft_index open, raft_index committed,
               unsigned committed_servers)
{
    assert_int_equal(scene->raft.configuration.n, servers);
    assert_int_equal(scene->raft.configuration_uncommitted_index, open);
    assert_int_equal(scene->raft.configuration_committed_index, committed);
    assert_int_equal(scene->raft.configuration_committed.n, committed_servers);
}

static void test_change_inside_message_commits(void **state)
{
    struct scene *scene = *state;
    send(scene, 1, 1, 1, "...4..", 1);
    assert_int_equal(raft_last_index(&scene->raft), 7);
    is(scene, 4, 5, 1, 3);
    send(scene, 1, 7, 1, "", 7);
    is(scene, 4, 0, 5, 4);
}

static void test_two_changes_in_one_message(void **state)
{
    struct scene *scene = *state;
    send(scene, 1, 1, 1, "..4.5.", 4);
    is(scene, 5, 6, 4, 4);
    send(scene, 1, 7, 1, "", 7);
    is(scene, 5, 0, 6, 5);
}

static void test_truncated_change_rolls_back(void **state)
{
    struct scene *scene = *state;
    send(scene, 1, 1, 1, ".4.", 3);
    is(scene, 4, 0, 3, 4);
    send(scene, 1, 4, 1, "..5", 4);
    is(scene, 5, 7, 3, 4);
    /* Another leader has something else at 6 and 7. */
    send(scene, 2, 5, 1, "..", 5);
    is(scene, 4, 0, 3, 4);
    assert_int_equal(raft_last_index(&scene->raft), 7);
}

static void test_change_commits_predecessor(void **state)
{
    struct scene *scene = *state;
    send(scene, 1, 1, 1, "4.", 1);
    is(scene, 4, 2, 1, 3);
    /* A new leader may send the second one before it says that the first is committed. */
    send(scene, 2, 3, 1, "5", 1);
    is(scene, 5, 4, 2, 4);
    send(scene, 3, 3, 1, "..", 1);
    is(scene, 4, 0, 2, 4);
    send(scene, 3, 5, 3, "", 5);
    is(scene, 4, 0, 2, 4);
}

static void test_gap_and_duplicate_messages(void **state)
{
    struct scene *scene = *state;
    send(scene, 1, 9, 1, "..4.", 9);
    assert_int_equal(raft_last_index(&scene->raft), 1);
    is(scene, 3, 0, 1, 3);
    send(scene, 1, 1, 1, "...4", 1);
    send(scene, 1, 1, 1, "...4", 5); /* repeated */
    is(scene, 4, 0, 5, 4);
}

static void test_snapshot_waits_for_configuration(void **state)
{
    struct scene *scene = *state;
    send(scene, 1, 1, 1, ".4.", 4);
    assert_true(raft_guard_may_snapshot(&scene->raft));
    scene->raft.configuration_uncommitted_index = 4;
    assert_false(raft_guard_may_snapshot(&scene->raft));
    /* So is one that an older snapshot left open. */
    raft_changes_start(&scene->raft);
    is(scene, 4, 0, 4, 4);
    assert_true(raft_guard_may_snapshot(&scene->raft));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_change_inside_message_commits, setup, teardown),
        cmocka_unit_test_setup_teardown(test_two_changes_in_one_message, setup, teardown),
        cmocka_unit_test_setup_teardown(test_truncated_change_rolls_back, setup, teardown),
        cmocka_unit_test_setup_teardown(test_change_commits_predecessor, setup, teardown),
        cmocka_unit_test_setup_teardown(test_gap_and_duplicate_messages, setup, teardown),
        cmocka_unit_test_setup_teardown(test_snapshot_waits_for_configuration, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
