/* SPDX-License-Identifier: Apache-2.0 */
/* Which versions are undone, compared with a model that keeps the loads of every version. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/check.h"
#include "coordinator/machine/state/undo_history.h"

enum { VERSIONS = 63 };

static void add_restore(struct table *table, version_t parent)
{
    struct table_retention *r = &table->retention;

    r->restores = tg_must_reallocarray(r->restores, r->restore_count + 1u, sizeof *r->restores);
    r->restores[r->restore_count++] = (struct restore){++table->committed, parent};
}

static void add_revert(struct table *table, version_t target)
{
    struct table_retention *r = &table->retention;

    r->reverts = tg_must_reallocarray(r->reverts, r->revert_count + 1u, sizeof *r->reverts);
    r->reverts[r->revert_count++] =
        (struct revert){.version = ++table->committed, .target = target};
}

/* Expires all versions but the latest, as CLEAN_END does. */
static void expire(struct table *table, bool keeps_undos)
{
    struct table_retention *r = &table->retention;

    r->issued.horizon = table->committed;
    if (keeps_undos)
        undo_history_keep_expired(r);
    if (r->restore_count + r->revert_count > 0)
        r->expired_restore = table->committed;
    r->restore_count = r->revert_count = 0;
}

static enum undo_status status_of(const struct table *table, version_t version)
{
    return undo_history_status(table, version, version, table->committed);
}

static void run_history(unsigned seed)
{
    struct table table = {0};
    uint64_t present[VERSIONS + 1] = {0}; /* a bit for each load that the version has */
    uint64_t toggles[VERSIONS + 1] = {
        0}; /* the load that reverting the version toggles, if allowed */
    uint64_t loads = 0;

    for (version_t v = 1; v <= VERSIONS; v++) {
        const version_t earlier = (version_t)rand_r(&seed) % v;
        const int choice = rand_r(&seed) % 16;

        if (choice == 0) {
            add_restore(&table, earlier);
            present[v] = present[earlier];
            memset(toggles, 0, sizeof toggles);
        } else if (choice < 12 && toggles[earlier] != 0) {
            add_revert(&table, earlier);
            toggles[v] = toggles[earlier];
            toggles[earlier] = 0;
            present[v] = present[v - 1] ^ toggles[v];
        } else {
            table.committed++;
            loads |= toggles[v] = UINT64_C(1) << v;
            present[v] = present[v - 1] | toggles[v];
        }
        if (rand_r(&seed) % 8 == 0)
            expire(&table, true);
        for (version_t load = 1; load <= v; load++)
            if ((loads >> load & 1) != 0)
                assert_int_equal(status_of(&table, load) == UNDO_NONE, present[v] >> load & 1);
    }
    record_close(table_retention_record, &table.retention);
}

static void test_random_histories(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= 200; seed++)
        run_history(seed);
}

static void test_forgotten_undos_give_no_verdict(void **state)
{
    (void)state;
    struct table table = {.committed = 2};

    add_restore(&table, 1);
    expire(&table, false); /* below feature level 4 */
    const version_t kept = ++table.committed;
    for (unsigned i = 0; i < PAST_UNDOS_MAX; i++) {
        assert_int_equal(status_of(&table, 2), UNDO_UNKNOWN);
        add_revert(&table, ++table.committed);
        expire(&table, true);
    }
    assert_int_equal(status_of(&table, kept), UNDO_NONE);
    assert_int_equal(status_of(&table, kept + 1), UNDO_REVERTED);
    add_revert(&table, ++table.committed);
    expire(&table, true);
    assert_int_equal(table.retention.past_undos.count, PAST_UNDOS_MAX);
    assert_int_equal(status_of(&table, kept + 1), UNDO_UNKNOWN);
    assert_int_equal(status_of(&table, kept + 3), UNDO_REVERTED);
    record_close(table_retention_record, &table.retention);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories),
        cmocka_unit_test(test_forgotten_undos_give_no_verdict),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
