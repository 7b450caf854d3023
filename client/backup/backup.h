/* SPDX-License-Identifier: Apache-2.0 */
/* Backs up and restores a database through the public API (docs/operate/backup.md). Blocking. */
#ifndef TG_CLIENT_BACKUP_BACKUP_H
#define TG_CLIENT_BACKUP_BACKUP_H

#include "client/backup/backup_format.h"
#include "client/client.h"

struct backup_options {
    const char *db;
    uint64_t retry_s; /* for how long a request is repeated after temporary errors */
    void (*progress)(const char *table, uint64_t rows, uint64_t replicas); /* after each table */
    bool without_labels;
    /* Creating. */
    uint64_t file_bytes; /* before compression; a file ends with the batch that reaches this */
    /* Restoring. */
    uint64_t replication; /* 0: as backed up, but at most the number of participants */
    bool without_dynamic_partitions;
};

/* `control` renews the holds while `reader` downloads. After a failure there is no manifest. */
int backup_create(struct client *control, struct client *reader,
                  const struct backup_options *options, struct storage *storage,
                  struct tg_errmsg *msg);
/* Verifies the backup, then creates the database, which appears complete or not at all. */
int backup_restore(struct client *client, const struct backup_options *options,
                   struct storage *storage, const struct backup_manifest *manifest,
                   struct tg_errmsg *msg);

#endif
