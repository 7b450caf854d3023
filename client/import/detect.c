/* SPDX-License-Identifier: Apache-2.0 */
/* Decides by content only; file names are often wrong, and a pipe has none. */
#include "client/import/detect.h"

#include <string.h>

#include "client/import/survey_csv.h"
#include "client/import/survey_json.h"
#include "common/arrow/arrow_reader.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/format/body_signature.h"
#include "common/format/decompressor.h"

enum { MISSING_NAMES_MAX = 5 };

/* A load resets the columns that it lacks, which is easily overlooked when it replaces rows. */
static void describe_missing(struct survey *s)
{
    uint32_t missing = 0;

    for (uint32_t i = 0; !s->table->inferred && s->fields.count > 0 && i < s->table->count; i++)
        if (column_list_find(&s->fields, slice_str(s->table->names[i])) < 0 &&
            missing++ < MISSING_NAMES_MAX)
            buf_printf(s->description, "%s%s", missing == 1 ? "; no field for " : ", ",
                       s->table->names[i]);
    if (missing > MISSING_NAMES_MAX)
        buf_printf(s->description, " and %u more", missing - MISSING_NAMES_MAX);
}

/* The server matches the columns by name, but would silently skip those that the table lacks. */
static int survey_arrow(struct survey *s)
{
    struct arrow_reader reader = {0};
    bool has_unknown = false;
    size_t used;
    int err;

    buf_append_str(s->headers, "format: arrow\r\n");
    buf_append_str(s->description, "Arrow stream");
    if (s->table->inferred)
        return tg_fail(s->msg, TG_UNSUPPORTED,
                       "--create needs CSV or JSON, not Arrow; create the table first");
    if (s->options->own_columns)
        return 0;
    do
        err = arrow_reader_next(&reader, buf_slice(&s->text), &used, s->msg);
    while (err == TG_INCOMPLETE && !s->ended && (err = survey_read(s)) == 0);
    TG_CHECK_MEMORY(err != TG_NOMEM);
    if (err == TG_INCOMPLETE)
        tg_fail(s->msg, err, "the Arrow stream is truncated");
    for (uint32_t i = 0; err >= 0 && i < reader.field_count; i += reader.fields[i].size) {
        struct slice name = reader.fields[i].name;
        bool is_unknown = column_list_find(s->table, name) < 0;

        if (is_unknown && slice_equal_str(name, "__index_level_0__")) /* pandas adds this */
            continue;
        has_unknown |= is_unknown;
        err = survey_add_field(s, name);
    }
    describe_missing(s);
    if (!has_unknown) /* a list would hide further columns of a later stream in the file */
        s->fields.count = 0;
    arrow_reader_close(&reader);
    return err < 0 ? err : 0;
}

static int survey_format(struct survey *s)
{
    const char *format = s->options->format;
    const char *error = body_signature_error(buf_slice(&s->text), false);

    if (s->text.len >= 4 && memcmp(s->text.data, "\xFF\xFF\xFF\xFF", 4) == 0)
        return survey_arrow(s);
    if (error != NULL)
        return tg_fail(s->msg, TG_UNSUPPORTED, "%s", error);
    s->at = body_signature_bom(buf_slice(&s->text));
    bool is_json = format != NULL ? strcmp(format, "json") == 0
                                  : s->options->separator == NULL && survey_is_json(s);
    int err = is_json ? survey_json(s) : survey_csv(s);
    describe_missing(s);
    return err;
}

int detect_input(const struct survey_options *options, struct slice start,
                 struct load_source *source, struct column_list *table, struct buf *headers,
                 struct buf *description, struct tg_errmsg *msg)
{
    struct decompressor *decompressor = NULL;
    const char *name;
    enum load_compression compression = body_signature_compression(start, &name);

    if (compression != LOAD_PLAIN) {
        int err = decompressor_open(compression, source, UINT64_MAX, &decompressor);

        if (err != 0)
            return tg_fail(msg, err, "could not decompress %s: %s", name, tg_strerror(err));
        source = decompressor_source(decompressor);
        buf_printf(headers, "compress_type: %s\r\n", name);
        buf_printf(description, "%s, ", name);
    }
    struct survey s = {.options = options,
                       .table = table,
                       .source = source,
                       .headers = headers,
                       .description = description,
                       .msg = msg};
    int err = survey_read(&s);
    if (err == 0)
        err = survey_format(&s);
    for (uint32_t i = 0; i < s.fields.count; i++) {
        buf_append_str(headers, i == 0 ? "columns: " : "");
        ascii_backquote(s.fields.names[i], headers);
        buf_append_str(headers, i + 1 < s.fields.count ? "," : "\r\n");
    }
    TG_CHECK_MEMORY(headers->err == 0 && description->err == 0);
    buf_close(&s.text);
    decompressor_close(decompressor);
    return err;
}
