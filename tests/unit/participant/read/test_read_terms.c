/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for resolving a read against a schema: columns, keys and bucket pruning. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/memory_account.h"
#include "common/catalog/period.h"
#include "common/catalog/row_key.h"
#include "participant/read/where_prune.h"
#include "sql/expr/sql_parse.h"

enum { BUCKETS = 16 };

/* t(day DATE key, id BIGINT key, name VARCHAR(10) key, amount DECIMAL(10,2)), hashed by id and day.
 */
static int setup(void **state)
{
    struct msg_read_point_reply *point = calloc(1, sizeof *point);
    const struct schema_column columns[] = {
        {.name = "day", .type = {.kind = TYPE_DATE}, .is_key = true},
        {.name = "id", .type = {.kind = TYPE_BIGINT}, .is_key = true, .nullable = true},
        {.name = "name", .type = {.kind = TYPE_VARCHAR, .length = 10}, .is_key = true},
        {.name = "amount", .type = {.kind = TYPE_DECIMAL, .precision = 10, .scale = 2}},
    };

    msg_read_point_reply_init(point);
    point->schema.key_model = KEY_UNIQUE;
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(schema_add_column(&point->schema, &columns[i], NULL), 0);
    point->schema.key_count = 3;
    point->distribution_count = 2;
    point->distribution = calloc(2, sizeof *point->distribution);
    point->distribution[0] = 1;
    point->distribution[1] = 0;
    point->tablet_count = BUCKETS;
    point->tablets = calloc(BUCKETS, sizeof *point->tablets);
    assert_non_null(
        partition_map_append(&point->partitions, &(struct partition){.bucket_count = BUCKETS}));
    *state = point;
    return 0;
}

static int teardown(void **state)
{
    msg_read_point_reply_close(*state);
    free(*state);
    return 0;
}

static void add_text(struct buf *texts, uint32_t *count, const char *text)
{
    buf_append_str(&texts[(*count)++], text);
}

static char *copy_of(const char *text)
{
    return strcpy(memory_alloc(strlen(text) + 1), text);
}

static int make(struct msg_read_point_reply *point, struct read_request *request,
                struct read_terms *terms, struct tg_errmsg *msg)
{
    msg->text[0] = 0;
    int err = read_terms_resolve(request, point, terms, msg);
    read_request_close(request);
    return err;
}

static void test_only_some_tablets(void **state)
{
    const bool only[BUCKETS] = {[3] = true};
    struct read_request request = {.kind = READ_SCAN, .only_tablets = only};
    struct read_terms terms;
    struct tg_errmsg msg;

    assert_int_equal(make(*state, &request, &terms, &msg), 0);
    assert_int_equal(terms.tablet_count, 1);
    assert_int_equal(terms.tablets[0], 3);
    read_terms_close(&terms);
}

static void test_backup_reads_hidden_rows(void **state)
{
    struct msg_read_point_reply *point = *state;
    struct read_terms terms;
    struct tg_errmsg msg;

    point->schema.has_sequence = true;
    point->schema.ttl = (struct row_ttl){.column = point->schema.columns[0].id, .seconds = 1};
    point->ttl_us = UINT64_C(1) << 50;
    for (int backup = 0; backup <= 1; backup++) {
        struct read_request request = {.kind = READ_SCAN, .for_backup = backup};

        assert_int_equal(make(point, &request, &terms, &msg), 0);
        assert_int_equal(terms.delete_sign >= 0, backup);
        assert_int_equal(terms.condition.where == NULL, backup);
        read_terms_close(&terms);
    }
}

/* Partition i holds 1970-01-(i + 1) in tablets 4i to 4i + 3. */
static void test_partition_pruning(void **state)
{
    static const struct {
        enum read_kind kind;
        const char *from[2], *to[2];
        uint32_t first_partition, tablets;
        const char *where;
    } cases[] = {
        {READ_GET, {"1970-01-02", "7"}, {0}, 1, 1, NULL},
        {READ_GET, {"1970-01-02"}, {0}, 1, 4, NULL},
        {READ_GET, {"1970-01-05"}, {0}, 0, 0, NULL},
        {READ_RANGE, {"1970-01-02", "7"}, {"1970-01-03"}, 1, 4, NULL},
        {READ_RANGE, {"1970-01-02"}, {"1970-01-03", "7"}, 1, 8, NULL},
        {READ_RANGE, {"1970-01-03"}, {0}, 2, 8, NULL},
        {READ_RANGE, {0}, {"1970-01-02"}, 0, 4, NULL},
        {READ_SCAN, {0}, {0}, 1, 8, "day BETWEEN '1970-01-02' AND '1970-01-03' AND id > 0"},
        {READ_SCAN, {0}, {0}, 0, 8, "day < '1970-01-02' OR day IN ('1970-01-04', '1980-01-01')"},
        {READ_SCAN, {0}, {0}, 0, 16, "day = '1970-01-02' OR id = 1"},
        {READ_SCAN, {0}, {0}, 1, 1, "'1970-01-02' = day AND id = 3 + 4"},
        {READ_SCAN, {0}, {0}, 3, 4, "NOT day < DATE '1970-01-03' + INTERVAL 1 DAY"},
        {READ_SCAN, {0}, {0}, 0, 0, "1 = 0"},
        {READ_CHANGES, {0}, {0}, 0, 16, "day = '1970-01-02'"},
    };
    struct msg_read_point_reply *point = *state;

    partition_map_close(&point->partitions);
    point->partitions = (struct partition_map){.kind = PARTITION_RANGE, .column_count = 1};
    for (int64_t i = 0; i < 4; i++)
        period_add_partition(&point->partitions, point->schema.columns[0].type, "p", PERIOD_DAY,
                             i * 86400, (i + 1) * 86400)
            ->bucket_count = 4;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct read_request request = {.kind = cases[i].kind};
        struct read_terms terms;
        struct tg_errmsg msg;

        for (int k = 0; k < 2 && cases[i].from[k] != NULL; k++)
            add_text(request.from, &request.from_count, cases[i].from[k]);
        for (int k = 0; k < 2 && cases[i].to[k] != NULL; k++)
            add_text(request.to, &request.to_count, cases[i].to[k]);
        if (cases[i].where != NULL)
            assert_int_equal(sql_parse_expression(cases[i].where, NULL, &request.where, &msg), 0);
        assert_int_equal(make(point, &request, &terms, &msg), 0);
        assert_int_equal(terms.tablet_count, cases[i].tablets);
        assert_true(terms.tablet_count == 0 || terms.tablets[0] / 4 == cases[i].first_partition);
        read_terms_close(&terms);
    }
}

static struct read_request scan_where(const char *where)
{
    struct read_request request = {.kind = READ_SCAN};

    if (where != NULL)
        assert_int_equal(sql_parse_expression(where, NULL, &request.where, NULL), 0);
    return request;
}

static void test_point_must_cover_the_condition(void **state)
{
    static const struct {
        const char *where;
        int err;
    } cases[] = {{"day = '1970-01-02'", 0},
                 {"day > '1970-01-05' AND id = 1", 0},
                 {"1 = 0", 0},
                 {"day = '1970-01-03'", TG_STALE},
                 {"day <= '1970-01-02'", TG_STALE},
                 {"day >= '1970-01-02'", TG_STALE},
                 {"id = 1", TG_STALE},
                 {NULL, TG_STALE}};
    struct msg_read_point_reply *point = *state;
    struct read_request request = scan_where("day = '1970-01-02' OR day >= '1970-01-04'");

    partition_map_close(&point->partitions);
    point->partitions = (struct partition_map){.kind = PARTITION_RANGE, .column_count = 1};
    where_ranges(&request, point, &point->ranges);
    read_request_close(&request);
    assert_int_equal(point->ranges.count, 4);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct read_terms terms;
        struct tg_errmsg msg;

        request = scan_where(cases[i].where);
        assert_int_equal(make(point, &request, &terms, &msg), cases[i].err);
        read_terms_close(&terms);
    }
}

static void test_default_columns(void **state)
{
    struct msg_read_point_reply *point = *state;
    struct read_request request = {.kind = READ_SCAN};
    struct read_terms terms;
    struct tg_errmsg msg;

    assert_int_equal(make(point, &request, &terms, &msg), 0);
    assert_int_equal(terms.output_count, 4);
    assert_int_equal(terms.column_count, 4);
    assert_int_equal(terms.delete_sign, -1);
    assert_string_equal(terms.output[3].name, "amount");
    assert_int_equal(terms.ids[3], point->schema.columns[3].id);
    assert_int_equal(terms.tablet_count, BUCKETS);
    assert_int_equal(terms.from.len + terms.to.len, 0);
    read_terms_close(&terms);
}

static void test_column_selection(void **state)
{
    struct msg_read_point_reply *point = *state;
    struct read_request request = {.kind = READ_SCAN, .columns = copy_of(" AMOUNT, `day` ,")};
    struct read_terms terms;
    struct tg_errmsg msg;

    assert_int_equal(make(point, &request, &terms, &msg), 0);
    assert_int_equal(terms.output_count, 2);
    assert_string_equal(terms.output[0].name, "amount");
    assert_string_equal(terms.output[1].name, "day");
    read_terms_close(&terms);
    request.columns = copy_of("day,nothing");
    assert_int_equal(make(point, &request, &terms, &msg), TG_INVALID);
    assert_non_null(strstr(msg.text, "no column 'nothing'"));
    read_terms_close(&terms);
    request.columns = copy_of("day,id,Day");
    assert_int_equal(make(point, &request, &terms, &msg), TG_INVALID);
    assert_non_null(strstr(msg.text, "named twice"));
    read_terms_close(&terms);
    request.columns = copy_of("__DORIS_DELETE_SIGN__");
    assert_int_equal(make(point, &request, &terms, &msg), TG_INVALID);
    read_terms_close(&terms);
}

static void test_delete_sign(void **state)
{
    struct msg_read_point_reply *point = *state;
    struct read_request scan = {.kind = READ_SCAN, .include_deleted = true};
    struct read_request changes = {.kind = READ_CHANGES};
    struct read_terms terms;
    struct tg_errmsg msg;

    assert_int_equal(make(point, &scan, &terms, &msg), 0);
    assert_int_equal(terms.delete_sign, 4);
    assert_int_equal(terms.ids[4], COLUMN_ID_DELETE_SIGN);
    assert_int_equal(terms.output_count, 4);
    read_terms_close(&terms);
    assert_int_equal(make(point, &changes, &terms, &msg), 0);
    assert_int_equal(terms.delete_sign, 4);
    read_terms_close(&terms);
    point->schema.key_model = KEY_DUPLICATE;
    assert_int_equal(make(point, &changes, &terms, &msg), 0);
    assert_int_equal(terms.delete_sign, -1);
    read_terms_close(&terms);
}

static void encode(struct msg_read_point_reply *point, const char *const *texts, uint32_t count,
                   struct buf *out, uint64_t *hash)
{
    struct vector vectors[3];
    const struct vector *columns[3];

    for (uint32_t i = 0; i < count; i++) {
        union type_value value;
        struct column_type type = point->schema.columns[i].type;

        vector_init(&vectors[i], type);
        columns[i] = &vectors[i];
        if (type_is_bytes(type)) {
            assert_int_equal(vector_append_bytes(&vectors[i], texts[i], strlen(texts[i])), 0);
        } else {
            assert_int_equal(type_parse(type, texts[i], strlen(texts[i]), 0, &value), TYPE_PARSED);
            assert_int_equal(vector_append_fixed(&vectors[i], &value), 0);
        }
    }
    row_key_encode(columns, count, 0, out);
    if (count >= 2) {
        const struct vector *hashed[] = {columns[1], columns[0]};

        row_key_hash(hashed, 2, 0, 1, hash);
    }
    for (uint32_t i = 0; i < count; i++)
        vector_close(&vectors[i]);
}

static void test_get_by_key_prefix(void **state)
{
    static const char *const texts[] = {"2026-01-31", "42", "x"};
    struct msg_read_point_reply *point = *state;

    for (uint32_t given = 1; given <= 3; given++) {
        struct read_request request = {.kind = READ_GET};
        struct read_terms terms;
        struct tg_errmsg msg;
        struct buf prefix = BUF_INIT;
        uint64_t hash = 0;

        for (uint32_t i = 0; i < given; i++)
            add_text(request.from, &request.from_count, texts[i]);
        assert_int_equal(make(point, &request, &terms, &msg), 0);
        encode(point, texts, given, &prefix, &hash);
        assert_true(slice_equal(slice_of(terms.from.data, terms.from.len),
                                slice_of(prefix.data, prefix.len)));
        assert_int_equal(terms.to.len, terms.from.len + 1);
        /* The bucket is known once all distribution columns are given. */
        if (given >= 2) {
            assert_int_equal(terms.tablet_count, 1);
            assert_int_equal(terms.tablets[0], row_key_bucket(hash, BUCKETS));
        } else {
            assert_int_equal(terms.tablet_count, BUCKETS);
        }
        read_terms_close(&terms);
        buf_close(&prefix);
    }
}

static void test_range_bounds(void **state)
{
    static const char *const low[] = {"2026-01-31", "5"};
    static const char *const high[] = {"2026-02-28"};
    struct msg_read_point_reply *point = *state;
    struct read_request request = {.kind = READ_RANGE};
    struct read_terms terms;
    struct tg_errmsg msg;
    struct buf from = BUF_INIT, to = BUF_INIT;
    uint64_t hash;

    add_text(request.from, &request.from_count, low[0]);
    add_text(request.from, &request.from_count, low[1]);
    add_text(request.to, &request.to_count, high[0]);
    assert_int_equal(make(point, &request, &terms, &msg), 0);
    encode(point, low, 2, &from, &hash);
    encode(point, high, 1, &to, &hash);
    assert_true(
        slice_equal(slice_of(terms.from.data, terms.from.len), slice_of(from.data, from.len)));
    assert_true(slice_equal(slice_of(terms.to.data, terms.to.len), slice_of(to.data, to.len)));
    assert_int_equal(terms.tablet_count, BUCKETS);
    read_terms_close(&terms);
    buf_close(&from);
    buf_close(&to);
}

static void test_invalid_keys(void **state)
{
    struct msg_read_point_reply *point = *state;
    struct read_request request = {.kind = READ_GET};
    struct read_terms terms;
    struct tg_errmsg msg;

    add_text(request.from, &request.from_count, "tomorrow");
    assert_int_equal(make(point, &request, &terms, &msg), TG_INVALID);
    assert_non_null(strstr(msg.text, "'tomorrow' is not a valid value for key column day"));
    read_terms_close(&terms);
    request.from_count = 0;
    for (unsigned i = 0; i < 4; i++)
        add_text(request.from, &request.from_count, "1");
    assert_int_equal(make(point, &request, &terms, &msg), TG_INVALID);
    assert_non_null(strstr(msg.text, "4 key values, but the table has 3"));
    read_terms_close(&terms);
}

static void test_null_key(void **state)
{
    struct msg_read_point_reply *point = *state;
    struct read_request request = {.kind = READ_GET};
    struct read_terms terms;
    struct tg_errmsg msg;

    add_text(request.from, &request.from_count, "2026-01-31");
    add_text(request.from, &request.from_count, "\\N");
    assert_int_equal(make(point, &request, &terms, &msg), 0);
    assert_int_equal(terms.from.data[terms.from.len - 1], 0);
    assert_int_equal(terms.tablet_count, 1);
    read_terms_close(&terms);
}

static void test_oversized_key(void **state)
{
    struct msg_read_point_reply *point = *state;
    struct read_request request = {.kind = READ_GET};
    struct read_terms terms;
    struct tg_errmsg msg;

    add_text(request.from, &request.from_count, "2026-01-31");
    add_text(request.from, &request.from_count, "1");
    memset(buf_extend(&request.from[request.from_count++], ROW_KEY_BYTES_MAX), 'x',
           ROW_KEY_BYTES_MAX);
    assert_int_equal(make(point, &request, &terms, &msg), TG_INVALID);
    assert_non_null(strstr(msg.text, "longer than"));
    read_terms_close(&terms);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_partition_pruning, setup, teardown),
        cmocka_unit_test_setup_teardown(test_point_must_cover_the_condition, setup, teardown),
        TEST(test_default_columns),
        TEST(test_column_selection),
        TEST(test_only_some_tablets),
        TEST(test_backup_reads_hidden_rows),
        TEST(test_delete_sign),
        TEST(test_get_by_key_prefix),
        TEST(test_range_bounds),
        TEST(test_invalid_keys),
        TEST(test_null_key),
        TEST(test_oversized_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
