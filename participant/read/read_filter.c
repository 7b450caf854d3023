/* SPDX-License-Identifier: Apache-2.0 */
/* Binds and evaluates the condition of a read. */
#include "participant/read/read_filter.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/catalog/rowset.h"

struct read_filter {
    const struct schema *schema;
    struct read_terms *terms;
    struct tg_errmsg *msg;
    struct expr_program *program;
    struct expr *condition;
    bool reads_values;            /* columns outside the key */
    const struct vector *columns; /* the batch */
    uint32_t rows;
    /* The condition's value for rows [begin, end). A long condition is evaluated for a few at a time. */
    const struct vector *result;
    uint32_t begin, end;
    uint32_t copy_count;
    struct vector *copies; /* of those rows, parallel to terms->ids */
    struct expr *inputs[]; /* likewise */
};

static struct expr *resolve(void *ctx, const char *name)
{
    struct read_filter *f = ctx;
    struct read_terms *terms = f->terms;
    int index = schema_find(f->schema, name, strlen(name));
    uint32_t at = 0;

    if (index < 0)
        return NULL;
    const struct schema_column *column = &f->schema->columns[index];
    while (at < terms->column_count && terms->ids[at] != column->id)
        at++;
    if (at == terms->column_count)
        terms->ids[terms->column_count++] = column->id;
    if (f->inputs[at] == NULL)
        f->inputs[at] = expr_input(f->program, column->type, column->tree);
    f->reads_values |= (uint32_t)index >= f->schema->key_count;
    return expr_declare(expr_name_input(f->inputs[at], column->name), column);
}

static int check(const struct read_filter *f)
{
    int err = expr_program_error(f->program, f->msg);

    return err != 0 ? tg_wrap(f->msg, err, "parameter where") : 0;
}

int read_filter_open(const struct read_request *request, const struct schema *schema,
                     struct read_terms *terms, const atomic_bool *stop, struct read_filter **filter,
                     struct tg_errmsg *msg)
{
    *filter = NULL;
    if (request->where.root == NULL)
        return 0;
    struct read_filter *f = *filter = tg_must_calloc(
        1, sizeof *f + (terms->column_count + schema->column_count) * sizeof(struct expr *));
    f->schema = schema;
    f->terms = terms;
    f->msg = msg;
    f->program =
        expr_program_open(&(struct expr_env){.zone = &terms->zone, .now_us = request->now_us});
    expr_program_refuse_ambiguous_comparisons(f->program);
    if (terms->refuses_losses)
        expr_program_refuse_losses(f->program, true);
    expr_program_watch(f->program, stop);
    f->condition = expr_bind_predicate(f->program, request->where.root, resolve, f);
    f->copy_count = terms->column_count;
    f->copies = tg_must_calloc(f->copy_count + 1, sizeof *f->copies);
    for (uint32_t i = 0; i < f->copy_count; i++)
        if (f->inputs[i] != NULL)
            vector_init(&f->copies[i], expr_type(f->inputs[i]));
    return check(f);
}

void read_filter_close(struct read_filter *filter)
{
    if (filter == NULL)
        return;
    expr_program_close(filter->program);
    for (uint32_t i = 0; i < filter->copy_count; i++)
        if (filter->inputs[i] != NULL)
            vector_close(&filter->copies[i]);
    free(filter->copies);
    free(filter);
}

static int evaluate_from(struct read_filter *f, uint32_t begin)
{
    const uint32_t count = expr_batch_rows(f->program, f->rows - begin);

    f->begin = f->end = begin;
    expr_begin(f->program, count);
    for (uint32_t i = 0; i < f->copy_count; i++) {
        struct vector *copy = &f->copies[i];

        if (f->inputs[i] == NULL)
            continue;
        vector_clear(copy);
        if (begin > 0 && vector_append_range(copy, &f->columns[i], begin, count) != 0)
            return TG_NOMEM;
        expr_feed(f->inputs[i], begin > 0 ? copy : &f->columns[i]);
    }
    f->result = expr_eval(f->program, f->condition);
    if (f->result != NULL)
        f->end = begin + count;
    return check(f);
}

int read_filter_run(struct read_filter *filter, const struct vector *columns, uint32_t rows)
{
    if (filter == NULL)
        return 0;
    filter->columns = columns;
    filter->rows = rows;
    return evaluate_from(filter, 0);
}

/* Whether the condition reads a column that this change, a partial update, left as it was. */
static bool reads_omitted(const struct read_filter *f, uint32_t row)
{
    const struct read_terms *terms = f->terms;

    if (terms->rules < 0 || vector_is_null(&f->columns[terms->rules], row))
        return false;
    struct slice rules = vector_bytes(&f->columns[terms->rules], row);
    for (uint32_t i = 0; i < terms->column_count; i++) {
        enum column_rule rule = rowset_rule(rules, terms->ids[i]);

        if (f->inputs[i] != NULL && (rule == RULE_KEEP || rule == RULE_KEEP_SEQUENCE))
            return true;
    }
    return false;
}

int read_filter_selects(struct read_filter *filter, uint32_t row)
{
    const int sign = filter->terms->delete_sign;
    const int err = row < filter->begin || row >= filter->end ? evaluate_from(filter, row) : 0;

    if (err != 0)
        return err;
    const uint32_t at = row - filter->begin;
    const uint8_t state = expr_state_at(filter->result, at);

    /* A delete has only a key, and the row that it removes may have matched. */
    if (filter->reads_values && sign >= 0 && filter->columns[sign].fixed[row] != 0)
        return 1;
    if (reads_omitted(filter, row))
        return 1;
    if (state & EXPR_FAULTS)
        return tg_fail(filter->msg, TG_INVALID, "parameter where: %s", expr_fault_text(state));
    if (!expr_check_loss(filter->condition, at))
        return expr_program_error(filter->program, filter->msg);
    return filter->result->fixed[at] != 0;
}
