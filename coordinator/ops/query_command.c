/* SPDX-License-Identifier: Apache-2.0 */
/* The table of SQL commands. The routes validate the values. */
#include "coordinator/ops/query_command.h"

#include <string.h>

#include "common/expr/sql_lexer.h"
#include "common/http/http_server.h"
#include "coordinator/ops/query_result.h"
#include "coordinator/parser/ddl.h"

enum { OPTIONS_MAX = 8, FIELDS_MAX = 12, PARAMETERS_BYTES_MAX = 8192 };

/* `KEYWORD [=] value` becomes a parameter. One that is given with its value is a flag. */
struct option {
    const char *keyword;
    const char *parameter;
};

struct field {
    struct query_column column;
    const char *member; /* of the row's object or its instant */
};

#define TEXT_FIELD(name, member) \
    {                            \
        {name, "CHAR"}, member   \
    }
#define NUMBER_FIELD(name, member) \
    {                              \
        {name, "BIGINT"}, member   \
    }
#define SAVEPOINT_COLUMNS                                           \
    TEXT_FIELD("Name", "name"), NUMBER_FIELD("Version", "version"), \
        TEXT_FIELD("VersionTime", "version_time"), TEXT_FIELD("Created", "created")
#define HOLD_COLUMNS                                                                            \
    TEXT_FIELD("Name", "name"), NUMBER_FIELD("Version", "version"), NUMBER_FIELD("Ttl", "ttl"), \
        NUMBER_FIELD("ExpiresIn", "expires_in")
#define JOB_COLUMNS \
    TEXT_FIELD("State", "state"), NUMBER_FIELD("Version", "version"), TEXT_FIELD("Reason", "reason")

/* VERB NOUN [name ON | FROM] table [options] */
static const struct query_command {
    const char *verb;
    const char *noun;
    enum query_kind kind;
    uint32_t need;
    const char *list; /* the member that holds the rows; NULL if the response is the only row */
    struct option options[OPTIONS_MAX];
    struct field fields[FIELDS_MAX];
} commands[] = {
    {"SHOW", "TIMELINE", QUERY_TIMELINE, NEED_ANY, "instants",
     .options = {{"SINCE", "from"},
                 {"UNTIL", "to"},
                 {"ACTION", "action"},
                 {"STATE", "state"},
                 {"LABEL", "label"},
                 {"VERSION", "version"},
                 {"LIMIT", "limit"},
                 {"CURSOR", "cursor"}},
     .fields = {NUMBER_FIELD("Version", "version"), TEXT_FIELD("Action", "action"),
                TEXT_FIELD("State", "state"), TEXT_FIELD("Requested", "requested"),
                TEXT_FIELD("Completed", "completed"), NUMBER_FIELD("TransactionId", "txn"),
                TEXT_FIELD("Label", "label"), TEXT_FIELD("User", "user"),
                NUMBER_FIELD("Rows", "rows"), NUMBER_FIELD("Bytes", "bytes"),
                TEXT_FIELD("Reason", "reason"), TEXT_FIELD("NextCursor", "next_cursor")}},
    {"SHOW", "SAVEPOINTS", QUERY_SAVEPOINT_LIST, NEED_ANY, "savepoints",
     .fields = {SAVEPOINT_COLUMNS}},
    {"CREATE", "SAVEPOINT", QUERY_SAVEPOINT_CREATE, PRIV_ALTER, .options = {{"VERSION", "version"}},
     .fields = {SAVEPOINT_COLUMNS}},
    {"DROP", "SAVEPOINT", QUERY_SAVEPOINT_DROP, PRIV_ALTER,
     .fields = {TEXT_FIELD("Dropped", "dropped")}},
    {"SHOW", "HOLDS", QUERY_HOLD_LIST, NEED_ANY, "holds", .fields = {HOLD_COLUMNS}},
    {"CREATE", "HOLD", QUERY_HOLD_SET, PRIV_SELECT,
     .options = {{"VERSION", "version"}, {"TTL", "ttl"}}, .fields = {HOLD_COLUMNS}},
    {"DROP", "HOLD", QUERY_HOLD_DROP, PRIV_SELECT, .fields = {TEXT_FIELD("Dropped", "dropped")}},
    {"COMPACT", "TABLE", QUERY_COMPACT, PRIV_ALTER, .options = {{"NOWAIT", "wait_ms=0"}},
     .fields = {JOB_COLUMNS}},
    {"CLUSTER", "TABLE", QUERY_CLUSTERING, PRIV_ALTER,
     .options = {{"PARTITION", "partition"}, {"BUCKETS", "buckets"}, {"NOWAIT", "wait_ms=0"}},
     .fields = {JOB_COLUMNS}},
    {"CLEAN", "TABLE", QUERY_CLEAN, PRIV_ALTER,
     .options = {{"KEEP", "keep"}, {"DRY_RUN", "dry_run=true"}, {"NOWAIT", "wait_ms=0"}},
     .fields = {TEXT_FIELD("State", "state"), NUMBER_FIELD("EarliestVersion", "earliest_version"),
                NUMBER_FIELD("LatestVersion", "latest_version"),
                NUMBER_FIELD("LiveBytes", "live_bytes"),
                NUMBER_FIELD("ReclaimableBytes", "reclaimable_bytes"), TEXT_FIELD("Kept", "kept")}},
    {"RESTORE", "TABLE", QUERY_RESTORE, PRIV_LOAD | PRIV_ALTER,
     .options = {{"VERSION", "version"},
                 {"SAVEPOINT", "savepoint"},
                 {"TIME", "as_of"},
                 {"IF_VERSION", "if_version"},
                 {"FORCE", "force=true"}},
     .fields = {TEXT_FIELD("State", "state"), NUMBER_FIELD("Version", "version"),
                NUMBER_FIELD("RestoredVersion", "restored_version"),
                NUMBER_FIELD("TransactionId", "txn")}},
};

uint32_t query_command_need(const struct query_command *command)
{
    return command->need;
}

/* ---- Statements ---- */

static const struct query_command *take_command(struct sql_lexer *lexer)
{
    const char *verb = NULL;

    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (verb == NULL && sql_lexer_take(lexer, commands[i].verb))
            verb = commands[i].verb;
        if (verb != NULL && strcmp(verb, commands[i].verb) == 0 &&
            sql_lexer_take(lexer, commands[i].noun))
            return &commands[i];
    }
    return NULL;
}

static void parse_parameter(struct sql_lexer *lexer, const char *parameter, struct buf *query)
{
    buf_printf(query, "%s%s", query->len > 0 ? "&" : "", parameter);
    if (strchr(parameter, '=') != NULL)
        return;
    /* As in FOR VERSION AS OF. */
    if (!sql_lexer_take(lexer, "=") && sql_lexer_take(lexer, "AS"))
        sql_lexer_expect(lexer, "OF");
    if (lexer->token.kind == SQL_END || lexer->token.kind == SQL_SYMBOL) {
        sql_lexer_fail(lexer, "a name, number or string");
        return;
    }
    buf_append_u8(query, '=');
    http_encode_userinfo(lexer->token.text, query);
    sql_lexer_step(lexer);
}

static void parse_option(struct sql_lexer *lexer, const struct option *options, struct buf *query)
{
    struct buf expected = BUF_INIT;
    size_t count = 0;

    for (; count < OPTIONS_MAX && options[count].keyword != NULL; count++)
        if (sql_lexer_take(lexer, options[count].keyword)) {
            parse_parameter(lexer, options[count].parameter, query);
            return;
        }
    for (size_t i = 0; i < count; i++)
        buf_printf(&expected, "%s%s", options[i].keyword, i + 1 < count ? ", " : " or ");
    buf_append_str(&expected, "the end of the statement");
    sql_lexer_fail(lexer, buf_cstr(&expected) != NULL ? (const char *)expected.data : "an option");
    buf_close(&expected);
}

static int parse_command(struct sql_lexer *lexer, const struct query_command *command,
                         struct msg_query *request)
{
    request->kind = command->kind;
    if (command->list != NULL) {
        sql_lexer_expect(lexer, "FROM");
    } else if (strcmp(command->noun, "TABLE") != 0) {
        parse_parameter(lexer, "name", &request->text);
        sql_lexer_expect(lexer, "ON");
    }
    ddl_parse_table_name(lexer, request->db, request->table);
    sql_lexer_take(lexer, "TO");
    while (lexer->token.kind != SQL_END && !sql_lexer_is(lexer, ";") && lexer->err == 0) {
        parse_option(lexer, command->options, &request->text);
        if (request->text.len > PARAMETERS_BYTES_MAX) /* this runs on the event loop */
            sql_lexer_fail_at(lexer, TG_INVALID, "the options are longer than %d bytes",
                              PARAMETERS_BYTES_MAX);
    }
    if (request->text.err != 0)
        sql_lexer_fail_at(lexer, TG_NOMEM, "out of memory");
    return ddl_parse_end(lexer);
}

int query_command_parse(const struct msg_query *statement, const struct query_command **command,
                        struct msg_query *request, struct tg_errmsg *msg)
{
    const char *text = statement->text.len > 0 ? (const char *)statement->text.data : "";
    struct sql_lexer lexer;

    *request = *statement;
    buf_init(&request->text);
    *command =
        sql_lexer_open(&lexer, text, statement->text.len, msg) == 0 ? take_command(&lexer) : NULL;
    int err = *command != NULL ? parse_command(&lexer, *command, request) : 0;
    sql_lexer_close(&lexer);
    return err;
}

/* ---- Results ---- */

static void print_cell(const struct json_value *value, struct json_writer *out)
{
    struct buf text = BUF_INIT;

    if (value == NULL) {
        json_writer_null(out);
        return;
    }
    json_value_print(value, &text);
    if (text.err != 0)
        out->out->err = text.err;
    else if (json_value_kind(value) == JSON_ARRAY)
        json_writer_slice(out, buf_slice(&text));
    else
        json_writer_raw(out, buf_slice(&text));
    buf_close(&text);
}

static void print_row(const struct field *fields, size_t count, const struct json_value *row,
                      const struct json_value *cursor, struct json_writer *out)
{
    json_writer_array(out);
    for (size_t i = 0; i < count; i++) {
        const struct json_value *value = json_value_get(row, fields[i].member);

        if (value == NULL)
            value = json_value_get(json_value_get(row, "instant"), fields[i].member);
        print_cell(strcmp(fields[i].member, "next_cursor") == 0 ? cursor : value, out);
    }
    json_writer_array_end(out);
}

int query_command_print(const struct query_command *command, struct slice response,
                        uint64_t time_ms, struct buf *json, struct tg_errmsg *msg)
{
    struct query_column columns[FIELDS_MAX] = {{0}};
    struct json_writer out;
    struct json_doc *doc;
    size_t count = 0;
    int err = json_doc_parse(response.data, response.len, NULL, &doc, msg);

    if (err != 0)
        return err;
    const struct json_value *root = json_doc_root(doc);
    for (; count < FIELDS_MAX && command->fields[count].member != NULL; count++)
        columns[count] = command->fields[count].column;
    json_writer_init(&out, json, 0);
    query_result_begin(&out, columns, count);
    if (command->list == NULL) {
        print_row(command->fields, count, root, NULL, &out);
    } else {
        const struct json_value *cursor = json_value_get(root, "next_cursor");
        const struct json_value *row;
        struct json_iter rows;

        json_iter_init(&rows, json_value_get(root, command->list));
        /* The last row carries the cursor. An empty result would claim that nothing matches. */
        if (rows.left == 0 && cursor != NULL)
            err = tg_fail(
                msg, TG_LIMIT,
                "the search found no instant within its time limit; continue it with CURSOR '%.*s'",
                (int)json_value_text(cursor).len, (const char *)json_value_text(cursor).data);
        while (json_iter_element(&rows, &row))
            print_row(command->fields, count, row, rows.left == 0 ? cursor : NULL, &out);
    }
    query_result_end(&out, time_ms);
    json_doc_close(doc);
    return err;
}
