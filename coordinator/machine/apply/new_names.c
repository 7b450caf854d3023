/* SPDX-License-Identifier: Apache-2.0 */
/* A name that is in use passes, so that IF NOT EXISTS and OR REPLACE work as before. So does a missing parent.
 * The command's handler judges both. */
#include "coordinator/machine/apply/new_names.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/terminal.h"
#include "coordinator/machine/state/views.h"

static int check(const char *kind, const char *name, struct tg_errmsg *msg)
{
    struct buf shown = BUF_INIT;

    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return tg_fail(msg, TG_INVALID,
                       "the %s name '%s' cannot be part of a URL; choose another name", kind, name);
    if (terminal_is_plain(slice_str(name)))
        return 0;
    terminal_escape(slice_str(name), TERMINAL_ONE_LINE, &shown);
    TG_CHECK_MEMORY(buf_cstr(&shown) != NULL);
    const int err =
        tg_fail(msg, TG_INVALID,
                "the %s name '%s' has a control character or is not UTF-8; choose another name",
                kind, buf_cstr(&shown));
    buf_close(&shown);
    return err;
}

/* A restore fills such a database, and then renames it. */
static bool is_staging(const char *db)
{
    return strncmp(db, RESTORE_DB_PREFIX, strlen(RESTORE_DB_PREFIX)) == 0;
}

static int check_partitions(const struct partition_map *partitions, const struct table *table,
                            struct tg_errmsg *msg)
{
    int err = 0;

    for (uint32_t i = 0; err == 0 && i < partitions->count; i++) {
        const char *name = partitions->list[i].name;

        err = check("partition", name, msg);
        if (err != 0 && table != NULL && partition_by_name(&table->partitions, name) != NULL)
            err = 0;
    }
    return err;
}

/* `partitions` is NULL unless the table is being created. */
static int check_table(const struct catalog *catalog, const char *db_name, const char *name,
                       const struct partition_map *partitions, struct tg_errmsg *msg)
{
    const struct database *db = catalog_database(catalog, db_name);

    if (db == NULL || is_staging(db_name) || catalog_has_name(db, name))
        return 0;
    const int err = check("table", name, msg);
    return err != 0 || partitions == NULL ? err : check_partitions(partitions, NULL, msg);
}

static int check_renames(const struct catalog *catalog, const struct table_changes *changes,
                         struct tg_errmsg *msg)
{
    int err = 0;

    for (uint32_t i = 0; err == 0 && i < changes->count; i++)
        if (changes->list[i].action == TABLE_RENAME)
            err = check_table(catalog, changes->list[i].db, changes->list[i].other, NULL, msg);
    return err;
}

static int check_added_partitions(const struct catalog *catalog,
                                  const struct command_partitions *command, struct tg_errmsg *msg)
{
    const struct table *table = catalog_live_table(catalog, command->table);

    if (command->automatic || table == NULL ||
        is_staging(catalog_database_by_id(catalog, table->db)->name))
        return 0;
    return check_partitions(&command->partitions, table, msg);
}

static int check_recovery(const struct command_recycled *command, struct tg_errmsg *msg)
{
    const bool is_db = command->kind == RECYCLE_DATABASE, is_table = command->kind == RECYCLE_TABLE;
    const char *old = is_db ? command->db : is_table ? command->table : command->partition;

    if (strcmp(command->new_name, old) == 0)
        return 0;
    return check(is_db ? "database" : is_table ? "table" : "partition", command->new_name, msg);
}

int new_names_check(const struct state *state, const struct command *command, struct tg_errmsg *msg)
{
    const struct catalog *catalog = &state->catalog;
    const struct command_alter_schema *rename = &command->alter_schema;

    if (!state_has(state, FEATURE_SAFE_DEFAULTS))
        return 0;
    switch ((int)command->type) {
    case COMMAND_CREATE_DB:
        return catalog_database(catalog, command->name.db) != NULL
                   ? 0
                   : check("database", command->name.db, msg);
    case COMMAND_RENAME_DB:
        return is_staging(rename->db) ? 0 : check("database", rename->new_name, msg);
    case COMMAND_CREATE_TABLE:
        return check_table(catalog, command->create_table.db, command->create_table.table,
                           &command->create_table.partitions, msg);
    case COMMAND_SET_VIEW:
        return check_table(catalog, command->view.db, command->view.view.name, NULL, msg);
    case COMMAND_RENAME_TABLE:
        return check_table(catalog, rename->db, rename->new_name, NULL, msg);
    case COMMAND_CHANGE_TABLES:
        return check_renames(catalog, &command->change_tables.changes, msg);
    case COMMAND_PARTITION_ADD:
        return check_added_partitions(catalog, &command->partitions, msg);
    case COMMAND_RECYCLE_RECOVER:
        return check_recovery(&command->recycled, msg);
    case COMMAND_SAVEPOINT_CREATE:
        return check("savepoint", command->keep.name, msg);
    default:
        return 0;
    }
}
