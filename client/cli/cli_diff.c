/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate diff: prints the net changes between two versions, or those of a precommitted
 * transaction, as removed and added lines. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "common/base/check.h"
#include "common/base/terminal.h"
#include "common/base/time_text.h"
#include "common/types/ids.h"

enum { NUMBER_BYTES = 24, VERSION_DIGITS_MAX = 14 /* longer numbers are times */ };

struct revision {
    char version[NUMBER_BYTES];
    char table_id[NUMBER_BYTES];
    char time[TIME_TEXT_SIZE];
    struct buf columns;         /* their names as a line of CSV, without its end */
    bool has_columns;           /* that line is complete */
    struct json_doc *explained; /* has the ids of the columns, unless the server is too old */
};

struct diff {
    struct cli_connect connect;
    const char *table, *columns, *where, *partitions;
    const char *label, *txn; /* of a precommitted transaction, instead of `from` and `to` */
    bool stat, color;
    struct revision from, to;
    bool reversed; /* the server only compares forward */
    bool has_heading;
    struct http_reply reply; /* with the changes */
    struct buf line;         /* incomplete */
    struct buf before;       /* the fields of an update's old row */
    uint64_t inserted, updated, deleted;
};

static bool take_columns(void *data, const void *bytes, size_t len)
{
    struct revision *revision = data;
    const char *end = memchr(bytes, '\n', len);

    if (!revision->has_columns)
        buf_append(&revision->columns, bytes,
                   end != NULL ? (size_t)(end - (const char *)bytes) : len);
    revision->has_columns |= end != NULL;
    TG_CHECK_MEMORY(revision->columns.err == 0);
    return true;
}

static bool take_all(void *data, const void *bytes, size_t len)
{
    struct buf *text = data;

    buf_append(text, bytes, len);
    TG_CHECK_MEMORY(text->err == 0);
    return true;
}

/* Both revisions must belong to the table of the first. */
static void add_table_id(const struct diff *d, struct buf *target)
{
    cli_parameter(target, "table_id", d->from.table_id[0] != '\0' ? d->from.table_id : NULL);
}

static int fetch_column_ids(struct client *client, const struct diff *d, struct revision *revision)
{
    struct buf target = BUF_INIT, text = BUF_INIT;
    struct http_reply reply = {0};
    struct tg_errmsg msg;

    client_target(&target, d->connect.db, d->table, "_scan");
    cli_parameter(&target, "limit", "1");
    cli_parameter(&target, "explain", "true");
    cli_parameter(&target, "version", revision->version);
    add_table_id(d, &target);
    int rc = cli_download(client, &target, take_all, &text, &reply);
    if (rc == CLI_OK && json_doc_parse(text.data, text.len, NULL, &revision->explained, &msg) != 0)
        rc = cli_failed(&msg);
    http_reply_close(&reply);
    buf_close(&text);
    return rc;
}

static const char *parameter_for(const char *text)
{
    size_t digits = strspn(text, "0123456789");

    if (text[digits] == '\0')
        return digits <= VERSION_DIGITS_MAX ? "version" : "as_of";
    return digits > 0 && strchr(text, ':') != NULL ? "as_of" : "savepoint";
}

/* NULL is the latest version. */
static int resolve(struct client *client, const struct diff *d, const char *text,
                   struct revision *out)
{
    struct buf target = BUF_INIT;
    struct http_reply reply = {0};
    char us[NUMBER_BYTES] = "";

    client_target(&target, d->connect.db, d->table, "_scan");
    cli_parameter(&target, "limit", "1");
    cli_parameter(&target, "format", "csv_with_names");
    if (text != NULL)
        cli_parameter(&target, parameter_for(text), text);
    int rc = cli_download(client, &target, take_columns, out, &reply);
    if (rc == CLI_OK &&
        (http_reply_header(&reply, "X-Tidegate-Version", out->version, sizeof out->version) != 0 ||
         http_reply_header(&reply, "X-Tidegate-As-Of", us, sizeof us) != 0))
        rc = cli_failed(&(struct tg_errmsg){
            .text = "the response has no version or no time; check --url and the archive"});
    if (rc == CLI_OK)
        (void)http_reply_header(&reply, "X-Tidegate-Table-Id", out->table_id, sizeof out->table_id);
    time_text_print(strtoull(us, NULL, 10), out->time);
    http_reply_close(&reply);
    return rc == CLI_OK ? fetch_column_ids(client, d, out) : rc;
}

static bool is_of_precommit(const struct diff *d)
{
    return d->label != NULL || d->txn != NULL;
}

/* Copies the base version and the transaction's id from the response with the changes. An earlier
 * request could have got another base version. */
static void get_precommit(const struct diff *d, char base[NUMBER_BYTES], char txn[NUMBER_BYTES])
{
    base[0] = txn[0] = '\0';
    (void)http_reply_header(&d->reply, "X-Tidegate-Base-Version", base, NUMBER_BYTES);
    (void)http_reply_header(&d->reply, "X-Tidegate-Txn-Id", txn, NUMBER_BYTES);
}

static void print_heading(struct diff *d)
{
    char base[NUMBER_BYTES], txn[NUMBER_BYTES];

    if (d->has_heading)
        return;
    if (is_of_precommit(d)) {
        get_precommit(d, base, txn);
        printf("--- %s.%s  version %s\n+++ %s.%s  transaction %s, precommitted\n", d->connect.db,
               d->table, base, d->connect.db, d->table, txn);
    } else {
        printf("--- %s.%s  version %s  %s\n+++ %s.%s  version %s  %s\n", d->connect.db, d->table,
               d->from.version, d->from.time, d->connect.db, d->table, d->to.version, d->to.time);
    }
    d->has_heading = true;
}

static void print_line(struct diff *d, char sign, const char *start, const char *rest)
{
    if (d->stat)
        return;
    print_heading(d);
    if (d->color)
        terminal_control(stdout, sign == '-' ? "\033[31m" : "\033[32m");
    printf("%c%s%s", sign, start, rest);
    if (d->color)
        terminal_control(stdout, "\033[m");
    putchar('\n');
}

/* Rows are compared in the columns of the later version, so they do not show a dropped one. */
static void print_columns(struct diff *d)
{
    const char *from = buf_cstr(&d->from.columns), *to = buf_cstr(&d->to.columns);

    TG_CHECK_MEMORY(from != NULL && to != NULL);
    if (strcmp(from, to) == 0)
        return;
    print_line(d, '-', "columns: ", from);
    print_line(d, '+', "columns: ", to);
}

/* A name that both versions have may belong to different columns, whose values are not compared. */
static void print_replaced_columns(struct diff *d)
{
    const struct json_value *from = json_value_get(json_doc_root(d->from.explained), "column_ids");
    const struct json_value *to = json_value_get(json_doc_root(d->to.explained), "column_ids");
    const struct json_value *id;
    struct json_iter iter;
    struct slice key;

    if (from == NULL || to == NULL)
        return;
    for (json_iter_init(&iter, to); json_iter_member(&iter, &key, &id);) {
        char name[NAME_BYTES];

        snprintf(name, sizeof name, "%.*s", (int)key.len, (const char *)key.data);
        if (json_value_get(from, name) == NULL ||
            client_json_uint(from, name) == client_json_uint(to, name))
            continue;
        if (!d->stat)
            print_heading(d);
        printf("column %s was replaced by another of that name; their values are not compared\n",
               name);
    }
}

/* The operation is the last field before the columns, and those before it are numbers. */
static int print_change(struct diff *d, const char *line)
{
    static const char name[] = "\"_op\":\"";
    const char *start = strstr(line, name);
    const char *end = start != NULL ? strstr(start + strlen(name), "\",") : NULL;

    if (end == NULL)
        return TG_CORRUPT;
    start += strlen(name);
    struct slice op = slice_of(start, (size_t)(end - start));
    const char *fields = end + 2;
    if (slice_equal_str(op, "update_before")) {
        buf_append_str(&d->before, fields);
    } else if (slice_equal_str(op, "update_after")) {
        const char *before = buf_cstr(&d->before);

        if (before == NULL)
            return TG_NOMEM;
        print_line(d, '-', "{", d->reversed ? fields : before);
        print_line(d, '+', "{", d->reversed ? before : fields);
        buf_clear(&d->before);
        d->updated++;
    } else {
        bool inserted = slice_equal_str(op, "insert") != d->reversed;

        print_line(d, inserted ? '+' : '-', "{", fields);
        ++*(inserted ? &d->inserted : &d->deleted);
    }
    return d->before.err;
}

static bool take_lines(void *data, const void *bytes, size_t len)
{
    struct diff *d = data;
    const char *at = bytes;
    const char *end = at + len;
    int err = 0;

    for (const char *newline; err == 0 && (newline = memchr(at, '\n', (size_t)(end - at))) != NULL;
         at = newline + 1) {
        buf_append(&d->line, at, (size_t)(newline - at));
        const char *line = buf_cstr(&d->line);
        err = line != NULL ? print_change(d, line) : TG_NOMEM;
        buf_clear(&d->line);
        if (ferror(stdout))
            return cli_output_failed(errno) == CLI_OK;
    }
    buf_append(&d->line, at, (size_t)(end - at));
    if (err != 0)
        fprintf(stderr, "tidegate: could not read the changes: %s\n", tg_strerror(err));
    return err == 0;
}

static void print_stat(const struct diff *d)
{
    char base[NUMBER_BYTES], txn[NUMBER_BYTES];

    if (is_of_precommit(d)) {
        get_precommit(d, base, txn);
        printf("%s.%s %s..transaction %s: ", d->connect.db, d->table, base, txn);
    } else {
        printf("%s.%s %s..%s: ", d->connect.db, d->table, d->from.version, d->to.version);
    }
    printf("%" PRIu64 " inserted, %" PRIu64 " updated, %" PRIu64 " deleted\n", d->inserted,
           d->updated, d->deleted);
}

static int print_diff(struct client *client, struct diff *d)
{
    struct buf target = BUF_INIT;

    client_target(&target, d->connect.db, d->table, "_changes");
    cli_parameter(&target, "mode", "net");
    cli_parameter(&target, "before", "true");
    if (is_of_precommit(d)) {
        cli_parameter(&target, "label", d->label);
        cli_parameter(&target, "txn_id", d->txn);
    } else {
        print_columns(d);
        print_replaced_columns(d);
        d->reversed = strtoull(d->from.version, NULL, 10) > strtoull(d->to.version, NULL, 10);
        add_table_id(d, &target);
        cli_parameter(&target, "after", d->reversed ? d->to.version : d->from.version);
        cli_parameter(&target, "until", d->reversed ? d->from.version : d->to.version);
    }
    cli_parameter(&target, "columns", d->columns);
    cli_parameter(&target, "where", d->where);
    cli_parameter(&target, "narrow", d->where != NULL ? "true" : NULL);
    cli_parameter(&target, "partitions", d->partitions);
    int rc = cli_download(client, &target, take_lines, d, &d->reply);
    if (rc == CLI_OK && d->stat)
        print_stat(d);
    http_reply_close(&d->reply);
    buf_close(&d->line);
    buf_close(&d->before);
    return rc;
}

int cli_diff(int argc, char **argv)
{
    struct diff d = {.connect = CLI_CONNECT_INIT,
                     .color = isatty(STDOUT_FILENO) && getenv("NO_COLOR") == NULL};
    const struct cli_flag flags[] = {
        CLI_CONNECT_TABLE(d.connect),
        {"table", 't', CLI_TEXT, &d.table, 0, "NAME", "with --db, instead of DB.TABLE"},
        {"label", 'l', CLI_TEXT, &d.label, 0, "TEXT",
         "a precommitted transaction, instead of FROM and TO"},
        {"txn", 0, CLI_TEXT, &d.txn, 0, "ID", "the same, by the transaction's ID"},
        {"columns", 'c', CLI_TEXT, &d.columns, 0, "A,B", "print only these columns"},
        {"where", 0, CLI_SQL, &d.where, 0, "CONDITION",
         "only changes whose old or new row matches"},
        {"partitions", 0, CLI_TEXT, &d.partitions, 0, "P,Q", "compare only these partitions"},
        {"stat", 0, CLI_BOOL, &d.stat, 0, NULL, "print only the numbers of rows"}};
    const struct cli_usage usage = {
        "tidegate diff DB.TABLE [FLAGS] {FROM [TO] | --label TEXT | --txn ID}",
        "Prints the rows that only FROM has (-) and that only TO has (+), in key order.\n"
        "Each is a version, a time or a savepoint. TO defaults to the latest version.\n"
        "With --label or --txn, it prints what that transaction would change if it committed now.",
        flags, sizeof flags / sizeof flags[0]};
    struct client *client;
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    if (!cli_take_table(&args, 0, &d.connect, &d.table) || args.count > 2 ||
        (args.count > 0) + (d.label != NULL) + (d.txn != NULL) != 1)
        return cli_usage_error(
            &usage, "expected DB.TABLE, and either one or two versions, --label or --txn");
    rc = cli_connect(&d.connect, &client);
    if (rc != CLI_OK)
        return rc;
    if (args.count > 0)
        rc = resolve(client, &d, args.items[0], &d.from);
    if (args.count > 0 && rc == CLI_OK)
        rc = resolve(client, &d, args.count > 1 ? args.items[1] : NULL, &d.to);
    if (rc == CLI_OK)
        rc = print_diff(client, &d);
    buf_close(&d.from.columns);
    buf_close(&d.to.columns);
    json_doc_close(d.from.explained);
    json_doc_close(d.to.explained);
    client_close(client);
    return rc;
}
