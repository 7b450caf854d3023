/* SPDX-License-Identifier: Apache-2.0 */
/* Examines all files before it changes anything, then loads them in one transaction. */
#include "client/cli/load_files.h"

#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/param.h>

#include "client/cli/cli_connect.h"
#include "client/cli/load_check.h"
#include "client/cli/progress_bar.h"
#include "client/cli/table_print.h"
#include "client/import/destination.h"
#include "client/import/detect.h"
#include "client/import/earlier_loads.h"
#include "client/import/omitted_columns.h"
#include "client/import/undo_ddl.h"
#include "client/import/upload.h"
#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/doris_status.h"
#include "common/base/random.h"
#include "common/base/utf8.h"
#include "common/catalog/commit_options.h"
#include "common/proto/txn_2pc_response.h"
#include "common/types/time_zone.h"
#include "formats/text/load_options.h"

enum { CONTROL_TIMEOUT_MS = 60000 }; /* for requests other than the loads */
enum { EVOLVE_ATTEMPTS = 16 };       /* each one that fails has lost to another change */

/* A digest is DIGEST_PREFIX, a hash of the options and the files in any order, ':', and a hash of that
 * order. Digests are stored, so any change to their computation needs another prefix. */
#define DIGEST_PREFIX "files:"

struct file_load {
    const struct load_files_options *options;
    struct destination destination;
    struct survey_options survey;
    struct time_zone zone; /* of the load, to infer types in */
    bool has_version;      /* of the table; looked up only with --key */
    bool has_csv, used_encoding, has_path_field;
    struct column_list columns;
    struct upload *uploads;
    size_t count; /* of open files */
    struct input_paths paths;
    char derived_label[LABEL_BYTES];
    char digest[INPUT_DIGEST_BYTES]; /* only with a label of the user's */
    uint64_t pipe_id;                /* random; stands for a pipe in a derived label */
    uint64_t created_us;             /* of the table */
    char table_zone[NAME_BYTES];     /* "" if it has none, or the user chose a zone */
    char table_exact[NAME_BYTES];    /* its property, which overrides flags; "" if it has none */
    struct evolution evolution;
    struct omitted_columns omitted;
    uint64_t watched_us; /* from undo_ddl_watch, or 0 */
    bool is_overtaken; /* with --evolve: someone else has created or altered the table meanwhile */
};

static atomic_bool interrupted;

static void on_signal(int number)
{
    (void)number;
    interrupted = true;
}

/* Writers of partitioned datasets move a column's values from the files to directories NAME=VALUE. */
static int check_path_fields(struct file_load *job, const char *path, const struct detection *found)
{
    struct tg_errmsg *msg = &job->destination.msg;

    for (const char *at = path, *end; (end = strchr(at, '/')) != NULL; at = end + 1) {
        const struct slice name = slice_of(at, strcspn(at, "=/"));
        const int column = column_list_find(&job->columns, name);

        job->has_path_field |= at[name.len] == '=';
        if (name.len == 0 || at[name.len] != '=' ||
            (column >= 0 ? found->has_column[column] : job->survey.ignore_unknown))
            continue;
        return tg_fail(
            msg, TG_INVALID,
            "the value in the directory name \"%.*s\" is not loaded; set it with --columns, or "
            "use %s",
            (int)(end - at), at,
            column >= 0 ? "Broker Load's COLUMNS FROM PATH" : "--ignore-unknown");
    }
    return 0;
}

static bool is_named_parquet(const char *path)
{
    const char *extension = strrchr(path, '.');

    return extension != NULL && ascii_equal_nocase(slice_str(extension), ".parquet");
}

/* Whether the user has said what becomes of the columns that a file lacks. */
static bool may_omit_columns(const struct load_files_options *options)
{
    return options->survey.own_columns || options->is_partial || options->overwrites ||
           options->deletes;
}

/* A file stays open for a later attempt, because standard input cannot be opened again. */
static int examine(struct file_load *job, size_t index, const char *path)
{
    struct upload *upload = &job->uploads[index];
    struct tg_errmsg *msg = &job->destination.msg;
    struct detection found = {0};
    struct input_pass pass;
    uint8_t start[16];
    size_t len = 0;
    int err = index < job->count ? 0 : input_file_open(&upload->file, path, msg);

    job->count = MAX(job->count, index + 1);
    buf_close(&upload->headers);
    input_pass_open(&pass, &upload->file);
    if (err == 0)
        err = pass.source.read(&pass.source, start, sizeof start, UINT64_MAX, &len, msg);
    input_pass_close(&pass);
    if (err == 0 && len == 0 && is_named_parquet(path)) /* it would pass for CSV without rows */
        err = tg_fail(msg, TG_INVALID, "it has 0 bytes, so it is not a complete Parquet file");
    input_pass_open(&pass, &upload->file);
    if (err == 0)
        err = detect_input(&job->survey, slice_of(start, len), &pass.source, &job->columns, &found,
                           msg);
    input_pass_close(&pass);
    upload->form = found.form;
    upload->headers = found.headers;
    upload->is_csv = found.is_csv;
    job->has_csv |= found.is_csv;
    job->used_encoding |= found.used_encoding;
    for (size_t i = 0; err == 0 && i < index; i++)
        if (strcmp(job->uploads[i].file.path, path) == 0)
            err = tg_fail(msg, TG_INVALID, "it is named twice");
    if (err == 0 && found.repeated_key[0] != '\0') {
        tg_fail(msg, TG_INVALID, "an object has the key for column %s twice", found.repeated_key);
        if (!job->options->lenient || job->table_exact[0] != '\0')
            err = tg_fail(
                msg, TG_INVALID, "an object has the key for column %s twice; correct the file%s",
                found.repeated_key,
                job->table_exact[0] != '\0' ? "" : ", or load the first value with --lenient");
        else
            fprintf(stderr, "warning: %s: %s; its first value is loaded\n", path, msg->text);
    }
    if (err == 0 && found.has_fields && !job->survey.own_columns)
        err = check_path_fields(job, path, &found);
    if (err == 0 && !may_omit_columns(job->options))
        omitted_columns_add(
            &job->omitted, &job->columns,
            job->survey.evolution != NULL ? job->evolution.count : job->columns.count, &found);
    if (err == 0 && !job->options->quiet)
        printf("%s: %.*s\n", path, (int)found.description.len,
               (const char *)found.description.data);
    buf_close(&found.description);
    return err != 0 ? tg_wrap(msg, err, "could not load \"%s\"", path) : 0;
}

/* Scripts may pass these flags for files of several kinds, so they are not errors. */
static void warn_of_unused_flags(const struct file_load *job)
{
    const struct survey_options *given = &job->survey;
    const char *no_csv = job->has_csv ? NULL : "no file is CSV";
    const struct {
        const char *name;
        bool is_given;
        const char *reason; /* NULL if it has an effect */
    } flags[] = {{"separator", given->separator != NULL, no_csv},
                 {"quote", given->quote != NULL, no_csv},
                 {"first-line", given->first_line != FIRST_LINE_DETECT, no_csv},
                 {"skip-lines", given->skip_lines > 0, no_csv},
                 {"header-lines", given->header_lines > 0, no_csv},
                 {"encoding", given->encoding != NULL,
                  job->used_encoding ? NULL : "the first bytes of each file show another encoding"},
                 {"ignore-unknown", given->ignore_unknown && !job->has_path_field,
                  given->own_columns && job->options->lenient ? "--columns names the fields"
                  : job->columns.inferred ? "the new table gets a column for every field"
                                          : NULL}};

    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++)
        if (flags[i].is_given && flags[i].reason != NULL)
            fprintf(stderr, "warning: --%s has no effect, because %s\n", flags[i].name,
                    flags[i].reason);
}

/* Whether DATETIME holds a time with an offset depends on the zone, which may repeat an hour. A zone
 * that only the server knows is taken for UTC; the load then reports any value that it changes. */
static int open_zone(struct file_load *job)
{
    const char *given = job->table_zone[0] != '\0' ? job->table_zone : job->options->zone;
    char zone[NAME_BYTES] = "";
    const int err = given != NULL ? 0 : destination_cluster_zone(&job->destination, zone);

    if (err == 0 && time_zone_open(given != NULL ? given : zone, &job->zone) == 0)
        job->survey.zone = &job->zone;
    return err;
}

/* Refuses --shared-keys refuse for a table that neither has a UNIQUE key nor is about to get one. */
static int check_has_unique_key(struct file_load *job)
{
    struct destination *d = &job->destination;
    const bool is_new = job->columns.inferred;
    const bool has_key = is_new ? job->options->key != NULL : job->columns.unique_keys > 0;

    if (has_key || job->options->shared_keys != SHARED_KEYS_REFUSE)
        return 0;
    return tg_fail(&d->msg, TG_INVALID,
                   "--shared-keys refuse needs a UNIQUE key, and table %s.%s %s", d->db, d->table,
                   is_new ? "would have none; name one with --key"
                          : "has none; find repeated values with --check instead");
}

static int prepare_new_table(struct file_load *job)
{
    struct destination *d = &job->destination;

    if (!job->options->create)
        return tg_fail(&d->msg, TG_NOT_FOUND,
                       "table %s.%s does not exist; add --create to create it", d->db, d->table);
    job->columns.inferred = true;
    return open_zone(job);
}

static int fail_overtaken(struct file_load *job)
{
    struct destination *d = &job->destination;

    job->is_overtaken = true;
    return tg_fail(&d->msg, TG_ALTERED,
                   "nothing was loaded, because others kept changing the columns of table %s.%s; "
                   "run the same command again",
                   d->db, d->table);
}

static int prepare_evolution(struct file_load *job)
{
    struct buf definition = BUF_INIT;
    int err = open_zone(job);

    job->evolution.growth =
        (struct growth){.zone = job->survey.zone,
                        .keeps_markers = job->options->strict,
                        .allows_misfits = job->survey.skips_bad_rows || job->options->lenient,
                        .allows_rounding = job->options->allow_rounding,
                        .table_forbids_rounding = strcmp(job->table_exact, "true") == 0};
    job->survey.evolution = &job->evolution;
    if (err == 0 && (job->evolution.growth.allows_misfits || job->options->allow_rounding))
        err = undo_ddl_watch(&job->destination, &job->watched_us);
    if (err == 0)
        err = destination_show_create(&job->destination, &definition);
    if (err == 0 && !evolution_open(&job->evolution, &job->columns, buf_cstr(&definition)))
        err = fail_overtaken(job);
    buf_close(&definition);
    return err;
}

static int check_partitions(struct file_load *job)
{
    const char *field = job->options->partition_by;
    struct destination *d = &job->destination;
    struct buf definition = BUF_INIT;
    int err = field != NULL ? destination_show_create(d, &definition) : 0;

    if (err == 0 && field != NULL &&
        !column_list_has_daily_partitions(&job->columns, field, buf_cstr(&definition)))
        err = tg_fail(&d->msg, TG_INVALID,
                      "table %s.%s exists, and has no automatic daily partitions by %s; omit "
                      "--partition-by, or load into a new table",
                      d->db, d->table, field);
    buf_close(&definition);
    return err;
}

static int prepare_existing_table(struct file_load *job)
{
    const struct load_files_options *options = job->options;
    struct destination *d = &job->destination;

    if (options->key != NULL && !column_list_has_key(&job->columns, options->key))
        return tg_fail(&d->msg, TG_INVALID,
                       "table %s.%s exists, and %s is not its UNIQUE key; omit --key, or load into "
                       "a new table",
                       d->db, d->table, options->key);
    int err = check_partitions(job);
    /* A table may stay if the load that created it fails, so a retry is its first load too. */
    if (err == 0 && options->key != NULL)
        err = destination_has_version(d, &job->has_version);
    if (err != 0)
        return err;
    if (options->create && !options->quiet)
        printf("Table %s.%s exists, so its columns are used.\n", d->db, d->table);
    err = destination_definition(d, job->table_zone, job->table_exact, &job->columns.reordered);
    if (options->zone != NULL) /* otherwise the table's; in another zone, rows could expire early */
        job->table_zone[0] = '\0';
    return err == 0 && options->evolve ? prepare_evolution(job) : err;
}

/* Next to 2,50, the number 1.200 may be 1200. */
static void keep_grouped_numbers(struct column_list *columns)
{
    bool has_decimal_comma = false;

    for (uint32_t i = 0; i < columns->count; i++)
        has_decimal_comma |= columns->types[i].has_decimal_comma;
    for (uint32_t i = 0; has_decimal_comma && i < columns->count; i++)
        if (type_guess_keep_grouped(&columns->types[i]))
            fprintf(stderr,
                    "warning: column %s stays text, because the input has decimal commas, so its "
                    "dots may separate thousands; to load numbers, create the table and convert "
                    "them with --columns\n",
                    columns->names[i]);
}

/* With --evolve, a later load can add a column once its values show a type. */
static void leave_out_empty_columns(struct file_load *job, const struct table_layout *layout)
{
    if (!job->options->evolve)
        return;
    column_list_leave_out_empty(&job->columns, job->evolution.count, layout);
    for (uint32_t i = 0; i < job->columns.count; i++)
        if (job->columns.is_left_out[i])
            fprintf(stderr,
                    "notice: column %s has no values, so it is left out until a load has some%s\n",
                    job->columns.names[i],
                    job->options->checks.count > 0
                        ? "; if a check names it, add it with ALTER TABLE"
                        : "");
}

/* Refuses to partition by instants unless the user has confirmed that the days are those of UTC. A file
 * with the day of another zone has rows for two partitions, so its overwrite would replace most of a
 * neighbouring day. */
static int check_days_are_of_utc(struct file_load *job)
{
    const char *field = job->options->partition_by, *zone = job->options->zone;
    const int column =
        field != NULL ? column_list_match(&job->columns, slice_str(field), NULL) : -1;

    if (column < 0 || !type_guess_is_instant(&job->columns.types[column]) ||
        (zone != NULL && strcasecmp(zone, "UTC") == 0))
        return 0;
    return tg_fail(
        &job->destination.msg, TG_INVALID,
        "could not create table %s.%s: partition column \"%s\" has times with a zone, so "
        "each partition would be a day of UTC; if your files hold whole days of UTC, add "
        "--timezone UTC, and otherwise partition by a column of dates",
        job->options->db, job->options->table, field);
}

/* `zone` is that of the load if the user gave none. */
static void warn_of_nested_instants(const struct file_load *job, const char *zone)
{
    for (uint32_t i = 0; i < job->columns.count; i++)
        if (job->columns.types[i].has_nested_instants)
            fprintf(
                stderr,
                "warning: the timestamps within column %s lose their zone, because nested types "
                "have no TIMESTAMP; they are stored, read and exported as local times of %s\n",
                job->columns.names[i], job->options->zone != NULL ? job->options->zone : zone);
}

/* Appends the PROPERTIES of a new table. If they give it a zone, the load uses that too. */
static void print_properties(struct file_load *job, struct buf *statement)
{
    const bool is_partial = job->options->is_partial;
    const bool is_in_utc = column_list_has_instants(&job->columns);

    if (is_partial || is_in_utc)
        buf_printf(statement, "\nPROPERTIES (%s%s%s)",
                   is_partial ? "'enable_unique_key_merge_on_write' = 'true'" : "",
                   is_partial && is_in_utc ? ", " : "", is_in_utc ? CLIENT_TABLE_IN_UTC : "");
    if (is_in_utc && job->options->zone == NULL)
        strcpy(job->table_zone, "UTC");
}

static int create_table(struct file_load *job)
{
    const struct load_files_options *options = job->options;
    const struct table_layout layout = {options->key, options->partition_by};
    struct tg_errmsg *msg = &job->destination.msg;
    struct buf statement = BUF_INIT;

    if (options->is_partial && options->key == NULL)
        return tg_fail(msg, TG_INVALID,
                       "could not create table %s.%s: a partial update needs a UNIQUE key; name it "
                       "with --key",
                       options->db, options->table);
    if (check_days_are_of_utc(job) != 0)
        return TG_INVALID;
    keep_grouped_numbers(&job->columns);
    leave_out_empty_columns(job, &layout);
    warn_of_nested_instants(job, "UTC");
    buf_append_str(&statement, "CREATE TABLE ");
    ascii_backquote(options->db, &statement);
    buf_append_u8(&statement, '.');
    ascii_backquote(options->table, &statement);
    int err =
        column_list_print_definition(&job->columns, &layout, options->strict, &statement, msg);
    print_properties(job, &statement);
    const char *text = buf_cstr(&statement);
    TG_CHECK_MEMORY(text != NULL);
    if (err == 0 && !options->dry_run)
        err = destination_create(&job->destination, text);
    job->is_overtaken = err != 0 && options->evolve && msg->cause == CAUSE_TABLE_EXISTS;
    if (err == 0 && (!options->quiet || options->dry_run))
        printf("%s;\n", text);
    buf_close(&statement);
    return err != 0 ? tg_wrap(msg, err, "could not create table %s.%s", options->db, options->table)
                    : 0;
}

/* Covers the name of each file, because two days' files may be equal, but not its directory or its
 * position, because the order of a shell pattern depends on the locale. It starts with the first of the
 * names, so that people and earlier_loads.c can find the load in a timeline. A pipe has no name
 * that could tell a retry from an equal batch, so it makes the label random. Labels are stored, so a
 * change to their computation would load a retry of an earlier release twice. */
static void print_label(const struct file_load *job, size_t from, size_t to, char *label)
{
    uint64_t files = 0;
    const char *first = "";

    for (size_t i = from; i < to; i++) {
        const struct input_file *file = &job->uploads[i].file;
        const char *name = input_file_name(file);

        files += name[0] != '\0'
                     ? checksum64_named(name, strlen(name), &file->digest, sizeof file->digest)
                     : job->pipe_id;
        if (i == from || strcmp(name, first) < 0)
            first = name;
    }
    snprintf(label, LABEL_BYTES, "%.64s-%0*" PRIx32 "%0*" PRIx64,
             first[0] != '\0' ? first : LABEL_NAME_OF_PIPES, LABEL_OPTIONS_DIGITS,
             (uint32_t)(job->options->identity ^ job->created_us), LABEL_FILES_DIGITS, files);
    for (char *c = label; *c != '\0'; c++)
        if (!txn_label_is_plain((char[]){*c, '\0'}))
            *c = '_';
}

/* Counts the inputs that are standard input or a pipe. */
static size_t count_pipes(const struct file_load *job)
{
    size_t count = 0;

    for (size_t i = 0; i < job->count; i++)
        count += input_file_name(&job->uploads[i].file)[0] == '\0';
    return count;
}

static int derive_label(struct file_load *job)
{
    int err = destination_created_us(&job->destination, &job->created_us);

    print_label(job, 0, job->count, job->derived_label);
    job->destination.label = job->derived_label;
    if (err == 0 && !job->options->overwrites && count_pipes(job) < job->count)
        err = destination_check_unrestored(&job->destination);
    return err;
}

/* The label of a set does not show that another set has one of its files. So before a set commits, empty
 * transactions take the label that each file would have by itself. A last one, LABEL-files, tells a
 * repeated run that those are its own. `step` checks or takes a label, and returns TG_EXISTS if it is used. */
static int for_file_labels(struct file_load *job, int (*step)(struct destination *))
{
    struct destination d = job->destination;
    char all[LABEL_BYTES + 8];

    if (job->count == 1 || job->options->label != NULL || job->options->overwrites)
        return 0;
    char(*labels)[LABEL_BYTES] = tg_must_calloc(job->count, sizeof *labels);
    snprintf(all, sizeof all, "%s-files", job->derived_label);
    d.label = all;
    int err = destination_check_unused(&d);
    for (size_t i = 0; err == 0 && i < job->count; i++) {
        size_t same = 0;

        print_label(job, i, i + 1, labels[i]);
        d.label = labels[i];
        while (strcmp(labels[same], d.label) != 0)
            same++;
        if (same == i && job->uploads[i].file.size > 0 && (err = step(&d)) == TG_EXISTS)
            err = tg_fail(&d.msg, TG_REFUSED,
                          "\"%s\" was part of an earlier load into this table, which may have "
                          "failed at its commit; leave out the files whose rows the table has, and "
                          "give a --label to load any others of that load",
                          job->uploads[i].file.path);
    }
    d.label = all;
    if (err == 0)
        err = step(&d);
    free(labels);
    job->destination.msg = d.msg;
    return err == TG_EXISTS ? 0 : err;
}

/* Fails unless the table has the columns and types with which the files were examined. */
static int check_not_overtaken(struct file_load *job)
{
    struct buf definition = BUF_INIT;
    int err = destination_show_create(&job->destination, &definition);

    if (err == 0 && !evolution_refresh(&job->evolution, &job->columns, buf_cstr(&definition)))
        err = fail_overtaken(job);
    buf_close(&definition);
    return err;
}

/* Makes all changes in one statement, so that the server makes all of them or none. If another command
 * alters the table first, the statement can only add to that or be refused: the server never narrows. */
static int alter_table(struct file_load *job)
{
    struct destination *d = &job->destination;
    struct buf statement = BUF_INIT;

    keep_grouped_numbers(&job->columns);
    leave_out_empty_columns(job, &(struct table_layout){0});
    warn_of_nested_instants(job, "the table's zone");
    buf_append_str(&statement, "ALTER TABLE ");
    ascii_backquote(d->db, &statement);
    buf_append_u8(&statement, '.');
    ascii_backquote(d->table, &statement);
    const size_t clauses_at = statement.len;
    int err = evolution_print(&job->evolution, &job->columns, &statement, &d->msg);
    const char *text = buf_cstr(&statement);
    const bool has_changes = err == 0 && statement.len > clauses_at;

    TG_CHECK_MEMORY(text != NULL);
    if (has_changes && !job->options->dry_run)
        err = destination_alter(d, text);
    if (has_changes && err == 0)
        printf("%s;\n", text);
    fflush(stdout);
    buf_close(&statement);
    return err;
}

/* Leaves the table alone if the input is not going to be loaded, because a file's label is used. */
static int evolve_table(struct file_load *job)
{
    struct destination *d = &job->destination;
    int err = 0;

    if (!job->options->dry_run)
        err = for_file_labels(job, destination_check_unused);
    if (err != 0 || (err = check_not_overtaken(job)) != 0)
        return err == TG_EXISTS ? 0 : err;
    if ((err = alter_table(job)) == 0)
        return 0;
    const struct tg_errmsg reason = d->msg;
    if (check_not_overtaken(job) == TG_ALTERED)
        return TG_ALTERED;
    return tg_fail(&d->msg, err, "could not evolve table %s.%s, so nothing was loaded: %s", d->db,
                   d->table, reason.text);
}

static bool on_progress(void *data, uint64_t sent)
{
    progress_bar_show(data, sent);
    return !interrupted;
}

static void add_exact_headers(const struct load_files_options *options, struct buf *headers)
{
    if (options->lenient) {
        cli_header(headers, "exact", "false");
        return;
    }
    cli_header(headers, "exact", options->allow_rounding ? "allow_rounding" : "true");
    cli_header(headers, "null_markers", options->strict ? NULL : TYPE_GUESS_MARKERS);
    cli_header(headers, "ignore_unknown_fields", options->survey.ignore_unknown ? "true" : NULL);
}

static void set_digest(struct file_load *job)
{
    uint64_t sum = job->options->identity;

    for (size_t i = 0; i < job->count; i++)
        sum += checksum64(&job->uploads[i].file.digest, sizeof(struct digest));
    snprintf(job->digest, sizeof job->digest, DIGEST_PREFIX "%016" PRIx64 ":%08" PRIx32, sum,
             job->paths.contents);
    job->destination.digest = job->digest;
}

/* Adds the header `comment`. With a derived label, earlier_loads.c searches the timeline for the paths of
 * later loads, so those follow the user's text, unless the input is one pipe. */
static void add_comment(const struct file_load *job, struct buf *headers)
{
    const char *comment = job->options->comment != NULL ? job->options->comment : "";
    char paths[1 + INPUT_PATHS_TEXT_BYTES] = "";

    if (job->count > 1 || count_pipes(job) == 0) {
        paths[0] = ' ';
        input_paths_print(&job->paths, paths + 1);
    }
    const size_t len =
        utf8_prefix_len(comment, strlen(comment), COMMIT_COMMENT_MAX - strlen(paths));
    if (len > 0 || paths[0] != '\0')
        buf_printf(headers, "comment: %.*s%s\r\n", (int)len, comment, paths);
}

static void add_file_name(struct upload *upload)
{
    if (strcmp(upload->file.path, "-") == 0)
        return;
    buf_append_str(&upload->headers, "file_name: ");
    client_url_encode(upload->file.path, &upload->headers);
    buf_append_str(&upload->headers, "\r\n");
}

static bool send_files(struct file_load *job)
{
    const struct load_files_options *options = job->options;
    /* To an overwrite of '*', the header would confirm that offsets may move rows. Without it, the server
     * takes the table's zone too. */
    const bool sends_table_zone = job->table_zone[0] != '\0' && !options->overwrites_written;
    const char *zone = options->zone != NULL ? options->zone
                       : sends_table_zone    ? job->table_zone
                                             : NULL;
    struct buf target = BUF_INIT;
    struct progress_bar bar;
    uint64_t bytes = 0;

    for (size_t i = 0; i < job->count; i++) {
        bytes += job->uploads[i].file.size;
        cli_header(&job->uploads[i].headers, "timezone", zone);
        add_exact_headers(options, &job->uploads[i].headers);
        if (job->uploads[i].is_csv && !options->keep_empty)
            cli_header(&job->uploads[i].headers, "empty_field_as_null", LOAD_EMPTY_NULL_IN_VALUES);
        if (options->shared_keys != SHARED_KEYS_ALLOW)
            cli_header(&job->uploads[i].headers, "report_shared_keys", "true");
        add_comment(job, &job->uploads[i].headers);
        add_file_name(&job->uploads[i]);
        buf_printf(&job->uploads[i].headers,
                   "%stxn_id: %" PRIu64
                   "\r\ntwo_phase_commit: true\r\nreport_conversions: true\r\n",
                   options->headers, job->destination.txn);
    }
    client_target(&target, options->db, options->table, "_stream_load");
    struct upload_options upload = {&options->client, buf_cstr(&target),
                                    (unsigned)options->parallel, on_progress, &bar};
    TG_CHECK_MEMORY(upload.target != NULL);
    progress_bar_init(&bar, bytes, options->quiet);
    bool sent = upload_all(&upload, job->uploads, job->count);
    progress_bar_erase(&bar);
    buf_close(&target);
    return sent;
}

/* A file that is refused whole also counts one bad row, whose error is that of the load. */
static bool has_bad_rows(const struct json_value *response)
{
    const struct slice load = member_text(response, "Message");
    const struct slice row = member_text(response, "FirstErrorMsg");

    return row.len > 0 &&
           (load.len < row.len || memmem(load.data, load.len, row.data, row.len) == NULL);
}

static bool message_has(const struct json_value *response, const char *text)
{
    const struct slice message = member_text(response, "Message");

    return message.len > 0 && memmem(message.data, message.len, text, strlen(text)) != NULL;
}

/* Names only the flags that the command accepts beside its others, and that the table does not override. */
static void remedy_for_value(const struct file_load *job, struct buf *out)
{
    const struct load_files_options *options = job->options;
    const bool can_evolve =
        !options->evolve && !job->survey.own_columns && !job->survey.ignore_unknown;
    const bool can_round =
        !options->allow_rounding && !options->lenient && strcmp(job->table_exact, "true") != 0;

    buf_printf(out, "; correct the input, or fit the table to it with %s",
               can_evolve ? "--evolve" : "ALTER TABLE");
    if (job->table_exact[0] == '\0')
        buf_printf(
            out,
            ". To lose data instead, use %s--lenient for any value, or --max-filter-ratio to "
            "skip bad rows",
            can_round ? "--allow-rounding for fractions, " : "");
    else if (can_round)
        buf_append_str(out, ". To lose data instead, use --allow-rounding for fractions");
}

/* Appends what the user can do about a file that has failed, as the end of an error message. */
static void remedy_for(const struct file_load *job, const struct json_value *response,
                       struct buf *out)
{
    const bool can_discard = job->table_exact[0] == '\0';

    if (message_has(response, LOAD_UNKNOWN_FIELD))
        buf_printf(out, "; add the column with ALTER TABLE%s",
                   can_discard ? ", or discard the field with --ignore-unknown" : "");
    else if (message_has(response, LOAD_INEXACT_VALUE))
        remedy_for_value(job, out);
    /* An exact load stops at its first bad row, and gives the number of that row. */
    else if (has_bad_rows(response) || message_has(response, DORIS_DATA_QUALITY "line ") ||
             message_has(response, DORIS_DATA_QUALITY "row "))
        buf_printf(out, "; correct the bad rows%s",
                   can_discard ? ", or skip them with --max-filter-ratio" : "");
}

/* Prints what went wrong with a file. */
static void report(const struct upload *upload, const struct json_value *response)
{
    const struct json_value *conversions = json_value_get(response, "Conversions");
    const char *path = upload->file.path;
    uint64_t skipped = client_json_uint(response, "NumberFilteredRows");
    const uint64_t expired = client_json_uint(response, "NumberExpiredRows");
    uint64_t unlisted = client_json_uint(response, "NumberChangedValues");

    if (upload->err != 0)
        fprintf(stderr, "tidegate: could not load \"%s\": %s\n", path, upload->msg.text);
    else if (skipped > 0)
        fprintf(stderr, "warning: %s: skipped %" PRIu64 " bad row%s\n", path, skipped,
                skipped == 1 ? "" : "s");
    if (has_bad_rows(response))
        fprintf(stderr, "  first bad row: %.*s\n", MEMBER(response, "FirstErrorMsg"));
    if (member_text(response, "ErrorURL").len > 0)
        fprintf(stderr, "  bad rows: %.*s\n", MEMBER(response, "ErrorURL"));
    if (upload->err == 0 && expired > 0)
        fprintf(stderr,
                "warning: %s: the table's row TTL already hides %" PRIu64
                " of the rows; check the time zone of their times\n",
                path, expired);
    if (upload->err != 0 || unlisted == 0)
        return;
    for (size_t i = 0; i < json_value_count(conversions); i++) {
        const struct json_value *entry = json_value_at(conversions, i);
        uint64_t count = client_json_uint(entry, "Count");

        fprintf(stderr, "warning: %s: column %.*s: %" PRIu64 " value%s %.*s, such as \"%.*s\"\n",
                path, MEMBER(entry, "Column"), count, count == 1 ? "" : "s",
                MEMBER(entry, "Change"), MEMBER(entry, "Example"));
        unlisted -= count;
    }
    if (unlisted > 0)
        fprintf(stderr, "warning: %s: %" PRIu64 " further values were changed\n", path, unlisted);
}

static bool refuses_shared_keys(const struct file_load *job)
{
    const struct load_files_options *options = job->options;

    return options->shared_keys == SHARED_KEYS_REFUSE ||
           (options->shared_keys == SHARED_KEYS_DEFAULT && !job->has_version &&
            options->key != NULL);
}

/* Whether the command precommits in order to check the load itself, and not only for --two-phase. */
static bool precommits_for_checks(const struct file_load *job)
{
    return job->options->checks.count > 0 || refuses_shared_keys(job) || job->omitted.table != NULL;
}

/* For a check that may take as long as a load. */
static struct client_options check_client(const struct file_load *job)
{
    struct client_options client = job->options->client;

    client.canceled = &interrupted;
    return client;
}

/* Runs all checks on the precommitted transaction. Sets *failed as load_check_run does. */
static int run_checks(struct file_load *job, const char **failed)
{
    const struct load_files_options *options = job->options;
    struct destination *d = &job->destination;
    struct client_options client = check_client(job);
    int err = 0;

    if (refuses_shared_keys(job))
        err = load_keys_check(d, &client, job->uploads, job->count, options->shared_keys);
    if (err == 0 && job->omitted.table != NULL)
        err = omitted_columns_check(&job->omitted, d, &client);
    client.timeout_ms = MIN(client.timeout_ms, CONTROL_TIMEOUT_MS);
    if (err == 0 && options->checks.count > 0)
        err = load_check_run(d, &client, &options->checks, options->quiet, failed);
    return err;
}

/* Precommits the transaction and runs the checks. Aborts it unless they all pass. */
static int check_transaction(struct file_load *job)
{
    struct destination *d = &job->destination;
    const char *failed = NULL;
    int err = destination_end(d, "precommit");

    if (err != 0)
        tg_wrap(&d->msg, err, "the precommit failed");
    else if ((err = run_checks(job, &failed)) == 0)
        return 0;
    const struct tg_errmsg reason = d->msg;
    if (failed != NULL)
        tg_fail(&d->msg, err, "check failed: %s", failed);
    if (destination_abort(d, d->msg.text) != 0)
        return tg_wrap(
            &d->msg, err,
            "%s, and transaction %" PRIu64
            " may still have to be aborted with `tidegate txn abort --db %s --txn %" PRIu64 "`",
            reason.text, d->txn, d->db, d->txn);
    return tg_fail(&d->msg, err, "nothing was loaded, because %s", reason.text);
}

/* Commits, or with --two-phase only precommits. A repeated precommit has no effect. */
static int finish_transaction(struct file_load *job)
{
    struct destination *d = &job->destination;
    const struct client_options client = check_client(job);

    if (interrupted && precommits_for_checks(job))
        return tg_fail(&d->msg, TG_CANCELED, "interrupted");
    if (job->options->if_unchanged)
        return destination_commit_unchanged(d);
    if (job->omitted.table != NULL && !job->options->two_phase)
        return omitted_columns_commit(&job->omitted, d, &client);
    return destination_end(d, job->options->two_phase ? "precommit" : "commit");
}

static int run_transaction(struct file_load *job)
{
    const struct sigaction action = {.sa_handler = on_signal,
                                     .sa_flags = (int)SA_RESETHAND | SA_RESTART};
    const struct load_files_options *options = job->options;
    struct destination *d = &job->destination;
    uint64_t rows = 0;
    struct buf remedy = BUF_INIT;

    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    int err = for_file_labels(job, destination_check_unused);
    bool sent = err == 0 && send_files(job) && !interrupted;
    for (size_t i = 0; i < job->count; i++) {
        const struct upload *upload = &job->uploads[i];
        const struct json_value *response =
            upload->response != NULL ? json_doc_root(upload->response) : NULL;

        report(upload, response);
        rows += client_json_uint(response, "NumberLoadedRows");
        if (upload->err != 0 && remedy.len == 0)
            remedy_for(job, response, &remedy);
    }
    TG_CHECK_MEMORY(buf_cstr(&remedy) != NULL);
    if (err == 0 && !sent) {
        /* If this fails, the timeout or the next run aborts it. */
        destination_abort(d, interrupted ? "interrupted" : "a file could not be loaded");
        err = tg_fail(&d->msg, TG_CANCELED, "nothing was loaded%s", buf_cstr(&remedy));
        buf_close(&remedy);
        return err;
    }
    buf_close(&remedy);
    if (err == 0 && job->watched_us != 0)
        err = undo_ddl_check_watch(d, job->watched_us);
    if (err == 0 && options->shared_keys != SHARED_KEYS_ALLOW && !refuses_shared_keys(job))
        load_keys_warn(job->uploads, job->count);
    /* The checks come first, so that the files of a refused load can be loaded again in another set. */
    if (err == 0 && precommits_for_checks(job) && (err = check_transaction(job)) != 0)
        return err;
    if (err == 0 && (err = for_file_labels(job, destination_take_label)) == 0)
        err = finish_transaction(job);
    if (err != 0) {
        struct tg_errmsg reason = d->msg;
        const bool has_random_label = options->label == NULL && count_pipes(job) > 0;

        if (destination_abort(d, reason.text) == 0)
            return tg_fail(&d->msg, err,
                           "could not commit transaction %" PRIu64 ": %s; nothing was loaded",
                           d->txn, reason.text);
        return tg_fail(&d->msg, err,
                       "could not commit transaction %" PRIu64
                       ": %.300s; the outcome is unknown, so run the same command again%s%s",
                       d->txn, reason.text, has_random_label ? " with --label " : "",
                       has_random_label ? d->label : "");
    }
    printf("%s %" PRIu64 " row%s into %s.%s (transaction %" PRIu64 ", label %s).\n",
           options->two_phase ? "Precommitted" : "Loaded", rows, rows == 1 ? "" : "s", d->db,
           d->table, d->txn, d->label);
    fflush(stdout);
    return 0;
}

/* Fails if the load that has the user's label had another input. Compares bytes, because only the
 * server can count the rows, and its count depends on --where and --max-filter-ratio. */
static int check_same_size(struct file_load *job, const struct stored_input *earlier)
{
    struct destination *d = &job->destination;
    uint64_t bytes = 0;
    int err;

    if (!earlier->has_size)
        return 0;
    for (size_t i = 0; i < job->count; i++)
        if ((err = upload_add_size(&job->uploads[i], &bytes, &d->msg)) != 0)
            return tg_wrap(&d->msg, err, "could not read \"%s\"", job->uploads[i].file.path);
    if (bytes == earlier->bytes)
        return 0;
    return tg_fail(&d->msg, TG_REFUSED,
                   "nothing was loaded: label %s has stored %" PRIu64 " row%s in table %s.%s from "
                   "an input of %" PRIu64 " bytes, but this input has %" PRIu64
                   "; load the rows that the table lacks with a new --label",
                   d->label, earlier->rows, earlier->rows == 1 ? "" : "s", d->db, d->table,
                   earlier->bytes, bytes);
}

/* Fails if the load that has the user's label had another input, or is from a client whose inputs cannot
 * be compared with files. Sets *is_compared to whether that load has a digest. */
static int check_same_input(struct file_load *job, bool *is_compared)
{
    struct destination *d = &job->destination;
    struct stored_input earlier;
    int err = destination_stored_input(d, &earlier);

    if (err != 0)
        return err;
    *is_compared = earlier.digest[0] != '\0';
    if (*is_compared && strncmp(earlier.digest, DIGEST_PREFIX, strlen(DIGEST_PREFIX)) != 0)
        return tg_fail(
            &d->msg, TG_REFUSED,
            "nothing was loaded: another kind of client, such as the Python package, has "
            "loaded table %s.%s under label %s, and its input cannot be compared with "
            "these files; give a new --label, unless the table already has these rows",
            d->db, d->table, d->label);
    if ((err = check_same_size(job, &earlier)) != 0 || !*is_compared)
        return err;
    const size_t order_at = (size_t)(strrchr(job->digest, ':') - job->digest);
    const bool differs = strncmp(earlier.digest, job->digest, order_at) != 0;
    if (!differs && d->has_key && strcmp(earlier.digest, job->digest) != 0)
        return tg_fail(
            &d->msg, TG_REFUSED,
            "nothing was loaded: label %s has stored these files in table %s.%s in another "
            "order, and for rows with the same key the later file wins; to load them "
            "again in this order, give a new --label",
            d->label, d->db, d->table);
    if (!differs)
        return 0;
    return tg_fail(
        &d->msg, TG_REFUSED,
        "nothing was loaded: label %s has stored an input with other contents or flags in table "
        "%s.%s, and those rows stay; if this input corrects them, remove them, for example with "
        "tidegate revert, and give a new --label; if it only repeats them, do not load it again",
        d->label, d->db, d->table);
}

/* Begins the transaction, after the steps that depend on its label. TG_EXISTS if that has committed. */
static int begin_load(struct file_load *job)
{
    const struct load_files_options *options = job->options;
    struct destination *d = &job->destination;
    int err = 0;

    d->is_preemptible = !options->two_phase;
    d->cancels_open = options->two_phase || options->label == NULL;
    /* The label is freed first, because a table does not evolve for a label that is in use. */
    if (job->survey.evolution != NULL && (err = destination_free_label(d)) == 0)
        err = evolve_table(job);
    return err != 0 ? err : destination_begin(d);
}

static int run_job(struct file_load *job, const char *const *paths, size_t count)
{
    const struct load_files_options *options = job->options;
    struct destination *d = &job->destination;
    int err = destination_columns(d, &job->columns);

    if (err == 0 || err == TG_NOT_FOUND)
        err = err == 0 ? prepare_existing_table(job) : prepare_new_table(job);
    if (err == 0)
        err = check_has_unique_key(job);
    for (size_t i = 0; err == 0 && i < count; i++)
        err = examine(job, i, paths[i]);
    fflush(stdout);
    if (err == 0)
        warn_of_unused_flags(job);
    if (err == 0 && job->columns.inferred)
        err = create_table(job);
    if (err == 0 && job->table_zone[0] != '\0' && !options->quiet)
        printf("Using the table's time zone, %s.\n", job->table_zone);
    fflush(stdout);
    if (err != 0)
        return err;
    if (options->dry_run)
        return job->survey.evolution != NULL ? evolve_table(job) : 0;
    job->paths = input_paths_of(job->uploads, job->count);
    if (options->label != NULL)
        set_digest(job);
    else if ((err = derive_label(job)) != 0)
        return err;
    if ((err = begin_load(job)) == 0)
        return run_transaction(job);
    if (err != TG_EXISTS)
        return err;
    bool is_compared = false;
    err = options->label == NULL ? earlier_loads_check_retry(d, &job->paths)
                                 : check_same_input(job, &is_compared);
    if (err != 0)
        return err;
    if (options->label == NULL) /* only a derived label says what the input was */
        printf("Already loaded (label %s). To load it again, give a new --label.\n", d->label);
    else if (is_compared)
        printf("Already used: label %s has stored the same input, so nothing was loaded. If its "
               "rows have been removed since, give a new --label.\n",
               d->label);
    else
        printf("Already used: label %s, so nothing was loaded. The inputs could not be compared, "
               "because the label is from a backup, another client, an earlier release or a load "
               "with --raw. If this input differs from that load's, or its rows have been "
               "removed, give a new --label.\n",
               d->label);
    fflush(stdout);
    if (options->checks.count > 0 || options->shared_keys == SHARED_KEYS_REFUSE)
        fputs("warning: the checks were not run, because nothing was loaded\n", stderr);
    return 0;
}

/* Discards what an attempt has learned about the table. The files stay open. */
static void reset_table(struct file_load *job)
{
    column_list_close(&job->columns);
    memset(&job->columns, 0, sizeof job->columns);
    evolution_close(&job->evolution);
    memset(&job->omitted, 0, sizeof job->omitted);
    if (job->survey.zone != NULL)
        time_zone_close(&job->zone);
    job->survey = job->options->survey;
    job->destination.label = job->options->label;
    job->table_zone[0] = '\0';
    job->is_overtaken = job->has_version = false;
}

static void undo_table_change(const struct file_load *job)
{
    struct buf report = BUF_INIT;

    undo_ddl(&job->destination, &report);
    TG_CHECK_MEMORY(buf_cstr(&report) != NULL);
    fflush(stdout);
    fputs(buf_cstr(&report), stderr);
    buf_close(&report);
}

static int run_attempts(struct file_load *job, const char *const *paths, size_t count)
{
    for (unsigned attempt = 1;; attempt++) {
        const int err = run_job(job, paths, count);
        const bool repeats = job->is_overtaken && attempt < EVOLVE_ATTEMPTS;

        if (err != 0)
            undo_table_change(job);
        reset_table(job);
        if (!repeats)
            return err;
        if (!job->options->quiet)
            printf("The table has changed meanwhile, so the files are examined again.\n");
    }
}

int load_files(const struct load_files_options *options, const char *const *paths, size_t count)
{
    struct file_load job = {
        .options = options,
        .survey = options->survey,
        .pipe_id = random_u64(random_system()),
        .destination = {.db = options->db, .table = options->table, .label = options->label},
        .uploads = tg_must_calloc(count, sizeof *job.uploads)};
    struct client_options control = options->client;

    control.timeout_ms = MIN(control.timeout_ms, CONTROL_TIMEOUT_MS);
    control.checks_release = true;
    int err = client_open(&control, &job.destination.client, &job.destination.msg);

    if (err == 0) {
        client_choose_address(job.destination.client);
        err = run_attempts(&job, paths, count);
    }
    for (size_t i = 0; i < job.count; i++) {
        input_file_close(&job.uploads[i].file);
        buf_close(&job.uploads[i].headers);
        json_doc_close(job.uploads[i].response);
    }
    free(job.uploads);
    client_close(job.destination.client);
    return err == 0 ? CLI_OK : cli_failed(&job.destination.msg);
}
