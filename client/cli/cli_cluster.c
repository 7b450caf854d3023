/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate cluster: manages a cluster on this machine. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/local_cluster/cluster_dir.h"
#include "client/local_cluster/cluster_json.h"
#include "client/local_cluster/cluster_members.h"
#include "client/local_cluster/cluster_node.h"
#include "client/local_cluster/cluster_watch.h"
#include "common/base/clock.h"

enum { NODES_DEFAULT = 3, DROPPED_STEPS = 30 };

struct cluster_call {
    const char *dir;
    const char *offset_text;
    struct cluster_plan plan;
    struct string_list coordinator_options;
    struct string_list participant_options;
    bool rejoin;  /* restart: pass --rejoin to the participant */
    bool existed; /* start: the directory already held a cluster */
    struct cluster cluster;
};

static double seconds_now(void)
{
    return (double)clock_monotonic_us(clock_system()) / 1e6;
}

/* ---- start ---- */

static int check_options(const struct cli_usage *usage, const struct string_list *options)
{
    for (size_t i = 0; i < options->count; i++)
        if (strchr(options->items[i], '=') == NULL || strpbrk(options->items[i], "\r\n") != NULL)
            return cli_usage_error(usage, "'%s' is not key=value", options->items[i]);
    return CLI_OK;
}

static int check_plan(const struct cli_usage *usage, struct cluster_call *call)
{
    struct cluster_plan *plan = &call->plan;
    struct tg_errmsg msg = {0};

    if (plan->coordinators < 1 || plan->coordinators % 2 == 0 || plan->coordinators > 5)
        return cli_usage_error(usage, "--coordinators must be 1, 3 or 5");
    if (plan->participants < 1)
        return cli_usage_error(usage, "--participants must be at least 1");
    if (cluster_dir_parse_offset(call->offset_text, plan, &msg) != 0)
        return cli_usage_error(usage, "%s", msg.text);
    int rc = check_options(usage, &call->coordinator_options);
    return rc != CLI_OK ? rc : check_options(usage, &call->participant_options);
}

/* Whether the cluster was created but never started. */
static bool never_ran(const struct cluster *cluster)
{
    for (unsigned i = 0; i < cluster->count; i++)
        if (cluster_node_is_running(cluster, &cluster->nodes[i]))
            return false;
    return cluster_dir_is_new(cluster);
}

static bool uses_tls(const struct cluster *cluster)
{
    char path[CLUSTER_CA_PATH_BYTES];

    return cluster_dir_ca_file(cluster, &cluster->nodes[0], path) != NULL;
}

/* Creates the cluster if necessary. An existing cluster keeps its nodes and ports. */
static int open_or_create(struct cluster_call *call, struct tg_errmsg *msg)
{
    struct cluster *cluster = &call->cluster;
    int err = cluster_dir_open(call->dir, true, cluster, msg);

    if (err == 0)
        err = cluster_json_read(cluster, msg);
    if (err == 0 && never_ran(cluster))
        err = TG_NOT_FOUND;
    call->existed = err == 0;
    if (call->existed && call->plan.tls && !uses_tls(cluster))
        return tg_fail(msg, TG_INVALID,
                       "the cluster in %s was created without --tls; use a new directory, or set "
                       "the tls_ options in its .conf files",
                       cluster->dir);
    if (err != TG_NOT_FOUND)
        return err;
    cluster->count = 0;
    return cluster_dir_make(cluster, &call->plan, msg);
}

static bool has_most_coordinators(const struct cluster *cluster)
{
    unsigned all = 0, present = 0;

    for (; all < cluster->count && cluster->nodes[all].is_coordinator; all++)
        present += cluster_dir_check_conf(cluster, &cluster->nodes[all], NULL) == 0;
    return 2 * present > all;
}

/* A node whose directory was deleted must not prevent the others from starting, if they can. */
static void prune_deleted_nodes(struct cluster *cluster)
{
    if (!has_most_coordinators(cluster))
        return;
    for (unsigned i = cluster->count; i-- > 0;) {
        struct cluster_node *node = &cluster->nodes[i];
        char conf[CLUSTER_PATH_BYTES];

        if (cluster_dir_check_conf(cluster, node, NULL) == 0)
            continue;
        cluster_dir_conf_path(cluster, node, conf);
        printf("Skipping %s: %s does not exist. Check that its disk is mounted.\n"
               "If it is lost for good and still a member, drop it, which cannot be undone:\n"
               "tidegate %s drop %u\n",
               node->name, conf, node->is_coordinator ? "coordinator" : "node", node->id);
        cluster_dir_remove(cluster, node);
    }
}

static int start_nodes(struct cluster *cluster, unsigned *started, struct tg_errmsg *msg)
{
    /* The secret is new, so there is no earlier cluster to wait for. */
    const struct string_list bootstrap = {.items = {"--bootstrap", "--bootstrap-wait-s=0"},
                                          .count = 2};
    const bool is_forming = cluster_dir_is_forming(cluster);
    int err = 0;

    for (unsigned i = 0; i < cluster->count && err == 0; i++)
        err = cluster_dir_check_conf(cluster, &cluster->nodes[i], msg);
    for (unsigned i = 0; i < cluster->count && err == 0; i++)
        if (!cluster_node_is_running(cluster, &cluster->nodes[i]))
            err = cluster_dir_check_ports(&cluster->nodes[i], msg);
    for (unsigned i = 0; i < cluster->count && err == 0; i++) {
        struct cluster_node *node = &cluster->nodes[i];

        if (cluster_node_is_running(cluster, node))
            continue;
        err = is_forming && node->is_coordinator
                  ? cluster_node_start_with(cluster, node, &bootstrap, msg)
                  : cluster_node_start(cluster, node, NULL, msg);
        if (err == 0)
            *started |= 1u << i;
    }
    return err;
}

static void show_log(const struct cluster *cluster, int node_index)
{
    struct buf text = BUF_INIT;

    if (node_index < 0)
        return;
    cluster_node_log_tail(cluster, &cluster->nodes[node_index], &text);
    fprintf(stderr, "---- last lines of %s/%s/log:\n%.*s----\n", cluster->dir,
            cluster->nodes[node_index].name, (int)text.len,
            text.len > 0 ? (const char *)text.data : "");
    buf_close(&text);
}

static void stop_started(struct cluster *cluster, unsigned started)
{
    struct tg_errmsg msg;
    bool killed;

    for (unsigned i = 0; i < cluster->count; i++)
        if ((started & 1u << i) != 0 &&
            cluster_node_stop(cluster, &cluster->nodes[i], &killed, &msg) != 0)
            fprintf(stderr, "tidegate: %s\n", msg.text);
    cluster_json_write(cluster, NULL);
}

/* The default URL has one coordinator, so it fails with that one. */
static void print_url(const struct cluster *cluster)
{
    unsigned count = 0;

    for (unsigned i = 0; i < cluster->count; i++)
        count += cluster->nodes[i].is_coordinator;
    if (count == 1 && cluster->nodes[0].http_port == CLUSTER_HTTP_PORT)
        return;
    printf("To connect: export TIDEGATE_URL");
    for (unsigned i = 0, printed = 0; i < cluster->count; i++)
        if (cluster->nodes[i].is_coordinator)
            printf("%c127.0.0.1:%u", printed++ == 0 ? '=' : ',', cluster->nodes[i].http_port);
    putchar('\n');
}

static void print_nodes(const struct cluster *cluster)
{
    char path[CLUSTER_CA_PATH_BYTES];
    const char *ca_file = cluster_dir_ca_file(cluster, &cluster->nodes[0], path);

    for (unsigned i = 0; i < cluster->count; i++) {
        const struct cluster_node *node = &cluster->nodes[i];

        printf("  %-15s %s 127.0.0.1:%-5u  pid %ld", node->name, ca_file != NULL ? "https" : "http",
               node->http_port, node->pid);
        if (node->mysql_port != 0)
            printf("  mysql 127.0.0.1:%u", node->mysql_port);
        putchar('\n');
    }
    print_url(cluster);
    if (ca_file != NULL)
        printf("To connect: export TIDEGATE_CA_FILE=%s\n", ca_file);
}

/* Creation flags have no effect on an existing cluster. */
static void warn_ignored_flags(const struct cluster_call *call)
{
    const struct cluster_plan *plan = &call->plan;
    bool custom_size = plan->coordinators != NODES_DEFAULT || plan->participants != NODES_DEFAULT;

    if (call->existed && (custom_size || call->offset_text != NULL ||
                          call->coordinator_options.count + call->participant_options.count > 0))
        printf("Note: the existing cluster in %s keeps its nodes, ports and options.\n"
               "To change options, edit the nodes' .conf files and restart them.\n",
               call->cluster.dir);
}

/* Whether the node was dropped and has exited, which is not a failure. */
static bool is_dropped(const struct cluster *cluster, const struct cluster_node *node,
                       const struct cluster_view *view)
{
    return (cluster_view_lacks(view, node) || cluster_dir_is_retired(cluster, node)) &&
           !cluster_node_is_running(cluster, node);
}

static void prune(struct cluster *cluster, struct cluster_node *node)
{
    printf("%s was dropped from the cluster; skipping it and keeping %s/%s.\n", node->name,
           cluster->dir, node->name);
    cluster_dir_remove(cluster, node);
}

/* Never start coordinators that a running cluster does not list: after --recover-alone, two of them
 * could revive the old cluster. */
static void prune_dropped_coordinators(struct cluster *cluster)
{
    struct cluster_view view;

    cluster_watch_poll(cluster, &view);
    for (unsigned i = cluster->count; i-- > 0;)
        if (cluster->nodes[i].is_coordinator && is_dropped(cluster, &cluster->nodes[i], &view))
            prune(cluster, &cluster->nodes[i]);
}

/* Removes a node that exited because it was dropped. The running nodes may need a moment to confirm
 * that. */
static bool prune_if_dropped(struct cluster *cluster, int node_index, unsigned *started)
{
    struct cluster_node *node = &cluster->nodes[node_index];
    unsigned before = (1u << node_index) - 1;
    struct cluster_view view;

    cluster_watch_poll(cluster, &view);
    for (int i = 0; i < DROPPED_STEPS && !cluster_view_lacks(&view, node); i++) {
        usleep(100 * 1000);
        cluster_watch_poll(cluster, &view);
    }
    if (!cluster_view_lacks(&view, node))
        return false;
    prune(cluster, node);
    *started = (*started & before) | (*started >> 1 & ~before);
    return true;
}

static int wait_for_all(struct cluster *cluster, unsigned *started, int *culprit,
                        struct tg_errmsg *msg)
{
    int err;

    do
        err = cluster_watch_wait(cluster, NULL, culprit, msg);
    while (err == TG_REFUSED && prune_if_dropped(cluster, *culprit, started));
    return err != 0 ? err : cluster_json_write(cluster, msg);
}

static int run_start(struct cluster_call *call)
{
    struct cluster *cluster = &call->cluster;
    struct tg_errmsg msg = {0};
    unsigned started = 0;
    int culprit = -1;
    double start_time = seconds_now();
    int err = open_or_create(call, &msg);

    if (err != 0)
        return cli_failed(&msg);
    warn_ignored_flags(call);
    prune_deleted_nodes(cluster);
    prune_dropped_coordinators(cluster);
    err = start_nodes(cluster, &started, &msg);
    if (err == 0)
        err = cluster_json_write(cluster, &msg);
    if (err == 0)
        err = wait_for_all(cluster, &started, &culprit, &msg);
    if (err != 0) {
        cli_failed(&msg);
        show_log(cluster, culprit);
        /* In an outage, one node that cannot start must not keep the others down. */
        if (culprit >= 0 && !cluster_dir_is_forming(cluster) &&
            !cluster_node_is_running(cluster, &cluster->nodes[culprit]))
            fputs("The other nodes were left running; see tidegate cluster status.\n", stderr);
        else
            stop_started(cluster, started);
        return CLI_FAILED;
    }
    cluster_dir_formed(cluster);
    print_nodes(cluster);
    if (started == 0)
        printf("The cluster in %s is already running.\n", cluster->dir);
    else
        printf("The cluster in %s is ready (%.1f s).\n", cluster->dir, seconds_now() - start_time);
    return CLI_OK;
}

/* ---- status ---- */

static void print_status_line(const struct cluster *cluster, unsigned i,
                              const struct cluster_view *view)
{
    const struct cluster_node *node = &cluster->nodes[i];
    bool running = cluster_node_is_running(cluster, node);
    const char *status = "-";
    char pid[24] = "-";

    if (running)
        snprintf(pid, sizeof pid, "%ld", node->pid);
    if (is_dropped(cluster, node, view))
        status = "dropped";
    else if (running && view->leader != 0 && node->is_coordinator)
        status = view->leader == cluster_view_id(view, node) ? "leader" : "follower";
    else if (view->leader != 0 && !node->is_coordinator)
        status = running && view->alive[node->id] ? "alive" : "dead";
    printf("%-16s %-8s %-8s %-17u %-8s %s\n", node->name, running ? "running" : "stopped", pid,
           node->http_port, view->responds[i] ? "yes" : "no", status);
}

static int run_status(struct cluster_call *call, struct cluster_node *node)
{
    const struct cluster *cluster = &call->cluster;
    struct cluster_view view;
    bool healthy = true;

    cluster_watch_poll(cluster, &view);
    printf("%-16s %-8s %-8s %-17s %-8s %s\n", "NODE", "PROCESS", "PID", "HTTP PORT", "RESPONDS",
           "STATUS");
    for (unsigned i = 0; i < cluster->count; i++) {
        if (node != NULL && node != &cluster->nodes[i])
            continue;
        print_status_line(cluster, i, &view);
        healthy = healthy && (view.responds[i] || is_dropped(cluster, &cluster->nodes[i], &view));
    }
    if (view.leader == 0)
        puts("The cluster has no leader.");
    else
        printf("Transactions: %lu open, %lu being published, %lu finished.\n"
               "Replicas: %lu lagging%s.\n",
               (unsigned long)view.open, (unsigned long)view.publishing,
               (unsigned long)view.finished, (unsigned long)view.replicas_behind,
               view.replicas_behind > 0 ? ", repair in progress" : "");
    return healthy && view.leader != 0 ? CLI_OK : CLI_FAILED;
}

/* ---- stop, kill, restart ---- */

static int stop_one(struct cluster *cluster, struct cluster_node *node)
{
    struct tg_errmsg msg = {0};
    bool ran = cluster_node_is_running(cluster, node);
    bool killed;
    int err = cluster_node_stop(cluster, node, &killed, &msg);

    if (err != 0)
        return cli_failed(&msg);
    if (killed)
        printf("%s did not stop within %d s and was killed\n", node->name, CLUSTER_STOP_MS / 1000);
    else
        printf("%s %s\n", node->name, ran ? "stopped" : "was not running");
    return CLI_OK;
}

/* Participants first: they may still need the coordinators. */
static int run_stop(struct cluster_call *call, struct cluster_node *only)
{
    struct cluster *cluster = &call->cluster;
    struct tg_errmsg msg = {0};
    int rc = CLI_OK;

    for (unsigned i = cluster->count; i-- > 0;)
        if ((only == NULL || only == &cluster->nodes[i]) &&
            stop_one(cluster, &cluster->nodes[i]) != CLI_OK)
            rc = CLI_FAILED;
    return cluster_json_write(cluster, &msg) != 0 ? cli_failed(&msg) : rc;
}

static int run_kill(struct cluster_call *call, struct cluster_node *node)
{
    struct tg_errmsg msg = {0};
    int err = cluster_node_kill(&call->cluster, node, &msg);

    if (err == 0)
        err = cluster_json_write(&call->cluster, &msg);
    if (err != 0)
        return cli_failed(&msg);
    printf("%s killed\n", node->name);
    return CLI_OK;
}

static int run_restart(struct cluster_call *call, struct cluster_node *node)
{
    struct cluster *cluster = &call->cluster;
    struct tg_errmsg msg = {0};
    unsigned started = 0;
    int culprit = -1;
    double start_time = seconds_now();
    int rc = run_stop(call, node);

    if (rc != CLI_OK)
        return rc;
    if (node == NULL)
        prune_dropped_coordinators(cluster);
    int err = node == NULL
                  ? start_nodes(cluster, &started, &msg)
                  : cluster_node_start(cluster, node, call->rejoin ? "--rejoin" : NULL, &msg);
    if (err == 0)
        err = cluster_json_write(cluster, &msg);
    if (err == 0)
        err = node == NULL ? wait_for_all(cluster, &started, &culprit, &msg)
                           : cluster_watch_wait(cluster, node, &culprit, &msg);
    if (err != 0) {
        cli_failed(&msg);
        show_log(cluster, culprit);
        return CLI_FAILED;
    }
    printf("%s is ready (%.1f s)\n", node == NULL ? "the cluster" : node->name,
           seconds_now() - start_time);
    return CLI_OK;
}

/* ---- coordinator membership ---- */

static int run_add_coordinator(struct cluster_call *call)
{
    struct tg_errmsg msg = {0};
    struct cluster_node *node = NULL;
    int err = cluster_members_add(&call->cluster, &node, &msg);

    if (err != 0) {
        cli_failed(&msg);
        if (node != NULL)
            show_log(&call->cluster, (int)(node - call->cluster.nodes));
        return CLI_FAILED;
    }
    printf("%s is now a voter: %s 127.0.0.1:%u\n", node->name,
           uses_tls(&call->cluster) ? "https" : "http", node->http_port);
    return CLI_OK;
}

static int run_drop_coordinator(struct cluster_call *call, struct cluster_node *node)
{
    char name[CLUSTER_NAME_BYTES];
    struct tg_errmsg msg = {0};

    if (!node->is_coordinator) {
        fprintf(stderr, "tidegate: %s is not a coordinator\n", node->name);
        return CLI_USAGE;
    }
    memcpy(name, node->name, sizeof name);
    if (cluster_members_drop(&call->cluster, node, &msg) != 0)
        return cli_failed(&msg);
    printf("%s dropped; keeping %s/%s\n", name, call->cluster.dir, name);
    return CLI_OK;
}

/* ---- dispatch ---- */

static int find_node(struct cluster_call *call, const char *name, struct cluster_node **node)
{
    struct cluster *cluster = &call->cluster;

    if (strcmp(name, "leader") == 0 && (name = cluster_watch_leader(cluster)) == NULL) {
        fputs("tidegate: the cluster has no leader\n", stderr);
        return CLI_FAILED;
    }
    *node = cluster_dir_find(cluster, name);
    if (*node != NULL)
        return CLI_OK;
    fprintf(
        stderr,
        "tidegate: the cluster has no node '%s'; expected coordinator-N, participant-N or leader\n",
        name);
    return CLI_USAGE;
}

static int run_existing(struct cluster_call *call, const char *verb, const char *name)
{
    struct cluster_node *node = NULL;
    struct tg_errmsg msg = {0};
    int rc = CLI_OK;
    int err = cluster_dir_open(call->dir, false, &call->cluster, &msg);

    if (err == 0)
        err = cluster_json_read(&call->cluster, &msg);
    if (err != 0)
        return cli_failed(&msg);
    if (name != NULL)
        rc = find_node(call, name, &node);
    if (rc != CLI_OK)
        return rc;
    if (strcmp(verb, "status") == 0)
        return run_status(call, node);
    if (strcmp(verb, "stop") == 0)
        return run_stop(call, node);
    if (strcmp(verb, "kill") == 0)
        return run_kill(call, node);
    if (strcmp(verb, "add-coordinator") == 0)
        return run_add_coordinator(call);
    if (strcmp(verb, "drop-coordinator") == 0)
        return run_drop_coordinator(call, node);
    return run_restart(call, node);
}

static bool is_verb(const char *word)
{
    static const char *const verbs[] = {
        "start", "status", "stop", "kill", "restart", "add-coordinator", "drop-coordinator"};

    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++)
        if (strcmp(word, verbs[i]) == 0)
            return true;
    return false;
}

int cli_cluster(int argc, char **argv)
{
    struct cluster_call call = {
        .plan = {.coordinators = NODES_DEFAULT, .participants = NODES_DEFAULT},
        .cluster = {.lock_fd = -1}};
    const struct cli_flag flags[] = {
        {"dir", 'd', CLI_TEXT, &call.dir, 0, "DIR", "the cluster's directory"},
        {"coordinators", 0, CLI_UINT, &call.plan.coordinators, CLUSTER_COORDINATORS_MAX, "N",
         "start: number of coordinators (1, 3 or 5; default 3)"},
        {"participants", 0, CLI_UINT, &call.plan.participants, CLUSTER_PARTICIPANTS_MAX, "N",
         "start: number of participants (default 3)"},
        {"port-offset", 0, CLI_TEXT, &call.offset_text, 0, "N",
         "start: use other ports; a multiple of 100, or auto"},
        {"tls", 0, CLI_BOOL, &call.plan.tls, 0, NULL, "start: use TLS, with a new CA in DIR/certs"},
        {"coordinator-option", 0, CLI_LIST, &call.coordinator_options, 0, "K=V",
         "start: extra line for coordinator.conf"},
        {"participant-option", 0, CLI_LIST, &call.participant_options, 0, "K=V",
         "start: extra line for participant.conf"},
        {"rejoin", 0, CLI_BOOL, &call.rejoin, 0, NULL,
         "restart: rejoin a participant whose data is lost or outdated"},
    };
    const struct cli_usage usage = {
        "tidegate cluster COMMAND --dir DIR [NODE]",
        "Manages a cluster on this machine. DIR/cluster.json lists its addresses.\n\n"
        "  start             create a cluster in an empty DIR, or start the existing one\n"
        "  status            show the state of the nodes\n"
        "  stop              stop NODE or all nodes gracefully\n"
        "  kill              send SIGKILL to NODE\n"
        "  restart           restart NODE or all nodes, rereading their .conf files\n"
        "  add-coordinator   start and add a coordinator with a new ID\n"
        "  drop-coordinator  remove NODE, whether or not it is running\n\n"
        "NODE is coordinator-N, participant-N or leader.",
        flags, sizeof flags / sizeof flags[0]};
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    if (args.count == 0 || !is_verb(args.items[0]))
        return cli_usage_error(
            &usage,
            "expected start, status, stop, kill, restart, add-coordinator or drop-coordinator");
    bool starts = strcmp(args.items[0], "start") == 0;
    const char *name = args.count > 1 ? args.items[1] : NULL;
    if (call.dir == NULL)
        return cli_usage_error(&usage, "--dir is required");
    bool adds = strcmp(args.items[0], "add-coordinator") == 0;
    if (args.count > 2 || ((starts || adds) && name != NULL))
        return cli_usage_error(&usage, "too many arguments");
    if (strcmp(args.items[0], "kill") == 0 && name == NULL)
        return cli_usage_error(&usage, "kill requires a NODE");
    if (strcmp(args.items[0], "drop-coordinator") == 0 && name == NULL)
        return cli_usage_error(&usage, "drop-coordinator requires a NODE");
    if (call.rejoin && (strcmp(args.items[0], "restart") != 0 || name == NULL ||
                        strncmp(name, "participant-", strlen("participant-")) != 0))
        return cli_usage_error(&usage, "--rejoin applies only to restarting a participant");
    call.plan.coordinator_options = &call.coordinator_options;
    call.plan.participant_options = &call.participant_options;
    if (starts)
        rc = check_plan(&usage, &call);
    if (rc == CLI_OK)
        rc = starts ? run_start(&call) : run_existing(&call, args.items[0], name);
    cluster_dir_close(&call.cluster);
    return rc;
}
