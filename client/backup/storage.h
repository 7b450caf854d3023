/* SPDX-License-Identifier: Apache-2.0 */
/* Where a backup is kept: named objects that are written and read whole. Blocking. */
#ifndef TG_CLIENT_BACKUP_STORAGE_H
#define TG_CLIENT_BACKUP_STORAGE_H

#include "common/base/buf.h"
#include "common/base/err.h"

enum { STORAGE_OBJECT_BYTES_MAX = 1024 * 1024 * 1024 };

/* Names have only letters, digits and -. and do not start with a dot. */
struct storage {
    /* Creates or replaces an object atomically. It is durable when this returns. */
    int (*put)(struct storage *storage, const char *name, struct slice bytes,
               struct tg_errmsg *msg);
    /* Replaces the contents of `out`. Errors: TG_NOT_FOUND, TG_IO. */
    int (*get)(struct storage *storage, const char *name, struct buf *out, struct tg_errmsg *msg);
    void (*close)(struct storage *storage);
};

/* To be written, a directory must be missing or empty, and is locked until it is closed. Borrows
 * the path. */
int storage_open_directory(const char *path, bool for_writing, struct storage **storage,
                           struct tg_errmsg *msg);
/* The same for s3://bucket/prefix, with the settings in the AWS_* environment variables. */
int storage_open_s3(const char *url, bool for_writing, uint64_t retry_s, struct storage **storage,
                    struct tg_errmsg *msg);

#endif
