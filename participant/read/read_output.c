/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the result of a scan, get or range read. */
#include "participant/read/read_output.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/base/knob.h"
#include "common/base/memory_account.h"
#include "formats/result/arrow_result.h"
#include "participant/read/erased_values.h"
#include "participant/read/key_count.h"
#include "participant/read/parallel_read.h"
#include "participant/read/read_filter.h"
#include "participant/read/sum_parts.h"
#include "participant/storage/block/block_nested.h"
#include "participant/storage/rowset/apply_row.h"

enum { SMALL_READ_ROWS = 65536, RESERVED_BYTES_MAX = 8 * READ_CHUNK_BYTES };

struct output {
    const struct read_request *request;
    const struct msg_read_point_reply *point;
    const struct read_terms *terms;
    struct result_writer writer;
    struct arrow_result arrow;     /* replaces the writer for RESULT_ARROW */
    struct block_decoder *decoder; /* only if batches may have deferred columns */
    const struct read_sink *sink;
    struct buf text;

    struct read_stats stats;
    uint64_t rows_written;
    bool *overflow;
    struct tg_errmsg *msg;
};

static int flush(struct output *out)
{
    if (out->text.err != 0)
        return out->text.err;
    if (out->text.len < READ_CHUNK_BYTES)
        return 0;
    if (out->overflow != NULL) {
        *out->overflow = true;
        return TG_LIMIT;
    }
    /* The next chunk will be about as large. Growing it step by step would copy it. */
    const size_t next_bytes = MIN(MAX(out->text.len, 2 * READ_CHUNK_BYTES), RESERVED_BYTES_MAX);
    int err = out->sink->write(out->sink->data, &out->text);

    return err != 0 ? err : buf_reserve(&out->text, next_bytes - out->text.len);
}

static bool has_deferred(const struct output *out, const struct vector *columns)
{
    for (uint32_t i = 0; out->decoder != NULL && i < out->terms->column_count; i++)
        if (block_is_deferred(&columns[i]))
            return true;
    return false;
}

static int add_deferred_rows(struct output *out, const struct vector *columns, uint32_t rows)
{
    const uint32_t column_count = out->terms->column_count;
    struct packed_column *split = tg_must_calloc(column_count, sizeof *split);
    int err = 0;

    for (uint32_t i = 0; i < column_count && err == 0; i++)
        if (block_is_deferred(&columns[i]) &&
            (err = block_decode_deferred(out->decoder, &columns[i], &split[i])) != 0)
            tg_fail(out->msg, err, "could not decode column '%s': %s", out->terms->output[i].name,
                    tg_strerror(err));
    if (err == 0)
        arrow_result_add_split(&out->arrow, columns, split, rows);
    for (uint32_t i = 0; i < column_count; i++)
        packed_column_close(&split[i]);
    free(split);
    return err;
}

/* Arrow's delete sign is a boolean. So a backup leaves out the keys that a revert made absent, instead of
 * restoring them as deleted with a sequence value. */
static int add_arrow_rows(struct output *out, const struct vector *columns, uint32_t rows)
{
    const int sign = out->terms->delete_sign;
    const uint32_t column_count = out->terms->column_count;

    if (has_deferred(out, columns))
        return add_deferred_rows(out, columns, rows);
    if (sign < 0 || memchr(columns[sign].fixed, DELETE_SIGN_ABSENT, rows) == NULL) {
        arrow_result_add(&out->arrow, columns, rows);
        return 0;
    }
    struct vector *copy = calloc(column_count, sizeof *copy);
    uint32_t *kept = malloc(rows * sizeof *kept);
    uint32_t count = 0;
    int err = copy != NULL && kept != NULL ? 0 : TG_NOMEM;

    for (uint32_t row = 0; row < rows && err == 0; row++)
        if (!out->request->for_backup || columns[sign].fixed[row] != DELETE_SIGN_ABSENT)
            kept[count++] = row;
    for (uint32_t i = 0; copy != NULL && i < column_count; i++) {
        vector_init(&copy[i], columns[i].type);
        if (count > 0 && err == 0)
            err = vector_gather(&copy[i], &columns[i], kept, count);
    }
    for (uint32_t row = 0; row < count && err == 0; row++)
        copy[sign].fixed[row] = copy[sign].fixed[row] != 0;
    if (count > 0 && err == 0)
        arrow_result_add(&out->arrow, copy, count);
    for (uint32_t i = 0; copy != NULL && i < column_count; i++)
        vector_close(&copy[i]);
    free(copy);
    free(kept);
    return err;
}

static int write_sum_parts(void *data, const struct vector *columns, const struct vector *versions,
                           uint32_t rows)
{
    struct output *out = data;
    const struct schema *schema = &out->point->schema;
    int16_t places[COLUMN_IDS_MAX];
    int err = 0;

    (void)versions;
    schema_locate_ids(schema, places);
    for (uint32_t row = 0; row < rows && err == 0; row++) {
        bool has_more = true;

        for (uint64_t part = 0; has_more && err == 0; part++) {
            has_more = false;
            for (uint32_t i = 0; i < out->terms->column_count && err == 0; i++)
                err = sum_parts_append(&schema->columns[places[out->terms->ids[i]]], &columns[i],
                                       row, part, &out->arrow.pending[i], &has_more);
            if (err != 0)
                return err;
            arrow_result_appended(&out->arrow);
            err = flush(out);
        }
    }
    return err;
}

static int read_sum_parts(struct output *out, const struct table_reader_context *context,
                          struct table_read read, struct tg_errmsg *msg)
{
    struct msg_read_point_reply point = *out->point;

    schema_init(&point.schema);
    read.point = &point;
    int err = schema_copy(&out->point->schema, &point.schema);
    if (err == 0 && (err = sum_parts_widen(&point.schema)) == 0)
        err = table_reader_run(context, &read, write_sum_parts, out, msg);
    schema_close(&point.schema);
    return err;
}

static int write_rows(void *data, const struct vector *columns, const struct vector *versions,
                      uint32_t rows)
{
    struct output *out = data;
    int sign = out->terms->delete_sign;
    int err = 0;

    (void)versions;
    if (out->sink->rows != NULL)
        return out->sink->rows(out->sink->data, columns, rows);
    if (out->request->format == RESULT_ARROW)
        return (err = add_arrow_rows(out, columns, rows)) != 0 ? err : flush(out);
    out->rows_written += rows;
    for (uint32_t row = 0; row < rows && err == 0 && !out->request->explain;) {
        struct result_prefix prefix = {"", ""};
        uint32_t end = rows;

        if (sign >= 0 && out->request->include_deleted) {
            bool deleted = *(const int8_t *)vector_fixed(&columns[sign], row) != 0;

            prefix.json = deleted ? "\"_deleted\":true," : "\"_deleted\":false,";
            prefix.csv = deleted ? "1," : "0,";
            end = row + 1;
        }
        row += result_writer_rows(&out->writer, columns, row, end, &prefix, &out->text);
        err = flush(out);
    }
    return err;
}

/* Passes the rows that match the request's condition to write_rows, up to the request's limit. */
struct filtered_output {
    struct output *out;
    struct read_filter *filter;
    struct vector *matches; /* the columns of out->terms */
    uint64_t remaining;
};

static int write_matches(void *data, const struct vector *columns, const struct vector *versions,
                         uint32_t rows)
{
    struct filtered_output *f = data;
    uint32_t count = 0;

    if (rows == 0)
        return 0;
    uint32_t *selected = memory_alloc(rows * sizeof *selected);
    int err = selected != NULL ? read_filter_run(f->filter, columns, rows) : TG_NOMEM;

    for (uint32_t row = 0; row < rows && count < f->remaining && err == 0; row++) {
        const int selects = read_filter_selects(f->filter, row);

        if (selects > 0)
            selected[count++] = row;
        else
            err = selects;
    }
    for (uint32_t i = 0; i < f->out->terms->column_count; i++) {
        vector_init(&f->matches[i], columns[i].type);
        if (count > 0 && count < rows && err == 0)
            err = vector_gather(&f->matches[i], &columns[i], selected, count);
    }
    if (count > 0 && err == 0 &&
        (err = write_rows(f->out, count < rows ? f->matches : columns, versions, count)) == 0)
        f->remaining -= count;
    for (uint32_t i = 0; i < f->out->terms->column_count; i++)
        vector_close(&f->matches[i]);
    memory_free(selected);
    return f->remaining == 0 ? TG_CANCELED : err;
}

static int read_filtered(struct output *out, const struct table_reader_context *context,
                         struct table_read read, struct tg_errmsg *msg)
{
    if (out->overflow != NULL &&
        !out->terms->is_one_key) /* nothing bounds the rows that the filter discards */
        return TG_LIMIT;
    struct read_terms terms = *out->terms; /* borrows; the filter adds its columns to this copy */
    struct filtered_output f = {.out = out,
                                .matches = tg_must_calloc(terms.column_count, sizeof *f.matches),
                                .remaining = read.limit != 0 ? read.limit : UINT64_MAX};
    int err =
        read_filter_open(out->request, &out->point->schema, &terms, read.stop, &f.filter, msg);

    read.column_count = terms.column_count;
    read.limit = 0;
    if (err == 0)
        err = out->request->parallel ? parallel_read_run(context, &read, write_matches, &f, msg)
                                     : table_reader_run(context, &read, write_matches, &f, msg);
    read_filter_close(f.filter);
    free(f.matches);
    return f.remaining == 0 ? 0 : err;
}

static void write_stats(struct output *out)
{
    buf_printf(&out->text,
               "{\"rows\":%" PRIu64 ",\"tablets_read\":%u,\"tablets_skipped\":%u,"
               "\"blocks_read\":%" PRIu64 ",\"blocks_skipped\":%" PRIu64 ",\"column_ids\":{",
               out->rows_written, out->terms->tablet_count,
               out->point->tablet_count - out->terms->tablet_count, out->stats.blocks_read,
               out->stats.blocks_skipped);
    for (uint32_t i = 0; i < out->terms->output_count; i++) {
        buf_append_str(&out->text, i > 0 ? "," : "");
        json_append_cstr(&out->text, out->terms->output[i].name);
        buf_printf(&out->text, ":%u", out->terms->ids[i]);
    }
    buf_append_str(&out->text, "}}\n");
}

static int run_rows(struct output *out, const struct table_reader_context *context,
                    struct tg_errmsg *msg)
{
    const struct read_request *request = out->request;
    struct table_read read = {
        .point = out->point,
        .mode = READ_TABLET_ROWS,
        .column_count = out->terms->column_count,
        .columns = out->terms->ids,
        .include_deleted =
            request->for_backup ? out->terms->delete_sign >= 0 : request->include_deleted,
        .all_tombstones = request->for_backup,
        .in_key_order = request->in_key_order,
        .reads_ahead = !request->parallel,
        .keeps_text = out->sink->rows == NULL && request->format != RESULT_ARROW &&
                      request->where.root == NULL,
        .defers_nested = out->decoder != NULL,
        .tablet_count = out->terms->tablet_count,
        .tablets = out->terms->tablets,
        .from = slice_of(out->terms->from.data, out->terms->from.len),
        .to = slice_of(out->terms->to.data, out->terms->to.len),
        .condition = &out->terms->condition,
        .stats = &out->stats,
        .examined_max = out->overflow != NULL ? KNOB(SMALL_READ_ROWS) : 0,
        .limit = request->limit,
        .stop = out->sink->stop,
    };

    const bool copies_sums = request->for_backup && request->format == RESULT_ARROW &&
                             out->point->schema.key_model == KEY_AGGREGATE;
    int err = copies_sums                ? read_sum_parts(out, context, read, msg)
              : out->terms->needs_filter ? read_filtered(out, context, read, msg)
              : request->parallel        ? parallel_read_run(context, &read, write_rows, out, msg)
                                         : table_reader_run(context, &read, write_rows, out, msg);

    if (err == TG_LIMIT && out->overflow != NULL)
        *out->overflow = true;
    if (err == 0 && request->explain)
        write_stats(out);
    if (err == 0 && request->format == RESULT_ARROW)
        arrow_result_finish(&out->arrow);
    return err;
}

static int run_check(struct output *out, const struct table_reader_context *context,
                     struct tg_errmsg *msg)
{
    if (out->overflow != NULL) { /* the result is small, but the work may not be */
        *out->overflow = true;
        return TG_LIMIT;
    }
    if (out->request->finds_erased)
        return erased_values_run(context, out->point, out->terms, out->sink->stop, &out->text, msg);
    return key_count_run(context, out->point, out->request->table, out->sink->stop, &out->text,
                         msg);
}

/* Whether there are nested columns, and each batch reaches the Arrow writer with all its rows. */
static bool can_defer(const struct output *out)
{
    const struct read_terms *terms = out->terms;
    bool has_nested = false;

    for (uint32_t i = 0; i < terms->output_count; i++)
        has_nested |= terms->output[i].tree != NULL;
    return has_nested && !terms->needs_filter && terms->delete_sign < 0 &&
           !out->request->for_backup;
}

static int open_writer(struct output *out)
{
    const struct read_terms *terms = out->terms;
    enum result_format format = out->request->format;

    if (format == RESULT_ARROW) {
        out->decoder = can_defer(out) ? block_decoder_open() : NULL;
        return arrow_result_open(&out->arrow, terms->output, terms->column_count, &out->text);
    }
    int err = result_writer_open(&out->writer, format, terms->output, terms->output_count);
    if (err == 0)
        result_writer_header(&out->writer, terms->delete_sign >= 0 ? "_deleted," : "", &out->text);
    return err;
}

int read_output_run(const struct table_reader_context *context, const struct read_request *request,
                    const struct msg_read_point_reply *point, const struct read_sink *sink,
                    struct buf *rest, bool *overflow, struct tg_errmsg *msg)
{
    struct read_terms terms;
    struct output *out = &(struct output){.request = request,
                                          .point = point,
                                          .terms = &terms,
                                          .sink = sink,
                                          .overflow = overflow,
                                          .msg = msg};

    int err = read_terms_resolve(request, point, &terms, msg);
    if (err == 0 && sink->rows == NULL)
        err = open_writer(out);
    if (err == 0) {
        if (sink->rows == NULL)
            sink->describe(sink->data, point, NULL);
        err = request->count_keys || request->finds_erased ? run_check(out, context, msg)
                                                           : run_rows(out, context, msg);
    }
    result_writer_close(&out->writer);
    arrow_result_close(&out->arrow);
    block_decoder_close(out->decoder);
    read_terms_close(&terms);
    if (err == 0)
        err = out->text.err;
    if (out->text.err == TG_TOO_LARGE)
        tg_fail(msg, err, ARROW_WRITER_TOO_LARGE);
    if (err == 0)
        *rest = out->text;
    else
        buf_close(&out->text);
    return err;
}
