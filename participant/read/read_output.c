/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the result of a scan, get or range read. */
#include "participant/read/read_output.h"

#include "participant/read/read_filter.h"

enum { SMALL_READ_ROWS = 65536 };

struct output {
    const struct read_request *request;
    const struct msg_read_point_reply *point;
    const struct read_terms *terms;
    struct result_writer writer;
    const struct read_sink *sink;
    struct buf text;
    struct read_filter *filter; /* NULL without where= */
    uint64_t rows_seen;         /* by the filter */
    uint64_t rows_written;
    bool limited; /* the limit is reached */
    bool *overflow;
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
    return out->sink->write(out->sink->data, &out->text);
}

static int filter_batch(struct output *out, const struct vector *columns, uint32_t rows)
{
    /* With a filter, little output no longer implies little work. */
    if (out->filter != NULL && out->overflow != NULL &&
        (out->rows_seen += rows) > SMALL_READ_ROWS) {
        *out->overflow = true;
        return TG_LIMIT;
    }
    return read_filter_run(out->filter, columns, rows);
}

static int write_rows(void *data, const struct vector *columns, const struct vector *versions,
                      uint32_t rows)
{
    struct output *out = data;
    int sign = out->terms->delete_sign;
    int err = filter_batch(out, columns, rows);

    (void)versions;
    for (uint32_t row = 0; row < rows && err == 0 && !out->limited; row++) {
        struct result_prefix prefix = {"", ""};

        if (out->filter != NULL) {
            if ((err = read_filter_selects(out->filter, row)) <= 0)
                continue;
            out->limited = ++out->rows_written == out->request->limit;
        }
        if (sign >= 0 && out->request->include_deleted) {
            bool deleted = *(const int8_t *)vector_fixed(&columns[sign], row) != 0;

            prefix.json = deleted ? "\"_deleted\":true," : "\"_deleted\":false,";
            prefix.csv = deleted ? "1," : "0,";
        }
        result_writer_row(&out->writer, columns, row, &prefix, &out->text);
        err = flush(out);
    }
    return err == 0 && out->limited ? TG_LIMIT : err;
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
        .include_deleted = request->include_deleted,
        .in_key_order = request->in_key_order,
        .tablet_count = out->terms->tablet_count,
        .tablets = out->terms->tablets,
        .from = slice_of(out->terms->from.data, out->terms->from.len),
        .to = slice_of(out->terms->to.data, out->terms->to.len),
        .limit = out->filter != NULL ? 0 : request->limit,
        .stop = out->sink->stop,
    };

    int err = table_reader_run(context, &read, write_rows, out, msg);
    if (err == TG_LIMIT && out->limited && (out->overflow == NULL || !*out->overflow))
        return 0;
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

                                          .overflow = overflow};

    int err = read_terms_resolve(request, point, &terms, msg);
    if (err == 0)
        err = read_filter_open(request, &point->schema, &terms, &out->filter, msg);
    if (err == 0)
        err = result_writer_open(&out->writer, request->format, terms.output, terms.output_count);
    if (err == 0) {
        sink->describe(sink->data, point, NULL);
        err = run_rows(out, context, msg);
    }
    result_writer_close(&out->writer);
    read_filter_close(out->filter);
    read_terms_close(&terms);
    if (err == 0)
        err = out->text.err;
    if (err == 0)
        *rest = out->text;
    else
        buf_close(&out->text);
    return err;
}
