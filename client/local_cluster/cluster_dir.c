/* SPDX-License-Identifier: Apache-2.0 */
/* The directory of a local cluster. */
#include "client/local_cluster/cluster_dir.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/certificates.h"
#include "client/local_cluster/cluster_json.h"
#include "common/base/ascii.h"
#include "common/base/buf.h"
#include "common/base/config.h"
#include "common/base/random.h"
#include "common/base/secret.h"
#include "common/base/whole_file.h"

enum { LOCK_WAIT_MS = 30000, LOCK_STEP_MS = 20, SECRET_BYTES = 24, AUTO_START_STEPS = 200 };

/* ---- the directory and its lock ---- */

static int take_lock(struct cluster *cluster, struct tg_errmsg *msg)
{
    char path[CLUSTER_PATH_BYTES];

    snprintf(path, sizeof path, "%s/lock", cluster->dir);
    cluster->lock_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (cluster->lock_fd < 0)
        return tg_fail(msg, TG_IO, "%s: %s", path, strerror(errno));
    for (int waited = 0; flock(cluster->lock_fd, LOCK_EX | LOCK_NB) != 0; waited += LOCK_STEP_MS) {
        if (lseek(cluster->lock_fd, 0, SEEK_END) > 0)
            return tg_fail(msg, TG_BUSY,
                           "%s is in use by a running tidegate start; stop that first",
                           cluster->dir);
        if (waited >= LOCK_WAIT_MS)
            return tg_fail(msg, TG_BUSY, "%s is locked by another tidegate command", cluster->dir);
        usleep(LOCK_STEP_MS * 1000);
    }
    (void)!ftruncate(cluster->lock_fd, 0);
    return 0;
}

void cluster_dir_set_foreground(struct cluster *cluster)
{
    cluster->foreground = true;
    (void)!ftruncate(cluster->lock_fd, 1);
}

/* An unreadable directory does not count as empty. */
static bool is_empty(const char *path)
{
    DIR *dir = opendir(path);
    struct dirent *entry;
    bool empty = true;

    if (dir == NULL)
        return errno == ENOENT;
    errno = 0;
    while ((entry = readdir(dir)) != NULL)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            strcmp(entry->d_name, "lock") != 0 && strcmp(entry->d_name, "lost+found") != 0)
            empty = false;
    empty = empty && errno == 0;
    closedir(dir);
    return empty;
}

int cluster_dir_open(const char *path, bool make, struct cluster *cluster, struct tg_errmsg *msg)
{
    char full[PATH_MAX];
    char json[CLUSTER_PATH_BYTES];
    struct stat status;

    memset(cluster, 0, sizeof *cluster);
    cluster->lock_fd = -1;
    if (make && mkdir(path, 0700) != 0 && errno != EEXIST)
        return tg_fail(msg, TG_IO, "could not create %s: %s%s", path, strerror(errno),
                       errno == ENOENT ? "; create its parent or mount its disk" : "");
    if (realpath(path, full) == NULL)
        return tg_fail(msg, errno == ENOENT ? TG_NOT_FOUND : TG_IO, "%s: %s", path,
                       strerror(errno));
    if (strlen(full) >= sizeof cluster->dir)
        return tg_fail(msg, TG_TOO_LARGE, "the path of %s is too long", path);
    memcpy(cluster->dir, full, strlen(full) + 1);
    if (stat(full, &status) == 0 && !S_ISDIR(status.st_mode))
        return tg_fail(msg, TG_INVALID, "%s is not a directory", cluster->dir);
    if (make && access(full, R_OK | W_OK | X_OK) != 0)
        return tg_fail(msg, TG_IO, "could not use %s: %s; it must be writable by user %u",
                       cluster->dir, strerror(errno), (unsigned)getuid());
    /* Do not create a lock file in an unrelated directory. */
    snprintf(json, sizeof json, "%s/" CLUSTER_JSON_NAME, cluster->dir);
    if (access(json, F_OK) != 0 && !make)
        return tg_fail(msg, TG_NOT_FOUND, "there is no cluster in %s (no cluster.json)",
                       cluster->dir);
    if (access(json, F_OK) != 0 && !is_empty(cluster->dir))
        return tg_fail(msg, TG_INVALID, "%s is not empty and does not contain a cluster",
                       cluster->dir);
    /* Best effort: it may belong to another user, and everything created in it is private. */
    if (make)
        (void)chmod(cluster->dir, 0700);
    return take_lock(cluster, msg);
}

void cluster_dir_close(struct cluster *cluster)
{
    if (cluster->lock_fd >= 0)
        close(cluster->lock_fd);
    cluster->lock_fd = -1;
}

void cluster_dir_path(const struct cluster *cluster, const struct cluster_node *node,
                      const char *file, char out[CLUSTER_PATH_BYTES])
{
    snprintf(out, CLUSTER_PATH_BYTES, "%s/%s%s%s", cluster->dir, node->name,
             file[0] != '\0' ? "/" : "", file);
}

struct cluster_node *cluster_dir_find(struct cluster *cluster, const char *name)
{
    for (unsigned i = 0; i < cluster->count; i++)
        if (strcmp(cluster->nodes[i].name, name) == 0)
            return &cluster->nodes[i];
    return NULL;
}

void cluster_dir_remove(struct cluster *cluster, struct cluster_node *node)
{
    size_t following = (size_t)(cluster->nodes + cluster->count - (node + 1));

    memmove(node, node + 1, following * sizeof *node);
    cluster->count--;
}

bool cluster_dir_has_data(const struct cluster *cluster, const struct cluster_node *node)
{
    char path[CLUSTER_PATH_BYTES];

    cluster_dir_path(cluster, node, "data", path);
    return !is_empty(path);
}

bool cluster_dir_is_retired(const struct cluster *cluster, const struct cluster_node *node)
{
    char log[CLUSTER_PATH_BYTES], retired[CLUSTER_PATH_BYTES];

    cluster_dir_path(cluster, node, "data/raft", log);
    cluster_dir_path(cluster, node, "data/raft.removed", retired);
    return access(retired, F_OK) == 0 && access(log, F_OK) != 0;
}

bool cluster_dir_is_new(const struct cluster *cluster)
{
    for (unsigned i = 0; i < cluster->count; i++)
        if (cluster->nodes[i].is_coordinator && cluster_dir_has_data(cluster, &cluster->nodes[i]))
            return false;
    return true;
}

static void forming_path(const struct cluster *cluster, char out[CLUSTER_PATH_BYTES])
{
    snprintf(out, CLUSTER_PATH_BYTES, "%s/forming", cluster->dir);
}

bool cluster_dir_is_forming(const struct cluster *cluster)
{
    char path[CLUSTER_PATH_BYTES];

    forming_path(cluster, path);
    return access(path, F_OK) == 0;
}

void cluster_dir_formed(const struct cluster *cluster)
{
    char path[CLUSTER_PATH_BYTES];

    forming_path(cluster, path);
    unlink(path);
}

void cluster_dir_conf_path(const struct cluster *cluster, const struct cluster_node *node,
                           char out[CLUSTER_PATH_BYTES])
{
    cluster_dir_path(cluster, node, node->is_coordinator ? "coordinator.conf" : "participant.conf",
                     out);
}

int cluster_dir_check_conf(const struct cluster *cluster, const struct cluster_node *node,
                           struct tg_errmsg *msg)
{
    char path[CLUSTER_PATH_BYTES];

    cluster_dir_conf_path(cluster, node, path);
    if (access(path, F_OK) == 0 || errno != ENOENT)
        return 0;
    return tg_fail(
        msg, TG_NOT_FOUND,
        "%s does not exist; put back the directory of %s, or start empty with another --dir", path,
        node->name);
}

void cluster_dir_option(const struct cluster *cluster, const struct cluster_node *node,
                        const char *key, char out[CLUSTER_OPTION_BYTES])
{
    char path[CLUSTER_PATH_BYTES];
    struct buf text = BUF_INIT;
    size_t key_len = strlen(key);

    out[0] = '\0';
    cluster_dir_conf_path(cluster, node, path);
    const char *line = NULL;
    if (cluster_file_read(path, CLUSTER_CONF_BYTES_MAX, &text) == 0)
        line = buf_cstr(&text);
    for (; line != NULL; line = strchr(line, '\n')) {
        line += *line == '\n';
        if (strncmp(line, key, key_len) != 0)
            continue;
        const char *value = line + key_len + strspn(line + key_len, " \t");
        if (*value != '=')
            continue;
        value += 1 + strspn(value + 1, " \t");
        snprintf(out, CLUSTER_OPTION_BYTES, "%.*s", (int)strcspn(value, "\r\n"), value);
    }
    buf_close(&text);
}

const char *cluster_dir_ca_file(const struct cluster *cluster, const struct cluster_node *node,
                                char out[CLUSTER_CA_PATH_BYTES])
{
    const char *inherited = cluster->foreground ? config_getenv("tls_ca_file") : NULL;
    char value[CLUSTER_OPTION_BYTES];

    if (inherited != NULL) {
        snprintf(out, CLUSTER_CA_PATH_BYTES, "%s", inherited);
        return out;
    }
    cluster_dir_option(cluster, node, "tls_ca_file", value);
    if (value[0] == '/')
        snprintf(out, CLUSTER_CA_PATH_BYTES, "%s", value);
    else if (strncmp(value, "../", 3) == 0)
        snprintf(out, CLUSTER_CA_PATH_BYTES, "%s/%s", cluster->dir, value + 3);
    else
        snprintf(out, CLUSTER_CA_PATH_BYTES, "%s/%s/%s", cluster->dir, node->name, value);
    return value[0] != '\0' ? out : NULL;
}

void cluster_dir_password(const struct cluster *cluster, const struct cluster_node *node,
                          char out[CLUSTER_OPTION_BYTES])
{
    const char *inherited = getenv("TIDEGATE_ROOT_PASSWORD");
    char file[CLUSTER_OPTION_BYTES], path[CLUSTER_PATH_BYTES + CLUSTER_OPTION_BYTES];

    cluster_dir_option(cluster, node, "root_password", out);
    cluster_dir_option(cluster, node, "root_password_file", file);
    if (file[0] != '\0') {
        cluster_dir_conf_path(cluster, node, path);
        strcpy(file[0] == '/' ? path : strrchr(path, '/') + 1, file);
        if (secret_read(path, "root_password", out, CLUSTER_OPTION_BYTES, NULL) != 0)
            out[0] = '\0';
    } else if (out[0] == '\0' && inherited != NULL) {
        snprintf(out, CLUSTER_OPTION_BYTES, "%s", inherited);
    }
}

/* ---- ports ---- */

void cluster_dir_set_coordinator_ports(struct cluster_node *node, unsigned offset, unsigned slot)
{
    node->http_port = (uint16_t)(CLUSTER_HTTP_PORT + offset + slot);
    node->rpc_port = (uint16_t)(CLUSTER_RPC_PORT + offset + slot);
    node->raft_port = (uint16_t)(CLUSTER_RAFT_PORT + offset + slot);
    node->mysql_port =
        (uint16_t)((offset == 0 ? CLUSTER_MYSQL_PORT : CLUSTER_OFFSET_MYSQL_PORT + offset) + slot);
}

void cluster_dir_set_node(struct cluster_node *node, bool is_coordinator, unsigned id,
                          uint64_t offset)
{
    unsigned shift = (unsigned)offset + id - 1;

    *node = (struct cluster_node){.is_coordinator = is_coordinator, .id = id};
    snprintf(node->name, sizeof node->name, "%s-%u", is_coordinator ? "coordinator" : "participant",
             id);
    if (is_coordinator) {
        cluster_dir_set_coordinator_ports(node, (unsigned)offset, id - 1);
    } else {
        node->http_port = (uint16_t)(CLUSTER_PARTICIPANT_HTTP_PORT + shift);
        node->rpc_port = (uint16_t)(CLUSTER_PARTICIPANT_RPC_PORT + shift);
        node->thrift_port =
            (uint16_t)((offset == 0 ? CLUSTER_THRIFT_PORT : CLUSTER_OFFSET_THRIFT_PORT) + shift);
    }
}

static void set_nodes(struct cluster *cluster, const struct cluster_plan *plan, uint64_t offset)
{
    cluster->count = 0;
    for (unsigned i = 1; i <= plan->coordinators; i++)
        cluster_dir_set_node(&cluster->nodes[cluster->count++], true, i, offset);
    for (unsigned i = 1; i <= plan->participants; i++)
        cluster_dir_set_node(&cluster->nodes[cluster->count++], false, i, offset);
    for (unsigned i = 0; i < cluster->count && plan->tls; i++)
        cluster->nodes[i].thrift_port = 0; /* it would be plain */
}

static bool port_is_free(uint16_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int one = 1;

    if (fd < 0)
        return true;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    bool is_free =
        bind(fd, (struct sockaddr *)&address, sizeof address) == 0 || errno != EADDRINUSE;
    close(fd);
    return is_free;
}

int cluster_dir_check_ports(const struct cluster_node *node, struct tg_errmsg *msg)
{
    static const char *const names[] = {"HTTP", "RPC", "raft", "MySQL", "Thrift"};
    const uint16_t ports[] = {node->http_port, node->rpc_port, node->raft_port, node->mysql_port,
                              node->thrift_port};

    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++)
        if (ports[i] != 0 && !port_is_free(ports[i]))
            return tg_fail(
                msg, TG_EXISTS,
                "port %u (%s port of %s) is in use; free it or choose another --port-offset",
                ports[i], names[i], node->name);
    return 0;
}

static int find_offset(const struct cluster_plan *plan, uint64_t *offset, struct tg_errmsg *msg)
{
    const uint64_t start = 1 + random_below(random_system(), AUTO_START_STEPS);
    const uint64_t steps = CLUSTER_OFFSET_MAX / CLUSTER_OFFSET_STEP + 1;
    struct cluster cluster;

    for (uint64_t i = 0; i < steps; i++) {
        bool is_free = true;

        *offset = (start + i) % steps * CLUSTER_OFFSET_STEP;
        set_nodes(&cluster, plan, *offset);
        for (unsigned n = 0; n < cluster.count && is_free; n++)
            is_free = cluster_dir_check_ports(&cluster.nodes[n], NULL) == 0;
        if (is_free)
            return 0;
    }
    return tg_fail(msg, TG_NOT_FOUND, "could not find a port offset whose ports are all free");
}

int cluster_dir_parse_offset(const char *text, struct cluster_plan *plan, struct tg_errmsg *msg)
{
    if (text == NULL)
        return 0;
    if (strcmp(text, "auto") == 0)
        return find_offset(plan, &plan->port_offset, msg);
    if (!ascii_parse_uint(text, 0, CLUSTER_OFFSET_MAX, &plan->port_offset) ||
        plan->port_offset % CLUSTER_OFFSET_STEP != 0)
        return tg_fail(msg, TG_INVALID, "--port-offset must be a multiple of %d up to %d, or auto",
                       CLUSTER_OFFSET_STEP, CLUSTER_OFFSET_MAX);
    return 0;
}

/* ---- a new cluster ---- */

void cluster_dir_print_ports(const struct cluster *cluster, const struct cluster_node *node,
                             struct buf *out)
{
    buf_printf(out, "http_port = %u\nrpc_port = %u\n", node->http_port, node->rpc_port);
    if (node->is_coordinator)
        buf_printf(out, "raft_port = %u\nmysql_port = %u\n", node->raft_port, node->mysql_port);
    if (node->thrift_port != 0)
        buf_printf(out, "thrift_port = %u\n", node->thrift_port);
    buf_append_str(out, "coordinators = ");
    for (unsigned i = 0; i < cluster->count && cluster->nodes[i].is_coordinator; i++)
        buf_printf(out, "%s127.0.0.1:%u", i > 0 ? "," : "", cluster->nodes[i].rpc_port);
    buf_append_str(out, "\n");
}

void cluster_dir_print_options(const struct string_list *options, struct buf *out)
{
    for (size_t i = 0; options != NULL && i < options->count; i++) {
        const char *equals = strchr(options->items[i], '=');
        int name = (int)strcspn(options->items[i], "=");

        buf_printf(out, "%.*s = %s\n", name, options->items[i], equals != NULL ? equals + 1 : "");
    }
}

static void print_conf(const struct cluster *cluster, const struct cluster_node *node,
                       const struct cluster_plan *plan, const char *secret, struct buf *out)
{
    buf_append_str(out, "# Written by tidegate; read again at every start.\n");
    buf_append_str(out, "data_dir = data\nhost = 127.0.0.1\n");
    if (node->is_coordinator)
        buf_append_str(out, "advertise_host = 127.0.0.1\n");
    else /* participants register in any order, but their directories are named after their ids */
        buf_printf(out, "participant_id = %u\n", node->id);
    cluster_dir_print_ports(cluster, node, out);
    buf_printf(out, "cluster_secret = %s\n", secret);
    if (plan->tls)
        buf_append_str(out, "tls_ca_file = ../certs/ca.crt\ntls_cert_file = ../certs/node.crt\n"
                            "tls_key_file = ../certs/node.key\n");
    cluster_dir_print_options(
        node->is_coordinator ? plan->coordinator_options : plan->participant_options, out);
}

static int make_directory(const char *path, struct tg_errmsg *msg)
{
    if (mkdir(path, 0700) != 0 && errno != EEXIST)
        return tg_fail(msg, TG_IO, "could not create %s: %s", path, strerror(errno));
    return 0;
}

int cluster_dir_write_node(const struct cluster *cluster, const struct cluster_node *node,
                           const struct buf *conf, struct tg_errmsg *msg)
{
    char path[CLUSTER_PATH_BYTES];

    if (conf->err != 0)
        return tg_fail(msg, conf->err, "out of memory");
    cluster_dir_path(cluster, node, "", path);
    int err = make_directory(path, msg);
    cluster_dir_path(cluster, node, "data", path);
    if (err == 0)
        err = make_directory(path, msg);
    cluster_dir_conf_path(cluster, node, path);
    return err != 0 ? err : cluster_file_write(path, slice_of(conf->data, conf->len), msg);
}

static int make_certificates(const struct cluster *cluster, struct tg_errmsg *msg)
{
    static const char *const hosts[] = {"localhost", "127.0.0.1", "::1"};
    char dir[CLUSTER_PATH_BYTES];
    const struct certificate_request request = {.dir = dir,
                                                .name = "node",
                                                .hosts = hosts,
                                                .host_count = sizeof hosts / sizeof hosts[0],
                                                .days = CERTIFICATE_NODE_DAYS,
                                                .overwrite = true};

    snprintf(dir, sizeof dir, "%s/certs", cluster->dir);
    int err = certificate_create_ca(dir, CERTIFICATE_CA_DAYS, msg);
    /* The CA exists if an earlier start failed. */
    return err != 0 && err != TG_EXISTS ? err : certificate_create_node(&request, msg);
}

int cluster_dir_make(struct cluster *cluster, const struct cluster_plan *plan,
                     struct tg_errmsg *msg)
{
    uint8_t random[SECRET_BYTES];
    char secret[SECRET_BYTES * 2 + 1];
    char marker[CLUSTER_PATH_BYTES];

    set_nodes(cluster, plan, plan->port_offset);
    random_fill(random_system(), random, sizeof random);
    ascii_print_hex(random, sizeof random, secret);
    for (unsigned i = 0; i < cluster->count; i++) {
        struct buf conf = BUF_INIT;

        print_conf(cluster, &cluster->nodes[i], plan, secret, &conf);
        int err = cluster_dir_write_node(cluster, &cluster->nodes[i], &conf, msg);
        buf_close(&conf);
        if (err != 0)
            return err;
    }
    forming_path(cluster, marker);
    int err = plan->tls ? make_certificates(cluster, msg) : 0;
    if (err == 0)
        err = cluster_file_write(marker, slice_of("", 0), msg);
    return err != 0 ? err : cluster_json_write(cluster, msg);
}

/* ---- changing ports ---- */

static bool sets_any(const char *line, const struct string_list *keys)
{
    const size_t len = strcspn(line, " \t=\n");

    for (size_t i = 0; keys != NULL && i < keys->count; i++)
        if (strcspn(keys->items[i], "=") == len && strncmp(line, keys->items[i], len) == 0)
            return true;
    return false;
}

int cluster_dir_copy_conf(const struct cluster *cluster, const struct cluster_node *node,
                          const struct string_list *without, const struct string_list *options,
                          struct buf *out, struct tg_errmsg *msg)
{
    char path[CLUSTER_PATH_BYTES];
    struct buf old = BUF_INIT;

    cluster_dir_conf_path(cluster, node, path);
    const char *line =
        cluster_file_read(path, CLUSTER_CONF_BYTES_MAX, &old) == 0 ? buf_cstr(&old) : NULL;
    const int err = line != NULL ? 0 : tg_fail(msg, TG_IO, "could not read %s", path);
    for (size_t len; line != NULL && *line != '\0'; line += len + (line[len] == '\n')) {
        len = strcspn(line, "\n");
        if (!sets_any(line, without) && !sets_any(line, options))
            buf_printf(out, "%.*s\n", (int)len, line);
    }
    buf_close(&old);
    return err;
}

static int sync_path(const char *path, struct tg_errmsg *msg)
{
    const int error = whole_file_write(open(path, O_RDONLY | O_CLOEXEC), slice_of(NULL, 0));

    return error != 0 ? tg_fail(msg, TG_IO, "could not sync %s: %s", path, strerror(error)) : 0;
}

static int save_node_ports(const struct cluster *cluster, const struct cluster_node *node,
                           struct tg_errmsg *msg)
{
    const struct string_list ports = {.items = {"http_port", "rpc_port", "raft_port", "mysql_port",
                                                "thrift_port", "coordinators"},
                                      .count = 6};
    struct buf conf = BUF_INIT;
    int err = cluster_dir_copy_conf(cluster, node, &ports, NULL, &conf, msg);

    cluster_dir_print_ports(cluster, node, &conf);
    if (err == 0)
        err = cluster_dir_write_node(cluster, node, &conf, msg);
    buf_close(&conf);
    return err;
}

static bool has_same_ports(const struct cluster_node *a, const struct cluster_node *b)
{
    return a->http_port == b->http_port && a->rpc_port == b->rpc_port &&
           a->raft_port == b->raft_port && a->mysql_port == b->mysql_port &&
           a->thrift_port == b->thrift_port;
}

/* Writes nothing without need, because a node must be able to start on a full disk. */
int cluster_dir_save_ports(const struct cluster *cluster, struct tg_errmsg *msg)
{
    char path[CLUSTER_PATH_BYTES];
    struct cluster saved = *cluster;
    bool changed = false;
    int err = cluster_json_read(&saved, msg);

    for (unsigned i = 0; i < cluster->count; i++)
        changed = changed || !has_same_ports(&cluster->nodes[i], &saved.nodes[i]);
    for (unsigned i = 0; i < cluster->count && err == 0; i++) {
        if (changed)
            err = save_node_ports(cluster, &cluster->nodes[i], msg);
        cluster_dir_conf_path(cluster, &cluster->nodes[i], path);
        if (err == 0)
            err = sync_path(path, msg);
        cluster_dir_path(cluster, &cluster->nodes[i], "", path);
        if (err == 0)
            err = sync_path(path, msg);
    }
    if (err == 0 && changed)
        err = cluster_json_write(cluster, msg);
    snprintf(path, sizeof path, "%s/" CLUSTER_JSON_NAME, cluster->dir);
    if (err == 0)
        err = sync_path(path, msg);
    return err != 0 ? err : sync_path(cluster->dir, msg);
}
