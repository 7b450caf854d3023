/* SPDX-License-Identifier: Apache-2.0 */
/* Encoded keys sort as their rows do; their bytes and the hash never change
 * (tests/golden/row_key_v1.txt). */
#include "common/catalog/row_key.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/endian.h"
#include "tests/lib/sample_columns.h"

#define T(k)       ((struct column_type){.kind = TYPE_##k})
#define DEC(p, s)  ((struct column_type){.kind = TYPE_DECIMAL, .precision = (p), .scale = (s)})
#define DTIME(s)   ((struct column_type){.kind = TYPE_DATETIME, .scale = (s)})
#define VARCHAR(n) ((struct column_type){.kind = TYPE_VARCHAR, .length = (n)})
#define COUNT(a)   (sizeof(a) / sizeof *(a))

enum { COLUMNS = 4, ROWS = 400 };

static uint64_t next_random(uint64_t *seed)
{
    *seed ^= *seed << 13;
    *seed ^= *seed >> 7;
    *seed ^= *seed << 17;
    return *seed;
}

/* Few different values, so that ties in the first columns are common; zeros, ones and 0xFF in
 * strings. */
static void append_random(struct vector *vector, uint64_t *seed)
{
    uint64_t r = next_random(seed);
    if (r % 8 == 0) {
        assert_int_equal(vector_append_null(vector), 0);
    } else if (vector->width > 0) {
        __int128 value = (int64_t)next_random(seed);
        value *= (__int128)1 << (r >> 8 & 63);
        if (r & 16)
            value = (int)(r >> 20 & 3) - 2;
        if (vector->type.kind == TYPE_DOUBLE)
            memcpy(&value,
                   &(double){r & 32   ? (double)(int)(r >> 40 & 7) - 4
                             : r & 64 ? (double)NAN
                                      : 1e300},
                   8);
        if (vector->type.kind == TYPE_DATE)
            value = type_pack_date((uint32_t)(r >> 8) % 10000, (uint32_t)(r >> 30) % 12 + 1, 5);
        assert_int_equal(vector_append_fixed(vector, &value), 0);
    } else {
        static const uint8_t ALPHABET[] = {0, 0, 1, 2, 0x7F, 0xFE, 0xFF, 'a'};
        uint8_t bytes[12];
        size_t len = (r >> 8) % sizeof bytes;
        for (size_t i = 0; i < len; i++)
            bytes[i] = ALPHABET[next_random(seed) % sizeof ALPHABET];
        assert_int_equal(vector_append_bytes(vector, bytes, len), 0);
    }
}

static int sign(int value)
{
    return (value > 0) - (value < 0);
}

static void check_completeness(const struct column_type types[COLUMNS], const struct buf *key)
{
    struct schema_column columns[COLUMNS] = {0};
    struct schema schema = {.key_count = COLUMNS, .columns = columns};
    for (uint32_t c = 0; c < COLUMNS; c++)
        columns[c].type = types[c];
    for (size_t len = 0; len <= key->len; len++)
        assert_int_equal(row_key_is_complete(&schema, slice_of(key->data, len)), len == key->len);
    schema.key_count--;
    assert_false(row_key_is_complete(&schema, slice_of(key->data, key->len)));
}

static void check_ordering(const struct column_type types[COLUMNS], uint64_t seed)
{
    struct vector vectors[COLUMNS];
    const struct vector *columns[COLUMNS];
    struct buf *keys = calloc(ROWS, sizeof *keys);
    struct buf scratch = BUF_INIT;
    for (uint32_t c = 0; c < COLUMNS; c++) {
        vector_init(&vectors[c], types[c]);
        columns[c] = &vectors[c];
        for (uint32_t i = 0; i < ROWS; i++)
            append_random(&vectors[c], &seed);
    }
    for (uint32_t i = 0; i < ROWS; i++) {
        row_key_encode(columns, COLUMNS, i, &keys[i]);
        assert_int_equal(keys[i].err, 0);
        check_completeness(types, &keys[i]);
        uint8_t first[8] = {0};
        memcpy(first, keys[i].data, keys[i].len < 8 ? keys[i].len : 8);
        assert_int_equal(row_key_prefix(columns, COLUMNS, i), load_u64be(first));
    }
    for (uint32_t a = 0; a < ROWS; a++) {
        for (uint32_t b = 0; b < ROWS; b++) {
            int by_rows = sign(row_key_compare(columns, a, columns, b, COLUMNS));
            int by_keys = sign(slice_compare(slice_of(keys[a].data, keys[a].len),
                                             slice_of(keys[b].data, keys[b].len)));
            if (by_rows != by_keys)
                fail_msg("rows %u and %u: %d, but their keys: %d", a, b, by_rows, by_keys);
            const struct slice prefix = slice_of(keys[b].data, (a + b) % (keys[b].len + 1));
            assert_int_equal(
                sign(row_key_compare_encoded(columns, COLUMNS, a, buf_slice(&keys[b]), &scratch)),
                by_keys);
            assert_int_equal(sign(row_key_compare_encoded(columns, COLUMNS, a, prefix, &scratch)),
                             sign(slice_compare(buf_slice(&keys[a]), prefix)));
        }
    }
    buf_close(&scratch);
    for (uint32_t i = 0; i < ROWS; i++)
        buf_close(&keys[i]);
    for (uint32_t c = 0; c < COLUMNS; c++)
        vector_close(&vectors[c]);
    free(keys);
}

static void test_key_order(void **state)
{
    (void)state;
    static const struct column_type SETS[][COLUMNS] = {
        {T(BOOLEAN), T(TINYINT), T(SMALLINT), T(INT)},
        {VARCHAR(20), VARCHAR(20), T(STRING), T(BIGINT)},
        {T(BIGINT), T(LARGEINT), DEC(9, 2), DEC(38, 3)},
        {T(DATE), DTIME(3), VARCHAR(20), T(LARGEINT)},
        {T(DOUBLE), VARCHAR(20), T(DATE), T(TINYINT)},
        {T(TINYINT), T(TINYINT), T(TINYINT), T(TINYINT)},
    };
    for (size_t i = 0; i < COUNT(SETS); i++)
        check_ordering(SETS[i], 1000 + i);
}

/* A row given as texts; NULL is null. */
struct golden {
    const char *name;
    struct column_type types[3];
    const char *texts[3];
    uint32_t count;
};

static const struct golden GOLDEN[] = {
    {"boolean", {T(BOOLEAN)}, {"true"}, 1},
    {"tinyint", {T(TINYINT)}, {"-1"}, 1},
    {"smallint", {T(SMALLINT)}, {"258"}, 1},
    {"int", {T(INT)}, {"-2147483648"}, 1},
    {"bigint", {T(BIGINT)}, {"1234567890123456789"}, 1},
    {"bigint-five", {T(BIGINT)}, {"5"}, 1},
    {"tinyint-five", {T(TINYINT)}, {"5"}, 1},
    {"largeint-five", {T(LARGEINT)}, {"5"}, 1},
    {"largeint", {T(LARGEINT)}, {"-170141183460469231731687303715884105728"}, 1},
    {"float", {T(FLOAT)}, {"1.5"}, 1},
    {"double", {T(DOUBLE)}, {"-1.5"}, 1},
    {"double-zero", {T(DOUBLE)}, {"0"}, 1},
    {"double-minus-zero", {T(DOUBLE)}, {"-0"}, 1},
    {"double-nan", {T(DOUBLE)}, {"nan"}, 1},
    {"decimal64", {DEC(15, 2)}, {"-1234.56"}, 1},
    {"decimal128", {DEC(38, 2)}, {"-1234.56"}, 1},
    {"date", {T(DATE)}, {"2024-02-29"}, 1},
    {"datetime", {DTIME(6)}, {"2024-02-29 23:59:59.999999"}, 1},
    {"varchar", {VARCHAR(20)}, {"tide"}, 1},
    {"varchar-empty", {VARCHAR(20)}, {""}, 1},
    {"null", {T(INT)}, {NULL}, 1},
    {"null-varchar", {VARCHAR(20)}, {NULL}, 1},
    {"three", {T(INT), VARCHAR(20), T(DATE)}, {"1", "a", "1970-01-01"}, 3},
    {"three-null", {T(INT), VARCHAR(20), T(DATE)}, {"1", NULL, "1970-01-01"}, 3},
};

static void golden_line(const struct golden *golden, char *line, size_t cap)
{
    struct vector vectors[3];
    const struct vector *columns[3];
    for (uint32_t c = 0; c < golden->count; c++) {
        const char *text = golden->texts[c];
        union type_value value;
        vector_init(&vectors[c], golden->types[c]);
        columns[c] = &vectors[c];
        if (text == NULL) {
            assert_int_equal(vector_append_null(&vectors[c]), 0);
        } else if (type_is_bytes(golden->types[c])) {
            assert_int_equal(vector_append_bytes(&vectors[c], text, strlen(text)), 0);
        } else {
            assert_int_equal(type_parse(golden->types[c], text, strlen(text), 0, &value),
                             TYPE_PARSED);
            assert_int_equal(vector_append_fixed(&vectors[c], &value), 0);
        }
    }
    struct buf key = BUF_INIT, out = BUF_INIT;
    uint64_t hash;
    row_key_encode(columns, golden->count, 0, &key);
    row_key_hash(columns, golden->count, 0, 1, &hash);
    buf_printf(&out, "%s ", golden->name);
    for (size_t i = 0; i < key.len; i++)
        buf_printf(&out, "%02x", key.data[i]);
    buf_printf(&out, " %016llx", (unsigned long long)hash);
    snprintf(line, cap, "%s", buf_cstr(&out));
    buf_close(&key);
    buf_close(&out);
    for (uint32_t c = 0; c < golden->count; c++)
        vector_close(&vectors[c]);
}

static FILE *open_golden(void)
{
    const char *top = getenv("TIDEGATE_SOURCE");
    char path[1024];
    snprintf(path, sizeof path, "%s/tests/golden/row_key_v1.txt", top != NULL ? top : ".");
    return fopen(path, "r");
}

static void test_golden_keys_and_hashes(void **state)
{
    (void)state;
    FILE *file = open_golden();
    assert_non_null(file);
    char expected[512], line[512];
    size_t at = 0;
    while (fgets(expected, sizeof expected, file) != NULL) {
        expected[strcspn(expected, "\n")] = '\0';
        if (expected[0] == '#')
            continue;
        assert_true(at < COUNT(GOLDEN));
        golden_line(&GOLDEN[at++], line, sizeof line);
        assert_string_equal(line, expected);
    }
    assert_int_equal(at, COUNT(GOLDEN));
    fclose(file);
}

static void test_zero_bytes_are_escaped(void **state)
{
    (void)state;
    struct vector vector;
    const struct vector *columns[1] = {&vector};
    struct buf key = BUF_INIT;
    vector_init(&vector, VARCHAR(20));
    assert_int_equal(vector_append_bytes(&vector, "\0a\0\0", 4), 0);
    row_key_encode(columns, 1, 0, &key);
    static const uint8_t EXPECTED[] = {1, 0, 0xFF, 'a', 0, 0xFF, 0, 0xFF, 0, 1};
    assert_int_equal(key.len, sizeof EXPECTED);
    assert_memory_equal(key.data, EXPECTED, sizeof EXPECTED);
    buf_close(&key);
    vector_close(&vector);
}

static void test_hash_ignores_batching(void **state)
{
    (void)state;
    static const struct column_type TYPES[COLUMNS] = {T(INT), VARCHAR(20), T(DOUBLE), DEC(38, 2)};
    struct vector vectors[COLUMNS];
    const struct vector *columns[COLUMNS];
    uint64_t seed = 5, all[ROWS], some[ROWS];
    for (uint32_t c = 0; c < COLUMNS; c++) {
        vector_init(&vectors[c], TYPES[c]);
        columns[c] = &vectors[c];
        for (uint32_t i = 0; i < ROWS; i++)
            append_random(&vectors[c], &seed);
    }
    row_key_hash(columns, COLUMNS, 0, ROWS, all);
    for (uint32_t begin = 0; begin < ROWS; begin += 37) {
        uint32_t count = begin + 37 < ROWS ? 37 : ROWS - begin;
        row_key_hash(columns, COLUMNS, begin, count, some + begin);
    }
    assert_memory_equal(all, some, sizeof all);
    for (uint32_t c = 0; c < COLUMNS; c++)
        vector_close(&vectors[c]);
}

/* A chi-squared test of the bucket distribution of 0, stride, 2 stride, and so on. */
static void check_distribution(struct column_type type, int64_t stride, uint32_t buckets)
{
    enum { N = 50000 };
    struct vector vector;
    const struct vector *columns[1] = {&vector};
    uint64_t *hashes = malloc(N * sizeof *hashes);
    uint32_t *counts = calloc(buckets, sizeof *counts);
    vector_init(&vector, type);
    for (int64_t i = 0; i < N; i++) {
        int64_t value = i * stride;
        assert_int_equal(vector_append_fixed(&vector, &value), 0);
    }
    row_key_hash(columns, 1, 0, N, hashes);
    for (uint32_t i = 0; i < N; i++) {
        uint32_t bucket = row_key_bucket(hashes[i], buckets);
        assert_true(bucket < buckets);
        counts[bucket]++;
    }
    double expected = (double)N / buckets, chi = 0;
    for (uint32_t b = 0; b < buckets; b++)
        chi += (counts[b] - expected) * (counts[b] - expected) / expected;
    /* Allow six standard deviations of sqrt(2 buckets). */
    if (chi > buckets + 6 * sqrt(2.0 * buckets))
        fail_msg("stride %lld, %u buckets: chi-squared %.1f", (long long)stride, buckets, chi);
    free(hashes);
    free(counts);
    vector_close(&vector);
}

static void test_bucket_distribution(void **state)
{
    (void)state;
    static const int64_t STRIDES[] = {1, 2, 10, 64, 1000, 4096, 1 << 20, (int64_t)1 << 40};
    static const uint32_t BUCKETS[] = {2, 3, 8, 12, 48, 100, 1024};
    for (size_t s = 0; s < COUNT(STRIDES); s++) {
        for (size_t b = 0; b < COUNT(BUCKETS); b++)
            check_distribution(T(BIGINT), STRIDES[s], BUCKETS[b]);
    }
}

static void test_print_first_column(void **state)
{
    char text[ROW_KEY_TEXT_MAX], expected[TYPE_TEXT_MAX];

    (void)state;
    for (const struct column_type *type = sample_types; type < sample_types + SAMPLE_TYPES;
         type++) {
        struct vector column;
        vector_init(&column, *type);
        sample_column(&column, SAMPLE_WIDE, SAMPLE_NO_NULLS, 20, 1);
        for (uint32_t row = 0; column.width > 0 && row < column.rows; row++) {
            struct buf key = BUF_INIT;
            row_key_encode(&(const struct vector *){&column}, 1, row, &key);
            assert_false(row_key_print_first(*type, slice_of(key.data, key.len - 1), text));
            assert_true(row_key_print_first(*type, slice_of(key.data, key.len), text));
            type_print(*type, vector_fixed(&column, row), expected);
            assert_string_equal(text, expected);
            buf_close(&key);
        }
        vector_close(&column);
    }
    assert_true(row_key_print_first(VARCHAR(9), slice_of("\1xy\0\1\1z", 7), text));
    assert_string_equal(text, "xy");
    assert_true(row_key_print_first(VARCHAR(9), slice_of("\1xy\xC3", 4), text));
    assert_string_equal(text, "xy...");
    assert_false(row_key_print_first(VARCHAR(9), slice_of("\0", 1), text));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_key_order),
        cmocka_unit_test(test_print_first_column),
        cmocka_unit_test(test_golden_keys_and_hashes),
        cmocka_unit_test(test_zero_bytes_are_escaped),
        cmocka_unit_test(test_hash_ignores_batching),
        cmocka_unit_test(test_bucket_distribution),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
