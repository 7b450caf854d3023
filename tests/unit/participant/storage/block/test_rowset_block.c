/* SPDX-License-Identifier: Apache-2.0 */
/* Block round trips and the choice of encodings. */
#include "participant/storage/block/rowset_block.h"

#include <fenv.h>
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/memory_account.h"
#include "participant/storage/block/block_format.h"
#include "tests/lib/sample_columns.h"

struct fixture {
    struct block_encoder *encoder;
    struct block_decoder *decoder;
    struct buf out;
    enum compression compression;
};

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    f->encoder = block_encoder_open();
    f->decoder = block_decoder_open();
    *state = f;
    return f->encoder == NULL || f->decoder == NULL;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    block_encoder_close(f->encoder);
    block_decoder_close(f->decoder);
    buf_close(&f->out);
    free(f);
    return 0;
}

/* Equal bit for bit (so NaN equals itself), nulls included. */
static void assert_rows_equal(const struct vector *a, uint32_t a_row, const struct vector *b,
                              uint32_t b_row, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(vector_is_null(a, a_row + i), vector_is_null(b, b_row + i));
        if (a->width > 0) {
            assert_memory_equal(vector_fixed(a, a_row + i), vector_fixed(b, b_row + i), a->width);
        } else {
            struct slice left = vector_bytes(a, a_row + i);
            struct slice right = vector_bytes(b, b_row + i);
            assert_true(slice_equal(left, right));
        }
    }
}

/* Encodes rows of one column and opens the block from memory of exactly its size. */
static uint8_t *encode_one(struct fixture *f, const struct vector *vector, uint32_t begin,
                           uint32_t count, struct block *block)
{
    const struct vector *columns[] = {vector};
    const uint32_t ids[] = {77};
    buf_clear(&f->out);
    assert_int_equal(
        block_encode(f->encoder, f->compression, columns, ids, 1, begin, count, &f->out), 0);
    uint8_t *exact = malloc(f->out.len);
    memcpy(exact, f->out.data, f->out.len);
    struct tg_errmsg msg = {0};
    assert_int_equal(block_open(block, exact, f->out.len, &msg), 0);
    return exact;
}

/* The first, last and some middle windows match the full decode. */
static void windows_come_back(struct fixture *f, const struct block *block,
                              const struct vector *vector, uint32_t begin)
{
    const uint32_t groups = (block->rows + BLOCK_WINDOW_ROWS - 1) / BLOCK_WINDOW_ROWS;
    const uint32_t pairs[][2] = {
        {0, 1}, {groups - 1, groups}, {groups / 2, groups}, {groups / 3, groups / 3 + 1}};
    struct vector back;
    vector_init(&back, vector->type);
    uint32_t before = 0;
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        uint32_t from = pairs[i][0] * BLOCK_WINDOW_ROWS;
        uint32_t to = pairs[i][1] * BLOCK_WINDOW_ROWS;
        to = to < block->rows ? to : block->rows;
        assert_int_equal(block_decode_rows(f->decoder, block, 0, from, to, &back, NULL), 0);
        assert_int_equal(back.rows, before + to - from);
        assert_rows_equal(vector, begin + from, &back, before, to - from);
        before = back.rows;
    }
    vector_close(&back);
}

/* So do selections: nearly all rows, sparse ones, and only the last. */
static void selections_come_back(struct fixture *f, const struct block *block,
                                 const struct vector *vector, uint32_t begin)
{
    const uint32_t gaps[] = {2, 37, 1};
    uint32_t *rows = malloc(block->rows * sizeof *rows);
    struct vector back;
    vector_init(&back, vector->type);
    for (uint32_t g = 0; g < 3; g++) {
        uint32_t count = 0, before = back.rows;
        for (uint32_t row = g == 2 ? block->rows - 1 : 0; row < block->rows;
             row += 1 + count % gaps[g])
            rows[count++] = row;
        assert_int_equal(block_decode_selected(f->decoder, block, 0, rows, count, &back, NULL), 0);
        assert_int_equal(back.rows, before + count);
        for (uint32_t i = 0; i < count; i++)
            assert_rows_equal(vector, begin + rows[i], &back, before + i, 1);
    }
    vector_close(&back);
    free(rows);
}

static struct block_column round_trip(struct fixture *f, const struct vector *vector,
                                      uint32_t begin, uint32_t count)
{
    struct block block;
    struct block_column column;
    uint8_t *bytes = encode_one(f, vector, begin, count, &block);
    block_column_at(&block, 0, &column);
    if (f->compression == COMPRESSION_UNSET)
        assert_int_equal(column.flags & (BLOCK_ZSTD | BLOCK_SPARSE | BLOCK_SCALED), 0);
    if (f->compression == COMPRESSION_LZ4)
        assert_int_equal(column.flags & BLOCK_ZSTD, 0);
    struct vector back;
    vector_init(&back, vector->type);
    struct tg_errmsg msg = {0};
    assert_int_equal(block_decode_column(f->decoder, &block, 0, &back, &msg), 0);
    assert_int_equal(back.rows, count);
    assert_rows_equal(vector, begin, &back, 0, count);
    vector_close(&back);
    windows_come_back(f, &block, vector, begin);
    selections_come_back(f, &block, vector, begin);
    free(bytes);
    return column;
}

static void test_round_trip(void **state)
{
    static const uint32_t row_counts[] = {1, 2, 100, 255, 256, 257, 1000, 8192};
    for (int t = 0; t < SAMPLE_TYPES; t++) {
        for (int shape = 0; shape < SAMPLE_SHAPES; shape++) {
            for (int nulls = 0; nulls < SAMPLE_NULLS; nulls++) {
                struct vector vector;
                vector_init(&vector, sample_types[t]);
                sample_column(&vector, shape, nulls, 8192 + 3, (uint64_t)(t * 100 + shape));
                for (size_t r = 0; r < sizeof row_counts / sizeof row_counts[0]; r++)
                    round_trip(*state, &vector, r % 2 == 0 ? 3 : 0, row_counts[r]);
                vector_close(&vector);
            }
        }
    }
}

static void test_largest_blocks(void **state)
{
    for (int t = 0; t < SAMPLE_TYPES; t++) {
        for (int shape = 0; shape < SAMPLE_SHAPES; shape++) {
            struct vector vector;
            vector_init(&vector, sample_types[t]);
            uint32_t rows = vector.width == 0 && shape == SAMPLE_WIDE ? 20000 : BLOCK_ROWS_MAX;
            sample_column(&vector, shape, shape % 2 == 0 ? SAMPLE_SOME_NULLS : SAMPLE_NO_NULLS,
                          rows, 9);
            round_trip(*state, &vector, 0, rows);
            vector_close(&vector);
        }
    }
}

static struct vector column_of(struct column_type type, const __int128 *values, uint32_t count)
{
    struct vector vector;
    vector_init(&vector, type);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(vector_append_fixed(&vector, &values[i]), 0);
    return vector;
}

/* Extremes side by side: ranges and differences that only fit modulo 2^64. */
static void test_extreme_numbers(void **state)
{
    const __int128 huge = (__int128)1 << 126;
    const __int128 values[] = {INT64_MIN, INT64_MAX, 0, -1, INT64_MIN, INT64_MAX, 1, huge, -huge};
    const struct column_type bigint = {.kind = TYPE_BIGINT};
    const struct column_type largeint = {.kind = TYPE_LARGEINT};
    for (uint32_t count = 1; count <= 9; count++) {
        struct vector vector = column_of(largeint, values, count);
        round_trip(*state, &vector, 0, count);
        vector_close(&vector);
        vector = column_of(bigint, values, count);
        round_trip(*state, &vector, 0, count);
        vector_close(&vector);
    }
    /* Offsets of about 31, 32 and 33 bits on both sides of the first value. */
    static const int64_t steps[] = {INT32_MAX,  (int64_t)INT32_MAX + 1,
                                    INT32_MIN,  (int64_t)INT32_MIN - 1,
                                    UINT32_MAX, (int64_t)UINT32_MAX + 1};
    static const int64_t firsts[] = {0, -1, INT64_MAX / 2, INT64_MIN + UINT32_MAX + 2};
    for (int s = 0; s < 6; s++) {
        for (int i = 0; i < 4; i++) {
            __int128 pair[600];
            for (int row = 0; row < 600; row++)
                pair[row] = firsts[i] + (sample_mix((uint64_t)row) % 2 == 0 ? 0 : steps[s]);
            struct vector vector = column_of(bigint, pair, 600);
            round_trip(*state, &vector, 0, 600);
            vector_close(&vector);
        }
    }
}

static void test_string_lengths(void **state)
{
    static char text[100000];
    for (size_t i = 0; i < sizeof text; i++)
        text[i] = (char)('a' + sample_mix(i) % 26);
    struct vector vector;
    vector_init(&vector, (struct column_type){.kind = TYPE_STRING});
    for (uint32_t len = 0; len < 70; len++) { /* repeat it to get a dictionary */
        assert_int_equal(vector_append_bytes(&vector, text + len, len), 0);
        assert_int_equal(vector_append_bytes(&vector, text + len, len), 0);
    }
    round_trip(*state, &vector, 0, vector.rows);
    round_trip(*state, &vector, 138, 2);
    assert_int_equal(vector_append_bytes(&vector, text, sizeof text), 0);
    round_trip(*state, &vector, 0, vector.rows);
    round_trip(*state, &vector, 140, 1);
    vector_close(&vector);

    /* Values that differ only after the first 16 bytes, or only in length. */
    vector_init(&vector, (struct column_type){.kind = TYPE_STRING});
    for (uint32_t i = 0; i < 2000; i++) {
        char value[64] = "the same sixteen bytes, then ";
        value[40 + i % 5] = (char)('0' + i % 7);
        assert_int_equal(vector_append_bytes(&vector, value, 45 + i % 3), 0);
    }
    struct block_column column = round_trip(*state, &vector, 0, 2000);
    assert_int_equal(column.encoding, BLOCK_DICTIONARY);
    vector_close(&vector);

    vector_init(&vector, (struct column_type){.kind = TYPE_STRING});
    for (int i = 0; i < 300; i++) /* only empty strings, so `bytes` is never allocated */
        assert_int_equal(vector_append_bytes(&vector, "", 0), 0);
    round_trip(*state, &vector, 0, 300);
    assert_int_equal(vector_append_null(&vector), 0);
    round_trip(*state, &vector, 0, 301);
    vector_close(&vector);
}

/* The encoding chosen for 8192 generated numbers. */
static int encoding_of(struct fixture *f, struct column_type type, int64_t (*value)(uint32_t row))
{
    struct vector vector;
    vector_init(&vector, type);
    for (uint32_t row = 0; row < BLOCK_ROWS; row++) {
        __int128 number = value(row);
        assert_int_equal(vector_append_fixed(&vector, &number), 0);
    }
    struct block_column column = round_trip(f, &vector, 0, BLOCK_ROWS);
    vector_close(&vector);
    return column.encoding;
}

static int64_t seven(uint32_t row)
{
    (void)row;
    return 7;
}
static int64_t small_random(uint32_t row)
{
    return 1000000000000 + (int64_t)(sample_mix(row) % 1000);
}
static int64_t any_random(uint32_t row)
{
    return (int64_t)sample_mix(row);
}
static int64_t forty_bits(uint32_t row)
{
    return (int64_t)(sample_mix(row) >> 24);
}
static int64_t long_runs(uint32_t row)
{
    return (int64_t)(sample_mix(row / 100) % 1000000);
}
static int64_t wide_runs(uint32_t row)
{
    return (int64_t)sample_mix(row / 100);
}
static int64_t counter(uint32_t row)
{
    return 5000000000 + row;
}
static int64_t wide_steps(uint32_t row)
{
    return (int64_t)row * 1000000007 + (int64_t)(sample_mix(row) % 50);
}
static int64_t falling(uint32_t row)
{
    return -(int64_t)row * 1000 - (int64_t)(sample_mix(row) % 100);
}

static void test_integer_encoding_choice(void **state)
{
    const struct column_type bigint = {.kind = TYPE_BIGINT};
    const struct column_type largeint = {.kind = TYPE_LARGEINT};
    const struct column_type integer = {.kind = TYPE_INT};
    const struct column_type tinyint = {.kind = TYPE_TINYINT};
    assert_int_equal(encoding_of(*state, bigint, seven), BLOCK_CONSTANT);
    assert_int_equal(encoding_of(*state, largeint, seven), BLOCK_CONSTANT);
    assert_int_equal(encoding_of(*state, bigint, small_random), BLOCK_FOR);
    assert_int_equal(encoding_of(*state, largeint, small_random), BLOCK_FOR);
    assert_int_equal(encoding_of(*state, largeint, any_random), BLOCK_FOR);
    assert_int_equal(encoding_of(*state, bigint, forty_bits), BLOCK_FOR);
    assert_int_equal(encoding_of(*state, bigint, any_random), BLOCK_PLAIN);
    assert_int_equal(encoding_of(*state, integer, any_random), BLOCK_PLAIN);
    assert_int_equal(encoding_of(*state, tinyint, any_random), BLOCK_PLAIN);
    assert_int_equal(encoding_of(*state, integer, long_runs), BLOCK_RLE);
    assert_int_equal(encoding_of(*state, bigint, wide_runs), BLOCK_RLE);
    assert_int_equal(encoding_of(*state, bigint, counter), BLOCK_DELTA);
    assert_int_equal(encoding_of(*state, largeint, counter), BLOCK_DELTA);
    assert_int_equal(encoding_of(*state, bigint, wide_steps), BLOCK_DELTA);
    assert_int_equal(encoding_of(*state, integer, falling), BLOCK_DELTA);
}

enum text_shape { FEW_WORDS, WORDS_IN_RUNS, ONE_WORD, COUNTED, NOISE, MANY_WORDS };

static struct block_column text_column(struct fixture *f, enum text_shape shape)
{
    struct vector vector;
    vector_init(&vector, (struct column_type){.kind = TYPE_VARCHAR, .length = 100});
    for (uint32_t row = 0; row < BLOCK_ROWS; row++) {
        char text[64];
        uint64_t mixed = sample_mix(row);
        if (shape == FEW_WORDS)
            snprintf(text, sizeof text, "word %u", (unsigned)(mixed % 50));
        else if (shape == WORDS_IN_RUNS)
            snprintf(text, sizeof text, "word %u", (unsigned)(sample_mix(row / 64) % 50));
        else if (shape == ONE_WORD)
            snprintf(text, sizeof text, "the only word");
        else if (shape == COUNTED)
            snprintf(text, sizeof text, "customer number %09u", row);
        else if (shape == NOISE)
            for (size_t i = 0; i < sizeof text; i++)
                text[i] = (char)(sample_mix(row * 64 + i) % 255 + 1);
        else
            snprintf(text, sizeof text, "a word of some length %u", (unsigned)(mixed % 2000));
        assert_int_equal(vector_append_bytes(&vector, text, strnlen(text, sizeof text)), 0);
    }
    struct block_column column = round_trip(f, &vector, 0, BLOCK_ROWS);
    vector_close(&vector);
    return column;
}

static void test_string_encoding_choice(void **state)
{
    assert_int_equal(text_column(*state, FEW_WORDS).encoding, BLOCK_DICTIONARY);
    assert_int_equal(text_column(*state, ONE_WORD).encoding, BLOCK_CONSTANT);
    assert_int_equal(text_column(*state, ONE_WORD).len, strlen("the only word"));
    /* Runs of codes: 128 of them, far less than a code of 6 bits for each row. */
    struct block_column runs = text_column(*state, WORDS_IN_RUNS);
    assert_int_equal(runs.encoding, BLOCK_DICTIONARY);
    assert_true(runs.len < 1000);

    struct block_column counted = text_column(*state, COUNTED);
    assert_int_equal(counted.encoding, BLOCK_PLAIN);
    assert_int_equal(counted.flags, BLOCK_LZ4);
    struct block_column noise = text_column(*state, NOISE);
    assert_int_equal(noise.encoding, BLOCK_PLAIN);
    assert_int_equal(noise.flags, 0);
    /* More than half of the first 512 values are distinct, so no dictionary is used. */
    assert_int_equal(text_column(*state, MANY_WORDS).encoding, BLOCK_PLAIN);
}

static void test_null_overhead(void **state)
{
    struct vector vector;
    vector_init(&vector, (struct column_type){.kind = TYPE_BIGINT});
    sample_column(&vector, SAMPLE_WIDE, SAMPLE_ALL_NULL, 5000, 1);
    struct block_column column = round_trip(*state, &vector, 0, 5000);
    assert_int_equal(column.len, 0);
    assert_int_equal(column.flags, BLOCK_ALL_NULL);
    vector_close(&vector);

    /* Nulls between equal values: still one value, and the bitmap. */
    vector_init(&vector, (struct column_type){.kind = TYPE_BIGINT});
    sample_column(&vector, SAMPLE_CONSTANT, SAMPLE_SOME_NULLS, 800, 1);
    column = round_trip(*state, &vector, 0, 800);
    assert_int_equal(column.encoding, BLOCK_CONSTANT);
    assert_int_equal(column.flags, BLOCK_HAS_NULLS);
    assert_int_equal(column.len, 2 * 8 + 100);

    /* Rows without a null in a column that has some elsewhere: no bitmap. */
    uint32_t begin = 0;
    uint32_t count = 0;
    for (uint32_t row = 0; row < 800 && count < 3; row++) {
        count = vector_is_null(&vector, row) ? 0 : count + 1;
        begin = row + 1 - count;
    }
    column = round_trip(*state, &vector, begin, count);
    assert_int_equal(column.flags, 0);
    vector_close(&vector);
}

static void test_range_ignores_nulls(void **state)
{
    struct fixture *f = *state;
    struct vector vector;
    struct block block;
    union type_value min;
    union type_value max;
    vector_init(&vector, (struct column_type){.kind = TYPE_INT});
    const int32_t values[] = {40, -3, 17};
    assert_int_equal(vector_append_null(&vector), 0);
    for (int i = 0; i < 3; i++)
        assert_int_equal(vector_append_fixed(&vector, &values[i]), 0);
    assert_int_equal(vector_append_null(&vector), 0);
    uint8_t *bytes = encode_one(f, &vector, 0, 5, &block);
    assert_true(block_column_range(&block, 0, &min, &max));
    assert_int_equal(min.i32, -3);
    assert_int_equal(max.i32, 40);
    free(bytes);
    bytes = encode_one(f, &vector, 4, 1, &block);
    assert_false(block_column_range(&block, 0, &min, &max));
    free(bytes);
    vector_close(&vector);

    vector_init(&vector, (struct column_type){.kind = TYPE_DOUBLE});
    const double doubles[] = {2.5, 0.25, 1e300, -1.0};
    for (int i = 0; i < 4; i++)
        assert_int_equal(vector_append_fixed(&vector, &doubles[i]), 0);
    bytes = encode_one(f, &vector, 0, 3, &block);
    assert_true(block_column_range(&block, 0, &min, &max));
    assert_true(min.f64 == 0.25 && max.f64 == 1e300);
    free(bytes);
    bytes = encode_one(f, &vector, 0, 4, &block); /* negative floats sort in reverse bit order */
    assert_false(block_column_range(&block, 0, &min, &max));
    free(bytes);
    vector_close(&vector);
}

static void test_append_and_find(void **state)
{
    struct fixture *f = *state;
    struct vector numbers;
    struct vector texts;
    vector_init(&numbers, (struct column_type){.kind = TYPE_INT});
    vector_init(&texts, (struct column_type){.kind = TYPE_STRING});
    sample_column(&numbers, SAMPLE_SMALL, SAMPLE_NO_NULLS, 1000, 1);
    sample_column(&numbers, SAMPLE_SMALL, SAMPLE_SOME_NULLS, 1000, 1);
    sample_column(&texts, SAMPLE_WIDE, SAMPLE_SOME_NULLS, 1000, 2);
    sample_column(&texts, SAMPLE_SMALL, SAMPLE_NO_NULLS, 1000, 2);
    const struct vector *columns[] = {&numbers, &texts};
    const uint32_t ids[] = {3, 0xFFFFFF01u};

    buf_clear(&f->out);
    buf_append_str(&f->out, "what was there before");
    size_t starts[5];
    for (uint32_t i = 0; i < 4; i++) {
        starts[i] = f->out.len;
        assert_int_equal(
            block_encode(f->encoder, f->compression, columns, ids, 2, i * 500, 500, &f->out), 0);
    }
    starts[4] = f->out.len;

    struct vector back[2];
    vector_init(&back[0], numbers.type);
    vector_init(&back[1], texts.type);
    for (int i = 0; i < 4; i++) {
        struct block block;
        assert_int_equal(
            block_open(&block, f->out.data + starts[i], starts[i + 1] - starts[i], NULL), 0);
        assert_int_equal(block.rows, 500);
        assert_int_equal(block.column_count, 2);
        assert_int_equal(block_find(&block, 3), 0);
        assert_int_equal(block_find(&block, 0xFFFFFF01u), 1);
        assert_int_equal(block_find(&block, 4), -1);
        for (uint32_t c = 0; c < 2; c++)
            assert_int_equal(block_decode_column(f->decoder, &block, c, &back[c], NULL), 0);
        /* Another type is refused, and the vector keeps its rows. */
        assert_int_equal(block_decode_column(f->decoder, &block, 0, &back[1], NULL), TG_INVALID);
        assert_int_equal(back[1].rows, back[0].rows);
    }
    assert_rows_equal(&numbers, 0, &back[0], 0, 2000);
    assert_rows_equal(&texts, 0, &back[1], 0, 2000);
    vector_close(&back[0]);
    vector_close(&back[1]);
    vector_close(&numbers);
    vector_close(&texts);
}

static void test_deterministic_encoding(void **state)
{
    struct fixture *f = *state;
    struct block_encoder *fresh = block_encoder_open();
    struct buf again = BUF_INIT;
    for (int t = 0; t < SAMPLE_TYPES; t++) {
        struct vector vector;
        vector_init(&vector, sample_types[t]);
        sample_column(&vector, t % SAMPLE_SHAPES, SAMPLE_SOME_NULLS, 3000, 5);
        const struct vector *columns[] = {&vector};
        const uint32_t ids[] = {1};
        buf_clear(&f->out);
        buf_clear(&again);
        assert_int_equal(
            block_encode(f->encoder, f->compression, columns, ids, 1, 0, 3000, &f->out), 0);
        assert_int_equal(block_encode(fresh, f->compression, columns, ids, 1, 0, 3000, &again), 0);
        assert_int_equal(f->out.len, again.len);
        assert_memory_equal(f->out.data, again.data, again.len);
        vector_close(&vector);
    }
    buf_close(&again);
    block_encoder_close(fresh);
}

static void test_limits(void **state)
{
    struct fixture *f = *state;
    struct vector vector;
    vector_init(&vector, (struct column_type){.kind = TYPE_TINYINT});
    sample_column(&vector, SAMPLE_SMALL, SAMPLE_NO_NULLS, BLOCK_ROWS_MAX + 1, 5);
    const struct vector *columns[] = {&vector};
    const uint32_t ids[] = {1};
    buf_clear(&f->out);
    buf_append_str(&f->out, "before");
    assert_int_equal(block_encode(f->encoder, f->compression, columns, ids, 1, 0, 0, &f->out),
                     TG_LIMIT);
    assert_int_equal(block_encode(f->encoder, f->compression, columns, ids, 0, 0, 1, &f->out),
                     TG_LIMIT);
    assert_int_equal(
        block_encode(f->encoder, f->compression, columns, ids, 1, 0, BLOCK_ROWS_MAX + 1, &f->out),
        TG_LIMIT);
    assert_int_equal(f->out.len, 6);
    vector_close(&vector);
}

/* Values that drift from group to group, with runs of nulls. A DATETIME counts in `unit_us`. */
static void make_drifting(struct vector *vector, uint32_t rows, uint64_t unit_us)
{
    for (uint32_t row = 0; row < rows; row++) {
        uint64_t noise = row / 256 % 3 == 2 ? 0 : sample_mix(row) % 8;
        union type_value value = {.i128 = (int)(row / 256 % 8 * 16 + noise) - 60};
        if (vector->type.kind == TYPE_DATETIME)
            value.i64 =
                type_pack_datetime(1030689 + row / 256 % 8, 86400000000 - (noise + 1) * unit_us);
        if (row % 1000 < 20 || row == rows - 1)
            assert_int_equal(vector_append_null(vector), 0);
        else
            assert_int_equal(vector_append_fixed(vector, &value), 0);
    }
}

static __int128 integer_at(const void *bytes, unsigned width)
{
    __int128 value = ((const int8_t *)bytes)[width - 1] < 0 ? -1 : 0;

    memcpy(&value, bytes, width);
    return value;
}

static void assert_range(struct fixture *f, const struct vector *vector)
{
    union type_value min, max;
    struct block block;
    uint8_t *bytes = encode_one(f, vector, 0, vector->rows, &block);
    bool has_min = false, has_max = false;

    assert_true(block_column_range(&block, 0, &min, &max));
    const __int128 low = integer_at(&min, vector->width), high = integer_at(&max, vector->width);
    for (uint32_t row = 0; row < vector->rows; row++) {
        if (vector_is_null(vector, row))
            continue;
        const __int128 value = integer_at(vector_fixed(vector, row), vector->width);
        assert_true(low <= value && value <= high);
        has_min |= value == low;
        has_max |= value == high;
    }
    assert_true(has_min && has_max);
    free(bytes);
}

static void test_groups_null_runs_and_time_units(void **state)
{
    static const struct {
        uint8_t kind;
        uint32_t rows;
        uint64_t unit_us;
    } cases[] = {{TYPE_TINYINT, 1000, 0},         {TYPE_SMALLINT, 769, 0},
                 {TYPE_INT, BLOCK_ROWS_MAX, 0},   {TYPE_BIGINT, 2048, 0},
                 {TYPE_LARGEINT, 1000, 0},        {TYPE_DATETIME, 1100, 3600000000},
                 {TYPE_DATETIME, 1100, 60000000}, {TYPE_DATETIME, 1100, 1000000},
                 {TYPE_DATETIME, 1100, 1000}};
    struct fixture *f = *state;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct vector vector;
        vector_init(&vector, (struct column_type){.kind = cases[i].kind});
        make_drifting(&vector, cases[i].rows, cases[i].unit_us);
        const struct block_column column = round_trip(f, &vector, 0, vector.rows);
        assert_int_equal(column.encoding, BLOCK_GROUPS);
        assert_int_equal(column.flags, BLOCK_HAS_NULLS | BLOCK_NULL_RUNS |
                                           (cases[i].unit_us != 0 ? BLOCK_TIME_UNIT : 0));
        assert_true(column.len < vector.rows * vector.width * 2 / 3);
        assert_range(f, &vector);
        vector_close(&vector);
    }
}

/* The last row alone needs a finer unit. */
static void test_time_unit_loses_nothing(void **state)
{
    static const uint64_t last_us[] = {1, 512, 999, 1000, 1001, 1000000, 86399999999};

    for (size_t i = 0; i < sizeof last_us / sizeof last_us[0]; i++) {
        int64_t last = type_pack_datetime(9999 << 9 | 12 << 5 | 31, last_us[i]);
        struct vector vector;
        vector_init(&vector, (struct column_type){.kind = TYPE_DATETIME, .scale = 6});
        make_drifting(&vector, 300, 3600000000);
        assert_int_equal(vector_append_fixed(&vector, &last), 0);
        assert_int_equal((round_trip(*state, &vector, 0, vector.rows).flags & BLOCK_TIME_UNIT) != 0,
                         last_us[i] % 1000 == 0);
        vector_close(&vector);
    }
}

static void test_many_short_strings_get_a_dictionary(void **state)
{
    for (uint64_t distinct = 2000; distinct <= 200000; distinct *= 100) {
        struct vector vector;
        vector_init(&vector, (struct column_type){.kind = TYPE_STRING});
        for (uint32_t row = 0; row < BLOCK_ROWS; row++) {
            uint64_t bytes = sample_mix(sample_mix(row) % distinct);
            assert_int_equal(vector_append_bytes(&vector, &bytes, 6), 0);
        }
        assert_int_equal(round_trip(*state, &vector, 0, BLOCK_ROWS).encoding,
                         distinct == 2000 ? BLOCK_DICTIONARY : BLOCK_PLAIN);
        vector_close(&vector);
    }
}

/* ---- Feature level 5 ---- */

static int use_zstd(void **state)
{
    ((struct fixture *)*state)->compression = COMPRESSION_ZSTD;
    return 0;
}

static int use_lz4(void **state)
{
    ((struct fixture *)*state)->compression = COMPRESSION_LZ4;
    return 0;
}

static int use_level4(void **state)
{
    ((struct fixture *)*state)->compression = COMPRESSION_UNSET;
    return 0;
}

/* Copies `from`, with NULL in about `percent` of the stretches of `stretch` rows. */
static struct vector with_nulls(const struct vector *from, uint32_t percent, uint32_t stretch)
{
    struct vector vector;
    vector_init(&vector, from->type);
    for (uint32_t row = 0; row < from->rows; row++)
        assert_int_equal(sample_mix(row / stretch + percent) % 100 < percent
                             ? vector_append_null(&vector)
                             : vector_append_row(&vector, from, row),
                         0);
    return vector;
}

static void test_sparse_columns(void **state)
{
    static const uint32_t patterns[][2] = {{20, 1}, {80, 1}, {99, 1}, {60, 300}};
    for (int t = 0; t < SAMPLE_TYPES; t++) {
        for (int shape = 0; shape < SAMPLE_SHAPES; shape++) {
            struct vector full;
            vector_init(&full, sample_types[t]);
            sample_column(&full, shape, SAMPLE_NO_NULLS, 3003, (uint64_t)t);
            for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
                struct vector vector = with_nulls(&full, patterns[i][0], patterns[i][1]);
                struct block_column column = round_trip(*state, &vector, 3, 3000);
                assert_true((column.flags & BLOCK_SPARSE) != 0 ||
                            column.encoding == BLOCK_CONSTANT);
                if (patterns[i][0] == 80 && vector.width > 0)
                    assert_in_range(column.len, 1, 3000 / 8 + 3000 / 4 * vector.width);
                vector_close(&vector);
            }
            vector_close(&full);
        }
    }
}

/* Decimals with `digits` fractional digits. One row in `rare`, unless that is 0, is a special value. */
static struct vector decimals(uint8_t kind, int digits, uint32_t rare, uint32_t rows, uint64_t seed)
{
    static const uint64_t doubles[] = {0x8000000000000000, 0x7FF0000000000000, 0xFFF0000000000000,
                                       0x7FF8000000000123, 0xFFF0000000000001, 1,
                                       0x7FEFFFFFFFFFFFFF, 0x43E0000000000000, 0x400921FB54442D18};
    static const uint32_t floats[] = {0x80000000, 0x7F800000, 0xFF800000, 0x7FC00123, 0xFF800001,
                                      1,          0x7F7FFFFF, 0x4F000000, 0x40490FDB};
    struct vector vector;
    vector_init(&vector, (struct column_type){.kind = kind});
    for (uint32_t row = 0; row < rows; row++) {
        const uint64_t random = sample_mix(seed << 32 | row);
        union type_value value;
        char text[32];
        snprintf(text, sizeof text, "%de-%d", (int)(random % 8000) - 2000, digits);
        if (kind == TYPE_FLOAT)
            value.f32 = strtof(text, NULL);
        else
            value.f64 = strtod(text, NULL);
        if (rare > 0 && row % rare == 0)
            memcpy(&value,
                   kind == TYPE_FLOAT ? (const void *)&floats[row / rare % 9]
                                      : &doubles[row / rare % 9],
                   vector.width);
        assert_int_equal(vector_append_fixed(&vector, &value), 0);
    }
    return vector;
}

static void test_scaled_floats(void **state)
{
    for (int digits = 0; digits <= BLOCK_EXPONENT_MAX + 2; digits++) {
        for (uint32_t rare = 0; rare <= 50; rare += rare < 2 ? 1 : 48) {
            for (int i = 0; i < 2; i++) {
                struct vector vector =
                    decimals(i ? TYPE_FLOAT : TYPE_DOUBLE, digits, rare, 1203, (uint64_t)digits);
                struct vector sparse = with_nulls(&vector, 50, 1);
                const struct block_column column = round_trip(*state, &vector, 3, 1200);
                if (digits <= BLOCK_EXPONENT_MAX && rare == 0) {
                    assert_int_equal(column.flags, BLOCK_SCALED);
                    assert_in_range(column.len, 1, 1200 * 13 / 8 + 40);
                }
                if (digits == 2 && rare == 50)
                    assert_int_equal(column.flags, BLOCK_SCALED);
                round_trip(*state, &sparse, 0, 1203);
                vector_close(&sparse);
                vector_close(&vector);
            }
        }
    }
}

static void test_scaled_floats_ignore_rounding_mode(void **state)
{
    struct fixture *f = *state;
    static const int modes[] = {FE_TONEAREST, FE_UPWARD, FE_DOWNWARD, FE_TOWARDZERO};
    for (int i = 0; i < 2 * 4 * 4; i++) {
        struct vector vector = decimals(i / 16 ? TYPE_FLOAT : TYPE_DOUBLE, 2, 50, 600, 1), back;
        struct block block;
        vector_init(&back, vector.type);
        fesetround(modes[i % 4]);
        uint8_t *bytes = encode_one(f, &vector, 0, 600, &block);
        fesetround(modes[i / 4 % 4]);
        assert_int_equal(block_decode_column(f->decoder, &block, 0, &back, NULL), 0);
        assert_int_equal(fegetround(), modes[i / 4 % 4]);
        fesetround(FE_TONEAREST);
        assert_in_range(block.len, 1, 600 * 2 + 200);
        assert_rows_equal(&vector, 0, &back, 0, 600);
        free(bytes);
        vector_close(&back);
        vector_close(&vector);
    }
}

static void test_range_of_scaled_floats_includes_exceptions(void **state)
{
    struct vector vector;
    struct block block;
    struct block_column column;
    union type_value min, max;
    vector_init(&vector, (struct column_type){.kind = TYPE_DOUBLE});
    for (int row = 0; row < 500; row++)
        assert_int_equal(vector_append_fixed(
                             &vector, &(double){row == 7 ? (double)INFINITY : (row + 1) / 100.0}),
                         0);
    uint8_t *bytes = encode_one(*state, &vector, 0, 500, &block);
    block_column_at(&block, 0, &column);
    assert_int_equal(column.flags, BLOCK_SCALED);
    assert_true(block_column_range(&block, 0, &min, &max));
    assert_true(min.f64 == 0.01 && isinf(max.f64));
    free(bytes);
    vector_close(&vector);
}

/* Hexadecimal values of up to `len_max` bytes, of which `distinct` differ. */
static struct vector hex_text(uint32_t rows, uint32_t distinct, uint32_t len_max)
{
    struct vector vector;
    char *text = malloc(len_max);
    vector_init(&vector, (struct column_type){.kind = TYPE_STRING});
    for (uint32_t row = 0; row < rows; row++) {
        const uint64_t random = sample_mix(row % distinct);
        for (uint32_t i = 0; i < random % len_max; i++)
            text[i] = "0123456789abcdef"[sample_mix(random + i) % 16];
        assert_int_equal(vector_append_bytes(&vector, text, random % len_max), 0);
    }
    free(text);
    return vector;
}

static void test_zstd_frames(void **state)
{
    /* Values that are shorter and longer than a frame. */
    static const uint32_t cases[][4] = {{3000, 3000, 100, BLOCK_PLAIN},
                                        {9, 9, 3 * BLOCK_FRAME_BYTES, BLOCK_PLAIN},
                                        {1000, 200, 1000, BLOCK_DICTIONARY},
                                        {20, 5, 3 * BLOCK_FRAME_BYTES, BLOCK_DICTIONARY}};
    struct vector vector;
    struct block_column column;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        vector = hex_text(cases[i][0], cases[i][1], cases[i][2]);
        column = round_trip(*state, &vector, 0, vector.rows);
        assert_int_equal(column.encoding, cases[i][3]);
        assert_int_equal(column.flags, BLOCK_ZSTD);
        vector_close(&vector);
    }
    vector_init(&vector, (struct column_type){.kind = TYPE_LARGEINT});
    for (uint32_t row = 0; row < 5000; row++)
        assert_int_equal(
            vector_append_fixed(&vector, &(__int128){(__int128)(sample_mix(row) >> 20) << 30}), 0);
    for (uint32_t rows = 2047; rows <= 5000;
         rows += rows < 2049 ? 1 : 2951) /* 2,048 fill a frame */
        assert_int_equal(round_trip(*state, &vector, 0, rows).flags, rows < 2048 ? 0 : BLOCK_ZSTD);
    vector_close(&vector);
}

static void test_zstd_memory_is_charged(void **state)
{
    struct fixture *f = *state;
    struct vector vector = hex_text(1000, 1000, 100), back;
    struct memory_budget budget;
    struct block block;
    uint8_t *bytes = encode_one(f, &vector, 0, 1000, &block);

    /* The buffers exist, and the budget is too small for either context of libzstd. */
    vector_init(&back, vector.type);
    assert_int_equal(block_decode_column(f->decoder, &block, 0, &back, NULL), 0);
    vector_clear(&back);
    buf_clear(&f->out);
    memory_budget_init(&budget, NULL, 100 * 1024, "tests", "none");
    struct memory_account *account =
        memory_account_open(&(struct memory_account_options){.budget = &budget});
    struct memory_account *outer = memory_account_enter(account);
    assert_int_equal(block_encode(f->encoder, f->compression, (const struct vector *[]){&vector},
                                  (uint32_t[]){1}, 1, 0, 1000, &f->out),
                     TG_NOMEM);
    assert_int_equal(block_decode_column(f->decoder, &block, 0, &back, NULL), TG_NOMEM);
    assert_int_equal(back.rows, 0);
    memory_account_enter(outer);
    memory_account_close(account);
    free(bytes);
    vector_close(&back);
    vector_close(&vector);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_round_trip),
        cmocka_unit_test(test_largest_blocks),
        cmocka_unit_test(test_extreme_numbers),
        cmocka_unit_test(test_string_lengths),
        cmocka_unit_test(test_integer_encoding_choice),
        cmocka_unit_test(test_string_encoding_choice),
        cmocka_unit_test(test_null_overhead),
        cmocka_unit_test(test_range_ignores_nulls),
        cmocka_unit_test(test_append_and_find),
        cmocka_unit_test(test_deterministic_encoding),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_groups_null_runs_and_time_units),
        cmocka_unit_test(test_time_unit_loses_nothing),
        cmocka_unit_test(test_many_short_strings_get_a_dictionary),
        cmocka_unit_test_setup_teardown(test_round_trip, use_zstd, use_level4),
        cmocka_unit_test_setup_teardown(test_largest_blocks, use_zstd, use_level4),
        cmocka_unit_test_setup_teardown(test_string_lengths, use_lz4, use_level4),
        cmocka_unit_test_setup_teardown(test_sparse_columns, use_zstd, use_level4),
        cmocka_unit_test_setup_teardown(test_scaled_floats, use_lz4, use_level4),
        cmocka_unit_test_setup_teardown(test_scaled_floats_ignore_rounding_mode, use_zstd,
                                        use_level4),
        cmocka_unit_test_setup_teardown(test_range_of_scaled_floats_includes_exceptions, use_zstd,
                                        use_level4),
        cmocka_unit_test_setup_teardown(test_zstd_frames, use_zstd, use_level4),
        cmocka_unit_test_setup_teardown(test_zstd_memory_is_charged, use_zstd, use_level4),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
