/* SPDX-License-Identifier: Apache-2.0 */
/* Writing and reading results, and their two JSON forms. */
#include "common/operation/result.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/check.h"
#include "common/base/time_text.h"
#include "common/base/utf8.h"
#include "common/codec/msgpack.h"

enum { NUMBER_BYTES = 24 };

/* ---- Writing ---- */

void result_begin(struct result *out, const struct result_heading *columns, size_t count)
{
    uint32_t kept = 0;

    TG_CHECK(count <= RESULT_COLUMNS_MAX && out->bytes.len == 0);
    out->column_count = count;
    for (size_t i = 0; i < count; i++) {
        out->types[i] = columns[i].type;
        out->is_discarded[i] = columns[i].name == NULL;
        kept += columns[i].name != NULL;
    }
    mp_array(&out->bytes, 2 * kept);
    for (size_t i = 0; i < count; i++)
        if (columns[i].name != NULL) {
            mp_str(&out->bytes, columns[i].name);
            mp_uint(&out->bytes, columns[i].type);
        }
}

/* Returns false if the cell is discarded. */
static bool begin_cell(struct result *out)
{
    const size_t column = out->next;

    out->next = column + 1 < out->column_count ? column + 1 : 0;
    return !out->is_discarded[column];
}

void result_null(struct result *out)
{
    if (begin_cell(out))
        mp_nil(&out->bytes);
}

static void append(struct result *out, bool is_number, struct slice text)
{
    TG_CHECK(is_number == (out->types[out->next] == RESULT_NUMBER));
    if (begin_cell(out))
        mp_str_slice(&out->bytes, text);
}

void result_slice(struct result *out, struct slice text)
{
    struct buf valid = BUF_INIT;

    if (!utf8_valid(text.data, text.len)) {
        for (size_t at = 0, len; at<text.len; at += len> 0 ? len : 1)
            if ((len = utf8_char_len(text.data + at, text.len - at)) > 0)
                buf_append(&valid, text.data + at, len);
            else
                buf_append_str(&valid, "\xEF\xBF\xBD");
        text = buf_slice(&valid);
    }
    append(out, false, text);
    if (valid.err != 0)
        out->bytes.err = valid.err;
    buf_close(&valid);
}

void result_text(struct result *out, const char *text)
{
    if (text != NULL)
        result_slice(out, slice_str(text));
    else
        result_null(out);
}

void result_printf(struct result *out, const char *format, ...)
{
    char text[2 * TG_ERRMSG_MAX];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    result_text(out, text);
}

void result_cell(struct result *out, const char *text)
{
    if (text != NULL && out->types[out->next] == RESULT_NUMBER)
        append(out, true, slice_str(text));
    else
        result_text(out, text);
}

void result_uint(struct result *out, uint64_t number)
{
    char text[NUMBER_BYTES];

    append(out, true, slice_of(text, (size_t)snprintf(text, sizeof text, "%" PRIu64, number)));
}

void result_int(struct result *out, int64_t number)
{
    char text[NUMBER_BYTES];

    append(out, true, slice_of(text, (size_t)snprintf(text, sizeof text, "%" PRId64, number)));
}

void result_text_or_null(struct result *out, const char *text)
{
    result_text(out, text[0] != '\0' ? text : NULL);
}

void result_uint_if(struct result *out, bool present, uint64_t number)
{
    if (present)
        result_uint(out, number);
    else
        result_null(out);
}

void result_uint_or_null(struct result *out, uint64_t number)
{
    result_uint_if(out, number != 0, number);
}

void result_take(struct result *out, struct buf *text)
{
    result_slice(out, buf_slice(text));
    if (text->err != 0)
        out->bytes.err = text->err;
    buf_close(text);
}

void result_datetime(struct result *out, uint64_t us)
{
    enum { DATE_END = 10, SECONDS_END = 19 };
    char text[TIME_TEXT_SIZE];

    time_text_print(us, text);
    text[DATE_END] = ' ';
    text[SECONDS_END] = '\0';
    result_text(out, us != 0 ? text : NULL);
}

void result_time(struct result *out, uint64_t us)
{
    char text[TIME_TEXT_SIZE];

    time_text_print(us, text);
    result_text(out, us != 0 ? text : NULL);
}

/* ---- Reading ---- */

void result_open(struct result_reader *in, struct slice result)
{
    cursor_init(&in->cells, result.data, result.len);
    in->column_count = mp_read_array(&in->cells, 2 * RESULT_COLUMNS_MAX) / 2;
    for (uint32_t i = 0; i < in->column_count; i++) {
        in->names[i] = mp_read_str(&in->cells, result.len);
        in->types[i] = (enum result_type)mp_read_uint_max(&in->cells, RESULT_JSON);
    }
}

bool result_has_more(const struct result_reader *in)
{
    return in->cells.err == 0 && cursor_left(&in->cells) > 0;
}

bool result_read(struct result_reader *in, struct slice *text)
{
    const bool is_null = mp_read_nil(&in->cells);

    *text = is_null ? slice_str("") : mp_read_str(&in->cells, SIZE_MAX);
    return !is_null;
}

int result_check(struct slice result)
{
    struct result_reader in;
    struct slice text;
    size_t cells = 0;

    for (result_open(&in, result); result_has_more(&in); cells++)
        result_read(&in, &text);
    return in.column_count > 0 && cells % in.column_count != 0 ? TG_CORRUPT : in.cells.err;
}

/* ---- JSON ---- */

static void print_rows(struct result_reader *in, size_t max, struct json_writer *out)
{
    struct slice text;

    json_member_array(out, "meta");
    for (uint32_t i = 0; i < in->column_count; i++) {
        json_writer_object(out);
        json_writer_key(out, "name");
        json_writer_slice(out, in->names[i]);
        json_member_str(out, "type", in->types[i] == RESULT_NUMBER ? "BIGINT" : "CHAR");
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
    json_member_array(out, "data");
    while (result_has_more(in) && out->out->len <= max) {
        json_writer_array(out);
        for (uint32_t i = 0; i < in->column_count; i++)
            if (!result_read(in, &text))
                json_writer_null(out);
            else
                (in->types[i] == RESULT_NUMBER ? json_writer_raw : json_writer_slice)(out, text);
        json_writer_array_end(out);
    }
    json_writer_array_end(out);
}

int result_print(struct slice result, uint64_t time_ms, size_t max, struct buf *json)
{
    struct result_reader in;
    struct json_writer out;
    struct slice text;

    result_open(&in, result);
    json_writer_init(&out, json, 0);
    json_writer_object(&out);
    json_member_str(&out, "type", in.column_count > 0 ? "result_set" : "exec_status");
    if (in.column_count > 0)
        print_rows(&in, max, &out);
    json_writer_key(&out, "status");
    json_writer_raw(&out, slice_str("{}"));
    if (in.column_count == 0 && result_has_more(&in)) {
        json_member_array(&out, "no_effect");
        while (result_has_more(&in) && result_read(&in, &text))
            json_writer_slice(&out, text);
        json_writer_array_end(&out);
    }
    json_member_uint(&out, "time", time_ms);
    json_writer_object_end(&out);
    return json->len > max ? TG_TOO_LARGE : json->err;
}

int result_print_objects(struct slice result, const char *list, size_t max, struct buf *json)
{
    struct result_reader in;
    struct slice text;

    result_open(&in, result);
    if (list != NULL)
        buf_printf(json, "{\"%s\":[", list);
    for (size_t rows = 0; result_has_more(&in) && json->len <= max; rows++) {
        buf_append_str(json, rows > 0 ? ",{" : "{");
        for (uint32_t i = 0, members = 0; i < in.column_count; i++) {
            if (!result_read(&in, &text))
                continue;
            buf_append_str(json, members++ > 0 ? "," : "");
            json_append_string(json, in.names[i]);
            buf_append_u8(json, ':');
            if (in.types[i] == RESULT_TEXT)
                json_append_string(json, text);
            else
                buf_append(json, text.data, text.len);
        }
        buf_append_u8(json, '}');
    }
    buf_append_str(json, list != NULL ? "]}" : "");
    return json->len > max ? TG_TOO_LARGE : json->err;
}
