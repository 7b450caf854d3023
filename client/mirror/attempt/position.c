/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the position table, which is all that outlasts an attempt.
 *
 * The position table has a row for each table, and one with the oid 0 for the database. Every transaction
 * of the mirror writes it on the condition that nobody else has. */
#include "client/mirror/attempt/position.h"

#include <inttypes.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/mirror/attempt/freshness.h"
#include "client/mirror/source/encoding.h"
#include "client/mirror/source/files.inc" /* the .sql files; see cmake/Embed.cmake */
#include "client/mirror/source/publication.h"
#include "client/mirror/table/table_row.h"
#include "common/base/log.h"

enum { VISIBLE_POLLS = 600, VISIBLE_POLL_US = 50000 };

/* The columns that release 0.3 lacks. */
#define ADDED_COLUMNS \
    "copy STRING, copy_definition STRING, failed_hash BIGINT, retry_us BIGINT, delayed_lsn BIGINT"
static const char COLUMNS[] =
    "(oid BIGINT NOT NULL, name STRING, state STRING, reason STRING, lsn STRING, lag_ms BIGINT, "
    "lag_bytes BIGINT, retained_bytes BIGINT, table_id BIGINT, table_version BIGINT, "
    "definition STRING, earlier STRING, altered_lsn BIGINT, " ADDED_COLUMNS ") UNIQUE KEY(oid) "
    "DISTRIBUTED BY HASH(oid) BUCKETS 1 "
    "PROPERTIES ('enable_unique_key_merge_on_write' = 'true')";

struct mirror_table *position_find(const struct mirror *m, uint32_t oid)
{
    struct mirror_table *table;

    HASH_FIND(hh, m->tables, &oid, sizeof oid, table);
    return table;
}

struct mirror_table *position_add(struct mirror *m, uint32_t oid, const char *name)
{
    struct mirror_table *table = tg_must_calloc(1, sizeof *table);

    table->oid = oid;
    snprintf(table->name, sizeof table->name, "%s", name);
    HASH_ADD(hh, m->tables, oid, sizeof oid, table);
    return table;
}

void position_clear_changes(struct mirror_table *table)
{
    spool_clear(&table->changes.spool);
    buf_close(&table->changes.partitions);
    table->changes = (struct table_changes){0};
}

static void warn_of_copy(const struct mirror_table *table)
{
    log_warn("mirror", "table %s needs a new copy: %s", table->name, table->facts.reason);
}

void position_request_copy(struct mirror_table *table, const char *reason)
{
    if (table_note_needs_copy(table, reason))
        warn_of_copy(table);
    position_clear_changes(table);
}

unsigned position_count(const struct mirror *m, enum table_state state)
{
    unsigned count = 0;

    FOR_EACH_TABLE (table, m)
        count += table_state(table) == state;
    return count;
}

bool position_has_followers(const struct mirror *m)
{
    FOR_EACH_TABLE (table, m)
        if (table_follows(table))
            return true;
    return false;
}

bool position_has_repeats(const struct mirror *m)
{
    FOR_EACH_TABLE (table, m)
        if (table_is_delayed(table) || table->facts.repeat_ms != 0)
            return true;
    return false;
}

uint64_t position_oldest_lsn(const struct mirror *m)
{
    uint64_t lsn = m->lsn;

    FOR_EACH_TABLE (table, m)
        if (table_is_delayed(table))
            lsn = MIN(lsn, table->facts.delayed_lsn);
    return lsn;
}

/* Gives a table another oid. Its former oid goes to the table that had the new one, or else to a removed
 * table, so that the next commit deletes that row. */
static void change_oid(struct mirror *m, struct mirror_table *table, uint32_t oid)
{
    struct mirror_table *other = position_find(m, oid);

    if (other == NULL)
        table_note_removed(other = position_add(m, oid, ""));
    HASH_DEL(m->tables, table);
    HASH_DEL(m->tables, other);
    other->oid = table->oid;
    table->oid = oid;
    HASH_ADD(hh, m->tables, oid, sizeof oid, table);
    HASH_ADD(hh, m->tables, oid, sizeof oid, other);
    table->saved.is_outdated = other->saved.is_outdated = true;
}

int position_match_names(struct mirror *m)
{
    const int err = encoding_query(&m->catalog, "SELECT min(oid), name FROM (" SQL_TABLES
                                                ") t WHERE is_selected GROUP BY 2");

    for (int i = 0; err == 0 && i < PQntuples(m->catalog.result); i++) {
        const uint32_t oid = source_uint32(m->catalog.result, i, 0);
        struct mirror_table *named = NULL;

        FOR_EACH_TABLE (table, m)
            if (table->own_id != 0 && strcmp(table->name, PQgetvalue(m->catalog.result, i, 1)) == 0)
                named = table;
        if (named != NULL && named->oid != oid)
            change_oid(m, named, oid);
    }
    return err;
}

static void free_removed(struct mirror *m)
{
    for (struct mirror_table *table = m->tables, *next; table != NULL; table = next) {
        next = table->hh.next;
        if (table_state(table) != TABLE_REMOVED)
            continue;
        HASH_DEL(m->tables, table);
        position_clear_changes(table);
        definition_free(table->destination.definition);
        free(table->wait.listed);
        m->received.lacks_relation |= table->relation.message.len > 0;
        buf_close(&table->relation.message);
        free(table);
    }
}

void position_clear(struct mirror *m)
{
    FOR_EACH_TABLE (table, m)
        table_note_removed(table);
    free_removed(m);
}

static void read_settings(struct mirror *m, const char *text)
{
    struct json_doc *doc;

    if (json_doc_parse(text, strlen(text), NULL, &doc, NULL) != 0)
        return;
    const struct json_value *root = json_doc_root(doc);
    snprintf(m->source_id, sizeof m->source_id, "%s", client_json_str(root, "source", ""));
    m->timeline = client_json_uint(root, "timeline");
    m->stamp = (struct stamp){.start_lsn = client_json_uint(root, "stamp_start_lsn"),
                              .end_lsn = client_json_uint(root, "stamp_end_lsn"),
                              .us = client_json_uint(root, "stamp_us"),
                              .in_comment = client_json_uint(root, "stamp")};
    m->publication_version = client_json_uint(root, "publication_version");
    m->written_version = client_json_uint(root, "version");
    m->has_copy_columns = client_json_uint(root, "copy_columns") != 0;
    m->last.lsn = client_json_uint(root, "commit_lsn");
    m->last.us = client_json_uint(root, "commit_us");
    for (int i = 0; i < SETTING_COUNT; i++) {
        const bool is_chosen =
            m->settings[i] != NULL &&
            (i == SETTING_SLOT || i == SETTING_TABLES || i == SETTING_PUBLICATION);

        if (is_chosen)
            continue;
        free(m->settings[i]);
        m->settings[i] = tg_must_strdup(client_json_str(root, source_setting_names[i], ""));
    }
    json_doc_close(doc);
}

static bool read_row(void *data, const struct json_value *row)
{
    struct mirror *m = data;
    const uint32_t oid = (uint32_t)client_json_uint(row, "oid");

    if (oid == 0) {
        m->lsn = source_parse_lsn(client_json_str(row, "lsn", ""));
        read_settings(m, client_json_str(row, "definition", ""));
        return true;
    }
    struct mirror_table *table = position_add(m, oid, client_json_str(row, "name", ""));
    const bool needs_copy = table_row_read(table, row);
    /* A crash may have come between RENAME and the commit that records the new name. */
    const char *name = table_state(table) != TABLE_CURRENT
                           ? target_name(&m->target, table_original(table).id)
                           : NULL;
    if (name != NULL)
        snprintf(table->name, sizeof table->name, "%s", name);
    if (needs_copy)
        warn_of_copy(table);
    return true;
}

int position_read(struct mirror *m)
{
    const int err = target_list(&m->target);

    position_clear(m);
    if (err != 0)
        return m->msg.cause == CAUSE_UNKNOWN_DATABASE ? 0 : err;
    m->position = target_find(&m->target, POSITION_TABLE);
    return m->position.id == 0
               ? 0
               : target_read(&m->target, POSITION_TABLE, "_scan", read_row, m, &m->position);
}

/* The label follows from the position table, so a successor knows it. */
static const char *next_label(const struct mirror *m, char label[LABEL_BYTES])
{
    snprintf(label, LABEL_BYTES, "mirror-%" PRIu64 "-%" PRIu64, m->position.id,
             m->position.version + 1);
    return label;
}

int position_take(struct mirror *m)
{
    char label[LABEL_BYTES];
    int err = 0;

    if (m->position.id == 0 &&
        (err = target_sql(&m->target, "CREATE DATABASE IF NOT EXISTS", NULL, "", NULL)) == 0)
        err = target_sql(&m->target, "CREATE TABLE IF NOT EXISTS", POSITION_TABLE, COLUMNS, NULL);
    if (err != 0 || (err = position_read(m)) != 0)
        return err;
    if (m->position.id == 0)
        return tg_fail(&m->msg, TG_CONFLICT, "another process has dropped table %s." POSITION_TABLE,
                       m->target.db);
    target_abort(&m->target, next_label(m, label));
    if (m->has_copy_columns)
        return 0;
    err = target_sql(&m->target, "ALTER TABLE", POSITION_TABLE,
                     "ADD COLUMN IF NOT EXISTS (" ADDED_COLUMNS ")", NULL);
    return err != 0 ? err : position_read(m);
}

int position_refresh(struct mirror *m)
{
    for (int i = 0; i < VISIBLE_POLLS; i++, usleep(VISIBLE_POLL_US)) {
        const int err = target_list(&m->target);

        if (err != 0)
            return err;
        const struct target_table found = target_find(&m->target, POSITION_TABLE);
        if (found.id != m->position.id || found.version > m->position.version)
            return tg_fail(&m->msg, TG_CONFLICT,
                           "another process has changed table %s." POSITION_TABLE, m->target.db);
        if (found.version == m->position.version) {
            m->position.changed_us = MAX(m->position.changed_us, found.changed_us);
            return 0;
        }
    }
    return tg_fail(&m->msg, TG_TIMEOUT, "the last commit is not visible yet; see tidegate status");
}

int position_stamp(struct mirror *m)
{
    const bool has_rules = m->settings[SETTING_COLUMN_RULES][0] != '\0';
    const int err = has_rules ? publication_save_rules(&m->catalog) : 0;

    return err != 0 ? err : stamp_write(&m->catalog, &m->stamp);
}

int position_begin(struct mirror *m)
{
    char label[LABEL_BYTES];

    return m->target.txn[0] != '\0' ? 0 : target_begin(&m->target, next_label(m, label));
}

static void print_database(const struct mirror *m, struct buf *out)
{
    const enum table_state state =
        position_count(m, TABLE_COPYING) > 0 || m->lsn == 0          ? TABLE_COPYING
        : position_count(m, TABLE_ALTERING) > 0 || m->is_reconciling ? TABLE_ALTERING
                                                                     : TABLE_CURRENT;
    struct buf settings = BUF_INIT;
    struct json_writer writer;

    json_writer_init(&writer, &settings, 0);
    json_writer_object(&writer);
    json_member_str(&writer, "source", m->source_id);
    json_member_uint(&writer, "timeline", m->timeline);
    json_member_uint(&writer, "stamp", m->stamp.in_comment);
    json_member_uint(&writer, "stamp_start_lsn", m->stamp.start_lsn);
    json_member_uint(&writer, "stamp_end_lsn", m->stamp.end_lsn);
    json_member_uint(&writer, "stamp_us", m->stamp.us);
    json_member_uint(&writer, "publication_version", m->publication_version);
    json_member_uint(&writer, "version", m->position.version + 1);
    json_member_uint(&writer, "copy_columns", 1);
    json_member_uint(&writer, "commit_lsn", m->last.lsn);
    json_member_uint(&writer, "commit_us", m->last.us);
    for (int i = 0; i < SETTING_COUNT; i++)
        json_member_str(&writer, source_setting_names[i], m->settings[i]);
    json_writer_object_end(&writer);
    TG_CHECK_MEMORY(settings.err == 0);
    buf_printf(out,
               "{\"oid\":0,\"state\":\"%s\",\"lsn\":\"" LSN_FORMAT "\",\"lag_ms\":%" PRIu64
               ",\"lag_bytes\":%" PRIu64 ",\"retained_bytes\":%" PRIu64 ",\"definition\":",
               table_state_name(state), LSN_PARTS(m->lsn), m->lag_ms,
               m->lsn > 0 ? MAX(m->source_lsn, m->lsn) - m->lsn : 0, m->retained_bytes);
    json_append_string(out, buf_slice(&settings));
    buf_append_str(out, "}\n");
    buf_close(&settings);
}

static int print_rows(void *data, struct buf *out, uint64_t *rows)
{
    struct mirror *m = data;

    if (*rows > 0)
        return 0;
    print_database(m, out);
    ++*rows;
    FOR_EACH_TABLE (table, m)
        *rows += table_row_print(table, out);
    return 0;
}

/* Logs how many values --invalid-as-null has replaced. A running mirror sums them up for a minute. */
static void log_invalid_counts(struct mirror *m)
{
    enum { INTERVAL_MS = 60000 };

    FOR_EACH_TABLE (table, m) {
        const bool is_due = m->is_brief || table->invalid.logged_ms == 0 ||
                            m->saved_ms - table->invalid.logged_ms >= INTERVAL_MS;

        if (table->invalid.count == 0 || !is_due)
            continue;
        log_warn("mirror", "table %s: stored NULL for %" PRIu64 " invalid values", table->name,
                 table->invalid.count);
        table->invalid.count = 0;
        table->invalid.logged_ms = m->saved_ms;
    }
}

int position_commit(struct mirror *m)
{
    char headers[160];
    int err = freshness_declare_tables(m, false);

    if (err == 0)
        err = position_begin(m);
    /* The version is named by its time, since numbers are refused if the database was created again. */
    snprintf(headers, sizeof headers,
             JSON_LINES "partial_columns: true\r\nif_version: %" PRIu64 "\r\n",
             m->position.version > 0 ? m->position.changed_us : 0);
    if (err != 0 || (err = target_load(&m->target, POSITION_TABLE, headers, print_rows, m)) != 0 ||
        (err = target_commit(&m->target)) != 0)
        return err;
    m->position.version++;
    m->saved_ms = mirror_now_ms();
    log_invalid_counts(m);
    free_removed(m);
    err = position_refresh(m);
    return err != 0 ? err : freshness_declare_tables(m, true);
}
