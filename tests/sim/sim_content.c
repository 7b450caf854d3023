/* SPDX-License-Identifier: Apache-2.0 */
/* Deterministic rowset contents. */
#include "tests/sim/sim_content.h"

#include <string.h>

#include "common/base/check.h"
#include "common/types/time_zone.h"
#include "participant/rowset/rowset_writer.h"
#include "tests/lib/sim_world.h"

enum {
    SMALL_SPREAD = 24,
    BLOCK_ROWS_SPREAD = 8,
    MIDDLE_BYTES = 17 * 1000,
    MIDDLE_SPREAD = 40 * 1000,
    LARGE_BYTES = 66 * 1000,
    LARGE_SPREAD = 100 * 1000,
    BULK_BYTES = 270 * 1000,
    MIDDLE_FROM = 920, /* per mille */
    LARGE_FROM = 975,
    BULK_FROM = 985
};

static uint64_t mix(uint64_t x)
{
    x ^= x >> 30;
    x *= UINT64_C(0xBF58476D1CE4E5B9);
    x ^= x >> 27;
    x *= UINT64_C(0x94D049BB133111EB);
    return x ^ x >> 31;
}

/* The size of the filler in a rowset's first row. */
static uint32_t first_filler_bytes(rowset_id rowset)
{
    uint64_t hash = mix(rowset + 77);
    uint64_t kind = hash % 1000;
    hash >>= 20;
    if (kind >= BULK_FROM)
        return BULK_BYTES;
    if (kind >= LARGE_FROM)
        return (uint32_t)(LARGE_BYTES + hash % LARGE_SPREAD);
    if (kind >= MIDDLE_FROM)
        return (uint32_t)(MIDDLE_BYTES + hash % MIDDLE_SPREAD);
    return (uint32_t)(hash % SMALL_SPREAD);
}

struct sim_extra sim_content_extra(const struct schema *schema)
{
    if (schema->column_count <= SIM_EXTRA)
        return (struct sim_extra){0};
    return (struct sim_extra){schema->columns[SIM_EXTRA].id,
                              type_width(schema->columns[SIM_EXTRA].type)};
}

bool sim_content_is_bulk(rowset_id rowset)
{
    return first_filler_bytes(rowset) == BULK_BYTES;
}

uint32_t sim_content_omitted(rowset_id rowset)
{
    static const uint32_t choices[4] = {SIM_ID, SIM_FILLER};
    return choices[mix(rowset) % 4];
}

void sim_content_set_rules(struct schema *schema, rowset_id rowset)
{
    uint32_t omitted = schema->merge_on_write ? sim_content_omitted(rowset) : 0;
    uint8_t *rule = &schema->columns[omitted].rule;
    if (omitted != 0)
        *rule = *rule == RULE_SEQUENCE ? RULE_KEEP_SEQUENCE : RULE_KEEP;
    schema->keeps_added = omitted != 0 || schema->key_model == KEY_AGGREGATE;
}

uint32_t sim_content_rows(tablet_id tablet, rowset_id rowset, enum key_model model,
                          struct sim_row rows[SIM_ROWSET_ROWS_MAX])
{
    bool unique = model == KEY_UNIQUE;
    uint64_t id = mix(tablet * UINT64_C(0x9E3779B97F4A7C15) ^ rowset);
    uint32_t count = 1 + (uint32_t)(id % SIM_ROWSET_ROWS_MAX);
    uint32_t at = (uint32_t)(id >> 32) % SIM_KEYS;
    /* Keys ascend, strictly in a UNIQUE table. A new segment starts when they wrap around. */
    for (uint32_t i = 0; i < count; i++) {
        id = mix(id + 1);
        rows[i] = (struct sim_row){.key = (int32_t)(at % SIM_KEYS),
                                   .deleted = unique && (id >> 8) % 4 == 0,
                                   .id = (uint64_t)((int64_t)id >> SIM_ID_SPARE_BITS),
                                   .filler_bytes = i == 0 ? first_filler_bytes(rowset)
                                                          : (uint32_t)(id >> 32) % SMALL_SPREAD,
                                   .segment = at / SIM_KEYS};
        at += unique + (uint32_t)(id % 3);
    }
    return count;
}

/* Replaces `out` with incompressible bytes. They cannot depend on an id that is summed or kept. */
static void make_filler(const struct schema *schema, const struct sim_row *row, struct buf *out)
{
    uint64_t word = schema->key_model == KEY_AGGREGATE || schema->merge_on_write
                        ? mix((uint64_t)row->key << 32 | row->filler_bytes)
                        : row->id;
    buf_clear(out);
    uint8_t *bytes = buf_extend(out, row->filler_bytes + sizeof word);
    TG_CHECK(bytes != NULL);
    for (size_t at = 0; at < row->filler_bytes; at += sizeof word) {
        word = word * UINT64_C(6364136223846793005) + 1;
        memcpy(bytes + at, &word, sizeof word);
    }
    out->len = row->filler_bytes;
}

static void write_block(struct rowset_writer *writer, struct block_encoder *encoder,
                        const struct sim_row *rows, uint32_t count, struct buf *out)
{
    uint32_t stored = schema_stored_count(writer->schema);
    struct vector vectors[SIM_COLUMNS];
    const struct vector *columns[SIM_COLUMNS];
    uint32_t ids[SIM_COLUMNS];
    struct buf filler = BUF_INIT;
    for (uint32_t i = 0; i < stored; i++) {
        vector_init(&vectors[i], schema_stored_type(writer->schema, i));
        columns[i] = &vectors[i];
        ids[i] = schema_stored_id(writer->schema, i);
    }
    for (const struct sim_row *row = rows; row < rows + count; row++) {
        union type_value seen;
        TG_CHECK(type_from_instant(vectors[SIM_SEEN].type,
                                   ((int64_t)SIM_CLOCK_EPOCH_S + row->key) * 1000000,
                                   &(struct time_zone){0}, &seen));
        TG_CHECK(vector_append_fixed(&vectors[SIM_SEEN], &seen) == 0);
        make_filler(writer->schema, row, &filler);
        TG_CHECK(vector_append_fixed(&vectors[SIM_KEY], &row->key) == 0);
        TG_CHECK(vector_append_fixed(&vectors[SIM_ID], &row->id) == 0);
        if (filler.len == 0)
            TG_CHECK(vector_append_null(&vectors[SIM_FILLER]) == 0);
        else
            TG_CHECK(vector_append_bytes(&vectors[SIM_FILLER], filler.data, filler.len) == 0);
        if (writer->schema->column_count > SIM_EXTRA)
            TG_CHECK(vector_append_fixed(&vectors[SIM_EXTRA], &row->id) == 0);
        if (stored > writer->schema->column_count)
            TG_CHECK(vector_append_fixed(&vectors[stored - 1], &row->deleted) == 0);
    }
    writer->segments = rows->segment;
    TG_CHECK(rowset_writer_block(writer, encoder, columns, ids, stored, 0, count, out) == 0);
    for (uint32_t i = 0; i < stored; i++)
        vector_close(&vectors[i]);
    buf_close(&filler);
}

void sim_content_make(const struct schema *schema, struct rowset_meta *meta, struct buf *out)
{
    struct sim_row rows[SIM_ROWSET_ROWS_MAX];
    uint32_t count = sim_content_rows(meta->tablet, meta->rowset, schema->key_model, rows);
    uint32_t block_rows = 2 + (uint32_t)(meta->rowset % BLOCK_ROWS_SPREAD);
    struct block_encoder *encoder = block_encoder_open();
    struct rowset_writer writer;
    TG_CHECK(encoder != NULL && rowset_writer_init(&writer, schema) == 0);
    writer.meta.tablet = meta->tablet;
    writer.meta.rowset = meta->rowset;
    writer.meta.table = meta->table;
    writer.meta.txn = meta->txn;
    writer.meta.load_no = meta->load_no;
    writer.meta.schema_id = schema->id;
    for (uint32_t begin = 0, end = 0; begin < count; begin = end) {
        while (end < count && end - begin < block_rows && rows[end].segment == rows[begin].segment)
            end++;
        write_block(&writer, encoder, rows + begin, end - begin, out);
    }
    rowset_writer_finish(&writer);
    *meta = writer.meta;
    rowset_meta_init(&writer.meta);
    rowset_writer_close(&writer);
    block_encoder_close(encoder);
}

/* Returns an empty vector if the block lacks the column. */
static struct vector decode_column(struct block_decoder *decoder, const struct block *block,
                                   uint32_t id)
{
    struct vector vector = {.type.kind = TYPE_BIGINT};
    struct block_column column;
    int index = block_find(block, id);
    if (index < 0)
        return vector;
    block_column_at(block, (uint32_t)index, &column);
    vector_init(&vector, column.type);
    TG_CHECK(block_decode_column(decoder, block, (uint32_t)index, &vector, NULL) == 0);
    return vector;
}

static void copy_value(const struct vector *vector, uint32_t row, void *value, size_t bytes)
{
    if (vector->rows > 0)
        memcpy(value, vector_fixed(vector, row), bytes);
}

struct sim_row sim_content_row(const struct vector vectors[SIM_COLUMNS], uint32_t at)
{
    struct sim_row row = {0};
    copy_value(&vectors[SIM_KEY], at, &row.key, sizeof row.key);
    copy_value(&vectors[SIM_ID], at, &row.id, sizeof row.id);
    copy_value(&vectors[SIM_DELETE_SIGN], at, &row.deleted, sizeof row.deleted);
    copy_value(&vectors[SIM_EXTRA], at, &row.extra, vectors[SIM_EXTRA].width);
    if (vectors[SIM_EXTRA].rows > 0)
        row.extra = sim_sign_extend((uint64_t)row.extra, vectors[SIM_EXTRA].width);
    if (vectors[SIM_FILLER].rows > 0 && !vector_is_null(&vectors[SIM_FILLER], at))
        row.filler_bytes = (uint32_t)vector_bytes(&vectors[SIM_FILLER], at).len;
    return row;
}

bool sim_content_decode(const struct schema *schema, struct slice bytes, struct buf *rows)
{
    struct block_decoder *decoder = block_decoder_open();
    struct vector vectors[SIM_COLUMNS] = {0};
    struct buf filler = BUF_INIT;
    struct block block;
    bool intact = true;
    TG_CHECK(decoder != NULL && block_open(&block, bytes.data, bytes.len, NULL) == 0);
    struct vector versions = decode_column(decoder, &block, COLUMN_ID_VERSION);
    for (uint32_t i = 0; i < schema_stored_count(schema); i++)
        vectors[sim_column_at(schema, i)] =
            decode_column(decoder, &block, schema_stored_id(schema, i));
    for (uint32_t i = 0; i < block.rows; i++) {
        struct sim_row row = sim_content_row(vectors, i);
        copy_value(&versions, i, &row.version, sizeof row.version);
        if (vectors[SIM_FILLER].rows > 0 && !vector_is_null(&vectors[SIM_FILLER], i)) {
            struct slice got = vector_bytes(&vectors[SIM_FILLER], i);
            make_filler(schema, &row, &filler);
            intact = intact && got.len > 0 && memcmp(got.data, filler.data, got.len) == 0;
        }
        buf_append(rows, &row, sizeof row);
    }
    for (uint32_t i = 0; i < schema_stored_count(schema); i++)
        vector_close(&vectors[sim_column_at(schema, i)]);
    vector_close(&versions);
    buf_close(&filler);
    block_decoder_close(decoder);
    return intact;
}
