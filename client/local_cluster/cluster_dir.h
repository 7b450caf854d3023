/* SPDX-License-Identifier: Apache-2.0 */
/* The directory of a local cluster.
 *
 *   DIR/cluster.json                     nodes, process ids, addresses
 *   DIR/lock                             held while a command uses the directory;
 *                                        not empty if that is `start`
 *   DIR/forming                          exists until the cluster is first ready
 *   DIR/certs/                           with TLS: the CA, and one certificate for all nodes
 *   DIR/coordinator-1/coordinator.conf   data/   log   pid
 *   DIR/participant-1/participant.conf   data/   log   pid */
#ifndef TG_CLIENT_LOCAL_CLUSTER_CLUSTER_DIR_H
#define TG_CLIENT_LOCAL_CLUSTER_CLUSTER_DIR_H

#include <stdbool.h>
#include <stdint.h>

#include "client/string_list.h"
#include "common/base/buf.h"
#include "common/base/err.h"

enum {
    CLUSTER_COORDINATORS_MAX = 9,
    CLUSTER_PARTICIPANTS_MAX = 20, /* HTTP ports from 8040 on, below the first RPC port 8060 */
    CLUSTER_NODES_MAX = CLUSTER_COORDINATORS_MAX + CLUSTER_PARTICIPANTS_MAX,
    CLUSTER_DIR_BYTES = 900, /* the options' paths are limited to 1024 */
    CLUSTER_PATH_BYTES = CLUSTER_DIR_BYTES + 100,
    CLUSTER_NAME_BYTES = 24,
    CLUSTER_OPTION_BYTES = 256,
    CLUSTER_CA_PATH_BYTES = CLUSTER_PATH_BYTES + CLUSTER_OPTION_BYTES,
    CLUSTER_CONF_BYTES_MAX = 1024 * 1024,
    CLUSTER_OFFSET_STEP = 100,
    CLUSTER_OFFSET_MAX = 23600, /* keeps all ports below the ephemeral range */
    CLUSTER_HTTP_PORT = 8030,   /* first node; the others use consecutive ports */
    CLUSTER_RAFT_PORT = 9010,
    CLUSTER_RPC_PORT = 9020,
    CLUSTER_MYSQL_PORT = 9030,
    /* With an offset, 9030 would become the HTTP port of the cluster whose offset is 1000 higher. */
    CLUSTER_OFFSET_MYSQL_PORT = 9000,
    CLUSTER_THRIFT_PORT = 9060,
    CLUSTER_OFFSET_THRIFT_PORT = 8080, /* likewise */
    CLUSTER_PARTICIPANT_HTTP_PORT = 8040,
    CLUSTER_PARTICIPANT_RPC_PORT = 8060
};

struct cluster_node {
    bool is_coordinator;
    unsigned id; /* as in the name; a coordinator that loses its data gets another in the cluster */
    char name[CLUSTER_NAME_BYTES]; /* "coordinator-1" */
    long pid;                      /* last known; 0 after a stop */
    uint16_t http_port;
    uint16_t rpc_port;
    uint16_t raft_port; /* this and the next: 0 for participants */
    uint16_t mysql_port;
    uint16_t thrift_port; /* participants only */
};

struct cluster {
    char dir[CLUSTER_DIR_BYTES]; /* absolute */
    int lock_fd;
    bool foreground; /* see cluster_dir_set_foreground */
    unsigned count;  /* coordinators first */
    struct cluster_node nodes[CLUSTER_NODES_MAX];
};

/* Parameters of a new cluster. */
struct cluster_plan {
    uint64_t coordinators;
    uint64_t participants;
    uint64_t port_offset;
    bool tls;
    const struct string_list
        *coordinator_options; /* "key=value" lines for every coordinator.conf */
    const struct string_list *participant_options;
};

/* Locks the directory, waiting up to 30 s, and first creates it if `make` is set. Errors:
 * TG_NOT_FOUND (no cluster, unless `make`), TG_INVALID (unrelated files), TG_IO, TG_BUSY,
 * TG_TOO_LARGE. Close the cluster also after an error. */
int cluster_dir_open(const char *path, bool make, struct cluster *cluster, struct tg_errmsg *msg);
void cluster_dir_close(struct cluster *cluster);
/* For `tidegate start`. Until the close, other commands fail at once instead of waiting for the
 * lock. Nodes are started as children that log to stderr and die with this process. */
void cluster_dir_set_foreground(struct cluster *cluster);

/* Creates the node directories, configuration files with a random secret, and cluster.json. */
int cluster_dir_make(struct cluster *cluster, const struct cluster_plan *plan,
                     struct tg_errmsg *msg);
/* Appends the lines of a configuration file for the node's ports and the coordinators. */
void cluster_dir_print_ports(const struct cluster *cluster, const struct cluster_node *node,
                             struct buf *out);
/* Creates one node's directories and configuration file. */
int cluster_dir_write_node(const struct cluster *cluster, const struct cluster_node *node,
                           const struct buf *conf, struct tg_errmsg *msg);
/* Sets plan->port_offset from the value of --port-offset, unless that is NULL. "auto" finds an
 * offset whose ports are all free. Errors: TG_INVALID, TG_NOT_FOUND. */
int cluster_dir_parse_offset(const char *text, struct cluster_plan *plan, struct tg_errmsg *msg);
/* Writes the nodes' ports to their files and to cluster.json, unless they are unchanged, and makes
 * all of these durable. */
int cluster_dir_save_ports(const struct cluster *cluster, struct tg_errmsg *msg);
/* Names a node and assigns its ports. */
void cluster_dir_set_node(struct cluster_node *node, bool is_coordinator, unsigned id,
                          uint64_t offset);
/* Assigns the ports of the coordinator at position `slot`, counted from 0. */
void cluster_dir_set_coordinator_ports(struct cluster_node *node, unsigned offset, unsigned slot);
/* Returns TG_EXISTS if one of the node's ports is in use. */
int cluster_dir_check_ports(const struct cluster_node *node, struct tg_errmsg *msg);

/* Formats DIR/NODE/FILE, or DIR/NODE if file is "". */
void cluster_dir_path(const struct cluster *cluster, const struct cluster_node *node,
                      const char *file, char out[CLUSTER_PATH_BYTES]);
void cluster_dir_conf_path(const struct cluster *cluster, const struct cluster_node *node,
                           char out[CLUSTER_PATH_BYTES]);
/* TG_NOT_FOUND if the node's configuration file has been deleted. msg may be NULL. */
int cluster_dir_check_conf(const struct cluster *cluster, const struct cluster_node *node,
                           struct tg_errmsg *msg);
/* Returns NULL if there is no such node. */
struct cluster_node *cluster_dir_find(struct cluster *cluster, const char *name);
/* Removes the node from the list, invalidating pointers to later nodes. Keeps its directory. */
void cluster_dir_remove(struct cluster *cluster, struct cluster_node *node);
/* Whether the node's data directory is not empty. */
bool cluster_dir_has_data(const struct cluster *cluster, const struct cluster_node *node);
/* Whether a coordinator has learned that it was dropped. If started, it would join again. */
bool cluster_dir_is_retired(const struct cluster *cluster, const struct cluster_node *node);
/* Whether no coordinator has data yet. */
bool cluster_dir_is_new(const struct cluster *cluster);
/* True from cluster_dir_make until cluster_dir_formed: the coordinators may still bootstrap. */
bool cluster_dir_is_forming(const struct cluster *cluster);
void cluster_dir_formed(const struct cluster *cluster);
/* Reads an option from the node's configuration file; "" if it is not set. */
void cluster_dir_option(const struct cluster *cluster, const struct cluster_node *node,
                        const char *key, char out[CLUSTER_OPTION_BYTES]);
/* The node's root password, from wherever the node takes it; "" if it cannot be read. */
void cluster_dir_password(const struct cluster *cluster, const struct cluster_node *node,
                          char out[CLUSTER_OPTION_BYTES]);
/* Returns the absolute path of the node's tls_ca_file in out, or NULL if it does not use TLS. */
const char *cluster_dir_ca_file(const struct cluster *cluster, const struct cluster_node *node,
                                char out[CLUSTER_CA_PATH_BYTES]);
/* Appends the node's configuration, except for the keys in `without` and those of `options`, which are
 * KEY=VALUE or NULL. Errors: TG_IO. */
int cluster_dir_copy_conf(const struct cluster *cluster, const struct cluster_node *node,
                          const struct string_list *without, const struct string_list *options,
                          struct buf *out, struct tg_errmsg *msg);
void cluster_dir_print_options(const struct string_list *options, struct buf *out);

#endif
