/* SPDX-License-Identifier: Apache-2.0 */
/* All tables are cut at the same two times. The versions of a transaction share one completion time,
 * so it is either listed whole or not at all. A range ends at the first change of a table's name, so
 * each table has one name in it. */
#include "coordinator/machine/state/database_point.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/knob.h"
#include "common/base/time_text.h"
#include "common/catalog/table_change.h"

enum { VERSIONS_PER_TABLE_MAX = 1024, DEFINITIONS_BYTES_MAX = 4 * 1024 * 1024 };
enum { PIECE_BYTES = 1024 * 1024 }; /* a reply ends with the table that reaches this size */

/* A table that has a version after the lower bound. */
struct changed {
    const struct table *table;
    version_t after;
    uint64_t first_us; /* the time of the first such version */
};

static int by_time(const void *a, const void *b)
{
    const struct changed *x = a;
    const struct changed *y = b;

    return (x->first_us > y->first_us) - (x->first_us < y->first_us);
}

static int by_id(const void *a, const void *b)
{
    const struct changed *x = a;
    const struct changed *y = b;

    return (x->table->id > y->table->id) - (x->table->id < y->table->id);
}

/* The time after which no table's changes have expired. It may be too early if it is not
 * after from_us, so that a recent feed needs no archived times. */
static uint64_t earliest_time(struct time_lookup *times, const struct database *database,
                              uint64_t from_us, const char **limited_by)
{
    uint64_t earliest = database->names_forgotten_us;

    for (const struct table *table = database->tables; table != NULL; table = table->hh_name.next) {
        version_t after = table_changes_after(table);
        uint64_t us = table_version_at(table, from_us) < after
                          ? lookup_time(times, table, MIN(after, table->visible))
                          : 0;

        if (us > earliest) {
            earliest = us;
            *limited_by = table->name;
        }
    }
    return earliest;
}

static int resolve(const struct state *state, const struct read_bound *bound, uint64_t earliest,
                   uint64_t *us, struct tg_errmsg *msg)
{
    *us = bound->at == READ_LATEST     ? state->timestamp_us
          : bound->at == READ_EARLIEST ? earliest
                                       : bound->value;
    if (bound->at == READ_SAVEPOINT || (bound->at == READ_VERSION && bound->value != 0))
        return tg_fail(msg, TG_INVALID,
                       "a database has no versions; give a time, earliest or a token");
    if (*us > state->timestamp_us)
        return tg_fail(msg, TG_NOT_YET, "timestamp %" PRIu64 " us is not closed yet", *us);
    return clock_spans_check(&state->clock_spans, bound, msg);
}

static int resolve_range(const struct state *state, struct time_lookup *times,
                         const struct database *database, const struct msg_read_point *message,
                         uint64_t *after_us, uint64_t *until_us, struct tg_errmsg *msg)
{
    const char *limited_by = "";
    char text[TIME_TEXT_SIZE];
    const uint64_t from_us =
        message->after.at == READ_EARLIEST || message->bound.at == READ_EARLIEST ? 0
        : message->after.at == READ_LATEST ? state->timestamp_us
                                           : message->after.value;
    uint64_t earliest = earliest_time(times, database, from_us, &limited_by);
    int err = resolve(state, &message->after, earliest, after_us, msg);

    if (err == 0)
        err = resolve(state, &message->bound, earliest, until_us, msg);
    if (err == 0 && *after_us > *until_us)
        err = tg_fail(msg, TG_INVALID, "the range of changes is empty: it ends before it starts");
    if (err != 0 || *after_us >= earliest)
        return err;
    time_text_print(earliest, text);
    if (limited_by[0] == '\0')
        return tg_fail(msg, TG_EXPIRED,
                       "the renames and drops in database %s have expired; the earliest time is %s",
                       database->name, text);
    return tg_fail(msg, TG_EXPIRED, "changes of table %s have expired; the earliest time is %s",
                   limited_by, text);
}

static void lower_end(struct msg_read_database_reply *reply, uint64_t us)
{
    reply->more = reply->more || us < reply->until_us;
    reply->until_us = MIN(reply->until_us, us);
}

/* The next change of a table of the database from index *at on, or NULL. */
static const struct name_change *next_event(const struct name_history *history, db_id db,
                                            uint32_t *at)
{
    while (*at < history->count) {
        const struct name_change *change = &history->list[(*at)++];

        if (change->db == db && change->id != 0)
            return change;
    }
    return NULL;
}

/* The changes of a dropped table are left out, so the range must reach the event that says so. */
static int check_later_drops(const struct state *state, db_id db, uint64_t after_us,
                             uint64_t until_us, struct tg_errmsg *msg)
{
    uint32_t at = name_history_seek(&state->names, until_us);
    char text[TIME_TEXT_SIZE];

    for (const struct name_change *c; (c = next_event(&state->names, db, &at)) != NULL;) {
        if (c->to[0] != '\0' || c->version == 0 || c->version_us <= after_us ||
            c->created_us >= until_us || catalog_live_table(&state->catalog, c->id) != NULL)
            continue;
        time_text_print(c->time_us, text);
        return tg_fail(msg, TG_EXPIRED,
                       "table %s was dropped with its changes at %s; recover the table, or read "
                       "until that time or later",
                       c->from, text);
    }
    return 0;
}

/* "" if the table was in the recycle bin. */
static const char *name_at(const struct name_history *history, const struct table *table,
                           uint64_t us)
{
    uint32_t at = name_history_seek(history, us);

    for (const struct name_change *c; (c = next_event(history, table->db, &at)) != NULL;)
        if (c->id == table->id)
            return c->from;
    return table->name;
}

_Static_assert(READ_EVENTS_MAX >= 2 * TABLE_CHANGES_MAX, "the events of a statement must fit");

/* Ends the range at its first events, if it has any, and lists them. */
static void add_events(const struct name_history *history, uint64_t after_us,
                       struct msg_read_database_reply *reply)
{
    uint32_t at = name_history_seek(history, after_us);

    for (const struct name_change *c; (c = next_event(history, reply->database, &at)) != NULL &&
                                      c->time_us <= reply->until_us;) {
        lower_end(reply, c->time_us);
        reply->events =
            tg_must_reallocarray(reply->events, reply->event_count + 1u, sizeof *reply->events);
        struct table_event *event = &reply->events[reply->event_count++];
        memcpy(event->from, c->from, NAME_BYTES);
        memcpy(event->to, c->to, NAME_BYTES);
        event->version = c->version;
    }
}

static bool names_another(const struct state *state, const struct database *database,
                          const struct read_bound *bound)
{
    return bound->at == READ_TIME &&
           name_history_check_db(&state->names, database, bound->value, NULL) != 0;
}

static size_t find_changed(struct time_lookup *times, const struct database *database,
                           uint64_t after_us, struct changed *list,
                           struct msg_read_database_reply *reply)
{
    size_t count = 0;

    for (const struct table *table = database->tables; table != NULL; table = table->hh_name.next) {
        version_t after = lookup_version(times, table, after_us);

        if (after < table->visible)
            list[count++] = (struct changed){table, after, lookup_time(times, table, after + 1)};
        if (after + KNOB(VERSIONS_PER_TABLE_MAX) < table->visible)
            lower_end(reply, MAX(list[count - 1].first_us,
                                 table_version_time(table, after + KNOB(VERSIONS_PER_TABLE_MAX))));
    }
    return times->missed == NULL ? count : 0;
}

/* Keeps the tables of the first transactions, and returns their number. */
static size_t limit_tables(struct changed *list, size_t count,
                           struct msg_read_database_reply *reply)
{
    size_t kept = 0;
    size_t tablets = 0;
    uint64_t bytes = 0; /* the response copies the schemas and indexes */

    qsort(list, count, sizeof *list, by_time);
    for (; kept < count && list[kept].first_us <= reply->until_us; kept++) {
        tablets += list[kept].table->tablet_count;
        bytes += list[kept].table->definition_bytes;
        if (kept + LOADS_PER_TXN_MAX >= READ_TABLES_MAX || tablets >= TABLE_TABLETS_MAX ||
            bytes >= DEFINITIONS_BYTES_MAX)
            lower_end(reply, list[kept].first_us);
    }
    TG_CHECK(kept <= READ_TABLES_MAX);
    qsort(list, kept, sizeof *list, by_id);
    return kept;
}

static int add_table(const struct state *state, struct time_lookup *times,
                     const struct database *database, const struct changed *changed,
                     uint64_t after_us, struct msg_read_database_reply *reply,
                     struct tg_errmsg *msg)
{
    const char *name = name_at(&state->names, changed->table, after_us);

    if (name[0] == '\0' || changed->first_us > reply->until_us)
        return 0;
    struct read_point_table *entry = &reply->tables[reply->table_count++];
    struct msg_read_point message = {
        .bound = {.at = READ_VERSION,
                  .value = lookup_version(times, changed->table, reply->until_us)},
        .with_changes = true,
        .after = {.at = READ_VERSION, .value = changed->after}};

    memcpy(message.db, database->name, NAME_BYTES);
    memcpy(message.table, changed->table->name, NAME_BYTES);
    memcpy(entry->name, name, NAME_BYTES);
    msg_read_point_reply_init(&entry->point);
    const int err =
        catalog_read_point(state, times, &message, state->timestamp_us, &entry->point, msg);
    if (entry->point.ttl_us != 0)
        entry->point.ttl_us = clock_spans_ttl_time(&state->clock_spans, reply->until_us);
    return err;
}

static uint64_t checksum_of(const struct changed *list, size_t count, uint64_t until_us)
{
    uint64_t sum = until_us;

    for (size_t i = 0; i < count; i++) {
        const uint64_t words[] = {sum, list[i].table->id, list[i].after};

        if (list[i].first_us <= until_us)
            sum = checksum64(words, sizeof words);
    }
    return sum;
}

/* With the nodes, which are added later. */
static size_t encoded_bytes(const struct state *state, const struct read_point_table *table)
{
    struct buf encoded = BUF_INIT;

    record_encode(read_point_table_record, table, &encoded);
    const size_t bytes = encoded.len + state->participants.count * sizeof(struct read_point_node);
    buf_close(&encoded);
    return bytes;
}

int catalog_database_point(const struct state *state, struct time_lookup *times,
                           const struct msg_read_point *message,
                           struct msg_read_database_reply *reply, struct tg_errmsg *msg)
{
    struct database *database;
    uint64_t after_us = 0;
    int err = catalog_find_any_db(&state->catalog, message->db, &database, msg);

    if (err == 0)
        err = resolve_range(state, times, database, message, &after_us, &reply->until_us, msg);
    if (err == 0)
        err = check_later_drops(state, database->id, after_us, reply->until_us, msg);
    if (err != 0)
        return err;
    const struct read_piece *piece = &message->piece;
    if (piece->first_table != 0)
        lower_end(reply, piece->until_us);
    struct changed *list = tg_must_calloc(HASH_CNT(hh_name, database->tables) + 1, sizeof *list);
    size_t count = limit_tables(list, find_changed(times, database, after_us, list, reply), reply);
    reply->database = database->id;
    reply->name_reused = names_another(state, database, &message->after) ||
                         names_another(state, database, &message->bound);
    add_events(&state->names, after_us, reply);
    reply->tables = tg_must_calloc(count + 1, sizeof *reply->tables);
    const uint64_t checksum = checksum_of(list, count, reply->until_us);
    if (piece->first_table != 0 && piece->checksum != checksum)
        err = tg_fail(msg, TG_STALE, "the tables of database %s changed during the request; retry",
                      database->name);
    for (size_t i = 0, bytes = 0; i < count && err == 0 && !reply->rest.is_set; i++) {
        const uint32_t at = reply->table_count;

        if (piece->is_set && bytes >= PIECE_BYTES)
            reply->rest = (struct read_piece){true, list[i].table->id, reply->until_us, checksum};
        else if (list[i].table->id >= piece->first_table)
            err = add_table(state, times, database, &list[i], after_us, reply, msg);
        if (err == 0 && times->missed == NULL && reply->table_count > at)
            bytes += encoded_bytes(state, &reply->tables[at]);
    }
    free(list);
    return err;
}
