/* SPDX-License-Identifier: Apache-2.0 */
/* The TLS state of one connection. It does no I/O: the owner appends received bytes to `in`, and
 * sends and removes what it finds in `out`, also after a failure. Not thread-safe. */
#ifndef TG_COMMON_NET_TLS_SESSION_H
#define TG_COMMON_NET_TLS_SESSION_H

#include "common/net/tls.h"

/* Must not move in memory. */
struct tls_session {
    struct buf in; /* freed whenever it has been consumed */
    struct buf out;
    /* The owner may read these. */
    bool established;
    bool received; /* any bytes at all */
    bool ended;    /* the peer sent close_notify */
    bool failed;   /* for good; see reason */
    struct tg_errmsg reason;
    /* Private. */
    struct ssl_st *ssl;
    size_t in_used;
};

/* True if a connection that starts with this byte looks like TLS: a handshake or an alert. */
static inline bool tls_is_first_byte(uint8_t byte)
{
    return byte == 0x16 || byte == 0x15;
}

void tls_session_init(struct tls_session *session, struct tls *tls, enum tls_role role,
                      const char *host);
void tls_session_close(struct tls_session *session);
/* Advances the handshake as far as the input allows. */
void tls_session_handshake(struct tls_session *session);
/* Keeps the first reason. */
void tls_session_fail(struct tls_session *session, const char *reason);

/* The rest need an established session, and do nothing after a failure. */

/* Static strings. */
void tls_session_describe(const struct tls_session *session, const char **cipher,
                          const char **protocol);
/* Decrypts up to cap bytes. Returns fewer only if the input is used up, has ended or is invalid. */
size_t tls_session_read(struct tls_session *session, uint8_t *bytes, size_t cap);
void tls_session_write(struct tls_session *session, const void *bytes, size_t len);
/* Appends close_notify, once. */
void tls_session_end(struct tls_session *session);

#endif
