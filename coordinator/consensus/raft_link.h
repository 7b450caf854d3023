/* SPDX-License-Identifier: Apache-2.0 */
/* A Raft connection during its handshake, which raft_transport.h describes. Loop thread only. */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_LINK_H
#define TG_COORDINATOR_CONSENSUS_RAFT_LINK_H

#include <raft/uv.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/net/stream.h"
#include "common/rpc/rpc_hello.h"
#include "common/types/ids.h"
#include "coordinator/consensus/rejected_entries.h"

enum {
    RAFT_LINK_IDENTITY_BYTES = 24 + ADDRESS_BYTES + AUTH_PROOF_BYTES,
    RAFT_LINK_ACK_BYTES = 8,
    RAFT_LINK_REASON_BYTES = 160
};

struct raft_link {
    /* Set by the owner. */
    void *owner;
    struct raft_link *next;
    /* Called once, after which the link frees itself. The callee takes ownership of stream (from
     * raft_malloc), which is NULL on failure. Never called from within a raft_link function. */
    void (*on_end)(struct raft_link *link, struct uv_stream_s *stream);
    /* Returns 0, TG_REFUSED, or TG_CONFLICT if the marks differ. */
    int (*check_identity)(struct raft_link *link, uint64_t from, uint64_t to);
    struct raft_uv_connect *request;
    uint64_t from, to;           /* set by the owner when connecting, by the peer when accepting */
    char address[ADDRESS_BYTES]; /* likewise: the Raft address of `from` */
    char marks[REJECTED_ENTRIES_TEXT_BYTES]; /* likewise: its marks, from rejected_entries_print */

    /* Set on failure. */
    int err;
    char reason[RAFT_LINK_REASON_BYTES];

    char peer[ADDRESS_BYTES]; /* for the log */
    struct loop *loop;
    const char *secret, *second_secret;
    bool accepting;
    bool ending;
    struct stream *stream; /* from raft_malloc, because libraft takes over a plain one */
    uv_timer_t timer;
    uint64_t timeout_ms; /* for the handshake */
    struct rpc_hello hello;
    uint8_t message[RAFT_LINK_IDENTITY_BYTES +
                    REJECTED_ENTRIES_TEXT_BYTES]; /* partial identity or acknowledgement */
    size_t message_len;
};

/* The secrets must outlive the link. second_secret is for rpc_hello_accept_also. */
struct raft_link *raft_link_open(struct loop *loop, const char *secret, const char *second_secret,
                                 bool accepting);
/* The stream to pass to uv_accept. */
uv_stream_t *raft_link_stream(struct raft_link *link);
/* Starts the handshake after uv_accept. */
void raft_link_accepted(struct raft_link *link, uint64_t timeout_ms);
/* Connects to host:port and identifies itself as link->from to link->to. */
void raft_link_connect(struct raft_link *link, const char *address, uint64_t timeout_ms);
/* Fails the link, unless it is already closing. */
void raft_link_abort(struct raft_link *link, int err, const char *reason);

#endif
