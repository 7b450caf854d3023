/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the option `quarantine`, and adds up the crashes of all nodes. */
#include "coordinator/leader/daemon/quarantine_source.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"

#define REFUSED "these requests are refused"
#define WAITS   "the job does not run"

static const struct {
    const char *name; /* in the option; NULL for jobs, which have statements to pause them */
    const char *effect;
} kinds[ACTIVITY_KINDS] = {
    [ACTIVITY_FLUSH] = {"flush", "reads get slower, and loads are finally refused"},
    [ACTIVITY_COMPACTION] = {"compaction", "expired data is not erased, reads get slower, and "
                                           "loads are finally refused"},
    [ACTIVITY_INDEX] = {"indexing", "reads of new rows use no index"},
    [ACTIVITY_SCRUB] = {"scrub", "corrupt data is found only when it is read"},
    [ACTIVITY_CLONE] = {"clone", "replicas are not repaired or moved"},
    [ACTIVITY_GC] = {"gc", "deleted data stays on the disks"},
    [ACTIVITY_ROUTINE_LOAD] = {NULL, WAITS},
    [ACTIVITY_BROKER_LOAD] = {NULL, WAITS},
    [ACTIVITY_EXPORT] = {NULL, WAITS},
    [ACTIVITY_LOAD] = {"load", REFUSED},
    [ACTIVITY_READ] = {"read", REFUSED},
    [ACTIVITY_STATEMENT] = {"statement", REFUSED},
    [ACTIVITY_OPERATION] = {"operation", REFUSED},
    [ACTIVITY_DAEMON] = {"daemon", NULL},
    [ACTIVITY_COMMAND] = {"command", "the leader's background work stops at this step"},
};

/* Returns NULL if there is no such daemon, or if it is never quarantined. */
static const char *effect_of_daemon(const struct daemon_type *const *daemons, const char *name)
{
    for (; *daemons != NULL; daemons++)
        if (strcmp((*daemons)->name, name) == 0)
            return (*daemons)->quarantine_effect;
    return NULL;
}

const char *quarantine_source_effect(const struct quarantine_source *source,
                                     const struct activity *work)
{
    TG_CHECK(activity_can_be_quarantined(work) || activity_is_request(work));
    return work->kind == ACTIVITY_DAEMON ? effect_of_daemon(source->daemons, work->object)
                                         : kinds[work->kind].effect;
}

/* ---- the option ---- */

/* Ends `text` at the first separator, and returns what follows; or NULL if there is none. */
static char *split(char *text, char separator)
{
    char *at = text != NULL ? strchr(text, separator) : NULL;

    if (at != NULL)
        *at++ = '\0';
    return at;
}

static bool is_name(const char *text)
{
    return text != NULL && text[0] != '\0' && strlen(text) < NAME_BYTES;
}

static int check_daemon(const struct daemon_type *const *daemons, const char *name,
                        struct tg_errmsg *msg)
{
    struct tg_errmsg names = {0};

    if (name != NULL && effect_of_daemon(daemons, name) != NULL)
        return 0;
    for (; *daemons != NULL; daemons++)
        if ((*daemons)->quarantine_effect != NULL)
            tg_fail(&names, 0, "%s%s %s", names.text, names.text[0] != '\0' ? "," : "",
                    (*daemons)->name);
    return tg_fail(msg, TG_INVALID, "write daemon:NAME, with one of%s", names.text);
}

static int check_command(const char *name, struct tg_errmsg *msg)
{
    const enum command_type type = name != NULL ? command_type_named(name) : 0;

    if (type == 0)
        return tg_fail(msg, TG_INVALID, "write command:NAME, with a name that --show-entry prints");
    if (type == COMMAND_TXN_VISIBLE || type == COMMAND_TXN_VISIBLE_SEALED ||
        type == COMMAND_REPLICA_LAGGING)
        return tg_fail(msg, TG_INVALID, "publishing needs that command, and cannot be quarantined");
    return 0;
}

/* Changes `text`. */
static int parse_item(char *text, const struct daemon_type *const *daemons, struct activity *item,
                      struct tg_errmsg *msg)
{
    const char *user = split(text, '@');
    char *name = split(text, ':');
    enum activity_kind kind = ACTIVITY_NONE;

    for (enum activity_kind other = 0; other < ACTIVITY_KINDS; other++)
        if (kinds[other].name != NULL && strcmp(kinds[other].name, text) == 0)
            kind = other;
    if (kind == ACTIVITY_NONE)
        return tg_fail(msg, TG_INVALID,
                       "it must begin with flush, compaction, indexing, scrub, clone, gc, load, "
                       "read, statement, operation, daemon or command");
    *item = activity_of_node(kind, name);
    if (user != NULL && !(activity_is_request(item) && is_name(user)))
        return tg_fail(msg, TG_INVALID,
                       "@ must be followed by a user, and applies only to load, read, statement "
                       "and operation");
    if (kind == ACTIVITY_DAEMON)
        return check_daemon(daemons, name, msg);
    if (kind == ACTIVITY_COMMAND)
        return check_command(name, msg);
    const char *table = split(name, '.');
    if (name != NULL && !(is_name(name) && is_name(table)))
        return tg_fail(msg, TG_INVALID, "the colon must be followed by DATABASE.TABLE");
    *item = activity_of_user(kind, user, name, table);
    return 0;
}

int quarantine_option_parse(const char *text, const struct daemon_type *const *daemons,
                            struct quarantine_option *option, struct tg_errmsg *msg)
{
    static const char separators[] = ", ";

    option->count = 0;
    for (size_t len; *(text += strspn(text, separators)) != '\0'; text += len) {
        char item[4 * NAME_BYTES]; /* a longer one has a name that is too long */

        len = strcspn(text, separators);
        if (option->count == QUARANTINE_OPTION_MAX)
            return tg_fail(msg, TG_INVALID, "quarantine has more than %d items",
                           QUARANTINE_OPTION_MAX);
        snprintf(item, sizeof item, "%.*s", (int)len, text);
        if (parse_item(item, daemons, &option->items[option->count++], msg) != 0)
            return tg_wrap(msg, TG_INVALID, "quarantine: invalid item '%.*s'", (int)len, text);
    }
    return 0;
}

/* ---- the list ---- */

/* Adds the id of the item's table, by which a participant knows the table of a tablet. */
static void add_option_item(struct quarantine *list, const struct state *state,
                            const struct activity *item)
{
    struct quarantine_entry entry = {.work = *item, .cause = QUARANTINE_BY_OPTION};
    const struct database *db = catalog_database(&state->catalog, item->db);
    const struct table *table = db != NULL ? catalog_table(db, item->object) : NULL;
    const bool names_view =
        activity_is_request(item) && db != NULL && catalog_has_name(db, item->object);

    if (table != NULL)
        entry.work.table = table->id;
    else if (item->db[0] != '\0' && !names_view)
        entry.work.table = QUARANTINE_UNKNOWN_TABLE;
    quarantine_add(list, &entry);
}

struct update {
    struct quarantine_source *source;
    const struct state *state;
    uint64_t elapsed_ms;
    struct crash_tally tally;
};

/* Whether a death of that age still counts against the work. A job starts with a clean record whenever its
 * state changes, so that RESUME ends its quarantine. */
static bool still_counts(const struct update *update, const struct activity *work, uint64_t age_ms)
{
    if (work->kind == ACTIVITY_DAEMON)
        return effect_of_daemon(update->source->daemons, work->object) != NULL;
    if (!activity_is_job(work))
        return work->kind != ACTIVITY_COMMAND;
    const struct job *job = jobs_find(&update->state->jobs, work->job);
    return job != NULL && job->changed_elapsed_ms + age_ms <= update->elapsed_ms;
}

/* `participant` is 0 for the report of a coordinator, which has no suspects. */
static void add_report(struct update *update, const struct activity_report *report,
                       uint64_t report_age_ms, node_id participant)
{
    for (uint32_t i = 0; i < report->crash_count; i++) {
        const struct crash_report *crash = &report->crashes[i];
        const uint64_t age_ms = crash->age_ms + report_age_ms;

        if (!crash->is_dismissed && age_ms / 1000 < CRASH_RECENT_S &&
            still_counts(update, &crash->activity, age_ms))
            crash_tally_add(&update->tally, &crash->activity, age_ms);
    }
    for (uint32_t i = 0; i < report->suspect_count; i++) {
        const uint64_t age_ms = report->uptime_ms + report_age_ms;

        if (still_counts(update, &report->suspects[i].work, age_ms))
            quarantine_add_suspect(&update->source->list, &report->suspects[i], participant,
                                   age_ms);
    }
}

static void log_list(const struct quarantine *list)
{
    char work[ACTIVITY_TEXT_BYTES], reason[QUARANTINE_TEXT_BYTES];

    if (list->count == 0)
        log_info("quarantine", "ended");
    for (const struct quarantine_entry *e = list->entries; e < list->entries + list->count; e++) {
        activity_describe(&e->work, work);
        quarantine_describe(e, reason);
        log_warn("quarantine", "listed work=\"%s\" table_id=%" PRIu64 " reason=\"%s\"", work,
                 e->work.table, reason);
    }
}

void quarantine_source_update(struct quarantine_source *source)
{
    const struct daemon_context *context = source->context;
    const bool leads = consensus_is_leader(context->consensus);
    const uint64_t now_us = clock_monotonic_us(context->clock);
    const uint32_t previous_count = source->list.count;
    struct update update = {.source = source, .state = consensus_state(context->consensus)};

    update.elapsed_ms = leads ? context->consensus->ops->elapsed_ms(context->consensus) : 0;
    source->list.count = 0;
    for (uint32_t i = 0; i < source->option->count; i++)
        add_option_item(&source->list, update.state, &source->option->items[i]);
    add_report(&update, source->own, 0, 0);
    for (uint32_t i = 0; i < context->peers->count; i++) {
        const struct peer_status *peer = &context->peers->list[i];

        add_report(&update, &peer->activities, (now_us - peer->received_us) / 1000, 0);
    }
    for (uint32_t i = 0; leads && i < update.state->participants.count; i++) {
        const node_id id = update.state->participants.list[i].node;
        const struct health_node *node = health_find(context->health, id);

        if (node != NULL)
            add_report(&update, &node->activities, now_us / 1000 - node->heartbeat_ms, id);
    }
    quarantine_add_crashes(&source->list, &update.tally);
    if (source->list.count != previous_count)
        log_list(&source->list);
}

void quarantine_source_share(const struct quarantine_source *source, node_id node,
                             struct msg_heartbeat_reply *reply)
{
    const struct quarantine *list = &source->list;
    const struct daemon_context *context = source->context;
    const struct health *health = context->health;
    const bool is_new_leader =
        clock_monotonic_ms(context->clock) - health->since_ms < health->lease_ms;

    reply->is_quarantine_partial =
        is_new_leader && health->count < consensus_state(context->consensus)->participants.count;
    if (list->count == 0)
        return;
    reply->quarantine = tg_must_calloc(list->count, sizeof *reply->quarantine);
    for (uint32_t i = 0; i < list->count; i++)
        if (quarantine_applies_to(&list->entries[i], node))
            reply->quarantine[reply->quarantine_count++] = list->entries[i];
}
