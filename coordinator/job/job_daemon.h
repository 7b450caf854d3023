/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out what job_planner decides, for all load jobs. Runs on the loop thread, and only on the leader. */
#ifndef TG_COORDINATOR_JOB_JOB_DAEMON_H
#define TG_COORDINATOR_JOB_JOB_DAEMON_H

#include "common/base/clock.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/health/participant_calls.h"
#include "coordinator/job/job_planner.h"

struct job_daemon;

/* The arguments must outlive the daemon. */
struct job_daemon *job_daemon_open(struct consensus *consensus,
                                   struct participant_calls *participants,
                                   const struct health *health, struct clock *clock,
                                   struct random_source *random);
/* Accepts NULL. The memory is freed when the last request in flight completes. */
void job_daemon_close(struct job_daemon *daemon);
/* Call several times a second. */
void job_daemon_run(struct job_daemon *daemon);

/* These two accept a NULL daemon. Returns an empty run if the job has none. */
const struct job_planner *job_daemon_find(const struct job_daemon *daemon,
                                          const struct load_job *job);
/* Appends Prometheus series. They bypass the registry, because they must end with their jobs. */
void job_daemon_print_metrics(const struct job_daemon *daemon, struct buf *out);

#endif
