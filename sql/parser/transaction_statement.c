/* SPDX-License-Identifier: Apache-2.0 */
/* The grammar is MariaDB's, and Doris's for BEGIN WITH LABEL. */
#include "sql/parser/transaction_statement.h"

#include "common/proto/txn_2pc_response.h"

static void parse_access(struct sql_lexer *lexer, struct transaction_mode *out)
{
    sql_lexer_expect(lexer, "READ");
    if (out->read_only != NULL)
        sql_lexer_fail_at(lexer, TG_SYNTAX, "the access mode is given twice");
    if (sql_lexer_take(lexer, "ONLY"))
        out->read_only = "1";
    else if (sql_lexer_expect(lexer, "WRITE") == 0)
        out->read_only = "0";
}

static void parse_isolation(struct sql_lexer *lexer, struct transaction_mode *out)
{
    sql_lexer_expect(lexer, "LEVEL");
    if (sql_lexer_take(lexer, "SERIALIZABLE")) {
        out->isolation = "SERIALIZABLE";
        return;
    }
    const bool is_repeatable = sql_lexer_take(lexer, "REPEATABLE");
    sql_lexer_expect(lexer, "READ");
    if (is_repeatable)
        out->isolation = "REPEATABLE-READ";
    else if (sql_lexer_take(lexer, "UNCOMMITTED"))
        out->isolation = "READ-UNCOMMITTED";
    else if (sql_lexer_expect(lexer, "COMMITTED") == 0)
        out->isolation = "READ-COMMITTED";
}

void transaction_mode_parse(struct sql_lexer *lexer, struct transaction_mode *out)
{
    do {
        if (sql_lexer_take(lexer, "ISOLATION"))
            parse_isolation(lexer, out);
        else
            parse_access(lexer, out);
    } while (sql_lexer_take(lexer, ","));
}

static void parse_begin(struct sql_lexer *lexer, struct transaction_statement *out)
{
    sql_lexer_take(lexer, "WORK");
    if (sql_lexer_take(lexer, "WITH") && sql_lexer_expect(lexer, "LABEL") == 0 &&
        sql_lexer_name(lexer, "a label", out->name, sizeof out->name) == 0 &&
        !txn_label_is_valid(out->name))
        sql_lexer_fail_at(lexer, TG_INVALID, "invalid label '%s'", out->name);
}

static void parse_start(struct sql_lexer *lexer, struct transaction_statement *out)
{
    if (!sql_lexer_is(lexer, "WITH") && !sql_lexer_is(lexer, "READ"))
        return;
    do {
        if (sql_lexer_take(lexer, "WITH")) {
            sql_lexer_expect(lexer, "CONSISTENT");
            sql_lexer_expect(lexer, "SNAPSHOT");
            out->with_snapshot = true;
        } else {
            parse_access(lexer, &out->mode);
        }
    } while (sql_lexer_take(lexer, ","));
}

static void parse_savepoint(struct sql_lexer *lexer, struct transaction_statement *out)
{
    sql_lexer_name(lexer, "the name of a savepoint", out->name, sizeof out->name);
}

/* [WORK] [AND [NO] CHAIN] [[NO] RELEASE], or after ROLLBACK, [WORK] TO [SAVEPOINT] name */
static void parse_end(struct sql_lexer *lexer, struct transaction_statement *out)
{
    sql_lexer_take(lexer, "WORK");
    if (out->verb == TRANSACTION_ROLLBACK && sql_lexer_take(lexer, "TO")) {
        out->verb = TRANSACTION_ROLLBACK_TO;
        sql_lexer_take(lexer, "SAVEPOINT");
        parse_savepoint(lexer, out);
        return;
    }
    if (sql_lexer_take(lexer, "AND")) {
        out->chain = !sql_lexer_take(lexer, "NO");
        sql_lexer_expect(lexer, "CHAIN");
    }
    if (sql_lexer_take(lexer, "NO"))
        sql_lexer_expect(lexer, "RELEASE");
    else if (!out->chain)
        out->release = sql_lexer_take(lexer, "RELEASE");
}

/* table [[AS] alias] {READ [LOCAL] | [LOW_PRIORITY] WRITE [CONCURRENT]}, ... [WAIT n | NOWAIT]
 * A snapshot covers all tables, so their names are not kept. */
static void parse_lock(struct sql_lexer *lexer, struct transaction_statement *out)
{
    char name[NAME_BYTES];
    uint64_t seconds;

    do {
        sql_lexer_name(lexer, "a table name", name, sizeof name);
        if (sql_lexer_take(lexer, "."))
            sql_lexer_name(lexer, "a table name", name, sizeof name);
        if (sql_lexer_take(lexer, "AS") ||
            !(sql_lexer_is(lexer, "READ") || sql_lexer_is(lexer, "WRITE") ||
              sql_lexer_is(lexer, "LOW_PRIORITY")))
            sql_lexer_name(lexer, "READ or WRITE", name, sizeof name);
        if (sql_lexer_take(lexer, "READ")) {
            sql_lexer_take(lexer, "LOCAL");
            continue;
        }
        sql_lexer_take(lexer, "LOW_PRIORITY");
        sql_lexer_expect(lexer, "WRITE");
        sql_lexer_take(lexer, "CONCURRENT");
        out->verb = TRANSACTION_LOCK_WRITE;
    } while (sql_lexer_take(lexer, ","));
    if (sql_lexer_take(lexer, "WAIT"))
        sql_lexer_uint(lexer, "a number of seconds", UINT64_MAX, &seconds);
    else
        sql_lexer_take(lexer, "NOWAIT");
}

void transaction_statement_parse(struct sql_lexer *lexer, const struct statement_form *form,
                                 struct transaction_statement *out)
{
    switch (form->line) {
#define TRANSACTION(words, initial, parser) \
    case __LINE__:                          \
        out->verb = TRANSACTION_##initial;  \
        (void)(parser);                     \
        break;
#include "sql/parser/statement_list.h"
    }
}
