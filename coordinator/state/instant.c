/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding of instants, and transactions seen as instants. */
#include "coordinator/state/instant.h"

#include <string.h>

#include "coordinator/state/catalog.h"

static bool validate_instant(void *record)
{
    const struct instant *instant = record;
    return (instant->txn != 0 || instant->table_count == 1) &&
           (instant->state == INSTANT_COMPLETED) == (instant->completed_us != 0);
}

RECORD_DEFINE(instant_stats, INSTANT_STATS_FIELDS, );
RECORD_DEFINE(instant_table, INSTANT_TABLE_FIELDS, );
RECORD_DEFINE(instant, INSTANT_FIELDS, .validate = validate_instant);

static uint8_t load_action(const struct catalog *catalog, const struct txn *txn)
{
    for (uint32_t i = 0; i < txn->table_count; i++) {
        const struct table *table = catalog_table_by_id(catalog, txn->tables[i].table);

        if (table == NULL || !table->schema.merge_on_write)
            return INSTANT_DELTACOMMIT;
    }
    return txn->table_count > 0 ? INSTANT_COMMIT : INSTANT_DELTACOMMIT;
}

void instant_of_txn(const struct catalog *catalog, const struct txn *txn, struct instant *instant)
{
    *instant = (struct instant){.action = load_action(catalog, txn),
                                .state = INSTANT_INFLIGHT,
                                .requested_us = txn->begin_us,
                                .txn = txn->id,
                                .txn_state = txn->state,
                                .table_count = txn->table_count};
    memcpy(instant->label, txn->label, strnlen(txn->label, LABEL_BYTES - 1));
    if (txn->reason != NULL)
        memcpy(instant->reason, txn->reason, strnlen(txn->reason, INSTANT_REASON_BYTES - 1));
    for (uint32_t i = 0; i < txn->table_count; i++) {
        struct instant_table *entry = &instant->tables[i];

        entry->table = txn->tables[i].table;
        entry->version = txn->tables[i].version;
        for (uint32_t j = 0; j < txn->load_count; j++)
            if (txn->loads[j].table == entry->table)
                entry->rows += txn->loads[j].rows;
        if (txn->tables[i].truncate)
            instant->action = INSTANT_REPLACECOMMIT;
    }
    if (txn->state == TXN_ABORTED)
        instant->action = INSTANT_ROLLBACK;
    if (txn->state == TXN_VISIBLE || txn->state == TXN_ABORTED) {
        instant->state = INSTANT_COMPLETED;
        instant->completed_us = txn->visible_us;
    } else if (txn->state == TXN_PREPARE && txn->load_count == 0) {
        instant->state = INSTANT_REQUESTED;
    }
}

const struct instant_table *instant_find_table(const struct instant *instant, table_id table)
{
    for (uint32_t i = 0; i < instant->table_count; i++)
        if (instant->tables[i].table == table)
            return &instant->tables[i];
    return NULL;
}

const char *instant_action_name(enum instant_action action)
{
    static const char *const names[INSTANT_ACTION_END] = {[INSTANT_DELTACOMMIT] = "deltacommit",
                                                          [INSTANT_REPLACECOMMIT] = "replacecommit",
                                                          [INSTANT_ROLLBACK] = "rollback",
                                                          [INSTANT_COMPACTION] = "compaction",
                                                          [INSTANT_LOGCOMPACTION] = "logcompaction",
                                                          [INSTANT_CLEAN] = "clean",
                                                          [INSTANT_SAVEPOINT] = "savepoint",
                                                          [INSTANT_ARCHIVE] = "archive",
                                                          [INSTANT_COMMIT] = "commit"};

    return names[action];
}

const char *instant_state_name(enum instant_state state)
{
    static const char *const names[] = {[INSTANT_REQUESTED] = "REQUESTED",
                                        [INSTANT_INFLIGHT] = "INFLIGHT",
                                        [INSTANT_COMPLETED] = "COMPLETED"};

    return names[state];
}
