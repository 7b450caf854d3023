/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a partition into the staged partition of a rebucketing (docs/guide/clustering.md). The copy and each
 * catch-up are loads whose rows come from a read, so they are stopped, aborted and cleaned up like any other. */
#ifndef TG_PARTICIPANT_SQL_REBUCKETER_H
#define TG_PARTICIPANT_SQL_REBUCKETER_H

#include "common/leader/leader_client.h"
#include "participant/ingest/load.h"
#include "participant/read/read_pins.h"
#include "participant/read/table_reader.h"

/* Borrows its pointers. Must outlive the leader client's calls and the loads. */
struct rebucketer {
    struct leader_client *leader;
    struct load_context *loads;
    struct read_pins *pins;
    struct table_reader_context reader;
    bool busy;
    uint64_t rows; /* copied */
};

/* Starts the copy, unless there is no order or one is running. The leader repeats an order until some
 * participant has begun it. Loop only. */
void rebucketer_offer(struct rebucketer *rebucketer, const struct rebucket_order *order);

#endif
