/* SPDX-License-Identifier: Apache-2.0 */
/* The first pass counts the matching rows of each partition, with the help of keys and indexes. The second
 * reads the affected partitions whole, and copies the stored values of the other rows into a load, including
 * rows that a row TTL hides. Both read one pinned version, and must agree.
 *
 * Rows are deleted only by the commit of that load, so a failure or crash changes nothing. */
#include "participant/sql/partition_rewrite.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/proto/txn_2pc_response.h"
#include "participant/read/where_prune.h"
#include "participant/sql/row_sink.h"
#include "participant/sql/sql_reads.h"
#include "participant/sql/sql_txn.h"
#include "sql/select/projection.h"

struct rewrite {
    struct sql_context *ctx;
    struct sql_table *table;
    const struct sql_source_table *description;
    const struct msg_read_point_reply *point;
    const struct sql_select *select;
    bool has_limit;
    const struct sql_node *unexpired; /* true for all rows if there is no TTL */
    bool *tablets;                    /* those being read */
    uint32_t current;                 /* index of their partition */
    uint64_t *matches;                /* by partition: the rows to remove */
    uint64_t counted;                 /* those of them that have not expired */

    /* The second pass, on the load's worker. */
    struct projection tests;  /* the condition, and `unexpired` */
    struct sql_terms columns; /* all, in their stored order */
    struct row_buffer kept;
    uint64_t removed; /* from the current partition */
    load_add_rows *add;
    void *load;
    struct memory_account *load_account;
    int load_err;
};

static void choose_partition(struct rewrite *r, uint32_t index)
{
    const struct partition *partition = &r->point->partitions.list[index];

    memset(r->tablets, 0, r->point->tablet_count * sizeof *r->tablets);
    for (uint32_t bucket = 0; bucket < partition->bucket_count; bucket++)
        r->tablets[partition->first_tablet + bucket] = true;
    r->current = index;
}

static bool empties_partitions(const struct rewrite *r)
{
    return r->select->where == NULL && !r->has_limit;
}

/* ---- Counting ---- */

static bool count_rows(void *data, const struct vector *columns, uint32_t rows)
{
    struct rewrite *r = data;

    r->matches[r->current] += rows;
    for (uint32_t row = 0; row < rows; row++)
        r->counted += columns[0].fixed[row] != 0;
    return true;
}

/* Without LIMIT, expired rows match too, because a longer TTL would bring them back. */
static bool count_matches(struct rewrite *r)
{
    struct sql_term item = {.node = r->unexpired, .name = ""};
    struct sql_select select = *r->select;
    bool candidates[PARTITIONS_MAX] = {0};

    r->ctx->err = sql_table_candidates(r->table, r->select, candidates, &r->ctx->msg);
    r->table->include_expired = !r->has_limit;
    select.items = (struct sql_terms){1, &item};
    select.order.by.count = 0;
    for (uint32_t i = 0; i < r->point->partitions.count && r->ctx->err == 0; i++) {
        if (!candidates[i])
            continue;
        if (r->has_limit)
            select.order.limit = r->select->order.limit - r->counted;
        choose_partition(r, i);
        sql_run_select(r->ctx, &select, r->description,
                       &(struct sql_output){.rows = count_rows, .data = r});
    }
    return r->ctx->err == 0;
}

/* ---- Copying ---- */

static struct expr *resolve(void *data, const char *name)
{
    struct rewrite *r = data;
    const struct schema *schema = &r->point->schema;
    const int at = schema_find(schema, name, strlen(name));

    return at < 0
               ? NULL
               : expr_declare(projection_input(r->ctx, &r->tests, (uint32_t)at,
                                               schema->columns[at].type, schema->columns[at].tree),
                              &schema->columns[at]);
}

static bool prepare_copy(struct rewrite *r, struct sql_builder *b)
{
    const struct schema *schema = &r->point->schema;
    const struct sql_node *const nodes[] = {
        r->select->where != NULL ? table_times_rewrite(&r->table->times, b->tree, r->select->where)
                                 : r->unexpired,
        r->unexpired};

    projection_open(r->ctx, &r->tests);
    for (size_t i = 0; i < sizeof nodes / sizeof nodes[0] && r->ctx->err == 0; i++)
        projection_add_output(r->ctx, &r->tests,
                              expr_bind_predicate(r->tests.program, nodes[i], resolve, r));
    r->columns.list = sql_alloc(r->ctx, schema->column_count, sizeof *r->columns.list);
    for (uint32_t i = 0; i < schema->column_count && r->ctx->err == 0; i++) {
        const char *name = schema->columns[i].name;

        r->columns.list[r->columns.count++] =
            (struct sql_term){.node = sql_node_new(b, SQL_NODE_COLUMN, name), .name = name};
        row_buffer_add_column(r->ctx, &r->kept, schema->columns[i].type);
    }
    return sql_check(r->ctx, b->lexer.err);
}

/* A condition that is NULL has the byte 0, so its row stays. */
static bool is_removed(const struct rewrite *r, uint32_t row)
{
    const struct vector *tests = r->tests.out.columns;

    return tests[0].fixed[row] != 0 &&
           (!r->has_limit || (tests[1].fixed[row] != 0 && r->removed < r->matches[r->current]));
}

static bool copy_batch(struct rewrite *r, const struct vector *columns, uint32_t begin,
                       uint32_t count)
{
    uint32_t kept[SQL_BATCH_ROWS];
    uint32_t kept_count = 0;

    if (!projection_run(r->ctx, &r->tests, columns, begin, count))
        return false;
    for (uint32_t row = 0; row < count; row++) {
        if (is_removed(r, row))
            r->removed++;
        else
            kept[kept_count++] = begin + row;
    }
    row_buffer_clear(&r->kept);
    if (kept_count == 0 || !row_buffer_gather(r->ctx, &r->kept, columns, kept, kept_count))
        return r->ctx->err == 0;
    struct memory_account *statement = memory_account_enter(r->load_account);
    r->load_err =
        r->add(r->load, r->point->partitions.list[r->current].id, r->kept.columns, kept_count);
    memory_account_enter(statement);
    return r->load_err == 0;
}

static bool copy_rows(void *data, const struct vector *columns, uint32_t rows)
{
    struct rewrite *r = data;
    bool more = true;

    for (uint32_t begin = 0, n; more && begin < rows; begin += n) {
        n = expr_batch_rows(r->tests.program, MIN(rows - begin, KNOB(SQL_BATCH_ROWS)));
        more = copy_batch(r, columns, begin, n);
    }
    return more;
}

static int copy_partitions(void *data, const struct schema *schema, load_add_rows *add, void *load,
                           struct tg_errmsg *msg)
{
    struct rewrite *r = data;
    const struct partition_map *map = &r->point->partitions;
    const struct sql_select all = {.items = r->columns, .order.limit = SQL_NO_LIMIT};

    TG_CHECK(schema->id == r->point->schema.id && schema->key_model == KEY_DUPLICATE);
    r->add = add;
    r->load = load;
    r->load_account = sql_enter(r->ctx);
    r->table->include_expired = true;
    for (uint32_t i = 0; i < map->count && r->ctx->err == 0 && r->load_err == 0; i++) {
        if (r->matches[i] == 0 || empties_partitions(r))
            continue;
        choose_partition(r, i);
        r->removed = 0;
        sql_run_select(r->ctx, &all, r->description,
                       &(struct sql_output){.rows = copy_rows, .data = r});
        if (r->load_err == 0 && r->removed != r->matches[i])
            sql_fail(r->ctx, TG_CORRUPT,
                     "nothing was deleted: the condition matched %" PRIu64 " rows of table '%s', "
                     "and then %" PRIu64 "; report this as a bug",
                     r->matches[i], r->table->name, r->removed);
    }
    memory_account_enter(r->load_account);
    return r->ctx->err != 0 ? tg_fail_with(msg, r->ctx->err, &r->ctx->msg) : r->load_err;
}

/* ---- The load ---- */

/* Sets what the load overwrites. The names are in `names`. */
static void choose_overwritten(struct rewrite *r, struct buf *names, struct load_options *options)
{
    const struct partition_map *map = &r->point->partitions;

    for (uint32_t i = 0; i < map->count; i++) {
        if (r->matches[i] == 0)
            continue;
        buf_printf(names, "%s%s", options->commit_options.overwrite ? "," : "", map->list[i].name);
        options->commit_options.overwrite = true;
    }
    if (!options->commit_options.overwrite || map->kind == PARTITION_NONE ||
        (empties_partitions(r) && r->select->partitions == NULL))
        return;
    if (names->len >= OVERWRITE_PARTITIONS_BYTES_MAX)
        sql_fail(r->ctx, TG_INVALID,
                 "the names of the partitions of table '%s' with matching rows have over %d bytes; "
                 "delete from fewer partitions at a time",
                 r->table->name, OVERWRITE_PARTITIONS_BYTES_MAX);
    options->partitions = options->commit_options.partitions = (char *)buf_cstr(names);
    sql_check(r->ctx, names->err);
}

static void commit(struct rewrite *r, const char *label, bool even_if_empty,
                   struct msg_sql_reply *reply)
{
    struct buf names = BUF_INIT;
    /* It borrows the names, and is not closed. */
    struct load_options options = {.timeout_ms = ROW_SINK_TIMEOUT_MS};
    struct load_request request = {.db = r->table->db,
                                   .table = r->table->name,
                                   .user = r->ctx->session->user,
                                   .options = &options,
                                   .expected_table = r->point->table,
                                   .expected_schema = r->point->schema.id,
                                   .reads = sql_reads_for_load(r->table->work),
                                   .copy = copy_partitions,
                                   .data = r};
    struct load_result result = {0};

    snprintf(options.label, sizeof options.label, "%s", label);
    if (!txn_label_is_valid(label))
        sql_fail(r->ctx, TG_INVALID, "invalid label '%s'", label);
    choose_overwritten(r, &names, &options);
    reply->visible = true;
    if ((options.commit_options.overwrite || even_if_empty) && r->ctx->err == 0 &&
        (r->table->work->txn == NULL || sql_txn_join(r->table->work, r->table, &request)) &&
        sql_work_load(r->table->work, request, &result) &&
        row_sink_check_load(r->ctx, &(struct row_sink_options){.label = label}, &result)) {
        sql_reads_loaded(r->table->work, &result);
        reply->affected_rows = r->counted;
        reply->txn = result.txn;
        reply->version = result.version;
        reply->visible = result.status == LOAD_SUCCESS;
        memcpy(reply->label, result.label, sizeof reply->label);
    }
    buf_close(&names);
}

void partition_rewrite(struct sql_table *table, const struct sql_source_table *description,
                       const struct sql_statement *statement, const char *label,
                       struct msg_sql_reply *reply)
{
    struct sql_context *ctx = &table->work->ctx;
    const struct msg_read_point_reply *point = &table->pinned.point;
    struct sql_tree tree = {0};
    struct tg_errmsg msg = {0};
    struct sql_builder b = {.tree = &tree, .lexer.msg = &msg};
    struct rewrite r = {.ctx = ctx,
                        .table = table,
                        .description = description,
                        .point = point,
                        .select = &statement->selects[0],
                        .has_limit = statement->selects[0].order.limit != SQL_NO_LIMIT,
                        .unexpired = where_unexpired(&b, point),
                        .tablets = sql_alloc(ctx, point->tablet_count, sizeof *r.tablets),
                        .matches = sql_alloc(ctx, point->partitions.count, sizeof *r.matches)};

    if (b.lexer.err != 0)
        sql_fail_with(ctx, b.lexer.err, &msg);
    if (r.unexpired == NULL)
        r.unexpired = sql_node_call(&b, "isnull", sql_node_new(&b, SQL_NODE_NULL, ""), NULL);
    if (r.has_limit && r.select->order.by.count > 0)
        sql_fail(ctx, TG_UNSUPPORTED,
                 "DELETE with ORDER BY and LIMIT needs a UNIQUE KEY table, but '%s' is not one; "
                 "select the rows by a condition",
                 table->name);
    table->only_tablets = r.tablets;
    if (sql_check(ctx, b.lexer.err) && prepare_copy(&r, &b) && count_matches(&r))
        commit(&r, label, row_sink_needs_empty_load(table->work, statement->label[0] != 0), reply);
    table->only_tablets = NULL;
    projection_close(&r.tests);
    row_buffer_close(&r.kept);
    memory_free(r.columns.list);
    memory_free(r.tablets);
    memory_free(r.matches);
    sql_tree_close(&tree);
}
