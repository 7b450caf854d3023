/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the coordinator's options and the shipped configuration files. */
#include "coordinator/process/options.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static void set_defaults(struct coordinator_options *options)
{
    struct tg_errmsg msg;

    assert_int_equal(
        config_defaults(coordinator_option_table, coordinator_option_count, options, &msg), 0);
    strcpy(options->data_dir, "d");
}

static void test_defaults(void **state)
{
    struct coordinator_options options;
    struct coordinator_info own;
    char list[COORDINATORS_MAX][ADDRESS_BYTES];
    struct tg_errmsg msg;
    uint32_t count;

    (void)state;
    set_defaults(&options);
    assert_int_equal(coordinator_options_check(&options, &msg), 0);
    assert_int_equal(coordinator_options_peers(&options, list, &count, &msg), 0);
    assert_int_equal(count, 1);
    assert_string_equal(list[0], "127.0.0.1:9020");
    assert_int_equal(coordinator_options_own(&options, &own, &msg), 0);
    assert_string_equal(own.raft, "127.0.0.1:9010");
    assert_string_equal(own.rpc, "127.0.0.1:9020");
    assert_string_equal(own.http, "127.0.0.1:8030");
}

static void assert_rejected(const char *coordinators, const char *reason)
{
    struct coordinator_options options;
    struct tg_errmsg msg = {0};

    set_defaults(&options);
    strcpy(options.coordinators, coordinators);
    assert_int_equal(coordinator_options_check(&options, &msg), TG_INVALID);
    assert_non_null(strstr(msg.text, reason));
}

static void test_invalid_coordinator_list(void **state)
{
    (void)state;
    assert_rejected("1=h:1:2:3,h", "the cluster assigns ids");
    assert_rejected("h:1:2:3", "coordinators");
    assert_rejected("h,h:9020", "duplicate address");
    assert_rejected("h,0.0.0.0", "wildcard");
    assert_rejected(",", "no address");
    assert_rejected("a,b,c,d,e,f,g,h,i,j", "limit 9");
}

static void test_empty_password_needs_loopback(void **state)
{
    struct coordinator_options options;
    struct tg_errmsg msg = {0};

    (void)state;
    set_defaults(&options);
    strcpy(options.host, "10.0.0.1");
    strcpy(options.cluster_secret, "private");
    assert_int_equal(coordinator_options_check(&options, &msg), TG_INVALID);
    assert_non_null(strstr(msg.text, "root_password"));
    options.allow_empty_password = true;
    assert_int_equal(coordinator_options_check(&options, &msg), 0);
    options.allow_empty_password = false;
    strcpy(options.root_password, "secret");
    assert_int_equal(coordinator_options_check(&options, &msg), 0);
}

static void test_heartbeat_limit(void **state)
{
    struct coordinator_options options;
    struct tg_errmsg msg = {0};

    (void)state;
    set_defaults(&options);
    options.heartbeat_ms = 250;
    assert_int_equal(coordinator_options_check(&options, &msg), TG_INVALID);
}

/* ---- files ---- */

static const char *config_path(const char *name)
{
    static char path[1024];
    const char *source = getenv("TIDEGATE_SOURCE");

    snprintf(path, sizeof path, "%s/cluster-configs/%s", source != NULL ? source : ".", name);
    return path;
}

static void test_shipped_configs_are_valid(void **state)
{
    static const char *const names[] = {"coordinator-1.conf", "coordinator-2.conf",
                                        "coordinator-3.conf", "single-coordinator.conf"};
    static const char *const zones[] = {"zone-a", "zone-b", "zone-c", ""};

    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct coordinator_options options;
        struct tg_errmsg msg = {0};

        set_defaults(&options);
        if (config_read_file(coordinator_option_table, coordinator_option_count,
                             config_path(names[i]), &options, &msg) != 0 ||
            coordinator_options_check(&options, &msg) != 0)
            fail_msg("%s: %s", names[i], msg.text);
        assert_true(options.bootstrap);
        assert_string_equal(options.zone, zones[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_defaults),
        cmocka_unit_test(test_invalid_coordinator_list),
        cmocka_unit_test(test_empty_password_needs_loopback),
        cmocka_unit_test(test_heartbeat_limit),
        cmocka_unit_test(test_shipped_configs_are_valid),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
