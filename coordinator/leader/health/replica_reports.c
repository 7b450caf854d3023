/* SPDX-License-Identifier: Apache-2.0 */
/* Replica reports and orders. */
#include "coordinator/leader/health/replica_reports.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/machine/state/horizon.h"

enum {
    PRUNE_MS = 60000,
    ORDERED_PLAN_BYTES = 1024 * 1024, /* of index plans in one response; the rest follows later */
    ORDERED_VERSIONS_MAX = 256 * 1024 /* kept versions in one response; the rest follows later */
};

struct report_key {
    uint64_t tablet, node; /* without padding */
};

struct report_entry {
    struct report_key key;
    uint64_t epoch; /* of the participant; its totals start again with each */
    struct replica_report report;
    int64_t peak; /* see replica_reports_peak */
    UT_hash_handle hh;
};

/* The tablet, if the node has a replica of it and its table exists. */
static const struct tablet *find_placed(const struct state *state, tablet_id id, node_id node)
{
    const struct tablet *tablet = catalog_tablet(&state->catalog, id);

    return tablet != NULL && !tablet->table->purged && tablet_slot(tablet, node) >= 0 ? tablet
                                                                                      : NULL;
}

static unsigned key_hash(struct report_key key)
{
    return tablet_id_hash(key.tablet + (key.node << 24));
}

static struct report_entry *find_entry(const struct replica_reports *reports, tablet_id tablet,
                                       node_id node)
{
    struct report_key key = {tablet, node};
    struct report_entry *entry;

    HASH_FIND_BYHASHVALUE(hh, reports->entries, &key, sizeof key, key_hash(key), entry);
    return entry;
}

const struct replica_report *replica_reports_find(const struct replica_reports *reports,
                                                  tablet_id tablet, node_id node)
{
    const struct report_entry *entry = find_entry(reports, tablet, node);

    return entry != NULL ? &entry->report : NULL;
}

int64_t replica_reports_peak(const struct replica_reports *reports, const struct tablet *tablet)
{
    int64_t peak = tablet_last_touched(tablet) == 0 ? 0 : -1;

    for (unsigned slots = tablet_healthy(tablet); slots != 0; slots &= slots - 1) {
        const struct report_entry *entry =
            find_entry(reports, tablet->id, tablet->replicas[__builtin_ctz(slots)].node);

        if (entry != NULL)
            peak = MAX(peak, entry->peak);
    }
    return peak;
}

struct table_work *replica_reports_work(const struct replica_reports *reports, table_id table)
{
    struct table_work *work;

    HASH_FIND(hh, reports->work, &table, sizeof table, work);
    return work;
}

/* Removes what the state no longer has, or everything if it is NULL. */
static void prune(struct replica_reports *reports, const struct state *state)
{
    for (struct report_entry *entry = reports->entries, *next; entry != NULL; entry = next) {
        next = entry->hh.next;
        if (state != NULL &&
            find_placed(state, entry->key.tablet, (node_id)entry->key.node) != NULL)
            continue;
        HASH_DEL(reports->entries, entry);
        free(entry->report.spans);
        free(entry);
    }
    for (struct table_work *work = reports->work, *next; work != NULL; work = next) {
        next = work->hh.next;
        if (state != NULL && catalog_table_by_id(&state->catalog, work->table) != NULL)
            continue;
        HASH_DEL(reports->work, work);
        free(work);
    }
}

void replica_reports_close(struct replica_reports *reports)
{
    prune(reports, NULL);
    *reports = (struct replica_reports){0};
}

static void add_difference(struct instant_stats *stats, struct work_totals before,
                           struct work_totals now)
{
    if (now.items < before.items || now.bytes_in < before.bytes_in ||
        now.bytes_out < before.bytes_out)
        before = (struct work_totals){0}; /* the replica was replaced */
    uint64_t in = now.bytes_in - before.bytes_in;
    uint64_t out = now.bytes_out - before.bytes_out;

    stats->jobs += now.items - before.items;
    stats->bytes_written += out;
    stats->bytes_freed += in > out ? in - out : 0;
}

static void add_work(struct replica_reports *reports, const struct table *table,
                     const struct replica_report *before, const struct replica_report *now)
{
    struct table_work *work = replica_reports_work(reports, table->id);
    enum action_kind merges = table_action_count(&table->retention, ACTION_CLUSTERING) > 0
                                  ? ACTION_CLUSTERING
                                  : ACTION_COMPACT;
    bool compacts = table_action_count(&table->retention, merges) > 0;
    bool cleans = table_action_count(&table->retention, ACTION_CLEAN) > 0;

    if (work == NULL) {
        work = tg_must_calloc(1, sizeof *work);
        work->table = table->id;
        HASH_ADD(hh, reports->work, table, sizeof work->table, work);
    }
    add_difference(compacts ? &work->requested[merges] : &work->compaction, before->compaction,
                   now->compaction);
    add_difference(cleans ? &work->requested[ACTION_CLEAN] : &work->clean, before->clean,
                   now->clean);
    add_difference(&work->logcompaction, before->logcompaction, now->logcompaction);
    if (table_action_count(&table->retention, ACTION_INDEX) > 0)
        add_difference(&work->requested[ACTION_INDEX], before->indexing, now->indexing);
}

static void record(struct replica_reports *reports, const struct participant_info *participant,
                   const struct tablet *tablet, struct replica_report *report)
{
    const struct table *table = tablet->table;
    struct report_entry *entry = find_entry(reports, report->tablet, participant->node);
    const bool lags = tablet->replicas[tablet_slot(tablet, participant->node)].lagging;
    const int64_t peak =
        entry == NULL || lags ? replica_reports_peak(reports, tablet) : entry->peak;
    const int64_t bytes = (int64_t)MIN(report->live_bytes, INT64_MAX / TABLETS_MAX); /* for sums */

    /* Totals that began under an earlier leader, which counted them, are only a baseline. */
    if (entry != NULL && entry->epoch == participant->epoch)
        add_work(reports, table, &entry->report, report);
    else if (participant->registered_us > reports->since_us ||
             table->created_us > reports->since_us)
        add_work(reports, table, &(struct replica_report){0}, report);
    if (entry == NULL) {
        entry = tg_must_calloc(1, sizeof *entry);
        entry->key = (struct report_key){report->tablet, participant->node};
        HASH_ADD_BYHASHVALUE(hh, reports->entries, key, sizeof entry->key, key_hash(entry->key),
                             entry);
    }
    free(entry->report.spans);
    entry->epoch = participant->epoch;
    entry->report = *report;
    entry->peak = lags || (bytes <= peak && bytes >= peak / 2) ? peak : bytes;
    report->spans = NULL;
    report->span_count = 0;
}

void replica_reports_record(struct replica_reports *reports, const struct state *state,
                            struct msg_heartbeat *message, uint64_t now_ms)
{
    const struct participant_info *participant =
        participants_find(&state->participants, message->node);

    TG_CHECK(participant != NULL);
    if (reports->since_us == 0)
        reports->since_us = state->timestamp_us;
    for (uint32_t i = 0; i < message->report_count; i++) {
        const struct tablet *tablet = find_placed(state, message->reports[i].tablet, message->node);

        if (tablet != NULL)
            record(reports, participant, tablet, &message->reports[i]);
    }
    if (now_ms - reports->pruned_ms >= PRUNE_MS) {
        prune(reports, state);
        reports->pruned_ms = now_ms;
    }
}

/* ---- Orders ---- */

bool replica_report_has_done(const struct replica_report *report, const struct table_action *action)
{
    if (action->kind == ACTION_INDEX)
        return report->index_action >= action->id;
    return (action->kind == ACTION_CLEAN ? report->clean_action : report->compact_action) >=
           action->id;
}

/* The newest action covers the earlier ones. Clustering ends with a compaction. */
static uint64_t next_action(const struct tablet *tablet, const struct replica_report *report,
                            enum action_kind kind)
{
    const struct table_retention *retention = &tablet->table->retention;
    uint64_t id = 0;

    for (uint32_t i = 0; i < retention->action_count; i++) {
        const struct table_action *action = &retention->actions[i];

        if ((action->kind == ACTION_CLUSTERING ? ACTION_COMPACT : action->kind) != kind ||
            action->bulk_only || !table_action_covers(action, tablet->partition))
            continue;
        if (!action->started)
            break;
        if (!replica_report_has_done(report, action))
            id = action->id;
    }
    return id;
}

static bool needs_index_plan(const struct table *table, const struct replica_report *report)
{
    return table->indexes.changed_us != 0 && report->index_action != UINT64_MAX &&
           (report->index_action != table->indexes.changed_us ||
            report->index_schema != table->schema.id);
}

/* Returns the size of the plan. Without memory it is left out, and sent later. */
static size_t add_index_plan(const struct table *table, struct replica_order *order)
{
    record_encode(index_plan_record, &(struct index_plan){table->schema, table->indexes},
                  &order->index_plan);
    if (order->index_plan.err != 0)
        buf_close(&order->index_plan);
    return order->index_plan.len;
}

/* The result of horizon_allowed, which visits all tablets of the table. */
struct trim_limit {
    table_id table;
    version_t version;
    UT_hash_handle hh;
};

static version_t trim_limit_of(struct trim_limit **limits, const struct state *state,
                               const struct table *table)
{
    struct trim_limit *limit;

    HASH_FIND(hh, *limits, &table->id, sizeof table->id, limit);
    if (limit == NULL) {
        limit = tg_must_calloc(1, sizeof *limit);
        limit->table = table->id;
        limit->version = horizon_allowed(state, table, UINT64_MAX);
        HASH_ADD(hh, *limits, table, sizeof limit->table, limit);
    }
    return limit->version;
}

static void free_trim_limits(struct trim_limit *limits)
{
    struct trim_limit *limit = limits;

    HASH_CLEAR(hh, limits);
    for (struct trim_limit *next; limit != NULL; limit = next) {
        next = limit->hh.next;
        free(limit);
    }
}

/* Returns 0 unless the replica's trim mark may rise. Holds and repairs limit it as they limit the horizon. */
static version_t next_trim_mark(const struct state *state, const struct tablet *tablet,
                                const struct replica_report *report, uint64_t until_us,
                                struct trim_limit **limits)
{
    const struct table *table = tablet->table;
    version_t done = MAX(report->trim_mark, table->retention.horizon);

    if (table->schema.key_model != KEY_DUPLICATE || done >= tablet_last_touched(tablet))
        return 0;
    version_t mark = table_version_at(table, until_us);
    if (mark <= done)
        return 0;
    version_t limit = trim_limit_of(limits, state, table);
    mark = MIN(mark, limit);
    return mark > done ? mark : 0;
}

int replica_orders_build(const struct state *state, const struct msg_heartbeat *message,
                         uint64_t trim_us, struct msg_heartbeat_reply *reply)
{
    uint32_t versions = 0;
    size_t plan_bytes = 0;
    struct trim_limit *limits = NULL;
    int err = 0;

    for (uint32_t i = 0; i < message->report_count && versions < ORDERED_VERSIONS_MAX; i++) {
        const struct replica_report *report = &message->reports[i];
        const struct tablet *tablet = find_placed(state, report->tablet, message->node);

        if (tablet == NULL)
            continue;
        const struct table_retention *retention = &tablet->table->retention;
        struct replica_order order = {.tablet = tablet->id,
                                      .clustered = tablet_partition(tablet)->clustering.issued,
                                      .compact_action = next_action(tablet, report, ACTION_COMPACT),
                                      .clean_action = next_action(tablet, report, ACTION_CLEAN)};

        order.has_erasure_deadline = retention->erasure.seconds > 0;
        /* A repair could copy deleted rows back to a replica that has reported the clean. */
        if (order.has_erasure_deadline &&
            tablet->replicas[tablet_slot(tablet, message->node)].lagging)
            order.clean_action = 0;
        if (trim_us != 0) /* an action's id is the time of its request */
            order.trim_mark =
                next_trim_mark(state, tablet, report, MAX(trim_us, order.compact_action), &limits);
        bool indexes = plan_bytes < ORDERED_PLAN_BYTES && needs_index_plan(tablet->table, report);
        if (!indexes && report->retention_seq >= retention->issued.seq &&
            order.compact_action == 0 && order.clean_action == 0 && order.trim_mark == 0 &&
            report->clustered >= order.clustered)
            continue;
        if (reply->orders == NULL)
            reply->orders = tg_must_calloc(message->report_count - i, sizeof *reply->orders);
        if ((err = retention_copy(&order.retention, &retention->issued)) != 0)
            break;
        if (indexes)
            plan_bytes += add_index_plan(tablet->table, &order);
        order.required_version = tablet_required_version(tablet, retention->expired_restore);
        reply->orders[reply->order_count++] = order;
        versions += order.retention.kept_count +
                    (uint32_t)(order.retention.expired_columns.len / sizeof(version_t));
    }
    free_trim_limits(limits);
    return err;
}
