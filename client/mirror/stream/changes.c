/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the messages of one table into JSON rows.
 *
 * An unchanged value is omitted, so that a partial update keeps it. But if the update also changes the key,
 * the value must come from the old row: from earlier in the batch, or else from Tidegate. A first pass
 * finds those rows, so that only their values are kept in memory.
 *
 * A load cannot delete from a table without a key. There the first pass counts the old rows, and the table
 * is overwritten with its stored and new rows less those. */
#include "client/mirror/stream/changes.h"

#include <inttypes.h>

#include "client/mirror/format/bounds.h"
#include "client/mirror/format/layout.h"
#include "client/mirror/source/encoding.h"
#include "common/base/checksum.h"

enum { MOVED_BYTES_MAX = 64 << 20, ROUTE_BYTES_MAX = 8000 };
enum { KEYLESS_ROWS_MAX = 100000, KEYLESS_BYTES_MAX = 32 << 20 }; /* to rewrite in each batch */

struct old_row {
    UT_hash_handle hh;
    uint64_t hash, count;
};

struct moved_row {
    UT_hash_handle hh;
    char *route;    /* that reads it */
    char *values[]; /* by column; NULL if unknown, and "" if empty or NULL */
};

struct converter {
    struct mirror *m;
    const struct mirror_table *table;
    const struct definition *d;
    bool is_exact; /* the destination has the source's rows; see rule 3 in copy.c */
    struct spool_reader reader;
    struct layout_history layouts; /* as of the reader's place */
    struct layout layout;
    struct buf labels[PG_COLUMNS_MAX]; /* "name": */
    struct buf stored_lists[PG_COLUMNS_MAX], scratch;
    uint64_t invalid_count;
    /* The present change, by column. */
    struct pg_value before[PG_COLUMNS_MAX], after[PG_COLUMNS_MAX];
    bool at_end, deletes, writes, lacks_values;
    /* Those of its values that were converted to UTF-8. */
    struct buf before_texts[PG_COLUMNS_MAX], after_texts[PG_COLUMNS_MAX];
    struct moved_row *moved, *fetching;
    size_t moved_bytes;
    struct buf route;
    struct old_row *old_rows;
    struct buf kept; /* the stored rows that are not among those */
    uint64_t stored_count, kept_count;
};

static int needs_copy(struct converter *c, const char *reason)
{
    return tg_fail(&c->m->msg, TG_STALE, "%s", reason);
}

static void rewind_changes(struct converter *c)
{
    spool_rewind(&c->reader, &c->table->changes.spool, c->m->spill);
    c->layouts = c->table->facts.layouts;
}

/* Sets the values of a column in the present change from that place of the message, in UTF-8. */
static int take_values(struct converter *c, const struct pg_message *message, uint32_t column,
                       int place)
{
    struct pg_value *before = &c->before[column], *after = &c->after[column];
    struct source *catalog = &c->m->catalog;

    if (message->before.count > 0)
        *before = message->before.values[place];
    int err = encoding_convert(catalog, &before->text, &c->before_texts[column]);
    *after = c->writes ? message->after.values[place] : *before;
    if (err == 0 && c->writes)
        err = encoding_convert(catalog, &after->text, &c->after_texts[column]);
    if (after->kind == PG_UNCHANGED && before->kind == PG_TEXT)
        *after = *before;
    return err == TG_DATA_QUALITY ? definition_refuse_text(c->d, column, &c->m->msg) : err;
}

static int arrange(struct converter *c, const struct pg_message *message)
{
    const uint32_t sent_count = c->layout.sent_count;
    const bool has_before = message->before.count > 0;
    bool is_complete = true;
    const bool is_keyless = c->d->key_count == 0;

    c->deletes = message->kind == PG_DELETE || (is_keyless && message->kind == PG_UPDATE);
    c->writes = message->kind != PG_DELETE;
    c->lacks_values = false;
    if (sent_count == 0 || (c->writes && message->after.count != sent_count) ||
        ((has_before || c->deletes) && message->before.count != sent_count))
        return needs_copy(c, "a change has other columns than were announced");
    if (!layout_accept(c->d, &c->layout, message, &c->layouts))
        return needs_copy(c, COLUMNS_IN_DOUBT);
    for (uint32_t i = 0; i < c->d->count; i++) {
        const struct source_column *column = &c->d->columns[i];
        struct pg_value *before = &c->before[i], *after = &c->after[i];
        const int place = c->layout.places[i];

        *before = *after = (struct pg_value){.kind = PG_NULL};
        if (place < 0 && column->initial != NULL)
            *before = *after = (struct pg_value){PG_TEXT, slice_str(column->initial)};
        if (place < 0 || column->is_nulled)
            continue;
        const int err = take_values(c, message, i, place);
        if (err != 0)
            return err;
        if (c->table->facts.earlier != NULL &&
            !(source_column_has_label(column, *before) && source_column_has_label(column, *after)))
            return needs_copy(c, "a new label of an enum was renamed");
        if (c->table->facts.has_written_removed && column == c->d->partition_key && c->writes &&
            !bounds_contain(c->table->facts.earlier, *after))
            return needs_copy(c, "a removed partition may have had rows outside its known bounds");
        c->lacks_values |= c->writes && after->kind == PG_UNCHANGED;
        if (column->key != 0) {
            is_complete &= after->kind == PG_TEXT && (!has_before || before->kind == PG_TEXT);
            c->deletes |= has_before && !slice_equal(before->text, after->text);
        }
    }
    return is_complete && !(c->lacks_values && (is_keyless || message->kind == PG_INSERT))
               ? 0
               : needs_copy(c, "a change lacks its key or a value");
}

static int next_change(struct converter *c)
{
    struct pg_message *message = &c->m->message;

    if (c->moved_bytes > MOVED_BYTES_MAX)
        return needs_copy(c, "too many rows with large values have changed their keys");
    for (uint32_t serial = 0;;) {
        struct slice bytes;
        int err = spool_next(&c->reader, &bytes, &c->m->msg);

        if (err != 0 || (c->at_end = bytes.len == 0))
            return err;
        if (bytes.len == sizeof serial) {
            memcpy(&serial, bytes.data, sizeof serial);
            continue;
        }
        TG_CHECK(pgoutput_decode(bytes, message) == 0);
        if (message->kind != PG_RELATION)
            return arrange(c, message);
        if ((err = encoding_convert_names(&c->m->catalog, message, &c->scratch)) != 0)
            return err;
        if (!layout_match(c->d, c->table->facts.earlier, message, serial, &c->layouts, &c->layout))
            return needs_copy(c, "a change has other columns, or another replica identity");
    }
}

/* ---- Rows that change their keys ---- */

/* Also sets c->route. */
static struct moved_row *find_moved(struct converter *c, const struct pg_value *row)
{
    struct moved_row *found;

    buf_clear(&c->route);
    buf_append_str(&c->route, "_get?timezone=UTC");
    for (uint32_t place = 1; place <= c->d->key_count; place++) {
        for (uint32_t i = 0; i < c->d->count; i++) {
            const bool is_binary = c->d->columns[i].type.kind == TYPE_VARBINARY;

            if (c->d->columns[i].key != place)
                continue;
            buf_append_str(&c->route, is_binary ? "&key=0" : "&key=");
            for (size_t at = is_binary; at < row[i].text.len; at++)
                client_url_encode((char[]){(char)row[i].text.data[at], '\0'}, &c->route);
        }
    }
    TG_CHECK_MEMORY(buf_cstr(&c->route) != NULL);
    HASH_FIND(hh, c->moved, c->route.data, (unsigned)c->route.len, found);
    return found;
}

static int collect_moved(struct converter *c)
{
    const size_t size = sizeof *c->moved + c->d->count * sizeof(char *);
    int err;

    rewind_changes(c);
    while ((err = next_change(c)) == 0 && !c->at_end) {
        if (!c->deletes || !c->lacks_values || find_moved(c, c->before) != NULL)
            continue;
        struct moved_row *row = tg_must_calloc(1, size);
        row->route = tg_must_strdup((const char *)c->route.data);
        HASH_ADD_KEYPTR(hh, c->moved, row->route, (unsigned)c->route.len, row);
        c->moved_bytes += size + c->route.len;
    }
    return err;
}

static void set_value(struct converter *c, char **value, struct slice text)
{
    c->moved_bytes += text.len + 1 - (*value != NULL ? strlen(*value) + 1 : 0);
    free(*value);
    *value = text.len > 0 ? strndup((const char *)text.data, text.len) : strdup("");
    TG_CHECK_MEMORY(*value != NULL);
}

static void forget_values(struct converter *c, struct moved_row *row)
{
    for (uint32_t i = 0; row != NULL && i < c->d->count; i++) {
        c->moved_bytes -= row->values[i] != NULL ? strlen(row->values[i]) + 1 : 0;
        free(row->values[i]);
        row->values[i] = NULL;
    }
}

static bool take_stored(void *data, const struct json_value *row)
{
    struct converter *c = data;

    for (uint32_t i = 0; i < c->d->count; i++)
        if (c->after[i].kind == PG_UNCHANGED && c->fetching->values[i] == NULL)
            set_value(
                c, &c->fetching->values[i],
                value_from_stored(json_value_get(row, c->d->columns[i].name), &c->scratch).text);
    return true;
}

static int fill_unchanged(struct converter *c, struct moved_row *old)
{
    c->fetching = old;
    for (uint32_t i = 0; i < c->d->count; i++) {
        int err;

        if (c->after[i].kind != PG_UNCHANGED)
            continue;
        if (old->values[i] == NULL && strlen(old->route) <= ROUTE_BYTES_MAX &&
            (err = target_read(&c->m->target, table_destination_name(c->table), old->route,
                               take_stored, c, NULL)) != 0)
            return err;
        /* An unchanged value is large, so only --invalid-as-null explains a stored NULL. */
        const bool is_null = old->values[i] != NULL && old->values[i][0] == '\0';
        if (old->values[i] == NULL || (is_null && !c->d->columns[i].format.invalid_as_null))
            return needs_copy(c, "a row has changed its key, and its old values were not found");
        c->after[i] = (struct pg_value){is_null ? PG_NULL : PG_TEXT, slice_str(old->values[i])};
    }
    return 0;
}

/* ---- Output ---- */

static int print_row(struct converter *c, const struct pg_value *row, bool deletes, struct buf *out)
{
    uint8_t separator = '{';

    for (uint32_t i = 0; i < c->d->count; i++) {
        const struct source_column *column = &c->d->columns[i];
        struct pg_value value;

        if (row[i].kind == PG_UNCHANGED || (deletes && column->key == 0))
            continue;
        const int err = definition_convert_value(c->d, row, i, &value, &c->scratch,
                                                 &c->invalid_count, &c->m->msg);
        if (err != 0)
            return err;
        const struct slice text = value.text;
        buf_append_u8(out, separator);
        separator = ',';
        buf_append(out, c->labels[i].data, c->labels[i].len);
        if (value.kind == PG_NULL)
            buf_append_str(out, "null");
        else if (column->type.kind == TYPE_ARRAY)
            buf_append(out, text.data, text.len);
        else if (column->type.kind == TYPE_VARBINARY)
            buf_printf(out, "\"0x%.*s\"", (int)text.len - 2, text.data + 2);
        else
            json_append_string(out, text);
    }
    buf_append_str(out, deletes ? ",\"__DORIS_DELETE_SIGN__\":1}\n" : "}\n");
    return 0;
}

static int produce(void *data, struct buf *out, uint64_t *rows)
{
    struct converter *c = data;
    int err = next_change(c);

    if (err != 0 || c->at_end)
        return err;
    struct moved_row *from = c->moved != NULL && c->deletes ? find_moved(c, c->before) : NULL;
    struct moved_row *to = c->moved != NULL && c->writes ? find_moved(c, c->after) : NULL;
    if (c->deletes && c->lacks_values && !c->is_exact) {
        if (!copy_state_note_moved(c->table, c->after))
            err = needs_copy(c, "too many rows with large values have changed their keys");
    } else if (c->deletes && c->lacks_values) {
        TG_CHECK(from != NULL);
        err = fill_unchanged(c, from);
    }
    if (err == 0 && c->deletes)
        err = print_row(c, c->before, true, out);
    if (err == 0 && c->writes)
        err = print_row(c, c->after, false, out);
    for (uint32_t i = 0; to != NULL && i < c->d->count; i++)
        if (c->after[i].kind != PG_UNCHANGED)
            set_value(c, &to->values[i], c->after[i].text);
    forget_values(c, from);
    *rows += (unsigned)c->deletes + c->writes;
    return err;
}

/* ---- Tables without a key ---- */

static struct old_row *find_old(const struct converter *c, const struct pg_value *row,
                                uint64_t *hash)
{
    struct old_row *found;

    *hash = 0;
    for (uint32_t i = 0; i < c->d->count; i++)
        *hash = checksum64((uint64_t[]){*hash, value_hash(&c->d->columns[i].format, row[i])},
                           2 * sizeof *hash);
    HASH_FIND(hh, c->old_rows, hash, sizeof *hash, found);
    return found;
}

/* Prints c->after, unless it cancels an old row. */
static int print_unless_old(struct converter *c, struct buf *out, uint64_t *rows)
{
    struct old_row *old = find_old(c, c->after, &(uint64_t){0});

    if (old == NULL) {
        ++*rows;
        return print_row(c, c->after, false, out);
    }
    if (--old->count == 0) {
        HASH_DEL(c->old_rows, old);
        free(old);
    }
    return 0;
}

static bool may_rewrite(const struct converter *c)
{
    return c->stored_count <= KEYLESS_ROWS_MAX && c->kept.len <= KEYLESS_BYTES_MAX;
}

static bool keep_stored(void *data, const struct json_value *row)
{
    struct converter *c = data;

    c->stored_count++;
    definition_split_row(c->d, row, c->after, c->stored_lists);
    const int err = print_unless_old(c, &c->kept, &c->kept_count);
    TG_CHECK_MEMORY(c->kept.err == 0);
    return err == 0 && may_rewrite(c);
}

static int collect_kept(struct converter *c)
{
    const struct mirror_table *table = c->table;
    char route[128];
    uint64_t hash;
    int err;

    rewind_changes(c);
    while ((err = next_change(c)) == 0 && !c->at_end) {
        if (!c->deletes)
            continue;
        struct old_row *old = find_old(c, c->before, &hash);
        if (old == NULL) {
            old = tg_must_calloc(1, sizeof *old);
            old->hash = hash;
            HASH_ADD(hh, c->old_rows, hash, sizeof hash, old);
        }
        old->count++;
        if (HASH_COUNT(c->old_rows) > MOVED_BYTES_MAX / sizeof *old)
            return needs_copy(c, "too many rows have changed, and it has no primary key");
    }
    snprintf(route, sizeof route, "_scan?version=%" PRIu64 "&table_id=%" PRIu64,
             table->destination.version, table->destination.id);
    if (err == 0 && !table->changes.is_truncated)
        err =
            target_read(&c->m->target, table_destination_name(table), route, keep_stored, c, NULL);
    if (!may_rewrite(c))
        return tg_fail(
            &c->m->msg, TG_DATA_QUALITY,
            "cannot update or delete rows of table %s: it has no key and over %d rows or "
            "%d MiB; add a key in PostgreSQL, either a primary key or a unique index "
            "with REPLICA IDENTITY USING INDEX",
            table->name, KEYLESS_ROWS_MAX, KEYLESS_BYTES_MAX >> 20);
    return err;
}

static int produce_keyless(void *data, struct buf *out, uint64_t *rows)
{
    struct converter *c = data;
    const size_t start = out->len;
    int err = 0;

    buf_append(out, c->kept.data, c->kept.len);
    *rows += c->kept_count;
    c->kept.len = c->kept_count = 0;
    while (err == 0 && out->len == start && (err = next_change(c)) == 0) {
        if (c->at_end)
            return c->old_rows == NULL ? 0 : needs_copy(c, "a changed row was not found");
        if (c->writes)
            err = print_unless_old(c, out, rows);
    }
    return err;
}

/* ---- Loads ---- */

int changes_load(struct mirror *m, struct mirror_table *table)
{
    const struct table_changes *changes = &table->changes;
    struct converter *c = tg_must_calloc(1, sizeof *c);
    const bool rewrites = table->destination.definition->key_count == 0 && changes->has_old_rows;
    const bool is_partial = changes->has_unchanged && !rewrites;
    char headers[256];

    c->m = m;
    c->table = table;
    c->is_exact =
        copy_state_is_exact(table, table_is_delayed(table) ? table->facts.delayed_lsn : m->lsn);
    c->d = table->destination.definition;
    for (uint32_t i = 0; i < c->d->count; i++) {
        json_append_cstr(&c->labels[i], c->d->columns[i].name);
        buf_append_u8(&c->labels[i], ':');
        TG_CHECK_MEMORY(c->labels[i].err == 0);
    }
    snprintf(headers, sizeof headers,
             JSON_LINES "keep_placeholders: true\r\ndocuments_as_strings: true\r\n%s%s",
             c->d->key_count > 0 ? "hidden_columns: __DORIS_DELETE_SIGN__\r\n" : "",
             is_partial                          ? "partial_columns: true\r\n"
             : changes->is_truncated || rewrites ? "overwrite: true\r\n"
                                                 : "");
    int err = 0;
    if (rewrites)
        err = collect_kept(c);
    else if (changes->may_move_unchanged && c->is_exact)
        err = collect_moved(c);
    if (err == 0 && changes->is_truncated && is_partial) /* one load cannot do both */
        err = target_load(&m->target, table_destination_name(table), "overwrite: true\r\n", NULL,
                          NULL);
    rewind_changes(c);
    if (err == 0)
        err = target_load(&m->target, table_destination_name(table), headers,
                          rewrites ? produce_keyless : produce, c);
    table->changes.invalid_count = c->invalid_count;
    table->changes.layouts = c->layouts;

    for (struct old_row *row = c->old_rows, *next; row != NULL; row = next) {
        next = row->hh.next;
        HASH_DEL(c->old_rows, row);
        free(row);
    }
    for (struct moved_row *row = c->moved, *next; row != NULL; row = next) {
        next = row->hh.next;
        HASH_DEL(c->moved, row);
        forget_values(c, row);
        free(row->route);
        free(row);
    }
    for (uint32_t i = 0; i < c->d->count; i++) {
        buf_close(&c->labels[i]);
        buf_close(&c->stored_lists[i]);
        buf_close(&c->before_texts[i]);
        buf_close(&c->after_texts[i]);
    }
    buf_close(&c->scratch);
    buf_close(&c->reader.loaded);
    buf_close(&c->route);
    buf_close(&c->kept);
    free(c);
    return err;
}
