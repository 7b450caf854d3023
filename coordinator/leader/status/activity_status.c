/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the crashes and the stalled or failing work of a node, and the quarantined work. */
#include "coordinator/leader/status/activity_status.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { DETAIL_BYTES = 256 };

/* The table's current name is what a user needs, so ids take precedence over reported names. */
static const struct table *find_table(const struct state *state, const struct activity *activity)
{
    const struct tablet *tablet = catalog_tablet(&state->catalog, activity->tablet);
    const struct job *job = jobs_find(&state->jobs, activity->job);

    if (tablet != NULL)
        return tablet->table;
    if (activity->table != 0)
        return catalog_stored_table(&state->catalog, activity->table);
    if (job != NULL && job->target_count == 1)
        return catalog_stored_table(&state->catalog, job->targets[0].table);
    return NULL;
}

static void visit_object(const struct state *state, const struct activity *activity,
                         struct object_facts object, activity_visit *visit, void *data)
{
    const struct table *table = find_table(state, activity);
    const struct database *db =
        table != NULL ? catalog_stored_database(&state->catalog, table->db) : NULL;
    const char *db_name = db != NULL ? db->name : activity->db;
    const char *table_name = db != NULL ? table->name
                             : activity_is_request(activity) || activity_is_of_tablet(activity)
                                 ? activity->object
                                 : "";

    snprintf(object.db, sizeof object.db, "%s", db_name[0] != '\0' ? db_name : "*");
    snprintf(object.table, sizeof object.table, "%.*s", NAME_BYTES - 1,
             table_name[0] != '\0' ? table_name : "*");
    object.is_for_admins = true;
    visit(data, &object);
}

/* The number of the report's crashes that are still recent. They come first. */
static uint32_t count_recent(struct node_activities node)
{
    uint32_t count = 0;

    while (node.report != NULL && count < node.report->crash_count &&
           node.report->crashes[count].age_ms / 1000 + node.age_s < CRASH_RECENT_S)
        count++;
    return count;
}

bool activity_has_recent_crash(struct node_activities node)
{
    return count_recent(node) > 0;
}

/* An operator may kill a node once or twice. */
bool activity_has_repeated_kills(struct node_activities node)
{
    return node.report != NULL && node.report->kills >= QUARANTINE_DEATHS &&
           node.report->uptime_ms / 1000 + node.age_s < CRASH_RECENT_S;
}

/* Counts the crashes in [begin, end) that have the same cause as `crash`. */
static uint32_t count_alike(const struct crash_report *crash, const struct crash_report *begin,
                            const struct crash_report *end)
{
    uint32_t count = 0;

    for (const struct crash_report *other = begin; other < end; other++)
        count += other->was_sent == crash->was_sent &&
                 activity_is_same_work(&other->activity, &crash->activity);
    return count;
}

void activity_each_crash(const struct state *state, struct node_activities node,
                         activity_visit *visit, void *data)
{
    const uint32_t recent = count_recent(node);

    for (uint32_t i = 0; i < recent; i++) {
        const struct crash_report *all = node.report->crashes, *crash = &all[i];
        const uint32_t count = count_alike(crash, all, all + recent);
        const char *signal = sigabbrev_np((int)crash->signal);
        char name[ACTIVITY_TEXT_BYTES] = "a signal from another process", detail[DETAIL_BYTES];

        if (count_alike(crash, all, crash) > 0)
            continue; /* a later crash stands for this one */
        if (!crash->was_sent)
            activity_describe(&crash->activity, name);
        snprintf(detail, sizeof detail,
                 "%" PRIu32 " %s of %s %" PRIu64 ", last SIG%s %" PRIu64 " s ago", count,
                 count == 1 ? "crash" : "crashes", node.role, node.id,
                 signal != NULL ? signal : "?", crash->age_ms / 1000 + node.age_s);
        visit_object(state, &crash->activity,
                     (struct object_facts){.has_crashed = true, .name = name, .detail = detail},
                     visit, data);
    }
}

void activity_each_stall(const struct state *state, struct node_activities node,
                         activity_visit *visit, void *data)
{
    for (uint32_t i = 0; node.report != NULL && i < node.report->stall_count; i++) {
        const struct activity_stall *stall = &node.report->stalls[i];
        char name[ACTIVITY_TEXT_BYTES], detail[DETAIL_BYTES];

        activity_describe(&stall->activity, name);
        snprintf(detail, sizeof detail, "no progress on %s %" PRIu64 " for %" PRIu32 " s",
                 node.role, node.id, stall->seconds);
        visit_object(state, &stall->activity,
                     (struct object_facts){.is_stalled = true, .name = name, .detail = detail},
                     visit, data);
    }
}

void activity_each_failure(const struct state *state, struct node_activities node,
                           activity_visit *visit, void *data)
{
    for (uint32_t i = 0; node.report != NULL && i < node.report->failure_count; i++) {
        const struct activity_failure *failure = &node.report->failures[i];
        char name[ACTIVITY_TEXT_BYTES], detail[DETAIL_BYTES];

        activity_describe(&failure->activity, name);
        snprintf(detail, sizeof detail, "on %s %" PRIu64 ": %s", node.role, node.id,
                 failure->reason);
        visit_object(
            state, &failure->activity,
            (struct object_facts){.fails_to_compact = true, .name = name, .detail = detail}, visit,
            data);
    }
}

void activity_each_quarantined(const struct state *state, const struct quarantine_source *source,
                               activity_visit *visit, void *data)
{
    for (uint32_t i = 0; i < source->list.count; i++) {
        const struct quarantine_entry *entry = &source->list.entries[i];
        char name[ACTIVITY_TEXT_BYTES], reason[QUARANTINE_TEXT_BYTES], detail[DETAIL_BYTES];

        activity_describe(&entry->work, name);
        quarantine_describe(entry, reason);
        snprintf(detail, sizeof detail, "%s; %s", reason,
                 entry->work.table == QUARANTINE_UNKNOWN_TABLE
                     ? "there is no such table"
                     : quarantine_source_effect(source, &entry->work));
        visit_object(state, &entry->work,
                     (struct object_facts){.is_quarantined = true, .name = name, .detail = detail},
                     visit, data);
    }
}
