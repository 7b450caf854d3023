/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for read pins: what a heartbeat reports, and which read points are accepted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "participant/read/read_pins.h"

/* `expected` is the epoch, then table@version for each pin, with + if it is onward. */
static void expect_report(struct read_pins *pins, const char *expected)
{
    struct msg_heartbeat message = {0};
    struct buf text = BUF_INIT;

    assert_int_equal(read_pins_report(pins, &message), 0);
    buf_printf(&text, "%lu:", message.read_epoch);
    for (uint32_t i = 0; i < message.pin_count; i++)
        buf_printf(&text, " %lu@%lu%s", message.pins[i].table, message.pins[i].version,
                   message.pins[i].onward ? "+" : "");
    assert_string_equal(buf_cstr(&text), expected);
    buf_close(&text);
    msg_heartbeat_close(&message);
}

static void test_pin_lasts_until_its_last_reader_ends(void **state)
{
    struct read_pins pins = READ_PINS_INIT;
    struct read_pins_entry entries[3] = {0};
    struct msg_read_point_reply point = {.version = 5};

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        point.table = i == 1 ? 1 : 2;
        assert_true(read_pins_acquire(&pins, &point, false, &entries[i]));
    }
    expect_report(&pins, "0: 1@5 2@5");
    read_pins_release(&entries[0]);
    read_pins_release(&entries[1]);
    read_pins_release(&entries[1]);
    expect_report(&pins, "0: 2@5");
    read_pins_release(&entries[2]);
    expect_report(&pins, "0:");
}

static void test_history_is_pinned_from_its_start(void **state)
{
    struct read_pins pins = READ_PINS_INIT;
    struct read_pins_entry range = {0}, empty = {0};
    struct msg_read_point_reply point = {.table = 1, .after = 3, .version = 9};

    (void)state;
    assert_true(read_pins_acquire(&pins, &point, true, &range));
    point.version = 3;
    assert_true(read_pins_acquire(&pins, &point, true, &empty));
    expect_report(&pins, "0: 1@3 1@3+");
}

static void test_stale_point_is_rejected(void **state)
{
    struct read_pins pins = READ_PINS_INIT;
    struct read_pins_entry early = {0}, late = {0};
    struct msg_read_point_reply point = {.table = 1, .version = 4, .read_epoch = 6};

    (void)state;
    assert_true(read_pins_acquire(&pins, &point, false, &early));
    read_pins_set_epoch(&pins, 7);
    point.version = 2;
    assert_false(read_pins_acquire(&pins, &point, false, &late));
    expect_report(&pins, "7: 1@4");
    read_pins_set_epoch(&pins, 6); /* after --recover-alone */
    assert_true(read_pins_acquire(&pins, &point, false, &late));
    expect_report(&pins, "6: 1@2 1@4");
}

static void test_incomplete_report_acknowledges_no_epoch(void **state)
{
    static struct read_pins_entry entries[HEARTBEAT_PINS_MAX + 1];
    static struct read_pins pins;
    struct msg_read_point_reply point = {.table = 1, .read_epoch = 7};

    (void)state;
    pins = READ_PINS_INIT;
    read_pins_set_epoch(&pins, 7);
    for (; point.version <= HEARTBEAT_PINS_MAX; point.version++)
        assert_true(read_pins_acquire(&pins, &point, false, &entries[point.version]));
    for (unsigned released = 0; released < 2; released++) {
        struct msg_heartbeat message = {0};

        assert_int_equal(read_pins_report(&pins, &message), 0);
        assert_int_equal(message.pin_count, HEARTBEAT_PINS_MAX);
        assert_int_equal(message.read_epoch, released == 0 ? 0 : 7);
        msg_heartbeat_close(&message);
        read_pins_release(&entries[released]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pin_lasts_until_its_last_reader_ends),
        cmocka_unit_test(test_history_is_pinned_from_its_start),
        cmocka_unit_test(test_stale_point_is_rejected),
        cmocka_unit_test(test_incomplete_report_acknowledges_no_epoch),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
