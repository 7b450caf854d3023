/* SPDX-License-Identifier: Apache-2.0 */
/* The clusters of "Thousands of tables" in docs/operate/performance.md fit the default limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/catalog/partition_key.h"
#include "coordinator/leader/health/bucket_plan.h"
#include "coordinator/leader/status/limit_usage.h"
#include "coordinator/process/options.h"
#include "tests/lib/state_builder.h"

enum {
    PARTICIPANTS = 200,
    TABLES = 5000,
    KAFKA_PARTITIONS = 8,
    DAYS_AHEAD = 4,
    DAYS = DAYS_AHEAD + 30 + 7, /* a dropped partition counts until its versions have expired */
    /* Times, labels and recent transactions after a week at 2,000 commits a second; see bench_history.c. */
    HISTORY_BYTES = 300000000
};

static struct state_builder b;

/* Where the replicas are does not change the counts, and three candidates keep the test fast. */
static void apply(struct command *command, uint32_t *count, node_id *candidates)
{
    for (*count = 0; *count < 3; ++*count)
        candidates[*count] = *count + 1;
    assert_int_equal(state_builder_apply(&b, command), 0);
    command_close(command);
    buf_clear(&b.log);
}

static struct partition_map days(int32_t first, int32_t end)
{
    struct partition_map map = {.kind = PARTITION_RANGE, .column_count = 1};

    for (int32_t day = first; day < end; day++) {
        struct partition *partition = partition_map_append(&map, &(struct partition){0});
        struct buf keys[2] = {BUF_INIT, BUF_INIT};

        snprintf(partition->name, sizeof partition->name, "p%d", day);
        for (int32_t i = 0; i < 2; i++)
            partition_key_add((struct column_type){.kind = TYPE_INT},
                              &(union type_value){.i32 = day + i}, &keys[i]);
        assert_int_equal(partition_add_range(partition, buf_slice(&keys[0]), buf_slice(&keys[1])),
                         0);
        buf_close(&keys[0]);
        buf_close(&keys[1]);
    }
    return map;
}

/* With ten columns and BUCKETS AUTO. */
static void create_table(unsigned n, bool is_daily)
{
    const struct table empty = {
        .has_auto_buckets = true, .default_buckets = is_daily ? 1 : 10, .replication = 3};
    struct command command = {.type = COMMAND_CREATE_TABLE,
                              .create_table = {.db = "d", .replication = 3}};
    struct command_create_table *create = &command.create_table;

    snprintf(create->table, sizeof create->table, "t%u", n);
    schema_init(&create->schema);
    create->schema.key_model = KEY_DUPLICATE;
    for (char i = 0; i < 10; i++) {
        const struct schema_column column = {
            .name = {(char)('a' + i)}, .type.kind = TYPE_INT, .is_key = i == 0};

        assert_int_equal(schema_add_column(&create->schema, &column, NULL), 0);
    }
    if (is_daily)
        create->partitions = days(0, DAYS_AHEAD);
    create->auto_buckets = bucket_plan_new(&b.state, NULL, &empty, create->partitions.count);
    create->bucket_count = is_daily ? 1 : create->auto_buckets;
    apply(&command, &create->candidate_count, create->candidates);
}

static void add_days(struct table *table)
{
    const struct replica_reports small = {.since_us = 1};
    struct command command = {
        .type = COMMAND_PARTITION_ADD,
        .partitions = {.table = table->id, .partitions = days(DAYS_AHEAD, DAYS)}};

    table->partitions.list[0].written = table->partitions.list[1].written = 1;
    command.partitions.auto_buckets = bucket_plan_new(&b.state, &small, table, 1);
    apply(&command, &command.partitions.candidate_count, command.partitions.candidates);
}

static void add_job(enum job_kind kind, const struct table *table)
{
    struct job_cursor cursors[KAFKA_PARTITIONS] = {0};
    char location[] = "s3://bucket/warehouse/table";
    struct job job = {.id = b.state.jobs.count + 1u,
                      .kind = kind,
                      .target_count = 1,
                      .targets = &(struct job_target){.table = table->id},
                      .cursor_count = kind == ROUTINE_LOAD ? KAFKA_PARTITIONS : 0,
                      .cursors = cursors,
                      .lake.location = kind == EXPORT_JOB ? location : NULL};

    strcpy(job.name, table->name);
    for (char name[] = "a"; name[0] < 'a' + 4; name[0]++)
        properties_set(&job.source, name, "an endpoint, a topic or a key of 40 bytes");
    jobs_add(&b.state.jobs, &job);
    record_close(properties_record, &job.source);
}

static void check_fits(bool is_daily, uint64_t percent_max)
{
    uint64_t percent[LIMIT_KINDS] = {0};
    struct coordinator_options options;

    assert_int_equal(
        config_defaults(coordinator_option_table, coordinator_option_count, &options, NULL), 0);
    state_builder_init(&b);
    state_builder_participants(&b, 1, PARTICIPANTS);
    state_builder_db(&b, "d");
    b.state.limits.tablets_max = (uint32_t)options.max_tablets;
    for (unsigned n = 0; n < TABLES; n++)
        create_table(n, is_daily);
    for (struct table *table = b.state.catalog.tables; table != NULL; table = table->hh.next) {
        if (is_daily)
            add_days(table);
        add_job(ROUTINE_LOAD, table);
        add_job(EXPORT_JOB, table);
    }
    limit_usage_of_cluster(&b.state, state_bytes(&b.state) + HISTORY_BYTES,
                           options.state_memory_max, percent);
    print_message("%u tablets; catalog %lu MB, jobs %lu MB; with history %lu%% of the state\n",
                  HASH_COUNT(b.state.catalog.tablets), catalog_bytes(&b.state.catalog) / 1000000,
                  jobs_bytes(&b.state.jobs) / 1000000, percent[LIMIT_state]);
    for (unsigned i = 0; i < LIMIT_KINDS; i++)
        assert_in_range(percent[i], 0, percent_max);
    state_builder_close(&b);
}

static void test_tables_without_partitions(void **state)
{
    (void)state;
    check_fits(false, 72);
}

static void test_daily_partitions(void **state)
{
    (void)state;
    check_fits(true, 96);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_tables_without_partitions),
                                       cmocka_unit_test(test_daily_partitions)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
