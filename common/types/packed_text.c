/* SPDX-License-Identifier: Apache-2.0 */
/* Prints packed values. No other code makes the text of a nested value. */
#include "common/types/packed_text.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/types/packed.h"
#include "common/types/type_internal.h"
#include "common/types/type_print.h"

enum {
    TEXT_GROWTH_MAX = 6, /* a control character becomes \u00XX */
    TILE_VALUES = 32     /* of a dense ARRAY, that are printed at a time */
};

struct printer {
    struct slice rest;
    enum packed_spelling spelling;
    size_t len_max; /* of `out`; printing stops soon after */
    struct buf *out;
};

/* Removes the zeros that a widening can add to a printed element. Returns the new length. */
static size_t shorten(struct column_type type, char *text, size_t len)
{
    static const char midnight[] = " 00:00:00";
    const bool has_point = memchr(text, '.', len) != NULL;
    size_t kept = len;

    while (text[kept - 1] == '0' && kept > 1)
        kept--;
    if (type.kind == TYPE_DOUBLE && !has_point && len - kept > strlen("e1"))
        return kept + (size_t)snprintf(text + kept, len - kept, "e%zu", len - kept);
    if (has_point && (type.kind == TYPE_DECIMAL || type.kind == TYPE_DATETIME))
        len = kept - (text[kept - 1] == '.');
    if (type.kind == TYPE_DATETIME &&
        slice_equal_str(slice_of(text + len - strlen(midnight), strlen(midnight)), midnight))
        len -= strlen(midnight);
    return len;
}

static void print_char(struct buf *out, char c)
{
    uint8_t *to = packed_extend(out, 1);

    if (to != NULL)
        *to = (uint8_t)c;
}

/* Prints 1 to TILE_VALUES adjacent values, with commas between them. The key of a MAP is always quoted, and
 * so are inf and nan. */
static void print_fixed(const struct printer *p, uint8_t tag, struct slice values, uint32_t count,
                        bool is_key)
{
    const struct column_type type = packed_scalar_type(tag);
    const bool is_bare = !is_key && type_json_is_bare(type);
    union type_value aligned[TILE_VALUES];
    char texts[TILE_VALUES][TYPE_TEXT_MAX];
    uint8_t *ends[TILE_VALUES];
    uint8_t *to = packed_extend(p->out, count * (TYPE_TEXT_MAX + strlen("\"\",")));

    if (to == NULL)
        return;
    memcpy(aligned, values.data, values.len);
    for (uint32_t i = 0; i < count; i++)
        ends[i] = (uint8_t *)texts[i];
    type_print_column(type, aligned, count, '\0', ends);
    for (uint32_t i = 0; i < count; i++) {
        size_t len = (size_t)((char *)ends[i] - texts[i]) - 1;

        if (p->spelling == PACKED_SHORT && !is_key)
            len = shorten(type, texts[i], len);
        const bool is_quoted = !is_bare || !type_is_digit(texts[i][len - 1]);

        *to = '"';
        to += is_quoted;
        memcpy(to, texts[i], TYPE_TEXT_MAX); /* a constant size needs no call */
        to += len;
        *to = '"';
        to += is_quoted;
        *to++ = ',';
    }
    p->out->len = (size_t)(to - p->out->data) - strlen(",");
}

/* Prints the next `count` elements of a dense ARRAY, or as many as a tile has. Returns how many. */
static uint32_t print_tile(const struct printer *p, struct packed_item *array, uint32_t count)
{
    struct slice values = {0};

    count = MIN(count, TILE_VALUES);
    TG_CHECK(packed_take(&array->bytes, (size_t)count * PACKED_WIDTHS[array->dense_tag], &values));
    print_fixed(p, array->dense_tag, values, count, false);
    return count;
}

static bool print_scalar(const struct printer *p, const struct packed_item *item, bool is_key)
{
    if (item->tag == PACKED_STRING)
        json_append_string(p->out, item->bytes);
    else if (PACKED_WIDTHS[item->tag] > 0)
        print_fixed(p, item->tag, item->bytes, 1, is_key);
    else if (item->tag == PACKED_NULL && !is_key)
        buf_append_str(p->out, "null");
    else
        return false;
    return true;
}

/* Prints what precedes a member's value: nothing in an ARRAY, and otherwise its key or name. */
static bool print_label(struct printer *p, uint8_t container)
{
    struct packed_item key = {.tag = PACKED_STRING};

    if (container == PACKED_ARRAY)
        return true;
    const bool ok = container == PACKED_MAP ? packed_read(&p->rest, &key)
                                            : packed_read_name(&p->rest, &key.bytes);
    if (!ok || !print_scalar(p, &key, true))
        return false;
    print_char(p->out, ':');
    return true;
}

static bool print_item(struct printer *p, struct packed_item *item, unsigned depth)
{
    if (!packed_is_container(item->tag))
        return print_scalar(p, item, false);
    struct buf *out = p->out;
    const bool omits_nulls = p->spelling == PACKED_SHORT && item->tag == PACKED_STRUCT;
    bool ok = depth < TYPE_DEPTH_MAX;

    print_char(out, item->tag == PACKED_ARRAY ? '[' : '{');
    const size_t first = out->len;
    for (uint32_t i = 0; ok && i < item->count && out->len <= p->len_max;) {
        const size_t start = out->len;
        struct packed_item member;

        if (start > first)
            print_char(out, ',');
        if (item->dense_tag != 0) {
            i += print_tile(p, item, item->count - i);
            continue;
        }
        i++;
        ok = print_label(p, item->tag) && packed_read(&p->rest, &member) &&
             print_item(p, &member, depth + 1);
        if (ok && omits_nulls && member.tag == PACKED_NULL)
            out->len = start;
    }
    print_char(out, item->tag == PACKED_ARRAY ? ']' : '}');
    return ok;
}

static void print_value(struct printer p)
{
    struct packed_item root;
    const bool ok = packed_read(&p.rest, &root) && print_item(&p, &root, 0) && p.rest.len == 0;

    if (!ok && p.out->err == 0)
        p.out->err = p.out->len > p.len_max ? TG_TOO_LARGE : TG_CORRUPT;
}

void packed_print(struct slice value, struct buf *out)
{
    if (packed_is_value(value))
        print_value((struct printer){.rest = value, .len_max = SIZE_MAX, .out = out});
    else
        buf_append(out, value.data, value.len);
}

int packed_print_rows(const struct vector *from, uint32_t begin, uint32_t count, struct vector *out)
{
    struct buf text = BUF_INIT;
    int err = vector_reserve(out, count, 0);

    for (uint32_t row = begin; err == 0 && row < begin + count; row++) {
        if (vector_is_null(from, row)) {
            err = vector_append_null(out);
            continue;
        }
        buf_clear(&text);
        packed_print(vector_bytes(from, row), &text);
        err = text.err != 0 ? text.err : vector_append_bytes(out, text.data, text.len);
    }
    buf_close(&text);
    return err;
}

int packed_print_in_place(struct vector *column)
{
    struct vector texts;

    vector_init(&texts, column->type);
    const int err = packed_print_rows(column, 0, column->rows, &texts);
    vector_close(err == 0 ? column : &texts);
    if (err == 0)
        *column = texts;
    return err;
}

int packed_check_length(struct slice value, enum packed_spelling spelling, size_t limit)
{
    struct buf text = BUF_INIT;

    if (value.len <= limit / TEXT_GROWTH_MAX)
        return 0;
    print_value((struct printer){value, spelling, limit, &text});
    const int err = text.err == 0 && text.len > limit ? TG_TOO_LARGE : text.err;

    buf_close(&text);
    return err;
}
