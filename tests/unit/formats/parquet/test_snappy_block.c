/* SPDX-License-Identifier: Apache-2.0 */
/* Blocks are built from random elements beside the bytes that they stand for. Buffers have their exact
 * sizes, so that AddressSanitizer sees a piece that reaches too far. */
#include "formats/parquet/snappy_block.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "common/base/buf.h"
#include "common/base/check.h"

enum { BLOCKS = 3000, ELEMENTS_MAX = 60 };

static uint32_t below(uint64_t *seed, size_t limit)
{
    *seed = *seed * UINT64_C(6364136223846793005) + 1;
    return (uint32_t)((*seed >> 33) % limit);
}

static void append_number(struct buf *out, uint32_t number, uint32_t bytes)
{
    for (uint32_t i = 0; i < bytes; i++)
        buf_append_u8(out, (uint8_t)(number >> 8 * i));
}

static void add_literal(uint64_t *seed, struct buf *elements, struct buf *plain)
{
    const uint32_t length_bytes = below(seed, 3) == 0 ? 1 + below(seed, 4) : 0;
    const uint32_t len = 1 + below(seed, length_bytes == 0 ? 60 : length_bytes == 1 ? 256 : 700);

    buf_append_u8(elements, (uint8_t)((length_bytes > 0 ? 59 + length_bytes : len - 1) << 2));
    append_number(elements, len - 1, length_bytes);
    for (uint32_t i = 0; i < len; i++) {
        const uint8_t byte = (uint8_t)below(seed, 256);

        buf_append_u8(elements, byte);
        buf_append_u8(plain, byte);
    }
}

static void add_copy(uint64_t *seed, struct buf *elements, struct buf *plain)
{
    const uint32_t kind = 1 + below(seed, 3);
    const size_t reach = below(seed, 2) == 0 ? 20 : kind == 1 ? 2047 : 65535;
    const uint32_t distance = 1 + below(seed, MIN(reach, plain->len));
    const uint32_t len = kind == 1 ? 4 + below(seed, 8) : 1 + below(seed, 64);
    const uint32_t fields = kind == 1 ? (distance >> 8) << 3 | (len - 4) : len - 1;

    buf_append_u8(elements, (uint8_t)(fields << 2 | kind));
    append_number(elements, distance, kind == 3 ? 4 : kind);
    for (uint32_t i = 0; i < len; i++)
        buf_append_u8(plain, plain->data[plain->len - distance]);
}

static void make_block(uint64_t *seed, struct buf *block, struct buf *plain)
{
    struct buf elements = BUF_INIT;

    buf_clear(block);
    buf_clear(plain);
    add_literal(seed, &elements, plain);
    for (uint32_t count = below(seed, ELEMENTS_MAX); count > 0; count--)
        (below(seed, 3) == 0 ? add_literal : add_copy)(seed, &elements, plain);
    for (size_t rest = plain->len; rest > 0; rest >>= 7)
        buf_append_u8(block, (uint8_t)((rest & 0x7F) | (rest > 0x7F ? 0x80 : 0)));
    buf_append(block, elements.data, elements.len);
    buf_close(&elements);
}

/* If the result has the size of `expected`, it must have its bytes. */
static int64_t decode(struct slice block, size_t cap, const struct buf *expected)
{
    uint8_t *in = tg_must_malloc(MAX(block.len, 1)), *out = tg_must_malloc(MAX(cap, 1));

    memcpy(in, block.data, block.len);
    const int64_t size = snappy_block_decode(in, block.len, out, cap);
    if (expected != NULL && size == (int64_t)expected->len)
        assert_memory_equal(out, expected->data, expected->len);
    free(in);
    free(out);
    return size;
}

static void test_random_blocks(void **state)
{
    struct buf block = BUF_INIT, plain = BUF_INIT;
    uint64_t seed = 97;

    (void)state;
    for (int i = 0; i < BLOCKS; i++) {
        make_block(&seed, &block, &plain);
        assert_int_equal(decode(buf_slice(&block), plain.len, &plain), plain.len);
        assert_int_equal(decode(buf_slice(&block), plain.len + 100, &plain), plain.len);
        assert_int_equal(decode(buf_slice(&block), plain.len - 1, NULL), -1);
        assert_int_equal(decode(slice_of(block.data, below(&seed, block.len)), plain.len, NULL),
                         -1);
        block.data[below(&seed, block.len)] = (uint8_t)below(&seed, 256);
        assert_true(decode(buf_slice(&block), plain.len, NULL) <= (int64_t)plain.len);
    }
    buf_close(&block);
    buf_close(&plain);
}

#define DECODE(text) decode(slice_of(text, sizeof(text) - 1), 100, NULL)

static void test_edges(void **state)
{
    (void)state;
    assert_int_equal(DECODE("\0"), 0);
    assert_int_equal(DECODE("\5\0x\1\1"), 5);
    assert_int_equal(DECODE("\5\0x\1\0"), -1);                /* a distance of 0 */
    assert_int_equal(DECODE("\5\0x\1\2"), -1);                /* from before the start */
    assert_int_equal(DECODE("\4\0x\1\1"), -1);                /* beyond the size */
    assert_int_equal(DECODE("\1\0x\0y"), -1);                 /* an element too many */
    assert_int_equal(DECODE("\0\xFC\xFF\xFF\xFF\xFF"), -1);   /* a length of 2^32 is not 0 */
    assert_int_equal(DECODE("\x80\x80\x80\x80\x10"), -1);     /* nor is such a size */
    assert_int_equal(DECODE("\x80\x80\x80\x80\x80\x00"), -1); /* a varint of six bytes */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_blocks),
        cmocka_unit_test(test_edges),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
