/* SPDX-License-Identifier: Apache-2.0 */
/* Plans from the metadata. Its keys may be truncated, but one that is strictly below another stays so when
 * both are complete. If every block of the other inputs lies strictly before or after a block, their row
 * counts therefore give its position in the output. */
#include "participant/storage/compact/block_copies.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/types/type_widen.h"
#include "participant/storage/store/rowset_reader.h"

/* The block before a copy ends early, so single copies would leave many small blocks. */
enum { STRETCH_BLOCKS_MIN = 4 };

struct input {
    struct rowset_reader reader;
    bool *copied; /* per block */
    /* While planning: the blocks that lie before the current one of another input, and their rows. */
    uint32_t passed;
    uint64_t passed_rows;
};

struct copy {
    uint64_t position;
    uint32_t input, block;
};

struct block_copies {
    struct block_sources sources;
    struct block_shape shape;
    struct block_filter filter;
    struct buf list; /* struct copy, ascending */
    size_t next;
    struct buf scratch;
    struct input inputs[];
};

static bool has_shape(const struct block *block, const struct block_shape *shape)
{
    bool same = block->column_count == shape->column_count;

    for (uint32_t i = 0; i < block->column_count && same; i++) {
        struct block_column column;

        block_column_at(block, i, &column);
        same = column.id == shape->ids[i] && type_equal(column.type, shape->columns[i].type);
    }
    return same;
}

static int read_block(struct block_copies *c, struct rowset_reader *reader, uint32_t index,
                      struct block *block, struct tg_errmsg *msg)
{
    const struct rowset_meta *meta = reader->meta;
    struct slice bytes;
    int err = rowset_reader_block(reader, index, &c->scratch, &bytes);

    if (err != 0)
        tg_fail(msg, err, "could not read block: %s", tg_strerror(err));
    else
        err = block_open(block, bytes.data, bytes.len, msg);
    if (err == 0 && block->rows != meta->blocks[index].rows)
        err = tg_fail(msg, TG_CORRUPT, "block has %u rows, but the rowset metadata specifies %u",
                      block->rows, meta->blocks[index].rows);
    return err == 0 ? 0
                    : tg_wrap(msg, err, "tablet %lu, rowset %lu, block %u", meta->tablet,
                              meta->rowset, index);
}

/* Whether no other input has a key in the range of a block. Adds their rows before it to *position. The
 * blocks of `own` must be given in order. */
static bool is_isolated(struct block_copies *c, const struct input *own,
                        const struct rowset_block_ref *ref, uint64_t *position)
{
    for (struct input *other = c->inputs; other < c->inputs + c->sources.input_count; other++) {
        const struct rowset_meta *meta = other->reader.meta;

        if (other == own)
            continue;
        while (other->passed < meta->block_count &&
               slice_compare(meta->blocks[other->passed].last_key, ref->first_key) < 0)
            other->passed_rows += meta->blocks[other->passed++].rows;
        if (other->passed < meta->block_count &&
            slice_compare(meta->blocks[other->passed].first_key, ref->last_key) <= 0)
            return false;
        *position += other->passed_rows;
    }
    return true;
}

/* Returns 1 if the block can be copied, or 0, or an error. After a range repair, even the blocks of one part
 * may differ in their columns. */
static int can_copy(struct block_copies *c, struct copy *copy, struct tg_errmsg *msg)
{
    struct input *input = &c->inputs[copy->input];
    const struct rowset_block_ref *ref = &input->reader.meta->blocks[copy->block];
    struct block block = {0};

    if (ref->rows < c->shape.rows || !is_isolated(c, input, ref, &copy->position))
        return 0;
    int err = atomic_load(c->sources.stop)
                  ? TG_CANCELED
                  : read_block(c, &input->reader, copy->block, &block, msg);
    return err != 0 ? err : has_shape(&block, &c->shape);
}

static int plan_input(struct block_copies *c, uint32_t input, struct tg_errmsg *msg)
{
    const struct rowset_meta *meta = c->inputs[input].reader.meta;
    size_t stretch = 0;
    uint64_t own_rows = 0;

    for (uint32_t i = 0; i < c->sources.input_count; i++)
        c->inputs[i].passed_rows = c->inputs[i].passed = 0;
    for (uint32_t i = 0; i <= meta->block_count && c->list.err == 0; i++) {
        struct copy copy = {own_rows, input, i};
        const int result = i < meta->block_count ? can_copy(c, &copy, msg) : 0;

        if (result < 0)
            return result;
        if (result > 0)
            buf_append(&c->list, &copy, sizeof copy);
        else if (stretch < KNOB(STRETCH_BLOCKS_MIN))
            c->list.len -= stretch * sizeof copy;
        stretch = result > 0 ? stretch + 1 : 0;
        own_rows += i < meta->block_count ? meta->blocks[i].rows : 0;
    }
    return c->list.err;
}

static bool is_copied(void *data, const struct rowset_meta *meta, uint32_t block)
{
    const struct block_copies *c = data;

    for (const struct input *input = c->inputs; input < c->inputs + c->sources.input_count; input++)
        if (input->reader.meta->rowset == meta->rowset)
            return block < input->reader.meta->block_count && input->copied[block];
    return false;
}

static int by_position(const void *a, const void *b)
{
    const struct copy *x = a, *y = b;

    return (x->position > y->position) - (x->position < y->position);
}

static int open_input(const struct block_sources *sources, rowset_id part, struct input *input,
                      struct tg_errmsg *msg)
{
    int err = rowset_reader_open(sources->store, sources->tablet, part, &input->reader);

    if (err != 0)
        return tg_fail(msg, err, "could not read tablet %lu, rowset %lu: %s", sources->tablet, part,
                       tg_strerror(err));
    input->copied = calloc(input->reader.meta->block_count + 1, sizeof *input->copied);
    return input->copied == NULL ? TG_NOMEM : 0;
}

int block_copies_open(const struct block_sources *sources, struct block_shape shape,
                      struct block_copies **copies, struct tg_errmsg *msg)
{
    struct block_copies *c =
        tg_must_calloc(1, sizeof *c + sources->input_count * sizeof *c->inputs);
    int err = 0;

    *copies = c;
    c->sources = *sources;
    c->shape = shape;
    c->filter = (struct block_filter){.excludes = is_copied, .data = c};
    for (uint32_t i = 0; i < sources->input_count && err == 0; i++) {
        TG_CHECK(is_run_part(sources->inputs[i].rowset) && sources->inputs[i].version == 0);
        err = open_input(sources, sources->inputs[i].rowset, &c->inputs[i], msg);
    }
    /* The output counts its tombstones, which the metadata of a block does not. */
    for (uint32_t i = 0; i < sources->input_count && err == 0; i++)
        if (c->inputs[i].reader.meta->delete_rows == 0)
            err = plan_input(c, i, msg);
    struct copy *list = (void *)c->list.data;
    const size_t count = c->list.len / sizeof *list;
    if (count > 0)
        qsort(list, count, sizeof *list, by_position);
    for (size_t i = 0; i < count; i++)
        c->inputs[list[i].input].copied[list[i].block] = true;
    return err;
}

void block_copies_close(struct block_copies *c)
{
    if (c == NULL)
        return;
    for (uint32_t i = 0; i < c->sources.input_count; i++) {
        rowset_reader_close(&c->inputs[i].reader);
        free(c->inputs[i].copied);
    }
    buf_close(&c->list);
    buf_close(&c->scratch);
    free(c);
}

struct block_filter *block_copies_filter(struct block_copies *c)
{
    return &c->filter;
}

uint64_t block_copies_position(const struct block_copies *c)
{
    const struct copy *list = (const void *)c->list.data;

    return c->next < c->list.len / sizeof *list ? list[c->next].position : UINT64_MAX;
}

int block_copies_next(struct block_copies *c, struct slice *bytes,
                      const struct rowset_block_ref **ref, struct tg_errmsg *msg)
{
    TG_CHECK(block_copies_position(c) != UINT64_MAX);
    const struct copy *copy = (const struct copy *)(const void *)c->list.data + c->next++;
    struct rowset_reader *reader = &c->inputs[copy->input].reader;
    struct block block = {0};
    int err = read_block(c, reader, copy->block, &block, msg);

    *ref = &reader->meta->blocks[copy->block];
    *bytes = slice_of(block.data, block.len);
    return err;
}
