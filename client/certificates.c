/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and describes X.509 certificates with OpenSSL. */
#include "client/certificates.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/address.h"
#include "common/base/check.h"
#include "common/base/random.h"

enum { BACKDATE_DAYS = 2 }; /* for clocks that are behind */
enum { COMMON_NAME_MAX = 64 };

struct key_pair {
    X509 *certificate;
    EVP_PKEY *key;
    char certificate_path[PATH_MAX];
    char key_path[PATH_MAX];
};

static void pair_close(struct key_pair *pair)
{
    X509_free(pair->certificate);
    EVP_PKEY_free(pair->key);
}

/* ---- files ---- */

static int set_paths(struct key_pair *pair, const char *dir, const char *name,
                     struct tg_errmsg *msg)
{
    if (snprintf(pair->certificate_path, PATH_MAX, "%s/%s.crt", dir, name) >= PATH_MAX ||
        snprintf(pair->key_path, PATH_MAX, "%s/%s.key", dir, name) >= PATH_MAX)
        return tg_fail(msg, TG_INVALID, "the path of the certificate is too long");
    return 0;
}

static int check_absent(const struct key_pair *pair, const char *advice, struct tg_errmsg *msg)
{
    const char *path = access(pair->key_path, F_OK) == 0 ? pair->key_path : pair->certificate_path;

    return access(path, F_OK) != 0
               ? 0
               : tg_fail(msg, TG_EXISTS, "\"%s\" already exists; %s", path, advice);
}

/* Fills a new file whose name is made from the mkstemp template. Only a certificate is public. */
static bool write_temporary(char *template, const struct key_pair *pair, bool key)
{
    int fd = mkstemp(template);

    if (fd < 0)
        return false;
    BIO *file = BIO_new_fd(fd, BIO_CLOSE);
    TG_CHECK_MEMORY(file != NULL);
    bool ok = key ? PEM_write_bio_PrivateKey(file, pair->key, NULL, NULL, 0, NULL, NULL)
                  : PEM_write_bio_X509(file, pair->certificate) && fchmod(fd, 0644) == 0;
    ok = ok && fsync(fd) == 0;
    BIO_free(file);
    return ok;
}

/* Writes both files before it replaces either. */
static int save(const struct key_pair *pair, struct tg_errmsg *msg)
{
    char key[PATH_MAX + 8], certificate[PATH_MAX + 8];

    snprintf(key, sizeof key, "%s.XXXXXX", pair->key_path);
    snprintf(certificate, sizeof certificate, "%s.XXXXXX", pair->certificate_path);
    if (write_temporary(key, pair, true) && write_temporary(certificate, pair, false) &&
        rename(key, pair->key_path) == 0 && rename(certificate, pair->certificate_path) == 0)
        return 0;
    tg_fail(msg, TG_IO, "could not write \"%s\" and its key: %s", pair->certificate_path,
            strerror(errno));
    unlink(key);
    unlink(certificate);
    return TG_IO;
}

static int open_ca_file(const char *path, BIO **file, struct tg_errmsg *msg)
{
    *file = BIO_new_file(path, "r");
    return *file != NULL ? 0
                         : tg_fail(msg, TG_IO,
                                   "could not open \"%s\": %s; use the directory of tidegate cert "
                                   "create-ca",
                                   path, strerror(errno));
}

/* During a rotation ca.crt holds several certificates; the one that matches the key signs. */
static int load_ca(const char *dir, struct key_pair *ca, struct tg_errmsg *msg)
{
    BIO *certificates = NULL, *key = NULL;
    int err = set_paths(ca, dir, "ca", msg);

    if (err == 0)
        err = open_ca_file(ca->certificate_path, &certificates, msg);
    if (err == 0)
        err = open_ca_file(ca->key_path, &key, msg);
    if (err == 0)
        ca->key = PEM_read_bio_PrivateKey(key, NULL, NULL, NULL);
    while (ca->key != NULL &&
           (ca->certificate = PEM_read_bio_X509(certificates, NULL, NULL, NULL)) != NULL &&
           X509_check_private_key(ca->certificate, ca->key) != 1)
        X509_free(ca->certificate);
    BIO_free(certificates);
    BIO_free(key);
    if (err != 0)
        return err;
    if (ca->certificate == NULL || X509_check_ca(ca->certificate) == 0)
        return tg_fail(msg, TG_INVALID, "\"%s\" is not the key of a CA in \"%s\"", ca->key_path,
                       ca->certificate_path);
    if (X509_cmp_current_time(X509_get0_notAfter(ca->certificate)) <= 0)
        return tg_fail(msg, TG_INVALID, "\"%s\" has expired; create a new CA",
                       ca->certificate_path);
    return 0;
}

/* ---- creating ---- */

static bool generate(struct key_pair *pair, const char *name, unsigned days)
{
    X509 *certificate = pair->certificate = X509_new();
    time_t now = time(NULL);

    pair->key = EVP_EC_gen("P-256");
    return certificate != NULL && pair->key != NULL &&
           X509_set_version(certificate, X509_VERSION_3) &&
           ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate),
                                   1 + random_below(random_system(), INT64_MAX)) &&
           X509_NAME_add_entry_by_NID(X509_get_subject_name(certificate), NID_commonName,
                                      MBSTRING_ASC, (const unsigned char *)name,
                                      (int)strnlen(name, COMMON_NAME_MAX), -1, 0) &&
           X509_time_adj_ex(X509_getm_notBefore(certificate), -BACKDATE_DAYS, 0, &now) != NULL &&
           X509_time_adj_ex(X509_getm_notAfter(certificate), (int)days, -1, &now) != NULL &&
           X509_set_pubkey(certificate, pair->key);
}

/* value has the syntax of x509v3_config(5). */
static bool extend(struct key_pair *pair, const struct key_pair *ca, int nid, const char *value)
{
    X509V3_CTX context = {0};

    X509V3_set_ctx(&context, ca->certificate, pair->certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, &context, nid, value);
    bool ok = extension != NULL && X509_add_ext(pair->certificate, extension, -1);
    X509_EXTENSION_free(extension);
    return ok;
}

static bool sign(struct key_pair *pair, const struct key_pair *ca)
{
    const ASN1_TIME *limit = X509_get0_notAfter(ca->certificate);

    return (ASN1_TIME_compare(X509_get0_notAfter(pair->certificate), limit) <= 0 ||
            X509_set1_notAfter(pair->certificate, limit)) &&
           X509_set_issuer_name(pair->certificate, X509_get_subject_name(ca->certificate)) &&
           extend(pair, ca, NID_subject_key_identifier, "hash") &&
           X509_sign(pair->certificate, ca->key, EVP_sha256()) > 0;
}

static int creation_failed(const struct key_pair *pair, struct tg_errmsg *msg)
{
    char reason[256];

    ERR_error_string_n(ERR_peek_last_error(), reason, sizeof reason);
    return tg_fail(msg, TG_INVALID, "could not create \"%s\": %s", pair->certificate_path, reason);
}

int certificate_create_ca(const char *dir, unsigned days, struct tg_errmsg *msg)
{
    struct key_pair ca = {0};
    char name[COMMON_NAME_MAX + 1];
    int err = set_paths(&ca, dir, "ca", msg);

    if (err == 0)
        err = check_absent(&ca, "create a new CA in another directory", msg);
    if (err != 0)
        return err;
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        return tg_fail(msg, TG_IO, "could not create \"%s\": %s", dir, strerror(errno));
    /* The suffix tells CAs apart in logs and trust stores. */
    snprintf(name, sizeof name, "Tidegate CA %08" PRIx64,
             random_below(random_system(), UINT32_MAX));
    bool ok = generate(&ca, name, days) &&
              extend(&ca, &ca, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
              extend(&ca, &ca, NID_key_usage, "critical,keyCertSign,cRLSign") && sign(&ca, &ca);
    err = ok ? save(&ca, msg) : creation_failed(&ca, msg);
    pair_close(&ca);
    return err;
}

static int append_host(const char *text, struct buf *names, struct tg_errmsg *msg)
{
    const char *prefix = strncmp(text, "*.", 2) == 0 ? "*." : "";
    const char *rest = text + strlen(prefix);
    char host[HOST_BYTES];
    struct in_addr ipv4;
    int err = address_parse_host(rest, strlen(rest), host, msg);

    if (err != 0)
        return err;
    if (host_is_wildcard(host))
        return tg_fail(msg, TG_INVALID, "%s is no host; give the names that clients and nodes dial",
                       host);
    bool is_ip = strchr(host, ':') != NULL || inet_pton(AF_INET, host, &ipv4) == 1;
    int len = (int)strcspn(host, "%");
    buf_printf(names, "%s%s:%s%.*s", names->len > 0 ? "," : "", is_ip ? "IP" : "DNS", prefix,
               len - (host[len - 1] == '.'), host);
    return 0;
}

int certificate_create_node(const struct certificate_request *request, struct tg_errmsg *msg)
{
    struct key_pair ca = {0}, node = {0};
    struct buf names = BUF_INIT;
    int err = set_paths(&node, request->dir, request->name, msg);

    for (size_t i = 0; i < request->host_count && err == 0; i++)
        err = append_host(request->hosts[i], &names, msg);
    TG_CHECK_MEMORY(buf_cstr(&names) != NULL);
    if (err == 0 && (strcmp(request->name, "ca") == 0 || strpbrk(request->name, "/*") != NULL))
        err = tg_fail(msg, TG_INVALID,
                      "a node certificate cannot be called \"%s\"; choose a --name", request->name);
    if (err == 0 && !request->overwrite)
        err = check_absent(&node, "use --overwrite to renew it", msg);
    if (err == 0)
        err = load_ca(request->dir, &ca, msg);
    if (err == 0) {
        bool ok = generate(&node, request->name, request->days) &&
                  extend(&node, &ca, NID_basic_constraints, "critical,CA:FALSE") &&
                  extend(&node, &ca, NID_key_usage, "critical,digitalSignature") &&
                  extend(&node, &ca, NID_ext_key_usage, "serverAuth,clientAuth") &&
                  extend(&node, &ca, NID_subject_alt_name, buf_cstr(&names)) &&
                  extend(&node, &ca, NID_authority_key_identifier, "keyid,issuer") &&
                  sign(&node, &ca);
        err = ok ? save(&node, msg) : creation_failed(&node, msg);
    }
    buf_close(&names);
    pair_close(&ca);
    pair_close(&node);
    return err;
}

/* ---- describing ---- */

static void describe(const X509 *certificate, BIO *text)
{
    const ASN1_TIME *expiry = X509_get0_notAfter(certificate);
    int names = X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1);

    BIO_puts(text, X509_cmp_current_time(expiry) > 0 ? "expires " : "EXPIRED ");
    ASN1_TIME_print_ex(text, expiry, ASN1_DTFLGS_ISO8601);
    BIO_puts(text, "  ");
    if (names >= 0)
        X509V3_EXT_print(text, X509_get_ext(certificate, names), 0, 0);
    else
        X509_NAME_print_ex(text, X509_get_subject_name(certificate), 0, XN_FLAG_RFC2253);
}

int certificate_describe(const char *path, struct buf *out, struct tg_errmsg *msg)
{
    BIO *file = BIO_new_file(path, "r");
    unsigned count = 0;

    if (file == NULL)
        return tg_fail(msg, TG_IO, "could not open \"%s\": %s", path, strerror(errno));
    for (X509 *found; (found = PEM_read_bio_X509(file, NULL, NULL, NULL)) != NULL; count++) {
        BIO *text = BIO_new(BIO_s_mem());
        char *bytes;

        TG_CHECK_MEMORY(text != NULL);
        describe(found, text);
        long len = BIO_get_mem_data(text, &bytes);
        buf_printf(out, "%-24s %.*s\n", path, (int)len, bytes);
        BIO_free(text);
        X509_free(found);
    }
    BIO_free(file);
    return count > 0 ? 0 : tg_fail(msg, TG_INVALID, "\"%s\" holds no PEM certificate", path);
}
