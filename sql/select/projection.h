/* SPDX-License-Identifier: Apache-2.0 */
/* Filters a batch and computes a list of expressions for the remaining rows. */
#ifndef TG_SQL_SELECT_PROJECTION_H
#define TG_SQL_SELECT_PROJECTION_H

#include "sql/select/row_buffer.h"

/* All zero may be closed. Expressions are bound in `program`, and may be NULL after an error. */
struct projection {
    struct expr_program *program;
    struct buf sources;                     /* uint32_t: the column that each input reads */
    struct buf inputs, conditions, outputs; /* struct expr * */
    struct row_buffer in, out;
    bool leaves_losses; /* the caller examines those of the outputs itself */
};

bool projection_open(struct sql_context *ctx, struct projection *p);
void projection_close(struct projection *p);
/* The expression that stands for a column of the batches. */
struct expr *projection_input(struct sql_context *ctx, struct projection *p, uint32_t column,
                              struct column_type type, const struct type_node *tree);
bool projection_add_condition(struct sql_context *ctx, struct projection *p, struct expr *e);
/* Appends a column to p->out. */
bool projection_add_output(struct sql_context *ctx, struct projection *p, struct expr *e);
struct expr *projection_output(const struct projection *p, uint32_t index);
/* The column for which `e` is the input, or -1. */
int projection_source(const struct projection *p, const struct expr *e);
/* Replaces p->out with the results for 1..SQL_BATCH_ROWS rows, starting at `begin`. A fault in a
 * remaining row is TG_INVALID, as is a lost value if sql_refuses_losses(). */
bool projection_run(struct sql_context *ctx, struct projection *p, const struct vector *columns,
                    uint32_t begin, uint32_t count);

#endif
