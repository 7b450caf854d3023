/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which partitions the next snapshot has, updates the files of each (lake_partition.h), and writes the
 * manifests.
 *
 * A step writes only new files, and changes the state only in memory. Replaced files are retired, never
 * deleted here. So a crash leaves the table as it was, and some garbage. */
#include "participant/export/lake_step.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/check.h"
#include "common/catalog/export_partitioning.h"
#include "common/codec/msgpack.h"
#include "formats/iceberg/iceberg_metadata.h"
#include "formats/iceberg/iceberg_names.h"
#include "formats/iceberg/iceberg_schema.h"
#include "formats/iceberg/iceberg_spec.h"
#include "participant/export/lake_erasure.h"
#include "participant/export/lake_partition.h"

/* ---- Partitions that are gone ----
 *
 * While the table lacks a partition, the Iceberg table keeps the files that the partition had at
 * its last drop. While the table has it again, those files are saved outside the snapshots. */

bool lake_version_drops(const struct msg_read_point_reply *changes,
                        const struct read_point_version *version)
{
    if (version->kind != VERSION_LOAD || !version->replaces_partitions)
        return false;
    for (uint32_t i = 0; i < changes->partitions.count; i++)
        if (partition_is_dropped_by(&changes->partitions.list[i], version->version))
            return true;
    return false;
}

/* Returns the partition of this origin that one of the changes drops, or NULL. Restores and rebucketings
 * also remove partitions, but are no VERSION_LOAD. */
static const struct partition *find_dropped(const struct msg_read_point_reply *changes,
                                            partition_id origin)
{
    if (changes == NULL)
        return NULL;
    const struct partition_map *map = &changes->partitions;

    for (const struct partition *old = map->list; old < map->list + map->count; old++)
        for (uint32_t i = 0; partition_origin(old) == origin && i < changes->version_count; i++)
            if (changes->versions[i].kind == VERSION_LOAD &&
                partition_is_dropped_by(old, changes->versions[i].version))
                return old;
    return NULL;
}

static const struct partition *find_origin(const struct partition_map *map, partition_id origin)
{
    for (uint32_t i = 0; i < map->count; i++)
        if (partition_origin(&map->list[i]) == origin)
            return &map->list[i];
    return NULL;
}

/* Returns a partition of the table that has files in the ranges of `gone`, or NULL. */
static const struct partition *find_overlap(const struct lake_step *step,
                                            const struct iceberg_partition *gone)
{
    const struct partition_map *map = &step->point->partitions;
    struct cursor ranges;

    cursor_init(&ranges, gone->ranges.data, gone->ranges.len);
    for (;;) {
        const struct slice from = mp_read_bin(&ranges, SIZE_MAX);
        const struct slice to = mp_read_bin(&ranges, SIZE_MAX);

        if (ranges.err != 0) /* the end */
            return NULL;
        for (const struct partition *live = map->list; live < map->list + map->count; live++)
            if (partition_overlaps(live, from, to) &&
                iceberg_find_partition(step->contents, live->id)->file_count > 0)
                return live;
    }
}

static bool is_saved(const struct iceberg_state *state, partition_id origin)
{
    for (uint32_t i = 0; i < state->saved_count; i++)
        if (state->saved[i].origin == origin)
            return true;
    return false;
}

struct tg_errmsg lake_advise_new_location(const struct iceberg_contents *contents)
{
    const char *first = NULL, *last = NULL;
    struct tg_errmsg advice = {.text = "export to a new location"};
    uint32_t count = 0;

    for (uint32_t i = 0; i < contents->partition_count; i++) {
        const char *name = contents->partitions[i].name;

        if (!contents->partitions[i].kept)
            continue;
        first = count == 0 || strcmp(name, first) < 0 ? name : first;
        last = count == 0 || strcmp(name, last) > 0 ? name : last;
        count++;
    }
    if (count == 1)
        snprintf(advice.text, sizeof advice.text,
                 "export to a new location, which will lack partition %s and any dropped since",
                 first);
    else if (count > 1)
        snprintf(advice.text, sizeof advice.text,
                 "export to a new location, which will lack %u partitions from %s to %s and any "
                 "dropped since",
                 count, first, last);
    return advice;
}

/* Sets p->kept for a partition that is gone. A drop has a step of its own unless the
 * user has skipped it, so the files are those of the version before it. */
static int decide_kept(const struct lake_work *w, struct iceberg_partition *p)
{
    const struct lake_step *step = w->step;
    const struct msg_read_point_reply *changes = step->changes;

    if (step->skips_changes)
        return tg_fail(
            step->msg, TG_EXPIRED,
            "a partition was dropped, but the changes after version %" PRIu64
            " are no longer available, so it may lack its last rows; keep the exported "
            "files, and export to a new location, which will lack all dropped partitions",
            step->contents->version);
    if (w->has_drop && partition_by_id(&changes->partitions, p->id) == NULL)
        return tg_fail(step->msg, TG_STALE, "a dropped partition is no longer known");
    const struct partition *gone = find_dropped(changes, p->origin);

    /* An export at feature level 2 saved no files. The last exported rows then stand for those of
     * the drop. */
    p->kept = gone != NULL || (p->ranges.len > 0 && !is_saved(&step->location->state, p->origin));
    if (gone == NULL)
        return 0;
    memcpy(p->name, gone->name, sizeof p->name);
    buf_clear(&p->ranges);
    for (uint32_t i = 0; i < gone->range_count; i++) {
        mp_bin(&p->ranges, gone->ranges[i].from.data, gone->ranges[i].from.len);
        mp_bin(&p->ranges, gone->ranges[i].to.data, gone->ranges[i].to.len);
    }
    return p->ranges.err;
}

static void record_fields(const struct iceberg_contents *contents, struct iceberg_partition *p)
{
    for (uint32_t i = 0; i < contents->field_count; i++)
        *ICEBERG_APPEND(p->fields, p->field_count) = contents->fields[i];
    for (uint32_t i = 0; i < contents->former_count; i++)
        *ICEBERG_APPEND(p->former, p->former_count) = contents->former[i];
    p->spec = contents->spec;
}

/* Keeps, saves or removes the files of a partition, unless it was and stays in the table. */
static int update_presence(struct lake_work *w, struct iceberg_partition *p)
{
    const struct lake_step *step = w->step;
    struct iceberg_state *state = &step->location->state;
    const struct partition *live = partition_by_id(&step->point->partitions, p->id);
    int err = 0;

    if (live != NULL && !p->kept)
        return 0;
    live = find_origin(&step->point->partitions, p->origin);
    if (live == NULL && !p->kept && step->round->keep_dropped_partitions)
        err = decide_kept(w, p);
    for (uint32_t i = 0; p->kept && i < p->file_count; i++) /* no row of it is looked up again */
        p->files[i].keys = (struct iceberg_keys){0};
    if (p->kept && p->field_count == 0)
        record_fields(step->contents, p);
    if (err != 0 || (live == NULL && p->kept))
        return err;
    if (p->field_count > 0) {
        struct iceberg_partition *saved = ICEBERG_APPEND(state->saved, state->saved_count);

        record_copy(iceberg_partition_record, p, saved);
        saved->saved_at = step->point->version;
    }
    if (live != NULL)
        p->id = live->id;
    p->kept = false;
    p->field_count = p->former_count = 0;
    p->spec = (struct iceberg_spec){0};
    lake_partition_replace(w, p, 0, p->file_count);
    return 0;
}

/* Copies the files, because only the commit of a file's number can add it to the table. */
static int keep_again(struct lake_work *w, const struct iceberg_partition *saved)
{
    struct iceberg_contents *contents = w->step->contents;
    struct iceberg_partition empty = *saved;
    uint32_t at = 0;
    int err = 0;

    for (uint32_t i = 0; i < saved->file_count && err == 0; i++)
        err = lake_files_copy(&w->files, &saved->files[i]);
    if (err != 0)
        return err;
    while (at < contents->partition_count && contents->partitions[at].origin != saved->origin)
        at++;
    struct iceberg_partition *p =
        at < contents->partition_count
            ? &contents->partitions[at]
            : ICEBERG_APPEND(contents->partitions, contents->partition_count);

    empty.file_count = 0;
    empty.manifest = (struct iceberg_object){0};
    record_close(iceberg_partition_record, p);
    record_copy(iceberg_partition_record, &empty, p);
    lake_partition_replace(w, p, 0, 0);
    return 0;
}

static bool can_return(const struct lake_round *round, partition_id origin)
{
    for (uint32_t i = 0; i < round->origin_count; i++)
        if (round->origins[i] == origin)
            return true;
    return origin >= round->next_partition;
}

static int compare_ranges(const void *left, const void *right)
{
    const struct iceberg_partition *a = left, *b = right;
    const int order = slice_compare(buf_slice(&a->ranges), buf_slice(&b->ranges));

    return order != 0 ? order : (a->id > b->id) - (a->id < b->id);
}

static bool have_same_columns(const struct iceberg_partition *a, const struct iceberg_partition *b)
{
    const struct iceberg_partition *both[] = {a, b};
    struct buf bytes[] = {BUF_INIT, BUF_INIT};

    for (size_t i = 0; i < 2; i++)
        record_encode(iceberg_partition_record,
                      &(struct iceberg_partition){.fields = both[i]->fields,
                                                  .field_count = both[i]->field_count,
                                                  .former = both[i]->former,
                                                  .former_count = both[i]->former_count},
                      &bytes[i]);
    const bool are_equal = bytes[0].err == 0 && bytes[1].err == 0 &&
                           slice_equal(buf_slice(&bytes[0]), buf_slice(&bytes[1]));
    buf_close(&bytes[0]);
    buf_close(&bytes[1]);
    return are_equal;
}

static bool can_combine(const struct lake_round *round, const struct iceberg_partition *a,
                        const struct iceberg_partition *b)
{
    return a->kept && b->kept && slice_equal(buf_slice(&a->ranges), buf_slice(&b->ranges)) &&
           !can_return(round, a->origin) && !can_return(round, b->origin) &&
           a->file_count + b->file_count <= ICEBERG_FILES_MAX && have_same_columns(a, b) &&
           iceberg_spec_is_like(&a->spec, &b->spec);
}

/* Combines the kept partitions of one range, and leaves the list unsorted. Late rows can create and
 * drop a partition any number of times, and small files are merged only within a partition. */
static void combine_kept(struct lake_step *step)
{
    struct iceberg_partition *list = step->contents->partitions, *into = list;
    const uint32_t count = step->contents->partition_count;

    if (count < 2)
        return;
    qsort(list, count, sizeof *list, compare_ranges);
    for (struct iceberg_partition *p = list + 1; p < list + count; p++) {
        if (!can_combine(step->round, into, p)) {
            into = p;
            continue;
        }
        lake_location_retire_manifest(step->location, into);
        lake_location_retire_manifest(step->location, p);
        for (uint32_t i = 0; i < p->file_count; i++)
            *ICEBERG_APPEND(into->files, into->file_count) = p->files[i];
        p->file_count = 0;
    }
}

/* Comes before the change of the schema, which depends on the kept partitions. */
static int update_kept(struct lake_work *w)
{
    const struct lake_step *step = w->step;
    struct iceberg_state *state = &step->location->state;
    int err = 0;

    if (step->contents != &state->current) /* a detached snapshot keeps nothing */
        return 0;
    for (uint32_t i = 0; i < state->current.partition_count && err == 0; i++)
        err = update_presence(w, &state->current.partitions[i]);
    for (uint32_t i = state->saved_count; i-- > 0 && err == 0;) {
        const struct iceberg_partition *saved = &state->saved[i];

        if (find_origin(&step->point->partitions, saved->origin) != NULL)
            continue;
        if (step->round->keep_dropped_partitions &&
            find_dropped(step->changes, saved->origin) == NULL)
            err = keep_again(w, saved);
        iceberg_remove_saved(state, i);
    }
    return err;
}

static int check_columns(struct lake_step *step, struct iceberg_partition *kept, const char *cause)
{
    if (cause != NULL) /* its bounds are in the types of the former schema */
        lake_location_retire_manifest(step->location, kept);
    if (kept->field_count > 0)
        cause = iceberg_schema_conflict(step->contents, &step->point->schema, kept);
    if (cause == NULL && iceberg_spec_is_like(&kept->spec, &step->contents->spec))
        return 0;
    step->is_unexportable = true;
    return tg_fail(step->msg, TG_UNSUPPORTED,
                   "the change of %s%s needs all files rewritten, but partition %s was "
                   "dropped; undo the change, or %s",
                   cause != NULL ? "column " : "", cause != NULL ? cause : EXPORT_PARTITION_BY,
                   kept->name, lake_advise_new_location(step->contents).text);
}

static int check_overlap(struct lake_step *step, const struct iceberg_partition *kept)
{
    const struct partition *live = find_overlap(step, kept);

    if (live == NULL)
        return 0;
    step->is_unexportable = true;
    return tg_fail(step->msg, TG_CONFLICT,
                   "partition %s has rows in the range of the dropped partition %s, which "
                   "the Iceberg table keeps; move them elsewhere, then truncate and drop it",
                   live->name, kept->name);
}

/* ---- The step ---- */

static int compare_partitions(const void *left, const void *right)
{
    const struct iceberg_partition *a = left, *b = right;

    return (a->id > b->id) - (a->id < b->id);
}

static void sort_partitions(struct iceberg_contents *contents)
{
    if (contents->partition_count > 1)
        qsort(contents->partitions, contents->partition_count, sizeof *contents->partitions,
              compare_partitions);
}

/* Also sorts the list, whose ids may have changed. */
static void add_partitions(struct iceberg_contents *contents, const struct partition_map *map)
{
    const uint32_t known = contents->partition_count;

    sort_partitions(contents);
    for (uint32_t i = 0, at = 0; i < map->count; i++) {
        while (at < known && contents->partitions[at].id < map->list[i].id)
            at++;
        if (at == known || contents->partitions[at].id != map->list[i].id)
            ICEBERG_APPEND(contents->partitions, contents->partition_count)->id = map->list[i].id;
    }
    sort_partitions(contents);
}

static int update_partitions(struct lake_work *w, const char *cause)
{
    struct lake_step *step = w->step;
    const struct partition_map *map = &step->point->partitions;
    struct iceberg_contents *contents = step->contents;
    int err = 0;

    for (uint32_t i = 0; i < contents->partition_count && err == 0; i++)
        if (contents->partitions[i].kept)
            err = check_columns(step, &contents->partitions[i], cause);
    if (w->has_drop)
        combine_kept(step);
    for (uint32_t i = 0; i < contents->partition_count && err == 0; i++)
        if (contents->partitions[i].kept)
            err = lake_partition_repair_kept(w, &contents->partitions[i]);
    add_partitions(contents, map);
    for (uint32_t i = 0; i < map->count && err == 0; i++)
        err = lake_partition_update(w, &map->list[i],
                                    iceberg_find_partition(contents, map->list[i].id),
                                    cause != NULL || w->has_new_spec || w->erases_all);
    for (uint32_t i = 0; i < contents->partition_count && err == 0; i++)
        if (contents->partitions[i].kept && step->point->schema.key_model != KEY_DUPLICATE)
            err = check_overlap(step, &contents->partitions[i]);
    return err;
}

/* Applies all delete files, if the step erases. */
static int finish_erasure(struct lake_work *w)
{
    struct iceberg_contents *contents = w->step->contents;
    int err = 0;

    if (w->step->erase_mode == LAKE_NO_ERASURE)
        return 0;
    for (uint32_t i = 0; i < contents->partition_count && err == 0; i++)
        err = lake_partition_apply_deletes(w, &contents->partitions[i]);
    if (w->erases_all) {
        /* Only kept partitions still have former fields, and each lists its own. */
        contents->former_count = 0;
        contents->erased = contents->version;
    }
    return err;
}

static void remove_empty_partitions(struct iceberg_contents *contents)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < contents->partition_count; i++)
        if (contents->partitions[i].file_count > 0)
            contents->partitions[count++] = contents->partitions[i];
        else
            record_close(iceberg_partition_record, &contents->partitions[i]);
    contents->partition_count = count;
}

/* Writes none if the partition has no file of that content. */
static int write_manifest(const struct lake_work *w, struct iceberg_partition *p,
                          struct iceberg_object name, enum iceberg_content content, bool is_removed)
{
    const struct lake_step *step = w->step;
    const bool has_rows = content == ICEBERG_ROWS;
    struct buf bytes = BUF_INIT;
    int err = 0;

    p->manifest = name;
    p->manifest_snapshot = step->snapshot.id;
    const bool has_entries =
        iceberg_write_manifest(&step->location->state, step->contents,
                               &(struct iceberg_manifest){p, content, is_removed}, &bytes) > 0;

    *(has_rows ? &p->manifest_bytes : &p->delete_manifest_bytes) = bytes.len;
    if (has_entries)
        err = lake_location_add(step->location, name,
                                has_rows ? ICEBERG_MANIFEST : ICEBERG_DELETE_MANIFEST, &bytes,
                                step->msg);
    buf_close(&bytes);
    return err;
}

static void count_file(struct iceberg_snapshot *snapshot, const struct iceberg_file *file)
{
    const struct iceberg_listed data = iceberg_listed(file, ICEBERG_ROWS);
    const struct iceberg_listed deletes = iceberg_listed(file, ICEBERG_POSITION_DELETES);

    iceberg_totals_add(&snapshot->total, data);
    iceberg_totals_add(&snapshot->total_deletes, deletes);
    if (data.object.number == snapshot->list.number)
        iceberg_totals_add(&snapshot->added, data);
    if (deletes.object.number == snapshot->list.number)
        iceberg_totals_add(&snapshot->added_deletes, deletes);
}

static int write_manifests(struct lake_work *w)
{
    struct lake_step *step = w->step;
    struct lake_location *location = step->location;
    struct buf bytes = BUF_INIT;
    int err = 0;

    for (enum iceberg_content c = 0; c < ICEBERG_CONTENT_COUNT && err == 0; c++)
        err = write_manifest(w, &w->removed[c], step->snapshot.list, c, true);
    for (uint32_t i = 0; i < step->contents->partition_count && err == 0; i++) {
        struct iceberg_partition *p = &step->contents->partitions[i];
        const struct iceberg_object name = lake_location_name(location);

        for (uint32_t j = 0; j < p->file_count; j++)
            count_file(&step->snapshot, &p->files[j]);
        if (p->manifest.number == 0 && (err = write_manifest(w, p, name, ICEBERG_ROWS, false)) == 0)
            err = write_manifest(w, p, name, ICEBERG_POSITION_DELETES, false);
    }
    if (err == 0) {
        iceberg_write_manifest_list(&location->state, step->contents, w->removed, &step->snapshot,
                                    &bytes);
        err = lake_location_add(location, step->snapshot.list, ICEBERG_MANIFEST_LIST, &bytes,
                                step->msg);
    }
    buf_close(&bytes);
    return err;
}

/* Starts the step's snapshot. */
static struct lake_work *open_work(struct lake_step *step, uint64_t id, uint64_t time_us)
{
    const struct iceberg_contents *contents = step->contents;
    const struct iceberg_snapshot *merge =
        iceberg_find_snapshot(&step->location->state, ICEBERG_MERGE_BASE + contents->version);
    struct lake_work *w = tg_must_calloc(1, sizeof *w);

    step->snapshot =
        (struct iceberg_snapshot){.id = id,
                                  .parent = merge != NULL ? merge->id : contents->version,
                                  .time_us = time_us,
                                  .list = lake_location_name(step->location),
                                  .schema = contents->schema,
                                  .spec = contents->spec};
    /* A repair does not list what the snapshot that it replaces had added. Without a parent, an
     * incremental read fails instead of missing those rows. */
    if (id == contents->version && step->point != NULL)
        step->snapshot.parent = 0;
    w->step = step;
    w->files = (struct lake_files){.location = step->location,
                                   .contents = contents,
                                   .point = step->point,
                                   .snapshot = id,
                                   .file_rows = step->round->file_rows,
                                   .memory = step->round->store.memory,
                                   .stop = step->round->store.s3.stop,
                                   .msg = step->msg};
    return w;
}

/* Ends the snapshot of the step's version. */
static int finish_work(struct lake_work *w)
{
    struct iceberg_contents *contents = w->step->contents;

    remove_empty_partitions(contents);
    contents->version = w->step->point->version;
    contents->time_us = w->step->point->time_us;
    return write_manifests(w);
}

static void close_work(struct lake_work *w)
{
    lake_split_close(w->split);
    lake_files_close(&w->files);
    for (enum iceberg_content c = 0; c < ICEBERG_CONTENT_COUNT; c++)
        record_close(iceberg_partition_record, &w->removed[c]);
    free(w);
}

void lake_record_zone(struct iceberg_state *state, const struct msg_read_point_reply *point)
{
    const char *zone = table_zones_for_timestamps(&point->zones);

    snprintf(state->timestamp_zone, sizeof state->timestamp_zone, "%s",
             zone[0] != '\0' ? zone : TIME_ZONE_LEGACY);
}

/* Follows the change of the schema. A detached snapshot has no spec, because its column may be gone. */
static void update_spec(struct lake_work *w)
{
    struct lake_step *step = w->step;
    struct lake_location *location = step->location;

    w->has_new_spec =
        step->contents == &location->state.current &&
        iceberg_spec_evolve(&location->state, &step->point->schema, location->taken_spec);
    step->snapshot.spec = step->contents->spec;
    if (step->contents->spec.transform != TRANSFORM_NONE)
        w->split = lake_split_open(&w->files, step->round->reader->spools);
}

int lake_step_run(struct lake_step *step)
{
    const struct msg_read_point_reply *point = step->point, *changes = step->changes;
    struct iceberg_contents *contents = step->contents;
    const char *cause = NULL;

    TG_CHECK(point->version >= contents->version && point->schema.ttl.seconds == 0);
    TG_CHECK(changes == NULL ||
             (changes->after == contents->version && changes->version == point->version));
    if (changes != NULL && changes->schema.id != point->schema.id)
        return tg_fail(step->msg, TG_STALE, "an ALTER TABLE of %s.%s was undone during the round",
                       step->round->db, step->round->table);
    if (changes != NULL && changes->first_added_column != 0)
        iceberg_schema_forget_undone(contents, changes->first_added_column);
    const uint64_t id_base = step->erase_mode == LAKE_ERASE_AS_MERGE ? ICEBERG_MERGE_BASE : 0;
    struct lake_work *w = open_work(step, id_base + point->version, point->time_us);
    w->files.has_keys = point->schema.key_model != KEY_DUPLICATE;
    w->erases_all =
        step->erase_mode != LAKE_NO_ERASURE && lake_erasure_needs_rewrite(&step->location->state);
    w->only_loads = changes != NULL;
    for (uint32_t i = 0; changes != NULL && i < changes->version_count; i++) {
        w->only_loads &=
            changes->versions[i].kind <= VERSION_NO_ROWS && !changes->versions[i].replace;
        w->has_drop = w->has_drop || lake_version_drops(changes, &changes->versions[i]);
    }
    if (step->location->state.timestamp_zone[0] != '\0')
        lake_record_zone(&step->location->state, point);
    int err = iceberg_names_check(&point->schema, step->msg);
    step->is_unexportable |= err == TG_UNSUPPORTED;
    if (err == 0)
        err = update_kept(w);
    if (err == 0 && w->has_drop && step->round->keep_dropped_partitions)
        err = lake_location_request_sweep(step->location, step->msg); /* for LAKE_KEPT_MARKER */
    if (err == 0)
        err = iceberg_schema_evolve(&step->location->state, contents, &point->schema,
                                    &w->files.field_ids, &cause);
    if (err == 0)
        update_spec(w);
    step->snapshot.schema = contents->schema;
    for (uint32_t i = 0; i < contents->field_count; i++)
        w->ids[i] = contents->fields[i].column;
    if (err == 0 && (err = lake_files_open(&w->files)) == 0 &&
        (err = update_partitions(w, cause)) == 0 && (err = finish_erasure(w)) == 0)
        err = finish_work(w);
    close_work(w);
    return err;
}

int lake_step_append(struct lake_step *step, uint32_t *field_ids, lake_step_writer *write,
                     void *data)
{
    struct lake_work *w = open_work(step, step->point->version, step->point->time_us);

    w->files.field_ids = field_ids;
    int err = lake_files_open(&w->files);

    if (err == 0 && (err = write(w, data)) == 0)
        err = finish_work(w);
    close_work(w);
    return err;
}

int lake_step_merge(struct lake_step *step, enum key_model model)
{
    struct iceberg_contents *contents = step->contents;
    struct lake_work *w =
        open_work(step, ICEBERG_MERGE_BASE + contents->version, contents->time_us);
    int err = lake_files_open(&w->files);

    for (uint32_t i = 0; i < contents->partition_count && err == 0; i++)
        err = lake_partition_merge(w, &contents->partitions[i], model);
    if (err == 0 && step->snapshot.removed.files > 0)
        err = write_manifests(w);
    close_work(w);
    return err;
}
