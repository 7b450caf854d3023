/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the SQL parser and LIKE. The result must be a positioned error, or a statement with valid
 * names and a schema that can be stored. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/catalog/partition_key.h"
#include "common/expr/like.h"
#include "coordinator/parser/ddl.h"
#include "coordinator/parser/job_settings.h"
#include "coordinator/parser/show_statement.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Whatever parses goes into the log, so it must decode again. */
static void check_partitions(const struct ddl *ddl)
{
    struct buf bytes = BUF_INIT;
    struct partition_map again;
    struct dynamic_policy policy;
    record_encode(partition_map_record, &ddl->partitions, &bytes);
    TG_CHECK(record_decode(partition_map_record, buf_slice(&bytes), &again) == 0);
    for (uint32_t i = 0; i < again.count; i++)
        TG_CHECK(partition_print_values(&again, &ddl->schema, &again.list[i], &bytes));
    (void)dynamic_policy_parse(&ddl->dynamic, &again, &ddl->schema, &policy, NULL);
    partition_map_close(&again);
    buf_close(&bytes);
}

/* So must the schema that a change produces. */
static void check_change(const struct ddl *ddl)
{
    const struct schema_column key = {.name = "k", .type.kind = TYPE_INT, .is_key = true};
    struct buf bytes = BUF_INIT;
    struct schema_change change;
    struct schema schema;
    record_encode(schema_change_record, &ddl->change, &bytes);
    TG_CHECK(record_decode(schema_change_record, buf_slice(&bytes), &change) == 0);
    schema_init(&schema);
    TG_CHECK(schema_add_column(&schema, &key, NULL) == 0);
    if (schema_change_apply(&change, 0, &schema, NULL) > 0) {
        buf_clear(&bytes);
        schema_encode(&schema, &bytes);
        schema_close(&schema);
        TG_CHECK(record_decode(schema_record, buf_slice(&bytes), &schema) == 0);
    }
    schema_close(&schema);
    record_close(schema_change_record, &change);
    buf_close(&bytes);
}

static void check_user(const struct ddl *ddl)
{
    struct users users = {0};
    struct buf bytes = BUF_INIT;
    TG_CHECK(user_change_apply(&users, &(struct user_change){.name = "u"}, 1, NULL) == 0);
    (void)user_change_apply(&users, &ddl->user, 2, NULL);
    record_encode(users_record, &users, &bytes);
    record_close(users_record, &users);
    TG_CHECK(record_decode(users_record, buf_slice(&bytes), &users) == 0);
    record_close(users_record, &users);
    buf_close(&bytes);
}

/* record_copy asserts that a job decodes again. */
static void check_job(const struct ddl *ddl)
{
    struct load_job job, again = {0};
    record_copy(load_job_record, &ddl->job, &job);
    if (job_settings_apply(ddl, &job, NULL) == 0)
        record_copy(load_job_record, &job, &again);
    record_close(load_job_record, &job);
    record_close(load_job_record, &again);
}

static void check(const struct ddl *ddl)
{
    TG_CHECK(memchr(ddl->db, 0, sizeof ddl->db) != NULL);
    TG_CHECK(memchr(ddl->table, 0, sizeof ddl->table) != NULL);
    TG_CHECK(ddl->distribution_count <= DISTRIBUTION_COLUMNS_MAX);
    if (ddl->kind == DDL_CREATE_TABLE) {
        struct buf bytes = BUF_INIT;
        struct cursor cursor;
        struct schema again;
        schema_encode(&ddl->schema, &bytes);
        TG_CHECK(bytes.err == 0);
        cursor_init(&cursor, bytes.data, bytes.len);
        schema_init(&again);
        TG_CHECK(schema_decode(&cursor, &again) == 0);
        schema_close(&again);
        buf_close(&bytes);
    }
    check_partitions(ddl);
    check_change(ddl);
    check_user(ddl);
    /* ALTER EXPORT applies to the stored job, which has a location. */
    if (ddl->kind == DDL_CREATE_JOB || (ddl->kind == DDL_ALTER_JOB && ddl->job.kind != EXPORT_JOB))
        check_job(ddl);
    if (ddl->filter == DDL_FILTER_LIKE)
        (void)like_matches(ddl->pattern, "a_b%c\\d", false);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ddl ddl;
    struct tg_errmsg msg = {0};
    if (ddl_parse((const char *)data, size, &ddl, &msg) == 0)
        check(&ddl);
    else
        TG_CHECK(msg.text[0] != '\0');
    ddl_close(&ddl);
    TG_CHECK(show_statement_find_filter(slice_of(data, size)) <= size);
    return 0;
}
