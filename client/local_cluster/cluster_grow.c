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

/* Whether the line sets a per-node option or one that `options` overrides. */
static bool is_replaced(struct slice line, const struct string_list *options)
{
    static const char *const per_node[] = {"participant_id", "data_dir", "http_port", "rpc_port",
                                           "thrift_port"};
    size_t name = 0;

    while (name < line.len && line.data[name] != ' ' && line.data[name] != '=')
        name++;
    for (size_t i = 0; i < sizeof per_node / sizeof per_node[0]; i++)
        if (slice_equal_str(slice_of(line.data, name), per_node[i]))
            return true;
    for (size_t i = 0; i < options->count; i++)
        if (strcspn(options->items[i], "=") == name &&
            memcmp(options->items[i], line.data, name) == 0)
            return true;
    return false;
}

static void print_conf(const struct cluster_node *node, struct slice base,
                       const struct string_list *options, struct buf *out)
{
    while (base.len > 0) {
        const uint8_t *end = memchr(base.data, '\n', base.len);
        size_t len = end != NULL ? (size_t)(end - base.data) : base.len;
        size_t step = len < base.len ? len + 1 : len;

        if (len > 0 && !is_replaced(slice_of(base.data, len), options))
            buf_printf(out, "%.*s\n", (int)len, (const char *)base.data);
        base = slice_of(base.data + step, base.len - step);
    }
    buf_printf(out, "participant_id = %u\ndata_dir = data\nhttp_port = %u\nrpc_port = %u\n",
               node->id, node->http_port, node->rpc_port);
    if (node->thrift_port != 0)
        buf_printf(out, "thrift_port = %u\n", node->thrift_port);
    for (size_t i = 0; i < options->count; i++) {
        int name = (int)strcspn(options->items[i], "=");

        buf_printf(out, "%.*s = %s\n", name, options->items[i], options->items[i] + name + 1);
    }
}

static int create_files(const struct cluster *cluster, const struct cluster_node *last,
                        const struct cluster_node *node, const struct string_list *options,
                        struct tg_errmsg *msg)
{
    char path[CLUSTER_PATH_BYTES];
    struct buf base = BUF_INIT;
    struct buf conf = BUF_INIT;

    cluster_dir_conf_path(cluster, last, path);
    int err = cluster_file_read(path, CLUSTER_CONF_BYTES_MAX, &base);
    if (err != 0)
        err = tg_fail(msg, err, "could not read %s", path);
    print_conf(node, slice_of(base.data, base.len), options, &conf);
    if (err == 0)
        err = cluster_dir_write_node(cluster, node, &conf, msg);
    buf_close(&base);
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
