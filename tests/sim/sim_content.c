/* SPDX-License-Identifier: Apache-2.0 */
/* Generated rows. */
#include "tests/sim/sim_content.h"

#include <string.h>
#include <time.h>

#include "common/base/check.h"
#include "participant/storage/block/rowset_block.h"

enum {
    SMALL_SPREAD = 24,
    FEW_ROWS = 3, /* which leave some tablets out */
    FEW_ROWS_PERMILLE = 200,
    /* A filler compresses to three quarters at best. */
    MIDDLE_BYTES = 23 * 1000,
    MIDDLE_SPREAD = 40 * 1000,
    LARGE_BYTES = 88 * 1000,
    LARGE_SPREAD = 100 * 1000,
    BULK_BYTES = 360 * 1000,
    MIDDLE_FROM = 860, /* per mille */
    LARGE_FROM = 940,
    BULK_FROM = 960
};

static uint64_t mix(uint64_t x)
{
    x ^= x >> 30;
    x *= UINT64_C(0xBF58476D1CE4E5B9);
    x ^= x >> 27;
    x *= UINT64_C(0x94D049BB133111EB);
    return x ^ x >> 31;
}

/* The size of the filler in a load's first row. */
static uint32_t first_filler_bytes(struct sim_world *world)
{
    uint64_t kind = sim_world_below(world, 1000);
    if (kind >= BULK_FROM)
        return BULK_BYTES;
    if (kind >= LARGE_FROM)
        return (uint32_t)(LARGE_BYTES + sim_world_below(world, LARGE_SPREAD));
    if (kind >= MIDDLE_FROM)
        return (uint32_t)(MIDDLE_BYTES + sim_world_below(world, MIDDLE_SPREAD));
    return (uint32_t)sim_world_below(world, SMALL_SPREAD);
}

struct sim_extra sim_content_extra(const struct schema *schema)
{
    if (schema->column_count <= SIM_EXTRA)
        return (struct sim_extra){0};
    return (struct sim_extra){schema->columns[SIM_EXTRA].id,
                              type_width(schema->columns[SIM_EXTRA].type)};
}

bool sim_content_is_bulk(const struct sim_row *row)
{
    return row->filler_bytes == BULK_BYTES;
}

void sim_content_generate(struct sim_content *content, struct sim_world *world)
{
    uint64_t id = sim_world_below(world, UINT64_MAX);
    if (content->count == 0)
        content->count = (uint32_t)sim_world_between(
            world, 1, sim_world_chance(world, FEW_ROWS_PERMILLE) ? FEW_ROWS : SIM_LOAD_ROWS_MAX);
    for (uint32_t i = 0; i < content->count; i++) {
        struct sim_row *row = &content->rows[i];
        id = mix(id + 1);
        *row = (struct sim_row){.key = (int32_t)(mix(id) % SIM_KEYS),
                                .deleted = content->key_model == KEY_UNIQUE && (id >> 8) % 4 == 0,
                                .id = (uint64_t)((int64_t)id >> SIM_ID_SPARE_BITS),
                                .filler_bytes = i == 0 ? first_filler_bytes(world)
                                                       : (uint32_t)(id >> 32) % SMALL_SPREAD,
                                .extra = SIM_EXTRA_DEFAULT,
                                .has_extra = content->extra_width != 0 || content->omitted == 0,
                                .omitted = content->omitted};
        if (content->extra_width != 0)
            row->extra = sim_sign_extend(row->id, content->extra_width);
        if (content->omitted == SIM_ID)
            row->id = SIM_ID_DEFAULT;
        if (content->omitted == SIM_FILLER)
            row->filler_bytes = 0;
    }
    content->is_large = content->rows[0].filler_bytes >= SMALL_SPREAD;
}

/* Appends six random bits per byte. Without `by_id` they do not depend on the id, which may be summed
 * or kept. */
static void append_filler(const struct sim_row *row, bool by_id, struct buf *out)
{
    uint64_t word = by_id ? row->id : mix((uint64_t)row->key << 32 | row->filler_bytes);
    uint8_t *bytes = buf_extend(out, row->filler_bytes + sizeof word);
    TG_CHECK(bytes != NULL);
    for (size_t at = 0; at < row->filler_bytes; at += sizeof word) {
        word = word * UINT64_C(6364136223846793005) + 1;
        const uint64_t text =
            ((word ^ word >> 34) & UINT64_C(0x3F3F3F3F3F3F3F3F)) + UINT64_C(0x3030303030303030);
        memcpy(bytes + at, &text, sizeof text);
    }
    bytes[0] = 'x'; /* never \N */
    out->len -= sizeof word;
}

void sim_content_columns(const struct sim_content *content, struct buf *out)
{
    buf_printf(out, "k,seen%s%s%s%s", content->omitted != SIM_ID ? ",id" : "",
               content->omitted != SIM_FILLER ? ",filler" : "",
               content->extra_width != 0 ? ",extra" : "",
               content->key_model == KEY_UNIQUE ? "," COLUMN_NAME_DELETE_SIGN : "");
}

void sim_content_print(const struct sim_content *content, const struct sim_row *row,
                       struct buf *out)
{
    const time_t seen = (time_t)SIM_CLOCK_EPOCH_S + row->key / SIM_KEYS_PER_SECOND;
    char text[32];
    struct tm fields;
    TG_CHECK(strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", gmtime_r(&seen, &fields)) > 0);
    buf_printf(out, "%d\t%s", row->key, text);
    if (content->omitted != SIM_ID)
        buf_printf(out, "\t%ld", (int64_t)row->id);
    if (content->omitted != SIM_FILLER)
        buf_append_str(out, row->filler_bytes == 0 ? "\t\\N" : "\t");
    append_filler(row, content->key_model != KEY_AGGREGATE && !content->merge_on_write, out);
    if (content->extra_width != 0)
        buf_printf(out, "\t%ld", row->extra);
    if (content->key_model == KEY_UNIQUE)
        buf_printf(out, "\t%d", row->deleted);
    buf_append_u8(out, '\n');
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
            buf_clear(&filler);
            append_filler(&row, schema->key_model != KEY_AGGREGATE && !schema->merge_on_write,
                          &filler);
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
