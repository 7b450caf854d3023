/* SPDX-License-Identifier: Apache-2.0 */
/* The archive table; test_replication.c tests its replication. */
#include "coordinator/machine/state/archive_table.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "coordinator/machine/state/replica.h"
#include "tests/lib/state_builder.h"

/* Three participants, of which the first `replicas` hold the archive. */
static void build(struct state_builder *b, uint32_t replicas)
{
    struct command create = {.type = COMMAND_ARCHIVE_CREATE,
                             .archive_create = {.count = replicas, .nodes = {1, 2, 3}}};

    state_builder_init(b);
    assert_int_equal(state_builder_apply(b, &create), TG_REFUSED);
    state_builder_participants(b, 1, 3);
    assert_int_equal(state_builder_apply(b, &create), 0);
    assert_int_equal(state_builder_apply(b, &create), 0);
    assert_true(b->last.repeated);
}

static void test_only_system_loads_are_admitted(void **unused)
{
    struct state_builder b;
    struct command begin = {
        .type = COMMAND_TXN_BEGIN,
        .begin = {.db = SYSTEM_DB, .table = ARCHIVE_TABLE, .label = "a", .user = SYSTEM_USER}};

    (void)unused;
    build(&b, 3);
    assert_int_equal(state_builder_begin(&b, 1, SYSTEM_DB, ARCHIVE_TABLE, "a", false), TG_REFUSED);
    b.state.limits.running_txns_per_db_max = 0;
    b.state.limits.label_memory_max = 0;
    assert_int_equal(state_builder_apply(&b, &begin), 0);
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, b.last.txn), 0);
    assert_null(b.state.timeline.logs);
    state_builder_close(&b);
}

static void lose(struct state_builder *b, bool by_drop)
{
    struct tablet *tablet = archive_table(&b->state)->tablets[0];
    const struct command declare = {.type = COMMAND_DECLARE_LOST,
                                    .lost = {.tablet = tablet->id, .salvage.survivor = 1}};

    if (by_drop) {
        assert_int_equal(
            state_builder_name(b, COMMAND_DROP_TABLE, SYSTEM_DB, ARCHIVE_TABLE, false, true), 0);
    } else {
        replica_mark_lagging(&b->state.catalog, tablet, &tablet->replicas[0], 1);
        assert_int_equal(state_builder_apply(b, &declare), 0);
    }
    assert_int_equal(b->state.txns.evicted_labels.losses, 1);
}

static void test_losses_are_dated(void **unused)
{
    (void)unused;
    for (int by_drop = 0; by_drop < 2; by_drop++) {
        struct state_builder b;

        build(&b, 1);
        assert_int_equal(b.state.txns.evicted_labels.lost_us, 0);
        lose(&b, by_drop);
        const uint64_t lost_us = b.state.timestamp_us;
        state_builder_elapse(&b, 1000);
        state_builder_restore(&b);
        assert_int_equal(b.state.txns.evicted_labels.lost_us, lost_us);
        state_builder_close(&b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_system_loads_are_admitted),
        cmocka_unit_test(test_losses_are_dated),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
