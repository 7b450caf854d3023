/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes a file in one piece. Both functions return 0 or an errno value, and close the
 * descriptor, which is -1 if it could not be opened. */
#ifndef TG_COMMON_BASE_WHOLE_FILE_H
#define TG_COMMON_BASE_WHOLE_FILE_H

#include "common/base/buf.h"

/* Also syncs the file. Without bytes, that is all that it does, so it serves for directories too. */
int whole_file_write(int fd, struct slice bytes);
/* Appends to `out`. EFBIG once that exceeds `max` bytes. */
int whole_file_read(int fd, size_t max, struct buf *out);

#endif
