/* SPDX-License-Identifier: Apache-2.0 */
/* Commit conditions and optimistic concurrency control.
 *
 * Doris's connectors take "transaction [N] is already ..." and "transaction [N] not found" for
 * success, so no message here may contain either. */
#include "coordinator/apply/txn_conflict.h"

#include <inttypes.h>
#include <stdlib.h>

#include "coordinator/apply/txn_check.h"

static int fail_condition(const struct table *table, const char *header, version_t given,
                          const char *detail, struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_CONFLICT,
                   "condition failed: %s is %" PRIu64
                   ", but %sthe current version of table %s is %" PRIu64
                   "; read the table again and retry in a new transaction",
                   header, given, detail, table->name, table->committed);
}

int txn_check_condition_early(const struct table *table, const struct commit_condition *condition,
                              struct tg_errmsg *msg)
{
    if (condition->has_version && condition->version < table->committed)
        return fail_condition(table, "if_version", condition->version, "", msg);
    return 0;
}

static bool share_values(const struct partition *a, const struct partition *b)
{
    for (uint32_t i = 0; i < a->range_count; i++)
        if (partition_overlaps(b, buf_slice(&a->ranges[i].from), buf_slice(&a->ranges[i].to)))
            return true;
    return false;
}

static int check_partition(const struct partition *partition, version_t since,
                           struct tg_errmsg *detail)
{
    if (partition->changed > since)
        return tg_fail(detail, TG_CONFLICT, "version %" PRIu64 " changed partition '%s' and ",
                       partition->changed, partition->name);
    return 0;
}

/* At version `since`, the values of a newer partition may have been in one that is now dropped. */
static int check_predecessors(const struct table *table, const struct partition *partition,
                              version_t since, struct tg_errmsg *detail)
{
    if (partition->created <= since)
        return 0;
    if (since < table->retention.horizon)
        return tg_fail(detail, TG_CONFLICT,
                       "that version has expired, partition '%s' is newer and ", partition->name);
    for (const struct partition *old = table->partitions.list; old < partition; old++)
        if (old->dropped > since && share_values(old, partition) &&
            check_partition(old, since, detail) != 0)
            return TG_CONFLICT;
    return 0;
}

static int check_unchanged(const struct state *state, const struct txn *txn,
                           const struct table *table, version_t since, struct tg_errmsg *detail)
{
    if (since == table->committed)
        return 0;
    if (since > table->committed)
        return TG_CONFLICT;
    struct tablet_writes *writes;
    uint32_t count = txn_summarize_writes(state, txn, table, &writes);
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < count; i++) {
        if (i > 0 && writes[i].tablet->partition == writes[i - 1].tablet->partition)
            continue;
        const struct partition *partition = tablet_partition(writes[i].tablet);
        err = check_partition(partition, since, detail);
        if (err == 0)
            err = check_predecessors(table, partition, since, detail);
    }
    free(writes);
    return err;
}

static int check_condition(const struct state *state, const struct txn *txn,
                           const struct table *table, const struct commit_condition *condition,
                           struct tg_errmsg *msg)
{
    if (condition->has_version && condition->version != table->committed)
        return fail_condition(table, "if_version", condition->version, "", msg);
    if (!condition->has_since)
        return 0;
    struct tg_errmsg detail = {{0}};
    if (check_unchanged(state, txn, table, condition->since, &detail) != 0)
        return fail_condition(table, "if_unchanged_since", condition->since, detail.text, msg);
    return 0;
}

int txn_check_commit_condition(const struct state *state, const struct txn *txn,
                               const struct commit_condition *condition, struct tg_errmsg *msg)
{
    if (!commit_condition_is_set(condition))
        return 0;
    if (txn->table_count != 1)
        return tg_fail(msg, TG_INVALID,
                       "a condition on a commit needs exactly one table, but transaction [%" PRIu64
                       "] writes %u; put the conditions on its loads",
                       txn->id, txn->table_count);
    return check_condition(state, txn, catalog_table_by_id(&state->catalog, txn->tables[0].table),
                           condition, msg);
}

static int check_concurrent_writes(const struct state *state, const struct txn *txn,
                                   const struct table *table, version_t seen, struct tg_errmsg *msg)
{
    struct tablet_writes *writes;
    uint32_t count = txn_summarize_writes(state, txn, table, &writes);
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < count; i++) {
        const struct tablet *tablet = writes[i].tablet;
        /* A rebucketing touches tablets without changing their partition. */
        if (tablet_last_touched(tablet) > seen && tablet_partition(tablet)->changed > seen)
            err = tg_fail(msg, TG_REFUSED,
                          "transaction [%" PRIu64 "] conflicts with version %" PRIu64
                          " of table %s, which wrote tablet %" PRIu64 " after version %" PRIu64
                          " that this transaction saw",
                          txn->id, tablet_last_touched(tablet), table->name, tablet->id, seen);
    }
    free(writes);
    return err;
}

static int check_table(const struct state *state, const struct txn *txn, const struct table *table,
                       struct tg_errmsg *msg)
{
    version_t seen = UINT64_MAX;
    version_t unchanged_since = table->committed; /* known to hold, as do all later versions */
    for (uint32_t i = 0; i < txn->load_count; i++) {
        const struct txn_load *load = &txn->loads[i];
        if (load->table != table->id)
            continue;
        struct commit_condition condition = load->intent.condition;
        if (condition.since >= unchanged_since && condition.since <= table->committed)
            condition.has_since = false;
        if (check_condition(state, txn, table, &condition, msg) != 0)
            return TG_CONFLICT;
        if (condition.has_since)
            unchanged_since = condition.since;
        if (load->seen_version < seen)
            seen = load->seen_version;
    }
    return table->occ ? check_concurrent_writes(state, txn, table, seen, msg) : 0;
}

int txn_check_conflicts(const struct state *state, const struct txn *txn, struct tg_errmsg *msg)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < txn->table_count; i++)
        err = check_table(state, txn, catalog_table_by_id(&state->catalog, txn->tables[i].table),
                          msg);
    return err;
}
