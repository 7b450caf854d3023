/* SPDX-License-Identifier: Apache-2.0 */
/* Each kind of problem appears at most once, with the nodes and the first few objects that have it. */
#include "coordinator/leader/status/status_report.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/alarms.h"
#include "common/operation/operation.h"

enum severity { FINE, WARNING, CRITICAL, OUTAGE };

enum problem_kind {
#define PROBLEM(name, ...) PROBLEM_##name,
#include "coordinator/leader/status/problem_list.h"
#undef PROBLEM
    PROBLEM_KINDS
};

static const struct problem_type {
    const char *name;
    enum severity severity;
    uint32_t alarm;
    const char *alert, *reason, *action, *page;
} types[PROBLEM_KINDS] = {
#define PROBLEM(name, ...) {#name, __VA_ARGS__},
#include "coordinator/leader/status/problem_list.h"
#undef PROBLEM
};

#define LIMIT_PROBLEM(name) PROBLEM_##name##_near_limit,
static const enum problem_kind limit_problems[] = {LIMIT_LIST(LIMIT_PROBLEM)};

enum { OBJECTS_LISTED = 20 };

struct problem {
    bool is_present;
    uint64_t coordinators; /* bit i stands for element i in the facts */
    struct node_set participants;
    uint64_t object_count;
    const struct object_facts *objects[OBJECTS_LISTED];
    const char *details[OBJECTS_LISTED]; /* of the objects; NULL if the user may not see one */
};

enum verdict { WORKING, PARTIAL, FAILING, UNKNOWN };

struct report {
    const struct status_facts *facts;
    const struct users *users;
    const char *user;
    bool is_admin;
    enum verdict loads, reads;
    struct problem problems[PROBLEM_KINDS];
};

/* ---- Judging ---- */

static void add_if(struct report *report, bool condition, enum problem_kind kind,
                   uint64_t coordinators, const struct node_set *participants)
{
    struct problem *problem = &report->problems[kind];

    if (!condition || (!report->is_admin && types[kind].severity != OUTAGE &&
                       kind != PROBLEM_leader_not_responding))
        return;
    problem->is_present = true;
    problem->coordinators |= coordinators;
    node_set_add_all(&problem->participants, participants);
}

static void judge_node(struct report *report, const struct node_facts *node, uint64_t coordinator,
                       const struct node_set *participant)
{
    const uint32_t alarms = node->alarms & ~(uint32_t)(node->is_full ? ALARM_DISK_FILLING : 0);

    add_if(report, !node->is_online,
           node->is_reached   ? PROBLEM_link_down
           : coordinator != 0 ? PROBLEM_coordinator_down
                              : PROBLEM_participant_down,
           coordinator, participant);
    add_if(report, node->lacks_zone || node->is_critical_voter, PROBLEM_zone_loss_stops_loads,
           coordinator, participant);
    add_if(report, node->has_crashed, PROBLEM_recent_crashes, coordinator, participant);
    add_if(report, node->keeps_being_killed, PROBLEM_nodes_killed, coordinator, participant);
    if (!node->is_online)
        return;
    add_if(report, node->has_stalled_work, PROBLEM_work_stalled, coordinator, participant);
    add_if(report, node->has_failing_work, PROBLEM_compaction_failing, coordinator, participant);
    add_if(report, node->is_full && (alarms & ALARM_STORE_FULL) == 0, PROBLEM_disk_full,
           coordinator, participant);
    /* If the leader's log is the old one, that coordinator must not be replaced. */
    add_if(report, node->has_diverged && !report->facts->log_is_old, PROBLEM_coordinator_diverged,
           coordinator, NULL);
    add_if(report, node->is_state_disputed && !report->facts->log_is_old,
           PROBLEM_coordinators_differ, coordinator, NULL);
    add_if(report, node->slow != SLOW_NONE,
           node->slow == SLOW_DISK_STALLED ? PROBLEM_disk_stalled
           : node->slow == SLOW_LINK_DOWN  ? PROBLEM_link_down
                                           : PROBLEM_node_slow,
           coordinator, participant);
    add_if(report, node->is_lagging, PROBLEM_coordinator_lagging, coordinator, NULL);
    add_if(report, node->has_wrong_clock, PROBLEM_clock_skew, coordinator, NULL);
    /* The participant that received a load is seldom why the load failed, so it is not named. */
    for (enum problem_kind kind = 0; kind < PROBLEM_KINDS; kind++)
        add_if(report, (alarms & types[kind].alarm) != 0, kind, coordinator,
               kind == PROBLEM_loads_failing || kind == PROBLEM_loads_rejected ? NULL
                                                                               : participant);
}

static void judge_coordinators(struct report *report)
{
    const struct status_facts *facts = report->facts;
    uint64_t down = 0, full = 0, leader = 0;
    int voters = 0;

    for (uint32_t i = 0; i < facts->coordinator_count; i++) {
        const struct node_facts *node = &facts->coordinators[i];
        const uint64_t bit = UINT64_C(1) << i;

        /* One that is down may hold the only newer log, so do not advise starting or dropping it. */
        if (node->is_online || !facts->log_is_old)
            judge_node(report, node, bit, NULL);
        voters += node->votes;
        down |= node->votes && !node->is_online ? bit : 0;
        full |= node->votes && node->is_online && node->is_full ? bit : 0;
        leader |= node->id == facts->leader ? bit : 0;
    }
    add_if(report, facts->log_is_old, PROBLEM_log_is_old, down, NULL);
    add_if(report, facts->clock_is_behind_log, PROBLEM_clock_behind_log, leader, NULL);
    add_if(report, facts->leader == 0, PROBLEM_no_leader, down, NULL);
    add_if(report, facts->leader != 0 && facts->leader != facts->self,
           PROBLEM_leader_not_responding, leader, NULL);
    add_if(report, full != 0 && 2 * (voters - __builtin_popcountll(down | full)) <= voters,
           PROBLEM_coordinators_full, down | full, NULL); /* rule 19: new work needs disk space */
}

static void judge_participants(struct report *report)
{
    const struct status_facts *facts = report->facts;
    struct node_set all = {0};
    bool any_online = false;

    for (uint32_t i = 0; i < facts->participant_count; i++) {
        struct node_set one = {0};

        node_set_put(&one, i, true);
        node_set_put(&all, i, true);
        judge_node(report, &facts->participants[i], 0, &one);
        add_if(report, facts->participants[i].is_online && node_set_has(&facts->without_space, i),
               PROBLEM_repair_lacks_space, 0, &one);
        any_online |= facts->participants[i].is_online;
    }
    add_if(report, !any_online, PROBLEM_no_participants, 0, &all);
}

static void add_object_if(struct report *report, bool condition, enum problem_kind kind,
                          const struct object_facts *object, const struct node_set *participants)
{
    struct problem *problem = &report->problems[kind];

    if (!condition)
        return;
    problem->is_present = true;
    node_set_add_all(&problem->participants, participants);
    if (problem->object_count < OBJECTS_LISTED) {
        const bool shows_detail =
            !object->is_incomplete ||
            users_allow(report->users, report->user, PRIV_SELECT, object->db, object->table);

        problem->objects[problem->object_count] = object;
        problem->details[problem->object_count] = shows_detail ? object->detail : NULL;
    }
    problem->object_count++;
}

static void judge_object(struct report *report, const struct object_facts *object)
{
    const struct table_health *health = &object->health;
    struct node_set unusable = health->without_quorum.participants;

    node_set_add_all(&unusable, &health->under_replicated.participants);
    /* A table is listed under the first of these that applies. */
    if (object->in_recycle_bin)
        add_object_if(report, health->without_quorum.tablets + health->under_replicated.tablets > 0,
                      PROBLEM_recycle_bin_under_replicated, object, &unusable);
    else if (health->unreadable.tablets > 0)
        add_object_if(report, true, PROBLEM_tables_unreadable, object,
                      &health->without_quorum.participants);
    else if (health->without_quorum.tablets > 0)
        add_object_if(report, true, PROBLEM_tables_without_quorum, object,
                      &health->without_quorum.participants);
    else
        add_object_if(report, health->under_replicated.tablets > 0, PROBLEM_tables_under_replicated,
                      object, &health->under_replicated.participants);
    add_object_if(report, health->disputed.tablets > 0, PROBLEM_replicas_differ, object,
                  &health->disputed.participants);
    add_object_if(report, object->has_lost_rows, PROBLEM_precommitted_rows_lost, object, NULL);
    add_object_if(report, object->is_overloaded, PROBLEM_tables_overloaded, object, NULL);
    add_object_if(report, object->is_at_txn_limit, PROBLEM_too_many_transactions, object, NULL);
    add_object_if(report, object->lacks_participants, PROBLEM_too_few_participants, object, NULL);
    for (unsigned i = 0; i < LIMIT_KINDS; i++)
        add_object_if(report, object->near_limits >> i & 1, limit_problems[i], object, NULL);
    add_object_if(report, object->buckets > 0, PROBLEM_tablets_too_large, object, NULL);
    /* With one participant, nothing can be done about it. */
    add_object_if(report, object->has_one_replica && report->facts->participant_count > 1,
                  PROBLEM_single_replica, object, NULL);
    add_object_if(report, object->needs_one_zone, PROBLEM_zone_loss_stops_loads, object, NULL);
    add_object_if(report, object->unpublished_s > STATUS_UNPUBLISHED_S, PROBLEM_publish_stuck,
                  object, NULL);
    add_object_if(report, object->open_s > STATUS_OPEN_S, PROBLEM_transaction_stuck, object, NULL);
    add_object_if(report, object->has_expired, PROBLEM_precommit_expired, object, NULL);
    add_object_if(report, object->blocks_rebucketing, PROBLEM_rebucketing_waiting, object, NULL);
    add_object_if(report, object->is_writer_overdue, PROBLEM_writer_overdue, object, NULL);
    add_object_if(report, object->is_incomplete,
                  object->is_stopped ? PROBLEM_tables_stopped : PROBLEM_tables_incomplete, object,
                  NULL);
    add_object_if(report, object->would_be_refused, PROBLEM_upgrade_refuses_writes, object, NULL);
    add_object_if(report, object->is_paused, PROBLEM_routine_load_paused, object, NULL);
    add_object_if(report, object->is_retrying, PROBLEM_routine_load_retrying, object, NULL);
    add_object_if(report, object->is_lossy, PROBLEM_routine_load_losing_values, object, NULL);
    add_object_if(report, object->has_unfilled_columns, PROBLEM_routine_load_unfilled_columns,
                  object, NULL);
    add_object_if(report, object->is_job_overdue, PROBLEM_routine_load_overdue, object, NULL);
    add_object_if(report, object->export_fails, PROBLEM_export_failing, object, NULL);
    add_object_if(report, object->export_late_s > STATUS_EXPORT_LATE_S, PROBLEM_export_lagging,
                  object, NULL);
    add_object_if(report, object->export_rewrites, PROBLEM_export_rewriting, object, NULL);
    add_object_if(report, object->is_erasure_overdue, PROBLEM_erasure_overdue, object, NULL);
    add_object_if(report, object->is_quarantined, PROBLEM_work_quarantined, object, NULL);
    add_object_if(report, object->has_crashed, PROBLEM_recent_crashes, object, NULL);
    add_object_if(report, object->is_stalled, PROBLEM_work_stalled, object, NULL);
    add_object_if(report, object->fails_to_compact, PROBLEM_compaction_failing, object, NULL);
    add_object_if(report, object->has_failed, PROBLEM_load_job_failed, object, NULL);
}

/* Of the users' tables that fail: how many there are, and how many of them the user sees. */
struct failing {
    uint64_t all, seen;
};

static enum verdict verdict_of(struct failing failing, uint64_t tables)
{
    return failing.seen == 0 ? WORKING : failing.all == tables ? FAILING : PARTIAL;
}

static void judge_objects(struct report *report, const struct users *users, const char *user)
{
    const struct status_facts *facts = report->facts;
    struct failing loads = {0}, reads = {0};

    for (size_t i = 0; i < facts->object_count; i++) {
        const struct object_facts *object = &facts->objects[i];
        const bool is_seen =
            report->is_admin || (!object->is_for_admins &&
                                 users_allow(users, user, NEED_ANY, object->db, object->table));
        const bool no_loads =
            !object->is_for_admins && (object->health.without_quorum.tablets > 0 ||
                                       object->is_overloaded || object->is_at_txn_limit);
        const bool no_reads = !object->is_for_admins && object->health.unreadable.tablets > 0;

        loads.all += no_loads;
        reads.all += no_reads;
        if (!is_seen)
            continue;
        loads.seen += no_loads;
        reads.seen += no_reads;
        judge_object(report, object);
    }
    report->loads = verdict_of(loads, facts->user_tables);
    report->reads = verdict_of(reads, facts->user_tables);
}

static void judge(struct report *report, const struct status_facts *facts,
                  const struct users *users, const char *user)
{
    *report = (struct report){.facts = facts,
                              .users = users,
                              .user = user,
                              .is_admin = users_allow(users, user, PRIV_ADMIN, "", ""),
                              .loads = UNKNOWN,
                              .reads = UNKNOWN};
    judge_coordinators(report);
    /* An old log says nothing reliable about participants and tables. */
    if (facts->leader == facts->self && !facts->log_is_old) {
        judge_participants(report);
        judge_objects(report, users, user);
        add_if(report, facts->is_state_full, PROBLEM_state_full, 0, NULL);
        add_if(report, facts->is_label_memory_full, PROBLEM_label_memory_full, 0, NULL);
        for (unsigned i = 0; i < LIMIT_KINDS; i++)
            if (i != LIMIT_state || !facts->is_state_full)
                add_if(report, facts->near_limits >> i & 1, limit_problems[i], 0, NULL);
    }
    const struct problem *problems = report->problems;
    if ((problems[PROBLEM_publish_stuck].is_present ||
         problems[PROBLEM_reads_failing].is_present) &&
        report->reads == WORKING)
        report->reads = PARTIAL;
    if (problems[PROBLEM_loads_failing].is_present && report->loads == WORKING)
        report->loads = PARTIAL;
    if (problems[PROBLEM_no_leader].is_present || problems[PROBLEM_no_participants].is_present ||
        facts->log_is_old)
        report->loads = report->reads = FAILING;
    if (problems[PROBLEM_coordinators_full].is_present || problems[PROBLEM_state_full].is_present ||
        problems[PROBLEM_label_memory_full].is_present)
        report->loads = FAILING;
}

/* ---- Printing ---- */

static const char *severity_name(enum severity severity)
{
    return severity == FINE ? "ok" : severity == WARNING ? "warning" : "critical";
}

/* Why a node is listed, if the problem does not say. */
static const char *condition_of(const struct node_facts *node, enum problem_kind kind)
{
    const bool is_of_replicas =
        kind == PROBLEM_tables_unreadable || kind == PROBLEM_tables_without_quorum ||
        kind == PROBLEM_tables_under_replicated || kind == PROBLEM_recycle_bin_under_replicated;

    if (kind == PROBLEM_zone_loss_stops_loads)
        return node->lacks_zone ? "no_zone" : "critical_zone";
    return !node->is_online ? (node->is_reached ? "unreachable" : "down")
           : node->is_full  ? "full"
           : is_of_replicas ? "lagging"
                            : "running";
}

/* One that is still being verified may turn out to have everything, so that comes first. */
static const char *participant_condition(const struct status_facts *facts, uint32_t index,
                                         enum problem_kind kind)
{
    if (kind == PROBLEM_tables_unreadable && facts->participants[index].is_online) {
        if (node_set_has(&facts->verifying, index))
            return "verifying";
        if (node_set_has(&facts->incomplete, index))
            return "incomplete";
    }
    return condition_of(&facts->participants[index], kind);
}

typedef void node_printer(const char *role, const struct node_facts *node, const char *condition,
                          void *out);

static void each_node(const struct report *report, enum problem_kind kind, node_printer *print,
                      void *out)
{
    const struct status_facts *facts = report->facts;

    for (uint32_t i = 0; i < facts->coordinator_count; i++)
        if ((report->problems[kind].coordinators >> i & 1) != 0)
            print("coordinator", &facts->coordinators[i],
                  condition_of(&facts->coordinators[i], kind), out);
    for (uint32_t i = 0; i < facts->participant_count; i++)
        if (node_set_has(&report->problems[kind].participants, i))
            print("participant", &facts->participants[i], participant_condition(facts, i, kind),
                  out);
}

struct condition_count {
    const char *condition;
    unsigned matches, gone, all;
    uint64_t last_id;
};

static void count_node(const char *role, const struct node_facts *node, const char *condition,
                       void *data)
{
    struct condition_count *count = data;

    (void)role;
    count->all++;
    count->last_id = node->id;
    count->matches += strcmp(condition, count->condition) == 0;
    count->gone += !node->is_online && !node->is_reached && node->silent_s >= STATUS_GONE_S;
}

static unsigned count_participants_in(const struct problem *problem, const struct node_set *set)
{
    unsigned count = 0;

    for (uint32_t i = 0; i < NODES_MAX; i++)
        count += node_set_has(&problem->participants, i) && node_set_has(set, i);
    return count;
}

/* The zone of the problem's participants, if they are several and all in one zone, or else NULL. */
static const char *shared_zone(const struct status_facts *facts, const struct problem *problem)
{
    const char *zone = NULL;
    unsigned count = 0;

    for (uint32_t i = 0; i < facts->participant_count; i++) {
        if (!node_set_has(&problem->participants, i))
            continue;
        if (zone != NULL && strcmp(zone, facts->participants[i].zone) != 0)
            return NULL;
        zone = facts->participants[i].zone;
        count++;
    }
    return count > 1 && zone[0] != '\0' ? zone : NULL;
}

static unsigned count_voters(const struct status_facts *facts)
{
    unsigned voters = 0;

    for (uint32_t i = 0; i < facts->coordinator_count; i++)
        voters += facts->coordinators[i].votes;
    return voters;
}

/* Evaluates {?condition}; see problem_list.h. */
static bool has_condition(const struct report *report, enum problem_kind kind,
                          const char *condition)
{
    const struct status_facts *facts = report->facts;
    const struct problem *problem = &report->problems[kind];
    struct condition_count count = {.condition = condition};

    each_node(report, kind, count_node, &count);
    const bool are_gone = count.all > 0 && count.gone == count.all;
    const bool are_replaceable = count_participants_in(problem, &facts->replaceable) == count.all;

    if (strcmp(condition, "awaited") == 0)
        return facts->awaited[0] != '\0';
    if (strcmp(condition, "shared_zone") == 0)
        return shared_zone(facts, problem) != NULL;
    if (strcmp(condition, "gone") == 0)
        return are_gone;
    if (strcmp(condition, "gone_without_majority") == 0)
        return are_gone && 2 * count.gone >= count_voters(facts);
    if (strcmp(condition, "gone_and_replaceable") == 0)
        return are_gone && are_replaceable;
    if (strcmp(condition, "replaceable") == 0)
        return are_replaceable;
    if (strcmp(condition, "irreplaceable") == 0)
        return count_participants_in(problem, &facts->irreplaceable) > 0;
    if (strcmp(condition, "tables") == 0)
        return problem->object_count > 0;
    return condition[0] == '\0' || count.matches > 0;
}

static void append_action(const struct report *report, enum problem_kind kind, struct buf *out)
{
    const struct problem *problem = &report->problems[kind];
    const struct object_facts *object = problem->objects[0];
    const char *pattern = types[kind].action;
    struct condition_count nodes = {.condition = ""};

    each_node(report, kind, count_node, &nodes);
    for (char name[NAME_BYTES]; op_next_placeholder(&pattern, name, out);) {
        if (name[0] == '?') {
            const char *next = strstr(pattern, "{?");

            if (!has_condition(report, kind, name + 1))
                pattern = next != NULL ? next : "";
            continue;
        }
        if (strcmp(name, "participant") == 0 && nodes.all > 1)
            buf_append_str(out, "ID");
        else if (strcmp(name, "participant") == 0)
            buf_printf(out, "%" PRIu64, nodes.last_id);
        else if (strcmp(name, "awaited") == 0)
            buf_append_str(out, report->facts->awaited);
        else if (strcmp(name, "replicas") == 0)
            buf_printf(out, "%u", MIN(report->facts->participant_count, (unsigned)REPLICATION_MAX));
        else if (strcmp(name, "buckets") == 0)
            buf_printf(out, "--partition %s --buckets %u", object->partition, object->buckets);
        else if (strcmp(name, "shared_zone") == 0)
            buf_append_str(out, shared_zone(report->facts, problem));
        else if (strcmp(name, "table") == 0)
            buf_append_str(out, object->table);
        else if (strcmp(name, "txn") == 0)
            buf_printf(out, "%s%s", object->name != NULL ? "--txn " : "--all",
                       object->name != NULL ? object->name : "");
        else
            buf_append_str(out, strcmp(name, "db") == 0 ? object->db : object->name);
    }
    if (out->len > 0 && out->data[out->len - 1] == ' ')
        out->len--;
}

/* If every node of the problem has one of `causes`, returns the first cause that any of these nodes
 * has. Otherwise returns `kind`. The list ends with PROBLEM_KINDS. */
static enum problem_kind covering(const struct report *report, enum problem_kind kind,
                                  const enum problem_kind *causes)
{
    const struct problem *problem = &report->problems[kind];
    uint64_t coordinators = problem->coordinators, left = 0;
    struct node_set participants = problem->participants;
    enum problem_kind first = kind;

    for (; *causes != PROBLEM_KINDS; causes++) {
        const struct problem *cause = &report->problems[*causes];
        uint64_t shared = coordinators & cause->coordinators;

        left = coordinators &= ~cause->coordinators;
        for (unsigned i = 0; i < NODES_MAX / 64; i++) {
            shared |= participants.words[i] & cause->participants.words[i];
            left |= participants.words[i] &= ~cause->participants.words[i];
        }
        if (first == kind && shared != 0)
            first = *causes;
    }
    return left == 0 ? first : kind;
}

/* The first of `causes` that any participant has, or else `kind`. The list ends with PROBLEM_KINDS. */
static enum problem_kind on_any_participant(const struct report *report, enum problem_kind kind,
                                            const enum problem_kind *causes)
{
    for (; *causes != PROBLEM_KINDS; causes++)
        for (unsigned i = 0; i < NODES_MAX / 64; i++)
            if (report->problems[*causes].participants.words[i] != 0)
                return *causes;
    return kind;
}

/* The problem under which this one is shown, or else itself. */
static enum problem_kind cause_of(const struct report *report, enum problem_kind kind)
{
    static const enum problem_kind outages[] = {PROBLEM_no_leader, PROBLEM_no_participants,
                                                PROBLEM_coordinators_full, PROBLEM_KINDS};
    static const enum problem_kind faults[] = {PROBLEM_participant_down, PROBLEM_disk_stalled,
                                               PROBLEM_link_down,        PROBLEM_node_slow,
                                               PROBLEM_disk_full,        PROBLEM_KINDS};
    enum problem_kind cause = kind;

    switch (kind) {
    case PROBLEM_coordinator_down:
    case PROBLEM_participant_down:
    case PROBLEM_link_down:
    case PROBLEM_disk_full:
        return covering(report, kind, outages);
    case PROBLEM_tables_unreadable: /* after a long absence, it has advice of its own */
        cause = has_condition(report, kind, "gone") ? kind : covering(report, kind, faults);
        break;
    case PROBLEM_tables_without_quorum:
    case PROBLEM_tables_under_replicated:
    case PROBLEM_recycle_bin_under_replicated:
    case PROBLEM_coordinator_lagging:
        cause = covering(report, kind, faults);
        break;
    case PROBLEM_loads_failing:
    case PROBLEM_reads_failing:
    case PROBLEM_publish_stuck:
    case PROBLEM_archive_failing:
        cause = report->problems[PROBLEM_tables_unreadable].is_present ? PROBLEM_tables_unreadable
                : report->problems[PROBLEM_tables_without_quorum].is_present
                    ? PROBLEM_tables_without_quorum
                : kind == PROBLEM_loads_failing || kind == PROBLEM_reads_failing
                    ? on_any_participant(report, kind, faults) /* a request uses several */
                    : covering(report, kind, faults);
        break;
    default:
        break;
    }
    return cause == kind ? kind : cause_of(report, cause);
}

static void print_node(const char *role, const struct node_facts *node, const char *condition,
                       void *out)
{
    json_writer_object(out);
    json_member_str(out, "role", role);
    json_member_uint(out, "id", node->id);
    json_member_str(out, "http", node->http);
    json_member_str(out, "condition", condition);
    json_writer_object_end(out);
}

static void print_problem(const struct report *report, enum problem_kind kind,
                          struct json_writer *out)
{
    const struct problem_type *type = &types[kind];
    const struct problem *problem = &report->problems[kind];
    const uint64_t listed = MIN(problem->object_count, OBJECTS_LISTED);
    struct buf text = BUF_INIT;

    json_writer_object(out);
    json_member_str(out, "name", type->name);
    json_member_str(out, "severity", severity_name(type->severity));
    json_member_str(out, "reason", type->reason);
    const enum problem_kind cause = cause_of(report, kind);
    if (cause != kind)
        json_member_str(out, "caused_by", types[cause].name);
    append_action(report, kind, &text);
    json_writer_key(out, "action");
    json_writer_slice(out, buf_slice(&text));
    if (text.err != 0)
        out->out->err = text.err;
    buf_close(&text);
    json_member_str(out, "documentation", type->page);
    if (type->alert[0] != '\0')
        json_member_str(out, "alert", type->alert);
    json_member_array(out, "nodes");
    each_node(report, kind, print_node, out);
    json_writer_array_end(out);
    json_member_array(out, "tables");
    for (uint64_t i = 0; i < listed; i++) {
        json_writer_object(out);
        json_member_str(out, "db", problem->objects[i]->db);
        json_member_str(out, "table", problem->objects[i]->table);
        if (problem->objects[i]->name != NULL)
            json_member_str(out, "name", problem->objects[i]->name);
        if (problem->objects[i]->label != NULL)
            json_member_str(out, "label", problem->objects[i]->label);
        if (problem->details[i] != NULL)
            json_member_str(out, "detail", problem->details[i]);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
    json_member_uint(out, "tables_left_off", problem->object_count - listed);
    json_writer_object_end(out);
}

static void print_nodes(const char *name, const struct node_facts *nodes, uint32_t count,
                        struct json_writer *out)
{
    json_member_array(out, name);
    for (const struct node_facts *node = nodes; node < nodes + count; node++) {
        json_writer_object(out);
        json_member_uint(out, "id", node->id);
        json_member_str(out, "http", node->http);
        json_member_bool(out, "alive", node->is_online);
        if (node->is_online) {
            json_member_bool(out, "disk_full", node->is_full);
            json_member_uint(out, "disk_free_bytes", node->disk_free_bytes);
        }
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
}

void status_print(const struct status_facts *facts, const struct users *users, const char *user,
                  struct json_writer *out)
{
    static const char *const verdicts[] = {"working", "partial", "failing", "unknown"};
    enum severity worst = FINE;
    struct report report;

    judge(&report, facts, users, user);
    for (enum problem_kind kind = 0; kind < PROBLEM_KINDS; kind++)
        if (report.problems[kind].is_present)
            worst = MAX(worst, types[kind].severity);
    json_writer_object(out);
    json_member_str(out, "status", severity_name(worst));
    json_member_str(out, "loads", verdicts[report.loads]);
    json_member_str(out, "reads", verdicts[report.reads]);
    json_member_uint(out, "answered_by", facts->self);
    json_member_uint(out, "leader", facts->leader);
    json_member_array(out, "problems");
    for (enum problem_kind kind = 0; kind < PROBLEM_KINDS; kind++)
        if (report.problems[kind].is_present)
            print_problem(&report, kind, out);
    json_writer_array_end(out);
    if (facts->replicas_left > 0) {
        json_member_object(out, "repair");
        json_member_uint(out, "replicas_left", facts->replicas_left);
        if (facts->repair_s > 0)
            json_member_uint(out, "seconds_left", facts->repair_s);
        json_writer_object_end(out);
    }
    print_nodes("coordinators", facts->coordinators, facts->coordinator_count, out);
    print_nodes("participants", facts->participants, facts->participant_count, out);
    json_writer_object_end(out);
}

static void append_node(const char *role, const struct node_facts *node, const char *condition,
                        void *data)
{
    struct buf *out = data;

    buf_printf(out, "%s%s %" PRIu64 " (%s, %s)", out->len > 0 ? ", " : "", role, node->id,
               node->http, condition);
}

/* Appends " (NAME, label LABEL, DETAIL)", without the parts that the object lacks. */
static void append_particulars(const struct object_facts *object, const char *detail,
                               struct buf *out)
{
    if (object->name == NULL && detail == NULL)
        return;
    buf_printf(out, " (%s", object->name != NULL ? object->name : "");
    if (object->label != NULL)
        buf_printf(out, ", label %s", object->label);
    if (detail != NULL)
        buf_printf(out, "%s%s", object->name != NULL ? ", " : "", detail);
    buf_append_str(out, ")");
}

static void append_objects(const struct problem *problem, struct buf *out)
{
    for (uint64_t i = 0; i < MIN(problem->object_count, OBJECTS_LISTED); i++) {
        buf_printf(out, "%s%s.%s", i > 0 ? ", " : "", problem->objects[i]->db,
                   problem->objects[i]->table);
        append_particulars(problem->objects[i], problem->details[i], out);
    }
    if (problem->object_count > OBJECTS_LISTED)
        buf_printf(out, " and %" PRIu64 " more", problem->object_count - OBJECTS_LISTED);
}

void status_list(const struct status_facts *facts, const struct users *users, const char *user,
                 struct result *out)
{
    struct report report;

    judge(&report, facts, users, user);
    for (enum problem_kind kind = 0; kind < PROBLEM_KINDS; kind++) {
        struct buf tables = BUF_INIT, nodes = BUF_INIT, action = BUF_INIT;

        if (!report.problems[kind].is_present)
            continue;
        append_objects(&report.problems[kind], &tables);
        each_node(&report, kind, append_node, &nodes);
        append_action(&report, kind, &action);
        result_text(out, types[kind].name);
        result_text(out, severity_name(types[kind].severity));
        result_take(out, &tables);
        result_take(out, &nodes);
        result_text(out, types[kind].reason);
        result_take(out, &action);
    }
}
