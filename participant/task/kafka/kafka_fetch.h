/* SPDX-License-Identifier: Apache-2.0 */
/* One pass over some partitions, from given offsets. One thread at a time. The fetches of one client must
 * have different partitions. */
#ifndef TG_PARTICIPANT_TASK_KAFKA_KAFKA_FETCH_H
#define TG_PARTICIPANT_TASK_KAFKA_KAFKA_FETCH_H

#include "common/catalog/job.h"
#include "participant/task/kafka/kafka_client.h"

enum {
    KAFKA_FETCH_MESSAGES = 256,
    KAFKA_NEAR_END = RD_KAFKA_OFFSET_TAIL(4) /* the very last offsets may be transaction markers */
};

struct kafka_fetch {
    struct kafka_client *client;
    unsigned active_count;   /* partitions */
    struct tg_errmsg outage; /* the last connection error or lack of memory; empty if none */

    /* Private. */
    rd_kafka_queue_t *queue;
    bool active[JOB_CURSORS_MAX];
    rd_kafka_message_t *messages[KAFKA_FETCH_MESSAGES];
    ssize_t count;
    ssize_t next;
};

void kafka_fetch_open(struct kafka_fetch *fetch, struct kafka_client *client);
/* Drops the messages that were fetched ahead. */
void kafka_fetch_close(struct kafka_fetch *fetch);

/* `offset` may also be RD_KAFKA_OFFSET_BEGINNING or KAFKA_NEAR_END. */
int kafka_fetch_add(struct kafka_fetch *fetch, int32_t partition, int64_t offset,
                    struct tg_errmsg *msg);
void kafka_fetch_remove(struct kafka_fetch *fetch, int32_t partition);

/* Whether messages arrive faster than they are taken. Call after kafka_fetch_next() has got NULL. */
bool kafka_fetch_has_backlog(const struct kafka_fetch *fetch);

/* Gets the next message of an active partition, valid until the next call. Its `err` is 0,
 * RD_KAFKA_RESP_ERR__PARTITION_EOF, RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET for an offset out of range, or
 * RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE with the last offset of a producer's batch that cannot fit.
 * Gets NULL at least every 100 ms or KAFKA_FETCH_MESSAGES, so that the caller can check the time. */
int kafka_fetch_next(struct kafka_fetch *fetch, const rd_kafka_message_t **message,
                     struct tg_errmsg *msg);

#endif
