/* SPDX-License-Identifier: Apache-2.0 */
/* _files: a table's list of files, newest first. */
#include "coordinator/serve/ops/op_files.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/check.h"
#include "common/proto/feature.h"
#include "coordinator/leader/archive/timeline_scan.h"
#include "coordinator/machine/state/file_list.h"
#include "coordinator/machine/state/txn_access.h"

enum {
    FILES_SCAN_MS = 15000,
    FILES_DATA_MAX = QUERY_DATA_MAX / 4 /* rows grow when they are printed as JSON */
};

static struct timeline_scan scan_of(const struct op_call *call, void *data)
{
    return (struct timeline_scan){.timeline = timeline_of_files(call->draft.table),
                                  .from_us = 1,
                                  .to_us = file_list_count(op_state(call), call->draft.table),
                                  .archive = call->context.archive,
                                  .clock = call->context.clock,
                                  .deadline_ms = op_now_ms(call) + FILES_SCAN_MS,
                                  .data = data};
}

/* NULL if it has been purged during the scan. */
static const struct table *table_of(const struct op_call *call)
{
    return catalog_stored_table(&op_state(call)->catalog, call->draft.table);
}

/* Words the end of a scan that had to reach its goal. */
static int check_scan(const struct op_call *call, int err, const char *error, bool is_complete,
                      struct tg_errmsg *msg)
{
    if (table_of(call) == NULL)
        return tg_fail(msg, CAUSE_UNKNOWN_TABLE, "Unknown table '%s'", call->table);
    if (err == TG_CORRUPT)
        return tg_fail(msg, TG_EXPIRED,
                       "the archive has lost a part of the list of files of table %s; load into "
                       "this table with a label of your own, or into a new table",
                       call->table);
    if (err != 0)
        return tg_fail(msg, err, "%s", error);
    return is_complete ? 0
                       : tg_fail(msg, TG_BUSY,
                                 "could not read the list of files of table %s in time; retry",
                                 call->table);
}

/* ---- The listing ---- */

struct listing {
    struct op_call *call;
    uint64_t count;
    struct result result;
    struct timeline_scan scan;
};

/* Leaves out NextCursor, which is known only with the next row or at the end. */
static bool add_file(void *data, const struct instant *entry)
{
    struct listing *listing = data;
    const struct op_call *call = listing->call;
    const struct op_value *name = op_call_arg(call, "name");
    const struct table *table = table_of(call);
    struct result *out = &listing->result;
    struct loaded_file file = entry->file;
    struct buf text = BUF_INIT;

    if (name->given && strcmp(name->text, file.name) != 0)
        return true;
    if (table == NULL || listing->count == op_call_arg(call, "limit")->number ||
        out->bytes.len > FILES_DATA_MAX)
        return false;
    if (listing->count++ > 0)
        result_null(out);
    file.state = (uint8_t)file_list_state(table, entry);
    loaded_file_print(&file, &text);
    result_uint(out, entry->completed_us);
    result_text(out, file.name);
    result_uint(out, file.size);
    result_text(out, file_state_name((enum file_state)file.state));
    result_uint(out, entry->tables[0].version);
    result_time(out, entry->requested_us);
    result_take(out, &text);
    return true;
}

static void on_listed(void *data, int err, const char *error)
{
    struct listing *listing = data;
    struct op_call *call = listing->call;
    const uint64_t next = listing->scan.to_us;
    struct tg_errmsg msg;

    err = check_scan(call, err, error, listing->count > 0 || next == 0, &msg);
    if (err == 0 && next != 0)
        err = op_check_truncation(call, listing->count, "NAME", &msg);
    if (err != 0) {
        op_fail(call, err, &msg);
    } else {
        if (listing->count > 0)
            result_uint_or_null(&listing->result, next);
        op_respond_result(call, &listing->result);
    }
    buf_close(&listing->result.bytes);
    free(listing);
}

/* A backup gives the id, because the table may have been renamed or dropped since its snapshot. */
static int find_table(const struct op_call *call, const struct table **table, struct tg_errmsg *msg)
{
    const struct op_value *id = op_call_arg(call, "table_id");

    if (!id->given)
        return op_find_table(call, table, msg);
    *table = catalog_stored_table(&op_state(call)->catalog, id->number);
    if (*table == NULL ||
        !state_allows(op_state(call), call->user, PRIV_ALL, (*table)->db, (*table)->id))
        return tg_fail(msg, CAUSE_UNKNOWN_TABLE, "Unknown table '%s'", call->table);
    return 0;
}

int op_files(struct op_call *call, struct tg_errmsg *msg)
{
    const uint64_t cursor = op_call_arg(call, "cursor")->number;
    const struct table *table;
    int err = state_require_level(op_state(call), FEATURE_SAFE_DEFAULTS, "a list of files", msg);

    if (err != 0 || (err = find_table(call, &table, msg)) != 0)
        return err;
    struct listing *listing = tg_must_calloc(1, sizeof *listing);
    call->draft.table = table->id;
    listing->call = call;
    listing->scan = scan_of(call, listing);
    listing->scan.from_us = op_call_arg(call, "after")->number + 1;
    if (cursor < listing->scan.to_us)
        listing->scan.to_us = cursor;
    listing->scan.visit = add_file;
    listing->scan.done = on_listed;
    op_begin_result(call, &listing->result);
    timeline_scan_start(&listing->scan, &op_state(call)->timeline);
    return 0;
}

/* ---- The version of a file ---- */

struct search {
    struct op_call *call;
    const char *name;
    op_step *step;
    version_t version;      /* of the entries that are being visited */
    uint64_t files;         /* that this version has loaded, as far as they are visited */
    bool is_found, is_done; /* this version has the file; all its entries are visited */
    bool is_imported;
    struct loaded_file file;
    version_t other_part; /* an earlier version that has other rows of the same file */
    struct timeline_scan scan;
};

/* Returns whether to go on. Adding a part to a known file takes --force, or an overwrite, which cannot be
 * reverted anyway. */
static bool visit_for_part(struct search *search, const struct instant *entry)
{
    const struct table *table = table_of(search->call);

    if (search->file.is_forced && table != NULL && strcmp(entry->file.name, search->name) == 0 &&
        digest_equal(&entry->file.digest, &search->file.digest) &&
        entry->file.selection != search->file.selection &&
        file_list_state(table, entry) == FILE_LOADED)
        search->other_part = entry->tables[0].version;
    search->is_done = !search->file.is_forced || search->other_part != 0;
    return !search->is_done;
}

static bool visit_for_name(void *data, const struct instant *entry)
{
    struct search *search = data;
    const bool is_other_version = entry->tables[0].version != search->version;

    if (search->is_found && is_other_version)
        return visit_for_part(search, entry);
    if (is_other_version) {
        search->version = entry->tables[0].version;
        search->files = 0;
    }
    if (entry->file.state == FILE_COPY)
        return true;
    search->files++;
    if (strcmp(entry->file.name, search->name) == 0) {
        search->is_found = true;
        search->file = entry->file;
        search->is_imported = entry->file.state != FILE_LOADED && entry->file.state != FILE_EMPTY;
    }
    return true;
}

static int check_found(const struct search *search, struct tg_errmsg *msg)
{
    const char *table = search->call->table;

    if (!search->is_found)
        return tg_fail(msg, TG_NOT_FOUND, "table %s has not loaded a file named \"%.255s\"; %s",
                       table, search->name,
                       strchr(search->name, '/') != NULL
                           ? "give the name without its directory, as tidegate files shows it"
                           : "a file that was skipped as a copy of another, or rejected, has no "
                             "rows to revert; tidegate files shows the loaded ones");
    if (search->is_imported)
        return tg_fail(
            msg, TG_REFUSED,
            "could not revert file \"%.255s\": table %s had its rows before it listed the "
            "file, as after a restore or --assume-loaded; DELETE them, or revert their version "
            "if it has no other rows",
            search->name, table);
    if (search->files > 1)
        return tg_fail(msg, TG_REFUSED,
                       "could not revert file \"%.255s\" alone: version %" PRIu64
                       " of table %s loaded %" PRIu64 " files at once; revert that version, and "
                       "load the others again",
                       search->name, search->version, table, search->files);
    if (search->other_part != 0)
        return tg_fail(msg, TG_REFUSED,
                       "could not revert file \"%.255s\": table %s loaded it in parts, such as "
                       "versions %" PRIu64 " and %" PRIu64 "; revert each part by its version, "
                       "which tidegate files shows",
                       search->name, table, search->other_part, search->version);
    return 0;
}

static void on_searched(void *data, int err, const char *error)
{
    struct search *search = data;
    struct op_call *call = search->call;
    struct tg_errmsg msg;

    call->revert.target = search->version;
    err = check_scan(call, err, error, search->is_done || search->scan.to_us == 0, &msg);
    if (err == 0 && (err = check_found(search, &msg)) == 0)
        err = search->step(call, &msg);
    if (err != 0)
        op_fail(call, err, &msg);
    free(search);
}

void op_files_find_version(struct op_call *call, const char *name, op_step *step)
{
    struct search *search = tg_must_calloc(1, sizeof *search);

    *search = (struct search){.call = call, .name = name, .step = step};
    search->scan = scan_of(call, search);
    search->scan.visit = visit_for_name;
    search->scan.done = on_searched;
    timeline_scan_start(&search->scan, &op_state(call)->timeline);
}
