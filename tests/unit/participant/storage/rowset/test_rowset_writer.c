/* SPDX-License-Identifier: Apache-2.0 */
/* Rowset writer: blocks, metadata and digest. */
#include "participant/storage/rowset/rowset_writer.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/catalog/row_key.h"
#include "common/codec/record.h"

struct fixture {
    struct schema schema;
    struct vector columns[3]; /* k INT, v STRING, the delete sign */
    const struct vector *pointers[3];
    struct block_encoder *encoder;
    struct rowset_writer writer;
    struct buf content;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct schema_column k = {.name = "k", .type = {.kind = TYPE_INT}, .is_key = true};
    struct schema_column v = {.name = "v", .type = {.kind = TYPE_STRING}, .nullable = true};

    schema_init(&f->schema);
    f->schema.key_model = KEY_UNIQUE;
    assert_int_equal(schema_add_column(&f->schema, &k, NULL), 0);
    assert_int_equal(schema_add_column(&f->schema, &v, NULL), 0);
    for (uint32_t i = 0; i < 3; i++) {
        vector_init(&f->columns[i], schema_stored_type(&f->schema, i));
        f->pointers[i] = &f->columns[i];
    }
    f->encoder = block_encoder_open();
    *state = f;
    return rowset_writer_init(&f->writer, &f->schema);
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    rowset_writer_close(&f->writer);
    block_encoder_close(f->encoder);
    buf_close(&f->content);
    for (uint32_t i = 0; i < 3; i++)
        vector_close(&f->columns[i]);
    schema_close(&f->schema);
    free(f);
    return 0;
}

static void fill(struct fixture *f, int32_t from, int32_t count, size_t bytes)
{
    char *text = calloc(1, bytes + 1);
    memset(text, 'x', bytes);
    for (uint32_t i = 0; i < 3; i++)
        vector_clear(&f->columns[i]);
    for (int32_t k = from; k < from + count; k++) {
        int8_t sign = k % 10 == 0;
        assert_int_equal(vector_append_fixed(&f->columns[0], &k), 0);
        assert_int_equal(vector_append_bytes(&f->columns[1], text, bytes), 0);
        assert_int_equal(vector_append_fixed(&f->columns[2], &sign), 0);
    }
    free(text);
}

/* Opens every block listed in the metadata and returns the sum of all keys. */
static int64_t read_back(struct fixture *f)
{
    struct rowset_meta *meta = &f->writer.meta;
    struct block_decoder *decoder = block_decoder_open();
    struct tg_errmsg msg;
    struct vector keys;
    int64_t sum = 0;
    uint64_t rows = 0;

    vector_init(&keys, f->columns[0].type);
    for (uint32_t i = 0; i < meta->block_count; i++) {
        const struct rowset_block_ref *ref = &meta->blocks[i];
        struct block block;
        struct buf first = BUF_INIT;
        const struct vector *pointer = &keys;
        assert_int_equal(block_open(&block, f->content.data + ref->offset, ref->len, &msg), 0);
        assert_int_equal(block.rows, ref->rows);
        assert_int_equal(block.column_count, 3);
        assert_true(block_find(&block, COLUMN_ID_DELETE_SIGN) >= 0);
        vector_clear(&keys);
        assert_int_equal(block_decode_column(decoder, &block, 0, &keys, &msg), 0);
        for (uint32_t r = 0; r < keys.rows; r++) {
            int32_t k;
            memcpy(&k, vector_fixed(&keys, r), sizeof k);
            sum += k;
        }
        row_key_encode(&pointer, 1, 0, &first);
        assert_true(slice_equal(ref->first_key, slice_of(first.data, first.len)));
        buf_clear(&first);
        row_key_encode(&pointer, 1, keys.rows - 1, &first);
        assert_true(slice_equal(ref->last_key, slice_of(first.data, first.len)));
        buf_close(&first);
        rows += block.rows;
    }
    assert_int_equal(rows, meta->rows);
    vector_close(&keys);
    block_decoder_close(decoder);
    return sum;
}

static void test_segments_round_trip(void **state)
{
    struct fixture *f = *state;
    struct digest digest;
    struct buf encoded = BUF_INIT;
    struct rowset_meta copy;

    fill(f, 0, 20000, 5);
    assert_int_equal(rowset_writer_segment(&f->writer, f->encoder, f->pointers, 20000, &f->content),
                     0);
    fill(f, 10000, 100, 5);
    assert_int_equal(rowset_writer_segment(&f->writer, f->encoder, f->pointers, 100, &f->content),
                     0);
    rowset_writer_finish(&f->writer);
    struct rowset_meta *meta = &f->writer.meta;
    assert_int_equal(meta->block_count, 4); /* 8192 + 8192 + 3616, 100 */
    assert_int_equal(meta->blocks[2].segment, 0);
    assert_int_equal(meta->blocks[3].segment, 1);
    assert_int_equal(meta->rows, 20100);
    assert_int_equal(meta->delete_rows, 2010);
    assert_int_equal(meta->bytes, f->content.len);
    digest = digest_of(f->content.data, f->content.len);
    assert_true(digest_equal(&digest, &meta->digest));
    assert_int_equal(read_back(f), INT64_C(20000) * 19999 / 2 + 100 * 10000 + 99 * 100 / 2);

    rowset_meta_encode(meta, &encoded);
    rowset_meta_init(&copy);
    assert_int_equal(record_decode(rowset_meta_record, slice_of(encoded.data, encoded.len), &copy),
                     0);
    rowset_meta_close(&copy);
    buf_close(&encoded);
}

static void test_wide_rows_shrink_blocks(void **state)
{
    struct fixture *f = *state;

    fill(f, 0, 50, 1000000);
    assert_int_equal(rowset_writer_segment(&f->writer, f->encoder, f->pointers, 50, &f->content),
                     0);
    rowset_writer_finish(&f->writer);
    assert_true(f->writer.meta.block_count >= 6);
    assert_int_equal(read_back(f), 50 * 49 / 2);
}

/* Metadata too large for one message could not be replicated. */
static void test_metadata_fits_in_message(void **state)
{
    struct fixture *f = *state;
    struct rowset_meta *meta = &f->writer.meta;
    struct buf described = BUF_INIT;
    char key[ROWSET_REF_KEY_MAX];
    int err = 0;

    memset(key, 'k', sizeof key);
    fill(f, 0, 1, 1);
    while (err == 0) {
        buf_clear(&f->content);
        err = rowset_writer_segment(&f->writer, f->encoder, f->pointers, 1, &f->content);
        /* Fake many more blocks with long keys. */
        for (int i = 0; i < 100 && err == 0; i++) {
            assert_int_equal(rowset_meta_add_block(meta, meta->bytes, UINT16_MAX + 1, BLOCK_ROWS,
                                                   f->writer.segments,
                                                   slice_of((uint8_t *)key, sizeof key),
                                                   slice_of((uint8_t *)key, sizeof key)),
                             0);
            meta->bytes += UINT16_MAX + 1;
        }
    }
    assert_int_equal(err, TG_LIMIT);
    assert_in_range(meta->block_count, 30000, 60000);
    rowset_meta_encode(meta, &described);
    assert_in_range(described.len, 1, ROWSET_WRITER_META_BYTES_MAX + 100 * 200);
    buf_close(&described);
}

static void test_overlapping_segments_get_small_blocks(void **state)
{
    struct fixture *f = *state;
    struct rowset_meta *meta = &f->writer.meta;

    for (int i = 0; i < 11; i++) { /* the first six are in key order */
        const uint32_t first = meta->block_count;

        fill(f, i < 6 ? (i - 5) * BLOCK_ROWS : 0, BLOCK_ROWS, 200);
        assert_int_equal(
            rowset_writer_segment(&f->writer, f->encoder, f->pointers, BLOCK_ROWS, &f->content), 0);
        assert_int_equal(meta->blocks[first].rows, BLOCK_ROWS / (i < 9 ? 1 : 8));
    }
    assert_int_equal(read_back(f),
                     11 * BLOCK_ROWS * (BLOCK_ROWS - 1) / 2 - 15 * BLOCK_ROWS * BLOCK_ROWS);
}

/* Writes the blocks of a run, whose values are hashes, or five of a hundred words. Returns whether the last
 * has short frames. */
static bool ends_with_short_frames(enum compression compression, bool is_prose)
{
    enum { BLOCKS = 10, ROWS = 1024, WORDS = 5, WORD_BYTES = 8 };
    struct schema schema = {.key_model = KEY_DUPLICATE, .compression = (uint8_t)compression};
    struct block_encoder *encoder = block_encoder_open();
    struct rowset_writer writer;
    struct buf out = BUF_INIT;
    struct vector text;
    struct block block;

    vector_init(&text, (struct column_type){.kind = TYPE_STRING});
    for (uint64_t n = 0; n < (uint64_t)ROWS * WORDS;) {
        char value[WORDS * WORD_BYTES + 1];

        for (size_t i = 0; i < WORDS; i++, n++) {
            const uint64_t word = is_prose ? checksum64(&n, sizeof n) % 100 : n;

            snprintf(value + i * WORD_BYTES, WORD_BYTES + 1, "%08x",
                     (uint32_t)(checksum64(&word, sizeof word) >> 32));
        }
        assert_int_equal(vector_append_bytes(&text, value, WORDS * WORD_BYTES), 0);
    }
    assert_int_equal(rowset_writer_init(&writer, &schema), 0);
    writer.serves_gets = true;
    for (int i = 0; i < BLOCKS; i++) {
        buf_clear(&out);
        assert_int_equal(rowset_writer_block(&writer, encoder, &(const struct vector *){&text},
                                             (uint32_t[]){1}, 1, 0, ROWS, &out),
                         0);
        assert_int_equal(block_open(&block, out.data, out.len, NULL), 0);
    }
    rowset_writer_close(&writer);
    block_encoder_close(encoder);
    vector_close(&text);
    buf_close(&out);
    return block.has_short_frames;
}

static void test_short_frames_need_level_6_and_little_space(void **state)
{
    (void)state;
    assert_true(ends_with_short_frames(COMPRESSION_ZSTD_SHORT, false));
    assert_false(ends_with_short_frames(COMPRESSION_ZSTD_SHORT, true));
    assert_false(ends_with_short_frames(COMPRESSION_ZSTD, false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_short_frames_need_level_6_and_little_space),
        cmocka_unit_test_setup_teardown(test_segments_round_trip, setup, teardown),
        cmocka_unit_test_setup_teardown(test_metadata_fits_in_message, setup, teardown),
        cmocka_unit_test_setup_teardown(test_wide_rows_shrink_blocks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_overlapping_segments_get_small_blocks, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
