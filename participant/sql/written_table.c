/* SPDX-License-Identifier: Apache-2.0 */
/* Statements that alternate between forms, such as DELETE and INSERT, would need a load each. So a statement
 * may join an earlier batch than the last one. Later loads of a transaction win, and so do later rows of a
 * load; the invariant is therefore that no batch after the one that a row joins has its key. */
#include "participant/sql/written_table.h"

#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/types/type_widen.h"

/* ---- Keys ---- */

static uint32_t *serials_of(const struct written_table *table)
{
    return (uint32_t *)(void *)table->serials.data;
}

static void forget_keys(struct written_table *table)
{
    row_set_close(&table->keys);
    table->keys = (struct row_set){0};
    buf_close(&table->serials);
    buf_close(&table->tombstone_rows);
    row_buffer_close(&table->tombstones);
    table->tombstones = (struct row_buffer){0};
    table->has_unknown_keys = true;
}

/* Adds the keys, and returns their numbers for the caller to memory_free(). NULL if keys are not kept. */
static uint32_t *add_keys(struct written_table *table, const struct row_buffer *keys)
{
    struct sql_context ctx = {.account = table->account};
    struct row_buffer part = {0};

    if (keys == NULL || !table->is_keyed || table->keys.keys.rows + keys->rows > TXN_KEYS_MAX)
        forget_keys(table);
    if (keys == NULL || table->has_unknown_keys || keys->rows == 0)
        return NULL;
    uint32_t *numbers = sql_alloc(&ctx, keys->rows, sizeof *numbers);
    if (table->keys.keys.column_count == 0)
        row_buffer_add_columns(&ctx, &table->keys.keys, keys->columns, keys->column_count);
    row_buffer_add_columns(&ctx, &part, keys->columns, keys->column_count);
    for (uint32_t at = 0; at < keys->rows && ctx.err == 0; at += SQL_BATCH_ROWS)
        if (row_buffer_set(&ctx, &part, keys->columns, at, MIN(keys->rows - at, SQL_BATCH_ROWS)))
            row_set_add(&ctx, &table->keys, part.columns, part.rows, numbers + at);
    row_buffer_close(&part);
    while (table->serials.len < table->keys.keys.rows * sizeof *numbers && table->serials.err == 0)
        buf_append_u32le(&table->serials, 0);
    if (ctx.err == 0 && table->serials.err == 0)
        return numbers;
    memory_free(numbers);
    forget_keys(table);
    return NULL;
}

void written_table_note(struct written_table *table, const struct row_buffer *keys)
{
    struct memory_account *outer = memory_account_enter(table->account);

    TG_CHECK(table->batch_count == 0);
    memory_free(add_keys(table, keys));
    table->is_written = true;
    memory_account_enter(outer);
}

/* ---- Sequence values ---- */

static void add_tombstones(struct written_table *table, const uint32_t *numbers,
                           const struct row_buffer *sequences)
{
    struct sql_context ctx = {.account = table->account};
    struct buf *rows = &table->tombstone_rows;

    while (rows->len < table->serials.len && rows->err == 0)
        buf_append_u32le(rows, 0);
    if (sql_check(&ctx, rows->err) && table->tombstones.column_count == 0)
        row_buffer_add_columns(&ctx, &table->tombstones, sequences->columns, 1);
    for (uint32_t i = 0; i < sequences->rows && ctx.err == 0; i++)
        if (row_buffer_gather(&ctx, &table->tombstones, sequences->columns, &i, 1))
            store_u32le(rows->data + numbers[i] * sizeof(uint32_t), table->tombstones.rows);
    if (ctx.err != 0)
        forget_keys(table);
}

static bool is_any_hidden(const struct written_table *table, const uint32_t *numbers,
                          const struct row_buffer *sequences)
{
    for (uint32_t i = 0; i < sequences->rows; i++) {
        const size_t at = numbers[i] * sizeof(uint32_t);
        const uint32_t row =
            at < table->tombstone_rows.len ? load_u32le(table->tombstone_rows.data + at) : 0;

        if (row > 0 &&
            vector_compare(sequences->columns, i, table->tombstones.columns, row - 1) < 0)
            return true;
    }
    return false;
}

bool written_table_check_sequences(struct sql_context *ctx, struct written_table *table,
                                   enum sequence_use use, const struct row_buffer *keys,
                                   const struct row_buffer *sequences)
{
    table->has_tombstones |= use == SEQUENCE_DELETES;
    if (use == SEQUENCE_UNUSED || !table->has_tombstones || (keys != NULL && keys->rows == 0))
        return true;
    struct memory_account *outer = memory_account_enter(table->account);
    uint32_t *numbers = keys != NULL ? add_keys(table, keys) : NULL;

    if (use == SEQUENCE_DELETES && numbers != NULL)
        add_tombstones(table, numbers, sequences);
    else if (use == SEQUENCE_DELETES)
        forget_keys(table);
    else if (numbers == NULL || is_any_hidden(table, numbers, sequences))
        sql_fail(ctx, TG_UNSUPPORTED,
                 "could not insert into table '%s': a row %s a lower sequence value than the row "
                 "with its key that this transaction has deleted, and would be ignored; use "
                 "INSERT OVERWRITE instead of DELETE and INSERT",
                 table->name, numbers != NULL ? "has" : "may have");
    memory_free(numbers);
    memory_account_enter(outer);
    return ctx->err == 0;
}

/* ---- Batches ---- */

/* Returns NULL if the rows need a new batch. */
static struct txn_batch *find_batch(const struct written_table *table, const struct txn_rows *rows,
                                    const uint32_t *numbers)
{
    uint32_t earliest = table->is_keyed && numbers == NULL ? table->last_serial : 0;

    for (uint32_t i = 0; numbers != NULL && i < rows->keys->rows; i++)
        earliest = MAX(earliest, serials_of(table)[numbers[i]]);
    for (uint32_t i = 0; i < table->batch_count; i++) {
        struct txn_batch *batch = table->batches[i];

        if (batch->serial >= earliest && slice_compare(buf_slice(&batch->form), rows->form) == 0)
            return batch;
    }
    return NULL;
}

static void close_batch(struct txn_batch *batch)
{
    buf_close(&batch->form);
    buf_close(&batch->body);
    buf_close(&batch->given);
    load_options_close(&batch->options);
    memory_free(batch);
}

/* A refusal must leave the buffer usable. */
static bool reserve(struct buf *buf, size_t bytes)
{
    const bool fits = buf_reserve(buf, bytes) == 0;

    buf->err = 0;
    return fits;
}

static bool append(struct txn_batch *batch, const struct txn_rows *rows)
{
    const struct auto_span generated = rows->generated;
    const struct slice body = rows->body;

    if (!reserve(&batch->body, body.len) ||
        !reserve(&batch->given, (generated.end - generated.first) * sizeof(int64_t)))
        return false;
    buf_append(&batch->body, body.data, body.len);
    for (uint64_t value = generated.first; value < generated.end; value++)
        buf_append(&batch->given, &value, sizeof value);
    batch->rows += rows->count;
    return true;
}

static struct txn_batch *add_batch(struct written_table *table, const struct txn_rows *rows)
{
    struct txn_batch *batch =
        table->batch_count < TXN_BATCHES_MAX ? memory_calloc(sizeof *batch) : NULL;

    if (batch == NULL)
        return NULL;
    buf_append(&batch->form, rows->form.data, rows->form.len);
    if (batch->form.err != 0 || !append(batch, rows)) {
        close_batch(batch);
        return NULL;
    }
    batch->options = *rows->options;
    *rows->options = (struct load_options){0};
    batch->serial = ++table->last_serial;
    table->batches[table->batch_count++] = batch;
    return batch;
}

bool written_table_add(struct written_table *table, const struct txn_rows *rows)
{
    struct memory_account *outer = memory_account_enter(table->account);
    uint32_t *numbers = add_keys(table, rows->keys);
    struct txn_batch *batch = find_batch(table, rows, numbers);

    if (batch == NULL)
        batch = add_batch(table, rows);
    else if (!append(batch, rows))
        batch = NULL;
    for (uint32_t i = 0; batch != NULL && numbers != NULL && i < rows->keys->rows; i++)
        serials_of(table)[numbers[i]] = batch->serial;
    table->is_written |= batch != NULL;
    memory_free(numbers);
    memory_account_enter(outer);
    return batch != NULL;
}

size_t written_table_bytes(const struct written_table *table)
{
    size_t bytes = 0;

    for (uint32_t i = 0; i < table->batch_count; i++)
        bytes += table->batches[i]->body.len + table->batches[i]->given.len;
    return bytes;
}

void written_table_clear_batches(struct written_table *table)
{
    while (table->batch_count > 0)
        close_batch(table->batches[--table->batch_count]);
    table->has_unreported_values = false;
}

void written_table_close(struct written_table *table)
{
    written_table_clear_batches(table);
    key_states_close(&table->states);
    forget_keys(table);
}

/* ---- Reads ---- */

static bool is_call(const struct sql_node *node, const char *name)
{
    return node->kind == SQL_NODE_CALL && strcasecmp(node->text, name) == 0;
}

/* Whether the first `count` columns determine the value of the node. */
static bool depends_only_on(const struct schema *schema, uint32_t count,
                            const struct sql_node *node)
{
    if (is_call(node, "subquery")) /* it has no value yet */
        return false;
    if (node->kind == SQL_NODE_COLUMN) {
        const int index = schema_find(schema, node->text, node->len);

        return index >= 0 && (uint32_t)index < count;
    }
    for (uint32_t i = 0; i < node->count; i++)
        if (!depends_only_on(schema, count, node->args[i]))
            return false;
    return !is_call(node, "rand") && !is_call(node, "random") && !is_call(node, "uuid");
}

/* The condition may combine several SELECTs, each with its own alias for the table. */
static struct sql_node *without_qualifiers(struct sql_builder *b, struct sql_node *node)
{
    if (node->count == 0 && node->qualifier == NULL)
        return node;
    struct sql_node *copy = sql_node_new(b, node->kind, node->text);

    if (copy != NULL)
        copy->type = node->type;
    for (uint32_t i = 0; i < node->count; i++)
        copy = sql_node_add(b, copy, without_qualifiers(b, node->args[i]));
    return copy;
}

/* A condition on the key that every row fulfils which matches `where`, whatever its other values. NULL
 * stands for true. */
static struct sql_node *key_condition(struct sql_builder *b, const struct schema *schema,
                                      struct sql_node *where)
{
    const bool is_and = is_call(where, "and");
    struct sql_node *all = NULL;
    uint32_t parts = 0;

    if (depends_only_on(schema, schema->key_count, where))
        return without_qualifiers(b, where);
    for (uint32_t i = 0; i < where->count && (is_and || is_call(where, "or")); i++) {
        struct sql_node *part = key_condition(b, schema, where->args[i]);

        if (part == NULL && !is_and)
            return NULL;
        if (part != NULL && parts++ == 0)
            all = part;
        else if (part != NULL)
            all =
                parts == 2 ? sql_node_call(b, where->text, all, part) : sql_node_add(b, all, part);
    }
    return b->lexer.err == 0 ? all : NULL;
}

static bool note_match(void *data, const struct vector *columns, uint32_t rows)
{
    (void)columns;
    *(bool *)data |= rows > 0;
    return rows == 0;
}

static bool may_match(struct sql_context *ctx, const struct written_table *table,
                      const struct schema *schema, const struct sql_node *where)
{
    const struct row_buffer *keys = &table->keys.keys;
    struct sql_source_column *columns = sql_alloc(ctx, keys->column_count, sizeof *columns);
    struct sql_tree tree = {0};
    struct tg_errmsg msg;
    struct sql_builder builder = {.tree = &tree, .lexer.msg = &msg};
    struct sql_term item = {.node = sql_node_new(&builder, SQL_NODE_NUMBER, "1"), .name = "1"};
    const struct sql_select select = {
        .items = {1, &item},
        .where = key_condition(&builder, schema, (struct sql_node *)where), /* not modified */
        .order.limit = 1};
    const struct sql_source_table written = {.column_count = keys->column_count,
                                             .columns = columns,
                                             .vectors = keys->columns,
                                             .rows = keys->rows};
    bool matches = select.where == NULL;

    /* The keys are in the stored order of the columns, which may not be the declared one. */
    for (uint32_t i = 0; columns != NULL && i < keys->column_count; i++)
        columns[i] = (struct sql_source_column){.name = schema->columns[i].name,
                                                .type = schema->columns[i].type,
                                                .declared = &schema->columns[i]};
    if (!matches && keys->rows > 0 && ctx->err == 0)
        sql_run_select(ctx, &select, &written,
                       &(struct sql_output){.rows = note_match, .data = &matches});
    sql_tree_close(&tree);
    memory_free(columns);
    return matches;
}

struct key_union {
    struct sql_context *ctx;
    struct row_set keys;
    struct row_buffer part;
    bool may_repeat;
};

static bool add_to_union(void *data, const struct vector *columns, uint32_t rows)
{
    struct key_union *u = data;
    const uint32_t expected = u->keys.keys.rows + rows;

    u->may_repeat |= expected > TXN_KEYS_MAX;
    for (uint32_t i = 0; i < u->part.column_count; i++)
        u->may_repeat |= !type_equal(columns[i].type, u->part.columns[i].type);
    for (uint32_t at = 0; at < rows && !u->may_repeat && u->ctx->err == 0; at += SQL_BATCH_ROWS)
        if (row_buffer_set(u->ctx, &u->part, columns, at, MIN(rows - at, SQL_BATCH_ROWS)))
            row_set_add(u->ctx, &u->keys, u->part.columns, u->part.rows, NULL);
    u->may_repeat |= u->keys.keys.rows != expected;
    return !u->may_repeat;
}

/* A deletion makes no row match, so it matters only if the stored row does. */
static bool may_match_stored(struct sql_context *ctx, const struct written_table *table,
                             const struct schema *schema, const struct sql_node *where,
                             const struct sql_source_table *stored)
{
    if (stored == NULL || table->has_new_rows ||
        !depends_only_on(schema, schema->column_count, where))
        return true;
    const struct row_buffer *keys = &table->keys.keys;
    struct sql_term *items = sql_alloc(ctx, keys->column_count, sizeof *items);
    struct sql_tree tree = {0};
    struct sql_builder builder = {.tree = &tree};
    const struct sql_select select = {.items = {keys->column_count, items},
                                      .where =
                                          without_qualifiers(&builder, (struct sql_node *)where),
                                      .order.limit = SQL_NO_LIMIT};
    struct key_union u = {.ctx = ctx};

    for (uint32_t i = 0; items != NULL && i < keys->column_count; i++)
        items[i] = (struct sql_term){
            .node = sql_node_new(&builder, SQL_NODE_COLUMN, schema->columns[i].name), .name = ""};
    row_buffer_add_columns(ctx, &u.keys.keys, keys->columns, keys->column_count);
    row_buffer_add_columns(ctx, &u.part, keys->columns, keys->column_count);
    if (sql_check(ctx, builder.lexer.err) && keys->rows > 0 &&
        add_to_union(&u, keys->columns, keys->rows))
        sql_run_select(ctx, &select, stored,
                       &(struct sql_output){.rows = add_to_union, .data = &u});
    row_set_close(&u.keys);
    row_buffer_close(&u.part);
    sql_tree_close(&tree);
    memory_free(items);
    return u.may_repeat;
}

bool written_tables_check_read(struct sql_context *ctx, const struct written_table *tables,
                               const struct msg_read_point_reply *point,
                               const struct sql_node *where, const struct sql_source_table *stored)
{
    const struct written_table *table = tables;

    while (table != NULL && table->id != point->table)
        table = table->next;
    if (ctx->err == 0 && table != NULL && table->is_written &&
        (where == NULL || table->has_unknown_keys || table->schema_id != point->schema.id ||
         (may_match(ctx, table, &point->schema, where) &&
          may_match_stored(ctx, table, &point->schema, where, stored))))
        sql_fail(ctx, TG_UNSUPPORTED, SQL_OWN_WRITES_ERROR "%s", table->name,
                 table->has_unknown_keys ? "" : ", or select other rows by their key");
    return ctx->err == 0;
}
