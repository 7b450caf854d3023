/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate node: lists, adds and removes participants. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/cli/table_print.h"
#include "client/local_cluster/cluster_grow.h"

/* ---- list ---- */

static void print_node(const struct json_value *node, int address_width)
{
    struct slice zone = json_value_text(json_value_get(node, "zone"));
    uint64_t waits = client_json_uint(node, "waits_for_txn");
    struct slice error = json_value_text(json_value_get(node, "placement_error"));
    const bool is_alive = json_value_bool(json_value_get(node, "alive"));
    const struct slice verdict =
        is_alive ? json_value_text(json_value_get(node, "verdict")) : slice_str("-");
    char disk_free[SIZE_TEXT_BYTES];
    char disk_total[SIZE_TEXT_BYTES];

    if (zone.len == 0)
        zone = slice_str("-");
    size_text(client_json_uint(node, "disk_free_bytes"), disk_free);
    size_text(client_json_uint(node, "disk_total_bytes"), disk_total);
    printf("%-4" PRIu64 " %-*.*s %-6s %-15.*s %-8" PRIu64 " %-8" PRIu64 " %-6" PRIu64
           " %-12s %-12s %-8.1f %-7.1f %-12.*s %.*s",
           client_json_uint(node, "id"), address_width, MEMBER(node, "http"),
           is_alive ? "yes" : "no", MEMBER(node, "state"), client_json_uint(node, "tablets"),
           client_json_uint(node, "behind"), client_json_uint(node, "live_loads"), disk_free,
           disk_total, (double)client_json_uint(node, "sync_us") / 1000,
           (double)client_json_uint(node, "round_trip_us") / 1000, (int)verdict.len,
           (const char *)verdict.data, (int)zone.len, (const char *)zone.data);
    if (waits != 0)
        printf("  waiting for transaction %" PRIu64, waits);
    if (json_value_bool(json_value_get(node, "disk_full")))
        printf("  disk full: stores no loads");
    if (error.len > 0)
        printf("  receives no new replicas: %.*s", (int)error.len, (const char *)error.data);
    putchar('\n');
}

static void print_list(const struct json_value *data)
{
    int width = table_column_width(json_value_get(data, "nodes"), "http", 22);

    printf("%-4s %-*s %-6s %-15s %-8s %-8s %-6s %-12s %-12s %-8s %-7s %-12s %s\n", "ID", width,
           "ADDRESS", "ALIVE", "STATE", "TABLETS", "LAGGING", "LOADS", "DISK FREE", "DISK SIZE",
           "SYNC MS", "RTT MS", "VERDICT", "ZONE");
    JSON_FOR_EACH (node, json_value_get(data, "nodes"))
        print_node(node, width);
    if (client_json_uint(data, "tablets_moving") > 0)
        printf("Moving tablets: %" PRIu64 "\n", client_json_uint(data, "tablets_moving"));
    if (json_value_get(data, "moves_wait_reason") != NULL)
        printf("Old replicas are kept: %.*s\n", MEMBER(data, "moves_wait_reason"));
    if (client_json_uint(data, "tablets_low") > 0)
        printf("Under-replicated tablets: %" PRIu64 "\n", client_json_uint(data, "tablets_low"));
}

/* ---- admin commands ---- */

static void print_state(const struct json_value *data)
{
    printf("participant %.*s is %.*s\n", MEMBER(data, "id"), MEMBER(data, "state"));
}

/* ---- add ---- */

static int run_add(const char *dir, const struct string_list *options)
{
    struct tg_errmsg msg = {0};
    struct buf log = BUF_INIT;
    struct cluster_node node;

    if (dir == NULL) {
        puts("To add a participant, start tidegate-participant with an empty data_dir and the\n"
             "cluster's `coordinators` and `cluster_secret`. It registers automatically, and\n"
             "tablets are rebalanced to it. For a local cluster, run tidegate node add --dir DIR.");
        return CLI_OK;
    }
    int err = cluster_grow(dir, options, &node, &log, &msg);
    if (err != 0) {
        cli_failed(&msg);
        if (log.len > 0)
            fprintf(stderr, "---- last lines of its log:\n%.*s----\n", (int)log.len,
                    (const char *)log.data);
    }
    buf_close(&log);
    if (err != 0)
        return CLI_FAILED;
    printf("%s is ready: http 127.0.0.1:%u  pid %ld\n", node.name, node.http_port, node.pid);
    return CLI_OK;
}

int cli_node(int argc, char **argv)
{
    struct cli_connect connect = CLI_CONNECT_INIT_FOR_UPGRADES;
    struct string_list options = {.count = 0};
    const char *dir = NULL;
    bool as_json = false;
    const struct cli_flag flags[] = {
        CLI_CLUSTER_TABLE(connect),
        {"json", 0, CLI_BOOL, &as_json, 0, NULL, "print JSON, not a table"},
        {"dir", 'd', CLI_TEXT, &dir, 0, "DIR", "add: directory of the local cluster"},
        {"participant-option", 0, CLI_LIST, &options, 0, "K=V",
         "add: extra line for participant.conf"},
    };
    const struct cli_usage usage = {
        "tidegate node list|add|decommission|recommission|drop [--url HOST:PORT] [ID]",
        "Manages the participants of a cluster.\n\n"
        "  list          show the participants\n"
        "  add           start another participant in a local cluster\n"
        "  decommission  move its tablets away; stop it once it is `decommissioned`\n"
        "  recommission  undo decommission\n"
        "  drop          permanently remove a dead or decommissioned participant; its replicas\n"
        "                are rebuilt elsewhere",
        flags, sizeof flags / sizeof flags[0]};
    struct cli_args args;
    struct op_args request;
    struct tg_errmsg msg;
    struct buf target = BUF_INIT;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    const char *verb = args.count > 0 ? args.items[0] : "";
    const bool needs_id = strcmp(verb, "list") != 0 && strcmp(verb, "add") != 0;
    const struct operation *op = operation_of_kind(needs_id ? QUERY_NODE_CHANGE : QUERY_NODES);
    op_args_init(&request, op, OP_FLAGS);
    if (needs_id && op_args_put(&request, "action", verb, &msg) != 0)
        return cli_usage_error(&usage, "expected list, add, decommission, recommission or drop");
    if (args.count != (needs_id ? 2 : 1))
        return cli_usage_error(&usage,
                               needs_id ? "a participant ID is required" : "too many arguments");
    if (strcmp(verb, "add") != 0 && (dir != NULL || options.count > 0))
        return cli_usage_error(&usage, "--dir and --participant-option are for add; use --url");
    if (strcmp(verb, "add") == 0)
        return run_add(dir, &options);
    if (needs_id && op_args_put(&request, "id", args.items[1], &msg) != 0)
        return cli_failed(&msg);
    op_args_url(&request, "", "", &target);
    return cli_call(&connect, op->method, &target,
                    as_json    ? NULL
                    : needs_id ? print_state
                               : print_list);
}
