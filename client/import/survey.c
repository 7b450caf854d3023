/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the examination of CSV and of JSON. */
#include "client/import/survey.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/format/csv_splitter.h"

enum { READ_BYTES = 1024 * 1024 };

int survey_read(struct survey *s)
{
    buf_consume(&s->text, s->at);
    s->at = 0;
    if (s->text.len > CSV_ROW_BYTES_MAX)
        return tg_fail(
            s->msg, TG_TOO_LARGE,
            "a row is longer than %d bytes; look for an unclosed quote, or use --quote ''",
            CSV_ROW_BYTES_MAX);
    size_t end = s->text.len + MAX(READ_BYTES, s->text.len);
    /* csv_field_decode writes behind the text. */
    TG_CHECK_MEMORY(buf_reserve(&s->text, 2 * end) == 0);
    while (!s->ended && s->text.len < end) {
        size_t n;
        int err = s->source->read(s->source, s->text.data + s->text.len, end - s->text.len,
                                  UINT64_MAX, &n, s->msg);

        if (err != 0)
            return err;
        s->text.len += n;
        s->ended = n == 0;
    }
    return 0;
}

int survey_add_field(struct survey *s, struct slice name)
{
    int field = column_list_find(&s->fields, name);
    int target = column_list_find(s->table, name);

    if (field >= 0)
        return tg_fail(s->msg, TG_INVALID,
                       "the fields \"%s\" and \"%.*s\" name the same column; rename one",
                       s->fields.names[field], (int)name.len, (const char *)name.data);
    if ((field = column_list_add(&s->fields, name, s->msg)) < 0)
        return field;
    if (target < 0 && s->table->inferred && (target = column_list_add(s->table, name, s->msg)) < 0)
        return target;
    if (target < 0 && !s->options->ignore_unknown)
        return tg_fail(s->msg, TG_INVALID,
                       "the table has no column \"%s\"; add it with ALTER TABLE, map the fields "
                       "with --columns, or use --ignore-unknown",
                       s->fields.names[field]);
    s->targets[field] = target;
    return field;
}
