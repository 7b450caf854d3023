/* SPDX-License-Identifier: Apache-2.0 */
/* libraft reads and writes a uv_stream_t itself, so it cannot use TLS. It gets one end of a socket
 * pair instead, and a bridge copies between the other end and the TLS stream, with backpressure in
 * both directions. Loop thread only. */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_BRIDGE_H
#define TG_COORDINATOR_CONSENSUS_RAFT_BRIDGE_H

#include "common/net/stream.h"

/* Takes ownership of `remote` and sets *out to libraft's end; both are from raft_malloc. The bridge
 * frees itself once either end has closed. On failure, returns a libuv error code and leaves `remote`
 * to the caller. */
int raft_bridge_open(struct stream *remote, uv_stream_t **out);

#endif
