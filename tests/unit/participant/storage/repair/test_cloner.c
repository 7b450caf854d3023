/* SPDX-License-Identifier: Apache-2.0 */
/* Cloning replaces missing, corrupt and divergent data, fetches nothing twice, and is safe from
 * garbage collection. */
#include <unistd.h>

#include "participant/storage/repair/cloner.h"
#include "participant/storage/repair/tablet_verify.h"
#include "tests/lib/fake_clock.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/repair/clone_fixture.h"

/* ---- tests ---- */

static void test_clone_empty_replica(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 6; v++)
        add_version(pair->there, pair->there_set, v, v == 4 ? 0 : v == 5 ? LARGE : SMALL);
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 6);
    is_equal(pair);
    restart_here(pair);
    is_equal(pair);
    for (version_t v = 1; v <= 6; v++)
        if (v != 4)
            assert_int_equal(fixture_check(pair->here, TABLET, v, v == 5 ? LARGE : SMALL), 0);
    /* A second round fetches nothing. */
    pair->reads = 0;
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(pair->reads, 0);
    assert_int_equal(bound, 6);
}

static void test_versions_paged(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= CLONE_LIST_VERSIONS_MAX + 20; v++)
        add_version(pair->there, pair->there_set, v * 2, 100);
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 2 * (CLONE_LIST_VERSIONS_MAX + 20));
    assert_int_equal(pair->lists, 2);
    is_equal(pair);
}

static void load_two_more(struct pair *pair)
{
    for (int i = 0; i < 2 && pair->reads < 1000; i++)
        add_version(pair->there, pair->there_set, tablet_set_last(pair->there_set, TABLET) + 1,
                    100);
}

static void test_round_ends_while_source_grows(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    load_two_more(pair);
    pair->between = load_two_more;
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 2);
}

static void test_announced_binds_survive_a_clone(void **state)
{
    struct pair *pair = *state;
    struct pending_binds *pending = tablet_set_pending(pair->here_set);
    struct publish_rowset rowset = {.rowset = 9, .digest = fixture_digest(9, SMALL)};
    const struct publish_bind bind = publish_bind_of(TABLET + 1, 1, 0, TXN, &rowset);
    struct memory_charge charge = {0};
    struct version_map map;
    version_t bound;

    assert_int_equal(fixture_put(pair->here, TXN, 9, bind.tablet, SMALL, 70000), 0);
    pending_binds_set(pending, &bind, 1, 0);
    add_version(pair->there, pair->there_set, 1, SMALL);
    assert_int_equal(run(pair, 0, &bound), 0);
    tablet_set_snapshot(pair->here_set, bind.tablet, &map);
    assert_int_equal(
        pending_binds_extend(pending, pair->here->store, bind.tablet, 1, &map, &charge), 0);
    assert_int_equal(version_map_last(&map), 1);
    version_map_close(&map);
    memory_charge_set(&charge, 0);
}

static void test_small_rowsets_share_a_request(void **state)
{
    static const size_t sizes[] = {100, SMALL, 40000, 0};
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 40; v++)
        add_version(pair->there, pair->there_set, v, v == 9 ? LARGE : sizes[v % 4]);
    pair->batched = true;
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(pair->bulk_reads, 1);
    assert_int_equal(pair->reads, LARGE / CLONE_READ_BYTES_MAX + 1);
    is_equal(pair);
    assert_int_equal(fixture_check(pair->here, TABLET, 38, 40000), 0);
}

static void test_staged_rowset_not_fetched(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->there, pair->there_set, v, SMALL);
    add_version(pair->here, pair->here_set, 1, SMALL);
    assert_int_equal(fixture_put(pair->here, TXN + 3, 3, TABLET, SMALL, SMALL), 0);
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(pair->reads, 1);
    is_equal(pair);
}

/* A rowset is staged under the right id but with different content. */
static void test_wrong_staged_rowset_replaced(void **state)
{
    struct pair *pair = *state;
    struct rowset_meta meta;
    version_t bound;
    char other[] = "other bytes than there";

    add_version(pair->there, pair->there_set, 1, SMALL);
    fixture_meta(&meta, TXN + 1, 1, TABLET, slice_str(other));
    assert_int_equal(fixture_send(pair->here, TXN + 1, 1, TABLET, 0, slice_str(other), &meta), 0);
    rowset_meta_close(&meta);
    assert_int_equal(run(pair, 0, &bound), 0);
    is_equal(pair);
    assert_int_equal(fixture_check(pair->here, TABLET, 1, SMALL), 0);
}

static void test_divergent_chain_recloned(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->there, pair->there_set, v, SMALL);
    add_version(pair->here, pair->here_set, 1, SMALL);
    add_version(pair->here, pair->here_set, 2, SMALL + 1); /* a different rowset with the same id */
    pair->untrusted = true; /* an untrusted source may be the wrong one */
    assert_int_equal(run(pair, 0, &bound), TG_CORRUPT);
    assert_int_equal(tablet_set_last(pair->here_set, TABLET), 2);
    pair->untrusted = false;
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 3);
    is_equal(pair);
    restart_here(pair);
    is_equal(pair);
}

static void test_replica_ahead_of_source_kept(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->here, pair->here_set, v, SMALL);
    add_version(pair->there, pair->there_set, 1, SMALL);
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 3);
    assert_int_equal(tablet_set_last(pair->here_set, TABLET), 3);
}

/* Cloned rowsets belong to finished transactions, so garbage collection may ask to drop them in the
 * middle of a clone (rule 10: only the log authorizes garbage collection). */
static void drop_all(struct pair *pair)
{
    rowset_store_set_low_water(pair->here->store, TXN + 50);
    for (version_t v = 1; v <= 4; v++)
        assert_int_equal(rowset_drop_txn(pair->here->store, TXN + v), 0);
}

static void test_gc_spares_running_clone(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 4; v++)
        add_version(pair->there, pair->there_set, v, v == 2 ? LARGE : SMALL);
    pair->between = drop_all;
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(bound, 4);
    is_equal(pair);
    /* After the clone, drops take effect again. */
    struct buf content = BUF_INIT;
    fixture_content(77, 100, &content);
    assert_int_equal(
        fixture_send(pair->here, TXN + 4, 77, TABLET, 0, slice_of(content.data, content.len), NULL),
        TG_REFUSED);
    buf_close(&content);
}

static void test_one_round_per_tablet(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    add_version(pair->there, pair->there_set, 1, SMALL);
    assert_int_equal(rowset_store_hold(pair->here->store, TABLET), 0);
    assert_int_equal(run(pair, 0, &bound), TG_BUSY);
    rowset_store_unhold(pair->here->store, TABLET);
    assert_int_equal(run(pair, 0, &bound), 0);
}
static void test_corrupt_rowsets_replaced(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++) {
        add_version(pair->there, pair->there_set, v, LARGE / 4);
        add_version(pair->here, pair->here_set, v, LARGE / 4);
    }
    corrupt_rowset_2(pair->here);
    assert_int_equal(fixture_check(pair->here, TABLET, 1, LARGE / 4), 0);
    struct clone_tablet clone = {.throttle = &pair->throttle, .stop = &pair->stop};
    struct verifier verifier = {pair->here->store, pair->here_set, clone_progress, &clone, 0};
    version_t corrupt;
    assert_int_equal(tablet_verify(&verifier, TABLET, 0, UINT64_MAX, &corrupt, &clone.damage), 0);
    assert_int_equal(corrupt, 2);
    /* Only a round that is told of the corruption repairs it. */
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(pair->reads, 0);
    assert_int_equal(run(pair, 2, &bound), 0);
    assert_true(pair->reads > 0);
    assert_int_equal(tablet_verify(&verifier, TABLET, 0, UINT64_MAX, &corrupt, &clone.damage), 0);
    assert_int_equal(corrupt, 0);
    is_equal(pair);
    restart_here(pair);
    is_equal(pair);
    for (version_t v = 1; v <= 3; v++)
        assert_int_equal(fixture_check(pair->here, TABLET, v, LARGE / 4), 0);
}

/* Interrupted between dropping the corrupt rowset and fetching it. */
static void test_interrupted_repair_resumes(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++) {
        add_version(pair->there, pair->there_set, v, LARGE);
        add_version(pair->here, pair->here_set, v, LARGE);
    }
    corrupt_rowset_2(pair->here);
    pair->fail_reads = 2;
    assert_int_equal(run(pair, 1, &bound), TG_UNREACHABLE);
    restart_here(pair);
    pair->fail_reads = 0;
    assert_int_equal(run(pair, 1, &bound), 0);
    is_equal(pair);
    assert_int_equal(fixture_check(pair->here, TABLET, 2, LARGE), 0);
}

static void test_corrupt_source_not_copied(void **state)
{
    struct pair *pair = *state;
    version_t bound;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->there, pair->there_set, v, LARGE / 4);
    corrupt_rowset_2(pair->there);
    assert_int_not_equal(run(pair, 0, &bound), 0);
    assert_true(bound < 2);
}

/* ---- requests from the leader ---- */

static void test_start_and_poll(void **state)
{
    struct pair *pair = *state;
    struct cloner_options options = {.store = pair->here->store,
                                     .tablets = pair->here_set,
                                     .corruption = &pair->corruption,
                                     .clock = clock_system(),
                                     .calls = pair->calls};
    struct msg_clone order = {
        .tablet = TABLET, .table = FIXTURE_TABLE, .round = 1, .source = 1, .address = "there"};
    struct msg_clone_reply reply;
    struct cloner *cloner;

    add_version(pair->there, pair->there_set, 1, SMALL);
    cloner = cloner_open(&options);
    do
        assert_int_equal(cloner_request(cloner, &order, &reply), 0);
    while (reply.state == CLONE_RUNNING);
    assert_int_equal(reply.state, CLONE_DONE);
    assert_int_equal(reply.bound, 1);
    assert_true(reply.bytes > 0);
    /* The same round number polls; a new one starts another round. */
    add_version(pair->there, pair->there_set, 2, SMALL);
    assert_int_equal(cloner_request(cloner, &order, &reply), 0);
    assert_int_equal(reply.state, CLONE_DONE);
    assert_int_equal(reply.bound, 1);
    order.round = 2;
    do
        assert_int_equal(cloner_request(cloner, &order, &reply), 0);
    while (reply.state == CLONE_RUNNING);
    assert_int_equal(reply.bound, 2);
    assert_int_equal(cloner_totals(cloner)->rounds, 2);
    /* The request time is recorded, so that an older drop request can be ignored. */
    uint64_t now = clock_monotonic_ms(clock_system());
    assert_true(cloner_requested_since(cloner, TABLET, now > 60000 ? now - 60000 : 1));
    assert_false(cloner_requested_since(cloner, TABLET, now + 1000));
    assert_false(cloner_requested_since(cloner, TABLET + 1, now > 60000 ? now - 60000 : 1));
    /* A tablet on which a read failed. */
    tablet_set_suspect(pair->here_set, TABLET);
    while (tablet_set_take_suspect(pair->here_set) != 0)
        ;
    cloner_close(cloner);
    assert_int_equal(pair->corruption.count, 0);
    is_equal(pair);
}

static int report(struct pair *pair, tablet_id tablet, version_t version)
{
    return corruption_list_add(&pair->corruption, tablet, version,
                               corruption_list_generation(&pair->corruption, tablet));
}

static void report_version_2(struct pair *pair)
{
    assert_int_equal(report(pair, TABLET, 2), 0);
}

/* Version 2 is corrupt, and is found during a round that checks the versions from `check_from` on. */
static void find_during_round(struct pair *pair, version_t check_from)
{
    struct cloner_options options = {.store = pair->here->store,
                                     .tablets = pair->here_set,
                                     .corruption = &pair->corruption,
                                     .clock = clock_system(),
                                     .calls = pair->calls};
    struct msg_clone request = {.tablet = TABLET,
                                .table = FIXTURE_TABLE,
                                .round = 1,
                                .source = 1,
                                .last = 3,
                                .check_from = check_from,
                                .address = "there"};
    struct msg_clone_reply reply;

    for (version_t v = 1; v <= 3; v++)
        add_version(pair->there, pair->there_set, v, LARGE / 4);
    for (version_t v = 1; v <= 2; v++)
        add_version(pair->here, pair->here_set, v, LARGE / 4);
    corrupt_rowset_2(pair->here);
    pair->between = report_version_2;
    struct cloner *cloner = cloner_open(&options);
    do
        assert_int_equal(cloner_request(cloner, &request, &reply), 0);
    while (reply.state == CLONE_RUNNING);
    assert_int_equal(reply.state, CLONE_DONE);
    cloner_close(cloner);
}

static void test_repaired_finding_is_withdrawn(void **state)
{
    struct pair *pair = *state;

    find_during_round(pair, 2);
    assert_int_equal(fixture_check(pair->here, TABLET, 2, LARGE / 4), 0);
    assert_int_equal(corruption_list_find(&pair->corruption, TABLET), 0);
}

static void test_unrepaired_finding_is_reported(void **state)
{
    struct pair *pair = *state;

    find_during_round(pair, 3);
    assert_int_equal(corruption_list_find(&pair->corruption, TABLET), 2);
}

static void corrupt_and_report(struct pair *pair)
{
    pair->between = NULL;
    corrupt_rowset_2(pair->here);
    report_version_2(pair);
}

/* The list holds only version 1, which the round checks. Version 2 becomes corrupt meanwhile. */
static void test_second_finding_is_reported(void **state)
{
    struct pair *pair = *state;
    struct cloner_options options = {.store = pair->here->store,
                                     .tablets = pair->here_set,
                                     .corruption = &pair->corruption,
                                     .clock = clock_system(),
                                     .calls = pair->calls};
    struct msg_clone request = {.tablet = TABLET,
                                .table = FIXTURE_TABLE,
                                .round = 1,
                                .source = 1,
                                .last = 3,
                                .address = "there"};
    struct msg_clone_reply reply;

    add_version(pair->here, pair->here_set, 1, SMALL);
    assert_int_equal(fixture_put(pair->here, TXN + 2, 2, TABLET, LARGE / 4, 70000), 0);
    for (version_t v = 1; v <= 3; v++)
        add_version(pair->there, pair->there_set, v, v == 2 ? LARGE / 4 : SMALL);
    assert_int_equal(report(pair, TABLET, 1), 0);
    pair->between = corrupt_and_report;
    struct cloner *cloner = cloner_open(&options);
    do
        assert_int_equal(cloner_request(cloner, &request, &reply), 0);
    while (reply.state == CLONE_RUNNING);
    assert_int_equal(reply.corruption_seq, 2);
    for (int i = 0; i < 30000 && corruption_list_find(&pair->corruption, TABLET) == 0; i++)
        usleep(1000);
    cloner_close(cloner);
    assert_int_equal(corruption_list_find(&pair->corruption, TABLET), 2);
}

static int time_out(void *ctx, node_id node, const char *address, uint16_t type, struct buf *header,
                    const atomic_bool *stop, struct buf *reply_head, struct buf *reply_payload,
                    struct tg_errmsg *msg)
{
    (void)address, (void)type, (void)stop, (void)reply_head, (void)reply_payload;
    atomic_fetch_add((atomic_uint *)ctx + node, 1);
    buf_close(header);
    return tg_fail(msg, TG_TIMEOUT, "timed out");
}

static void test_queued_rounds_do_not_wait_for_a_silent_source(void **state)
{
    enum { ROUNDS = 100, UNTRUSTED = 30 };
    static struct msg_clone requests[ROUNDS];
    static struct msg_clone_reply replies[ROUNDS];
    struct pair *pair = *state;
    atomic_uint calls[4] = {0}; /* by source */
    struct cloner *cloner = cloner_open(&(struct cloner_options){.store = pair->here->store,
                                                                 .tablets = pair->here_set,
                                                                 .corruption = &pair->corruption,
                                                                 .clock = clock_system(),
                                                                 .calls = {calls, time_out}});

    for (unsigned i = 0; i < ROUNDS; i++)
        requests[i] = (struct msg_clone){.tablet = i + 1,
                                         .round = 1,
                                         .source = i < UNTRUSTED    ? 3
                                                   : i < ROUNDS - 1 ? 1
                                                                    : 2,
                                         .trusted = i >= UNTRUSTED};
    cloner_request_all(cloner, requests, ROUNDS, replies);
    for (unsigned i = 0; i < ROUNDS; i++) {
        while (replies[i].state == CLONE_RUNNING)
            assert_int_equal(cloner_request(cloner, &requests[i], &replies[i]), 0);
        assert_int_equal(replies[i].err, TG_TIMEOUT);
    }
    cloner_close(cloner);
    assert_in_range(calls[1], 1, CLONER_THREADS);
    assert_int_equal(calls[2], 1);
    assert_int_equal(calls[3], UNTRUSTED);
}

/* The clock stands in the loads' turn, and counts how often a round asks for its own. */
static atomic_uint turns_asked;

static uint64_t count_turn(struct clock *clock)
{
    (void)clock;
    turns_asked++;
    return (THROTTLE_PERIOD_MS - 1) * 1000;
}

static void test_only_many_new_repairs_take_turns(void **state)
{
    static struct msg_clone requests[CLONER_WORK_MAX];
    static struct msg_clone_reply replies[CLONER_WORK_MAX];
    struct pair *pair = *state;
    struct clock clock = *clock_system();
    atomic_uint calls[2] = {0};

    clock.wall_us = count_turn;
    for (unsigned count = CLONER_YIELD_ROUNDS; count <= 4 * CLONER_YIELD_ROUNDS; count *= 2) {
        struct cloner *cloner =
            cloner_open(&(struct cloner_options){.store = pair->here->store,
                                                 .tablets = pair->here_set,
                                                 .corruption = &pair->corruption,
                                                 .clock = &clock,
                                                 .calls = {calls, time_out}});

        turns_asked = 0;
        memset(replies, 0, sizeof replies);
        for (unsigned i = 0; i < count; i++)
            requests[i] = (struct msg_clone){
                .tablet = i + 1, .round = 1, .source = 1, .check_from = 1, .urgent = i % 2};
        cloner_request_all(cloner, requests, count, replies);
        for (unsigned i = 0; i < count; i++)
            while (replies[i].state == CLONE_RUNNING) {
                atomic_bool stop = false;

                throttle_sleep(100, &stop);
                assert_int_equal(cloner_request(cloner, &requests[i], &replies[i]), 0);
            }
        cloner_close(cloner);
        assert_int_equal(turns_asked, count > CLONER_YIELD_ROUNDS ? count / 2 : 0);
    }
}

static void test_throttle_applies_only_beside_loads(void **state)
{
    struct pair *pair = *state;
    struct fake_clock clock;
    struct throttle throttle;

    fake_clock_init(&clock);
    throttle_init(&throttle, &clock.clock, 0);
    throttle_yield_to_loads(&throttle, pair->here->store);
    for (unsigned i = 0; i < 3; i++) {
        fake_clock_advance_ms(&clock, 2000);
        pair->here->store->load_bytes += i % 2 * THROTTLE_REPAIR_BYTES_PER_S;
        assert_int_equal(throttle_take(&throttle, THROTTLE_REPAIR_BYTES_PER_S), 0);
        assert_int_equal(throttle_take(&throttle, 1), i % 2 * 1000000);
        unsigned open_ms = 0;
        for (unsigned ms = 0; ms < THROTTLE_PERIOD_MS; ms++) {
            open_ms += throttle_until_turn_us(&throttle) == 0;
            fake_clock_advance_ms(&clock, 1);
        }
        assert_int_equal(open_ms, i % 2 ? THROTTLE_TURN_MS : THROTTLE_PERIOD_MS);
    }
    throttle_close(&throttle);
}

static void test_throttle(void **state)
{
    struct throttle throttle;

    (void)state;
    throttle_init(&throttle, clock_system(), 1000);
    assert_int_equal(throttle_take(&throttle, 1000), 0);
    uint64_t second = throttle_take(&throttle, 1000);
    uint64_t third = throttle_take(&throttle, 1);
    assert_in_range(second, 900000, 1000000);
    assert_in_range(third, 1900000, 2000000);
    throttle_close(&throttle);
    throttle_init(&throttle, clock_system(), 0);
    assert_int_equal(throttle_take(&throttle, 1u << 30), 0);
    assert_int_equal(throttle_take(&throttle, 1u << 30), 0);
    throttle_close(&throttle);
}

static void test_first_corrupt_version_reported(void **state)
{
    struct pair *pair = *state;
    struct corrupt_version *list;
    uint32_t count;

    assert_int_equal(report(pair, 1, 9), 0);
    assert_int_equal(report(pair, 1, 4), 0);
    assert_int_equal(report(pair, 2, 7), 0);
    assert_int_equal(corruption_list_copy(&pair->corruption, &list, &count), 0);
    assert_int_equal(count, 2);
    assert_int_equal(list[0].version, 4);
    free(list);
    assert_int_equal(corruption_list_remove(&pair->corruption, 1, 0), 0);
    assert_int_equal(corruption_list_remove(&pair->corruption, 1, 5), 0);
    assert_int_equal(corruption_list_remove(&pair->corruption, 1, 4), 4);
    corruption_list_remove(&pair->corruption, 2, 1);
    corruption_list_remove(&pair->corruption, 3, 1);
    assert_int_equal(corruption_list_copy(&pair->corruption, &list, &count), 0);
    assert_int_equal(count, 0);
    for (tablet_id t = 1; t <= HEARTBEAT_CORRUPT_MAX; t++)
        assert_int_equal(report(pair, t, 1), 0);
    assert_int_equal(report(pair, 1000, 1), TG_BUSY);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_clone_empty_replica),
        TEST(test_versions_paged),
        TEST(test_staged_rowset_not_fetched),
        TEST(test_wrong_staged_rowset_replaced),
        TEST(test_divergent_chain_recloned),
        TEST(test_replica_ahead_of_source_kept),
        TEST(test_gc_spares_running_clone),
        TEST(test_one_round_per_tablet),
        TEST(test_corrupt_rowsets_replaced),
        TEST(test_interrupted_repair_resumes),
        TEST(test_corrupt_source_not_copied),
        TEST(test_start_and_poll),
        TEST(test_repaired_finding_is_withdrawn),
        TEST(test_unrepaired_finding_is_reported),
        TEST(test_throttle),
        TEST(test_queued_rounds_do_not_wait_for_a_silent_source),
        TEST(test_throttle_applies_only_beside_loads),
        TEST(test_second_finding_is_reported),
        TEST(test_round_ends_while_source_grows),
        TEST(test_announced_binds_survive_a_clone),
        TEST(test_only_many_new_repairs_take_turns),
        TEST(test_small_rowsets_share_a_request),
        TEST(test_first_corrupt_version_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
