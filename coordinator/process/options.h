/* SPDX-License-Identifier: Apache-2.0 */
/* The coordinator's options: one table for the configuration file, the flags, and --help. */
#ifndef TG_COORDINATOR_PROCESS_OPTIONS_H
#define TG_COORDINATOR_PROCESS_OPTIONS_H

#include <stddef.h>

#include "common/base/config.h"
#include "common/net/tls.h"
#include "common/proto/msg_status.h"
#include "common/types/ids.h"

enum { OPTION_PATH_BYTES = 1024, OPTION_TEXT_BYTES = 256, OPTION_LIST_BYTES = 4096 };

struct coordinator_options {
    char data_dir[OPTION_PATH_BYTES];
    char zone[NAME_BYTES];
    char log_level[16];
    char log_format[16];
    bool log_requests;
    uint64_t memory_bytes;

    char host[OPTION_TEXT_BYTES];
    char advertise_host[OPTION_TEXT_BYTES];
    uint64_t http_port;
    uint64_t raft_port;
    uint64_t rpc_port;
    uint64_t mysql_port;
    uint64_t mysql_connections_max;
    char mysql_server_version[OPTION_TEXT_BYTES];
    uint64_t http_connections_max;
    uint64_t rpc_connections_max;
    bool strict_expect;
    bool redirect_loads;
    uint64_t drain_s;

    char coordinators[OPTION_LIST_BYTES];
    bool bootstrap;
    uint64_t bootstrap_wait_s;
    char cluster_secret[OPTION_TEXT_BYTES];
    char root_password[OPTION_TEXT_BYTES];
    char root_password_file[OPTION_PATH_BYTES];
    char cluster_secret_file[OPTION_PATH_BYTES];
    char second_cluster_secret[OPTION_TEXT_BYTES];
    char second_cluster_secret_file[OPTION_PATH_BYTES];
    char quarantine[OPTION_LIST_BYTES];
    char trusted_proxies[OPTION_LIST_BYTES];
    char allowed_hosts[OPTION_LIST_BYTES];
    bool allow_empty_password;

    struct tls_options tls;
    uint64_t plain_http_port;
    bool allow_plain_mysql;

    uint64_t election_timeout_ms;
    uint64_t heartbeat_ms;
    uint64_t clean_interval_ms;
    uint64_t changelog_keep_ms;
    uint64_t recycle_bin_keep_s;
    uint64_t participant_lease_ms;
    uint64_t replace_dead_after_s;
    bool balance;
    bool hold_feature_level;
    uint64_t compare_interval_s;

    uint64_t precommit_timeout_s;
    uint64_t label_keep_s;
    uint64_t label_reuse_after_s;
    uint64_t archive_after_s;
    uint64_t archive_keep_s;
    uint64_t commit_visible_wait_ms;
    uint64_t publish_wait_s;
    uint64_t max_running_txn_num_per_db;
    uint64_t max_unpublished_per_table;
    uint64_t max_tablets;
    uint64_t label_memory_max;
    uint64_t state_memory_max;

    uint64_t snapshot_bytes;
    uint64_t timeline_memory;
    uint64_t timeline_summary_s;
    uint64_t disk_reserve_bytes;

    /* Removed options. They are still parsed, so that their refusal can name the replacement. */
    uint64_t coordinator_id;
    bool join;
};

extern const struct config_option coordinator_option_table[];
extern const size_t coordinator_option_count;

/* The RPC addresses of the coordinators option; if it is empty, this node's. Returns TG_INVALID. */
int coordinator_options_peers(const struct coordinator_options *options,
                              char out[COORDINATORS_MAX][ADDRESS_BYTES], uint32_t *count,
                              struct tg_errmsg *msg);
/* The addresses that this node advertises, with id 0. Returns TG_INVALID. */
int coordinator_options_own(const struct coordinator_options *options, struct coordinator_info *own,
                            struct tg_errmsg *msg);
/* Validates what the option table cannot express, and removes brackets from IPv6 hosts.
 * Call it before the other functions. Returns TG_INVALID. */
int coordinator_options_check(struct coordinator_options *options, struct tg_errmsg *msg);

#endif
