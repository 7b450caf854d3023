/* SPDX-License-Identifier: Apache-2.0 */
/* One coordinator's access to the product's archive table (rpc_archive.h) over the simulated network.
 * Successful puts are also recorded in a model, and a read must return every key that the model had
 * when it began, unless a deletion of it has begun. */
#ifndef TG_TESTS_SIM_SIM_ARCHIVE_TABLE_H
#define TG_TESTS_SIM_SIM_ARCHIVE_TABLE_H

#include "coordinator/leader/archive/rpc_archive.h"
#include "tests/lib/memory_archive.h"
#include "tests/sim/sim_net.h"

struct sim_archive_table {
    struct archive_store store; /* must be first */
    /* Set by the caller. */
    struct sim_net *net;
    struct memory_archive *model;
    int node; /* network index */
    struct sim_participant *participants;
    void (*turn)(void *data); /* called after each callback of the store */
    void *data;

    struct archive_link link;
    struct archive_store *product;
    struct sim_archive_call *calls;
};

void sim_archive_table_open(struct sim_archive_table *table, struct clock *clock,
                            struct consensus *consensus, const struct health *health);
/* Fails the operations in flight. Call it when the coordinator crashes. */
void sim_archive_table_shutdown(struct sim_archive_table *table);
/* Call it once Raft has closed. */
void sim_archive_table_close(struct sim_archive_table *table);

#endif
