/* SPDX-License-Identifier: Apache-2.0 */
/* Fits connection limits to the process's limit on open files. */
#ifndef TG_COMMON_NET_FD_LIMIT_H
#define TG_COMMON_NET_FD_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

struct connection_limits {
    unsigned http;
    unsigned rpc;   /* inbound */
    unsigned mysql; /* on a participant, Thrift */
    bool relays;    /* each HTTP connection may open a second one */
};

/* Raises the soft RLIMIT_NOFILE to the hard limit and fits `wanted` to it, logging a warning if
 * it had to be reduced. Call once at startup. */
struct connection_limits fd_limit_apply(struct connection_limits wanted);

#endif
