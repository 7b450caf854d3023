/* SPDX-License-Identifier: Apache-2.0 */
/* Resolving read points. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/proto/msg_read.h"
#include "coordinator/machine/state/database_point.h"
#include "coordinator/machine/state/read_point.h"
#include "tests/lib/state_builder.h"

static int setup(void **state)
{
    static struct state_builder builder;
    state_builder_init(&builder);
    state_builder_participants(&builder, 1, 3);
    assert_int_equal(state_builder_db(&builder, "d"), 0);
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 4, .replication = 3};
    assert_int_equal(state_builder_table(&builder, &table), 0);
    *state = &builder;
    return 0;
}
static int teardown(void **state)
{
    state_builder_close(*state);
    return 0;
}

struct answer {
    int err;
    version_t version;
    version_t after;
    uint64_t time_us;
    uint32_t version_count;
    version_t needs[4];
    uint64_t first_times[2]; /* first two of the change range */
    char text[TG_ERRMSG_MAX];
};

/* Resolves `bound`, with a change range if `after` is not NULL. */
static struct answer resolve(struct state_builder *b, struct read_bound bound,
                             const struct read_bound *after)
{
    struct msg_read_point message = {.db = "d", .table = "t", .bound = bound};
    if (after != NULL) {
        message.with_changes = true;
        message.after = *after;
    }
    struct msg_read_point_reply reply;
    struct tg_errmsg msg = {0};
    msg_read_point_reply_init(&reply);
    struct answer answer = {0};
    answer.err = catalog_read_point(&b->state, &(struct time_lookup){0}, &message,
                                    b->state.timestamp_us, &reply, &msg);
    answer.version = reply.version;
    answer.after = reply.after;
    answer.time_us = reply.time_us;
    answer.version_count = reply.version_count;
    for (uint32_t i = 0; i < reply.version_count && i < 2; i++)
        answer.first_times[i] = reply.versions[i].time_us;
    for (uint32_t i = 0; i < reply.tablet_count; i++)
        answer.needs[i] = reply.tablets[i].required_version;
    memcpy(answer.text, msg.text, sizeof msg.text);
    msg_read_point_reply_close(&reply);
    return answer;
}

static struct answer resolve_time(struct state_builder *b, uint64_t us)
{
    return resolve(b, (struct read_bound){.at = READ_TIME, .value = us}, NULL);
}

static struct txn *precommitted(struct state_builder *b, const char *label)
{
    assert_int_equal(state_builder_begin(b, 1, "d", "t", label, true), 0);
    txn_id id = b->last.txn;
    assert_int_equal(state_builder_done(b, id, b->last.rowset, 1, 7), 0);
    return txn_table_find(&b->state.txns, id);
}

static void publish(struct state_builder *b, const struct txn *txn)
{
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn->id), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 7), 0);
}

/* Just before the first version, the table is empty. */
static void test_as_of_time_resolves_one_version(void **state)
{
    struct state_builder *b = *state;
    const struct table *table = state_builder_find(b, "d", "t");
    publish(b, precommitted(b, "a"));
    publish(b, precommitted(b, "b"));
    uint64_t t1 = table_version_time(table, 1);
    uint64_t t2 = table_version_time(table, 2);
    assert_int_equal(resolve_time(b, t1 - 1).version, 0);
    assert_int_equal(resolve_time(b, t1 - 1).time_us, table->created_us);
    assert_int_equal(resolve_time(b, t1).version, 1);
    assert_int_equal(resolve_time(b, t2 - 1).version, 1);
    assert_int_equal(resolve_time(b, t2).version, 2);
    assert_int_equal(resolve_time(b, t2).time_us, t2);
    assert_int_equal(resolve_time(b, table->created_us).version, 0);

    struct answer early = resolve_time(b, table->created_us - 1);
    assert_int_equal(early.err, TG_NOT_FOUND);
    assert_non_null(strstr(early.text, "did not exist"));
    /* A range that starts before the first version includes it. */
    struct read_bound after = {.at = READ_TIME, .value = t1 - 1};
    struct answer changes = resolve(b, (struct read_bound){.at = READ_TIME, .value = t2}, &after);
    assert_int_equal(changes.after, 0);
    assert_int_equal(changes.version_count, 2);
    after.value = 0;
    assert_int_equal(
        resolve(b, (struct read_bound){.at = READ_TIME, .value = t2}, &after).version_count, 2);
}

/* Changes are ordered by completion, so a consumer's checkpoint never skips a slow writer. */
static void test_changes_are_in_completion_order(void **state)
{
    struct state_builder *b = *state;
    struct txn *slow = precommitted(b, "slow");
    struct txn *fast = precommitted(b, "fast");
    publish(b, fast);
    struct read_bound from = {.at = READ_VERSION, .value = 0};
    struct answer first = resolve(b, (struct read_bound){.at = READ_LATEST, .value = 0}, &from);
    assert_int_equal(first.version, 1);
    assert_int_equal(first.version_count, 1);
    uint64_t checkpoint = b->state.timestamp_us;
    publish(b, slow);
    from.value = first.version;
    struct answer second = resolve(b, (struct read_bound){.at = READ_LATEST, .value = 0}, &from);
    assert_int_equal(second.version, 2);
    assert_int_equal(second.version_count, 1);
    from.value = 0;
    struct answer both = resolve(b, (struct read_bound){.at = READ_LATEST, .value = 0}, &from);
    assert_int_equal(both.version_count, 2);
    assert_int_equal(both.first_times[0], fast->visible_us);
    assert_int_equal(both.first_times[1], slow->visible_us);
    /* The slow writer also completes after every closed timestamp. */
    assert_true(slow->visible_us > checkpoint);
    assert_int_equal(resolve_time(b, checkpoint).version, 1);
}

static void test_future_bounds_fail(void **state)
{
    struct state_builder *b = *state;
    publish(b, precommitted(b, "a"));
    struct txn *txn = precommitted(b, "b");
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn->id), 0);
    /* COMMITTED is not visible. */
    assert_int_equal(resolve(b, (struct read_bound){.at = READ_VERSION, .value = 2}, NULL).err,
                     TG_NOT_YET);
    assert_int_equal(resolve(b, (struct read_bound){.at = READ_VERSION, .value = 1}, NULL).version,
                     1);
    assert_int_equal(resolve(b, (struct read_bound){.at = READ_VERSION, .value = 0}, NULL).version,
                     0);
    assert_int_equal(resolve(b, (struct read_bound){.at = READ_LATEST, .value = 0}, NULL).version,
                     1);
    uint64_t now = b->state.timestamp_us;
    assert_int_equal(resolve_time(b, now).err, 0);
    assert_int_equal(resolve_time(b, now + 1).err, TG_NOT_YET);
    assert_int_equal(resolve_time(b, now + 500000).err, TG_NOT_YET);
    assert_int_equal(resolve_time(b, now + 500001).err, TG_FUTURE);
    struct read_bound after = {.at = READ_VERSION, .value = 1};
    assert_int_equal(resolve(b, (struct read_bound){.at = READ_VERSION, .value = 0}, &after).err,
                     TG_INVALID);
    assert_int_equal(
        resolve(b, (struct read_bound){.at = READ_VERSION, .value = 1}, &after).version_count, 0);
}

static void test_unknown_names_fail(void **state)
{
    struct state_builder *b = *state;
    struct msg_read_point message = {.db = "x", .table = "t"};
    struct msg_read_point_reply reply;
    struct tg_errmsg msg;
    msg_read_point_reply_init(&reply);
    assert_int_equal(
        catalog_read_point(&b->state, &(struct time_lookup){0}, &message, 0, &reply, &msg),
        TG_NOT_FOUND);
    assert_string_equal(msg.text, "unknown database, database=x");
    strcpy(message.db, "d");
    strcpy(message.table, "x");
    assert_int_equal(
        catalog_read_point(&b->state, &(struct time_lookup){0}, &message, 0, &reply, &msg),
        TG_NOT_FOUND);
    assert_string_equal(msg.text, "table not found, tableName=x");
    msg_read_point_reply_close(&reply);
}

/* Rule 1: the required version is the last one that touched the tablet. */
static void test_required_versions_and_replica_order(void **state)
{
    struct state_builder *b = *state;
    const uint64_t buckets[] = {3, 2, 8};
    const char *const labels[] = {"a", "b", "c"};
    for (int i = 0; i < 3; i++) {
        assert_int_equal(state_builder_begin(b, 1, "d", "t", labels[i], false), 0);
        txn_id txn = b->last.txn;
        /* The last load misses slot 0 of bucket 3. */
        uint8_t sealed = i == 2 ? 6 : 7;
        assert_int_equal(state_builder_done(b, txn, b->last.rowset, buckets[i], sealed), 0);
        assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn, 7), 0);
    }
    struct answer answer = resolve(b, (struct read_bound){.at = READ_LATEST, .value = 0}, NULL);
    const version_t newest[] = {1, 2, 0, 3};
    const version_t second[] = {1, 2, 0, 0};
    assert_memory_equal(answer.needs, newest, sizeof newest);
    answer = resolve(b, (struct read_bound){.at = READ_VERSION, .value = 2}, NULL);
    assert_memory_equal(answer.needs, second, sizeof second);

    struct msg_read_point message = {.db = "d", .table = "t"};
    struct msg_read_point_reply reply;
    msg_read_point_reply_init(&reply);
    const struct tablet *tablet = state_builder_find(b, "d", "t")->tablets[3];
    assert_int_equal(
        catalog_read_point(&b->state, &(struct time_lookup){0}, &message, b->now_us, &reply, NULL),
        0);
    assert_int_equal(reply.tablets[3].ready, 2);
    assert_int_equal(reply.tablets[3].replica_count, 3);
    assert_int_equal(reply.tablets[3].replicas[0], tablet->replicas[1].node);
    assert_int_equal(reply.tablets[3].replicas[2], tablet->replicas[0].node);
    assert_int_equal(reply.schema.column_count, 2);
    assert_int_equal(reply.distribution_count, 1);
    msg_read_point_reply_close(&reply);
    /* The replica lags from version 3, so it can still serve earlier versions. */
    msg_read_point_reply_init(&reply);
    message.bound = (struct read_bound){.at = READ_VERSION, .value = 2};
    assert_int_equal(
        catalog_read_point(&b->state, &(struct time_lookup){0}, &message, b->now_us, &reply, NULL),
        0);
    assert_int_equal(reply.tablets[3].ready, 3);
    msg_read_point_reply_close(&reply);
}

static void test_truncate_keeps_history(void **state)
{
    struct state_builder *b = *state;
    state_builder_load(b, "d", "t", "a");
    assert_int_equal(state_builder_name(b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, b->last.txn, 7), 0);
    struct msg_read_point message = {
        .db = "d", .table = "t", .with_changes = true, .after = {.at = READ_VERSION, .value = 0}};
    struct msg_read_point_reply reply;
    msg_read_point_reply_init(&reply);
    assert_int_equal(
        catalog_read_point(&b->state, &(struct time_lookup){0}, &message, b->now_us, &reply, NULL),
        0);
    assert_int_equal(reply.version_count, 2);
    assert_false(reply.versions[0].replace);
    assert_true(reply.versions[1].replace);
    assert_int_equal(reply.versions[1].version, 2);
    msg_read_point_reply_close(&reply);
    assert_int_equal(resolve(b, (struct read_bound){.at = READ_VERSION, .value = 1}, NULL).version,
                     1);
}

static void test_long_change_range_is_truncated(void **state)
{
    struct state_builder *b = *state;
    struct table *table = state_builder_find(b, "d", "t");
    /* Fabricate more versions than one response can hold. */
    uint64_t count = READ_VERSIONS_MAX + 10;
    for (uint64_t i = 0; i < count; i++)
        time_index_append(&table->times, table->created_us + 1 + i);
    table->committed = table->visible = count;
    b->state.timestamp_us = table->created_us + count + 1;
    struct read_bound after = {.at = READ_VERSION, .value = 5};
    struct answer answer = resolve(b, (struct read_bound){.at = READ_LATEST, .value = 0}, &after);
    assert_int_equal(answer.version_count, READ_VERSIONS_MAX);
    assert_int_equal(answer.version, READ_VERSIONS_MAX + 5);
    for (uint64_t i = 0; i < count; i += 997)
        assert_int_equal(table_version_at(table, table->created_us + 1 + i), i + 1);
    assert_int_equal(table_version_at(table, UINT64_MAX), count);

    struct msg_read_point message = {.db = "d", .with_changes = true, .after.at = READ_EARLIEST};
    struct msg_read_database_reply reply = {0};
    assert_int_equal(
        catalog_database_point(&b->state, &(struct time_lookup){0}, &message, &reply, NULL), 0);
    assert_true(reply.more && !reply.tables[0].point.more);
    assert_int_equal(reply.until_us, reply.tables[0].point.time_us);

    /* A piece of another list of tables is refused. */
    message.piece = (struct read_piece){true, table->id, reply.until_us, .checksum = 1};
    msg_read_database_reply_close(&reply);
    assert_int_equal(
        catalog_database_point(&b->state, &(struct time_lookup){0}, &message, &reply, NULL),
        TG_STALE);
    msg_read_database_reply_close(&reply);
}

static void test_ttl_is_evaluated_at_the_time_of_the_read(void **state)
{
    struct state_builder *b = *state;
    struct table *table = state_builder_find(b, "d", "t");
    table->schema.ttl.seconds = 1;
    state_builder_load(b, "d", "t", "a");
    uint64_t loaded = table_version_time(table, 1);
    const uint64_t times[] = {
        [READ_LATEST] = loaded + 9, [READ_VERSION] = loaded, [READ_TIME] = loaded - 1};
    for (int at = READ_LATEST; at <= READ_TIME; at++) {
        struct msg_read_point message = {
            .db = "d",
            .table = "t",
            .bound = {.at = (enum read_at)at, .value = at == READ_TIME ? times[at] : 1}};
        struct msg_read_point_reply reply;
        msg_read_point_reply_init(&reply);
        assert_int_equal(catalog_read_point(&b->state, &(struct time_lookup){0}, &message,
                                            loaded + 9, &reply, NULL),
                         0);
        assert_int_equal(reply.ttl_us, times[at]);
        msg_read_point_reply_close(&reply);
    }
}

/* d.p has the LIST partitions 0 to 3, of 40 buckets each. */
static void create_partitioned_table(struct state_builder *b)
{
    const struct state_builder_table table = {
        .db = "d", .table = "p", .buckets = 40, .replication = 1, .partitions = "abcd"};

    assert_int_equal(state_builder_table(b, &table), 0);
}

static void test_keys_select_partitions_of_a_large_table(void **state)
{
    static const struct {
        const char *from, *to;
        bool is_get;
        const char *names;
    } cases[] = {{"1", NULL, true, "b"},     {"7", NULL, true, ""},   {"1", NULL, false, "bcd"},
                 {NULL, "1", false, "a"},    {"1", "3", false, "bc"}, {"x", NULL, true, "abcd"},
                 {NULL, NULL, false, "abcd"}};
    struct state_builder *b = *state;

    create_partitioned_table(b);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf from = BUF_INIT, to = BUF_INIT;
        const struct msg_read_point message = {.db = "d",
                                               .table = "p",
                                               .keys = {.from = &from,
                                                        .from_count = cases[i].from != NULL,
                                                        .to = &to,
                                                        .to_count = cases[i].to != NULL,
                                                        .is_get = cases[i].is_get}};
        struct msg_read_point_reply reply;
        char names[5] = "";

        buf_append_str(&from, cases[i].from != NULL ? cases[i].from : "");
        buf_append_str(&to, cases[i].to != NULL ? cases[i].to : "");
        msg_read_point_reply_init(&reply);
        assert_int_equal(catalog_read_point(&b->state, &(struct time_lookup){0}, &message,
                                            b->state.timestamp_us, &reply, NULL),
                         0);
        for (uint32_t j = 0; j < reply.partitions.count; j++)
            names[j] = reply.partitions.list[j].name[0];
        assert_string_equal(names, cases[i].names);
        msg_read_point_reply_close(&reply);
        buf_close(&from);
        buf_close(&to);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_as_of_time_resolves_one_version),
        TEST(test_changes_are_in_completion_order),
        TEST(test_future_bounds_fail),
        TEST(test_unknown_names_fail),
        TEST(test_required_versions_and_replica_order),
        TEST(test_keys_select_partitions_of_a_large_table),
        TEST(test_truncate_keeps_history),
        TEST(test_ttl_is_evaluated_at_the_time_of_the_read),
        TEST(test_long_change_range_is_truncated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
