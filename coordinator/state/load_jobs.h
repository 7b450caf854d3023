/* SPDX-License-Identifier: Apache-2.0 */
/* The replicated Routine Loads, Broker Loads and exports. Pointers are valid until the next command. */
#ifndef TG_COORDINATOR_STATE_LOAD_JOBS_H
#define TG_COORDINATOR_STATE_LOAD_JOBS_H

#include "common/catalog/load_job.h"

enum {
    LOAD_JOBS_LIMIT = 256,                                 /* which one user may take */
    LOAD_JOBS_MAX = LOAD_JOBS_LIMIT + LOAD_JOBS_LIMIT / 8, /* with the reserve of fair_share.h */
    LOAD_JOBS_KEPT = 1000
};

/* Both lists are oldest first. */
#define LOAD_JOBS_FIELDS(F)                               \
    F(LIST(RECORD(load_job), count, LOAD_JOBS_MAX), list) \
    F(LIST(RECORD(load_job), ended_count, LOAD_JOBS_KEPT), ended)
RECORD_DECLARE(load_jobs, LOAD_JOBS_FIELDS);

/* These return a job that has not ended, or NULL. */
struct load_job *load_jobs_find(const struct load_jobs *jobs, uint64_t id);
struct load_job *load_jobs_named(const struct load_jobs *jobs, enum load_job_kind kind, db_id db,
                                 const char *name);

/* Estimated memory. */
uint64_t load_jobs_bytes(const struct load_jobs *jobs);

/* Adds a copy. There must be room. */
struct load_job *load_jobs_add(struct load_jobs *jobs, const struct load_job *job);
/* Moves a job to the ended ones, without its secrets, paths and headers. */
void load_jobs_retire(struct load_jobs *jobs, struct load_job *job);

#endif
