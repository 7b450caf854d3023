/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate backup: creates, verifies or restores a backup of a database. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client/backup/backup.h"
#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "common/base/time_text.h"
#include "common/types/ids.h"

enum { FILE_MB_DEFAULT = 64, FILE_MB_MAX = 512, UNFINISHED_SHOWN = 20 };
enum verb { CREATE, VERIFY, RESTORE, VERB_COUNT };

static void print_table(const char *table, uint64_t rows, uint64_t replicas)
{
    printf("%s: %" PRIu64 " row%s, replication_num %" PRIu64 "\n", table, rows,
           rows == 1 ? "" : "s", replicas);
    fflush(stdout);
}

static void print_offsets(const struct json_value *routine_loads)
{
    struct json_iter jobs;

    json_iter_init(&jobs, routine_loads);
    for (const struct json_value *job; json_iter_element(&jobs, &job);)
        printf("Routine Load %s continues from \"kafka_topic\" = \"%s\", \"kafka_partitions\" = "
               "\"%s\", \"kafka_offsets\" = \"%s\"\n",
               backup_text(job, "name"), backup_text(job, "kafka_topic"),
               backup_text(job, "kafka_partitions"), backup_text(job, "kafka_offsets"));
}

static void print_summary(const char *done, const char *db, const struct backup_manifest *m)
{
    const struct json_value *unfinished = json_value_get(m->snapshot, "unfinished");
    const size_t count = json_value_count(unfinished);
    char time[TIME_TEXT_SIZE];

    time_text_print(client_json_uint(m->snapshot, "time_us"), time);
    printf("%s %s as of %s: tables %zu, rows %" PRIu64 ", labels %" PRIu64 ", bytes %" PRIu64 "\n",
           done, db, time, json_value_count(m->tables), m->rows, m->labels, m->bytes);
    print_offsets(json_value_get(m->snapshot, "routine_loads"));
    for (size_t i = 0; i < count && i < UNFINISHED_SHOWN; i++) {
        const struct slice label = json_value_text(json_value_at(unfinished, i));

        printf("not included, because it was not visible yet: %.*s\n", (int)label.len,
               (const char *)label.data);
    }
    if (count > UNFINISHED_SHOWN)
        printf("and %zu more; see \"unfinished\" in " BACKUP_MANIFEST "\n",
               count - UNFINISHED_SHOWN);
}

static int run(enum verb verb, const char *path, struct client *clients[2],
               struct backup_options *options)
{
    static const char *const done[] = {"backed up", "verified", "restored"};
    struct backup_manifest manifest = {0};
    struct tg_errmsg msg = {{0}};
    struct storage *storage;
    int err = strstr(path, "://") != NULL
                  ? storage_open_s3(path, verb == CREATE, options->retry_s, &storage, &msg)
                  : storage_open_directory(path, verb == CREATE, &storage, &msg);

    if (err != 0)
        return cli_failed(&msg);
    if (verb == CREATE)
        err = backup_create(clients[0], clients[1], options, storage, &msg);
    if (err == 0)
        err = backup_get_manifest(storage, &manifest, &msg);
    if (err == 0 && (verb == VERIFY || options->db[0] == '\0'))
        options->db = backup_text(manifest.snapshot, "database");
    if (err == 0 && verb == VERIFY)
        err = backup_verify(storage, &manifest, &msg);
    if (err == 0 && verb == RESTORE)
        err = backup_restore(clients[0], options, storage, &manifest, &msg);
    if (options->without_labels)
        manifest.labels = 0;
    if (err == 0)
        print_summary(done[verb], options->db, &manifest);
    json_doc_close(manifest.doc);
    storage->close(storage);
    return err == 0 ? CLI_OK : cli_failed(&msg);
}

int cli_backup(int argc, char **argv)
{
    static const char *const verbs[] = {"create", "verify", "restore"};
    struct cli_connect connect = CLI_CONNECT_INIT;
    struct backup_options options = {.retry_s = 120, .progress = print_table};
    uint64_t file_mb = FILE_MB_DEFAULT;
    const struct cli_flag flags[] = {
        {"file-mb", 0, CLI_UINT, &file_mb, FILE_MB_MAX, "N",
         "create: MiB per file, before compression (default 64)"},
        {"replication-num", 0, CLI_UINT, &options.replication, REPLICATION_MAX, "N",
         "restore: replicas (default: as backed up, if they fit)"},
        {"without-dynamic-partitions", 0, CLI_BOOL, &options.without_dynamic_partitions, 0, NULL,
         "restore: do not resume adding and dropping partitions"},
        {"without-labels", 0, CLI_BOOL, &options.without_labels, 0, NULL,
         "leave out the labels of loads"},
        {"retry", 0, CLI_UINT, &options.retry_s, CLI_TIMEOUT_S_MAX, "SECONDS",
         "how long to repeat a request that fails (default 120)"},
        CLI_CONNECT_TABLE(connect)};
    const struct cli_usage usage = {
        "tidegate backup create|verify|restore [-D DB] DIRECTORY",
        "Copies all tables of a database as of one instant, while loads continue.\n"
        "DIRECTORY may be s3://BUCKET/PREFIX; set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,\n"
        "AWS_REGION and, for other servers than Amazon's, AWS_ENDPOINT_URL.\n\n"
        "  create   back up DB into a new or empty directory\n"
        "  verify   check every file of a backup; needs no cluster\n"
        "  restore  verify it and create its database, or DB, which must not exist",
        flags, sizeof flags / sizeof flags[0]};
    struct client *clients[2] = {NULL, NULL};
    struct cli_args args;
    enum verb verb = CREATE;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    while (args.count == 2 && verb < VERB_COUNT && strcmp(args.items[0], verbs[verb]) != 0)
        verb++;
    if (args.count != 2 || verb == VERB_COUNT)
        return cli_usage_error(&usage, "expected create, verify or restore, and a directory");
    if (verb == CREATE && connect.db[0] == '\0')
        return cli_usage_error(&usage, "--db is required");
    options.db = connect.db;
    options.file_bytes = file_mb << 20;
    if (verb != VERIFY)
        rc = cli_connect(&connect, &clients[0]);
    if (rc == CLI_OK && verb == CREATE)
        rc = cli_connect(&connect, &clients[1]);
    if (rc == CLI_OK)
        rc = run(verb, args.items[1], clients, &options);
    client_close(clients[0]);
    client_close(clients[1]);
    return rc;
}
