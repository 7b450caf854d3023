/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the partitions that are added to a table or removed from it, if possible without a copy.
 *
 * PostgreSQL sends nothing for the rows of a partition that is attached, detached or dropped.
 *
 * A removed partition is one that table->facts.earlier has and table->destination.definition lacks. Its rows are deleted by
 * its bounds, but a default or a new partition may have got later rows within those. So the steps are:
 *
 *   1. Wait until the position has passed the removal. No change of that partition follows.
 *   2. Ask the source whether it has any row within the bounds. If so, copy the table. The query must
 *      see every applied transaction, so it first waits for the table's writers.
 *   3. Delete the rows within the bounds.
 *   4. Wait until the position has passed step 2. Each deleted row was gone from the source by then.
 *
 * The table is not current until the end, and `earlier` is saved, so a crash repeats the steps. The
 * DELETE commits by itself; its label tells its version from another writer's. */
#include "client/mirror/stream/partitions.h"

#include <inttypes.h>

#include "client/mirror/attempt/position.h"
#include "client/mirror/attempt/stop.h"
#include "client/mirror/attempt/writers.h"
#include "client/mirror/format/bounds.h"
#include "client/mirror/source/encoding.h"
#include "client/mirror/stream/files.inc" /* the .sql files; see cmake/Embed.cmake */
#include "common/base/ascii.h"
#include "common/base/log.h"

/* ---- New partitions ---- */

/* The stream has all rows of a new partition if either is true. Both need its first file. */
struct new_partition {
    bool is_empty, has_always_belonged;
};

/* Describes a partition that `known`, a definition of the table, lacks. */
static int describe_new(struct mirror *m, const struct mirror_table *table,
                        const struct definition *known, uint32_t oid, struct new_partition *found)
{
    const int err = source_query(&m->catalog, SQL_NEW_PARTITION, oid);
    const uint32_t parent = (uint32_t)strtoul(source_text(&m->catalog, 2), NULL, 10);
    const bool has_known_parent = parent == table->oid || definition_has_partition(known, parent);

    found->is_empty = source_bool(&m->catalog, 0);
    found->has_always_belonged = source_bool(&m->catalog, 1) && has_known_parent;
    return err;
}

/* The definition as of the position, or of an earlier one. */
static const struct definition *oldest_definition(const struct mirror_table *table)
{
    return table->facts.earlier != NULL ? table->facts.earlier : table->destination.definition;
}

int partitions_check_definition(struct mirror *m, const struct mirror_table *table,
                                const struct definition *to, const char **reason)
{
    const struct definition *oldest = oldest_definition(table);
    struct source_partition partition;
    int err = 0;

    if (!bounds_can_delete(oldest, to))
        *reason = "a partition was removed, and its rows cannot be found by its bounds";
    for (const char *at = table->destination.definition->partitions;
         source_partition_next(&at, &partition);)
        if (!definition_has_partition(to, partition.oid) &&
            !definition_has_partition(oldest, partition.oid))
            *reason = "a partition was added and removed again";
    for (const char *at = to->partitions;
         err == 0 && *reason == NULL && source_partition_next(&at, &partition);) {
        struct new_partition found = {0};

        if (partition.file == 0 ||
            definition_has_partition(table->destination.definition, partition.oid))
            continue;
        err = describe_new(m, table, table->destination.definition, partition.oid, &found);
        if (!found.is_empty && !found.has_always_belonged)
            *reason = "a new partition has rows";
    }
    return err;
}

/* Sets *reason if a new partition may have lost rows that the stream has for it. One that was empty when
 * the mirror saw it may have been detached, emptied and attached again. */
static int check_written_new(struct mirror *m, const struct mirror_table *table,
                             const struct written_partition *written, const char **reason)
{
    struct new_partition found = {0};

    if (written->lsn >= table->facts.altered_lsn)
        return 0;
    const int err = describe_new(m, table, oldest_definition(table), written->oid, &found);
    if (!found.has_always_belonged)
        *reason = "an attached partition had rows";
    return err;
}

/* The catalog does not show a partition that was added and removed between two looks at it. Nor does it
 * show a TRUNCATE by the transaction that created the partition, which keeps the file. */
int partitions_check_changes(struct mirror *m, struct mirror_table *table)
{
    const struct buf *list = &table->changes.partitions;
    const char *reason = NULL;
    int err = 0;

    for (size_t at = 0; err == 0 && reason == NULL && at < list->len;
         at += sizeof(struct written_partition)) {
        struct written_partition written;
        struct source_partition partition;

        memcpy(&written, list->data + at, sizeof written);
        const bool is_present =
            definition_find_partition(table->destination.definition, written.oid, &partition);
        if (!written.is_identified) {
            reason = "a partition had another replica identity";
        } else if (definition_has_partition(oldest_definition(table), written.oid)) {
            if (!is_present)
                table_note_removed_partition_written(table);
        } else if (!is_present || !pg_xid_precedes(partition.attached_by, written.xid)) {
            reason = "a new or removed partition had rows";
        } else {
            err = check_written_new(m, table, &written, &reason);
        }
    }
    if (err == 0 && reason != NULL)
        position_request_copy(table, reason);
    return err;
}

/* ---- Removed partitions ---- */

void partitions_warn_if_export_keeps_dropped(struct mirror *m)
{
    char export[NAME_BYTES];

    if (target_find_export_keeping_dropped(&m->target, export) != 0 || export[0] == '\0')
        return;
    log_warn("mirror",
             "export %s.%s has keep_dropped_partitions, which does not apply to mirrored tables: "
             "rows that leave PostgreSQL also leave the lake; archive them before you drop them",
             m->target.db, export);
}

/* Until DETACH CONCURRENTLY has ended, an older transaction may still commit rows of the partition. It
 * may never end, so a brief mirror does not wait. */
bool partitions_are_due(const struct mirror *m, const struct mirror_table *table, uint64_t lsn)
{
    return lsn >= table->facts.altered_lsn && !table->facts.is_leaving &&
           table_has_removed_partitions(table) &&
           (!table->destination.definition->is_detaching || m->is_brief) &&
           !table_awaits_repeat(table, mirror_now_ms());
}

enum search_result { FOUND_NONE, FOUND_SOME, SEARCH_AGAIN };

/* Searches the source within the removed bounds. PostgreSQL reads only the partitions that overlap them,
 * which is at most the default after a retention job. A search that fails counts as having found rows. */
static int search_source(struct mirror *m, const struct mirror_table *table,
                         enum search_result *result)
{
    const struct definition *d = table->destination.definition;
    struct buf column = BUF_INIT, condition = BUF_INIT;

    source_append_name(&column, d->partition_key->name);
    TG_CHECK_MEMORY(buf_cstr(&column) != NULL);
    bounds_print_removed(table->facts.earlier, d, buf_cstr(&column), true, &condition);
    TG_CHECK_MEMORY(buf_cstr(&condition) != NULL);
    source_query(&m->catalog,
                 "SET LOCAL lock_timeout = '200ms'; SET LOCAL statement_timeout = '10s'; "
                 "SELECT NOT EXISTS (SELECT FROM %s WHERE %s)",
                 d->sql_name, condition.data);
    buf_close(&condition);
    buf_close(&column);
    const char *state = PQresultErrorField(m->catalog.result, PG_DIAG_SQLSTATE);
    const bool was_locked = state != NULL && strcmp(state, "55P03") == 0;
    *result = source_bool(&m->catalog, 0) ? FOUND_NONE : FOUND_SOME;

    /* After other DDL, the names may have meant another table or column. */
    const int err = encoding_read_tables(&m->catalog, table->oid);
    if (was_locked || strcmp(source_text(&m->catalog, LISTED_DEFINITION), d->text) != 0)
        *result = SEARCH_AGAIN;
    return err;
}

/* The label of a deletion that makes the table's next version. */
static const char *next_label(const struct mirror_table *table, char label[LABEL_BYTES])
{
    snprintf(label, LABEL_BYTES, "mirror_delete_%" PRIu64 "_%" PRIu64, table->destination.id,
             table->destination.version + 1);
    return label;
}

/* Deletes the rows within the removed bounds. With a label, that makes a version even if there are none. */
static int delete_rows(struct mirror *m, struct mirror_table *table)
{
    struct buf column = BUF_INIT, rest = BUF_INIT;
    char label[LABEL_BYTES];

    TG_CHECK(table_state(table) != TABLE_CURRENT && m->lsn >= table->facts.altered_lsn);
    ascii_backquote(table->destination.definition->partition_key->name, &column);
    TG_CHECK_MEMORY(buf_cstr(&column) != NULL);
    buf_printf(&rest, "WITH LABEL %s WHERE ", next_label(table, label));
    bounds_print_removed(table->facts.earlier, table->destination.definition, buf_cstr(&column),
                         mirror_keeps_instants(m), &rest);
    TG_CHECK_MEMORY(buf_cstr(&rest) != NULL);
    const int err =
        target_sql(&m->target, "DELETE FROM", table_destination_name(table), buf_cstr(&rest), NULL);
    buf_close(&rest);
    buf_close(&column);
    if (err != 0)
        return err;
    log_info("mirror", "deleted the rows of removed partitions from table %s", table->name);
    table->destination.version++;
    table_note_partitions_deleted(table);
    return 0;
}

int partitions_delete(struct mirror *m, struct mirror_table *table)
{
    enum search_result result = SEARCH_AGAIN;
    uint64_t searched_lsn;
    int err;

    TG_CHECK(partitions_are_due(m, table, m->lsn) && m->target.txn[0] == '\0');
    if (table->destination.definition->is_detaching) {
        position_request_copy(table, "a partition is still being detached");
        return position_commit(m);
    }
    if ((err = writers_update_table(m, table)) == 0 && table->wait.writers.len == 0)
        err = search_source(m, table, &result);
    if (err != 0 || (err = position_stamp(m)) != 0 ||
        (err = source_current_lsn(&m->catalog, &searched_lsn)) != 0)
        return err;
    if (result == FOUND_NONE)
        err = stop_classify(m, table, STEP_STATEMENT, delete_rows(m, table));
    table_note_altered_lsn(table, searched_lsn);
    table->saved.is_outdated = true;
    if (err == TG_DATA_QUALITY)
        position_request_copy(table, m->msg.text);
    else if (err != 0 && err != TG_BUSY)
        return err;
    else if (result == FOUND_SOME)
        position_request_copy(table,
                              "it may have new rows within the bounds of a removed partition");
    return position_commit(m);
}

int partitions_recover(struct mirror *m, struct mirror_table *table)
{
    char label[LABEL_BYTES];
    bool is_committed = false;

    if (!table_has_removed_partitions(table) ||
        target_find(&m->target, table_destination_name(table)).version !=
            table->destination.version + 1)
        return 0;
    const int err = target_is_committed(&m->target, next_label(table, label), &is_committed);
    table->destination.version += is_committed;
    return err;
}
