/* SPDX-License-Identifier: Apache-2.0 */
/* Takes back a CREATE TABLE by a drop. An ALTER TABLE that extended the table leaves its history (see
 * undone_alter.h), and any other is taken back by a restore of the version before it.
 *
 * A client asks for that after the load for which it ran the statement has been aborted. Others may
 * have begun to use the table since, so the checks and the change are one command. It removes no row
 * and no other statement's effect. Like any drop, it leaves a view invalid that names the table or a
 * removed column. */
#include <inttypes.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/machine/apply/exports.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/apply/txn_transition.h"
#include "coordinator/machine/state/dependents.h"
#include "coordinator/machine/state/rebucket.h"
#include "coordinator/machine/state/table_schemas.h"
#include "coordinator/machine/state/undone_alter.h"

static int check_unchanged(const struct table *table, const struct command_undo_ddl *command,
                           struct tg_errmsg *msg)
{
    if (table->id != command->id)
        return tg_fail(msg, TG_CONFLICT, "another table has the name %s now", table->name);
    /* A restore takes back only the latest version. */
    const bool needs_restore =
        command->version > 0 && !table_is_extended_by(table, command->version);
    if (needs_restore ? table->committed != command->version
                      : !table_is_unchanged_since(table, command->version))
        return tg_fail(msg, TG_CONFLICT,
                       "table %s has changed: its version is %" PRIu64 ", not %" PRIu64,
                       table->name, table->committed, command->version);
    if (table->redefined > command->version || rebucket_action(table) != NULL)
        return tg_fail(msg, TG_CONFLICT,
                       "the properties, indexes or partitions of table %s have changed",
                       table->name);
    if (command->version > 0 && !table_is_altered_by(table, command->version))
        return tg_fail(msg, TG_REFUSED,
                       "version %" PRIu64 " of table %s is not from ALTER TABLE, or the version "
                       "before it has expired",
                       command->version, table->name);
    return 0;
}

/* A transaction refers to a table only from its first load on. The label reveals a later attempt at
 * the same load before that. */
static int check_label(const struct state *state, const struct table *table, const char *label,
                       struct tg_errmsg *msg)
{
    const struct txn *txn =
        label[0] != '\0' ? txn_table_find_label(&state->txns, table->db, label) : NULL;

    if (txn == NULL || txn->state == TXN_ABORTED)
        return 0;
    return tg_fail(msg, TG_CONFLICT, "another transaction has label %s, and may need table %s",
                   label, table->name);
}

/* An export of the table follows the undo of an ALTER TABLE, but not a drop. */
static int check_unused(const struct state *state, const struct table *table, bool drops,
                        struct tg_errmsg *msg)
{
    for (struct dependent d = {0}; dependents_next(state, table, &d);) {
        if (d.job == NULL)
            return tg_fail(msg, TG_CONFLICT, "transaction %" PRIu64 " is loading table %s",
                           d.txn->id, table->name);
        if (d.kind == DEPENDENT_LOAD_JOB || drops)
            return tg_fail(msg, TG_CONFLICT, "job %s uses table %s", d.job->name, table->name);
    }
    return 0;
}

/* Whether a user has given the table something that a drop would remove, and a restore would keep. */
static bool has_attachments(const struct state *state, const struct table *table)
{
    const struct table_retention *retention = &table->retention;

    for (uint32_t i = 0; i < retention->hold_count; i++) {
        const struct hold *hold = &retention->holds[i];

        if (hold->user[0] != '\0' && !hold->for_backup && export_with_hold(state, hold) == NULL)
            return true;
    }
    return retention->savepoint_count > 0 || table->freshness.due_ms != 0 ||
           table->freshness.incomplete.count > 0;
}

/* Without a recycle bin the drop is permanent, as any other is. The table has never had a row. */
static int undo_create(struct state *state, const struct table *table,
                       const struct command_undo_ddl *command, struct apply_result *result)
{
    struct command_name drop = {.recycle_s = command->recycle_s};

    TG_CHECK(table_is_unchanged_since(table, 0));
    if (has_attachments(state, table))
        return tg_fail(&result->msg, TG_CONFLICT,
                       "table %s has a savepoint, a hold or a writer's declaration", table->name);
    memcpy(drop.db, command->db, sizeof drop.db);
    memcpy(drop.table, command->table, sizeof drop.table);
    return apply_drop_table(state, &drop, result);
}

/* Whether somebody relies on reading that version with the same columns later. */
static bool is_saved(const struct table *table, version_t version)
{
    const struct table_retention *retention = &table->retention;

    for (uint32_t i = 0; i < retention->hold_count; i++)
        if (retention->holds[i].for_backup && retention->holds[i].version == version)
            return true;
    return savepoint_of_version(retention, version) != NULL;
}

static bool is_exported(const struct state *state, const struct table *table, version_t version)
{
    for (uint32_t i = 0; i < table->retention.hold_count; i++) {
        const struct job *job = export_with_hold(state, &table->retention.holds[i]);

        if (job != NULL && job->lake.progress.version >= version)
            return true;
    }
    return false;
}

/* The undo makes a version without rows, so that exports follow it. Iceberg cannot narrow a type
 * without rewriting all files, so wider types stay once they are exported. */
static int undo_extension(struct state *state, struct table *table, version_t version,
                          struct apply_result *result)
{
    for (version_t later = version; later <= table->committed; later++)
        if (is_saved(table, later))
            return tg_fail(&result->msg, TG_CONFLICT,
                           "a savepoint or a backup has version %" PRIu64 " of table %s", later,
                           table->name);
    const int err = txn_check_unpublished(state, table, &result->msg);
    if (err != 0)
        return err;
    undone_alter_remove(table, version,
                        table_restore_narrows(table, version - 1) &&
                            is_exported(state, table, version));
    state->read_epoch++;
    struct txn *txn = txn_commit_statement(state, table, "undo_alter", false);
    txn->tables[0].truncate = false;
    table->column_removed = table->committed;
    txn_report(txn, result);
    result->table = table->id;
    result->time_us = txn->commit_us;
    return 0;
}

static int restore_previous(struct state *state, const struct command_undo_ddl *command,
                            struct apply_result *result)
{
    struct command_restore restore = {.to = {.at = READ_VERSION, .value = command->version - 1}};

    memcpy(restore.db, command->db, sizeof restore.db);
    memcpy(restore.table, command->table, sizeof restore.table);
    return apply_restore(state, &restore, result);
}

int apply_undo_ddl(struct state *state, const struct command_undo_ddl *command,
                   struct apply_result *result)
{
    const bool drops = command->version == 0;
    struct database *database;
    struct table *table = NULL;
    int err = catalog_find_db(&state->catalog, command->db, &database, &result->msg);

    if (err == 0)
        err = catalog_find_table(database, command->table, &table, &result->msg);
    if (err == 0)
        err = check_unchanged(table, command, &result->msg);
    if (err == 0)
        err = check_unused(state, table, drops, &result->msg);
    if (err == 0)
        err = check_label(state, table, command->label, &result->msg);
    if (err != 0)
        return err;
    if (drops)
        return undo_create(state, table, command, result);
    return state_has(state, FEATURE_SAFE_DEFAULTS) && table_is_extended_by(table, command->version)
               ? undo_extension(state, table, command->version, result)
               : restore_previous(state, command, result);
}
