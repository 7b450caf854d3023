/* SPDX-License-Identifier: Apache-2.0 */
/* An archive store in memory, whose operations are slow, overlap, and fail before or after they take
 * effect. In a run with an archive table, it is the model of that table instead (sim_archive_table.h). */
#ifndef TG_TESTS_SIM_SIM_ARCHIVE_H
#define TG_TESTS_SIM_SIM_ARCHIVE_H

#include "coordinator/machine/state/state.h"
#include "tests/lib/memory_archive.h"
#include "tests/sim/sim_net.h"

struct sim_archive *sim_archive_open(struct sim_net *net);
void sim_archive_close(struct sim_archive *archive);
struct memory_archive *sim_archive_memory(struct sim_archive *archive);
/* Fails every operation in flight. Call it when a coordinator crashes. */
void sim_archive_cancel(struct sim_archive *archive);
/* Call it with every new state. Load leases skip ids, so only these are expected in the archive. */
void sim_archive_note_txns(struct sim_archive *archive, const struct state *state);
/* For checks: the transaction, from memory or the archive, even if deleted, or NULL. Those that load the archive table
 * are not archived. */
const struct txn *sim_archive_find(struct sim_archive *archive, const struct state *state,
                                   txn_id id);
/* The same for a user's transaction. Reports a violation if it was evicted but not archived. */
const struct txn *sim_archive_txn(struct sim_archive *archive, const struct state *state,
                                  txn_id id);
/* Reports a violation if a deleted transaction is not known to have expired, still holds its label or
 * has a retained version, or if the lookup of a label fails. */
void sim_archive_check_deletions(struct sim_archive *archive, const struct state *state);
/* Reports a violation unless each table's timeline lists every visible version once, in order. Only
 * those may be missing that have expired both in the table and in the archive. */
void sim_archive_check_timelines(struct sim_archive *archive, const struct state *state);

#endif
