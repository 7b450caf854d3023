/* SPDX-License-Identifier: Apache-2.0 */
/* The simulation's checker.
 *
 * It builds a model of every table's versions as the Raft log is applied, and compares all reads,
 * timestamps, cursors and acknowledgements with it. Violations go to sim_net_fail(). */
#ifndef TG_TESTS_SIM_SIM_CHECK_H
#define TG_TESTS_SIM_SIM_CHECK_H

#include "common/proto/msg_read.h"
#include "common/proto/msg_txn.h"
#include "tests/sim/sim_content.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_participant.h"

enum { CHECK_TABLES_MAX = 64 };

/* Per table, the highest version known to be visible: a lower bound for later reads. */
struct sim_floors {
    uint32_t count;
    struct {
        table_id table;
        version_t version;
    } list[CHECK_TABLES_MAX];
};

version_t sim_floor_of(const struct sim_floors *floors, table_id table); /* 0 if none */

struct sim_check;
struct sim_clients;

struct sim_check *sim_check_open(struct sim_net *net, struct sim_coordinator **coordinators,
                                 struct sim_participant *participants);
void sim_check_close(struct sim_check *check);
/* Call after each apply. Checks that coordinators agree at each index, and extends the model. */
void sim_check_applied(struct sim_check *check, unsigned coordinator);

/* ---- client observations ---- */
/* Records a load. If its transaction commits, its rows must become visible. Returns the number of
 * tablets that must get some. */
unsigned sim_check_load(struct sim_check *check, const struct msg_txn_begin_reply *plan,
                        const struct sim_row *rows, uint32_t count,
                        const struct commit_options *commit_options);
/* A read point must list each tablet that has rows for it, and none of a partition dropped before. */
void sim_check_point_tablets(struct sim_check *check, const struct msg_read_point_reply *point,
                             bool changes);
/* Records that the transaction was reported as visible. */
void sim_check_acknowledged(struct sim_check *check, txn_id txn);
/* Records a read of the latest version. Its transaction and all earlier ones of the table must now
 * be visible in every table they wrote. */
void sim_check_seen(struct sim_check *check, table_id table, version_t version);
void sim_check_floors(const struct sim_check *check, struct sim_floors *floors);
/* The table's highest acknowledged version, or 0. */
version_t sim_check_last_acknowledged(const struct sim_check *check, table_id table);
/* Checks a read of the latest version against the floors taken when it began. */
void sim_check_newest(struct sim_check *check, const struct sim_floors *begun, table_id table,
                      version_t version);
/* Records an as-of read. It is checked at the end, when all timestamps are known. */
void sim_check_as_of(struct sim_check *check, table_id table, uint64_t us, version_t version);
/* Checks the version list returned to a change feed consumer. */
void sim_check_versions(struct sim_check *check, const struct msg_read_point_reply *reply);

/* ---- queries ---- */
/* Table t<number> on the most advanced running coordinator, or NULL. */
const struct table *sim_check_find_table(const struct sim_check *check, unsigned number);
/* A random version that is retained or has only just expired; 0 if the table is unknown. */
version_t sim_check_pick_version(struct sim_check *check, table_id table);
/* The last version known so far that completed at or before the time. */
version_t sim_check_version_at(const struct sim_check *check, table_id table, uint64_t us);
/* The lowest key that has not expired in a version: at the time `us`, or if that is 0, at its own. */
int32_t sim_check_first_live_key(const struct sim_check *check, table_id table, version_t version,
                                 uint64_t us);
/* The highest that any coordinator has applied. */
uint64_t sim_check_read_epoch(const struct sim_check *check);

enum sim_fate {
    SIM_READABLE,
    SIM_EXPIRED, /* only for reads that have pinned it */
    SIM_RELEASED /* replicas may delete it */
};
/* What has become of a version or, with `onward`, of it and the changes after it. */
enum sim_fate sim_check_fate(const struct sim_check *check, table_id table, version_t version,
                             bool onward);

#endif
