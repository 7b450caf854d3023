/* SPDX-License-Identifier: Apache-2.0 */
/* Transactions, their loads and labels. */
#ifndef TG_COORDINATOR_STATE_TXN_TABLE_H
#define TG_COORDINATOR_STATE_TXN_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/checksum.h"
#include "common/model/ids.h"
#include "common/model/txn.h"
#include "coordinator/state/command.h"
#include "coordinator/state/txn_index.h"

enum load_state { LOAD_RUNNING = 1, LOAD_DONE = 2, LOAD_FAILED = 3 };

/* The rows that one load wrote to one tablet. */
struct txn_load_tablet {
    tablet_id tablet;
    uint64_t rows;
    uint64_t bytes;
    struct digest digest;
    uint8_t sealed; /* slots that hold the rowset and were healthy or catching up */
};

struct txn_load {
    rowset_id rowset;
    uint32_t load_no; /* from 1 */
    uint8_t state;    /* enum load_state */
    table_id table;
    struct request_key key;
    version_t seen_version; /* table version when the load started; for conflict detection */
    uint64_t placement_epoch;
    uint64_t rows;
    uint64_t bytes;
    uint32_t tablet_count;
    /* Sorted by tablet id; owned; freed when the transaction is finished. */
    struct txn_load_tablet *tablets;
};

struct txn_table_ref {
    table_id table;
    version_t version; /* from COMMITTED on */
    bool gone;         /* dropped after COMMITTED: counts as published (rule 15) */
    bool truncate;     /* a version that replaces everything before it */
};

/* A tablet to publish. The list is fixed at COMMITTED, in table and bucket order. */
struct txn_publish_tablet {
    tablet_id tablet;
    uint32_t table_index; /* in tables */
    version_t prev;       /* last version that touched the tablet before this one */
    uint8_t confirmed;    /* slots that have durably bound the version */
    bool lost;            /* declared lost by an operator; nothing to bind */
};

struct txn {
    txn_id id;
    db_id db;
    char *label;      /* owned */
    const char *user; /* interned in the transaction table */
    uint8_t state;    /* enum txn_state */
    bool two_phase;
    bool explicit_begin; /* begun by _stream_load_2pc begin */
    bool failed;         /* a load failed, so it can only be aborted; see reason */
    struct request_key begin_key;
    struct request_key finish_key; /* of the client's request that committed or aborted it */
    uint64_t state_seq;            /* seq of the command that set the state (rule 8) */
    uint64_t timeout_ms;           /* of PREPARE, from begin */
    uint64_t begin_elapsed_ms, precommit_elapsed_ms, commit_elapsed_ms, final_elapsed_ms;
    uint64_t begin_us, precommit_us, commit_us,
        visible_us; /* visible_us is the time of completion or abort */
    char *reason;   /* of an abort, or of the failed load: owned; NULL if none */
    uint32_t load_count;
    struct txn_load *loads; /* in order of load_no; owned */
    uint32_t table_count;
    struct txn_table_ref *tables; /* in the order of their first loads; owned */
    uint32_t publish_count;
    struct txn_publish_tablet *publish; /* owned; freed once complete */
    bool confirmed;                     /* VISIBLE and bound by every awaited replica */
    struct txn *same_label;             /* older transaction with the same (database, label) */
    struct txn *newer_label;            /* the next newer one, NULL for the newest */
    struct txn *prev, *next;            /* the open, publishing or finished list */
    struct txn_chunk *chunk;            /* set once finished */
    struct index_link label_link;       /* used only by the newest transaction of a label */
};

/* A cancelled request key: a begin that arrives with it later is refused. Kept until the
 * participant's registration ends. */
struct txn_fence {
    struct index_link link;
    struct request_key key;
    struct txn_fence *prev, *next;
};
enum { TXN_FENCES_MAX = 65536 };

struct txn_list {
    struct txn *first, *last;
    uint32_t count;
};

struct txn_user {
    struct txn_user *next;
    char name[NAME_BYTES];
};

struct txn_table {
    struct txn_ids by_id;
    struct txn_index by_label;   /* (database, label) → newest transaction */
    struct txn_index by_request; /* request key → transaction and load */
    struct txn_index by_fence;   /* request key → fence */
    struct txn_fence *first_fence, *last_fence;
    uint32_t fence_count;
    struct txn_user *users; /* interned user names */
    struct txn_list open;   /* PREPARE, PRECOMMITTED: by id */
    /* COMMITTED, or VISIBLE and not yet confirmed; in commit order, which is also the version order
     * of every table. */
    struct txn_list publishing;
    /* ABORTED, or VISIBLE and confirmed; in the order in which they finished. */
    struct txn_list finished;
    struct txn_chunk *first_chunk, *last_chunk; /* see txn_chunk.h */
    /* Estimated memory of the finished transactions; the same on every coordinator. */
    uint64_t finished_bytes;
};

struct txn *txn_table_find(const struct txn_table *txns, txn_id id);
/* The newest transaction with this label, or NULL. Older ones are linked through same_label. */
struct txn *txn_table_find_label(const struct txn_table *txns, db_id db, const char *label);
struct txn *txn_table_find_request(const struct txn_table *txns, const struct request_key *key);
/* The load that this request started, NULL if none. */
struct txn_load *txn_table_find_request_load(const struct txn_table *txns,
                                             const struct request_key *key);
bool txn_table_is_fenced(const struct txn_table *txns, const struct request_key *key);

struct txn_load *txn_find_load(const struct txn *txn, rowset_id rowset);
/* The load's rows in the tablet, or NULL if it wrote none. */
const struct txn_load_tablet *txn_load_part(const struct txn_load *load, tablet_id tablet);
/* True if the transaction is COMMITTED and each of its rowsets in the tablet has a sealed copy. */
bool txn_can_be_bound(const struct txn *txn, tablet_id tablet);
/* The table version that the transaction created; 0 before COMMITTED or for another table. */
version_t txn_table_version(const struct txn *txn, table_id table);

/* The precondition of TXN_VISIBLE. `confirmed` has one slot mask per publish tablet, or is NULL.
 * Dropped tables count as published. Returns 0, TG_TXN_STATE (not COMMITTED), TG_STALE (an earlier
 * version of one of its tables is not visible) or TG_QUORUM. */
struct state;
int txn_may_become_visible(const struct state *state, const struct txn *txn,
                           const uint8_t *confirmed, bool one_is_enough);

#endif
