/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of peer liveness, clock skew and disk status. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "coordinator/leader/health/peer_status.h"

#define WALL UINT64_C(1700000000000000)

static struct peer_table peers_of(uint32_t count)
{
    struct peer_table peers = {0};
    struct coordinator_infos infos = {.count = count + 1};

    for (uint32_t i = 0; i <= count; i++)
        infos.list[i].id = i + 1;
    peer_table_set(&peers, 1, &infos);
    assert_int_equal(peers.count, count);
    return peers;
}

/* Records an immediate response from peer `id`, whose clock is `ms` ahead of WALL. */
static void record_status(struct peer_table *peers, uint64_t id, int64_t ms, uint64_t now_us)
{
    struct msg_status_reply status = {.coordinator = id,
                                      .wall_us = (uint64_t)((int64_t)WALL + ms * 1000)};

    peer_table_update(peers, &status, now_us, now_us);
}

static void test_clock_ok_without_peers(void **state)
{
    struct peer_table peers = peers_of(0);

    (void)state;
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL, 5), PEER_CLOCK_OK);
}

static void test_clock_unknown_before_first_response(void **state)
{
    struct peer_table peers = peers_of(2);

    (void)state;
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL, 5), PEER_CLOCK_UNKNOWN);
    record_status(&peers, 2, 0, 5);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL, 5), PEER_CLOCK_OK);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL, 5 + PEER_FRESH_MS * 1000 + 1),
                     PEER_CLOCK_UNKNOWN);
}

static void test_clock_ahead_of_median(void **state)
{
    struct peer_table peers = peers_of(4);

    (void)state;
    record_status(&peers, 2, -60000, 5); /* one slow peer clock does not make ours ahead */
    record_status(&peers, 3, -400, 5);
    record_status(&peers, 4, 0, 5);
    record_status(&peers, 5, 60000, 5);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL, 5), PEER_CLOCK_OK);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL + 499000, 5), PEER_CLOCK_OK);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL + 501000, 5), PEER_CLOCK_AHEAD);
}

static void test_clock_jump_between_polls(void **state)
{
    struct peer_table peers = peers_of(1);

    (void)state;
    record_status(&peers, 2, 0, 1000000);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL + 400000, 1400000), PEER_CLOCK_OK);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL + 400000 + 600000, 1400000),
                     PEER_CLOCK_AHEAD);
}

static void test_slow_response_is_not_skew(void **state)
{
    struct peer_table peers = peers_of(1);

    (void)state;
    /* Sent at 1 s with a 900 ms round trip; the peer read its clock at the start. */
    record_status(&peers, 2, 0, 1000000);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL + 900000, 1900000), PEER_CLOCK_OK);
    /* The peer read its clock at the end of the round trip. */
    record_status(&peers, 2, 900, 1000000);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL + 900000, 1900000), PEER_CLOCK_OK);
}

static void test_clock_set_back(void **state)
{
    struct peer_table peers = peers_of(2);

    (void)state;
    record_status(&peers, 2, 3600000, 5);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL, 5), PEER_CLOCK_OK);
    record_status(&peers, 3, 3600000, 5);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL, 5), PEER_CLOCK_BEHIND);
    assert_int_equal(peer_table_check_clock(&peers, 2, WALL, 5), PEER_CLOCK_OK);
    /* Both read their clocks at the end of a slow round trip. */
    for (uint64_t id = 2; id <= 3; id++)
        peer_table_update(&peers, &(struct msg_status_reply){.coordinator = id, .wall_us = WALL}, 5,
                          900005);
    assert_int_equal(peer_table_check_clock(&peers, 1, WALL, 900005), PEER_CLOCK_OK);
}

static void test_some_clock_may_always_lead(void **state)
{
    (void)state;
    for (uint32_t count = 1; count <= 4; count++)
        for (unsigned offsets = 0; offsets < 1u << 2 * count; offsets++) {
            struct peer_table peers = peers_of(count);
            bool found = false;

            for (uint32_t i = 0; i < count; i++)
                record_status(&peers, i + 2, (int64_t)(offsets >> 2 * i & 3) * 1000 - 1000, 5);
            for (uint64_t id = 1; id <= count + 1; id++)
                found |= peer_table_check_clock(&peers, id, WALL, 5) == PEER_CLOCK_OK;
            assert_true(found);
        }
}

static void test_peer_with_fast_clock_cannot_lead(void **state)
{
    struct peer_table peers = peers_of(2);

    (void)state;
    record_status(&peers, 2, 0, 5);
    record_status(&peers, 3, 60000, 5);
    assert_true(peer_table_can_lead(&peers, 2, WALL, 5));
    assert_false(peer_table_can_lead(&peers, 3, WALL, 5));
    /* A slow local clock does not make the peers ineligible. */
    assert_true(peer_table_can_lead(&peers, 2, WALL - 600000000, 5));
    peers = peers_of(1); /* with two nodes, the slower clock wins */
    record_status(&peers, 2, -60000, 5);
    assert_true(peer_table_can_lead(&peers, 2, WALL, 5));
    assert_false(peer_table_can_lead(&peers, 2, WALL, 5 + PEER_ALIVE_MS * 1000 + 1));
}

static void test_liveness_expires(void **state)
{
    struct peer_table peers = peers_of(1);

    (void)state;
    assert_false(peer_table_is_alive(&peers, 2, 5));
    record_status(&peers, 2, 0, 5);
    assert_true(peer_table_is_alive(&peers, 2, 5 + PEER_ALIVE_MS * 1000));
    assert_false(peer_table_is_alive(&peers, 2, 6 + PEER_ALIVE_MS * 1000));
    assert_false(peer_table_is_alive(&peers, 7, 5));
}

static void test_status_survives_membership_change(void **state)
{
    struct peer_table peers = peers_of(2);
    struct coordinator_infos infos = {.count = 3, .list = {{.id = 1}, {.id = 3}, {.id = 4}}};

    (void)state;
    record_status(&peers, 3, 0, 5);
    peer_table_set(&peers, 1, &infos);
    assert_int_equal(peers.count, 2);
    assert_true(peer_table_is_alive(&peers, 3, 6));
    assert_false(peer_table_is_alive(&peers, 4, 6));
}

static void test_disk_status_expires(void **state)
{
    struct peer_table peers = peers_of(2);
    struct msg_status_reply status = {.coordinator = 3, .wall_us = WALL, .disk = STATUS_DISK_LOW};
    enum status_disk disk;

    (void)state;
    assert_false(peer_table_disk(&peers, 3, 5, &disk));
    peer_table_update(&peers, &status, 5, 5);
    assert_true(peer_table_disk(&peers, 3, 5, &disk));
    assert_int_equal(disk, STATUS_DISK_LOW);
    assert_false(peer_table_disk(&peers, 3, 6 + PEER_FRESH_MS * 1000, &disk));
}

static void test_slow_peer_replaces_a_leader_that_cannot_write(void **state)
{
    struct peer_table peers = peers_of(1);

    (void)state;
    record_status(&peers, 2, 0, 5);
    peers.list[0].fault.kind = PEER_SLOW;
    assert_false(peer_table_can_lead(&peers, 2, WALL, 5));
    peers.own.disk = STATUS_DISK_LOW;
    assert_true(peer_table_can_lead(&peers, 2, WALL, 5));
    peers.own.disk = STATUS_DISK_OK;
    peers.own.vitals.stalled_ms = PEER_WRITE_MS_MAX + 1;
    assert_true(peer_table_can_lead(&peers, 2, WALL, 5));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clock_ok_without_peers),
        cmocka_unit_test(test_clock_unknown_before_first_response),
        cmocka_unit_test(test_clock_ahead_of_median),
        cmocka_unit_test(test_clock_jump_between_polls),
        cmocka_unit_test(test_slow_response_is_not_skew),
        cmocka_unit_test(test_clock_set_back),
        cmocka_unit_test(test_some_clock_may_always_lead),
        cmocka_unit_test(test_peer_with_fast_clock_cannot_lead),
        cmocka_unit_test(test_slow_peer_replaces_a_leader_that_cannot_write),
        cmocka_unit_test(test_liveness_expires),
        cmocka_unit_test(test_status_survives_membership_change),
        cmocka_unit_test(test_disk_status_expires),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
