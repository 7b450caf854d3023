/* SPDX-License-Identifier: Apache-2.0 */
/* How a column is cut into zstd frames. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "participant/storage/block/block_frames.h"
#include "participant/storage/block/rowset_block.h"
#include "tests/lib/sample_columns.h"

enum { TEXT_BYTES = 1000000 };

/* A reader derives the size of the frames from that of the column, so it is part of the format. */
static void test_size_of_short_frames(void **state)
{
    static const size_t cases[][2] = {{1024, 4096},       {4097, 4096},    {32768, 4096},
                                      {32769, 8192},      {131072, 16384}, {131073, 32768},
                                      {TEXT_BYTES, 32768}};
    static uint8_t text[TEXT_BYTES], back[TEXT_BYTES];
    struct block_frames frames;
    struct cursor cursor;

    (void)state;
    for (size_t i = 0; i < TEXT_BYTES; i++)
        text[i] = (uint8_t)('a' + sample_mix(i) % 4);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const size_t bytes = cases[i][0], last = (bytes - 1) / cases[i][1] * cases[i][1];
        struct buf out = BUF_INIT;

        assert_int_equal(block_frames_append(slice_of(text, bytes), true, bytes, &out), 0);
        cursor_init(&cursor, out.data, out.len);
        block_frames_open(&frames, &cursor, bytes, true);
        assert_int_equal(cursor_finish(&cursor), 0);
        assert_int_equal(frames.frame_bytes, cases[i][1]);
        memset(back, 0, bytes);
        block_frames_want(&frames, bytes - 1, 1);
        assert_int_equal(block_frames_unpack(&frames, back), 0);
        assert_memory_equal(back + last, text + last, bytes - last);
        assert_true(last == 0 || back[last - 1] == 0);
        buf_close(&out);
    }
}

static void test_gives_up_if_the_first_quarter_does_not_shrink(void **state)
{
    static uint8_t text[TEXT_BYTES];
    struct buf out = BUF_INIT;

    (void)state;
    for (size_t i = 0; i < TEXT_BYTES / 8; i++)
        text[i] = (uint8_t)sample_mix(i);
    assert_int_equal(block_frames_append(slice_of(text, TEXT_BYTES), true, TEXT_BYTES, &out), 0);
    const size_t len = out.len;

    for (size_t i = 0; i < TEXT_BYTES / 3; i++)
        text[i] = (uint8_t)sample_mix(i);
    assert_int_equal(block_frames_append(slice_of(text, TEXT_BYTES), true, TEXT_BYTES, &out),
                     TG_LIMIT);
    assert_int_equal(out.len, len);
    buf_close(&out);
}

static void assert_row(const struct vector *back, uint32_t at, const struct vector *column,
                       uint32_t row)
{
    assert_int_equal(vector_is_null(back, at), vector_is_null(column, row));
    if (back->width > 0)
        assert_memory_equal(vector_fixed(back, at), vector_fixed(column, row), back->width);
    else
        assert_true(slice_equal(vector_bytes(back, at), vector_bytes(column, row)));
}

/* Decodes all rows, and single ones as a get does. Returns whether the column has frames. */
static bool round_trip(const struct vector *column, enum compression compression,
                       struct block_decoder *decoder)
{
    struct block_encoder *encoder = block_encoder_open();
    struct buf out = BUF_INIT;
    struct block block;
    struct block_column stored;
    struct vector back;

    assert_int_equal(
        block_encode(encoder, compression, &column, (uint32_t[]){1}, 1, 0, column->rows, &out), 0);
    assert_int_equal(block_open(&block, out.data, out.len, NULL), 0);
    block_column_at(&block, 0, &stored);
    const bool has_frames = (stored.flags & BLOCK_ZSTD) != 0;
    assert_true(!has_frames || block.has_short_frames == (compression == COMPRESSION_ZSTD_SHORT));
    vector_init(&back, column->type);
    assert_int_equal(block_decode_column(decoder, &block, 0, &back, NULL), 0);
    for (uint32_t row = 0; row < column->rows; row++)
        assert_row(&back, row, column, row);
    for (uint32_t row = 0; row < column->rows; row += 397) {
        vector_clear(&back);
        assert_int_equal(block_decode_selected(decoder, &block, 0, &row, 1, &back, NULL), 0);
        assert_row(&back, 0, column, row);
    }
    vector_close(&back);
    buf_close(&out);
    block_encoder_close(encoder);
    return has_frames;
}

/* One decoder alternates between both kinds of block, as in a merge of old and new rowsets. */
static void test_round_trip_of_both_sizes(void **state)
{
    struct block_decoder *decoder = block_decoder_open();
    unsigned with_frames = 0;

    (void)state;
    for (int t = 0; t < SAMPLE_TYPES; t++) {
        for (int shape = 0; shape < SAMPLE_SHAPES; shape++) {
            const uint64_t seed = (uint64_t)t * SAMPLE_SHAPES + (uint64_t)shape;
            struct vector column;

            vector_init(&column, sample_types[t]);
            sample_column(&column, shape, seed % SAMPLE_NULLS,
                          2048 + (uint32_t)(sample_mix(seed) % 6000), seed);
            with_frames += round_trip(&column, COMPRESSION_ZSTD_SHORT, decoder);
            (void)round_trip(&column, COMPRESSION_ZSTD, decoder);
            vector_close(&column);
        }
    }
    assert_true(with_frames > 0);
    block_decoder_close(decoder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_size_of_short_frames),
        cmocka_unit_test(test_gives_up_if_the_first_quarter_does_not_shrink),
        cmocka_unit_test(test_round_trip_of_both_sizes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
