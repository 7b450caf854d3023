/* SPDX-License-Identifier: Apache-2.0 */
/* Decides by content only; file names are often wrong, and a pipe has none. */
#include "client/import/detect.h"

#include <string.h>

#include "client/import/survey_csv.h"
#include "client/import/survey_json.h"
#include "common/base/check.h"
#include "participant/format/body_signature.h"
#include "participant/format/decompressor.h"

static int survey_format(struct survey *s)
{
    const char *format = s->options->format;
    const char *error = body_signature_error(buf_slice(&s->text), false);

    if (s->text.len >= 4 && memcmp(s->text.data, "\xFF\xFF\xFF\xFF", 4) == 0) {
        buf_append_str(s->headers, "format: arrow\r\n");
        buf_append_str(s->description, "Arrow stream");
        return s->table->inferred
                   ? tg_fail(s->msg, TG_UNSUPPORTED,
                             "--create needs CSV or JSON, not Arrow; create the table first")
                   : 0;
    }
    if (error != NULL)
        return tg_fail(s->msg, TG_UNSUPPORTED, "%s", error);
    s->at = body_signature_bom(buf_slice(&s->text));
    bool is_json = format != NULL ? strcmp(format, "json") == 0
                                  : s->options->separator == NULL && survey_is_json(s);
    return is_json ? survey_json(s) : survey_csv(s);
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
        column_list_quote(s.fields.names[i], headers);
        buf_append_str(headers, i + 1 < s.fields.count ? "," : "\r\n");
    }
    TG_CHECK_MEMORY(headers->err == 0 && description->err == 0);
    buf_close(&s.text);
    decompressor_close(decompressor);
    return err;
}
