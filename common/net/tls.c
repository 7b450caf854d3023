/* SPDX-License-Identifier: Apache-2.0 */
/* Loads, validates and reloads certificates. */
#include "common/net/tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/address.h"
#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/base/time_text.h"
#include "common/net/loop.h"

/* The server name with which a node asks an HTTP port for the node certificate instead of the public
 * one. No host has this name (RFC 6761 section 6.4). */
#define NODE_SERVER_NAME "node.tidegate.invalid"

/* Forward secrecy and AEAD only (RFC 9325), fastest first. */
#define CIPHERS_1_2 "ECDHE+AESGCM+AES128:ECDHE+AESGCM:ECDHE+CHACHA20"
#define CIPHERS_1_3 "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"

enum { EXPIRY_WARNING_S = 30 * 86400, HANDSHAKE_STEPS_PER_TURN = 8 };

/* Open connections hold references to the contexts, so they outlive a reload. */
struct credentials {
    SSL_CTX *node;
    SSL_CTX *public;  /* NULL if not configured */
    time_t ca_expiry; /* the earliest among the issuers of the node certificate */
};

struct tls {
    struct tls_options options;
    char host[HOST_BYTES];
    struct credentials current;
    struct metric *handshake_failures;
    uint64_t turn_ms;
    unsigned turn_steps;
};

const char *tls_take_error(void)
{
    unsigned long code = ERR_peek_error();
    const char *text =
        ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code)) : ERR_reason_error_string(code);

    ERR_clear_error();
    return text != NULL ? text : "unknown error";
}

/* ---- connections ---- */

static void expect_host(X509_VERIFY_PARAM *param, const char *host)
{
    char name[HOST_BYTES];
    size_t len = strcspn(host, "%"); /* certificates have no IPv6 zone and no final dot */

    TG_CHECK(len > 0); /* an empty name would turn the check off */
    snprintf(name, sizeof name, "%.*s", (int)len - (len > 1 && host[len - 1] == '.'), host);
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT |
                                               X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    TG_CHECK_MEMORY(X509_VERIFY_PARAM_set1_ip_asc(param, name) == 1 ||
                    X509_VERIFY_PARAM_set1_host(param, name, 0) == 1);
}

SSL *tls_new_connection(struct tls *tls, enum tls_role role, const char *host)
{
    bool public = role == TLS_ACCEPT_CLIENT && tls->current.public != NULL;
    SSL *ssl = SSL_new(public ? tls->current.public : tls->current.node);

    TG_CHECK_MEMORY(ssl != NULL);
    if (role != TLS_ACCEPT_CLIENT) {
        SSL_set_min_proto_version(ssl, TLS1_3_VERSION);
        SSL_set_verify(ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    }
    if (role == TLS_CONNECT_NODE) {
        expect_host(SSL_get0_param(ssl), host);
        SSL_set_tlsext_host_name(ssl, NODE_SERVER_NAME);
        SSL_set_connect_state(ssl);
    } else {
        SSL_set_accept_state(ssl);
    }
    return ssl;
}

bool tls_admit_handshake_step(struct tls *tls, uint64_t turn_ms)
{
    if (turn_ms != tls->turn_ms)
        tls->turn_steps = 0;
    tls->turn_ms = turn_ms;
    return ++tls->turn_steps <= HANDSHAKE_STEPS_PER_TURN;
}

void tls_count_handshake_failure(struct tls *tls)
{
    metric_add(tls->handshake_failures, 1);
}

static int choose_certificate(SSL *ssl, int *alert, void *data)
{
    const struct tls *tls = data;
    const char *name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);

    (void)alert;
    if (name != NULL && strcmp(name, NODE_SERVER_NAME) == 0)
        SSL_set_SSL_CTX(ssl, tls->current.node);
    return SSL_TLSEXT_ERR_OK;
}

/* ---- loading ---- */

static time_t expiry_of(const X509 *certificate)
{
    struct tm utc;

    return ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &utc) == 1 ? timegm(&utc) : 0;
}

static SSL_CTX *new_context(void)
{
    static char no_passphrase[] = ""; /* OpenSSL would otherwise prompt, and block the loop */
    SSL_CTX *context = SSL_CTX_new(TLS_method());

    if (context == NULL || SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) != 1 ||
        SSL_CTX_set_cipher_list(context, CIPHERS_1_2) != 1 ||
        SSL_CTX_set_ciphersuites(context, CIPHERS_1_3) != 1) {
        SSL_CTX_free(context);
        return NULL;
    }
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_CIPHER_SERVER_PREFERENCE |
                                     SSL_OP_PRIORITIZE_CHACHA | SSL_OP_NO_TICKET);
    /* A resumed session would skip the certificate checks. */
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_default_passwd_cb_userdata(context, no_passphrase);
    return context;
}

/* prefix is that of the option names. The caller frees *context, also after an error. */
static int load_key_pair(const char *prefix, const char *cert_file, const char *key_file,
                         SSL_CTX **context, struct tg_errmsg *msg)
{
    *context = new_context();
    if (*context == NULL)
        return tg_fail(msg, TG_INVALID, "could not initialize OpenSSL: %s", tls_take_error());
    if (SSL_CTX_use_certificate_chain_file(*context, cert_file) != 1)
        return tg_fail(msg, TG_INVALID,
                       "could not load %s_cert_file \"%s\": %s; expected a PEM certificate", prefix,
                       cert_file, tls_take_error());
    if (SSL_CTX_use_PrivateKey_file(*context, key_file, SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_check_private_key(*context) != 1)
        return tg_fail(msg, TG_INVALID,
                       "could not load %s_key_file \"%s\": %s; expected the certificate's PEM key, "
                       "without a passphrase",
                       prefix, key_file, tls_take_error());
    return 0;
}

/* Runs a peer's checks, so that a bad certificate is reported here and now, instead of elsewhere when
 * a link next breaks. */
static int verify_own(const struct tls *tls, struct credentials *loaded, int purpose,
                      struct tg_errmsg *msg)
{
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    STACK_OF(X509) *chain = NULL;
    int err = 0;

    SSL_CTX_get0_chain_certs(loaded->node, &chain);
    TG_CHECK_MEMORY(check != NULL &&
                    X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(loaded->node),
                                        SSL_CTX_get0_certificate(loaded->node), chain) == 1);
    X509_STORE_CTX_set_purpose(check, purpose);
    expect_host(X509_STORE_CTX_get0_param(check), tls->host);
    if (X509_verify_cert(check) == 1) {
        chain = X509_STORE_CTX_get0_chain(check);
        int root = sk_X509_num(chain) - 1;

        loaded->ca_expiry = expiry_of(sk_X509_value(chain, root));
        for (int i = 1; i < root; i++)
            loaded->ca_expiry = MIN(loaded->ca_expiry, expiry_of(sk_X509_value(chain, i)));
    } else {
        err = tg_fail(msg, TG_INVALID,
                      "could not verify %stls_cert_file \"%s\": %s; it must be current, name %s, "
                      "be signed by tls_ca_file, and allow serverAuth and clientAuth",
                      X509_STORE_CTX_get_error_depth(check) > 0 ? "the issuer of " : "",
                      tls->options.cert_file,
                      X509_verify_cert_error_string(X509_STORE_CTX_get_error(check)), tls->host);
    }
    X509_STORE_CTX_free(check);
    return err;
}

static int load_node(const struct tls *tls, struct credentials *loaded, struct tg_errmsg *msg)
{
    const struct tls_options *options = &tls->options;
    int err = load_key_pair("tls", options->cert_file, options->key_file, &loaded->node, msg);

    if (err != 0)
        return err;
    if (SSL_CTX_load_verify_file(loaded->node, options->ca_file) != 1)
        return tg_fail(msg, TG_INVALID,
                       "could not load tls_ca_file \"%s\": %s; expected PEM certificates",
                       options->ca_file, tls_take_error());
    /* The cluster's CA may be an intermediate, without trusting everything below its root. */
    X509_STORE_set_flags(SSL_CTX_get_cert_store(loaded->node), X509_V_FLAG_PARTIAL_CHAIN);
    err = verify_own(tls, loaded, X509_PURPOSE_SSL_SERVER, msg);
    return err != 0 ? err : verify_own(tls, loaded, X509_PURPOSE_SSL_CLIENT, msg);
}

static int load_public(struct tls *tls, struct credentials *loaded, struct tg_errmsg *msg)
{
    const char *path = tls->options.public_cert_file;
    int err = load_key_pair("tls_public", path, tls->options.public_key_file, &loaded->public, msg);

    if (err != 0)
        return err;
    const X509 *certificate = SSL_CTX_get0_certificate(loaded->public);
    if (X509_cmp_timeframe(NULL, X509_get0_notBefore(certificate),
                           X509_get0_notAfter(certificate)) != 0)
        return tg_fail(msg, TG_INVALID,
                       "tls_public_cert_file \"%s\" has expired or is not yet valid; renew it",
                       path);
    SSL_CTX_set_tlsext_servername_callback(loaded->public, choose_certificate);
    SSL_CTX_set_tlsext_servername_arg(loaded->public, tls);
    return 0;
}

static void credentials_close(struct credentials *credentials)
{
    SSL_CTX_free(credentials->node);
    SSL_CTX_free(credentials->public);
}

static void report_expiry(const char *certificate, time_t expiry)
{
    const struct metric_label label = {"certificate", certificate};
    char text[TIME_TEXT_SIZE];

    metric_set(metric_gauge("tidegate_tls_certificate_expiry_timestamp_seconds",
                            "When a certificate in use expires.", &label, 1),
               expiry);
    time_text_print((uint64_t)expiry * 1000000, text);
    log_write(expiry - time(NULL) < EXPIRY_WARNING_S ? LOG_WARN : LOG_INFO, "tls",
              "loaded certificate=%s expires=%s", certificate, text);
}

/* Replaces all credentials or none. */
static int load(struct tls *tls, struct tg_errmsg *msg)
{
    struct credentials loaded = {0};

    ERR_clear_error();
    int err = load_node(tls, &loaded, msg);
    if (err == 0 && tls->options.public_cert_file[0] != '\0')
        err = load_public(tls, &loaded, msg);
    metric_set(metric_gauge("tidegate_tls_last_reload_successful",
                            "0 if the certificate files were refused at the last SIGHUP.", NULL, 0),
               err == 0);
    if (err != 0) {
        credentials_close(&loaded);
        return err;
    }
    credentials_close(&tls->current);
    tls->current = loaded;
    report_expiry("ca", loaded.ca_expiry);
    report_expiry("node", expiry_of(SSL_CTX_get0_certificate(loaded.node)));
    if (loaded.public != NULL)
        report_expiry("public", expiry_of(SSL_CTX_get0_certificate(loaded.public)));
    return 0;
}

static void reload(void *data)
{
    struct tg_errmsg msg;

    if (load(data, &msg) != 0)
        log_error("tls", "reload failed, keeping the previous certificates reason=%s",
                  log_quote(msg.text));
}

int tls_open(struct loop *loop, const struct tls_options *options, const char *host,
             struct tls **out, struct tg_errmsg *msg)
{
    bool enabled = options->cert_file[0] != '\0';
    bool public = options->public_cert_file[0] != '\0';

    *out = NULL;
    if (enabled != (options->key_file[0] != '\0') || enabled != (options->ca_file[0] != '\0'))
        return tg_fail(msg, TG_INVALID,
                       "set all of tls_ca_file, tls_cert_file and tls_key_file, or none");
    if (public != (options->public_key_file[0] != '\0') || (public && !enabled))
        return tg_fail(msg, TG_INVALID,
                       "tls_public_cert_file and tls_public_key_file need each other and "
                       "tls_cert_file");
    if (!enabled) {
        signal(SIGHUP, SIG_IGN);
        return 0;
    }
    struct tls *tls = tg_must_calloc(1, sizeof *tls);
    tls->options = *options;
    snprintf(tls->host, sizeof tls->host, "%s", host);
    tls->handshake_failures = metric_counter("tidegate_tls_handshake_failures_total",
                                             "TLS handshakes refused or timed out.", NULL, 0);
    int err = load(tls, msg);
    if (err != 0) {
        free(tls);
        return err;
    }
    loop_set_tls(loop, tls);
    loop_on_reload_signal(loop, reload, tls);
    *out = tls;
    return 0;
}

void tls_close(struct tls *tls)
{
    if (tls != NULL)
        credentials_close(&tls->current);
    free(tls);
}
