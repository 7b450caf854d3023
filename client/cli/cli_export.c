/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate export: writes the statements on export jobs. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/cli/export_wait.h"
#include "client/cli/table_print.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/log.h"

/* Longer than a round retries an unreachable location. The first round of a large table takes longer still. */
enum { FIRST_ROUND_WAIT_S = 30 };

struct export_call {
    struct cli_connect connect;
    const char *name;
    const char *created; /* the name of the job, if the statement creates one */
    const char *awaited; /* the same for `wait`, which has no statement */
    struct string_list properties;
    bool is_s3, as_json;
    struct buf statement;
};

static void append_string(struct buf *out, const char *text, size_t len)
{
    buf_append_u8(out, '\'');
    for (size_t i = 0; i < len; i++) {
        if (text[i] == '\'' || text[i] == '\\')
            buf_append_u8(out, '\\');
        buf_append_u8(out, (uint8_t)text[i]);
    }
    buf_append_u8(out, '\'');
}

static void append_property(struct buf *out, unsigned *count, struct slice name, const char *value)
{
    buf_append_str(out, (*count)++ > 0 ? ", " : "");
    append_string(out, (const char *)name.data, name.len);
    buf_append_u8(out, '=');
    append_string(out, value, strlen(value));
}

static bool is_given(const struct export_call *call, const char *name)
{
    for (size_t i = 0; i < call->properties.count; i++)
        if (strncmp(call->properties.items[i], name, strlen(name)) == 0)
            return true;
    return false;
}

/* Keys come from the environment, because other users can see a command line. */
static void append_properties(struct export_call *call)
{
    static const char *const variables[][2] = {{"AWS_ACCESS_KEY_ID", "s3.access_key"},
                                               {"AWS_SECRET_ACCESS_KEY", "s3.secret_key"},
                                               {"AWS_SESSION_TOKEN", "s3.session_token"},
                                               {"AWS_REGION", "s3.region"},
                                               {"AWS_ENDPOINT_URL", "s3.endpoint"}};
    const bool reads_environment =
        call->is_s3 && !is_given(call, "s3.access_key") && !is_given(call, "s3.credentials");
    struct buf *out = &call->statement;
    unsigned count = 0;

    buf_append_str(out, " PROPERTIES (");
    for (size_t i = 0; i < call->properties.count; i++) {
        const char *pair = call->properties.items[i], *equals = strchr(pair, '=');

        append_property(out, &count, slice_of(pair, (size_t)(equals - pair)), equals + 1);
    }
    for (size_t i = 0; reads_environment && i < sizeof variables / sizeof variables[0]; i++) {
        const char *value = getenv(variables[i][0]);

        if (value != NULL && value[0] != '\0' && !is_given(call, variables[i][1]))
            append_property(out, &count, slice_str(variables[i][1]), value);
    }
    buf_append_u8(out, ')');
}

static void print_jobs(const struct json_value *result)
{
    if (json_value_count(json_value_get(result, "data")) == 0)
        puts("no exports");
    else
        table_print_vertical(result, stdout);
}

/* Uses a client of its own, so that the response to CREATE EXPORT stays valid. */
static int wait_for_first_round(const struct export_call *call, struct tg_errmsg *msg)
{
    struct client *client;

    if (cli_connect(&call->connect, &client) != CLI_OK)
        return tg_fail(msg, TG_REFUSED, "created the export, but could not check it");
    const int err =
        export_wait_first_round(client, call->connect.db, call->created,
                                MIN(call->connect.timeout_s, FIRST_ROUND_WAIT_S) * 1000, msg);
    client_close(client);
    return err;
}

static int run_wait(const struct export_call *call)
{
    struct tg_errmsg msg = {0};
    struct client *client;
    int rc = cli_connect(&call->connect, &client);

    if (rc != CLI_OK)
        return rc;
    if (export_wait_caught_up(client, call->connect.db, call->awaited,
                              call->connect.timeout_s * 1000, &msg) != 0)
        rc = cli_failed(&msg);
    else
        puts(call->as_json ? "{}" : "ok");
    client_close(client);
    return rc;
}

static int run(struct export_call *call, bool lists)
{
    struct tg_errmsg msg = {0};
    const struct json_value *data = NULL;
    const char *statement = buf_cstr(&call->statement);
    struct client *client;
    int rc = cli_connect(&call->connect, &client);

    TG_CHECK_MEMORY(statement != NULL);
    if (rc != CLI_OK)
        return rc;
    if (client_sql(client, call->connect.db, statement, &data, &msg) != 0 ||
        (call->created != NULL && wait_for_first_round(call, &msg) != 0)) {
        rc = cli_failed(&msg);
    } else if (call->as_json) {
        rc = cli_print_json(data, &msg) == 0 ? CLI_OK : cli_failed(&msg);
    } else if (lists) {
        print_jobs(data);
    } else {
        puts("ok");
    }
    client_close(client);
    return rc;
}

/* Returns what is wrong with the arguments, or NULL. */
static const char *write_statement(struct export_call *call, struct cli_args *args)
{
    const char *verb = args->count > 0 ? args->items[0] : "", *object = NULL;
    const bool creates = strcmp(verb, "create") == 0, lists = strcmp(verb, "list") == 0;
    struct buf *out = &call->statement;

    if (!creates && !lists && strcmp(verb, "pause") != 0 && strcmp(verb, "resume") != 0 &&
        strcmp(verb, "stop") != 0 && strcmp(verb, "wait") != 0)
        return "expected create, list, wait, pause, resume or stop";
    if (!creates && (call->name != NULL || call->properties.count > 0))
        return "--name and --property are for create";
    for (size_t i = 0; i < call->properties.count; i++)
        if (strchr(call->properties.items[i], '=') == NULL)
            return "--property needs NAME=VALUE";
    if (lists && args->count == 1) {
        buf_append_str(out, "SHOW EXPORT");
        return NULL;
    }
    const bool is_database = !lists && args->count == (creates ? 3 : 2) &&
                             call->connect.db[0] == '\0' && strchr(args->items[1], '.') == NULL;
    if (is_database) {
        call->connect.db = args->items[1];
        object = "lake";
    } else if (!cli_take_table(args, 1, &call->connect, &object) ||
               args->count != (creates ? 2 : 1)) {
        return creates ? "expected DB or DB.TABLE, and a location" : "expected DB.NAME";
    }
    if (strcmp(verb, "wait") == 0) {
        call->awaited = object;
        return NULL;
    }
    buf_printf(out, lists ? "SHOW EXPORT FOR " : "%s EXPORT ", verb);
    ascii_backquote(call->name != NULL ? call->name : object, out);
    if (creates) {
        const char *location = args->items[args->count - 1];

        call->created = call->name != NULL ? call->name : object;
        buf_append_str(out, is_database ? " ON DATABASE" : " ON ");
        if (!is_database)
            ascii_backquote(object, out);
        buf_append_str(out, " TO ");
        append_string(out, location, strlen(location));
        call->is_s3 = strncmp(location, "s3://", 5) == 0;
        append_properties(call);
    }
    return NULL;
}

static struct slice plain_location(struct slice text)
{
    const size_t skipped = text.len > 7 && memcmp(text.data, "file://", 7) == 0 ? 7 : 0;

    while (text.len > skipped && text.data[text.len - 1] == '/')
        text.len--;
    return slice_of(text.data + skipped, text.len - skipped);
}

/* Warns if the properties have another write_mode than DB.lake, whose row of SHOW EXPORT is given. */
static void warn_if_mode_differs(const char *db, const struct json_value *row,
                                 const struct string_list *properties)
{
    enum { PROPERTIES_COLUMN = 16 };
    static const char start[] = "write_mode=";
    const struct slice text = json_value_text(json_value_at(row, PROPERTIES_COLUMN));
    const char *wanted = NULL;
    struct json_doc *doc;

    for (size_t i = 0; i < properties->count; i++)
        if (strncasecmp(properties->items[i], start, strlen(start)) == 0)
            wanted = properties->items[i] + strlen(start);
    if (wanted == NULL || json_doc_parse(text.data, text.len, NULL, &doc, NULL) != 0)
        return;
    const char *present = client_json_str(json_doc_root(doc), "write_mode", wanted);
    if (strcasecmp(present, wanted) != 0)
        log_warn("mirror",
                 "export %s.lake stays %s, because --property applies only to a new export; to "
                 "change it, run: PAUSE EXPORT %s.lake; ALTER EXPORT %s.lake PROPERTIES "
                 "('write_mode' = '%s'); RESUME EXPORT %s.lake",
                 db, present, db, db, wanted, db);
    json_doc_close(doc);
}

int cli_export_database(struct client *client, const char *db, const char *location,
                        const struct string_list *properties, struct tg_errmsg *msg)
{
    struct export_call call = {.connect = CLI_CONNECT_INIT, .properties = *properties};
    const struct json_value *data, *row;
    int err = client_sql(client, db, "SHOW EXPORT LIKE 'lake'", &data, msg);

    if (err == 0 && (row = json_value_at(json_value_get(data, "data"), 0)) != NULL) {
        JSON_FOR_EACH (cell, row)
            if (json_value_kind(cell) == JSON_STRING &&
                slice_equal(plain_location(json_value_text(cell)),
                            plain_location(slice_str(location)))) {
                warn_if_mode_differs(db, row, properties);
                return 0;
            }
        return tg_fail(msg, TG_INVALID,
                       "export %s.lake has another location; first run STOP EXPORT %s.lake", db,
                       db);
    }
    const char *words[] = {"create", "db", location};
    struct cli_args args = {words, 3};
    write_statement(&call, &args);
    TG_CHECK_MEMORY(buf_cstr(&call.statement) != NULL);
    if (err == 0)
        err = client_sql(client, db, buf_cstr(&call.statement), &data, msg);
    buf_close(&call.statement);
    return err;
}

int cli_export(int argc, char **argv)
{
    struct export_call call = {.connect = CLI_CONNECT_INIT};
    const struct cli_flag flags[] = {
        CLI_CONNECT_TABLE(call.connect),
        {"name", 0, CLI_TEXT, &call.name, 0, "NAME",
         "create: name of the job (default: the table's, or lake)"},
        {"property", 0, CLI_LIST, &call.properties, 0, "K=V",
         "create: a property, such as interval=10; may be repeated"},
        {"json", 0, CLI_BOOL, &call.as_json, 0, NULL, "print the result as JSON"}};
    const struct cli_usage usage = {
        "tidegate export create|list|wait|pause|resume|stop [FLAGS] [DB.NAME] [LOCATION]",
        "Manages the jobs that keep Apache Iceberg tables up to date.\n\n"
        "  create DB.TABLE LOCATION  export to s3://bucket/prefix or an absolute path\n"
        "  create DB LOCATION        export all tables, each to LOCATION/TABLE, as DB.lake\n"
        "  list [DB.NAME]            show the jobs, their lag and their errors\n"
        "  wait DB.NAME              wait until the lake has all commits so far, up to --wait\n"
        "  pause, resume DB.NAME     halt a job, or let it continue\n"
        "  stop DB.NAME              end a job; its files stay\n\n"
        "Except for list, DB alone stands for DB.lake.\n"
        "create waits up to 30 seconds for the first round, and fails if that round does.\n"
        "For S3, create stores AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN,\n"
        "AWS_REGION and AWS_ENDPOINT_URL in the job, unless s3.access_key or s3.credentials is "
        "given.",
        flags, sizeof flags / sizeof flags[0]};
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    const char *problem = write_statement(&call, &args);
    if (problem != NULL)
        rc = cli_usage_error(&usage, "%s", problem);
    else
        rc =
            call.awaited != NULL ? run_wait(&call) : run(&call, strcmp(args.items[0], "list") == 0);
    buf_close(&call.statement);
    return rc;
}
