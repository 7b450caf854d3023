/* SPDX-License-Identifier: Apache-2.0 */
/* The verdicts and problems that follow from the facts. */
#include "coordinator/leader/status/status_report.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/alarms.h"

static const struct {
    const char *name;
    uint32_t alarm;
    const char *action;
} kinds[] = {
#define PROBLEM(name, severity, alarm, alert, reason, action, page) {#name, alarm, action},
#include "coordinator/leader/status/problem_list.h"
#undef PROBLEM
};
enum { KINDS = sizeof kinds / sizeof kinds[0], OBJECTS = 25 };

static struct status_facts f;
static struct object_facts objects[OBJECTS];
static bool was_reported[KINDS];
static char json[32 * 1024];

static void reset(void)
{
    static char name[] = "7";

    f = (struct status_facts){.self = 1,
                              .leader = 1,
                              .coordinator_count = 3,
                              .participant_count = 3,
                              .user_tables = OBJECTS,
                              .object_count = OBJECTS,
                              .objects = objects};
    for (uint32_t i = 0; i < 3; i++)
        f.coordinators[i] = f.participants[i] =
            (struct node_facts){.id = i + 1, .is_online = true, .votes = true};
    for (uint32_t i = 0; i < OBJECTS; i++)
        objects[i] = (struct object_facts){.db = "d", .table = "t", .name = name};
}

/* Compares "LOADS READS PROBLEM..." with what the user is told, and resets the facts. */
static void expect_as(const char *user, const char *expected)
{
    static const struct users users;
    struct buf text = BUF_INIT;
    struct json_writer out;
    char summary[256], loads[16], reads[16], key[64];

    json_writer_init(&out, &text, 0);
    status_print(&f, &users, user, &out);
    snprintf(json, sizeof json, "%s", buf_cstr(&text));
    buf_close(&text);
    assert_int_equal(sscanf(json,
                            "{\"status\":\"%*[a-z]\",\"loads\":\"%15[a-z]\",\"reads\":\"%15[a-z]",
                            loads, reads),
                     2);
    int len = snprintf(summary, sizeof summary, "%s %s", loads, reads);
    for (size_t i = 0; i < KINDS; i++) {
        snprintf(key, sizeof key, "{\"name\":\"%s\"", kinds[i].name);
        if (strstr(json, key) == NULL)
            continue;
        len += snprintf(summary + len, sizeof summary - (size_t)len, " %s", kinds[i].name);
        was_reported[i] = true;
    }
    assert_string_equal(summary, expected);
    reset();
}

#define CASE(change, expected) (change, expect_as("root", expected))
#define FINE                   "working working"

static void expect_problems_of_nodes(void)
{
    struct node_facts *c = f.coordinators, *p = f.participants;

    CASE(f.leader = 0, "failing failing no_leader");
    CASE(f.leader = 2, "unknown unknown leader_not_responding");
    CASE(c[1].is_online = false, FINE " coordinator_down");
    CASE(c[1].is_full = true, FINE " disk_full");
    CASE(c[1].is_full = c[2].is_full = true, "failing working coordinators_full disk_full");
    CASE((c[1].is_full = true, c[2].is_online = false),
         "failing working coordinators_full coordinator_down disk_full");
    CASE(p[1].slow = SLOW_DISK, FINE " node_slow");
    CASE(p[1].slow = SLOW_DISK_STALLED, FINE " disk_stalled");
    CASE(p[1].slow = SLOW_LINK_DOWN, FINE " link_down");
    CASE(c[1].is_lagging = true, FINE " coordinator_lagging");
    CASE(c[1].has_wrong_clock = true, FINE " clock_skew");
    CASE(p[1].is_online = false, FINE " participant_down");
    CASE((c[1].has_crashed = true, c[1].is_online = false),
         FINE " coordinator_down recent_crashes");
    CASE(p[1].keeps_being_killed = true, FINE " nodes_killed");
    CASE(p[1].has_failing_work = true, FINE " compaction_failing");
    CASE(p[1].has_stalled_work = true, FINE " work_stalled");
    CASE((p[1].has_stalled_work = true, p[1].is_online = false), FINE " participant_down");
    CASE((p[1].lacks_zone = true, p[1].is_online = false),
         FINE " participant_down zone_loss_stops_loads");
    assert_non_null(strstr(json, "\"id\":2,\"http\":\"\",\"condition\":\"no_zone\""));
    assert_true(strstr(json, "Set the option zone") && !strstr(json, "three zones"));
    CASE(c[1].is_critical_voter = true, FINE " zone_loss_stops_loads");
    assert_true(strstr(json, "Run coordinators in") && !strstr(json, "Set the option zone"));
    CASE(f.log_is_old = true, "failing failing log_is_old");
    CASE(f.clock_is_behind_log = true, FINE " clock_behind_log");
    CASE(c[1].has_diverged = true, FINE " coordinator_diverged");
    CASE(c[0].is_state_disputed = c[1].is_state_disputed = true, FINE " coordinators_differ");
    CASE((f.log_is_old = true, c[1].has_diverged = true), "failing failing log_is_old");
    CASE((f.log_is_old = true, c[2].is_online = false), "failing failing log_is_old");
    assert_non_null(strstr(json, "\"id\":3,\"http\":\"\",\"condition\":\"down\""));
    CASE(f.participant_count = 0, "failing failing no_participants");
}

static void expect_problems_of_limits(void)
{
    struct object_facts *o = objects;

    CASE(f.is_state_full = true, "failing working state_full");
    CASE(f.is_label_memory_full = true, "failing working label_memory_full");
    CASE(f.near_limits = 1 << LIMIT_state, FINE " state_near_limit");
    CASE(o->near_limits = 1 << LIMIT_partitions, FINE " partitions_near_limit");
    CASE(o->near_limits = 1 << LIMIT_savepoints, FINE " savepoints_near_limit");
    CASE(o->near_limits = 1 << LIMIT_auto_increment, FINE " auto_increment_near_limit");
    CASE(o->near_limits = 1 << LIMIT_export_files, FINE " export_files_near_limit");
    CASE(o->near_limits = 1 << LIMIT_transactions, FINE " transactions_near_limit");
    CASE(o->near_limits = 1 << LIMIT_reverts, FINE " reverts_near_limit");
    CASE(o->near_limits = 1 << LIMIT_column_ids, FINE " column_ids_near_limit");
    CASE(f.near_limits = 1 << LIMIT_renames, FINE " renames_near_limit");
    CASE(f.near_limits = 1 << LIMIT_jobs, FINE " jobs_near_limit");
    CASE(f.near_limits = 1 << LIMIT_databases, FINE " databases_near_limit");
    CASE(f.near_limits = 1 << LIMIT_tablets, FINE " tablets_near_limit");
}

static void expect_problems_of_objects(void)
{
    struct object_facts *o = objects;
    const struct tablet_defect defect = {1, {{2}}};

    CASE((o->buckets = 45, o->partition[0] = 'p'), FINE " tablets_too_large");
    assert_non_null(strstr(json, "`tidegate recluster d.t --partition p --buckets 45`"));
    CASE(o->health.unreadable = o->health.without_quorum = defect,
         "partial partial tables_unreadable");
    CASE((o->health.unreadable = o->health.without_quorum = defect,
          f.verifying = f.incomplete = defect.participants),
         "partial partial tables_unreadable");
    assert_non_null(strstr(json, "\"condition\":\"verifying\""));
    CASE((o->health.unreadable = o->health.without_quorum = defect,
          f.incomplete = defect.participants),
         "partial partial tables_unreadable");
    assert_non_null(strstr(json, "\"condition\":\"incomplete\""));
    CASE(o->health.without_quorum = defect, "partial working tables_without_quorum");
    CASE((o->health.without_quorum = defect, o->is_for_admins = true),
         FINE " tables_without_quorum");
    CASE(o->health.under_replicated = defect, FINE " tables_under_replicated");
    CASE((o->in_recycle_bin = o->is_for_admins = true, o->health.without_quorum = defect),
         FINE " recycle_bin_under_replicated");
    CASE(node_set_put(&f.without_space, 1, true), FINE " repair_lacks_space");
    CASE(o->health.disputed = defect, FINE " replicas_differ");
    CASE(o->has_lost_rows = true, FINE " precommitted_rows_lost");
    CASE(o->is_overloaded = true, "partial working tables_overloaded");
    CASE(o->is_at_txn_limit = true, "partial working too_many_transactions");
    CASE(o->lacks_participants = true, FINE " too_few_participants");
    CASE(o->has_one_replica = true, FINE " single_replica");
    CASE((o->has_one_replica = true, f.participant_count = 1), FINE);
    CASE(o->needs_one_zone = true, FINE " zone_loss_stops_loads");
    assert_true(strstr(json, "These tables need") && !strstr(json, "Run coordinators in"));
    CASE(o->unpublished_s = 61, "working partial publish_stuck");
    CASE(o->open_s = 1801, FINE " transaction_stuck");
    CASE(o->has_expired = true, FINE " precommit_expired");
    CASE(o->blocks_rebucketing = true, FINE " rebucketing_waiting");
    assert_non_null(strstr(json, "tidegate txn abort --db d --txn 7`\""));
    CASE(o->is_paused = true, FINE " routine_load_paused");
    CASE(o->is_retrying = true, FINE " routine_load_retrying");
    CASE(o->would_be_refused = true, FINE " upgrade_refuses_writes");
    CASE(o->is_lossy = true, FINE " routine_load_losing_values");
    CASE(o->has_unfilled_columns = true, FINE " routine_load_unfilled_columns");
    CASE(o->is_job_overdue = true, FINE " routine_load_overdue");
    CASE(o->export_fails = true, FINE " export_failing");
    CASE(o->export_late_s = 61, FINE " export_lagging");
    CASE(o->export_rewrites = true, FINE " export_rewriting");
    CASE(o->is_quarantined = o->is_for_admins = true, FINE " work_quarantined");
    CASE(o->has_failed = true, FINE " load_job_failed");
    CASE(o->is_erasure_overdue = true, FINE " erasure_overdue");
    CASE(o->is_writer_overdue = true, FINE " writer_overdue");
    CASE(o->is_incomplete = true, FINE " tables_incomplete");
    CASE(o->is_incomplete = o->is_stopped = true, FINE " tables_stopped");
}

static void test_every_problem_is_reported(void **state)
{
    struct node_facts *c = f.coordinators, *p = f.participants;
    char expected[128];

    (void)state;
    reset();
    expect_as("root", FINE);
    expect_problems_of_nodes();
    expect_problems_of_limits();
    expect_problems_of_objects();
    for (size_t i = 0; i < KINDS; i++) {
        snprintf(expected, sizeof expected, "%s %s %s",
                 kinds[i].alarm == ALARM_LOADS_FAILING ? "partial" : "working",
                 kinds[i].alarm == ALARM_READS_FAILING ? "partial" : "working", kinds[i].name);
        if (kinds[i].alarm != 0) {
            CASE(p[0].alarms = kinds[i].alarm, expected);
            CASE(c[0].alarms = kinds[i].alarm, expected);
        }
        if (!was_reported[i])
            fail_msg("no case for %s", kinds[i].name);
    }
}

static unsigned occurrences(const char *text)
{
    unsigned count = 0;

    for (const char *at = json; (at = strstr(at, text)) != NULL; at++)
        count++;
    return count;
}

/* The participants in the mask are offline, and have the only replicas of a tablet. */
static void lose(uint64_t mask, uint64_t silent_s, bool is_reached)
{
    for (unsigned i = 0; i < 3; i++)
        if ((mask >> i & 1) != 0)
            f.participants[i] =
                (struct node_facts){.id = i + 1, .is_reached = is_reached, .silent_s = silent_s};
    f.irreplaceable = (struct node_set){{mask}};
    objects->health.unreadable = objects->health.without_quorum =
        (struct tablet_defect){1, {{mask}}};
}

static void test_advice_fits_the_condition(void **state)
{
    (void)state;
    reset();
    CASE(lose(2, STATUS_GONE_S - 1, false), "partial partial tables_unreadable participant_down");
    assert_int_equal(occurrences("drop") + occurrences("declare-lost") + occurrences("empty"), 0);
    CASE(lose(2, STATUS_GONE_S, false), "partial partial tables_unreadable participant_down");
    assert_int_equal(occurrences("Keep their data") + occurrences("declare-lost d t`"), 2);
    assert_int_equal(occurrences("node drop") + occurrences("can be replaced"), 0);
    assert_int_equal(occurrences("caused_by"), 0);
    CASE(lose(2, STATUS_GONE_S, true), "partial partial tables_unreadable link_down");
    assert_int_equal(occurrences("drop") + occurrences("declare-lost") + occurrences("tart "), 0);
    objects->health.under_replicated = (struct tablet_defect){1, {{2}}};
    expect_as("root", FINE " tables_under_replicated");
    assert_int_equal(occurrences("tart ") + occurrences("room") + occurrences("{?"), 0);
}

static void test_zone_of_slow_participants_is_named(void **state)
{
    (void)state;
    for (uint32_t slow = 1; slow <= 3; slow++) {
        reset();
        for (uint32_t i = 0; i < slow; i++) {
            f.participants[i].slow = SLOW_DISK;
            f.participants[i].zone[0] = i < 2 ? 'a' : 'b';
        }
        expect_as("root", FINE " node_slow");
        assert_int_equal(occurrences("in zone"), slow == 2);
        assert_int_equal(occurrences("all in zone \\\"a\\\""), slow == 2);
        assert_int_equal(occurrences("Check their disks"), 1);
    }
}

static void test_drop_is_advised_only_if_all_are_replaceable(void **state)
{
    (void)state;
    reset();
    for (uint64_t replaceable = 0; replaceable < 4; replaceable++) {
        f.participants[0] = f.participants[1] = (struct node_facts){.silent_s = STATUS_GONE_S};
        CASE(f.replaceable.words[0] = replaceable, FINE " participant_down");
        assert_int_equal(occurrences("node drop ID`"), replaceable == 3);
        assert_int_equal(occurrences("can be replaced"), replaceable == 3);
    }
}

static void test_recovery_is_advised_only_without_a_majority(void **state)
{
    (void)state;
    reset();
    for (unsigned gone = 1; gone <= 2; gone++) {
        for (unsigned i = 1; i <= gone; i++)
            f.coordinators[i] =
                (struct node_facts){.id = i + 1, .votes = true, .silent_s = STATUS_GONE_S};
        CASE(f.leader = 0, "failing failing no_leader coordinator_down");
        assert_int_equal(occurrences("recover from a survivor"), gone == 2);
    }
}

static void test_only_advice_for_lost_nodes_deletes_data(void **state)
{
    static const char *const words[] = {"drop ", "purge", "clean ", "truncate", "declare-lost"};

    (void)state;
    for (size_t i = 0; i < KINDS; i++) {
        const char *gone = strstr(kinds[i].action, "{?gone");

        for (size_t j = 0; j < sizeof words / sizeof *words; j++) {
            const char *word = strcasestr(kinds[i].action, words[j]);

            if (word != NULL && (gone == NULL || word < gone))
                fail_msg("%s advises: %s", kinds[i].name, word);
        }
    }
}

static void test_consequences_name_their_cause(void **state)
{
    (void)state;
    reset();
    CASE(lose(7, 15, false), "failing failing no_participants tables_unreadable participant_down");
    assert_int_equal(occurrences("\"caused_by\":\"no_participants\""), 2);
    f.participants[0].alarms = ALARM_LOADS_FAILING;
    objects[1].health.under_replicated = (struct tablet_defect){1, {{6}}}; /* one of them runs */
    CASE(lose(2, 15, false), "partial partial tables_unreadable participant_down "
                             "tables_under_replicated loads_failing");
    assert_int_equal(occurrences("\"caused_by\":\"participant_down\""), 2);
    reset();
    f.participants[0].alarms = ALARM_LOADS_FAILING | ALARM_READS_FAILING;
    CASE(f.participants[1].slow = SLOW_DISK_STALLED,
         "partial partial disk_stalled loads_failing reads_failing");
    assert_int_equal(occurrences("\"caused_by\":\"disk_stalled\""), 2);
    CASE(f.participants[0].alarms = ALARM_LOADS_FAILING, "partial working loads_failing");
    assert_int_equal(occurrences("\"nodes\":[]"), 1); /* the fault may have been another's */
}

static void test_any_participant_can_be_named(void **state)
{
    char advice[32];

    (void)state;
    reset();
    for (uint32_t lost = 0; lost < NODES_MAX; lost++) {
        f.participant_count = NODES_MAX;
        for (uint32_t i = 0; i < NODES_MAX; i++)
            f.participants[i] =
                (struct node_facts){.id = i + 1, .is_online = i != lost, .silent_s = STATUS_GONE_S};
        objects->health.under_replicated.tablets = 1;
        node_set_put(&objects->health.under_replicated.participants, lost, true);
        node_set_put(&f.replaceable, lost, true);
        expect_as("root", FINE " participant_down tables_under_replicated");
        snprintf(advice, sizeof advice, "node drop %u`", lost + 1);
        assert_int_equal(occurrences(advice), 1);
        assert_int_equal(occurrences("\"caused_by\":\"participant_down\""), 1);
    }
}

static void test_tables_are_limited_and_hidden(void **state)
{
    (void)state;
    reset();
    for (size_t i = 0; i < OBJECTS; i++)
        objects[i].health.without_quorum.tablets = 1;
    expect_as("root", "failing working tables_without_quorum");
    assert_non_null(strstr(json, "\"tables_left_off\":5"));

    objects[0].health.without_quorum.tablets = 1;
    f.participants[0].alarms = ALARM_LOGINS_FAILING;
    expect_as("nobody", FINE);
    f.leader = 0;
    expect_as("nobody", "failing failing no_leader");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_participant_can_be_named),
        cmocka_unit_test(test_every_problem_is_reported),
        cmocka_unit_test(test_advice_fits_the_condition),
        cmocka_unit_test(test_zone_of_slow_participants_is_named),
        cmocka_unit_test(test_drop_is_advised_only_if_all_are_replaceable),
        cmocka_unit_test(test_recovery_is_advised_only_without_a_majority),
        cmocka_unit_test(test_only_advice_for_lost_nodes_deletes_data),
        cmocka_unit_test(test_consequences_name_their_cause),
        cmocka_unit_test(test_tables_are_limited_and_hidden),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
