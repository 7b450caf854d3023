/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate status: prints the response of GET /api/status. */
#include <inttypes.h>
#include <stdio.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/cli/table_print.h"
#include "common/base/config.h"

enum { STATUS_WARNINGS = 4 /* the exit status if all problems are warnings */ };

static void print_verdict(const char *title, const struct json_value *data, const char *key)
{
    if (slice_equal_str(member_text(data, key), "partial"))
        printf("%-14spartly failing\n", title);
    else
        printf("%-14s%.*s\n", title, MEMBER(data, key));
}

static void print_liveness(const char *title, const struct json_value *nodes)
{
    unsigned alive = 0;

    JSON_FOR_EACH (node, nodes)
        alive += json_value_bool(json_value_get(node, "alive"));
    printf("%-14s%u of %zu running", title, alive, json_value_count(nodes));
}

/* Prints " (NAME, label LABEL, DETAIL)", without the parts that the item lacks. */
static void print_particulars(const struct json_value *item)
{
    const bool has_name = json_value_get(item, "name") != NULL;
    const bool has_detail = json_value_get(item, "detail") != NULL;

    if (!has_name && !has_detail)
        return;
    printf(" (");
    if (has_name)
        printf("%.*s", MEMBER(item, "name"));
    if (json_value_get(item, "label") != NULL)
        printf(", label %.*s", MEMBER(item, "label"));
    if (has_detail)
        printf("%s%.*s", has_name ? ", " : "", MEMBER(item, "detail"));
    putchar(')');
}

static void print_finding(const struct json_value *problem, const char *indent)
{
    const uint64_t left_off = client_json_uint(problem, "tables_left_off");
    unsigned count = 0;

    printf("%s%.*s: %.*s\n%s  %.*s\n", indent, MEMBER(problem, "severity"), MEMBER(problem, "name"),
           indent, MEMBER(problem, "reason"));
    JSON_FOR_EACH (item, json_value_get(problem, "tables")) {
        printf("%s%s%.*s.%.*s", count == 0 ? indent : "", count == 0 ? "  Tables: " : ", ",
               MEMBER(item, "db"), MEMBER(item, "table"));
        print_particulars(item);
        count++;
    }
    if (left_off > 0)
        printf(" and %" PRIu64 " more", left_off);
    if (count > 0)
        putchar('\n');
}

/* Prints a problem that has no cause, and what follows from it. */
static void print_problem(const struct json_value *problem, const struct json_value *problems)
{
    unsigned count = 0;

    putchar('\n');
    print_finding(problem, "");
    JSON_FOR_EACH (item, json_value_get(problem, "nodes"))
        printf("  %-8s%.*s %.*s (%.*s, %.*s)\n", count++ == 0 ? "Nodes:" : "", MEMBER(item, "role"),
               MEMBER(item, "id"), MEMBER(item, "http"), MEMBER(item, "condition"));
    printf("  To do:  %.*s\n  See:    docs/operate/%.*s\n", MEMBER(problem, "action"),
           MEMBER(problem, "documentation"));
    count = 0;
    JSON_FOR_EACH (item, problems) {
        if (!slice_equal(member_text(item, "caused_by"), member_text(problem, "name")))
            continue;
        if (count++ == 0)
            puts("  As a result:");
        print_finding(item, "    ");
    }
}

static void print_repair(const struct json_value *repair)
{
    const uint64_t left = client_json_uint(repair, "replicas_left");
    const uint64_t seconds = client_json_uint(repair, "seconds_left");

    printf("%-14s%" PRIu64 " replica%s left", "Repair:", left, left == 1 ? "" : "s");
    if (seconds > 0)
        printf(", about %" PRIu64 " %s", seconds < 120 ? seconds : seconds / 60,
               seconds < 120 ? "s" : "min");
    putchar('\n');
}

static void print_status(const struct json_value *data)
{
    const uint64_t leader = client_json_uint(data, "leader");

    print_verdict("Loads:", data, "loads");
    print_verdict("Reads:", data, "reads");
    print_liveness("Coordinators:", json_value_get(data, "coordinators"));
    if (leader != 0)
        printf(", coordinator %" PRIu64 " leads\n", leader);
    else
        puts(", none leads");
    if (leader == client_json_uint(data, "answered_by")) {
        print_liveness("Participants:", json_value_get(data, "participants"));
        putchar('\n');
    } else {
        printf("Participants: unknown; coordinator %.*s answered without the leader\n",
               MEMBER(data, "answered_by"));
    }
    if (json_value_get(data, "repair") != NULL)
        print_repair(json_value_get(data, "repair"));
    JSON_FOR_EACH (problem, json_value_get(data, "problems"))
        if (json_value_get(problem, "caused_by") == NULL)
            print_problem(problem, json_value_get(data, "problems"));
    if (slice_equal_str(member_text(data, "status"), "ok"))
        puts("\nNo problems.");
}

/* A container's health check runs in the environment of its server. */
static int check_ready(struct cli_connect *connect)
{
    struct tg_errmsg msg = {0};
    struct http_reply reply = {0};
    struct client *client;

    if (connect->ca_file == NULL && config_getenv("ca_file") == NULL)
        connect->ca_file = config_getenv("tls_ca_file");
    int rc = cli_connect(connect, &client);
    if (rc != CLI_OK)
        return rc;
    if (client_request(client, "GET", "/api/ready", NULL, NULL, 0, &reply, &msg) != 0)
        cli_failed(&msg);
    else
        cli_print_body(&reply);
    rc = reply.status == 200 ? CLI_OK : CLI_FAILED;
    http_reply_close(&reply);
    client_close(client);
    return rc;
}

int cli_status(int argc, char **argv)
{
    struct cli_connect connect = CLI_CONNECT_INIT_FOR_UPGRADES;
    bool json = false, ready = false;
    const struct cli_flag flags[] = {
        {"json", 0, CLI_BOOL, &json, 0, NULL, "print the status as JSON"},
        {"ready", 0, CLI_BOOL, &ready, 0, NULL,
         "only check that the node at --url is ready; needs no password"},
        CLI_CLUSTER_TABLE(connect)};
    const struct cli_usage usage = {"tidegate status [--json | --ready]",
                                    "Says whether loads and reads work, what is wrong, and what to "
                                    "do. It needs only one coordinator.\n"
                                    "The exit status is 0 if all is well, 4 if there are only "
                                    "warnings, and 1 if a problem is critical\n"
                                    "or no coordinator responds.",
                                    flags, sizeof flags / sizeof flags[0]};
    struct tg_errmsg msg = {0};
    const struct json_value *data = NULL;
    struct client *client;
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc == CLI_OK && args.count > 0)
        rc = cli_usage_error(&usage, "unexpected argument '%s'", args.items[0]);
    if (rc == CLI_OK && ready)
        return check_ready(&connect);
    if (rc != CLI_OK || (rc = cli_connect(&connect, &client)) != CLI_OK)
        return rc;
    int err = client_call(client, "GET", "/api/status", &data, &msg);
    if (err == 0 && json)
        err = cli_print_json(data, &msg);
    else if (err == 0)
        print_status(data);
    if (err != 0)
        rc = cli_failed(&msg);
    else if (!slice_equal_str(member_text(data, "status"), "ok"))
        rc = slice_equal_str(member_text(data, "status"), "warning") ? STATUS_WARNINGS : CLI_FAILED;
    client_close(client);
    return rc;
}
