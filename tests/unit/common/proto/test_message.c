/* SPDX-License-Identifier: Apache-2.0 */
/* Every record in the message table, filled from its layout, and the cross-field checks.
 * TIDEGATE_WRITE_SEEDS=tests/fuzz/corpus/fuzz_message regenerates the fuzzer's seeds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/check.h"
#include "common/codec/msgpack.h"
#include "common/proto/msg_clone.h"
#include "common/proto/msg_coordinator.h"
#include "common/proto/msg_query.h"
#include "common/proto/msg_read.h"
#include "common/proto/msg_replicate.h"
#include "common/proto/msg_txn.h"

static unsigned random_below(unsigned bound)
{
    static unsigned seed = 1;
    return (unsigned)rand_r(&seed) % bound;
}

static void generate(record_type *type, char *record);

static void store(void *value, size_t size, uint64_t number)
{
    memcpy(value, &number, size); /* little-endian */
}

/* Few random columns are valid, and few schemas of valid columns. Reusing the columns keeps the two
 * numbers of attempts from multiplying. */
static void choose_column(void *column)
{
    static struct buf encoded[512];
    struct buf *chosen = &encoded[random_below(sizeof encoded / sizeof *encoded)];
    if (chosen->len > 0) {
        assert_int_equal(record_decode(schema_column_record, buf_slice(chosen), column), 0);
    } else {
        generate(schema_column_record, column);
        record_encode(schema_column_record, column, chosen);
    }
}

/* Favours boundary values, which also makes cross-field checks likely to pass. */
static void generate_value(const struct record_field *field, void *value)
{
    const uint64_t numbers[] = {field->min, field->min, field->min + 1, field->max};
    if (field->nested == schema_column_record)
        choose_column(value);
    else if (field->nested != NULL)
        generate(field->nested, value);
    else if (field->kind == RECORD_UINT)
        store(value, field->size, numbers[random_below(4)]);
    else if (field->kind == RECORD_INT)
        store(value, field->size, -(uint64_t)random_below(200));
    else if (field->kind == RECORD_BOOL)
        store(value, field->size, random_below(2));
    else if (field->kind == RECORD_CHARS || field->kind == RECORD_RAW)
        memset(value, 'x', random_below(8) == 0 ? field->size - 1 : random_below(4));
    else if (field->kind == RECORD_TEXT && random_below(2) == 0)
        *(char **)value = strdup("text");
    else if (field->kind == RECORD_BUF)
        buf_append(value, "a\0b", random_below(4));
}

/* Fills a zeroed record at random until it passes validation. */
static void generate(record_type *type, char *record)
{
    const struct record_layout *layout = type();
    do {
        record_close(type, record);
        for (uint32_t i = 0; i < layout->field_count; i++) {
            const struct record_field *field = &layout->fields[i];
            char *values = record + field->offset;
            unsigned count = field->shape == RECORD_SINGLE ? 1 : random_below(3);
            store(record + field->count_offset, field->count_size, count);
            if (field->shape == RECORD_LIST || field->shape == RECORD_BIN) {
                values = tg_must_calloc(count, field->size);
                memcpy(record + field->offset, &values, sizeof values);
            }
            for (unsigned k = 0; k < count; k++)
                generate_value(field, values + k * field->size);
        }
    } while (layout->validate != NULL && !layout->validate(record));
}

/* Decodes an exact-size copy and closes only on success, so that ASan sees overruns and leaks. */
static int decode(record_type *type, const uint8_t *data, size_t len, struct buf *reencoded)
{
    void *copy = memcpy(tg_must_malloc(len > 0 ? len : 1), data, len);
    void *message = tg_must_malloc(type()->size);
    int err = record_decode(type, slice_of(copy, len), message);
    if (err == 0 && reencoded != NULL)
        record_encode(type, message, reencoded);
    if (err == 0)
        record_close(type, message);
    free(message);
    free(copy);
    return err;
}

static void assert_decodes_as(record_type *type, const struct buf *bytes,
                              const struct buf *expected)
{
    struct buf actual = BUF_INIT;
    assert_int_equal(decode(type, bytes->data, bytes->len, &actual), 0);
    assert_int_equal(actual.len, expected->len);
    assert_memory_equal(actual.data, expected->data, expected->len);
    buf_close(&actual);
}

static void check_newer_sender(record_type *type, const struct buf *bytes)
{
    struct buf newer = BUF_INIT;
    struct cursor cursor;
    cursor_init(&cursor, bytes->data, bytes->len);
    mp_array(&newer, mp_read_array(&cursor, UINT32_MAX) + 1);
    size_t version_at = newer.len;
    buf_append(&newer, bytes->data + cursor.at, cursor_left(&cursor));
    mp_str(&newer, "appended field");
    assert_decodes_as(type, &newer, bytes);
    newer.data[version_at]++;
    assert_int_equal(decode(type, newer.data, newer.len, NULL), TG_UNSUPPORTED);
    buf_close(&newer);
}

static void check_corruption(record_type *type, struct buf *bytes)
{
    static const uint8_t tags[] = {0x00, 0x7f, 0x90, 0x9f, 0xc0, 0xc6, 0xcf, 0xdb, 0xdd, 0xff};
    for (size_t at = 0; at < bytes->len; at++) {
        assert_int_equal(decode(type, bytes->data, at, NULL), TG_CORRUPT);
        uint8_t original = bytes->data[at];
        bytes->data[at] = tags[random_below(sizeof tags)];
        assert_int_not_equal(decode(type, bytes->data, bytes->len, NULL), TG_NOMEM);
        bytes->data[at] = original;
    }
}

static void write_seed(const char *name, int selector, int round, const struct buf *bytes)
{
    const char *directory = getenv("TIDEGATE_WRITE_SEEDS");
    char path[4096];
    if (directory == NULL || round >= 3)
        return;
    snprintf(path, sizeof path, "%s/%s-%s-%d", directory, name, selector % 2 ? "reply" : "request",
             round);
    FILE *file = fopen(path, "wb");
    assert_non_null(file);
    fputc(selector, file);
    assert_int_equal(fwrite(bytes->data, 1, bytes->len, file), bytes->len);
    assert_int_equal(fclose(file), 0);
}

#ifdef __SANITIZE_THREAD__
enum { ROUNDS = 1 }; /* there is only one thread, and TSan takes minutes for the allocations */
#else
enum { ROUNDS = 20 };
#endif

static void check_message(const char *name, int selector, record_type *type)
{
    assert_in_range(selector, 0, UINT8_MAX); /* the fuzzer's first byte */
    for (int round = 0; type != NULL && round < ROUNDS; round++) {
        struct buf bytes = BUF_INIT;
        char *message = tg_must_calloc(1, type()->size);
        generate(type, message);
        record_encode(type, message, &bytes);
        assert_decodes_as(type, &bytes, &bytes);
        /* After an omitted ADDED field, an extra element would be read as that field. */
        if (!type()->fields[type()->field_count - 1].added)
            check_newer_sender(type, &bytes);
        check_corruption(type, &bytes);
        write_seed(name, selector, round, &bytes);
        record_close(type, message);
        free(message);
        buf_close(&bytes);
    }
}

static void test_every_message(void **state)
{
    (void)state;
    assert_string_equal(message_find(MSG_QUERY)->name, "QUERY");
    for (int id = 0; id <= UINT16_MAX; id++) {
        const struct message_info *info = message_find((uint16_t)id);
        if (info != NULL) {
            check_message(info->name, 2 * id, info->request);
            check_message(info->name, 2 * id + 1, info->reply);
        }
    }
}

static int transmit(record_type *type, const void *message)
{
    struct buf bytes = BUF_INIT;
    record_encode(type, message, &bytes);
    int err = decode(type, bytes.data, bytes.len, NULL);
    buf_close(&bytes);
    return err;
}

/* `message` is valid as it stands, and invalid once `member` is set to `value`. */
#define ASSERT_REJECTS(type, message, member, value)              \
    do {                                                          \
        __typeof__(member) saved = (member);                      \
        assert_int_equal(transmit(type, &(message)), 0);          \
        (member) = (value);                                       \
        assert_int_equal(transmit(type, &(message)), TG_CORRUPT); \
        (member) = saved;                                         \
    } while (0)

static void test_invalid_placement(void **state)
{
    (void)state;
    struct load_plan_tablet planned = {.replica_count = 3, .lagging = 5, .catching_up = 4};
    ASSERT_REJECTS(load_plan_tablet_record, planned, planned.lagging, 12);
    ASSERT_REJECTS(load_plan_tablet_record, planned, planned.catching_up, 2);
    struct load_report_tablet report = {.sealed = 7};
    ASSERT_REJECTS(load_report_tablet_record, report, report.sealed, 1 << REPLICAS_MAX);
    struct read_point_tablet read = {.replica_count = 1, .ready = 1};
    ASSERT_REJECTS(read_point_tablet_record, read, read.ready, 2);

    uint32_t column = 0;
    struct msg_txn_begin_reply plan = {.distribution = &column};
    schema_init(&plan.schema);
    ASSERT_REJECTS(msg_txn_begin_reply_record, plan, plan.distribution_count, 1);
    struct msg_read_point_reply point = {.schema = plan.schema, .distribution = &column};
    ASSERT_REJECTS(msg_read_point_reply_record, point, point.distribution_count, 1);
}

static void test_invalid_versions(void **state)
{
    (void)state;
    struct publish_rowset rowsets[] = {{.rowset = 4}, {.rowset = 5}};
    struct publish_bind binds[] = {{.version = 8, .prev = 5, .rowset_count = 2, .rowsets = rowsets},
                                   {.version = 9, .prev = 8}};
    struct msg_publish publish = {.bind_count = 2, .binds = binds};
    ASSERT_REJECTS(msg_publish_record, publish, rowsets[1].rowset, 4);
    ASSERT_REJECTS(msg_publish_record, publish, binds[0].prev, 8);
    struct msg_clone_list_reply list = {.last = 9, .at = 5, .count = 2, .binds = binds};
    ASSERT_REJECTS(msg_clone_list_reply_record, list, binds[1].prev, 7);
    ASSERT_REJECTS(msg_clone_list_reply_record, list, list.last, 8);
    ASSERT_REJECTS(msg_clone_list_reply_record, list, list.at, 10);
}

static void test_invalid_seal(void **state)
{
    (void)state;
    struct rowset_meta seal = {.rows = 6, .bytes = 60};
    assert_int_equal(rowset_meta_add_block(&seal, 0, 60, 6, 0, slice_str("a"), slice_str("f")), 0);
    struct msg_replicate message = {.seal_count = 1, .seals = &seal};
    ASSERT_REJECTS(msg_replicate_record, message, seal.rowset, 1);
    ASSERT_REJECTS(msg_replicate_record, message, seal.table, 1);
    ASSERT_REJECTS(msg_replicate_record, message, seal.txn, 1);
    rowset_meta_close(&seal);
}

static void test_out_of_range(void **state)
{
    (void)state;
    uint8_t status = PUBLISH_FAILED;
    struct msg_publish_reply published = {.count = 1, .status = &status};
    ASSERT_REJECTS(msg_publish_reply_record, published, status, PUBLISH_FAILED + 1);
    struct msg_clone_reply cloned = {.err = TG_IO};
    ASSERT_REJECTS(msg_clone_reply_record, cloned, cloned.err, 1);
    struct msg_coordinator_reply members = {0};
    ASSERT_REJECTS(msg_coordinator_reply_record, members, members.coordinators.count, 1);
    static uint8_t text[QUERY_RECORD_MAX + 1];
    struct msg_query query = {.kind = QUERY_STATEMENT,
                              .text = {.data = text, .len = QUERY_RECORD_MAX}};
    ASSERT_REJECTS(msg_query_record, query, query.kind, QUERY_KIND_END);
    ASSERT_REJECTS(msg_query_record, query, query.text.len, sizeof text);
}

/* Checks both forms of a message with COMPUTED fields, and returns the size of the compact one. */
static size_t check_forms(record_type *type, char *message, bool *compact)
{
    struct buf forms[2] = {BUF_INIT, BUF_INIT}, again = BUF_INIT;
    char *copy = tg_must_malloc(type()->size);
    for (int i = 0; i < 2; i++) {
        *compact = i == 1;
        record_encode(type, message, &forms[i]);
        assert_decodes_as(type, &forms[i], &forms[i]);
        check_corruption(type, &forms[i]);
    }
    assert_int_equal(record_decode(type, buf_slice(&forms[1]), copy), 0);
    copy[(char *)compact - message] = false;
    record_encode(type, copy, &again);
    assert_true(slice_equal(buf_slice(&again), buf_slice(&forms[0])));
    size_t bytes = forms[1].len;
    record_close(type, copy);
    free(copy);
    buf_close(&again);
    buf_close(&forms[0]);
    buf_close(&forms[1]);
    return bytes;
}

static void test_compact_binds(void **state)
{
    (void)state;
    enum { COUNT = 100 };
    static struct publish_rowset rowsets[LOADS_PER_TXN_MAX] = {{4, {"a"}}, {4, {"b"}}};
    struct publish_bind binds[COUNT];
    struct msg_publish publish = {.bind_count = COUNT, .binds = binds};
    for (unsigned i = 0; i < COUNT; i++)
        binds[i] = (struct publish_bind){.tablet = 1000 + (i ^ 5),
                                         .version = 200,
                                         .prev = i == 7 ? 0 : 199 - i,
                                         .txn = 9,
                                         .rowset_count = 1,
                                         .rowsets = rowsets};
    assert_in_range(check_forms(msg_publish_record, (char *)&publish, &publish.compact), 1,
                    2 * COUNT + 50);
    binds[10].rowsets++;
    binds[15].rowset_count = 0;
    binds[20].table++;
    binds[30].version++;
    binds[40].txn++;
    binds[50].replace = true;
    binds[60].visible++;
    binds[70].bytes++;
    check_forms(msg_publish_record, (char *)&publish, &publish.compact);
    ASSERT_REJECTS(msg_publish_record, publish, binds[1].prev, 200);
    ASSERT_REJECTS(msg_publish_record, publish, binds[1].prev, 201);
    for (unsigned i = 0; i < LOADS_PER_TXN_MAX; i++)
        rowsets[i].rowset = i;
    for (unsigned i = 0; i < COUNT; i++)
        binds[i] = (struct publish_bind){
            .version = 1, .rowset_count = LOADS_PER_TXN_MAX, .rowsets = rowsets};
    publish.bind_count = PUBLISH_ROWSETS_MAX / LOADS_PER_TXN_MAX;
    ASSERT_REJECTS(msg_publish_record, publish, publish.bind_count, saved + 1);
}

static void test_compact_report(void **state)
{
    (void)state;
    enum { COUNT = 100 };
    struct load_report_tablet tablets[COUNT];
    struct msg_load_done report = {.tablet_count = COUNT, .tablets = tablets};
    for (unsigned i = 0; i < COUNT; i++)
        tablets[i] = (struct load_report_tablet){
            .tablet = 1000 + (i ^ 5), .sealed = i % 16, .rows = i, .bytes = i + 1, .digest = {"a"}};
    assert_in_range(check_forms(msg_load_done_record, (char *)&report, &report.compact), 1,
                    4 * COUNT + 50);
    tablets[0].digest = tablets[50].digest = (struct digest){0};
    tablets[60].bytes = tablets[70].tablet = UINT64_MAX;
    check_forms(msg_load_done_record, (char *)&report, &report.compact);
    ASSERT_REJECTS(msg_load_done_record, report, tablets[3].sealed, 1 << REPLICAS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_message),    cmocka_unit_test(test_invalid_placement),
        cmocka_unit_test(test_invalid_versions), cmocka_unit_test(test_invalid_seal),
        cmocka_unit_test(test_out_of_range),     cmocka_unit_test(test_compact_binds),
        cmocka_unit_test(test_compact_report),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
