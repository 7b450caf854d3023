/* SPDX-License-Identifier: Apache-2.0 */
/* Named objects under a prefix of an S3 bucket, or in a folder. Blocking; one thread at a time.
 *
 * A name is "FOLDER/FILE", and is trusted. Writes are durable when they return, except for
 * object_store_start_add. Errors are those of object_client.h, and TG_IO; their messages name the
 * object. */
#ifndef TG_COMMON_S3_OBJECT_STORE_H
#define TG_COMMON_S3_OBJECT_STORE_H

#include "common/base/memory_budget.h"
#include "common/s3/object_options.h"

struct object_cache;

/* Everything is borrowed. */
struct object_store_options {
    const char *location; /* s3://bucket/prefix, file:///path or /path */
    /* Comma-separated absolute paths, in or below which a folder must be; may be NULL. No symbolic link
     * below them is followed. */
    const char *folders;
    struct memory_budget *memory; /* for object_store_start_add; NULL for no limit */
    struct object_options s3;
    /* Optional, and only for S3: keeps copies of the objects whose names `is_cached` accepts, as they
     * are read, added or created. A read then only asks the server whether the copy is current. */
    struct object_cache *cache;
    bool (*is_cached)(const char *name);
    /* Optional: accepts the cached objects that never change, and whose loss the caller finds in another
     * way. A read of their copies sends no request. */
    bool (*is_immutable)(const char *name);
};

struct object_store;

/* Creates nothing. TG_REFUSED for a folder that is not allowed. Close the store even on failure. */
int object_store_open(const struct object_store_options *options, struct object_store **store,
                      struct tg_errmsg *msg);
void object_store_close(struct object_store *store);
/* The location as a URL, without a final slash. */
const char *object_store_url(const struct object_store *store);
/* False for a store on S3. */
bool object_store_is_folder(const struct object_store *store);

/* Replaces the contents of `out`. Errors include TG_NOT_FOUND, and TG_TOO_LARGE beyond `max` bytes. */
int object_store_get(struct object_store *store, const char *name, size_t max, struct buf *out,
                     struct tg_errmsg *msg);
/* Writes an object whose name was never used. A crash may leave a part of it. */
int object_store_add(struct object_store *store, const char *name, struct slice bytes,
                     struct tg_errmsg *msg);
/* Like object_store_add, but may take the bytes and upload them in the background, if half of the
 * memory stays free. Every later call that could observe the object or publish its name waits for
 * the upload. After a failed upload, those calls return its error, except object_store_delete. */
int object_store_start_add(struct object_store *store, const char *name, struct buf *bytes,
                           struct tg_errmsg *msg);
/* Waits for all background uploads. If it returns 0, their objects are durable. */
int object_store_flush(struct object_store *store, struct tg_errmsg *msg);
/* Both are atomic. `scratch` is an unused name in the same folder, which a crash may leave behind. Creating
 * fails with TG_CONFLICT if the object exists, possibly from an attempt whose response was lost. */
int object_store_replace(struct object_store *store, const char *name, const char *scratch,
                         struct slice bytes, struct tg_errmsg *msg);
int object_store_create(struct object_store *store, const char *name, const char *scratch,
                        struct slice bytes, struct tg_errmsg *msg);
/* TG_UNSUPPORTED if the server lets object_store_create replace an object. */
int object_store_check_create(struct object_store *store, const char *scratch,
                              struct tg_errmsg *msg);
/* Succeeds if the object does not exist. */
int object_store_delete(struct object_store *store, const char *name, struct tg_errmsg *msg);

/* Must not use the store. A result other than 0 ends the listing, and is returned. */
typedef int object_store_visit(void *data, const char *name);
/* Visits the names that start with "FOLDER/" or "FOLDER/PREFIX", in any order. */
int object_store_list(struct object_store *store, const char *prefix, object_store_visit *visit,
                      void *data, struct tg_errmsg *msg);

#endif
