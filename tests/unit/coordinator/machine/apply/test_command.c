/* SPDX-License-Identifier: Apache-2.0 */
/* Encoding and decoding of commands and batches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "common/codec/msgpack.h"
#include "coordinator/machine/apply/batch.h"
#include "coordinator/machine/apply/command.h"

static void encode_again(const struct command *command, struct buf *first, struct buf *second)
{
    command_encode(command, first);
    struct cursor cursor;
    cursor_init(&cursor, first->data, first->len);
    struct command decoded;
    assert_int_equal(command_decode(&cursor, &decoded), 0);
    assert_int_equal(cursor_finish(&cursor), 0);
    assert_int_equal(decoded.type, command->type);
    command_encode(&decoded, second);
    command_close(&decoded);
}

/* Checks that re-encoding gives the same bytes and that no prefix decodes. Returns the size. */
static size_t check_round_trip(const struct command *command)
{
    struct buf first = BUF_INIT;
    struct buf second = BUF_INIT;
    encode_again(command, &first, &second);
    assert_int_equal(first.len, second.len);
    assert_memory_equal(first.data, second.data, first.len);
    for (size_t len = 0; len < first.len; len++) {
        struct cursor cursor;
        cursor_init(&cursor, first.data, len);
        struct command decoded;
        assert_int_equal(command_decode(&cursor, &decoded), TG_CORRUPT);
    }
    size_t len = first.len;
    buf_close(&first);
    buf_close(&second);
    return len;
}

static const struct request_key KEY = {3, 77, UINT64_C(0x123456789)};

static void test_simple_commands_round_trip(void **state)
{
    (void)state;
    struct command init = {.type = COMMAND_CLUSTER_INIT};
    strcpy(init.cluster_init.uuid, "0a1b2c3d-0000-4000-8000-000000000001");
    check_round_trip(&init);

    struct command limits = {.type = COMMAND_SET_LIMITS};
    limits.limits.limits = (struct limits){1, UINT32_MAX, UINT64_MAX, 1, true};
    check_round_trip(&limits);
    struct command participant = {.type = COMMAND_PARTICIPANT_REGISTER};
    participant.participant.message = (struct msg_register){.requested_id = 2,
                                                            .previous_nonce = UINT64_MAX,
                                                            .new_nonce = 9,
                                                            .http = "127.0.0.1:8040",
                                                            .rpc = "127.0.0.1:8060"};
    check_round_trip(&participant);

    const enum command_type names[] = {COMMAND_CREATE_DB, COMMAND_DROP_DB, COMMAND_DROP_TABLE,
                                       COMMAND_TRUNCATE_TABLE};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct command name = {.type = names[i], .name = {.if_exists = true, .force = true}};
        strcpy(name.name.db, "d");
        strcpy(name.name.table, "t");
        check_round_trip(&name);
    }
    const enum command_type ends[] = {COMMAND_TXN_PRECOMMIT, COMMAND_TXN_COMMIT, COMMAND_TXN_ABORT};
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        struct command end = {.type = ends[i]};
        end.finish = (struct command_finish){.txn = 5,
                                             .db = 1,
                                             .key = KEY,
                                             .expect_state = TXN_PRECOMMITTED,
                                             .expect_seq = 8,
                                             .reason = "timeout by txn manager"};
        check_round_trip(&end);
    }
    struct command failed = {.type = COMMAND_LOAD_FAILED};
    failed.load_failed =
        (struct command_load_failed){.key = KEY, .txn = 1, .rowset = 2, .reason = "sender is gone"};
    check_round_trip(&failed);
    struct command lagging = {.type = COMMAND_REPLICA_LAGGING, .lagging = {1, 2, 3}};
    check_round_trip(&lagging);
    const enum command_type coordinators[] = {COMMAND_COORDINATOR_BOOTSTRAP,
                                              COMMAND_COORDINATOR_ADD, COMMAND_COORDINATOR_PROMOTE,
                                              COMMAND_COORDINATOR_DROP, COMMAND_COORDINATOR_GONE};
    for (size_t i = 0; i < sizeof coordinators / sizeof coordinators[0]; i++) {
        struct command coordinator = {.type = coordinators[i],
                                      .coordinator = {.id = 4,
                                                      .nonce = UINT64_MAX,
                                                      .raft = "10.0.0.4:9010",
                                                      .rpc = "10.0.0.4:9020",
                                                      .http = "10.0.0.4:8030"}};
        check_round_trip(&coordinator);
    }
    const enum command_type replicas[] = {COMMAND_REPLICA_LACKS, COMMAND_REPLICA_CATCH_UP};
    for (size_t i = 0; i < sizeof replicas / sizeof replicas[0]; i++) {
        struct command replica = {.type = replicas[i], .replica = {1, 2, UINT64_MAX}};
        check_round_trip(&replica);
    }
    struct command verify = {.type = COMMAND_REPLICA_VERIFY, .verify = {1, 2, 3, 4, {{5, 6}}}};
    check_round_trip(&verify);
    struct command lost = {
        .type = COMMAND_DECLARE_LOST,
        .lost = {1, UINT64_MAX, {2, {.changes = 3, .has_keys = true, .keys.to_len = 4}}, 0}};
    check_round_trip(&lost);
    struct command drain = {.type = COMMAND_NODE_DRAIN, .node = {3, 0, true}};
    check_round_trip(&drain);
    struct command drop = {.type = COMMAND_NODE_DROP, .node = {3, UINT64_MAX, false}};
    check_round_trip(&drop);
    struct command add = {.type = COMMAND_REPLICA_ADD, .move = {1, 2, UINT64_MAX}};
    check_round_trip(&add);
    add.type = COMMAND_REPLICA_REMOVE;
    check_round_trip(&add);
}

static void test_load_commands_round_trip(void **state)
{
    (void)state;
    struct command begin = {.type = COMMAND_TXN_BEGIN};
    begin.begin = (struct command_begin){.key = KEY, .two_phase = true, .timeout_ms = 600000};
    strcpy(begin.begin.db, "database");
    strcpy(begin.begin.table, "orders");
    strcpy(begin.begin.label, "123e4567-e89b-12d3-a456-426614174000");
    strcpy(begin.begin.user, "root");
    assert_true(check_round_trip(&begin) < 200);

    struct command start = {.type = COMMAND_LOAD_START};
    start.load_start =
        (struct command_load_start){.key = KEY, .txn = 12345, .db = "d", .table = "t"};
    assert_true(check_round_trip(&start) < 200);

    struct load_report_tablet tablets[4] = {0};
    for (int i = 0; i < 4; i++) {
        tablets[i] = (struct load_report_tablet){
            .tablet = 100u + (unsigned)i, .sealed = 7, .rows = 1000, .bytes = 70000};
        memset(tablets[i].digest.bytes, 0xA0 + i, sizeof tablets[i].digest.bytes);
    }
    struct command done = {.type = COMMAND_LOAD_DONE};
    done.load_done.message = (struct msg_load_done){.node = 1,
                                                    .epoch = 4,
                                                    .request_id = 9,
                                                    .txn = 12345,
                                                    .rowset = 23456,
                                                    .placement_epoch = 1,
                                                    .finish = LOAD_FINISH_COMMIT,
                                                    .rows = 4000,
                                                    .bytes = 280000,
                                                    .tablet_count = 4,
                                                    .tablets = tablets};
    assert_true(check_round_trip(&done) < 200);
}

static void test_list_commands_round_trip(void **state)
{
    (void)state;
    uint8_t bits[3] = {7, 3, 6};
    struct visible_txn txns[2] = {{.txn = 4, .tablet_count = 3, .confirmed = bits},
                                  {.txn = 5, .one_is_enough = true}};
    struct command visible = {.type = COMMAND_TXN_VISIBLE};
    visible.visible = (struct command_visible){.count = 2, .txns = txns};
    check_round_trip(&visible);
    visible.type = COMMAND_TXN_CONFIRM;
    check_round_trip(&visible);

    check_round_trip(&(struct command){.type = COMMAND_TXN_EVICT, .evict.until = UINT64_MAX});
}

static void test_create_table_round_trip(void **state)
{
    (void)state;
    struct command create = {.type = COMMAND_CREATE_TABLE};
    struct command_create_table *table = &create.create_table;
    strcpy(table->db, "d");
    strcpy(table->table, "t");
    schema_init(&table->schema);
    struct schema_column column = {.name = "k", .type = {.kind = TYPE_INT}, .is_key = true};
    assert_int_equal(schema_add_column(&table->schema, &column, NULL), 0);
    table->distribution_count = 1;
    table->bucket_count = 4;
    table->replication = 2;
    table->occ = true;
    table->candidate_count = 2;
    table->candidates[0] = 1;
    table->candidates[1] = 2;
    check_round_trip(&create);
    table->comment = strdup("what it is for");
    check_round_trip(&create);
    command_close(&create);
}

static void test_unknown_type_or_format_is_unsupported(void **state)
{
    (void)state;
    struct buf bytes = BUF_INIT;
    mp_uint(&bytes, 99);
    mp_array(&bytes, 0);
    struct cursor cursor;
    struct command command;
    cursor_init(&cursor, bytes.data, bytes.len);
    assert_int_equal(command_decode(&cursor, &command), TG_UNSUPPORTED);

    buf_clear(&bytes);
    struct batch_header header = {.timestamp_us = 5, .elapsed_delta_ms = 6, .count = 0};
    batch_begin(&header, &bytes);
    bytes.data[0] = COMMAND_FORMAT + 1;
    cursor_init(&cursor, bytes.data, bytes.len);
    assert_int_equal(batch_decode_header(&cursor, &header), TG_UNSUPPORTED);
    buf_close(&bytes);
}

static void test_batch_padding(void **state)
{
    (void)state;
    struct buf bytes = BUF_INIT;
    struct batch_header header = {
        .timestamp_us = UINT64_C(1) << 50, .elapsed_delta_ms = 17, .count = 1};
    struct command lagging = {.type = COMMAND_REPLICA_LAGGING, .lagging = {1, 2, 3}};
    batch_begin(&header, &bytes);
    assert_int_equal(bytes.len, BATCH_HEADER_BYTES);
    command_encode(&lagging, &bytes);
    batch_end(&bytes);
    assert_int_equal(bytes.len % BATCH_ALIGN, 0);

    for (int corrupt = 0; corrupt < 2; corrupt++) {
        if (corrupt)
            bytes.data[bytes.len - 1] = 1;
        struct cursor cursor;
        struct command command;
        struct batch_header got;
        cursor_init(&cursor, bytes.data, bytes.len);
        assert_int_equal(batch_decode_header(&cursor, &got), 0);
        assert_int_equal(got.timestamp_us, header.timestamp_us);
        assert_int_equal(got.elapsed_delta_ms, 17);
        assert_int_equal(got.count, 1);
        assert_int_equal(command_decode(&cursor, &command), 0);
        assert_int_equal(batch_decode_end(&cursor), corrupt ? TG_CORRUPT : 0);
    }
    buf_close(&bytes);
}

#define INNER_FIELDS(F) F(UINT(uint64_t), id) F(SINCE(3, BOOL), flag)
RECORD_DECLARE(inner, INNER_FIELDS);
RECORD_DEFINE(inner, INNER_FIELDS, );
#define OUTER_FIELDS(F) F(ARRAY(RECORD(inner), count, 2), items) F(SINCE(2, CHARS(8)), name)
RECORD_DECLARE(outer, OUTER_FIELDS);
RECORD_DEFINE(outer, OUTER_FIELDS, );

static void test_level_follows_fields_in_use(void **unused)
{
    (void)unused;
    struct outer outer = {.count = 2, .items = {{.id = 1}, {.id = 2}}};
    assert_int_equal(record_level(outer_record, &outer), 0);
    strcpy(outer.name, "x");
    assert_int_equal(record_level(outer_record, &outer), 2);
    outer.items[1].flag = true;
    assert_int_equal(record_level(outer_record, &outer), 3);
}

static void test_undecodable_entry_stops_apply(void **unused)
{
    (void)unused;
    static const struct {
        const char *bytes;
        int err;
        const char *message;
    } cases[] = {
        {"\x63\x90", TG_UNSUPPORTED, "(type 99, unknown): it was written by an incompatible"},
        {"\x1f\x94\x01\x02\x03\x04", TG_UNSUPPORTED,
         "REPLICA_LACKS): it was written"},           /* extra field */
        {"\x3e\x91\x01", TG_CORRUPT, "DECLARE_LOST"}, /* missing field */
        {"\x1f\x93\x01\x02\x03\x04", TG_CORRUPT, "after the last command"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf bytes = BUF_INIT;
        batch_begin(&(struct batch_header){.timestamp_us = 1, .count = 1}, &bytes);
        buf_append(&bytes, cases[i].bytes, strlen(cases[i].bytes));
        batch_end(&bytes);
        struct state state;
        struct tg_errmsg msg;
        uint32_t count;
        state_init(&state);
        assert_int_equal(
            batch_apply(&state, slice_of(bytes.data, bytes.len), NULL, 0, &count, &msg),
            cases[i].err);
        assert_non_null(strstr(msg.text, cases[i].message));
        state_close(&state);
        buf_close(&bytes);
    }
}

/* Applies a batch of CREATE_DB a, a command from a log of version 0.1.0, and CREATE_DB b. */
static int apply_unchecked_batch(struct state *state, struct apply_result results[3],
                                 struct tg_errmsg *msg)
{
    /* ALTER TABLE d.t ADD COLUMN c DECIMAL(20,10) DEFAULT CURRENT_TIMESTAMP(7) */
    static const char logged[] =
        "\xc0\xa4\x72\x6f\x6f\x74\x73\x97\xa1\x64\xa1\x74\x00\xcf\x27\x07\x7b\xeb\xdc\x3c"
        "\x42\x79\xcf\x3d\x40\x87\x4a\x94\x73\xb2\x61\x91\x91\x97\x00\x9c\x01\xa1\x63\x09"
        "\x14\x0a\x00\xc3\xc2\x03\xc0\xc0\x07\xc2\xc2\xc2\xa0\xa0\xa0";
    struct buf bytes = BUF_INIT;
    uint32_t count;
    batch_begin(&(struct batch_header){.timestamp_us = 1, .count = 3}, &bytes);
    command_encode(&(struct command){.type = COMMAND_CREATE_DB, .name.db = "a"}, &bytes);
    buf_append(&bytes, logged, sizeof logged - 1);
    command_encode(&(struct command){.type = COMMAND_CREATE_DB, .name.db = "b"}, &bytes);
    batch_end(&bytes);
    int err = batch_apply(state, buf_slice(&bytes), results, 3, &count, msg);
    buf_close(&bytes);
    return err;
}

static void test_command_out_of_range_stops_apply(void **unused)
{
    (void)unused;
    struct apply_result results[3];
    struct tg_errmsg msg;
    struct state state;
    state_init(&state);
    assert_int_equal(apply_unchecked_batch(&state, results, &msg), TG_CORRUPT);
    assert_string_equal(msg.text, "could not decode command 2 of 3 (type 115, ALTER_COLUMNS): the "
                                  "value of default_scale is 7, not in 0..6");
    state_close(&state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_simple_commands_round_trip),
        cmocka_unit_test(test_load_commands_round_trip),
        cmocka_unit_test(test_list_commands_round_trip),
        cmocka_unit_test(test_create_table_round_trip),
        cmocka_unit_test(test_unknown_type_or_format_is_unsupported),
        cmocka_unit_test(test_batch_padding),
        cmocka_unit_test(test_level_follows_fields_in_use),
        cmocka_unit_test(test_undecodable_entry_stops_apply),
        cmocka_unit_test(test_command_out_of_range_stops_apply),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
