/* SPDX-License-Identifier: Apache-2.0 */
/* Syntax trees. Operators and special forms are calls: `a + 1` calls "+", and CASE calls "case". */
#ifndef TG_SQL_EXPR_SQL_TREE_H
#define TG_SQL_EXPR_SQL_TREE_H

#include "common/types/types.h"
#include "sql/expr/sql_lexer.h"

enum {
    SQL_DEPTH_MAX = 200,
    SQL_NODES_MAX = 8192,           /* of sql_node.terms */
    SQL_SIZE_MAX = 2 * 1024 * 1024, /* of sql_node.size */
    SQL_SHORT_LIST_MAX = 8          /* arguments; an IN, AND or OR with more is long */
};

struct vector;

enum sql_node_kind {
    SQL_NODE_NULL,
    SQL_NODE_NUMBER,
    SQL_NODE_STRING,
    SQL_NODE_COLUMN,
    SQL_NODE_CAST,
    SQL_NODE_CALL
};

struct sql_node {
    enum sql_node_kind kind;
    struct column_type type;          /* SQL_NODE_CAST */
    enum sql_literal literal;         /* SQL_NODE_STRING */
    bool in_subquery;                 /* of an expression */
    const struct sql_node *qualifier; /* SQL_NODE_COLUMN: the name before a dot, or NULL */
    /* SQL_NODE_CAST: the ENUM or SET column from which a subquery took the value, or NULL. */
    const struct schema_column *declared;
    /* SQL_NODE_CAST, as the second of two arguments of "in": all values of a subquery, which replace the
     * node's argument, or NULL. Borrowed, and not empty. A tree with a set cannot be printed. */
    const struct vector *set;
    uint8_t zones; /* of the value of a subquery or a user variable; see expr_zones */
    uint32_t count;
    struct sql_node **args; /* a node may be an argument of several others */
    uint32_t depth;
    uint32_t size;  /* nodes that a traversal visits */
    uint32_t terms; /* the same, but the rest of a long list counts as its largest item */
    struct sql_node *older;
    uint32_t len; /* of the text, in which a string may have NUL bytes */
    char text[];  /* the literal or name; terminated */
};

/* Immutable once parsed. All zero is empty. */
struct sql_tree {
    const struct sql_node *root;
    struct sql_node *newest; /* owns all nodes, through `older` */
};
void sql_tree_close(struct sql_tree *tree);
/* Whether two expressions are written alike, apart from qualifiers and the case of names. */
bool sql_node_equal(const struct sql_node *a, const struct sql_node *b);
bool sql_node_is_call(const struct sql_node *node, const char *name);
/* Whether the node is an AND or an OR. It may have any number of operands. */
bool sql_node_is_chain(const struct sql_node *node);
/* Whether the node or one below it has a set. Accepts NULL. */
bool sql_node_has_set(const struct sql_node *node);
/* TRY_CAST is a call of "try_cast" whose argument is the CAST. */
bool sql_node_is_try_cast(const struct sql_node *node);
/* Whether the node or one below it is a TRY_CAST. Accepts NULL. */
bool sql_node_has_try_cast(const struct sql_node *node);

/* For the grammar's actions, and for code that combines expressions. The latter needs only `tree`
 * and lexer.msg, and may use nodes of trees that outlive this one. Errors are sticky in the lexer: after
 * the first, these functions accept and return NULL. */
struct sql_builder {
    struct sql_lexer lexer;
    struct sql_tree *tree;
    const char *expected; /* for a syntax error at the current token */
    /* Set for a statement, which may also have qualified names. Returns the literal for @@name, for
     * "@name", or for a function such as "user()"; NULL if there is none. */
    struct sql_node *(*variable)(struct sql_builder *b, const char *name);
    /* Optional. Parses a query within an expression, up to its ')', and returns the node that stands for it. */
    struct sql_node *(*subquery)(struct sql_builder *b);
    bool pipes_concatenate;    /* sql_mode has PIPES_AS_CONCAT */
    const char *double_quoted; /* where the first string in double quotes starts, or NULL */
};
struct sql_node *sql_node_new(struct sql_builder *b, enum sql_node_kind kind, const char *text);
struct sql_node *sql_node_string(struct sql_builder *b, struct slice text);
/* Appends an argument and returns `node`. */
struct sql_node *sql_node_add(struct sql_builder *b, struct sql_node *node, struct sql_node *arg);
/* A call with up to two arguments; pass NULL for fewer. */
struct sql_node *sql_node_call(struct sql_builder *b, const char *name, struct sql_node *first,
                               struct sql_node *second);
/* `first` AND `next`, or OR. If `first` is such a call, it is extended, so nothing else may refer to it. */
struct sql_node *sql_node_chain(struct sql_builder *b, const char *name, struct sql_node *first,
                                struct sql_node *next);
struct sql_node *sql_node_cast(struct sql_builder *b, struct sql_node *value,
                               struct column_type type);
struct sql_node *sql_node_convert_tz(struct sql_builder *b, struct sql_node *time, const char *from,
                                     const char *to);
/* name(), which may be a value of the session. */
struct sql_node *sql_node_nullary(struct sql_builder *b, const char *name);
/* COUNT(*) calls "count(*)", and SUM(DISTINCT x) calls "sum(DISTINCT)". */
struct sql_node *sql_node_aggregate(struct sql_builder *b, const char *name, const char *modifier);
/* Returns the column `name` with a qualifier. */
struct sql_node *sql_node_qualify(struct sql_builder *b, const struct sql_node *qualifier,
                                  struct sql_node *name);
/* Appends the arguments of `list` to `node`. */
struct sql_node *sql_node_extend(struct sql_builder *b, struct sql_node *node,
                                 const struct sql_node *list);
/* `whens` alternates conditions and results. With an operand, conditions are compared to it. */
struct sql_node *sql_node_case(struct sql_builder *b, struct sql_node *operand,
                               const struct sql_node *whens, struct sql_node *otherwise);
/* Rewrites date_add(time, INTERVAL n DAY) as days_add(time, n), and so on. */
struct sql_node *sql_node_interval(struct sql_builder *b, const char *function,
                                   struct sql_node *time, struct sql_node *amount,
                                   const char *unit);

#endif
