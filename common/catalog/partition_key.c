/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes partition bounds with row_key_encode, and decodes them for display. */
#include "common/catalog/partition_key.h"

#include "common/catalog/row_key.h"

static void add_vector(struct vector *vector, int err, struct buf *key)
{
    if (err == 0)
        row_key_encode((const struct vector *[]){vector}, 1, 0, key);
    else
        key->err = TG_NOMEM;
    vector_close(vector);
}

void partition_key_add(struct column_type type, const union type_value *value, struct buf *key)
{
    struct vector vector;

    vector_init(&vector, type);
    add_vector(&vector, vector_append_fixed(&vector, value), key);
}

void partition_key_add_null(struct buf *key)
{
    struct vector vector;

    vector_init(&vector, (struct column_type){.kind = TYPE_TINYINT});
    add_vector(&vector, vector_append_null(&vector), key);
}

bool partition_key_parse(struct column_type type, struct slice text, struct buf *key)
{
    const struct type_rules rules = {.strict = true, .exact = true};
    union type_value value;
    struct vector vector;

    if (type_is_bytes(type)) {
        vector_init(&vector, type);
        add_vector(&vector, vector_append_bytes(&vector, text.data, text.len), key);
        return type_check_bytes(type, (const char *)text.data, text.len) == TYPE_PARSED;
    }
    if (type_parse(type, (const char *)text.data, text.len, &rules, &value) != TYPE_PARSED)
        return false;
    partition_key_add(type, &value, key);
    return true;
}

static union type_value min_value(struct column_type type)
{
    union type_value value = {.i128 = 0};

    if (type.kind == TYPE_DATE)
        value.i32 = (int32_t)type_pack_date(0, 1, 1);
    else if (type.kind == TYPE_DATETIME)
        value.i64 = type_pack_datetime(type_pack_date(0, 1, 1), 0);
    else
        value.bytes[type_width(type) - 1] = 0x80;
    return value;
}

void partition_key_add_min(struct column_type type, struct buf *key)
{
    union type_value value = min_value(type);
    partition_key_add(type, &value, key);
}

static void print_quoted(struct slice text, struct buf *out)
{
    buf_append_u8(out, '"');
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] == '"' || text.data[i] == '\\' || text.data[i] == '\0')
            buf_append_u8(out, '\\');
        buf_append_u8(out, text.data[i] == '\0' ? '0' : text.data[i]);
    }
    buf_append_u8(out, '"');
}

static void print_fixed(struct column_type type, const void *value, struct buf *out)
{
    char text[TYPE_TEXT_MAX];
    print_quoted(slice_of(text, type_print(type, value, text)), out);
}

/* Prints and consumes the first column of a key that is not empty. */
static bool print_column(struct column_type type, struct slice *key, struct buf *out)
{
    struct buf value = BUF_INIT;
    bool is_null;

    if (key->data[0] == PARTITION_KEY_END) {
        buf_append_str(out, "MAXVALUE");
        return --key->len == 0;
    }
    bool valid = row_key_decode_column(type, key, &is_null, &value);
    if (value.err != 0)
        out->err = value.err;
    else if (valid && is_null)
        buf_append_str(out, "NULL");
    else if (valid && type_is_bytes(type))
        print_quoted(buf_slice(&value), out);
    else if (valid)
        print_fixed(type, value.data, out);
    buf_close(&value);
    return valid;
}

static bool print_columns(const struct partition_map *map, const struct schema *schema,
                          struct slice key, struct buf *out)
{
    uint32_t i = 0;

    if (key.len == 0 && map->kind == PARTITION_RANGE) {
        struct column_type type = schema->columns[map->columns[0]].type;
        union type_value value = min_value(type);
        print_fixed(type, &value, out);
    }
    for (; i < map->column_count && key.len > 0; i++) {
        buf_append_str(out, i > 0 ? ", " : "");
        if (!print_column(schema->columns[map->columns[i]].type, &key, out))
            return false;
    }
    return key.len == 0 && (map->kind == PARTITION_RANGE || i == map->column_count);
}

bool partition_key_print(const struct partition_map *map, const struct schema *schema,
                         struct slice key, struct buf *out)
{
    buf_append_u8(out, '(');
    bool valid = print_columns(map, schema, key, out);
    buf_append_u8(out, ')');
    return valid;
}

bool partition_print_values(const struct partition_map *map, const struct schema *schema,
                            const struct partition *partition, struct buf *out)
{
    const struct partition_range *ranges = partition->ranges;
    bool valid = true;

    if (partition->range_count == 0 || map->kind == PARTITION_NONE)
        return partition->range_count == 0 && map->kind == PARTITION_NONE;
    buf_append_str(out, map->kind == PARTITION_RANGE ? "[" : "IN (");
    for (uint32_t i = 0; valid && i < partition->range_count; i++) {
        buf_append_str(out, i > 0 ? ", " : "");
        valid = map->kind == PARTITION_LIST && map->column_count == 1
                    ? print_columns(map, schema, buf_slice(&ranges[i].from), out)
                    : partition_key_print(map, schema, buf_slice(&ranges[i].from), out);
    }
    if (valid && map->kind == PARTITION_RANGE) {
        buf_append_str(out, ", ");
        valid = partition->range_count == 1 &&
                partition_key_print(map, schema, buf_slice(&ranges[0].to), out);
    }
    buf_append_u8(out, ')');
    return valid;
}
