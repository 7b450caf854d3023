/* SPDX-License-Identifier: Apache-2.0 */
/* A follower tracks its current, committed and rollback configurations correctly wherever a change
 * appears in a message. */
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

struct fixture {
    struct sim_world world;
    struct mem_raft *mem;
    struct raft_guard guard; /* raft.data */
    struct raft raft;
    struct raft_fsm fsm;
    raft_io_recv_cb recv;
    int (*start)(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv);
};

static struct fixture *current; /* raft_io has no user data field to spare */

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
    current->recv = recv;
    return current->start(io, msecs, tick, recv);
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

/* Builds a configuration of count voters. */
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
    struct fixture *fixture = calloc(1, sizeof *fixture);
    struct mem_raft_options options;
    struct raft_configuration configuration;
    assert_non_null(fixture);
    current = fixture;
    sim_world_init(&fixture->world, 1);
    mem_raft_options_init(&options);
    fixture->mem = mem_raft_open(&fixture->world, 3, &options);
    mem_raft_set_turn(fixture->mem, on_turn, fixture);
    struct raft_io *io = mem_raft_boot(fixture->mem, 0);
    fixture->fsm = (struct raft_fsm){.version = 1, .apply = on_apply, .snapshot = on_snapshot};
    fixture->raft.data = &fixture->guard;
    assert_int_equal(raft_init(&fixture->raft, io, &fixture->fsm, 1, "1"), 0);
    raft_set_election_timeout(&fixture->raft, 60 * 1000);
    raft_set_heartbeat_timeout(&fixture->raft, 50);
    fixture->start = io->start;
    io->start = on_start;
    raft_guard_attach(&fixture->guard, &fixture->raft);
    configuration_of(&configuration, 3);
    assert_int_equal(raft_bootstrap(&fixture->raft, &configuration), 0);
    raft_configuration_close(&configuration);
    assert_int_equal(raft_start(&fixture->raft), 0);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    mem_raft_crash(fixture->mem, 0);
    raft_guard_detach(&fixture->guard);
    raft_close(&fixture->raft, on_closed);
    sim_world_run(&fixture->world, 1000);
    sim_world_close(&fixture->world);
    mem_raft_close(fixture->mem);
    free(fixture);
    return 0;
}

/* Sends entries after prev: '.' is a command, a digit is a configuration with that many servers. */
static void send(struct fixture *fixture, raft_term term, raft_index prev, raft_term prev_term,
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
    fixture->recv(fixture->raft.io, &message);
    sim_world_run(&fixture->world, STEP_US);
}

static void assert_configuration(const struct fixture *fixture, unsigned servers,
                                 raft_index uncommitted, raft_index committed,
                                 unsigned committed_servers)
{
    assert_int_equal(fixture->raft.configuration.n, servers);
    assert_int_equal(fixture->raft.configuration_uncommitted_index, uncommitted);
    assert_int_equal(fixture->raft.configuration_committed_index, committed);
    assert_int_equal(fixture->raft.configuration_committed.n, committed_servers);
}

static void test_change_inside_message_commits(void **state)
{
    struct fixture *fixture = *state;
    send(fixture, 1, 1, 1, "...4..", 1);
    assert_int_equal(raft_last_index(&fixture->raft), 7);
    assert_configuration(fixture, 4, 5, 1, 3);
    send(fixture, 1, 7, 1, "", 7);
    assert_configuration(fixture, 4, 0, 5, 4);
}

static void test_two_changes_in_one_message(void **state)
{
    struct fixture *fixture = *state;
    send(fixture, 1, 1, 1, "..4.5.", 4);
    assert_configuration(fixture, 5, 6, 4, 4);
    send(fixture, 1, 7, 1, "", 7);
    assert_configuration(fixture, 5, 0, 6, 5);
}

static void test_truncated_change_rolls_back(void **state)
{
    struct fixture *fixture = *state;
    send(fixture, 1, 1, 1, ".4.", 3);
    assert_configuration(fixture, 4, 0, 3, 4);
    send(fixture, 1, 4, 1, "..5", 4);
    assert_configuration(fixture, 5, 7, 3, 4);
    /* A new leader overwrites entries 6 and 7. */
    send(fixture, 2, 5, 1, "..", 5);
    assert_configuration(fixture, 4, 0, 3, 4);
    assert_int_equal(raft_last_index(&fixture->raft), 7);
}

static void test_change_commits_predecessor(void **state)
{
    struct fixture *fixture = *state;
    send(fixture, 1, 1, 1, "4.", 1);
    assert_configuration(fixture, 4, 2, 1, 3);
    /* A new leader may send the second one before it says that the first is committed. */
    send(fixture, 2, 3, 1, "5", 1);
    assert_configuration(fixture, 5, 4, 2, 4);
    send(fixture, 3, 3, 1, "..", 1);
    assert_configuration(fixture, 4, 0, 2, 4);
    send(fixture, 3, 5, 3, "", 5);
    assert_configuration(fixture, 4, 0, 2, 4);
}

static void test_gap_and_duplicate_messages(void **state)
{
    struct fixture *fixture = *state;
    send(fixture, 1, 9, 1, "..4.", 9);
    assert_int_equal(raft_last_index(&fixture->raft), 1);
    assert_configuration(fixture, 3, 0, 1, 3);
    send(fixture, 1, 1, 1, "...4", 1);
    send(fixture, 1, 1, 1, "...4", 5); /* repeated */
    assert_configuration(fixture, 4, 0, 5, 4);
}

static void test_snapshot_waits_for_configuration(void **state)
{
    struct fixture *fixture = *state;
    send(fixture, 1, 1, 1, ".4.", 4);
    assert_true(raft_guard_may_snapshot(&fixture->raft));
    fixture->raft.configuration_uncommitted_index = 4;
    assert_false(raft_guard_may_snapshot(&fixture->raft));
    /* At startup, a change that the snapshot covers is marked as committed. */
    raft_changes_start(&fixture->raft);
    assert_configuration(fixture, 4, 0, 4, 4);
    assert_true(raft_guard_may_snapshot(&fixture->raft));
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
