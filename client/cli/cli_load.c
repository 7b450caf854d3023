/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate load: its flags, and the form that sends a plain Stream Load. */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"
#include "client/cli/load_check.h"
#include "client/cli/load_files.h"
#include "client/cli/load_folder.h"
#include "client/cli/progress_bar.h"
#include "client/import/upload.h"
#include "common/base/check.h"
#include "common/base/encoding.h"
#include "common/base/random.h"
#include "common/proto/txn_2pc_response.h"
#include "formats/text/load_options.h"
#include "formats/text/load_text.h"

enum { LOAD_WAIT_S = 3600 /* the response follows the commit */, PARALLEL_DEFAULT = 4 };

#define NOT_GIVEN UINT64_MAX /* the value of a numeric flag */

struct load_flags {
    struct cli_connect connect;
    struct load_files_options files;
    struct cli_condition condition;
    struct string_list headers;
    const char *columns, *where, *partitions, *txn, *first_line, *filter_ratio, *shared_keys;
    const char *declared[DECLARATIONS]; /* but not those that survey_options has */
    const char *changed, *subtotals;
    bool overwrite, raw;
};

/* ---- with --raw: one request, with the server's defaults ---- */

struct raw_source {
    int fd;
    int error; /* errno of a failed read */
    uint64_t sent;
    struct progress_bar bar;
};

static long produce(void *data, void *bytes, size_t cap)
{
    struct raw_source *source = data;
    ssize_t n;

    do
        n = read(source->fd, bytes, cap);
    while (n < 0 && errno == EINTR);
    if (n < 0)
        source->error = errno;
    if (n > 0)
        source->sent += (uint64_t)n;
    progress_bar_show(&source->bar, source->sent);
    return n;
}

static int open_source(const char *path, struct raw_source *source)
{
    struct stat info;
    struct tg_errmsg msg = {0};

    source->fd = strcmp(path, "-") == 0 ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    if (source->fd < 0) {
        tg_fail(&msg, TG_IO, "could not read %s: %s", path, strerror(errno));
        return cli_failed(&msg);
    }
    if (fstat(source->fd, &info) == 0 && S_ISREG(info.st_mode))
        source->bar.total = (uint64_t)info.st_size;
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

static int upload(struct client *client, const char *target, const char *headers,
                  struct raw_source *source)
{
    struct http_reply reply = {0};
    struct tg_errmsg msg = {0};
    int err = target != NULL && headers != NULL
                  ? client_upload(client, target, headers, produce, source, &reply, &msg)
                  : tg_fail(&msg, TG_NOMEM, "out of memory");

    progress_bar_erase(&source->bar);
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

/* In hex, because HTTP drops the white space around a value. */
static int add_separator(const struct cli_usage *usage, const char *text, struct buf *lines)
{
    struct load_separator separator;
    struct tg_errmsg msg;

    if (load_text_separator(text, &separator, &msg) != 0)
        return cli_usage_error(usage, "--separator: %s", msg.text);
    buf_append_str(lines, "column_separator: \\x");
    for (uint32_t i = 0; i < separator.len; i++)
        buf_printf(lines, "%02x", separator.bytes[i]);
    buf_append_str(lines, "\r\n");
    return CLI_OK;
}

/* Returns the first flag that a plain Stream Load has no use for, or NULL. */
static const char *flag_of_other_form(const struct load_flags *f)
{
    const struct load_files_options *o = &f->files;
    const struct {
        const char *name;
        bool is_given;
    } flags[] = {{"create", o->create},
                 {"check", o->checks.count > 0},
                 {"if-unchanged", o->if_unchanged},
                 {"shared-keys", f->shared_keys != NULL},
                 {"keep-empty", o->keep_empty},
                 {"evolve", o->evolve},
                 {"text", o->text_columns != NULL},
                 {"changed", f->changed != NULL},
                 {"force", o->force},
                 {"assume-loaded", o->assumes_loaded},
                 {"min-age", o->min_age_s > 0},
                 {"key", o->key != NULL},
                 {"partition-by", o->partition_by != NULL},
                 {"dry-run", o->dry_run},
                 {"strict", o->strict},
                 {"lenient", o->lenient},
                 {"allow-rounding", o->allow_rounding},
                 {"encoding", o->survey.encoding != NULL},
                 {"first-line", f->first_line != NULL},
                 {"skip-lines", o->survey.skip_lines > 0},
                 {"header-lines", o->survey.header_lines != NOT_GIVEN},
                 {"subtotals", f->subtotals != NULL},
                 {"ignore-unknown", o->survey.ignore_unknown},
                 {"parallel", o->parallel != NOT_GIVEN}};

    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++)
        if (flags[i].is_given)
            return flags[i].name;
    return NULL;
}

static int load_raw(const struct cli_usage *usage, const struct load_flags *f,
                    const struct cli_args *args, struct buf *lines)
{
    const struct load_files_options *o = &f->files;
    struct raw_source source = {.fd = -1};
    struct buf target = BUF_INIT;
    struct client *client = NULL;

    if (args->count != 1)
        return cli_usage_error(usage, "--raw takes one FILE");
    if (flag_of_other_form(f) != NULL)
        return cli_usage_error(usage,
                               "--%s cannot be used with --raw or --table; write DB.TABLE FILE",
                               flag_of_other_form(f));
    if (o->survey.separator != NULL && add_separator(usage, o->survey.separator, lines) != CLI_OK)
        return CLI_USAGE;
    cli_header(lines, "label", o->label);
    cli_header(lines, "format", o->survey.format);
    cli_header(lines, "enclose", o->survey.quote);
    cli_header(lines, "timezone", o->zone);
    for (unsigned i = 0; i < DECLARATIONS; i++)
        cli_header(lines, declaration_name(i), f->declared[i]);
    cli_header(lines, "txn_id", f->txn);
    cli_header(lines, "two_phase_commit", o->two_phase || f->txn != NULL ? "true" : NULL);
    progress_bar_init(&source.bar, 0, o->quiet);
    int rc = open_source(args->items[0], &source);
    if (rc == CLI_OK)
        rc = cli_connect(&f->connect, &client);
    if (rc == CLI_OK) {
        client_target(&target, f->connect.db, o->table, "_stream_load");
        rc = upload(client, buf_cstr(&target), buf_cstr(lines), &source);
    }
    client_close(client);
    if (source.fd > STDIN_FILENO)
        close(source.fd);
    buf_close(&target);
    return rc;
}

/* ---- without --raw ---- */

/* Returns the index of the -H argument with this name, or -1. */
static int find_header(const struct string_list *headers, const char *name)
{
    for (size_t i = 0; i < headers->count; i++)
        if (strncasecmp(headers->items[i], name, strlen(name)) == 0 &&
            headers->items[i][strlen(name)] == ':')
            return (int)i;
    return -1;
}

/* Whether an -H argument has this name, and a value that contains `text`. */
static bool header_has(const struct string_list *headers, const char *name, const char *text)
{
    const int index = find_header(headers, name);

    return index >= 0 && strcasestr(headers->items[index] + strlen(name), text) != NULL;
}

/* Returns a header that would contradict those that load_files sets, or NULL. */
static const char *reserved_header(const struct string_list *headers)
{
    static const char *const reserved[] = {
        "label",          "txn_id",        "two_phase_commit", "format",
        "compress_type",  "compression",   "columns",          "column_separator",
        "line_delimiter", "row_delimiter", "enclose",          "skip_lines",
        "skip_header",    "jsonpaths",     "json_root",        "timezone",
        "time_zone",      "overwrite",     "max_filter_ratio", "exact",
        "digest",         "line_offset",   "decimal_mark",     "thousands_mark",
        "currency_sign",  "date_format",   "encoding",         "skip_last_lines",
        "files",          "if_files",      "replaces",         "file_frames",
        "guesses"};

    for (size_t i = 0; i < sizeof reserved / sizeof reserved[0]; i++) {
        int index = find_header(headers, reserved[i]);

        if (index >= 0)
            return headers->items[index];
    }
    return NULL;
}

static bool parse_shared_keys(const char *text, enum shared_keys_action *action)
{
    static const char *const names[] = {[SHARED_KEYS_WARN] = "warn",
                                        [SHARED_KEYS_REFUSE] = "refuse",
                                        [SHARED_KEYS_ALLOW] = "allow"};

    for (unsigned i = SHARED_KEYS_WARN; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(text, names[i]) == 0) {
            *action = (enum shared_keys_action)i;
            return true;
        }
    }
    return false;
}

/* Collects the flags that a new table remembers. */
static int declare(const struct cli_usage *usage, struct load_flags *f)
{
    struct survey_options *survey = &f->files.survey;
    struct tg_errmsg msg = {0};
    char lines[DECLARATION_WORD_BYTES];

    snprintf(lines, sizeof lines, "%" PRIu32, (uint32_t)survey->skip_lines);
    for (unsigned i = 0; i < DECLARATIONS; i++) {
        const char *value = f->declared[i];

        if (i == DECLARATION_ENCODING)
            value = survey->encoding;
        if (i == DECLARATION_SKIP_LINES && survey->skip_lines > 0)
            value = lines;
        if (value != NULL && declarations_set(&survey->declared, i, value, &msg) != 0)
            return cli_usage_error(usage, "%s", msg.text);
    }
    return CLI_OK;
}

static int check_flags(const struct cli_usage *usage, struct load_flags *f)
{
    static const char *const first_lines[] = {
        [FIRST_LINE_NAMES] = "names", [FIRST_LINE_DATA] = "data", [FIRST_LINE_SKIP] = "skip"};
    struct survey_options *survey = &f->files.survey;
    const char *reserved = reserved_header(&f->headers);

    for (unsigned i = FIRST_LINE_NAMES; f->first_line != NULL && i <= FIRST_LINE_SKIP; i++)
        if (strcmp(f->first_line, first_lines[i]) == 0)
            survey->first_line = (enum first_line)i;
    survey->own_columns = f->columns != NULL;
    f->files.field_names = f->columns;
    survey->evolves = f->files.evolve;
    survey->has_key = f->files.key != NULL;
    survey->skips_bad_rows = f->filter_ratio != NULL && strtod(f->filter_ratio, NULL) > 0;
    f->files.is_partial = find_header(&f->headers, "unique_key_update_mode") >= 0
                              ? header_has(&f->headers, "unique_key_update_mode", "UPDATE_")
                              : header_has(&f->headers, "partial_columns", "true");
    f->files.deletes = header_has(&f->headers, "merge_type", "DELETE");
    f->files.keep_empty |= find_header(&f->headers, "empty_field_as_null") >= 0;
    if (f->shared_keys != NULL && !parse_shared_keys(f->shared_keys, &f->files.shared_keys))
        return cli_usage_error(usage, "--shared-keys must be warn, refuse or allow");
    if (f->changed != NULL &&
        (f->files.on_change = file_change_of_name(f->changed)) == FILE_CHANGE_UNSET)
        return cli_usage_error(usage, "--changed must be add, replace or refuse");
    if (f->subtotals != NULL && strcmp(f->subtotals, "skip") != 0 &&
        strcmp(f->subtotals, "load") != 0)
        return cli_usage_error(usage, "--subtotals must be skip or load");
    if (f->subtotals != NULL)
        survey->subtotals = strcmp(f->subtotals, "skip") == 0 ? SUBTOTALS_SKIP : SUBTOTALS_LOAD;
    if (f->files.parallel == 0 || survey->header_lines == 0)
        return cli_usage_error(usage, "--%s must be at least 1",
                               f->files.parallel == 0 ? "parallel" : "header-lines");
    if (f->files.parallel == NOT_GIVEN)
        f->files.parallel = PARALLEL_DEFAULT;
    if (survey->header_lines == NOT_GIVEN)
        survey->header_lines = 0;
    if (survey->header_lines > 0 && survey->first_line == FIRST_LINE_DATA)
        return cli_usage_error(usage, "--header-lines contradicts --first-line data");
    if (survey->encoding != NULL && !encoding_exists(survey->encoding))
        return cli_usage_error(usage,
                               "--encoding '%s' is unknown; use a name such as utf-16, "
                               "windows-1252 or latin1, or another from iconv -l",
                               survey->encoding);
    if (f->first_line != NULL && survey->first_line == FIRST_LINE_DETECT)
        return cli_usage_error(usage, "--first-line must be names, data or skip");
    if (survey->format != NULL && strcmp(survey->format, "csv") != 0 &&
        strcmp(survey->format, "json") != 0 && strcmp(survey->format, "parquet") != 0)
        return cli_usage_error(usage,
                               "--format must be csv, json or parquet; other formats need --raw");
    if (survey->quote != NULL && strlen(survey->quote) > 1)
        return cli_usage_error(usage, "--quote must be one character, or '' for none");
    if (reserved != NULL)
        return cli_usage_error(usage, "-H '%s' needs --raw; otherwise use its flag", reserved);
    if (f->files.lenient && (f->files.strict || f->files.allow_rounding))
        return cli_usage_error(usage, "--lenient excludes --strict and --allow-rounding");
    for (size_t i = 0; i < f->files.checks.count; i++) {
        const char *query = f->files.checks.items[i];
        char shown[LOAD_CHECK_SHOWN_BYTES];
        struct tg_errmsg msg = {0};

        if (load_check_validate(f->connect.db, f->files.table, query, &msg) != 0)
            return cli_usage_error(usage, "--check '%s': %s", load_check_shorten(query, shown),
                                   msg.text);
    }
    if (f->files.if_unchanged && (f->files.checks.count == 0 || f->files.two_phase))
        return cli_usage_error(usage, "--if-unchanged needs --check; with --two-phase, give it to "
                                      "tidegate txn commit instead");
    if (f->txn != NULL)
        return cli_usage_error(usage, "--txn needs --raw");
    if (f->files.evolve && (survey->own_columns || survey->ignore_unknown))
        return cli_usage_error(usage, "--evolve excludes --columns and --ignore-unknown");
    if (f->files.create ? f->columns != NULL : f->files.key != NULL)
        return cli_usage_error(usage, "--create is required with --key, and excludes --columns");
    if (f->files.partition_by != NULL && !f->files.create)
        return cli_usage_error(usage, "--create is required with --partition-by");
    if (f->files.label != NULL && !txn_label_is_valid(f->files.label))
        return cli_usage_error(usage,
                               "--label must be 1 to 128 letters, digits, '-', '_', ':' or '+'");
    return declare(usage, f);
}

static bool is_folder(const char *path)
{
    struct stat info;

    return strcmp(path, "-") != 0 && stat(path, &info) == 0 && S_ISDIR(info.st_mode);
}

static int load_detected(const struct cli_usage *usage, struct load_flags *f,
                         const struct cli_args *args, struct buf *lines)
{
    int rc = check_flags(usage, f);
    if (rc != CLI_OK || (rc = cli_client_options(&f->connect, &f->files.client)) != CLI_OK)
        return rc;
    f->files.db = f->connect.db;
    f->files.headers = buf_cstr(lines);
    TG_CHECK_MEMORY(f->files.headers != NULL);
    if (f->files.assumes_loaded && (f->files.label != NULL || f->files.dry_run))
        return cli_usage_error(usage, "--assume-loaded cannot be used with --label or --dry-run");
    if (args->count == 1 && is_folder(args->items[0])) {
        if (f->files.assumes_loaded)
            return cli_usage_error(usage, "a folder may have new files, so with --assume-loaded "
                                          "name the files whose rows the table has");
        if (f->files.label != NULL || f->files.two_phase)
            return cli_usage_error(usage, "each file of a folder has its own transaction, so omit "
                                          "--label and --two-phase, or name the files");
        return load_folder(&f->files, args->items[0]);
    }
    if (f->files.min_age_s > 0)
        return cli_usage_error(usage, "--min-age needs a FOLDER");
    return load_files(&f->files, args->items, args->count);
}

/* ---- both forms ---- */

/* Converts -H arguments to header lines. */
static int add_headers(const struct cli_usage *usage, const struct load_flags *f, struct buf *out)
{
    const struct string_list *list = &f->headers;

    for (size_t i = 0; i < list->count; i++) {
        const char *colon = strchr(list->items[i], ':');

        if (colon == NULL || colon == list->items[i] ||
            colon[1 + strspn(colon + 1, " \t")] == '\0' || strpbrk(list->items[i], "\r\n") != NULL)
            return cli_usage_error(usage, "-H '%s' is not name:value", list->items[i]);
        buf_printf(out, "%s\r\n", list->items[i]);
    }
    return CLI_OK;
}

struct header_use {
    const struct string_list *headers;
    bool is_read[STRING_LIST_MAX];
};

static const char *note_header(void *data, const char *name)
{
    struct header_use *use = data;
    const size_t len = strlen(name);

    for (size_t i = 0; i < use->headers->count; i++)
        use->is_read[i] |= strncasecmp(use->headers->items[i], name, len) == 0 &&
                           use->headers->items[i][len] == ':';
    return NULL;
}

/* The server ignores the headers that its parser does not ask for, but a proxy may use them. */
static void warn_of_unknown_headers(const struct string_list *headers)
{
    struct header_use use = {.headers = headers};
    struct load_options options = {0};
    struct tg_errmsg msg = {0};
    int err = load_options_parse(note_header, &use, "", &options, &msg);

    load_options_close(&options);
    for (size_t i = 0; err == 0 && i < headers->count; i++) {
        const char *header = headers->items[i];
        const size_t len = strcspn(header, ":");

        /* Most of HTTP's own headers have hyphens. */
        if (!use.is_read[i] && memchr(header, '-', len) == NULL)
            fprintf(stderr, "warning: -H %.*s is no header of a load, so the server ignores it\n",
                    (int)len, header);
    }
}

/* Hashes the flags that say which rows the files stand for. A repeated --label must have the same ones.
 * The hash is part of a stored digest; see DIGEST_PREFIX in load_label.c before changing it. */
static uint64_t hash_flags(const struct load_flags *f)
{
    const struct survey_options *survey = &f->files.survey;
    struct buf text = BUF_INIT;

    cli_header(&text, "columns", f->columns);
    cli_header(&text, "where", f->where);
    cli_header(&text, "partitions", f->partitions);
    cli_header(&text, "overwrite", f->overwrite ? "true" : NULL);
    cli_header(&text, "strict", f->files.strict ? "true" : NULL);
    cli_header(&text, "timezone", f->files.zone);
    cli_header(&text, "format", survey->format);
    cli_header(&text, "encoding", survey->encoding);
    cli_header(&text, "separator", survey->separator);
    cli_header(&text, "quote", survey->quote);
    cli_header(&text, "first-line", f->first_line);
    cli_header(&text, "subtotals", survey->subtotals == SUBTOTALS_SKIP ? "skip" : NULL);
    for (unsigned i = 0; i < DECLARATIONS; i++)
        cli_header(&text, declaration_name(i), f->declared[i]);
    buf_printf(&text, "%" PRIu64 " %" PRIu64 "\r\n", survey->skip_lines, survey->header_lines);
    for (int i = 0; i < (int)f->headers.count; i++)
        if (i != find_header(&f->headers, "comment") && i != find_header(&f->headers, "timeout"))
            cli_header(&text, "header", f->headers.items[i]);
    TG_CHECK_MEMORY(text.err == 0);
    const uint64_t hash = checksum64(text.data, text.len);
    buf_close(&text);
    return hash;
}

/* Hashes the flags that a derived label covers. Labels are
 * stored; see import/derived_label.c before changing the hash. */
static uint64_t hash_label_flags(const struct load_flags *f)
{
    struct buf text = BUF_INIT;

    cli_header(&text, "columns", f->columns);
    cli_header(&text, "where", f->where);
    cli_header(&text, "partitions", f->partitions);
    for (size_t i = 0; i < f->headers.count; i++)
        buf_printf(&text, "%s\r\n", f->headers.items[i]);
    TG_CHECK_MEMORY(text.err == 0);
    const uint64_t hash = checksum64(text.data, text.len);
    buf_close(&text);
    return hash;
}

/* For loaded_file.selection. Spaces count only between quotes. The hash is stored, so it must not change. */
static uint32_t hash_selection(const struct load_flags *f)
{
    static const char *const names[] = {"columns", "where", "partitions"};
    const char *const flags[] = {f->columns, f->where, f->partitions};
    struct buf text = BUF_INIT;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const int header = find_header(&f->headers, names[i]);
        const char *value = header >= 0 ? strchr(f->headers.items[header], ':') + 1 : flags[i];

        if (value != NULL)
            buf_printf(&text, "\n%s:", names[i]);
        for (char quote = 0; value != NULL && *value != '\0'; value++) {
            if (quote == 0 ? strchr("'\"`", *value) != NULL : *value == quote)
                quote = quote == 0 ? *value : 0;
            buf_append(&text, value, *value != ' ' || quote != 0);
        }
    }
    TG_CHECK_MEMORY(text.err == 0);
    const uint32_t hash = text.len > 0 ? (uint32_t)checksum64(text.data, text.len) | 1 : 0;
    buf_close(&text);
    return hash;
}

/* The length of the scheme if the argument is a URL and no local file, or else 0. */
static size_t url_scheme_length(const char *path)
{
    size_t len = 0;

    while (isalnum((unsigned char)path[len]) || path[len] == '+')
        len++;
    return strncmp(path + len, "://", strlen("://")) == 0 && access(path, F_OK) != 0 ? len : 0;
}

/* Names only the scheme, because the rest of a URL may hold a secret. */
static int check_local(const struct cli_usage *usage, const struct cli_args *args)
{
    for (size_t i = 0; i < args->count; i++) {
        const size_t len = url_scheme_length(args->items[i]);

        if (len > 0)
            return cli_usage_error(
                usage,
                "could not load the %.*s:// URL, because this command reads only "
                "local paths; for s3:// and http[s]:// URLs, start a Broker Load "
                "with the statement LOAD LABEL (see docs/guide/broker-load.md), "
                "or download the file first",
                (int)len, args->items[i]);
    }
    return CLI_OK;
}

static int load(const struct cli_usage *usage, struct load_flags *f, const struct cli_args *args)
{
    struct buf lines = BUF_INIT;

    if (f->overwrite && f->where != NULL && f->partitions == NULL &&
        find_header(&f->headers, "partitions") < 0)
        return cli_usage_error(usage,
                               "--where filters only the input, so --overwrite would also remove "
                               "the table's rows that do not match; DELETE the rows to replace and "
                               "load without --overwrite, or, if the table has partitions, list "
                               "those to replace in --partitions. A new table gets daily "
                               "partitions with --create --partition-by COLUMN");
    cli_header(&lines, "columns", f->columns);
    cli_header(&lines, "where", f->where);
    cli_header(&lines, "partitions", f->partitions);
    int rc = add_headers(usage, f, &lines);
    const struct survey_options *survey = &f->files.survey;

    if (rc == CLI_OK && f->headers.count > 0)
        warn_of_unknown_headers(&f->headers);
    if (rc == CLI_OK && (survey->separator != NULL || survey->quote != NULL) &&
        survey->format != NULL &&
        (strcasecmp(survey->format, "json") == 0 || strcasecmp(survey->format, "arrow") == 0 ||
         strcasecmp(survey->format, "parquet") == 0))
        rc = cli_usage_error(usage, "--separator and --quote do not apply to --format %s",
                             survey->format);
    f->files.overwrites = f->overwrite;
    f->files.names_partitions =
        f->partitions != NULL || find_header(&f->headers, "partitions") >= 0;
    f->files.overwrites_written = (f->partitions != NULL && strcmp(f->partitions, "*") == 0) ||
                                  header_has(&f->headers, "partitions", "*");
    if (f->files.label != NULL)
        f->files.identity = hash_flags(f);
    else if (f->overwrite) /* skipping a repetition would keep the rows loaded in between */
        f->files.identity = random_u64(random_system());
    else
        f->files.identity = hash_label_flags(f);
    f->files.selection = hash_selection(f);
    cli_header(&lines, "overwrite", f->overwrite ? "true" : NULL);
    cli_header(&lines, "max_filter_ratio", f->filter_ratio);
    cli_condition_headers(&lines, &f->condition);
    if (rc == CLI_OK)
        rc = f->raw ? load_raw(usage, f, args, &lines) : load_detected(usage, f, args, &lines);
    buf_close(&lines);
    return rc;
}

int cli_load(int argc, char **argv)
{
    struct load_flags f = {.connect = CLI_CONNECT_INIT,
                           .files = {.parallel = NOT_GIVEN, .survey.header_lines = NOT_GIVEN}};
    struct load_files_options *o = &f.files;
    const struct cli_flag flags[] = {
        CLI_CONNECT_TABLE(f.connect),
        {"create", 0, CLI_BOOL, &o->create, 0, NULL, "create a missing table from the files"},
        {"evolve", 0, CLI_BOOL, &o->evolve, 0, NULL,
         "first add columns and fields, and widen types"},
        {"key", 0, CLI_TEXT, &o->key, 0, "A,B", "with --create: make it a UNIQUE table"},
        {"partition-by", 0, CLI_TEXT, &o->partition_by, 0, "COLUMN",
         "with --create: one partition for each day of this date or time"},
        {"dry-run", 'n', CLI_BOOL, &o->dry_run, 0, NULL, "only print what was detected"},
        {"label", 'l', CLI_TEXT, &o->label, 0, "TEXT",
         "label (default: derived from the files; random for a pipe)"},
        {"changed", 0, CLI_TEXT, &f.changed, 0, "ACTION",
         "for new contents under a known name: add, replace or refuse; the table remembers it"},
        {"force", 0, CLI_BOOL, &o->force, 0, NULL,
         "load a file although it is known, or out of order"},
        {"assume-loaded", 0, CLI_BOOL, &o->assumes_loaded, 0, NULL,
         "load nothing, and list the files as ones whose rows the table has"},
        {"min-age", 0, CLI_UINT, &o->min_age_s, UINT32_MAX, "SECONDS",
         "a folder's file waits until it has been unchanged for so long"},
        {"format", 'f', CLI_TEXT, &o->survey.format, 0, "FORMAT", "csv, json or parquet"},
        {"encoding", 0, CLI_TEXT, &o->survey.encoding, 0, "NAME",
         "such as windows-1252, latin1 or utf-16 (default UTF-8)"},
        {"decimal-mark", 0, CLI_TEXT, &f.declared[DECLARATION_DECIMAL_MARK], 0, "MARK",
         "'.' or ','"},
        {"thousands-mark", 0, CLI_TEXT, &f.declared[DECLARATION_THOUSANDS_MARK], 0, "MARK",
         "'.', ',', space, apostrophe or none"},
        {"currency-sign", 0, CLI_TEXT, &f.declared[DECLARATION_CURRENCY_SIGN], 0, "SIGN",
         "drop it from numbers"},
        {"date-format", 0, CLI_TEXT, &f.declared[DECLARATION_DATE_FORMAT], 0, "FORMAT",
         "such as DD.MM.YYYY or MM/DD/20YY"},
        {"null-markers", 0, CLI_TEXT, &f.declared[DECLARATION_NULL_MARKERS], 0, "A,B",
         "further texts that mean NULL among numbers and times"},
        {"text", 0, CLI_TEXT, &o->text_columns, 0, "A,B", "make these new columns text"},
        {"separator", 's', CLI_ANY_TEXT, &o->survey.separator, 0, "TEXT", "column separator"},
        {"quote", 0, CLI_ANY_TEXT, &o->survey.quote, 0, "CHAR", "quote character; '' for none"},
        {"first-line", 0, CLI_TEXT, &f.first_line, 0, "KIND", "names, data or skip"},
        {"skip-lines", 0, CLI_UINT, &o->survey.skip_lines, UINT32_MAX, "N",
         "leave out N title lines before the first line"},
        {"skip-last-lines", 0, CLI_TEXT, &f.declared[DECLARATION_SKIP_LAST_LINES], 0, "N",
         "leave out the last N lines that are not empty, such as totals"},
        {"subtotals", 0, CLI_TEXT, &f.subtotals, 0, "ACTION",
         "skip or load rows that look like them"},
        {"json-root", 0, CLI_TEXT, &f.declared[DECLARATION_JSON_ROOT], 0, "PATH",
         "where the records are, such as '$.data'"},
        {"header-lines", 0, CLI_UINT, &o->survey.header_lines, UINT32_MAX, "N",
         "the header has N lines; the first has the names"},
        {"timezone", 0, CLI_TEXT, &o->zone, 0, "ZONE",
         "for now() and times with an offset (default: the table's or the cluster's)"},
        {"ignore-unknown", 0, CLI_BOOL, &o->survey.ignore_unknown, 0, NULL,
         "skip fields that the table lacks"},
        {"allow-rounding", 0, CLI_BOOL, &o->allow_rounding, 0, NULL,
         "round fractions of numbers and seconds that do not fit"},
        {"lenient", 0, CLI_BOOL, &o->lenient, 0, NULL,
         "change values that do not fit, as Doris does"},
        {"strict", 0, CLI_BOOL, &o->strict, 0, NULL, "do not read NULL, NA and n/a as NULL"},
        {"keep-empty", 0, CLI_BOOL, &o->keep_empty, 0, NULL,
         "store an empty CSV field in a text column as '', not as NULL"},
        {"shared-keys", 0, CLI_TEXT, &f.shared_keys, 0, "ACTION",
         "if rows share a UNIQUE key: warn, refuse (default for a new table) or allow"},
        {"max-filter-ratio", 0, CLI_TEXT, &f.filter_ratio, 0, "0..1",
         "share of a file's rows that may be bad (default 0)"},
        {"columns", 0, CLI_TEXT, &f.columns, 0, "A,B,C=EXPR", "input fields and computed columns"},
        {"where", 0, CLI_TEXT, &f.where, 0, "CONDITION", "load only rows that match"},
        {"partitions", 0, CLI_TEXT, &f.partitions, 0, "P,Q", "load only into these partitions"},
        {"overwrite", 0, CLI_BOOL, &f.overwrite, 0, NULL,
         "replace the table, or --partitions; '*' means those that get rows"},
        CLI_CONDITION_TABLE(f.condition),
        {"check", 0, CLI_SQL_LIST, &o->checks, 0, "QUERY",
         "commit only if this SELECT or @FILE, which sees the load, returns no row; may be "
         "repeated"},
        {"if-unchanged", 0, CLI_BOOL, &o->if_unchanged, 0, NULL,
         "with --check: fail if the table changes between the checks and the commit"},
        {"parallel", 'j', CLI_UINT, &o->parallel, UPLOAD_THREADS_MAX, "N",
         "files sent at once (default 4)"},
        {"two-phase", 0, CLI_BOOL, &o->two_phase, 0, NULL, "precommit only; commit it with txn"},
        {"table", 't', CLI_TEXT, &o->table, 0, "NAME", "with --db, instead of DB.TABLE"},
        {"raw", 0, CLI_BOOL, &f.raw, 0, NULL, "send a plain Stream Load, and detect nothing"},
        {"txn", 0, CLI_TEXT, &f.txn, 0, "ID", "with --raw: join an open transaction"},
        {"header", 'H', CLI_LIST, &f.headers, 0, "NAME:VALUE", "additional Stream Load header"},
        {"quiet", 'q', CLI_BOOL, &o->quiet, 0, NULL, "print only warnings and the outcome"}};
    const struct cli_usage usage = {
        "tidegate load DB.TABLE FILE... | FOLDER [--create] [FLAGS]",
        "Loads the files ('-' for standard input) as one transaction. Detects their format,\n"
        "compression, byte order mark, separator, quoting and header, and says what it found.\n"
        "If a file is ambiguous, it names the flag to give. It fails if it would lose a value.\n"
        "The table lists its files, so none is loaded twice; see tidegate files. Of a FOLDER,\n"
        "each new file is loaded in its own transaction, in the order of their names.\n"
        "Standard input and pipes are loaded each time, unless they have a --label.\n\n"
        "With --raw, it streams one FILE as curl would, with Doris's defaults and any of the\n"
        "server's formats, and prints the response. Without --label, each run loads it again.",
        flags, sizeof flags / sizeof flags[0]};
    struct cli_args args;

    f.connect.timeout_s = LOAD_WAIT_S;
    o->survey.skip_lines = NOT_GIVEN;
    int rc = cli_flags_parse(&usage, argc, argv, &args);
    if (rc != CLI_OK)
        return rc;
    o->survey.has_skip_lines = o->survey.skip_lines != NOT_GIVEN;
    if (!o->survey.has_skip_lines)
        o->survey.skip_lines = 0;
    if (!cli_take_table(&args, 0, &f.connect, &o->table) || args.count == 0)
        return cli_usage_error(&usage, "expected DB.TABLE, or --db and a table in it, and a FILE");
    rc = check_local(&usage, &args);
    return rc != CLI_OK ? rc : load(&usage, &f, &args);
}
