/* SPDX-License-Identifier: Apache-2.0 */
/* The source of Broker Load tasks: objects on S3 and at http(s) URLs. See docs/guide/broker-load.md. */
#ifndef TG_PARTICIPANT_TASK_OBJECT_OBJECT_SOURCE_H
#define TG_PARTICIPANT_TASK_OBJECT_OBJECT_SOURCE_H

#include "common/s3/object_options.h"
#include "participant/task/task.h"

/* Borrows the options, of which it uses `hosts` and `keys`, and has no other state. */
struct task_source object_source(const struct object_options *shared);

#endif
