/* SPDX-License-Identifier: Apache-2.0 */
/* The parser only notes the constraints. Whether the key implies a UNIQUE depends on the table, and
 * whether it is refused on the session and the feature level, so the leader checks them afterwards. */
#include "sql/parser/ddl_constraint.h"

#include <string.h>

#include "sql/parser/ddl_tuning.h"

bool ddl_constraint_take_waiver(struct sql_lexer *lexer)
{
    if (lexer->err != 0 || !sql_lexer_is(lexer, "NOT"))
        return false;
    struct sql_lexer trial = *lexer;

    trial.msg = NULL;
    sql_lexer_step(&trial);
    const bool is_waiver = sql_lexer_is(&trial, "ENFORCED");
    /* The two share the buffer of the token's text. */
    lexer->next = (size_t)(lexer->token.at - lexer->text);
    sql_lexer_step(lexer);
    return is_waiver && sql_lexer_take(lexer, "NOT") && sql_lexer_take(lexer, "ENFORCED");
}

/* MySQL has none of our index methods. So an index that names one comes from SHOW CREATE TABLE, of this
 * release or an earlier one, and must be accepted again. */
void ddl_constraint_end_unique(struct sql_lexer *lexer, struct statement *stmt)
{
    struct index_def *index = index_list_find(&stmt->indexes, stmt->index);

    if (index != NULL)
        index->is_unique = true;
    if (!ddl_constraint_take_waiver(lexer) && !stmt->names_index_method)
        buf_append(&stmt->claims.unique_indexes, stmt->index, strlen(stmt->index) + 1);
}

static int refuse(struct tg_errmsg *msg, const char *what, const char *variable)
{
    return tg_fail(msg, TG_UNSUPPORTED,
                   "%s is not enforced, so rows could violate it; add NOT ENFORCED after the "
                   "constraint, or run SET %s = 0 in a MySQL session",
                   what, variable);
}

static int check_unique(struct statement *stmt, const char *name, bool is_accepted,
                        struct tg_errmsg *msg)
{
    struct tg_errmsg what;

    tg_fail(&what, TG_UNSUPPORTED, "UNIQUE '%s'", name);
    if (!is_accepted)
        return refuse(msg, what.text, "unique_checks");
    ddl_warn(stmt, "%s is not enforced: only the table's key is unique.", what.text);
    return 0;
}

static int check_unique_columns(struct statement *stmt, const struct schema *schema,
                                bool is_accepted, struct tg_errmsg *msg)
{
    const bool creates = stmt->kind == STATEMENT_CREATE_TABLE;
    int err = 0;

    for (uint32_t i = 0; i < (creates ? schema->column_count : stmt->change.count) && err == 0;
         i++) {
        const char *name = creates ? schema->columns[schema_declared(schema, i)].name
                                   : stmt->change.list[i].column.name;
        const int at = stmt->forms[i].claims_unique ? schema_find(schema, name, strlen(name)) : -1;

        if (stmt->forms[i].claims_unique &&
            (at < 0 || !schema_includes_key(schema, &schema->columns[at].id, 1)))
            err = check_unique(stmt, name, is_accepted, msg);
    }
    return err;
}

int ddl_constraint_check(struct statement *stmt, const struct schema *schema, unsigned unchecked,
                         struct tg_errmsg *msg)
{
    const bool accepts_unique = (unchecked & UNCHECKED_UNIQUE) != 0;
    const struct buf *names = &stmt->claims.unique_indexes;
    int err = names->err != 0 ? tg_fail(msg, TG_NOMEM, "out of memory")
                              : check_unique_columns(stmt, schema, accepts_unique, msg);

    for (size_t at = 0; at < names->len && err == 0; at += strlen((char *)names->data + at) + 1) {
        const char *name = (const char *)names->data + at;
        const struct index_def *index = index_list_find(&stmt->indexes, name);

        if (index == NULL || !index_includes_key(index, schema))
            err = check_unique(stmt, name, accepts_unique, msg);
    }
    if (err == 0 && (unchecked & UNCHECKED_OTHERS) == 0 &&
        (stmt->claims.foreign_key || stmt->claims.check))
        err = refuse(msg, stmt->claims.foreign_key ? "FOREIGN KEY" : "CHECK", "foreign_key_checks");
    if (err == 0 && stmt->claims.check)
        ddl_warn(stmt, "CHECK constraints are not enforced.");
    if (err == 0 && stmt->claims.foreign_key)
        ddl_warn(stmt, "Foreign keys are not enforced, and deletes and updates do not cascade.");
    return err;
}
