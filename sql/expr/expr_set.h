/* SPDX-License-Identifier: Apache-2.0 */
/* The hash set that evaluates IN (query), long lists of constants, and long chains of alternatives. Private to
 * this module. */
#ifndef TG_SQL_EXPR_EXPR_SET_H
#define TG_SQL_EXPR_EXPR_SET_H

#include "sql/expr/expr_node.h"

enum { EXPR_SET_WIDTH_MAX = 6 };

/* Rows of `width` values without NULLs, in the types of the operands that are compared with them. It is the
 * `data` of a node whose function has_members. Those operands are the node's first arguments. */
struct expr_members;

/* Returns NULL, and fails the program, if there is no memory. */
struct expr_members *expr_members_open(struct expr *const *operands, uint32_t width);
void expr_members_close(void *members); /* accepts NULL */
uint32_t expr_members_width(const struct expr_members *members);
/* It may have duplicates. */
const struct vector *expr_members_column(const struct expr_members *members, uint32_t index);

/* Converts a value of `from` to the type of `operand`, which has the same class. Returns false if it equals no
 * value of that type. */
bool expr_member_convert(const struct expr *operand, const struct expr *from,
                         struct expr_value *value);
/* Appends a row of converted values. Fails the program if there is no memory. */
void expr_members_add(struct expr_program *p, struct expr_members *members,
                      struct expr *const *operands, const struct expr_value *values);
/* Makes the node true in the rows whose operands are a member. Rows in which an operand has no value get its
 * state, unless the other operands rule out every member. The remaining rows keep their result. */
void expr_members_match(struct expr *e, uint32_t rows);

/* Stands for the values of sql_node.set, which are borrowed. */
struct expr *expr_set(struct expr_program *p, const struct vector *values);

/* An operand and such a set. */
extern const struct expr_function EXPR_IN_SET;
/* Only operands: whether they equal the values of any member. */
extern const struct expr_function EXPR_IN_ROWS;

#endif
