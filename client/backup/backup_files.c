/* SPDX-License-Identifier: Apache-2.0 */
#include "client/backup/backup_files.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/backup/backup_format.h"
#include "client/import/derived_label.h"
#include "client/import/file_requests.h"
#include "common/base/check.h"

#define MEMBER_NAME "loaded_files"

enum { PAGE_FILES = 5000 };
/* After a table's first listed file. Older commands end with the upgrade, and each backup repeats the search. */
enum { SOUGHT_VERSIONS_MAX = 1000 };

static struct destination destination_of(const struct backup_session *s,
                                         const struct json_value *table)
{
    return (struct destination){.client = s->client,
                                .db = s->db,
                                .table = backup_text(table, "name"),
                                .table_id = client_json_uint(table, "id")};
}

/* Whether a request for a table's list has failed because the cluster's upgrade is unfinished. */
static bool keeps_no_lists(const struct backup_session *s, int err, const struct json_value *table)
{
    struct destination d = destination_of(s, table);

    return err == TG_UNSUPPORTED ||
           (err == TG_REFUSED && file_requests_probe(&d) == TG_UNSUPPORTED);
}

struct fetched_list {
    struct buf entries;     /* each followed by a comma */
    bool may_repeat_folder; /* as in struct destination */
};

/* Appends the entries up to the table's version. */
static int fetch_list(struct backup_session *s, const struct json_value *table,
                      struct fetched_list *list)
{
    struct buf *entries = &list->entries;

    for (uint64_t cursor = INT64_MAX; cursor != 0;) {
        backup_session_target(s, backup_text(table, "name"),
                              "_files?table_id=%" PRIu64 "&cursor=%" PRIu64 "&limit=%d",
                              client_json_uint(table, "id"), cursor, PAGE_FILES);
        const int err = backup_session_call(s, "GET", slice_of(NULL, 0));

        if (err != 0)
            return keeps_no_lists(s, err, table) ? 0 : err;
        cursor = 0;
        JSON_FOR_EACH (row, json_value_get(s->data, "files")) {
            cursor = client_json_uint(row, "next_cursor");
            if (client_json_uint(row, "version") > client_json_uint(table, "version"))
                continue;
            const char *entry = client_json_str(row, "entry", "");

            if (loaded_file_count(entry) != 1)
                return tg_fail(s->msg, TG_CORRUPT, "the server sent an invalid entry");
            buf_append_str(entries, entry);
            buf_append_u8(entries, ',');
        }
    }
    TG_CHECK_MEMORY(entries->err == 0);
    return 0;
}

/* Fails if the table has files that its list lacks. A restored table trusts its list, and would load those
 * again. */
static int check_complete(struct backup_session *s, const struct json_value *table,
                          struct fetched_list *list)
{
    struct destination d = destination_of(s, table);
    struct known_files known = {0};
    bool lacks_files = false;
    int err = destination_history(&d);

    if (err == 0 && (err = file_requests_update(&d, &known)) == 0 && known.committed > 0) {
        const uint64_t last =
            MIN(client_json_uint(table, "version"), known.entries[0].version + SOUGHT_VERSIONS_MAX);

        err = derived_label_find_unlisted(&d, &known, known_files_gaps(&known, last), &lacks_files);
    }
    known_files_close(&known);
    if (err != 0)
        return tg_fail_with(s->msg, err, &d.msg);
    list->may_repeat_folder = d.may_repeat_folder;
    if (lacks_files || d.has_unlisted_rows)
        return tg_fail(s->msg, TG_INCOMPLETE,
                       "the table has rows of files that it may not list, so after a restore, name "
                       "its files with tidegate load --assume-loaded");
    return 0;
}

/* Appends the entries as JSON strings. A restored table takes a folder only if an entry has a stamp, so the
 * stamps pass on whether this table would. */
static void print_entries(struct fetched_list *list, struct buf *out)
{
    struct buf text = BUF_INIT;
    struct loaded_file file;
    const char *at = buf_cstr(&list->entries);

    TG_CHECK_MEMORY(at != NULL);
    while (loaded_file_parse(&at, &file)) {
        if (list->may_repeat_folder)
            file.stamp = 0;
        else if (file.stamp == 0 && file.state != FILE_COPY)
            file.stamp = LOADED_FILE_ASSUMED;
        buf_append_str(out, text.len > 0 ? "," : "");
        buf_clear(&text);
        loaded_file_print(&file, &text);
        TG_CHECK_MEMORY(buf_cstr(&text) != NULL);
        json_append_cstr(out, buf_cstr(&text));
    }
    buf_close(&text);
}

/* Appends a member and a comma to `lists` if the table has files. */
static int fetch_table(struct backup_session *s, const struct json_value *table,
                       void (*notice)(const char *text), struct buf *lists)
{
    struct fetched_list list = {.entries = BUF_INIT};
    int err = client_json_uint(table, "version") > 0 ? fetch_list(s, table, &list) : 0;

    if (err == 0 && list.entries.len > 0 && (err = check_complete(s, table, &list)) == 0) {
        buf_printf(lists, "\"%" PRIu64 "\":[", client_json_uint(table, "id"));
        print_entries(&list, lists);
        buf_append_str(lists, "],");
    }
    buf_close(&list.entries);
    if (err == 0 || backup_is_disconnected(err))
        return err;
    tg_wrap(s->msg, err, "the backup lacks the list of files of table %s.%s", s->db,
            backup_text(table, "name"));
    notice(s->msg->text);
    return 0;
}

int backup_files_fetch(struct backup_session *s, const struct json_value *snapshot,
                       void (*notice)(const char *text), struct buf *text)
{
    struct buf lists = BUF_INIT;
    int err = 0;

    for (size_t i = 0; err == 0 && i < backup_database_count(snapshot); i++) {
        const struct json_value *database = backup_database(snapshot, i);

        s->db = backup_text(database, "database");
        JSON_FOR_EACH (table, json_value_get(database, "tables"))
            if (err == 0)
                err = fetch_table(s, table, notice, &lists);
    }
    s->db = "";
    if (lists.len > 0) {
        text->len--; /* the snapshot's closing brace */
        buf_printf(text, ",\"" MEMBER_NAME "\":{%.*s}}", (int)lists.len - 1,
                   (const char *)lists.data);
    }
    TG_CHECK_MEMORY(lists.err == 0 && text->err == 0);
    buf_close(&lists);
    return err;
}

/* Sets *count to the length of the table's list. */
static int count_files(struct backup_session *s, const char *table, uint64_t *count)
{
    backup_session_target(s, table, "_files?limit=1");
    const int err = backup_session_call(s, "GET", slice_of(NULL, 0));

    if (err == 0)
        *count = client_json_uint(json_value_at(json_value_get(s->data, "files"), 0), "number");
    return err;
}

/* Commits as many of the entries from index `first` on as one request takes. */
static int send_some(struct backup_session *s, const char *table, const char *const *entries,
                     uint64_t first, uint64_t count)
{
    struct destination d = {.client = s->client, .db = s->db, .table = table};
    struct buf text = BUF_INIT;

    for (uint64_t i = first; i < count && text.len <= FILE_ENTRIES_FULL_BYTES; i++) {
        const char *at = entries[i];
        struct loaded_file file;

        if (!loaded_file_parse(&at, &file)) {
            buf_close(&text);
            return tg_fail(s->msg, TG_CORRUPT, "its list of files has an invalid entry");
        }
        if (file.state == FILE_LOADED)
            file.state = FILE_IMPORTED;
        file_requests_append(&file, &text);
    }
    const int err = file_requests_note(&d, buf_cstr(&text), first);
    buf_close(&text);
    *s->msg = d.msg;
    return err == TG_REFUSED ? TG_BUSY : err; /* a response does not say whether it is temporary */
}

int backup_files_restore(struct backup_session *s, const struct json_value *snapshot,
                         const struct json_value *table)
{
    const char *name = backup_text(table, "name");
    uint64_t stored = 0, since_ms = 0;
    char id[24];
    int err = 0;

    snprintf(id, sizeof id, "%" PRIu64, client_json_uint(table, "id"));
    const struct json_value *list = json_value_get(json_value_get(snapshot, MEMBER_NAME), id);
    const size_t count = json_value_count(list);
    const char **entries = tg_must_calloc(count + 1, sizeof *entries);
    size_t at = count;

    JSON_FOR_EACH (entry, list) {
        const struct slice text = json_value_text(entry);

        entries[--at] = text.len > 0 ? (const char *)text.data : "";
    }
    while (count > 0 && (err = count_files(s, name, &stored)) == 0 && stored < count) {
        err = send_some(s, name, entries, stored, count);
        if (err != 0 && !backup_session_retry(s, err, &since_ms))
            break;
    }
    free(entries);
    return keeps_no_lists(s, err, table) ? 0 : err;
}
