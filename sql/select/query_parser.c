/* SPDX-License-Identifier: Apache-2.0 */
/* SELECT, UNION, WITH and FROM. Each becomes a sql_select: a UNION, or clauses after parentheses, are a
 * SELECT * over a subquery. Functions that return a select return NULL after an error. */
#include "sql/select/query_parser.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

static struct sql_select *parse_nested_query(struct parser *p);
static struct sql_select *parse_table_list(struct parser *p, struct sql_select *first);

static bool is_ok(const struct parser *p)
{
    return p->lexer->err == 0;
}

/* The caller decrements p->depth. */
static bool descend(struct parser *p)
{
    if (++p->depth > SQL_QUERY_DEPTH_MAX)
        sql_lexer_fail_at(p->lexer, TG_INVALID, "subqueries are nested more than %d levels deep",
                          SQL_QUERY_DEPTH_MAX);
    return is_ok(p);
}

bool add_input(struct parser *p, struct sql_select *to, const struct sql_select *input)
{
    const struct sql_select **list = is_ok(p) ? grow(p, to->inputs, to->input_count,
                                                     sizeof(struct sql_select *), SQL_SELECTS_MAX)
                                              : NULL;

    if (list == NULL)
        return false;
    to->inputs = list;
    list[to->input_count++] = input;
    return true;
}

/* A select without items whose source is the query. */
static struct sql_select *from_query(struct parser *p, const struct sql_select *query)
{
    struct sql_select *select = add_select(p);

    if (!add_input(p, select, query))
        return NULL;
    select->source = SQL_FROM_SUBQUERY;
    return select;
}

static struct sql_select *with_all_columns(struct parser *p, struct sql_select *select)
{
    if (is_ok(p))
        add_term(p, &select->items, (struct sql_term){0});
    return is_ok(p) ? select : NULL;
}

static const char *parse_name(struct parser *p, const char *what)
{
    char name[SQL_COLUMN_NAME_BYTES] = "";

    sql_lexer_name(p->lexer, what, name, sizeof name);
    return keep(p, name);
}

/* After the opening parenthesis. */
static void parse_names(struct parser *p, struct sql_terms *names)
{
    do
        add_term(p, names, (struct sql_term){.name = parse_name(p, "a column")});
    while (take(p, ","));
    expect(p, ")");
}

/* ---- WITH ---- */

static bool at_name(const struct parser *p, const char *name)
{
    const struct sql_token *token = &p->lexer->token;

    return (token->kind == SQL_WORD || token->kind == SQL_QUOTED_NAME) &&
           strcasecmp(token->text, name) == 0;
}

static bool is_followed_by_dot(const struct sql_lexer *lexer)
{
    size_t at = lexer->next;

    while (at < lexer->len && isspace((unsigned char)lexer->text[at]))
        at++;
    return at < lexer->len && lexer->text[at] == '.';
}

/* The table of WITH that the token names, among those from index `first` on. */
static const struct sql_select *find_common_table(const struct parser *p, uint32_t first)
{
    for (uint32_t i = p->common_count; i > first; i--)
        if (at_name(p, p->common[i - 1]->alias) && !is_followed_by_dot(p->lexer))
            return p->common[i - 1];
    return NULL;
}

static void parse_with(struct parser *p)
{
    const uint32_t first = p->common_count;

    if (sql_lexer_is(p->lexer, "RECURSIVE"))
        sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED,
                          "WITH RECURSIVE is not supported; " SQL_ENGINE_HINT);
    do {
        if (find_common_table(p, first) != NULL)
            sql_lexer_fail_at(p->lexer, TG_INVALID, "WITH defines '%.64s' twice",
                              p->lexer->token.text);
        struct sql_select *table = add_select(p);
        if (table == NULL)
            return;
        table->source = SQL_FROM_SUBQUERY;
        table->alias = parse_name(p, "a name");
        if (take(p, "("))
            parse_names(p, &table->names);
        expect(p, "AS");
        expect(p, "(");
        add_input(p, table, parse_nested_query(p));
        expect(p, ")");
        with_all_columns(p, table);
        struct sql_select **list =
            grow(p, p->common, p->common_count, sizeof(struct sql_select *), SQL_SELECTS_MAX);
        if (list == NULL)
            return;
        p->common = list;
        list[p->common_count++] = table;
    } while (take(p, ","));
}

/* ---- FROM ---- */

static bool at_query(const struct parser *p)
{
    return sql_lexer_is(p->lexer, "SELECT") || sql_lexer_is(p->lexer, "WITH");
}

static bool at_alias_clause(const struct parser *p)
{
    return sql_lexer_is(p->lexer, "AS") || at_table_alias(p);
}

static struct sql_select *parse_subquery_alias(struct parser *p, const struct sql_select *query,
                                               const char *default_alias)
{
    struct sql_select *select = from_query(p, query);

    if (select == NULL)
        return NULL;
    select->alias = default_alias;
    if (take(p, "AS") || at_table_alias(p)) {
        select->alias = parse_name(p, "an alias");
        if (take(p, "("))
            parse_names(p, &select->names);
    }
    return is_ok(p) ? select : NULL;
}

static struct sql_select *continue_query(struct parser *p, struct sql_select *first, bool enclosed);

/* After an opening parenthesis in FROM, where only a later token may tell a query from a join. */
static struct sql_select *parse_enclosed(struct parser *p, bool *is_query)
{
    struct sql_select *select = NULL;

    *is_query = at_query(p);
    if (*is_query) {
        select = parse_nested_query(p);
    } else {
        if (descend(p) && take(p, "("))
            select = parse_enclosed(p, is_query);
        if (*is_query && at_alias_clause(p)) {
            select = parse_subquery_alias(p, select, "");
            *is_query = false;
        }
        select = *is_query ? continue_query(p, select, true) : parse_table_list(p, select);
        p->depth--;
    }
    return expect(p, ")") ? select : NULL;
}

/* They do not change the result. */
static void skip_index_hints(struct parser *p)
{
    while (take(p, "USE") || take(p, "FORCE") || take(p, "IGNORE")) {
        if (!take(p, "KEY"))
            expect(p, "INDEX");
        if (take(p, "FOR") && !take(p, "JOIN") && (take(p, "ORDER") || expect(p, "GROUP")))
            expect(p, "BY");
        for (bool more = expect(p, "(") && !sql_lexer_is(p->lexer, ")"); more; more = take(p, ","))
            parse_name(p, "an index");
        expect(p, ")");
    }
}

static struct sql_select *parse_factor(struct parser *p)
{
    const struct sql_select *common = find_common_table(p, 0);
    struct sql_select *select;
    bool is_query;

    if (take(p, "(")) {
        select = parse_enclosed(p, &is_query);
        return is_query ? parse_subquery_alias(p, select, "") : select;
    }
    if (common != NULL)
        return parse_subquery_alias(p, common, parse_name(p, "a table"));
    if ((select = add_select(p)) != NULL)
        parse_table(p, select);
    /* Without its database, the name would be that of a table of WITH. */
    for (uint32_t i = 0; i < p->common_count && is_ok(p); i++)
        if (strcasecmp(p->common[i]->alias, p->statement->tables[select->table].table) == 0)
            select->db_text = slice_of(NULL, 0);
    skip_index_hints(p);
    return is_ok(p) ? select : NULL;
}

/* Turns a table into a subquery, so that it filters its own rows. */
static const struct sql_select *as_operand(struct parser *p, struct sql_select *from)
{
    if (!is_ok(p) || from->source != SQL_FROM_TABLE)
        return from;
    struct sql_select *operand = from_query(p, with_all_columns(p, from));
    if (operand != NULL) {
        operand->alias = from->alias;
        operand->db = from->db;
    }
    return operand;
}

static struct sql_select *add_join(struct parser *p, enum sql_source kind, struct sql_select *left,
                                   struct sql_select *right)
{
    struct sql_select *join = add_select(p);

    if (!add_input(p, join, as_operand(p, left)) || !add_input(p, join, as_operand(p, right)))
        return NULL;
    join->source = kind;
    return join;
}

static enum sql_source parse_join_kind(struct parser *p)
{
    enum sql_source kind = SQL_INNER_JOIN;

    if (sql_lexer_is(p->lexer, "FULL"))
        sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED, "FULL JOIN is not supported; " SQL_ENGINE_HINT);
    if (take(p, "STRAIGHT_JOIN"))
        return kind;
    if (take(p, "LEFT"))
        kind = SQL_LEFT_JOIN;
    else if (take(p, "RIGHT"))
        kind = SQL_RIGHT_JOIN;
    if (kind != SQL_INNER_JOIN)
        take(p, "OUTER");
    else if (!take(p, "INNER"))
        take(p, "CROSS");
    expect(p, "JOIN");
    return kind;
}

static struct sql_select *parse_joins(struct parser *p, struct sql_select *from)
{
    while (at_join(p)) {
        const bool is_natural = take(p, "NATURAL");
        const enum sql_source kind = parse_join_kind(p);

        if ((from = add_join(p, kind, from, parse_factor(p))) == NULL)
            break;
        if (is_natural)
            from->is_natural = true;
        else if (take(p, "USING") && expect(p, "("))
            parse_names(p, &from->names);
        else if (take(p, "ON"))
            from->on = sql_parse_next(&p->builder);
        else if (kind != SQL_INNER_JOIN)
            sql_lexer_fail(p->lexer, "ON or USING");
    }
    return is_ok(p) ? from : NULL;
}

/* `first` is the first table if that has been parsed. A comma binds less tightly than JOIN. */
static struct sql_select *parse_table_list(struct parser *p, struct sql_select *first)
{
    if (!is_ok(p))
        return NULL;
    struct sql_select *from = parse_joins(p, first != NULL ? first : parse_factor(p));

    while (take(p, ","))
        from = add_join(p, SQL_INNER_JOIN, from, parse_joins(p, parse_factor(p)));
    return from;
}

/* ---- SELECT and UNION ---- */

/* Returns whether they include DISTINCT. The others only advise MySQL how to run the statement. */
static bool parse_modifiers(struct parser *p)
{
    static const char *const HINTS[] = {"ALL",
                                        "HIGH_PRIORITY",
                                        "STRAIGHT_JOIN",
                                        "SQL_SMALL_RESULT",
                                        "SQL_BIG_RESULT",
                                        "SQL_BUFFER_RESULT",
                                        "SQL_CACHE",
                                        "SQL_NO_CACHE"};
    bool distinct = false;

    for (bool more = true; more;) {
        more = take(p, "DISTINCT") || take(p, "DISTINCTROW");
        distinct |= more;
        for (size_t i = 0; i < sizeof HINTS / sizeof HINTS[0]; i++)
            more |= take(p, HINTS[i]);
    }
    if (sql_lexer_is(p->lexer, "SQL_CALC_FOUND_ROWS"))
        sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED,
                          "SQL_CALC_FOUND_ROWS is not supported; count the rows with COUNT(*)");
    return distinct;
}

/* Up to ORDER BY. */
static struct sql_select *parse_select(struct parser *p)
{
    struct sql_terms items = {0};

    expect(p, "SELECT");
    const bool distinct = parse_modifiers(p);
    do
        add_term(p, &items, parse_item(p));
    while (take(p, ","));
    struct sql_select *select =
        take(p, "FROM") && !take(p, "DUAL") ? parse_table_list(p, NULL) : add_select(p);
    if (select == NULL) {
        memory_free(items.list);
        return NULL;
    }
    select->distinct = distinct;
    select->items = items;
    if (take(p, "WHERE"))
        select->where = sql_parse_next(&p->builder);
    for (bool more = take(p, "GROUP") && expect(p, "BY"); more; more = take(p, ","))
        add_term(p, &select->group_by, (struct sql_term){.node = sql_parse_next(&p->builder)});
    if (take(p, "HAVING"))
        select->having = sql_parse_next(&p->builder);
    return is_ok(p) ? select : NULL;
}

static struct sql_select *parse_branch(struct parser *p)
{
    if (!take(p, "("))
        return parse_select(p);
    struct sql_select *query = parse_nested_query(p);
    return expect(p, ")") ? query : NULL;
}

/* What follows the first branch of a query. */
static struct sql_select *continue_query(struct parser *p, struct sql_select *first, bool enclosed)
{
    struct sql_select *query = first;

    if (sql_lexer_is(p->lexer, "UNION") ||
        (enclosed && (sql_lexer_is(p->lexer, "ORDER") || sql_lexer_is(p->lexer, "LIMIT"))))
        query = with_all_columns(p, from_query(p, first));
    while (take(p, "UNION")) {
        if (!take(p, "ALL")) {
            take(p, "DISTINCT");
            query->distinct = true;
        } else if (query->distinct) {
            query = with_all_columns(p, from_query(p, query));
        }
        add_input(p, query, parse_branch(p));
    }
    if (sql_lexer_is(p->lexer, "EXCEPT") || sql_lexer_is(p->lexer, "INTERSECT"))
        sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED,
                          "EXCEPT and INTERSECT are not supported; " SQL_ENGINE_HINT);
    if (is_ok(p))
        parse_order(p, &query->order);
    if (sql_lexer_is(p->lexer, "UNION"))
        sql_lexer_fail_at(p->lexer, TG_SYNTAX,
                          "a SELECT with ORDER BY or LIMIT needs parentheses in a UNION");
    return is_ok(p) ? query : NULL;
}

static struct sql_select *parse_nested_query(struct parser *p)
{
    const uint32_t outer_count = p->common_count;
    struct sql_select *query = NULL;

    if (descend(p)) {
        if (take(p, "WITH"))
            parse_with(p);
        const bool enclosed = sql_lexer_is(p->lexer, "(");
        query = continue_query(p, parse_branch(p), enclosed);
    }
    p->depth--;
    p->common_count = outer_count;
    return query;
}

/* Until it is evaluated, the node cannot be bound, so it prunes no partitions. */
static struct sql_node *parse_subquery(struct sql_builder *b)
{
    struct parser *p = (struct parser *)b;
    struct sql_statement *s = p->statement;
    const struct sql_node *older = b->tree->newest;
    const struct sql_select *query = parse_nested_query(p);
    struct sql_subquery *list =
        grow(p, s->subqueries, s->subquery_count, sizeof *list, SQL_SELECTS_MAX);
    char index[16];

    if (list == NULL)
        return NULL;
    for (struct sql_node *node = b->tree->newest; node != older; node = node->older)
        node->in_subquery = true;
    s->subqueries = list;
    list[s->subquery_count] = (struct sql_subquery){.select = query};
    snprintf(index, sizeof index, "%u", s->subquery_count++);
    struct sql_node *cast = sql_node_add(b, sql_node_new(b, SQL_NODE_CAST, index),
                                         sql_node_call(b, "subquery", NULL, NULL));
    if (cast != NULL)
        cast->type.kind = TYPE_BOOLEAN;
    return cast;
}

void parse_query(struct parser *p)
{
    const uint64_t limit = p->ctx->session->select_limit;

    p->in_query = true;
    p->builder.subquery = parse_subquery;
    struct sql_select *query = parse_nested_query(p);
    p->builder.subquery = NULL;
    p->in_query = false;
    if (query == NULL)
        return;
    p->statement->selects = query;
    if (p->statement->kind == SQL_SELECT && !p->in_view && query->order.limit == SQL_NO_LIMIT &&
        limit != 0)
        query->order.limit = limit;
}
