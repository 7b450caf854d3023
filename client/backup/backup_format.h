/* SPDX-License-Identifier: Apache-2.0 */
/* The files of a backup and its manifest. See "Format" in docs/operate/backup.md. */
#ifndef TG_CLIENT_BACKUP_BACKUP_FORMAT_H
#define TG_CLIENT_BACKUP_BACKUP_FORMAT_H

#include "client/backup/storage.h"
#include "common/base/json.h"

#define BACKUP_MANIFEST "manifest.json"

/* The files written so far. It starts zeroed; a copy of `count` and `entries.len` rolls it back. */
struct backup_files {
    uint64_t count;
    struct buf entries;
    struct buf missing; /* see backup_put_missing */
};

/* Reports bytes. Each phase starts with `done` at 0; `total` is 0 while it is unknown. */
typedef void backup_progress(uint64_t done, uint64_t total);

/* Reports an object that is left out or damaged. The text names it. */
typedef void backup_failure(const char *text);

/* Records that the backup lacks a table, or labels if `table` is "". The text names the object. */
void backup_put_missing(struct backup_files *files, const char *db, const char *table,
                        const char *text);
/* Compresses and stores rows of a table, or labels if `table` is "". */
int backup_put_file(struct storage *storage, struct backup_files *files, const char *db,
                    const char *table, struct slice contents, uint64_t rows, struct tg_errmsg *msg);
/* Completes the backup. `snapshot` is the data of a _backup response. */
int backup_put_manifest(struct storage *storage, const struct json_value *snapshot,
                        const struct backup_files *files, struct tg_errmsg *msg);

struct backup_manifest {
    struct json_doc *doc;
    const struct json_value *snapshot, *files;
    const struct json_value *missing; /* NULL, or objects with "database", "table" and "error" */
    uint64_t bytes;                   /* of all files */
};

/* Errors: TG_CORRUPT, TG_UNSUPPORTED and the storage's. Close manifest->doc even on failure. */
int backup_get_manifest(struct storage *storage, struct backup_manifest *manifest,
                        struct tg_errmsg *msg);
/* Reads an element of manifest->files and checks its size and checksum. It stays compressed. */
int backup_get_file(struct storage *storage, const struct json_value *file, struct buf *out,
                    struct tg_errmsg *msg);
int backup_decompress(struct slice file, struct buf *out, struct tg_errmsg *msg);
/* Checks every file. Reports each one that is damaged, and then returns TG_CORRUPT. Both functions may
 * be NULL. */
int backup_verify(struct storage *storage, const struct backup_manifest *manifest,
                  backup_progress *progress, backup_failure *failure, struct tg_errmsg *msg);

/* A snapshot is either that of one database, or that of a cluster, which has one for each database. */
bool backup_is_of_cluster(const struct json_value *snapshot);
size_t backup_database_count(const struct json_value *snapshot);
const struct json_value *backup_database(const struct json_value *snapshot, size_t index);
/* Whether an element of manifest->files or ->missing belongs to that snapshot of a database. */
bool backup_file_is_in(const struct json_value *file, const struct json_value *database);

/* A string member of an object, or "". */
const char *backup_text(const struct json_value *object, const char *key);

#endif
