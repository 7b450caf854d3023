/* SPDX-License-Identifier: Apache-2.0 */
/* Recovery from permanent loss of quorum: appends COMMAND_RECOVER and a configuration that makes a
 * surviving coordinator the only member. Entries that never reached the survivor are lost. */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_RECOVER_H
#define TG_COORDINATOR_CONSENSUS_RAFT_RECOVER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"

struct raft_recover {
    uint64_t id;
    const char *address; /* Raft address */
    const char *dir;     /* Raft directory; must not be in use */
    bool write;          /* false for a dry run */
    /* Output: the end of the log, for choosing the most up-to-date survivor. */
    uint64_t last_index;
    uint64_t last_term;
    uint64_t term;
};

/* Errors: TG_REFUSED (no log), TG_CORRUPT, TG_IO, TG_NOSPACE, TG_NOMEM. */
int raft_recover_alone(struct raft_recover *recover, struct tg_errmsg *msg);

#endif
