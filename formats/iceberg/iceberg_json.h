/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups in parsed table metadata, for the files of this folder. The metadata may be untrusted, so
 * every function accepts NULL, and values of the wrong kind. Pure. */
#ifndef TG_FORMATS_ICEBERG_ICEBERG_JSON_H
#define TG_FORMATS_ICEBERG_ICEBERG_JSON_H

#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/json.h"
#include "formats/iceberg/iceberg_state.h"

#define EACH_ELEMENT(iter, array, value) \
    for (json_iter_init(&(iter), array); json_iter_element(&(iter), &(value));)
#define EACH_MEMBER(iter, object, name, value) \
    for (json_iter_init(&(iter), object); json_iter_member(&(iter), &(name), &(value));)

typedef const struct json_value *json;

static inline struct slice text_of(json object, const char *name)
{
    return json_value_text(json_value_get(object, name));
}

/* "" if it does not fit. */
static inline const char *copy_text(struct slice text, char out[ICEBERG_NAME_BYTES])
{
    const size_t len = text.len < ICEBERG_NAME_BYTES ? text.len : 0;

    snprintf(out, ICEBERG_NAME_BYTES, "%.*s", (int)len, len > 0 ? (const char *)text.data : "");
    return out;
}

/* 0 if it is absent or negative. */
static inline uint64_t number_of(json object, const char *name)
{
    char text[ICEBERG_NAME_BYTES];
    uint64_t number;

    return ascii_parse_uint(copy_text(text_of(object, name), text), 0, INT64_MAX, &number) ? number
                                                                                           : 0;
}

/* The element of an array whose `key` equals the `like_key` of `like`, or NULL. */
static inline json find(json array, const char *key, json like, const char *like_key)
{
    const struct slice wanted = text_of(like, like_key); /* which may search a huge object */
    struct json_iter iter;
    json element;

    EACH_ELEMENT (iter, array, element)
        if (slice_equal(text_of(element, key), wanted))
            return element;
    return NULL;
}

static inline json member(json object, struct slice name)
{
    struct json_iter iter;
    struct slice other;
    json value;

    EACH_MEMBER (iter, object, other, value)
        if (slice_equal(name, other))
            return value;
    return NULL;
}

/* The name of a file relative to the location `top`, or "". */
static inline const char *name_in_location(struct slice top, struct slice url,
                                           char name[ICEBERG_NAME_BYTES])
{
    if (url.len <= top.len || memcmp(url.data, top.data, top.len) != 0 || url.data[top.len] != '/')
        return "";
    return copy_text(slice_of(url.data + top.len + 1, url.len - top.len - 1), name);
}

static inline json current_schema(json metadata)
{
    return find(json_value_get(metadata, "schemas"), "schema-id", metadata, "current-schema-id");
}

static inline bool has_prefix(struct slice text, const char *prefix)
{
    return text.len >= strlen(prefix) && memcmp(text.data, prefix, strlen(prefix)) == 0;
}

#endif
