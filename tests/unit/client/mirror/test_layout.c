/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the matching of columns against every short history of a table. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "client/mirror/layout.h"

enum { STEPS = 4, FIRST_COLUMNS = 3, COLUMNS_MAX = FIRST_COLUMNS + STEPS, INT4 = 23 };

/* A state of the catalog. All columns have one type, which is the hardest case. */
struct table {
    char names[COLUMNS_MAX + 1]; /* one letter for each column; '-' if it was dropped */
    uint32_t altered_by[COLUMNS_MAX];
};

static struct definition *define(const struct table *table, char nulled)
{
    struct buf text = BUF_INIT;

    buf_printf(&text, "{\"last_number\":%zu,\"dropped\":{\"0\":0", strlen(table->names));
    for (int i = 0; table->names[i] != '\0'; i++)
        if (table->names[i] == '-')
            buf_printf(&text, ",\"%d\":%u", i + 1, table->altered_by[i]);
    for (int i = 0; table->names[i] != '\0'; i++)
        if (table->names[i] != '-')
            buf_printf(
                &text,
                "%s{\"name\":\"%c\",\"number\":%d,\"altered_by\":%u,\"type\":%d,\"nulled\":%d}",
                i == 0 ? "},\"columns\":[" : ",", table->names[i], i + 1, table->altered_by[i],
                INT4, table->names[i] == nulled);
    buf_append_str(&text, "]}");
    struct definition *d = definition_parse(buf_cstr(&text));
    buf_close(&text);
    return d;
}

/* Returns whether the message for `table` is matched, and fails if that gives a wrong place. */
static bool match(const struct table *first, const struct table *table, const struct table *last,
                  uint32_t xid, char nulled)
{
    static struct pg_message relation;
    struct definition *earlier = define(first, nulled), *d = define(last, 0);
    int places[PG_COLUMNS_MAX], expected[COLUMNS_MAX];

    relation.column_count = 0;
    for (int i = 0; i < COLUMNS_MAX; i++) {
        const bool is_sent = table->names[i] != '\0' && table->names[i] != '-';

        expected[i] = is_sent ? (int)relation.column_count++ : -1;
        if (is_sent)
            relation.columns[expected[i]] =
                (struct pg_column){slice_of(&table->names[i], 1), INT4, true};
    }
    const bool is_matched = layout_match(d, earlier, &relation, xid, places);
    for (uint32_t i = 0; is_matched && i < d->count; i++)
        assert_int_equal(places[i], expected[d->columns[i].number - 1]);
    definition_free(earlier);
    definition_free(d);
    return is_matched;
}

/* Checks a write in each state of the history, and then extends it by each possible ADD, DROP or RENAME.
 * Transaction 2 * N makes state N. */
static void explore(struct table *history, uint32_t last)
{
    const struct table *now = &history[last];

    for (uint32_t i = 0; i <= last; i++) {
        const bool is_matched = match(history, &history[i], now, 2 * i + 1, 0);

        assert_true(is_matched || strchr(now->names, '-') != NULL);
        match(history, &history[i], now, 2 * i, 0);
        /* With a left-out column, not even a misleading order of transactions gives a wrong place. */
        match(history, &history[i], now, i % 2 * 100, 'b');
    }
    for (size_t column = 1; last < STEPS && column <= strlen(now->names); column++) {
        for (const char *name = "-abc"; *name != '\0' && now->names[column] != '-'; name++) {
            if (*name == '-' ? now->names[column] == '\0' : strchr(now->names, *name) != NULL)
                continue;
            history[last + 1] = *now;
            history[last + 1].names[column] = *name;
            history[last + 1].altered_by[column] = 2 * (last + 1);
            explore(history, last + 1);
        }
    }
}

static void test_no_history_gives_a_wrong_place(void **state)
{
    struct table history[STEPS + 1] = {{.names = "kab"}};

    (void)state;
    explore(history, 0);
}

static void test_names_decide_only_with_the_order_of_transactions(void **state)
{
    const struct table first = {.names = "ka"}, last = {"k-b", {0, 10, 10}};

    (void)state;
    assert_true(match(&first, &first, &last, 9, 0));
    assert_true(match(&first, &first, &last, UINT32_MAX, 0));
    assert_true(match(&first, &last, &last, 11, 0));
    assert_false(match(&first, &last, &last, 9, 0));
    assert_false(match(&first, &last, &last, 10, 0));
    assert_false(match(&first, &last, &last, 11, 'a'));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_history_gives_a_wrong_place),
        cmocka_unit_test(test_names_decide_only_with_the_order_of_transactions)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
