/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up partition keys, defines AUTO partitions and extends the plan. */
#include "participant/ingest/partitioner.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/doris_status.h"
#include "common/catalog/partition_key.h"
#include "common/catalog/period.h"
#include "common/catalog/row_key.h"

#define NO_PARTITION UINT32_MAX
#define KEPT_REASON                                                                               \
    "; its partition was dropped, and this load cannot replace the rows that an export keeps of " \
    "it; use RECOVER PARTITION, or put the row in another table"

enum {
    CREATE_BYTES_MAX = 128 * 1024 /* of definitions in one request, which becomes a log entry */
};

static int open_indexes(struct partitioner *p)
{
    struct partition kept = {.range_count = p->plan->kept.count, .ranges = p->plan->kept.list};
    const int err = partition_index_open(&p->index, &p->plan->partitions);

    if (err != 0 || kept.range_count == 0)
        return err;
    return partition_index_open(&p->kept, &(struct partition_map){.count = 1, .list = &kept});
}

int partitioner_open(struct partitioner *p, const char *names, struct tg_errmsg *msg)
{
    const struct partition_map *map = &p->plan->partitions;
    struct tg_errmsg reason;

    if (names != NULL) {
        p->named = tg_must_calloc(map->count + 1, sizeof *p->named);
        if (partition_map_select(map, names, p->named, &reason) != 0)
            return tg_fail(msg, TG_INVALID, DORIS_ANALYSIS "%.400s", reason.text);
    }
    return map->kind == PARTITION_NONE ? 0 : open_indexes(p);
}

void partitioner_close(struct partitioner *p)
{
    free(p->partitions);
    free(p->selected);
    free(p->named);
    partition_index_close(&p->index);
    partition_index_close(&p->kept);
    buf_close(&p->key);
    *p = (struct partitioner){.plan = p->plan, .log = p->log, .fetch = p->fetch, .ctx = p->ctx};
}

static uint32_t row_at(const struct row_batch *batch, uint32_t i)
{
    return batch->selected != NULL ? batch->selected[i] : i;
}

/* Valid until the next call. Allocation failure is sticky in p->key. */
static struct slice key_of(struct partitioner *p, const struct row_batch *batch, uint32_t row)
{
    const struct partition_map *map = &p->plan->partitions;
    const struct vector *columns[PARTITION_COLUMNS_MAX];

    for (uint32_t i = 0; i < map->column_count; i++)
        columns[i] = &batch->columns[map->columns[i]];
    p->key.len = 0;
    row_key_encode(columns, map->column_count, row, &p->key);
    return buf_slice(&p->key);
}

/* Returns whether every row has a partition. */
static bool look_up(struct partitioner *p, const struct row_batch *batch)
{
    const struct partition_entry *entry = NULL;
    /* Only an overwrite of a DUPLICATE table gets kept ranges. A partition of late rows may cover
     * such a range, but the new rows would be added to the kept ones instead of replacing them. */
    const bool avoids_kept = p->plan->kept.count > 0 && p->plan->schema.key_model == KEY_DUPLICATE;
    bool complete = true;

    for (uint32_t i = 0; i < batch->count; i++) {
        uint32_t row = row_at(batch, i);
        struct slice key = key_of(p, batch, row);

        /* Consecutive rows tend to share a partition. */
        if (entry == NULL || slice_compare(key, entry->from) < 0 ||
            slice_compare(key, entry->to) >= 0)
            entry = partition_index_find(&p->index, key);
        bool found = entry != NULL && (p->named == NULL || p->named[entry->partition]);
        if (found && avoids_kept)
            found = partition_index_find(&p->kept, key) == NULL;
        p->partitions[row] = found ? entry->partition : NO_PARTITION;
        complete &= found;
    }
    return complete;
}

/* ---- AUTO partitions ---- */

/* Like Doris: "p", then each value with other bytes than letters and digits in hex, and its length.
 * The leader makes the name unique. */
static int name_list_partition(const struct partition_map *map, const struct row_batch *batch,
                               uint32_t row, char name[NAME_BYTES])
{
    struct buf out = BUF_INIT;
    char fixed[TYPE_TEXT_MAX];

    for (uint32_t c = 0; c < map->column_count; c++) {
        const struct vector *column = &batch->columns[map->columns[c]];
        if (vector_is_null(column, row)) {
            buf_append_u8(&out, 'X');
            continue;
        }
        struct slice text =
            column->width == 0
                ? vector_bytes(column, row)
                : slice_of(fixed, type_print(column->type, vector_fixed(column, row), fixed));
        for (size_t i = 0; i < text.len && out.len < NAME_BYTES; i++)
            buf_printf(&out, isalnum(text.data[i]) ? "%c" : "%02x", text.data[i]);
        buf_printf(&out, "%zu", text.len);
    }
    const char *text = buf_cstr(&out);
    int err = text != NULL ? 0 : TG_NOMEM;
    snprintf(name, NAME_BYTES, "p%.49s", err == 0 ? text : "");
    buf_close(&out);
    return err;
}

static int set_bound(struct buf *bound, struct slice key)
{
    buf_clear(bound);
    buf_append(bound, key.data, key.len);
    return bound->err;
}

/* Shortens a range to the gap between the partitions around a key that has none. */
static int shorten(const struct partition_index *index, struct slice key,
                   struct partition_range *range)
{
    const uint32_t at = partition_index_seek(index, key);
    int err = 0;

    if (at > 0 && slice_compare(index->entries[at - 1].to, buf_slice(&range->from)) > 0)
        err = set_bound(&range->from, index->entries[at - 1].to);
    if (err == 0 && at < index->count &&
        slice_compare(index->entries[at].from, buf_slice(&range->to)) < 0)
        err = set_bound(&range->to, index->entries[at].from);
    return err;
}

/* Appends the partition for the row, whose key is in p->key. Returns NULL if out of memory. */
static const struct partition *define(const struct partitioner *p, const struct row_batch *batch,
                                      uint32_t row, struct partition_map *create)
{
    const struct partition_map *map = &p->plan->partitions;

    if (map->kind == PARTITION_RANGE) {
        const struct vector *column = &batch->columns[map->columns[0]];
        int64_t time = period_time_of(column->type, vector_fixed(column, row));
        struct partition *period = period_add_partition(create, column->type, "p", PERIOD_SECOND,
                                                        period_start(map->unit, time, 0),
                                                        period_start(map->unit, time, 1));
        return period != NULL && shorten(&p->index, buf_slice(&p->key), period->ranges) == 0 &&
                       shorten(&p->kept, buf_slice(&p->key), period->ranges) == 0
                   ? period
                   : NULL;
    }
    struct partition *added = partition_map_append(create, &(struct partition){0});
    if (added == NULL || name_list_partition(map, batch, row, added->name) != 0 ||
        partition_add_value(added, buf_slice(&p->key)) != 0)
        return NULL;
    return added;
}

/* A dump is restored with SQL, so a load may create only partitions that SQL can define. */
static bool is_definable(const struct partition_map *map, const struct row_batch *batch,
                         uint32_t row)
{
    for (uint32_t c = 0; c < map->column_count; c++) {
        const struct vector *column = &batch->columns[map->columns[c]];

        if (vector_is_null(column, row)) {
            if (map->kind == PARTITION_RANGE)
                return false;
        } else if (column->width == 0) {
            const struct slice text = vector_bytes(column, row);
            if (text.len > 0 && memchr(text.data, '\0', text.len) != NULL)
                return false;
        }
    }
    return true;
}

static int define_missing(struct partitioner *p, const struct row_batch *batch,
                          struct partition_map *create)
{
    const struct partition_map *map = &p->plan->partitions;
    struct partition_index defined = {0};
    size_t bytes = 0;
    int err = 0;

    for (uint32_t i = 0; err == 0 && i < batch->count && bytes < CREATE_BYTES_MAX; i++) {
        uint32_t row = row_at(batch, i);
        if (p->partitions[row] != NO_PARTITION || !is_definable(map, batch, row))
            continue;
        struct slice key = key_of(p, batch, row);
        if (key.len > PARTITION_KEY_BYTES_MAX || partition_index_find(&defined, key) != NULL ||
            partition_index_find(&p->kept, key) != NULL)
            continue;
        const struct partition *added = define(p, batch, row, create);
        err = added == NULL
                  ? TG_NOMEM
                  : partition_index_insert(&defined, (struct partition_entry){
                                                         .from = buf_slice(&added->ranges[0].from),
                                                         .to = buf_slice(&added->ranges[0].to)});
        bytes += NAME_BYTES + 2 * key.len;
    }
    partition_index_close(&defined);
    return err != 0 ? err : p->key.err;
}

/* ---- Extending the plan ---- */

static void merge_nodes(struct msg_txn_begin_reply *plan, const struct msg_txn_begin_reply *fetched)
{
    struct load_plan_node *nodes = tg_must_realloc(
        plan->nodes, ((size_t)plan->node_count + fetched->node_count + 1) * sizeof *nodes);

    plan->nodes = nodes;
    for (uint32_t i = 0; i < fetched->node_count; i++) {
        uint32_t at = 0;
        while (at < plan->node_count && nodes[at].node != fetched->nodes[i].node)
            at++;
        if (at == plan->node_count)
            nodes[plan->node_count++] = fetched->nodes[i];
    }
}

/* Known tablets keep their replicas, which may already have received rows. */
static void merge_plan(struct msg_txn_begin_reply *plan, struct msg_txn_begin_reply *fetched)
{
    struct load_plan_tablet *tablets = tg_must_realloc(
        plan->tablets, ((size_t)plan->tablet_count + fetched->tablet_count + 1) * sizeof *tablets);

    plan->tablets = tablets;
    for (uint32_t i = 0; i < fetched->partitions.count; i++) {
        struct partition *partition = &fetched->partitions.list[i];
        const struct partition *known = partition_by_id(&plan->partitions, partition->id);

        if (known != NULL) {
            partition->first_tablet = known->first_tablet;
            partition->bucket_count = known->bucket_count;
            continue;
        }
        memcpy(tablets + plan->tablet_count, fetched->tablets + partition->first_tablet,
               partition->bucket_count * sizeof *tablets);
        partition->first_tablet = plan->tablet_count;
        plan->tablet_count += partition->bucket_count;
    }
    struct partition_map old = plan->partitions;
    plan->partitions.count = fetched->partitions.count;
    plan->partitions.list = fetched->partitions.list;
    plan->has_more_partitions = fetched->has_more_partitions;
    fetched->partitions = old;
    record_close(partition_ranges_record, &plan->kept);
    plan->kept = fetched->kept;
    fetched->kept = (struct partition_ranges){0};
    merge_nodes(plan, fetched);
}

/* Asks for only the span of the rows that lack a partition, so that a load into an old partition does not
 * cost as much as the table has. Leaves *wanted empty, which means all, if that cannot be expressed. */
static void want_missing(struct partitioner *p, const struct row_batch *batch,
                         struct wanted_partitions *wanted)
{
    const struct partition_map *map = &p->plan->partitions;

    for (uint32_t i = 0; i < batch->count; i++) {
        const uint32_t row = row_at(batch, i);

        if (p->partitions[row] != NO_PARTITION)
            continue;
        const struct slice key = key_of(p, batch, row);
        if (wanted->to.len == 0 || slice_compare(key, buf_slice(&wanted->from)) < 0)
            set_bound(&wanted->from, key);
        if (slice_compare(key, buf_slice(&wanted->to)) > 0)
            set_bound(&wanted->to, key);
    }
    buf_append_u8(&wanted->to, PARTITION_KEY_END);
    wanted->known = tg_must_calloc(map->count + 1, sizeof *wanted->known);
    for (; wanted->known_count < map->count; wanted->known_count++)
        wanted->known[wanted->known_count] = map->list[wanted->known_count].id;
    if (wanted->from.err != 0 || wanted->from.len > PARTITION_KEY_BYTES_MAX ||
        wanted->to.err != 0 || wanted->to.len > PARTITION_KEY_BYTES_MAX + 1) {
        record_close(wanted_partitions_record, wanted);
        *wanted = (struct wanted_partitions){0};
    }
}

/* A load that has to ask again is likely to write many partitions, so it then gets all. `batch` is NULL for a
 * table without partition columns. */
static int extend_plan(struct partitioner *p, const struct row_batch *batch,
                       const struct partition_map *create)
{
    struct msg_txn_begin_reply fetched = {0};
    struct wanted_partitions wanted = {0};

    if (batch != NULL && !p->has_fetched)
        want_missing(p, batch, &wanted);
    p->has_fetched = true;
    int err = p->fetch(p->ctx, create, &wanted, &fetched);

    fetched.has_more_partitions &= wanted.to.len > 0; /* so that a load asks for all only once */
    record_close(wanted_partitions_record, &wanted);
    partition_index_close(&p->index);
    partition_index_close(&p->kept);
    if (err == 0)
        merge_plan(p->plan, &fetched);
    msg_txn_begin_reply_close(&fetched);
    return err != 0 ? err : open_indexes(p);
}

/* Extends the plan until it has every partition that the batch can get. */
static int find_missing(struct partitioner *p, const struct row_batch *batch, struct tg_errmsg *msg)
{
    bool progress = true;
    bool done = false;
    int err = 0;

    while (err == 0 && !done) {
        struct partition_map create = {0};
        uint32_t tablets = p->plan->tablet_count;

        if (p->plan->partitions.automatic)
            err = define_missing(p, batch, &create);
        done = create.count == 0 && !p->plan->has_more_partitions;
        if (err == 0 && create.count > 0 && !progress)
            err = tg_fail(msg, TG_REFUSED,
                          DORIS_ANALYSIS_ONLY "could not create partition %s: it overlaps another "
                                              "partition; add one for the rest of its range",
                          create.list[0].name);
        if (err == 0 && !done) {
            err = extend_plan(p, batch, &create);
            const bool found_kept_range =
                create.count > 0 && partition_ranges_overlap(&p->plan->kept, &create.list[0]);

            progress =
                p->plan->tablet_count > tablets || found_kept_range || p->plan->has_more_partitions;
            done = err == 0 && look_up(p, batch);
        }
        partition_map_close(&create);
    }
    return err;
}

/* ---- Batches ---- */

static void filter(struct partitioner *p, struct row_batch *batch, const struct field_rows *source)
{
    struct buf reason = BUF_INIT, line = BUF_INIT;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < batch->count; i++) {
        uint32_t row = row_at(batch, i);

        if (p->partitions[row] != NO_PARTITION) {
            p->selected[kept++] = row;
        } else if (error_log_wants(p->log, row)) {
            buf_clear(&reason);
            buf_append_str(&reason, "no partition for this tuple. tuple=");
            partition_key_print(&p->plan->partitions, &p->plan->schema, key_of(p, batch, row),
                                &reason);
            if (partition_index_find(&p->kept, buf_slice(&p->key)) != NULL)
                buf_append_str(&reason, KEPT_REASON);
            error_log_add(p->log, field_rows_index(source, row),
                          buf_cstr(&reason) != NULL ? (const char *)reason.data
                                                    : ERROR_LOG_NO_REASON,
                          field_rows_line(source, row, &line));
        }
    }
    batch->selected = p->selected;
    batch->count = kept;
    buf_close(&line);
    buf_close(&reason);
}

int partitioner_run(struct partitioner *p, struct row_batch *batch, const struct field_rows *source,
                    struct tg_errmsg *msg)
{
    if (p->plan->partitions.kind == PARTITION_NONE) /* a rebucketing may have hidden the only one */
        return p->plan->has_more_partitions && batch->count > 0
                   ? extend_plan(p, NULL, &(struct partition_map){0})
                   : 0;
    if (batch->rows > p->capacity) {
        free(p->partitions);
        free(p->selected);
        p->partitions = malloc(batch->rows * sizeof *p->partitions);
        p->selected = malloc(batch->rows * sizeof *p->selected);
        if (p->partitions == NULL || p->selected == NULL)
            return TG_NOMEM;
        p->capacity = batch->rows;
    }
    if (!look_up(p, batch)) {
        int err = p->named == NULL ? find_missing(p, batch, msg) : 0;
        if (err != 0)
            return err;
        filter(p, batch, source);
    }
    return p->key.err;
}

bool partitioner_keeps_row(struct partitioner *p, const struct row_batch *batch, uint32_t row,
                           uint32_t column, int64_t datetime)
{
    TG_CHECK(batch->columns[column].type.kind == TYPE_DATETIME);
    int64_t *value = (int64_t *)batch->columns[column].fixed + row;
    const int64_t stored = *value;

    if (datetime == stored)
        return true;
    *value = datetime; /* keys are encoded from the vectors */
    const struct partition_entry *entry = partition_index_find(&p->index, key_of(p, batch, row));
    *value = stored;
    return p->key.err == 0 && entry != NULL && entry->partition == p->partitions[row];
}
