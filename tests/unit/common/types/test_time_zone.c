/* SPDX-License-Identifier: Apache-2.0 */
/* Time zones, checked against libc for every zone of the system database. */
#include "common/types/time_zone.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "common/base/calendar.h"
#include "common/base/err.h"

static void check_instant(const struct time_zone *zone, time_t instant)
{
    struct tm local;

    assert_non_null(localtime_r(&instant, &local));
    if (time_zone_offset(zone, instant) != local.tm_gmtoff)
        fail_msg("%s at %ld: expected offset %ld", getenv("TZ"), instant, local.tm_gmtoff);
}

/* Samples a year, and bisects to check both sides of each transition in it. */
static void check_year(const struct time_zone *zone, int64_t year)
{
    for (uint32_t month = 1; month <= 12; month++) {
        int64_t low = calendar_days(year, month, 1) * SECONDS_PER_DAY;
        int64_t high = calendar_days(year, month + 1, 1) * SECONDS_PER_DAY;

        while (high - low > 1 && time_zone_offset(zone, low) != time_zone_offset(zone, high)) {
            int64_t middle = low + (high - low) / 2;
            if (time_zone_offset(zone, middle) == time_zone_offset(zone, low))
                low = middle;
            else
                high = middle;
        }
        check_instant(zone, low);
        check_instant(zone, high);
    }
}

static void test_all_zones_match_libc(void **state)
{
    static const int YEARS[] = {1, 1900, 1945, 2024, 2037, 2038, 2040, 2041, 2043, 2100, 9999};
    FILE *list = fopen(TIME_ZONE_DIR "/zone.tab", "r");
    char line[512], name[65];
    int count = 0;

    (void)state;
    assert_non_null(list);
    while (fgets(line, sizeof line, list) != NULL) {
        struct time_zone zone;

        if (line[0] == '#' || sscanf(line, "%*s %*s %64s", name) != 1)
            continue;
        assert_int_equal(time_zone_open(name, &zone), 0);
        setenv("TZ", name, 1);
        tzset();
        for (uint32_t i = 0; i < zone.period_count; i++) {
            check_instant(&zone, zone.periods[i].end - 1);
            check_instant(&zone, zone.periods[i].end);
        }
        for (size_t i = 0; i < sizeof YEARS / sizeof YEARS[0]; i++)
            check_year(&zone, YEARS[i]);
        time_zone_close(&zone);
        count++;
    }
    fclose(list);
    assert_true(count > 300);
}

static void test_invalid_names_fail(void **state)
{
    static const char *const NAMES[] = {"",
                                        "Europe",
                                        "Europe/",
                                        "/etc/localtime",
                                        "localtime",
                                        "Etc/../UTC",
                                        "right/Europe/Berlin",
                                        "leapseconds",
                                        "Europe/Berlin/x",
                                        "+",
                                        "+15",
                                        "-13:00",
                                        "+08:6",
                                        "+0860",
                                        "+08:00:00",
                                        "UTC+"};
    struct time_zone zone;

    (void)state;
    for (size_t i = 0; i < sizeof NAMES / sizeof NAMES[0]; i++)
        if (time_zone_open(NAMES[i], &zone) == 0)
            fail_msg("accepted \"%s\"", NAMES[i]);
}

static void test_corrupt_files_are_safe(void **state)
{
    FILE *file = fopen(TIME_ZONE_DIR "/Europe/Berlin", "r");
    uint8_t bytes[8192];
    struct time_zone zone;

    (void)state;
    assert_non_null(file);
    size_t len = fread(bytes, 1, sizeof bytes, file);
    fclose(file);
    for (size_t at = 0; at < len; at++) {
        assert_int_equal(time_zone_decode(slice_of(bytes, at), &zone), TG_CORRUPT);
        bytes[at] ^= 0xFF;
        if (time_zone_decode(slice_of(bytes, len), &zone) == 0)
            assert_true(abs(time_zone_offset(&zone, 0)) < SECONDS_PER_DAY);
        time_zone_close(&zone);
        bytes[at] ^= 0xFF;
    }
}

static void test_earliest_local_time_never_goes_back(void **state)
{
    const int64_t set_back = calendar_days(2024, 10, 27) * SECONDS_PER_DAY + 3600;
    const int64_t cases[][2] = {{-3601, 3599}, {-3600, 3600}, {-1, 3600}, {0, 3600}, {1, 3601}};
    struct time_zone zone;

    (void)state;
    assert_int_equal(time_zone_open("Europe/Berlin", &zone), 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        assert_int_equal(time_zone_earliest_local(&zone, set_back + cases[i][0]),
                         set_back + cases[i][1]);
    time_zone_close(&zone);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_zones_match_libc),
        cmocka_unit_test(test_invalid_names_fail),
        cmocka_unit_test(test_corrupt_files_are_safe),
        cmocka_unit_test(test_earliest_local_time_never_goes_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
