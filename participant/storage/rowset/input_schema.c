/* SPDX-License-Identifier: Apache-2.0 */
/* Derives a schema from stored rowsets. */
#include "participant/storage/rowset/input_schema.h"

#include <sys/param.h>

#include "common/catalog/column_set.h"
#include "participant/storage/block/rowset_block.h"
#include "participant/storage/store/rowset_reader.h"

struct collector {
    struct schema *schema;
    const struct retention *retention;
    struct digest last_set; /* most inputs repeat it */
    bool has_first_schema;
    int corruption; /* of the last block tried */
    struct tg_errmsg *msg;
};

static int add_block(struct collector *c, struct rowset_reader *reader, uint32_t index)
{
    struct buf scratch = BUF_INIT;
    struct slice bytes;
    struct block block = {0};
    int err = rowset_reader_block(reader, index, &scratch, &bytes);

    if (err == 0)
        err = block_open(&block, bytes.data, bytes.len, c->msg);
    for (uint32_t i = 0; err == 0 && i < block.column_count; i++) {
        struct block_column column;

        block_column_at(&block, i, &column);
        if (column.id < COLUMN_ID_DELETE_SIGN)
            err = column_set_add(c->schema,
                                 &(struct schema_column){.id = column.id, .type = column.type},
                                 c->retention);
    }
    buf_close(&scratch);
    return err;
}

static int add_rowset(struct collector *c, struct rowset_reader *reader)
{
    const struct rowset_meta *meta = reader->meta;

    c->schema->id = MAX(c->schema->id, meta->schema_id);
    c->schema->key_count = meta->key_count;
    c->schema->key_model = meta->key_model;
    c->schema->merge_on_write = meta->merge_on_write;
    c->schema->has_sequence = meta->has_sequence;
    c->schema->compression = MAX(c->schema->compression, meta->compression);
    if (meta->columns.len > 0) {
        struct digest last = c->last_set;

        c->last_set = digest_of(meta->columns.data, meta->columns.len);
        return digest_equal(&last, &c->last_set)
                   ? 0
                   : column_set_merge(c->schema, buf_slice(&meta->columns), c->retention);
    }
    /* A repair reads around corrupt blocks, so any intact one will do. */
    for (uint32_t i = 0; i < meta->block_count && !c->has_first_schema; i++) {
        int err = add_block(c, reader, i);

        if (err != 0 && !rowset_error_is_corruption(err))
            return err;
        c->has_first_schema = err == 0;
        c->corruption = err;
    }
    return 0;
}

static int note_sums(struct schema *set, struct slice rules)
{
    int err = 0;

    for (uint32_t i = 0; rules.len > 0 && i < set->column_count && err == 0; i++) {
        const enum column_rule rule = rowset_rule(rules, set->columns[i].id);

        if (rule == RULE_EXACT_SUM || rule == RULE_EXACT_SUBTRACT)
            err = column_set_hold_sums(&set->columns[i]);
    }
    return err;
}

int input_schema(struct store *store, tablet_id tablet, const struct merge_input *inputs,
                 uint32_t count, const struct retention *retention, struct schema *schema,
                 struct tg_errmsg *msg)
{
    struct collector c = {.schema = schema, .retention = retention, .msg = msg};

    for (uint32_t i = 0; i < count; i++) {
        struct rowset_reader reader;
        int err =
            rowset_reader_open_version(store, tablet, inputs[i].version, inputs[i].rowset, &reader);

        if (err == 0)
            err = add_rowset(&c, &reader);
        if (err == 0)
            err = note_sums(schema, buf_slice(&reader.meta->rules));
        rowset_reader_close(&reader);
        if (err != 0)
            return err;
    }
    if (schema->column_count == 0)
        return c.corruption;
    if (schema->key_model < KEY_DUPLICATE || schema->key_model > KEY_AGGREGATE)
        return tg_fail(msg, TG_INVALID, "cannot compact key model %u", schema->key_model);
    if (schema->key_count == 0 || schema->key_count > schema->column_count)
        return tg_fail(msg, TG_INVALID, "tablet %lu has %u columns and %u key columns", tablet,
                       schema->column_count, schema->key_count);
    return 0;
}
