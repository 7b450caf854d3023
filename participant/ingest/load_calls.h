/* SPDX-License-Identifier: Apache-2.0 */
/* A load's external dependencies, as an interface that tests can replace. */
#ifndef TG_PARTICIPANT_INGEST_LOAD_CALLS_H
#define TG_PARTICIPANT_INGEST_LOAD_CALLS_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/proto/msg_replicate.h"
#include "participant/link/peer_monitor.h"
#include "participant/storage/store/write_pace.h"

struct load_calls {
    void *ctx;
    struct peer_monitor *monitor; /* may be NULL */
    /* See leader_client_call(). Called on the loop; must not call done before returning. */
    void (*leader)(void *ctx, uint16_t type, struct buf *header, uint64_t timeout_ms,
                   rpc_done *done, void *data);
    /* See leader_client_is_cut_off(). Called on the loop; may be NULL. */
    bool (*is_cut_off)(void *ctx);
    /* Writes to the local replica; see rowset_store_replicate(). Any thread. */
    void (*store)(void *ctx, const struct msg_replicate *message, struct slice payload,
                  void (*done)(void *data, int err), void *data);
    /* Writes to a remote replica; see peer_call_start(). Any thread. */
    void (*peer)(void *ctx, struct peer_call *call);
    /* See store_note_log_point(). Any thread. */
    struct log_point (*note_point)(void *ctx, const struct log_point *point);
    /* As rowset_store_pace(). Any thread. May be NULL. */
    struct write_pace (*pace)(void *ctx);
};

struct leader_client;
struct store;

/* The components behind the production implementation. */
struct load_services {
    struct leader_client *coordinators;
    struct peer_clients *peers;
    struct store *store;
};
/* services must outlive calls. */
void load_calls_init(struct load_calls *calls, struct load_services *services);

#endif
