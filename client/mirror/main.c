/* SPDX-License-Identifier: Apache-2.0 */
/* Entry point of tidegate-mirror, which `tidegate mirror` executes: flags, the slot and retries. */
#include <sys/param.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/mirror/attempt/column_rules.h"
#include "client/mirror/attempt/failover.h"
#include "client/mirror/attempt/freshness.h"
#include "client/mirror/attempt/position.h"
#include "client/mirror/attempt/selection.h"
#include "client/mirror/attempt/stop.h"
#include "client/mirror/attempt/writers.h"
#include "client/mirror/copy/copy.h"
#include "client/mirror/copy/staging.h"
#include "client/mirror/source/encoding.h"
#include "client/mirror/source/identity_watch.h"
#include "client/mirror/source/publication.h"
#include "client/mirror/source/session_watch.h"
#include "client/mirror/stream/partitions.h"
#include "client/mirror/stream/reconcile.h"
#include "client/mirror/stream/stream.h"
#include "client/mirror/verify.h"
#include "common/base/checksum.h"
#include "common/base/crash.h"
#include "common/base/log.h"
#include "common/base/secret.h"
#include "common/base/terminal.h"
#include "common/base/version.h"

enum { STOP_S = 5, RETRY_MS = 100, RETRY_MS_MAX = 5000, FIRST_ATTEMPTS = 3, REFUSALS_MAX = 8 };

static const char SLOT_LETTERS[] = "abcdefghijklmnopqrstuvwxyz0123456789_";

struct command {
    struct cli_connect connect;
    struct client *client, *reader;
    struct identity_watch *identity_watch; /* outlasts the attempts */
    struct session_watch *session_watch;   /* likewise */
    struct stop_refusals refusals;
    unsigned snapshot_failures; /* of --verify */
    const char *retry;
    char *url;
    const char *settings[SETTING_COUNT], *location;
    struct column_flags columns;
    char *last_settings[SETTING_COUNT]; /* of the last attempt that has committed, or NULL */
    struct string_list properties;
    bool once, verify, drop;
    bool has_started;   /* an attempt has reached both sides */
    bool knows_version; /* an attempt has looked at the source's version */
    bool has_waited;    /* an attempt has found another mirror running */
    bool has_written;   /* this attempt has committed */
};

static volatile sig_atomic_t stopping, stop_status;

/* Exiting is safe at any time. Waiting a little lets the open transaction be aborted. */
static void on_signal(int number)
{
    (void)number;
    if (stopping)
        _exit(stop_status);
    stopping = true;
    alarm(STOP_S);
}

static bool is_slot_name(const char *name, size_t len_max)
{
    return name[strspn(name, SLOT_LETTERS)] == '\0' && strlen(name) <= len_max;
}

/* The flags override what the position table remembers. If that table is dropped while the
 * mirror runs, the last settings stay, since the defaults would copy what was left out. */
static int choose_settings(const struct command *command, struct mirror *m)
{
    const char *db = m->target.db, *named = command->settings[SETTING_SLOT];
    char slot[64];
    const char *const defaults[SETTING_COUNT] = {
        [SETTING_SLOT] = slot,   [SETTING_TABLES] = "*",     [SETTING_COLUMN_RULES] = "",
        [SETTING_AS_TEXT] = "",  [SETTING_AS_NULL] = "",     [SETTING_TYPES] = NEWEST_TYPES,
        [SETTING_EXCLUDED] = "", [SETTING_PUBLICATION] = "",
    };

    if (is_slot_name(db, 54))
        snprintf(slot, sizeof slot, "tidegate_%s", db);
    else
        snprintf(slot, sizeof slot, "tidegate_%08x", (unsigned)checksum64(db, strlen(db)));
    if (m->source_id[0] != '\0' && named != NULL && strcmp(named, m->settings[SETTING_SLOT]) != 0)
        return tg_fail(&m->msg, TG_INVALID,
                       "database %s uses slot %s; omit --slot, or remove that slot with --drop "
                       "first, after which all tables are copied again",
                       db, m->settings[SETTING_SLOT]);
    for (int i = 0; i < SETTING_COUNT; i++) {
        const char *fallback =
            command->last_settings[i] != NULL ? command->last_settings[i] : defaults[i];

        if (command->settings[i] != NULL || m->settings[i] == NULL) {
            free(m->settings[i]);
            m->settings[i] =
                tg_must_strdup(command->settings[i] != NULL ? command->settings[i] : fallback);
        }
    }
    return is_slot_name(m->settings[SETTING_SLOT], 63)
               ? 0
               : tg_fail(
                     &m->msg, TG_INVALID,
                     "the name of a slot has up to 63 lower-case letters, digits and underscores");
}

/* The lock only spares two mirrors from disturbing each other. The position table keeps them correct. */
static int take_lock(struct command *command, struct mirror *m)
{
    int err =
        m->is_brief ? source_query(&m->catalog, "SELECT pg_advisory_lock(" LOCK_WANTED ")") : 0;

    for (unsigned i = 0; err == 0 && !stopping; i++, usleep(200000)) {
        err = source_query(&m->catalog,
                           "SELECT CASE WHEN pg_try_advisory_xact_lock_shared(" LOCK_WANTED
                           ") THEN pg_try_advisory_lock(" LOCK_RUNNING ") END");
        /* After a wait, the settings are read again. The timeout keeps the application's DDL from
         * waiting behind ours. */
        if (source_bool(&m->catalog, 0))
            return i > 0 && !m->is_brief && !command->drop
                       ? tg_fail(&m->msg, TG_BUSY, "the other mirror has ended")
                       : source_query(&m->catalog, "SET lock_timeout = '5s'");
        command->has_waited |= err == 0;
        if (i == 10 && command->drop)
            return tg_fail(&m->msg, TG_INVALID, "a mirror is using slot %s; stop it first",
                           m->settings[SETTING_SLOT]);
        if (i == 10)
            log_warn("mirror",
                     "waiting for another mirror that uses slot %s; if it has another destination, "
                     "choose a name with --slot",
                     m->settings[SETTING_SLOT]);
    }
    return err != 0 ? err : tg_fail(&m->msg, TG_CANCELED, "interrupted");
}

/* Refuses a slot that is not known to be this mirror's, since dropping or advancing it would break
 * someone else's replication. Only the position table and the mirror's own publication can tell.
 * Also refuses another program's publication that has the name and the owner of the mirror's own. */
static int check_slot_is_ours(const struct command *command, struct mirror *m)
{
    const char *slot = m->settings[SETTING_SLOT];
    const int err = source_query(
        &m->catalog,
        "SELECT slot_name IS NOT NULL AND database IS DISTINCT FROM current_database(), "
        "  slot_name IS NOT NULL, " SQL_IS_OWN_PUBLICATION ", "
        "  pg_has_role(pubowner, 'USAGE') AND current_setting('tidegate.publication') = '' "
        "FROM (SELECT) one LEFT JOIN pg_replication_slots ON slot_name = '%s' "
        "  LEFT JOIN pg_publication ON pubname = '%s'",
        slot, slot);
    /* drop_slot() leaves the slots of other databases alone. */
    const bool is_in_other_database = source_bool(&m->catalog, 0) && !command->drop;
    const bool is_known = m->source_id[0] != '\0' || source_bool(&m->catalog, 2);

    if (is_in_other_database || (!is_known && source_bool(&m->catalog, 1)))
        return tg_fail(&m->msg, TG_INVALID,
                       "slot %s belongs to another database or program, or to a mirror whose "
                       "table " POSITION_TABLE
                       " is gone; check the URL, or choose a name with --slot. If nothing uses the "
                       "slot any longer, remove it with pg_drop_replication_slot(); a new mirror "
                       "needs --tables and --as-null again",
                       slot);
    if (!is_known && source_bool(&m->catalog, 3))
        return tg_fail(&m->msg, TG_INVALID,
                       "publication %s belongs to another program; choose a name with --slot, or "
                       "to use it as it is, add --publication %s",
                       slot, slot);
    return err;
}

static int drop_slot(struct mirror *m)
{
    const int err = source_await_slot(&m->catalog);

    return err != 0 ? err
                    : source_query(
                          &m->catalog,
                          "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
                          "WHERE slot_name = '%s' AND database = current_database()",
                          m->settings[SETTING_SLOT]);
}

static int drop(struct mirror *m)
{
    const char *slot = m->settings[SETTING_SLOT];
    int err = drop_slot(m);
    const bool existed = PQntuples(m->catalog.result) > 0;
    struct publication publication = {0};

    if (err != 0 || (err = publication_read(&m->catalog, &publication)) != 0 ||
        (err = publication_drop(&m->catalog)) != 0)
        return err;
    if (existed)
        printf("removed the slot %s%s\n", publication.is_own ? "and the publication " : "", slot);
    else
        printf("the source has no slot %s\n", slot);
    if (!publication.is_own && publication.version != 0)
        printf("publication %s stays, so its tables still need a replica identity; if nothing else "
               "uses it, its owner should run DROP PUBLICATION\n",
               publication.name);
    if (m->position.id == 0 || (err = position_take(m)) != 0 || (err = staging_recover(m)) != 0)
        return err;
    FOR_EACH_TABLE (table, m)
        if (table->staging != NULL)
            position_request_copy(table, "the mirror was dropped during its copy");
    if ((err = staging_sweep(m)) != 0)
        return err;
    /* A later source may be a dump of this one, in which only the present names find the columns. */
    if (column_rules_start(m, &(struct column_flags){0}) != 0)
        log_warn("mirror", "could not look for renamed columns: %s", m->msg.text);
    m->source_id[0] = '\0';
    err = position_commit(m);
    return err != 0 ? err : freshness_clear(m);
}

/* Sets *is_continued if the source has the history that the position refers to. */
static int identify_source(struct mirror *m, bool *is_continued)
{
    char id[sizeof m->source_id];
    int err = failover_connect(m, &m->stream, true);

    if (err != 0 || (err = source_query(&m->stream, "IDENTIFY_SYSTEM")) != 0 ||
        (err = source_query(&m->catalog,
                            "SELECT oid FROM pg_database WHERE datname = current_database()")) != 0)
        return err;
    snprintf(id, sizeof id, "%s/%s", source_text(&m->stream, 0), source_text(&m->catalog, 0));
    if (m->source_id[0] != '\0' && strcmp(id, m->source_id) != 0)
        return tg_fail(
            &m->msg, TG_INVALID,
            "database %s mirrors another source; check the URL. To replace all its "
            "rows, first run with --drop, and with the old URL if that server still runs",
            m->target.db);
    const uint64_t timeline = strtoull(source_text(&m->stream, 1), NULL, 10);
    *is_continued = m->source_id[0] != '\0' && timeline >= m->timeline &&
                    m->lsn <= source_parse_lsn(source_text(&m->stream, 2));
    if (*is_continued && timeline > m->timeline &&
        (err = failover_check_fork(m, timeline, is_continued)) != 0)
        return err;
    if (*is_continued && (err = failover_enable(m)) != 0)
        return err;
    if (m->source_id[0] == '\0') {
        FOR_EACH_TABLE (table, m)
            table_note_new_source(table);
        if ((err = position_match_names(m)) != 0)
            return err;
    }
    memcpy(m->source_id, id, sizeof id);
    m->timeline = timeline;
    source_close(&m->stream);
    return 0;
}

/* Refuses a position table that may have returned to an earlier state, until the user has named the
 * left-out columns again. With an administrator's publication, nothing else remembers them. */
static int check_rules_are_recent(const struct command *command, struct mirror *m,
                                  bool is_slot_ahead)
{
    const bool was_changed = m->written_version != 0 && m->written_version != m->position.version;

    if (!(was_changed || is_slot_ahead) || (command->once && command->columns.as_null != NULL))
        return 0;
    return tg_fail(&m->msg, TG_INVALID,
                   "table %s." POSITION_TABLE " was restored or changed, or is behind its slot, so "
                   "it may have forgotten columns that were left out; name them all with "
                   "--once --as-null LIST, or use --once --as-null '' if there are none",
                   m->target.db);
}

/* Clears *is_continued unless the slot can send every change after the position, and the source still
 * has what the mirror has read. */
static int check_slot(const struct command *command, struct mirror *m, bool *is_continued)
{
    const char *slot = m->settings[SETTING_SLOT];
    struct source *catalog = &m->catalog;
    struct publication publication = {0};
    int err = publication_read(catalog, &publication);

    if (err == 0)
        err = source_query(catalog,
                           "SELECT wal_status <> 'lost', confirmed_flush_lsn, "
                           "  current_setting('max_slot_wal_keep_size') = '-1' "
                           "FROM (SELECT) one LEFT JOIN pg_replication_slots ON slot_name = '%s'",
                           slot);
    if (err != 0)
        return err;
    if (source_bool(catalog, 2) && !command->has_started)
        log_warn(
            "mirror",
            "while the mirror is stopped, slot %s retains WAL without limit; set "
            "max_slot_wal_keep_size in PostgreSQL, beyond which any slot is lost, also a standby's",
            slot);
    const uint64_t confirmed = source_parse_lsn(source_text(catalog, 1));
    const bool is_slot_ahead = m->lsn != 0 && confirmed > m->lsn;
    if (!publication.is_own && (err = check_rules_are_recent(command, m, is_slot_ahead)) != 0)
        return err;
    if (m->publication_version == 0 && strcmp(publication.name, slot) == 0)
        m->publication_version = publication.version; /* release 0.3 has used this one */
    *is_continued &= source_bool(catalog, 0) && confirmed != 0 && confirmed <= m->lsn &&
                     publication.is_usable && publication.version == m->publication_version;
    if (*is_continued && (err = failover_connect(m, &m->stream, true)) == 0)
        err = stamp_find(&m->stream, &m->stamp, m->stopping, is_continued);
    source_close(&m->stream);
    return err;
}

/* Keeps the slot if the position is still valid, or else creates one and marks the tables for a copy.
 * The first commit fences any earlier mirror. */
static int prepare_slot(struct command *command, struct mirror *m)
{
    const char *slot = m->settings[SETTING_SLOT];
    struct source *catalog = &m->catalog;
    bool is_continued = false;
    int err = identify_source(m, &is_continued);

    if (err != 0 || (err = check_slot(command, m, &is_continued)) != 0)
        return err;
    if (!is_continued) {
        if (command->verify)
            return tg_fail(&m->msg, TG_INVALID,
                           "slot %s is lost; run the mirror to copy the tables again", slot);
        FOR_EACH_TABLE (table, m)
            if (table_state(table) != TABLE_SKIPPED && table_state(table) != TABLE_REMOVED)
                position_request_copy(
                    table,
                    "the slot was lost, or the source was restored, or its publication altered");
        m->lsn = 0;
        m->stamp = (struct stamp){0};
    }
    if ((err = position_commit(m)) != 0 || (err = publication_save_rules(catalog)) != 0)
        return err;
    command->has_started = command->has_written = true;
    /* The mirror that has made way cannot renew its deadline, and must be reported if it has died. */
    if (command->once && command->has_waited)
        m->freshness.keeps_deadline = m->freshness.declared.has_deadline;
    command->columns.as_is = NULL; /* saved; by the next attempt its names may mean other columns */
    command->retry = NULL;
    column_rules_log(m);
    if (m->lsn != 0 || (err = drop_slot(m)) != 0 ||
        (err = publication_prepare(catalog, &m->publication_version)) != 0 ||
        (err = reconcile_tables(m)) != 0)
        return err;
    log_info("mirror", "creating slot %s, once the source's running transactions have ended", slot);
    err = source_query(catalog,
                       "SET LOCAL lock_timeout = 0; SELECT lsn FROM "
                       "pg_create_logical_replication_slot('%s', 'pgoutput'%s)",
                       slot, failover_is_supported(m) ? ", failover => true" : "");
    m->lsn = source_parse_lsn(source_text(catalog, 0));
    m->last = (struct source_commit){.lsn = m->lsn};
    return err != 0 ? err : position_commit(m);
}

/* Alternates between copies and batches until an error, or with --once until it has caught up. */
static int follow(struct command *command, struct mirror *m)
{
    uint64_t end = UINT64_MAX;
    int err = command->once ? source_current_lsn(&m->catalog, &end) : 0;

    if (err == 0)
        err = reconcile_tables(m);
    while (err == 0 && (err = copy_step(m)) == 0) {
        bool is_in_doubt = false;

        FOR_EACH_TABLE (table, m) {
            end = MAX(end, table->facts.altered_lsn);
            is_in_doubt |= table->facts.may_be_unpublished && table_follows(table);
        }
        end = MAX(end, m->received.lsn);
        if (position_count(m, TABLE_COPYING) > 0 || position_has_repeats(m) || is_in_doubt) {
            err = stream_step(m, UINT64_MAX);
        } else if (command->location != NULL) {
            err = cli_export_database(command->client, m->target.db, command->location,
                                      &command->properties, &m->msg);
            if (err == 0)
                command->location = m->target.planned_exclusions = NULL;
        } else if (m->lsn < end) {
            err = stream_step(m, end);
        } else {
            log_info("mirror", "caught up lsn=" LSN_FORMAT, LSN_PARTS(m->lsn));
            break;
        }
    }
    return err;
}

/* A later version may publish in ways that the mirror does not know; see also list_tables.sql. */
static void warn_of_version(struct command *command, const struct source *catalog)
{
    enum { NEWEST_TESTED_VERSION = 19 };
    const int major = PQserverVersion(catalog->conn) / 10000;

    if (major > NEWEST_TESTED_VERSION && !command->knows_version)
        log_warn("mirror",
                 "the source is PostgreSQL %d, but this release was tested only up to %d; "
                 "check the tables with --verify, and upgrade Tidegate",
                 major, NEWEST_TESTED_VERSION);
    command->knows_version = true;
}

/* If the source is not prepared, prints all missing commands and returns TG_INVALID. */
static int check_source(struct source *catalog, bool is_first)
{
    bool server_lacks = false;
    int err = source_check_server(catalog, &server_lacks);

    if (err != 0 || !(server_lacks || is_first) || (err = encoding_read_tables(catalog, 0)) != 0)
        return err;
    return source_check_tables(catalog, server_lacks, is_first);
}

/* Whether NAME=VALUE is a property of an export that concerns only dropped partitions. */
static bool is_for_dropped_partitions(const char *property)
{
    static const char *const starts[] = {"keep_dropped_partitions=true",
                                         "skip_to_version=", "accept_loss="};

    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++)
        if (strncasecmp(property, starts[i], strlen(starts[i])) == 0)
            return true;
    return false;
}

/* Refuses a --property that has no effect on mirrored tables. */
static int check_export_properties(const struct command *command, struct mirror *m)
{
    for (size_t i = 0; i < command->properties.count; i++)
        if (is_for_dropped_partitions(command->properties.items[i]))
            return tg_fail(&m->msg, TG_INVALID,
                           "--property %s does not apply to a mirror, whose tables have no "
                           "partitions: rows that leave PostgreSQL also leave the lake; omit the "
                           "property, and archive rows before you drop them",
                           command->properties.items[i]);
    return 0;
}

static int attempt(struct command *command, struct mirror *m)
{
    int err = position_read(m);

    if (err != 0 && command->drop) { /* the source's disk may be filling because Tidegate is gone */
        log_warn("mirror", "continuing without the position table: %s", m->msg.text);
        m->position.id = 0;
        err = 0;
    }
    if (err == 0 && command->verify && m->position.id == 0)
        return tg_fail(&m->msg, TG_INVALID,
                       "database %s is not a mirror; run without --verify first", m->target.db);
    if (err == 0 && !command->has_started && !command->drop)
        err = check_export_properties(command, m);
    const char *tables = command->settings[SETTING_TABLES], *saved = m->settings[SETTING_TABLES];
    const bool selects_anew = tables != NULL && (saved == NULL || strcmp(tables, saved) != 0);
    if (err == 0 && selects_anew && command->verify)
        return tg_fail(&m->msg, TG_INVALID, "--verify compares all mirrored tables; omit --tables");
    const bool is_first = m->source_id[0] == '\0' && !command->has_started;
    m->accepted_tables = tg_must_strdup(saved != NULL && !is_first ? saved : "");
    if (err == 0 && command->session_watch == NULL)
        err = session_watch_open(m->url, &command->session_watch, &m->msg);
    if (err != 0 || (err = choose_settings(command, m)) != 0 ||
        (err = source_open(&m->catalog, m->url, false, m->settings, &m->msg)) != 0)
        return err;
    warn_of_version(command, &m->catalog);
    /* Until the lock is taken, a running mirror goes on. */
    if (command->verify && (err = writers_await_all(m)) != 0)
        return err;
    if ((err = take_lock(command, m)) != 0 || (err = check_slot_is_ours(command, m)) != 0)
        return err;
    if (command->drop)
        return drop(m);
    if (command->identity_watch == NULL)
        command->identity_watch = identity_watch_open(m->url, m->settings[SETTING_SLOT],
                                                      m->settings[SETTING_PUBLICATION]);
    if (!command->has_started && (selects_anew || is_first))
        err = selection_check(m);
    if (err != 0 || (err = column_rules_start(m, &command->columns)) != 0 ||
        (err = check_source(&m->catalog, is_first)) != 0)
        return err;
    /* The rules are read again, since another mirror may have extended them before it made way. */
    if ((err = position_take(m)) != 0 || (err = staging_recover(m)) != 0 ||
        (err = column_rules_start(m, &command->columns)) != 0 ||
        (err = selection_follow(m, &(bool){false})) != 0 ||
        (err = stop_retry(m, command->retry)) != 0 || (err = prepare_slot(command, m)) != 0)
        return err;
    if (command->verify)
        return (err = reconcile_tables(m)) != 0 ? err
                                                : verify_tables(m, &command->snapshot_failures);
    return (err = follow(command, m)) != 0 ? err : stop_report(m);
}

static void close_mirror(struct mirror *m)
{
    target_abort(&m->target, NULL);
    target_free_list(&m->target);
    source_close(&m->stream);
    source_close(&m->snapshot);
    source_close(&m->ranges);
    source_close(&m->catalog);
    position_clear(m);
    if (m->spill != NULL)
        fclose(m->spill);
    for (int i = 0; i < SETTING_COUNT; i++)
        free(m->settings[i]);
    free(m->accepted_tables);
    free(m);
}

/* Returns the value of --property exclude_tables while the export has yet to be created, or NULL. */
static const char *planned_exclusions(const struct command *command)
{
    static const char start[] = "exclude_tables=";
    const char *list = NULL;

    for (size_t i = 0; command->location != NULL && i < command->properties.count; i++)
        if (strncasecmp(command->properties.items[i], start, strlen(start)) == 0)
            list = command->properties.items[i] + strlen(start);
    return list;
}

/* Outages are waited out. A request that is refused again and again while both sides work is not one. */
static int run(struct command *command)
{
    for (unsigned failures = 0, refusals = 0;;) {
        struct mirror *m = tg_must_calloc(1, sizeof *m);

        m->url = command->url;
        m->is_brief = command->once || command->verify;
        m->stopping = &stopping;
        m->refusals = &command->refusals;
        m->freshness.keeps_deadline = !m->is_brief && !command->drop;
        m->target = (struct target){.client = command->client,
                                    .reader = command->reader,
                                    .db = command->connect.db,
                                    .planned_exclusions = planned_exclusions(command),
                                    .msg = &m->msg};
        command->has_written = false;
        int err = attempt(command, m);
        if (err == 0 && command->once && !m->freshness.keeps_deadline)
            err = freshness_end_deadline(m);
        const struct tg_errmsg msg = m->msg;
        if (m->has_progressed)
            failures = refusals = 0;
        for (int i = 0; command->has_written && i < SETTING_COUNT; i++) {
            free(command->last_settings[i]);
            command->last_settings[i] = tg_must_strdup(m->settings[i]);
        }
        close_mirror(m);
        if (err == 0 || stopping)
            return err == 0 ? CLI_OK : stop_status;
        failures += err != TG_BUSY;
        refusals += err == TG_REFUSED && command->has_written;
        if (err == TG_INVALID || err == TG_DATA_QUALITY || err == TG_IO ||
            refusals == REFUSALS_MAX || (!command->has_started && failures == FIRST_ATTEMPTS))
            return cli_failed(&msg);
        if (command->has_started || err == TG_BUSY)
            log_warn("mirror", "starting again: %s", msg.text);
        usleep(1000 * MIN((unsigned)RETRY_MS << MIN(failures, 8), RETRY_MS_MAX));
        client_choose_address(command->client);
        client_choose_address(command->reader);
    }
}

/* Installs the signal handlers, opens the clients of Tidegate and runs the command. Returns the exit
 * status. */
static int connect_and_run(struct command *command)
{
    stop_status = command->once || command->verify || command->drop ? CLI_FAILED : CLI_OK;
    signal(SIGPIPE, SIG_IGN);
    signal(SIGINT, on_signal);
    signal(SIGTERM, on_signal);
    signal(SIGALRM, on_signal);
    struct client_options options;
    struct tg_errmsg msg = {0};
    int rc = cli_client_options(&command->connect, &options);
    options.checks_release = true;
    if (rc == CLI_OK)
        rc = client_open(&options, &command->client, &msg) == 0 &&
                     client_open(&options, &command->reader, &msg) == 0
                 ? run(command)
                 : cli_failed(&msg);
    identity_watch_close(command->identity_watch);
    session_watch_close(command->session_watch);
    client_close(command->client);
    client_close(command->reader);
    return rc;
}

/* ---- The command line ---- */

/* The flags that name columns. Errors say to add these, and if they could not be repeated, a user might
 * replace one. */
struct column_lists {
    struct string_list as_type, as_text, as_null, invalid_as_null;
};

/* libpq's errors quote what it could not parse, which may be a part of the password. Also hides a
 * password from ps. Returns a copy, or NULL. */
static char *take_url(char *argument)
{
    PQconninfoOption *options = PQconninfoParse(argument, NULL);
    bool is_valid = options != NULL, has_password = false;

    for (const PQconninfoOption *option = options; is_valid && option->keyword != NULL; option++) {
        if (option->val == NULL)
            continue;
        has_password |= option->dispchar[0] == '*';
        if (strcmp(option->keyword, "host") == 0 || strcmp(option->keyword, "port") == 0 ||
            strcmp(option->keyword, "dbname") == 0)
            is_valid = strchr(option->val, '@') == NULL || strstr(argument, "://") == NULL;
    }
    PQconninfoFree(options);
    char *url = is_valid ? tg_must_strdup(argument) : NULL;
    if (has_password)
        memset(argument, 'x', strlen(argument));
    return url;
}

/* Joins the values of a repeated flag with commas. Returns a new string, or NULL without values. */
static char *join_values(const struct string_list *values)
{
    struct buf joined = BUF_INIT;

    for (size_t i = 0; i < values->count; i++)
        buf_printf(&joined, "%s%s", i > 0 ? "," : "", values->items[i]);
    TG_CHECK_MEMORY(buf_cstr(&joined) != NULL);
    char *text = values->count > 0 ? tg_must_strdup(buf_cstr(&joined)) : NULL;
    buf_close(&joined);
    return text;
}

/* Reports flags that do not go together. Returns CLI_OK or the exit status. */
static int check_flags(const struct command *command, const struct cli_usage *usage,
                       const struct cli_args *args)
{
    if (args->count != 2 || command->once + command->verify + command->drop > 1)
        return cli_usage_error(
            usage, "expected a source, a database, and at most one of --once, --verify and --drop");
    if (command->retry != NULL && !command->once)
        return cli_usage_error(usage, "--retry needs --once, so that no restart reads the tables "
                                      "again; a running mirror makes way for it");
    if (command->columns.as_is != NULL && !command->once)
        return cli_usage_error(usage, "--as-is needs --once, so that no restart applies it to "
                                      "another column that has taken the name");
    for (size_t i = 0; i < command->properties.count; i++)
        if (command->location == NULL || strchr(command->properties.items[i], '=') == NULL)
            return cli_usage_error(usage, "--property needs NAME=VALUE and --export");
    return CLI_OK;
}

/* Replaces the export's properties by copies, and hides their values from ps, since one may be a secret
 * key. */
static void take_properties(struct string_list *properties)
{
    for (size_t i = 0; i < properties->count; i++) {
        char *copy = tg_must_strdup(properties->items[i]);

        secret_hide(strchr(properties->items[i], '=') + 1);
        properties->items[i] = copy;
    }
}

static void take_columns(const struct column_lists *lists, struct column_flags *columns)
{
    columns->as_type = join_values(&lists->as_type);
    columns->as_text = join_values(&lists->as_text);
    columns->as_null = join_values(&lists->as_null);
    columns->invalid_as_null = join_values(&lists->invalid_as_null);
}

/* Fills in the command. Returns CLI_OK, after which the caller calls free_command(), or else
 * CLI_HELP_SHOWN or the exit status. */
static int parse_command(int argc, char **argv, struct command *command)
{
    struct column_lists lists = {0};
    const struct cli_flag flags[] = {
        CLI_CLUSTER_TABLE(command->connect),
        {"once", 0, CLI_BOOL, &command->once, 0, NULL, "exit after catching up"},
        {"verify", 0, CLI_BOOL, &command->verify, 0, NULL,
         "compare both sides at one position, and exit"},
        {"drop", 0, CLI_BOOL, &command->drop, 0, NULL,
         "remove the slot and, if the role may, the publication; then exit"},
        {"tables", 0, CLI_TEXT, &command->settings[SETTING_TABLES], 0, "LIST",
         "comma-separated [SCHEMA.]TABLE or SCHEMA.*; -ENTRY excludes (default *)"},
        {"retry", 0, CLI_TEXT, &command->retry, 0, "LIST",
         "with --once: copy these tables again if they have stopped"},
        {"as-type", 0, CLI_LIST, &lists.as_type, 0, "LIST",
         "choose types, as in 'fees.amount=DECIMAL(20,4)'; may be repeated"},
        {"as-text", 0, CLI_LIST, &lists.as_text, 0, "LIST",
         "store each [SCHEMA.]TABLE.COLUMN as text; may be repeated"},
        {"as-null", 0, CLI_LIST, &lists.as_null, 0, "LIST",
         "store NULL in each [SCHEMA.]TABLE.COLUMN; may be repeated"},
        {"invalid-as-null", 0, CLI_LIST, &lists.invalid_as_null, 0, "LIST",
         "the same, but only for values that cannot be stored"},
        {"as-is", 0, CLI_TEXT, &command->columns.as_is, 0, "LIST",
         "with --once: undo those four flags, and copy each column"},
        {"slot", 0, CLI_TEXT, &command->settings[SETTING_SLOT], 0, "NAME",
         "name of the slot and the publication (default tidegate_DB)"},
        {"publication", 0, CLI_TEXT, &command->settings[SETTING_PUBLICATION], 0, "NAME",
         "use this publication instead, and never change or drop it"},
        {"export", 0, CLI_TEXT, &command->location, 0, "LOCATION",
         "also export the database to Iceberg, as the job DB.lake"},
        {"property", 0, CLI_LIST, &command->properties, 0, "K=V",
         "a property of that export; may be repeated"}};
    const struct cli_usage usage = {
        "tidegate mirror [FLAGS] SOURCE DB",
        "Copies a PostgreSQL database into DB, and follows its changes until it is stopped.\n\n"
        "SOURCE is a URL such as postgres://app@db.example.com/shop. Its password comes from\n"
        "~/.pgpass or PGPASSWORD. DB remembers --tables, --slot, --publication and the flags for\n"
        "columns. Those flags add to the remembered columns, and follow their renames.",
        flags, sizeof flags / sizeof flags[0]};
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc - 1, argv + 1, &args);

    if (rc != CLI_OK || (rc = check_flags(command, &usage, &args)) != CLI_OK)
        return rc;
    for (int i = 1; i < argc; i++)
        if (argv[i] == args.items[0] && (command->url = take_url(argv[i])) == NULL)
            return cli_usage_error(&usage, "the source is not a valid URL or connection string; "
                                           "percent-encode special characters");
    command->connect.db = args.items[1];
    take_properties(&command->properties);
    take_columns(&lists, &command->columns);
    return CLI_OK;
}

static void free_command(struct command *command)
{
    free(command->url);
    free((char *)command->columns.as_type);
    free((char *)command->columns.as_text);
    free((char *)command->columns.as_null);
    free((char *)command->columns.invalid_as_null);
    for (size_t i = 0; i < command->properties.count; i++)
        free((char *)command->properties.items[i]);
    for (int i = 0; i < SETTING_COUNT; i++)
        free(command->last_settings[i]);
}

int main(int argc, char **argv)
{
    struct command command = {.connect = CLI_CONNECT_INIT};

    crash_install("tidegate-mirror", version_with_commit);
    terminal_guard_streams();
    client_set_allocators();
    if (argc == 2 && strcmp(argv[1], "--version") == 0)
        return printf("tidegate-mirror %s\n", version_with_commit) < 0;
    int rc = parse_command(argc, argv, &command);
    if (rc != CLI_OK)
        return rc == CLI_HELP_SHOWN ? CLI_OK : rc;
    rc = connect_and_run(&command);
    free_command(&command);
    return rc;
}
