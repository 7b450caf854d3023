/* SPDX-License-Identifier: Apache-2.0 */
/* Adds and drops coordinators of a local cluster. */
#include "client/local_cluster/cluster_members.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/coordinator_admin.h"
#include "client/local_cluster/cluster_json.h"
#include "client/local_cluster/cluster_node.h"
#include "client/local_cluster/cluster_watch.h"

enum { MEMBER_SLOTS = 10 /* consecutive ports reserved for coordinators */ };

static int open_client(const struct cluster *cluster, const struct cluster_node *except,
                       struct client **client, struct tg_errmsg *msg)
{
    char password[CLUSTER_OPTION_BYTES];
    char url[64];
    char ca_file[CLUSTER_CA_PATH_BYTES];

    for (unsigned i = 0; i < cluster->count; i++) {
        const struct cluster_node *node = &cluster->nodes[i];
        struct client_options options = {
            .url = url, .user = "root", .password = password, .timeout_ms = CLUSTER_MEMBER_MS};

        if (&cluster->nodes[i] == except || !node->is_coordinator ||
            !cluster_node_is_running(cluster, node))
            continue;
        cluster_dir_password(cluster, node, password);
        snprintf(url, sizeof url, "127.0.0.1:%u", node->http_port);
        options.ca_file = cluster_dir_ca_file(cluster, node, ca_file);
        return client_open(&options, client, msg);
    }
    return tg_fail(msg, TG_UNREACHABLE, "no other coordinator is running");
}

/* ---- add ---- */

static bool slot_is_used(const struct cluster *cluster, const struct cluster_node *node)
{
    for (unsigned i = 0; i < cluster->count; i++)
        if (cluster->nodes[i].raft_port == node->raft_port ||
            cluster->nodes[i].http_port == node->http_port)
            return true;
    return false;
}

/* Chooses the first unused slot in the cluster's port range. The last node gives the offset,
 * because `tidegate start` can change the ports of the first. */
static int choose_ports(const struct cluster *cluster, struct cluster_node *node,
                        struct tg_errmsg *msg)
{
    const struct cluster_node *last = &cluster->nodes[cluster->count - 1];
    const unsigned first_port =
        last->is_coordinator ? CLUSTER_RPC_PORT : CLUSTER_PARTICIPANT_RPC_PORT;
    const unsigned offset =
        (last->rpc_port - first_port) / CLUSTER_OFFSET_STEP * CLUSTER_OFFSET_STEP;

    for (unsigned slot = 0; slot < MEMBER_SLOTS; slot++) {
        cluster_dir_set_coordinator_ports(node, offset, slot);
        if (!slot_is_used(cluster, node))
            return cluster_dir_check_ports(node, msg);
    }
    return tg_fail(msg, TG_LIMIT, "a local cluster has ports for at most %d coordinators",
                   MEMBER_SLOTS);
}

static int create_files(const struct cluster *cluster, const struct cluster_node *node,
                        struct tg_errmsg *msg)
{
    const struct string_list own = {.items = {"advertise_host", "data_dir", "http_port", "rpc_port",
                                              "raft_port", "mysql_port", "bootstrap",
                                              "coordinators"},
                                    .count = 8};
    char path[CLUSTER_PATH_BYTES];
    struct buf conf = BUF_INIT;

    cluster_dir_path(cluster, node, "", path);
    if (access(path, F_OK) == 0)
        return tg_fail(msg, TG_EXISTS, "could not create %s: %s", path, strerror(EEXIST));
    int err = cluster_dir_copy_conf(cluster, &cluster->nodes[0], &own, NULL, &conf, msg);
    buf_append_str(&conf, "data_dir = data\nadvertise_host = 127.0.0.1\n");
    cluster_dir_print_ports(cluster, node, &conf);
    if (err == 0)
        err = cluster_dir_write_node(cluster, node, &conf, msg);
    buf_close(&conf);
    return err;
}

/* Coordinators precede participants in the list. */
static struct cluster_node *insert(struct cluster *cluster, const struct cluster_node *node)
{
    unsigned at = 0;

    while (at < cluster->count && cluster->nodes[at].is_coordinator)
        at++;
    memmove(&cluster->nodes[at + 1], &cluster->nodes[at],
            (cluster->count - at) * sizeof cluster->nodes[0]);
    cluster->nodes[at] = *node;
    cluster->count++;
    return &cluster->nodes[at];
}

static int wait_until_voter(struct client *client, const struct cluster_node *node,
                            struct tg_errmsg *msg)
{
    char text[96];

    snprintf(text, sizeof text, "%u=127.0.0.1:%u:%u:%u", node->id, node->raft_port, node->rpc_port,
             node->http_port);
    return coordinator_admin_wait(client, "add", text, 0, CLUSTER_MEMBER_MS, msg);
}

int cluster_members_add(struct cluster *cluster, struct cluster_node **node, struct tg_errmsg *msg)
{
    struct cluster_node fresh = {.is_coordinator = true};
    struct client *client = NULL;
    const struct json_value *data = NULL;
    unsigned coordinators = 0;

    for (unsigned i = 0; i < cluster->count; i++)
        coordinators += cluster->nodes[i].is_coordinator;
    if (coordinators >= CLUSTER_COORDINATORS_MAX || cluster->count == CLUSTER_NODES_MAX)
        return tg_fail(msg, TG_LIMIT, "a local cluster has at most %d coordinators",
                       CLUSTER_COORDINATORS_MAX);
    int err = open_client(cluster, NULL, &client, msg);
    if (err == 0)
        err = coordinator_admin(client, "list", NULL, &data, msg);
    if (err == 0) {
        fresh.id = (unsigned)client_json_uint(data, "next_id");
        snprintf(fresh.name, sizeof fresh.name, "coordinator-%u", fresh.id);
        err = choose_ports(cluster, &fresh, msg);
    }
    if (err == 0)
        err = create_files(cluster, &fresh, msg);
    if (err == 0)
        err = cluster_node_start(cluster, &fresh, NULL, msg);
    if (err == 0) {
        *node = insert(cluster, &fresh);
        err = cluster_json_write(cluster, msg);
    }
    if (err == 0)
        err = wait_until_voter(client, &fresh, msg);
    client_close(client);
    return err;
}

/* ---- drop ---- */

int cluster_members_drop(struct cluster *cluster, struct cluster_node *node, struct tg_errmsg *msg)
{
    struct client *client = NULL;
    const struct json_value *data = NULL;
    struct cluster_view view;
    char id[16];
    bool killed;
    int err = open_client(cluster, node, &client, msg);

    cluster_watch_poll(cluster, &view);
    const unsigned member = cluster_view_id(&view, node);
    snprintf(id, sizeof id, "%u", member != 0 ? member : node->id);
    if (err == 0)
        err = coordinator_admin(client, "drop", id, &data, msg);
    if (err == 0)
        err = coordinator_admin_wait(client, "drop", id, 0, CLUSTER_MEMBER_MS, msg);
    client_close(client);
    if (err == 0)
        err = cluster_node_stop(cluster, node, &killed, msg);
    if (err != 0)
        return err;
    cluster_dir_remove(cluster, node);
    return cluster_json_write(cluster, msg);
}
