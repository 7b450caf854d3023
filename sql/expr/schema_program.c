/* SPDX-License-Identifier: Apache-2.0 */
/* Binds expressions to the columns of a schema. */
#include "sql/expr/schema_program.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/catalog/column_time.h"
#include "sql/expr/expr_node.h"
#include "sql/expr/sql_parse.h"

void schema_program_open(struct schema_program *p, const struct schema *schema,
                         const struct expr_env *env)
{
    *p = (struct schema_program){
        .schema = schema,
        .program = expr_program_open(env),
        .inputs = tg_must_calloc(schema->column_count + 1, sizeof(struct expr *)),
        .ids = tg_must_calloc(schema->column_count + 1, sizeof *p->ids)};
}

void schema_program_close(struct schema_program *p)
{
    expr_program_close(p->program);
    free(p->inputs);
    free(p->ids);
    *p = (struct schema_program){0};
}

static struct expr *input_at(struct schema_program *p, int index)
{
    if (index < 0)
        return NULL;
    const struct schema_column *column = &p->schema->columns[index];
    if (p->inputs[index] == NULL &&
        (p->inputs[index] = expr_input(p->program, column->type, column->tree)) != NULL)
        p->ids[p->id_count++] = column->id;
    return expr_declare(expr_name_input(p->inputs[index], column->name), column);
}

struct expr *schema_program_resolve(void *program, const char *name)
{
    struct schema_program *p = program;

    return input_at(p, schema_find(p->schema, name, strlen(name)));
}

static struct expr *resolve_id(void *program, const char *id)
{
    struct schema_program *p = program;

    return input_at(p, schema_find_id(p->schema, (uint32_t)strtoul(id, NULL, 10)));
}

/* Text that is cast to a time may have an offset, and is then converted to the reader's zone. */
static bool may_parse_offset(const struct expr *e)
{
    const struct column_type precise = {.kind = TYPE_DATETIME, .scale = DATETIME_SCALE_MAX};
    union type_value time;

    if (e->function->names != NULL || e->family != CLASS_TIME || e->args[0]->family != CLASS_TEXT)
        return false;
    if (!e->is_constant)
        return true;
    const struct slice text = expr_constant(e->args[0]).s;

    /* At the ends of the calendar, a time with an offset exists only in some zones. */
    return type_parse(precise, (const char *)text.data, text.len, NULL, &time) != TYPE_PARSED ||
           column_time_parse_instant(text, precise.scale, &time.i64);
}

static bool uses_time(const struct expr *e)
{
    bool uses = e->has_parsed_times ||
                (e->function != NULL && (e->function->uses_time || may_parse_offset(e)));

    for (uint32_t i = 0; i < e->count && !uses; i++)
        uses = uses_time(e->args[i]);
    return uses;
}

uint32_t schema_program_bind_index(struct schema_program *p, const struct index_def *index,
                                   struct expr *terms[INDEX_TERMS_MAX])
{
    struct expr_program *program = p->program;
    const char *text = index->terms;

    program->nested_cost = 0;
    for (uint32_t count = 0; count < INDEX_TERMS_MAX && program->err == 0; count++) {
        struct sql_tree tree;
        size_t used = 0;

        program->err = sql_parse_expression(text, &used, &tree, &program->msg);
        if (tree.root != NULL && tree.root->size > SQL_NODES_MAX) /* lists count in full */
            expr_fail_terms(program);
        if (program->err == 0 && sql_node_has_try_cast(tree.root))
            expr_fail(program, TG_UNSUPPORTED,
                      "TRY_CAST cannot be indexed; index the CAST, which also serves TRY_CAST");
        program->refuses_text_folding = true; /* every scan with a condition binds it again */
        terms[count] = expr_bind(program, tree.root, resolve_id, p);
        program->refuses_text_folding = false;
        sql_tree_close(&tree);
        if (program->err == 0 && uses_time(terms[count]))
            expr_fail(program, TG_INVALID, "the expression depends on the time or on time zones");
        if (program->err == 0 && terms[count]->is_constant)
            expr_fail(program, TG_INVALID, "the expression is constant; name a column");
        if (program->err == 0 && text[used] == '\0')
            return count + 1;
        text += used + 1;
    }
    expr_fail(program, TG_INVALID, "an index has at most %d columns", INDEX_TERMS_MAX);
    return 0;
}

int schema_program_ranges(struct schema_program *p, const struct expr *condition,
                          const uint32_t *columns, uint32_t count, struct value_ranges *ranges)
{
    struct expr *terms[COLUMNS_MAX] = {0};

    TG_CHECK(count <= COLUMNS_MAX);
    *ranges = (struct value_ranges){0};
    for (uint32_t i = 0; i < count; i++)
        terms[i] = input_at(p, (int)(columns != NULL ? columns[i] : i));
    return p->program->err != 0 ? p->program->err : expr_ranges(condition, terms, count, ranges);
}

void schema_program_feed(struct schema_program *p, const uint32_t *ids,
                         const struct vector *columns, uint32_t rows)
{
    expr_begin(p->program, rows);
    for (uint32_t i = 0; i < p->id_count; i++) {
        uint32_t at = 0;

        while (ids[at] != p->ids[i])
            at++;
        expr_feed(p->inputs[schema_find_id(p->schema, ids[at])], &columns[at]);
    }
}
