/* SPDX-License-Identifier: Apache-2.0 */
/* What the steps of a clone round share, and their requests to other replicas. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_CLONE_ROUND_H
#define TG_PARTICIPANT_STORAGE_REPAIR_CLONE_ROUND_H

#include <stdatomic.h>

#include "common/base/clock.h"
#include "common/proto/msg_clone.h"
#include "participant/storage/repair/throttle.h"
#include "participant/storage/tablet/tablet_set.h"

/* The transport to the source, replaceable in tests. As with peer_call_wait, `call` takes ownership
 * of the request and the caller closes the response buffers. */
struct clone_calls {
    void *ctx;
    int (*call)(void *ctx, node_id node, const char *address, uint16_t type, struct buf *header,
                const atomic_bool *stop, struct buf *reply_head, struct buf *reply_payload,
                struct tg_errmsg *msg);
};

struct clone_tablet {
    struct store *store;
    struct tablet_set *tablets;
    struct clock *clock;
    struct throttle *throttle;
    const struct clone_calls *calls;
    const atomic_bool *stop;
    struct msg_clone request;
    /* An interrupted snapshot clone, or NULL. Pass it to the tablet's next round, or to
     * clone_tablet_abandon. The tablet stays held until then. */
    struct snapshot_copy *unfinished;
    /* Kept by clone_tablets_advance. */
    enum clone_stage {
        CLONE_SHARING, /* it takes part in the next call */
        CLONE_COPIED,  /* it has reached `end`, so clone_tablet_run only checks the result */
        CLONE_ALONE    /* clone_tablet_run has more to do */
    } stage;
    version_t end; /* the source's last version when the round began */
    /* Results. */
    atomic_uint_fast64_t bytes; /* fetched so far; read by other threads */
    bool took_snapshot, rebuilt_runs;
    int source_err; /* of the last request to the source */
    bool replaced;  /* a snapshot was attempted because local data is wrong */
    struct clone_damage damage;
};

/* The number of replicas that can be asked. Number 0 is the source, unless that is this node. */
uint32_t clone_peer_count(const struct clone_tablet *clone);

/* Fills in `request`, the first member of a message of this type, sends the message and waits. Replaces
 * the contents of `payload`. After success the caller closes `reply`, which is NULL if the type has none.
 * The request is about the round's tablet if its own is 0. */
int clone_call(struct clone_tablet *clone, uint32_t peer, enum message_type type,
               struct clone_ref *request, void *reply, struct buf *payload, struct tg_errmsg *msg);

/* Whether an error of a request says that the replica has no intact copy, so retrying is useless. */
bool clone_peer_lacks(int err);

/* Throttles local reads; a callback for rowset_reader_verify_progress. `data` is the clone. */
bool clone_progress(void *data, uint64_t bytes);

#endif
