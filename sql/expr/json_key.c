/* SPDX-License-Identifier: Apache-2.0 */
/* A key is a tag, the contents, and an end that sorts before any further contents. */
#include "sql/expr/json_key.h"

#include <stdlib.h>

#include "common/base/json.h"
#include "common/base/memory_account.h"
#include "sql/expr/decimal.h"

enum {
    END,
    TAG_NULL,
    TAG_NEGATIVE,
    TAG_ZERO,
    TAG_POSITIVE,
    TAG_STRING,
    TAG_OBJECT,
    TAG_ARRAY,
    TAG_FALSE,
    TAG_TRUE
};

static int append_value(const struct json_value *value, int depth, struct buf *key);

/* UTF-8 has no byte 0xFF, so adding one frees 0 for the end. */
static void append_string(struct slice text, struct buf *key)
{
    uint8_t *to = buf_extend(key, text.len + 2);

    if (to == NULL)
        return;
    *to++ = TAG_STRING;
    for (size_t i = 0; i < text.len; i++)
        *to++ = (uint8_t)(text.data[i] + 1);
    *to = END;
}

bool json_key_append_number(struct slice text, struct buf *key)
{
    struct decimal_text n;

    if (!decimal_scan(text, &n))
        return false;
    const uint8_t flip = n.is_negative ? 0xFF : 0;
    buf_append_u8(key, n.digits.len == 0 ? TAG_ZERO : n.is_negative ? TAG_NEGATIVE : TAG_POSITIVE);
    for (int shift = 24; shift >= 0; shift -= 8)
        buf_append_u8(key, (uint8_t)(((uint32_t)n.exponent ^ 0x80000000) >> shift) ^ flip);
    for (size_t i = 0; i < n.digits.len; i++)
        if (n.digits.data[i] != '.')
            buf_append_u8(key, n.digits.data[i] ^ flip);
    buf_append_u8(key, END ^ flip);
    return true;
}

static int compare_members(const void *first, const void *second)
{
    const struct json_field *a = first, *b = second;
    const int sign = slice_compare(a->name, b->name);

    return sign != 0 ? sign : (a->name.data > b->name.data) - (a->name.data < b->name.data);
}

/* Of a repeated name, only the first counts, as for a path. */
static int append_members(const struct json_value *object, int depth, struct buf *key)
{
    const size_t count = json_value_count(object);
    struct json_field *members = memory_alloc((count + 1) * sizeof *members);
    int err = 0;

    if (members == NULL)
        return TG_NOMEM;
    json_object_fields(object, members, count);
    qsort(members, count, sizeof *members, compare_members);
    for (size_t i = 0; i < count && err == 0; i++) {
        if (i > 0 && slice_equal(members[i].name, members[i - 1].name))
            continue;
        append_string(members[i].name, key);
        err = append_value(members[i].value, depth, key);
    }
    memory_free(members);
    return err;
}

static int append_value(const struct json_value *value, int depth, struct buf *key)
{
    const struct json_value *element;
    struct json_iter iter;
    int err = 0;

    if (depth > JSON_KEY_DEPTH_MAX)
        return TG_TOO_LARGE;
    switch (json_value_kind(value)) {
    case JSON_NULL:
        buf_append_u8(key, TAG_NULL);
        return 0;
    case JSON_BOOL:
        buf_append_u8(key, json_value_bool(value) ? TAG_TRUE : TAG_FALSE);
        return 0;
    case JSON_NUMBER:
        return json_key_append_number(json_value_text(value), key) ? 0 : TG_TOO_LARGE;
    case JSON_STRING:
        append_string(json_value_text(value), key);
        return 0;
    case JSON_ARRAY:
        buf_append_u8(key, TAG_ARRAY);
        json_iter_init(&iter, value);
        while (err == 0 && json_iter_element(&iter, &element))
            err = append_value(element, depth + 1, key);
        break;
    case JSON_OBJECT:
        buf_append_u8(key, TAG_OBJECT);
        err = append_members(value, depth + 1, key);
    }
    buf_append_u8(key, END);
    return err;
}

int json_key_append(struct slice text, struct buf *key)
{
    struct json_doc *doc;
    int err = json_doc_parse(text.data, text.len, NULL, &doc, NULL);

    if (err == 0) {
        err = append_value(json_doc_root(doc), 0, key);
        json_doc_close(doc);
    } else if (err != TG_NOMEM) {
        append_string(text, key);
        err = 0;
    }
    return key->err != 0 ? TG_NOMEM : err;
}

bool json_key_is_string(struct slice key)
{
    return key.data[0] == TAG_STRING;
}
