/* SPDX-License-Identifier: Apache-2.0 */
/* DDL statements: creating, altering, dropping and truncating databases and tables. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/apply/handlers.h"
#include "coordinator/apply/txn_check.h"
#include "coordinator/apply/txn_transition.h"
#include "coordinator/state/alloc.h"
#include "coordinator/state/archive_table.h"

int apply_create_db(struct state *state, const struct command_name *command,
                    struct apply_result *result)
{
    struct catalog *catalog = &state->catalog;
    if (command->db[0] == '\0')
        return tg_fail(&result->msg, TG_INVALID, "database name must not be empty");
    if (catalog_check_user_db(command->db, &result->msg) != 0)
        return TG_REFUSED;
    if (catalog_database(catalog, command->db) != NULL) {
        result->repeated = true;
        if (command->if_exists)
            return 0;
        return tg_fail(&result->msg, TG_EXISTS, "Can't create database '%s'; database exists",
                       command->db);
    }
    if (HASH_CNT(hh, catalog->databases) >= DATABASES_MAX)
        return tg_fail(&result->msg, TG_LIMIT, "too many databases (limit %d)", DATABASES_MAX);

    struct database *database = state_alloc(1, sizeof *database);
    database->id = state->next_db++;
    memcpy(database->name, command->db, sizeof database->name);
    database->created_us = result->time_us = state_take_time(state);
    catalog_add_database(catalog, database);
    return 0;
}

static void drop_table(struct state *state, struct database *database, struct table *table)
{
    HASH_DELETE(hh_name, database->tables, table);
    table->dropped = true;
    timeline_drop(&state->timeline, timeline_of_table(table->id));
    state->read_epoch++;
    catalog_table_ref(table); /* keeps the table alive while transactions release it */
    txn_skip_dropped_table(state, table);
    catalog_table_unref(&state->catalog, table);
}

int apply_drop_db(struct state *state, const struct command_name *command,
                  struct apply_result *result)
{
    struct catalog *catalog = &state->catalog;
    if (catalog_check_user_db(command->db, &result->msg) != 0)
        return TG_REFUSED;
    struct database *database = catalog_database(catalog, command->db);
    if (database == NULL) {
        result->repeated = true;
        if (command->if_exists)
            return 0;
        return tg_fail(&result->msg, TG_NOT_FOUND,
                       "Can't drop database '%s'; database doesn't exist", command->db);
    }
    if (database->tables != NULL && !command->force)
        return tg_fail(&result->msg, TG_REFUSED,
                       "Can't drop database '%s'; it still has %u tables: drop them first, or use "
                       "DROP DATABASE %s FORCE",
                       command->db, HASH_CNT(hh_name, database->tables), command->db);

    result->time_us = state_take_time(state);
    struct table *table;
    struct table *next;
    HASH_ITER(hh_name, database->tables, table, next)
    drop_table(state, database, table);
    HASH_DELETE(hh_id, catalog->databases_by_id, database);
    HASH_DELETE(hh, catalog->databases, database);
    timeline_drop(&state->timeline, timeline_of_db(database->id));
    free(database);
    return 0;
}

static uint32_t gcd(uint32_t a, uint32_t b)
{
    return b == 0 ? a : gcd(b, a % b);
}

/* Places replicas round-robin, continuing where the previous table ended, so that the candidates'
 * counts differ by at most one. Whenever the same set of nodes recurs it is rotated by one, so that
 * each node is equally often the first replica, which reads prefer. */
static void place_replicas(uint64_t *turn, const node_id *candidates, uint32_t count,
                           struct table *table)
{
    uint32_t copies = table->replication;
    TG_CHECK(copies > 0 && copies <= count);
    uint32_t round = count / gcd(count, copies); /* buckets until a set recurs */
    for (uint32_t bucket = 0; bucket < table->bucket_count; bucket++) {
        struct tablet *tablet = table->tablets[bucket];
        tablet->replica_count = table->replication;
        uint64_t rotation = *turn / copies / round;
        for (uint32_t i = 0; i < copies; i++) {
            uint64_t slot = (i + rotation) % copies;
            tablet->replicas[slot] = (struct replica){.node = candidates[(*turn + i) % count]};
        }
        *turn += copies;
    }
}

/* Selects the distinct candidates that are registered and not draining. Returns their number. */
static uint32_t eligible_candidates(const struct state *state,
                                    const struct command_create_table *command,
                                    node_id eligible[NODES_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < command->candidate_count && i < NODES_MAX; i++) {
        const struct member *member = members_find(&state->members, command->candidates[i]);
        bool is_new = member != NULL && !member->draining;
        for (uint32_t j = 0; j < count; j++)
            is_new = is_new && eligible[j] != command->candidates[i];
        if (is_new)
            eligible[count++] = command->candidates[i];
    }
    return count;
}

static int check_table(const struct state *state, const struct command_create_table *command,
                       uint32_t available, struct tg_errmsg *msg)
{
    if (command->table[0] == '\0' || command->schema.column_count == 0)
        return tg_fail(msg, TG_INVALID, "a table must have a name and at least one column");
    if (command->bucket_count == 0 || command->bucket_count > BUCKETS_MAX)
        return tg_fail(msg, TG_INVALID, "the number of buckets must be in 1..%d, got %u",
                       BUCKETS_MAX, command->bucket_count);
    if (command->replication == 0 || command->replication > REPLICATION_MAX)
        return tg_fail(msg, TG_INVALID, "replication_num must be in 1..%d, got %u", REPLICATION_MAX,
                       command->replication);
    for (uint32_t i = 0; i < command->distribution_count; i++) {
        if (command->distribution[i] >= command->schema.column_count)
            return tg_fail(msg, TG_INVALID, "a distribution column does not exist");
    }
    if (available < command->replication)
        return tg_fail(msg, TG_REFUSED,
                       "Failed to find enough backend, please check the replication num, "
                       "replication num: %u, available backends: %u",
                       command->replication, available);
    if (HASH_CNT(hh, state->catalog.tables) >= TABLES_MAX ||
        HASH_CNT(hh, state->catalog.tablets) + command->bucket_count > TABLETS_MAX)
        return tg_fail(msg, TG_LIMIT, "too many tables or tablets (limits: %d tables, %d tablets)",
                       TABLES_MAX, TABLETS_MAX);
    return 0;
}

static void change_retention(struct table *table, const struct retention_change *change)
{
    if (change->has_seconds)
        table->retention.seconds = change->seconds;
    if (change->versions > 0)
        table->retention.versions = change->versions;
}

static struct table *build_table(struct state *state, const struct database *database,
                                 const struct command_create_table *command)
{
    struct table *table = state_alloc(1, sizeof *table);
    table->id = state->next_table++;
    table->db = database->id;
    memcpy(table->name, command->table, sizeof table->name);
    schema_init(&table->schema);
    TG_CHECK_MEMORY(schema_copy(&command->schema, &table->schema) == 0);
    table->comment = command->comment != NULL ? state_strdup(command->comment) : NULL;
    table->distribution_count = command->distribution_count;
    table->distribution = state_alloc(command->distribution_count, sizeof *table->distribution);
    memcpy(table->distribution, command->distribution,
           command->distribution_count * sizeof *table->distribution);
    table->bucket_count = command->bucket_count;
    table->replication = command->replication;
    table->write_all = command->write_all;
    table->occ = command->occ;
    table->retention =
        (struct table_retention){.seconds = RETENTION_SECONDS_DEFAULT, .versions = 1};
    change_retention(table, &command->retention);
    table->partition = state->next_partition++;
    table->created_us = state_take_time(state);
    table->placement_epoch = 1;
    table->tablets = state_alloc(table->bucket_count, sizeof(struct tablet *));
    for (uint32_t i = 0; i < table->bucket_count; i++) {
        struct tablet *tablet = state_alloc(1, sizeof *tablet);
        tablet->id = state->next_tablet++;
        tablet->table = table;
        tablet->bucket = i;
        tablet->chain_known = true;
        table->tablets[i] = tablet;
    }
    return table;
}

static void add_table(struct state *state, struct table *table, const node_id *candidates,
                      uint32_t count)
{
    place_replicas(&state->members.placement_cursor, candidates, count, table);
    catalog_add_table(&state->catalog, table);
    for (uint32_t i = 0; i < table->bucket_count; i++)
        catalog_add_tablet(&state->catalog, table->tablets[i]);
}

int apply_create_table(struct state *state, const struct command_create_table *command,
                       struct apply_result *result)
{
    struct database *database;
    int err = catalog_find_db(&state->catalog, command->db, &database, &result->msg);
    if (err != 0)
        return err;
    struct table *table = catalog_table(database, command->table);
    if (table != NULL) {
        result->repeated = true;
        result->table = table->id;
        if (command->if_not_exists)
            return 0;
        return tg_fail(&result->msg, TG_EXISTS, "Table '%s' already exists", command->table);
    }
    node_id candidates[NODES_MAX];
    uint32_t available = eligible_candidates(state, command, candidates);
    err = check_table(state, command, available, &result->msg);
    if (err == 0)
        err = txn_check_state_size(state, &result->msg);
    if (err != 0)
        return err;

    table = build_table(state, database, command);
    add_table(state, table, candidates, available);
    result->table = table->id;
    result->time_us = table->created_us;
    return 0;
}

/* The columns hold text of up to two bytes per byte; see participant/format/archive_text.h. */
static void init_archive_schema(struct schema *schema)
{
    static const struct schema_column columns[] = {
        {.name = "k",
         .type = {.kind = TYPE_VARCHAR, .length = 4 * ARCHIVE_KEY_BYTES_MAX},
         .is_key = true},
        {.name = "v", .type = {.kind = TYPE_STRING}}};
    schema_init(schema);
    schema->key_model = KEY_UNIQUE;
    for (size_t i = 0; i < sizeof columns / sizeof columns[0]; i++)
        TG_CHECK_MEMORY(schema_add_column(schema, &columns[i], NULL) == 0);
}

int apply_archive_create(struct state *state, const struct command_archive_create *command,
                         struct apply_result *result)
{
    result->repeated = archive_table(state) != NULL;
    if (result->repeated)
        return 0;
    struct command_create_table create = {.table = ARCHIVE_TABLE,
                                          .distribution_count = 1,
                                          .bucket_count = 1,
                                          .retention = {.has_seconds = true, .seconds = 0},
                                          .candidate_count = command->count};
    memcpy(create.candidates, command->nodes, sizeof command->nodes);
    node_id candidates[NODES_MAX];
    create.replication = (uint8_t)eligible_candidates(state, &create, candidates);
    if (create.replication == 0)
        return tg_fail(&result->msg, TG_REFUSED, "no participant can hold the archive");

    struct database *database = state_alloc(1, sizeof *database);
    *database =
        (struct database){.id = SYSTEM_DB_ID, .name = SYSTEM_DB, .created_us = state->timestamp_us};
    catalog_add_database(&state->catalog, database);
    init_archive_schema(&create.schema);
    add_table(state, build_table(state, database, &create), candidates, create.replication);
    schema_close(&create.schema);
    return 0;
}

int apply_alter_table(struct state *state, const struct command_alter_table *command,
                      struct apply_result *result)
{
    struct database *database;
    struct table *table;
    int err = catalog_find_db(&state->catalog, command->db, &database, &result->msg);
    if (err == 0)
        err = catalog_find_table(database, command->table, &table, &result->msg);
    if (err == 0)
        change_retention(table, &command->retention);
    return err;
}

int apply_drop_table(struct state *state, const struct command_name *command,
                     struct apply_result *result)
{
    struct database *database;
    int err = catalog_find_db(&state->catalog, command->db, &database, &result->msg);
    if (err != 0)
        return err;
    struct table *table = catalog_table(database, command->table);
    if (table == NULL) {
        result->repeated = true;
        if (command->if_exists)
            return 0;
        return tg_fail(&result->msg, TG_NOT_FOUND, "Unknown table '%s'", command->table);
    }
    result->table = table->id;
    result->time_us = state_take_time(state);
    drop_table(state, database, table);
    return 0;
}

/* Generates an unused label; a client may have taken "truncate_<id>", but cannot use a dot. */
static void truncate_label(const struct state *state, db_id db, char label[LABEL_BYTES])
{
    txn_id id = state->next_txn;
    snprintf(label, LABEL_BYTES, "truncate_%" PRIu64, id);
    if (txn_table_find_label(&state->txns, db, label) != NULL ||
        txn_table_needs_lookup(&state->txns, db, label, 0))
        snprintf(label, LABEL_BYTES, "truncate.%" PRIu64, id);
}

int apply_truncate_table(struct state *state, const struct command_name *command,
                         struct apply_result *result)
{
    struct database *database;
    struct table *table = NULL;
    int err = catalog_find_db(&state->catalog, command->db, &database, &result->msg);
    if (err != 0)
        return err;
    err = catalog_find_table(database, command->table, &table, &result->msg);
    if (err != 0) {
        result->repeated = command->if_exists;
        return command->if_exists ? 0 : err;
    }
    err = txn_check_unpublished(state, table, &result->msg);
    if (err != 0)
        return err;

    char label[LABEL_BYTES];
    truncate_label(state, database->id, label);
    struct txn *txn = txn_create(state, database, label, "");
    txn_commit_truncate(state, txn, table);
    txn_report(txn, result);
    result->table = table->id;
    result->time_us = txn->commit_us;
    return 0;
}
