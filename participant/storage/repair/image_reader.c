/* SPDX-License-Identifier: Apache-2.0 */
/* Merges like a read, but keeps tombstones, versions and ordinals. */
#include "participant/storage/repair/image_reader.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/knob.h"
#include "common/catalog/column_set.h"
#include "participant/storage/rowset/input_schema.h"
#include "participant/storage/rowset/rowset_writer.h"
#include "participant/storage/tablet/tablet_cursor.h"

enum { VECTORS_MAX = COLUMNS_MAX + 3, PAGE_BATCHES_MAX = 256 };

static bool is_wanted(const struct manifest *manifest, const struct msg_clone_images *request,
                      struct merge_input input)
{
    version_t first = is_run_part(input.rowset) ? 0 : input.version;
    version_t last = first;

    for (uint32_t i = 0; i < manifest->run_count && first == 0; i++) {
        if (manifest->runs[i].newest.id == input.rowset) {
            first = manifest->runs[i].first;
            last = manifest->runs[i].last;
        }
    }
    return request->keyed || (first <= request->last && last >= request->first);
}

int image_inputs(struct tablet_state *state, const struct msg_clone_images *request,
                 struct buf *inputs)
{
    struct buf all = BUF_INIT;
    int err =
        tablet_cursor_inputs(state, request->version, request->keyed, request->clustered, &all);
    const struct merge_input *list = (const void *)all.data;

    for (size_t i = 0; i < all.len / sizeof *list; i++)
        if (is_wanted(state->manifest, request, list[i]))
            buf_append(inputs, &list[i], sizeof *list);
    buf_close(&all);
    return err != 0 ? err : inputs->err;
}

struct page {
    const struct msg_clone_images *request;
    struct schema schema;
    uint32_t stored; /* number of stored columns, and index of the version */
    uint32_t column_count;
    uint32_t ids[VECTORS_MAX];
    struct vector batch[VECTORS_MAX], block[VECTORS_MAX];
    const struct vector *columns[VECTORS_MAX]; /* pointers to `block` */
    uint32_t *selected;
    struct block_encoder *encoder;
    struct rowset_writer writer;
    struct merge_cursor *cursor;
};

static int open_page(struct page *p, const struct tablet_state *state,
                     const struct merge_input *inputs, uint32_t count)
{
    const struct msg_clone_images *r = p->request;

    if (r->keyed != (p->schema.key_model != KEY_DUPLICATE) || r->block_rows == 0)
        return TG_INVALID;
    p->stored = schema_stored_count(&p->schema);
    p->column_count = p->stored + (r->keyed ? 1 : 2);
    for (uint32_t i = 0; i < p->column_count; i++) {
        struct column_type type = {.kind = TYPE_BIGINT};

        p->ids[i] = i == p->stored ? COLUMN_ID_VERSION : COLUMN_ID_ORDINAL;
        if (i < p->stored) {
            p->ids[i] = schema_stored_id(&p->schema, i);
            type = schema_stored_type(&p->schema, i);
        }
        vector_init(&p->batch[i], type);
        vector_init(&p->block[i], type);
        p->columns[i] = &p->block[i];
    }
    p->selected = calloc(r->block_rows, sizeof *p->selected);
    p->encoder = block_encoder_open();
    if (p->selected == NULL || rowset_writer_init(&p->writer, &p->schema) != 0)
        return TG_NOMEM;
    p->writer.meta.schema_id = p->schema.id;
    /* Even for the first schema: the page may share a run with pages that have other columns. */
    buf_clear(&p->writer.meta.columns);
    column_set_encode(&p->schema, &p->writer.meta.columns);
    if (p->writer.meta.columns.err != 0)
        return TG_NOMEM;
    const struct merge_options options = {.schema = &p->schema,
                                          .column_count = p->stored,
                                          .columns = p->ids,
                                          .merge = true,
                                          .newest_wins = r->keyed,
                                          .include_deleted = true,
                                          .from = slice_of(r->keys.from, r->keys.from_len),
                                          .to = slice_of(r->keys.to, r->keys.to_len),
                                          .version = r->version,
                                          .ordinals = r->keyed ? NULL : &p->batch[p->stored + 1]};
    return merge_cursor_open(state->store, state->tablet, inputs, count, &options,
                             slice_of(r->position.data, r->position.len), &p->cursor, NULL);
}

static void free_page(struct page *p)
{
    merge_cursor_close(p->cursor);
    for (uint32_t i = 0; i < p->column_count; i++) {
        vector_close(&p->batch[i]);
        vector_close(&p->block[i]);
    }
    rowset_writer_close(&p->writer);
    block_encoder_close(p->encoder);
    schema_close(&p->schema);
    free(p->selected);
    free(p);
}

/* Moves the wanted rows of the batch to the block, and returns the size of its strings in *bytes. */
static int select_rows(struct page *p, uint32_t rows, size_t *bytes)
{
    uint32_t count = 0;
    int err = 0;

    for (uint32_t row = 0; row < rows; row++) {
        version_t version = load_u64le(vector_fixed(&p->batch[p->stored], row));

        if (p->request->keyed || (version >= p->request->first && version <= p->request->last))
            p->selected[count++] = row;
    }
    for (uint32_t i = 0; i < p->column_count && err == 0; i++) {
        if (count > 0)
            err = vector_gather(&p->block[i], &p->batch[i], p->selected, count);
        *bytes += p->block[i].bytes_len;
        vector_clear(&p->batch[i]);
    }
    return err;
}

static int write_block(struct page *p, struct buf *blocks)
{
    uint32_t rows = p->block[0].rows;
    int err = rows == 0 ? 0
                        : rowset_writer_block(&p->writer, p->encoder, p->columns, p->ids,
                                              p->column_count, 0, rows, blocks);

    for (uint32_t i = 0; i < p->column_count; i++)
        vector_clear(&p->block[i]);
    return err;
}

static int read_page(struct page *p, struct msg_clone_images_reply *reply, struct buf *blocks)
{
    uint32_t block_rows = p->request->block_rows;
    uint32_t rows = 1;
    int err = 0;

    for (int i = 0;
         i < PAGE_BATCHES_MAX && err == 0 && rows > 0 && blocks->len < KNOB(CLONE_READ_BYTES_MAX);
         i++) {
        size_t bytes = 0;

        err = merge_cursor_next(p->cursor, block_rows - p->block[0].rows, p->batch,
                                &p->batch[p->stored], &rows, NULL);
        if (err == 0)
            err = select_rows(p, rows, &bytes);
        if (err == 0 && (p->block[0].rows > block_rows / 2 || bytes >= KNOB(CLONE_READ_BYTES_MAX)))
            err = write_block(p, blocks);
    }
    if (err != 0 || (err = write_block(p, blocks)) != 0)
        return err;
    rowset_writer_finish(&p->writer);
    reply->meta = p->writer.meta;
    rowset_meta_init(&p->writer.meta);
    reply->done = rows == 0;
    merge_cursor_position(p->cursor, &reply->position);
    return reply->position.err;
}

int image_read(const struct tablet_state *state, const struct buf *inputs,
               const struct msg_clone_images *request, struct msg_clone_images_reply *reply,
               struct buf *blocks)
{
    const struct merge_input *list = (const void *)inputs->data;
    uint32_t count = (uint32_t)(inputs->len / sizeof *list);
    struct page *p = tg_must_calloc(1, sizeof *p);

    *reply = (struct msg_clone_images_reply){.done = true};
    p->request = request;
    int err = input_schema(state->store, state->tablet, list, count, &state->manifest->retention,
                           &p->schema, NULL);
    if (err == 0 && p->schema.column_count > 0 && (err = open_page(p, state, list, count)) == 0)
        err = read_page(p, reply, blocks);
    free_page(p);
    return err;
}
