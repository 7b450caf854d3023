/* SPDX-License-Identifier: Apache-2.0 */
/* The recent transactions that a client has aborted with a reason of its own, such as a failed check.
 * Their loads succeeded, so no participant lists them for _load_errors.
 *
 * The list is local to this process: it is not in snapshots, and no command reads it. */
#ifndef TG_COORDINATOR_MACHINE_STATE_ABORTED_LOADS_H
#define TG_COORDINATOR_MACHINE_STATE_ABORTED_LOADS_H

#include <stdint.h>

struct catalog;
struct load_error;
struct txn;

struct aborted_loads {
    struct load_error *list; /* in any order; owned */
    uint32_t count;          /* at most LOAD_ERRORS_MAX */
    uint32_t next;           /* the index to write */
};

/* Adds a transaction that its client has just aborted, unless it has no load or a failed one. Replaces
 * the oldest entry of a full list. */
void aborted_loads_note(struct aborted_loads *loads, const struct catalog *catalog,
                        const struct txn *txn);
void aborted_loads_close(struct aborted_loads *loads);

#endif
