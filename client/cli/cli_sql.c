/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate sql: statements over Doris's HTTP query API. */
#include <stdio.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/cli/table_print.h"

enum { STATEMENT_BYTES_MAX = 1024 * 1024 };

static void print_no_effect(const struct json_value *list)
{
    for (size_t i = 0; list != NULL && i < json_value_count(list); i++) {
        struct slice text = json_value_text(json_value_at(list, i));

        printf("note: %.*s has no effect\n", (int)text.len, (const char *)text.data);
    }
}

static int run_statement(struct client *client, const char *db, const char *statement, bool as_json)
{
    struct tg_errmsg msg = {{0}};
    struct json_doc *doc = NULL;
    const struct json_value *data = NULL;

    if (client_sql(client, db, statement, &doc, &data, &msg) != 0)
        return cli_failed(&msg);
    if (as_json) {
        struct buf text = BUF_INIT;

        json_value_print(data, &text);
        printf("%.*s\n", (int)text.len, text.len > 0 ? (const char *)text.data : "");
        buf_close(&text);
    } else if (json_value_get(data, "affected_rows") != NULL) {
        unsigned long long rows = client_json_uint(data, "affected_rows");

        printf("ok, %llu row%s\n", rows, rows == 1 ? "" : "s");
    } else if (!table_print(data, stdout)) {
        puts("ok");
        print_no_effect(json_value_get(data, "no_effect"));
    }
    json_doc_close(doc);
    return CLI_OK;
}

static int read_statement(struct buf *out)
{
    struct tg_errmsg msg = {{0}};
    uint8_t chunk[4096];
    size_t n;

    while ((n = fread(chunk, 1, sizeof chunk, stdin)) > 0 && out->len <= STATEMENT_BYTES_MAX)
        buf_append(out, chunk, n);
    if (ferror(stdin) || buf_cstr(out) == NULL) {
        tg_fail(&msg, TG_IO, "could not read the statement from standard input");
        return cli_failed(&msg);
    }
    if (out->len > STATEMENT_BYTES_MAX) {
        tg_fail(&msg, TG_TOO_LARGE, "the statement is larger than %d bytes", STATEMENT_BYTES_MAX);
        return cli_failed(&msg);
    }
    return CLI_OK;
}

int cli_sql(int argc, char **argv)
{
    struct cli_connect connect = CLI_CONNECT_INIT;
    bool as_json = false;
    const struct cli_flag flags[] = {
        CLI_CONNECT_TABLE(connect),
        {"json", 0, CLI_BOOL, &as_json, 0, NULL, "print the result as JSON, not as a table"}};
    const struct cli_usage usage = {
        "tidegate sql [--url HOST:PORT] [--db NAME] STATEMENT…",
        "Runs each argument as a statement; '-' reads a statement from standard input.", flags,
        sizeof flags / sizeof flags[0]};
    struct buf input = BUF_INIT;
    struct cli_args args;
    struct client *client;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    if (args.count == 0)
        return cli_usage_error(&usage, "a statement is required");
    rc = cli_connect(&connect, &client);
    if (rc != CLI_OK)
        return rc;
    for (size_t i = 0; i < args.count && rc == CLI_OK; i++) {
        const char *statement = args.items[i];

        if (statement[0] == '-' && statement[1] == '\0') {
            rc = read_statement(&input);
            statement = buf_cstr(&input);
        }
        if (rc == CLI_OK)
            rc = run_statement(client, connect.db, statement, as_json);
    }
    buf_close(&input);
    client_close(client);
    return rc;
}
