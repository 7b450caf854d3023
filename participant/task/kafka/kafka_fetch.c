/* SPDX-License-Identifier: Apache-2.0 */
/* Uses librdkafka's simple consumer, which needs no consumer group and so no permission for one. */
#include "participant/task/kafka/kafka_fetch.h"

#include <inttypes.h>

#include "common/base/check.h"

enum { WAIT_MS = 100, BACKLOG_BYTES = 256 * 1024 };

void kafka_fetch_open(struct kafka_fetch *fetch, struct kafka_client *client)
{
    *fetch = (struct kafka_fetch){.client = client, .queue = rd_kafka_queue_new(client->handle)};
}

static void drop_messages(struct kafka_fetch *fetch)
{
    for (ssize_t i = 0; i < fetch->count; i++)
        rd_kafka_message_destroy(fetch->messages[i]);
    fetch->count = fetch->next = 0;
}

void kafka_fetch_close(struct kafka_fetch *fetch)
{
    for (int32_t partition = 0; fetch->active_count > 0; partition++)
        kafka_fetch_remove(fetch, partition);
    drop_messages(fetch);
    rd_kafka_queue_destroy(fetch->queue);
}

static bool is_active(const struct kafka_fetch *fetch, int32_t partition)
{
    return partition >= 0 && partition < JOB_CURSORS_MAX && fetch->active[partition];
}

static rd_kafka_queue_t *partition_queue(const struct kafka_fetch *fetch, int32_t partition)
{
    return rd_kafka_queue_get_partition(fetch->client->handle,
                                        rd_kafka_topic_name(fetch->client->topic), partition);
}

/* Consumes the reference to `from`. */
static void forward(struct kafka_fetch *fetch, rd_kafka_queue_t *from)
{
    TG_CHECK(from != NULL); /* librdkafka creates unknown partitions */
    rd_kafka_queue_forward(from, fetch->queue);
    rd_kafka_queue_destroy(from);
}

int kafka_fetch_add(struct kafka_fetch *fetch, int32_t partition, int64_t offset,
                    struct tg_errmsg *msg)
{
    if (partition < 0 || partition >= JOB_CURSORS_MAX || fetch->active[partition] ||
        (offset < 0 && offset != RD_KAFKA_OFFSET_BEGINNING && offset != KAFKA_NEAR_END))
        return tg_fail(msg, TG_INVALID, "invalid partition %d or offset %" PRId64, partition,
                       offset);
    forward(fetch, partition_queue(fetch, partition));
    if (rd_kafka_consume_start(fetch->client->topic, partition, offset) != 0)
        return tg_fail(msg, TG_INVALID, "%s", rd_kafka_err2str(rd_kafka_last_error()));
    fetch->active[partition] = true;
    fetch->active_count++;
    return 0;
}

void kafka_fetch_remove(struct kafka_fetch *fetch, int32_t partition)
{
    if (!is_active(fetch, partition))
        return;
    rd_kafka_queue_t *own = partition_queue(fetch, partition);
    rd_kafka_consume_stop(fetch->client->topic, partition);
    /* Stopping ends the forwarding. A late response would stay in the partition's own queue, and if the
     * topic were then deleted, rd_kafka_destroy() would never return (librdkafka pull request 4724). */
    forward(fetch, own);
    fetch->active[partition] = false;
    fetch->active_count--;
}

static int refill(struct kafka_fetch *fetch, struct tg_errmsg *msg)
{
    drop_messages(fetch);
    int err = kafka_client_poll(fetch->client, &fetch->outage);
    if (err != 0 && err != TG_UNREACHABLE)
        return tg_fail_with(msg, err, &fetch->outage);
    (void)kafka_memory_check(&fetch->client->memory, &fetch->outage); /* librdkafka retries */
    /* Waiting for a full array would let it hold more bytes than the queue may. */
    fetch->count =
        rd_kafka_consume_batch_queue(fetch->queue, 0, fetch->messages, KAFKA_FETCH_MESSAGES);
    if (fetch->count <= 0)
        fetch->count = rd_kafka_consume_batch_queue(fetch->queue, WAIT_MS, fetch->messages, 1);
    return 0;
}

bool kafka_fetch_has_backlog(const struct kafka_fetch *fetch)
{
    size_t bytes = 0;

    for (ssize_t i = 0; i < fetch->count; i++)
        bytes += fetch->messages[i]->len + fetch->messages[i]->key_len;
    return fetch->count == KAFKA_FETCH_MESSAGES || bytes > BACKLOG_BYTES;
}

/* Whether `error` describes the partition at its offset, so that the caller must decide what follows. */
static bool is_report(rd_kafka_resp_err_t error)
{
    return error == RD_KAFKA_RESP_ERR__PARTITION_EOF ||
           error == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET ||
           error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE;
}

int kafka_fetch_next(struct kafka_fetch *fetch, const rd_kafka_message_t **message,
                     struct tg_errmsg *msg)
{
    *message = NULL;
    if (fetch->next >= fetch->count)
        return refill(fetch, msg);
    const rd_kafka_message_t *next = fetch->messages[fetch->next++];
    if (next->partition >= 0 && !is_active(fetch, next->partition))
        return 0; /* fetched before its partition was removed, so even an error is ignored */
    /* librdkafka continues after a corrupt batch, so ignoring an error would skip messages. */
    if (next->err != 0 && !is_report(next->err))
        return tg_fail(msg, kafka_error_code(next->err), "partition %d: %s", next->partition,
                       rd_kafka_message_errstr(next));
    if (is_active(fetch, next->partition))
        *message = next;
    return 0;
}
