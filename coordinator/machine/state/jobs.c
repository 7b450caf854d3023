/* SPDX-License-Identifier: Apache-2.0 */
/* The lists of load jobs. */
#include "coordinator/machine/state/jobs.h"

#include <string.h>

#include "common/base/check.h"

RECORD_DEFINE(jobs, JOBS_FIELDS, );

struct job *jobs_find(const struct jobs *jobs, uint64_t id)
{
    for (uint32_t i = 0; i < jobs->count; i++)
        if (jobs->list[i].id == id)
            return &jobs->list[i];
    return NULL;
}

struct job *jobs_named(const struct jobs *jobs, enum job_kind kind, db_id db, const char *name)
{
    for (uint32_t i = 0; i < jobs->count; i++) {
        struct job *job = &jobs->list[i];
        if (job->kind == kind && job->db == db && strcmp(job->name, name) == 0)
            return job;
    }
    return NULL;
}

static uint64_t properties_bytes(const struct properties *properties)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < properties->count; i++)
        bytes += sizeof *properties->list + strlen(properties->list[i].value);
    return bytes;
}

static uint64_t job_bytes(const struct job *job)
{
    uint64_t bytes =
        sizeof *job + properties_bytes(&job->source) + job->cursor_count * sizeof *job->cursors;
    if (job->lake.location != NULL)
        bytes += strlen(job->lake.location);
    for (uint32_t i = 0; i < job->target_count; i++) {
        const struct job_target *target = &job->targets[i];
        bytes += sizeof *target + properties_bytes(&target->headers);
        for (uint32_t j = 0; j < target->path_count; j++)
            bytes += sizeof *target->paths + strlen(target->paths[j].url);
    }
    return bytes;
}

uint64_t jobs_bytes(const struct jobs *jobs)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < jobs->count; i++)
        bytes += job_bytes(&jobs->list[i]);
    for (uint32_t i = 0; i < jobs->ended_count; i++)
        bytes += job_bytes(&jobs->ended[i]);
    return bytes;
}

struct job *jobs_add(struct jobs *jobs, const struct job *job)
{
    TG_CHECK(jobs->count < JOBS_MAX);
    jobs->list = tg_must_reallocarray(jobs->list, jobs->count + 1u, sizeof *job);
    record_copy(job_record, job, &jobs->list[jobs->count]);
    return &jobs->list[jobs->count++];
}

void jobs_retire(struct jobs *jobs, struct job *job, uint32_t feature_level)
{
    for (uint32_t i = job->source.count; i-- > 0;)
        if ((feature_level >= 3 ? job_property_is_secret
                                : job_property_is_secret_at_level_2)(job->source.list[i].name))
            properties_remove(&job->source, job->source.list[i].name);
    for (uint32_t i = 0; i < job->target_count; i++) {
        struct job_target full = job->targets[i];
        job->targets[i] = (struct job_target){.table = full.table};
        memcpy(job->targets[i].name, full.name, sizeof full.name);
        record_close(job_target_record, &full);
    }
    if (jobs->ended_count == JOBS_KEPT) {
        record_close(job_record, &jobs->ended[0]);
        memmove(jobs->ended, jobs->ended + 1, --jobs->ended_count * sizeof *job);
    }
    jobs->ended = tg_must_reallocarray(jobs->ended, jobs->ended_count + 1u, sizeof *job);
    jobs->ended[jobs->ended_count++] = *job;
    jobs->count--;
    memmove(job, job + 1, (size_t)(jobs->list + jobs->count - job) * sizeof *job);
}
