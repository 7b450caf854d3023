/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the rows of the keys that the transaction writes, before and after it, in the omitted columns. */
#include "participant/read/erased_values.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/catalog/schema_change.h"
#include "common/types/type_reshape.h"
#include "participant/read/table_diff.h"
#include "participant/storage/rowset/shared_keys.h"

enum { FOUND = 1 }; /* ends the comparison */

struct omitted_column {
    const struct schema_column *column;
    struct buf default_value; /* with DEFAULT_TEXT, as in a vector */
};

struct search {
    const struct schema *schema;
    uint32_t count;
    struct omitted_column *omitted; /* they follow the key columns in the read */
    const char *found_column;       /* NULL until a value is found */
    char found_key[SHARED_KEY_TEXT_BYTES];
};

/* Whether the table declares that each write gives the column a new value. */
static bool is_renewed(const struct schema_column *column)
{
    return column->updates_now ||
           (column->rule == RULE_SEQUENCE && column->default_kind == DEFAULT_NOW);
}

static bool has_default(const struct omitted_column *omitted, const struct vector *values,
                        uint32_t row)
{
    const struct slice value = values->width > 0
                                   ? slice_of(vector_fixed(values, row), values->width)
                                   : vector_bytes(values, row);

    return slice_equal(value, buf_slice(&omitted->default_value));
}

/* Another load of the transaction may have supplied the column, so the new value must be what omitting it
 * gives. A time or a generated number cannot be told from a supplied one. */
static bool is_erased(const struct omitted_column *omitted, uint32_t index, struct diff_row before,
                      struct diff_row after)
{
    const struct vector *stored = &before.columns[index], *loaded = &after.columns[index];
    const uint8_t kind = omitted->column->default_kind;

    if (vector_is_null(stored, before.row))
        return false;
    if (vector_is_null(loaded, after.row) || kind == DEFAULT_NOW || kind == DEFAULT_AUTO_INCREMENT)
        return true;
    return kind == DEFAULT_TEXT && has_default(omitted, loaded, after.row) &&
           !has_default(omitted, stored, before.row);
}

static int examine_key(void *data, struct slice key, struct diff_row before, struct diff_row after)
{
    struct search *search = data;
    const uint32_t key_count = search->schema->key_count;

    (void)key;
    if (before.columns == NULL || after.columns == NULL) /* inserted, or deleted on request */
        return 0;
    for (uint32_t i = 0; i < search->count; i++) {
        const struct vector *keys[COLUMNS_MAX];

        if (!is_erased(&search->omitted[i], key_count + i, before, after))
            continue;
        for (uint32_t k = 0; k < key_count; k++)
            keys[k] = &after.columns[k];
        shared_keys_print_key(search->schema, keys, after.row, search->found_key);
        search->found_column = search->omitted[i].column->name;
        return FOUND;
    }
    return 0;
}

static int compare_sides(const struct table_reader_context *context,
                         const struct msg_read_point_reply *point, const struct read_terms *terms,
                         const atomic_bool *stop, struct search *search, struct tg_errmsg *msg)
{
    const uint32_t key_count = point->schema.key_count;
    uint32_t *ids = tg_must_calloc(key_count + search->count, sizeof *ids);
    const struct table_diff diff = {.read = {.point = point,
                                             .column_count = key_count + search->count,
                                             .columns = ids,
                                             .tablet_count = terms->tablet_count,
                                             .tablets = terms->tablets,
                                             .stop = stop},
                                    .before = point->version,
                                    .after = point->version,
                                    .all_differ = true};

    for (uint32_t i = 0; i < key_count; i++)
        ids[i] = point->schema.columns[i].id;
    for (uint32_t i = 0; i < search->count; i++)
        ids[key_count + i] = search->omitted[i].column->id;
    const int err = table_diff_run(context, &diff, examine_key, search, msg);
    free(ids);
    return err == FOUND ? 0 : err;
}

static bool is_listed(const struct read_terms *terms, uint32_t column_id)
{
    for (uint32_t i = 0; i < terms->output_count; i++)
        if (terms->ids[i] == column_id)
            return true;
    return false;
}

/* The default of a column, as a read returns it. */
static int read_default(const struct schema_column *column, struct buf *value)
{
    struct buf stored = schema_default_value(column);

    if (column->tree == NULL || stored.err != 0) {
        *value = stored;
        return stored.err;
    }
    const int err = type_reshape(buf_slice(&stored), column->tree, value);
    buf_close(&stored);
    return err;
}

static int list_omitted(const struct read_terms *terms, struct search *search)
{
    const struct schema *schema = search->schema;

    for (uint32_t i = schema->key_count; i < schema->column_count; i++) {
        const struct schema_column *column = &schema->columns[i];

        if (is_renewed(column) || !is_listed(terms, column->id))
            continue;
        struct omitted_column *omitted = &search->omitted[search->count++];
        omitted->column = column;
        const int err = column->default_kind == DEFAULT_TEXT
                            ? read_default(column, &omitted->default_value)
                            : 0;
        if (err != 0)
            return err;
    }
    return 0;
}

static void print_result(const struct search *search, struct buf *out)
{
    struct json_writer json;

    json_writer_init(&json, out, 0);
    json_writer_object(&json);
    json_member_bool(&json, "erases", search->found_column != NULL);
    if (search->found_column != NULL) {
        json_member_str(&json, "column", search->found_column);
        json_member_str(&json, "key", search->found_key);
    }
    json_writer_object_end(&json);
    buf_append_u8(out, '\n');
}

int erased_values_run(const struct table_reader_context *context,
                      const struct msg_read_point_reply *point, const struct read_terms *terms,
                      const atomic_bool *stop, struct buf *out, struct tg_errmsg *msg)
{
    struct search search = {.schema = &point->schema,
                            .omitted =
                                tg_must_calloc(point->schema.column_count, sizeof *search.omitted)};

    TG_CHECK(point->txn != 0);
    int err = point->schema.key_model == KEY_UNIQUE ? list_omitted(terms, &search) : 0;
    if (err == 0 && search.count > 0)
        err = compare_sides(context, point, terms, stop, &search, msg);
    if (err == 0)
        print_result(&search, out);
    for (uint32_t i = 0; i < search.count; i++)
        buf_close(&search.omitted[i].default_value);
    free(search.omitted);
    return err != 0 ? err : out->err;
}
