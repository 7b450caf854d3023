/* SPDX-License-Identifier: Apache-2.0 */
/* Each error names the way to ask for the same thing on purpose. */
#include "participant/ingest/load_slips.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/doris_status.h"
#include "common/proto/feature.h"
#include "participant/ingest/load_pipeline.h"

/* Below the level, it only has the status report the table, if the load commits. */
static int __attribute__((format(printf, 2, 3)))
refuse(struct load_pipeline *pipeline, const char *format, ...)
{
    char reason[TG_ERRMSG_MAX];
    va_list args;

    if (!level_has(pipeline->plan.feature_level, FEATURE_SAFE_DEFAULTS)) {
        pipeline->result->conversions.refusals++;
        return 0;
    }
    va_start(args, format);
    vsnprintf(reason, sizeof reason, format, args);
    va_end(args);
    return tg_fail(&pipeline->msg, TG_INVALID, DORIS_INVALID "%.450s", reason);
}

int load_slips_check_request(struct load_pipeline *pipeline)
{
    const struct load_options *options = pipeline->options;
    const char *slip = pipeline->request->slip;

    if (slip != NULL)
        return refuse(pipeline, "%s", slip);
    /* A job finds the source's key in its messages. */
    if (options->is_debezium && options->sender == SENDER_HTTP && options->source_key == NULL)
        return refuse(pipeline,
                      "change events do not name the key of their source, and table %s would merge "
                      "rows if its key had fewer columns; list the source's key columns in the "
                      "header source_key",
                      pipeline->request->table);
    return 0;
}

/* ---- Offsets that move a row ---- */

/* Sets *written to the date and time in the field, if that has an offset. */
static bool read_written_time(const struct field_rows *rows, uint32_t row, uint32_t field,
                              unsigned scale, struct slice *text, int64_t *written)
{
    const size_t at = (size_t)row * rows->columns + field;

    if (field >= rows->columns || (rows->values != NULL && rows->values[field] != NULL))
        return false;
    *text = slice_of(rows->text + rows->begins[at], rows->ends[at] - rows->begins[at]);
    return type_parse_before_offset(*text, scale, written);
}

/* An expression cannot be evaluated again without the offset. So it counts as moving the row if it reads
 * a time that is on another day in the load's zone. */
static bool reads_other_day(const struct load_pipeline *pipeline, const struct field_rows *rows,
                            uint32_t row, const struct row_target *target, struct slice *text)
{
    const struct column_type type = {.kind = TYPE_DATETIME, .scale = DATETIME_SCALE_MAX};
    const struct type_rules rules = {.zone = &pipeline->options->zone};
    union type_value local;
    int64_t written;

    for (uint32_t field = 0; target->reads != NULL && field < rows->columns; field++)
        if (target->reads[field] &&
            read_written_time(rows, row, field, type.scale, text, &written) &&
            type_parse(type, (const char *)text->data, text->len, &rules, &local) == TYPE_PARSED &&
            type_datetime_date(local.i64) != type_datetime_date(written))
            return true;
    return false;
}

/* Whether the row's value in that column is a time whose offset decides its partition. Sets *text to
 * the time. */
static bool is_moved(struct load_pipeline *pipeline, const struct field_rows *rows,
                     const struct row_batch *batch, uint32_t row, uint32_t column,
                     struct slice *text)
{
    const struct row_target *target = &pipeline->mapping.targets[column];
    int64_t written;

    if (target->expr != NULL)
        return reads_other_day(pipeline, rows, row, target, text);
    return target->type.kind == TYPE_DATETIME && target->field >= 0 &&
           !vector_is_null(&batch->columns[column], row) &&
           read_written_time(rows, row, (uint32_t)target->field, target->type.scale, text,
                             &written) &&
           !partitioner_keeps_row(&pipeline->partitioner, batch, row, column, written);
}

static int check_offsets(struct load_pipeline *pipeline, const struct field_rows *rows,
                         const struct row_batch *batch)
{
    const struct partition_map *map = &pipeline->plan.partitions;
    const char *zone = pipeline->options->zone.name;
    struct slice text;

    for (uint32_t c = 0; c < map->column_count; c++) {
        for (uint32_t i = 0; i < batch->count; i++) {
            const uint32_t row = batch->selected != NULL ? batch->selected[i] : i;

            if (is_moved(pipeline, rows, batch, row, map->columns[c], &text))
                return refuse(
                    pipeline,
                    "the offset of '%.*s' moves its row to another partition of table %s, whose "
                    "column %s is in the time zone %s, so an overwrite of the partitions '*' would "
                    "replace that one too; set timezone to the zone whose days the input covers, "
                    "or name the partitions",
                    (int)text.len, (const char *)text.data, pipeline->request->table,
                    pipeline->mapping.targets[map->columns[c]].name, zone);
        }
    }
    return 0;
}

int load_slips_check_batch(struct load_pipeline *pipeline, const struct field_rows *rows,
                           const struct row_batch *batch)
{
    const struct load_options *options = pipeline->options;

    if (rows->paths != NULL)
        path_watch_add(&pipeline->slips.paths, rows->paths);
    return options->commit_options.only_written && !options->has_zone
               ? check_offsets(pipeline, rows, batch)
               : 0;
}

/* ---- The whole input ---- */

void load_slips_note_input(struct load_slips *slips, struct slice input)
{
    static const char blank[] = " \t\r\n\xEF\xBB\xBF";

    for (size_t i = 0; i < input.len && !slips->has_content; i++)
        slips->has_content = memchr(blank, input.data[i], sizeof blank - 1) == NULL;
}

/* A program that fails before its first row leaves such input. A header line or an empty array shows
 * that there are no rows, and so does an SQL query that has ended. A client that declares a length of 0
 * within a transaction has seen that too, and must still commit. A failed pipe has no length. */
static int check_overwrite_has_input(struct load_pipeline *pipeline)
{
    const struct load_options *options = pipeline->options;
    const struct commit_options *commit = &options->commit_options;
    const bool is_declared = options->join != 0 && pipeline->request->declares_no_input;

    if (!commit->overwrite || commit->only_written || options->is_sql || is_declared ||
        pipeline->slips.has_content || pipeline->tally.total > 0)
        return 0;
    return refuse(pipeline,
                  "the input is empty, so the overwrite would only remove rows of table %s; to do "
                  "that on purpose, use TRUNCATE TABLE, or send [] with format: json and "
                  "strip_outer_array: true",
                  pipeline->request->table);
}

static int check_paths(struct load_pipeline *pipeline)
{
    const struct load_options *options = pipeline->options;
    const struct path_watch *watch = &pipeline->slips.paths;
    const int index = path_watch_find_misspelled(watch);
    const bool is_exact = options->exact != EXACT_OFF || options->is_exact_by_default;

    if (index < 0 || !is_exact || options->ignore_unknown_fields)
        return 0;
    const struct path_finding *finding = &watch->findings[index];
    return refuse(
        pipeline,
        "entry %d of jsonpaths, for %s, matches no row: it looks for '%.64s' where the "
        "rows have '%s', which no path reads; correct the path%s",
        index + 1, pipeline->mapping.fields[index].name,
        watch->paths->paths[index].steps[finding->step].name, finding->similar,
        options->is_table_exact ? "" : ", or set ignore_unknown_fields to true if it is right");
}

int load_slips_check_end(struct load_pipeline *pipeline)
{
    const int err = check_overwrite_has_input(pipeline);

    return err != 0 ? err : check_paths(pipeline);
}

void load_slips_close(struct load_slips *slips)
{
    path_watch_close(&slips->paths);
    *slips = (struct load_slips){0};
}
