/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of bench/report/soak.py. Row n is a function of n, so the expected table follows from
 * the number of rows loaded. The first KEYS rows insert each key; later ones update random keys.
 *
 *     bench_soak KEYS         writes rows as CSV until the pipe is closed
 *     bench_soak KEYS ROWS    checks that the input is the table after the first ROWS rows */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/support.h"
#include "common/base/check.h"

/* "uuid,number,payload\n". The number starts at NUMBER_BASE, so that all rows are equally long. */
enum { UUID_BYTES = 36, NUMBER_BYTES = 12, PAYLOAD_BYTES = 160 };
enum { ROW_BYTES = UUID_BYTES + NUMBER_BYTES + PAYLOAD_BYTES + 3 };
#define NUMBER_BASE UINT64_C(100000000000)

static uint64_t keys;

/* The finalizer of SplitMix64, which is a bijection. */
static uint64_t mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

static uint64_t key_of(uint64_t n)
{
    return n < keys ? n : mix(n) % keys;
}

static void make_row(uint64_t n, char *out)
{
    const uint64_t key = key_of(n), halves[] = {mix(key), mix(~key)};

    for (unsigned i = 0; i < 32; i++) {
        if (i == 8 || i == 12 || i == 16 || i == 20)
            *out++ = '-';
        *out++ = "0123456789abcdef"[halves[i / 16] >> i % 16 * 4 & 15];
    }
    *out++ = ',';
    for (uint64_t i = NUMBER_BYTES, rest = NUMBER_BASE + n; i > 0; rest /= 10)
        out[--i] = (char)('0' + rest % 10);
    out += NUMBER_BYTES;
    *out++ = ',';
    for (unsigned i = 0; i < PAYLOAD_BYTES; i += 8) {
        /* Eight of the 32 characters from ']' to '|', which CSV does not quote. */
        const uint64_t ones = UINT64_MAX / 255;
        const uint64_t text = (mix(n * PAYLOAD_BYTES + i) & 31 * ones) + ']' * ones;

        memcpy(out + i, &text, sizeof text);
    }
    out[PAYLOAD_BYTES] = '\n';
}

static void check(uint64_t rows)
{
    uint64_t *latest = tg_must_calloc(keys, sizeof *latest); /* row + 1; 0 once it was seen */
    char row[ROW_BYTES + 2], expected[ROW_BYTES + 1] = "";

    for (uint64_t n = 0; n < rows; n++)
        latest[key_of(n)] = n + 1;
    while (fgets(row, sizeof row, stdin) != NULL) {
        if (strlen(row) != ROW_BYTES)
            bench_die("row has a wrong length: %s", row);
        const uint64_t n = strtoull(row + UUID_BYTES + 1, NULL, 10) - NUMBER_BASE;

        make_row(n, expected);
        if (n >= rows || latest[key_of(n)] != n + 1 || strcmp(row, expected) != 0)
            bench_die("row is wrong, outdated or repeated: %s", row);
        latest[key_of(n)] = 0;
    }
    for (uint64_t key = 0; key < keys; key++)
        if (latest[key] != 0)
            bench_die("row %" PRIu64 " is missing", latest[key] - 1);
    free(latest);
}

int main(int argc, char **argv)
{
    static char buffer[1 << 16];
    char row[ROW_BYTES];
    uint64_t n = 0;

    if (argc < 2 || argc > 3 || (keys = strtoull(argv[1], NULL, 10)) == 0)
        bench_die("usage: bench_soak KEYS [ROWS]");
    setvbuf(argc == 3 ? stdin : stdout, buffer, _IOFBF, sizeof buffer);
    if (argc == 3) {
        check(strtoull(argv[2], NULL, 10));
        return 0;
    }
    do
        make_row(n++, row);
    while (fwrite(row, sizeof row, 1, stdout) == 1);
    return 0;
}
