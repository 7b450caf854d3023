/* SPDX-License-Identifier: Apache-2.0 */
/* Binds long lists of IN, and long chains of AND and OR. Private to this module. */
#ifndef TG_SQL_EXPR_EXPR_LIST_H
#define TG_SQL_EXPR_EXPR_LIST_H

#include "sql/expr/expr_node.h"

/* The steps of ordinary binding, which decide all conversions. They accept a program with an error. */
struct expr_binder {
    struct expr_program *program;
    expr_resolver *resolve;
    void *ctx;
    struct expr *(*bind)(struct expr_program *p, const struct sql_node *node,
                         expr_resolver *resolve, void *ctx);
    /* Converts the arguments and calls `f`. Overwrites `args`. */
    struct expr *(*call)(struct expr_program *p, const struct expr_function *f, const char *name,
                         struct expr **args, uint32_t count);
    /* Reads text as a comparison with a number does. Returns NULL if it is none. */
    struct expr *(*number)(struct expr_program *p, struct slice text);
    const struct expr_function *equal;
};

/* `node` is a call of "in" with at least two values in its list. */
struct expr *expr_bind_list(const struct expr_binder *b, const struct sql_node *node);
/* `node` is a call of `f`, which is AND or OR. */
struct expr *expr_bind_chain(const struct expr_binder *b, const struct expr_function *f,
                             const struct sql_node *node);

#endif
