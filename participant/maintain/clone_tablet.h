/* SPDX-License-Identifier: Apache-2.0 */
/* One round of cloning a tablet: fetches, verifies and binds the source's versions in order. Blocks
 * the calling thread. */
#ifndef TG_PARTICIPANT_MAINTAIN_CLONE_TABLET_H
#define TG_PARTICIPANT_MAINTAIN_CLONE_TABLET_H

#include <stdatomic.h>

#include "common/base/clock.h"
#include "common/proto/msg_clone.h"
#include "participant/maintain/throttle.h"
#include "participant/store/store.h"
#include "participant/tablet/tablet_set.h"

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
    atomic_uint_fast64_t bytes; /* fetched so far; read by other threads */
    uint64_t resumed;           /* bytes of the current rowset that were already present */
};

/* The local state after a round. */
struct clone_result {
    version_t bound;     /* the last bound version */
    version_t corrupt;   /* the first corrupt version found, or 0 */
    version_t verified;  /* the version requested for verification */
    struct digest chain; /* digest of the versions up to that one */
};

/* Runs one round. Returns 0 if the tablet now has all of the source's versions; progress is kept on
 * failure too. Local versions that contradict a healthy source or the Raft log are dropped and
 * cloned again. */
int clone_tablet_run(struct clone_tablet *clone, struct clone_result *end, struct tg_errmsg *msg);

/* Reads all versions from `from` onward and reports the first corrupt one, or 0. */
int clone_tablet_verify(struct clone_tablet *clone, version_t from, version_t *corrupt,
                        struct tg_errmsg *msg);

#endif
