/* SPDX-License-Identifier: Apache-2.0 */
/* What an export job adds to the commands that all jobs share. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_EXPORTS_H
#define TG_COORDINATOR_MACHINE_APPLY_EXPORTS_H

#include "coordinator/machine/apply/apply.h"

/* Checks the table and the location of a job that is about to be added. */
int export_check_new(const struct state *state, const struct job *job, struct tg_errmsg *msg);
/* Fails if a limit on jobs, holds or the state leaves no room for a table job. */
int export_check_room(const struct state *state, const struct table *table, struct tg_errmsg *msg);
/* Whether they are the same, or one is inside the other. */
bool export_locations_overlap(const char *a, const char *b);
/* TG_EXISTS if the job's location overlaps that of another. */
int export_check_location(const struct state *state, const struct job *job, struct tg_errmsg *msg);
/* The export of a table has a hold from when it is added until it ends. */
void export_add_hold(struct state *state, const struct job *job);
void export_drop_hold(struct state *state, const struct job *job);
/* Lets the versions before the visible one expire. The job then has to rewrite the live table. */
void export_release_history(const struct table *table, const struct job *job);
/* The table job that a database export has for the table, or NULL. */
const struct job *export_table_job(const struct state *state, const struct job *database,
                                   const struct table *table);
/* Whether the schema has changed since a table job failed, which may have removed the cause. */
bool export_may_retry(const struct job *job, const struct table *table);
/* What a table job would have in a consistent set that is made now. */
struct export_point export_next_set(const struct job *job);
/* The version that the hold of a job on a live table keeps. */
version_t export_held_version(const struct table *table, const struct job *job);
/* The oldest export of a live table that has metadata, or NULL. Those that an error has paused come last. */
const struct job *export_of(const struct state *state, const struct table *table);
/* How near any export of the table is to a limit on its files. */
uint32_t export_used_percent(const struct state *state, const struct table *table);
/* TG_REFUSED if the table is exported and `draft` has a row TTL. */
int export_check_schema(const struct state *state, const struct table *table,
                        const struct schema *draft, struct tg_errmsg *msg);

#endif
