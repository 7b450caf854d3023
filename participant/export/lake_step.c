/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which files of each partition must be written again.
 *
 * The files of a keyed partition divide its keys among them, so a file is replaced if a difference between
 * the two versions has one of its keys. A DUPLICATE partition gets new files if it has only had loads, and
 * is otherwise replaced whole. Whatever is not known to be unchanged is read again.
 *
 * A step writes only new files, and changes the state only in memory. Replaced files are retired, never
 * deleted here. So a crash leaves the table as it was, and some garbage. */
#include "participant/export/lake_step.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/codec/msgpack.h"
#include "formats/iceberg/iceberg_metadata.h"
#include "formats/iceberg/iceberg_schema.h"
#include "participant/export/lake_files.h"
#include "participant/read/table_diff.h"

enum {
    FOUND = 1,       /* ends a difference */
    MERGE_FILES = 32 /* small files that a DUPLICATE partition collects before a merge */
};

struct work {
    struct lake_step *step;
    struct lake_files files;                         /* being written */
    uint32_t ids[COLUMNS_MAX], tablets[BUCKETS_MAX]; /* the columns and tablets of read_of() */
    struct iceberg_partition removed; /* the files that were replaced, without statistics */
    struct unresponsive_nodes unresponsive;
    bool only_loads; /* no version replaces the table, restores or reverts */
    bool has_drop;   /* some version drops partitions */
    int write_err;   /* from `files`, as opposed to a read that feeds them */
};

/* Valid until the next call. */
static struct table_read read_of(struct work *w, const struct msg_read_point_reply *point,
                                 const struct partition *partition)
{
    for (uint32_t i = 0; i < partition->bucket_count; i++)
        w->tablets[i] = partition->first_tablet + i;
    return (struct table_read){.point = point,
                               .column_count = w->step->contents->field_count,
                               .columns = w->ids,
                               .tablet_count = partition->bucket_count,
                               .tablets = w->tablets,
                               .stop = w->step->round->store.s3.stop,
                               .unresponsive = &w->unresponsive};
}

static bool is_keyed(const struct work *w)
{
    return w->step->point->schema.key_model != KEY_DUPLICATE;
}

/* ---- Replacing files ---- */

static void retire_manifest(struct lake_step *step, struct iceberg_partition *p)
{
    iceberg_retire(&step->location->state, p->manifest, lake_next_number(step->location));
    p->manifest = (struct iceberg_object){0};
}

/* Replaces p->files[begin, end) with those that were just written. */
static void replace_files(struct work *w, struct iceberg_partition *p, uint32_t begin, uint32_t end)
{
    struct lake_step *step = w->step;
    const uint32_t added = w->files.count, count = p->file_count - (end - begin) + added;

    TG_CHECK(begin <= end && end <= p->file_count && w->files.converter == NULL);
    if (added == 0 && begin == end)
        return;
    retire_manifest(step, p);
    for (uint32_t i = begin; i < end; i++) {
        struct iceberg_file *file = &p->files[i];

        iceberg_totals_add(&step->snapshot.removed, file);
        iceberg_retire(&step->location->state, file->object, lake_next_number(step->location));
        *ICEBERG_APPEND(w->removed.files, w->removed.file_count) =
            (struct iceberg_file){.object = file->object, .rows = file->rows, .bytes = file->bytes};
        record_close(iceberg_file_record, file);
    }
    p->files = tg_must_reallocarray(p->files, MAX(count, p->file_count), sizeof *p->files);
    memmove(p->files + begin + added, p->files + end, (p->file_count - end) * sizeof *p->files);
    p->file_count = count;
    for (uint32_t i = 0; i < added; i++) {
        const struct iceberg_file *file = &w->files.list[i];

        p->files[begin + i] = *file;
        iceberg_totals_add(&step->snapshot.added, file);
        step->result->rows_written += file->rows;
        step->result->bytes_written += file->bytes;
        step->result->bytes_rewritten += begin < end ? file->bytes : 0;
    }
    w->files.count = 0;
    /* A file starts at its first key, so its predecessor takes over any keys before that. */
    if (count > 0)
        buf_clear(&p->files[0].from);
}

static int on_rows(void *data, const struct vector *columns, const struct vector *versions,
                   uint32_t rows)
{
    struct work *w = data;

    (void)versions;
    return w->write_err = lake_files_add(&w->files, columns, rows);
}

/* Returns the result of a read. That is TG_INVALID if a sum does not fit its type. */
static int note_read(const struct work *w, int err)
{
    w->step->is_unexportable = err == TG_INVALID && w->write_err == 0;
    return err;
}

static int write_rows(struct work *w, const struct table_read *read)
{
    const int err = table_reader_run(w->step->round->reader, read, on_rows, w, w->step->msg);

    return err != 0 ? note_read(w, err) : lake_files_finish(&w->files);
}

/* Of a DUPLICATE partition, only all files can be rewritten. */
static int rewrite(struct work *w, const struct partition *partition, struct iceberg_partition *p,
                   uint32_t begin, uint32_t end)
{
    struct table_read read = read_of(w, w->step->point, partition);

    TG_CHECK(is_keyed(w) || (begin == 0 && end == p->file_count));
    read.in_key_order = is_keyed(w);
    if (begin > 0)
        read.from = buf_slice(&p->files[begin].from);
    if (end < p->file_count)
        read.to = buf_slice(&p->files[end].from);
    const int err = write_rows(w, &read);
    if (err == 0)
        replace_files(w, p, begin, end);
    return err;
}

/* ---- Finding changes ---- */

static int on_change(void *key, struct slice changed, struct diff_row before, struct diff_row after)
{
    (void)before, (void)after;
    buf_append(key, changed.data, changed.len);
    return ((struct buf *)key)->err != 0 ? TG_NOMEM : FOUND;
}

enum sought { CHANGED_ROW, EXPORTED_ROW };

/* Replaces `key` with the first one from `from` on that has such a row, or empties it. */
static int find_key(struct work *w, const struct partition *changed, enum sought sought,
                    struct slice from, struct buf *key)
{
    const struct msg_read_point_reply *changes = w->step->changes;
    struct table_diff diff = {.read = read_of(w, changes, changed),
                              .before = changes->after,
                              .after = sought == CHANGED_ROW ? changes->version : changes->after,
                              .all_differ = sought == EXPORTED_ROW};

    buf_clear(key);
    diff.read.from = from;
    /* A difference needs the key, even if users do not see it. */
    if (schema_has_hidden_key(&changes->schema))
        w->ids[diff.read.column_count++] = changes->schema.columns[0].id;
    const int err = table_diff_run(w->step->round->reader, &diff, on_change, key, w->step->msg);
    return err == FOUND ? 0 : note_read(w, err);
}

/* If it marks the last file, `key` is that file's first changed key. */
static int mark_changed_files(struct work *w, const struct partition *changed,
                              const struct iceberg_partition *p, bool *marked, struct buf *key)
{
    for (uint32_t i = 0; i < p->file_count; i++) {
        const int err = find_key(w, changed, CHANGED_ROW, buf_slice(&p->files[i].from), key);

        if (err != 0 || key->len == 0)
            return err;
        while (i + 1 < p->file_count &&
               slice_compare(buf_slice(&p->files[i + 1].from), buf_slice(key)) <= 0)
            i++;
        marked[i] = true;
    }
    return 0;
}

/* If the last file's first changed key, `from`, lies after all of its rows, they stay and new files follow.
 * Otherwise a table with ascending keys would rewrite up to a whole file in every round. */
static int try_append(struct work *w, const struct partition *partition,
                      const struct partition *changed, struct iceberg_partition *p,
                      struct slice from, bool *marked)
{
    struct buf old = BUF_INIT;
    int err = find_key(w, changed, EXPORTED_ROW, from, &old);

    *marked = old.len > 0;
    buf_close(&old);
    if (err != 0 || *marked)
        return err;
    struct table_read read = read_of(w, w->step->point, partition);

    read.in_key_order = true;
    read.from = from;
    if ((err = write_rows(w, &read)) == 0)
        replace_files(w, p, p->file_count, p->file_count);
    return err;
}

static int update_keyed(struct work *w, const struct partition *partition,
                        const struct partition *changed, struct iceberg_partition *p)
{
    TG_CHECK(p->file_count > 0);
    const uint32_t count = p->file_count;
    bool *marked = tg_must_calloc(count, sizeof *marked);
    struct buf key = BUF_INIT;
    int err = mark_changed_files(w, changed, p, marked, &key);

    if (err == 0 && marked[count - 1] && !lake_files_is_small(&w->files, &p->files[count - 1]))
        err = try_append(w, partition, changed, p, buf_slice(&key), &marked[count - 1]);
    buf_close(&key);
    /* Small neighbours are rewritten too, which joins them. */
    for (uint32_t i = 1; i < count; i++)
        marked[i] |= marked[i - 1] && lake_files_is_small(&w->files, &p->files[i]);
    for (uint32_t i = count - 1; i > 0; i--)
        marked[i - 1] |= marked[i] && lake_files_is_small(&w->files, &p->files[i - 1]);
    /* Backwards, so that the indexes stay valid. */
    for (uint32_t end = count; end > 0 && err == 0;) {
        uint32_t begin = end;

        while (begin > 0 && marked[begin - 1])
            begin--;
        if (begin < end)
            err = rewrite(w, partition, p, begin, end);
        end = begin > 0 ? begin - 1 : 0;
    }
    free(marked);
    return err;
}

/* Moves the small files of the present schema to the end, and merges some once they are many. */
static int merge_small_files(struct work *w, struct iceberg_partition *p)
{
    uint32_t begin = p->file_count;

    for (uint32_t i = p->file_count; i-- > 0;) {
        const struct iceberg_file file = p->files[i];

        if (file.schema == w->step->contents->schema && lake_files_is_small(&w->files, &file)) {
            p->files[i] = p->files[--begin];
            p->files[begin] = file;
        }
    }
    if (p->file_count - begin < KNOB(MERGE_FILES))
        return 0;
    uint32_t count = KNOB(MERGE_FILES);
    const int err = lake_files_merge(&w->files, p->files + begin, &count);
    if (err == 0)
        replace_files(w, p, begin, begin + count);
    return err;
}

static int update_duplicate(struct work *w, const struct partition *partition,
                            const struct partition *changed, struct iceberg_partition *p)
{
    if (!w->only_loads || changed->truncation_count > 0) {
        struct buf key = BUF_INIT;
        const int err = find_key(w, changed, CHANGED_ROW, slice_of(NULL, 0), &key);
        const bool differs = key.len > 0;

        buf_close(&key);
        return err != 0 || !differs ? err : rewrite(w, partition, p, 0, p->file_count);
    }
    struct table_read read = read_of(w, w->step->changes, changed);

    read.mode = READ_TABLET_CHANGES;
    const int err = write_rows(w, &read);
    if (err == 0)
        replace_files(w, p, p->file_count, p->file_count);
    return err;
}

/* Here and above, `partition` is in the new version's read point, `changed` is the same partition in that of the
 * changes, where it has no buckets if it is unchanged, and `p` has its files. */
static int update_partition(struct work *w, const struct partition *partition,
                            struct iceberg_partition *p, bool must_rewrite)
{
    const struct msg_read_point_reply *changes = w->step->changes;
    const struct partition *changed =
        changes != NULL ? partition_by_id(&changes->partitions, partition->id) : NULL;
    uint64_t losses = 0;

    /* Declaring data lost changes rows without a version. */
    for (uint32_t i = 0; i < partition->bucket_count; i++)
        losses += w->step->point->tablets[partition->first_tablet + i].loss_generation;
    must_rewrite |= changed == NULL || p->file_count == 0 || p->losses != losses;
    p->losses = losses;
    p->origin = partition_origin(partition);
    if (must_rewrite)
        return rewrite(w, partition, p, 0, p->file_count);
    if (changed->bucket_count == 0)
        return 0;
    return is_keyed(w) ? update_keyed(w, partition, changed, p)
                       : update_duplicate(w, partition, changed, p);
}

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

/* Sets p->kept for a partition that is gone. A drop has a step of its own unless the
 * user has skipped it, so the files are those of the version before it. */
static int decide_kept(const struct work *w, struct iceberg_partition *p)
{
    const struct lake_step *step = w->step;
    const struct msg_read_point_reply *changes = step->changes;

    if (step->skips_changes)
        return tg_fail(step->msg, TG_EXPIRED,
                       "a partition was dropped, but the changes after version %" PRIu64
                       " are no longer available, so it may lack its last rows; export to a new "
                       "location",
                       step->contents->version);
    if (w->has_drop && partition_by_id(&changes->partitions, p->id) == NULL)
        return tg_fail(step->msg, TG_STALE, "a dropped partition is no longer known");
    const struct partition *gone = find_dropped(changes, p->origin);

    /* Feature level 2 saves no files. The last exported rows then stand for those of the drop. */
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
}

/* Keeps, saves or removes the files of a partition, unless it was and stays in the table. */
static int update_presence(struct work *w, struct iceberg_partition *p)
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
    if (p->kept && p->field_count == 0 && step->point->feature_level >= 3)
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
    replace_files(w, p, 0, p->file_count);
    return 0;
}

/* Copies the files, because only the commit of a file's number can add it to the table. */
static int keep_again(struct work *w, const struct iceberg_partition *saved)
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
    replace_files(w, p, 0, 0);
    return 0;
}

/* Comes before the change of the schema, which depends on the kept partitions. */
static int update_kept(struct work *w)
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
        retire_manifest(step, kept);
    if (kept->field_count > 0)
        cause = iceberg_schema_conflict(step->contents, &step->point->schema, kept);
    if (cause == NULL)
        return 0;
    step->is_unexportable = true;
    return tg_fail(step->msg, TG_UNSUPPORTED,
                   "the change of column %s needs all files rewritten, but partition %s was "
                   "dropped; undo the change, or export to a new location",
                   cause, kept->name);
}

static int check_overlap(struct lake_step *step, const struct iceberg_partition *kept)
{
    const struct partition *live = find_overlap(step, kept);

    if (live == NULL)
        return 0;
    step->is_unexportable = true;
    return tg_fail(step->msg, TG_CONFLICT,
                   "partition %s has rows in the range of the dropped partition %s, which "
                   "the Iceberg table keeps; move them elsewhere and truncate it",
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

static int update_partitions(struct work *w, const char *cause)
{
    struct lake_step *step = w->step;
    const struct partition_map *map = &step->point->partitions;
    struct iceberg_contents *contents = step->contents;
    int err = 0;

    for (uint32_t i = 0; i < contents->partition_count && err == 0; i++)
        if (contents->partitions[i].kept)
            err = check_columns(step, &contents->partitions[i], cause);
    add_partitions(contents, map);
    for (uint32_t i = 0; i < map->count && err == 0; i++)
        err = update_partition(w, &map->list[i], iceberg_find_partition(contents, map->list[i].id),
                               cause != NULL);
    for (uint32_t i = 0; i < contents->partition_count && err == 0; i++)
        if (contents->partitions[i].kept)
            err = check_overlap(step, &contents->partitions[i]);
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

static int write_manifest(const struct work *w, struct iceberg_partition *p,
                          struct iceberg_object name)
{
    const struct lake_step *step = w->step;
    struct buf bytes = BUF_INIT;

    p->manifest = name;
    p->manifest_snapshot = step->snapshot.id;
    iceberg_write_manifest(&step->location->state, step->contents, p, p == &w->removed, &bytes);
    p->manifest_bytes = bytes.len;
    const int err = lake_location_add(step->location, name, ICEBERG_MANIFEST, &bytes, step->msg);
    buf_close(&bytes);
    return err;
}

static int write_manifests(struct work *w)
{
    struct lake_step *step = w->step;
    struct lake_location *location = step->location;
    struct buf bytes = BUF_INIT;
    int err = w->removed.file_count > 0 ? write_manifest(w, &w->removed, step->snapshot.list) : 0;

    for (uint32_t i = 0; i < step->contents->partition_count && err == 0; i++) {
        struct iceberg_partition *p = &step->contents->partitions[i];

        for (uint32_t j = 0; j < p->file_count; j++)
            iceberg_totals_add(&step->snapshot.total, &p->files[j]);
        if (p->manifest.number == 0)
            err = write_manifest(w, p, lake_location_name(location));
    }
    if (err == 0) {
        iceberg_write_manifest_list(&location->state, step->contents, &w->removed, &step->snapshot,
                                    &bytes);
        err = lake_location_add(location, step->snapshot.list, ICEBERG_MANIFEST_LIST, &bytes,
                                step->msg);
    }
    buf_close(&bytes);
    return err;
}

/* Starts the step's snapshot. */
static struct work *open_work(struct lake_step *step, uint64_t id, uint64_t time_us)
{
    const struct iceberg_contents *contents = step->contents;
    const struct iceberg_snapshot *merge =
        iceberg_find_snapshot(&step->location->state, ICEBERG_MERGE_BASE + contents->version);
    struct work *w = tg_must_calloc(1, sizeof *w);

    step->snapshot =
        (struct iceberg_snapshot){.id = id,
                                  .parent = merge != NULL ? merge->id : contents->version,
                                  .time_us = time_us,
                                  .list = lake_location_name(step->location),
                                  .schema = contents->schema};
    w->step = step;
    w->files = (struct lake_files){.location = step->location,
                                   .contents = contents,
                                   .point = step->point,
                                   .snapshot = id,
                                   .file_rows = step->round->file_rows,
                                   .stop = step->round->store.s3.stop,
                                   .msg = step->msg};
    return w;
}

static void close_work(struct work *w)
{
    lake_files_close(&w->files);
    record_close(iceberg_partition_record, &w->removed);
    free(w);
}

int lake_step_run(struct lake_step *step)
{
    const struct msg_read_point_reply *point = step->point, *changes = step->changes;
    struct iceberg_contents *contents = step->contents;
    const char *cause = NULL;

    TG_CHECK(point->version > contents->version && point->schema.ttl.seconds == 0);
    TG_CHECK(changes == NULL ||
             (changes->after == contents->version && changes->version == point->version));
    struct work *w = open_work(step, point->version, point->time_us);
    w->only_loads = changes != NULL;
    for (uint32_t i = 0; changes != NULL && i < changes->version_count; i++) {
        w->only_loads &=
            changes->versions[i].kind <= VERSION_NO_ROWS && !changes->versions[i].replace;
        w->has_drop = w->has_drop || lake_version_drops(changes, &changes->versions[i]);
    }
    int err = update_kept(w);
    if (err == 0)
        err = iceberg_schema_evolve(&step->location->state, contents, &point->schema, &cause);
    step->snapshot.schema = contents->schema;
    for (uint32_t i = 0; i < contents->field_count; i++)
        w->ids[i] = contents->fields[i].column;
    if (err == 0 && (err = lake_files_open(&w->files)) == 0 &&
        (err = update_partitions(w, cause)) == 0) {
        remove_empty_partitions(contents);
        contents->version = point->version;
        contents->time_us = point->time_us;
        err = write_manifests(w);
    }
    close_work(w);
    return err;
}

int lake_step_merge(struct lake_step *step)
{
    struct iceberg_contents *contents = step->contents;
    struct work *w = open_work(step, ICEBERG_MERGE_BASE + contents->version, contents->time_us);
    int err = lake_files_open(&w->files);

    for (uint32_t i = 0; i < contents->partition_count && err == 0; i++)
        if (!contents->partitions[i].kept)
            err = merge_small_files(w, &contents->partitions[i]);
    if (err == 0 && w->removed.file_count > 0)
        err = write_manifests(w);
    close_work(w);
    return err;
}
