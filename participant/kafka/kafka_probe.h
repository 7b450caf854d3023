/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the partitions of a topic and their offsets. */
#ifndef TG_PARTICIPANT_KAFKA_KAFKA_PROBE_H
#define TG_PARTICIPANT_KAFKA_KAFKA_PROBE_H

#include "participant/job/task.h"
#include "participant/kafka/kafka_client.h"

/* Implements task_source.probe. */
int kafka_probe(struct kafka_client *client, struct task *task, struct tg_errmsg *msg);

#endif
