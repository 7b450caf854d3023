/* SPDX-License-Identifier: Apache-2.0 */
/* Reads all partitions of a task as one stream, in the order of the messages' timestamps. See "The order
 * of changes" in docs/internals/execution.md. One thread at a time. */
#ifndef TG_PARTICIPANT_TASK_KAFKA_KAFKA_MERGE_H
#define TG_PARTICIPANT_TASK_KAFKA_KAFKA_MERGE_H

#include "participant/task/kafka/kafka_client.h"
#include "participant/task/task.h"

/* As the default of Kafka's message.timestamp.after.max.ms. */
enum { KAFKA_AHEAD_MS_MAX = 3600 * 1000 };

/* The highest timestamp that can order a message now: KAFKA_AHEAD_MS_MAX ahead of this node's clock. */
int64_t kafka_ordering_limit(void);
/* The message's timestamp in Unix milliseconds, or 0 if it has none or exceeds that limit. */
int64_t kafka_ordering_time(const rd_kafka_message_t *message);

struct kafka_merge;

/* Each partition is read from the `to` of its range in task->reply, which the caller advances as it takes
 * messages. Nothing else may fetch with the client until the merge is closed. */
struct kafka_merge *kafka_merge_open(struct kafka_client *client, const struct task *task);
void kafka_merge_close(struct kafka_merge *merge); /* accepts NULL */

/* Like kafka_fetch_next(), but may block and fail like kafka_probe_ends(). Messages without an ordering
 * time come first. Sets *outage to the error of a connection for which the merge waits. */
int kafka_merge_next(struct kafka_merge *merge, const rd_kafka_message_t **message,
                     struct tg_errmsg *outage, struct tg_errmsg *msg);
/* Whether every partition has responded. No message is returned before that. */
bool kafka_merge_has_begun(const struct kafka_merge *merge);

#endif
