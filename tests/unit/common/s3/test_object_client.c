/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads from a server that sends scripted responses, whatever the request says. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/s3/object_client.h"

#define RESPONSE(status, headers, body) \
    "HTTP/1.1 " #status " X\r\nConnection: close\r\n" headers "\r\n" body
#define ETAG(text)                 "ETag: \"" text "\"\r\n"
#define DATE(day)                  "Last-Modified: " day " Jan 2024 00:00:00 GMT\r\n"
#define CHUNKED                    "Transfer-Encoding: chunked\r\n"
#define WHOLE(version, body)       RESPONSE(200, version "Content-Length: 6\r\n", body)
#define PART(version, range, body) RESPONSE(206, version "Content-Range: bytes " range "\r\n", body)
#define BROKEN                     WHOLE(ETAG("1"), "ab")
#define EXPECT(err, ...)           assert_int_equal(download((const char *const[]){__VA_ARGS__, NULL}), err)

struct server {
    int listener;
    const char *const *responses;
};

static void *serve(void *data)
{
    struct server *s = data;

    for (int fd; (fd = accept(s->listener, NULL, NULL)) >= 0; close(fd)) {
        const char *response = *s->responses != NULL ? *s->responses++ : RESPONSE(400, "", "");
        uint8_t byte;

        for (uint32_t last = 0; last != 0x0D0A0D0A && recv(fd, &byte, 1, 0) == 1;)
            last = last << 8 | byte;
        send(fd, response, strlen(response), MSG_NOSIGNAL);
    }
    return NULL;
}

/* Succeeds only with the contents "abcdef". */
static int download(const char *const *responses)
{
    static const struct host_policy hosts = {.denied = "localhost, 127.0.0.2"};
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct server server = {socket(AF_INET, SOCK_STREAM, 0), responses};
    struct object_client *client;
    char url[64], text[64] = "";
    pthread_t thread;

    assert_int_equal(bind(server.listener, (struct sockaddr *)&address, sizeof address), 0);
    assert_int_equal(
        getsockname(server.listener, (struct sockaddr *)&address, &(socklen_t){sizeof address}), 0);
    assert_int_equal(listen(server.listener, 4), 0);
    assert_int_equal(
        object_client_open(&(struct object_options){.hosts = &hosts, .retry_ms = 60000}, &client,
                           NULL),
        0);
    assert_int_equal(pthread_create(&thread, NULL, serve, &server), 0);
    snprintf(url, sizeof url, "http://127.0.0.1:%u/", ntohs(address.sin_port));
    int err = object_get(client, url, &(struct object_info){.bytes = OBJECT_SIZE_UNKNOWN}, NULL);
    for (size_t n = 1; err == 0 && n > 0;)
        err = object_read(client, (uint8_t *)text + strlen(text), 3, &n, NULL);
    object_client_close(client);
    shutdown(server.listener, SHUT_RDWR);
    pthread_join(thread, NULL);
    close(server.listener);
    if (err == 0)
        assert_string_equal(text, "abcdef");
    return err;
}

static void resumes_at_the_right_byte(void **state)
{
    (void)state;
    EXPECT(0, BROKEN, RESPONSE(503, "", "busy"), PART(ETAG("1"), "2-5/6", "cdef"));
    EXPECT(0, BROKEN, PART(ETAG("1"), "2-3/6", "cd"), PART(ETAG("1"), "4-5/6", "ef"));
    EXPECT(0, BROKEN, WHOLE(ETAG("1"), "a"), WHOLE(ETAG("1"), "abcdef"));
    EXPECT(0, WHOLE(DATE("01"), "ab"), PART(DATE("01"), "2-5/6", "cdef"));
    EXPECT(0, RESPONSE(200, ETAG("1") CHUNKED, "2\r\nab\r\n"), PART(ETAG("1"), "2-5/6", "cdef"));
    EXPECT(TG_CORRUPT, BROKEN, PART(ETAG("1"), "1-4/6", "bcde"));
}

static void never_mixes_versions(void **state)
{
    (void)state;
    EXPECT(TG_CONFLICT, BROKEN, RESPONSE(412, "", ""));
    EXPECT(TG_CONFLICT, BROKEN, PART(ETAG("2"), "2-5/6", "CDEF"));
    EXPECT(TG_CONFLICT, BROKEN, PART("", "2-5/6", "CDEF"));
    EXPECT(TG_CONFLICT, WHOLE(DATE("01"), "ab"), PART(DATE("02"), "2-5/6", "CDEF"));
    EXPECT(TG_CONFLICT, WHOLE(DATE("01"), "ab"), PART(DATE("01"), "2-4/5", "CDE"));
    EXPECT(TG_UNREACHABLE, WHOLE("ETag: W/\"1\"\r\n", "ab"));
}

static void never_ends_early(void **state)
{
    (void)state;
    EXPECT(0, RESPONSE(200, CHUNKED, "6\r\nabcdef\r\n0\r\n\r\n"));
    EXPECT(TG_UNREACHABLE, RESPONSE(200, CHUNKED, "2\r\nab\r\n"));
    EXPECT(TG_UNREACHABLE, WHOLE("", "ab"));
    EXPECT(TG_UNSUPPORTED, RESPONSE(200, "", "ab"));
    EXPECT(TG_CORRUPT, RESPONSE(202, "Content-Length: 0\r\n", ""));
    EXPECT(0, BROKEN, "HTTP/1.1 206 X\r\nServer: x\r\n", WHOLE(ETAG("1"), "abcdef"));
}

static void checks_redirects(void **state)
{
    (void)state;
    EXPECT(0, RESPONSE(302, "Location: /b\r\n", "moved"), WHOLE("", "abcdef"));
    EXPECT(TG_REFUSED, RESPONSE(302, "Location: http://localhost:1/\r\n", ""));
    EXPECT(TG_REFUSED, RESPONSE(302, "Location: http://0x7f000002:1/\r\n", ""));
    EXPECT(TG_INVALID, RESPONSE(302, "Location: file:///etc/passwd\r\n", ""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(resumes_at_the_right_byte), cmocka_unit_test(never_mixes_versions),
        cmocka_unit_test(never_ends_early), cmocka_unit_test(checks_redirects)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
