/* SPDX-License-Identifier: Apache-2.0 */
/* Participant startup and shutdown.
 *
 * One event loop runs HTTP, RPC and membership. Loads and reads run on worker threads and post to
 * the loop. Shutdown stops accepting requests, cancels loads, reads and coordinator calls, joins
 * the workers (off the loop, which they may still need), stops the loop and closes the store. */
#include "participant/participant.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clock_watch.h"
#include "common/base/fair_share.h"
#include "common/base/log.h"
#include "common/base/memory_trim.h"
#include "common/base/metrics.h"
#include "common/base/private_dir.h"
#include "common/base/random.h"
#include "common/login/user_sync.h"
#include "common/net/fd_limit.h"
#include "participant/api/api.h"
#include "participant/api/rpc_handlers.h"
#include "participant/compact/compactor.h"
#include "participant/connector/thrift_server.h"
#include "participant/index/indexer.h"
#include "participant/known_coordinators.h"
#include "participant/link/live_requests.h"
#include "participant/link/registration.h"
#include "participant/repair/gc.h"
#include "participant/repair/scrubber.h"
#include "participant/sql/key_scan.h"
#include "participant/sql/rebucketer.h"
#include "participant/store/lmdb_guard.h"
#include "participant/store/rowset_drop.h"
#include "participant/store/rowset_store.h"
#include "participant/task/kafka/kafka_source.h"
#include "participant/task/object/object_source.h"

enum { EXIT_FENCED = 3, HTTP_GRACE_MS = 3000, RPC_CONNECTIONS_MAX = 1024, CLOCK_CHECK_MS = 1000 };

struct participant {
    const struct participant_options *options;
    struct loop *loop;
    struct tls *tls;
    struct store *store;
    struct tablet_set *tablets;
    struct node_identity identity;
    struct live_requests *requests;
    struct leader_client *coordinators;
    struct known_coordinators known; /* no lock: membership hooks never run concurrently */
    struct peer_clients *peers;
    struct registration *registration;
    struct gc *gc;
    struct corruption_list corruption;
    struct cloner *cloner;
    struct clone_source *source;
    struct scrubber *scrubber;
    struct compactor *compactor;
    struct indexer *indexer;
    struct rebucketer rebucketer;
    struct tablet_reader_pool *readers;
    struct task_service *tasks;
    struct task_source kafka;
    struct sql_service *sql;
    struct memory_budget memory, load_memory, read_memory, sql_memory; /* see open_memory */
    struct memory_trim trim;
    struct thrift_server *thrift; /* NULL if the port is off */
    struct read_pins pins;
    struct inbound_memory client_memory;
    struct rpc_handlers handlers;
    struct rpc_server *rpc;
    struct http_server *http;
    struct api api;
    struct user_sync user_sync;
    struct clock_watch clock_watch;
    struct loop_timer *clock_timer;
    uint32_t staged; /* transactions in the last heartbeat's list */
    struct loop_work closing;
    bool stopping;
    int status;
    atomic_uint_fast64_t heartbeat_ms;     /* when the last heartbeat was started */
    atomic_uint_fast64_t reusable_bytes;   /* of the store, at that time */
    atomic_uint_fast64_t map_used_percent; /* likewise */
    atomic_uint_fast64_t disk_free_bytes;  /* as reported then; includes reusable_bytes */
    txn_id staged_after;                   /* cursor for the next heartbeat's list */
    tablet_id tablets_after;
};

/* ---- membership hooks ---- */

static int save_identity(void *data, const struct registration_record *record)
{
    struct participant *p = data;
    struct store_identity identity = {
        .node = record->node,
        .nonce = record->nonce,
        .pending_nonce = record->pending_nonce,
        .epoch = record->epoch,
    };

    memcpy(identity.node_uuid, record->node_uuid, sizeof identity.node_uuid);
    memcpy(identity.cluster_uuid, record->cluster_uuid, sizeof identity.cluster_uuid);
    return store_identity_save(p->store, &identity);
}

static void joined(void *data)
{
    struct participant *p = data;
    char http[ADDRESS_BYTES];
    char rpc[ADDRESS_BYTES];

    /* Registration may complete during shutdown, after the servers have closed. */
    if (p->stopping)
        return;
    p->api.joined = true;
    process_list_set_node(guard_processes(p->api.login.guard), atomic_load(&p->identity.node),
                          (uint32_t)random_u64(random_system()));
    user_sync_start(&p->user_sync, p->loop, p->coordinators, p->api.login.guard, false,
                    atomic_load(&p->identity.node));
    log_info("participant", "serving node=%u http=%s rpc=%s", atomic_load(&p->identity.node),
             address_format(http, p->options->advertise_host, http_server_port(p->http)),
             address_format(rpc, p->options->advertise_host, rpc_server_port(p->rpc)));
}

static int fill_heartbeat(void *data, struct msg_heartbeat *message)
{
    struct participant *p = data;

    if (known_coordinators_save(&p->known, p->options->data_dir) != 0)
        log_warn("participant", "coordinators_not_saved");
    atomic_store(&p->heartbeat_ms, clock_monotonic_ms(clock_system()));
    int err = live_requests_list(p->requests, &message->request_high, &message->live,
                                 &message->live_count);

    if (err != 0)
        return err;
    message->staged = calloc(HEARTBEAT_STAGED_MAX, sizeof *message->staged);
    message->tablets = calloc(HEARTBEAT_TABLETS_MAX, sizeof *message->tablets);
    message->backlog = calloc(HEARTBEAT_BACKLOG_MAX, sizeof *message->backlog);
    if (message->staged == NULL || message->tablets == NULL || message->backlog == NULL)
        return TG_NOMEM;
    message->backlog_count = compactor_backlog(p->compactor, BACKLOG_TAIL_MIN, BACKLOG_RUNS_MIN,
                                               message->backlog, HEARTBEAT_BACKLOG_MAX);
    err = rowset_drop_list(p->store, p->staged_after, message->staged, HEARTBEAT_STAGED_MAX,
                           &message->staged_count);
    if (err != 0)
        return err;
    p->staged = message->staged_count;
    p->staged_after = message->staged_count == HEARTBEAT_STAGED_MAX
                          ? message->staged[message->staged_count - 1]
                          : 0;
    corruption_list_prune(&p->corruption, p->tablets);
    message->tablet_count =
        tablet_set_list(p->tablets, p->tablets_after, message->tablets, HEARTBEAT_TABLETS_MAX);
    p->tablets_after = message->tablet_count == HEARTBEAT_TABLETS_MAX
                           ? message->tablets[message->tablet_count - 1]
                           : 0;
    err = corruption_list_copy(&p->corruption, &message->corrupt, &message->corrupt_count);
    if (err == 0)
        err = read_pins_report(&p->pins, message);
    if (err != 0)
        return err;
    err = store_disk(p->store, &message->disk_free_bytes, &message->disk_total_bytes);
    struct store_usage usage;
    if (store_measure(p->store, &usage) == 0) {
        atomic_store(&p->reusable_bytes, usage.reusable_bytes);
        atomic_store(&p->map_used_percent, usage.map_used_percent);
    }
    message->disk_free_bytes += atomic_load(&p->reusable_bytes);
    atomic_store(&p->disk_free_bytes, message->disk_free_bytes);
    if (err == 0)
        err = compactor_report(p->compactor, message);
    indexer_report(p->indexer, message);
    return err;
}

static void on_heartbeat_response(void *data, struct msg_heartbeat_reply *reply)
{
    struct participant *p = data;

    for (uint32_t i = 0; i < reply->stopped_count; i++)
        live_requests_stop(p->requests, reply->stopped[i]);
    /* Heartbeats continue during shutdown, when the garbage collector may already be closed. */
    for (uint32_t i = 0; i < reply->dead_count && !p->stopping; i++)
        gc_drop_txn(p->gc, reply->dead[i]);
    /* A tablet that moved away may have been assigned here again since this response was built. */
    for (uint32_t i = 0; i < reply->dropped_count && !p->stopping; i++)
        if (!cloner_requested_since(p->cloner, reply->dropped[i], atomic_load(&p->heartbeat_ms)))
            gc_drop_tablet(p->gc, reply->dropped[i]);
    if (!p->stopping)
        compactor_on_heartbeat_response(p->compactor, reply);
    indexer_on_heartbeat_response(p->indexer, reply);
    read_pins_set_epoch(&p->pins, reply->read_epoch);
    if (!p->stopping)
        rebucketer_offer(&p->rebucketer, &reply->rebucket);
    rowset_store_set_low_water(p->store, reply->txn_low_water);
    if (reply->coordinator_count > 0)
        known_coordinators_set(&p->known, reply->coordinators, reply->coordinator_count);
    msg_heartbeat_reply_close(reply);
}

static void stop(void *data);

static void fenced(void *data, int err, const char *reason)
{
    struct participant *p = data;

    log_error("participant", "fenced error=%s reason=%s", tg_err_name(err), log_quote(reason));
    p->status = EXIT_FENCED;
    p->api.joined = false;
    stop(p);
}

/* Only displayed times depend on the wall clock, so a jump is just logged. */
static void check_clock(void *data)
{
    struct participant *p = data;
    struct clock *clock = clock_system();
    int64_t jump =
        clock_watch_sample(&p->clock_watch, clock_wall_us(clock), clock_monotonic_us(clock));

    if (jump != 0)
        log_warn("participant", "clock jumped ms=%" PRId64, jump / 1000);
}

/* ---- startup ---- */

static struct store_options store_options_of(const struct participant_options *from)
{
    struct store_options options;

    store_options_init(&options);
    options.meta_map_bytes = from->meta_map_bytes;
    options.blocks_map_bytes = from->blocks_map_bytes;
    options.disk_reserve_bytes = from->disk_reserve_bytes;
    options.cache_bytes = from->cache_bytes;
    return options;
}

static int open_store(struct participant *p, struct tg_errmsg *msg)
{
    struct store_options options = store_options_of(p->options);

    options.memory = &p->memory;
    int err = store_open(p->options->data_dir, &options, &p->store, msg);
    if (err == 0) {
        static const char *const entries[] = {"lock",         "reserve",     "meta",
                                              "blocks-64k",   "blocks-256k", "error_log",
                                              "coordinators", NULL};

        private_dir_tighten(p->options->data_dir, entries);
        err = tablet_set_open(p->store, &p->tablets);
        if (err != 0)
            tg_fail(msg, err, "could not load tablet versions: %s", tg_strerror(err));
    }
    if (err == TG_CORRUPT) {
        struct tg_errmsg cause = *msg;
        tg_fail(msg, err, "%s (%s)", lmdb_guard_advice, cause.text);
    }
    return err != 0 ? tg_wrap(msg, err, "%s", p->options->data_dir) : 0;
}

static int open_links(struct participant *p, struct tg_errmsg *msg)
{
    int err = leader_client_open(p->loop, p->options->coordinators, p->options->cluster_secret,
                                 &p->coordinators, msg);

    if (err == 0)
        err = peer_clients_open(p->loop, p->options->cluster_secret, &p->peers, msg);
    if (err == 0 && (p->requests = live_requests_open()) == NULL)
        err = TG_NOMEM;
    return err;
}

static int open_clones(struct participant *p)
{
    struct cloner_options options = {.store = p->store,
                                     .tablets = p->tablets,
                                     .corruption = &p->corruption,
                                     .clock = clock_system(),
                                     .bytes_per_s = p->options->clone_bytes_per_s};

    corruption_list_init(&p->corruption);
    clone_calls_init(&options.calls, p->peers);
    struct scrubber_options scrub = {.store = p->store,
                                     .tablets = p->tablets,
                                     .corruption = &p->corruption,
                                     .clock = clock_system(),
                                     .bytes_per_s = p->options->scrub_bytes_per_s,
                                     .interval_ms = p->options->scrub_interval_s * 1000};
    int err = cloner_open(&options, &p->cloner);
    if (err == 0)
        err = clone_source_open(p->store, p->tablets, clock_system(), &p->source);
    return err != 0 ? err : scrubber_open(&scrub, &p->scrubber);
}

static int open_compactor(struct participant *p)
{
    const struct compactor_options options = {
        .store = p->store,
        .tablets = p->tablets,
        .clock = clock_system(),
        .memory = &p->memory,
        .flush_rowsets = (uint32_t)p->options->compaction_flush_rowsets,
        .merge_runs = (uint32_t)p->options->compaction_merge_runs,
        .block_rows = (uint32_t)p->options->compaction_block_rows,
        .pack_versions = (uint32_t)p->options->compaction_pack_versions,
        .history_rows = p->options->compaction_history_rows,
        .idle_ms = p->options->compaction_idle_ms,
    };

    return compactor_open(&options, &p->compactor);
}

/* The node's budget holds loads, reads and connections, and reads hold SQL. None can take it all. */
static void open_memory(struct participant *p)
{
    const struct participant_options *o = p->options;

    memory_budget_init_root(&p->memory, o->memory_bytes, memory_budget_default());
    const uint64_t limit = p->memory.limit;
    memory_budget_init(&p->load_memory, &p->memory, MIN(o->loads_memory_bytes, limit / 2), "loads",
                       o->loads_memory_bytes < limit / 2 ? "retry later or raise loads_memory_bytes"
                                                         : NULL);
    memory_budget_init(&p->read_memory, &p->memory, limit / 4 * 3, "reads", NULL);
    memory_budget_init(&p->sql_memory, &p->read_memory, o->sql_memory_bytes, "statements",
                       "add WHERE or LIMIT, raise sql_memory_bytes, or " SQL_ENGINE_HINT);
    memory_budget_init(&p->client_memory.budget, &p->memory, limit / 4, "connections", NULL);
    p->trim.budget = &p->memory;
    memory_trim_configure(limit);
}

static int open_workers(struct participant *p, struct tg_errmsg *msg)
{
    struct table_reader_context context = {.store = p->store,
                                           .tablets = p->tablets,
                                           .peers = p->peers,
                                           .identity = &p->identity,
                                           .memory = &p->read_memory};
    int err = gc_open(p->store, p->tablets, &p->gc);

    p->rebucketer =
        (struct rebucketer){.leader = p->coordinators, .pins = &p->pins, .reader = context};
    if (err == 0)
        err = memory_trim_start(&p->trim);
    if (err == 0)
        err = open_clones(p);
    if (err == 0)
        err = open_compactor(p);
    if (err == 0)
        err = indexer_open(p->store, p->tablets, clock_system(), &p->indexer);
    if (err == 0 && (p->api.rowsets = api_rowsets_open(p->loop, p->store)) == NULL)
        err = TG_NOMEM;
    if (err == 0)
        err = tablet_reader_pool_open(p->store, p->tablets, &p->read_memory, &p->readers);
    if (err == 0)
        err = read_service_open(p->loop, p->coordinators, &context, &p->pins,
                                (unsigned)p->options->scans_max, &p->api.read);
    if (err != 0)
        tg_fail(msg, err, "could not start worker threads: %s", tg_strerror(err));
    return err;
}

static int open_load(struct participant *p, struct tg_errmsg *msg)
{
    char dir[OPTION_PATH_BYTES + 16];
    struct api_load_options options = {
        .loop = p->loop,
        .clock = clock_system(),
        .random = random_system(),
        .coordinators = p->coordinators,
        .peers = p->peers,
        .store = p->store,
        .requests = p->requests,
        .identity = &p->identity,
        .error_log_dir = dir,
        .loads_max = p->options->loads_max,
        .load_memory_bytes = p->options->load_memory_bytes,
        .memory = &p->load_memory,
        .body_bytes_max = p->options->streaming_load_max_mb << 20,
        .json_body_bytes_max = p->options->streaming_load_json_max_mb << 20,
        .publish_timeout_ms = p->options->publish_timeout_ms,
        .commit_visible_wait_ms = p->options->commit_visible_wait_ms,
    };

    snprintf(dir, sizeof dir, "%s/error_log", p->options->data_dir);
    options.processes = guard_processes(p->api.login.guard);
    return api_load_open(&options, &p->api.load, msg);
}

static int open_tasks(struct participant *p, struct tg_errmsg *msg)
{
    struct task_source sources[2] = {[BROKER_LOAD] = object_source(&p->options->job_hosts)};

    int err = kafka_source_open(&p->options->job_hosts, &p->memory, &p->kafka);
    sources[ROUTINE_LOAD] = p->kafka;
    if (err == 0)
        err = task_service_open(api_load_context(p->api.load), sources,
                                (unsigned)p->options->job_tasks_max, &p->tasks);
    return err != 0 ? tg_fail(msg, err, "could not start worker threads: %s", tg_strerror(err)) : 0;
}

static int open_sql(struct participant *p, struct tg_errmsg *msg)
{
    const struct sql_resources resources = {.loop = p->loop,
                                            .guard = p->api.login.guard,
                                            .reads = p->api.read,
                                            .reader = {.store = p->store,
                                                       .tablets = p->tablets,
                                                       .peers = p->peers,
                                                       .identity = &p->identity,
                                                       .memory = &p->read_memory},
                                            .loads = api_load_context(p->api.load),
                                            .leader = p->coordinators,
                                            .memory = &p->sql_memory};
    const unsigned threads = (unsigned)p->options->sql_statements_max;

    p->api.connectors =
        (struct connector_resources){.sql = resources, .plan_ttl_s = p->options->scan_plan_ttl_s};
    p->api.connectors.sql.memory = &p->read_memory; /* they only read */
    resources.loads->scan_keys = key_scan_run;
    resources.loads->scan_data = &p->api.connectors.sql;
    int err = sql_service_open(&resources, threads, &p->sql);
    const uint64_t scanners = p->options->thrift_connections_max;
    if (err == 0)
        err = sql_cursor_pool_open(threads, (unsigned)(scanners + fair_share_reserve(scanners)),
                                   &p->api.connectors.pool);
    return err != 0 ? tg_fail(msg, err, "could not start worker threads: %s", tg_strerror(err)) : 0;
}

static void refresh_compaction_metrics(struct participant *p)
{
    struct compactor_stats stats;

    compactor_stats(p->compactor, &stats);
    struct run_stats runs = tablet_set_run_stats(p->tablets);
    metrics_set_counter("tidegate_compaction_flushes_total", "completed flushes", stats.flushes);
    metrics_set_counter("tidegate_compaction_merges_total", "completed merges of runs",
                        stats.merges);
    metrics_set_counter("tidegate_compaction_failures_total", "failed compaction jobs",
                        stats.failures);
    metrics_set_counter("tidegate_compaction_flushed_bytes_total",
                        "bytes of load rowsets copied into runs", stats.flushed_bytes);
    metrics_set_counter("tidegate_compaction_written_bytes_total",
                        "bytes written by flushes and merges", stats.written_bytes);
    metrics_set_counter("tidegate_run_discards_total", "times that corrupt runs were discarded",
                        runs.discards);
    metrics_set_counter("tidegate_logcompaction_jobs_total", "completed packing jobs", stats.packs);
    metrics_set_counter("tidegate_logcompaction_read_bytes_total",
                        "bytes of changelog entries that were packed", stats.packed_bytes);
    metrics_set_counter("tidegate_logcompaction_written_bytes_total", "bytes of packs written",
                        stats.pack_bytes);
    metrics_set_gauge("tidegate_compaction_tablets", "tablets that are not yet idle and compacted",
                      stats.tablets);
    metrics_set_gauge("tidegate_compaction_tail_max",
                      "most rowsets that await a flush in one tablet", stats.tail_max);
    metrics_set_gauge("tidegate_compaction_runs_max", "most runs that await a merge in one tablet",
                      stats.runs_max);
    metrics_set_counter("tidegate_clean_freed_bytes_total", "bytes freed by cleaning",
                        stats.freed_bytes);
    metrics_set_gauge("tidegate_live_bytes", "estimated bytes that retained versions need",
                      stats.live_bytes);
    metrics_set_gauge("tidegate_reclaimable_bytes",
                      "estimated bytes that only expired versions need", stats.reclaimable_bytes);
    metrics_set_gauge("tidegate_store_free_bytes", "free pages inside the store's files",
                      atomic_load(&p->reusable_bytes));
    metrics_set_gauge("tidegate_store_map_used_percent",
                      "share of meta_map_bytes or blocks_map_bytes that the fullest file uses",
                      atomic_load(&p->map_used_percent));
    metrics_set_gauge("tidegate_disk_free_bytes",
                      "free space on the disk and inside the store's files",
                      atomic_load(&p->disk_free_bytes));
    metrics_set_gauge("tidegate_run_bytes", "size of all current runs", runs.bytes);
    metrics_set_gauge("tidegate_run_garbage_parts", "run parts that await deletion",
                      runs.garbage_parts);
}

/* Runs on the loop before each GET /metrics, so it must not block. */
static void refresh_metrics(void *data)
{
    struct participant *p = data;

    loop_refresh_metrics(p->loop);
    inbound_memory_refresh_metrics(&p->client_memory);
    metrics_set_gauge("tidegate_http_connections", "open HTTP connections",
                      http_server_connections(p->http));
    metrics_set_counter("tidegate_rpc_bad_frames_total", "invalid RPC frames and failed handshakes",
                        rpc_server_bad_frames(p->rpc));
    metrics_set_counter("tidegate_clone_rounds_total", "successful clones",
                        cloner_rounds(p->cloner));
    metrics_set_counter("tidegate_clone_bytes_total", "bytes fetched by clones",
                        cloner_bytes(p->cloner));
    metrics_set_counter("tidegate_clone_snapshots_total", "snapshots installed by clones",
                        cloner_snapshots(p->cloner));
    metrics_set_counter("tidegate_range_repairs_total", "repairs that rebuilt runs",
                        cloner_range_repairs(p->cloner));
    metrics_set_gauge("tidegate_memory_limit_bytes", "the memory budget", p->memory.limit);
    metrics_set_gauge("tidegate_memory_bytes", "memory used by all requests",
                      atomic_load(&p->memory.used));
    metrics_set_gauge("tidegate_memory_waiting", "requests that wait for memory",
                      atomic_load(&p->memory.waiters));
    metrics_set_gauge("tidegate_reads_memory_bytes", "memory used by reads and statements",
                      atomic_load(&p->read_memory.used));
    metrics_set_gauge("tidegate_loads_memory_bytes", "memory used by loads",
                      atomic_load(&p->load_memory.used));
    metrics_set_counter("tidegate_loads_memory_refused_total", "loads rejected by the memory limit",
                        atomic_load(&api_load_context(p->api.load)->memory_refusals));
    metrics_set_gauge("tidegate_read_pins", "reads that protect a version from clean",
                      read_pins_count(&p->pins));
    uint64_t open_rowsets;
    uint64_t open_bytes;
    rowset_store_open_count(p->store, &open_rowsets, &open_bytes);
    metrics_set_gauge("tidegate_rowsets_open", "rowsets being written", open_rowsets);
    metrics_set_gauge("tidegate_staged_transactions",
                      "transactions with staged rowsets, in the last heartbeat", p->staged);
    metrics_set_counter("tidegate_clock_jumps_total", "jumps of this machine's wall clock",
                        p->clock_watch.jumps);
    refresh_compaction_metrics(p);
    indexer_refresh_metrics(p->indexer);
    sql_service_update_metrics(p->sql);
    metrics_set_counter("tidegate_rebucketed_rows_total", "rows copied into new buckets",
                        p->rebucketer.rows);
    struct scrubber_state scrub;
    scrubber_get_state(p->scrubber, &scrub);
    metrics_set_counter("tidegate_scrub_passes_total", "completed scrub passes", scrub.passes);
    metrics_set_counter("tidegate_scrub_bytes_total", "bytes read by the scrubber", scrub.bytes);
    metrics_set_counter("tidegate_scrub_damaged_total", "corrupt tablets found by the scrubber",
                        scrub.corrupt);
    metrics_set_gauge("tidegate_scrub_tablet", "tablet being scrubbed, 0 if idle", scrub.tablet);
    metric_set(metric_gauge("tidegate_build_info", "always 1; the label is the program's version",
                            &(struct metric_label){"version", TIDEGATE_VERSION}, 1),
               1);
    metrics_set_gauge("tidegate_joined", "1 while this node serves its cluster", p->api.joined);
}

/* Connectors learn the port from a plan, so any port will do unless the operator chose one. */
static int open_thrift(struct participant *p, unsigned connections_max, struct tg_errmsg *msg)
{
    enum { USUAL_HTTP_PORT = 8040, USUAL_THRIFT_PORT = 9060 };
    struct thrift_server_options options = {.host = p->options->host,
                                            .port = USUAL_THRIFT_PORT,
                                            .connections_max = connections_max,
                                            .idle_ms = p->options->thrift_idle_s * 1000,
                                            .memory = &p->client_memory};

    /* Connectors cannot use TLS on this port, so a TLS cluster opens it only on request. */
    if (connections_max == 0 || (p->tls != NULL && p->options->thrift_port == 0))
        return 0;
    if (p->options->thrift_port == 0 && p->options->http_port == USUAL_HTTP_PORT &&
        thrift_server_open(&p->api.connectors, &options, &p->thrift, msg) == 0)
        return 0;
    options.port = (uint16_t)p->options->thrift_port;
    int err = thrift_server_open(&p->api.connectors, &options, &p->thrift, msg);
    return err != 0 ? tg_wrap(msg, err, "thrift port %u", options.port) : 0;
}

static void advertise_thrift(const struct participant *p, char address[ADDRESS_BYTES])
{
    if (p->thrift == NULL)
        return;
    if (p->options->thrift_public_address[0] != 0)
        memcpy(address, p->options->thrift_public_address, ADDRESS_BYTES);
    else
        address_format(address, p->options->advertise_host, thrift_server_port(p->thrift));
}

static int open_servers(struct participant *p, struct tg_errmsg *msg)
{
    struct connection_limits limits = fd_limit_apply(
        (struct connection_limits){.http = (unsigned)p->options->http_connections_max,
                                   .rpc = RPC_CONNECTIONS_MAX,
                                   .mysql = (unsigned)p->options->thrift_connections_max});
    struct rpc_server_options rpc = {
        .host = p->options->host,
        .port = (uint16_t)p->options->rpc_port,
        .secret = p->options->cluster_secret,
        .connections_max = limits.rpc,
    };
    struct http_server_options http = {
        .host = p->options->host,
        .port = (uint16_t)p->options->http_port,
        .plain_port = (uint16_t)p->options->plain_http_port,
        .memory = &p->client_memory,
        .connections_max = limits.http,
    };
    struct http_server_handlers handlers = {.on_request = api_on_request, .ctx = &p->api};

    p->handlers = (struct rpc_handlers){
        .loads = api_load_context(p->api.load),
        .reads = p->api.read,
        .sql = p->sql,
        .processes = guard_processes(p->api.login.guard),
        .tasks = p->tasks,
        .loop = p->loop,
        .clock = clock_system(),
        .store = p->store,
        .tablets = p->tablets,
        .readers = p->readers,
        .cloner = p->cloner,
        .source = p->source,
        .gc = p->gc,
        .identity = &p->identity,
    };
    p->rebucketer.loads = p->handlers.loads;
    p->api.refresh_metrics = refresh_metrics;
    p->api.refresh_data = p;
    int err = rpc_server_open(p->loop, &rpc, rpc_handlers_dispatch, &p->handlers, &p->rpc, msg);
    if (err != 0)
        return tg_wrap(msg, err, "rpc port %u", rpc.port);
    err = http_server_open(p->loop, &http, &handlers, &p->http, msg);
    return err != 0 ? tg_wrap(msg, err, "http port %u", http.port)
                    : open_thrift(p, limits.mysql, msg);
}

static int open_registration(struct participant *p, struct tg_errmsg *msg)
{
    const char *host = p->options->advertise_host;
    struct registration_options options = {.wanted = (node_id)p->options->participant_id,
                                           .heartbeat_ms = p->options->heartbeat_ms,
                                           .rejoin = p->options->rejoin};
    struct registration_hooks hooks = {.save = save_identity,
                                       .joined = joined,
                                       .fill = fill_heartbeat,
                                       .on_heartbeat_reply = on_heartbeat_response,
                                       .fenced = fenced,
                                       .data = p};
    struct registration_record record = {0};
    struct store_identity identity;
    int err = store_identity_load(p->store, &identity);

    if (err != 0)
        return tg_fail(msg, err, "could not read the node identity from the store");
    known_coordinators_load(&p->known, p->options->data_dir);
    leader_client_learn(p->coordinators, p->known.list, p->known.count);
    address_format(options.http, host, http_server_port(p->http));
    memcpy(options.zone, p->options->zone, sizeof options.zone);
    address_format(options.rpc, host, rpc_server_port(p->rpc));
    advertise_thrift(p, options.thrift);
    memcpy(options.public_http, p->options->public_http, sizeof options.public_http);
    options.public_https =
        options.public_http[0] != '\0' ? p->options->public_https : p->tls != NULL;
    const char *address = options.public_http[0] != '\0' ? options.public_http : options.http;
    api_load_set_address(p->api.load, address, options.public_https);
    task_service_set_address(p->tasks, address, options.public_https);
    memcpy(record.node_uuid, identity.node_uuid, sizeof record.node_uuid);
    memcpy(record.cluster_uuid, identity.cluster_uuid, sizeof record.cluster_uuid);
    record.node = identity.node;
    record.nonce = identity.nonce;
    record.pending_nonce = identity.pending_nonce;
    record.epoch = identity.epoch;
    return registration_open(p->loop, p->coordinators, &options, &record, &hooks, random_system(),
                             &p->identity, &p->registration);
}

/* ---- shutdown ---- */

static void left_cluster(void *data)
{
    struct participant *p = data;

    p->registration = NULL;
    loop_stop(p->loop);
}

static void rpc_closed(void *data)
{
    struct participant *p = data;

    p->rpc = NULL;
    registration_close(p->registration, left_cluster, p);
    leader_client_close(p->coordinators); /* cancels membership's pending call */
    p->coordinators = NULL;
}

/* Runs off the loop, because the threads it joins may be waiting for the loop. */
static void close_workers(struct loop_work *work)
{
    struct participant *p = work->data;

    task_service_close(p->tasks);
    kafka_source_close(&p->kafka);
    sql_service_close(p->sql);
    thread_pool_close(p->api.connectors.pool);
    api_load_close(p->api.load);
    read_service_close(p->api.read);
    api_rowsets_close(p->api.rowsets);
    scrubber_close(p->scrubber);
    cloner_close(p->cloner);
    clone_source_close(p->source);
    tablet_reader_pool_close(p->readers);
    gc_close(p->gc);
}

static void workers_closed(struct loop_work *work)
{
    struct participant *p = work->data;

    rpc_server_close(p->rpc, rpc_closed, p);
}

static void http_closed(void *data)
{
    struct participant *p = data;

    p->http = NULL;
    p->handlers.readers = NULL; /* reject further peer requests */
    p->handlers.cloner = NULL;
    p->handlers.source = NULL;
    p->handlers.gc = NULL;
    user_sync_stop(&p->user_sync);
    leader_client_shutdown(p->coordinators); /* wakes threads that are waiting for a leader */
    p->closing = (struct loop_work){.work = close_workers, .done = workers_closed, .data = p};
    loop_work_start(p->loop, &p->closing);
}

static void stop(void *data)
{
    struct participant *p = data;

    if (p->stopping)
        return;
    p->stopping = true;
    atomic_store(&p->handlers.stopping, true);
    loop_timer_close(p->clock_timer);
    p->clock_timer = NULL;
    log_info("participant", "stopping");
    task_service_stop(p->tasks);
    sql_service_stop(p->sql);
    thrift_server_close(p->thrift);
    live_requests_stop_all(p->requests);
    http_server_close(p->http, HTTP_GRACE_MS, http_closed, p);
}

/* Runs after the loop has stopped. The store closes first, because its pending writes still update
 * the tablets and post their completions to the loop. */
static void close_rest(struct participant *p)
{
    memory_trim_stop(&p->trim);
    peer_clients_close(p->peers);
    if (p->coordinators != NULL)
        leader_client_close(p->coordinators);
    compactor_close(p->compactor); /* heartbeats use it until the loop stops */
    indexer_close(p->indexer);
    store_close(p->store);
    loop_close(p->loop);
    tls_close(p->tls);
    live_requests_close(p->requests);
    tablet_set_close(p->tablets);
    guard_close(p->api.login.guard);
}

int participant_run(const struct participant_options *options)
{
    static struct participant p;
    struct tg_errmsg msg = {{0}};
    int err;

    p.options = options;
    open_memory(&p);
    p.pins = READ_PINS_INIT;
    err = loop_open(&p.loop, &msg); /* sets the allocator of OpenSSL, so before any use of it */
    p.api.login =
        (struct http_login){guard_open(options->root_password, clock_system()),
                            options->trusted_proxies, options->allowed_hosts, options->host};
    if (err == 0)
        err = tls_open(p.loop, &options->tls, options->advertise_host, &p.tls, &msg);
    if (err == 0)
        err = open_store(&p, &msg);
    if (err == 0)
        err = open_links(&p, &msg);
    if (err == 0)
        err = open_workers(&p, &msg);
    if (err == 0)
        err = open_load(&p, &msg);
    if (err == 0)
        err = open_sql(&p, &msg);
    if (err == 0)
        err = open_tasks(&p, &msg);
    p.api.coordinators = p.coordinators;
    p.api.loop = p.loop;
    p.api.tablets = p.tablets;
    p.api.scrubber = p.scrubber;
    if (err == 0)
        err = open_servers(&p, &msg);
    if (err == 0)
        err = open_registration(&p, &msg);
    if (err == 0)
        err = loop_on_stop_signal(p.loop, stop, &p);
    if (err != 0) {
        log_error("participant", "cannot_start error=%s reason=%s", tg_err_name(err),
                  log_quote(msg.text));
        return 1; /* nothing was served, so no cleanup is needed */
    }
    p.clock_timer = loop_timer_open(p.loop, check_clock, &p);
    if (p.clock_timer != NULL)
        loop_timer_start(p.clock_timer, CLOCK_CHECK_MS, CLOCK_CHECK_MS);
    registration_start(p.registration);
    loop_run(p.loop);
    close_rest(&p);
    log_info("participant", "stopped");
    return p.status;
}

int participant_shrink(const struct participant_options *options)
{
    struct store_options store = store_options_of(options);
    struct tg_errmsg msg = {{0}};
    char meta[OPTION_PATH_BYTES + 16];
    uint64_t freed_bytes = 0;

    snprintf(meta, sizeof meta, "%s/meta", options->data_dir);
    int err = access(meta, F_OK) != 0
                  ? tg_fail(&msg, TG_NOT_FOUND, "found no store in \"%s\"; check data_dir",
                            options->data_dir)
                  : store_shrink(options->data_dir, &store, &freed_bytes, &msg);
    if (err != 0)
        fprintf(stderr, "tidegate-participant: %s\n", msg.text);
    else
        printf("freed %" PRIu64 " bytes\n", freed_bytes);
    return err != 0;
}
