/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate scan, get, range, changes and timeline. */
#include <stdio.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"

struct read_flags {
    struct cli_connect connect;
    const char *table;
    const char *version;
    const char *as_of;
    const char *savepoint;
    const char *partitions;
    const char *columns;
    const char *where;
    const char *limit;
    const char *format;
    bool in_order;
    bool deleted;
    struct string_list from; /* also the key of a get */
    struct string_list to;
    const char *zone;
    const char *after;
    const char *until;
    const char *token;
    const char *wait_ms;
};

#define READ_FLAGS(read)                                                                          \
    CLI_CONNECT_TABLE((read).connect),                                                            \
        {"table", 't', CLI_TEXT, &(read).table, 0, "NAME", "table"},                              \
        {"columns", 'c', CLI_TEXT, &(read).columns, 0, "A,B", "only these columns"},              \
        {"where", 0, CLI_TEXT, &(read).where, 0, "CONDITION", "only rows that match"},            \
        {"timezone", 0, CLI_TEXT, &(read).zone, 0, "ZONE", "time zone (default +08:00)"},         \
        {"partitions", 0, CLI_TEXT, &(read).partitions, 0, "P,Q", "only these partitions"},       \
        {"limit", 'n', CLI_TEXT, &(read).limit, 0, "N", "maximum number of rows"},                \
        {"format", 'f', CLI_TEXT, &(read).format, 0, "json|csv", "output format (default json)"}, \
    {                                                                                             \
        "deleted", 0, CLI_BOOL, &(read).deleted, 0, NULL, "include deleted rows, marked _deleted" \
    }

#define POINT_FLAGS(read)                                                                 \
    {"version", 'v', CLI_TEXT, &(read).version, 0, "N", "as of that version"},            \
        {"savepoint", 0, CLI_TEXT, &(read).savepoint, 0, "NAME", "as of that savepoint"}, \
        {"as-of",                                                                         \
         'a',                                                                             \
         CLI_TEXT,                                                                        \
         &(read).as_of,                                                                   \
         0,                                                                               \
         "TIME",                                                                          \
         "as of that time: microseconds since the epoch, or 2026-01-31T12:00:00+01:00"},  \
    {                                                                                     \
        "key-order", 'o', CLI_BOOL, &(read).in_order, 0, NULL, "rows in key order"        \
    }

static void add_list(struct buf *target, const char *name, const struct string_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        cli_parameter(target, name, list->items[i]);
}

static int run(struct read_flags *read, const char *route, const char *from_name)
{
    struct buf target = BUF_INIT;
    struct client *client;
    int rc = cli_connect(&read->connect, &client);

    if (rc != CLI_OK)
        return rc;
    cli_target(&target, read->connect.db, read->table, route);
    cli_parameter(&target, "partitions", read->partitions);
    cli_parameter(&target, "columns", read->columns);
    cli_parameter(&target, "where", read->where);
    cli_parameter(&target, "limit", read->limit);
    cli_parameter(&target, "format", read->format);
    cli_parameter(&target, "version", read->version);
    cli_parameter(&target, "as_of", read->as_of);
    cli_parameter(&target, "savepoint", read->savepoint);
    cli_parameter(&target, "order", read->in_order ? "key" : NULL);
    cli_parameter(&target, "include_deleted", read->deleted ? "true" : NULL);
    cli_parameter(&target, "after", read->after);
    cli_parameter(&target, "until", read->until);
    cli_parameter(&target, "token", read->token);
    cli_parameter(&target, "wait_ms", read->wait_ms);
    cli_parameter(&target, "timezone", read->zone);
    add_list(&target, from_name, &read->from);
    add_list(&target, "to", &read->to);
    rc = cli_print_get(client, &target);
    client_close(client);
    return rc;
}

static int parse(const struct cli_usage *usage, int argc, char **argv,
                 const struct read_flags *read, struct string_list *keys)
{
    struct cli_args args;
    int rc = cli_flags_parse(usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    if (read->connect.db[0] == '\0' || read->table == NULL)
        return cli_usage_error(usage, "--db and --table are required");
    if (keys == NULL && args.count > 0)
        return cli_usage_error(usage, "unexpected argument '%s'", args.items[0]);
    for (size_t i = 0; i < args.count && keys != NULL; i++)
        keys->items[keys->count++] = args.items[i];
    return CLI_OK;
}

int cli_scan(int argc, char **argv)
{
    struct read_flags read = {.connect = CLI_CONNECT_INIT};
    const struct cli_flag flags[] = {READ_FLAGS(read), POINT_FLAGS(read)};
    const struct cli_usage usage = {"tidegate scan --db NAME --table NAME [FLAGS]",
                                    "Prints all rows of a table.", flags,
                                    sizeof flags / sizeof flags[0]};
    int rc = parse(&usage, argc, argv, &read, NULL);

    return rc != CLI_OK ? rc : run(&read, "_scan", "from");
}

int cli_get(int argc, char **argv)
{
    struct read_flags read = {.connect = CLI_CONNECT_INIT};
    const struct cli_flag flags[] = {READ_FLAGS(read), POINT_FLAGS(read)};
    const struct cli_usage usage = {"tidegate get --db NAME --table NAME [FLAGS] KEY…",
                                    "Prints one row; KEY is the value of each key column.", flags,
                                    sizeof flags / sizeof flags[0]};
    int rc = parse(&usage, argc, argv, &read, &read.from);

    if (rc == CLI_OK && read.from.count == 0)
        return cli_usage_error(&usage, "a key is required");
    return rc != CLI_OK ? rc : run(&read, "_get", "key");
}

int cli_range(int argc, char **argv)
{
    struct read_flags read = {.connect = CLI_CONNECT_INIT};
    const struct cli_flag flags[] = {
        READ_FLAGS(read),
        POINT_FLAGS(read),
        {"from", 0, CLI_LIST, &read.from, 0, "KEY", "inclusive lower bound; repeat per key column"},
        {"to", 0, CLI_LIST, &read.to, 0, "KEY", "exclusive upper bound; repeat per key column"}};
    const struct cli_usage usage = {"tidegate range --db NAME --table NAME --from KEY --to KEY",
                                    "Prints the rows in a key range, in key order.", flags,
                                    sizeof flags / sizeof flags[0]};
    int rc = parse(&usage, argc, argv, &read, NULL);

    return rc != CLI_OK ? rc : run(&read, "_range", "from");
}

int cli_changes(int argc, char **argv)
{
    struct read_flags read = {.connect = CLI_CONNECT_INIT};
    const struct cli_flag flags[] = {
        READ_FLAGS(read),
        {"after", 0, CLI_TEXT, &read.after, 0, "BOUND", "version or time (default earliest)"},
        {"until", 0, CLI_TEXT, &read.until, 0, "BOUND", "version or time (default now)"},
        {"token", 0, CLI_TEXT, &read.token, 0, "TEXT", "resume from a continuation token"},
        {"wait-ms", 0, CLI_TEXT, &read.wait_ms, 0, "MS", "time to wait for new changes"}};
    const struct cli_usage usage = {"tidegate changes --db NAME --table NAME [FLAGS]",
                                    "Prints the changes in (--after, --until], in version order.",
                                    flags, sizeof flags / sizeof flags[0]};
    int rc = parse(&usage, argc, argv, &read, NULL);

    if (rc == CLI_OK && read.after == NULL && read.token == NULL)
        read.after = "earliest";
    return rc != CLI_OK ? rc : run(&read, "_changes", "from");
}

/* Prints one instant per line. */
enum { CURSOR_BYTES = 32, INSTANTS_PER_REQUEST = 10000 };

/* Prints one response, subtracts its instants from *left, and sets cursor to its next_cursor or "". */
static int print_instants(struct client *client, struct buf *target, uint64_t *left,
                          char cursor[CURSOR_BYTES])
{
    struct http_reply reply = {0};
    struct tg_errmsg msg = {{0}};
    struct json_doc *doc = NULL;
    const struct json_value *data = NULL;
    const struct json_value *instant;
    struct json_iter iter;
    struct buf text = BUF_INIT;
    const char *path = buf_cstr(target);
    int err = path == NULL ? tg_fail(&msg, TG_NOMEM, "out of memory") : 0;

    if (err == 0)
        err = client_request(client, "GET", path, NULL, NULL, 0, &reply, &msg);
    if (err == 0)
        err = client_envelope(&reply, &doc, &data, &msg);
    if (err == 0) {
        const struct json_value *value = json_value_get(data, "next_cursor");
        struct slice next = value != NULL ? json_value_text(value) : slice_str("");

        json_iter_init(&iter, json_value_get(data, "instants"));
        snprintf(cursor, CURSOR_BYTES, "%.*s", (int)next.len, (const char *)next.data);
    }
    for (; err == 0 && *left > 0 && json_iter_element(&iter, &instant); --*left) {
        json_value_print(instant, &text);
        buf_append_str(&text, "\n");
    }
    if (err == 0 && text.err != 0)
        err = tg_fail(&msg, text.err, "out of memory");
    if (text.len > 0 && err == 0)
        fwrite(text.data, 1, text.len, stdout);
    buf_close(&text);
    buf_close(target);
    json_doc_close(doc);
    http_reply_close(&reply);
    return err == 0 ? CLI_OK : cli_failed(&msg);
}

int cli_timeline(int argc, char **argv)
{
    struct cli_connect connect = CLI_CONNECT_INIT;
    const char *table = NULL;
    uint64_t left = 100;
    char cursor[CURSOR_BYTES] = "";
    const char *action = NULL;
    const struct cli_flag flags[] = {
        CLI_CONNECT_TABLE(connect),
        {"table", 't', CLI_TEXT, &table, 0, "NAME", "table (default: all tables)"},
        {"limit", 'n', CLI_UINT, &left, UINT32_MAX, "N",
         "maximum number of instants (default 100)"},
        {"action", 0, CLI_TEXT, &action, 0, "NAME", "deltacommit, replacecommit, rollback, …"}};
    const struct cli_usage usage = {
        "tidegate timeline --db NAME [--table NAME]",
        "Prints the timeline of a table or database as JSON lines, newest first.", flags,
        sizeof flags / sizeof flags[0]};
    struct buf target = BUF_INIT;
    struct client *client;
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    if (connect.db[0] == '\0' || args.count > 0)
        return cli_usage_error(&usage,
                               "--db is required, and positional arguments are not allowed");
    rc = cli_connect(&connect, &client);
    if (rc != CLI_OK)
        return rc;
    do {
        char limit[24];

        snprintf(limit, sizeof limit, "%u",
                 left < INSTANTS_PER_REQUEST ? (unsigned)left : INSTANTS_PER_REQUEST);
        cli_target(&target, connect.db, table, "_timeline");
        cli_parameter(&target, "limit", limit);
        cli_parameter(&target, "action", action);
        cli_parameter(&target, "cursor", cursor[0] != '\0' ? cursor : NULL);
        rc = print_instants(client, &target, &left, cursor);
    } while (rc == CLI_OK && left > 0 && cursor[0] != '\0');
    if (rc == CLI_OK && cursor[0] != '\0') {
        fflush(stdout);
        fputs("tidegate: stopped at the limit; raise --limit to see older instants\n", stderr);
    }
    client_close(client);
    return rc;
}
