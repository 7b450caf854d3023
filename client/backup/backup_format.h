/* SPDX-License-Identifier: Apache-2.0 */
/* The files of a backup and its manifest. See "Format" in docs/operate/backup.md. */
#ifndef TG_CLIENT_BACKUP_BACKUP_FORMAT_H
#define TG_CLIENT_BACKUP_BACKUP_FORMAT_H

#include "client/backup/storage.h"
#include "common/base/json.h"

#define BACKUP_MANIFEST "manifest.json"
#define BACKUP_PROGRESS "progress.json" /* the manifest of an unfinished backup */

/* The files of one partition, or of the labels of a database if `table` is "". */
struct backup_part {
    const char *db, *table;
    char key[48]; /* equal keys mean equal contents */
    uint64_t rows;
    struct buf entries; /* for the manifest, each after ",\n" */
};

/* Reports bytes. Each phase starts with `done` at 0; `total` is 0 while it is unknown. */
typedef void backup_progress(uint64_t done, uint64_t total);

/* Reports an object that is left out or damaged. The text names it. */
typedef void backup_failure(const char *text);

/* Records that the backup lacks a table, or labels if `table` is "". The text names the object. */
void backup_put_missing(struct buf *missing, const char *db, const char *table, const char *text);
/* Compresses and stores rows or labels. */
int backup_put_file(struct storage *storage, struct backup_part *part, struct slice contents,
                    uint64_t rows, struct tg_errmsg *msg);
/* Takes a file that a manifest in `from` lists, unless it is damaged. `from` may be `storage`. */
int backup_reuse_file(struct storage *storage, struct backup_part *part, struct storage *from,
                      const struct json_value *file, struct tg_errmsg *msg);
/* Completes the backup, or writes BACKUP_PROGRESS if `hold` is not NULL. `snapshot` is the data of a
 * _backup response. */
int backup_put_manifest(struct storage *storage, const struct json_value *snapshot,
                        const char *hold, const struct buf *entries, const struct buf *missing,
                        struct tg_errmsg *msg);

struct backup_manifest {
    struct json_doc *doc;
    const struct json_value *snapshot, *files;
    const struct json_value *missing; /* NULL, or objects with "database", "table" and "error" */
    uint64_t bytes;                   /* of all files */
    struct backup_entry {
        const char *text;
        const struct json_value *file;
    } * sorted; /* see backup_find_files */
};

/* Errors: TG_CORRUPT, TG_UNSUPPORTED and the storage's. Close the manifest even on failure. */
int backup_get_manifest(struct storage *storage, const char *name, const char *sort_by,
                        struct backup_manifest *manifest, struct tg_errmsg *msg);
void backup_manifest_close(struct backup_manifest *manifest);
/* Counts the files whose member `sort_by` has this text. They start at manifest->sorted[*first], in
 * their original order. A zeroed manifest has none. */
size_t backup_find_files(const struct backup_manifest *manifest, const char *text, size_t *first);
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
