/* SPDX-License-Identifier: Apache-2.0 */
/* Derives a schema from stored blocks. */
#include "participant/rowset/input_schema.h"

#include <stdlib.h>

#include "common/model/rowset_block.h"
#include "participant/store/rowset_reader.h"

static int read_schema(struct rowset_reader *reader, uint32_t index, struct schema *schema,
                       struct tg_errmsg *msg)
{
    struct buf scratch = BUF_INIT;
    struct slice bytes;
    struct block block = {0};
    int err = rowset_reader_block(reader, index, &scratch, &bytes);

    if (err == 0)
        err = block_open(&block, bytes.data, bytes.len, msg);
    if (err == 0 &&
        (schema->columns = calloc(block.column_count + 1, sizeof *schema->columns)) == NULL)
        err = TG_NOMEM;
    schema->id = reader->meta->schema_id;
    schema->key_count = reader->meta->key_count;
    schema->key_model = reader->meta->key_model;
    schema->merge_on_write = reader->meta->merge_on_write;
    schema->has_sequence = reader->meta->has_sequence;
    for (uint32_t i = 0; err == 0 && i < block.column_count; i++) {
        struct block_column column;

        block_column_at(&block, i, &column);
        if (column.id < COLUMN_ID_DELETE_SIGN)
            schema->columns[schema->column_count++] =
                (struct schema_column){.id = column.id, .type = column.type};
    }
    buf_close(&scratch);
    if (err == 0 && (schema->key_model < KEY_DUPLICATE || schema->key_model > KEY_AGGREGATE))
        err = tg_fail(msg, TG_INVALID, "cannot compact key model %u", schema->key_model);
    if (err == 0 && (schema->key_count == 0 || schema->key_count > schema->column_count ||
                     schema->column_count > COLUMNS_MAX))
        err = tg_fail(msg, TG_INVALID, "rowset %lu has %u columns and %u key columns",
                      reader->meta->rowset, schema->column_count, schema->key_count);
    return err;
}

int input_schema(struct store *store, tablet_id tablet, const struct merge_input *inputs,
                 uint32_t count, struct schema *schema, struct tg_errmsg *msg)
{
    bool found = false;
    int err = 0;

    for (uint32_t i = count; i-- > 0 && !found;) {
        struct rowset_reader reader;
        int opened =
            rowset_reader_open_version(store, tablet, inputs[i].version, inputs[i].rowset, &reader);

        if (opened != 0)
            return opened;
        for (uint32_t j = 0; j < reader.meta->block_count && !found; j++) {
            err = read_schema(&reader, j, schema, msg);
            found = !rowset_error_is_corruption(err);
        }
        rowset_reader_close(&reader);
    }
    return err;
}
