/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which files of each partition must be written again.
 *
 * A keyed partition follows the difference between the two versions: its new rows are appended, and its old
 * rows are removed from the files that have them (lake_keys.h). Each key therefore has at most one row that is
 * not deleted. A DUPLICATE partition gets new files if it has only had loads, and is otherwise replaced whole.
 * Whatever is not known to be unchanged is read again.
 *
 * A step writes only new files, and changes the state only in memory. Replaced files are retired, never
 * deleted here. So a crash leaves the table as it was, and some garbage. */
#include "participant/export/lake_step.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/base/log.h"
#include "common/codec/msgpack.h"
#include "common/types/type_widen.h"
#include "formats/iceberg/iceberg_metadata.h"
#include "formats/iceberg/iceberg_schema.h"
#include "participant/read/table_diff.h"

enum {
    FOUND = 1,                      /* ends a difference */
    MERGE_FILES = 32,               /* small files that a partition collects before a merge */
    REMOVED_KEYS_MAX = 1024 * 1024, /* held at once, at 40 bytes each */
    DELETED_FRACTION = 5, /* of its rows, beyond which a file is rewritten even for merge-on-read */
    APPEND_BATCH_BYTES = 1024 * 1024
};

struct work {
    struct lake_step *step;
    struct lake_files files;                         /* being written */
    uint32_t ids[COLUMNS_MAX], tablets[BUCKETS_MAX]; /* the columns and tablets of read_of() */
    /* The files of each content that were replaced, without statistics. */
    struct iceberg_partition removed[ICEBERG_CONTENT_COUNT];
    struct iceberg_partition *rewritten; /* the partition, while a checkpoint may record `files` */
    uint32_t files_written;              /* before those */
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

/* Retires the data file or its delete file. One that this step has written is simply left as garbage. */
static void retire_file(struct work *w, const struct iceberg_file *file,
                        enum iceberg_content content)
{
    struct lake_step *step = w->step;
    const struct iceberg_listed old = iceberg_listed(file, content);
    struct iceberg_partition *removed = &w->removed[content];

    if (old.object.number == 0 || old.object.number == lake_next_number(step->location))
        return;
    iceberg_totals_add(
        content == ICEBERG_ROWS ? &step->snapshot.removed : &step->snapshot.removed_deletes, old);
    iceberg_retire(&step->location->state, old.object, lake_next_number(step->location));
    struct iceberg_file *entry = ICEBERG_APPEND(removed->files, removed->file_count);

    *entry =
        (struct iceberg_file){.object = file->object, .rows = file->rows, .bytes = file->bytes};
    if (content == ICEBERG_POSITION_DELETES)
        entry->deletes = file->deletes;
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
        retire_file(w, &p->files[i], ICEBERG_ROWS);
        retire_file(w, &p->files[i], ICEBERG_POSITION_DELETES);
        record_close(iceberg_file_record, &p->files[i]);
    }
    p->files = tg_must_reallocarray(p->files, MAX(count, p->file_count), sizeof *p->files);
    memmove(p->files + begin + added, p->files + end, (p->file_count - end) * sizeof *p->files);
    p->file_count = count;
    for (uint32_t i = 0; i < added; i++) {
        const struct iceberg_file *file = &w->files.list[i];

        p->files[begin + i] = *file;
        step->result->rows_written += file->rows;
        step->result->bytes_written += file->bytes;
        step->result->bytes_rewritten += begin < end ? file->bytes : 0;
    }
    w->files_written += added;
    w->files.count = 0;
    /* A file starts at its first key, so its predecessor takes over any keys before that. */
    if (count > 0)
        buf_clear(&p->files[0].from);
}

static bool is_checkpoint_due(const struct work *w)
{
    return w->rewritten != NULL &&
           lake_checkpoint_is_due(w->step->checkpoint, w->files_written + w->files.count);
}

static int save_checkpoint(struct work *w, uint32_t tablets)
{
    return lake_checkpoint_save(w->step->checkpoint, w->rewritten, &w->files, tablets,
                                w->files_written + w->files.count);
}

static int on_rows(void *data, const struct vector *columns, const struct vector *versions,
                   uint32_t rows)
{
    struct work *w = data;

    (void)versions;
    w->write_err = lake_files_add(&w->files, columns, 0, rows);
    if (w->write_err == 0 && is_keyed(w) && is_checkpoint_due(w))
        w->write_err = save_checkpoint(w, 0);
    return w->write_err;
}

/* Returns the result of a read. That is TG_INVALID if a sum does not fit its type. */
static int note_read(const struct work *w, int err)
{
    w->step->has_read_failed = err != 0 && err != TG_CANCELED && w->write_err == 0;
    w->step->is_unexportable = err == TG_INVALID && w->write_err == 0;
    return err;
}

static int add_rows(struct work *w, const struct table_read *read)
{
    return note_read(w, table_reader_run(w->step->round->reader, read, on_rows, w, w->step->msg));
}

/* Replaces p->files[begin, end) with what was added, unless that has failed with `err`. */
static int finish_files(struct work *w, struct iceberg_partition *p, uint32_t begin, uint32_t end,
                        int err)
{
    if (err == 0 && (err = lake_files_finish(&w->files)) == 0)
        replace_files(w, p, begin, end);
    return err;
}

/* The rows of a DUPLICATE tablet have no order in which a read could resume. */
static int add_tablets(struct work *w, const struct partition *partition, uint32_t first)
{
    int err = 0;

    for (uint32_t i = first; i < partition->bucket_count && err == 0; i++) {
        struct table_read read = read_of(w, w->step->point, partition);

        read.tablets += i;
        read.tablet_count = 1;
        if (is_checkpoint_due(w) && (err = lake_files_finish(&w->files)) == 0)
            err = save_checkpoint(w, i);
        if (err == 0)
            err = add_rows(w, &read);
    }
    return err;
}

/* Replaces all files. Those of a keyed partition are then in key order. */
static int rewrite(struct work *w, const struct partition *partition, struct iceberg_partition *p)
{
    struct table_read read = read_of(w, w->step->point, partition);
    struct lake_progress done = {0};
    int err = 0;

    if (w->step->checkpoint != NULL) {
        done = lake_checkpoint_adopt(w->step->checkpoint, p, &w->files);
        w->rewritten = p;
    }
    read.in_key_order = true;
    read.from = done.from;
    if (!done.is_complete)
        err = is_keyed(w) ? add_rows(w, &read) : add_tablets(w, partition, done.tablets);
    w->rewritten = NULL;
    return finish_files(w, p, 0, p->file_count, err);
}

/* ---- Finding changes ---- */

static int on_change(void *key, struct slice changed, struct diff_row before, struct diff_row after)
{
    (void)before, (void)after;
    buf_append(key, changed.data, changed.len);
    return ((struct buf *)key)->err != 0 ? TG_NOMEM : FOUND;
}

/* Runs a difference between the exported version and the new one. */
static int compare(struct work *w, const struct partition *changed, struct slice from,
                   table_diff_change *change, void *data)
{
    const struct msg_read_point_reply *changes = w->step->changes;
    struct table_diff diff = {
        .read = read_of(w, changes, changed), .before = changes->after, .after = changes->version};

    diff.read.from = from;
    /* A difference needs the key, even if users do not see it. */
    if (schema_has_hidden_key(&changes->schema))
        w->ids[diff.read.column_count++] = changes->schema.columns[0].id;
    const int err = table_diff_run(w->step->round->reader, &diff, change, data, w->step->msg);
    return err == FOUND ? 0 : note_read(w, err);
}

/* Replaces `key` with the first changed one from `from` on, or empties it. */
static int find_change(struct work *w, const struct partition *changed, struct slice from,
                       struct buf *key)
{
    buf_clear(key);
    return compare(w, changed, from, on_change, key);
}

/* ---- Keyed partitions without key files ---- */

static struct table_read read_of_file(struct work *w, const struct msg_read_point_reply *point,
                                      const struct partition *partition,
                                      const struct iceberg_partition *p, uint32_t index)
{
    struct table_read read = read_of(w, point, partition);

    read.in_key_order = true;
    read.from = buf_slice(&p->files[index].from);
    if (index + 1 < p->file_count)
        read.to = buf_slice(&p->files[index + 1].from);
    return read;
}

/* Feature level 2 replaces each file that has a changed key in its range. */
static int rewrite_ranges(struct work *w, const struct partition *partition,
                          const struct partition *changed, struct iceberg_partition *p)
{
    struct buf key = BUF_INIT;
    int err = 0;

    for (uint32_t i = 0; i < p->file_count && err == 0;) {
        err = find_change(w, changed, buf_slice(&p->files[i].from), &key);
        if (err != 0 || key.len == 0)
            break;
        while (i + 1 < p->file_count &&
               slice_compare(buf_slice(&p->files[i + 1].from), buf_slice(&key)) <= 0)
            i++;
        const struct table_read read = read_of_file(w, w->step->point, partition, p, i);
        const uint32_t later = p->file_count - i - 1;

        err = finish_files(w, p, i, i + 1, add_rows(w, &read));
        i = p->file_count - later;
    }
    buf_close(&key);
    return err;
}

static int on_exported_key(void *data, struct slice key, struct diff_row before,
                           struct diff_row after)
{
    struct lake_key_file *keys = data;

    (void)before, (void)after;
    lake_key_file_add(keys, key);
    return keys->hashes.err;
}

/* Writes the key files from the exported version. Clears *is_exact if that does not match the files. */
static int add_key_files(struct work *w, const struct partition *changed,
                         struct iceberg_partition *p, bool *is_exact)
{
    const struct msg_read_point_reply *changes = w->step->changes;
    uint32_t ids[COLUMNS_MAX];
    int err = 0;

    for (uint32_t i = 0; i < changes->schema.key_count; i++)
        ids[i] = changes->schema.columns[i].id;
    for (uint32_t i = 0; i < p->file_count && err == 0 && *is_exact; i++) {
        struct table_diff diff = {.read = read_of_file(w, changes, changed, p, i),
                                  .before = changes->after,
                                  .after = changes->after,
                                  .all_differ = true};
        struct lake_key_file keys = {0};

        diff.read.columns = ids;
        diff.read.column_count = changes->schema.key_count;
        err = table_diff_run(w->step->round->reader, &diff, on_exported_key, &keys, w->step->msg);
        *is_exact = keys.hashes.len == p->files[i].rows * sizeof(uint64_t);
        if (err == 0 && *is_exact)
            err = lake_key_file_finish(&keys, w->step->location, &p->files[i].keys, w->step->msg);
        buf_close(&keys.hashes);
    }
    return err;
}

/* ---- Keyed partitions ---- */

/* A part of the difference, with at most REMOVED_KEYS_MAX old rows. */
struct batch {
    struct work *work;
    struct vector *columns; /* new rows that are yet to be added to the files */
    struct lake_removed removed;
    struct buf next; /* the key at which the following part starts; empty if there is none */
};

static int flush_batch(struct batch *b)
{
    struct work *w = b->work;

    w->write_err = lake_files_add(&w->files, b->columns, 0, b->columns[0].rows);
    for (uint32_t i = 0; i < w->step->contents->field_count; i++)
        vector_clear(&b->columns[i]);
    return w->write_err;
}

static int on_keyed_change(void *data, struct slice key, struct diff_row before,
                           struct diff_row after)
{
    struct batch *b = data;
    size_t bytes = 0;

    if (b->removed.count == KNOB(REMOVED_KEYS_MAX))
        return on_change(&b->next, key, before, after);
    int err = before.columns != NULL ? lake_removed_add(&b->removed, key) : 0;
    for (uint32_t i = 0;
         after.columns != NULL && i < b->work->step->contents->field_count && err == 0; i++) {
        struct vector *column = &b->columns[i];

        err = vector_append_row(column, &after.columns[i], after.row);
        bytes += column->bytes_len + (size_t)column->rows * MAX(column->width, sizeof(uint32_t));
    }
    return err != 0 || bytes < APPEND_BATCH_BYTES ? err : flush_batch(b);
}

static bool needs_purge(const struct work *w, const struct iceberg_file *file, uint64_t more)
{
    return !w->step->round->merge_on_read ||
           (file->deletes.rows + more) * DELETED_FRACTION > file->rows;
}

/* Returns where the rows of the file of rows[end - 1] begin. */
static uint32_t first_of_file(const struct lake_row *rows, uint32_t end)
{
    uint32_t begin = end - 1;

    while (begin > 0 && rows[begin - 1].file == rows[end - 1].file)
        begin--;
    return begin;
}

/* Whether removing the rows would rewrite most of the partition. Rewriting all of it then costs little more,
 * and puts it in key order again. */
static bool purges_most(const struct work *w, const struct iceberg_partition *p,
                        const struct lake_row *rows, uint32_t count)
{
    uint64_t all = 0, purged = 0;

    for (uint32_t i = 0; i < p->file_count; i++)
        all += p->files[i].rows - p->files[i].deletes.rows;
    for (uint32_t end = count, begin; end > 0; end = begin) {
        const struct iceberg_file *file = &p->files[rows[begin = first_of_file(rows, end)].file];

        if (needs_purge(w, file, end - begin))
            purged += file->rows - file->deletes.rows - (end - begin);
    }
    return 2 * purged > all - count;
}

/* Removes rows that are all in one file. */
static int remove_rows(struct work *w, struct iceberg_partition *p, const struct lake_row *rows,
                       uint32_t count)
{
    struct iceberg_file *file = &p->files[rows->file];
    struct iceberg_deletes deletes;
    struct buf deleted = BUF_INIT;
    int err = lake_deleted_read(w->step->location, file, &deleted, w->step->msg);

    for (uint32_t i = 0; i < count && err == 0; i++)
        deleted.data[rows[i].row / 8] |= (uint8_t)(1 << rows[i].row % 8);
    if (err == 0 && needs_purge(w, file, count)) {
        if (file->deletes.rows + count < file->rows)
            err = lake_files_purge(&w->files, file, buf_slice(&deleted));
        err = finish_files(w, p, rows->file, rows->file + 1, err);
    } else if (err == 0 && (err = lake_files_add_deletes(&w->files, file, buf_slice(&deleted),
                                                         &deletes)) == 0) {
        TG_CHECK(deletes.rows == file->deletes.rows + count);
        retire_manifest(w->step, p);
        retire_file(w, file, ICEBERG_POSITION_DELETES);
        file->deletes = deletes;
        w->step->result->bytes_written += deletes.bytes;
    }
    buf_close(&deleted);
    return err;
}

/* Applies the part of the difference that starts at `from`, unless it clears *is_exact. */
static int apply_batch(struct batch *b, const struct partition *changed,
                       struct iceberg_partition *p, struct slice from, bool *is_exact)
{
    struct work *w = b->work;
    const uint32_t old_files = p->file_count;
    int err = compare(w, changed, from, on_keyed_change, b);

    if ((err = finish_files(w, p, old_files, old_files, err != 0 ? err : flush_batch(b))) != 0 ||
        (err = lake_removed_find(&b->removed, w->step->location, p->files, old_files,
                                 w->step->msg)) != 0)
        return err;
    const struct lake_row *rows = (const void *)b->removed.rows.data;
    const uint32_t count = (uint32_t)(b->removed.rows.len / sizeof *rows);

    if (count != b->removed.count)
        log_warn(
            "export",
            "key files do not identify the changed rows; rewriting table=%s.%s keys=%u rows=%u",
            w->step->round->db, w->step->round->table, b->removed.count, count);
    *is_exact = count == b->removed.count && !purges_most(w, p, rows, count);
    /* Backwards, so that the indexes of the files stay valid. */
    for (uint32_t end = count, begin; end > 0 && err == 0 && *is_exact; end = begin) {
        begin = first_of_file(rows, end);
        err = remove_rows(w, p, rows + begin, end - begin);
    }
    return err;
}

/* Clears *is_exact if the files are left incomplete, so that the partition must be rewritten. */
static int apply_changes(struct work *w, const struct partition *changed,
                         struct iceberg_partition *p, bool *is_exact)
{
    const struct iceberg_contents *contents = w->step->contents;
    const struct schema *schema = &w->step->changes->schema;
    struct batch b = {.work = w,
                      .columns = tg_must_calloc(contents->field_count, sizeof *b.columns)};
    int err = 0;

    for (uint32_t i = 0; i < contents->field_count; i++) {
        vector_init(&b.columns[i], contents->fields[i].type);
        /* A difference has the wider type of a column that a restore has narrowed. */
        *is_exact &=
            type_equal(contents->fields[i].type, schema->columns[schema_declared(schema, i)].type);
    }
    if (*is_exact && p->files[0].keys.object.number == 0)
        err = add_key_files(w, changed, p, is_exact);
    for (bool more = true; more && err == 0 && *is_exact; more = b.next.len > 0) {
        struct buf from = b.next;

        buf_init(&b.next);
        err = apply_batch(&b, changed, p, buf_slice(&from), is_exact);
        lake_removed_close(&b.removed);
        buf_close(&from);
    }
    for (uint32_t i = 0; i < contents->field_count; i++)
        vector_close(&b.columns[i]);
    free(b.columns);
    buf_close(&b.next);
    return err;
}

static int update_keyed(struct work *w, const struct partition *partition,
                        const struct partition *changed, struct iceberg_partition *p)
{
    TG_CHECK(p->file_count > 0);
    if (!w->files.has_keys && p->files[0].keys.object.number == 0)
        return rewrite_ranges(w, partition, changed, p);
    bool is_exact = w->files.has_keys;
    const int err = apply_changes(w, changed, p, &is_exact);

    return err != 0 || is_exact ? err : rewrite(w, partition, p);
}

/* ---- Merging ---- */

static bool may_merge(const struct work *w, const struct iceberg_file *file)
{
    return file->schema == w->step->contents->schema && lake_files_is_small(&w->files, file);
}

static int compare_sizes(const void *left, const void *right)
{
    const struct iceberg_file *a = left, *b = right;

    return (a->rows > b->rows) - (a->rows < b->rows);
}

/* Once small files are many, moves them to the end and merges the smallest. A file is included only if it
 * has no more rows than the smaller ones together, so a row is rewritten only as its file doubles. */
static int merge_small_files(struct work *w, struct iceberg_partition *p)
{
    uint32_t begin = p->file_count, small = 0, count = 2;
    uint64_t rows = 0;

    for (uint32_t i = 0; i < p->file_count; i++)
        small += may_merge(w, &p->files[i]);
    if (small < KNOB(MERGE_FILES))
        return 0;
    for (uint32_t i = p->file_count; i-- > 0;) {
        const struct iceberg_file file = p->files[i];

        if (may_merge(w, &file)) {
            p->files[i] = p->files[--begin];
            p->files[begin] = file;
        }
    }
    qsort(p->files + begin, small, sizeof *p->files, compare_sizes);
    for (uint32_t i = 0; i < KNOB(MERGE_FILES); rows += p->files[begin + i++].rows)
        if (p->files[begin + i].rows <= rows)
            count = i + 1;
    const int err = lake_files_merge(&w->files, p->files + begin, &count);
    return finish_files(w, p, begin, begin + count, err);
}

static int remove_delete_files(struct work *w, struct iceberg_partition *p)
{
    int err = 0;

    for (uint32_t i = 0; i < p->file_count && err == 0; i++)
        if (p->files[i].deletes.rows > 0)
            err = finish_files(w, p, i, i + 1, lake_files_copy(&w->files, &p->files[i]));
    return err;
}

/* ---- Partitions ---- */

static int update_duplicate(struct work *w, const struct partition *partition,
                            const struct partition *changed, struct iceberg_partition *p)
{
    if (!w->only_loads || changed->truncation_count > 0) {
        struct buf key = BUF_INIT;
        const int err = find_change(w, changed, slice_of(NULL, 0), &key);
        const bool differs = key.len > 0;

        buf_close(&key);
        return err != 0 || !differs ? err : rewrite(w, partition, p);
    }
    struct table_read read = read_of(w, w->step->changes, changed);

    read.mode = READ_TABLET_CHANGES;
    return finish_files(w, p, p->file_count, p->file_count, add_rows(w, &read));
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
        return rewrite(w, partition, p);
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
    for (uint32_t i = 0; p->kept && i < p->file_count; i++) /* no row of it is looked up again */
        p->files[i].keys = (struct iceberg_keys){0};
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

/* Writes none if the partition has no file of that content. */
static int write_manifest(const struct work *w, struct iceberg_partition *p,
                          struct iceberg_object name, enum iceberg_content content, bool is_removed)
{
    const struct lake_step *step = w->step;
    const bool has_rows = content == ICEBERG_ROWS;
    struct buf bytes = BUF_INIT;
    int err = 0;

    p->manifest = name;
    p->manifest_snapshot = step->snapshot.id;
    if (iceberg_write_manifest(&step->location->state, step->contents,
                               &(struct iceberg_manifest){p, content, is_removed}, &bytes) > 0)
        err = lake_location_add(step->location, name,
                                has_rows ? ICEBERG_MANIFEST : ICEBERG_DELETE_MANIFEST, &bytes,
                                step->msg);
    *(has_rows ? &p->manifest_bytes : &p->delete_manifest_bytes) = bytes.len;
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

static int write_manifests(struct work *w)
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
    for (enum iceberg_content c = 0; c < ICEBERG_CONTENT_COUNT; c++)
        record_close(iceberg_partition_record, &w->removed[c]);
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
    w->files.has_keys = is_keyed(w) && point->feature_level >= 3;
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

int lake_step_merge(struct lake_step *step, enum key_model model)
{
    struct iceberg_contents *contents = step->contents;
    struct work *w = open_work(step, ICEBERG_MERGE_BASE + contents->version, contents->time_us);
    int err = lake_files_open(&w->files);

    for (uint32_t i = 0; i < contents->partition_count && err == 0; i++) {
        struct iceberg_partition *p = &contents->partitions[i];

        /* Without key files, the order of a keyed partition's files matters. */
        if (!p->kept && (model == KEY_DUPLICATE || p->files[0].keys.object.number != 0))
            err = merge_small_files(w, p);
        if (err == 0 && !step->round->merge_on_read)
            err = remove_delete_files(w, p);
    }
    if (err == 0 && step->snapshot.removed.files > 0)
        err = write_manifests(w);
    close_work(w);
    return err;
}
