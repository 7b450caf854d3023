/* SPDX-License-Identifier: Apache-2.0 */
/* The handshake: mutual authentication with the cluster secret. */
#include "common/rpc/rpc_hello.h"

#include <stdio.h>
#include <string.h>

#include "common/base/endian.h"
#include "common/base/err.h"
#include "common/net/tls_session.h"

enum {
    RPC_HELLO_MAGIC = 0x48524754, /* "TGRH" */
    RPC_HELLO_VERSION = 1,
    RPC_HELLO_ROLE_BYTES = 64
};

static void rpc_hello_prefix(struct buf *out)
{
    buf_append_u32le(out, RPC_HELLO_MAGIC);
    buf_append_u32le(out, RPC_HELLO_VERSION);
}

static void rpc_hello_proof(const struct rpc_hello *hello, const char *side,
                            unsigned char proof[AUTH_PROOF_BYTES])
{
    char role[RPC_HELLO_ROLE_BYTES];
    snprintf(role, sizeof role, "%s %s", hello->service, side);
    auth_prove(hello->secret, role, hello->nonces, sizeof hello->nonces, proof);
}

void rpc_hello_init(struct rpc_hello *hello, const char *service, const char *secret,
                    bool accepting, const unsigned char nonce[AUTH_NONCE_BYTES], struct buf *out)
{
    memset(hello, 0, sizeof *hello);
    hello->service = service;
    hello->secret = secret;
    hello->accepting = accepting;
    memcpy(hello->nonces + (accepting ? 0 : AUTH_NONCE_BYTES), nonce, AUTH_NONCE_BYTES);
    if (accepting) {
        rpc_hello_prefix(out);
        buf_append(out, nonce, AUTH_NONCE_BYTES);
    }
}

void rpc_hello_accept_also(struct rpc_hello *hello, const char *second_secret)
{
    hello->second_secret = second_secret != NULL && second_secret[0] != '\0' ? second_secret : NULL;
}

static int rpc_hello_fail(struct rpc_hello *hello, int err, const char *reason)
{
    hello->reason = reason;
    return err;
}

static int rpc_hello_check_proof(struct rpc_hello *hello, const char *side, const uint8_t *proof)
{
    unsigned char expected[AUTH_PROOF_BYTES];
    rpc_hello_proof(hello, side, expected);
    if (!auth_equal(expected, sizeof expected, proof, AUTH_PROOF_BYTES))
        return rpc_hello_fail(hello, TG_DENIED,
                              "authentication failed: cluster_secret differs between the nodes, or "
                              "a Raft port is used as an RPC port or vice versa");
    return 0;
}

/* Accepting side: handles the peer's nonce and proof. */
static int rpc_hello_accept(struct rpc_hello *hello, const uint8_t *body, struct buf *out)
{
    memcpy(hello->nonces + AUTH_NONCE_BYTES, body, AUTH_NONCE_BYTES);
    int err = rpc_hello_check_proof(hello, "connect", body + AUTH_NONCE_BYTES);
    if (err != 0 && hello->second_secret != NULL) {
        hello->secret = hello->second_secret;
        err = rpc_hello_check_proof(hello, "connect", body + AUTH_NONCE_BYTES);
    }
    unsigned char proof[AUTH_PROOF_BYTES] = {0};
    if (err == 0)
        rpc_hello_proof(hello, "accept", proof);
    rpc_hello_prefix(out);
    buf_append(out, proof, sizeof proof);
    hello->done = err == 0;
    return err;
}

/* Connecting side: handles the peer's nonce, then its proof. Both messages have the same size. */
static int rpc_hello_connect(struct rpc_hello *hello, const uint8_t *body, struct buf *out)
{
    if (!hello->proof_sent) {
        memcpy(hello->nonces, body, AUTH_NONCE_BYTES);
        unsigned char proof[AUTH_PROOF_BYTES];
        rpc_hello_proof(hello, "connect", proof);
        rpc_hello_prefix(out);
        buf_append(out, hello->nonces + AUTH_NONCE_BYTES, AUTH_NONCE_BYTES);
        buf_append(out, proof, sizeof proof);
        hello->proof_sent = true;
        hello->in_len = 0;
        return 0;
    }
    int err = rpc_hello_check_proof(hello, "accept", body);
    hello->done = err == 0;
    return err;
}

int rpc_hello_feed(struct rpc_hello *hello, const uint8_t *bytes, size_t len, size_t *used,
                   struct buf *out)
{
    size_t want = RPC_HELLO_PREFIX_BYTES + AUTH_NONCE_BYTES;
    if (hello->accepting)
        want += AUTH_PROOF_BYTES;
    *used = 0;
    while (!hello->done) {
        size_t n = want - hello->in_len < len - *used ? want - hello->in_len : len - *used;
        if (n > 0)
            memcpy(hello->in + hello->in_len, bytes + *used, n);
        hello->in_len += n;
        *used += n;
        /* Check the prefix early: a client of another protocol may never send the rest. */
        if (hello->in_len >= RPC_HELLO_PREFIX_BYTES) {
            if (tls_is_first_byte(hello->in[0]))
                return rpc_hello_fail(hello, TG_CORRUPT,
                                      "the peer uses TLS; set tls_cert_file on all nodes");
            if (load_u32le(hello->in) != RPC_HELLO_MAGIC)
                return rpc_hello_fail(hello, TG_CORRUPT,
                                      "peer is not a Tidegate node; check the address and port");
            if (load_u32le(hello->in + 4) != RPC_HELLO_VERSION)
                return rpc_hello_fail(hello, TG_UNSUPPORTED, "unsupported handshake version");
        }
        if (hello->in_len < want)
            return TG_INCOMPLETE;
        const uint8_t *body = hello->in + RPC_HELLO_PREFIX_BYTES;
        int err = hello->accepting ? rpc_hello_accept(hello, body, out)
                                   : rpc_hello_connect(hello, body, out);
        if (err != 0)
            return err;
    }
    return 0;
}

const char *rpc_hello_timeout_reason(const struct rpc_hello *hello, bool over_tls)
{
    /* A node with TLS waits for the connecting side to start, and so both sides wait. */
    if (!over_tls && !hello->accepting && !hello->proof_sent)
        return "handshake timed out; the peer is stalled, or uses TLS while this node does not";
    return "handshake timed out";
}
