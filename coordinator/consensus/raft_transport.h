/* SPDX-License-Identifier: Apache-2.0 */
/* The TCP transport for libraft. A connection is handed to libraft only after both sides have
 * authenticated with the cluster secret and the connecting side has identified itself. If the loop
 * has TLS, all of this runs inside mutual TLS (raft_bridge.h).
 *
 *   connecting side                         accepting side
 *     ◀──── handshake (common/rpc/rpc_hello.h, service "raft") ────▶
 *     identity ───────────────────────────────▶
 *     ◀──────────────────────── acknowledgement
 *     Raft messages ──────────────────────────▶
 *
 *   identity (little-endian): magic "TGRI" u32, version 2 u32, from u64, to u64, the sender's Raft
 *   address (NUL-padded to ADDRESS_BYTES), and the 32 bytes of HMAC-SHA256(secret,
 *   "raft identity", handshake nonces, from, to, address).
 *   A sender with marks (rejected_entries.h) uses version 3: their text is also the last input of the HMAC,
 *   and follows it, NUL-padded to REJECTED_ENTRIES_TEXT_BYTES.
 *   acknowledgement: magic "TGRV" u32, then 0 or an enum tg_err as u32.
 *
 * An authenticated server with an unknown id is accepted as a newer member, at the address it
 * sent. A removed member is rejected, and so is a server with other marks.
 *
 * libraft uses each link in one direction, so every pair of servers has two. Loop thread only. */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_TRANSPORT_H
#define TG_COORDINATOR_CONSENSUS_RAFT_TRANSPORT_H

#include <raft/uv.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/net/loop.h"
#include "common/types/ids.h"
#include "coordinator/consensus/rejected_entries.h"

enum {
    RAFT_TRANSPORT_CONNECT_MS_MAX = 2000, /* outbound: each of resolve, connect, handshake */
    RAFT_TRANSPORT_ACCEPT_MS_MAX = 5000,  /* inbound: handshake */
    RAFT_TRANSPORT_SERVERS_MAX = 2 * COORDINATORS_MAX, /* from the options and the log */
    RAFT_TRANSPORT_PENDING_MAX = 64                    /* unauthenticated inbound connections */
};

struct raft_transport_server {
    uint64_t id;
    char address[ADDRESS_BYTES]; /* host:port */
};

struct raft_transport_options {
    const char *secret;                   /* must outlive the transport */
    const char *second_secret;            /* likewise; also accepted, unless NULL or "" */
    const char *listen_address;           /* host:port; port 0 is for tests */
    const char *own_address;              /* advertised to peers; copied */
    const struct rejected_entries *marks; /* must outlive the transport; NULL for none */
    /* Optional. Called for a peer with other marks, which is accepted if this makes them equal. */
    void (*on_other_marks)(void *data, const struct rejected_entries *marks);
    void *data;
};

struct raft_transport;

/* Connection counters since startup. */
struct raft_transport_stats {
    uint64_t accepted;
    uint64_t refused_malformed, refused_auth, refused_identity, refused_timeout, refused_limit;
    uint64_t connect_failed;
};

/* Listens immediately, but rejects connections until libraft starts. Returns TG_IO or
 * TG_INVALID. */
int raft_transport_open(struct loop *loop, const struct raft_transport_options *options,
                        struct raft_transport **out, struct tg_errmsg *msg);
/* Copies the list of known servers, including this one. Any other id below next_id belongs to a
 * removed member.
 * An id may appear more than once; its addresses are then tried in turn. */
void raft_transport_set_servers(struct raft_transport *transport,
                                const struct raft_transport_server *servers, uint32_t count,
                                uint64_t next_id);
uint16_t raft_transport_port(const struct raft_transport *transport);
/* The argument for raft_uv_init. */
struct raft_uv_transport *raft_transport_uv(struct raft_transport *transport);
const struct raft_transport_stats *raft_transport_stats(const struct raft_transport *transport);
/* Closes any handles that libraft has not, and frees the transport asynchronously. */
void raft_transport_close(struct raft_transport *transport);

#endif
