/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate start: a local cluster of one coordinator and one participant, in the foreground. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/local_cluster/cluster_foreground.h"
#include "client/local_cluster/cluster_json.h"
#include "client/local_cluster/cluster_node.h"
#include "common/base/config_rows.h"
#include "common/base/log.h"
#include "common/base/memory_budget.h"
#include "common/base/secret.h"

/* The servers' options that this command has to know. It reads only their variables. */
struct variables {
    char host[CLUSTER_OPTION_BYTES];
    char log_format[16];
    uint64_t memory_bytes;
    uint64_t http_port, mysql_port, raft_port, rpc_port, thrift_port;
};

#define OPTIONS struct variables

static const struct config_option variable_table[] = {
    TEXT(host, "", "", NULL),
    TEXT(log_format, "text", "", NULL),
    BYTES(memory_bytes, 0, 1024 * GIB, "0", "", NULL),
    NUMBER(http_port, 0, 65535, "0", "", NULL),
    NUMBER(mysql_port, 0, 65535, "0", "", NULL),
    NUMBER(raft_port, 0, 65535, "0", "", NULL),
    NUMBER(rpc_port, 0, 65535, "0", "", NULL),
    NUMBER(thrift_port, 0, 65535, "0", "", NULL),
};
enum { VARIABLE_COUNT = sizeof variable_table / sizeof variable_table[0] };

struct start_call {
    const char *dir;
    const char *offset_text;
    const char *password_file;
    struct variables variables;
    bool has_password;
    bool is_public; /* listens on all addresses */
    char memory_flags[2][48];
    struct cluster cluster; /* the coordinator, then the participant */
};

static bool logs_json(const struct start_call *call)
{
    return strcmp(call->variables.log_format, "json") == 0;
}

/* ---- settings ---- */

/* The servers receive the password in their environment, so it is neither stored nor shown by
 * ps. */
static int read_password(struct start_call *call, struct tg_errmsg *msg)
{
    const char *file =
        call->password_file ? call->password_file : config_getenv("root_password_file");
    const char *password = config_getenv("root_password");
    char text[CLI_PASSWORD_BYTES];

    if (file != NULL && secret_read(file, "the password", text, sizeof text, msg) != 0)
        return TG_INVALID;
    password = file != NULL ? text : password != NULL ? password : config_getenv("password");
    call->has_password = password != NULL;
    if (password != NULL && setenv("TIDEGATE_ROOT_PASSWORD", password, 1) != 0)
        return tg_fail(msg, TG_NOMEM, "out of memory");
    unsetenv("TIDEGATE_ROOT_PASSWORD_FILE");
    return 0;
}

static int read_settings(struct start_call *call, struct tg_errmsg *msg)
{
    const char *host = call->variables.host;
    int err = config_defaults(variable_table, VARIABLE_COUNT, &call->variables, msg);

    if (err == 0)
        err = config_read_environment(variable_table, VARIABLE_COUNT, &call->variables, msg);
    if (log_configure("tidegate", "info", call->variables.log_format, err == 0 ? msg : NULL) != 0) {
        config_name_variables(variable_table, VARIABLE_COUNT, msg);
        return TG_INVALID;
    }
    if (err == 0)
        err = read_password(call, msg);
    call->is_public = strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0 ||
                      (host[0] == '\0' && call->has_password);
    /* The two servers reach each other at 127.0.0.1. */
    if (err == 0 && !call->is_public && host[0] != '\0' && strcmp(host, "127.0.0.1") != 0)
        return tg_fail(msg, TG_INVALID,
                       "TIDEGATE_HOST is \"%s\", but a single node can listen only on 127.0.0.1, "
                       "0.0.0.0 or ::",
                       host);
    return err;
}

/* ---- the directory ---- */

static void choose_port(uint16_t *port, uint64_t wanted)
{
    if (wanted != 0)
        *port = (uint16_t)wanted;
}

static int check_distinct_ports(const struct cluster_node nodes[2], struct tg_errmsg *msg)
{
    const uint16_t ports[] = {nodes[0].http_port,  nodes[0].mysql_port, nodes[0].raft_port,
                              nodes[0].rpc_port,   nodes[1].http_port,  nodes[1].rpc_port,
                              nodes[1].thrift_port};

    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++)
        for (size_t j = 0; j < i; j++)
            if (ports[i] != 0 && ports[i] == ports[j])
                return tg_fail(msg, TG_INVALID,
                               "port %u is needed twice; give its TIDEGATE_ variable another one",
                               ports[i]);
    return 0;
}

/* Ports that are not asked for stay as they were. */
static int set_ports(struct start_call *call, const struct cluster_plan *plan,
                     struct tg_errmsg *msg)
{
    struct cluster *cluster = &call->cluster;
    struct cluster_node *nodes = cluster->nodes;

    for (unsigned i = 0; i < cluster->count && call->offset_text != NULL; i++)
        cluster_dir_set_node(&nodes[i], nodes[i].is_coordinator, nodes[i].id, plan->port_offset);
    choose_port(&nodes[0].http_port, call->variables.http_port);
    choose_port(&nodes[0].mysql_port, call->variables.mysql_port);
    choose_port(&nodes[0].raft_port, call->variables.raft_port);
    choose_port(&nodes[0].rpc_port, call->variables.rpc_port);
    choose_port(&nodes[1].thrift_port, call->variables.thrift_port);
    int err = check_distinct_ports(nodes, msg);
    for (unsigned i = 0; i < cluster->count && err == 0; i++)
        err = cluster_dir_check_ports(&nodes[i], msg);
    return err != 0 ? err : cluster_dir_save_ports(cluster, msg);
}

static int open_or_create(struct start_call *call, struct cluster_plan *plan, struct tg_errmsg *msg)
{
    struct cluster *cluster = &call->cluster;
    int err = cluster_dir_open(call->dir, true, cluster, msg);

    if (err != 0)
        return err;
    err = cluster_json_read(cluster, msg);
    if (err == TG_NOT_FOUND)
        err = cluster_dir_make(cluster, plan, msg);
    if (err != 0)
        return err;
    if (cluster->count != 2 || !cluster->nodes[0].is_coordinator ||
        cluster->nodes[1].is_coordinator)
        return tg_fail(msg, TG_INVALID,
                       "%s holds a cluster of %u nodes; run it with tidegate cluster start",
                       cluster->dir, cluster->count);
    for (unsigned i = 0; i < cluster->count; i++) {
        if (cluster_node_is_running(cluster, &cluster->nodes[i]))
            return tg_fail(msg, TG_BUSY,
                           "the cluster in %s is running in the background; stop it with tidegate "
                           "cluster stop",
                           cluster->dir);
        err = cluster_dir_check_conf(cluster, &cluster->nodes[i], msg);
        if (err != 0)
            return err;
        cluster->nodes[i].pid = 0;
    }
    cluster_dir_set_foreground(cluster);
    return set_ports(call, plan, msg);
}

/* ---- the servers' flags ---- */

static bool is_unset(const struct start_call *call, unsigned node, const char *option)
{
    char value[CLUSTER_OPTION_BYTES];

    cluster_dir_option(&call->cluster, &call->cluster.nodes[node], option, value);
    return value[0] == '\0' && config_getenv(option) == NULL;
}

static void add(struct string_list *flags, const char *flag)
{
    flags->items[flags->count++] = flag;
}

static void add_shared_flags(struct start_call *call, unsigned node, struct string_list *flags)
{
    const uint64_t given = call->variables.memory_bytes;
    const uint64_t quarter = (given != 0 ? given : memory_budget_default()) / 4 + 1;

    /* By themselves, both would size their budgets as if they had the machine's memory. */
    if (given != 0 || is_unset(call, node, "memory_bytes")) {
        const uint64_t share = node == 0 ? quarter : 3 * quarter;

        snprintf(call->memory_flags[node], sizeof call->memory_flags[node],
                 "--memory-bytes=%" PRIu64, (uint64_t)(share < 1024 * GIB ? share : 1024 * GIB));
        add(flags, call->memory_flags[node]);
    }
    if (call->is_public && call->variables.host[0] == '\0')
        add(flags, "--host=0.0.0.0");
    if (isatty(STDERR_FILENO) && is_unset(call, node, "log_level"))
        add(flags, "--log-level=warn");
}

static void add_flags(struct start_call *call, struct cluster_foreground *run)
{
    add_shared_flags(call, 0, &run->coordinator_flags);
    add_shared_flags(call, 1, &run->participant_flags);
    /* Without a list, a coordinator that has lost its log exits instead of waiting for others. */
    add(&run->coordinator_flags, "--coordinators=");
    add(&run->coordinator_flags, "--advertise-host=127.0.0.1");
    add(&run->coordinator_flags, "--bootstrap-wait-s=0");
    if (cluster_dir_is_forming(&call->cluster))
        add(&run->coordinator_flags, "--bootstrap");
    if (call->is_public && is_unset(call, 1, "advertise_host"))
        add(&run->participant_flags, "--advertise-host=127.0.0.1");
    /* Behind a mapped port, only the address that a client used is known to work for it. */
    if (call->is_public && is_unset(call, 1, "advertise_host") && is_unset(call, 1, "public_url") &&
        is_unset(call, 0, "redirect_loads"))
        add(&run->coordinator_flags, "--redirect-loads=false");
    /* That port never uses TLS, so it stays closed unless it is asked for. */
    if (config_getenv("tls_ca_file") != NULL && call->variables.thrift_port == 0)
        add(&run->participant_flags, "--thrift-port=0");
}

/* ---- output ---- */

static void on_ready(void *data)
{
    const struct start_call *call = data;
    const struct cluster_node *node = &call->cluster.nodes[0];
    char path[CLUSTER_CA_PATH_BYTES];
    const char *ca_file = cluster_dir_ca_file(&call->cluster, node, path);
    const char *scheme = ca_file != NULL ? "https" : "http";

    if (logs_json(call)) {
        log_info("start", "ready http=%s://127.0.0.1:%u mysql=127.0.0.1:%u all_addresses=%d dir=%s",
                 scheme, node->http_port, node->mysql_port, call->is_public,
                 log_quote(call->cluster.dir));
        return;
    }
    printf("Tidegate is ready, with its data in %s. Ctrl-C stops it.\n\n"
           "  HTTP     %s://127.0.0.1:%u\n  Console  %s://127.0.0.1:%u/ui\n"
           "  MySQL    127.0.0.1:%u\n\n",
           call->cluster.dir, scheme, node->http_port, scheme, node->http_port, node->mysql_port);
    printf("It listens on %s. Log in as root, with %s password.\n",
           call->is_public ? "all addresses" : "loopback only", call->has_password ? "your" : "no");
    if (!call->is_public && !call->has_password)
        puts("To reach it from other machines or from outside a container, set "
             "TIDEGATE_ROOT_PASSWORD.");
    puts("\nTry, in another terminal:");
    if (node->http_port != CLUSTER_HTTP_PORT)
        printf("  export TIDEGATE_URL=127.0.0.1:%u\n", node->http_port);
    if (ca_file != NULL)
        printf("  export TIDEGATE_CA_FILE=%s\n", ca_file);
    if (call->has_password)
        puts("  export TIDEGATE_PASSWORD=...");
    puts("  tidegate load demo.events FILE --create\n"
         "  tidegate sql 'SELECT * FROM demo.events LIMIT 10'");
    fflush(stdout);
}

static void on_stopping(void *data)
{
    if (logs_json(data))
        log_info("start", "stopping");
    else
        fputs("Stopping after the running requests. Press Ctrl-C again to stop at once.\n", stderr);
}

int cli_start(int argc, char **argv)
{
    struct start_call call = {.cluster = {.lock_fd = -1}};
    const struct cli_flag flags[] = {
        {"dir", 'd', CLI_TEXT, &call.dir, 0, "DIR", "where the data is kept; created if necessary"},
        {"port-offset", 0, CLI_TEXT, &call.offset_text, 0, "N",
         "use other ports from now on; a multiple of 100, or auto"},
        {"password-file", 0, CLI_TEXT, &call.password_file, 0, "FILE",
         "root's password (default $TIDEGATE_ROOT_PASSWORD or $TIDEGATE_PASSWORD)"},
    };
    const struct cli_usage usage = {
        "tidegate start --dir DIR",
        "Runs a single node, one coordinator and one participant, until Ctrl-C or SIGTERM.\n"
        "It listens on loopback, or on all addresses if it has a password.\n"
        "Variables such as TIDEGATE_LOG_LEVEL set the options of the two servers.",
        flags, sizeof flags / sizeof flags[0]};
    struct cluster_plan plan = {.coordinators = 1, .participants = 1};
    struct cluster_foreground run = {.ready = on_ready, .stopping = on_stopping, .data = &call};
    struct tg_errmsg msg = {0};
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    if (args.count > 0)
        return cli_usage_error(&usage, "unexpected argument '%s'", args.items[0]);
    if (call.dir == NULL)
        return cli_usage_error(&usage, "--dir is required");
    if (read_settings(&call, &msg) != 0 ||
        cluster_dir_parse_offset(call.offset_text, &plan, &msg) != 0) {
        cli_failed(&msg);
        return CLI_USAGE;
    }
    int err = open_or_create(&call, &plan, &msg);
    if (err == 0) {
        add_flags(&call, &run);
        err = cluster_foreground_run(&call.cluster, &run, &msg);
    }
    cluster_dir_close(&call.cluster);
    return err != 0 ? cli_failed(&msg) : CLI_OK;
}
