/* SPDX-License-Identifier: Apache-2.0 */
/* Holds one version of each table, then copies labels and rows, partition by partition.
 *
 * From feature level 3, the snapshot takes the holds, and tables are read by id. Below it, each table is
 * held and read by name, so one that loses its name meanwhile is missing from the backup. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/backup/backup.h"
#include "client/backup/backup_session.h"
#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/random.h"
#include "formats/arrow/arrow_reader.h"
#include "formats/arrow/arrow_writer.h"

enum {
    HOLD_TTL_S = 3600,
    RENEW_MS = 300 * 1000,
    RENEW_BY_ID_MS = 10 * 1000,
    SNAPSHOT_ATTEMPTS = 5
};

struct source_table {
    const char *db;
    const struct json_value *table;
    uint64_t id;
};

struct creation {
    struct backup_session session;
    struct client *reader;
    const struct backup_options *options;
    struct storage *storage;
    struct backup_files files;
    struct json_doc *doc;
    const struct json_value *snapshot;
    struct source_table *tables;         /* of the snapshot, by id */
    size_t table_count, released;        /* the others are held */
    uint64_t bytes, rows, expected_rows; /* for the progress */
    char hold[32];
    uint64_t held_ms;
    bool by_id;
    bool is_broken; /* the last error is not about one object */
};

static int call(struct creation *c, const char *method)
{
    return backup_session_call(&c->session, method, slice_of(NULL, 0));
}

/* ---- Holds ---- */

/* Where the version has expired, holds the latest instead, so that the next snapshot succeeds.
 * A table that refuses the hold is read without one. */
static int hold_tables(struct creation *c)
{
    int result = 0;

    for (size_t i = c->released; i < c->table_count; i++) {
        const struct json_value *table = c->tables[i].table;
        const char *name = backup_text(table, "name");

        c->session.db = c->tables[i].db;
        backup_session_target(&c->session, name, "_hold?name=%s&ttl=%d&version=%" PRIu64, c->hold,
                              HOLD_TTL_S, client_json_uint(table, "version"));
        int err = call(c, "POST");
        if (err == TG_EXPIRED) {
            result = err;
            backup_session_target(&c->session, name, "_hold?name=%s&ttl=%d", c->hold, HOLD_TTL_S);
            err = call(c, "POST");
        }
        if (err != 0 && err != TG_REFUSED)
            return tg_wrap(c->session.msg, err, "could not hold table %s.%s", c->session.db, name);
    }
    return result;
}

/* Also drops the holds of the tables that are done. */
static int renew_by_id(struct creation *c)
{
    c->session.db = "";
    backup_session_target(&c->session, NULL, "_backup_hold?name=%s&first_table=%" PRIu64, c->hold,
                          c->released < c->table_count ? c->tables[c->released].id : INT64_MAX);
    return call(c, "POST");
}

static int renew_holds(struct creation *c)
{
    const uint64_t now_ms = clock_monotonic_ms(clock_system());

    if (now_ms - c->held_ms < (c->by_id ? RENEW_BY_ID_MS : RENEW_MS))
        return 0;
    c->held_ms = now_ms;
    c->session.is_hurried = false;
    const int err = c->by_id ? renew_by_id(c) : hold_tables(c);
    c->is_broken = err != 0 && err != TG_EXPIRED;
    return c->is_broken ? err : 0;
}

/* Returns false if none is left or the cluster is unavailable. A hold that cannot be dropped expires. */
static bool release_table(struct creation *c)
{
    if (c->released == c->table_count)
        return false;
    const struct source_table *source = &c->tables[c->released++];
    const struct json_value *table = source->table;
    struct tg_errmsg ignored;
    struct backup_session once = {.client = c->session.client, .db = source->db, .msg = &ignored};

    if (c->by_id)
        return true;
    backup_session_target(&once, backup_text(table, "name"), "_hold?name=%s", c->hold);
    const int err = backup_session_call(&once, "DELETE", slice_of(NULL, 0));
    backup_session_close(&once);
    return err == 0 || err == TG_REFUSED;
}

static int by_id(const void *a, const void *b)
{
    const struct source_table *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

static void list_tables(struct creation *c)
{
    c->table_count = c->released = c->expected_rows = 0;
    for (size_t i = 0; i < backup_database_count(c->snapshot); i++) {
        const struct json_value *database = backup_database(c->snapshot, i);
        const struct json_value *tables = json_value_get(database, "tables");
        struct json_iter iter;

        c->tables = tg_must_reallocarray(c->tables, c->table_count + json_value_count(tables) + 1,
                                         sizeof *c->tables);
        json_iter_init(&iter, tables);
        for (const struct json_value *table; json_iter_element(&iter, &table);) {
            c->tables[c->table_count++] = (struct source_table){
                backup_text(database, "database"), table, client_json_uint(table, "id")};
            c->expected_rows += client_json_uint(table, "row_estimate");
        }
    }
    if (c->table_count > 0)
        qsort(c->tables, c->table_count, sizeof *c->tables, by_id);
}

static int request_snapshot(struct creation *c, const char *more)
{
    c->session.db = c->options->db;
    if (c->by_id)
        backup_session_target(&c->session, NULL, "_backup?hold=%s%s", c->hold, more);
    else
        backup_session_target(&c->session, NULL, "_backup");
    return backup_session_snapshot(&c->session, c->options->db[0] != '\0' ? "GET" : "POST");
}

static int take_snapshot(struct creation *c)
{
    c->held_ms = clock_monotonic_ms(clock_system());
    int err = request_snapshot(c, "");

    if (err == TG_BUSY && c->by_id) /* a table without its replicas must not stop the others */
        err = request_snapshot(c, "&skip_unsettled=true");
    if (err != 0)
        return c->options->db[0] != '\0'
                   ? err
                   : tg_wrap(c->session.msg, err, "could not back up the cluster");
    json_doc_close(c->doc);
    c->doc = c->session.doc;
    c->session.doc = NULL;
    c->snapshot = c->session.data;
    list_tables(c);
    return c->by_id ? 0 : hold_tables(c);
}

static int put_file(struct creation *c, const char *db, const char *table,
                    const struct buf *contents, uint64_t rows)
{
    const int err = backup_put_file(c->storage, &c->files, db, table, buf_slice(contents), rows,
                                    c->session.msg);

    c->is_broken = err != 0;
    return err;
}

/* Takes the outcome of copying a table, or labels if `table` is "". Returns 0 if the backup goes on. */
static int note_outcome(struct creation *c, const char *db, const char *table, int err)
{
    c->session.is_hurried = false;
    if (err == 0 || c->is_broken)
        return err;
    backup_put_missing(&c->files, db, table, c->session.msg->text);
    c->session.db = "";
    backup_session_target(&c->session, NULL, "backends"); /* is the cluster still there? */
    const int result = call(c, "GET");
    c->session.is_hurried = err == TG_BUSY || backup_is_disconnected(err);
    return result;
}

/* ---- Labels ---- */

/* Whether the snapshot lacks one of these tables, and so the rows that a label stands for. */
static bool lacks_table(const struct creation *c, const struct json_value *ids)
{
    struct json_iter iter;

    json_iter_init(&iter, ids);
    for (const struct json_value *id; json_iter_element(&iter, &id);) {
        const struct slice digits = json_value_text(id);
        struct source_table key = {0};

        for (size_t i = 0; i < digits.len; i++)
            key.id = 10 * key.id + (uint64_t)(digits.data[i] - '0');
        if (c->table_count == 0 ||
            bsearch(&key, c->tables, c->table_count, sizeof key, by_id) == NULL)
            return true;
    }
    return false;
}

static void append_tables(const struct creation *c, const struct json_value *ids, struct buf *text)
{
    size_t left = json_value_count(ids);
    struct json_iter iter;

    if (lacks_table(c, ids)) {
        buf_append_u8(text, '!');
        return;
    }
    json_iter_init(&iter, ids);
    for (const struct json_value *id; json_iter_element(&iter, &id);) {
        buf_append(text, json_value_text(id).data, json_value_text(id).len);
        buf_append_u8(text, --left > 0 ? ',' : '=');
    }
}

static int put_labels(struct creation *c, const char *db, const struct json_value *page)
{
    struct buf text = BUF_INIT;
    struct json_iter labels, tables;
    uint64_t count = 0;

    json_iter_init(&labels, json_value_get(page, "labels"));
    json_iter_init(&tables, json_value_get(page, "tables"));
    for (const struct json_value *label, *ids; json_iter_element(&labels, &label); count++) {
        if (json_iter_element(&tables, &ids))
            append_tables(c, ids, &text);
        buf_append(&text, json_value_text(label).data, json_value_text(label).len);
        buf_append_u8(&text, '\n');
    }
    TG_CHECK_MEMORY(text.err == 0);
    int err = count > 0 ? put_file(c, db, "", &text, count) : 0;
    buf_close(&text);
    return err;
}

static int copy_labels(struct creation *c, const struct json_value *database)
{
    struct backup_session *s = &c->session;
    uint64_t first = client_json_uint(database, "first_txn");

    while (first < client_json_uint(database, "next_txn")) {
        s->db = backup_text(database, "database");
        backup_session_target(s, NULL, "_labels?first_txn=%" PRIu64 "&time_us=%" PRIu64, first,
                              client_json_uint(c->snapshot, "time_us"));
        if (c->by_id)
            buf_printf(&s->target, "&database_id=%" PRIu64, client_json_uint(database, "id"));
        int err = call(c, "GET");
        if (err == 0 && client_json_uint(s->data, "next_txn") <= first)
            err = tg_fail(s->msg, TG_CORRUPT, "the response has no next_txn");
        if (err != 0)
            return tg_wrap(s->msg, err,
                           "could not list the labels of %s (--without-labels skips them)", s->db);
        first = client_json_uint(s->data, "next_txn");
        if ((err = put_labels(c, s->db, s->data)) != 0 || (err = renew_holds(c)) != 0)
            return err;
    }
    return 0;
}

/* ---- Rows ---- */

/* Cuts an Arrow stream into files that are complete streams, so that each can be one load. */
struct download {
    struct creation *creation;
    const char *db, *table;
    struct arrow_reader reader;
    struct buf input, file;
    size_t schema_len; /* the file starts with it */
    uint64_t file_rows, rows;
    int err;
};

static int add_message(struct download *d, struct slice message)
{
    struct creation *c = d->creation;

    if (d->schema_len == 0)
        d->schema_len = message.len;
    if (d->reader.in_stream)
        buf_append(&d->file, message.data, message.len);
    d->file_rows += d->reader.rows;
    if (d->file_rows == 0 || (d->reader.in_stream && d->file.len < c->options->file_bytes))
        return 0;
    arrow_writer_end(&d->file);
    TG_CHECK_MEMORY(d->file.err == 0);
    int err = put_file(c, d->db, d->table, &d->file, d->file_rows);
    d->rows += d->file_rows;
    d->file_rows = 0;
    d->file.len = d->schema_len;
    return err;
}

/* The size is extrapolated from the rows so far. */
static void report_progress(const struct download *d)
{
    const struct creation *c = d->creation;
    const uint64_t rows = c->rows + d->rows + d->file_rows;

    c->options->progress(
        c->bytes,
        rows > 0 ? (uint64_t)((__uint128_t)c->bytes * MAX(c->expected_rows, rows) / rows) : 0);
}

static bool on_bytes(void *data, const void *bytes, size_t len)
{
    struct download *d = data;
    size_t used;

    buf_append(&d->input, bytes, len);
    TG_CHECK_MEMORY(d->input.err == 0);
    d->err = renew_holds(d->creation);
    while (d->err == 0 && (d->err = arrow_reader_next(&d->reader, buf_slice(&d->input), &used,
                                                      d->creation->session.msg)) == 0) {
        d->err = add_message(d, slice_of(d->input.data, used));
        buf_consume(&d->input, used);
    }
    if (d->err == TG_INCOMPLETE)
        d->err = 0;
    d->creation->bytes += len;
    report_progress(d);
    return d->err == 0;
}

static int check_download(const struct download *d, const struct json_value *table,
                          const struct http_reply *reply)
{
    struct backup_session *s = &d->creation->session;
    char time[24] = "";
    int err;

    if ((reply->status != 200 || reply->body.len > 0) &&
        (err = backup_session_parse(s, reply)) != 0)
        return err;
    if (d->schema_len == 0 || d->reader.in_stream || d->input.len > 0)
        return tg_fail(s->msg, TG_CLOSED, "the response is truncated");
    /* Another table under this name would have the same version numbers, but not the same times. */
    http_reply_header(reply, "X-Tidegate-As-Of", time, sizeof time);
    if (strtoull(time, NULL, 10) != client_json_uint(table, "version_us"))
        return tg_fail(s->msg, TG_CONFLICT, "it was replaced during the backup");
    return 0;
}

static int copy_partition(struct creation *c, const struct source_table *source,
                          const struct json_value *partition)
{
    const struct json_value *table = source->table;
    const struct backup_files before = c->files;
    struct download d = {.creation = c, .db = source->db, .table = backup_text(table, "name")};
    struct http_reply reply;
    struct tg_errmsg msg;

    c->session.db = d.db;
    backup_session_target(&c->session, d.table,
                          "_scan?format=arrow&version=%" PRIu64 "&for_backup=true",
                          client_json_uint(table, "version"));
    struct buf target = c->session.target; /* renewing holds needs the session */
    buf_init(&c->session.target);
    if (c->by_id) {
        buf_printf(&target, "&table_id=%" PRIu64 "&partition_id=%" PRIu64, source->id,
                   client_json_uint(partition, "id"));
    } else if (backup_text(partition, "definition")[0] != '\0') {
        buf_append_str(&target, "&partitions=");
        client_url_encode(backup_text(partition, "name"), &target);
    }
    TG_CHECK_MEMORY(buf_cstr(&target) != NULL);
    int err = client_download(c->reader, buf_cstr(&target), on_bytes, &d, &reply, &msg);
    if (d.err != 0)
        err = d.err;
    else if (err != 0)
        *c->session.msg = msg;
    else
        err = check_download(&d, table, &reply);
    if (err == 0) {
        c->rows += d.rows;
    } else { /* the next attempt replaces its files */
        c->files.count = before.count;
        c->files.entries.len = before.entries.len;
    }
    http_reply_close(&reply);
    arrow_reader_close(&d.reader);
    buf_close(&d.input);
    buf_close(&d.file);
    buf_close(&target);
    return err;
}

static int copy_table(struct creation *c, const struct source_table *source)
{
    const struct json_value *table = source->table;
    const uint64_t before = c->rows;
    const struct backup_files files = c->files;
    const char *problem = backup_text(table, "problem");
    struct json_iter partitions;
    int err = problem[0] != '\0' ? tg_fail(c->session.msg, TG_REFUSED, "%s", problem) : 0;

    json_iter_init(&partitions, json_value_get(table, "partitions"));
    for (const struct json_value *partition;
         err == 0 && json_iter_element(&partitions, &partition);) {
        uint64_t since_ms = 0;

        if (client_json_uint(partition, "written_version") == 0)
            continue;
        do
            err = copy_partition(c, source, partition);
        while (backup_session_retry(&c->session, err, &since_ms));
    }
    if (err != 0) {
        c->files.count = files.count;
        c->files.entries.len = files.entries.len;
        return tg_wrap(c->session.msg, err, "could not back up table %s.%s", source->db,
                       backup_text(table, "name"));
    }
    c->expected_rows += c->rows - before - client_json_uint(table, "row_estimate");
    c->options->table_done(source->db, backup_text(table, "name"), c->rows - before,
                           client_json_uint(table, "replication_num"));
    return 0;
}

int backup_create(struct client *control, struct client *reader,
                  const struct backup_options *options, struct storage *storage,
                  struct tg_errmsg *msg)
{
    struct creation c = {
        .session = {.client = control, .db = "", .retry_s = options->retry_s, .msg = msg},
        .reader = reader,
        .options = options,
        .storage = storage};
    int err = backup_session_probe(&c.session, &c.by_id);

    snprintf(c.hold, sizeof c.hold, "backup-%016" PRIx64, random_u64(random_system()));
    if (err == 0)
        err = take_snapshot(&c);
    for (int attempt = 1; err == TG_EXPIRED && attempt < SNAPSHOT_ATTEMPTS; attempt++)
        err = take_snapshot(&c);
    /* Labels come first, because they expire. */
    for (size_t i = 0;
         err == 0 && !options->without_labels && i < backup_database_count(c.snapshot); i++) {
        const struct json_value *database = backup_database(c.snapshot, i);

        err = note_outcome(&c, backup_text(database, "database"), "", copy_labels(&c, database));
    }
    options->progress(0, 0);
    while (err == 0 && c.released < c.table_count) {
        const struct source_table *source = &c.tables[c.released];

        err = note_outcome(&c, source->db, backup_text(source->table, "name"),
                           copy_table(&c, source));
        release_table(&c);
    }
    if (err == 0)
        err = backup_put_manifest(storage, c.snapshot, &c.files, msg);
    while (release_table(&c))
        continue;
    struct tg_errmsg ignored;
    c.session.msg = &ignored;
    c.session.is_hurried = true;
    if (c.by_id)
        (void)renew_by_id(&c);
    backup_session_close(&c.session);
    json_doc_close(c.doc);
    free(c.tables);
    buf_close(&c.files.entries);
    buf_close(&c.files.missing);
    return err;
}
