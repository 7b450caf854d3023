/* SPDX-License-Identifier: Apache-2.0 */
/* Tests checksums and incremental digests. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/base/checksum.h"

static void test_known_vectors(void **state)
{
    (void)state;
    /* XXH3_64bits("") and XXH3_128bits("") with seed 0, from the algorithm's test vectors. */
    assert_true(checksum64("", 0) == UINT64_C(0x2D06800538D394C2));
    const uint8_t empty[] = {0x99, 0xAA, 0x06, 0xD3, 0x01, 0x47, 0x98, 0xD8,
                             0x60, 0x01, 0xC3, 0x24, 0x46, 0x8D, 0x49, 0x7F};
    struct digest digest = digest_of("", 0);
    assert_memory_equal(digest.bytes, empty, sizeof empty);
}

static void test_bit_flip(void **state)
{
    (void)state;
    uint8_t bytes[1000];
    memset(bytes, 0x5A, sizeof bytes);
    uint64_t sum = checksum64(bytes, sizeof bytes);
    struct digest digest = digest_of(bytes, sizeof bytes);
    bytes[777] ^= 4;
    assert_true(checksum64(bytes, sizeof bytes) != sum);
    struct digest other = digest_of(bytes, sizeof bytes);
    assert_false(digest_equal(&digest, &other));
}

static void test_incremental_digest(void **state)
{
    (void)state;
    uint8_t bytes[3000];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i * 31);
    struct digest whole = digest_of(bytes, sizeof bytes);
    const size_t steps[] = {1, 7, 64, 240, 256, 1024, 2999, 3000};
    for (size_t s = 0; s < sizeof steps / sizeof steps[0]; s++) {
        struct digest_stream *stream = digest_stream_open();
        assert_non_null(stream);
        for (size_t at = 0; at < sizeof bytes; at += steps[s]) {
            size_t left = sizeof bytes - at;
            digest_stream_add(stream, bytes + at, left < steps[s] ? left : steps[s]);
            digest_stream_add(stream, NULL, 0);
        }
        struct digest value = digest_stream_value(stream);
        assert_true(digest_equal(&whole, &value));
        digest_stream_close(stream);
    }
    digest_stream_close(NULL);
}

static void test_named_checksum(void **state)
{
    (void)state;
    uint64_t sum = checksum64_named("name", 4, "data", 4);
    assert_true(sum == checksum64_named("name", 4, "data", 4));
    assert_true(sum != checksum64_named("nam", 3, "data", 4));
    assert_true(sum != checksum64_named("mame", 4, "data", 4));
    assert_true(sum != checksum64_named("name", 4, "date", 4));
    assert_true(sum != checksum64("data", 4));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_known_vectors),
        cmocka_unit_test(test_bit_flip),
        cmocka_unit_test(test_incremental_digest),
        cmocka_unit_test(test_named_checksum),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
