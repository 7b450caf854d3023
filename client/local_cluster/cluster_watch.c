/* SPDX-License-Identifier: Apache-2.0 */
/* Queries the status of a local cluster and waits for readiness. */
#include "client/local_cluster/cluster_watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/client.h"
#include "client/local_cluster/cluster_json.h"
#include "client/local_cluster/cluster_node.h"
#include "common/base/clock.h"

enum { STATUS_FENCED = 3 };

static int http_get(const struct cluster *cluster, const struct cluster_node *node,
                    const char *path, struct http_reply *reply)
{
    char address[32];
    char ca_file[CLUSTER_CA_PATH_BYTES];
    char password[CLUSTER_OPTION_BYTES];
    struct client *client;

    memset(reply, 0, sizeof *reply);
    snprintf(address, sizeof address, "127.0.0.1:%u", node->http_port);
    cluster_dir_password(cluster, node, password);
    struct client_options options = {.url = address,
                                     .user = "root",
                                     .password = password,
                                     .timeout_ms = CLUSTER_REQUEST_MS,
                                     .ca_file = cluster_dir_ca_file(cluster, node, ca_file)};
    int err = client_open(&options, &client, NULL);
    if (err != 0)
        return err;
    err = client_request(client, "GET", path, NULL, NULL, 0, reply, NULL);
    client_close(client);
    return err;
}

static bool is_ok(const struct cluster *cluster, const struct cluster_node *node, const char *path)
{
    struct http_reply reply;
    bool ok = http_get(cluster, node, path, &reply) == 0 && reply.status == 200;

    http_reply_close(&reply);
    return ok;
}

static bool responds(const struct cluster *cluster, const struct cluster_node *node)
{
    return is_ok(cluster, node, node->is_coordinator ? "/" : "/api/health");
}

bool cluster_watch_serves(const struct cluster *cluster, const struct cluster_node *node)
{
    return node->is_coordinator ? responds(cluster, node) : is_ok(cluster, node, "/api/ready");
}

static void parse_coordinators(const struct json_value *list, struct cluster_view *view)
{
    const struct json_value *node;
    struct json_iter iter;

    json_iter_init(&iter, list);
    for (unsigned i = 0; i < CLUSTER_COORDINATORS_MAX && json_iter_element(&iter, &node); i++) {
        view->coordinators[i].id = (unsigned)client_json_uint(node, "id");
        view->coordinators[i].http_port = cluster_json_port(node, "http");
        view->lists_leader |= view->coordinators[i].id == view->leader;
    }
}

static void parse_participants(const struct json_value *list, struct cluster_view *view)
{
    JSON_FOR_EACH (node, list) {
        uint64_t id = client_json_uint(node, "id");

        if (id > CLUSTER_NODES_MAX)
            continue;
        view->participant[id] = true;
        view->alive[id] = json_value_bool(json_value_get(node, "alive"));
    }
}

static bool parse_view(const struct json_value *data, struct cluster_view *view)
{
    const struct json_value *cluster = json_value_get(data, "cluster");
    const struct json_value *transactions = json_value_get(cluster, "transactions");

    view->leader = (unsigned)client_json_uint(cluster, "leader");
    view->open = client_json_uint(transactions, "open");
    view->publishing = client_json_uint(transactions, "publishing");
    view->finished = client_json_uint(transactions, "finished");
    view->replicas_behind = client_json_uint(cluster, "replicas_behind");
    parse_coordinators(json_value_get(data, "coordinators"), view);
    parse_participants(json_value_get(cluster, "participants"), view);
    return view->leader != 0;
}

unsigned cluster_view_id(const struct cluster_view *view, const struct cluster_node *node)
{
    if (!node->is_coordinator)
        return view->participant[node->id] ? node->id : 0;
    for (unsigned i = 0; i < CLUSTER_COORDINATORS_MAX; i++)
        if (view->coordinators[i].http_port == node->http_port)
            return view->coordinators[i].id;
    return 0;
}

bool cluster_view_lacks(const struct cluster_view *view, const struct cluster_node *node)
{
    return view->lists_leader && cluster_view_id(view, node) == 0;
}

/* Fills the view from one coordinator. Returns false unless it knows the leader. */
static bool fetch_view(const struct cluster *cluster, const struct cluster_node *node,
                       struct cluster_view *view)
{
    struct http_reply reply;
    struct json_doc *doc = NULL;
    const struct json_value *data;
    bool ok = http_get(cluster, node, "/api/cluster", &reply) == 0 &&
              client_envelope(&reply, &doc, &data, NULL) == 0 && parse_view(data, view);

    json_doc_close(doc);
    http_reply_close(&reply);
    return ok;
}

void cluster_watch_poll(const struct cluster *cluster, struct cluster_view *view)
{
    bool fetched = false;

    memset(view, 0, sizeof *view);
    for (unsigned i = 0; i < cluster->count; i++) {
        const struct cluster_node *node = &cluster->nodes[i];

        /* Another cluster, such as the original of a copy, may be using the same ports. */
        if (!cluster_node_is_running(cluster, node))
            continue;
        view->responds[i] = responds(cluster, node);
        if (view->responds[i] && node->is_coordinator && !fetched)
            fetched = fetch_view(cluster, node, view);
    }
}

const char *cluster_watch_leader(const struct cluster *cluster)
{
    struct cluster_view view;

    cluster_watch_poll(cluster, &view);
    for (unsigned i = 0; i < cluster->count && cluster->nodes[i].is_coordinator; i++)
        if (view.leader != 0 && cluster_view_id(&view, &cluster->nodes[i]) == view.leader)
            return cluster->nodes[i].name;
    return NULL;
}

/* ---- waiting ---- */

static bool is_selected(const struct cluster *cluster, unsigned i, const struct cluster_node *only)
{
    return only == NULL || only == &cluster->nodes[i];
}

/* Whether the node has exited as a dropped one does. A participant must be our own child. */
static bool was_refused(const struct cluster *cluster, const struct cluster_node *node)
{
    int status = 0;

    if (node->is_coordinator)
        return cluster_dir_is_retired(cluster, node);
    return node->pid > 1 && waitpid((pid_t)node->pid, &status, WNOHANG) > 0 && WIFEXITED(status) &&
           WEXITSTATUS(status) == STATUS_FENCED;
}

static int find_exited(const struct cluster *cluster, const struct cluster_node *only)
{
    for (unsigned i = 0; i < cluster->count; i++)
        if (is_selected(cluster, i, only) && !cluster_node_is_running(cluster, &cluster->nodes[i]))
            return (int)i;
    return -1;
}

/* The coordinators that the leader has recorded as members, and has heard from. */
static unsigned count_members(const struct cluster *cluster)
{
    struct http_reply reply;
    struct json_doc *doc = NULL;
    const struct json_value *data;
    unsigned count = 0;

    if (http_get(cluster, &cluster->nodes[0], "/api/coordinators", &reply) == 0 &&
        client_envelope(&reply, &doc, &data, NULL) == 0) {
        JSON_FOR_EACH (member, json_value_get(data, "coordinators"))
            count += json_value_bool(json_value_get(member, "alive"));
    }
    json_doc_close(doc);
    http_reply_close(&reply);
    return count;
}

/* Returns the index of the first node that is not ready, or -1. */
static int find_unready(const struct cluster *cluster, const struct cluster_node *only)
{
    struct cluster_view view;

    memset(&view, 0, sizeof view);
    for (unsigned i = 0; i < cluster->count; i++)
        if (is_selected(cluster, i, only) && !responds(cluster, &cluster->nodes[i]))
            return (int)i;
    for (unsigned i = 0; i < cluster->count; i++)
        if (cluster->nodes[i].is_coordinator && is_selected(cluster, i, only) &&
            !fetch_view(cluster, &cluster->nodes[i], &view))
            return (int)i;
    for (unsigned i = 0; i < cluster->count && view.leader == 0; i++)
        if (cluster->nodes[i].is_coordinator &&
            cluster_node_is_running(cluster, &cluster->nodes[i]))
            fetch_view(cluster, &cluster->nodes[i], &view);
    for (unsigned i = 0; i < cluster->count; i++)
        if (!cluster->nodes[i].is_coordinator && is_selected(cluster, i, only) &&
            !view.alive[cluster->nodes[i].id])
            return (int)i;
    if (only != NULL || !cluster_dir_is_forming(cluster))
        return -1;
    const unsigned members = count_members(cluster);
    return members < cluster->count && cluster->nodes[members].is_coordinator ? (int)members : -1;
}

int cluster_watch_wait(const struct cluster *cluster, const struct cluster_node *only, int *culprit,
                       struct tg_errmsg *msg)
{
    uint64_t until = clock_monotonic_ms(clock_system()) + CLUSTER_WAIT_MS;

    for (;;) {
        *culprit = find_exited(cluster, only);
        if (*culprit >= 0)
            return tg_fail(msg,
                           was_refused(cluster, &cluster->nodes[*culprit]) ? TG_REFUSED : TG_CLOSED,
                           "%s exited unexpectedly", cluster->nodes[*culprit].name);
        *culprit = find_unready(cluster, only);
        if (*culprit < 0)
            return 0;
        if (clock_monotonic_ms(clock_system()) >= until)
            return tg_fail(msg, TG_TIMEOUT, "%s is not ready after %d s",
                           cluster->nodes[*culprit].name, CLUSTER_WAIT_MS / 1000);
        usleep(CLUSTER_STEP_MS * 1000);
    }
}
