/* SPDX-License-Identifier: Apache-2.0 */
/* Reverting version N of a UNIQUE table must give each of its keys the image that the other loads alone would
 * have left. Stored images do not tell which that is: a later row may have lost to N's sequence value, or kept
 * N's columns. So the key is replayed: it starts with its image at the base, and takes the rows that the
 * changelog has from the later loads that count.
 *
 * The changelog is in version order, so the keys are held in memory, a chunk at a time. Each chunk takes up to
 * five reads of its key range:
 *
 *     at N        the keys
 *     latest      their versions, which without a sequence column settle most keys without a replay
 *     at the base their first images
 *     changes     the rows to apply
 *     latest      the images to compare with
 *
 * In all but the changes, the replicas leave out most keys that N did not load. */
#include "participant/read/revert_scan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/knob.h"
#include "common/base/search.h"
#include "common/catalog/rowset.h"
#include "formats/result/result_writer.h"
#include "participant/storage/block/rowset_block.h"
#include "participant/storage/rowset/apply_row.h"

enum { BATCH_BYTES = 4 * 1024 * 1024, END_READ = 1 };

enum verdict {
    KEY_REVERTED, /* it returns to its image at the base, or in a recount has returned */
    KEY_REPLAYED  /* only a replay can tell */
};

struct image {
    uint8_t *data; /* from encode_image; NULL if the key has none */
    size_t len;
};

struct entry {
    struct image image;
    version_t version;       /* of that image */
    struct image seen;       /* what readers saw: the replay of all versions */
    uint64_t stale;          /* column_bit of the values that UPDATEs computed from reverted ones */
    version_t stale_version; /* of the last such UPDATE */
    size_t key_end;          /* in chunk.keys */
    enum verdict verdict;
    bool is_loaded; /* by the version in question */
};

/* Consecutive keys of one tablet. */
struct chunk {
    struct buf keys;    /* encoded, ascending */
    struct buf entries; /* struct entry */
    size_t count, count_max;
    size_t image_bytes;
    size_t found;    /* where the last search ended */
    struct buf next; /* the first key of the next chunk; empty if there is none */
};

struct walk;

/* Receives a row whose encoded key is w->key. Returns 0, END_READ or an error. */
typedef int row_visitor(struct walk *w, struct entry *entry, const struct vector *columns,
                        uint32_t row, version_t version);

struct walk {
    const struct revert_scan *scan;
    const struct schema *schema;
    struct tg_errmsg *msg;
    uint32_t stored;                       /* columns, from the key to the delete sign */
    uint32_t ids[READ_TABLET_COLUMNS_MAX]; /* theirs, and then that of the rules */
    bool *only_written;
    version_t made; /* in a recount, the version of the revert; else 0 */
    partition_id partition;
    version_t base; /* of the partition */
    uint32_t tablet;

    struct chunk chunk;
    row_visitor *visit;
    bool is_sorted;  /* the current read is in key order */
    bool is_listing; /* it fills the chunk, and its rows have no entries */
    struct buf key, encoded;
    const struct vector **key_columns;
    struct row_image image, seen;
    struct loaded_value *loaded;

    /* Counting. */
    struct msg_revert_reply *reply;
    struct result_writer keys;
    uint32_t tablets_to_write;
    version_t stale_version; /* the highest of any key */

    /* Delivering images. */
    revert_scan_rows *deliver;
    void *data;
    struct vector *batch;
    size_t batch_bytes;
};

/* ---- Chunks ---- */

static struct entry *entry_at(const struct chunk *chunk, size_t index)
{
    return (struct entry *)(void *)chunk->entries.data + index;
}

static struct slice key_at(const struct chunk *chunk, size_t index)
{
    const size_t begin = index > 0 ? entry_at(chunk, index - 1)->key_end : 0;

    return slice_of(chunk->keys.data + begin, entry_at(chunk, index)->key_end - begin);
}

/* Rows mostly arrive in key order, so the search starts where the last one ended. */
static struct entry *find_entry(struct chunk *chunk, struct slice key)
{
    size_t low = 0, high = chunk->count;

    for (unsigned probe = 0; low < high; probe++) {
        const size_t near = probe == 0 ? chunk->found : low > chunk->found ? low : high - 1;
        const size_t at = probe < 2 && near < high ? near : low + (high - low) / 2;
        const int order = slice_compare(key_at(chunk, at), key);

        if (order == 0)
            return entry_at(chunk, chunk->found = at);
        if (order < 0)
            low = at + 1;
        else
            high = at;
    }
    chunk->found = low;
    return NULL;
}

static void drop_last(struct chunk *chunk)
{
    const struct entry *entry = entry_at(chunk, --chunk->count);

    chunk->image_bytes -= entry->image.len + entry->seen.len;
    memory_free(entry->image.data);
    memory_free(entry->seen.data);
}

static int set_next(struct chunk *chunk, struct slice key)
{
    buf_clear(&chunk->next);
    buf_append(&chunk->next, key.data, key.len);
    return chunk->next.err;
}

/* Leaves the last keys to the next chunk while the images are too large. */
static int shrink(struct chunk *chunk, size_t bytes_max)
{
    const size_t before = chunk->count;

    while (chunk->count > 1 && chunk->image_bytes > bytes_max)
        drop_last(chunk);
    return chunk->count < before ? set_next(chunk, key_at(chunk, chunk->count)) : 0;
}

static void chunk_clear(struct chunk *chunk)
{
    while (chunk->count > 0)
        drop_last(chunk);
    buf_clear(&chunk->keys);
    buf_clear(&chunk->entries);
    buf_clear(&chunk->next);
}

static bool has_verdict(const struct chunk *chunk, enum verdict verdict)
{
    for (size_t i = 0; i < chunk->count; i++)
        if (entry_at(chunk, i)->verdict == verdict)
            return true;
    return false;
}

/* ---- Images ---- */

/* Sets w->encoded. Equal images have equal bytes, and the last one is the delete sign. */
static int encode_image(struct walk *w, const struct vector *columns, uint32_t row)
{
    buf_clear(&w->encoded);
    for (const struct vector *column = columns; column < columns + w->stored; column++) {
        const bool is_null = vector_is_null(column, row);

        buf_append_u8(&w->encoded, !is_null);
        if (is_null)
            continue;
        const struct slice value = column->width > 0
                                       ? slice_of(vector_fixed(column, row), column->width)
                                       : vector_bytes(column, row);
        if (column->width == 0)
            buf_append_u32le(&w->encoded, (uint32_t)value.len);
        buf_append(&w->encoded, value.data, value.len);
    }
    return w->encoded.err;
}

/* Appends a row to `out`. */
static int decode_image(const struct walk *w, const struct image *image, struct vector *out)
{
    struct cursor in;
    int err = 0;

    cursor_init(&in, image->data, image->len);
    for (struct vector *column = out; column < out + w->stored && err == 0; column++) {
        if (cursor_u8(&in) == 0) {
            err = vector_append_null(column);
        } else if (column->width > 0) {
            err = vector_append_fixed(column, cursor_bytes(&in, column->width).data);
        } else {
            const struct slice value = cursor_bytes(&in, cursor_u32le(&in));

            err = vector_append_bytes(column, value.data, value.len);
        }
    }
    return err;
}

static int set_image(struct walk *w, struct image *image, const struct vector *columns,
                     uint32_t row)
{
    if (encode_image(w, columns, row) != 0)
        return w->encoded.err;
    if (w->encoded.len != image->len) {
        uint8_t *data = memory_realloc(image->data, w->encoded.len);

        if (data == NULL)
            return TG_NOMEM;
        w->chunk.image_bytes += w->encoded.len - image->len;
        *image = (struct image){data, w->encoded.len};
    }
    memcpy(image->data, w->encoded.data, image->len);
    return 0;
}

static int open_image(const struct walk *w, const struct image *image, struct row_image *out)
{
    for (uint32_t i = 0; i < w->stored; i++)
        vector_clear(&out->values[i]);
    out->exists = image->data != NULL;
    return out->exists ? decode_image(w, image, out->values) : 0;
}

/* Whether later rows take the same effect as on a key that was never loaded. */
static bool is_absent(const struct walk *w, struct slice image)
{
    if (image.len == 0)
        return true;
    const uint8_t sign = image.data[image.len - 1];
    return w->schema->has_sequence ? sign == DELETE_SIGN_ABSENT : sign != 0;
}

/* ---- Reading ---- */

static int on_rows(void *data, const struct vector *columns, const struct vector *versions,
                   uint32_t rows)
{
    struct walk *w = data;
    struct chunk *chunk = &w->chunk;
    int result = 0;

    for (uint32_t i = 0; i < w->schema->key_count; i++)
        w->key_columns[i] = &columns[i];
    for (uint32_t row = 0; row < rows && result == 0; row++) {
        buf_clear(&w->key);
        row_key_encode(w->key_columns, w->schema->key_count, row, &w->key);
        if (w->key.err != 0)
            return w->key.err;
        struct entry *entry = w->is_listing ? NULL : find_entry(chunk, buf_slice(&w->key));

        if (entry != NULL || w->is_listing)
            result = w->visit(w, entry, columns, row, load_u64le(vector_fixed(versions, row)));
        else if (w->is_sorted && chunk->found == chunk->count)
            result = END_READ;
    }
    return result;
}

/* Visits the rows that have a key of the chunk; while that is empty, all rows from `from` on. They are the
 * images at `version`, or the changes up to it. */
static int read_keys(struct walk *w, struct slice from, enum read_tablet_mode mode,
                     version_t version, bool with_values, row_visitor *visit)
{
    const bool changes = mode == READ_TABLET_CHANGES;
    const version_t written = w->scan->request->written;
    struct msg_read_point_reply point = *w->scan->point;
    struct buf to = BUF_INIT;

    point.version = version;
    point.after = w->base;
    w->visit = visit;
    w->is_sorted = !changes;
    w->is_listing = w->chunk.count == 0;
    if (!w->is_listing) {
        const struct slice last = key_at(&w->chunk, w->chunk.count - 1);

        from = key_at(&w->chunk, 0);
        buf_append(&to, last.data, last.len);
        buf_append_u8(&to, 0xFF);
    }
    /* With a sequence column, a tombstone of any age still hides rows that arrive late. */
    const struct table_read read = {.point = &point,
                                    .mode = mode,
                                    .column_count =
                                        with_values ? w->stored + changes : w->schema->key_count,
                                    .columns = w->ids,
                                    .include_deleted = !changes,
                                    .all_tombstones = !changes && w->schema->has_sequence,
                                    .in_key_order = !changes,
                                    .with_versions = !changes,
                                    .tablet_count = 1,
                                    .tablets = &w->tablet,
                                    .from = from,
                                    .to = buf_slice(&to),
                                    .stop = w->scan->stop,
                                    .only_written = changes ? NULL : w->only_written,
                                    .written_after = written - 1,
                                    .written_until = written};
    const int result =
        to.err != 0 ? to.err : table_reader_run(w->scan->reader, &read, on_rows, w, w->msg);

    buf_close(&to);
    return result == END_READ ? 0 : result;
}

/* ---- The history of a key ---- */

/* Whether the version is a revert or a reverted load. */
static bool is_passed(const struct walk *w, version_t version)
{
    const struct msg_revert *request = w->scan->request;

    return version == w->made ||
           (request->passed_count > 0 && bsearch(&version, request->passed, request->passed_count,
                                                 sizeof version, compare_u64) != NULL);
}

/* With a sequence column, an earlier version's image may hide a row of the version in question. That row
 * can have taken effect since, by a revert. */
static int add_key(struct walk *w, struct entry *unused, const struct vector *columns, uint32_t row,
                   version_t version)
{
    struct chunk *chunk = &w->chunk;
    const bool is_written = version == w->scan->request->written;

    (void)unused;
    (void)columns;
    (void)row;
    if (!is_written && !w->schema->has_sequence)
        return 0;
    if (chunk->count == chunk->count_max ||
        chunk->keys.len + chunk->entries.len > w->scan->chunk_bytes / 2)
        return set_next(chunk, buf_slice(&w->key)) != 0 ? chunk->next.err : END_READ;
    buf_append(&chunk->keys, w->key.data, w->key.len);
    const struct entry entry = {
        .key_end = chunk->keys.len, .verdict = KEY_REPLAYED, .is_loaded = is_written};
    buf_append(&chunk->entries, &entry, sizeof entry);
    if (chunk->keys.err != 0 || chunk->entries.err != 0)
        return TG_NOMEM;
    chunk->count++;
    return 0;
}

/* Without a sequence column every row takes effect, so no later load has the key than that of its latest
 * image. */
static int judge_key(struct walk *w, struct entry *entry, const struct vector *columns,
                     uint32_t row, version_t latest)
{
    const version_t written = w->scan->request->written;

    (void)columns;
    (void)row;
    if (w->made != 0 ? latest == w->made : latest == written && w->base + 1 == written)
        entry->verdict = KEY_REVERTED;
    return 0;
}

/* This and replay_row may drop the entry from the chunk. */
static int set_base(struct walk *w, struct entry *entry, const struct vector *columns, uint32_t row,
                    version_t version)
{
    int err = set_image(w, &entry->image, columns, row);

    if (err == 0 && entry->verdict == KEY_REPLAYED)
        err = set_image(w, &entry->seen, columns, row);
    entry->version = version;
    return err != 0 ? err : shrink(&w->chunk, w->scan->chunk_bytes);
}

/* The later columns share a bit, which therefore stays set until one row replaces them all. */
static uint64_t column_bit(uint32_t index)
{
    return UINT64_C(1) << MIN(index, 63);
}

/* Applies w->loaded, a row of a version that counts. w->seen is what its writer saw. */
static int apply_counted(struct walk *w, struct entry *entry, struct slice rules, version_t version)
{
    uint64_t kept = 0, assigned = 0;
    bool is_stale = false;
    int result = open_image(w, &entry->image, &w->image);

    for (uint32_t i = w->schema->key_count; i + 1 < w->stored && result == 0; i++) {
        struct loaded_value *value = &w->loaded[i];

        if (rowset_has_flag(rules, w->ids[i], RULE_COPIED | RULE_READ) &&
            (!w->image.exists || row_image_is_tombstone(&w->image)))
            return 0; /* the UPDATE would have found no row */
        if (rowset_has_flag(rules, w->ids[i], RULE_READ))
            is_stale |= (entry->stale & column_bit(i)) != 0 || !w->seen.exists ||
                        vector_compare(&w->image.values[i], 0, &w->seen.values[i], 0) != 0;
        if (rowset_has_flag(rules, w->ids[i], RULE_COPIED))
            value->rule = RULE_KEEP;
        if (value->rule == RULE_KEEP || value->rule == RULE_KEEP_SEQUENCE)
            kept |= column_bit(i);
        else
            assigned |= column_bit(i);
    }
    if (result != 0 || (result = apply_row(&w->image, w->loaded)) <= 0)
        return result;
    entry->version = version;
    entry->stale &= row_image_is_tombstone(&w->image) ? 0 : kept;
    if (is_stale) {
        entry->stale |= assigned;
        entry->stale_version = version;
    }
    return set_image(w, &entry->image, w->image.values, 0);
}

static void load_row(struct walk *w, const struct vector *columns, uint32_t row, struct slice rules)
{
    for (uint32_t i = 0; i < w->stored; i++)
        w->loaded[i] =
            (struct loaded_value){&columns[i], row, rowset_rule(rules, w->ids[i]), columns[i].type};
}

static int replay_row(struct walk *w, struct entry *entry, const struct vector *columns,
                      uint32_t row, version_t version)
{
    entry->is_loaded |= version == w->scan->request->written;
    if (entry->verdict != KEY_REPLAYED)
        return 0;
    const struct slice rules = vector_bytes(&columns[w->stored], row);
    int result = open_image(w, &entry->seen, &w->seen);

    if (result == 0 && !is_passed(w, version)) {
        load_row(w, columns, row, rules);
        result = apply_counted(w, entry, rules, version);
    }
    load_row(w, columns, row, rules);
    if (result == 0 && (result = apply_row(&w->seen, w->loaded)) > 0)
        result = set_image(w, &entry->seen, w->seen.values, 0);
    return result != 0 ? result : shrink(&w->chunk, w->scan->chunk_bytes);
}

/* ---- Delivering images ---- */

static int flush_batch(struct walk *w)
{
    const uint32_t rows = w->batch[0].rows;
    const int err = rows > 0 ? w->deliver(w->data, w->partition, w->batch, rows) : 0;

    for (uint32_t i = 0; i < w->stored; i++)
        vector_clear(&w->batch[i]);
    w->batch_bytes = 0;
    return err;
}

/* Appends a tombstone for the key of a row. */
static int append_deleted(struct walk *w, const struct vector *columns, uint32_t row)
{
    const int8_t sign = w->schema->has_sequence ? DELETE_SIGN_ABSENT : 1;
    int err = 0;

    for (uint32_t i = 0; i < w->schema->column_count && err == 0; i++) {
        struct vector *out = &w->batch[i];
        const size_t before = out->bytes_len;

        err = i >= w->schema->key_count && w->schema->columns[i].nullable
                  ? vector_append_null(out)
                  : vector_append_row(out, &columns[i], row);
        w->batch_bytes += out->width + out->bytes_len - before;
    }
    return err != 0 ? err : vector_append_fixed(&w->batch[w->schema->column_count], &sign);
}

static int add_image(struct walk *w, const struct entry *entry, const struct vector *columns,
                     uint32_t row)
{
    const int err = entry->image.data != NULL ? decode_image(w, &entry->image, w->batch)
                                              : append_deleted(w, columns, row);

    w->batch_bytes += entry->image.len + w->stored * sizeof(uint64_t);
    return err == 0 && (w->batch[0].rows == KNOB(BLOCK_ROWS) || w->batch_bytes >= BATCH_BYTES)
               ? flush_batch(w)
               : err;
}

/* ---- Counts ---- */

static void count_rows(struct walk *w, uint64_t rows)
{
    struct revert_options *plan = &w->reply->plan;

    if (plan->partition_count == 0 ||
        plan->partitions[plan->partition_count - 1].id != w->partition)
        plan->partitions[plan->partition_count++].id = w->partition;
    plan->partitions[plan->partition_count - 1].rows += rows;
    w->reply->reverted += rows;
}

static int count_skipped(struct walk *w, const struct vector *columns, uint32_t row,
                         version_t version, bool is_inexact)
{
    const struct msg_revert *request = w->scan->request;
    struct msg_revert_reply *reply = w->reply;
    char prefix[64];

    if (reply == NULL)
        return 0;
    const uint64_t index = request->only_inexact ? reply->inexact : reply->skipped;
    reply->skipped++;
    reply->inexact += is_inexact;
    if ((request->only_inexact && !is_inexact) || index < request->offset ||
        index - request->offset >= request->limit || reply->keys.len >= REVERT_KEYS_BYTES_MAX)
        return 0;
    if (reply->keys.len > 0)
        buf_append_u8(&reply->keys, ',');
    snprintf(prefix, sizeof prefix, "\"_version\":%" PRIu64 ",%s", version,
             is_inexact ? "\"_inexact\":true," : "");
    result_writer_row(&w->keys, columns, row, &(struct result_prefix){prefix, ""}, &reply->keys);
    reply->keys.len -= reply->keys.err == 0; /* the newline */
    return reply->keys.err;
}

/* ---- Tablets ---- */

/* Receives the key's latest image. */
static int finish_key(struct walk *w, struct entry *entry, const struct vector *columns,
                      uint32_t row, version_t latest)
{
    const version_t written = w->scan->request->written;

    if (!entry->is_loaded)
        return 0;
    if (entry->stale != 0 && w->made != 0)
        return count_skipped(w, columns, row, entry->version, true);
    if (entry->stale != 0) {
        w->stale_version = MAX(w->stale_version, entry->stale_version);
        return 0;
    }
    if (entry->verdict == KEY_REPLAYED) {
        if (encode_image(w, columns, row) != 0)
            return w->encoded.err;
        const struct slice has = buf_slice(&w->encoded);
        const struct slice wants = slice_of(entry->image.data, entry->image.len);
        const bool is_right = slice_equal(has, wants) || (is_absent(w, has) && is_absent(w, wants));

        if (!is_right && w->made != 0) /* a load that the revert did not see has the key */
            return count_skipped(w, columns, row, entry->version, true);
        if (is_right && latest != w->made && entry->version > written)
            return count_skipped(w, columns, row, entry->version, false);
        if (is_right && latest < MAX(written, w->made)) /* its row lost to an earlier one */
            return 0;
    }
    if (w->reply == NULL)
        return add_image(w, entry, columns, row);
    count_rows(w, 1);
    return 0;
}

static int visit_chunk(struct walk *w, struct slice from)
{
    const version_t latest = w->scan->point->version;
    int err = read_keys(w, from, READ_TABLET_ROWS, w->scan->request->written, false, add_key);

    if (err != 0 || w->chunk.count == 0)
        return err;
    if (w->reply != NULL)
        count_rows(w, 0);
    if (!w->schema->has_sequence)
        err = read_keys(w, from, READ_TABLET_ROWS, latest, false, judge_key);
    const bool needs_images = has_verdict(&w->chunk, KEY_REPLAYED) ||
                              (w->reply == NULL && has_verdict(&w->chunk, KEY_REVERTED));
    if (err == 0 && needs_images)
        err = read_keys(w, from, READ_TABLET_ROWS, w->base, true, set_base);
    if (err == 0 && has_verdict(&w->chunk, KEY_REPLAYED))
        err = read_keys(w, from, READ_TABLET_CHANGES, latest, true, replay_row);
    /* A key is missing only if its partition was emptied, for which the leader refuses the plan. */
    return err != 0 ? err : read_keys(w, from, READ_TABLET_ROWS, latest, needs_images, finish_key);
}

static int visit_keys(struct walk *w)
{
    const uint64_t reverted = w->reply != NULL ? w->reply->reverted : 0;
    struct buf from = BUF_INIT;
    int err;

    w->chunk.count_max = SIZE_MAX;
    do {
        err = visit_chunk(w, buf_slice(&from));
        buf_clear(&from);
        buf_append(&from, w->chunk.next.data, w->chunk.next.len);
        w->chunk.count_max = 2 * w->chunk.count; /* or most keys of wide rows are read in vain */
        chunk_clear(&w->chunk);
    } while (err == 0 && (err = from.err) == 0 && from.len > 0);
    buf_close(&from);
    if (err != 0 || w->reply == NULL)
        return err != 0 ? err : flush_batch(w);
    /* A transaction of several loads can have written more tablets than the revert's one load may. */
    if (w->reply->reverted > reverted && ++w->tablets_to_write > LOAD_TABLETS_MAX)
        return tg_fail(w->msg, TG_TOO_LARGE,
                       "it has keys in more than %d tablets; restore version %" PRIu64
                       " instead, which also undoes all later versions",
                       LOAD_TABLETS_MAX, w->scan->request->version - 1);
    return 0;
}

static int on_loaded_rows(void *data, const struct vector *columns, const struct vector *versions,
                          uint32_t rows)
{
    (void)columns;
    (void)versions;
    count_rows(data, rows);
    return 0;
}

/* The rows of a DUPLICATE load are stored whether they are hidden or not. */
static int visit_load(struct walk *w)
{
    struct msg_read_point_reply point = *w->scan->point;
    const struct table_read read = {.point = &point,
                                    .column_count = 1,
                                    .columns = w->ids,
                                    .tablet_count = 1,
                                    .tablets = &w->tablet,
                                    .stop = w->scan->stop,
                                    .only_load = w->scan->request->load};

    point.version = w->scan->request->version;
    point.hidden = (struct hidden_loads){0};
    return table_reader_run(w->scan->reader, &read, on_loaded_rows, w, w->msg);
}

static version_t base_of(const struct msg_revert *request, partition_id partition)
{
    for (uint32_t i = 0; i < request->emptied_count; i++)
        if (request->emptied[i].partition == partition)
            return request->emptied[i].version;
    return request->base;
}

static struct vector *open_vectors(const struct walk *w)
{
    struct vector *vectors = tg_must_calloc(w->stored, sizeof *vectors);

    for (uint32_t i = 0; i < w->stored; i++)
        vector_init(&vectors[i], schema_stored_type(w->schema, i));
    return vectors;
}

static void close_vectors(const struct walk *w, struct vector *vectors)
{
    for (uint32_t i = 0; i < w->stored; i++)
        vector_close(&vectors[i]);
    free(vectors);
}

static void walk_open(struct walk *w)
{
    const struct msg_read_point_reply *point = w->scan->point;

    w->stored = schema_stored_count(w->schema);
    for (uint32_t i = 0; i < w->stored; i++)
        w->ids[i] = schema_stored_id(w->schema, i);
    w->ids[w->stored] = COLUMN_ID_RULES;
    w->made = w->scan->request->is_recount ? point->version : 0;
    w->only_written = tg_must_malloc(point->tablet_count + 1);
    memset(w->only_written, true, point->tablet_count);
    w->key_columns = tg_must_calloc(w->schema->key_count + 1, sizeof(struct vector *));
    w->image = (struct row_image){
        .column_count = w->stored, .delete_sign = w->stored - 1, .values = open_vectors(w)};
    w->seen = w->image;
    w->seen.values = open_vectors(w);
    w->loaded = tg_must_calloc(w->stored, sizeof *w->loaded);
    w->batch = open_vectors(w);
}

static void walk_close(struct walk *w)
{
    buf_close(&w->chunk.keys);
    buf_close(&w->chunk.entries);
    buf_close(&w->chunk.next);
    buf_close(&w->key);
    buf_close(&w->encoded);
    free(w->only_written);
    free(w->key_columns);
    close_vectors(w, w->image.values);
    close_vectors(w, w->seen.values);
    free(w->loaded);
    close_vectors(w, w->batch);
}

static int visit_tablets(struct walk *w)
{
    const struct msg_read_point_reply *point = w->scan->point;
    int err = 0;

    walk_open(w);
    for (uint32_t i = 0; i < point->partitions.count && err == 0; i++) {
        const struct partition *partition = &point->partitions.list[i];

        if (partition_is_dropped_at(partition, w->scan->request->written))
            continue;
        w->partition = partition->id;
        w->base = base_of(w->scan->request, partition->id);
        for (uint32_t bucket = 0; bucket < partition->bucket_count && err == 0; bucket++) {
            w->tablet = partition->first_tablet + bucket;
            err = w->schema->key_model == KEY_DUPLICATE ? visit_load(w) : visit_keys(w);
        }
    }
    walk_close(w);
    if (err == 0 && w->stale_version != 0)
        return tg_fail(w->msg, TG_REFUSED,
                       "the UPDATE of version %" PRIu64 " computed values from others that the "
                       "table would no longer have; revert that version first and repeat its "
                       "UPDATE afterwards, or load the right rows",
                       w->stale_version);
    return err;
}

int revert_scan_count(const struct revert_scan *scan, struct msg_revert_reply *reply,
                      struct tg_errmsg *msg)
{
    const struct schema *schema = &scan->point->schema;
    struct walk w = {.scan = scan, .schema = schema, .msg = msg, .reply = reply};
    struct result_column *keys = tg_must_calloc(schema->key_count, sizeof *keys);

    for (uint32_t i = 0; i < schema->key_count; i++)
        keys[i] = (struct result_column){.name = schema->columns[i].name,
                                         .type = schema->columns[i].type};
    reply->plan =
        (struct revert_options){.version = scan->request->version,
                                .read = scan->point->version,
                                .partitions = tg_must_calloc(scan->point->partitions.count + 1,
                                                             sizeof *reply->plan.partitions)};
    int err = result_writer_open(&w.keys, RESULT_JSON_LINES, keys, schema->key_count);
    if (err == 0)
        err = visit_tablets(&w);
    result_writer_close(&w.keys);
    free(keys);
    return err;
}

int revert_scan_images(const struct revert_scan *scan, revert_scan_rows *rows, void *data,
                       struct tg_errmsg *msg)
{
    struct walk w = {
        .scan = scan, .schema = &scan->point->schema, .msg = msg, .deliver = rows, .data = data};

    TG_CHECK(w.schema->key_model == KEY_UNIQUE && !scan->request->is_recount);
    return visit_tablets(&w);
}
