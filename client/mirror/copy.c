/* SPDX-License-Identifier: Apache-2.0 */
/* A temporary slot gives a snapshot and its exact position. The other tables are brought to that position
 * and wait there, so a first, a resumed and a repeated copy all join the stream in the same way. */
#include <inttypes.h>

#include "client/mirror/mirror.h"
#include "common/base/ascii.h"
#include "common/base/log.h"

struct copy {
    struct mirror *m;
    struct mirror_table *table;
    struct definition *definition;
    struct buf scratch;
    uint64_t rows;
};

/* Moves the position to `lsn` while no table follows the stream. The backlog is read only if it may
 * name former partitions with a left-out column, and only as far as PostgreSQL can send it. */
static int skip_to(struct mirror *m, uint64_t lsn)
{
    bool needs_partitions = false;

    FOR_EACH_TABLE (table, m)
        needs_partitions |= mirror_table_needs_backlog(table);
    int err = needs_partitions ? stream_follow(m, lsn) : 0;
    if ((err != 0 && err != TG_STALE) || (err = reconcile_tables(m)) != 0)
        return err;
    m->lsn = lsn;
    m->last = (struct source_commit){.lsn = lsn};
    return position_commit(m);
}

int copy_open_snapshot(struct mirror *m)
{
    struct source *snapshot = &m->snapshot;
    int err = source_open(snapshot, m->url, true, m->settings, &m->msg);

    log_info("mirror", "taking a snapshot, once the source's running transactions have ended");
    if (err != 0 ||
        (err = source_query(snapshot, "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")) != 0 ||
        (err = source_query(snapshot,
                            "CREATE_REPLICATION_SLOT tidegate_snapshot_%d TEMPORARY LOGICAL "
                            "pgoutput (SNAPSHOT 'use')",
                            PQbackendPID(snapshot->conn))) != 0)
        return err;
    const uint64_t lsn = source_parse_lsn(source_text(snapshot, 1));
    if ((err = source_query(snapshot, "SAVEPOINT unlocked")) != 0)
        return err;
    if (position_count(m, TABLE_CURRENT) + position_count(m, TABLE_ALTERING) > 0)
        err = stream_follow(m, lsn);
    else
        err = skip_to(m, lsn);
    TG_CHECK(err != 0 || m->lsn == lsn);
    return err;
}

static bool is_listed_as(const struct source *source, const struct definition *definition)
{
    return strcmp(source_text(source, LISTED_DEFINITION), definition->text) == 0;
}

/* DDL ignores snapshots: after a TRUNCATE or a rewrite, an older snapshot finds the table empty. */
int copy_lock_table(struct mirror *m, uint32_t oid, struct definition **definition)
{
    int err = source_query(&m->snapshot, "ROLLBACK TO unlocked");

    *definition = NULL;
    if (err != 0 || (err = source_read_tables(&m->snapshot, oid)) != 0 ||
        !source_bool(&m->snapshot, LISTED_IS_PUBLISHED) ||
        source_text(&m->snapshot, LISTED_OBSTACLE)[0] != '\0')
        return err;
    struct definition *d = definition_parse(source_text(&m->snapshot, LISTED_DEFINITION));
    TG_CHECK_MEMORY(d != NULL);
    const int lock_err = source_query(&m->snapshot, "LOCK %s %s IN ACCESS SHARE MODE",
                                      d->is_partitioned ? "" : "ONLY", d->sql_name);
    if ((err = source_read_tables(&m->catalog, oid)) == 0 && is_listed_as(&m->catalog, d) &&
        (err = lock_err) == 0)
        *definition = d;
    else
        definition_free(d);
    return err;
}

static int produce(void *data, struct buf *out, uint64_t *rows)
{
    struct copy *copy = data;
    struct mirror *m = copy->m;
    const struct definition *d = copy->definition;
    struct pg_tuple *row = &m->message.after;
    struct slice line;
    const int err = *m->stopping ? tg_fail(&m->msg, TG_CANCELED, "interrupted")
                                 : source_copy_next(&m->snapshot, &line, row, &copy->scratch);

    if (err == TG_DATA_QUALITY)
        return tg_wrap(&m->msg, err, "could not copy table %s", d->name);
    if (err != 0 || line.len == 0)
        return err;
    /* A load must not take the first value for a byte order mark or the start of a compressed file. */
    if ((*rows)++ == 0)
        buf_append_str(out, "skipped\n");
    m->copied_bytes += line.len;
    if (copy->rows++ % 256 == 0)
        progress_bar_show(&m->bar, m->copied_bytes);
    return definition_append_copy_line(d, line, row, out, &copy->table->invalid_count, &m->msg);
}

static int load_rows(struct copy *copy, const char *name, bool overwrites)
{
    struct mirror *m = copy->m;
    char headers[96];
    int err = position_begin(m);

    snprintf(headers, sizeof headers, "format: postgres_text\r\nskip_lines: 1\r\noverwrite: %s\r\n",
             overwrites ? "true" : "false");
    if (err == 0 && (err = source_copy_start(&m->snapshot, copy->definition)) == 0)
        err = target_load(&m->target, name, headers, produce, copy);
    progress_bar_erase(&m->bar);
    return err;
}

/* If there is an old table, readers see it until the new one is complete. */
static int load_new_table(struct copy *copy, struct mirror_table *table)
{
    struct mirror *m = copy->m;
    const bool replaces = target_find(&m->target, table->name).version > 0;
    char staging[NAME_BYTES];
    const char *name = replaces ? staging : table->name;
    struct buf text = BUF_INIT;
    int err = 0;

    reconcile_staging_name(table, staging);
    definition_print(copy->definition, table->bytes, m->keeps_instants, &text);
    TG_CHECK_MEMORY(buf_cstr(&text) != NULL);
    if (target_find(&m->target, name).id != 0)
        err = target_sql(&m->target, "DROP TABLE", name, "", NULL);
    if (err == 0 &&
        (err = target_sql(&m->target, "CREATE TABLE", name, buf_cstr(&text), NULL)) == 0)
        err = target_list(&m->target);
    buf_close(&text);
    if (err != 0)
        return err;
    const uint64_t id = target_find(&m->target, name).id;
    if ((err = load_rows(copy, name, false)) == 0 && replaces && (err = position_commit(m)) == 0) {
        buf_append_str(&text, "REPLACE WITH TABLE ");
        ascii_backquote(staging, &text);
        buf_append_str(&text, " PROPERTIES ('swap' = 'false')");
        TG_CHECK_MEMORY(buf_cstr(&text) != NULL);
        err = target_sql(&m->target, "ALTER TABLE", table->name, buf_cstr(&text), NULL);
        buf_close(&text);
        if (err == 0)
            log_warn(
                "mirror",
                "table %s was replaced by a new one, which an export of the database writes to "
                "a new folder; find it through the catalog or _tidegate/set.json",
                table->name);
    }
    table->id = id;
    table->version = 0;
    return err;
}

/* A new table is committed at once, so that a first copy resumes after it. Overwritten ones share a
 * transaction, so that after a lost slot they go from one state of the source to another. */
static int copy_table(struct mirror *m, struct mirror_table *table)
{
    struct copy copy = {.m = m, .table = table};
    int err = copy_lock_table(m, table->oid, &copy.definition);

    if (copy.definition == NULL)
        return err;
    const bool overwrites = table->id != 0 && reconcile_columns(m, table, copy.definition) == 0;
    err = overwrites ? load_rows(&copy, table->name, true) : load_new_table(&copy, table);
    buf_close(&copy.scratch);
    definition_free(table->definition);
    table->definition = copy.definition;
    table->version++;
    position_mark(table, TABLE_CURRENT, "");
    if (err == 0 && !overwrites && (err = position_commit(m)) == 0)
        m->has_progressed = true;
    if (err == 0)
        log_info("mirror", "copied table %s: %" PRIu64 " rows", table->name, copy.rows);
    return err;
}

int copy_tables(struct mirror *m)
{
    uint64_t bytes = 0;
    int err = copy_open_snapshot(m);

    if (err == 0)
        err = position_stamp(m);
    FOR_EACH_TABLE (table, m)
        bytes += table->state == TABLE_COPYING ? table->bytes : 0;
    progress_bar_init(&m->bar, bytes, false);
    m->copied_bytes = 0;
    for (int exists = 0; exists <= 1; exists++)
        FOR_EACH_TABLE (table, m)
            if (err == 0 && table->state == TABLE_COPYING && !table->is_leaving &&
                (table->id != 0) == exists)
                err = copy_table(m, table);
    source_close(&m->snapshot);
    return err == 0 && m->target.txn[0] != '\0' ? position_commit(m) : err;
}
