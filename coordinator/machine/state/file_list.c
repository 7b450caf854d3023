/* SPDX-License-Identifier: Apache-2.0 */
#include "coordinator/machine/state/file_list.h"

#include <string.h>

#include "common/base/check.h"
#include "coordinator/machine/state/undo_history.h"

/* An entry names this many of the partitions that its load wrote, to notice when they are emptied. */
enum { ENTRY_PARTITIONS_MAX = 4 };

uint64_t file_list_count(const struct state *state, table_id table)
{
    const struct timeline_log *log = timeline_log(&state->timeline, timeline_of_files(table));

    return log != NULL ? log->open.last_us : 0;
}

static bool is_undone(const struct table *table, version_t version)
{
    const enum undo_status status = undo_history_status(table, version, version, table->committed);

    return status == UNDO_REVERTED || status == UNDO_RESTORED;
}

/* Whether one of the ascending `truncations` follows `version`, and is still in effect. */
static bool is_truncated(const struct table *table, const version_t *truncations, uint32_t count,
                         version_t version)
{
    for (; count > 0 && truncations[count - 1] > version; count--)
        if (!is_undone(table, truncations[count - 1]))
            return true;
    return false;
}

static bool may_be_removed(const struct table *table, const struct instant *entry)
{
    const version_t version = entry->tables[0].version;

    for (uint32_t i = 0; i < entry->partition_count; i++) {
        const struct partition *partition =
            partition_by_name(&table->partitions, entry->partitions[i].name);

        if (partition == NULL ||
            (partition->created > version && partition_origin(partition) == partition->id) ||
            is_truncated(table, partition->truncations, partition->truncation_count, version))
            return true;
    }
    return is_truncated(table, table->truncations, table->truncation_count, version) ||
           table_version_is_lost(table, version);
}

enum file_state file_list_state(const struct table *table, const struct instant *entry)
{
    const enum file_state stored = (enum file_state)entry->file.state;

    if (stored != FILE_LOADED && stored != FILE_IMPORTED)
        return stored;
    if (is_undone(table, entry->tables[0].version))
        return FILE_REVERTED;
    return may_be_removed(table, entry) ? FILE_REMOVED : stored;
}

/* Whether any version up to `last` may have had rows. Rows that were removed count, because they may return. */
static bool may_have_had_rows(const struct table *table, version_t last)
{
    for (uint32_t i = 0; i < table->partitions.count; i++)
        if (table->partitions.list[i].written != 0)
            return true;
    return last > table->visible;
}

bool file_list_may_have_files(const struct table *table)
{
    return table->listed_rows != LISTED_NONE || table->earlier_files != EARLIER_FILES_NONE ||
           table->is_from_backup;
}

static bool is_unsettled(const struct table *table)
{
    return table->earlier_files == EARLIER_FILES_NONE
               ? table->is_from_backup
               : table->earlier_files != EARLIER_FILES_SETTLED;
}

static bool lists_all_rows(const struct table *table)
{
    return table->listed_rows == LISTED_ALL || table->listed_rows == LISTED_NAMED;
}

bool file_list_may_have_copied_rows(const struct table *table)
{
    return is_unsettled(table) && table->listed_rows != LISTED_ALL &&
           may_have_had_rows(table, table->committed);
}

bool file_list_has_unlisted_rows(const struct table *table)
{
    return file_list_may_have_copied_rows(table) && !lists_all_rows(table) &&
           table->earlier_files != EARLIER_FILES_NAMED;
}

int file_list_check(const struct state *state, const struct table *table,
                    const struct commit_options *options, struct tg_errmsg *msg)
{
    if (options->files == NULL)
        return 0;
    const uint32_t count = loaded_file_count(options->files);
    if (count == 0)
        return tg_fail(msg, TG_INVALID, "header 'files' is not a list of files");
    if (file_list_count(state, table->id) + count > LOADED_FILES_MAX)
        return tg_fail(msg, TG_LIMIT,
                       "table %s would have more than %d files in its list; load further files "
                       "with a label of your own, or into a new table",
                       table->name, LOADED_FILES_MAX);
    return 0;
}

static void name_partitions(const struct catalog *catalog, const struct txn_load *load,
                            struct instant *entry)
{
    partition_id last = 0;

    for (uint32_t i = 0; i < load->tablet_count; i++) {
        const struct tablet *tablet = catalog_tablet(catalog, load->tablets[i].tablet);

        if (tablet->table->partitions.kind != PARTITION_NONE && tablet->partition != last &&
            entry->partition_count < ENTRY_PARTITIONS_MAX)
            memcpy(entry->partitions[entry->partition_count++].name, tablet_partition(tablet)->name,
                   NAME_BYTES);
        last = tablet->partition;
    }
}

/* Notes what a new entry says about the origin of the table's rows. */
static void weigh_entry(struct table *table, const struct loaded_file *file, bool has_rows)
{
    const bool is_named = file->stamp == 0;
    /* The user loads the files anew, instead of copying the rows of the earlier table back. */
    const bool refills = (table->earlier_files == EARLIER_FILES_DROPPED || !is_named) &&
                         table->listed_rows == LISTED_ALL && has_rows;

    if (has_rows && is_named && table->listed_rows == LISTED_ALL)
        table->listed_rows = LISTED_NAMED;
    if (is_unsettled(table) && (refills || file->state == FILE_IMPORTED ||
                                file->state == FILE_REMOVED || file->stamp == LOADED_FILE_ASSUMED))
        table->earlier_files = is_named ? EARLIER_FILES_NAMED : EARLIER_FILES_SETTLED;
}

static void add_load(struct state *state, const struct txn *txn, const struct txn_load *load)
{
    struct table *table = catalog_table_by_id(&state->catalog, load->table);
    struct instant entry = {.action = INSTANT_DELTACOMMIT,
                            .state = INSTANT_COMPLETED,
                            .requested_us = txn->commit_us,
                            .txn = txn->id,
                            .table_count = 1};
    struct buf bytes = BUF_INIT;

    entry.tables[0].table = load->table;
    entry.tables[0].version = txn_table_version(txn, load->table);
    name_partitions(&state->catalog, load, &entry);
    if (table->listed_rows == LISTED_NONE)
        table->listed_rows =
            may_have_had_rows(table, table->committed - 1) ? LISTED_SOME : LISTED_ALL;
    table->files_mark =
        loaded_file_mark(load->commit_options.condition.files_mark, load->commit_options.files);
    for (const char *at = load->commit_options.files;
         *at != '\0' && loaded_file_parse(&at, &entry.file);) {
        if (entry.file.state == FILE_LOADED && load->rows == 0 && !load->commit_options.overwrite)
            entry.file.state = FILE_EMPTY;
        weigh_entry(table, &entry.file, load->rows > 0);
        entry.completed_us = file_list_count(state, load->table) + 1;
        buf_clear(&bytes);
        record_encode(instant_record, &entry, &bytes);
        TG_CHECK_MEMORY(bytes.err == 0);
        timeline_append(&state->timeline, timeline_of_files(load->table), entry.completed_us,
                        buf_slice(&bytes));
    }
    buf_close(&bytes);
}

/* A revert or a rebucketing only writes rows that the table has had. */
static bool brings_unlisted_rows(const struct txn_load *load)
{
    const struct commit_options *options = &load->commit_options;

    return load->rows > 0 && options->files == NULL && options->revert.version == 0 &&
           options->staged == 0;
}

void file_list_add(struct state *state, const struct txn *txn)
{
    for (uint32_t i = 0; i < txn->load_count; i++)
        if (txn->loads[i].commit_options.files != NULL && txn->loads[i].original_load_no == 0)
            add_load(state, txn, &txn->loads[i]);
    for (uint32_t i = 0; i < txn->load_count; i++) {
        struct table *table = catalog_table_by_id(&state->catalog, txn->loads[i].table);

        if (lists_all_rows(table) && brings_unlisted_rows(&txn->loads[i]))
            table->listed_rows = LISTED_SOME;
    }
}
