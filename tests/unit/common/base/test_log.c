/* SPDX-License-Identifier: Apache-2.0 */
/* Logging: levels, format, quoting, and atomic lines under concurrency. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#undef NDEBUG
#include <assert.h>
#include <cmocka.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/log_line.h"
#include "common/base/utf8.h"

enum { THREADS = 4, LINES_EACH = 200 };

struct seen {
    int lines;
    int bad;
    enum log_level level;
    char last[5000];
};

static void remember(void *data, enum log_level level, const char *line)
{
    struct seen *seen = data;
    seen->lines++;
    seen->level = level;
    if (strchr(line, '\n') != NULL || strlen(line) >= sizeof seen->last)
        seen->bad++;
    else
        strcpy(seen->last, line);
}

static void test_line_format(void **state)
{
    (void)state;
    struct seen seen = {0};
    log_set_sink(remember, &seen);
    log_warn("raft", "elected term=%d leader=%d", 4, 2);
    log_set_sink(NULL, NULL);
    assert_int_equal(seen.lines, 1);
    assert_int_equal(seen.level, LOG_WARN);
    assert_int_equal(strspn(seen.last, "0123456789-T:.Z"), 27);
    assert_int_equal(seen.last[26], 'Z');
    assert_string_equal(seen.last + 27, " WARN raft elected term=4 leader=2");
}

static void test_json(void **state)
{
    static const char *const fillers[] = {"x", "\"", "\xFF", "\xF0\x9F\x98\x80"};
    struct seen seen = {0};

    (void)state;
    log_set_sink(remember, &seen);
    log_line_use_json("p");
    log_warn("raft", "a=\"\\\n\xC3\xA9\xC3(\xED\xA0\x80");
    assert_string_equal(seen.last + strlen("{\"time\":\"") + 27,
                        "\",\"level\":\"WARN\",\"program\":\"p\",\"module\":\"raft\",\"message\":"
                        "\"a=\\\"\\\\\\\\n\u00E9\\\\xc3(\\\\xed\\\\xa0\\\\x80\"}");
    /* Truncation at every position within an escape or a character. */
    for (size_t i = 0; i < 16; i++) {
        struct buf text = BUF_INIT;
        struct json_doc *doc;

        for (int n = 0; n < LOG_LINE_BYTES; n++)
            buf_append_str(&text, fillers[i / 4]);
        log_warn("raft", "%.*s%s", (int)(i % 4), "abc", buf_cstr(&text));
        buf_close(&text);
        assert_in_range(strlen(seen.last), LOG_LINE_BYTES - 8, LOG_LINE_BYTES - 1);
        assert_non_null(strstr(seen.last, "...\"}"));
        assert_true(utf8_valid(seen.last, strlen(seen.last)));
        assert_int_equal(json_doc_parse(seen.last, strlen(seen.last), NULL, &doc, NULL), 0);
        json_doc_close(doc);
    }
    log_line_use_json(NULL);
    log_set_sink(NULL, NULL);
}

/* In a child, because the stream cannot be restored. */
static void test_json_of_failed_assertions(void **state)
{
    char text[1024] = "";
    size_t len = 0;
    int fds[2];

    (void)state;
    assert_int_equal(pipe(fds), 0);
    const pid_t child = fork();
    if (child == 0) {
        dup2(fds[1], STDERR_FILENO);
        signal(SIGABRT, _exit);
        log_configure("p", "info", "json", NULL);
        fputs("in ", stderr);
        fputs("parts\n", stderr);
        assert(getpid() == 0);
        _exit(0);
    }
    close(fds[1]);
    for (ssize_t n; (n = read(fds[0], text + len, sizeof text - 1 - len)) > 0;)
        len += (size_t)n;
    close(fds[0]);
    assert_int_equal(waitpid(child, NULL, 0), child);
    assert_non_null(strstr(text, "\"module\":\"process\",\"message\":\"in parts\"}\n{\"time\":"));
    assert_non_null(strstr(text, "getpid() == 0' failed.\"}\n"));
}

static void test_level_filter(void **state)
{
    (void)state;
    struct seen seen = {0};
    log_set_sink(remember, &seen);
    log_debug("x", "not shown");
    assert_int_equal(seen.lines, 0);
    log_set_level(LOG_DEBUG);
    log_debug("x", "shown");
    assert_int_equal(seen.lines, 1);
    log_set_level(LOG_ERROR);
    log_warn("x", "not shown");
    assert_int_equal(seen.lines, 1);
    log_set_level(LOG_INFO);
    log_set_sink(NULL, NULL);
}

static void test_level_parse(void **state)
{
    (void)state;
    enum log_level level;
    assert_int_equal(log_level_parse("debug", &level), 0);
    assert_int_equal(level, LOG_DEBUG);
    assert_int_equal(log_level_parse("error", &level), 0);
    assert_int_equal(level, LOG_ERROR);
    assert_int_equal(log_level_parse("ERROR", &level), TG_INVALID);
    assert_int_equal(log_level_parse("", &level), TG_INVALID);
}

static void test_newlines_escaped(void **state)
{
    (void)state;
    struct seen seen = {0};
    log_set_sink(remember, &seen);
    log_info("x", "forged %s", "a\n2026 ERROR y");
    assert_int_equal(seen.bad, 0);
    assert_non_null(strstr(seen.last, "forged a\\n2026 ERROR y"));
    char text[10000];
    memset(text, 'z', sizeof text);
    text[sizeof text - 1] = '\0';
    log_info("x", "%s", text);
    log_set_sink(NULL, NULL);
    assert_int_equal(seen.bad, 0);
    size_t len = strlen(seen.last);
    assert_true(len > 4000 && len < 4100);
    assert_string_equal(seen.last + len - 4, "z...");
}

static void test_quote(void **state)
{
    (void)state;
    assert_string_equal(log_quote("a \"b\"\n\\\x01\xC3\xA9"), "\"a \\\"b\\\"\n\\\\\x01\xC3\xA9\"");
    assert_string_equal(log_quote(NULL), "\"\"");
    char text[1000];
    memset(text, '"', sizeof text);
    text[sizeof text - 1] = '\0';
    const char *quoted = log_quote(text);
    assert_int_equal(strlen(quoted), 400 * 2 + 3 + 2);
    text[400] = '\0';
    assert_int_equal(strlen(log_quote(text)), 400 * 2 + 2);
    const char *first = log_quote("first");
    const char *second = log_quote("second");
    assert_string_equal(first, "\"first\"");
    assert_string_equal(second, "\"second\"");
}

static void *write_lines(void *data)
{
    (void)data;
    for (int i = 0; i < LINES_EACH; i++)
        log_info("thread", "line i=%d text=%s", i, log_quote("a b"));
    return NULL;
}

static void test_concurrent_lines(void **state)
{
    (void)state;
    struct seen seen = {0};
    log_set_sink(remember, &seen);
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, write_lines, NULL), 0);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    log_set_sink(NULL, NULL);
    assert_int_equal(seen.lines, THREADS * LINES_EACH);
    assert_int_equal(seen.bad, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_line_format),
        cmocka_unit_test(test_json),
        cmocka_unit_test(test_json_of_failed_assertions),
        cmocka_unit_test(test_level_filter),
        cmocka_unit_test(test_level_parse),
        cmocka_unit_test(test_newlines_escaped),
        cmocka_unit_test(test_quote),
        cmocka_unit_test(test_concurrent_lines),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
