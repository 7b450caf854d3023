/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the decoder of Snappy, whose result must not depend on the room that it is given. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "formats/parquet/snappy_block.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { OUTPUT_MAX = 1 << 16 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t roomy[OUTPUT_MAX];
    const int64_t len = snappy_block_decode(data, size, roomy, sizeof roomy);

    if (len <= 0)
        return 0;
    uint8_t *exact = tg_must_malloc((size_t)len);

    TG_CHECK(snappy_block_decode(data, size, exact, (size_t)len - 1) == -1);
    TG_CHECK(snappy_block_decode(data, size, exact, (size_t)len) == len);
    TG_CHECK(memcmp(exact, roomy, (size_t)len) == 0);
    free(exact);
    return 0;
}
