/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which work is quarantined and for how long, and keeps the list of a participant. */
#include "common/base/quarantine.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* ---- making a list ---- */

void crash_tally_add(struct crash_tally *tally, const struct activity *work, uint64_t age_ms)
{
    struct tallied_work *found = tally->works, *const end = tally->works + tally->count;

    if (!activity_can_be_quarantined(work))
        return;
    while (found < end && !activity_is_same_work(found->work, work))
        found++;
    if (found == end) {
        if (tally->count == QUARANTINE_TALLY_MAX)
            return;
        tally->works[tally->count++] = (struct tallied_work){work, 0, UINT64_MAX, UINT64_MAX};
    }
    found->crashes++;
    found->previous_age_ms = MIN(found->previous_age_ms, MAX(found->last_age_ms, age_ms));
    found->last_age_ms = MIN(found->last_age_ms, age_ms);
}

void quarantine_add(struct quarantine *list, const struct quarantine_entry *entry)
{
    const bool is_over = entry->cause != QUARANTINE_BY_OPTION && entry->ends_in_s == 0;

    if (is_over || list->count == QUARANTINE_MAX)
        return;
    struct quarantine_entry *added = &list->entries[list->count++];
    *added = *entry;
    added->work.tablet = 0; /* the entry is for the whole table */
}

static void add_timed(struct quarantine *list, struct quarantine_entry entry, uint32_t base_s,
                      uint32_t doublings, uint64_t age_ms)
{
    entry.length_s = MIN(base_s << MIN(doublings, 16), QUARANTINE_LENGTH_S_MAX);
    entry.ends_in_s = entry.length_s - (uint32_t)MIN(age_ms / 1000, entry.length_s);
    quarantine_add(list, &entry);
}

void quarantine_add_crashes(struct quarantine *list, const struct crash_tally *tally)
{
    for (const struct tallied_work *t = tally->works; t < tally->works + tally->count; t++) {
        const struct quarantine_entry entry = {
            .work = *t->work, .cause = QUARANTINE_BY_CRASHES, .count = t->crashes};
        /* After a long quarantine, one more crash is enough. */
        const bool repeats = t->crashes > QUARANTINE_CRASHES ||
                             t->previous_age_ms - t->last_age_ms < QUARANTINE_WINDOW_S * 1000;

        if (t->crashes >= QUARANTINE_CRASHES && repeats)
            add_timed(list, entry, QUARANTINE_AFTER_CRASHES_S, t->crashes - QUARANTINE_CRASHES,
                      t->last_age_ms);
    }
}

void quarantine_add_suspect(struct quarantine *list, const struct activity_suspect *suspect,
                            uint64_t node, uint64_t age_ms)
{
    const struct quarantine_entry entry = {.work = suspect->work,
                                           .cause = QUARANTINE_BY_DEATHS,
                                           .count = suspect->deaths,
                                           .node = node};

    if (suspect->deaths >= QUARANTINE_DEATHS && activity_can_be_quarantined(&suspect->work))
        add_timed(list, entry, QUARANTINE_AFTER_DEATHS_S, suspect->deaths - QUARANTINE_DEATHS,
                  age_ms);
}

/* ---- using a list ---- */

static bool name_matches(const char *pattern, const char *name)
{
    return pattern[0] == '\0' || strcmp(pattern, name) == 0;
}

static bool covers(const struct quarantine_entry *entry, const struct activity *work)
{
    const struct activity *pattern = &entry->work;

    if (entry->cause != QUARANTINE_BY_OPTION)
        return activity_is_same_work(pattern, work);
    if (pattern->kind != work->kind)
        return false;
    if (activity_is_of_tablet(work))
        return pattern->table == 0 || pattern->table == work->table;
    if (pattern->user[0] == '\0' && strcmp(work->user, SYSTEM_USER) == 0)
        return false; /* an operator who stops the users' loads does not mean the archive's */
    return name_matches(pattern->user, work->user) && name_matches(pattern->db, work->db) &&
           name_matches(pattern->object, work->object);
}

const struct quarantine_entry *quarantine_find(const struct quarantine *list,
                                               const struct activity *work)
{
    for (uint32_t i = 0; list != NULL && i < list->count; i++)
        if (covers(&list->entries[i], work) && activity_can_be_quarantined(work))
            return &list->entries[i];
    return NULL;
}

bool quarantine_applies_to(const struct quarantine_entry *entry, uint64_t node)
{
    enum { TURNS = 5, TURN_SHARE = 16 }; /* of the quarantine's length */

    return entry->cause == QUARANTINE_BY_OPTION || !activity_is_of_tablet(&entry->work) ||
           entry->ends_in_s > node % TURNS * (entry->length_s / TURN_SHARE);
}

void quarantine_describe(const struct quarantine_entry *entry, char text[QUARANTINE_TEXT_BYTES])
{
    if (entry->cause == QUARANTINE_BY_CRASHES)
        snprintf(text, QUARANTINE_TEXT_BYTES,
                 "after %" PRIu32 " crashes, for another %" PRIu32 " s", entry->count,
                 entry->ends_in_s);
    else if (entry->cause == QUARANTINE_BY_DEATHS)
        snprintf(text, QUARANTINE_TEXT_BYTES,
                 "after participant %" PRIu64 " died %" PRIu32
                 " times while it ran, for another %" PRIu32 " s",
                 entry->node, entry->count, entry->ends_in_s);
    else
        snprintf(text, QUARANTINE_TEXT_BYTES, "by the option quarantine");
}

int quarantine_check(const struct quarantine *list, const struct activity *request,
                     struct tg_errmsg *msg)
{
    const struct quarantine_entry *entry = quarantine_find(list, request);
    char work[ACTIVITY_TEXT_BYTES], reason[QUARANTINE_TEXT_BYTES];

    if (entry == NULL)
        return 0;
    activity_describe(request, work);
    quarantine_describe(entry, reason);
    return tg_fail(msg, CAUSE_QUARANTINED,
                   "%s is quarantined %s; do not repeat the request, and ask an administrator to "
                   "run `tidegate status`",
                   work, reason);
}

/* ---- the list of a participant's process ---- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct quarantine installed;
static atomic_bool has_entries;

static bool is_installed(const struct quarantine_entry *entry)
{
    for (uint32_t i = 0; i < installed.count; i++)
        if (installed.entries[i].cause == entry->cause &&
            activity_is_same_work(&installed.entries[i].work, &entry->work))
            return true;
    return false;
}

uint32_t quarantine_install(const struct quarantine_entry *entries, uint32_t count, bool keeps_old)
{
    pthread_mutex_lock(&lock);
    if (!keeps_old)
        installed.count = 0;
    for (uint32_t i = 0; i < count; i++)
        if (!is_installed(&entries[i]))
            quarantine_add(&installed, &entries[i]);
    const uint32_t length = installed.count;
    atomic_store(&has_entries, length > 0);
    pthread_mutex_unlock(&lock);
    return length;
}

bool quarantine_covers(const struct activity *work)
{
    if (!atomic_load(&has_entries))
        return false;
    pthread_mutex_lock(&lock);
    const bool holds = quarantine_find(&installed, work) != NULL;
    pthread_mutex_unlock(&lock);
    return holds;
}

int quarantine_admit(const struct activity *request, struct tg_errmsg *msg)
{
    if (!atomic_load(&has_entries))
        return 0;
    pthread_mutex_lock(&lock);
    const int err = quarantine_check(&installed, request, msg);
    pthread_mutex_unlock(&lock);
    if (err != 0)
        activity_note_refusal();
    return err;
}
