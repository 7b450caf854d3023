/* SPDX-License-Identifier: Apache-2.0 */
/* Recovery from permanent loss of quorum: appends COMMAND_RECOVER and a configuration that makes a
 * surviving coordinator the only member. Entries that never reached the survivor are lost. */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_RECOVER_H
#define TG_COORDINATOR_CONSENSUS_RAFT_RECOVER_H

#include <raft.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

/* The content of a Raft directory. */
struct raft_stored_log {
    uint64_t snapshot_index; /* 0 if there is no snapshot */
    struct slice snapshot;
    uint64_t first_index; /* of entries[0], which may precede the snapshot */
    const struct raft_entry *entries;
    size_t count;
    uint32_t window; /* entries that its leaders had in flight, at most */
};

struct raft_recover {
    uint64_t id;
    const char *address; /* Raft address */
    const char *dir;     /* Raft directory; must not be in use */
    bool write;          /* false for a dry run */
    /* Optional. Sees the log, which is valid only during the call, before anything is written. */
    int (*inspect)(void *data, const struct raft_stored_log *log, struct tg_errmsg *msg);
    void *data;
    /* Output: the end of the log, for choosing the most up-to-date survivor. */
    uint64_t last_index;
    uint64_t last_term;
    uint64_t term;
};

/* Errors: TG_REFUSED (no log), TG_CORRUPT, TG_IO, TG_NOSPACE, TG_NOMEM, and those of inspect. */
int raft_recover_alone(struct raft_recover *recover, struct tg_errmsg *msg);

#endif
