/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate timeline and show. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/cli/instant_print.h"
#include "client/cli/table_print.h"

enum { NUMBER_BYTES = 32, INSTANTS_PER_REQUEST = 10000 };

struct listing {
    struct cli_connect connect;
    const char *table, *action, *state, *label, *from, *to, *version;
    const char *cursor; /* of the next request; NULL before the first and after the last */
    uint64_t limit;
    bool json, verbose;

    uint64_t printed;
    uint64_t latest; /* the table's visible version */
    char next_cursor[NUMBER_BYTES];
};

static int print_page(struct listing *list, const struct json_value *data, struct tg_errmsg *msg)
{
    int err = 0;

    list->latest = client_json_uint(data, "version");
    snprintf(list->next_cursor, sizeof list->next_cursor, "%.*s", MEMBER(data, "next_cursor"));
    list->cursor = list->next_cursor[0] != '\0' ? list->next_cursor : NULL;
    JSON_FOR_EACH (instant, json_value_get(data, "instants")) {
        if (err != 0 || list->printed >= list->limit)
            break;
        if (list->json)
            err = cli_print_json(instant, msg);
        else if (list->verbose)
            instant_print_details(instant, list->printed == 0);
        else
            instant_print_line(instant, list->printed == 0);
        list->printed++;
    }
    return err;
}

static int fetch_page(struct client *client, struct listing *list)
{
    struct buf target = BUF_INIT;
    struct tg_errmsg msg = {0};
    const struct json_value *data = NULL;
    uint64_t wanted = MIN(list->limit - list->printed, INSTANTS_PER_REQUEST);

    client_target(&target, list->connect.db, list->table, "_timeline");
    buf_printf(&target, "?limit=%" PRIu64, MAX(wanted, 1));
    cli_parameter(&target, "action", list->action);
    cli_parameter(&target, "state", list->state);
    cli_parameter(&target, "label", list->label);
    cli_parameter(&target, "from", list->from);
    cli_parameter(&target, "to", list->to);
    cli_parameter(&target, "version", list->version);
    cli_parameter(&target, "cursor", list->cursor);
    int err = client_call(client, "GET", buf_cstr(&target), &data, &msg);
    if (err == 0)
        err = print_page(list, data, &msg);
    buf_close(&target);
    return err == 0 ? CLI_OK : cli_failed(&msg);
}

static int run(struct listing *list)
{
    struct client *client;
    int rc = cli_connect(&list->connect, &client);

    if (rc != CLI_OK)
        return rc;
    do
        rc = fetch_page(client, list);
    while (rc == CLI_OK && list->printed < list->limit && list->cursor != NULL && !ferror(stdout));
    client_close(client);
    return rc;
}

int cli_timeline(int argc, char **argv)
{
    struct listing list = {.connect = CLI_CONNECT_INIT, .limit = 100};
    const struct cli_flag flags[] = {
        CLI_CONNECT_TABLE(list.connect),
        {"table", 't', CLI_TEXT, &list.table, 0, "NAME", "table (default: all tables)"},
        {"limit", 'n', CLI_UINT, &list.limit, UINT32_MAX, "N",
         "maximum number of instants (default 100; 0 for all)"},
        {"cursor", 0, CLI_TEXT, &list.cursor, 0, "TEXT", "continue a listing that hit the limit"},
        {"from", 0, CLI_TIME, &list.from, 0, "TIME", "at or after, e.g. 2026-01-31T12:00:00Z"},
        {"to", 0, CLI_TIME, &list.to, 0, "TIME", "at or before"},
        {"label", 'l', CLI_TEXT, &list.label, 0, "PATTERN", "labels that match, as in LIKE"},
        {"action", 0, CLI_TEXT, &list.action, 0, "NAME", "deltacommit, replacecommit, rollback, …"},
        {"state", 0, CLI_TEXT, &list.state, 0, "NAME", "requested, inflight or completed"},
        {"verbose", 0, CLI_BOOL, &list.verbose, 0, NULL, "all details, as in tidegate show"},
        {"json", 0, CLI_BOOL, &list.json, 0, NULL, "print JSON lines"}};
    const struct cli_usage usage = {"tidegate timeline {DB.TABLE | --db NAME} [FLAGS]",
                                    "Prints the timeline of a table or database, newest first.",
                                    flags, sizeof flags / sizeof flags[0]};
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    cli_take_table(&args, 0, &list.connect, &list.table);
    if (list.connect.db[0] == '\0' || args.count > 0)
        return cli_usage_error(&usage, "expected either DB.TABLE or --db");
    if (list.limit == 0)
        list.limit = UINT64_MAX;
    rc = run(&list);
    if (rc == CLI_OK && list.cursor != NULL && list.printed == list.limit) {
        fflush(stdout);
        fprintf(stderr, "tidegate: stopped at the limit; raise --limit, or add --cursor %s\n",
                list.cursor);
    }
    return rc;
}

int cli_show(int argc, char **argv)
{
    struct listing list = {.connect = CLI_CONNECT_INIT, .limit = 1, .verbose = true};
    const struct cli_flag flags[] = {
        CLI_CONNECT_TABLE(list.connect),
        {"table", 't', CLI_TEXT, &list.table, 0, "NAME", "with --db, instead of DB.TABLE"},
        {"json", 0, CLI_BOOL, &list.json, 0, NULL, "print the instant as JSON"}};
    const struct cli_usage usage = {
        "tidegate show DB.TABLE [VERSION]",
        "Prints the commit that created a version (default: the latest), even if it has expired.",
        flags, sizeof flags / sizeof flags[0]};
    char latest[NUMBER_BYTES];
    struct tg_errmsg msg;
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    if (!cli_take_table(&args, 0, &list.connect, &list.table) || args.count > 1)
        return cli_usage_error(&usage, "expected DB.TABLE and at most one VERSION");
    if (args.count == 0) {
        /* Prints nothing and reads no history. */
        struct listing probe = {.connect = list.connect, .table = list.table, .state = "REQUESTED"};

        if ((rc = run(&probe)) != CLI_OK)
            return rc;
        snprintf(latest, sizeof latest, "%" PRIu64, MAX(probe.latest, 1));
    }
    list.version = args.count > 0 ? args.items[0] : latest;
    rc = run(&list);
    if (rc != CLI_OK || list.printed > 0)
        return rc;
    tg_fail(&msg, TG_NOT_FOUND, "table %s has no version %s; the latest is %" PRIu64, list.table,
            list.version, list.latest);
    return cli_failed(&msg);
}
