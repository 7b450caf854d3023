/* SPDX-License-Identifier: Apache-2.0 */
/* Parses key values, and maps them to partition keys. */
#include "common/catalog/key_prefix.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/catalog/declared_type.h"
#include "common/catalog/row_key.h"
#include "common/types/type_binary.h"

static int append_bytes(const struct schema_column *column, struct slice text,
                        struct vector *vector, struct tg_errmsg *msg)
{
    struct buf value = BUF_INIT;
    int err = 0;

    if (column->type.kind != TYPE_VARBINARY)
        buf_append(&value, text.data, text.len);
    else if (!binary_append_parsed(text, &value))
        err = tg_fail(msg, TG_INVALID, "key column %s is binary; write its value as in 0x00FF",
                      column->name);
    declared_value_normalize(column, &value);
    if (err == 0)
        err = buf_cstr(&value) != NULL ? vector_append_bytes(vector, value.data, value.len)
                                       : TG_NOMEM;
    buf_close(&value);
    return err;
}

/* Unlike in a load, a value is never rounded or truncated: that would select different rows. */
static int append_value(const struct schema_column *column, const struct time_zone *zone,
                        const struct buf *text, struct vector *vector, struct tg_errmsg *msg)
{
    const struct type_rules rules = {.zone = zone, .strict = true, .exact = true};
    const char *bytes = text->len > 0 ? (const char *)text->data : "";
    union type_value value;

    if (text->len == 2 && memcmp(bytes, "\\N", 2) == 0)
        return vector_append_null(vector);
    if (column->type.kind == TYPE_VARBINARY || column->is_normalized)
        return append_bytes(column, buf_slice(text), vector, msg);
    if (declared_type_is_time(column)) {
        char time[TYPE_TEXT_MAX];

        if (!declared_time_parse(buf_slice(text), &value.i64))
            return tg_fail(msg, TG_INVALID,
                           "key column %s is a TIME; write its value as in 12:30:00", column->name);
        return vector_append_bytes(
            vector, time, declared_time_print(value.i64, declared_time_scale(column), time));
    }
    if (type_is_bytes(column->type))
        return vector_append_bytes(vector, bytes, text->len);
    enum type_parse_result result = type_parse(column->type, bytes, text->len, &rules, &value);
    if (result != TYPE_PARSED)
        return tg_fail(msg, TG_INVALID, "'%.*s' is not a valid value for key column %s%s",
                       (int)(text->len < 64 ? text->len : 64), bytes, column->name,
                       result == TYPE_INEXACT ? ": the column cannot hold it exactly" : "");
    return vector_append_fixed(vector, &value);
}

void key_prefix_close(struct key_prefix *key)
{
    for (uint32_t i = 0; i < key->count; i++)
        vector_close(&key->vectors[i]);
    free(key->vectors);
    free(key->columns);
}

int key_prefix_parse(const struct schema *schema, const struct time_zone *zone,
                     const struct buf *texts, uint32_t count, struct key_prefix *key,
                     struct tg_errmsg *msg)
{
    int err = 0;

    memset(key, 0, sizeof *key);
    if (count > schema->key_count)
        return tg_fail(msg, TG_INVALID, "got %u key values, but the table has %u key columns",
                       count, schema->key_count);
    if (count == 0)
        return 0;
    key->vectors = tg_must_calloc(count + 1, sizeof *key->vectors);
    key->columns = tg_must_calloc(count + 1, sizeof *key->columns);
    for (uint32_t i = 0; i < count && err == 0; i++) {
        vector_init(&key->vectors[i], schema->columns[i].type);
        key->columns[i] = &key->vectors[i];
        key->count++;
        err = append_value(&schema->columns[i], zone, &texts[i], &key->vectors[i], msg);
    }
    return err;
}

/* Encodes the leading partition columns that the key has, and returns their number. A bound of a
 * range says nothing about a column unless all key columns before it are included. */
static uint32_t encode_partition_prefix(const struct partition_map *map,
                                        const struct key_prefix *key, bool is_bound,
                                        struct buf *out)
{
    uint32_t i = 0;

    for (; i < map->column_count && map->columns[i] < key->count &&
           (!is_bound || map->columns[i] == i);
         i++)
        row_key_encode(&key->columns[map->columns[i]], 1, 0, out);
    return i;
}

void key_prefix_partition_range(const struct partition_map *map, const struct key_prefix *from,
                                const struct key_prefix *to, struct buf *low, struct buf *high)
{
    const bool is_range = from != to;

    encode_partition_prefix(map, from, is_range, low);
    uint32_t encoded = encode_partition_prefix(map, to, is_range, high);
    bool is_exclusive = is_range && encoded > 0 && encoded == to->count;
    if (!is_exclusive && map->kind != PARTITION_NONE)
        buf_append_u8(high, PARTITION_KEY_END);
}
