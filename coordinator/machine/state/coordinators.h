/* SPDX-License-Identifier: Apache-2.0 */
/* The replicated list of coordinators, with their addresses and intended roles. The leader brings
 * the Raft configuration in line with it, one step at a time (coordinator/leader/membership).
 *
 *   ADD ──▶ JOINS ──PROMOTE──▶ VOTES ──DROP──▶ LEAVES ──GONE──▶ not in the list
 *             └───────────────────DROP────────────▲
 *
 * See rule 12 (coordinator ids are never reused). */
#ifndef TG_COORDINATOR_MACHINE_STATE_COORDINATORS_H
#define TG_COORDINATOR_MACHINE_STATE_COORDINATORS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/types/ids.h"

/* These values are stored in snapshots. */
enum coordinator_status {
    COORDINATOR_JOINING = 1, /* receives the log but does not vote yet */
    COORDINATOR_VOTING = 2,
    COORDINATOR_LEAVING = 3 /* to be removed from the Raft configuration */
};

struct coordinator_record {
    uint64_t id;
    enum coordinator_status status;
    uint64_t nonce; /* identifies the directory that joined; 0 for a founding member */
    char raft[ADDRESS_BYTES];
    char rpc[ADDRESS_BYTES];
    char http[ADDRESS_BYTES];
};

struct coordinators {
    uint64_t next_id; /* all lower ids are used; 0 before the first coordinator */
    uint64_t changes; /* incremented on every change of the list */
    uint32_t count;
    struct coordinator_record list[COORDINATORS_MAX]; /* ascending id */
};

const struct coordinator_record *coordinators_find(const struct coordinators *coordinators,
                                                   uint64_t id);
/* The coordinator that is joining or leaving, or NULL. */
const struct coordinator_record *coordinators_changing(const struct coordinators *coordinators);
/* True if the id is used up and not in the list. */
bool coordinators_was_removed(const struct coordinators *coordinators, uint64_t id);
/* True if the record has exactly these addresses. */
bool coordinator_is_at(const struct coordinator_record *record, const char *raft, const char *rpc,
                       const char *http);

#endif
