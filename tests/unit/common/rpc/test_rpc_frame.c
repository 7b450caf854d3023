/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the RPC frame codec: round trips, split input, corruption and size limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/checksum.h"
#include "common/base/endian.h"
#include "common/base/memory_account.h"
#include "common/rpc/rpc.h"
#include "common/rpc/rpc_frame.h"

struct seen {
    unsigned count;
    struct rpc_frame last;
    uint8_t *body;
    unsigned stop_after;
};

static bool seen_frame(void *data, const struct rpc_frame *frame, uint8_t *body)
{
    struct seen *seen = data;
    memory_free(seen->body);
    seen->last = *frame;
    seen->body = body;
    return ++seen->count != seen->stop_after;
}

static void append_frame(struct buf *out, const struct rpc_frame *frame)
{
    uint8_t preamble[RPC_FRAME_PREAMBLE_BYTES];
    rpc_frame_encode(frame, preamble);
    buf_append(out, preamble, sizeof preamble);
    buf_append(out, frame->text.data, frame->text.len);
    buf_append(out, frame->header.data, frame->header.len);
    buf_append(out, frame->payload.data, frame->payload.len);
}

static const struct rpc_frame sample = {.flags = RPC_FRAME_REPLY,
                                        .type = 0xbeef,
                                        .id = 0x0123456789abcdef,
                                        .err = TG_NOT_LEADER,
                                        .text = {(const uint8_t *)"try node 2", 10},
                                        .header = {(const uint8_t *)"\x93\x01\x02\x03", 4},
                                        .payload = {(const uint8_t *)"payload bytes", 13}};

static void assert_sample(const struct rpc_frame *frame)
{
    assert_int_equal(frame->flags, sample.flags);
    assert_int_equal(frame->type, sample.type);
    assert_true(frame->id == sample.id);
    assert_int_equal(frame->err, sample.err);
    assert_true(slice_equal(frame->text, sample.text));
    assert_true(slice_equal(frame->header, sample.header));
    assert_true(slice_equal(frame->payload, sample.payload));
}

static void test_split_input(void **state)
{
    (void)state;
    struct buf bytes = BUF_INIT;
    append_frame(&bytes, &sample);
    append_frame(&bytes, &sample);
    for (size_t split = 0; split <= bytes.len; split++) {
        struct rpc_reader reader;
        struct seen seen = {0};
        rpc_reader_init(&reader);
        assert_int_equal(rpc_reader_feed(&reader, bytes.data, split, seen_frame, &seen), 0);
        assert_int_equal(
            rpc_reader_feed(&reader, bytes.data + split, bytes.len - split, seen_frame, &seen), 0);
        assert_int_equal(seen.count, 2);
        assert_sample(&seen.last);
        memory_free(seen.body);
        rpc_reader_close(&reader);
    }
    struct rpc_reader reader;
    struct seen seen = {0};
    rpc_reader_init(&reader);
    for (size_t i = 0; i < bytes.len; i++)
        assert_int_equal(rpc_reader_feed(&reader, bytes.data + i, 1, seen_frame, &seen), 0);
    assert_int_equal(seen.count, 2);
    memory_free(seen.body);
    rpc_reader_close(&reader);
    buf_close(&bytes);
}

static void test_empty_frame(void **state)
{
    (void)state;
    struct rpc_frame empty = {.type = 7, .id = 1};
    struct buf bytes = BUF_INIT;
    append_frame(&bytes, &empty);
    append_frame(&bytes, &empty);
    assert_int_equal(bytes.len, 2 * RPC_FRAME_PREAMBLE_BYTES);
    struct rpc_reader reader;
    struct seen seen = {0};
    rpc_reader_init(&reader);
    assert_int_equal(rpc_reader_feed(&reader, bytes.data, bytes.len, seen_frame, &seen), 0);
    assert_int_equal(seen.count, 2);
    assert_null(seen.body);
    assert_int_equal(seen.last.payload.len, 0);
    buf_close(&bytes);
}

static void test_bit_flips_are_detected(void **state)
{
    (void)state;
    struct buf bytes = BUF_INIT;
    append_frame(&bytes, &sample);
    for (size_t bit = 0; bit < bytes.len * 8; bit++) {
        struct rpc_reader reader;
        struct seen seen = {0};
        rpc_reader_init(&reader);
        bytes.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
        int err = rpc_reader_feed(&reader, bytes.data, bytes.len, seen_frame, &seen);
        bytes.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
        assert_true(err == TG_CORRUPT || err == TG_UNSUPPORTED);
        assert_non_null(reader.reason);
        assert_int_equal(seen.count, 0);
        rpc_reader_close(&reader);
    }
    buf_close(&bytes);
}

static int decode_with(size_t offset, uint32_t value)
{
    uint8_t preamble[RPC_FRAME_PREAMBLE_BYTES];
    struct rpc_frame empty = {.type = 7, .id = 1};
    rpc_frame_encode(&empty, preamble);
    store_u32le(preamble + offset, value);
    store_u64le(preamble + 48, checksum64(preamble, 48)); /* invalid field, valid checksum */
    struct rpc_frame_preamble out;
    const char *reason = NULL;
    int err = rpc_frame_decode(preamble, &out, &reason);
    assert_true((err == 0) == (reason == NULL));
    return err;
}

static void test_limits_checked_before_allocation(void **state)
{
    (void)state;
    assert_int_equal(decode_with(20, RPC_FRAME_TEXT_BYTES_MAX), 0);
    assert_int_equal(decode_with(20, RPC_FRAME_TEXT_BYTES_MAX + 1), TG_TOO_LARGE);
    assert_int_equal(decode_with(24, RPC_HEADER_BYTES_MAX), 0);
    assert_int_equal(decode_with(24, RPC_HEADER_BYTES_MAX + 1), TG_TOO_LARGE);
    assert_int_equal(decode_with(28, RPC_PAYLOAD_BYTES_MAX), 0);
    assert_int_equal(decode_with(28, RPC_PAYLOAD_BYTES_MAX + 1), TG_TOO_LARGE);
    assert_int_equal(decode_with(28, UINT32_MAX), TG_TOO_LARGE);
    assert_int_equal(decode_with(16, (uint32_t)-5), TG_CORRUPT); /* an error on a request */
    assert_int_equal(decode_with(16, 5), TG_CORRUPT);
    assert_int_equal(decode_with(4, 0x00070002), TG_UNSUPPORTED); /* version 2 */
    assert_int_equal(decode_with(4, 0x00078001), TG_UNSUPPORTED); /* unknown flag */
}

static void test_large_body_is_not_copied(void **state)
{
    (void)state;
    size_t len = 1024 * 1024;
    uint8_t *payload = malloc(len);
    for (size_t i = 0; i < len; i++)
        payload[i] = (uint8_t)(i * 31);
    struct rpc_frame frame = {.type = 1, .id = 2, .payload = slice_of(payload, len)};
    uint8_t preamble[RPC_FRAME_PREAMBLE_BYTES];
    rpc_frame_encode(&frame, preamble);
    struct rpc_reader reader;
    struct seen seen = {0};
    rpc_reader_init(&reader);
    size_t space = 0;
    assert_null(rpc_reader_space(&reader, &space));
    assert_int_equal(rpc_reader_feed(&reader, preamble, sizeof preamble, seen_frame, &seen), 0);
    size_t sent = 0;
    while (sent < len) {
        uint8_t *to = rpc_reader_space(&reader, &space);
        size_t n = len - sent < 100000 ? len - sent : 100000;
        if (to != NULL) {
            assert_int_equal(space, len - sent);
            memcpy(to, payload + sent, n);
        }
        assert_int_equal(
            rpc_reader_feed(&reader, to != NULL ? to : payload + sent, n, seen_frame, &seen), 0);
        sent += n;
    }
    assert_int_equal(seen.count, 1);
    assert_memory_equal(seen.last.payload.data, payload, len);
    memory_free(seen.body);
    free(payload);
    rpc_reader_close(&reader);
}

static void test_callback_stops_reading(void **state)
{
    (void)state;
    struct buf bytes = BUF_INIT;
    for (size_t i = 0; i < 3; i++)
        append_frame(&bytes, &sample);
    struct rpc_reader reader;
    struct seen seen = {.stop_after = 2};
    rpc_reader_init(&reader);
    assert_int_equal(rpc_reader_feed(&reader, bytes.data, bytes.len, seen_frame, &seen), 0);
    assert_int_equal(seen.count, 2);
    memory_free(seen.body);
    rpc_reader_close(&reader);
    buf_close(&bytes);
}

static struct tg_errmsg decode_error(int err, struct slice text)
{
    struct tg_errmsg msg = {"old", CAUSE_UNKNOWN_COLUMN, 1};
    rpc_error_decode(&(struct rpc_frame){.err = err, .text = text}, &msg);
    return msg;
}

static void test_error_has_its_cause(void **state)
{
    (void)state;
    uint8_t bytes[RPC_FRAME_TEXT_BYTES_MAX];
    struct tg_errmsg msg;
    tg_fail(&msg, CAUSE_HISTORY_EXPIRED, "%600s", "long");
    msg.number = UINT64_MAX;
    struct slice text = rpc_error_encode(TG_EXPIRED, &msg, bytes);
    assert_int_equal(decode_error(TG_EXPIRED, text).cause, CAUSE_HISTORY_EXPIRED);
    assert_int_equal(decode_error(TG_EXPIRED, text).number, UINT64_MAX);
    while (text.len-- > 0)
        assert_int_equal(decode_error(TG_EXPIRED, text).cause, TG_EXPIRED);

    text = rpc_error_encode(TG_INVALID, TG_ERRMSG("value 'unknown column'"), bytes);
    assert_int_equal(decode_error(TG_INVALID, text).cause, TG_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_split_input),
        cmocka_unit_test(test_empty_frame),
        cmocka_unit_test(test_error_has_its_cause),
        cmocka_unit_test(test_bit_flips_are_detected),
        cmocka_unit_test(test_limits_checked_before_allocation),
        cmocka_unit_test(test_large_body_is_not_copied),
        cmocka_unit_test(test_callback_stops_reading),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
