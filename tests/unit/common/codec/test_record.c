/* SPDX-License-Identifier: Apache-2.0 */
/* Field lists: exact bytes, limits, and compatibility between old and new readers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/base/err.h"
#include "common/codec/msgpack.h"
#include "common/codec/record.h"

#define LITERAL(text) slice_of(text, sizeof(text) - 1)

static void assert_encodes(record_type *type, const void *record, struct slice expected)
{
    struct buf out = BUF_INIT;
    record_encode(type, record, &out);
    assert_int_equal(out.len, expected.len);
    assert_memory_equal(out.data, expected.data, expected.len);
    buf_close(&out);
}

#define SPAN_FIELDS(F)                           \
    F(RANGE(uint8_t, 1, 9), low) /* inclusive */ \
    F(UINT(uint8_t), high)       /* inclusive */
RECORD_DECLARE(span, SPAN_FIELDS);

static bool validate_span(void *record)
{
    const struct span *span = record;
    return span->low <= span->high;
}
RECORD_DEFINE(span, SPAN_FIELDS, .validate = validate_span);
static RECORD_DEFINE_AS(bare_span, struct span, SPAN_FIELDS, .bare = true);

#define SAMPLE_FIELDS(F)                           \
    F(BOOL, flag)                                  \
    F(INT(int8_t), delta) /* signed */             \
    F(TEXT(4), text)                               \
    F(RAW(struct span), raw)                       \
    F(BUF(4), buf)                                 \
    F(BYTES(byte_count, 4), bytes)                 \
    /* Takes two elements. */                      \
    F(INLINE(span), spliced)                       \
    F(LIST(RECORD(span), nested_count, 2), nested) \
    F(LIST(INLINE(span), flat_count, 2), flat)     \
    F(ARRAY(CHARS(3), name_count, 2), names)
RECORD_DECLARE(sample, SAMPLE_FIELDS);
RECORD_DEFINE(sample, SAMPLE_FIELDS, .version = 7);

#define MIDDLE "\xa1t\xc4\x02rs\xc4\x01u\xc4\x01v\x01\x02\x91\x92\x03\x04"
#define PREFIX "\x9c\x07\xc3\xfe" MIDDLE
#define SAMPLE PREFIX "\x94\x05\x06\x07\x08\x92\xa1x\xa2yz"

static void test_round_trip(void **state)
{
    (void)state;
    struct sample sample;
    assert_int_equal(record_decode(sample_record, LITERAL(SAMPLE), &sample), 0);
    assert_true(sample.flag && sample.delta == -2 && sample.raw.high == 's');
    assert_true(sample.buf.data[0] == 'u' && sample.bytes[0] == 'v' && sample.spliced.high == 2);
    assert_true(sample.nested[0].low == 3 && sample.flat_count == 2 && sample.flat[1].high == 8);
    assert_string_equal(sample.text, "t");
    assert_string_equal(sample.names[1], "yz");
    assert_encodes(sample_record, &sample, LITERAL(SAMPLE));
    assert_encodes(bare_span, &sample.spliced, LITERAL("\x01\x02"));
    record_close(sample_record, &sample);
}

static void test_truncated_input(void **state)
{
    (void)state;
    for (size_t len = 0; len < sizeof SAMPLE - 1; len++) {
        struct sample sample;
        assert_int_equal(record_decode(sample_record, slice_of(SAMPLE, len), &sample), TG_CORRUPT);
        assert_null(sample.text);
    }
}

static void test_limits(void **state)
{
    (void)state;
    const struct slice invalid[] = {
        LITERAL(PREFIX "\x92\x00\x01\x90"),                 /* below the range */
        LITERAL(PREFIX "\x92\x0a\x0b\x90"),                 /* above the range */
        LITERAL(PREFIX "\x92\x01\xcd\x01\x01\x90"),         /* overflows uint8_t */
        LITERAL("\x9c\x07\xc3\xcc\x80" MIDDLE "\x90\x90"),  /* overflows int8_t */
        LITERAL(PREFIX "\x92\x02\x01\x90"),                 /* fails validation */
        LITERAL(PREFIX "\x93\x01\x02\x90"),                 /* partial flat element */
        LITERAL(PREFIX "\x96\x01\x01\x01\x01\x01\x01\x90"), /* list too long */
        LITERAL(PREFIX "\xdd\xff\xff\xff\xfe"),             /* count exceeds the input */
        LITERAL(PREFIX "\x90\x93\xa0\xa0\xa0"),             /* array too long */
        LITERAL(PREFIX "\x90\x91\xa3xyz"),                  /* string too long */
        LITERAL("\x9b\x07\xc3\xfe" MIDDLE "\x90"),          /* required field missing */
        LITERAL(SAMPLE "\x00"),                             /* trailing byte */
    };
    struct sample sample;
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
        assert_int_equal(record_decode(sample_record, invalid[i], &sample), TG_CORRUPT);
    assert_int_equal(record_decode(sample_record, LITERAL("\x91\x08"), &sample), TG_UNSUPPORTED);
    assert_int_equal(record_decode(sample_record, LITERAL(PREFIX "\x90\x90"), &sample), 0);
    record_close(sample_record, &sample);
}

static void test_violated_limit_differs_from_wrong_shape(void **state)
{
    (void)state;
    const struct {
        struct slice bytes;
        int err;
        const char *message;
    } cases[] = {
        {LITERAL(PREFIX "\x92\x0a\x0b\x90"), TG_INVALID, "the value of low is 10, not in 1..9"},
        {LITERAL(PREFIX "\x92\x02\x01\x90"), TG_INVALID, "the fields of flat contradict"},
        {LITERAL(PREFIX "\x96\x01\x01\x01\x01\x01\x01\x91\xa3xyz"), TG_INVALID,
         "the length of flat is 3, not in 0..2"},
        {LITERAL(PREFIX "\x90\x91\xa3xyz"), TG_INVALID, "the length of names is 3"},
        {LITERAL(PREFIX "\x92\x0a\x0b\x91\x01"), TG_CORRUPT, "corrupt"}, /* then a wrong type */
        {LITERAL(PREFIX "\x92\x0a\x0b"), TG_CORRUPT, "corrupt"},         /* then truncated */
        {LITERAL("\x9d\x07\xc3\xfe" MIDDLE "\x92\x0a\x0b\x90\x01"), TG_UNSUPPORTED,
         "not supported"}, /* then an unknown field */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct sample sample = {0};
        struct tg_errmsg msg;
        struct cursor cursor;
        cursor_init(&cursor, cases[i].bytes.data, cases[i].bytes.len);
        assert_int_equal(record_read_lenient(sample_record, &cursor, &sample, &msg), cases[i].err);
        assert_non_null(strstr(msg.text, cases[i].message));
        assert_int_equal(cursor_finish(&cursor), cases[i].err == TG_INVALID ? 0 : cases[i].err);
        record_close(sample_record, &sample);
    }
}

static void test_checked_encoding_refuses_what_does_not_decode(void **state)
{
    (void)state;
    struct buf out = BUF_INIT;
    assert_int_equal(record_encode_checked(span_record, &(struct span){1, 2}, &out), 0);
    assert_int_equal(record_encode_checked(span_record, &(struct span){2, 1}, &out), TG_INVALID);
    assert_int_equal(out.err, TG_INVALID);
    buf_close(&out);
}

static void encode_length(const void *record, struct buf *out)
{
    const struct span *span = record;
    mp_uint(out, span->high - span->low);
}

static void decode_length(struct cursor *cursor, void *record)
{
    struct span *span = record;
    span->high = (uint8_t)(span->low + mp_read_uint(cursor));
}

static const struct record_hooks length_hooks = {encode_length, decode_length, NULL};
#define LENGTH_FIELDS(F)  \
    F(UINT(uint8_t), low) \
    F(COMPUTED(uint8_t, length_hooks), high)
static RECORD_DEFINE_AS(span_by_length, struct span, LENGTH_FIELDS);

static void test_computed_field(void **state)
{
    (void)state;
    struct span span;
    assert_int_equal(record_decode(span_by_length, LITERAL("\x92\x05\x02"), &span), 0);
    assert_int_equal(span.high, 7);
    assert_encodes(span_by_length, &span, LITERAL("\x92\x05\x02"));
}

#define OLD_FIELDS(F) F(UINT(uint64_t), id)
#define NEW_FIELDS(F)        \
    OLD_FIELDS(F)            \
    F(ADDED(CHARS(8)), name) \
    F(ADDED(INLINE(span)), span)
RECORD_DECLARE(item, NEW_FIELDS);
RECORD_DEFINE(item, NEW_FIELDS, .skip_unknown = true);
static RECORD_DEFINE_AS(old_stored, struct item, OLD_FIELDS);
static RECORD_DEFINE_AS(old_rpc, struct item, OLD_FIELDS, .skip_unknown = true);

static void test_new_reader_old_bytes(void **state)
{
    (void)state;
    struct item item = {.name = "stale", .span = {1, 2}};
    assert_int_equal(record_decode(item_record, LITERAL("\x91\x05"), &item), 0);
    assert_true(item.id == 5 && item.name[0] == '\0' && item.span.high == 0);
    assert_encodes(item_record, &item, LITERAL("\x91\x05"));
    assert_int_equal(record_decode(item_record, LITERAL("\x93\x05\xa0\x01"), &item), TG_CORRUPT);
}

static void test_old_reader_new_bytes(void **state)
{
    (void)state;
    struct item item = {.id = 5, .span = {1, 2}};
    struct slice bytes = LITERAL("\x94\x05\xa0\x01\x02");
    assert_encodes(item_record, &item, bytes);
    assert_int_equal(record_decode(old_stored, bytes, &item), TG_UNSUPPORTED);
    assert_int_equal(record_decode(old_rpc, bytes, &item), 0);
    assert_int_equal(item.id, 5);
}

#define STORED_FIELDS(F) F(RECORD(item), item)
RECORD_DECLARE(stored, STORED_FIELDS);
RECORD_DEFINE(stored, STORED_FIELDS);

static void test_rpc_record_is_strict_when_stored(void **state)
{
    (void)state;
    struct stored stored;
    struct slice bytes = LITERAL("\x91\x95\x05\xa0\x01\x02\x09");
    assert_int_equal(record_decode(stored_record, bytes, &stored), TG_UNSUPPORTED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_round_trip),
        cmocka_unit_test(test_truncated_input),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_violated_limit_differs_from_wrong_shape),
        cmocka_unit_test(test_checked_encoding_refuses_what_does_not_decode),
        cmocka_unit_test(test_computed_field),
        cmocka_unit_test(test_new_reader_old_bytes),
        cmocka_unit_test(test_old_reader_new_bytes),
        cmocka_unit_test(test_rpc_record_is_strict_when_stored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
