/* SPDX-License-Identifier: Apache-2.0 */
#include "client/import/file_verdict.h"

#include <inttypes.h>
#include <string.h>

#include "client/import/file_name.h"
#include "common/base/terminal.h"
#include "common/base/utf8.h"

enum { NAME_SHOWN_BYTES = 120 }; /* so that the remedy fits a message */

/* ---- Searches ---- */

/* Whether the entry has brought rows that nobody has taken back. */
static bool has_counted(const struct known_file *entry)
{
    return entry->state == FILE_LOADED || entry->state == FILE_IMPORTED ||
           entry->state == FILE_REMOVED;
}

/* The newest entry with the file's name and contents, preferably from its directory. */
static const struct known_file *find_same(const struct known_files *list,
                                          const struct loaded_file *file)
{
    const struct known_file *entry = NULL, *elsewhere = NULL;

    while ((entry = known_files_find(list, KNOWN_BY_DIGEST, file, entry)) != NULL) {
        /* Such a copy only repeats an older entry, which knows whether the rows are still there. */
        if (strcmp(entry->name, file->name) != 0 ||
            (entry->state == FILE_COPY && entry->stamp == LOADED_FILE_ASSUMED))
            continue;
        if (entry->directory == file->directory)
            return entry;
        if (elsewhere == NULL && entry->version != 0)
            elsewhere = entry;
    }
    return elsewhere;
}

/* The last delivery under the file's name, preferably from its directory. The files of one command are
 * no deliveries of each other, as in monday/rows.csv tuesday/rows.csv. */
static const struct known_file *find_delivery(const struct known_files *list,
                                              const struct loaded_file *file)
{
    const struct known_file *entry = NULL;

    while ((entry = known_files_find(list, KNOWN_BY_PATH, file, entry)) != NULL)
        if (has_counted(entry) && entry->version != 0)
            return entry;
    do
        entry = known_files_find(list, KNOWN_BY_NAME, file, entry);
    while (entry != NULL && !has_counted(entry));
    return entry;
}

/* The newest entry that loaded the file's contents, under any name. */
static const struct known_file *find_twin(const struct known_files *list,
                                          const struct loaded_file *file)
{
    const struct known_file *entry = NULL;

    do
        entry = known_files_find(list, KNOWN_BY_DIGEST, file, entry);
    while (entry != NULL && (entry->state == FILE_COPY || entry->state == FILE_EMPTY));
    return entry;
}

static const struct known_file *find_successor(const struct known_files *list,
                                               const struct known_file *entry)
{
    for (const struct known_file *later = entry + 1; later < list->entries + list->count; later++)
        if (has_counted(later))
            return later;
    return NULL;
}

/* A loaded file of the same directory whose name may come later. Names that differ only in numbers and dates
 * form a series, and one directory may hold several. The first file of a series is compared with the
 * whole folder, if the user has named that. */
static const struct known_file *find_newer(const struct known_files *list,
                                           const struct loaded_file *file,
                                           const struct file_rules *rules)
{
    const unsigned readings = file_order_readings(&rules->order, file->name);
    const struct known_file *entry = NULL, *of_folder = NULL;
    bool has_series = false;

    if (!known_files_has_later_name(list, file->name,
                                    readings)) /* the usual case needs no search */
        return NULL;
    while ((entry = known_files_find(list, KNOWN_BY_DIRECTORY, file, entry)) != NULL) {
        if (!has_counted(entry))
            continue;
        const struct name_relation relation =
            file_name_relate(&rules->order, entry->name, file->name);
        const bool is_newer = relation.order > 0 || relation.doubt != NAME_DOUBT_NONE;

        if (is_newer && relation.is_of_series)
            return entry;
        has_series |= relation.is_of_series;
        of_folder = of_folder == NULL && is_newer ? entry : of_folder;
    }
    return rules->in_folder && !has_series ? of_folder : NULL;
}

static bool shares_version(const struct known_files *list, const struct known_file *entry)
{
    const struct known_file *other = entry;

    while (other > list->entries && other[-1].version == entry->version)
        other--;
    for (; other < list->entries + list->count && other->version == entry->version; other++)
        if (other != entry && other->state != FILE_COPY)
            return true;
    return false;
}

/* Whether an earlier load has also brought rows of this delivery, so that one revert would leave some. */
static bool has_other_part(const struct known_files *list, const struct known_file *delivery)
{
    const struct loaded_file contents = {.digest = delivery->digest};
    const struct known_file *entry = delivery;

    while ((entry = known_files_find(list, KNOWN_BY_DIGEST, &contents, entry)) != NULL)
        if (entry->state == FILE_LOADED && entry->selection != delivery->selection &&
            strcmp(entry->name, delivery->name) == 0)
            return true;
    return false;
}

/* The flags of a file that was only listed are unknown, and so match any. */
static bool has_selection(const struct known_file *entry, const struct loaded_file *file)
{
    return entry->selection == file->selection ||
           (entry->state == FILE_IMPORTED && entry->selection == 0);
}

/* ---- The rules ---- */

static struct file_verdict verdict(enum file_verdict_kind kind, const struct known_file *other)
{
    return (struct file_verdict){kind, other};
}

/* For a file whose contents `entry` has. A folder keeps its old files, so those must not fail each run. */
static struct file_verdict judge_known(const struct known_file *entry, enum file_verdict_kind skip,
                                       const struct file_rules *rules)
{
    if (entry->state == FILE_REVERTED)
        return verdict(VERDICT_SKIP_REVERTED, entry);
    if (entry->state == FILE_REMOVED && !rules->in_folder)
        return verdict(VERDICT_REFUSE_REMOVED, entry);
    return verdict(skip, entry);
}

/* `load` is the verdict by the name and the contents of a file that is new or has changed. */
static struct file_verdict judge_order(const struct known_files *list,
                                       const struct loaded_file *file,
                                       const struct file_rules *rules, struct file_verdict load)
{
    /* To name a file and the partitions that it replaces is to ask for that at any time. */
    const bool is_ordered =
        rules->overwrites ? rules->overwrites_table || rules->in_folder : rules->is_keyed;
    const struct known_file *newer =
        is_ordered && !rules->is_forced ? find_newer(list, file, rules) : NULL;

    if (newer == NULL)
        return load;
    if (file_name_relate(&rules->order, newer->name, file->name).doubt != NAME_DOUBT_NONE)
        return verdict(VERDICT_REFUSE_UNORDERED, newer);
    return verdict(load.kind == VERDICT_LOAD ? VERDICT_REFUSE_OLDER : VERDICT_REFUSE_CHANGED_OLDER,
                   newer);
}

static struct file_verdict judge_replacement(const struct known_files *list,
                                             const struct loaded_file *file,
                                             const struct file_rules *rules,
                                             const struct known_file *delivery)
{
    if (delivery->state != FILE_LOADED || delivery->directory != file->directory ||
        shares_version(list, delivery) || has_other_part(list, delivery))
        return verdict(VERDICT_REFUSE_IRREPLACEABLE, delivery);
    return judge_order(list, file, rules, verdict(VERDICT_REPLACE, delivery));
}

/* For a file that is not in the list under its name. */
static struct file_verdict judge_contents(const struct known_files *list,
                                          const struct loaded_file *file,
                                          const struct file_rules *rules)
{
    const struct known_file *twin = find_twin(list, file);

    if (twin == NULL)
        return judge_order(list, file, rules, verdict(VERDICT_LOAD, NULL));
    const struct known_file *between =
        (rules->is_keyed || rules->overwrites) && twin->state != FILE_REVERTED
            ? find_successor(list, twin)
            : NULL;
    return between != NULL ? verdict(VERDICT_REFUSE_RETURNED, between)
                           : judge_known(twin, VERDICT_SKIP_COPY, rules);
}

/* Whether the file's name has had other contents since `same`, so that the file has returned to earlier
 * ones. A file of another directory counts only if this one has moved, and the order of rows matters. */
static bool is_superseded(const struct known_file *same, const struct known_file *delivery,
                          const struct loaded_file *file, const struct file_rules *rules)
{
    if (delivery == NULL || delivery <= same || digest_equal(&delivery->digest, &file->digest))
        return false;
    if (same->directory == file->directory)
        return delivery->directory == file->directory;
    return rules->is_keyed || rules->overwrites;
}

static struct file_verdict judge(const struct known_files *list, const struct loaded_file *file,
                                 const struct file_rules *rules)
{
    const struct known_file *same = find_same(list, file), *delivery = find_delivery(list, file);

    /* Skipping it would keep the rows that were loaded in between. */
    if (rules->overwrites && !rules->in_folder)
        return judge_order(list, file, rules, verdict(VERDICT_LOAD, NULL));
    if (same != NULL && !is_superseded(same, delivery, file, rules))
        return judge_known(same, VERDICT_SKIP_KNOWN, rules);
    if (delivery == NULL)
        return judge_contents(list, file, rules);
    if (rules->overwrites)
        return judge_order(list, file, rules, verdict(VERDICT_LOAD, NULL));
    if (rules->on_change == FILE_CHANGE_REPLACE)
        return judge_replacement(list, file, rules, delivery);
    if (same !=
        NULL) /* a script that writes each batch to one path looks the same when it is rerun */
        return verdict(VERDICT_REFUSE_RETURNED, delivery);
    if (rules->on_change != FILE_CHANGE_ADD)
        return judge_order(list, file, rules, verdict(VERDICT_REFUSE_CHANGED, delivery));
    return judge_contents(list, file, rules);
}

/* For a file that `skip` would skip. A job may load one file in parts, each with another condition, so the
 * file is known only under the flags that it was loaded or listed with. A folder's copy leaves that to its
 * original. */
static struct file_verdict judge_selection(const struct known_files *list,
                                           const struct loaded_file *file,
                                           const struct file_rules *rules, struct file_verdict skip)
{
    const bool is_copy = skip.kind == VERDICT_SKIP_COPY || skip.other->state == FILE_COPY;
    const struct known_file *entry = NULL, *loaded = NULL;

    if (has_selection(skip.other, file) || (is_copy && rules->in_folder))
        return skip;
    while ((entry = known_files_find(list, KNOWN_BY_DIGEST, file, entry)) != NULL) {
        if (entry->state != FILE_REVERTED && has_selection(entry, file))
            return entry->state == FILE_COPY
                       ? skip
                       : judge_known(entry, is_copy ? skip.kind : VERDICT_SKIP_KNOWN, rules);
        if (loaded == NULL && has_counted(entry))
            loaded = entry;
    }
    if (loaded == NULL)
        return skip.other->state == FILE_EMPTY
                   ? judge_order(list, file, rules, verdict(VERDICT_LOAD, NULL))
                   : skip;
    /* Only the command's own flag counts. One that the table remembers is about new contents. */
    if (file->on_change == FILE_CHANGE_REPLACE && !rules->overwrites &&
        loaded == find_delivery(list, file))
        return judge_replacement(list, file, rules, loaded);
    return verdict(VERDICT_REFUSE_SELECTED, loaded);
}

struct file_verdict file_verdict_of(const struct known_files *list, const struct loaded_file *file,
                                    const struct file_rules *rules)
{
    struct file_verdict found = judge(list, file, rules);
    const bool is_known = !file_verdict_loads(found.kind) && !file_verdict_refuses(found.kind);

    if (is_known)
        found = judge_selection(list, file, rules, found);
    if (!rules->is_forced || file_verdict_loads(found.kind))
        return found;
    /* The retry of a forced load loads nothing twice, and a folder is not loaded all over again. */
    const bool is_retry = found.kind == VERDICT_SKIP_KNOWN && found.other->state == FILE_LOADED &&
                          found.other->is_forced && list->committed > 0 &&
                          found.other->version == list->entries[list->committed - 1].version;
    if (is_retry || (rules->in_folder && is_known))
        return found;
    return verdict(VERDICT_LOAD, NULL);
}

/* ---- Words ---- */

void file_verdict_explain(const struct file_verdict *verdict, const char *name,
                          const struct file_rules *rules, struct buf *out)
{
    /* The other file is named between the two. */
    static const char *const texts[][2] = {
        [VERDICT_SKIP_KNOWN] = {"it was loaded as", "; to load it again, add --force"},
        [VERDICT_SKIP_COPY] = {"it has the same contents as",
                               "; to load it too, name it with --force"},
        [VERDICT_SKIP_REVERTED] = {"it was loaded as",
                                   ", which was reverted or undone; to load it again, name it with "
                                   "--force"},
        [VERDICT_REFUSE_CHANGED] = {"the table has loaded other contents as",
                                    "; add --changed replace if this file corrects that delivery, "
                                    "or --changed add if it is a new one; the table remembers the "
                                    "choice"},
        [VERDICT_REFUSE_IRREPLACEABLE] =
            {"it cannot replace",
             ", which came from another directory, with other files, in parts, with a backup or by "
             "--assume-loaded, or has lost rows since; remove those rows, and load this file with "
             "--force"},
        [VERDICT_REFUSE_RETURNED] = {"its contents were loaded before, and then",
                                     "; if the table needs these contents again, add --force; if "
                                     "this is only a copy, leave it out"},
        [VERDICT_REFUSE_OLDER] = {"by its name it is older than",
                                  ", so it came late or an earlier run rejected it; remove it, or "
                                  "add --force, which lets its rows replace later ones"},
        [VERDICT_REFUSE_CHANGED_OLDER] =
            {"it has changed since it was loaded, and by its name it is older than",
             "; to correct that delivery, name it with --changed replace --force, which lets its "
             "rows replace later ones"},
        [VERDICT_REFUSE_UNORDERED] = {"its name does not tell whether it is older than", ""},
        [VERDICT_REFUSE_SELECTED] =
            {"it was loaded as",
             ", but with another --where, --partitions or --columns; to replace "
             "that load, add --changed replace; to keep it, name the file with these flags and "
             "--assume-loaded; to add "
             "other rows of the file, name it with --force"},
        [VERDICT_REFUSE_REMOVED] = {"it was loaded as",
                                    ", but a truncation, an overwrite or a DELETE may have removed "
                                    "its rows; add --force only if the table lacks them"}};
    const struct known_file *other = verdict->other;

    buf_printf(out, "%s \"", texts[verdict->kind][0]);
    terminal_escape(
        slice_of(other->name, utf8_prefix_len(other->name, strlen(other->name), NAME_SHOWN_BYTES)),
        TERMINAL_ONE_LINE, out);
    buf_append_u8(out, '"');
    if (other->version != 0 && other->state != FILE_IMPORTED)
        buf_printf(out, " (version %" PRIu64 ")", other->version);
    buf_append_str(out, texts[verdict->kind][1]);
    if (verdict->kind == VERDICT_REFUSE_UNORDERED)
        buf_append_str(
            out, name_doubt_explain(file_name_relate(&rules->order, other->name, name).doubt));
    if (!rules->overwrites &&
        (verdict->kind == VERDICT_REFUSE_OLDER || verdict->kind == VERDICT_REFUSE_CHANGED_OLDER))
        buf_append_str(out,
                       " of the same key; a table with a sequence column takes files in any order");
}
