/* SPDX-License-Identifier: Apache-2.0 */
/* Which work is quarantined and for how long, and which work is a suspect after a kill. */
#include "common/base/quarantine.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

enum { MINUTE_MS = 60 * 1000, HOUR_MS = 60 * MINUTE_MS };

static struct crash_tally tally;
static struct quarantine list;

static int reset(void **state)
{
    (void)state;
    tally.count = list.count = 0;
    quarantine_install(NULL, 0, false);
    activity_set_suspects(NULL, 0);
    return 0;
}

/* Returns the seconds that remain after crashes of those ages, or 0. */
static uint32_t remaining_s(const uint64_t *ages_ms, size_t count)
{
    const struct activity flush = activity_of_tablet(ACTIVITY_FLUSH, 5, 50);

    reset(NULL);
    for (size_t i = 0; i < count; i++)
        crash_tally_add(&tally, &flush, ages_ms[i]);
    quarantine_add_crashes(&list, &tally);
    return list.count > 0 ? list.entries[0].ends_in_s : 0;
}
#define REMAINING_S(...) \
    remaining_s((const uint64_t[]){__VA_ARGS__}, sizeof(uint64_t[]){__VA_ARGS__} / sizeof(uint64_t))

static void test_length_doubles_with_each_crash(void **state)
{
    (void)state;
    assert_int_equal(REMAINING_S(0), 0);
    assert_int_equal(REMAINING_S(0, 5000), 600);
    assert_int_equal(REMAINING_S(9 * MINUTE_MS, MINUTE_MS), 540);
    assert_int_equal(REMAINING_S(11 * MINUTE_MS, 10 * MINUTE_MS), 0);
    assert_int_equal(REMAINING_S(0, 2 * HOUR_MS), 0);
    assert_int_equal(REMAINING_S(2 * HOUR_MS, 0, 2 * HOUR_MS), 1200);
    assert_int_equal(REMAINING_S(0, 0, 0, 0, 0, 0, 0, 0, 0), QUARANTINE_LENGTH_S_MAX);
}

static bool is_held_after_crashes(struct activity first, struct activity second,
                                  struct activity work)
{
    reset(NULL);
    crash_tally_add(&tally, &first, 0);
    crash_tally_add(&tally, &second, 0);
    quarantine_add_crashes(&list, &tally);
    return quarantine_find(&list, &work) != NULL;
}

static struct activity statement(const char *action, const char *user, const char *table)
{
    return activity_with_action(activity_of_user(ACTIVITY_STATEMENT, user, "d", table), action);
}

static void test_only_the_same_work_is_held(void **state)
{
    const struct activity a = activity_of_tablet(ACTIVITY_FLUSH, 5, 50);
    const struct activity b = activity_of_tablet(ACTIVITY_FLUSH, 5, 51);
    const struct activity other_table = activity_of_tablet(ACTIVITY_FLUSH, 6, 60);
    const struct activity select = statement("SELECT", "u", "t");

    (void)state;
    assert_true(is_held_after_crashes(a, b, activity_of_tablet(ACTIVITY_FLUSH, 5, 52)));
    assert_false(is_held_after_crashes(a, b, other_table));
    assert_false(is_held_after_crashes(a, b, activity_of_tablet(ACTIVITY_SCRUB, 5, 50)));
    assert_false(is_held_after_crashes(a, other_table, a));
    assert_true(is_held_after_crashes(select, select, select));
    assert_false(is_held_after_crashes(select, select, statement("INSERT", "u", "t")));
    assert_false(is_held_after_crashes(select, select, statement("SELECT", "other", "t")));
    assert_false(is_held_after_crashes(select, select, statement("SELECT", "u", "other")));
}

static void test_essential_work_is_never_held(void **state)
{
    const struct activity essential[] = {{0},
                                         {.kind = ACTIVITY_APPLY, .log_index = 7},
                                         {.kind = ACTIVITY_KINDS},
                                         activity_of_node(ACTIVITY_RPC, "PUBLISH"),
                                         activity_of_node(ACTIVITY_HEARTBEAT, NULL),
                                         activity_of_node(ACTIVITY_STORE_WRITE, NULL),
                                         activity_of_node(ACTIVITY_START, NULL),
                                         statement(NULL, "u", "t")};

    (void)state;
    for (size_t i = 0; i < sizeof essential / sizeof essential[0]; i++) {
        assert_false(is_held_after_crashes(essential[i], essential[i], essential[i]));
        assert_int_equal(list.count, 0);
        quarantine_add(&list, &(struct quarantine_entry){.work.kind = essential[i].kind,
                                                         .cause = QUARANTINE_BY_OPTION});
        assert_null(quarantine_find(&list, &essential[i]));
    }
}

static void test_replicas_resume_one_after_another(void **state)
{
    (void)state;
    REMAINING_S(MINUTE_MS * 17 / 2, MINUTE_MS * 17 / 2);
    assert_true(quarantine_applies_to(&list.entries[0], 1));
    assert_true(quarantine_applies_to(&list.entries[0], 2));
    assert_false(quarantine_applies_to(&list.entries[0], 3));
}

static void test_three_deaths_hold_work_for_a_minute(void **state)
{
    struct activity_suspect suspect = {statement("SELECT", "u", "t"), 2};

    (void)state;
    quarantine_add_suspect(&list, &suspect, 1, 0);
    suspect.deaths = 3;
    quarantine_add_suspect(&list, &suspect, 1, MINUTE_MS);
    assert_int_equal(list.count, 0);
    suspect.deaths = 4;
    quarantine_add_suspect(&list, &suspect, 1, MINUTE_MS);
    assert_int_equal(quarantine_find(&list, &suspect.work)->ends_in_s, 60);
}

static uint32_t count_suspects(void)
{
    struct activity_suspect suspects[ACTIVITY_SUSPECTS_MAX];

    return activity_list_suspects(suspects);
}

static void expect_running(uint32_t count, uint32_t deaths_of_first)
{
    struct activity_suspect running[ACTIVITY_SUSPECTS_MAX];
    uint32_t running_count;

    activity_list_work(running, &running_count);
    assert_int_equal(running_count, count);
    assert_int_equal(running[0].deaths, deaths_of_first);
}

static void test_only_finishing_clears_a_suspect(void **state)
{
    const struct activity_suspect suspect = {statement("SELECT", "u", "t"), 3};
    const struct activity other = statement("SELECT", "u", "other");
    struct activity_scope outer = {.activity = other};
    struct tg_errmsg msg;

    (void)state;
    activity_set_suspects(&suspect, 1);
    IN_ACTIVITY(suspect.work, (void)0); /* a step */
    RUN_ACTIVITY(other, expect_running(1, 0));
    quarantine_add_suspect(&list, &suspect, 2, 0);
    quarantine_install(list.entries, list.count, false);
    RUN_ACTIVITY(suspect.work, assert_int_equal(quarantine_admit(&suspect.work, &msg), TG_REFUSED));
    assert_non_null(
        strstr(msg.text, "SELECT on d.t for user u is quarantined after participant 2"));
    assert_int_equal(count_suspects(), 1);

    activity_enter(&outer, true);
    RUN_ACTIVITY(suspect.work, expect_running(2, 3));
    activity_leave(&outer);
    assert_int_equal(count_suspects(), 0);
}

static void test_another_tablet_does_not_clear_a_suspect(void **state)
{
    const struct activity_suspect suspect = {activity_of_tablet(ACTIVITY_FLUSH, 5, 50), 1};

    (void)state;
    activity_set_suspects(&suspect, 1);
    RUN_ACTIVITY(activity_of_tablet(ACTIVITY_FLUSH, 5, 51), expect_running(1, 1));
    RUN_ACTIVITY(activity_of_tablet(ACTIVITY_FLUSH, 6, 60), expect_running(1, 0));
    assert_int_equal(count_suspects(), 1);
    expect_running(0, 1); /* it stays listed, so that a death in other work does not clear it */
}

static void test_partial_list_removes_nothing(void **state)
{
    (void)state;
    REMAINING_S(0, 0);
    assert_int_equal(quarantine_install(list.entries, 1, false), 1);
    assert_int_equal(quarantine_install(list.entries, 1, true), 1);
    assert_int_equal(quarantine_install(NULL, 0, true), 1);
    assert_true(quarantine_covers(&list.entries[0].work));
    assert_int_equal(quarantine_install(NULL, 0, false), 0);
}

static void test_option_spares_the_clusters_own_loads(void **state)
{
    const struct activity own = activity_of_user(ACTIVITY_LOAD, SYSTEM_USER, "d", "t");
    const struct activity other = activity_of_user(ACTIVITY_LOAD, "u", "d", "t");

    (void)state;
    quarantine_add(&list, &(struct quarantine_entry){.work.kind = ACTIVITY_LOAD,
                                                     .cause = QUARANTINE_BY_OPTION});
    assert_non_null(quarantine_find(&list, &other));
    assert_null(quarantine_find(&list, &own));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_length_doubles_with_each_crash, reset),
        cmocka_unit_test_setup(test_only_the_same_work_is_held, reset),
        cmocka_unit_test_setup(test_essential_work_is_never_held, reset),
        cmocka_unit_test_setup(test_replicas_resume_one_after_another, reset),
        cmocka_unit_test_setup(test_three_deaths_hold_work_for_a_minute, reset),
        cmocka_unit_test_setup(test_only_finishing_clears_a_suspect, reset),
        cmocka_unit_test_setup(test_another_tablet_does_not_clear_a_suspect, reset),
        cmocka_unit_test_setup(test_partial_list_removes_nothing, reset),
        cmocka_unit_test_setup(test_option_spares_the_clusters_own_loads, reset),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
