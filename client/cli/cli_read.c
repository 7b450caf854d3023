/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate scan, get, range, history and changes. */
#include <stdio.h>
#include <string.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"

enum { TOKEN_BYTES = 1024 };

struct read_flags {
    struct cli_connect connect;
    const char *table;
    const char *version;
    const char *as_of;
    const char *savepoint;
    const char *label, *txn;
    const char *partitions;
    const char *columns;
    const char *where;
    const char *limit;
    const char *format;
    bool in_order;
    bool deleted, explain;
    struct string_list from; /* also the key of a get */
    struct string_list to;
    const char *zone;
    const char *after;
    const char *until;
    const char *token;
    const char *wait_ms;
    const char *mode;
    bool before;
    bool table_is_optional;
};

/* clang-format off */
#define READ_FLAGS(read)                                                                  \
    CLI_CONNECT_TABLE((read).connect),                                                    \
    {"table", 't', CLI_TEXT, &(read).table, 0, "NAME", "with --db, instead of DB.TABLE"}, \
    {"columns", 'c', CLI_TEXT, &(read).columns, 0, "A,B", "only these columns"},          \
    {"where", 0, CLI_SQL, &(read).where, 0, "CONDITION", "only rows that match; or @FILE"},\
    {"timezone", 0, CLI_TEXT, &(read).zone, 0, "ZONE", "time zone (default: as in loads)"},     \
    {"partitions", 0, CLI_TEXT, &(read).partitions, 0, "P,Q", "only these partitions"},   \
    {"limit", 'n', CLI_TEXT, &(read).limit, 0, "N", "maximum number of rows"},            \
    {"format", 'f', CLI_TEXT, &(read).format, 0, "FORMAT",                                \
     "json (default), csv, csv_with_names, arrow or parquet"}

#define POINT_FLAGS(read)                                                                         \
    {"version", 'v', CLI_TEXT, &(read).version, 0, "N", "as of that version"},                    \
    {"savepoint", 0, CLI_TEXT, &(read).savepoint, 0, "NAME", "as of that savepoint"},             \
    {"as-of", 'a', CLI_TIME, &(read).as_of, 0, "TIME",                                            \
     "as of that time: 2026-01-31T12:00:00+01:00, microseconds, or 10m ago (s, m, h, d)"},       \
    {"label", 'l', CLI_TEXT, &(read).label, 0, "TEXT",                                            \
     "as if that precommitted transaction had committed"},                                        \
    {"txn", 0, CLI_TEXT, &(read).txn, 0, "ID", "the same, by the transaction's ID"},              \
    {"deleted", 0, CLI_BOOL, &(read).deleted, 0, NULL, "include deleted rows, marked _deleted"},  \
    {"explain", 0, CLI_BOOL, &(read).explain, 0, NULL, "count the blocks read and skipped"},      \
    {"key-order", 'o', CLI_BOOL, &(read).in_order, 0, NULL, "rows in key order"}
/* clang-format on */

#define FEED_FLAGS(read)                                                                      \
    {"after", 0, CLI_TIME, &(read).after, 0, "BOUND", "version or time (default earliest)"},  \
        {"until", 0, CLI_TIME, &(read).until, 0, "BOUND", "version or time (default now)"},   \
        {"token", 0, CLI_TEXT, &(read).token, 0, "TEXT", "resume from a continuation token"}, \
    {                                                                                         \
        "before", 0, CLI_BOOL, &(read).before, 0, NULL, "also print the old row of an update" \
    }

static void add_list(struct buf *target, const char *name, const struct string_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        cli_parameter(target, name, list->items[i]);
}

static int print_page(struct client *client, const struct read_flags *read, const char *route,
                      const char *from_name, struct http_reply *reply)
{
    struct buf target = BUF_INIT;

    client_target(&target, read->connect.db, read->table, route);
    cli_parameter(&target, "partitions", read->partitions);
    cli_parameter(&target, "columns", read->columns);
    cli_parameter(&target, "where", read->where);
    cli_parameter(&target, "limit", read->limit);
    cli_parameter(&target, "format", read->format);
    cli_parameter(&target, "version", read->version);
    cli_parameter(&target, "as_of", read->as_of);
    cli_parameter(&target, "savepoint", read->savepoint);
    cli_parameter(&target, "label", read->label);
    cli_parameter(&target, "txn_id", read->txn);
    cli_parameter(&target, "order", read->in_order ? "key" : NULL);
    cli_parameter(&target, "include_deleted", read->deleted ? "true" : NULL);
    cli_parameter(&target, "explain", read->explain ? "true" : NULL);
    cli_parameter(&target, "after", read->after);
    cli_parameter(&target, "until", read->until);
    cli_parameter(&target, "token", read->token);
    cli_parameter(&target, "wait_ms", read->wait_ms);
    cli_parameter(&target, "mode", read->mode);
    cli_parameter(&target, "before", read->before ? "true" : NULL);
    cli_parameter(&target, "timezone", read->zone);
    add_list(&target, from_name, &read->from);
    add_list(&target, "to", &read->to);
    return cli_download(client, &target, NULL, NULL, reply);
}

/* Pages that each start with a header cannot be concatenated: pyarrow would read only the first. */
static bool has_header(const char *format)
{
    return format != NULL && (strcmp(format, "arrow") == 0 || strcmp(format, "parquet") == 0 ||
                              strcmp(format, "csv_with_names") == 0);
}

/* Follows the tokens of a feed to its end, unless there is a limit. */
static int run(const struct read_flags *flags, const char *route, const char *from_name)
{
    struct read_flags read = *flags;
    char token[TOKEN_BYTES];
    struct client *client;
    bool more;
    int rc = cli_connect(&read.connect, &client);

    if (rc != CLI_OK)
        return rc;
    do {
        struct http_reply reply = {0};

        rc = print_page(client, &read, route, from_name, &reply);
        more = rc == CLI_OK &&
               http_reply_header(&reply, "X-Tidegate-More", token, sizeof token) == 0 &&
               http_reply_header(&reply, "X-Tidegate-Token", token, sizeof token) == 0;
        http_reply_close(&reply);
        read.after = read.wait_ms = NULL;
        read.token = token;
    } while (more && read.limit == NULL && !has_header(read.format));
    if (more && fflush(stdout) == 0)
        fprintf(stderr, "tidegate: more may follow; continue with --token %s\n", token);
    client_close(client);
    return more && read.limit == NULL ? CLI_FAILED : rc;
}

static int parse(const struct cli_usage *usage, int argc, char **argv, struct read_flags *read,
                 struct string_list *keys)
{
    struct cli_args args;
    int rc = cli_flags_parse(usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    cli_take_table(&args, 0, &read->connect, &read->table);
    if (read->connect.db[0] == '\0' || (read->table == NULL && !read->table_is_optional))
        return cli_usage_error(usage, read->table_is_optional
                                          ? "DB.TABLE or --db is required"
                                          : "expected either DB.TABLE, or --db and --table");
    if (keys == NULL && args.count > 0)
        return cli_usage_error(usage, "unexpected argument '%s'", args.items[0]);
    if (args.count > STRING_LIST_MAX)
        return cli_usage_error(usage, "more than %d key values; give one for each key column",
                               STRING_LIST_MAX);
    for (size_t i = 0; i < args.count && keys != NULL; i++)
        keys->items[keys->count++] = args.items[i];
    return CLI_OK;
}

int cli_scan(int argc, char **argv)
{
    struct read_flags read = {.connect = CLI_CONNECT_INIT};
    const struct cli_flag flags[] = {READ_FLAGS(read), POINT_FLAGS(read)};
    const struct cli_usage usage = {"tidegate scan DB.TABLE [FLAGS]", "Prints all rows of a table.",
                                    flags, sizeof flags / sizeof flags[0]};
    int rc = parse(&usage, argc, argv, &read, NULL);

    return rc != CLI_OK ? rc : run(&read, "_scan", "from");
}

int cli_get(int argc, char **argv)
{
    struct read_flags read = {.connect = CLI_CONNECT_INIT};
    const struct cli_flag flags[] = {READ_FLAGS(read), POINT_FLAGS(read)};
    const struct cli_usage usage = {"tidegate get DB.TABLE [FLAGS] KEY…",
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
    const struct cli_usage usage = {"tidegate range DB.TABLE --from KEY --to KEY",
                                    "Prints the rows in a key range, in key order.", flags,
                                    sizeof flags / sizeof flags[0]};
    int rc = parse(&usage, argc, argv, &read, NULL);

    return rc != CLI_OK ? rc : run(&read, "_range", "from");
}

int cli_history(int argc, char **argv)
{
    struct read_flags read = {.connect = CLI_CONNECT_INIT};
    const struct cli_flag flags[] = {READ_FLAGS(read), FEED_FLAGS(read)};
    const struct cli_usage usage = {"tidegate history DB.TABLE [FLAGS] KEY…",
                                    "Prints every retained version of a row, oldest first.", flags,
                                    sizeof flags / sizeof flags[0]};
    int rc = parse(&usage, argc, argv, &read, &read.from);

    if (rc == CLI_OK && read.from.count == 0)
        return cli_usage_error(&usage, "a key is required");
    return rc != CLI_OK ? rc : run(&read, "_history", "key");
}

int cli_changes(int argc, char **argv)
{
    struct read_flags read = {.connect = CLI_CONNECT_INIT, .table_is_optional = true};
    const struct cli_flag flags[] = {
        READ_FLAGS(read),
        FEED_FLAGS(read),
        {"mode", 'm', CLI_TEXT, &read.mode, 0, "MODE", "log (default), cdc, net or keys"},
        {"wait-ms", 0, CLI_TEXT, &read.wait_ms, 0, "MS", "time to wait for new changes"}};
    const struct cli_usage usage = {
        "tidegate changes {DB.TABLE | --db NAME} [FLAGS]",
        "Prints the changes of a table or database in (--after, --until].", flags,
        sizeof flags / sizeof flags[0]};
    int rc = parse(&usage, argc, argv, &read, NULL);

    if (rc == CLI_OK && read.after == NULL && read.token == NULL)
        read.after = "earliest";
    return rc != CLI_OK ? rc : run(&read, "_changes", "from");
}
