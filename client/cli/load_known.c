/* SPDX-License-Identifier: Apache-2.0 */
/* The verdicts hold only for the list that they were made from, so each commit has the condition if_files.
 * If another command has added files meanwhile, this one judges its files again. */
#include "client/cli/load_known.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/import/derived_label.h"
#include "client/import/file_requests.h"
#include "client/import/file_verdict.h"
#include "common/base/check.h"
#include "common/base/terminal.h"

enum { SOUGHT_VERSIONS_MAX = 1000 }; /* of a search of the timeline that is worth its time */

static struct file_rules rules_of(const struct file_load *job)
{
    const struct load_files_options *options = job->options;
    const struct destination *d = &job->destination;

    return (struct file_rules){
        .is_keyed = d->table_id == 0 ? options->key != NULL : d->has_key && !d->has_sequence,
        .in_folder = options->in_folder,
        .overwrites = options->overwrites,
        .overwrites_table = options->overwrites && !options->names_partitions,
        .is_forced = options->force,
        .order = job->known.order,
        .on_change = options->on_change != FILE_CHANGE_UNSET ? options->on_change
                                                             : job->known.list.on_change};
}

/* The same bytes are another delivery if they are keys to delete, so that such a load is not skipped. */
static struct digest listed_digest(const struct file_load *job, const struct input_file *file)
{
    struct digest digest = file->contents;

    digest.bytes[0] ^= job->options->deletes;
    return digest;
}

static struct loaded_file entry_of(const struct file_load *job, const struct input_file *file,
                                   enum file_state state)
{
    struct loaded_file entry = {.digest = listed_digest(job, file),
                                .size = file->size,
                                .directory = input_file_directory(file->path),
                                .stamp = job->known.stamp,
                                .selection = job->options->selection,
                                .is_forced = job->options->force && !job->options->in_folder,
                                .state = (uint8_t)state,
                                .on_change = (uint8_t)job->options->on_change};

    snprintf(entry.name, sizeof entry.name, "%s", input_file_name(file));
    return entry;
}

/* ---- The list ---- */

int load_known_commit_notes(struct file_load *job)
{
    struct load_known *known = &job->known;
    struct destination *d = &job->destination;

    if (known->notes.len == 0)
        return 0;
    const uint32_t count = known->list.committed;
    const int err = file_requests_note(d, buf_cstr(&known->notes), count);
    const struct tg_errmsg reason = d->msg;

    buf_clear(&known->notes);
    const int update_err = file_requests_update(d, &known->list);
    /* If another command came first, the next run notes the files again. */
    if (update_err != 0 || err == 0 ||
        (known->list.committed > count && !job->options->assumes_loaded))
        return update_err;
    return tg_fail(&d->msg, err, "could not add to the list of files of table %s: %s", d->table,
                   reason.text);
}

int load_known_update(struct file_load *job)
{
    struct load_known *known = &job->known;
    struct destination *d = &job->destination;
    const bool is_same_table = d->table_id != 0 && known->table_id == d->table_id;
    int err = 0;

    if (is_same_table && known->notes.len > 0)
        return load_known_commit_notes(job);
    if (is_same_table && known->is_fresh)
        return 0;
    /* The new table would get the later files of the folder before the earlier ones, or without them. */
    if (!is_same_table && job->options->in_folder && known->table_id != 0 &&
        known->list.committed > 0)
        return tg_fail(&d->msg, TG_CONFLICT,
                       "table %s.%s was replaced or dropped while the folder was loaded; run the "
                       "same command again, which begins with the first file that the table lacks",
                       d->db, d->table);
    known->table_id = d->table_id;
    if (!is_same_table) {
        known_files_close(&known->list);
        buf_clear(&known->notes);
        known->is_kept = known->has_sought_labels = false;
        known->gaps = (struct version_span){0};
        if (d->table_id == 0 || (err = destination_history(d)) != 0)
            return err;
    }
    err = job->options->label != NULL ? file_requests_check_room(d, job->count, &known->is_full)
                                      : file_requests_update(d, &known->list);
    known->is_kept = err == 0;
    if (!is_same_table) {
        known->gaps = known_files_gaps(&known->list, d->committed);
        known->checks_labels |= known->gaps.last != 0;
    }
    return err == TG_UNSUPPORTED ? 0 : err;
}

/* If the search fails, each file is still looked up by its label. */
void load_known_seek_labels(struct file_load *job)
{
    struct load_known *known = &job->known;
    struct destination asked = job->destination;
    bool is_found = false;

    if (known->has_sought_labels || known->gaps.last == 0 ||
        known->gaps.last - known->gaps.first > SOUGHT_VERSIONS_MAX)
        return;
    known->has_sought_labels = true;
    known->checks_labels =
        derived_label_find_unlisted(&asked, &known->list, known->gaps, &is_found) != 0 || is_found;
}

bool load_known_has_stamp(const struct file_load *job, const char *name, uint64_t stamp)
{
    struct loaded_file file = {0};

    snprintf(file.name, sizeof file.name, "%s", name);
    const struct known_file *entry = known_files_find(&job->known.list, KNOWN_BY_NAME, &file, NULL);

    return entry != NULL && entry->stamp == stamp && entry->state != FILE_REVERTED &&
           entry->selection == job->options->selection;
}

/* ---- Choosing the files ---- */

/* Adds a pending entry for a file that is not loaded, to be committed before the next load. */
static int note(struct file_load *job, const struct input_file *file, enum file_state state)
{
    const struct loaded_file entry = entry_of(job, file, state);

    known_files_add(&job->known.list, &entry, 0);
    if (!job->known.is_kept || job->options->dry_run)
        return 0;
    file_requests_append(&entry, &job->known.notes);
    return job->known.notes.len > FILE_ENTRIES_FULL_BYTES ? load_known_commit_notes(job) : 0;
}

static bool has_unlisted_rows(const struct file_load *job)
{
    const struct destination *d = &job->destination;

    return d->table_id != 0 &&
           (job->options->in_folder ? d->may_repeat_folder : d->has_unlisted_rows);
}

/* Gives an entry to a file that only its label knows. For unlisted rows, it would stand for the user's word. */
static int import_file(struct file_load *job, const struct input_file *file)
{
    const struct load_files_options *options = job->options;
    struct destination *d = &job->destination;
    const struct loaded_file listed = {.digest = listed_digest(job, file)};
    enum file_state state;

    if (!job->known.checks_labels || d->table_id == 0 || options->overwrites ||
        has_unlisted_rows(job) ||
        known_files_find(&job->known.list, KNOWN_BY_DIGEST, &listed, NULL) != NULL)
        return 0;
    const int err =
        derived_label_find(d, file, (uint32_t)(options->identity ^ d->created_us), &state);
    if (err == TG_NOT_FOUND || (options->force && err == TG_CONFLICT))
        return 0;
    if (err != TG_CONFLICT)
        return err != 0 ? err : note(job, file, state);
    job->known.is_refused = true;
    return tg_fail(
        &d->msg, TG_REFUSED,
        "nothing was loaded: \"%s\" was loaded before, and then other contents under its "
        "name; if table %s needs these contents again, add --force",
        file->path, d->table);
}

/* The table is at fault and not the file, so this ends the load of a folder, which --force would double. */
static int check_rows_are_listed(struct file_load *job)
{
    const struct load_files_options *options = job->options;

    if (options->label != NULL || options->overwrites || (options->force && !options->in_folder) ||
        !has_unlisted_rows(job))
        return 0;
    return tg_fail(
        &job->destination.msg, TG_REFUSED,
        "nothing was loaded: table %s was restored from a backup or has the name of an earlier "
        "table, and may have rows of files that it does not list; name all files whose rows it "
        "has with --assume-loaded, once, and their copies and reverted ones. If there are none, "
        "first load one by its name with --force, and then name that",
        job->destination.table);
}

/* Lists the files without loading them. */
static int assume_loaded(struct file_load *job)
{
    const struct file_rules rules = {0};
    struct destination *d = &job->destination;
    bool is_settled = !d->may_repeat_folder;
    int err = 0;

    if (!job->known.is_kept)
        return tg_fail(&d->msg, TG_REFUSED,
                       "--assume-loaded needs an existing table and feature level 6");
    for (size_t i = 0; i < job->count; i++)
        if (input_file_name(&job->uploads[i].file)[0] == '\0')
            return tg_fail(&d->msg, TG_INVALID, "--assume-loaded needs files, and not a pipe");
    job->known.stamp = LOADED_FILE_ASSUMED;
    for (size_t i = 0; err == 0 && i < job->count; i++) {
        const struct input_file *file = &job->uploads[i].file;
        const struct loaded_file entry = entry_of(job, file, FILE_IMPORTED);
        const enum file_verdict_kind kind = file_verdict_of(&job->known.list, &entry, &rules).kind;

        if (kind == VERDICT_SKIP_KNOWN)
            continue;
        /* As a copy, a file that was loaded with other flags can still be reverted. */
        err = note(job, file, kind == VERDICT_REFUSE_SELECTED ? FILE_COPY : FILE_IMPORTED);
        is_settled = true;
    }
    /* The table needs one entry as the user's word. As a copy, the file can still be reverted. */
    if (err == 0 && !is_settled)
        err = note(job, &job->uploads[job->count - 1].file, FILE_COPY);
    if (err != 0 || (err = load_known_commit_notes(job)) != 0)
        return err;
    printf("Listed %zu file%s as loaded into %s.%s.\n", job->count, job->count == 1 ? "" : "s",
           d->db, d->table);
    for (; job->count > 0; job->count--)
        upload_close(&job->uploads[job->count - 1]);
    return 0;
}

/* Tells the user of a verdict other than a load. Returns TG_REFUSED for a refusal. */
static int report(struct file_load *job, const struct input_file *file,
                  const struct file_verdict *verdict)
{
    const struct file_rules rules = rules_of(job);
    struct buf shown = BUF_INIT, reason = BUF_INIT;
    int err = 0;

    terminal_escape(slice_str(file->path), TERMINAL_ONE_LINE, &shown);
    file_verdict_explain(verdict, input_file_name(file), &rules, &reason);
    TG_CHECK_MEMORY(buf_cstr(&shown) != NULL && buf_cstr(&reason) != NULL);
    job->known.is_refused = file_verdict_refuses(verdict->kind);
    if (job->known.is_refused)
        err = tg_fail(&job->destination.msg, TG_REFUSED, "nothing was loaded from \"%.150s\": %s",
                      buf_cstr(&shown), buf_cstr(&reason));
    else if (verdict->kind != VERDICT_SKIP_KNOWN)
        fprintf(stderr, "notice: skipped \"%s\": %s\n", buf_cstr(&shown), buf_cstr(&reason));
    else if (!job->options->in_folder)
        printf("Already loaded: \"%s\". To load it again, %s.\n", buf_cstr(&shown),
               job->options->force ? "give a --label" : "add --force");
    fflush(stdout);
    buf_close(&shown);
    buf_close(&reason);
    return err;
}

/* Where the order matters, the next run could not tell such a copy from contents that have returned. A
 * compressed one would be decompressed by each run. Its entry goes with the upload before it, if there is one, which may have the original. */
static int note_copy(struct file_load *job, const struct input_file *file, struct upload *before)
{
    const struct loaded_file entry = entry_of(job, file, FILE_COPY);

    if (before == NULL)
        return note(job, file, FILE_COPY);
    if (before->entries.len <= FILE_ENTRIES_FULL_BYTES)
        file_requests_append(&entry, &before->entries);
    return 0;
}

/* Sets *is_wanted. `before` is the last wanted upload so far, or NULL. */
static int judge(struct file_load *job, struct upload *upload, struct upload *before,
                 bool *is_wanted)
{
    const struct loaded_file entry = entry_of(job, &upload->file, FILE_LOADED);
    const struct file_rules rules = rules_of(job);
    struct file_verdict verdict = {VERDICT_LOAD, NULL};

    if (job->options->label == NULL)
        verdict = file_verdict_of(&job->known.list, &entry, &rules);
    *is_wanted = file_verdict_loads(verdict.kind);
    if (!*is_wanted) {
        const int err = report(job, &upload->file, &verdict);
        const bool is_compressed = !digest_equal(&upload->file.contents, &upload->file.digest);

        if (verdict.kind == VERDICT_SKIP_COPY && (is_compressed || load_known_is_ordered(job)))
            return note_copy(job, &upload->file, before);
        return err;
    }
    upload->replaces = verdict.kind == VERDICT_REPLACE ? verdict.other->version : 0;
    job->known.repeats |= rules.is_forced ||
                          known_files_find(&job->known.list, KNOWN_BY_DIGEST, &entry, NULL) != NULL;
    if (!job->known.is_full)
        file_requests_append(&entry, &upload->entries);
    known_files_add(&job->known.list, &entry, 0);
    return check_rows_are_listed(job);
}

/* For a load that replaces `count` earlier deliveries. One commit can revert only one. */
static int check_replacement(struct file_load *job, size_t count)
{
    const struct load_files_options *options = job->options;
    struct destination *d = &job->destination;

    if (count > 1)
        return tg_fail(&d->msg, TG_REFUSED,
                       "nothing was loaded: %zu of the files replace earlier deliveries, and one "
                       "transaction can replace only one; name their folder, or one at a time",
                       count);
    if (options->two_phase || options->if_unchanged)
        return tg_fail(&d->msg, TG_REFUSED,
                       "nothing was loaded: --two-phase and --if-unchanged cannot replace an "
                       "earlier delivery; undo that first with tidegate revert --file");
    /* The rows that revert a load of such a table are written only at the commit. */
    if (options->checks.count > 0 && d->has_key)
        return tg_fail(&d->msg, TG_REFUSED,
                       "nothing was loaded: table %s has a key, so --check would still see the "
                       "delivery that the file replaces; undo that first with tidegate revert "
                       "--file, or load the file without --check",
                       d->table);
    return 0;
}

/* Sets the version that the commit is to revert. */
static int choose_replaced(struct file_load *job)
{
    struct destination *d = &job->destination;
    size_t count = 0;

    for (size_t i = 0; i < job->count; i++) {
        count += job->uploads[i].replaces != 0;
        d->replaces = MAX(d->replaces, job->uploads[i].replaces);
    }
    const int err = count > 0 ? check_replacement(job, count) : 0;

    job->known.is_refused = err != 0;
    return err;
}

static bool is_named(const struct upload *upload)
{
    return input_file_name(&upload->file)[0] != '\0';
}

bool load_known_is_ordered(const struct file_load *job)
{
    const struct file_rules rules = rules_of(job);

    return rules.is_keyed || rules.overwrites;
}

void load_known_settle_order(struct file_load *job, const struct declarations *remembered)
{
    struct load_known *known = &job->known;
    const char *given = job->options->survey.declared.date_format;

    for (uint32_t i = 0; i < known->list.committed; i++)
        if (known->list.entries[i].state != FILE_REVERTED)
            file_order_note(&known->order, known->list.entries[i].name);
    file_order_settle(&known->order, given[0] != '\0' ? given : remembered->date_format);
}

static void order_named_files(struct file_load *job)
{
    file_order_close(&job->known.order);
    for (size_t i = 0; i < job->count; i++)
        file_order_note(&job->known.order, input_file_name(&job->uploads[i].file));
    load_known_settle_order(job, &job->columns.remembered);
}

int load_known_select(struct file_load *job)
{
    size_t kept = 0;
    int err = 0;

    job->known.repeats = job->known.is_refused = false;
    job->destination.replaces = 0;
    if (job->options->assumes_loaded)
        return assume_loaded(job);
    if (!job->options->in_folder && load_known_is_ordered(job))
        order_named_files(job);
    if (job->count >= LOAD_MANY_FILES && job->known.is_kept && job->options->label == NULL)
        load_known_seek_labels(job);
    for (size_t i = 0; err == 0 && job->options->label == NULL && i < job->count; i++)
        if (is_named(&job->uploads[i]))
            err = import_file(job, &job->uploads[i].file);
    for (size_t i = 0; i < job->count; i++) {
        struct upload *upload = &job->uploads[i];
        bool is_wanted = true;

        buf_clear(&upload->entries);
        upload->replaces = 0;
        if (err == 0 && is_named(upload))
            err = judge(job, upload, kept > 0 ? &job->uploads[kept - 1] : NULL, &is_wanted);
        if (is_wanted)
            job->uploads[kept++] = *upload;
        else
            upload_close(upload);
    }
    job->count = kept;
    for (size_t i = 0; !job->options->in_folder && i < kept; i++)
        if (is_named(&job->uploads[i]))
            small_parquet_expect(&job->parquet, job->uploads[i].file.path);
    return err != 0 ? err : choose_replaced(job);
}

/* ---- The commit ---- */

void load_known_note_loaded(struct file_load *job)
{
    const struct json_value *response = upload_response(job->uploads);
    const struct loaded_file entry = entry_of(job, &job->uploads->file, FILE_LOADED);
    const uint64_t version = client_json_uint(response, "Version");

    known_files_truncate(&job->known.list, 0);
    if (version != 0 && client_json_uint(response, "NumberLoadedRows") > 0)
        known_files_add(&job->known.list, &entry, version);
}

void load_known_note_replaced(struct file_load *job)
{
    for (size_t i = 0; i < job->count; i++) {
        const struct upload *upload = &job->uploads[i];

        if (upload->replaces == 0)
            continue;
        job->known.table_id = 0; /* an entry has changed its state, so the list is read anew */
        printf("Reverted version %" PRIu64 ", the earlier delivery of \"", upload->replaces);
        terminal_print_inline(slice_str(upload->file.path), stdout);
        puts("\".");
    }
}

static bool has_same_verdicts(struct file_load *job)
{
    const struct file_rules rules = rules_of(job);

    for (size_t i = 0; i < job->count; i++) {
        const struct upload *upload = &job->uploads[i];

        if (!is_named(upload))
            continue;
        const struct loaded_file entry = entry_of(job, &upload->file, FILE_LOADED);
        const struct file_verdict verdict = file_verdict_of(&job->known.list, &entry, &rules);
        if (!file_verdict_loads(verdict.kind) ||
            upload->replaces != (verdict.other != NULL ? verdict.other->version : 0))
            return false;
        known_files_add(&job->known.list, &entry, 0);
    }
    return true;
}

bool load_known_may_repeat(struct file_load *job)
{
    struct destination asked = job->destination;
    const uint32_t count = job->known.list.committed;

    if (job->destination.files_end == 0 || file_requests_update(&asked, &job->known.list) != 0 ||
        job->known.list.committed == count)
        return false;
    job->destination.files_end = job->known.list.committed + 1u;
    job->is_overtaken = !has_same_verdicts(job);
    return !job->is_overtaken;
}
