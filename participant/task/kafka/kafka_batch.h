/* SPDX-License-Identifier: Apache-2.0 */
/* Loads one batch of messages. See "Kafka" in docs/internals/execution.md. */
#ifndef TG_PARTICIPANT_TASK_KAFKA_KAFKA_BATCH_H
#define TG_PARTICIPANT_TASK_KAFKA_KAFKA_BATCH_H

#include "participant/task/kafka/kafka_client.h"
#include "participant/task/task.h"

/* Implements task_source.load. Waits until its memory fits the client's budget. */
int kafka_batch_load(struct kafka_client *client, struct task *task, struct tg_errmsg *msg);
/* After a probe, sets the fingerprints of each range whose cursor lacks them. If there is such a range,
 * waits until its memory fits the client's budget. Ignores errors, because a new offset is how a user skips
 * messages that cannot be read; the next probe tries again. */
void kafka_batch_find_fingerprints(struct kafka_client *client, struct task *task);
/* Prefixes `msg` with the task's topic and returns err. */
int kafka_task_error(const struct task *task, int err, struct tg_errmsg *msg);

#endif
