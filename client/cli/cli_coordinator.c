/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate coordinator: list, set-address, drop, transfer. */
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

static void print_ms(const struct json_value *member, const char *key)
{
    const uint64_t us = client_json_uint(member, key);

    if (us == 0)
        printf(" %8s", "-");
    else
        printf(" %8.1f", (double)us / 1000);
}

/* Prints the last column, and ends the line. */
static void print_zone(const struct json_value *member)
{
    if (member_text(member, "zone").len == 0)
        puts(" -");
    else
        printf(" %.*s\n", MEMBER(member, "zone"));
}

static void print_list(const struct json_value *data)
{
    int width = table_column_width(json_value_get(data, "coordinators"), "http", 21);

    printf("%-4s %-*s %-9s %-8s %-6s %-8s %12s %-16s %8s %8s %-5s %s\n", "ID", width, "HTTP",
           "STATUS", "ROLE", "ALIVE", "LEADER", "LOG INDEX", "CLOCK AHEAD US", "SYNC MS", "RTT MS",
           "DISK", "ZONE");
    JSON_FOR_EACH (member, json_value_get(data, "coordinators")) {
        const struct slice disk = member_text(member, "disk");

        printf("%-4" PRIu64, client_json_uint(member, "id"));
        print_text(member, "http", width);
        print_text(member, "standing", 9);
        print_text(member, "role", 8);
        printf(" %-6s %-8s %12" PRIu64,
               json_value_bool(json_value_get(member, "alive")) ? "yes" : "no",
               json_value_bool(json_value_get(member, "leads")) ? "yes" : "-",
               client_json_uint(member, "log_index"));
        print_text(member, "clock_ahead_us", 16);
        print_ms(member, "sync_us");
        print_ms(member, "round_trip_us");
        printf(" %-5s", slice_equal_str(disk, "free")      ? "ok"
                        : slice_equal_str(disk, "reserve") ? "low"
                                                           : "full");
        print_zone(member);
    }
}

/* The coordinators of GET /api/cluster, which needs no leader. */
static void print_local_list(const struct json_value *members)
{
    const int width = table_column_width(members, "http", 21);

    printf("%-4s %-*s %-6s %-8s %-14s %s\n", "ID", width, "HTTP", "ALIVE", "TERM", "APPLIED INDEX",
           "DISK");
    JSON_FOR_EACH (member, members) {
        printf("%-4" PRIu64, client_json_uint(member, "id"));
        print_text(member, "http", width);
        if (!json_value_bool(json_value_get(member, "alive")))
            puts(" no");
        else
            printf(" %-6s %-8.*s %-14.*s %s\n", "yes", MEMBER(member, "term"),
                   MEMBER(member, "applied_index"),
                   json_value_bool(json_value_get(member, "disk_full")) ? "low" : "ok");
    }
}

/* Whether there is a leader, or an election that is worth waiting for. */
static bool may_have_leader(const struct json_value *members)
{
    size_t alive = 0;

    JSON_FOR_EACH (member, members) {
        if (json_value_bool(json_value_get(member, "leads")))
            return true;
        alive += json_value_bool(json_value_get(member, "alive"));
    }
    return 2 * alive > json_value_count(members);
}

static int list(struct client *client)
{
    struct tg_errmsg msg = {0};
    const struct json_value *data = NULL;

    if (client_call(client, "GET", "/api/cluster", &data, &msg) != 0)
        return cli_failed(&msg);
    const int err =
        may_have_leader(json_value_get(data, "coordinators"))
            ? coordinator_admin(client, "list", NULL, &data, &msg)
            : tg_fail(&msg, TG_QUORUM, "there is no leader; start a majority of the coordinators");
    if (err == 0)
        print_list(data);
    else if ((err == TG_QUORUM || err == TG_REFUSED) &&
             client_call(client, "GET", "/api/cluster", &data, NULL) == 0)
        print_local_list(json_value_get(data, "coordinators"));
    return err == 0 ? CLI_OK : cli_failed(&msg);
}

static int run(struct client *client, const char *verb, const char *id, uint64_t wait_s)
{
    struct tg_errmsg msg = {0};
    const struct json_value *data = NULL;
    int err = coordinator_admin(client, verb, id, &data, &msg);

    uint64_t leader = err == 0 ? client_json_uint(data, "leader") : 0;

    if (err == 0)
        err = coordinator_admin_wait(client, verb, id, leader, wait_s * 1000, &msg);
    if (err != 0)
        return cli_failed(&msg);
    if (strcmp(verb, "set-address") == 0)
        printf("address of coordinator %" PRIu64 " updated\n", coordinator_admin_id(id));
    else if (strcmp(verb, "drop") == 0)
        printf("coordinator %" PRIu64 " dropped\n", coordinator_admin_id(id));
    else if (strcmp(verb, "transfer") == 0)
        puts("leadership transferred");
    return CLI_OK;
}

int cli_coordinator(int argc, char **argv)
{
    struct cli_connect connect = CLI_CONNECT_INIT_FOR_UPGRADES;
    const struct cli_flag flags[] = {CLI_CLUSTER_TABLE(connect)};
    const struct cli_usage usage = {
        "tidegate coordinator list | set-address ENTRY | drop ID | transfer [ID]",
        "Manages the coordinators of a cluster.\n\n"
        "  list         show the coordinators\n"
        "  set-address  record the new address of a coordinator that has moved\n"
        "  drop         remove a coordinator, whether or not it is running\n"
        "  transfer     transfer leadership\n\n"
        "ENTRY is ID=HOST:RAFT_PORT:RPC_PORT:HTTP_PORT.\n"
        "Each command waits up to --wait seconds for the change. IDs are never reused.\n\n"
        "To add a coordinator, start it with an empty data_dir. If it has the address of a lost\n"
        "one, the leader first drops that one's ID.",
        flags, sizeof flags / sizeof flags[0]};
    struct client *client;
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    const char *verb = args.count > 0 ? args.items[0] : "";
    const char *id = args.count > 1 ? args.items[1] : NULL;
    bool needs_id = strcmp(verb, "set-address") == 0 || strcmp(verb, "drop") == 0;
    bool takes_id = needs_id || strcmp(verb, "transfer") == 0;

    if (!takes_id && strcmp(verb, "list") != 0)
        return cli_usage_error(&usage, "expected list, set-address, drop or transfer");
    if ((needs_id && id == NULL) || args.count > (takes_id ? 2u : 1u))
        return cli_usage_error(&usage, needs_id && id == NULL ? "a coordinator ID is required"
                                                              : "too many arguments");
    rc = cli_connect(&connect, &client);
    if (rc != CLI_OK)
        return rc;
    rc = strcmp(verb, "list") == 0 ? list(client) : run(client, verb, id, connect.timeout_s);
    client_close(client);
    return rc;
}
