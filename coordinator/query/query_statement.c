/* SPDX-License-Identifier: Apache-2.0 */
/* Executes SQL statements. Each kind has one row in the table at the end. */
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/query/query_call.h"

static bool is_publishing(const struct query_call *call)
{
    const struct txn *txn = txn_table_find(&query_state(call)->txns, call->waits_for);

    return txn != NULL && txn->state == TXN_COMMITTED;
}

static void wait_visible(struct query_call *call, txn_id txn)
{
    call->waits_for = txn;
    query_wait(call, is_publishing, QUERY_VISIBLE_WAIT_MS);
}

static void statement_applied(struct consensus_request *request, int err,
                              const struct apply_result *result)
{
    struct query_call *call = request->data;

    if (err != 0)
        query_fail(call, err, "");
    else if (result->err != 0)
        query_fail(call, result->err, result->msg.text);
    else if (call->ddl.kind == DDL_TRUNCATE_TABLE && result->txn != 0)
        wait_visible(call, result->txn);
    else
        query_respond_ok(call);
}

/* Lists the live participants that are not draining. Those with under 10% free space come last. */
static uint32_t find_candidates(const struct query_call *call, node_id out[NODES_MAX])
{
    const struct state *state = query_state(call);
    const struct health *health = call->context.health;
    uint64_t now = query_now_ms(call);
    uint32_t count = 0;

    for (int pass = 0; pass < 2; pass++)
        for (uint32_t i = 0; i < state->members.count; i++) {
            node_id node = state->members.list[i].node;
            bool full = health_target_error(health, node, now) != NULL;

            if (full == (pass == 1) && health_is_online(health, node, now) &&
                !state->members.list[i].draining)
                out[count++] = node;
        }
    return count;
}

static struct retention_change retention_of(const struct ddl *ddl)
{
    return (struct retention_change){.has_seconds = ddl->has_retention_seconds,
                                     .seconds = ddl->retention_seconds,
                                     .versions = ddl->retention_versions};
}

static void build_create_table(const struct query_call *call, const char *db,
                               struct command *command)
{
    const struct ddl *ddl = &call->ddl;
    uint32_t members = members_active(&query_state(call)->members, 0);
    struct command_create_table *create = &command->create_table;

    create->key = call->key;
    snprintf(create->db, sizeof create->db, "%s", db);
    memcpy(create->table, ddl->table, sizeof create->table);
    create->if_not_exists = ddl->if_exists;
    create->schema = ddl->schema; /* borrowed; propose encodes it immediately */
    create->distribution_count = ddl->distribution_count;
    memcpy(create->distribution, ddl->distribution,
           ddl->distribution_count * sizeof ddl->distribution[0]);
    create->bucket_count = ddl->bucket_count;
    create->replication = ddl->replication;
    if (ddl->replication == 0) {
        create->replication = QUERY_REPLICATION_DEFAULT;
        if (members > 0 && members < QUERY_REPLICATION_DEFAULT)
            create->replication = (uint8_t)members;
    }
    create->write_all = ddl->write_all;
    create->occ = ddl->occ;
    create->retention = retention_of(ddl);
    create->comment = ddl->comment;
    create->candidate_count = find_candidates(call, create->candidates);
}

static void build_alter_table(const struct query_call *call, const char *db,
                              struct command *command)
{
    struct command_alter_table *alter = &command->alter_table;

    alter->key = call->key;
    snprintf(alter->db, sizeof alter->db, "%s", db);
    memcpy(alter->table, call->ddl.table, sizeof alter->table);
    alter->retention = retention_of(&call->ddl);
}

static void build_name(const struct query_call *call, const char *db, struct command *command)
{
    command->name.key = call->key;
    snprintf(command->name.db, sizeof command->name.db, "%s", db);
    memcpy(command->name.table, call->ddl.table, sizeof command->name.table);
    command->name.if_exists = call->ddl.if_exists;
    command->name.force = call->ddl.force;
}

/* A statement either builds a command or prints a result. */
static const struct statement_handler {
    void (*run)(struct query_call *call); /* a statement that completes the call itself */
    enum command_type command;
    void (*build)(const struct query_call *call, const char *db, struct command *command);
    query_printer *print;
} handlers[] = {
    [DDL_CREATE_DATABASE] = {.command = COMMAND_CREATE_DB, .build = build_name},
    [DDL_DROP_DATABASE] = {.command = COMMAND_DROP_DB, .build = build_name},
    [DDL_CREATE_TABLE] = {.command = COMMAND_CREATE_TABLE, .build = build_create_table},
    [DDL_ALTER_TABLE] = {.command = COMMAND_ALTER_TABLE, .build = build_alter_table},
    [DDL_DROP_TABLE] = {.command = COMMAND_DROP_TABLE, .build = build_name},
    [DDL_TRUNCATE_TABLE] = {.command = COMMAND_TRUNCATE_TABLE, .build = build_name},
    [DDL_SHOW_DATABASES] = {.print = query_print_databases},
    [DDL_SHOW_TABLES] = {.print = query_print_tables},
    [DDL_SHOW_CREATE_TABLE] = {.print = query_print_create_table},
    [DDL_SHOW_TRANSACTION] = {.run = query_show_transactions},
    [DDL_DESCRIBE] = {.print = query_print_describe},
};

void query_statement(struct query_call *call)
{
    struct tg_errmsg msg = {{0}};
    int err = ddl_parse((const char *)call->text.data, call->text.len, &call->ddl, &msg);

    if (err != 0) {
        query_fail(call, err, msg.text);
        return;
    }
    call->has_ddl = true;
    TG_CHECK(call->ddl.kind < sizeof handlers / sizeof handlers[0]);
    const struct statement_handler *handler = &handlers[call->ddl.kind];
    const char *db = call->ddl.db[0] != '\0' ? call->ddl.db : call->db;
    if (handler->run != NULL) {
        handler->run(call);
    } else if (handler->print != NULL) {
        query_read(call, handler->print);
    } else if (db[0] == '\0') {
        query_fail(call, TG_INVALID, "No database selected.");
    } else {
        struct command command = {.type = handler->command};
        handler->build(call, db, &command);
        call->request.done = statement_applied;
        consensus_propose(call->context.consensus, &command, &call->request);
    }
}
