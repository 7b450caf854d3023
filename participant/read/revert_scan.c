/* SPDX-License-Identifier: Apache-2.0 */
/* Every image has the version that wrote it. A read of a UNIQUE tablet at version N tells which keys N wrote.
 * From the latest version, each of them is followed back past the reverts and the reverted loads, to the newest
 * load that counts. If that is later than N, the key stays; otherwise it gets that image. For a single revert
 * this takes three reads: at N, at the latest version and at N - 1.
 *
 * The replicas leave out most keys that N did not load, and the reads are joined by key. */
#include "participant/read/revert_scan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/catalog/rowset.h"
#include "participant/block/rowset_block.h"
#include "participant/read/result_writer.h"
#include "participant/rowset/apply_row.h"

enum { BATCH_BYTES = 4 * 1024 * 1024, EARLIER_MAX = 64 };

/* A read of one tablet. */
struct side {
    struct msg_read_point_reply point; /* a shallow copy, with this side's version */
    struct table_read read;
    struct table_cursor *cursor;
    const struct vector *columns;                            /* followed by the versions */
    uint32_t row, rows;                                      /* equal only at the end */
    enum { NEXT_UNKNOWN, NEXT_COMPLETE, NEXT_PARTIAL } next; /* the rows of the next version */
};

struct walk {
    const struct revert_scan *scan;
    const struct schema *schema;
    struct tg_errmsg *msg;
    uint32_t ids[READ_TABLET_COLUMNS_MAX]; /* of the stored columns, which start with the key */
    bool *only_written;
    partition_id partition;
    uint32_t tablet;
    struct side written, latest;
    struct side *earlier; /* room for EARLIER_MAX, each at another version */
    uint32_t earlier_count;

    /* Counting. */
    struct msg_revert_reply *reply;
    struct result_writer keys;
    uint32_t tablets_to_write;

    /* Delivering images. */
    revert_scan_rows *deliver;
    void *data;
    struct vector *batch;
    size_t batch_bytes;
};

/* ---- Reading ---- */

static int next_batch(const struct walk *w, struct side *s)
{
    s->row = 0;
    return table_cursor_next(s->cursor, BLOCK_ROWS, &s->columns, &s->rows, w->msg);
}

static int advance(const struct walk *w, struct side *s)
{
    return ++s->row == s->rows ? next_batch(w, s) : 0;
}

static void side_init(struct walk *w, struct side *s, version_t version, bool with_values)
{
    const version_t target = w->scan->request->written;

    *s = (struct side){.point = *w->scan->point};
    s->point.version = version;
    /* With a sequence column, a tombstone of any age still hides rows that arrive late. */
    s->read = (struct table_read){.point = &s->point,
                                  .column_count = with_values ? schema_stored_count(w->schema)
                                                              : w->schema->key_count,
                                  .columns = w->ids,
                                  .include_deleted = true,
                                  .all_tombstones = w->schema->has_sequence,
                                  .in_key_order = true,
                                  .with_versions = true,
                                  .tablet_count = 1,
                                  .tablets = &w->tablet,
                                  .stop = w->scan->stop,
                                  .only_written = w->only_written,
                                  .written_after = target - 1,
                                  .written_until = target};
}

static int side_open(const struct walk *w, struct side *s)
{
    const int err = table_cursor_open(w->scan->reader, &s->read, &s->cursor);
    return err != 0 ? err : next_batch(w, s);
}

static void side_close(struct side *s)
{
    table_cursor_close(s->cursor);
    s->cursor = NULL;
}

static version_t version_of(const struct side *s)
{
    return load_u64le(vector_fixed(&s->columns[s->read.column_count], s->row));
}

/* Moves a side, which is opened on first use, up to the key of w->written. Returns 1 if it has the key, 0 if
 * not, or an error. */
static int find_key(const struct walk *w, struct side *s)
{
    int err = s->cursor == NULL ? side_open(w, s) : 0;

    while (err == 0 && s->row < s->rows) {
        int order = 0;

        for (uint32_t i = 0; i < w->schema->key_count && order == 0; i++)
            order = vector_compare(&s->columns[i], s->row, &w->written.columns[i], w->written.row);
        if (order >= 0)
            return order == 0;
        err = advance(w, s);
    }
    return err;
}

/* ---- The history of a key ---- */

/* Finds the side at a version, or adds it. */
static int earlier_side(struct walk *w, version_t version, struct side **side)
{
    for (*side = w->earlier; *side < w->earlier + w->earlier_count; ++*side)
        if ((*side)->point.version == version)
            return 0;
    if (w->earlier_count == EARLIER_MAX)
        return tg_fail(w->msg, TG_REFUSED,
                       "its keys would have to be read at too many earlier versions (limit %d); "
                       "load their rows again, or restore version %" PRIu64,
                       EARLIER_MAX, w->scan->request->base);
    side_init(w, &w->earlier[w->earlier_count++], version, w->reply == NULL);
    return 0;
}

static int compare_versions(const void *a, const void *b)
{
    const version_t x = *(const version_t *)a, y = *(const version_t *)b;

    return (x > y) - (x < y);
}

/* Whether the version is a revert or a reverted load. */
static bool is_passed(const struct walk *w, version_t version)
{
    const struct msg_revert *request = w->scan->request;

    return request->passed_count > 0 && bsearch(&version, request->passed, request->passed_count,
                                                sizeof version, compare_versions) != NULL;
}

/* Moves *side back from the key's latest image to that of the newest load that counts. Returns as find_key
 * does. */
static int find_source(struct walk *w, struct side **side)
{
    int found = 1;

    while (found == 1 && is_passed(w, version_of(*side))) {
        version_t version = version_of(*side) - 1;

        while (version > 0 && is_passed(w, version))
            version--;
        if ((found = earlier_side(w, version, side)) != 0)
            return found;
        /* Any image at the base will do, so a count need not read it. */
        found = w->reply != NULL && version == w->scan->request->base ? 0 : find_key(w, *side);
    }
    return found;
}

/* Receives the rules and the delete signs of changes. Ends the read with 1 at a row that keeps a value. */
static int on_rules(void *data, const struct vector *columns, const struct vector *versions,
                    uint32_t rows)
{
    const struct schema *schema = ((const struct walk *)data)->schema;

    (void)versions;
    for (uint32_t row = 0; row < rows; row++) {
        if (vector_is_null(&columns[0], row))
            continue;
        const struct slice rules = vector_bytes(&columns[0], row);

        for (uint32_t i = schema->key_count; i < schema->column_count && rules.len > 0; i++) {
            const enum column_rule rule = rowset_rule(rules, schema->columns[i].id);

            if (rule == RULE_KEEP_SEQUENCE || (rule == RULE_KEEP && columns[1].fixed[row] == 0))
                return 1;
        }
    }
    return 0;
}

/* Returns 1 if the version after the side's has partial updates in this tablet, 0 if not, or an error. */
static int is_next_partial(struct walk *w, struct side *s)
{
    if (s->next == NEXT_UNKNOWN) {
        static const uint32_t IDS[] = {COLUMN_ID_RULES, COLUMN_ID_DELETE_SIGN};
        struct msg_read_point_reply point = s->point;
        const struct table_read read = {.point = &point,
                                        .mode = READ_TABLET_CHANGES,
                                        .column_count = 2,
                                        .columns = IDS,
                                        .tablet_count = 1,
                                        .tablets = &w->tablet,
                                        .stop = w->scan->stop};

        point.after = point.version++;
        const int result = table_reader_run(w->scan->reader, &read, on_rules, w, w->msg);
        if (result < 0)
            return result;
        s->next = result == 1 ? NEXT_PARTIAL : NEXT_COMPLETE;
    }
    return s->next == NEXT_PARTIAL;
}

/* A partial update keeps values of the image before it. Refuses the key's image from version `source` if
 * those may be from a reverted load. */
static int check_source(struct walk *w, version_t source)
{
    const struct msg_revert *request = w->scan->request;

    while (w->schema->merge_on_write && source > request->passed[0]) {
        struct side *before;
        int result = earlier_side(w, source - 1, &before);

        if (result != 0 || (result = is_next_partial(w, before)) != 1 ||
            (result = find_key(w, before)) != 1)
            return result;
        if (is_passed(w, version_of(before)))
            return tg_fail(w->msg, TG_REFUSED,
                           "that would bring back the partial update of version %" PRIu64
                           ", with values that it kept from version %" PRIu64
                           ", which is reverted or a revert; load those rows again, or restore "
                           "version %" PRIu64,
                           source, version_of(before), request->base);
        source = version_of(before);
    }
    return 0;
}

/* ---- Images ---- */

static int flush_batch(struct walk *w)
{
    const uint32_t rows = w->batch[0].rows;
    const int err = rows > 0 ? w->deliver(w->data, w->partition, w->batch, rows) : 0;

    for (uint32_t i = 0; i < schema_stored_count(w->schema); i++)
        vector_clear(&w->batch[i]);
    w->batch_bytes = 0;
    return err;
}

/* Appends a stored column of the tombstone for the key of w->written. */
static int append_deleted(const struct walk *w, uint32_t index, struct vector *out)
{
    const int8_t sign = w->schema->has_sequence ? DELETE_SIGN_ABSENT : 1;

    if (index == w->schema->column_count)
        return vector_append_fixed(out, &sign);
    if (index >= w->schema->key_count && w->schema->columns[index].nullable)
        return vector_append_null(out);
    return vector_append_row(out, &w->written.columns[index], w->written.row);
}

/* `source` is NULL for a tombstone. */
static int add_image(struct walk *w, const struct side *source)
{
    const uint32_t stored = schema_stored_count(w->schema);
    int err = 0;

    for (uint32_t i = 0; i < stored && err == 0; i++) {
        struct vector *out = &w->batch[i];
        const size_t before = out->bytes_len;

        err = source != NULL ? vector_append_row(out, &source->columns[i], source->row)
                             : append_deleted(w, i, out);
        w->batch_bytes += out->width + out->bytes_len - before;
    }
    return err == 0 && (w->batch[0].rows == BLOCK_ROWS || w->batch_bytes >= BATCH_BYTES)
               ? flush_batch(w)
               : err;
}

/* ---- Counts ---- */

static void count_rows(struct walk *w, uint64_t rows)
{
    struct revert_intent *plan = &w->reply->plan;

    if (plan->partition_count == 0 ||
        plan->partitions[plan->partition_count - 1].id != w->partition)
        plan->partitions[plan->partition_count++].id = w->partition;
    plan->partitions[plan->partition_count - 1].rows += rows;
    w->reply->reverted += rows;
}

static int count_skipped(struct walk *w, version_t version)
{
    const struct msg_revert *request = w->scan->request;
    struct buf *keys = &w->reply->keys;
    const uint64_t index = w->reply->skipped++;
    char prefix[48];

    count_rows(w, 0);
    if (index < request->offset || index - request->offset >= request->limit ||
        keys->len >= REVERT_KEYS_BYTES_MAX)
        return 0;
    if (keys->len > 0)
        buf_append_u8(keys, ',');
    snprintf(prefix, sizeof prefix, "\"_version\":%" PRIu64 ",", version);
    result_writer_row(&w->keys, w->latest.columns, w->latest.row,
                      &(struct result_prefix){prefix, ""}, keys);
    keys->len -= keys->err == 0; /* the newline */
    return keys->err;
}

/* ---- Tablets ---- */

static int visit_key(struct walk *w)
{
    struct side *source = &w->latest;
    int found = find_key(w, source);

    /* The key is missing only if its partition was emptied, and then it stays so. */
    if (found == 0 && w->reply != NULL)
        count_rows(w, 0);
    if (found != 1 || (found = find_source(w, &source)) < 0)
        return found;
    if (source == &w->latest || (found && version_of(source) > w->scan->request->written))
        return w->reply != NULL ? count_skipped(w, version_of(source)) : 0;
    const int err = found ? check_source(w, version_of(source)) : 0;
    if (err != 0)
        return err;
    if (w->reply == NULL)
        return add_image(w, found ? source : NULL);
    count_rows(w, 1);
    return 0;
}

static int visit_keys(struct walk *w)
{
    const version_t target = w->scan->request->written;
    const uint64_t reverted = w->reply != NULL ? w->reply->reverted : 0;

    side_init(w, &w->written, target, w->reply == NULL);
    side_init(w, &w->latest, w->scan->point->version, false);
    int err = side_open(w, &w->written);

    while (err == 0 && w->written.row < w->written.rows)
        if (version_of(&w->written) != target || (err = visit_key(w)) == 0)
            err = advance(w, &w->written);
    side_close(&w->written);
    side_close(&w->latest);
    while (w->earlier_count > 0)
        side_close(&w->earlier[--w->earlier_count]);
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

static int visit_tablets(struct walk *w)
{
    const struct msg_read_point_reply *point = w->scan->point;
    int err = 0;

    for (uint32_t i = 0; i < schema_stored_count(w->schema); i++)
        w->ids[i] = schema_stored_id(w->schema, i);
    w->earlier = tg_must_calloc(EARLIER_MAX, sizeof *w->earlier);
    w->only_written = tg_must_malloc(point->tablet_count + 1);
    memset(w->only_written, true, point->tablet_count);
    for (uint32_t i = 0; i < point->partitions.count && err == 0; i++) {
        const struct partition *partition = &point->partitions.list[i];

        if (partition_is_dropped_at(partition, w->scan->request->written))
            continue;
        w->partition = partition->id;
        for (uint32_t bucket = 0; bucket < partition->bucket_count && err == 0; bucket++) {
            w->tablet = partition->first_tablet + bucket;
            err = w->schema->key_model == KEY_DUPLICATE ? visit_load(w) : visit_keys(w);
        }
    }
    free(w->only_written);
    free(w->earlier);
    return err;
}

int revert_scan_count(const struct revert_scan *scan, struct msg_revert_reply *reply,
                      struct tg_errmsg *msg)
{
    const struct schema *schema = &scan->point->schema;
    struct walk w = {.scan = scan, .schema = schema, .msg = msg, .reply = reply};
    struct result_column *keys = tg_must_calloc(schema->key_count, sizeof *keys);

    for (uint32_t i = 0; i < schema->key_count; i++)
        keys[i] = (struct result_column){schema->columns[i].name, schema->columns[i].type, NULL};
    reply->plan =
        (struct revert_intent){.version = scan->request->version,
                               .read = scan->point->version,
                               .partitions = tg_must_calloc(scan->point->partitions.count + 1,
                                                            sizeof *reply->plan.partitions)};
    int err = result_writer_open(&w.keys, RESULT_JSON, keys, schema->key_count);
    if (err == 0)
        err = visit_tablets(&w);
    result_writer_close(&w.keys);
    free(keys);
    return err;
}

int revert_scan_images(const struct revert_scan *scan, revert_scan_rows *rows, void *data,
                       struct tg_errmsg *msg)
{
    const struct schema *schema = &scan->point->schema;
    const uint32_t stored = schema_stored_count(schema);
    struct walk w = {.scan = scan,
                     .schema = schema,
                     .msg = msg,
                     .deliver = rows,
                     .data = data,
                     .batch = tg_must_calloc(stored, sizeof *w.batch)};

    TG_CHECK(schema->key_model == KEY_UNIQUE);
    for (uint32_t i = 0; i < stored; i++)
        vector_init(&w.batch[i], schema_stored_type(schema, i));
    const int err = visit_tablets(&w);
    for (uint32_t i = 0; i < stored; i++)
        vector_close(&w.batch[i]);
    free(w.batch);
    return err;
}
