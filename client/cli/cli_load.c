/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate load: streams a file or standard input into a table. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"

enum { PROGRESS_MS = 200, LOAD_WAIT_S = 3600 /* the response follows the commit */ };

struct load_source {
    int fd;
    int error; /* errno of a failed read */
    uint64_t sent;
    uint64_t size;      /* 0 = not known */
    bool show_progress; /* progress on stderr */
    double started;
    double shown;
};

static double now(void)
{
    struct timespec time;

    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void print_progress(struct load_source *source, bool done)
{
    double at = now();
    double mb = (double)source->sent / 1e6;
    double elapsed = at - source->started;

    if (!source->show_progress || (!done && at - source->shown < PROGRESS_MS / 1000.0))
        return;
    source->shown = at;
    fprintf(stderr, "\r%.1f MB", mb);
    if (source->size > 0)
        fprintf(stderr, " of %.1f (%.0f %%)", (double)source->size / 1e6,
                100.0 * (double)source->sent / (double)source->size);
    fprintf(stderr, ", %.1f MB/s  %s", elapsed > 0 ? mb / elapsed : 0.0, done ? "\n" : "");
}

static long produce(void *data, void *bytes, size_t cap)
{
    struct load_source *source = data;
    ssize_t n;

    do
        n = read(source->fd, bytes, cap);
    while (n < 0 && errno == EINTR);
    if (n < 0)
        source->error = errno;
    if (n > 0)
        source->sent += (uint64_t)n;
    print_progress(source, n <= 0);
    return n;
}

static int open_source(const char *path, struct load_source *source)
{
    struct stat info;
    struct tg_errmsg msg = {{0}};

    source->fd = strcmp(path, "-") == 0 ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    if (source->fd < 0) {
        tg_fail(&msg, TG_IO, "could not read %s: %s", path, strerror(errno));
        return cli_failed(&msg);
    }
    if (fstat(source->fd, &info) == 0 && S_ISREG(info.st_mode))
        source->size = (uint64_t)info.st_size;
    source->started = now();
    return CLI_OK;
}

static bool is_one_of(struct slice status, const char *a, const char *b)
{
    return slice_equal_str(status, a) || slice_equal_str(status, b);
}

/* Prints the response and returns the exit status. "Publish Timeout" means committed. */
static int print_result(const struct http_reply *reply)
{
    struct json_doc *doc = NULL;
    struct slice status = {0};

    cli_print_body(reply);
    if (json_doc_parse(reply->body.data, reply->body.len, NULL, &doc, NULL) == 0)
        status = json_value_text(json_value_get(json_doc_root(doc), "Status"));
    bool ok = reply->status == 200 && is_one_of(status, "Success", "Publish Timeout");
    json_doc_close(doc);
    return ok ? CLI_OK : CLI_FAILED;
}

/* Converts -H arguments to header lines. */
static int add_headers(const struct cli_usage *usage, const struct string_list *list,
                       struct buf *out)
{
    for (size_t i = 0; i < list->count; i++) {
        const char *colon = strchr(list->items[i], ':');

        if (colon == NULL || colon == list->items[i] || strpbrk(list->items[i], "\r\n") != NULL)
            return cli_usage_error(usage, "-H '%s' is not name:value", list->items[i]);
        buf_printf(out, "%s\r\n", list->items[i]);
    }
    return CLI_OK;
}

static int upload(struct client *client, const char *target, const char *headers,
                  struct load_source *source)
{
    struct http_reply reply = {0};
    struct tg_errmsg msg = {{0}};
    int err = target != NULL && headers != NULL
                  ? client_upload(client, target, headers, produce, source, &reply, &msg)
                  : tg_fail(&msg, TG_NOMEM, "out of memory");

    if (source->error != 0)
        tg_fail(&msg, TG_IO, "could not read the input: %s", strerror(source->error));
    int rc = err == 0 ? print_result(&reply) : cli_failed(&msg);
    if (err != 0 && err != TG_UNREACHABLE && err != TG_CANCELED)
        fputs("tidegate: the outcome of the load is unknown; check it with: tidegate txn state "
              "--label LABEL\n",
              stderr);
    http_reply_close(&reply);
    return rc;
}

int cli_load(int argc, char **argv)
{
    struct cli_connect connect = CLI_CONNECT_INIT;
    const char *table = NULL;
    const char *label = NULL;
    const char *format = NULL;
    const char *separator = NULL;
    const char *columns = NULL;
    const char *where = NULL;
    const char *txn = NULL;
    const char *partitions = NULL;
    struct cli_condition condition = {0};
    bool overwrite = false;
    bool two_phase = false;
    bool quiet = false;
    struct string_list headers = {.count = 0};
    const struct cli_flag flags[] = {
        CLI_CONNECT_TABLE(connect),
        {"table", 't', CLI_TEXT, &table, 0, "NAME", "table"},
        {"label", 'l', CLI_TEXT, &label, 0, "TEXT", "label; a label is loaded at most once"},
        {"format", 'f', CLI_TEXT, &format, 0, "FORMAT", "format of the file (default csv)"},
        {"separator", 's', CLI_TEXT, &separator, 0, "TEXT", "column separator (default tab)"},
        {"columns", 0, CLI_TEXT, &columns, 0, "A,B,C=EXPR", "input fields and computed columns"},
        {"where", 0, CLI_TEXT, &where, 0, "CONDITION", "load only rows that match"},
        {"partitions", 0, CLI_TEXT, &partitions, 0, "P,Q", "load only into these partitions"},
        {"overwrite", 0, CLI_BOOL, &overwrite, 0, NULL, "replace the table, or --partitions"},
        CLI_CONDITION_TABLE(condition),
        {"two-phase", 0, CLI_BOOL, &two_phase, 0, NULL, "precommit only; commit it with txn"},
        {"txn", 0, CLI_TEXT, &txn, 0, "ID", "add the load to an open transaction"},
        {"header", 'H', CLI_LIST, &headers, 0, "NAME:VALUE", "additional Stream Load header"},
        {"quiet", 'q', CLI_BOOL, &quiet, 0, NULL, "no progress"}};
    const struct cli_usage usage = {
        "tidegate load --db NAME --table NAME [FLAGS] FILE",
        "Loads FILE ('-' for standard input) and prints the server's response.\n\n"
        "FORMAT is csv, csv_with_names, csv_with_names_and_types, json, postgres_text\n"
        "or mysql_text. As in Doris, the defaults are lenient. Consider:\n\n"
        "  -H strict_mode:true   fail on invalid values instead of storing NULL\n"
        "  -H 'enclose:\"'        parse quoted CSV fields",
        flags, sizeof flags / sizeof flags[0]};
    struct load_source source = {.fd = -1};
    struct buf lines = BUF_INIT;
    struct buf target = BUF_INIT;
    struct client *client = NULL;
    struct cli_args args;

    connect.timeout_s = LOAD_WAIT_S;
    int rc = cli_flags_parse(&usage, argc, argv, &args);
    if (rc != CLI_OK)
        return rc;
    if (args.count != 1 || table == NULL || connect.db[0] == '\0')
        return cli_usage_error(&usage, "--db, --table and one FILE are required");
    if ((columns != NULL && strpbrk(columns, "\r\n") != NULL) ||
        (where != NULL && strpbrk(where, "\r\n") != NULL))
        return cli_usage_error(&usage, "--columns and --where must each be one line");
    cli_header(&lines, "columns", columns);
    cli_header(&lines, "where", where);
    cli_header(&lines, "label", label);
    cli_header(&lines, "format", format);
    cli_header(&lines, "column_separator", separator);
    cli_header(&lines, "txn_id", txn);
    cli_header(&lines, "two_phase_commit", two_phase || txn != NULL ? "true" : NULL);
    cli_header(&lines, "overwrite", overwrite ? "true" : NULL);
    cli_guard_header(&lines, "partitions", partitions);
    cli_condition_headers(&lines, &condition);
    rc = add_headers(&usage, &headers, &lines);
    if (rc == CLI_OK)
        rc = open_source(args.items[0], &source);
    if (rc == CLI_OK)
        rc = cli_connect(&connect, &client);
    if (rc == CLI_OK) {
        source.show_progress = !quiet && isatty(STDERR_FILENO);
        cli_target(&target, connect.db, table, "_stream_load");
        rc = upload(client, buf_cstr(&target), buf_cstr(&lines), &source);
    }
    client_close(client);
    if (source.fd > STDIN_FILENO)
        close(source.fd);
    buf_close(&lines);
    buf_close(&target);
    return rc;
}
