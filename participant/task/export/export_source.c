/* SPDX-License-Identifier: Apache-2.0 */
/* Turns an order into a round, or into a request for the table's metadata. */
#include "participant/task/export/export_source.h"

#include <stdlib.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/fair_share.h"
#include "participant/export/lake_round.h"

enum {
    FETCH_RETRY_MS = 3000, /* a client waits */
    ROUND_RETRY_MS = 10000
};

static int describe_store(const struct export_resources *resources, struct task *task,
                          uint64_t retry_ms, struct object_store_options *store,
                          struct catalog_settings *catalog, struct tg_errmsg *msg)
{
    *store = (struct object_store_options){.location = task->order.lake.location,
                                           .folders = resources->folders,
                                           .s3 = {.keys = resources->keys,
                                                  .hosts = resources->hosts,
                                                  .stop = &task->stop,
                                                  .retry_ms = retry_ms}};
    return catalog_settings_parse(&task->order.source, catalog, &store->s3.settings, msg);
}

static int fetch_metadata(void *data, struct task *task, struct tg_errmsg *msg)
{
    const struct export_resources *resources = data;
    const struct read_memory memory = read_memory_begin(
        &resources->reader, fair_share_user(task->order.owner), &task->stop, false);
    struct msg_task_reply *reply = &task->reply;
    struct object_store_options store;
    struct catalog_settings catalog;
    int err = describe_store(resources, task, FETCH_RETRY_MS, &store, &catalog, msg);

    if (err == 0)
        err = lake_fetch_metadata(&store, task->order.lake.progress.number, &reply->metadata_url,
                                  &reply->metadata, msg);
    if (err == 0 && reply->metadata.len > TASK_METADATA_BYTES_MAX)
        err = tg_fail(msg, TG_TOO_LARGE,
                      "the metadata exceeds %d bytes; read the table from its location",
                      TASK_METADATA_BYTES_MAX);
    if (err != 0)
        buf_close(&reply->metadata);
    read_memory_end(memory, err, msg);
    return err;
}

static int run_round(void *data, struct task *task, struct tg_errmsg *msg)
{
    const struct export_resources *resources = data;
    const struct msg_task *order = &task->order;
    struct lake_tag *tags = tg_must_calloc(order->tag_count + 1, sizeof *tags);
    struct lake_round round = {.reads = resources->reads,
                               .reader = &resources->reader,
                               .cluster = order->cluster,
                               .db = order->db,
                               .table = order->target.name,
                               .id = order->target.table,
                               .user = fair_share_user(order->owner),
                               .number = order->lake.progress.number,
                               .held = order->lake.progress.version,
                               .tag_count = order->tag_count,
                               .tags = tags,
                               .catalog = {.job = order->job, .generation = order->generation},
                               .keep_seconds = order->lake.keep_seconds,
                               .file_rows = order->lake.file_rows,
                               .merge_on_read = order->lake.merge_on_read,
                               .keep_dropped_partitions = order->lake.keep_dropped_partitions};
    const char *skip = properties_get(&order->target.headers, "skip_to_version");
    struct lake_result result = {0};

    if (skip != NULL && !ascii_parse_uint(skip, 0, INT64_MAX, &round.skip_to_version))
        round.skip_to_version = 0;
    for (uint32_t i = 0; i < order->tag_count; i++)
        tags[i] = (struct lake_tag){.name = order->tags[i].name, .version = order->tags[i].version};
    int err =
        describe_store(resources, task, ROUND_RETRY_MS, &round.store, &round.catalog.settings, msg);
    if (err == 0)
        err = lake_round_run(&round, &result, msg);
    free(tags);
    task->reply.exported = (struct export_progress){.number = result.number,
                                                    .version = result.version,
                                                    .rows = result.table_rows,
                                                    .bytes = result.table_bytes,
                                                    .files = result.table_files,
                                                    .rows_written = result.rows_written,
                                                    .bytes_written = result.bytes_written,
                                                    .bytes_rewritten = result.bytes_rewritten,
                                                    .used_percent = result.used_percent};
    const uint64_t now_us = clock_wall_us(task->loads->clock);
    if (result.due_us != 0)
        task->reply.due_in_ms = 1 + (result.due_us > now_us ? result.due_us - now_us : 0) / 1000;
    return err;
}

struct task_source export_source(struct export_resources *resources)
{
    return (struct task_source){.probe = fetch_metadata, .load = run_round, .ctx = resources};
}
