/* SPDX-License-Identifier: Apache-2.0 */
/* The columns that release 0.3 knows describe the original table, so that release sees a table that
 * awaits a copy. The staging table is described in columns of its own. */
#include "client/mirror/copy_state.h"

#include "client/mirror/mirror.h"

enum { MOVED_KEYS_BYTES_MAX = 512 << 10, WRITERS_BYTES_MAX = 64 << 10 };

static void set_destination(struct mirror_table *table, struct stored_table destination)
{
    table->id = destination.id;
    table->version = destination.version;
    table->definition = destination.definition;
    table->is_unsaved = true;
}

struct stored_table copy_state_original(const struct mirror_table *table)
{
    if (table->staging != NULL)
        return table->staging->original;
    return (struct stored_table){table->id, table->version, table->definition};
}

void copy_state_begin(struct mirror_table *table, const char *name, struct stored_table staged)
{
    struct staging *staging = tg_must_calloc(1, sizeof *staging);

    TG_CHECK(table->state == TABLE_COPYING && table->staging == NULL);
    snprintf(staging->name, sizeof staging->name, "%s", name);
    staging->original = copy_state_original(table);
    table->staging = staging;
    table->wait.knows_writers = false;
    set_destination(table, staged);
}

void copy_state_end(struct mirror_table *table, struct stored_table kept)
{
    struct staging *staging = table->staging;

    definition_free(kept.definition == table->definition ? staging->original.definition
                                                         : table->definition);
    set_destination(table, kept);
    buf_close(&staging->last_key);
    buf_close(&staging->moved_keys);
    free(staging);
    table->staging = NULL;
}

static void forget_writers(struct copy_wait *wait)
{
    buf_close(&wait->writers);
    wait->old_writers = 0;
    wait->knows_writers = false;
}

void copy_state_reset(struct mirror_table *table)
{
    if (table->staging != NULL)
        copy_state_end(table, table->staging->original);
    forget_writers(&table->wait);
    table->wait.start_lsn = table->wait.since_ms = 0;
}

bool copy_state_is_exact(const struct mirror_table *table, uint64_t lsn)
{
    const struct staging *staging = table->staging;

    return staging == NULL ||
           (staging->is_read && staging->moved_keys.len == 0 && lsn >= staging->read_lsn);
}

void copy_state_note_listed(struct mirror_table *table, const char *text)
{
    if (text != NULL && table->wait.listed != NULL && strcmp(text, table->wait.listed) == 0)
        return;
    struct definition *d = text != NULL ? definition_parse(text) : NULL;
    table->wait.has_key = d != NULL && d->key_count > 0;
    definition_free(d);
    free(table->wait.listed);
    table->wait.listed = text != NULL ? tg_must_strdup(text) : NULL;
    if (table->staging == NULL)
        copy_state_reset(table);
}

void copy_state_note_writer(struct mirror_table *table, uint32_t xid)
{
    struct buf *writers = &table->wait.writers;

    if (writers->len > 0 &&
        memcmp(writers->data + writers->len - sizeof xid, &xid, sizeof xid) == 0)
        return;
    if (writers->len >= WRITERS_BYTES_MAX) /* those that still run hold their locks */
        forget_writers(&table->wait);
    buf_append(writers, &xid, sizeof xid);
    TG_CHECK_MEMORY(writers->err == 0);
}

void copy_state_append_key(const struct definition *d, const struct pg_value *row, struct buf *out)
{
    for (uint32_t place = 1; place <= d->key_count; place++) {
        const struct source_column *column = definition_key_column(d, place);
        const struct slice text = row[column - d->columns].text;
        const size_t start = out->len;

        buf_append(out, text.data, text.len);
        buf_append_u8(out, 0);
        TG_CHECK_MEMORY(out->err == 0);
        if (column->type.kind == TYPE_VARBINARY && text.len > 0) /* a copy has 0x for \x */
            out->data[start] = '\\';
    }
}

bool copy_state_note_moved(const struct mirror_table *table, const struct pg_value *row)
{
    copy_state_append_key(table->definition, row, &table->staging->moved_keys);
    return table->staging->moved_keys.len <= MOVED_KEYS_BYTES_MAX;
}

/* ---- The position table ---- */

static void print_keys(struct json_writer *writer, const char *name, const struct buf *keys)
{
    const char *text = (const char *)keys->data;

    json_member_array(writer, name);
    for (size_t at = 0; at < keys->len; at += strlen(text + at) + 1)
        json_writer_str(writer, text + at);
    json_writer_array_end(writer);
}

/* Returns the number of values. */
static size_t read_keys(const struct json_value *values, struct buf *keys)
{
    size_t count = 0;

    JSON_FOR_EACH (value, values) {
        const struct slice text = json_value_text(value);

        buf_printf(keys, "%.*s", (int)text.len, text.len > 0 ? (const char *)text.data : "");
        buf_append_u8(keys, 0);
        count++;
    }
    TG_CHECK_MEMORY(keys->err == 0);
    return count;
}

/* Replaces `out` with the column `copy`. `staging` is the table's, or NULL to omit that. */
static void print_copy(const struct mirror_table *table, const struct staging *staging,
                       struct buf *out)
{
    struct json_writer writer;

    buf_clear(out);
    json_writer_init(&writer, out, 0);
    json_writer_object(&writer);
    json_member_uint(&writer, "own_id", table->own_id);
    if (staging != NULL) {
        json_member_uint(&writer, "rows", staging->rows);
        json_member_uint(&writer, "bytes", staging->bytes);
        json_member_str(&writer, "name", staging->name);
        json_member_uint(&writer, "id", table->id);
        json_member_uint(&writer, "version", table->version);
        json_member_uint(&writer, "is_exported", staging->is_exported);
        json_member_uint(&writer, "is_renamed", staging->is_renamed);
        json_member_uint(&writer, "order_hash", staging->order_hash);
        json_member_uint(&writer, "is_read", staging->is_read);
        json_member_uint(&writer, "read_lsn", staging->read_lsn);
        print_keys(&writer, "last_key", &staging->last_key);
        print_keys(&writer, "moved_keys", &staging->moved_keys);
    }
    json_writer_object_end(&writer);
    TG_CHECK_MEMORY(buf_cstr(out) != NULL);
}

void copy_state_print(const struct mirror_table *table, struct json_writer *row)
{
    struct buf text = BUF_INIT;

    if (table->is_unsaved)
        json_member_str(row, "copy_definition",
                        table->staging != NULL ? table->definition->text : "");
    else if (table->staging == NULL)
        return;
    print_copy(table, table->staging, &text);
    if (text.len > STRING_BYTES_MAX) /* a crash before the next commit then restarts the copy */
        print_copy(table, NULL, &text);
    json_member_str(row, "copy", buf_cstr(&text));
    buf_close(&text);
}

static void read_staging(struct mirror_table *table, const struct json_value *copy,
                         struct definition *d)
{
    copy_state_begin(
        table, client_json_str(copy, "name", ""),
        (struct stored_table){client_json_uint(copy, "id"), client_json_uint(copy, "version"), d});
    struct staging *staging = table->staging;
    staging->rows = client_json_uint(copy, "rows");
    staging->bytes = client_json_uint(copy, "bytes");
    staging->is_exported = client_json_uint(copy, "is_exported") != 0;
    staging->is_renamed = client_json_uint(copy, "is_renamed") != 0;
    staging->order_hash = client_json_uint(copy, "order_hash");
    staging->is_read = client_json_uint(copy, "is_read") != 0;
    staging->read_lsn = client_json_uint(copy, "read_lsn");

    const size_t last = read_keys(json_value_get(copy, "last_key"), &staging->last_key);
    const size_t moved = read_keys(json_value_get(copy, "moved_keys"), &staging->moved_keys);
    const bool has_whole_keys = (last == 0 || last == d->key_count) &&
                                (moved == 0 || (d->key_count > 0 && moved % d->key_count == 0));
    if (!has_whole_keys)
        copy_state_reset(table);
}

void copy_state_read(struct mirror_table *table, const struct json_value *row)
{
    const char *text = client_json_str(row, "copy", "");
    struct definition *d;
    struct json_doc *doc;

    if (json_doc_parse(text, strlen(text), NULL, &doc, NULL) != 0)
        return;
    const struct json_value *copy = json_doc_root(doc);
    if (table->own_id == 0)
        table->own_id = client_json_uint(copy, "own_id");
    if (table->state == TABLE_COPYING && client_json_uint(copy, "id") != 0 &&
        (d = definition_parse(client_json_str(row, "copy_definition", ""))) != NULL)
        read_staging(table, copy, d);
    json_doc_close(doc);
}
