/* SPDX-License-Identifier: Apache-2.0 */
/* Decides by content only; file names are often wrong, and a pipe has none. */
#include "client/import/detect.h"

#include <string.h>

#include "client/import/survey_csv.h"
#include "client/import/survey_json.h"
#include "common/arrow/arrow_reader.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/json.h"
#include "common/format/body_signature.h"

enum { MISSING_NAMES_MAX = 5 };

/* A load resets the columns that it lacks, which is easily overlooked when it replaces rows. */
static void describe_missing(struct survey *s)
{
    uint32_t missing = 0;

    for (uint32_t i = 0; !s->table->inferred && s->fields.count > 0 && i < s->table->count; i++)
        if (!s->fields.taken[i] && missing++ < MISSING_NAMES_MAX)
            buf_printf(s->description, "%s%s", missing == 1 ? "; no field for " : ", ",
                       s->table->names[i]);
    if (missing > MISSING_NAMES_MAX)
        buf_printf(s->description, " and %u more", missing - MISSING_NAMES_MAX);
}

static void describe_renamed(struct survey *s)
{
    for (uint32_t i = 0; i < s->fields.linked; i++) {
        struct slice given = survey_field_name(s, i);

        if (s->fields.targets[i] < 0 || slice_equal_str(given, s->fields.names[i]))
            continue;
        buf_printf(s->description, "\n  field %u, ", i + 1);
        json_append_string(s->description, given);
        buf_append_str(s->description, ", is column ");
        ascii_backquote(s->fields.names[i], s->description);
    }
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
    if (s->options->format != NULL)
        return tg_fail(s->msg, TG_INVALID, "it is an Arrow stream; omit --format");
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
        if ((err = survey_add_field(s, name)) >= 0)
            err = survey_link_fields(s);
        if (err == 0 && is_unknown && s->fields.targets[s->fields.count - 1] >= 0)
            err = tg_fail(s->msg, TG_INVALID, "rename Arrow column %u to \"%s\"", s->fields.count,
                          s->fields.names[s->fields.count - 1]);
    }
    describe_missing(s);
    if (!has_unknown) /* a list would hide further columns of a later stream in the file */
        s->fields.linked = 0;
    arrow_reader_close(&reader);
    return err < 0 ? err : 0;
}

static int survey_format(struct survey *s, const char *encoding, struct detection *result)
{
    const struct survey_options *options = s->options;
    const char *error = body_signature_error(buf_slice(&s->text), false);
    int err;

    if (s->text.len >= 4 && memcmp(s->text.data, "\xFF\xFF\xFF\xFF", 4) == 0)
        return survey_arrow(s);
    if (error != NULL && strstr(error, "UTF-16") != NULL)
        error = "it looks like UTF-16 without a byte order mark; give --encoding utf-16";
    if (error != NULL)
        return tg_fail(s->msg, TG_UNSUPPORTED, "%s", error);
    s->checks_utf8 = encoding == NULL && !(options->encoding != NULL && options->skips_bad_rows);
    if (s->checks_utf8 && (err = survey_check_utf8(s)) != 0)
        return err;
    buf_printf(s->description, "%s, ", encoding != NULL ? encoding : "UTF-8");
    s->at = body_signature_bom(buf_slice(&s->text));
    result->is_csv = options->format != NULL ? strcmp(options->format, "csv") == 0
                                             : options->separator != NULL || !survey_is_json(s);
    err = result->is_csv ? survey_csv(s) : survey_json(s);
    describe_missing(s);
    describe_renamed(s);
    return err;
}

int detect_input(const struct survey_options *options, struct slice start,
                 struct load_source *source, struct column_list *table, struct detection *result,
                 struct tg_errmsg *msg)
{
    const char *packing;
    struct input_form form = {.compression = body_signature_compression(start, &packing),
                              .encoding = options->encoding != NULL ? options->encoding : "UTF-8"};
    struct input_text *text = input_text_open(&form, source);
    struct survey s = {.options = options,
                       .table = table,
                       .source = input_text_source(text),
                       .headers = &result->headers,
                       .description = &result->description,
                       .msg = msg};

    if (form.compression != LOAD_PLAIN)
        buf_printf(s.description, "%s, ", packing);
    int err = survey_read(&s);
    if (err == 0)
        err = survey_format(&s, input_text_encoding(text), result);
    for (uint32_t i = 0; i < s.fields.linked; i++) {
        buf_append_str(s.headers, i == 0 ? "columns: " : "");
        ascii_backquote(s.fields.names[i], s.headers);
        buf_append_str(s.headers, i + 1 < s.fields.linked ? "," : "\r\n");
    }
    if (s.repeated_key != NULL)
        memcpy(result->repeated_key, s.repeated_key, NAME_BYTES);
    form.skip = s.skip;
    if (form.skip > 0 || input_text_encoding(text) != NULL)
        result->form = form;
    else if (form.compression != LOAD_PLAIN)
        buf_printf(s.headers, "compress_type: %s\r\n", packing);
    result->used_encoding = !input_text_is_overridden(text);
    TG_CHECK_MEMORY(s.headers->err == 0 && s.description->err == 0);
    buf_close(&s.text);
    buf_close(&s.fields.text);
    input_text_close(text);
    return err;
}
