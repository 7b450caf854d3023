/* SPDX-License-Identifier: Apache-2.0 */
/* Loops over short reads and writes. */
#include "common/base/whole_file.h"

#include <errno.h>
#include <unistd.h>

int whole_file_write(int fd, struct slice bytes)
{
    int error = fd < 0 ? errno : 0;

    for (size_t at = 0; error == 0 && at < bytes.len;) {
        const ssize_t n = write(fd, bytes.data + at, bytes.len - at);

        if (n >= 0)
            at += (size_t)n;
        else if (errno != EINTR)
            error = errno;
    }
    if (error == 0 && fsync(fd) != 0)
        error = errno;
    return fd >= 0 && close(fd) != 0 && error == 0 ? errno : error;
}

int whole_file_read(int fd, size_t max, struct buf *out)
{
    enum { STEP = 64 * 1024 };
    int error = fd < 0 ? errno : 0;

    for (ssize_t n = 1; error == 0 && n != 0;) {
        if (out->len > max)
            error = EFBIG;
        else if (buf_reserve(out, STEP) != 0)
            error = ENOMEM;
        else if ((n = read(fd, out->data + out->len, out->capacity - out->len)) >= 0)
            out->len += (size_t)n;
        else if (errno != EINTR)
            error = errno;
    }
    if (fd >= 0)
        close(fd);
    return error;
}
