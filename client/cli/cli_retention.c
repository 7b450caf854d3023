/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate compact, clean, restore, savepoint and hold. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/cli/table_print.h"

struct request {
    struct cli_connect connect;
    const char *method, *route, *table;
    const char *name, *version, *ttl, *keep, *wait_ms;
    const char *savepoint, *as_of, *if_version;
    bool dry_run, force, json;
    const char *partition, *buckets;
    void (*print)(const struct json_value *data);
};

#define TABLE_FLAGS(request)                                                                 \
    {"table", 't', CLI_TEXT, &(request).table, 0, "NAME", "with --db, instead of DB.TABLE"}, \
        {"json", 0, CLI_BOOL, &(request).json, 0, NULL, "print the response as JSON"},       \
        CLI_CONNECT_TABLE((request).connect)

static const char WAIT_HELP[] = "time to wait for completion (default and maximum 20000)";

/* ---- Output ---- */

static void print_job(const struct json_value *data)
{
    const struct json_value *stats = json_value_get(json_value_get(data, "instant"), "statistics");

    if (slice_equal_str(member_text(data, "state"), "COMPLETED"))
        printf("COMPLETED: %" PRIu64 " bytes written, %" PRIu64 " bytes freed\n",
               client_json_uint(stats, "bytes_written"), client_json_uint(stats, "bytes_freed"));
    else
        printf("%.*s: it continues in the background; see tidegate timeline\n",
               MEMBER(data, "state"));
}

static void print_clean(const struct json_value *data)
{
    const struct json_value *kept = json_value_get(data, "kept");
    const struct json_value *row;
    struct json_iter iter;
    int width = table_column_width(kept, "name", 16);

    if (json_value_get(data, "state") != NULL)
        print_job(data);
    else
        printf("dry run: %.*s versions would expire, freeing about %.*s bytes\n",
               MEMBER(data, "expiring_versions"), MEMBER(data, "reclaimable_bytes"));
    printf("earliest version %.*s, latest version %.*s, %.*s live bytes\n",
           MEMBER(data, "earliest_version"), MEMBER(data, "latest_version"),
           MEMBER(data, "live_bytes"));
    if (client_json_uint(data, "unreported_replicas") > 0)
        printf("the bytes of %.*s replicas are unknown\n", MEMBER(data, "unreported_replicas"));
    printf("%-10s %-*s %10s %10s %14s\n", "KEPT BY", width, "NAME", "FIRST", "LAST", "BYTES");
    for (json_iter_init(&iter, kept); json_iter_element(&iter, &row);) {
        printf("%-10.*s ", MEMBER(row, "reason"));
        if (json_value_get(row, "node") != NULL)
            printf("node %-*.*s", width - 5, MEMBER(row, "node"));
        else
            printf("%-*.*s", width, MEMBER(row, "name"));
        printf(" %10.*s %10.*s %14.*s\n", MEMBER(row, "first_version"), MEMBER(row, "last_version"),
               MEMBER(row, "bytes"));
    }
}

static void print_entry(const struct json_value *entry)
{
    printf("%.*s: version %.*s", MEMBER(entry, "name"), MEMBER(entry, "version"));
    if (json_value_get(entry, "expires_in") != NULL)
        printf(", expires in %.*s s\n", MEMBER(entry, "expires_in"));
    else
        printf(" of %.*s\n", MEMBER(entry, "version_time"));
}

static void print_list(const struct json_value *data)
{
    const struct json_value *holds = json_value_get(data, "holds");
    const struct json_value *entry;
    struct json_iter iter;

    json_iter_init(&iter, holds != NULL ? holds : json_value_get(data, "savepoints"));
    while (json_iter_element(&iter, &entry))
        print_entry(entry);
}

static void print_restore(const struct json_value *data)
{
    uint64_t version = client_json_uint(data, "version");

    printf("%.*s", MEMBER(data, "state"));
    if (version > 0)
        printf(": version %" PRIu64 " restores version %.*s; to undo, restore version %" PRIu64,
               version, MEMBER(data, "restored_version"), version - 1);
    printf("\n");
}

static void print_dropped(const struct json_value *data)
{
    printf("%.*s: dropped\n", MEMBER(data, "dropped"));
}

/* ---- Requests ---- */

static int send_request(struct client *client, const struct request *request)
{
    struct buf target = BUF_INIT;
    struct http_reply reply = {0};
    struct json_doc *doc = NULL;
    const struct json_value *data = NULL;
    struct tg_errmsg msg = {{0}};

    client_target(&target, request->connect.db, request->table, request->route);
    cli_parameter(&target, "name", request->name);
    cli_parameter(&target, "version", request->version);
    cli_parameter(&target, "savepoint", request->savepoint);
    cli_parameter(&target, "as_of", request->as_of);
    cli_parameter(&target, "if_version", request->if_version);
    cli_parameter(&target, "force", request->force ? "true" : NULL);
    cli_parameter(&target, "ttl", request->ttl);
    cli_parameter(&target, "keep", request->keep);
    cli_parameter(&target, "partition", request->partition);
    cli_parameter(&target, "buckets", request->buckets);
    cli_parameter(&target, "wait_ms", request->wait_ms);
    cli_parameter(&target, "dry_run", request->dry_run ? "true" : NULL);
    const char *path = buf_cstr(&target);
    int err = path != NULL
                  ? client_request(client, request->method, path, NULL, NULL, 0, &reply, &msg)
                  : tg_fail(&msg, TG_NOMEM, "out of memory");
    if (err == 0)
        err = client_envelope(&reply, &doc, &data, &msg);
    if (err == 0 && request->json)
        cli_print_body(&reply);
    else if (err == 0)
        request->print(data);
    json_doc_close(doc);
    http_reply_close(&reply);
    buf_close(&target);
    return err == 0 ? CLI_OK : cli_failed(&msg);
}

static bool parse_action(const struct cli_args *args, struct request *request)
{
    static const struct {
        const char *name, *method;
        size_t arg_count;
        void (*print)(const struct json_value *data);
    } actions[] = {{"create", "POST", 2, print_entry},
                   {"drop", "DELETE", 2, print_dropped},
                   {"list", "GET", 1, print_list}};

    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        if (args->count != actions[i].arg_count || strcmp(args->items[0], actions[i].name) != 0)
            continue;
        request->method = actions[i].method;
        request->print = actions[i].print;
        request->name = args->count > 1 ? args->items[1] : NULL;
        return true;
    }
    return false;
}

/* A request without a method takes it from the arguments. */
static int run(const struct cli_usage *usage, int argc, char **argv, struct request *request)
{
    struct client *client;
    struct cli_args args;
    int rc = cli_flags_parse(usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    if (!cli_take_table(&args, request->method == NULL ? 1 : 0, &request->connect, &request->table))
        return cli_usage_error(usage, "expected either DB.TABLE, or --db and --table");
    if (request->method != NULL && args.count > 0)
        return cli_usage_error(usage, "unexpected argument '%s'", args.items[0]);
    if (request->method == NULL && !parse_action(&args, request))
        return cli_usage_error(usage, "expected create or drop with a NAME, or list");
    rc = cli_connect(&request->connect, &client);
    if (rc != CLI_OK)
        return rc;
    rc = send_request(client, request);
    client_close(client);
    return rc;
}

int cli_compact(int argc, char **argv)
{
    struct request request = {
        .connect = CLI_CONNECT_INIT, .route = "_compact", .method = "POST", .print = print_job};
    const struct cli_flag flags[] = {{"wait-ms", 0, CLI_TEXT, &request.wait_ms, 0, "MS", WAIT_HELP},
                                     TABLE_FLAGS(request)};
    const struct cli_usage usage = {
        "tidegate compact DB.TABLE",
        "Flushes and merges the table on every replica now. The results of reads do not change.",
        flags, sizeof flags / sizeof flags[0]};

    return run(&usage, argc, argv, &request);
}

int cli_recluster(int argc, char **argv)
{
    struct request request = {
        .connect = CLI_CONNECT_INIT, .route = "_cluster", .method = "POST", .print = print_job};
    const struct cli_flag flags[] = {
        {"partition", 0, CLI_TEXT, &request.partition, 0, "NAME", "partition (default: all)"},
        {"buckets", 0, CLI_TEXT, &request.buckets, 0, "N", "redistribute the rows over N buckets"},
        {"wait-ms", 0, CLI_TEXT, &request.wait_ms, 0, "MS", WAIT_HELP},
        TABLE_FLAGS(request)};
    const struct cli_usage usage = {
        "tidegate recluster DB.TABLE [--partition NAME] [--buckets N]",
        "Rewrites the table into fully sorted runs, including its bulk loads. With --buckets it\n"
        "creates a version with the same rows, and fails if a load writes the partition meanwhile.",
        flags, sizeof flags / sizeof flags[0]};

    return run(&usage, argc, argv, &request);
}

int cli_clean(int argc, char **argv)
{
    struct request request = {
        .connect = CLI_CONNECT_INIT, .route = "_clean", .method = "POST", .print = print_clean};
    const struct cli_flag flags[] = {
        {"keep", 0, CLI_TEXT, &request.keep, 0, "N",
         "versions to keep (default: the table's retention)"},
        {"dry-run", 0, CLI_BOOL, &request.dry_run, 0, NULL, "only show what would happen"},
        {"wait-ms", 0, CLI_TEXT, &request.wait_ms, 0, "MS", WAIT_HELP},
        TABLE_FLAGS(request)};
    const struct cli_usage usage = {
        "tidegate clean DB.TABLE [--keep N] [--dry-run]",
        "Permanently deletes old versions, except those that savepoints, holds and running reads\n"
        "need. Lists what keeps the remaining ones.",
        flags, sizeof flags / sizeof flags[0]};

    return run(&usage, argc, argv, &request);
}

int cli_restore(int argc, char **argv)
{
    struct request request = {
        .connect = CLI_CONNECT_INIT, .route = "_restore", .method = "POST", .print = print_restore};
    const struct cli_flag flags[] = {
        {"version", 0, CLI_TEXT, &request.version, 0, "N", "version to return to"},
        {"savepoint", 0, CLI_TEXT, &request.savepoint, 0, "NAME", "the version of this savepoint"},
        {"as-of", 0, CLI_TEXT, &request.as_of, 0, "TIME", "the version at this RFC 3339 time"},
        {"if-version", 0, CLI_TEXT, &request.if_version, 0, "N",
         "fail unless this is the latest version"},
        {"force", 0, CLI_BOOL, &request.force, 0, NULL,
         "even if precommitted transactions can then no longer commit"},
        TABLE_FLAGS(request)};
    const struct cli_usage usage = {
        "tidegate restore DB.TABLE --version N | --savepoint NAME | --as-of TIME",
        "Commits a new version with the rows, partitions and columns of an earlier one. Nothing "
        "is\n"
        "deleted, so another restore undoes it.",
        flags, sizeof flags / sizeof flags[0]};

    return run(&usage, argc, argv, &request);
}

int cli_savepoint(int argc, char **argv)
{
    struct request request = {.connect = CLI_CONNECT_INIT, .route = "_savepoint"};
    const struct cli_flag flags[] = {
        {"version", 0, CLI_TEXT, &request.version, 0, "N", "version to keep (default: the latest)"},
        TABLE_FLAGS(request)};
    const struct cli_usage usage = {
        "tidegate savepoint create|drop|list DB.TABLE [NAME]",
        "A savepoint keeps one version readable until it is dropped. Read it with --savepoint.",
        flags, sizeof flags / sizeof flags[0]};

    return run(&usage, argc, argv, &request);
}

int cli_hold(int argc, char **argv)
{
    struct request request = {.connect = CLI_CONNECT_INIT, .route = "_hold"};
    const struct cli_flag flags[] = {
        {"version", 0, CLI_TEXT, &request.version, 0, "N",
         "last version consumed (default: the latest)"},
        {"ttl", 0, CLI_TEXT, &request.ttl, 0, "SECONDS", "time until it expires (default 86400)"},
        TABLE_FLAGS(request)};
    const struct cli_usage usage = {
        "tidegate hold create|drop|list DB.TABLE [NAME]",
        "A hold keeps a version and all later changes for a consumer of the change feed. Creating\n"
        "it again renews it; the version and TTL then default to their current values.",
        flags, sizeof flags / sizeof flags[0]};

    return run(&usage, argc, argv, &request);
}
