/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate coordinator: list, add, set-address, drop, transfer. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/cli/table_print.h"
#include "client/coordinator_admin.h"

static void print_text(const struct json_value *member, const char *key, int width)
{
    printf(" %-*.*s", width, MEMBER(member, key));
}

static void print_list(const struct json_value *data)
{
    struct json_iter iter;
    const struct json_value *member;
    int width = table_column_width(json_value_get(data, "coordinators"), "http", 21);

    printf("%-4s %-*s %-9s %-8s %-6s %-8s %12s %-16s %s\n", "ID", width, "HTTP", "STATUS", "ROLE",
           "ALIVE", "LEADER", "LOG INDEX", "CLOCK AHEAD US", "DISK");
    json_iter_init(&iter, json_value_get(data, "coordinators"));
    while (json_iter_element(&iter, &member)) {
        printf("%-4" PRIu64, client_json_uint(member, "id"));
        print_text(member, "http", width);
        print_text(member, "standing", 9);
        print_text(member, "role", 8);
        printf(" %-6s %-8s %12" PRIu64,
               json_value_bool(json_value_get(member, "alive")) ? "yes" : "no",
               json_value_bool(json_value_get(member, "leads")) ? "yes" : "-",
               client_json_uint(member, "log_index"));
        print_text(member, "clock_ahead_us", 16);
        print_text(member, "disk", 7);
        putchar('\n');
    }
}

static int run(struct client *client, const char *verb, const char *id, uint64_t wait_s)
{
    struct tg_errmsg msg = {{0}};
    struct json_doc *doc = NULL;
    const struct json_value *data = NULL;
    int err = coordinator_admin(client, verb, id, &doc, &data, &msg);

    uint64_t leader = err == 0 ? client_json_uint(data, "leader") : 0;

    if (err == 0 && strcmp(verb, "list") == 0)
        print_list(data);
    json_doc_close(doc);
    if (err == 0)
        err = coordinator_admin_wait(client, verb, id, leader, wait_s * 1000, &msg);
    if (err != 0)
        return cli_failed(&msg);
    if (strcmp(verb, "add") == 0)
        printf("coordinator %" PRIu64 " is now a voter\n", coordinator_admin_id(id));
    else if (strcmp(verb, "set-address") == 0)
        printf("address of coordinator %" PRIu64 " updated\n", coordinator_admin_id(id));
    else if (strcmp(verb, "drop") == 0)
        printf("coordinator %" PRIu64 " dropped\n", coordinator_admin_id(id));
    else if (strcmp(verb, "transfer") == 0)
        puts("leadership transferred");
    return CLI_OK;
}

int cli_coordinator(int argc, char **argv)
{
    struct cli_connect connect = CLI_CONNECT_INIT;
    const struct cli_flag flags[] = {CLI_CONNECT_TABLE(connect)};
    const struct cli_usage usage = {
        "tidegate coordinator list | add ENTRY | set-address ENTRY | drop ID | transfer [ID]",
        "Manages the coordinators of a cluster.\n\n"
        "  list         show the coordinators\n"
        "  add          add a coordinator that was started with join = true and an empty data_dir\n"
        "  set-address  record the new address of a coordinator that has moved\n"
        "  drop         remove a coordinator, whether or not it is running\n"
        "  transfer     transfer leadership\n\n"
        "ENTRY is ID=HOST:RAFT_PORT:RPC_PORT:HTTP_PORT, as in the coordinators option.\n"
        "Each command waits up to --wait seconds for the change. IDs are never reused: to\n"
        "replace a coordinator, drop it and add one with a new ID.",
        flags, sizeof flags / sizeof flags[0]};
    struct client *client;
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    const char *verb = args.count > 0 ? args.items[0] : "";
    const char *id = args.count > 1 ? args.items[1] : NULL;
    bool needs_id =
        strcmp(verb, "set-address") == 0 || strcmp(verb, "add") == 0 || strcmp(verb, "drop") == 0;
    bool takes_id = needs_id || strcmp(verb, "transfer") == 0;

    if (!takes_id && strcmp(verb, "list") != 0)
        return cli_usage_error(&usage, "expected list, add, set-address, drop or transfer");
    if ((needs_id && id == NULL) || args.count > (takes_id ? 2u : 1u))
        return cli_usage_error(&usage, needs_id && id == NULL ? "a coordinator ID is required"
                                                              : "too many arguments");
    rc = cli_connect(&connect, &client);
    if (rc != CLI_OK)
        return rc;
    rc = run(client, verb, id, connect.timeout_s);
    client_close(client);
    return rc;
}
