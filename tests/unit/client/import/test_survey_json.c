/* SPDX-License-Identifier: Apache-2.0 */
/* The work of finding the keys of JSON rows. */
#include "client/import/survey_json.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

enum { KEYS = 1000, ROWS = 100, STRIDE = 7 /* so no key follows the one that it did at first */ };

/* Returns the names that were compared. The keys start with `prefix`. */
static uint64_t examine(struct column_list *table, char prefix, uint32_t rows, uint32_t fields)
{
    struct buf headers = BUF_INIT, description = BUF_INIT;
    struct survey *s = calloc(1, sizeof *s);
    const struct survey_options options = {.ignore_unknown = true};

    assert_non_null(s);
    s->options = &options;
    s->table = table;
    s->ended = true;
    s->headers = &headers;
    s->description = &description;
    for (uint32_t row = 0; row < rows; row++) {
        for (uint32_t i = 0; i < KEYS; i++)
            buf_printf(&s->text, "%c\"%c%u\":1", i == 0 ? '{' : ',', prefix,
                       row == 0 ? i : (row + i * STRIDE) % KEYS);
        buf_append_str(&s->text, "}\n");
    }
    assert_int_equal(survey_json(s), 0);
    assert_int_equal(s->fields.count, fields);
    assert_null(s->repeated_key);
    const uint64_t compared = s->compared_names;

    buf_close(&s->text);
    buf_close(&s->fields.text);
    buf_close(&headers);
    buf_close(&description);
    free(s);
    return compared;
}

static void test_only_a_new_key_is_searched_among_the_columns(void **state)
{
    static struct column_list table = {.inferred = true};

    (void)state;
    examine(&table, 'k', 2, KEYS);
    table.inferred = false;
    const uint64_t first_row = examine(&table, 'k', 2, KEYS);

    assert_in_range(examine(&table, 'k', ROWS, KEYS), first_row, first_row + 2 * ROWS * KEYS);
    /* These keys have no column, and are ignored. */
    assert_in_range(examine(&table, 'x', ROWS, 0), first_row, first_row + 2 * ROWS * KEYS);
    column_list_close(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_new_key_is_searched_among_the_columns)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
