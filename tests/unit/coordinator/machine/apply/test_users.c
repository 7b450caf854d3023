/* SPDX-License-Identifier: Apache-2.0 */
/* Users in the replicated state, and their access to transactions. */
#include "coordinator/machine/apply/users.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/proto/msg_archive.h"
#include "sql/parser/statement.h"
#include "tests/lib/state_builder.h"

static int sql(struct state_builder *b, const char *text)
{
    struct statement stmt;
    int err = statement_parse(text, strlen(text), &stmt, NULL);

    if (err != 0)
        return err;
    struct command command = {.type = COMMAND_USER_CHANGE, .user_change.change = stmt.user};
    statement_close(&stmt);
    return state_builder_apply(b, &command);
}

static int setup(void **state)
{
    static struct state_builder b;

    state_builder_init(&b);
    state_builder_participants(&b, 1, 1);
    state_builder_db(&b, "d");
    state_builder_table(&b, &(struct state_builder_table){"d", "t", 1, .replication = 1});
    state_builder_table(&b, &(struct state_builder_table){"d", "u", 1, .replication = 1});
    assert_int_equal(sql(&b, "CREATE USER bob IDENTIFIED BY 'b'"), 0);
    assert_int_equal(sql(&b, "CREATE USER ann IDENTIFIED BY 'a'"), 0);
    assert_int_equal(sql(&b, "GRANT LOAD_PRIV ON d.t TO ann"), 0);
    *state = &b;
    return 0;
}

static int teardown(void **state)
{
    state_builder_verify(*state);
    state_builder_close(*state);
    return 0;
}

static void test_grants(void **state)
{
    struct state_builder *b = *state;
    const struct users *users = &b->state.users;

    assert_int_equal(sql(b, "GRANT SELECT_PRIV ON *.*.* TO 'ann'@'%'"), 0);
    assert_int_equal(sql(b, "GRANT ALL ON `*`.`*` TO ann"), 0);
    assert_int_equal(sql(b, "CREATE USER IF NOT EXISTS ann IDENTIFIED BY ''"), 0);
    assert_int_equal(sql(b, "REVOKE SELECT_PRIV ON d.t FROM ann"), TG_NOT_FOUND);
    assert_int_equal(sql(b, "GRANT ADMIN_PRIV ON d.* TO ann"), TG_INVALID);
    assert_int_equal(sql(b, "GRANT ALL ON *.t TO ann"), TG_SYNTAX);
    assert_int_equal(sql(b, "GRANT ALL ON d.`` TO ann"), TG_SYNTAX);
    assert_int_equal(sql(b, "GRANT ALL ON t TO ann"), TG_SYNTAX);
    assert_int_equal(sql(b, "GRANT ALL ON d.t TO Ann"), TG_NOT_FOUND);
    state_builder_restore(b);
    assert_int_equal(users_privileges(users, "ann", "d", "t"), PRIV_SELECT | PRIV_LOAD);
    assert_int_equal(users_privileges(users, "ann", "d", ""), PRIV_SELECT);
    assert_int_equal(users_privileges(users, "ann", SYSTEM_DB, ARCHIVE_TABLE), 0);
    assert_int_equal(sql(b, "DROP USER ann"), 0);
    assert_non_null(users_find(users, "bob"));
    assert_int_equal(sql(b, "CREATE USER ann IDENTIFIED BY 'a'"), 0);
    assert_int_equal(users_privileges(users, "ann", "d", "t"), 0);
}

/* A table beyond its limits could not be read back from a snapshot. */
static void test_limits(void **state)
{
    char text[64];

    for (int i = 2; i <= USERS_MAX; i++) {
        snprintf(text, sizeof text, "CREATE USER u%d IDENTIFIED BY ''", i);
        assert_int_equal(sql(*state, text), i < USERS_MAX ? 0 : TG_TOO_LARGE);
    }
    for (int i = 0; i <= GRANTS_PER_USER_MAX; i++) {
        snprintf(text, sizeof text, "GRANT ALL ON d.t%d TO bob", i);
        assert_int_equal(sql(*state, text), i < GRANTS_PER_USER_MAX ? 0 : TG_TOO_LARGE);
    }
}

static void test_commit_needs_every_table(void **state)
{
    struct state_builder *b = *state;

    assert_int_equal(state_builder_begin(b, 0, "d", "", "label", true), 0);
    const txn_id txn = b->last.txn;
    struct command commit = {
        .type = COMMAND_TXN_COMMIT, .finish = {.txn = txn, .key = {0, 7, 7}}, .user = "ann"};
    assert_int_equal(state_builder_apply(b, &commit), TG_REFUSED);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(state_builder_load_start(b, 1, txn, "d", i == 0 ? "t" : "u"), 0);
        assert_int_equal(state_builder_done(b, txn, b->last.rowset, 1, 1), 0);
    }
    assert_int_equal(state_builder_apply(b, &commit), TG_REFUSED);
    assert_int_equal(sql(b, "GRANT LOAD_PRIV ON d.u TO ann"), 0);
    assert_int_equal(state_builder_apply(b, &commit), 0);
    /* Its retry still succeeds. */
    assert_int_equal(sql(b, "DROP USER ann"), 0);
    assert_int_equal(state_builder_apply(b, &commit), 0);
}

static void test_revoked_load_cannot_commit(void **state)
{
    struct state_builder *b = *state;
    struct command begin = {.type = COMMAND_TXN_BEGIN,
                            .begin = {.key = {1, state_builder_epoch(b, 1), 1},
                                      .db = "d",
                                      .table = "t",
                                      .label = "label",
                                      .user = "ann"}};

    assert_int_equal(state_builder_apply(b, &begin), 0);
    const struct apply_result load = b->last;
    assert_int_equal(sql(b, "REVOKE ALL ON d.t FROM ann"), 0);
    assert_int_equal(state_builder_done(b, load.txn, load.rowset, 1, 1), TG_REFUSED);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_ABORT, load.txn), 0);
    assert_int_equal(state_builder_evict(b, load.txn), 0);
    assert_null(b->state.txns.users);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_grants, setup, teardown),
        cmocka_unit_test_setup_teardown(test_limits, setup, teardown),
        cmocka_unit_test_setup_teardown(test_commit_needs_every_table, setup, teardown),
        cmocka_unit_test_setup_teardown(test_revoked_load_cannot_commit, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
