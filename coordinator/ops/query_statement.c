/* SPDX-License-Identifier: Apache-2.0 */
/* Executes SQL statements. Each kind has one row in the table at the end. */
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/ops/query_call.h"
#include "coordinator/ops/table_text.h"
#include "coordinator/parser/ddl_alter.h"
#include "coordinator/parser/ddl_index.h"
#include "coordinator/state/replication.h"

static uint32_t find_candidates(const struct query_call *call, uint32_t replication,
                                node_id out[NODES_MAX])
{
    return health_candidates(call->context.health, &query_state(call)->participants,
                             query_now_ms(call), replication, out);
}

/* A new table can be loaded at once. Invalid properties are reported when the command is applied. */
static void build_window(const struct query_call *call, struct partition_map *window)
{
    const struct ddl *ddl = &call->ddl;
    struct dynamic_policy policy;
    struct time_zone zone;

    if (dynamic_policy_parse(&ddl->dynamic, &ddl->partitions, &ddl->schema, &policy, NULL) != 0 ||
        !policy.enabled || time_zone_open(policy.time_zone, &zone) != 0)
        return;
    TG_CHECK_MEMORY(dynamic_policy_missing(&policy, &ddl->partitions, &zone,
                                           clock_wall_us(call->context.clock), window) == 0);
    time_zone_close(&zone);
}

static struct retention_change retention_of(const struct ddl *ddl)
{
    return (struct retention_change){.has_seconds = ddl->has_retention_seconds,
                                     .seconds = ddl->retention_seconds,
                                     .has_clustering = ddl->has_clustering,
                                     .clustering_loads = ddl->clustering_loads,
                                     .versions = ddl->retention_versions};
}

static void build_create_table(const struct query_call *call, struct command *command)
{
    const struct ddl *ddl = &call->ddl;
    struct command_create_table *create = &command->create_table;

    create->key = call->key;
    memcpy(create->db, call->db, sizeof create->db);
    memcpy(create->table, ddl->table, sizeof create->table);
    create->if_not_exists = ddl->if_exists;
    create->schema = ddl->schema; /* borrowed; propose encodes it immediately */
    create->distribution_count = ddl->distribution_count;
    memcpy(create->distribution, ddl->distribution,
           ddl->distribution_count * sizeof ddl->distribution[0]);
    create->bucket_count = ddl->bucket_count;
    create->replication = ddl->replication;
    if (ddl->replication == 0) {
        create->replication = replication_of_cluster(query_state(call));
        create->replication_grows = true;
    }
    create->write_all = ddl->write_all;
    create->occ = ddl->occ;
    create->retention = retention_of(ddl);
    create->comment = ddl->comment;
    create->partitions = ddl->partitions;
    create->dynamic = ddl->dynamic;
    create->indexes = ddl->indexes;
    build_window(call, &create->window);
    create->candidate_count = find_candidates(call, create->replication, create->candidates);
}

static void build_alter_table(const struct query_call *call, struct command *command)
{
    struct command_alter_table *alter = &command->alter_table;

    alter->key = call->key;
    memcpy(alter->db, call->db, sizeof alter->db);
    memcpy(alter->table, call->ddl.table, sizeof alter->table);
    alter->dynamic = call->ddl.dynamic;
    alter->replication = call->ddl.replication;
    alter->retention = retention_of(&call->ddl);
}

static void build_alter_schema(const struct query_call *call, struct command *command)
{
    struct command_alter_schema *alter = &command->alter_schema;

    alter->key = call->key;
    memcpy(alter->db, call->db, sizeof alter->db);
    memcpy(alter->table, call->ddl.table, sizeof alter->table);
    alter->change = call->ddl.change;
    memcpy(alter->new_name, call->ddl.new_name, sizeof alter->new_name);
}

static void build_name(const struct query_call *call, struct command *command)
{
    command->name.key = call->key;
    memcpy(command->name.db, call->db, sizeof command->name.db);
    memcpy(command->name.table, call->ddl.table, sizeof command->name.table);
    command->name.if_exists = call->ddl.if_exists;
    command->name.force = call->ddl.force;
}

static void build_drop(const struct query_call *call, struct command *command)
{
    build_name(call, command);
    command->name.recycle_s = call->context.recycle_bin_keep_s;
}

/* Copies what a worker needs of the statement's table. The commands name the table by its id, and
 * are checked again when they are applied. */
static int copy_table(struct query_call *call, struct tg_errmsg *msg)
{
    const struct table *table = NULL;
    int err = query_find_table(call, &table, msg);

    if (err != 0)
        return err;
    call->draft.table = table->id;
    if (call->ddl.kind == DDL_ADD_PARTITIONS) {
        TG_CHECK(table->distribution_count <= DISTRIBUTION_COLUMNS_MAX);
        call->draft.distribution_count = table->distribution_count;
        memcpy(call->draft.distribution, table->distribution,
               table->distribution_count * sizeof *table->distribution);
        call->ddl.partitions = partition_map_like(&table->partitions);
    }
    return call->ddl.kind == DDL_ADD_PARTITIONS || call->ddl.indexes.count > 0
               ? schema_copy(&table->schema, &call->ddl.schema)
               : 0;
}

/* Returns TG_BUSY if the command has to wait for others that grow the state. */
static int propose(struct query_call *call, struct command *command, struct tg_errmsg *msg)
{
    const bool grows = command->type == COMMAND_CREATE_TABLE ||
                       command->type == COMMAND_ALTER_COLUMNS ||
                       command->type == COMMAND_PARTITION_ADD || call->ddl.indexes.count > 0;
    const int err = grows ? query_begin_growth(call, msg) : 0;

    if (err == 0)
        query_propose(call, command, NULL);
    return err;
}

static int change_tables(struct query_call *call, struct tg_errmsg *msg)
{
    struct command command = {.type = COMMAND_CHANGE_TABLES,
                              .change_tables = {.key = call->key,
                                                .changes = call->ddl.tables,
                                                .recycle_s = call->context.recycle_bin_keep_s}};

    return propose(call, &command, msg);
}

static int alter_columns(struct query_call *call, struct tg_errmsg *msg)
{
    struct command command = {.type = COMMAND_ALTER_COLUMNS};
    struct database *database;
    struct table *table;
    int err = catalog_find_db(&query_state(call)->catalog, call->db, &database, msg);

    if (err != 0 || (err = catalog_find_table(database, call->table, &table, msg)) != 0)
        return err;
    ddl_alter_choose_dialect(&call->ddl, &table->schema);
    build_alter_schema(call, &command);
    return propose(call, &command, msg);
}

static int create_table(struct query_call *call, struct tg_errmsg *msg)
{
    struct command command = {.type = COMMAND_CREATE_TABLE};

    build_create_table(call, &command);
    const int err = propose(call, &command, msg);
    partition_map_close(&command.create_table.window);
    return err;
}

/* Replaces the statement with the definition of its source, under the new name. */
static int parse_source(struct query_call *call, struct tg_errmsg *msg)
{
    const struct buf *text = &call->draft.response;
    struct ddl *ddl = &call->ddl;
    const bool if_not_exists = ddl->if_exists;

    ddl_close(ddl);
    const int err = ddl_parse((const char *)text->data, text->len, ddl, msg);
    call->has_ddl = err == 0;
    ddl->if_exists = if_not_exists;
    memcpy(ddl->table, call->table, sizeof ddl->table);
    if (call->draft.replication_grows)
        ddl->replication = 0;
    return err;
}

static int create_like(struct query_call *call, struct tg_errmsg *msg)
{
    const struct ddl *ddl = &call->ddl;
    const char *db = ddl->source_db[0] != '\0' ? ddl->source_db : call->request_db;
    struct database *database;
    struct table *source;
    int err = query_authorize(call, NEED_ANY, db, ddl->source_table, msg);

    if (err != 0 || (err = catalog_find_db(&query_state(call)->catalog, db, &database, msg)) != 0 ||
        (err = catalog_find_table(database, ddl->source_table, &source, msg)) != 0)
        return err;
    table_text_print(source, DIALECT_DORIS, &call->draft.response);
    TG_CHECK_MEMORY(call->draft.response.err == 0);
    call->draft.replication_grows = source->replication_grows;
    query_offload(call, parse_source, create_table);
    return 0;
}

static int resolve_indexes(struct query_call *call, struct tg_errmsg *msg)
{
    return ddl_index_resolve(&call->ddl, msg);
}

static int propose_indexes(struct query_call *call, struct tg_errmsg *msg)
{
    static const enum index_change changes[] = {[DDL_CREATE_INDEX] = INDEX_CREATE,
                                                [DDL_DROP_INDEX] = INDEX_DROP,
                                                [DDL_BUILD_INDEX] = INDEX_BUILD,
                                                [DDL_SET_BLOOM_FILTERS] = INDEX_SET_BLOOM_FILTERS};
    const struct ddl *ddl = &call->ddl;
    struct command command = {.type = COMMAND_INDEX_CHANGE,
                              .index = {.table = call->draft.table,
                                        .key = call->key,
                                        .change = changes[ddl->kind],
                                        .if_exists = ddl->if_exists,
                                        .added = ddl->indexes}};

    memcpy(command.index.name, ddl->index, sizeof ddl->index);
    return propose(call, &command, msg);
}

static int change_indexes(struct query_call *call, struct tg_errmsg *msg)
{
    int err = copy_table(call, msg);

    if (err == 0)
        query_offload(call, resolve_indexes, propose_indexes);
    return err;
}

static int parse_added(struct query_call *call, struct tg_errmsg *msg)
{
    struct ddl *ddl = &call->ddl;
    int err = ddl_parse_added((const char *)call->text.data, call->text.len, ddl, msg);

    if (err == 0 && ddl->has_distribution &&
        (ddl->distribution_count != call->draft.distribution_count ||
         memcmp(ddl->distribution, call->draft.distribution,
                ddl->distribution_count * sizeof *ddl->distribution) != 0))
        return tg_fail(msg, TG_INVALID,
                       "a partition must be distributed like table %s; only BUCKETS may differ",
                       call->table);
    return err;
}

static int propose_partitions(struct query_call *call, struct tg_errmsg *msg)
{
    const struct ddl *ddl = &call->ddl;
    struct command command = {.type = ddl->kind == DDL_ADD_PARTITIONS ? COMMAND_PARTITION_ADD
                                      : ddl->kind == DDL_DROP_PARTITIONS
                                          ? COMMAND_PARTITION_DROP
                                          : COMMAND_PARTITION_TRUNCATE,
                              .partitions = {.table = call->draft.table,
                                             .key = call->key,
                                             .partitions = ddl->partitions,
                                             .if_exists = ddl->if_exists,
                                             .force = ddl->force}};

    if (command.type == COMMAND_PARTITION_DROP)
        command.partitions.recycle_s = call->context.recycle_bin_keep_s;
    const struct table *table = catalog_table_by_id(&query_state(call)->catalog, call->draft.table);
    command.partitions.candidate_count = find_candidates(
        call, table != NULL ? table->replication : 0, command.partitions.candidates);
    return propose(call, &command, msg);
}

static int change_partitions(struct query_call *call, struct tg_errmsg *msg)
{
    int err = copy_table(call, msg);

    if (err != 0 || call->ddl.kind != DDL_ADD_PARTITIONS)
        return err != 0 ? err : propose_partitions(call, msg);
    query_offload(call, parse_added, propose_partitions);
    return 0;
}

/* A statement has one of run, after_barrier, command with build, and list. */
static const struct statement_handler {
    void (*run)(struct query_call *call); /* a statement that completes the call itself */
    query_step *after_barrier;            /* one whose command depends on the state */
    enum command_type command;
    void (*build)(const struct query_call *call, struct command *command);
    query_lister *list;
} handlers[] = {
    [DDL_CREATE_DATABASE] = {.command = COMMAND_CREATE_DB, .build = build_name},
    [DDL_DROP_DATABASE] = {.command = COMMAND_DROP_DB, .build = build_drop},
    [DDL_RENAME_DATABASE] = {.command = COMMAND_RENAME_DB, .build = build_alter_schema},
    [DDL_CREATE_TABLE] = {.command = COMMAND_CREATE_TABLE, .build = build_create_table},
    [DDL_CREATE_TABLE_LIKE] = {.after_barrier = create_like},
    [DDL_CHANGE_TABLES] = {.after_barrier = change_tables},
    [DDL_ALTER_TABLE] = {.command = COMMAND_ALTER_TABLE, .build = build_alter_table},
    [DDL_ALTER_COLUMNS] = {.after_barrier = alter_columns},
    [DDL_RENAME_TABLE] = {.command = COMMAND_RENAME_TABLE, .build = build_alter_schema},
    [DDL_DROP_TABLE] = {.command = COMMAND_DROP_TABLE, .build = build_drop},
    [DDL_TRUNCATE_TABLE] = {.command = COMMAND_TRUNCATE_TABLE, .build = build_name},
    [DDL_ADD_PARTITIONS] = {.after_barrier = change_partitions},
    [DDL_DROP_PARTITIONS] = {.after_barrier = change_partitions},
    [DDL_TRUNCATE_PARTITIONS] = {.after_barrier = change_partitions},
    [DDL_CREATE_VIEW] = {.after_barrier = query_set_view},
    [DDL_REPLACE_VIEW] = {.after_barrier = query_set_view},
    [DDL_DROP_VIEW] = {.after_barrier = change_tables},
    [DDL_CREATE_INDEX] = {.after_barrier = change_indexes},
    [DDL_DROP_INDEX] = {.after_barrier = change_indexes},
    [DDL_BUILD_INDEX] = {.after_barrier = change_indexes},
    [DDL_SET_BLOOM_FILTERS] = {.after_barrier = change_indexes},
    [DDL_SHOW_INDEX] = {.list = query_list_catalog},
    [DDL_SHOW_DATABASES] = {.list = query_list_catalog},
    [DDL_SHOW_TABLES] = {.list = query_list_catalog},
    [DDL_SHOW_COLUMNS] = {.list = query_list_catalog},
    [DDL_SET_TIME_ZONE] = {.run = query_set_time_zone},
    [DDL_SHOW_TRANSACTION] = {.run = query_show_transactions},
    [DDL_CHANGE_USER] = {.run = query_change_user},
    [DDL_SET_PASSWORD] = {.run = query_change_user},
    [DDL_SHOW_GRANTS] = {.list = query_list_grants},
    [DDL_CREATE_JOB] = {.run = query_change_jobs},
    [DDL_ALTER_JOB] = {.run = query_change_jobs},
    [DDL_CONTROL_JOBS] = {.run = query_change_jobs},
    [DDL_SHOW_JOBS] = {.list = query_list_jobs},
    [DDL_SHOW_TASKS] = {.list = query_list_jobs},
};

/* Grants follow names, so a rename must not give its user access to the table's rows. */
static int authorize_rename(const struct query_call *call, const char *db, const char *from,
                            const char *to, struct tg_errmsg *msg)
{
    const uint32_t after = users_privileges(&query_state(call)->users, call->user, db, to);
    int err = query_authorize(call, PRIV_CREATE, db, to, msg);

    return err != 0
               ? err
               : query_authorize(call, PRIV_ALTER | (after & (PRIV_SELECT | PRIV_LOAD | PRIV_DROP)),
                                 db, from, msg);
}

/* Also gives each step its database. */
static int authorize_steps(struct query_call *call, struct tg_errmsg *msg)
{
    const struct table_changes *tables = &call->ddl.tables;
    int err = 0;

    for (uint32_t i = 0; i < tables->count && err == 0; i++) {
        struct table_change *step = &tables->list[i];

        if (step->db[0] == '\0')
            memcpy(step->db, call->request_db, sizeof step->db);
        if (table_change_is_drop(step) || step->action == TABLE_REPLACE)
            err = query_authorize(call, PRIV_DROP, step->db, step->table, msg);
        else
            err = authorize_rename(call, step->db, step->table, step->other, msg);
        if (err == 0 && (step->action == TABLE_SWAP || step->action == TABLE_REPLACE))
            err = authorize_rename(call, step->db, step->other, step->table, msg);
    }
    return err;
}

/* Takes the names from the statement, and checks the user's privileges on them. */
static int authorize(struct query_call *call, struct tg_errmsg *msg)
{
    struct ddl *ddl = &call->ddl;

    TG_CHECK(ddl->kind < sizeof handlers / sizeof handlers[0]);
    if (ddl->db[0] != '\0')
        memcpy(call->db, ddl->db, sizeof call->db);
    memcpy(call->table, ddl->table, sizeof call->table);
    if (ddl->user.name[0] == '\0')
        memcpy(ddl->user.name, call->user, sizeof call->user);
    const bool is_own_account = (ddl->kind == DDL_SET_PASSWORD || ddl->kind == DDL_SHOW_GRANTS) &&
                                !ddl->full && strcmp(ddl->user.name, call->user) == 0;
    int err =
        query_authorize(call, is_own_account ? NEED_LOGIN : ddl->need, call->db, ddl->table, msg);

    if (err == 0 && ddl->assumed_db[0] != '\0' && strcmp(ddl->assumed_db, call->request_db) != 0)
        return tg_fail(msg, TG_UNSUPPORTED, DDL_MOVE_ERROR);
    if (err == 0 && ddl->kind == DDL_RENAME_TABLE)
        return authorize_rename(call, call->db, ddl->table, ddl->new_name, msg);
    return err == 0 ? authorize_steps(call, msg) : err;
}

static int parse_whole(struct query_call *call, struct tg_errmsg *msg)
{
    ddl_close(&call->ddl);
    int err = ddl_parse((const char *)call->text.data, call->text.len, &call->ddl, msg);

    call->has_ddl = err == 0;
    return err;
}

static int execute(struct query_call *call, struct tg_errmsg *msg)
{
    int err = authorize(call, msg);
    const struct statement_handler *handler = &handlers[call->ddl.kind];

    call->is_change = handler->list == NULL && call->ddl.kind != DDL_SHOW_TRANSACTION;
    if (err != 0 || (call->is_change && (err = query_begin_change(call, msg)) != 0))
        return err;
    if (!call->ddl.is_partial && (err = query_record_time_zone(call, msg)) != 0)
        return err;
    if (call->ddl.is_partial) {
        query_offload(call, parse_whole, execute);
    } else if (handler->run != NULL) {
        handler->run(call);
    } else if (handler->after_barrier != NULL) {
        query_after_barrier(call, handler->after_barrier);
    } else if (handler->list != NULL) {
        query_list(call, handler->list);
    } else {
        struct command command = {.type = handler->command};
        handler->build(call, &command);
        err = propose(call, &command, msg);
        if (command.type == COMMAND_CREATE_TABLE)
            partition_map_close(&command.create_table.window);
    }
    return err;
}

int query_ddl(struct query_call *call, struct tg_errmsg *msg)
{
    int err = ddl_parse_target((const char *)call->text.data, call->text.len, &call->ddl, msg);

    memcpy(call->request_db, call->db, sizeof call->db);
    call->has_ddl = err == 0;
    return err != 0 ? err : execute(call, msg);
}
