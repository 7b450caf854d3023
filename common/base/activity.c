/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the stack of activities of each thread, and the table of those that are running. */
#include "common/base/activity.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"

enum activity_class { ESSENTIAL, OF_TABLET, OF_JOB, REQUEST, OF_LEADER };

static const struct kind {
    const char *name;
    enum activity_class class;
} kinds[ACTIVITY_KINDS] = {
    [ACTIVITY_NONE] = {"unknown work", ESSENTIAL},
    [ACTIVITY_FLUSH] = {"flush", OF_TABLET},
    [ACTIVITY_COMPACTION] = {"compaction", OF_TABLET},
    [ACTIVITY_INDEX] = {"indexing", OF_TABLET},
    [ACTIVITY_SCRUB] = {"scrub", OF_TABLET},
    [ACTIVITY_CLONE] = {"clone", OF_TABLET},
    [ACTIVITY_GC] = {"garbage collection", OF_TABLET},
    [ACTIVITY_ROUTINE_LOAD] = {"Routine Load", OF_JOB},
    [ACTIVITY_BROKER_LOAD] = {"Broker Load", OF_JOB},
    [ACTIVITY_EXPORT] = {"export", OF_JOB},
    [ACTIVITY_LOAD] = {"load", REQUEST},
    [ACTIVITY_READ] = {"read", REQUEST},
    [ACTIVITY_STATEMENT] = {"statement", REQUEST},
    [ACTIVITY_OPERATION] = {"operation", REQUEST},
    [ACTIVITY_DAEMON] = {"daemon", OF_LEADER},
    [ACTIVITY_COMMAND] = {"command", OF_LEADER},
    [ACTIVITY_RPC] = {"RPC", ESSENTIAL},
    [ACTIVITY_APPLY] = {"applying log index", ESSENTIAL},
    [ACTIVITY_HEARTBEAT] = {"heartbeat", ESSENTIAL},
    [ACTIVITY_STORE_WRITE] = {"write to the store", ESSENTIAL},
    [ACTIVITY_START] = {"start-up", ESSENTIAL},
};

static const struct kind *kind_of(const struct activity *activity)
{
    return &kinds[activity->kind < ACTIVITY_KINDS ? activity->kind : ACTIVITY_NONE];
}

/* ---- values ---- */

/* `to` is zeroed. */
static void copy_name(char *to, size_t size, const char *from)
{
    if (from != NULL)
        memcpy(to, from, strnlen(from, size - 1));
}

struct activity activity_of_user(enum activity_kind kind, const char *user, const char *db,
                                 const char *object)
{
    struct activity activity = {.kind = kind};

    copy_name(activity.user, sizeof activity.user, user);
    copy_name(activity.db, sizeof activity.db, db);
    copy_name(activity.object, sizeof activity.object, object);
    return activity;
}

struct activity activity_of_node(enum activity_kind kind, const char *object)
{
    return activity_of_user(kind, NULL, NULL, object);
}

struct activity activity_with_action(struct activity activity, const char *action)
{
    memset(activity.action, 0, sizeof activity.action);
    copy_name(activity.action, sizeof activity.action, action);
    return activity;
}

bool activity_is_valid(const struct activity *activity)
{
    return memchr(activity->user, '\0', sizeof activity->user) != NULL &&
           memchr(activity->db, '\0', sizeof activity->db) != NULL &&
           memchr(activity->object, '\0', sizeof activity->object) != NULL &&
           memchr(activity->action, '\0', sizeof activity->action) != NULL;
}

bool activity_is_of_tablet(const struct activity *activity)
{
    return kind_of(activity)->class == OF_TABLET;
}

bool activity_is_job(const struct activity *activity)
{
    return kind_of(activity)->class == OF_JOB;
}

bool activity_is_request(const struct activity *activity)
{
    return kind_of(activity)->class == REQUEST;
}

bool activity_can_be_quarantined(const struct activity *activity)
{
    if (activity->kind == ACTIVITY_STATEMENT || activity->kind == ACTIVITY_OPERATION)
        return activity->action[0] != '\0';
    return kind_of(activity)->class != ESSENTIAL;
}

bool activity_is_same_work(const struct activity *a, const struct activity *b)
{
    if (a->kind != b->kind || a->table != b->table || a->job != b->job ||
        a->log_index != b->log_index)
        return false;
    return activity_is_of_tablet(a) || activity_is_job(a) ||
           (strcmp(a->user, b->user) == 0 && strcmp(a->db, b->db) == 0 &&
            strcmp(a->object, b->object) == 0 && strcmp(a->action, b->action) == 0);
}

__attribute__((format(printf, 2, 3))) static void append(char text[ACTIVITY_TEXT_BYTES],
                                                         const char *format, ...)
{
    const size_t len = strlen(text);
    va_list args;

    va_start(args, format);
    vsnprintf(text + len, ACTIVITY_TEXT_BYTES - len, format, args);
    va_end(args);
}

void activity_describe(const struct activity *activity, char text[ACTIVITY_TEXT_BYTES])
{
    const bool is_request = activity_is_request(activity);

    text[0] = '\0';
    if (is_request && activity->action[0] != '\0')
        append(text, "%s", activity->action);
    else
        append(text, "%s", kind_of(activity)->name);
    if (activity->object[0] != '\0')
        append(text, " %s%s%s%s", is_request || activity_is_of_tablet(activity) ? "on " : "",
               activity->db, activity->db[0] != '\0' ? "." : "", activity->object);
    if (activity->tablet != 0)
        append(text, " of tablet %" PRIu64, activity->tablet);
    if (activity->log_index != 0)
        append(text, " %" PRIu64, activity->log_index);
    if (is_request && activity->user[0] != '\0')
        append(text, " for user %s", activity->user);
    /* A client chose the names. */
    for (char *c = text; *c != '\0'; c++)
        if (*c == '"' || *c == '\\' || (unsigned char)*c < ' ' || *c == 0x7f)
            *c = '?';
}

/* ---- the running activities ---- */

/* Each has a watch. One that finds no free watch is not listed. */
enum { WATCHES_MAX = 512 };

struct watch {
    struct activity activity; /* its kind is ACTIVITY_NONE while the watch is free */
    uint32_t stalled_s;
    atomic_bool has_advanced; /* since the last activity_count_second; needs no lock */
};

static pthread_mutex_t watches_lock = PTHREAD_MUTEX_INITIALIZER;
static struct watch watches[WATCHES_MAX];
static struct activity_suspect suspects[ACTIVITY_SUSPECTS_MAX];
static uint32_t suspect_count;
static void (*_Atomic observer)(const struct activity *work);

void activity_observe(void (*note)(const struct activity *work))
{
    atomic_store(&observer, note);
}

static void tell_observer(const struct activity *work)
{
    void (*note)(const struct activity *) = atomic_load(&observer);

    if (note != NULL && activity_can_be_quarantined(work))
        note(work);
}

/* Returns the position of the work in the list, or `count`. Tablets and actions count apart: a small tablet
 * finishes even if its large sibling never does, and so do the probes of a job. */
static uint32_t find_work(const struct activity_suspect *list, uint32_t count,
                          const struct activity *work)
{
    uint32_t i = 0;

    while (i < count &&
           !(activity_is_same_work(&list[i].work, work) && list[i].work.tablet == work->tablet &&
             strcmp(list[i].work.action, work->action) == 0))
        i++;
    return i;
}

/* Returns the position of the watch, counted from 1, or 0 if none is free. */
static uint32_t open_watch(const struct activity *activity)
{
    uint32_t position = 0;

    pthread_mutex_lock(&watches_lock);
    for (uint32_t i = 0; i < WATCHES_MAX && position == 0; i++) {
        if (watches[i].activity.kind != ACTIVITY_NONE)
            continue;
        watches[i].activity = *activity;
        watches[i].stalled_s = 0;
        atomic_store(&watches[i].has_advanced, true);
        position = i + 1;
    }
    pthread_mutex_unlock(&watches_lock);
    return position;
}

static void close_watch(const struct activity *work, bool has_finished)
{
    struct activity *activity = &watches[work->watch - 1].activity;

    pthread_mutex_lock(&watches_lock);
    const uint32_t suspect = find_work(suspects, suspect_count, activity);
    const bool clears = has_finished && suspect < suspect_count;
    if (clears)
        suspects[suspect] = suspects[--suspect_count];
    activity->kind = ACTIVITY_NONE;
    pthread_mutex_unlock(&watches_lock);
    if (clears)
        tell_observer(work);
}

void activity_set_suspects(const struct activity_suspect *list, uint32_t count)
{
    TG_CHECK(count <= ACTIVITY_SUSPECTS_MAX);
    pthread_mutex_lock(&watches_lock);
    for (suspect_count = 0; suspect_count < count; suspect_count++)
        suspects[suspect_count] = list[suspect_count];
    pthread_mutex_unlock(&watches_lock);
}

uint32_t activity_list_suspects(struct activity_suspect list[ACTIVITY_SUSPECTS_MAX])
{
    pthread_mutex_lock(&watches_lock);
    const uint32_t count = suspect_count;
    memcpy(list, suspects, count * sizeof *list);
    pthread_mutex_unlock(&watches_lock);
    return count;
}

/* A table's tablets are flushed and compacted in any order, so each takes the deaths of an unfinished sibling.
 * Requires the lock. */
static uint32_t deaths_of(const struct activity *work)
{
    const bool inherits = work->kind == ACTIVITY_FLUSH || work->kind == ACTIVITY_COMPACTION;
    uint32_t deaths = 0;

    for (const struct activity_suspect *s = suspects; s < suspects + suspect_count; s++)
        if (activity_is_same_work(&s->work, work) && strcmp(s->work.action, work->action) == 0 &&
            (inherits || s->work.tablet == work->tablet))
            deaths = MAX(deaths, s->deaths);
    return deaths;
}

/* Appends the running work that has deaths, or that which has none. Requires the lock. */
static uint32_t append_running(struct activity_suspect *list, uint32_t count, bool with_deaths)
{
    for (uint32_t i = 0; i < WATCHES_MAX && count < ACTIVITY_SUSPECTS_MAX; i++) {
        const struct activity *work = &watches[i].activity;

        if (!activity_can_be_quarantined(work) || find_work(list, count, work) < count)
            continue;
        const uint32_t deaths = deaths_of(work);
        if ((deaths > 0) == with_deaths)
            list[count++] = (struct activity_suspect){*work, deaths};
    }
    return count;
}

uint32_t activity_list_work(struct activity_suspect list[ACTIVITY_SUSPECTS_MAX], uint32_t *running)
{
    pthread_mutex_lock(&watches_lock);
    uint32_t count =
        append_running(list, suspect_count > 0 ? append_running(list, 0, true) : 0, false);
    *running = count;
    for (uint32_t i = 0; i < suspect_count && count < ACTIVITY_SUSPECTS_MAX; i++)
        if (find_work(list, *running, &suspects[i].work) == *running)
            list[count++] = suspects[i];
    pthread_mutex_unlock(&watches_lock);
    return count;
}

void activity_count_second(void)
{
    pthread_mutex_lock(&watches_lock);
    for (struct watch *watch = watches; watch < watches + WATCHES_MAX; watch++)
        if (watch->activity.kind != ACTIVITY_NONE)
            watch->stalled_s =
                atomic_exchange(&watch->has_advanced, false) ? 0 : watch->stalled_s + 1;
    pthread_mutex_unlock(&watches_lock);
}

static bool notes_progress(const struct activity *activity)
{
    return activity->kind == ACTIVITY_FLUSH || activity->kind == ACTIVITY_EXPORT;
}

uint32_t activity_find_stalls(uint32_t threshold_s, struct activity_stall *stalls, uint32_t max)
{
    uint32_t count = 0;

    pthread_mutex_lock(&watches_lock);
    for (const struct watch *watch = watches; watch < watches + WATCHES_MAX && count < max; watch++)
        if (notes_progress(&watch->activity) && watch->stalled_s >= threshold_s)
            stalls[count++] = (struct activity_stall){watch->activity, watch->stalled_s};
    pthread_mutex_unlock(&watches_lock);
    return count;
}

/* ---- the calling thread ---- */

/* Atomic because the crash handler can interrupt the thread anywhere. */
static _Thread_local struct activity_scope *_Atomic innermost;

static struct activity_scope *get_innermost(void)
{
    return atomic_load_explicit(&innermost, memory_order_acquire);
}

void activity_enter(struct activity_scope *scope, bool is_whole)
{
    struct activity *activity = &scope->activity;

    scope->owns_watch = scope->was_refused = false;
    if (is_whole && activity->kind != ACTIVITY_NONE && activity->watch == 0) {
        activity->watch = open_watch(activity);
        scope->owns_watch = activity->watch != 0;
    }
    scope->outer = get_innermost();
    atomic_store_explicit(&innermost, scope, memory_order_release);
    if (scope->owns_watch)
        tell_observer(activity);
}

void activity_leave(struct activity_scope *scope)
{
    TG_CHECK(scope == get_innermost());
    atomic_store_explicit(&innermost, scope->outer, memory_order_release);
    if (scope->owns_watch)
        close_watch(&scope->activity, !scope->was_refused);
}

struct activity activity_current(void)
{
    const struct activity_scope *scope = get_innermost();

    return scope != NULL ? scope->activity : (struct activity){0};
}

void activity_replace(struct activity activity)
{
    struct activity_scope *scope = get_innermost();

    TG_CHECK(activity.kind != ACTIVITY_NONE); /* that would free its watch */
    if (scope == NULL)
        return;
    activity.watch = scope->activity.watch;
    scope->activity = activity;
    if (!scope->owns_watch)
        return;
    pthread_mutex_lock(&watches_lock);
    watches[activity.watch - 1].activity = activity;
    watches[activity.watch - 1].activity.watch = 0;
    pthread_mutex_unlock(&watches_lock);
    tell_observer(&activity);
}

void activity_note_refusal(void)
{
    struct activity_scope *scope = get_innermost();

    if (scope != NULL)
        scope->was_refused = true;
}

void activity_note_progress(void)
{
    const struct activity_scope *scope = get_innermost();

    if (scope != NULL && scope->activity.watch != 0)
        atomic_store_explicit(&watches[scope->activity.watch - 1].has_advanced, true,
                              memory_order_relaxed);
}
