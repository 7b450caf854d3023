/* SPDX-License-Identifier: Apache-2.0 */
/* The source of Routine Loads. It keeps their connections open between tasks. */
#ifndef TG_PARTICIPANT_TASK_KAFKA_KAFKA_SOURCE_H
#define TG_PARTICIPANT_TASK_KAFKA_KAFKA_SOURCE_H

#include "common/s3/object_options.h"
#include "participant/task/task.h"

/* Borrows `access`, which has the node's hosts and keys, and `memory`, the node's root budget. */
void kafka_source_open(const struct object_options *access, struct memory_budget *memory,
                       struct task_source *source);
/* Blocks. Call after the last task and tick. Accepts a zeroed source. */
void kafka_source_close(struct task_source *source);

#endif
