/* SPDX-License-Identifier: Apache-2.0 */
/* Streams batches through the Arrow writer and the converter, and uploads each file from memory. */
#include "participant/export/lake_files.h"

#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "formats/arrow/arrow_writer.h"
#include "formats/iceberg/iceberg_metadata.h"
#include "formats/iceberg/iceberg_stats.h"

enum {
    FILE_ROWS = 1000000,
    /* A converter holds several copies of a batch, so a larger batch could need more memory than a
     * background encoder is guaranteed. */
    LARGE_BATCH_BYTES = 16 * 1024 * 1024,
    BATCH_COPIES = 3,
    SMALL_FRACTION = 4, /* of either limit */
    DELETE_BATCH_ROWS = 1024,
    ENCODED_KEYS_MAX = 32
};

/* A file whose encoder has all its input. */
struct lake_ended_file {
    struct lake_encoder *encoder;
    struct iceberg_file file;
    struct lake_key_file keys;
    bool has_omitted; /* the converter leaves rows out */
    struct lake_ended_file *next;
};

const struct time_zone *lake_files_zone(const struct lake_files *f, uint32_t field)
{
    return f->contents->fields[field].zone[0] != '\0' ? &f->zone : NULL;
}

static int open_zone(struct lake_files *f)
{
    for (uint32_t i = 0; i < f->contents->field_count; i++)
        if (lake_files_zone(f, i) != NULL)
            return time_zone_open_recorded(f->contents->fields[i].zone, &f->zone, f->msg);
    return 0;
}

int lake_files_open(struct lake_files *f)
{
    if (f->file_rows == 0)
        f->file_rows = FILE_ROWS;
    if (f->point == NULL)
        return 0;
    const struct schema *schema = &f->point->schema;
    const uint32_t count = f->contents->field_count;
    struct result_column *columns = tg_must_calloc(count, sizeof *columns);

    f->stats = tg_must_calloc(count, sizeof *f->stats);
    for (uint32_t i = 0; i < count; i++) {
        const struct schema_column *column = &schema->columns[schema_declared(schema, i)];

        columns[i] =
            (struct result_column){column->name, column->type, column->tree, lake_files_zone(f, i)};
    }
    int err = open_zone(f);
    if (err == 0)
        err = arrow_writer_open(columns, count, ARROW_ICEBERG, &f->arrow);
    const uint32_t *ids = f->field_ids;
    for (uint32_t i = 0; i < count && err == 0; i++) {
        err = arrow_writer_set_field(f->arrow, i, ids, f->contents->fields[i].required);
        ids += columns[i].tree != NULL ? columns[i].tree->size : 1;
    }
    f->arrow_fields = (uint32_t)(ids - f->field_ids);
    free(columns);
    return err;
}

static void close_oldest(struct lake_files *f)
{
    struct lake_ended_file *oldest = f->ended;

    f->ended = oldest->next;
    lake_encoder_close(oldest->encoder);
    record_close(iceberg_file_record, &oldest->file);
    buf_close(&oldest->keys.hashes);
    free(oldest);
}

void lake_files_abandon(struct lake_files *f)
{
    while (f->ended != NULL)
        close_oldest(f);
    lake_encoder_close(f->encoder);
    f->encoder = NULL;
    lake_shared_converter_close(&f->shared);
}

void lake_files_close(struct lake_files *f)
{
    lake_files_abandon(f);
    for (uint32_t i = 0; i < f->count; i++)
        record_close(iceberg_file_record, &f->list[i]);
    free(f->list);
    record_close(iceberg_file_record, &f->file);
    arrow_writer_close(f->arrow);
    time_zone_close(&f->zone);
    free(f->stats);
    free(f->field_ids);
    buf_close(&f->keys.hashes);
    buf_close(&f->key);
    buf_close(&f->value);
    buf_close(&f->input);
}

/* ---- Ended files ---- */

/* Removes the statistics that follow a file from which the converter has left rows out, and uses them. */
static int take_statistics(struct lake_files *f, struct buf *out, struct iceberg_file *file)
{
    const size_t end = out->len - sizeof(uint32_t);

    if (out->len < sizeof(uint32_t) || load_u32le(out->data + end) > end)
        return tg_fail(f->msg, TG_IO, "the Parquet converter returned no statistics");
    out->len = end - load_u32le(out->data + end);
    iceberg_stats_narrow(f->contents, slice_of(out->data + out->len, end - out->len), &file->stats);
    return 0;
}

/* Waits for the oldest ended file, and adds it to the location and the list. */
static int store_oldest(struct lake_files *f)
{
    struct iceberg_file *file = &f->ended->file;
    struct lake_key_file *keys = &f->ended->keys;
    struct buf *output;
    int err = lake_encoder_finish(f->ended->encoder, &output, f->msg);

    if (err == 0 && f->ended->has_omitted)
        err = take_statistics(f, output, file);
    if (err == 0 && (file->stats.err != 0 || file->from.err != 0 || file->value.err != 0 ||
                     keys->hashes.err != 0))
        err = TG_NOMEM;
    file->bytes = output->len;
    if (err == 0 && f->count == ICEBERG_FILES_MAX)
        err = tg_fail(f->msg, TG_TOO_LARGE, "a partition would have over %d files; raise file_rows",
                      ICEBERG_FILES_MAX);
    if (err == 0)
        err = lake_location_add(f->location, file->object, ICEBERG_DATA, output, f->msg);
    buf_close(output);
    if (err == 0 && keys->hashes.len > 0) {
        TG_CHECK(keys->hashes.len == file->rows * sizeof(uint64_t));
        err = lake_key_file_finish(keys, f->location, &file->keys, f->msg);
    }
    if (err == 0) {
        *ICEBERG_APPEND(f->list, f->count) = *file;
        *file = (struct iceberg_file){0};
    }
    close_oldest(f);
    return err;
}

/* Stores the ended files. Unless `wait` is set, stops at one that is still being encoded. */
static int store_ended(struct lake_files *f, bool wait)
{
    int err = 0;

    while (err == 0 && f->ended != NULL && (wait || !lake_encoder_is_running(f->ended->encoder)))
        err = store_oldest(f);
    return err;
}

/* ---- The current file ---- */

static void name_file(struct lake_files *f)
{
    f->file = (struct iceberg_file){.object = lake_location_name(f->location),
                                    .snapshot = f->snapshot,
                                    .schema = f->contents->schema};
}

static bool has_spec(const struct lake_files *f)
{
    return f->contents->spec.transform != TRANSFORM_NONE;
}

/* Begins a file in the foreground, which end_file therefore stores at once. With a spec, a step may write
 * thousands of small files, so those share a converter. */
static int begin_file(struct lake_files *f, enum converter_mode mode)
{
    TG_CHECK(f->encoder == NULL && f->ended == NULL);
    name_file(f);
    if (!has_spec(f))
        return lake_encoder_open(mode, f->stop, &f->encoder, f->msg);
    f->encoder = lake_encoder_open_small(mode, &f->shared, f->stop);
    return 0;
}

/* Begins a file in the background, if the node can spare that now or once earlier files are stored, and
 * otherwise in the foreground. `extra_bytes` is as in lake_encoder_try_background. `input_bytes` is an
 * estimate, and counts only with a spec. */
static int begin_in_background(struct lake_files *f, enum converter_mode mode, size_t extra_bytes,
                               uint64_t input_bytes)
{
    const bool is_small = has_spec(f) && input_bytes < LAKE_SMALL_INPUT_BYTES;

    while (is_small || f->has_large_batches ||
           (f->encoder = lake_encoder_try_background(mode, f->arrow_fields, extra_bytes, f->memory,
                                                     f->stop)) == NULL) {
        if (f->ended == NULL)
            return begin_file(f, mode);
        const int err = store_oldest(f);
        if (err != 0)
            return err;
    }
    name_file(f);
    return 0;
}

static int send_input(struct lake_files *f)
{
    if (f->input.err == TG_TOO_LARGE)
        return tg_fail(f->msg, TG_TOO_LARGE,
                       "the fields of NULL STRUCT values take over 128 MiB in one batch of rows");
    const int err = f->input.err != 0
                        ? f->input.err
                        : lake_encoder_write(f->encoder, buf_slice(&f->input), f->msg);

    buf_clear(&f->input);
    return err;
}

static int end_file(struct lake_files *f, bool has_omitted)
{
    struct lake_ended_file *ended = tg_must_malloc(sizeof *ended);

    lake_encoder_end(f->encoder);
    *ended = (struct lake_ended_file){
        .encoder = f->encoder, .file = f->file, .keys = f->keys, .has_omitted = has_omitted};
    LL_APPEND(f->ended, ended);
    f->encoder = NULL;
    f->file = (struct iceberg_file){0};
    f->keys = (struct lake_key_file){0};
    return store_ended(f, f->has_large_batches);
}

/* ---- Files from rows ---- */

static int begin_rows(struct lake_files *f)
{
    memset(f->stats, 0, f->contents->field_count * sizeof *f->stats);
    arrow_writer_schema(f->arrow, &f->input);
    const int err = begin_in_background(f, CONVERTER_WRITE, 0, f->value_bytes);

    TG_CHECK(f->has_value == has_spec(f));
    buf_append(&f->file.value, f->value.data, f->value.len);
    return err;
}

static int end_rows(struct lake_files *f)
{
    for (uint32_t i = 0; i < MIN(f->contents->field_count, ICEBERG_STATS_FIELDS_MAX); i++)
        iceberg_stats_encode(&f->stats[i], &f->contents->fields[i], &f->file.stats);
    f->file.has_updates = f->adds_updates;
    arrow_writer_end(&f->input);
    const int err = send_input(f);
    return err != 0 ? err : end_file(f, false);
}

int lake_files_set_kind(struct lake_files *f, bool adds_updates)
{
    const int err = f->encoder != NULL && f->adds_updates != adds_updates ? end_rows(f) : 0;

    f->adds_updates = adds_updates;
    return err;
}

int lake_files_set_value(struct lake_files *f, struct slice value, uint64_t bytes)
{
    const int err = f->encoder != NULL ? end_rows(f) : 0;

    f->has_value = true;
    f->value_bytes = bytes;
    buf_clear(&f->value);
    buf_append(&f->value, value.data, value.len);
    return err != 0 ? err : f->value.err;
}

int lake_files_finish(struct lake_files *f)
{
    const int err = f->encoder != NULL ? end_rows(f) : 0;

    f->adds_updates = f->has_value = false;
    return err != 0 ? err : store_ended(f, true);
}

static void find_keys(const struct schema *schema, const struct vector *columns,
                      const struct vector *keys[COLUMNS_MAX])
{
    for (uint32_t i = 0; i < schema->key_count; i++)
        keys[i] = &columns[schema_position(schema, i)];
}

void lake_files_encode_key(const struct lake_files *f, const struct vector *columns, uint32_t row,
                           struct buf *out)
{
    const struct vector *keys[COLUMNS_MAX];

    find_keys(&f->point->schema, columns, keys);
    row_key_encode(keys, f->point->schema.key_count, row, out);
}

static int add_keys(struct lake_files *f, const struct vector *columns, uint32_t begin,
                    uint32_t end)
{
    const struct schema *schema = &f->point->schema;
    const struct vector *keys[COLUMNS_MAX];

    find_keys(schema, columns, keys);
    if (f->file.rows == 0 && schema->key_model != KEY_DUPLICATE && !has_spec(f))
        row_key_encode(keys, schema->key_count, begin, &f->file.from);
    /* Reading a key just after it was written would wait for the processor's stores. */
    for (uint32_t row = begin; f->has_keys && row < end && f->key.err == 0;) {
        size_t ends[ENCODED_KEYS_MAX], count = 0;

        for (buf_clear(&f->key); row < end && count < ENCODED_KEYS_MAX; row++) {
            row_key_encode(keys, schema->key_count, row, &f->key);
            ends[count++] = f->key.len;
        }
        for (size_t i = 0, at = 0; f->key.err == 0 && i < count; at = ends[i++])
            lake_key_file_add(&f->keys, slice_of(f->key.data + at, ends[i] - at));
    }
    return f->key.err;
}

int lake_files_add(struct lake_files *f, const struct vector *columns, uint32_t rows)
{
    int err = 0;

    for (uint32_t at = 0, count; at < rows && err == 0; at += count) {
        if (f->encoder == NULL && (err = begin_rows(f)) != 0)
            break;
        count = (uint32_t)MIN(rows - at, f->file_rows - f->file.rows);
        if ((f->has_keys || f->point->schema.key_model != KEY_DUPLICATE) &&
            (err = add_keys(f, columns, at, at + count)) != 0)
            break;
        for (uint32_t i = 0; i < MIN(f->contents->field_count, ICEBERG_STATS_FIELDS_MAX); i++)
            iceberg_stats_add(&f->stats[i], &columns[i], lake_files_zone(f, i), at, count);
        arrow_writer_batch(f->arrow, columns, at, count, &f->input);
        f->rows_added += count;
        f->file.rows += count;
        f->file.arrow_bytes += f->input.len;
        f->has_large_batches |= f->input.len > LARGE_BATCH_BYTES;
        if ((err = store_ended(f, f->has_large_batches)) == 0)
            err = send_input(f);
        if (err == 0 &&
            (f->file.rows == f->file_rows || f->file.arrow_bytes >= LAKE_FILE_ARROW_BYTES))
            err = end_rows(f);
    }
    return err;
}

bool lake_files_is_small(const struct lake_files *f, const struct iceberg_file *file)
{
    return file->rows < f->file_rows / SMALL_FRACTION &&
           file->arrow_bytes < LAKE_FILE_ARROW_BYTES / SMALL_FRACTION;
}

/* ---- Files from other files ---- */

/* Into f->input. */
static int fetch_file(struct lake_files *f, const struct iceberg_file *file)
{
    char name[ICEBERG_NAME_BYTES];

    iceberg_object_name(file->object, ICEBERG_DATA, name);
    const int err = object_store_get(f->location->store, name,
                                     MAX(file->bytes, LAKE_FILE_ARROW_BYTES), &f->input, f->msg);
    return err != 0 || f->input.len == file->bytes
               ? err
               : lake_location_damaged(f->location, file->object, ICEBERG_DATA, f->msg);
}

static int send_size(struct lake_files *f, int64_t size)
{
    uint8_t bytes[8];

    store_u64le(bytes, (uint64_t)size);
    return lake_encoder_write(f->encoder, slice_of(bytes, sizeof bytes), f->msg);
}

/* Sets *has_omitted if the bitmap has any row. */
static int send_file(struct lake_files *f, const struct iceberg_file *file, struct slice deleted,
                     bool *has_omitted)
{
    uint64_t rows = file->rows;
    int err = 0;

    if (rows == 0)
        return lake_location_damaged(f->location, file->object, ICEBERG_DATA, f->msg);
    for (size_t i = 0; i < deleted.len; i++)
        rows -= (uint64_t)__builtin_popcount(deleted.data[i]);
    TG_CHECK(rows > 0 && rows <= file->rows);
    f->file.rows += rows;
    f->file.arrow_bytes += file->arrow_bytes / file->rows * rows;
    *has_omitted |= rows < file->rows;
    if (rows < file->rows && (err = send_size(f, -(int64_t)deleted.len)) == 0)
        err = lake_encoder_write(f->encoder, deleted, f->msg);
    if (err == 0 && file->keys.object.number != 0)
        err = lake_key_file_copy(&f->keys, f->location, file, deleted, f->msg);
    if (err == 0 && (err = fetch_file(f, file)) == 0 &&
        (err = send_size(f, (int64_t)f->input.len)) == 0)
        err = send_input(f);
    return err;
}

int lake_files_merge(struct lake_files *f, const struct iceberg_file *inputs, uint32_t *count)
{
    struct buf deleted = BUF_INIT;
    bool has_omitted = false;
    int err = begin_file(f, CONVERTER_MERGE);
    uint32_t used = 0;

    for (; err == 0 && used < *count && f->file.rows + inputs[used].rows <= f->file_rows &&
           f->file.arrow_bytes + inputs[used].arrow_bytes <= LAKE_FILE_ARROW_BYTES;
         used++)
        if ((err = lake_deleted_read(f->location, &inputs[used], &deleted, f->msg)) == 0)
            err = send_file(f, &inputs[used], buf_slice(&deleted), &has_omitted);
    buf_close(&deleted);
    *count = used;
    f->file.has_updates = inputs->has_updates;
    buf_append(&f->file.value, inputs->value.data, inputs->value.len);
    iceberg_stats_merge(f->contents, inputs, used, &f->file.stats);
    return err != 0 ? err : end_file(f, has_omitted);
}

int lake_files_purge(struct lake_files *f, const struct iceberg_file *input, struct slice deleted)
{
    /* The converter holds the whole input, and nothing tells how large its largest batch is. */
    const size_t extra_bytes = input->bytes + BATCH_COPIES * input->arrow_bytes;
    bool has_omitted = false;
    int err = begin_in_background(f, CONVERTER_MERGE, extra_bytes, input->arrow_bytes);

    f->file.schema = input->schema;
    f->file.has_updates = input->has_updates;
    buf_append(&f->file.value, input->value.data, input->value.len);
    buf_append(&f->file.stats, input->stats.data, input->stats.len);
    if (err == 0)
        err = send_file(f, input, deleted, &has_omitted);
    return err != 0 ? err : end_file(f, has_omitted);
}

int lake_files_copy(struct lake_files *f, const struct iceberg_file *input)
{
    if (input->deletes.rows > 0) {
        struct buf deleted = BUF_INIT;
        int err = lake_deleted_read(f->location, input, &deleted, f->msg);

        if (err == 0)
            err = lake_files_purge(f, input, buf_slice(&deleted));
        buf_close(&deleted);
        return err != 0 ? err : store_ended(f, true);
    }
    struct iceberg_file *copy = ICEBERG_APPEND(f->list, f->count);
    int err = fetch_file(f, input);

    record_copy(iceberg_file_record, input, copy);
    copy->object = lake_location_name(f->location);
    copy->snapshot = f->snapshot;
    if (err == 0)
        err = lake_location_add(f->location, copy->object, ICEBERG_DATA, &f->input, f->msg);
    buf_close(&f->input);
    return err;
}

/* ---- Delete files ---- */

/* Sends the rows of "Position Delete Files" in the Iceberg specification. Counts them in f->file. */
static int send_positions(struct lake_files *f, struct arrow_writer *arrow,
                          struct vector columns[2], struct slice path, struct slice deleted)
{
    int err = 0;

    arrow_writer_schema(arrow, &f->input);
    for (uint64_t row = 0, end = 8 * deleted.len; row < end && err == 0; row++) {
        if (lake_is_deleted(deleted, row) &&
            (err = vector_append_bytes(&columns[0], path.data, path.len)) == 0)
            err = vector_append_fixed(&columns[1], &row);
        if (err != 0 || (columns[1].rows < DELETE_BATCH_ROWS && row + 1 < end))
            continue;
        f->file.rows += columns[1].rows;
        arrow_writer_batch(arrow, columns, 0, columns[1].rows, &f->input);
        vector_clear(&columns[0]);
        vector_clear(&columns[1]);
        err = send_input(f);
    }
    arrow_writer_end(&f->input);
    return err != 0 ? err : send_input(f);
}

static int write_positions(struct lake_files *f, const struct iceberg_file *input,
                           struct slice deleted)
{
    static const struct result_column schema[] = {{.name = "file_path", .type.kind = TYPE_STRING},
                                                  {.name = "pos", .type.kind = TYPE_BIGINT}};
    char name[ICEBERG_NAME_BYTES];
    struct buf path = BUF_INIT;
    static const uint32_t ids[] = {ICEBERG_DELETE_PATH_FIELD, ICEBERG_DELETE_POSITION_FIELD};
    struct vector columns[2];
    struct arrow_writer *arrow;
    int err = arrow_writer_open(schema, 2, ARROW_ICEBERG, &arrow);

    iceberg_object_name(input->object, ICEBERG_DATA, name);
    buf_printf(&path, "%s/%s", f->location->state.location, name);
    for (uint32_t i = 0; i < 2; i++) {
        vector_init(&columns[i], schema[i].type);
        if (err == 0)
            err = arrow_writer_set_field(arrow, i, &ids[i], true);
    }
    if (err == 0 && (err = path.err) == 0)
        err = send_positions(f, arrow, columns, buf_slice(&path), deleted);
    vector_close(&columns[0]);
    vector_close(&columns[1]);
    arrow_writer_close(arrow);
    buf_close(&path);
    return err;
}

int lake_files_add_deletes(struct lake_files *f, const struct iceberg_file *input,
                           struct slice deleted, struct iceberg_deletes *deletes)
{
    struct buf *output;
    int err = begin_file(f, CONVERTER_WRITE);

    if (err != 0 || (err = write_positions(f, input, deleted)) != 0 ||
        (err = lake_encoder_finish(f->encoder, &output, f->msg)) != 0)
        return err;
    *deletes = (struct iceberg_deletes){f->file.object, f->file.rows, output->len, f->snapshot};
    err = lake_location_add(f->location, deletes->object, ICEBERG_DELETES, output, f->msg);
    lake_encoder_close(f->encoder);
    f->encoder = NULL;
    return err != 0 ? err : lake_deleted_write(f->location, deletes->object, deleted, f->msg);
}
