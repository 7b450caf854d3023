/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes lzop files. liblzo2 is under the GPL, and Debian builds libarchive without it. The LZO1X
 * instructions are described in Documentation/staging/lzo.rst of Linux. */
#ifndef TG_FORMATS_TEXT_LZOP_H
#define TG_FORMATS_TEXT_LZOP_H

#include "common/base/buf.h"

enum { LZOP_BLOCK_MAX = 4 * 1024 * 1024 /* lzop and Hadoop write 256 KiB */ };

/* All zero before the first file. */
struct lzop {
    bool in_file;
    uint32_t flags;
};

/* Decodes one header, block or end marker, and appends any data to `out`. Returns 0, TG_CORRUPT,
 * TG_NOMEM, or TG_INCOMPLETE if the call must be repeated with more input. */
int lzop_step(struct lzop *lzop, struct slice input, size_t *used, struct buf *out);

#endif
