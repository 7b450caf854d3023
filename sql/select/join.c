/* SPDX-License-Identifier: Apache-2.0 */
/* The build side, which an outer join extends with NULLs, is read first and chained by the values of its
 * keys. Each row of the probe side is paired with the rows of its chain. Keys only select candidates: ON is
 * evaluated for every pair, and the select above applies WHERE. */
#include "sql/select/join.h"

#include <stdlib.h>
#include <strings.h>

#include "common/base/check.h"
#include "common/types/type_widen.h"
#include "sql/select/names.h"
#include "sql/select/pushdown.h"
#include "sql/select/select_plan.h"

enum { PAIRS = 1024, KEYS_MAX = 16, EQUALITIES_MAX = 64, NO_ROW = UINT32_MAX };

struct side {
    const struct sql_source_table *table;
    uint32_t first; /* its first column in the join */
    const struct sql_node *where;
    struct projection keys;
    uint32_t rows[PAIRS]; /* of the pending pairs */
};

struct run {
    struct sql_context *ctx;
    const struct join *join;
    const struct sql_scan *scan;
    struct sql_tree tree;
    struct sql_builder builder;
    bool is_outer;
    struct side build, probe;
    uint32_t equality_count;
    const struct sql_node *equalities[EQUALITIES_MAX]; /* true for every pair that is needed */
    struct projection on;
    /* These three are indexed like the join's columns. */
    bool *needed;
    struct vector *in; /* owns all rows of the build side; borrows a batch of the probe side */
    struct vector *out;
    uint32_t build_rows;
    struct row_set keys;
    struct buf heads, next; /* uint32_t: the first row with each key, and the next for each row */
    uint32_t pair_count;
    uint32_t numbers[SQL_BATCH_ROWS];
    bool matched[SQL_BATCH_ROWS];
};

static bool has_column(const struct side *side, int column)
{
    return column >= (int)side->first && column < (int)(side->first + side->table->column_count);
}

static int column_of(const struct run *r, const struct sql_node *node)
{
    return names_find(r->ctx, NULL, &r->join->table, node);
}

/* ---- Planning ---- */

static bool reads_only(const struct run *r, const struct side *side, const struct sql_node *node)
{
    for (uint32_t i = 0; i < node->count; i++)
        if (!reads_only(r, side, node->args[i]))
            return false;
    if (node->kind == SQL_NODE_CALL)
        return !expr_function_is_random(node->text, node->count);
    return node->kind != SQL_NODE_COLUMN || has_column(side, column_of(r, node));
}

static void collect_equalities(struct run *r, const struct sql_node *node)
{
    if (node != NULL && pushdown_is_call(node, "and")) {
        for (uint32_t i = 0; i < node->count; i++)
            collect_equalities(r, node->args[i]);
    } else if (node != NULL && pushdown_is_call(node, "=") && r->equality_count < EQUALITIES_MAX) {
        r->equalities[r->equality_count++] = node;
    }
}

/* Whether the condition rejects every row that an outer join would extend with NULLs. */
static bool rejects_nulls(const struct run *r, const struct sql_node *node)
{
    for (uint32_t i = 0; node != NULL && pushdown_is_call(node, "and") && i < node->count; i++)
        if (rejects_nulls(r, node->args[i]))
            return true;
    return node != NULL && pushdown_is_call(node, "=") &&
           (has_column(&r->build, column_of(r, node->args[0])) ||
            has_column(&r->build, column_of(r, node->args[1])));
}

static void push(struct run *r, struct side *side, const struct sql_node *condition)
{
    const struct pushdown p = {.ctx = r->ctx,
                               .builder = &r->builder,
                               .from = &r->join->table,
                               .to = side->table,
                               .first = side->first,
                               .count = side->table->column_count};

    side->where = pushdown_add(&p, side->where, condition);
}

static bool is_text(struct column_type type)
{
    return type_is_bytes(type) && !type_is_document(type);
}

/* Given a = b and a = 'x' on the way to a side with b, pushes b = 'x'. */
static void push_implied(struct run *r, struct side *side, struct sql_node *a, struct sql_node *b,
                         const struct sql_node *condition)
{
    if (condition != NULL && pushdown_is_call(condition, "and")) {
        for (uint32_t i = 0; i < condition->count; i++)
            push_implied(r, side, a, b, condition->args[i]);
    } else if (condition != NULL && pushdown_is_call(condition, "=") &&
               condition->args[1]->kind == SQL_NODE_STRING &&
               column_of(r, condition->args[0]) == column_of(r, a)) {
        push(r, side, sql_node_call(&r->builder, "=", b, condition->args[1]));
    }
}

/* `probe` and `build` are equal, and each reads only that side. */
static void add_key(struct run *r, struct sql_node *probe, struct sql_node *build)
{
    const struct sql_source_table *table = &r->join->table;
    struct projection trial = {0};

    if (r->build.keys.out.column_count < KEYS_MAX && projection_open(r->ctx, &trial) &&
        select_bind_on_join(r->ctx, &trial, table, probe, false) &&
        select_bind_on_join(r->ctx, &trial, table, build, false)) {
        const struct column_type x = trial.out.columns[0].type, y = trial.out.columns[1].type;
        const bool texts = is_text(x) && is_text(y);

        if (texts && probe->kind == SQL_NODE_COLUMN && build->kind == SQL_NODE_COLUMN) {
            for (int i = 0; i < 2; i++) {
                const struct sql_node *condition = i == 0 ? r->join->on : r->scan->select->where;

                push_implied(r, &r->build, probe, build, condition);
                if (!r->is_outer)
                    push_implied(r, &r->probe, build, probe, condition);
            }
        }
        const bool integers = x.kind <= TYPE_LARGEINT && y.kind <= TYPE_LARGEINT;
        if (integers) {
            probe = sql_node_cast(&r->builder, probe, expr_common_type(x, y));
            build = sql_node_cast(&r->builder, build, expr_common_type(x, y));
        }
        if (sql_check(r->ctx, r->builder.lexer.err) &&
            (texts || integers || (type_equal(x, y) && !type_is_bytes(x))) &&
            select_bind_on_join(r->ctx, &r->probe.keys, table, probe, false))
            select_bind_on_join(r->ctx, &r->build.keys, table, build, false);
    }
    projection_close(&trial);
}

static void need_inputs(struct run *r, const struct projection *p)
{
    for (uint32_t i = 0; i < p->in.column_count; i++)
        r->needed[((const uint32_t *)(const void *)p->sources.data)[i]] = true;
}

static bool plan(struct run *r)
{
    const struct sql_node *on = r->join->on, *where = r->scan->select->where;

    r->is_outer = r->join->select->source != SQL_INNER_JOIN && !rejects_nulls(r, where);
    collect_equalities(r, on);
    push(r, &r->build, on);
    push(r, &r->probe, where);
    if (!r->is_outer) {
        collect_equalities(r, where);
        push(r, &r->build, where);
        push(r, &r->probe, on);
    }
    for (uint32_t i = 0; i < 2 * r->equality_count && r->ctx->err == 0; i++) {
        struct sql_node *x = r->equalities[i / 2]->args[i % 2];
        struct sql_node *y = r->equalities[i / 2]->args[1 - i % 2];

        if (reads_only(r, &r->probe, x) && reads_only(r, &r->build, y) &&
            !pushdown_is_constant(x) && !pushdown_is_constant(y))
            add_key(r, x, y);
    }
    if (on != NULL && r->ctx->err == 0)
        select_bind_on_join(r->ctx, &r->on, &r->join->table, on, true);
    if (r->ctx->err != 0)
        return false;
    for (uint32_t i = 0; i < r->scan->column_count; i++)
        r->needed[r->scan->columns[i]] = true;
    need_inputs(r, &r->on);
    need_inputs(r, &r->build.keys);
    need_inputs(r, &r->probe.keys);
    return row_buffer_add_columns(r->ctx, &r->keys.keys, r->build.keys.out.columns,
                                  r->build.keys.out.column_count);
}

/* ---- Running ---- */

static uint32_t *list_of(const struct buf *list)
{
    return (void *)list->data;
}

/* Sets r->numbers to the number of each row's key, or NO_ROW if that equals no other. */
static bool number_rows(struct run *r, struct side *side, uint32_t begin, uint32_t count)
{
    const struct row_buffer *keys = &side->keys.out;

    memset(r->numbers, 0, count * sizeof *r->numbers);
    if (keys->column_count > 0 && projection_run(r->ctx, &side->keys, r->in, begin, count))
        row_set_add(r->ctx, &r->keys, keys->columns, count, r->numbers);
    for (uint32_t c = 0; c < keys->column_count && r->ctx->err == 0; c++)
        for (uint32_t i = 0; i < count; i++)
            if (vector_is_null(&keys->columns[c], i))
                r->numbers[i] = NO_ROW;
    return r->ctx->err == 0;
}

static bool add_build_rows(void *data, const struct vector *columns, uint32_t count)
{
    struct run *r = data;
    const uint32_t first = r->build.first;

    for (uint32_t i = 0; i < r->build.table->column_count && r->ctx->err == 0; i++)
        if (r->needed[first + i])
            sql_check(r->ctx, vector_append_range(&r->in[first + i], &columns[i], 0, count));
    if (r->ctx->err != 0 || !number_rows(r, &r->build, r->build_rows, count))
        return false;
    r->build_rows += count;
    buf_append(&r->next, r->numbers, count * sizeof *r->numbers);
    return sql_check(r->ctx, r->next.err);
}

/* Turns the key numbers in r->next into chains, and appends the row of NULLs. */
static bool finish_build(struct run *r)
{
    const size_t bytes = (r->keys.keys.rows + 1) * sizeof(uint32_t);
    uint8_t *heads = buf_extend(&r->heads, bytes);

    if (heads == NULL)
        return sql_check(r->ctx, TG_NOMEM);
    memset(heads, 0xFF, bytes);
    for (uint32_t row = r->build_rows; row-- > 0;) {
        const uint32_t key = list_of(&r->next)[row];

        if (key == NO_ROW)
            continue;
        list_of(&r->next)[row] = list_of(&r->heads)[key];
        list_of(&r->heads)[key] = row;
    }
    for (uint32_t i = 0; i < r->build.table->column_count && r->ctx->err == 0; i++)
        sql_check(r->ctx, vector_append_null(&r->in[r->build.first + i]));
    return r->ctx->err == 0;
}

static bool gather_pairs(struct run *r, uint32_t count)
{
    for (uint32_t i = 0; i < r->join->table.column_count && r->ctx->err == 0; i++) {
        const struct side *side = has_column(&r->build, (int)i) ? &r->build : &r->probe;

        vector_clear(&r->out[i]);
        if (r->needed[i])
            sql_check(r->ctx, vector_gather(&r->out[i], &r->in[i], side->rows, count));
    }
    return r->ctx->err == 0;
}

/* Outputs the pending pairs; if they are candidates, only those that match. */
static bool flush(struct run *r, bool are_candidates)
{
    const bool tests = are_candidates && r->join->on != NULL;
    const uint32_t count = r->pair_count;
    uint32_t kept = 0;

    r->pair_count = 0;
    r->ctx->joined_pairs += count;
    if (r->ctx->joined_pairs > JOIN_PAIRS_MAX)
        return sql_fail(r->ctx, TG_TOO_LARGE,
                        "the joins compare more than %d pairs of rows; join on equal columns, or "
                        "select fewer rows",
                        JOIN_PAIRS_MAX);
    if (count == 0 || !gather_pairs(r, count) ||
        (tests && !projection_run(r->ctx, &r->on, r->out, 0, count)))
        return r->ctx->err == 0;
    for (uint32_t i = 0; i < count; i++) {
        if (tests && r->on.out.columns[0].fixed[i] == 0)
            continue;
        r->matched[r->probe.rows[i]] = true;
        r->probe.rows[kept] = r->probe.rows[i];
        r->build.rows[kept++] = r->build.rows[i];
    }
    return kept == 0 ||
           ((kept == count || gather_pairs(r, kept)) && r->scan->rows(r->scan->data, r->out, kept));
}

static bool add_pair(struct run *r, uint32_t probe, uint32_t build)
{
    r->probe.rows[r->pair_count] = probe;
    r->build.rows[r->pair_count++] = build;
    return r->pair_count < PAIRS || flush(r, build < r->build_rows);
}

static bool add_probe_rows(void *data, const struct vector *columns, uint32_t count)
{
    struct run *r = data;
    const size_t key_count = r->heads.len / sizeof(uint32_t);

    for (uint32_t i = 0; i < r->probe.table->column_count; i++)
        if (r->needed[r->probe.first + i])
            r->in[r->probe.first + i] = columns[i];
    memset(r->matched, 0, count);
    bool more = number_rows(r, &r->probe, 0, count);
    for (uint32_t i = 0; more && i < count; i++)
        for (uint32_t row = r->numbers[i] < key_count ? list_of(&r->heads)[r->numbers[i]] : NO_ROW;
             more && row != NO_ROW; row = list_of(&r->next)[row])
            more = add_pair(r, i, row);
    more = more && flush(r, true);
    for (uint32_t i = 0; more && r->is_outer && i < count; i++)
        if (!r->matched[i])
            more = add_pair(r, i, r->build_rows);
    return more && flush(r, false);
}

static void read_side(struct run *r, const struct side *side,
                      bool (*rows)(void *data, const struct vector *columns, uint32_t count))
{
    const struct sql_select select = {.where = side->where};
    uint32_t *columns = sql_alloc(r->ctx, side->table->column_count, sizeof *columns);
    struct sql_scan scan = {
        .select = &select, .columns = columns, .limit = SQL_NO_LIMIT, .rows = rows, .data = r};

    if (columns == NULL)
        return;
    for (uint32_t i = 0; i < side->table->column_count; i++)
        if (r->needed[side->first + i])
            columns[scan.column_count++] = i;
    side->table->scan(side->table->data, &scan);
    memory_free(columns);
}

static void close_run(struct run *r)
{
    for (uint32_t i = 0; r->out != NULL && i < r->join->table.column_count; i++) {
        if (has_column(&r->build, (int)i))
            vector_close(&r->in[i]);
        vector_close(&r->out[i]);
    }
    projection_close(&r->on);
    projection_close(&r->build.keys);
    projection_close(&r->probe.keys);
    row_set_close(&r->keys);
    buf_close(&r->heads);
    buf_close(&r->next);
    sql_tree_close(&r->tree);
    memory_free(r->needed);
    memory_free(r->in);
    memory_free(r->out);
    free(r);
}

static void scan_join(void *data, const struct sql_scan *scan)
{
    const struct join *join = data;
    struct sql_context *ctx = join->ctx;
    const uint32_t count = join->table.column_count;
    const bool builds_left = join->select->source == SQL_RIGHT_JOIN;
    struct run *r = tg_must_calloc(1, sizeof *r);

    r->ctx = ctx;
    r->join = join;
    r->scan = scan;
    r->builder.tree = &r->tree;
    r->build.table = join->sides[!builds_left];
    r->probe.table = join->sides[builds_left];
    (builds_left ? &r->probe : &r->build)->first = join->sides[0]->column_count;
    r->needed = sql_alloc(ctx, count, sizeof *r->needed);
    r->in = sql_alloc(ctx, count, sizeof *r->in);
    r->out = sql_alloc(ctx, count, sizeof *r->out);
    for (uint32_t i = 0; r->out != NULL && i < count; i++) {
        vector_init(&r->in[i], join->columns[i].type);
        vector_init(&r->out[i], join->columns[i].type);
    }
    if (r->out != NULL && scan->limit > 0 && projection_open(ctx, &r->on) &&
        projection_open(ctx, &r->build.keys) && projection_open(ctx, &r->probe.keys) && plan(r)) {
        read_side(r, &r->build, add_build_rows);
        if (ctx->err == 0 && finish_build(r))
            read_side(r, &r->probe, add_probe_rows);
    }
    close_run(r);
}

/* ---- Columns ---- */

static void add_side(struct join *join, uint32_t index)
{
    const struct sql_source_table *side = join->sides[index];
    const struct sql_select *operand = join->select->inputs[index];
    const uint32_t first = join->table.column_count;

    for (uint32_t i = 0; i < side->column_count && join->ctx->err == 0; i++) {
        struct sql_origin *origin = &join->origins[first + i];

        *origin = (struct sql_origin){.alias = operand->alias, .db = operand->db};
        if (side->origins != NULL)
            *origin = side->origins[i];
        join->columns[join->table.column_count++] = side->columns[i];
        for (uint32_t left = 0; left < first && (i == 0 || origin[-1].alias != origin->alias);
             left++)
            if (strcasecmp(join->origins[left].alias, origin->alias) == 0)
                sql_fail(
                    join->ctx, CAUSE_DUPLICATE_ALIAS,
                    "not unique table or alias '%s'; give each joined table an alias of its own",
                    origin->alias);
    }
}

/* The column of the join that is the nth of a side's *. */
static uint32_t star_of_side(const struct join *join, uint32_t side, uint32_t n)
{
    const uint32_t *star = join->sides[side]->star;

    return (side == 1 ? join->sides[0]->column_count : 0) + (star != NULL ? star[n] : n);
}

static uint32_t star_count(const struct sql_source_table *table)
{
    return table->column_count - table->hidden_count;
}

static bool is_common(const struct join *join, const char *name)
{
    const struct sql_terms *names = &join->select->names;

    for (uint32_t i = 0; i < names->count; i++)
        if (strcasecmp(names->list[i].name, name) == 0)
            return true;
    return join->select->is_natural;
}

static void check_using(const struct join *join, struct sql_builder *b)
{
    const struct sql_terms *names = &join->select->names;

    for (uint32_t i = 0; i < 2 * names->count && join->ctx->err == 0; i++) {
        const struct sql_node *name = sql_node_new(b, SQL_NODE_COLUMN, names->list[i / 2].name);

        if (sql_check(join->ctx, b->lexer.err) &&
            names_find(join->ctx, NULL, join->sides[i % 2], name) < 0)
            sql_fail(join->ctx, CAUSE_UNKNOWN_COLUMN,
                     "unknown column '%.64s' in USING; both sides must have it", name->text);
    }
}

/* Builds the condition of USING or NATURAL, and lists the columns of *: the common ones, then the rest of
 * each side. As in MySQL, the right side then comes first in a RIGHT JOIN. */
static void merge_columns(struct join *join, struct sql_builder *b)
{
    const bool merges = join->select->is_natural || join->select->names.count > 0;
    const uint32_t first = merges && join->select->source == SQL_RIGHT_JOIN, second = !first;
    bool *listed = tg_must_calloc(join->table.column_count, sizeof *listed);
    struct sql_node *on = NULL;
    uint32_t count = 0;

    for (uint32_t n = 0; merges && n < star_count(join->sides[first]) && join->ctx->err == 0; n++) {
        const uint32_t kept = star_of_side(join, first, n);
        const struct sql_node *name = sql_node_new(b, SQL_NODE_COLUMN, join->columns[kept].name);

        if (!sql_check(join->ctx, b->lexer.err) || !is_common(join, name->text))
            continue;
        const int at = names_find(join->ctx, NULL, join->sides[second], name);
        if (at < 0 || names_find(join->ctx, NULL, join->sides[first], name) < 0)
            continue;
        const uint32_t merged = (second == 1 ? join->sides[0]->column_count : 0) + (uint32_t)at;
        struct sql_node *equal = sql_node_call(b, "=", names_node(b, &join->table, kept),
                                               names_node(b, &join->table, merged));

        join->on = on = on != NULL ? sql_node_call(b, "and", on, equal) : equal;
        join->origins[merged].is_merged = listed[merged] = listed[kept] = true;
        join->star[count++] = kept;
    }
    for (uint32_t side = first, i = 0; i < 2; side = second, i++)
        for (uint32_t n = 0; n < star_count(join->sides[side]); n++)
            if (!listed[star_of_side(join, side, n)])
                join->star[count++] = star_of_side(join, side, n);
    join->table.hidden_count = join->table.column_count - count;
    sql_check(join->ctx, b->lexer.err);
    free(listed);
}

bool hash_join_open(struct sql_context *ctx, struct join *join, const struct sql_select *select,
                    const struct sql_source_table *left, const struct sql_source_table *right)
{
    const uint32_t count = left->column_count + right->column_count;
    struct sql_builder builder = {.tree = &join->tree};
    struct projection unused = {0};

    *join = (struct join){.ctx = ctx, .select = select, .sides = {left, right}, .on = select->on};
    if (count > SQL_COLUMNS_MAX)
        return sql_fail(ctx, TG_INVALID, "the join has more than %d columns", SQL_COLUMNS_MAX);
    join->columns = memory_calloc(count * sizeof *join->columns);
    join->origins = memory_calloc(count * sizeof *join->origins);
    join->star = memory_calloc(count * sizeof *join->star);
    if (join->columns == NULL || join->origins == NULL || join->star == NULL)
        return sql_check(ctx, TG_NOMEM);
    join->table = (struct sql_source_table){.columns = join->columns,
                                            .scan = scan_join,
                                            .data = join,
                                            .is_derived = true,
                                            .origins = join->origins,
                                            .star = join->star};
    add_side(join, 0);
    add_side(join, 1);
    check_using(join, &builder);
    if (ctx->err == 0)
        merge_columns(join, &builder);
    if (ctx->err == 0 && join->on != NULL && projection_open(ctx, &unused))
        select_bind_on_join(ctx, &unused, &join->table, join->on, true);
    projection_close(&unused);
    return ctx->err == 0;
}

void hash_join_close(struct join *join)
{
    memory_free(join->columns);
    memory_free(join->origins);
    memory_free(join->star);
    sql_tree_close(&join->tree);
}
