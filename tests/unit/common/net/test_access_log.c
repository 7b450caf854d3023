/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/net/access_log.h"

static struct buf logged = BUF_INIT;
static unsigned lines;

static void remember(void *data, enum log_level level, const char *line)
{
    (void)data;
    (void)level;
    buf_printf(&logged, "%s\n", strchr(line, ' ') + 1);
    lines++;
}

static void end_interval(void)
{
    static uint64_t now_ms;

    now_ms += ACCESS_INTERVAL_MS;
    access_log_tick(now_ms);
}

static void forget(void)
{
    buf_close(&logged);
    lines = 0;
}

static void begin(bool logs_requests)
{
    log_set_level(LOG_INFO);
    log_set_sink(remember, NULL);
    assert_int_equal(access_log_configure(logs_requests, "info", NULL), 0);
    end_interval();
    forget();
}

static void request(unsigned peer, unsigned table, int cause)
{
    struct access_entry entry;
    char address[32], name[32];

    snprintf(address, sizeof address, "10.0.0.%u", peer);
    snprintf(name, sizeof name, "t%u", table);
    access_entry_init(&entry, "rpc", "SELECT", "ann", address);
    access_entry_add_table(&entry, "d", name);
    entry.cause = cause;
    access_log_write(&entry);
}

static void test_only_refusals_are_logged_by_default(void **state)
{
    (void)state;
    begin(false);
    request(1, 1, 0);
    request(1, 1, TG_SYNTAX);
    request(1, 1, CAUSE_NO_CREDENTIALS);
    for (unsigned i = 0; i < 3; i++)
        request(1, 1, CAUSE_NO_PRIVILEGE);
    end_interval();
    end_interval();
    assert_string_equal(buf_cstr(&logged),
                        "WARN access denied user=ann peer=10.0.0.1 port=rpc action=\"SELECT\" "
                        "tables=d.t1 outcome=NO_PRIVILEGE\n"
                        "WARN access suppressed refusals=2\n");
    request(1, 1, CAUSE_NO_PRIVILEGE);
    assert_int_equal(lines, 3);
}

static void test_one_address_cannot_hide_others(void **state)
{
    (void)state;
    begin(false);
    for (unsigned table = 0; table < 1000; table++)
        request(0, table, CAUSE_NO_PRIVILEGE);
    assert_int_equal(lines, ACCESS_REFUSALS_PER_PEER_MAX);
    for (unsigned peer = 1; peer <= 200; peer++)
        request(peer, 0, TG_DENIED);
    assert_int_equal(lines, ACCESS_REFUSALS_MAX);
    forget();
    end_interval();
    assert_string_equal(buf_cstr(&logged), "WARN access suppressed refusals=1000\n");
}

static void test_the_option_logs_everything(void **state)
{
    (void)state;
    begin(true);
    for (unsigned i = 0; i < ACCESS_REFUSALS_MAX; i++) {
        request(1, 1, 0);
        request(1, 1, CAUSE_NO_PRIVILEGE);
    }
    assert_int_equal(lines, 2 * ACCESS_REFUSALS_MAX);
    assert_int_equal(access_log_configure(true, "warn", NULL), TG_INVALID);
}

static void test_names_cannot_forge_fields(void **state)
{
    struct access_entry entry;

    (void)state;
    begin(true);
    access_entry_init(&entry, "http", NULL, "a user=root", "::1\n");
    entry.method = "G\"T";
    access_entry_add_table(&entry, "d.x", "t,e.f\xC2\x85%");
    access_entry_add_table(&entry, "d", "*");
    access_entry_add_table(&entry, "d", "");
    access_entry_add_table(&entry, "d", "");
    access_log_write(&entry);
    assert_string_equal(
        buf_cstr(&logged),
        "INFO access request user=a%20user%3Droot peer=::1%0A port=http "
        "action=\"G%22T -\" tables=d%2Ex.t%2Ce%2Ef%C2%85%25,d.%2A,d.* outcome=OK\n");
}

static void test_many_tables_hide_none(void **state)
{
    struct access_entry entry;
    char name[200];

    (void)state;
    begin(true);
    access_entry_init(&entry, "rpc", "SELECT", "ann", "::1");
    memset(name, '?', sizeof name - 1);
    name[sizeof name - 1] = '\0';
    access_entry_add_table(&entry, name, name);
    for (unsigned i = 0; i < 300; i++) {
        snprintf(name, sizeof name, "t%03u", i);
        access_entry_add_table(&entry, "d", name);
    }
    access_log_write(&entry);
    for (unsigned i = 0; i < 300; i++) {
        snprintf(name, sizeof name, "d.t%03u", i);
        assert_non_null(strstr(buf_cstr(&logged), name));
    }
    assert_non_null(strstr(buf_cstr(&logged), " outcome=CONTINUED\n"));
    assert_non_null(strstr(buf_cstr(&logged), "d.t299 outcome=OK\n"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_refusals_are_logged_by_default),
        cmocka_unit_test(test_one_address_cannot_hide_others),
        cmocka_unit_test(test_the_option_logs_everything),
        cmocka_unit_test(test_names_cannot_forge_fields),
        cmocka_unit_test(test_many_tables_hide_none),
    };
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);

    forget();
    return failed;
}
