/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the load plan. */
#include "coordinator/leader/txn/txn_plan.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "coordinator/machine/apply/kept_partitions.h"
#include "coordinator/machine/state/auto_increment.h"
#include "coordinator/machine/state/rebucket.h"

/* The plan for a table with more tablets lists only the partitions that recent versions wrote, so that
 * the cost of a small load does not grow with the table. The load asks if it needs others. */
enum { FULL_PLAN_TABLETS = 128, RECENT_VERSIONS = 32 };

static void add_node(const struct state *state, node_id node, struct msg_txn_begin_reply *reply)
{
    const struct participant_info *participant = participants_find(&state->participants, node);

    for (uint32_t i = 0; i < reply->node_count; i++)
        if (reply->nodes[i].node == node)
            return;
    struct load_plan_node *added = &reply->nodes[reply->node_count++];
    added->node = node;
    snprintf(added->rpc, sizeof added->rpc, "%s", participant != NULL ? participant->rpc : "");
}

static void add_tablet(const struct state *state, const struct tablet *tablet,
                       struct msg_txn_begin_reply *reply)
{
    struct load_plan_tablet *plan = &reply->tablets[reply->tablet_count++];

    plan->tablet = tablet->id;
    plan->replica_count = tablet->replica_count;
    plan->lagging = tablet_lagging(tablet);
    plan->catching_up = tablet_catching_up(tablet);
    plan->quorum = (uint8_t)tablet_write_quorum(tablet);
    for (uint8_t r = 0; r < tablet->replica_count; r++) {
        plan->replicas[r] = tablet->replicas[r].node;
        if (plan->replicas[r] == 0)
            plan->lagging |= (uint8_t)(1u << r);
        else
            add_node(state, tablet->replicas[r].node, reply);
    }
}

/* Call it for ascending ids. *known is the position in wanted->known, and starts at 0. */
static bool is_wanted(const struct wanted_partitions *wanted, uint32_t *known,
                      const struct partition *partition)
{
    if (wanted->to.len == 0)
        return true;
    while (*known < wanted->known_count && wanted->known[*known] < partition->id)
        ++*known;
    return (*known < wanted->known_count && wanted->known[*known] == partition->id) ||
           partition_overlaps(partition, buf_slice(&wanted->from), buf_slice(&wanted->to));
}

static bool is_recent(const struct table *table, const struct partition *partition)
{
    return partition->written != 0 && table->visible - partition->written < KNOB(RECENT_VERSIONS);
}

/* `wanted` is NULL unless the load has asked for partitions. */
static int fill_tablets(const struct state *state, const struct table *table, partition_id staged,
                        const struct wanted_partitions *wanted, struct msg_txn_begin_reply *reply)
{
    reply->tablets = tg_must_malloc((table->tablet_count + 1) * sizeof *reply->tablets);
    reply->nodes = tg_must_calloc(MIN(NODES_MAX, table->tablet_count * REPLICAS_MAX + 1),
                                  sizeof *reply->nodes);
    reply->distribution =
        tg_must_calloc(table->distribution_count + 1, sizeof *reply->distribution);
    /* A load that does not ask for the source of a rebucketing cannot conflict with it. */
    bool unpartitioned = table->partitions.kind == PARTITION_NONE;
    partition_id hidden = wanted != NULL ? 0 : rebucket_hidden(table);
    const bool all = staged != 0 || unpartitioned || table->partitions.count == 1 ||
                     table->tablet_count <= KNOB(FULL_PLAN_TABLETS);
    reply->partitions = partition_map_like(&table->partitions);
    for (uint32_t i = 0, known = 0; i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];

        if (staged != 0 ? partition->id != staged : partition->dropped != 0)
            continue;
        /* The load asks for it as if it were missing, which keeps it from being removed. */
        if (partition_is_provisional(partition) && reply->txn >= partition->wanted_below)
            continue;
        const bool is_listed = all || (wanted != NULL ? is_wanted(wanted, &known, partition)
                                                      : is_recent(table, partition));
        if (partition->id == hidden || !is_listed) {
            reply->has_more_partitions = true;
            continue;
        }
        if (partition_map_append(&reply->partitions, partition) == NULL)
            return TG_NOMEM;
        for (uint32_t bucket = 0; bucket < partition->bucket_count; bucket++)
            add_tablet(state, table->tablets[partition->first_tablet + bucket], reply);
    }
    reply->distribution_count = table->distribution_count;
    memcpy(reply->distribution, table->distribution,
           table->distribution_count * sizeof *reply->distribution);
    return 0;
}

/* A new row of a keyed table could not replace a kept row, and neither could an overwrite. The
 * leader creates no such partition in a keyed table, so those loads can ask for the ranges later. */
static void fill_kept(const struct state *state, const struct table *table, bool overwrites,
                      bool all_partitions, struct msg_txn_begin_reply *reply)
{
    if (table->kept.range_count == 0 || (table->schema.key_model == KEY_DUPLICATE && !overwrites))
        return;
    if (overwrites || all_partitions)
        reply->kept = kept_ranges(state, table);
    else
        reply->has_more_partitions = true;
}

static int fill_table(const struct state *state, const struct table *table, partition_id staged,
                      const struct wanted_partitions *wanted, struct msg_txn_begin_reply *reply)
{
    reply->table = table->id;
    reply->write_all = table->write_all;
    reply->feature_level = state->feature_level;
    reply->applied = state_log_point(state);
    reply->zones = state_table_zones(state, table);
    reply->schema = schema_share(&table->schema);
    return fill_tablets(state, table, staged, wanted, reply);
}

int txn_plan_fill_lease(const struct state *state, const struct load_lease *lease,
                        struct msg_txn_begin_reply *reply)
{
    const struct table *table = catalog_table_by_id(&state->catalog, lease->table);

    TG_CHECK(table != NULL && !table->purged);
    reply->txn = lease->first_txn;
    reply->state = TXN_PREPARE;
    reply->rowset = lease->first_rowset;
    reply->load_no = 1;
    reply->placement_epoch = table->placement_epoch;
    fill_kept(state, table, false, false, reply);
    return fill_table(state, table, 0, NULL, reply);
}

int txn_plan_fill(const struct state *state, const struct txn *txn, rowset_id rowset,
                  const struct wanted_partitions *wanted, struct msg_txn_begin_reply *reply)
{
    const struct txn_load *load = txn_find_load(txn, rowset);
    const struct table *table =
        load != NULL ? catalog_table_by_id(&state->catalog, load->table) : NULL;

    if (!table_is_live(table))
        return TG_NOT_FOUND;
    reply->txn = txn->id;
    reply->state = (enum txn_state)txn->state;
    reply->rowset = rowset;
    reply->load_no = load->load_no;
    reply->placement_epoch = load->placement_epoch;
    reply->pending = table->committed > table->visible ? table->committed : 0;
    reply->timeout_ms = txn->timeout_ms;
    snprintf(reply->label, sizeof reply->label, "%s", txn->label != NULL ? txn->label : "");
    const struct auto_range *range = auto_increment_find(table, rowset);
    if (range != NULL) {
        reply->auto_first = range->next;
        reply->auto_end = range->end;
        reply->must_scan_keys = auto_increment_must_scan(table);
    }
    fill_kept(state, table, load->commit_options.overwrite, wanted != NULL, reply);
    return fill_table(state, table, load->commit_options.staged, wanted, reply);
}
