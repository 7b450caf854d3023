/* SPDX-License-Identifier: Apache-2.0 */
/* Fills a staging database and renames it. Each run has its own, and drops those of earlier runs for
 * the same name, so two runs at once cannot mix: one of them fails. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/backup/backup.h"
#include "client/backup/backup_session.h"
#include "client/import/column_list.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/random.h"
#include "common/types/ids.h"
#include "common/types/time_zone.h"

enum { LABELS_PER_REQUEST = 1000 };

struct restore {
    struct backup_session session;
    const struct backup_options *options;
    struct storage *storage;
    const struct backup_manifest *manifest;
    uint64_t id, loads, participants;
    char prefix[32], staging[NAME_BYTES];
    struct buf sql, file;
};

/* Runs `verb` on a table of the staging database, followed by the formatted text. */
__attribute__((format(printf, 4, 5))) static int on_table(struct restore *r, const char *verb,
                                                          const struct json_value *table,
                                                          const char *format, ...)
{
    va_list args;

    buf_printf(&r->sql, "%s %s.", verb, r->staging);
    ascii_backquote(backup_text(table, "name"), &r->sql);
    va_start(args, format);
    buf_vprintf(&r->sql, format, args);
    va_end(args);
    int err = backup_session_sql(&r->session, &r->sql);
    return err != 0 ? tg_wrap(r->session.msg, err, "table %s", backup_text(table, "name")) : 0;
}

/* ---- The staging database ---- */

static int drop_database(struct restore *r, const char *name)
{
    buf_append_str(&r->sql, "DROP DATABASE IF EXISTS ");
    ascii_backquote(name, &r->sql);
    buf_append_str(&r->sql, " FORCE");
    int err = backup_session_sql(&r->session, &r->sql);
    if (err != 0)
        return err;
    /* It would only take up space in the recycle bin. This fails if the cluster has none. */
    buf_append_str(&r->sql, "PURGE DATABASE ");
    ascii_backquote(name, &r->sql);
    (void)backup_session_sql(&r->session, &r->sql);
    return 0;
}

/* Sets `stale` to the staging database of an earlier run, or to "". */
static int check_databases(struct restore *r, char stale[NAME_BYTES])
{
    struct json_iter rows;

    stale[0] = '\0';
    buf_append_str(&r->sql, "SHOW DATABASES");
    int err = backup_session_sql(&r->session, &r->sql);
    if (err != 0)
        return err;
    json_iter_init(&rows, json_value_get(r->session.data, "data"));
    for (const struct json_value *row; json_iter_element(&rows, &row);) {
        const struct slice name = json_value_text(json_value_at(row, 0));

        if (slice_equal_str(name, r->options->db))
            return tg_fail(r->session.msg, TG_EXISTS,
                           "database %s exists; drop or rename it, or give another name with --db",
                           r->options->db);
        if (name.len == strlen(r->staging) && memcmp(name.data, r->prefix, strlen(r->prefix)) == 0)
            snprintf(stale, NAME_BYTES, "%.*s", (int)name.len, (const char *)name.data);
    }
    return 0;
}

static int create_staging(struct restore *r)
{
    struct backup_session *s = &r->session;
    char stale[NAME_BYTES];
    int err;

    if (strlen(r->options->db) >= NAME_BYTES)
        return tg_fail(s->msg, TG_INVALID, "a database name has at most %d bytes", NAME_BYTES - 1);
    do
        err = check_databases(r, stale);
    while (err == 0 && stale[0] != '\0' && (err = drop_database(r, stale)) == 0);
    if (err != 0)
        return err;
    buf_clear(&s->target);
    buf_append_str(&s->target, "/api/backends");
    if ((err = backup_session_call(s, "GET", slice_of(NULL, 0))) != 0)
        return err;
    r->participants = json_value_count(json_value_get(s->data, "backends"));
    buf_printf(&r->sql, "CREATE DATABASE IF NOT EXISTS %s", r->staging);
    err = backup_session_sql(s, &r->sql);
    return err == TG_REFUSED
               ? tg_wrap(s->msg, err, "could not start the restore (which needs ADMIN_PRIV)")
               : err;
}

/* ---- Tables ---- */

static bool follows_cluster(const struct json_value *table)
{
    return json_value_get(table, "replication_grows") != NULL;
}

static uint64_t replicas_of(const struct restore *r, const struct json_value *table)
{
    if (r->options->replication > 0)
        return r->options->replication;
    return MIN(follows_cluster(table) ? REPLICATION_MAX
                                      : client_json_uint(table, "replication_num"),
               MAX(r->participants, 1));
}

static int create_table(struct restore *r, const struct json_value *table)
{
    static const char keyword[] = "PARTITION ";
    struct json_iter partitions;
    char replication[64] = "";

    if (r->options->replication > 0 || !follows_cluster(table))
        snprintf(replication, sizeof replication, "\"replication_num\" = \"%" PRIu64 "\", ",
                 replicas_of(r, table));
    int err =
        on_table(r, "CREATE TABLE IF NOT EXISTS", table, "%s PROPERTIES (%s%s)",
                 backup_text(table, "definition"), replication, backup_text(table, "properties"));

    json_iter_init(&partitions, json_value_get(table, "partitions"));
    for (const struct json_value *p; err == 0 && json_iter_element(&partitions, &p);) {
        const char *definition = backup_text(p, "definition");

        if (strncmp(definition, keyword, strlen(keyword)) == 0)
            err = on_table(r, "ALTER TABLE", table, " ADD PARTITION IF NOT EXISTS %s",
                           definition + strlen(keyword));
    }
    return err;
}

/* This comes last, or it could drop partitions that are still to be loaded. */
static int resume_dynamic_partitions(struct restore *r, const struct json_value *table)
{
    const char *properties = backup_text(table, "dynamic_properties");

    if (properties[0] == '\0' || r->options->without_dynamic_partitions)
        return 0;
    /* Release 0.1 did not record its default zone. */
    const bool has_zone = strstr(properties, "\"dynamic_partition.time_zone\" = ") != NULL;
    return on_table(r, "ALTER TABLE", table, " SET (%s%s)", properties,
                    has_zone ? "" : ", \"dynamic_partition.time_zone\" = \"" TIME_ZONE_LEGACY "\"");
}

/* ---- Rows ---- */

static int check_visible(struct backup_session *s, const char *label)
{
    backup_session_target(s, NULL, "get_load_state?label=%s", label);
    int err = backup_session_call(s, "GET", slice_of(NULL, 0));
    return err != 0 || slice_equal_str(json_value_text(s->data), "VISIBLE") ? err : TG_BUSY;
}

static int check_load(struct backup_session *s, const struct json_value *result, const char *label,
                      uint64_t rows)
{
    const uint64_t loaded = client_json_uint(result, "NumberLoadedRows");

    if (strcmp(backup_text(result, "Status"), "Success") == 0)
        return loaded == rows
                   ? 0
                   : tg_fail(s->msg, TG_CORRUPT, "%" PRIu64 " of %" PRIu64 " rows were loaded",
                             loaded, rows);
    tg_fail(s->msg, 0, "%s%s %s", backup_text(result, "Message"), backup_text(result, "msg"),
            backup_text(result, "ErrorURL"));
    /* Apart from bad rows, a response does not say whether its failure is temporary. */
    return client_json_uint(result, "NumberFilteredRows") > 0 ? TG_DATA_QUALITY
                                                              : check_visible(s, label);
}

/* Loads r->file, unless an earlier attempt has. */
static int load(struct restore *r, const struct json_value *table, uint64_t rows)
{
    const struct json_value *tombstones = json_value_get(table, "has_tombstones");
    struct backup_session *s = &r->session;
    struct json_doc *doc = NULL;
    struct http_reply reply;
    char label[64], headers[256];

    snprintf(label, sizeof label, "restore-%016" PRIx64 "-%" PRIu64, r->id, r->loads);
    snprintf(headers, sizeof headers,
             "label: %s\r\nformat: arrow\r\ncompress_type: zstd\r\nstrict_mode: true\r\n%s", label,
             tombstones != NULL && json_value_bool(tombstones)
                 ? "hidden_columns: __DORIS_DELETE_SIGN__\r\n"
                 : "");
    backup_session_target(s, backup_text(table, "name"), "_stream_load");
    int err = client_request(s->client, "PUT", buf_cstr(&s->target), headers, r->file.data,
                             r->file.len, &reply, s->msg);
    if (err == 0)
        err = json_doc_parse(reply.body.data, reply.body.len, NULL, &doc, NULL) == 0
                  ? check_load(s, json_doc_root(doc), label, rows)
                  : backup_session_parse(s, &reply);
    json_doc_close(doc);
    http_reply_close(&reply);
    return err;
}

static int load_table(struct restore *r, const struct json_value *table)
{
    const char *name = backup_text(table, "name");
    struct json_iter files;
    uint64_t rows = 0;

    json_iter_init(&files, r->manifest->files);
    for (const struct json_value *file; json_iter_element(&files, &file);) {
        uint64_t since_ms = 0;

        if (strcmp(backup_text(file, "table"), name) != 0)
            continue;
        int err = backup_get_file(r->storage, file, &r->file, r->session.msg);
        if (err != 0)
            return err;
        r->loads++;
        do
            err = load(r, table, client_json_uint(file, "rows"));
        while (backup_session_retry(&r->session, err, &since_ms));
        if (err != 0)
            return tg_wrap(r->session.msg, err, "could not load %s into table %s",
                           backup_text(file, "name"), name);
        rows += client_json_uint(file, "rows");
    }
    r->options->progress(name, rows, replicas_of(r, table));
    return 0;
}

/* ---- Labels ---- */

static int import_labels(struct restore *r, const struct json_value *file)
{
    struct buf text = BUF_INIT;

    if (backup_text(file, "table")[0] != '\0')
        return 0;
    int err = backup_get_file(r->storage, file, &r->file, r->session.msg);
    if (err == 0)
        err = backup_decompress(buf_slice(&r->file), &text, r->session.msg);
    backup_session_target(&r->session, NULL, "_labels");
    for (size_t begin = 0, end = 0; err == 0 && begin < text.len; begin = end) {
        for (unsigned count = 0; count < LABELS_PER_REQUEST && end < text.len; end++)
            count += text.data[end] == '\n';
        err = backup_session_call(&r->session, "POST", slice_of(text.data + begin, end - begin));
    }
    buf_close(&text);
    return err != 0 ? tg_wrap(r->session.msg, err, "could not restore the labels") : 0;
}

/* ---- The steps ---- */

static int for_each(struct restore *r, const struct json_value *array,
                    int (*step)(struct restore *r, const struct json_value *element))
{
    struct json_iter iter;
    int err = 0;

    json_iter_init(&iter, array);
    for (const struct json_value *element; err == 0 && json_iter_element(&iter, &element);)
        err = step(r, element);
    return err;
}

/* A repeated rename fails, so a label that only this run's database has tells whether it was done. */
static int publish(struct restore *r)
{
    struct backup_session *s = &r->session;
    char label[32];

    snprintf(label, sizeof label, "restore-%016" PRIx64, r->id);
    backup_session_target(s, NULL, "_labels");
    int err = backup_session_call(s, "POST", slice_str(label));
    if (err != 0)
        return err;
    buf_printf(&r->sql, "ALTER DATABASE %s RENAME ", r->staging);
    ascii_backquote(r->options->db, &r->sql);
    if ((err = backup_session_sql(s, &r->sql)) == 0)
        return 0;
    const struct tg_errmsg reason = *s->msg;
    s->db = r->options->db;
    return check_visible(s, label) == 0
               ? 0
               : tg_fail(s->msg, err, "could not confirm that %s was renamed to %s: %s", r->staging,
                         s->db, reason.text);
}

static int fill_staging(struct restore *r)
{
    const struct backup_manifest *m = r->manifest;
    int err = for_each(r, m->tables, create_table);

    if (err == 0)
        err = for_each(r, m->tables, load_table);
    if (err == 0 && !r->options->without_labels) /* late, because they start to expire */
        err = for_each(r, m->files, import_labels);
    if (err == 0)
        err = for_each(r, m->tables, resume_dynamic_partitions);
    if (err != 0) { /* if this fails too, the next run drops it */
        const struct tg_errmsg reason = *r->session.msg;

        r->session.retry_s = 0;
        drop_database(r, r->staging);
        *r->session.msg = reason;
    }
    return err;
}

int backup_restore(struct client *client, const struct backup_options *options,
                   struct storage *storage, const struct backup_manifest *manifest,
                   struct tg_errmsg *msg)
{
    struct restore r = {.session = {.client = client, .retry_s = options->retry_s, .msg = msg},
                        .options = options,
                        .storage = storage,
                        .manifest = manifest,
                        .id = random_u64(random_system())};
    int err = backup_verify(storage, manifest, msg);

    snprintf(r.prefix, sizeof r.prefix, "__restore_%016" PRIx64 "_",
             checksum64(options->db, strlen(options->db)));
    snprintf(r.staging, sizeof r.staging, "%s%016" PRIx64, r.prefix, r.id);
    r.session.db = r.staging;
    if (err == 0)
        err = create_staging(&r);
    if (err == 0)
        err = fill_staging(&r);
    if (err == 0)
        err = publish(&r);
    backup_session_close(&r.session);
    buf_close(&r.file);
    return err;
}
