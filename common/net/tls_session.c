/* SPDX-License-Identifier: Apache-2.0 */
/* OpenSSL on two buffers. */
#include "common/net/tls_session.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"

/* ---- the BIO ---- */

/* OpenSSL's memory BIOs would add a copy in each direction, and keep their memory while idle. */
static BIO_METHOD *bio_method;

static int bio_read(BIO *bio, char *bytes, size_t cap, size_t *len)
{
    struct tls_session *session = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    *len = MIN(cap, session->in.len - session->in_used);
    if (*len > 0)
        memcpy(bytes, session->in.data + session->in_used, *len);
    else
        BIO_set_retry_read(bio);
    session->in_used += *len;
    if (session->in_used == session->in.len) {
        buf_close(&session->in);
        session->in_used = 0;
    }
    return *len > 0;
}

static int bio_write(BIO *bio, const char *bytes, size_t len, size_t *written)
{
    struct tls_session *session = BIO_get_data(bio);

    buf_append(&session->out, bytes, len);
    TG_CHECK_MEMORY(session->out.err == 0);
    *written = len;
    return 1;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static void create_bio_method(void)
{
    bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "tls_session");
    TG_CHECK_MEMORY(bio_method != NULL);
    BIO_meth_set_read_ex(bio_method, bio_read);
    BIO_meth_set_write_ex(bio_method, bio_write);
    BIO_meth_set_ctrl(bio_method, bio_control);
}

/* ---- errors ---- */

void tls_session_fail(struct tls_session *session, const char *reason)
{
    if (!session->failed)
        tg_fail(&session->reason, TG_CLOSED, "%s", reason);
    session->failed = true;
}

/* Only describes a refused certificate, which is no longer available once the handshake has failed. */
static int on_verify(int ok, X509_STORE_CTX *check)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    const X509 *certificate = X509_STORE_CTX_get_current_cert(check);
    char subject[128], issuer[128];
    struct tg_errmsg msg;

    if (ok || certificate == NULL)
        return ok;
    tg_fail(&msg, TG_DENIED, "refused the peer's certificate %s, issued by %s: %s",
            X509_NAME_oneline(X509_get_subject_name(certificate), subject, sizeof subject),
            X509_NAME_oneline(X509_get_issuer_name(certificate), issuer, sizeof issuer),
            X509_verify_cert_error_string(X509_STORE_CTX_get_error(check)));
    tls_session_fail(BIO_get_data(SSL_get_rbio(ssl)), msg.text);
    return 0;
}

/* Interprets the result of an OpenSSL call that did not succeed. */
static void handle_result(struct tls_session *session, int rc)
{
    int kind = SSL_get_error(session->ssl, rc);
    struct tg_errmsg msg;

    if (kind == SSL_ERROR_ZERO_RETURN && session->established) {
        session->ended = true;
    } else if (kind != SSL_ERROR_WANT_READ) {
        bool alert = (SSL_get_shutdown(session->ssl) & SSL_RECEIVED_SHUTDOWN) != 0;

        tg_fail(&msg, TG_CLOSED, "%s: %s", alert ? "refused by the peer" : "TLS error",
                tls_take_error());
        tls_session_fail(session, msg.text);
    }
}

/* ---- the session ---- */

void tls_session_init(struct tls_session *session, struct tls *tls, enum tls_role role,
                      const char *host)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, create_bio_method);
    *session = (struct tls_session){.ssl = tls_new_connection(tls, role, host)};
    BIO *bio = BIO_new(bio_method);
    TG_CHECK_MEMORY(bio != NULL);
    BIO_set_data(bio, session);
    BIO_set_init(bio, 1);
    SSL_set_bio(session->ssl, bio, bio);
    SSL_set_verify(session->ssl, SSL_get_verify_mode(session->ssl), on_verify);
}

void tls_session_close(struct tls_session *session)
{
    SSL_free(session->ssl);
    buf_close(&session->in);
    buf_close(&session->out);
}

void tls_session_handshake(struct tls_session *session)
{
    if (!session->received && session->in.len > 0 && !tls_is_first_byte(session->in.data[0]))
        tls_session_fail(session, "the peer does not use TLS; set tls_cert_file on all nodes");
    session->received |= session->in.len > 0;
    if (session->failed)
        return;
    ERR_clear_error();
    int rc = SSL_do_handshake(session->ssl);
    if (rc == 1)
        session->established = true;
    else
        handle_result(session, rc);
}

size_t tls_session_read(struct tls_session *session, uint8_t *bytes, size_t cap)
{
    size_t total = 0;

    ERR_clear_error();
    while (total < cap && !session->failed && !session->ended) {
        size_t len;

        if (SSL_read_ex(session->ssl, bytes + total, cap - total, &len) != 1) {
            handle_result(session, 0);
            break;
        }
        total += len;
    }
    return total;
}

void tls_session_write(struct tls_session *session, const void *bytes, size_t len)
{
    size_t written;

    if (!session->failed && len > 0 && SSL_write_ex(session->ssl, bytes, len, &written) != 1)
        tls_session_fail(session, tls_take_error());
}

void tls_session_end(struct tls_session *session)
{
    if (!session->failed && (SSL_get_shutdown(session->ssl) & SSL_SENT_SHUTDOWN) == 0)
        SSL_shutdown(session->ssl);
}

void tls_session_describe(const struct tls_session *session, const char **cipher,
                          const char **protocol)
{
    *cipher = SSL_get_cipher_name(session->ssl);
    *protocol = SSL_get_version(session->ssl);
}
