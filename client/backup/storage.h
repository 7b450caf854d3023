/* SPDX-License-Identifier: Apache-2.0 */
/* Where a backup is kept: named objects that are written and read whole. Blocking; each thread
 * opens its own. */
#ifndef TG_CLIENT_BACKUP_STORAGE_H
#define TG_CLIENT_BACKUP_STORAGE_H

#include "common/base/buf.h"
#include "common/base/err.h"

#define STORAGE_BYTES_MAX (UINT64_C(4) << 30) /* a manifest of millions of partitions */

struct storage;

/* `path` is s3://bucket/prefix, with settings from the AWS_* environment variables, or a directory, which
 * `for_writing` creates and locks. Close the storage even on failure; that accepts NULL. */
int storage_open(const char *path, bool for_writing, uint64_t retry_s, struct storage **storage,
                 struct tg_errmsg *msg);
void storage_close(struct storage *s);

/* Creates or replaces an object, atomically and durably. Names have only letters, digits and -. */
int storage_put(struct storage *s, const char *name, struct slice bytes, struct tg_errmsg *msg);
/* The same, but TG_EXISTS if it has other contents. */
int storage_create(struct storage *s, const char *name, struct slice bytes, struct tg_errmsg *msg);
/* Tries to put the object of `from` by a hard link or a copy within the server. */
bool storage_share(struct storage *s, struct storage *from, const char *name);
/* Replaces the contents of `out`. Errors: TG_NOT_FOUND, TG_IO. */
int storage_get(struct storage *s, const char *name, struct buf *out, struct tg_errmsg *msg);
/* Changes with the contents; "" if unknown. Valid until the next call. */
const char *storage_etag(struct storage *s, const char *name);
/* Appends all names, each with its NUL. Only those of unfinished writes start with a dot. */
int storage_list(struct storage *s, struct buf *names, struct tg_errmsg *msg);
void storage_remove(struct storage *s, const char *name); /* if it can */

#endif
