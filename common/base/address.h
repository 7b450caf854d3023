/* SPDX-License-Identifier: Apache-2.0 */
/* Network addresses as text. Nothing here opens a socket or resolves a name.
 *
 * A host is a DNS name, an IPv4 literal or an IPv6 literal without brackets. An address is
 * "host:port", with an IPv6 host in brackets, so it is also valid as the authority of a URL
 * (RFC 3986 section 3.2). */
#ifndef TG_COMMON_BASE_ADDRESS_H
#define TG_COMMON_BASE_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

enum {
    HOST_LENGTH_MAX = 253,            /* RFC 1035; a trailing dot is not counted */
    HOST_BYTES = HOST_LENGTH_MAX + 3, /* holds any host, NUL-terminated */
    ADDRESS_BYTES = HOST_BYTES + 8    /* holds any address, NUL-terminated */
};

/* Validates text[0..len) and copies it to host, which may be the same buffer. Brackets around an
 * IPv6 literal are optional and are removed. Returns TG_INVALID on failure. */
int address_parse_host(const char *text, size_t len, char host[HOST_BYTES], struct tg_errmsg *msg);
/* Splits "host:port" or "[IPv6]:port". Returns TG_INVALID unless the port is in 1..65535. */
int address_split(const char *address, char host[HOST_BYTES], uint16_t *port,
                  struct tg_errmsg *msg);
/* The inverse of address_split. Returns out. */
char *address_format(char out[ADDRESS_BYTES], const char *host, uint16_t port);

/* True for every spelling of the unspecified address: "0.0.0.0", "0", "::", "::ffff:0:0", ... */
bool host_is_wildcard(const char *host);
/* True for the name "localhost", which always means this machine (RFC 6761 section 6.3). */
bool host_is_localhost(const char *host);
/* True for 127.0.0.0/8, ::1 and "localhost". Any other name might resolve to anything. */
bool host_is_loopback(const char *host);

#endif
