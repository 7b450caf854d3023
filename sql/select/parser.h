/* SPDX-License-Identifier: Apache-2.0 */
/* What the grammars of queries and of writes share. Private to this module. Errors are sticky in the lexer. */
#ifndef TG_SQL_SELECT_PARSER_H
#define TG_SQL_SELECT_PARSER_H

#include <sys/param.h>

#include "sql/expr/sql_parse.h"
#include "sql/select/statement.h"

struct parser {
    struct sql_builder builder; /* must be first */
    struct sql_lexer *lexer;
    struct sql_context *ctx;
    struct sql_statement *statement;
    struct tg_errmsg msg;
    char alias[NAME_BYTES]; /* of the current table, or "" */
    bool in_query, in_view;
    const char *db; /* the default one */
    uint32_t depth; /* of parentheses and joins */
    uint32_t common_count;
    struct sql_select **common; /* the tables of WITH that are in scope, innermost last */
};

static inline bool take(struct parser *p, const char *word)
{
    return sql_lexer_take(p->lexer, word);
}

static inline bool expect(struct parser *p, const char *word)
{
    return sql_lexer_expect(p->lexer, word) == 0;
}

/* Copies text into the tree. */
static inline const char *keep(struct parser *p, const char *text)
{
    const struct sql_node *node = sql_node_new(&p->builder, SQL_NODE_STRING, text);

    return node != NULL ? node->text : "";
}

/* Makes space for one more element; the capacity is a power of two. NULL after an error. */
static inline void *grow(struct parser *p, void *array, uint32_t count, size_t size, uint32_t max)
{
    if (count == max)
        sql_lexer_fail_at(p->lexer, TG_INVALID, "a list or UNION has more than %u parts", max);
    if (p->lexer->err != 0)
        return NULL;
    void *grown = powerof2(count) ? memory_realloc(array, MAX(2 * (size_t)count, 1) * size) : array;
    if (grown == NULL)
        sql_lexer_fail_at(p->lexer, TG_NOMEM, "out of memory");
    return grown;
}

static inline void add_term(struct parser *p, struct sql_terms *terms, struct sql_term term)
{
    struct sql_term *list = grow(p, terms->list, terms->count, sizeof term, SQL_COLUMNS_MAX);

    if (list != NULL) {
        terms->list = list;
        list[terms->count++] = term;
    }
}

/* The parser must not move. */
void parser_open(struct parser *p, struct sql_context *ctx, struct slice text,
                 struct sql_statement *statement);
/* Sets ctx->reads_precommit, and passes the lexer's error to the context. */
bool parser_close(struct parser *p);

/* NULL after an error. */
struct sql_select *add_select(struct parser *p);
/* [[internal.]db.]table. Returns the text before the table. */
struct slice parse_table_name(struct parser *p, struct sql_table_name *name);
/* What follows PARTITION, as comma-separated names. */
const char *parse_partitions(struct parser *p);
/* The name of a table and what may follow it. */
void parse_table(struct parser *p, struct sql_select *select);
/* Fails the statement if a column is qualified by anything but `table`. */
void check_qualifiers(struct parser *p, uint32_t table);
/* Whether the token is a name, and not a keyword that may follow a table. */
bool at_table_alias(const struct parser *p);
bool at_join(const struct parser *p);
struct sql_term parse_item(struct parser *p);
/* ORDER BY and LIMIT, if present. */
void parse_order(struct parser *p, struct sql_order *order);

#endif
