/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the copy of a nested value with the conversion of its text, over random types and values. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/random.h"
#include "common/types/time_zone.h"
#include "common/types/type_tree.h"
#include "formats/arrow/arrow_field.h"
#include "formats/arrow/arrow_nested.h"
#include "tests/sim/sim_seeds.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

enum { FIELDS_MAX = 64, DEPTH_MAX = 3, ROWS = 12, ELEMENTS_MAX = 3 };

/* Arrow types, each with a column type that holds most of its values. */
static const struct {
    struct arrow_type from;
    struct column_type to;
} SCALARS[] = {
    {{.kind = ARROW_NULL}, {.kind = TYPE_IPV4}},
    {{.kind = ARROW_BOOL}, {.kind = TYPE_BOOLEAN}},
    {{.kind = ARROW_NUMBER, .width = 1}, {.kind = TYPE_TINYINT}},
    {{.kind = ARROW_NUMBER, .width = 2}, {.kind = TYPE_SMALLINT}},
    {{.kind = ARROW_NUMBER, .width = 4}, {.kind = TYPE_INT}},
    {{.kind = ARROW_NUMBER, .width = 8}, {.kind = TYPE_BIGINT}},
    {{.kind = ARROW_NUMBER, .width = 4, .is_unsigned = true}, {.kind = TYPE_INT}},
    {{.kind = ARROW_NUMBER, .width = 8, .is_unsigned = true}, {.kind = TYPE_LARGEINT}},
    {{.kind = ARROW_NUMBER, .width = 4, .scale = 2},
     {.kind = TYPE_DECIMAL, .precision = 9, .scale = 2}},
    {{.kind = ARROW_NUMBER, .width = 16, .scale = 3},
     {.kind = TYPE_DECIMAL, .precision = 38, .scale = 5}},
    {{.kind = ARROW_NUMBER, .width = 32, .scale = -2}, {.kind = TYPE_STRING}},
    {{.kind = ARROW_FLOAT, .width = 4}, {.kind = TYPE_FLOAT}},
    {{.kind = ARROW_FLOAT, .width = 8}, {.kind = TYPE_DOUBLE}},
    {{.kind = ARROW_DATE, .width = 4}, {.kind = TYPE_DATE}},
    {{.kind = ARROW_DATE, .width = 4, .is_julian = true}, {.kind = TYPE_DATE}},
    {{.kind = ARROW_DATE, .width = 8, .scale = 3, .first_day = ARROW_1900_DAY},
     {.kind = TYPE_DATE}},
    {{.kind = ARROW_TIME, .width = 4, .scale = 3}, {.kind = TYPE_STRING}},
    {{.kind = ARROW_TIMESTAMP, .width = 8, .is_utc = true}, {.kind = TYPE_DATETIME}},
    {{.kind = ARROW_TIMESTAMP, .width = 8, .scale = 6}, {.kind = TYPE_DATETIME, .scale = 6}},
    {{.kind = ARROW_TIMESTAMP, .width = 8, .scale = 9, .is_utc = true},
     {.kind = TYPE_DATETIME, .scale = 3}},
    {{.kind = ARROW_BYTES, .width = 4}, {.kind = TYPE_STRING}},
    {{.kind = ARROW_BYTES, .width = 8}, {.kind = TYPE_VARCHAR, .length = 5}},
    {{.kind = ARROW_VIEW, .width = 16}, {.kind = TYPE_CHAR, .length = 9}},
    {{.kind = ARROW_FIXED_BYTES, .width = 1}, {.kind = TYPE_CHAR, .length = 1}},
    {{.kind = ARROW_FIXED_BYTES, .width = 16, .is_uuid = true}, {.kind = TYPE_STRING}},
};

/* A column in Arrow, and the type that it is loaded into. */
struct sample {
    struct random_seeded random;
    struct arrow_field fields[FIELDS_MAX];
    struct type_node tree[FIELDS_MAX];
    uint32_t field_count, node_count;
    void *blocks[3 * FIELDS_MAX];
    uint32_t block_count;
};

static uint64_t below(struct sample *s, uint64_t bound)
{
    return random_below(&s->random.source, bound);
}

static uint8_t *allocate(struct sample *s, size_t bytes)
{
    return s->blocks[s->block_count++] = tg_must_calloc(1, bytes > 0 ? bytes : 1);
}

static struct slice random_text(struct sample *s)
{
    /* clang-format off */
    static const char *const TEXTS[] = {
        "", "a", " a ", "null", "\\N", "TRUE", "\"", "'", "\\", "a\\\"", "[1,{", "}:,]", "\n\t\x01\x7F",
        "日本", "\xFF", "\xE6\x97", "7", "07", " 1.50", "1e3", "nan", "2024-02-29", "24-02-29", "10.0.0.1"};
    /* clang-format on */

    return below(s, 30) == 0 ? slice_of("a\0b", 3) : slice_str(TEXTS[below(s, COUNT(TEXTS))]);
}

static void random_float(struct sample *s, uint32_t width, uint8_t *to)
{
    static const double EDGES[] = {0,      -0.0,   NAN,  INFINITY, -INFINITY, 5e-324, 1e-45, 0x1p24,
                                   0x1p53, 0x1p62, 1e15, 0x1p63,   1e6,       1e-5,   -1};
    const double wide = below(s, 2) ? EDGES[below(s, COUNT(EDGES))] : (double)below(s, 99999) / 100;
    const float narrow = (float)wide;

    if (below(s, 2))
        random_fill(&s->random.source, to, width);
    else
        memcpy(to, width == sizeof narrow ? (const void *)&narrow : &wide, width);
}

static void random_fixed(struct sample *s, const struct arrow_type *type, uint8_t *to)
{
    const int64_t twice = 1793511000; /* this and the hour after it are 01:30 in New York */
    int64_t value = (int64_t)random_u64(&s->random.source) >> below(s, 64);

    if (type->kind == ARROW_FLOAT) {
        random_float(s, type->width, to);
    } else if (type->kind == ARROW_VIEW) {
        const struct slice text = random_text(s);

        store_u32le(to, (uint32_t)text.len);
        memcpy(to + 4, text.data, text.len);
    } else if (below(s, 20) == 0) {
        random_fill(&s->random.source, to, type->width);
    } else {
        if (type->kind == ARROW_TIMESTAMP && below(s, 2))
            value = (twice + 3600 * (int64_t)below(s, 3)) * (int64_t)pow(10, type->scale);
        else if (type->kind == ARROW_DATE && below(s, 4) > 0)
            value %= 800000;
        memset(to, value < 0 ? 0xFF : 0, type->width);
        memcpy(to, &value, type->width < sizeof value ? type->width : sizeof value);
    }
}

static void fill_strings(struct sample *s, struct arrow_field *f)
{
    uint8_t *offsets = allocate(s, (f->length + 1) * f->type.width);
    struct buf data = BUF_INIT;

    buf_append_str(&data, "unused");
    for (uint64_t row = 0; row <= f->length; row++) {
        const struct slice text = random_text(s);

        store_u32le(offsets + row * f->type.width, (uint32_t)data.len);
        buf_append(&data, text.data, text.len);
    }
    f->values = offsets;
    f->data.data = s->blocks[s->block_count++] = buf_take(&data, &f->data.len);
}

/* Makes the values the dictionary, as arrow_reader does, and gives the field random indexes. */
static void encode_dictionary(struct sample *s, struct arrow_field *f)
{
    uint8_t *indexes = allocate(s, f->length);

    for (uint64_t row = 0; row < f->length; row++) {
        uint64_t scratch;
        struct slice value;

        if (arrow_field_find(f, row, &scratch, &value) == ARROW_IS_NULL)
            assert_int_equal(vector_append_null(&f->dictionary), 0);
        else
            assert_int_equal(vector_append_bytes(&f->dictionary, value.data, value.len), 0);
        indexes[row] = (uint8_t)below(s, f->length + 1);
    }
    f->has_dictionary = true;
    f->type = (struct arrow_type){.kind = ARROW_NUMBER, .width = 1};
    f->values = indexes;
}

static void add_scalar(struct sample *s, struct arrow_field *f, struct type_node *node)
{
    const uint64_t pair = below(s, COUNT(SCALARS));

    f->type = f->value_type = SCALARS[pair].from;
    node->type = SCALARS[below(s, 3) == 0 ? below(s, COUNT(SCALARS)) : pair].to;
    if (f->type.kind == ARROW_BYTES) {
        fill_strings(s, f);
    } else {
        const size_t bytes = f->type.width > 0 ? f->length * f->type.width : (f->length + 7) / 8;
        uint8_t *values = allocate(s, bytes);

        random_fill(&s->random.source, values, bytes);
        for (uint64_t row = 0; f->type.width > 0 && row < f->length; row++)
            random_fixed(s, &f->type, values + row * f->type.width);
        f->values = values;
    }
    if (!f->type.is_uuid && below(s, 5) == 0)
        encode_dictionary(s, f);
}

/* A few fields are shorter than their parent needs. */
static struct arrow_field *add_field(struct sample *s, uint64_t length, uint64_t rows_per_null)
{
    struct arrow_field *f = &s->fields[s->field_count++];

    f->length = length - (length > 0 && below(s, 30) == 0);
    vector_init(&f->dictionary, (struct column_type){.kind = TYPE_STRING});
    if (below(s, 2))
        return f;
    uint8_t *validity = allocate(s, (f->length + 7) / 8);

    for (uint64_t row = 0; row < f->length; row++)
        validity[row / 8] |= (uint8_t)((below(s, rows_per_null) > 0) << row % 8);
    f->validity = validity;
    return f;
}

/* The offsets need not start at 0, as in a slice. Returns the number of elements. */
static uint64_t fill_offsets(struct sample *s, struct arrow_field *f)
{
    uint8_t *offsets = allocate(s, (f->length + 1) * f->type.width);
    uint32_t end = 0;

    for (uint64_t row = 0; row <= f->length; row++) {
        end += (uint32_t)below(s, ELEMENTS_MAX + 1);
        store_u32le(offsets + row * f->type.width, below(s, 200) == 0 ? UINT32_MAX : end);
    }
    f->values = offsets;
    return end;
}

static void add_value(struct sample *s, uint64_t length, unsigned depth);

/* A few fields have another name in Arrow, or only another case. */
static void add_members(struct sample *s, uint64_t length, unsigned depth)
{
    static const char *const NAMES[] = {"a", "b \"é\":", "col3"};
    static const char *const OTHER_NAMES[] = {"A", "a", "COL3"};

    for (uint64_t i = 0, count = 1 + below(s, COUNT(NAMES)); i < count; i++) {
        s->fields[s->field_count].name = slice_str((below(s, 10) > 0 ? NAMES : OTHER_NAMES)[i]);
        strcpy(s->tree[s->node_count].name, NAMES[i]);
        add_value(s, length, depth);
    }
}

static void add_entries(struct sample *s, uint64_t length, unsigned depth)
{
    struct arrow_field *entries = add_field(s, length, 100);

    entries->type.kind = entries->value_type.kind = ARROW_STRUCT;
    add_value(s, length, DEPTH_MAX);
    add_value(s, length, depth);
    entries->size = (uint32_t)(&s->fields[s->field_count] - entries);
}

static void add_value(struct sample *s, uint64_t length, unsigned depth)
{
    struct arrow_field *f = add_field(s, length, 8);
    struct type_node *node = &s->tree[s->node_count++];

    if (depth == DEPTH_MAX || (depth > 0 && below(s, 3) > 0)) {
        add_scalar(s, f, node);
    } else {
        f->type.kind = (enum arrow_kind)(ARROW_LIST + below(s, ARROW_STRUCT - ARROW_LIST + 1));
        f->type.width = f->type.kind == ARROW_FIXED_LIST ? (uint32_t)below(s, ELEMENTS_MAX + 1)
                                                         : 4 * (1 + (uint32_t)below(s, 2));
        f->value_type = f->type;
        node->type.kind = f->type.kind == ARROW_STRUCT ? TYPE_STRUCT
                          : f->type.kind == ARROW_MAP  ? TYPE_MAP
                                                       : TYPE_ARRAY;
        if (f->type.kind == ARROW_STRUCT)
            add_members(s, f->length, depth + 1);
        else if (f->type.kind == ARROW_MAP)
            add_entries(s, fill_offsets(s, f), depth + 1);
        else if (f->type.kind == ARROW_LIST)
            add_value(s, fill_offsets(s, f), depth + 1);
        else
            add_value(s, f->length * f->type.width, depth + 1);
    }
    f->size = (uint32_t)(&s->fields[s->field_count] - f);
    node->size = (uint32_t)(&s->tree[s->node_count] - node);
}

static struct sample *open_sample(uint64_t seed)
{
    struct sample *s = tg_must_calloc(1, sizeof *s);
    struct tg_errmsg msg;

    random_seeded_init(&s->random, seed);
    add_value(s, ROWS, 0);
    assert_int_equal(type_tree_validate(s->tree, s->node_count, &msg), 0);
    return s;
}

static void close_sample(struct sample *s)
{
    for (uint32_t i = 0; i < s->field_count; i++)
        vector_close(&s->fields[i].dictionary);
    for (uint32_t i = 0; i < s->block_count; i++)
        free(s->blocks[i]);
    free(s);
}

/* Copies rows [begin, begin + count), and sets `value` to that of `row`. */
static bool copy_value(const struct arrow_field *field, uint64_t begin, uint32_t count,
                       uint64_t row, const struct type_node *tree, const struct time_zone *zone,
                       struct buf *value)
{
    size_t bytes_left = 2 * STRING_BYTES_MAX;
    struct packed_column columns;
    struct vector out;

    vector_init(&out, tree->type);
    assert_int_equal(packed_column_open(&columns, tree), 0);
    const bool is_copied =
        arrow_nested_copy(field, begin, count, zone, &bytes_left, &columns, &out) == ARROW_COPIED;
    if (is_copied)
        buf_append(value, vector_bytes(&out, (uint32_t)(row - begin)).data,
                   vector_bytes(&out, (uint32_t)(row - begin)).len);
    assert_true(packed_column_memory(&columns) <= 4 * STRING_BYTES_MAX);
    packed_column_close(&columns);
    vector_close(&out);
    return is_copied;
}

/* A value may be copied only if a strict load converts its text without loss, and a lenient one must then
 * give the same bytes too. It is copied with the rows before it, if they allow that. Returns whether it was. */
static bool compare(const struct arrow_field *field, uint64_t row, const struct type_node *tree,
                    const struct time_zone *zone, uint64_t seed)
{
    struct type_rules rules = {.zone = zone, .strict = true, .notes_rounding = true, .tree = tree};
    struct buf copied = BUF_INIT, text = BUF_INIT, parsed = BUF_INIT;
    const bool is_copied = copy_value(field, 0, (uint32_t)row + 1, row, tree, zone, &copied) ||
                           copy_value(field, row, 1, row, tree, zone, &copied);
    const int result = arrow_field_print(field, row, true, &text);
    const bool is_exact =
        result == ARROW_IS_NULL ||
        (result == 0 && type_parse_nested(buf_slice(&text), &rules, &parsed) == TYPE_PARSED);

    if (is_copied && (!is_exact || !slice_equal(buf_slice(&copied), buf_slice(&parsed))))
        fail_msg("SEEDS=%" PRIu64 "-%" PRIu64 ": %.200s is copied, but not parsed (%d) to the same",
                 seed, seed, buf_cstr(&text), is_exact);
    if (is_copied && result == 0) {
        rules.strict = false;
        rules.only_fractions = seed % 2;
        assert_int_equal(type_parse_nested(buf_slice(&text), &rules, &parsed), TYPE_PARSED);
        assert_true(slice_equal(buf_slice(&copied), buf_slice(&parsed)));
    }
    buf_close(&copied);
    buf_close(&text);
    buf_close(&parsed);
    return is_copied;
}

static void test_copied_values_equal_parsed_ones(void **state)
{
    const struct sim_seeds seeds = sim_seeds_of(10000);
    struct time_zone zone;
    uint64_t copied = 0, refused = 0;

    (void)state;
    assert_int_equal(time_zone_open("America/New_York", &zone), 0);
    for (uint64_t seed = seeds.first; seed <= seeds.last; seed++) {
        struct sample *s = open_sample(seed), *other = open_sample(~seed);
        const struct type_node *trees[] = {s->tree, other->tree};

        for (size_t i = 0; i < COUNT(trees); i++) {
            if (!arrow_field_has_shape(s->fields, trees[i]))
                continue;
            for (uint64_t row = 0; row < ROWS; row++)
                ++*(compare(s->fields, row, trees[i], &zone, seed) ? &copied : &refused);
        }
        close_sample(s);
        close_sample(other);
    }
    time_zone_close(&zone);
    /* Both outcomes are common, unless a few seeds are being repeated. */
    assert_true(seeds.last - seeds.first < 1000 ||
                (copied > seeds.last - seeds.first && refused > seeds.last - seeds.first));
}

static void test_longest_value(void **state)
{
    static char text[STRING_BYTES_MAX];
    const struct type_node tree[] = {{.type.kind = TYPE_ARRAY, .size = 2},
                                     {.type.kind = TYPE_STRING, .size = 1}};
    const uint32_t longest = STRING_BYTES_MAX - strlen("[\"\"]");
    struct arrow_field fields[] = {
        {.type = {.kind = ARROW_FIXED_LIST, .width = 1}, .size = 2, .length = 1},
        {.type.kind = ARROW_FIXED_BYTES, .size = 1, .length = 1, .values = (const uint8_t *)text}};

    (void)state;
    memset(text, 'x', sizeof text);
    fields[0].value_type = fields[0].type;
    for (uint32_t len = longest; len <= longest + 1; len++) {
        fields[1].type.width = len;
        fields[1].value_type = fields[1].type;
        assert_int_equal(compare(fields, 0, tree, NULL, 0), len == longest);
    }
    /* NULLs take no space in Arrow. */
    fields[0].type.width = INT32_MAX;
    fields[1] = (struct arrow_field){.type.kind = ARROW_NULL, .size = 1, .length = INT32_MAX};
    struct buf out = BUF_INIT;

    assert_false(copy_value(fields, 0, 1, 0, tree, NULL, &out));
    buf_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_copied_values_equal_parsed_ones),
        cmocka_unit_test(test_longest_value),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
