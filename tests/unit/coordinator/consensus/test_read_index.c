/* SPDX-License-Identifier: Apache-2.0 */
/* Which responses confirm a read, whom a round asks, and when reads use the log. */
#include "coordinator/consensus/read_index.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

enum { SELF = 1, TERM = 7, SERVERS = 5, READS = 4, PENDING = -12345 };

static struct {
    struct proposer proposer;
    struct read_index reads;
    struct read_index_view view;
    uint64_t round_of[SERVERS + 1]; /* in which each server was last asked */
    unsigned asks;
    struct consensus_request requests[READS];
    int results[READS];
} f;

static void on_ask(void *data, uint64_t id, uint64_t round)
{
    (void)data;
    f.round_of[id] = round;
    f.asks++;
}

static void on_done(struct consensus_request *request, int err, const struct apply_result *result)
{
    (void)result;
    f.results[request - f.requests] = err;
}

/* Servers 1 and up: V for a voter, S for a standby. */
static void configure(const char *roles)
{
    f.view.servers.count = (uint32_t)strlen(roles);
    for (uint32_t i = 0; i < f.view.servers.count; i++)
        f.view.servers.list[i] = (struct consensus_server){
            .id = i + 1, .role = roles[i] == 'V' ? CONSENSUS_VOTER : CONSENSUS_STANDBY};
}

static int setup(void **state)
{
    (void)state;
    memset(&f, 0, sizeof f);
    f.view = (struct read_index_view){.self = SELF, .term = TERM, .now = {1000000, 1000000}};
    configure("VVV");
    proposer_init(&f.proposer, 1);
    proposer_become_leader(&f.proposer, 0, f.view.now);
    f.reads = (struct read_index){.proposer = &f.proposer, .ask = on_ask};
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    read_index_step_down(&f.reads);
    proposer_step_down(&f.proposer);
    proposer_deliver(&f.proposer);
    proposer_close(&f.proposer);
    return 0;
}

static void turn(void)
{
    read_index_turn(&f.reads, &f.view);
    proposer_deliver(&f.proposer);
}

static void add(unsigned read)
{
    f.results[read] = PENDING;
    f.requests[read].done = on_done;
    read_index_add(&f.reads, &f.requests[read]);
}

static void start(unsigned read)
{
    add(read);
    turn();
}

static void respond(uint64_t id, uint64_t term)
{
    assert_int_not_equal(f.round_of[id], 0);
    read_index_report(&f.reads, id, f.round_of[id], term);
    turn();
}

static void test_reads_share_a_round_and_write_nothing(void **state)
{
    (void)state;
    configure("VVVVV");
    add(0);
    start(1);
    respond(2, TERM);
    respond(3, TERM + 1);
    assert_int_equal(f.results[0], PENDING);
    respond(4, TERM);
    assert_true(f.results[0] == 0 && f.results[1] == 0 && f.reads.round == 1);
    assert_true(proposer_is_idle(&f.proposer) && read_index_is_idle(&f.reads));
}

static void test_round_confirms_only_earlier_reads(void **state)
{
    (void)state;
    start(0);
    start(1);
    respond(2, TERM);
    assert_int_equal(f.results[0], 0);
    assert_int_equal(f.results[1], PENDING);
    read_index_report(&f.reads, 3, 1, TERM); /* the late response to the first round */
    turn();
    assert_int_equal(f.results[1], PENDING);
    respond(2, TERM);
    assert_int_equal(f.results[1], 0);
}

static void test_only_current_voters_count(void **state)
{
    (void)state;
    configure("VVVVS");
    start(0);
    assert_int_equal(f.round_of[5], 0);
    configure("VSVVS");
    respond(2, TERM);
    assert_int_equal(f.results[0], PENDING);
    respond(3, TERM);
    assert_int_equal(f.results[0], 0);

    configure("SVV"); /* the leader itself is leaving */
    start(0);
    respond(3, TERM);
    assert_int_equal(f.results[0], PENDING);
    respond(2, TERM);
    assert_int_equal(f.results[0], 0);
}

static void test_single_voter_asks_nobody(void **state)
{
    (void)state;
    configure("VS");
    start(0);
    assert_true(f.results[0] == 0 && f.asks == 0);
}

static void test_read_waits_until_applied(void **state)
{
    (void)state;
    f.view.commit_index = 10;
    start(0);
    respond(2, TERM);
    assert_int_equal(f.results[0], PENDING);
    f.view.applied_index = 10;
    f.view.commit_index = 11;
    turn();
    assert_int_equal(f.results[0], 0);
}

static void test_round_asks_the_fastest_voter_first(void **state)
{
    (void)state;
    start(0);
    respond(3, TERM);
    start(0);
    assert_true(f.asks == 3 && f.round_of[3] == 2);
    f.view.now.monotonic_us = read_index_due_us(&f.reads);
    turn();
    respond(2, TERM);
    assert_true(f.results[0] == 0 && f.asks == 4);
    start(0);
    assert_true(f.asks == 5 && f.round_of[2] == 3);
    respond(2, 0); /* a failure does not wait for the timer */
    respond(3, TERM);
    assert_int_equal(f.results[0], 0);
}

static void test_reads_use_the_log_while_no_majority_responds(void **state)
{
    (void)state;
    start(0);
    respond(2, 0);
    respond(3, TERM + 1);
    assert_int_equal(f.proposer.barriers.count, 1);
    start(1);
    assert_int_equal(f.proposer.barriers.count, 2);
    respond(2, TERM);
    start(2);
    respond(2, TERM);
    assert_true(f.results[0] == PENDING && f.results[1] == PENDING && f.results[2] == 0);
}

static void test_step_down_fails_reads_and_ends_the_round(void **state)
{
    (void)state;
    start(0);
    start(1);
    read_index_step_down(&f.reads);
    f.view.term++;
    start(2);
    assert_true(f.results[0] == TG_NOT_LEADER && f.results[1] == TG_NOT_LEADER);
    read_index_report(&f.reads, 2, 1, TERM + 1);
    turn();
    assert_int_equal(f.results[2], PENDING);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_reads_share_a_round_and_write_nothing),
        TEST(test_round_confirms_only_earlier_reads),
        TEST(test_only_current_voters_count),
        TEST(test_single_voter_asks_nobody),
        TEST(test_read_waits_until_applied),
        TEST(test_round_asks_the_fastest_voter_first),
        TEST(test_reads_use_the_log_while_no_majority_responds),
        TEST(test_step_down_fails_reads_and_ends_the_round),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
