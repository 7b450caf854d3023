/* SPDX-License-Identifier: Apache-2.0 */
/* Tests statement parsing and error positions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "sql/expr/like.h"
#include "sql/parser/statement.h"

static int parse(const char *text, struct statement *stmt, struct tg_errmsg *msg)
{
    memset(msg, 0, sizeof *msg);
    return statement_parse(text, strlen(text), stmt, msg);
}

static void test_create_table(void **state)
{
    struct statement stmt;
    struct tg_errmsg msg;

    (void)state;
    assert_int_equal(
        parse("CREATE TABLE IF NOT EXISTS `shop`.orders (\n"
              "  id BIGINT NOT NULL COMMENT 'the key',\n"
              "  day DATE NULL DEFAULT '2020-01-01', -- a comment\n"
              "  name VARCHAR(20) DEFAULT NULL,\n"
              "  price DECIMAL(15, 2) NOT NULL DEFAULT -1.5,\n"
              "  at DATETIME(3) DEFAULT CURRENT_TIMESTAMP(3),\n"
              "  seen DATETIME DEFAULT CURRENT_TIMESTAMP\n"
              ") ENGINE=OLAP UNIQUE KEY(id, day) COMMENT \"it's\"\n"
              "DISTRIBUTED BY HASH(id) BUCKETS 4\n"
              "PROPERTIES (\"replication_num\" = \"3\", 'write_quorum'='all', "
              "\"storage_medium\"=\"SSD\", 'time_series_compaction_level_threshold'='1');",
              &stmt, &msg),
        0);
    assert_int_equal(stmt.kind, STATEMENT_CREATE_TABLE);
    assert_true(stmt.if_exists);
    assert_string_equal(stmt.db, "shop");
    assert_string_equal(stmt.table, "orders");
    assert_int_equal(stmt.schema.column_count, 6);
    assert_int_equal(stmt.schema.key_model, KEY_UNIQUE);
    assert_int_equal(stmt.schema.key_count, 2);
    assert_true(stmt.schema.columns[1].is_key);
    assert_false(stmt.schema.columns[2].is_key);
    assert_false(stmt.schema.columns[0].nullable);
    assert_true(stmt.schema.columns[1].nullable);
    assert_string_equal(stmt.schema.columns[1].default_text, "2020-01-01");
    assert_string_equal(stmt.schema.columns[3].default_text, "-1.5");
    assert_int_equal(stmt.schema.columns[2].default_kind, DEFAULT_NULL);
    assert_int_equal(stmt.schema.columns[4].default_kind, DEFAULT_NOW);
    assert_int_equal(stmt.schema.columns[5].default_kind, DEFAULT_NOW);
    assert_int_equal(stmt.schema.columns[4].type.scale, 3);
    assert_int_equal(stmt.schema.columns[3].type.precision, 15);
    assert_string_equal(stmt.schema.columns[0].comment, "the key");
    assert_string_equal(stmt.comment, "it's");
    assert_int_equal(stmt.bucket_count, 4);
    assert_int_equal(stmt.distribution_count, 1);
    assert_int_equal(stmt.replication, 3);
    assert_true(stmt.write_all);
    statement_close(&stmt);
}

static void test_default_key(void **state)
{
    struct statement stmt;
    struct tg_errmsg msg;

    (void)state;
    assert_int_equal(
        parse("create table t (a int, b double, c int) distributed by hash(c)", &stmt, &msg), 0);
    assert_int_equal(stmt.schema.key_model, KEY_DUPLICATE);
    assert_int_equal(stmt.schema.key_count, 1);
    assert_int_equal(stmt.bucket_count, DDL_BUCKETS_DEFAULT);
    assert_int_equal(stmt.replication, 0);
    statement_close(&stmt);
}

static void test_other_statements(void **state)
{
    struct statement stmt;
    struct tg_errmsg msg;

    (void)state;
    assert_int_equal(parse("create database if not exists d", &stmt, &msg), 0);
    assert_int_equal(stmt.kind, STATEMENT_CREATE_DATABASE);
    assert_int_equal(parse("DROP DATABASE IF EXISTS d FORCE;", &stmt, &msg), 0);
    assert_true(stmt.force && stmt.if_exists && stmt.kind == STATEMENT_DROP_DATABASE);
    assert_int_equal(parse("drop table d.t", &stmt, &msg), 0);
    assert_string_equal(stmt.db, "d");
    assert_int_equal(parse("truncate table t", &stmt, &msg), 0);
    assert_int_equal(stmt.kind, STATEMENT_TRUNCATE_TABLE);
    assert_int_equal(parse("show databases like 'a%'", &stmt, &msg), 0);
    assert_int_equal(stmt.filter, STATEMENT_FILTER_LIKE);
    assert_int_equal(parse("SHOW FULL TABLES FROM d", &stmt, &msg), 0);
    assert_string_equal(stmt.db, "d");
    assert_int_equal(parse("SHOW TRANSACTION FROM d WHERE label LIKE 'x%'", &stmt, &msg), 0);
    assert_int_equal(stmt.filter, STATEMENT_FILTER_LIKE);
    assert_string_equal(stmt.pattern, "x%");
    assert_int_equal(parse("SHOW TRANSACTION WHERE id = 12", &stmt, &msg), 0);
    assert_int_equal(stmt.filter_id, 12);
    assert_int_equal(parse("SHOW TRANSACTION WHERE status='visible'", &stmt, &msg), 0);
    assert_int_equal(stmt.filter, STATEMENT_FILTER_STATUS);
}

static void test_error_positions(void **state)
{
    static const struct {
        const char *text;
        int err;
        const char *message;
    } cases[] = {
        {"", TG_SYNTAX,
         "line 1, column 1: expected a statement such as SELECT, CREATE or SHOW, "
         "found the end of the statement"},
        {"MERGE 1", TG_SYNTAX,
         "line 1, column 1: expected a statement such as SELECT, CREATE or SHOW, found "
         "'MERGE'"},
        {"CREATE TABLE t (a INT,\n b WRONG) DISTRIBUTED BY HASH(a)", TG_SYNTAX,
         "line 2, column 4: expected a column type, found 'WRONG'"},
        {"CREATE TABLE t (a INT,\n b HLL) DISTRIBUTED BY HASH(a)", TG_UNSUPPORTED,
         "line 2, column 4: the type HLL is not supported"},
        {"CREATE TABLE t (a INT) DISTRIBUTED BY HASH(b)", TG_INVALID,
         "line 1, column 44: unknown column 'b'"},
        {"CREATE TABLE t (a INT) DISTRIBUTED BY HASH(a) BUCKETS 0", TG_INVALID,
         "line 1, column 56: a table needs at least one bucket"},
        {"CREATE TABLE t (a INT) DISTRIBUTED BY HASH(a) BUCKETS 99999999999999999999999",
         TG_INVALID, "line 1, column 55: the number of buckets is larger than 1024"},
        {"CREATE TABLE t (a INT) DISTRIBUTED BY HASH(a) PROPERTIES ('in_memory'='false',\n"
         "'replication_nun'='1')",
         TG_INVALID, "line 2, column 1: unknown property 'replication_nun'"},
        {"CREATE TABLE t (a INT) DISTRIBUTED BY HASH(a) PROPERTIES ('replication_num'='4')",
         TG_INVALID, "line 1, column 59: replication_num must be 1 to 3"},
        {"CREATE TABLE t (a INT) DISTRIBUTED BY HASH(a) PROPERTIES "
         "('dynamic_partition.enabel'='true')",
         TG_INVALID, "line 1, column 59: unknown property 'dynamic_partition.enabel'"},
        {"SHOW TRANSACTION WHERE status = 'visble'", TG_INVALID,
         "line 1, column 33: status must be prepare, precommitted, committed, visible or aborted"},
        {"DROP TABLE 'x'", TG_SYNTAX, "line 1, column 12: expected a table name, found ''x''"},
        {"DROP TABLE `x", TG_SYNTAX, "line 1, column 12: unterminated quoted text"},
        {"DROP TABLE a b", TG_SYNTAX,
         "line 1, column 14: expected the end of the statement, found 'b'"},
        {"CREATE DATABASE aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggggg",
         TG_INVALID,
         "line 1, column 17: the name 'aaaaaaaaaabbbbbbbbbbccccccccccdddddddddd…' is longer than "
         "64 "
         "bytes"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct statement stmt;
        struct tg_errmsg msg;

        assert_int_equal(parse(cases[i].text, &stmt, &msg), cases[i].err);
        assert_string_equal(msg.text, cases[i].message);
    }
}

static void test_truncated_statements(void **state)
{
    static const char text[] =
        "CREATE TABLE IF NOT EXISTS `d`.t (a INT NOT NULL DEFAULT '7' COMMENT 'x', b "
        "DECIMAL(9,2)) UNIQUE KEY(a) DISTRIBUTED BY HASH(a) BUCKETS 3";

    (void)state;
    for (size_t len = 0; len < sizeof text - 1; len++) {
        struct statement stmt;
        struct tg_errmsg msg;

        if (statement_parse(text, len, &stmt, &msg) == 0)
            statement_close(&stmt); /* valid without BUCKETS */
    }
}

static void test_like(void **state)
{
    (void)state;
    assert_true(like_matches("%", "", false));
    assert_true(like_matches("a%c", "abbc", false));
    assert_true(like_matches("a%c", "acbc", false));
    assert_false(like_matches("a%c", "abb", false));
    assert_true(like_matches("_b_", "abc", false));
    assert_false(like_matches("_b_", "ab", false));
    assert_true(like_matches("a\\_c", "a_c", false));
    assert_false(like_matches("a\\_c", "abc", false));
    assert_true(like_matches("%x%y%", "1x2y3", false));
    assert_false(like_matches("", "a", false));
}

static void test_key_attribute(void **state)
{
    struct statement stmt;
    struct tg_errmsg msg;

    (void)state;
    assert_int_equal(
        parse("CREATE TABLE d.1t (a INT KEY, 7d INT,) DISTRIBUTED BY HASH(a)", &stmt, &msg), 0);
    assert_int_equal(stmt.schema.key_count, 1);
    assert_string_equal(stmt.schema.columns[1].name, "7d");
    statement_close(&stmt);
}

/* Each case is the rest of a statement, and the type of its first column. */
static void test_meaning_of_types_follows_the_form(void **state)
{
    static const char *const cases[][2] = {
        {"VARCHAR(5))", "VARCHAR(20)"},
        {"VARCHAR(5), u INT UNSIGNED)", "VARCHAR(20)"},
        {"VARCHAR(5), INDEX i (c))", "VARCHAR(20)"},
        {"VARCHAR(5)) DUPLICATE KEY(c)", "VARCHAR(5)"},
        {"VARCHAR(5)) DISTRIBUTED BY RANDOM", "VARCHAR(5)"},
        {"VARCHAR(5), u INT UNSIGNED) PROPERTIES ()", "VARCHAR(5)"},
        {"VARCHAR(5)) ENGINE=InnoDB", "VARCHAR(20)"},
        {"VARCHAR(5) PRIMARY KEY)", "VARCHAR(20)"},
        {"VARCHAR(5) PRIMARY KEY) ENGINE=OLAP", "VARCHAR(5)"},
        {"VARCHAR(5) CHARSET utf8mb4 COLLATE utf8mb4_bin) ENGINE=OLAP", "VARCHAR(20)"},
        {"NATIONAL CHAR VARYING(5), KEY (c))", "VARCHAR(20)"},
        {"VARCHAR(5) CHARACTER SET binary)", "VARBINARY(5)"},
        {"VARCHAR(5), key INT, check DATE)", "VARCHAR(20)"},
        {"VARCHAR(5), date DATE, KEY date (date))", "VARCHAR(20)"},
        {"VARCHAR(20000)) CHARSET latin1", "STRING"},
        {"CHAR(64) UNIQUE)", "VARCHAR(256)"},
        {"BOOL) ENGINE=OLAP", "BOOLEAN"},
        {"BOOL)", "TINYINT"},
        {"SET('a', 'bc'))", "VARCHAR(4)"},
        {"TINYINT UNSIGNED AUTO_INCREMENT)", "BIGINT"},
        {"SERIAL AUTO_INCREMENT NOT NULL)", "BIGINT"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf type = BUF_INIT;
        char text[256];
        struct statement stmt;
        struct tg_errmsg msg;

        snprintf(text, sizeof text, "CREATE TABLE t (c %s", cases[i][0]);
        if (parse(text, &stmt, &msg) != 0)
            fail_msg("%s: %s", text, msg.text);
        schema_print_type(&stmt.schema.columns[schema_declared(&stmt.schema, 0)], &type);
        assert_string_equal(buf_cstr(&type), cases[i][1]);
        buf_close(&type);
        statement_close(&stmt);
    }
}

static void test_columns_of_clauses_follow_a_moved_key(void **state)
{
    struct statement stmt;
    struct tg_errmsg msg;

    (void)state;
    assert_int_equal(parse("CREATE TABLE t (a INT, b DATE, c INT, d INT) UNIQUE KEY(d, b) "
                           "PARTITION BY RANGE(b) () DISTRIBUTED BY HASH(d)",
                           &stmt, &msg),
                     0);
    assert_string_equal(stmt.schema.columns[stmt.distribution[0]].name, "d");
    assert_string_equal(stmt.schema.columns[stmt.partitions.columns[0]].name, "b");
    for (uint32_t n = 0; n < 4; n++) {
        const uint32_t index = schema_declared(&stmt.schema, n);

        assert_int_equal(stmt.schema.columns[index].name[0], 'a' + n);
        assert_int_equal(schema_position(&stmt.schema, index), n);
    }
    assert_int_equal(record_level(schema_record, &stmt.schema), 2);
    statement_close(&stmt);
}

static void test_rejected_definitions(void **state)
{
    static const char *const cases[][2] = {
        {"v INT SUM, w INT)", "'w' needs SUM"},
        {"v INT SUM) UNIQUE KEY(k)", "SUM is only for value columns"},
        {"v INT) AGGREGATE KEY(k)", "needs SUM"},
        {"v DATE SUM) AGGREGATE KEY(k)", "numeric"},
        {"v JSON MAX) AGGREGATE KEY(k)", "MIN and MAX require"},
        {"v INT) PROPERTIES ('function_column.sequence_col'='v')", "requires a UNIQUE"},
        {"v INT) UNIQUE KEY(k) PROPERTIES ('function_column.sequence_col'='w')", "unknown"},
        {"v INT) UNIQUE KEY(k) PROPERTIES ('function_column.sequence_col'='k')", "outside the key"},
        {"v INT) UNIQUE KEY(k) PROPERTIES ('function_column.sequence_type'='float')", "integer"},
        {"v INT) UNIQUE KEY(k) PROPERTIES ('function_column.sequence_type'='int x')", "unknown"},
        {"v LARGEINT AUTO_INCREMENT)", "requires BIGINT NOT NULL"},
        {"v BIGINT AUTO_INCREMENT NULL)", "requires BIGINT NOT NULL"},
        {"v BIGINT AUTO_INCREMENT, w BIGINT AUTO_INCREMENT)", "one column"},
        {"v ARRAY<BITMAP>)", "BITMAP is not supported"},
        {"v ARRAY<JSON>)", "cannot be element types"},
        {"v ARRAY<DECIMAL(50)>)", "precision"},
        {"v ARRAY<INT> DEFAULT '[x]')", "is not valid"},
        {"v ARRAY<INT>) UNIQUE KEY(k, v)", "ARRAY cannot be a key"},
        {"v ARRAY<ARRAY<ARRAY<ARRAY<ARRAY<ARRAY<ARRAY<ARRAY<ARRAY<ARRAY<INT", "9 deep"},
        {"v MAP<INT>)", "number of element types"},
        {"v MAP<ARRAY<INT>,INT>)", "key of a MAP"},
        {"v STRUCT<a:INT,A:INT>)", "more than once"},
        {"v INT ON UPDATE CURRENT_TIMESTAMP)", "DATE and DATETIME"},
        {"v INT PRIMARY KEY, PRIMARY KEY (k))", "only one PRIMARY KEY"},
        {"v INT PRIMARY KEY) UNIQUE KEY(k)", "conflicts with the key clause"},
        {"v INT, PRIMARY KEY (k)) DUPLICATE KEY(k)", "conflicts with the key clause"},
        {"v TEXT, PRIMARY KEY (k, v(9)))", "on a prefix"},
        {"v INT) DEFAULT CHARSET=binary", "cannot be binary"},
        {"v BIT(65))", "larger than 64"},
        {"v VARBINARY(1) DEFAULT X'0000')", "too long"},
        {"v TEXT DEFAULT X'FF')", "not valid UTF-8"},
        {"v BLOB DEFAULT X'F')", "pairs of hexadecimal digits"},
        {"v ARRAY<BLOB>)", "cannot be an element type"},
        {"v INT GENERATED ALWAYS AS (k))", "GENERATED ALWAYS AS is not supported"},
        {"v INT AS (k))", "generated column"},
        {"v LARGEINT UNSIGNED)", "cannot be UNSIGNED"},
        {"v AGG_STATE<sum(int)>)", "AGG_STATE is not supported"},
        {"v INT) ENGINE=mysql", "ENGINE=mysql is not supported"},
        {"v INT) UNIQUE KEY(k) CLUSTER BY (w)", "unknown column 'w'"},
        {"v INT) UNIQUE KEY(k) DUPLICATE KEY(k)", "conflicts"},
        {"v INT KEY) UNIQUE KEY(k)", "'v' is marked KEY"},
        {"v INT) /* UNIQUE KEY(k)", "unterminated comment"},
        {"v INT NOT NULL NULL)", "found 'NULL'"},
        {"v INT DEFAULT 1 DEFAULT 2)", "found 'DEFAULT'"},
        {"v INT DEFAULT 1.5)", "more precise"},
        {"v INT DEFAULT PI)", "found 'PI'"},
        {"v STRING DEFAULT -'a')", "expected a number"},
        {"v STRING DEFAULT '\\\\N')", "NULL marker"},
        {"v DATETIME DEFAULT CURRENT_DATE)", "requires the type DATE"},
        {"v DATETIME(3) DEFAULT CURRENT_TIMESTAMP(4))", "larger than 3"},
        {"v DECIMAL(99, 60) DEFAULT 1)", "precision"},
        {"__doris_sequence_col__ INT)", "reserved"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char text[256];
        struct statement stmt;
        struct tg_errmsg msg;

        snprintf(text, sizeof text, "CREATE TABLE t (k INT, %s DISTRIBUTED BY HASH(k)",
                 cases[i][0]);
        if (parse(text, &stmt, &msg) == 0 || strstr(msg.text, cases[i][1]) == NULL)
            fail_msg("%s: %s", text, msg.text);
    }
}

static void test_current_time_is_no_default_of_an_added_decimal(void **state)
{
    struct statement stmt;
    struct tg_errmsg msg;

    (void)state;
    assert_int_equal(parse("ALTER TABLE t ADD COLUMN c DECIMAL(20,10) DEFAULT CURRENT_TIMESTAMP(7)",
                           &stmt, &msg),
                     TG_INVALID);
    assert_non_null(strstr(msg.text, "column 'c': the current time can only be the default of"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_create_table),
        cmocka_unit_test(test_default_key),
        cmocka_unit_test(test_other_statements),
        cmocka_unit_test(test_error_positions),
        cmocka_unit_test(test_truncated_statements),
        cmocka_unit_test(test_like),
        cmocka_unit_test(test_key_attribute),
        cmocka_unit_test(test_meaning_of_types_follows_the_form),
        cmocka_unit_test(test_columns_of_clauses_follow_a_moved_key),
        cmocka_unit_test(test_rejected_definitions),
        cmocka_unit_test(test_current_time_is_no_default_of_an_added_decimal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
