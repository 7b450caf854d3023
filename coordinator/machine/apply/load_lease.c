/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that grant load leases and cancel their ids, and the commands that end them. */
#include "coordinator/machine/apply/load_lease.h"

#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/state/rebucket.h"

/* These need to know of a load while it runs. */
static bool needs_begins(const struct table *table)
{
    return table->occ || schema_auto_column(&table->schema) != NULL ||
           rebucket_action(table) != NULL;
}

int load_lease_check(const struct state *state, const struct command_load_lease *command,
                     struct table **table, struct tg_errmsg *msg)
{
    const struct load_leases *leases = &state->load_leases;
    struct database *database = NULL;
    int err = participants_is_current(&state->participants, command->node, command->epoch)
                  ? catalog_find_db(&state->catalog, command->db, &database, msg)
                  : tg_fail(msg, TG_FENCED, "%s", tg_strerror(TG_FENCED));

    if (err == 0)
        err = catalog_find_table(database, command->table, table, msg);
    if (err != 0)
        return err;
    /* LOAD must see every transaction of its label that began during the lease. */
    if (needs_begins(*table) || state->limits.label_keep_ms <= LOAD_LEASE_MS)
        return tg_fail(msg, TG_REFUSED, "each load of table %s needs a begin", (*table)->name);
    if (leases->count == LOAD_LEASES_MAX ||
        load_leases_of_node(leases, command->node) >= LOAD_LEASES_PER_NODE_MAX)
        return tg_fail(msg, TG_LIMIT, "too many load leases (limit %d, and %d per participant)",
                       LOAD_LEASES_MAX, LOAD_LEASES_PER_NODE_MAX);
    return 0;
}

int apply_load_lease(struct state *state, const struct command_load_lease *command,
                     struct apply_result *result)
{
    struct table *table = NULL;
    int err = load_lease_check(state, command, &table, &result->msg);

    if (err != 0)
        return err;
    load_leases_add(&state->load_leases,
                    &(struct load_lease){.node = command->node,
                                         .epoch = command->epoch,
                                         .table = table->id,
                                         .first_txn = state->next_txn,
                                         .first_rowset = state->next_rowset,
                                         .count = command->count,
                                         .ends_ms = state->elapsed_ms + LOAD_LEASE_MS});
    result->first_leased = state->next_txn;
    state->next_txn += command->count;
    state->next_rowset += command->count;
    return 0;
}

int load_lease_cancel(struct state *state, const struct command_load_failed *command,
                      struct apply_result *result)
{
    const struct load_lease *lease = load_leases_find_open(&state->load_leases, command->txn);

    if (lease == NULL) {
        if (state->txns.evicted > command->finished_before)
            return txn_fail_needs_archive(result);
        result->repeated = true;
        return 0;
    }
    if (lease->node != command->key.node || lease->epoch != command->key.epoch)
        return tg_fail(&result->msg, TG_INVALID, "the id is leased to another participant");
    load_leases_close_id(&state->load_leases, command->txn);
    return 0;
}

static void end_for_tablet(struct state *state, tablet_id id)
{
    const struct tablet *tablet = catalog_tablet(&state->catalog, id);

    load_leases_end(&state->load_leases, tablet != NULL ? tablet->table->id : 0);
}

/* Ending a lease is always safe, so only frequent commands need a case. */
void load_leases_end_after(struct state *state, const struct command *command, bool more_lagging)
{
    switch ((int)command->type) {
    case COMMAND_LOAD_LEASE:
    case COMMAND_LOAD:
    case COMMAND_TXN_BEGIN:
    case COMMAND_LOAD_START:
    case COMMAND_LOAD_DONE:
    case COMMAND_LOAD_FAILED:
    case COMMAND_TXN_PRECOMMIT:
    case COMMAND_PRECOMMIT_COPIES:
    case COMMAND_TXN_COMMIT:
    case COMMAND_TXN_ABORT:
    case COMMAND_TXN_VISIBLE:
    case COMMAND_TXN_VISIBLE_SEALED:
    case COMMAND_TXN_EVICT:
    case COMMAND_ARCHIVE_CREATE:
    case COMMAND_HASH_STATE:
    case COMMAND_TIMELINE_EVICT:
    case COMMAND_TIMELINE_SUMMARIZE:
    case COMMAND_HOLD_SET:
    case COMMAND_HOLD_DROP:
    case COMMAND_CLEAN_BEGIN:
    case COMMAND_CLEAN_END:
    case COMMAND_CLUSTERING_MARK:
    case COMMAND_FRESHNESS_DECLARE:
    case COMMAND_EXPORT_ADVANCE:
    case COMMAND_EXPORT_ROUND:
    case COMMAND_EXPORT_SET:
    case COMMAND_BACKUP_HOLD:
    case COMMAND_BACKUP_RENEW:
    case COMMAND_ACTION_START:
    case COMMAND_ACTION_END:
    case COMMAND_LOAD_JOB_ADVANCE:
    case COMMAND_CREATE_TABLE:
        if (more_lagging) /* leased loads would go on waiting for such a replica */
            load_leases_end(&state->load_leases, 0);
        break;
    case COMMAND_REPLICA_STEPS: /* each step has ended its own */
        break;
    case COMMAND_ACTION_REQUEST:
        if (command->action_request.kind == ACTION_REBUCKET)
            load_leases_end(&state->load_leases, command->action_request.table);
        break;
    case COMMAND_REBUCKET_STEP:
        load_leases_end(&state->load_leases, command->rebucket.table);
        break;
    case COMMAND_PARTITION_ADD:
    case COMMAND_PARTITION_DROP:
        load_leases_end(&state->load_leases, command->partitions.table);
        break;
    case COMMAND_REPLICA_ADD:
    case COMMAND_REPLICA_REMOVE:
        end_for_tablet(state, command->move.tablet);
        break;
    case COMMAND_REPLICA_CATCH_UP:
        end_for_tablet(state, command->replica.tablet);
        break;
    case COMMAND_REPLICA_VERIFY:
        end_for_tablet(state, command->verify.tablet);
        break;
    case COMMAND_TABLET_REPLICATION:
        end_for_tablet(state, command->replication.tablet);
        break;
    case COMMAND_REPLICAS_COMPARED:
        end_for_tablet(state, command->compared.tablet);
        break;
    default:
        load_leases_end(&state->load_leases, 0);
    }
}
