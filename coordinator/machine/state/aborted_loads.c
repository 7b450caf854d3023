/* SPDX-License-Identifier: Apache-2.0 */
/* An entry copies what it shows, because the transaction soon moves to the archive. */
#include "coordinator/machine/state/aborted_loads.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/proto/msg_load_history.h"
#include "coordinator/machine/state/catalog.h"
#include "coordinator/machine/state/txn.h"

void aborted_loads_note(struct aborted_loads *loads, const struct catalog *catalog,
                        const struct txn *txn)
{
    if (txn->failed || txn->table_count == 0)
        return;
    const struct database *db = catalog_database_by_id(catalog, txn->db);
    const struct table *table = catalog_table_by_id(catalog, txn->tables[0].table);

    if (db == NULL || table == NULL)
        return;
    if (loads->list == NULL)
        loads->list = tg_must_calloc(LOAD_ERRORS_MAX, sizeof *loads->list);
    struct load_error *entry = &loads->list[loads->next];
    loads->next = (loads->next + 1) % LOAD_ERRORS_MAX;
    loads->count += loads->count < LOAD_ERRORS_MAX;

    /* The reason may quote rows of any of its tables. Without an id, reading it takes a wider grant. */
    *entry = (struct load_error){.time_us = txn->visible_us,
                                 .txn = txn->id,
                                 .status = "aborted",
                                 .loaded_table = txn->table_count == 1 ? table->id : 0};
    memcpy(entry->db, db->name, sizeof entry->db);
    memcpy(entry->table, table->name, sizeof entry->table);
    snprintf(entry->label, sizeof entry->label, "%s", txn->label);
    snprintf(entry->user, sizeof entry->user, "%s", txn->user);
    snprintf(entry->message, sizeof entry->message, "%s", txn->reason);
    for (uint32_t i = 0; i < txn->load_count; i++)
        entry->total_rows += txn->loads[i].rows;
}

void aborted_loads_close(struct aborted_loads *loads)
{
    free(loads->list);
    *loads = (struct aborted_loads){0};
}
