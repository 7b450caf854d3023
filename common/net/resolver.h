/* SPDX-License-Identifier: Apache-2.0 */
/* Host name resolution that tolerates an unresponsive DNS server.
 *
 * getaddrinfo can block for minutes and cannot be canceled. In libuv's pool (uv_getaddrinfo) it
 * would compete with Raft's disk writes, queue healthy names behind stuck ones, and delay exit.
 * Instead, each name being resolved gets one detached thread, shared by all requests for it. */
#ifndef TG_COMMON_NET_RESOLVER_H
#define TG_COMMON_NET_RESOLVER_H

#include <netinet/in.h>
#include <stdbool.h>
#include <uv.h>

#include "common/base/address.h"

enum {
    RESOLVER_ADDRESSES_MAX = 16, /* per name; further ones are ignored */
    RESOLVER_LOOKUPS_MAX = 128   /* concurrent names; more than a cluster has nodes */
};

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct resolver_result {
    const char *error; /* static message; meaningful if count is 0 */
    unsigned count;
    union socket_address addresses[RESOLVER_ADDRESSES_MAX]; /* by preference; ports are 0 */
};

/* Owned by the caller, who zeroes it and sets `done`. */
struct resolver_request {
    uv_async_t *done;               /* signaled once, when the result is available */
    struct resolver_result result;  /* may be read after resolver_finish */
    struct resolver_lookup *lookup; /* private */
    struct resolver_request *next;  /* private */
};

/* False for IP literals and "localhost", whose addresses never change. */
bool resolver_needs_lookup(const char *host);
/* Resolves host on the calling thread, which may block. A name never yields a wildcard address. */
void resolver_resolve(const char *host, struct resolver_result *result);
/* Resolves host without blocking. Thread-safe. */
void resolver_start(struct resolver_request *request, const char *host);
/* Detaches the request, canceling it if it is pending. Does not wait for the lookup. Must be called
 * before `done` is closed. Idempotent. */
void resolver_finish(struct resolver_request *request);

#endif
