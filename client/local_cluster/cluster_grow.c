/* SPDX-License-Identifier: Apache-2.0 */
/* Adds a participant to a local cluster. */
#include "client/local_cluster/cluster_grow.h"

#include <stdio.h>
#include <string.h>

#include "client/local_cluster/cluster_json.h"
#include "client/local_cluster/cluster_node.h"
#include "client/local_cluster/cluster_watch.h"

/* Returns the participant with the highest id, whose configuration serves as the template. */
static const struct cluster_node *find_last(const struct cluster *cluster)
{
    const struct cluster_node *last = NULL;

    for (unsigned i = 0; i < cluster->count; i++)
        if (!cluster->nodes[i].is_coordinator && (last == NULL || cluster->nodes[i].id > last->id))
            last = &cluster->nodes[i];
    return last;
}

static int create_files(const struct cluster *cluster, const struct cluster_node *last,
                        const struct cluster_node *node, const struct string_list *options,
                        struct tg_errmsg *msg)
{
    const struct string_list own = {
        .items = {"participant_id", "data_dir", "http_port", "rpc_port", "thrift_port"},
        .count = 5};
    struct buf conf = BUF_INIT;
    int err = cluster_dir_copy_conf(cluster, last, &own, options, &conf, msg);

    buf_printf(&conf, "participant_id = %u\ndata_dir = data\nhttp_port = %u\nrpc_port = %u\n",
               node->id, node->http_port, node->rpc_port);
    if (node->thrift_port != 0)
        buf_printf(&conf, "thrift_port = %u\n", node->thrift_port);
    cluster_dir_print_options(options, &conf);
    if (err == 0)
        err = cluster_dir_write_node(cluster, node, &conf, msg);
    buf_close(&conf);
    return err;
}

/* Chooses the next id and its ports. An id whose directory has data belonged to a dropped
 * participant and cannot be reused. */
static void set_next(const struct cluster *cluster, const struct cluster_node *last,
                     struct cluster_node *node)
{
    unsigned shift = 0;

    do {
        shift++;
        *node = (struct cluster_node){.id = last->id + shift,
                                      .http_port = (uint16_t)(last->http_port + shift),
                                      .rpc_port = (uint16_t)(last->rpc_port + shift)};
        if (last->thrift_port != 0)
            node->thrift_port = (uint16_t)(last->thrift_port + shift);
        snprintf(node->name, sizeof node->name, "participant-%u", node->id);
    } while (node->id < CLUSTER_PARTICIPANTS_MAX && cluster_dir_has_data(cluster, node));
}

/* Stops a node that failed to start. If it never registered, it is also removed from the list;
 * otherwise it would fail the next start and become the next template. */
static void roll_back(struct cluster *cluster, struct cluster_node *node, int err)
{
    struct cluster_view view;
    bool killed;

    cluster_node_stop(cluster, node, &killed, NULL);
    cluster_watch_poll(cluster, &view);
    if (err != TG_TIMEOUT && cluster_view_id(&view, node) == 0)
        cluster_dir_remove(cluster, node);
    cluster_json_write(cluster, NULL);
}

static int grow(struct cluster *cluster, const struct string_list *options,
                struct cluster_node **node, struct buf *log, struct tg_errmsg *msg)
{
    const struct cluster_node *last = find_last(cluster);
    int culprit;

    if (last == NULL || last->id >= CLUSTER_PARTICIPANTS_MAX || cluster->count == CLUSTER_NODES_MAX)
        return tg_fail(msg, TG_LIMIT, "a local cluster has at most %d participants",
                       CLUSTER_PARTICIPANTS_MAX);
    *node = &cluster->nodes[cluster->count];
    set_next(cluster, last, *node);
    int err = cluster_dir_check_ports(*node, msg);
    if (err == 0)
        err = create_files(cluster, last, *node, options, msg);
    if (err != 0)
        return err;
    cluster->count++;
    err = cluster_node_start(cluster, *node, NULL, msg);
    if (err == 0)
        err = cluster_json_write(cluster, msg);
    if (err == 0)
        err = cluster_watch_wait(cluster, *node, &culprit, msg);
    if (err != 0) {
        cluster_node_log_tail(cluster, *node, log);
        roll_back(cluster, *node, err);
    }
    return err;
}

int cluster_grow(const char *dir, const struct string_list *options, struct cluster_node *node,
                 struct buf *log, struct tg_errmsg *msg)
{
    struct cluster cluster = {.lock_fd = -1};
    struct cluster_node *added = NULL;
    int err = 0;

    for (size_t i = 0; i < options->count && err == 0; i++)
        if (strchr(options->items[i], '=') == NULL || strpbrk(options->items[i], "\r\n") != NULL)
            err = tg_fail(msg, TG_INVALID, "'%s' is not key=value", options->items[i]);
    if (err == 0)
        err = cluster_dir_open(dir, false, &cluster, msg);
    if (err == 0)
        err = cluster_json_read(&cluster, msg);
    if (err == 0)
        err = grow(&cluster, options, &added, log, msg);
    if (err == 0)
        *node = *added;
    cluster_dir_close(&cluster);
    return err;
}
