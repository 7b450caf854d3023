/* SPDX-License-Identifier: Apache-2.0 */
/* The participant's options: one table for the configuration file, the flags, and --help. */
#ifndef TG_PARTICIPANT_PROCESS_OPTIONS_H
#define TG_PARTICIPANT_PROCESS_OPTIONS_H

#include <stddef.h>

#include "common/base/address.h"
#include "common/base/config.h"
#include "common/net/tls.h"
#include "common/source/host_policy.h"
#include "common/source/identity_scope.h"
#include "common/types/ids.h"

enum { OPTION_PATH_BYTES = 1024, OPTION_TEXT_BYTES = 256, OPTION_LIST_BYTES = 4096 };

struct participant_options {
    uint64_t participant_id;
    char data_dir[OPTION_PATH_BYTES];
    char zone[NAME_BYTES];
    bool rejoin;
    char log_level[16];
    char log_format[16];
    bool log_requests;

    char host[OPTION_TEXT_BYTES];
    char advertise_host[OPTION_TEXT_BYTES];
    char public_url[OPTION_TEXT_BYTES];
    char public_http[ADDRESS_BYTES]; /* this and the next are derived from public_url */
    bool public_https;
    uint64_t http_port;
    uint64_t rpc_port;
    uint64_t thrift_port;
    char thrift_public_address[ADDRESS_BYTES];
    uint64_t thrift_connections_max;
    uint64_t thrift_idle_s;
    uint64_t scan_plan_ttl_s;
    uint64_t http_connections_max;
    uint64_t drain_s;

    char coordinators[OPTION_LIST_BYTES];
    char cluster_secret[OPTION_TEXT_BYTES];
    char root_password[OPTION_TEXT_BYTES];
    char root_password_file[OPTION_PATH_BYTES];
    char cluster_secret_file[OPTION_PATH_BYTES];
    char second_cluster_secret[OPTION_TEXT_BYTES];
    char second_cluster_secret_file[OPTION_PATH_BYTES];
    char trusted_proxies[OPTION_LIST_BYTES];
    char allowed_hosts[OPTION_LIST_BYTES];
    bool allow_empty_password;
    uint64_t heartbeat_ms;

    struct tls_options tls;
    uint64_t plain_http_port;

    uint64_t loads_max;
    uint64_t load_lease_rate;
    uint64_t memory_bytes;
    uint64_t load_memory_bytes;
    uint64_t loads_memory_bytes;
    uint64_t streaming_load_max_mb;
    uint64_t streaming_load_json_max_mb;
    uint64_t publish_timeout_ms;
    uint64_t commit_visible_wait_ms;
    uint64_t job_tasks_max;
    struct host_policy job_hosts;
    struct identity_scope job_identity;
    char export_folders[4096];
    uint64_t export_cache_bytes;

    uint64_t sql_statements_max;
    uint64_t sql_memory_bytes;
    uint64_t scans_max;

    uint64_t meta_map_bytes;
    uint64_t blocks_map_bytes;
    uint64_t disk_reserve_bytes;
    uint64_t cache_bytes;
    uint64_t clone_bytes_per_s;
    uint64_t scrub_bytes_per_s;
    uint64_t scrub_interval_s;
    uint64_t stall_report_s;

    uint64_t compaction_flush_rowsets;
    uint64_t compaction_merge_runs;
    uint64_t compaction_block_rows;
    uint64_t compaction_history_rows;
    uint64_t compaction_pack_versions;
    uint64_t compaction_idle_ms;
};

extern const struct config_option participant_option_table[];
extern const size_t participant_option_count;

/* Validates what the option table cannot express, and removes the brackets from IPv6 hosts.
 * Defaults advertise_host to host. Returns TG_INVALID on failure. */
int participant_options_check(struct participant_options *options, struct tg_errmsg *msg);

#endif
