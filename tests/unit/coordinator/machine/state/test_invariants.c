/* SPDX-License-Identifier: Apache-2.0 */
/* Each invariant of the replicated state is reported when it is violated. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/state_builder.h"
#include "tests/lib/state_check.h"
#include "tests/lib/test_violation.h"

/* Versions 1 and 2 of the table are visible, and 3 is committed. The third replica of each tablet lags. */
static struct state_builder b;
static struct table *table;
static struct txn *committed, *aborted, *running;

static struct txn *begin(const char *label)
{
    assert_int_equal(state_builder_begin(&b, 1, "d", "t", label, false), 0);
    return txn_table_find(&b.state.txns, b.last.txn);
}

static int setup(void **unused)
{
    struct state_builder_table t = {.db = "d", .table = "t", .buckets = 2, .replication = 3};

    (void)unused;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    assert_int_equal(state_builder_table(&b, &t), 0);
    table = state_builder_find(&b, "d", "t");
    state_builder_load(&b, "d", "t", "first");
    state_builder_load(&b, "d", "t", "second");
    committed = begin("third");
    assert_int_equal(state_builder_done(&b, committed->id, b.last.rowset, 3, 3), 0);
    aborted = begin("retried");
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, aborted->id), 0);
    running = begin("retried");
    t.table = "unused";
    return state_builder_table(&b, &t);
}

static int teardown(void **unused)
{
    (void)unused;
    state_builder_close(&b);
    return 0;
}

static void test_transaction(void **unused)
{
    struct txn *txn = committed;

    (void)unused;
#define BREAK(...) assert_violation(txn_check(txn, &b.state.catalog), __VA_ARGS__)
    BREAK(txn->id, 0, "a transaction has no id, label or user");
    BREAK(txn->label[0], 0, "a transaction has no id, label or user");
    BREAK(txn->user, NULL, "a transaction has no id, label or user");
    BREAK(txn->failed, true, "a failed transaction has no reason");
    BREAK(txn->loads[0].tablets[1].tablet, 0, "the tablets of a load are out of order");
    BREAK(txn->tables[0].table, 99, "a transaction has an unknown table");
    BREAK(txn->state, TXN_PRECOMMITTED, "the version of a transaction contradicts its state");
    BREAK(txn->tables[0].version, 0, "the version of a transaction contradicts its state");
    BREAK(txn->tables[0].version, 4, "a transaction has a version that its table lacks");
    BREAK(txn->loads[0].table, 99, "a load writes a table that its transaction lacks");
    BREAK(txn->loads[0].tablets[1].tablet, 99, "a load writes a tablet that its table lacks");
    BREAK(txn->publish[1].tablet, 99, "a transaction publishes a tablet that its tables lack");
    BREAK(txn->publish[1].table_index, 1, "a transaction publishes a tablet that its tables lack");
#undef BREAK
}

static void test_retention(void **unused)
{
    static const char DELETES[] =
        "the retention record lets replicas delete a version that is needed";
    version_t kept[] = {2, 3};
    struct savepoint savepoint = {.version = 2};
    struct hold hold = {.version = 6};
    struct restore restores[] = {{.version = 7, .parent = 3}, {.version = 9, .parent = 5}};
    struct table_retention r = {.horizon = 6,
                                .issued = {.horizon = 5, .kept_count = 2, .kept = kept},
                                .savepoint_count = 1,
                                .savepoints = &savepoint,
                                .hold_count = 1,
                                .holds = &hold,
                                .restore_count = 2,
                                .restores = restores};

    (void)unused;
#define BREAK(...) assert_violation(table_retention_check(&r, 9), __VA_ARGS__)
    BREAK(r.horizon, 10, "the latest version has expired");
    BREAK(hold.version, 5, "the version of a hold has expired");
    BREAK(savepoint.version, 10, "the version of a savepoint is not visible");
    BREAK(restores[0].parent, 7, "a restore does not follow its parent");
    BREAK(restores[1].version, 7, "the restores are out of order");
    BREAK(savepoint.version, 4, DELETES);
    BREAK(restores[0].parent, 4, DELETES);
    BREAK(r.horizon, 4, DELETES);
#undef BREAK
}

static void test_table(void **unused)
{
    struct tablet *tablet = table->tablets[1];
    struct replica *replicas = tablet->replicas;
    struct lost_versions loss = {.after = 1, .last = 2};
    version_t truncation = 1;

    (void)unused;
    tablet->losses = &loss;
    table->truncations = &truncation;
    tablet->loss_count = table->truncation_count = 1;
#define BREAK(...) assert_violation(table_check(table), __VA_ARGS__)
    BREAK(table->retention.horizon, 3, "the latest version has expired");
    BREAK(table->committed, 1, "a visible version is not committed");
    BREAK(table->visible, 3, "a readable version has no time");
    BREAK(table->unpublished, 3, "a table has too many unpublished versions");
    BREAK(truncation, 4, "the truncations are out of order");
    BREAK(tablet->id, 0, "the tablets are out of order");
    BREAK(tablet->replica_count, 0, "a tablet has no replica");
    BREAK(table->replication, 1, "a tablet has too many replicas");
    BREAK(replicas[0].diverged, true, "a healthy replica is being repaired");
    BREAK(replicas[2].node, 0, "a free slot has a status");
    BREAK(replicas[1].node, replicas[0].node, "a node has two replicas of a tablet");
    BREAK(loss.last, 1, "the losses of a tablet are out of order");
    BREAK(tablet->first_touched, 0, "the versions of a tablet are out of order");
    BREAK(table->committed, 2, "a tablet has an uncommitted version");
    BREAK(tablet->changes_lost, 3, "lost changes are not published");
#undef BREAK
    tablet->losses = NULL;
    table->truncations = NULL;
    tablet->loss_count = table->truncation_count = 0;
}

static void test_state(void **unused)
{
    struct state *state = &b.state;
    struct replica *replicas = table->tablets[0]->replicas;

    (void)unused;
#define BREAK(...) assert_violation(state_check(state), __VA_ARGS__)
    BREAK(running->failed, true, "a failed transaction has no reason");
    BREAK(table->replication, 1, "a tablet has too many replicas");
    BREAK(state->timestamp_us, 1, "the times of versions are out of order");
    BREAK(table->committed, 4, "no transaction is publishing a committed version");
    BREAK(table->unpublished, 2, "no transaction is publishing a committed version");
    BREAK(table->tablets[0]->bucket, 1, "a tablet is not linked to its table");
    BREAK(replicas[0].node, 9, "a replica is on an unknown participant");
    BREAK(replicas[2].first_missing, 0, "the missing versions of a replica contradict its status");
    BREAK(replicas[2].last_missing, 3, "the missing versions of a replica contradict its status");
    BREAK(table->txn_refs, 1, "a table miscounts its transactions");
    struct table *other = state_builder_find(&b, "d", "unused");
    BREAK(other->purged, true, "a purged table was not freed");
    BREAK(running->id, aborted->id, "a transaction is not indexed by its id");
    BREAK(state->txn_low_water, running->id,
          "an unfinished transaction is below the low water mark");
    BREAK(state->txn_low_water, state->next_txn + 1, "the low water mark is an unassigned id");
    BREAK(running->older_label, committed, "the transactions of a label are out of order");
    BREAK(running->older_label, NULL, "a transaction is not indexed by its label");
    BREAK(aborted->state, TXN_VISIBLE, "a label has two transactions that were not aborted");
    BREAK(running->loads[0].key.request, 99, "a load is not indexed by its request key");
    BREAK(state->txns.open.last, NULL, "a list of transactions is not linked both ways");
    BREAK(state->txns.finished.count, 1, "a list miscounts its transactions");
    BREAK(state->catalog.databases->running_txns, 7, "a database miscounts its transactions");
    replicas[1] = (struct replica){
        .node = replicas[1].node, .lagging = true, .joining = true, .first_missing = 1};
    BREAK(replicas[2].joining, true, "two replicas are joining a tablet");
#undef BREAK
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {TEST(test_transaction), cmocka_unit_test(test_retention),
                                       TEST(test_table), TEST(test_state)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
