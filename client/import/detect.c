/* SPDX-License-Identifier: Apache-2.0 */
/* Decides by content only; file names are often wrong, and a pipe has none. */
#include "client/import/detect.h"

#include <stdlib.h>
#include <string.h>

#include "client/import/input_file.h"
#include "client/import/survey_arrow.h"
#include "client/import/survey_csv.h"
#include "client/import/survey_json.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/json.h"
#include "formats/text/body_signature.h"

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

/* Such an input is another table's, or an API's error message. It would add rows of NULL, or with
 * --overwrite replace the table. `columns` is the number that the table had. */
static int check_shares_column(const struct survey *s, uint32_t columns)
{
    if (s->table->inferred || (s->fields.count == 0 && !s->has_ignored_keys) ||
        memchr(s->fields.taken, 1, columns) != NULL)
        return 0;
    return tg_fail(s->msg, TG_INVALID,
                   "it has none of the table's columns, such as \"%s\"; check that it is the right "
                   "file, or add one of its fields with ALTER TABLE first",
                   s->table->names[0]);
}

static bool starts_with(const struct survey *s, const char *mark)
{
    return s->text.len >= strlen(mark) && memcmp(s->text.data, mark, strlen(mark)) == 0;
}

/* A flag replaces what the table remembers. One that only repeats a number of lines gets the same checks,
 * because a daily command has not seen today's file either. */
static void read_declarations(struct survey *s)
{
    const struct declarations *given = &s->options->declared, *table = &s->options->remembered;

    s->title.is_given =
        s->options->has_skip_lines &&
        (s->options->skip_lines == 0 || strcmp(given->skip_lines, table->skip_lines) != 0);
    s->title.is_remembered = !s->title.is_given && table->skip_lines[0] != '\0';
    s->title.lines = (uint32_t)(s->title.is_given ? s->options->skip_lines
                                                  : strtoul(table->skip_lines, NULL, 10));
    s->footer.is_given = given->skip_last_lines[0] != '\0';
    s->footer.is_remembered =
        table->skip_last_lines[0] != '\0' &&
        (!s->footer.is_given || strcmp(given->skip_last_lines, table->skip_last_lines) == 0);
    s->footer.lines =
        (uint32_t)strtoul((s->footer.is_given ? given : table)->skip_last_lines, NULL, 10);
    s->is_root_remembered = given->json_root[0] == '\0' && table->json_root[0] != '\0';
    if (s->is_root_remembered || given->json_root[0] != '\0')
        s->json_root = (s->is_root_remembered ? table : given)->json_root;
}

/* A line of text may begin with the magic number too, so the first page's header or the name must agree. */
static bool has_parquet_start(const struct survey *s)
{
    return starts_with(s, "PAR1\x15") || (starts_with(s, "PAR1") && s->options->path != NULL &&
                                          input_file_is_named_parquet(s->options->path));
}

static int survey_format(struct survey *s, const char *encoding, struct detection *result)
{
    const struct survey_options *options = s->options;
    const char *error = body_signature_error(buf_slice(&s->text), false);
    const bool is_parquet = has_parquet_start(s) ||
                            (options->format != NULL && strcmp(options->format, "parquet") == 0);
    int err;

    if (is_parquet || starts_with(s, "\xFF\xFF\xFF\xFF")) {
        err = is_parquet ? survey_parquet(s) : survey_arrow(s);
        describe_missing(s);
        return err;
    }
    if (error == body_signature_wide)
        error = "it looks like UTF-16 without a byte order mark; give --encoding utf-16";
    if (error != NULL)
        return tg_fail(s->msg, TG_UNSUPPORTED, "%s", error);
    if (options->format == NULL && body_signature_is_markup(buf_slice(&s->text)))
        return tg_fail(s->msg, TG_UNSUPPORTED,
                       "it is XML or HTML, which is not supported; convert it to CSV or JSON, or "
                       "give --format csv if its lines are rows");
    s->checks_utf8 = encoding == NULL && !(options->encoding != NULL && options->skips_bad_rows);
    if (s->checks_utf8 && (err = survey_check_utf8(s)) != 0)
        return err;
    buf_printf(s->description, "%s, ", encoding != NULL ? encoding : "UTF-8");
    s->at = body_signature_bom(buf_slice(&s->text));
    if (options->format == NULL && options->separator == NULL && survey_is_json_below_comment(s))
        return tg_fail(
            s->msg, TG_INVALID,
            "it looks like JSON below a comment or a fence of Markdown; remove the lines "
            "that are not JSON, or give --format csv if its lines are rows");
    result->is_text = true;
    result->is_csv = options->format != NULL ? strcmp(options->format, "csv") == 0
                                             : options->separator != NULL || !survey_is_json(s);
    err = result->is_csv ? survey_csv(s) : survey_json(s);
    describe_missing(s);
    describe_renamed(s);
    return err;
}

static void describe_first_part(const struct survey *s, struct first_part *part)
{
    part->header_bytes = s->tidy.header_bytes;
    part->header_hash = s->header_hash;
    part->field_count = s->fields.count;
    for (uint32_t i = 0; i < s->fields.count; i++) {
        part->columns[i] = s->fields.targets[i];
        part->is_void[i] = s->fields.is_void[i] && !s->options->ignore_unknown;
    }
}

static const char *choose_encoding(const struct survey_options *options)
{
    if (options->encoding != NULL)
        return options->encoding;
    return options->remembered.encoding[0] != '\0' ? options->remembered.encoding : "UTF-8";
}

int detect_input(const struct survey_options *options, struct slice start,
                 struct load_source *source, struct column_list *table, struct detection *result,
                 struct tg_errmsg *msg)
{
    const char *packing;
    const uint32_t columns = table->count;
    struct body_form form = {.is_zip = body_signature_is_zip(start),
                             .text = {.compression = body_signature_compression(start, &packing),
                                      .is_remembered = options->encoding == NULL}};
    struct input_body body;

    ascii_copy(form.text.encoding, sizeof form.text.encoding, slice_str(choose_encoding(options)));
    input_body_open(&body, &form, source);
    const struct input_text *text = body.text;
    struct survey s = {.options = options,
                       .table = table,
                       .source = body.source,
                       .is_packed = form.text.compression != LOAD_PLAIN || form.is_zip,
                       .headers = &result->headers,
                       .description = &result->description,
                       .notices = &result->notices,
                       .msg = msg};

    if (s.is_packed)
        buf_printf(s.description, "%s, ", form.is_zip ? "zip" : packing);
    read_declarations(&s);
    int err = survey_read(&s);
    if (err == 0)
        err = survey_format(&s, input_text_encoding(text), result);
    if (err == 0)
        err = check_shares_column(&s, columns);
    for (uint32_t i = 0; i < s.fields.linked; i++) {
        buf_append_str(s.headers, i == 0 ? "columns: " : "");
        ascii_backquote(s.fields.names[i], s.headers);
        buf_append_str(s.headers, i + 1 < s.fields.linked ? "," : "\r\n");
    }
    if (s.repeated_key != NULL)
        memcpy(result->repeated_key, s.repeated_key, NAME_BYTES);
    result->has_fields = s.fields.count > 0;
    memcpy(result->has_column, s.fields.taken, sizeof result->has_column);
    result->is_partial = s.is_partial;
    if (s.is_partial)
        describe_first_part(&s, &result->first_part);
    form.text.skip = s.skip;
    if (!s.tidy.edits_rows)
        buf_close(&s.tidy.listed);
    form.tidy = s.tidy;
    if (body_form_edits(&form) || input_text_encoding(text) != NULL)
        result->form = form;
    else if (form.text.compression != LOAD_PLAIN)
        buf_printf(s.headers, "compress_type: %s\r\n", packing);
    result->used_encoding = !input_text_is_overridden(text);
    TG_CHECK_MEMORY(s.headers->err == 0 && s.description->err == 0 && s.notices->err == 0);
    buf_close(&s.text);
    buf_close(&s.tail);
    buf_close(&s.fields.text);
    input_body_close(&body);
    return err;
}
