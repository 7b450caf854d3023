/* SPDX-License-Identifier: Apache-2.0 */
/* The parser of statements on users and grants. */
#include "sql/parser/statement_user.h"

#include <string.h>
#include <strings.h>

int statement_parse_user_name(struct sql_lexer *lexer, char name[NAME_BYTES])
{
    const struct sql_token *token = &lexer->token;

    sql_lexer_reject(lexer, "a", (const char *const[]){"ROLE", NULL});
    if (token->kind == SQL_END || token->kind == SQL_SYMBOL || token->len == 0 ||
        token->len >= NAME_BYTES)
        return sql_lexer_fail(lexer, "a user name of at most 64 bytes");
    memcpy(name, token->text, token->len + 1);
    sql_lexer_step(lexer);
    if (!sql_lexer_take(lexer, "@"))
        return lexer->err;
    if (token->kind == SQL_END || strcmp(token->text, "%") != 0)
        return sql_lexer_fail_at(
            lexer, TG_UNSUPPORTED,
            "the host must be '%%'; restrict client addresses with a firewall");
    sql_lexer_step(lexer);
    return lexer->err;
}

/* A salted hash is too slow to compute here; see op_change_user. */
static int parse_password(struct sql_lexer *lexer, bool is_hash, struct statement *stmt)
{
    const struct sql_token *token = &lexer->token;

    if (token->kind != SQL_STRING || token->len > PASSWORD_LENGTH_MAX)
        return sql_lexer_fail(lexer, "a quoted password of at most 255 bytes");
    if (!is_hash) {
        memcpy(stmt->password, token->text, token->len + 1);
        stmt->user.password = password_hash_of(token->text);
    } else if (stmt->plugin != STATEMENT_PLUGIN_NATIVE && password_salted_is_valid(token->text)) {
        memcpy(stmt->user.salted, token->text, token->len + 1);
        stmt->plugin = STATEMENT_PLUGIN_SALTED;
    } else if (stmt->plugin == STATEMENT_PLUGIN_SALTED) {
        return sql_lexer_fail(lexer, "a password hash that starts with $pbkdf2-sha256$");
    } else if (!password_hash_parse(token->text, &stmt->user.password)) {
        return sql_lexer_fail(lexer, "a password hash: '*' and 40 hexadecimal digits");
    }
    sql_lexer_step(lexer);
    return lexer->err;
}

/* PASSWORD('password') | 'hash' */
static int parse_password_or_hash(struct sql_lexer *lexer, struct statement *stmt)
{
    if (!sql_lexer_take(lexer, "PASSWORD"))
        return parse_password(lexer, true, stmt);
    sql_lexer_expect(lexer, "(");
    parse_password(lexer, false, stmt);
    return sql_lexer_expect(lexer, ")");
}

static void parse_plugin(struct sql_lexer *lexer, struct statement *stmt)
{
    if (lexer->token.kind != SQL_END && strcasecmp(lexer->token.text, PASSWORD_PLUGIN_NATIVE) == 0)
        stmt->plugin = STATEMENT_PLUGIN_NATIVE;
    else if (lexer->token.kind != SQL_END &&
             strcasecmp(lexer->token.text, PASSWORD_PLUGIN_SALTED) == 0)
        stmt->plugin = STATEMENT_PLUGIN_SALTED;
    else
        sql_lexer_fail_at(lexer, TG_UNSUPPORTED,
                          "the plugin is not supported; use " PASSWORD_PLUGIN_SALTED
                          " or " PASSWORD_PLUGIN_NATIVE);
    sql_lexer_step(lexer);
}

static uint32_t parse_privilege(struct sql_lexer *lexer, enum user_action action)
{
    if (sql_lexer_take(lexer, "ALL")) {
        sql_lexer_take(lexer, "PRIVILEGES");
        return action == USER_REVOKE ? PRIV_ALL : PRIV_ALL - PRIV_ADMIN;
    }
    for (uint32_t bit = 1; bit < PRIV_ALL; bit <<= 1)
        if (sql_lexer_take(lexer, privilege_name(bit)))
            return bit;
    sql_lexer_fail(lexer,
                   "SELECT_PRIV, LOAD_PRIV, ALTER_PRIV, CREATE_PRIV, DROP_PRIV, ADMIN_PRIV or ALL");
    return 0;
}

/* [catalog .] db . table, where trailing parts may be '*' */
static void parse_object(struct sql_lexer *lexer, struct grant *grant)
{
    char parts[3][NAME_BYTES] = {""};
    size_t count = 0;

    do {
        if (count > 0 && parts[count - 1][0] == '\0')
            sql_lexer_expect(lexer, "*");
        else if (!sql_lexer_take(lexer, "*"))
            sql_lexer_name(lexer, "a name or *", parts[count], NAME_BYTES);
    } while (++count < 3 && sql_lexer_take(lexer, "."));
    if (count == 1) {
        sql_lexer_fail(lexer, "db.table, db.* or *.*");
        return;
    }
    if (count == 3 && parts[0][0] != '\0' && strcasecmp(parts[0], "internal") != 0)
        sql_lexer_fail_at(lexer, TG_INVALID, "unknown catalog '%s'; expected internal", parts[0]);
    memcpy(grant->db, parts[count - 2], NAME_BYTES);
    memcpy(grant->table, parts[count - 1], NAME_BYTES);
}

static int parse_grant(struct sql_lexer *lexer, struct user_change *change)
{
    do
        change->grant.privileges |= parse_privilege(lexer, change->action);
    while (sql_lexer_take(lexer, ","));
    sql_lexer_expect(lexer, "ON");
    parse_object(lexer, &change->grant);
    sql_lexer_expect(lexer, change->action == USER_GRANT ? "TO" : "FROM");
    return statement_parse_user_name(lexer, change->name);
}

int statement_user_parse(struct sql_lexer *lexer, enum user_action action, struct statement *stmt)
{
    struct user_change *change = &stmt->user;

    stmt->kind = action == USER_SET_PASSWORD ? STATEMENT_SET_PASSWORD : STATEMENT_CHANGE_USER;
    change->action = action;
    if (action == USER_GRANT || action == USER_REVOKE)
        return statement_end_target(lexer, stmt) != 0 ? lexer->err : parse_grant(lexer, change);
    lexer->has_secret = true;
    change->if_exists = statement_take_if_exists(lexer, action == USER_CREATE);
    if (statement_parse_user_name(lexer, change->name) != 0 || action == USER_DROP)
        return lexer->err;
    const bool is_identified = sql_lexer_take(lexer, "IDENTIFIED");
    if (is_identified && (sql_lexer_take(lexer, "WITH") || sql_lexer_take(lexer, "VIA"))) {
        parse_plugin(lexer, stmt);
        if (sql_lexer_take(lexer, "AS") || sql_lexer_take(lexer, "USING"))
            return parse_password_or_hash(lexer, stmt);
    }
    if (!is_identified || !sql_lexer_take(lexer, "BY"))
        return sql_lexer_fail(lexer, "IDENTIFIED BY 'password'");
    return parse_password(lexer, sql_lexer_take(lexer, "PASSWORD"), stmt);
}

/* [FOR user] = PASSWORD('password') | 'hash' */
int statement_user_parse_set_password(struct sql_lexer *lexer, struct statement *stmt)
{
    stmt->kind = STATEMENT_SET_PASSWORD;
    stmt->user.action = USER_SET_PASSWORD;
    lexer->has_secret = true;
    if (sql_lexer_take(lexer, "FOR"))
        statement_parse_user_name(lexer, stmt->user.name);
    sql_lexer_expect(lexer, "=");
    return parse_password_or_hash(lexer, stmt);
}

int statement_user_parse_show_create(struct sql_lexer *lexer, struct statement *stmt)
{
    stmt->kind = STATEMENT_SHOW_GRANTS;
    stmt->shows_create_user = true;
    if (sql_lexer_take(lexer, "CURRENT_USER"))
        return sql_lexer_take(lexer, "(") ? sql_lexer_expect(lexer, ")") : lexer->err;
    return lexer->token.kind == SQL_END || sql_lexer_is(lexer, ";")
               ? lexer->err
               : statement_parse_user_name(lexer, stmt->user.name);
}

int statement_user_parse_show_grants(struct sql_lexer *lexer, struct statement *stmt)
{
    stmt->kind = STATEMENT_SHOW_GRANTS;
    return !stmt->full && sql_lexer_take(lexer, "FOR")
               ? statement_parse_user_name(lexer, stmt->user.name)
               : lexer->err;
}
