/* SPDX-License-Identifier: Apache-2.0 */
/* Attributes the bytes that replicas report to the reasons for keeping them. */
#include "coordinator/leader/retention/clean_report.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/machine/state/horizon.h"
#include "coordinator/machine/state/partitions.h"
#include "coordinator/machine/state/replica.h"

enum { READERS_LISTED_MAX = 256 };

struct weighted_span {
    version_t first, last;
    double bytes_per_version; /* of those that are stored */
};

struct usage {
    const struct table *table;
    uint64_t live_bytes, reclaimable_bytes;
    uint64_t recycled_bytes; /* the live ones that the latest rows of recycled partitions take */
    uint32_t unreported;     /* replicas */
    size_t span_count;
    struct weighted_span *spans;
};

static uint64_t count_kept(const struct retention *record, version_t first, version_t last)
{
    return first <= last ? retention_rank(record, last + 1) - retention_rank(record, first) : 0;
}

/* Returns the span's bytes if no stored version needs them: the replica has yet to free them. */
static uint64_t add_span(struct usage *usage, version_t first, version_t last, uint64_t bytes)
{
    uint64_t versions = count_kept(&usage->table->retention.issued, first, last);

    if (versions == 0)
        return first <= last ? bytes : 0;
    usage->spans[usage->span_count++] =
        (struct weighted_span){first, last, (double)bytes / (double)versions};
    return 0;
}

/* The version that keeps a dropped partition the longest. */
static version_t last_user(const struct table_retention *retention,
                           const struct partition *partition)
{
    for (uint32_t i = 0; i < retention->savepoint_count; i++) {
        version_t version = retention->savepoints[i].version;

        if (partition_exists_at(partition, version))
            return version;
    }
    return partition->dropped - 1;
}

static void add_report(struct usage *usage, const struct partition *partition, bool is_in_bin,
                       const struct replica_report *report)
{
    const struct table *table = usage->table;
    uint64_t live = report->live_bytes;
    uint64_t newest = live;

    for (uint32_t i = 0; i < report->span_count; i++) {
        const struct history_span *span = &report->spans[i];
        uint64_t unused =
            add_span(usage, span->first, MIN(span->last, table->visible), span->bytes);

        live -= MIN(live, unused);
        newest -= MIN(newest, span->bytes);
    }
    /* Replicas do not know that their partition was dropped, which made all of it history. */
    if (is_in_bin) {
        usage->recycled_bytes += MIN(newest, live);
    } else if (partition->dropped != 0 && partition->dropped <= table->visible) {
        version_t version = last_user(&table->retention, partition);

        live -= add_span(usage, version, version, newest);
    }
    usage->live_bytes += live;
    usage->reclaimable_bytes += report->reclaimable_bytes + (report->live_bytes - live);
}

/* The caller frees the spans. */
static struct usage collect_usage(const struct replica_reports *reports, const struct table *table)
{
    struct usage usage = {.table = table};
    bool in_bin[PARTITIONS_MAX] = {0};

    table_mark_recycled(table, in_bin);
    usage.spans = tg_must_calloc(
        (size_t)table->tablet_count * REPLICAS_MAX * (REPORT_SPANS_MAX + 1), sizeof *usage.spans);
    for (uint32_t i = 0; i < table->tablet_count; i++) {
        const struct tablet *tablet = table->tablets[i];
        const struct partition *partition = tablet_partition(tablet);

        for (unsigned slot = 0; slot < tablet->replica_count; slot++) {
            node_id node = tablet->replicas[slot].node;
            const struct replica_report *report = replica_reports_find(reports, tablet->id, node);

            if (report != NULL)
                add_report(&usage, partition, in_bin[partition - table->partitions.list], report);
            else if (node != 0 && tablet_last_touched(tablet) > 0)
                usage.unreported++;
        }
    }
    return usage;
}

/* The bytes that the record's versions in [first, last] need beyond those of the latest version. */
static uint64_t history_bytes(const struct usage *usage, const struct retention *record,
                              version_t first, version_t last)
{
    double bytes = 0.5; /* rounds */

    for (size_t i = 0; i < usage->span_count; i++) {
        const struct weighted_span *span = &usage->spans[i];

        bytes += span->bytes_per_version *
                 (double)count_kept(record, MAX(first, span->first), MIN(last, span->last));
    }
    return bytes < (double)usage->live_bytes ? (uint64_t)bytes : usage->live_bytes;
}

struct reason {
    const char *kind;
    const char *name; /* or NULL */
    node_id node;     /* or 0 */
    version_t version;
    bool onward;
};

static void print_reason(const struct usage *usage, struct reason reason, struct json_writer *out)
{
    version_t last = reason.onward ? usage->table->visible : reason.version;

    json_writer_object(out);
    json_member_str(out, "reason", reason.kind);
    if (reason.name != NULL)
        json_member_str(out, "name", reason.name);
    if (reason.node != 0)
        json_member_uint(out, "node", reason.node);
    json_member_uint(out, "first_version", reason.version);
    json_member_uint(out, "last_version", last);
    json_member_uint(out, "bytes",
                     history_bytes(usage, &usage->table->retention.issued, reason.version, last));
    json_writer_object_end(out);
}

/* A reason that keeps everything from `version` on, as far as that has not expired. */
static void print_limit(const struct usage *usage, const char *kind, const char *name,
                        version_t version, struct json_writer *out)
{
    version_t first = MAX(version, usage->table->retention.horizon);

    print_reason(
        usage, (struct reason){.kind = kind, .name = name, .version = first, .onward = true}, out);
}

static void print_reasons(const struct clean_view *view, const struct usage *usage, uint64_t keep,
                          version_t horizon, struct json_writer *out)
{
    const struct table *table = usage->table;
    const struct table_retention *retention = &table->retention;
    version_t repair_limit = table_horizon_limit(view->state, table);
    struct pin_iter iter = {0};
    const struct read_pin *pin;

    if (keep > 0) {
        print_limit(usage, "policy", "keep", horizon_by_count(table, keep), out);
    } else {
        print_limit(usage, "policy", "retention_seconds",
                    horizon_by_age(view->state, table, view->elapsed_ms), out);
        print_limit(usage, "policy", "retention_versions",
                    horizon_by_count(table, retention->versions), out);
    }
    if (repair_limit < table->visible)
        print_limit(usage, "replica", NULL, repair_limit, out);
    for (uint32_t i = 0; i < retention->hold_count; i++)
        print_limit(usage, "hold", retention->holds[i].name, retention->holds[i].version, out);
    for (uint32_t i = 0; i < retention->savepoint_count; i++) {
        const struct savepoint *savepoint = &retention->savepoints[i];

        print_reason(usage,
                     (struct reason){.kind = "savepoint",
                                     .name = savepoint->name,
                                     .version = savepoint->version},
                     out);
    }
    for (uint32_t i = 0; i < retention->restore_count; i++) {
        const struct restore *restore = &retention->restores[i];

        if (restore->parent < horizon && horizon < restore->version)
            print_reason(usage, (struct reason){.kind = "restore", .version = restore->parent},
                         out);
    }
    if (table->recycled_partition_count > 0) {
        json_writer_object(out);
        json_member_str(out, "reason", "recycled");
        json_member_uint(out, "bytes", usage->recycled_bytes);
        json_writer_object_end(out);
    }
    for (unsigned listed = 0;
         listed < READERS_LISTED_MAX && (pin = clean_next_pin(view, table, &iter)) != NULL;) {
        if (pin->version >= table->visible)
            continue;
        print_reason(usage,
                     (struct reason){.kind = "reader",
                                     .node = iter.node,
                                     .version = pin->version,
                                     .onward = pin->onward},
                     out);
        listed++;
    }
}

/* The commits that raising the horizon would make unreadable. Version 0 is the empty table. */
static uint64_t count_expiring(const struct table_retention *retention, version_t horizon)
{
    version_t first = MAX(retention->horizon, 1);
    uint64_t count = horizon > first ? horizon - first : 0;

    for (uint32_t i = 0; i < retention->savepoint_count; i++) {
        version_t version = retention->savepoints[i].version;
        bool saves = version >= first && version < horizon;

        for (uint32_t j = 0; j < i && saves; j++)
            saves = retention->savepoints[j].version != version;
        count -= saves;
    }
    return count;
}

void clean_report_append(const struct clean_view *view, const struct table *table, uint64_t keep,
                         bool dry_run, struct result *out)
{
    struct usage usage = collect_usage(&view->health->reports, table);
    version_t horizon = table->retention.horizon;
    version_t kept[RETENTION_KEPT_MAX];
    struct retention record;
    struct buf reasons = BUF_INIT;
    struct json_writer json;

    if (dry_run)
        horizon = horizon_allowed(view->state, table,
                                  horizon_wanted(view->state, table, keep, view->elapsed_ms));
    clean_plan_record(view, table, horizon, &record, kept);
    uint64_t stored = history_bytes(&usage, &table->retention.issued, 0, table->visible);
    uint64_t freed = stored - history_bytes(&usage, &record, 0, table->visible);

    result_text(out, dry_run ? "true" : "false");
    result_uint(out, horizon);
    result_uint(out, table->visible);
    result_uint_if(out, dry_run, count_expiring(&table->retention, horizon));
    result_uint(out, usage.live_bytes - MIN(usage.live_bytes, stored + usage.recycled_bytes));
    result_uint(out, usage.live_bytes - freed);
    result_uint(out, usage.reclaimable_bytes + freed);
    result_uint(out, usage.unreported);
    json_writer_init(&json, &reasons, 0);
    json_writer_array(&json);
    print_reasons(view, &usage, keep, horizon, &json);
    json_writer_array_end(&json);
    result_take(out, &reasons);
    free(usage.spans);
}
