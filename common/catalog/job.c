/* SPDX-License-Identifier: Apache-2.0 */
/* The records of load jobs. */
#include "common/catalog/job.h"

#include <string.h>

#include "common/base/check.h"

static bool has_url(void *record)
{
    return ((struct job_path *)record)->url != NULL;
}

static bool has_target(void *record)
{
    const struct job *job = record;

    return job->target_count > 0 && (job->kind == EXPORT_JOB) == (job->lake.location != NULL);
}

RECORD_DEFINE(job_fingerprint, JOB_FINGERPRINT_FIELDS, );
RECORD_DEFINE(job_cursor, JOB_CURSOR_FIELDS, );
RECORD_DEFINE(job_range, JOB_RANGE_FIELDS, );
RECORD_DEFINE(job_counts, JOB_COUNTS_FIELDS, );
RECORD_DEFINE(job_batch, JOB_BATCH_FIELDS, );
RECORD_DEFINE(job_path, JOB_PATH_FIELDS, .validate = has_url);
RECORD_DEFINE(job_target, JOB_TARGET_FIELDS, );
RECORD_DEFINE(job_limits, JOB_LIMITS_FIELDS, );
RECORD_DEFINE(export_progress, EXPORT_PROGRESS_FIELDS, );
RECORD_DEFINE(job_export, JOB_EXPORT_FIELDS, );
RECORD_DEFINE(job, JOB_FIELDS, .validate = has_target);

struct job_cursor *job_find_cursor(const struct job *job, int32_t partition)
{
    for (uint32_t i = 0; i < job->cursor_count; i++)
        if (job->cursors[i].partition == partition)
            return &job->cursors[i];
    return NULL;
}

bool job_set_cursor(struct job *job, struct job_cursor cursor)
{
    struct job_cursor *slot = job_find_cursor(job, cursor.partition);
    if (slot == NULL) {
        if (job->cursor_count == JOB_CURSORS_MAX)
            return false;
        job->cursors = tg_must_realloc(job->cursors, (job->cursor_count + 1) * sizeof cursor);
        slot = &job->cursors[job->cursor_count++];
    }
    *slot = cursor;
    return true;
}

bool job_lacks_offset(const struct job *job, int32_t partition)
{
    const struct job_cursor *cursor = job_find_cursor(job, partition);
    return cursor != NULL ? cursor->offset < 0 : !job->fixed_partitions;
}

bool job_is_positioned(const struct job *job)
{
    for (uint32_t i = 0; i < job->cursor_count; i++)
        if (job->cursors[i].offset < 0)
            return false;
    return job->cursor_count > 0;
}

void job_counts_add(struct job_counts *sum, const struct job_counts *counts)
{
    sum->loaded += counts->loaded;
    sum->filtered += counts->filtered;
    sum->changed += counts->changed;
    sum->unselected += counts->unselected;
    sum->bytes += counts->bytes;
}

bool job_property_is_secret(const char *name)
{
    static const char *const harmless[] = {"kafka_broker_list",          "kafka_topic",
                                           "property.group.id",          "property.client.id",
                                           "property.security.protocol", "property.sasl.mechanism",
                                           "property.sasl.mechanisms"};

    for (size_t i = 0; i < sizeof harmless / sizeof harmless[0]; i++)
        if (strcmp(name, harmless[i]) == 0)
            return false;
    return true;
}
