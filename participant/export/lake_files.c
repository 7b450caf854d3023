/* SPDX-License-Identifier: Apache-2.0 */
/* Streams batches through the Arrow writer and the converter, and uploads each file from memory. */
#include "participant/export/lake_files.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "formats/arrow/arrow_writer.h"
#include "formats/iceberg/iceberg_stats.h"
#include "formats/parquet/converter.h"

enum {
    FILE_ROWS = 1000000,
    FILE_ARROW_BYTES = 128 * 1024 * 1024,
    SMALL_FRACTION = 4 /* of either limit */
};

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

        columns[i] = (struct result_column){column->name, column->type, column->tree};
    }
    int err = arrow_writer_open(columns, count, ARROW_ICEBERG, &f->arrow);
    for (uint32_t i = 0; i < count && err == 0; i++)
        err = arrow_writer_set_field(f->arrow, i, f->contents->fields[i].id,
                                     f->contents->fields[i].required);
    free(columns);
    return err;
}

void lake_files_close(struct lake_files *f)
{
    for (uint32_t i = 0; i < f->count; i++)
        record_close(iceberg_file_record, &f->list[i]);
    free(f->list);
    record_close(iceberg_file_record, &f->file);
    converter_close(f->converter);
    arrow_writer_close(f->arrow);
    free(f->stats);
    buf_close(&f->input);
    buf_close(&f->output);
}

static int begin_file(struct lake_files *f, enum converter_mode mode)
{
    TG_CHECK(f->converter == NULL);
    f->file = (struct iceberg_file){.object = lake_location_name(f->location),
                                    .snapshot = f->snapshot,
                                    .schema = f->contents->schema};
    return converter_open(
        &(struct converter_options){
            .mode = mode, .is_export = true, .stop = {f->stop}, .out = &f->output},
        &f->converter, f->msg);
}

static int send_input(struct lake_files *f)
{
    if (f->input.err == TG_TOO_LARGE)
        return tg_fail(f->msg, TG_TOO_LARGE,
                       "the fields of NULL STRUCT values take over 128 MiB in one batch of rows");
    const int err = f->input.err != 0 ? f->input.err
                                      : converter_write(f->converter, buf_slice(&f->input), f->msg);

    buf_clear(&f->input);
    return err;
}

static int end_file(struct lake_files *f)
{
    int err = f->file.stats.err != 0 || f->file.from.err != 0
                  ? TG_NOMEM
                  : converter_finish(f->converter, f->msg);

    converter_close(f->converter);
    f->converter = NULL;
    f->file.bytes = f->output.len;
    if (err == 0 && f->count == ICEBERG_FILES_MAX)
        err = tg_fail(f->msg, TG_TOO_LARGE, "a partition would have over %d files; raise file_rows",
                      ICEBERG_FILES_MAX);
    if (err == 0)
        err = lake_location_add(f->location, f->file.object, ICEBERG_DATA, &f->output, f->msg);
    buf_close(&f->output);
    if (err == 0) {
        *ICEBERG_APPEND(f->list, f->count) = f->file;
        f->file = (struct iceberg_file){0};
    }
    return err;
}

int lake_files_finish(struct lake_files *f)
{
    if (f->converter == NULL)
        return 0;
    for (uint32_t i = 0; i < MIN(f->contents->field_count, ICEBERG_STATS_FIELDS_MAX); i++)
        iceberg_stats_encode(&f->stats[i], &f->contents->fields[i], &f->file.stats);
    arrow_writer_end(&f->input);
    const int err = send_input(f);
    return err != 0 ? err : end_file(f);
}

static int begin_rows(struct lake_files *f, const struct vector *columns, uint32_t row)
{
    const struct schema *schema = &f->point->schema;
    const int err = begin_file(f, CONVERTER_WRITE);

    memset(f->stats, 0, f->contents->field_count * sizeof *f->stats);
    arrow_writer_schema(f->arrow, &f->input);
    if (schema->key_model != KEY_DUPLICATE) {
        const struct vector *keys[COLUMNS_MAX];

        for (uint32_t i = 0; i < schema->key_count; i++)
            keys[i] = &columns[schema_position(schema, i)];
        row_key_encode(keys, schema->key_count, row, &f->file.from);
    }
    return err;
}

int lake_files_add(struct lake_files *f, const struct vector *columns, uint32_t rows)
{
    int err = 0;

    for (uint32_t at = 0, count; at < rows && err == 0; at += count) {
        if (f->converter == NULL && (err = begin_rows(f, columns, at)) != 0)
            break;
        count = (uint32_t)MIN(rows - at, f->file_rows - f->file.rows);
        for (uint32_t i = 0; i < MIN(f->contents->field_count, ICEBERG_STATS_FIELDS_MAX); i++)
            iceberg_stats_add(&f->stats[i], &columns[i], at, count);
        arrow_writer_batch(f->arrow, columns, at, count, &f->input);
        f->file.rows += count;
        f->file.arrow_bytes += f->input.len;
        err = send_input(f);
        if (err == 0 && (f->file.rows == f->file_rows || f->file.arrow_bytes >= FILE_ARROW_BYTES))
            err = lake_files_finish(f);
    }
    return err;
}

bool lake_files_is_small(const struct lake_files *f, const struct iceberg_file *file)
{
    return file->rows < f->file_rows / SMALL_FRACTION &&
           file->arrow_bytes < FILE_ARROW_BYTES / SMALL_FRACTION;
}

/* Into f->input. */
static int fetch_file(struct lake_files *f, const struct iceberg_file *file)
{
    char name[ICEBERG_NAME_BYTES];

    iceberg_object_name(file->object, ICEBERG_DATA, name);
    int err = object_store_get(f->location->store, name, MAX(file->bytes, FILE_ARROW_BYTES),
                               &f->input, f->msg);
    if (err == 0 && f->input.len != file->bytes)
        err =
            tg_fail(f->msg, TG_CORRUPT,
                    "the size of \"%s/%s\" has changed since it was exported; restore the file, or "
                    "export to a new location",
                    object_store_url(f->location->store), name);
    return err;
}

int lake_files_copy(struct lake_files *f, const struct iceberg_file *input)
{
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

static int send_file(struct lake_files *f, const struct iceberg_file *file)
{
    uint8_t size[8];
    int err = fetch_file(f, file);

    store_u64le(size, f->input.len);
    if (err == 0)
        err = converter_write(f->converter, slice_of(size, sizeof size), f->msg);
    f->file.rows += file->rows;
    f->file.arrow_bytes += file->arrow_bytes;
    return err != 0 ? err : send_input(f);
}

int lake_files_merge(struct lake_files *f, const struct iceberg_file *inputs, uint32_t *count)
{
    int err = begin_file(f, CONVERTER_MERGE);
    uint32_t used = 0;

    while (err == 0 && used < *count && f->file.rows + inputs[used].rows <= f->file_rows &&
           f->file.arrow_bytes + inputs[used].arrow_bytes <= FILE_ARROW_BYTES)
        err = send_file(f, &inputs[used++]);
    *count = used;
    iceberg_stats_merge(f->contents, inputs, used, &f->file.stats);
    return err != 0 ? err : end_file(f);
}
