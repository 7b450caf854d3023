/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups and encoding of savepoints, holds and requested jobs. */
#include "coordinator/state/table_retention.h"

#include <string.h>

static bool is_valid(void *record)
{
    const struct table_retention *retention = record;

    return table_retention_allows(retention, &retention->issued) &&
           holds_limit(retention, retention->horizon) == retention->horizon;
}

RECORD_DEFINE(savepoint, SAVEPOINT_FIELDS, );
RECORD_DEFINE(hold, HOLD_FIELDS, );
RECORD_DEFINE(table_job, TABLE_JOB_FIELDS, );
RECORD_DEFINE(table_retention, TABLE_RETENTION_FIELDS, .validate = is_valid);

struct savepoint *savepoint_find(const struct table_retention *retention, const char *name)
{
    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        if (strcmp(retention->savepoints[i].name, name) == 0)
            return &retention->savepoints[i];
    return NULL;
}

const struct savepoint *savepoint_of_version(const struct table_retention *retention,
                                             version_t version)
{
    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        if (retention->savepoints[i].version == version)
            return &retention->savepoints[i];
    return NULL;
}

const struct savepoint *savepoint_at_time(const struct table_retention *retention, uint64_t us)
{
    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        if (retention->savepoints[i].from_us <= us && us < retention->savepoints[i].until_us)
            return &retention->savepoints[i];
    return NULL;
}

struct hold *hold_find(const struct table_retention *retention, const char *name)
{
    for (uint32_t i = 0; i < retention->hold_count; i++)
        if (strcmp(retention->holds[i].name, name) == 0)
            return &retention->holds[i];
    return NULL;
}

struct table_job *table_job_find(const struct table_retention *retention, uint64_t id)
{
    for (uint32_t i = 0; i < retention->job_count; i++)
        if (retention->jobs[i].id == id)
            return &retention->jobs[i];
    return NULL;
}

uint32_t table_job_count(const struct table_retention *retention, enum job_kind kind)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < retention->job_count; i++)
        count += retention->jobs[i].kind == kind;
    return count;
}

version_t holds_limit(const struct table_retention *retention, version_t horizon)
{
    for (uint32_t i = 0; i < retention->hold_count; i++)
        if (retention->holds[i].version < horizon)
            horizon = retention->holds[i].version;
    return horizon;
}

bool table_retention_allows(const struct table_retention *retention, const struct retention *record)
{
    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        if (!retention_keeps(record, retention->savepoints[i].version))
            return false;
    return record->horizon <= retention->horizon;
}

size_t table_retention_bytes(const struct table_retention *retention)
{
    return retention->issued.kept_count * sizeof *retention->issued.kept +
           retention->savepoint_count * sizeof *retention->savepoints +
           retention->hold_count * sizeof *retention->holds +
           retention->job_count * sizeof *retention->jobs;
}
