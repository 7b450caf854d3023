/* SPDX-License-Identifier: Apache-2.0 */
/* Changing the columns and the name of a table. Replicas are not involved. */
#include <inttypes.h>
#include <string.h>

#include "common/base/check.h"
#include "common/types/type_widen.h"
#include "coordinator/machine/apply/exports.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/jobs.h"
#include "coordinator/machine/apply/kept_partitions.h"
#include "coordinator/machine/apply/names.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/apply/txn_transition.h"
#include "coordinator/machine/state/dependents.h"
#include "coordinator/machine/state/precommit.h"
#include "coordinator/machine/state/table_schemas.h"
#include "coordinator/machine/state/views.h"

enum { SCHEMA_BYTES_MAX = 2 * 1024 * 1024 /* encoded, so that it fits in a response */ };

/* An addition overflows or rounds in the type of its load, so narrow ones must not follow wide ones. */
static int check_no_open_load(const struct state *state, const struct table *table,
                              const char *column, struct tg_errmsg *msg)
{
    for (struct dependent d = {0}; dependents_next(state, table, &d);) {
        if (d.kind != DEPENDENT_PRECOMMITTED)
            continue;
        const struct precommit_text text = precommit_describe(state, d.txn, state->acting_user);
        return tg_fail(msg, TG_REFUSED,
                       "could not widen SUM column '%s': %s has precommitted rows in table %s; %s",
                       column, text.name, table->name, text.remedy);
    }
    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        for (uint32_t i = 0; i < txn->table_count; i++)
            if (txn->tables[i].table == table->id)
                return tg_fail(msg, TG_REFUSED,
                               "could not widen SUM column '%s': transaction [%" PRIu64
                               "] is loading table %s; retry when no load is open",
                               column, txn->id, table->name);
    return 0;
}

static int check_column(const struct state *state, const struct table *table, uint32_t index,
                        const struct schema *draft, struct tg_errmsg *msg)
{
    const struct schema_column *old = &table->schema.columns[index];
    const char *role = table_column_role(table, index);
    int at = schema_find_id(draft, old->id);

    /* The length of a string is not part of its key encoding or its hash. */
    if (at >= 0 && (type_is_bytes(old->type) || type_equal(old->type, draft->columns[at].type)))
        return 0;
    if (role != NULL)
        return tg_fail(msg, TG_INVALID, "Can not %s %s column '%s' of table %s",
                       at < 0 ? "drop" : "modify", role, old->name, table->name);
    return at >= 0 && old->rule == RULE_SUM ? check_no_open_load(state, table, old->name, msg) : 0;
}

static int check_size(const struct schema *draft, struct tg_errmsg *msg)
{
    struct buf encoded = BUF_INIT;

    schema_encode(draft, &encoded);
    TG_CHECK_MEMORY(encoded.err == 0);
    bool fits = encoded.len <= SCHEMA_BYTES_MAX;
    buf_close(&encoded);
    return fits ? 0
                : tg_fail(msg, TG_INVALID,
                          "the schema would exceed %d bytes; shorten its comments or defaults",
                          SCHEMA_BYTES_MAX);
}

static int check_draft(const struct state *state, const struct table *table,
                       const struct schema *draft, struct tg_errmsg *msg)
{
    struct partition_map partitions = partition_map_like(&table->partitions);
    int err = check_size(draft, msg);

    for (uint32_t i = 0; err == 0 && i < table->schema.column_count; i++)
        err = check_column(state, table, i, draft, msg);
    if (err != 0)
        return err;
    table_map_columns(table, draft, partitions.columns, partitions.column_count);
    err = partition_map_check_columns(&partitions, draft, msg);
    if (err == 0)
        err = export_check_schema(state, table, draft, msg);
    if (err == 0)
        err = kept_check_alter(state, table, draft, msg);
    if (err == 0)
        err = table_check_schema_limits(table, draft, msg);
    if (err == 0)
        err = txn_check_state_size(state, msg);
    return err != 0 ? err : txn_check_unpublished(state, table, msg);
}

/* The values stay as they are when a TTL is removed, so its zone must stay too. */
static void record_ttl_zone(const struct state *state, const struct table *table,
                            const struct row_ttl_change *change, struct schema *draft)
{
    const struct table_zones zones = state_table_zones(state, table);
    const bool changes_ttl =
        row_ttl_is_given(change) &&
        (table->schema.ttl.seconds > 0 || draft->ttl.seconds > 0 || row_ttl_gives_zone(change));

    if (changes_ttl || row_ttl_sequence_defaults_to_now(draft))
        row_ttl_record_zone(change, table_zones_for_timestamps(&zones), &draft->ttl);
}

/* As with a key, a MODIFY that does not repeat NOT NULL must not admit NULL, which loses to older rows. */
static void keep_sequence_not_null(const struct schema *old, struct schema *draft)
{
    const int before = schema_find_sequence(old), after = schema_find_sequence(draft);

    if (before >= 0 && after >= 0)
        draft->columns[after].nullable = old->columns[before].nullable;
}

int apply_alter_columns(struct state *state, const struct command_alter_schema *command,
                        struct apply_result *result)
{
    struct database *database;
    struct table *table;
    struct schema draft;
    int err = catalog_find_db(&state->catalog, command->db, &database, &result->msg);

    if (err != 0 || (err = catalog_find_table(database, command->table, &table, &result->msg)) != 0)
        return err;
    result->table = table->id;
    table_draft_schema(table, &table->schema, &draft);
    int applied =
        schema_change_apply(&command->change, state_wall_us(state),
                            state_has(state, FEATURE_NESTED_CHANGES), &draft, &result->msg);
    TG_CHECK_MEMORY(applied != TG_NOMEM);
    record_ttl_zone(state, table, &command->change.ttl, &draft);
    if (applied > 0)
        keep_sequence_not_null(&table->schema, &draft);
    result->repeated = applied == 0;
    err = applied > 0 ? check_draft(state, table, &draft, &result->msg) : applied;
    if (err != 0 || applied == 0) {
        schema_close(&draft);
        return err;
    }
    struct txn *txn = txn_commit_statement(state, table, "alter", false);
    txn->tables[0].truncate = false;
    for (uint32_t i = 0; i < table->schema.column_count; i++) {
        const int at = schema_find_id(&draft, table->schema.columns[i].id);
        if (at < 0 || strcmp(draft.columns[at].name, table->schema.columns[i].name) != 0)
            table->column_removed = table->committed;
    }
    table_set_schema(table, &draft);
    kept_note_schema(table);
    jobs_follow_schema(state, table);
    txn_report(txn, result);
    result->time_us = txn->commit_us;
    return 0;
}

/* Takes no version. Open loads and reads refer to the table by its id. */
int apply_rename_table(struct state *state, const struct command_alter_schema *command,
                       struct apply_result *result)
{
    struct database *database;
    struct table *table = NULL;
    int err = catalog_find_db(&state->catalog, command->db, &database, &result->msg);

    if (err != 0)
        return err;
    const struct view_def *view = views_find(database, command->table);
    if (view == NULL &&
        (err = catalog_find_table(database, command->table, &table, &result->msg)) != 0)
        return err;
    if (command->new_name[0] == '\0')
        return tg_fail(&result->msg, TG_INVALID, "a table must have a name");
    if (catalog_has_name(database, command->new_name))
        return tg_fail(&result->msg, CAUSE_TABLE_EXISTS, "Table name[%s] is already used",
                       command->new_name);
    const struct name_change change =
        view != NULL ? name_change_of(database->id, 0, command->table, command->new_name)
                     : name_change_of_table(table, command->new_name);
    if ((err = names_check(state, &change, 1, false, &result->msg)) != 0)
        return err;
    if (view != NULL) {
        views_rename(database, command->table, command->new_name);
    } else {
        catalog_rename_table(&state->catalog, table, command->new_name);
        result->table = table->id;
    }
    result->time_us = state_take_time(state);
    names_record(state, &change, 1, result->time_us);
    return 0;
}
