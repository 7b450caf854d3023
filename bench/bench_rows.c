/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the generated rows, so that other systems can load them.
 *
 *   bench_rows csv|json ROWS */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/support.h"

enum { BATCH = 10000 };

int main(int argc, char **argv)
{
    struct buf text = BUF_INIT;

    if (argc != 3)
        bench_die("usage: bench_rows csv|json ROWS");
    uint64_t rows = strtoull(argv[2], NULL, 10);
    for (uint64_t first = 0; first < rows; first += BATCH) {
        uint64_t count = rows - first < BATCH ? rows - first : BATCH;

        buf_clear(&text);
        (strcmp(argv[1], "json") == 0 ? bench_rows_json : bench_rows)(first, count, &text);
        if (fwrite(text.data, 1, text.len, stdout) != text.len || fflush(stdout) != 0)
            bench_die("could not write the rows");
    }
    buf_close(&text);
    return 0;
}
