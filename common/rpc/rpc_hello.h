/* SPDX-License-Identifier: Apache-2.0 */
/* The handshake on a link between nodes: each side proves that it knows the cluster secret.
 * The state machine does no I/O; the caller supplies the nonce.
 *
 *   accepting side                              connecting side
 *     magic, version, nonce A ───────────────────▶
 *     ◀──────────────── magic, version, nonce B, HMAC(secret, "<service> connect", A B)
 *     magic, version, HMAC(secret, "<service> accept", A B) ─▶
 *
 * The connecting side authenticates first, so an unauthenticated client never receives an HMAC
 * to attack offline. It receives zeros instead, so that it too can report the wrong secret. */
#ifndef TG_COMMON_RPC_RPC_HELLO_H
#define TG_COMMON_RPC_RPC_HELLO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/net/auth.h"

enum {
    RPC_HELLO_PREFIX_BYTES = 8,
    RPC_HELLO_MESSAGE_BYTES_MAX = RPC_HELLO_PREFIX_BYTES + AUTH_NONCE_BYTES + AUTH_PROOF_BYTES,
    RPC_HELLO_MS_MAX = 5000 /* for the whole handshake */
};

struct rpc_hello {
    const char *service;       /* "rpc", "raft" */
    const char *secret;        /* once done, the one that both sides have used */
    const char *second_secret; /* see rpc_hello_accept_also; may be NULL */
    bool accepting;
    bool proof_sent; /* connecting side only */
    bool done;
    unsigned char nonces[2 * AUTH_NONCE_BYTES]; /* A, then B */
    uint8_t in[RPC_HELLO_MESSAGE_BYTES_MAX];
    size_t in_len;
    const char *reason; /* static error message, set on failure */
};

/* service and secret must outlive the handshake. nonce comes from random_system(). On the accepting
 * side, the first message is appended to out. */
void rpc_hello_init(struct rpc_hello *hello, const char *service, const char *secret,
                    bool accepting, const unsigned char nonce[AUTH_NONCE_BYTES], struct buf *out);
/* Lets the peer of the accepting side prove this secret instead, and then answers with the same one. The
 * messages are unchanged, so the peer may be of any release. NULL and "" mean none. Borrows the secret. */
void rpc_hello_accept_also(struct rpc_hello *hello, const char *second_secret);
/* Consumes *used of the peer's bytes and appends any response to out. Returns 0 when the handshake
 * is complete and TG_INCOMPLETE if more bytes are needed. After TG_CORRUPT, TG_UNSUPPORTED
 * (version) or TG_DENIED (wrong secret), send out and close. */
int rpc_hello_feed(struct rpc_hello *hello, const uint8_t *bytes, size_t len, size_t *used,
                   struct buf *out);
/* A static error message for a handshake that did not finish in time. */
const char *rpc_hello_timeout_reason(const struct rpc_hello *hello, bool over_tls);

#endif
