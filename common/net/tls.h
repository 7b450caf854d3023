/* SPDX-License-Identifier: Apache-2.0 */
/* A node's certificates and TLS policy (docs/operate/tls.md). Loop thread only.
 *
 * They belong to the loop (loop_tls), so no module can open an unprotected link to another node by
 * forgetting an argument. */
#ifndef TG_COMMON_NET_TLS_H
#define TG_COMMON_NET_TLS_H

#include "common/base/config.h"

enum { TLS_PATH_BYTES = 1024 };

/* Paths of PEM files; all "" if TLS is off. */
struct tls_options {
    char ca_file[TLS_PATH_BYTES];
    char cert_file[TLS_PATH_BYTES];
    char key_file[TLS_PATH_BYTES];
    char public_cert_file[TLS_PATH_BYTES];
    char public_key_file[TLS_PATH_BYTES];
};

/* Rows for the option table of `type`, a struct with the member `struct tls_options tls`. */
/* clang-format off */
#define TLS_OPTION(type, name, help, section) \
    {"tls_" #name, CONFIG_PATH, offsetof(type, tls.name), TLS_PATH_BYTES, 0, 0, "", help, section}
#define TLS_OPTION_TABLE(type)                                                                     \
    TLS_OPTION(type, ca_file, "Certificates of the CAs that may sign node certificates.", "TLS"),  \
    TLS_OPTION(type, cert_file,                                                                    \
               "This node's certificate. Turns on TLS; set it on all nodes or on none.", NULL),    \
    TLS_OPTION(type, key_file, "Private key of tls_cert_file.", NULL),                             \
    TLS_OPTION(type, public_cert_file,                                                             \
               "Certificate from any CA that clients see instead of tls_cert_file.", NULL),        \
    TLS_OPTION(type, public_key_file, "Private key of tls_public_cert_file.", NULL)
/* clang-format on */

enum tls_role {
    TLS_ACCEPT_CLIENT, /* HTTP and MySQL: asks for no certificate */
    TLS_ACCEPT_NODE,   /* requires a certificate of the cluster's CA */
    TLS_CONNECT_NODE   /* the same, and it must name the host that was dialed */
};

struct loop;
struct ssl_st;
struct tls;

/* Loads the files, attaches them to the loop and reloads them on SIGHUP. The node's certificate must
 * be one that peers would accept when they dial `host`. If TLS is off, *tls is NULL and SIGHUP is
 * ignored. Copies its arguments. Returns TG_INVALID with a message that names the option. */
int tls_open(struct loop *loop, const struct tls_options *options, const char *host,
             struct tls **tls, struct tg_errmsg *msg);
/* Call after loop_close. Accepts NULL. */
void tls_close(struct tls *tls);

/* Returns an OpenSSL connection, which the caller frees. host is for TLS_CONNECT_NODE. */
struct ssl_st *tls_new_connection(struct tls *tls, enum tls_role role, const char *host);
/* A step of a handshake takes about a millisecond, so a burst of connections could hold up Raft for
 * longer than the election timeout. Returns true only a few times for each value of loop_now_ms. */
bool tls_admit_handshake_step(struct tls *tls, uint64_t turn_ms);
void tls_count_handshake_failure(struct tls *tls);
/* Describes the first error in this thread's OpenSSL queue, and clears the queue. */
const char *tls_take_error(void);

#endif
