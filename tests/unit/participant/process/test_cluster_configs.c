/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the shipped participant configuration files. */
#include "participant/process/options.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static void set_defaults(struct participant_options *options)
{
    struct tg_errmsg msg;

    assert_int_equal(
        config_defaults(participant_option_table, participant_option_count, options, &msg), 0);
    strcpy(options->data_dir, "d");
}

static const char *config_path(const char *name)
{
    static char path[1024];
    const char *source = getenv("TIDEGATE_SOURCE");

    snprintf(path, sizeof path, "%s/cluster-configs/%s", source != NULL ? source : ".", name);
    return path;
}

static void test_shipped_configs_are_valid(void **state)
{
    static const char *const names[] = {"participant-1.conf", "participant-2.conf",
                                        "participant-3.conf", "single-participant.conf"};
    static const char *const zones[] = {"zone-a", "zone-b", "zone-c", ""};

    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct participant_options options;
        struct tg_errmsg msg = {0};

        set_defaults(&options);
        if (config_read_file(participant_option_table, participant_option_count,
                             config_path(names[i]), &options, &msg) != 0 ||
            participant_options_check(&options, &msg) != 0)
            fail_msg("%s: %s", names[i], msg.text);
        assert_string_equal(options.zone, zones[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shipped_configs_are_valid),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
