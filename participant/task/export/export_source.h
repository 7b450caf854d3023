/* SPDX-License-Identifier: Apache-2.0 */
/* The tasks of export jobs. See docs/guide/export.md. */
#ifndef TG_PARTICIPANT_TASK_EXPORT_EXPORT_SOURCE_H
#define TG_PARTICIPANT_TASK_EXPORT_EXPORT_SOURCE_H

#include "common/s3/object_options.h"
#include "participant/read/read_service.h"
#include "participant/task/task.h"

struct export_resources {
    struct read_service *reads;
    struct table_reader_context reader;
    const struct host_policy *hosts;
    struct credentials_source *keys;
    const char *folders;        /* see struct object_store_options */
    struct object_cache *cache; /* may be NULL */
};

/* Borrows the resources, and has no other state. */
struct task_source export_source(struct export_resources *resources);

#endif
