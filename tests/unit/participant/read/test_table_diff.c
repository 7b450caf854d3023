/* SPDX-License-Identifier: Apache-2.0 */
/* Differences between versions, and the tally behind those of DUPLICATE tables. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "participant/read/diff_tally.h"
#include "participant/read/feed.h"
#include "participant/read/revert_scan.h"
#include "participant/read/table_diff.h"
#include "tests/lib/read_node.h"

enum { ROWS = 2000, ROWS_PER_BLOCK = 50, BOTH = 3 };

struct fixture {
    struct loop_thread thread;
    struct read_node nodes[2];
    struct read_table table;
    struct buf text;
    struct hidden_loads hidden; /* of the read points */
};

/* Version 1 has the even keys. */
static void open_table(struct fixture *f, bool unique)
{
    static struct made_row rows[ROWS];

    *f = (struct fixture){0};
    loop_thread_open(&f->thread);
    read_node_open(&f->nodes[0], &f->thread, 1);
    read_node_open(&f->nodes[1], &f->thread, 2);
    read_table_open(&f->table, unique, 1, (struct read_node *[]){&f->nodes[0], &f->nodes[1]}, 2);
    for (int32_t i = 0; i < ROWS; i++)
        rows[i] = (struct made_row){.k = 2 * i, .v = i == ROWS / 2 ? "needle-Qz7" : "a"};
    read_table_load(&f->table, rows, ROWS, ROWS_PER_BLOCK, BOTH);
}

static void close_table(struct fixture *f)
{
    buf_close(&f->text);
    read_table_close(&f->table);
    read_node_close(&f->nodes[0]);
    read_node_close(&f->nodes[1]);
    loop_thread_close(&f->thread);
}

static void print_row(struct buf *text, char sign, struct diff_row row)
{
    int32_t k;

    if (row.columns == NULL)
        return;
    struct slice v = vector_bytes(&row.columns[1], row.row);
    memcpy(&k, vector_fixed(&row.columns[0], row.row), sizeof k);
    buf_printf(text, "%c%d%.*s", sign, k, (int)v.len, (const char *)v.data);
}

static int print_change(void *data, struct slice key, struct diff_row before, struct diff_row after)
{
    (void)key;
    print_row(data, '-', before);
    print_row(data, '+', after);
    return 0;
}

/* Compares with the latest version. Returns the changes, or the name of an error. */
static const char *diff_since(struct fixture *f, version_t before)
{
    struct msg_read_point_reply point;
    struct table_diff diff = {.read = {.point = &point,
                                       .column_count = 2,
                                       .columns = (uint32_t[]){1, 2},
                                       .tablet_count = 1,
                                       .tablets = (uint32_t[]){0}},
                              .before = before,
                              .after = f->table.version};

    buf_clear(&f->text);
    read_table_point(&f->table, diff.after, before, &point);
    hidden_loads_copy(&f->hidden, before, diff.after, &point.hidden);
    int err = table_diff_run(&f->nodes[0].context, &diff, print_change, &f->text, NULL);
    msg_read_point_reply_close(&point);
    return err != 0 ? tg_err_name(err) : buf_cstr(&f->text);
}

static const struct made_row few[] = {
    {.k = 2, .v = "b"}, {.k = 4, .v = "a"}, {.k = 7, .v = "c"}, {.k = 3990, .v = "d"}};

static void test_small_load_reads_only_its_blocks(void **state)
{
    (void)state;
    for (int unique = 0; unique < 2; unique++) {
        struct fixture f;

        open_table(&f, unique);
        assert_true(read_node_corrupt(&f.nodes[0], "needle-Qz7") > 0);
        assert_true(read_node_corrupt(&f.nodes[1], "needle-Qz7") > 0);
        read_table_load(&f.table, few, 4, 2, BOTH);
        assert_string_equal(diff_since(&f, 1),
                            unique ? "-2a+2b+7c-3990a+3990d" : "+2b+4a+7c+3990d");
        assert_string_equal(diff_since(&f, 0), "CORRUPT");
        close_table(&f);
    }
}

/* It has the old version, but does not know which keys the new one wrote. */
static void test_lagging_replica_serves_neither_side(void **state)
{
    struct fixture f;

    (void)state;
    open_table(&f, true);
    read_table_load(&f.table, few, 1, 2, 2);
    assert_string_equal(diff_since(&f, 1), "-2a+2b");
    close_table(&f);
}

static void test_truncate_deletes_unwritten_keys(void **state)
{
    struct fixture f;

    (void)state;
    open_table(&f, true);
    read_table_truncate(&f.table);
    read_table_load(&f.table, few, 3, 2, BOTH);
    read_table_truncate(&f.table);
    read_table_load(&f.table, few + 1, 3, 2, BOTH);
    assert_string_equal(diff_since(&f, 3), "-2b+3990d");
    close_table(&f);
}

static void test_reverted_load_differs(void **state)
{
    struct fixture f;

    (void)state;
    open_table(&f, false);
    read_table_load(&f.table, few, 2, 2, BOTH);
    read_table_load(&f.table, few + 2, 1, 2, BOTH);
    f.hidden = (struct hidden_loads){.count = 1, .list = &(struct hidden_load){2, 3, 0}};
    assert_string_equal(diff_since(&f, 2), "-2b-4a+7c");
    assert_string_equal(diff_since(&f, 1), "+7c");
    close_table(&f);
}

static int print_images(void *data, partition_id partition, const struct vector *columns,
                        uint32_t rows)
{
    (void)partition;
    for (uint32_t row = 0; row < rows; row++)
        print_row(data, columns[2].fixed[row] != 0 ? '-' : '+', (struct diff_row){columns, row});
    return 0;
}

/* The local replica lacks version 3, and no replica can read the block in the middle of the table. */
static void test_revert_reads_only_its_keys_and_sees_later_writes(void **state)
{
    struct fixture f;
    struct msg_read_point_reply point;

    (void)state;
    open_table(&f, true);
    assert_true(read_node_corrupt(&f.nodes[0], "needle-Qz7") > 0);
    assert_true(read_node_corrupt(&f.nodes[1], "needle-Qz7") > 0);
    read_table_load(&f.table, few, 4, 2, BOTH);
    read_table_load(&f.table, few, 1, 2, 2);
    read_table_point(&f.table, 3, 1, &point);
    const struct msg_revert request = {.version = 2,
                                       .written = 2,
                                       .base = 1,
                                       .passed_count = 1,
                                       .passed = &(version_t){2},
                                       .limit = 5};
    for (size_t bytes = 1; bytes < 1000; bytes *= 3) { /* chunks of one key, up to all */
        const struct revert_scan scan = {&f.nodes[0].context, &point, &request, NULL, bytes};
        struct msg_revert_reply reply = {0};

        assert_int_equal(revert_scan_count(&scan, &reply, NULL), 0);
        assert_true(reply.reverted == 3 && reply.skipped == 1);
        assert_string_equal(buf_cstr(&reply.keys), "{\"_version\":3,\"k\":2}");
        buf_clear(&f.text);
        assert_int_equal(revert_scan_images(&scan, print_images, &f.text, NULL), 0);
        assert_string_equal(buf_cstr(&f.text), "+4a-7+3990a");
        msg_revert_reply_close(&reply);
    }
    msg_read_point_reply_close(&point);
    close_table(&f);
}

/* Versions 2 and 4 write key 2, and version 3 writes another. */
static void test_revert_passes_an_earlier_reverted_load(void **state)
{
    struct fixture f;
    struct msg_read_point_reply point;

    (void)state;
    open_table(&f, true);
    for (int i = 0; i < 3; i++)
        read_table_load(&f.table, few + i % 2, 1, 2, BOTH);
    read_table_point(&f.table, 4, 1, &point);
    const struct msg_revert request = {
        .version = 4, .written = 4, .base = 1, .passed_count = 2, .passed = (version_t[]){2, 4}};
    const struct revert_scan scan = {&f.nodes[0].context, &point, &request, NULL, 1 << 20};
    assert_int_equal(revert_scan_images(&scan, print_images, &f.text, NULL), 0);
    assert_string_equal(buf_cstr(&f.text), "+2a");
    msg_read_point_reply_close(&point);
    close_table(&f);
}

/* Version 2 is reverted already, so the keys of version 4 are replayed. Version 3 makes the first
 * one grow until the others must leave the chunk. */
static void test_revert_replays_keys_in_chunks(void **state)
{
    struct fixture f;
    struct msg_read_point_reply point;
    char wide[400] = {0}, expected[420];
    const struct made_row bad[] = {{.k = 2, .v = "x"}, {.k = 4, .v = "x"}, {.k = 6, .v = "x"}};

    (void)state;
    memset(wide, 'w', sizeof wide - 1);
    snprintf(expected, sizeof expected, "+2%s+4a+6b", wide);
    open_table(&f, true);
    read_table_load(&f.table, bad, 3, 2, BOTH);
    read_table_load(&f.table, (struct made_row[]){{.k = 2, .v = wide}, {.k = 6, .v = "b"}}, 2, 2,
                    BOTH);
    read_table_load(&f.table, bad, 3, 2, BOTH);
    read_table_point(&f.table, 4, 1, &point);
    const struct msg_revert request = {
        .version = 4, .written = 4, .base = 1, .passed_count = 2, .passed = (version_t[]){2, 4}};
    const struct revert_scan scan = {&f.nodes[0].context, &point, &request, NULL, sizeof wide};
    assert_int_equal(revert_scan_images(&scan, print_images, &f.text, NULL), 0);
    assert_string_equal(buf_cstr(&f.text), expected);
    msg_read_point_reply_close(&point);
    close_table(&f);
}

static void test_revert_replays_nothing_from_before_a_truncation(void **state)
{
    struct fixture f;
    struct msg_read_point_reply point;

    (void)state;
    open_table(&f, true);
    read_table_truncate(&f.table);
    read_table_load(&f.table, few, 1, 2, BOTH);
    read_table_point(&f.table, 3, 1, &point);
    const struct msg_revert request = {
        .version = 3,
        .written = 3,
        .base = 1,
        .passed_count = 1,
        .passed = &(version_t){3},
        .emptied_count = 1,
        .emptied = &(struct revert_emptied){point.partitions.list[0].id, 2}};
    const struct revert_scan scan = {&f.nodes[0].context, &point, &request, NULL, 1 << 20};
    assert_int_equal(revert_scan_images(&scan, print_images, &f.text, NULL), 0);
    assert_memory_equal(buf_cstr(&f.text), "-2", 2);
    msg_read_point_reply_close(&point);
    close_table(&f);
}

/* Version 3 stands for a revert that has left the second key of version 2 as it was. */
static void test_recount_reports_keys_that_differ_from_their_replay(void **state)
{
    struct fixture f;
    struct msg_read_point_reply point;
    struct msg_revert_reply reply = {0};

    (void)state;
    open_table(&f, true);
    read_table_load(&f.table, (struct made_row[]){{.k = 2, .v = "x"}, {.k = 4, .v = "x"}}, 2, 2,
                    BOTH);
    read_table_load(&f.table, &(struct made_row){.k = 2, .v = "a"}, 1, 2, BOTH);
    read_table_point(&f.table, 3, 1, &point);
    const struct msg_revert request = {.version = 2,
                                       .is_recount = true,
                                       .written = 2,
                                       .base = 1,
                                       .passed_count = 1,
                                       .passed = &(version_t){2},
                                       .limit = 5};
    const struct revert_scan scan = {&f.nodes[0].context, &point, &request, NULL, 1 << 20};
    assert_int_equal(revert_scan_count(&scan, &reply, NULL), 0);
    assert_true(reply.reverted == 1 && reply.skipped == 1 && reply.inexact == 1);
    assert_string_equal(buf_cstr(&reply.keys), "{\"_version\":1,\"_inexact\":true,\"k\":4}");
    msg_revert_reply_close(&reply);
    msg_read_point_reply_close(&point);
    close_table(&f);
}

/* The read point lists one tablet many times. */
static void test_revert_counts_the_tablets_that_it_would_write(void **state)
{
    struct fixture f;
    struct msg_read_point_reply point;

    (void)state;
    open_table(&f, true);
    read_table_load(&f.table, few, 1, 2, BOTH);
    read_table_point(&f.table, 2, 1, &point);
    point.tablets = realloc(point.tablets, (LOAD_TABLETS_MAX + 1) * sizeof *point.tablets);
    for (uint32_t i = 1; i <= LOAD_TABLETS_MAX; i++)
        point.tablets[i] = point.tablets[0];
    point.tablet_count = point.partitions.list[0].bucket_count = LOAD_TABLETS_MAX + 1;
    const struct msg_revert request = {
        .version = 2, .written = 2, .base = 1, .passed_count = 1, .passed = &(version_t){2}};
    const struct revert_scan scan = {&f.nodes[0].context, &point, &request, NULL, 1 << 20};
    struct msg_revert_reply reply = {0};
    assert_int_equal(revert_scan_count(&scan, &reply, NULL), TG_TOO_LARGE);
    assert_int_equal(reply.reverted, LOAD_TABLETS_MAX + 1);
    msg_revert_reply_close(&reply);
    msg_read_point_reply_close(&point);
    close_table(&f);
}

static void keep_token(void *data, const struct msg_read_point_reply *point, const char *token)
{
    (void)point;
    buf_clear(data);
    buf_append_str(data, token);
}

static void test_database_page_ends_with_a_transaction(void **state)
{
    static const struct read_request request = {.kind = READ_CHANGES,
                                                .of_database = true,
                                                .mode = FEED_CDC,
                                                .limit = 1,
                                                .format = RESULT_CSV};
    struct read_point_table tables[] = {{.name = "a"}, {.name = "b"}};
    struct msg_read_database_reply point = {
        .database = 9, .until_us = read_table_time(3), .table_count = 2, .tables = tables};
    struct buf token = BUF_INIT;
    struct read_sink sink = {.describe = keep_token, .data = &token};
    struct fixture f;

    (void)state;
    open_table(&f, true);
    read_table_load(&f.table, few, 3, 2, BOTH);
    read_table_load(&f.table, few, 4, 2, BOTH);
    read_table_point(&f.table, 3, 1, &tables[0].point);
    tables[1].point = tables[0].point;
    assert_int_equal(
        feed_run_database(&f.nodes[0].context, &request, &point, &sink, &f.text, NULL, NULL), 0);
    assert_string_equal(buf_cstr(&f.text), "\"a\",2,2000,update,2,b\n\"a\",2,2000,insert,7,c\n"
                                           "\"b\",2,2000,update,2,b\n\"b\",2,2000,insert,7,c\n");
    assert_string_equal(buf_cstr(&token), "3.9.2000");
    msg_read_point_reply_close(&tables[0].point);
    buf_close(&token);
    close_table(&f);
}

/* Row i occurs i % 3 times before and i % 4 times after. */
static void test_tally_is_exact_in_little_memory(void **state)
{
    enum { DISTINCT = 200 };
    struct diff_tally tally = {.entries_max = 16};
    int surplus[DISTINCT] = {0};
    int ranges = 0;

    (void)state;
    do {
        for (int sign = -1; sign <= 1; sign += 2)
            for (int i = 0; i < DISTINCT; i++)
                for (int n = 0; n < (sign < 0 ? i % 3 : i % 4); n++)
                    assert_int_equal(diff_tally_add(&tally, digest_of(&i, sizeof i), sign), 0);
        diff_tally_finish(&tally);
        for (int sign = -1; sign <= 1; sign += 2)
            for (int i = 0; i < DISTINCT; i++)
                while (diff_tally_take(&tally, digest_of(&i, sizeof i), sign))
                    surplus[i] += sign;
        ranges++;
    } while (diff_tally_next_range(&tally));
    for (int i = 0; i < DISTINCT; i++)
        assert_int_equal(surplus[i], i % 4 - i % 3);
    assert_true(ranges > 8);
    diff_tally_close(&tally);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_small_load_reads_only_its_blocks),
        cmocka_unit_test(test_lagging_replica_serves_neither_side),
        cmocka_unit_test(test_truncate_deletes_unwritten_keys),
        cmocka_unit_test(test_reverted_load_differs),
        cmocka_unit_test(test_revert_reads_only_its_keys_and_sees_later_writes),
        cmocka_unit_test(test_revert_passes_an_earlier_reverted_load),
        cmocka_unit_test(test_revert_replays_keys_in_chunks),
        cmocka_unit_test(test_revert_replays_nothing_from_before_a_truncation),
        cmocka_unit_test(test_recount_reports_keys_that_differ_from_their_replay),
        cmocka_unit_test(test_revert_counts_the_tablets_that_it_would_write),
        cmocka_unit_test(test_database_page_ends_with_a_transaction),
        cmocka_unit_test(test_tally_is_exact_in_little_memory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
