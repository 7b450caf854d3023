/* SPDX-License-Identifier: Apache-2.0 */
/* A statement is printed token by token, which leaves out its comments. Its strings are hidden unless
 * its kind is known to have no secret, so that a new kind cannot leak one. Where the secrets
 * of a job are is known only once the job has proved valid. */
#include "coordinator/serve/ops/op_note.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/source/object_url.h"
#include "sql/expr/sql_lexer.h"

enum { PARTIAL_TOKENS = 2, PLACES_BYTES_MAX = 800 };

bool note_is_change(const struct op_args *args)
{
    const struct operation *op = args->op;

    for (const struct op_parameter *p = op->parameters; p->name != NULL; p++)
        if (strcmp(p->name, "dry_run") == 0 && args->values[p - op->parameters].number != 0)
            return false;
    return !op->handler_audits && op->method != NULL && strcmp(op->method, "GET") != 0;
}

/* Closes `detail`. */
static void finish(struct audit_note *note, const char *action, const char *client, const char *db,
                   const char *table, struct buf *detail)
{
    char object[AUDIT_OBJECT_BYTES];

    snprintf(object, sizeof object, "%s%s%s", db, table[0] != '\0' ? "." : "", table);
    TG_CHECK_MEMORY(buf_cstr(detail) != NULL);
    audit_note_init(note, action, client, object, (const char *)detail->data);
    buf_close(detail);
}

/* A body is left out: only its handler knows what it holds. */
void note_operation(struct audit_note *note, const char *client, const char *db, const char *table,
                    const struct op_args *args)
{
    const struct operation *op = args->op;
    struct buf detail = BUF_INIT;

    for (size_t i = 0; i < OP_PARAMETERS_MAX; i++)
        if (args->values[i].given)
            buf_printf(&detail, "%s%s=%s", detail.len > 0 ? " " : "", op->parameters[i].name,
                       args->values[i].text);
    /* In SQL, `db` is otherwise only the session's. */
    const bool has_db = table[0] != '\0' || (op->path != NULL && strstr(op->path, "{db}") != NULL);
    finish(note, op->name, client, has_db ? db : "", table, &detail);
}

static bool has_no_secrets(enum statement_kind kind)
{
    return (kind >= STATEMENT_CREATE_TABLE && kind <= STATEMENT_SET_BLOOM_FILTERS) ||
           kind == STATEMENT_SET_TIME_ZONE || kind == STATEMENT_CONTROL_JOBS;
}

static bool names_secret(const struct job *job, const char *name)
{
    for (uint32_t i = 0; i < job->source.count; i++)
        if (strcasecmp(job->source.list[i].name, name) == 0)
            return job_property_is_secret(name);
    return false;
}

/* Cuts the statement short to make room, so that padding cannot hide the places. */
static void append_places(const struct job *job, struct buf *detail)
{
    struct buf places = BUF_INIT;
    const char *text = job_print_places(job, &places);

    if (places.len <= PLACES_BYTES_MAX) { /* more get events of their own */
        detail->len = MIN(detail->len, AUDIT_DETAIL_BYTES - sizeof " --" - places.len);
        buf_printf(detail, " --%s", text);
    }
    buf_close(&places);
}

static void print_statement(const struct statement *stmt, const struct job *job, struct slice text,
                            struct buf *out)
{
    const bool hides = job == NULL && !has_no_secrets(stmt->kind);
    const char *location = stmt->job.lake.location; /* of an export */
    const char *end = NULL;                         /* of the previous token */
    unsigned value = UINT_MAX;                      /* the token that is the value of a property */
    bool is_secret = false;                         /* that value */
    struct sql_lexer lexer;
    struct tg_errmsg msg;

    sql_lexer_open(&lexer, (const char *)text.data, text.len, &msg);
    for (unsigned n = 0; lexer.token.kind != SQL_END && out->len < AUDIT_DETAIL_BYTES &&
                         (!stmt->is_partial || n < PARTIAL_TOKENS);
         n++) {
        const struct sql_token token = lexer.token;
        const bool is_job_text = job != NULL && token.kind == SQL_STRING;
        const bool precedes_secret = is_job_text && names_secret(job, token.text);
        char url[AUDIT_DETAIL_BYTES] = ""; /* up to its query, if it has one */

        if (is_job_text && token.text[object_url_shown(token.text)] != '\0')
            snprintf(url, sizeof url, "%.*s", object_url_shown(token.text), token.text);
        sql_lexer_step(&lexer);
        if (end != NULL && end != token.at)
            buf_append_u8(out, ' ');
        end = token.at + token.raw_len;
        const bool is_name = n != value && token.kind == SQL_STRING && sql_lexer_is(&lexer, "=");
        if (is_name) {
            value = n + 2;
            is_secret = precedes_secret;
        }
        if (token.kind == SQL_STRING && location != NULL) { /* it is the first string */
            buf_printf(out, "'%s'", location);
            location = NULL;
        } else if (n == value ? hides || is_secret
                              : hides && !is_name && token.kind == SQL_STRING) {
            buf_append_str(out, "'***'");
        } else if (url[0] != '\0') {
            buf_printf(out, "'%s?***'", url);
        } else {
            buf_append(out, token.at,
                       token.raw_len < AUDIT_DETAIL_BYTES ? token.raw_len : AUDIT_DETAIL_BYTES);
        }
    }
    sql_lexer_close(&lexer);
}

static void note_user_change(struct audit_note *note, const char *client,
                             const struct user_change *change)
{
    static const char *const actions[] = {[USER_CREATE] = "create_user",
                                          [USER_SET_PASSWORD] = "set_password",
                                          [USER_DROP] = "drop_user",
                                          [USER_GRANT] = "grant",
                                          [USER_REVOKE] = "revoke"};
    const struct grant *grant = &change->grant;
    char object[AUDIT_OBJECT_BYTES], detail[GRANT_TEXT_BYTES] = "";

    snprintf(object, sizeof object, "user:%s", change->name);
    if (grant->privileges != 0)
        grant_describe(grant->privileges, grant->db, grant->table, detail);
    audit_note_init(note, actions[change->action], client, object, detail);
}

void note_statement(struct audit_note *note, const char *action, const char *client, const char *db,
                    const struct statement *stmt, const struct job *job, struct slice text)
{
    const bool is_on_user =
        stmt->kind == STATEMENT_CHANGE_USER || stmt->kind == STATEMENT_SET_PASSWORD;
    struct buf detail = BUF_INIT;

    if (is_on_user && !stmt->is_partial) {
        note_user_change(note, client, &stmt->user);
        return;
    }
    print_statement(stmt, job, text, &detail);
    if (job != NULL)
        append_places(job, &detail);
    finish(note, action, client, is_on_user || stmt->kind == STATEMENT_SET_TIME_ZONE ? "" : db,
           stmt->table, &detail);
}
