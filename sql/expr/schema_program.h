/* SPDX-License-Identifier: Apache-2.0 */
/* An expression program (expr.h) whose inputs are the columns of a table. */
#ifndef TG_SQL_EXPR_SCHEMA_PROGRAM_H
#define TG_SQL_EXPR_SCHEMA_PROGRAM_H

#include "common/catalog/index.h"
#include "sql/expr/expr_ranges.h"

/* Errors after opening are sticky in `program`. */
struct schema_program {
    const struct schema *schema; /* borrowed */
    struct expr_program *program;
    struct expr **inputs; /* by column index; NULL unless used */
    uint32_t id_count;
    uint32_t *ids; /* of the columns used so far */
};

void schema_program_open(struct schema_program *p, const struct schema *schema,
                         const struct expr_env *env);
void schema_program_close(struct schema_program *p); /* accepts a zeroed one */

/* The expr_resolver for column names; `program` is the schema_program. */
struct expr *schema_program_resolve(void *program, const char *name);
/* Binds the terms of an index and returns their number, or 0 after an error. It is an error if their
 * values depend on anything but the row. */
uint32_t schema_program_bind_index(struct schema_program *p, const struct index_def *index,
                                   struct expr *terms[INDEX_TERMS_MAX]);
/* expr_ranges for the columns with these indexes, or the first `count` if that is NULL. Also returns the program's error. */
int schema_program_ranges(struct schema_program *p, const struct expr *condition,
                          const uint32_t *columns, uint32_t count, struct value_ranges *ranges);
/* Starts a batch. `ids` are those of `columns`, which include all that the program uses. */
void schema_program_feed(struct schema_program *p, const uint32_t *ids,
                         const struct vector *columns, uint32_t rows);

#endif
