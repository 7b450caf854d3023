/* SPDX-License-Identifier: Apache-2.0 */
/* Dropping and truncating partitions. */
#include <stdio.h>

#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/jobs.h"
#include "coordinator/machine/apply/kept_partitions.h"
#include "coordinator/machine/apply/partitions.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/apply/txn_transition.h"
#include "coordinator/machine/state/dependents.h"
#include "coordinator/machine/state/partitions.h"
#include "coordinator/machine/state/recycle_bin.h"

static const struct txn *commit_drop(struct state *state, struct table *table, const bool *named)
{
    bool has_rows[PARTITIONS_MAX] = {0};

    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *p = &table->partitions.list[i];

        /* The estimate is an upper bound, but covers only visible versions. */
        has_rows[i] = p->row_estimate > 0 || p->changed > table->visible ||
                      (p->rebucketed && p->created > table->visible);
    }
    const struct txn *txn = txn_commit_drop(state, table, named);
    kept_note_drop(table, named, has_rows);
    return txn;
}

static int replace(struct state *state, const struct command_partitions *command, bool drop,
                   struct apply_result *result)
{
    bool named[PARTITIONS_MAX] = {0};
    const struct txn *writers[PARTITIONS_MAX] = {0};
    bool any = false;
    struct table *table;
    int err = partitions_find_table(state, command, &table, result);

    if (err != 0)
        return err;
    struct partition_names names = {.map = &table->partitions};
    /* Late rows are expected if an export keeps partitions, and their commit must not fail. */
    if (drop && !command->force)
        partitions_open_txns(state, table, kept_export(state, table) == NULL, writers);
    for (uint32_t i = 0; i < command->partitions.count; i++) {
        const struct partition *given = &command->partitions.list[i];
        const struct partition *partition = partition_names_find(&names, given->name);
        if (partition == NULL || (given->id != 0 && given->id != partition->id)) {
            if (command->if_exists)
                continue;
            return tg_fail(&result->msg, TG_NOT_FOUND, "Unknown partition '%s' in table '%s'",
                           given->name, table->name);
        }
        const struct dependent blocker = {
            .txn = (struct txn *)writers[partition - table->partitions.list]};
        if (blocker.txn != NULL) {
            char failure[NAME_BYTES + 32];

            snprintf(failure, sizeof failure, "could not drop partition '%s'", partition->name);
            return dependent_refuse(state, &blocker, failure, true, &result->msg);
        }
        any = named[partition - table->partitions.list] = true;
    }
    result->repeated = !any;
    if (!any || (err = txn_check_unpublished(state, table, &result->msg)) != 0)
        return err;
    if (drop && (err = jobs_prepare_drop(state, table, &result->msg)) != 0)
        return err;
    const struct txn *txn =
        drop ? commit_drop(state, table, named) : txn_commit_truncate(state, table, named);
    for (uint32_t i = 0; drop && i < table->partitions.count; i++)
        if (named[i])
            recycle_partition(state, table, table->partitions.list[i].id, txn->commit_us,
                              command->recycle_s);
    txn_report(txn, result);
    result->time_us = txn->commit_us;
    return 0;
}

int apply_partition_drop(struct state *state, const struct command_partitions *command,
                         struct apply_result *result)
{
    return replace(state, command, true, result);
}

int apply_partition_truncate(struct state *state, const struct command_partitions *command,
                             struct apply_result *result)
{
    return replace(state, command, false, result);
}
