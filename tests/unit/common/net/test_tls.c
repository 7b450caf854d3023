/* SPDX-License-Identifier: Apache-2.0 */
/* Who needs a certificate, and which one a node uses after SIGHUP. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/ssl.h>

#include "client/certificates.h"
#include "common/net/tls_session.h"
#include "tests/lib/tls_pair.h"

/* One byte at a time, the worst that TCP can do. */
static void transfer(struct tls_session *from, struct tls_session *to)
{
    for (size_t i = 0; i < from->out.len && !to->established; i++) {
        buf_append_u8(&to->in, from->out.data[i]);
        tls_session_handshake(to);
    }
    buf_clear(&from->out);
}

static bool connects(struct tls *tls, const char *host, enum tls_role role, bool has_certificate)
{
    struct tls_session client, server;

    tls_session_init(&client, tls, TLS_CONNECT_NODE, host);
    tls_session_init(&server, tls, role, NULL);
    if (!has_certificate)
        SSL_certs_clear(client.ssl);
    tls_session_handshake(&client);
    while (client.out.len > 0) {
        transfer(&client, &server);
        transfer(&server, &client);
    }
    bool established = server.established;
    tls_session_close(&client);
    tls_session_close(&server);
    return established;
}

static void test_only_nodes_need_a_certificate(void **state)
{
    struct tls_pair pair;

    (void)state;
    tls_pair_open(&pair, "127.0.0.1");
    assert_true(connects(pair.tls, "127.0.0.1", TLS_ACCEPT_CLIENT, false));
    assert_true(connects(pair.tls, "127.0.0.1", TLS_ACCEPT_NODE, true));
    assert_false(connects(pair.tls, "127.0.0.1", TLS_ACCEPT_NODE, false));
    tls_pair_close(&pair);
}

static void renew(struct tls_pair *pair, unsigned days)
{
    const char *hosts[] = {"127.0.0.1", "::1", "*.example.com"};
    const struct certificate_request request = {pair->dir.path, "node", hosts, 3, days, true};

    assert_int_equal(certificate_create_node(&request, NULL), 0);
    raise(SIGHUP);
    tls_pair_turn(pair);
}

static void test_a_bad_reload_keeps_the_certificate(void **state)
{
    struct tls_pair pair;

    (void)state;
    tls_pair_open(&pair, "127.0.0.1");
    renew(&pair, 100);
    renew(&pair, 0);
    assert_true(connects(pair.tls, "::1", TLS_ACCEPT_NODE, true));
    assert_true(connects(pair.tls, "A.example.com.", TLS_ACCEPT_NODE, true));
    assert_false(connects(pair.tls, "a.b.example.com", TLS_ACCEPT_NODE, true));
    tls_pair_close(&pair);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_nodes_need_a_certificate),
        cmocka_unit_test(test_a_bad_reload_keeps_the_certificate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
