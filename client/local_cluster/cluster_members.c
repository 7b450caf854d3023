/* SPDX-License-Identifier: Apache-2.0 */
/* Adds and drops coordinators of a local cluster. */
#include "client/local_cluster/cluster_members.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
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

static bool is_per_node_option(const char *line)
{
    static const char *const keys[] = {
        "coordinator_id", "advertise_host", "data_dir", "http_port", "rpc_port",
        "raft_port",      "mysql_port",     "join",     "bootstrap", "coordinators"};
    size_t len = strcspn(line, " \t=\n");

    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        if (strlen(keys[i]) == len && strncmp(line, keys[i], len) == 0)
            return true;
    return false;
}

static void print_conf(const struct cluster *cluster, const struct cluster_node *node,
                       const char *base, struct buf *out)
{
    for (const char *line = base; *line != '\0';) {
        size_t len = strcspn(line, "\n");

        if (!is_per_node_option(line))
            buf_printf(out, "%.*s\n", (int)len, line);
        line += len + (line[len] == '\n');
    }
    buf_append_str(out, "data_dir = data\nadvertise_host = 127.0.0.1\n");
    cluster_dir_print_ports(cluster, node, out);
}

static int create_files(const struct cluster *cluster, const struct cluster_node *node,
                        struct tg_errmsg *msg)
{
    static const char *const folders[] = {"", "data"};
    char path[CLUSTER_PATH_BYTES];
    struct buf base = BUF_INIT;
    struct buf conf = BUF_INIT;
    int err = 0;

    for (size_t i = 0; i < sizeof folders / sizeof folders[0] && err == 0; i++) {
        cluster_dir_path(cluster, node, folders[i], path);
        if (mkdir(path, 0700) != 0)
            err = tg_fail(msg, errno == EEXIST ? TG_EXISTS : TG_IO, "could not create %s: %s", path,
                          strerror(errno));
    }
    cluster_dir_conf_path(cluster, &cluster->nodes[0], path);
    if (err == 0 && cluster_file_read(path, CLUSTER_CONF_BYTES_MAX, &base) != 0)
        err = tg_fail(msg, TG_IO, "could not read %s", path);
    if (err == 0) {
        print_conf(cluster, node, buf_cstr(&base), &conf);
        cluster_dir_conf_path(cluster, node, path);
        err =
            conf.err != 0 ? conf.err : cluster_file_write(path, slice_of(conf.data, conf.len), msg);
    }
    buf_close(&base);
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

static int next_id(struct client *client, unsigned *id, struct tg_errmsg *msg)
{
    struct json_doc *doc = NULL;
    const struct json_value *data = NULL;
    int err = coordinator_admin(client, "list", NULL, &doc, &data, msg);

    if (err == 0)
        *id = (unsigned)client_json_uint(data, "next_id");
    json_doc_close(doc);
    return err;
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
    unsigned coordinators = 0;

    for (unsigned i = 0; i < cluster->count; i++)
        coordinators += cluster->nodes[i].is_coordinator;
    if (coordinators >= CLUSTER_COORDINATORS_MAX || cluster->count == CLUSTER_NODES_MAX)
        return tg_fail(msg, TG_LIMIT, "a local cluster has at most %d coordinators",
                       CLUSTER_COORDINATORS_MAX);
    int err = open_client(cluster, NULL, &client, msg);
    if (err == 0)
        err = next_id(client, &fresh.id, msg);
    if (err == 0) {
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
    struct json_doc *doc = NULL;
    const struct json_value *data = NULL;
    struct cluster_view view;
    char id[16];
    bool killed;
    int err = open_client(cluster, node, &client, msg);

    cluster_watch_poll(cluster, &view);
    const unsigned member = cluster_view_id(&view, node);
    snprintf(id, sizeof id, "%u", member != 0 ? member : node->id);
    if (err == 0)
        err = coordinator_admin(client, "drop", id, &doc, &data, msg);
    json_doc_close(doc);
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
