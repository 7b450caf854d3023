/* SPDX-License-Identifier: Apache-2.0 */
/* Nested values through their text, their packed form and the columns of a block. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/param.h>

#include <cmocka.h>

#include "common/base/memory_account.h"
#include "common/base/random.h"
#include "common/types/packed_text.h"
#include "common/types/type_reshape.h"
#include "formats/arrow/arrow_writer.h"
#include "participant/storage/block/block_nested.h"
#include "sql/expr/sql_type.h"
#include "tests/lib/golden.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static struct type_node *tree_of(const char *text)
{
    struct type_node *tree = NULL;
    struct column_type type;
    struct sql_lexer lexer;
    uint32_t count;

    sql_lexer_open(&lexer, text, strlen(text), NULL);
    assert_int_equal(sql_type_parse_tree(&lexer, &type, &tree, &count), 0);
    sql_lexer_close(&lexer);
    return tree;
}

static void append_parsed(struct vector *column, const struct type_node *tree, struct slice text)
{
    struct buf value = BUF_INIT;

    assert_int_equal(type_parse_nested(text, &(struct type_rules){.tree = tree}, &value),
                     TYPE_PARSED);
    assert_int_equal(vector_append_bytes(column, value.data, value.len), 0);
    buf_close(&value);
}

/* Returns the encoding that the column got. */
static uint8_t encode(const struct vector *column, struct buf *bytes, struct block *block)
{
    struct block_encoder *encoder = block_encoder_open();
    struct block_column entry;

    buf_clear(bytes);
    assert_int_equal(block_encode(encoder, COMPRESSION_ZSTD, &column, (uint32_t[]){1}, 1, 0,
                                  column->rows, bytes),
                     0);
    block_encoder_close(encoder);
    assert_int_equal(block_open(block, bytes->data, bytes->len, NULL), 0);
    block_column_at(block, 0, &entry);
    return entry.encoding;
}

static void assert_rows(const struct block *block, const struct vector *column,
                        const uint32_t *rows, uint32_t count)
{
    struct block_decoder *decoder = block_decoder_open();
    struct vector back;

    vector_init(&back, column->type);
    assert_int_equal(rows != NULL
                         ? block_decode_selected(decoder, block, 0, rows, count, &back, NULL)
                         : block_decode_column(decoder, block, 0, &back, NULL),
                     0);
    assert_int_equal(back.rows, count);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(vector_compare(&back, i, column, rows != NULL ? rows[i] : i), 0);
    vector_close(&back);
    block_decoder_close(decoder);
}

/* Appends the column as Arrow batches of `step` rows. Returns out->err, or the error of decoding. */
static int write_arrow(const struct vector *column, const struct type_node *tree, uint32_t step,
                       struct buf *out)
{
    const struct result_column result = {.name = "v", .type = tree->type, .tree = tree};
    struct block_decoder *decoder = block_decoder_open();
    struct packed_column split = {0};
    struct arrow_writer *writer;

    assert_int_equal(arrow_writer_open(&result, 1, ARROW_NATURAL, &writer), 0);
    if (block_is_deferred(column))
        out->err = block_decode_deferred(decoder, column, &split);
    arrow_writer_take_split(writer, &split, out);
    for (uint32_t row = 0; row < column->rows; row += step)
        arrow_writer_batch(writer, column, row, MIN(step, column->rows - row), out);
    packed_column_close(&split);
    arrow_writer_close(writer);
    block_decoder_close(decoder);
    return out->err;
}

static int write_deferred(const struct block *block, const struct type_node *tree, uint32_t step,
                          struct buf *out)
{
    struct block_column entry;
    struct vector deferred;

    block_column_at(block, 0, &entry);
    vector_init(&deferred, tree->type);
    assert_int_equal(block_defer_nested(block, &entry, &deferred), 0);
    assert_true(block_is_deferred(&deferred));
    const int err = write_arrow(&deferred, tree, step, out);

    vector_close(&deferred);
    return err;
}

/* A single batch has the same bytes either way. Smaller ones may differ in whether they have a bitmap. */
static void assert_same_arrow(const struct block *block, const struct vector *column,
                              const struct type_node *tree)
{
    struct buf split = BUF_INIT, deferred = BUF_INIT;

    assert_false(block_is_deferred(column));
    assert_int_equal(write_arrow(column, tree, column->rows, &split), 0);
    assert_int_equal(write_deferred(block, tree, column->rows, &deferred), 0);
    assert_true(slice_equal(buf_slice(&split), buf_slice(&deferred)));
    buf_close(&split);
    buf_close(&deferred);
}

/* ---- Random types and values ---- */

static const struct {
    const char *type;
    const char *values[4];
} SCALARS[] = {
    {"BOOLEAN", {"0", "1", "true", "false"}},
    {"TINYINT", {"0", "-128", "127", "5"}},
    {"SMALLINT", {"0", "-32768", "32767", "5"}},
    {"INT", {"0", "-2147483648", "2147483647", "5"}},
    {"BIGINT", {"0", "-9223372036854775808", "9223372036854775807", "5"}},
    {"LARGEINT", {"0", "-1", "170141183460469231731687303715884105727", "5"}},
    {"FLOAT", {"0.1", "-0", "-nan", "1e-45"}},
    {"DOUBLE", {"0.1", "-inf", "nan", "5e-324"}},
    {"DECIMAL(18,4)", {"0", "-99999999999999.9999", "1.5", "5"}},
    {"DECIMAL(38,38)", {"0", "-0.5", "0.00000000000000000000000000000000000001", "0.25"}},
    {"DATE", {"'0000-01-01'", "'9999-12-31'", "'2026-02-28'", "'1970-01-01'"}},
    {"DATETIME(6)",
     {"'0000-01-01'", "'9999-12-31 23:59:59.999999'", "'2026-02-28 01:02:03'", "'1970-01-01'"}},
    {"IPV4", {"'0.0.0.0'", "'255.255.255.255'", "'192.0.2.1'", "'192.0.2.2'"}},
    {"IPV6", {"'::'", "'2001:db8::1'", "'::1'", "'2001:db8::2'"}},
    {"VARCHAR(20)", {"''", "\"\\u0000\\n\"", "'null'", "'é[{,'"}},
    {"STRING", {"''", "a", "'it\\'s'", "'a text that is longer than sixteen bytes'"}}};

static void put_type(struct random_source *random, unsigned depth, struct buf *out)
{
    const uint64_t kind = depth == 4 ? 3 : random_below(random, depth == 0 ? 3 : 6);

    if (kind >= 3) {
        buf_append_str(out, SCALARS[random_below(random, COUNT(SCALARS))].type);
        return;
    }
    buf_append_str(out, kind == 0 ? "ARRAY<" : kind == 1 ? "MAP<" : "STRUCT<a:");
    if (kind == 1) {
        put_type(random, 4, out);
        buf_append_u8(out, ',');
    }
    put_type(random, depth + 1, out);
    for (uint64_t field = kind == 2 ? random_below(random, 4) : 0; field > 0; field--) {
        /* The names have 12 to 18 bytes, so only some fit in a struct packed_label. */
        buf_printf(out, ",field_%0*u:", 6 + (int)random_below(random, 7), (unsigned)field);
        put_type(random, depth + 1, out);
    }
    buf_append_u8(out, '>');
}

static const char *scalar_of(struct random_source *random, struct column_type type)
{
    struct buf name = BUF_INIT;
    size_t at = 0;

    type_print_name(type, &name);
    while (!slice_equal_str(buf_slice(&name), SCALARS[at].type))
        assert_true(++at < COUNT(SCALARS));
    buf_close(&name);
    return SCALARS[at].values[random_below(random, COUNT(SCALARS[at].values))];
}

/* `nulls` is in percent. */
static void put_value(struct random_source *random, const struct type_node *node, unsigned nulls,
                      uint64_t length, struct buf *out)
{
    if (node->size == 1) {
        buf_append_str(out, scalar_of(random, node->type));
        return;
    }
    const bool is_struct = node->type.kind == TYPE_STRUCT, is_map = node->type.kind == TYPE_MAP;
    const struct type_node *member = node + (is_map ? 2 : 1);

    buf_append_u8(out, node->type.kind == TYPE_ARRAY ? '[' : '{');
    for (uint64_t i = 0; is_struct ? member < node + node->size : i < length; i++) {
        buf_append_str(out, i > 0 ? "," : "");
        if (is_struct || is_map)
            buf_printf(out, "%s:", is_map ? scalar_of(random, node[1].type) : member->name);
        if (random_below(random, 100) < nulls)
            buf_append_str(out, "null");
        else
            put_value(random, member, nulls, random_below(random, 4), out);
        member += is_struct ? member->size : 0;
    }
    buf_append_u8(out, node->type.kind == TYPE_ARRAY ? ']' : '}');
}

/* The printed value loads as the same bytes, and so does a read of that text from an earlier release. */
static void assert_one_form(struct slice value, const struct type_node *tree)
{
    struct buf text = BUF_INIT, again = BUF_INIT;

    packed_print(value, &text);
    assert_int_equal(
        type_parse_nested(buf_slice(&text), &(struct type_rules){.tree = tree}, &again),
        TYPE_PARSED);
    assert_true(slice_equal(buf_slice(&again), value));
    assert_int_equal(type_reshape(buf_slice(&text), tree, &again), 0);
    assert_true(slice_equal(buf_slice(&again), value));
    assert_int_equal(type_reshape(value, tree, &again), 0);
    assert_true(slice_equal(buf_slice(&again), value));
    buf_close(&text);
    buf_close(&again);
}

static void fill_randomly(struct random_source *random, const struct type_node *tree,
                          struct vector *column)
{
    static const unsigned NULLS[] = {0, 0, 10, 60};
    const unsigned nulls = NULLS[random_below(random, COUNT(NULLS))];
    const uint64_t rows = 1 + random_below(random, 120);
    const bool is_nullable = random_below(random, 2) == 0;
    struct buf text = BUF_INIT;

    for (uint32_t row = 0; row < rows; row++) {
        if (row > 0 && random_below(random, 100) < nulls) {
            assert_int_equal(
                is_nullable ? vector_append_null(column) : vector_append_bytes(column, "", 0), 0);
            continue;
        }
        /* A few long lists of scalars cross the ends of pieces. */
        const bool is_long = tree->size == 2 && random_below(random, 40) == 0;

        buf_clear(&text);
        put_value(random, tree, nulls, random_below(random, is_long ? BLOCK_PIECE_ROWS : 5), &text);
        append_parsed(column, tree, buf_slice(&text));
        assert_one_form(vector_bytes(column, row), tree);
    }
    buf_close(&text);
}

static void test_random_values_survive(void **state)
{
    struct buf type = BUF_INIT, bytes = BUF_INIT;

    (void)state;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct random_seeded seeded;
        struct vector column;
        struct block block;
        uint32_t rows[BLOCK_WINDOW_ROWS];

        random_seeded_init(&seeded, seed);
        buf_clear(&type);
        put_type(&seeded.source, 0, &type);
        struct type_node *tree = tree_of(buf_cstr(&type));
        vector_init(&column, tree->type);
        fill_randomly(&seeded.source, tree, &column);
        assert_int_equal(encode(&column, &bytes, &block), BLOCK_NESTED);
        assert_rows(&block, &column, NULL, column.rows);
        assert_same_arrow(&block, &column, tree);
        for (uint64_t share = 2; share <= 32; share *= 4) {
            uint32_t count = 0;

            for (uint32_t row = 0; row < column.rows; row++)
                if (random_below(&seeded.source, share) == 0)
                    rows[count++] = row;
            if (count > 0)
                assert_rows(&block, &column, rows, count);
        }
        vector_close(&column);
        free(tree);
    }
    buf_close(&type);
    buf_close(&bytes);
}

/* Two fields that differ only in the last byte of the name, or only in the tag, share no column. */
static void test_similar_fields_stay_apart(void **state)
{
    static const char *const FIELDS[] = {"a:INT", "b:INT", "a:FLOAT"};
    struct buf type = BUF_INIT, bytes = BUF_INIT;

    (void)state;
    for (int padding = 0; padding < NAME_BYTES - 1; padding++) {
        for (size_t other = 0; other < COUNT(FIELDS); other++) {
            struct vector column;
            struct block block;

            vector_init(&column, (struct column_type){.kind = TYPE_STRUCT});
            for (size_t row = 0; row < 2; row++) {
                buf_clear(&type);
                buf_append_str(&type, "STRUCT<");
                for (int i = 0; i < padding; i++)
                    buf_append_u8(&type, 'x');
                buf_printf(&type, "%s>", FIELDS[row == 0 ? 0 : other]);
                struct type_node *tree = tree_of(buf_cstr(&type));

                append_parsed(&column, tree, slice_str("{1}"));
                free(tree);
            }
            assert_int_equal(encode(&column, &bytes, &block) == BLOCK_NESTED, other == 0);
            assert_rows(&block, &column, NULL, column.rows);
            vector_close(&column);
        }
    }
    buf_close(&type);
    buf_close(&bytes);
}

/* A run can have values from before an upgrade or a change of the type beside newer ones. */
static void test_mixed_values_keep_their_bytes(void **state)
{
    static const char *const OTHERS[] = {"STRUCT<a:BIGINT>", "STRUCT<b:INT>", "STRUCT<a:INT,b:INT>",
                                         NULL};
    struct type_node *tree = tree_of("STRUCT<a:INT>");
    struct buf bytes = BUF_INIT;

    (void)state;
    for (size_t i = 0; i < COUNT(OTHERS); i++) {
        struct type_node *other = OTHERS[i] != NULL ? tree_of(OTHERS[i]) : NULL;
        struct vector column;
        struct block block;

        vector_init(&column, tree->type);
        append_parsed(&column, tree, slice_str("{1}"));
        if (other != NULL)
            append_parsed(&column, other, slice_str(other->size == 2 ? "{2}" : "{2,3}"));
        else
            assert_int_equal(vector_append_bytes(&column, "{\"a\":2}", strlen("{\"a\":2}")), 0);
        assert_int_not_equal(encode(&column, &bytes, &block), BLOCK_NESTED);
        assert_rows(&block, &column, NULL, column.rows);
        vector_close(&column);
        free(other);
    }
    buf_close(&bytes);
    free(tree);
}

static void test_deferred_column_of_another_type_is_an_error(void **state)
{
    static const char *const OTHERS[] = {"STRUCT<a:BIGINT>", "STRUCT<b:INT>", "STRUCT<a:INT,b:INT>",
                                         "ARRAY<INT>"};
    struct type_node *tree = tree_of("STRUCT<a:INT>");
    struct buf bytes = BUF_INIT;
    struct vector column;
    struct block block;

    (void)state;
    vector_init(&column, tree->type);
    append_parsed(&column, tree, slice_str("{1}"));
    encode(&column, &bytes, &block);
    for (size_t i = 0; i < COUNT(OTHERS); i++) {
        struct type_node *other = tree_of(OTHERS[i]);
        struct buf out = BUF_INIT;

        assert_int_equal(write_deferred(&block, other, 1, &out), TG_CORRUPT);
        buf_close(&out);
        free(other);
    }
    vector_close(&column);
    buf_close(&bytes);
    free(tree);
}

/* ---- The samples ---- */

static const char SAMPLE_TYPE[] =
    "STRUCT<v:ARRAY<FLOAT>,m:MAP<DATE,ARRAY<STRING>>,n:ARRAY<INT>,s:ARRAY<STRUCT<b:BOOLEAN,"
    "t:DATETIME(3),d:DECIMAL(9,2),w:DECIMAL(30,1),l:LARGEINT,i:IPV6>>>";

static const char *const SAMPLE_ROWS[] = {
    "{\"v\":[0.5,-1.25,3],\"m\":{\"2026-01-02\":[\"a\",null,\"\"],\"2026-01-01\":null},\"n\":null,"
    "\"s\":[null,{\"b\":1,\"t\":\"2026-01-02 03:04:05.678\",\"d\":1.50,\"w\":-2.5,\"l\":7,"
    "\"i\":\"::1\"}]}",
    NULL, "{\"v\":[null,\"nan\"],\"m\":{},\"n\":[],\"s\":null}",
    "{\"v\":[],\"m\":null,\"n\":[null],\"s\":[{\"b\":null,\"t\":null,\"d\":null,\"w\":null,"
    "\"l\":null,\"i\":null}]}"};

static void make_sample(struct vector *column)
{
    struct type_node *tree = tree_of(SAMPLE_TYPE);

    vector_init(column, tree->type);
    for (size_t i = 0; i < COUNT(SAMPLE_ROWS); i++) {
        if (SAMPLE_ROWS[i] != NULL)
            append_parsed(column, tree, slice_str(SAMPLE_ROWS[i]));
        else
            assert_int_equal(vector_append_null(column), 0);
    }
    free(tree);
}

static void test_samples_stay_readable(void **state)
{
    static uint8_t sample[GOLDEN_BYTES_MAX];
    struct buf bytes = BUF_INIT, values = BUF_INIT;
    struct vector column;
    struct block block;

    (void)state;
    make_sample(&column);
    assert_int_equal(encode(&column, &bytes, &block), BLOCK_NESTED);
    const size_t len = golden_read("block-v1-level6.bin", &bytes, sample).len;
    assert_int_equal(block_open(&block, sample, len, NULL), 0);
    assert_rows(&block, &column, NULL, column.rows);
    buf_append(&values, column.bytes, column.bytes_len);
    golden_match("packed-level6.bin", &values);
    assert_int_equal(packed_print_in_place(&column), 0);
    for (uint32_t row = 0; row < column.rows; row++)
        assert_true(SAMPLE_ROWS[row] != NULL
                        ? slice_equal_str(vector_bytes(&column, row), SAMPLE_ROWS[row])
                        : vector_is_null(&column, row));
    vector_close(&column);
    buf_close(&bytes);
    buf_close(&values);
}

/* ---- Damage that a checksum does not catch ---- */

static const uint8_t LIES[] = {
    0, 1, 2, TYPE_LARGEINT, PACKED_STRING, PACKED_ARRAY, PACKED_STRUCT, PACKED_DENSE, 127, 255};

/* No lie may be believed far enough to exhaust a small budget. */
static void test_damaged_column_is_an_error(void **state)
{
    struct block_decoder *decoder = block_decoder_open();
    struct type_node *tree = tree_of(SAMPLE_TYPE);
    struct memory_budget budget;
    struct buf bytes = BUF_INIT;
    struct block_column entry;
    struct vector column;
    struct block block;
    unsigned failures = 0;

    (void)state;
    make_sample(&column);
    encode(&column, &bytes, &block);
    block_column_at(&block, 0, &entry);
    memory_budget_init_root(&budget, 0, 1 << 20);
    struct memory_account *account =
        memory_account_open(&(struct memory_account_options){.budget = &budget});
    struct memory_account *outer = memory_account_enter(account);

    /* The stated size is itself the bound, so it is left alone. */
    for (uint32_t at = entry.offset + sizeof(uint32_t); at < entry.offset + entry.len; at++) {
        const uint8_t truth = bytes.data[at];

        for (size_t i = 0; i < COUNT(LIES); i++) {
            bytes.data[at] = LIES[i];
            vector_clear(&column);
            const int err = i % 2 == 0
                                ? block_decode_column(decoder, &block, 0, &column, NULL)
                                : block_decode_selected(decoder, &block, 0, (uint32_t[]){0, 3}, 2,
                                                        &column, NULL);
            assert_true(err == 0 || (err == TG_CORRUPT && column.rows == 0));
            failures += err != 0;
            struct buf arrow = BUF_INIT;
            const int arrow_err = write_deferred(&block, tree, 3, &arrow);

            assert_true(arrow_err == 0 || arrow_err == TG_CORRUPT);
            buf_close(&arrow);
        }
        bytes.data[at] = truth;
    }
    assert_true(failures > entry.len);
    vector_close(&column);
    block_decoder_close(decoder);
    memory_account_enter(outer);
    memory_account_close(account);
    buf_close(&bytes);
    free(tree);
}

/* A block that mixes types stores packed values as they are, so their readers must check them. */
static void test_damaged_value_is_an_error(void **state)
{
    struct type_node *tree = tree_of(SAMPLE_TYPE);
    struct buf out = BUF_INIT;
    struct vector column;

    (void)state;
    make_sample(&column);
    const size_t len = vector_bytes(&column, 0).len;
    for (size_t cut = 1; cut < len; cut++) {
        uint8_t *part = memcpy(malloc(cut), column.bytes, cut); /* for the sanitizer */

        buf_clear(&out);
        packed_print(slice_of(part, cut), &out);
        assert_int_equal(out.err, TG_CORRUPT);
        assert_int_equal(type_reshape(slice_of(part, cut), tree, &out), TG_CORRUPT);
        for (size_t i = 0; i < COUNT(LIES); i++) {
            const uint8_t truth = column.bytes[cut];

            column.bytes[cut] = LIES[i];
            const int err = type_reshape(slice_of(column.bytes, len), tree, &out);
            assert_true(err == 0 || err == TG_CORRUPT);
            column.bytes[cut] = truth;
        }
        free(part);
    }
    vector_close(&column);
    buf_close(&out);
    free(tree);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_values_survive),
        cmocka_unit_test(test_similar_fields_stay_apart),
        cmocka_unit_test(test_mixed_values_keep_their_bytes),
        cmocka_unit_test(test_deferred_column_of_another_type_is_an_error),
        cmocka_unit_test(test_samples_stay_readable),
        cmocka_unit_test(test_damaged_column_is_an_error),
        cmocka_unit_test(test_damaged_value_is_an_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
