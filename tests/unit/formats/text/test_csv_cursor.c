/* SPDX-License-Identifier: Apache-2.0 */
/* A cursor returns the rows of csv_row_split, for any text. */
#include "formats/text/csv_cursor.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/base/random.h"

enum { COLUMNS = 8, ROUNDS = 400 };

static const char *pick(struct random_seeded *seeded, const char *const *choices, size_t count)
{
    return choices[random_below(&seeded->source, count)];
}

/* Some texts have rows with more fields than a scan finds, or more bytes than it reads. */
static void make_text(struct random_seeded *seeded, struct buf *text)
{
    static const char *const fields[] = {"",        "1",        "some words", "\"\"",
                                         "\"a,b\"", "\"a\nb\"", "\"a\"\"b\"", "\"a\"b",
                                         "\"a\"\r", "\\N"};
    static const char *const strays[] = {"\"", "\\", "\\\"", "\\,", "\\\n", "\n"};
    const uint64_t size = random_below(&seeded->source, 2u << random_below(&seeded->source, 17));
    const uint64_t width = random_below(&seeded->source, 8) == 0 ? 5000 : COLUMNS / 2;
    const uint64_t stray_odds = 2u << random_below(&seeded->source, 18);

    while (text->len < size) {
        buf_append_str(text, pick(seeded, fields, sizeof fields / sizeof fields[0]));
        if (random_below(&seeded->source, stray_odds) == 0)
            buf_append_str(text, pick(seeded, strays, sizeof strays / sizeof strays[0]));
        if (random_below(&seeded->source, 20000) == 0)
            buf_printf(text, "%40000s", "");
        buf_append_u8(text, random_below(&seeded->source, width) == 0 ? '\n' : ',');
    }
    text->len = size;
}

/* In a regular row, a field that begins and ends with a quote has only doubled quotes in between. */
static void check_regular(const struct csv_format *format, const uint8_t *field, size_t len)
{
    assert_true(format->escape < 0 || memchr(field, format->escape, len) == NULL);
    if (len == 0 || field[0] != format->enclose || field[len - 1] != format->enclose)
        return;
    assert_true(len >= 2);
    for (size_t i = 1; i < len - 1; i++)
        if (field[i] == format->enclose)
            assert_true(++i < len - 1 && field[i] == format->enclose);
}

/* Counts the rows in rows[is_regular]. */
static void compare(const struct csv_format *format, struct slice text, bool final, size_t rows[2])
{
    static struct csv_cursor cursor;
    uint32_t begins[COLUMNS], ends[COLUMNS];
    struct csv_row row;
    size_t at = 0;

    csv_cursor_init(&cursor, format, text.data, at, text.len, final);
    for (; csv_row_split(format, text.data, at, text.len, final, begins, ends, &row);
         at = row.next) {
        assert_true(csv_cursor_next(&cursor));
        assert_int_equal(cursor.row.end, row.end);
        assert_int_equal(cursor.row.next, row.next);
        assert_int_equal(cursor.row.found, row.found);
        assert_int_equal(cursor.row.open, row.open);
        for (uint32_t i = 0; i < row.found && i < COLUMNS; i++) {
            assert_int_equal(cursor.begins[i], begins[i]);
            assert_int_equal(cursor.ends[i], ends[i]);
            if (cursor.is_regular)
                check_regular(format, text.data + begins[i], ends[i] - begins[i]);
        }
        rows[cursor.is_regular]++;
    }
    assert_false(csv_cursor_next(&cursor));
    assert_int_equal(cursor.row.next, at);
}

static void test_rows_are_those_of_the_slow_path(void **state)
{
    static const struct load_separator separators[] = {{.bytes = ",", .len = 1},
                                                       {.bytes = ",", .len = 1},
                                                       {.bytes = ",", .len = 1},
                                                       {.bytes = ",1", .len = 2},
                                                       {.bytes = "\"", .len = 1}};
    struct random_seeded seeded;
    size_t rows[2] = {0};

    (void)state;
    random_seeded_init(&seeded, 1);
    for (int round = 0; round < ROUNDS; round++) {
        const struct csv_format format = {.column = separators[round % 5],
                                          .line = {.bytes = "\n", .len = 1},
                                          .enclose = round % 4 == 0 ? -1 : '"',
                                          .escape = round % 3 == 0 ? '\\' : -1,
                                          .columns = COLUMNS};
        struct buf text = BUF_INIT;

        make_text(&seeded, &text);
        const size_t len = text.len;
        for (int i = 0; i < CSV_SCAN_PADDING; i++)
            buf_append_u8(&text, (uint8_t) "\",\n"[(round + i) % 3]);
        compare(&format, slice_of(text.data, len), false, rows);
        compare(&format, slice_of(text.data, len), true, rows);
        buf_close(&text);
    }
    assert_true(rows[false] > 10000 && rows[true] > 10000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_rows_are_those_of_the_slow_path)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
