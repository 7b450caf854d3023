/* SPDX-License-Identifier: Apache-2.0 */
/* Interprets record layouts. Recursion depth depends on the layouts, never on the input. */
#include "common/codec/record.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/memory_account.h"
#include "common/codec/msgpack.h"

static uint64_t load_uint(const void *value, size_t size)
{
    switch (size) {
    case 1:
        return *(const uint8_t *)value;
    case 2:
        return *(const uint16_t *)value;
    case 4:
        return *(const uint32_t *)value;
    default:
        return *(const uint64_t *)value;
    }
}

static int64_t load_int(const void *value, size_t size)
{
    uint64_t sign = UINT64_C(1) << (8 * size - 1);
    return (int64_t)((load_uint(value, size) ^ sign) - sign);
}

static void store_uint(void *value, size_t size, uint64_t number)
{
    if (size == 1)
        *(uint8_t *)value = (uint8_t)number;
    else if (size == 2)
        *(uint16_t *)value = (uint16_t)number;
    else if (size == 4)
        *(uint32_t *)value = (uint32_t)number;
    else
        *(uint64_t *)value = number;
}

static bool is_allocated(const struct record_field *field)
{
    return field->shape == RECORD_LIST || field->shape == RECORD_BIN;
}

/* Most fields are, so they bypass the general code. */
static bool is_number(const struct record_field *field)
{
    return field->kind == RECORD_UINT && field->shape == RECORD_SINGLE;
}

static uint32_t value_count(const struct record_field *field, const char *record)
{
    if (field->shape == RECORD_SINGLE)
        return 1;
    uint64_t count = load_uint(record + field->count_offset, field->count_size);
    TG_CHECK(count <= (is_allocated(field) ? UINT32_MAX : field->count_max));
    return (uint32_t)count;
}

/* The field's first value. Like strchr, it leaves constness to the caller. */
static char *values_of(const struct record_field *field, const char *record)
{
    char *values = (char *)record + (field->kind == RECORD_COMPUTED ? 0 : field->offset);
    if (is_allocated(field))
        memcpy(&values, record + field->offset, sizeof values);
    return values;
}

static uint32_t field_width(const struct record_field *field);

/* Array elements that one value of the field occupies. */
static uint32_t value_width(const struct record_field *field)
{
    if (field->kind != RECORD_INLINE)
        return 1;
    const struct record_layout *layout = field->nested();
    uint32_t width = 0;
    for (uint32_t i = 0; i < layout->field_count; i++) {
        TG_CHECK(!layout->fields[i].added);
        width += field_width(&layout->fields[i]);
    }
    return width;
}

/* Array elements that the field occupies in its record. */
static uint32_t field_width(const struct record_field *field)
{
    return field->kind == RECORD_INLINE && field->shape == RECORD_SINGLE ? value_width(field) : 1;
}

/* ---- Encoding ---- */

static bool is_zero(const struct record_field *field, const char *record)
{
    const char *value = record + field->offset;
    if (field->shape != RECORD_SINGLE)
        return value_count(field, record) == 0;
    if (field->kind == RECORD_CHARS)
        return value[0] == '\0';
    if (field->kind == RECORD_BUF)
        return ((const struct buf *)value)->len == 0;
    if (field->nested == NULL)
        return value[0] == 0 && memcmp(value, value + 1, field->size - 1) == 0;
    const struct record_layout *layout = field->nested();
    for (uint32_t i = 0; i < layout->field_count; i++) {
        if (!is_zero(&layout->fields[i], value))
            return false;
    }
    return true;
}

static void write_record(const struct record_layout *layout, bool spliced, const char *record,
                         struct buf *out);

static void write_value(const struct record_field *field, const void *value, struct buf *out)
{
    switch (field->kind) {
    case RECORD_BOOL:
        mp_bool(out, *(const bool *)value);
        break;
    case RECORD_UINT:
        mp_uint(out, load_uint(value, field->size));
        break;
    case RECORD_INT:
        mp_int(out, load_int(value, field->size));
        break;
    case RECORD_CHARS:
        mp_str(out, value);
        break;
    case RECORD_TEXT:
        if (*(char *const *)value == NULL)
            mp_nil(out);
        else
            mp_str(out, *(char *const *)value);
        break;
    case RECORD_RAW:
        mp_bin(out, value, field->size);
        break;
    case RECORD_BUF: {
        const struct buf *bytes = value;
        mp_bin(out, bytes->data, bytes->len);
        if (out->err == 0)
            out->err = bytes->err; /* never pass off a truncated buffer as complete */
        break;
    }
    case RECORD_NESTED:
    case RECORD_INLINE:
        write_record(field->nested(), field->kind == RECORD_INLINE, value, out);
        break;
    case RECORD_CUSTOM:
    case RECORD_COMPUTED:
        field->hooks->encode(value, out);
        break;
    }
}

static void write_field(const struct record_field *field, const char *record, struct buf *out)
{
    const char *values = values_of(field, record);
    uint32_t count = value_count(field, record);
    if (field->shape == RECORD_BIN) {
        mp_bin(out, values, count);
        return;
    }
    if (field->shape != RECORD_SINGLE)
        mp_array(out, count * value_width(field));
    for (uint32_t i = 0; i < count; i++)
        write_value(field, values + i * field->size, out);
}

static void write_record(const struct record_layout *layout, bool spliced, const char *record,
                         struct buf *out)
{
    const struct record_field *fields = layout->fields;
    uint32_t count = layout->field_count;
    if (!spliced && !layout->bare) {
        while (count > 0 && fields[count - 1].added && is_zero(&fields[count - 1], record))
            count--;
        uint32_t width = layout->version != 0;
        for (uint32_t i = 0; i < count; i++)
            width += field_width(&fields[i]);
        mp_array(out, width);
        if (layout->version != 0)
            mp_uint(out, layout->version);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (is_number(&fields[i]))
            mp_uint(out, load_uint(record + fields[i].offset, fields[i].size));
        else
            write_field(&fields[i], record, out);
    }
}

void record_encode(record_type *type, const void *record, struct buf *out)
{
    write_record(type(), false, record, out);
}

uint32_t record_level(record_type *type, const void *record)
{
    const struct record_layout *layout = type();
    uint32_t level = 0;
    for (uint32_t i = 0; i < layout->field_count; i++) {
        const struct record_field *field = &layout->fields[i];
        if (field->level > level && !is_zero(field, record))
            level = field->level;
        for (uint32_t k = 0; field->nested != NULL && k < value_count(field, record); k++) {
            uint32_t inner =
                record_level(field->nested, values_of(field, record) + k * field->size);
            if (inner > level)
                level = inner;
        }
    }
    return level;
}

void record_print_scalars(record_type *type, const void *record, struct buf *out)
{
    const struct record_layout *layout = type();
    for (uint32_t i = 0; i < layout->field_count; i++) {
        const struct record_field *field = &layout->fields[i];
        const char *value = (const char *)record + field->offset;
        if (field->shape != RECORD_SINGLE || is_zero(field, record))
            continue;
        if (field->kind == RECORD_INLINE)
            record_print_scalars(field->nested, value, out);
        else if (field->kind == RECORD_CHARS)
            buf_printf(out, " %s=%s", field->name, log_quote(value));
        else if (field->kind == RECORD_UINT || field->kind == RECORD_BOOL)
            buf_printf(out, " %s=%" PRIu64, field->name, load_uint(value, field->size));
    }
}

/* ---- Decoding ---- */

struct reader {
    struct cursor *cursor;
    bool lenient;  /* a violated limit does not fail the cursor */
    bool violated; /* the record is then incomplete, and no hook may see it */
    struct tg_errmsg *msg;
};

/* Fails the cursor unless the condition holds. Returns whether decoding may continue. */
static bool require(struct cursor *cursor, bool condition)
{
    if (!condition)
        cursor_fail(cursor, TG_CORRUPT);
    return cursor->err == 0;
}

/* Records a violated limit. Returns where to describe it, which is NULL except for the first. */
static struct tg_errmsg *violate(struct reader *reader)
{
    bool first = !reader->violated;
    reader->violated = true;
    require(reader->cursor, reader->lenient);
    return first ? reader->msg : NULL;
}

static bool within(struct reader *reader, const char *what, const struct record_field *field,
                   uint64_t value, uint64_t min, uint64_t max)
{
    if (value >= min && value <= max)
        return reader->cursor->err == 0;
    tg_fail(violate(reader), TG_INVALID, "%s %s is %" PRIu64 ", not in %" PRIu64 "..%" PRIu64, what,
            field->name, value, min, max);
    return false;
}

static bool fits(struct reader *reader, const struct record_field *field, size_t len, uint64_t max)
{
    return within(reader, "the length of", field, len, 0, max);
}

static void read_record(const struct record_layout *layout, const char *name, bool spliced,
                        bool skip_unknown, struct reader *reader, char *record);

/* Reads a CHARS or TEXT value. */
static void read_string(const struct record_field *field, struct reader *reader, void *value)
{
    struct cursor *cursor = reader->cursor;
    bool owned = field->kind == RECORD_TEXT;
    if (owned && mp_read_nil(cursor))
        return;
    struct slice text = mp_read_str(cursor, SIZE_MAX);
    if (!require(cursor, text.len == 0 || memchr(text.data, 0, text.len) == NULL) ||
        !fits(reader, field, text.len, owned ? field->max : field->size - 1))
        return;
    char *copy = value;
    if (owned && (copy = *(char **)value = malloc(text.len + 1)) == NULL) {
        cursor_fail(cursor, TG_NOMEM);
        return;
    }
    if (text.len > 0)
        memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
}

static inline void read_number(const struct record_field *field, struct reader *reader, void *value)
{
    uint64_t number = mp_read_uint(reader->cursor);
    if (number < field->min || number > field->max)
        (void)within(reader, "the value of", field, number, field->min, field->max);
    else if (reader->cursor->err == 0)
        store_uint(value, field->size, number);
}

static void read_value(const struct record_field *field, bool skip_unknown, struct reader *reader,
                       void *value)
{
    struct cursor *cursor = reader->cursor;
    switch (field->kind) {
    case RECORD_BOOL:
        *(bool *)value = mp_read_bool(cursor);
        break;
    case RECORD_UINT:
        read_number(field, reader, value);
        break;
    case RECORD_INT: {
        int64_t number = mp_read_int(cursor);
        store_uint(value, field->size, (uint64_t)number);
        require(cursor, load_int(value, field->size) == number);
        break;
    }
    case RECORD_CHARS:
    case RECORD_TEXT:
        read_string(field, reader, value);
        break;
    case RECORD_RAW: {
        struct slice bytes = mp_read_bin(cursor, field->size);
        if (require(cursor, bytes.len == field->size))
            memcpy(value, bytes.data, bytes.len);
        break;
    }
    case RECORD_BUF: {
        struct slice bytes = mp_read_bin(cursor, SIZE_MAX);
        if (fits(reader, field, bytes.len, field->max))
            buf_append(value, bytes.data, bytes.len);
        cursor_fail(cursor, ((struct buf *)value)->err);
        break;
    }
    case RECORD_NESTED:
    case RECORD_INLINE:
        read_record(field->nested(), field->name, field->kind == RECORD_INLINE, skip_unknown,
                    reader, value);
        break;
    case RECORD_CUSTOM:
    case RECORD_COMPUTED:
        if (reader->violated)
            mp_skip(cursor);
        else
            field->hooks->decode(cursor, value);
        break;
    }
}

/* Gives the field `count` zeroed values. Returns false if there are none to fill. */
static bool make_values(const struct record_field *field, struct reader *reader, char *record,
                        size_t count)
{
    if (!fits(reader, field, count, field->count_max) || count == 0)
        return false;
    if (is_allocated(field)) {
        void *values = calloc(count, field->size);
        if (values == NULL) {
            cursor_fail(reader->cursor, TG_NOMEM);
            return false;
        }
        memcpy(record + field->offset, &values, sizeof values);
        /* cppcheck-suppress memleak ; the record owns it */
    }
    store_uint(record + field->count_offset, field->count_size, count);
    return true;
}

static void skip_elements(struct cursor *cursor, uint32_t count)
{
    for (uint32_t i = 0; i < count && cursor->err == 0; i++)
        mp_skip(cursor);
}

static void read_field(const struct record_field *field, bool skip_unknown, struct reader *reader,
                       char *record)
{
    struct cursor *cursor = reader->cursor;
    if (field->shape == RECORD_BIN) {
        struct slice bytes = mp_read_bin(cursor, SIZE_MAX);
        if (make_values(field, reader, record, bytes.len))
            memcpy(values_of(field, record), bytes.data, bytes.len);
        return;
    }
    uint32_t count = 1;
    if (field->shape != RECORD_SINGLE) {
        uint32_t elements = mp_read_array(cursor, UINT32_MAX);
        uint32_t width = value_width(field);
        TG_CHECK(width > 0);
        count = elements / width;
        if (!require(cursor, elements % width == 0) || !make_values(field, reader, record, count)) {
            skip_elements(cursor, elements);
            return;
        }
    }
    char *values = values_of(field, record);
    for (uint32_t i = 0; i < count && cursor->err == 0; i++)
        read_value(field, skip_unknown, reader, values + i * field->size);
}

/* Reads the array header and version. Returns the number of elements that follow. */
static uint32_t read_header(const struct record_layout *layout, struct cursor *cursor)
{
    uint32_t elements = mp_read_array(cursor, UINT32_MAX);
    if (layout->version == 0 || !require(cursor, elements > 0))
        return elements;
    if (mp_read_uint(cursor) != layout->version)
        cursor_fail(cursor, TG_UNSUPPORTED);
    return elements - 1;
}

static void read_record(const struct record_layout *layout, const char *name, bool spliced,
                        bool skip_unknown, struct reader *reader, char *record)
{
    struct cursor *cursor = reader->cursor;
    bool framed = !spliced && !layout->bare;
    uint32_t left = framed ? read_header(layout, cursor) : 0;
    skip_unknown = skip_unknown && layout->skip_unknown;
    for (uint32_t i = 0; i < layout->field_count && cursor->err == 0; i++) {
        const struct record_field *field = &layout->fields[i];
        if (framed) {
            if (left == 0 && field->added)
                continue;
            uint32_t width = field_width(field);
            if (!require(cursor, width <= left))
                return;
            left -= width;
        }
        if (is_number(field))
            read_number(field, reader, record + field->offset);
        else
            read_field(field, skip_unknown, reader, record);
    }
    skip_elements(cursor, left);
    if (left > 0 && !skip_unknown)
        cursor_fail(cursor, TG_UNSUPPORTED);
    if (cursor->err == 0 && !reader->violated && layout->validate != NULL &&
        !layout->validate(record))
        tg_fail(violate(reader), TG_INVALID, "the fields of %s contradict each other", name);
}

void record_read(record_type *type, struct cursor *cursor, void *record)
{
    read_record(type(), "the record", false, true, &(struct reader){.cursor = cursor}, record);
}

int record_read_lenient(record_type *type, struct cursor *cursor, void *record,
                        struct tg_errmsg *msg)
{
    struct reader reader = {.cursor = cursor, .lenient = true, .msg = msg};
    read_record(type(), "the record", false, true, &reader, record);
    if (cursor->err != 0)
        return tg_fail(msg, cursor->err, "%s", tg_strerror(cursor->err));
    return reader.violated ? TG_INVALID : 0;
}

int record_encode_checked(record_type *type, const void *record, struct buf *out)
{
    size_t start = out->len;
    record_encode(type, record, out);
    if (out->err != 0)
        return out->err;
    void *again = tg_must_calloc(1, type()->size);
    struct cursor cursor;
    struct tg_errmsg msg;
    cursor_init(&cursor, out->data + start, out->len - start);
    int err = record_read_lenient(type, &cursor, again, &msg);
    record_close(type, again);
    free(again);
    if (err == 0 || err == TG_NOMEM)
        return out->err = err;
    log_error("codec", "refused to store a record that does not decode reason=%s",
              log_quote(msg.text));
    return out->err = TG_INVALID;
}

int record_decode(record_type *type, struct slice bytes, void *record)
{
    struct cursor cursor;
    cursor_init(&cursor, bytes.data, bytes.len);
    memset(record, 0, type()->size);
    record_read(type, &cursor, record);
    int err = cursor_finish(&cursor);
    if (err != 0)
        record_close(type, record);
    return err;
}

/* ---- Freeing ---- */

static void free_record(const struct record_layout *layout, char *record);

static bool may_own_memory(const struct record_field *field)
{
    return field->kind == RECORD_TEXT || field->kind == RECORD_BUF || field->nested != NULL ||
           field->hooks != NULL;
}

static void free_value(const struct record_field *field, void *value)
{
    if (field->kind == RECORD_TEXT)
        free(*(char **)value);
    else if (field->kind == RECORD_BUF)
        buf_close(value);
    else if (field->nested != NULL)
        free_record(field->nested(), value);
    else if (field->hooks != NULL && field->hooks->close != NULL)
        field->hooks->close(value);
}

static void free_record(const struct record_layout *layout, char *record)
{
    if (layout->release != NULL && !layout->release(record))
        return;
    for (uint32_t i = 0; i < layout->field_count; i++) {
        const struct record_field *field = &layout->fields[i];
        if (is_number(field) || (field->shape == RECORD_SINGLE && !may_own_memory(field)))
            continue;
        char *values = values_of(field, record);
        /* A list may have a count but no memory if its builder failed to allocate it. */
        if (may_own_memory(field) && values != NULL) {
            for (uint32_t k = 0, count = value_count(field, record); k < count; k++)
                free_value(field, values + k * field->size);
        }
        if (is_allocated(field))
            free(values);
    }
}

static size_t value_memory(const struct record_field *field, const void *value)
{
    if (field->kind == RECORD_TEXT && *(char *const *)value != NULL)
        return strlen(*(char *const *)value) + 1 + MEMORY_BLOCK_OVERHEAD;
    if (field->kind == RECORD_BUF)
        return ((const struct buf *)value)->capacity;
    return field->nested != NULL ? record_memory(field->nested, value) : 0;
}

size_t record_memory(record_type *type, const void *record)
{
    const struct record_layout *layout = type();
    size_t bytes = 0;

    for (uint32_t i = 0; i < layout->field_count; i++) {
        const struct record_field *field = &layout->fields[i];
        const char *values = is_number(field) ? NULL : values_of(field, record);
        if (values == NULL)
            continue;
        const size_t count = value_count(field, record);
        for (size_t k = 0; may_own_memory(field) && k < count; k++)
            bytes += value_memory(field, values + k * field->size);
        if (is_allocated(field))
            bytes += count * field->size + MEMORY_BLOCK_OVERHEAD;
    }
    return bytes;
}

void record_copy(record_type *type, const void *from, void *to)
{
    struct memory_account *account = memory_account_enter(NULL); /* a refusal would be fatal */
    struct buf bytes = BUF_INIT;
    record_encode(type, from, &bytes);
    int err = bytes.err != 0 ? bytes.err : record_decode(type, buf_slice(&bytes), to);
    TG_CHECK_MEMORY(err != TG_NOMEM);
    TG_CHECK(err == 0);
    buf_close(&bytes);
    memory_account_enter(account);
}

void record_close(record_type *type, void *record)
{
    free_record(type(), record);
    memset(record, 0, type()->size);
}
