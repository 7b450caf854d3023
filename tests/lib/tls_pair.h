/* SPDX-License-Identifier: Apache-2.0 */
/* Both ends of a mutual TLS connection, on a loop that the test's own thread turns. */
#ifndef TG_TESTS_LIB_TLS_PAIR_H
#define TG_TESTS_LIB_TLS_PAIR_H

#include "common/net/stream.h"
#include "tests/lib/test_dir.h"

struct tls_end {
    struct stream *stream; /* from malloc; NULL once closed */
    bool ready;
    struct tg_errmsg reason; /* from on_ready */
    struct buf received;
    bool pause_after_read;
    int end_status;
};

struct tls_pair {
    struct test_dir dir;
    struct loop *loop;
    struct tls *tls;
    uv_tcp_t listener;
    struct tls_end client, server;
};

/* For a stream whose data is a tls_end. */
extern const struct stream_handlers tls_end_handlers;

/* Dials host, with a certificate for 127.0.0.1, and waits for the outcome. Neither end reads yet. */
void tls_pair_open(struct tls_pair *pair, const char *host);
void tls_pair_close(struct tls_pair *pair);
/* Gives a zeroed end a stream without a socket. */
struct stream *tls_end_open(struct tls_pair *pair, struct tls_end *end);
void tls_pair_turn(struct tls_pair *pair);
/* Random bytes, more than the socket buffers hold. */
uv_buf_t tls_pair_bulk(void);

#endif
