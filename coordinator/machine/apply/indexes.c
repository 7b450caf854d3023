/* SPDX-License-Identifier: Apache-2.0 */
/* Changes a table's indexes. Each change is an instant. Replicas delete dropped indexes on their own;
 * other changes are actions, which complete once the replicas have indexed their data. */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/check.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/instants.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/apply/undo_ddl.h"

static bool is_removed(const struct table *table, const struct command_index *command,
                       const struct index_def *index)
{
    if (!index_applies(index, &table->schema))
        return true;
    if (command->change == INDEX_SET_BLOOM_FILTERS)
        return index->method == INDEX_BLOOM_FILTER &&
               strncmp(index->name, INDEX_BLOOM_PREFIX, strlen(INDEX_BLOOM_PREFIX)) == 0;
    return command->change == INDEX_DROP && strcasecmp(index->name, command->name) == 0;
}

static int build_list(const struct table *table, const struct command_index *command,
                      struct index_list *indexes, struct tg_errmsg *msg)
{
    const struct index_def *named = index_list_find(&table->indexes, command->name);

    if ((command->change == INDEX_DROP || command->change == INDEX_BUILD) &&
        (named == NULL || !index_applies(named, &table->schema)))
        return tg_fail(msg, command->change == INDEX_DROP ? CAUSE_NOTHING_TO_DROP : TG_NOT_FOUND,
                       "table %s has no index '%s'; see SHOW INDEX", table->name, command->name);
    for (uint32_t i = 0; i < table->indexes.count; i++)
        if (!is_removed(table, command, &table->indexes.list[i]))
            TG_CHECK_MEMORY(index_list_add(indexes, &table->indexes.list[i]) == 0);
    for (uint32_t i = 0; i < command->added.count; i++) {
        const struct index_def *index = &command->added.list[i];

        if (index_list_find(indexes, index->name) != NULL)
            return tg_fail(msg, CAUSE_INDEX_EXISTS,
                           "index '%s' of table %s already exists; drop it or choose another name",
                           index->name, table->name);
        if (!index_applies(index, &table->schema))
            return tg_fail(msg, TG_INVALID, "a column of index '%s' was just dropped", index->name);
        if (indexes->count == INDEXES_MAX)
            return tg_fail(msg, TG_REFUSED,
                           "table %s has too many indexes (limit %d); drop one first", table->name,
                           INDEXES_MAX);
        TG_CHECK_MEMORY(index_list_add(indexes, index) == 0);
    }
    return 0;
}

static int check_capacity(const struct state *state, const struct table *table,
                          struct tg_errmsg *msg)
{
    if (table_action_count(&table->retention, ACTION_INDEX) >= ACTIONS_PER_KIND_MAX)
        return tg_fail(msg, TG_LIMIT,
                       "table %s has %d unfinished index builds; retry when one has completed",
                       table->name, ACTIONS_PER_KIND_MAX);
    return txn_check_state_size(state, msg);
}

static void add_action(struct state *state, struct table *table,
                       const struct command_index *command)
{
    struct table_retention *retention = &table->retention;
    struct index_list *indexes = &table->indexes;

    retention->actions = tg_must_reallocarray(retention->actions, retention->action_count + 1,
                                              sizeof *retention->actions);
    retention->actions[retention->action_count++] = (struct table_action){
        .id = indexes->changed_us, .kind = ACTION_INDEX, .requested_ms = state->elapsed_ms};
    for (uint32_t i = 0; i < indexes->count; i++)
        if (i + command->added.count >= indexes->count ||
            strcasecmp(indexes->list[i].name, command->name) == 0)
            indexes->list[i].action = indexes->changed_us;
}

int apply_index_change(struct state *state, const struct command_index *command,
                       struct apply_result *result)
{
    struct table *table = catalog_table_by_id(&state->catalog, command->table);
    struct index_list indexes = {0};

    if (!table_is_live(table))
        return tg_fail(&result->msg, TG_NOT_FOUND, "table %" PRIu64 " has been dropped",
                       command->table);
    int err = build_list(table, command, &indexes, &result->msg);
    if (err == 0 && command->change != INDEX_DROP)
        err = check_capacity(state, table, &result->msg);
    if (err != 0) {
        record_close(index_list_record, &indexes);
        result->repeated = command->if_exists && (err == TG_EXISTS || err == TG_NOT_FOUND);
        return result->repeated ? 0 : err;
    }
    struct instant *instant = instant_request(state, table, INSTANT_INDEXING, table->visible);
    snprintf(instant->label, sizeof instant->label, "%s", command->name);
    record_close(index_list_record, &table->indexes);
    table->indexes = indexes;
    table_note_redefined(state, table);
    table_measure_definition(table);
    table->indexes.changed_us = result->time_us = instant->requested_us;
    if (command->change == INDEX_DROP) {
        snprintf(instant->reason, sizeof instant->reason, "dropped");
        instant_complete(state, instant);
    } else {
        add_action(state, table, command);
    }
    return 0;
}
