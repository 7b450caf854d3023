/* SPDX-License-Identifier: Apache-2.0 */
/* The tree of a long VALUES list would be a hundred times as large as its text. So the first pass only
 * finds its end, and sql_insert_values() parses one row at a time. */
#include "sql/select/insert_statement.h"

#include <stdlib.h>
#include <strings.h>

#include "sql/select/query_parser.h"
#include "sql/select/session_values.h"

static bool take_any(struct parser *p, const char *const *words)
{
    for (; *words != NULL; words++)
        if (take(p, *words))
            return true;
    return false;
}

/* `mark` is an earlier copy of a lexer of the same text. */
static void return_to(struct sql_lexer *lexer, struct sql_lexer mark)
{
    if (lexer->err != 0)
        return;
    mark.scratch = lexer->scratch;
    mark.msg = lexer->msg;
    mark.next = (size_t)(mark.token.at - mark.text);
    mark.token.has_nul = false;
    *lexer = mark;
    sql_lexer_step(lexer);
}

static bool at_query(struct parser *p)
{
    const struct sql_lexer mark = *p->lexer;

    while (take(p, "("))
        continue;
    const bool found = sql_lexer_is(p->lexer, "SELECT") || sql_lexer_is(p->lexer, "WITH");
    return_to(p->lexer, mark);
    return found;
}

/* ---- The target ---- */

static void parse_target(struct parser *p)
{
    struct sql_insert_statement *insert = &p->statement->insert;

    parse_table_name(p, &insert->target);
    if (insert->creates || !(take(p, "PARTITION") || take(p, "PARTITIONS")))
        return;
    const struct sql_lexer mark = *p->lexer;
    if (take(p, "(") && sql_lexer_is(p->lexer, "*")) {
        if (!insert->overwrite)
            sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED,
                              "only INSERT OVERWRITE takes PARTITION (*); name the partitions, "
                              "or omit the clause");
        take(p, "*");
        expect(p, ")");
        insert->overwrites_written = true;
        return;
    }
    return_to(p->lexer, mark);
    insert->partitions = parse_partitions(p);
}

static void parse_label(struct parser *p)
{
    const struct sql_lexer mark = *p->lexer;

    if (!take(p, "WITH"))
        return;
    if (take(p, "LABEL"))
        sql_lexer_name(p->lexer, "a label", p->statement->label, LABEL_BYTES);
    else
        return_to(p->lexer, mark);
}

/* [[db.]table.]column. `qualifier` gets the table, or "". */
static const char *parse_qualified(struct parser *p, char qualifier[NAME_BYTES])
{
    char name[NAME_BYTES] = "";

    for (int dots = 0; dots == 0 || (dots <= 2 && take(p, ".")); dots++) {
        memcpy(qualifier, name, NAME_BYTES);
        sql_lexer_name(p->lexer, "a column", name, sizeof name);
    }
    return keep(p, name);
}

static bool means_target(const struct parser *p, const char *qualifier)
{
    return qualifier[0] == 0 || strcasecmp(qualifier, p->statement->insert.target.table) == 0;
}

static const char *parse_column(struct parser *p)
{
    char qualifier[NAME_BYTES];
    const char *name = parse_qualified(p, qualifier);

    if (!means_target(p, qualifier))
        sql_lexer_fail_at(p->lexer, CAUSE_UNKNOWN_COLUMN, "unknown column '%s.%s'", qualifier,
                          name);
    return name;
}

/* ---- INSERT and REPLACE ---- */

static const struct sql_node *parse_value(struct parser *p)
{
    return take(p, "DEFAULT") ? NULL : sql_parse_next(&p->builder);
}

static void skip_values(struct parser *p)
{
    struct sql_lexer *lexer = p->lexer;

    p->statement->insert.values = *lexer;
    do {
        take(p, "ROW");
        expect(p, "(");
        for (size_t depth = 1; depth > 0 && lexer->err == 0; sql_lexer_step(lexer)) {
            if (lexer->token.kind == SQL_END)
                sql_lexer_fail(lexer, "')'");
            if (lexer->token.kind == SQL_SYMBOL)
                depth = depth + (lexer->token.text[0] == '(') - (lexer->token.text[0] == ')');
            lexer->token.has_nul = false;
        }
    } while (sql_check(p->ctx, 0) && take(p, ","));
}

bool sql_insert_values(struct sql_context *ctx, const struct sql_statement *statement,
                       bool (*row)(void *data, const struct sql_terms *values), void *data)
{
    const struct sql_lexer *mark = &statement->insert.values;
    struct sql_terms values = {0};
    struct sql_tree tree = {0};
    struct parser p;

    if (mark->text == NULL)
        return row(data, &statement->insert.columns);
    /* Expressions change only the tree. */
    parser_open(&p, ctx, slice_of(mark->text, mark->len), (struct sql_statement *)statement);
    p.builder.tree = &tree;
    return_to(p.lexer, *mark);
    for (bool more = true; more; sql_tree_close(&tree)) {
        take(&p, "ROW");
        expect(&p, "(");
        values.count = 0;
        for (more = !sql_lexer_is(p.lexer, ")"); more; more = take(&p, ","))
            add_term(&p, &values, (struct sql_term){.node = parse_value(&p)});
        more = expect(&p, ")") && ctx->err == 0 && row(data, &values) && take(&p, ",");
    }
    memory_free(values.list);
    return parser_close(&p);
}

static void parse_assignments(struct parser *p, struct sql_terms *terms, bool has_defaults)
{
    do {
        const char *name = parse_column(p);

        take(p, ":");
        expect(p, "=");
        const struct sql_node *node = has_defaults ? parse_value(p) : sql_parse_next(&p->builder);
        add_term(p, terms, (struct sql_term){.name = name, .node = node});
    } while (take(p, ","));
}

/* c = VALUES(c) or c = alias.c; or c = c, which changes nothing. */
static void parse_update(struct parser *p, const char *alias)
{
    const char *name = parse_column(p), *value = "";
    char qualifier[NAME_BYTES] = "";
    bool is_new = false;

    expect(p, "=");
    const struct sql_lexer mark = *p->lexer;
    if ((take(p, "VALUES") || take(p, "VALUE")) && take(p, "(")) {
        value = parse_column(p);
        is_new = expect(p, ")");
    } else if (mark.token.kind == SQL_WORD || mark.token.kind == SQL_QUOTED_NAME) {
        return_to(p->lexer, mark);
        value = parse_qualified(p, qualifier);
        is_new = alias[0] != 0 && strcasecmp(qualifier, alias) == 0;
    }
    if (strcasecmp(name, value) != 0 || !(is_new || means_target(p, qualifier)) ||
        !(p->lexer->token.kind == SQL_END || sql_lexer_is(p->lexer, ",") ||
          sql_lexer_is(p->lexer, ";")))
        sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED,
                          "ON DUPLICATE KEY UPDATE supports only %s = VALUES(%s), because a write "
                          "does not read the stored row; use UPDATE",
                          name, name);
    /* After a SELECT, c may also be one of its columns. */
    if (!is_new && qualifier[0] == 0 && p->statement->insert.source == SQL_INSERT_QUERY)
        sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED, "'%s' is ambiguous; write VALUES(%s)", name,
                          name);
    if (is_new)
        add_term(p, &p->statement->insert.updated, (struct sql_term){.name = name});
}

static void parse_on_duplicate(struct parser *p)
{
    struct sql_insert_statement *insert = &p->statement->insert;
    char alias[NAME_BYTES] = "";

    if (insert->source == SQL_INSERT_VALUES && take(p, "AS"))
        sql_lexer_name(p->lexer, "an alias", alias, sizeof alias);
    if (insert->duplicates != SQL_DUPLICATES_REPLACE && !insert->overwrite && take(p, "ON")) {
        expect(p, "DUPLICATE");
        expect(p, "KEY");
        expect(p, "UPDATE");
        insert->duplicates = SQL_DUPLICATES_UPDATE;
        do
            parse_update(p, alias);
        while (take(p, ","));
    }
    sql_lexer_reject(p->lexer, "the clause", (const char *const[]){"RETURNING", NULL});
}

static void parse_insert_rows(struct parser *p, bool replaces)
{
    static const char *const PRIORITIES[] = {"LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", NULL};
    struct sql_insert_statement *insert = &p->statement->insert;

    take_any(p, PRIORITIES);
    if (replaces)
        insert->duplicates = SQL_DUPLICATES_REPLACE;
    else if (take(p, "IGNORE"))
        insert->duplicates = SQL_DUPLICATES_IGNORE;
    else
        insert->overwrite = take(p, "OVERWRITE");
    take(p, insert->overwrite ? "TABLE" : "INTO");
    parse_target(p);
    parse_label(p);
    if (!at_query(p) && take(p, "(")) {
        for (bool more = !sql_lexer_is(p->lexer, ")"); more; more = take(p, ","))
            add_term(p, &insert->columns, (struct sql_term){.name = parse_column(p)});
        expect(p, ")");
    }
    if (insert->columns.count == 0 && take(p, "SET")) {
        parse_assignments(p, &insert->columns, true);
    } else if (take(p, "VALUES") || take(p, "VALUE")) {
        skip_values(p);
    } else if (at_query(p)) {
        insert->source = SQL_INSERT_QUERY;
        parse_query(p);
    } else {
        sql_lexer_fail(p->lexer, "VALUES, SELECT or SET");
    }
    parse_on_duplicate(p);
}

/* ---- CREATE TABLE … SELECT ---- */

/* Copies the tokens up to the query, or to the end of an item of a list, for the leader to parse. */
static const char *copy_tokens(struct parser *p, bool in_list)
{
    struct sql_lexer *lexer = p->lexer;
    struct buf text = BUF_INIT;
    const char *end = lexer->token.at;

    for (size_t depth = 0; lexer->token.kind != SQL_END; sql_lexer_step(lexer)) {
        if (depth == 0 &&
            (sql_lexer_is(lexer, ")") ||
             (in_list ? sql_lexer_is(lexer, ",") : sql_lexer_is(lexer, "AS") || at_query(p))))
            break;
        depth = depth + sql_lexer_is(lexer, "(") - sql_lexer_is(lexer, ")");
        buf_append_str(&text, lexer->token.at != end ? " " : "");
        buf_append(&text, lexer->token.at, lexer->token.raw_len);
        end = lexer->token.at + lexer->token.raw_len;
    }
    const char *kept = buf_cstr(&text) != NULL ? keep(p, buf_cstr(&text)) : "";
    sql_check(p->ctx, text.err);
    buf_close(&text);
    return kept;
}

static void parse_definition(struct parser *p)
{
    static const char *const WORDS[] = {"PRIMARY",    "KEY",     "INDEX", "UNIQUE",
                                        "CONSTRAINT", "FOREIGN", "CHECK", NULL};
    struct sql_insert_statement *insert = &p->statement->insert;
    const struct sql_lexer mark = *p->lexer;
    struct sql_term term = {0};

    if (take_any(p, WORDS))
        return_to(p->lexer, mark);
    else
        term.name = parse_column(p);
    term.node = sql_node_new(&p->builder, SQL_NODE_STRING, copy_tokens(p, true));
    if (term.name != NULL && term.node != NULL && term.node->len == 0)
        add_term(p, &insert->columns, (struct sql_term){.name = term.name});
    else
        add_term(p, &insert->definitions, term);
}

static void parse_create(struct parser *p)
{
    struct sql_insert_statement *insert = &p->statement->insert;

    insert->creates = true;
    insert->source = SQL_INSERT_QUERY;
    expect(p, "TABLE");
    insert->if_not_exists = take(p, "IF") && expect(p, "NOT") && expect(p, "EXISTS");
    parse_target(p);
    if (!at_query(p) && take(p, "(")) {
        do
            parse_definition(p);
        while (take(p, ","));
        expect(p, ")");
    }
    insert->clauses = copy_tokens(p, false);
    take(p, "AS");
    parse_query(p);
}

/* ---- LOAD DATA ---- */

static struct slice parse_text(struct parser *p)
{
    struct sql_token *token = &p->lexer->token;

    if (token->kind != SQL_STRING)
        sql_lexer_fail(p->lexer, "text in quotes");
    const struct sql_node *node = sql_node_string(&p->builder, slice_of(token->text, token->len));
    token->has_nul = false;
    sql_lexer_step(p->lexer);
    return node != NULL ? slice_of(node->text, node->len) : slice_str("");
}

static struct slice parse_by(struct parser *p, size_t min, size_t max)
{
    expect(p, "BY");
    const struct slice text = parse_text(p);
    if (text.len < min || text.len > max)
        sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED, "this delimiter must have %zu to %zu bytes",
                          min, max);
    return text;
}

static int parse_byte(struct parser *p)
{
    const struct slice text = parse_by(p, 0, 1);

    return text.len > 0 ? text.data[0] : -1;
}

static void parse_format(struct parser *p, struct infile_format *f)
{
    enum { DELIMITER_BYTES_MAX = 255 };

    *f = (struct infile_format){
        .field_end = slice_str("\t"), .line_end = slice_str("\n"), .enclose = -1, .escape = '\\'};
    for (bool more = take(p, "FIELDS") || take(p, "COLUMNS"); more;) {
        if (take(p, "TERMINATED"))
            f->field_end = parse_by(p, 1, DELIMITER_BYTES_MAX);
        else if (take(p, "OPTIONALLY") ? expect(p, "ENCLOSED") : take(p, "ENCLOSED"))
            f->enclose = parse_byte(p);
        else if ((more = take(p, "ESCAPED")))
            f->escape = parse_byte(p);
    }
    for (bool more = take(p, "LINES"); more;) {
        if (take(p, "STARTING"))
            f->line_start = parse_by(p, 0, DELIMITER_BYTES_MAX);
        else if ((more = take(p, "TERMINATED")))
            f->line_end = parse_by(p, 1, DELIMITER_BYTES_MAX);
    }
    if (take(p, "IGNORE")) {
        sql_lexer_uint(p->lexer, "a number of lines", UINT64_MAX, &f->skip_lines);
        if (!take(p, "ROWS"))
            expect(p, "LINES");
    }
}

static void parse_character_set(struct parser *p)
{
    static const char *const NAMES[] = {"utf8", "utf8mb3", "utf8mb4", "binary", "ascii", NULL};

    if (!take(p, "CHARSET") && !(take(p, "CHARACTER") && expect(p, "SET")))
        return;
    if (p->lexer->token.kind == SQL_STRING || p->lexer->token.kind == SQL_QUOTED_NAME)
        p->lexer->token.kind = SQL_WORD;
    if (!take_any(p, NAMES))
        sql_lexer_fail_at(p->lexer, TG_UNSUPPORTED,
                          "the character set '%.64s' is not supported; convert the file to UTF-8",
                          p->lexer->token.text);
}

static const char *parse_field(struct parser *p)
{
    char name[NAME_BYTES + 1] = "@";

    if (!take(p, "@"))
        return parse_column(p);
    if (p->lexer->token.kind == SQL_STRING || p->lexer->token.kind == SQL_NUMBER)
        p->lexer->token.kind = SQL_QUOTED_NAME;
    sql_lexer_name(p->lexer, "a variable", name + 1, NAME_BYTES);
    return keep(p, name);
}

/* Within SET, a variable of the column list stands for its field. */
static struct sql_node *field_variable(struct sql_builder *b, const char *name)
{
    const struct parser *p = (struct parser *)b;
    const struct sql_terms *fields = &p->statement->insert.columns;

    for (uint32_t i = 0; name[0] == '@' && i < fields->count; i++)
        if (strcasecmp(fields->list[i].name, name) == 0)
            return sql_node_new(b, SQL_NODE_COLUMN, name);
    return session_value(b, p->ctx->session, name);
}

static void parse_property(struct parser *p)
{
    const struct slice name = parse_text(p);

    expect(p, "=");
    const struct sql_node *value = sql_node_string(&p->builder, parse_text(p));
    add_term(p, &p->statement->insert.properties,
             (struct sql_term){.name = (const char *)name.data, .node = value});
}

static void parse_load(struct parser *p)
{
    static const char *const PRIORITIES[] = {"LOW_PRIORITY", "CONCURRENT", NULL};
    struct sql_insert_statement *insert = &p->statement->insert;

    insert->source = SQL_INSERT_FILE;
    expect(p, "DATA");
    take_any(p, PRIORITIES);
    if (!take(p, "LOCAL"))
        sql_lexer_fail_at(
            p->lexer, TG_UNSUPPORTED,
            "LOAD DATA of a file on the server is not supported; use LOAD DATA LOCAL");
    expect(p, "INFILE");
    insert->file_name = parse_text(p);
    if (insert->file_name.len == 0 || insert->file_name.len >= SQL_FILE_NAME_BYTES ||
        memchr(insert->file_name.data, 0, insert->file_name.len) != NULL)
        sql_lexer_fail_at(p->lexer, TG_INVALID, "a file name needs 1 to %d bytes, without NUL",
                          SQL_FILE_NAME_BYTES - 1);
    if (take(p, "REPLACE"))
        insert->duplicates = SQL_DUPLICATES_REPLACE;
    else if (take(p, "IGNORE"))
        insert->duplicates = SQL_DUPLICATES_IGNORE;
    expect(p, "INTO");
    expect(p, "TABLE");
    parse_target(p);
    parse_label(p);
    parse_character_set(p);
    parse_format(p, &insert->format);
    if (take(p, "(")) {
        for (bool more = !sql_lexer_is(p->lexer, ")"); more; more = take(p, ","))
            add_term(p, &insert->columns, (struct sql_term){.name = parse_field(p)});
        expect(p, ")");
    }
    if (take(p, "SET")) {
        p->builder.variable = field_variable;
        insert->has_free_names = take(p, "(");
        parse_assignments(p, &insert->updated, false);
        if (insert->has_free_names)
            expect(p, ")");
    }
    if (take(p, "PROPERTIES")) {
        for (bool more = expect(p, "("); more; more = take(p, ","))
            parse_property(p);
        expect(p, ")");
    }
}

void parse_insert(struct parser *p)
{
    if (take(p, "CREATE"))
        parse_create(p);
    else if (take(p, "LOAD"))
        parse_load(p);
    else if (take(p, "REPLACE"))
        parse_insert_rows(p, true);
    else if (expect(p, "INSERT"))
        parse_insert_rows(p, false);
}
