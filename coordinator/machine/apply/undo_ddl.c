/* SPDX-License-Identifier: Apache-2.0 */
/* Takes back a CREATE TABLE by a drop, or an ALTER TABLE by a restore of the version before it.
 *
 * A client asks for that after the load for which it ran the statement has been aborted. Others may
 * have begun to use the table since, so the checks and the change are one command. It removes no row
 * and no other statement's effect. It does remove the partitions that the cluster has added by itself
 * since the statement; those are empty, because the table has no later version. Like any drop
 * or restore, it leaves a view invalid that names the table or a removed column. */
#include <inttypes.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/machine/apply/exports.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/state/dependents.h"
#include "coordinator/machine/state/rebucket.h"

/* Whether the latest version is that of an ALTER TABLE, and the columns before it are still known. */
static bool ends_with_alter(const struct table *table)
{
    const struct schema_history *history = &table->history;

    return history->count > 0 && history->list[history->count - 1].until == table->committed &&
           restore_find(&table->retention, table->committed) == NULL;
}

static int check_unchanged(const struct table *table, const struct command_undo_ddl *command,
                           struct tg_errmsg *msg)
{
    if (table->id != command->id)
        return tg_fail(msg, TG_CONFLICT, "another table has the name %s now", table->name);
    if (table->committed != command->version)
        return tg_fail(msg, TG_CONFLICT,
                       "table %s has changed: its version is %" PRIu64 ", not %" PRIu64,
                       table->name, table->committed, command->version);
    if (table->redefined > command->version || rebucket_action(table) != NULL)
        return tg_fail(msg, TG_CONFLICT,
                       "the properties, indexes or partitions of table %s have changed",
                       table->name);
    if (command->version > 0 && !ends_with_alter(table))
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

/* An export of the table follows a restore, but not a drop. */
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

    TG_CHECK(table->committed == 0);
    if (has_attachments(state, table))
        return tg_fail(&result->msg, TG_CONFLICT,
                       "table %s has a savepoint, a hold or a writer's declaration", table->name);
    memcpy(drop.db, command->db, sizeof drop.db);
    memcpy(drop.table, command->table, sizeof drop.table);
    return apply_drop_table(state, &drop, result);
}

static int undo_alter(struct state *state, const struct command_undo_ddl *command,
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
    return drops ? undo_create(state, table, command, result) : undo_alter(state, command, result);
}
