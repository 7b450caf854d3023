/* SPDX-License-Identifier: Apache-2.0 */
/* A small certificate authority in a directory: ca.crt and ca.key, and NAME.crt and NAME.key for each
 * node. Files are PEM, keys are ECDSA P-256, and certificates follow RFC 5280.
 *
 * Errors: TG_EXISTS, TG_INVALID, TG_IO. */
#ifndef TG_CLIENT_CERTIFICATES_H
#define TG_CLIENT_CERTIFICATES_H

#include "common/base/buf.h"
#include "common/base/err.h"

enum {
    CERTIFICATE_CA_DAYS = 3650,
    CERTIFICATE_NODE_DAYS = 730, /* Apple's clients accept at most 825 */
    CERTIFICATE_DAYS_MAX = 36500
};

struct certificate_request {
    const char *dir;
    const char *name;
    const char *const *hosts; /* DNS names, which may start with "*.", and IP addresses */
    size_t host_count;
    unsigned days; /* cut to the CA's lifetime */
    bool overwrite;
};

/* Creates dir if necessary. Never replaces a CA. */
int certificate_create_ca(const char *dir, unsigned days, struct tg_errmsg *msg);
/* Creates a key and a certificate that is valid for both servers and clients. */
int certificate_create_node(const struct certificate_request *request, struct tg_errmsg *msg);
/* Appends a line for each certificate in the file: the path, the expiry date and the names. */
int certificate_describe(const char *path, struct buf *out, struct tg_errmsg *msg);

#endif
