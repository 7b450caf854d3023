/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the client against a server that sends canned responses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/client.h"

#define OK      "HTTP/1.1 200 OK\r\n"
#define CHUNKED OK "Transfer-Encoding: chunked\r\n\r\n"

/* Serves one connection. */
struct server {
    const char *response; /* NULL: never respond */
    bool reads_body;
    char address[32];
    char request[4096];
    int listener;
    pthread_t thread;
};

static void receive_until(struct server *server, int fd, const char *end)
{
    size_t len = strlen(server->request);

    while (strstr(server->request, end) == NULL && len + 1 < sizeof server->request &&
           recv(fd, server->request + len, 1, 0) == 1)
        len++;
}

static void *serve(void *data)
{
    static const char proceed[] = "HTTP/1.1 100 Continue\r\n\r\n";
    struct server *server = data;
    int fd = accept(server->listener, NULL, NULL);

    receive_until(server, fd, server->response != NULL ? "\r\n\r\n" : "never sent");
    if (server->reads_body) {
        send(fd, proceed, strlen(proceed), MSG_NOSIGNAL);
        receive_until(server, fd, "\r\n0\r\n\r\n");
    }
    if (server->response != NULL)
        send(fd, server->response, strlen(server->response), MSG_NOSIGNAL);
    close(fd);
    return NULL;
}

static void server_start(struct server *server)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;

    server->listener = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(server->listener, (struct sockaddr *)&address, len), 0);
    assert_int_equal(listen(server->listener, 1), 0);
    getsockname(server->listener, (struct sockaddr *)&address, &len);
    snprintf(server->address, sizeof server->address, "127.0.0.1:%u", ntohs(address.sin_port));
    assert_int_equal(pthread_create(&server->thread, NULL, serve, server), 0);
}

static void server_stop(struct server *server)
{
    shutdown(server->listener, SHUT_RDWR);
    pthread_join(server->thread, NULL);
    close(server->listener);
}

static struct client *open_client(const char *url, uint64_t timeout_ms)
{
    struct client_options options = {
        .url = url, .user = "root", .password = "", .timeout_ms = timeout_ms};
    struct client *client;

    assert_int_equal(client_open(&options, &client, NULL), 0);
    return client;
}

/* Fails on '!'. */
static bool collect(void *data, const void *bytes, size_t len)
{
    buf_append(data, bytes, len);
    return memchr(bytes, '!', len) == NULL;
}

static void check_download(const char *response, int err, const char *streamed,
                           const char *buffered)
{
    struct server server = {.response = response};
    struct buf rows = BUF_INIT;
    struct http_reply reply;

    server_start(&server);
    struct client *client = open_client(server.address, response != NULL ? 30000 : 1);
    assert_int_equal(client_download(client, "/", collect, &rows, &reply, NULL), err);
    assert_string_equal(buf_cstr(&rows), streamed);
    assert_string_equal(buf_cstr(&reply.body), buffered);
    client_close(client);
    server_stop(&server);
    http_reply_close(&reply);
    buf_close(&rows);
}

static void test_rows_are_streamed_and_errors_buffered(void **state)
{
    (void)state;
    check_download(CHUNKED "1\r\na\r\n1\r\nb\r\n0\r\n\r\n", 0, "ab", "");
    check_download(OK "content-type: application/json; charset=utf-8\r\n\r\n{}", 0, "", "{}");
    check_download("HTTP/1.1 502 Bad Gateway\r\nContent-Length: 1\r\n\r\nx", 0, "", "x");
}

static void test_incomplete_download_fails(void **state)
{
    (void)state;
    check_download(OK "Content-Length: 3\r\n\r\nab", TG_CLOSED, "ab", "");
    check_download(CHUNKED "1\r\na\r\n", TG_CLOSED, "a", "");
    check_download(CHUNKED "x\r\n", TG_CLOSED, "", "");
    check_download(OK "Server: x\r\n", TG_CLOSED, "", "");
    check_download("SSH-2.0-OpenSSH_9.2\r\n\r\n", TG_CLOSED, "", "");
    check_download("", TG_CLOSED, "", "");
    check_download("HTTP/1.1 307 R\r\nLocation: file:///etc/passwd\r\n\r\n", TG_CLOSED, "", "");
    check_download(CHUNKED "1\r\n!\r\n0\r\n\r\n", TG_CANCELED, "!", "");
    check_download(NULL, TG_TIMEOUT, "", "");
}

/* Yields a string byte by byte, and fails on '!'. */
static long next_byte(void *data, void *bytes, size_t cap)
{
    const char **text = data;

    (void)cap;
    if (**text == '\0' || **text == '!')
        return **text == '!' ? -1 : 0;
    *(char *)bytes = *(*text)++;
    return 1;
}

static int upload_with_redirect(const char *text, bool redirect_late, struct server *target)
{
    char redirect[128];
    struct server first = {.response = redirect, .reads_body = redirect_late};
    struct http_reply reply;

    *target = (struct server){.response = OK "Content-Length: 0\r\n\r\n", .reads_body = true};
    server_start(target);
    snprintf(redirect, sizeof redirect, "HTTP/1.1 307 R\r\nLocation: http://root:@%s/b\r\n\r\n",
             target->address);
    server_start(&first);
    struct client *client = open_client(first.address, 30000);
    int err = client_upload(client, "/a", "label: x\r\n", next_byte, &text, &reply, NULL);
    client_close(client);
    http_reply_close(&reply);
    server_stop(&first);
    server_stop(target);
    return err;
}

static void test_upload_survives_redirect(void **state)
{
    struct server target;

    (void)state;
    assert_int_equal(upload_with_redirect("ab", false, &target), 0);
    assert_non_null(strstr(target.request, "PUT /b "));
    assert_non_null(strstr(target.request, "Basic cm9vdDo="));
    assert_non_null(strstr(target.request, "label: x"));
    assert_non_null(strstr(target.request, "\r\n\r\n1\r\na\r\n1\r\nb\r\n0\r\n\r\n"));
}

static void test_partial_upload_is_never_terminated(void **state)
{
    struct server target;

    (void)state;
    assert_int_equal(upload_with_redirect("a!", false, &target), TG_CANCELED);
    assert_null(strstr(target.request, "\r\n0\r\n\r\n"));
    assert_int_equal(upload_with_redirect("ab", true, &target), TG_CANCELED);
    assert_string_equal(target.request, "");
}

static void test_url_validation(void **state)
{
    static const char *const invalid[] = {"h",          "h:0",      "h:65536", ":80",
                                          "h:80x",      "h:80/a",   "::1:80",  "[::1]",
                                          "ftp://h:80", "u:p@h:80", "http://", ""};
    struct client *client;

    (void)state;
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
        assert_int_equal(client_open(&(struct client_options){.url = invalid[i]}, &client, NULL),
                         TG_INVALID);
    client_close(open_client("http://[::1]:8030/", 1));
    client_close(open_client("[::1]:8030", 1));
    client_close(open_client("https://h,http://[::1]/", 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows_are_streamed_and_errors_buffered),
        cmocka_unit_test(test_incomplete_download_fails),
        cmocka_unit_test(test_upload_survives_redirect),
        cmocka_unit_test(test_partial_upload_is_never_terminated),
        cmocka_unit_test(test_url_validation),
    };

    /* The tests fail if the client uses this proxy. */
    setenv("http_proxy", "http://127.0.0.1:1", 1);
    unsetenv("no_proxy");
    unsetenv("NO_PROXY");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
