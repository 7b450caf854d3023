/* SPDX-License-Identifier: Apache-2.0 */
/* Fake dependencies of a load: a leader with one transaction, and in-memory replicas that verify
 * seals and can print their rows. */
#ifndef TG_TESTS_LIB_FAKE_LOAD_WORLD_H
#define TG_TESTS_LIB_FAKE_LOAD_WORLD_H

#include <pthread.h>

#include "common/proto/msg_txn.h"
#include "participant/ingest/load_calls.h"
#include "tests/lib/fake_clock.h"

enum {
    FAKE_BUCKETS_MAX = 64,
    FAKE_NODES_MAX = 4,
    FAKE_CLOSED_US = 1234,
    FAKE_TXN = 1001,
    FAKE_ROWSET = 501
};
enum { FAKE_LEASED_TXN = 2001 }; /* the first; rowset ids are the same */

struct fake_replica {
    rowset_id rowset;
    struct buf content;
    bool sealed;
    struct rowset_meta meta;
};

struct fake_load_world {
    struct load_calls calls;
    _Atomic uint64_t noted_us; /* of the last log point */
    struct loop *loop;         /* delivers the leader's responses */
    struct fake_clock *clock;  /* advanced when a call to the leader times out */
    struct schema schema;
    uint32_t buckets;
    uint32_t replicas; /* nodes 1 … replicas; the load runs on node 1 */
    bool write_all;
    void (*edit_plan)(struct msg_txn_begin_reply *plan); /* optional */
    /* Injected faults. */
    int begin_err;
    int done_err;        /* result of the first report */
    bool done_applies;   /* a report takes effect despite its error */
    int done_retry_err;  /* result of later reports */
    unsigned visible_at; /* number of the report at which COMMITTED becomes VISIBLE */
    int lease_err;       /* result of every request for a lease */
    int load_err;        /* result of every MSG_LOAD; it takes effect if done_applies is set */
    int fail_err;        /* result of every abort */
    int replicate_err[FAKE_NODES_MAX + 1]; /* by node */
    bool silent[FAKE_NODES_MAX + 1];       /* the node never responds */
    enum txn_state existing;               /* of the label, for TG_LABEL_EXISTS */
    enum txn_state committed;              /* state after commit; TXN_VISIBLE by default */
    /* Observations. */
    pthread_mutex_t lock;
    enum txn_state state;
    struct msg_txn_begin begin;
    struct msg_load_done done; /* the last report */
    struct msg_load_failed failed;
    unsigned begins;
    unsigned done_calls;
    unsigned fails;
    unsigned leases, leased_ids;           /* not cleared by a reset */
    unsigned messages[FAKE_NODES_MAX + 1]; /* MSG_REPLICATE by node */
    unsigned bulk_messages[FAKE_NODES_MAX + 1];
    struct fake_replica tablets[FAKE_NODES_MAX + 1][FAKE_BUCKETS_MAX];
    struct held {
        void (*done)(void *data, int err);
        rpc_done *peer_done;
        void *data;
    } held[256]; /* pending requests to silent nodes */
    unsigned held_count;
};

/* columns: "k INT, v VARCHAR(20) DEFAULT 'x', n INT NOT NULL"; the first `keys` are key columns. */
void fake_load_world_init(struct fake_load_world *world, uint8_t key_model, uint32_t keys,
                          const char *columns, uint32_t buckets);
void fake_load_world_close(struct fake_load_world *world);
/* Fills an initialized plan as a successful begin would. */
void fake_load_world_plan(const struct fake_load_world *w, struct msg_txn_begin_reply *plan);
/* Lets the silent nodes respond to what they have received. */
void fake_load_world_respond(struct fake_load_world *world, int err);
/* Clears data and observations but keeps the injected faults. */
void fake_load_world_reset(struct fake_load_world *world);
/* Returns the rows of a node's sealed rowsets as sorted lines such as "1|abc|\N". UNIQUE tables
 * have the delete sign last. The caller frees the result. */
char *fake_load_world_rows(struct fake_load_world *world, node_id node);
/* Rows of one bucket in stored order. */
char *fake_load_world_bucket(struct fake_load_world *world, node_id node, uint32_t bucket);

#endif
